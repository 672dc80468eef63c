//! Reads what a server reports only as text. A released server's wording cannot change any more.
//! An error of the extension API has only a code and a message, in this release too.

use crate::stored::protocol::{Effect, Executed};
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

/// A server's error has its position only in the text.
pub(crate) fn recognize_position(e: Error) -> Error {
    let has_position = e.message().contains("(line ") || e.message().ends_with("(at the end)");
    let names_node = e.message().starts_with("- (node ");
    let e = e.naming_plan_node(names_node);
    if has_position { e.into_positioned() } else { e }
}

/// The progress of a node that loads a table for a pull query.
pub fn offsets_left(e: &Error) -> Option<u64> {
    let (text, _) =
        e.message().split_once(" offsets left").filter(|_| e.code == Code::TIMED_OUT)?;
    text.rsplit(' ').next()?.parse().ok()
}
