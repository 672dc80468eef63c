//! Line and column positions in SQL errors.

use wellhead_base::Error;

/// A position in SQL text. Lines and columns start at 1, and 0 means unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub line: u64,
    pub column: u64,
}

impl Position {
    /// Appends this position to an error that has none.
    pub fn annotate(self, e: &Error) -> Error {
        let what = strip_node_prefix(e.message());
        if self.line == 0 || what.contains("(line ") || what.ends_with("(at the end)") {
            return Error::new(e.code, what);
        }
        Error::new(e.code, format!("{what} (line {}, column {})", self.line, self.column))
    }
    #[deprecated(since = "0.3.0", note = "use `annotate`")]
    pub fn of(self, e: &Error) -> Error {
        self.annotate(e)
    }
}

/// Removes the node number from a plan validation error, since SQL users do not see nodes.
fn strip_node_prefix(message: &str) -> &str {
    match message.split_once(" (node ") {
        Some((_, rest)) => rest.split_once("): ").map_or(message, |(_, what)| what),
        None => message,
    }
}
