//! Starts after offsets, changelog records, tombstones or whole sources have been lost.

use super::aging::{ALONE, COMMITS, Census, DAY_MS, application, counted, counting};
use super::statements::{checked, program, record};
use super::{ALL, Guarantee, NONE, PARTITIONS, Scenario, SimApplication, UPSTREAM, each_seed};
use crate::Type;
use crate::build::{Builder, Source, count};
use crate::run::Rebuild;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error};
use wellhead_client::TopicPartition;
use wellhead_record::partitioner::Partitioner::Consistent;
use wellhead_streams_engine::engine::partition_of;
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_plan::How;

impl SimApplication {
    fn start_error(&self) -> Error {
        self.process().turn().unwrap_err()
    }
}

#[test]
fn a_repartitioned_table_loses_the_rows_whose_tombstones_have_expired() {
    each_seed(2, |seed| {
        let guarantee = [Guarantee::AtLeastOnce, Guarantee::ExactlyOnce][seed as usize % 2];
        let census = Census::new(seed, Scenario { guarantee, processes: 2, faults: ALL, ..ALONE });
        let (program, world) = (&census.program, &census.program.world);
        (0..24).for_each(|user| census.write(user, Some(user)));
        program.settle();
        program.stop_all();
        world.add_topic("in", PARTITIONS + 1);
        program.check_counts();
        program.stop_all();
        (0..12).for_each(|user| census.write(user, None));
        census.produce();
        world.roll_segments("in");
        program.idle(3);
        program.churn();
        program.check_counts();
    });
}

#[test]
fn a_table_keeps_expired_rows_while_it_drops_deleted_ones() {
    let census = Census::new(1, ALONE);
    let (program, world) = (&census.program, &census.program.world);
    let configs =
        [("cleanup.policy", "compact,delete".into()), ("retention.ms", (20 * DAY_MS).to_string())];
    world.configure("in", &configs.map(|(name, value)| (name.into(), value)));
    for (city, days) in [(0, 21), (1, 1), (2, 0)] {
        (0..10).for_each(|user| census.write(10 * city + user, Some(city)));
        program.settle();
        program.idle(days);
    }
    program.stop_all();
    (20..28).for_each(|user| census.write(user, None));
    world.roll_segments("in");
    program.idle(3);
    program.check_counts();
}

#[test]
fn a_trimmed_changelog_is_rebuilt() {
    for prefix in ["program-aggregate", "program-source."] {
        let census = Census::new(1, ALONE);
        let (program, world) = (&census.program, &census.program.world);
        (0..10).for_each(|user| census.write(user, Some(0)));
        program.settle();
        program.stop_all();
        for (tp, log) in world.topics.borrow_mut().iter_mut() {
            if tp.topic.starts_with(prefix) {
                log.first = log.end();
            }
        }
        (0..5).for_each(|user| census.write(user, Some(1)));
        program.check_counts();
        assert!(program.was_rebuilt(), "{prefix}");
    }
}

#[test]
fn expired_offsets_of_an_earlier_release_do_not_discard_its_state() {
    for keeps_state in [false, true] {
        let program = counted();
        program.roll_back();
        program.delete_topics(COMMITS);
        let offsets = program.world.group.borrow().offsets.clone();
        program.idle(8);
        program.world.topics.borrow_mut().get_mut(&TopicPartition::new("in", 0)).unwrap().first = 1;
        for _ in 0..2 {
            let error = program.start_error();
            assert!(error.message().contains("cannot be computed again from in"), "{error}");
        }
        if keeps_state {
            let inputs = offsets.values().filter(|o| *o.topic == *"in");
            let inputs = inputs.map(|o| (o.tp(), o.tp().at(o.offset)));
            program.world.group.borrow_mut().offsets.extend(inputs);
            program.check_counts();
        } else {
            program.config.borrow_mut().rebuild = Rebuild::Partial;
            program.settle();
            assert_eq!(program.counts_in(program.table).values().sum::<i64>(), 49);
        }
    }
}

