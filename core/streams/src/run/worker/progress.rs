//! The I/O side of event time: it lists the sources' end offsets, follows their writers through
//! `upstream`, and publishes the sinks' watermarks in commit records.
//!
//! **Invariant: a watermark never overtakes its records.** Inwards, a fetched record passes `admit`
//! before it is fed, and a writer's claim counts only once its end offsets are processed. Outwards,
//! a watermark is published only with end offsets that cover all earlier output.
//!
//! - Each start writes a record before any output, so a reader that sees a row can find its writer.
//! - Each assignment lists the sinks' end offsets. They cover the output of a predecessor that
//!   crashed, of a reconciliation, and of release 0.3.
//! - A writer commits once more when its inputs become idle. It sends no heartbeats, except under
//!   `idle_after`, where its watermark rises every second.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::inputs::Inputs;
use super::probe::{IDLE_INTERVAL_MS, Prober};
use crate::run::commit_log::{Offsets, Progress};
use crate::run::manifest::CommittedOffsets;
use crate::run::port::Consumer;
use crate::run::ranges::partitions_of;
use crate::run::upstream::Upstream;
use crate::run::{StoredWriters, sink_ownership, topics};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wellhead_base::Result;
use wellhead_client::{Event, TopicPartition};
use wellhead_streams_engine::engine::SinkWatermark;
use wellhead_streams_plan::{Checked, Kind, NodeKind, NodeOp};

/// A watermark that advances without any input is committed at most this often.
const PUBLISH_INTERVAL_MS: i64 = 500;

/// All but `prober` lasts for one assignment.
pub struct EventTime {
    prober: Prober,
    upstream: Upstream,
    /// Reads the writers' commit topics.
    logs: Option<Box<dyn Consumer>>,
    published: Published,
}

/// What has been published to the readers of the sinks.
#[derive(Default)]
struct Published {
    /// See `Progress::inherited`.
    inherited: Offsets,
    /// The watermarks of the last commit, and whether the present ones may differ.
    watermarks: BTreeMap<String, SinkWatermark>,
    may_differ: bool,
    compared_ms: i64,
}

impl EventTime {
    pub fn new(now_ms: i64) -> EventTime {
        EventTime {
            prober: Prober::new(now_ms),
            upstream: Upstream::default(),
            logs: None,
            published: Published::default(),
        }
    }

    /// Makes the application known to the readers of its sinks, before it writes any row.
    pub fn register(&mut self, cx: &Context, active: &mut ActiveTasks) -> Result<()> {
        let Some(progress) = self.publish(cx, active) else { return Ok(()) };
        let writer = active.plan_writer.as_mut().unwrap_or(&mut active.writer);
        cx.commit_log.borrow().register(writer, active.topics.ids(), progress)
    }

    /// Call it when the assigned partitions have their positions.
    pub fn start(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        committed: &CommittedOffsets,
        stored_writers: Option<StoredWriters>,
    ) -> Result<()> {
        self.upstream = Upstream::new(&active.engine, &cx.config, stored_writers);
        self.upstream.scan(cx.connection(), &mut active.engine)?;
        if !has_readers(cx) {
            return Ok(());
        }
        let watermarks = active.engine.sink_watermarks();
        let written = watermarks.keys().chain(active.assignment.repartition_topics());
        let counts = topics::existing_among(&*cx.cluster, written)?;
        let partitions: Vec<_> = counts.iter().flat_map(|(t, n)| partitions_of(t, *n)).collect();
        for (tp, end) in cx.end_offsets(&partitions)?.into_iter().filter(|(_, end)| *end > 0) {
            self.published
                .inherited
                .entry(tp.topic.to_string())
                .or_default()
                .insert(tp.partition, end);
        }
        // Readers take partitions without any commit for idle.
        let has_committed = active.assignment.iter().any(|tp| committed.contains_key(tp));
        active.dirty |= has_committed
            && !cx.commit_log.borrow().has_published(active.assignment.partitions(), &watermarks);
        self.published.watermarks = watermarks;
        Ok(())
    }

