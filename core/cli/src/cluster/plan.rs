//! Where replicas are to go: when a node leaves, when the load is uneven, when a topic gets more or
//! fewer copies. Owns: the choice, over what the cluster's metadata say. Does not own: the moves
//! themselves, which the controller makes.
//!
//! A plan moves as little as it can: a replica that may stay stays, with its place in the list.

use std::collections::{BTreeMap, BTreeSet};
use wellhead::{Metadata, TopicPartition};

/// The replicas that a partition is to have, the preferred leader first.
pub type Moves = Vec<(TopicPartition, Option<Vec<i32>>)>;

/// Who holds how much.
pub struct Layout {
    /// By node: its rack, and how many replicas it has.
    nodes: BTreeMap<i32, (Option<String>, usize)>,
    partitions: Vec<(TopicPartition, Vec<i32>)>,
}

impl Layout {
    pub fn of(metadata: &Metadata) -> Layout {
        let mut nodes: BTreeMap<i32, (Option<String>, usize)> =
            metadata.brokers.iter().map(|b| (b.id, (b.rack.clone(), 0))).collect();
        let all = metadata.topics.iter().flat_map(|t| {
            t.partitions
                .iter()
                .map(|p| (TopicPartition::new(t.name.clone(), p.id), p.replicas.clone()))
        });
        let partitions: Vec<_> = all.collect();
        for id in partitions.iter().flat_map(|p| &p.1) {
            if let Some(node) = nodes.get_mut(id) {
                node.1 += 1;
            }
        }
        Layout { nodes, partitions }
    }

