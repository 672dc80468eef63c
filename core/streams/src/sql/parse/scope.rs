//! Recognizes qualified columns and aggregate calls while a query's expressions are converted.

use super::super::Position;
use super::super::clauses::{Engine, scalar_function};
use super::super::extensions::UNNEST;
use super::cursor::to_position;
use crate::agg;
use crate::expr::Expr;
use crate::expr::text::{ExprConverter, NameResolver};
use sqlparser::ast;
use sqlparser::tokenizer::Location;
use std::cell::RefCell;
use wellhead_base::{Error, Result};

/// The streams that a query names.
#[derive(Default)]
pub struct Scope<'a> {
    pub qualifiers: Vec<String>,
    /// The definitions of its WINDOW clause.
    pub windows: &'a [ast::NamedWindowDefinition],
    /// The column references so far, with their positions.
    pub seen: RefCell<Vec<(String, Position)>>,
}
impl NameResolver for Scope<'_> {
    fn column(&self, parts: &[&str], at: Location) -> Result<(usize, Expr)> {
        let (used, name) = match parts {
            [of, name, ..] if self.qualifiers.iter().any(|q| q == of) => {
                (2, format!("{of}.{name}"))
            }
            _ => (1, parts[0].to_owned()),
        };
        self.seen.borrow_mut().push((name.clone(), to_position(at)));
        Ok((used, Expr::Col(name)))
    }
    fn function(
        &self,
        reader: &ExprConverter<'_>,
        name: &str,
        f: &ast::Function,
    ) -> Option<Result<Expr>> {
        if let Err(refusal) = Engine::Continuous.function(f) {
            return Some(Err(Error::invalid_arg(refusal.to_string())));
        }
        if [UNNEST, "explode"].iter().any(|n| n.eq_ignore_ascii_case(name)) {
            return Some(unnest(reader, f));
        }
        if f.over.is_some() {
            return Some(super::over::over(reader, name, f, self.windows));
        }
        if let Some(descending) = agg::arg_extreme(name) {
            return Some(super::aggregate::arg_extreme(reader, descending, f));
        }
        let name = agg::resolve_name(name)?;
        Some(super::aggregate::aggregate(reader, name, f))
    }
}

fn unnest(reader: &ExprConverter<'_>, f: &ast::Function) -> Result<Expr> {
    scalar_function(f).map_err(|refusal| Error::invalid_arg(refusal.to_string()))?;
    if let ast::FunctionArguments::List(list) = &f.args
        && let [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(list))] = &list.args[..]
    {
        return Ok(crate::expr::call(UNNEST, [reader.subexpr(list)?]));
    }
    Err(Error::invalid_arg(format!("{} takes one list", f.name)))
}
