//! The records that `strict` lets pass, and those that are not processed (`dead.letter.skip`).

use super::OversizedRecords;
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// Ends the error of a strict application, and is followed by the record's name.
pub const SKIP_ADVICE: &str = ". To skip it, set dead.letter.skip=";

#[derive(Clone, Debug, Default)]
pub struct SkipList {
    names: BTreeSet<String>,
    /// None if nothing would restart the application with it.
    pub oversized: Option<Arc<OversizedRecords>>,
}

impl SkipList {
    pub fn parse(names: &str) -> SkipList {
        let names = names.split(',').map(|name| name.trim().to_owned()).collect();
        SkipList { names, oversized: None }
    }

    pub fn contains(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// The rest of each name that has this prefix.
    pub(super) fn names_after(&self, prefix: &str) -> impl Iterator<Item = &str> {
        self.names.iter().filter_map(move |name| name.strip_prefix(prefix))
    }

    /// Fails with `problem` and its remedy, unless the record is listed.
    pub fn check(&self, name: &str, problem: std::fmt::Arguments<'_>) -> Result<()> {
        if self.contains(name) {
            return Ok(());
        }
        Err(Error::new(Code::BAD_MSG, format!("{problem}{SKIP_ADVICE}{name}")))
    }
}
