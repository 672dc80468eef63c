//! A seeded simulation of the coordinator, the scheduler and the supervisors of three nodes.
//!
//! Nodes crash, or lose the leader while their queries keep running. The leader changes, responses
//! are late, and appends fail with or without effect. Each instance of a query is modelled
//! as a transactional producer that writes 0, 1, 2 and so on.
//! `WELLHEAD_SEED` selects other seeds.

use crate::catalog::{
    CATALOG_BYTES_MAX, Catalog, DesiredState, Instances, Job, Object, ObjectId, Record, Relation,
    Work,
};
use crate::coordinator::{Context, Coordinator};
use crate::edit::impact::{self, Impact};
use crate::edit::sequence;
use crate::protocol::{CatalogUpdate, QueryState, Report, Version, try_again};
use crate::supervisor::{Action, Assignment, Supervisor};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_base::env::Rng;
use wellhead_broker::extension::Identity;
use wellhead_streams_sql::OptimizerVersion;

const STEP_MS: i64 = 200;
const BROKER_SESSION_MS: i64 = 3_000;
/// Each query reserves one byte.
const CAPACITY: u64 = 3;
const NAMES: u64 = 6;

type Verdict = std::result::Result<(), &'static str>;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    CreateAnsweredEarly,
    OldInstanceNotFenced,
    PauseDoesNotFence,
    RestartWithoutConfirmation,
    VersionNotCompared,
    EditNotOrdered,
    SiblingsNotRetired,
}

#[derive(Default)]
struct SimNode {
    is_down: bool,
    /// Since when it cannot reach the leader or the controller.
    cut_off_ms: Option<i64>,
    /// The catalog of the last response, and when its request was sent.
    known: (Version, Catalog, i64),
    /// The response in flight, and when it arrives.
    response: Option<((Version, Catalog, i64), i64)>,
    jobs: BTreeMap<ObjectId, SimJob>,
}

#[derive(Default)]
struct SimJob {
    supervisor: Supervisor,
    instance: Option<Output>,
    started_ms: i64,
    /// `Siblings::changes` when it last retired siblings.
    retired_at: Option<u64>,
}

/// An instance's producer epoch and its number of outputs, in the cluster or as it knows them.
#[derive(Clone, Copy, Default)]
struct Output {
    epoch: u64,
    count: u64,
}

struct World {
    rng: Rng,
    bug: Option<Bug>,
    now_ms: i64,
    has_faults: bool,
    log: Catalog,
    leader: Option<Coordinator>,
    nodes: [SimNode; 3],
    outputs: BTreeMap<(ObjectId, u16), Output>,
    /// The latest revision on which each query's first instance has acted.
    revisions: BTreeMap<ObjectId, u64>,
    /// The last change of each object that a client saw succeed.
    acknowledged: BTreeMap<ObjectId, Object>,
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> World {
        let (log, leader, nodes, outputs, revisions, acknowledged) = Default::default();
        let rng = Rng::seeded(seed);
        World {
            rng,
            bug,
            now_ms: 0,
            has_faults: false,
            log,
            leader,
            nodes,
            outputs,
            revisions,
            acknowledged,
        }
    }

    fn fault(&mut self, one_in: u64) -> bool {
        self.has_faults && self.rng.below(one_in) == 0
    }

