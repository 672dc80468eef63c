//! Detects a column that proves to be text beyond a pipe's sample, as versions do at `11.0.1`.
//! Its later values keep their spelling, since `10.10` is not `10.1` there.

use crate::csv::cell::CellParser;
use crate::number::Decimal;

/// With more words, the stored schema no longer takes them for outliers.
const ROWS_PER_WORD: u64 = 100;

/// Counts one column's late words: the values that are neither numbers nor booleans.
#[derive(Clone, Copy, Default)]
pub struct LateText {
    words: u64,
    is_text: bool,
}

impl LateText {
    /// Counts a word among so many rows. Returns true for the one that proves the column text.
    pub fn add_word(&mut self, rows: u64) -> bool {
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
