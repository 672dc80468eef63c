//! The state machine of the catalog's leader: compare-and-set of objects, and node heartbeats.
//!
//! A change becomes visible only after `append` has committed it. If that fails, its outcome is
//! unknown: the driver discards the machine and loads the log again.
//!
//! An object records the id of the request that last changed it, so a retry after a lost response
//! changes nothing. `DROP` only marks the object. Its node fences the query and deletes its group
//! and topics, and then the leader removes the object. After a crash, another node repeats these
//! steps.

use crate::catalog::{
    CATALOG_BYTES_MAX, Catalog, DesiredState, Object, ObjectId, Record, object_record,
    placement_record,
};
use crate::edit::sequence;
use crate::protocol::{CatalogUpdate, QueryState, Report, Snapshot, Status, Version, try_again};
use crate::scheduler::{Candidate, Reports, schedule};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::AclState;

/// A node loses its queries when the controller fences it, or after this long without a heartbeat.
const SESSION_TIMEOUT_MS: i64 = 10_000;
/// The quiet time before a running query is moved only to even out the load.
const REBALANCE_INTERVAL_MS: i64 = 60_000;
/// By this time a new leader has heard from every node that runs queries.
const DISCOVERY_MS: i64 = 1_000;
/// A node that is more changes behind than this gets the whole catalog.
const RECENT_CHANGES_MAX: usize = 16;

/// What a decision needs from its driver.
pub struct Context<'a> {
    pub now_ms: i64,
    pub live_nodes: &'a [i32],
    /// Appends one atomic batch, and returns when it is committed.
    pub append: &'a mut dyn FnMut(&[Record]) -> Result<()>,
}

pub struct Coordinator {
    catalog: Catalog,
    version: Version,
    /// The records of the latest changes, oldest first.
    recent: VecDeque<Vec<Record>>,
    members: BTreeMap<i32, Member>,
    loaded_ms: i64,
    changed_ms: i64,
}

struct Member {
    report: Report,
    joined_ms: i64,
    heartbeat_ms: i64,
}

impl Coordinator {
    pub fn new(records: &[Record], session: u64, now_ms: i64) -> Coordinator {
        Coordinator {
            catalog: Catalog::from_records(records),
            version: Version { session, changes: 0 },
            recent: VecDeque::new(),
            members: BTreeMap::new(),
            loaded_ms: now_ms,
            changed_ms: now_ms,
        }
    }

    /// Stores the objects of one statement, which was validated against the version `base`.
    pub fn commit(&mut self, cx: &mut Context<'_>, base: Version, all: &[Object]) -> Result<()> {
        if base != self.version {
            return Err(try_again("other statements keep changing the catalog"));
        }
        let records: Vec<_> = all.iter().map(|o| object_record(o.id, Some(o))).collect();
        let redefined = all.iter().find(|new| {
            self.catalog.get(new.id).is_none_or(|old| {
                (&old.statement, &old.relation, &old.job)
                    != (&new.statement, &new.relation, &new.job)
            })
        });
        let added: usize = records.iter().flat_map(|(_, value)| value).map(String::len).sum();
        if let Some(object) = redefined
            && self.catalog.bytes() + added > CATALOG_BYTES_MAX
        {
            let why = format!(
                "{} does not fit into the catalog's {CATALOG_BYTES_MAX} bytes: drop unused objects",
                object.name
            );
            return Err(Error::new(Code::POLICY_VIOLATION, why));
        }
        self.write(cx, records, all.first().map(|object| object.id), None)
    }

    /// Must precede every other decision, so that each object is known to be from before or after
    /// the cluster was secured.
    pub fn follow_security(&mut self, cx: &mut Context<'_>, acls: AclState) -> Result<()> {
        let records = self.catalog.security_change(acls);
        if records.is_empty() { Ok(()) } else { self.write(cx, records, None, None) }
    }

    pub fn heartbeat(&mut self, cx: &mut Context<'_>, node: i32, report: Report) -> Result<()> {
        let report = report.completed(self.members.get_mut(&node).map(|m| &mut m.report))?;
        let joined_ms = self.members.get(&node).map_or(cx.now_ms, |member| member.joined_ms);
        self.members.insert(node, Member { report, joined_ms, heartbeat_ms: cx.now_ms });
        let mut records = self.advance_edits();
        for object in self.catalog.assigned_to(node) {
            let id = object.id;
            match (self.reported_by(object, node).map(|status| status.state), &object.desired) {
                (Some(QueryState::Dropped), DesiredState::Dropped { .. }) => {
                    records.extend([object_record(id, None), placement_record(id, None)]);
                }
                (Some(QueryState::Parked), DesiredState::Running) => {
                    let revision = object.revision.wrapping_add(1);
                    let parked =
                        Object { desired: DesiredState::Parked, revision, ..(**object).clone() };
                    records.push(object_record(id, Some(&parked)));
                }
                _ => {}
            }
        }
        self.write(cx, records, None, Some(node))
    }

