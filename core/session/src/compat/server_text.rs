//! Reads the warnings that a server reports only as text.

use crate::stored::protocol::out_of_date;

/// The warning in a line of a statement's message.
pub(crate) fn warning_of(line: &str) -> Option<&str> {
    line.strip_prefix("Warning: ")
}

/// Why a result may be out of date, if that is what a warning says.
pub(crate) fn staleness_of(warning: &str) -> Option<&str> {
    warning.strip_prefix(&out_of_date(""))
}
