//! The released `Entry` has no field for its kind, so a prefix of its source stands for that.
//!
//! Only its text depends on the prefix. The report itself decides by `DropKind`.

use crate::dropped::{DropReason, Entry};
use std::fmt;

/// Begins the source of an entry that counts values, and is followed by the kind of failure.
pub const EXPRESSION: &str = "expression: ";
/// Begins the source of an entry that counts output, and is followed by the topic.
pub const SINK: &str = "sink: ";

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(kind) = self.source.strip_prefix(EXPRESSION) {
            return match self.count {
                1 => write!(f, "{kind} in 1 value: {}", self.first),
                n => write!(f, "{kind} in {n} values; the first: {}", self.first),
            };
        }
        if self.source.starts_with(SINK) {
            return match self.count {
                1 => write!(f, "1 row became a dead letter: {}", self.first),
                n => write!(f, "{n} rows became dead letters; the first: {}", self.first),
            };
        }
        let outcome = match self.fate {
            DropReason::Unreadable => "dropped as invalid",
            DropReason::DeadLetter => "sent to dead_letters()",
            DropReason::Late => "dropped as late",
            DropReason::PartlyLate => "late for some windows",
            DropReason::LATE_OUTPUT => "sent to late()",
            DropReason::Skipped => "skipped",
        };
        let source = &self.source;
        match self.count {
            1 => write!(f, "1 row of {source} was {outcome}: ")?,
            n => write!(f, "{n} rows of {source} were {outcome}; the first: ")?,
        }
        write!(f, "{}", self.first)
    }
}
