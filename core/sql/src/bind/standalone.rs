//! Binds an expression that is not part of a statement.

use super::scope::{Binding, Block, Clause};
use super::{Binder, Mode};
use crate::plan::{ColumnId, TableOptions};
use crate::syntax::Annotations;
use crate::typing::Typed;
use crate::{Catalog, Postgres, Relation, SqlType};
use sqlparser::tokenizer::Token;
use std::collections::BTreeSet;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::col;
use wellhead_expr::expr::text::{SourceText, parser_of_tokens, tokenize};

/// Any name is a column of the type that `type_of` returns, and the result reads it by that name.
/// Call it within [`crate::with_large_stack`].
pub fn bind_expression(text: &str, type_of: &dyn Fn(&str) -> SqlType) -> Result<Typed> {
    let value = bind_in(Some(Postgres::default()), text, type_of)?;
    Ok(if value.ty == SqlType::Numeric { crate::typing::postgres::to_engine(value) } else { value })
}

/// Without `postgres`, it has the engine's typing, as a stored classic view does.
pub(crate) fn bind_in(
    postgres: Option<Postgres>,
    text: &str,
    type_of: &dyn Fn(&str) -> SqlType,
) -> Result<Typed> {
    let (source, mut parser) =
        (SourceText(text), parser_of_tokens(text, tokenize(text)?, postgres.is_some())?);
    let tree = parser.parse_expr().map_err(|e| source.parser(e, parser.peek_token().span.start))?;
    let rest = parser.peek_token();
    if rest.token != Token::EOF {
        return Err(source.error(rest.span.start, "expected the end of the expression"));
    }
    let words = (0..parser.index()).filter_map(|i| match &parser.token_at(i).token {
        Token::Word(word) => Some(word.value.as_str()),
        _ => None,
    });
    let column = |name: &str| Binding::new("", name, Typed::new(col(name), type_of(name)));
    let inputs = words.collect::<BTreeSet<_>>().into_iter().map(column).collect();

    let annotations = Annotations { script: text.into(), postgres, ..Annotations::default() };
    let mut binder = Binder::new(&annotations, &NoRelations, Mode::Continuous);
    binder.blocks.push(Block { inputs, clause: Clause::Where, ..Block::default() });
    let value = binder.expr(&tree)?;
    if binder.columns.next_id() == ColumnId(0) { Ok(value) } else { Err(no_subqueries()) }
}

pub(super) struct NoRelations;

impl Catalog for NoRelations {
    fn relation(&self, _: &str, _: &TableOptions) -> Result<Relation> {
        Err(no_subqueries())
    }
}

pub(super) fn no_subqueries() -> Error {
    Error::sql(SqlState::FeatureNotSupported, "a subquery is only allowed in a query")
}
