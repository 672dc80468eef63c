//! Appends transaction markers to the partitions that this node leads. Those for
//! `__consumer_offsets` go through the group coordinator, which applies them to pending offsets.

use super::group::GroupCoordinator;
use crate::local::LocalNode;
use crate::partition::TxnMarker;
use futures_core::future::BoxFuture;
use std::future::ready;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use wellhead_base::Code;
use wellhead_state::image::OFFSETS_TOPIC;
use wellhead_wire::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use wellhead_wire::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};

/// How long a marker may take to commit before its sender is told to retry.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

type Committed = BoxFuture<'static, Result<(), Code>>;

/// Appends all markers before it returns, so that they share a sync.
pub(crate) fn write_markers(
    local: &LocalNode,
    groups: &GroupCoordinator,
    request: WriteTxnMarkersRequest,
) -> impl Future<Output = WriteTxnMarkersResponse> + Send + 'static + use<> {
    let mut writes = Vec::new();
    for requested in &request.markers {
        let marker = TxnMarker {
            producer_id: requested.producer_id,
            producer_epoch: requested.producer_epoch,
            coordinator_epoch: requested.coordinator_epoch,
            commit: requested.transaction_result,
            v2: requested.transaction_version >= 2,
            only_if_open_at: None,
            decided_ms: Some(requested.timestamp).filter(|ms| *ms > 0),
        };
        for topic in &requested.topics {
            let write = |index: &i32| write_marker(local, groups, &topic.name, *index, marker);
            writes.extend(topic.partition_indexes.iter().map(write));
        }
    }
    async move {
        let mut response = response_with(request, Code::NONE);
        let mut writes = writes.into_iter();
        for marker in &mut response.markers {
            for topic in &mut marker.topics {
                for (partition, write) in topic.partitions.iter_mut().zip(&mut writes) {
                    partition.error_code = write.await.err().unwrap_or(Code::NONE).get();
                }
            }
        }
        response
    }
}

/// Appends one marker. The future waits until it is committed.
pub(crate) fn write_marker(
    local: &LocalNode,
    groups: &GroupCoordinator,
    topic: &str,
    index: i32,
    marker: TxnMarker,
) -> Committed {
    let deadline = Instant::now() + COMMIT_TIMEOUT;
    let append = || -> Result<Committed, Code> {
        if marker.producer_id < 0 || marker.producer_epoch < 0 {
            return Err(Code::INVALID_REQUEST);
        }
        let partition = local.partition(topic, index)?;
        partition.check_leader()?;
        if !partition.leader_state().has_min_isr() {
            return Err(Code::NOT_ENOUGH_REPLICAS);
        }
        if topic == OFFSETS_TOPIC {
            let committed = groups.write_marker(local, index, marker);
            return Ok(Box::pin(async move {
                let result = timeout_at(deadline, committed).await;
                result.unwrap_or(Err(Code::REQUEST_TIMED_OUT)).map_err(partition_error)
            }));
        }
        let appended = partition.append_marker(&marker, &*local.clock).map_err(|e| e.code)?;
        Ok(Box::pin(async move {
            partition.wait_committed_in(appended.last_offset, appended.leader_epoch, deadline).await
        }))
    };
    append().unwrap_or_else(|code| Box::pin(ready(Err(code))))
}

/// A response with `code` for every partition of the request.
pub(crate) fn response_with(
    request: WriteTxnMarkersRequest,
    code: Code,
) -> WriteTxnMarkersResponse {
    let partition = |partition_index| WritableTxnMarkerPartitionResult {
        partition_index,
        error_code: code.get(),
    };
    let markers = request.markers.into_iter().map(|marker| {
        let topics = marker.topics.into_iter().map(|topic| WritableTxnMarkerTopicResult {
            name: topic.name,
            partitions: topic.partition_indexes.into_iter().map(partition).collect(),
        });
        WritableTxnMarkerResult { producer_id: marker.producer_id, topics: topics.collect() }
    });
    WriteTxnMarkersResponse { markers: markers.collect() }
}

/// Kafka's transaction coordinator does not retry a group coordinator's errors.
fn partition_error(code: Code) -> Code {
    match code {
        Code::NOT_COORDINATOR
        | Code::COORDINATOR_NOT_AVAILABLE
        | Code::COORDINATOR_LOAD_IN_PROGRESS => Code::NOT_LEADER_OR_FOLLOWER,
        other => other,
    }
}
