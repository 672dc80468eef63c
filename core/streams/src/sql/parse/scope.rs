//! What names mean in a query: columns of its streams, and aggregates.

use super::super::{From, Place};
use super::cursor::placed;
use crate::agg::{self, aggregate_in};
use crate::expr::text::{Names, Reader};
use crate::expr::{Expr, Scalar, call, functions};
use sqlparser::ast;
use sqlparser::tokenizer::Location;
use std::cell::RefCell;
use wellhead_base::{Error, Result};

/// The streams that a query names.
#[derive(Default)]
pub struct Scope<'a> {
    pub sources: &'a [&'a From],
    /// The columns that were read, and where.
    pub seen: RefCell<Vec<(String, Place)>>,
}
impl Names for Scope<'_> {
    fn column(&self, parts: &[&str], at: Location) -> Result<(usize, Expr)> {
        let (used, name) = match parts {
            [of, name, ..] if self.sources.iter().any(|s| s.shown() == *of) => {
                (2, format!("{of}.{name}"))
            }
            _ => (1, parts[0].to_owned()),
        };
        self.seen.borrow_mut().push((name.clone(), placed(at)));
        Ok((used, Expr::Col(name)))
    }
    fn function(&self, reader: &Reader<'_>, name: &str, f: &ast::Function) -> Option<Result<Expr>> {
        let name = agg::named(name)?;
        // Of some names the table has a function too, of more arguments.
        if functions::lookup(name).is_some() {
            return None;
        }
        Some(Self::aggregate(reader, name, f))
    }
}
impl Scope<'_> {
    fn aggregate(reader: &Reader<'_>, name: &'static str, f: &ast::Function) -> Result<Expr> {
        if f.over.is_some() || f.filter.is_some() || !f.within_group.is_empty() {
            return Err(Error::invalid_arg(format!(
                "{f}: an aggregate is called with its arguments and nothing else; its window \
                 stands in GROUP BY"
            )));
        }
        let ast::FunctionArguments::List(list) = &f.args else {
            return Err(Error::invalid_arg(format!("{f}: arguments are wanted")));
        };
        let distinct = matches!(list.duplicate_treatment, Some(ast::DuplicateTreatment::Distinct));
        let name = match (name, distinct) {
            ("count", true) => "count_distinct",
            (name, true) if !matches!(name, "min" | "max" | "count_distinct") => {
                return Err(Error::invalid_arg(format!("{f}: DISTINCT goes with count only")));
            }
            (name, _) => name,
        };
        let mut args = Vec::new();
        for a in &list.args {
            match a {
                ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(e)) => {
                    args.push(reader.part(e)?);
                }
                ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Wildcard)
                    if name == "count" && list.args.len() == 1 => {}
                _ => return Err(Error::invalid_arg(format!("{a} is no argument of {name}"))),
            }
        }
        if let Some(inner) = args.iter().find_map(aggregate_in) {
            return Err(Error::invalid_arg(format!(
                "{f}: {inner} is an aggregate inside an aggregate"
            )));
        }
        let counts = agg::arguments(name);
        if !counts.contains(&args.len()) {
            return Err(Error::invalid_arg(format!(
                "{name} takes {} argument(s), not {}",
                counts.end(),
                args.len()
            )));
        }
        if name == "quantile" && !matches!(args[1], Expr::Lit(Scalar::Float(_) | Scalar::Int(_))) {
            return Err(Error::invalid_arg(
                "the second argument of quantile is a constant from 0 to 1",
            ));
        }
        Ok(call(name, args))
    }
}
