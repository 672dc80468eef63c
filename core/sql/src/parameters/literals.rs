//! Replaces the placeholders of a script by the literals of their values.

use super::placeholders::{Context, Placeholder};
use super::{Parameter, Parameters};
use crate::Position;
use crate::parse::offset;
use sqlparser::tokenizer::Location;
use std::ops::Range;
use wellhead_base::Error;

pub(crate) struct WithLiterals {
    pub text: String,
    original: String,
    /// The bytes of each placeholder in `original`, and of its literal in `text`.
    replacements: Vec<(Range<usize>, Range<usize>)>,
}

impl WithLiterals {
    /// Each placeholder must have a value.
    pub fn new(script: &str, placeholders: &[Placeholder], values: &Parameters) -> WithLiterals {
        let mut text = String::new();
        let mut replacements = Vec::new();
        let mut copied = 0;
        for found in placeholders {
            text.push_str(&script[copied..found.bytes.start]);
            let start = text.len();
            text.push_str(&literal(
                values.get(&found.name).expect("it was checked"),
                found.context,
            ));
            copied = found.bytes.end;
            replacements.push((found.bytes.clone(), start..text.len()));
        }
        text.push_str(&script[copied..]);
        WithLiterals { text, original: script.to_owned(), replacements }
    }

    /// Translates an error's position to the script as it was written.
    pub fn relocate(&self, error: &Error) -> Error {
        match error.position().and_then(|at| self.written_position(at.into())) {
            Some(Position { line, column }) => error.moved_to(line, column),
            None => error.clone(),
        }
    }

    /// None before the first placeholder.
    fn written_position(&self, at: Location) -> Option<Position> {
        let at = offset(&self.text, at);
        let (written, literal) = self.replacements.iter().rfind(|(_, new)| new.start <= at)?;
        let at = at.checked_sub(literal.end).map_or(written.start, |past| written.end + past);
        Some(Position::START.after(self.original.get(..at)?))
    }
}

fn literal(value: &Parameter, context: Context) -> String {
    if let (Context::InList, Some(elements)) = (context, value.elements()) {
        return format!("({})", Parameter::literals(elements));
    }
    let literal = value.literal();
    match context {
        Context::Ordinal if literal.parse::<i64>().is_ok() => format!("(CAST({literal} AS int))"),
        // After a minus sign, a second one would start a comment.
        Context::Literal if !literal.starts_with('-') => literal,
        _ => format!("({literal})"),
    }
}
