//! SQL columns on the engine's keyed rows: join keys, re-keying, record metadata and INSERT INTO.

use super::{Session, run_json};
use crate::parse_one;
use crate::plan::{NodeOp, Plan};
use serde_json::Value;
use std::collections::{BTreeSet, HashSet};
use wellhead_streams_engine::driver::TestDriver;
use wellhead_streams_engine::ops::Functions;

const SOURCES: &str = "
    CREATE STREAM orders (id string KEY, customer string, n int);
    CREATE TABLE open (id string KEY, customer string, n int);
    CREATE STREAM payments (pid string KEY, id string, amount int);
    CREATE TABLE paid (id string KEY, amount int);
    CREATE TABLE customers (cid string KEY, name string);
    CREATE GLOBAL TABLE people (cid string KEY, name string);";

const LOOKUP: &str = "FOR SYSTEM_TIME AS OF PROCTIME()";

/// Customer c2 has only null values, customer c3 does not exist, and neither does order o9.
const RECORDS: [(&str, &str, &str); 10] = [
    ("customers people", "c1", r#"{"name":"old"}"#),
    ("customers people", "c2", "{}"),
    ("customers people", "c1", r#"{"name":"Ann"}"#),
    ("orders open", "o1", r#"{"customer":"c1","n":1}"#),
    ("orders open", "o2", r#"{"customer":"c2","n":2}"#),
    ("orders open", "o3", r#"{"customer":"c3","n":3}"#),
    ("payments", "p1", r#"{"id":"o1"}"#),
    ("payments", "p2", r#"{"id":"o9","amount":9}"#),
    ("paid", "o1", "{}"),
    ("paid", "o9", r#"{"amount":9}"#),
];

fn session(text: &str) -> Session {
    let mut s = Session::new();
    s.run(&format!("{SOURCES} {text}")).unwrap_or_else(|e| panic!("{text}: {}", e.message()));
    s
}

fn refusal(text: &str) -> String {
    session("").run(text).expect_err(text).message().to_owned()
}

fn driven(s: &Session) -> TestDriver {
    let mut d = TestDriver::new(s.plan(), Functions::default()).unwrap();
    for (time, (topics, key, value)) in (1..).zip(RECORDS) {
        for topic in topics.split(' ') {
            if s.plan().nodes.iter().any(|n| matches!(&n.op, NodeOp::Source(s) if s.topic == topic))
            {
                d.pipe(topic, Some(key.as_bytes()), Some(value.as_bytes()), time).unwrap();
            }
        }
    }
    d.advance_time(1_000_000).unwrap();
    d
}

/// Compares some columns of the last row of each key of the topic `out`.
#[track_caller]
fn script_gives(script: &str, columns: &str, want: &str) {
    let mut keys = HashSet::new();
    let records = driven(&session(script)).read_all("out").into_iter().rev();
    let row = |json: Vec<u8>| {
        let row: Value = serde_json::from_slice(&json).unwrap();
        let cell =
            |c| row.get(c).unwrap_or_else(|| panic!("{script}: no {c} in {row}")).to_string();
        columns.split(',').map(cell).collect::<Vec<_>>().join(",").replace('"', "")
    };
    let mut rows: Vec<String> =
        records.filter(|r| keys.insert(r.key.clone())).filter_map(|r| r.value).map(row).collect();
    rows.sort();
    assert_eq!(rows.join(" "), want, "{script}");
}

#[track_caller]
fn gives(select: &str, columns: &str, want: &str) {
    script_gives(&format!("CREATE MATERIALIZED VIEW out AS {select}"), columns, want);
}

#[test]
fn the_key_of_a_missing_table_row_is_null() {
    for join in [
        &format!("orders o LEFT JOIN customers {LOOKUP} c"),
        "orders o LEFT JOIN customers c GRACE '1s'",
        "orders o LEFT JOIN people c",
        "open o LEFT JOIN customers c",
    ] {
        for on in ["o.customer = c.cid", "cid = customer", "lower(customer) = cid"] {
            let from = format!("FROM {join} ON {on}");
            gives(&format!("SELECT o.id, c.cid {from}"), "id,cid", "o1,c1 o2,c2 o3,null");
            gives(&format!("SELECT id {from} WHERE cid IS NULL"), "id", "o3");
            gives(&format!("SELECT count(c.cid) AS found {from}"), "found", "2");
        }
    }
}

#[test]
fn either_key_of_a_full_join_may_be_null() {
    for (left, right) in [("orders", "payments p WITHIN '1s'"), ("open", "paid p")] {
        let from = format!("FROM {left} o FULL JOIN {right} ON o.id = p.id");
        gives(&format!("SELECT o.id, p.id {from}"), "id,p_id", "null,o9 o1,o1 o2,null o3,null");
        gives(&format!("SELECT o.* {from} WHERE o.id IS NULL"), "id,n", "null,null");
        for merged in ["*", "id", "coalesce(p.id, o.id) AS id"] {
            gives(&format!("SELECT {merged} {from}"), "id", "o1 o2 o3 o9");
        }
        let from = from.replace("FULL", "LEFT");
        gives(&format!("SELECT o.id {from} WHERE p.id IS NULL"), "id", "o2 o3");
    }
    let mut s = session("CREATE TABLE t AS SELECT o.id FROM open o FULL JOIN paid USING (id)");
    let node = s.node("t").unwrap().0;
    let table = driven(&s).table(node).unwrap();
    assert_eq!((table.len(), table.column("id").unwrap().null_count()), (4, 1));
}

#[test]
fn a_missing_key_matches_nothing_in_the_next_join() {
    let from = "FROM open o LEFT JOIN paid p ON o.id = p.id JOIN open again ON p.id = again.id";
    gives(&format!("SELECT o.id, again.n AS m {from}"), "id,m", "o1,1");
}

#[test]
fn a_new_key_keeps_the_old_one_as_a_column() {
    let from = format!("FROM orders o JOIN customers {LOOKUP} c ON o.customer = c.cid");
    gives(&format!("SELECT * {from}"), "id,customer,cid,name", "o1,c1,c1,Ann o2,c2,c2,null");
    gives(&format!("SELECT c.cid, o.customer {from}"), "cid,customer", "c1,c1 c2,c2");
    gives(&format!("SELECT sum(n) AS s {from} GROUP BY o.id"), "id,s", "o1,1 o2,2");
    gives(
        &format!(
            "SELECT o.id, customer, cid, pid {from} JOIN payments p WITHIN '1s' ON o.id = p.id"
        ),
        "id,customer,cid,pid",
        "o1,c1,c1,p1",
    );
    gives(
        &format!(
            "SELECT * FROM payments p JOIN open {LOOKUP} o ON replace(pid, 'p', 'o') = o.id
             LEFT JOIN paid {LOOKUP} x ON o.id = x.id"
        ),
        "pid,id,o_id",
        "p1,o1,o1 p2,o9,o2",
    );
    // The new key takes the name of another column.
    gives(
        &format!(
            "SELECT p.id, o.id FROM payments p JOIN open {LOOKUP} o
             ON replace(pid, 'p', 'o') = o.id"
        ),
        "id,o_id",
        "o1,o1 o9,o2",
    );
    for from in ["orders", "open"] {
        gives(
            &format!("SELECT n % 2 AS odd, max(id) AS id FROM {from} GROUP BY 1"),
            "odd,id",
            "0,o2 1,o3",
        );
        gives(
            &format!("SELECT left(id, 1) AS id, min(id) AS m FROM {from} GROUP BY 1"),
            "id,m",
            "o,o1",
        );
    }
}

#[test]
fn record_metadata_survives_tables_and_joins() {
    gives("SELECT _offset AS o, _partition AS p FROM customers", "cid,o,p", "c1,2,0 c2,1,0");
    gives("SELECT * FROM customers WHERE _offset < 2", "cid", "c2");
    gives("SELECT sum(_offset) AS s FROM customers", "s", "3");
    gives("SELECT max(_offset) AS m FROM orders GROUP BY _topic", "m", "2");
    gives(
        &format!(
            "SELECT _offset AS a, c._offset AS b FROM orders JOIN customers {LOOKUP} c
             ON customer = cid"
        ),
        "a,b",
        "0,2 1,1",
    );
    gives(
        "SELECT _topic AS t, p._timestamp - o._timestamp AS lag FROM orders o JOIN payments p \
         WITHIN '1s' USING (id)",
        "t,lag",
        "orders,00:00:00.003",
    );
    let global = "SELECT c._offset FROM orders JOIN people c ON customer = cid";
    assert!(refusal(global).contains("_offset is not supported for the global table c"));
    let computed = "CREATE TABLE t AS SELECT count(*) FROM orders; SELECT _offset FROM t";
    assert!(refusal(computed).contains("t has no _offset"));
}

#[test]
fn sides_with_different_key_formats_are_joined() {
    for left in ["orders", "open"] {
        let s = session(&format!(
            "CREATE TABLE notes (id string KEY, note int) WITH (key_format = 'json');
             CREATE STREAM out AS SELECT note FROM {left} JOIN notes USING (id)"
        ));
        let mut d = TestDriver::new(s.plan(), Functions::default()).unwrap();
        d.pipe("notes", Some(br#"{"id":"o1"}"#), Some(br#"{"note":7}"#), 1).unwrap();
        d.pipe(left, Some(b"o1"), Some(b"{}"), 2).unwrap();
        assert_eq!(d.read("out").unwrap().value.unwrap(), br#"{"id":"o1","note":7}"#);
    }
}

#[test]
fn queries_see_inserted_rows() {
    let create = "CREATE STREAM sales AS SELECT id, n FROM orders;";
    let insert = "INSERT INTO sales SELECT id, 10 AS n FROM payments;";
    let total = "CREATE TABLE out AS SELECT id, sum(n) AS s FROM sales GROUP BY id;";
    script_gives(&[create, insert, total].concat(), "id,s", "o1,11 o2,2 o3,3 o9,10");
    let too_late = "put INSERT INTO before every query that reads sales";
    assert!(refusal(&[create, total, insert].concat()).contains(too_late));
    assert!(refusal(&format!("{create} INSERT INTO sales SELECT * FROM sales")).contains(too_late));
    // The bindings keep the catalog as JSON between calls.
    let ran = run_json(&Plan::default().to_json(), "", &[SOURCES, create, total].concat()).unwrap();
    let ran: Value = serde_json::from_str(&ran).unwrap();
    let e = run_json(&ran["plan"].to_string(), &ran["catalog"].to_string(), insert).unwrap_err();
    assert!(e.message().contains(too_late), "{}", e.message());
}

#[test]
fn a_derived_stream_inherits_grace_and_event_time() {
    let mut s = session(
        "CREATE STREAM a (at timestamp) WITH (timestamp = 'at', grace = '5s');
         CREATE STREAM b AS SELECT at AS seen FROM a",
    );
    let count = "CREATE TABLE out AS SELECT count(*) AS n FROM b GROUP BY TUMBLE(seen, '1s')";
    // On a connection, each query is a plan of its own.
    let mut stored = s.catalog().clone();
    stored.detach();
    let mut plan = Plan::default();
    stored.execute(&mut plan, &parse_one(count).unwrap()).unwrap();
    assert!(plan.nodes.iter().any(|n| matches!(&n.op, NodeOp::Aggregate(a) if a.grace_ms == 5000)));
    s.run(count).unwrap();
    let mut d = TestDriver::new(s.plan(), Functions::default()).unwrap();
    for at in [4000, 500] {
        d.pipe("a", None, Some(format!(r#"{{"at":{at}}}"#).as_bytes()), 0).unwrap();
    }
    assert_eq!(d.read_all("out").len(), 2);
}

/// The first word and the statement of each line.
fn pinned(file: &str) -> Vec<(String, String)> {
    let text = file.replace("\n  ", " ");
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| line.split_once(' ').unwrap()).map(|(a, b)| (a.into(), b.into())).collect()
}

/// The hashes include the tags and markers, by which instances recognize the same topology.
#[test]
fn statements_keep_their_released_plans() {
    let mut changed = Vec::new();
    for (hash, text) in pinned(include_str!("../../streams/vectors/released_plans.txt")) {
        let plan = session(&text).plan().clone();
        let got = wellhead_base::fnv::hash(&[plan.to_json().as_bytes()]);

        if format!("{got:016x}") != hash {
            changed.push(format!("{got:016x} {text}: {}", plan.to_json()));
        }
        assert_eq!(Plan::from_json(&plan.to_json()).unwrap(), plan, "{text}");
    }
    assert!(changed.is_empty(), "{}", changed.join("\n"));
}

#[test]
fn equivalent_statements_find_the_stores_of_classic_programs() {
    for (names, text) in pinned(include_str!("../../streams/vectors/released_stores.txt")) {
        let plan = session(&text).plan().check().unwrap();
        let stores = plan.nodes.iter().filter_map(|node| node.store.as_ref());
        let found: BTreeSet<&str> = stores.map(|store| &*store.name).collect();
        assert_eq!(found, names.split(',').collect(), "{text}");
    }
}
