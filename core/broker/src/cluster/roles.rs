//! Applies metadata changes to local replicas: makes them leaders or followers, or deletes them
//! (Kafka's `ReplicaManager.applyDelta`).

use super::Membership;
use crate::config::{rules, warn_of_overruled_settings};
use crate::local::LocalNode;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, TopicId};
use wellhead_log::LogConfig;
use wellhead_quorum::QUORUM_TOPIC;
use wellhead_state::image::{
    METADATA_TOPIC, MetadataImage, PartitionRole, Record, Resource, Topic,
};

type Key = (TopicId, i32);

/// Name, id and number of partitions of a topic.
type Removed = (Arc<str>, TopicId, usize);

/// The partition has no leader until this process is registered: older metadata describes a
/// previous process, and leadership may have moved since.
fn role(
    local: &LocalNode,
    image: &MetadataImage,
    topic: &Topic,
    partition: i32,
) -> Option<PartitionRole> {
    let mut role = image.role_under(topic, partition, &rules(&local.config, image, topic))?;
    let registered =
        image.node(local.node_id()).is_some_and(|b| b.incarnation == local.incarnation);
    // A founder goes on leading; a member that replays the founder's past does not.
    if !registered && (local.dirs.is_member() || !image.is_standalone()) {
        role.leader = -1;
    }
    Some(role)
}

/// The topics in the current image that `next` lacks.
pub(super) fn deleted_topics(local: &LocalNode, next: &MetadataImage) -> Vec<Removed> {
    let image = local.metadata.image();
    let gone = image.topics().filter(|t| next.topic_by_id(t.id).is_none());
    gone.map(|t| (t.name.clone(), t.id, t.partitions.len())).collect()
}

/// The new partitions with a replica on this node.
pub(super) fn new_local_replicas(
    local: &LocalNode,
    records: &[Record],
) -> Vec<(String, i32, TopicId)> {
    let image = local.metadata.image();
    let mut names: HashMap<TopicId, &str> = HashMap::new();
    let mut new = Vec::new();
    for r in records {
        match r {
            Record::Topic { name, id } => drop(names.insert(*id, name)),
            Record::Partition { topic, partition, state }
                if state.replicas.contains(&local.node_id()) =>
            {
                let name = names.get(topic).map(|n| (*n).to_owned());
                let name = name.or_else(|| image.topic_by_id(*topic).map(|t| t.name.to_string()));
                new.extend(name.map(|n| (n, *partition, *topic)));
            }
            _ => {}
        }
    }
    new
}

/// Sets aside replicas that were reassigned or deleted while this node was down. The image must be
/// current. Blocks on the disk.
pub(super) fn remove_stray_replicas(local: &LocalNode) {
    let me = local.node_id();
    // Held to the end: a topic that took one of the names meanwhile would be set aside instead.
    let image = local.metadata.image();
    let unwanted = local.dirs.find_strays(|topic, partition, id| {
        let state =
            image.topic_by_id(id).and_then(|t| t.partitions.get(usize::try_from(partition).ok()?));
        topic == METADATA_TOPIC
            || topic == QUORUM_TOPIC
            || state.is_some_and(|p| p.replicas.contains(&me))
    });
    if unwanted.is_empty() {
        return;
    }
    tracing::warn!(
        "{} partition(s) were reassigned or deleted while this node was down: their files are \
         set aside",
        unwanted.len()
    );
    if let Err(e) = local.dirs.set_aside(&unwanted) {
        tracing::warn!("cannot set aside the files of stray partitions: {e}");
    }
}

pub(super) fn assign_all(membership: &Membership) {
    membership.update_processes();
    if let Some(cluster) = membership.cluster() {
        cluster.brokers_changed(&membership.local.metadata.image());
    }
    let keys = membership
        .local
        .metadata
        .image()
        .topics()
        .flat_map(|t| (0..t.partitions.len() as i32).map(|p| (t.id, p)))
        .collect_btree();
    assign(membership, &keys);
}

