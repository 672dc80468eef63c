//! Aggregate functions. An [`Accumulator`] holds one function's state for all groups, by slot.
//!
//! Grouping, windows and emit policies are in `ops`.

mod argument;
mod basic;
mod bits;
mod column;
mod covariance;
mod distinct;
#[cfg(test)]
mod duckdb_tests;
mod exact_sum;
pub(crate) mod index;
pub(crate) mod journal;
mod lists;
pub(crate) mod migrate;
mod multiset;

mod numeric_sum;
mod ordered;
mod percentile;
mod percentile_value;
mod ranked;
mod sets;
mod sketch;
#[cfg(test)]
mod sql_tests;
mod sums;
#[cfg(test)]
mod tests;
mod variance;

pub use crate::plan::agg::{Agg, result_type};
pub(crate) use crate::plan::agg::{
    arg_type, has_unbounded_state, modifiers_of, reduce_schema, uses_event_time, without_distinct,
};
pub use argument::{Argument, Modifiers, SortKey};
pub use percentile::RANK_TOLERANCE;
pub use percentile_value::interpolate;
pub use wellhead_sql::aggregate::{
    FUNCTIONS, arg_extreme, arity, family, is_percentile, resolve_name, skips_nulls,
};

use crate::decimal;
use crate::expr::{Bound, Expr, Scalar};
use crate::state::rows::{self, Layout, Rows, corrupt_row, take_len};
use crate::types::{Schema, Type};
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, Float64Array};
use arrow_schema::DataType;
use multiset::{MultisetAggregate, MultisetOutput};
use percentile::Percentile;
use sets::{SetAggregate, SetOutput};
use wellhead_base::{Code, Error, Result};

/// The state of one aggregate for all groups. The caller assigns slots, and must `reset` a slot
/// before it reuses it.
pub trait Accumulator: Send {
    /// Grows to `slots` slots.
    fn resize(&mut self, slots: usize);
    fn reset(&mut self, slot: u32);
    /// Adds row i of `arg` and `times` to slot `slots[i]`, in order.
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>, times: &[i64]) -> Result<()>;
    /// Removes rows that were added. Only accumulators for tables support it.
    fn retract(&mut self, slots: &[u32], arg: Option<&ArrayRef>) -> Result<()>;
    /// Merges slot `from`, the later session, into slot `into`.
    fn merge(&mut self, into: u32, from: u32) -> Result<()>;
    /// The results of these slots.
    fn output(&self, slots: &[u32]) -> Result<ArrayRef>;
    /// Serializes a slot's state for `read`.
    fn write(&self, slot: u32, out: &mut Vec<u8>);
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()>;
    /// Like `write`, for the changelog: a large state may go to its journal instead.
    fn commit(&mut self, slot: u32, out: &mut Vec<u8>) {
        self.write(slot, out);
    }
    /// Whether an exact function continues a sketch that an earlier release stored for this slot.
    fn inherited_estimate(&self, _slot: u32) -> bool {
        false
    }
    /// About the encoded size of a slot's values, if it keeps them all.
    #[doc(hidden)]
    fn slot_bytes(&self, _slot: u32) -> Result<usize> {
        Ok(0)
    }
    /// An upper bound of `slot_bytes` for all slots.
    #[doc(hidden)]
    fn slot_bytes_max(&self) -> usize {
        0
    }
    /// The estimated memory usage.
    fn bytes(&self) -> usize;
}

fn column<F: column::AggregateFunction + 'static>(of: F) -> Box<dyn Accumulator> {
    Box::new(column::PerGroupAccumulator::new(of))
}

