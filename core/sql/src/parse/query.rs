//! Tells continuous queries from one-off queries, and parses each within its limits.

use super::cursor::{TokenCursor, is_word};
use crate::syntax::{Query, Statement, error};
use sqlparser::ast;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::borrow::Cow;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::DEPTH_MAX;

/// The nesting levels that the parser counts for the statement around an expression.
const STATEMENT_DEPTH: usize = 2;
/// The maximum number of brackets around a subquery of a continuous query.
const SUBQUERY_DEPTH_MAX: usize = 12;
/// The maximum nesting depth of a one-off query. Its planners have a stack that is sized for this.
const ONE_OFF_DEPTH_MAX: usize = 200;

const QUERY_WORDS: [&str; 4] = ["SELECT", "WITH", "VALUES", "FROM"];

/// Parses a text that is one query.
pub fn parse_query(text: &str) -> Result<Query> {
    TokenCursor::new(text)?.whole_query()
}

/// Parses the stored query of a view or of computed columns, which may be classic.
pub fn parse_definition(text: &str) -> Result<Query> {
    TokenCursor::stored(text)?.whole_query()
}

impl TokenCursor<'_> {
    pub fn whole_query(&mut self) -> Result<Query> {
        let query = self.query_tree(self.location(), Vec::new(), ONE_OFF_DEPTH_MAX)?;
        self.accept_token(&Token::SemiColon);
        if *self.peek() == Token::EOF {
            Ok(query)
        } else {
            Err(self.unexpected("expected one query"))
        }
    }

    pub fn at_query(&self) -> bool {
        QUERY_WORDS.iter().any(|w| self.at_word(w)) || *self.peek() == Token::LParen
    }

    /// Parses a continuous query.
    pub fn query(&mut self) -> Result<Query> {
        if !self.at_query() {
            return Err(self.unexpected("expected SELECT"));
        }
        let query = self.query_tree(self.location(), Vec::new(), DEPTH_MAX + STATEMENT_DEPTH)?;
        let (depth, at) = query.annotations.deepest_query;
        if depth > SUBQUERY_DEPTH_MAX {
            let why =
                format!("subqueries are nested more than {SUBQUERY_DEPTH_MAX} deep: use WITH");
            return Err(error(at, &why).with_state(SqlState::StatementTooComplex));
        }
        Ok(query)
    }

    /// Parses the next statement if it is a one-off query.
    pub fn one_off_query(&mut self) -> Result<Option<Statement>> {
        let (span, second) = (self.p.peek_token_ref().span, self.peek_second());
        let describes = self.at_word("DESCRIBE") || self.at_word("DESC");
        let of_file = describes && matches!(second, Token::SingleQuotedString(_));
        let of_query = (describes || self.at_word("EXPLAIN"))
            && QUERY_WORDS.iter().any(|w| is_word(second, w));
        if !(self.at_query() || self.at_word("COPY") || of_file || of_query) || self.has_emit() {
            return Ok(None);
        }
        if describes {
            self.p.advance_token();
        }
        let prefix = of_file.then(|| TokenWithSpan { token: Token::make_keyword("FROM"), span });
        let query = self.query_tree(span.start, prefix.into_iter().collect(), ONE_OFF_DEPTH_MAX)?;
        Ok(Some(Statement::OneOff { query, describes }))
    }

    pub fn has_emit(&mut self) -> bool {
        let mut found = false;
        self.look_ahead(&mut |t| {
            found |= ["CHANGES", "FINAL", "EVERY"].iter().any(|mode| t.at_words(&["EMIT", mode]));
        });
        found
    }

    /// Visits each remaining token of the statement, without consuming it.
    pub fn look_ahead(&mut self, visit: &mut dyn FnMut(&Self)) {
        let mut tokens = 0;
        while !self.at_end() {
            visit(self);
            self.p.advance_token();
            tokens += 1;
        }
        (0..tokens).for_each(|_| self.p.prev_token());
    }
}

impl Query {
    /// The query whose rows the statement reads.
    pub fn rows(&self) -> Result<Cow<'_, ast::Query>> {
        let mut tree = &*self.tree;
        while let ast::Statement::Explain { statement, .. } = tree {
            tree = statement;
        }
        match tree {
            ast::Statement::Query(query)
            | ast::Statement::Copy { source: ast::CopySource::Query(query), .. } => {
                Ok(Cow::Borrowed(query))
            }
            ast::Statement::Copy {
                source: ast::CopySource::Table { table_name, columns }, ..
            } => {
                let names: Vec<_> = columns.iter().map(ToString::to_string).collect();
                let items = if names.is_empty() { "*".to_owned() } else { names.join(", ") };
                let all = parse_query(&format!("SELECT {items} FROM {table_name}"))?;
                Ok(Cow::Owned(all.rows()?.into_owned()))
            }
            _ => Err(self.position.annotate(&Error::sql(SqlState::SyntaxError, "expected SELECT"))),
        }
    }

    /// Finds the names in FROM, also after an edit of the tree.
    pub fn with_relations(mut self) -> Result<Query> {
        let mut annotations = std::mem::take(&mut self.annotations);
        let relations = crate::syntax::relations(&*self.rows()?, &mut annotations);
        Ok(Query { annotations, relations, ..self })
    }
}
