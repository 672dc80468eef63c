//! The remedies in errors. A program has properties and commands; a stored query has statements.

use std::sync::Arc;

/// A stored query's status has room for an error of this length, and for one more sentence.
const STORED_ERROR_CHARS_MAX: usize = 900;
/// In a program's error, it precedes the name of the record.
pub const SKIP_ADVICE: &str = ". To skip it, set dead.letter.skip=";
const STORED_SKIP_ADVICE: &str = ". To skip the record, run SKIP ";

/// How the user controls an application. The default is a program.
#[derive(Clone, Debug, Default)]
pub struct FrontEnd {
    /// The name of a stored query, as a SQL identifier.
    stored_query: Option<Arc<str>>,
}

impl FrontEnd {
    pub fn stored_query(name: &str) -> FrontEnd {
        let is_plain = name.starts_with(char::is_alphabetic)
            && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        let quoted = || format!("\"{}\"", name.replace('"', "\"\""));
        FrontEnd { stored_query: Some(if is_plain { name.into() } else { quoted().into() }) }
    }

    pub fn choose(&self, for_program: &str, for_stored_query: &str) -> String {
        if self.stored_query.is_some() { for_stored_query } else { for_program }.to_owned()
    }

    /// The remedy for state that cannot be used.
    pub fn start_over(&self, for_program: &str) -> String {
        self.choose(
            for_program,
            "Restore the previous statement if it was replaced, or start over: DROP it with \
             DELETE TOPIC, and create it again",
        )
    }

    /// The remedy for state that cannot be rebuilt from all of its input.
    pub fn rebuild_partially(&self, for_program: &str) -> String {
        self.choose(for_program, "Replace it WITH (backfill = false), or DROP it with DELETE TOPIC")
    }

    pub(crate) fn check_disk(&self, for_program: &str) -> String {
        self.choose(for_program, "Check the disk of the node's data directory, and its free space")
    }

    /// Adds to a problem how to skip the record with this name.
    pub(crate) fn skippable(&self, problem: &str, record: &str) -> String {
        let Some(query) = &self.stored_query else {
            return format!("{problem}{SKIP_ADVICE}{record}");
        };
        shortened(format!("{problem}{STORED_SKIP_ADVICE}'{record}' IN {query}"))
    }
}

/// Cuts the problem in a stored query's error, so that its status has the whole statement.
pub fn shortened(text: String) -> String {
    let Some(at) = text.rfind(STORED_SKIP_ADVICE) else { return text };
    let (problem, remedy) = text.split_at(at);
    let problem = problem.chars().take(STORED_ERROR_CHARS_MAX.saturating_sub(remedy.len()));
    problem.chain(remedy.chars()).collect()
}
