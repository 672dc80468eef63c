//! Feeds records to the engine and monitors their partitions: gaps, key placement, end offsets and
//! idleness.

use super::growth::GrowthCheck;
use super::source_tables::TableProgress;
use super::{Worker, WorkerState};
use crate::run::input::feed_set;
use crate::run::manifest::{self, MisplacedRecord, checkpoint};
use crate::run::placement::{PlacementMonitor, STORED_EMPTY_KEY};
use crate::run::ranges::partition_of;
use crate::run::sink_ownership;
use crate::{Keys, Type};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Event, RecordSet, TopicPartition};
use wellhead_streams_engine::dropped::{DropReason, Example};
use wellhead_streams_engine::engine::{DecodedBatch, InputBatch};

/// How often idle partitions are advanced, in milliseconds.
pub(super) const IDLE_INTERVAL_MS: i64 = 100;
/// How often end offsets are listed without a request, while rows wait.
const PROBE_INTERVAL_MS: i64 = 1_000;
/// An application that stops sooner needs no consumer for the plan topic.
const PLAN_READER_DELAY_MS: i64 = 1_000;
/// Rows that wait this long for other partitions are reported.
const STALL_MS: i64 = 30_000;
/// How often topic ids are checked while records arrive in sequence.
const VERIFY_INTERVAL_MS: i64 = 10_000;
/// How long a worker without input may overlook that the sink of a table was recreated.
const IDLE_VERIFY_INTERVAL_MS: i64 = 300_000;

/// What the worker knows of its assigned partitions.
#[derive(Default)]
pub struct InputState {
    /// The next offset of each partition to be fed.
    pub positions: BTreeMap<TopicPartition, i64>,
    /// Where each source partition was first read; -1 if that is not known.
    pub first_offsets: BTreeMap<TopicPartition, i64>,
    /// The inputs whose commits have `HISTORY_LOST`.
    pub lost_histories: BTreeSet<TopicPartition>,
    /// The inputs that were fetched after the topic ids were checked.
    verified: BTreeSet<TopicPartition>,
    /// By source partition.
    pub tables: BTreeMap<TopicPartition, TableProgress>,
    /// Partitions that are paused, since too many of their rows wait for others.
    pub paused: BTreeSet<TopicPartition>,
    pub growth: GrowthCheck,
}

/// When each of these last happened, on the monotonic clock.
pub struct InputTimes {
    started_ms: i64,
    /// Records came.
    pub fed_ms: i64,
    /// The topic ids were checked.
    verified_ms: i64,
    /// Idle partitions were advanced.
    idle_ms: i64,
    /// The end offsets were listed.
    probed_ms: i64,
    /// The group's committed offsets were fetched.
    pub offsets_fetched_ms: i64,
}

impl InputTimes {
    pub fn new(now: i64) -> InputTimes {
        InputTimes {
            started_ms: now,
            fed_ms: now,
            verified_ms: now,
            idle_ms: now,
            probed_ms: now,
            offsets_fetched_ms: now,
        }
    }
}

impl Worker {
    /// Restarts before records of a recreated topic are processed and committed under the old id.
    /// The consumer starts such a topic again, which shows unless it was at the beginning. It also
    /// restarts if a source has more partitions.
    pub(super) fn verify_topics(
        &self,
        r: &mut WorkerState,
        events: &[Event],
        global_events: &[Event],
    ) -> Result<()> {
        let (now, mut in_doubt) = (self.clock.mono_ms(), false);
        for (i, event) in events.iter().chain(global_events).enumerate() {
            let (tp, first, next) = match event {
                Event::Records(set) => {
                    (partition_of(set), set.first_offset(), set.last_offset() + 1)
                }
                Event::PartitionEof { topic, partition, offset } => {
                    (TopicPartition::new(topic.clone(), *partition), *offset, *offset)
                }
                _ => continue,
            };
            let expected = if i < events.len() {
                r.input.positions.get(&tp).copied()
            } else {
                r.global_positions.insert(tp.clone(), next).or(Some(0))
            };
            if let Some(expected) = expected {
                in_doubt |= r.input.verified.insert(tp)
                    || first < expected
                    || expected == 0 && next > 0
                    || now - r.times.verified_ms >= VERIFY_INTERVAL_MS;
            }
        }
        let has_table_sinks = !r.deployment.manifest.sink_ids.is_empty();
        if !in_doubt && has_table_sinks && now - r.times.verified_ms >= IDLE_VERIFY_INTERVAL_MS {
            // The probe has a short timeout, so an idle worker serves queries during an outage.
            let inputs: Vec<_> = r.assigned.iter().take(1).cloned().collect();
            in_doubt = !inputs.is_empty() && self.cluster.probe(&inputs).is_ok();
            r.times.verified_ms = now;
        }
        r.needs_restart |=
            if in_doubt { self.topics_changed(r)? } else { self.sources_have_grown(r, events) };
        Ok(())
    }

