//! OffsetForLeaderEpoch (KIP-320): an epoch's end offset, with which clients detect truncation.

use super::codes::check_leader_epoch;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::partition::Partition;
use crate::tier::History;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_log::{EpochEnd, LogError};
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use wellhead_wire::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: OffsetForLeaderEpochRequest = body.decode(&context)?;
    let from_replica = request.replica_id >= 0 && node.is_broker(&context.peer, request.replica_id);
    let authorizer = context.authorizer(node);

    let topics = request
        .topics
        .iter()
        .map(|t| {
            let partitions = t
                .partitions
                .iter()
                .map(|p| {
                    let allowed = if from_replica {
                        Ok(())
                    } else {
                        authorizer.topic(Operation::Describe, &t.topic)
                    };
                    let found = allowed
                        .and_then(|()| node.partition(&t.topic, p.partition))
                        .and_then(|partition| {
                            check_leader_epoch(
                                p.current_leader_epoch,
                                partition.leader_state().leader_epoch(),
                            )?;
                            partition.check_leader()?;
                            if from_replica {
                                epoch_end(&partition, p.leader_epoch)
                            } else {
                                epoch_end_for_clients(node, &partition, p.leader_epoch)
                            }
                            .map_err(|e| e.code())
                        });

                    match found {
                        Ok(end) => EpochEndOffset {
                            error_code: 0,
                            partition: p.partition,
                            leader_epoch: end.epoch,
                            end_offset: end.end_offset,
                        },
                        Err(code) => EpochEndOffset {
                            error_code: code.get(),
                            partition: p.partition,
                            leader_epoch: -1,
                            end_offset: -1,
                        },
                    }
                })
                .collect();
            OffsetForLeaderTopicResult { topic: t.topic.clone(), partitions }
        })
        .collect();

    Ok(context.respond(&OffsetForLeaderEpochResponse { throttle_time_ms: 0, topics }))
}

/// The log dates an earlier epoch's end at its own start, and the archive knows better. Without the
/// manifest that estimate stands, since a consumer of local records must not wait for the bucket.
pub(super) fn epoch_end_for_clients(
    node: &Node,
    partition: &Arc<Partition>,
    epoch: i32,
) -> Result<EpochEnd, LogError> {
    let (local, start) = (epoch_end(partition, epoch)?, partition.log.log_start_offset());
    if (1..=start).contains(&local.end_offset)
        && let History::Archived(reader) = node.tier.history(partition, start)
    {
        return Ok(reader.manifest.epoch_end(epoch).unwrap_or(local));
    }
    Ok(local)
}

/// The log knows only epochs with records, but the current epoch starts at the election even if it
/// has none.
fn epoch_end(partition: &Partition, epoch: i32) -> Result<EpochEnd, LogError> {
    let (log, leader_epoch) = (&partition.log, partition.leader_state().leader_epoch());
    let latest = log.latest_epoch();
    if epoch < 0 || epoch > leader_epoch || latest.is_some_and(|l| l >= leader_epoch || epoch < l) {
        return log.offset_for_leader_epoch(epoch);
    }
    let end_offset = log.offsets()?.log_end;
    // An epoch without records maps to the last earlier epoch that has some.
    Ok(EpochEnd {
        epoch: if epoch == leader_epoch { epoch } else { latest.unwrap_or(epoch) },
        end_offset,
    })
}
