//! Aggregates: a column of accumulators, one per slot of a group table. One file per kind.
//!
//! Owns: what a function makes of its rows. Does not own: groups, windows and when results go out
//! (`ops::aggregate`).

mod basic;
mod column;
mod lists;
mod median;
#[cfg(test)]
mod more_tests;
mod ordered;
mod sketch;
mod spread;
mod sums;
#[cfg(test)]
mod tests;

use crate::decimal::{self, DIGITS_MAX};
use crate::expr::{Bound, Expr, Scalar};
use crate::plan::Agg;
use crate::state::rows::{self, Layout, Rows};
use crate::types::{Schema, Type, nearest};
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, Float64Array};
use arrow_schema::DataType;
use std::marker::PhantomData;
use wellhead_base::{Code, Error, Result};

/// One aggregated column. Slots are given out by the group table; a slot must be `reset` before it
/// is used for another group.
pub trait Accumulator: Send {
    /// Makes room for slots below `slots`.
    fn resize(&mut self, slots: usize);
    fn reset(&mut self, slot: u32);
    /// Row i goes into slot `slots[i]`, in order. `arg` has a row for each slot; `times` too.
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>, times: &[i64]) -> Result<()>;
    /// Takes rows out again that were put in. Only on accumulators made for tables.
    fn retract(&mut self, slots: &[u32], arg: Option<&ArrayRef>) -> Result<()>;
    /// All that is in `from` goes into `into` as well (sessions that become one). `from` is the
    /// later one.
    fn merge(&mut self, into: u32, from: u32) -> Result<()>;
    /// The results of these slots.
    fn output(&self, slots: &[u32]) -> Result<ArrayRef>;
    /// The slot's state as bytes, and back.
    fn write(&self, slot: u32, out: &mut Vec<u8>);
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()>;
    /// About how many bytes it holds.
    fn bytes(&self) -> usize;
}

/// Every function's name.
pub const FUNCTIONS: &[&str] = &[
    "count",
    "sum",
    "min",
    "max",
    "mean",
    "first",
    "last",
    "collect",
    "count_distinct",
    "quantile",
    "median",
    "reduce",
    "stddev",
    "stddev_pop",
    "variance",
    "var_pop",
    "bool_and",
    "bool_or",
    "string_agg",
];

/// The aggregate of a name, in any case. SQL has several for some.
pub fn named(name: &str) -> Option<&'static str> {
    let lower = name.to_ascii_lowercase();
    let name = match lower.as_str() {
        "avg" => "mean",
        "array_agg" | "list" => "collect",
        "first_value" | "any_value" | "earliest_by_offset" => "first",
        "last_value" | "latest_by_offset" => "last",
        "approx_count_distinct" | "approx_distinct" => "count_distinct",
        "approx_quantile" | "approx_percentile_cont" | "percentile" | "quantile_cont" => "quantile",
        "stddev_samp" => "stddev",
        "var_samp" | "var" => "variance",
        "every" => "bool_and",
        "listagg" | "group_concat" => "string_agg",
        other => other,
    };
    FUNCTIONS.iter().find(|f| **f == name).copied()
}
/// How many arguments an aggregate has.
pub fn arguments(name: &str) -> std::ops::RangeInclusive<usize> {
    match name {
        "count" => 0..=1,
        "quantile" | "reduce" => 2..=2,
        "string_agg" => 1..=2,
        _ => 1..=1,
    }
}

/// The first aggregate inside an expression.
pub(crate) fn aggregate_in(e: &Expr) -> Option<&Expr> {
    let mut found = None;
    e.walk(&mut |part| {
        if let Expr::Call { name, .. } = part
            && FUNCTIONS.contains(&name.as_str())
        {
            found.get_or_insert(part);
        }
    });
    found
}

fn arg_type(a: &Agg, schema: &Schema) -> Result<Option<Type>> {
    a.arg.as_ref().map(|e| Ok(Bound::new(e, schema)?.ty().clone())).transpose()
}

