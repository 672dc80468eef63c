//! The sink of a table must equal the table after edits, rebuilds and crashes.

use super::aging::{ALONE, Census, application, counted};
use super::cluster::World;
use super::log::SimRecord;
use super::statements::{checked, program, record};
use super::{ALL, NONE, PARTITIONS, Rows, SimApplication, UPSTREAM, each_seed, plan};
use crate::Type;
use crate::build::{Builder, Source, To, count, tumbling};
use crate::run::{ExistingOutput, Rebuild};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use wellhead_client::TopicPartition;
use wellhead_record::partitioner::Partitioner::Consistent;
use wellhead_streams_engine::engine::partition_of;
use wellhead_streams_plan::How;

impl SimApplication {
    pub(super) fn write(&self, topic: &str, record: SimRecord) {
        let partition = partition_of(Consistent, record.key.as_ref().unwrap(), PARTITIONS);
        self.world.append(&TopicPartition::new(topic, partition), record);
    }

    pub(super) fn edit(&self, b: &Builder) {
        self.plan.replace(Arc::new(b.plan().unwrap().check().unwrap()));
    }

    pub(super) fn sink_rows(&self) -> BTreeMap<String, String> {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let last: BTreeMap<_, _> =
            self.committed("out").into_iter().map(|r| (r.key, r.value)).collect();
        last.into_iter().filter_map(|(key, value)| Some((text(key?), text(value?)))).collect()
    }

    pub(super) fn run_sql(&self, sql: &str) {
        self.plan.replace(checked(sql));
        self.settle();
        self.stop_all();
    }

    /// A process dies before its next commit. Its output arrives after `meanwhile`.
    pub(super) fn delay_output(&self, meanwhile: impl FnOnce()) {
        self.world.holds_records.set(true);
        assert!((0..100).any(|_| !self.turn()));
        self.world.holds_records.set(false);
        let mut held = self.world.late.take();
        held.retain(|(tp, ..)| *tp.topic == *"out");
        meanwhile();
        self.world.late.replace(held);
        self.world.deliver_late();
    }
}

pub(super) fn query(select: &str) -> String {
    format!(
        "CREATE TABLE a (k string KEY, g string, v int) WITH (topic = 'in');
         CREATE TABLE b (id string KEY, g string, v int) WITH (topic = 'other');
         CREATE TABLE out AS SELECT {select}"
    )
}

const EDITS: [[&str; 3]; 4] = [
    ["k, v FROM a", "k, v FROM a WHERE v > 4", "k, v + 1 AS w FROM a WHERE v < 7"],
    [
        "g, count(*) AS n FROM a GROUP BY g",
        "g, count(*) AS total FROM a GROUP BY g HAVING count(*) > 1",
        "upper(g) AS g, sum(v) AS n FROM a GROUP BY upper(g)",
    ],
    [
        "a.k, a.v + b.v AS n FROM a LEFT JOIN b ON a.k = b.id",
        "a.k, a.v + b.v AS n FROM a JOIN b ON a.k = b.id",
        "a.k, a.v - b.v AS n FROM a JOIN b ON a.g = b.id WHERE b.v > 3",
    ],
    ["k, v FROM a", "v, count(*) AS n FROM a GROUP BY v", "k, g FROM a"],
];

#[test]
fn an_edited_application_ends_with_the_sink_of_a_new_one() {
    each_seed(8, |seed| {
        let (edits, mut input) = (EDITS[seed as usize % 4].map(query), Vec::new());
        let edited = program(seed, &edits[0], 3, ALL);
        let world = &edited.world;
        for (round, sql) in edits.iter().enumerate() {
            edited.plan.replace(checked(sql));
            for i in 0..if round == 0 { 30 } else { 4 } {
                let key = format!("k{}", world.below(12));
                let mut row =
                    record(&key, world.below(9), world.below(10) as i64, input.len() as i64);
                row.value.take_if(|_| world.below(6) == 0);
                edited.write(super::INPUTS[i % 2], row.clone());
                input.push((super::INPUTS[i % 2], row));
            }
            edited.churn();
            edited.settle();
            edited.stop_all();
            let new = program(0, sql, 1, NONE);
            input.iter().for_each(|(topic, row)| new.write(topic, row.clone()));
            new.settle();
            assert_eq!(edited.sink_rows(), new.sink_rows(), "{sql}");
        }
    });
}

