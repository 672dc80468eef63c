//! Roots, powers, logarithms and variances of a `numeric`.
//!
//! Each result has the scale that PostgreSQL 15 gives it, which is that of an operand or enough for
//! 16 significant digits. The series use binary fixed point, with twice the digits of a result.

use super::{
    Rounding, SIGNIFICANT_DIGITS, add, digits, divide, leading_group, multiply, round, trim,
};
use crate::decimal::{self, DIGITS_MAX, Decimal};
use num_bigint::{BigInt, Sign};
use std::f64::consts::LOG10_E;
use std::sync::LazyLock;

const FRACTION_BITS: usize = 256;
const SIGNIFICANT: i32 = SIGNIFICANT_DIGITS as i32;

/// A power of e beyond this one has too many digits before the point, or none in 38 places.
const EXPONENT_MAX: u8 = 100;

/// A larger whole exponent is applied to the logarithm, and not to the digits.
const EXACT_EXPONENT_MAX: u128 = 100;

const STEPS: usize = 64;

/// The series of a power converges fast for an exponent that is halved this many times.
const HALVINGS: usize = 8;

static ONE: LazyLock<BigInt> = LazyLock::new(|| BigInt::from(1) << FRACTION_BITS);
static LN_2: LazyLock<BigInt> = LazyLock::new(|| double_atanh(&*ONE / 3));
/// The logarithms of 1, 1 + 1/64 and so on. The series converges fast between two of them.
static LN_STEPS: LazyLock<Vec<BigInt>> = LazyLock::new(|| {
    (0..STEPS).map(|step| double_atanh(&*ONE * step / (2 * STEPS + step))).collect()
});
static LN_10: LazyLock<BigInt> = LazyLock::new(|| integer_ln(10));

/// None for a negative value.
pub fn sqrt(value: Decimal) -> Option<Decimal> {
    let (weight, _) = leading_group(value);
    root(value, scale_of(SIGNIFICANT - (2 * weight + 1), &[value]))
}

pub fn exp(value: Decimal) -> Option<Decimal> {
    let exponent = (BigInt::from(value.units()) << FRACTION_BITS) / ten_to(value.scale());
    fixed_exp(&exponent, exp_scale(value, &[value]))
}

/// None unless the value is positive.
pub fn ln(value: Decimal) -> Option<Decimal> {
    ratio(&fixed_ln(value)?, &ONE, scale_of(SIGNIFICANT - ln_weight(value), &[value]))
}

/// None unless both are positive, and the base is not 1.
pub fn log(base: Decimal, value: Decimal) -> Option<Decimal> {
    let divisor = fixed_ln(base).filter(|_| !is_one(base))?;
    let weight = ln_weight(value) - ln_weight(base);
    ratio(&fixed_ln(value)?, &divisor, scale_of(SIGNIFICANT - weight, &[base, value]))
}

/// None also where the power is not defined.
pub fn power(base: Decimal, exponent: Decimal) -> Option<Decimal> {
    let whole = Some(trim(exponent)).filter(|n| n.scale() == 0).map(Decimal::units);
    let whole_scale = scale_of(SIGNIFICANT, &[base]);
    if let Some(n) = whole.filter(|n| n.unsigned_abs() <= EXACT_EXPONENT_MAX) {
        let count = n.unsigned_abs() as u32;
        let units = BigInt::from(base.units()).pow(count);
        let unit = ten_to(base.scale()).pow(count);
        let (dividend, divisor) = if n < 0 { (unit, units) } else { (units, unit) };
        return ratio(&dividend, &divisor, whole_scale);
    }
    if base.units() == 0 {
        return Decimal::new(0, SIGNIFICANT_DIGITS).filter(|_| exponent.units() > 0);
    }

    let is_negative = base.units() < 0 && whole? % 2 != 0;
    let magnitude = Decimal::new(base.units().abs(), base.scale())?;
    let logarithm = fixed_ln(magnitude)?;

    // PostgreSQL estimates the size of the result from 8 digits of the logarithm.
    let places = scale_of(8 - ln_weight(magnitude), &[]);
    let estimate = multiply(ratio(&logarithm, &ONE, places)?, exponent)
        .and_then(|product| round(product, places.into(), Rounding::Nearest));
    let scale = match (whole, estimate) {
        (None, Some(estimate)) => exp_scale(estimate, &[base, exponent]),
        _ => whole_scale,
    };

    let result = fixed_exp(&(logarithm * exponent.units() / ten_to(exponent.scale())), scale)?;
    if is_negative { super::negate(result) } else { Some(result) }
}

/// The variance of `count` values with this sum and this sum of squares. `divisor` is their count,
/// or one less for a sample.
pub fn variance(count: i64, divisor: i64, sum: Decimal, squares: Decimal) -> Option<Decimal> {
    let scale = squares.scale().max(2 * sum.scale());
    let scaled_squares = BigInt::from(squares.units()) * ten_to(scale - squares.scale());
    let squared_sum = BigInt::from(sum.units()).pow(2) * ten_to(scale - 2 * sum.scale());

    let spread = scaled_squares * count - squared_sum;
    if spread.sign() != Sign::Plus {
        return Decimal::new(0, 0);
    }
    let pairs = Decimal::new(i128::from(count) * i128::from(divisor), 0)?;
    divide(ratio(&spread, &ten_to(scale), scale)?, pairs)
}

