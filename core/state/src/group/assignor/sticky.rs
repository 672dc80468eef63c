//! The sticky assignors: `uniform` for consumer groups, and `simple` for share groups.
//!
//! Topics with the same subscribers form a pool. Members keep what they had, the least loaded get
//! the rest, and partitions then move within each pool while that evens out the load. With one
//! pool, which is the usual case, loads differ by at most one and the fewest partitions move.

use super::{Assignment, Partition, Subscriber, subscribers_by_topic};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;

/// Bounds the time for long chains of overlapping subscriptions, at the cost of their balance.
const BALANCE_PASSES_MAX: usize = 32;

/// Gives each partition to one subscriber.
pub fn uniform(subscribers: &[Subscriber<'_>]) -> Vec<Assignment> {
    assign(subscribers, |_, _| 1)
}

/// Shares partitions between as many subscribers as it takes for each to have one (KIP-932).
pub fn shared(subscribers: &[Subscriber<'_>]) -> Vec<Assignment> {
    assign(subscribers, |members, partitions| members.div_ceil(partitions.max(1)))
}

struct Pool {
    /// The partitions of each subscriber of the pool. The last is the first to move.
    held: BTreeMap<usize, Vec<Partition>>,
    unassigned: Vec<Partition>,
}

/// `copies` maps a pool's numbers of members and partitions to the members per partition.
fn assign(subscribers: &[Subscriber<'_>], copies: fn(usize, usize) -> usize) -> Vec<Assignment> {
    let mut pooled: BTreeMap<Vec<usize>, Vec<_>> = BTreeMap::new();
    for (topic, members) in subscribers_by_topic(subscribers) {
        pooled.entry(members).or_default().push(topic);
    }

    let (mut pools, mut loads) = (Vec::new(), vec![0; subscribers.len()]);
    for (members, topics) in pooled {
        let copies = copies(members.len(), topics.iter().map(|(_, count)| *count as usize).sum());
        let mut held: BTreeMap<_, _> = members.into_iter().map(|m| (m, Vec::new())).collect_btree();
        let mut unassigned = Vec::new();
        for (topic, count) in topics {
            let mut missing = vec![copies; count as usize];
            for (member, held) in &mut held {
                for partition in subscribers[*member].previous.range((topic, 0)..(topic, count)) {
                    if missing[partition.1 as usize] > 0 {
                        missing[partition.1 as usize] -= 1;
                        loads[*member] += 1;
                        held.push(*partition);
                    }
                }
            }
            for (index, missing) in (0..).zip(missing) {
                unassigned.extend(std::iter::repeat_n((topic, index), missing));
            }
        }

        // A new member then takes some partitions of each topic, not one whole topic.
        held.values_mut().for_each(|held| held.sort_by_key(|(_, index)| *index));
        pools.push(Pool { held, unassigned });
    }

    pools.sort_by_key(|pool| pool.held.len());
    pools.iter_mut().for_each(|pool| pool.fill(&mut loads));
    for _ in 0..BALANCE_PASSES_MAX {
        if pools.iter_mut().map(|pool| pool.balance(&mut loads)).sum::<usize>() == 0 {
            break;
        }
    }

    let mut assignments = vec![Assignment::new(); subscribers.len()];
    for (member, partitions) in pools.into_iter().flat_map(|pool| pool.held) {
        assignments[member].extend(partitions);
    }
    assignments
}

impl Pool {
    fn by_load(&self, loads: &[usize]) -> BTreeSet<(usize, usize)> {
        self.held.keys().map(|member| (loads[*member], *member)).collect_btree()
    }

    fn fill(&mut self, loads: &mut [usize]) {
        let mut by_load = self.by_load(loads);
        for partition in std::mem::take(&mut self.unassigned) {
            self.give_to_least_loaded(partition, &mut by_load, loads);
        }
    }

    /// Returns the number of partitions that moved.
    fn balance(&mut self, loads: &mut [usize]) -> usize {
        let (mut by_load, mut moved) = (self.by_load(loads), 0);
        while let Some((load, member)) = by_load.pop_last()
            && by_load.first().is_some_and(|(least, _)| load > least + 1)
        {
            // A member whose load is all in other pools has nothing to give.
            let Some(partition) = self.held.get_mut(&member).and_then(Vec::pop) else { continue };
            self.give_to_least_loaded(partition, &mut by_load, loads);
            loads[member] -= 1;
            by_load.insert((loads[member], member));
            moved += 1;
        }
        moved
    }

    fn give_to_least_loaded(
        &mut self,
        partition: Partition,
        by_load: &mut BTreeSet<(usize, usize)>,
        loads: &mut [usize],
    ) {
        let (_, member) = by_load.pop_first().expect("a pool has subscribers");
        self.held.entry(member).or_default().push(partition);
        loads[member] += 1;
        by_load.insert((loads[member], member));
    }
}
