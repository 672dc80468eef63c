//! The commit protocol, which keeps outputs, changelogs and input offsets consistent.

use super::{Worker, WorkerState, changelogs};
use crate::run::commit_log::CommitRecord;
use crate::run::commit_metadata::offset_with_metadata;
use crate::run::manifest::GENERATION;
use crate::run::restore::store_checkpoint;
use crate::run::shutdown::{COMMIT_GRACE, unanswered};
use crate::run::transactions::is_group_error;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::Checkpoint;

/// How often one commit overwrites a zombie's changelog records before it yields to the group.
const REPAIR_ROUNDS_MAX: usize = 3;
/// Other processes see repartitioned rows only after a commit, so it comes this soon.
const EXCHANGE_COMMIT_MS: i64 = 100;

impl Worker {
    pub(super) fn commit_if_due(&mut self, r: &mut WorkerState) -> Result<()> {
        r.event_time.check_published(&self.cx, &mut r.active, r.commits.started_ms());
        let is_full = self.pacer.room_bytes() == Some(0);
        if is_full {
            r.active.dirty = true;
            self.poll_commit(r, true)?;
        }
        if r.transaction.is_committing() {
            return Ok(());
        }
        let now = self.cx.clock.mono_ms();
        let since = now - r.commits.started_ms();
        let is_snapshot_due = r.commits.is_snapshot_due(&self.cx, now);
        let is_due = r.active.dirty
            && (is_snapshot_due || since >= self.commit_interval_ms(r))
            && !r.inputs.delays_commit(&r.active.engine, now);
        if is_due && is_snapshot_due {
            r.drops.log(&self.cx, &r.active, false);
            self.commit_and_snapshot(r)?;
        } else if is_full
            || is_due
            || ((since >= EXCHANGE_COMMIT_MS || r.active.engine.has_full_sender())
                && r.active.engine.has_pending_markers())
        {
            r.drops.log(&self.cx, &r.active, false);
            self.start_commit(r)?;
        }
        Ok(())
    }

    fn commit_interval_ms(&self, r: &WorkerState) -> i64 {
        let configured_ms = self.cx.config.commit_interval_ms;
        if !r.active.eager || !self.pacer.delays_commits {
            return configured_ms;
        }
        let timeout_ms = self.cx.cluster.transaction_timeout().ms();
        configured_ms.max(self.pacer.backlog_interval_ms(timeout_ms))
    }

    /// Commits and waits for the result. Returns the reason if the group rejected the commit or
    /// the transaction failed; processing then resumes from the previous commit.
    pub(super) fn commit(&mut self, r: &mut WorkerState) -> Result<Option<Error>> {
        self.poll_commit(r, true)?;
        let rejected = self.start_commit(r)?;
        self.poll_commit(r, true)?;
        r.active.writer.await_markers();
        r.active.dirty |= r.active.writer.failure().is_some();
        Ok(rejected.or_else(|| r.active.writer.failure().cloned()))
    }

    /// Flushes outputs and changelogs, then commits the offsets: a transaction in the background,
    /// otherwise at once.
    fn start_commit(&mut self, r: &mut WorkerState) -> Result<Option<Error>> {
        if r.active.writer.failure().is_some() {
            return Ok(None);
        }
        r.commits.start(&self.cx);
        let due = std::mem::take(&mut r.active.dirty)
            || !r.repair.is_empty()
            || r.active.engine.has_pending_markers();
        if !due || r.active.assignment.is_empty() {
            return Ok(None);
        }

        let transactional = r.active.writer.is_transactional();
        // If the commit fails, no snapshot is written.
        r.commits.mark_current(&self.cx);
        if transactional {
            // The exchange's markers become visible together with their rows.
            r.active.engine.prepare_commit();
            r.active.engine.finish_commit();
        }
        changelogs::write_all(&self.cx, &mut r.active)?;
        r.drops.prepare_commit(&self.cx, &mut r.active, &r.transaction)?;
        r.repair.rewrite(&self.cx, &mut r.active)?;
        self.serve_queries_until(r, |r, wait| r.active.writer.try_flush(wait));
        r.active.writer.flush()?;
        if r.active.writer.failure().is_none() {
            self.pacer.on_flush(self.cx.clock.mono_ms() - r.commits.started_ms());
        }
        if !self.overwrite_zombies(r)? {
            r.active.dirty = true;
            let text = "not committed: another process still writes the same state";
            return Ok(Some(Error::new(Code::REBALANCE_IN_PROGRESS, text)));
        }

        if transactional {
            let offsets = self.offsets_to_commit(r);
            // The commit flushes it in the background.
            let mut record = self.commit_record(r, &offsets);
            self.cx.commit_log.borrow_mut().write(&mut r.active.writer, &mut record)?;
            return r
                .transaction
                .start_commit(&mut r.active.writer, offsets, record)
                .map(|()| None);
        }
        self.commit_offsets(r)
    }

    /// Overwrites the keys that a zombie process has written to the changelogs. Returns false if it
    /// keeps writing.
    fn overwrite_zombies(&self, r: &mut WorkerState) -> Result<bool> {
        for round in 1.. {
            let foreign = r.active.writer.take_foreign();
            if foreign.is_empty() || r.active.writer.failure().is_some() {
                break;
            }
            r.repair.add_foreign(&self.cx, &r.active, &foreign)?;
            if round > REPAIR_ROUNDS_MAX {
                // One of the two writers is about to be fenced. The next commit repairs the
                // remaining keys.
                return Ok(false);
            }
            r.repair.rewrite(&self.cx, &mut r.active)?;
            r.active.writer.flush()?;
        }
        Ok(true)
    }

