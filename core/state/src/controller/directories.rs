//! Data directories of brokers (KIP-858): which one holds a replica where a broker has several, and
//! what follows when one fails.
//!
//! A replica in a directory that has failed leads nothing and is in no ISR until its broker
//! registers the directory again. It keeps what it has synced, so that it may stay eligible for
//! then; whether pages were lost the next registration says.

use super::isr::find;
use super::{Controller, fence, known, with_settled};
use crate::image::{Broker, Decision, Image, Lost, Next, PartitionChange, Record, refuse};
use std::collections::BTreeSet;
use wellhead_base::{Code, Error, TopicId};

/// Kafka's word for a directory that is gone with all that was in it (`DirectoryId.LOST`).
const GONE: TopicId = TopicId([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

/// A replica of the broker that asks, and the directory that holds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placed {
    pub topic: TopicId,
    pub partition: i32,
    pub directory: TopicId,
}

impl Placed {
    /// The replica is in no directory any more and will begin anew.
    pub fn gone(topic: TopicId, partition: i32) -> Self {
        Self { topic, partition, directory: GONE }
    }
}

impl Controller {
    /// AssignReplicasToDirs: one result for each replica, in order; the outer error is about the
    /// sender.
    pub fn assign_directories(
        &self,
        image: &Image,
        sender: (i32, i64),
        placed: &[Placed],
    ) -> Decision<Result<Vec<Result<(), Error>>, Error>> {
        let id = match known(image, sender) {
            Ok(broker) => broker.id,
            Err(e) => return Decision { records: Vec::new(), response: Err(e) },
        };
        let (mut records, mut seen) = (Vec::new(), BTreeSet::new());
        let assign = |p: &Placed| {
            if !seen.insert((p.topic, p.partition)) {
                return Err(refuse(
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

/// Whether a broker can serve something though these directories are out of service.
pub(super) fn any_left(broker: &Broker, failed: &[TopicId]) -> bool {
    broker.directories.is_empty() || broker.directories.iter().any(|d| !failed.contains(d))
}

/// What follows from these directories of an active broker having failed; nothing where that is
/// known. One without any other directory is fenced: the second value.
pub(super) fn failed(image: &Image, broker: &Broker, failed: &[TopicId]) -> (Vec<Record>, bool) {
    if !broker.directories.iter().any(|d| failed.contains(d)) {
        return (Vec::new(), false);
    }
    if !any_left(broker, failed) {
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
    (with_settled(image, vec![change], Lost::Nothing), false)
}

/// A broker registers with none of its previous directories. Partitions without another replica
/// go offline; they become eligible again when the old disk returns, which may have been unmounted.
pub(super) fn replaced(image: &Image, old: &Broker, new: &Broker) -> Vec<Record> {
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

fn assign(image: &Image, broker: i32, placed: &Placed) -> Result<Option<Record>, Error> {
    let (topic, p) = find(image, placed.topic, placed.partition)?;
    if !p.replicas.contains(&broker) {
        return Err(refuse(
            Code::NOT_LEADER_FOR_PARTITION,
            format!("Broker {broker} holds no replica of this partition."),
        ));
    }
    let gone = placed.directory == GONE;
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
    // Whoever may lead now is decided on the partition as it is with this.
    let mut after = p.clone();
    after.change(&only);
    let next = Next { lost: gone.then_some(broker), damaged: gone, ..Next::of(&after) };
    Ok(Some(match image.settle(topic.id, placed.partition, &after, &image.rules(topic), next) {
        Some(Record::PartitionChange(more)) => Record::PartitionChange(PartitionChange {
            directories: more.directories.or(only.directories),
            ..more
        }),
        _ => Record::PartitionChange(only),
    }))
}
