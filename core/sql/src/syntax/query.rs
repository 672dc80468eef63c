//! A parsed query: sqlparser's tree, and what that tree cannot hold.

use super::relations::{JoinClauses, TableVersion};
use super::{RelationName, conjuncts, integer, name_position, unnested};
use crate::Position;
use crate::plan::{Emit, TimeWindow};
use crate::system::System;
use sqlparser::ast;
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    /// A query, or COPY or EXPLAIN of one.
    pub tree: Arc<ast::Statement>,
    pub annotations: Annotations,
    pub text: String,
    pub position: Position,
    /// The names in FROM, other than those of WITH queries.
    pub relations: Vec<RelationName>,
}

impl Query {
    /// The statement's LIMIT without ORDER BY. It is no operator: the reader ends the query.
    pub fn written_row_limit(&self) -> Option<u64> {
        let ast::Statement::Query(query) = &*self.tree else { return None };
        match &query.limit_clause {
            Some(ast::LimitClause::LimitOffset { limit: Some(n), offset: None, limit_by })
                if query.order_by.is_none() && limit_by.is_empty() =>
            {
                integer(unnested(n)).map(i64::unsigned_abs)
            }
            _ => None,
        }
    }

    /// Whether the statement is an EXPLAIN.
    pub fn explains(&self) -> bool {
        matches!(*self.tree, ast::Statement::Explain { .. })
    }

    /// A function like `read_csv` that the query mentions.
    pub fn file_reader(&self) -> Option<&'static str> {
        super::READERS.into_iter().find(|name| self.annotations.mentions(name) > 0)
    }

    /// Whether it is one SELECT of one name, whose conditions are all equalities.
    pub fn may_be_lookup(&self) -> bool {
        let ast::Statement::Query(query) = &*self.tree else { return false };
        let filter = query.body.as_select().and_then(|select| select.selection.as_ref());
        let is_equality =
            |e: &ast::Expr| matches!(e, ast::Expr::BinaryOp { op: ast::BinaryOperator::Eq, .. });
        self.relations.len() == 1
            && filter.is_some_and(|e| conjuncts(e).into_iter().all(is_equality))
    }

    /// Whether the outermost SELECT has several inputs.
    pub fn has_joins(&self) -> bool {
        let ast::Statement::Query(query) = &*self.tree else { return false };
        let mut body = &*query.body;
        while let ast::SetExpr::Query(inner) = body {
            body = &inner.body;
        }
        body.as_select().is_some_and(|select| {
            select.from.len() > 1 || select.from.iter().any(|tables| !tables.joins.is_empty())
        })
    }
}

/// The streaming clauses of a query, and the positions that sqlparser does not keep.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Annotations {
    /// The text to which positions refer.
    pub script: Arc<str>,
    /// None in a stored text of the classic dialect.
    pub postgres: Option<crate::Postgres>,
    /// The values of the placeholders. A script gives them to a copy for each execution.
    pub parameters: crate::Parameters,
    /// What it can read of PostgreSQL's catalog. See [`System::attach`].
    pub(crate) system: Option<Arc<System>>,
    pub emit: Option<Emit>,
    pub state_ttl_ms: Option<(i64, Position)>,
    /// The option `ESCAPE_FORMULAS` of COPY.
    pub escape_formulas: bool,
    /// [`Query::written_row_limit`], until a reader takes it.
    pub row_limit: Option<u64>,
    /// A program has generated the text, so its positions mean nothing to the user.
    pub is_generated: bool,
    /// Every JOIN, in the order of the text.
    pub joins: Vec<JoinClauses>,
    /// Every FOR SYSTEM_TIME AS OF, also those of `joins`.
    pub versions: Vec<TableVersion>,
    /// The unquoted names that it gives to columns, if they have a capital letter.
    pub(crate) unfolded: Vec<Position>,
    pub(crate) windows: Vec<WindowClause>,
    /// The names in FROM that were written in apostrophes.
    pub(crate) files: Vec<Position>,
    /// The number of brackets around the innermost query, and its position.
    pub(crate) deepest_query: (usize, Position),
    /// Where each expression starts, by the line and column of its SELECT.
    pub(crate) starts: HashMap<(u64, u64, Part), Vec<Position>>,
    /// All keywords and identifiers, in uppercase.
    pub(crate) words: HashMap<String, Vec<Position>>,
}

impl Annotations {
    /// The clauses of the JOIN whose right side is at this position.
    pub fn join_at(&self, right: Position) -> Option<&JoinClauses> {
        self.joins.iter().rfind(|join| ordered(join.position) <= ordered(right))
    }

    /// The window that an element of GROUP BY stands for. Its time is in the call.
    pub fn window_of<'e>(&self, e: &'e ast::Expr) -> Option<(&'e ast::Function, &WindowClause)> {
        let ast::Expr::Function(call) = e else { return None };
        Some((call, self.windows.iter().find(|w| w.position == name_position(&call.name))?))
    }

    /// How often the query has this word, ignoring case.
    pub fn mentions(&self, word: &str) -> usize {
        self.words.get(&word.to_ascii_uppercase()).map_or(0, Vec::len)
    }

    /// The first of these keywords from `start` on, or else `start`.
    pub fn keyword(&self, any_of: &[&str], start: Position) -> Position {
        let all = any_of.iter().filter_map(|word| self.words.get(*word)).flatten().copied();
        all.filter(|at| ordered(*at) >= ordered(start))
            .min_by_key(|at| ordered(*at))
            .unwrap_or(start)
    }

    pub(crate) fn start_of(&self, select: Position, part: Part, nth: usize) -> Option<Position> {
        self.starts.get(&(select.line, select.column, part))?.get(nth).copied()
    }
}

fn ordered(at: Position) -> (u64, u64) {
    (at.line, at.column)
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WindowClause {
    pub window: TimeWindow,
    pub grace_ms: Option<i64>,
    pub position: Position,
}

/// A clause of a SELECT, in the order of the text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    Select,
    From,
    /// Between JOIN and ON; an index into `Annotations::joins`.
    Join(usize),
    On,
    Where,
    GroupBy,
    Having,
    Limit,
    #[default]
    Other,
}
