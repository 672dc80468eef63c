//! Damaged replicas, and elections that compare logs (the unclean recovery of KIP-966).
//!
//! Eligibility says what a replica had, and its disk may have lost some of that since. So the
//! replicas of a leaderless partition report their logs, repeatedly, and the controller elects:
//!
//! - with an eligible replica: that one, unless another log shows that it is incomplete;
//! - when no replica is eligible any more: the most complete log, once all have reported.
use super::isr::find;
use super::{Controller, DecisionContext, registered_broker};
use crate::image::{Decision, Election, MetadataImage, Partition, PartitionTarget, Record};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Error, TopicId};

/// How many sessions an election waits for absent replicas before it accepts an eligible replica
/// that has crashed, and before it gives up on them after a power cut under `page-cache`.
const SESSIONS_AFTER_CRASH: i64 = 2;
const SESSIONS_AFTER_POWER_CUT: i64 = 10;
/// Otherwise it waits for this fraction of a session, for replicas that start at the same time.
const SESSION_FRACTION: i64 = 6;

/// A replica whose files are damaged or incomplete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DamageReport {
    pub topic: TopicId,
    pub partition: i32,
    /// The log still has its end, and serves everything but the damaged part.
    pub readable: bool,
}

/// A replica's log while its partition has no leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogReport {
    pub topic: TopicId,
    pub partition: i32,
    /// The leaderless epoch, during which the log does not change.
    pub leader_epoch: i32,
    pub end: i64,
    pub high_watermark: i64,
    /// The most recent leader epochs with their first offsets, ascending.
    pub epochs: Vec<(i32, i64)>,
    /// The replica would have noticed a loss: it was stopped cleanly, or in sync since its start.
    pub verified: bool,
    /// It is readable and damaged, so it leads only if no other log is as long.
    pub damaged: bool,
}

/// The answer to a broker's reports.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ReplicaReportResult {
    /// For each damage report: nothing depends on the replica any more, so it may truncate.
    pub released: Vec<bool>,
    /// Elections that an operator should know of.
    pub warnings: Vec<String>,
}

/// The reports of leaderless partitions.
#[derive(Debug, Default)]
pub(super) struct Recovery(BTreeMap<(TopicId, i32), ElectionRound>);

#[derive(Debug, Default)]
struct ElectionRound {
    leader_epoch: i32,
    /// By broker, with its broker epoch.
    logs: BTreeMap<i32, (i64, LogReport)>,
    /// When the newest of these brokers first reported.
    since_ms: i64,
}

type Candidate<'a> = (i32, &'a LogReport);

impl Controller {
    /// Takes damaged replicas out of the ISR and the ELR, and holds the elections that are due.
    pub fn report_replicas(
        &mut self,
        at: DecisionContext,
        image: &MetadataImage,
        sender: (i32, i64),
        damaged: &[DamageReport],
        logs: Vec<LogReport>,
    ) -> Decision<Result<ReplicaReportResult, Error>> {
        if let Err(e) = registered_broker(image, sender) {
            return Decision { records: Vec::new(), response: Err(e) };
        }
        let (mut records, mut result) = (Vec::new(), ReplicaReportResult::default());
        // Each record is decided on the same image, so a partition gets one at most.
        let mut changed = BTreeSet::new();
        for report in damaged {
            let key = (report.topic, report.partition);
            let found = find(image, key.0, key.1).ok();
            let found = found
                .filter(|(_, p)| can_release(image, p, sender.0, report) && changed.insert(key));
            result.released.push(found.is_some());
            let Some((topic, p)) = found else { continue };
            if let Some(round) = self.recovery.0.get_mut(&key) {
                round.logs.remove(&sender.0);
            }
            let next =
                PartitionTarget { lost: Some(sender.0), damaged: true, ..PartitionTarget::of(p) };
            records.extend(image.partition_change(key.0, key.1, p, &image.rules(topic), next));
        }
        for log in logs {
            let key = (log.topic, log.partition);
            if changed.insert(key) && awaits_leader(image, key, log.leader_epoch) {
                self.recovery.add(at.now_ms, sender, log);
                records.extend(self.elect_by_logs(at, image, key, &mut result.warnings));
            }
        }
        Decision { records, response: Ok(result) }
    }

    /// The available replica that has reported the most complete log.
    pub fn best_replica(
        &self,
        image: &MetadataImage,
        topic: TopicId,
        partition: i32,
    ) -> Option<i32> {
        let (_, p) = find(image, topic, partition).ok()?;
        let logs = self.recovery.0.get(&(topic, partition))?.candidates(image, p);
        choose(p, &logs, image.unclean_epoch(topic, partition)).map(|(id, _)| id)
    }