/// The square root with this scale.
pub fn root(value: Decimal, scale: u8) -> Option<Decimal> {
    let places = scale.max(value.scale()) + 1;
    let units = BigInt::from(u128::try_from(value.units()).ok()?);
    ratio(&(units * ten_to(2 * places - value.scale())).sqrt(), &ten_to(places), scale)
}

fn scale_of(wanted: i32, operands: &[Decimal]) -> u8 {
    let scales = operands.iter().map(|operand| operand.scale());
    scales.fold(wanted.clamp(0, DIGITS_MAX.into()) as u8, u8::max)
}

/// Rounds a quotient half away from zero, to fewer places if it would exceed 38 digits.
fn ratio(dividend: &BigInt, divisor: &BigInt, scale: u8) -> Option<Decimal> {
    (0..=scale.min(DIGITS_MAX)).rev().find_map(|scale| {
        let halves = (dividend * ten_to(scale) * 2_u8).checked_div(divisor)?;
        let away = if halves.sign() == Sign::Minus { -1 } else { 1 };
        Decimal::new(i128::try_from((halves + away) / 2).ok()?, scale)
    })
}

fn ten_to(exponent: u8) -> BigInt {
    BigInt::from(10).pow(exponent.into())
}

fn approximate(value: Decimal) -> f64 {
    decimal::to_float(value.units(), value.scale())
}

fn is_one(value: Decimal) -> bool {
    value.units() == decimal::pow10(value.scale())
}

/// An estimate of the decimal exponent of a value's logarithm.
fn ln_weight(value: Decimal) -> i32 {
    let x = approximate(value);
    if !(0.9..=1.1).contains(&x) {
        // PostgreSQL reads its first two groups of four digits.
        let places = 4 - 4 * i64::from(leading_group(value).0);
        let head = round(value, places, Rounding::TowardZero).map_or(x, approximate);
        return head.ln().abs().log10() as i32;
    }

    // Near 1, the logarithm is about the distance from it.
    let distance = Decimal::new(-1, 0).and_then(|minus_one| add(value, minus_one));
    let distance = distance.filter(|distance| distance.units() != 0);
    distance.map_or(0, |d| i32::from(digits(d.units())) - 1 - i32::from(d.scale()))
}

/// `ln((1 + z) / (1 - z))`, for `z` from 0 to a third.
fn double_atanh(z: BigInt) -> BigInt {
    let square = (&z * &z) >> FRACTION_BITS;
    let mut sum = BigInt::ZERO;
    let mut power = z;
    let mut odd = 1_u32;

    while power.sign() == Sign::Plus {
        sum += &power / odd;
        power = (power * &square) >> FRACTION_BITS;
        odd += 2;
    }
    sum * 2
}

fn integer_ln(n: u128) -> BigInt {
    let bits = n.ilog2();
    let mantissa = (BigInt::from(n) << FRACTION_BITS) >> bits;
    let steps = usize::try_from((&mantissa * STEPS) >> FRACTION_BITS).expect("it is below 2");
    let below = &*ONE * steps / STEPS;

    let z = ((&mantissa - &below) << FRACTION_BITS) / (mantissa + below);
    &*LN_2 * bits + &LN_STEPS[steps - STEPS] + double_atanh(z)
}

fn fixed_ln(value: Decimal) -> Option<BigInt> {
    let units = u128::try_from(value.units()).ok().filter(|units| *units > 0)?;
    Some(integer_ln(units) - &*LN_10 * value.scale())
}

/// The scale of a power of e.
fn exp_scale(exponent: Decimal, operands: &[Decimal]) -> u8 {
    let weight = (approximate(exponent) * LOG10_E) as i32;
    scale_of(SIGNIFICANT.saturating_sub(weight), operands)
}

fn fixed_exp(exponent: &BigInt, scale: u8) -> Option<Decimal> {
    if exponent.magnitude() > (&*ONE * EXPONENT_MAX).magnitude() {
        return Decimal::new(0, scale).filter(|_| exponent.sign() == Sign::Minus);
    }

    let doublings = i32::try_from(exponent / &*LN_2).ok()?;
    let rest = (exponent - &*LN_2 * doublings) >> HALVINGS;
    let mut sum = BigInt::ZERO;
    let mut term = ONE.clone();
    let mut n = 0_u32;

    while term.sign() != Sign::NoSign {
        sum += &term;
        n += 1;
        term = ((term * &rest) >> FRACTION_BITS) / n;
    }
    for _ in 0..HALVINGS {
        sum = (&sum * &sum) >> FRACTION_BITS;
    }
    ratio(&(sum << doublings.max(0)), &(&*ONE << (-doublings).max(0)), scale)
}
