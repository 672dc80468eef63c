//! Samples the voters' wall clocks for [`crate::clock`], and reports while expiry is suspended.
//!
//! A node asks at every tenth heartbeat. With fewer than three voters it asks all unfenced brokers.
//! The request is a ping without a body.

use super::{Cluster, heartbeat};
use crate::inter_broker::links::{Lane, NodeAddress, RpcKind};
use crate::local::LocalNode;
use crate::task::join::join_all;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use wellhead_state::image::Broker;

/// While expiry is suspended, the clocks are sampled at every heartbeat instead.
const HEARTBEATS_PER_SAMPLE: u64 = 10;
const TIMEOUT_MS: i64 = 1_000;
/// A majority may be missing for a moment, as during a restart.
const WARN_AFTER_MS: i64 = 5_000;
const WARN_INTERVAL_MS: i64 = 300_000;

enum Sample {
    /// The node's wall clock minus the local monotonic clock.
    OffsetMs(i64),
    Missing,
}

pub(super) async fn run(cluster: Weak<Cluster>) {
    let Some(local) = cluster.upgrade().and_then(|c| c.local.upgrade()) else { return };
    // Older metadata may name this node as the only voter.
    local.metadata.wait_until(|| local.is_current(&local.metadata.image())).await;
    let (mut trusted_ms, mut warned_ms) = (local.clock.mono_ms(), None);
    for heartbeats in 0..u64::MAX {
        if heartbeats.is_multiple_of(HEARTBEATS_PER_SAMPLE) || local.clock.expiry_ms().is_none() {
            let Some(cluster) = cluster.upgrade() else { return };
            sample_voters(&cluster, &local).await;
        }
        let (now_ms, skew_ms) = (local.clock.mono_ms(), local.quorum_clock.skew_ms());
        if local.clock.expiry_ms().is_some() {
            trusted_ms = now_ms;
            if warned_ms.take().is_some() {
                tracing::warn!("this node's clock agrees with the quorum's again; expiry resumes");
            }
        } else if (skew_ms.is_some() || now_ms - trusted_ms >= WARN_AFTER_MS)
            && warned_ms.is_none_or(|at_ms| now_ms - at_ms >= WARN_INTERVAL_MS)
        {
            warned_ms = Some(now_ms);
            warn(local.node_id(), skew_ms);
        }
        tokio::time::sleep(heartbeat::interval(&local.config)).await;
    }
}

async fn sample_voters(cluster: &Arc<Cluster>, local: &Arc<LocalNode>) {
    let ask = |voter| sample(cluster.clone(), local.clone(), voter);
    let (own_ms, mut offsets_ms, mut missing) = (own_offset_ms(local), Vec::new(), 0);
    for sample in join_all(voters(cluster, local), ask).await {
        match sample {
            Sample::OffsetMs(offset_ms) => offsets_ms.push(offset_ms),
            Sample::Missing => missing += 1,
        }
    }
    if offsets_ms.len() + missing == 0 {
        // No voter is known yet.
        offsets_ms.push(own_ms);
    }
    let voters = offsets_ms.len() + missing;
    local.quorum_clock.on_samples(own_ms, &mut offsets_ms, voters);
}

/// With fewer than three voters the unfenced brokers count too, so that no clock decides alone.
fn voters(cluster: &Cluster, local: &LocalNode) -> Vec<NodeAddress> {
    let mut voters = BTreeMap::new();
    for voter in cluster.quorum.status().voters {
        voters.insert(voter.node_id, NodeAddress::of_member(&voter));
    }
    let image = local.metadata.image();
    if voters.len() < 3 {
        for broker in image.nodes().filter(|broker| !broker.fenced) {
            voters.entry(broker.id).or_insert_with(|| NodeAddress::of_broker(broker));
        }
    }
    voters.retain(|id, _| image.node(*id).is_none_or(Broker::is_wellhead));
    voters.into_values().collect()
}

async fn sample(cluster: Arc<Cluster>, local: Arc<LocalNode>, voter: NodeAddress) -> Sample {
    if voter.node == cluster.node_id {
        return Sample::OffsetMs(own_offset_ms(&local));
    }
    let (sent_ms, timeout) = (local.clock.mono_ms(), Duration::from_millis(TIMEOUT_MS as u64));
    let response = cluster
        .links
        .send_internal(RpcKind::Ping, &voter, Lane::Pings, Bytes::new(), timeout)
        .await;
    let now_ms = local.clock.mono_ms();
    match response.as_ref().map(|body| body.first_chunk()) {
        // A paused process reads its responses late.
        Ok(Some(wall_ms)) if now_ms - sent_ms <= TIMEOUT_MS => {
            Sample::OffsetMs(i64::from_be_bytes(*wall_ms).saturating_sub(now_ms))
        }
        _ => Sample::Missing,
    }
}

fn own_offset_ms(local: &LocalNode) -> i64 {
    local.quorum_clock.machine.wall_ms() - local.clock.mono_ms()
}

fn warn(node: i32, skew_ms: Option<i64>) {
    let problem = match skew_ms.map(|ms| ms / 1000) {
        Some(seconds @ 0..) => format!("is {seconds} s ahead of the quorum's"),
        Some(seconds) => format!("is {} s behind the quorum's", -seconds),
        None => "is not confirmed by a majority of the voters".to_owned(),
    };
    tracing::error!(
        "the clock of node {node} {problem}, so this node compacts nothing and expires no \
         records, offsets, producer ids or transactional ids. Synchronize the nodes' clocks to \
         within wellhead.clock.skew.max.ms"
    );
}
