//! The templates of `to_char` and `to_timestamp` for times, such as `YYYY-MM-DD HH24:MI`.

use super::interval::Interval;
use super::named_month::{DAYS, MONTHS};
use super::timestamp::{
    DAY, HOUR, JULIAN_EPOCH, MINUTE, SECOND, field, in_range, midnight, number, weekday,
};
use super::zone::{Zone, offset_text};
use crate::calendar::date_of;

/// All of PostgreSQL's fields, also those that are refused, since other text is copied. A field
/// precedes those that it starts with.
#[rustfmt::skip]
const FIELDS: &[&str] = &[
    "A.D.", "A.M.", "AD", "AM", "B.C.", "BC", "CC", "DAY", "DDD", "DD", "DY", "D", "FF1", "FF2",
    "FF3", "FF4", "FF5", "FF6", "FX", "HH24", "HH12", "HH", "IDDD", "ID", "IW", "IYYY", "IYY", "IY",
    "I", "J", "MI", "MM", "MONTH", "MON", "MS", "OF", "P.M.", "PM", "Q", "RM", "SSSSS", "SSSS",
    "SS", "TZH", "TZM", "TZ", "US", "WW", "W", "Y,YYY", "YYYY", "YYY", "YY", "Y",
];

const ROMAN_MONTHS: [&str; 12] =
    ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];

enum Piece<'a> {
    Literal(&'a str),
    Field(Field<'a>),
}

struct Field<'a> {
    name: &'static str,
    written: &'a str,
    /// Without the prefix `FM`.
    is_padded: bool,
    /// `TH` or `th`.
    suffix: Option<&'a str>,
}

fn pieces(mut rest: &str) -> Vec<Piece<'_>> {
    let mut all = Vec::new();
    while let Some(first) = rest.chars().next() {
        if first == '"' {
            rest = take_quoted(&rest[1..], &mut all);
            continue;
        }

        let unprefixed =
            ["FM", "fm", "TM", "tm"].iter().find_map(|prefix| rest.strip_prefix(prefix));
        let text = unprefixed.unwrap_or(rest);
        let is_spelling = |name: &&&str| {
            let is_name = ["DAY", "DY", "MONTH", "MON"].contains(name);
            let title = is_name.then(|| name[..1].to_owned() + &name[1..].to_lowercase());
            [name.to_string(), name.to_lowercase()]
                .iter()
                .chain(&title)
                .any(|s| text.starts_with(s))
        };

        if let Some(name) = FIELDS.iter().find(is_spelling) {
            let (written, after) = text.split_at(name.len());
            let suffix = after.get(..2).filter(|suffix| ["TH", "th"].contains(suffix));
            rest = &after[suffix.map_or(0, str::len)..];
            all.push(Piece::Field(Field {
                name,
                written,
                is_padded: unprefixed.is_none(),
                suffix,
            }));
        } else if unprefixed.is_some() {
            rest = text;
        } else {
            let literal;
            (literal, rest) = match first {
                '\\' if rest[1..].starts_with('"') => rest[1..].split_at(1),
                _ => rest.split_at(first.len_utf8()),
            };
            all.push(Piece::Literal(literal));
        }
    }
    all
}

/// Takes the text up to a closing quote, and returns what follows. A backslash keeps the next
/// character.
fn take_quoted<'a>(mut rest: &'a str, all: &mut Vec<Piece<'a>>) -> &'a str {
    let mut from = 0;
    loop {
        let end = rest[from..].find(['"', '\\']).map_or(rest.len(), |at| from + at);
        all.push(Piece::Literal(&rest[..end]));
        let Some(escaped) = rest[end..].strip_prefix('\\') else {
            return rest[end..].trim_prefix('"');
        };
        (rest, from) = (escaped, escaped.ceil_char_boundary(1));
    }
}

