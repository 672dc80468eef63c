//! Normalizes conditions, so that their conjuncts show join keys and subqueries. Every step is an
//! equivalence in three-valued logic.

use crate::plan::{ColumnId, Select, arguments, conjunction, conjuncts, is_volatile};
use wellhead_expr::expr::{Expr, PROCTIME, call, lit};

pub(super) fn normalize_block(select: &mut Select) {
    if let Some(filter) = &mut select.filter {
        filter.expr = normalize(&filter.expr, false);
    }
    for join in &mut select.joins {
        let on: Vec<Expr> = join.on.iter().map(|e| normalize(e, false)).collect();
        join.on = on.iter().flat_map(conjuncts).filter(|e| **e != lit(true)).cloned().collect();
    }
}

/// Moves NOT inward by De Morgan's laws, and factors disjunctions.
fn normalize(e: &Expr, negated: bool) -> Expr {
    let (name, args) = match e {
        Expr::Call { name, args } => (name.as_str(), &args[..]),
        _ => ("", &[][..]),
    };
    let operands = || args.iter().map(|arg| normalize(arg, negated));
    match (name, args, negated) {
        ("not", [operand], _) => normalize(operand, !negated),
        ("and", _, false) | ("or", _, true) => call("and", operands()),
        ("or", _, false) | ("and", _, true) => factor(&operands().collect::<Vec<_>>()),
        ("!=", [_, _], true) | ("in", [_, Expr::Col(_)], false) => call("=", args.to_vec()),
        (_, _, true) => e.clone().not(),
        (_, _, false) => e.clone(),
    }
}

/// `(a AND b) OR (a AND c)` is `a AND (b OR c)`.
fn factor(branches: &[Expr]) -> Expr {
    let branches: Vec<Vec<&Expr>> = branches.iter().map(conjuncts).collect();
    let has = |all: &[&Expr], e: &Expr| all.iter().any(|other| is_same(e, other));
    let mut common = branches[0].clone();
    common.retain(|e| is_movable(e) && branches.iter().all(|branch| has(branch, e)));
    let rest = branches.iter().map(|branch| {
        conjunction(branch.iter().copied().filter(|e| !has(&common, e)).cloned().collect())
    });
    // A branch with nothing else absorbs the others.
    let rest = rest.collect::<Option<Vec<_>>>().map(|rest| call("or", rest));
    conjunction(common.into_iter().cloned().chain(rest).collect()).expect("a branch is not empty")
}

fn is_same(a: &Expr, b: &Expr) -> bool {
    let operands = (arguments(a, "="), arguments(b, "="));
    a == b || matches!(operands, (Some([p, q]), Some([r, s])) if p == s && q == r)
}

/// Whether its value is the same wherever its columns are available. That excludes the metadata of
/// a joined row, volatile functions, and the time at which a row arrives. A call of the clock
/// with an argument is the time of the whole result.
pub fn is_movable(e: &Expr) -> bool {
    let mut movable = e.columns().iter().all(|name| ColumnId::parse(name).is_some());
    e.walk(&mut |e| movable &= arguments(e, PROCTIME) != Some(&[]));
    movable && !is_volatile(e)
}

/// The operands of IS NOT DISTINCT FROM.
pub fn null_safe_operands(e: &Expr) -> Option<[&Expr; 2]> {
    let [a, b] = arguments(arguments(e, "not")?.first()?, "is_distinct")? else { return None };
    Some([a, b])
}
