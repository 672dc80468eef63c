//! The group coordinator as requests meet it: each becomes an operation on its group's shard.
//!
//! Owns: which partition of `__consumer_offsets` a group lives in, and the making of that topic by
//! the first request that needs it. Does not own: the groups and their logs (`shards`), the
//! protocol (`state::group`), request and response forms (`api`).
//!
//! Invariants: operations reach their shards in the order they arrive, also those that waited for
//! the topic; a request is always answered, if only with an error, because dropping an operation
//! answers it.

#[cfg(test)]
mod tests;

pub use crate::coordinator::runtime::CoordinatorResult;

use crate::cluster::Membership;
use crate::cluster::commands;
use crate::coordinator::runtime::{Op, Shards, read_op};
use crate::local::LocalNode;
use futures_core::future::BoxFuture;
use parking_lot::Mutex;
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::oneshot;
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_state::group::{Effects, GroupMetadataManager, GroupOverview, Now, Reply, Token};
use wellhead_state::image::OFFSETS_TOPIC;

/// Kafka's place of a group: `abs(javaHash(group)) % partitions`.
pub fn partition_of(group: &str, partitions: i32) -> i32 {
    let hash =
        group.encode_utf16().fold(0i32, |h, c| h.wrapping_mul(31).wrapping_add(i32::from(c)));
    let hash = if hash == i32::MIN { 0 } else { hash.abs() };
    hash % partitions.max(1)
}

/// The groups of this node.
#[derive(Debug)]
pub struct GroupCoordinator {
    inner: Arc<Inner>,
}

struct Inner {
    membership: Weak<Membership>,
    shards: Arc<Shards>,
    /// Operations that wait for the offsets topic to be made, in order of arrival; None when nobody
    /// makes it.
    creating: Mutex<Option<Vec<(String, Op)>>>,
    token_next: AtomicU64,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Coordinator").field("shards", &self.shards.count()).finish_non_exhaustive()
    }
}

impl GroupCoordinator {
    pub(crate) fn new(membership: &Arc<Membership>) -> Self {
        Self {
            inner: Arc::new(Inner {
                membership: Arc::downgrade(membership),
                shards: membership.shards.clone(),
                creating: Mutex::new(None),
                token_next: AtomicU64::new(1),
            }),
        }
    }

    /// Called before `start` by who knows that no client which shared a process with an earlier
    /// broker of this directory is alive: their groups do not wait for them.
    pub fn evict_embedded_members_on_load(&self) {
        self.inner.shards.outlives_its_clients();
    }

    /// Called when the node is ready, on the runtime: loads what is on disk in the background and
    /// starts the driver.
    pub fn start(&self, local: &LocalNode) {
        let member = self.inner.membership.upgrade().is_some_and(|m| m.is_member());
        self.inner.shards.start(local, member);
    }

    /// This node leads a partition of the offsets topic from now on. Not to be called under the
    /// image's lock.
    pub fn led(&self, partition: i32) {
        self.inner.shards.led(partition);
    }
    /// Another node leads a partition of the offsets topic, or nobody does.
    pub fn left(&self, partition: i32) {
        self.inner.shards.left(partition);
    }
    /// Topics were deleted: their committed offsets go.
    pub fn topics_deleted(&self, names: &[String]) {
        self.inner.shards.topics_deleted(names);
    }

    /// Takes no more requests and answers those that wait for other members, so that the server
    /// need not wait for them. What is on its way to the log is answered when it is there.
    pub fn begin_stop(&self) {
        self.inner.shards.set_stopping();
        self.inner.creating.lock().take();
        self.inner.shards.abandon();
    }

    /// Called before the log directory is closed: appends nothing afterwards.
    pub async fn stop(&self) {
        self.begin_stop();
        self.inner.shards.close().await;
    }

    /// Runs `f` on the group's machine, now or when it is loaded, before this returns if it can be;
    /// the machine answers under the token that `f` is given. With `create` the offsets topic is
    /// made if it is not there; without, `f` sees no groups then.
    pub fn write<F>(
        &self,
        group: &str,
        create: bool,
        f: F,
    ) -> impl Future<Output = CoordinatorResult<Reply>> + Send + 'static + use<F>
    where
        F: FnOnce(&mut GroupMetadataManager, Now, Token, &mut Rng, &mut Effects) + Send + 'static,
    {
        let token = self.inner.token_next.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        let group_id = group.to_owned();
        let op: Op = Box::new(move |r| match r {
            Ok(ready) => {
                ready.wait_for(token, sender);
                ready.with_groups(|groups, now, rng, fx| f(groups, now, token, rng, fx));
                ready.touch(&group_id);
            }
            Err(code) => drop(sender.send(Err(code))),
        });
        self.inner.submit(group, create, op);
        async move { receiver.await.unwrap_or(Err(Code::COORDINATOR_NOT_AVAILABLE)) }
    }

