//! Feeds records to the engine, and knows the position of each assigned partition.
//!
//! A position passes a record only when that was fed or reported as lost. The offsets that one
//! assignment commits for a source never decrease and never pass its position, unless the log was
//! truncated.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::growth::GrowthCheck;
use super::whole_input::WholeInput;
use crate::run::commit_log::{HISTORY_LOST, NOT_RESTORED, RECREATED};
use crate::run::input::{feed_set, full_partitions, set_paused};
use crate::run::manifest::{CommittedOffsets, FIRST_OFFSET, GENERATION, checkpoint};
use crate::run::ranges::partition_of;
use crate::run::source_table::SYNCED;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use wellhead_base::{Code, Error, Result};
use wellhead_client::consumer::Released;
use wellhead_client::{Event, RecordSet, TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::dropped::{DropReason, Example};
use wellhead_streams_engine::engine::{Checkpoint, DecodedBatch, Engine, InputBatch};

/// Rows that wait this long for other partitions are reported.
const STALL_MS: i64 = 30_000;
/// How often topic ids are checked while records arrive in sequence.
const VERIFY_INTERVAL_MS: i64 = 10_000;
/// How long a worker without input may overlook that the sink of a table was recreated.
const IDLE_VERIFY_INTERVAL_MS: i64 = 300_000;

/// What the worker knows of its assigned partitions.
#[derive(Default)]
pub struct Inputs {
    /// The next offset of each partition to be fed.
    positions: BTreeMap<TopicPartition, i64>,
    /// The least offset that a source partition may commit. One that was rewound has none.
    floors: BTreeMap<TopicPartition, i64>,
    /// Where each source partition was first read; -1 if that is not known.
    first_offsets: BTreeMap<TopicPartition, i64>,
    /// The inputs whose commits have `HISTORY_LOST`, with its value.
    lost_histories: BTreeMap<TopicPartition, i64>,
    /// The inputs that were fetched after the topic ids were checked.
    verified: BTreeSet<TopicPartition>,
    /// Partitions that are paused, since too many of their rows wait for others.
    paused: BTreeSet<TopicPartition>,
    whole: WholeInput,
    /// Those that are paused only because they are ahead in their transactions.
    ahead: BTreeSet<TopicPartition>,
    growth: GrowthCheck,
    /// The next offsets of the global tables' partitions that were fetched since their load.
    global_positions: BTreeMap<TopicPartition, i64>,
    /// When records last came, on the monotonic clock.
    fed_ms: i64,
}

impl Inputs {
    pub fn new(now_ms: i64) -> Inputs {
        Inputs { fed_ms: now_ms, ..Inputs::default() }
    }

    pub fn revoke(&mut self) {
        let global_positions = std::mem::take(&mut self.global_positions);
        *self = Inputs { global_positions, ..Inputs::new(self.fed_ms) };
    }

    pub fn positions(&self) -> &BTreeMap<TopicPartition, i64> {
        &self.positions
    }

    pub fn paused(&self) -> &BTreeSet<TopicPartition> {
        &self.paused
    }

    pub fn fed_ms(&self) -> i64 {
        self.fed_ms
    }

    /// Whether records of a deleted topic of this name were processed.
    pub fn has_lost_history(&self, topic: &str) -> bool {
        self.lost_histories.iter().any(|(tp, why)| *tp.topic == *topic && *why != NOT_RESTORED)
    }

    /// The engine's backlog counts as new input.
    pub fn on_backlog(&mut self, now_ms: i64) {
        self.fed_ms = now_ms;
    }

    /// Reads each assigned partition from what was committed, or from where its source begins.
    pub fn resume(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        committed: &CommittedOffsets,
    ) -> Result<()> {
        let (now, extents) =
            (cx.clock.wall_ms(), cx.connection().log_extents(active.assignment.iter().cloned())?);
        let from_latest = |tp: &&TopicPartition| {
            cx.plan.sources().any(|(_, s)| s.from_latest && s.topic == *tp.topic)
        };
        let stable =
            cx.connection().extents(active.assignment.iter().filter(from_latest).cloned())?;

        for (tp, extent) in &extents {
            let latest = stable.contains_key(tp);
            let mut first = stable.get(tp).map_or(extent.start, |stable| stable.end);
            self.positions.insert(tp.clone(), first);
            match committed.get(tp).filter(|o| o.offset >= 0) {
                Some(o) if o.offset > extent.end => {
                    report_rewind(cx, tp, o.offset, extent.start)?;
                    self.positions.insert(tp.clone(), extent.start);
                    active.dirty = true;
                }
                // The group evicted this member during its restore, and the next owner has purged
                // these rows. Skipping them would produce wrong output.
                Some(o)
                    if o.offset < extent.start
                        && active.assignment.repartition_topics().contains(&*tp.topic)
                        && active
                            .consumer
                            .committed(&[o.tp()])?
                            .iter()
                            .any(|c| c.offset > o.offset) =>
                {
                    active.needs_restart = true;
                    return Ok(());
                }
                Some(o) => {
                    let checkpoint = checkpoint(o);
                    if let Some(old) = checkpoint.get(RECREATED) {
                        report_rewind(cx, tp, old, o.offset)?;
                        active.dirty = true;
                    }
                    let lost = checkpoint.get(HISTORY_LOST);
                    self.lost_histories.extend(lost.map(|value| (tp.clone(), value)));
                    first = checkpoint.get(FIRST_OFFSET).unwrap_or(-i64::from(latest));
                    active.dirty |=
                        checkpoint.get(GENERATION) != active.topics.deployment().generation;
                    active.engine.resume(&tp.topic, tp.partition, o.offset, &checkpoint);
                    active.engine.observe(&checkpoint, now);
                    self.positions.insert(tp.clone(), o.offset);
                    self.skip_deleted(cx, active, tp, o.offset..extent.start)?;
                }
                // The next owner must not begin at a later end.
                None => active.dirty |= latest,
            }

            if first != 0 || latest {
                self.first_offsets.insert(tp.clone(), first);
            }
            active.engine.set_position(&tp.topic, tp.partition, self.positions[tp]);
            if !active.assignment.repartition_topics().contains(&*tp.topic) {
                self.floors.insert(tp.clone(), self.positions[tp]);
            }
        }

        active
            .engine
            .probed(now, extents.iter().map(|(tp, extent)| (&*tp.topic, tp.partition, extent.end)));
        self.fed_ms = cx.clock.mono_ms();
        self.whole = WholeInput::new(cx, active, &self.positions);
        active.consumer.assign(
            &self.positions.iter().map(|(tp, offset)| tp.at(*offset)).collect::<Vec<_>>(),
        )?;
        // A pause belongs to the partition and outlives its assignment.
        active.consumer.resume(&active.assignment.iter().cloned().collect::<Vec<_>>())
    }

    /// See [`WholeInput::pass`]. A lookup has paused `gated`.
    pub fn pass_whole(
        &mut self,
        cx: &Context,
        events: Vec<Event>,
        gated: &BTreeSet<TopicPartition>,
    ) -> Released {
        let paused = self.paused.difference(&self.ahead).chain(gated).cloned().collect();
        self.whole.pass(cx, events, &paused)
    }

    /// See [`WholeInput::delays_commit`].
    pub fn delays_commit(&mut self, engine: &Engine, now_ms: i64) -> bool {
        self.whole.delays_commit(engine, now_ms)
    }

    pub fn awaits_whole_writes(&self) -> bool {
        self.whole.is_holding()
    }

    /// Restarts before records of a recreated topic are processed and committed under the old id.
    /// The consumer starts such a topic again, which shows unless it was at the beginning. It also
    /// restarts if a source has more partitions.
    pub fn verify_topics(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        events: &[Event],
        global_events: &[Event],
    ) -> Result<()> {
        let (now, mut in_doubt) = (cx.clock.mono_ms(), false);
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
                self.positions.get(&tp).copied()
            } else {
                self.global_positions.insert(tp.clone(), next).or(Some(0))
            };
            if let Some(expected) = expected {
                in_doubt |= self.verified.insert(tp)
                    || first < expected
                    || (expected == 0 && next > 0)
                    || now - active.topics.verified_ms() >= VERIFY_INTERVAL_MS;
            }
        }

        let has_table_sinks = !active.topics.deployment().manifest.sink_ids.is_empty();
        if !in_doubt
            && has_table_sinks
            && now - active.topics.verified_ms() >= IDLE_VERIFY_INTERVAL_MS
        {
            // The probe has a short timeout, so an idle worker serves queries during an outage.
            let inputs: Vec<_> = active.assignment.iter().take(1).cloned().collect();
            in_doubt = !inputs.is_empty() && cx.cluster.probe(&inputs).is_ok();
            active.topics.postpone_verification(now);
        }
        active.needs_restart |= if in_doubt {
            active.topics_changed(cx)?
        } else {
            self.growth.sources_have_grown(cx, &active.topics.deployment().counts, events)
        };
        Ok(())
    }

    /// Restarts if a key is misplaced. That precedes the feeding of all these events, or the last
    /// commit could have a part of a transaction.
    pub fn verify_placement(
        &self,
        cx: &mut Context,
        active: &mut ActiveTasks,
        events: &[Event],
    ) -> Result<()> {
        for event in events {
            if let Event::Records(set) = event
                && !active.needs_restart
                && self.positions.contains_key(&partition_of(set))
                && let Some(offset) = active.topics.find_misplaced(set)?
            {
                active.refresh(cx, Some((set.topic.to_string(), set.partition, offset)))?;
            }
        }
        Ok(())
    }

    /// Returns whether the engine has received the records.
    pub fn feed(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        set: &RecordSet,
        decoded: Option<Result<DecodedBatch>>,
    ) -> Result<bool> {
        let tp = partition_of(set);
        let Some(&expected) = self.positions.get(&tp) else { return Ok(false) };
        if set.first_offset() < expected {
            self.floors.remove(&tp);
            report_rewind(cx, &tp, expected, set.first_offset())?;
        }
        self.check_gap(cx, active, &tp, set.first_offset())?;
        if active.needs_restart {
            return Ok(false);
        }
        let (now, next) = (cx.clock.wall_ms(), set.last_offset() + 1);
        let input =
            InputBatch { times: set.timestamps(), offsets: set.offsets(), ..InputBatch::default() };
        let feed = |batch: Result<_>| {
            active.engine.feed_decoded(&tp.topic, tp.partition, batch?, &input, now)
        };
        if !decoded.map_or(Ok(false), feed)? {
            feed_set(&mut active.engine, set, now)?;
        }
        active.engine.set_position(&tp.topic, tp.partition, next);
        self.positions.insert(tp, next);
        (self.fed_ms, active.dirty) = (cx.clock.mono_ms(), true);
        Ok(true)
    }

    /// Advances past trailing transaction markers and aborted records. The position is committed,
    /// so that they count neither as consumer lag (KAFKA-6607) nor later as lost input.
    pub fn reach_end(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        tp: &TopicPartition,
        offset: i64,
    ) -> Result<()> {
        active.engine.set_position(&tp.topic, tp.partition, offset);
        self.check_gap(cx, active, tp, offset)?;
        if let Some(next) = self.positions.get_mut(tp).filter(|next| **next < offset)
            && !active.needs_restart
        {
            (*next, active.dirty) = (offset, true);
        }
        Ok(())
    }

    /// Pauses the partitions that have too many waiting rows.
    pub fn apply_backpressure(&mut self, active: &ActiveTasks) -> Result<()> {
        if active.assignment.phase().must_drain() {
            return Ok(());
        }
        self.paused.retain(|tp| active.assignment.contains(tp));
        let was_full = self.paused.difference(&self.ahead).cloned().collect();
        let full = full_partitions(&active.engine, active.assignment.partitions(), &was_full);
        self.ahead = self.whole.ahead().difference(&full).cloned().collect();
        set_paused(&*active.consumer, &mut self.paused, &full | &self.ahead)
    }

    /// Call it while rows wait in the engine.
    pub fn report_stall(&mut self, cx: &Context, now: i64) {
        if now - self.fed_ms >= STALL_MS {
            self.fed_ms = now;
            tracing::warn!(
                "{}: rows have waited {} s for a partition, a process or an open transaction",
                cx.config.application,
                STALL_MS / 1000
            );
        }
    }

    /// The assigned partitions of repartition topics that have unread records, with their ends.
    pub fn unread(
        &self,
        cx: &Context,
        active: &ActiveTasks,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        let mut ends = cx.end_offsets(&active.assignment.repartitions())?;
        ends.retain(|tp, end| self.positions[tp] < *end);
        Ok(ends)
    }

    /// The offset of each input's first unprocessed record.
    pub fn offsets_to_commit(&mut self, active: &ActiveTasks) -> Vec<TopicPartitionOffset> {
        let mine = self.positions.iter().filter(|(tp, _)| active.assignment.contains(tp));
        mine.map(|(tp, next)| {
            let offset = active.engine.first_waiting(&tp.topic, tp.partition).unwrap_or(*next);
            if let Some(floor) = self.floors.get_mut(tp) {
                debug_assert!(*floor <= offset, "{tp} commits {offset} after {floor}");
                debug_assert!(offset <= *next, "{tp} commits {offset}, but was read to {next}");
                *floor = offset;
            }
            tp.at(offset)
        })
        .collect()
    }

    /// What to commit with an input's offset. `synced_ms` is that of a repartitioned table.
    pub fn checkpoint(
        &self,
        engine: &Engine,
        tp: &TopicPartition,
        offset: i64,
        synced_ms: Option<i64>,
    ) -> Checkpoint {
        engine
            .checkpoint(&tp.topic, tp.partition, offset)
            .with(FIRST_OFFSET, self.first_offsets.get(tp).copied())
            .with(SYNCED, synced_ms)
            .with(HISTORY_LOST, self.lost_histories.get(tp).copied())
    }

    /// Reports records before `offset` that were deleted before they were read.
    fn check_gap(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        tp: &TopicPartition,
        offset: i64,
    ) -> Result<()> {
        match self.positions.get(tp).copied().filter(|expected| *expected < offset) {
            Some(expected) => {
                let start = active.consumer.cached_watermarks(tp).0.min(offset);
                // Only the partition's next owner purges rows that this process has not read.
                active.needs_restart |=
                    expected < start && active.assignment.repartition_topics().contains(&*tp.topic);
                if active.needs_restart {
                    Ok(())
                } else {
                    self.skip_deleted(cx, active, tp, expected..start)
                }
            }
            None => Ok(()),
        }
    }

    fn skip_deleted(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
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
        out_of_range(cx, &format!("{tp}: {reason}"))?;
        let (partition, offset) = (Some(tp.partition), Some(deleted.start));
        let first = || Example { partition, offset, reason, line: None };
        active.engine.dropped_records_mut().add(
            DropReason::Skipped,
            &tp.topic,
            (deleted.end - deleted.start) as u64,
            first,
        );
        self.positions.insert(tp.clone(), deleted.end);
        active.dirty = true;
        Ok(())
    }
}

fn report_rewind(cx: &Context, tp: &TopicPartition, from: i64, to: i64) -> Result<()> {
    out_of_range(
        cx,
        &format!(
            "{tp} was truncated or created again, so its position goes back from {from} to {to}"
        ),
    )
}

fn out_of_range(cx: &Context, text: &str) -> Result<()> {
    let policy = cx.config.client.iter().rfind(|(name, _)| name == "auto.offset.reset");
    if policy.is_some_and(|(_, value)| value.eq_ignore_ascii_case("error")) {
        let text = format!("{text}, and auto.offset.reset is error");
        return Err(Error::new(Code::OFFSET_OUT_OF_RANGE, text));
    }
    tracing::warn!("{}: {text}", cx.config.application);
    Ok(())
}
