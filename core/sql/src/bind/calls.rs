//! Binds calls of scalar functions, their lambdas, and aggregates.

use super::expression::size;
use super::naming::function_name;
use super::order_by::constant_float;
use super::postgres_calls::statistic;
use super::scope::{Binding, Clause};
use super::zones::returns_instant;
use super::{Binder, Mode, clauses};
use crate::plan::{Aggregate, AggregateCall, ColumnId, SortKey, reads_clock};
use crate::syntax::{arguments_of, name_position};
use crate::typing::{self, AggregateTyping, Typed, postgres};
use crate::{Position, SqlType, aggregate};
use sqlparser::ast;
use wellhead_base::error::Cause;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Type;
use wellhead_expr::expr::lambda::LAMBDA;
use wellhead_expr::expr::{Expr, PROCTIME, Scalar, Signature, call, col, functions, lit};

const PARAMETER: &str = "_parameter";

/// How to read the column of an aggregate or window function.
pub(super) struct CallResult {
    pub ty: SqlType,
    /// Converts a physical result to the logical type.
    pub typing: Option<AggregateTyping>,
}

impl Binder<'_> {
    pub fn function(&mut self, e: &ast::Expr, f: &ast::Function) -> Result<Typed> {
        let (name, position) = (function_name(f), name_position(&f.name));
        self.check(clauses::function(f), position)?;
        if let Some(signature) = self.catalog.user_function(&name) {
            self.check(clauses::scalar_function(f), position)?;
            let call = user_call(&signature, self.exprs(&arguments_of(f)?)?)?;
            return Ok(Typed::new(call, signature.returns.into()));
        }
        if name == "user_function" {
            // The canonical text of a call has its signature.
            let e = call(name, self.exprs(&arguments_of(f)?)?.into_iter().map(|arg| arg.expr));
            return self.columns.type_of(&e).map(|ty| Typed::new(e, ty.into()));
        }
        if let Some(definition) = statistic(&name) {
            return self.statistic(&definition, f);
        }
        let is_scalar = ["unnest", "grouping", "range"].contains(&name.as_str())
            || postgres::is_borrowed(&name)
            || typing::is_function(&name)
            || (self.postgres().is_some() && postgres::is_function(&name));
        if !is_scalar {
            return match &f.over {
                Some(over) if aggregate::is_known(&name) || super::over::is_window(&name) => {
                    self.window_call(&name, f, over, position)
                }
                None if aggregate::is_known(&name) => self.aggregate(&name, f, position),
                _ => {
                    let missing = self
                        .syntax_error(e, &no_function(&name, f))
                        .with_cause(Cause::UnknownFunction);
                    let exists = alternative(&name).is_some() || !f.within_group.is_empty();
                    Err(if exists {
                        missing.with_state(SqlState::FeatureNotSupported)
                    } else {
                        missing
                    })
                }
            };
        }
        self.check(clauses::scalar_function(f), position)?;
        let written = arguments_of(f)?;
        match name.as_str() {
            "unnest" => self.unnest_call(&written, position),
            "grouping" => self.grouping(&written),
            _ => {
                let value = self.scalar_function(&name, &written)?;
                let is_lookup = f.name.to_string().eq_ignore_ascii_case(PROCTIME);
                self.usage.reads_clock |=
                    written.len() <= 1 && !is_lookup && reads_clock(&value.expr);
                Ok(value)
            }
        }
    }

    fn scalar_function(&mut self, name: &str, written: &[&ast::Expr]) -> Result<Typed> {
        let (mut args, mut values) = (Vec::new(), 0);
        for e in written {
            args.push(match e {
                ast::Expr::Function(f) if function_name(f) == LAMBDA => {
                    self.lambda(f, typing::lambda_parameters(name, &args[..values]))?
                }
                _ => {
                    values += 1;
                    self.expr(e)?
                }
            });
        }
        self.call(name, args)
    }

    /// Types a call. The engine's own function applies if there is no built-in one for it.
    pub fn call(&mut self, name: &str, args: Vec<Typed>) -> Result<Typed> {
        if name == "range" {
            let args = self.range_as_series(args)?;
            return typing::call("generate_series", args);
        }
        if let Some(pg) = self.postgres() {
            let before: usize = args.iter().map(size).sum();
            let args = if self.has_own_scales() { pg.with_own_scales(name, args)? } else { args };
            let value = pg.call(name, args)?;
            return self
                .count_nodes(size(&value).saturating_sub(before))
                .map(|()| value.with_instant(true));
        }

        if postgres::is_borrowed(name) && !typing::is_function(name) {
            return postgres::borrowed_call(name, args);
        } else if name == "generate_series"
            && matches!(args.first().map(|arg| &arg.ty), Some(SqlType::Date | SqlType::Timestamp))
        {
            return postgres::borrowed_call("_generate_series", args);
        }

        let name =
            if name == "||" && self.mode == Mode::OneOff { concatenation(&args) } else { name };
        let is_instant = returns_instant(name, &args);
        let before: usize = args.iter().map(size).sum();
        let value = typing::call(name, args)?;
        self.count_nodes(size(&value).saturating_sub(before))?;
        Ok(value.with_instant(is_instant))
    }

    /// Converts the arguments of `range([start,] stop[, step])`, which excludes `stop`.
    fn range_as_series(&mut self, args: Vec<Typed>) -> Result<Vec<Typed>> {
        let is_int = |arg: &Typed| arg.ty.is_integer() || arg.ty == SqlType::Null;
        if !(1..=3).contains(&args.len()) || !args.iter().all(is_int) {
            let why = "range takes one to three integers: for other types, use generate_series";
            return Err(Error::sql(SqlState::UndefinedFunction, why));
        }

        let args = args.into_iter().map(|arg| typing::cast(arg, &SqlType::Int));
        let mut args = args.collect::<Result<Vec<_>>>()?;
        if args.len() == 1 {
            args.insert(0, typing::literal(0.into()));
        }
        let direction = match args.get(2) {
            Some(step) => call("sign", [self.copy(step)?.expr]).cast(Type::Int),
            None => lit(1),
        };
        args[1] = Typed::new(call("-", [args[1].expr.clone(), direction]), SqlType::Int);
        Ok(args)
    }

    /// Binds `_lambda('x', body)`.
    fn lambda(&mut self, f: &ast::Function, types: Vec<SqlType>) -> Result<Typed> {
        let invalid = || Error::invalid_arg("write a lambda as x -> expression");
        let args = arguments_of(f)?;
        let (body, head) = args.split_last().ok_or_else(invalid)?;
        let name = |e: &&ast::Expr| {
            if let ast::Expr::Value(v) = e { v.value.clone().into_string() } else { None }
        };
        let names: Vec<String> =
            head.iter().map(name).collect::<Option<_>>().ok_or_else(invalid)?;
        // The call reports a wrong number of parameters.
        let types = types.into_iter().chain(std::iter::repeat(SqlType::Null));
        let parameters = names.iter().zip(types).map(|(name, ty)| parameter(name, ty)).collect();
        Ok(lambda(&names, self.with_parameters(parameters, body)?))
    }

    pub fn with_parameters(&mut self, parameters: Vec<Binding>, e: &ast::Expr) -> Result<Typed> {
        let outer = self.block().parameters.len();
        self.block().parameters.extend(parameters);
        let value = self.expr(e);
        self.block().parameters.truncate(outer);
        value
    }

    fn grouping(&mut self, written: &[&ast::Expr]) -> Result<Typed> {
        self.check_aggregate_allowed("grouping()")?;
        if !(1..32).contains(&written.len()) {
            return Err(Error::invalid_arg("grouping takes 1 to 31 arguments"));
        }
        let args: Vec<_> = self.exprs(written)?.into_iter().map(|arg| arg.expr).collect();
        let known = self.block().groupings.iter().find(|(_, other)| *other == args).map(|g| g.0);
        let id = known.unwrap_or_else(|| {
            let id = self.columns.add("grouping()", SqlType::Integer);
            self.block().groupings.push((id, args));
            id
        });
        Ok(self.typed(id))
    }

    fn aggregate(&mut self, name: &str, f: &ast::Function, position: Position) -> Result<Typed> {
        let clause = std::mem::replace(&mut self.block().clause, Clause::Aggregate);
        let parameters = std::mem::take(&mut self.block().parameters);
        let bound = self.aggregate_call(name, f);
        (self.block().clause, self.block().parameters) = (clause, parameters);
        let (mut bound, result) = bound?;
        let text = self.columns.named(&call(&bound.function, bound.args.clone())).to_string();

        let read = bound.expressions_mut().into_iter().flat_map(|e| ColumnId::all_in(e)).max();
        // Without FROM, it can read an outer column only through a subquery.
        let has_no_rows = self.blocks.len() > 1 && self.block().select.from.is_none();
        if read.is_some_and(|id| has_no_rows || id.0 < self.block().first_id) {
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                format!(
                    "{text} of an outer query is not supported in a subquery: compute it in FROM"
                ),
            ));
        }
        self.check_aggregate_allowed(&text)?;
        let known = self.block().group_by.aggregates.iter().find(|a| a.call == bound).map(|a| a.id);
        let id = known.unwrap_or_else(|| {
            let id = self.columns.add(&text, result.ty.clone());
            self.block().group_by.aggregates.push(Aggregate { id, call: bound, position });
            id
        });
        self.read_result(id, result)
    }

    fn check_aggregate_allowed(&mut self, call: &str) -> Result<()> {
        let why = match self.block().clause {
            Clause::Where => ": use HAVING, not WHERE",
            Clause::GroupBy => " and cannot be grouped by",
            Clause::Aggregate => " inside an aggregate",
            Clause::Constant | Clause::From => ", which is not allowed here: use a subquery",
            _ => return Ok(()),
        };
        Err(Error::sql(SqlState::GroupingError, format!("{call} is an aggregate{why}")))
    }

    pub fn read_result(&mut self, id: ColumnId, result: CallResult) -> Result<Typed> {
        let Some(typing) = result.typing else { return Ok(self.typed(id)) };
        let value = typing.finish(id.expr(), &result.ty.physical())?;
        if value.expr == id.expr() {
            self.columns[id].ty = value.ty.clone();
        }
        Ok(value)
    }

    /// Binds the arguments and clauses of an aggregate, with or without OVER.
    pub fn aggregate_call(
        &mut self,
        name: &str,
        f: &ast::Function,
    ) -> Result<(AggregateCall, CallResult)> {
        let mut operands: Vec<Typed> = Vec::new();
        let mut bound = AggregateCall::from_ast(name, f, &mut |e| {
            let parameters = match (name, &operands[..]) {
                ("reduce", [value]) => ["acc", "value"]
                    .map(|name| Binding::new("", name, Typed::new(col(name), value.ty.clone())))
                    .to_vec(),
                _ => Vec::new(),
            };
            let mut operand = self.with_parameters(parameters, e)?;
            let is_fraction = aggregate::resolve_name(name).is_some_and(aggregate::is_percentile)
                && operand.ty.is_numeric()
                && !operand.ty.is_integer();
            if let Some(pg) = self.postgres().filter(|_| is_fraction)
                && let Some(fraction) =
                    constant_float(&pg.convert(operand.clone(), &SqlType::Float)?)
            {
                operand = Typed::new(Expr::Lit(Scalar::Float(fraction)), SqlType::Float);
            }
            operands.push(operand);
            Ok(operands[operands.len() - 1].expr.clone())
        })?;

        // PostgreSQL removes duplicates by sorting, which programs have come to rely on.
        if let (Some(_), true, [], [value, ..]) =
            (self.postgres(), bound.distinct, &bound.order_by[..], &bound.args[..])
            && matches!(bound.function.as_str(), "collect" | "string_agg")
        {
            bound.order_by.push(SortKey {
                expr: value.clone(),
                descending: false,
                nulls_first: false,
            });
        }

        // The only other expression is the value of arg_max, which has the type of the first.
        let typed = |e: &Expr| match operands
            .iter()
            .find(|operand| operand.expr == *e)
            .or(operands.first())
        {
            Some(operand) => Typed { expr: e.clone(), ..operand.clone() },
            None => Typed::new(e.clone(), SqlType::Null),
        };
        if let Some(filter) = &mut bound.filter {
            *filter = typing::condition(typed(filter))?.expr;
        }
        for key in &mut bound.order_by {
            // With DISTINCT, the engines sort only by the value itself.
            let value = typed(&key.expr);
            key.expr =
                if bound.distinct { typing::sort_key(value) } else { self.sort_key(value) }.expr;
        }

        let mut value = bound.args.first().map(typed);
        if bound.distinct || bound.function == "count_distinct" {
            let written = value.clone();
            value = value.map(|value| self.canonical(value));
            for key in &mut bound.order_by {
                if let Some((written, value)) = written.as_ref().zip(value.as_ref())
                    && key.expr == written.expr
                {
                    key.expr = value.expr.clone();
                }
            }
        }
        let is_sum = bound.function.trim_end_matches("_distinct") == "sum";
        match value {
            Some(value)
                if value.ty == SqlType::Bytes
                    && bound.function == "string_agg"
                    && self.postgres().is_some() =>
            {
                let why = "string_agg of bytea is not supported: aggregate encode(value, 'hex')";
                Err(Error::sql(SqlState::FeatureNotSupported, why))
            }
            Some(value) if is_sum && value.ty == SqlType::Int && self.postgres().is_some() => {
                let is_wide =
                    bound.function == "sum" && f.over.is_none() && !self.catalog.has_int_sums();
                with_typing(bound, AggregateTyping::numeric_sum(value, is_wide))
            }
            value => typed_aggregate(bound, value, self.mode),
        }
    }
}

