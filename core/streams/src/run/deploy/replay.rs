//! Processes the sources again, to rebuild the stores of a new generation.
//!
//! A replay stops at the committed hold: it emits no events, so the rows of windows that it closed
//! beyond that would be lost. After its last row it advances to the committed watermark, so that
//! the windows that had closed without a row stay closed.

use super::joined_tables::{has_lost_records, reordered_table, replay_caveat};
use super::seeds::Seeds;
use super::sink_diff::{SinkRow, SinkRows};
use super::target::{ObservedState, TargetState};
use super::{Deployer, history_sources};
use crate::run::Rebuild;
use crate::run::commit_metadata::consumed;
use crate::run::input::{feed_set, pause_waiting, with_input_batch};
use crate::run::manifest::GENERATION;
use crate::run::ranges::{OffsetRanges, partition_of, partitions_of};
use crate::run::shutdown::stopped;
use crate::run::source_table::SYNCED;
use crate::run::table_sinks::sink_nodes;
use crate::run::upstream::Upstream;
use crate::run::writer::RecordWriter;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{RecordSet, TopicPartition};
use wellhead_streams_engine::engine::drive::{self, Driver, Step};
use wellhead_streams_engine::engine::{Checkpoint, Engine, OutputBatch};
use wellhead_streams_plan::{Checked, Kind, SourceKind};

/// A busy table always has a tail, but each is shorter, and the cleaner spares the active segment.
const TAIL_READS_MAX: usize = 3;

/// The offsets to commit.
pub type Offsets = BTreeMap<TopicPartition, (i64, Checkpoint)>;

/// What a conversion processes again, and what becomes of the output.
pub struct Replay<'a> {
    pub nodes: &'a BTreeSet<usize>,
    /// Stream sinks get their events again.
    pub repeats: bool,
    /// The sink topics whose final rows go to `result`, so that no partial total reaches them.
    pub tables: BTreeSet<&'a str>,
    pub result: &'a mut SinkRows,
    pub seeds: Option<Seeds>,
}

/// The offsets of the sources, other than global tables.
struct ReplayInput {
    ranges: OffsetRanges,
    /// What follows the committed offsets.
    rest: OffsetRanges,
    /// What was last read of the tables, and the cleaner may have changed during the read.
    unverified: OffsetRanges,
}

