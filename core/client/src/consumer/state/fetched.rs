//! Applies one partition's fetch response.
//!
//! A persistent error, such as corruption, is reported once per offset. The fetch is still retried
//! with backoff, because a repair or a new leader may fix it.

use super::ConsumerState;
use super::faults::Fault;
use crate::config::{ConsumerConfig, OffsetReset};
use crate::consumer::cursor::{Cursor, FetchPosition, OffsetLookup};
use crate::consumer::queue::{CompletedFetch, FetchBuffer, QueueItem};
use crate::consumer::records::{BatchExtent, Corruption, FetchedBatches};
use crate::types::TopicPartition;
use wellhead_base::{Code, Error};

/// One partition of a fetch response.
#[derive(Debug)]
pub(crate) struct PartitionResponse {
    pub code: Code,
    pub high: i64,
    pub last_stable: i64,
    pub low: i64,
    /// The responding broker, and the leader epoch of the request.
    pub node: i32,
    pub leader_epoch: i32,
    /// -1 if there is none.
    pub preferred_read_replica: i32,
    pub fetched: FetchedBatches,
}

/// The actions that a response requires of the fetcher.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct FetchActions {
    pub wake: bool,
    pub refresh_metadata: bool,
    /// The partition must be fetched from another broker.
    pub moved: bool,
}

/// The failing offset, the offset to resume at, and the error.
type PartitionError = (i64, Option<i64>, Error);

impl ConsumerState {
    /// The response named a new leader, so retry without backoff.
    pub fn on_leader_hint(&mut self, tp: &TopicPartition) {
        if let Some(c) = self.cursors.get_mut(tp).filter(|c| c.halt.is_none()) {
            c.retry_at_ms = 0;
        }
    }

    /// Applies the response to a fetch at `fetch_offset`.
    pub fn fetched(
        &mut self,
        tp: &TopicPartition,
        fetch_offset: i64,
        mut answer: PartitionResponse,
        cfg: &ConsumerConfig,
        now_ms: i64,
    ) -> FetchActions {
        answer.fetched.transactions.delivers_markers = self.delivers_markers;
        let mut actions = FetchActions::default();
        let stores = self.has(Fault::StoresWhatIsQueued);
        let Some(c) = self
            .cursors
            .get_mut(tp)
            .filter(|c| c.fetch_position == FetchPosition::At(fetch_offset) && c.is_fetchable())
        else {
            return actions;
        };
        if answer.leader_epoch < c.validated_epoch {
            // From a deposed leader, whose log may have diverged.
            return actions;
        }

        if !answer.code.is_ok() && Self::fall_back_to_leader(c, answer.node, cfg, now_ms) {
            return FetchActions {
                moved: true,
                refresh_metadata: answer.code != Code::OFFSET_NOT_AVAILABLE,
                ..actions
            };
        }
        if answer.code.is_ok()
            && answer.preferred_read_replica >= 0
            && answer.preferred_read_replica != answer.node
        {
            Self::use_preferred_replica(c, answer.preferred_read_replica, cfg, now_ms);
            return FetchActions { moved: true, ..actions };
        }

        let mut error = None;
        match answer.code {
            Code::NO_ERROR => {
                (c.high, c.last_stable) = (answer.high, answer.last_stable);
                // A tiered partition's new leader reports -1 until it has loaded its manifest.
                if answer.low >= 0 || c.low < 0 {
                    c.low = answer.low;
                }
                c.rejected_epoch = None;
                // Only decoding shows whether corrupt records were repaired.
                c.halt = c.halt.filter(|h| h.code == Code::BAD_MSG);
                let fetched = answer.fetched;
                match fetched.extent() {
                    Ok(Some(extent)) if extent.offset_next > fetch_offset => {
                        let mut fetch = CompletedFetch::new(tp.clone(), c.version, extent, fetched);
                        fetch.decompressed_bytes_max =
                            fetch.decompressed_bytes_max.min(cfg.queued_bytes_max);
                        c.fetch_position = FetchPosition::At(extent.offset_next);
                        c.epochs.record(extent.leader_epoch, extent.epoch_from);
                        if stores {
                            c.stored = Some((extent.offset_next, -1, None));
                        }
                        c.queued_records += fetch.records;
                        c.queued_bytes += fetch.bytes;
                        c.received += fetch.bytes as u64;
                        self.received += fetch.bytes as u64;
                        self.queue.push(QueueItem::CompletedFetch(fetch));
                        actions.wake = true;
                    }
                    Ok(extent) => error = no_progress_error(tp, fetch_offset, extent, &fetched),
                    Err(d) => error = Some((d.at, d.resume_offset, d.error)),
                }
                if cfg.eof
                    && error.is_none()
                    && let Some(offset) = newly_at_end(c, cfg.read_committed)
                {
                    self.queue.push(QueueItem::Eof { tp: tp.clone(), version: c.version, offset });
                    actions.wake = true;
                }
            }
            Code::OFFSET_OUT_OF_RANGE => {
                actions.wake = true;
                c.fetch_position = out_of_range(tp, fetch_offset, cfg.reset, &mut self.queue);
            }
            code => {
                back_off(c, tp, fetch_offset, &answer, now_ms + cfg.fetch_error_backoff_ms);
                actions.refresh_metadata = code.retriable()
                    || code == Code::UNKNOWN_TOPIC_OR_PART
                    || code == Code::UNKNOWN_TOPIC_ID;
                error = broker_error(tp, code, fetch_offset, actions.refresh_metadata);
            }
        }

        if let Some((at, behind, e)) = error
            && c.record_halt(at, behind, e.code, now_ms, cfg.fetch_error_backoff_ms)
        {
            self.queue.push(QueueItem::Error(e.at(tp.topic.clone(), tp.partition, at)));
            actions.wake = true;
        }
        actions
    }
}

