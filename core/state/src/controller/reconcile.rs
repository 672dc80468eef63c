//! Converges partitions on their wanted replicas and leaders: drains decommissioning nodes,
//! restores replication factors, and returns leadership to preferred replicas.
//!
//! Each step is derived from the image, so a new controller continues where the last one stopped.
//! Replicas change only through reassignments, which drop a replica only when all that stay are in
//! the ISR.

use super::isr::find;
use super::{Controller, DecisionContext, growth, reassignment};
use crate::image::{MetadataImage, Partition, Record, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use crate::placement::Placer;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::TopicId;

/// Bounds the metadata batch of one step; the next step continues.
const RECORDS_PER_STEP_MAX: usize = 1_000;
/// Each step scans all partitions, so one step returns all the leaderships of a full broker.
const ELECTIONS_PER_STEP_MAX: usize = 10_000;
/// How long a preferred replica is in the ISR before it leads again.
const RETURN_DELAY_MS: i64 = 1_000;
/// The delay doubles, up to this, each time the replica loses the leadership within `STABLE_MS`.
const RETURN_DELAY_MAX_MS: i64 = 300_000;
const STABLE_MS: i64 = 60_000;
/// The minimum delay for a partition that was offline. After a restart of all nodes, most leaders
/// would otherwise move again just as clients reconnect and groups rejoin.
const RETURN_DELAY_AFTER_OUTAGE_MS: i64 = 15_000;

/// The controller's settings for convergence.
#[derive(Debug, Clone, Copy)]
pub struct ReconcilePolicy {
    /// Whether a topic grows to `internal_factor` replicas as nodes join.
    pub is_internal: fn(&str) -> bool,
    pub internal_factor: usize,
    /// Overrides `internal_factor` for the transaction topic.
    pub transactions_factor: Option<usize>,
    /// The same for the share state topic.
    pub share_state_factor: Option<usize>,
    /// `auto.leader.rebalance.enable`.
    pub return_leaders: bool,
}

/// Controller state kept between steps.
#[derive(Debug, Default)]
pub(super) struct Reconciler {
    /// The metadata offset at which the replicas last needed no change.
    converged_at: Option<i64>,
    /// The metadata offset at which all preferred replicas led, and no backoff was left to expire.
    balanced_at: Option<i64>,
    returns: BTreeMap<(TopicId, i32), LeaderReturn>,
    /// Partitions that were offline, and whose preferred replica has not led since.
    restarted: BTreeSet<(TopicId, i32)>,
}

/// Exponential backoff of one partition's preferred election.
#[derive(Debug, Clone, Copy)]
struct LeaderReturn {
    delay_ms: i64,
    in_sync_since_ms: Option<i64>,
    returned_ms: i64,
}

impl Controller {
    /// The next step towards the wanted state; empty when there is nothing to do yet.
    pub fn reconcile(
        &mut self,
        at: DecisionContext,
        image: &MetadataImage,
        policy: &ReconcilePolicy,
    ) -> Vec<Record> {
        let leaving = image.decommissioning_nodes();

        self.reconciler.restarted.retain(|(topic, index)| {
            find(image, *topic, *index).is_ok_and(|(_, p)| p.replicas.first() != Some(&p.leader))
        });
        if self.reconciler.converged_at != Some(at.offset) {
            let settled = growth::settle(image, policy.is_internal);
            let mut records: Vec<_> = settled.take(RECORDS_PER_STEP_MAX).flatten().collect();
            if records.is_empty() {
                records = reassignments(image, policy, &leaving);
            }
            if !records.is_empty() {
                return records;
            }
            self.reconciler.converged_at = Some(at.offset);
        }
        if !policy.return_leaders || self.reconciler.balanced_at == Some(at.offset) {
            return Vec::new();
        }
        let records = self.reconciler.return_leaders(at.now_ms, image, &leaving);
        self.reconciler.balanced_at = self.reconciler.returns.is_empty().then_some(at.offset);
        records
    }
}

impl Reconciler {
    /// To be called before a broker is unfenced, which may bring offline partitions back.
    pub(super) fn note_offline(&mut self, image: &MetadataImage) {
        for topic in image.topics() {
            let offline = (0..).zip(&topic.partitions).filter(|(_, p)| p.leader < 0);
            self.restarted.extend(offline.map(|(index, _)| (topic.id, index)));
        }
    }

    fn return_leaders(
        &mut self,
        now_ms: i64,
        image: &MetadataImage,
        leaving: &[i32],
    ) -> Vec<Record> {
        let previous = std::mem::take(&mut self.returns);
        let mut records = Vec::new();
        for topic in image.topics() {
            let mut states = previous.range((topic.id, 0)..).peekable();
            for (index, p) in (0..).zip(&topic.partitions) {
                let key = (topic.id, index);
                let known = states.next_if(|(next, _)| **next == key).map(|(_, state)| *state);
                let Some(preferred) = p.replicas.first() else { continue };
                if p.leader == *preferred {
                    let recent = known.filter(|state| now_ms - state.returned_ms < STABLE_MS);
                    let reset = |state| (key, LeaderReturn { in_sync_since_ms: None, ..state });
                    self.returns.extend(recent.map(reset));
                    continue;
                }

                let mut state = known.unwrap_or(LeaderReturn {
                    delay_ms: RETURN_DELAY_MS,
                    in_sync_since_ms: None,
                    returned_ms: now_ms,
                });
                let ready = p.isr.contains(preferred) && !leaving.contains(preferred);
                state.in_sync_since_ms = ready.then(|| state.in_sync_since_ms.unwrap_or(now_ms));
                let minimum_ms =
                    if self.restarted.contains(&key) { RETURN_DELAY_AFTER_OUTAGE_MS } else { 0 };
                let wait_ms = state.delay_ms.max(minimum_ms);
                let due = state.in_sync_since_ms.is_some_and(|ms| now_ms - ms >= wait_ms);

                if due && records.len() < ELECTIONS_PER_STEP_MAX {
                    records.extend(reassignment::preferred(image, topic, index, p));
                    let delay_ms = (state.delay_ms * 2).min(RETURN_DELAY_MAX_MS);
                    state = LeaderReturn { delay_ms, in_sync_since_ms: None, returned_ms: now_ms };
                }
                self.returns.insert(key, state);
            }
        }
        records
    }
}

/// Starts the reassignments that drain `leaving` and refill partitions that lack replicas.
fn reassignments(image: &MetadataImage, policy: &ReconcilePolicy, leaving: &[i32]) -> Vec<Record> {
    // Internal partitions are many and small, so their load is balanced separately.
    let mut placers: [Option<Placer>; 2] = [None, None];
    let mut records = Vec::new();
    for topic in image.topics() {
        let internal = (policy.is_internal)(&topic.name);
        let own_factor = match &*topic.name {
            TRANSACTIONS_TOPIC => policy.transactions_factor,
            SHARE_STATE_TOPIC => policy.share_state_factor,
            _ => None,
        };
        let minimum = if internal {
            own_factor.unwrap_or(policy.internal_factor)
        } else {
            growth::minimum_factor(image, topic)
        };

        let factors = image.remembered_factors(topic);
        for (index, p) in (0..).zip(&topic.partitions) {
            if records.len() >= RECORDS_PER_STEP_MAX {
                return records;
            }

            let remembered = factors.get(&index).copied();
            let drains = p.replicas.iter().any(|b| leaving.contains(b) && !p.removing.contains(b));
            // A partition without a leader has nothing to copy from.
            if p.leader < 0 || (p.reassigning() && !drains) {
                continue;
            }
            if !drains && p.replicas.len() >= remembered.unwrap_or(0).max(minimum) {
                records
                    .extend(remembered.map(|_| Record::replication_factor(topic.id, index, None)));
                continue;
            }

            let current = p.target();
            let factor = remembered.unwrap_or(0).max(current.len());
            let placer = placers[usize::from(internal)].get_or_insert_with(|| {
                placer(image, &|name| (policy.is_internal)(name) == internal, leaving)
            });
            let mut target = placer.resize(&current, factor.max(minimum), leaving);
            let shrinks = target.len() < current.len();
            if target == current
                || target.is_empty()
                || (shrinks && awaits_replacement(image, p, &target, leaving))
            {
                continue;
            }

            if target.len() > current.len() {
                placer.balance_leader(&mut target);
            }
            if shrinks && remembered != Some(factor) {
                records.push(Record::replication_factor(topic.id, index, Some(factor)));
            }
            let next = reassignment::begin(p, &target);
            records.extend(image.partition_change(topic.id, index, p, &image.rules(topic), next));
        }
    }
    records
}

/// An in-sync replica is not given up while the node that could replace it is merely down.
fn awaits_replacement(
    image: &MetadataImage,
    p: &Partition,
    target: &[i32],
    leaving: &[i32],
) -> bool {
    p.isr.iter().any(|id| leaving.contains(id))
        && image.nodes().any(|b| !leaving.contains(&b.id) && !target.contains(&b.id))
}

fn placer(image: &MetadataImage, is_counted: &dyn Fn(&str) -> bool, leaving: &[i32]) -> Placer {
    let mut placer = Placer::default();
    for b in image.nodes() {
        placer.add_node(b.id, b.rack.as_deref(), b.active() && !leaving.contains(&b.id));
    }
    let topics = image.topics().filter(|topic| is_counted(&topic.name));
    topics.flat_map(|topic| &topic.partitions).for_each(|p| placer.add_partition(&p.target()));
    placer
}
