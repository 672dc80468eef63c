//! Fixed-point decimals, whose value is `units * 10^-scale`: parsing, formatting and arithmetic.
//!
//! Text is converted digit by digit, never through a double. A column's precision and scale are
//! part of its `Type`.

use arrow_buffer::i256;
use serde::{Deserialize, Serialize};
use std::fmt::{self, NumBuffer};

/// The maximum precision, which is that of Arrow's `Decimal128`.
pub const DIGITS_MAX: u8 = 38;

/// Ten to the power of `n`, which is at most 38.
#[inline]
pub fn pow10(n: u8) -> i128 {
    10i128.pow(u32::from(n.min(DIGITS_MAX)))
}
/// Whether `units` has at most `precision` digits.
#[inline]
pub fn fits(units: i128, precision: u8) -> bool {
    units.unsigned_abs() < pow10(precision).unsigned_abs()
}

/// The reason that text is not a valid decimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParseError {
    NotANumber,
    TooLarge,
}

/// Parses a number at `scale`, rounding half away from zero. Returns the unscaled value and whether
/// it is exact. Accepts an exponent but no whitespace.
pub fn read(text: &[u8], scale: u8) -> Result<(i128, bool), ParseError> {
    read_short(text, scale).map_or_else(|| read_any(text, scale), |units| Ok((units, true)))
}

/// Digits with an optional point, which fit 64 bits and need no rounding.
#[inline]
fn read_short(text: &[u8], scale: u8) -> Option<i128> {
    if !(1..=18).contains(&text.len()) || scale > 18 || text == b"." {
        return None;
    }
    let (mut units, mut places) = (0u64, None);
    for (at, byte) in text.iter().enumerate() {
        match byte {
            b'0'..=b'9' => units = units * 10 + u64::from(byte - b'0'),
            b'.' if places.is_none() => places = Some((text.len() - at - 1) as u8),
            _ => return None,
        }
    }
    Some(i128::from(units) * pow10(scale.checked_sub(places.unwrap_or(0))?))
}

fn read_any(text: &[u8], scale: u8) -> Result<(i128, bool), ParseError> {
    let parts = NumberParts::of(text).ok_or(ParseError::NotANumber)?;
    // The number of leading digits that fit the scale. It may be negative or exceed the digit
    // count.
    let keep = parts.point.saturating_add(i64::from(scale));
    let mut units = 0i128;
    let mut rest = parts.digits();
    let mut taken = 0;
    while taken < keep
        && let Some(d) = rest.next()
    {
        units = units.checked_mul(10).and_then(|x| x.checked_add(d)).ok_or(ParseError::TooLarge)?;
        taken += 1;
    }
    if units != 0 {
        let missing = u32::try_from(keep - taken).map_err(|_| ParseError::TooLarge)?;
        units = 10i128
            .checked_pow(missing)
            .and_then(|p| units.checked_mul(p))
            .ok_or(ParseError::TooLarge)?;
    }
    // If `keep` is negative, the first dropped digit is an implicit zero and cannot round up.
    let next = if keep < 0 { None } else { rest.next() };
    let exact = next.is_none_or(|d| d == 0)
        && rest.all(|d| d == 0)
        && (keep >= 0 || parts.digits().all(|d| d == 0));
    if next.is_some_and(|d| d >= 5) {
        units += 1;
    }
    Ok((if parts.negative { -units } else { units }, exact))
}

