//! Rack-aware replica placement (KIP-36), shared by the controller and the command.
//!
//! One rule chooses the node of every replica: the rack with the fewest replicas of the partition,
//! and there the node with the fewest replicas overall. A node without a rack is a rack of its own.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use wellhead_base::env::Rng;

/// Greedy least-loaded placement over a set of nodes. Replica lists begin with the preferred
/// leader.
#[derive(Debug, Default)]
pub struct Placer {
    racks: BTreeMap<i32, String>,
    /// The nodes that may receive replicas. The earlier one wins a tie.
    candidates: Vec<i32>,
    loads: BTreeMap<i32, Load>,
}

#[derive(Debug, Default, Clone, Copy)]
struct Load {
    replicas: usize,
    leaders: usize,
}

impl Placer {
    /// Adds a node. One that is not `available` keeps its replicas and receives none.
    pub fn add_node(&mut self, id: i32, rack: Option<&str>, available: bool) {
        self.racks.extend(rack.map(|rack| (id, rack.to_owned())));
        self.candidates.extend(available.then_some(id));
    }

    /// Counts an existing partition towards the load of its nodes.
    pub fn add_partition(&mut self, replicas: &[i32]) {
        self.count(replicas, 1);
    }

    /// The nodes that may receive replicas.
    pub fn available(&self) -> &[i32] {
        &self.candidates
    }

    /// Places a new partition. `rng` breaks ties, so that small topics use different nodes.
    pub fn create(&mut self, factor: usize, rng: &mut Rng) -> Vec<i32> {
        for i in 1..self.candidates.len() {
            self.candidates.swap(i, rng.below(i as u64 + 1) as usize);
        }
        let by_leaders = |id: &i32| (self.load(*id).leaders, self.load(*id).replicas);
        let mut replicas = Vec::from_iter(self.candidates.iter().copied().min_by_key(by_leaders));
        self.fill(&mut replicas, factor);
        // A leader's partitions fail over to different followers.
        if let [leader, followers @ ..] = &mut replicas[..] {
            followers.sort_unstable();
            let turn = self.load(*leader).leaders + leader.unsigned_abs() as usize;
            followers.rotate_left(turn % followers.len().max(1));
        }
        self.count(&replicas, 1);
        replicas
    }

    /// Gives a counted partition `factor` replicas, or as many as there are nodes for, and none on
    /// the unavailable nodes in `evict`. Every replica that can stay does.
    pub fn resize(&mut self, current: &[i32], factor: usize, evict: &[i32]) -> Vec<i32> {
        self.count(current, -1);
        let mut replicas = without(current, evict);
        while replicas.len() > factor {
            // A reassignment that kept an unavailable node would wait for it.
            let surplus = |id: &i32| (!self.candidates.contains(id), self.in_rack(&replicas, *id));
            let dropped = replicas.iter().copied().max_by_key(surplus);
            replicas.retain(|id| Some(*id) != dropped);
        }
        self.fill(&mut replicas, factor);
        if replicas.first() != current.first() {
            self.prefer_idle_leader(&mut replicas);
        }
        self.count(&replicas, 1);
        replicas
    }

    /// Reorders a counted partition if that spreads the preferred leaders more evenly.
    pub fn balance_leader(&mut self, replicas: &mut [i32]) -> bool {
        let before = replicas.first().copied();
        self.count(replicas, -1);
        self.prefer_idle_leader(replicas);
        self.count(replicas, 1);
        replicas.first().copied() != before
    }

    /// Moves replicas of these counted partitions until no move improves the spread over racks or,
    /// at equal spread, over nodes. Then spreads the preferred leaders.
    pub fn balance(&mut self, partitions: &mut [Vec<i32>]) {
        // Each change lowers a sum of squares (of rack counts, then of loads), so both loops end.
        while self.balance_replicas(partitions) {}
        while partitions.iter_mut().fold(false, |any, p| self.balance_leader(p) | any) {}
    }

    /// Whether a replica could move to a rack that has fewer replicas of this partition.
    pub fn violates_racks(&self, replicas: &[i32]) -> bool {
        replicas.iter().any(|id| {
            let others = without(replicas, &[*id]);
            let better = |to| self.in_rack(&others, to) < self.in_rack(&others, *id);
            self.choose(&others).is_some_and(better)
        })
    }

    /// The placement rule: the node for one more replica beside `replicas`.
    fn choose(&self, replicas: &[i32]) -> Option<i32> {
        let free = self.candidates.iter().copied().filter(|id| !replicas.contains(id));
        // A node with few leaders gets the next new partition anyway.
        free.min_by_key(|id| (self.cost(replicas, *id), Reverse(self.load(*id).leaders)))
    }

    fn cost(&self, replicas: &[i32], id: i32) -> (usize, usize) {
        (self.in_rack(replicas, id), self.load(id).replicas)
    }

    fn fill(&self, replicas: &mut Vec<i32>, factor: usize) {
        while replicas.len() < factor {
            let Some(id) = self.choose(replicas) else { break };
            replicas.push(id);
        }
    }

