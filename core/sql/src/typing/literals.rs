//! Literals.

use super::{Typed, call, cast};
use wellhead_base::{Error, Result};
use wellhead_expr::Decimal;
use wellhead_expr::calendar::{self, DAY_MS};
use wellhead_expr::expr::{Expr, Scalar, lit};
use wellhead_expr::logical::{Interval, SqlType, time};

pub fn literal(value: Scalar) -> Typed {
    let ty = match &value {
        Scalar::Null => SqlType::Null,
        Scalar::Bool(_) => SqlType::Bool,
        Scalar::Int(_) => SqlType::Int,
        Scalar::Float(_) => SqlType::Float,
        Scalar::Decimal(d) => SqlType::Decimal { precision: d.precision(), scale: d.scale() },
        Scalar::String(_) => SqlType::String,
        Scalar::Bytes(_) => SqlType::Bytes,
        Scalar::Timestamp(_) => SqlType::Timestamp,
    };
    Typed::new(Expr::Lit(value), ty)
}

pub(super) fn int(n: i64) -> Typed {
    literal(Scalar::Int(n))
}

pub(super) fn string(text: &str) -> Typed {
    literal(Scalar::String(text.to_owned()))
}

/// An int, a decimal for a longer integer, or else a float.
pub fn number(text: &str) -> Result<Typed> {
    let text = text.replace('_', "");
    let long = || Decimal::new(text.parse().ok()?, 0).map(Scalar::Decimal);
    let float = || text.parse().ok().filter(|x: &f64| x.is_finite()).map(Scalar::Float);
    let value = text.parse().ok().map(Scalar::Int).or_else(long).or_else(float);
    value
        .map(literal)
        .ok_or_else(|| Error::invalid_arg(format!("the number {text} is out of range")))
}

/// `DATE '2024-01-31'` and the like.
pub fn typed_literal(ty: &SqlType, text: &str) -> Result<Typed> {
    let not = |what: &str| Error::invalid_arg(format!("'{text}' is not a {what}"));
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

/// `INTERVAL value [unit [TO last_unit]]`.
pub fn interval(value: Typed, unit: Option<&str>, last_unit: Option<&str>) -> Result<Typed> {
    let parse = |text: &str| typed_literal(&SqlType::Interval, text);
    let text = match &value.expr {
        Expr::Lit(n @ (Scalar::Int(_) | Scalar::Float(_))) => Some(n.to_string()),
        _ => value.text().map(str::to_owned),
    };
    match (text, unit, last_unit) {
        (Some(text), None, _) => parse(&text),
        (Some(text), Some(unit), None) => parse(&format!("{text} {unit}")),
        (Some(text), Some(first), Some(last)) => {
            parse(&with_units(&text, first, last).ok_or_else(|| {
                Error::invalid_arg(format!("'{text}' is not an interval of {first} TO {last}"))
            })?)
        }
        (None, Some(unit), None) => call("*", vec![value, parse(&format!("1 {unit}"))?]),
        (None, ..) => {
            Err(Error::invalid_arg("expected a string after INTERVAL, or a number and one unit"))
        }
    }
}

/// Spells `'1 02:03' DAY TO MINUTE` with a unit after each field. A sign applies to all of them.
fn with_units(text: &str, first: &str, last: &str) -> Option<String> {
    const UNITS: [&str; 6] = ["year", "month", "day", "hour", "minute", "second"];
    let position = |unit: &str| UNITS.iter().position(|u| u.eq_ignore_ascii_case(unit));
    let units = UNITS.get(position(first)?..=position(last)?)?;
    let (sign, text) = text.trim().strip_prefix('-').map_or(("", text.trim()), |rest| ("-", rest));
    let fields: Vec<_> = text.split([' ', ':', '-']).collect();
    let spelled: Vec<_> = fields.iter().zip(units).map(|(n, u)| format!("{sign}{n} {u}")).collect();
    (fields.len() == units.len()).then(|| spelled.join(" "))
}