    fn on_leader<T>(
        &mut self,
        decide: impl FnOnce(&mut Coordinator, &mut Context<'_>) -> Result<T>,
    ) -> Result<T> {
        let (now_ms, fails, applies_anyway) = (self.now_ms, self.fault(8), self.fault(2));
        let is_live = |node: &SimNode| {
            !node.is_down && node.cut_off_ms.is_none_or(|ms| now_ms - ms < BROKER_SESSION_MS)
        };
        let live: Vec<i32> = (0..3).filter(|n| is_live(&self.nodes[*n as usize])).collect();
        let load = || Coordinator::new(&self.log.records(), self.rng.next_u64(), now_ms);
        let (mut leader, mut is_current) = (self.leader.take().unwrap_or_else(load), true);
        let mut append = |records: &[Record]| {
            if !fails || applies_anyway {
                self.log.apply(records);
            }
            is_current = !fails;
            let succeeds = !fails || self.bug == Some(Bug::CreateAnsweredEarly);
            succeeds.then_some(()).ok_or_else(|| try_again("the append timed out"))
        };
        let result =
            decide(&mut leader, &mut Context { now_ms, live_nodes: &live, append: &mut append });
        self.leader = is_current.then_some(leader);
        result
    }

    /// Changes the query of this name, or creates it, on the basis of a node's copy of the catalog.
    fn statement(&mut self, node: usize, name: u64, desired: DesiredState) {
        let (base, catalog, _) = self.nodes[node].known.clone();
        let (name, revision) = (format!("q{name}"), self.now_ms as u64);
        if catalog.all().any(|object| object.edit.truncates) && catalog.named(&name).is_none() {
            return;
        }

        let (writes, plan, definition) = Default::default();
        let reads = BTreeSet::from_iter((name == "q1").then(|| "q0".to_owned()));
        let relation = Some(Relation { topic: Some(name.clone()), is_stream: true, definition });
        let edit = catalog.named(&name).map_or_default(|old| old.edit.clone());
        let wanted = if self.has_faults { 1 + self.rng.below(3) as u16 } else { 1 };
        let ids = catalog.named(&name).map_or(wanted, |old| old.instances().ids.max(wanted));
        let object = Object {
            id: catalog.named(&name).map_or(ObjectId(revision), |old| old.id),
            revision,
            name,
            owner: Identity::node(),
            statement: String::new(),
            uses: BTreeSet::new(),
            created_topics: BTreeSet::new(),
            relation,
            recovery: crate::catalog::Recovery::default(),
            job: Some(Job {
                adoption: None,
                work: Work::Query { plan },
                reads,
                writes,
                memory_bytes: 1,
                disk_bytes: None,
                max_ahead_ms: None,
                optimizer_version: OptimizerVersion::default(),
                typing: crate::compat::Typing::Current,
                table_columns: BTreeMap::new(),
                instances: Instances { wanted, ids },
            }),
            desired,
            edit,
            pipeline: None,
            member_of: None,
        };

        let ignores_base = self.bug == Some(Bug::VersionNotCompared);
        let committed = self.on_leader(|leader, cx| {
            let base = if ignores_base { leader.snapshot(0, base, None).version } else { base };
            leader.commit(cx, base, std::slice::from_ref(&object))
        });
        if committed.is_ok() {
            self.acknowledged.insert(object.id, object);
        } else if object.is_dropped() {
            self.acknowledged.remove(&object.id);
        }
    }

    /// Refills the topic of `q0`, which `q1` reads.
    fn edit_chain(&mut self, node: usize) {
        let (base, catalog, _) = self.nodes[node].known.clone();
        let Some((writer, reader)) = catalog.named("q0").zip(catalog.named("q1")) else { return };
        if catalog.all().any(|object| object.is_dropped()) {
            return;
        }
        let revision = self.now_ms as u64;
        let mut jobs = [(writer, impact::Action::Refill), (reader, impact::Action::Continue)]
            .map(|(old, action)| Impact { action, ..Impact::new(old) });
        let predecessors = sequence::order(&catalog, &mut jobs, &|| Ok(revision + 1)).unwrap();
        let mut all = [jobs.map(|job| job.object).to_vec(), predecessors].concat();
        for object in &mut all {
            object.revision = revision;
            object.edit.awaits_ready.retain(|_| self.bug != Some(Bug::EditNotOrdered));
        }
        self.acknowledged.remove(&writer.id);
        if self.on_leader(|leader, cx| leader.commit(cx, base, &all)).is_ok() {
            self.acknowledged.extend(all.into_iter().map(|object| (object.id, object)));
        }
    }

    fn inject_faults(&mut self) {
        let node = self.rng.below(3) as usize;
        match self.rng.below(60) {
            0 => self.nodes[node] = SimNode { is_down: true, ..SimNode::default() },
            1 => drop(self.nodes[node].cut_off_ms.get_or_insert(self.now_ms)),
            2..=4 => (self.nodes[node].is_down, self.nodes[node].cut_off_ms) = (false, None),
            5 => self.leader = None,
            _ => {}
        }
        let desired = match self.rng.below(20) {
            0..=3 => DesiredState::Running,
            4 => DesiredState::Paused,
            5 => DesiredState::Dropped { delete_topic_id: None },
            6 => return self.edit_chain(node),
            _ => return,
        };
        let name = self.rng.below(NAMES);
        self.statement(node, name, desired);
    }

    fn heartbeat(&mut self, at: usize) {
        let (node, now_ms) = (&self.nodes[at], self.now_ms);
        if node.cut_off_ms.is_none() && node.response.is_none() {
            let statuses =
                node.jobs.iter().map(|(id, job)| (*id, job.supervisor.status.clone())).collect();
            let (known, catalog, _) = node.known.clone();
            let snapshot = self.on_leader(|leader, cx| {
                let report = Report { capacity_bytes: CAPACITY, statuses, ..Report::default() };
                leader.heartbeat(cx, at as i32, report)?;
                Ok(leader.snapshot(now_ms, known, None))
            });
            let delay_ms = if self.fault(20) { self.rng.below(4_000) as i64 } else { 0 };
            self.nodes[at].response = snapshot.ok().map(|snapshot| {
                let mut catalog = Arc::new(catalog);
                snapshot.update.apply(&mut catalog);
                ((snapshot.version, Arc::unwrap_or_clone(catalog), now_ms), now_ms + delay_ms)
            });
        }
        if let Some((known, _)) = self.nodes[at].response.take_if(|(_, ms)| *ms <= now_ms) {
            self.nodes[at].known = known;
        }
    }

    fn run_jobs(&mut self, at: usize) -> Verdict {
        let (now_ms, bug, fails) = (self.now_ms, self.bug, self.fault(60));
        let SimNode { known: (_, catalog, sent_ms), jobs, .. } = &mut self.nodes[at];
        let confirmed_ms =
            if bug == Some(Bug::RestartWithoutConfirmation) { now_ms } else { *sent_ms };
        let assigned = Assignment::all(catalog, at as i32, confirmed_ms);
        jobs.retain(|id, _| assigned.iter().any(|assignment| assignment.object.id == *id));

        for assignment in &assigned {
            let (object, is_first) = (&assignment.object, assignment.instance == 0);
            let SimJob { supervisor, instance, started_ms, retired_at } =
                jobs.entry(object.id).or_default();
            let action = supervisor.next(now_ms, assignment);
            let changes = assignment.siblings.as_ref().map(|siblings| siblings.changes);

            let latest = self.revisions.entry(object.id).or_default();
            let is_due = action != Action::Observe || *retired_at != changes;
            if is_first && is_due && !fails && !matches!(action, Action::Wait | Action::Stop) {
                (*retired_at, *latest) = (changes, object.revision.max(*latest));
                for sibling in assignment.retired() {
                    let output = self.outputs.entry((object.id, sibling)).or_default();
                    output.epoch += u64::from(bug != Some(Bug::SiblingsNotRetired));
                }
            }

            let output = self.outputs.entry((object.id, assignment.instance)).or_default();
            let is_fenced = instance.is_some_and(|own| own.epoch != output.epoch);
            match action {
                Action::Wait => {}
                Action::Stop => *instance = None,
                _ if fails || is_fenced => {
                    *instance = None;
                    supervisor.fail(now_ms, "an error");
                }
                Action::Start => {
                    let mut predecessors = catalog.all().filter(|o| o.edit.truncates);
                    check(predecessors.all(|o| o.name != object.name), "a refill starts early")?;
                    output.epoch += u64::from(bug != Some(Bug::OldInstanceNotFenced));
                    check(instance.replace(*output).is_none(), "an instance was not stopped")?;
                    supervisor.report(now_ms, QueryState::Starting, None);
                    *started_ms = now_ms;
                }
                // See `Supervision::confirm_assignment`.
                Action::Observe if object.instances().ids > 1 && confirmed_ms <= *started_ms => {}
                Action::Observe => {
                    check(instance.unwrap().count == output.count, "an output was repeated")?;
                    check(is_first || object.revision >= *latest, "a sibling outlives its edit")?;
                    output.count += 1;
                    *instance = Some(*output);
                    supervisor.report(now_ms, QueryState::Running, None);
                }
                action @ (Action::Fence | Action::CleanUp) => {
                    output.epoch += u64::from(bug != Some(Bug::PauseDoesNotFence));
                    let state = if action == Action::Fence {
                        QueryState::Paused
                    } else {
                        QueryState::Dropped
                    };
                    supervisor.report(now_ms, state, None);
                }
            }
        }
        Ok(())
    }

    fn running_on(&self, node: i32) -> u64 {
        self.log.assigned_to(node).map(|object| object.reserved_bytes()).sum()
    }

    fn run(&mut self, duration_ms: i64) -> Verdict {
        for _ in 0..duration_ms / STEP_MS {
            self.now_ms += STEP_MS;
            if self.has_faults {
                self.inject_faults();
            }
            for node in 0..3 {
                if !self.nodes[node].is_down {
                    self.heartbeat(node);
                    self.run_jobs(node)?;
                }
                let instances = self.nodes[node].jobs.values().filter(|job| job.instance.is_some());
                check(instances.count() as u64 <= CAPACITY, "a node is over its budget")?;
            }
            for (id, change) in &self.acknowledged {
                let stored = self.log.get(*id).map(|object| object.revision >= change.revision);
                check(stored.unwrap_or(change.is_dropped()), "an acknowledged change was lost")?;
            }
            let names: BTreeSet<_> = self.log.live().map(|object| &object.name).collect();
            check(names.len() == self.log.live().count(), "two objects have one name")?;
        }
        Ok(())
    }

    fn check_steady(&mut self, duration_ms: i64) -> Verdict {
        let before = self.outputs.clone();
        self.run(duration_ms)?;
        check(self.log.all().all(|object| !object.is_dropped()), "a drop is unfinished")?;
        let all = self.log.all().flat_map(|object| (0..3).map(|instance| (object.id, instance)));
        for (id, instance) in all.chain(before.keys().copied()) {
            let count = |all: &BTreeMap<_, Output>| all.get(&(id, instance)).map_or(0, |o| o.count);
            let written = (count(&self.outputs) - count(&before)) as i64;
            let is_paused =
                |id| self.log.get(id).is_some_and(|o| o.desired == DesiredState::Paused);
            let should_run = |o: &Arc<Object>| {
                o.desired == DesiredState::Running
                    && (instance == 0 || self.log.active_siblings(o).any(|(n, _)| n == instance))
                    && !o.edit.awaits_ready.iter().copied().any(is_paused)
            };
            if self.log.get(id).is_some_and(should_run) {
                check(written == duration_ms / STEP_MS, "a query does not run steadily")?;
            } else {
                check(written == 0, "a stopped query writes")?;
            }
        }
        Ok(())
    }

    fn with_all_queries() -> World {
        let mut world = World::new(0, None);
        for name in 0..NAMES {
            world.run(STEP_MS).unwrap();
            world.statement(0, name, DesiredState::Running);
        }
        world.run(STEP_MS).unwrap();
        world
    }
}

fn check(holds: bool, violation: &'static str) -> Verdict {
    holds.then_some(()).ok_or(violation)
}

/// In the end node 0 stays cut off, and the others must cope with what it still runs.
fn simulate(seed: u64, bug: Option<Bug>) -> Verdict {
    let mut world = World::new(seed, bug);
    world.has_faults = true;
    world.run(40_000)?;
    world.has_faults = false;
    world.nodes[1..].iter_mut().for_each(|node| (node.is_down, node.cut_off_ms) = (false, None));
    world.run(5_000)?;
    world.nodes[0].cut_off_ms.get_or_insert(world.now_ms);
    world.statement(1, seed % NAMES, DesiredState::Paused);
    world.run(10_000)?;
    world.check_steady(4_000)
}

#[test]
fn faults_lose_no_statement_and_repeat_no_output() {
    let seeds = wellhead_base::testing::seeds(0..20);
    seeds.for_each(|seed| assert_eq!(simulate(seed, None), Ok(()), "seed {seed}"));
}

#[test]
fn planted_bugs_are_found() {
    for (bug, violation) in [
        (Bug::CreateAnsweredEarly, "an acknowledged change was lost"),
        (Bug::OldInstanceNotFenced, "an output was repeated"),
        (Bug::PauseDoesNotFence, "a stopped query writes"),
        (Bug::RestartWithoutConfirmation, "a query does not run steadily"),
        (Bug::VersionNotCompared, "two objects have one name"),
        (Bug::EditNotOrdered, "a refill starts early"),
        (Bug::SiblingsNotRetired, "a sibling outlives its edit"),
    ] {
        assert!((0..300).any(|seed| simulate(seed, Some(bug)) == Err(violation)), "{bug:?}");
    }
}

#[test]
fn a_failover_takes_two_heartbeats_and_the_load_evens_out_later() {
    let mut world = World::with_all_queries();
    let loads = |world: &World| [0, 1, 2].map(|node| world.running_on(node));
    assert_eq!(loads(&world), [2, 2, 2]);
    world.leader = None;
    assert_eq!(world.check_steady(15_000), Ok(()), "a new leader moves nothing");

    (world.nodes[0], world.leader) = (SimNode { is_down: true, ..SimNode::default() }, None);
    world.run(2 * STEP_MS).unwrap();
    world.nodes[0].is_down = false;
    assert_eq!((world.check_steady(50_000), loads(&world)), (Ok(()), [0, 3, 3]));
    world.run(80_000).unwrap();
    assert_eq!((world.check_steady(70_000), loads(&world)), (Ok(()), [2, 2, 2]));
}

#[test]
fn siblings_take_the_free_nodes_and_yield_to_first_instances() {
    let mut world = World::new(0, None);
    world.run(STEP_MS).unwrap();
    world.statement(0, 0, DesiredState::Running);
    let mut query = Object::clone(world.log.named("q0").unwrap());
    query.revision += 1;
    query.job.as_mut().unwrap().instances = Instances { wanted: 3, ids: 3 };
    let commit = |leader: &mut Coordinator, cx: &mut Context<'_>| {
        let base = leader.snapshot(0, Version::default(), None).version;
        leader.commit(cx, base, std::slice::from_ref(&query))
    };
    world.on_leader(commit).unwrap();
    let settled = |world: &mut World| {
        world.run(2_000).unwrap();
        assert_eq!(world.check_steady(1_000), Ok(()));
        world.log.nodes_of(&query)
    };
    assert_eq!(settled(&mut world), [(0, 0), (1, 1), (2, 2)]);
    (world.nodes[0], world.leader) = (SimNode { is_down: true, ..SimNode::default() }, None);
    assert_eq!(settled(&mut world), [(0, 1), (2, 2)]);
    for (name, instances) in (1..).zip([2, 2, 2, 2, 1]) {
        world.statement(1, name, DesiredState::Running);
        assert_eq!(settled(&mut world).len(), instances, "beside {name} other queries");
    }
    world.nodes[0].is_down = false;
    assert_eq!(settled(&mut world), [(0, 1), (1, 0)]);
}

