//! Numbers as Unix times: their unit, and the checks of a column that becomes the event time.

use crate::findings::{Finding, short};
use crate::losses::split_time;
use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, TimestampMillisecondType};
use std::collections::BTreeSet;

/// Smaller numbers (seconds before March 1973) are more likely years, days or dates like 20240131.
const PLAUSIBLE_MIN: u64 = 100_000_000;

/// The unit of a number that counts from 1970-01-01.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimeUnit {
    Seconds,
    Milliseconds,
    Microseconds,
    Nanoseconds,
}

impl TimeUnit {
    pub(crate) fn parse(text: &str) -> Option<TimeUnit> {
        let text = text.trim().to_ascii_lowercase();
        [Self::Seconds, Self::Milliseconds, Self::Microseconds, Self::Nanoseconds]
            .into_iter()
            .find(|unit| unit.symbol() == text || unit.name() == text)
    }

    /// The coarsest unit in which `n` is before the year 5138.
    pub(crate) fn guess(n: i64) -> TimeUnit {
        match n.unsigned_abs() {
            0..100_000_000_000 => Self::Seconds,
            100_000_000_000..100_000_000_000_000 => Self::Milliseconds,
            100_000_000_000_000..100_000_000_000_000_000 => Self::Microseconds,
            _ => Self::Nanoseconds,
        }
    }

    /// `n` of this unit in milliseconds.
    pub fn millis(self, n: i64) -> i64 {
        match self {
            Self::Seconds => n.saturating_mul(1000),
            Self::Milliseconds => n,
            Self::Microseconds => n.div_euclid(1000),
            Self::Nanoseconds => n.div_euclid(1_000_000),
        }
    }

    /// The nanoseconds of `n` that [`TimeUnit::millis`] drops.
    pub(crate) fn nanoseconds(self, n: i64) -> u32 {
        match self {
            Self::Seconds | Self::Milliseconds => 0,
            Self::Microseconds => split_time(n, 1000).1,
            Self::Nanoseconds => split_time(n, 1).1,
        }
    }

    /// The spelling in options and in SQL.
    pub fn symbol(self) -> &'static str {
        ["s", "ms", "us", "ns"][self as usize]
    }

    fn name(self) -> &'static str {
        ["seconds", "milliseconds", "microseconds", "nanoseconds"][self as usize]
    }
}

/// The units that were guessed for the numbers of one column.
#[derive(Clone, Debug, Default)]
pub struct GuessedUnits {
    pub units: BTreeSet<TimeUnit>,
    implausible: Option<i64>,
}

impl GuessedUnits {
    pub fn observe(&mut self, n: i64) {
        // Zero is the same in every unit.
        if n != 0 {
            self.units.insert(TimeUnit::guess(n));
            if n.unsigned_abs() < PLAUSIBLE_MIN {
                self.implausible.get_or_insert(n);
            }
        }
    }

    pub fn finding(&self, column: &str) -> Option<Finding> {
        let names: Vec<&str> = self.units.iter().map(|unit| unit.name()).collect();
        let (text, sure) = match (names.as_slice(), self.implausible) {
            ([], _) => return None,
            ([unit], None) => (format!("{unit} since 1970"), true),
            ([unit], Some(n)) => {
                (format!("{n} is read as {unit} since 1970, but is very small"), false)
            }
            _ => {
                (format!("read as {} since 1970, by each value's size", names.join(" or ")), false)
            }
        };
        Some(Finding { sure, ..Finding::sure(short(column), text, "time_unit") })
    }
}

/// Checks the event time column while a file is read.
pub struct EventTime {
    pub column: String,
    pub guessed: GuessedUnits,
    /// The earliest and the latest time.
    pub range_ms: Option<(i64, i64)>,
    missing_rows: u64,
    first_missing_row: Option<u64>,
}

impl EventTime {
    pub fn new(column: String) -> EventTime {
        EventTime {
            column,
            guessed: GuessedUnits::default(),
            range_ms: None,
            missing_rows: 0,
            first_missing_row: None,
        }
    }

    /// Checks the column's next values, which follow `rows_before` rows.
    pub fn observe(&mut self, values: &ArrayRef, rows_before: u64, unit: Option<TimeUnit>) {
        let numbers = values.as_primitive_opt::<Int64Type>();
        if unit.is_none() {
            numbers.into_iter().flatten().flatten().for_each(|n| self.guessed.observe(n));
        }
        let times = values.as_primitive_opt::<TimestampMillisecondType>();
        let millis = |n: Option<i64>| n.map(|n| unit.unwrap_or(TimeUnit::guess(n)).millis(n));
        let all = numbers.into_iter().flatten().map(millis).chain(times.into_iter().flatten());
        for (row, time) in (rows_before + 1..).zip(all) {
            // A producer replaces the timestamp 0 with the current time.
            if let Some(ms) = time.filter(|ms| *ms != 0) {
                let (earliest, latest) = self.range_ms.unwrap_or((ms, ms));
                self.range_ms = Some((earliest.min(ms), latest.max(ms)));
            } else {
                self.missing_rows += 1;
                self.first_missing_row.get_or_insert(row);
            }
        }
    }

    pub fn findings(&self) -> impl Iterator<Item = Finding> {
        let missing = self.first_missing_row.map(|row| {
            let text = format!(
                "empty or 0 in {} of the rows, first in row {row}; they get the time of loading",
                self.missing_rows
            );
            Finding::open(short(&self.column), text, "time")
        });
        self.guessed.finding(&self.column).into_iter().chain(missing)
    }
}