impl Deployer<'_> {
    /// Processes again what the rebuilt stores were computed from.
    pub(super) fn replay(
        &self,
        engine: &mut Engine,
        writer: &mut RecordWriter,
        observed: &ObservedState,
        target: &TargetState,
        replay: Replay<'_>,
        offsets: &mut Offsets,
    ) -> Result<()> {
        let (plan, now_ms) = (&target.plan, self.connection.clock.wall_ms());
        let mut input = self.replay_input(engine, observed, target, &replay, offsets, now_ms)?;
        // Several processes commit at different event times. Where no old state fixes the offsets,
        // the replay stops at the earliest of them, so that the slower partitions are not late.
        let aligns = target.manifest.stores.len() == target.rebuilds.len();
        let rest = if aligns { std::mem::take(&mut input.rest) } else { OffsetRanges::new() };
        let next_records = self.first_records(rest)?;

        let Replay { nodes, repeats, tables, result, seeds } = replay;
        let events =
            sink_nodes(plan).filter(|(at, _)| repeats && plan.nodes[*at].shape == Kind::Stream);
        let events: BTreeSet<&str> = events.map(|(_, sink)| sink.topic.as_str()).collect_btree();
        let mut driver = ReplayDriver { deployer: self, engine, writer, events, tables, result };
        if let Some(seeds) = seeds {
            seeds.scan(&mut |node, partition, rows| {
                driver.engine.seed(node, partition, rows)?;
                driver.run()
            })?;
        }
        let (mut unread, paused) = driver.feed(input, next_records, offsets, now_ms)?;

        for (tp, (offset, checkpoint)) in
            offsets.iter_mut().filter(|(tp, _)| aligns && unread.contains_key(tp))
        {
            if let Some(first) = driver.engine.first_waiting(&tp.topic, tp.partition) {
                self.check_repeated_output(
                    plan,
                    "its partitions stopped at different event times",
                )?;
                *offset = first;
            }
            checkpoint.replace_watermarks(driver.engine.checkpoint(
                &tp.topic,
                tp.partition,
                *offset,
            ));
        }

        unread.retain(|tp, range| !range.is_empty() && !paused.contains(tp));
        self.check_gaps(observed, target, &unread)?;
        if !nodes.is_empty() {
            self.warn_of_differences(plan, observed)?;
        }
        for entry in driver.engine.dropped_records().lost() {
            tracing::warn!(
                target: "wellhead_streams::run::deploy::convert",
                "{}: during the rebuild, {entry}", self.config.application
            );
        }
        driver.engine.check_state()
    }

    /// Loads the global tables, and decides what is read of the other sources.
    fn replay_input(
        &self,
        engine: &mut Engine,
        observed: &ObservedState,
        target: &TargetState,
        replay: &Replay<'_>,
        offsets: &mut Offsets,
        now_ms: i64,
    ) -> Result<ReplayInput> {
        let (mut ranges, mut rest) = (OffsetRanges::new(), OffsetRanges::new());
        let mut unverified = OffsetRanges::new();
        for (at, source) in target.plan.sources().filter(|(at, _)| replay.nodes.contains(at)) {
            let extents = self
                .connection
                .extents(partitions_of(&source.topic, observed.counts[&source.topic]))?;
            if source.kind == SourceKind::Global {
                self.connection.read(extents, |set| feed_set(engine, set, now_ms))?;
                continue;
            }

            for (tp, extent) in extents {
                let mut range = observed.committed.get(&tp).map_or(0..0, consumed);
                // A compacted prefix lacks the rows that were updated later, so it is no snapshot.
                let may_advance = source.kind == SourceKind::Table
                    && !source.from_latest
                    && target.replaces_all_below(at, &replay.tables);
                let reads_to_end = may_advance
                    && !self.connection.is_prefix_intact(&tp, extent.clone(), range.end, false)?;
                if reads_to_end || target.is_added_table(observed, at) {
                    range = extent.clone();
                    offsets.entry(tp.clone()).and_modify(|(offset, _)| *offset = extent.end);
                }
                if source.kind == SourceKind::Table && target.rebuilds_table(at) {
                    offsets
                        .entry(tp.clone())
                        .and_modify(|(_, c)| *c = c.clone().with(SYNCED, Some(now_ms)));
                }

                rest.insert(tp.clone(), offsets[&tp].0.max(extent.start)..extent.end);
                let range = range.start.max(extent.start)..range.end.min(extent.end);
                unverified.extend(may_advance.then(|| (tp.clone(), range.clone())));
                ranges.insert(tp, range);
            }
        }
        Ok(ReplayInput { ranges, rest, unverified })
    }

    fn first_records(&self, ranges: OffsetRanges) -> Result<BTreeMap<TopicPartition, RecordSet>> {
        let mut first = BTreeMap::new();
        let mut reader = self.connection.open(ranges)?;
        while let Some(sets) = reader.poll()? {
            for set in sets {
                reader.ranges.finish(&partition_of(&set))?;
                first.entry(partition_of(&set)).or_insert(set);
            }
        }
        Ok(first)
    }

    fn warn_of_differences(&self, plan: &Checked, observed: &ObservedState) -> Result<()> {
        if let Some(table) = reordered_table(self.connection, plan, &observed.committed)? {
            tracing::warn!(
                target: "wellhead_streams::run::deploy::convert",
                "{}: the rebuild may have joined rows with other versions of {table} than the \
                 first run, because they came out of timestamp order",
                self.config.application
            );
        }
        if let Some(cause) = replay_caveat(plan, &observed.committed) {
            let application = &self.config.application;
            tracing::warn!(
                target: "wellhead_streams::run::deploy::convert",
                "{application}: the rebuild may differ from the first run, because {cause}"
            );
        }
        Ok(())
    }

    /// Holds event time, and reads tables ahead of their lookups, as the first run has done.
    fn prepare_replay(
        &self,
        engine: &mut Engine,
        ranges: &OffsetRanges,
        offsets: &Offsets,
    ) -> Result<Upstream> {
        if ranges.values().all(std::ops::Range::is_empty) {
            return Ok(Upstream::default());
        }
        for (tp, range) in ranges {
            engine.set_replayed(&tp.topic, tp.partition, range.start);
            engine.hold_replay(&tp.topic, tp.partition, &offsets[tp].1);
        }
        let upstream = Upstream::for_history(self.connection, engine, self.config)?;
        let tables = engine.lookup_topics().tables;
        let tables = ranges.keys().filter(|tp| tables.contains(&*tp.topic));
        let mut extents = self.connection.extents(tables.cloned())?;
        extents.iter_mut().for_each(|(tp, extent)| extent.start = ranges[tp].start);
        self.connection.read(extents, |set| {
            with_input_batch(set, set.len(), |input| {
                engine.preview(&set.topic, set.partition, input)
            })
        })?;
        Ok(upstream)
    }

    /// Fails if offsets without records are due to compaction, and not to transactions.
    fn check_gaps(
        &self,
        observed: &ObservedState,
        target: &TargetState,
        gaps: &OffsetRanges,
    ) -> Result<()> {
        let plan = &target.replay_plan();
        let needed = target
            .rebuilds
            .iter()
            .flat_map(|r| history_sources(plan, r.0).map(move |source| (r, source)));
        for (rebuild, source) in needed {
            if self.config.rebuild != Rebuild::Partial
                && gaps.keys().any(|tp| *tp.topic == source.topic)
                && self.connection.cleanup_policy(&source.topic)?.compacts
                && self.may_lack_records(observed, &source.topic)?
            {
                return Err(self.rebuild_error(
                    observed,
                    rebuild,
                    &format!("{} has been compacted", source.topic),
                ));
            }
        }
        Ok(())
    }

    fn may_lack_records(&self, observed: &ObservedState, topic: &str) -> Result<bool> {
        let mut may_lack = false;
        for commit in observed.inputs().filter(|o| *o.topic == *topic) {
            may_lack = may_lack || has_lost_records(self.connection, commit)?;
        }
        Ok(may_lack)
    }
}