#[test]
fn exactly_once_does_not_repeat_what_an_earlier_release_wrote() {
    for was_upgraded_before in [false, true] {
        let program = counting(1, Scenario { guarantee: Guarantee::ExactlyOnce, ..ALONE });
        let commits = TopicPartition::new(COMMITS, 0);
        let [outdated, _] = [(); 2].map(|()| {
            program.produce(30);
            program.settle();
            program.world.topics.borrow()[&commits].clone()
        });
        program.roll_back();
        program.delete_topics(COMMITS);
        program
            .world
            .topics
            .borrow_mut()
            .extend(was_upgraded_before.then_some((commits, outdated)));
        program.idle(8);
        let error = program.start_error();
        assert!(error.message().contains("would repeat its output in copy"), "{error}");
    }
}

#[test]
fn a_global_table_has_the_rows_behind_an_open_transaction() {
    let b = Builder::new();
    let [rows, table] = super::INPUTS.map(|topic| Source::text(topic).key("k", Type::String));
    b.stream(rows).join_global(&b.global_table(table), How::Inner, ["k"]).to("out");
    let program = application(1, &b, 0, ALONE);
    let (world, tp) = (&program.world, TopicPartition::new("other", 0));
    world.begin(UPSTREAM, true);
    world.append_as(&tp, record("aborted", 0, 0, 1), Some(UPSTREAM)).unwrap();
    world.append(&tp, record("k", 0, 0, 1));
    program.write("in", record("k", 0, 0, 1));
    program.settle();
    assert_eq!(program.committed("out").len(), 1);
}

#[test]
fn only_a_first_start_fails_without_its_source_or_its_cluster() {
    let (program, dir) = (counting(1, ALONE), tempfile::tempdir().unwrap());
    program.config.borrow_mut().state_dir = Some(dir.path().to_owned());
    let world = &program.world;
    for is_first in [true, false] {
        let source = program.delete_topics("in");
        if !is_first {
            program.start();
        }
        for code in [Code::TIMED_OUT, Code::UNKNOWN_TOPIC_OR_PART] {
            world.is_down.set(code == Code::TIMED_OUT);
            if is_first {
                assert_eq!(program.start_error().code, code);
            } else {
                (0..3).for_each(|_| assert!(program.turn()));
            }
        }
        world.topics.borrow_mut().extend(source);
        program.produce(20);
        program.check_counts();
        program.stop_all();
    }
}

#[test]
fn a_source_is_recreated_without_the_only_partition_that_had_rows() {
    let census = Census::new(1, ALONE);
    let (program, world) = (&census.program, &census.program.world);
    let user_in = |partition| {
        let of =
            |user: &u64| partition_of(Consistent, format!("user-{user}").as_bytes(), PARTITIONS);
        (0..100).find(|user| of(user) == partition).unwrap()
    };
    census.write(user_in(2), Some(0));
    program.settle();
    program.stop_all();
    world.recreate_topic("in");
    world.topics.borrow_mut().remove(&TopicPartition::new("in", 2));
    census.cities.borrow_mut().clear();
    for city in [1, 2] {
        census.write(user_in(0), Some(city));
        program.check_counts();
        program.stop_all();
    }
}

#[test]
fn a_retriable_error_of_a_user_function_ends_a_rebuild() {
    let (program, b) = (counted(), Builder::new());
    program.stop_all();
    let rows = b.stream(Source::text("in").key("k", Type::String));
    let rows = rows.map("fails", &[("value", Type::String)]);
    rows.group_by(&["value"]).agg(&[count("n")]).to("out");
    program.edit(&b);
    program.functions.replace(
        Functions::default().with_map("fails", |_| Err(Error::code(Code::TIMED_OUT).into())),
    );
    assert_eq!(program.start_error().code, Code::TIMED_OUT);
}

#[test]
fn a_rebuild_of_open_windows_leaves_the_closed_ones_alone() {
    for emit in ["", "EMIT FINAL"] {
        let sql = format!(
            "CREATE STREAM a (k string KEY) WITH (topic = 'in');
             CREATE TABLE out AS SELECT count(*) AS n FROM a GROUP BY k, TUMBLE('1s') {emit}"
        );
        let program = program(0, &sql, 1, NONE);
        let start_ms = program.world.clock.wall_ms();
        let write = |key: &str, ms: i64| {
            program.write("in", record(key, 0, 0, start_ms + ms));
            program.settle();
            program.world.clock.advance(10_000);
            program.settle();
        };
        [("k0", 0), ("k1", 0), ("k2", 0), ("k0", 5000), ("k0", 1)]
            .into_iter()
            .for_each(|(key, ms)| write(key, ms));
        program.stop_all();
        program.idle(10);
        let written = program.committed("out").len();
        write("other", 5001);
        assert!(program.was_rebuilt());
        assert_eq!(
            program.committed("out").len(),
            written + usize::from(emit.is_empty()),
            "{emit}"
        );
    }
}

