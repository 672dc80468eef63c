//! Explicit casts, and the literals that name their type.

use super::literals::string;
use super::{Typed, decimals, literal, physical, postgres};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::calendar::{self, DAY_MS};
use wellhead_expr::expr::{Expr, Scalar, call, functions, lit};
use wellhead_expr::logical::{Interval, SqlType, time};
use wellhead_expr::{Decimal, Type};

/// `CAST(value AS to)`.
pub fn cast(value: Typed, to: &SqlType) -> Result<Typed> {
    use SqlType::{
        Date, Duration, FractionalDuration, Interval, Json, Null, String, Time, Timestamp,
    };
    if matches!(to, SqlType::PgTimestamp | SqlType::PgTimestampTz | SqlType::PgInterval) {
        return crate::Postgres::default().convert(postgres::from_engine(value), to);
    }
    let value = value.widened();
    let expr = match (&value.ty, to) {
        (Null, Null) | (Time, Time | String) | (Interval, Interval | String) => value.expr,
        (Null, _) if *to != Date => Expr::Lit(Scalar::Null).cast(to.physical()),
        (String | Json, Time) => Typed::of_micros(value.micros()).expr,
        (Timestamp, Time) => {
            let ms = call("%", [value.expr.cast(Type::Int), lit(DAY_MS)]);
            Typed::of_micros(call("*", [ms, lit(1000)])).expr
        }
        (Time, Duration | Interval) => return cast(value.since_midnight(), to),
        (String | Json | Duration | FractionalDuration, Interval)
        | (Duration | FractionalDuration, String) => Typed::of_packed(value.packed()).expr,
        (String | Interval, Duration) => call("_duration", [value.expr]),
        (Date, String) => call("strftime", [value.expr, lit("%Y-%m-%d")]),
        (Date | Time | Interval, Json) => {
            call("||", [lit("\""), cast(value, &String)?.expr, lit("\"")]).cast(Type::Json)
        }
        (from @ (Time | Interval), _)
        | (from, Time | Interval | Null | SqlType::Opaque(_))
        | (from @ (Date | Timestamp), Duration)
        | (from @ (Duration | FractionalDuration), Date) => {
            return Err(Error::sql(
                SqlState::CannotCoerce,
                format!("there is no cast from {from} to {to}"),
            ));
        }
        (_, Date) => call("date_trunc", [lit("day"), physical_cast(value, &Type::Timestamp)?]),
        (_, SqlType::Decimal { .. }) => physical_cast(decimals::exact(value), &to.physical())?,
        _ => physical_cast(value, &to.physical())?,
    };
    Ok(Typed::new(expr, to.clone()))
}

/// `DATE '2024-01-31'` and the like.
pub fn typed_literal(ty: &SqlType, text: &str) -> Result<Typed> {
    let not = |what: &str| {
        Error::sql(SqlState::InvalidTextRepresentation, format!("'{text}' is not a {what}"))
    };
    let expr = match ty {
        SqlType::Timestamp | SqlType::Date => {
            let ms = calendar::parse_lenient(text).ok_or_else(|| not(&ty.to_string()))?;
            let time_of_day = if *ty == SqlType::Date { ms.rem_euclid(DAY_MS) } else { 0 };
            Expr::Lit(Scalar::Timestamp(ms - time_of_day))
        }
        SqlType::Time => lit(time::format(time::parse(text).ok_or_else(|| not("time"))?)),
        SqlType::Duration | SqlType::FractionalDuration | SqlType::Interval => {
            return Interval::parse(text).map(Typed::of_interval);
        }
        SqlType::Decimal { .. } => {
            let exact = Decimal::parse(text).ok_or_else(|| not("decimal of at most 38 digits"))?;
            return Ok(literal(Scalar::Decimal(exact)));
        }
        _ => return cast(string(text), ty),
    };
    Ok(Typed::new(expr, ty.clone()))
}

/// A cast whose failures are not counted.
pub fn try_cast(value: Typed, to: &SqlType) -> Result<Typed> {
    cast(value, to).map(uncounted)
}

pub(super) fn uncounted(value: Typed) -> Typed {
    match value.expr {
        Expr::Lit(_) => value,
        expr => Typed::new(call(functions::TRY, [expr]), value.ty),
    }
}

/// Normalizes the text of a source's time of day, interval or UUID, and rounds a `real`, so that
/// equal values are equal.
pub fn scanned(column: Typed) -> Typed {
    match column.ty {
        SqlType::Time => Typed::of_micros(column.micros()),
        SqlType::Interval => Typed::of_packed(column.packed()),
        SqlType::PgInterval => postgres::of_packed(postgres::packed(column)),
        SqlType::PgUuid => Typed::new(call("_pg_uuid", [column.expr]), SqlType::PgUuid),
        SqlType::Real => postgres::real::rounded(column),
        _ => column,
    }
}

fn physical_cast(value: Typed, to: &Type) -> Result<Expr> {
    if let Some(constant) = spelled_as_cast(&value.expr, to) {
        return Ok(Expr::Lit(constant));
    }
    Ok(physical::node(vec![value], &|mut args| args.remove(0).cast(to.clone()))?.expr)
}

/// The literal whose canonical text is this cast.
fn spelled_as_cast(value: &Expr, to: &Type) -> Option<Scalar> {
    let Expr::Lit(value) = value else { return None };
    match (value, to) {
        (Scalar::Int(ms), Type::Timestamp) => Some(Scalar::Timestamp(*ms)),
        (Scalar::String(text), Type::Float) if ["NaN", "inf", "-inf"].contains(&text.as_str()) => {
            text.parse().ok().map(Scalar::Float)
        }
        (Scalar::String(text), Type::Decimal { .. }) => {
            let exact = Scalar::Decimal(Decimal::parse(text).filter(|d| d.to_string() == *text)?);
            (literal(exact.clone()).ty.physical() == *to).then_some(exact)
        }
        _ => None,
    }
}
