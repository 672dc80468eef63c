//! Replica assignment for new partitions, and validation of manual assignments. `crate::placement`
//! chooses among the candidate brokers.

use super::{Broker, MetadataImage, Partition, api_error, is_internal};
use crate::placement::Placer;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::limits::REPLICAS_PER_BROKER_MAX;
use wellhead_base::{Code, Error};

/// The number of replicas on each broker, so that creating a topic does not scan all partitions.
#[derive(Debug, Clone, Default)]
pub(super) struct ReplicaCounts(BTreeMap<i32, usize>);

impl ReplicaCounts {
    pub(super) fn add(&mut self, replicas: &[i32], delta: isize) {
        for broker in replicas {
            let count = self.0.entry(*broker).or_default();
            *count = count.saturating_add_signed(delta);
        }
    }
}

impl MetadataImage {
    pub(crate) fn replica_count(&self, broker: i32) -> usize {
        self.replica_counts.0.get(&broker).copied().unwrap_or(0)
    }

    /// The nodes that may get new replicas. Unlike in Kafka, that includes cleanly stopped ones, so
    /// topics can be created during a rolling restart.
    pub(super) fn placeable_nodes(&self) -> Vec<&Broker> {
        self.nodes().filter(|b| (!b.stopping || b.fenced) && !self.decommissioning(b.id)).collect()
    }

    /// Assigns `count` new partitions of a topic that has `existing` ones. Fenced brokers are used
    /// only if necessary.
    pub(super) fn assign_replicas(
        &self,
        factor: i16,
        count: usize,
        existing: &[Partition],
        rng: &mut Rng,
    ) -> Result<Vec<Arc<[i32]>>, Error> {
        let (staying, leaving) = (self.placeable_nodes(), self.decommissioning_nodes());
        let active = staying.iter().filter(|b| !b.fenced).count();
        let factor = usize::try_from(factor).unwrap_or(0).max(1);

        let fail = |why: String| {
            Err(api_error(
                Code::INVALID_REPLICATION_FACTOR,
                format!("Unable to replicate the partition {factor} time(s): {why}"),
            ))
        };
        if factor > staying.len() {
            let registered = staying.len();
            let and = if leaving.is_empty() { "" } else { " and not being decommissioned" };
            return fail(format!(
                "The target replication factor of {factor} cannot be reached because only \
                 {registered} broker(s) are registered{and}."
            ));
        }
        if active == 0 {
            return fail("All brokers are currently fenced.".into());
        }

        let (mut up, mut all) = (Placer::default(), Placer::default());
        for b in staying {
            up.add_node(b.id, b.rack.as_deref(), !b.fenced);
            all.add_node(b.id, b.rack.as_deref(), true);
        }
        existing.iter().for_each(|p| up.add_partition(&p.target()));

        let place = |_| {
            let replicas = up.create(factor, rng);
            all.add_partition(&replicas);
            all.resize(&replicas, factor, &[])
        };
        Ok((0..count).map(place).map(Arc::from).collect())
    }

    /// Bounds automatic placement. Groups and transactions must work on a full broker too.
    pub(super) fn check_bound(&self, topic: &str, assigned: &[Arc<[i32]>]) -> Result<(), Error> {
        if is_internal(topic) {
            return Ok(());
        }
        let mut held: BTreeMap<i32, usize> = BTreeMap::new();
        for b in assigned.iter().flat_map(|replicas| replicas.iter()) {
            *held.entry(*b).or_insert_with(|| self.replica_count(*b)) += 1;
        }
        match held.into_iter().find(|(_, n)| *n > REPLICAS_PER_BROKER_MAX) {
            None => Ok(()),
            Some((b, n)) => Err(api_error(
                Code::POLICY_VIOLATION,
                format!(
                    "Broker {b} would hold {n} replicas, and at most \
                     {REPLICAS_PER_BROKER_MAX} are placed on one. Add a broker, create fewer \
                     partitions or assign the replicas manually."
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
            Err(api_error(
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
            if self.decommissioning(*b) {
                return bad(format!("broker {b}, which is being decommissioned."));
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
        if self.is_standalone() {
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

    /// Rejects a manual assignment without an active broker.
    pub(super) fn check_has_leader(&self, partition: i32, replicas: &[i32]) -> Result<(), Error> {
        if self.is_standalone() || replicas.iter().any(|b| self.active(*b)) {
            return Ok(());
        }
        let why = format!(
            "All brokers specified in the manual partition assignment for partition {partition} \
             are fenced or in controlled shutdown."
        );
        Err(api_error(Code::INVALID_REPLICA_ASSIGNMENT, why))
    }
}
