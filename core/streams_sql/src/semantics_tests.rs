//! Checks expression semantics against `vectors/meaning.tsv`. The one-off query engine and DuckDB
//! are checked against the same file.

use crate::expr::Bound;
use crate::expr::Expr;
use crate::{Chunk, Field, Format, Schema, Type};
use arrow_array::ArrayRef;
use wellhead_base::env::Rng;

const FUNCTIONS: &str = include_str!("../../streams/vectors/functions.tsv");

/// The file's table of four rows, and its lines: an expression, its type, what it gives for each
/// row as JSON.
fn vectors(file: &'static str) -> (Chunk, Vec<Vec<&'static str>>) {
    let lines = file.lines().filter(|l| !l.is_empty() && !l.starts_with('#'));
    let mut lines = lines.map(|l| l.split('\t').collect::<Vec<_>>());
    let columns = lines.next().expect("the columns");
    let fields = columns[1..].iter().map(|c| {
        let (name, ty) = c.split_once(' ').expect("a name and a type");
        Field::new(name, Type::parse(ty).expect("a type"))
    });
    let schema = Schema::new(fields.collect(), 0).unwrap();
    let rows: Vec<Option<&[u8]>> = lines.by_ref().take(4).map(|l| Some(l[1].as_bytes())).collect();
    let read = Format::Json.decoder(schema.fields()).unwrap().decode(&rows);
    assert_eq!(read.bad, []);
    (Chunk::new(schema, read.columns, vec![0; 4]), lines.collect())
}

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

#[test]
fn expressions_match_the_vectors() {
    let (chunk, lines) = vectors(include_str!("../../streams/vectors/meaning.tsv"));
    assert!(lines.len() > 150, "{} lines", lines.len());
    check(&chunk, &lines);
}

#[test]
fn functions_match_the_vectors_also_over_slices() {
    let (chunk, lines) = vectors(FUNCTIONS);
    check(&chunk, &lines);
    for line in lines {
        let e = Expr::parse(line[0]).unwrap();
        assert_eq!(Expr::parse(&e.to_string()).as_ref(), Ok(&e));
        let bound = Bound::new(&e, &chunk.schema).unwrap();
        for (from, len) in [(1, 3), (3, 1), (2, 0)] {
            let column = bound.eval(&chunk.slice(from, len)).unwrap();
            assert_eq!(values(bound.ty(), &column), line[2 + from..][..len], "{e}");
        }
    }
}

#[test]
fn invalid_and_oversized_calls_are_errors() {
    // Unoptimized, sqlparser needs more stack for this nesting than a test thread has.
    std::thread::Builder::new().stack_size(8 << 20).spawn(invalid_calls).unwrap().join().unwrap();
}

fn invalid_calls() {
    let (chunk, _) = vectors(FUNCTIONS);
    let nest = |open: &str, close: &str, n| format!("{}i{}", open.repeat(n), close.repeat(n));
    // Neither this nor the nested CASE may take exponential time.
    evaluate(&nest("nullif(", ", 0)", 28), &chunk).unwrap();
    for (text, message) in [
        ("date_format(ts, 'YYYY-MM-dd')", "unsupported field YYYY"),
        ("parse_timestamp(s, '%G-%V')", "cannot be parsed"),
        ("from_utc_timestamp(ts, 'Berlin')", "'Berlin' is not a time zone"),
        ("transform(m, x -> x)", "expected a lambda (x, y)"),
        ("filter(a, x -> x)", "bool is required"),
        ("[i, s]", "no type in common"),
        ("MAP['a', 1, 'b']", "the last value is missing"),
        ("transform(generate_series(1, 999), x -> repeat(repeat('x', 999), 999))", "256 MiB"),
        (&nest("transform(a, x -> ", ")", 7), "nested more than"),
        (&nest("CASE ", " WHEN 1 THEN 2 WHEN 2 THEN 1 END", 28), "CASE is too large"),
    ] {
        let error = evaluate(text, &chunk).unwrap_err();
        assert!(error.message().contains(message), "{text}: {error}");
    }
}

#[test]
fn mutated_expressions_and_patterns_do_not_panic() {
    let (chunk, lines) = vectors(FUNCTIONS);
    let pieces =
        "NULL [] a m o s j ts ż % ' -> := , ( ) ] 0 9223372036854775807 -9223372036854775808";
    let pieces: Vec<&str> = pieces.split(' ').chain([""]).collect();
    let same_word =
        |a: &u8, b: &u8| [a, b].iter().all(|c| c.is_ascii_alphanumeric() || **c == b'_');
    let seeds = wellhead_base::testing::seeds(0..1500);
    let mut evaluated = 0;
    for seed in seeds.clone() {
        let mut rng = Rng::seeded(seed);
        let mut below = |n: usize| rng.next_u64() as usize % n;
        let mut parts: Vec<_> =
            lines[below(lines.len())][0].as_bytes().chunk_by(same_word).collect();
        for _ in 0..=below(2) {
            let at = below(parts.len());
            parts[at] = pieces[below(pieces.len())].as_bytes();
        }
        let text = String::from_utf8(parts.concat()).unwrap();
        let run = std::panic::AssertUnwindSafe(|| evaluate(&text, &chunk).is_ok());
        evaluated += u64::from(std::panic::catch_unwind(run).expect(&text));
    }
    assert!(evaluated > (seeds.end - seeds.start) / 50, "{evaluated} mutants were valid");
}

fn evaluate(text: &str, chunk: &Chunk) -> wellhead_base::Result<(Type, ArrayRef)> {
    let bound = Bound::new(&Expr::parse(text)?, &chunk.schema)?;
    Ok((bound.ty().clone(), bound.eval(chunk)?))
}

fn check(chunk: &Chunk, lines: &[Vec<&str>]) {
    let mut wrong = Vec::new();
    for line in lines {
        let got = match evaluate(line[0], chunk) {
            Ok((ty, column)) => std::iter::once(ty.to_string())
                .chain(values(&ty, &column))
                .collect::<Vec<_>>()
                .join("\t"),
            Err(e) => e.message().to_owned(),
        };
        if got != line.get(1..6).unwrap_or_default().join("\t") {
            wrong.push(format!("{}\t{got}", line[0]));
        }
    }
    assert!(wrong.is_empty(), "{} lines differ:\n{}", wrong.len(), wrong.join("\n"));
}
