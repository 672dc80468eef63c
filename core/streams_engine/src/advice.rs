//! The remedies in errors. A program has properties and commands; a stored query has statements.
//!
//! The front end is a property of the worker thread, which passes it to the threads that it starts.

use std::cell::RefCell;

/// A stored query's status has room for an error of this length, and for one more sentence.
const STORED_ERROR_CHARS_MAX: usize = 900;
/// In a program's error, it precedes the name of the record.
pub const SKIP_ADVICE: &str = ". To skip it, set dead.letter.skip=";
const STORED_SKIP_ADVICE: &str = ". To skip the record, run SKIP ";

thread_local! {
    /// Its name as a SQL identifier.
    static STORED_QUERY: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Declares that this thread runs a stored query.
pub fn set_stored_query(name: &str) {
    let is_plain = name.starts_with(char::is_alphabetic)
        && name.chars().all(|c| c.is_alphanumeric() || c == '_');
    let quoted = || format!("\"{}\"", name.replace('"', "\"\""));
    STORED_QUERY.set(Some(if is_plain { name.to_owned() } else { quoted() }));
}

/// This thread's front end, for `inherit`.
pub fn current() -> Option<String> {
    STORED_QUERY.with_borrow(Clone::clone)
}

pub fn inherit(front_end: Option<String>) {
    STORED_QUERY.set(front_end);
}

pub fn choose(for_program: &str, for_stored_query: &str) -> String {
    let is_stored = STORED_QUERY.with_borrow(Option::is_some);
    if is_stored { for_stored_query } else { for_program }.to_owned()
}

/// The remedy for state that cannot be used.
pub fn start_over(for_program: &str) -> String {
    choose(
        for_program,
        "Restore the previous statement if it was replaced, or start over: DROP it with DELETE \
         TOPIC, and create it again",
    )
}

/// The remedy for state that cannot be rebuilt from all of its input.
pub fn rebuild_partially(for_program: &str) -> String {
    choose(for_program, "Replace it WITH (backfill = false), or DROP it with DELETE TOPIC")
}

pub fn check_disk(for_program: &str) -> String {
    choose(for_program, "Check the disk of the node's data directory, and its free space")
}

/// Adds to a problem how to skip the record with this name.
pub fn skippable(problem: &str, record: &str) -> String {
    let Some(query) = current() else {
        return format!("{problem}{SKIP_ADVICE}{record}");
    };
    shortened(format!("{problem}{STORED_SKIP_ADVICE}'{record}' IN {query}"))
}

/// Cuts the problem in a stored query's error, so that its status has the whole statement.
pub fn shortened(text: String) -> String {
    let Some(at) = text.rfind(STORED_SKIP_ADVICE) else { return text };
    let (problem, remedy) = text.split_at(at);
    let problem = problem.chars().take(STORED_ERROR_CHARS_MAX.saturating_sub(remedy.len()));
    problem.chain(remedy.chars()).collect()
}
