//! The lookups by key that a connection has run, which it repeats without parsing their text.

use crate::parameters::Parameters;
use crate::stored::protocol::Lookup;
use crate::stored::pull;
use serde_json::Value;
use std::collections::HashMap;

const STATEMENTS_MAX: usize = 256;
const STATEMENT_BYTES_MAX: usize = 4096;
/// Begins the string that stands for a placeholder. Its name follows.
const MARK: char = '\u{1}';

/// By the text of their statement.
#[derive(Default)]
pub struct PreparedLookups(HashMap<String, Prepared>);

struct Prepared {
    lookup: Lookup,
    positional: usize,
}

impl PreparedLookups {
    /// Takes a script of one statement that has run as a lookup with these parameters.
    pub fn add(&mut self, script: &str, parameters: &Parameters) {
        if script.len() > STATEMENT_BYTES_MAX || self.0.contains_key(script) {
            return;
        }
        let Some(lookup) = with_marks(script) else { return };
        if self.0.len() == STATEMENTS_MAX {
            self.0.clear();
        }
        self.0.insert(script.to_owned(), Prepared { lookup, positional: parameters.positional() });
    }

    /// None unless the script is known, and each of its parameters is a plain value.
    pub fn bind(&self, script: &str, parameters: &Parameters) -> Option<Lookup> {
        let prepared = self.0.get(script).filter(|p| p.positional == parameters.positional())?;
        let mut lookup = prepared.lookup.clone();
        for condition in &mut lookup.conditions {
            if let Some(name) = placeholder(&condition.value) {
                condition.value = parameters.key_value(name)?;
            }
        }
        Some(lookup)
    }
}

/// None unless it has placeholders, and each is the value of one condition.
pub fn with_marks(script: &str) -> Option<Lookup> {
    let names = Parameters::names_in(script).ok().filter(|names| !names.is_empty())?;
    let mark = |all: Parameters, name: &String| all.with_named(name, format!("{MARK}{name}"));
    let lookup = pull::parse(&names.iter().fold(Parameters::new(), mark).bind(script).ok()?.text)?;
    let marked = lookup.conditions.iter().filter_map(|condition| placeholder(&condition.value));
    marked.eq(&names).then_some(lookup)
}

fn placeholder(value: &Value) -> Option<&str> {
    value.as_str()?.strip_prefix(MARK)
}
