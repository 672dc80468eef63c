//! The templates of `to_char` and `to_number` for numbers, such as `FM999,990.00`.

use super::time_template::ordinal_suffix;
use crate::Decimal;
use crate::decimal::{DIGITS_MAX, read, write};

/// All of PostgreSQL's fields, also those that are refused, since other text is copied. A field
/// precedes those that it starts with.
#[rustfmt::skip]
const FIELDS: [&str; 20] = [
    "9", "0", ".", ",", "D", "G", "FM", "MI", "PL", "PR", "SG", "TH", "SP", "S", "B", "C", "L", "V",
    "RN", "EEEE",
];

#[derive(Clone, Copy, PartialEq)]
enum Piece {
    Literal(char),
    /// Whether it shows a leading or trailing zero.
    Digit(bool),
    Point,
    Separator,
    /// `S`, which stands next to the number.
    Sign,
    /// `MI`, `PL` or `SG`: what it shows of a positive number, and of a negative one.
    FixedSign(char, char),
    Brackets,
    /// Whether it is in upper case.
    Ordinal(bool),
}

struct Template {
    pieces: Vec<Piece>,
    /// Without `FM`.
    is_padded: bool,
}

impl Template {
    fn parse(mut rest: &str) -> Option<Template> {
        let mut template = Template { pieces: Vec::new(), is_padded: true };
        let mut is_quoted = false;
        while let Some(first) = rest.chars().next() {
            let is_next =
                |name: &&str| rest.starts_with(name) || rest.starts_with(&name.to_lowercase());
            let field = FIELDS.into_iter().find(is_next).filter(|_| !is_quoted);
            rest = &rest[field.map_or(first.len_utf8(), str::len)..];

            let piece = match field {
                Some("FM") => {
                    template.is_padded = false;
                    continue;
                }
                None if first == '"' => {
                    is_quoted = !is_quoted;
                    continue;
                }
                None if first == '\\' && (is_quoted || rest.starts_with('"')) => {
                    let escaped = rest.chars().next()?;
                    rest = &rest[escaped.len_utf8()..];
                    Piece::Literal(escaped)
                }
                None => Piece::Literal(first),
                Some("9" | "0") => Piece::Digit(first == '0'),
                Some("." | "D") => Piece::Point,
                Some("," | "G") => Piece::Separator,
                Some("S") => Piece::Sign,
                Some("MI") => Piece::FixedSign(' ', '-'),
                Some("PL") => Piece::FixedSign('+', ' '),
                Some("SG") => Piece::FixedSign('+', '-'),
                Some("PR") => Piece::Brackets,
                Some("TH") => Piece::Ordinal(first == 'T'),
                Some(_) => return None,
            };
            template.pieces.push(piece);
        }

        let count = |is: fn(&Piece) -> bool| template.pieces.iter().copied().filter(is).count();
        let signs = count(|p| matches!(p, Piece::Sign | Piece::FixedSign(..) | Piece::Brackets));
        let last = template.pieces.iter().rfind(|p| matches!(p, Piece::Digit(_) | Piece::Point));
        let has_digits = matches!(last, Some(Piece::Digit(_)));
        (has_digits && signs <= 1 && count(|piece| *piece == Piece::Point) <= 1).then_some(template)
    }

    /// For each place before the point and each after it, whether it shows a zero.
    fn places(&self) -> [Vec<bool>; 2] {
        let mut parts = self.pieces.split(|piece| *piece == Piece::Point);
        let zero = |piece: &Piece| if let Piece::Digit(zero) = piece { Some(*zero) } else { None };
        [(); 2].map(|()| parts.next().unwrap_or_default().iter().filter_map(zero).collect())
    }

    /// What stands immediately before the number, and after it.
    fn signs(&self, is_negative: bool) -> (&'static str, &'static str) {
        let blank = if self.is_padded { " " } else { "" };
        let sign = if is_negative { "-" } else { "+" };
        let is_digit = |piece: &Piece| matches!(piece, Piece::Digit(_));
        for (at, piece) in self.pieces.iter().enumerate() {
            return match piece {
                Piece::Sign if self.pieces[at..].iter().any(is_digit) => (sign, ""),
                Piece::Sign => ("", sign),
                Piece::Brackets if is_negative => ("<", ">"),
                Piece::Brackets => (blank, blank),
                Piece::FixedSign(_, '-') => ("", ""),
                _ => continue,
            };
        }
        (if is_negative { "-" } else { blank }, "")
    }

