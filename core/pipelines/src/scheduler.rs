//! Sticky, least-loaded placement of queries on nodes, within each node's memory budget.
//!
//! Placement is only advice. Two nodes may run a query for a moment, and fencing keeps that safe.
//! A node runs one instance of a query at most. First instances take precedence over siblings.
//!
//! A query moves when the controller fences its node, or after 10 s without a heartbeat. If nodes
//! differ by two or more queries, one moves per minute.

use crate::catalog::{
    Catalog, Object, ObjectId, Record, Siblings, placement_record, siblings_record,
};
use std::collections::BTreeMap;

/// A node that may keep its queries.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// None until the node's first heartbeat. It gets no further queries before that.
    pub capacity_bytes: Option<u64>,
    /// Whether it has been up long enough to take running queries from others.
    pub is_settled: bool,
}

/// What the nodes have reported.
pub struct Reports<'a> {
    /// Whether the first instance runs the query's current revision.
    pub is_ready: &'a dyn Fn(&Object) -> bool,
    /// Whether this node is known to have no instance of the query.
    pub has_stopped: &'a dyn Fn(&Object, i32) -> bool,
}

struct Load<'a> {
    candidate: Candidate,
    running: Vec<&'a Object>,
    /// The sum of their budgets.
    reserved_bytes: u64,
}

type Loads<'a> = BTreeMap<i32, Load<'a>>;

impl<'a> Load<'a> {
    fn fits(&self, object: &Object) -> Option<bool> {
        self.fits_beside(object, &[])
    }
    fn fits_beside(&self, object: &Object, others: &[&Object]) -> Option<bool> {
        let reserved = others.iter().chain([&object]).map(|o| o.reserved_bytes());
        let total = reserved.fold(self.reserved_bytes, u64::saturating_add);
        self.candidate.capacity_bytes.map(|capacity| total <= capacity)
    }
    fn add(&mut self, object: &'a Object) {
        if object.reserved_bytes() > 0 {
            self.running.push(object);
            self.reserved_bytes = self.reserved_bytes.saturating_add(object.reserved_bytes());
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
    reports: &Reports<'_>,
) -> Vec<Record> {
    let load = |candidate| Load { candidate, running: Vec::new(), reserved_bytes: 0 };
    let mut loads: Loads<'_> = nodes.iter().map(|(id, c)| (*id, load(*c))).collect();
    let mut objects: Vec<&Object> = catalog.all().map(|o| &**o).collect();
    objects.retain(|object| object.needs_node());
    objects.sort_by_key(|object| Some(object.id) == changed);
    let moves = place_first_instances(catalog, &objects, &mut loads);
    objects.retain(|o| o.instances().wanted > 1 || catalog.siblings(o.id).is_some());
    let first_of = |o: &Object| moves.get(&o.id).copied().unwrap_or(catalog.node_of(o.id));
    let mut records: Vec<_> = moves.iter().map(|(id, node)| placement_record(*id, *node)).collect();
    records.extend(place_siblings(catalog, &objects, &mut loads, &first_of, reports));
    if rebalance && records.is_empty() {
        records.extend(rebalancing_move(&loads));
    }
    records
}

fn place_first_instances<'a>(
    catalog: &Catalog,
    objects: &[&'a Object],
    loads: &mut Loads<'a>,
) -> BTreeMap<ObjectId, Option<i32>> {
    let (mut unplaced, mut siblings) = (Vec::new(), BTreeMap::<i32, Vec<&Object>>::new());
    for &object in objects {
        match catalog.node_of(object.id).and_then(|node| loads.get_mut(&node)) {
            Some(load) if load.fits(object) != Some(false) => load.add(object),
            _ => unplaced.push(object),
        }
        for (_, node) in catalog.active_siblings(object) {
            siblings.entry(node).or_default().push(object);
        }
    }
    let mut moves = BTreeMap::new();
    for object in unplaced {
        let fitting = loads.iter_mut().filter(|(_, load)| load.fits(object) == Some(true));
        let best = fitting.min_by_key(|(node, load)| {
            let siblings = siblings.get(node).map_or(&[][..], Vec::as_slice);
            let displaces = siblings.iter().any(|sibling| sibling.id == object.id)
                || load.fits_beside(object, siblings) != Some(true);
            (displaces, load.running.len() + siblings.len())
        });
        let node = best.map(|(node, load)| {
            load.add(object);
            *node
        });
        if node != catalog.node_of(object.id) {
            moves.insert(object.id, node);
        }
    }
    moves
}

/// The siblings of a new revision are placed once those of the last have stopped, and the first
/// instance has fenced them and converted the state.
fn place_siblings<'a>(
    catalog: &Catalog,
    objects: &[&'a Object],
    loads: &mut Loads<'a>,
    first_of: &dyn Fn(&Object) -> Option<i32>,
    reports: &Reports<'_>,
) -> Vec<Record> {
    let mut kept = Vec::new();
    for &object in objects {
        let first = || Siblings { revision: object.revision, ..Siblings::default() };
        let old = catalog.siblings(object.id).cloned();
        let Some(mut siblings) = old.or_else(|| (reports.is_ready)(object).then(first)) else {
            continue;
        };
        siblings.nodes.retain(|_, node| {
            match loads.get_mut(node).filter(|_| first_of(object) != Some(*node)) {
                Some(_) if siblings.revision != object.revision => {
                    !(reports.has_stopped)(object, *node)
                }
                Some(load) if load.fits(object) != Some(false) => {
                    load.add(object);
                    true
                }
                _ => false,
            }
        });
        kept.push((object, siblings));
    }

    let mut records = Vec::new();
    for (object, mut siblings) in kept {
        let is_current = siblings.revision == object.revision;
        for instance in (1..object.instances().wanted).take_while(|_| is_current) {
            let is_free = |node: i32| {
                first_of(object).is_some_and(|first| first != node)
                    && siblings.nodes.values().all(|taken| *taken != node)
            };
            let fitting = loads
                .iter_mut()
                .filter(|(node, l)| is_free(**node) && l.fits(object) == Some(true));
            if !siblings.nodes.contains_key(&instance)
                && let Some((node, load)) = fitting.min_by_key(|(_, load)| load.running.len())
            {
                load.add(object);
                siblings.nodes.insert(instance, *node);
            }
        }

        if !is_current && siblings.nodes.is_empty() {
            records.push(siblings_record(object.id, None));
        } else if catalog.siblings(object.id) != Some(&siblings) {
            siblings.changes += 1;
            records.push(siblings_record(object.id, Some(&siblings)));
        }
    }
    records
}

fn rebalancing_move(loads: &Loads<'_>) -> Option<Record> {
    let busiest = &loads.values().max_by_key(|load| load.running.len())?.running;
    let single = busiest.iter().filter(|object| object.instances().wanted == 1);
    // The smallest budget suggests the shortest restore.
    let object = single.min_by_key(|object| object.reserved_bytes())?;
    let (node, load) = loads
        .iter()
        .filter(|(_, load)| load.candidate.is_settled && load.fits(object) == Some(true))
        .min_by_key(|(_, load)| load.running.len())?;
    (load.running.len() + 2 <= busiest.len()).then(|| placement_record(object.id, Some(*node)))
}
