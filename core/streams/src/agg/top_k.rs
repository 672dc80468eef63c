//! `topk` and `topkdistinct`, which both query engines expand to standard SQL.

use sqlparser::ast::{
    DuplicateTreatment, Function, FunctionArg::Unnamed, FunctionArgExpr::Expr,
    FunctionArgumentClause as Clause, FunctionArguments, NullTreatment, OrderByExpr,
    OrderByOptions, OrderBySort,
};
use wellhead_base::{Error, Result};

/// Rewrites the arguments of `topk(x, k)` to `(x ORDER BY x DESC LIMIT k) IGNORE NULLS`. Its name
/// resolves to `collect`. Other calls are unchanged.
pub fn expand_top_k(f: &mut Function) -> Result<()> {
    let name = f.name.0.last().and_then(|n| n.as_ident()).map(|n| n.value.to_ascii_lowercase());
    let (Some(name @ ("topk" | "topkdistinct")), FunctionArguments::List(list)) =
        (name.as_deref(), &mut f.args)
    else {
        return Ok(());
    };
    let ([Unnamed(Expr(value)), Unnamed(Expr(k))], [], None) =
        (&list.args[..], &list.clauses[..], f.null_treatment)
    else {
        return Err(Error::invalid_arg(format!("{name} takes a value and a constant count")));
    };
    let options = OrderByOptions { sort: Some(OrderBySort::Desc), nulls_first: None };
    let key = OrderByExpr { expr: value.clone(), options, with_fill: None };
    list.clauses = vec![Clause::OrderBy(vec![key]), Clause::Limit(k.clone())];
    list.args.truncate(1);
    if name == "topkdistinct" {
        list.duplicate_treatment = Some(DuplicateTreatment::Distinct);
    }
    f.null_treatment = Some(NullTreatment::IgnoreNulls);
    Ok(())
}
