//! Parses formatted numbers: thousands separators, decimal commas, currency signs and accounting
//! parentheses. `csv/inference.rs` decides which decimal separator a file has.

use std::borrow::Cow;

/// The decimal separator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Decimal {
    /// 1,234.5
    #[default]
    Point,
    /// 1.234,5
    Comma,
}
impl Decimal {
    pub fn sign(self) -> char {
        match self {
            Decimal::Point => '.',
            Decimal::Comma => ',',
        }
    }
    fn group(self) -> char {
        match self {
            Decimal::Point => ',',
            Decimal::Comma => '.',
        }
    }
}

/// A double holds this many significant digits of any number.
pub const FLOAT_DIGITS: usize = 15;
/// Currencies whose sign may stand before or behind a number.
pub const CURRENCIES: &[char] = &['$', '€', '£', '¥', '₹', '₽', '₩', '₺', '₪'];
/// Thousands separators other than the point and the comma.
const SPACES: &[char] = &[' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’'];

/// The number in the form that programs take ("-1234.5"); None for what is no number. Costs a look
/// at each byte where it has that form already.
pub fn normalize(text: &str, decimal: Decimal) -> Option<Cow<'_, str>> {
    let simple = text
        .bytes()
        .all(|b| b.is_ascii_digit() || b == b'-' || (b == b'.' && decimal == Decimal::Point));
    if simple {
        is_plain(text).then_some(Cow::Borrowed(text))
    } else {
        normalize_formatted(text, decimal).map(Cow::Owned)
    }
}

/// A sign, digits and perhaps a fraction, with a digit in it.
fn is_plain(text: &str) -> bool {
    let digits = text.trim_prefix('-');
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let all = |t: &str| t.bytes().all(|b| b.is_ascii_digit());
    all(whole) && all(fraction) && !(whole.is_empty() && fraction.is_empty())
}

fn normalize_formatted(text: &str, decimal: Decimal) -> Option<String> {
    // Full-width forms are what an input method for Chinese or Japanese leaves.
    let mut t: String = text
        .chars()
        .map(|c| match c {
            '\u{ff01}'..='\u{ff5e}' => char::from_u32(c as u32 - 0xfee0).unwrap_or(c),
            '\u{2212}' => '-',
            c => c,
        })
        .collect();

    let mut negative = false;
    if let Some(inner) = t.strip_prefix('(').and_then(|t| t.strip_suffix(')')) {
        let inner = inner.to_owned();
        t = inner;
        negative = true;
    }
    let bare = t.strip_prefix('-').map(|rest| {
        negative = !negative;
        rest.to_owned()
    });
    let t = bare.unwrap_or(t);
    let mut t = t.trim_matches(|c: char| {
        CURRENCIES.contains(&c) || matches!(c, ' ' | '\u{a0}' | '\u{202f}')
    });
    if let Some(rest) = t.strip_prefix('-').filter(|_| !negative) {
        (t, negative) = (rest, true);
    }

    let sign = if negative { "-" } else { "" };
    match t.to_ascii_lowercase().as_str() {
        "nan" => return Some("NaN".to_owned()),
        "inf" | "infinity" => return Some(format!("{sign}inf")),
        _ => {}
    }

    let (mantissa, exponent) = match t.find(['e', 'E']) {
        Some(at) => (&t[..at], Some(t[at + 1..].parse::<i32>().ok().filter(|e| e.abs() <= 300)?)),
        None => (t, None),
    };
    let (whole, fraction) = match mantissa.split_once(decimal.sign()) {
        Some((w, f)) => (w, Some(f)),
        None => (mantissa, None),
    };
    let whole = ungrouped(whole, decimal)?;
    let fraction = fraction.unwrap_or("");
    if !fraction.bytes().all(|b| b.is_ascii_digit()) || (whole.is_empty() && fraction.is_empty()) {
        return None;
    }

    let mut out = format!("{sign}{}", if whole.is_empty() { "0" } else { &whole });
    if !fraction.is_empty() {
        out.push('.');
        out.push_str(fraction);
    }
    if let Some(e) = exponent {
        out.push('e');
        out.push_str(&e.to_string());
    }
    Some(out)
}

