//! Deterministic simulation of multi-process applications. Processes start, stop, crash, stall, and
//! keep writing after eviction from their group. The final tables must match the input. With
//! exactly-once processing, transactions also fail, and the output must have no duplicates.
//!
//! `WELLHEAD_SEED` selects other seeds for each scenario.

mod aging;
mod chains;
mod cluster;
mod coordinator;
mod edits;
mod failover;
mod fan_out;
mod group;
mod instances;
mod large_groups;
mod log;
mod odd_records;
mod oversized;
mod panics;
mod recovery;
mod relational;
mod single_row;
mod sinks;
mod spilling;
mod standard;
mod statements;
mod transactions;

use super::lookup::Scope;
use super::planted::{Bug, PLANTED};
use super::shutdown::{ShutdownTrigger, shutdown_channel};
use super::worker::{Worker, WorkerState};
use super::{Config, SharedStatus, WorkerRequest};
use crate::build::{Builder, Source, count};
use crate::chunk::Chunk;
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use cluster::{Faults, SimCluster, World};
use crossbeam_channel::{Sender, bounded};
use log::SimRecord;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_base::env::Clock;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::keys::Keys;
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_plan::Plan;
use wellhead_streams_plan::{Checked, NodeKind};

/// A process, by the order in which they started.
type Id = usize;
/// The producer of transactional input.
const UPSTREAM: Id = Id::MAX;

/// The second topic has records only if the topology reads both.
const INPUTS: [&str; 2] = ["in", "other"];
const PARTITIONS: i32 = 3;

struct Process {
    requests: Sender<WorkerRequest>,
    worker: Worker,
    /// None while it waits to start.
    running: Option<WorkerState>,
    shutdown: ShutdownTrigger,
    stopping: Cell<bool>,
}

/// An application's processes and its expected table.
struct SimApplication {
    world: Rc<World>,
    plan: RefCell<Arc<Checked>>,
    table: usize,
    config: RefCell<Config>,
    functions: RefCell<Functions>,
    kind: Scenario,
    /// None while it has its turn, and once it is gone.
    processes: RefCell<BTreeMap<Id, Option<Process>>>,
    started: Cell<Id>,
    want: RefCell<BTreeMap<String, i64>>,
    _spill_dir: Option<tempfile::TempDir>,
}

impl Process {
    /// Queries standby tasks until they answer.
    fn standby_rows(&mut self, world: &World, table: usize, partitions: BTreeSet<i32>) -> Chunk {
        let (running, started_ms) = (self.running.as_mut().unwrap(), world.clock.mono_ms());
        for _ in 0..1000 {
            let waited_ms = world.clock.mono_ms() - started_ms;
            let scope = Scope::Standby { partitions: partitions.clone(), waited_ms };
            let found = self.worker.find(running, table, &Keys::all(), scope).expect("a table");
            if found.missing.is_empty() {
                return found.rows;
            }
            self.worker.run_once(running).expect("a turn");
        }
        panic!("the standbys do not catch up");
    }

    /// Returns whether the process is still running.
    fn turn(&mut self) -> wellhead_base::Result<bool> {
        match self.attempt() {
            Err(e) if self.worker.outlasts(&e, self.running.as_mut()) => {
                let _ = self.running.take().as_ref().map(WorkerState::close);
                Ok(true)
            }
            result => result,
        }
    }

    fn attempt(&mut self) -> wellhead_base::Result<bool> {
        let Some(running) = &mut self.running else {
            self.running = self.worker.initialize()?;
            return Ok(true);
        };
        if !self.worker.run_once(running)? {
            return Ok(true);
        }
        running.close()?;
        Ok(self.running.take().is_some_and(|running| running.active.needs_restart))
    }
}

