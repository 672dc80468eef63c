//! The share consumer's tasks: heartbeats, metadata, the timer, and one session per broker.

use super::session::{ShareRequest, as_fetch_response};
use super::state::{ShareState, TICK_MS};
use crate::cluster::{BrokerConnection, Cluster, RequestClass, Target, check_response};
use crate::config::{Config, ShareConfig};
use crate::consumer::missing::{MissingTopics, TopicStatus};
use crate::heartbeat::{self, Heartbeat, HeartbeatOutcome, HeartbeatReply};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use wellhead_base::lock::{Condvar, Mutex};
use wellhead_base::{Code, Error, Result};
use wellhead_net::WakeFd;
use wellhead_net::task::{Task, TaskSet};
use wellhead_wire::messages::{
    ShareAcknowledgeRequest, ShareFetchRequest, ShareFetchResponse, ShareGroupHeartbeatRequest,
};

pub(super) const TICK: Duration = Duration::from_millis(TICK_MS as u64);
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
/// The minimum time between metadata requests.
const METADATA_PAUSE: Duration = Duration::from_millis(20);
/// The timeout of a wait that only an event needs to end.
const IDLE: Duration = Duration::from_secs(3_600);

/// The state shared by a consumer's handle and tasks.
pub(super) struct Shared {
    pub cluster: Arc<Cluster>,
    pub cfg: ShareConfig,
    /// Lock before the metadata cache, and never across an await.
    pub state: Mutex<ShareState>,
    /// Wakes blocking calls.
    pub changed: Condvar,
    changed_async: Notify,
    pub fd: WakeFd,
    pool_signals: Mutex<Vec<Weak<PoolSignal>>>,
    wake_sessions: watch::Sender<()>,
    wake_heartbeat: Notify,
    wake_metadata: Notify,
    wake_routing: Notify,
    /// That of the last heartbeat. It is logged when it changes.
    warning: Mutex<Option<String>>,
    task: OnceLock<Task<()>>,
}

impl Shared {
    pub fn start(config: &Config) -> Result<Arc<Shared>> {
        let cfg = config.share()?;
        let shared = Arc::new(Shared {
            cluster: Cluster::new(config.cluster()?)?,
            state: Mutex::new(ShareState::new(cfg.clone())),
            cfg,
            changed: Condvar::new(),
            changed_async: Notify::new(),
            fd: wake_fd()?,
            pool_signals: Mutex::default(),
            wake_sessions: watch::channel(()).0,
            wake_heartbeat: Notify::new(),
            wake_metadata: Notify::new(),
            wake_routing: Notify::new(),
            warning: Mutex::default(),
            task: OnceLock::new(),
        });
        let listener = Arc::downgrade(&shared);
        shared.cluster.on_connection_error(move |e| {
            if let Some(shared) = listener.upgrade() {
                shared.update(|s, _| s.push_error(e));
            }
        });
        let s = shared.clone();
        let run = async move {
            tokio::join!(s.heartbeats(), s.refresh_metadata(), s.ticks(), s.route());
        };
        shared.task.get_or_init(|| shared.cluster.spawn(run));
        Ok(shared)
    }

    /// Changes the state, and wakes those whom the change concerns.
    pub fn update<T>(&self, change: impl FnOnce(&mut ShareState, i64) -> T) -> T {
        let mut s = self.state.lock();
        let result = change(&mut s, self.cluster.now_ms());
        self.notify(&mut s);
        result
    }
    pub fn notify(&self, s: &mut ShareState) {
        let wake = std::mem::take(&mut s.wake);
        if wake.application {
            self.changed.notify_all();
            self.changed_async.notify_waiters();
            self.fd.raise();
        }
        if wake.pools || wake.application && !s.pools.is_empty() {
            self.pool_signals.lock().retain(|s| s.upgrade().inspect(|s| s.raise()).is_some());
        }
        if wake.sessions {
            self.wake_sessions.send_replace(());
        }
        if wake.heartbeat {
            self.wake_heartbeat.notify_one();
        }
        if wake.metadata {
            self.wake_metadata.notify_one();
        }
    }
    pub fn add_pool_signal(&self) -> Result<Arc<PoolSignal>> {
        let (changed, raised) = Default::default();
        let signal = Arc::new(PoolSignal { fd: wake_fd()?, changed, raised });
        self.pool_signals.lock().push(Arc::downgrade(&signal));
        Ok(signal)
    }
    /// Repeats `attempt` after each change, until it succeeds. Works on any runtime.
    pub async fn until<T>(&self, mut attempt: impl FnMut(&mut ShareState) -> Option<T>) -> T {
        loop {
            // Created before the attempt, so that no notification is lost.
            let changed = self.changed_async.notified();
            if let Some(found) = self.update(|s, _| attempt(s)) {
                return found;
            }
            changed.await;
        }
    }

