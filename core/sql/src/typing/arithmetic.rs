//! Arithmetic on dates, times and intervals. Beside a number, a duration is its milliseconds.

use super::{Typed, decimals, physical, typed_literal};
use SqlType::{
    Date, Duration, Float, FractionalDuration, Int, Interval, Json, Null, Time, Timestamp,
};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Type;
use wellhead_expr::calendar::{self, DAY_MS};
use wellhead_expr::expr::{Expr, Scalar, call, lit};
use wellhead_expr::logical::SqlType;

/// An alias of `div` that marks the difference of two dates.
const DAYS: &str = "//";

/// Types `a + b` or `a - b`.
pub(super) fn additive(operator: &str, a: Typed, b: Typed) -> Result<Typed> {
    let (left, right) = (a.ty.clone(), b.ty.clone());
    let (a, b) = (beside(a, &right)?, beside(b, &left)?);
    let (plus, apply) = (operator == "+", |a, b| call(operator, [a, b]));

    Ok(match (&a.ty, &b.ty) {
        (Int | Json | Time, Date)
        | (Interval | FractionalDuration, Date | Timestamp)
        | (Duration | FractionalDuration | Interval, Time)
            if plus =>
        {
            return additive(operator, b, a);
        }
        (Date, Int | Json | Null) => {
            let constant =
                if let Expr::Lit(Scalar::Int(n)) = b.expr { n.checked_mul(DAY_MS) } else { None };
            let ms = constant.map_or_else(|| call("*", [b.millis(), lit(DAY_MS)]), lit);
            Typed::new(apply(a.expr, ms), Date)
        }

        (Date, Date) if !plus => Typed::new(call(DAYS, [apply(a.expr, b.expr), lit(DAY_MS)]), Int),
        (Date | Timestamp, Date | Timestamp) if !plus => {
            Typed::new(apply(a.expr, b.expr), Duration)
        }
        (Date, Time) => Typed::new(apply(a.expr, b.since_midnight().expr), Timestamp),
        (Timestamp, Float) | (Date | Timestamp, FractionalDuration) => {
            Typed::new(apply(a.expr, b.millis()), Timestamp)
        }
        (Date | Timestamp | Json | SqlType::String | Null, Interval) => shift(operator, a, b)?,
        (Time, Time) if !plus => {
            Typed::new(call("div", [apply(a.micros(), b.micros()), lit(1000)]), Duration)
        }

        (Time, _) if b.is_interval() || b.ty == Null => {
            Typed::of_micros(apply(a.micros(), call("*", [b.millis(), lit(1000)])))
        }
        (Interval, Interval | Duration | FractionalDuration | Null)
        | (Duration | FractionalDuration, Interval) => {
            Typed::of_packed(apply(a.packed(), b.packed()))
        }
        (Time | Interval, _) | (_, Time | Interval) => return Err(undefined(operator, &a, &b)),
        _ if a.is_duration() && b.is_duration() => duration(physical::call(operator, vec![a, b])?),
        _ => physical::call(operator, vec![a, b])?,
    })
}

/// Adapts an operand to the other one's type.
fn beside(value: Typed, other: &SqlType) -> Result<Typed> {
    let is_temporal = matches!(other, Date | Timestamp | Time | Duration | Interval);
    match value.text().filter(|text| is_temporal && text.trim().parse::<f64>().is_err()) {
        Some(text) => match calendar::parse(text) {
            Some(_) if *other == Duration => typed_literal(&Timestamp, text),
            Some(ms) if *other == Date && ms % DAY_MS == 0 => typed_literal(&Date, text),
            // The engine parses it.
            Some(_) if matches!(other, Date | Timestamp) => Ok(value.with_type(Timestamp)),
            Some(_) => Ok(value),
            None if *other == Time => {
                typed_literal(&Time, text).or_else(|_| typed_literal(&Interval, text))
            }
            None => typed_literal(&Interval, text),
        },
        None if *other == Date && value.text().is_some() => super::cast(value, &Int),
        None if matches!(other, Timestamp | Duration) => Ok(days_as_duration(value)),
        None => Ok(value),
    }
}

/// A difference of dates is a number of days, which must not be taken for milliseconds.
pub(super) fn days_as_duration(value: Typed) -> Typed {
    match value.expr {
        Expr::Call { name, mut args } if name == DAYS => Typed::new(args.remove(0), Duration),
        _ => value,
    }
}

