//! SQL's `numeric` without a declared scale: a [`Decimal`] with a scale of its own in each value.
//!
//! A column has it as 18 bytes that sort by value: the sign with the exponent, the digits filled up
//! to 38, and the scale. Equal values therefore differ only in their last byte.
//!
//! A result is exact within 38 digits. A longer one is rounded if it has decimal places to give up.

pub mod powers;

use crate::decimal::{self, DIGITS_MAX, Decimal, pow10};
use crate::expr::decimal_column;
use crate::types::{Type, nested};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BinaryArray};
use arrow_buffer::i256;
use std::sync::Arc;

/// The bytes that equal values have in common.
pub const KEY_BYTES: usize = 17;
/// The first byte of zero. That of another value is as far from it as its exponent plus the bias.
const ZERO: u8 = 0x80;
const EXPONENT_BIAS: u8 = 0x40;
/// The significant digits that PostgreSQL gives a quotient or a power at least.
const SIGNIFICANT_DIGITS: u8 = 16;
/// The scale with which other libraries get a column, unless its values need another one.
const EXPORTED_SCALE: u8 = 18;

fn digits(units: i128) -> u8 {
    units.unsigned_abs().checked_ilog10().map_or(0, |n| n as u8 + 1)
}

pub fn encode(value: Decimal) -> [u8; KEY_BYTES + 1] {
    let count = digits(value.units());
    let filled = value.units().unsigned_abs() * pow10(DIGITS_MAX - count).unsigned_abs();
    let distance = EXPONENT_BIAS + count - value.scale();
    let (first, filled) = match value.units() {
        0 => (ZERO, 0),
        1.. => (ZERO + distance, filled),
        _ => (ZERO - distance, !filled),
    };

    let mut bytes = [first; KEY_BYTES + 1];
    bytes[1..KEY_BYTES].copy_from_slice(&filled.to_be_bytes());
    bytes[KEY_BYTES] = value.scale();
    bytes
}

/// None unless [`encode`] has written the bytes.
pub fn decode(bytes: &[u8]) -> Option<Decimal> {
    let &[first, ref filled @ .., scale] = <&[u8; KEY_BYTES + 1]>::try_from(bytes).ok()?;
    if first == ZERO {
        return Decimal::new(0, scale);
    }

    let filled = u128::from_be_bytes(*filled);
    let (sign, filled) = if first > ZERO { (1, filled) } else { (-1, !filled) };
    let count = first.abs_diff(ZERO).checked_add(scale)?.checked_sub(EXPONENT_BIAS)?;
    let units = i128::try_from(filled).ok()? / pow10(DIGITS_MAX.checked_sub(count)?);
    Decimal::new(sign * units, scale)
}

pub fn values(column: &dyn Array) -> impl Iterator<Item = Option<Decimal>> {
    column.as_binary::<i32>().iter().map(|bytes| decode(bytes?))
}

pub fn column(values: impl Iterator<Item = Option<Decimal>>) -> ArrayRef {
    Arc::new(values.map(|value| value.map(encode)).collect::<BinaryArray>())
}

/// Appends the text of a row that is not null.
pub fn write(column: &dyn Array, row: usize, out: &mut Vec<u8>) {
    let value = decode(column.as_binary::<i32>().value(row)).expect("it is a column of numerics");
    decimal::write_bytes(value.units(), value.scale(), out);
}

/// The column as Arrow's decimals. Their scale is 18, unless a value needs more places, or more
/// than 20 digits before the point. If both occur, the places are rounded.
pub fn export(column: &dyn Array) -> ArrayRef {
    let (mut places, mut whole) = (EXPORTED_SCALE, 0);
    for value in values(column).flatten().map(trim) {
        places = places.max(value.scale());
        whole = whole.max(value.precision() - value.scale());
    }

    let scale = places.min(DIGITS_MAX - whole);
    let units =
        values(column).map(|v| v.and_then(|v| decimal::rescale(v.units(), v.scale(), scale)));
    decimal_column(units.collect(), None, &Type::Decimal { precision: DIGITS_MAX, scale })
}

/// The same value without zeros at the end of its fraction.
pub fn trim(value: Decimal) -> Decimal {
    let (mut units, mut scale) = (value.units(), value.scale());
    while scale > 0 && units % 10 == 0 {
        units /= 10;
        scale -= 1;
    }
    Decimal::new(units, scale).expect("it has no more digits than before")
}

