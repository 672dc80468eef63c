//! The common type of values that are compared, chosen among or joined.

use super::arithmetic::{days_as_duration, duration};
use super::casts::uncounted;
use super::{Typed, cast, decimals, physical, typed_literal};
use wellhead_base::error::Cause;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar, call, lit};
use wellhead_expr::logical::SqlType;

/// Types a comparison.
pub(super) fn compare(function: &str, values: Vec<Typed>) -> Result<Typed> {
    let values = decimals::beside_long_integers(decimals::quoted_fractions(values));
    physical::call(function, comparable(values)?)
}

fn comparable(values: Vec<Typed>) -> Result<Vec<Typed>> {
    decimals::comparable(align(values)?.into_iter().map(sort_key).collect())
}

/// Types a function that returns one of its arguments.
pub(super) fn choose(function: &str, values: Vec<Typed>) -> Result<Typed> {
    let (values, ty) = unify(function, values)?;
    if ty == SqlType::Interval && matches!(function, "greatest" | "least") {
        return Ok(Typed::of_packed(call(function, values.into_iter().map(Typed::packed))));
    }
    // nullif keeps the type of its first argument.
    let first = values.first().filter(|v| function == "nullif" && v.ty != SqlType::Null);
    let ty = first.map_or(ty, |v| v.ty.clone());
    Ok(physical::call(function, values)?.with_type(ty))
}

pub fn case(when: Vec<(Typed, Typed)>, otherwise: Option<Typed>) -> Result<Typed> {
    let (conditions, mut values): (Vec<_>, Vec<_>) = when.into_iter().unzip();
    values.extend(otherwise);
    let (values, ty) = unify("CASE", decimals::exact_literals(values))?;
    let mut values = values.into_iter().map(|value| value.expr);
    let arms = conditions.into_iter().zip(&mut values);
    let when = arms.map(|(c, value)| Ok((condition(c)?.expr, value))).collect::<Result<_>>()?;
    Ok(Typed::new(Expr::Case { when, otherwise: values.next().map(Box::new) }, ty))
}

pub fn condition(value: Typed) -> Result<Typed> {
    match &value.ty {
        SqlType::Bool => Ok(value),
        SqlType::Null if matches!(value.expr, Expr::Lit(_)) => Ok(value),
        SqlType::Null | SqlType::Json | SqlType::PgJson => cast(value, &SqlType::Bool),
        ty => Err(Error::sql(
            SqlState::DatatypeMismatch,
            format!("the condition {} is {ty}, not bool", value.expr),
        )),
    }
}

/// The type of a column with these values.
pub fn common_type(values: &[Typed]) -> Result<SqlType> {
    let typed: Vec<_> = values.iter().filter(|v| v.ty != SqlType::Null).cloned().collect();
    let has = |ty: SqlType| typed.iter().any(|v| v.ty == ty);
    match typed.first() {
        None => Ok(SqlType::Null),
        Some(first) if typed.iter().all(|v| v.ty == first.ty) => Ok(first.ty.clone()),
        // Only JSON holds both every integer and every fraction.
        _ if has(SqlType::Json) && has(SqlType::Int) && !has(SqlType::String) => Ok(SqlType::Json),
        _ => Ok(unify("the values of a column", typed)?.1),
    }
}

/// Keys of one physical type that are equal if `a = b`.
pub fn join_keys(a: Typed, b: Typed) -> Result<(Typed, Typed)> {
    let (a, b) = (a.widened(), b.widened());
    let is_exact = |v: &Typed| matches!(v.ty, SqlType::Int | SqlType::Decimal { .. });
    if a.ty == SqlType::Json && is_exact(&b) {
        let converted = cast(a.clone(), &b.ty)?.expr;
        let key = call("if", [a.expr.eq(converted.clone()), converted, lit(Scalar::Null)]);
        return Ok((uncounted(Typed::new(key, b.ty.clone())), b));
    }
    if b.ty == SqlType::Json && is_exact(&a) {
        return join_keys(b, a).map(|(b, a)| (a, b));
    }
    let (mut keys, ty) = unify("=", comparable(vec![a, b])?)?;
    let ty = SqlType::from(ty.physical());
    let convert = |k: Typed| if k.ty.physical() == ty.physical() { Ok(k) } else { cast(k, &ty) };
    Ok((convert(keys.remove(0))?, convert(keys.remove(0))?))
}

/// A value whose physical order is the logical order of this one.
pub fn sort_key(value: Typed) -> Typed {
    match value.ty {
        SqlType::Interval => Typed::new(value.millis(), SqlType::Duration),
        SqlType::PgInterval => super::postgres::interval_length(value),
        SqlType::Numeric => super::postgres::numeric::key(value),
        _ => value,
    }
}

/// Converts the values as far as the engine does not, and returns their common type. An error names
/// the `construct` that needs it.
pub(super) fn unify(construct: &str, values: Vec<Typed>) -> Result<(Vec<Typed>, SqlType)> {
    let values = decimals::unified(align(values)?)?;
    let common =
        physical::call("coalesce", values.clone()).map_err(|e| in_construct(construct, e))?;
    let typed: Vec<_> =
        values.iter().filter(|v| v.ty != SqlType::Null && v.text().is_none()).collect();
    let ty = match typed.first() {
        Some(_) if typed.iter().all(|v| v.ty == SqlType::Date) => SqlType::Date,
        Some(first) if first.is_postgres_time() && typed.iter().all(|v| v.ty == first.ty) => {
            first.ty.clone()
        }
        Some(_) if typed.iter().all(|v| v.is_duration()) => duration(common).ty,
        _ => common.ty,
    };
    Ok((values, ty))
}

/// Replaces the name of a function that has rejected its arguments.
fn in_construct(name: &str, error: Error) -> Error {
    match (error.typed_cause(), error.message().split_once(':')) {
        (Some(Cause::InvalidArguments), Some((_, why))) => error.reworded(format!("{name}:{why}")),
        _ => error,
    }
}

/// Converts the values that stand beside a time or an interval.
fn align(values: Vec<Typed>) -> Result<Vec<Typed>> {
    let Some(other) = values.iter().find(|v| v.is_interval() || v.ty == SqlType::Time) else {
        return Ok(values);
    };
    let (is_duration, ty) = (other.is_duration(), other.ty.clone());
    let parse = |value: Typed| match value.text() {
        Some(text) if !is_duration || text.trim().parse::<f64>().is_err() => {
            typed_literal(&ty, text)
        }
        _ => Ok(days_as_duration(value)),
    };
    let values = values.into_iter().map(parse).collect::<Result<Vec<_>>>()?;
    let textual = values.iter().find(|v| matches!(v.ty, SqlType::Time | SqlType::Interval));
    let Some(to) = textual.map(|v| v.ty.clone()) else { return Ok(values) };
    let convert = |value: Typed| match &value.ty {
        SqlType::Null | SqlType::Json | SqlType::String => cast(value, &to),
        from if *from == to || to == SqlType::Interval && value.is_duration() => cast(value, &to),
        from => Err(Error::sql(
            SqlState::DatatypeMismatch,
            format!("{from} and {to} have no type in common; cast one of them"),
        )),
    };
    values.into_iter().map(convert).collect()
}
