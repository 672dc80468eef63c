//! The producer. Four nouns explain it: the accumulator (open batch of one partition) takes records
//! as they are sent, the sender decides, the sink (outbox of one broker) holds what is under way,
//! the report tells what became of it.

mod accumulator;
mod driver;
mod metrics;
mod reports;
mod sender;
mod shared;
mod topic;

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
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use topic::{AppendOutcome, Topic, Topics};
use wellhead_base::log_context::Speaker;
use wellhead_base::process::PerProcess;
use wellhead_base::{Code, Error, Result};

/// What `send` takes; everything is borrowed and encoded before it returns.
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
    /// Comes back in the delivery report.
    pub token: u64,
}
impl<'a> ProducerRecord<'a> {
    /// A record with neither key nor value, for any partition, now.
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

/// What became of one batch.
#[derive(Clone, Debug)]
pub struct DeliveryReport {
    pub topic: Arc<str>,
    /// -1 when the records never got one.
    pub partition: i32,
    /// The offset of the first record, -1 when not known (an error, acks=0); the following records
    /// have the following offsets.
    pub base_offset: i64,
    /// Of the broker's leader when it was appended; -1 when not known.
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

/// A moment in what a producer sends.
#[derive(Clone, Copy, Debug)]
pub struct Mark(i64);

/// A shared handle. When the last one is dropped the producer goes on by itself until what was sent
/// is delivered, for `FORGOTTEN` at most, and says what was not; the end of the process does not
/// wait for it, unless it calls `finish_forgotten`. Call `flush` or `close`.
#[derive(Clone)]
pub struct Producer(Arc<Handle>);

struct Handle {
    core: Arc<ProducerCore>,
    config: Config,
}

/// How long a producer that nobody has any more tries to deliver what was sent.
const DROP_FLUSH_TIMEOUT: Duration = Duration::from_secs(10);
/// How often it looks whether it is done.
const DROP_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Producers of this process that were dropped with records under way.
static DROPPED: PerProcess<Mutex<Vec<Weak<ProducerCore>>>> = PerProcess::new();

impl Drop for Handle {
    fn drop(&mut self) {
        let core = &self.core;
        if core.cluster.check_not_forked().is_err() {
            return; // the parent's, and its tasks are not here
        }
        if core.closing.load(Ordering::Acquire) || core.reports.outstanding() == 0 {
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
        core.cluster.handle.clone().spawn(async move {
            let polls = DROP_FLUSH_TIMEOUT.as_millis() / DROP_POLL_INTERVAL.as_millis();
            for _ in 0..polls {
                if core.reports.outstanding() == 0 || core.closing.load(Ordering::Acquire) {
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

/// Waits up to `timeout` for what producers still send that were dropped without a flush, and ends
/// them. Gives the records that were not delivered: for a program that ends.
pub fn finish_forgotten(timeout: Duration) -> usize {
    let left = DROPPED
        .get_or_init(Mutex::default)
        .lock()
        .drain(..)
        .filter_map(|core| core.upgrade())
        .collect::<Vec<_>>();
    let until = Instant::now() + timeout;
    let mut lost = 0;
    for core in left {
        lost +=
            core.reports.wait_settled(i64::MAX, until.saturating_duration_since(Instant::now()));
        core.stop();
    }
    lost
}

impl Producer {
    /// Reads librdkafka's property names; an unknown name or a wrong value is `INVALID_ARG`. Does
    /// not wait for a broker.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Producer> {
        Self::with(Config::read(pairs)?)
    }
    fn with(config: Config) -> Result<Producer> {
        let cfg = config.producer()?;
        let cluster = Cluster::new(config.cluster()?)?;
        let limits = BatchLimits {
            bytes: cfg.batch_bytes,
            records: cfg.batch_records,
            record_bytes: cfg.message_bytes_max,
            codec: cfg.codec,
            level: cfg.level,
        };
        let core = Arc::new(ProducerCore {
            limits,
            topics: Topics::default(),
            mailbox: Mutex::default(),
            notify: Notify::new(),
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

    /// Queues a record. Never blocks. `QUEUE_FULL`: try again after reports were polled, or, in a
    /// program that never polls them, after a flush. `MSG_SIZE_TOO_LARGE`: larger than
    /// message.max.bytes. `UNKNOWN_PARTITION`, `INVALID_ARG`: this record cannot be sent. After a
    /// fatal error: that error.
    pub fn send(&self, record: &ProducerRecord<'_>) -> Result<()> {
        self.send_as_of(record, None)
    }

    /// message.max.bytes: a record that takes more is refused by `send`.
    pub fn record_bytes_max(&self) -> usize {
        self.0.core.limits.record_bytes
    }

    /// What the wall clock says, for `send_at`: milliseconds since the Unix epoch.
    pub fn wall_ms(&self) -> i64 {
        self.0.core.cluster.clock.wall_ms()
    }

    /// As `send`, at a time that the caller has just asked for: whoever sends many records at once
    /// asks once.
    pub fn send_at(&self, record: &ProducerRecord<'_>, wall_ms: i64) -> Result<()> {
        self.send_as_of(record, Some(wall_ms))
    }

    fn send_as_of(&self, record: &ProducerRecord<'_>, wall_ms: Option<i64>) -> Result<()> {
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
        let clock = &*core.cluster.clock;
        // A record with a time and a place of its own costs no look at a clock.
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
                // Once per batch: a child of a fork has no driver, and must not go on as if its
                // records were on their way.
                if let Err(e) = core.cluster.check_not_forked() {
                    core.closing.store(true, Ordering::Release);
                    return Err(e);
                }
                core.mailbox.lock().woken.push(index);
                core.notify.notify_one();
                Ok(())
            }
            Err(e) => {
                core.reports.undo_admit(size);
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
                "\"{name}\" is not a topic's name: 1 to 249 of a-z A-Z 0-9 . _ -"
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
    /// From now on brokers that cannot be reached are told of by `take_troubles`. With `at_once`
    /// also before anything is sent.
    pub fn watch_troubles(&self, at_once: bool) {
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
    /// What went wrong since the last call and belongs to no record: TRANSPORT, RESOLVE,
    /// ALL_BROKERS_DOWN. They wake `poll_reports` and the descriptor as reports do. Does not block.
    pub fn take_troubles(&self) -> Vec<Error> {
        self.0.core.reports.take_connection_errors()
    }
    /// With false, reports are dropped as they come; then only `outstanding` and `flush` tell of
    /// delivery.
    pub fn set_reports(&self, wanted: bool) {
        self.0.core.reports.set_wanted(wanted);
    }
    /// Sends what lingers and waits up to `timeout` until all that was sent before the call is
    /// delivered or failed. Returns 0 then, else the records still under way. What other threads
    /// send meanwhile is not waited for. Reports are not consumed; but where none was ever polled
    /// and `send` was refused for them, they make room now, and failures among them go to the log.
    #[must_use = "what is still under way is not delivered yet"]
    pub fn flush(&self, timeout: Duration) -> usize {
        self.flush_to(self.mark(), timeout)
    }
    /// What was sent up to now, for a flush in several steps.
    pub fn mark(&self) -> Mark {
        Mark(self.0.core.cluster.clock.mono_us())
    }
    /// As `flush`, for what was sent before the mark was taken.
    pub fn flush_to(&self, mark: Mark, timeout: Duration) -> usize {
        let core = &*self.0.core;
        if core.cluster.check_not_forked().is_err() {
            return core.reports.outstanding();
        }
        let mut left = core.reports.outstanding();
        if left > 0 {
            core.flushing.fetch_add(1, Ordering::AcqRel);
            core.notify.notify_one();
            left = core.reports.wait_settled(mark.0, timeout);
            core.flushing.fetch_sub(1, Ordering::AcqRel);
        }
        if left == 0 {
            core.reports.flushed();
        }
        left
    }
    /// What the other way to wait (`aio`) needs: the reports, and who is told of room.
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
    /// Fails what is queued (`PURGE_QUEUE`) and, when asked, what is in flight (`PURGE_INFLIGHT`).
    /// Does not wait for the reports.
    pub fn purge(&self, queued: bool, in_flight: bool) {
        self.0.core.mailbox.lock().purges.push((queued, in_flight));
        self.0.core.notify.notify_one();
    }
    /// Readable while reports wait. Poll it; do not read or close it.
    pub fn event_fd(&self) -> RawFd {
        self.0.core.reports.fd()
    }
    /// Asks the cluster: one topic, or all of them. Blocks up to `timeout`. A topic that is asked
    /// for by name and does not exist is made where the broker allows that, unless
    /// allow.auto.create.topics is false.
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
    pub fn close(&self, timeout: Duration) {
        let _ = self.flush(timeout);
        self.0.core.stop();
    }
    /// What this client logs in with from the next connection on, if it logs in by a password (SASL
    /// PLAIN and SCRAM).
    pub fn set_credentials(&self, user: &str, password: &str) {
        self.0.core.cluster.set_credentials(user, password);
    }
    /// The token that it shows from the next connection on (SASL OAUTHBEARER). STATE: it does not
    /// log in that way.
    pub fn set_token(&self, token: Token) -> Result<()> {
        self.0.core.cluster.set_token(token)
    }
    /// What this producer can tell about itself; begins new windows. Does not block.
    pub fn stats(&self) -> Stats {
        self.0.core.stats()
    }
    /// What brokers told of quotas since the last call: how long they made this producer wait. Does
    /// not block.
    pub fn take_throttled(&self) -> Vec<Throttled> {
        self.0.core.cluster.take_throttled()
    }
    /// From now on nothing lingers: the program ends.
    pub fn hurry(&self) {
        self.0.core.flushing.fetch_add(1, Ordering::AcqRel);
        self.0.core.notify.notify_one();
    }
    /// Whom its log lines are about.
    pub fn speaker(&self) -> Speaker {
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
