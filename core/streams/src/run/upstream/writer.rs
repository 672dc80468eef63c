//! One upstream application, as its commit records describe it.
//!
//! Readers close windows one commit after their writer, and not in its first 5 seconds, when other
//! writers may still start. They pass a writer without unread input, unless it buffers rows for a
//! window or join. With `idle_after`, each query of a chain commits once a second.

use super::StoredWriter;
use crate::run::commit_log::{CommitRecord, Offsets, Progress};
use crate::run::topics::TopicIds;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use wellhead_streams_engine::engine::{NO_HOLD, SinkWatermark, SourceDemand};

/// Every second claim is dropped beyond this number, which only delays the watermark.
const CLAIMS_MAX: usize = 4096;
/// A running writer reports sooner that its inputs have become idle.
const LIVE_SILENCE_MS: i64 = 10_000;

#[derive(Default)]
pub struct Writer {
    /// Its entry in the catalog of stored queries.
    pub stored: Option<StoredWriter>,
    /// The id of its commit topic, and the next offset there.
    pub log_id: Option<String>,
    pub next_offset: i64,
    /// Of its last record.
    pub progress: Option<Progress>,
    /// The last commit of each partition number.
    commits: BTreeMap<i32, Arc<CommitRecord>>,
    /// The end of all its committed output.
    ends: Offsets,
    in_transit: Option<InTransit>,
    /// By topic of the reader.
    pub outputs: BTreeMap<String, Output>,
    /// The wall clock at its last start, and at its last record.
    pub started_ms: i64,
    pub heard_ms: i64,
    /// Since when it is known to have unread input, without a commit.
    pub behind_ms: Option<i64>,
    /// It was dropped or has timed out, so nothing waits for it.
    pub is_gone: bool,
    /// The last scan did not find one of its sources.
    pub has_hidden_source: bool,
}

/// Watermarks that take effect when the rows before them have passed the writer's repartitions.
struct InTransit {
    watermarks: BTreeMap<String, i64>,
    flush: RepartitionFlush,
}

/// Waits until the rows that are in a writer's repartition topics have reached its sinks.
#[derive(Default)]
pub struct RepartitionFlush {
    rounds: usize,
    ends: Offsets,
}

/// The writer's records from these offsets on have no earlier time.
pub struct Claim {
    ends: BTreeMap<i32, i64>,
    time: i64,
}

/// What one writer has promised about one topic.
#[derive(Default)]
pub struct Output {
    claims: VecDeque<Claim>,
    /// The last claim that the reader has reached, as a record timestamp.
    claimed: Option<i64>,
    /// The result of a barrier, in the reader's event time, with its stamp.
    pub caught_up: Option<(Claim, i64)>,
    /// The last of those that the reader has reached.
    idle_time: Option<i64>,
    pub complete: Option<i64>,
}

impl Writer {
    /// `ids` are those of the reader's topics. `time_ms` is when the record was written.
    pub fn apply(&mut self, record: CommitRecord, ids: &TopicIds, time_ms: i64) {
        let Some(progress) = record.progress.clone() else { return };
        (self.heard_ms, self.behind_ms, self.is_gone) = (time_ms, None, false);
        let record = Arc::new(record);
        for partition in record.partitions() {
            let known = self.commits.get(&partition).and_then(|c| c.version_of(partition));
            if known <= record.version_of(partition) {
                self.commits.insert(partition, record.clone());
            }
        }
        if record.partitions().next().is_none() {
            self.started_ms = time_ms;
        }
        let is_current = |topic: &String| ids.get(topic) == record.topic_ids.get(topic);
        for (topic, ends) in record.outputs.iter().chain(&progress.inherited) {
            if is_current(topic) || progress.repartitions.contains(topic) {
                let known = self.ends.entry(topic.clone()).or_default();
                for (partition, end) in ends {
                    known.entry(*partition).and_modify(|e| *e = *end.max(e)).or_insert(*end);
                }
            }
        }
        let has_current_sinks = self.outputs.keys().all(is_current);
        self.progress = Some(progress);
        if has_current_sinks && self.complete_transit() {
            let lowest = |topic: &String| {
                let times = self.watermarks(topic).map(|w| w.map(|w| w.time));
                Some((topic.clone(), times.min()??))
            };
            let watermarks = self.outputs.keys().filter_map(lowest).collect();
            self.in_transit = Some(InTransit { watermarks, flush: RepartitionFlush::default() });
            self.complete_transit();
        }
    }

    /// Returns whether nothing is in transit any more.
    fn complete_transit(&mut self) -> bool {
        let Some(mut transit) = self.in_transit.take() else { return true };
        if !transit.flush.poll(self) {
            self.in_transit = Some(transit);
            return false;
        }
        for (topic, time) in transit.watermarks {
            let claim = self.claim(&topic, time);
            self.outputs.entry(topic).and_modify(|output| output.push(claim));
        }
        true
    }

    pub fn claim(&self, topic: &str, time: i64) -> Claim {
        Claim { ends: self.ends.get(topic).cloned().unwrap_or_default(), time }
    }

