//! The calls that stand for other syntax: aggregates that are made of others, set-returning
//! functions, `ARRAY(query)`, and named arguments.

use super::from::Input;
use super::naming::function_name;
use super::scope::{Binding, Visibility};
use super::{Binder, clauses};
use crate::plan::{Item, Naming, Query, Select};
use crate::syntax::{arguments_of, name_position};
use crate::typing::{self, Typed, postgres};
use crate::{Position, aggregate};
use sqlparser::ast::{self, Expr as E, FunctionArg, FunctionArgExpr, FunctionArguments};
use sqlparser::parser::Parser;
use std::ops::ControlFlow;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::text::grammar;

/// Each aggregate in a definition has the clauses of the call.
const COMPOSITE_AGGREGATES: [(&[&str], usize, &str); 5] = [
    (&["avg", "mean"], 1, "sum(_exact($1)) / count($1)"),
    (&["json_agg"], 1, "_rows_to_json(array_agg($1))"),
    (&["json_object_agg"], 2, "_pairs_to_json(array_agg(ARRAY[to_json($1), to_json($2)]))"),
    (&["jsonb_agg"], 1, "to_jsonb(array_agg(to_jsonb($1)))"),
    (&["jsonb_object_agg"], 2, "_pairs_to_jsonb(array_agg(ARRAY[to_jsonb($1), to_jsonb($2)]))"),
];

const SINGLE_VALUES: [&str; 5] =
    ["current_database", "current_schema", "current_setting", "string_to_array", "version"];

const INTERVAL_FIELDS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];

