//! Folds the unquoted names that a statement defines to lower case, as PostgreSQL does.
//!
//! The text itself is changed, so a stored definition keeps the names that it was created with,
//! also one of a release that did not fold them. A reference needs no change, because it matches
//! ignoring case. Streams and declarations of topics are left alone: their names are those of the
//! records' fields.

use super::cursor::{TokenCursor, is_any};
use crate::Position;
use crate::syntax::{Action, Command, Parsed, Statement, unfolded_aliases};
use sqlparser::tokenizer::Token;

/// The script with folded names in the statements that a connection runs itself. None if it has no
/// others.
pub(super) fn folded_script(script: &str, statements: &[Parsed]) -> Option<String> {
    lowered(script, statements.iter().flat_map(defined_names).collect())
}

fn defined_names(parsed: &Parsed) -> Vec<Position> {
    match &parsed.statement {
        Statement::Session(Command::Copy(rows, _)) => defined_names(rows),
        Statement::OneOff { query, .. } | Statement::Select(query) => {
            query.annotations.unfolded.clone()
        }
        Statement::Change(change) if !matches!(*change.action, Action::Create { .. }) => {
            unfolded_aliases(&change.returning).collect()
        }
        Statement::Change(_) => created_names(&parsed.positioned_text()).unwrap_or_default(),
        Statement::Temporary(create) if create.declaration().is_none() => {
            created_names(&parsed.positioned_text()).unwrap_or_default()
        }
        _ => Vec::new(),
    }
}

/// The CREATE of a table or view with folded names. None if that is the same text.
pub fn folded_definition(text: &str) -> Option<String> {
    lowered(text, created_names(text)?)
}

/// The unquoted names with a capital letter that a CREATE defines.
fn created_names(text: &str) -> Option<Vec<Position>> {
    let mut t = TokenCursor::stored(text).ok()?;
    while is_any(t.peek(), "EXPLAIN CREATE OR REPLACE TEMP TEMPORARY MATERIALIZED") {
        t.p.advance_token();
    }
    if !t.accept("TABLE") && !t.accept("VIEW") {
        return None;
    }
    t.accept_all(&["IF", "NOT", "EXISTS"]);

    let mut names = Vec::new();
    t.take_name(&mut names);
    t.take_names_in_list(&mut names);
    let options = t.options().ok()?;
    if t.accept("AS") {
        names.extend(t.whole_query().ok()?.annotations.unfolded);
    } else if options.iter().any(|(name, _)| name.ends_with("topic") || name.ends_with("format")) {
        return None;
    }
    Some(names)
}

impl TokenCursor<'_> {
    fn take_name(&mut self, unfolded: &mut Vec<Position>) {
        let at = self.position();
        if let Token::Word(word) = self.p.next_token().token
            && word.quote_style.is_none()
            && word.value.bytes().any(|byte| byte.is_ascii_uppercase())
        {
            unfolded.push(at);
        }
    }

    /// Takes a list of columns, of which each item begins with its name or with a constraint.
    fn take_names_in_list(&mut self, unfolded: &mut Vec<Position>) {
        if !self.accept_token(&Token::LParen) {
            return;
        }
        loop {
            if !is_any(self.peek(), "CONSTRAINT PRIMARY CHECK WATERMARK") {
                self.take_name(unfolded);
            }

            let mut depth = 0;
            loop {
                if self.accept_all(&["PRIMARY", "KEY"]) {
                    self.take_names_in_list(unfolded);
                }
                let is_nested_type = is_any(self.peek(), "STRUCT MAP ARRAY ROW LIST")
                    && *self.peek_second() == Token::Lt;
                if is_nested_type && self.data_type().is_err() {
                    return;
                }
                match self.p.next_token().token {
                    Token::EOF => return,
                    Token::RParen if depth == 0 => return,
                    Token::Comma if depth == 0 => break,
                    Token::LParen | Token::LBracket => depth += 1,
                    Token::RParen | Token::RBracket => depth -= 1,
                    _ => {}
                }
            }
        }
    }
}

/// Lowers the ASCII letters of the words at these positions, which keeps all positions.
fn lowered(text: &str, mut names: Vec<Position>) -> Option<String> {
    if names.is_empty() {
        return None;
    }
    names.sort_by_key(|at| (at.line, at.column));
    names.dedup();

    let mut names = names.into_iter().peekable();
    let mut at = Position::START;
    let mut is_in_name = false;
    let lower = |c: char| {
        let continues = is_in_name && (c.is_alphanumeric() || c == '_');
        is_in_name = names.next_if_eq(&at).is_some() || continues;
        at = at.after(c.encode_utf8(&mut [0; 4]));
        if is_in_name { c.to_ascii_lowercase() } else { c }
    };
    Some(text.chars().map(lower).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_that_a_table_or_view_defines_are_folded() {
        for (written, folded) in [
            (
                r#"CREATE TABLE Users (Id INT, "Name" TEXT CHECK (Id IN (A, B)), PRIMARY KEY (ID))"#,
                r#"CREATE TABLE users (id INT, "Name" TEXT CHECK (Id IN (A, B)), PRIMARY KEY (id))"#,
            ),
            (
                "CREATE TABLE t (Ärger STRUCT<Zip INT, City TEXT>,\nNr NUMERIC(5, 2))",
                "CREATE TABLE t (Ärger STRUCT<Zip INT, City TEXT>,\nnr NUMERIC(5, 2))",
            ),
            (
                "CREATE MATERIALIZED VIEW V (N) AS SELECT doc.userId Id FROM (VALUES (1)) T (A)",
                "CREATE MATERIALIZED VIEW v (n) AS SELECT doc.userId id FROM (VALUES (1)) T (a)",
            ),
        ] {
            assert_eq!(folded_definition(written).as_deref(), Some(folded));
            assert_eq!(folded_definition(folded), None);
        }
        for kept in
            ["CREATE STREAM S (userId int)", "CREATE TABLE T (userId int) WITH (topic = 'users')"]
        {
            assert_eq!(folded_definition(kept), None);
        }
    }
}
