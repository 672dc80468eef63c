//! ListOffsets. It waits for pending appends to commit, so that an acks=1 producer never sees an
//! end offset before its own record.

use super::codes::check_leader_epoch;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::partition::{Partition, PendingAppends};
use crate::security::authorizer::RequestAuthorizer;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_log::{LogError, ReadUpTo, TimestampOffset};
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use wellhead_wire::messages::{ListOffsetsRequest, ListOffsetsResponse};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;
/// Wellhead only: the offset up to which the leader has compacted. See
/// docs/internals/one-off-queries.md.
const CLEANER_OFFSET: i64 = -1000;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ListOffsetsRequest = body.decode(&context)?;
    let version = context.version();
    // Replicas get the log end offset instead of the high watermark.
    let from_replica = request.replica_id >= 0 && node.is_broker(&context.peer, request.replica_id);
    let authorizer = (!from_replica).then(|| context.authorizer(node));
    let mut pending = PendingAppends::default();
    for (t, p) in request.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p))) {
        if !from_replica
            && !matches!(p.timestamp, EARLIEST | EARLIEST_LOCAL)
            && let Ok(partition) = node.partition(&t.name, p.partition_index)
        {
            pending.add(&partition);
        }
    }
    if pending.is_empty() {
        return Ok(context.respond(&respond(node, &request, version, authorizer.as_ref())));
    }
    let node = node.clone();
    Ok(context.respond_later(async move {
        pending.wait_committed().await;
        respond(&node, &request, version, authorizer.as_ref())
    }))
}

/// Requests from replicas have no authorizer.
fn respond(
    node: &Arc<Node>,
    request: &ListOffsetsRequest,
    version: i16,
    authorizer: Option<&RequestAuthorizer>,
) -> ListOffsetsResponse {
    let from_replica = authorizer.is_none();
    let up_to = match request.isolation_level {
        _ if from_replica => ReadUpTo::LogEnd,
        1 => ReadUpTo::LastStable,
        _ => ReadUpTo::HighWatermark,
    };
    // A duplicate partition gets a single error.
    let (mut seen, mut duplicates, mut answered) = (HashSet::new(), HashSet::new(), HashSet::new());
    for t in &request.topics {
        for p in &t.partitions {
            if !seen.insert((t.name.as_str(), p.partition_index)) {
                duplicates.insert((t.name.as_str(), p.partition_index));
            }
        }
    }
    let topics = request
        .topics
        .iter()
        .map(|t| {
            let partitions = t
                .partitions
                .iter()
                .filter(|p| answered.insert((t.name.as_str(), p.partition_index)))
                .map(|p| {
                    let allowed =
                        authorizer.map_or(Ok(()), |r| r.topic(Operation::Describe, &t.name));
                    let found = if let Err(code) = allowed {
                        Err(code)
                    } else if duplicates.contains(&(t.name.as_str(), p.partition_index)) {
                        Err(Code::INVALID_REQUEST)
                    } else if !timestamp_known(p.timestamp, version) {
                        Err(Code::UNSUPPORTED_VERSION)
                    } else {
                        node.partition(&t.name, p.partition_index).and_then(|partition| {
                            check_leader_epoch(
                                p.current_leader_epoch,
                                partition.leader_state().leader_epoch(),
                            )?;
                            partition.check_leader()?;
                            let found = find(&partition, p.timestamp, up_to).map_err(|e| {
                                partition.log.report(&e);
                                e.code()
                            })?;
                            if !from_replica && (p.timestamp == LATEST || found.offset < 0) {
                                // OFFSET_NOT_AVAILABLE exists from version 5.
                                let old = |code| code == Code::OFFSET_NOT_AVAILABLE && version < 5;
                                partition.latest_offset().map_err(|code| {
                                    if old(code) { Code::LEADER_NOT_AVAILABLE } else { code }
                                })?;
                            }
                            Ok(found)
                        })
                    };
                    let mut out = ListOffsetsPartitionResponse {
                        partition_index: p.partition_index,
                        timestamp: -1,
                        offset: -1,
                        leader_epoch: -1,
                        error_code: 0,
                    };
                    match found {
                        Ok(TimestampOffset { timestamp, offset, leader_epoch }) => {
                            (out.timestamp, out.offset) = (timestamp, offset);
                            if version >= 4 {
                                out.leader_epoch = leader_epoch;
                            }
                        }
                        Err(code) => out.error_code = code.get(),
                    }
                    out
                })
                .collect();
            ListOffsetsTopicResponse { name: t.name.clone(), partitions }
        })
        .collect();
    ListOffsetsResponse { throttle_time_ms: 0, topics }
}

/// Whether the version supports this special timestamp.
fn timestamp_known(timestamp: i64, version: i16) -> bool {
    match timestamp {
        0.. | LATEST | EARLIEST | CLEANER_OFFSET => true,
        MAX_TIMESTAMP => version >= 7,
        EARLIEST_LOCAL => version >= 8,
        LATEST_TIERED => version >= 9,
        EARLIEST_PENDING_UPLOAD => version >= 11,
        _ => false,
    }
}

fn find(
    partition: &Partition,
    timestamp: i64,
    up_to: ReadUpTo,
) -> Result<TimestampOffset, LogError> {
    let (log, leader_epoch) = (&partition.log, partition.leader_state().leader_epoch());
    let nothing = TimestampOffset { timestamp: -1, offset: -1, leader_epoch: -1 };
    let offsets = log.offsets()?;
    let end = match up_to {
        ReadUpTo::LastStable => offsets.last_stable,
        ReadUpTo::HighWatermark => offsets.high_watermark,
        ReadUpTo::LogEnd => offsets.log_end,
    };
    // A lookup by timestamp must not reveal an open transaction either (KAFKA-5522).
    let readable = |found: &TimestampOffset| up_to != ReadUpTo::LastStable || found.offset < end;
    Ok(match timestamp {
        LATEST => TimestampOffset {
            timestamp: -1,
            offset: end,
            leader_epoch: log.latest_epoch().unwrap_or(leader_epoch),
        },
        // Without tiered storage these are equal. An empty log starts in the current leader epoch.
        EARLIEST | EARLIEST_LOCAL => {
            let epoch = if offsets.log_start == offsets.log_end {
                leader_epoch
            } else {
                log.epoch_of(offsets.log_start)
            };
            TimestampOffset { timestamp: -1, offset: offsets.log_start, leader_epoch: epoch }
        }
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => nothing,
        CLEANER_OFFSET => TimestampOffset { offset: log.cleaner_offset(), ..nothing },
        MAX_TIMESTAMP => log.max_timestamp_offset()?.filter(readable).unwrap_or(nothing),
        _ if up_to == ReadUpTo::LastStable => {
            log.unaborted_offset_for_timestamp(timestamp)?.filter(readable).unwrap_or(nothing)
        }
        _ => log.offset_for_timestamp(timestamp)?.filter(readable).unwrap_or(nothing),
    })
}
