//! Reports each replica's log directory to the controller (KIP-858), so that a disk failure moves
//! only that disk's partitions.
//!
//! A node with one directory reports only to Kafka's controllers: a damaged leader assigns its
//! replica to the lost directory, and back once another broker leads. Any node reports a replica as
//! lost whose folder belongs to a topic with the same name in another case.

use super::Cluster;
use super::replica_repair::must_resign;
use crate::local::LocalNode;
use crate::storage::log_dirs::ReplicaDir;
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::controller::DirAssignment;
use wellhead_state::image::{Partition, Topic};
use wellhead_wire::messages::AssignReplicasToDirsRequest;
use wellhead_wire::messages::assign_replicas_to_dirs_request::{
    DirectoryData, PartitionData, TopicData,
};

/// Kafka's `DirectoryId.LOST`. The image shows it as unassigned.
const LOST: TopicId = TopicId(2u128.to_be_bytes());
const REPLICAS_PER_REQUEST: usize = 2_000;
/// Shorter than a session, because it delays the next heartbeat.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// `reported_at` is the metadata offset and event count at which nothing was left to report.
pub(super) async fn report(cluster: &Cluster, reported_at: &mut Option<(i64, u64)>) -> Result<()> {
    let local =
        cluster.local.upgrade().ok_or_else(|| Error::new(Code::FAIL, "the node is closed"))?;
    let state =
        Some((cluster.applied(), local.dirs.damage_events() + local.dirs.moves.switches.get()));
    // Before metadata.version 3.7 the registration has no directories.
    let under_kafka = cluster.quorum.is_kafka()
        && local.metadata.image().node(cluster.node_id).is_some_and(|b| !b.directories.is_empty());
    let reports = local.dirs.is_jbod() || under_kafka || !local.blocked_by_twin.lock().is_empty();
    if !reports || *reported_at == state {
        return Ok(());
    }
    let unknown = unreported(&local, under_kafka);
    if !unknown.is_empty() {
        let requested = &unknown[..unknown.len().min(REPLICAS_PER_REQUEST)];
        let response =
            cluster.request_controller(&request(cluster, requested), 0, REQUEST_TIMEOUT).await?;
        if response.error_code != 0 {
            let code = Code(response.error_code);
            return Err(Error::new(
                code,
                format!(
                    "the controller rejected this node's directory assignments: {}",
                    code.description()
                ),
            ));
        }
        // Checked again once the change is in the metadata.
        return Ok(());
    }
    *reported_at = state;
    Ok(())
}

fn unreported(local: &LocalNode, under_kafka: bool) -> Vec<DirAssignment> {
    let me = local.node_id();
    let all_online = local.dirs.all().iter().all(|d| d.is_online());
    let image = local.metadata.image();

    let place = |topic: &Topic, i: i32, p: &Partition| {
        if under_kafka && must_resign(local, &image, topic, i) {
            return Some(DirAssignment { topic: topic.id, partition: i, directory: LOST });
        }
        if local.blocked_by_twin.lock().contains(&(topic.id, i)) {
            let is_awaited = p.counts_on(me) && p.isr.iter().any(|b| *b != me);
            return is_awaited.then(|| DirAssignment::lost(topic.id, i));
        } else if !local.dirs.is_jbod() && !under_kafka {
            return None;
        }

        let assigned = ReplicaDir::of(p, me);
        let open = local.partitions.get(topic.id, i).and_then(|p| local.dirs.dir_id_of(&p.log));
        let directory = match open
            .map_or_else(|| local.dirs.dir_for(&topic.name, i, assigned).map(|d| d.id), Ok)
        {
            Ok(directory) => directory,
            // All configured directories are online, so the disk was replaced. The ISR has the
            // records.
            Err(_) if all_online && p.isr.iter().any(|b| *b != me) => {
                tracing::warn!(
                    "the directory that had {}-{i} is gone: the replica is fetched again",
                    topic.name
                );
                return Some(DirAssignment::lost(topic.id, i));
            }
            Err(_) => return None,
        };

        (directory != assigned.directory).then_some(DirAssignment {
            topic: topic.id,
            partition: i,
            directory,
        })
    };

    let mut unknown = Vec::new();
    for topic in image.topics() {
        let here = topic.partitions.iter().enumerate().filter(|(_, p)| p.replicas.contains(&me));
        unknown.extend(here.filter_map(|(i, p)| place(topic, i as i32, p)));
    }
    unknown
}

fn request(cluster: &Cluster, placed: &[DirAssignment]) -> AssignReplicasToDirsRequest {
    let mut all: BTreeMap<TopicId, BTreeMap<TopicId, Vec<PartitionData>>> = BTreeMap::new();
    for p in placed {
        let topic = all.entry(p.directory).or_default().entry(p.topic).or_default();
        topic.push(PartitionData { partition_index: p.partition });
    }
    let topics = |of: BTreeMap<TopicId, Vec<PartitionData>>| {
        of.into_iter().map(|(topic_id, partitions)| TopicData { topic_id, partitions }).collect()
    };
    let directories =
        all.into_iter().map(|(id, of)| DirectoryData { id, topics: topics(of) }).collect();
    AssignReplicasToDirsRequest {
        broker_id: cluster.node_id,
        broker_epoch: cluster.broker_epoch(),
        directories,
    }
}
