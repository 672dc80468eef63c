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
    /// The column that is checked as the event time.
    pub time: Option<String>,
    /// The unit of numbers that are read as times.
    pub time_unit: Option<TimeUnit>,
    /// A workbook's sheet, by name or by position from 1.
    pub sheet: Option<String>,
    pub(crate) sampling: Sampling,
    pub(crate) keeps_microseconds: bool,
    pub(crate) has_local_zone: bool,
    /// The timestamp columns of `base.types` that were declared as dates.
    pub(crate) date_columns: Vec<String>,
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

    /// Infers the types from all rows of a file, however long it is.
    #[doc(hidden)]
    pub fn sample_all_rows(&mut self) {
        self.sampling.is_unbounded = true;
    }

    /// The caller takes the times that have microseconds from the reader's texts or misfits.
    #[doc(hidden)]
    pub fn keep_microseconds(&mut self) {
        self.keeps_microseconds = true;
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
