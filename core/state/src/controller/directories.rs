//! Log directory assignment and failure (JBOD, KIP-858).
//!
//! A replica in a failed directory cannot lead or join the ISR until its broker registers the
//! directory again. It keeps its synced data and may stay eligible; the next registration shows
//! whether unsynced data was lost.

use super::isr::find;
use super::{Controller, fence, registered_broker, with_partition_changes};
use crate::image::{
    Broker, DataLoss, Decision, MetadataImage, PartitionChange, PartitionTarget, Record, api_error,
};
use std::collections::BTreeSet;
use wellhead_base::{Code, Error, TopicId};

/// Kafka's `DirectoryId.LOST`.
const LOST_DIR: TopicId = TopicId([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

/// The directory of one replica on the requesting broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DirAssignment {
    pub topic: TopicId,
    pub partition: i32,
    pub directory: TopicId,
}

impl DirAssignment {
    /// A replica whose data is lost and that restarts empty.
    pub fn lost(topic: TopicId, partition: i32) -> Self {
        Self { topic, partition, directory: LOST_DIR }
    }
}

impl Controller {
    /// AssignReplicasToDirs: one result for each replica, in order; the outer error is about the
    /// sender.
    pub fn assign_directories(
        &self,
        image: &MetadataImage,
        sender: (i32, i64),
        placed: &[DirAssignment],
    ) -> Decision<Result<Vec<Result<(), Error>>, Error>> {
        let id = match registered_broker(image, sender) {
            Ok(broker) => broker.id,
            Err(e) => return Decision { records: Vec::new(), response: Err(e) },
        };
        let (mut records, mut seen) = (Vec::new(), BTreeSet::new());
        let assign = |p: &DirAssignment| {
            if !seen.insert((p.topic, p.partition)) {
                return Err(api_error(
                    Code::INVALID_REQUEST,
                    "The request names this partition twice.",
                ));
            }
            records.extend(assign(image, id, p)?);
            Ok(())
        };
        let response = placed.iter().map(assign).collect();
        Decision { records, response: Ok(response) }
    }
}

/// Whether the broker has a directory that is not in `failed`.
pub(super) fn has_online_dir(broker: &Broker, failed: &[TopicId]) -> bool {
    broker.directories.is_empty() || broker.directories.iter().any(|d| !failed.contains(d))
}

/// Returns the records for newly failed directories, and whether the broker is fenced because none
/// remains.
pub(super) fn failed(
    image: &MetadataImage,
    broker: &Broker,
    failed: &[TopicId],
) -> (Vec<Record>, bool) {
    if !broker.directories.iter().any(|d| failed.contains(d)) {
        return (Vec::new(), false);
    }
    if !has_online_dir(broker, failed) {
        return (fence(image, std::iter::once(broker)), true);
    }
    let left = broker.directories.iter().copied().filter(|d| !failed.contains(d)).collect();
    let change = Record::BrokerChange {
        id: broker.id,
        epoch: broker.epoch,
        fenced: None,
        stopping: false,
        directories: left,
    };
    (with_partition_changes(image, vec![change], DataLoss::Nothing), false)
}

/// A broker registers with none of its previous directories. Partitions without another replica
/// go offline; they become eligible again when the old disk returns, which may have been unmounted.
pub(super) fn replaced(image: &MetadataImage, old: &Broker, new: &Broker) -> Vec<Record> {
    let key = format!("node/{}/replaced-directory", old.id);
    let all = image.topics().flat_map(|t| (0..).zip(&t.partitions).map(|(i, p)| (t.id, i, p)));
    let offline = all.filter(|(.., p)| *p.replicas == [old.id] && !p.counts_on(old.id));
    let revive = |(topic, partition, _)| {
        Record::PartitionChange(PartitionChange {
            topic,
            partition,
            eligible: Some(vec![old.id]),
            ..PartitionChange::default()
        })
    };
    let mut records: Vec<Record> = offline.map(revive).collect();
    let awaited = image.controller_state(&key).and_then(TopicId::parse);
    if !records.is_empty() && awaited.is_none_or(|id| !new.directories.contains(&id)) {
        return Vec::new();
    }
    records.push(Record::controller_state(key, old.directories.first().map(TopicId::to_string)));
    records
}

fn assign(
    image: &MetadataImage,
    broker: i32,
    placed: &DirAssignment,
) -> Result<Option<Record>, Error> {
    let (topic, p) = find(image, placed.topic, placed.partition)?;
    if !p.replicas.contains(&broker) {
        return Err(api_error(
            Code::NOT_LEADER_OR_FOLLOWER,
            format!("Broker {broker} holds no replica of this partition."),
        ));
    }

    let gone = placed.directory == LOST_DIR;
    let directory = if gone { TopicId::ZERO } else { placed.directory };
    let same = p.directory_of(broker) == directory;
    if same && !(gone && p.counts_on(broker)) {
        return Ok(None);
    }

    let directories = p
        .replicas
        .iter()
        .map(|b| if *b == broker { directory } else { p.directory_of(*b) })
        .collect();
    let only = PartitionChange {
        topic: topic.id,
        partition: placed.partition,
        directories: Some(directories),
        ..PartitionChange::default()
    };

    // The election must see the new assignment.
    let mut after = p.clone();
    after.change(&only);
    let next = PartitionTarget {
        lost: gone.then_some(broker),
        damaged: gone,
        ..PartitionTarget::of(&after)
    };
    Ok(Some(
        match image.partition_change(topic.id, placed.partition, &after, &image.rules(topic), next)
        {
            Some(Record::PartitionChange(more)) => Record::PartitionChange(PartitionChange {
                directories: more.directories.or(only.directories),
                ..more
            }),
            _ => Record::PartitionChange(only),
        },
    ))
}
