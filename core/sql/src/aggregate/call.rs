//! Reads a call of an aggregate, and writes it as an expression. Each clause is honoured or
//! refused.

use super::{arg_extreme, arity, family, is_percentile, resolve_name};
use crate::plan::{AggregateCall, SortKey};
use crate::syntax::{arguments_of, sort_key};
use sqlparser::ast::{
    self, FunctionArg, FunctionArgExpr, FunctionArgumentClause as Clause, NullTreatment,
};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::modifiers::Modifiers;
use wellhead_expr::expr::{Expr, Scalar, call, case, lit};

type Convert<'a> = &'a mut dyn FnMut(&ast::Expr) -> Result<Expr>;

impl AggregateCall {
    /// `name` is in lowercase. `convert` gets the arguments first.
    pub fn from_ast(name: &str, f: &ast::Function, convert: Convert<'_>) -> Result<AggregateCall> {
        let (mut call, nulls) = as_written(name, f, convert)?;
        let is_plain = call.order_by.is_empty() && call.limit.is_none() && nulls.is_none();
        if let Some(descending) = arg_extreme(name) {
            let ([value, key], true) = (&call.args[..], is_plain && !call.distinct) else {
                return Err(Error::invalid_arg(format!(
                    "{name} takes a value, a key and no clauses"
                )));
            };
            // As in DuckDB, rows with a null in either are skipped.
            let args = vec![case().when(key.clone().is_not_null(), value.clone()).end()];
            let order_by = vec![SortKey { expr: key.clone(), descending, nulls_first: false }];
            return Ok(AggregateCall { function: "any_value".to_owned(), args, order_by, ..call });
        }
        if let "topk" | "topkdistinct" = name {
            let ([value, Expr::Lit(Scalar::Int(k @ 0..=0xffff_ffff))], true) =
                (&call.args[..], is_plain)
            else {
                return Err(Error::invalid_arg(format!(
                    "{name} takes a value and a constant count"
                )));
            };
            call.order_by =
                vec![SortKey { expr: value.clone(), descending: true, nulls_first: true }];
            (call.limit, call.ignore_nulls) = (Some(*k as u32), true);
            call.distinct |= name == "topkdistinct";
            call.args.truncate(1);
        }
        let function = resolve_name(name).ok_or_else(|| {
            Error::sql(SqlState::UndefinedFunction, format!("there is no aggregate {name}"))
        })?;
        if !keeps_nulls(function) && nulls == Some(NullTreatment::RespectNulls) {
            return Err(unsupported("RESPECT NULLS", name));
        }
        call.normalize(function).map(|()| call)
    }

    /// Drops the clauses that cannot change the result.
    fn normalize(&mut self, function: &str) -> Result<()> {
        let has_variant = self.distinct && matches!(function, "count" | "sum" | "mean");
        self.function = format!("{function}{}", if has_variant { "_distinct" } else { "" });
        self.distinct &=
            !self.function.ends_with("_distinct") && !matches!(function, "min" | "max");
        self.ignore_nulls &= keeps_nulls(function);
        match (&self.order_by[..], &self.args[..]) {
            ([], _) => {}
            // percentile_cont(0.9) WITHIN GROUP (ORDER BY x)
            ([key], [_]) if is_percentile(function) && !key.descending => {
                self.args.insert(0, key.expr.clone());
            }
            ([key], [q]) if family(function) == "quantile" => {
                let mirrored = fraction(q).map_or(q.clone(), |q| lit(1.0 - q));
                self.args = vec![key.expr.clone(), mirrored];
            }
            ([key], []) if function == "mode" && !key.descending => {
                self.args.push(key.expr.clone());
            }
            _ if is_percentile(function) => {
                let why = "a percentile takes a fraction and one ascending ORDER BY column";
                return Err(Error::invalid_arg(why));
            }
            _ if function == "reduce" || function.ends_with("_by_offset") => {
                return Err(unsupported("ORDER BY", function));
            }
            _ => {}
        }
        if !matches!(family(function), "first" | "last" | "collect" | "collect_set" | "string_agg")
        {
            self.order_by.clear();
        }
        if self.limit.is_some() && !matches!(function, "collect" | "collect_set" | "string_agg") {
            return Err(unsupported("LIMIT", function));
        }
        Ok(())
    }

