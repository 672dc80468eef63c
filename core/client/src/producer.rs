//! The producer (Kafka's `KafkaProducer`). `accumulator` batches records per partition, `sender`
//! decides what to send and retry, `driver` does the I/O, and `reports` queues delivery reports.
//! `transaction` is the state machine behind the calls in `transaction_api`.

mod accumulator;
mod bulk;
mod driver;
mod metrics;
mod reports;
mod sender;
mod shared;
mod shared_transaction;
mod topic;
mod transaction;
mod transaction_api;

pub(crate) use transaction::Call as TransactionCall;
pub(crate) use transaction_api::send_offsets_call;

use crate::cluster::Cluster;
use crate::config::Config;
use crate::security::Token;
use crate::stats::{Stats, Throttled};
use crate::types::{Metadata, TimestampType};
use accumulator::{BatchLimits, record_bytes};
use driver::Driver;
use metrics::ProducerMetrics;
use parking_lot::Mutex;
use reports::ReportQueue;
use shared::ProducerCore;
use shared_transaction::SharedTransaction;
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use topic::{AppendOutcome, Topic, Topics};
use wellhead_base::log_context::LogContext;
use wellhead_base::process::PerProcess;
use wellhead_base::{Code, Error, Result};
use wellhead_net::task::Task;

/// A record to send. Its fields are borrowed, and copied before `send` returns.
#[derive(Clone, Copy, Debug)]
pub struct ProducerRecord<'a> {
    pub topic: &'a str,
    /// -1: the partitioner chooses.
    pub partition: i32,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// In order; names may repeat.
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
    /// Milliseconds since the Unix epoch; 0 is now.
    pub timestamp_ms: i64,
    /// An opaque value that is returned in the delivery report.
    pub token: u64,
}
impl<'a> ProducerRecord<'a> {
    /// A record for `topic` with no key or value, an automatic partition and the current time.
    pub fn to(topic: &'a str) -> Self {
        Self {
            topic,
            partition: -1,
            key: None,
            value: None,
            headers: &[],
            timestamp_ms: 0,
            token: 0,
        }
    }
    pub fn key(self, key: &'a [u8]) -> Self {
        Self { key: Some(key), ..self }
    }
    pub fn value(self, value: &'a [u8]) -> Self {
        Self { value: Some(value), ..self }
    }
    pub fn partition(self, partition: i32) -> Self {
        Self { partition, ..self }
    }
    pub fn token(self, token: u64) -> Self {
        Self { token, ..self }
    }
}

/// Whether records with an error may nevertheless be in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Persisted {
    No,
    Possibly,
    Yes,
}

/// The delivery result of one batch.
#[derive(Clone, Debug)]
pub struct DeliveryReport {
    pub topic: Arc<str>,
    /// -1 if no partition was chosen.
    pub partition: i32,
    /// The first record's offset; the others follow consecutively. -1 after an error or with
    /// acks=0.
    pub base_offset: i64,
    /// The leader epoch of the append; -1 if unknown.
    pub leader_epoch: i32,
    pub timestamp_type: TimestampType,
    /// Per record, in offset order, milliseconds.
    pub timestamps: Vec<i64>,
    /// Per record, in offset order.
    pub tokens: Vec<u64>,
    pub error: Option<Error>,
    pub persisted: Persisted,
    /// From the first record's `send` to this report.
    pub latency: Duration,
}

/// A point in a producer's sequence of sends. See [`Producer::flush_to`].
#[derive(Clone, Copy, Debug)]
pub struct Mark(i64);

/// Sends batches without lingering, and tracks which records are settled, until it is dropped.
struct FlushGuard(Weak<ProducerCore>);

impl Drop for FlushGuard {
    fn drop(&mut self) {
        if let Some(core) = self.0.upgrade() {
            core.flushing.fetch_sub(1, Ordering::AcqRel);
        }
    }
}

/// Writes records to topics. Clones share one client.
///
/// Call [`Self::flush`] or [`Self::close`] before exiting. A dropped producer keeps delivering for
/// up to 10 seconds and logs any loss, but process exit does not wait for it unless you call
/// [`flush_dropped_producers`]. Closing or dropping a producer aborts its open transaction.
#[derive(Clone)]
pub struct Producer(Arc<Handle>);

struct Handle {
    core: Arc<ProducerCore>,
    config: Config,
}