/// The digits of a whole number whose thousands may be apart, by one sign and in threes.
fn ungrouped(whole: &str, decimal: Decimal) -> Option<String> {
    let between = whole.chars().find(|c| !c.is_ascii_digit());
    let Some(between) = between else { return Some(whole.to_owned()) };
    if between != decimal.group() && !SPACES.contains(&between) {
        return None;
    }
    let groups: Vec<&str> = whole.split(between).collect();
    let digits = |g: &&str| g.bytes().all(|b| b.is_ascii_digit());
    let first = (1..=3).contains(&groups[0].len()) && !groups[0].starts_with('0');
    (first && groups[1..].iter().all(|g| g.len() == 3) && groups.iter().all(digits))
        .then(|| groups.concat())
}

/// Whether a space separates digits: "73 822" is a number, but "555 123 456" may be a phone number.
pub fn is_spaced(text: &str) -> bool {
    text.as_bytes()
        .windows(3)
        .any(|w| w[0].is_ascii_digit() && w[1] == b' ' && w[2].is_ascii_digit())
}

/// The properties of a normalized number that type inference needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NumberFit {
    /// It fits an integer of 64 bits.
    pub int: bool,
    /// A double gives its digits back.
    pub float: bool,
}

/// None where the digits are a name and no amount, such as 0047.
pub fn classify(plain: &str) -> Option<NumberFit> {
    let digits = plain.trim_prefix('-');
    if digits.len() > 1 && digits.starts_with('0') && digits.as_bytes()[1].is_ascii_digit() {
        return None;
    }
    let int = plain.parse::<i64>().is_ok();
    if !digits.starts_with(|c: char| c.is_ascii_digit() || c == '.') || digits.contains('e') {
        return Some(NumberFit { int, float: true });
    }
    let significant = digits.bytes().filter(u8::is_ascii_digit).skip_while(|b| *b == b'0').count();
    // More than 15 digits are what a program writes of a double, or an amount that a double cannot
    // hold.
    let back = || plain.parse::<f64>().is_ok_and(|x| x.to_string() == plain);
    Some(NumberFit { int, float: significant <= FLOAT_DIGITS || back() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_as_written() {
        use Decimal::{Comma, Point};
        for (text, decimal, want) in [
            ("12", Point, Some("12")),
            ("-0.5", Point, Some("-0.5")),
            (".5", Point, Some(".5")),
            ("1,034.25", Point, Some("1034.25")),
            ("1,034", Point, Some("1034")),
            ("1,034", Comma, Some("1.034")),
            ("1.034,25", Comma, Some("1034.25")),
            ("1.034", Comma, Some("1034")),
            ("1\u{a0}034,25", Comma, Some("1034.25")),
            ("1'034.25", Point, Some("1034.25")),
            ("1.250E+01", Point, Some("1.250e1")),
            ("１２．５０", Point, Some("12.50")),
            ("$10", Point, Some("10")),
            ("-$1,000.50", Point, Some("-1000.50")),
            ("12,50 €", Comma, Some("12.50")),
            ("(1,200.00)", Point, Some("-1200.00")),
            ("\u{2212}4", Point, Some("-4")),
            ("-inf", Point, Some("-inf")),
            ("NaN", Point, Some("NaN")),
            ("12,5", Point, None),
            ("1,03,4", Point, None),
            ("0,034", Point, None),
            ("1.2.3", Point, None),
            ("73 822", Comma, Some("73822")),
            ("12 34", Point, None),
            ("12-5", Point, None),
            ("-", Point, None),
            (".", Point, None),
            ("", Point, None),
            ("$", Point, None),
            ("e5", Point, None),
            ("ten", Point, None),
        ] {
            assert_eq!(normalize(text, decimal).as_deref(), want, "{text} with {decimal:?}");
        }
    }

    #[test]
    fn numbers_are_classified_as_int_or_float() {
        let l = |t| classify(t).map(|l| (l.int, l.float));
        assert_eq!(l("12"), Some((true, true)));
        assert_eq!(l("12.50"), Some((false, true)));
        assert_eq!(l("0047"), None, "a code");
        assert_eq!(l("0.47"), Some((false, true)));
        assert_eq!(l("12345678901234567890"), Some((false, false)));
        assert_eq!(l("1234567890123456.78"), Some((false, false)));
        assert_eq!(l("0.8444218515250481"), Some((false, true)), "a double, as programs write it");
    }
}