    /// Runs `f`, which answers at once, on the group's machine. Where there is no offsets topic `f`
    /// sees no groups.
    pub fn read<T, F>(
        &self,
        group: &str,
        f: F,
    ) -> impl Future<Output = CoordinatorResult<T>> + Send + 'static + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce(&mut GroupMetadataManager, Now) -> T + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        self.inner.submit(group, false, read_op(sender, f));
        async move { receiver.await.unwrap_or(Err(Code::COORDINATOR_NOT_AVAILABLE)) }
    }

    /// Runs `f` on every shard there is; one that another node gets meanwhile is left out.
    pub fn read_all<T, F>(
        &self,
        f: F,
    ) -> impl Future<Output = CoordinatorResult<Vec<T>>> + Send + 'static + use<T, F>
    where
        T: Send + 'static,
        F: Fn(&mut GroupMetadataManager, Now) -> T + Clone + Send + 'static,
    {
        let mut receivers = Vec::new();
        self.inner.shards.submit_each(|| {
            let (sender, receiver) = oneshot::channel();
            receivers.push(receiver);
            read_op(sender, f.clone())
        });
        async move {
            let mut out = Vec::with_capacity(receivers.len());
            for r in receivers {
                match r.await.unwrap_or(Err(Code::COORDINATOR_NOT_AVAILABLE)) {
                    Err(Code::NOT_COORDINATOR) => {}
                    answered => out.push(answered?),
                }
            }
            Ok(out)
        }
    }

    /// The groups for this node's ListGroups response.
    pub(crate) fn list(&self) -> BoxFuture<'static, CoordinatorResult<Vec<GroupOverview>>> {
        if let Some(member) = self.inner.membership.upgrade().filter(|m| m.is_member()) {
            return Box::pin(async move { member.shards.list(&member.local).await });
        }
        let shards = self.read_all(|groups, _| groups.list().collect::<Vec<_>>());
        Box::pin(async move { Ok(shards.await?.into_iter().flatten().collect()) })
    }

    /// Makes the group's partition ready for requests: the topic made, the partition loaded.
    pub fn ready(
        &self,
        group: &str,
    ) -> impl Future<Output = CoordinatorResult<()>> + Send + 'static + use<> {
        let (sender, receiver) = oneshot::channel();
        self.inner.submit(group, true, read_op(sender, |_, _| ()));
        async move { receiver.await.unwrap_or(Err(Code::COORDINATOR_NOT_AVAILABLE)) }
    }

    /// `offsets.commit.timeout.ms`
    pub fn commit_timeout(&self) -> Duration {
        self.inner.shards.commit_timeout()
    }
}

impl Inner {
    /// Brings an operation to its group's shard.
    fn submit(self: &Arc<Self>, group: &str, create: bool, op: Op) {
        let Some(membership) = self.membership.upgrade().filter(|_| !self.shards.stopping()) else {
            return op(Err(Code::COORDINATOR_NOT_AVAILABLE));
        };
        let local = &membership.local;
        // A member that is catching up may not know the offsets topic yet, and would answer that
        // nothing was committed.
        if !local.is_current(&local.metadata.image()) {
            return op(Err(Code::NOT_COORDINATOR));
        }
        // Those who came while the topic was being made go first.
        let mut creating = self.creating.lock();
        let partitions =
            local.metadata.image().topic(OFFSETS_TOPIC).map(|t| t.partitions.len() as i32);
        if let Some(waiting) = &mut *creating {
            return waiting.push((group.to_owned(), op));
        }
        match partitions {
            Some(n) => {
                drop(creating);
                self.dispatch(&membership, group, n, op);
            }
            None if create => {
                *creating = Some(vec![(group.to_owned(), op)]);
                drop(creating);
                local.runtime.spawn(self.clone().create_topic(membership.clone()));
            }
            None => {
                drop(creating);
                self.shards.on_nothing(local, op);
            }
        }
    }

    fn dispatch(&self, membership: &Membership, group: &str, partitions: i32, op: Op) {
        let partition = partition_of(group, partitions);
        // Its members would keep partitions that another coordinator gives to others.
        if membership.cluster().is_some_and(|c| c.is_self_fenced(OFFSETS_TOPIC, partition)) {
            return op(Err(Code::COORDINATOR_NOT_AVAILABLE));
        }
        self.shards.submit(&membership.local, partition, op);
    }

    /// Makes the offsets topic, then lets those who waited go on in their order.
    async fn create_topic(self: Arc<Self>, membership: Arc<Membership>) {
        let local = &membership.local;
        let made = commands::create_missing(&membership, vec![OFFSETS_TOPIC.to_owned()]).await;
        let failure = match made.map(|mut m| m.pop()) {
            Ok(Some(created)) => {
                created.result.err().filter(|e| e.code != Code::TOPIC_ALREADY_EXISTS)
            }
            Ok(None) => None,
            Err(e) => Some(e),
        };
        if let Some(e) = &failure {
            tracing::error!("{OFFSETS_TOPIC} cannot be made: {e}");
        }
        let partitions =
            local.metadata.image().topic(OFFSETS_TOPIC).map(|t| t.partitions.len() as i32);
        // The lock is held until all are dispatched, so that nobody overtakes them.
        let mut creating = self.creating.lock();
        for (group, op) in creating.take().unwrap_or_default() {
            match partitions {
                Some(n) => self.dispatch(&membership, &group, n, op),
                None => op(Err(Code::COORDINATOR_NOT_AVAILABLE)),
            }
        }
    }
}
