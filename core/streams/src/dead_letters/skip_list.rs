//! The records that `strict` lets pass (`dead.letter.skip`).

use std::collections::BTreeSet;
use wellhead_base::{Code, Error, Result};

/// Ends the error of a strict application, and is followed by the record's name.
pub const SKIP_ADVICE: &str = ". To skip it, set dead.letter.skip=";

#[derive(Clone, Debug, Default)]
pub struct SkipList(BTreeSet<String>);

impl SkipList {
    pub fn parse(names: &str) -> SkipList {
        SkipList(names.split(',').map(|name| name.trim().to_owned()).collect())
    }

    pub fn contains(&self, name: &str) -> bool {
        self.0.contains(name)
    }

    /// Fails with `problem` and its remedy, unless the record is listed.
    pub fn check(&self, name: &str, problem: std::fmt::Arguments<'_>) -> Result<()> {
        if self.contains(name) {
            return Ok(());
        }
        Err(Error::new(Code::BAD_MSG, format!("{problem}{SKIP_ADVICE}{name}")))
    }
}