#[test]
fn a_rolling_edit_is_reconciled_by_the_last_member_and_spares_other_writers() {
    let program = program(0, &query(EDITS[0][0]), 2, NONE);
    let keys = || {
        program.settle();
        program.sink_rows().into_keys().collect::<Vec<_>>()
    };
    program.write("in", record("low", 0, 1, 1));
    program.write("in", record("high", 0, 9, 1));
    program.settle();
    program.write("out", record("unknown", 0, 0, 1));
    let shared = TopicPartition::new("out", 0);
    let offset = program.world.append(&shared, record("tagged", 0, 0, 1));
    program.world.topics.borrow_mut().get_mut(&shared).unwrap().tags.insert(offset, "x.".into());
    program.plan.replace(checked(&query(EDITS[0][1])));
    program.start();
    assert_eq!(keys(), ["high", "low", "tagged", "unknown"]);
    program.stop(0);
    assert_eq!(keys(), ["high", "tagged", "unknown"]);
    program.stop_all();
    program.config.borrow_mut().client.push(("sink.exclusive".into(), "true".into()));
    assert_eq!(keys(), ["high", "tagged"]);
    assert_eq!(program.committed("out").len(), 6, "an unchanged row was written again");
}

#[test]
fn an_edit_deletes_no_rows_whose_input_has_expired() {
    let program = program(0, &query("k, v FROM a"), 1, NONE);
    program.write("in", record("old", 0, 1, 1));
    program.settle();
    program.stop_all();
    program.world.expire("in");
    program.plan.replace(checked(&query("k, v, w FROM a").replacen("v int", "v int, w int", 1)));
    program.settle();
    assert!(program.was_rebuilt() && program.sink_rows().contains_key("old"));
    program.stop_all();
    program.run_sql(&query("k, v, w FROM a WHERE v > 0").replacen("v int", "v int, w int", 1));
    assert!(program.sink_rows().contains_key("old"));
}

pub(super) fn stream_query(select: &str) -> String {
    query(select).replacen("TABLE", "STREAM", 1)
}

#[test]
fn edits_after_a_partial_rebuild_keep_the_full_totals() {
    let sources = [(stream_query as fn(&str) -> String, Rebuild::Partial), (query, Rebuild::Auto)];
    for (query, rebuild) in sources {
        let program = program(0, &query("g, sum(v) AS n FROM a GROUP BY g"), 1, NONE);
        program.write("in", record("a", 0, 1, 1));
        program.write("in", record("b", 1, 1, 1));
        program.settle();
        program.world.expire("in");
        program.write("in", record("c", 1, 1, 2));
        program.settle();
        program.stop_all();
        let full = program.sink_rows();
        for (rebuild, having) in [(rebuild, ""), (Rebuild::Auto, "HAVING sum(abs(v)) > 0")] {
            program.config.borrow_mut().rebuild = rebuild;
            program.run_sql(&query(&format!("g, sum(abs(v)) AS n FROM a GROUP BY g {having}")));
            assert_eq!(program.sink_rows(), full, "{rebuild:?} {having}");
        }
    }
}

#[test]
fn a_rebuild_after_a_reset_keeps_the_windows_of_expired_input() {
    let windows =
        |size| stream_query(&format!("count(*) AS n FROM a GROUP BY k, TUMBLE('{size}')"));
    for keeps_sink in [true, false] {
        let program = program(0, &windows("1s"), 1, NONE);
        program.write("in", record("old", 0, 9, 1));
        program.settle();
        program.stop_all();
        program.world.expire("in");
        program.world.group.borrow_mut().offsets.clear();
        program.world.topics.borrow_mut().retain(|tp, _| !tp.topic.starts_with("program-"));
        if !keeps_sink {
            program.delete_topics("out");
        }
        program.write("in", record("new", 0, 1, 5000));
        program.run_sql(&windows("1s"));
        program.run_sql(&windows("2s"));
        assert_eq!(program.sink_rows().len(), if keeps_sink { 3 } else { 1 });
    }
}

