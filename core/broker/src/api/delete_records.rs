//! DeleteRecords (KIP-107): advances log start offsets, at most to the high watermark. The response
//! waits until the ISR has done the same.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::partition::PendingAppends;
use crate::security::authorizer::RequestAuthorizer;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::image::is_internal;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use wellhead_wire::messages::{DeleteRecordsRequest, DeleteRecordsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let mut request: DeleteRecordsRequest = body.decode(&context)?;
    // As in Kafka, the last entry for a partition wins, and topics without partitions are ignored.
    for t in &mut request.topics {
        let mut seen = HashSet::new();
        t.partitions.reverse();
        t.partitions.retain(|p| seen.insert(p.partition_index));
        t.partitions.reverse();
    }
    request.topics.retain(|t| !t.partitions.is_empty());
    let authorizer = context.authorizer(node);
    let mut pending = PendingAppends::default();
    for (t, p) in request.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p))) {
        if let Ok(partition) = node.partition(&t.name, p.partition_index) {
            pending.add(&partition);
        }
    }
    let node = node.clone();
    Ok(context.respond_exclusive(async move {
        let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.max(0) as u64);
        pending.wait_committed().await;
        let mut topics = delete(&node, &request, &authorizer, deadline).await;
        for topic in &mut topics {
            for p in topic.partitions.iter_mut().filter(|p| p.error_code == 0) {
                if let Err(code) = wait_for_isr(&node, &topic.name, p, deadline).await {
                    (p.error_code, p.low_watermark) = (code.get(), -1);
                }
            }
        }
        DeleteRecordsResponse { throttle_time_ms: 0, topics }
    }))
}

async fn wait_for_isr(
    node: &Node,
    topic: &str,
    result: &DeleteRecordsPartitionResult,
    deadline: Instant,
) -> Result<(), Code> {
    const POLL: Duration = Duration::from_millis(5);
    while !node
        .partition(topic, result.partition_index)?
        .deleted_everywhere(result.low_watermark)?
    {
        if Instant::now() >= deadline || node.stopping() {
            return Err(Code::REQUEST_TIMED_OUT);
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

async fn delete(
    node: &Node,
    request: &DeleteRecordsRequest,
    authorizer: &RequestAuthorizer,
    deadline: Instant,
) -> Vec<DeleteRecordsTopicResult> {
    let mut topics = Vec::new();
    for t in &request.topics {
        let mut partitions = Vec::new();
        for p in &t.partitions {
            let result = match authorizer.topic(Operation::Delete, &t.name) {
                Ok(()) if is_internal(&t.name) => Err(Code::INVALID_TOPIC_EXCEPTION),
                Ok(()) => delete_one(node, &t.name, p.partition_index, p.offset, deadline).await,
                Err(code) => Err(code),
            };
            partitions.push(DeleteRecordsPartitionResult {
                partition_index: p.partition_index,
                low_watermark: result.unwrap_or(-1),
                error_code: result.err().unwrap_or(Code::NONE).get(),
            });
        }
        topics.push(DeleteRecordsTopicResult { name: t.name.clone(), partitions });
    }
    topics
}

/// Returns the new start, as clients see it.
async fn delete_one(
    node: &Node,
    topic: &str,
    partition: i32,
    offset: i64,
    deadline: Instant,
) -> Result<i64, Code> {
    let partition = node.partition(topic, partition)?;
    partition.check_leader()?;

    // As in Kafka, a compact-only topic is protected; one without a cleanup policy is not.
    let cleanup = partition.log.config().cleanup;
    if cleanup.compact && !cleanup.delete {
        return Err(Code::POLICY_VIOLATION);
    }

    if offset < -1 {
        return Err(Code::OFFSET_OUT_OF_RANGE);
    }
    let before = if offset == -1 { partition.log.high_watermark() } else { offset };
    if before > partition.log.high_watermark() {
        return Err(Code::OFFSET_OUT_OF_RANGE);
    }

    let delete_archived = || async {
        let deleted = timeout_at(deadline, node.tier.delete_records(&partition, before)).await;
        deleted.map_err(|_| Code::REQUEST_TIMED_OUT)?.map_err(|error| {
            tracing::warn!("cannot delete tiered records of {topic}: {}", error.message());
            error.code
        })
    };

    // The archive goes first, or the deleted records would be read from there.
    let had_archive = delete_archived().await?;
    let log = partition.log.clone();
    let deleted = node.spawn_blocking(move || log.delete_records(before)).await;
    let start = deleted.map_err(|_| Code::UNKNOWN_SERVER_ERROR)?.map_err(|e| e.code())?;
    // Followers must learn the new start even if nothing more is appended.
    partition.followers.wake();

    // The topic may have become tiered meanwhile.
    if !had_archive {
        delete_archived().await?;
    }
    node.tier.start_offset(&partition, start)
}