/// How long a dropped producer keeps delivering.
const DROP_FLUSH_TIMEOUT: Duration = Duration::from_secs(10);
const DROP_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Producers that were dropped with outstanding records.
static DROPPED: PerProcess<Mutex<Vec<Weak<ProducerCore>>>> = PerProcess::new();

impl Drop for Handle {
    fn drop(&mut self) {
        let core = &self.core;
        if core.cluster.check_not_forked().is_err() {
            return; // a forked child: the tasks run in the parent
        }

        let finished = |core: &ProducerCore| {
            core.closing.load(Ordering::Acquire)
                || (core.abandon_transaction(Duration::ZERO) && core.reports.outstanding() == 0)
        };
        if finished(core) {
            core.stop();
            return;
        }

        let mut left = DROPPED.get_or_init(Mutex::default).lock();
        left.retain(|core| core.strong_count() > 0);
        left.push(Arc::downgrade(core));
        drop(left);
        core.reports.set_wanted(false);
        core.flushing.fetch_add(1, Ordering::AcqRel);
        core.notify.notify_one();

        let core = core.clone();
        Task::spawn_on(&core.cluster.handle.clone(), async move {
            let polls = DROP_FLUSH_TIMEOUT.as_millis() / DROP_POLL_INTERVAL.as_millis();
            for _ in 0..polls {
                if finished(&core) {
                    break;
                }
                tokio::time::sleep(DROP_POLL_INTERVAL).await;
            }

            let lost = core.reports.outstanding();
            if lost > 0 && !core.closing.load(Ordering::Acquire) {
                let (client, after) =
                    (core.cluster.cfg.client_id.as_str(), DROP_FLUSH_TIMEOUT.as_secs());
                tracing::warn!(
                    "a producer ({client}) was dropped without flush() or close(), and {lost} of \
                     its records could not be delivered within {after} s"
                );
            }
            core.stop();
        });
    }
}

/// Waits up to `timeout` for producers that were dropped without a flush, then stops them. Returns
/// the number of undelivered records. Call it before the process exits.
pub fn flush_dropped_producers(timeout: Duration) -> usize {
    let left = DROPPED
        .get_or_init(Mutex::default)
        .lock()
        .drain(..)
        .filter_map(|core| core.upgrade())
        .collect::<Vec<_>>();
    let until = Instant::now() + timeout;
    let mut lost = 0;
    for core in left {
        core.abandon_transaction(until.saturating_duration_since(Instant::now()));
        lost +=
            core.reports.wait_settled(i64::MAX, until.saturating_duration_since(Instant::now()));
        core.stop();
    }
    lost
}

