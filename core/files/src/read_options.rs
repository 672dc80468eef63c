//! All options of a reader: the released [`Options`], the later ones, and its sampling.

use crate::event_time::TimeUnit;
use crate::options::{Options, character, columns, invalid_value, parse_bool};
use crate::sample::Sampling;
use wellhead_base::Result;

/// [`Options`], whose fields are frozen, and the options that were added after release 2.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ReadOptions {
    pub base: Options,
    /// Lines that begin with this character are skipped.
    pub comment: Option<u8>,
    /// Whether the row below the header holds units instead of values.
    pub units: Option<bool>,
    /// Whether the last row holds totals instead of values.
    pub totals: Option<bool>,
    /// The column that is checked as the event time.
    pub time: Option<String>,
    /// The unit of numbers that are read as times.
    pub time_unit: Option<TimeUnit>,
    /// A workbook's sheet, by name or by position from 1.
    pub sheet: Option<String>,
    pub(crate) sampling: Sampling,
    #[doc(hidden)]
    pub target: Target,
    /// Names that the caller knows to be columns. A first row that has one is a header.
    #[doc(hidden)]
    pub known_columns: Vec<String>,
    pub(crate) has_local_zone: bool,
    /// The timestamp columns of `base.types` that were declared as dates.
    pub(crate) date_columns: Vec<String>,
}

/// What the rows become, which decides what they can hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Target {
    /// The batches themselves, whose timestamps have milliseconds.
    #[default]
    Batches,
    /// A table with microseconds. A column with outliers has its usual type, where a load widens
    /// it.
    Query,
    /// They have all digits of a time, but no infinite number.
    JsonRecords,
    /// Their timestamps have milliseconds.
    OtherRecords,
}

impl From<&Options> for ReadOptions {
    fn from(base: &Options) -> ReadOptions {
        ReadOptions { base: base.clone(), ..ReadOptions::default() }
    }
}

impl ReadOptions {
    /// Sets any option of [`NAMES`].
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let name = name.to_ascii_lowercase();
        let invalid = || invalid_value(&name, value);
        match name.as_str() {
            "sheet" => self.sheet = Some(value.to_owned()),
            "comment" => self.comment = Some(character(value).ok_or_else(invalid)?),
            "units" => self.units = Some(parse_bool(value.trim()).ok_or_else(invalid)?),
            "totals" => self.totals = Some(parse_bool(value.trim()).ok_or_else(invalid)?),
            "time_unit" => self.time_unit = Some(TimeUnit::parse(value).ok_or_else(invalid)?),
            "type" | "types" | "columns" => {
                self.base.set(&name, value)?;
                for one in columns(value) {
                    let date = one
                        .rsplit_once('=')
                        .filter(|(_, ty)| ty.trim().eq_ignore_ascii_case("date"));
                    self.date_columns.extend(date.map(|(column, _)| column.trim().to_owned()));
                }
            }
            _ => self.base.set(&name, value)?,
        }
        Ok(())
    }

    /// Whether an option or the caller names this column.
    pub(crate) fn is_known_column(&self, name: &str) -> bool {
        let typed = self.base.types.iter().map(|(column, _)| column);
        typed.chain(&self.time).chain(&self.known_columns).any(|column| column == name)
    }

    /// Infers the types from all rows of a file, however long it is.
    #[doc(hidden)]
    pub fn sample_all_rows(&mut self) {
        self.sampling.is_unbounded = true;
    }

    /// The caller's time zone is not UTC, so a column that may have local times is refused.
    #[doc(hidden)]
    pub fn refuse_local_times(&mut self) {
        self.has_local_zone = true;
    }

    /// Makes opening a file fail once `is_stopped`, which is polled during inference, is true.
    #[doc(hidden)]
    pub fn stop_sampling_if(&mut self, is_stopped: crate::sample::StopCheck) {
        self.sampling.stop = crate::sample::Stop(Some(is_stopped));
    }
}