#[test]
fn a_policy_for_existing_output_does_not_make_a_sink_exclusive() {
    let program = program(0, &query(EDITS[0][0]), 1, NONE);
    program.config.borrow_mut().former = ExistingOutput::Refused;
    program.write("in", record("low", 0, 1, 1));
    program.run_sql(&query(EDITS[0][0]));
    program.write("out", record("unknown", 0, 0, 1));
    program.run_sql(&query(EDITS[0][1]));
    assert_eq!(program.sink_rows().into_keys().collect::<Vec<_>>(), ["unknown"]);
}

#[test]
fn every_kind_of_sink_loses_the_keys_whose_tombstones_have_expired() {
    for kind in ["table", "join", "other key", "untagged aggregate"] {
        let (census, b) = (Census::new(1, ALONE), Builder::new());
        let table = |topic| b.table(Source::text(topic).key("k", Type::String));
        let (users, program) = (table("in"), &census.program);
        match kind {
            "table" => users.to("out"),
            "join" => users.join(&table("other"), How::Left).to("out"),
            "other key" => users.to(To::topic("out").key(&["value"])),
            _ => users.group_by(&["value"]).agg(&[count("n")]).to("out"),
        }
        program.edit(&b);
        (0..10).for_each(|user| census.write(user, Some(user)));
        program.settle();
        program.roll_back();
        if kind == "untagged aggregate" {
            program.world.topics.borrow_mut().values_mut().for_each(|log| log.tags.clear());
        }
        (3..10).for_each(|user| census.write(user, None));
        program.world.roll_segments("in");
        program.idle(3);
        program.settle();
        assert_eq!(program.sink_rows().len(), 3, "{kind}");
    }
}

#[test]
fn the_changes_of_a_table_are_repaired_like_the_table() {
    let b = Builder::new();
    let rows = b.stream(Source::text("in").key("k", Type::String));
    let counts = rows.group_by(&["k"]).agg(&[count("n")]);
    counts.to_stream().to("out");
    let program = application(1, &b, counts.node(), ALONE);
    program.produce(50);
    program.settle();
    program.produce(10);
    program.delay_output(|| {
        program.produce(100);
        program.check_counts();
    });
    assert_ne!(program.sink_counts(), *program.want.borrow());
    program.check_counts();
}

#[test]
fn a_repair_does_not_delete_an_evicted_window_after_compaction() {
    let b = Builder::new();
    let rows = b.stream(Source::text("in").key("k", Type::String)).group_by(&["k"]);
    rows.window(tumbling(Duration::from_secs(1))).agg(&[count("n")]).to("out");
    let program = application(1, &b, 0, ALONE);
    program.settle();
    program.write("in", record("k", 0, 0, 1));
    program.delay_output(|| {
        program.write("in", record("k", 0, 0, 1_000_000_000));
        program.settle();
        program.stop_all();
    });
    program.world.roll_segments("out");
    let written = program.committed("out").len();
    program.idle(1);
    assert!(program.committed("out").len() < written);
    program.settle();
    assert_eq!(program.sink_rows().len(), 2);
}

#[test]
fn an_open_transaction_in_a_shared_sink_does_not_block_processing() {
    let program = counted();
    let world = &program.world;
    world.begin(UPSTREAM, false);
    world.append_as(&TopicPartition::new("out", 0), record("x", 0, 0, 1), Some(UPSTREAM)).unwrap();
    let mut process = program.processes.borrow_mut().pop_first().unwrap().1.unwrap();
    program.produce(50);
    for _ in 0..100 {
        world.clock.advance(100);
        assert_eq!(process.attempt(), Ok(true));
    }
    assert_eq!(program.committed("copy").len(), 100);
}

#[test]
fn a_stop_during_the_audit_still_commits() {
    let world = Rc::new(World::new(1, NONE));
    let (plan, table) = plan(Rows::Stay);
    let plan = Arc::new(plan.check().unwrap());
    let program = SimApplication::new(world.clone(), plan, table, ALONE, None);
    program.config.borrow_mut().poll_records = 100;
    program.produce(20);
    program.settle();

    // Another writer's record makes the audit read the sink.
    world.append(&TopicPartition::new("out", 0), record("other", 0, 1, 0));
    world.clock.advance(2_000);
    program.produce(20);
    program.stop_all();
    assert!(program.committed("copy").len() > 20, "the last turn has output");

    program.settle();
    assert_eq!(program.committed("copy").len(), 40);
}
