//! DescribeLogDirs: the data directories and the sizes of the replicas in them.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::storage::log_dirs::DataDir;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::image::MetadataImage;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use wellhead_wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeLogDirsRequest = body.decode(&context)?;
    if let Err(code) = context.authorizer(node).cluster(Operation::Describe) {
        return Ok(context.respond(&DescribeLogDirsResponse {
            throttle_time_ms: 0,
            error_code: code.get(),
            results: Vec::new(),
        }));
    }
    let shared = node.clone();
    // Opens logs that have not been used since startup.
    Ok(context.respond_later(async move {
        let node = shared.clone();
        let results =
            shared.spawn_blocking(move || describe(&node, &request)).await.unwrap_or_default();
        DescribeLogDirsResponse { throttle_time_ms: 0, error_code: 0, results }
    }))
}

fn describe(node: &Node, request: &DescribeLogDirsRequest) -> Vec<DescribeLogDirsResult> {
    let wanted = requested_partitions(&node.metadata.image(), node.node_id(), request);
    node.dirs.all().iter().map(|dir| describe_one(node, dir, &wanted)).collect()
}

fn describe_one(
    node: &Node,
    dir: &DataDir,
    wanted: &BTreeMap<String, Vec<i32>>,
) -> DescribeLogDirsResult {
    let log_dir = dir.path.to_string_lossy().into_owned();
    // A log notices that its directory was removed only at the next write.
    let is_removed = !node.metadata.disk().exists(&dir.path);
    if is_removed || !dir.log.as_ref().is_ok_and(|log| log.offline().is_none()) {
        return DescribeLogDirsResult {
            error_code: Code::KAFKA_STORAGE_ERROR.get(),
            log_dir,
            ..DescribeLogDirsResult::default()
        };
    }

    let size = |name: &str, partition_index: i32| {
        let p = node.partition(name, partition_index).ok()?;
        if p.log.path().parent() != Some(&*dir.path) {
            let future = node.dirs.moves.get((p.log.topic_id(), partition_index), dir.id)?;
            let offsets = p.log.offsets().ok()?;
            return Some(DescribeLogDirsPartition {
                partition_index,
                partition_size: future.copied_bytes as i64,
                offset_lag: (offsets.log_end - future.copied_offset.max(offsets.log_start)).max(0),
                is_future_key: true,
            });
        }

        let partition_size = p.log.size_bytes() as i64;
        Some(DescribeLogDirsPartition {
            partition_index,
            partition_size,
            offset_lag: 0,
            is_future_key: false,
        })
    };

    let topics = wanted.iter().map(|(name, partitions)| DescribeLogDirsTopic {
        name: name.clone(),
        partitions: partitions.iter().filter_map(|p| size(name, *p)).collect(),
    });
    // With a single directory, topics without readable partitions are listed too.
    let topics = topics.filter(|t| !node.dirs.is_jbod() || !t.partitions.is_empty()).collect();

    let (total_bytes, usable_bytes) = space(&dir.path);
    DescribeLogDirsResult {
        error_code: 0,
        log_dir,
        topics,
        total_bytes,
        usable_bytes,
        ..DescribeLogDirsResult::default()
    }
}

/// The partitions that were asked for and have a replica on this node.
fn requested_partitions(
    image: &MetadataImage,
    me: i32,
    request: &DescribeLogDirsRequest,
) -> BTreeMap<String, Vec<i32>> {
    let here = |topic: &str, partition: i32| {
        image.partition(topic, partition).is_some_and(|p| p.replicas.contains(&me))
    };
    let mut out: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    match &request.topics {
        None => {
            for t in image.topics() {
                let held =
                    t.partitions.iter().enumerate().filter(|(_, p)| p.replicas.contains(&me));
                out.insert(t.name.to_string(), held.map(|(i, _)| i as i32).collect());
            }
        }
        Some(topics) => {
            for t in topics {
                let of = out.entry(t.topic.clone()).or_default();
                of.extend(t.partitions.iter().filter(|p| here(&t.topic, **p)));
                of.sort_unstable();
                of.dedup();
            }
        }
    }
    out.retain(|_, p| !p.is_empty());
    out
}

/// Total and available bytes of the file system; -1 if unknown.
fn space(path: &std::path::Path) -> (i64, i64) {
    let bytes = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    wellhead_sys::disk_space(path).map_or((-1, -1), |s| (bytes(s.total_bytes), bytes(s.free_bytes)))
}
