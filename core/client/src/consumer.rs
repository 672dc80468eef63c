//! The consumer (Kafka's `KafkaConsumer`). This file has subscription, assignment and shutdown;
//! `poll` and `offsets` have the rest of the public API.
//!
//! `state` is the state machine, without I/O. Three kinds of tasks drive it: one fetcher per broker
//! (`fetch`), the group protocol (`group`), and metadata refresh, offset lookup and auto-commit
//! (`background`). They share `Inner`, whose state mutex is never held across an await.

mod background;
mod balance;
mod borrowed_batch;
mod commit_queue;
mod cursor;
mod encode;
mod epoch_history;
mod fetch;
mod group;
mod inner;
mod legacy;
mod membership;
pub(crate) mod missing;
mod offsets;
mod poll;
mod queue;
pub(crate) mod records;
mod session;
mod state;
pub(crate) mod subscription;
mod transaction_gate;
pub(crate) mod transactional;

pub use crate::types::GroupMetadata;
pub use borrowed_batch::BorrowedBatch;
pub use records::{RecordRef, RecordSet};
pub use state::{Done, Ready};
#[doc(hidden)]
pub use transaction_gate::{AtomicWrite, Released, TransactionGate};

use crate::admin::Admin;
use crate::cluster::Cluster;
use crate::config::Config;
use crate::security::Token;
use crate::stats::{Stats, Throttled};
use crate::types::{TopicPartition, TopicPartitionOffset};
use inner::{Inner, lock};
use state::ConsumerState;
use std::collections::BTreeSet;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use wellhead_base::lock::MutexGuard;
use wellhead_base::log_context::LogContext;
use wellhead_base::{Code, Error, Result};
use wellhead_net::WakeFd;

/// An item returned by [`Consumer::poll`].
#[derive(Debug)]
pub enum Event {
    Records(RecordSet),
    /// The end of the partition was reached at `offset` (enable.partition.eof).
    PartitionEof {
        topic: Arc<str>,
        partition: i32,
        offset: i64,
    },
    /// Only with `set_rebalance_events(true)`: the application must call assign (or
    /// incremental_assign).
    Assign(Vec<TopicPartitionOffset>),
    /// Only with `set_rebalance_events(true)`: the application must call unassign (or
    /// incremental_unassign).
    Revoke {
        partitions: Vec<TopicPartitionOffset>,
        lost: bool,
    },
    /// The outcome of an asynchronous or automatic commit.
    Committed {
        error: Option<Error>,
        offsets: Vec<TopicPartitionOffset>,
    },
    Error(Error),
}

/// How long a dropped consumer tries to leave its group.
const DROP_LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Stops the tasks when the last handle is dropped. It first leaves the group in the background, so
/// that a replacement, such as a rerun notebook cell, need not wait for the session timeout. It
/// does not commit, because an error may have interrupted processing.
struct Handle {
    inner: Arc<Inner>,
    config: Config,
}
impl Drop for Handle {
    fn drop(&mut self) {
        let inner = &self.inner;
        if inner.cluster.check_not_forked().is_err() {
            return; // a forked child: the tasks run in the parent
        }
        let member = !inner.membership().member_id.is_empty();
        if !member || std::mem::replace(&mut lock(inner).closed, true) {
            return stop(inner);
        }
        inner.notify_tasks();
        let last = inner.clone();
        inner.cluster.spawn(async move {
            // If the coordinator is unreachable, the session timeout removes the member.
            let _ = tokio::time::timeout(
                DROP_LEAVE_TIMEOUT,
                commit_and_leave(&last, false, DROP_LEAVE_TIMEOUT),
            )
            .await;
            stop(&last);
        });
    }
}

/// Waits for pending commits, then leaves the group. `commits` adds a final auto-commit.
async fn commit_and_leave(inner: &Arc<Inner>, commits: bool, timeout: Duration) {
    let Some(group) = &inner.cfg.group_id else { return };
    inner.set_close_deadline(timeout);
    inner.commits_done(timeout).await;
    if commits && inner.cfg.auto_commit {
        inner.commit_last(timeout).await;
    }
    group::leave(
        inner,
        group,
        if commits { "the consumer closed" } else { "the consumer closed without committing" },
    )
    .await;
}

fn stop(inner: &Inner) {
    lock(inner).closed = true;
    inner.notify_tasks();
    inner.wake_application();
    for t in inner.tasks.lock().drain(..) {
        t.abort();
    }
    inner.cluster.close();
}

/// Reads records from topics. Clones share one client. It is thread-safe, but records are ordered
/// only if a single thread polls.
#[derive(Clone)]
pub struct Consumer {
    handle: Arc<Handle>,
}

