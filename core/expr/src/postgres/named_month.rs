//! Reads times whose month is a name, as in the logs of web servers and in mail headers.

use super::timestamp::{full_year, midnight, number, parse_clock, written_zone};
use super::zone::Zone;

#[rustfmt::skip]
pub(super) const MONTHS: [&str; 12] = [
    "January", "February", "March", "April", "May", "June", "July", "August", "September",
    "October", "November", "December",
];
pub(super) const DAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

/// The fields that have been read. They may come in any order, but each only once.
#[derive(Default)]
struct Fields {
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    clock: Option<i64>,
    zone: Option<Zone>,
}

/// Parses `Mar 2, 2026`, `Mon Mar 02 04:47:44 2026`, `Mon, 2 Mar 2026 10:05:03 +0100` or
/// `02/Mar/2026:10:05:03 +0100`. A year of two digits follows the day.
pub(super) fn parse(text: &str) -> Option<(i64, Option<Zone>)> {
    let mut fields = Fields::default();
    let mut rest = text;
    while !rest.is_empty() {
        // In `10-11-Jan`, either number could be the day.
        let is_joined = text[..text.len() - rest.len()].ends_with('-');
        if is_joined && fields.year.and(fields.day).is_some() && fields.month.is_none() {
            return None;
        }

        rest = fields.take(rest)?.trim_start_matches([' ', '\t', ',']);
    }

    let day = midnight(fields.year?, fields.month?, fields.day?)?;
    Some((day + fields.clock.unwrap_or(0), fields.zone))
}

impl Fields {
    /// Reads the first field, and returns the text after it.
    fn take<'a>(&mut self, text: &'a str) -> Option<&'a str> {
        let (digits, after_digits) = split_while(text, |c| c.is_ascii_digit());
        let (word, after_word) = split_while(text, |c| c.is_ascii_alphabetic());

        if digits.len() == 4 {
            set(&mut self.year, number(digits)?)?;
            // Apache joins the year and the hour with a colon.
            return Some(self.after_date_field(after_digits.trim_prefix(':')));
        }
        if after_digits.starts_with(':') {
            let (clock, rest) = parse_clock(text)?;
            return set(&mut self.clock, clock).map(|()| rest);
        }
        if matches!(digits.len(), 1 | 2) {
            match self.day {
                None => self.day = Some(number(digits)?),
                Some(_) => set(&mut self.year, full_year(digits)?)?,
            }
            return Some(self.after_date_field(after_digits));
        }
        if let Some(month) = position(&MONTHS, word) {
            set(&mut self.month, month + 1)?;
            return Some(self.after_date_field(after_word));
        }
        if position(&DAYS, word).is_some() {
            return Some(after_word);
        }

        let (zone, rest) = split_while(text, |c| c != ' ');
        set(&mut self.zone, written_zone(zone)?).map(|()| rest)
    }

    /// Skips a separator within the date. After the date, a minus sign begins an offset.
    fn after_date_field<'a>(&self, rest: &'a str) -> &'a str {
        let is_complete = self.year.and(self.month).and(self.day).is_some();
        if is_complete { rest } else { rest.trim_prefix(['-', '/', '.']) }
    }
}

fn set<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

fn split_while(text: &str, belongs: fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !belongs(c)).unwrap_or(text.len()))
}

/// The position of a name or of its first three letters, in any case.
fn position(names: &[&str], word: &str) -> Option<i64> {
    let matches = |name: &&str| [name, &name[..3]].iter().any(|n| n.eq_ignore_ascii_case(word));
    names.iter().position(matches).map(|at| at as i64)
}
