//! Stores the records that the engine has rejected, and replays dead letters.
//!
//! A replayed letter is removed in the transaction that has its output. One that fails again gets
//! the current value of `dead.letter.replay`, so an interrupted replay simply continues.

use super::outage::is_outage;
use super::siblings::SharedLetters;
use super::{Worker, WorkerState};
use crate::run::dead_letters::{DeadLetterCounts, Entry, EntryAssembler, source_version};
use crate::run::input::with_input_batch;
use crate::run::ranges::OffsetRanges;
use crate::run::sink_audit::COMMIT_HEADER;
use std::collections::BTreeMap;
use wellhead_base::{Error, Result};
use wellhead_client::{ProducerRecord, TopicPartition};
use wellhead_streams_engine::dead_letters::{DeadLetter, RecordPosition, total_dropped};
use wellhead_streams_engine::dropped::DroppedRecords;

/// A replay commits after this many bytes of letters.
const REPLAY_BATCH_BYTES: usize = if cfg!(test) { 2 << 10 } else { 256 << 10 };
/// The application fails after this many rejections without a commit of new input.
const REJECTIONS_MAX: u32 = 100;

/// The dropped records as of the last commit that was started, and the last that succeeded.
#[derive(Default)]
pub struct DropState {
    committing: DroppedRecords,
    pub committed: DroppedRecords,
    /// Those of global tables.
    pub at_start: u64,
    /// Those that have been logged.
    pub logged: DroppedRecords,
    stored: u64,
    cause: Option<String>,
    pub shared: SharedLetters,
}

impl Worker {
    pub(super) fn open_dead_letters(&self, r: &mut WorkerState) -> Result<()> {
        self.dead_letters.open(self.options.budget.clone())?;
        r.drops.shared = SharedLetters::default();
        self.commit_dead_letters(r)?;
        self.publish_drops(r);
        Ok(())
    }

    pub(super) fn write_dead_letters(&self, r: &mut WorkerState) -> Result<()> {
        let queue = &self.dead_letters;
        r.engine.dropped_records_mut().merge(&queue.dropped.take());
        if r.transaction.is_committing() {
            return Ok(());
        }
        let rejected = r.engine.take_rejected();
        for (at, letter) in rejected.records {
            let Some(letter) = letter else { continue };
            let (id, version) = (at.to_string(), self.source_version(r, &at.topic));
            let entry = Entry { id, letter: *letter, version, ..Entry::default() };
            queue.add(entry, &mut |records| r.writer.send_all(records))?;
        }
        for letter in rejected.rows {
            queue.add(Entry { letter, ..Entry::default() }, &mut |all| r.writer.send_all(all))?;
        }
        Ok(())
    }

    /// Call it when all output of a commit has been written.
    pub(super) fn commit_dead_letters(&self, r: &mut WorkerState) -> Result<()> {
        self.write_dead_letters(r)?;
        r.drops.cause = self.dead_letters.store()?.cause()?;
        (r.drops.committing, r.drops.stored) =
            (r.engine.settled_drops(), self.dead_letters.store()?.len);
        Ok(())
    }

    pub(super) fn publish_drops(&self, r: &mut WorkerState) {
        let DropState { committing, committed, at_start, stored, cause, shared, .. } = &mut r.drops;
        committed.clone_from(committing);
        *self.status.dead_letter_counts.lock() = DeadLetterCounts {
            dropped: total_dropped(committed).saturating_sub(*at_start),
            dropped_at_start: *at_start,
            stored: shared.count.or(Some(*stored)),
            cause: cause.clone(),
        };
    }

    /// Takes back the counts of the records that will be fetched again.
    pub(super) fn roll_back_drops(&self, r: &mut WorkerState, is_committed: bool) {
        self.dead_letters.dropped.take();
        let report =
            if is_committed { r.engine.settled_drops() } else { r.drops.committed.clone() };
        r.engine.reset_drops(report);
    }

