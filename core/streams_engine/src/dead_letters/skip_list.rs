//! The records that `strict` lets pass, and those that are not processed (`dead.letter.skip`).
//!
//! | name | what is skipped |
//! |---|---|
//! | `TOPIC/KEY` | each unwritable row with that key in a table |
//! | `TOPIC/KEY/TIMESTAMP`, `row/KEY/TIMESTAMP` | a stream's row that cannot be written, or computed |
//! | `value/OPERATION` | a failed value in the result of an aggregate or OVER, in a join or a table; it becomes null, as do others of its kind in the batch |
//!
//! Special characters are percent-encoded, and a digest replaces what exceeds 60 bytes. For a value
//! that fails in a join, the query restarts once, and then also names the record that completed the
//! pair.

use super::OversizedRecords;
use crate::advice::FrontEnd;
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::Result;

const NAME_EXCERPT_BYTES: usize = 60;

#[derive(Clone, Debug, Default)]
pub struct SkipList {
    names: BTreeSet<String>,
    /// None if nothing would restart the application with it.
    pub oversized: Option<Arc<OversizedRecords>>,
    /// It decides how errors tell the user to skip a record, or to change a limit.
    pub front_end: FrontEnd,
}

impl SkipList {
    pub fn parse(names: &str) -> SkipList {
        let names = names.split(',').map(|name| name.trim().to_owned()).collect();
        SkipList { names, ..SkipList::default() }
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
        Err(self.front_end.skippable(&problem.to_string(), name))
    }
}

/// Names what has no offset, such as a table's row by its key. The content is percent-encoded, to
/// fit into a SQL literal and a list. A digest stands for the end of a long one.
pub fn content_name(scope: &str, content: &[u8]) -> String {
    let mut name = format!("{scope}/");
    for (at, &byte) in content.iter().enumerate().take(NAME_EXCERPT_BYTES) {
        let is_inner_space = byte == b' ' && at + 1 < content.len();
        if is_inner_space || byte.is_ascii_graphic() && !br",'%@~\".contains(&byte) {
            name.push(byte.into());
        } else {
            name = format!("{name}%{byte:02X}");
        }
    }
    if content.len() > NAME_EXCERPT_BYTES { format!("{name}~{}", digest(content)) } else { name }
}

/// A collision-resistant name for some bytes: 128 bits of their SHA-256.
pub fn digest(bytes: &[u8]) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, bytes);
    format!("{:032x}", u128::from_be_bytes(*hash.as_ref().first_chunk().expect("it has 32 bytes")))
}
