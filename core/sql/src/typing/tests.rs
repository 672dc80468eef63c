//! Checks the engine's typing against `vectors/types.tsv` and the expressions of released queries.

use super::literals::{int, string};
use super::*;
use crate::bind::bind_in;
use crate::plan::rewrite;
use crate::{SqlType, with_large_stack};
use arrow_array::cast::AsArray;
use wellhead_base::env::Rng;
use wellhead_base::{Error, Result};
use wellhead_expr::chunk::Chunk;
use wellhead_expr::expr::{self, Bound, Expr, PROCTIME, Scalar, col};
use wellhead_expr::failures::FailureScope;
use wellhead_expr::{Field, Schema};

fn vectors() -> Vec<Vec<String>> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/vectors/types.tsv");
    let text = std::fs::read_to_string(path).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| line.split('\t').map(str::to_owned).collect()).collect()
}

/// The row of the vectors.
struct Row {
    columns: Vec<Typed>,
    chunk: Chunk,
}

impl Row {
    fn new() -> Row {
        let (mut columns, mut fields, mut arrays) = (Vec::new(), Vec::new(), Vec::new());
        for line in vectors() {
            let Some(name) = line[0].strip_prefix("column ") else { continue };
            let value = cast(string(&line[2]), &SqlType::parse(&line[1]).unwrap()).unwrap();
            let bound = Bound::new(&value.expr, &Schema::new(Vec::new(), 0).unwrap()).unwrap();
            arrays.push(bound.constant().unwrap().clone());
            fields.push(Field::new(name, value.ty.physical()));
            columns.push(Typed::new(col(name), value.ty));
        }
        Row { columns, chunk: Chunk::new(Schema::new(fields, 0).unwrap(), arrays, vec![0]) }
    }

    fn bind(&self, text: &str) -> Result<Typed> {
        let column = |name: &str| self.columns.iter().find(|c| c.expr == col(name));
        let type_of = |name: &str| column(name).map_or(SqlType::Null, |c| c.ty.clone());
        with_large_stack(|| bind_in(None, text, &type_of))
    }

    /// The type and the text of a value. A counted failure is an error.
    fn evaluate(&self, mut value: Typed) -> Result<[String; 2]> {
        rewrite(&mut value.expr, &mut |e| (*e == expr::call(PROCTIME, [])).then(|| col("b")));
        assert_eq!(value.expr.ty(&self.chunk.schema), Ok(value.ty.physical()), "{}", value.expr);
        let (scope, ty) = (FailureScope::enter(), value.ty.to_string());
        let text = Bound::new(&cast(value, &SqlType::String)?.expr, &self.chunk.schema)?;
        let text = text.eval(&self.chunk)?;
        match scope.take().iter().next() {
            Some(failure) => Err(Error::invalid_arg(failure.to_string())),
            None => {
                Ok([ty, text.as_string::<i32>().iter().flatten().next().unwrap_or("null").into()])
            }
        }
    }
}

#[test]
fn expressions_match_the_vectors() {
    let (row, mut wrong) = (Row::new(), Vec::new());
    for line in &vectors()[row.columns.len()..] {
        match row.bind(&line[0]).and_then(|value| row.evaluate(value)) {
            Ok(got) if got == line[1..3] => {}
            Err(e) if line[1] == "error" && e.message().contains(&line[2]) => {}
            got => wrong.push(format!("{}: {got:?}", line[0])),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn expressions_of_unchanged_meaning_keep_the_text_that_names_their_state() {
    let row = Row::new();
    for text in [
        "b - a > 5000 OR (b - a) / 1000 > n OR b - '2024-01-01' < 2 * INTERVAL '1' HOUR",
        "a - INTERVAL '1 year 2 days' < INTERVAL '1' MONTH + d + INTERVAL '3' DAY",
        "d - e > INTERVAL '7' DAY",
        "CAST(a AS date) IN (d, current_date, DATE '2024-01-01', '2024-01-02', make_date(1, 2, n))",
        "time_bucket('5 minutes', a) = time_bucket(INTERVAL '2' DAY, d)",
        "rate * (1 - rate) * (1 + rate) / n + price * price * 1.1 + price / 7.0 + x * (0.5 + 0.25)",
        "CASE WHEN j.n + 1 > n THEN coalesce(price, 0) ELSE CAST('1.5' AS decimal(2,1)) END",
        "TRY_CAST(j.n AS int) || to_timestamp(j.at, 'yyyy-MM-dd')",
    ] {
        assert_eq!(
            row.bind(text).unwrap().expr.to_string(),
            Expr::parse(text).unwrap().to_string()
        );
    }
}

#[test]
fn join_keys_are_equal_if_the_values_are() {
    let row = Row::new();
    for (a, b, equal) in [
        ("'9007199254740993'::json", "9007199254740993", true),
        ("9007199254740992", "'9007199254740993'::json", false),
        ("'3.2'::json", "n", false),
        ("'3.0'::json", "n", true),
        ("price", "price * 1.5 - price * 0.5", true),
        ("i", "INTERVAL '423 days'", true),
    ] {
        let (left, right) = join_keys(row.bind(a).unwrap(), row.bind(b).unwrap()).unwrap();
        assert_eq!(row.evaluate(left).unwrap() == row.evaluate(right).unwrap(), equal, "{a} = {b}");
    }
}

/// `Row::evaluate` asserts that the engine agrees.
#[test]
fn any_accepted_call_has_the_physical_form_of_its_type() {
    let row = Row::new();
    let constants = "NULL|'day'|'1 month'|'2024-01-01'|'7'|0.5|b - a|d - e|[d]|x > 0|\
                     INTERVAL '1 week'|INTERVAL '1 year'|INTERVAL '1 hour' / 7";
    let mut operands: Vec<_> = constants.split('|').map(|text| row.bind(text).unwrap()).collect();
    operands.extend(row.columns.iter().cloned());
    operands.extend([int(0), int(i64::MIN), literal(Scalar::Timestamp(i64::MAX))]);
    let mut names: Vec<_> = expr::functions::all().map(|f| (f.name, f.args.0)).collect();
    names.extend(functions::DEFINITIONS.iter().map(|(names, arity, _)| (names[0], *arity.start())));
    names.extend(["+", "-", "*", "/", "<", "least", "cast"].map(|name| (name, 2)).repeat(30));
    let seeds = wellhead_base::testing::seeds(0..5000);
    let mut evaluated = 0;
    for seed in seeds.clone() {
        let mut rng = Rng::seeded(seed);
        let mut below = |n: usize| rng.next_u64() as usize % n;
        let (name, least) = names[below(names.len())];
        let args = (0..least + below(4) / 3).map(|_| operands[below(operands.len())].clone());
        let args: Vec<_> = args.collect();
        let typed =
            if name == "cast" { cast(args[0].clone(), &args[1].ty) } else { call(name, args) };
        evaluated += u64::from(typed.and_then(|value| row.evaluate(value)).is_ok());
    }
    assert!(evaluated > (seeds.end - seeds.start) / 10, "{evaluated} calls were valid");
}
