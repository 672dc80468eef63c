//! Converts sqlparser's AST to [`Expr`], and rejects unsupported syntax.

use super::{NameResolver, SourceText};
use crate::expr::functions::spellings;
use crate::expr::{
    DEPTH_MAX, Expr, PROCTIME, Scalar, call, datetime, functions, json, lambda, udf,
};
use crate::types::Type;
use sqlparser::ast;
use sqlparser::tokenizer::Location;
use wellhead_base::{Error, Result, SqlState};

/// `CASE x WHEN ...` copies x for each WHEN, which is exponential if x is such a CASE too.
const CASE_NODES_MAX: usize = 20_000;

/// An expression's AST and its start position.
pub struct ParsedExpr {
    pub e: ast::Expr,
    pub at: Location,
}

/// Converts the expressions of one SQL text.
#[derive(Clone, Copy)]
pub struct ExprConverter<'a> {
    source: SourceText<'a>,
    names: &'a dyn NameResolver,
    /// The start of the whole expression, for errors in nodes without a position.
    from: Location,
    /// Whether the text has the [`spellings`] of a builder's string.
    pub(super) is_builders: bool,
}

impl<'a> ExprConverter<'a> {
    pub fn new(source: SourceText<'a>, names: &'a dyn NameResolver) -> ExprConverter<'a> {
        ExprConverter { source, names, from: Location { line: 0, column: 0 }, is_builders: false }
    }
    pub fn expr(&self, t: &ParsedExpr) -> Result<Expr> {
        ExprConverter { from: t.at, ..*self }.subexpr(&t.e)
    }
    /// Converts a subexpression.
    pub fn subexpr(&self, e: &ast::Expr) -> Result<Expr> {
        self.convert(e, 0)
    }
    fn start(&self, e: &ast::Expr) -> Location {
        self.source.start(e).unwrap_or(self.from)
    }
    fn error_at(&self, e: &ast::Expr, what: impl std::fmt::Display) -> Error {
        self.source.error(self.start(e), what)
    }
    /// Adds the position of `e` to an error that has none.
    fn locate(&self, e: &ast::Expr, x: Error) -> Error {
        if x.position().is_some() { x } else { self.source.locate(self.start(e), &x) }
    }

    fn convert(&self, e: &ast::Expr, depth: usize) -> Result<Expr> {
        if let Some(converted) = self.names.expression(e) {
            return converted;
        }
        if depth > DEPTH_MAX {
            return Err(self
                .error_at(e, format!("the expression is nested more than {DEPTH_MAX} deep"))
                .with_state(SqlState::StatementTooComplex));
        }

        let sub = |e: &ast::Expr| self.convert(e, depth + 1);
        Ok(match e {
            ast::Expr::Identifier(i) => {
                self.names
                    .column(&[&i.value], i.span.start)
                    .map_err(|x| self.source.locate(self.start(e), &x))?
                    .1
            }
            ast::Expr::CompoundIdentifier(parts) => self.path(e, parts, &[], depth)?,
            ast::Expr::CompoundFieldAccess { root, access_chain } => match &**root {
                ast::Expr::Identifier(i) => {
                    self.path(e, std::slice::from_ref(i), access_chain, depth)?
                }
                ast::Expr::CompoundIdentifier(parts) => self.path(e, parts, access_chain, depth)?,
                other => self.access(e, sub(other)?, access_chain, depth)?,
            },
            ast::Expr::Nested(inner) => sub(inner)?,
            ast::Expr::Value(v) => self.value(e, &v.value)?,
            ast::Expr::Interval(i) => self.interval(e, i)?,
            ast::Expr::UnaryOp { op, expr } => match (op, &**expr) {
                (ast::UnaryOperator::Minus, ast::Expr::Value(v))
                    if matches!(v.value, ast::Value::Number(..)) =>
                {
                    let ast::Value::Number(n, _) = &v.value else { unreachable!("it was matched") };
                    self.number(e, &format!("-{n}"))?
                }
                (ast::UnaryOperator::Minus, inner) => call("neg", [sub(inner)?]),
                (ast::UnaryOperator::Plus, inner) => sub(inner)?,
                (ast::UnaryOperator::Not, inner) => sub(inner)?.not(),
                _ => {
                    return Err(self
                        .error_at(e, format!("the operator {op} is not supported"))
                        .with_state(SqlState::FeatureNotSupported));
                }
            },
            ast::Expr::BinaryOp { left, op, right } => self.binary(e, left, op, right, depth)?,
            ast::Expr::Function(f) => self.function(e, f, depth)?,
            other => self.condition(other, depth)?,
        })
    }

    /// Converts predicates. Less common forms have their own functions to keep the recursive stack
    /// frame of `convert` small.
    fn condition(&self, e: &ast::Expr, depth: usize) -> Result<Expr> {
        let sub = |e: &ast::Expr| self.convert(e, depth + 1);
        let negate = |negated: bool, e: Expr| if negated { e.not() } else { e };
        Ok(match e {
            ast::Expr::IsNull(x) | ast::Expr::IsUnknown(x) => sub(x)?.is_null(),
            ast::Expr::IsNotNull(x) | ast::Expr::IsNotUnknown(x) => sub(x)?.is_not_null(),
            ast::Expr::IsTrue(x) => call("coalesce", [sub(x)?, false.into()]),
            ast::Expr::IsNotTrue(x) => call("coalesce", [sub(x)?, false.into()]).not(),
            ast::Expr::IsFalse(x) => call("coalesce", [sub(x)?.not(), false.into()]),
            ast::Expr::IsNotFalse(x) => call("coalesce", [sub(x)?, true.into()]),
            ast::Expr::IsDistinctFrom(a, b) => call("is_distinct", [sub(a)?, sub(b)?]),
            ast::Expr::IsNotDistinctFrom(a, b) => call("is_distinct", [sub(a)?, sub(b)?]).not(),
            ast::Expr::InList { expr, list, negated } => {
                let mut args = vec![sub(expr)?];
                for x in list {
                    args.push(sub(x)?);
                }
                negate(*negated, call("in", args))
            }
            ast::Expr::Between { expr, negated, low, high } => {
                negate(*negated, call("between", [sub(expr)?, sub(low)?, sub(high)?]))
            }
            ast::Expr::Like { negated, any: false, expr, pattern, escape_char: None } => {
                negate(*negated, call("like", [sub(expr)?, sub(pattern)?]))
            }
            ast::Expr::ILike { negated, any: false, expr, pattern, escape_char: None } => {
                negate(*negated, call("ilike", [sub(expr)?, sub(pattern)?]))
            }
            ast::Expr::Like { negated, any: false, expr, pattern, escape_char: Some(by) }
            | ast::Expr::ILike { negated, any: false, expr, pattern, escape_char: Some(by) } => {
                let name = if matches!(e, ast::Expr::Like { .. }) { "like" } else { "ilike" };
                let pattern =
                    like_pattern(pattern, by).map_err(|x| self.source.locate(self.start(e), &x))?;
                negate(*negated, call(name, [sub(expr)?, pattern.into()]))
            }
            ast::Expr::RLike { negated, expr, pattern, .. } => negate(
                *negated,
                self.scalar_call(e, "regexp_matches", vec![sub(expr)?, sub(pattern)?])?,
            ),
            _ => self.special_form(e, depth)?,
        })
    }

    /// Converts CASE, casts and typed literals.
    fn special_form(&self, e: &ast::Expr, depth: usize) -> Result<Expr> {
        let sub = |e: &ast::Expr| self.convert(e, depth + 1);
        Ok(match e {
            ast::Expr::TypedString(t) => self.typed_text(e, t)?,
            ast::Expr::Case { operand, conditions, else_result, .. } => {
                let operand = operand.as_deref().map(&sub).transpose()?;
                let mut copied = 0;
                operand.iter().for_each(|x| x.walk(&mut |_| copied += conditions.len()));
                if copied > CASE_NODES_MAX + conditions.len() {
                    return Err(self
                        .error_at(
                            e,
                            "the operand of this CASE is too large: compute it in a subquery",
                        )
                        .with_state(SqlState::StatementTooComplex));
                }
                let mut when = Vec::new();
                for c in conditions {
                    let condition = sub(&c.condition)?;
                    let condition =
                        if let Some(x) = &operand { x.clone().eq(condition) } else { condition };
                    when.push((condition, sub(&c.result)?));
                }
                Expr::Case {
                    when,
                    otherwise: else_result.as_deref().map(sub).transpose()?.map(Box::new),
                }
            }
            // A date is a timestamp at midnight.
            ast::Expr::Cast { expr, data_type: ast::DataType::Date, format: None, .. } => {
                call("date_trunc", ["day".into(), cast(sub(expr)?, Type::Timestamp)])
            }
            ast::Expr::Cast { expr, data_type, format: None, .. } => {
                cast(sub(expr)?, self.data_type(e, data_type)?)
            }
            _ => self.keyword_call(e, depth)?,
        })
    }

    fn typed_text(&self, e: &ast::Expr, t: &ast::TypedString) -> Result<Expr> {
        let ty = self.data_type(e, &t.data_type)?;
        let Some(text) = string(&t.value.value) else {
            return Err(self.error_at(e, "expected a string").with_state(SqlState::SyntaxError));
        };
        if let Type::Decimal { .. } = ty {
            let d = crate::Decimal::parse(text).ok_or_else(|| {
                self.error_at(e, format!("'{text}' is not a decimal of at most 38 digits"))
                    .with_state(SqlState::NumericValueOutOfRange)
            })?;
            return Ok(d.into());
        }
        if ty != Type::Timestamp {
            return Err(self.error_at(e, format!("write CAST('{text}' AS {ty})")));
        }
        let ms = datetime::parse_millis(text).ok_or_else(|| {
            self.error_at(e, format!("'{text}' is not a timestamp"))
                .with_state(SqlState::InvalidDatetimeFormat)
        })?;
        Ok(Expr::Lit(Scalar::Timestamp(ms)))
    }

    /// Converts calls with keyword syntax, such as `EXTRACT(day FROM at)`.
    fn keyword_call(&self, e: &ast::Expr, depth: usize) -> Result<Expr> {
        let sub = |e: &ast::Expr| self.convert(e, depth + 1);
        Ok(match e {
            ast::Expr::Extract { field, expr, .. } => {
                let field = field.to_string().trim_matches('\'').to_ascii_lowercase();
                self.scalar_call(e, "date_part", vec![field.into(), sub(expr)?])?
            }
            ast::Expr::Floor { expr, field: ast::CeilFloorKind::DateTimeField(unit) }
                if *unit != ast::DateTimeField::NoDateTime =>
            {
                call("date_trunc", [unit.to_string().to_ascii_lowercase().into(), sub(expr)?])
            }
            ast::Expr::Ceil { expr, .. } | ast::Expr::Floor { expr, .. } => {
                let name = if matches!(e, ast::Expr::Ceil { .. }) { "ceil" } else { "floor" };
                let (ast::Expr::Ceil { field, .. } | ast::Expr::Floor { field, .. }) = e else {
                    unreachable!("it was matched")
                };
                if !matches!(
                    field,
                    ast::CeilFloorKind::DateTimeField(ast::DateTimeField::NoDateTime)
                ) {
                    return Err(self
                        .error_at(
                            e,
                            format!("{name} takes 1 argument; use date_trunc for timestamps"),
                        )
                        .with_state(SqlState::UndefinedFunction));
                }
                call(name, [sub(expr)?])
            }

            ast::Expr::Position { expr, r#in } => {
                self.scalar_call(e, "strpos", vec![sub(r#in)?, sub(expr)?])?
            }
            ast::Expr::Substring { expr, substring_from, substring_for, .. } => {
                let mut args = vec![sub(expr)?];
                args.push(
                    substring_from.as_deref().map(&sub).transpose()?.unwrap_or_else(|| 1.into()),
                );
                args.extend(substring_for.as_deref().map(sub).transpose()?);
                self.scalar_call(e, "substr", args)?
            }
            ast::Expr::Trim { trim_where, trim_what, expr, trim_characters } => {
                let name = match trim_where {
                    None | Some(ast::TrimWhereField::Both) => "trim",
                    Some(ast::TrimWhereField::Leading) => "ltrim",
                    Some(ast::TrimWhereField::Trailing) => "rtrim",
                };
                let mut args = vec![sub(expr)?];
                args.extend(trim_what.as_deref().map(&sub).transpose()?);
                for x in trim_characters.iter().flatten() {
                    args.push(sub(x)?);
                }
                self.scalar_call(e, name, args)?
            }
            ast::Expr::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
                let mut args = vec![sub(expr)?, sub(overlay_what)?, sub(overlay_from)?];
                args.extend(overlay_for.as_deref().map(sub).transpose()?);
                self.scalar_call(e, "splice", args)?
            }
            _ => self.constructor(e, depth)?,
        })
    }

    /// Converts the literals of lists, maps and structs.
    fn constructor(&self, e: &ast::Expr, depth: usize) -> Result<Expr> {
        let sub = |e: &ast::Expr| self.convert(e, depth + 1);
        let (name, args): (_, Result<Vec<Expr>>) = match e {
            ast::Expr::Array(list) => ("make_array", list.elem.iter().map(sub).collect()),
            ast::Expr::Map(map) => {
                ("map_of", map.entries.iter().flat_map(|x| [sub(&x.key), sub(&x.value)]).collect())
            }
            ast::Expr::Dictionary(fields) => {
                let field =
                    |f: &ast::DictionaryField| [Ok(f.key.value.as_str().into()), sub(&f.value)];
                ("named_struct", fields.iter().flat_map(field).collect())
            }
            ast::Expr::Struct { values, fields } if fields.is_empty() => {
                let field = |(i, value): (usize, &ast::Expr)| match value {
                    ast::Expr::Named { expr, name } => [Ok(name.value.as_str().into()), sub(expr)],
                    _ => [Ok(format!("c{i}").into()), sub(value)],
                };
                ("named_struct", values.iter().enumerate().flat_map(field).collect())
            }
            _ => {
                return Err(self
                    .error_at(e, unsupported_reason(e))
                    .with_state(SqlState::FeatureNotSupported));
            }
        };
        Ok(call(name, args?))
    }

    /// Converts `_lambda('x', body)`.
    fn lambda(&self, e: &ast::Expr, args: &[&ast::Expr], depth: usize) -> Result<Expr> {
        let invalid = || self.error_at(e, "write a lambda as x -> expression");
        let (body, head) = args.split_last().ok_or_else(invalid)?;
        let names =
            head.iter().map(|p| if let ast::Expr::Value(v) = p { string(&v.value) } else { None });
        let parameters = names.collect::<Option<Vec<_>>>().ok_or_else(invalid)?;
        let scope = LambdaScope { parameters: &parameters, outer: self.names };
        let body = ExprConverter { names: &scope, ..*self }.convert(body, depth + 1)?;
        Ok(call(lambda::LAMBDA, parameters.into_iter().map(Expr::from).chain([body])))
    }

    fn binary(
        &self,
        e: &ast::Expr,
        left: &ast::Expr,
        op: &ast::BinaryOperator,
        right: &ast::Expr,
        depth: usize,
    ) -> Result<Expr> {
        use ast::BinaryOperator as B;
        let sub = |e: &ast::Expr| self.convert(e, depth + 1);

        let name = match op {
            B::Plus => "+",
            B::Minus => "-",
            B::Multiply => "*",
            B::Divide if self.is_builders => {
                let args = [sub(left)?, sub(right)?];
                let has_float = args.iter().any(|arg| matches!(arg, Expr::Lit(Scalar::Float(_))));
                return Ok(call(if has_float { "/" } else { spellings::DIVIDE }, args));
            }
            B::Divide => "/",
            B::Modulo => "%",
            B::StringConcat => "||",
            B::Gt => ">",
            B::Lt => "<",
            B::GtEq => ">=",
            B::LtEq => "<=",
            B::Eq => "=",
            B::NotEq => "!=",
            B::And => "and",
            B::Or => "or",
            B::DuckIntegerDivide | B::MyIntegerDivide => "div",
            B::PGRegexMatch => {
                return self.scalar_call(e, "regexp_matches", vec![sub(left)?, sub(right)?]);
            }
            B::PGRegexNotMatch => {
                return Ok(self
                    .scalar_call(e, "regexp_matches", vec![sub(left)?, sub(right)?])?
                    .not());
            }
            B::Arrow | B::LongArrow => {
                let steps = match sub(right)? {
                    Expr::Lit(Scalar::Int(i)) => vec![json::PathStep::Index(i)],
                    Expr::Lit(Scalar::String(s)) if s.starts_with('$') => {
                        json::parse_path(&s).map_err(|x| self.error_at(right, x))?
                    }
                    Expr::Lit(Scalar::String(s)) => vec![json::PathStep::Key(s)],
                    _ => {
                        return Err(self
                            .error_at(right, "expected a string or a number after -> or ->>")
                            .with_state(SqlState::SyntaxError));
                    }
                };
                let found = into_json(sub(left)?, steps);
                return Ok(if let (B::LongArrow, Expr::Call { args, .. }) = (op, &found) {
                    call("json_value", args.clone())
                } else {
                    found
                });
            }
            _ => {
                return Err(self
                    .error_at(e, format!("the operator {op} is not supported"))
                    .with_state(SqlState::FeatureNotSupported));
            }
        };

        // Months have no fixed length, so they need calendar arithmetic.
        if let (B::Plus, ast::Expr::Interval(i)) = (op, left)
            && !matches!(right, ast::Expr::Interval(_))
            && self.interval_parts(left, i, true)?.0 != 0
        {
            return self.binary(e, right, op, left, depth);
        }
        if let (B::Plus | B::Minus, ast::Expr::Interval(i)) = (op, right) {
            let (months, ms) = self.interval_parts(right, i, true)?;
            if months != 0 {
                let time = call(
                    "add_months",
                    [sub(left)?, if *op == B::Minus { -months } else { months }.into()],
                );
                return Ok(if ms == 0 { time } else { call(name, [time, ms.into()]) });
            }
        }

        // These operators are variadic, so that a long chain stays flat.
        if !matches!(op, B::And | B::Or | B::StringConcat) {
            return Ok(call(name, [sub(left)?, sub(right)?]));
        }
        let mut parts = Vec::new();
        let mut pending = vec![right, left];
        while let Some(part) = pending.pop() {
            match part {
                ast::Expr::BinaryOp { left, op: o, right } if o == op => {
                    pending.extend([&**right, &**left]);
                }
                operand => parts.push(sub(operand)?),
            }
        }
        Ok(call(name, parts))
    }

    /// Converts `a.b.c[0]`: a column followed by a path.
    fn path(
        &self,
        e: &ast::Expr,
        parts: &[ast::Ident],
        chain: &[ast::AccessExpr],
        depth: usize,
    ) -> Result<Expr> {
        let mut names: Vec<&str> = parts.iter().map(|p| p.value.as_str()).collect();
        let mut chain = chain;
        while let [ast::AccessExpr::Dot(ast::Expr::Identifier(i)), rest @ ..] = chain {
            names.push(&i.value);
            chain = rest;
        }
        let at = parts.first().map_or(self.from, |i| i.span.start);
        let (used, column) =
            self.names.column(&names, at).map_err(|x| self.source.locate(at, &x))?;
        let steps: Vec<json::PathStep> =
            names[used..].iter().map(|n| json::PathStep::Key((*n).to_owned())).collect();
        let column = if steps.is_empty() { column } else { into_json(column, steps) };
        self.access(e, column, chain, depth)
    }
    fn access(
        &self,
        e: &ast::Expr,
        mut base: Expr,
        chain: &[ast::AccessExpr],
        depth: usize,
    ) -> Result<Expr> {
        for a in chain {
            let step = match a {
                ast::AccessExpr::Dot(ast::Expr::Identifier(i)) => {
                    json::PathStep::Key(i.value.clone())
                }
                ast::AccessExpr::Subscript(ast::Subscript::Index { index }) => match self
                    .convert(index, depth + 1)?
                {
                    Expr::Lit(Scalar::String(s)) => json::PathStep::Key(s),
                    index if self.is_builders => {
                        base = call(spellings::SUBSCRIPT, [base, index]);
                        continue;
                    }
                    // An index inside a longer path is a path step. By itself it may also index a
                    // list.
                    Expr::Lit(Scalar::Int(n)) if chain.len() > 1 || json_of(&base).is_some() => {
                        json::PathStep::Index(n)
                    }
                    other => {
                        base = call("list_get", [base, other]);
                        continue;
                    }
                },
                ast::AccessExpr::Dot(e) => {
                    return Err(self
                        .error_at(e, "expected a name after the dot")
                        .with_state(SqlState::SyntaxError));
                }
                ast::AccessExpr::Subscript(s) => {
                    return Err(self
                        .error_at(e, format!("the slice [{s}] is not supported: use array_slice"))
                        .with_state(SqlState::FeatureNotSupported));
                }
            };
            base = into_json(base, vec![step]);
        }
        Ok(base)
    }

    fn value(&self, e: &ast::Expr, v: &ast::Value) -> Result<Expr> {
        Ok(match v {
            ast::Value::Number(n, _) => self.number(e, n)?,
            ast::Value::Boolean(b) => (*b).into(),
            ast::Value::Null => Expr::Lit(Scalar::Null),
            ast::Value::HexStringLiteral(h) => {
                let no = |_| {
                    self.error_at(e, format!("X'{h}' is not an even number of hexadecimal digits"))
                        .with_state(SqlState::SyntaxError)
                };
                data_encoding::HEXLOWER_PERMISSIVE.decode(h.as_bytes()).map_err(no)?.into()
            }
            other => match string(other) {
                Some(s) => s.into(),
                None => {
                    return Err(self
                        .error_at(e, format!("the literal {other} is not supported"))
                        .with_state(SqlState::FeatureNotSupported));
                }
            },
        })
    }
    fn number(&self, e: &ast::Expr, text: &str) -> Result<Expr> {
        let text = text.replace('_', "");
        if let Ok(i) = text.parse::<i64>() {
            return Ok(i.into());
        }
        match text.parse::<f64>() {
            Ok(x) if x.is_finite() => Ok(x.into()),
            _ => Err(self
                .error_at(e, format!("the number {text} is out of range"))
                .with_state(SqlState::NumericValueOutOfRange)),
        }
    }
    fn interval(&self, e: &ast::Expr, i: &ast::Interval) -> Result<Expr> {
        Ok(self.interval_parts(e, i, false)?.1.into())
    }
    /// Returns months (only if `calendar` is set) and milliseconds.
    fn interval_parts(
        &self,
        e: &ast::Expr,
        i: &ast::Interval,
        calendar: bool,
    ) -> Result<(i64, i64)> {
        if i.last_field.is_some() {
            return Err(
                self.error_at(e, "an interval must have one unit, as in INTERVAL '90' MINUTE")
            );
        }
        let text = match &*i.value {
            ast::Expr::Value(v) => match &v.value {
                ast::Value::Number(n, _) => n.clone(),
                other => string(other)
                    .ok_or_else(|| {
                        self.error_at(e, "expected a string after INTERVAL")
                            .with_state(SqlState::SyntaxError)
                    })?
                    .to_owned(),
            },
            _ => {
                return Err(self
                    .error_at(e, "expected a string after INTERVAL")
                    .with_state(SqlState::SyntaxError));
            }
        };
        let text = i.leading_field.as_ref().map_or(text.clone(), |f| format!("{text} {f}"));
        datetime::parse_interval(&text, calendar).map_err(|x| self.source.locate(self.start(e), &x))
    }
    fn data_type(&self, e: &ast::Expr, t: &ast::DataType) -> Result<Type> {
        type_of(t).map_err(|x| self.source.locate(self.start(e), &x))
    }

    fn function(&self, e: &ast::Expr, f: &ast::Function, depth: usize) -> Result<Expr> {
        let [ast::ObjectNamePart::Identifier(name)] = f.name.0.as_slice() else {
            return Err(self
                .error_at(e, format!("there is no function {}", f.name))
                .with_state(SqlState::UndefinedFunction));
        };
        if let Some(found) = self.names.function(self, &name.value, f) {
            return found.map_err(|x| self.locate(e, x));
        }
        if let Some(time) = clock(f) {
            return Ok(time);
        }

        if let Some(instead) = functions::deterministic_alternative(&name.value) {
            return Err(self
                .error_at(
                    e,
                    format!(
                        "{} is only supported in one-off queries, because reprocessing a row \
                     would give a different result; {instead}",
                        f.name
                    ),
                )
                .with_state(SqlState::FeatureNotSupported));
        }
        if f.over.is_some()
            || f.filter.is_some()
            || !f.within_group.is_empty()
            || f.null_treatment.is_some()
        {
            return Err(self
                .error_at(
                    e,
                    format!(
                        "{name} does not support OVER, FILTER, WITHIN GROUP or null treatment here"
                    ),
                )
                .with_state(SqlState::FeatureNotSupported));
        }

        let args = self.args(e, f)?;
        if name.value == lambda::LAMBDA {
            return self.lambda(e, &args, depth);
        }
        let args =
            args.into_iter().map(|a| self.convert(a, depth + 1)).collect::<Result<Vec<_>>>()?;
        match udf::declared(&name.value) {
            Some(signature) => signature.call(args).map_err(|x| self.locate(e, x)),
            None => self.scalar_call(e, &name.value, args),
        }
    }
    /// A call's arguments, which must be plain expressions.
    fn args<'e>(&self, e: &ast::Expr, f: &'e ast::Function) -> Result<Vec<&'e ast::Expr>> {
        let list = match &f.args {
            ast::FunctionArguments::None => {
                return Err(self
                    .error_at(e, format!("{} is a function: call it as {}(...)", f.name, f.name)));
            }
            ast::FunctionArguments::List(l)
                if l.duplicate_treatment.is_none() && l.clauses.is_empty() =>
            {
                &l.args
            }
            _ => {
                return Err(
                    self.error_at(e, format!("{} accepts only expressions as arguments", f.name))
                );
            }
        };
        let one = |a: &'e ast::FunctionArg| match a {
            ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(x)) => Ok(x),
            _ => Err(self.error_at(e, format!("{a} is not a valid argument of {}", f.name))),
        };
        list.iter().map(one).collect()
    }
    fn scalar_call(&self, e: &ast::Expr, name: &str, args: Vec<Expr>) -> Result<Expr> {
        let name = match (name.to_ascii_lowercase().as_str(), args.len()) {
            ("to_timestamp", 1) if self.is_builders => spellings::TO_TIMESTAMP,
            ("to_hex", 1) if self.is_builders => spellings::TO_HEX,
            _ => name,
        };
        let f = functions::find(name).map_err(|x| self.source.locate(self.start(e), &x))?;
        Ok(call(f.name, args))
    }
}