    fn advance_edits(&self) -> Vec<Record> {
        let state = |o: &Object| self.reported(o).map(|status| status.state);
        let is_ready = |o: &Object| self.is_ready(o);
        let has_stopped = |o: &Object| {
            !o.is_held()
                || self.catalog.node_of(o.id).is_none() && self.catalog.siblings(o.id).is_none()
                || state(o) == Some(QueryState::Paused)
        };
        let advanced = (self.catalog.live())
            .filter_map(|o| sequence::advance(&self.catalog, o, &is_ready, &has_stopped));
        advanced.map(|object| object_record(object.id, Some(&object))).collect()
    }

    /// A query that this object waits for, directly or not, and that needs its owner's attention.
    fn blocker<'a>(&'a self, object: &'a Object) -> Option<&'a Object> {
        let (mut open, mut seen) = (vec![object], BTreeSet::new());
        while let Some(waiting) = open.pop() {
            let ids = waiting.edit.awaits_ready.iter().filter(|id| seen.insert(**id));
            for awaited in ids.filter_map(|id| self.catalog.get(*id)) {
                // One failure is normal during a failover.
                let fails = |s: &Status| s.state == QueryState::Failed && s.restarts > 1;
                if matches!(awaited.desired, DesiredState::Paused | DesiredState::Parked)
                    || self.reported(awaited).is_some_and(fails)
                {
                    return Some(awaited);
                }
                open.push(awaited);
            }
        }
        None
    }

    pub fn snapshot(
        &self,
        now_ms: i64,
        known: Version,
        of: Option<&BTreeSet<ObjectId>>,
    ) -> Snapshot {
        let objects: Vec<_> = match of {
            Some(ids) => ids.iter().filter_map(|id| self.catalog.get(*id)).collect(),
            None => self.catalog.all().collect(),
        };
        let queries = objects.into_iter().filter(|o| o.needs_node() || o.is_unreadable());
        Snapshot {
            version: self.version,
            update: self.update_from(known),
            statuses: queries.map(|object| (object.id, self.status(now_ms, object))).collect(),
        }
    }

    fn update_from(&self, known: Version) -> CatalogUpdate {
        let oldest = self.version.changes - self.recent.len() as u64;
        if known.session != self.version.session
            || !(oldest..=self.version.changes).contains(&known.changes)
        {
            return CatalogUpdate::Full(self.catalog.records());
        }
        let missed = self.recent.range((known.changes - oldest) as usize..);
        CatalogUpdate::Delta(missed.flatten().cloned().collect())
    }

    /// Appends the records together with the placements that they cause. `sender` is the node whose
    /// heartbeat this answers.
    fn write(
        &mut self,
        cx: &mut Context<'_>,
        mut records: Vec<Record>,
        changed: Option<ObjectId>,
        sender: Option<i32>,
    ) -> Result<()> {
        let candidates = self.candidates(cx.now_ms, cx.live_nodes);
        let mut next = std::borrow::Cow::Borrowed(&self.catalog);
        if !records.is_empty() {
            next.to_mut().apply(&records);
        }
        let rebalance = cx.now_ms - self.changed_ms >= REBALANCE_INTERVAL_MS;
        // After an earlier report, the node may have started what the response assigned to it.
        let has_stopped = |object: &Object, node| {
            let report = self.members.get(&node).filter(|_| sender == Some(node));
            report.is_some_and(|member| !member.report.statuses.contains_key(&object.id))
        };
        let reports = Reports { is_ready: &|o| self.is_ready(o), has_stopped: &has_stopped };
        records.extend(schedule(&next, &candidates, changed, rebalance, &reports));
        if !records.is_empty() {
            (cx.append)(&records)?;
            self.catalog.apply(&records);
            if self.recent.len() == RECENT_CHANGES_MAX {
                self.recent.pop_front();
            }
            self.recent.push_back(records);
            self.version.changes += 1;
            self.changed_ms = cx.now_ms;
        }
        Ok(())
    }

    fn candidates(&mut self, now_ms: i64, live_nodes: &[i32]) -> BTreeMap<i32, Candidate> {
        let is_recent = |ms: i64| now_ms - ms < SESSION_TIMEOUT_MS;
        self.members.retain(|node, m| live_nodes.contains(node) && is_recent(m.heartbeat_ms));
        let candidate = |node: &i32| {
            let member = self.members.get(node);
            let candidate = Candidate {
                capacity_bytes: member.map(|m| m.report.capacity_bytes),
                is_settled: member.is_some_and(|m| now_ms - m.joined_ms >= REBALANCE_INTERVAL_MS),
            };
            (member.is_some() || is_recent(self.loaded_ms)).then_some((*node, candidate))
        };
        live_nodes.iter().filter_map(candidate).collect()
    }

