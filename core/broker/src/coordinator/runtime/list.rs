//! This node's part of a ListGroups result. A client asks every broker and merges the responses,
//! so it cannot notice a partition of the offsets topic that no broker has answered for.

use super::{CoordinatorResult, Shard, Shards, read_op};
use crate::local::LocalNode;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use wellhead_base::Code;
use wellhead_state::group::GroupOverview;
use wellhead_state::image::{OFFSETS_TOPIC, Partition};

/// How long a request waits for an election, since librdkafka does not retry ListGroups.
const ELECTION_WAIT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(20);
const HANDOVER_MS: i64 = 500;

/// The groups of a partition that this node has just stopped leading. The new leader may be asked
/// before it has applied the election, and the old one afterwards. Neither would list the groups,
/// so the old one continues to for a moment.
pub(super) struct Handover {
    until_ms: i64,
    groups: Vec<GroupOverview>,
}

impl Shards {
    /// All groups that this cluster member is responsible for, or an error: never some of them.
    pub async fn list(
        self: &Arc<Self>,
        local: &LocalNode,
    ) -> CoordinatorResult<Vec<GroupOverview>> {
        let deadline = Instant::now() + ELECTION_WAIT;
        loop {
            match self.try_list(local).await {
                Err(Code::NOT_COORDINATOR) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                Err(Code::NOT_COORDINATOR) => return Err(Code::COORDINATOR_LOAD_IN_PROGRESS),
                result => return result,
            }
        }
    }

    pub(super) fn record_handover(&self, partition: i32, shard: &Shard) {
        let Some(local) = self.local.upgrade() else { return };
        let until_ms = local.clock.mono_ms() + HANDOVER_MS;
        self.handovers.lock().insert(partition, Handover { until_ms, groups: shard.list() });
    }

    /// NOT_COORDINATOR while the shards do not match the metadata.
    async fn try_list(
        self: &Arc<Self>,
        local: &LocalNode,
    ) -> CoordinatorResult<Vec<GroupOverview>> {
        if self.stopping() {
            return Err(Code::COORDINATOR_NOT_AVAILABLE);
        }
        let led = led_partitions(local).ok_or(Code::NOT_COORDINATOR)?;
        let mut groups = Vec::new();
        {
            let (shards, now_ms) = (self.shards.lock(), local.clock.mono_ms());
            // The metadata changes a moment before the handover is recorded.
            let leaving = shards.iter().filter(|(partition, _)| !led.contains(partition));
            groups.extend(leaving.flat_map(|(_, shard)| shard.list()));
            let mut handovers = self.handovers.lock();
            handovers.retain(|_, handover| now_ms < handover.until_ms);
            let moved = handovers.iter().filter(|(partition, _)| !led.contains(partition));
            groups.extend(moved.flat_map(|(_, handover)| handover.groups.iter().cloned()));
        }
        for partition in led {
            let (sender, receiver) = oneshot::channel::<CoordinatorResult<Vec<GroupOverview>>>();
            self.submit(local, partition, read_op(sender, |groups, _| groups.list().collect()));
            groups.extend(receiver.await.unwrap_or(Err(Code::COORDINATOR_NOT_AVAILABLE))?);
        }
        Ok(groups)
    }
}

/// The offsets partitions that this node leads. None if its metadata is stale, or if it has to
/// report a partition without a leader. The active replicas do that, or else the first active
/// broker, so that the groups of all other brokers can still be listed.
fn led_partitions(local: &LocalNode) -> Option<Vec<i32>> {
    let (image, me) = (local.metadata.image(), local.node_id());
    let first = image.nodes().find(|b| b.active()).map_or(me, |b| b.id);
    let reports = |p: &Partition| {
        p.replicas.contains(&me) || me == first && !p.replicas.iter().any(|id| image.active(*id))
    };
    let mut led = Vec::new();
    for (index, p) in (0..).zip(image.topic(OFFSETS_TOPIC).iter().flat_map(|t| &t.partitions)) {
        if p.leader == me {
            led.push(index);
        } else if p.leader < 0 && reports(p) {
            return None;
        }
    }
    local.is_current(&image).then_some(led)
}