/// Inside a lambda, its parameters hide columns and streams of the same name.
struct LambdaScope<'a> {
    parameters: &'a [&'a str],
    outer: &'a dyn NameResolver,
}

impl NameResolver for LambdaScope<'_> {
    fn column(&self, parts: &[&str], at: Location) -> Result<(usize, Expr)> {
        let mut matches = self.parameters.iter().filter(|p| p.eq_ignore_ascii_case(parts[0]));
        match matches.clone().find(|p| **p == parts[0]).or(matches.next()) {
            Some(name) => Ok((1, call(lambda::PARAMETER, [(*name).into()]))),
            None => self.outer.column(parts, at),
        }
    }
    fn function(
        &self,
        reader: &ExprConverter<'_>,
        name: &str,
        f: &ast::Function,
    ) -> Option<Result<Expr>> {
        self.outer.function(reader, name, f)
    }
}

/// `now()` and its synonyms.
fn clock(f: &ast::Function) -> Option<Expr> {
    if matches!(&f.args, ast::FunctionArguments::List(list) if !list.args.is_empty()) {
        return None;
    }
    match f.to_string().to_ascii_lowercase().trim_end_matches("()") {
        PROCTIME | "now" | "current_timestamp" | "localtimestamp" => Some(call(PROCTIME, [])),
        "current_date" | "today" => Some(call("date_trunc", ["day".into(), call(PROCTIME, [])])),
        _ => None,
    }
}

