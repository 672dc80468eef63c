//! The producer's blocking transaction calls, with librdkafka's semantics.
//!
//! Without a timeout or deadline, initialization waits up to twice `transaction.timeout.ms`, and
//! the other calls wait until they have a result. A closure that fails waits up to 5 seconds for
//! the abort, which then continues in the background. After an interrupted commit, the next closure
//! waits for that commit, and aborts the transaction if it has failed.

use super::Producer;
use super::shared_transaction::SharedTransaction;
use super::transaction::{Call, GroupOffsets, TransactionManager};
use crate::consumer::Consumer;
use crate::consumer::transactional::RewindOnDrop;
use crate::types::{GroupMetadata, TopicPartitionOffset};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

/// Transactions need a `transactional.id`. Apart from misuse, an error is one of:
/// - [`Error::retriable`]: the operation continues in the background. Repeat the call to resume it.
/// - [`Error::txn_requires_abort`]: call [`Self::abort_transaction`], then begin again.
/// - [`Error::fatal`](Error#structfield.fatal): close the producer. `FENCED` means that a newer
///   producer has the same id, or that the coordinator allows no recovery from a timeout.
impl Producer {
    /// Runs `body` in a transaction and commits it. Aborts it if `body` fails or panics, or if the
    /// commit fails with an abortable error. Calls [`Self::init_transactions`] if needed.
    ///
    /// `timeout` applies to each step. A commit that times out continues in the background.
    /// [`Self::commit_transaction`] returns its outcome; otherwise the next transaction awaits it.
    pub fn transaction<T, E: From<Error>>(
        &self,
        timeout: Duration,
        body: impl FnOnce(&Producer) -> Result<T, E>,
    ) -> Result<T, E> {
        self.init_transactions(timeout)?;
        let guard = self.begin_guarded()?;
        let result = body(self);
        let error = match result.map(|value| (value, self.commit_transaction(timeout))) {
            Ok((value, Ok(()))) => {
                guard.disarm();
                return Ok(value);
            }
            Ok((_, Err(e))) if !e.txn_requires_abort() => return Err(e.into()),
            Ok((_, Err(e))) => e.into(),
            Err(e) => e,
        };
        guard.disarm();
        // The next transaction waits for a slow abort, and reports a fatal error.
        let _ = self.abort_transaction(timeout);
        Err(error)
    }

    /// Like [`Self::transaction`], for a `body` that sends the offsets of `consumer`. After any
    /// failure, the consumer returns to its committed offsets, or else to where it began to read.
    /// It must have `enable.auto.commit=false`.
    pub fn transaction_with_rewind<T, E: From<Error>>(
        &self,
        consumer: &Consumer,
        timeout: Duration,
        body: impl FnOnce(&Producer) -> Result<T, E>,
    ) -> Result<T, E> {
        let rewind = RewindOnDrop::new(consumer)?;
        self.transaction(timeout, body).inspect(|_| rewind.disarm())
    }

    /// Fences earlier producers with this `transactional.id`, and waits until their last
    /// transaction has ended. Call it before the first transaction.
    pub fn init_transactions(&self, timeout: Duration) -> Result<()> {
        self.shared_transaction()?.call(&Call::Init, timeout)
    }

    /// Opens a transaction, which all clones of this producer share. Does not block.
    pub fn begin_transaction(&self) -> Result<()> {
        self.shared_transaction()?.call(&Call::Begin, Duration::ZERO)
    }

    /// Commits a consumer's offsets as part of the transaction. Each is the offset of the next
    /// record to read; negative ones are ignored. Queued records are sent at the same time.
    ///
    /// `group` comes from `Consumer::group_metadata`. Disable `enable.auto.commit` there.
    pub fn send_offsets_to_transaction(
        &self,
        offsets: &[TopicPartitionOffset],
        group: &GroupMetadata,
        timeout: Duration,
    ) -> Result<()> {
        let transaction = self.shared_transaction()?;
        send_offsets_call(offsets, group).map_or(Ok(()), |call| transaction.call(&call, timeout))
    }

    /// Sends all queued records at once, waits for their delivery and commits. Fails with an
    /// abortable error if any record that `send` accepted has failed.
    pub fn commit_transaction(&self, timeout: Duration) -> Result<()> {
        self.shared_transaction()?.call(&Call::Commit, timeout)
    }

    /// Aborts the transaction. Queued records fail with `PURGE_QUEUE`. Fails with `CONFLICT` if a
    /// commit that timed out may have reached the coordinator: repeat that commit instead.
    pub fn abort_transaction(&self, timeout: Duration) -> Result<()> {
        self.shared_transaction()?.call(&Call::Abort, timeout)
    }

    /// `transaction.timeout.ms`, or None without a `transactional.id`.
    pub fn transaction_timeout(&self) -> Option<Duration> {
        let cfg = self.0.core.cfg.transaction.as_ref()?;
        Some(Duration::from_millis(cfg.timeout_ms as u64))
    }

    /// Makes an open transaction abortable. For bindings that reject a record before `send`.
    #[doc(hidden)]
    pub fn fail_transaction(&self, cause: Error) {
        if let Ok(transaction) = self.shared_transaction() {
            transaction.with(|m| m.on_record_failed(self.cluster().clock.mono_us(), &cause));
        }
    }

    /// For a binding's block that exits early: the next `init_transactions` ends its transaction.
    #[doc(hidden)]
    pub fn detach_transaction(&self) {
        if let Ok(transaction) = self.shared_transaction() {
            transaction.with(TransactionManager::detach);
        }
    }

    /// Fails in a forked child, where the lock may be held by a thread of the parent.
    pub(crate) fn shared_transaction(&self) -> Result<&SharedTransaction> {
        self.cluster().check_not_forked()?;
        self.0.core.transaction.as_deref().ok_or_else(|| {
            Error::new(
                Code::NOT_CONFIGURED,
                "set the producer's transactional.id to use transactions",
            )
        })
    }

    pub(crate) fn begin_guarded(&self) -> Result<AbortOnDrop<'_>> {
        self.begin_transaction()?;
        Ok(AbortOnDrop(self))
    }
}

/// Starts an abort when a transaction's closure panics or its future is dropped. A requested
/// commit continues instead.
pub(crate) struct AbortOnDrop<'a>(&'a Producer);

impl AbortOnDrop<'_> {
    pub fn disarm(self) {
        std::mem::forget(self);
    }
}

impl Drop for AbortOnDrop<'_> {
    fn drop(&mut self) {
        self.0.detach_transaction();
        self.0.0.core.abandon_transaction(Duration::ZERO);
    }
}

/// None if there is nothing to commit. A consumer that lost its partitions has no positions, which
/// must fail the transaction.
pub(crate) fn send_offsets_call(
    offsets: &[TopicPartitionOffset],
    group: &GroupMetadata,
) -> Option<Call> {
    let offsets: Vec<_> = offsets.iter().filter(|o| o.offset >= 0).cloned().collect();
    (!offsets.is_empty() || group.is_stale())
        .then(|| Call::SendOffsets(Arc::new(GroupOffsets { group: group.clone(), offsets })))
}
