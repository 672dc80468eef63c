//! Reads records again: a sink's dead letters, or its whole topic.

use super::Task;
use crate::bugs::{self, Bug};
use crate::policy::WriteMode;
use crate::source::Input;
use crate::target::{AddedColumns, Checkpoint, RepairCause, Replay};
use wellhead_base::{Error, Result};

impl Task {
    /// After an edit has written the topic again, the sink starts over, and only without rows.
    pub(super) fn follow_source_version(
        &mut self,
        stored: Option<&Checkpoint>,
        next: &mut Checkpoint,
    ) -> Result<()> {
        let source_version = self.policy.source_version.or(next.source_version);
        if let Some(stored) = stored.filter(|stored| stored.source_version != source_version)
            && (stored.topic_id != next.topic_id || !self.has_read_current_records(stored)?)
        {
            if stored.written > 0 && !self.target.is_empty()? {
                return Err(Error::invalid_arg(format!(
                    "an edit has written {} again, and the target has rows from before that: \
                     choose another table or path, or drop the table",
                    self.policy.topic
                )));
            }
            let (version, epoch) = (next.version, next.epoch);
            *next = Checkpoint { version, epoch, ..self.first_checkpoint()? };
            self.target.prepare(Replay::Topic);
        }
        next.source_version = source_version;
        Ok(())
    }

    /// Release 0.3 removes the version from a checkpoint, so the offsets must confirm a difference.
    fn has_read_current_records(&mut self, stored: &Checkpoint) -> Result<bool> {
        for (&partition, &offset) in &stored.offsets {
            if offset > self.source.bounds(partition)?.start {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The sink starts once its table is rewritten, so the rewritten rows end where the topic does.
    pub(super) fn mark_added_columns(&mut self, next: &mut Checkpoint) -> Result<()> {
        let (old, new) = (&next.columns, &self.policy.columns);
        let names: Vec<_> = new.keys().filter(|name| !old.contains_key(*name)).cloned().collect();
        if self.filter.is_none() || old.is_empty() || names.is_empty() {
            return Ok(());
        }
        let is_rename = old.keys().any(|name| !new.contains_key(name));
        // The rows of an earlier edit may still be unread.
        let is_unread = |added: &AddedColumns| {
            added.rewritten.iter().any(|(p, r)| next.offsets.get(p).is_some_and(|o| *o < r.end))
        };
        let mut added = next.added_columns.take().filter(is_unread).unwrap_or_default();
        added.names.extend(names);
        for (&partition, &offset) in &next.offsets {
            let end = self.source.bounds(partition)?.end;
            added.rewritten.entry(partition).or_insert(offset..end).end = end;
            next.renamed_at.extend(is_rename.then_some((partition, end)));
        }
        next.added_columns = Some(added);
        Ok(())
    }

    /// Acts on the statements since the checkpoint: CREATE OR REPLACE, SKIP and REPLAY.
    pub(super) fn apply_statements(&mut self, next: &mut Checkpoint) {
        let policy = &self.policy;
        let old_columns = std::mem::replace(&mut next.columns, policy.columns.clone());
        if !old_columns.is_empty() && old_columns != next.columns {
            next.needs_refill |= policy.mode == WriteMode::Upsert;
            if policy.mode == WriteMode::Append && next.written > 0 {
                next.warn(
                    "the columns have changed, and the earlier rows keep theirs: to write them \
                     again, choose another path or table",
                );
            }
        }
        // One restore truncates many partitions, so a SKIP covers all of them.
        while next.skipped_losses < u32::MAX && policy.skipped.contains(&policy.next_loss(next)) {
            next.skipped_losses += 1;
            next.may_lose.extend(next.offsets.keys());
        }
        if [0, next.replay_token].contains(&policy.replay_token) {
            return;
        }
        (next.replay_token, next.warning) = (policy.replay_token, None);
        match policy.mode {
            // The later records of a key must follow its dead letter again.
            WriteMode::Upsert => next.needs_refill = true,
            WriteMode::Send { .. } if policy.is_table => next.warn(
                "a webhook does not replay a table's rows, which may be superseded: create the \
                 sink again with from = 'earliest'",
            ),
            _ => {
                next.dead_letters.start_replay();
                self.target.prepare(Replay::DeadLetters);
            }
        }
    }

    /// Moves back to where a new sink would start. No position moves forward, so that records
    /// which retention has deleted are still reported.
    pub(super) fn rewind(&mut self, next: &mut Checkpoint) -> Result<()> {
        for (&partition, position) in &mut next.offsets {
            let refill_end = next.refill_ends.entry(partition).or_default();
            *refill_end = (*refill_end).max(*position);
            let start = self.policy.start_offset(&next.topic_id, partition);
            let start = start.filter(|_| next.former_topic_id.is_none()).unwrap_or(0);
            *position = start.max(self.source.bounds(partition)?.start).min(*position);
            let read_again = next.dead_letters.truncate(partition, *position);
            next.dropped = next.dropped.saturating_sub(read_again);
        }

        let histories = std::mem::take(&mut next.histories);
        if next.pending_repair == Some(RepairCause::Truncation) {
            // Other records take the offsets that were read.
            next.refill_ends.clear();
            next.histories_ahead.clear();
        } else if self.policy.is_mirror() {
            for (partition, history) in histories {
                next.histories_ahead.entry(partition).or_insert(history);
            }
        }

        (next.needs_refill, next.written) = (false, 0);
        self.target.prepare(Replay::Topic);
        Ok(())
    }

    /// Tries one dead letter again. The sink's offsets stay where they are.
    pub(super) fn replay(
        &mut self,
        next: &mut Checkpoint,
        (partition, offset): (i32, i64),
        timeout_ms: i64,
    ) -> Result<()> {
        if self.replay_position.replace((partition, offset)) != Some((partition, offset)) {
            self.source.seek(&[(partition, offset)].into())?;
        }
        let Some(input) = self.source.poll(1, timeout_ms)?.into_iter().next() else {
            return Ok(());
        };
        self.replay_position = None;
        let following = match input {
            Input::Rows(rows) if rows.span.start == offset => {
                let failure = match rows.unreadable.get(&offset) {
                    Some(reason) => Some(reason.clone()),
                    None => self.deliver(&rows, next)?.rejection(),
                };
                next.dropped = next.dropped.saturating_sub(1);
                next.written += u64::from(failure.is_none());
                if let Some(reason) = failure {
                    next.add_dead_letter(partition, offset, &reason);
                } else if bugs::on(Bug::ReplayedLetterKept) {
                    next.dead_letters.add(partition, offset);
                }
                self.replay_position = Some((partition, offset + 1));
                offset + 1
            }
            other => {
                let Some(following) = self.end_of_gap(&other, offset)? else { return Ok(()) };
                next.warn(&next.cause(partition, offset, "it was deleted before its replay"));
                following
            }
        };
        next.dead_letters.advance_replay(following);
        if next.dead_letters.next_to_replay().is_some() { Ok(()) } else { self.seek(next) }
    }

    /// Where the log continues, if `input` shows that it has no record at `offset`.
    fn end_of_gap(&mut self, input: &Input, offset: i64) -> Result<Option<i64>> {
        let log = self.source.bounds(input.partition())?;
        let end = match input {
            _ if offset >= log.end => i64::MAX,
            Input::Rows(rows) => rows.span.start,
            Input::Position { offset, .. } => *offset,
            Input::OutOfRange { .. } => log.start,
        };
        Ok((end > offset).then_some(end))
    }
}