/// The function that `||` stands for.
fn concatenation(args: &[Typed]) -> &'static str {
    let lists: Vec<_> = args.iter().map(|arg| matches!(arg.ty, SqlType::List(_))).collect();

    match lists[..] {
        [true, false] => "array_append",
        [false, true] => "array_prepend",
        _ if lists.contains(&false) => "||",
        _ => "array_concat",
    }
}

fn typed_aggregate(
    call: AggregateCall,
    value: Option<Typed>,
    mode: Mode,
) -> Result<(AggregateCall, CallResult)> {
    call.check_arguments()?;
    let Some(value) = value else {
        return Ok((call, CallResult { ty: SqlType::Int, typing: None }));
    };
    let value = match (call.function.as_str(), &value.ty, mode) {
        ("string_agg", ty, Mode::OneOff) if *ty != SqlType::String => {
            typing::cast(value, &SqlType::String)?
        }
        ("sum" | "mean", SqlType::Null, _) => typing::cast(value, &SqlType::Int)?,
        ("quantile_disc", SqlType::String, Mode::OneOff) => {
            return Ok((call, CallResult { ty: value.ty, typing: None }));
        }
        _ => value,
    };
    let typing = typing::aggregate(&call.function, value)?;
    with_typing(call, typing)
}

fn with_typing(
    mut call: AggregateCall,
    typing: AggregateTyping,
) -> Result<(AggregateCall, CallResult)> {
    call.check_arguments()?;
    (call.args[0], call.scale) = (typing.argument.expr.clone(), typing.scale);
    let ty = aggregate::result_type(&call.function, &typing.argument.ty.physical(), call.scale)?;
    Ok((call, CallResult { ty: ty.into(), typing: Some(typing) }))
}