#[test]
fn the_back_off_doubles_up_to_its_limit() {
    let object = World::with_all_queries().log.all().next().unwrap().clone();
    let (mut supervisor, mut starts) = (Supervisor::default(), Vec::new());
    for now_ms in (0..120_000).step_by(100) {
        let assignment = Assignment {
            object: object.clone(),
            confirmed_ms: now_ms,
            instance: 0,
            siblings: None,
        };
        if supervisor.next(now_ms, &assignment) == Action::Start {
            supervisor.fail(now_ms, "an error");
            starts.push(now_ms / 100);
        }
    }
    let waits: Vec<_> = starts.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert_eq!(waits, [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300]);
    assert_eq!(supervisor.status.restarts, 11);
}

#[test]
fn a_full_catalog_refuses_definitions_but_not_drops() {
    let mut world = World::with_all_queries();
    let mut object = Object::clone(world.log.all().next().unwrap());
    let mut commit = |object: &Object| {
        world
            .on_leader(|leader, cx| {
                leader.commit(
                    cx,
                    leader.snapshot(0, Version::default(), None).version,
                    std::slice::from_ref(object),
                )
            })
            .is_ok()
    };
    let mut changed = object.clone();
    for (object, letter) in [(&mut object, "a"), (&mut changed, "b")] {
        object.job.as_mut().unwrap().work =
            Work::Query { plan: letter.repeat(CATALOG_BYTES_MAX / 2) };
    }
    let dropped =
        Object { desired: DesiredState::Dropped { delete_topic_id: None }, ..object.clone() };
    assert_eq!([commit(&object), commit(&changed), commit(&dropped)], [true, false, true]);
}

#[test]
fn a_node_gets_only_the_changes_that_it_missed() {
    let mut world = World::with_all_queries();
    let object = Object::clone(world.log.all().next().unwrap());
    let snapshot = |world: &mut World, known| {
        world.on_leader(|leader, _| Ok(leader.snapshot(0, known, None))).unwrap()
    };
    let mut copies = Vec::new();
    for revision in 0..20 {
        let base = snapshot(&mut world, Version::default()).version;
        copies.push((base, Arc::new(world.log.clone())));
        let changed = Object { revision, ..object.clone() };
        world.on_leader(|leader, cx| leader.commit(cx, base, &[changed])).unwrap();
    }
    for (behind, (known, mut catalog)) in (1..).zip(copies.into_iter().rev()) {
        let update = snapshot(&mut world, known).update;
        assert_eq!(matches!(&update, CatalogUpdate::Delta(d) if d.len() == behind), behind <= 16);
        update.apply(&mut catalog);
        assert_eq!(catalog.records(), world.log.records());
        let foreign = Version { session: !known.session, ..known };
        assert_eq!(snapshot(&mut world, foreign).update, CatalogUpdate::Full(catalog.records()));
    }
}
