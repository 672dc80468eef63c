//! Checks that one-off and continuous queries agree, on the shared expression vectors and on seeded
//! random expressions.
//!
//! The vectors have the meaning of the builders' strings. A one-off query meets such expressions in
//! the stored views of earlier releases.

use crate::common::one_off;
use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::parquet::arrow::ArrowWriter;
use std::time::Duration;
use wellhead_base::env::Rng;
use wellhead_datafusion::Engine;
use wellhead_query::scan::schema;
use wellhead_sql::parse::{Grammar, parse_script};
use wellhead_streams::ops::Functions;
use wellhead_streams::sql::{Catalog, OneOffQuery};
use wellhead_streams::{Chunk, Field, Format, Schema, TestDriver, Type};
use wellhead_streams_plan::Plan;
use wellhead_streams_sql::one_off_query;

/// A column's values as JSON, as a record has them.
fn values(ty: &Type, column: &ArrayRef) -> Vec<String> {
    let (mut out, mut ends) = (Vec::new(), Vec::new());
    let fields = [Field::new("x", ty.clone())];
    Format::Json
        .encoder(&fields)
        .unwrap()
        .encode(std::slice::from_ref(column), &mut out, &mut ends)
        .unwrap();
    let text = String::from_utf8(out).unwrap();
    let mut from = 0;
    let one = |end: usize| {
        text[std::mem::replace(&mut from, end)..end]
            .strip_prefix("{\"x\":")
            .unwrap()
            .strip_suffix('}')
            .unwrap()
            .to_owned()
    };
    ends.into_iter().map(one).collect()
}

fn engine() -> Engine {
    // No request is sent to a cluster.
    Engine::new(
        &[("bootstrap.servers".to_owned(), "127.0.0.1:1".to_owned())],
        Duration::from_secs(1),
    )
    .unwrap()
}

type Parser = fn(&str) -> wellhead_base::Result<OneOffQuery>;

fn stored_view(text: &str) -> wellhead_base::Result<OneOffQuery> {
    one_off_query(&wellhead_sql::parse_definition(text)?, false)
}

/// The type of an expression and its values for the rows, or what is wrong with it.
fn asked(engine: &Engine, rows: &Chunk, e: &str, parse: Parser) -> Result<Vec<String>, String> {
    let message = |e: wellhead_base::Error| e.message().to_owned();
    let file = tempfile::NamedTempFile::with_suffix(".parquet").unwrap();
    let query = format!("SELECT {e} AS x FROM '{}' t", file.path().display());
    let q = parse(&query).map_err(message)?;
    let arrow = schema(rows.schema.fields().iter());
    let columns = rows.columns.iter().map(wellhead_query::scan::normal).collect();
    let batch = RecordBatch::try_new(arrow.clone(), columns).unwrap();
    let mut writer = ArrowWriter::try_new(&file, arrow, None).unwrap();
    writer.write(&batch).and_then(|()| writer.close()).unwrap();
    let mut answer = engine.execute(&q, &Catalog::new()).map_err(message)?;
    let ty = answer.schema().fields()[0].ty.clone();
    let mut out = vec![ty.to_string()];
    while let Some(columns) = answer.next(&q, || true).map_err(message)? {
        out.extend(values(&ty, &columns[0]));
    }
    Ok(out)
}

#[test]
fn expressions_match_the_semantics_table() {
    check(include_str!("../../../streams/vectors/meaning.tsv"));
}

#[test]
fn functions_match_the_vectors() {
    check(include_str!("../../../streams/vectors/functions.tsv"));
}

fn check(vectors: &str) {
    let lines = vectors.lines().filter(|l| !l.is_empty() && !l.starts_with('#'));
    let mut lines = lines.map(|l| l.split('\t').collect::<Vec<_>>());
    let columns = lines.next().unwrap();
    let fields = columns[1..].iter().map(|c| {
        let (name, ty) = c.split_once(' ').unwrap();
        Field::new(name, Type::parse(ty).unwrap())
    });
    let schema = Schema::new(fields.collect(), 0).unwrap();
    let rows: Vec<Option<&[u8]>> = lines.by_ref().take(4).map(|l| Some(l[1].as_bytes())).collect();
    let rows = Chunk::new(
        schema.clone(),
        Format::Json.decoder(schema.fields()).unwrap().decode(&rows).columns,
        vec![0; 4],
    );
    let engine = engine();
    let mut wrong = Vec::new();
    let mut all = 0;
    for line in lines {
        all += 1;
        // Queries do not distinguish negative zero.
        let want = line.get(1..6).unwrap_or_default().join("\t").replace("-0.0", "0.0");
        let got = asked(&engine, &rows, line[0], stored_view)
            .map_or_else(|e| e, |v| v.join("\t"))
            .replace("-0.0", "0.0");
        if got != want {
            wrong.push(format!("{}\n    streams:   {want}\n    questions: {got}", line[0]));
        }
    }
    assert!(wrong.is_empty(), "{} of {all} differ:\n{}", wrong.len(), wrong.join("\n"));
}