    /// The status of the first instance.
    fn reported(&self, object: &Object) -> Option<&Status> {
        self.reported_by(object, self.catalog.node_of(object.id)?)
    }

    /// Only a report on the current revision and on the node's current instance counts.
    fn reported_by(&self, object: &Object, node: i32) -> Option<&Status> {
        let status = self.members.get(&node)?.report.statuses.get(&object.id)?;
        let assigned = (object.revision, self.catalog.instance_on(object, node)?);
        ((status.revision, status.instance) == assigned).then_some(status)
    }

    fn is_ready(&self, object: &Object) -> bool {
        let state = self.reported(object).map(|status| status.state);
        matches!(state, Some(QueryState::Running | QueryState::Waiting))
    }

    /// Adds the siblings to the status of the first instance. The worst state counts.
    fn add_siblings(&self, object: &Object, status: &mut Status) {
        use QueryState::{Failed, Restoring, Running, Waiting};
        let severity = |status: &Status| {
            let state =
                [Running, Restoring, Waiting, Failed].iter().position(|s| *s == status.state);
            (state.unwrap_or(1), status.error.is_some())
        };
        let (mut placed, wanted) = (1, object.instances().wanted);
        if let Some(node) = self.catalog.node_of(object.id).filter(|_| wanted > 1) {
            status.error = status.error.take().map(|e| format!("on node {node}: {e}"));
        }
        for (_, node) in self.catalog.active_siblings(object) {
            let starting = Status { state: QueryState::Starting, ..Status::default() };
            let reported =
                self.reported_by(object, node).filter(|s| s.state != QueryState::Pending);
            let sibling = reported.unwrap_or(&starting);
            if severity(sibling) > severity(status) {
                status.state = sibling.state;
                status.error = sibling.error.as_ref().map(|e| format!("on node {node}: {e}"));
            }
            status.is_behind |= sibling.is_behind;
            status.has_losses |= sibling.has_losses;
            status.has_missed_lookups |= sibling.has_missed_lookups;
            status.restarts = status.restarts.saturating_add(sibling.restarts);
            status.dropped = status.dropped.saturating_add(sibling.dropped);
            sibling.warnings.iter().flat_map(|all| all.lines()).for_each(|w| warn(status, w));
            placed += 1;
        }
        if placed < wanted && self.is_ready(object) {
            let why =
                "each needs its own node that is up, runs queries and has room for its budget";
            warn(status, &format!("it runs {placed} of {wanted} instances, because {why}"));
        }
    }

    fn status(&self, now_ms: i64, object: &Object) -> Status {
        let mut status = self.reported(object).cloned().unwrap_or_default();
        let (name, is_placed) = (&object.name, self.catalog.node_of(object.id).is_some());
        match &object.desired {
            DesiredState::Dropped { .. } => status.state = QueryState::Dropping,
            DesiredState::Parked => {
                status.state = QueryState::Parked;
                status.error = Some(format!(
                    "a node crashed repeatedly while it started the query: check the node's log \
                     and memory, then RESUME {name}"
                ));
            }
            DesiredState::Unreadable(why) => {
                status.state = QueryState::Failed;
                status.error = Some(format!(
                    "its catalog record cannot be read ({why}): upgrade the nodes, or TERMINATE \
                     {name}"
                ));
            }
            DesiredState::Running if !is_placed && now_ms - self.loaded_ms >= DISCOVERY_MS => {
                status.error = Some(format!(
                    "no node with wellhead.queries.enable=true has {} bytes left of \
                     wellhead.queries.node.memory.bytes",
                    object.reserved_bytes()
                ));
            }
            DesiredState::Running if object.is_held() || status.state == QueryState::Paused => {
                status.state = QueryState::Pending;
                status.error = self.blocker(object).map(|Object { name, .. }| {
                    format!("it waits for the edit of {name}, which is paused or has failed")
                });
            }
            DesiredState::Running => self.add_siblings(object, &mut status),
            DesiredState::Paused => {}
        }
        status
    }
}

/// Adds a line to the warnings, unless they have it.
fn warn(status: &mut Status, line: &str) {
    match &mut status.warnings {
        Some(all) if all.lines().any(|known| known == line) => {}
        Some(all) => *all = format!("{all}\n{line}"),
        None => status.warnings = Some(line.to_owned()),
    }
}
