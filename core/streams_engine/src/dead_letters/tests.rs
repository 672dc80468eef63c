//! Odd records in the test driver.

use super::total_dropped;
use super::{SkipList, content_name};
use crate::TestDriver;
use crate::advice::SKIP_ADVICE;
use crate::build::Builder;
use crate::engine::EngineOptions;
use crate::ops::Functions;
use std::collections::BTreeMap;
use wellhead_base::Result;

fn run(strict: bool, query: &str, skipped: &str, values: &[&str]) -> Result<TestDriver> {
    let (builder, mut options) = (Builder::new(), EngineOptions::new("test"));
    builder
        .sql(&format!("CREATE STREAM a (k string KEY, v int) WITH (strict = {strict}); {query}"))?;
    options.rejections.skipped = SkipList::parse(skipped).into();
    let mut driver =
        TestDriver::open(&builder.plan()?, Functions::default(), &BTreeMap::new(), options)?;
    let values: Vec<String> = values.iter().map(|v| format!(r#"{{"v":{v}}}"#)).collect();
    let records: Vec<_> = values.iter().map(|v| (Some(&b"k"[..]), Some(v.as_bytes()), 1)).collect();
    driver.pipe_batch("a", 0, &records).map(|()| driver)
}

#[test]
fn an_unwritable_row_is_counted_and_its_neighbors_are_written() {
    for (query, odd, cause) in [
        ("AS SELECT repeat('x', v) || repeat('y', v) AS x FROM a", "524288", "max.message.bytes"),
        ("WITH (format = 'int32') AS SELECT v FROM a", "9000000000", "9000000000"),
        (
            "WITH (key_format = 'int32') AS SELECT * FROM a PARTITION BY v",
            "9000000000",
            "9000000000",
        ),
    ] {
        let (query, values) = (format!("CREATE STREAM out {query}"), ["1", "2", odd, "510000"]);
        let mut driver = run(false, &query, "", &values).unwrap();
        assert_eq!(
            (driver.read_all("out").len(), total_dropped(&driver.dropped_records())),
            (3, 1)
        );
        let error = run(true, &query, "", &values).err().expect("it is strict");
        for text in [driver.dropped_records().to_string(), error.to_string()] {
            assert!(text.contains("a-0 at offset 2 cannot be written to out: "), "{text}");
            assert!(text.contains(cause), "{text}");
        }
    }
}

#[test]
fn an_unwritable_row_of_a_table_deletes_its_key() {
    let query = "CREATE TABLE out AS SELECT k, collect_list(repeat('x', v)) AS x FROM a GROUP BY k";
    let mut driver = run(false, query, "", &["600000"]).unwrap();
    driver.pipe("a", Some(b"k"), Some(br#"{"v":600000}"#), 1).unwrap();
    let written: Vec<_> = driver.read_all("out").iter().map(|r| r.value.is_some()).collect();
    assert_eq!(written, [true, false]);
}

#[test]
fn the_name_in_a_strict_error_skips_that_failure() {
    for (query, odd, name, rows) in [
        ("STREAM out AS SELECT * FROM a", "oops", "a-0@2", 3),
        ("STREAM out AS SELECT 6 / v AS x FROM a", "0", "a-0@2", 3),
        ("STREAM out AS SELECT * FROM a WHERE 6 / v > 0", "0", "a-0@2", 3),
        ("TABLE out AS SELECT k, sum(6 / v) AS x FROM a GROUP BY k", "0", "a-0@2", 1),
        (
            "TABLE out AS SELECT max(6 / v) AS x FROM a GROUP BY v < 9, TUMBLE('1h')",
            "0",
            "a-0@2",
            1,
        ),
        (
            "TABLE out AS SELECT k, sum(v) AS x FROM a GROUP BY k",
            "9223372036854775807",
            "value/",
            1,
        ),
    ] {
        let (query, values) = (format!("CREATE {query}"), ["1", "2", odd, "3"]);
        let error = run(true, &query, "a-0@1", &values).err().expect(&query);
        let (_, skipped) = error.message().split_once(SKIP_ADVICE).unwrap();
        assert!(skipped.starts_with(name), "{error}");
        let mut driver = run(true, &query, skipped, &values).unwrap();
        assert_eq!(
            (driver.read_all("out").len(), total_dropped(&driver.dropped_records())),
            (rows, 1)
        );
    }
}

#[test]
fn a_strict_error_names_the_row_of_a_table() {
    let latest = "(SELECT k, min(v) AS v FROM a GROUP BY k)";
    for (select, odd) in [
        ("k, sum(v) AS x FROM a GROUP BY k", "9223372036854775807"),
        (&format!("k, 6 / v AS x FROM {latest}"), "0"),
        (&format!("k, v FROM {latest} WHERE 6 / v > 1"), "0"),
        (&format!("k, sum(6 / v) AS x FROM {latest} GROUP BY k"), "0"),
    ] {
        let query = format!("CREATE TABLE out AS SELECT {select}");
        let error = run(true, &query, "", &["1", odd]).err().expect(select);
        let (problem, name) = error.message().split_once(SKIP_ADVICE).unwrap();
        assert!(
            problem.starts_with("the row with the key") && problem.contains(r#":"k"}"#),
            "{error}"
        );
        run(true, &query, name, &["1", odd]).expect(select);
    }
}

#[test]
fn a_name_shows_its_key_and_survives_a_list() {
    let name = content_name("t", b"it's a,\xff@ ");
    assert_eq!(name, "t/it%27s a%2C%FF%40%20");
    assert!(SkipList::parse(&format!("a-0@1, {name}")).contains(&name));
    assert_ne!(content_name("t", &[b'x'; 900]), content_name("t", &[b'x'; 901]));
}