/// The error message for an unsupported kind of expression.
fn unsupported_reason(e: &ast::Expr) -> &'static str {
    match e {
        ast::Expr::Wildcard(_) | ast::Expr::QualifiedWildcard(..) => {
            "* is only allowed after SELECT and in count(*)"
        }
        ast::Expr::Subquery(_)
        | ast::Expr::Exists { .. }
        | ast::Expr::InSubquery { .. }
        | ast::Expr::InUnnest { .. } => {
            "a subquery inside an expression is not supported over a stream; use a join instead"
        }
        ast::Expr::AtTimeZone { .. } => {
            "AT TIME ZONE is not supported, because its direction differs between databases: write \
             from_utc_timestamp(time, zone) or to_utc_timestamp(local_time, zone)"
        }
        ast::Expr::SimilarTo { .. } => {
            "SIMILAR TO is not supported: write regexp_matches(text, 'pattern')"
        }

        _ => "this expression is not supported here",
    }
}

/// Rewrites the pattern of `LIKE pattern ESCAPE by` to use the default escape, a backslash.
pub fn like_pattern(pattern: &ast::Expr, by: &ast::Expr) -> Result<String> {
    let constant = |e: &ast::Expr| {
        if let ast::Expr::Value(v) = e { string(&v.value).map(str::to_owned) } else { None }
    };
    let (Some(pattern), Some(by)) = (constant(pattern), constant(by)) else {
        return Err(Error::sql(
            SqlState::FeatureNotSupported,
            "LIKE with ESCAPE needs a constant string as its pattern and as its escape",
        ));
    };
    let mut letters = by.chars();
    let (escape, None) = (letters.next(), letters.next()) else {
        return Err(Error::sql(
            SqlState::InvalidEscapeSequence,
            format!("'{by}' is not a valid LIKE escape: use one character, or none"),
        ));
    };
    let mut out = String::with_capacity(pattern.len() + 4);
    let mut rest = pattern.chars();
    while let Some(c) = rest.next() {
        if Some(c) == escape {
            let Some(next) = rest.next() else {
                return Err(Error::sql(
                    SqlState::InvalidEscapeSequence,
                    format!("the LIKE pattern '{pattern}' ends with its escape character"),
                ));
            };
            out.extend(['\\', next]);
        } else if c == '\\' {
            out.push_str("\\\\");
        } else {
            out.push(c);
        }
    }
    Ok(out)
}