    pub fn check_arguments(&self) -> Result<()> {
        let (name, counts) = (self.function.as_str(), arity(&self.function));
        if !counts.contains(&self.args.len()) {
            let why = format!("{name} takes {} argument(s), not {}", counts.end(), self.args.len());
            return Err(Error::sql(SqlState::UndefinedFunction, why));
        }

        let why = match self.args.get(1) {
            Some(q) if is_percentile(name) && fraction(q).is_none() => {
                format!("the fraction of {name}() must be a constant from 0 to 1")
            }
            Some(e) if name == "string_agg" && !matches!(e, Expr::Lit(Scalar::String(_))) => {
                "the separator of string_agg() must be a string literal, as in \
                 string_agg(name, ', ')"
                    .to_owned()
            }
            _ => return Ok(()),
        };
        Err(Error::sql(SqlState::FeatureNotSupported, why))
    }

    /// The call as the streams engine takes it, which may have scalar calls around it.
    pub fn to_expr(&self) -> Result<Expr> {
        let AggregateCall { function, mut args, filter, order_by, limit, ignore_nulls, .. } =
            self.clone();
        let (name, modifiers) = (function.as_str(), Modifiers { order_by, limit, ignore_nulls });
        let refuse = |why: &str| Err(Error::invalid_arg(format!("{name}(): {why}")));
        self.check_arguments().and(modifiers.check(name))?;
        args.extend(self.scale.map(|scale| lit(f64::from(scale))));
        if !self.distinct {
            return Ok(filtered(name, args, modifiers, filter));
        } else if !matches!(name, "collect" | "string_agg") {
            return refuse("DISTINCT is only supported with count, sum, avg, min, max and lists");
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
        Ok(if name == "collect" {
            list
        } else {
            call("array_to_string", [non_empty(list), separator])
        })
    }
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

fn as_written(
    name: &str,
    f: &ast::Function,
    convert: Convert<'_>,
) -> Result<(AggregateCall, Option<NullTreatment>)> {
    let ast::FunctionArguments::List(list) = &f.args else {
        return Err(Error::invalid_arg(format!("{name} needs arguments")));
    };
    let args = match &list.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] if name == "count" => Vec::new(),
        _ => arguments_of(f)?.into_iter().map(&mut *convert).collect::<Result<_>>()?,
    };
    let (mut keys, mut nulls, mut limit) = (&f.within_group, f.null_treatment, None);
    for clause in &list.clauses {
        match clause {
            Clause::OrderBy(written) if keys.is_empty() => keys = written,
            Clause::IgnoreOrRespectNulls(treatment) => nulls = Some(*treatment),
            Clause::Limit(n) => {
                let n = match convert(n)? {
                    Expr::Lit(Scalar::Int(n)) => u32::try_from(n).ok(),
                    _ => None,
                };
                limit = Some(n.ok_or_else(|| unsupported("LIMIT without a whole number", name))?);
            }
            _ => return Err(unsupported("this clause", name)),
        }
    }
    let keys = keys.iter().map(|key| Ok(sort_key(convert(&key.expr)?, &key.options)));
    let call = AggregateCall {
        function: name.to_owned(),
        args,
        distinct: list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct),
        order_by: keys.collect::<Result<_>>()?,
        filter: f.filter.as_deref().map(convert).transpose()?,
        limit,
        ignore_nulls: nulls == Some(NullTreatment::IgnoreNulls),
        ..AggregateCall::default()
    };
    Ok((call, nulls))
}

fn fraction(e: &Expr) -> Option<f64> {
    match e {
        Expr::Lit(Scalar::Float(x @ 0.0..=1.0)) => Some(*x),
        Expr::Lit(Scalar::Int(n @ 0..=1)) => Some(*n as f64),
        _ => None,
    }
}

fn unsupported(clause: &str, function: &str) -> Error {
    Error::sql(
        SqlState::FeatureNotSupported,
        format!("{clause} is not supported inside {function}()"),
    )
}
