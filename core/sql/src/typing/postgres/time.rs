//! The forms in which times and intervals are computed, and their arithmetic.

use super::super::{self as engine, Typed};
use super::coercion::{is_untyped, read_number};
use super::types::FIXED_NUMERIC;
use super::{constant_int, evaluate, kernel, null, type_name};
use crate::Postgres;
use crate::plan::arguments;
use SqlType::{Date, Float, Int, PgInterval, PgTimestamp, PgTimestampTz, Time, Timestamp};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Type;
use wellhead_expr::expr::{Expr, Scalar, call, lit};
use wellhead_expr::logical::SqlType;
use wellhead_expr::postgres::interval::Interval;

pub(super) fn is_timestamp(ty: &SqlType) -> bool {
    matches!(ty, Date | Timestamp | PgTimestamp | PgTimestampTz)
}

pub(super) fn is_temporal(ty: &SqlType) -> bool {
    is_timestamp(ty) || matches!(ty, Time | PgInterval)
}

/// The microseconds of a date or timestamp, without regard to any zone.
pub fn micros(value: Typed) -> Expr {
    match value.ty {
        Date | Timestamp => call("*", [value.expr.cast(Type::Int), lit(1000)]),
        _ => call("_pg_micros", [value.expr]),
    }
}

/// The inverse of [`micros`]. It drops the digits that the type lacks.
pub fn of_micros(time: Expr, ty: &SqlType) -> Typed {
    let millis = |time| call("_pg_millis", [time]).cast(Type::Timestamp);
    match ty {
        Date => kernel("date_trunc", [lit("day"), millis(time)], Date),
        Timestamp => Typed::new(millis(time), Timestamp),
        PgTimestamp => kernel("_pg_timestamp", [time], PgTimestamp),
        _ => kernel("_pg_instant", [time], PgTimestampTz),
    }
}

/// See [`Interval::pack`].
pub fn packed(interval: Typed) -> Expr {
    call("_pg_interval", [interval.expr])
}

pub fn of_packed(packed: Expr) -> Typed {
    kernel("_pg_interval_text", [packed], PgInterval)
}

pub fn interval(months: Expr, days: Expr, micros: Expr) -> Typed {
    of_packed(call("_pg_make_interval", [months, days, micros]))
}

/// An interval of whole days and the rest.
pub fn elapsed(micros: Expr) -> Typed {
    of_packed(call(
        "_pg_justify",
        [packed(interval(lit(0), lit(0), micros)), lit(true), lit(false)],
    ))
}

pub(super) fn field(unit: &str, interval: Typed) -> Expr {
    call("_pg_interval_field", [lit(unit), packed(interval)])
}

/// The microseconds by which intervals compare.
pub fn interval_length(interval: Typed) -> Typed {
    let length = elapsed_micros(&interval.expr).cloned();
    Typed::new(length.unwrap_or_else(|| field("length", interval)), Int)
}

/// The argument of [`elapsed`]. A view can follow the clock only if it sees that difference.
fn elapsed_micros(mut e: &Expr) -> Option<&Expr> {
    for wrapper in ["_pg_interval_text", "_pg_justify", "_pg_interval", "_pg_interval_text"] {
        e = arguments(e, wrapper)?.first()?;
    }
    let [months, days, micros] = arguments(e, "_pg_make_interval")? else { return None };
    (*months == lit(0) && *days == lit(0)).then_some(micros)
}

pub(super) fn constant_interval(value: &Typed) -> Option<Interval> {
    match evaluate(&value.expr)?? {
        Scalar::String(text) if value.ty == PgInterval => Interval::parse(&text),
        _ => None,
    }
}

/// The length of a constant interval without months.
pub fn fixed_micros(value: &Typed) -> Option<i64> {
    constant_interval(value).filter(|interval| interval.months == 0).map(Interval::length)
}

/// Converts a value of a classic table, or of a function of the engine.
pub fn from_engine(value: Typed) -> Typed {
    match value.ty {
        SqlType::Duration | SqlType::FractionalDuration => {
            elapsed(call("*", [value.expr, lit(1000)]).cast(Type::Int))
        }
        SqlType::Interval => of_packed(packed(value)),
        _ => value,
    }
}

/// Converts a value for the engine's functions and builders, which have milliseconds and fixed
/// scales.
pub fn to_engine(value: Typed) -> Typed {
    match value.ty {
        PgTimestamp | PgTimestampTz => {
            let is_instant = value.ty == PgTimestampTz;
            let time = of_micros(micros(value), &Timestamp);
            let ms = constant_int(&time.expr.clone().cast(Type::Int));
            ms.map_or(time, |ms| engine::literal(Scalar::Timestamp(ms))).with_instant(is_instant)
        }
        PgInterval => {
            let literal = constant_interval(&value)
                .and_then(|i| engine::typed_literal(&SqlType::Interval, &i.to_string()).ok());
            literal.unwrap_or_else(|| Typed::of_packed(call("_interval", [value.expr])))
        }
        SqlType::Numeric => Typed::new(value.expr.cast(FIXED_NUMERIC.physical()), FIXED_NUMERIC),
        SqlType::Real => super::real::as_double(value),
        _ => value.widened(),
    }
}

