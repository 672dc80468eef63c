//! The limits of a one-off query.

use crate::output::cast_exact;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, IntervalMonthDayNanoType};
use arrow_array::{Array, ArrayRef, Float64Array};
use arrow_schema::{DataType, TimeUnit};
use wellhead_base::{Error, Result};
pub use wellhead_sql::with_large_stack;
pub use wellhead_streams::sql::memory::MemoryLimit;

/// Whether a function makes a list of any length from small arguments. DataFusion allocates it
/// outside its memory pool.
pub(crate) fn generates_lists(function: &str) -> bool {
    is_range(function) || function.ends_with("_repeat") || function.ends_with("_resize")
}

fn is_range(function: &str) -> bool {
    matches!(function, "range" | "generate_series")
}

/// The lists of one batch may take a quarter of the limit, since the engine copies them.
pub(crate) fn check_generated_lists(
    function: &str,
    args: &[ArrayRef],
    limit: MemoryLimit,
) -> Result<()> {
    let (mut bounds, mut element_bytes, rows) = (args, 8, args[0].len());
    if !is_range(function) {
        bounds = args.get(1..2).unwrap_or_default();
        let element = args.get(if function.ends_with("_repeat") { 0 } else { 2 });
        let bytes = element.and_then(|e| e.to_data().get_slice_memory_size().ok());
        element_bytes = element_bytes.max(bytes.unwrap_or(0) / rows.max(1));
    }
    let bounds = bounds.iter().map(magnitudes).collect::<Result<Vec<_>>>()?;
    let length = |row| match &bounds[..] {
        _ if bounds.iter().any(|bound| bound.is_null(row)) => 0.0,
        [stop] => stop.value(row),
        [start, stop] => stop.value(row) - start.value(row),
        [start, stop, step] if step.value(row) != 0.0 => {
            (stop.value(row) - start.value(row)) / step.value(row)
        }
        _ => 0.0,
    };
    let elements: f64 = (0..rows).map(|row| length(row).max(0.0)).sum();
    if (elements * element_bytes as f64) as usize > limit.bytes() / 4 {
        return Err(Error::invalid_arg(limit.exceeded(&format!("the list of {function}()"))));
    }
    Ok(())
}

/// Numbers, or times and intervals in microseconds.
fn magnitudes(column: &ArrayRef) -> Result<Float64Array> {
    if let Some(intervals) = column.as_primitive_opt::<IntervalMonthDayNanoType>() {
        return Ok(intervals.unary(|i| {
            (f64::from(i.months) * 30.0 + f64::from(i.days)) * 86_400e6 + i.nanoseconds as f64 / 1e3
        }));
    }
    let numbers = if column.data_type().is_numeric() {
        column.clone()
    } else {
        cast_exact(column, &DataType::Timestamp(TimeUnit::Microsecond, None))?
    };
    Ok(cast_exact(&numbers, &DataType::Float64)?.as_primitive::<Float64Type>().clone())
}
