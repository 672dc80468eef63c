//! The group coordinator (Kafka's `GroupCoordinatorService`): routes rebalances, heartbeats and
//! offset commits to the shard of the group's `__consumer_offsets` partition.

mod damage;
mod list;
mod machine;
mod read_barrier;
mod share_topics;
#[cfg(test)]
mod tests;

pub use super::runtime::{CoordinatorResult, partition_of};

use super::runtime::{BatchKind, CoordinatorRuntime, RuntimeConfig, read_operation, response};
use crate::cluster::Membership;
use crate::local::LocalNode;
use crate::partition::TxnMarker;
use futures_core::future::BoxFuture;
use machine::{GroupContext, GroupMachine};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use wellhead_base::Code;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::Rng;
use wellhead_record::Codec;
use wellhead_state::group::{
    Effects, GroupConfig, GroupMetadataManager, GroupOverview, Now, Reply, Token,
};
use wellhead_state::image::OFFSETS_TOPIC;

/// The groups that this node coordinates. Each method submits its operation before it returns, so
/// requests keep their order no matter when the futures are polled.
#[derive(Clone)]
pub struct GroupCoordinator {
    pub(crate) runtime: Arc<CoordinatorRuntime<GroupMachine>>,
    commit_timeout: Duration,
}

impl GroupCoordinator {
    pub(crate) fn new(membership: &Arc<Membership>) -> Self {
        let config = &membership.local.config;
        let int = |name: &str| config.int(name).clamp(0, i64::from(i32::MAX)) as i32;
        let context = GroupContext {
            config: GroupConfig {
                session_min_ms: int("group.min.session.timeout.ms"),
                session_max_ms: int("group.max.session.timeout.ms"),
                size_max: int("group.max.size") as usize,
                initial_delay_ms: int("group.initial.rebalance.delay.ms"),
                gather_ms: int("wellhead.group.gather.ms"),
                metadata_bytes_max: int("offset.metadata.max.bytes") as usize,
                retention_ms: config.int("offsets.retention.minutes").saturating_mul(60_000),
                ..GroupConfig::default()
            },
            membership: Arc::downgrade(membership),
            ..GroupContext::default()
        };
        let codec = u8::try_from(config.int("offsets.topic.compression.codec")).ok();
        let runtime_config = RuntimeConfig {
            read_bytes: int("offsets.load.buffer.size").max(1) as usize,
            codec: codec.and_then(Codec::from_bits).unwrap_or_default(),
            expiry_interval_ms: config.int("offsets.retention.check.interval.ms").max(1),
            ..RuntimeConfig::default()
        };
        Self {
            runtime: CoordinatorRuntime::new(membership, Arc::new(context), runtime_config),
            commit_timeout: config
                .millis("offsets.commit.timeout.ms")
                .max(Duration::from_millis(1)),
        }
    }

    /// Call this before the node starts if the previous broker's process has exited. Groups then
    /// rebalance without waiting for that process's members.
    pub fn evict_embedded_members_on_load(&self) {
        self.runtime.context().evict_embedded.store(true, Ordering::Release);
    }

    /// Runs `f` on the group's shard, and waits for the reply with the token that `f` gets. A
    /// missing offsets topic is created if `create` is set; otherwise `f` sees no groups.
    pub fn write<F>(
        &self,
        group: &str,
        create: bool,
        f: F,
    ) -> impl Future<Output = CoordinatorResult<Reply>> + Send + 'static + use<F>
    where
        F: FnOnce(&mut GroupMetadataManager, Now, Token, &mut Rng, &mut Effects) + Send + 'static,
    {
        self.write_as(group, create, BatchKind::Plain, f)
    }

    /// Like [`Self::write`], for records that may belong to a transaction.
    pub(crate) fn write_as<F>(
        &self,
        group: &str,
        create: bool,
        kind: BatchKind,
        f: F,
    ) -> impl Future<Output = CoordinatorResult<Reply>> + Send + 'static + use<F>
    where
        F: FnOnce(&mut GroupMetadataManager, Now, Token, &mut Rng, &mut Effects) + Send + 'static,
    {
        let image = self.runtime.context().image();
        let (operation, receiver) =
            GroupMachine::operation(group, kind, |groups, now, token, rng, fx| {
                groups.set_image(image);
                f(groups, now, token, rng, fx);
            });
        self.runtime.submit(group, create, operation);
        response(receiver)
    }

