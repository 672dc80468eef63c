//! Binds the forms that are only other spellings of calls, such as BETWEEN, EXTRACT and paths.
//!
//! `ExprConverter` knows these spellings. It turns one node into a template whose columns stand
//! for the bound operands, and the template's calls are then typed.

use super::Binder;
use super::expression::{is_decimal, long_decimal};
use crate::SqlType;
use crate::syntax::unnested;
use crate::typing::{self, Typed};
use sqlparser::ast::{self, BinaryOperator::Arrow};
use sqlparser::tokenizer::Location;
use std::cell::RefCell;
use wellhead_base::Result;
use wellhead_expr::expr::text::{ExprConverter, NameResolver};
use wellhead_expr::expr::{Expr, col};

impl Binder<'_> {
    pub fn desugared(&mut self, e: &ast::Expr) -> Result<Typed> {
        let source = self.source();
        let operands = Operands { root: e, binder: RefCell::new(self), values: RefCell::default() };
        let template = ExprConverter::new(source, &operands).subexpr(e)?;
        let values = operands.values.into_inner();
        self.instantiate(template, &values)
    }

    fn instantiate(&mut self, template: Expr, values: &[Typed]) -> Result<Typed> {
        let mut part = |e| self.instantiate(e, values);
        match template {
            Expr::Col(index) => self.copy(&values[index.parse::<usize>().expect("it is an index")]),
            Expr::Lit(value) => Ok(typing::literal(value)),
            Expr::Call { name, args } => {
                let args: Vec<_> = args.into_iter().map(part).collect::<Result<_>>()?;
                self.usage.day_counts.check(&name, &args)?;
                self.call(&name, args)
            }
            Expr::Cast { expr, to } => typing::cast(part(*expr)?, &to.into()),
            Expr::Case { when, otherwise } => {
                let when = when.into_iter().map(|(c, then)| Ok((part(c)?, part(then)?)));
                let when = when.collect::<Result<_>>()?;
                let otherwise = otherwise.map(|e| part(*e)).transpose()?;
                self.case(when, otherwise)
            }
        }
    }

    fn case(&self, when: Vec<(Typed, Typed)>, otherwise: Option<Typed>) -> Result<Typed> {
        if let Some(pg) = self.postgres() {
            let results = when.iter().map(|(_, then)| then).chain(&otherwise);
            let mut types = results.filter(|v| v.ty != SqlType::Null).map(|v| v.system_type);
            let first = types.next().flatten();
            let system_type = if types.all(|ty| ty == first) { first } else { None };
            return Ok(pg.case(when, otherwise)?.with_instant(true).with_system_type(system_type));
        }
        let values: Vec<_> = when.iter().map(|(_, then)| then).chain(&otherwise).cloned().collect();
        Ok(typing::case(when, otherwise)?.with_instant(values.iter().any(|v| v.is_instant)))
    }
}

struct Operands<'o, 'a> {
    root: &'o ast::Expr,
    binder: RefCell<&'o mut Binder<'a>>,
    values: RefCell<Vec<Typed>>,
}

impl Operands<'_, '_> {
    fn compares_decimal(&self) -> bool {
        use ast::Expr::{Between, InList, IsDistinctFrom, IsNotDistinctFrom};
        matches!(
            self.root,
            Between { .. } | InList { .. } | IsDistinctFrom(..) | IsNotDistinctFrom(..)
        ) && self.values.borrow().iter().any(is_decimal)
    }

    fn add(&self, value: Typed) -> Expr {
        if matches!(&value.expr, Expr::Lit(v) if typing::literal(v.clone()).ty == value.ty) {
            return value.expr;
        }
        let mut values = self.values.borrow_mut();
        values.push(value);
        col((values.len() - 1).to_string())
    }
}

impl NameResolver for Operands<'_, '_> {
    fn column(&self, parts: &[&str], _: Location) -> Result<(usize, Expr)> {
        let (used, column) = self.binder.borrow().column(parts)?;
        Ok((used, self.add(column.value)))
    }

    fn function(&self, _: &ExprConverter<'_>, _: &str, _: &ast::Function) -> Option<Result<Expr>> {
        None
    }

    fn expression(&self, e: &ast::Expr) -> Option<Result<Expr>> {
        // The converter merges the steps of a path into one call.
        if std::ptr::eq(e, self.root) || (is_path(self.root) && is_path(unnested(e))) {
            return None;
        }
        let exact = long_decimal(e).filter(|_| self.compares_decimal());
        let value = exact.map_or_else(|| self.binder.borrow_mut().expr(e), Ok);
        Some(value.map(|value| self.add(value)))
    }
}

fn is_path(e: &ast::Expr) -> bool {
    match e {
        ast::Expr::CompoundIdentifier(_) | ast::Expr::CompoundFieldAccess { .. } => true,
        ast::Expr::BinaryOp { op, .. } => matches!(op, Arrow | ast::BinaryOperator::LongArrow),
        ast::Expr::Function(f) => super::naming::function_name(f) == "json_get",
        _ => false,
    }
}
