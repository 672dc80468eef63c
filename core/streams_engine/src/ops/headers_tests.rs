//! Tests of header propagation through filters, re-keying, repartitions, aggregations, joins and
//! dead letters. The expected results are those of Kafka Streams 4.3.1.

use super::*;
use crate::build::{Builder, Source, Stream, count, hop, session, sliding, tumbling, within};
use crate::driver::{InputRecord, TestDriver};
use crate::headers::Header;
use crate::plan::{Emit, How};
use crate::types::Type;
use arrow_array::RecordBatch;
use std::time::Duration;

const S: fn(u64) -> Duration = Duration::from_secs;

fn rows(b: &Builder, topic: &str) -> Stream {
    b.stream(Source::json(topic, &[("n", Type::Int)]).key("k", Type::String))
}
/// Records `(topic, key, value, time)`, each with its number as a header, or with none where that
/// is odd and `some`.
fn run(b: &Builder, input: &[(&str, &str, &str, i64)]) -> Vec<String> {
    let plan = b.plan().expect("a plan");
    let mut d = TestDriver::new(&plan, functions()).expect("a driver");
    let mut out = Vec::new();
    for (i, (topic, key, value, time)) in input.iter().enumerate() {
        let (id, record): (_, InputRecord<'_>) =
            (i.to_string(), (Some(key.as_bytes()), Some(value.as_bytes()), *time));
        let headers: &[Header<'_>] =
            &[("id", Some(id.as_bytes())), ("null", None), ("id", Some(b""))];
        d.pipe_with_headers(topic, 0, &[record], &[headers]).expect("it runs");
        if i == 0 {
            // State has them too, where a row waits.
            d.restart(&plan, functions()).expect("it runs again");
        }
        for (r, headers) in d.take_with_headers("out", usize::MAX).expect("it writes") {
            let key = String::from_utf8(r.key.unwrap_or_default()).expect("a text");
            let id = headers
                .first()
                .map(|(_, v)| String::from_utf8(v.clone().expect("a value")).expect("a text"));
            if id.is_some() {
                let rest: Vec<_> =
                    headers[1..].iter().map(|(n, v)| (n.as_str(), v.as_deref())).collect();
                assert_eq!(rest, [("null", None), ("id", Some(&b""[..]))], "all, in their order");
            }
            let key = if key.starts_with('{') { "w".to_owned() } else { key };
            out.push(format!(
                "{key}{}{}",
                id.as_deref().unwrap_or("-"),
                if r.value.is_none() { " gone" } else { "" }
            ));
        }
    }
    out
}
fn functions() -> Functions {
    let half = |rows: &RecordBatch| Ok(rows.slice(0, rows.num_rows() / 2));
    Functions::default().with_map("same", |rows| Ok(rows.clone())).with_map("half", half)
}

#[test]
fn rows_keep_their_own() {
    let b = Builder::new();
    rows(&b, "in")
        .filter("n > 1")
        .with([("n", "n + 1")])
        .map("same", &[("n", Type::Int)])
        .select_key([("k", "k || '!'")])
        .repartition(None)
        .to("out");
    let input =
        [("in", "a", r#"{"n":1}"#, 1), ("in", "b", r#"{"n":2}"#, 2), ("in", "c", r#"{"n":3}"#, 3)];
    assert_eq!(run(&b, &input), ["b!1", "c!2"]);

    let b = Builder::new();
    rows(&b, "in").dead_letters().to("out");
    assert_eq!(
        run(&b, &[("in", "a", "{", 1), ("in", "b", "{}", 2), ("in", "c", "}", 3)]),
        ["a0", "c2"]
    );

    let b = Builder::new();
    b.table(Source::json("in", &[("n", Type::Int)]).key("k", Type::String))
        .filter("n > 1")
        .to("out");
    assert_eq!(
        run(
            &b,
            &[
                ("in", "a", r#"{"n":2}"#, 1),
                ("in", "a", r#"{"n":3}"#, 2),
                ("in", "a", r#"{"n":0}"#, 3)
            ]
        ),
        ["a0", "a1", "a2 gone"]
    );
}

#[test]
fn a_result_has_those_of_the_latest_row() {
    let input = [
        ("in", "a", r#"{"n":1}"#, 1000),
        ("in", "b", r#"{"n":1}"#, 2000),
        ("in", "a", r#"{"n":1}"#, 3000),
        ("in", "c", r#"{"n":1}"#, 99_000),
    ];
    let of = |window: Option<Window>, emit| {
        let b = Builder::new();
        let g = rows(&b, "in").group_by(&["k"]).emit(emit);
        if let Some(w) = window { g.window(w) } else { g }.agg(&[count("n")]).to("out");
        run(&b, &input)
    };
    for emit in [Emit::Every, Emit::Changes] {
        assert_eq!(of(None, emit), ["a0", "b1", "a2", "c3"]);
        assert_eq!(of(Some(tumbling(S(10))), emit), ["w0", "w1", "w2", "w3"]);
    }
    for window in [tumbling(S(10)), session(S(5))] {
        let mut got = of(Some(window), Emit::Final);
        got.sort_unstable();
        assert_eq!(got, ["w1", "w2"], "{window:?}");
    }
    for window in [hop(S(10), S(5)), sliding(S(10))] {
        let got = of(Some(window), Emit::Final);
        assert!(
            got.contains(&"w2".to_owned()) && got.iter().all(|g| g != "w-"),
            "{window:?}: {got:?}"
        );
    }
}

#[test]
fn a_joined_row_has_those_of_the_row_that_made_it() {
    let pairs = |how| {
        let b = Builder::new();
        rows(&b, "l").join_stream(&rows(&b, "r"), how, within(S(1))).to("out");
        b
    };
    let input = [
        ("l", "a", "{}", 1000),
        ("r", "b", "{}", 1000),
        ("r", "a", "{}", 1500),
        ("l", "c", "{}", 9000),
        ("l", "d", "{}", 19_000),
    ];
    assert_eq!(run(&pairs(How::Inner), &input), ["a2"]);
    // One that comes out alone has waited with its own.
    assert_eq!(run(&pairs(How::Outer), &input), ["a2", "b1", "c3"]);

    let table = |b: &Builder, topic| {
        b.table(Source::json(topic, &[("m", Type::Int)]).key("k", Type::String))
    };
    let input = [
        ("l", "a", r#"{"n":1,"m":1}"#, 1000),
        ("r", "a", r#"{"m":1}"#, 1000),
        ("l", "a", r#"{"n":1,"m":1}"#, 1500),
        ("l", "c", "{}", 9000),
    ];
    let b = Builder::new();
    rows(&b, "l").join_table(&table(&b, "r"), How::Left).to("out");
    assert_eq!(run(&b, &input), ["a0", "a2", "c3"]);
    let b = Builder::new();
    rows(&b, "l").join_table_after(&table(&b, "r"), How::Left, S(2)).to("out");
    assert_eq!(run(&b, &input), ["a0", "a2"]);
    let b = Builder::new();
    table(&b, "l").join(&table(&b, "r"), How::Inner).to("out");
    assert_eq!(run(&b, &input), ["a1", "a2"]);
    let b = Builder::new();
    table(&b, "l").with([("to", "k")]).join_on(&table(&b, "r"), How::Inner, ["to"]).to("out");
    assert_eq!(run(&b, &input), ["a1", "a2"]);
}

/// If a function changes the row count, the source of each output row is unknown.
#[test]
fn new_rows_have_none() {
    let b = Builder::new();
    rows(&b, "in").map("half", &[("n", Type::Int)]).to("out");
    let mut d = TestDriver::new(&b.plan().expect("a plan"), functions()).expect("a driver");
    let record: InputRecord<'_> = (Some(b"a"), Some(b"{}"), 1);
    let headers: &[Header<'_>] = &[("id", None)];
    d.pipe_with_headers("in", 0, &[record; 4], &[headers; 4]).expect("it runs");
    assert_eq!(
        d.take_with_headers("out", 9)
            .expect("it writes")
            .iter()
            .map(|(_, h)| h.len())
            .collect::<Vec<_>>(),
        [0, 0]
    );
}

/// Binary-mode CloudEvents and tracing depend on headers.
#[test]
fn programs_see_headers_and_write_their_own() {
    let b = Builder::new();
    let typed = rows(&b, "in")
        .filter("json_value(_headers, '$.ce_type') = 'order'")
        .with([("h", "_headers")]);
    typed
        .with([("_headers", r#"case when n > 1 then cast('{"ce_type":"large"}' as json) end"#)])
        .to("out");
    let mut d = TestDriver::new(&b.plan().expect("a plan"), functions()).expect("a driver");
    let record =
        |value: &'static str| -> InputRecord<'static> { (None, Some(value.as_bytes()), 1) };
    let order: &[Header<'_>] = &[
        ("ce_type", Some(b"x")),
        ("ce_type", Some(b"order")),
        ("raw", Some(b"\xff")),
        ("none", None),
    ];
    let input = [record(r#"{"n":1}"#), record(r#"{"n":2}"#), record(r#"{"n":3}"#)];
    d.pipe_with_headers("in", 0, &input, &[order, order, &[("ce_type", Some(b"refund"))]])
        .expect("it runs");
    let got = d.take_with_headers("out", 9).expect("it writes");
    let value =
        |i: usize| String::from_utf8(got[i].0.value.clone().expect("a value")).expect("a text");
    assert_eq!(
        (got.len(), value(0)),
        (2, r#"{"k":null,"n":1,"h":{"ce_type":"order","none":null,"raw":"/w=="}}"#.to_owned())
    );
    assert_eq!(
        (got[0].1.len(), &got[1].1),
        (4, &vec![("ce_type".to_owned(), Some(b"large".to_vec()))])
    );
}