    /// Returns the result of `f` once the membership that it has read or changed is durable.
    pub(crate) fn update<T, F>(
        &self,
        group: &str,
        create: bool,
        f: F,
    ) -> impl Future<Output = CoordinatorResult<T>> + Send + 'static + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce(&mut GroupMetadataManager, Now, &mut Effects) -> T + Send + 'static,
    {
        let ((sender, result), id) = (oneshot::channel(), group.to_owned());
        let durable = self.write(group, create, move |groups, now, token, _, fx| {
            // The client may have disconnected.
            drop(sender.send(Ok(f(groups, now, fx))));
            groups.reply_when_durable(&id, token, fx);
        });
        let timeout = self.commit_timeout;
        async move {
            match tokio::time::timeout(timeout, durable).await {
                Ok(Ok(Reply::Done(Code::NONE))) => response(result).await,
                Ok(Ok(Reply::Done(code)) | Err(code)) => Err(code),
                _ => Err(Code::COORDINATOR_NOT_AVAILABLE),
            }
        }
    }

    /// Commits or aborts a producer's pending offsets in one partition of the offsets topic.
    pub(crate) fn write_marker(
        &self,
        local: &LocalNode,
        partition: i32,
        marker: TxnMarker,
    ) -> impl Future<Output = CoordinatorResult<()>> + Send + 'static + use<> {
        let (operation, receiver) = GroupMachine::write_marker(marker);
        match self.runtime.running() {
            Some(_) => self.runtime.submit_to(local, partition, operation),
            None => operation(Err(Code::COORDINATOR_NOT_AVAILABLE)),
        }
        response(receiver)
    }

    /// Once this succeeds, a read sees all that any coordinator of the group had committed before
    /// the call. None if no other node can be its coordinator.
    pub(crate) fn confirm_leadership(
        &self,
        group: &str,
    ) -> Option<BoxFuture<'static, CoordinatorResult<()>>> {
        let membership = self.runtime.context().membership.upgrade().filter(|m| m.is_member())?;
        let is_sole_replica = membership.local.topic(OFFSETS_TOPIC).is_some_and(|topic| {
            let index = partition_of(group, topic.partitions.len() as i32) as usize;
            topic.partitions.get(index).is_some_and(|p| p.replicas.len() == 1)
        });
        if is_sole_replica || bugs::on(Bug::DeposedCoordinatorAnswers) {
            return None;
        }
        let (operation, receiver) = GroupMachine::confirm_leadership();
        // Only the controller knows whether the topic is really missing.
        self.runtime.submit(group, true, operation);
        let deadline = Instant::now() + self.commit_timeout;
        Some(Box::pin(async move {
            let confirmed = timeout_at(deadline, response(receiver)).await;
            confirmed.unwrap_or(Err(Code::COORDINATOR_NOT_AVAILABLE))
        }))
    }

    /// Returns the result of `f`, which sees no groups if there is no offsets topic.
    pub fn read<T, F>(
        &self,
        group: &str,
        f: F,
    ) -> impl Future<Output = CoordinatorResult<T>> + Send + 'static + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce(&mut GroupMetadataManager, Now) -> T + Send + 'static,
    {
        let (operation, receiver) =
            read_operation(|m: &mut GroupMachine, now| f(&mut m.groups, now));
        self.runtime.submit(group, false, operation);
        response(receiver)
    }

    /// Runs `f` on every shard, except those that have moved to another node.
    pub fn read_all<T, F>(
        &self,
        f: F,
    ) -> impl Future<Output = CoordinatorResult<Vec<T>>> + Send + 'static + use<T, F>
    where
        T: Send + 'static,
        F: Fn(&mut GroupMetadataManager, Now) -> T + Clone + Send + 'static,
    {
        let mut receivers = Vec::new();
        self.runtime.submit_all(|| {
            let f = f.clone();
            let (operation, receiver) =
                read_operation(move |m: &mut GroupMachine, now| f(&mut m.groups, now));
            receivers.push(receiver);
            operation
        });
        async move {
            let mut results = Vec::with_capacity(receivers.len());
            for receiver in receivers {
                match response(receiver).await {
                    Err(Code::NOT_COORDINATOR) => {}
                    result => results.push(result?),
                }
            }
            Ok(results)
        }
    }

    /// The groups for this node's ListGroups response.
    pub(crate) fn list(&self) -> BoxFuture<'static, CoordinatorResult<Vec<GroupOverview>>> {
        if self.runtime.context().membership.upgrade().is_some_and(|m| m.is_member()) {
            return Box::pin(list::in_cluster(self.runtime.clone()));
        }
        let shards = self.read_all(|groups, _| groups.list().collect::<Vec<_>>());
        Box::pin(async move { Ok(shards.await?.into_iter().flatten().collect()) })
    }

    /// Creates the offsets topic and loads the group's partition.
    pub fn ready(
        &self,
        group: &str,
    ) -> impl Future<Output = CoordinatorResult<()>> + Send + 'static + use<> {
        let (operation, receiver) = read_operation(|_, _| ());
        self.runtime.submit(group, true, operation);
        response(receiver)
    }

    /// `offsets.commit.timeout.ms`
    pub fn commit_timeout(&self) -> Duration {
        self.commit_timeout
    }
}
