//! The state shared by a consumer's handle and tasks, and the ordered sending of offset commits.

use super::Event;
use super::commit_queue::{self, CommitResult, PendingCommit};
use super::membership::Membership;
use super::state::ConsumerState;
use crate::assignor::CustomAssignor;
use crate::cluster::Cluster;
use crate::config::ConsumerConfig;
use crate::offset_requests::{self, Committer};
use crate::topic_ids::TopicIds;
use crate::types::TopicPartitionOffset;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use wellhead_base::btree::CollectBTree;
use wellhead_base::lock::{Condvar, Mutex, MutexGuard};
use wellhead_base::{Code, Error, Result};
use wellhead_net::WakeFd;
use wellhead_net::task::Task;

/// How long a closing consumer tries to commit while all brokers are down.
const CLOSE_OUTAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a commit is retried during a rebalance.
const REBALANCE_RETRY_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a closing consumer.
const CLOSE_REBALANCE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Inner {
    pub cluster: Arc<Cluster>,
    pub cfg: ConsumerConfig,
    /// Lock before `member`, and only briefly.
    pub state: Mutex<ConsumerState>,
    pub arrived: Condvar,
    pub fd: WakeFd,
    /// Like `arrived`, for async callers.
    pub arrived_async: tokio::sync::Notify,
    /// Signals changes of the assignment, positions, queue space and subscription, and close.
    pub tick: watch::Sender<u64>,
    pub metadata_wanted: tokio::sync::Notify,
    pub member: Mutex<Membership>,
    /// Held while LeaveGroup or ConsumerGroupHeartbeat is in flight.
    pub leaving: tokio::sync::Mutex<()>,
    pub cooperative: AtomicBool,
    pub custom_assignor: OnceLock<Arc<dyn CustomAssignor>>,
    /// The current or next `poll` returns without waiting. Set under the lock of `state`.
    pub woken: AtomicBool,
    commit_queue: Mutex<commit_queue::CommitQueue>,
    committing: tokio::sync::Mutex<()>,
    /// When a closing consumer stops retrying commits during a rebalance.
    close_deadline: OnceLock<tokio::time::Instant>,
    pub tasks: Mutex<Vec<Task<()>>>,
}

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
            custom_assignor: OnceLock::new(),
            woken: AtomicBool::new(false),
            commit_queue: Mutex::default(),
            committing: tokio::sync::Mutex::new(()),
            close_deadline: OnceLock::new(),
            tasks: Mutex::default(),
        }
    }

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

    /// Resolves the subscription against cached metadata. None if it has no pattern.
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

    /// Queues a commit synchronously, which fixes its order, and sends it in the background.
    fn enqueue_commit(
        self: &Arc<Self>,
        offsets: Vec<TopicPartitionOffset>,
        deadline: tokio::time::Instant,
        reply: Option<tokio::sync::oneshot::Sender<CommitResult>>,
    ) {
        let (ticket, topic_ids) = {
            let mut s = lock(self);
            (s.commit_begins(&offsets), s.topic_ids(&offsets))
        };
        self.commit_queue.lock().push(PendingCommit {
            offsets,
            topic_ids,
            deadline,
            reply,
            ticket,
        });

        let me = self.clone();
        self.cluster.spawn(async move {
            let _turn = me.committing.lock().await;
            let run = me.commit_queue.lock().next();
            // Already coalesced with an earlier commit.
            let Some(last) = run.last() else { return };
            let ids = run.iter().flat_map(|commit| commit.topic_ids.clone()).collect_btree();
            let outcome = me
                .commit_now(&commit_queue::coalesce(&run), &ids, last.deadline, last.ticket)
                .await;
            let refused = commit_queue::partition_errors(&outcome);

            // Update the state before replying: the caller may immediately check what is
            // uncommitted.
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
                    // The caller may have timed out.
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
    /// Commits asynchronously. The result is an event.
    pub fn begin_commit(self: &Arc<Self>, offsets: Vec<TopicPartitionOffset>) {
        self.enqueue_commit(offsets, deadline_after(self.cluster.cfg.request_timeout), None);
    }
    /// Commits, and retries across coordinator changes until `timeout`. Results are per partition.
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
        topic_ids: &TopicIds,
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
                topic_ids,
                self.cluster.cfg.request_timeout,
            );
            let outcome = tokio::time::timeout_at(deadline, once)
                .await
                .unwrap_or_else(|_| Err(Error::new(Code::TIMED_OUT, "the commit timed out")));

            let any = |is: &dyn Fn(Code) -> bool| match &outcome {
                Ok(rows) => rows.iter().filter_map(|r| r.error.as_ref()).any(|e| is(e.code)),
                Err(e) => is(e.code),
            };
            if any(&|code| code == Code::UNKNOWN_TOPIC_OR_PART) {
                self.request_metadata();
            }
            let moved = any(&offset_requests::coordinator_moved);
            // This member still owns the partitions, and their revocation waits for this commit.
            let rebalancing = any(&|c| {
                matches!(c, Code::REBALANCE_IN_PROGRESS | Code::STALE_MEMBER_EPOCH)
                    || c == Code::ILLEGAL_GENERATION
                        && self.membership().supersedes(committer.generation)
            });

            failures += 1;
            let pause = Duration::from_millis(self.cluster.retry_backoff().after(failures));
            let rebalance_deadline = *self.close_deadline.get().unwrap_or(&rebalance_deadline);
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
    /// Lets all commits wait for a rebalance, because no later commit will replace them. Half of
    /// `timeout` remains for leaving the group.
    pub fn set_close_deadline(&self, timeout: Duration) {
        self.close_deadline
            .get_or_init(|| deadline_after(CLOSE_REBALANCE_TIMEOUT.min(timeout / 2)));
    }
    /// The final commit on close. As in Java and librdkafka, a failure does not fail the close.
    pub async fn commit_last(self: &Arc<Self>, timeout: Duration) {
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
        let event = committed_event(outcome, offsets);
        if let Event::Committed { error: Some(e), .. } = &event {
            tracing::warn!(
                group = self.cfg.group_id.as_deref(),
                "the final offset commit failed, so the group will read some records again: {e}"
            );
        }
        self.push(event);
    }
    /// Waits for all pending commits. A late one could overwrite the next owner's newer offset.
    pub async fn commits_done(&self, timeout: Duration) {
        let mut tick = self.tick.subscribe();
        let begun = lock(self).begun();
        let pending = || {
            let s = lock(self);
            s.has_pending_commits(begun) || s.is_committing_revocation()
        };
        let done = async { while pending() && tick.changed().await.is_ok() {} };
        tokio::select! {
            _ = tokio::time::timeout(timeout.min(Duration::from_hours(24)), done) => {}
            () = self.cluster.outage(CLOSE_OUTAGE_TIMEOUT) => {}
        }
    }
    /// Commits and emits `Event::Committed`.
    pub async fn commit_and_report(
        self: &Arc<Self>,
        offsets: Vec<TopicPartitionOffset>,
        timeout: Duration,
    ) {
        let event = committed_event(self.commit(offsets.clone(), timeout).await, offsets);
        self.push(event);
    }
}

/// The error for a commit by a member that was removed from its group.
pub(super) fn expelled() -> Error {
    let reason = "the group removed this member and reassigned its partitions: its session \
                  expired, or it did not poll for max.poll.interval.ms. It rejoins at the next \
                  poll";
    Error::new(Code::UNKNOWN_MEMBER_ID, reason)
}

/// Capped at a day, to avoid overflowing `Instant`.
fn deadline_after(timeout: Duration) -> tokio::time::Instant {
    tokio::time::Instant::now() + timeout.min(Duration::from_hours(24))
}

/// The event's error is that of the request, or else of the first failed partition.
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
