//! Months of virtual time. Between bursts of input and faults, group offsets expire, compaction
//! removes values and tombstones, snapshots grow stale, sources are recreated, and the cluster is
//! away for hours. The state and the sinks must still match the input.

use super::log::{Log, SimRecord};
use super::{
    ALL, Bug, Faults, Guarantee, NONE, PARTITIONS, Rows, SCENARIO, Scenario, SimApplication, World,
    each_seed, plan,
};
use crate::Type;
use crate::build::{Builder, Source, count, tumbling};
use crate::run::Rebuild;
use crate::run::manifest::committed_generation;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::Clock;
use wellhead_client::TopicPartition;
use wellhead_record::partitioner::Partitioner::Consistent;
use wellhead_streams_engine::engine::partition_of;
use wellhead_streams_plan::How;

const SEEDS: u64 = 6;
const HOUR_MS: i64 = 3_600_000;
pub(super) const DAY_MS: i64 = 24 * HOUR_MS;
const OFFSETS_RETENTION_DAYS: i64 = 7;
pub(super) const COMMITS: &str = "program-streams-commits";

impl SimApplication {
    /// Days without input. Processes that are alive keep running.
    pub(super) fn idle(&self, days: i64) {
        let world = &self.world;
        world.faults.set(NONE);
        world.deliver_late();
        world.end_transactions();
        if self.alive() > 0 {
            self.settle();
        }
        for _ in 0..days * 3 {
            world.clock.advance(DAY_MS / 3);
            (0..3 * self.alive()).for_each(|_| assert!(self.turn()));
            world.end_transactions();
            world.topics.borrow_mut().values_mut().for_each(|l| l.clean(world.clock.wall_ms()));
        }
        if days >= OFFSETS_RETENTION_DAYS {
            // A group with members keeps the offsets of its subscription.
            let stays = |tp: &TopicPartition| self.alive() > 0 && !tp.topic.ends_with("-changelog");
            world.group.borrow_mut().offsets.retain(|tp, _| stays(tp));
        }
    }

    /// Each process dies within its next calls, so some do in the middle of a commit.
    fn crash_all(&self) {
        self.world.faults.set(Faults { crashes: 500, ..NONE });
        while self.turn() {
            self.world.clock.advance(50);
        }
    }

    fn outage(&self, hours: i64) {
        self.world.faults.set(NONE);
        // Each has connected, and none is about to stop.
        self.settle();
        self.world.is_down.set(true);
        for _ in 0..20 {
            self.turn();
            self.world.clock.advance(hours * HOUR_MS / 20);
        }
        self.world.is_down.set(false);
    }

    /// The column `n` of each key's last row.
    pub(super) fn sink_counts(&self) -> BTreeMap<String, i64> {
        let rows = self.committed("out").into_iter().map(|r| (r.key.unwrap(), r.value));
        let count = |(key, row): (_, Option<Vec<u8>>)| {
            let row: serde_json::Value = serde_json::from_slice(&row?).unwrap();
            Some((String::from_utf8(key).unwrap(), row["n"].as_i64().unwrap()))
        };
        rows.collect::<BTreeMap<_, _>>().into_iter().filter_map(count).collect()
    }

    /// Deletes topics with the group's offsets, and returns empty successors.
    pub(super) fn delete_topics(&self, suffix: &str) -> BTreeMap<TopicPartition, Log> {
        self.world.end_transactions();
        let (mut deleted, kept): (BTreeMap<_, _>, _) =
            self.world.topics.take().into_iter().partition(|(tp, _)| tp.topic.ends_with(suffix));
        self.world.topics.replace(kept);
        self.world.group.borrow_mut().offsets.retain(|tp, _| !deleted.contains_key(tp));
        deleted.values_mut().for_each(Log::recreate);
        deleted
    }

    pub(super) fn was_rebuilt(&self) -> bool {
        committed_generation(&self.world.group.borrow().offsets) > Some(0)
    }

    pub(super) fn check_counts(&self) {
        self.settle();
        assert_eq!(self.counts_in(self.table), *self.want.borrow(), "the state");
        assert_eq!(self.sink_counts(), *self.want.borrow(), "the sink");
    }

