//! Hosts a [`StateMachine`] per partition of an internal topic (Kafka's `CoordinatorRuntime`). It
//! creates the topic, replays its partitions, appends writes, and fires timers.
//!
//! A [`Shard`] lasts for one leader epoch; the next epoch replays the log into a new one.
//!
//! - Operations run in arrival order, even if they wait for the topic or for a load.
//! - A write is appended only in its shard's epoch, and succeeds only once it is committed.
//! - A partition's previous shard is closed before the next one reads the log.
//!
//! The timer loop computes its next deadline instead of waking itself, which would starve the
//! commit thread.

mod loader;
mod machine;
mod shard;
#[cfg(test)]
pub(super) mod tests;

pub(crate) use machine::{BatchKind, LogEntry, RuntimeConfig, StateMachine};
pub use shard::CoordinatorResult;
pub(crate) use shard::{Operation, Shard, ShardEnv, WriteError};

use crate::cluster::{LeadershipListener, Membership, commands};
use crate::local::LocalNode;
use crate::partition::Partition;
use crate::task::waiters::Wait;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use wellhead_base::{Code, Result};
use wellhead_net::task::Task;
use wellhead_state::group::{DeletedTopics, Now};
use wellhead_state::image;

/// Threads that load the partitions of a standalone node at startup.
const LOAD_THREADS: usize = 4;
/// How long a shutdown waits for pending writes.
const STOP_WAIT: Duration = Duration::from_secs(5);
/// The driver's longest sleep.
const TICK_INTERVAL_MAX_MS: i64 = 60_000;

type Shards<S> = BTreeMap<i32, Arc<Shard<S>>>;
type KeyedOperations<S> = Vec<(String, Operation<S>)>;

/// The shards of one internal topic on this node. Locks are taken in the order of the fields, and
/// before any shard's.
pub(crate) struct CoordinatorRuntime<S: StateMachine> {
    membership: Weak<Membership>,
    env: Arc<ShardEnv<S>>,
    /// Set while the topic is being created.
    awaiting_topic: Mutex<Option<KeyedOperations<S>>>,
    shards: Mutex<Shards<S>>,
    stopping: AtomicBool,
    #[cfg(test)]
    pub ticks: std::sync::atomic::AtomicU64,
}

impl<S: StateMachine> CoordinatorRuntime<S> {
    pub fn new(
        membership: &Arc<Membership>,
        context: S::Context,
        config: RuntimeConfig,
    ) -> Arc<Self> {
        let runtime = Arc::new(Self {
            membership: Arc::downgrade(membership),
            env: ShardEnv::new(context, config, membership.local.clock.clone()),
            awaiting_topic: Mutex::default(),
            shards: Mutex::default(),
            stopping: AtomicBool::new(false),
            #[cfg(test)]
            ticks: 0.into(),
        });
        membership.add_listener(S::TOPIC, Arc::<Self>::downgrade(&runtime));
        runtime
    }

    pub fn context(&self) -> &S::Context {
        &self.env.context
    }

    /// Starts the driver of an event-driven machine. A standalone node also loads its partitions; a
    /// member waits for elections, since its image may be stale.
    pub fn start(self: &Arc<Self>) {
        let Some(membership) = self.membership.upgrade() else { return };
        let local = &membership.local;
        Task::spawn_on(&local.runtime, Self::drive(Arc::downgrade(self), self.env.clone()));
        if membership.is_member() {
            return;
        }
        // All shards exist before the first request, so `submit_all` misses none. One whose folder
        // is missing fails to load, which fails such requests too.
        let mut stored = local.dirs.partitions_on_disk();
        stored.extend(local.dirs.partitions_missing(&local.metadata.image()));
        let shards: Vec<_> = stored
            .into_iter()
            .filter(|(topic, _)| topic == S::TOPIC)
            .filter_map(|(_, partition)| self.leader_shard(local, partition).ok())
            .filter(|shard| shard.begin_load())
            .collect();
        for chunk in shards.chunks(shards.len().div_ceil(LOAD_THREADS).max(1)).map(<[_]>::to_vec) {
            local.spawn_blocking(move || chunk.iter().for_each(|shard| shard.load()));
        }
    }

    /// Rejects new operations and fails the waiting ones. Pending writes still complete.
    pub fn begin_stop(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        self.awaiting_topic.lock().take();
        self.all().iter().for_each(|shard| shard.fail_pending(Code::COORDINATOR_NOT_AVAILABLE));
    }

