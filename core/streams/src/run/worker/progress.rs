//! The worker's part in watermarks across topics: it follows the writers of its sources, and
//! publishes its own progress in its commit records.
//!
//! - Each start writes a record before any output, so a reader that sees a row can find its writer.
//! - Each assignment lists the sinks' end offsets. They cover the output of a predecessor that
//!   crashed, of a reconciliation, and of release 0.3.
//! - A writer commits once more when its inputs become idle. It sends no heartbeats, except under
//!   `idle_after`, where its watermark rises every second.

use super::backlog::BacklogCheck;
use super::catch_up::AwaitedHold;
use super::inputs::IDLE_INTERVAL_MS;
use super::{Worker, WorkerState};
use crate::run::commit_log::{Offsets, Progress};
use crate::run::manifest::CommittedOffsets;
use crate::run::port::Consumer;
use crate::run::ranges::partitions_of;
use crate::run::upstream::Upstream;
use crate::run::{sink_ownership, topics};
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_client::Event;
use wellhead_streams_engine::engine::SinkWatermark;
use wellhead_streams_plan::{Kind, NodeKind, NodeOp};

/// A watermark that advances without any input is committed at most this often.
const PUBLISH_INTERVAL_MS: i64 = 500;

/// It lasts for one assignment.
#[derive(Default)]
pub struct ProgressState {
    pub upstream: Upstream,
    pub(super) awaited_hold: Option<AwaitedHold>,
    pub(super) backlog_check: Option<BacklogCheck>,
    /// Reads the writers' commit topics.
    logs: Option<Box<dyn Consumer>>,
    /// See `Progress::inherited`.
    inherited: Offsets,
    /// The watermarks of the last commit, and whether the present ones may differ.
    published: BTreeMap<String, SinkWatermark>,
    may_differ: bool,
    compared_ms: i64,
}

impl Worker {
    fn has_readers(&self) -> bool {
        self.commits.borrow().is_writable() && !sink_ownership::sinks(&self.plan).is_empty()
    }

    /// Makes the application known to the readers of its sinks, before it writes any row.
    pub(super) fn register(&self, r: &mut WorkerState) -> Result<()> {
        let Some(progress) = self.publish_progress(r) else { return Ok(()) };
        let writer = r.plan_writer.as_mut().unwrap_or(&mut r.writer);
        self.commits.borrow().register(writer, &r.topic_ids, progress)
    }

    /// Call it when the assigned partitions have their positions.
    pub(super) fn start_progress(
        &self,
        r: &mut WorkerState,
        committed: &CommittedOffsets,
    ) -> Result<()> {
        r.progress.upstream = Upstream::new(&r.engine, &self.config, self.stored_writers.clone());
        r.progress.upstream.scan(self.connection(), &mut r.engine)?;
        if !self.has_readers() {
            return Ok(());
        }
        let watermarks = r.engine.sink_watermarks();
        let written = watermarks.keys().chain(&r.repartition_topics);
        let counts = topics::existing_among(&*self.cluster, written)?;
        let partitions: Vec<_> = counts.iter().flat_map(|(t, n)| partitions_of(t, *n)).collect();
        for (tp, end) in self.end_offsets(&partitions)?.into_iter().filter(|(_, end)| *end > 0) {
            r.progress.inherited.entry(tp.topic.to_string()).or_default().insert(tp.partition, end);
        }
        // Readers take partitions without any commit for idle.
        let has_committed = r.assigned.iter().any(|tp| committed.contains_key(tp));
        r.dirty |= has_committed && !self.commits.borrow().has_published(&r.assigned, &watermarks);
        r.progress.published = watermarks;
        Ok(())
    }

    /// Returns the event, unless it waits for the table of a lookup.
    pub(super) fn admit(&self, r: &mut WorkerState, event: Event) -> Result<Option<Event>> {
        r.progress.upstream.observe(self.connection(), &mut r.engine, &event)?;
        if r.phase.must_drain() {
            // The tables are paused.
            return Ok(Some(event));
        }
        r.progress.upstream.gate.admit(event, &*r.consumer)
    }

    /// Applies the writers' new commits, and feeds the records that have waited for them.
    pub(super) fn follow_writers(&mut self, r: &mut WorkerState) -> Result<()> {
        if r.needs_restart || r.writer.failure().is_some() {
            return Ok(());
        }
        let ProgressState { upstream, logs, .. } = &mut r.progress;
        if let Some(offsets) = upstream.take_assignment() {
            // The old consumer may be in a long fetch.
            logs.insert(self.cluster.standalone_consumer()?).assign(&offsets)?;
        }
        upstream.poll(self.connection(), &mut r.engine, logs.as_deref())?;
        let released =
            upstream.release(self.connection(), &r.engine, &*r.consumer, &r.input.paused)?;
        let status = upstream.status(&r.engine, self.clock.wall_ms());
        if std::mem::replace(&mut *self.status.awaited_writer.lock(), status.clone()) != status {
            status.inspect(|status| tracing::warn!("{}: {status}", self.config.application));
            self.status.record_activity();
        }
        for event in released {
            if !r.needs_restart {
                self.handle_event(r, event, None)?;
            }
        }
        Ok(())
    }