pub(super) fn parameter(name: &str, ty: SqlType) -> Binding {
    Binding::new("", name, Typed::new(call(PARAMETER, [lit(name)]), ty))
}

pub(super) fn lambda(parameters: &[String], body: Typed) -> Typed {
    let head = parameters.iter().map(|name| lit(name.as_str()));
    Typed::new(call(LAMBDA, head.chain([body.expr])), body.ty)
}

/// What to use instead of a function of PostgreSQL that we lack.
pub(super) fn alternative(name: &str) -> Option<&'static str> {
    let has = |part: &str| name.contains(part);
    Some(match name {
        _ if has("tsvector") || has("tsquery") || name.starts_with("ts_") => "use LIKE or ~",
        _ if has("jsonb_path_") => "use ->, #> and jsonb_array_elements",
        _ if has("_populate_record") => "use jsonb_to_record or jsonb_to_recordset",
        "nextval" | "currval" | "setval" | "lastval" => {
            "use gen_random_uuid(), or your own numbers"
        }
        "clock_timestamp" | "timeofday" => "use now(), which is the start of the statement",
        "jsonb_set_lax" => "use jsonb_set with coalesce(value, 'null')",
        "array_dims" | "array_ndims" => "use cardinality",
        "trim_array" => "use a slice, as in a[1:3]",
        "get_bit" | "set_bit" => "use get_byte and set_byte",
        "unistr" => "write U&'...', or use chr",
        _ => return None,
    })
}

