//! Records with a row beyond the memory budget, where no operator can leave the row out.

use super::statements::{checked, record};
use super::{ALL, Faults, Guarantee, NONE, SCENARIO, Scenario, SimApplication, World, each_seed};
use serde_json::Value;
use std::rc::Rc;
use wellhead_base::Code;

const LETTERS: &str = "program-streams-dead-letters";
const STREAM: &str = "STREAM a COLUMNS WITH (topic = 'in')";
const TOO_LONG: i64 = 300_000;
const TOTAL: &str = "SELECT g, sum(octet_length(repeat('x', v))) AS n FROM a GROUP BY g";

fn application(seed: u64, faults: Faults, source: &str, select: &str) -> Rc<SimApplication> {
    let source = source.replace("COLUMNS", "(k string KEY, g string, v int)");
    let plan = checked(&format!("CREATE {source}; CREATE TABLE out AS {select}"));
    let (guarantee, state_max_bytes) = (Guarantee::ExactlyOnce, Some(1 << 20));
    let scenario = Scenario { guarantee, faults, processes: 1, state_max_bytes, ..SCENARIO };
    let application =
        SimApplication::new(Rc::new(World::new(seed, faults)), plan, 0, scenario, None);
    for (key, v) in [("a", 1), ("b", 2), ("c", 3), ("d", TOO_LONG), ("e", 4)] {
        application.write("in", record(key, 0, v, 1000));
    }
    application
}