    /// Whether a topic was recreated, or a source has more partitions. A deleted internal topic is
    /// an error, so that the worker restarts without a commit, which could not succeed.
    pub(super) fn topics_changed(&self, r: &mut WorkerState) -> Result<bool> {
        r.times.verified_ms = self.clock.mono_ms();
        let mut changed = false;
        let existing = self.cluster.topics(Some(r.topics.iter().cloned().collect()))?;
        let is_deleted = |name: &&String| {
            existing.iter().all(|topic| topic.name != **name)
                && !r.deployment.counts.contains_key(*name)
                && !sink_ownership::sinks(&self.plan).contains(&name.as_str())
        };
        if !self.settings.fixed_identity
            && let Some(topic) = r.topic_ids.keys().find(is_deleted)
        {
            let text = format!("the internal topic {topic} was deleted, or access to it is denied");
            r.needs_restart = true;
            return Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, text));
        }
        for topic in existing {
            changed |= r.deployment.counts.get(&topic.name).is_some_and(|n| topic.partitions > *n);
            changed |= *r.topic_ids.entry(topic.name).or_insert(topic.id.clone()) != topic.id;
        }
        Ok(changed)
    }

    pub(super) fn feed(
        &mut self,
        r: &mut WorkerState,
        set: &RecordSet,
        decoded: Option<Result<DecodedBatch>>,
    ) -> Result<()> {
        let tp = partition_of(set);
        let Some(&expected) = r.input.positions.get(&tp) else { return Ok(()) };
        if let Some(monitor) = r.monitors.get_mut(&*tp.topic)
            && let Some(offset) = monitor.suspect(set)?
            && !self.refresh(r, Some((tp.topic.to_string(), tp.partition, offset)))?
        {
            return Ok(());
        }
        if set.first_offset() < expected {
            self.report_rewind(&tp, expected, set.first_offset())?;
        }
        self.check_gap(r, &tp, set.first_offset())?;
        if r.needs_restart {
            return Ok(());
        }
        let (now, next) = (self.clock.wall_ms(), set.last_offset() + 1);
        let input =
            InputBatch { times: set.timestamps(), offsets: set.offsets(), ..InputBatch::default() };
        let feed =
            |batch: Result<_>| r.engine.feed_decoded(&tp.topic, tp.partition, batch?, &input, now);
        if !decoded.map_or(Ok(false), feed)? {
            feed_set(&mut r.engine, set, now)?;
        }
        r.engine.set_position(&tp.topic, tp.partition, next);
        r.input.positions.insert(tp, next);
        (r.times.fed_ms, r.dirty) = (self.clock.mono_ms(), true);
        self.load_key_versions(r)
    }

    /// Advances past trailing transaction markers and aborted records. The position is committed,
    /// so that they count neither as consumer lag (KAFKA-6607) nor later as lost input.
    pub(super) fn reach_end(
        &self,
        r: &mut WorkerState,
        tp: &TopicPartition,
        offset: i64,
    ) -> Result<()> {
        r.engine.set_position(&tp.topic, tp.partition, offset);
        self.check_gap(r, tp, offset)?;
        if let Some(table) = r.input.tables.get_mut(tp) {
            table.fetched_ms = Some(self.clock.wall_ms());
        }
        if let Some(next) = r.input.positions.get_mut(tp).filter(|next| **next < offset)
            && !r.needs_restart
        {
            (*next, r.dirty) = (offset, true);
        }
        Ok(())
    }

    /// Reports records before `offset` that were deleted before they were read.
    fn check_gap(&self, r: &mut WorkerState, tp: &TopicPartition, offset: i64) -> Result<()> {
        match r.input.positions.get(tp).copied().filter(|expected| *expected < offset) {
            Some(expected) => {
                let start = r.consumer.cached_watermarks(tp).0.min(offset);
                // Only the partition's next owner purges rows that this process has not read.
                r.needs_restart |= expected < start && r.repartition_topics.contains(&*tp.topic);
                if r.needs_restart { Ok(()) } else { self.skip_deleted(r, tp, expected..start) }
            }
            None => Ok(()),
        }
    }

    pub(super) fn skip_deleted(
        &self,
        r: &mut WorkerState,
        tp: &TopicPartition,
        deleted: Range<i64>,
    ) -> Result<()> {
        if deleted.is_empty() {
            return Ok(());
        }
        let reason = format!(
            "the offsets {} to {} were deleted, by retention or by hand, before they were read",
            deleted.start,
            deleted.end - 1
        );
        self.out_of_range(&format!("{tp}: {reason}"))?;
        let (partition, offset) = (Some(tp.partition), Some(deleted.start));
        let first = || Example { partition, offset, reason, line: None };
        r.engine.dropped_records_mut().add(
            DropReason::Skipped,
            &tp.topic,
            (deleted.end - deleted.start) as u64,
            first,
        );
        r.input.positions.insert(tp.clone(), deleted.end);
        r.dirty = true;
        Ok(())
    }

    pub(super) fn report_rewind(&self, tp: &TopicPartition, from: i64, to: i64) -> Result<()> {
        self.out_of_range(&format!(
            "{tp} was truncated or created again, so its position goes back from {from} to {to}"
        ))
    }

    fn out_of_range(&self, text: &str) -> Result<()> {
        let policy = self.config.client.iter().rfind(|(name, _)| name == "auto.offset.reset");
        if policy.is_some_and(|(_, value)| value.eq_ignore_ascii_case("error")) {
            let text = format!("{text}, and auto.offset.reset is error");
            return Err(Error::new(Code::OFFSET_OUT_OF_RANGE, text));
        }
        tracing::warn!("{}: {text}", self.config.application);
        Ok(())
    }

    /// Release 0.3 read an empty key in several partitions as several rows of a table. A restored
    /// copy is a misplaced record, so the stores that have counted it are rebuilt.
    pub(super) fn check_restored_empty_keys(&mut self, r: &mut WorkerState) -> Result<()> {
        let plan = self.plan.clone();
        for (at, source) in plan.sources() {
            let (Some(monitor), [key]) = (r.monitors.get(&source.topic), &source.key[..]) else {
                continue;
            };
            let can_be_empty = matches!(key.ty, Type::String | Type::Bytes);
            let partitions =
                r.assigned.iter().filter(|tp| can_be_empty && *tp.topic == source.topic);
            for partition in
                partitions.map(|tp| tp.partition).filter(|p| monitor.excludes_empty_key(*p))
            {
                if !r
                    .engine
                    .find_in(plan.nodes[at].origin, &Keys::of([""]), |p| p == partition)?
                    .is_empty()
                {
                    let suspect = (source.topic.clone(), partition, STORED_EMPTY_KEY);
                    return self.refresh(r, Some(suspect)).map(drop);
                }
            }
        }
        Ok(())
    }

    /// Checks whether the deployment still matches the cluster. If not, the worker restarts.
    pub(super) fn refresh(
        &mut self,
        r: &mut WorkerState,
        suspect: Option<MisplacedRecord>,
    ) -> Result<bool> {
        self.suspects.extend(suspect.clone());
        let writer = r.plan_writer.as_mut().unwrap_or(&mut r.writer);
        r.needs_restart = !self.deployer().refresh(writer, &mut r.deployment)?;
        if !r.needs_restart {
            self.suspects.clear();
            for (topic, new) in PlacementMonitor::all(&self.plan, &r.deployment.manifest.sources)? {
                if r.monitors.get(&topic).is_none_or(|old| old.placement != new.placement) {
                    r.monitors.insert(topic, new);
                }
            }
        } else if let Some((topic, partition, offset)) = suspect.filter(|s| s.1 >= 0 && s.2 >= 0) {
            tracing::warn!(
                "{} restarts to repartition {topic} by key: the record at offset {offset} of \
                 partition {partition} is not where its key is expected. The topic has grown, or \
                 its producers use another partitioner",
                self.config.application
            );
        }
        Ok(!r.needs_restart)
    }

    /// Another process may have proposed a new generation.
    pub(super) fn watch_plan(&mut self, r: &mut WorkerState) -> Result<()> {
        if r.plan_reader.is_none()
            && r.deployment.generation.is_some()
            && self.clock.mono_ms() >= r.times.started_ms + PLAN_READER_DELAY_MS
        {
            let reader = self.cluster.standalone_consumer()?;
            reader.assign(&[
                manifest::partition(&self.config.application).at(r.deployment.plan_end)
            ])?;
            r.plan_reader = Some(reader);
        }
        let Some(reader) = r.plan_reader.as_ref().filter(|_| !r.needs_restart) else {
            return Ok(());
        };
        let known = r.deployment.plan_end;
        let new = |e: &Event| matches!(e, Event::Records(set) if set.last_offset() >= known);
        if reader.poll(100, Duration::ZERO)?.iter().any(new) {
            self.refresh(r, None)?;
        }
        Ok(())
    }

    /// Lists the end offsets if the engine needs them. Returns whether idle partitions advance.
    pub(super) fn probe(&self, r: &mut WorkerState) -> bool {
        let (now, wall) = (self.clock.mono_ms(), self.clock.wall_ms());
        let mut idle = false;
        if !r.phase.must_drain() && now - r.times.idle_ms >= IDLE_INTERVAL_MS {
            r.times.idle_ms = now;
            self.observe_peers(r);
            idle = r.engine.has_idle_partitions(wall);
        }
        let periodic = now - r.times.probed_ms >= PROBE_INTERVAL_MS;
        if periodic && r.engine.misses_requests() {
            r.engine.request_progress(wall);
        }
        let waits = !r.engine.is_idle();
        if waits && now - r.times.fed_ms >= STALL_MS {
            r.times.fed_ms = now;
            tracing::warn!(
                "{}: rows have waited {} s for a partition, a process or an open transaction",
                self.config.application,
                STALL_MS / 1000
            );
        }
        if !(idle || r.engine.needs_probe() || periodic && (waits || r.probe_failed)) {
            return false;
        }
        let sources = r.inputs(false);
        let ends = if sources.is_empty() { Ok(Vec::new()) } else { self.cluster.probe(&sources) };
        match &ends {
            Ok(ends) => {
                let ends =
                    sources.iter().zip(ends).map(|(tp, end)| (&*tp.topic, tp.partition, *end));
                r.engine.probed(wall, ends);
            }
            Err(_) if r.probe_failed || self.status.shutdown.is_requested() => {}
            Err(e) => tracing::warn!(
                "{}: waiting for the end offsets of the sources: {}",
                self.config.application,
                e.message()
            ),
        }
        (r.times.probed_ms, r.probe_failed) = (now, ends.is_err());
        r.engine.suspend(r.probe_failed);
        idle && !r.probe_failed
    }

    /// Fetches the event time that other processes have committed.
    fn observe_peers(&self, r: &mut WorkerState) {
        let now = self.clock.mono_ms();
        let due = r
            .engine
            .peer_interval_ms()
            .is_some_and(|interval| now - r.times.offsets_fetched_ms >= interval);
        if !due || r.assigned.is_empty() || r.assigned == r.all_partitions {
            return;
        }
        r.times.offsets_fetched_ms = now;
        match self.connection().group_offsets(&self.config.application) {
            Ok(offsets) => {
                let others =
                    r.all_partitions.difference(&r.assigned).filter_map(|tp| offsets.get(tp));
                others.for_each(|o| r.engine.observe(&checkpoint(o), self.clock.wall_ms()));
            }
            Err(e) => tracing::warn!(
                "{}: cannot fetch the group's watermarks: {}",
                self.config.application,
                e.message()
            ),
        }
    }
}