/// Converts a SQL data type to a column type.
pub fn type_of(t: &ast::DataType) -> Result<Type> {
    if let ast::DataType::Array(
        ast::ArrayElemTypeDef::AngleBracket(of) | ast::ArrayElemTypeDef::SquareBracket(of, None),
    ) = t
    {
        return Ok(Type::List(Box::new(type_of(of)?)));
    }
    let text = t.to_string();
    if text.ends_with('>')
        || matches!(
            t,
            ast::DataType::Decimal(_) | ast::DataType::Numeric(_) | ast::DataType::Dec(_)
        )
    {
        return Type::parse(&text);
    }
    let text = text.split('(').next().unwrap_or_default();
    let text = text.trim().trim_end_matches("WITHOUT TIME ZONE").trim_end_matches("WITH TIME ZONE");
    if matches!(t, ast::DataType::Date) {
        return Ok(Type::Timestamp);
    }
    Type::parse(text)
}

fn string(v: &ast::Value) -> Option<&str> {
    match v {
        ast::Value::SingleQuotedString(s) => Some(s),
        ast::Value::DollarQuotedString(s) => Some(&s.value),
        _ => None,
    }
}

/// Splits a `json_get` call with a constant path into its base and steps.
fn json_of(e: &Expr) -> Option<(&Expr, Vec<json::PathStep>)> {
    match e {
        Expr::Call { name, args } if name == "json_get" => match args.as_slice() {
            [of, Expr::Lit(Scalar::String(path))] => Some((of, json::parse_path(path).ok()?)),
            _ => None,
        },
        _ => None,
    }
}
fn into_json(base: Expr, steps: Vec<json::PathStep>) -> Expr {
    let (of, mut path) =
        json_of(&base).map_or_else(|| (base.clone(), Vec::new()), |(of, path)| (of.clone(), path));
    path.extend(steps);
    call("json_get", [of, json::path_text(&path).into()])
}

/// Builds a cast, or restores a literal whose canonical text is a cast.
fn cast(e: Expr, to: Type) -> Expr {
    match (&e, &to) {
        (Expr::Lit(Scalar::String(s)), Type::Float)
            if ["NaN", "inf", "-inf"].contains(&s.as_str()) =>
        {
            Expr::Lit(Scalar::Float(s.parse().expect("these three are floats")))
        }
        (Expr::Lit(Scalar::String(s)), Type::Decimal { precision, scale }) => {
            match crate::Decimal::parse(s) {
                Some(d)
                    if (d.precision(), d.scale()) == (*precision, *scale)
                        && d.to_string() == *s =>
                {
                    Expr::Lit(Scalar::Decimal(d))
                }
                _ => e.cast(to),
            }
        }
        (Expr::Lit(Scalar::Int(i)), Type::Timestamp) => Expr::Lit(Scalar::Timestamp(*i)),
        _ => e.cast(to),
    }
}