impl SimApplication {
    #[track_caller]
    fn assert_total(&self, total: i64, dead_letters: usize) {
        self.settle();
        let rows = self.sink_rows();
        let is_total = |row: &String| row.contains(&format!(r#""n":{total}}}"#));
        assert!(!rows.is_empty() && rows.values().all(is_total), "{rows:?}");
        assert_eq!(self.live_records(LETTERS).len(), dead_letters);
    }
}

#[test]
fn the_record_becomes_a_dead_letter_and_has_no_effect() {
    let projected = "SELECT g, sum(octet_length(w)) AS n
                     FROM (SELECT k, g, repeat('x', v) AS w FROM a) GROUP BY g";
    let longest =
        "SELECT g, octet_length(max(repeat('x', v))) + 6 AS n FROM a GROUP BY g, HOP('2s', '1s')";
    each_seed(5, |seed| {
        let cases = [
            ("TABLE", TOTAL),
            ("TABLE", projected),
            ("STREAM", TOTAL),
            ("STREAM", longest),
            ("STREAM", projected),
        ];
        let (kind, select) = cases[seed as usize % 5];
        let application =
            application(seed, ALL, &format!("{kind} a COLUMNS WITH (topic = 'in')"), select);
        application.churn();
        application.assert_total(10, 1);
        // In a table, this must not retract the missing row.
        application.write("in", record("d", 0, 0, 1000));
        application.assert_total(10, 1);
        application.stop_all();
        application.set_property("state.version", "rebuilt");
        application.assert_total(10, 1);
    });
}

#[test]
fn a_replay_succeeds_under_a_larger_budget() {
    let application = application(0, NONE, "STREAM a COLUMNS WITH (topic = 'in')", TOTAL);
    application.assert_total(10, 1);
    application.replay("in vain");
    application.assert_total(10, 1);
    application.set_property("state.max.bytes", "64000000");
    application.replay("again");
    application.assert_total(10 + TOO_LONG, 0);
}

#[test]
fn a_strict_source_names_the_record() {
    let application =
        application(0, NONE, "TABLE a COLUMNS WITH (topic = 'in', strict = true)", TOTAL);
    application.skip_failing_record(Code::INVALID_ARG);
    application.assert_total(10, 1);
}

#[test]
fn any_number_of_records_become_dead_letters_with_a_warning() {
    let application = application(0, NONE, STREAM, TOTAL);
    let warns = || {
        let processes = application.processes.borrow();
        let mut warnings = processes.values().flatten().flat_map(|p| p.worker.timing_warnings());
        warnings.any(|text| text.contains("the memory budget is too small"))
    };
    application.assert_total(10, 1);
    assert!(!warns());
    (0..101).for_each(|_| application.write("in", record("d", 0, TOO_LONG, 1000)));
    application.write("in", record("d", 0, 5, 1000));
    application.assert_total(15, 102);
    assert!(warns());
}

#[test]
fn a_skipped_record_can_be_replayed_also_after_a_rebuild() {
    let source = "STREAM a COLUMNS WITH (topic = 'in', strict = true)";
    let application = application(0, NONE, source, TOTAL);
    assert!(application.skip_failing_record(Code::INVALID_ARG).contains("=input/in-"));
    application.assert_total(10, 1);
    application.replay("in vain");
    application.assert_total(10, 1);
    application.set_property("state.max.bytes", "64000000");
    for version in ["1", "2"] {
        application.stop_all();
        application.set_property("state.version", version);
        application.assert_total(10, 1);
        application.replay(version);
        application.assert_total(10 + TOO_LONG, 0);
    }
}

#[test]
fn the_rows_of_a_full_group_become_dead_letters() {
    const ROWS: i64 = 40;
    let list = "cardinality(collect_list(repeat('x', 9000 + v)))";
    let cases = [
        ("STREAM", list, ""),
        ("STREAM", "cardinality(collect_set(repeat('x', 9000 + v)))", ", TUMBLE('1h')"),
        ("STREAM", list, ", SESSION('1h')"),
        ("STREAM", "count(DISTINCT repeat('x', 9000 + v))", ", SLIDE('1h')"),
        ("TABLE", list, ""),
    ];
    each_seed(5, |seed| {
        let (kind, count, window) = cases[seed as usize % cases.len()];
        let select = format!("SELECT g, {count} AS n FROM a WHERE g <> 'k0' GROUP BY g {window}");
        let application = application(seed, ALL, &STREAM.replace("STREAM", kind), &select);
        for (v, group) in (0..ROWS).map(|v| (v, 1)).chain([(50, 2), (51, 2)]) {
            application.write("in", record(&format!("r{v}"), group, v, 1000));
        }
        let outcome = || {
            application.settle();
            let count = |row: String| serde_json::from_str::<Value>(&row).unwrap()["n"].as_i64();
            let counts: Vec<_> = application.sink_rows().into_values().filter_map(count).collect();
            (counts, application.live_records(LETTERS).len() as i64)
        };
        application.churn();
        let (counts, letters) = outcome();
        assert!(
            (1..30).contains(&letters) && counts == [ROWS - letters, 2],
            "{counts:?} {letters}"
        );
        application.stop_all();
        application.set_property("state.max.bytes", "64000000");
        if kind == "TABLE" {
            application.set_property("state.version", "rebuilt");
        } else {
            application.replay("again");
        }
        assert_eq!(outcome(), (vec![ROWS, 2], 0));
    });
}

#[test]
fn a_full_list_of_another_aggregate_lacks_only_its_dead_letters() {
    const ROWS: i64 = 40;
    let lists = ["collect_list(VALUE)", "collect_set(VALUE)", "array_agg(VALUE ORDER BY s)"];
    each_seed(6, |seed| {
        let list = lists[seed as usize % 3].replace("VALUE", "repeat('x', 9000 + s)");
        let select = format!(
            "SELECT g, cardinality({list}) AS n, count(*) AS c
             FROM (SELECT k, max(g) AS g, sum(v)::bigint AS s FROM a GROUP BY k)
             WHERE g <> 'k0' GROUP BY g"
        );
        let application = application(seed, ALL, STREAM, &select);
        let write = |rows: std::ops::Range<i64>, group| {
            let value = |v| if group == 1 { v } else { 0 };
            rows.for_each(|v| {
                application.write("in", record(&format!("r{v}"), group, value(v), 1));
            });
            application.churn();
            application.settle();
        };
        let counts = |group: &str| {
            let row = serde_json::from_str::<Value>(&application.sink_rows()[group]).unwrap();
            ["n", "c"].map(|column| row[column].as_i64().unwrap())
        };
        write(0..ROWS, 1);
        let letters = application.live_records(LETTERS).len() as i64;
        assert!((1..30).contains(&letters) && counts("k1") == [ROWS - letters, ROWS], "{letters}");
        if seed % 2 == 1 {
            application.stop_all();
            application.set_property("state.max.bytes", "64000000");
            application.set_property("state.version", "rebuilt");
            application.settle();
            assert_eq!((counts("k1"), application.live_records(LETTERS).len()), ([ROWS, ROWS], 0));
            return;
        }
        // The rows that leave the group include those that its list lacks.
        (0..4).for_each(|n| write((10 * n).max(1)..10 * n + 10, 2 + n as u64));
        assert_eq!(["k1", "k2", "k5"].map(counts), [[1, 1], [9, 9], [10, 10]]);
    });
}