/// The type of an aggregate's results. `table`: rows may be taken back.
pub fn result_type(a: &Agg, schema: &Schema, table: bool) -> Result<Type> {
    let arg = arg_type(a, schema)?;
    let need = |what: &str| {
        arg.clone().ok_or_else(|| Error::invalid_arg(format!("{}() needs {what}", a.function)))
    };
    Ok(match a.function.as_str() {
        "count" => Type::Int,
        "sum" => match need("a number")? {
            // Ten digits more than one of its numbers has, as DataFusion has it.
            Type::Decimal { precision, scale } => {
                Type::decimal((precision + 10).min(DIGITS_MAX), scale)?
            }
            t if t.numeric() => t,
            t => return Err(Error::invalid_arg(format!("sum() adds numbers, not {t}"))),
        },
        "mean" => match need("a number")? {
            // Four places more, as long as there is room for the digits before the point.
            Type::Decimal { precision, scale } => {
                let more = 4.min(DIGITS_MAX - precision);
                Type::decimal(precision + more, scale + more)?
            }
            t if t.numeric() => Type::Float,
            t => return Err(Error::invalid_arg(format!("mean() is of numbers, not {t}"))),
        },
        "min" | "max" => match need("a column")? {
            t @ (Type::Int
            | Type::Float
            | Type::Decimal { .. }
            | Type::String
            | Type::Timestamp
            | Type::Bool
            | Type::Bytes) => t,
            t => return Err(Error::invalid_arg(format!("{}() cannot order {t}", a.function))),
        },
        "stddev" | "stddev_pop" | "variance" | "var_pop" => match need("a number")? {
            t if t.numeric() => Type::Float,
            t => {
                return Err(Error::invalid_arg(format!("{}() is of numbers, not {t}", a.function)));
            }
        },
        "bool_and" | "bool_or" => match need("a condition")? {
            Type::Bool => Type::Bool,
            t => {
                return Err(Error::invalid_arg(format!(
                    "{}() is of conditions, not {t}",
                    a.function
                )));
            }
        },
        "string_agg" => match need("a text")? {
            Type::String if matches!(a.reduce, None | Some(Expr::Lit(Scalar::String(_)))) => {
                Type::String
            }
            Type::String => {
                return Err(Error::invalid_arg(
                    "what string_agg() puts between texts is a constant text, as string_agg(name, \
                     ', ')",
                ));
            }
            t => {
                return Err(Error::invalid_arg(format!(
                    "string_agg() joins texts, not {t}: write CAST(... AS string)"
                )));
            }
        },
        "first" | "last" => need("a column")?,
        "collect" => match need("a column")? {
            t @ Type::List(_) => {
                return Err(Error::invalid_arg(format!(
                    "collect() makes lists of plain values, not of {t}"
                )));
            }
            t => Type::List(Box::new(t)),
        },
        "count_distinct" => {
            need("a column")?;
            Type::Int
        }
        "median" => match need("a number")? {
            t @ Type::Decimal { .. } => t,
            t if t.numeric() => Type::Float,
            t => return Err(Error::invalid_arg(format!("median() is of numbers, not {t}"))),
        },
        "quantile" => {
            let t = need("a number")?;
            if !t.numeric() || !a.param.is_some_and(|p| (0.0..=1.0).contains(&p)) {
                return Err(Error::invalid_arg(
                    "quantile() needs a number and a parameter from 0 to 1, as quantile(delay, \
                     0.99)",
                ));
            }
            if table {
                return Err(Error::invalid_arg(
                    "quantile() cannot take rows back, and a table's rows change; median() can",
                ));
            }
            Type::Float
        }
        "reduce" => {
            let t = need("a column")?;
            let Some(r) = &a.reduce else {
                return Err(Error::invalid_arg("reduce() needs an expression over acc and value"));
            };
            let got = Bound::new(r, &*reduce_schema(&t)?)?.ty().clone();
            if got != t {
                return Err(Error::invalid_arg(format!(
                    "reduce() of {t} must give {t} again, and \"{r}\" gives {got}"
                )));
            }
            if table {
                return Err(Error::invalid_arg(
                    "reduce() cannot take rows back, and a table's rows change",
                ));
            }
            t
        }
        other => {
            let near = nearest(other, FUNCTIONS)
                .map(|n| format!("; did you mean {n}?"))
                .unwrap_or_default();
            return Err(Error::invalid_arg(format!(
                "\"{other}\" is no aggregate: {}{near}",
                FUNCTIONS.join(", ")
            )));
        }
    })
}

/// What a reduce expression sees.
pub(crate) fn reduce_schema(t: &Type) -> Result<std::sync::Arc<Schema>> {
    use crate::types::Field;
    Schema::new(vec![Field::new("acc", t.clone()), Field::new("value", t.clone())], 0)
}

