//! The share consumer (KIP-932, Kafka's `KafkaShareConsumer`), which uses topics as job queues.
//!
//! This file has the public API. `state` is the state machine, without I/O, and `driver` has the
//! tasks that send its requests. `pool` is the worker pool.

mod acknowledgements;
mod acquired;
mod driver;
mod job;
mod pool;
mod session;
mod state;
mod types;

pub use job::{Job, JobId, JobOutcome, PoolEvent};
pub use pool::WorkerPool;
pub use types::{AcknowledgeResult, AcknowledgeType, ShareBatch, ShareEvent, ShareRecord};

use crate::cluster::Cluster;
use crate::config::Config;
use crate::security::Token;
use crate::types::TopicPartition;
use driver::Shared;
use state::ShareState;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wellhead_base::lock::MutexGuard;
use wellhead_base::log_context::LogContext;
use wellhead_base::{Code, Error, Result};

/// How long a dropped consumer tries to send its acknowledgements and leave its group.
const DROP_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads records as a member of a share group. The broker locks each record for one member, and
/// delivers it again unless that member accepts or rejects it in time.
///
/// With `share.acknowledgement.mode=implicit`, the default, each `poll` or `commit` accepts all
/// earlier records that have no other acknowledgement. That suits one worker. Clones share one
/// client, so concurrent workers need `explicit`, where nothing is accepted automatically.
///
/// Closing or dropping the consumer releases unacknowledged records in both modes.
#[derive(Clone)]
pub struct ShareConsumer {
    handle: Arc<Handle>,
}

/// Closes the consumer in the background when its last clone is dropped.
struct Handle(Arc<Shared>);

impl Drop for Handle {
    fn drop(&mut self) {
        if self.0.cluster.check_not_forked().is_ok() && self.0.begin_close() {
            let shared = self.0.clone();
            self.0.cluster.spawn(async move {
                // `stop` logs the acknowledgements that did not complete.
                let _ = tokio::time::timeout(DROP_TIMEOUT, shared.drained()).await;
                shared.stop();
            });
        }
    }
}