impl Producer {
    /// Creates a producer from librdkafka-style properties, without waiting for a broker. An
    /// unknown name or invalid value fails with `INVALID_ARG`.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Producer> {
        Self::with(Config::read(pairs)?)
    }
    pub(crate) fn with(config: Config) -> Result<Producer> {
        let cfg = config.producer()?;
        let cluster = Cluster::new(config.cluster()?)?;
        let limits = BatchLimits {
            bytes: cfg.batch_bytes,
            records: cfg.batch_records,
            record_bytes: cfg.message_bytes_max,
            codec: cfg.codec,
            level: cfg.level,
            transactional: cfg.transaction.is_some(),
        };
        let notify = Arc::new(Notify::new());
        let transaction = cfg
            .transaction
            .clone()
            .map(|cfg| Box::new(SharedTransaction::new(cfg, cluster.clone(), notify.clone())));
        let core = Arc::new(ProducerCore {
            limits,
            topics: Topics::default(),
            mailbox: Mutex::default(),
            notify,
            transaction,
            reports: ReportQueue::new(cfg.queue_records_max, cfg.queue_bytes_max, cfg.only_errors)?,
            metrics: ProducerMetrics::default(),
            flushing: AtomicUsize::new(0),
            closing: AtomicBool::new(false),
            fatal: Mutex::new(None),
            cluster,
            cfg,
        });
        let driver = Driver::new(core.clone());
        core.cluster.spawn(driver.run());
        Ok(Producer(Arc::new(Handle { core, config })))
    }

    /// Queues a record without blocking.
    ///
    /// # Errors
    /// - `QUEUE_FULL`: poll the delivery reports and retry. If you never poll them, flush and
    ///   retry.
    /// - `MSG_SIZE_TOO_LARGE`: the record exceeds `message.max.bytes`.
    /// - `UNKNOWN_PARTITION`, `INVALID_ARG`: the record cannot be sent.
    /// - `STATE`: the producer is closed, or is transactional and has no open transaction.
    /// - The fatal error, if one has stopped the producer.
    ///
    /// A rejected record is not part of an open transaction, which can still commit unless
    /// `wellhead.transaction.strict` is set.
    pub fn send(&self, record: &ProducerRecord<'_>) -> Result<()> {
        self.send_as_of(record, None)
    }

    /// The largest record that `send` accepts (`message.max.bytes`).
    pub fn record_bytes_max(&self) -> usize {
        self.0.core.limits.record_bytes
    }

    /// The current time for [`Self::send_at`], in milliseconds since the Unix epoch.
    pub fn wall_ms(&self) -> i64 {
        self.0.core.cluster.clock.wall_ms()
    }

    /// Like [`Self::send`], with the current time passed in, so that many sends can share one clock
    /// read.
    pub fn send_at(&self, record: &ProducerRecord<'_>, wall_ms: i64) -> Result<()> {
        self.send_as_of(record, Some(wall_ms))
    }

    fn send_as_of(&self, record: &ProducerRecord<'_>, wall_ms: Option<i64>) -> Result<()> {
        let core = &*self.0.core;
        let Some(transaction) = &core.transaction else { return self.append(record, wall_ms) };
        transaction.check_open()?;
        self.append(record, wall_ms).inspect_err(|e| {
            if core.cfg.transaction.as_ref().is_some_and(|cfg| cfg.is_strict) {
                self.fail_batch(e);
            }
            // A commit or abort may have seen this record as outstanding.
            if transaction.check_open().is_err() {
                core.notify.notify_one();
            }
        })
    }

    fn append(&self, record: &ProducerRecord<'_>, wall_ms: Option<i64>) -> Result<()> {
        let core = &*self.0.core;
        if core.closing.load(Ordering::Relaxed) {
            return Err(Error::new(Code::STATE, "the producer is closed"));
        }
        let size = record_bytes(record);
        if size > core.limits.record_bytes {
            return Err(Error::new(
                Code::MSG_SIZE_TOO_LARGE,
                format!(
                    "a record of {size} bytes is larger than message.max.bytes={}",
                    core.limits.record_bytes
                ),
            ));
        }
        if let Some(sent) =
            core.topics.with(record.topic, |topic| self.send_to(topic, record, size, wall_ms))
        {
            return sent;
        }
        let topic = self.new_topic(record.topic)?;
        self.send_to(&topic, record, size, wall_ms)
    }

    fn send_to(
        &self,
        topic: &Arc<Topic>,
        record: &ProducerRecord<'_>,
        size: usize,
        known_ms: Option<i64>,
    ) -> Result<()> {
        let core = &*self.0.core;
        core.reports.admit(size)?;
        // Count first, then check. A commit closes the transaction first, then waits for all
        // counted records. So a concurrent record is either rejected here or part of the commit.
        if let Some(transaction) = &core.transaction {
            transaction.check_open().inspect_err(|_| core.reports.undo_admit(1, size))?;
        }

        let clock = &*core.cluster.clock;
        // A record with its own timestamp and partition needs no clock read.
        let wall = known_ms.or_else(|| (record.timestamp_ms == 0).then(|| clock.wall_ms()));
        let timestamp_ms =
            if record.timestamp_ms == 0 { wall.unwrap_or_default() } else { record.timestamp_ms };
        let wall_ms = || wall.unwrap_or_else(|| clock.wall_ms());

        match topic
            .send(&core.partitioning(), record, size, timestamp_ms, wall_ms, || clock.mono_us())
        {
            Ok(AppendOutcome::Appended | AppendOutcome::AwaitingMetadata) => Ok(()),
            Ok(AppendOutcome::NeedsMetadata) => {
                core.mailbox.lock().new_topics.push(topic.clone());
                core.notify.notify_one();
                Ok(())
            }
            Ok(AppendOutcome::NewBatch(index)) => {
                // Checked once per batch: a forked child has no driver, and must not silently
                // accept records.
                if let Err(e) = core.cluster.check_not_forked() {
                    core.closing.store(true, Ordering::Release);
                    return Err(e);
                }
                core.mailbox.lock().woken.push(index);
                core.notify.notify_one();
                Ok(())
            }
            Err(e) => {
                core.reports.undo_admit(1, size);
                Err(e)
            }
        }
    }

    /// Once per topic; also where a fork and a fatal error are noticed.
    fn new_topic(&self, name: &str) -> Result<Arc<Topic>> {
        let core = &*self.0.core;
        core.cluster.check_not_forked()?;
        if let Some(e) = self.fatal_error() {
            return Err(e);
        }
        if !wellhead_base::ids::topic_name_valid(name) {
            return Err(Error::invalid_arg(format!(
                "\"{name}\" is not a valid topic name: use 1 to 249 characters from a-z A-Z \
                 0-9 . _ -"
            )));
        }
        Ok(core.topics.get_or_add(name))
    }

    /// Waits up to `timeout` for reports, and returns up to `max` of them (one per batch).
    pub fn poll_reports(&self, max: usize, timeout: Duration) -> Vec<DeliveryReport> {
        if self.0.core.cluster.check_not_forked().is_err() {
            return Vec::new();
        }
        self.0.core.reports.poll(max, timeout)
    }
    /// Enables [`Self::take_connection_errors`]. With `at_once`, the producer connects before the
    /// first send.
    pub fn watch_connection_errors(&self, at_once: bool) {
        let listener = Arc::downgrade(&self.0.core);
        self.0.core.cluster.on_connection_error(move |e| {
            if let Some(core) = listener.upgrade() {
                core.reports.push_connection_error(e);
            }
        });
        if at_once {
            self.0.core.cluster.probe();
        }
    }
    /// Returns the `TRANSPORT`, `RESOLVE` and `ALL_BROKERS_DOWN` errors since the last call. Like
    /// reports, they wake `poll_reports` and `event_fd`. Does not block.
    pub fn take_connection_errors(&self) -> Vec<Error> {
        self.0.core.reports.take_connection_errors()
    }
    /// Enables or disables delivery reports. Without them, only `outstanding` and `flush` show
    /// progress.
    pub fn set_reports(&self, wanted: bool) {
        self.0.core.reports.set_wanted(wanted);
    }
    /// Sends all batches now, and waits up to `timeout` until every record sent before this call is
    /// delivered or has failed. Returns 0 then, or else the number of outstanding records.
    ///
    /// Delivery reports are kept. The exception is a producer whose reports were never polled and
    /// have filled the queue: they are then discarded, and failures are logged.
    #[must_use = "a nonzero result means that records are still undelivered"]
    pub fn flush(&self, timeout: Duration) -> usize {
        self.flush_to(self.mark(), timeout)
    }
    /// Marks the records sent so far, for flushing in several steps.
    pub fn mark(&self) -> Mark {
        Mark(self.0.core.cluster.clock.mono_us())
    }
    /// Like [`Self::flush`], for the records sent before `mark`.
    pub fn flush_to(&self, mark: Mark, timeout: Duration) -> usize {
        let core = &*self.0.core;
        if core.cluster.check_not_forked().is_err() {
            return core.reports.outstanding();
        }
        let mut left = core.reports.outstanding();
        if left > 0 {
            let _flush = self.begin_flush();
            left = core.reports.wait_settled(mark.0, timeout);
        }
        if left == 0 {
            core.reports.flushed();
        }
        left
    }
    /// Ignores `linger.ms` until the result is dropped, for a flush whose steps do not wait.
    #[doc(hidden)]
    pub fn begin_flush(&self) -> impl Send + Sync + use<> {
        let core = &self.0.core;
        core.flushing.fetch_add(1, Ordering::AcqRel);
        core.notify.notify_one();
        FlushGuard(Arc::downgrade(core))
    }
    /// Overrides `delivery.report.only.error`. Returns whether it was set.
    #[doc(hidden)]
    pub fn report_successes(&self) -> bool {
        self.0.core.reports.report_successes()
    }
    /// The nonzero tokens whose reports `delivery.report.only.error` has dropped since the last
    /// call, or `None` without that property. The first call starts their collection.
    #[doc(hidden)]
    pub fn take_unreported_tokens(&self) -> Option<Vec<u64>> {
        self.0.core.reports.take_unreported_tokens()
    }
    /// For the async wrapper.
    pub(crate) fn reports(&self) -> &ReportQueue {
        &self.0.core.reports
    }
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.0.core.cluster
    }
    /// Records queued or in flight (reports that wait to be polled are not counted).
    pub fn outstanding(&self) -> usize {
        self.0.core.reports.outstanding()
    }
    /// Records whose reports wait to be polled.
    pub fn reports_waiting(&self) -> usize {
        self.0.core.reports.waiting()
    }
    /// Fails queued records with `PURGE_QUEUE` and in-flight records with `PURGE_INFLIGHT`, as
    /// selected. Does not wait for the reports.
    pub fn purge(&self, queued: bool, in_flight: bool) {
        self.0.core.mailbox.lock().purges.push((queued, in_flight));
        self.0.core.notify.notify_one();
    }
    /// Like [`Self::purge`], but only for records that were never sent, so `PURGE_QUEUE` means that
    /// a record is not in the log.
    #[doc(hidden)]
    pub fn purge_unsent(&self) {
        self.0.core.mailbox.lock().purges_unsent = true;
        self.0.core.notify.notify_one();
    }
    /// A descriptor that is readable while reports are pending. Poll it; do not read or close it.
    pub fn event_fd(&self) -> RawFd {
        self.0.core.reports.fd()
    }
    /// Fetches metadata for one topic or all. Blocks up to `timeout`. It may auto-create the named
    /// topic, unless `allow.auto.create.topics` is false.
    pub fn metadata(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        let cluster = self.0.core.cluster.clone();
        let topic = topic.map(str::to_owned);
        let requested = self.0.core.cluster.block_on(timeout, async move {
            let list: Option<Vec<&str>> = topic.as_deref().map(|t| vec![t]);
            cluster
                .metadata(list.as_deref(), cluster.cfg.auto_create_topics, timeout)
                .await
                .map_err(|e| cluster.without_bootstrap(e, Code::TRANSPORT))
        });
        requested.map_err(|e| self.0.core.cluster.map_unreachable(e))
    }
    /// The error that stopped this producer, if any.
    pub fn fatal_error(&self) -> Option<Error> {
        self.0.core.fatal.lock().clone()
    }
    /// Flushes up to `timeout`, then fails the rest and stops. Further sends return `STATE`.
    /// Reports may still be polled.
    ///
    /// An open transaction is aborted, unless its commit was already requested.
    pub fn close(&self, timeout: Duration) {
        match self.transaction_timeout() {
            // After its timeout, the coordinator aborts the transaction by itself.
            Some(limit) => _ = self.0.core.abandon_transaction(timeout.min(limit)),
            None => _ = self.flush(timeout),
        }
        // The driver would release the directories only after this call has returned.
        let _leases = self.0.core.cluster.take_leases();
        self.0.core.stop();
    }
    /// Sets the SASL PLAIN or SCRAM credentials for future connections.
    pub fn set_credentials(&self, user: &str, password: &str) {
        self.0.core.cluster.set_credentials(user, password);
    }
    /// Sets the OAUTHBEARER token for future connections. Fails with `STATE` for other mechanisms.
    pub fn set_token(&self, token: Token) -> Result<()> {
        self.0.core.cluster.set_token(token)
    }
    /// Returns the producer's statistics and resets their windows. Does not block.
    pub fn stats(&self) -> Stats {
        self.0.core.stats()
    }
    /// That of the next batch, or -1.
    #[doc(hidden)]
    pub fn producer_id(&self) -> i64 {
        self.0.core.metrics.producer_id(0).id
    }
    /// [`Self::stats`] as librdkafka's JSON, with the transaction state. `wall_ms` is the time.
    pub fn stats_json(&self, wall_ms: i64) -> String {
        let transaction = self.shared_transaction().ok().map(SharedTransaction::stats);
        self.stats().json_with("producer", wall_ms, transaction)
    }
    /// Returns the quota throttling events since the last call. Does not block.
    pub fn take_throttled(&self) -> Vec<Throttled> {
        self.0.core.cluster.take_throttled()
    }
    /// Permanently ignores `linger.ms`, for use during shutdown.
    pub fn disable_linger(&self) {
        self.0.core.flushing.fetch_add(1, Ordering::AcqRel);
        self.0.core.notify.notify_one();
    }
    /// Identifies this client's log lines.
    pub fn log_context(&self) -> LogContext {
        self.0.core.cluster.log_context
    }
    /// client.id, or the default.
    pub fn client_id(&self) -> &str {
        &self.0.core.cluster.cfg.client_id
    }
    /// An admin with this producer's configuration.
    pub fn admin(&self) -> Result<crate::Admin> {
        crate::Admin::new(self.0.config.pairs())
    }
}

#[cfg(test)]
mod shutdown_tests;
#[cfg(test)]
mod tests;
