//! What is particular to the SQL of an application, in which every query is continuous.

use crate::nested_tests::{driver, run, values};
use crate::{QueryResult, Session};
use serde_json::json;

const SOURCES: &str = "CREATE STREAM t (n int, at timestamp); CREATE STREAM copy (n int);";

fn session(text: &str) -> wellhead_base::Result<Session> {
    let mut session = Session::new();
    session.run(&format!("{SOURCES} {text}"))?;
    Ok(session)
}

#[test]
fn expressions_and_column_names_are_those_of_postgres() {
    let sql = "CREATE STREAM t (n int, l int[]);
               CREATE STREAM out AS SELECT n / 2, l[1], abs(n) FROM t";
    assert_eq!(run(sql, &[r#"{"n":7,"l":[4,5]}"#]), json!([{"?column?": 3, "l": 4, "abs": 7}]));
}

#[test]
fn a_named_query_has_the_plan_of_its_insert() {
    let insert = "INSERT INTO copy SELECT n FROM t";
    for create in ["CREATE QUERY q AS", "CREATE OR REPLACE QUERY q AS"] {
        let named = session(&format!("{create} {insert}")).unwrap();
        assert_eq!(named.plan(), session(insert).unwrap().plan());
    }
}

#[test]
fn declared_timestamps_have_milliseconds() {
    let create = "CREATE STREAM t (a timestamp, b timestamptz, l timestamp[])";
    let described = Session::new().run(&format!("{create}; DESCRIBE t")).unwrap();
    let types = [("a", "timestamp"), ("b", "timestamp"), ("l", "list<timestamp>")];
    assert_eq!(described[1], QueryResult::Rows(types.map(|(a, b)| (a.into(), b.into())).into()));

    let sql = format!("{create}; CREATE STREAM out AS SELECT a + INTERVAL '1s' AS a, b, l FROM t");
    let record = r#"{"a":5,"b":"1970-01-01T00:00:01.002Z","l":[7]}"#;
    assert_eq!(run(&sql, &[record]), json!([{"a": 1005, "b": 1002, "l": [7]}]));
}

#[test]
fn avg_is_exact_and_float_avg_is_a_float() {
    let sql = "CREATE STREAM t (n bigint);
        CREATE TABLE out AS SELECT avg(n) = 9007199254740993 AS is_exact, float_avg(n) AS x FROM t";
    let rows = run(sql, &[r#"{"n":9007199254740992}"#, r#"{"n":9007199254740994}"#]);
    let expected = json!({"is_exact": true, "x": 9_007_199_254_740_992.0});
    assert_eq!(rows.as_array().unwrap().last(), Some(&expected));
}

#[test]
fn now_is_the_time_at_which_a_row_arrives() {
    let select = "SELECT n, now() AS seen FROM t WHERE at > now() - INTERVAL '1s'";
    assert!(!session(select).unwrap().plan().to_json().contains("clock_filter"));

    let mut d = driver(&format!("{SOURCES} CREATE STREAM out AS {select}"));
    for (n, elapsed_ms) in [(1, 5000), (2, 500), (3, 1000)] {
        d.advance_wall(elapsed_ms).unwrap();
        d.pipe("t", None, Some(format!(r#"{{"n":{n},"at":5000}}"#).as_bytes()), 1).unwrap();
    }
    assert_eq!(values(&mut d), json!([{"n": 1, "seen": 5000}, {"n": 2, "seen": 5500}]));
}

#[test]
fn what_needs_a_connection_says_so() {
    for (text, part) in [
        (
            "CREATE TABLE r AS SELECT count(*) FROM t WHERE at > now()",
            "only a stored view can compare with now()",
        ),
        (
            "CREATE MATERIALIZED VIEW r AS SELECT n FROM t WHERE at > now()",
            "only a stored view can compare with now()",
        ),
        (
            "SELECT n FROM t GROUP BY n HAVING max(at) < now() - INTERVAL '1 minute'",
            "create a materialized view through a connection",
        ),
        (
            "CREATE QUERY q WITH (memory = '1 MiB') AS INSERT INTO copy SELECT n FROM t",
            "an option of CREATE QUERY is only supported on a connection",
        ),
        (
            "CREATE STREAM d (n int DEFAULT 1); INSERT INTO d SELECT n FROM t",
            "would bypass the defaults and constraints of d",
        ),
    ] {
        let error = session(text).err().expect(text);
        assert!(error.message().contains(part), "{text}: {error}");
    }
}
