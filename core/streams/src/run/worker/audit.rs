//! Schedules the search for what processes without transactions wrote and did not commit.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::inputs::Inputs;
use crate::run::manifest::CommittedOffsets;
use crate::run::ranges::partitions_of;
use crate::run::sink_audit::{AuditPosition, SinkAudit, writer_ids};
use crate::run::table_sinks::{table_sinks, updating_sinks};
use crate::run::topics;
use crate::run::writer::RecordWriter;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Result};
use wellhead_client::TopicPartition;

/// Bounds how long the write of a process that has lost its tasks stays the last of its key.
const AUDIT_INTERVAL_MS: i64 = 2_000;

#[derive(Default)]
pub struct Auditor {
    sinks: SinkAudit,
    partitions: Vec<TopicPartition>,
    /// The first audit waits for these input offsets, since the replay overwrites most stale rows.
    replay_ends: BTreeMap<TopicPartition, i64>,
    due_ms: i64,
}

impl Auditor {
    /// Continues the audit of the previous owners. Returns whether output is tagged with the new
    /// epoch, which must then be committed first, so that no other process uses it.
    pub fn start(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        committed: &CommittedOffsets,
    ) -> Result<bool> {
        let (log, writers) = (
            cx.commit_log.borrow(),
            writer_ids(&cx.plan, &cx.config.application, active.topics.ids()),
        );
        let tags = log.is_writable() && !active.writer.is_transactional();
        let numbers: BTreeSet<i32> =
            active.assignment.iter().map(|tp| tp.partition).collect_btree();
        let (sequence, mut inherited) = (log.new_epoch(committed), log.audits(committed));
        let position = |p| Some((p, inherited.remove(&p).or_else(|| tags.then(Default::default))?));
        let positions: BTreeMap<_, _> = numbers.into_iter().filter_map(position).collect_btree();
        // In a transaction, the tag only tells a later reconciliation whose row it is.
        let names_writer = active.writer.is_transactional() && !cx.config.has_exclusive_sinks();
        let mut tagged = writers.clone();
        tagged.retain(|topic, _| {
            tags || names_writer && table_sinks(&cx.plan).any(|(_, sink)| sink.topic == *topic)
        });
        let owned = table_sinks(&cx.plan).map(|(_, sink)| sink.topic.clone());
        let owned = owned.filter(|t| cx.config.has_exclusive_sinks() && writers.contains_key(t));
        active.writer.exclusive_tables = owned.collect_btree();
        active.writer.start_epoch(sequence, tagged);
        let due_ms = cx.clock.mono_ms() + AUDIT_INTERVAL_MS;
        *self = Auditor { due_ms, ..Auditor::default() };
        if positions.is_empty() || writers.is_empty() {
            return Ok(false);
        }
        self.partitions = sink_partitions(cx)?;
        let ends = cx.end_offsets(&self.partitions)?;
        self.sinks = SinkAudit::new(writers, sequence.epoch, positions, &ends, active.topics.ids());
        self.replay_ends =
            cx.end_offsets(&active.assignment.iter().cloned().collect::<Vec<_>>())?;
        Ok(tags)
    }

    /// By partition number.
    pub fn positions(&self) -> &BTreeMap<i32, AuditPosition> {
        &self.sinks.positions
    }

    pub fn is_due(&mut self, cx: &Context, active: &ActiveTasks, inputs: &Inputs) -> bool {
        if cx.clock.mono_ms() < self.due_ms
            || active.assignment.phase().is_taking_over()
            || active.needs_restart
        {
            return false;
        }
        self.replay_ends.retain(|tp, end| inputs.positions().get(tp).is_some_and(|at| at < end));
        self.replay_ends.is_empty()
    }

    /// Schedules the next audit. Returns whether this one has anything to examine.
    pub fn begin(&mut self, cx: &Context, writer: &RecordWriter) -> bool {
        self.due_ms = cx.clock.mono_ms() + AUDIT_INTERVAL_MS;
        !self.sinks.positions.is_empty()
            || (!writer.is_transactional() && !writer.changelogs().is_empty())
    }

    pub fn forget_deleted_sinks(&mut self, cx: &Context) -> Result<()> {
        if !self.partitions.is_empty() {
            self.partitions = sink_partitions(cx)?;
        }
        Ok(())
    }

    /// Call it outside a transaction. Returns false if it has to be repeated.
    pub fn run(&mut self, cx: &Context, active: &mut ActiveTasks, waits: bool) -> Result<bool> {
        let transactional = active.writer.is_transactional();
        let changelogs = if transactional { Vec::new() } else { active.writer.changelogs() };
        active.writer.flush()?;
        // A failure is no reason to stop serving queries.
        let Ok(ends) = cx.cluster.probe(&[&changelogs[..], &self.partitions].concat()) else {
            return Ok(false);
        };

        // An idle task must repair them too, before compaction replaces its committed values.
        for (tp, end) in changelogs.iter().zip(&ends) {
            active.dirty |= active.writer.observe_end(tp, *end);
        }
        #[cfg(test)]
        if crate::run::planted::Bug::SinksAreNotRepaired.is_planted() {
            return Ok(true);
        }
        if self.sinks.positions.is_empty() {
            return Ok(true);
        }

        let ends = ends.into_iter().skip(changelogs.len());
        let ends = self.partitions.iter().cloned().zip(ends).collect_btree();
        let (application, connection) = (&cx.config.application, cx.connection());
        // Under exactly-once there is no later audit.
        let (sinks, waits) = (&mut self.sinks, waits || transactional);
        match sinks.run(
            connection,
            &mut active.engine,
            &mut active.writer,
            &ends,
            active.topics.ids(),
            waits,
        ) {
            Ok(0) => {}
            Ok(rows) => {
                tracing::info!("{application}: rewrote {rows} sink rows that no commit covered");
                active.dirty = true;
            }
            Err(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED && e.location().is_some() => {
                tracing::warn!(
                    "{application}: a crash can leave stale rows in its sinks: {e}. Allow READ on \
                     them, or set processing.guarantee=exactly_once_v2"
                );
                *self = Auditor::default();
                return Ok(true);
            }
            Err(e) => return Err(e),
        }

        if transactional {
            (*self, active.dirty) = (Auditor::default(), true);
        } else {
            self.partitions = sink_partitions(cx)?;
        }
        Ok(true)
    }
}

fn sink_partitions(cx: &Context) -> Result<Vec<TopicPartition>> {
    let sinks = updating_sinks(&cx.plan).map(|(_, sink)| &sink.topic);
    let counts = topics::existing_among(&*cx.cluster, sinks)?;
    Ok(counts.iter().flat_map(|(topic, count)| partitions_of(topic, *count)).collect())
}