impl ShareConsumer {
    /// Creates a consumer from client properties, which must include `group.id`. Does not block.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<ShareConsumer> {
        let shared = Shared::start(&Config::read(pairs)?)?;
        Ok(ShareConsumer { handle: Arc::new(Handle(shared)) })
    }

    /// Joins the group and replaces the subscription. Share groups do not support patterns. Does
    /// not block.
    pub fn subscribe(&self, topics: &[&str]) -> Result<()> {
        self.update(|s, now| s.subscribe(topics, now))
    }
    /// Leaves the group. Records that were already polled can still be acknowledged.
    pub fn unsubscribe(&self) -> Result<()> {
        self.subscribe(&[])
    }
    pub fn subscription(&self) -> Vec<String> {
        self.shared().state.lock().subscription.clone()
    }
    /// The partitions that this member fetches from. Other members may share them.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.shared().state.lock().assignment()
    }

    /// Waits up to `timeout` for events, and returns as soon as there are any, with at most
    /// `max_records` records in total. Records are acquired only on demand, so request no more than
    /// can be processed within [`Self::lock_timeout`]. Errors never come together with records.
    ///
    /// On a Wellhead queue, the locks are renewed for up to `max.poll.interval.ms` without
    /// progress. If the previous poll ended before its records arrived and they were released, this
    /// one may wait up to a second, whatever its timeout.
    ///
    /// Fails without a subscription, after `close`, and after a fatal error.
    pub fn poll(&self, max_records: usize, timeout: Duration) -> Result<Vec<ShareEvent>> {
        let mut s = self.lock_open()?;
        s.acknowledge_implicitly(self.cluster().now_ms());
        let grace_ms = s.take_poll_grace(self.cluster().now_ms());
        let timeout = timeout.max(Duration::from_millis(grace_ms as u64));
        let polled = self.wait_for(s, timeout, |s| self.try_poll(s, max_records));
        polled.unwrap_or(Ok(Vec::new()))
    }
    /// The minimum timeout of the next poll, for a binding that does its own waiting.
    #[doc(hidden)]
    pub fn take_poll_grace(&self) -> Result<Duration> {
        self.update(|s, now| Ok(Duration::from_millis(s.take_poll_grace(now) as u64)))
    }
    /// The async form of `poll`, without a timeout. It holds no records while it waits.
    pub(crate) async fn next_events(&self, max_records: usize) -> Result<Vec<ShareEvent>> {
        self.lock_open()?.acknowledge_implicitly(self.cluster().now_ms());
        self.shared().until(|s| self.try_poll(s, max_records)).await
    }
    fn try_poll(&self, s: &mut ShareState, max_records: usize) -> Option<Result<Vec<ShareEvent>>> {
        let polled = s.poll(max_records, self.cluster().now_ms());
        if s.is_idle() {
            self.shared().fd.clear();
        }
        Some(polled).filter(|p| !p.as_ref().is_ok_and(Vec::is_empty))
    }
    /// Returns pending errors and acknowledgement results, also after `close`. Does not block,
    /// acquire records or accept any.
    pub fn take_events(&self) -> Vec<ShareEvent> {
        self.shared().state.lock().take_events()
    }

    /// Marks a record as processed. See [`Self::acknowledge`] for errors.
    pub fn accept(&self, record: &ShareRecord<'_>) -> Result<()> {
        self.acknowledge(record.batch.id(), [(record.offset, AcknowledgeType::Accept)], None)
    }
    /// Returns a record to the queue for another attempt.
    pub fn release(&self, record: &ShareRecord<'_>) -> Result<()> {
        self.acknowledge(record.batch.id(), [(record.offset, AcknowledgeType::Release)], None)
    }
    /// Gives up on a record. A Wellhead broker adds `reason` to its dead letter.
    pub fn reject(&self, record: &ShareRecord<'_>, reason: &str) -> Result<()> {
        let verdict = (record.offset, AcknowledgeType::Reject);
        self.acknowledge(record.batch.id(), [verdict], Some(reason))
    }
    /// Restarts a record's lock timeout (KIP-1222). The record still needs an acknowledgement.
    pub fn renew(&self, record: &ShareRecord<'_>) -> Result<()> {
        self.acknowledge(record.batch.id(), [(record.offset, AcknowledgeType::Renew)], None)
    }
    /// Acknowledges records, by offset, of the batch with this [`ShareBatch::id`]. `reason` applies
    /// to rejected and released ones, and is truncated to 512 bytes. Does not block.
    ///
    /// The acknowledgements are sent in the background. One that fails, as after its lock expired,
    /// is logged and reported by both [`ShareEvent::Acknowledged`] and [`Self::commit`].
    ///
    /// The call itself fails with `STATE` for a record that is already acknowledged, and with
    /// `UNSUPPORTED_FEATURE` if the broker cannot renew locks. The other verdicts still apply.
    pub fn acknowledge(
        &self,
        batch_id: u64,
        verdicts: impl IntoIterator<Item = (i64, AcknowledgeType)>,
        reason: Option<&str>,
    ) -> Result<()> {
        let reason = reason.and_then(acknowledgements::bounded_reason);
        // The iterator is the application's code, so it must not run under the lock.
        let mut verdicts = verdicts.into_iter();
        let Some(first) = verdicts.next() else { return Ok(()) };
        let rest: Vec<_> = verdicts.collect();
        self.update(|s, now| {
            let mut result = Ok(());
            for (offset, kind) in std::iter::once(first).chain(rest) {
                result = result.and(s.acknowledge(batch_id, offset, kind, reason.as_ref(), now));
            }
            result
        })
    }
    /// Like [`Self::acknowledge`], for the latest delivery of the record at `offset`.
    pub fn acknowledge_offset(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        kind: AcknowledgeType,
        reason: Option<&str>,
    ) -> Result<()> {
        let batch_id = self.lock_open()?.find_batch(topic, partition, offset)?;
        self.acknowledge(batch_id, [(offset, kind)], reason)
    }
    /// Releases a record that a binding could not pass on. On a queue, this costs no attempt.
    #[doc(hidden)]
    pub fn release_unprocessed(&self, batch_id: u64, offset: i64) -> Result<()> {
        self.update(|s, now| {
            s.release_unprocessed(batch_id, offset, now);
            Ok(())
        })
    }
    /// Releases all polled records that have no acknowledgement. In implicit mode, call it after a
    /// processing error, so that the next poll does not accept them.
    pub fn release_unacknowledged(&self) -> Result<()> {
        self.update(|s, now| {
            s.release_delivered(now);
            Ok(())
        })
    }

    /// Waits until the brokers have responded to all acknowledgements so far. Returns a result for
    /// each partition with acknowledgements since the previous commit of any clone.
    ///
    /// After `TIMED_OUT` the acknowledgements continue, and the next commit has their results.
    pub fn commit(&self, timeout: Duration) -> Result<Vec<(TopicPartition, Result<()>)>> {
        let mut s = self.lock_open()?;
        let commit = s.begin_commit(self.cluster().now_ms());
        self.wait_for(s, timeout, |s| s.finish_commit(commit)).ok_or_else(|| {
            Error::new(Code::TIMED_OUT, "the commit timed out and continues in the background")
        })
    }
    /// The async form of `commit`.
    pub(crate) async fn commit_results(&self) -> Result<Vec<(TopicPartition, Result<()>)>> {
        let commit = self.update(|s, now| Ok(s.begin_commit(now)))?;
        Ok(self.shared().until(|s| s.finish_commit(commit)).await)
    }
    /// Like [`Self::commit`], but fails if any partition failed.
    pub fn commit_all(&self, timeout: Duration) -> Result<()> {
        self.commit(timeout)?.into_iter().try_for_each(|(_, result)| result)
    }
    /// Starts a commit without waiting. Its results are events.
    pub fn commit_async(&self) -> Result<()> {
        self.update(|s, now| Ok(s.begin_commit(now))).map(drop)
    }
    /// If true, successful acknowledgements are events too, except renewals. By default only
    /// failed ones are.
    pub fn set_acknowledgement_events(&self, wanted: bool) {
        self.shared().state.lock().reports.include_successes = wanted;
    }

    /// Sends pending acknowledgements, releases all other records and leaves the group. It accepts
    /// nothing, so in implicit mode commit first. Blocks up to `timeout`. Idempotent.
    ///
    /// Fails if an acknowledgement failed and no poll or commit has reported that.
    pub fn close(&self, timeout: Duration) -> Result<()> {
        self.cluster().check_not_forked()?;
        if !self.shared().begin_close() {
            return Ok(());
        }
        let shared = self.handle.0.clone();
        let drained = self.cluster().block_on(timeout, async move {
            shared.drained().await;
            Ok(())
        });
        self.shared().stop();
        self.shared().state.lock().reports.unreported_failure.take().map_or(drained, Err)
    }
    pub fn is_closed(&self) -> bool {
        self.shared().state.lock().closed
    }

    /// The group's `share.record.lock.duration.ms`. None before the first fetch.
    pub fn lock_timeout(&self) -> Option<Duration> {
        self.shared().state.lock().lock_timeout_ms.map(|ms| Duration::from_millis(ms as u64))
    }
    /// Whether `share.acknowledgement.mode` is `explicit`.
    pub fn is_explicit(&self) -> bool {
        self.shared().cfg.explicit
    }
    /// A descriptor that becomes readable, after an empty poll, when it is time to poll again. That
    /// poll may be empty too. Do not read or close the descriptor.
    pub fn event_fd(&self) -> RawFd {
        self.shared().fd.raw()
    }
    pub fn member_id(&self) -> &str {
        &self.shared().cfg.member_id
    }
    pub fn fatal_error(&self) -> Option<Error> {
        self.shared().state.lock().fatal.clone()
    }
    /// Sets the SASL PLAIN or SCRAM credentials for future connections.
    pub fn set_credentials(&self, user: &str, password: &str) {
        self.cluster().set_credentials(user, password);
    }
    /// Sets the OAUTHBEARER token for future connections. Fails with `STATE` for other mechanisms.
    pub fn set_token(&self, token: Token) -> Result<()> {
        self.cluster().set_token(token)
    }
    /// Identifies this client's log lines.
    pub fn log_context(&self) -> LogContext {
        self.cluster().log_context
    }
    pub fn client_id(&self) -> &str {
        &self.cluster().cfg.client_id
    }

    fn shared(&self) -> &Shared {
        &self.handle.0
    }
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.shared().cluster
    }
    fn lock_open(&self) -> Result<MutexGuard<'_, ShareState>> {
        self.cluster().check_not_forked()?;
        let s = self.shared().state.lock();
        if s.closed { Err(state::closed()) } else { Ok(s) }
    }
    fn update<T>(&self, change: impl FnOnce(&mut ShareState, i64) -> Result<T>) -> Result<T> {
        self.cluster().check_not_forked()?;
        self.shared().update(|s, now| if s.closed { Err(state::closed()) } else { change(s, now) })
    }
    /// Repeats `attempt` after each change, until it succeeds or the timeout passes.
    fn wait_for<T>(
        &self,
        mut s: MutexGuard<'_, ShareState>,
        timeout: Duration,
        mut attempt: impl FnMut(&mut ShareState) -> Option<T>,
    ) -> Option<T> {
        let shared = self.shared();
        // An overflowing timeout means no timeout.
        let (deadline, mut timed_out) = (Instant::now().checked_add(timeout), timeout.is_zero());
        loop {
            let found = attempt(&mut s);
            shared.notify(&mut s);
            if found.is_some() || timed_out {
                return found;
            }
            match deadline {
                Some(at) => timed_out = shared.changed.wait_until(&mut s, at).timed_out(),
                None => shared.changed.wait(&mut s),
            }
        }
    }
}
