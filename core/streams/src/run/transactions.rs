//! The worker's interface to Kafka transactions, and its implementation with Wellhead's producer.
//!
//! There is no call to abort: closing the producer aborts, and so does initializing its successor.

use super::shutdown::{BackgroundCall, COMMIT_GRACE, REQUEST_GRACE, ShutdownSignal, unanswered};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Admin, GroupMetadata, Producer, TopicPartitionOffset};

/// The transactions of one initialized producer.
pub trait Transactions {
    fn begin(&mut self) -> Result<()>;
    fn send_offsets(
        &mut self,
        offsets: &[TopicPartitionOffset],
        group: &GroupMetadata,
    ) -> Result<()>;
    /// Sends the offsets, if any, and commits, both in the background.
    fn start_commit(
        &mut self,
        offsets: &[TopicPartitionOffset],
        group: &GroupMetadata,
    ) -> Result<()>;
    /// The result of `start_commit`. None if it is still in flight and `wait` is false.
    fn commit_result(&mut self, wait: bool) -> Option<Result<()>>;
    /// Waits until the last commit's markers are written. The coordinator responds before that.
    fn await_markers(&mut self) -> Result<()>;
    /// That of the open transaction, if it is known.
    fn producer_id(&self) -> Option<i64> {
        None
    }
}

/// Whether the group rejected a commit because the member's assignment is outdated.
pub fn is_group_error(e: &Error) -> bool {
    matches!(
        e.code,
        Code::ILLEGAL_GENERATION
            | Code::UNKNOWN_MEMBER_ID
            | Code::REBALANCE_IN_PROGRESS
            | Code::FENCED_INSTANCE_ID
    )
}

/// Whether a repeated transaction would fail in the same way.
pub fn is_permanent(e: &Error) -> bool {
    matches!(
        e.code,
        Code::TOPIC_AUTHORIZATION_FAILED
            | Code::GROUP_AUTHORIZATION_FAILED
            | Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
            | Code::MSG_SIZE_TOO_LARGE
            | Code::OFFSET_METADATA_TOO_LARGE
            | Code::INVALID_RECORD
            | Code::RECORD_LIST_TOO_LARGE
            | Code::INVALID_TIMESTAMP
            | Code::INVALID_ARG
            | Code::FS
    )
}

pub struct KafkaTransactions {
    pub producer: Producer,
    pub admin: Admin,
    pub transactional_id: String,
    pub timeout: Duration,
    pub shutdown: ShutdownSignal,
    pub commit: Option<BackgroundCall<()>>,
}

impl Transactions for KafkaTransactions {
    fn producer_id(&self) -> Option<i64> {
        Some(self.producer.producer_id()).filter(|id| *id >= 0)
    }

    fn begin(&mut self) -> Result<()> {
        self.producer.begin_transaction()
    }

    fn send_offsets(
        &mut self,
        offsets: &[TopicPartitionOffset],
        group: &GroupMetadata,
    ) -> Result<()> {
        let (producer, timeout) = (self.producer.clone(), self.timeout);
        let (offsets, group) = (offsets.to_vec(), group.clone());
        let send = move || producer.send_offsets_to_transaction(&offsets, &group, timeout);
        self.shutdown.run_interruptible(COMMIT_GRACE, send).unwrap_or_else(|| Err(unanswered()))
    }

    fn start_commit(
        &mut self,
        offsets: &[TopicPartitionOffset],
        group: &GroupMetadata,
    ) -> Result<()> {
        let (producer, timeout) = (self.producer.clone(), self.timeout);
        let (offsets, group) = (offsets.to_vec(), group.clone());
        self.commit = Some(BackgroundCall::spawn(move || {
            if !offsets.is_empty() {
                producer.send_offsets_to_transaction(&offsets, &group, timeout)?;
            }
            producer.commit_transaction(timeout)
        })?);
        Ok(())
    }

    fn commit_result(&mut self, wait: bool) -> Option<Result<()>> {
        let commit = self.commit.take_if(|commit| wait || commit.is_finished())?;
        Some(commit.join(&self.shutdown, COMMIT_GRACE).unwrap_or_else(|| Err(unanswered())))
    }

    fn await_markers(&mut self) -> Result<()> {
        let (admin, id, timeout) =
            (self.admin.clone(), self.transactional_id.clone(), self.timeout);
        let wait = move || {
            let mut waited = Duration::ZERO;
            while waited < timeout {
                let found = admin.describe_transactions(&[&id], timeout)?.pop();
                let found = found.map(|(_, transaction)| transaction).transpose()?;
                if found.is_none_or(|transaction| transaction.state != "PrepareCommit") {
                    return Ok(());
                }
                let backoff = Duration::from_millis(1) + waited / 4;
                std::thread::sleep(backoff);
                waited += backoff;
            }
            Err(Error::new(Code::TIMED_OUT, "its markers are not written yet"))
        };
        self.shutdown.run_interruptible(REQUEST_GRACE, wait).unwrap_or(Ok(()))
    }
}