    pub fn revoke(&mut self) {
        (self.upstream, self.logs, self.published) = Default::default();
    }

    /// Returns the event, unless it waits for the table of a lookup.
    pub fn admit(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        event: Event,
    ) -> Result<Option<Event>> {
        self.upstream.observe(cx.connection(), &mut active.engine, &event)?;
        if active.assignment.phase().must_drain() {
            // The tables are paused.
            return Ok(Some(event));
        }
        self.upstream.admit(event, &*active.consumer)
    }

    /// The partitions that are paused until the table of a lookup is current.
    pub fn paused(&self) -> &BTreeSet<TopicPartition> {
        self.upstream.paused()
    }

    /// Applies the writers' new commits, and returns the events that have waited for them.
    pub fn follow_writers(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        inputs: &Inputs,
    ) -> Result<Vec<Event>> {
        if active.needs_restart || active.writer.failure().is_some() {
            return Ok(Vec::new());
        }
        let EventTime { upstream, logs, .. } = self;
        if let Some(offsets) = upstream.take_assignment() {
            // The old consumer may be in a long fetch.
            logs.insert(cx.cluster.standalone_consumer()?).assign(&offsets)?;
        }
        upstream.poll(cx.connection(), &mut active.engine, logs.as_deref())?;
        let released = upstream.release(
            cx.connection(),
            &active.engine,
            &*active.consumer,
            inputs.paused(),
        )?;
        let status = upstream.status(&active.engine, cx.clock.wall_ms());
        if std::mem::replace(&mut *cx.status.awaited_writer.lock(), status.clone()) != status {
            status.inspect(|status| tracing::warn!("{}: {status}", cx.config.application));
            cx.status.record_activity();
        }
        Ok(released)
    }

    /// Reads the latest commits of the known writers.
    pub fn refresh_writers(&mut self, cx: &Context, active: &mut ActiveTasks) -> Result<()> {
        self.upstream.refresh(cx.connection(), &mut active.engine)
    }

    /// See [`Prober::probe`].
    pub fn probe(&mut self, cx: &Context, active: &mut ActiveTasks, inputs: &mut Inputs) -> bool {
        self.prober.probe(cx, active, inputs)
    }

    pub fn lacks_end_offsets(&self) -> bool {
        self.prober.has_failed()
    }

    /// Whether more results may follow without further input.
    pub fn holds_results(&self, cx: &Context, active: &ActiveTasks) -> bool {
        active.engine.may_delay_results()
            && (active.engine.delays_results() || self.upstream.may_advance(cx.clock.wall_ms()))
    }

    /// Lets the next step emit the results that wait only for inputs to become idle.
    pub fn release_holds(&mut self, cx: &Context, active: &mut ActiveTasks) -> Result<()> {
        self.upstream.catch_up(cx.connection(), &mut active.engine)?;
        active.engine.release_live_holds();
        Ok(())
    }

    /// Like `release_holds`, but it lists the end offsets first, and passes no writer.
    pub fn release_live_holds(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        inputs: &mut Inputs,
    ) {
        active.engine.request_progress(cx.clock.wall_ms());
        self.probe(cx, active, inputs);
        if !self.prober.has_failed() {
            active.engine.release_live_holds();
        }
    }

