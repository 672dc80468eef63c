//! Name resolution and parameters, on a connection and in stored queries.

use super::*;
use serde_json::json;

#[test]
fn a_declaration_hides_the_catalog_which_hides_a_topic() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let describe = |script| user.run(script).message;
    user.write("t", &json!({ "a": 1, "b": 2, "c": 3 }));
    assert_eq!(user.select("SELECT * FROM T"), json!([{ "a": 1, "b": 2, "c": 3 }]));
    assert!(describe("DESCRIBE t").contains("stream t is inferred from all"));

    user.run("CREATE STREAM t (b int); CREATE VIEW v AS SELECT b + 1 AS x FROM t");
    assert_eq!(user.select("SELECT * FROM v"), json!([{ "x": 3 }]));
    assert!(describe("DESCRIBE t").contains("the cluster's catalog"));

    assert_eq!(
        user.select("CREATE TEMPORARY STREAM t (c int); SELECT * FROM t"),
        json!([{ "c": 3 }])
    );
    assert!(describe("CREATE TEMPORARY STREAM t (c int); DESCRIBE t").contains("is temporary"));
    user.refused("CREATE TEMPORARY STREAM t (b float); SELECT * FROM v", "your own t hides");

    user.run(&format!("{ORDERS} {TOTALS}"));
    user.order("tea", 1);
    user.order("tea", 2);
    user.run("DROP TABLE totals KEEP TOPIC");
    assert_eq!(user.select("SELECT item, n FROM totals"), json!([{ "item": "tea", "n": 3 }]));
    assert!(describe("DESCRIBE totals").contains("table totals is stored with the topic"));
}

#[test]
fn a_stored_query_replays_a_record_that_its_inferred_schema_cannot_hold() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let create = "CREATE OR REPLACE STREAM dear AS SELECT price > 9 AS is_dear FROM prices";
    user.write("prices", &json!({ "price": 9 }));
    user.run(create);
    user.client.catch_up(TIMEOUT).unwrap();
    user.write("prices", &json!({ "price": 9.5 }));
    user.await_state("dear", "running", "offset 1");
    until("the dead letter", || user.query("dear")["dead_letters"] == 1);
    user.run(create);
    user.run("REPLAY dear");
    until("the replay", || user.values("dear").len() == 2);
    assert_eq!(
        user.select("SELECT * FROM dear"),
        json!([{ "is_dear": false }, { "is_dear": true }])
    );
}

#[test]
fn parameters_stay_values() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let text = "it's \\'; -- ? $1\n''é";
    user.write("t", &json!({ "n": 5, "s": text }));
    let execute =
        |script: &str, values| user.execute_with(script, &Parameters::from_json(&values)?);
    for (expression, parameters, expected) in [
        ("s = ?", json!([text]), json!(true)),
        ("n-?", json!([-1]), json!(6)),
        ("$2 || '$1?' || $1 /* ? */", json!(["a", "b"]), json!("b$1?a")),
        ("n IN $all", json!({ "all": [4, 5] }), json!(true)),
        ("n IN $all", json!({ "all": [] }), json!(false)),
        ("s IS DISTINCT FROM ?", json!([null]), json!(true)),
        ("substring(s FROM ? FOR ?)", json!([1, 2]), json!("it")),
        ("?", json!([i64::MIN]), json!(i64::MIN)),
        ("n * ?", json!([0.5]), json!(2.5)),
        ("n * ?", json!([{ "decimal": "0.10" }]), json!(0.5)),
        ("day(? + ?)", json!([{ "date": "2024-03-30" }, { "interval": "1 day" }]), json!(31)),
    ] {
        let found =
            execute(&format!("SELECT {expression} AS x FROM t"), parameters).expect(expression);
        assert_eq!(json_rows(&found.chunks), json!([{ "x": expected }]), "{expression}");
    }
    for (script, parameters, error) in [
        ("SELECT * FROM ?", json!(["t"]), "cannot be a name or a file (line 1, column 15)"),
        ("SELECT * FROM t a JOIN t b ON true, (?)", json!(["t"]), "cannot be a name"),
        ("SELECT n AS ? FROM t", json!(["x"]), "cannot be a name"),
        ("SELECT s, count(*) FROM t GROUP BY ?", json!([1]), "neither grouped by"),
        ("SELECT $a FROM t", json!({}), "$a has no value (line 1, column 8)"),
        ("SELECT ? FROM t", json!([1, 2]), "$2 has a value, but no placeholder"),
        ("SELECT ?, $1 FROM t", json!([1]), "cannot mix"),
        ("SELECT ? FROM t", json!([{ "int": "1 OR 1" }]), "not a valid int"),
        ("SELECT ? AS a, nope FROM t", json!([text]), "(line 1, column 16"),
    ] {
        let found = execute(script, parameters).expect_err(script);
        assert!(found.message().contains(error), "{script}: {found}");
    }
}