    /// Leaves what an earlier release has after its next commit.
    pub(super) fn roll_back(&self) {
        self.stop_all();
        for (tp, offset) in &mut self.world.group.borrow_mut().offsets {
            let is_known = |entry: &&str| entry.starts_with("plan=") || entry.starts_with("sent.");
            let known = offset.metadata.iter().flat_map(|text| text.split(' ')).filter(is_known);
            if !tp.topic.contains("source.") {
                offset.metadata = Some(known.collect::<Vec<_>>().join(" "));
            }
        }
    }
}

pub(super) fn application(
    seed: u64,
    b: &Builder,
    table: usize,
    scenario: Scenario,
) -> Rc<SimApplication> {
    let plan = Arc::new(b.plan().unwrap().check().unwrap());
    SimApplication::new(Rc::new(World::new(seed, NONE)), plan, table, scenario, None)
}

pub(super) fn counting(seed: u64, scenario: Scenario) -> Rc<SimApplication> {
    let ((plan, table), world) = (plan(scenario.rows), Rc::new(World::new(seed, NONE)));
    SimApplication::new(world, Arc::new(plan.check().unwrap()), table, scenario, None)
}

/// Counts the users of each city in a compacted table.
pub(super) struct Census {
    pub(super) program: Rc<SimApplication>,
    pub(super) cities: RefCell<BTreeMap<String, String>>,
}

impl Census {
    pub(super) fn new(seed: u64, scenario: Scenario) -> Census {
        let b = Builder::new();
        let users = b.table(Source::text("in").key("k", Type::String));
        let counts = users.group_by(&["value"]).agg(&[count("n")]);
        counts.to("out");
        let program = application(seed, &b, counts.node(), scenario);
        program.world.configure("in", &[("cleanup.policy".into(), "compact".into())]);
        Census { program, cities: RefCell::default() }
    }

    pub(super) fn write(&self, user: u64, city: Option<u64>) {
        let (user, city) = (format!("user-{user}"), city.map(|city| format!("city-{city}")));
        let (world, mut cities) = (&self.program.world, self.cities.borrow_mut());
        cities.remove(&user);
        cities.extend(city.clone().map(|city| (user.clone(), city)));
        let tp = TopicPartition::new("in", partition_of(Consistent, user.as_bytes(), PARTITIONS));
        let (key, value) = (Some(user.into()), city.map(Into::into));
        world.append(&tp, SimRecord { key, value, time: world.clock.wall_ms() });
        let mut want = self.program.want.borrow_mut();
        want.clear();
        cities.values().for_each(|city| *want.entry(city.clone()).or_default() += 1);
    }

    pub(super) fn produce(&self) {
        let world = &self.program.world;
        for _ in 0..=world.below(12) {
            // Most cities are used once, so that no later update hides a wrong row.
            let cities = [3, 1000, 1000][world.below(3) as usize];
            self.write(world.below(24), (world.below(3) > 0).then(|| world.below(cities)));
        }
    }
}