    /// Whether the worker restarts because a broker has rejected a record that passed the check.
    pub(super) fn outlasts_rejection(&mut self, e: &Error, running: Option<&WorkerState>) -> bool {
        let adapted = self.dead_letters.limits.borrow_mut().adapt(self.connection());
        if !adapted.unwrap_or_else(|e| is_outage(&e)) {
            return false;
        }
        let sources = running.iter().flat_map(|r| {
            r.commits.last.values().filter(|o| r.deployment.counts.contains_key(&*o.topic))
        });
        let (progress, (before, count)) = (sources.map(|o| o.offset).sum(), self.outage.rejections);
        self.outage.rejections = (progress, if progress == before { count + 1 } else { 1 });
        let restarts = self.outage.rejections.1 < REJECTIONS_MAX && !self.settings.fixed_identity;
        if restarts {
            tracing::warn!("{} restarts from its last commit: {e}", self.config.application);
        }
        restarts
    }

    fn source_version(&self, r: &WorkerState, topic: &str) -> Option<String> {
        let (manifest, application) = (&r.deployment.manifest, &self.config.application);
        source_version(&self.plan, manifest, application, topic, r.topic_ids.get(topic)?)
    }

    /// Only a process with all tasks knows that no letter is being superseded.
    pub(super) fn replay_dead_letters(&mut self, r: &mut WorkerState) -> Result<()> {
        let queue = self.dead_letters.clone();
        let is_busy = r.needs_restart || r.phase.is_transitional() || r.engine.is_closing();
        if queue.settings.replay.is_empty() || is_busy || r.assigned != r.all_partitions {
            return Ok(());
        }
        let Some(ranges) = queue.store()?.due.take() else { return Ok(()) };
        let (mut reader, mut assembler) =
            (queue.connection().open(ranges)?, EntryAssembler::default());
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some(sets) = reader.poll()? {
            for record in sets.iter().flat_map(wellhead_client::RecordSet::iter) {
                bytes += record.value.map_or(0, <[u8]>::len);
                let entry = assembler.push(record.key, record.value);
                match entry.map(|entry| (record.offset, entry)) {
                    Some(letter) if self.is_skipped_by_name(&letter.1) => {
                        if !self.replay_alone(r, letter)? {
                            return Ok(());
                        }
                    }
                    letter => batch.extend(letter),
                }
                if bytes >= REPLAY_BATCH_BYTES {
                    if !self.replay_batch(r, std::mem::take(&mut batch))? {
                        return Ok(());
                    }
                    bytes = 0;
                }
            }
        }
        self.poll_commit(r, true)?;
        queue.store()?.remove_orphans(assembler, &mut |records| r.writer.send_all(records))?;
        r.dirty = true;
        self.replay_batch(r, batch).map(drop)
    }

    fn is_skipped_by_name(&self, entry: &Entry) -> bool {
        let skipped = &self.settings.dead_letters.skipped;
        entry.letter.position().is_some_and(|at| skipped.excludes_by_name(&at))
    }

    /// Replays a record that has stopped the application. If it does so again, the next run leaves
    /// its letter as it is: see `SkipList::begin_replay`.
    fn replay_alone(&mut self, r: &mut WorkerState, letter: (i64, Entry)) -> Result<bool> {
        let oversized = self.settings.dead_letters.skipped.oversized.clone();
        let attempts = oversized.as_ref().map_or(0, |all| all.replay_attempts());
        self.replay_batch(r, vec![letter]).inspect_err(|e| {
            if let Some(oversized) = oversized
                && e.exceeded_budget().is_some()
                && oversized.replay_attempts() > attempts
            {
                oversized.request_restart();
            }
        })
    }