    /// Waits for pending writes, and closes all shards.
    pub async fn stop(&self) {
        self.begin_stop();
        let deadline = Instant::now() + STOP_WAIT;
        for shard in self.all() {
            let mut wait = Wait::new();
            wait.on(&shard.partition.waiters);
            while !shard.is_idle() && wait.woken(deadline).await {}
            shard.close();
        }
        self.env.driver.wake();
    }

    /// Succeeds if the topic exists afterwards.
    pub async fn create_topic(membership: &Arc<Membership>) -> Result<()> {
        let mut created = commands::create_missing(membership, vec![S::TOPIC.to_owned()]).await?;
        let error = created.pop().and_then(|topic| topic.result.err());
        error.filter(|e| e.code != Code::TOPIC_ALREADY_EXISTS).map_or(Ok(()), Err)
    }

    /// Runs `operation` on the shard that owns `key`. A missing topic is created if `create` is
    /// set; otherwise the operation sees an empty machine.
    pub fn submit(self: &Arc<Self>, key: &str, create: bool, operation: Operation<S>) {
        let Some(membership) = self.running() else {
            return operation(Err(Code::COORDINATOR_NOT_AVAILABLE));
        };
        let local = &membership.local;
        // A member that is catching up may not know the topic yet, and would report empty state.
        if !local.is_current(&local.metadata.image()) {
            return operation(Err(Code::NOT_COORDINATOR));
        }
        let mut awaiting = self.awaiting_topic.lock();
        if let Some(queued) = &mut *awaiting {
            return queued.push((key.to_owned(), operation));
        }
        let partitions = Self::partition_count(local);
        if partitions.is_none() && create {
            *awaiting = Some(vec![(key.to_owned(), operation)]);
            Task::spawn_on(&local.runtime, self.clone().create_and_resume(membership.clone()));
            return;
        }
        drop(awaiting);
        if let Some(count) = partitions {
            self.route(&membership, partition_of(key, count), operation);
        } else {
            let mut empty = S::new(self.context(), -1, 0);
            operation(Ok((&mut empty, self.env.now())));
            empty.poll_write();
        }
    }

    /// Runs `operation` on a partition's shard, which is loaded if necessary.
    pub fn submit_to(&self, local: &LocalNode, partition: i32, operation: Operation<S>) {
        match self.load(local, partition) {
            Ok(shard) => shard.submit(operation),
            Err(code) => operation(Err(code)),
        }
    }

    pub fn submit_all(&self, mut operation: impl FnMut() -> Operation<S>) {
        let membership = self.running();
        for shard in self.all() {
            membership.iter().for_each(|m| Self::start_load(&m.local, &shard));
            shard.submit(operation());
        }
    }

    /// Runs `f` on each shard once it has loaded, and skips those that are unavailable.
    pub async fn for_each(&self, f: impl Fn(&mut S, Now) + Copy + Send + 'static) {
        let mut receivers = Vec::new();
        self.submit_all(|| {
            let (operation, receiver) = read_operation(f);
            receivers.push(receiver);
            operation
        });
        for receiver in receivers {
            let _ = receiver.await;
        }
    }

    /// One round of expiry, in addition to the driver's.
    pub async fn expire(&self) {
        if let Some(wall_ms) = self.env.clock.expiry_ms() {
            self.for_each(move |machine, now| machine.expire(Now { wall_ms, ..now })).await;
        }
    }

    /// No shard is added or resigns while `read` runs.
    pub fn with_shards<T>(&self, read: impl FnOnce(&Shards<S>) -> T) -> T {
        read(&self.shards.lock())
    }

    /// A log-driven machine's shard for a local replica, whether leader or follower.
    pub fn replica_shard(&self, partition: &Arc<Partition>) -> Arc<Shard<S>> {
        const { assert!(S::LOG_DRIVEN) };
        self.get_or_replace(partition, 0, |shard| {
            Arc::ptr_eq(&shard.partition, partition) && shard.epoch == partition.leader_epoch()
        })
    }

    /// None once the node is stopping.
    pub fn running(&self) -> Option<Arc<Membership>> {
        self.membership.upgrade().filter(|_| !self.stopping.load(Ordering::SeqCst))
    }