fn live_for_months(seed: u64) {
    let n = seed as usize;
    let scenario = Scenario {
        rows: [Rows::Stay, Rows::Move][n / 4 % 2],
        guarantee: [Guarantee::AtLeastOnce, Guarantee::ExactlyOnce][n / 2 % 2],
        processes: 1 + n % 3,
        standbys: usize::from(n % 5 == 4),
        faults: ALL,
        ..SCENARIO
    };
    let census = n.is_multiple_of(2).then(|| Census::new(seed, scenario));
    let program = census.as_ref().map_or_else(|| counting(seed, scenario), |c| c.program.clone());
    let produce = || census.as_ref().map_or_else(|| program.produce(10), Census::produce);
    let (world, machines) = (&program.world, tempfile::tempdir().unwrap());

    for round in 0..6 {
        // The first machine is used again in the end.
        let machine = if round % 5 == 0 { Some(0) } else { (world.below(3) == 0).then_some(1) };
        program.config.borrow_mut().state_dir =
            machine.map(|m| machines.path().join(m.to_string()));
        produce();
        if round == 1 || round == 5 {
            program.stop_all();
        }
        program.churn();
        produce();
        match world.below(6) {
            0 => program.crash_all(),
            1 => {
                // The processes die before their commit, and all their output arrives.
                program.check_counts();
                produce();
                world.holds_records.set(scenario.guarantee == Guarantee::AtLeastOnce);
                (0..10).for_each(|_| _ = program.turn());
                program.crash_all();
                world.holds_records.set(false);
            }
            2 => program.stop_all(),
            3 => program.outage(1 + world.below(10) as i64),
            4 => {
                program.check_counts();
                if world.below(2) == 0 {
                    program.stop_all();
                }
                world.end_transactions();
                world.recreate_topic("in");
                census.iter().for_each(|census| census.cities.borrow_mut().clear());
            }
            _ => {}
        }
        (0..3).for_each(|_| produce());
        world.roll_segments("in");
        program.idle([0, 3, 8, 40][world.below(4) as usize]);
    }

    program.check_counts();
    if scenario.guarantee == Guarantee::ExactlyOnce && census.is_none() {
        program.check_output();
    }

    let records = program.committed(COMMITS).into_iter().map(|r| (r.key, r.value));
    let mut live = records.collect::<BTreeMap<_, _>>();
    live.retain(|_, value| value.is_some());
    // The watermark history is kept on purpose, in rotating slots.
    let history = live.keys().flatten().filter(|key| key.starts_with(b"history-")).count();
    assert!(history < 96, "{history} records of watermark history");
    let kept = live.len() - history;
    assert!(kept < 30, "{kept} commit records have no tombstone");
}

#[test]
fn results_stay_exact_for_months() {
    each_seed(SEEDS, live_for_months);
}

#[test]
fn the_simulation_finds_the_faults_of_time_and_reuse() {
    // Each search begins at a seed that has found its bug before.
    for (bug, first) in [
        (Bug::CommitsExpire, 0),
        (Bug::PositionsByTopicName, 1),
        (Bug::PrefixWithoutProof, 0),
        (Bug::SuffixWithoutProof, 0),
        (Bug::SnapshotsNeverAge, 0),
        (Bug::SinksAreNotRepaired, 0),
        (Bug::OutagesAreFatal, 0),
    ] {
        super::PLANTED.set(Some(bug));
        let fails = |seed: &u64| std::panic::catch_unwind(|| live_for_months(*seed)).is_err();
        let seed = (first..200)
            .chain(0..first)
            .find(fails)
            .unwrap_or_else(|| panic!("no seed finds {bug:?}"));
        super::PLANTED.set(None);
        println!("seed {seed} finds {bug:?}");
        if seed >= SEEDS {
            live_for_months(seed);
        }
    }
}

pub(super) const ALONE: Scenario = Scenario { processes: 1, faults: NONE, ..SCENARIO };

pub(super) fn counted() -> Rc<SimApplication> {
    let program = counting(1, ALONE);
    program.produce(50);
    program.settle();
    program
}

#[test]
fn state_of_an_earlier_release_continues_without_its_changelog_offsets() {
    for was_upgraded_before in [false, true] {
        let program = counted();
        let commits = TopicPartition::new(COMMITS, 0);
        let outdated = program.world.topics.borrow()[&commits].clone();
        program.produce(50);
        program.idle(8);
        program.roll_back();
        program.world.topics.borrow_mut().remove(&commits);
        program
            .world
            .topics
            .borrow_mut()
            .extend(was_upgraded_before.then_some((commits, outdated)));
        program.world.expire("in");
        program.check_counts();
        // The start alone has recorded the commit.
        program.stop_all();
        program.idle(30);
        program.check_counts();
    }
}

#[test]
fn a_compacted_table_of_an_earlier_release_is_counted_once() {
    for days in [0, 2] {
        let census = Census::new(1, ALONE);
        (0..10).for_each(|user| census.write(user, Some(0)));
        census.program.settle();
        census.program.roll_back();
        (0..6).chain(10..30).for_each(|user| census.write(user, Some(1)));
        census.program.world.roll_segments("in");
        census.program.idle(days);
        census.program.check_counts();
        assert_eq!(census.program.was_rebuilt(), days > 0);
    }
}

#[test]
fn retention_of_its_source_deletes_no_rows_of_a_table() {
    let census = Census::new(1, ALONE);
    (0..10).for_each(|user| census.write(user, Some(0)));
    census.program.settle();
    census.program.stop_all();
    census.program.world.expire("in");
    (10..30).for_each(|user| census.write(user, Some(1)));
    census.program.idle(3);
    census.program.check_counts();
}

