//! This node's part of a ListGroups result. A client asks every broker and merges the responses,
//! so it cannot notice a partition of the offsets topic that no broker has answered for.

use super::machine::GroupMachine;
use crate::coordinator::runtime::{
    CoordinatorResult, CoordinatorRuntime, read_operation, response,
};
use crate::local::LocalNode;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use wellhead_base::Code;
use wellhead_state::group::GroupOverview;
use wellhead_state::image::{OFFSETS_TOPIC, Partition};

/// How long a request waits for an election, since librdkafka does not retry ListGroups.
const ELECTION_WAIT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

type Runtime = CoordinatorRuntime<GroupMachine>;

/// All groups that this cluster member is responsible for, or an error: never some of them.
pub(super) async fn in_cluster(runtime: Arc<Runtime>) -> CoordinatorResult<Vec<GroupOverview>> {
    let deadline = Instant::now() + ELECTION_WAIT;
    loop {
        match try_list(&runtime).await {
            Err(Code::NOT_COORDINATOR) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            Err(Code::NOT_COORDINATOR) => return Err(Code::COORDINATOR_LOAD_IN_PROGRESS),
            result => return result,
        }
    }
}

/// NOT_COORDINATOR while the shards do not match the metadata.
async fn try_list(runtime: &Runtime) -> CoordinatorResult<Vec<GroupOverview>> {
    let membership = runtime.running().ok_or(Code::COORDINATOR_NOT_AVAILABLE)?;
    let local = &membership.local;
    let led = led_partitions(local).ok_or(Code::NOT_COORDINATOR)?;
    let mut groups = Vec::new();
    runtime.with_shards(|shards| {
        // The metadata changes a moment before the handover is recorded.
        let leaving = shards.iter().filter(|(partition, _)| !led.contains(partition));
        groups.extend(leaving.flat_map(|(_, shard)| shard.inspect(GroupMachine::list)));
        let (mut handovers, now_ms) = (runtime.context().handovers.lock(), local.clock.mono_ms());
        handovers.retain(|_, handover| now_ms < handover.until_ms);
        let moved = handovers.iter().filter(|(partition, _)| !led.contains(partition));
        groups.extend(moved.flat_map(|(_, handover)| handover.groups.iter().cloned()));
    });
    for partition in led {
        let (operation, receiver) = read_operation(|machine: &mut GroupMachine, _| machine.list());
        runtime.submit_to(local, partition, operation);
        groups.extend(response(receiver).await?);
    }
    Ok(groups)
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