/// Updates the replicas that the records may affect.
pub(super) fn assign_changed(membership: &Membership, records: &[Record]) {
    membership.update_processes();
    let mut keys: BTreeSet<Key> = BTreeSet::new();
    {
        let local = &membership.local;
        let image = local.metadata.image();
        let of_topic =
            |t: &Topic| (0..t.partitions.len() as i32).map(|p| (t.id, p)).collect::<Vec<_>>();

        let mut brokers: BTreeSet<i32> = BTreeSet::new();
        let mut everything = false;
        for r in records {
            match r {
                Record::Partition { topic, partition, .. } => {
                    keys.insert((*topic, *partition));
                }
                Record::PartitionChange(u) => drop(keys.insert((u.topic, u.partition))),
                Record::Config { resource: Resource::Topic(name), .. } => {
                    keys.extend(image.topic(name).map_or_default(|t| of_topic(t)));
                }
                _ if r.is_bookkeeping() => {}
                Record::Config { resource: Resource::Broker(_), .. }
                | Record::Feature { .. }
                | Record::ClearEligible { .. } => everything = true,
                Record::Broker(b) if b.id == local.node_id() => everything = true,
                Record::Broker(b) => drop(brokers.insert(b.id)),
                Record::BrokerChange { id, .. } | Record::RemoveBroker { id, .. } => {
                    brokers.insert(*id);
                }
                _ => {}
            }
        }

        if let Some(cluster) = membership.cluster().filter(|_| !brokers.is_empty()) {
            cluster.brokers_changed(&image);
        }
        if everything && local.is_current(&image) {
            warn_of_overruled_settings(&local.config, &image);
        }

        if everything || !brokers.is_empty() {
            let me = local.node_id();
            for t in image.topics() {
                // A leader tracks which followers are eligible for the ISR.
                let concerned = |p: &wellhead_state::image::Partition| {
                    p.leader == me && p.replicas.iter().any(|b| brokers.contains(b))
                };
                let some =
                    t.partitions.iter().enumerate().filter(|(_, p)| everything || concerned(p));
                keys.extend(some.map(|(i, _)| (t.id, i as i32)));
            }
        }
    }

    assign(membership, &keys);
    let unblocked = membership.local.take_unblocked();
    if !unblocked.is_empty() {
        assign(membership, &unblocked);
    }
}

pub(super) fn assign(membership: &Membership, keys: &BTreeSet<Key>) {
    let local = &membership.local;
    let (me, now_ms) = (local.node_id(), local.clock.mono_ms());
    let mut assigned = Vec::new();
    let _assigning = local.assigning.lock();
    let current = local.is_current(&local.metadata.image());

    let mut config: Option<(TopicId, LogConfig)> = None;
    for (id, partition) in keys {
        let found = {
            let image = local.metadata.image();
            if config.as_ref().is_none_or(|(of, _)| of != id) {
                config = image.topic_by_id(*id).map(|t| (*id, local.log_config(&image, t)));
            }
            image
                .topic_by_id(*id)
                .and_then(|t| Some((t.name.clone(), role(local, &image, t, *partition)?)))
        };
        let Some((name, mut role)) = found else { continue };

        if !role.replicas.contains(&me) {
            if current && let Some(left) = local.partitions.remove(*id, *partition) {
                tracing::info!(
                    "{name}-{partition} has moved to other nodes: its files are deleted here"
                );
                membership.leadership_changed(&name, *partition, false);
                if let Err(e) = local.blocking.in_place(|| left.log.delete()) {
                    tracing::warn!(
                        "cannot delete the files of the reassigned partition \
                         {name}-{partition}: {e}"
                    );
                }
                left.waiters.wake();
            }
            continue;
        }

        match local.partition_by_id(*id, *partition) {
            Ok(p) => {
                local.hold_leader(&p, &mut role);
                let (leads, epoch) = (role.leader == me, role.leader_epoch);
                let as_before = p.check_leader().is_ok() == leads && p.leader_epoch() == epoch;
                // The log and its role must agree on durability, also after a snapshot.
                if let Some((_, config)) = &config {
                    p.log.set_config(config.clone());
                }
                if current && role.replicas.len() > 1 {
                    p.log.check_last_epoch(epoch);
                }
                p.assign(now_ms, me, role);
                if !as_before {
                    membership.leadership_changed(&name, *partition, leads);
                }
                assigned.push((*id, *partition));
            }
            Err(_) if !current => {}
            // It gets its role after its download.
            Err(Code::LEADER_NOT_AVAILABLE) => {}
            Err(code) => tracing::error!("cannot open the replica of {name}-{partition}: {code}"),
        }
    }

    if let Some(cluster) = membership.cluster() {
        cluster.replication.changed(&assigned);
    }
}