fn no_function(name: &str, call: &ast::Function) -> String {
    if let Some(instead) = alternative(name) {
        return format!("{name} is not supported: {instead}");
    }
    if super::over::is_window(name) && !call.within_group.is_empty() {
        return format!("{name} with WITHIN GROUP is not supported: use count with FILTER");
    }
    if let Some(instead) = functions::deterministic_alternative(name) {
        return format!(
            "{name} is only supported in one-off queries, because reprocessing a row would give a \
             different result; {instead}"
        );
    }
    if super::over::is_window(name) {
        return format!("{name} is a window function: add OVER (...)");
    }
    let scalars = functions::all().flat_map(|f| f.aliases.iter().chain([&f.name]));
    let known: Vec<&str> = scalars.chain(aggregate::FUNCTIONS).copied().collect();
    let near = wellhead_expr::types::nearest(name, &known).map(|n| format!("; did you mean {n}?"));
    format!("there is no function {name}{}", near.unwrap_or_default())
}

/// A user-defined function has the types of the builders.
fn user_call(signature: &Signature, args: Vec<Typed>) -> Result<Expr> {
    signature.call(args.into_iter().enumerate().map(|(nth, arg)| match signature.args.get(nth) {
        Some(Type::Int) => typing::sum_as_int(arg).expr,
        Some(Type::Timestamp | Type::Float | Type::Decimal { .. }) => postgres::to_engine(arg).expr,
        _ => arg.expr,
    }))
}
