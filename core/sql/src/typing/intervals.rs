//! The INTERVAL expression: a literal, or a product if its value is computed.

use super::{Typed, call, typed_literal};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar};
use wellhead_expr::logical::SqlType;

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
                Error::sql(
                    SqlState::InvalidDatetimeFormat,
                    format!("'{text}' is not an interval of {first} TO {last}"),
                )
            })?)
        }
        (None, Some(unit), None) => call("*", vec![value, parse(&format!("1 {unit}"))?]),
        (None, ..) => Err(Error::sql(
            SqlState::SyntaxError,
            "expected a string after INTERVAL, or a number and one unit",
        )),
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
