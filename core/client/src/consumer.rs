//! The consumer's public face: subscribing, assigning, closing. Below it: `state` (where it stands,
//! pure), with `cursor`, `queue` and `subscription` as its parts; `reading` and `offsets` (the rest
//! of the public face); `inner` (what the tasks share, and commits, which wait in `asked`);
//! `records` (fetched bytes as records); `session` and `fetch` (sources, one task per broker);
//! `membership` and `group` (the group protocol).
//!
//! Tasks of one consumer: a source per broker, the group's driver, upkeep (metadata, places to
//! find, automatic commits). They share `Inner`; its state mutex is held for moments and never
//! across an await.

mod background;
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
mod missing;
mod offsets;
mod poll;
mod queue;
mod records;
mod session;
mod state;
mod subscription;

pub use borrowed_batch::Loan;
pub use records::{RecordRef, RecordSet};
pub use state::{Done, Ready};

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
use wellhead_base::log_context::Speaker;
use wellhead_base::{Code, Error, Result};
use wellhead_net::WakeFd;

/// What `poll` returns.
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

/// Which membership of a group wrote something; for transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    pub group_id: String,
    pub generation_id: i32,
    pub member_id: String,
    pub group_instance_id: Option<String>,
}

/// How long a consumer that nobody has any more tries to leave its group.
const DROP_LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Stops the tasks when the last handle is dropped. A member of a group leaves it first, behind the
/// program's back: whoever makes a consumer anew, as a notebook's cell does that is run twice,
/// would wait until the session of the old one ends. It commits nothing more, as an error may have
/// ended its work in the middle.
struct Handle {
    inner: Arc<Inner>,
    config: Config,
}
impl Drop for Handle {
    fn drop(&mut self) {
        let inner = &self.inner;
        if inner.cluster.check_not_forked().is_err() {
            return; // the parent's, and its tasks are not here
        }
        let member = !inner.membership().member_id.is_empty();
        if !member || std::mem::replace(&mut lock(inner).closed, true) {
            return stop(inner);
        }
        inner.notify_tasks();
        let last = inner.clone();
        inner.cluster.spawn(async move {
            // Who is out of reach learns by the session's end.
            let _ = tokio::time::timeout(
                DROP_LEAVE_TIMEOUT,
                commit_and_leave(&last, false, DROP_LEAVE_TIMEOUT),
            )
            .await;
            stop(&last);
        });
    }
}

