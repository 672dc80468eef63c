//! A member's side of self-healing: it reports damaged replicas and the logs of leaderless
//! partitions to the controller (`state::controller::recovery`), and repairs what that releases.
//!
//! A damaged replica goes through these steps, so that no election counts on a truncated log:
//!
//! 1. it stops fetching, so it cannot enter the ISR in any later leader epoch;
//! 2. the controller removes it from the ISR and the ELR, and begins a new leader epoch;
//! 3. once this node has applied that change, the log is truncated and opened again;
//! 4. it catches up like any follower.
//!
//! The replica also forgets its high watermark, because the files may be an older copy that ends in
//! uncommitted records.
mod report;

use super::{Cluster, Membership, roles};
use crate::config::rules;
use crate::local::LocalNode;
use crate::partition::Partition;
use report::{Damaged, Log, Report};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use wellhead_base::TopicId;
use wellhead_base::bugs::{self, Bug};
use wellhead_log::LogError;
use wellhead_net::task::Task;
use wellhead_state::controller::{DamageReport, LogReport};
use wellhead_state::image::{self, MetadataImage, Topic};
use wellhead_state::replica::{Repair, RepairInput, RepairStep, damaged_leader_resigns};

const TICK: Duration = Duration::from_millis(50);
/// Reports are repeated this often: elections wait for time to pass, and controllers change.
const REPEAT_MS: i64 = 250;
/// A lasting problem is logged after a third of this, and then at this interval.
const WARN_INTERVAL_MS: i64 = 30_000;
const PARTITIONS_PER_REPORT: usize = 1_000;
const EPOCHS_PER_REPORT: usize = 64;

type Key = (TopicId, i32);

struct DamagedReplica {
    /// A repair replaces the partition, which closes the case.
    partition: Weak<Partition>,
    repair: Repair,
    /// The whole log must be fetched again.
    whole: bool,
}

#[derive(Default)]
struct Repairs {
    damaged: BTreeMap<Key, DamagedReplica>,
    /// One repair at a time, beside the reports.
    running: Option<Task<()>>,
    /// The metadata offset and the count of damage events at the last round.
    seen: (i64, u64),
    due_ms: Option<i64>,
    leaderless_warning: WarningTimer,
    report_warning: WarningTimer,
}

/// When a lasting problem is logged next.
#[derive(Default)]
struct WarningTimer(Option<i64>);

impl WarningTimer {
    fn due(&mut self, problem: bool, now_ms: i64) -> bool {
        self.0 = problem.then(|| self.0.unwrap_or(now_ms + WARN_INTERVAL_MS / 3));
        let due = self.0.is_some_and(|at_ms| now_ms >= at_ms);
        if due {
            self.0 = Some(now_ms + WARN_INTERVAL_MS);
        }
        due
    }
}

pub(super) fn spawn(membership: &Arc<Membership>) -> Task<()> {
    let weak = Arc::downgrade(membership);
    Task::spawn_on(&membership.local.runtime, async move {
        let mut repairs = Repairs::default();
        loop {
            tokio::time::sleep(TICK).await;
            let Some(membership) = weak.upgrade() else { return };
            repairs.tick(&membership).await;
        }
    })
}

impl Repairs {
    async fn tick(&mut self, membership: &Arc<Membership>) {
        let local = &membership.local;
        let Some(cluster) = membership.cluster() else { return };
        let (now_ms, state) =
            (local.clock.mono_ms(), (cluster.applied(), local.dirs.damage_events()));
        let finished = self.running.take_if(|task| task.is_finished()).is_some();
        let due = finished || state != self.seen || self.due_ms.is_some_and(|at| now_ms >= at);
        if !due || local.stopping() || !local.is_current(&local.metadata.image()) {
            return;
        }
        if state.1 != self.seen.1 || !self.damaged.is_empty() {
            self.find_damage(local, now_ms);
        }
        self.seen = state;
        let damaged = self.advance(membership, now_ms);
        let leaderless = leaderless(local);
        self.warn_leaderless(local, &leaderless, now_ms);
        let idle = self.damaged.is_empty() && leaderless.is_empty();
        self.due_ms = (!idle).then_some(now_ms + REPEAT_MS);
        let stays = |key: &Key| self.damaged.get(key).is_none_or(|case| !case.repair.is_released());
        let logs = leaderless.iter().filter(|(key, _)| stays(key));
        let logs = logs.filter_map(|(key, epoch)| log_report(local, *key, *epoch)).collect();
        let result = self.report(cluster, damaged, logs).await;
        if self.report_warning.due(result.is_err(), now_ms)
            && let Err(e) = result
        {
            tracing::warn!(
                "cannot report {} damaged and {} leaderless replica(s) to the controller: {e}. \
                 Their repair and election wait for it; check `wellhead cluster status`",
                self.damaged.len(),
                leaderless.len()
            );
        }
    }