/// Only an instant has a zone.
pub fn format(time: i64, zone: Option<Zone>, template: &str) -> Option<String> {
    let rules = zone.unwrap_or(Zone::UTC);
    let local = in_range(rules.to_local(time)?)?;
    let (part, days) = (|unit| field(unit, time, rules), local.div_euclid(DAY));
    let (month, day) = (MONTHS[part("month")? as usize - 1], DAYS[weekday(days) as usize]);

    write(template, &|f| {
        let padded = |name: &str| format!("{name:0$}", if f.is_padded { 9 } else { 0 });
        let last_digits =
            |unit| Some(f.number(part(unit)? % 10i64.pow(f.name.len() as u32), f.name.len()));
        Some(match f.name {
            "MONTH" => f.cased(&padded(month)),
            "MON" => f.cased(&month[..3]),
            "DAY" => f.cased(&padded(day)),
            "DY" => f.cased(&day[..3]),
            "YYYY" | "YYY" | "YY" | "Y" => last_digits("year")?,
            "IYYY" | "IYY" | "IY" | "I" => last_digits("isoyear")?,
            "CC" => f.number(part("century")?, 2),
            "Q" => f.number(part("quarter")?, 1),
            "MM" => f.number(part("month")?, 2),
            "WW" => f.number((part("doy")? + 6) / 7, 2),
            "W" => f.number((part("day")? + 6) / 7, 1),
            "IW" => f.number(part("week")?, 2),
            "DDD" => f.number(part("doy")?, 3),
            "DD" => f.number(part("day")?, 2),
            "D" => f.number(part("dow")? + 1, 1),
            "ID" => f.number(part("isodow")?, 1),
            "J" => f.number(days + JULIAN_EPOCH, 1),
            "IDDD" => f.number((part("week")? - 1) * 7 + part("isodow")?, 3),
            "RM" => {
                let roman = ROMAN_MONTHS[part("month")? as usize - 1];
                f.cased(&format!("{roman:0$}", if f.is_padded { 4 } else { 0 }))
            }
            "AD" | "BC" => f.cased("AD"),
            "A.D." | "B.C." => f.cased("A.D."),
            "TZ" => f.cased(&zone.map_or(Some(String::new()), |zone| zone.abbreviation(time))?),
            "OF" if f.is_padded => offset_text(local - time, false),
            "TZH" => offset_text(local - time, true)[..3].to_owned(),
            "TZM" => offset_text(local - time, true)[4..6].to_owned(),
            _ => f.clock(local.rem_euclid(DAY))?,
        })
    })
}

pub fn format_interval(interval: Interval, template: &str) -> Option<String> {
    let Interval { months, days, micros } = interval;
    (months >= 0 && days >= 0 && micros >= 0).then_some(())?;
    write(template, &|f| match f.name {
        "YYYY" => Some(f.number(months / 12, 4)),
        "MM" => Some(f.number(months % 12, 2)),
        "DD" => Some(f.number(days, 2)),
        _ => f.clock(micros),
    })
}

fn write(template: &str, value: &dyn Fn(&Field<'_>) -> Option<String>) -> Option<String> {
    let text = |piece| match piece {
        Piece::Literal(text) => Some(str::to_owned(text)),
        Piece::Field(field) => value(&field),
    };
    pieces(template).into_iter().map(text).collect()
}

pub(super) fn ordinal_suffix(n: i64) -> &'static str {
    match (n % 100 / 10, n % 10) {
        (1, _) | (_, 0 | 4..) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        _ => "rd",
    }
}

impl Field<'_> {
    fn number(&self, n: i64, digits: usize) -> String {
        let ordinal = ordinal_suffix(n);
        let suffix = match self.suffix {
            Some("TH") => ordinal.to_uppercase(),
            suffix => suffix.map_or("", |_| ordinal).to_owned(),
        };
        format!("{n:00$}{suffix}", if self.is_padded { digits } else { 0 })
    }

    /// A word in the case of the field.
    fn cased(&self, word: &str) -> String {
        match self.written {
            written if written == self.name => word.to_uppercase(),
            written if written.starts_with(char::is_lowercase) => word.to_lowercase(),
            _ => word.to_owned(),
        }
    }

    fn clock(&self, clock: i64) -> Option<String> {
        let fraction = |digits: usize| format!("{:06}", clock % SECOND)[..digits].to_owned();
        let is_morning = clock % DAY < 12 * HOUR;
        Some(match self.name {
            "HH24" => self.number(clock / HOUR, 2),
            "HH12" | "HH" => self.number((clock / HOUR + 11) % 12 + 1, 2),
            "MI" => self.number(clock / MINUTE % 60, 2),
            "SS" => self.number(clock / SECOND % 60, 2),
            "SSSS" | "SSSSS" => self.number(clock / SECOND, 1),
            "MS" => fraction(3),
            "US" => fraction(6),
            "AM" | "PM" => self.cased(if is_morning { "AM" } else { "PM" }),
            "A.M." | "P.M." => self.cased(if is_morning { "A.M." } else { "P.M." }),
            name => fraction(name.strip_prefix("FF")?.parse().ok()?),
        })
    }
}

