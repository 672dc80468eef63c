//! Compares queries without regard to which side of a join key they name.

use super::Query;
use crate::expr::Expr;
use crate::expr::text::Sql;
use sqlparser::tokenizer::{Token, Tokenizer};

impl Query {
    /// Its tokens, with one spelling for all columns that its joins equate.
    #[doc(hidden)]
    pub fn with_merged_join_keys(&self) -> Vec<String> {
        let mut all = tokens(&self.to_string());
        for (left, right) in self.joins.iter().rev().flat_map(|join| &join.on) {
            if let (Expr::Col(left), Expr::Col(right)) = (left, right) {
                let (left, right) = (left.to_lowercase(), right.to_lowercase());
                let shared =
                    right.rsplit('.').next().filter(|name| left.rsplit('.').next() == Some(name));
                let is_key =
                    |token: &&mut String| **token == right || Some(token.as_str()) == shared;
                all.iter_mut().filter(is_key).for_each(|token| token.clone_from(&left));
            }
        }
        all
    }
}

/// A name is one token with its qualifier, in lower case and without quotes.
fn tokens(text: &str) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for token in Tokenizer::new(&Sql, text).tokenize().unwrap_or_default() {
        match (token, all.last_mut()) {
            (Token::Whitespace(_), _) => {}
            (Token::Period, Some(name)) => name.push('.'),
            (Token::Word(word), Some(name)) if name.ends_with('.') => {
                *name += &word.value.to_lowercase();
            }
            (Token::Word(word), _) => all.push(word.value.to_lowercase()),
            (other, _) => all.push(other.to_string()),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use crate::compat::{Statement, parse_one};

    #[test]
    fn only_the_columns_of_a_key_are_merged() {
        for head in ["SELECT", "SELECT DISTINCT"] {
            let merged = |item| {
                let text =
                    format!("{head} {item} FROM a JOIN b ON a.id = b.id JOIN c ON c.k = b.id");
                let Ok(Statement::Select(query)) = parse_one(&text) else { panic!("{text}") };
                query.with_merged_join_keys()
            };
            for same in ["b.id", "b.\"ID\"", "id", "c.k"] {
                assert_eq!(merged("a.id"), merged(same));
            }
            assert_ne!(merged("a.id2"), merged("b.id2"));
            assert_ne!(merged("'a.id'"), merged("'b.id'"));
        }
    }
}