    fn find_damage(&mut self, local: &LocalNode, now_ms: i64) {
        let mut known = std::mem::take(&mut self.damaged);
        for (topic, index, p) in local.partitions.all() {
            if p.log.defect().is_some() && !bugs::on(Bug::DamageNotReported) {
                let (key, partition) = ((topic, index), Arc::downgrade(&p));
                let earlier = known.remove(&key);
                let whole = p.log.defect().is_some_and(|d| d.distrust_from == Some(0));
                // A partial repair that reveals missed deletions has not failed.
                let failed = earlier.as_ref().filter(|case| case.whole || !whole);
                let repair = Repair::new(now_ms, failed.map(|case| case.repair));
                let same = earlier.filter(|case| case.partition.ptr_eq(&partition));
                let case = same.unwrap_or(DamagedReplica { partition, repair, whole });
                self.damaged.insert(key, case);
            }
        }
        local.repairs.damaged.store(self.damaged.len() as u64, Ordering::Relaxed);
    }

    /// Starts the repairs that may begin, and returns the damage that is still to be reported.
    fn advance(&mut self, membership: &Arc<Membership>, now_ms: i64) -> Vec<DamageReport> {
        let local = &membership.local;
        let metadata_offset = local.metadata.applied();
        let controller_takes_reports = local.metadata.image().feature_level() > 0;

        let (mut reports, mut ready) = (Vec::new(), Vec::new());
        for (key, case) in &mut self.damaged {
            let Some((p, state)) = case.partition.upgrade().zip(state_of(local, *key)) else {
                continue;
            };
            let input = RepairInput {
                now_ms,
                node_id: local.node_id(),
                partition: &state,
                metadata_offset,
                controller_takes_reports,
                log_loads: p.log.load().is_ok(),
                lag_ms: local.config.int("replica.lag.time.max.ms"),
            };

            match case.repair.step(&input) {
                RepairStep::Report => {
                    let readable = input.log_loads && p.log.failed().is_none();
                    reports.push(DamageReport { topic: key.0, partition: key.1, readable });
                }
                RepairStep::Begin if self.running.is_none() => {
                    case.repair.on_started(now_ms);
                    ready.push((*key, p));
                }
                RepairStep::Begin | RepairStep::Wait => {}
            }
        }

        if !ready.is_empty() {
            let membership = membership.clone();
            self.running = Some(local.spawn_blocking(move || {
                for (key, p) in ready {
                    if let Err(e) = repair(&membership, key, &p)
                        && !matches!(e, LogError::Gone)
                    {
                        tracing::error!("{}-{} cannot be repaired yet: {e}", p.log.topic(), key.1);
                    }
                }
            }));
        }

        reports
    }

    async fn report(
        &mut self,
        cluster: &Cluster,
        mut damaged: Vec<DamageReport>,
        mut logs: Vec<LogReport>,
    ) -> Result<(), String> {
        while !damaged.is_empty() || !logs.is_empty() {
            let report = Report {
                broker_epoch: cluster.broker_epoch(),
                damaged: damaged
                    .drain(..damaged.len().min(PARTITIONS_PER_REPORT))
                    .map(Damaged)
                    .collect(),
                logs: logs.drain(..logs.len().min(PARTITIONS_PER_REPORT)).map(Log).collect(),
            };
            let response = report.send(cluster).await?;
            for (Damaged(d), released) in report.damaged.iter().zip(response.released) {
                let key = (d.topic, d.partition);
                if let Some(case) = self.damaged.get_mut(&key).filter(|_| released) {
                    case.repair.on_released(response.metadata_offset);
                    logs.retain(|log| (log.topic, log.partition) != key);
                }
            }
        }
        Ok(())
    }

    fn warn_leaderless(&mut self, local: &LocalNode, leaderless: &[(Key, i32)], now_ms: i64) {
        let due = self.leaderless_warning.due(!leaderless.is_empty(), now_ms);
        let Some((key, _)) = leaderless.first().filter(|_| due) else { return };
        let image = local.metadata.image();
        let Some((topic, p)) = image.topic_by_id(key.0).zip(state_of(local, *key)) else { return };
        let needed = if p.eligible.is_empty() { &*p.replicas } else { &p.eligible };
        let absent: Vec<_> =
            needed.iter().filter(|id| !image.replica_available(&p, **id)).collect();
        tracing::warn!(
            "{} partition(s) have no leader. {}-{} waits for node(s) {absent:?}, which may have \
             its newest records: start them, or run `wellhead cluster leave` for one that is lost",
            leaderless.len(),
            topic.name,
            key.1
        );
    }
}

