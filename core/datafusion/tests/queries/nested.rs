//! Nested types, the order of JSON, Debezium and input warnings in one-off queries.

use crate::common::one_off;
use crate::common::{Session, WAIT};
use wellhead_client::ProducerRecord;

fn send<'a>(s: &Session, records: impl Iterator<Item = (&'a str, &'a str)>) {
    for (key, value) in records {
        let key = Some(key.as_bytes()).filter(|k| !k.is_empty());
        let record =
            ProducerRecord { key, value: Some(value.as_bytes()), ..ProducerRecord::to("t") };
        s.producer.send(&record).expect("it is sent");
    }
    assert_eq!(s.producer.flush(WAIT), 0);
}

/// The values of the column `x`, separated by spaces, or the error.
fn xs(s: &mut Session, sql: &str) -> String {
    let value = |row: &String| row["{\"x\":".len()..row.len() - 1].to_owned();
    s.run(sql).map_or_else(|e| e, |rows| rows.iter().map(value).collect::<Vec<_>>().join(" "))
}

const ROWS: &str = r#"{"id":1,"o":{"p":9,"r":10,"l":[{"n":1}],"m":{"a":1}},"u":[1,[2]]}
{"id":2,"o":{"p":100,"r":20,"l":[],"m":{}},"u":[3]}
{"id":3,"o":{"p":10,"r":9,"l":[{"n":2},{"n":3}],"m":{"a":2}},"u":[]}
{"id":4,"o":{"p":null,"r":5,"l":null,"m":null},"u":[]}"#;
const STRUCT: &str = "struct<p: int, r: json, l: list<struct<n: int>>, m: map<string, int>>";