    /// Considers each replica once, always one of the fullest node. Returns whether any moved.
    fn balance_replicas(&mut self, partitions: &mut [Vec<i32>]) -> bool {
        let mut pending: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        for (index, replicas) in partitions.iter().enumerate() {
            replicas.iter().for_each(|id| pending.entry(*id).or_default().push(index));
        }
        let mut moved = false;
        while let Some(from) = pending.keys().copied().max_by_key(|id| self.load(*id).replicas) {
            let Some(index) = pending.get_mut(&from).and_then(Vec::pop) else {
                pending.remove(&from);
                continue;
            };
            let replicas = &mut partitions[index];
            self.count(replicas, -1);
            let others = without(replicas, &[from]);
            let better = |to: &i32| self.cost(&others, *to) < self.cost(&others, from);
            if let Some(to) = self.choose(&others).filter(better) {
                replicas.iter_mut().filter(|id| **id == from).for_each(|id| *id = to);
                moved = true;
            }
            self.count(replicas, 1);
        }
        moved
    }

    fn prefer_idle_leader(&self, replicas: &mut [i32]) {
        if let Some(at) = (0..replicas.len()).min_by_key(|at| self.load(replicas[*at]).leaders) {
            replicas.swap(0, at);
        }
    }

    /// How many of `replicas` are in the rack of node `id`, not counting that node.
    fn in_rack(&self, replicas: &[i32], id: i32) -> usize {
        let Some(rack) = self.racks.get(&id) else { return 0 };
        replicas.iter().filter(|other| **other != id && self.racks.get(other) == Some(rack)).count()
    }

    fn load(&self, id: i32) -> Load {
        self.loads.get(&id).copied().unwrap_or_default()
    }

    fn count(&mut self, replicas: &[i32], by: isize) {
        for (at, id) in replicas.iter().enumerate() {
            let load = self.loads.entry(*id).or_default();
            load.replicas = load.replicas.saturating_add_signed(by);
            if at == 0 {
                load.leaders = load.leaders.saturating_add_signed(by);
            }
        }
    }
}

fn without(replicas: &[i32], dropped: &[i32]) -> Vec<i32> {
    replicas.iter().copied().filter(|id| !dropped.contains(id)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Nodes from 1 on, one character each: a rack, `-` for none, `!` for an unavailable node.
    fn placer(nodes: &str, partitions: &[Vec<i32>]) -> Placer {
        let mut placer = Placer::default();
        for (id, rack) in (1..).zip(nodes.chars()) {
            placer.add_node(id, rack.is_alphabetic().then_some(&*rack.to_string()), rack != '!');
        }
        partitions.iter().for_each(|p| placer.add_partition(p));
        placer
    }

    #[test]
    fn resizing_prefers_other_racks_and_available_nodes() {
        let resize = |nodes, current: &[i32], factor, evict: &[i32]| {
            placer(nodes, &[current.to_vec()]).resize(current, factor, evict)
        };
        assert_eq!(resize("aab", &[1], 2, &[]), [1, 3]);
        assert_eq!(resize("aab", &[1, 2, 3], 2, &[]), [1, 3]);
        assert_eq!(resize("aab", &[1, 3, 2], 1, &[]), [1]);
        assert_eq!(resize("-!-", &[2, 3, 1], 2, &[]), [3, 1]);
        assert_eq!(resize("ab!ac", &[1, 2, 3], 3, &[3]), [1, 2, 5]);
        assert_eq!(resize("!--", &[1, 2, 3], 3, &[1]), [2, 3]);
        assert_eq!(placer("!--", &[vec![1], vec![2]]).resize(&[1], 1, &[1]), [3]);
    }

    #[test]
    fn balancing_moves_no_more_than_it_must() {
        let mut single = vec![vec![1]; 6];
        placer("---", &single).balance(&mut single);
        single.sort();
        assert_eq!(single.concat(), [1, 1, 2, 2, 3, 3]);
        let mut full = vec![vec![1, 2, 3]; 3];
        placer("---", &full).balance(&mut full);
        assert_eq!(full.iter().map(|p| p[0]).collect::<BTreeSet<_>>(), [1, 2, 3].into());
    }

    #[test]
    fn random_layouts_use_as_many_racks_as_possible() {
        for seed in 0..300 {
            let mut rng = Rng::seeded(seed);
            let count = 2 + rng.below(7) as usize;
            let racks: Vec<u8> = (0..count).map(|_| b'a' + rng.below(4) as u8).collect();
            let nodes = str::from_utf8(&racks).unwrap();
            let factor = 1 + rng.below(count as u64) as usize;
            let possible = BTreeSet::from_iter(&racks).len().min(factor);
            let check = |replicas: &Vec<i32>| {
                let used: BTreeSet<_> = replicas.iter().map(|id| racks[*id as usize - 1]).collect();
                let distinct = BTreeSet::from_iter(replicas).len();
                assert_eq!((used.len(), distinct), (possible, factor), "{nodes}: {replicas:?}");
                assert!(!placer(nodes, &[]).violates_racks(replicas));
            };
            let (mut aware, mut unaware) = (placer(nodes, &[]), placer(&"-".repeat(count), &[]));
            (0..20).for_each(|_| check(&aware.create(factor, &mut rng)));

            let mut layout: Vec<_> = (0..20).map(|_| unaware.create(factor, &mut rng)).collect();
            placer(nodes, &layout).balance(&mut layout);
            layout.iter().for_each(check);
            let mut again = layout.clone();
            placer(nodes, &layout).balance(&mut again);
            assert_eq!(again, layout, "seed {seed}: a second rebalance moves nothing");
        }
    }
}
