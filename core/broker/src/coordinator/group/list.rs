//! This node's part of a ListGroups result. A client asks every broker and merges the responses,
//! so it cannot notice a partition of the offsets topic that no broker has answered for.

use super::machine::GroupMachine;
use crate::coordinator::runtime::{
    CoordinatorResult, CoordinatorRuntime, read_operation, response,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use wellhead_base::Code;
use wellhead_state::group::GroupOverview;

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
    let led = Runtime::led_partitions(local).ok_or(Code::NOT_COORDINATOR)?;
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