    pub(super) fn update_warnings(&self, r: &WorkerState) {
        let (mut warnings, name) =
            (r.progress.upstream.warnings(&r.engine), &self.config.application);
        let recreated = self.plan.sources().filter(|(at, source)| {
            r.input.lost_histories.iter().any(|tp| *tp.topic == source.topic)
                && self.feeds_totals(*at)
        });
        for (_, source) in recreated {
            let text = format!(
                "{} was deleted and created again, and the totals still include its former \
                 records. To start over, drop the stored query with DELETE TOPIC and create it \
                 again, or run `wellhead streams reset` for a program",
                source.topic
            );
            warnings.insert(text, None);
        }
        let oversized = self.settings.dead_letters.skipped.oversized.as_ref();
        warnings.extend(
            oversized.and_then(|records| Some((records.warning(&self.cluster.front_end())?, None))),
        );
        self.status.timing_warnings.lock().update(&format_args!("{name}: "), warnings);
    }

    /// Whether a source is a stream that an aggregate without windows remembers for ever.
    fn feeds_totals(&self, source: usize) -> bool {
        let nodes = &self.plan.nodes;
        let is_total = |at: &usize| match &nodes[*at].kind {
            NodeKind::Plan(NodeOp::Aggregate(aggregate)) => aggregate.window.is_none(),
            _ => false,
        };
        nodes[source].shape == Kind::Stream
            && self.plan.ancestors((0..nodes.len()).filter(is_total)).contains(&source)
    }

    #[cfg(test)]
    pub fn timing_warnings(&self) -> Vec<String> {
        self.status.timing_warnings.lock().lines()
    }

    /// Emits the results that wait only for inputs to become idle.
    pub(super) fn release_holds(&mut self, r: &mut WorkerState) -> Result<()> {
        r.progress.upstream.catch_up(self.connection(), &mut r.engine)?;
        r.engine.release_live_holds();
        self.process(r)
    }

    /// Makes the next commit publish watermarks that have changed without any input.
    pub(super) fn publish_at_next_commit(&self, r: &mut WorkerState) {
        r.dirty |= self.has_readers() && r.engine.sink_watermarks() != r.progress.published;
    }

    /// A program that stops may never run again, so it emits what waits only for live inputs.
    pub(super) fn release_before_stop(&mut self, r: &mut WorkerState) -> Result<()> {
        if self.settings.fixed_identity || r.needs_restart || !r.engine.delays_results() {
            return Ok(());
        }
        r.engine.request_progress(self.clock.wall_ms());
        self.probe(r);
        if !r.probe_failed {
            r.engine.release_live_holds();
        }
        self.process(r)?;
        while r.engine.is_closing()
            && r.engine.delays_results()
            && !r.phase.is_taking_over()
            && self.commit(r)?.is_none()
        {
            self.process(r)?;
        }
        Ok(())
    }

    /// Requests a commit if the watermarks have changed without any input.
    pub(super) fn check_published(&self, r: &mut WorkerState) {
        let (now, progress) = (self.clock.mono_ms(), &mut r.progress);
        progress.may_differ = !progress.published.is_empty() && !r.assigned.is_empty();
        if !progress.may_differ || r.dirty || now - progress.compared_ms < IDLE_INTERVAL_MS {
            return;
        }
        progress.compared_ms = now;
        progress.may_differ = r.engine.sink_watermarks() != progress.published;
        r.dirty = progress.may_differ && now - r.commits.committed_ms >= PUBLISH_INTERVAL_MS;
    }

    /// How long the worker may sleep without delaying a watermark.
    pub(super) fn progress_timeout(&self, r: &WorkerState) -> Duration {
        let now = self.clock.wall_ms();
        let due_ms = if r.progress.may_differ { Some(now) } else { r.engine.next_idle_ms() };
        let wait_ms = due_ms.map_or(i64::MAX, |at| (at - now).max(IDLE_INTERVAL_MS));
        r.progress.upstream.poll_timeout(now).min(Duration::from_millis(wait_ms as u64))
    }

    /// The progress for a commit record. None if the application has no sinks.
    pub(super) fn publish_progress(&self, r: &mut WorkerState) -> Option<Progress> {
        if !self.has_readers() {
            return None;
        }
        r.progress.published = r.engine.sink_watermarks();
        for (tp, _) in r.writer.output_ends() {
            r.progress.inherited.get_mut(&*tp.topic).and_then(|ends| ends.remove(&tp.partition));
        }
        let plan = &self.plan;
        let sources = plan.sources().filter(|(at, _)| plan.nodes[*at].shape != Kind::Global);
        Some(Progress {
            query: r.progress.upstream.own_name(),
            sources: sources.map(|(_, source)| source.topic.clone()).collect(),
            repartitions: r.repartition_topics.clone(),
            partitions: r.all_partitions.iter().map(|tp| tp.partition + 1).fold(0, i32::max),
            coalesces: plan.plan.nodes.iter().any(|n| matches!(n.op, NodeOp::Aggregate(_))),
            sinks: r.progress.published.clone(),
            inherited: r.progress.inherited.clone(),
        })
    }
}
