//! Binds the expressions that a statement computes for each row that it writes.

use super::parameters::ParameterTypes;
use super::scope::{Binding, Block, Clause};
use super::standalone::NoRelations;
use super::{Binder, Mode};
use crate::SqlType;
use crate::syntax::Annotations;
use crate::typing::{self, Typed};
use sqlparser::ast;
use wellhead_base::Result;
use wellhead_expr::expr::col;

/// The names that such an expression can read. The result calls each by its index, from `"0"`.
#[derive(Clone, Default)]
pub struct RowScope(Vec<Binding>);

impl RowScope {
    /// Adds the columns of a table. If a name is ambiguous, that of the first table applies.
    #[must_use]
    pub fn with(mut self, table: &str, columns: &[(String, SqlType)]) -> RowScope {
        let secondary = !self.0.is_empty();
        for (name, ty) in columns {
            let column = typing::scanned(Typed::new(col(self.0.len().to_string()), ty.clone()));
            let value = typing::postgres::from_engine(column);
            self.0.push(Binding { secondary, ..Binding::new(table, name, value) });
        }
        self
    }

    /// Fails for a subquery or an aggregate. Call it within [`crate::with_large_stack`].
    pub fn bind(&self, e: &ast::Expr, text: &Annotations) -> Result<Typed> {
        self.bind_with(e, text, None)
    }

    pub(super) fn bind_with(
        &self,
        e: &ast::Expr,
        text: &Annotations,
        parameters: Option<&ParameterTypes>,
    ) -> Result<Typed> {
        let mut binder = Binder::new(text, &NoRelations, Mode::OneOff);
        binder.parameters = parameters;
        let clause = if self.0.is_empty() { Clause::Constant } else { Clause::From };
        binder.blocks.push(Block { inputs: self.0.clone(), clause, ..Block::default() });
        binder.allows_volatile = true;
        let value = binder.expr(e)?;
        if binder.block().select.subqueries.is_empty() {
            Ok(value)
        } else {
            Err(super::standalone::no_subqueries())
        }
    }
}