/// The fields that [`parse`] reads.
#[rustfmt::skip]
const READABLE: &[&str] = &[
    "YYYY", "YY", "MM", "MONTH", "MON", "DD", "DDD", "DAY", "DY", "HH24", "HH12", "HH", "MI", "SS",
    "MS", "US", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6", "AM", "PM", "A.M.", "P.M.", "TZH", "TZM",
    "IYYY", "IW", "ID", "J", "Q", "SSSS", "SSSSS",
];

fn fields(template: &str) -> impl Iterator<Item = Field<'_>> {
    pieces(template).into_iter().filter_map(|piece| match piece {
        Piece::Field(field) => Some(field),
        Piece::Literal(_) => None,
    })
}

/// The first field that no text can match.
pub fn unreadable_field(template: &str) -> Option<&str> {
    fields(template).find(|field| !READABLE.contains(&field.name)).map(|field| field.written)
}

pub fn has_offset(template: &str) -> bool {
    fields(template).any(|field| matches!(field.name, "TZH" | "TZM"))
}

/// Returns a local time, and its offset from UTC if the text has one. Spaces and punctuation in the
/// text need not be those of the template.
pub fn parse(text: &str, template: &str) -> Option<(i64, Option<i64>)> {
    let pieces = pieces(template);
    let mut parsed = Parsed::default();
    let mut rest = text;

    for (at, piece) in pieces.iter().enumerate() {
        rest = rest.trim_start();
        let next = match pieces.get(at + 1) {
            Some(Piece::Field(field)) => Some(field.name),
            _ => None,
        };
        match piece {
            _ if rest.is_empty() => break,
            // The sign belongs to the offset, unless the template has it too.
            Piece::Literal(literal)
                if next == Some("TZH") && rest.starts_with('-') && *literal != "-" => {}
            Piece::Literal(literal) if !literal.contains(char::is_alphanumeric) => {
                rest = rest.trim_prefix(|c: char| c.is_ascii_punctuation());
            }
            Piece::Literal(literal) => rest = rest.strip_prefix(literal)?,
            Piece::Field(field) => {
                parsed.take(field.name, &mut rest, next.is_some() && field.suffix.is_none())?;
                if field.suffix.is_some() {
                    take_word(&mut rest, &["st", "nd", "rd", "th"])?;
                }
            }
        }
    }

    let offset = parsed.offset.map(|offset| if parsed.is_west { -offset } else { offset });
    Some((parsed.date()? + parsed.hour()? * HOUR + parsed.within_hour, offset))
}

/// Whether the size of its numbers is all that keeps a text from matching a template.
pub(crate) fn has_only_large_numbers(text: &str, template: &str) -> bool {
    let mut small: Vec<char> =
        text.chars().map(|c| if c.is_ascii_digit() { '1' } else { c }).collect();
    small.dedup_by(|a, b| *a == '1' && *b == '1');
    !template.contains("HH12") && parse(&String::from_iter(small), template).is_some()
}

/// What the fields of a text have given. Times are in microseconds.
#[derive(Default)]
struct Parsed {
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    iso_year: Option<i64>,
    iso_week: Option<i64>,
    iso_day: Option<i64>,
    /// From 0 for Monday. It selects a day only in a week.
    named_day: i64,
    hour: i64,
    is_twelve_hour: bool,
    is_afternoon: bool,
    within_hour: i64,
    offset: Option<i64>,
    is_west: bool,
}

