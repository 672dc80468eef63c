//! Tests of user-defined scalar functions in SQL.

use crate::build::Builder;
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Int64Array, StringArray};
use serde_json::{Value, json};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_streams_engine::driver::TestDriver;
use wellhead_streams_engine::ops::Functions;

const SOURCE: &str = "CREATE STREAM s (n int, l int[], t string)";

fn builder() -> Builder {
    let b = Builder::new();
    b.declare_function("Scale", &[Type::Int], Type::Int).unwrap();
    b.sql(SOURCE).unwrap();
    b
}

fn times(factor: i64) -> Functions {
    Functions::default().with_scalar("Scale", move |args, _| {
        Ok(Arc::new(args[0].as_primitive::<Int64Type>().unary::<_, Int64Type>(|n| n * factor)))
    })
}

fn start(select: &str, functions: Functions) -> Result<TestDriver> {
    let b = builder();
    b.sql(&format!("CREATE STREAM out AS SELECT {select}"))?;
    TestDriver::new(&b.plan()?, functions)
}

fn result(d: &mut TestDriver) -> Result<Value> {
    d.pipe_batch("s", 0, &[(None, Some(br#"{"n":3,"l":[1,null],"t":"a"}"#), 0)])?;
    let value = d.read_all("out").pop().unwrap().value.unwrap();
    Ok(serde_json::from_slice::<Value>(&value).unwrap()["x"].take())
}

#[test]
fn functions_work_in_every_clause() {
    for (select, expected) in [
        ("SCALE(scale(n)) + scale(1) AS x FROM s WHERE scale(n) = 6", json!(14)),
        ("transform(l, e -> scale(e)) AS x FROM s", json!([2, null])),
        ("scale(sum(scale(n))) AS x FROM s GROUP BY scale(n), SESSION('1s')", json!(12)),
        ("sum(DISTINCT scale(n)) AS x FROM s GROUP BY t", json!(6)),
    ] {
        assert_eq!(result(&mut start(select, times(2)).unwrap()), Ok(expected), "{select}");
    }
}

#[test]
fn arguments_have_the_types_of_postgres() {
    for (ty, argument, expected) in [
        (Type::Int, "n / 2", json!(1)),
        (Type::Int, "l[1]", json!(1)),
        (Type::Int, "'7'", json!(7)),
        (Type::Float, "n / 2.0", json!(1.5)),
        (Type::Timestamp, "to_timestamp(n)", json!(3000)),
        (Type::Timestamp, "_timestamp + INTERVAL '1 second'", json!(1000)),
        (Type::Timestamp, "_timestamp AT TIME ZONE 'Asia/Tokyo'", json!(9 * 3_600_000)),
        (Type::Timestamp, "TIMESTAMP '1970-01-01 00:00:01.0025'", json!(1002)),
    ] {
        let b = builder();
        b.declare_function("same", std::slice::from_ref(&ty), ty.clone()).unwrap();
        b.sql(&format!("CREATE STREAM out AS SELECT same({argument}) AS x FROM s")).unwrap();
        let functions = Functions::default().with_scalar("same", |args, _| Ok(args[0].clone()));
        let mut driver = TestDriver::new(&b.plan().unwrap(), functions).unwrap();
        assert_eq!(result(&mut driver), Ok(expected), "{argument}");
    }
    // The result takes part in integer division.
    assert_eq!(result(&mut start("scale(n) / 4 AS x FROM s", times(2)).unwrap()), Ok(json!(1)));
}

#[test]
fn applications_do_not_share_functions() {
    let drivers = [2, 10].map(|factor| start("scale(n) AS x FROM s", times(factor)).unwrap());
    assert_eq!(drivers.map(|mut d| result(&mut d).unwrap()), [json!(6), json!(30)]);
    let other = Builder::new().sql(&format!("{SOURCE}; SELECT scale(n) FROM s"));
    assert!(other.err().unwrap().message().contains("there is no function scale"));
}

#[test]
fn mistakes_name_the_function() {
    let none = Functions::default;
    for (call, functions, message) in [
        ("scale(n, n)", times(2), "takes 1 argument(s), not 2 (line 1"),
        ("scale(t)", times(2), "int is required"),
        ("scale(1.5)", times(2), "int is required"),
        ("scale(n)", none(), "has no implementation"),
        ("scale(n)", none().with_scalar("Scale", |_, _| Err("no rate".into())), "failed: no rate"),
        ("scale(n)", none().with_scalar("Scale", |_, _| panic!("bug")), "panicked: bug"),
        (
            "scale(n)",
            none().with_scalar("Scale", |_, _| Ok(Arc::new(Int64Array::from(vec![1, 2])))),
            "returned 2 values for 1 rows",
        ),
        (
            "scale(n)",
            none().with_scalar("Scale", |_, _| Ok(Arc::new(StringArray::from(vec!["x"])))),
            "returned a column",
        ),
    ] {
        let run = start(&format!("{call} AS x FROM s"), functions).and_then(|mut d| result(&mut d));
        let error = run.unwrap_err();
        assert!(error.message().contains(message) && error.message().contains("Scale"), "{error}");
    }
    for name in ["UPPER", "avg", "now", "lag", "scale", "", "a b", "_lambda"] {
        assert!(builder().declare_function(name, &[], Type::Int).is_err(), "{name}");
    }
}