impl Binder<'_> {
    /// None for a plain call.
    pub fn postgres_function(&mut self, f: &ast::Function) -> Result<Option<Typed>> {
        let (name, position) = (function_name(f), name_position(&f.name));
        if let Some(rewritten) = self.without_stars(f).or_else(|| with_each_fraction(f)) {
            return self.expr(&rewritten).map(Some);
        }
        if let Some(args) = variadic_arguments(f) {
            let (name, args) = (format!("{name} VARIADIC"), self.exprs(&args)?);
            if !postgres::is_function(&name) {
                let why = format!("{name} is not supported: list the arguments");
                return Err(Error::sql(SqlState::FeatureNotSupported, why));
            }
            return self.call(&name, args).map(Some);
        }
        if let Some((_, count, text)) = COMPOSITE_AGGREGATES.iter().find(|a| a.0.contains(&&*name))
        {
            let args = arguments_of(f)?;
            if args.len() != *count {
                return Err(Error::sql(
                    SqlState::UndefinedFunction,
                    format!("{name} takes {count} argument(s)"),
                ));
            }
            return self.expr(&instantiate(text, f, &args)).map(Some);
        }

        if let Some(exact) = self.exact_variance(&name, f)? {
            return Ok(Some(exact));
        }

        Ok(Some(match (name.as_str(), &f.args) {
            ("pg_typeof", _) if let [value] = arguments_of(f)?[..] => {
                let value = self.concatenated(value)?;
                self.call(&name, vec![value])?
            }
            ("array", FunctionArguments::Subquery(query)) => self.array_of_rows(f, query)?,
            ("make_interval", FunctionArguments::List(list)) => self.make_interval(&list.args)?,
            ("random" | "uuid" | "gen_random_uuid", _) if self.allows_volatile => {
                self.check(clauses::scalar_function(f), position)?;
                if !arguments_of(f)?.is_empty() {
                    return Err(Error::sql(
                        SqlState::UndefinedFunction,
                        format!("{name} takes no arguments"),
                    ));
                }
                self.usage.volatile_calls += 1;
                let kernel = if name == "random" { "_pg_random" } else { "_pg_random_uuid" };
                // The number tells a copy of this call from another call.
                typing::call(
                    kernel,
                    vec![typing::literal((self.usage.volatile_calls as i64).into())],
                )?
            }
            _ if returns_set(&name) => self.unnest_call(&[&as_list(f)], position)?,
            _ => return Ok(None),
        }))
    }

    /// The variance or standard deviation of exact numbers, from exact sums. None for any other
    /// call.
    fn exact_variance(&mut self, name: &str, f: &ast::Function) -> Result<Option<Typed>> {
        let (statistic, divisor) = match aggregate::resolve_name(name) {
            _ if !self.has_own_scales() || is_distinct(f) => return Ok(None),
            Some("var_pop") => ("variance", "count($1)"),
            Some("stddev_pop") => ("stddev", "count($1)"),
            Some(of_sample @ ("variance" | "stddev")) => (of_sample, "nullif(count($1) - 1, 0)"),
            _ => return Ok(None),
        };
        let [value] = arguments_of(f)?[..] else { return Ok(None) };

        // Each copy of random() would have other values.
        let volatile_calls = self.usage.volatile_calls;
        let ty = self.expr(value)?.ty;
        if !ty.is_numeric() || ty.is_float() || self.usage.volatile_calls > volatile_calls {
            return Ok(None);
        }

        let sums = "sum(_exact($1)), sum(_exact_square($1))";
        let definition = format!("_{statistic}_of_sums(count($1), {divisor}, {sums})");
        self.expr(&instantiate(&definition, f, &[value])).map(Some)
    }

    /// A set-returning function in FROM. None for any other name.
    pub fn set_function(
        &mut self,
        factor: &ast::TableFactor,
        at: Position,
    ) -> Result<Option<Input>> {
        let (name, args, ordinality, alias) = match factor {
            ast::TableFactor::Table { name, args: Some(args), with_ordinality, alias, .. } => {
                (name, &args.args, *with_ordinality, alias)
            }
            ast::TableFactor::Function { name, args, with_ordinality, alias, .. } => {
                (name, args, *with_ordinality, alias)
            }
            _ => return Ok(None),
        };
        let columns = alias.iter().flat_map(|alias| &alias.columns);
        let types =
            columns.filter_map(|c| Some([c.name.value.clone(), c.data_type.as_ref()?.to_string()]));
        let types = types.flatten().map(|text| {
            let text = E::value(ast::Value::SingleQuotedString(text));
            FunctionArg::Unnamed(FunctionArgExpr::Expr(text))
        });
        let list = ast::FunctionArgumentList {
            duplicate_treatment: None,
            args: args.iter().cloned().chain(types).collect(),
            clauses: Vec::new(),
        };
        let E::Function(blank) = parse("f()") else { unreachable!("it is a call") };
        let call =
            ast::Function { name: name.clone(), args: FunctionArguments::List(list), ..blank };
        let function = function_name(&call);
        if !returns_set(&function) {
            return self.single_value(call, alias.as_ref(), at);
        }

        // Its list has the columns already, also if there is only one.
        let unnamed = alias.clone().map(|alias| ast::TableAlias { columns: Vec::new(), ..alias });
        let alias = if returns_records(name) { &unnamed } else { alias };

        self.count_relation()?;
        let mut input =
            self.unnest_as(&function, &[&as_list(&call)], ordinality, alias.as_ref(), at)?;
        // Its column is called `value`, and the alias stands for that too.
        if function.contains("array_elements")
            && alias.as_ref().is_none_or(|a| a.columns.is_empty())
        {
            let synonym = Binding { visibility: Visibility::Unlisted, ..input.bindings[0].clone() };
            "value".clone_into(&mut input.bindings[0].name);
            input.bindings.push(synonym);
        }
        if let Some(alias) = alias {
            self.apply_alias(&mut input, alias)?;
        }
        Ok(Some(input))
    }

    /// A function of one value that clients call in FROM. None for any other.
    fn single_value(
        &mut self,
        call: ast::Function,
        alias: Option<&ast::TableAlias>,
        position: Position,
    ) -> Result<Option<Input>> {
        let function = function_name(&call);
        if !SINGLE_VALUES.contains(&function.as_str()) {
            return Ok(None);
        }

        let value = self.expr(&E::Function(call))?;
        let name = alias.map_or(&function, |alias| &alias.name.value);
        let id = self.add_column_like(name, &value);
        let items = vec![Item { id, expr: value.expr, naming: Naming::Alias, position }];
        let rows = self.derived(Query::of_select(Select { items, position, ..Select::default() }));
        let mut input = self.input(name, rows, false, position);
        alias.map(|alias| self.apply_alias(&mut input, alias)).transpose()?;
        Ok(Some(input))
    }

    /// Binds a call of a [`statistic`].
    pub fn statistic(&mut self, definition: &str, f: &ast::Function) -> Result<Typed> {
        let (name, args) = (function_name(f), arguments_of(f)?);

        if args.len() != 2 || is_distinct(f) {
            return Err(Error::sql(
                SqlState::UndefinedFunction,
                format!("{name} takes 2 arguments, without DISTINCT"),
            ));
        }
        self.expr(&instantiate(definition, f, &args))
    }

    fn array_of_rows(&mut self, f: &ast::Function, query: &ast::Query) -> Result<Typed> {
        let mut e =
            instantiate("coalesce((SELECT array_agg(x) FROM (SELECT 1) AS a (x)), '{}')", f, &[]);
        let _ = ast::visit_expressions_mut(&mut e, |part| {
            if let E::Subquery(outer) = part
                && let ast::SetExpr::Select(select) = &mut *outer.body
                && let ast::TableFactor::Derived { subquery, lateral, .. } =
                    &mut select.from[0].relation
            {
                (**subquery, *lateral) = (query.clone(), true);
            }
            ControlFlow::<()>::Continue(())
        });
        self.expr(&e)
    }

    fn make_interval(&mut self, written: &[FunctionArg]) -> Result<Typed> {
        let mut args = vec![typing::literal(0.into()); INTERVAL_FIELDS.len()];
        for (nth, arg) in written.iter().enumerate() {
            let field = |name: &ast::Ident| {
                INTERVAL_FIELDS.iter().position(|f| f.eq_ignore_ascii_case(&name.value))
            };
            let (at, value) = match arg {
                FunctionArg::Unnamed(value) => (Some(nth), value),
                FunctionArg::Named { name, arg, .. } => (field(name), arg),
                FunctionArg::ExprNamed { arg, .. } => (None, arg),
            };
            let (Some(slot), FunctionArgExpr::Expr(e)) =
                (at.and_then(|at| args.get_mut(at)), value)
            else {
                let known = INTERVAL_FIELDS.join(", ");
                return Err(Error::sql(
                    SqlState::UndefinedFunction,
                    format!("make_interval takes {known}"),
                ));
            };
            *slot = self.expr(e)?;
        }
        self.call("make_interval", args)
    }
}

