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
    b.declare_function("Scaled", &[Type::Int], Type::Int).unwrap();
    b.sql(SOURCE).unwrap();
    b
}

fn times(factor: i64) -> Functions {
    Functions::default().with_scalar("Scaled", move |args, _| {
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
        ("SCALED(scaled(n)) + scaled(1) AS x FROM s WHERE scaled(n) = 6", json!(14)),
        ("transform(l, e -> scaled(e)) AS x FROM s", json!([2, null])),
        ("scaled(sum(scaled(n))) AS x FROM s GROUP BY scaled(n), SESSION('1s')", json!(12)),
        ("sum(DISTINCT scaled(n)) AS x FROM s GROUP BY t", json!(6)),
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
    assert_eq!(result(&mut start("scaled(n) / 4 AS x FROM s", times(2)).unwrap()), Ok(json!(1)));
}

#[test]
fn applications_do_not_share_functions() {
    let drivers = [2, 10].map(|factor| start("scaled(n) AS x FROM s", times(factor)).unwrap());
    assert_eq!(drivers.map(|mut d| result(&mut d).unwrap()), [json!(6), json!(30)]);
    let other = Builder::new().sql(&format!("{SOURCE}; SELECT scaled(n) FROM s"));
    assert!(other.err().unwrap().message().contains("there is no function scaled"));
}

#[test]
fn mistakes_name_the_function() {
    let none = Functions::default;
    for (call, functions, message) in [
        ("scaled(n, n)", times(2), "takes 1 argument(s), not 2 (line 1"),
        ("scaled(t)", times(2), "int is required"),
        ("scaled(1.5)", times(2), "int is required"),
        ("scaled(n)", none(), "has no implementation"),
        (
            "scaled(n)",
            none().with_scalar("Scaled", |_, _| Err("no rate".into())),
            "failed: no rate",
        ),
        ("scaled(n)", none().with_scalar("Scaled", |_, _| panic!("bug")), "panicked: bug"),
        (
            "scaled(n)",
            none().with_scalar("Scaled", |_, _| Ok(Arc::new(Int64Array::from(vec![1, 2])))),
            "returned 2 values for 1 rows",
        ),
        (
            "scaled(n)",
            none().with_scalar("Scaled", |_, _| Ok(Arc::new(StringArray::from(vec!["x"])))),
            "returned a column",
        ),
    ] {
        let run = start(&format!("{call} AS x FROM s"), functions).and_then(|mut d| result(&mut d));
        let error = run.unwrap_err();
        assert!(error.message().contains(message) && error.message().contains("Scaled"), "{error}");
    }
    for name in ["UPPER", "avg", "now", "lag", "scaled", "", "a b", "_lambda"] {
        assert!(builder().declare_function(name, &[], Type::Int).is_err(), "{name}");
    }
}
