//! A share session with one broker (Kafka's `ShareSessionHandler`), and its requests.
//!
//! A session has one request in flight. Its first request is a ShareFetch with epoch 0 and without
//! acknowledgements. Except in a queue, locks belong to the session, so acknowledgements never go
//! to another broker or into a later session.

use super::acknowledgements::{AckRange, AckRanges};
use crate::config::ShareConfig;
use crate::heartbeat::{Assignment, PartitionId, by_topic_id};
use std::collections::BTreeMap;
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_wire::messages::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse,
    share_acknowledge_request as acknowledge, share_acknowledge_response,
    share_fetch_request as fetch, share_fetch_response as fetched,
};

const CLOSE_EPOCH: i32 = -1;

#[derive(Clone, Debug)]
pub(super) enum ShareRequest {
    Fetch(ShareFetchRequest),
    Acknowledge(ShareAcknowledgeRequest),
}

/// How a queue's broker delivers jobs that are suspected of a crash, with the protocol's ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum SuspectMode {
    /// The delivery itself counts as running alone.
    #[default]
    Poll = 0,
    /// A renewal says when the job runs alone.
    Pool = 1,
    Decline = 2,
}

/// What a fetch may acquire. The default only opens the session.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FetchLimits {
    pub max_records: i32,
    pub max_wait_ms: i32,
    pub suspects: SuspectMode,
}

/// The acknowledgements of one request.
#[derive(Debug, Default)]
pub(super) struct Acknowledgements {
    pub partitions: BTreeMap<PartitionId, AckRanges>,
    /// The sequence number of the oldest one.
    pub oldest: Option<u64>,
    /// The partitions whose acknowledgements name all records that the member holds.
    pub reclaimed: Assignment,
}

