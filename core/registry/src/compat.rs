//! What the seven levels of compatibility ask for. Owns: which schemas are compared, and which way.
//! Does not own: what a format finds (`format` and below it).

use crate::format::Schema;
use crate::sides::{NEW_READS, OLD_READS};

/// How a subject's schemas may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Level {
    pub name: &'static str,
    /// The new schema reads what the old one wrote.
    backward: bool,
    /// The old schema reads what the new one writes.
    forward: bool,
    /// With all earlier versions, not with the latest alone.
    transitive: bool,
}

const fn level(name: &'static str, backward: bool, forward: bool, transitive: bool) -> Level {
    Level { name, backward, forward, transitive }
}

pub const LEVELS: [Level; 7] = [
    level("NONE", false, false, false),
    level("BACKWARD", true, false, false),
    level("BACKWARD_TRANSITIVE", true, false, true),
    level("FORWARD", false, true, false),
    level("FORWARD_TRANSITIVE", false, true, true),
    level("FULL", true, true, false),
    level("FULL_TRANSITIVE", true, true, true),
];

/// What holds where nobody said anything.
pub const DEFAULT: Level = LEVELS[1];

/// An old schema is quoted in a message up to this length.
const QUOTED_MAX: usize = 10 * 1024;

/// An earlier version, read when it is compared.
pub struct Earlier<'a> {
    pub version: i32,
    pub text: &'a str,
    pub read: Box<dyn FnOnce() -> Result<Schema, String> + 'a>,
}

impl Level {
    pub fn of(name: &str) -> Option<Level> {
        LEVELS.iter().find(|l| l.name.eq_ignore_ascii_case(name)).copied()
    }

    /// What stands between a new schema and the earlier ones, the latest of them first; nothing
    /// where it fits. `lenient` is the policy of that name.
    pub fn clashes<'a>(
        self,
        new: &Schema,
        lenient: bool,
        earlier: impl Iterator<Item = Earlier<'a>>,
    ) -> Vec<String> {
        if !self.backward && !self.forward {
            return Vec::new();
        }
        for old in earlier.take(if self.transitive { usize::MAX } else { 1 }) {
            let clashes = self.with(new, lenient, old);
            if !clashes.is_empty() {
                return clashes;
            }
        }
        Vec::new()
    }

    fn with(self, new: &Schema, lenient: bool, old: Earlier<'_>) -> Vec<String> {
        let (version, text) = (old.version, old.text);
        let old = match (old.read)() {
            Ok(old) => old,
            Err(why) => return vec![format!("version {version} cannot be read: {why}")],
        };
        if old.kind() != new.kind() {
            return vec!["Incompatible because of different schema type".to_owned()];
        }
        let mut all = Vec::new();
        if self.forward {
            all.extend(old.clashes(new, lenient, OLD_READS));
        }
        let before = all.len();
        if self.backward {
            all.extend(new.clashes(&old, lenient, NEW_READS));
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