/// The validated components of a number's text.
struct NumberParts<'a> {
    negative: bool,
    mantissa: &'a [u8],
    /// The number of digits before the decimal point, after applying the exponent.
    point: i64,
}
impl<'a> NumberParts<'a> {
    fn of(text: &'a [u8]) -> Option<NumberParts<'a>> {
        let (negative, text) = match text.split_first()? {
            (b'-', rest) => (true, rest),
            (b'+', rest) => (false, rest),
            _ => (false, text),
        };
        let (mantissa, exponent) = match text.iter().position(|b| matches!(b, b'e' | b'E')) {
            Some(e) => (&text[..e], Some(&text[e + 1..])),
            None => (text, None),
        };
        let point = mantissa.iter().position(|b| *b == b'.').unwrap_or(mantissa.len());
        let digits = mantissa.len() - usize::from(point < mantissa.len());
        if digits == 0
            || mantissa.iter().enumerate().any(|(i, b)| i != point && !b.is_ascii_digit())
        {
            return None;
        }
        let exponent = match exponent {
            None => 0,
            Some(e) => {
                let (down, digits) = match e.split_first()? {
                    (b'-', rest) => (true, rest),
                    (b'+', rest) => (false, rest),
                    _ => (false, e),
                };
                if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
                    return None;
                }
                // A larger exponent gives zero or overflows for any mantissa.
                let n =
                    digits.iter().fold(0i64, |n, d| (n * 10 + i64::from(d - b'0')).min(1 << 40));
                if down { -n } else { n }
            }
        };
        Some(NumberParts { negative, mantissa, point: point as i64 + exponent })
    }
    fn digits(&self) -> impl Iterator<Item = i128> + 'a {
        self.mantissa.iter().filter(|b| **b != b'.').map(|b| i128::from(b - b'0'))
    }
}

/// Appends the value with `scale` decimal places and at least one integer digit.
pub fn write(units: i128, scale: u8, out: &mut String) {
    let scale = usize::from(scale);
    let start = out.len() + usize::from(units < 0);
    out.push_str(units.format_into(&mut NumBuffer::new()));
    if scale > 0 {
        while out.len() - start <= scale {
            out.insert(start, '0');
        }
        out.insert(out.len() - scale, '.');
    }
}
/// Like [`write()`], for a byte buffer.
pub fn write_bytes(units: i128, scale: u8, out: &mut Vec<u8>) {
    let mut text = String::with_capacity(usize::from(DIGITS_MAX) + 3);
    write(units, scale, &mut text);
    out.extend_from_slice(text.as_bytes());
}

/// The nearest double.
#[inline]
pub fn to_float(units: i128, scale: u8) -> f64 {
    // Both are exact in a double, so the division rounds once.
    const EXACT: u128 = 1 << 53;
    if units.unsigned_abs() <= EXACT && scale <= 22 {
        return units as f64 / 10f64.powi(i32::from(scale));
    }
    let mut text = String::new();
    write(units, scale, &mut text);
    text.parse().unwrap_or(f64::NAN)
}
/// Rounds a double to `scale`. Returns `None` on overflow.
pub fn from_float(x: f64, scale: u8) -> Option<i128> {
    let units = (x * 10f64.powi(i32::from(scale))).round();
    (units.abs() < 1e38).then_some(units as i128)
}

/// Changes the scale, rounding half away from zero. Returns `None` on overflow.
#[inline]
pub fn rescale(units: i128, from: u8, to: u8) -> Option<i128> {
    if to >= from {
        return units.checked_mul(pow10(to - from));
    }
    Some(divide(units, pow10(from - to)))
}
/// Rounds half away from zero.
#[inline]
fn divide(units: i128, by: i128) -> i128 {
    let (q, r) = (units / by, units % by);
    if r.unsigned_abs() >= by.unsigned_abs().div_ceil(2) { q + units.signum() } else { q }
}

/// `a * 10^up / b`, truncated toward zero. Returns `None` on division by zero or overflow.
pub fn ratio(a: i128, up: u8, b: i128) -> Option<i128> {
    match a.checked_mul(pow10(up)) {
        Some(a) if up <= DIGITS_MAX => a.checked_div(b),
        _ => wide(a, up)?.checked_div(i256::from_i128(b))?.to_i128(),
    }
}
/// `a * b / 10^down`, rounded half away from zero. Returns `None` on overflow.
pub fn product(a: i128, b: i128, down: u8) -> Option<i128> {
    if let Some(exact) = a.checked_mul(b).filter(|_| down <= DIGITS_MAX) {
        return rescale(exact, down, 0);
    }
    let (exact, unit) = (i256::from_i128(a).checked_mul(i256::from_i128(b))?, wide(1, down)?);
    let half = (unit >> 1u8).checked_mul(exact.signum())?;
    exact.checked_add(half)?.checked_div(unit)?.to_i128()
}
/// `x * 10^up`, where `up` may be more than 38.
fn wide(x: i128, up: u8) -> Option<i256> {
    let first = i256::from_i128(x).checked_mul(i256::from_i128(pow10(up)))?;
    first.checked_mul(i256::from_i128(pow10(up.saturating_sub(DIGITS_MAX))))
}
/// `(a * 10^up_a) % (b * 10^up_b)`.
pub fn remainder(a: i128, up_a: u8, b: i128, up_b: u8) -> Option<i128> {
    match (a.checked_mul(pow10(up_a)), b.checked_mul(pow10(up_b))) {
        (Some(a), Some(b)) => a.checked_rem(b),
        _ => wide(a, up_a)?.checked_rem(wide(b, up_b)?)?.to_i128(),
    }
}