fn is_distinct(f: &ast::Function) -> bool {
    matches!(&f.args, FunctionArguments::List(list)
        if list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct))
}

/// The definition of an aggregate of two variables, by aggregates that retract.
pub(super) fn statistic(name: &str) -> Option<String> {
    if !["corr", "covar_", "regr_"].iter().any(|family| name.starts_with(family)) {
        return None;
    }
    let paired =
        |own, other| format!("CASE WHEN {other} IS NOT NULL THEN CAST({own} AS float) END");
    let (y, x) = (paired("$1", "$2"), paired("$2", "$1"));
    let (var_x, var_y) = (format!("var_pop({x})"), format!("var_pop({y})"));
    let covariance = format!("{}(ARRAY[{y}, {x}])", aggregate::COVARIANCE);
    let slope = format!("{covariance} / nullif({var_x}, 0)");
    let ratio = format!("({covariance} / sqrt({var_x} * {var_y}))");
    // Rounding can exceed 1. Unlike least(), a division keeps a NaN.
    let corr = format!("({ratio} / greatest(1, abs({ratio})))");

    Some(match name {
        "covar_pop" => covariance,
        "covar_samp" => format!("{covariance} * count({x}) / nullif(count({x}) - 1, 0)"),
        "corr" => format!("CASE WHEN {var_x} > 0 AND {var_y} > 0 THEN {corr} END"),
        "regr_count" => format!("count({x})"),
        "regr_avgx" => format!("avg({x})"),
        "regr_avgy" => format!("avg({y})"),
        "regr_sxx" => format!("{var_x} * count({x})"),
        "regr_syy" => format!("{var_y} * count({x})"),
        "regr_sxy" => format!("{covariance} * count({x})"),
        "regr_slope" => slope,
        "regr_intercept" => format!("avg({y}) - avg({x}) * {slope}"),
        "regr_r2" => format!(
            "CASE WHEN {var_x} > 0 THEN CASE WHEN {var_y} > 0 THEN power({corr}, 2) ELSE 1 END END"
        ),
        _ => return None,
    })
}

