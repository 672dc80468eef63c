//! Where the replicas of new partitions go in a cluster: over racks in turn from a drawn start,
//! leaders spread over all brokers.
//!
//! Owns: the choice of brokers, and what a manual choice must fulfil. Does not own: what is done on
//! a node that is alone (`topics`), moves of partitions that exist (`controller`).

use super::{Broker, Image, Partition, refuse};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error};

/// Replicas that one broker may hold through automatic placement. Each costs files and memory; a
/// slip of a program must not fill them.
pub const REPLICAS_PER_BROKER_MAX: usize = 20_000;

/// Brokers such that neighbours are in different racks as long as there are some, and each rack
/// begins at a drawn one.
fn ring(brokers: &[&Broker], rng: &mut Rng) -> Vec<(i32, Option<String>)> {
    let mut racks: BTreeMap<&Option<String>, Vec<i32>> = BTreeMap::new();
    for b in brokers {
        racks.entry(&b.rack).or_default().push(b.id);
    }
    let mut racks: Vec<(&Option<String>, Vec<i32>)> = racks.into_iter().collect();
    for (_, ids) in &mut racks {
        let start = rng.below(ids.len() as u64) as usize;
        ids.rotate_left(start);
    }
    let longest = racks.iter().map(|(_, ids)| ids.len()).max().unwrap_or(0);
    let row = |i: usize| {
        racks.iter().filter_map(move |(rack, ids)| ids.get(i).map(|id| (*id, (*rack).clone())))
    };
    (0..longest).flat_map(row).collect()
}

/// `count` lists of `factor` brokers each; the first leads. `factor` is at most the number of
/// brokers.
fn spread(
    ring: &[(i32, Option<String>)],
    factor: usize,
    count: usize,
    rng: &mut Rng,
) -> Vec<Vec<i32>> {
    let n = ring.len();
    let (start, shift) = (rng.below(n as u64) as usize, rng.below(n as u64) as usize);
    let place = |i: usize| {
        let leader = (start + i) % n;
        // With each round the followers of one leader are others, so that its load spreads when it
        // dies.
        let others = (0..n - 1).map(|k| (leader + 1 + (k + shift + i / n) % (n - 1)) % n);
        let (mut chosen, mut racks) = (vec![ring[leader].0], BTreeSet::from([&ring[leader].1]));
        let (mut fresh, mut rest) = (Vec::new(), Vec::new());
        for at in others {
            let list = if racks.insert(&ring[at].1) { &mut fresh } else { &mut rest };
            list.push(ring[at].0);
        }
        chosen.extend(fresh.into_iter().chain(rest).take(factor - 1));
        chosen
    };
    (0..count).map(place).collect()
}

impl Image {
    /// The replicas of `count` new partitions. Brokers that are fenced get some only where the
    /// others are too few; also those that were stopped in order, so that topics can be made while
    /// a node restarts. Kafka takes a killed one and refuses a stopped one.
    pub(super) fn spread(
        &self,
        factor: i16,
        count: usize,
        rng: &mut Rng,
    ) -> Result<Vec<Arc<[i32]>>, Error> {
        let staying: Vec<&Broker> = self.nodes().filter(|b| !b.stopping || b.fenced).collect();
        let mut active: Vec<&Broker> = staying.iter().copied().filter(|b| !b.fenced).collect();
        let factor = usize::try_from(factor).unwrap_or(0).max(1);
        let fail = |why: String| {
            Err(refuse(
                Code::INVALID_REPLICATION_FACTOR,
                format!("Unable to replicate the partition {factor} time(s): {why}"),
            ))
        };
        if factor > staying.len() {
            let registered = staying.len();
            return fail(format!(
                "The target replication factor of {factor} cannot be reached because only \
                 {registered} broker(s) are registered."
            ));
        }
        if active.is_empty() {
            return fail("All brokers are currently fenced.".into());
        }
        active.extend(
            staying.iter().copied().filter(|b| b.fenced).take(factor.saturating_sub(active.len())),
        );
        let made = spread(&ring(&active, rng), factor, count, rng);
        self.check_bound(&made)?;
        Ok(made.into_iter().map(|p| self.led_by_active(p).into()).collect())
    }

    /// A new partition is led from its first day, so that a fenced broker does not stand first.
    fn led_by_active(&self, mut replicas: Vec<i32>) -> Vec<i32> {
        if let Some(at) = replicas.iter().position(|b| self.active(*b)) {
            replicas[..=at].rotate_right(1);
        }
        replicas
    }

    fn check_bound(&self, made: &[Vec<i32>]) -> Result<(), Error> {
        let mut held: BTreeMap<i32, usize> = BTreeMap::new();
        let there = self.topics().flat_map(|t| &t.partitions).flat_map(|p| p.replicas.iter());
        for b in there.chain(made.iter().flatten()) {
            *held.entry(*b).or_default() += 1;
        }
        match held
            .into_iter()
            .find(|(b, n)| *n > REPLICAS_PER_BROKER_MAX && made.iter().any(|p| p.contains(b)))
        {
            None => Ok(()),
            Some((b, n)) => Err(refuse(
                Code::POLICY_VIOLATION,
                format!(
                    "Broker {b} would hold {n} replicas, and at most {REPLICAS_PER_BROKER_MAX} are \
                     placed on one. Add a broker, make fewer partitions or name the brokers of \
                     each partition."
                ),
            )),
        }
    }

    /// Whether a client may place a partition on these brokers. `factor` is the number of replicas
    /// that the topic's others have.
    pub(crate) fn check_brokers(
        &self,
        brokers: &[i32],
        factor: Option<usize>,
    ) -> Result<(), Error> {
        let bad = |why: String| {
            Err(refuse(
                Code::INVALID_REPLICA_ASSIGNMENT,
                format!("The manual partition assignment includes {why}"),
            ))
        };
        if brokers.is_empty() {
            return bad("an empty replica list.".into());
        }
        let mut seen = BTreeSet::new();
        for b in brokers {
            if self.node(*b).is_none() {
                return bad(format!("broker {b}, but no such broker is registered."));
            }
            if !seen.insert(b) {
                return bad(format!("the broker {b} more than once."));
            }
        }
        match factor {
            Some(n) if n != brokers.len() => bad(format!(
                "a partition with {} replica(s), but this is not consistent with previous \
                 partitions, which have {n} replica(s).",
                brokers.len()
            )),
            _ => Ok(()),
        }
    }

    /// A partition that begins with these replicas: the active ones are its ISR and the first of
    /// them leads.
    pub(super) fn new_partition(&self, replicas: Arc<[i32]>) -> Partition {
        if self.alone() {
            return Partition {
                isr: replicas.clone(),
                leader: replicas[0],
                replicas,
                ..Partition::default()
            };
        }
        let isr: Arc<[i32]> = replicas.iter().copied().filter(|b| self.active(*b)).collect();
        Partition {
            leader: isr.first().copied().unwrap_or(-1),
            isr,
            replicas,
            ..Partition::default()
        }
    }

    /// A manual choice that nobody could lead now.
    pub(super) fn check_led(&self, partition: i32, replicas: &[i32]) -> Result<(), Error> {
        if self.alone() || replicas.iter().any(|b| self.active(*b)) {
            return Ok(());
        }
        let why = format!(
            "All brokers specified in the manual partition assignment for partition {partition} \
             are fenced or in controlled shutdown."
        );
        Err(refuse(Code::INVALID_REPLICA_ASSIGNMENT, why))
    }
}
