//! Leader election, ISR and eligible leader replicas (ELR, KIP-966); Kafka's
//! `PartitionChangeBuilder`. Every failover and ISR change is decided here, from a
//! [`PartitionTarget`].
//!
//! After each change:
//! - the ISR has only active brokers with an online directory, and includes the leader;
//! - the ELR is disjoint from the ISR, and empty while the ISR has `min.insync.replicas` members;
//! - a reassignment is complete only if all target replicas are in the ISR.
//!
//! Together with `replica::leader`, this ensures that every ISR and ELR member has all acknowledged
//! records.

use super::{Broker, MetadataImage, Partition, PartitionChange, Record, Topic};
use crate::bugs::{self, Bug};
use wellhead_base::TopicId;

/// The type of a leader election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Election {
    /// Keep the current leader if possible.
    Any,
    /// Elect the first replica if possible.
    Preferred,
    /// As a last resort, elect a replica that may lack records.
    Unclean,
}

/// A topic's settings for replication and elections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicationRules {
    /// `min.insync.replicas`.
    pub min_isr: usize,
    /// Class `page-cache`: acknowledged is what is written, and a power cut may take it.
    pub page_cache: bool,
    /// `unclean.leader.election.enable`.
    pub unclean: bool,
}

/// The requested state of a partition, initialized from its current state.
#[derive(Debug, Clone)]
pub struct PartitionTarget {
    pub replicas: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
    pub isr: Vec<i32>,
    pub recovering: bool,
    pub election: Election,
    /// A broker that may have lost records, and must leave the ISR and ELR.
    pub lost: Option<i32>,
    /// That broker has lost files, so it is also dropped as the last known leader.
    pub damaged: bool,
    /// The replica with the most complete log, from `controller::recovery`.
    pub candidate: Option<i32>,
}

/// The data that a broker may have lost, according to its registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataLoss {
    Nothing,
    /// Its unsynced data, which matters to class `page-cache` and to Apache Kafka's brokers.
    Unsynced(i32),
    /// Everything: none of its directories is there any more.
    All(i32),
    /// An unknown amount: its directory is a copy from before its last run.
    Restored(i32),
}

/// The partition state that a leader or follower needs, at one metadata offset.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PartitionRole {
    pub leader: i32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    /// The minimum ISR size at which the high watermark advances.
    pub min_isr: usize,
    pub page_cache: bool,
    pub recovering: bool,
    /// The replicas that may be in the ISR now, with their broker epochs.
    pub available: Vec<(i32, i64)>,
    /// A follower whose last record has at least this epoch never truncates below its high
    /// watermark: no election since then was unclean. None where that is not known.
    pub protected_from_epoch: Option<i32>,
}

impl ReplicationRules {
    /// `min.insync.replicas`, capped at the replica count. Replicas being added do not count, so
    /// writes continue during a reassignment.
    pub fn min_isr_of(&self, replicas: &[i32], adding: &[i32]) -> usize {
        let settled = replicas.iter().filter(|b| !adding.contains(b)).count();
        self.min_isr.min(settled).max(1)
    }
}

impl PartitionTarget {
    pub fn of(p: &Partition) -> Self {
        Self {
            replicas: p.replicas.to_vec(),
            adding: p.adding.clone(),
            removing: p.removing.clone(),
            isr: p.isr.to_vec(),
            recovering: p.recovering,
            election: Election::Any,
            lost: None,
            damaged: false,
            candidate: None,
        }
    }

    /// Below the minimum ISR, the ELR has exactly the complete replicas outside the ISR.
    fn assert_eligible(&self, old: &Partition, isr: &[i32], eligible: &[i32]) {
        for b in self.replicas.iter().filter(|b| !isr.contains(b)) {
            let was_complete = old.isr.contains(b) || old.eligible.contains(b);
            let is_complete = was_complete && Some(*b) != self.lost;
            debug_assert_eq!(eligible.contains(b), is_complete, "{b} and the ELR {eligible:?}");
        }
    }

    /// Completes a reassignment once all target replicas are in the ISR.
    fn complete_reassignment(&mut self) {
        if self.adding.is_empty() && self.removing.is_empty() {
            return;
        }
        let stays = |b: &i32| !self.removing.contains(b);
        let replicas: Vec<i32> = self.replicas.iter().copied().filter(stays).collect();
        if bugs::on(Bug::MoveDropsCopies) {
            self.isr.clone_from(&replicas);
        }
        if !replicas.is_empty() && replicas.iter().all(|b| self.isr.contains(b)) {
            self.isr.clone_from(&replicas);
            self.replicas = replicas;
            self.adding.clear();
            self.removing.clear();
        }
    }
}

impl MetadataImage {
    /// The rules of a topic: its own settings, then the cluster-wide ones, then the defaults that
    /// the nodes agreed on.
    pub fn rules(&self, topic: &Topic) -> ReplicationRules {
        ReplicationRules::read(|name| {
            let dynamic = topic.configs.get(name).or_else(|| self.broker_configs(None)?.get(name));
            let configured = dynamic.map(String::as_str).or_else(|| self.agreed_default(name));
            topic.fixed_config(name).or(configured)
        })
    }

