//! Reads the parameters of a Bind message. A binary value becomes its text, which the engine casts.

use crate::encode::{EPOCH, NEGATIVE, in_range, write_hex};
use crate::error::{SqlError, SqlResult};
use bytes::Buf;
use std::fmt::Write;
use wellhead_base::SqlState;
use wellhead_expr::expr::Scalar;
use wellhead_expr::logical::time;
use wellhead_expr::postgres::interval::Interval;
use wellhead_expr::postgres::text;
use wellhead_expr::postgres::timestamp::{self, DAY};
use wellhead_session::Parameter;
use wellhead_sql::SqlType;
use wellhead_sql::system::types::{Base, PgType, target};

/// Bounds the text of a `numeric`, whose exponent could call for 100,000 digits.
const NUMERIC_GROUPS_MAX: i16 = 64;

/// Without a type, a value is a text that takes the type of its place.
pub fn parameter(
    bytes: Option<&[u8]>,
    ty: Option<PgType>,
    is_binary: bool,
) -> SqlResult<Parameter> {
    let ty = ty.unwrap_or(Base::Text.into());
    let value = match bytes {
        Some(bytes) if is_binary && ty.widest() != Base::Text.into() => {
            let text =
                if ty.is_array { array_text(bytes, ty.base) } else { text_of(bytes, ty.base) };
            let why = || format!("it is not a binary {}, or is out of range", ty.sql_name());
            Some(text.ok_or_else(|| SqlError::new(SqlState::InvalidBinaryRepresentation, why()))?)
        }
        Some(bytes) => {
            let invalid = || {
                SqlError::new(SqlState::CharacterNotInRepertoire, "it is not UTF-8, or has a NUL")
            };
            Some(utf8(bytes).ok_or_else(invalid)?)
        }
        None => None,
    };

    let invalid = |text: &str| {
        SqlError::new(
            SqlState::InvalidTextRepresentation,
            format!("'{text}' is not a valid {}", ty.sql_name()),
        )
    };
    let scalar = match (value, ty.base.widest()) {
        (None, _) => Scalar::Null,
        (Some(text), _) if ty.is_array => Scalar::String(text),
        (Some(text), Base::Int8) => {
            let n: i128 = text.trim().parse().map_err(|_| invalid(&text))?;
            let too_large = |_| {
                SqlError::new(
                    SqlState::NumericValueOutOfRange,
                    format!("{n} is out of range for an integer"),
                )
            };
            Scalar::Int(in_range(n.try_into().map_err(too_large)?, ty.base)?)
        }
        (Some(text), Base::Bool) => {
            Scalar::Bool(text::parse_bool(&text).ok_or_else(|| invalid(&text))?)
        }
        (Some(text), _) => Scalar::String(text),
    };
    Ok(match target(ty).ty {
        SqlType::String => scalar.into(),
        declared => Parameter::typed(scalar, declared),
    })
}

fn utf8(bytes: &[u8]) -> Option<String> {
    str::from_utf8(bytes).ok().filter(|text| !text.contains('\0')).map(str::to_owned)
}

fn text_of(mut bytes: &[u8], base: Base) -> Option<String> {
    let size = usize::try_from(base.definition().bytes).ok().filter(|_| base != Base::Name);
    if size.is_some_and(|size| size != bytes.len()) {
        return None;
    }
    Some(match base {
        Base::Bool => (bytes[0] != 0).to_string(),
        Base::Int2 => bytes.get_i16().to_string(),
        Base::Int4 => bytes.get_i32().to_string(),
        Base::Int8 => bytes.get_i64().to_string(),
        Base::Oid => bytes.get_u32().to_string(),
        Base::Float4 => bytes.get_f32().to_string(),
        Base::Float8 => text::of_float(bytes.get_f64()),
        Base::Numeric => numeric_text(bytes)?,
        Base::Uuid => text::of_uuid(bytes.get_u128()),
        Base::Jsonb => utf8(bytes.strip_prefix(&[1])?)?,
        Base::Bytea => {
            let mut hex = Vec::new();
            write_hex(bytes, &mut hex);
            utf8(&hex)?
        }
        Base::Date => {
            let time = i64::from(bytes.get_i32()).checked_mul(DAY)?.checked_add(EPOCH)?;
            timestamp::stored_text(time, false)?[.."2000-01-01".len()].to_owned()
        }
        Base::Time => time::format(Some(bytes.get_i64()).filter(|time| (0..DAY).contains(time))?),
        Base::Timestamp | Base::TimestampTz => {
            timestamp::stored_text(bytes.get_i64().checked_add(EPOCH)?, base == Base::TimestampTz)?
        }
        Base::Interval => {
            let (micros, days, months) = (bytes.get_i64(), bytes.get_i32(), bytes.get_i32());
            Interval::new(months.into(), days.into(), micros)?.to_string()
        }
        Base::Char | Base::Name | Base::Text | Base::Bpchar | Base::Varchar | Base::Json => {
            utf8(bytes)?
        }
        Base::Record => return None,
    })
}

