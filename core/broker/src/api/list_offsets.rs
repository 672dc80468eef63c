//! ListOffsets. It waits for pending appends to commit, so that an acks=1 producer never sees an
//! end offset before its own record.
//!
//! A lookup by time never matches a transaction marker, because markers have the broker's time,
//! which during a backfill is far ahead of the records'. The time index still includes them, so a
//! lookup in such a backfill scans its batch headers.

use super::codes::check_leader_epoch;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::partition::{Partition, PendingAppends};
use crate::security::authorizer::RequestAuthorizer;
use futures_util::future::join_all;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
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
/// Wellhead only: the offset up to which the leader has compacted, for reads as of a time.
const CLEANER_OFFSET: i64 = -1000;
/// Wellhead only: the first offset that is not uploaded, with its age in place of a timestamp.
const UPLOAD_BACKLOG: i64 = -1001;
const NOTHING: TimestampOffset = TimestampOffset { timestamp: -1, offset: -1, leader_epoch: -1 };
/// Clients retry after this, and the downloads continue meanwhile.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(10);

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
    let is_tiered = !from_replica && node.metadata.image().archives().next().is_some();
    if pending.is_empty() && !is_tiered {
        return Ok(context.respond(&respond(node, &request, version, authorizer.as_ref())));
    }
    let node = node.clone();
    Ok(context.respond_later(async move {
        pending.wait_committed().await;
        let mut response = respond(&node, &request, version, authorizer.as_ref());
        if is_tiered {
            Box::pin(consult_archives(&node, &request, &mut response)).await;
        }
        response
    }))
}

/// Corrects the logs' results with the records in the bucket. The logs come first, so a record that
/// is deleted locally in between is seen at least once.
async fn consult_archives(
    node: &Node,
    request: &ListOffsetsRequest,
    response: &mut ListOffsetsResponse,
) {
    let deadline = Instant::now() + ARCHIVE_TIMEOUT;
    let mut lookups = Vec::new();
    for (asked, topic) in request.topics.iter().zip(&mut response.topics) {
        let timestamps: HashMap<i32, i64> =
            asked.partitions.iter().map(|p| (p.partition_index, p.timestamp)).collect();
        for out in topic.partitions.iter_mut().filter(|out| out.error_code == 0) {
            let timestamp = timestamps[&out.partition_index];
            lookups.push(async move {
                let found = async {
                    let partition = node.partition(&asked.name, out.partition_index)?;
                    let query = ArchiveQuery {
                        timestamp,
                        local_timestamp: out.timestamp,
                        skips_aborted: request.isolation_level == 1,
                    };
                    find_archived(node, &partition, query, deadline).await
                };
                let found =
                    timeout_at(deadline, found).await.unwrap_or(Err(Code::KAFKA_STORAGE_ERROR));
                out.error_code = found.err().unwrap_or(Code::NONE).get();
                if let Some(found) = found.unwrap_or(Some(NOTHING)) {
                    (out.timestamp, out.offset, out.leader_epoch) =
                        (found.timestamp, found.offset, found.leader_epoch);
                }
            });
        }
    }
    join_all(lookups).await;
}

#[derive(Clone, Copy)]
struct ArchiveQuery {
    timestamp: i64,
    /// That of the log's result.
    local_timestamp: i64,
    skips_aborted: bool,
}

/// None if the log's result stands.
async fn find_archived(
    node: &Node,
    partition: &Arc<Partition>,
    ArchiveQuery { timestamp, local_timestamp, skips_aborted }: ArchiveQuery,
    deadline: Instant,
) -> Result<Option<TimestampOffset>, Code> {
    if matches!(timestamp, LATEST | EARLIEST_LOCAL | CLEANER_OFFSET) {
        return Ok(None);
    }
    if timestamp == UPLOAD_BACKLOG {
        let backlog = node.tier.upload_backlog(partition);
        return Ok(backlog.map(|b| TimestampOffset {
            timestamp: b.age_ms,
            offset: b.first_offset,
            ..NOTHING
        }));
    }
    let reader = node.tier.reader(partition, deadline).await?;
    let at = |offset| {
        let archived = reader.as_ref().map(|reader| reader.manifest.epoch_of(offset));
        let leader_epoch = archived.unwrap_or(-1).max(partition.log.epoch_of(offset));
        TimestampOffset { timestamp: -1, offset, leader_epoch }
    };
    let found = match (timestamp, &reader) {
        (LATEST_TIERED, _) => {
            Ok(node.tier.uploaded(partition)?.filter(|o| !o.is_empty()).map(|o| at(o.end - 1)))
        }
        (EARLIEST_PENDING_UPLOAD, _) => {
            let local_start = partition.log.log_start_offset();
            Ok(node.tier.uploaded(partition)?.map(|o| at(o.end.max(local_start))))
        }
        (_, None) => Ok(None),
        (EARLIEST, Some(reader)) => Ok(Some(at(reader.manifest.start))),
        (MAX_TIMESTAMP, Some(reader)) => reader.max_timestamp_offset(local_timestamp.max(0)).await,
        (_, Some(reader)) => reader.offset_for_timestamp(timestamp, skips_aborted).await,
    };
    found.map_err(|error| error.code)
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
        0.. | LATEST | EARLIEST | CLEANER_OFFSET | UPLOAD_BACKLOG => true,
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
        // An empty log starts in the current leader epoch.
        EARLIEST | EARLIEST_LOCAL => {
            let epoch = if offsets.log_start == offsets.log_end {
                leader_epoch
            } else {
                log.epoch_of(offsets.log_start)
            };
            TimestampOffset { timestamp: -1, offset: offsets.log_start, leader_epoch: epoch }
        }
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD | UPLOAD_BACKLOG => NOTHING,
        CLEANER_OFFSET => TimestampOffset { offset: log.cleaner_offset(), ..NOTHING },
        MAX_TIMESTAMP => log.max_timestamp_offset()?.filter(readable).unwrap_or(NOTHING),
        _ if up_to == ReadUpTo::LastStable => {
            log.unaborted_offset_for_timestamp(timestamp)?.filter(readable).unwrap_or(NOTHING)
        }
        _ => log.offset_for_timestamp(timestamp)?.filter(readable).unwrap_or(NOTHING),
    })
}