/// Trims the numerics of a column at any depth, so that its equal values have equal bytes.
pub fn trim_all(array: &ArrayRef, ty: &Type) -> ArrayRef {
    map_all(array, ty, trim)
}

/// Rounds them to the scale of [`export`], as an assignment would, unless that makes one zero.
pub fn round_all(array: &ArrayRef, ty: &Type) -> ArrayRef {
    map_all(array, ty, |value| {
        let rounded = fitted(i256::from_i128(value.units()), value.scale(), EXPORTED_SCALE);
        rounded.filter(|rounded| rounded.units() != 0).unwrap_or(value)
    })
}

fn map_all(array: &ArrayRef, ty: &Type, change: fn(Decimal) -> Decimal) -> ArrayRef {
    match ty {
        _ if !ty.contains(&Type::Numeric) => array.clone(),
        Type::Numeric => column(values(array).map(|value| value.map(change))),
        Type::List(of) => {
            let list = array.as_list::<i32>();
            let elements = map_all(list.values(), of, change);
            nested::list_array(of, list.offsets().clone(), elements, list.nulls().cloned())
        }
        Type::Struct(members) => {
            let own = members.iter().zip(array.as_struct().columns());
            let columns = own.map(|(member, column)| map_all(column, &member.ty, change)).collect();
            nested::struct_array(members, columns, array.nulls().cloned())
        }
        _ => array.clone(),
    }
}

fn wide_pow10(n: u8) -> Option<i256> {
    if n <= DIGITS_MAX {
        return Some(i256::from_i128(pow10(n)));
    }
    i256::from_i128(10).checked_pow(n.into())
}

/// The value's units at a scale that is not below its own. They fit for any scale up to 38.
pub fn wide_units(value: Decimal, scale: u8) -> i256 {
    i256::from_i128(value.units()).wrapping_mul(i256::from_i128(pow10(scale - value.scale())))
}

/// Rounds half away from zero.
fn divide_wide(units: i256, by: i256) -> Option<i256> {
    let half = (by.wrapping_abs() >> 1u8).wrapping_mul(units.signum());
    units.checked_add(half)?.checked_div(by)
}

/// The value `units * 10^-scale` with at most `places` decimal places, and fewer if it would exceed
/// 38 digits. None if the digits before the point do.
pub fn fitted(units: i256, scale: u8, places: u8) -> Option<Decimal> {
    (0..=places.min(scale).min(DIGITS_MAX)).rev().find_map(|kept| {
        let units =
            if kept == scale { units } else { divide_wide(units, wide_pow10(scale - kept)?)? };
        Decimal::new(units.to_i128()?, kept)
    })
}

pub fn add(a: Decimal, b: Decimal) -> Option<Decimal> {
    let scale = a.scale().max(b.scale());
    fitted(wide_units(a, scale).checked_add(wide_units(b, scale))?, scale, scale)
}

pub fn negate(value: Decimal) -> Option<Decimal> {
    Decimal::new(-value.units(), value.scale())
}

pub fn multiply(a: Decimal, b: Decimal) -> Option<Decimal> {
    let scale = a.scale() + b.scale();
    fitted(i256::from_i128(a.units()).checked_mul(i256::from_i128(b.units()))?, scale, scale)
}

/// None if `b` is zero.
pub fn remainder(a: Decimal, b: Decimal) -> Option<Decimal> {
    let scale = a.scale().max(b.scale());
    fitted(wide_units(a, scale).checked_rem(wide_units(b, scale))?, scale, scale)
}

/// The quotient without its fraction. None if `b` is zero.
pub fn whole_quotient(a: Decimal, b: Decimal) -> Option<Decimal> {
    let scale = a.scale().max(b.scale());
    fitted(wide_units(a, scale).checked_div(wide_units(b, scale))?, 0, 0)
}

/// The exponent and the first digit in the base 10,000, in which PostgreSQL keeps a numeric.
fn leading_group(value: Decimal) -> (i32, i128) {
    if value.units() == 0 {
        return (0, 0);
    }
    let count = i32::from(digits(value.units()));
    let exponent = count - 1 - i32::from(value.scale());
    let dropped = count - 1 - exponent.rem_euclid(4);
    let unit = pow10(dropped.unsigned_abs() as u8);
    let units = value.units().abs();
    (exponent.div_euclid(4), if dropped < 0 { units * unit } else { units / unit })
}