    pub fn update_warnings(&self, cx: &Context, active: &ActiveTasks, inputs: &Inputs) {
        let (mut warnings, name) = (self.upstream.warnings(&active.engine), &cx.config.application);
        let recreated = cx.plan.sources().filter(|(at, source)| {
            inputs.has_lost_history(&source.topic) && feeds_totals(&cx.plan, *at)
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
        let oversized = cx.settings.dead_letters.skipped.oversized.as_ref();
        warnings.extend(
            oversized.and_then(|records| Some((records.warning(&cx.cluster.front_end())?, None))),
        );
        warnings.extend(super::whole_input::warning(cx));
        cx.status.timing_warnings.lock().update(&format_args!("{name}: "), warnings);
    }

    /// Makes the next commit publish watermarks that have changed without any input.
    pub fn publish_at_next_commit(&self, cx: &Context, active: &mut ActiveTasks) {
        active.dirty |=
            has_readers(cx) && active.engine.sink_watermarks() != self.published.watermarks;
    }

    /// Requests a commit if the watermarks have changed without any input.
    pub fn check_published(&mut self, cx: &Context, active: &mut ActiveTasks, committed_ms: i64) {
        let (now, published) = (cx.clock.mono_ms(), &mut self.published);
        published.may_differ = !published.watermarks.is_empty() && !active.assignment.is_empty();
        if !published.may_differ || active.dirty || now - published.compared_ms < IDLE_INTERVAL_MS {
            return;
        }
        published.compared_ms = now;
        published.may_differ = active.engine.sink_watermarks() != published.watermarks;
        active.dirty = published.may_differ && now - committed_ms >= PUBLISH_INTERVAL_MS;
    }

    /// How long the worker may sleep without delaying a watermark.
    pub fn poll_timeout(&self, cx: &Context, active: &ActiveTasks) -> Duration {
        let now = cx.clock.wall_ms();
        let due_ms =
            if self.published.may_differ { Some(now) } else { active.engine.next_idle_ms() };
        let wait_ms = due_ms.map_or(i64::MAX, |at| (at - now).max(IDLE_INTERVAL_MS));
        self.upstream.poll_timeout(now).min(Duration::from_millis(wait_ms as u64))
    }

    /// The progress for a commit record. None if the application has no sinks.
    pub fn publish(&mut self, cx: &Context, active: &ActiveTasks) -> Option<Progress> {
        if !has_readers(cx) {
            return None;
        }
        // A registration has no partitions, so readers ignore its watermarks.
        debug_assert!(
            active.assignment.is_empty() || active.writer.is_flushed(),
            "a watermark is published before the end offsets of its output are known"
        );
        let watermarks = active.engine.sink_watermarks();
        debug_assert!(
            self.published.watermarks.keys().all(|sink| watermarks.contains_key(sink)),
            "a commit leaves the readers of a sink without a watermark"
        );

        self.published.watermarks = watermarks;
        for (tp, _) in active.writer.output_ends() {
            self.published
                .inherited
                .get_mut(&*tp.topic)
                .and_then(|ends| ends.remove(&tp.partition));
        }
        let plan = &cx.plan;
        let sources = plan.sources().filter(|(at, _)| plan.nodes[*at].shape != Kind::Global);
        Some(Progress {
            query: self.upstream.own_name(),
            sources: sources.map(|(_, source)| source.topic.clone()).collect(),
            repartitions: active.assignment.repartition_topics().clone(),
            partitions: active
                .assignment
                .all_partitions()
                .iter()
                .map(|tp| tp.partition + 1)
                .fold(0, i32::max),
            coalesces: plan.plan.nodes.iter().any(|n| matches!(n.op, NodeOp::Aggregate(_))),
            sinks: self.published.watermarks.clone(),
            inherited: self.published.inherited.clone(),
        })
    }
}

fn has_readers(cx: &Context) -> bool {
    cx.commit_log.borrow().is_writable() && !sink_ownership::sinks(&cx.plan).is_empty()
}

/// Whether a source is a stream that an aggregate without windows remembers for ever.
fn feeds_totals(plan: &Checked, source: usize) -> bool {
    let nodes = &plan.nodes;
    let is_total = |at: &usize| match &nodes[*at].kind {
        NodeKind::Plan(NodeOp::Aggregate(aggregate)) => aggregate.window.is_none(),
        _ => false,
    };
    nodes[source].shape == Kind::Stream
        && plan.ancestors((0..nodes.len()).filter(is_total)).contains(&source)
}
