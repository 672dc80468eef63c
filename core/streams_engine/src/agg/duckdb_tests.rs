//! Compares SQL aggregates over a stream and over a changing table with DuckDB's results.

use crate::build::{
    Builder, HasNode, Source, bool_and, bool_or, count, stddev, string_agg, variance,
};
use crate::driver::TestDriver;
use crate::ops::Functions;
use crate::types::Type;
use crate::{Format, Keys};

fn text(d: &mut TestDriver, node: usize) -> String {
    let c = d.find(node, &Keys::all()).unwrap();
    let (mut out, mut ends) = (Vec::new(), Vec::new());
    Format::Json
        .encoder(c.schema.fields())
        .unwrap()
        .encode(&c.columns, &mut out, &mut ends)
        .unwrap();
    String::from_utf8(out).unwrap()
}

#[test]
fn variance_boolean_and_string_aggregates() {
    let columns = || {
        [
            count("n"),
            stddev("stddev", "x"),
            variance("variance", "x"),
            bool_and("all", "x > 1"),
            bool_or("some", "x > 4"),
            string_agg("names", "name", ", "),
        ]
    };
    let b = Builder::new();
    let fields = [("k", Type::String), ("x", Type::Float), ("name", Type::String)];
    let stream = b.stream(Source::json("stream", &fields)).group_by(&["k"]).agg(&columns());
    let table = b
        .table(Source::json("table", &fields).key("id", Type::String))
        .group_by(&["k"])
        .agg(&columns());
    let mut d = TestDriver::new(&b.plan().unwrap(), Functions::default()).unwrap();
    let mut put = |topic: &str, id: &str, x: &str, name: &str| {
        let value = format!(r#"{{"k":"a","x":{x},"name":{name}}}"#);
        d.pipe(topic, Some(id.as_bytes()), Some(value.as_bytes()), 1).unwrap();
    };
    // In the table a wild value stands for a moment where 5 does in the end.
    put("table", "3", "1e200", "\"z\"");
    for (id, x, name) in
        [("1", "2", "\"p\""), ("2", "4", "null"), ("3", "5", "\"q\""), ("4", "null", "\"r\"")]
    {
        put("stream", id, x, name);
        put("table", id, x, name);
    }
    // select count(*), stddev(x), variance(x), bool_and(x > 1), bool_or(x > 4), string_agg(name, ',
    // ')
    let want = r#"{"k":"a","n":4,"stddev":1.5275252316519468,"variance":2.3333333333333335,"all":true,"some":true,"names":"p, q, r"}"#;
    assert_eq!(text(&mut d, stream.node_id()), want);
    assert_eq!(text(&mut d, table.node_id()), want);
}

#[test]
fn sql_aggregate_names() {
    for (sql, ours) in [
        ("AVG", "mean"),
        ("stddev_samp", "stddev"),
        ("var_samp", "variance"),
        ("every", "bool_and"),
        ("string_agg", "string_agg"),
    ] {
        assert_eq!(super::resolve_name(sql), Some(ours));
    }
    assert_eq!(super::resolve_name("kurtosis"), None);
}
