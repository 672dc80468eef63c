//! The background task that removes erased records from the disks of leaders and followers.
//!
//! It runs at the log cleaner's interval and pace, so that many erasures share one rewrite, but
//! also where compaction is disabled. A last round precedes a shutdown, since a script that erases
//! a key may end before the first interval does.

use super::{compaction_period, partitions, throttle_cleaner};
use crate::node::Node;
use crate::partition::Partition;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use wellhead_base::{Code, Error, Result};

/// How long a round waits for the replicas to commit a segment that it has sealed.
const COMMIT_WAIT: Duration = Duration::from_secs(2);
/// How long a shutdown waits for the last round.
const CLOSE_WAIT: Duration = Duration::from_secs(10);

pub(super) async fn run(node: Arc<Node>) {
    loop {
        sleep(compaction_period(&node).max(Duration::from_millis(10))).await;
        run_round(&node).await;
    }
}

/// Call it before the node begins to stop.
pub(crate) async fn finish(node: &Arc<Node>) {
    if timeout(CLOSE_WAIT, run_round(node)).await.is_err() {
        tracing::warn!(
            "the broker closes with erased records on its disk; its next run removes them"
        );
    }
}

async fn run_round(node: &Arc<Node>) {
    clean_stores(node).await;

    let wiping = node.clone();
    let wiped = node.spawn_blocking(move || {
        for log in wiping.dirs.all().iter().filter_map(|dir| dir.log.as_ref().ok()) {
            if let Err(e) = log.wipe_discarded_events() {
                tracing::warn!("the journal may keep erased records: {e}");
            }
        }
    });
    let _ = wiped.await;
}

async fn clean_stores(node: &Arc<Node>) {
    if !node.metadata.image().topics().any(|topic| topic.key_partitioner().is_some()) {
        return;
    }
    let finding = node.clone();
    let pending = node.spawn_blocking(move || {
        let mut stores = partitions(&finding, |config| config.key_placement.is_some());
        stores.retain(|partition| partition.log.has_pending_erasures());
        stores
    });

    for partition in pending.await.unwrap_or_default() {
        if node.stopping() {
            return;
        }
        let (topic, index) = (partition.log.topic(), partition.log.partition());
        match remove_erased(node, &partition).await {
            Ok(Some(bytes)) => {
                tracing::info!(topic, partition = index, bytes, "removed erased records");
                throttle_cleaner(node, bytes).await;
            }
            Ok(None) => {}
            Err(e) => tracing::warn!(
                topic,
                partition = index,
                "erased records stay on the disk until a later attempt succeeds: {e}"
            ),
        }
    }
}

/// Returns the bytes read and written, or None if the replicas are behind.
async fn remove_erased(node: &Node, partition: &Partition) -> Result<Option<u64>> {
    let panicked = |e| Error::new(Code::UNKNOWN_SERVER_ERROR, format!("{e}"));
    let (log, now_ms) = (partition.log.clone(), node.clock.wall_ms());
    let offset = node.spawn_blocking(move || log.seal_erased(now_ms)).await.map_err(panicked)??;

    let (sealed_end, deadline) = (partition.log.log_end_offset(), Instant::now() + COMMIT_WAIT);
    while partition.log.high_watermark() < sealed_end && Instant::now() < deadline {
        sleep(Duration::from_millis(10)).await;
    }

    let log = partition.log.clone();
    Ok(node.spawn_blocking(move || log.remove_erased(offset, now_ms)).await.map_err(panicked)??)
}