    /// The partitions that this member leads. None if its metadata is stale, or if it has to report
    /// a partition without a leader. The active replicas do that, or else the first active broker,
    /// so that all other brokers can still list their state.
    pub fn led_partitions(local: &LocalNode) -> Option<Vec<i32>> {
        let (image, me) = (local.metadata.image(), local.node_id());
        let first = image.nodes().find(|b| b.active()).map_or(me, |b| b.id);
        let reports = |p: &image::Partition| {
            p.replicas.contains(&me)
                || me == first && !p.replicas.iter().any(|id| image.active(*id))
        };
        let mut led = Vec::new();
        for (index, p) in (0..).zip(image.topic(S::TOPIC).iter().flat_map(|t| &t.partitions)) {
            if p.leader == me {
                led.push(index);
            } else if p.leader < 0 && reports(p) {
                return None;
            }
        }
        local.is_current(&image).then_some(led)
    }

    pub fn all(&self) -> Vec<Arc<Shard<S>>> {
        self.shards.lock().values().cloned().collect()
    }

    fn partition_count(local: &LocalNode) -> Option<i32> {
        local.metadata.image().topic(S::TOPIC).map(|topic| topic.partitions.len() as i32)
    }

    fn route(&self, membership: &Membership, partition: i32, operation: Operation<S>) {
        // Another coordinator may already be making conflicting decisions.
        if membership.cluster().is_some_and(|c| c.is_self_fenced(S::TOPIC, partition)) {
            return operation(Err(Code::COORDINATOR_NOT_AVAILABLE));
        }
        self.submit_to(&membership.local, partition, operation);
    }

    async fn create_and_resume(self: Arc<Self>, membership: Arc<Membership>) {
        if let Err(e) = Self::create_topic(&membership).await {
            tracing::error!("cannot create {}: {e}", S::TOPIC);
        }
        let partitions = Self::partition_count(&membership.local);
        // Holding the lock keeps new operations from overtaking the queued ones.
        let mut awaiting = self.awaiting_topic.lock();
        for (key, operation) in awaiting.take().unwrap_or_default() {
            match partitions {
                Some(count) => self.route(&membership, partition_of(&key, count), operation),
                None => operation(Err(Code::COORDINATOR_NOT_AVAILABLE)),
            }
        }
    }

    /// Returns the leader's shard, and starts loading it unless that has happened.
    fn load(&self, local: &LocalNode, partition: i32) -> CoordinatorResult<Arc<Shard<S>>> {
        let shard = self.leader_shard(local, partition)?;
        Self::start_load(local, &shard);
        Ok(shard)
    }

    fn start_load(local: &LocalNode, shard: &Arc<Shard<S>>) {
        if shard.begin_load() {
            let shard = shard.clone();
            local.spawn_blocking(move || shard.load());
        }
    }

    fn leader_shard(&self, local: &LocalNode, index: i32) -> CoordinatorResult<Arc<Shard<S>>> {
        if let Some(shard) = self.shards.lock().get(&index).filter(|shard| shard.is_leader()) {
            return Ok(shard.clone());
        }
        // Opening takes the image's lock, which must not be taken under `shards`.
        let partition = local.partition(S::TOPIC, index).map_err(|code| match code {
            Code::NOT_LEADER_OR_FOLLOWER => Code::NOT_COORDINATOR,
            _ => Code::COORDINATOR_NOT_AVAILABLE,
        })?;
        partition.check_leader().map_err(|_| Code::NOT_COORDINATOR)?;
        let seed = local.rng.lock().next_u64();
        Ok(self.get_or_replace(&partition, seed, Shard::is_leader))
    }

    fn get_or_replace(
        &self,
        partition: &Arc<Partition>,
        seed: u64,
        is_current: impl Fn(&Shard<S>) -> bool,
    ) -> Arc<Shard<S>> {
        debug_assert_eq!(partition.log.topic(), S::TOPIC);
        let (mut shards, index) = (self.shards.lock(), partition.log.partition());
        if let Some(shard) = shards.get(&index).filter(|shard| is_current(shard)) {
            return shard.clone();
        }
        let shard = Arc::new(Shard::new(partition.clone(), self.env.clone(), seed));
        if let Some(previous) = shards.insert(index, shard.clone()) {
            previous.unload();
        }
        // The driver must register with the new shard's partition.
        self.env.driver.wake();
        shard
    }

