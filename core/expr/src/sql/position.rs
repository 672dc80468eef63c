//! Line and column positions in SQL errors.

use wellhead_base::Error;

/// A position in SQL text. Lines and columns start at 1, and 0 means unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub line: u64,
    pub column: u64,
}

impl Position {
    pub const START: Position = Position { line: 1, column: 1 };

    /// Appends this position to an error that has none.
    pub fn annotate(self, e: &Error) -> Error {
        let e = e.without_plan_node();
        if self.line == 0 || e.position().is_some() {
            return e;
        }
        e.at_position(self.line, self.column, "")
    }

    /// The position after this text, if it begins here.
    #[must_use]
    pub fn after(self, text: &str) -> Position {
        text.chars().fold(self, |at, passed| match passed {
            '\n' => Position { line: at.line + 1, column: 1 },
            _ => Position { column: at.column + 1, ..at },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_gets_one_position_whatever_its_text() {
        let (inner, outer) = (Position { line: 2, column: 3 }, Position { line: 1, column: 1 });
        let e = outer.annotate(&inner.annotate(&Error::invalid_arg("no column \"a (line 7)\"")));
        assert_eq!(e.message(), "no column \"a (line 7)\" (line 2, column 3)");
        assert_eq!(e.position(), Some((2, 3)));
    }
}