#[test]
fn an_operator_can_reset_offsets_that_have_expired() {
    let program = counted();
    program.stop_all();
    program.idle(30);
    let inputs = (0..PARTITIONS).map(|p| TopicPartition::new("in", p));
    program.world.group.borrow_mut().offsets.extend(inputs.map(|tp| (tp.clone(), tp.at(0))));
    program.check_counts();
    assert_eq!(program.committed("copy").len(), 100);
}

#[test]
fn an_unfinished_commit_is_rebuilt_only_if_it_was_compacted() {
    for is_compacted in [false, true] {
        let (program, commits) = (counted(), TopicPartition::new(COMMITS, 0));
        let world = &program.world;
        world.roll_segments("program-");
        let offsets = world.group.borrow().offsets.clone();
        let records = world.topics.borrow()[&commits].clone();
        program.produce(50);
        program.settle();
        program.stop_all();
        world.group.borrow_mut().offsets = offsets;
        world.topics.borrow_mut().insert(commits, records);
        if is_compacted {
            world.roll_segments("program-");
        }
        program.idle(30);
        if is_compacted {
            program.config.borrow_mut().rebuild = Rebuild::Never;
            let mut process = program.process();
            let error = (0..100).find_map(|_| process.turn().err()).unwrap();
            assert!(error.message().contains("may have passed its committed offset"), "{error}");
            program.config.borrow_mut().rebuild = Rebuild::Auto;
        }
        program.check_counts();
        assert_eq!(program.was_rebuilt(), is_compacted);
    }
}

