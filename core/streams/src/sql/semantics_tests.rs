//! Checks expression semantics against `vectors/meaning.tsv`. The one-off query engine and DuckDB
//! are checked against the same file.

use crate::expr::Bound;
use crate::{Chunk, Expr, Field, Format, Schema, Type};
use arrow_array::ArrayRef;

/// The file's table of four rows, and its lines: an expression, its type, what it gives for each
/// row as JSON.
fn vectors() -> (Chunk, Vec<Vec<&'static str>>) {
    let lines = include_str!("../../vectors/meaning.tsv")
        .lines()
        .filter(|l| !l.is_empty() && !l.starts_with('#'));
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
    let (chunk, lines) = vectors();
    assert!(lines.len() > 150, "{} lines", lines.len());
    let mut wrong = Vec::new();
    for line in lines {
        let got = Expr::parse(line[0])
            .and_then(|e| Bound::new(&e, &chunk.schema))
            .and_then(|b| Ok((b.ty().clone(), b.eval(&chunk)?)));
        let got = match got {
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