    /// Returns false if the consumer is already closed.
    pub fn begin_close(&self) -> bool {
        self.update(ShareState::begin_close)
    }
    /// Waits until a closing consumer has ended its sessions and left its group.
    pub async fn drained(&self) {
        self.until(|s| (!s.has_open_sessions()).then_some(())).await;
        let _ = timeout(LEAVE_TIMEOUT, self.until(|s| (!s.in_group).then_some(()))).await;
    }
    pub fn stop(&self) {
        self.update(|s, _| s.finish_close());
        self.task.get().inspect(|task| task.abort());
        self.cluster.close();
    }

    async fn ticks(&self) {
        loop {
            sleep(TICK).await;
            self.update(ShareState::on_tick);
        }
    }

    async fn heartbeats(&self) {
        let (cluster, group) = (&*self.cluster, &*self.cfg.group_id);
        loop {
            let (wanted, in_group, delay) =
                self.update(|s, now| (s.wants_membership(), s.in_group, s.member.delay(now)));
            if !wanted && in_group {
                let send = |request| self.send_heartbeat(request);
                heartbeat::leave(cluster, group, heartbeat::LEAVE_EPOCH, send).await;
                self.update(|s, _| {
                    s.member.reset();
                    (s.in_group, s.wake.application) = (false, true);
                });
            } else if wanted && delay.is_zero() {
                self.heartbeat().await;
            } else {
                let _ = timeout(if wanted { delay } else { IDLE }, self.wake_heartbeat.notified())
                    .await;
            }
        }
    }

    async fn heartbeat(&self) {
        let coordinator = heartbeat::coordinator(&self.cluster, &self.cfg.group_id).await;
        let request = self.update(|s, _| {
            s.wants_membership().then(|| {
                s.in_group |= coordinator.is_ok();
                s.member.next_request()
            })
        });
        let reply = match (request, coordinator) {
            (None, _) => return,
            (Some(request), Ok(_)) => self.send_heartbeat(request).await,
            (_, Err(e)) => Err(e),
        };
        self.update(|s, now| match s.member.on_response(reply, now) {
            HeartbeatOutcome::Unchanged => {}
            HeartbeatOutcome::Assigned => self.wake_routing.notify_one(),
            HeartbeatOutcome::FindCoordinator => {
                self.cluster.forget_coordinator(&self.cfg.group_id);
            }
            // Locks belong to the share sessions, so they survive.
            HeartbeatOutcome::Fenced => s.member.reset(),
            HeartbeatOutcome::Report(e) => s.report(e),
            HeartbeatOutcome::Fatal(e) => s.fail(e, now),
        });
    }

    async fn send_heartbeat(&self, request: Heartbeat) -> Result<HeartbeatReply> {
        let rack = &self.cluster.cfg.rack;
        let request = ShareGroupHeartbeatRequest {
            group_id: self.cfg.group_id.clone(),
            member_id: self.cfg.member_id.clone(),
            member_epoch: request.epoch,
            rack_id: (request.full && !rack.is_empty()).then(|| rack.clone()),
            subscribed_topic_names: request.topics,
        };
        let r = heartbeat::send(&self.cluster, &self.cfg.group_id, &request).await?;
        check_response(r.error_code, r.error_message.clone())?;
        // Without an error, the message is a warning about the subscription.
        let previous = std::mem::replace(&mut *self.warning.lock(), r.error_message.clone());
        if let Some(warning) =
            r.error_message.filter(|w| !w.is_empty() && previous.as_ref() != Some(w))
        {
            tracing::warn!("{warning}");
        }
        let assignment = r.assignment.map(|a| {
            heartbeat::assignment_of(
                a.topic_partitions.into_iter().map(|t| (t.topic_id, t.partitions)),
            )
        });
        Ok(HeartbeatReply {
            epoch: r.member_epoch,
            interval_ms: r.heartbeat_interval_ms,
            assignment,
        })
    }

    async fn refresh_metadata(&self) {
        let cfg = &self.cluster.cfg;
        let (mut missing, mut failures) = (MissingTopics::default(), 0);
        loop {
            if failures > 0 {
                sleep(Duration::from_millis(cfg.retry_backoff.after(failures))).await;
            } else {
                let incomplete = self.state.lock().needs_metadata;
                let interval = if incomplete { TICK } else { cfg.metadata_refresh.unwrap_or(IDLE) };
                let _ = timeout(interval, self.wake_metadata.notified()).await;
            }
            let (topics, detached) =
                self.update(|s, _| (s.subscription.clone(), s.detached_topics()));
            let names = topics.iter().map(String::as_str).chain(detached.iter().map(|t| &**t));
            let names: Vec<&str> = names.collect::<BTreeSet<_>>().into_iter().collect();
            let request =
                self.cluster.metadata_once(Some(&names), self.cfg.auto_create, cfg.request_timeout);
            if let Err(e) = request.await {
                tracing::debug!(error = %e, "cannot refresh the metadata");
                failures += 1;
                continue;
            }
            failures = 0;
            let status = |name: &str| {
                let topic = self.cluster.topic(name)?;
                Some(TopicStatus { code: topic.error, partitions: topic.partitions.len() })
            };
            for e in missing.update(&topics, &[], status) {
                self.update(|s, _| s.report(e));
            }
            sleep(METADATA_PAUSE).await;
        }
    }