    /// By partition number. None for one that has not committed yet.
    fn watermarks(&self, topic: &str) -> impl Iterator<Item = Option<SinkWatermark>> {
        let partitions = self.progress.as_ref().map_or(0, |progress| progress.partitions);
        let committed = self.commits.range(..partitions).map(|(_, commit)| commit);
        let is_missing = (committed.clone().count() as i32) < partitions;
        let watermarks = committed.map(move |c| c.progress.as_ref()?.sinks.get(topic).copied());
        watermarks.chain(is_missing.then_some(None))
    }

    /// The lowest watermark of the processes that hold a topic back even without unread input.
    pub fn busy_time(&self, topic: &str, now_ms: i64, ignores_live: bool) -> i64 {
        let may_be_live = !ignores_live && now_ms - self.heard_ms < LIVE_SILENCE_MS;
        let all = self.watermarks(topic).flatten().filter(|_| !self.is_gone);
        all.filter(|w| w.buffered || w.live && may_be_live).fold(NO_HOLD, |t, w| t.min(w.time))
    }

    /// Whether it will commit again when its inputs become idle.
    pub fn is_live(&self, now_ms: i64) -> bool {
        let mut sinks = self.progress.iter().flat_map(|progress| progress.sinks.keys());
        now_ms - self.heard_ms < LIVE_SILENCE_MS
            && sinks.any(|topic| self.watermarks(topic).flatten().any(|w| w.live))
    }

    /// The greatest event time that it has reported, if readers may advance to it.
    pub fn exact_time(&self, topic: &str) -> Option<i64> {
        self.watermarks(topic).flatten().filter(|w| w.exact).map(|w| w.time).max()
    }

    pub fn disorder_ms(&self, topic: &str) -> i64 {
        self.watermarks(topic).flatten().map(|w| w.disorder_ms).fold(0, i64::max)
    }

    pub fn sources(&self) -> impl Iterator<Item = &String> {
        let recorded: Option<&BTreeSet<String>> = self.progress.as_ref().map(|p| &p.sources);
        recorded.or(self.stored.as_ref().map(|stored| &stored.reads)).into_iter().flatten()
    }

    pub fn position(&self, topic: &str, partition: i32) -> Option<i64> {
        self.commits.get(&partition)?.position(topic, partition)
    }

    pub fn has_committed(&self, ends: &Offsets) -> bool {
        ends.iter().all(|(topic, ends)| {
            ends.iter().all(|(p, end)| self.position(topic, *p).unwrap_or(0) >= *end)
        })
    }

    /// Whether a cluster runs it until it is dropped.
    pub fn is_supervised(&self) -> bool {
        self.stored.is_some() || self.progress.as_ref().is_some_and(|p| p.query.is_some())
    }
}

impl RepartitionFlush {
    /// Returns whether it has finished. Each round moves the rows past one repartition.
    pub fn poll(&mut self, writer: &Writer) -> bool {
        let Some(Progress { repartitions, .. }) = &writer.progress else { return true };
        loop {
            self.ends.retain(|topic, _| repartitions.contains(topic));
            if !writer.has_committed(&self.ends) {
                return false;
            } else if self.rounds >= repartitions.len() {
                return true;
            }
            (self.rounds, self.ends) = (self.rounds + 1, writer.ends.clone());
        }
    }
}

impl Claim {
    fn is_reached(&self, demand: &SourceDemand) -> bool {
        self.ends.iter().all(|(p, end)| demand.processed.get(p).is_none_or(|offset| offset >= end))
    }
}

impl Output {
    fn push(&mut self, claim: Claim) {
        if self.claims.len() >= CLAIMS_MAX {
            self.claims = std::mem::take(&mut self.claims).into_iter().step_by(2).collect();
        }
        if self.claims.back().map(|last| last.time).or(self.claimed) < Some(claim.time) {
            self.claims.push_back(claim);
        }
    }

    /// Applies the claims whose records are processed. Returns the watermark in event time.
    pub fn advance(&mut self, demand: &SourceDemand) -> i64 {
        while let Some(claim) = self.claims.pop_front_if(|claim| claim.is_reached(demand)) {
            let time = Some(claim.time);
            debug_assert!(self.claimed < time, "a writer's watermark goes back to {time:?}");
            self.claimed = time;
        }
        if let Some((claim, stamp)) = self.caught_up.take_if(|(c, _)| c.is_reached(demand)) {
            self.idle_time = self.idle_time.max(Some(claim.time));
            self.complete = self.complete.max(Some(stamp));
        }
        self.claimed.map(|time| event_time(time, demand)).max(self.idle_time).unwrap_or(i64::MIN)
    }
}

/// Translates a writer's watermark into the reader's event time.
pub fn event_time(timestamp: i64, demand: &SourceDemand) -> i64 {
    match timestamp {
        NO_HOLD => NO_HOLD,
        ..0 => i64::MIN,
        _ => timestamp.saturating_add(demand.skew_ms.unwrap_or(0)),
    }
}
