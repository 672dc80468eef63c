//! Casts between a `numeric` and other numbers, and from text.

use super::texts;
use crate::decimal::{self, Decimal};
use crate::expr::decimal_column;
use crate::expr::eval::Kernel;
use crate::numeric::{column, trim, values};
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type, Int64Type};
use arrow_array::{ArrayRef, Float64Array, Int64Array};
use std::sync::Arc;

pub(super) fn kernel(from: &Type, to: &Type) -> Option<Kernel> {
    let is_json = *from == Type::Json;
    Some(match (from, to.clone()) {
        (Type::Int, Type::Numeric) => of_column(|a| {
            column(a.as_primitive::<Int64Type>().iter().map(|n| Decimal::new(n?.into(), 0)))
        }),
        (&Type::Decimal { scale, .. }, Type::Numeric) => of_column(move |a| {
            column(a.as_primitive::<Decimal128Type>().iter().map(|n| Decimal::new(n?, scale)))
        }),
        // As in PostgreSQL, it takes 15 digits of a float.
        (Type::Float, Type::Numeric) => of_column(|a| {
            let convert = |x: f64| Decimal::parse(&format!("{x:.14e}")).map(trim);
            column(a.as_primitive::<Float64Type>().iter().map(|x| convert(x?)))
        }),
        (Type::String | Type::Json, Type::Numeric) => of_column(move |a| {
            column(texts(a.as_string(), is_json).map(|text| Decimal::parse(&text?)))
        }),

        (Type::Numeric, Type::Int) => of_column(|a| {
            let whole = |d: Decimal| i64::try_from(decimal::rescale(d.units(), d.scale(), 0)?).ok();
            Arc::new(values(a).map(|d| whole(d?)).collect::<Int64Array>())
        }),
        (Type::Numeric, to @ Type::Decimal { scale, .. }) => of_column(move |a| {
            let units = |d: Decimal| decimal::rescale(d.units(), d.scale(), scale);
            decimal_column(values(a).map(|d| units(d?)).collect(), None, &to)
        }),
        (Type::Numeric, Type::Float) => of_column(|a| {
            let nearest = |d: Decimal| decimal::to_float(d.units(), d.scale());
            Arc::new(values(a).map(|d| d.map(nearest)).collect::<Float64Array>())
        }),
        _ => return None,
    })
}

fn of_column(convert: impl Fn(&ArrayRef) -> ArrayRef + Send + Sync + 'static) -> Kernel {
    Arc::new(move |args, _| Ok(convert(args[0].array())))
}