impl Acknowledgements {
    pub fn is_empty(&self) -> bool {
        self.oldest.is_none()
    }
    /// Removes and returns the acknowledgements of these offsets.
    pub fn remove(&mut self, partition: PartitionId, first: i64, last: i64) -> Vec<AckRange> {
        let Some(ranges) = self.partitions.get_mut(&partition) else { return Vec::new() };
        let removed = ranges.remove(first, last);
        if ranges.as_slice().is_empty() {
            self.partitions.remove(&partition);
            self.oldest.take_if(|_| self.partitions.is_empty());
        }
        removed
    }
    /// Removes a partition's acknowledgements. None of them precedes the returned sequence number.
    pub fn take(&mut self, partition: PartitionId) -> Option<(AckRanges, u64)> {
        let taken = self.partitions.remove(&partition).zip(self.oldest);
        self.oldest.take_if(|_| self.partitions.is_empty());
        taken
    }
    pub fn add_reclaim(&mut self, partition: PartitionId, ranges: &AckRanges, oldest: u64) {
        let all = self.partitions.entry(partition).or_default();
        ranges.as_slice().iter().for_each(|range| all.insert(range.clone()));
        self.reclaimed.insert(partition);
        self.oldest = Some(self.oldest.unwrap_or(oldest).min(oldest));
    }
    fn has_renewals(&self) -> bool {
        self.partitions.values().flat_map(AckRanges::as_slice).any(AckRange::is_renewal)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestKind {
    Fetch,
    Acknowledge,
    Close,
}

#[derive(Debug, Default)]
pub(super) struct ShareSession {
    /// The epoch of the next request; 0 if there is no session.
    pub epoch: i32,
    /// The assigned partitions that this broker leads.
    pub assigned: Assignment,
    /// The partitions in the broker's copy of the session.
    added: Assignment,
    pub pending: Acknowledgements,
    /// When `pending` is sent even without a fetch.
    pub pending_due_ms: i64,
    pub in_flight: Option<(RequestKind, Acknowledgements)>,
    pub supports_renewal: bool,
    /// The broker's last response announced the queue protocol.
    pub is_queue: bool,
    pub failures: u32,
    /// No fetch is sent before this time.
    pub retry_at_ms: i64,
    /// Orders the sessions by their last fetch.
    pub last_fetch: u64,
    /// The last fetch acquired records.
    pub had_records: bool,
    /// Until this time, the fetch in flight covers the whole demand.
    pub exclusive_until_ms: i64,
}

impl ShareSession {
    pub fn can_fetch(&self, now_ms: i64) -> bool {
        !self.assigned.is_empty() && self.in_flight.is_none() && self.retry_at_ms <= now_ms
    }
    /// Whether a fetch can carry the pending acknowledgements. It cannot renew locks, and would add
    /// an unassigned partition to the session again. It may also acquire a job that it releases,
    /// and if its response were lost, the resent release would cost that job a second attempt.
    pub fn can_piggyback(&self) -> bool {
        let mut ranges = self.pending.partitions.values().flat_map(AckRanges::as_slice);
        !ranges.any(|r| r.is_renewal() || self.is_queue && r.is_failure())
            && self.pending.partitions.keys().all(|p| self.assigned.contains(p))
    }
    /// Whether the request in flight has one of the client's own renewals for this partition.
    pub fn renews_automatically(&self, partition: PartitionId) -> bool {
        let sent = self.in_flight.as_ref().and_then(|(_, sent)| sent.partitions.get(&partition));
        sent.is_some_and(|ranges| ranges.as_slice().iter().any(|r| r.internal && r.is_renewal()))
    }
    /// Whether an acknowledgement up to this sequence number has no result yet.
    pub fn awaits(&self, sequence: u64) -> bool {
        let sent = self.in_flight.as_ref().and_then(|(_, sent)| sent.oldest);
        sent.or(self.pending.oldest).is_some_and(|oldest| oldest <= sequence)
    }

    /// Fetches the assigned partitions that are `fetchable`.
    pub fn fetch(
        &mut self,
        cfg: &ShareConfig,
        FetchLimits { max_records, max_wait_ms, suspects }: FetchLimits,
        fetchable: &dyn Fn(&PartitionId) -> bool,
    ) -> ShareRequest {
        let sent = std::mem::take(&mut self.pending);
        debug_assert!(self.epoch > 0 || sent.is_empty(), "a lost session has no acknowledgements");

        let unwanted = self.added.iter().filter(|p| !(self.assigned.contains(p) && fetchable(p)));
        let forgotten: Vec<_> = unwanted.copied().collect();
        let new = self.assigned.difference(&self.added).filter(|p| fetchable(p));
        let new = new.take(CLIENT_REQUEST_ELEMENTS_MAX);
        let listed: Assignment = new.chain(sent.partitions.keys()).copied().collect();
        for p in &forgotten {
            self.added.remove(p);
        }
        self.added.extend(&listed);

        let batch = |r: &AckRange| fetch::AcknowledgementBatch {
            first_offset: r.first,
            last_offset: r.last,
            acknowledge_types: types_of(r),
            reason: r.reason.as_deref().map(str::to_owned),
            unprocessed: r.unprocessed,
            interrupted: r.interrupted,
            isolated: r.isolated,
        };
        let partitions = listed.iter().map(|p| {
            let ranges = sent.partitions.get(p).map_or(&[][..], AckRanges::as_slice);
            let acknowledgement_batches = ranges.iter().map(batch).collect();
            (
                p.0,
                fetch::FetchPartition {
                    partition_index: p.1,
                    acknowledgement_batches,
                    reclaim: false,
                },
            )
        });

        let request = ShareFetchRequest {
            group_id: Some(cfg.group_id.clone()),
            member_id: Some(cfg.member_id.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms,
            min_bytes: cfg.fetch_min_bytes,
            max_bytes: cfg.fetch_bytes.max(1),
            max_records,
            batch_size: max_records,
            share_acquire_mode: i8::from(cfg.record_limit),
            is_renew_ack: false,
            queue_protocol: true,
            suspect_mode: suspects as i8,
            topics: by_topic_id(partitions)
                .map(|(topic_id, partitions)| fetch::FetchTopic { topic_id, partitions })
                .collect(),
            forgotten_topics_data: by_topic_id(forgotten)
                .map(|(topic_id, partitions)| fetch::ForgottenTopic { topic_id, partitions })
                .collect(),
        };

        self.in_flight = Some((RequestKind::Fetch, sent));
        ShareRequest::Fetch(request)
    }

    /// Sends the pending acknowledgements, and with `close` ends the session.
    pub fn acknowledge(&mut self, cfg: &ShareConfig, close: bool) -> ShareRequest {
        let sent = std::mem::take(&mut self.pending);
        let batch = |r: &AckRange| acknowledge::AcknowledgementBatch {
            first_offset: r.first,
            last_offset: r.last,
            acknowledge_types: types_of(r),
            reason: r.reason.as_deref().map(str::to_owned),
            unprocessed: r.unprocessed,
            interrupted: r.interrupted,
            isolated: r.isolated,
        };
        let partitions = sent.partitions.iter().map(|(p, ranges)| {
            let acknowledgement_batches = ranges.as_slice().iter().map(batch).collect();
            (
                p.0,
                acknowledge::AcknowledgePartition {
                    partition_index: p.1,
                    acknowledgement_batches,
                    reclaim: sent.reclaimed.contains(p),
                },
            )
        });
        let request = ShareAcknowledgeRequest {
            group_id: Some(cfg.group_id.clone()),
            member_id: Some(cfg.member_id.clone()),
            share_session_epoch: if close { CLOSE_EPOCH } else { self.epoch },
            is_renew_ack: sent.has_renewals(),
            queue_protocol: true,
            topics: by_topic_id(partitions)
                .map(|(topic_id, partitions)| acknowledge::AcknowledgeTopic {
                    topic_id,
                    partitions,
                })
                .collect(),
        };
        let kind = if close { RequestKind::Close } else { RequestKind::Acknowledge };
        self.in_flight = Some((kind, sent));
        ShareRequest::Acknowledge(request)
    }

    pub fn advance(&mut self) {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }
    /// Ends the session, and returns its acknowledgements that have no result.
    pub fn reset(&mut self) -> impl Iterator<Item = (PartitionId, AckRanges)> + use<> {
        (self.epoch, self.had_records, self.exclusive_until_ms) = (0, false, 0);
        self.added.clear();
        let sent = self.in_flight.take().map_or_default(|(_, sent)| sent);
        sent.partitions.into_iter().chain(std::mem::take(&mut self.pending).partitions)
    }
}

/// A single type applies to the whole range.
fn types_of(range: &AckRange) -> Vec<i8> {
    vec![range.kind.map_or(0, |kind| kind as i8)]
}

/// Converts a ShareAcknowledge response to the equivalent ShareFetch response without records.
pub(super) fn as_fetch_response(r: ShareAcknowledgeResponse) -> ShareFetchResponse {
    let lost = |r: &share_acknowledge_response::LostRecords| fetched::LostRecords {
        first_offset: r.first_offset,
        last_offset: r.last_offset,
        finished: r.finished,
    };
    let partition = |p: share_acknowledge_response::PartitionData| fetched::PartitionData {
        partition_index: p.partition_index,
        acknowledge_error_code: p.error_code,
        acknowledge_error_message: p.error_message,
        lost_records: p.lost_records.iter().map(lost).collect(),
        ..Default::default()
    };
    let topics = r.responses.into_iter().map(|t| fetched::ShareFetchableTopicResponse {
        topic_id: t.topic_id,
        partitions: t.partitions.into_iter().map(partition).collect(),
    });
    ShareFetchResponse {
        error_code: r.error_code,
        error_message: r.error_message,
        acquisition_lock_timeout_ms: r.acquisition_lock_timeout_ms,
        queue_protocol: r.queue_protocol,
        responses: topics.collect(),
        ..Default::default()
    }
}