/// Whether this node must give up a damaged partition that it leads, because the controller takes
/// no damage reports. `disk_full` does that in a takeover, and `dir_assignments` under Kafka's
/// controllers.
pub(super) fn must_resign(
    local: &LocalNode,
    image: &MetadataImage,
    topic: &Topic,
    index: i32,
) -> bool {
    let state = &topic.partitions[index as usize];
    if state.leader != local.node_id() || image.feature_level() > 0 {
        return false;
    }
    local.partitions.get(topic.id, index).filter(|p| p.log.defect().is_some()).is_some_and(|p| {
        let min_isr = rules(&local.config, image, topic).min_isr_of(&state.replicas, &state.adding);
        damaged_leader_resigns(state, min_isr, p.log.failed().is_none())
    })
}

fn state_of(local: &LocalNode, (topic, index): Key) -> Option<image::Partition> {
    local.metadata.image().topic_by_id(topic)?.partitions.get(index as usize).cloned()
}

/// This node's partitions whose election waits for reports, with their leader epochs.
fn leaderless(local: &LocalNode) -> Vec<(Key, i32)> {
    let image = local.metadata.image();
    let all = image.topics().flat_map(|t| (0..).zip(&t.partitions).map(|(i, p)| ((t.id, i), p)));
    all.filter(|(_, p)| {
        p.leader < 0 && p.replicas.contains(&local.node_id()) && image.compares_logs(p)
    })
    .map(|(key, p)| (key, p.leader_epoch))
    .collect()
}

fn log_report(local: &LocalNode, (topic, partition): Key, leader_epoch: i32) -> Option<LogReport> {
    let p = local.partitions.get(topic, partition)?;
    let (high_watermark, was_in_sync) = {
        let state = p.replica_state.state.lock();
        // Until it has this role, the previous leader may still change the log.
        let assigned = state.partition_epoch >= 0 && p.leader_epoch() == leader_epoch;
        assigned.then(|| (state.replica.watermark(), state.was_in_sync))?
    };
    Some(LogReport {
        topic,
        partition,
        leader_epoch,
        end: p.log.offsets().ok()?.log_end,
        high_watermark,
        epochs: p.log.recent_epochs(EPOCHS_PER_REPORT).ok()?,
        damaged: p.log.defect().is_some(),
        verified: was_in_sync || local.dirs.previous_broker_epoch() >= 0,
    })
}

/// Blocks on the disk.
fn repair(membership: &Membership, key: Key, p: &Partition) -> Result<(), LogError> {
    let local = &membership.local;
    if state_of(local, key).is_some_and(|state| state.replicas.len() == 1) {
        if p.log.accept_gaps()? {
            reopen(membership, key, p);
        }
        return Ok(());
    }
    // Damage outside the segments survives a truncation; then the whole folder is replaced.
    if truncate(membership, key, p)?
        && let Some(again) = local.partitions.get(key.0, key.1)
        && let Err(e @ LogError::Corrupt { .. }) = again.log.load()
    {
        again.log.distrust(&e.to_string());
        truncate(membership, key, &again)?;
    }
    Ok(())
}

/// False when the replica is needed again, or gone.
fn truncate(membership: &Membership, key: Key, p: &Partition) -> Result<bool, LogError> {
    let local = &membership.local;
    // Waits for a fetched batch that is being appended.
    drop(p.replica_state.follower_write.lock());
    let plan = p.log.plan_repair()?;
    let unneeded = state_of(local, key).is_some_and(|state| !state.counts_on(local.node_id()));
    let Some(defect) = p.log.defect().filter(|_| unneeded && !local.stopping()) else {
        return Ok(false);
    };
    let applied = plan.apply();
    reopen(membership, key, p);
    let offset = applied?;
    local.repairs.repaired.add(1);
    tracing::warn!(
        "{}-{} is fetched again from offset {offset}, and its later files are set aside: {}",
        p.log.topic(),
        key.1,
        defect.error
    );
    Ok(true)
}

fn reopen(membership: &Membership, key: Key, old: &Partition) {
    membership.local.partitions.remove(key.0, key.1);
    membership.leadership_changed(old.log.topic(), key.1, false);
    roles::assign(membership, &BTreeSet::from([key]));
    old.replica_state.wake();
}