#[test]
fn members_of_json_and_of_structs_give_the_same_answers() {
    let (mut s, dir) = (Session::open(), tempfile::tempdir().unwrap());
    std::fs::write(dir.path().join("t.jsonl"), ROWS).unwrap();
    let [file, parquet] = ["jsonl", "parquet"].map(|e| format!("'{}/t.{e}'", dir.path().display()));
    s.is(&format!("CREATE STREAM t (id int, o {STRUCT}) WITH (partitions = 1)"), &[]);
    send(&s, ROWS.lines().map(|row| ("", row)));
    s.run(&format!("COPY (SELECT * FROM t) TO {parquet}")).unwrap();
    let declared = format!("{file} WITH (type = 'o={STRUCT}')");
    let cast = format!("(SELECT id, CAST(o AS {STRUCT}) AS o FROM {file})");

    let mut wrong = Vec::new();
    for from in [&file, &declared, &cast, &parquet, "t"] {
        // As in PostgreSQL, an array of JSON starts at 0.
        let first = if from == file { "0" } else { "1" };
        for (sql, want) in [
            ("max(o.p) x FROM @", "100"),
            ("min(o.p) x FROM @ HAVING max(o.r) > 10", "9"),
            ("max(o.r) x FROM @ GROUP BY id % 2 ORDER BY x DESC LIMIT 2", "20 10"),
            ("sum(o.p) + avg(o.r) x FROM @", "130.0"),
            ("count(DISTINCT id % 2) + count(*) x FROM @", "6"),
            ("count(DISTINCT id) + count(*) + max(o.r) x FROM @", "28.0"),
            ("median(o.r) x FROM @", "9.5"),
            ("o.p x FROM @ ORDER BY o.p", "9 10 100 null"),
            ("DISTINCT o.r x FROM @ ORDER BY 1", "5 9 10 20"),
            ("id x FROM @ WHERE o.p > o.r ORDER BY id", "2 3"),
            ("id x FROM @ WHERE o.r IN (9.0, 1e1) ORDER BY id", "1 3"),
            ("rank() OVER (ORDER BY o.r) x FROM @ ORDER BY id", "3 4 2 1"),
            ("max(o.r) OVER (ORDER BY id ROWS 1 PRECEDING) x FROM @ ORDER BY id", "10 20 20 9"),
            ("array_agg(id ORDER BY o.r) x FROM @", "[4,3,1,2]"),
            ("max(CASE WHEN id > 1 THEN o.r END) x FROM @", "20"),
            ("first_value(o.r ORDER BY id) x FROM @", "10"),
            ("sum(CASE id WHEN 1 THEN o.p ELSE 0.5 END) x FROM @", "10.5"),
            ("CASE WHEN id = 1 THEN o.p END x FROM @ GROUP BY 1 ORDER BY 1", "9 null"),
            ("array_agg(o.r ORDER BY o.r DESC) x FROM @", "[20,10,9,5]"),
            ("array_agg(o.r) x FROM @ GROUP BY id ORDER BY id", "[10] [20] [9] [5]"),
            ("lag(o.r) OVER (ORDER BY id) x FROM @ ORDER BY x", "9 10 20 null"),
            ("id x FROM @ WHERE o.r >= (SELECT max(o.r) FROM @)", "2"),
            ("max(r) x FROM (SELECT o.r r FROM @ UNION ALL SELECT o.r FROM @)", "20"),
            ("o.l[#].n x FROM @ ORDER BY id", "1 null 2 null"),
            ("o.m['a'] x FROM @ ORDER BY id", "1 null 2 null"),
            ("o x FROM @ WHERE o.m.a = 1", r#"{"p":9,"r":10,"l":[{"n":1}],"m":{"a":1}}"#),
        ] {
            let sql = format!("SELECT {}", sql.replace('#', first).replace('@', from));
            let got = xs(&mut s, &sql);
            wrong.extend((got != want).then(|| format!("{sql}: {got}")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    assert_eq!(xs(&mut s, &format!("SELECT u x FROM {file}")), "[1,[2]] [3] [] []");
    assert_eq!(xs(&mut s, &format!("SELECT unnest(u) x FROM {file}")), "1 [2] 3");
    assert_eq!(xs(&mut s, "SELECT sum(e.n) x FROM (SELECT unnest(o.l) e FROM t)"), "6");
}

#[test]
fn a_debezium_table_has_the_current_rows() {
    let mut s = Session::open();
    s.is(
        "CREATE TABLE t (id int KEY, price decimal(10,2))
         WITH (format = 'debezium_json', partitions = 1)",
        &[],
    );
    let events = include_str!("../../../formats/vectors/debezium/orders.tsv");
    send(
        &s,
        events.lines().filter_map(|line| line.split('\t').zip(line.split('\t').skip(1)).next()),
    );
    let rows = s.run("SELECT * FROM t ORDER BY id").unwrap();
    assert_eq!(rows[..2], [r#"{"id":1,"price":20.50}"#, r#"{"id":4,"price":100.00}"#]);
    assert!(rows[2].contains("truncated"), "{rows:?}");
    s.is("SELECT count(*) n FROM t WHERE id IN (2, 4)", &[r#"{"n":1}"#]);
}

#[test]
fn a_misspelt_column_and_seconds_give_warnings() {
    let mut s = Session::open();
    s.is("CREATE STREAM t (usrId int, at timestamp) WITH (timestamp = 'at')", &[]);
    send(&s, [("", r#"{"userId":1,"at":1700000000}"#)].into_iter());
    let q = one_off("SELECT * FROM t").unwrap();
    let mut answer = s.engine.execute(&q, &s.catalog).unwrap();
    while answer.next(&q, || true).unwrap().is_some() {}
    let warnings = answer.warnings().lines();
    assert!(warnings[0].contains("in seconds") && warnings[1].contains("userId"), "{warnings:?}");
    s.is("CREATE STREAM fixed (at timestamp) WITH (topic = 't', timestamp_unit = 'at=s')", &[]);
    assert_eq!(xs(&mut s, "SELECT year(at) x FROM fixed"), "2023");
    let far = "at < '9999-12-31' AND at NOT IN ('0001-01-01', '9999-12-31')";
    assert_eq!(xs(&mut s, &format!("SELECT count(*) x FROM fixed WHERE {far}")), "1");
}
