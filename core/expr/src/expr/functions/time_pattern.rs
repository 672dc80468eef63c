//! Formats and parses timestamps by a pattern of C's `strftime` or Java's `DateTimeFormatter`.
//!
//! A pattern is translated to chrono's items. Only fractions and zones, of which chrono has fewer
//! forms, are read and written here.

use crate::expr::zone::Zone;
use chrono::format::{self, Fixed, Numeric, Pad, Parsed};
use chrono::{DateTime, NaiveDate};
use std::fmt::Write;

pub(super) const SPECIFIERS: &str =
    "%Y %y %m %d %H %I %M %S %p %f %g %j %a %A %b %B %u %w %V %G %F %T %z %Z %%";
pub(super) const LETTERS: &str =
    "yyyy yy M MM MMM MMMM d dd DDD EEE EEEE HH hh a mm ss SSS X XX XXX x Z z";

#[derive(Clone)]
enum Item {
    Literal(char),
    Field(format::Item<'static>),
    /// Two digits, in the century that starts with this year.
    ShortYear(Pad, i32),
    /// This many digits of a second.
    Fraction(usize),
    /// The fraction of a second as a number, in which a millisecond has this value.
    Subsecond(i64),
    /// The width is 1 for `+02`, 2 for `+0200` and 3 for `+02:00`. `zulu` writes UTC as `Z`.
    Offset {
        width: usize,
        zulu: bool,
    },
    ZoneName,
}

fn number(field: Numeric, pad: Pad) -> Item {
    Item::Field(format::Item::Numeric(field, pad))
}

fn name(field: Fixed) -> Item {
    Item::Field(format::Item::Fixed(field))
}

pub(super) struct Pattern(Vec<Item>);

impl Pattern {
    /// A strftime pattern if it has a `%`, otherwise a Java pattern.
    pub fn detect(text: &str) -> Result<Pattern, String> {
        if text.contains('%') { Pattern::strftime(text) } else { Pattern::java(text) }
    }

    pub fn strftime(text: &str) -> Result<Pattern, String> {
        let (mut items, mut rest) = (Vec::new(), text.chars().peekable());
        while let Some(c) = rest.next() {
            if c != '%' {
                items.push(Item::Literal(c));
                continue;
            }

            let pad = if rest.next_if_eq(&'-').is_some() { Pad::None } else { Pad::Zero };
            let item = match rest.next().unwrap_or_default() {
                'Y' => number(Numeric::Year, pad),
                'y' => Item::ShortYear(pad, 1969),
                'm' => number(Numeric::Month, pad),
                'd' => number(Numeric::Day, pad),
                'j' => number(Numeric::Ordinal, pad),
                'H' => number(Numeric::Hour, pad),
                'I' => number(Numeric::Hour12, pad),
                'M' => number(Numeric::Minute, pad),
                'S' => number(Numeric::Second, pad),
                'f' if pad == Pad::Zero => Item::Fraction(6),
                'g' if pad == Pad::Zero => Item::Fraction(3),
                'f' => Item::Subsecond(1000),
                'g' => Item::Subsecond(1),
                'G' => number(Numeric::IsoYear, pad),
                'V' => number(Numeric::IsoWeek, pad),
                'u' => number(Numeric::WeekdayFromMon, pad),
                'w' => number(Numeric::NumDaysFromSun, pad),
                'a' => name(Fixed::ShortWeekdayName),
                'A' => name(Fixed::LongWeekdayName),
                'b' => name(Fixed::ShortMonthName),
                'B' => name(Fixed::LongMonthName),
                'p' => name(Fixed::UpperAmPm),
                'z' => Item::Offset { width: 2, zulu: false },
                'Z' => Item::ZoneName,
                '%' => Item::Literal('%'),
                c @ ('F' | 'T') => {
                    items.extend(Self::strftime(if c == 'F' { "%Y-%m-%d" } else { "%H:%M:%S" })?.0);
                    continue;
                }
                _ => return Err(format!("has an unknown format specifier: use {SPECIFIERS}")),
            };
            items.push(item);
        }
        Ok(Pattern(items))
    }