    /// The character of each place and of the point. None is a place that stays blank.
    fn digits(&self, integer: &str, decimals: &str) -> Vec<Option<char>> {
        let [whole, fraction] = self.places();
        let point = self.pieces.contains(&Piece::Point).then_some('.');
        let Some(unused) = whole.len().checked_sub(integer.len()) else {
            let marks = |places: &[bool]| vec![Some('#'); places.len()];
            return [marks(&whole), point.map(Some).into_iter().collect(), marks(&fraction)]
                .concat();
        };

        let required = fraction.iter().rposition(|zero| *zero).map_or(0, |at| at + 1);
        let shown = if self.is_padded {
            decimals.len()
        } else {
            decimals.trim_end_matches('0').len().max(required)
        };
        let first_zero = whole.iter().position(|zero| *zero).unwrap_or(usize::MAX);
        let omits_zero = integer == "0" && shown > 0 && first_zero == usize::MAX;

        let leading = (0..unused).map(|place| (place >= first_zero).then_some('0'));
        let integer = integer.chars().map(|digit| (!omits_zero).then_some(digit));
        let decimals =
            decimals.chars().enumerate().map(|(at, digit)| (at < shown).then_some(digit));
        leading.chain(integer).chain(point.map(Some)).chain(decimals).collect()
    }
}

/// `number` is a decimal's text.
pub fn format(number: &str, template: &str) -> Option<String> {
    let template = Template::parse(template)?;
    let scale = u8::try_from(template.places()[1].len()).ok().filter(|n| *n <= DIGITS_MAX)?;
    let units = read(number.as_bytes(), scale).ok()?.0;
    let mut text = String::new();
    write(units.checked_abs()?, scale, &mut text);
    let (integer, decimals) = text.split_once('.').unwrap_or((&text, ""));

    let digits = template.digits(integer, decimals);
    let first = digits.iter().position(Option::is_some)?;
    let last = digits.iter().rposition(Option::is_some)?;
    let (before, after) = template.signs(units < 0);
    let blank = template.is_padded.then_some(' ');

    let (mut out, mut place) = (String::new(), 0);
    for piece in &template.pieces {
        match *piece {
            Piece::Digit(_) | Piece::Point => {
                out.push_str(if place == first { before } else { "" });
                out.extend(digits[place].or(blank));
                out.push_str(if place == last { after } else { "" });
                place += 1;
            }
            Piece::Separator => out.extend(if place > first { Some(',') } else { blank }),
            Piece::FixedSign(positive, negative) => {
                let sign = if units < 0 { negative } else { positive };
                out.extend(if sign == ' ' { blank } else { Some(sign) });
            }
            Piece::Ordinal(is_upper) if units >= 0 && scale == 0 && digits[0] != Some('#') => {
                let suffix = ordinal_suffix((units % 100) as i64);
                out.push_str(&if is_upper { suffix.to_uppercase() } else { suffix.to_owned() });
            }
            Piece::Literal(c) => out.push(c),
            Piece::Sign | Piece::Brackets | Piece::Ordinal(_) => {}
        }
    }
    Some(out)
}

/// Reads a number whose digits fit the template's places. Unlike PostgreSQL, it never drops a digit
/// before the point.
pub fn parse(text: &str, template: &str) -> Option<Decimal> {
    let template = Template::parse(template)?;
    let has = |wanted: Piece| template.pieces.contains(&wanted);
    let is_ignored = |c: char| {
        c == ' ' || c == ',' && has(Piece::Separator) || has(Piece::Literal(c)) && !c.is_numeric()
    };
    let text = text.replace(is_ignored, "");

    let has_sign = template.pieces.iter().any(|p| matches!(p, Piece::Sign | Piece::FixedSign(..)));
    let bracketed = text.strip_prefix('<').and_then(|rest| rest.strip_suffix('>'));
    let negative = bracketed
        .filter(|_| has(Piece::Brackets))
        .or(text.strip_prefix('-'))
        .or(text.strip_suffix('-').filter(|_| has_sign));
    let unsigned = negative.unwrap_or(text.trim_matches('+'));

    let (integer, decimals) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let [whole, fraction] = template.places();
    let digits = [integer, decimals].concat();
    let fits = integer.len() <= whole.len() && (decimals.is_empty() || has(Piece::Point));
    if !fits || digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let decimals = &decimals[..decimals.len().min(fraction.len())];
    let units: i128 = format!("0{integer}{decimals}").parse().ok()?;
    Decimal::new(if negative.is_some() { -units } else { units }, decimals.len().try_into().ok()?)
}
