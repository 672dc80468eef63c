//! What the handle and the tasks of one consumer share, and how commits go out: one after the
//! other, in the order in which they were asked for, each with its outcome told.

use super::Event;
use super::commit_queue::{self, CommitResult, PendingCommit};
use super::membership::Membership;
use super::state::ConsumerState;
use crate::cluster::Cluster;
use crate::config::ConsumerConfig;
use crate::offset_requests::{self, Committer};
use crate::types::TopicPartitionOffset;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use wellhead_base::lock::{Condvar, Mutex, MutexGuard};
use wellhead_base::{Code, Error, Result};
use wellhead_net::WakeFd;

/// A consumer that closes while its cluster is away tries for so long to commit.
const CLOSE_OUTAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a commit is tried while the group shares its partitions anew.
const REBALANCE_RETRY_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Inner {
    pub cluster: Arc<Cluster>,
    pub cfg: ConsumerConfig,
    /// Taken before `member`, for moments only.
    pub state: Mutex<ConsumerState>,
    pub arrived: Condvar,
    pub fd: WakeFd,
    /// As `arrived`, for who waits without a thread.
    pub arrived_async: tokio::sync::Notify,
    /// Counts changes that tasks wait for: assignment, places, room in the queue, subscription,
    /// close.
    pub tick: watch::Sender<u64>,
    pub metadata_wanted: tokio::sync::Notify,
    pub member: Mutex<Membership>,
    /// Held while the group is told that this member leaves.
    pub leaving: tokio::sync::Mutex<()>,
    pub cooperative: AtomicBool,
    /// Commits that wait for their turn: an older one must not overtake a newer.
    commit_queue: Mutex<commit_queue::CommitQueue>,
    committing: tokio::sync::Mutex<()>,
    pub tasks: Mutex<Vec<tokio::task::JoinHandle<()>>>,
}

/// The state, for a moment.
pub(super) fn lock(inner: &Inner) -> MutexGuard<'_, ConsumerState> {
    inner.state.lock()
}

impl Inner {
    pub fn new(
        cluster: Arc<Cluster>,
        cfg: ConsumerConfig,
        state: ConsumerState,
        fd: WakeFd,
    ) -> Self {
        Self {
            cluster,
            cfg,
            state: Mutex::new(state),
            arrived: Condvar::new(),
            fd,
            arrived_async: tokio::sync::Notify::new(),
            tick: watch::channel(0).0,
            metadata_wanted: tokio::sync::Notify::new(),
            member: Mutex::default(),
            leaving: tokio::sync::Mutex::default(),
            cooperative: AtomicBool::new(false),
            commit_queue: Mutex::default(),
            committing: tokio::sync::Mutex::new(()),
            tasks: Mutex::default(),
        }
    }

    /// Something changed that a task may wait for.
    pub fn notify_tasks(&self) {
        self.tick.send_modify(|n| *n += 1);
    }
    /// Ends when the consumer closes.
    pub async fn closing(&self) {
        let mut r = self.tick.subscribe();
        while !lock(self).closed {
            if r.changed().await.is_err() {
                return;
            }
        }
    }
    pub fn wake_application(&self) {
        self.arrived.notify_all();
        self.arrived_async.notify_waiters();
        self.fd.raise();
    }
    pub fn push(&self, event: Event) {
        lock(self).queue.events.push_back(event);
        self.wake_application();
    }
    pub fn request_metadata(&self) {
        self.metadata_wanted.notify_one();
    }
    pub fn membership(&self) -> Membership {
        self.member.lock().clone()
    }
    pub fn set_protocol(&self, cooperative: bool) {
        self.cooperative.store(cooperative, Ordering::Release);
    }

    /// The subscribed topics from what is cached; None when there is no pattern, so that nothing
    /// can have changed.
    pub fn resolve_now(&self) -> Option<Vec<String>> {
        if !lock(self).subscription.has_patterns() {
            return None;
        }
        let names: Vec<Arc<str>> = self.cluster.with_cache(|c| {
            c.topics.values().filter(|t| t.error.is_ok()).map(|t| t.name.clone()).collect()
        });
        Some(lock(self).subscription.resolve(names.iter().map(|n| &**n)))
    }
    /// The subscribed topics, with patterns resolved by asking for all topics.
    pub async fn subscribed_topics(&self) -> Result<Vec<String>> {
        if lock(self).subscription.has_patterns() {
            self.cluster.metadata(None, false, self.cluster.cfg.request_timeout).await?;
        }
        let named = lock(self).subscription.named();
        Ok(self.resolve_now().unwrap_or(named))
    }

