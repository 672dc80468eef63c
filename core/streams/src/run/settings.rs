//! The streams properties that have no field in `Config`, whose fields are fixed by its releases.
//! They travel in `Config::client`, and no client receives them.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use wellhead_base::{Error, Result};

pub const NAMES: &[&str] = &["thread.nice"];

#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The nice value of the processing thread, on Linux. 0 leaves it unchanged.
    pub thread_nice: i32,
    /// `transactional.id` is set. A successor with the same ids replaces this process, which must
    /// therefore fail where others recover: initializing again would fence that successor.
    pub fixed_identity: bool,
}

impl Settings {
    pub fn parse(properties: &[(String, String)]) -> Result<Settings> {
        let mut settings = Settings::default();
        for (name, value) in properties {
            match name.as_str() {
                "thread.nice" => settings.thread_nice = number(name, value, 0..=19)?,
                "transactional.id" => settings.fixed_identity = !value.is_empty(),
                _ => {}
            }
        }
        Ok(settings)
    }
}

fn number<T: FromStr + PartialOrd + Display>(
    name: &str,
    value: &str,
    range: RangeInclusive<T>,
) -> Result<T> {
    value.parse().ok().filter(|n| range.contains(n)).ok_or_else(|| {
        let (min, max) = (range.start(), range.end());
        Error::invalid_arg(format!("{name}={value}: expected an integer from {min} to {max}"))
    })
}
