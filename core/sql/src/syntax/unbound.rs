//! Expressions over names as they are written, for the rules that precede the binder.

use super::arguments_of;
use crate::aggregate;
use crate::plan::AggregateCall;
use sqlparser::ast;
use sqlparser::tokenizer::Location;
use wellhead_base::Result;
use wellhead_expr::expr::text::{ExprConverter, NameResolver};
use wellhead_expr::expr::{Expr, call, col};

/// Has the qualifiers of a query. A qualified column is one name, and an aggregate is a call.
pub struct UnboundNames<'a>(pub &'a [String]);

impl NameResolver for UnboundNames<'_> {
    fn column(&self, parts: &[&str], _: Location) -> Result<(usize, Expr)> {
        Ok(match parts {
            [of, name, ..] if self.0.iter().any(|q| q == of) => (2, col(format!("{of}.{name}"))),
            _ => (1, col(parts[0])),
        })
    }

    fn function(
        &self,
        converter: &ExprConverter<'_>,
        name: &str,
        f: &ast::Function,
    ) -> Option<Result<Expr>> {
        let name = name.to_ascii_lowercase();
        if let ("unnest" | "explode", Ok([list])) = (name.as_str(), arguments_of(f).as_deref()) {
            return Some(converter.subexpr(list).map(|list| call("unnest", [list])));
        }
        (aggregate::is_known(&name) && f.over.is_none())
            .then(|| AggregateCall::from_ast(&name, f, &mut |e| converter.subexpr(e))?.to_expr())
    }
}

/// Whether only the first operand of a join's equality is qualified by the right side.
pub fn is_reversed(a: &Expr, b: &Expr, right: &str) -> bool {
    let of_right = |c: &&str| c.strip_prefix(right).is_some_and(|rest| rest.starts_with('.'));
    let is_ordered =
        |l: &Expr, r: &Expr| !l.columns().iter().any(of_right) && r.columns().iter().all(of_right);
    !is_ordered(a, b) && is_ordered(b, a)
}
