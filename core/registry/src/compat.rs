//! The seven compatibility levels: which versions are compared, and in which direction. Each format
//! implements the comparison itself.

use crate::budget::Budget;
use crate::direction::{NEW_READS, OLD_READS};
use crate::format::Schema;
use crate::model::Fingerprint;
use std::sync::Mutex;

/// How a subject's schemas may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompatibilityLevel {
    pub name: &'static str,
    /// The new schema reads what the old one wrote.
    backward: bool,
    /// The old schema reads what the new one writes.
    forward: bool,
    /// Checks all earlier versions, not only the latest.
    transitive: bool,
}

const fn level(
    name: &'static str,
    backward: bool,
    forward: bool,
    transitive: bool,
) -> CompatibilityLevel {
    CompatibilityLevel { name, backward, forward, transitive }
}

pub const LEVELS: [CompatibilityLevel; 7] = [
    level("NONE", false, false, false),
    level("BACKWARD", true, false, false),
    level("BACKWARD_TRANSITIVE", true, false, true),
    level("FORWARD", false, true, false),
    level("FORWARD_TRANSITIVE", false, true, true),
    level("FULL", true, true, false),
    level("FULL_TRANSITIVE", true, true, true),
];

/// The level that applies when none is configured.
pub const DEFAULT: CompatibilityLevel = LEVELS[1];

/// An old schema is quoted in a message up to this length.
const QUOTED_MAX: usize = 10 * 1024;

/// The latest compatibility checks that passed against one stored version.
///
/// The broker decides a change twice: concurrently with other requests, and again while it holds
/// the write lock. This cache keeps the comparison out of the second pass.
#[derive(Debug, Default)]
pub struct PassedChecks(Mutex<Vec<Check>>);

/// The new schema, the level, and whether the policy was lenient.
type Check = (Fingerprint, CompatibilityLevel, bool);

impl PassedChecks {
    const CAPACITY: usize = 8;

    pub fn contains(&self, check: &Check) -> bool {
        self.0.lock().is_ok_and(|checks| checks.contains(check))
    }
    pub fn insert(&self, check: Check) {
        if let Ok(mut checks) = self.0.lock() {
            checks.truncate(Self::CAPACITY - 1);
            checks.insert(0, check);
        }
    }
}

/// An earlier version of a subject.
pub struct PreviousVersion<'a> {
    pub version: i32,
    pub text: &'a str,
    pub schema: Result<Schema, String>,
}

impl CompatibilityLevel {
    pub fn of(name: &str) -> Option<CompatibilityLevel> {
        LEVELS.iter().find(|l| l.name.eq_ignore_ascii_case(name)).copied()
    }

    /// How many of the latest versions a new schema is compared with.
    pub fn versions(self) -> usize {
        if self.transitive { usize::MAX } else { usize::from(self.backward || self.forward) }
    }

    /// The incompatibilities with one earlier version. `lenient` is the policy of that name.
    pub fn incompatibilities(
        self,
        new: &Schema,
        lenient: bool,
        old: PreviousVersion<'_>,
        budget: &Budget,
    ) -> Vec<String> {
        let (version, text) = (old.version, old.text);
        let old = match old.schema {
            Ok(old) => old,
            Err(why) => return vec![format!("version {version} cannot be read: {why}")],
        };
        if old.kind() != new.kind() {
            return vec!["Incompatible because of different schema type".to_owned()];
        }
        let mut all = Vec::new();
        if self.forward {
            all.extend(old.incompatibilities(new, lenient, OLD_READS, budget));
        }
        let before = all.len();
        if self.backward {
            all.extend(new.incompatibilities(&old, lenient, NEW_READS, budget));
        }
        if all.len() > before || !self.backward && !all.is_empty() {
            all.push(format!("{{oldSchemaVersion: {version}}}"));
            let end = text.char_indices().nth(QUOTED_MAX).map(|(i, _)| i);
            all.push(match end {
                None => format!("{{oldSchema: '{text}'}}"),
                Some(end) => format!("{{oldSchema: <truncated> '{}...'}}", &text[..end]),
            });
        }
        all
    }
}