/// Delays the next fetch after an error response, and records what the error says of the leader.
fn back_off(
    c: &mut Cursor,
    tp: &TopicPartition,
    fetch_offset: i64,
    answer: &PartitionResponse,
    retry_at_ms: i64,
) {
    let code = answer.code;
    c.retry_at_ms = retry_at_ms;
    if code == Code::KAFKA_STORAGE_ERROR
        && c.storage_error_at.replace(fetch_offset) != Some(fetch_offset)
    {
        tracing::warn!(
            target: "wellhead_client::storage",
            "{tp}: waiting for offset {fetch_offset}, which the leader cannot read \
        from its bucket or its disk. The leader's log names the cause"
        );
    }
    let replaced = matches!(code, Code::NOT_LEADER_FOR_PARTITION | Code::FENCED_LEADER_EPOCH);
    c.rejected_epoch = replaced.then_some(answer.leader_epoch);
}

/// The error for a non-empty response without records at or after `fetch_offset`.
fn no_progress_error(
    tp: &TopicPartition,
    fetch_offset: i64,
    extent: Option<BatchExtent>,
    fetched: &FetchedBatches,
) -> Option<PartitionError> {
    let error = match extent {
        // An immediate retry would get the same response.
        Some(extent) => {
            let reason = format!(
                "{tp}: the broker returned records up to offset {} for a fetch at {fetch_offset}",
                extent.offset_next
            );
            Error::new(Code::BAD_MSG, reason)
        }
        None if fetched.records.is_empty() => return None,
        None => {
            let reason = format!(
                "{tp}: the batch at offset {fetch_offset} was truncated; raise \
                 fetch.message.max.bytes"
            );
            Error::new(Code::MSG_SIZE_TOO_LARGE, reason)
        }
    };
    Some((fetch_offset, None, error))
}

/// The EOF offset, once each time it is reached. It is reported with the last records, because
/// later incremental responses may omit the partition.
fn newly_at_end(c: &mut Cursor, read_committed: bool) -> Option<i64> {
    let end = if read_committed && c.last_stable >= 0 { c.last_stable } else { c.high };
    match c.fetch_position {
        FetchPosition::At(next) if next >= end && c.eof_at != next => {
            c.eof_at = next;
            Some(next)
        }
        _ => None,
    }
}

/// Applies `auto.offset.reset`.
fn out_of_range(
    tp: &TopicPartition,
    fetch_offset: i64,
    reset: OffsetReset,
    queue: &mut FetchBuffer,
) -> FetchPosition {
    match reset {
        OffsetReset::Earliest => FetchPosition::Lookup(OffsetLookup::Earliest),
        OffsetReset::Latest => FetchPosition::Lookup(OffsetLookup::Latest),
        OffsetReset::Error => {
            let reason = format!(
                "{tp}: offset {fetch_offset} is out of range and auto.offset.reset is error"
            );
            let e = Error::new(Code::AUTO_OFFSET_RESET, reason);
            queue.push(QueueItem::Error(e.at(tp.topic.clone(), tp.partition, fetch_offset)));
            FetchPosition::Unset
        }
    }
}

/// The error to report, unless it is transient.
fn broker_error(
    tp: &TopicPartition,
    code: Code,
    fetch_offset: i64,
    transient: bool,
) -> Option<PartitionError> {
    if code == Code::INVALID_MSG {
        // The broker detected the corruption.
        let d = Corruption::new(
            &tp.topic,
            tp.partition,
            fetch_offset,
            None,
            "it is corrupt on the broker",
        );
        return Some((fetch_offset, None, d.error));
    }
    (!transient)
        .then(|| (fetch_offset, None, Error::new(code, format!("{tp}: {}", code.description()))))
}