/// An accumulator for a checked aggregate.
pub fn accumulator(a: &Agg, schema: &Schema, table: bool) -> Result<Box<dyn Accumulator>> {
    let arg = arg_type(a, schema)?;
    let out = result_type(a, schema, table)?;
    let Modifiers { limit, ignore_nulls, .. } = modifiers_of(a);
    let sorted = Argument::new(a, schema)?.is_some_and(|arg| !arg.key_types().is_empty());
    let multiset = |t, report| column(MultisetAggregate { ty: [t], report, sorted, table });
    let by_arrival = a.function.ends_with("_by_offset");
    let choice =
        ordered::FirstLastOptions { last: family(&a.function) == "last", by_arrival, ignore_nulls };
    let approximate = a.function.starts_with("approx_");
    let fraction = percentile::Fraction::of(a);

    Ok(match (family(&a.function), arg) {
        ("count", arg) => Box::new(basic::Count::new(arg.is_some())),
        ("sum", Some(Type::Int)) => Box::new(sums::SumInteger::<i64>::new(out, None)),
        ("sum", Some(Type::Numeric)) => column(numeric_sum::NumericSum),
        ("sum", Some(Type::Decimal { .. })) => Box::new(sums::SumInteger::<i128>::new(out, None)),
        ("mean", Some(Type::Decimal { scale, .. })) => {
            Box::new(sums::SumInteger::<i128>::new(out, Some(scale)))
        }
        ("sum" | "mean", _) => Box::new(sums::SumFloat::new(a.function == "mean")),
        ("stddev" | "stddev_pop", _) => {
            column(variance::Variance { sample: a.function == "stddev", sqrt: true })
        }
        ("variance" | "var_pop", _) => {
            column(variance::Variance { sample: a.function == "variance", sqrt: false })
        }
        (wellhead_sql::aggregate::COVARIANCE, _) => column(covariance::Covariance),
        ("bool_and" | "bool_or", _) => {
            column(variance::BoolAggregate { and: a.function == "bool_and" })
        }

        ("collect" | "string_agg", Some(t)) if sorted => {
            let limit = limit.map_or(usize::MAX, |n| n as usize);
            multiset(t, MultisetOutput::List { limit, separator: separator(a) })
        }
        ("collect" | "string_agg", Some(t)) => {
            let list = lists::Collect { ty: [t], separator: separator(a), ignore_nulls };
            if table { column(ordered::RetractableCollect(list)) } else { column(list) }
        }
        ("collect_set", Some(t)) => {
            column(SetAggregate { ty: [t], output: SetOutput::List, ignore_nulls })
        }

        ("bit_and", _) => column(bits::BitAggregate::And),
        ("bit_or", _) => column(bits::BitAggregate::Or),
        ("bit_xor", _) => column(bits::BitAggregate::Xor),
        ("mode", Some(t)) => multiset(t, MultisetOutput::MostFrequent),
        ("single_value", Some(t)) => {
            column(SetAggregate { ty: [t], output: SetOutput::Single, ignore_nulls: false })
        }
        ("histogram", Some(t)) => {
            column(SetAggregate { ty: [t], output: SetOutput::Histogram, ignore_nulls: true })
        }
        ("sum_distinct" | "mean_distinct", Some(t)) => {
            let (plain, schema) = (without_distinct(a), schema.clone());
            let output = SetOutput::Fold(Box::new(move || accumulator(&plain, &schema, false)));
            column(SetAggregate { ty: [t], output, ignore_nulls: true })
        }

        ("min", Some(t)) if table || sorted => multiset(t, MultisetOutput::Least),
        ("max", Some(t)) if table || sorted => multiset(t, MultisetOutput::Greatest),
        ("min" | "max", Some(t)) => basic::min_max(&t, a.function == "max"),
        ("first", Some(t)) if sorted => multiset(t, MultisetOutput::Least),
        ("last", Some(t)) if sorted => multiset(t, MultisetOutput::Greatest),
        ("first" | "last", Some(t)) if table => {
            column(ordered::RetractableFirstLast { ty: [t], choice })
        }
        ("first" | "last", Some(t)) => Box::new(ordered::FirstLast::new(t, choice)),

        ("count_distinct", Some(t)) if table => multiset(t, MultisetOutput::DistinctCount),
        ("count_distinct", Some(t)) => {
            let sketch = sketch::ApproxCountDistinct { ty: [t] };
            if approximate { column(sketch) } else { column(distinct::ExactDistinct(sketch)) }
        }
        ("quantile", _) if !table && approximate => column(sketch::ApproxQuantile {
            q: fraction.value,
            interpolates: a.function.ends_with("_cont"),
        }),
        ("quantile", _) if !table => {
            column(percentile::StreamQuantile(Percentile::new(out, fraction)))
        }
        ("median" | "quantile" | "quantile_disc", _) => match out {
            Type::Float => column(Percentile::<f64>::new(out, fraction)),
            _ => column(Percentile::<i128>::new(out, fraction)),
        },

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

/// Corrects an accumulator's output for no rows: in SQL, a list or map of them is null.
pub(crate) fn of_no_rows(output: ArrayRef) -> ArrayRef {
    if output.data_type().is_nested() {
        arrow_array::new_null_array(output.data_type(), output.len())
    } else {
        output
    }
}

/// The separator of `string_agg`. The default is DuckDB's.
fn separator(a: &Agg) -> Option<String> {
    (a.function == "string_agg").then(|| match &a.reduce {
        Some(Expr::Lit(Scalar::String(separator))) => separator.clone(),
        _ => ",".to_owned(),
    })
}

/// An encoded null.
const NULL: &[u8] = &[0];

/// Reads an element count. Each element takes at least one byte, which bounds the count.
fn take_count(from: &mut &[u8]) -> Result<usize> {
    let n = take_len(from)?;
    if n > from.len() { Err(corrupt_row()) } else { Ok(n) }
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

/// Encodes a column so that equal values have equal bytes. Zeros and NaNs are canonicalized.
pub(crate) fn encoded(ty: &[Type; 1], arg: Option<&ArrayRef>, layout: Layout) -> Rows {
    let arg = arg.expect("the function has an argument");
    let mut out = Rows::default();
    // A numeric sorts in either layout, and keeps its scale in this one.
    let layout = if ty[0] == Type::Numeric { Layout::Plain } else { layout };
    let columns = rows::with_canonical_floats(std::slice::from_ref(arg));
    rows::encode(ty, &columns, arg.len(), layout, &mut out);
    out
}

fn retraction_unsupported() -> Error {
    Error::new(Code::FAIL, "this aggregate does not support retractions")
}