    fn elect_by_logs(
        &self,
        at: DecisionContext,
        image: &MetadataImage,
        key: (TopicId, i32),
        warnings: &mut Vec<String>,
    ) -> Option<Record> {
        let (topic, p) = find(image, key.0, key.1).ok()?;
        let (round, rules) = (self.recovery.0.get(&key)?, image.rules(topic));
        let logs = round.candidates(image, p);
        let eligible: Vec<_> = logs.iter().filter(|(id, _)| p.eligible.contains(id)).collect();
        let available = p.replicas.iter().filter(|b| image.replica_available(p, **b)).count();

        let confident = match eligible[..] {
            [] => rules.unclean,
            [(_, log)] => log.verified,
            _ => true,
        };
        let wait_ms = if logs.len() == p.replicas.len() {
            0
        } else if confident && logs.len() == available {
            self.session_ms / SESSION_FRACTION
        } else if confident || !eligible.is_empty() {
            self.session_ms * SESSIONS_AFTER_CRASH
        } else if rules.page_cache
            && p.eligible.is_empty()
            && logs.iter().any(|(id, _)| p.last_known.contains(id))
        {
            self.session_ms * SESSIONS_AFTER_POWER_CUT
        } else {
            return None;
        };
        if at.now_ms - round.since_ms < wait_ms {
            return None;
        }

        let unclean_epoch = image.unclean_epoch(key.0, key.1);
        let (leader, best) = choose(p, &logs, unclean_epoch)?;
        let short = eligible.iter().find(|(_, log)| !log.has_committed(best, unclean_epoch));
        let (name, end) = (format!("{}-{}", topic.name, key.1), best.end);
        if eligible.is_empty() {
            warnings.push(format!(
                "{name} has no eligible replica: an unclean election chose node {leader}, which \
                 has the most complete log of {} replica(s). Records from offset {end} on, if \
                 there were any, are lost",
                logs.len()
            ));
        } else if let Some((id, log)) = short {
            warnings.push(format!(
                "{name}: the log of node {id} ends at offset {} and lacks committed records, so \
                 node {leader} leads",
                log.end
            ));
        }

        let election = if eligible.is_empty() { Election::Unclean } else { Election::Any };
        let lost = short.map(|(id, _)| *id);
        let next =
            PartitionTarget { election, candidate: Some(leader), lost, ..PartitionTarget::of(p) };
        image.partition_change(key.0, key.1, p, &rules, next)
    }
}

/// A readable replica stays until another one can take over: it may hold the only copy of the
/// newest records.
fn can_release(image: &MetadataImage, p: &Partition, id: i32, report: &DamageReport) -> bool {
    let successor =
        p.isr.iter().chain(&p.eligible).any(|b| *b != id && image.replica_available(p, *b));
    p.replicas.len() > 1 && p.replicas.contains(&id) && (successor || !report.readable)
}

fn awaits_leader(
    image: &MetadataImage,
    (topic, partition): (TopicId, i32),
    leader_epoch: i32,
) -> bool {
    find(image, topic, partition).is_ok_and(|(_, p)| p.leader < 0 && p.leader_epoch == leader_epoch)
}

/// The replica to elect; of equal ones, the first.
fn choose<'a>(p: &Partition, logs: &[Candidate<'a>], unclean_epoch: i32) -> Option<Candidate<'a>> {
    let has_committed = |a: &LogReport, b: &LogReport| a.has_committed(b, unclean_epoch);
    let best = |admitted: &dyn Fn(&Candidate) -> bool| {
        logs.iter().rev().copied().filter(admitted).max_by_key(|(id, log)| {
            let covered = logs.iter().filter(|(_, other)| has_committed(log, other)).count();
            (covered, log.epoch_before(log.end), log.end, !log.damaged, p.eligible.contains(id))
        })
    };
    let Some((_, eligible)) = best(&|(id, _)| p.eligible.contains(id)) else {
        return best(&|_| true);
    };
    // A later last epoch alone proves nothing. A deposed leader may hold uncommitted records of
    // its epoch, while its successor has committed older ones (figure 8 of the Raft paper).
    best(&|(_, log)| {
        log.contains(eligible, eligible.end)
            || log.contains(eligible, eligible.high_watermark) && !has_committed(eligible, log)
    })
}

impl LogReport {
    /// The epoch of the record before `offset`, if the report reaches back that far.
    fn epoch_before(&self, offset: i64) -> Option<i32> {
        self.epochs.iter().rfind(|(_, start)| *start < offset).map(|(epoch, _)| *epoch)
    }

    /// Whether this log has the other's records below `offset`.
    fn contains(&self, other: &Self, offset: i64) -> bool {
        let epochs = self.epoch_before(offset).zip(other.epoch_before(offset));
        self.end >= offset && epochs.is_none_or(|(ours, theirs)| ours == theirs)
    }

    /// Whether this log has what the other knows as committed, unless an unclean election has
    /// given that up since.
    fn has_committed(&self, other: &Self, unclean_epoch: i32) -> bool {
        other.epoch_before(other.end).unwrap_or(-1) < unclean_epoch
            || self.contains(other, other.high_watermark.min(other.end))
    }
}

impl Recovery {
    fn add(&mut self, now_ms: i64, (id, broker_epoch): (i32, i64), log: LogReport) {
        let round = self.0.entry((log.topic, log.partition)).or_default();
        if round.leader_epoch != log.leader_epoch {
            *round = ElectionRound { leader_epoch: log.leader_epoch, ..ElectionRound::default() };
        }
        if round.logs.insert(id, (broker_epoch, log)).is_none() {
            round.since_ms = now_ms;
        }
    }

    pub(super) fn forget_elected(&mut self, image: &MetadataImage) {
        self.0.retain(|key, round| awaits_leader(image, *key, round.leader_epoch));
    }
}

impl ElectionRound {
    /// The reports that are current and whose brokers can lead, in the order of the replicas.
    fn candidates(&self, image: &MetadataImage, p: &Partition) -> Vec<Candidate<'_>> {
        let current = |id: &i32| {
            let (broker_epoch, log) = self.logs.get(id)?;
            let fresh =
                log.leader_epoch == p.leader_epoch && image.node(*id)?.epoch == *broker_epoch;
            (fresh && image.replica_available(p, *id)).then_some((*id, log))
        };
        p.replicas.iter().filter_map(current).collect()
    }
}