impl Postgres {
    /// The zone in which kernels read a value of this type. A local time has none.
    pub(super) fn zone_of(&self, ty: &SqlType) -> &str {
        if matches!(ty, Timestamp | PgTimestampTz) { self.zone() } else { "" }
    }

    /// The microseconds of a date or timestamp as a local time.
    pub(super) fn local(&self, value: Typed) -> Expr {
        let shifts = !self.is_utc() && matches!(value.ty, Timestamp | PgTimestampTz);
        if shifts { call("_pg_to_local", [micros(value), lit(self.zone())]) } else { micros(value) }
    }

    /// Likewise as an instant.
    pub(super) fn instant(&self, value: Typed) -> Expr {
        let shifts = !self.is_utc() && matches!(value.ty, Date | PgTimestamp);
        if shifts {
            call("_pg_to_instant", [micros(value), lit(self.zone())])
        } else {
            micros(value)
        }
    }

    pub(super) fn time_arithmetic(&self, operator: &str, a: Typed, b: Typed) -> Result<Typed> {
        let (left, right) = (a.ty.clone(), b.ty.clone());
        let (a, b) = (self.beside(operator, a, &right)?, self.beside(operator, b, &left)?);
        let apply = |a, b| call(operator, [a, b]);

        Ok(match (&a.ty, operator, &b.ty) {
            (Int | Time, "+", Date)
            | (PgInterval, "+", Date | Time | Timestamp | PgTimestamp | PgTimestampTz)
            | (
                Int | Float | SqlType::Real | SqlType::Decimal { .. } | SqlType::Numeric,
                "*",
                PgInterval,
            ) => {
                return self.time_arithmetic(operator, b, a);
            }
            (Date, "+" | "-", Int) => engine::call(operator, vec![a, b])?,
            (Date, "-", Date) => {
                // A difference of day numbers lets a view compare an age with the clock.
                let days = |date: Typed| {
                    let ms = date.expr.cast(Type::Int);
                    call("div", [ms, lit(wellhead_expr::calendar::DAY_MS)])
                };
                Typed::new(apply(days(a), days(b)), Int)
            }
            (Date, "+" | "-", Time) => of_micros(apply(micros(a), b.micros()), &PgTimestamp),
            (Date | PgTimestamp, "-", Date | PgTimestamp) => elapsed(apply(micros(a), micros(b))),
            (x, "-", y) if is_timestamp(x) && is_timestamp(y) => {
                elapsed(apply(self.instant(a), self.instant(b)))
            }
            (x, "+" | "-", PgInterval) if is_timestamp(x) => self.shift(operator, a, b)?,

            (Time, "-", Time) => interval(lit(0), lit(0), apply(a.micros(), b.micros())),
            (Time, "+" | "-", PgInterval) => {
                Typed::of_micros(apply(a.micros(), interval_length(b).expr))
            }
            (PgInterval, "+" | "-", PgInterval) => of_packed(apply(packed(a), packed(b))),
            (PgInterval, "*" | "/", by) if by.is_numeric() => {
                let name =
                    if operator == "*" { "_pg_multiply_interval" } else { "_pg_divide_interval" };
                of_packed(call(name, [packed(a), self.convert(b, &Float)?.expr]))
            }
            _ => {
                let (a, b) = (type_name(&a.ty), type_name(&b.ty));
                return Err(Error::sql(
                    SqlState::UndefinedFunction,
                    format!("there is no operator {a} {operator} {b}"),
                ));
            }
        })
    }

    /// Types a literal or a null by the other operand.
    fn beside(&self, operator: &str, value: Typed, other: &SqlType) -> Result<Typed> {
        match (operator, other) {
            _ if !is_untyped(&value) => Ok(value),
            ("*" | "/", _) if value.ty == SqlType::Null => Ok(null(&Float)),
            ("*" | "/", _) => read_number(value),
            ("-", Timestamp) => self.convert(value, &PgTimestampTz),
            ("-", _) => self.convert(value, other),
            _ => self.convert(value, &PgInterval),
        }
    }

    fn shift(&self, operator: &str, time: Typed, by: Typed) -> Result<Typed> {
        let is_fixed = |i: &Interval| i.months == 0 && (i.days == 0 || self.is_utc());
        if let Some(fixed) = constant_interval(&by).filter(is_fixed)
            && (time.ty == Timestamp && fixed.micros % 1000 == 0)
        {
            return Ok(kernel(operator, [time.expr, lit(fixed.length() / 1000)], Timestamp));
        }

        let by = if operator == "-" { super::arithmetic::negate(by)? } else { by };
        let zone = self.zone_of(&time.ty);
        let ty = if zone.is_empty() { PgTimestamp } else { PgTimestampTz };
        Ok(of_micros(call("_pg_add_interval", [micros(time), packed(by), lit(zone)]), &ty))
    }
}