/// Refuses to compare an interval literal with a number that may be days. Beside an interval a
/// number is milliseconds, and a column or a function hides that it is a difference of dates.
#[derive(Clone, Copy, Default)]
pub struct DayCounts {
    /// The differences so far that were not compared with an interval directly.
    unconverted: usize,
}

impl DayCounts {
    /// Call it for each operator of a statement, before it is typed.
    pub fn check(&mut self, operator: &str, args: &[Typed]) -> Result<()> {
        if operator == "-" && args.iter().all(|a| a.ty == Date) {
            self.unconverted += 1;
        }
        let compares = matches!(operator, "=" | "!=" | "<" | "<=" | ">" | ">=" | "between" | "in");
        if !compares || args.iter().all(|a| a.interval_literal().is_none()) {
            return Ok(());
        }
        for number in args.iter().filter(|a| a.ty.is_numeric()) {
            if matches!(&number.expr, Expr::Call { name, .. } if name == DAYS) {
                self.unconverted = self.unconverted.saturating_sub(1);
            } else if self.unconverted > 0 {
                return Err(Error::invalid_arg(
                    "a number that may be a difference of dates cannot be compared with an \
                     interval: compare it with a number, or multiply it by INTERVAL '1' DAY",
                ));
            }
        }
        Ok(())
    }
}

/// Adds or subtracts an interval that may have months.
fn shift(operator: &str, time: Typed, interval: Typed) -> Result<Typed> {
    let Some(constant) = interval.interval_literal() else {
        let by = if operator == "-" { signed("neg", interval)? } else { interval };
        let by = Typed::new(by.packed(), super::typed::PACKED);
        return physical::call("_add_interval", vec![time, by]);
    };
    let months = i64::from(constant.months) * if operator == "-" { -1 } else { 1 };
    let moved = physical::call("add_months", vec![time, super::literals::int(months)])?;
    Ok(match constant.ms {
        0 => moved,
        ms => Typed::new(call(operator, [moved.expr, lit(ms)]), Timestamp),
    })
}

/// Types `a * b` or `a / b`.
pub(super) fn multiplicative(operator: &str, a: Typed, b: Typed) -> Result<Typed> {
    let is_number = |v: &Typed| v.ty.is_numeric() || matches!(v.ty, Json | Null);
    let times = operator == "*";
    match (&a.ty, &b.ty) {
        (_, Interval) if times && is_number(&a) => multiplicative(operator, b, a),
        (Interval, _) if is_number(&b) => {
            let factor = if times { b.expr } else { call("/", [lit(1), b.expr.cast(Type::Float)]) };
            Ok(Typed::of_packed(call("_scale_interval", [a.packed(), factor])))
        }
        (Time | Interval, _) | (_, Time | Interval) => Err(undefined(operator, &a, &b)),
        (Int, Duration) if !times => physical::call(operator, vec![days_as_duration(a), b]),
        _ => {
            // `(b - a) / 1000` and `(b - a) * 0.001` convert milliseconds to another unit.
            let scales = |value: &Typed, factor: &Typed| {
                value.interval_literal().is_some() && is_number(factor)
                    || times && value.is_duration() && factor.ty == Int
            };
            let is_duration = scales(&a, &b) || times && scales(&b, &a);
            let result = decimals::multiplicative(operator, vec![a, b])?;
            Ok(if is_duration { duration(result) } else { result })
        }
    }
}

/// Types `neg` or `abs`.
pub(super) fn signed(function: &str, value: Typed) -> Result<Typed> {
    match value.ty {
        Interval => Ok(Typed::of_packed(call(function, [value.packed()]))),
        Duration | FractionalDuration => physical::call(function, vec![value]).map(duration),
        _ => physical::call(function, vec![value]),
    }
}

/// A number of milliseconds as a duration.
pub(super) fn duration(ms: Typed) -> Typed {
    match ms.ty {
        Int => ms.with_type(Duration),
        Float => ms.with_type(FractionalDuration),
        SqlType::Decimal { .. } => Typed::new(ms.millis(), Duration),
        _ => ms,
    }
}

fn undefined(operator: &str, a: &Typed, b: &Typed) -> Error {
    Error::sql(
        SqlState::UndefinedFunction,
        format!("{operator} cannot be applied to {} and {}", a.ty, b.ty),
    )
}