/// The same as [`asked`], from a continuous query over records with `i`, `n` and `x`.
fn continuous(records: &[Option<&[u8]>], e: &str) -> wellhead_base::Result<Vec<String>> {
    // A stored query has the types of a one-off query, and an application does not.
    let mut catalog = Catalog::new();
    let mut plan = Plan::default();
    let script = format!(
        "CREATE STREAM t (i bigint, n bigint, x float); CREATE STREAM out AS SELECT {e} AS x FROM t"
    );
    for parsed in parse_script(&script, Grammar::Application)? {
        catalog.execute(&mut plan, &parsed.statement)?;
    }

    let mut driver = TestDriver::new(&plan, Functions::default())?;
    for record in records {
        driver.pipe("t", None, *record, 0)?;
    }

    let fields = catalog.find("out")?.2.fields();
    let written = driver.read_all("out");
    let written: Vec<_> = written.iter().map(|record| record.value.as_deref()).collect();
    let column = Format::Json.decoder(fields)?.decode(&written).columns.remove(0);
    Ok([vec![fields[0].ty.to_string()], values(&fields[0].ty, &column)].concat())
}

/// An expression that has a meaning in both.
fn draw(rng: &mut Rng, depth: u32) -> String {
    let pick = |rng: &mut Rng, list: &[&str]| {
        list[(rng.next_u64() % list.len() as u64) as usize].to_owned()
    };
    if depth == 0 {
        return pick(rng, &["i", "n", "x", "1", "-7", "2.5", "0"]);
    }
    let (a, b) = (draw(rng, depth - 1), draw(rng, depth - 1));
    match rng.next_u64() % 8 {
        0..=3 => format!("({a} {} {b})", pick(rng, &["+", "-", "*", "/", "%"])),
        4 => format!("coalesce({a}, {b})"),
        5 => format!(
            "CASE WHEN {a} {} {b} THEN {a} ELSE {b} END",
            pick(rng, &["<", "=", "<>", ">="])
        ),
        6 => format!("{}({a})", pick(rng, &["abs", "floor", "sign", "sqrt"])),
        _ => format!("CAST({a} AS {})", pick(rng, &["int", "float"])),
    }
}

#[test]
fn random_cases_agree_in_both_engines() {
    let fields =
        ["i int", "n int", "x float"].map(|c| Field::new(&c[..1], Type::parse(&c[2..]).unwrap()));
    let schema = Schema::new(fields.to_vec(), 0).unwrap();
    let engine = engine();
    for seed in wellhead_base::testing::seeds(1..61) {
        let mut rng = Rng::seeded(seed);
        let mut value =
            |list: &[&str]| list[(rng.next_u64() % list.len() as u64) as usize].to_owned();
        let ints = ["0", "1", "-3", "12", "9223372036854775807", "-9223372036854775808", "null"];
        let row = |_| {
            let (i, n, x) =
                (value(&ints), value(&ints), value(&["0.5", "-2.25", "1e300", "0", "null", "3"]));
            format!("{{\"i\":{i},\"n\":{n},\"x\":{x}}}")
        };
        let rows: Vec<String> = (0..8).map(row).collect();
        let payloads: Vec<Option<&[u8]>> = rows.iter().map(|r| Some(r.as_bytes())).collect();
        let rows = Chunk::new(
            schema.clone(),
            Format::Json.decoder(schema.fields()).unwrap().decode(&payloads).columns,
            vec![0; 8],
        );
        let e = draw(&mut rng, 3);
        let want = continuous(&payloads, &e);
        let (want, got) =
            (want.map_err(|e| e.message().to_owned()), asked(&engine, &rows, &e, one_off));
        let plain = |r: &Result<Vec<String>, String>| {
            r.clone().ok().map(|v| v.join(" ").replace("-0.0", "0.0"))
        };
        assert_eq!(
            plain(&want),
            plain(&got),
            "seed {seed}: {e}\nstreams: {want:?}\nquestions: {got:?}"
        );
    }
}
