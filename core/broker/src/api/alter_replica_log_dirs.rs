//! AlterReplicaLogDirs (KIP-113): queues moves of local replicas between log directories.
//! DescribeLogDirs shows their progress.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, TopicId};
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use wellhead_wire::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AlterReplicaLogDirsRequest = body.decode(&context)?;
    let allowed = context.authorizer(node).cluster(Operation::Alter);
    // As in Kafka, the last mention of a partition counts.
    let mut requested: BTreeMap<String, BTreeMap<i32, Result<TopicId, Code>>> = BTreeMap::new();
    for dir in request.dirs {
        let destination = allowed.and_then(|()| node.dirs.destination(Path::new(&dir.path)));
        for topic in dir.topics {
            let partitions = topic.partitions.into_iter().map(|index| (index, destination));
            requested.entry(topic.name).or_default().extend(partitions);
        }
    }
    let mut response = AlterReplicaLogDirsResponse::default();
    for (topic_name, partitions) in requested {
        let results = partitions.into_iter().map(|(partition_index, destination)| {
            let queued = destination.and_then(|id| queue(node, &topic_name, partition_index, id));
            AlterReplicaLogDirPartitionResult {
                partition_index,
                error_code: queued.err().map_or(0, Code::get),
            }
        });
        response
            .results
            .push(AlterReplicaLogDirTopicResult { partitions: results.collect(), topic_name });
    }
    Ok(context.respond(&response))
}

fn queue(node: &Node, topic: &str, index: i32, destination: TopicId) -> Result<(), Code> {
    let partition = node.partition(topic, index).map_err(|code| match code {
        // The reassignment tool retries until the replica exists.
        Code::NOT_LEADER_OR_FOLLOWER => Code::REPLICA_NOT_AVAILABLE,
        other => other,
    })?;
    if partition.log.failed().is_some() || partition.log.defect().is_some() {
        return Err(Code::KAFKA_STORAGE_ERROR);
    }
    if node.dirs.is_jbod() {
        node.dirs.moves.request((partition.log.topic_id(), index), destination);
    }
    Ok(())
}