impl Parsed {
    /// Reads one field. If another is adjacent, a number ends at its full width.
    fn take(&mut self, name: &str, rest: &mut &str, is_adjacent: bool) -> Option<()> {
        if name == "TZH" {
            self.is_west = rest.starts_with('-');
            *rest = rest.trim_prefix(['+', '-']);
        }
        let mut digits = |width: usize| {
            let run = rest.bytes().take_while(u8::is_ascii_digit).count();
            let digits;
            (digits, *rest) = rest.split_at(if is_adjacent { run.min(width) } else { run });
            Some((number(digits)?, digits.len() as u32))
        };

        match name {
            "YYYY" => self.year = Some(digits(4)?.0),
            "YY" => self.year = Some((digits(2).filter(|n| n.1 <= 2)?.0 + 30) % 100 + 1970),
            "IYYY" => self.iso_year = Some(digits(4)?.0),
            "IW" => self.iso_week = Some(digits(2).filter(|n| (1..=53).contains(&n.0))?.0),
            "ID" => self.iso_day = Some(digits(1).filter(|n| (1..=7).contains(&n.0))?.0),
            "J" => {
                let days = digits(7)?.0 - JULIAN_EPOCH;
                let (year, month, day) = date_of(in_range(days.checked_mul(DAY)?)? / DAY);
                (self.year, self.month, self.day) = (Some(year), Some(month), Some(day));
            }
            // PostgreSQL ignores a quarter.
            "Q" => _ = digits(1)?,
            "SSSS" | "SSSSS" => {
                self.within_hour += digits(5).filter(|n| n.0 < DAY / SECOND)?.0 * SECOND;
            }
            "MM" => self.month = Some(digits(2)?.0),
            "DD" => self.day = Some(digits(2)?.0),
            "DDD" => self.day_of_year = Some(digits(3).filter(|n| (1..=366).contains(&n.0))?.0),
            "HH24" | "HH12" | "HH" => {
                self.hour = digits(2).filter(|n| n.0 < 24)?.0;
                self.is_twelve_hour |= name != "HH24";
            }
            "MI" => self.within_hour += digits(2).filter(|n| n.0 < 60)?.0 * MINUTE,
            "SS" => self.within_hour += digits(2).filter(|n| n.0 < 60)?.0 * SECOND,
            "MS" | "US" => {
                let width = if name == "MS" { 3 } else { 6 };
                let (n, len) = digits(width).filter(|n| n.1 as usize <= width)?;
                self.within_hour += n * 10i64.pow(6 - len);
            }
            "FF1" | "FF2" | "FF3" | "FF4" | "FF5" | "FF6" => {
                let width: u32 = name[2..].parse().ok()?;
                let (n, len) = digits(width as usize).filter(|n| n.1 <= 6)?;
                let unit = 10i64.pow(6 - width);
                self.within_hour += (n * 10i64.pow(6 - len) + unit / 2) / unit * unit;
            }
            "TZH" => *self.offset.get_or_insert(0) += digits(2).filter(|n| n.0 < 16)?.0 * HOUR,
            "TZM" => *self.offset.get_or_insert(0) += digits(2).filter(|n| n.0 < 60)?.0 * MINUTE,
            "MONTH" => self.month = Some(take_word(rest, &MONTHS)? + 1),
            "MON" => self.month = Some(take_word(rest, &MONTHS.map(|name| &name[..3]))? + 1),
            "DAY" => self.named_day = take_word(rest, &DAYS)?,
            "DY" => self.named_day = take_word(rest, &DAYS.map(|name| &name[..3]))?,
            "AM" | "PM" | "A.M." | "P.M." => {
                let words = if name.len() == 2 { ["AM", "PM"] } else { ["A.M.", "P.M."] };
                self.is_afternoon = take_word(rest, &words)? == 1;
                self.is_twelve_hour = true;
            }
            _ => return None,
        }
        Some(())
    }

    fn date(&self) -> Option<i64> {
        if self.iso_year.or(self.iso_week).or(self.iso_day).is_some() {
            // Week 1 has 4 January.
            let fourth = midnight(self.iso_year?, 1, 4)? / DAY;
            let days =
                (self.iso_week? - 1) * 7 + self.iso_day.map_or(self.named_day, |day| day - 1);
            let is_alone = self.year.or(self.month).or(self.day).or(self.day_of_year).is_none();
            return in_range((fourth - weekday(fourth) + days) * DAY).filter(|_| is_alone);
        }

        let Some(day_of_year) = self.day_of_year else {
            let [year, month, day] = [self.year, self.month, self.day].map(|n| n.unwrap_or(1));
            return midnight(year, month, day);
        };

        let date = midnight(self.year?, 1, 1)? + (day_of_year - 1) * DAY;
        let (year, month, day) = date_of(date / DAY);
        let agrees = |given: Option<i64>, found| given.is_none_or(|given| given == found);
        (agrees(self.year, year) && agrees(self.month, month) && agrees(self.day, day))
            .then_some(date)
    }

    fn hour(&self) -> Option<i64> {
        if !self.is_twelve_hour {
            return Some(self.hour);
        }
        (1..=12).contains(&self.hour).then_some(self.hour % 12 + 12 * i64::from(self.is_afternoon))
    }
}

/// Takes one of the words, ignoring case, and returns its index.
fn take_word(rest: &mut &str, words: &[&str]) -> Option<i64> {
    let starts = |word: &&str| rest.get(..word.len()).is_some_and(|s| s.eq_ignore_ascii_case(word));
    let at = words.iter().position(starts)?;
    *rest = &rest[words[at].len()..];
    Some(at as i64)
}
