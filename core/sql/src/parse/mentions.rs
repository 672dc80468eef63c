//! The names that a text may read, for the decisions about a topic that precede its columns.

use super::cursor::is_any;
use sqlparser::tokenizer::Token;
use wellhead_expr::expr::text::significant_tokens;

const WINDOW_CALLS: &str = "TUMBLE TUMBLING HOP HOPPING SESSION SLIDE SLIDING CUMULATE DESCRIPTOR";

#[derive(Default)]
pub struct Mentions {
    /// A text has `*`, or needs no select list.
    pub has_wildcard: bool,
    /// The names and keywords, apart from aliases.
    words: Vec<String>,
    /// The names in the calls of windows. One of them is the event time.
    window_arguments: Vec<String>,
}

impl Mentions {
    pub fn add(&mut self, text: &str) {
        let tokens = significant_tokens(text);
        let mut in_window = false;
        self.has_wildcard |= !tokens.iter().any(|t| is_any(&t.token, "SELECT"));
        for [before, next] in tokens.array_windows() {
            match (&before.token, &next.token) {
                (name, Token::LParen) => in_window = is_any(name, WINDOW_CALLS),
                (Token::Comma | Token::Period, Token::Mul) => self.has_wildcard = true,
                (before, Token::Mul) => self.has_wildcard |= is_any(before, "SELECT DISTINCT ALL"),
                (_, Token::RParen) => in_window = false,
                (_, Token::Word(word)) if in_window => {
                    self.window_arguments.push(word.value.clone());
                }
                (before, Token::Word(word)) if !is_any(before, "AS") => {
                    self.words.push(word.value.clone());
                }
                _ => {}
            }
        }
    }

    pub fn may_read(&self, name: &str) -> bool {
        self.has_wildcard || self.has(name)
    }

    pub fn has(&self, name: &str) -> bool {
        self.is_in_window(name) || self.words.iter().any(|word| word.eq_ignore_ascii_case(name))
    }

    pub fn is_in_window(&self, name: &str) -> bool {
        self.window_arguments.iter().any(|word| word.eq_ignore_ascii_case(name))
    }
}