    /// Returns whether it was committed. Otherwise the next assignment continues the replay.
    fn replay_batch(&mut self, r: &mut WorkerState, batch: Vec<(i64, Entry)>) -> Result<bool> {
        self.poll_commit(r, true)?;
        let (queue, mut inputs) = (&self.dead_letters, BTreeMap::new());
        for (offset, entry) in batch {
            let is_current =
                queue.store()?.get(entry.id.as_bytes())?.is_some_and(|at| at.0 == offset);
            if !is_current || entry.replay == queue.settings.replay || entry.version.is_none() {
                continue;
            }
            r.dirty = true;
            match (&entry.letter.sink, entry.letter.position()) {
                (Some(sink), _) if entry.version == queue.sink_version(sink) => {
                    let rejected = self.replay_output(r, &entry)?;
                    self.settle_letter(r, entry, rejected)?;
                }
                (None, Some(at)) if entry.version == self.source_version(r, &at.topic) => {
                    inputs.insert(at, entry);
                }
                _ => {}
            }
        }
        self.replay_inputs(r, inputs)?;
        Ok(self.commit(r)?.is_none())
    }

    /// Returns the new letter if the record is rejected again.
    fn replay_output(&self, r: &mut WorkerState, entry: &Entry) -> Result<Option<DeadLetter>> {
        let (letter, mut rejected) = (&entry.letter, None);
        letter.with_record(&mut |record| {
            let encoded = letter.row.as_ref().map(|row| r.engine.encode_row(record.topic, row));
            let encoded = encoded.transpose()?;
            let (key, value) = match &encoded {
                None => (record.key, record.value),
                Some(Some(batch)) => (batch.key(0), batch.value(0)),
                Some(None) => {
                    rejected = Some(letter.clone());
                    return Ok(());
                }
            };
            let mut headers = record.headers.to_vec();
            let was_tagged = headers.pop_if(|(name, _)| *name == COMMIT_HEADER).is_some();
            let tag = r.writer.commit_tag(record.topic, 0).filter(|_| was_tagged);
            headers.extend(tag.as_ref().map(|tag| (COMMIT_HEADER, Some(tag.as_bytes()))));
            let (partition, token) = (entry.partition, r.writer.output_token());
            let record =
                ProducerRecord { key, value, headers: &headers, partition, token, ..record };
            rejected = self.dead_letters.try_write(record, &mut |all| r.writer.send_all(all))?;
            Ok(())
        })?;
        Ok(rejected.map(|new| new.at(letter.position())))
    }

    /// Reads the records from their sources, whose other consumers are not affected.
    fn replay_inputs(
        &self,
        r: &mut WorkerState,
        mut entries: BTreeMap<RecordPosition, Entry>,
    ) -> Result<()> {
        let mut ranges = OffsetRanges::new();
        for at in entries.keys() {
            let tp = TopicPartition::new(at.topic.clone(), at.partition);
            ranges.entry(tp).or_insert(at.offset..at.offset).end = at.offset + 1;
        }
        let mut found = Vec::new();
        self.connection().read(ranges, |set| {
            for (i, &offset) in set.offsets().iter().enumerate() {
                let at =
                    RecordPosition { topic: set.topic.clone(), partition: set.partition, offset };
                let Some(entry) = entries.remove(&at) else { continue };
                let is_decoded = with_input_batch(&set.slice(i..i + 1), 1, |input| {
                    r.engine.reprocess(&at, input, self.clock.wall_ms())
                })?;
                found.push((at, entry, is_decoded));
            }
            Ok(())
        })?;
        if !found.is_empty() {
            r.engine.step(false, Some(self.clock.wall_ms()))?;
        }
        for (at, entry, is_decoded) in found {
            let rejected =
                (!is_decoded || r.engine.forget_rejection(&at)).then(|| entry.letter.clone());
            self.settle_letter(r, entry, rejected)?;
        }
        Ok(())
    }

    fn settle_letter(
        &self,
        r: &mut WorkerState,
        entry: Entry,
        rejected: Option<DeadLetter>,
    ) -> Result<()> {
        let mut store = self.dead_letters.store()?;
        let out = &mut |records: &[ProducerRecord<'_>]| r.writer.send_all(records);
        match rejected {
            Some(letter) => store.put(self.connection(), Entry { letter, ..entry }, out),
            None => store.remove(&entry.id, out),
        }
    }
}