    fn java(text: &str) -> Result<Pattern, String> {
        let (mut items, mut rest, mut quoted) = (Vec::new(), text.chars().peekable(), false);
        while let Some(c) = rest.next() {
            if c == '\'' && rest.next_if_eq(&c).is_none() {
                quoted = !quoted;
                continue;
            }
            if quoted || !(c.is_ascii_alphabetic() || "[]".contains(c)) {
                items.push(Item::Literal(c));
                continue;
            }
            let width = 1 + std::iter::from_fn(|| rest.next_if_eq(&c)).count();
            let pad = if width == 1 { Pad::None } else { Pad::Zero };
            items.push(match (c, width) {
                ('y' | 'u', 2) => Item::ShortYear(pad, 2000),
                ('y' | 'u', ..=4) => number(Numeric::Year, pad),
                ('M', ..=2) => number(Numeric::Month, pad),
                ('M', 3) => name(Fixed::ShortMonthName),
                ('M', 4) => name(Fixed::LongMonthName),
                ('d', ..=2) => number(Numeric::Day, pad),
                ('D', 1 | 3) => number(Numeric::Ordinal, pad),
                ('E', ..=3) => name(Fixed::ShortWeekdayName),
                ('E', 4) => name(Fixed::LongWeekdayName),
                ('H', ..=2) => number(Numeric::Hour, pad),
                ('h', ..=2) => number(Numeric::Hour12, pad),
                ('a', 1) => name(Fixed::UpperAmPm),
                ('m', ..=2) => number(Numeric::Minute, pad),
                ('s', ..=2) => number(Numeric::Second, pad),
                ('S', ..=9) => Item::Fraction(width),
                ('X' | 'x', ..=3) => Item::Offset { width, zulu: c == 'X' },
                ('Z', ..=3) => Item::Offset { width: 2, zulu: false },
                ('z', ..=3) => Item::ZoneName,
                // Including YYYY and DD, which are nearly always mistakes for yyyy and dd.
                _ => {
                    let field = c.to_string().repeat(width);
                    return Err(format!(
                        "has the unsupported field {field}: use {LETTERS}, and quote other text"
                    ));
                }
            });
        }
        if quoted { Err("has an unclosed quote".to_owned()) } else { Ok(Pattern(items)) }
    }

    /// Fails if the pattern has a field that [`Self::parse`] cannot read.
    pub fn for_parsing(self) -> Result<Pattern, String> {
        use Numeric::{IsoWeek, IsoYear, NumDaysFromSun, WeekdayFromMon};
        let is_derived = |item: &Item| match item {
            Item::Field(format::Item::Numeric(field, _)) => {
                matches!(field, IsoYear | IsoWeek | WeekdayFromMon | NumDaysFromSun)
            }
            other => matches!(other, Item::Subsecond(_)),
        };
        if self.0.iter().any(is_derived) {
            return Err("cannot be parsed: %G %V %u %w %-f %-g are for formatting".to_owned());
        }
        Ok(self)
    }

    pub fn format(&self, instant: i64, zone: Zone, out: &mut String) -> Option<()> {
        let local = zone.to_local(instant)?;
        let time = DateTime::from_timestamp_millis(local)?.naive_utc();
        let ms = local.rem_euclid(1000);
        let write = |field: &format::Item<'_>, out: &mut String| {
            time.format_with_items([field].into_iter()).write_to(out).ok()
        };

        for item in &self.0 {
            match *item {
                Item::Literal(c) => out.push(c),
                Item::Field(ref field) => write(field, out)?,
                Item::ShortYear(pad, _) => {
                    write(&format::Item::Numeric(Numeric::YearMod100, pad), out)?;
                }
                Item::Fraction(width) => {
                    write!(out, "{:0width$}", ms * 10i64.pow(width as u32) / 1000).ok()?;
                }
                Item::Subsecond(unit) => write!(out, "{}", ms * unit).ok()?,
                Item::Offset { zulu: true, .. } if local == instant => out.push('Z'),
                Item::Offset { width, .. } => write_offset(local - instant, width, out)?,
                Item::ZoneName => match zone.abbreviation(instant) {
                    Some(name) => out.push_str(&name),
                    None => write_offset(local - instant, 3, out)?,
                },
            }
        }
        Some(())
    }

