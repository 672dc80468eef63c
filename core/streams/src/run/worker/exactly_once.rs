//! Exactly-once commits (KIP-447), and recovery from a failed transaction.
//!
//! One transaction holds the outputs, repartitioned rows, changelog records and offsets. Processing
//! continues while it commits, and the new outputs are buffered for the next one. After an abort, a
//! fence or an unknown outcome, all tasks are dropped and restored at the group's stable offsets.
//!
//! Processing pauses when 32 MiB of output wait for the next transaction.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use crate::run::commit_log::CommitRecord;
use crate::run::writer::RecordWriter;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{GroupMetadata, TopicPartitionOffset};
use wellhead_streams_engine::engine::OutputBatch;

/// Processing waits for a commit once it has buffered this much output.
const BUFFERED_BYTES_MAX: usize = 32 << 20;
/// The application fails after this many transactions in a row have failed.
const FAILURES_MAX: u32 = 10;

#[derive(Default)]
pub struct Transaction {
    /// The membership under which the current partitions were assigned.
    group: Option<GroupMetadata>,
    in_flight: Option<CommitInFlight>,
    failures: u32,
}

struct CommitInFlight {
    offsets: Vec<TopicPartitionOffset>,
    record: CommitRecord,
    buffered: Vec<OutputBatch>,
    buffered_bytes: usize,
}

/// The offsets of a committed transaction, and the output that has waited for it.
type Committed = (Vec<TopicPartitionOffset>, Vec<OutputBatch>);

impl Transaction {
    pub fn is_committing(&self) -> bool {
        self.in_flight.is_some()
    }

    pub fn set_membership(&mut self, group: Option<GroupMetadata>) {
        self.group = group;
    }

    /// Starts to commit the flushed records together with `offsets`.
    pub fn start_commit(
        &mut self,
        writer: &mut RecordWriter,
        offsets: Vec<TopicPartitionOffset>,
        record: CommitRecord,
    ) -> Result<()> {
        debug_assert!(!self.is_committing(), "two transactions are committing");
        // The coordinator does not fence a commit without a generation.
        match self.group.as_ref().filter(|group| group.generation_id >= 0) {
            Some(group) => writer.start_commit(&offsets, group)?,
            None => writer
                .fail(Error::new(Code::UNKNOWN_MEMBER_ID, "the process has lost its partitions"))?,
        }
        if writer.failure().is_none() {
            self.in_flight =
                Some(CommitInFlight { offsets, record, buffered: Vec::new(), buffered_bytes: 0 });
        }
        Ok(())
    }

    /// Produces a batch of output, or buffers it while a commit is in flight. Returns whether the
    /// buffer is full.
    pub fn produce(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        batch: OutputBatch,
    ) -> Result<bool> {
        if cx.settings.fixed_identity && cx.status.abandoned.load(Relaxed) {
            return Err(Error::new(Code::TIMED_OUT, "stopped before its output was written"));
        }
        active.dirty = true;
        let Some(commit) = &mut self.in_flight else {
            return active.writer.write(&batch).map(|()| false);
        };
        let share = cx.options.budget.as_ref().map_or(usize::MAX, |budget| budget.batch_bytes());
        commit.buffered_bytes += batch.memory_bytes();
        commit.buffered.push(batch);
        Ok(commit.buffered_bytes >= BUFFERED_BYTES_MAX.min(share))
    }

    /// Returns the commit in flight once it has succeeded. A failure stays in the writer.
    pub fn poll(
        &mut self,
        cx: &Context,
        writer: &mut RecordWriter,
        wait: bool,
    ) -> Result<Option<Committed>> {
        if !self.is_committing() || !writer.poll_commit(wait)? {
            return Ok(None);
        }
        match self.in_flight.take() {
            Some(commit) if writer.failure().is_none() => {
                self.failures = 0;
                cx.commit_log.borrow_mut().insert(commit.record);
                Ok(Some((commit.offsets, commit.buffered)))
            }
            _ => Ok(None),
        }
    }

    /// Fails after too many failures in a row.
    pub fn count_failure(&mut self, cx: &Context, e: &Error) -> Result<()> {
        self.failures += 1;
        if self.failures >= FAILURES_MAX {
            let text = format!(
                "{FAILURES_MAX} transactions in a row have failed, the last with: {e}. {}",
                cx.cluster.front_end().choose(
                    "If they time out, raise transaction.timeout.ms",
                    "Check the owner's quotas and the load of the nodes"
                )
            );
            return Err(Error::new(e.code, text));
        }
        Ok(())
    }
}