impl Consumer {
    /// Creates a consumer from librdkafka-style properties. Without `group.id` it can assign
    /// partitions, but cannot subscribe or commit.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Consumer> {
        Self::with(Config::read(pairs)?)
    }
    /// Not generic, or every crate that makes a consumer would compile its tasks again.
    pub(crate) fn with(config: Config) -> Result<Consumer> {
        let cfg = config.consumer()?;
        let cluster = Cluster::new(config.cluster()?)?;
        let fd = WakeFd::new().map_err(|e| {
            Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot create an event descriptor: {e}"))
        })?;
        let state = ConsumerState::new(&cfg, cluster.now_ms());
        let inner = Arc::new(Inner::new(cluster, cfg, state, fd));
        let listener = Arc::downgrade(&inner);
        inner.cluster.on_connection_error(move |e| {
            if let Some(inner) = listener.upgrade() {
                inner.push(Event::Error(e));
            }
        });
        let mut tasks = vec![inner.cluster.spawn(fetch::run(inner.clone()))];
        tasks.push(inner.cluster.spawn(background::run(inner.clone())));
        if let Some(group) = inner.cfg.group_id.clone() {
            tasks.push(inner.cluster.spawn(group::run(inner.clone(), group)));
        }
        *inner.tasks.lock() = tasks;
        Ok(Consumer { handle: Arc::new(Handle { inner, config }) })
    }

    fn inner(&self) -> &Arc<Inner> {
        &self.handle.inner
    }
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.handle.inner.cluster
    }
    fn lock_open(&self) -> Result<MutexGuard<'_, ConsumerState>> {
        self.inner().cluster.check_not_forked()?;
        let s = lock(self.inner());
        if s.closed { Err(Error::new(Code::STATE, "the consumer is closed")) } else { Ok(s) }
    }

    /// Like `lock_open`, but also fails after a fatal error, such as a fenced `group.instance.id`.
    fn lock_member(&self) -> Result<MutexGuard<'_, ConsumerState>> {
        let s = self.lock_open()?;
        match &s.fatal {
            Some(e) => Err(e.clone()),
            None => Ok(s),
        }
    }

    /// Joins the group and replaces the subscription. A name that starts with `^` is a regular
    /// expression. No further records of removed topics are returned. Does not block.
    pub fn subscribe(&self, topics: &[&str]) -> Result<()> {
        if self.inner().cfg.group_id.is_none() {
            return Err(Error::new(
                Code::UNKNOWN_GROUP,
                "group.id is not set: subscribing needs a group",
            ));
        }
        let mut s = self.lock_member()?;
        s.subscribe(topics)?;
        s.last_poll_ms = self.inner().cluster.now_ms();
        drop(s);
        self.inner().notify_tasks();
        self.inner().request_metadata();
        Ok(())
    }
    /// Installs an assignor. Call it once, before subscribing.
    #[doc(hidden)]
    pub fn set_custom_assignor(&self, assignor: Arc<dyn crate::assignor::CustomAssignor>) {
        self.inner().custom_assignor.get_or_init(|| assignor);
    }
    /// Rejoins the group with the same subscription (KIP-568).
    #[doc(hidden)]
    pub fn enforce_rebalance(&self) -> Result<()> {
        self.lock_member()?.subscription.version += 1;
        self.inner().notify_tasks();
        Ok(())
    }
    /// Leaves the group and revokes its assignment.
    pub fn unsubscribe(&self) -> Result<()> {
        self.lock_open()?.subscribe(&[])?;
        self.inner().notify_tasks();
        Ok(())
    }
    pub fn subscription(&self) -> Vec<String> {
        lock(self.inner()).subscription.topics.clone()
    }

    /// Changes the assignment, which also acknowledges a pending rebalance.
    fn reassign(&self, change: impl FnOnce(&mut ConsumerState) -> Result<()>) -> Result<()> {
        let mut s = self.lock_open()?;
        change(&mut s)?;
        let left = s.acknowledge_rebalance();
        drop(s);
        if !left.is_empty() {
            self.inner().begin_commit(left);
        }
        self.inner().notify_tasks();
        self.inner().request_metadata();
        Ok(())
    }
    /// Replaces the assignment. Offsets may be `OFFSET_*` constants. `OFFSET_INVALID` starts at the
    /// committed offset, or else applies `auto.offset.reset`.
    pub fn assign(&self, partitions: &[TopicPartitionOffset]) -> Result<()> {
        check(partitions)?;
        self.reassign(|s| {
            s.assign(partitions);
            Ok(())
        })
    }
    pub fn unassign(&self) -> Result<()> {
        self.reassign(|s| {
            s.unassign(&s.assignment());
            Ok(())
        })
    }
    pub fn incremental_assign(&self, partitions: &[TopicPartitionOffset]) -> Result<()> {
        check(partitions)?;
        self.reassign(|s| s.add(partitions))
    }
    pub fn incremental_unassign(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.reassign(|s| {
            s.check_assigned(partitions)?;
            s.unassign(partitions);
            Ok(())
        })
    }
    pub fn assignment(&self) -> Vec<TopicPartition> {
        lock(self.inner()).assignment()
    }
    /// The assignment with its original start offsets. See [`Self::position`] for the current ones.
    pub fn assigned(&self) -> Vec<TopicPartitionOffset> {
        lock(self.inner()).assigned()
    }
    /// Whether the assignment was lost without a chance to commit, by session expiry or fencing.
    pub fn assignment_lost(&self) -> bool {
        lock(self.inner()).assignment_lost
    }
    /// `NONE`, `EAGER` or `COOPERATIVE`.
    pub fn rebalance_protocol(&self) -> &'static str {
        if self.inner().membership().outside_generation() {
            "NONE"
        } else if self.inner().cooperative.load(Ordering::Acquire) {
            "COOPERATIVE"
        } else {
            "EAGER"
        }
    }
    /// If true, `poll` returns `Assign` and `Revoke` events, and rebalances wait for the
    /// application to apply them. By default the consumer applies them itself.
    pub fn set_rebalance_events(&self, wanted: bool) {
        lock(self.inner()).rebalance_events = wanted;
    }
    /// Makes `poll` return commit markers as records, for a [`TransactionGate`] that removes them.
    /// Call it before the first assignment.
    #[doc(hidden)]
    pub fn deliver_markers(&self) {
        lock(self.inner()).delivers_markers = true;
    }
    /// Applies an `Assign` or `Revoke` event, unless the application already has.
    pub(crate) fn apply_default_rebalance(&self, event: &Event) -> Result<()> {
        if !lock(self.inner()).rebalance_pending {
            return Ok(());
        }
        let cooperative = self.inner().cooperative.load(Ordering::Acquire);
        match event {
            Event::Assign(partitions) if cooperative => self.incremental_assign(partitions),
            Event::Assign(partitions) => self.assign(partitions),
            Event::Revoke { partitions, .. } if cooperative => self.incremental_unassign(
                &partitions.iter().map(TopicPartitionOffset::tp).collect::<Vec<_>>(),
            ),
            Event::Revoke { .. } => self.unassign(),
            _ => Ok(()),
        }
    }

    /// Continues from `offset`, which may be an `OFFSET_*` constant. Prefetched records and
    /// in-flight fetches are discarded.
    ///
    /// Does not block; the timeout exists only to match librdkafka. An invalid offset is reported
    /// by the next fetch.
    pub fn seek(&self, partition: &TopicPartition, offset: i64, _timeout: Duration) -> Result<()> {
        let sought = self.lock_open()?.seek(partition, offset);
        // Like librdkafka, distinguish an unknown topic from an unassigned partition.
        let known = || self.inner().cluster.topic(&partition.topic).is_some();
        sought.map_err(|e| {
            if e.code == Code::STATE && !known() {
                Error::new(Code::UNKNOWN_PARTITION, e.message())
            } else {
                e
            }
        })?;
        self.inner().notify_tasks();
        Ok(())
    }
    /// Pauses partitions until [`Self::resume`]. They need not be assigned yet, and stay paused
    /// across rebalances and `assign`.
    pub fn pause(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.lock_open()?.pause(partitions);
        Ok(())
    }
    pub fn resume(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.lock_open()?.resume(partitions);
        self.inner().notify_tasks();
        Ok(())
    }
    /// The assigned partitions that are paused.
    pub fn paused(&self) -> Vec<TopicPartition> {
        lock(self.inner()).paused()
    }
    /// The partitions stopped by an error that `Event::Error` reported: a corrupt record, or no
    /// offset with `auto.offset.reset=error`. Seek to the returned offset to continue; it is
    /// `OFFSET_INVALID` if unknown.
    pub fn halted(&self) -> Vec<TopicPartitionOffset> {
        lock(self.inner()).halted()
    }

    /// The membership for `Producer::send_offsets_to_transaction`; None without a group. Call it
    /// once per transaction, after reading the positions.
    ///
    /// If a rebalance took partitions away after records were polled, and the application did not
    /// unassign them itself, the generation is -2 until the next poll. That fails the transaction.
    pub fn group_metadata(&self) -> Option<GroupMetadata> {
        let group_id = self.inner().cfg.group_id.clone()?;
        self.register_for_transactions();
        let m = self.inner().membership();
        // In this order: a revocation precedes the generation that reassigns its partitions.
        let stale = self.lock_open().is_ok_and(|mut s| s.check_stale(m.outside_generation()));
        Some(GroupMetadata {
            group_id,
            generation_id: if stale { GroupMetadata::STALE_GENERATION } else { m.generation },
            member_id: m.member_id,
            group_instance_id: self.inner().cfg.instance_id.clone(),
        })
    }
    /// "" before the first join.
    pub fn member_id(&self) -> String {
        self.inner().membership().member_id
    }
    /// A descriptor that is readable while events are pending. Poll it; do not read or close it.
    pub fn event_fd(&self) -> RawFd {
        self.inner().fd.raw()
    }
    pub fn fatal_error(&self) -> Option<Error> {
        lock(self.inner()).fatal.clone()
    }
    /// Sets the SASL PLAIN or SCRAM credentials for future connections.
    pub fn set_credentials(&self, user: &str, password: &str) {
        self.inner().cluster.set_credentials(user, password);
    }
    /// Sets the OAUTHBEARER token for future connections. Fails with `STATE` for other mechanisms.
    pub fn set_token(&self, token: Token) -> Result<()> {
        self.inner().cluster.set_token(token)
    }
    /// Commits the stored offsets (with `enable.auto.commit`), leaves the group and stops. Blocks
    /// up to `timeout`. Idempotent.
    ///
    /// The commit waits for a running rebalance for half of `timeout`, and at most 10 s. If it
    /// fails, that is logged and reported by [`Self::last_events`].
    pub fn close(&self, timeout: Duration) -> Result<()> {
        self.end(timeout, true)
    }
    /// Marks the records last taken with `Done::Back` as unprocessed, so that `close` does not
    /// commit them.
    pub fn work_failed(&self) {
        lock(self.inner()).processing_failed();
    }
    /// Like [`Self::close`], without the final commit. Use it after a processing error, so that the
    /// uncommitted records are consumed again.
    pub fn close_without_commit(&self, timeout: Duration) -> Result<()> {
        self.end(timeout, false)
    }
    fn end(&self, timeout: Duration, commits: bool) -> Result<()> {
        self.inner().cluster.check_not_forked()?;
        let inner = self.inner().clone();
        {
            let mut s = lock(&inner);
            if s.closed {
                return Ok(());
            }
            s.closed = true;
            if commits {
                s.on_graceful_end();
            }
        }
        inner.notify_tasks();
        inner.wake_application();
        let last = inner.clone();
        let done = inner.cluster.block_on(timeout, async move {
            commit_and_leave(&last, commits, timeout).await;
            Ok(())
        });
        lock(&inner).assign(&[]);
        stop(&inner);
        done
    }
    /// Returns the consumer's statistics and resets their windows. Does not block.
    pub fn stats(&self) -> Stats {
        let (inner, cluster) = (self.inner(), &self.inner().cluster);
        let (partitions, records, record_bytes, waiting) = {
            let mut s = lock(inner);
            (s.stats(), s.delivered, s.received, s.queue.events.len())
        };
        let group =
            inner.cfg.group_id.as_ref().map(|_| {
                cluster.cfg.identity.group(inner.membership().generation, partitions.len())
            });
        cluster.stats(Stats {
            waiting_records: partitions.iter().map(|p| p.waiting_records).sum(),
            waiting_bytes: partitions.iter().map(|p| p.waiting_bytes).sum(),
            records,
            record_bytes,
            events_waiting: waiting,
            read_committed: inner.cfg.read_committed,
            partitions,
            group,
            ..Stats::default()
        })
    }
    /// Returns the quota throttling events since the last call. Does not block.
    pub fn take_throttled(&self) -> Vec<Throttled> {
        self.inner().cluster.take_throttled()
    }
    pub fn is_closed(&self) -> bool {
        lock(self.inner()).closed
    }
    /// Identifies this client's log lines.
    pub fn log_context(&self) -> LogContext {
        self.inner().cluster.log_context
    }
    pub fn client_id(&self) -> &str {
        &self.inner().cluster.cfg.client_id
    }
    /// An admin with this consumer's configuration.
    pub fn admin(&self) -> Result<Admin> {
        drop(self.lock_open()?);
        Admin::new(self.handle.config.pairs())
    }
}

/// Rejects invalid offsets, negative partitions and duplicates.
fn check(partitions: &[TopicPartitionOffset]) -> Result<()> {
    let mut seen = BTreeSet::new();
    for p in partitions {
        cursor::check_offset(p.offset)?;
        if p.partition < 0 {
            return Err(Error::new(
                Code::UNKNOWN_PARTITION,
                format!("{} is not a valid partition", p.tp()),
            ));
        }
        if !seen.insert((&p.topic, p.partition)) {
            return Err(Error::invalid_arg(format!("{} is listed twice", p.tp())));
        }
    }
    Ok(())
}

#[cfg(test)]
mod close_tests;
#[cfg(test)]
mod many_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod unsubscribe_tests;