/// An exact decimal literal. Its scale is the number of decimal places in its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Decimal {
    units: i128,
    scale: u8,
}
impl Decimal {
    /// The value `units * 10^-scale`. Returns `None` if the precision or scale exceeds 38.
    pub fn new(units: i128, scale: u8) -> Option<Decimal> {
        (scale <= DIGITS_MAX && fits(units, DIGITS_MAX)).then_some(Decimal { units, scale })
    }
    /// Parses text such as `-12.50`. Returns `None` if it is invalid or has more than 38 digits.
    pub fn parse(text: &str) -> Option<Decimal> {
        let text = text.trim().as_bytes();
        let parts = NumberParts::of(text)?;
        let digits = parts.digits().count() as i64;
        let scale = u8::try_from(digits.saturating_sub(parts.point).max(0))
            .ok()
            .filter(|s| *s <= DIGITS_MAX)?;
        let (units, _) = read(text, scale).ok()?;
        Decimal::new(units, scale)
    }
    /// Converts a double of at most 15 significant digits. With more, the double may differ from
    /// the literal that it was parsed from.
    #[doc(hidden)]
    pub fn from_exact_float(x: f64) -> Option<Decimal> {
        let text = x.to_string();
        let digits = text.bytes().filter(u8::is_ascii_digit).skip_while(|d| *d == b'0').count();
        if digits > 15 { None } else { Decimal::parse(&text) }
    }
    pub fn units(self) -> i128 {
        self.units
    }
    /// The unscaled value as `decimal(precision, scale)`. Returns `None` if a digit would be lost.
    pub fn at(self, precision: u8, scale: u8) -> Option<i128> {
        let units = rescale(self.units, self.scale, scale).filter(|u| fits(*u, precision))?;
        (scale >= self.scale || rescale(units, scale, self.scale) == Some(self.units))
            .then_some(units)
    }
    pub fn scale(self) -> u8 {
        self.scale
    }
    /// The smallest precision that holds the value.
    pub fn precision(self) -> u8 {
        let digits = self.units.unsigned_abs().checked_ilog10().map_or(1, |n| n as u8 + 1);
        digits.max(self.scale)
    }
}
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::new();
        write(self.units, self.scale, &mut text);
        f.write_str(&text)
    }
}
/// Serializes as a string, because JSON parsers would round a number to a double.
impl Serialize for Decimal {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}
impl<'de> Deserialize<'de> for Decimal {
    fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let text = String::deserialize(d)?;
        let wrong = || {
            serde::de::Error::custom(format!(
                "\"{text}\" is not a decimal number of at most {DIGITS_MAX} digits"
            ))
        };
        Decimal::parse(&text).ok_or_else(wrong)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn short_numbers_parse_as_any_other(text in "[0-9]{0,18}[.]?[0-9.]{0,4}", scale in 0..21u8) {
            prop_assert_eq!(read(text.as_bytes(), scale), read_any(text.as_bytes(), scale));
        }
    }

    #[test]
    fn parsing_is_exact() {
        for (text, scale, want) in [
            ("12.50", 2, Ok((1250, true))),
            ("12.5", 2, Ok((1250, true))),
            ("+12", 2, Ok((1200, true))),
            (".5", 2, Ok((50, true))),
            ("5.", 1, Ok((50, true))),
            ("-0.005", 2, Ok((-1, false))),
            ("0.0049999", 2, Ok((0, false))),
            ("0.00051", 2, Ok((0, false))),
            ("0.000", 1, Ok((0, true))),
            ("9.995", 2, Ok((1000, false))),
            ("1.25e1", 2, Ok((1250, true))),
            ("125E-3", 2, Ok((13, false))),
            ("1e-99999999999999999999", 2, Ok((0, false))),
            ("0e99999999999999999999", 2, Ok((0, true))),
            ("1e99999999999999999999", 2, Err(ParseError::TooLarge)),
            ("0.1000000000000000055511151231257827021181583404541015625", 1, Ok((1, false))),
            (
                "123456789012345678901234567890.12345678",
                8,
                Ok((12_345_678_901_234_567_890_123_456_789_012_345_678, true)),
            ),
            ("1234567890123456789012345678901234567890", 0, Err(ParseError::TooLarge)),
            ("", 2, Err(ParseError::NotANumber)),
            ("-", 2, Err(ParseError::NotANumber)),
            (".", 2, Err(ParseError::NotANumber)),
            ("1e", 2, Err(ParseError::NotANumber)),
            ("1.2.3", 2, Err(ParseError::NotANumber)),
            ("1,5", 2, Err(ParseError::NotANumber)),
            ("NaN", 2, Err(ParseError::NotANumber)),
            (" 1", 2, Err(ParseError::NotANumber)),
        ] {
            assert_eq!(read(text.as_bytes(), scale), want, "{text} at {scale}");
        }
    }
    #[test]
    fn literals_keep_their_scale() {
        for (text, want) in [
            ("12.50", Some(("12.50", 4, 2))),
            ("-0.05", Some(("-0.05", 2, 2))),
            ("7", Some(("7", 1, 0))),
            ("0", Some(("0", 1, 0))),
            ("1e3", Some(("1000", 4, 0))),
            ("1.5e-3", Some(("0.0015", 4, 4))),
            ("1e38", None),
            ("1e-39", None),
            ("a", None),
        ] {
            let got = Decimal::parse(text).map(|d| (d.to_string(), d.precision(), d.scale()));
            assert_eq!(got, want.map(|(t, p, s)| (t.to_owned(), p, s)), "{text}");
        }
    }
    #[test]
    fn doubles_convert_up_to_fifteen_digits() {
        for text in ["0.1", "12.5", "123456789012345", "0.00123456789012345", "-7"] {
            let x: f64 = text.parse().unwrap();
            assert_eq!(Decimal::from_exact_float(x).map(|d| d.to_string()).as_deref(), Some(text));
        }
        for x in [0.1 + 0.2, 12_345_678_901_234_567.89, f64::NAN, f64::INFINITY] {
            assert_eq!(Decimal::from_exact_float(x), None, "{x}");
        }
    }
    #[test]
    fn rounding_and_division() {
        assert_eq!(
            [125, -125, 124, 126].map(|u| rescale(u, 1, 0)),
            [Some(13), Some(-13), Some(12), Some(13)]
        );
        assert_eq!(rescale(5, 0, 38), None);
        assert_eq!(ratio(10, 4, 3), Some(33_333));
        assert_eq!(ratio(pow10(37), 10, pow10(20)), Some(pow10(27)));
        assert_eq!(ratio(3, 42, pow10(10)), Some(3 * pow10(32)));
        assert_eq!((ratio(1, 0, 0), remainder(1, 0, 0, 5)), (None, None));
        assert_eq!(remainder(pow10(37) + 7, 3, 10, 2), Some(0));
        assert_eq!((to_float(110, 2), to_float(-5, 38)), (1.1, -5e-38));
        assert_eq!(
            (from_float(1.1, 2), from_float(1e300, 0), from_float(f64::NAN, 0)),
            (Some(110), None, None)
        );
    }
    proptest! {
        #[test]
        fn values_round_trip(units in any::<i128>(), scale in 0..=DIGITS_MAX) {
            let units = units % pow10(DIGITS_MAX);
            let mut text = String::new();
            write(units, scale, &mut text);
            prop_assert_eq!(read(text.as_bytes(), scale), Ok((units, true)), "{}", text);
            prop_assert_eq!(Decimal::parse(&text), Decimal::new(units, scale));
            prop_assert_eq!(
                to_float(units, scale).to_bits(),
                text.parse::<f64>().unwrap().to_bits(),
                "{}",
                text
            );
        }
        #[test]
        fn any_text(text in "[-+.eE0-9 ]{0,12}", scale in 0..=DIGITS_MAX) {
            let text = text.as_bytes();
            let read_by_std = std::str::from_utf8(text).unwrap().parse::<f64>().is_ok();
            prop_assert_eq!(read(text, scale) != Err(ParseError::NotANumber), read_by_std);
        }
    }
}
