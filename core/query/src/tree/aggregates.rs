//! Rewrites aggregate calls into DataFusion's, with the meaning that they have in a continuous
//! query. The approximate functions are computed exactly.

use super::CAST;
use crate::nodes::{args, binary, call, called, number, text};
use sqlparser::ast::{
    BinaryOperator, DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentClause as Clause, FunctionArgumentList, FunctionArguments, Ident,
    NullTreatment, ObjectName, OrderByExpr, OrderByOptions, OrderBySort, Value,
};
use wellhead_base::{Error, Result};
use wellhead_streams::agg;

/// Rewrites `e` if it calls an aggregate. `stream` is what the query reads, if that is a stream.
/// Returns whether the result uses the stream's `_timestamp` or `_offset`.
pub(super) fn rewrite(e: &mut Expr, stream: Option<&Ident>) -> Result<bool> {
    let Expr::Function(f) = e else { return Ok(false) };
    let Some(name) = called(f) else { return Ok(false) };
    if let Some(descending) = agg::arg_extreme(&name) {
        return arg_extreme(f, descending).map(|()| false);
    }
    agg::expand_top_k(f)?;
    if let "collect_set" | "histogram" = name.as_str() {
        rename(f, "collect");
        let uses_metadata = rewrite(e, stream)?;
        let of_list = if name == "histogram" { "array_histogram" } else { "array_distinct" };
        *e = call(of_list, vec![e.clone()]);
        return Ok(uses_metadata);
    }
    let (Some(known), FunctionArguments::List(list)) = (agg::resolve_name(&name), &mut f.args)
    else {
        return Ok(false);
    };
    let unsupported =
        |what: &str| Err(Error::invalid_arg(format!("{what} is not supported inside {name}()")));
    let family = agg::family(known);
    let positional = matches!(family, "first" | "last" | "collect" | "string_agg");
    let (mut order_by, mut limit) = (std::mem::take(&mut f.within_group), None);
    for clause in std::mem::take(&mut list.clauses) {
        match clause {
            Clause::OrderBy(keys) if order_by.is_empty() => order_by = keys,
            Clause::IgnoreOrRespectNulls(treatment) => f.null_treatment = Some(treatment),
            Clause::Limit(n)
                if matches!(known, "collect" | "string_agg")
                    && n.to_string().parse::<u32>().is_ok() =>
            {
                limit = Some(n);
            }
            other => return unsupported(&other.to_string()),
        }
    }
    if !matches!(known, "first" | "last" | "collect") {
        if f.null_treatment == Some(NullTreatment::RespectNulls) {
            return unsupported("RESPECT NULLS");
        }
        f.null_treatment = agg::skips_nulls(known).then_some(NullTreatment::IgnoreNulls);
    }
    let by_offset = known.ends_with("_by_offset");
    if !order_by.is_empty() && (by_offset || positional && f.over.is_some()) {
        return unsupported(if by_offset { "ORDER BY" } else { "ORDER BY together with OVER" });
    }
    let unordered =
        positional && order_by.is_empty() && f.over.is_none() && list.duplicate_treatment.is_none();
    let stream = stream.filter(|_| unordered);
    if let Some(stream) = stream {
        // By event time, and among equal times as they were written.
        let columns = if by_offset { ["_offset", "_timestamp"] } else { ["_timestamp", "_offset"] };
        order_by.extend(columns.map(|c| {
            sort_key(Expr::CompoundIdentifier(vec![stream.clone(), Ident::new(c)]), false)
        }));
    }
    if agg::is_percentile(known) {
        f.within_group = order_by;
    } else if positional && !order_by.is_empty() {
        list.clauses.push(Clause::OrderBy(order_by));
    }
    match family {
        "reduce" => {
            return Err(Error::invalid_arg("reduce() needs a continuous query: add EMIT CHANGES"));
        }
        "count_distinct" | "sum_distinct" | "mean_distinct" => {
            list.duplicate_treatment = Some(DuplicateTreatment::Distinct);
        }
        "string_agg" if list.args.len() == 1 => list.args.push(argument(text(","))),
        _ => {}
    }
    rename(f, datafusion_name(family));
    if known == "quantile_disc" {
        *e = discrete_percentile(f)?;
    } else if let Some(limit) = limit {
        *e = limited(f.clone(), limit);
    }
    Ok(stream.is_some())
}

