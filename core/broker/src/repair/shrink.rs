//! Shrinks a cluster's metadata to its surviving nodes, and says what that may lose. Pure.

use std::collections::BTreeSet;
use wellhead_state::image::{MetadataImage, PRODUCER_ID_BLOCK, Partition, Record, Resource};

/// The lost nodes may have used later epochs and producer ids than this copy knows. Clients and
/// logs remember them, so this many epochs and blocks of ids are skipped.
pub(super) const SKIP: i32 = 10_000;

/// What a recovery means for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// A survivor was in the ISR or the ELR: it has all that was acknowledged until then.
    InSync,
    /// The surviving replicas were out of sync: the newest records may be lost.
    OutOfSync,
    /// No survivor has a replica: the partition starts empty.
    Lost,
}

pub(super) fn outcome(p: &Partition, survivors: &BTreeSet<i32>) -> Outcome {
    if p.isr.iter().chain(&p.eligible).any(|id| survivors.contains(id)) {
        Outcome::InSync
    } else if p.replicas.iter().any(|id| survivors.contains(id)) {
        Outcome::OutOfSync
    } else {
        Outcome::Lost
    }
}

/// The snapshot of the recovered cluster. It holds no address of the old one.
pub(super) fn shrink(image: &MetadataImage, survivors: &BTreeSet<i32>) -> Vec<Record> {
    let me = image.settings().node_id;
    let (mut records, mut added) = (image.snapshot(), Vec::new());
    records.retain_mut(|record| match record {
        Record::Broker(broker) => {
            (broker.fenced, broker.stopping) = (true, false);
            broker.endpoints.clear();
            survivors.contains(&broker.id)
        }
        Record::Partition { topic, partition, state } => {
            // The controller restores this replication factor as nodes join.
            let key = format!("topic/{topic}/{partition}/replication.factor");
            let factor = state.replicas.len().saturating_sub(state.removing.len());
            *state = shrink_partition(state, survivors, me);
            if state.replicas.len() < factor && image.controller_state(&key).is_none() {
                added.push(Record::controller_state(key, Some(factor.to_string())));
            }
            true
        }
        // Decommissioning is cancelled: every survivor is needed.
        Record::Config { resource: Resource::Broker(_), name, .. } => !name.starts_with("node/"),
        _ => true,
    });
    let next = image.next_producer_id().saturating_add(i64::from(SKIP) * PRODUCER_ID_BLOCK);
    added.push(Record::ProducerIds { broker: me, broker_epoch: -1, next });
    records.extend(added);
    records
}

fn shrink_partition(p: &Partition, survivors: &BTreeSet<i32>, me: i32) -> Partition {
    let mut replicas: Vec<i32> =
        p.replicas.iter().copied().filter(|id| survivors.contains(id)).collect();
    if replicas.is_empty() {
        replicas.push(me);
    }
    // With no eligible leader, the controller waits for all replicas and elects the longest log.
    let eligible = if replicas.len() == 1 { replicas.clone() } else { Vec::new() };
    Partition {
        leader: -1,
        leader_epoch: p.leader_epoch.saturating_add(SKIP),
        partition_epoch: p.partition_epoch.saturating_add(SKIP),
        directories: replicas.iter().map(|id| p.directory_of(*id)).collect(),
        replicas: replicas.into(),
        last_known: eligible.clone(),
        eligible,
        ..Partition::default()
    }
}
