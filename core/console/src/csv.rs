//! Prepares the lines of CSV downloads for spreadsheets.

use serde::Deserialize;
use wellhead_query::csv_line;

/// A spreadsheet's locale decides at which of these it splits a line.
const SEPARATORS: &[u8] = b",;\t";

#[derive(Clone, Copy, Default, Deserialize)]
pub enum Delimiter {
    #[default]
    #[serde(rename = ",")]
    Comma,
    #[serde(rename = ";")]
    Semicolon,
}

impl Delimiter {
    pub fn as_char(self) -> char {
        match self {
            Delimiter::Comma => ',',
            Delimiter::Semicolon => ';',
        }
    }
}

/// Escapes the formulas of an encoded line, and quotes the fields that contain another separator.
/// Otherwise `a;=3+3` would become two cells, of which the second is a formula.
pub fn escape(line: &[u8], delimiter: Delimiter) -> Vec<u8> {
    let (separator, mut is_quoted) = (delimiter.as_char() as u8, false);
    let fields = line.split(|byte| {
        is_quoted ^= *byte == b'"';
        !is_quoted && *byte == separator
    });
    let mut quoted = Vec::with_capacity(line.len());
    for field in fields {
        let is_exposed = !field.starts_with(b"\"") && field.iter().any(|b| SEPARATORS.contains(b));
        let quote = is_exposed.then_some(b'"');
        quoted.extend(quote.iter().chain(field).chain(&quote));
        quoted.push(separator);
    }
    quoted.pop();
    csv_line::escape_formulas(&quoted, delimiter.as_char())
}
