//! What must hold once the faults and the writes have ended.

use super::Tier;
use super::history::{Partition, Policy};
use crate::world::Step;
use std::sync::Arc;
use wellhead_broker::Node;

/// Covers the period of retention, and its bucket calls.
const EXPIRY_DELAY_MS: i64 = 1_500;

impl Tier {
    /// The error names what is still missing. `nodes` has all slots.
    pub fn check_settled(&self, nodes: &[&Arc<Node>]) -> Step {
        let history = self.clients.history.borrow();
        for partition in history.partitions.values() {
            self.check_partition(partition, nodes, history.wall_ms).map_err(|e| {
                format!("{e} ({}, which ends at {})", partition.name, partition.end())
            })?;
        }
        if self.bucket.is_idle() { Ok(()) } else { Err("R-IDLE the bucket is in use".into()) }
    }

    fn check_partition(&self, partition: &Partition, nodes: &[&Arc<Node>], wall_ms: i64) -> Step {
        let (end, policy) = (partition.end(), partition.policy);
        let image = nodes[0].metadata.image();
        let state = image.partition(partition.name.0, partition.name.1).ok_or("R-LIVE no topic")?;
        if state.leader < 0 || state.isr.len() < state.replicas.len() || !state.adding.is_empty() {
            return Err(format!("R-LIVE {state:?}"));
        }

        let archive = self.archives.of(partition).ok_or("R-LIVE there is no archive")?;
        let manifest = &archive.manifest;
        if manifest.leader_epoch != state.leader_epoch
            || manifest.end < end && partition.deletable < end
        {
            return Err(format!(
                "R-LIVE the archive ends at {} in leader epoch {} of {}",
                manifest.end, manifest.leader_epoch, state.leader_epoch
            ));
        }

        let Policy { retention_ms, retention_bytes, .. } = policy;
        if let Some((first, rest)) = archive.chunks.split_first()
            && (retention_ms.is_some_and(|ms| first.newest_ms < wall_ms - ms - EXPIRY_DELAY_MS)
                || retention_bytes.is_some_and(|b| rest.iter().map(|c| c.bytes).sum::<u64>() >= b))
        {
            return Err(format!("R-EXPIRE the archive keeps {first:?}"));
        }

        let newest_ms = partition.batches.iter().map(|batch| batch.max_timestamp).max();
        let has_aged = policy.local_retention_ms.is_some_and(|ms| newest_ms < Some(wall_ms - ms));
        let log_of = |id: i32| {
            let replica =
                nodes[id as usize - 1].partitions.get(partition.topic_id, partition.name.1);
            replica.map(|replica| replica.log.clone()).ok_or(format!("R-LIVE no replica on {id}"))
        };
        let leader_start = log_of(state.leader)?.log_start_offset();
        for id in state.replicas.iter() {
            let log = log_of(*id)?;
            let offsets = log.offsets().map_err(|e| format!("R-LIVE node {id}: {e}"))?;
            if (offsets.last_stable, offsets.log_end) != (end, end) {
                return Err(format!("R-LIVE node {id} has {offsets:?}"));
            }

            // The leader's segments decide, and only whole ones are deleted.
            let after_first = log.size_from(offsets.log_start + 1);
            let (bytes, limit) = (log.size_bytes(), policy.local_retention_bytes);
            if offsets.log_start < manifest.start.max(leader_start)
                || bytes > 0 && (has_aged || limit == Some(0))
                || *id == state.leader && limit.is_some_and(|limit| after_first > limit)
            {
                return Err(format!("R-EXPIRE node {id} keeps {bytes} bytes: {offsets:?}"));
            }
        }

        match archive.leak(&self.bucket.objects, state.leader as usize - 1) {
            Some(name) => Err(format!("R-LEAK manifest {} does not list {name}", manifest.number)),
            None => Ok(()),
        }
    }

    /// A commit without faults leaves only the previous manifest.
    pub fn check_manifests(&self) -> Step {
        for partition in self.clients.history.borrow().partitions.values() {
            let count = self.archives.of(partition).map(|a| a.manifests(&self.bucket.objects));
            if count != Some(2) {
                return Err(format!("R-LEAK {} has {count:?} manifests", partition.name));
            }
        }
        Ok(())
    }
}
