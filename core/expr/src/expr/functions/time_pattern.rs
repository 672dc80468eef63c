//! Formats and parses timestamps by a pattern of C's `strftime` or Java's `DateTimeFormatter`.

use super::time::{midnight, part};
use crate::expr::datetime::{DAY_MS, date_of};
use crate::expr::zone::Zone;
use std::fmt::Write;

pub(super) const SPECIFIERS: &str =
    "%Y %y %m %d %H %I %M %S %p %f %g %j %a %A %b %B %u %w %V %G %F %T %z %Z %%";
pub(super) const LETTERS: &str =
    "yyyy yy M MM MMM MMMM d dd DDD EEE EEEE HH hh a mm ss SSS X XX XXX x Z z";
const DAYS: &[&str] =
    &["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
#[rustfmt::skip]
const MONTHS: &[&str] = &[
    "January", "February", "March", "April", "May", "June", "July", "August", "September",
    "October", "November", "December",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Year,
    /// Two digits, in the century that starts with this year.
    ShortYear(i64),
    Month,
    Day,
    DayOfYear,
    Hour,
    Hour12,
    Minute,
    Second,
    /// A part of `date_part` that can only be formatted.
    Derived(&'static str),
}

#[derive(Clone, Copy)]
enum Item {
    Literal(char),
    /// With its minimum width.
    Number(Part, usize),
    /// This many digits of a second.
    Fraction(usize),
    MonthName {
        full: bool,
    },
    DayName {
        full: bool,
    },
    Meridiem,
    /// The width is 1 for `+02`, 2 for `+0200` and 3 for `+02:00`. `zulu` writes UTC as `Z`.
    Offset {
        width: usize,
        zulu: bool,
    },
    ZoneName,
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

            let padded = rest.next_if_eq(&'-').is_none();
            let number = |part, width| Item::Number(part, if padded { width } else { 1 });
            let item = match rest.next().unwrap_or_default() {
                'Y' => number(Part::Year, 4),
                'y' => number(Part::ShortYear(1969), 2),
                'm' => number(Part::Month, 2),
                'd' => number(Part::Day, 2),
                'j' => number(Part::DayOfYear, 3),
                'H' => number(Part::Hour, 2),
                'I' => number(Part::Hour12, 2),
                'M' => number(Part::Minute, 2),
                'S' => number(Part::Second, 2),
                'f' if padded => Item::Fraction(6),
                'g' if padded => Item::Fraction(3),
                'f' => number(Part::Derived("microsecond"), 1),
                'g' => number(Part::Derived("millisecond"), 1),
                'G' => number(Part::Derived("isoyear"), 4),
                'V' => number(Part::Derived("week"), 2),
                'u' => number(Part::Derived("isodow"), 1),
                'w' => number(Part::Derived("dow"), 1),
                c @ ('a' | 'A') => Item::DayName { full: c == 'A' },
                c @ ('b' | 'B') => Item::MonthName { full: c == 'B' },
                'p' => Item::Meridiem,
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
            items.push(match (c, width) {
                ('y' | 'u', 2) => Item::Number(Part::ShortYear(2000), 2),
                ('y' | 'u', ..=4) => Item::Number(Part::Year, width),
                ('M', ..=2) => Item::Number(Part::Month, width),
                ('M', ..=4) => Item::MonthName { full: width == 4 },
                ('d', ..=2) => Item::Number(Part::Day, width),
                ('D', 1 | 3) => Item::Number(Part::DayOfYear, width),
                ('E', ..=4) => Item::DayName { full: width == 4 },
                ('H', ..=2) => Item::Number(Part::Hour, width),
                ('h', ..=2) => Item::Number(Part::Hour12, width),
                ('a', 1) => Item::Meridiem,
                ('m', ..=2) => Item::Number(Part::Minute, width),
                ('s', ..=2) => Item::Number(Part::Second, width),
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
        if self.0.iter().any(|item| matches!(item, Item::Number(Part::Derived(_), _))) {
            return Err("cannot be parsed: %G %V %u %w %-f %-g are for formatting".to_owned());
        }
        Ok(self)
    }

    pub fn format(&self, instant: i64, zone: Zone, out: &mut String) -> Option<()> {
        let local = zone.to_local(instant)?;
        let ((year, month, day), ms) =
            (date_of(local.div_euclid(DAY_MS)), local.rem_euclid(DAY_MS));
        let value = |of| match of {
            Part::Year => year,
            Part::ShortYear(_) => year.rem_euclid(100),
            Part::Month => month,
            Part::Day => day,
            Part::DayOfYear => part("doy")(local),
            Part::Hour => ms / 3_600_000,
            Part::Hour12 => (ms / 3_600_000 + 11) % 12 + 1,
            Part::Minute => ms / 60_000 % 60,
            Part::Second => ms / 1000 % 60,
            Part::Derived(unit) if unit.ends_with("second") => part(unit)(ms % 1000),
            Part::Derived(unit) => part(unit)(local),
        };
        let name = |name: &'static str, full| if full { name } else { &name[..3] };
        for item in &self.0 {
            match *item {
                Item::Literal(c) => out.push(c),
                Item::Number(of, width) => write!(out, "{:0width$}", value(of)).ok()?,
                Item::Fraction(width) => {
                    write!(out, "{:0width$}", ms % 1000 * 10i64.pow(width as u32) / 1000).ok()?;
                }
                Item::MonthName { full } => out.push_str(name(MONTHS[month as usize - 1], full)),
                Item::DayName { full } => {
                    out.push_str(name(DAYS[part("dow")(local) as usize], full));
                }
                Item::Meridiem => out.push_str(if ms < DAY_MS / 2 { "AM" } else { "PM" }),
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
        let (mut year, mut month, mut day, mut day_of_year) = (1970, 1, 1, None);
        let (mut hour, mut minute, mut second, mut ms, mut afternoon) = (0, 0, 0, 0, false);

        for (i, item) in self.0.iter().enumerate() {
            match *item {
                // Like syslog, some formats pad a number with spaces.
                Item::Literal(' ') if matches!(self.0.get(i + 1), Some(Item::Number(..))) => {
                    *rest = rest.strip_prefix(' ')?.trim_start_matches(' ');
                }
                Item::Literal(c) => *rest = rest.strip_prefix(c)?,
                Item::Number(of, _) => match of {
                    Part::Year => {
                        year = Some(digits(rest, 4)).filter(|d| d.len() == 4)?.parse().ok()?;
                    }
                    Part::ShortYear(first) => {
                        year = first + (number(rest, 0, 99)? - first).rem_euclid(100);
                    }
                    Part::Month => month = number(rest, 1, 12)?,
                    Part::Day => day = number(rest, 1, 31)?,
                    Part::DayOfYear => day_of_year = Some(number(rest, 1, 366)?),
                    Part::Hour => hour = number(rest, 0, 23)?,
                    Part::Hour12 => hour = number(rest, 1, 12)? % 12,
                    Part::Minute => minute = number(rest, 0, 59)?,
                    Part::Second => second = number(rest, 0, 59)?,
                    Part::Derived(_) => return None,
                },
                Item::Fraction(_) => {
                    let fraction = digits(rest, 9);
                    ms = fraction.parse::<i64>().ok()? * 1000 / 10i64.pow(fraction.len() as u32);
                }
                Item::MonthName { .. } => month = name(rest, MONTHS)? as i64 + 1,
                Item::DayName { .. } => _ = name(rest, DAYS)?,
                Item::Meridiem => afternoon = name(rest, &["AM", "PM"])? == 1,
                Item::Offset { .. } | Item::ZoneName => {
                    let in_zone = |c: char| c.is_ascii_alphanumeric() || "+-:/_".contains(c);
                    let (name, after) =
                        rest.split_at(rest.find(|c| !in_zone(c)).unwrap_or(rest.len()));
                    (zone, *rest) = (Zone::parse(name)?, after);
                }
            }
        }

        let date = match day_of_year {
            Some(n) => Some(midnight(year, 1, 1)? + (n - 1) * DAY_MS)
                .filter(|t| date_of(t / DAY_MS).0 == year)?,
            None => midnight(year, month, day)?,
        };
        let hour = if afternoon { hour % 12 + 12 } else { hour };
        zone.to_instant(date + ((hour * 60 + minute) * 60 + second) * 1000 + ms)
            .filter(|_| rest.is_empty())
    }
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

fn number(rest: &mut &str, min: i64, max: i64) -> Option<i64> {
    digits(rest, max.ilog10() as usize + 1).parse().ok().filter(|n| (min..=max).contains(n))
}

/// Reads one of the names or its first three letters, in any case, and returns its index.
fn name(rest: &mut &str, names: &[&str]) -> Option<usize> {
    let mut spellings =
        names.iter().enumerate().flat_map(|(i, n)| [(i, *n), (i, n.get(..3).unwrap_or(n))]);
    let (index, found) =
        spellings.find(|(_, n)| rest.get(..n.len()).is_some_and(|r| r.eq_ignore_ascii_case(n)))?;
    *rest = &rest[found.len()..];
    Some(index)
}