#[test]
fn a_paused_process_does_not_overwrite_its_successor() {
    let program = counted();
    program.produce(10);
    program.world.holds_records.set(true);
    assert!((0..100).any(|_| !program.turn()));
    program.world.holds_records.set(false);
    let held = program.world.late.take();
    program.produce(100);
    program.idle(0);
    program.check_counts();
    program.idle(30);
    program.world.late.replace(held);
    program.world.deliver_late();
    assert_ne!(program.sink_counts(), *program.want.borrow());
    // The sink is shared with another writer.
    let row = SimRecord { key: Some("x".into()), value: Some(r#"{"n":7}"#.into()), time: 1 };
    program.world.append(&TopicPartition::new("out", 0), row);
    program.settle();
    program.want.borrow_mut().insert("x".into(), 7);
    assert_eq!(program.sink_counts(), *program.want.borrow());
}

#[test]
fn an_unchanged_application_starts_if_its_windows_cannot_be_rebuilt() {
    let b = Builder::new();
    let rows = b.stream(Source::text("in").key("k", Type::String)).group_by(&["k"]);
    rows.window(tumbling(Duration::from_secs(60))).agg(&[count("n")]).to("out");
    let program = application(1, &b, 0, ALONE);
    program.world.configure("in", &[("cleanup.policy".into(), "compact".into())]);
    let tp = TopicPartition::new("in", partition_of(Consistent, b"k", PARTITIONS));
    let row = SimRecord { key: Some("k".into()), value: Some("v".into()), time: 1 };
    program.world.append(&tp, row.clone());
    program.world.append(&tp, row.clone());
    program.settle();
    program.stop_all();
    program.world.roll_segments("in");
    program.idle(10);
    program.world.append(&tp, row);
    program.settle();
    assert!(!program.was_rebuilt());
}

#[test]
fn open_windows_outlast_the_retention_of_their_changelog() {
    for (stops, guarantee) in [
        (false, Guarantee::AtLeastOnce),
        (false, Guarantee::ExactlyOnce),
        (true, Guarantee::AtLeastOnce),
    ] {
        let b = Builder::new();
        let rows = b.stream(Source::text("in").key("k", Type::String)).group_by(&["k"]);
        rows.window(tumbling(Duration::from_secs(60))).agg(&[count("n")]).to("out");
        let program = application(1, &b, 0, Scenario { guarantee, ..ALONE });
        let tp = TopicPartition::new("in", partition_of(Consistent, b"k", PARTITIONS));
        let row = SimRecord { key: Some("k".into()), value: Some("v".into()), time: 1 };
        program.world.append(&tp, row.clone());
        program.settle();
        if stops {
            program.stop_all();
        }
        program.idle(10);
        program.stop_all();
        program.world.append(&tp, row);
        program.settle();
        assert_eq!(program.sink_counts().into_values().collect::<Vec<_>>(), [2]);
        assert_eq!(program.was_rebuilt(), stops);
    }
}

#[test]
fn a_recreated_source_is_detected_after_commits_without_it() {
    let census = Census::new(1, ALONE);
    let (program, world) = (&census.program, &census.program.world);
    (0..10).for_each(|user| census.write(user, Some(0)));
    program.settle();
    let (successor, commits) = (program.delete_topics("in"), program.committed(COMMITS).len());
    world.group.borrow_mut().rebalance();
    (0..50).for_each(|_| assert!(program.turn()));
    assert!(program.committed(COMMITS).len() > commits);
    world.topics.borrow_mut().extend(successor);
    world.group.borrow_mut().rebalance();
    census.cities.borrow_mut().clear();
    census.write(20, Some(1));
    program.check_counts();
}

#[test]
fn a_running_application_replaces_deleted_internal_topics() {
    for suffix in [COMMITS, "-changelog"] {
        let program = counted();
        program.delete_topics(suffix);
        program.world.clock.advance(HOUR_MS);
        program.produce(50);
        program.check_counts();
        assert!(!program.committed(COMMITS).is_empty());
        assert_eq!(program.was_rebuilt(), suffix != COMMITS);
    }
}

#[test]
fn a_recreated_source_is_no_complete_history() {
    let program = counted();
    program.world.recreate_topic("in");
    for _ in 0..2 {
        program.produce(10);
        program.check_counts();
        let warnings: String = (program.processes.borrow().values().flatten())
            .flat_map(|process| process.worker.timing_warnings())
            .collect();
        assert!(warnings.contains("still include its former records"), "{warnings}");
        program.stop_all();
    }
    let changelogs = program.delete_topics("-changelog");
    program.world.topics.borrow_mut().extend(changelogs);
    let error = program.process().turn().unwrap_err();
    assert!(error.message().contains("in was deleted and created again"), "{error}");
    assert_eq!(program.sink_counts(), *program.want.borrow());
}

#[test]
fn a_recreated_global_table_is_loaded_again_at_once() {
    let b = Builder::new();
    let [rows, table] = super::INPUTS.map(|topic| Source::text(topic).key("k", Type::String));
    b.stream(rows).join_global(&b.global_table(table), How::Inner, ["k"]).to("out");
    let program = application(1, &b, 0, ALONE);
    let write = |topic: &str, key: &str| {
        let row = SimRecord { key: Some(key.into()), value: Some("v".into()), time: 1 };
        program.world.append(&TopicPartition::new(topic, 0), row);
        (0..30).for_each(|_| assert!(program.turn()));
    };
    program.start();
    write("other", "old");
    write("in", "old");
    program.world.recreate_topic("other");
    write("other", "new");
    write("in", "old");
    write("in", "new");
    assert_eq!(program.committed("out").len(), 2);
}

#[test]
fn a_rebuild_after_compaction_deletes_vanished_keys_from_the_sink() {
    for guarantee in [Guarantee::AtLeastOnce, Guarantee::ExactlyOnce] {
        let census = Census::new(1, Scenario { guarantee, ..ALONE });
        (0..10).for_each(|user| census.write(user, Some(user)));
        census.program.settle();
        census.program.roll_back();
        (3..30).for_each(|user| census.write(user, Some(0)));
        census.program.world.roll_segments("in");
        census.program.idle(2);
        census.program.check_counts();
        assert!(census.program.was_rebuilt());
    }
}

#[test]
fn a_table_loses_its_rows_if_its_source_is_recreated_with_more_partitions() {
    let census = Census::new(1, ALONE);
    // The second time, the source is already repartitioned.
    for city in 0..3 {
        (0..10).for_each(|user| census.write(10 * city + user, Some(city)));
        census.program.check_counts();
        census.program.stop_all();
        census.program.world.recreate_topic("in");
        census.program.world.add_topic("in", PARTITIONS + 1);
        census.cities.borrow_mut().clear();
    }
}