/// None also for NaN and the infinities, which a `numeric` cannot hold here.
fn numeric_text(mut bytes: &[u8]) -> Option<String> {
    let (count, weight) = (bytes.try_get_u16().ok()?, bytes.try_get_i16().ok()?);
    let (sign, scale) = (bytes.try_get_u16().ok()?, usize::from(bytes.try_get_u16().ok()?));
    let is_bounded = weight < NUMERIC_GROUPS_MAX && scale < 4 * NUMERIC_GROUPS_MAX as usize;
    if ![0, NEGATIVE].contains(&sign) || bytes.len() != 2 * usize::from(count) || !is_bounded {
        return None;
    }

    let mut digits = String::from(if sign == NEGATIVE { "-0" } else { "0" });
    let groups_after_point = scale.div_ceil(4) as i32;
    for exponent in (-groups_after_point..=weight.max(0).into()).rev() {
        let at = usize::try_from(i32::from(weight) - exponent).ok();
        let group = at.and_then(|at| bytes.get(2 * at..2 * at + 2)).map_or(0, |mut b| b.get_u16());
        let point = if exponent == -1 { "." } else { "" };
        write!(digits, "{point}{:04}", Some(group).filter(|group| *group < 10_000)?).ok()?;
    }
    digits.truncate(digits.len() - (4 * groups_after_point as usize - scale));
    Some(digits)
}

/// None also for an array of arrays.
fn array_text(mut bytes: &[u8], base: Base) -> Option<String> {
    let dimensions = bytes.try_get_u32().ok()?;
    let (_has_null, oid) = (bytes.try_get_u32().ok()?, bytes.try_get_u32().ok()?);
    let count = match dimensions {
        0 => 0,
        // The lower bound follows the length.
        1 => bytes.try_get_u64().ok()? >> 32,
        _ => return None,
    };

    let mut elements = Vec::new();
    for _ in 0..count {
        let length = usize::try_from(bytes.try_get_i32().ok()?).ok();
        let element;
        (element, bytes) = bytes.split_at_checked(length.unwrap_or(0))?;
        elements.push(if length.is_some() { Some(text_of(element, base)?) } else { None });
    }
    let is_valid = bytes.is_empty() && oid == PgType::from(base).oid();
    is_valid.then(|| text::of_array(&elements.iter().map(Option::as_deref).collect::<Vec<_>>()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode::Value;
    use wellhead_base::env::Rng;
    use wellhead_expr::Decimal;
    use wellhead_sql::system::types::DEFINITIONS;

    #[test]
    fn a_numeric_keeps_its_value_and_scale() {
        for text in ["0", "0.00", "-1.5", "10000", "0.00001230", "-99999999.9999", "12345678.9"] {
            let mut bytes = Vec::new();
            Value::Numeric(text.to_owned()).write_binary(Base::Numeric, &mut bytes).unwrap();
            let read = Decimal::parse(&numeric_text(&bytes).unwrap()).unwrap();
            assert_eq!(read.to_string(), text);
        }
    }

    #[test]
    fn no_binary_value_panics() {
        let mut rng = Rng::seeded(1);
        for _ in 0..20_000 {
            let base = DEFINITIONS[rng.next_u64() as usize % DEFINITIONS.len()].base;
            let length = [0, 1, 2, 4, 8, 8, 10, 16, 16, 28][rng.next_u64() as usize % 10];
            let byte = |n: u64| [0, 0, 0, 1, 0x7f, 0x80, 0xff, (n >> 8) as u8][n as usize % 8];
            let bytes: Vec<u8> = (0..length).map(|_| byte(rng.next_u64())).collect();
            for ty in [base.into(), PgType::array_of(base)] {
                let _ = parameter(Some(&bytes), Some(ty), true);
            }
        }
    }
}