impl SimApplication {
    fn new(
        world: Rc<World>,
        plan: Arc<Checked>,
        table: usize,
        kind: Scenario,
        state_dir: Option<std::path::PathBuf>,
    ) -> Rc<SimApplication> {
        INPUTS.iter().for_each(|topic| world.add_topic(topic, PARTITIONS));
        let budget = kind.state_max_bytes.map(|bytes| bytes.to_string());
        let spill_dir = budget.is_some().then(|| tempfile::tempdir().expect("a directory"));
        let state_dir = state_dir.or(spill_dir.as_ref().map(|dir| dir.path().to_owned()));
        let mut config = Config {
            commit_interval_ms: world.below(200) as i64,
            purge_interval_ms: world.below(1000) as i64,
            snapshot_interval_ms: 500,
            state_dir,
            poll_records: 1 + world.below(60) as usize,
            ..Config::new("program", "")
        };
        config.client.push(("commit.pacing".into(), "true".into()));
        config.client.extend(budget.map(|bytes| ("state.max.bytes".into(), bytes)));
        config.client.push(("num.stream.threads".into(), kind.threads.to_string()));

        let (processes, started, want) = Default::default();
        let (plan, config) = (plan.into(), config.into());
        let program = Rc::new(SimApplication {
            world,
            plan,
            table,
            config,
            functions: RefCell::default(),
            kind,
            processes,
            started,
            want,
            _spill_dir: spill_dir,
        });

        let other = Rc::downgrade(&program);
        *program.world.other.borrow_mut() = Some(Rc::new(move || {
            if let Some(p) = other.upgrade() {
                p.turn();
            }
        }));
        program
    }

    fn process(&self) -> Process {
        let id = self.started.replace(self.started.get() + 1);
        let ((requests, inbox), (shutdown, signal)) = (bounded(1), shutdown_channel());
        let mut config = self.config.borrow().clone();
        if self.kind.guarantee == Guarantee::ExactlyOnce
            || self.kind.guarantee == Guarantee::Mixed && self.world.below(2) == 0
        {
            config.client.push(("processing.guarantee".into(), "exactly_once_v2".into()));
        }
        // Some members stand for an earlier release.
        if self.kind.standbys > 0 && (self.kind.faults.crashes == 0 || self.world.below(8) > 0) {
            config.client.push(("num.standby.replicas".into(), self.kind.standbys.to_string()));
        }
        let mut worker = Worker::new(
            Box::new(SimCluster { world: self.world.clone(), id }),
            self.world.clock.clone(),
            self.plan.borrow().clone(),
            self.functions.borrow().clone(),
            config,
            inbox,
            SharedStatus::new(signal),
        );
        worker.cx.snapshot_before_commit = self.kind.snapshot_before_commit;
        worker.cx.standby_reads_past_commit = self.kind.standby_reads_past_commit;
        Process { requests, worker, running: None, shutdown, stopping: Cell::new(false) }
    }

    fn start(&self) {
        let id = self.started.get();
        if self.kind.processes == 1 {
            // It comes back under its name (`group.instance.id`) and so in its place: a dead member
            // beside it would make it one of two.
            let first = id - id % cluster::IDS_PER_APPLICATION;
            (first..id).for_each(|dead| self.world.group_of(id).borrow_mut().remove(dead));
        }
        self.processes.borrow_mut().insert(id, Some(self.process()));
    }

    /// A process starts, stops or takes a turn.
    fn step(&self) {
        match self.world.below(36) {
            0 if self.alive() < self.kind.processes => self.start(),
            1 if self.alive() > 0 => self.stop(self.world.below(self.alive() as u64) as usize),
            _ => drop(self.turn()),
        }
        self.world.clock.advance(self.world.below(20) as i64);
    }

    fn stop_all(&self) {
        while self.alive() > 0 {
            self.stop(0);
            self.turn();
        }
    }

