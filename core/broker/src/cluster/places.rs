//! Which of this node's data directories has which replica, for the controller (Kafka's
//! AssignReplicasToDirs): where one fails, only what lies in it is led by others. A node with one
//! directory has nothing to tell.
//!
//! Owns: what is told, and when. Does not own: where a replica goes (`dirs`), what follows when a
//! directory fails (`state::controller`).

use super::Cluster;
use crate::dirs::Noted;
use crate::local::Local;
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::controller::Placed;
use wellhead_state::image::{Partition, Topic};
use wellhead_wire::messages::AssignReplicasToDirsRequest;
use wellhead_wire::messages::assign_replicas_to_dirs_request::{
    DirectoryData, PartitionData, TopicData,
};

/// Replicas of one request.
const ASKED_MAX: usize = 2_000;
/// Less than a session, as the next sign of life waits for it.
const ANSWER: Duration = Duration::from_secs(1);

/// Tells what the metadata do not know yet. `looked` is the metadata offset at which all was told.
pub(super) async fn tell(cluster: &Cluster, looked: &mut i64) -> Result<()> {
    let local =
        cluster.local.upgrade().ok_or_else(|| Error::new(Code::FAIL, "the node is closed"))?;
    let applied = cluster.applied();
    if !local.dirs.several() || *looked == applied {
        return Ok(());
    }
    let unknown = unknown(&local);
    if !unknown.is_empty() {
        let asked = &unknown[..unknown.len().min(ASKED_MAX)];
        let answer = cluster.ask_controller(&request(cluster, asked), 0, ANSWER).await?;
        if answer.error_code != 0 {
            let code = Code(answer.error_code);
            return Err(Error::new(
                code,
                format!(
                    "the controller does not take note of this node's data directories: {}",
                    code.description()
                ),
            ));
        }
        // What it has taken comes back by the metadata, after which this looks again.
        return Ok(());
    }
    *looked = applied;
    Ok(())
}

fn unknown(local: &Local) -> Vec<Placed> {
    let me = local.node_id();
    let whole = local.dirs.all().iter().all(|d| d.in_service());
    let place = |topic: &Topic, i: i32, p: &Partition| {
        let noted = Noted::of(p, me);
        let open = local.partitions.get(topic.id, i).and_then(|p| local.dirs.holding(&p.log));
        let directory =
            match open.map_or_else(|| local.dirs.home(&topic.name, i, noted).map(|d| d.id), Ok) {
                Ok(directory) => directory,
                // Its directory is gone and every other one is here: that is a new disk, and others
                // have the records.
                Err(_) if whole && p.isr.iter().any(|b| *b != me) => {
                    tracing::warn!(
                        "the directory that had {}-{i} is gone: the replica begins anew",
                        topic.name
                    );
                    return Some(Placed::gone(topic.id, i));
                }
                Err(_) => return None,
            };
        (directory != noted.directory).then_some(Placed {
            topic: topic.id,
            partition: i,
            directory,
        })
    };
    let image = local.metadata.image();
    let mut unknown = Vec::new();
    for topic in image.topics() {
        let here = topic.partitions.iter().enumerate().filter(|(_, p)| p.replicas.contains(&me));
        unknown.extend(here.filter_map(|(i, p)| place(topic, i as i32, p)));
    }
    unknown
}

fn request(cluster: &Cluster, placed: &[Placed]) -> AssignReplicasToDirsRequest {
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
        broker_id: cluster.me,
        broker_epoch: cluster.epoch(),
        directories,
    }
}
