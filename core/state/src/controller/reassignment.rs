//! Partition reassignment (KIP-455), ElectLeaders and preferred leader election.
//!
//! During a reassignment, `replicas` holds both the old and the new replicas. It completes when all
//! target replicas are in the ISR (`image::election`).

use super::Controller;
use crate::image::{
    Decision, Election, MetadataImage, Partition, PartitionTarget, Record, Topic, api_error,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::{Code, Error};

/// One partition of a reassignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionReassignment {
    pub topic: String,
    pub partition: i32,
    /// None cancels the reassignment.
    pub replicas: Option<Vec<i32>>,
}

impl Controller {
    /// ElectLeaders: one result for each partition, in order.
    pub fn elect(
        &self,
        image: &MetadataImage,
        partitions: &[(String, i32)],
        election: Election,
    ) -> Decision<Vec<Result<(), Error>>> {
        let requested = partitions.iter().map(|(topic, partition)| (topic.as_str(), *partition));
        each(image, requested, |_, topic, at, p| {
            let preferred = p.replicas.first() == Some(&p.leader);
            let there = if election == Election::Preferred { preferred } else { p.leader >= 0 };
            if there {
                return Err(api_error(
                    Code::ELECTION_NOT_NEEDED,
                    "Leader election not needed for topic partition.",
                ));
            }
            let unclean = election == Election::Unclean;
            let candidate = self.best_replica(image, topic.id, at).filter(|_| unclean);
            let record = image.partition_change(
                topic.id,
                at,
                p,
                &image.rules(topic),
                PartitionTarget { election, candidate, ..PartitionTarget::of(p) },
            );
            let leader = leader_after(p, record.as_ref());
            match election {
                Election::Preferred if p.replicas.first() != Some(&leader) => Err(api_error(
                    Code::PREFERRED_LEADER_NOT_AVAILABLE,
                    "The first replica is not in the ISR.",
                )),
                _ if leader < 0 => Err(api_error(
                    Code::ELIGIBLE_LEADERS_NOT_AVAILABLE,
                    "No eligible leader is available.",
                )),
                _ => Ok(record),
            }
        })
    }

    /// AlterPartitionReassignments: one result for each partition, in order. With `same_factor` a
    /// move changes no number of replicas; without it, its length is the new replication factor.
    pub fn reassign(
        &self,
        image: &MetadataImage,
        moves: &[PartitionReassignment],
        same_factor: bool,
    ) -> Decision<Vec<Result<(), Error>>> {
        let requested = moves.iter().map(|m| (m.topic.as_str(), m.partition));
        each(image, requested, |i, topic, at, p| {
            let next = match &moves[i].replicas {
                Some(target) => {
                    image.check_brokers(target, None)?;
                    let now = p.replicas.len() - p.adding.len();
                    if same_factor && target.len() != now {
                        let why = format!(
                            "The replication factor is changed from {now} to {}, which the request \
                             does not allow.",
                            target.len()
                        );
                        return Err(api_error(Code::INVALID_REPLICATION_FACTOR, why));
                    }
                    begin(p, target)
                }
                None => cancel(p)?,
            };
            let sets_factor = !same_factor && moves[i].replicas.is_some();
            let outdated = image.remembered_factor(topic.id, at).filter(|_| sets_factor);
            let forget = outdated.map(|_| Record::replication_factor(topic.id, at, None));
            // A node that joins later must not undo the choice.
            let chosen = moves[i].replicas.as_ref().map(Vec::len);
            let chosen = chosen.filter(|factor| outdated.is_some() || *factor != p.target().len());
            let mark = chosen.and_then(|factor| image.new_mark(factor, true));
            Ok(image
                .partition_change(topic.id, at, p, &image.rules(topic), next)
                .into_iter()
                .chain(forget)
                .chain(mark.map(|mark| Record::factor_mark(topic.id, Some(mark)))))
        })
    }
}

/// Decides about each partition by itself; one named twice is refused the second time.
fn each<'a, R: IntoIterator<Item = Record>>(
    image: &MetadataImage,
    requested: impl Iterator<Item = (&'a str, i32)>,
    decide: impl Fn(usize, &Arc<Topic>, i32, &Partition) -> Result<R, Error>,
) -> Decision<Vec<Result<(), Error>>> {
    let (mut records, mut seen) = (Vec::new(), BTreeSet::new());
    let one = |(i, (name, at)): (usize, (&'a str, i32))| {
        let topic = image
            .topic(name)
            .ok_or_else(|| api_error(Code::UNKNOWN_TOPIC_OR_PARTITION, "No such topic."))?;
        let p = image
            .partition(name, at)
            .ok_or_else(|| api_error(Code::UNKNOWN_TOPIC_OR_PARTITION, "No such partition."))?;
        if !seen.insert((name, at)) {
            return Err(api_error(
                Code::INVALID_REQUEST,
                "The request names this partition twice.",
            ));
        }
        records.extend(decide(i, topic, at, p)?);
        Ok(())
    };
    let response = requested.enumerate().map(one).collect();
    Decision { records, response }
}

fn leader_after(p: &Partition, record: Option<&Record>) -> i32 {
    match record {
        Some(Record::PartitionChange(u)) => u.leader.unwrap_or(p.leader),
        _ => p.leader,
    }
}

/// Starts a reassignment to `target`. A replica added by a superseded one stays until completion,
/// as it may hold the only full copy.
pub(super) fn begin(p: &Partition, target: &[i32]) -> PartitionTarget {
    let before = |b: &&i32| p.replicas.contains(b) && !p.adding.contains(b);
    let removing: Vec<i32> = p.replicas.iter().copied().filter(|b| !target.contains(b)).collect();
    PartitionTarget {
        replicas: target.iter().chain(&removing).copied().collect(),
        adding: target.iter().filter(|b| !before(b)).copied().collect(),
        removing,
        ..PartitionTarget::of(p)
    }
}

fn cancel(p: &Partition) -> Result<PartitionTarget, Error> {
    if p.adding.is_empty() && p.removing.is_empty() {
        return Err(api_error(
            Code::NO_REASSIGNMENT_IN_PROGRESS,
            "No partition reassignment is in progress.",
        ));
    }
    // The most complete replicas: the ISR, else the ELR, else the last leader.
    let full = [&*p.isr, &p.eligible, &p.last_known]
        .into_iter()
        .find(|l| !l.is_empty())
        .unwrap_or_default();
    if !full.is_empty() && full.iter().all(|b| p.adding.contains(b)) {
        let why = "Only replicas added by this reassignment have all records. Bring an original \
             replica back first.";
        return Err(api_error(Code::INVALID_REPLICA_ASSIGNMENT, why));
    }
    let replicas = p.replicas.iter().copied().filter(|b| !p.adding.contains(b)).collect();
    Ok(PartitionTarget {
        replicas,
        adding: Vec::new(),
        removing: Vec::new(),
        ..PartitionTarget::of(p)
    })
}

/// Elects the partition's first replica, if that is in the ISR.
pub(super) fn preferred(
    image: &MetadataImage,
    topic: &Topic,
    at: i32,
    p: &Partition,
) -> Option<Record> {
    let next = PartitionTarget { election: Election::Preferred, ..PartitionTarget::of(p) };
    image.partition_change(topic.id, at, p, &image.rules(topic), next)
}
