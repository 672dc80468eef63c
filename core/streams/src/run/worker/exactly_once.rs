//! Exactly-once commits (KIP-447), and recovery from a failed transaction.
//!
//! One transaction holds the outputs, repartitioned rows, changelog records and offsets. Processing
//! continues while it commits, and the new outputs are buffered for the next one. After an abort, a
//! fence or an unknown outcome, all tasks are dropped and restored at the group's stable offsets.
//!
//! Processing pauses when 32 MiB of output wait for the next transaction.

use super::outage::is_outage;
use super::{Worker, WorkerState};
use crate::run::commit_log::CommitRecord;
use crate::run::transactions::is_group_error;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{GroupMetadata, TopicPartitionOffset};
use wellhead_streams_engine::engine::OutputBatch;

/// Processing waits for a commit once it has buffered this much output.
const BUFFERED_BYTES_MAX: usize = 32 << 20;
/// The application fails after this many transactions in a row have failed.
const FAILURES_MAX: u32 = 10;
/// How long a member whose commit the group rejected waits for a revocation before it rejoins.
const REVOCATION_WAIT_MS: i64 = 5_000;

#[derive(Default)]
pub struct TransactionState {
    /// The membership under which the current partitions were assigned.
    pub group: Option<GroupMetadata>,
    in_flight: Option<CommitInFlight>,
    failures: u32,
}

struct CommitInFlight {
    offsets: Vec<TopicPartitionOffset>,
    record: CommitRecord,
    buffered: Vec<OutputBatch>,
    buffered_bytes: usize,
}

impl TransactionState {
    pub fn is_committing(&self) -> bool {
        self.in_flight.is_some()
    }
}

impl Worker {
    /// Starts to commit the flushed records together with `offsets`.
    pub(super) fn start_transaction_commit(
        r: &mut WorkerState,
        offsets: Vec<TopicPartitionOffset>,
        record: CommitRecord,
    ) -> Result<()> {
        // The coordinator does not fence a commit without a generation.
        match r.transaction.group.as_ref().filter(|group| group.generation_id >= 0) {
            Some(group) => r.writer.start_commit(&offsets, group)?,
            None => r
                .writer
                .fail(Error::new(Code::UNKNOWN_MEMBER_ID, "the process has lost its partitions"))?,
        }
        if r.writer.failure().is_none() {
            r.transaction.in_flight =
                Some(CommitInFlight { offsets, record, buffered: Vec::new(), buffered_bytes: 0 });
        }
        Ok(())
    }

    /// Produces a batch of output, or buffers it while a commit is in flight.
    pub(super) fn produce(&self, r: &mut WorkerState, batch: OutputBatch) -> Result<()> {
        if self.settings.fixed_identity && self.status.abandoned.load(Relaxed) {
            return Err(Error::new(Code::TIMED_OUT, "stopped before its output was written"));
        }
        r.dirty = true;
        let Some(commit) = &mut r.transaction.in_flight else { return r.writer.write(&batch) };
        let share = self.options.budget.as_ref().map_or(usize::MAX, |budget| budget.batch_bytes());
        commit.buffered_bytes += batch.memory_bytes();
        commit.buffered.push(batch);
        if commit.buffered_bytes >= BUFFERED_BYTES_MAX.min(share) {
            self.poll_commit(r, true)?;
        }
        Ok(())
    }

    /// Handles the result of the commit in flight, if there is one.
    pub(super) fn poll_commit(&self, r: &mut WorkerState, wait: bool) -> Result<()> {
        let ended = r.transaction.is_committing() && r.writer.poll_commit(wait)?;
        let Some(commit) = r.transaction.in_flight.take_if(|_| ended) else { return Ok(()) };
        if r.writer.failure().is_none() {
            r.transaction.failures = 0;
            self.commits.borrow_mut().insert(commit.record);
            self.record_commit(r, commit.offsets);
            commit.buffered.iter().try_for_each(|batch| r.writer.write(batch))?;
        }
        Ok(())
    }

    /// Restores the assigned tasks if their transaction has failed.
    pub(super) fn recover(&mut self, r: &mut WorkerState) -> Result<()> {
        let Some(e) = r.writer.failure().filter(|_| !r.needs_restart) else { return Ok(()) };
        self.check_may_recover(r)?;
        if is_group_error(e) {
            r.needs_restart = self.clock.mono_ms() - r.commits.committed_ms >= REVOCATION_WAIT_MS;
            return Ok(());
        }
        if is_outage(e) {
            return Err(e.clone());
        }
        r.transaction.failures += 1;
        if r.transaction.failures >= FAILURES_MAX {
            let text = format!(
                "{FAILURES_MAX} transactions in a row have failed, the last with: {e}. {}",
                self.cluster.front_end().choose(
                    "If they time out, raise transaction.timeout.ms",
                    "Check the owner's quotas and the load of the nodes"
                )
            );
            return Err(Error::new(e.code, text));
        }
        let assigned = r.assigned.clone();
        self.release_tasks(r, true)?;
        self.assign(r, assigned)
    }

    /// Fails if the process has a fixed identity. Call it after a failed transaction or an
    /// eviction: a successor may be the cause, and a new producer or a rejoin would fence it.
    /// The rebalance of a sibling causes neither, because it waits for this member's commit.
    pub(super) fn check_may_recover(&self, r: &WorkerState) -> Result<()> {
        if !self.settings.fixed_identity {
            return Ok(());
        }
        let fenced = [Code::FENCED, Code::PRODUCER_FENCED, Code::INVALID_PRODUCER_EPOCH];
        Err(match r.writer.failure().filter(|e| !is_group_error(e) && !fenced.contains(&e.code)) {
            Some(e) => Error::new(e.code, format!("a transaction failed: {}", e.message())),
            None => Error::new(
                Code::FENCED_INSTANCE_ID,
                "this instance was fenced: another one has its transactional.id, or its session \
                 or transaction timed out. Start it again unless it was replaced",
            ),
        })
    }

    /// Ends an open or failed transaction by initializing a new producer with the same id. The
    /// coordinator aborts it, or completes it if its commit has arrived.
    pub(super) fn abandon_transaction(&self, r: &mut WorkerState) -> Result<()> {
        self.poll_commit(r, true)?;
        if r.writer.in_transaction() {
            r.engine.take_outputs();
            r.writer.close();
            r.writer = self.deployer().transactional_writer()?;
        }
        Ok(())
    }
}
