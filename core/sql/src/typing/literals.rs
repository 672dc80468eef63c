//! Literals whose spelling gives their type. `casts` has those that name a type.

use super::Typed;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Decimal;
use wellhead_expr::expr::{Expr, Scalar};
use wellhead_expr::logical::SqlType;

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
    value.map(literal).ok_or_else(|| {
        Error::sql(SqlState::NumericValueOutOfRange, format!("the number {text} is out of range"))
    })
}
