//! Keeps the share-partitions of job queues loaded. Their metrics, their counts of lost jobs and
//! their dead letters then do not depend on a worker.

use super::ShareManager;
use super::retention::queue_partitions;
use crate::local::LocalNode;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use wellhead_state::image::GroupProtocol;
use wellhead_state::share::SharePartitionKey;

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is aborted.
pub(crate) async fn keep_queues_loaded(shares: Arc<ShareManager>) {
    let local = &shares.coordinator.membership.local;
    let mut led = BTreeSet::new();
    loop {
        let changed = local.metadata.wait_until(|| led_partitions(local) != led);
        if led.is_empty() {
            changed.await;
        } else {
            drop(tokio::time::timeout(REFRESH_INTERVAL, changed).await);
        }
        let previous = std::mem::replace(&mut led, led_partitions(local));
        // The metrics of a deleted queue end with it.
        previous.difference(&led).filter_map(|key| shares.loaded(key)).for_each(|l| l.close());
        for key in led.iter().take_while(|_| !local.stopping()) {
            refresh(&shares, key);
            tokio::task::yield_now().await;
        }
    }
}

fn led_partitions(local: &LocalNode) -> BTreeSet<SharePartitionKey> {
    let image = local.metadata.image();
    if !local.is_current(&image) || image.check_group_protocol(GroupProtocol::Share).is_err() {
        return BTreeSet::new();
    }
    queue_partitions(&image, &|partition| partition.leader == local.node_id())
}

fn refresh(shares: &ShareManager, key: &SharePartitionKey) {
    let local = &shares.coordinator.membership.local;
    let Some(leader) = shares.loaded(key) else {
        // The next round tries again, and a description reports the error.
        return drop(shares.attach(key));
    };
    // Without fetches, only a scan tells delayed jobs and transaction markers from ready jobs.
    let idle_ms = local.clock.mono_ms() - leader.used_ms.load(Relaxed);
    if idle_ms >= REFRESH_INTERVAL.as_millis() as i64 {
        leader.report(local);
    }
}