    /// One turn of a process that is in none; whether there was one.
    fn turn(&self) -> bool {
        let free: Vec<Id> = self
            .processes
            .borrow()
            .iter()
            .filter(|(_, p)| p.is_some())
            .map(|(id, _)| *id)
            .collect();
        if free.is_empty() {
            return false;
        }
        let id = free[self.world.below(free.len() as u64) as usize];
        let mut p =
            self.processes.borrow_mut().get_mut(&id).and_then(Option::take).expect("it is free");
        let stays = match p.turn() {
            Ok(stays) => stays,
            Err(e) => {
                // A failed transaction is reported if it is the last, or that of a conversion.
                let not_committed = self.kind.guarantee != Guarantee::AtLeastOnce
                    && matches!(e.code, Code::FENCED | Code::TIMED_OUT)
                    && (p.stopping.get() || e.message().contains("converted state"));
                assert!(
                    self.world.is_dead(id) || not_committed || p.worker.ended_early(&e),
                    "process {id} failed: {e}"
                );
                false
            }
        };
        if stays {
            self.processes.borrow_mut().insert(id, Some(p));
        } else {
            let _ = p.running.as_ref().map(WorkerState::close);
            drop(p);
            self.processes.borrow_mut().remove(&id);
        }
        true
    }
    fn alive(&self) -> usize {
        self.processes.borrow().len()
    }
    /// Asks a process to commit and end.
    fn stop(&self, nth: usize) {
        if let Some(Some(p)) = self.processes.borrow().values().nth(nth) {
            p.shutdown.trigger();
            p.stopping.set(true);
        }
    }
    fn produce(&self, n: u64) {
        let producer =
            (self.kind.transactional_input && self.world.below(4) > 0).then_some(UPSTREAM);
        let commit = producer.is_none() || self.world.below(3) > 0;
        producer.inspect(|id| self.world.begin(*id, false));
        for _ in 0..n {
            let k = self.world.below(12);
            let key = format!("k{k}");
            if commit {
                *self.want.borrow_mut().entry(key.clone()).or_insert(0) += 1;
            }
            let rec = SimRecord {
                key: Some(key.clone().into()),
                value: Some(key.into()),
                time: self.world.clock.wall_ms(),
            };
            let topic = if self.kind.rows == Rows::Merge {
                INPUTS[self.world.below(2) as usize]
            } else {
                INPUTS[0]
            };
            let tp = TopicPartition::new(topic, k as i32 % PARTITIONS);
            self.world.append_as(&tp, rec, producer).expect("it is not fenced");
        }
        producer.inspect(|id| self.world.decide(*id, commit));
    }
    /// What a `read_committed` consumer gets, partition by partition.
    fn committed(&self, topic: &str) -> Vec<SimRecord> {
        let topics = self.world.topics.borrow();
        topics
            .iter()
            .filter(|(tp, _)| *tp.topic == *topic)
            .flat_map(|(_, log)| log.committed())
            .cloned()
            .collect()
    }
    /// Each input record is copied once, and no count repeats or goes back.
    fn check_output(&self) {
        let key = |r: &SimRecord| String::from_utf8(r.key.clone().unwrap()).unwrap();
        let (mut copies, mut counts) = (BTreeMap::new(), BTreeMap::new());
        self.committed("copy").iter().for_each(|r| *copies.entry(key(r)).or_insert(0) += 1);
        assert_eq!(copies, *self.want.borrow(), "the stream sink");
        for r in self.committed("out") {
            let row: serde_json::Value = serde_json::from_slice(r.value.as_ref().unwrap()).unwrap();
            let n = row["n"].as_i64().unwrap();
            assert!(counts.insert(key(&r), n) < Some(n), "{row} is a duplicate");
        }
        assert_eq!(counts, *self.want.borrow(), "the table sink");
    }
    /// Without faults, until everything that was written is worked on and committed.
    fn settle(&self) {
        self.world.faults.set(Faults::default());
        self.world.deliver_late();
        let (mut calm, mut is_audited) = (0, false);
        for _ in 0..20_000 {
            // One that was asked to stop before may end only now.
            if self.alive() == 0 {
                self.start();
            }
            self.turn();
            self.world.clock.advance(5);

            let group = self.world.group.borrow();
            let topics = self.world.topics.borrow();
            let processes = self.processes.borrow();
            let running = || processes.values().flatten().map(|p| p.running.as_ref());
            let inputs = topics.iter().filter(|(tp, _)| {
                running().flatten().any(|r| r.active.engine.task_of(&tp.topic, 0).is_some())
            });
            let behind =
                |tp: &TopicPartition, end: i64| group.offsets.get(tp).map_or(0, |o| o.offset) < end;
            let done = group.is_stable()
                && self
                    .world
                    .coordinator
                    .borrow()
                    .transactions
                    .values()
                    .all(|t| t.partitions.iter().all(|tp| tp.topic.ends_with("-repartition")))
                && running().all(|r| r.is_some())
                && !inputs.into_iter().any(|(tp, log)| behind(tp, log.end()));
            calm = if done { calm + 1 } else { 0 };

            // The next audit of the sinks becomes due.
            if calm == 50
                && !std::mem::replace(&mut is_audited, true)
                && self.kind.guarantee != Guarantee::ExactlyOnce
            {
                self.world.clock.advance(2_000);
            }
            if calm > 200 {
                return;
            }
        }

        let ends: Vec<_> =
            self.world.topics.borrow().iter().map(|(tp, log)| (tp.clone(), log.end())).collect();
        panic!(
            "the application does not settle: {:?}\ntopics end at {ends:?}",
            self.world.group.borrow()
        );
    }
    /// Checks that idle members serve the group's committed state. Returns how many there are.
    fn idle_members(&self, want: &BTreeMap<String, i64>) -> usize {
        let mut n = 0;
        for p in self.processes.borrow_mut().values_mut().flatten() {
            let Some(running) = p.running.as_mut().filter(|r| r.is_idle_member()) else { continue };
            let (to, answer) = bounded(1);
            let request = WorkerRequest::CatchUp(super::HeldResults::Await, to);
            p.requests.send(request).expect("there is room");
            let caught_up = (0..1000).any(|_| {
                assert!(!p.worker.run_once(running).expect("a turn"), "nobody asked it to end");
                self.world.clock.advance(5);
                answer.try_recv().is_ok_and(|done| done.is_ok())
            });
            assert!(
                caught_up,
                "the group has worked on everything, and a member without a partition waits"
            );
            let rows = p.standby_rows(&self.world, self.table, (0..PARTITIONS).collect());
            assert_eq!(&counts_of(&rows), want, "of a member without a partition");
            n += 1;
        }
        n
    }
    /// The table's contents across all processes.
    fn counts_in(&self, table: usize) -> BTreeMap<String, i64> {
        let mut out = BTreeMap::new();
        for p in self.processes.borrow_mut().values_mut().flatten() {
            let running = p.running.as_mut().expect("it has started");
            let rows = running.active.engine.find(table, &Keys::all()).expect("the table answers");
            for (k, n) in counts_of(&rows) {
                assert_eq!(out.insert(k, n), None, "a key is in two tasks");
            }
        }
        out
    }
}