/// Leaves the group when every commit that was begun has its outcome. `commits`: also a last one of
/// what is stored (enable.auto.commit).
async fn commit_and_leave(inner: &Arc<Inner>, commits: bool, timeout: Duration) {
    let Some(group) = &inner.cfg.group_id else { return };
    inner.commits_done(timeout).await;
    if commits && inner.cfg.auto_commit {
        inner.commit_last(timeout).await;
    }
    group::leave(
        inner,
        group,
        if commits { "the consumer closed" } else { "the consumer gave up" },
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

/// A shared handle. Several threads may use it, but records come in order only to one that polls.
#[derive(Clone)]
pub struct Consumer {
    handle: Arc<Handle>,
}

impl Consumer {
    /// Reads librdkafka's property names. Without group.id the consumer can assign, but neither
    /// subscribe nor commit.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Consumer> {
        Self::with(Config::read(pairs)?)
    }
    /// Not generic, or every crate that makes a consumer would compile its tasks again.
    fn with(config: Config) -> Result<Consumer> {
        let cfg = config.consumer()?;
        let cluster = Cluster::new(config.cluster()?)?;
        let fd = WakeFd::new()
            .map_err(|e| Error::new(Code::CRIT_SYS_RESOURCE, format!("eventfd: {e}")))?;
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

    /// As `open`, for what a member does: after a fatal error (another has taken its
    /// group.instance.id) nothing would come of it.
    fn lock_member(&self) -> Result<MutexGuard<'_, ConsumerState>> {
        let s = self.lock_open()?;
        match &s.fatal {
            Some(e) => Err(e.clone()),
            None => Ok(s),
        }
    }

    /// Joins the group for these topics; a name that begins with ^ is a regular expression over all
    /// topics. Replaces the former subscription, of which no record comes any more. Does not block.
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
    /// Leaves the group; what it had given is taken away.
    pub fn unsubscribe(&self) -> Result<()> {
        self.lock_open()?.subscribe(&[])?;
        self.inner().notify_tasks();
        Ok(())
    }
    pub fn subscription(&self) -> Vec<String> {
        lock(self.inner()).subscription.topics.clone()
    }

    /// Changes the assignment, which is also the answer to a rebalance that waits for it.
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
    /// Replaces the assignment. An offset may be special; OFFSET_INVALID means the committed one,
    /// else auto.offset.reset.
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
    /// The assignment as it was given: with the offsets to begin at, special ones too. `position`
    /// tells where it is.
    pub fn assigned(&self) -> Vec<TopicPartitionOffset> {
        lock(self.inner()).assigned()
    }
    /// The assignment was taken away without a chance to commit (session lost, fenced).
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
    /// Whether `Assign` and `Revoke` come out of `poll` and wait for the application's answer. Off:
    /// handled inside.
    pub fn set_rebalance_events(&self, wanted: bool) {
        lock(self.inner()).rebalance_events = wanted;
    }
    /// Answers an `Assign` or a `Revoke` as the group means it, unless the application has.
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

    /// Goes on from `offset` (may be special). Records of before are not returned any more once
    /// this returns.
    ///
    /// Does not block, so that the timeout, which librdkafka's seek has, is not used: the place
    /// changes here and now, and a fetch that is under way for the old one is dropped when it
    /// comes. No broker is asked; what is wrong with the offset is told when it is fetched.
    pub fn seek(&self, partition: &TopicPartition, offset: i64, _timeout: Duration) -> Result<()> {
        let sought = self.lock_open()?.seek(partition, offset);
        // librdkafka's distinction: a topic that was never heard of, and one that is not assigned.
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
    /// Gives nothing of these partitions until `resume`. That belongs to the partition: it need not
    /// be assigned yet, and stays paused when a rebalance or `assign` gives it again.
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
    /// Partitions that do not go on, for a reason that an `Event::Error` told: a record that cannot
    /// be read, or no offset to begin at (auto.offset.reset=error). The offset is the one to seek
    /// to for going on behind it; OFFSET_INVALID where it is not known.
    pub fn halted(&self) -> Vec<TopicPartitionOffset> {
        lock(self.inner()).halted()
    }

    /// None without a group.
    pub fn group_metadata(&self) -> Option<GroupMetadata> {
        let group_id = self.inner().cfg.group_id.clone()?;
        let m = self.inner().membership();
        Some(GroupMetadata {
            group_id,
            generation_id: m.generation,
            member_id: m.member_id,
            group_instance_id: self.inner().cfg.instance_id.clone(),
        })
    }
    /// "" before the first join.
    pub fn member_id(&self) -> String {
        self.inner().membership().member_id
    }
    /// Readable while events wait. Poll it; do not read or close it.
    pub fn event_fd(&self) -> RawFd {
        self.inner().fd.raw()
    }
    pub fn fatal_error(&self) -> Option<Error> {
        lock(self.inner()).fatal.clone()
    }
    /// What this client logs in with from the next connection on, if it logs in by a password (SASL
    /// PLAIN and SCRAM).
    pub fn set_credentials(&self, user: &str, password: &str) {
        self.inner().cluster.set_credentials(user, password);
    }
    /// The token that it shows from the next connection on (SASL OAUTHBEARER). STATE: it does not
    /// log in that way.
    pub fn set_token(&self, token: Token) -> Result<()> {
        self.inner().cluster.set_token(token)
    }
    /// Commits what is stored (enable.auto.commit), leaves the group, stops. Waits up to `timeout`.
    /// A second call does nothing.
    pub fn close(&self, timeout: Duration) -> Result<()> {
        self.end(timeout, true)
    }
    /// An error ended the work on what was given last as a whole (`Done::Back`), and the program
    /// will close: it is not done, and is read again.
    pub fn work_failed(&self) {
        lock(self.inner()).processing_failed();
    }
    /// As `close`, and commits nothing more: for a program that an error ended in the middle of its
    /// work. What it had in hand is read again, by it or by others.
    pub fn give_up(&self, timeout: Duration) -> Result<()> {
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
    /// What this consumer can tell about itself; begins new windows. Does not block.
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
    /// What brokers told of quotas since the last call: how long they made this consumer wait. Does
    /// not block.
    pub fn take_throttled(&self) -> Vec<Throttled> {
        self.inner().cluster.take_throttled()
    }
    pub fn is_closed(&self) -> bool {
        lock(self.inner()).closed
    }
    /// Whom its log lines are about.
    pub fn speaker(&self) -> Speaker {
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

/// Refuses a list that means nothing.
fn check(partitions: &[TopicPartitionOffset]) -> Result<()> {
    let mut seen = BTreeSet::new();
    for p in partitions {
        cursor::check_offset(p.offset)?;
        if p.partition < 0 {
            return Err(Error::new(
                Code::UNKNOWN_PARTITION,
                format!("{} is not a partition", p.tp()),
            ));
        }
        if !seen.insert((&p.topic, p.partition)) {
            return Err(Error::invalid_arg(format!("{} is there twice", p.tp())));
        }
    }
    Ok(())
}

#[cfg(test)]
mod many_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod unsubscribe_tests;
