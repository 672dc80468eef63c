//! Reads what a released server reports only as text. Its wording cannot change any more.

use crate::stored::protocol::{Effect, Executed, out_of_date};
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error};

/// The effect of a statement, also from a server that sends none.
pub(crate) fn effect(executed: &Executed) -> Effect {
    executed.effect.unwrap_or_else(|| {
        match executed.message.lines().find(|line| !line.starts_with("Dry run: ")) {
            Some(line) if line.starts_with("Replaced ") => Effect::Replaced,
            Some(line) if line.ends_with(" is unchanged") => Effect::Unchanged,
            _ => Effect::Other,
        }
    })
}

/// The warning in a line of a statement's message.
pub(crate) fn warning_of(line: &str) -> Option<&str> {
    line.strip_prefix("Warning: ")
}

/// Why a result may be out of date, if that is what a warning says.
pub(crate) fn staleness_of(warning: &str) -> Option<&str> {
    warning.strip_prefix(&out_of_date(""))
}

/// Adds what the text says to the error of a server up to release 0.4, which sends nothing else.
pub(crate) fn recognize(e: Error) -> Error {
    let has_position = e.message().contains("(line ") || e.message().ends_with("(at the end)");
    let names_node = e.message().starts_with("- (node ");
    let e = match offsets_left(&e) {
        Some(offsets_left) => e.with_cause(Cause::TableLoading { offsets_left }),
        None => e.naming_plan_node(names_node),
    };
    if has_position { e.into_positioned() } else { e }
}

fn offsets_left(e: &Error) -> Option<u64> {
    if e.code != Code::COORDINATOR_LOAD_IN_PROGRESS {
        return None;
    }
    e.message().strip_suffix(" offsets left")?.rsplit(' ').next()?.parse().ok()
}
