//! Finishes aggregates outside DataFusion: from the values of a group or frame, with the
//! accumulators of continuous queries, or from an exact sum.

use super::value::Definition;
use crate::function::Kernel;
use crate::output::{cast_exact, to_physical};
use crate::scan::normal;
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal256Type, Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, BooleanArray, Decimal256Array, Float64Array, UInt32Array};
use arrow_buffer::i256;
use arrow_ord::ord::make_comparator;
use arrow_schema::{DataType, SortOptions};
use arrow_select::nullif::nullif;
use arrow_select::take::take;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::chunk::{Chunk, kernel};
use wellhead_expr::expr::{Expr, Scalar, col};
use wellhead_expr::failures::{self, FailureKind};
use wellhead_expr::{Field, Schema, Type};
use wellhead_sql::SqlType;
use wellhead_sql::plan::{AggregateCall, SortKey};
use wellhead_streams_engine::agg;
use wellhead_streams_engine::agg::{Agg, Argument, Modifiers, RANK_TOLERANCE, interpolate};

/// Aggregates each list. DataFusion has applied the call's clauses.
pub fn of_lists(call: &AggregateCall, input: Type, result: &Type) -> Result<Definition> {
    let fold = Fold::new(call, Modifiers::default(), vec![input], result)?;
    let compute: Kernel = Box::new(move |args| {
        let lists = args[0].as_list::<i32>();
        let offsets = lists.value_offsets();
        let at = |row: usize| (offsets[row] - offsets[0]) as usize;
        let groups: Vec<_> = (0..lists.len()).map(|row| at(row)..at(row + 1)).collect();
        let values = lists.values().slice(offsets[0] as usize, at(lists.len()));
        let is_empty: BooleanArray = groups.iter().map(|rows| Some(rows.is_empty())).collect();
        nullif(&fold.run(&[values], &groups)?, &is_empty).map_err(kernel)
    });
    Ok(Definition { identity: None, ..Definition::new(&call.function, result.arrow(), compute) })
}

/// Aggregates a frame. Its columns are the value and the sort keys, which have these `types`, and
/// then the filter if there is one.
pub fn of_frame(call: &AggregateCall, types: Vec<Type>, result: &Type) -> Result<Definition> {
    let key = |(i, key): (usize, &SortKey)| SortKey { expr: col(i.to_string()), ..key.clone() };
    let order_by = (1..).zip(&call.order_by).map(key).collect();
    let (width, distinct) = (types.len(), call.distinct);
    let modifiers = Modifiers { order_by, limit: call.limit, ignore_nulls: false };
    let fold = Fold::new(call, modifiers, types, result)?;
    let compute: Kernel = Box::new(move |args| {
        let filter = args.get(width).map(|column| column.as_boolean());
        let passes = |row: &usize| filter.is_none_or(|f| f.is_valid(*row) && f.value(*row));
        let mut rows: Vec<usize> = (0..args[0].len()).filter(passes).collect();
        if distinct {
            let order =
                make_comparator(&args[0], &args[0], SortOptions::default()).map_err(kernel)?;
            rows.sort_by(|a, b| order(*a, *b));
            rows.dedup_by(|a, b| order(*a, *b).is_eq());
        }
        let rows = UInt32Array::from_iter_values(rows.into_iter().map(|row| row as u32));
        let columns = args[..width].iter().map(|column| take(column, &rows, None).map_err(kernel));
        fold.run(&columns.collect::<Result<Vec<_>>>()?, std::slice::from_ref(&(0..rows.len())))
    });
    Ok(Definition { identity: None, ..Definition::new(&call.function, result.arrow(), compute) })
}

/// Like [`of_frame`] for a sum or mean of floats, which is common enough to need its own loop.
pub fn float_sum_of_frame(is_mean: bool) -> Definition {
    let compute: Kernel = Box::new(move |args| {
        let values = to_physical(&args[0], &SqlType::Float)?;
        let filter = args.get(1).map(|column| column.as_boolean());
        let (mut sum, mut count) = (0.0, 0_u32);
        for (row, value) in values.as_primitive::<Float64Type>().iter().enumerate() {
            if let Some(value) = value
                && filter.is_none_or(|f| f.is_valid(row) && f.value(row))
            {
                sum += value;
                count += 1;
            }
        }

        let divisor = if is_mean { f64::from(count) } else { 1.0 };
        Ok(Arc::new(Float64Array::from(vec![(count > 0).then_some(sum / divisor)])))
    });
    Definition::new(if is_mean { "mean" } else { "sum" }, DataType::Float64, compute)
}

struct Fold {
    agg: Agg,
    schema: Arc<Schema>,
}