    /// Whether an election outside the ISR compares the replicas' logs. Apache Kafka's brokers do
    /// not report theirs, and its controllers take no reports.
    pub fn compares_logs(&self, p: &Partition) -> bool {
        self.feature_level() > 0
            && p.replicas.len() > 1
            && !p.replicas.iter().any(|b| self.node(*b).is_some_and(Broker::is_apache_kafka))
            && !bugs::on(Bug::ElectionIgnoresLogs)
    }

    /// The state that this partition's replicas act on.
    pub fn role(&self, topic: &Topic, partition: i32) -> Option<PartitionRole> {
        self.role_under(topic, partition, &self.rules(topic))
    }

    /// The same with rules that the caller has resolved.
    pub fn role_under(
        &self,
        topic: &Topic,
        partition: i32,
        rules: &ReplicationRules,
    ) -> Option<PartitionRole> {
        let p = topic.partitions.get(usize::try_from(partition).ok()?)?;
        let protected = self.compares_logs(p) && !rules.unclean;
        Some(PartitionRole {
            leader: p.leader,
            leader_epoch: p.leader_epoch,
            partition_epoch: p.partition_epoch,
            replicas: p.replicas.to_vec(),
            isr: p.isr.to_vec(),
            min_isr: rules.min_isr_of(&p.replicas, &p.adding),
            page_cache: rules.page_cache,
            recovering: p.recovering,
            protected_from_epoch: protected.then(|| self.unclean_epoch(topic.id, partition)),
            available: p
                .replicas
                .iter()
                .filter(|b| self.replica_available(p, **b))
                .filter_map(|b| self.node(*b))
                .map(|b| (b.id, b.epoch))
                .collect(),
        })
    }

    /// Elects a leader for `next` and returns the change record, or None if nothing changes.
    pub fn partition_change(
        &self,
        topic: TopicId,
        partition: i32,
        p: &Partition,
        rules: &ReplicationRules,
        mut next: PartitionTarget,
    ) -> Option<Record> {
        let lost = next.lost;
        next.isr.retain(|b| {
            next.replicas.contains(b) && (self.can_serve(p, *b, lost) || bugs::on(Bug::FencedInIsr))
        });
        let requested_isr = if bugs::check_invariants() { next.isr.clone() } else { Vec::new() };
        next.complete_reassignment();

        // In the order of the replicas, so that equal sets are equal lists.
        let mut isr: Vec<i32> =
            next.replicas.iter().copied().filter(|b| next.isr.contains(b)).collect();
        let min_isr = rules.min_isr_of(&next.replicas, &next.adding);
        // Below the minimum ISR the high watermark stops, so departing replicas stay complete.
        let eligible_beside = |isr: &[i32]| -> Vec<i32> {
            let held = |b: &i32| p.eligible.contains(b) || p.isr.contains(b);
            let may = |b: &i32| held(b) && !isr.contains(b) && Some(*b) != lost;
            if isr.len() >= min_isr {
                Vec::new()
            } else {
                next.replicas.iter().copied().filter(may).collect()
            }
        };
        let mut eligible = eligible_beside(&isr);

        let (leader, is_unclean) = self.choose_leader(p, rules, &next, &isr, &eligible);
        if is_unclean {
            isr = vec![leader];
            eligible = Vec::new();
            next.recovering = true;
        } else if leader >= 0 && isr.is_empty() {
            isr = vec![leader];
            eligible = eligible_beside(&isr);
        }

        if bugs::check_invariants() {
            debug_assert!(
                isr.contains(&leader) || leader < 0 && isr.is_empty(),
                "leader {leader} with ISR {isr:?}"
            );
            for b in &isr {
                let usable = self.replica_available(p, *b) && Some(*b) != lost;
                debug_assert!(usable && next.replicas.contains(b), "{b} must not be in the ISR");
                debug_assert!(!eligible.contains(b), "{b} is in both the ISR and the ELR");
                debug_assert!(
                    requested_isr.contains(b) || isr == [leader],
                    "{b} enters the ISR without catching up"
                );
            }
            debug_assert!(eligible.is_empty() || isr.len() < min_isr, "the ELR may become stale");
            let is_complete = p.isr.contains(&leader)
                || p.eligible.contains(&leader)
                || requested_isr.contains(&leader)
                || next.candidate == Some(leader);
            debug_assert!(leader < 0 || is_unclean || is_complete, "{leader} may lack records");
            if !is_unclean && isr.len() < min_isr {
                next.assert_eligible(p, &isr, &eligible);
            }
        }

        let mut last_known = match leader {
            0.. => Vec::new(),
            _ if p.leader >= 0 => vec![p.leader],
            _ => p.last_known.clone(),
        };
        last_known.retain(|b| !next.damaged || Some(*b) != lost);

        // A new leader epoch informs the removed replicas.
        let fewer = p.replicas.iter().any(|b| !next.replicas.contains(b));
        // The leader must forget how far a damaged replica had fetched, or it proposes it again.
        let forgets = next.damaged && leader >= 0;
        let changed = |new: Vec<i32>, old: &[i32]| (new != old).then_some(new);
        // Remaining replicas keep their directories.
        let directories = (*next.replicas != *p.replicas)
            .then(|| next.replicas.iter().map(|b| p.directory_of(*b)).collect());
        let update = PartitionChange {
            topic,
            partition,
            isr: changed(isr, &p.isr),
            eligible: changed(eligible, &p.eligible),
            last_known: changed(last_known, &p.last_known),
            leader: (leader != p.leader || is_unclean || fewer || forgets).then_some(leader),
            recovering: (is_unclean || next.recovering != p.recovering).then_some(next.recovering),
            replicas: changed(next.replicas, &p.replicas),
            adding: changed(next.adding, &p.adding),
            removing: changed(next.removing, &p.removing),
            directories,
        };
        let nothing = PartitionChange { topic, partition, ..PartitionChange::default() };
        (update != nothing).then_some(Record::PartitionChange(update))
    }