/// The array of percentiles for a call with an array of fractions. None for any other call.
fn with_each_fraction(f: &ast::Function) -> Option<E> {
    let FunctionArguments::List(list) = &f.args else { return None };
    let [FunctionArg::Unnamed(FunctionArgExpr::Expr(E::Array(fractions)))] = &list.args[..] else {
        return None;
    };
    let percentile = |fraction: &E| {
        let args = vec![FunctionArg::Unnamed(FunctionArgExpr::Expr(fraction.clone()))];
        let args = FunctionArguments::List(ast::FunctionArgumentList { args, ..list.clone() });
        E::Function(ast::Function { args, ..f.clone() })
    };
    function_name(f).starts_with("percentile_").then(|| {
        let elem: Vec<_> = fractions.elem.iter().map(percentile).collect();
        let first = elem.first().cloned().unwrap_or(E::value(ast::Value::Null));
        let all = E::Array(ast::Array { elem, named: true });
        instantiate("CASE WHEN $1 IS NOT NULL THEN $2 END", f, &[&first, &all])
    })
}

/// The arguments of a call whose last one follows VARIADIC, which the tokenizer makes its name.
fn variadic_arguments(f: &ast::Function) -> Option<Vec<&E>> {
    let FunctionArguments::List(list) = &f.args else { return None };
    let (FunctionArg::Named { name, arg: FunctionArgExpr::Expr(last), .. }, others) =
        list.args.split_last()?
    else {
        return None;
    };
    let mut args = crate::syntax::plain_arguments(&f.name, others).ok()?;
    args.push(last);
    name.value.eq_ignore_ascii_case("variadic").then_some(args)
}

/// Whether the function takes the types of its columns from its alias.
fn returns_records(function: &ast::ObjectName) -> bool {
    let name = function.to_string().to_ascii_lowercase().replace("jsonb", "json");
    matches!(name.as_str(), "json_to_record" | "json_to_recordset")
}

/// `typing::postgres` defines its list under the same name after an underscore.
fn returns_set(name: &str) -> bool {
    let is_helper = ["exact", "exact_square", "json_delete"].contains(&name)
        || name.contains("s_to_json")
        || name.ends_with("_of_sums");
    !is_helper && postgres::is_function(&format!("_{name}"))
}

fn as_list(f: &ast::Function) -> E {
    let mut list = f.clone();
    if let Some(ast::ObjectNamePart::Identifier(name)) = list.name.0.last_mut() {
        name.value.insert(0, '_');
    }
    E::Function(list)
}

/// The result has no positions, so errors get that of the call.
pub(super) fn parse(text: &str) -> E {
    let tokens = wellhead_expr::expr::text::tokenize(text).expect("a definition is valid");
    let tokens = tokens.into_iter().map(|token| token.token).collect();
    Parser::new(grammar(true)).with_tokens(tokens).parse_expr().expect("a definition is valid")
}

/// Replaces the placeholders of a definition, and gives its aggregates the clauses of `call`.
fn instantiate(text: &str, call: &ast::Function, args: &[&E]) -> E {
    let mut e = parse(text);
    // A node is visited after its parts, so the arguments are not visited.
    let _ = ast::visit_expressions_mut(&mut e, |part| {
        match part {
            E::Value(ast::ValueWithSpan { value: ast::Value::Placeholder(name), .. }) => {
                *part = args[usize::from(name == "$2")].clone();
            }
            E::Function(f) if aggregate::is_known(&function_name(f)) && !args.is_empty() => {
                let mut with_clauses = ast::Function { name: f.name.clone(), ..call.clone() };
                if let (FunctionArguments::List(own), FunctionArguments::List(list)) =
                    (&f.args, &mut with_clauses.args)
                {
                    list.args.clone_from(&own.args);
                }
                *f = with_clauses;
            }
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
    e
}