fn counts_of(rows: &Chunk) -> BTreeMap<String, i64> {
    let (k, n) = (rows.columns[0].as_string::<i32>(), rows.columns[1].as_primitive::<Int64Type>());
    (0..rows.len()).map(|i| (k.value(i).to_owned(), n.value(i))).collect()
}

/// The way of the rows to the table that counts them.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Rows {
    Stay,
    /// To other tasks, through a topic where there are several processes.
    Move,
    /// Those of one topic wait for those of the other, so that they are worked on by their times.
    Merge,
}

/// A topology, a process count and the faults to inject.
#[derive(Clone, Copy, Debug)]
struct Scenario {
    rows: Rows,
    processes: usize,
    faults: Faults,
    guarantee: Guarantee,
    /// Most input is written in transactions, some of which abort.
    transactional_input: bool,
    state_max_bytes: Option<usize>,
    standbys: usize,
    threads: usize,
    /// Planted bugs.
    snapshot_before_commit: bool,
    standby_reads_past_commit: bool,
}

const SCENARIO: Scenario = Scenario {
    rows: Rows::Stay,
    processes: 3,
    faults: ALL,
    guarantee: Guarantee::AtLeastOnce,
    transactional_input: false,
    state_max_bytes: None,
    standbys: 0,
    threads: 1,
    snapshot_before_commit: false,
    standby_reads_past_commit: false,
};

#[derive(Clone, Copy, PartialEq, Debug)]
enum Guarantee {
    AtLeastOnce,
    ExactlyOnce,
    /// Each process has one of the two.
    Mixed,
}

fn plan(rows: Rows) -> (Plan, usize) {
    let b = Builder::new();
    let [one, other] = INPUTS.map(|topic| Source::text(topic).key("k", Type::String));
    let all = b.stream(one);
    let all = if rows == Rows::Merge { all.merge(&b.stream(other)) } else { all };
    let counts = all.group_by(&[if rows == Rows::Move { "value" } else { "k" }]).agg(&[count("n")]);
    counts.to("out");
    all.to("copy");
    (b.plan().expect("a plan"), counts.node())
}

#[derive(Debug, PartialEq, Eq)]
struct RunOutcome {
    /// Of everything that was written.
    trace: u64,
    /// How many idle members were queried.
    idle_members: usize,
}

