//! Each clause in both engines: it gives the right rows, or is refused by name.

use crate::common::Session;
use wellhead_streams::TestDriver;
use wellhead_streams::ops::Functions;
use wellhead_streams::sql;

const STREAMS: &str = "
    CREATE STREAM s (k string, n int, at timestamp) WITH (timestamp = 'at');
    CREATE STREAM \"shop.orders\" (n int);
    CREATE STREAM c (k string, o int METADATA FROM 'offset', n int,
        t AS to_timestamp_millis(n * 1000), WATERMARK FOR t AS t);
    CREATE VIEW v AS SELECT k, n * 10 AS n, -- a comment
        at FROM s WHERE k <> 'it''s' EMIT CHANGES;
    CREATE STREAM u (k string, n int, at timestamp) WITH (timestamp = 'at');";
const ROWS: [(&str, &str, i64, i64); 5] = [
    ("s", "a", 1, 1000),
    ("s", "b", 2, 2000),
    ("s", "a", 3, 9500),
    ("u", "a", 7, 10_200),
    ("u", "b", 8, 50_000),
];

/// Lines of `statement | continuous | one-off`. A result is rows of values, or `!` and a part of
/// the error; the one-off result is omitted where it is the same.
const CASES: &str = include_str!("clauses.txt");

#[test]
fn a_clause_is_honoured_or_refused_by_name() {
    let mut one_off = Session::open();
    one_off.is(STREAMS, &[]);
    for (topic, k, n, at) in ROWS {
        one_off.insert(topic, &[&format!("{k},{n},{at}")]);
    }
    one_off.insert("c", &["a,5"]);
    let mut wrong = Vec::new();
    for line in CASES.replace("\n  ", " ").lines().filter(|l| !l.is_empty() && !l.starts_with('#'))
    {
        let case: Vec<&str> = line.split(" | ").collect();
        for (engine, got, want) in [
            ("continuous", continuous(case[0]), case[1]),
            ("one-off", one_off.run(case[0]), case[case.len() - 1]),
        ] {
            let got = got.map(|rows| values(&rows));
            let right = match (&got, want.strip_prefix('!')) {
                // The position quotes the statement, which does not count as naming the clause.
                (Err(e), Some(part)) => e.split("(line ").next().is_some_and(|e| e.contains(part)),
                (got, _) => got.as_deref() == Ok(want),
            };
            if !right {
                wrong.push(format!("{}\n  {engine}: {got:?}, expected {want}", case[0]));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The final rows of the statement as a continuous query.
fn continuous(select: &str) -> Result<Vec<String>, String> {
    let mut session = sql::Session::new();
    let is_table = session.clone().run(&format!("{STREAMS} CREATE TABLE out AS {select}")).is_ok();
    let script = format!("{STREAMS} CREATE STREAM out AS {select}");
    session.run(&script).map_err(|e| e.message().to_owned())?;
    session.run("SELECT * FROM s; SELECT * FROM u; SELECT * FROM c").expect("all topics are read");
    let mut driver = TestDriver::new(session.plan(), Functions::default()).expect("a driver");
    for (topic, k, n, at) in ROWS {
        let value = format!(r#"{{"k":"{k}","n":{n},"at":{at}}}"#);
        driver.pipe(topic, None, Some(value.as_bytes()), at).expect("it is processed");
    }
    driver.pipe("c", None, Some(br#"{"k":"a","n":5}"#), 0).expect("it is processed");
    driver.advance_time(1_000_000).expect("windows close");
    let mut records = driver.read_all("out");
    if is_table {
        let mut keys = std::collections::HashSet::new();
        records.reverse();
        records.retain(|r| keys.insert(r.key.clone()));
    }
    Ok(records.into_iter().filter_map(|r| String::from_utf8(r.value?).ok()).collect())
}

/// Flat JSON objects as sorted rows: `a,1 b,2`.
fn values(rows: &[String]) -> String {
    let row = |json: &String| {
        let members = json.trim_matches(['{', '}']).split(',');
        let values = members.filter_map(|m| Some(m.split_once(':')?.1.trim_matches('"')));
        values.collect::<Vec<_>>().join(",")
    };
    let mut rows: Vec<String> = rows.iter().map(row).collect();
    rows.sort();
    rows.join(" ")
}
