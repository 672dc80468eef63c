//! The sum of a `numeric` whose values have their own scales, from aggregates that DataFusion has.

use super::value::Definition;
use crate::function::Kernel;
use crate::output::to_physical;
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal256Type, Int64Type};
use arrow_array::{Array, Decimal256Array, Int64Array};
use arrow_buffer::i256;
use arrow_schema::DataType;
use std::sync::Arc;
use wellhead_expr::decimal::{DIGITS_MAX, Decimal, pow10};
use wellhead_expr::failures::{self, FailureKind};
use wellhead_expr::{Type, numeric};
use wellhead_sql::SqlType;

const TERM: DataType = DataType::Decimal256(DIGITS_MAX, 0);
const TOTAL: DataType = DataType::Decimal256(DIGITS_MAX + 10, 0);

/// The whole part of a value, its fraction in 38 digits, and its scale. Each has its aggregate and
/// the type of that.
pub fn parts() -> [(Definition, &'static str, DataType); 3] {
    let whole = |value: Decimal| value.units() / pow10(value.scale());
    let fraction =
        |value: Decimal| value.units() % pow10(value.scale()) * pow10(DIGITS_MAX - value.scale());
    let scales: Kernel = Box::new(|args| {
        let values = to_physical(&args[0], &SqlType::Numeric)?;
        let scales = numeric::values(&values).map(|value| Some(i64::from(value?.scale())));
        Ok(Arc::new(scales.collect::<Int64Array>()))
    });

    [
        (term("whole part", whole), "sum", TOTAL),
        (term("fraction", fraction), "sum", TOTAL),
        (Definition::new("scale", DataType::Int64, scales), "max", DataType::Int64),
    ]
}

fn term(name: &str, part: fn(Decimal) -> i128) -> Definition {
    let compute: Kernel = Box::new(move |args| {
        let values = to_physical(&args[0], &SqlType::Numeric)?;
        let terms = numeric::values(&values).map(|value| Some(i256::from_i128(part(value?))));
        Ok(Arc::new(terms.collect::<Decimal256Array>().with_data_type(TERM)))
    });
    Definition::new(name, TERM, compute)
}

/// Joins the aggregates of the [`parts`]. A sum that does not fit is null, and is reported.
pub fn of_totals() -> Definition {
    let compute: Kernel = Box::new(|args| {
        let [wholes, fractions] = [0, 1].map(|at| args[at].as_primitive::<Decimal256Type>());
        let scales = args[2].as_primitive::<Int64Type>();
        let sum = |row: usize| {
            let scale = scales.is_valid(row).then(|| scales.value(row) as u8)?;
            let whole = wholes.value(row).checked_mul(i256::from_i128(pow10(DIGITS_MAX)))?;
            numeric::fitted(whole.checked_add(fractions.value(row))?, DIGITS_MAX, scale)
        };

        let sums = numeric::column((0..scales.len()).map(sum));
        let overflows = (sums.null_count() - scales.null_count()) as u64;
        let example = || format!("a sum of more than {DIGITS_MAX} digits");
        failures::report(FailureKind::Overflow, overflows, &example);
        Ok(sums)
    });
    Definition::new("sum as numeric", Type::Numeric.arrow(), compute)
}
