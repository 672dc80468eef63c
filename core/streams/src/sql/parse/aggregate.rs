//! A call of an aggregate function in a continuous query. Each clause is honoured or refused.

use crate::agg::{self, Modifiers, SortKey, aggregate_in};
use crate::expr::text::ExprConverter;
use crate::expr::{Expr, Scalar, call, case, lit};
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArgumentClause, NullTreatment};
use wellhead_base::{Error, Result};

/// `name` is the function's canonical name. The result may be scalar calls around an aggregate.
pub(super) fn aggregate(reader: &ExprConverter<'_>, name: &str, f: &ast::Function) -> Result<Expr> {
    let refuse = |why: &str| Err(Error::invalid_arg(format!("{f}: {why}")));
    if f.over.is_some() {
        return refuse("OVER is not supported here; put a window in GROUP BY");
    }
    let f = &mut f.clone();
    agg::expand_top_k(f)?;
    let ast::FunctionArguments::List(list) = &f.args else { return refuse("expected arguments") };
    let distinct = matches!(list.duplicate_treatment, Some(ast::DuplicateTreatment::Distinct));
    let name = match name {
        _ if !distinct => name,
        "count" => "count_distinct",
        "sum" => "sum_distinct",
        "mean" => "mean_distinct",
        "min" | "max" | "collect" | "string_agg" => name,
        _ if agg::family(name) == "count_distinct" => name,
        _ => return refuse("DISTINCT is only supported with count, sum, avg, min, max and lists"),
    };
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
    if !matches!(
        agg::family(name),
        "first" | "last" | "collect" | "collect_set" | "string_agg" | "reduce"
    ) {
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
    let filter = f.filter.as_deref().map(|e| reader.subexpr(e)).transpose()?;
    let keys = modifiers.order_by.iter().map(|key| &key.expr);
    if let Some(inner) = args.iter().chain(keys).chain(&filter).find_map(aggregate_in) {
        return refuse(&format!("{inner} is an aggregate inside an aggregate"));
    }
    if !distinct || !matches!(name, "collect" | "string_agg") {
        return Ok(filtered(name, args, modifiers, filter));
    }
    let separator = args.get(1).cloned().unwrap_or(lit(","));
    let ignore_nulls = modifiers.ignore_nulls || name == "string_agg";
    let unordered = Modifiers { ignore_nulls, ..Modifiers::default() };
    let mut list = filtered("collect_set", args[..1].to_vec(), unordered, filter);
    match &modifiers.order_by[..] {
        [] => {}
        [key] if key.expr == args[0] => {
            let order = if key.descending { "desc" } else { "asc" };
            let nulls = if key.nulls_first { "nulls first" } else { "nulls last" };
            list = call("array_sort", [list, lit(order), lit(nulls)]);
        }
        _ => return refuse("with DISTINCT, ORDER BY must be the aggregated value"),
    }
    if let Some(limit) = modifiers.limit {
        list = call("array_slice", [list, lit(1), lit(limit)]);
    }
    Ok(if name == "collect" { list } else { call("array_to_string", [non_empty(list), separator]) })
}

fn keeps_nulls(name: &str) -> bool {
    matches!(name, "first" | "last" | "collect" | "collect_set")
}

fn non_empty(list: Expr) -> Expr {
    call("nullif", [list, call("make_array", [])])
}

/// The call, with FILTER as a null argument in the rows that do not match.
fn filtered(
    name: &str,
    mut args: Vec<Expr>,
    mut modifiers: Modifiers,
    filter: Option<Expr>,
) -> Expr {
    // Inside a list, a null value differs from a row that does not match.
    let boxed = filter.is_some() && keeps_nulls(name) && !modifiers.ignore_nulls;
    if let Some(condition) = filter {
        let value = if args.is_empty() { lit(1) } else { args.remove(0) };
        let value = if boxed { call("make_array", [value]) } else { value };
        args.insert(0, case().when(condition, value).end());
    }
    modifiers.ignore_nulls |= boxed;
    if let Some(value) = args.first_mut() {
        *value = modifiers.wrap(value.clone());
    }
    match call(name, args) {
        plain if !boxed => plain,
        lists if name.starts_with("collect") => non_empty(call("flatten", [lists])),
        list => call("list_get", [list, lit(0)]),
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
    if (ast::Function { filter: None, ..f.clone() }).to_string()
        != format!("{}({value}, {key})", f.name)
    {
        return Err(wrong());
    }
    let key = reader.subexpr(key)?;
    let value = case().when(key.clone().is_not_null(), reader.subexpr(value)?).end();
    let order_by = vec![SortKey { expr: key, descending, nulls_first: false }];
    let filter = f.filter.as_deref().map(|e| reader.subexpr(e)).transpose()?;
    Ok(filtered("any_value", vec![value], Modifiers { order_by, ..Modifiers::default() }, filter))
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
    let keeps_nulls = keeps_nulls(name);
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
