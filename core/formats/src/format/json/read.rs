//! Converts the located JSON values to columns, with fast paths for short numbers and strings.

use super::block::{BLOCK_ROWS, Block};
use super::members::Member;
use super::simd::{WINDOW_BYTES, parse_eight_digits, parse_suffix};
use super::{BlockSpans, Field, OutlierFilter, Type};
use std::ops::Range;
use wellhead_expr::decode::Column;
use wellhead_expr::decode::json::{POWERS, value};
use wellhead_expr::decode::scan::{load, non_digit_mask};

/// A float holds every integer with this many digits.
const FLOAT_DIGITS: usize = 15;

/// One field's values in a block.
pub(super) struct Cells<'a> {
    pub field: &'a Field,
    pub member: Option<&'a Member>,
    pub block: &'a Block,
    pub payloads: &'a [Option<&'a [u8]>],
    pub spans: &'a BlockSpans,
    pub outliers: Option<&'a OutlierFilter>,
}

impl Cells<'_> {
    /// A value of the wrong type becomes null, and its row is added to `bad` unless it is an
    /// accepted outlier.
    pub fn append_to(&self, column: &mut Column, bad: &mut Vec<(usize, String)>) {
        let (mut row, end, mut ints) = (0, self.payloads.len(), [0; BLOCK_ROWS]);
        let nested = self.member.map(|member| &member.nested).filter(|nested| !nested.is_empty());
        while row < end {
            // A fast path returns how many leading rows it took. The next takes the general path.
            row += match self.field.ty {
                _ if self.block.oversized || self.spans[row].is_none() => 0,
                Type::Int | Type::Timestamp => self.append_ints(row..end, &mut ints, column),
                Type::Float => self.append_floats(row..end, column),
                Type::String => self.append_strings(row..end, column),
                _ => 0,
            };
            let Some(payload) = self.payloads.get(row) else { break };
            let span = self.spans[row];
            let text = &payload.unwrap_or_default()[span.start()..span.end as usize];
            if span.is_none() {
                self.append_absent(row, column, bad);
            } else if self.may_round(text) && self.accepts_outlier(text) {
                column.null();
            } else if let Err(why) = match nested {
                Some(members) => members.append(text, column),
                None => value(text, span.escaped(), column),
            } {
                if !self.accepts_outlier(text) {
                    column.null();
                    bad.push((row, format!("field \"{}\": {why}", self.field.name)));
                } else if self.field.ty != Type::String || column.bytes(text).is_err() {
                    column.null();
                }
            }
            row += 1;
        }
    }

    /// A tombstone and an unreadable record have no defaults.
    fn append_absent(&self, row: usize, column: &mut Column, bad: &mut Vec<(usize, String)>) {
        match self.member.and_then(|member| Some((member.default.as_ref()?, &member.nested))) {
            Some((default, nested))
                if self.payloads[row].is_some() && bad.iter().all(|(other, _)| *other != row) =>
            {
                if let Err(why) = nested.append(default, column) {
                    column.null();
                    bad.push((row, format!("the default of field \"{}\": {why}", self.field.name)));
                }
            }
            _ => column.null(),
        }
    }

    fn may_round(&self, text: &[u8]) -> bool {
        matches!(self.field.ty, Type::Float)
            && text.len() > FLOAT_DIGITS
            && text[1..].iter().all(u8::is_ascii_digit)
    }

    #[cold]
    fn accepts_outlier(&self, text: &[u8]) -> bool {
        self.outliers.is_some_and(|accepts| accepts(self.field, text))
    }

    /// Where a value lies in the block. It is empty if the value is absent.
    #[inline]
    fn range(&self, row: usize) -> Range<usize> {
        let (base, span) = (self.block.record(row).start, self.spans[row]);
        base + span.start()..base + span.end as usize
    }

    fn append_ints(&self, rows: Range<usize>, scratch: &mut [i64], column: &mut Column) -> usize {
        let parsed = rows.zip(&mut *scratch).map_while(|(row, slot)| {
            let Range { start, end } = self.range(row);
            let is_negative = start < end && self.block.window(start)[0] == b'-';
            let digits = end - start - usize::from(is_negative);
            parse_suffix(self.block.window(end - WINDOW_BYTES), digits)
                .map(|x| *slot = if is_negative { -x } else { x })
        });
        let count = parsed.count();
        column.ints(&scratch[..count]);
        count
    }

    fn append_floats(&self, rows: Range<usize>, column: &mut Column) -> usize {
        let parsed = rows.map_while(|row| {
            let Range { start, end } = self.range(row);
            fast_float(self.block.window(start), 0, end - start).map(|x| column.float(x))
        });
        parsed.count()
    }

    fn append_strings(&self, rows: Range<usize>, column: &mut Column) -> usize {
        let is_plain = |row: &usize| {
            let (span, first) = (self.spans[*row], self.block.window(self.range(*row).start)[0]);
            !span.is_none() && !span.escaped() && first == b'"'
        };
        let count = rows.clone().take_while(is_plain).count();
        let quoted = (rows.start..rows.start + count).map(|row| self.range(row));
        let contents = quoted.map(|range| range.start + 1..range.end - 1);
        column.byte_ranges(&self.block.bytes, contents).map_or(0, |()| count)
    }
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
    let padded = format!("{text:>WINDOW_BYTES$}");
    if let Some(s) = parse_suffix(padded.as_bytes().last_chunk().expect("padded"), text.len()) {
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
