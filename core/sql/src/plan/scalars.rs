//! Takes scalar expressions apart, and rewrites them.

use wellhead_expr::expr::{Expr, call};

const VOLATILE: [&str; 2] = ["_pg_random", "_pg_random_uuid"];

/// The arguments, if `e` is a call of `function`.
pub fn arguments<'a>(e: &'a Expr, function: &str) -> Option<&'a [Expr]> {
    match e {
        Expr::Call { name, args } if name == function => Some(args),
        _ => None,
    }
}

/// The operands of a condition's top-level ANDs.
pub fn conjuncts(e: &Expr) -> Vec<&Expr> {
    arguments(e, "and").map_or_else(|| vec![e], |args| args.iter().flat_map(conjuncts).collect())
}

pub fn conjunction(mut parts: Vec<Expr>) -> Option<Expr> {
    if parts.len() > 1 { Some(call("and", parts)) } else { parts.pop() }
}

/// Applies the replacements that `replace` returns, from the top. They are not visited again.
pub fn rewrite(e: &mut Expr, replace: &mut dyn FnMut(&Expr) -> Option<Expr>) {
    if let Some(new) = replace(e) {
        *e = new;
        return;
    }
    match e {
        Expr::Col(_) | Expr::Lit(_) => {}
        Expr::Call { args, .. } => args.iter_mut().for_each(|arg| rewrite(arg, replace)),
        Expr::Cast { expr, .. } => rewrite(expr, replace),
        Expr::Case { when, otherwise } => {
            let parts = when.iter_mut().flat_map(|(condition, then)| [condition, then]);
            parts.chain(otherwise.as_deref_mut()).for_each(|part| rewrite(part, replace));
        }
    }
}

/// Whether it is a call such as `random()`, which gives another value each time. Equal calls are
/// copies of one that was written.
pub fn is_volatile_call(e: &Expr) -> bool {
    VOLATILE.iter().any(|name| arguments(e, name).is_some())
}

/// Whether it has such a call.
pub fn is_volatile(e: &Expr) -> bool {
    let mut found = false;
    e.walk(&mut |part| found |= is_volatile_call(part));
    found
}

pub fn reads_clock(e: &Expr) -> bool {
    let mut found = false;
    e.walk(&mut |part| found |= arguments(part, wellhead_expr::expr::PROCTIME).is_some());
    found
}