fn column<F: column::Function + 'static>(of: F) -> Box<dyn Accumulator> {
    Box::new(column::Column::new(of))
}

/// An accumulator for a checked aggregate.
pub fn accumulator(a: &Agg, schema: &Schema, table: bool) -> Result<Box<dyn Accumulator>> {
    let arg = arg_type(a, schema)?;
    let out = result_type(a, schema, table)?;
    Ok(match (a.function.as_str(), arg) {
        ("count", arg) => Box::new(basic::Count::new(arg.is_some())),
        ("sum", Some(Type::Int)) => Box::new(sums::SumWhole::<i64>::new(out, None)),
        ("sum", Some(Type::Decimal { .. })) => Box::new(sums::SumWhole::<i128>::new(out, None)),
        ("mean", Some(Type::Decimal { scale, .. })) => {
            Box::new(sums::SumWhole::<i128>::new(out, Some(scale)))
        }
        ("sum" | "mean", _) => Box::new(sums::SumFloat::new(a.function == "mean")),
        ("stddev" | "stddev_pop", _) => {
            column(spread::Spread { sample: a.function == "stddev", root: true })
        }
        ("variance" | "var_pop", _) => {
            column(spread::Spread { sample: a.function == "variance", root: false })
        }
        ("bool_and" | "bool_or", _) => column(spread::Truth { and: a.function == "bool_and" }),
        ("string_agg", _) => {
            // As DuckDB has it where nothing is said.
            let between = if let Some(Expr::Lit(Scalar::String(s))) = &a.reduce {
                s.clone()
            } else {
                ",".to_owned()
            };
            column(lists::Collect { ty: [Type::String], between: Some(between) })
        }
        ("min" | "max", Some(t)) if table => {
            column(ordered::ExtremeOfTable { ty: [t], max: a.function == "max" })
        }
        ("min" | "max", Some(t)) => basic::extreme(&t, a.function == "max"),
        ("first" | "last", Some(t)) if table => {
            column(ordered::ByTimeOfTable { ty: [t], last: a.function == "last" })
        }
        ("first" | "last", Some(t)) => Box::new(ordered::ByTime::new(t, a.function == "last")),
        ("collect", Some(t)) => column(lists::Collect { ty: [t], between: None }),
        ("count_distinct", Some(t)) if table => column(sketch::CountDistinctOfTable { ty: [t] }),
        ("count_distinct", Some(t)) => column(sketch::CountDistinct { ty: [t] }),
        ("median", Some(Type::Decimal { .. })) => {
            column(median::Median::<i128> { ty: out, of: PhantomData })
        }
        ("median", _) => column(median::Median::<f64> { ty: out, of: PhantomData }),
        ("quantile", _) => column(sketch::Quantile { q: a.param.unwrap_or(0.5) }),
        ("reduce", Some(t)) => {
            let schema = reduce_schema(&t)?;
            let reduce = a.reduce.as_ref().ok_or_else(|| {
                Error::invalid_arg("reduce() needs an expression over acc and value")
            })?;
            let reduce = Bound::new(reduce, &schema)?;
            Box::new(lists::Reduce::new(t, schema, reduce))
        }
        _ => return Err(Error::new(Code::NOT_IMPLEMENTED, format!("{} giving {out}", a.function))),
    })
}

/// A column of numbers as floats.
fn floats(arg: Option<&ArrayRef>) -> Float64Array {
    let arg = arg.expect("the function has an argument");
    match arg.data_type() {
        DataType::Int64 => arg.as_primitive::<Int64Type>().unary(|x| x as f64),
        DataType::Decimal128(_, scale) => {
            let scale = scale.unsigned_abs();
            arg.as_primitive::<Decimal128Type>().unary(|x| decimal::to_float(x, scale))
        }
        _ => arg.as_primitive::<Float64Type>().clone(),
    }
}

/// A column's values as bytes, equal where the values are: there is one zero and one value that is
/// not a number.
fn encoded(ty: &[Type; 1], arg: Option<&ArrayRef>, layout: Layout) -> Rows {
    let arg = arg.expect("the function has an argument");
    let mut out = Rows::default();
    rows::encode(ty, &rows::key_columns(std::slice::from_ref(arg)), arg.len(), layout, &mut out);
    out
}

fn no_retract() -> Error {
    Error::new(Code::FAIL, "an aggregate that cannot take rows back was asked to")
}
