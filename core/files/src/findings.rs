//! User-facing reports about a file: what was detected, and which rows are unreadable.

use wellhead_base::{Code, Error, Result};

/// Rows that are kept of those that could not be read; the others are counted.
const BAD_KEPT: usize = 10;
/// Letters of a row's text that are kept.
const TEXT_KEPT: usize = 200;

/// The subject of a finding about fields that describe the rows, and hold none of their values.
pub(crate) const METADATA: &str = "metadata";

/// One detected property of a file, and the option that overrides it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// A column, or a trait of the file.
    pub what: String,
    pub found: String,
    /// The name of an `Options` entry.
    pub option: &'static str,
    /// False if the file has another plausible interpretation.
    pub sure: bool,
}
impl Finding {
    pub fn sure(
        what: impl Into<String>,
        found: impl Into<String>,
        option: &'static str,
    ) -> Finding {
        Finding { what: what.into(), found: found.into(), option, sure: true }
    }
    pub fn open(
        what: impl Into<String>,
        found: impl Into<String>,
        option: &'static str,
    ) -> Finding {
        Finding { sure: false, ..Finding::sure(what, found, option) }
    }
    /// Whether this drops, moves or changes values, which `strict` refuses. Other guesses omit only
    /// metadata, or decide how a value is spelled or typed.
    pub fn is_lossy(&self) -> bool {
        const LOSSY: &[&str] = &[
            "header",
            "skip",
            "units",
            "totals",
            "names",
            "member",
            "sheet",
            "time",
            "time_unit",
            "strict",
        ];
        !self.sure
            && LOSSY.contains(&self.option)
            && (&*self.what, self.option) != (METADATA, "member")
    }
    /// The error with which a strict reader refuses a lossy finding.
    pub(crate) fn refusal(&self, file: &str) -> Error {
        let advice = match self.option {
            "strict" => "Correct that, or accept it with the option strict=false".to_owned(),
            "time" => "Correct those rows, or choose another column".to_owned(),
            option => format!("Confirm or correct this guess with the option {option}"),
        };
        Error::new(Code::FS, format!("{file}: {self}. {advice}"))
    }
}
impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.what, self.found)
    }
}

/// A row that could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadRow {
    /// The first line of the row, or its row number in a binary file.
    pub line: u64,
    pub text: String,
    pub why: String,
}
impl std::fmt::Display for BadRow {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "line {}: {}", self.line, self.why)?;
        if !self.text.is_empty() {
            write!(f, " ({})", self.text)?;
        }
        Ok(())
    }
}

/// The number of unreadable rows so far, and the first of them.
#[derive(Clone, Debug, Default)]
pub struct UnreadableRows {
    pub count: u64,
    pub first: Vec<BadRow>,
    pub(crate) strict: bool,
}
impl UnreadableRows {
    /// Counts a row, which is kept if it is among the first.
    pub fn add(&mut self, row: BadRow) {
        self.count += 1;
        if self.first.len() < BAD_KEPT {
            self.first.push(row);
        }
    }
    /// Counts a row; an error where none may be left out.
    pub(crate) fn record_bad_row(&mut self, line: u64, text: &str, why: String) -> Result<()> {
        let keep = self.strict || self.first.len() < BAD_KEPT;
        let row = BadRow {
            line,
            text: if keep { shortened(text, TEXT_KEPT) } else { String::new() },
            why,
        };
        if self.strict {
            let advice = "Correct the row, or skip such rows with the option strict=false";
            return Err(Error::new(Code::FS, format!("{row}. {advice}")));
        }
        self.add(row);
        Ok(())
    }
}

/// Shortens user data for a message, and escapes control characters.
pub fn short(text: &str) -> String {
    shortened(text, 40)
}
fn shortened(text: &str, letters: usize) -> String {
    let mut out = String::new();
    for (i, c) in text.chars().enumerate() {
        if i == letters {
            out.push_str("...");
            break;
        }
        if c.is_control() { out.extend(c.escape_default()) } else { out.push(c) }
    }
    out
}
