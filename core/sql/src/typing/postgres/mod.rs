//! PostgreSQL's typing: an expression has the value that it has there, or is refused.
//!
//! A string literal takes the type that its place needs. A name that PostgreSQL lacks is a
//! function of the engine, whose times are converted on the way in and out.
//!
//! `SqlType::Timestamp`, the type of event times and of classic tables, is a `timestamptz(3)` here.
//! Comparisons and fixed shifts keep it, because windows, interval joins and scans recognize those.

mod arithmetic;
pub(crate) mod arrays;
mod casts;
mod coercion;
mod functions;
mod integers;
mod json;
mod json_text;
pub(super) mod numeric;
pub(super) mod real;
mod strings;
mod time;
mod time_functions;
mod types;

pub use coercion::{canonical, group_key, json_order};
pub use functions::{borrowed_call, is_borrowed, is_function};
pub(super) use time::{elapsed, interval_length, of_packed, packed};
pub use time::{fixed_micros, from_engine, micros, of_micros, to_engine};
pub use types::{FIXED_NUMERIC, Modifier, Target, number, type_name};

use super::{Typed, physical};
use arrow_array::Array;
use arrow_array::cast::AsArray;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Schema;
use wellhead_expr::expr::{Bound, Expr, Scalar, call, lambda, lit};
use wellhead_expr::logical::SqlType;

/// A call whose arguments have the types of its parameters.
fn kernel<const N: usize>(name: &str, args: [Expr; N], ty: SqlType) -> Typed {
    Typed::new(call(name, args), ty)
}

fn null(ty: &SqlType) -> Typed {
    Typed::new(lit(Scalar::Null).cast(ty.physical()), ty.clone())
}

fn list_of(element: SqlType) -> SqlType {
    SqlType::List(Box::new(element))
}

/// Applies `convert` to each element of a list.
fn each(list: Typed, convert: &dyn Fn(Typed) -> Result<Typed>) -> Result<Typed> {
    const ELEMENT: &str = "_each";
    let SqlType::List(of) = &list.ty else { return Err(mismatch(&list, "an array")) };
    let element = Typed::new(call(lambda::PARAMETER, [lit(ELEMENT)]), (**of).clone());
    let body = convert(element.clone())?;
    if body.expr == element.expr {
        return Ok(list.with_type(list_of(body.ty)));
    }
    let function = call(lambda::LAMBDA, [lit(ELEMENT), body.expr]);
    Ok(kernel("array_transform", [list.expr, function], list_of(body.ty)))
}

fn mismatch(value: &Typed, wanted: &str) -> Error {
    let found = type_name(&value.ty);
    Error::sql(
        SqlState::DatatypeMismatch,
        format!("expected {wanted}, but this value is {found}: add a cast"),
    )
}

/// The value of a constant. Inside, None is null.
#[allow(clippy::option_option)]
pub(crate) fn evaluate(e: &Expr) -> Option<Option<Scalar>> {
    if !physical::is_constant(e) {
        return None;
    }
    let bound = Bound::new(e, &*Schema::new(Vec::new(), 0).ok()?).ok()?;
    let value = bound.constant()?;
    if value.is_null(0) {
        return Some(None);
    }
    let int = value.as_primitive_opt::<arrow_array::types::Int64Type>().map(|n| n.value(0).into());
    let text = || value.as_string_opt::<i32>().map(|text| text.value(0).into());
    int.or_else(text).map(Some)
}

fn constant_int(e: &Expr) -> Option<i64> {
    if let Scalar::Int(n) = evaluate(e)?? { Some(n) } else { None }
}