    /// The node for one more replica beside `held`: in a rack that has none yet if there is one,
    /// and there the one with the fewest.
    fn best(&self, held: &[i32], not: i32) -> Option<i32> {
        let racks: BTreeSet<&str> =
            held.iter().filter_map(|id| self.nodes.get(id)?.0.as_deref()).collect();
        let free = self.nodes.iter().filter(|(id, _)| !held.contains(id) && **id != not);
        let order = |(id, (rack, n)): &(&i32, &(Option<String>, usize))| {
            (rack.as_deref().is_some_and(|r| racks.contains(r)), *n, **id)
        };
        free.min_by_key(order).map(|(id, _)| *id)
    }
    fn count(&mut self, id: i32, by: isize) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.1 = node.1.saturating_add_signed(by);
        }
    }

    /// Everything that `id` holds goes to others. The second number is of partitions that have one
    /// replica less afterwards, as there are not enough other nodes.
    pub fn empty(mut self, id: i32) -> (Moves, usize) {
        let (mut moves, mut fewer) = (Moves::new(), 0);
        for (partition, replicas) in std::mem::take(&mut self.partitions) {
            let Some(at) = replicas.iter().position(|r| *r == id) else { continue };
            let mut next = replicas;
            match self.best(&next, id) {
                Some(other) => {
                    next[at] = other;
                    self.count(other, 1);
                }
                None => {
                    next.remove(at);
                    fewer += 1;
                }
            }
            self.count(id, -1);
            moves.push((partition, Some(next)));
        }
        (moves, fewer)
    }

    /// The topic's partitions get so many replicas; Err: there are only so many nodes.
    pub fn replicate(mut self, topic: &str, factor: usize) -> Result<Moves, usize> {
        if factor > self.nodes.len() {
            return Err(self.nodes.len());
        }
        let mut moves = Moves::new();
        for (partition, replicas) in
            std::mem::take(&mut self.partitions).into_iter().filter(|p| *p.0.topic == *topic)
        {
            let mut next = replicas.clone();
            while next.len() > factor.max(1) {
                // A move that keeps a node that is down would wait for it.
                let down = next.iter().rposition(|id| !self.nodes.contains_key(id));
                next.remove(down.unwrap_or(next.len() - 1));
            }
            while next.len() < factor {
                let Some(other) = self.best(&next, -1) else { break };
                next.push(other);
                self.count(other, 1);
            }
            if next != replicas {
                moves.push((partition, Some(next)));
            }
        }
        Ok(moves)
    }

    /// Replicas go from the fullest nodes to the emptiest until no two differ by more than one,
    /// then the preferred leaders are spread the same way, by the order of the replicas.
    pub fn balance(mut self) -> Moves {
        let before: BTreeMap<TopicPartition, Vec<i32>> = self.partitions.iter().cloned().collect();
        let mut now = std::mem::take(&mut self.partitions);
        while let Some((full, most)) =
            self.nodes.iter().max_by_key(|(id, n)| (n.1, -**id)).map(|(id, n)| (*id, n.1))
        {
            let mut poor: Vec<(usize, i32)> = self
                .nodes
                .iter()
                .filter(|(_, n)| n.1 + 1 < most)
                .map(|(id, n)| (n.1, *id))
                .collect();
            poor.sort_unstable();
            // The first that can give something to the poorest, and so on.
            let found = poor.iter().find_map(|(_, to)| {
                Some((now.iter().position(|(_, r)| r.contains(&full) && !r.contains(to))?, *to))
            });
            let Some((at, to)) = found else { break };
            now[at].1.iter_mut().filter(|r| **r == full).for_each(|r| *r = to);
            self.count(full, -1);
            self.count(to, 1);
        }
        let mut leads: BTreeMap<i32, usize> = self.nodes.keys().map(|id| (*id, 0)).collect();
        for first in now.iter().filter_map(|p| p.1.first()) {
            *leads.entry(*first).or_default() += 1;
        }
        for (_, replicas) in &mut now {
            let Some(&first) = replicas.first() else { continue };
            let fewest =
                replicas.iter().copied().filter(|r| leads.contains_key(r)).min_by_key(|r| leads[r]);
            if let Some(other) = fewest.filter(|o| leads[o] + 1 < leads[&first]) {
                let at = replicas.iter().position(|r| *r == other).unwrap_or(0);
                replicas.swap(0, at);
                *leads.entry(first).or_default() -= 1;
                *leads.entry(other).or_default() += 1;
            }
        }
        now.into_iter()
            .filter(|(p, r)| before.get(p) != Some(r))
            .map(|(p, r)| (p, Some(r)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead::{BrokerMetadata, PartitionMetadata, TopicMetadata};

    fn layout(nodes: &[(i32, &str)], partitions: &[&[i32]]) -> Layout {
        let broker = |(id, rack): &(i32, &str)| BrokerMetadata {
            id: *id,
            rack: Some((*rack).to_owned()).filter(|r| !r.is_empty()),
            ..BrokerMetadata::default()
        };
        let partition = |(i, replicas): (usize, &&[i32])| PartitionMetadata {
            id: i as i32,
            leader: replicas[0],
            leader_epoch: 0,
            replicas: replicas.to_vec(),
            isr: replicas.to_vec(),
            error: None,
        };
        let topic = TopicMetadata {
            name: "t".into(),
            partitions: partitions.iter().enumerate().map(partition).collect(),
            id: wellhead::TopicId::ZERO,
            internal: false,
            error: None,
        };
        Layout::of(&Metadata {
            brokers: nodes.iter().map(broker).collect(),
            topics: vec![topic],
            ..Metadata::default()
        })
    }
    fn lists(moves: &Moves) -> Vec<(i32, Vec<i32>)> {
        moves.iter().map(|(p, r)| (p.partition, r.clone().unwrap())).collect()
    }

    #[test]
    fn a_node_that_leaves_gives_each_replica_to_the_emptiest_other() {
        let four = [(1, ""), (2, ""), (3, ""), (4, "")];
        let (moves, fewer) = layout(&four, &[&[1, 2, 3], &[2, 3, 1], &[2, 3, 4]]).empty(1);
        assert_eq!((lists(&moves), fewer), (vec![(0, vec![4, 2, 3]), (1, vec![2, 3, 4])], 0));
        // Three copies need three nodes.
        let (moves, fewer) = layout(&four[..3], &[&[1, 2, 3]]).empty(1);
        assert_eq!((lists(&moves), fewer), (vec![(0, vec![2, 3])], 1));
    }

    #[test]
    fn more_copies_go_to_other_racks_first() {
        let racks = [(1, "a"), (2, "a"), (3, "b")];
        assert_eq!(lists(&layout(&racks, &[&[1]]).replicate("t", 2).unwrap()), [(0, vec![1, 3])]);
        assert_eq!(
            lists(&layout(&racks, &[&[1, 3, 2]]).replicate("t", 1).unwrap()),
            [(0, vec![1])]
        );
        assert_eq!(layout(&racks, &[&[1]]).replicate("t", 4), Err(3));
        assert!(layout(&racks, &[&[1]]).replicate("other", 2).unwrap().is_empty());
    }

    #[test]
    fn fewer_copies_are_those_on_nodes_that_are_up() {
        let moves = layout(&[(1, ""), (3, "")], &[&[2, 3, 1], &[1, 2, 3]]).replicate("t", 2);
        assert_eq!(lists(&moves.unwrap()), [(0, vec![3, 1]), (1, vec![1, 3])]);
    }

    #[test]
    fn a_balance_moves_no_more_than_it_must_and_then_nothing() {
        let three = [(1, ""), (2, ""), (3, "")];
        let all_at_one: Vec<&[i32]> = vec![&[1]; 6];
        let moves = layout(&three, &all_at_one).balance();
        assert_eq!(moves.len(), 4);
        let mut after: Vec<Vec<i32>> = vec![vec![1]; 6];
        for (p, r) in lists(&moves) {
            after[p as usize] = r;
        }
        let after: Vec<&[i32]> = after.iter().map(Vec::as_slice).collect();
        for id in 1..=3 {
            assert_eq!(after.iter().filter(|r| r[0] == id).count(), 2);
        }
        assert!(layout(&three, &after).balance().is_empty());
        // Replicas are even, and one leads everything.
        let led: Vec<&[i32]> = vec![&[1, 2, 3]; 3];
        let moves = layout(&three, &led).balance();
        let firsts: BTreeSet<i32> = lists(&moves).iter().map(|(_, r)| r[0]).collect();
        assert_eq!(firsts, BTreeSet::from([2, 3]));
    }
}