#[test]
fn a_recovery_with_rows_in_flight_updates_only_open_windows() {
    let sql = "CREATE STREAM a (k string KEY, g string) WITH (topic = 'in');
         CREATE TABLE out AS SELECT count(*) AS n FROM a GROUP BY g, TUMBLE('1s')";
    let program = program(0, sql, 1, NONE);
    let world = &program.world;
    let start_ms = world.clock.wall_ms();
    // The third row is late only because its partition was idle.
    let other = (0..100).map(|n| format!("k{n}")).find(|key| {
        partition_of(Consistent, key.as_bytes(), PARTITIONS)
            != partition_of(Consistent, b"k", PARTITIONS)
    });
    for (key, ms) in [("k", 0), ("k", 5000), (&other.unwrap(), 0)] {
        program.write("in", record(key, 0, 0, start_ms + ms));
        program.settle();
        world.clock.advance(10_000);
        program.settle();
    }
    program.stop_all();
    let count = |row: String| serde_json::from_str::<serde_json::Value>(&row).unwrap()["n"].take();
    let counts = || program.sink_rows().into_values().map(count).collect::<Vec<_>>();
    assert_eq!(counts(), [1, 1]);

    // A member has committed this row's input, and its next owner has not read it.
    let input = TopicPartition::new("in", partition_of(Consistent, b"k", PARTITIONS));
    world.append(&input, record("k", 0, 0, start_ms + 5000));
    world.group.borrow_mut().offsets.get_mut(&input).unwrap().offset += 1;
    let partitions: Vec<_> = world.topics.borrow().keys().cloned().collect();
    for tp in partitions {
        if tp.topic.ends_with("-repartition") {
            world.append(&tp, record("k0", 0, 0, start_ms + 5000));
        } else if tp.topic.ends_with("-changelog") {
            world.topics.borrow_mut().remove(&tp);
        }
    }
    program.settle();
    assert_eq!(counts(), [1, 2]);
}

#[test]
fn compaction_around_a_rebuild_changes_no_total() {
    let sql = |columns: &str| {
        format!(
            "CREATE TABLE a (k string KEY, g string, v int) WITH (topic = 'in');
             CREATE TABLE out AS SELECT g, count(*) AS n {columns} FROM a GROUP BY g"
        )
    };
    for (seed, compacts_first) in [(0, false), (0, true), (4, false), (4, true)] {
        let program = program(seed, &sql(""), 1, NONE);
        let world = &program.world;
        world.configure("in", &[("cleanup.policy".into(), "compact".into())]);
        let write = |rows, v| {
            for n in 0..rows {
                program.write("in", record(&format!("k{n}"), 0, v, world.clock.wall_ms()));
            }
        };
        let compact = || {
            world.roll_segments("in");
            program.idle(1);
            assert_eq!(program.committed("in").len(), 10);
        };

        write(10, 1);
        program.settle();
        program.stop_all();
        write(4, 2);
        if compacts_first {
            compact();
        }

        program.plan.replace(checked(&sql(", sum(v) AS s")));
        // This converts the state, and restores no task.
        drop(program.process().worker.initialize().unwrap());
        assert!(program.was_rebuilt());
        compact();
        program.settle();

        let rows = program.committed("out");
        let rows: Vec<_> = rows
            .into_iter()
            .map(|r| String::from_utf8(r.value.unwrap()).unwrap())
            .filter(|row| row.contains(r#""s":"#))
            .collect();
        assert!(rows[0].contains(r#""n":10,"#), "{rows:?}");
        assert!(rows[rows.len() - 1].contains(r#""n":10,"s":14"#), "{rows:?}");
    }
}

#[test]
fn a_recreated_table_sink_is_refilled() {
    for guarantee in [Guarantee::AtLeastOnce, Guarantee::ExactlyOnce] {
        let census = Census::new(1, Scenario { guarantee, ..ALONE });
        let program = &census.program;
        (0..10).for_each(|user| census.write(user, Some(user)));
        program.settle();
        program.world.recreate_topic("out");
        census.write(0, Some(1));
        program.idle(1);
        program.check_counts();
        program.stop_all();
        program.delete_topics("out");
        program.check_counts();
    }
}