    pub fn committer(&self) -> Result<Committer> {
        let group = self.cfg.group_id.clone().ok_or_else(|| {
            Error::new(Code::UNKNOWN_GROUP, "group.id is not set: there is no group to commit for")
        })?;
        let m = self.membership();
        Ok(Committer {
            group,
            generation: m.generation,
            member_id: if m.generation < 0 { String::new() } else { m.member_id },
            instance_id: self.cfg.instance_id.clone(),
        })
    }

    /// Queues a commit, here and now, and sends it when its turn comes.
    fn enqueue_commit(
        self: &Arc<Self>,
        offsets: Vec<TopicPartitionOffset>,
        deadline: tokio::time::Instant,
        reply: Option<tokio::sync::oneshot::Sender<CommitResult>>,
    ) {
        let ticket = lock(self).commit_begins(&offsets);
        self.commit_queue.lock().push(PendingCommit { offsets, deadline, reply, ticket });
        let me = self.clone();
        self.cluster.spawn(async move {
            let _turn = me.committing.lock().await;
            let run = me.commit_queue.lock().next();
            // It went out with the one before it.
            let Some(last) = run.last() else { return };
            let outcome =
                me.commit_now(&commit_queue::coalesce(&run), last.deadline, last.ticket).await;
            let refused = commit_queue::partition_errors(&outcome);
            // Who hears of the outcome may ask at once what is left to commit.
            let mut state = lock(&me);
            let mut has_events = false;
            for PendingCommit { offsets, reply, .. } in run {
                let outcome = commit_queue::result_for(&outcome, &refused, &offsets);
                match &outcome {
                    Ok(rows) => state.committed(rows),
                    Err(_) => state.not_committed(&offsets),
                }
                state.commit_ends(&offsets);
                match reply {
                    // Who asked may have given up.
                    Some(reply) => drop(reply.send(outcome)),
                    None => {
                        state.queue.events.push_back(committed_event(outcome, offsets));
                        has_events = true;
                    }
                }
            }
            drop(state);
            if has_events {
                me.wake_application();
            }
            me.notify_tasks();
        });
    }
    /// Commits in its turn; the outcome is an event.
    pub fn begin_commit(self: &Arc<Self>, offsets: Vec<TopicPartitionOffset>) {
        self.enqueue_commit(offsets, deadline_after(self.cluster.cfg.request_timeout), None);
    }
    /// Commits in its turn, following the coordinator, until `timeout`. Outcomes are per partition.
    pub async fn commit(
        self: &Arc<Self>,
        offsets: Vec<TopicPartitionOffset>,
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let (reply, outcome) = tokio::sync::oneshot::channel();
        self.enqueue_commit(offsets, deadline_after(timeout), Some(reply));
        outcome.await.unwrap_or_else(|_| Err(Error::code(Code::DESTROY)))
    }
    async fn commit_now(
        &self,
        offsets: &[TopicPartitionOffset],
        deadline: tokio::time::Instant,
        ticket: u64,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let mut failures = 0;
        let rebalance_deadline = tokio::time::Instant::now() + REBALANCE_RETRY_TIMEOUT;
        loop {
            let committer = self.committer()?;
            if !lock(self).may_commit(ticket) {
                return Err(expelled());
            }
            let once = offset_requests::commit(
                &self.cluster,
                &committer,
                offsets,
                self.cluster.cfg.request_timeout,
            );
            let outcome = tokio::time::timeout_at(deadline, once).await.unwrap_or_else(|_| {
                Err(Error::new(Code::TIMED_OUT, "the commit was not answered in time"))
            });
            let any = |is: &dyn Fn(Code) -> bool| match &outcome {
                Ok(rows) => rows.iter().filter_map(|r| r.error.as_ref()).any(|e| is(e.code)),
                Err(e) => is(e.code),
            };
            let moved = any(&offset_requests::coordinator_moved);
            // Its partitions are still this member's, and wait for this commit before they go.
            let rebalancing = any(&|c| {
                c == Code::REBALANCE_IN_PROGRESS
                    || c == Code::ILLEGAL_GENERATION
                        && self.membership().generation > committer.generation
            });
            failures += 1;
            let pause = Duration::from_millis(self.cluster.retry_backoff().after(failures));
            let until = if moved { deadline } else { deadline.min(rebalance_deadline) };
            if !moved && !rebalancing || tokio::time::Instant::now() + pause >= until {
                return outcome;
            }
            if moved {
                self.cluster.forget_coordinator(&committer.group);
            }
            tokio::time::sleep(pause).await;
        }
    }
    /// The commit of a consumer that is closed. A rebalance that is under way refuses it until each
    /// member has its share, which takes moments: who gives up at once has all of it read again by
    /// others.
    pub async fn commit_last(self: &Arc<Self>, timeout: Duration) {
        let deadline = tokio::time::Instant::now() + timeout.min(REBALANCE_RETRY_TIMEOUT);
        loop {
            let offsets = lock(self).uncommitted();
            if offsets.is_empty() {
                return;
            }
            let outcome = tokio::select! {
                outcome = self.commit(offsets.clone(), timeout) => outcome,
                () = self.cluster.outage(CLOSE_OUTAGE_TIMEOUT) => {
                    let reason = format!("no broker could be reached for {} s while the consumer \
                                       closed", CLOSE_OUTAGE_TIMEOUT.as_secs());
                    Err(Error::new(Code::TRANSPORT, reason))
                }
            };
            let code = match &outcome {
                Ok(rows) => rows.iter().find_map(|r| r.error.as_ref()).map(|e| e.code),
                Err(e) => Some(e.code),
            };
            if matches!(code, Some(Code::REBALANCE_IN_PROGRESS | Code::ILLEGAL_GENERATION))
                && tokio::time::Instant::now() < deadline
            {
                tokio::time::sleep(Duration::from_millis(20)).await;
                continue;
            }
            self.push(committed_event(outcome, offsets));
            return;
        }
    }
    /// Waits for the outcome of every commit that was begun: one that came later would set back
    /// what the next owner has committed.
    pub async fn commits_done(&self, timeout: Duration) {
        let mut tick = self.tick.subscribe();
        let begun = lock(self).begun();
        let done = async {
            while lock(self).has_pending_commits(begun) && tick.changed().await.is_ok() {}
        };
        // Whoever waits has something to do that cannot wait for ever.
        tokio::select! {
            _ = tokio::time::timeout(timeout.min(Duration::from_secs(86_400)), done) => {}
            () = self.cluster.outage(CLOSE_OUTAGE_TIMEOUT) => {}
        }
    }
    /// Commits these and tells the application how it went.
    pub async fn commit_and_report(
        self: &Arc<Self>,
        offsets: Vec<TopicPartitionOffset>,
        timeout: Duration,
    ) {
        let event = committed_event(self.commit(offsets.clone(), timeout).await, offsets);
        self.push(event);
    }
}

/// Why nothing is committed for a member that its group goes on without.
pub(super) fn expelled() -> Error {
    let reason = "the group goes on without this member, and gave its partitions to others: its \
               session ended, or it did not poll for max.poll.interval.ms. It joins again when it \
               polls";
    Error::new(Code::UNKNOWN_MEMBER_ID, reason)
}

/// When `timeout` is over; the clock cannot tell of a time too far off.
fn deadline_after(timeout: Duration) -> tokio::time::Instant {
    tokio::time::Instant::now() + timeout.min(Duration::from_secs(86_400))
}

/// The error of a whole commit: its own, or that of the first partition that failed.
fn committed_event(
    outcome: Result<Vec<TopicPartitionOffset>>,
    asked: Vec<TopicPartitionOffset>,
) -> Event {
    match outcome {
        Ok(offsets) => {
            Event::Committed { error: offsets.iter().find_map(|o| o.error.clone()), offsets }
        }
        Err(e) => Event::Committed { error: Some(e), offsets: asked },
    }
}
