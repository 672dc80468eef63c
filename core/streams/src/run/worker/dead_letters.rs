//! Replays dead letters.
//!
//! A replayed letter is removed in the transaction that has its output. One that fails again gets
//! the current value of `dead.letter.replay`, so an interrupted replay simply continues.

use super::drops::current_version;
use super::{Worker, WorkerState};
use crate::run::dead_letters::{Entry, EntryAssembler};
use crate::run::input::with_input_batch;
use crate::run::ranges::OffsetRanges;
use crate::run::writer::COMMIT_HEADER;
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_client::{ProducerRecord, TopicPartition};
use wellhead_streams_engine::dead_letters::{DeadLetter, RecordPosition};

/// A replay commits after this many bytes of letters.
const REPLAY_BATCH_BYTES: usize = if cfg!(test) { 2 << 10 } else { 256 << 10 };

impl Worker {
    /// Only a process with all tasks knows that no letter is being superseded.
    pub(super) fn replay_dead_letters(&mut self, r: &mut WorkerState) -> Result<()> {
        let queue = self.cx.dead_letters.clone();
        let is_busy = r.active.needs_restart
            || r.active.assignment.phase().is_transitional()
            || r.active.engine.is_closing();
        if queue.settings.replay.is_empty() || is_busy || !r.active.assignment.is_whole() {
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
        queue
            .store()?
            .remove_orphans(assembler, &mut |records| r.active.writer.send_all(records))?;
        r.active.dirty = true;
        self.replay_batch(r, batch).map(drop)
    }

    fn is_skipped_by_name(&self, entry: &Entry) -> bool {
        let skipped = &self.cx.settings.dead_letters.skipped;
        entry.letter.position().is_some_and(|at| skipped.excludes_by_name(&at))
    }

    /// Replays a record that has stopped the application. If it does so again, the next run leaves
    /// its letter as it is: see `SkipList::begin_replay`.
    fn replay_alone(&mut self, r: &mut WorkerState, letter: (i64, Entry)) -> Result<bool> {
        let oversized = self.cx.settings.dead_letters.skipped.oversized.clone();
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
        let (queue, mut inputs) = (&self.cx.dead_letters, BTreeMap::new());
        for (offset, entry) in batch {
            let is_current =
                queue.store()?.get(entry.id.as_bytes())?.is_some_and(|at| at.0 == offset);
            if !is_current || entry.replay == queue.settings.replay || entry.version.is_none() {
                continue;
            }
            r.active.dirty = true;
            match (&entry.letter.sink, entry.letter.position()) {
                (Some(sink), _) if entry.version == queue.sink_version(sink) => {
                    let rejected = self.replay_output(r, &entry)?;
                    self.settle_letter(r, entry, rejected)?;
                }
                (None, Some(at))
                    if entry.version == current_version(&self.cx, &r.active, &at.topic) =>
                {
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
            let encoded =
                letter.row.as_ref().map(|row| r.active.engine.encode_row(record.topic, row));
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
            let tag = r.active.writer.commit_tag(record.topic, 0).filter(|_| was_tagged);
            headers.extend(tag.as_ref().map(|tag| (COMMIT_HEADER, Some(tag.as_bytes()))));
            let (partition, token) = (entry.partition, r.active.writer.output_token());
            let record =
                ProducerRecord { key, value, headers: &headers, partition, token, ..record };
            rejected =
                self.cx.dead_letters.try_write(record, &mut |all| r.active.writer.send_all(all))?;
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
        self.cx.connection().read(ranges, |set| {
            for (i, &offset) in set.offsets().iter().enumerate() {
                let at =
                    RecordPosition { topic: set.topic.clone(), partition: set.partition, offset };
                let Some(entry) = entries.remove(&at) else { continue };
                let is_decoded = with_input_batch(&set.slice(i..i + 1), 1, |input| {
                    r.active.engine.reprocess(&at, input, self.cx.clock.wall_ms())
                })?;
                found.push((at, entry, is_decoded));
            }
            Ok(())
        })?;
        if !found.is_empty() {
            r.active.engine.step(false, Some(self.cx.clock.wall_ms()))?;
        }
        for (at, entry, is_decoded) in found {
            let rejected = (!is_decoded || r.active.engine.forget_rejection(&at))
                .then(|| entry.letter.clone());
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
        let mut store = self.cx.dead_letters.store()?;
        let out = &mut |records: &[ProducerRecord<'_>]| r.active.writer.send_all(records);
        match rejected {
            Some(letter) => store.put(self.cx.connection(), Entry { letter, ..entry }, out),
            None => store.remove(&entry.id, out),
        }
    }
}