    /// Commits without a transaction. Returns the reason if the group has rejected that.
    fn commit_offsets(&mut self, r: &mut WorkerState) -> Result<Option<Error>> {
        r.active.engine.prepare_commit();
        let offsets = self.offsets_to_commit(r);
        if offsets.is_empty() {
            return Ok(None);
        }

        let outcome = r.active.consumer.start_commit(&offsets).and_then(|commit| {
            self.serve_queries_until(r, |_, wait| commit.finishes_within(wait));
            commit.join(&self.cx.status.shutdown, COMMIT_GRACE).unwrap_or_else(|| Err(unanswered()))
        });
        let error = match outcome {
            Ok(rows) => rows.into_iter().find_map(|o| o.error),
            Err(e) => Some(e),
        };

        match error {
            None => {
                // Before the markers, with which other processes build on this commit.
                let record = self.commit_record(r, &offsets);
                self.cx.commit_log.borrow_mut().append(&mut r.active.writer, record)?;
                r.active.engine.finish_commit();
                r.active
                    .engine
                    .take_outputs()
                    .iter()
                    .try_for_each(|markers| r.active.writer.write(markers))?;
                self.record_commit(r, offsets);
                Ok(None)
            }
            // The group has rebalanced. The next owner reprocesses the uncommitted input, and the
            // coming revocation drops the local state.
            Some(e) if is_group_error(&e) => {
                tracing::warn!(
                    "{}: not committed, the group is rebalancing: {}",
                    self.cx.config.application,
                    e.message()
                );
                r.active.dirty = true;
                Ok(Some(Error::new(
                    e.code,
                    format!("not committed, the group is rebalancing: {}", e.message()),
                )))
            }
            Some(e) => Err(Error::new(e.code, format!("the commit failed: {}", e.message()))),
        }
    }

    /// Handles the result of the transaction that is committing, if there is one.
    pub(super) fn poll_commit(&self, r: &mut WorkerState, wait: bool) -> Result<()> {
        let committed = r.transaction.poll(&self.cx, &mut r.active.writer, wait)?;
        let Some((offsets, buffered)) = committed else { return Ok(()) };
        self.record_commit(r, offsets);
        buffered.iter().try_for_each(|batch| r.active.writer.write(batch))
    }

    fn record_commit(&self, r: &mut WorkerState, offsets: Vec<TopicPartitionOffset>) {
        r.drops.publish(&self.cx);
        r.commits.record(&self.cx, &mut r.active, offsets);
    }

    fn commit_record(&self, r: &mut WorkerState, offsets: &[TopicPartitionOffset]) -> CommitRecord {
        let mut record = self.cx.commit_log.borrow().new_record(
            offsets,
            r.active.topics.ids(),
            r.audit.positions(),
        );
        record.progress = r.event_time.publish(&self.cx, &r.active);
        for (tp, end) in r.active.writer.output_ends() {
            record.outputs.entry(tp.topic.to_string()).or_default().insert(tp.partition, end);
        }
        record
    }

    /// The input positions and changelog end offsets, with their metadata.
    fn offsets_to_commit(&self, r: &mut WorkerState) -> Vec<TopicPartitionOffset> {
        debug_assert!(r.active.writer.is_flushed(), "offsets are committed before their output");
        debug_assert!(r.repair.is_empty(), "a commit covers a zombie's changelog records");

        let position =
            |r: &WorkerState, tp: &TopicPartition, offset, own: Checkpoint, sinks: bool| {
                let own = own.with(GENERATION, r.active.topics.deployment().generation);
                let stamped = self.cx.commit_log.borrow().stamp(
                    own,
                    r.active.writer.sequence,
                    r.active.topics.ids().get(&*tp.topic),
                );
                offset_with_metadata(
                    tp,
                    offset,
                    &stamped,
                    if sinks { r.active.topics.sink_ids() } else { None },
                )
            };
        let mut offsets = Vec::new();
        for input in r.inputs.offsets_to_commit(&r.active) {
            let (tp, offset) = (input.tp(), input.offset);
            let synced_ms = r.tables.input_synced_ms(&r.active, &tp);
            let checkpoint = r.inputs.checkpoint(&r.active.engine, &tp, offset, synced_ms);
            offsets.push(position(r, &tp, offset, checkpoint, true));
        }
        for id in r.active.engine.tasks().collect::<Vec<_>>() {
            for store in r.active.engine.stores(id) {
                let tp =
                    TopicPartition::new(self.cx.options.changelog_topic(&store.name), id.partition);
                let checkpoint = store_checkpoint(&mut r.active.engine, id, &store.name);
                let checkpoint = match store.retention_ms {
                    Some(_) => self.with_event_time_lag(r, &tp, checkpoint),
                    None => r.tables.table_checkpoint(&r.active, &tp, checkpoint),
                };
                offsets.extend(
                    r.active
                        .writer
                        .end_offset(&tp)
                        .map(|end| position(r, &tp, end, checkpoint, false)),
                );
            }
        }
        offsets
    }

    /// A snapshot holds committed state only, so that it stays valid after any crash.
    pub(super) fn commit_and_snapshot(&mut self, r: &mut WorkerState) -> Result<()> {
        #[cfg(test)]
        if self.cx.snapshot_before_commit {
            self.poll_commit(r, true)?;
            self.start_commit(r)?;
            r.commits.write_snapshots(&self.cx, &mut r.active);
            return self.commit(r).map(drop);
        }
        self.commit(r)?;
        r.commits.write_snapshots(&self.cx, &mut r.active);
        Ok(())
    }
}
