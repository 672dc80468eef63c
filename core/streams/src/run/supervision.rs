//! What a node shares with the successive runs of one stored query.

use super::port::Producer;
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{DeliveryReport, ProducerRecord};
use wellhead_streams_engine::dead_letters::OversizedRecords;
use wellhead_streams_engine::engine::ThreadAllowance;
use wellhead_streams_engine::evolve::table_columns::TableColumns;
use wellhead_streams_engine::state::spill::{DiskGuard, DiskWrite, GrowthGuard, MemoryPool};

/// What a record takes in a batch beside its key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 12;

/// Waits until the cluster confirms that this node still has its instance of the query.
pub type Confirmation = Arc<dyn Fn() -> Result<()> + Send + Sync>;

/// Selects among the names of the cluster's topics, without a request.
pub type TopicNames = Box<dyn Fn(&dyn Fn(&str) -> bool) -> Vec<Arc<str>> + Send + Sync>;

#[non_exhaustive]
pub struct Supervision {
    pub(super) query: String,
    /// The query succeeds one that has read the same input.
    pub(super) is_refill: bool,
    pub disk: Arc<dyn DiskGuard>,
    /// The threads that all queries of the node share, beside their own.
    pub extra_threads: Option<Arc<ThreadAllowance>>,
    /// Lends memory to the stores, unless the query's budget is fixed.
    pub memory_pool: Option<Arc<MemoryPool>>,
    pub growth_guard: Option<GrowthGuard>,
    /// Spares a start the metadata of all topics.
    pub topic_names: Option<TopicNames>,
    pub table_columns: TableColumns,
    /// It has several statements. Its tables emit net changes, and an edit rebuilds only the stores
    /// that it changes.
    pub is_pipeline: bool,
    /// False if an edit applies to new rows only.
    pub backfills: bool,
    /// It stores whether it has dropped anything, since its readers expect a complete result.
    pub remembers_losses: bool,
    /// How often its commits have ended within a transaction or an append of its input.
    pub(super) divided_writes: AtomicU64,
    /// Set after a step was too large: the next run starts with the smallest steps. It clears the
    /// flag when it returns to larger ones.
    pub has_minimal_steps: AtomicBool,
    /// The memory of the state and of waiting rows. After a spill it is the whole budget.
    pub memory_bytes: AtomicUsize,
    /// Set by each delivery report, which shows progress within a step.
    pub has_written: AtomicBool,
    /// Set for a query that has, or has had, several instances.
    pub confirmation: Mutex<Option<Confirmation>>,
    /// Counts the assignments and revocations.
    pub rebalances: AtomicUsize,
    /// This instance reports the dead letters of all.
    pub counts_shared_letters: AtomicBool,
    /// The run has done what needs all partitions in one process, if it had them: it has drained
    /// the repartition topics and replayed the dead letters.
    pub has_settled: AtomicBool,
    /// The run has yet to process its initial backlog, or its input waits for seconds.
    pub is_behind: AtomicBool,
    pub(super) oversized: Arc<OversizedRecords>,
}

impl Supervision {
    pub fn new(query: &str, is_refill: bool, disk: Arc<dyn DiskGuard>) -> Supervision {
        Supervision {
            query: query.to_owned(),
            is_refill,
            disk,
            extra_threads: None,
            memory_pool: None,
            growth_guard: None,
            topic_names: None,
            table_columns: TableColumns::new(),
            is_pipeline: false,
            backfills: true,
            remembers_losses: false,
            divided_writes: 0.into(),
            has_minimal_steps: false.into(),
            memory_bytes: 0.into(),
            has_written: false.into(),
            confirmation: Mutex::default(),
            rebalances: 0.into(),
            counts_shared_letters: false.into(),
            has_settled: false.into(),
            is_behind: true.into(),
            oversized: Arc::default(),
        }
    }

    /// Prepares the run after a failure. Returns false if it would only exceed the same limit.
    pub fn prepare_retry(&self, e: &Error) -> bool {
        if self.oversized.take_restart() {
            self.has_minimal_steps.store(true, Relaxed);
            return true;
        }
        let is_too_large =
            e.code == Code::INVALID_TRANSACTION_TIMEOUT || e.exceeded_budget().is_some();
        !is_too_large || !self.has_minimal_steps.swap(true, Relaxed)
    }

    /// A retired instance has no successor that would fence it again. So an instance calls this
    /// after it has initialized a producer: either its retirement follows and fences that producer,
    /// or it came before and the call fails.
    pub(super) fn confirm_assignment(&self) -> Result<()> {
        let confirmation = self.confirmation.lock().clone();
        confirmation.map_or(Ok(()), |confirm| confirm())
    }

    pub(super) fn guard(self: &Arc<Self>, producer: Box<dyn Producer>) -> Box<dyn Producer> {
        Box::new(GuardedProducer { producer, node: self.clone(), admitted_bytes: 0.into() })
    }
}

/// Asks for disk space before it sends.
struct GuardedProducer {
    producer: Box<dyn Producer>,
    node: Arc<Supervision>,
    /// The records that a full queue has left for the next call.
    admitted_bytes: Cell<usize>,
}

impl Producer for GuardedProducer {
    fn send_all(&self, records: &mut &[ProducerRecord<'_>]) -> Result<()> {
        let bytes = log_bytes(records).saturating_sub(self.admitted_bytes.take());
        self.node.disk.admit(DiskWrite::Log, bytes as u64)?;
        self.producer.send_all(records).inspect_err(|_| self.admitted_bytes.set(log_bytes(records)))
    }
    fn poll_reports(&self, max: usize, wait: Duration) -> Vec<DeliveryReport> {
        let reports = self.producer.poll_reports(max, wait);
        self.node.has_written.fetch_or(!reports.is_empty(), Relaxed);
        reports
    }
    fn reports_waiting(&self) -> usize {
        self.producer.reports_waiting()
    }
    fn flush(&self, wait: Duration) -> usize {
        self.producer.flush(wait)
    }
    fn fatal_error(&self) -> Option<Error> {
        self.producer.fatal_error()
    }
    fn close(&self) {
        self.producer.close();
    }
}

fn log_bytes(records: &[ProducerRecord<'_>]) -> usize {
    let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let one = |r: &ProducerRecord<'_>| {
        let headers: usize = r.headers.iter().map(|(name, value)| name.len() + len(*value)).sum();
        RECORD_OVERHEAD_BYTES + len(r.key) + len(r.value) + headers
    };
    records.iter().map(one).sum()
}
