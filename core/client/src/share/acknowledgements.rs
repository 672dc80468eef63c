//! Acknowledgements as offset ranges, and the reporting of their results.

use super::{AcknowledgeResult, AcknowledgeType, ShareEvent};
use crate::types::TopicPartition;
use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// The broker stores no more of a reason.
const REASON_BYTES_MAX: usize = 512;
/// Beyond this, the oldest undelivered event is dropped. Errors are also logged.
const EVENTS_MAX: usize = 10_000;

pub(super) fn bounded_reason(reason: &str) -> Option<Arc<str>> {
    (!reason.is_empty()).then(|| reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].into())
}

/// One acknowledgement of consecutive offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AckRange {
    pub first: i64,
    pub last: i64,
    /// None for a gap: offsets without a record.
    pub kind: Option<AcknowledgeType>,
    pub reason: Option<Arc<str>>,
    /// The client's own acknowledgement, whose result the application does not get.
    pub internal: bool,
    /// A release that costs a queue's records no attempt.
    pub unprocessed: bool,
    /// A release that another job may have caused. A queue treats it like a crash.
    pub interrupted: bool,
    /// A renewal of a suspect that runs alone.
    pub isolated: bool,
    /// The broker may have applied an earlier copy.
    pub resent: bool,
}

impl AckRange {
    pub fn internal(first: i64, last: i64, kind: Option<AcknowledgeType>) -> Self {
        Self { first, last, kind, internal: true, ..Self::default() }
    }
    pub fn unprocessed(first: i64, last: i64) -> Self {
        Self { unprocessed: true, ..Self::internal(first, last, Some(AcknowledgeType::Release)) }
    }
    pub fn is_renewal(&self) -> bool {
        self.kind == Some(AcknowledgeType::Renew)
    }
    pub fn is_failure(&self) -> bool {
        self.kind == Some(AcknowledgeType::Release) && !self.unprocessed
    }
    /// Appends `next` if it continues this range.
    fn extend(&mut self, next: &AckRange) -> bool {
        let flags =
            |r: &AckRange| (r.kind, r.internal, r.unprocessed, r.interrupted, r.isolated, r.resent);
        let continues =
            self.last + 1 == next.first && flags(self) == flags(next) && self.reason == next.reason;
        if continues {
            self.last = next.last;
        }
        continues
    }
}

/// The acknowledgements of one partition: ascending and disjoint, as the protocol requires.
#[derive(Clone, Debug, Default)]
pub(super) struct AckRanges(Vec<AckRange>);

impl AckRanges {
    pub fn as_slice(&self) -> &[AckRange] {
        &self.0
    }
    /// Adds a range, which replaces any unsent renewal of its offsets.
    pub fn insert(&mut self, range: AckRange) {
        self.remove(range.first, range.last);
        let at = self.0.partition_point(|r| r.last < range.first);
        if at == 0 || !self.0[at - 1].extend(&range) {
            self.0.insert(at, range);
        }
    }
    /// Removes and returns the acknowledgements of these offsets.
    pub fn remove(&mut self, first: i64, last: i64) -> Vec<AckRange> {
        let from = self.0.partition_point(|r| r.last < first);
        let to = self.0.partition_point(|r| r.first <= last);
        if from == to {
            return Vec::new();
        }
        let before = AckRange { last: first - 1, ..self.0[from].clone() };
        let after = AckRange { first: last + 1, ..self.0[to - 1].clone() };
        let kept = [before, after].into_iter().filter(|r| r.first <= r.last);
        let clip =
            |r: AckRange| AckRange { first: r.first.max(first), last: r.last.min(last), ..r };
        self.0.splice(from..to, kept).map(clip).collect()
    }
}

/// A partition's latest result and latest error, with their sequence numbers.
#[derive(Debug, Default)]
struct PartitionResults {
    latest: u64,
    error: Option<(u64, Error)>,
}

/// The events and results that the application has yet to see. A failure is kept for both `poll`
/// and `commit`, so that a poll in one thread cannot make a commit in another look successful.
#[derive(Debug, Default)]
pub(super) struct Reports {
    pub events: VecDeque<ShareEvent>,
    pub include_successes: bool,
    /// The first failure since the last poll or commit.
    pub unreported_failure: Option<Error>,
    results: BTreeMap<TopicPartition, PartitionResults>,
    sequence: u64,
    /// `sequence` when the last commit returned.
    pub committed: u64,
}

impl Reports {
    pub fn push(&mut self, event: ShareEvent) {
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        self.events.push_back(event);
    }

    /// Records the result of acknowledgements.
    pub fn complete(&mut self, tp: &TopicPartition, ranges: &[AckRange], result: &Result<()>) {
        let visible = || ranges.iter().filter(|r| !r.internal);
        let (Some(first), Some(last)) = (visible().next(), visible().next_back()) else { return };
        let error = result.as_ref().err().map(|cause| {
            let offsets = match (first.first, last.last) {
                (first, last) if first == last => format!("offset {first}"),
                (first, last) => format!("offsets {first} to {last}"),
            };
            let verb = if visible().all(AckRange::is_renewal) { "renew" } else { "acknowledge" };
            let message =
                format!("cannot {verb} {offsets} of {tp}, which may be delivered again: {cause}");
            tracing::warn!("{message}");
            Error::new(cause.code, message).at(tp.topic.clone(), tp.partition, first.first)
        });
        self.sequence += 1;
        let results = self.results.entry(tp.clone()).or_default();
        results.latest = self.sequence;
        if let Some(e) = &error {
            results.error = Some((self.sequence, e.clone()));
            self.unreported_failure.get_or_insert_with(|| e.clone());
        }
        // An event has no type, so a successful renewal would look like a finished record.
        let reported =
            visible().filter(|r| error.is_some() || self.include_successes && !r.is_renewal());
        let offsets: Vec<RangeInclusive<i64>> = reported.map(|r| r.first..=r.last).collect();
        if !offsets.is_empty() {
            let (topic, partition) = (tp.topic.clone(), tp.partition);
            self.push(ShareEvent::Acknowledged(AcknowledgeResult {
                topic,
                partition,
                offsets,
                error,
            }));
        }
    }

    /// The results for a commit that began when `committed` was `since`.
    pub fn commit(&mut self, since: u64) -> Vec<(TopicPartition, Result<()>)> {
        (self.committed, self.unreported_failure) = (self.sequence, None);
        let result = |r: &PartitionResults| match &r.error {
            Some((at, e)) if *at > since => Err(e.clone()),
            _ => Ok(()),
        };
        let recent = self.results.iter().filter(|(_, r)| r.latest > since);
        recent.map(|(tp, r)| (tp.clone(), result(r))).collect()
    }
}
