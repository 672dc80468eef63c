//! Tables without a key, as sinks and as sources.

use super::log::SimRecord;
use super::statements::{checked, program, record};
use super::{ALL, NONE, SimApplication, each_seed};
use crate::sql::Session;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_client::TopicPartition;
use wellhead_sql::parse::{Grammar, parse_script};
use wellhead_streams_plan::Checked;
use wellhead_streams_plan::Plan;

fn writer(select: &str) -> String {
    format!(
        "CREATE TABLE a (k string KEY, v int) WITH (topic = 'in');
         CREATE TABLE out AS SELECT {select}"
    )
}

/// A query that reads the table `total`, which another application writes to `in`.
fn reader(kind: &str, select: &str) -> Arc<Checked> {
    let mut session = Session::new();
    let declarations = format!(
        "CREATE {kind} b (k string KEY, v int) WITH (topic = 'other');
         CREATE TABLE total WITH (topic = 'in') AS SELECT max(k) AS g, sum(v) AS v FROM b"
    );
    session.run(&declarations).unwrap();
    let (mut catalog, mut plan) = (session.catalog().clone(), Plan::default());
    catalog.detach();
    let script =
        parse_script(&format!("CREATE TABLE out AS SELECT {select}"), Grammar::Application);
    catalog.execute(&mut plan, &script.unwrap()[0].statement).expect(select);
    Arc::new(plan.check().unwrap())
}

/// The sorted column `n` of `out`, once the application has caught up.
fn result(application: &SimApplication) -> Vec<i64> {
    application.settle();
    let latest: BTreeMap<_, _> =
        application.committed("out").into_iter().map(|r| (r.key, r.value)).collect();
    let n = |row: Vec<u8>| serde_json::from_slice::<serde_json::Value>(&row).unwrap()["n"].as_i64();
    let mut rows: Vec<_> = latest.into_values().flatten().map(|row| n(row).unwrap_or(-1)).collect();
    rows.sort_unstable();
    rows
}

/// The results if `total` has 1, has 2, and is empty. Null is -1.
const READERS: [(&str, &str, [&[i64]; 3]); 10] = [
    ("TABLE", "v AS n FROM total", [&[1], &[2], &[]]),
    ("TABLE", "count(*) AS n FROM total", [&[1], &[1], &[0]]),
    ("TABLE", "k, b.v * t.v AS n FROM b, total t", [&[1, 2], &[2, 4], &[]]),
    ("STREAM", "k, b.v * t.v AS n FROM b, total t", [&[1, 2], &[2, 4], &[]]),
    ("TABLE", "k, (SELECT v FROM total) AS n FROM b", [&[1, 1], &[2, 2], &[-1, -1]]),
    ("STREAM", "count(*) AS n FROM b WHERE v >= (SELECT v FROM total)", [&[2], &[1], &[0]]),
    ("TABLE", "b.v AS n FROM total t JOIN b ON t.g = b.k", [&[1], &[2], &[]]),
    ("TABLE", "k, t.v AS n FROM b LEFT JOIN total t ON t.v = b.v", [&[-1, 1], &[-1, 2], &[-1, -1]]),
    ("TABLE", "t.v + u.v AS n FROM total t, total u", [&[2], &[4], &[]]),
    ("TABLE", "v + 0 * _offset AS n FROM total", [&[1], &[2], &[]]),
];

#[test]
fn a_query_follows_the_updates_and_the_deletion_of_a_single_row() {
    each_seed(10, |seed| {
        let (kind, select, results) = READERS[seed as usize % READERS.len()];
        let application = program(seed, &writer("* FROM a"), 3, ALL);
        application.plan.replace(reader(kind, select));
        (1..3).for_each(|v| application.write("other", record(&format!("k{v}"), 0, v, 1)));
        for (time, v) in (1..).zip([1, 2, 3, 1]) {
            let mut row = SimRecord { key: None, ..record("", v as u64, v, time) };
            row.value.take_if(|_| v == 3);
            application.append(&vec![(TopicPartition::new("in", i32::from(time == 1)), row)]);
            if time == 2 {
                application
                    .write("in", SimRecord { value: None, ..record("former key", 0, 0, time) });
            }
            application.churn();
            assert_eq!(result(&application), results[v as usize - 1], "{select} at {time}");
            application.stop_all();
            if time == 2 {
                application.idle(31);
            }
        }
        application.plan.replace(reader(kind, "sum(v + 10) AS n FROM total"));
        assert_eq!(result(&application), [11], "after {select}");
    });
}

#[test]
fn a_single_row_outlasts_a_crash_a_silence_and_edits() {
    outlasts_a_crash_a_silence_and_edits(false);
}

#[test]
fn a_single_row_has_the_empty_key_in_a_compacted_topic() {
    outlasts_a_crash_a_silence_and_edits(true);
}

fn outlasts_a_crash_a_silence_and_edits(is_compacted: bool) {
    let application = program(0, &writer("sum(v) AS n FROM a HAVING sum(v) < 9"), 1, NONE);
    if is_compacted {
        application.settle();
        application.world.set_config("out", "cleanup.policy", "compact");
    }
    let set = |v| application.write("in", record("k", 0, v, 1));
    for (v, expected) in [(9, &[][..]), (5, &[5])] {
        application.settle();
        set(1);
        application.delay_output(|| {
            set(v);
            application.settle();
        });
        assert_eq!(result(&application), expected);
    }
    application.stop_all();
    application.world.roll_segments("out");
    application.idle(31);
    assert_eq!(result(&application), [5]);
    for (select, expected) in [
        ("sum(v) + 1 AS n FROM a", &[6][..]),
        ("sum(v) AS n FROM a HAVING sum(v) > 5", &[]),
        ("max(v) AS n FROM a", &[5]),
        ("count(*) AS n FROM a WHERE v > 5", &[0]),
    ] {
        application.stop_all();
        application.plan.replace(checked(&writer(select)));
        assert_eq!(result(&application), expected, "{select}");
    }
    assert!(
        application.committed("out").iter().all(|record| record.key == is_compacted.then(Vec::new))
    );
}
