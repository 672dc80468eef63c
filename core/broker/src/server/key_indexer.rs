//! The background task that builds, merges and deletes the key indexes of leaders and followers.
//! Lookups are correct without it, because they scan what is not indexed.

use crate::node::Node;
use crate::partition::Partition;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::TopicId;

const INTERVAL: Duration = Duration::from_millis(200);
/// The interval without indexed topics, when only the files of a disabled index can be due.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
const ERROR_BACKOFF: Duration = Duration::from_secs(10);

type PartitionId = (TopicId, i32);

pub(super) async fn run(node: Arc<Node>) {
    let (mut retry_at, mut may_idle) = (BTreeMap::new(), true);
    loop {
        let in_use = || node.metadata.image().topics().any(|topic| topic.has_key_index());
        if may_idle {
            let _ = tokio::time::timeout(IDLE_INTERVAL, node.metadata.wait_until(in_use)).await;
        }
        tokio::time::sleep(INTERVAL).await;
        // An index that is disabled during these rounds needs another one to delete its files.
        may_idle = !in_use() && node.is_current(&node.metadata.image());
        while run_round(&node, &mut retry_at).await {}
    }
}

/// Gives one step to each partition that is due. Returns whether work remains.
async fn run_round(node: &Node, retry_at: &mut BTreeMap<PartitionId, Instant>) -> bool {
    if !node.is_current(&node.metadata.image()) {
        return false;
    }
    retry_at.retain(|_, at| *at > Instant::now());
    let mut more = false;
    for (id, partition) in due_partitions(node) {
        if node.stopping() || retry_at.contains_key(&id) {
            continue;
        }
        let log = partition.log.clone();
        let step = node.spawn_blocking(move || log.maintain_key_index().map_err(|e| e.to_string()));
        match step.await.unwrap_or_else(|panic| Err(panic.to_string())) {
            Ok(unfinished) => more |= unfinished,
            Err(e) => {
                let topic = partition.log.topic();
                tracing::warn!(topic, partition = id.1, "cannot update the key index: {e}");
                retry_at.insert(id, Instant::now() + ERROR_BACKOFF);
            }
        }
    }
    more
}

/// Sorted, so that simulations are deterministic.
fn due_partitions(node: &Node) -> BTreeMap<PartitionId, Arc<Partition>> {
    let mut due = BTreeMap::new();
    for (topic, index, partition) in node.partitions.all() {
        if partition.log.key_index_is_due() {
            due.insert((topic, index), partition);
        }
    }
    due
}