    /// Missing fields default to those of 1970-01-01 00:00 in `zone`. The whole text must match.
    pub fn parse(&self, text: &str, mut zone: Zone) -> Option<i64> {
        let rest = &mut { text };
        let mut fields = Parsed::new();
        let mut is_afternoon = false;
        let mut ms = 0;

        for (i, item) in self.0.iter().enumerate() {
            match item {
                // Like syslog, some formats pad a number with spaces.
                Item::Literal(' ') if self.0.get(i + 1).is_some_and(Item::is_number) => {
                    *rest = rest.strip_prefix(' ')?.trim_start_matches(' ');
                }
                Item::Literal(c) => *rest = rest.strip_prefix(*c)?,
                // A pattern may have it beside an hour from 0 to 23.
                Item::Field(field @ format::Item::Fixed(Fixed::UpperAmPm)) => {
                    let mut half = Parsed::new();
                    read(field, rest, &mut half)?;
                    is_afternoon = half.hour_div_12() == Some(1);
                }
                Item::Field(field) => read(field, rest, &mut fields)?,
                Item::ShortYear(pad, first) => {
                    let mut short = Parsed::new();
                    read(&format::Item::Numeric(Numeric::YearMod100, *pad), rest, &mut short)?;
                    let year = first + (short.year_mod_100()? - first).rem_euclid(100);
                    fields.set_year(year.into()).ok()?;
                }
                Item::Fraction(_) => {
                    let fraction = digits(rest, 9);
                    ms = fraction.parse::<i64>().ok()? * 1000 / 10i64.pow(fraction.len() as u32);
                }
                Item::Subsecond(_) => return None,
                Item::Offset { .. } | Item::ZoneName => {
                    let in_zone = |c: char| c.is_ascii_alphanumeric() || "+-:/_".contains(c);
                    let (name, after) =
                        rest.split_at(rest.find(|c| !in_zone(c)).unwrap_or(rest.len()));
                    (zone, *rest) = (Zone::parse(name)?, after);
                }
            }
        }

        let year = fields.year().unwrap_or(1970);
        let date = match fields.ordinal() {
            Some(day) => NaiveDate::from_yo_opt(year, day),
            None => NaiveDate::from_ymd_opt(
                year,
                fields.month().unwrap_or(1),
                fields.day().unwrap_or(1),
            ),
        };
        let half = if is_afternoon { 1 } else { fields.hour_div_12().unwrap_or(0) };
        let hour = half * 12 + fields.hour_mod_12().unwrap_or(0);
        let time =
            date?.and_hms_opt(hour, fields.minute().unwrap_or(0), fields.second().unwrap_or(0))?;
        if rest.is_empty() { zone.to_instant(time.and_utc().timestamp_millis() + ms) } else { None }
    }
}

impl Item {
    fn is_number(&self) -> bool {
        matches!(self, Item::Field(format::Item::Numeric(..)) | Item::ShortYear(..))
    }
}

/// Reads one field. A year has four digits, and a name may have its short or its long form.
fn read(field: &format::Item<'static>, rest: &mut &str, into: &mut Parsed) -> Option<()> {
    use format::Item::{Fixed as Name, Numeric as Number};
    let least_digits = match field {
        Number(Numeric::Year, _) => 4,
        Number(..) => 1,
        _ => 0,
    };
    if digits(&mut { *rest }, least_digits).len() < least_digits {
        return None;
    }

    let field = match field {
        Name(Fixed::ShortMonthName) => &Name(Fixed::LongMonthName),
        Name(Fixed::ShortWeekdayName) => &Name(Fixed::LongWeekdayName),
        other => other,
    };
    *rest = format::parse_and_remainder(into, rest, [field].into_iter()).ok()?;
    Some(())
}

fn write_offset(offset_ms: i64, width: usize, out: &mut String) -> Option<()> {
    let (sign, minutes) = (if offset_ms < 0 { '-' } else { '+' }, offset_ms.abs() / 60_000);
    write!(out, "{sign}{:02}", minutes / 60).ok()?;
    if width > 1 || minutes % 60 != 0 {
        write!(out, "{}{:02}", if width == 3 { ":" } else { "" }, minutes % 60).ok()?;
    }
    Some(())
}

fn digits<'a>(rest: &mut &'a str, at_most: usize) -> &'a str {
    let (digits, after) =
        rest.split_at(rest.bytes().take(at_most).take_while(u8::is_ascii_digit).count());
    *rest = after;
    digits
}
