//! AlterPartition: a leader asks for another ISR, or a member asks to leave it.
//!
//! The checks are what makes the ISR worth something. A leader counts everybody that it asks for
//! until it reads the answer in the metadata log, and a request may arrive late, twice or from a
//! leader that no longer is one; so the epochs of leader, partition and each member must be those
//! of this very moment (KIP-841, KIP-903).
//!
//! A member that can take no records, as its disk is full, asks for the ISR without itself. That is
//! as if it were fenced for this partition alone: whoever counts on it waits a little longer than
//! needed, and no promise is weaker.

use super::{Controller, registered_broker};
use crate::bugs::{self, Bug};
use crate::image::{
    Decision, MetadataImage, Partition, PartitionChange, PartitionTarget, Record, api_error,
};
use std::collections::BTreeSet;
use wellhead_base::{Code, Error, TopicId};

/// One partition of the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterPartition {
    pub topic: TopicId,
    pub partition: i32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    /// The members with the broker epochs under which the leader knows them; -1 from those who do
    /// not know any.
    pub isr: Vec<(i32, i64)>,
    /// The leader is still recovering from an unclean election.
    pub recovering: bool,
}

/// How the partition is afterwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlteredPartition {
    pub leader: i32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    pub isr: Vec<i32>,
    pub recovering: bool,
}

impl Controller {
    /// One result for each partition, in order; the outer error is about the sender.
    pub fn alter_partitions(
        &self,
        image: &MetadataImage,
        sender: (i32, i64),
        requests: &[AlterPartition],
    ) -> Decision<Result<Vec<Result<AlteredPartition, Error>>, Error>> {
        let id = match registered_broker(image, sender) {
            Ok(broker) => broker.id,
            Err(e) => return Decision { records: Vec::new(), response: Err(e) },
        };
        let (mut records, mut seen) = (Vec::new(), BTreeSet::new());
        let alter = |request: &AlterPartition| {
            if !seen.insert((request.topic, request.partition)) {
                return Err(api_error(
                    Code::INVALID_REQUEST,
                    "The request names this partition twice.",
                ));
            }
            let (update, altered) = alter(image, id, request)?;
            records.push(Record::PartitionChange(update));
            let leaves = request.isr.iter().all(|(b, _)| *b != id);
            // The end of a move may hand the partition to another leader.
            if altered.leader == id || leaves {
                Ok(altered)
            } else {
                Err(api_error(
                    Code::NEW_LEADER_ELECTED,
                    "The move has ended, and another broker leads.",
                ))
            }
        };
        let response = requests.iter().map(alter).collect();
        Decision { records, response: Ok(response) }
    }
}

pub(super) fn find(
    image: &MetadataImage,
    topic: TopicId,
    partition: i32,
) -> Result<(&crate::image::Topic, &Partition), Error> {
    let t = image
        .topic_by_id(topic)
        .ok_or_else(|| api_error(Code::UNKNOWN_TOPIC_ID, "There is no topic with this id."))?;
    let p = usize::try_from(partition).ok().and_then(|i| t.partitions.get(i));
    Ok((t, p.ok_or_else(|| api_error(Code::UNKNOWN_TOPIC_OR_PART, "No such partition."))?))
}

fn alter(
    image: &MetadataImage,
    sender: i32,
    request: &AlterPartition,
) -> Result<(PartitionChange, AlteredPartition), Error> {
    let (topic, p) = find(image, request.topic, request.partition)?;
    let reject = |code, why: &str| {
        Err(api_error(
            code,
            format!(
                "{why} The partition has leader {}, leader epoch {} and partition epoch {}.",
                p.leader, p.leader_epoch, p.partition_epoch
            ),
        ))
    };
    if request.leader_epoch > p.leader_epoch || request.partition_epoch > p.partition_epoch {
        return reject(Code::NOT_CONTROLLER, "The request knows more than this controller.");
    }
    if request.leader_epoch < p.leader_epoch {
        return reject(Code::FENCED_LEADER_EPOCH, "The request is of an earlier leader epoch.");
    }
    let members: BTreeSet<i32> = request.isr.iter().map(|(b, _)| *b).collect();
    let leaves = p.isr.contains(&sender)
        && members.len() + 1 == p.isr.len()
        && p.isr.iter().all(|b| (*b == sender) != members.contains(b));
    if sender != p.leader && !leaves {
        return reject(Code::INVALID_REQUEST, "Only the leader may ask for another ISR.");
    }
    if request.partition_epoch < p.partition_epoch {
        return reject(Code::INVALID_UPDATE_VERSION, "The partition has changed since.");
    }
    if members.len() != request.isr.len()
        || members.is_empty()
        || !(leaves || members.contains(&sender))
        || !members.iter().all(|b| p.replicas.contains(b))
    {
        return reject(
            Code::INVALID_REQUEST,
            "An ISR has the leader and other replicas of the partition, each once.",
        );
    }
    if request.recovering && (!p.recovering || members.len() > 1) {
        return reject(
            Code::INVALID_REQUEST,
            "A leader that recovers is alone in the ISR, and recovers once.",
        );
    }
    let ineligible = |(b, epoch): &&(i32, i64)| {
        let known = image.node(*b);
        let fenced = !image.replica_available(p, *b) && !bugs::on(Bug::FencedInIsr);
        let other = *epoch != -1
            && known.is_none_or(|n| n.epoch != *epoch)
            && !bugs::on(Bug::OldBrokerEpoch);
        fenced || other
    };
    if let Some((b, _)) = request.isr.iter().find(ineligible) {
        return reject(
            Code::INELIGIBLE_REPLICA,
            &format!(
                "Broker {b} is fenced, stopping, in another life, or has it in a directory that \
                 failed."
            ),
        );
    }
    let isr: Vec<i32> = members.into_iter().collect();
    let next = PartitionTarget { isr, recovering: request.recovering, ..PartitionTarget::of(p) };
    let update = match image.partition_change(
        request.topic,
        request.partition,
        p,
        &image.rules(topic),
        next,
    ) {
        Some(Record::PartitionChange(update)) => update,
        // The leader takes a request back. The new partition epoch makes sure that no copy of it
        // counts any more.
        _ => PartitionChange {
            topic: request.topic,
            partition: request.partition,
            isr: Some(p.isr.to_vec()),
            ..PartitionChange::default()
        },
    };
    let mut after = p.clone();
    after.change(&update);
    let altered = AlteredPartition {
        leader: after.leader,
        leader_epoch: after.leader_epoch,
        partition_epoch: after.partition_epoch,
        isr: after.isr.to_vec(),
        recovering: after.recovering,
    };
    Ok((update, altered))
}