    /// The driver: ticks all shards whenever a high watermark moves or a timer is due.
    async fn drive(runtime: Weak<Self>, env: Arc<ShardEnv<S>>) {
        let interval_ms = env.config.expiry_interval_ms;
        let mut expire_at = env.clock.mono_ms().saturating_add(interval_ms);
        let (mut wait, mut registered) = (Wait::new(), Vec::new());
        wait.on(&env.driver);
        while let Some(this) = runtime.upgrade() {
            #[cfg(test)]
            this.ticks.fetch_add(1, Ordering::Relaxed);
            let now = env.clock.mono_ms();
            env.wake_at.store(i64::MAX, Ordering::SeqCst);
            let shards = this.all();
            if !shards.iter().map(Arc::as_ptr).eq(registered.iter().map(Weak::as_ptr)) {
                wait = Wait::new();
                wait.on(&env.driver);
                shards.iter().for_each(|shard| wait.on(&shard.partition.waiters));
                registered = shards.iter().map(Arc::downgrade).collect();
                // A shard that was added just now has woken the previous `wait`.
                continue;
            }
            let expire = expire_at <= now;
            if expire {
                expire_at = now.saturating_add(interval_ms);
            }
            let limit = expire_at.min(now + TICK_INTERVAL_MAX_MS);
            let next = shards.iter().filter_map(|shard| shard.tick(expire)).fold(limit, i64::min);
            if this.stopping.load(Ordering::SeqCst) && shards.iter().all(|s| s.is_closed()) {
                return;
            }
            drop((this, shards));
            // An operation may have set an earlier timer during the tick.
            let next = next.min(env.wake_at.fetch_min(next, Ordering::SeqCst));
            let sleep_ms = (next - env.clock.mono_ms()).max(0) as u64;
            wait.woken(Instant::now() + Duration::from_millis(sleep_ms)).await;
        }
    }
}

impl<S: StateMachine> LeadershipListener for CoordinatorRuntime<S> {
    fn on_election(&self, partition: i32) {
        if let Some(membership) = self.running().filter(|_| !S::LOG_DRIVEN) {
            // After a failure, the next request retries and gets the error.
            let _ = self.load(&membership.local, partition);
        }
    }

    fn on_resignation(&self, partition: i32) {
        let mut shards = self.shards.lock();
        if let Some(shard) = shards.remove(&partition) {
            shard.resign();
        }
    }

    fn on_process_ended(&self) {
        self.submit_all(|| {
            Box::new(|shard| {
                if let Ok((machine, now)) = shard {
                    machine.on_process_ended(now);
                }
            })
        });
    }

    fn on_topics_deleted(&self, topics: &Arc<DeletedTopics>) {
        if topics.contains_key(S::TOPIC) {
            return std::mem::take(&mut *self.shards.lock()).values().for_each(|s| s.unload());
        }
        self.submit_all(|| {
            let topics = topics.clone();
            Box::new(move |shard| {
                if let Ok((machine, _)) = shard {
                    machine.on_topics_deleted(&topics);
                }
            })
        });
    }
}

/// The partition of a group id or transactional id, as in Kafka: `abs(hashCode) % partitions`.
pub fn partition_of(key: &str, partitions: i32) -> i32 {
    let hash = key.encode_utf16().fold(0i32, |h, c| h.wrapping_mul(31).wrapping_add(i32::from(c)));
    let hash = if hash == i32::MIN { 0 } else { hash.abs() };
    hash % partitions.max(1)
}

/// An operation that responds at once with the result of `read`.
pub(crate) fn read_operation<S, T: Send + 'static>(
    read: impl FnOnce(&mut S, Now) -> T + Send + 'static,
) -> (Operation<S>, oneshot::Receiver<CoordinatorResult<T>>) {
    let (sender, receiver) = oneshot::channel();
    (Box::new(|shard| drop(sender.send(shard.map(|(machine, now)| read(machine, now))))), receiver)
}

/// Waits for an operation's response. An operation that was dropped gets a retriable error.
pub(crate) async fn response<T>(
    receiver: oneshot::Receiver<CoordinatorResult<T>>,
) -> CoordinatorResult<T> {
    receiver.await.unwrap_or(Err(Code::COORDINATOR_NOT_AVAILABLE))
}