    /// Whether a replica may lead or be in the ISR.
    fn can_serve(&self, p: &Partition, broker: i32, lost: Option<i32>) -> bool {
        let is_available = self.replica_available(p, broker)
            || (bugs::on(Bug::FailedDirectoryLeads) && self.active(broker));
        is_available && Some(broker) != lost
    }

    /// Returns the leader for the new ISR and ELR, or -1, and whether its election is unclean.
    fn choose_leader(
        &self,
        p: &Partition,
        rules: &ReplicationRules,
        next: &PartitionTarget,
        isr: &[i32],
        eligible: &[i32],
    ) -> (i32, bool) {
        let available = |b: &i32| self.can_serve(p, *b, next.lost);
        // With an empty ISR the election waits for the comparison of the logs, unless it is forced.
        let waits = self.compares_logs(p) && next.election != Election::Unclean;
        let candidate = next.candidate.filter(|b| available(b) && next.replicas.contains(b));

        let returns = |b: &i32| match candidate {
            // It has at least what the eligible replicas have.
            Some(best) => *b == best && (waits || eligible.contains(b)),
            None => !waits && eligible.contains(b),
        };
        let can = |b: &i32| available(b) && (isr.contains(b) || (isr.is_empty() && returns(b)));
        let first = next.replicas.iter().copied().find(can);
        let wanted = if next.election == Election::Preferred {
            next.replicas.first().copied()
        } else {
            Some(p.leader)
        };
        if let Some(clean) = wanted.filter(can).or(Some(p.leader).filter(can)).or(first) {
            return (clean, false);
        }
        if waits {
            return (-1, false);
        }

        // Under `fsync` the last leader is eligible unless it has lost its files.
        let no_candidates = isr.is_empty() && eligible.is_empty();
        let last = p.last_known.first().copied().filter(|b| {
            no_candidates
                && self.may_lose_unsynced(rules, *b)
                && p.last_known.len() == 1
                && available(b)
                && next.replicas.contains(b)
        });
        let allow_unclean = next.election == Election::Unclean || rules.unclean;
        let any = || next.replicas.iter().copied().find(|b| allow_unclean && available(b));
        candidate.or(last).or_else(any).map_or((-1, false), |b| (b, true))
    }

    /// Whether a power failure can lose records that this broker acknowledged.
    fn may_lose_unsynced(&self, rules: &ReplicationRules, broker: i32) -> bool {
        rules.page_cache || self.node(broker).is_some_and(Broker::is_apache_kafka)
    }

    /// The ISR and leader changes of all partitions after a broker or config change.
    pub fn partition_changes(&self, lost: DataLoss) -> Vec<Record> {
        let mut records = Vec::new();
        for topic in self.topics() {
            let rules = self.rules(topic);
            let pages =
                |b: i32| self.may_lose_unsynced(&rules, b) && !bugs::on(Bug::EligibleAfterLoss);
            for (i, p) in topic.partitions.iter().enumerate() {
                let lost_by = match lost {
                    DataLoss::Unsynced(b) if pages(b) => Some(b),
                    DataLoss::Restored(b) if self.compares_logs(p) || pages(b) => Some(b),
                    DataLoss::All(b) => Some(b),
                    _ => None,
                };
                let lost_by = lost_by.filter(|b| p.replicas.contains(b));
                if lost_by.is_none() && self.is_healthy(p) {
                    continue;
                }
                let next = PartitionTarget {
                    lost: lost_by,
                    damaged: matches!(lost, DataLoss::All(_)),
                    ..PartitionTarget::of(p)
                };
                records.extend(self.partition_change(topic.id, i as i32, p, &rules, next));
            }
        }
        records
    }

    /// A fast check that a partition needs no change.
    fn is_healthy(&self, p: &Partition) -> bool {
        let plain = p.eligible.is_empty() && p.adding.is_empty() && p.removing.is_empty();
        plain && p.isr.contains(&p.leader) && p.isr.iter().all(|b| self.replica_available(p, *b))
    }
}
