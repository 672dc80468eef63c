//! The share coordinator (Kafka's `ShareCoordinatorService`): stores the state of share-partitions
//! in `__share_group_state`, and keeps that topic short.

mod machine;
mod remote;
#[cfg(test)]
mod tests;

use super::runtime::{
    CoordinatorResult, CoordinatorRuntime, Operation, RuntimeConfig, Shard, partition_of,
    read_operation, response,
};
use crate::cluster::Membership;
use crate::inter_broker::links::Lane;
use crate::partition::Partition;
use futures_core::future::BoxFuture;
use machine::{Responder, ShareMachine};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use wellhead_base::Code;
use wellhead_state::group::Now;
use wellhead_state::image::SHARE_STATE_TOPIC;
use wellhead_state::share::{SharePartitionKey, ShareState, StateRequest};

/// Connections to each other node, so that one stalled shard delays only some of the others.
const LANES: i32 = 4;
const RETRY_BACKOFF: Duration = Duration::from_millis(25);

type StateResult = CoordinatorResult<ShareState>;
type MayDelete<'a> = &'a (dyn Fn(Arc<Partition>) -> BoxFuture<'a, bool> + Sync);

pub(crate) struct ShareCoordinator {
    pub runtime: Arc<CoordinatorRuntime<ShareMachine>>,
    pub membership: Arc<Membership>,
    pub write_timeout: Duration,
    /// The last checkpoint of each partition whose obsolete records could not be deleted yet.
    postponed: Mutex<BTreeMap<i32, Checkpoint>>,
}

#[derive(Clone, Copy)]
struct Checkpoint {
    leader_epoch: i32,
    obsolete_below: i64,
}

impl ShareCoordinator {
    pub fn new(membership: &Arc<Membership>) -> Arc<Self> {
        let setting = |name| membership.local.config.int(name) as u64;
        let read_bytes = setting("share.coordinator.load.buffer.size") as usize;
        let config = RuntimeConfig { read_bytes, ..RuntimeConfig::default() };
        Arc::new(Self {
            runtime: CoordinatorRuntime::new(membership, (), config),
            membership: membership.clone(),
            write_timeout: Duration::from_millis(setting("share.coordinator.write.timeout.ms")),
            postponed: Mutex::default(),
        })
    }

    /// Creates the topic and loads the key's partition.
    pub fn ready(&self, key: &str) -> BoxFuture<'static, CoordinatorResult<()>> {
        let (operation, receiver) = read_operation(|_, _| ());
        self.runtime.submit(key, true, operation);
        Box::pin(response(receiver))
    }

    /// Submits the request to this node's shard before it returns.
    pub fn submit(
        &self,
        key: &SharePartitionKey,
        request: StateRequest,
    ) -> impl Future<Output = StateResult> + use<> {
        let owned = key.clone();
        let (operation, reply) =
            self.operation(move |machine, now, token| machine.handle(now, &owned, token, request));
        self.runtime.submit(&key.to_string(), true, operation);
        reply
    }

    /// Calls the key's coordinator on any node (Kafka's `Persister`), and retries during failovers.
    pub async fn call(&self, key: &SharePartitionKey, request: &StateRequest) -> StateResult {
        let deadline = Instant::now() + self.write_timeout;
        loop {
            match self.attempt(key, request).await {
                Err(code @ (Code::FENCED_LEADER_EPOCH | Code::FENCED_STATE_EPOCH)) => {
                    return Err(code);
                }
                Err(_) if Instant::now() < deadline && !self.membership.local.stopping() => {
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
                result => return result,
            }
        }
    }

    /// Deletes the state of deleted topics, and the records that a new checkpoint makes obsolete.
    /// `may_delete` decides, after the checkpoint, whether its partition's records can go. If not,
    /// the next call asks again.
    pub async fn prune(&self, may_delete: MayDelete<'_>) {
        for shard in self.runtime.all() {
            for key in shard.inspect(|machine| machine.keys().cloned().collect::<Vec<_>>()) {
                if self.membership.local.metadata.image().topic_by_id(key.topic).is_none() {
                    drop(self.submit(&key, StateRequest::Delete));
                }
            }
            if let Err(code) = self.prune_shard(&shard, may_delete).await {
                let partition = shard.partition.log.partition();
                tracing::warn!("cannot prune {SHARE_STATE_TOPIC}-{partition}: {code}");
            }
        }
    }

    async fn prune_shard(
        &self,
        shard: &Shard<ShareMachine>,
        may_delete: MayDelete<'_>,
    ) -> CoordinatorResult<()> {
        let log = shard.partition.log.clone();
        let postponed = self.postponed.lock().remove(&log.partition());
        let checkpoint = if shard.inspect(ShareMachine::needs_checkpoint) {
            Some(self.checkpoint(shard).await?)
        } else {
            postponed.filter(|checkpoint| checkpoint.leader_epoch == shard.epoch)
        };
        let Some(checkpoint) = checkpoint else { return Ok(()) };

        if !may_delete(shard.partition.clone()).await {
            self.postponed.lock().insert(log.partition(), checkpoint);
            return Ok(());
        }
        let delete = move || log.delete_records(checkpoint.obsolete_below);
        let deleted = self.membership.local.spawn_blocking(delete).await;
        deleted.map_err(|_| Code::COORDINATOR_NOT_AVAILABLE)?.map_err(|e| e.code())?;
        shard.partition.followers.wake();
        Ok(())
    }

    async fn checkpoint(&self, shard: &Shard<ShareMachine>) -> CoordinatorResult<Checkpoint> {
        let obsolete_below = shard.partition.log.log_end_offset();
        let (operation, reply) = self.operation(ShareMachine::checkpoint);
        shard.submit(operation);
        reply.await?;
        Ok(Checkpoint { leader_epoch: shard.epoch, obsolete_below })
    }

    async fn attempt(&self, key: &SharePartitionKey, request: &StateRequest) -> StateResult {
        let local = &self.membership.local;
        let route = || {
            let image = local.metadata.image();
            let partitions = &image.topic(SHARE_STATE_TOPIC)?.partitions;
            let shard = partition_of(&key.to_string(), partitions.len() as i32);
            Some((shard, partitions.get(shard as usize)?.leader))
        };
        if let Some(cluster) = self.membership.cluster()
            && let Some((shard, node)) = route().filter(|(_, node)| *node != local.node_id())
        {
            let lane = Lane::ShareState((shard % LANES) as u8);
            let remote = remote::Coordinator { cluster, node, lane, timeout: self.write_timeout };
            let moved = local.metadata.wait_until(|| route() != Some((shard, node)));
            return tokio::select! {
                biased;
                result = Box::pin(remote.call(key, request)) => result,
                () = moved => Err(Code::NOT_COORDINATOR),
            };
        }
        self.submit(key, request.clone()).await
    }

    fn operation<F: FnOnce(&mut ShareMachine, Now, Responder) + Send + 'static>(
        &self,
        run: F,
    ) -> (Operation<ShareMachine>, impl Future<Output = StateResult> + use<F>) {
        let ((sender, receiver), deadline) =
            (oneshot::channel(), Instant::now() + self.write_timeout);
        let operation: Operation<ShareMachine> = Box::new(|shard| match shard {
            Ok((machine, now)) => run(machine, now, sender),
            Err(code) => drop(sender.send(Err(code))),
        });
        (operation, async move {
            let reply = timeout_at(deadline, response(receiver)).await;
            reply.unwrap_or(Err(Code::COORDINATOR_NOT_AVAILABLE))
        })
    }
}