    /// Follows the assignment and the leaders, and starts a task for each new session.
    async fn route(self: &Arc<Self>) {
        let mut metadata = self.cluster.watch();
        // Dropping the set aborts its tasks.
        let (mut tasks, mut started) = (TaskSet::default(), BTreeSet::new());
        loop {
            tokio::select! {
                _ = metadata.changed() => {}
                () = self.wake_routing.notified() => {}
            }
            let nodes: Vec<i32> = self.update(|s, now| {
                self.cluster.with_cache(|cache| s.route(cache, now));
                s.sessions.keys().copied().collect()
            });
            for node in nodes.into_iter().filter(|node| started.insert(*node)) {
                tasks.spawn(self.cluster.log_context.scope(self.clone().run_session(node)));
            }
        }
    }

    async fn run_session(self: Arc<Self>, node: i32) {
        let mut wake = self.wake_sessions.subscribe();
        let mut connection: Option<Arc<BrokerConnection>> = None;

        loop {
            wake.borrow_and_update();
            let next = self.update(|s, now| {
                s.next_request(node, now)
                    .ok_or_else(|| s.next_deadline(node, now).map(|at| at - now))
            });
            let request = match next {
                Ok(request) => request,
                Err(delay_ms) => {
                    let delay = delay_ms.map_or(IDLE, |ms| Duration::from_millis(ms as u64));
                    tokio::select! {
                        biased;
                        _ = timeout(delay, wake.changed()) => {}
                        // A queue's locks must be reclaimed sooner than their next renewal.
                        () = disconnected(connection.as_deref()) => {
                            connection = None;
                            self.update(|s, now| s.on_disconnect(node, now));
                        }
                    }
                    continue;
                }
            };

            let exchange = async {
                let opened =
                    self.cluster.connection(Target::Node(node), RequestClass::Fetch).await?;
                self.exchange(connection.insert(opened), &request).await
            };
            let response = tokio::select! {
                biased;
                response = exchange => response,
                e = self.cluster.broker_departed(node) => Err(e),
            };

            if !self.update(|s, now| s.on_response(node, response, now))
                && let Some(connection) = connection.take()
            {
                connection.conn.close();
            }
        }
    }

    async fn exchange(
        &self,
        connection: &BrokerConnection,
        request: &ShareRequest,
    ) -> Result<(i16, ShareFetchResponse)> {
        let limit = self.cluster.cfg.request_timeout;
        match request {
            ShareRequest::Fetch(request) => {
                let version = connection.versions.newest::<ShareFetchRequest>(i16::MAX)?;
                let limit = limit + Duration::from_millis(request.max_wait_ms as u64);
                self.cluster.call_on(connection, version, limit, request).await
            }
            ShareRequest::Acknowledge(request) => {
                let version = connection.versions.newest::<ShareAcknowledgeRequest>(i16::MAX)?;
                let (_, response) =
                    self.cluster.call_on(connection, version, limit, request).await?;
                Ok((version, as_fetch_response(response)))
            }
        }
    }
}

/// Wakes the poller of a worker pool. It changes only under the lock of the consumer's state.
pub(super) struct PoolSignal {
    pub fd: WakeFd,
    pub changed: Condvar,
    /// Saves the system calls for all but the first job that ends between two polls.
    raised: AtomicBool,
}

impl PoolSignal {
    fn raise(&self) {
        if !self.raised.swap(true, Ordering::Relaxed) {
            self.fd.raise();
            self.changed.notify_all();
        }
    }
    pub fn clear(&self) {
        if self.raised.swap(false, Ordering::Relaxed) {
            self.fd.clear();
        }
    }
    pub fn is_raised(&self) -> bool {
        self.raised.load(Ordering::Relaxed)
    }
}

fn wake_fd() -> Result<WakeFd> {
    WakeFd::new().map_err(|e| {
        Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot create an event descriptor: {e}"))
    })
}

async fn disconnected(connection: Option<&BrokerConnection>) {
    let Some(connection) = connection else { return std::future::pending().await };
    connection.conn.ended().await;
}