/// It has PostgreSQL's scale: that of either operand, or enough for 16 significant digits. None if
/// `b` is zero.
pub fn divide(a: Decimal, b: Decimal) -> Option<Decimal> {
    let ((a_weight, a_first), (b_weight, b_first)) = (leading_group(a), leading_group(b));
    let weight = a_weight - b_weight - i32::from(a_first <= b_first);
    let significant = (i32::from(SIGNIFICANT_DIGITS) - 4 * weight).clamp(0, DIGITS_MAX.into());
    let wanted = (significant as u8).max(a.scale()).max(b.scale());

    (0..=wanted).rev().find_map(|scale| {
        let up = wide_pow10((scale + b.scale()).saturating_sub(a.scale()))?;
        let down = wide_pow10(a.scale().saturating_sub(scale + b.scale()))?;
        let dividend = i256::from_i128(a.units()).checked_mul(up)?;
        let units = divide_wide(dividend, i256::from_i128(b.units()).checked_mul(down)?)?;
        Decimal::new(units.to_i128()?, scale)
    })
}

#[derive(Clone, Copy)]
pub enum Rounding {
    /// Half away from zero.
    Nearest,
    TowardZero,
    Down,
    Up,
}

/// The result has `places` decimal places, or none if that is negative.
pub fn round(value: Decimal, places: i64, rounding: Rounding) -> Option<Decimal> {
    let places = places.clamp(-i64::from(DIGITS_MAX) - 1, DIGITS_MAX.into());
    let kept = places.max(0) as u8;
    let scale = value.scale().max(kept);
    let units = wide_units(value, scale);
    let Some(unit) = wide_pow10((i64::from(scale) - places) as u8) else {
        return Decimal::new(0, 0);
    };

    let rest = units.checked_rem(unit)?;
    let toward_zero = units.checked_sub(rest)?;
    let rounded = match rounding {
        Rounding::Nearest => divide_wide(units, unit)?.checked_mul(unit)?,
        Rounding::Down if rest.is_negative() => toward_zero.checked_sub(unit)?,
        Rounding::Up if rest.is_positive() => toward_zero.checked_add(unit)?,
        _ => toward_zero,
    };
    fitted(rounded, scale, kept)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn any_value() -> impl Strategy<Value = Decimal> {
        (any::<i128>(), 0..=DIGITS_MAX, 0..=DIGITS_MAX)
            .prop_map(|(units, count, scale)| Decimal::new(units % pow10(count), scale).unwrap())
    }

    proptest! {
            #[test]
            fn bytes_round_trip_and_sort_by_value(a in any_value(), b in any_value()) {
                prop_assert_eq!(decode(&encode(a)), Some(a));
                let order = wide_units(a, DIGITS_MAX).cmp(&wide_units(b, DIGITS_MAX));
                prop_assert_eq!(encode(a)[..KEY_BYTES].cmp(&encode(b)[..KEY_BYTES]), order);
                prop_assert_eq!(&encode(trim(a))[..KEY_BYTES], &encode(a)[..KEY_BYTES]);
            }

            #[test]
            fn nothing_panics(a in any_value(), b in any_value(), n: i64, shift in 0..64, bytes: [u8; 18]) {
                for operator in [add, multiply, divide, remainder, whole_quotient, powers::power, powers::log] {
                    operator(a, b);
                }
                for rounding in [Rounding::Nearest, Rounding::TowardZero, Rounding::Down, Rounding::Up] {
                    round(a, n >> shift, rounding);
                }
                for function in [powers::sqrt, powers::exp, powers::ln] { function(a); }
    powers::variance(n >> shift, n, a, b);
                decode(&bytes);
                export(&column([Some(a), Some(b), None].into_iter()));
            }
        }

    #[test]
    fn a_long_result_gives_up_only_decimal_places() {
        let parse = |text: &str| Decimal::parse(text).unwrap();
        let third = parse("0.33333333333333333333");
        let square = multiply(third, third).unwrap();
        assert_eq!(square.to_string(), "0.11111111111111111110888888888888888889");
        let large = parse(&"9".repeat(38));
        assert_eq!(add(large, parse("0.4")), Some(large));
        assert_eq!(add(large, parse("0.5")), None);
    }
}
