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
        let e = without_plan_node(e);
        if self.line == 0 || e.has_position() {
            return e;
        }
        e.reworded(format!("{e} (line {}, column {})", self.line, self.column)).into_positioned()
    }
}

/// Splits a message at its position, which follows " (line ". None if the error has no line.
pub fn split_position(e: &Error) -> Option<(&str, &str)> {
    e.message().rsplit_once(" (line ").filter(|_| e.has_position())
}

/// Removes the node number from a plan validation error, since SQL users do not see nodes.
fn without_plan_node(e: &Error) -> Error {
    let after_node = || Some(e.message().split_once(" (node ")?.1.split_once("): ")?.1);
    let what = if e.names_plan_node() { after_node() } else { None };
    e.reworded(what.unwrap_or(e.message()).to_owned()).naming_plan_node(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_gets_one_position_whatever_its_text() {
        let (inner, outer) = (Position { line: 2, column: 3 }, Position { line: 1, column: 1 });
        let e = outer.annotate(&inner.annotate(&Error::invalid_arg("no column \"a (line 7)\"")));
        assert_eq!(e.message(), "no column \"a (line 7)\" (line 2, column 3)");
        assert_eq!(split_position(&e), Some(("no column \"a (line 7)\"", "2, column 3)")));
    }

    #[test]
    fn only_a_plans_node_is_removed() {
        let (at, text) = (Position::default(), "no column \"a (node 1): b\"");
        let e = Error::invalid_arg(format!("- (node 2, filter): {text}")).naming_plan_node(true);
        assert_eq!(at.annotate(&at.annotate(&e)).message(), text);
    }
}