impl Fold {
    fn new(
        call: &AggregateCall,
        clauses: Modifiers,
        types: Vec<Type>,
        result: &Type,
    ) -> Result<Fold> {
        let param = match (call.args.get(1), result) {
            (Some(Expr::Lit(Scalar::Float(fraction))), _) => Some(*fraction),
            (Some(Expr::Lit(Scalar::Int(fraction))), _) => Some(*fraction as f64),
            (None, Type::Decimal { scale, .. }) if call.function == "mean" => {
                Some(f64::from(*scale))
            }
            _ => None,
        };
        if agg::is_percentile(&call.function) && !param.is_some_and(|q| (0.0..=1.0).contains(&q)) {
            let why = "the fraction of a percentile must be a constant from 0 to 1";
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        let reduce = call.args.get(1).cloned().filter(|_| call.function == "string_agg");
        let arg = Some(clauses.wrap(col("0")));
        let fields = types.into_iter().enumerate().map(|(i, ty)| Field::new(i.to_string(), ty));
        let agg = Agg { function: call.function.clone(), arg, param, reduce };
        Ok(Fold { agg, schema: Schema::new(fields.collect(), 0)? })
    }

    /// The groups are consecutive, and cover the columns.
    fn run(&self, columns: &[ArrayRef], groups: &[Range<usize>]) -> Result<ArrayRef> {
        let typed = columns.iter().zip(self.schema.fields());
        let columns = typed.map(|(column, f)| Ok(normal(&to_physical(column, &(&f.ty).into())?)));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        // Quickselect is faster than an accumulator that keeps its values sorted.
        match (self.agg.function.as_str(), self.agg.param) {
            ("quantile", Some(q)) => return continuous_percentiles(&columns[0], groups, q),
            ("quantile_disc", Some(q)) => return discrete_percentiles(&columns[0], groups, q),
            _ => {}
        }
        let all: Vec<u32> = (0..groups.len() as u32).collect();
        let slots = groups.iter().zip(&all).flat_map(|(rows, slot)| rows.clone().map(|_| *slot));
        let (slots, times): (Vec<u32>, Vec<i64>) = slots.zip(0..).unzip();
        let rows = Chunk::new(self.schema.clone(), columns, times.clone());
        let values = Argument::new(&self.agg, &self.schema)?.map(|a| a.eval(&rows)).transpose()?;
        let mut accumulator = agg::accumulator(&self.agg, &self.schema, false)?;
        accumulator.resize(groups.len());
        accumulator.update(&slots, values.as_ref(), &times)?;
        accumulator.output(&all)
    }
}

fn continuous_percentiles(column: &ArrayRef, groups: &[Range<usize>], q: f64) -> Result<ArrayRef> {
    let floats = cast_exact(column, &DataType::Float64)?;
    let (floats, mut values) = (floats.as_primitive::<Float64Type>(), Vec::new());
    let percentile = |group: &Range<usize>| {
        values.clear();
        values
            .extend(group.clone().filter(|row| floats.is_valid(*row)).map(|row| floats.value(row)));
        let rank = q * values.len().checked_sub(1)? as f64;
        let (_, &mut at, greater) = values.select_nth_unstable_by(rank as usize, f64::total_cmp);
        let next = greater.iter().copied().min_by(f64::total_cmp).filter(|_| rank.fract() > 0.0);
        Some(next.map_or(at, |next| interpolate(at, next, rank.fract())))
    };
    Ok(Arc::new(groups.iter().map(percentile).collect::<Float64Array>()))
}

fn discrete_percentiles(column: &ArrayRef, groups: &[Range<usize>], q: f64) -> Result<ArrayRef> {
    let order = make_comparator(column, column, SortOptions::default()).map_err(kernel)?;
    let percentile = |group: &Range<usize>| {
        let mut rows: Vec<usize> = group.clone().filter(|row| column.is_valid(*row)).collect();
        let rank = (q * RANK_TOLERANCE * rows.len() as f64).ceil() as usize;
        let at = rank.saturating_sub(1).min(rows.len().checked_sub(1)?);
        Some(*rows.select_nth_unstable_by(at, |a, b| order(*a, *b)).1 as u32)
    };
    take(column, &groups.iter().map(percentile).collect::<UInt32Array>(), None).map_err(kernel)
}

/// Converts wide sums to `result`, after dividing them by their counts for a mean. A value that
/// does not fit is null, and is reported.
pub fn narrowed(result: &Type, is_mean: bool) -> Definition {
    let (ty, function) = (result.clone(), if is_mean { "avg" } else { "sum" });
    let compute: Kernel = Box::new(move |args| {
        let wide = match (args.get(1), &ty) {
            (Some(counts), Type::Decimal { scale, .. }) => means(&args[0], counts, *scale as i8)?,
            _ => args[0].clone(),
        };
        let narrow = arrow_cast::cast(&wide, &ty.arrow()).map_err(kernel)?;
        let overflows = (narrow.null_count() - wide.null_count()) as u64;
        if overflows > 0 {
            let example = || format!("an aggregate that exceeds {ty}");
            failures::report(FailureKind::Overflow, overflows, &example);
        }
        Ok(narrow)
    });
    Definition::new(&format!("{function} as {result}"), result.arrow(), compute)
}

/// Truncated, as in a continuous query.
fn means(sums: &ArrayRef, counts: &ArrayRef, scale: i8) -> Result<ArrayRef> {
    let wide = DataType::Decimal256(arrow_schema::DECIMAL256_MAX_PRECISION, scale);
    let sums = cast_exact(sums, &wide)?;
    let pairs =
        sums.as_primitive::<Decimal256Type>().iter().zip(counts.as_primitive::<Int64Type>());
    let means = pairs.map(|(sum, count)| sum?.checked_div(i256::from(count?)));
    Ok(Arc::new(means.collect::<Decimal256Array>().with_data_type(wide)))
}
