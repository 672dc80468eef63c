//! Sticky, least-loaded placement of queries on nodes, within each node's memory budget.
//!
//! Placement is only advice. Two nodes may run a query for a moment, and fencing keeps that safe.

use crate::catalog::{Catalog, Object, ObjectId};
use std::collections::BTreeMap;

/// A node that may keep its queries.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// None until the node's first heartbeat. It gets no further queries before that.
    pub capacity_bytes: Option<u64>,
    /// Whether it has been up long enough to take running queries from others.
    pub is_settled: bool,
}

struct Load<'a> {
    candidate: Candidate,
    running: Vec<&'a Object>,
}

impl<'a> Load<'a> {
    fn fits(&self, object: &Object) -> Option<bool> {
        let reserved = self.running.iter().map(|o| o.reserved_bytes());
        let total = reserved.fold(object.reserved_bytes(), u64::saturating_add);
        self.candidate.capacity_bytes.map(|capacity| total <= capacity)
    }
    fn add(&mut self, object: &'a Object) {
        if object.reserved_bytes() > 0 {
            self.running.push(object);
        }
    }
}

/// The placements that must change. If a node is over its budget, the object `changed` leaves
/// first. With `rebalance`, one running query may move to a node that has at least two fewer.
pub fn schedule(
    catalog: &Catalog,
    nodes: &BTreeMap<i32, Candidate>,
    changed: Option<ObjectId>,
    rebalance: bool,
) -> Vec<(ObjectId, Option<i32>)> {
    let load = |candidate| Load { candidate, running: Vec::new() };
    let mut loads: BTreeMap<i32, Load<'_>> = nodes.iter().map(|(id, c)| (*id, load(*c))).collect();
    let mut objects: Vec<&Object> = catalog.all().map(|o| &**o).collect();
    objects.retain(|object| object.needs_node());
    objects.sort_by_key(|object| Some(object.id) == changed);
    let mut unplaced = Vec::new();
    for object in objects {
        match catalog.node_of(object.id).and_then(|node| loads.get_mut(&node)) {
            Some(load) if load.fits(object) != Some(false) => load.add(object),
            _ => unplaced.push(object),
        }
    }
    let mut moves = Vec::new();
    for object in unplaced {
        let fitting = loads.iter_mut().filter(|(_, load)| load.fits(object) == Some(true));
        let node = fitting.min_by_key(|(_, load)| load.running.len()).map(|(node, load)| {
            load.add(object);
            *node
        });
        if node != catalog.node_of(object.id) {
            moves.push((object.id, node));
        }
    }
    if rebalance && moves.is_empty() {
        moves.extend(rebalancing_move(&loads));
    }
    moves
}

fn rebalancing_move(loads: &BTreeMap<i32, Load<'_>>) -> Option<(ObjectId, Option<i32>)> {
    let busiest = &loads.values().max_by_key(|load| load.running.len())?.running;
    // The smallest budget suggests the shortest restore.
    let object = busiest.iter().min_by_key(|object| object.reserved_bytes())?;
    let (node, load) = loads
        .iter()
        .filter(|(_, load)| load.candidate.is_settled && load.fits(object) == Some(true))
        .min_by_key(|(_, load)| load.running.len())?;
    (load.running.len() + 2 <= busiest.len()).then_some((object.id, Some(*node)))
}
