//! The remedies in errors. A program has properties and commands; a stored query has statements.

use std::sync::Arc;
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error};

/// A stored query's status has room for an error of this length, and for one more sentence.
const STORED_ERROR_CHARS_MAX: usize = 900;
/// In a program's error, it precedes the name of the record.
pub const SKIP_ADVICE: &str = ". To skip it, set dead.letter.skip=";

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

    /// The remedy for results whose state and input are both gone.
    pub fn keep_results(&self, for_program: &str) -> String {
        self.choose(
            for_program,
            "Its results cannot continue. DROP it with KEEP TOPIC, which leaves them readable, and \
             create the query again under another name",
        )
    }

    pub(crate) fn check_disk(&self, for_program: &str) -> String {
        self.choose(for_program, "Check the disk of the node's data directory, and its free space")
    }

    /// Adds to a problem how to skip the record with this name.
    pub(crate) fn skippable(&self, problem: &str, record: &str) -> Error {
        let remedy = match &self.stored_query {
            Some(query) => format!(". To skip the record, run SKIP '{record}' IN {query}"),
            None => format!("{SKIP_ADVICE}{record}"),
        };
        let cause = Cause::Skippable { remedy_bytes: remedy.len() as u32 };
        self.shortened(Error::new(Code::BAD_MSG, format!("{problem}{remedy}")).with_cause(cause))
    }

    /// Cuts the problem in a stored query's error, so that its status has the whole statement.
    pub(crate) fn shortened(&self, e: Error) -> Error {
        if self.stored_query.is_some()
            && let Some(Cause::Skippable { remedy_bytes }) = e.typed_cause()
            && let Some(at) = e.message().len().checked_sub(remedy_bytes as usize)
            && let Some((problem, remedy)) = e.message().split_at_checked(at)
        {
            let problem = problem.chars().take(STORED_ERROR_CHARS_MAX.saturating_sub(remedy.len()));
            return e.reworded(problem.chain(remedy.chars()).collect());
        }
        e
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stored_query_cuts_a_problem_and_it_keeps_the_remedy() {
        let (problem, stored) = ("é".repeat(1000), FrontEnd::stored_query("my query"));
        let e = stored.skippable(&problem, "t-0@1");
        let e = stored.shortened(e.reworded(format!("in a join: {e}")));
        assert!(e.message().ends_with("é. To skip the record, run SKIP 't-0@1' IN \"my query\""));
        assert_eq!(e.message().chars().count(), STORED_ERROR_CHARS_MAX);

        let e = FrontEnd::default().skippable(&problem, "t-0@1");
        assert_eq!(e.message(), format!("{problem}. To skip it, set dead.letter.skip=t-0@1"));
    }
}