/// Runs the engine of a replay. It discards the changes of state, since whole stores are written.
struct ReplayDriver<'a> {
    deployer: &'a Deployer<'a>,
    engine: &'a mut Engine,
    writer: &'a mut RecordWriter,
    /// The stream sinks that get their events again.
    events: BTreeSet<&'a str>,
    tables: BTreeSet<&'a str>,
    result: &'a mut SinkRows,
}

impl ReplayDriver<'_> {
    /// Processes the input, but nothing later than `next_records`. Returns the ranges less the
    /// number of their records, and the partitions that have stopped before their ends.
    fn feed(
        &mut self,
        input: ReplayInput,
        mut next_records: BTreeMap<TopicPartition, RecordSet>,
        offsets: &mut Offsets,
        now_ms: i64,
    ) -> Result<(OffsetRanges, BTreeSet<TopicPartition>)> {
        let ReplayInput { ranges, mut unverified, .. } = input;
        let mut tail_reads = 0..TAIL_READS_MAX;
        let (mut paused, mut unread) = (BTreeSet::new(), ranges.clone());
        let mut open: BTreeSet<TopicPartition> = ranges.keys().cloned().collect_btree();
        open.iter().try_for_each(|tp| self.engine.set_has_unread(&tp.topic, tp.partition, true))?;
        let mut upstream = self.deployer.prepare_replay(self.engine, &ranges, offsets)?;
        let mut reader = self.deployer.connection.open(ranges)?;

        while let Some(sets) = reader.poll()? {
            for set in sets {
                unread
                    .entry(partition_of(&set))
                    .and_modify(|range| range.start += set.len() as i64);
                feed_set(self.engine, &set, now_ms)?;
                self.engine.set_replayed(&set.topic, set.partition, set.last_offset() + 1);
            }

            if reader.ranges.is_finished() && tail_reads.next().is_some() {
                unverified = self.deployer.superseding_tails(&unverified)?;
                for (tp, tail) in &unverified {
                    offsets.entry(tp.clone()).and_modify(|(offset, _)| *offset = tail.end);
                    self.engine.set_has_unread(&tp.topic, tp.partition, true)?;
                    next_records.remove(tp);
                    open.insert(tp.clone());
                }
                reader.ranges.assign(unverified.clone())?;
            }
            for tp in open.iter().filter(|tp| !reader.ranges.remaining().contains_key(tp)) {
                let stop = next_records.get(tp).map(|set| {
                    with_input_batch(set, set.len(), |input| {
                        self.engine.stop_before(&tp.topic, tp.partition, input)
                    })
                });
                self.engine.set_has_unread(
                    &tp.topic,
                    tp.partition,
                    stop.transpose()? == Some(true),
                )?;
            }
            open.retain(|tp| reader.ranges.remaining().contains_key(tp));

            upstream.update(self.deployer.connection, self.engine, false);
            self.run()?;
            pause_waiting(self.engine, &**reader.ranges.consumer(), &open, &mut paused)?;
            if paused == open {
                // All that is left lies beyond the point where the replay stops.
                paused.iter().try_for_each(|tp| reader.ranges.finish(tp))?;
            }
        }

        for (tp, range) in unread.iter().filter(|(tp, _)| !paused.contains(*tp)) {
            // A writer's claim may end behind a transaction marker.
            self.engine.set_replayed(&tp.topic, tp.partition, range.end);
        }
        self.close_windows(&mut upstream, &unread, offsets)?;
        Ok((unread, paused))
    }

    /// Advances event time as far as the replayed commit had.
    fn close_windows(
        &mut self,
        upstream: &mut Upstream,
        replayed: &OffsetRanges,
        offsets: &Offsets,
    ) -> Result<()> {
        upstream.announce(self.deployer.connection, self.engine);
        // The replayed commit has closed all windows up to its own hold.
        let is_commit = |tp| offsets[tp].1.get(GENERATION).is_some();
        if replayed.keys().all(is_commit) {
            upstream.finish(self.engine);
        }
        if self.engine.end_replay() || upstream.may_lack_writers() {
            self.run()?;
        }
        if self.engine.is_idle() {
            for tp in replayed.keys() {
                self.engine.advance_replay(&tp.topic, tp.partition, &offsets[tp].1);
            }
            if !self.engine.is_idle() {
                self.run()?;
            }
        }
        Ok(())
    }

    /// Steps until the engine has no backlog.
    fn run(&mut self) -> Result<()> {
        loop {
            let limit = Some(self.deployer.replay_limit());
            drive::step(self, Step { limit, ..Step::default() })?;
            if !self.engine.has_backlog() {
                return Ok(());
            }
            if self.deployer.connection.shutdown.is_requested() {
                return Err(stopped());
            }
        }
    }
}

impl Driver for ReplayDriver<'_> {
    fn engine(&mut self) -> &mut Engine {
        self.engine
    }

    fn emit(&mut self, batch: OutputBatch) -> Result<()> {
        if self.events.contains(&*batch.topic) {
            self.writer.write(&batch)?;
        }
        if self.tables.contains(&*batch.topic) {
            for i in 0..batch.len() {
                self.result.put(SinkRow::of(&batch, i))?;
            }
        }
        Ok(())
    }

    fn on_processed(&mut self) -> Result<()> {
        self.engine.drain(&mut |_, _, _, _| {});
        Ok(())
    }

    fn on_operator_error(&mut self, error: &Error) {
        self.deployer.is_operator_error.set(error.code != Code::TRANSPORT);
    }
}
