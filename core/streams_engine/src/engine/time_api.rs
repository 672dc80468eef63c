//! What the runtime tells and asks the engine about event time.
//!
//! A method without a comment is described at its namesake in `event_time`.

use super::event_time::{
    Checkpoint, LookupTopics, SinkWatermark, SourceDemand, Warnings, WriterProgress,
};
use super::task::Task;
use super::{Engine, RepartitionMode};
use std::collections::BTreeMap;

/// The progress and the idleness of source partitions.
impl Engine {
    /// Whether this process has processed its share of what the sources held at `stamp`.
    pub fn is_complete(&self, stamp: i64) -> bool {
        self.tasks.values().all(|task| task.complete(|_| true) >= stamp)
    }

    /// Whether idle partitions follow the event time of other processes, and how often the caller
    /// should fetch it, in milliseconds.
    pub fn peer_interval_ms(&self) -> Option<i64> {
        let clocks = self.shared.timing.clocks.values().filter(|clock| clock.waits);
        clocks.map(|clock| if clock.eager { 100 } else { 1000 }).min()
    }

    pub fn request_progress(&mut self, now_ms: i64) -> i64 {
        self.time.request_progress(now_ms)
    }

    pub fn needs_probe(&self) -> bool {
        self.time.needs_probe()
    }

    pub fn probed<'a>(&mut self, now_ms: i64, ends: impl Iterator<Item = (&'a str, i32, i64)>) {
        self.time.probed(&mut self.tasks, now_ms, ends);
    }

    pub fn set_position(&mut self, topic: &str, partition: i32, offset: i64) {
        self.time.set_position(&mut self.tasks, topic, partition, offset);
    }

    pub fn set_replayed(&mut self, topic: &str, partition: i32, offset: i64) {
        self.time.set_replayed(&mut self.tasks, topic, partition, offset);
    }

    pub fn has_idle_partitions(&self, now_ms: i64) -> bool {
        self.time.has_idle_partitions(&self.tasks, now_ms)
    }

    /// Whether an operator emits when time passes.
    pub fn may_delay_results(&self) -> bool {
        self.shared.holds.groups.values().any(|group| group.waits)
    }

    pub fn next_idle_ms(&self) -> Option<i64> {
        self.time.next_idle_ms(&self.tasks)
    }

    pub fn last_input_ms(&self) -> Option<i64> {
        self.time.last_input_ms()
    }

    pub fn delays_results(&self) -> bool {
        self.time.delays_results(&self.tasks)
    }

    pub fn release_live_holds(&mut self) {
        self.time.release_live_holds(&self.tasks);
    }
}

/// Other processes of the application.
impl Engine {
    pub fn expect_peers(&mut self) {
        self.time.expect_peers();
    }

    pub fn repartition_mode(&self) -> RepartitionMode {
        self.time.repartition_mode()
    }

    /// Whether a sender would soon pause, unless a commit releases its rows.
    pub fn has_full_sender(&self) -> bool {
        self.tasks.values().any(Task::has_full_sender)
    }

    pub fn set_repartition_mode(&mut self, mode: RepartitionMode) {
        self.time.set_repartition_mode(&mut self.tasks, mode);
    }

    pub fn take_over(&mut self, now_ms: i64) {
        self.time.take_over(&mut self.tasks, &mut self.outputs, now_ms);
    }

    pub fn has_pending_markers(&self) -> bool {
        self.time.has_pending_markers(&self.tasks)
    }

    pub fn prepare_commit(&mut self) {
        self.time.prepare_commit(&mut self.tasks);
    }

    pub fn finish_commit(&mut self) {
        self.time.finish_commit(&mut self.tasks, &mut self.outputs);
    }

    pub fn misses_requests(&self) -> bool {
        self.time.misses_requests(&self.tasks)
    }
}

/// Upstream and downstream applications.
impl Engine {
    /// The source topics whose writers matter to an operator or a sink.
    pub fn followed_topics(&self) -> Vec<String> {
        let matters = |at: usize| {
            self.shared.holds.group(at).is_some()
                || self.shared.lookups.iter().any(|lookup| lookup.reads(at))
        };
        let sources = self.shared.plan.sources().filter(|(at, _)| matters(*at));
        sources.map(|(_, source)| source.topic.clone()).collect()
    }

    /// Whether an operator's results depend on how far the writers have got.
    pub fn waits_for_writers(&self) -> bool {
        !self.shared.holds.operators.is_empty() || !self.shared.lookups.is_empty()
    }

    pub fn source_demand(&self, topic: &str, now_ms: i64) -> SourceDemand {
        self.time.source_demand(&self.tasks, topic, now_ms)
    }

    pub fn next_offsets(&self, topic: &str) -> BTreeMap<i32, i64> {
        self.time.next_offsets(&self.tasks, topic)
    }

    pub fn set_writer_progress(&mut self, topic: &str, progress: WriterProgress) {
        self.time.set_writer_progress(topic, progress);
    }

    pub fn end_replay(&mut self) -> bool {
        self.time.end_replay()
    }

    pub fn sink_watermarks(&self) -> BTreeMap<String, SinkWatermark> {
        self.time.sink_watermarks(&self.tasks)
    }

    pub fn announced_ahead_ms(&self) -> i64 {
        self.time.announced_ahead_ms()
    }

    pub fn sources_with_skewed_writers(&self) -> impl Iterator<Item = &String> {
        self.time.sources_with_skewed_writers()
    }

    pub fn skew_warnings(&self) -> impl Iterator<Item = String> {
        self.time.skew_warnings()
    }

    pub fn lookup_topics(&self) -> LookupTopics {
        self.time.lookup_topics()
    }
}

/// Commits, restores and replays.
impl Engine {
    pub fn first_waiting(&self, topic: &str, partition: i32) -> Option<i64> {
        self.time.first_waiting(&self.tasks, topic, partition)
    }

    pub fn checkpoint(&self, topic: &str, partition: i32, offset: i64) -> Checkpoint {
        self.time.checkpoint(&self.tasks, topic, partition, offset)
    }

    pub fn hold_replay(&mut self, topic: &str, partition: i32, commit: &Checkpoint) {
        self.time.hold_replay(&mut self.tasks, topic, partition, commit);
    }

    pub fn advance_replay(&mut self, topic: &str, partition: i32, commit: &Checkpoint) {
        self.time.advance_replay(&mut self.tasks, topic, partition, commit);
    }

    pub fn resume(&mut self, topic: &str, partition: i32, offset: i64, from: &Checkpoint) {
        self.time.resume(&mut self.tasks, topic, partition, offset, from);
    }

    pub fn observe(&mut self, commit: &Checkpoint, now_ms: i64) {
        self.time.observe(&mut self.tasks, commit, now_ms);
    }
}

/// Results that may differ in another run.
impl Engine {
    pub fn disorder_warnings(&self) -> Warnings {
        self.time.disorder_warnings(&self.tasks)
    }

    pub fn join_warnings(&self) -> Warnings {
        self.time.join_warnings()
    }
}
