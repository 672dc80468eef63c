//! The jobs and events of a worker pool.

use super::{ShareBatch, ShareEvent, ShareRecord};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_base::Error;

/// One run of a record in a [`super::WorkerPool`]. A clone is cheap.
#[derive(Clone, Debug)]
pub struct Job(Arc<JobState>);

#[derive(Debug)]
struct JobState {
    id: JobId,
    batch: ShareBatch,
    cancelled: AtomicBool,
    /// The handler knows of the cancellation, so it may have returned early.
    observed: AtomicBool,
}

impl Job {
    /// Takes the first record of a batch.
    pub(super) fn split_from(batch: &mut ShareBatch) -> Job {
        let (records, panicked) = (batch.records.split_to(1), batch.panicked.clone());
        let id = JobId::new(batch.id, records.first_offset());
        let (cancelled, observed) = Default::default();
        let batch = ShareBatch { records, panicked, ..*batch };
        Job(Arc::new(JobState { id, batch, cancelled, observed }))
    }

    pub fn id(&self) -> JobId {
        self.0.id
    }
    pub fn record(&self) -> ShareRecord<'_> {
        self.0.batch.get(0).expect("a job has one record")
    }
    /// The record as a batch of one.
    pub fn batch(&self) -> &ShareBatch {
        &self.0.batch
    }
    /// Whether the handler should stop: the job has timed out or lost its lock, or the pool is
    /// shutting down. Once this has returned true, the pool does not accept the job.
    pub fn is_cancelled(&self) -> bool {
        let cancelled = self.0.cancelled.load(Ordering::Acquire);
        self.0.observed.fetch_or(cancelled, Ordering::AcqRel);
        cancelled
    }

    /// Returns false if the job was already cancelled.
    pub(super) fn cancel(&self) -> bool {
        !self.0.cancelled.swap(true, Ordering::AcqRel)
    }
    /// Whether the outcome may be the result of a cancellation.
    pub(super) fn was_interrupted(&self, outcome: &JobOutcome) -> bool {
        match outcome {
            JobOutcome::Accept => self.0.observed.load(Ordering::Acquire),
            JobOutcome::Release(_) => self.0.cancelled.load(Ordering::Acquire),
            JobOutcome::Reject(_) => false,
        }
    }
}

impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let r = self.record();
        let (topic, partition, attempt) = (r.topic(), r.partition(), r.delivery_count());
        write!(f, "job {topic}[{partition}]@{} (attempt {attempt})", r.offset)
    }
}

/// Identifies a [`Job`] within its pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct JobId {
    /// See [`ShareBatch::id`].
    pub batch_id: u64,
    pub offset: i64,
}

impl JobId {
    pub fn new(batch_id: u64, offset: i64) -> JobId {
        JobId { batch_id, offset }
    }
}

/// A handler's result. A reason is added to the job's dead letter, truncated to 512 bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobOutcome {
    Accept,
    /// Retry the job, up to the group's delivery count limit.
    Release(String),
    /// Dead-letter the job without another attempt.
    Reject(String),
}

/// An item returned by [`super::WorkerPool::poll`].
#[derive(Debug)]
#[non_exhaustive]
pub enum PoolEvent {
    /// Run the handler now, and call `finish` when it returns, even after a cancellation.
    Start(Job),
    /// Interrupt this job's handler if it still runs. The code is `TIMED_OUT`,
    /// `INVALID_RECORD_STATE` for a lost lock, or `DESTROY` at shutdown.
    Cancel(JobId, Error),
    /// An error or an acknowledgement result. It never has records.
    Consumer(ShareEvent),
    /// The pool has drained after `stop`, and all acknowledgements have their results.
    Stopped,
}
