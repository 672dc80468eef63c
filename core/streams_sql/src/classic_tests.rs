//! A stored classic view or computed column keeps its meaning in a query that reads it.

use crate::nested_tests::values;
use crate::{Catalog, execute, parse_one};
use serde_json::{Value, json};
use wellhead_streams_engine::driver::TestDriver;
use wellhead_streams_engine::ops::Functions;

/// The classic `CREATE STREAM s (n int, l list<int>, half AS n / 2, head AS l[0])`, as stored.
const STREAM: &str = r#"{
    "entry": {
        "name": "s",
        "source": {
            "topic": "s", "kind": "stream", "key": [], "key_format": "text",
            "fields": [{"name": "n", "type": "int"}, {"name": "l", "type": "list<int>"}],
            "format": "json", "time": null, "idle_after_ms": null, "from_latest": false,
            "strict": false
        },
        "sink": {
            "topic": "s", "format": "json", "key_format": "text", "columns": null, "key": null,
            "partitions": null
        },
        "grace_ms": 0
    },
    "definition": "SELECT \"n\", \"l\", n / 2 AS \"half\", l[0] AS \"head\" FROM \"s\""
}"#;

const VIEWS: [(&str, &str); 2] = [
    ("parts", "SELECT n, l, n / 2, l[1], _timestamp + 5000 AS later FROM s"),
    ("totals", "SELECT sum(n), avg(n) FROM s"),
];

/// The last row of a query over one record.
fn result(select: &str) -> Value {
    let mut catalog = Catalog::new();
    catalog.import(STREAM.parse().unwrap()).unwrap();
    for (name, text) in VIEWS {
        catalog.add_view(name, text).unwrap();
    }
    let create = parse_one(&format!("CREATE MATERIALIZED VIEW out AS {select}")).unwrap();
    let plan = execute(&mut catalog, &create).unwrap().plan;
    let mut driver = TestDriver::new(&plan, Functions::default()).unwrap();
    driver.pipe("s", None, Some(br#"{"n":7,"l":[4,5]}"#), 1).unwrap();
    values(&mut driver).as_array().unwrap().last().unwrap().clone()
}

#[test]
fn a_computed_column_keeps_its_meaning() {
    assert_eq!(
        result("SELECT half, head, n / 2 AS own_half, l[0] AS own_head FROM s"),
        json!({"half": 3.5, "head": 4, "own_half": 3, "own_head": null})
    );
}

#[test]
fn a_view_keeps_its_meaning_and_the_names_of_its_columns() {
    assert_eq!(
        result("SELECT col2, col3, later, n / 2, l[1] FROM parts"),
        json!({"col2": 3.5, "col3": 5, "later": 5001, "?column?": 3, "l": 4})
    );
    assert_eq!(result("SELECT * FROM totals"), json!({"sum_n": 7, "mean_n": 7.0}));
}
