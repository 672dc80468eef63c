//! Converts the located JSON values to columns, with SWAR fast paths for short numbers and strings.

use super::{Field, Span, Type};
use wellhead_expr::decode::Column;
use wellhead_expr::decode::json::{POWERS, value};
use wellhead_expr::decode::scan::{load, non_digit_mask};

/// Builds one column. A value of the wrong type becomes null, and its row is added to `bad`.
pub(super) fn column(
    field: &Field,
    payloads: &[Option<&[u8]>],
    spans: &[Span],
    index: usize,
    width: usize,
    bad: &mut Vec<(usize, String)>,
) -> Column {
    let cells = Cells { field, payloads, spans, index, width };
    // Choose the fast path outside the loop. Values that it declines take the general path.
    match field.ty {
        Type::Int | Type::Timestamp => {
            cells.column(bad, |bytes, from, to, _, c| fast_int(bytes, from, to).map(|x| c.int(x)))
        }
        Type::Float => cells
            .column(bad, |bytes, from, to, _, c| fast_float(bytes, from, to).map(|x| c.float(x))),
        Type::String => cells.column(bad, |bytes, from, to, escaped, c| {
            let plain = bytes.get(from) == Some(&b'"') && !escaped;
            if plain { c.short(bytes, from + 1, to - 1) } else { None }
        }),
        _ => cells.column(bad, |_, _, _, _, _| None),
    }
}

struct Cells<'a> {
    field: &'a Field,
    payloads: &'a [Option<&'a [u8]>],
    spans: &'a [Span],
    index: usize,
    width: usize,
}
impl Cells<'_> {
    #[inline]
    fn column(
        &self,
        bad: &mut Vec<(usize, String)>,
        short: impl Fn(&[u8], usize, usize, bool, &mut Column) -> Option<()>,
    ) -> Column {
        let mut column = Column::new(&self.field.ty, self.payloads.len());
        let spans = self.spans.iter().skip(self.index).step_by(self.width);
        for (row, (payload, span)) in self.payloads.iter().zip(spans).enumerate() {
            let (Some(bytes), false) = (payload, span.is_none()) else {
                column.null();
                continue;
            };
            let (from, to) = (span.start(), span.end as usize);
            if short(bytes, from, to, span.escaped(), &mut column).is_some() {
                continue;
            }
            if let Err(why) = value(&bytes[from..to], span.escaped(), &mut column) {
                column.null();
                bad.push((row, format!("field \"{}\": {why}", self.field.name)));
            }
        }
        column
    }
}

/// Parses eight ASCII digits, the first in the lowest byte, by combining pairs and then quads.
#[inline]
fn parse_eight_digits(digits: u64) -> u64 {
    let x = (digits & 0x0f0f_0f0f_0f0f_0f0f).wrapping_mul(2561) >> 8;
    let x = (x & 0x00ff_00ff_00ff_00ff).wrapping_mul(6_553_601) >> 16;
    (x & 0x0000_ffff_0000_ffff).wrapping_mul(42_949_672_960_001) >> 32
}
/// Parses the first `n` (1 to 8) digits of a word.
#[inline]
fn parse_leading_digits(digits: u64, n: usize) -> u64 {
    // The shift discards the other bytes and adds leading zeros.
    parse_eight_digits((digits & 0x0f0f_0f0f_0f0f_0f0f) << (8 * (8 - n)))
}
/// A mask of the lowest `n` (1 to 8) bytes.
#[inline]
fn low_bytes_mask(n: usize) -> u64 {
    u64::MAX >> (8 * (8 - n))
}

/// Parses an unsigned integer of up to 16 digits.
#[inline]
fn fast_int(bytes: &[u8], from: usize, to: usize) -> Option<i64> {
    let n = to.wrapping_sub(from);
    let a = load(bytes, from);
    if n.wrapping_sub(1) < 8 {
        return (non_digit_mask(a) & low_bytes_mask(n) == 0)
            .then(|| parse_leading_digits(a, n) as i64);
    }
    if n.wrapping_sub(9) < 8 {
        let b = load(bytes, from + 8);
        return ((non_digit_mask(a) | (non_digit_mask(b) & low_bytes_mask(n - 8))) == 0).then(
            || {
                const TENS: [u64; 9] =
                    [1, 10, 100, 1000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];
                (parse_eight_digits(a) * TENS[n - 8] + parse_leading_digits(b, n - 8)) as i64
            },
        );
    }
    None
}

/// Parses up to 8 bytes of digits with an optional point. The mantissa and the power of ten are
/// exact doubles, so one division rounds correctly.
#[inline]
fn fast_float(bytes: &[u8], from: usize, to: usize) -> Option<f64> {
    let n = to.wrapping_sub(from);
    if n.wrapping_sub(1) >= 8 {
        return None;
    }
    let w = load(bytes, from);
    let others = non_digit_mask(w) & low_bytes_mask(n);
    if others == 0 {
        return Some(parse_leading_digits(w, n) as f64);
    }
    let point = (others.trailing_zeros() / 8) as usize;
    // The only non-digit must be a point after a digit. The value is well-formed, so a digit
    // follows.
    if others & (others - 1) != 0 || point == 0 || (w >> (8 * point)) as u8 != b'.' {
        return None;
    }
    let before = low_bytes_mask(point);
    let digits = (w & before) | (w >> 8 & !before);
    Some(parse_leading_digits(digits, n - 1) as f64 / POWERS[n - 1 - point])
}

/// Parses a number, and asserts that the fast path agrees if it applies.
#[cfg(test)]
pub(super) fn int_of(text: &str) -> Option<i64> {
    let x = wellhead_expr::decode::json::int(text.as_bytes());
    if let Some(s) = fast_int(text.as_bytes(), 0, text.len()) {
        assert_eq!(Some(s), x, "{text}");
    }
    x
}
#[cfg(test)]
pub(super) fn float_of(text: &str) -> Option<f64> {
    let x = wellhead_expr::decode::json::float(text.as_bytes());
    if let Some(s) = fast_float(text.as_bytes(), 0, text.len()) {
        assert_eq!(Some(s.to_bits()), x.map(f64::to_bits), "{text}");
    }
    x
}
