//! AlterPartition: the controller validates and commits an ISR shrink or expansion (KIP-497).
//!
//! A request can be late, duplicated or from a deposed leader, so the leader, partition and broker
//! epochs must all be current (KIP-841, KIP-903). The leader waits for every proposed member until
//! the metadata log shows the outcome.
//!
//! A replica with a full disk may remove itself from the ISR. That acts like fencing for one
//! partition: the leader may wait longer than necessary, but no guarantee is weakened.

use super::{Controller, registered_broker};
use crate::bugs::{self, Bug};
use crate::image::{
    Decision, MetadataImage, Partition, PartitionChange, PartitionTarget, Record, api_error,
};
use std::collections::BTreeSet;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, TopicId};

/// One partition of the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterPartition {
    pub topic: TopicId,
    pub partition: i32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    /// The members and their broker epochs, or -1 where unknown.
    pub isr: Vec<(i32, i64)>,
    /// The leader is still recovering from an unclean election.
    pub recovering: bool,
}

/// The partition's state after the change.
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
            // Completing a reassignment may change the leader.
            if altered.leader == id || leaves {
                Ok(altered)
            } else {
                Err(api_error(
                    Code::NEW_LEADER_ELECTED,
                    "The reassignment has completed, and another broker is the leader.",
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
    Ok((t, p.ok_or_else(|| api_error(Code::UNKNOWN_TOPIC_OR_PARTITION, "No such partition."))?))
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
        return reject(Code::NOT_CONTROLLER, "The request has a newer epoch than this controller.");
    }
    if request.leader_epoch < p.leader_epoch {
        return reject(Code::FENCED_LEADER_EPOCH, "The request has a stale leader epoch.");
    }

    let members: BTreeSet<i32> = request.isr.iter().map(|(b, _)| *b).collect_btree();
    let leaves = p.isr.contains(&sender)
        && members.len() + 1 == p.isr.len()
        && p.isr.iter().all(|b| (*b == sender) != members.contains(b));
    if sender != p.leader && !leaves {
        return reject(Code::INVALID_REQUEST, "Only the leader may change the ISR.");
    }
    if request.partition_epoch < p.partition_epoch {
        return reject(Code::INVALID_UPDATE_VERSION, "The request has a stale partition epoch.");
    }

    if members.len() != request.isr.len()
        || members.is_empty()
        || !(leaves || members.contains(&sender))
        || !members.iter().all(|b| p.replicas.contains(b))
    {
        return reject(
            Code::INVALID_REQUEST,
            "The ISR must consist of distinct replicas and include the leader.",
        );
    }
    if request.recovering && (!p.recovering || members.len() > 1) {
        return reject(
            Code::INVALID_REQUEST,
            "A recovering leader must be the only ISR member, and a recovered one cannot \
             return to recovery.",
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
                "Broker {b} is fenced or shutting down, has a different broker epoch, or has \
                 this replica in a failed directory."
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
        // The leader retracts a proposal. The new partition epoch invalidates delayed copies of it.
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
