//! Detects a column of numbers that proves to hold versions beyond a pipe's sample, as at `11.0.1`.
//! Its later values keep their spelling, since `10.10` is not `10.1` there.

use crate::csv::cell::CellParser;
use crate::number::Decimal;

/// With more words, the stored schema no longer takes them for outliers.
const ROWS_PER_WORD: u64 = 100;

/// Counts one column's late words that are versions. Other words prove nothing: the readings of a
/// sensor that was `offline` for a while are still numbers.
#[derive(Clone, Copy, Default)]
pub struct LateText {
    words: u64,
    is_text: bool,
}

impl LateText {
    /// Counts a misfit among so many rows. Returns true for the one that proves the column text.
    pub fn add_misfit(&mut self, json: &str, parser: CellParser, rows: u64) -> bool {
        let is_numeric = matches!(
            parser,
            CellParser::Int(..) | CellParser::Float(..) | CellParser::NumberOrText(_)
        );
        let parts: Vec<&str> = json.trim_matches('"').split('.').collect();
        let is_version = parts.len() > 2 && parts.iter().all(|part| part.parse::<u64>().is_ok());
        if !is_numeric || !is_version {
            return false;
        }

        self.words += 1;
        let is_proof = !self.is_text && self.words > (rows / ROWS_PER_WORD).max(1);
        self.is_text |= is_proof;
        is_proof
    }

    /// Whether [`Self::spelling`] can have a result.
    pub fn has_words(self) -> bool {
        self.words > 0
    }

    /// The JSON of a value that is not null, if its parser must not rewrite it. While the words
    /// may be outliers, a number stays one, but keeps its trailing zeros.
    pub fn spelling(self, value: &str, parser: CellParser) -> Option<String> {
        if self.is_text {
            return Some(serde_json::Value::from(value).to_string());
        }
        let has_fractions = matches!(
            parser,
            CellParser::Float(Decimal::Point, _) | CellParser::NumberOrText(Decimal::Point)
        );
        let loses_zeros = has_fractions && value.contains('.') && value.ends_with('0');
        (self.has_words() && loses_zeros && value.parse::<serde_json::Number>().is_ok())
            .then(|| value.to_owned())
    }
}