fn run(seed: u64, kind: Scenario) -> RunOutcome {
    let world = Rc::new(World::new(seed, kind.faults));

    let (plan, table) = plan(kind.rows);
    let plan = Arc::new(plan.check().expect("a sound plan"));
    assert_eq!(
        plan.nodes.iter().any(|n| matches!(n.kind, NodeKind::Move { .. })),
        kind.rows == Rows::Move
    );
    let dir = tempfile::tempdir().expect("a directory");
    let state_dir =
        (world.below(4) == 0 || kind.state_max_bytes.is_some()).then(|| dir.path().to_owned());
    let program = SimApplication::new(world.clone(), plan, table, kind, state_dir);
    for _ in 0..100 + world.below(400) {
        if world.below(10) == 0 {
            program.produce(world.below(30));
        } else {
            program.step();
        }
    }
    program.produce(5);
    if kind.processes > PARTITIONS as usize && seed.is_multiple_of(3) {
        (program.alive()..kind.processes).for_each(|_| program.start());
    }
    let mut idle_members = 0;
    let mut check = |what: &str| {
        program.settle();
        let want = program.want.borrow().clone();
        assert_eq!(program.counts_in(table), want, "{what}");
        if kind.guarantee == Guarantee::ExactlyOnce {
            program.check_output();
        } else if kind.guarantee == Guarantee::AtLeastOnce {
            assert_eq!(program.sink_counts(), want, "the sink {what}");
        }
        idle_members += program.idle_members(&want);
    };
    check("in the end");
    // A fresh process has only the changelogs.
    program.stop_all();
    std::fs::remove_dir_all(dir.path()).expect("the snapshots go");
    program.produce(5);
    check("after a new start");
    let trace = world.trace();
    *world.other.borrow_mut() = None;
    RunOutcome { trace, idle_members }
}

/// Returns how many idle members were queried.
fn seeds(kind: Scenario) -> usize {
    let mut onlookers = 0;
    each_seed(20, |seed| onlookers += run(seed, kind).idle_members);
    onlookers
}

fn each_seed(default: u64, mut run: impl FnMut(u64)) {
    for seed in wellhead_base::testing::seeds(0..default) {
        if let Err(e) = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run(seed))) {
            eprintln!("WELLHEAD_SEED={seed}");
            std::panic::resume_unwind(e);
        }
    }
}

const ALL: Faults = Faults { crashes: 20, evictions: 40, stalls: 300 };
const NONE: Faults = Faults { crashes: 0, evictions: 0, stalls: 0 };

#[test]
fn a_count_is_exact_whatever_becomes_of_its_processes() {
    seeds(Scenario { rows: Rows::Stay, ..SCENARIO });
}

#[test]
fn an_idle_member_serves_the_committed_state() {
    let asked = seeds(Scenario { rows: Rows::Stay, processes: 6, ..SCENARIO });
    let is_one_seed = wellhead_base::testing::seeds(0..20).count() == 1;
    assert!(asked > 0 || is_one_seed, "more processes than partitions leave some without");
}

#[test]
fn rows_that_wait_for_others_are_not_committed() {
    seeds(Scenario { rows: Rows::Merge, ..SCENARIO });
}

#[test]
fn local_repartitions_count_once_despite_crashes() {
    seeds(Scenario {
        rows: Rows::Move,
        processes: 1,
        faults: Faults { crashes: 40, ..NONE },
        ..SCENARIO
    });
}

#[test]
fn remote_repartitions_count_once_without_crashes() {
    seeds(Scenario { rows: Rows::Move, faults: Faults { stalls: 300, ..NONE }, ..SCENARIO });
}

#[test]
fn remote_repartitions_count_once_despite_crashes() {
    seeds(Scenario { rows: Rows::Move, ..SCENARIO });
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let kind = Scenario { rows: Rows::Move, guarantee: Guarantee::Mixed, ..SCENARIO };
    for seed in 0..3 {
        assert_eq!(run(seed, kind), run(seed, kind), "seed {seed}");
    }
}

#[test]
fn the_number_of_threads_does_not_change_a_run() {
    each_seed(9, |seed| {
        let rows = [Rows::Stay, Rows::Move, Rows::Merge][seed as usize % 3];
        let guarantee = [Guarantee::ExactlyOnce, Guarantee::Mixed][seed as usize % 2];
        let kind = Scenario { rows, guarantee, processes: 2, ..SCENARIO };
        assert_eq!(run(seed, kind), run(seed, Scenario { threads: 3, ..kind }));
    });
    assert!(wellhead_streams_engine::engine::SPAWNED.get() > 0);
}
