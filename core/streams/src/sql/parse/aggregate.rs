//! A call of an aggregate function in a continuous query. Each clause is honoured or refused.

use crate::agg::{self, Modifiers, SortKey, aggregate_in};
use crate::expr::text::ExprConverter;
use crate::expr::{Expr, Scalar, call, case};
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArgumentClause, NullTreatment};
use wellhead_base::{Error, Result};

/// `name` is the function's canonical name.
pub(super) fn aggregate(reader: &ExprConverter<'_>, name: &str, f: &ast::Function) -> Result<Expr> {
    let refuse = |why: &str| Err(Error::invalid_arg(format!("{f}: {why}")));
    if f.over.is_some() || f.filter.is_some() {
        return refuse("OVER and FILTER are not supported here; put a window in GROUP BY");
    }
    let ast::FunctionArguments::List(list) = &f.args else { return refuse("expected arguments") };
    let distinct = matches!(list.duplicate_treatment, Some(ast::DuplicateTreatment::Distinct));
    let name = if distinct && name == "count" { "count_distinct" } else { name };
    if distinct && !matches!(agg::family(name), "min" | "max" | "count_distinct") {
        return refuse("DISTINCT is only supported with count, min and max");
    }
    let mut args = Vec::new();
    for a in &list.args {
        match a {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) => args.push(reader.subexpr(e)?),
            FunctionArg::Unnamed(FunctionArgExpr::Wildcard)
                if name == "count" && list.args.len() == 1 => {}
            _ => return Err(Error::invalid_arg(format!("{a} is not a valid argument of {name}"))),
        }
    }
    let mut modifiers = modifiers(reader, name, f, &list.clauses)?;
    if agg::is_percentile(name) && !modifiers.order_by.is_empty() {
        // percentile_cont(0.9) WITHIN GROUP (ORDER BY x)
        match (&std::mem::take(&mut modifiers.order_by)[..], args.len()) {
            ([key], 1) if !key.descending => args.insert(0, key.expr.clone()),
            _ => return refuse("a percentile takes a fraction and one ascending ORDER BY column"),
        }
    }
    if !matches!(agg::family(name), "first" | "last" | "collect" | "string_agg" | "reduce") {
        // The result is the same in every order.
        modifiers.order_by.clear();
    }
    modifiers.check(name)?;
    let counts = agg::arity(name);
    if !counts.contains(&args.len()) {
        return Err(Error::invalid_arg(format!(
            "{name} takes {} argument(s), not {}",
            counts.end(),
            args.len()
        )));
    }
    if agg::is_percentile(name) && !matches!(args[1], Expr::Lit(Scalar::Float(_) | Scalar::Int(_)))
    {
        return refuse("the fraction must be a constant from 0 to 1");
    }
    if let Some(value) = args.first_mut() {
        *value = modifiers.wrap(value.clone());
    }
    match args.iter().find_map(aggregate_in) {
        Some(inner) => refuse(&format!("{inner} is an aggregate inside an aggregate")),
        None => Ok(call(name, args)),
    }
}

/// `arg_max(value, key)` and `arg_min`. As in DuckDB, rows with a null in either are skipped.
pub(super) fn arg_extreme(
    reader: &ExprConverter<'_>,
    descending: bool,
    f: &ast::Function,
) -> Result<Expr> {
    let wrong =
        || Error::invalid_arg(format!("{f}: {} takes a value, a key and no clauses", f.name));
    let ast::FunctionArguments::List(list) = &f.args else { return Err(wrong()) };
    let [
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)),
        FunctionArg::Unnamed(FunctionArgExpr::Expr(key)),
    ] = &list.args[..]
    else {
        return Err(wrong());
    };
    if f.to_string() != format!("{}({value}, {key})", f.name) {
        return Err(wrong());
    }
    let key = reader.subexpr(key)?;
    let value = case().when(key.clone().is_not_null(), reader.subexpr(value)?).end();
    let order_by = vec![SortKey { expr: key, descending, nulls_first: false }];
    Ok(call("any_value", [Modifiers { order_by, ..Modifiers::default() }.wrap(value)]))
}

fn modifiers(
    reader: &ExprConverter<'_>,
    name: &str,
    f: &ast::Function,
    clauses: &[FunctionArgumentClause],
) -> Result<Modifiers> {
    let unsupported = |what: &dyn std::fmt::Display| {
        Error::invalid_arg(format!("{what} is not supported inside {}()", f.name))
    };
    let (mut order_by, mut nulls, mut limit) = (&f.within_group, f.null_treatment, None);
    for clause in clauses {
        match clause {
            FunctionArgumentClause::OrderBy(keys) if order_by.is_empty() => order_by = keys,
            FunctionArgumentClause::IgnoreOrRespectNulls(treatment) => nulls = Some(*treatment),
            FunctionArgumentClause::Limit(n) => {
                limit = Some(n.to_string().parse().map_err(|_| unsupported(clause))?);
            }
            _ => return Err(unsupported(clause)),
        }
    }
    let keeps_nulls = matches!(name, "first" | "last" | "collect");
    if !keeps_nulls && nulls == Some(NullTreatment::RespectNulls) {
        return Err(unsupported(&"RESPECT NULLS"));
    }
    let key = |key: &ast::OrderByExpr| {
        let descending = match (&key.options.sort, &key.with_fill) {
            (None | Some(ast::OrderBySort::Asc), None) => false,
            (Some(ast::OrderBySort::Desc), None) => true,
            _ => return Err(unsupported(&format!("ORDER BY {key}"))),
        };
        let nulls_first = key.options.nulls_first.unwrap_or(descending);
        Ok(SortKey { expr: reader.subexpr(&key.expr)?, descending, nulls_first })
    };
    Ok(Modifiers {
        order_by: order_by.iter().map(key).collect::<Result<_>>()?,
        limit,
        ignore_nulls: keeps_nulls && nulls == Some(NullTreatment::IgnoreNulls),
    })
}
