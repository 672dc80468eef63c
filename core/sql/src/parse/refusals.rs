//! Recognizes the syntax of PostgreSQL that the grammar lacks, so that it is refused with an
//! alternative, and not as a mistake.

use super::cursor::{TokenCursor, is_any, is_word};
use sqlparser::tokenizer::{Location, Token};
use wellhead_base::Error;

/// The words of a clause, and what to write instead.
const REFUSED_CLAUSES: [(&[&str], &str); 11] = [
    (&["SEARCH", "DEPTH"], "select the path as an array, and sort by it"),
    (&["SEARCH", "BREADTH"], "select the depth, and sort by it"),
    (&["FOR", "NO", "KEY", "UPDATE"], "queries take no locks"),
    (&["FOR", "KEY", "SHARE"], "queries take no locks"),
    (&["PARTITION", "BY", "RANGE"], "write WITH (partitions = n)"),
    (&["PARTITION", "BY", "LIST"], "write WITH (partitions = n)"),
    (&["PARTITION", "BY", "HASH"], "write WITH (partitions = n)"),
    (&["PARTITION", "OF"], "write WITH (partitions = n)"),
    (&["INHERITS"], "declare all columns, and combine tables with a view"),
    (&["DEFERRABLE"], "remove it"),
    (&["UESCAPE"], "escape with a backslash"),
];

impl TokenCursor<'_> {
    /// Explains a syntax error in the statement at `start`, if a known construct causes it.
    pub fn unsupported_syntax(&self, start: Location) -> Option<Error> {
        let mut t = TokenCursor::stored(self.source.0).ok()?;
        while *t.peek() != Token::EOF && t.location() < start {
            t.p.advance_token();
        }

        let mut before = Vec::new();
        while !t.at_end() {
            if let Some((clause, instead)) = t.refused_clause(&before) {
                return Some(t.unsupported(format!("{clause} is not supported: {instead}")));
            }
            before.push(t.p.next_token().token);
        }
        None
    }

    /// The clause that begins at the next token, and its alternative.
    fn refused_clause(&self, before: &[Token]) -> Option<(String, &'static str)> {
        let follows_using = || {
            let open = before.iter().rposition(|token| *token == Token::LParen);
            matches!(before[..open.unwrap_or(0)], [.., ref word] if is_word(word, "USING"))
        };

        let (clause, instead) = match before.last().unwrap_or(&Token::EOF) {
            last if is_any(last, "ROW PRECEDING FOLLOWING") && self.at_word("EXCLUDE") => (
                "EXCLUDE in a window frame",
                "combine a frame that ends at 1 PRECEDING with one that starts at 1 FOLLOWING",
            ),
            Token::EOF if self.at_words(&["COMMENT", "ON"]) => {
                ("COMMENT ON", "remove the statement")
            }
            Token::Word(_) if *self.peek() == Token::Comma && is_word(&before[0], "DROP") => {
                ("DROP of several names", "write a statement for each")
            }
            Token::RParen if self.at_word("CYCLE") => {
                ("CYCLE", "select the path as an array, and test it with ANY")
            }
            Token::RParen if self.at_word("AS") && follows_using() => {
                ("AS after USING", "name its columns without a table")
            }
            _ => {
                let (words, instead) = REFUSED_CLAUSES.iter().find(|c| self.at_words(c.0))?;
                return Some((words.join(" "), instead));
            }
        };
        Some((clause.to_owned(), instead))
    }
}