fn datafusion_name(family: &str) -> &str {
    match family {
        "mean" | "mean_distinct" => "avg",
        "sum_distinct" => "sum",
        "first" => "first_value",
        "last" => "last_value",
        "collect" => "array_agg",
        "count_distinct" => "count",
        "quantile" => "percentile_cont",
        "variance" => "var",
        other => other,
    }
}

/// `arg_max(item, price)` is the first item by descending price. Rows with a null are skipped.
fn arg_extreme(f: &mut Function, descending: bool) -> Result<()> {
    let [value, key] = args(f)[..] else {
        return Err(Error::invalid_arg(format!(
            "{} takes two columns: the value and the sort key",
            f.name
        )));
    };
    let (value, key) = (value.clone(), key.clone());
    skip_nulls(f, &key);
    set_argument(f, value).clauses.push(Clause::OrderBy(vec![sort_key(key, descending)]));
    rename(f, "first_value");
    f.null_treatment = Some(NullTreatment::IgnoreNulls);
    Ok(())
}

/// Element `ceil(fraction * count)` of the sorted values.
fn discrete_percentile(f: &Function) -> Result<Expr> {
    let wrong =
        || Error::invalid_arg("a percentile takes one ascending column and a constant from 0 to 1");
    let (value, fraction) = match (&args(f)[..], &f.within_group[..]) {
        ([value, fraction], []) => (*value, *fraction),
        ([fraction], [key]) if key.options.sort != Some(OrderBySort::Desc) => {
            (&key.expr, *fraction)
        }
        _ => return Err(wrong()),
    };
    let fraction = fraction.to_string().parse::<f64>().ok().filter(|q| (0.0..=1.0).contains(q));
    let fraction = format!("{:e}", fraction.ok_or_else(wrong)? * agg::RANK_TOLERANCE);
    let of_values = |name: &str| {
        let mut f = Function { within_group: Vec::new(), ..f.clone() };
        set_argument(&mut f, value.clone());
        rename(&mut f, name);
        Expr::Function(f)
    };
    let fraction = Expr::Value(Value::Number(fraction, false).into());
    let position =
        call("ceil", vec![binary(fraction, BinaryOperator::Multiply, of_values("count"))]);
    let position = call("greatest", vec![call(CAST, vec![position, text("int")]), number(1)]);
    let sorted = call("array_sort", vec![of_values("array_agg"), text("ASC"), text("NULLS LAST")]);
    Ok(call("array_element", vec![sorted, position]))
}

/// `array_agg` or `string_agg` with LIMIT.
fn limited(mut f: Function, limit: Expr) -> Expr {
    let head = |f| call("array_slice", vec![Expr::Function(f), number(1), limit]);
    let [value, separator] = args(&f)[..] else { return head(f) };
    let (value, separator) = (value.clone(), separator.clone());
    skip_nulls(&mut f, &value);
    set_argument(&mut f, value);
    rename(&mut f, "array_agg");
    call("array_to_string", vec![head(f), separator])
}

fn skip_nulls(f: &mut Function, column: &Expr) {
    let present = Expr::IsNotNull(Box::new(Expr::Nested(Box::new(column.clone()))));
    f.filter = Some(Box::new(match f.filter.take() {
        Some(filter) => binary(Expr::Nested(filter), BinaryOperator::And, present),
        None => present,
    }));
}

fn set_argument(f: &mut Function, value: Expr) -> &mut FunctionArgumentList {
    let FunctionArguments::List(list) = &mut f.args else { unreachable!("the call has arguments") };
    list.args = vec![argument(value)];
    list
}

fn argument(e: Expr) -> FunctionArg {
    FunctionArg::Unnamed(FunctionArgExpr::Expr(e))
}

fn rename(f: &mut Function, name: &str) {
    f.name = ObjectName::from(vec![Ident::new(name)]);
}

fn sort_key(expr: Expr, descending: bool) -> OrderByExpr {
    let options =
        OrderByOptions { sort: descending.then_some(OrderBySort::Desc), nulls_first: None };
    OrderByExpr { expr, options, with_fill: None }
}
