//! Binds the expressions whose syntax has another meaning in a stored classic view, and gives
//! columns PostgreSQL's names. `typing::postgres` has the meaning of calls.

use super::naming::function_name;
use super::parameters::placeholder;
use super::{Binder, Mode};
use crate::syntax::{dotted, name_parts, unnested};
use crate::system::types::SystemType;
use crate::typing::postgres::{self, Modifier, Target};
use crate::typing::{self, Typed};
use crate::{Postgres, SqlType};
use sqlparser::ast::{self, AccessExpr, BinaryOperator as B, Expr as E, Subscript, UnaryOperator};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar};

impl<'a> Binder<'a> {
    pub fn postgres(&self) -> Option<&'a Postgres> {
        self.text.postgres.as_ref()
    }

    /// Whether a computed `numeric` may have a scale in each value. The builders and the formats
    /// with a schema have none such, and a query of release 0.5.0 keeps its types.
    pub fn has_own_scales(&self) -> bool {
        self.groups_by_value() && !self.catalog.has_int_sums()
    }

    /// None leaves the expression to the rules that a classic view has too.
    pub fn postgres_node(&mut self, pg: &Postgres, e: &E) -> Result<Option<Typed>> {
        if let Some(digits) = number(e) {
            return postgres::number(&digits).map(Some);
        }
        Ok(Some(match e {
            E::Identifier(name) => return self.whole_row(&name.value),
            E::TypedString(typed) => {
                let value = match typed.value.value.clone().into_string() {
                    Some(text) => typing::literal(text.into()),
                    None if matches!(typed.value.value, ast::Value::Placeholder(_)) => {
                        self.expr(&E::Value(typed.value.clone()))?
                    }
                    None => return Ok(None),
                };
                pg.cast(value, &Target::of(&typed.data_type)?)?
            }
            E::Cast { kind, expr, data_type, format: None } => {
                let (value, target) = (self.expr(expr)?, Target::of(data_type)?);
                let value = if target.ty == SqlType::String { self.printed(value)? } else { value };
                match kind {
                    ast::CastKind::TryCast | ast::CastKind::SafeCast => {
                        pg.try_cast(value, &target)?
                    }
                    _ => pg.cast(value, &target)?,
                }
            }
            E::Collate { expr, collation }
                if ["default", "C", "POSIX"].contains(&dotted(collation).as_str()) =>
            {
                self.expr(expr)?
            }
            E::Interval(interval) => self.postgres_interval(pg, interval)?,
            E::CompoundFieldAccess { root, access_chain } => {
                return self.subscripted(pg, root, access_chain);
            }
            E::Function(f) => return self.postgres_function(f),
            E::IsNull(row) => return self.all_fields("is_null", row),
            E::IsNotNull(row) => return self.all_fields("is_not_null", row),
            E::Tuple(fields) => {
                let fields = self.exprs(&fields.iter().collect::<Vec<_>>())?;
                self.call("row", fields)?
            }
            E::InList { expr, list, negated } if list.len() == 1 => {
                let Some(found) = self.in_parameter(expr, &list[0])? else { return Ok(None) };
                self.negate_if(*negated, found)?
            }
            _ => return self.postgres_call(e),
        }))
    }

    /// Binds the operators and the calls with keywords.
    fn postgres_call(&mut self, e: &E) -> Result<Option<Typed>> {
        let (name, args) = match e {
            E::BinaryOp { left, op: B::StringConcat, right } => {
                ("||".into(), vec![self.concatenated(left)?, self.concatenated(right)?])
            }
            E::BinaryOp { left, op: B::Overlaps, right } => {
                let (E::Tuple(a), E::Tuple(b)) = (&**left, &**right) else { return Ok(None) };
                let ([a1, a2], [b1, b2]) = (&a[..], &b[..]) else { return Ok(None) };
                ("overlaps".into(), self.exprs(&[a1, a2, b1, b2])?)
            }
            E::BinaryOp { left, op, right } if has_own_rule(op) => {
                (op.to_string(), self.exprs(&[left, right])?)
            }
            E::UnaryOp { op: UnaryOperator::BitwiseNot, expr } => {
                ("~".into(), self.exprs(&[expr])?)
            }
            E::AtTimeZone { timestamp, time_zone } => {
                ("timezone".into(), self.exprs(&[time_zone, timestamp])?)
            }
            E::Extract { field, expr, .. } => {
                let unit = typing::literal(field.to_string().trim_matches('\'').into());
                ("extract".into(), vec![unit, self.expr(expr)?])
            }
            E::Substring { expr, substring_from, substring_for, .. } => {
                let start = substring_from.as_deref().map(|e| self.expr(e)).transpose()?;
                let mut args = vec![self.expr(expr)?, start.unwrap_or(typing::literal(1.into()))];
                args.extend(substring_for.as_deref().map(|e| self.expr(e)).transpose()?);
                ("substring".into(), args)
            }
            E::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
                let mut args = self.exprs(&[expr, overlay_what, overlay_from])?;
                args.extend(overlay_for.as_deref().map(|e| self.expr(e)).transpose()?);
                ("overlay".into(), args)
            }
            E::SimilarTo { negated, expr, pattern, escape_char } => {
                let pattern = match escape_char {
                    Some(escape) => self.with_default_escape(pattern, escape)?,
                    None => self.expr(pattern)?,
                };
                let args = vec![self.expr(expr)?, pattern];
                let matches = self.call("similar", args)?;
                return self.negate_if(*negated, matches).map(Some);
            }
            E::Like { negated, any, expr, pattern, escape_char: None }
            | E::ILike { negated, any, expr, pattern, escape_char: None }
                if *any || all_of(pattern).is_some() =>
            {
                // All elements match unless any of them does not.
                let name = if matches!(e, E::Like { .. }) { "like" } else { "ilike" };
                let list = if *any { pattern } else { all_of(pattern).unwrap_or(pattern) };
                let found = self.any_element(expr, (name, *negated == *any), list)?;
                return self.negate_if(!*any, found).map(Some);
            }
            E::Like { negated, any: false, expr, pattern, escape_char: Some(escape) }
            | E::ILike { negated, any: false, expr, pattern, escape_char: Some(escape) }
                if [pattern, escape].iter().any(|e| !is_string(e)) =>
            {
                let name = if matches!(e, E::Like { .. }) { "like" } else { "ilike" };
                let args = vec![self.expr(expr)?, self.with_default_escape(pattern, escape)?];
                let matches = self.call(name, args)?;
                return self.negate_if(*negated, matches).map(Some);
            }
            _ => return Ok(None),
        };
        self.call(&name, args).map(Some)
    }

    /// Rewrites a computed pattern of `LIKE ... ESCAPE` to use a backslash.
    fn with_default_escape(&mut self, pattern: &E, escape: &E) -> Result<Typed> {
        let escape = match self.expr(escape)?.expr {
            Expr::Lit(Scalar::String(text)) if text.chars().count() <= 1 => text,
            _ => {
                return Err(Error::sql(
                    SqlState::FeatureNotSupported,
                    "the escape of a pattern must be a constant character",
                ));
            }
        };
        let (special, replacement) = match escape.chars().next() {
            Some(c) if c.is_ascii_punctuation() => (format!(r"\{c}(.)|(\\)"), r"\\\1\2"),
            Some(c) => (format!(r"{c}(.)|(\\)"), r"\\\1\2"),
            None => (r"(\\)".to_owned(), r"\\\1"),
        };
        let mut args = vec![self.expr(pattern)?];
        args.extend([&special, replacement, "g"].map(|text| typing::literal(text.into())));
        self.call("regexp_replace", args)
    }

    /// A literal that is cast to text must not be read as an array or JSON, as a bare one is.
    pub fn concatenated(&mut self, operand: &E) -> Result<Typed> {
        let value = self.expr(operand)?;
        let is_typed = matches!(unnested(operand), E::Cast { .. })
            && matches!(value.expr, Expr::Lit(Scalar::String(_)))
            && value.ty == SqlType::String;
        if is_typed { self.call("concat", vec![value]) } else { Ok(value) }
    }

    fn postgres_interval(&mut self, pg: &Postgres, written: &ast::Interval) -> Result<Typed> {
        let parse = |text: String| pg.convert(typing::literal(text.into()), &SqlType::PgInterval);
        let value = self.expr(&written.value)?;
        let text = match (&value.expr, &value.ty) {
            (Expr::Lit(Scalar::String(text)), SqlType::String) => Some(text.trim().to_owned()),
            _ => None,
        };
        let last = written.last_field.as_ref().or(written.leading_field.as_ref());
        let precision = written.fractional_seconds_precision.or(written.leading_precision);
        let is_plain = written.last_field.is_none() && precision.is_none();
        let refusal = || {
            let why = "write the units in the text, as in INTERVAL '1 day 02:30'";
            Error::sql(SqlState::FeatureNotSupported, why)
        };

        match (text, &written.leading_field) {
            _ if precision.is_some() && last != Some(&ast::DateTimeField::Second) => Err(refusal()),
            (Some(text), None) => parse(text),
            (None, None) if placeholder(&written.value).is_some() => {
                pg.convert(value, &SqlType::PgInterval)
            }
            (Some(text), Some(unit)) if is_plain && text.parse::<i64>().is_ok() => {
                parse(format!("{text} {unit}"))
            }
            (Some(text), Some(first)) => {
                let last = last.unwrap_or(first);
                let value = parse(with_last_unit(&text, first, last).ok_or_else(refusal)?)?;
                // PostgreSQL drops the fields after the last one.
                match last {
                    ast::DateTimeField::Second => {
                        let digits = precision.filter(|digits| *digits < 6);
                        let modifier =
                            digits.map_or(Modifier::None, |n| Modifier::Precision(n as u32));
                        pg.cast(value, &Target { ty: SqlType::PgInterval, modifier })
                    }
                    _ => self
                        .call("date_trunc", vec![typing::literal(last.to_string().into()), value]),
                }
            }
            (None, Some(unit)) if is_plain => {
                self.call("*", vec![value, parse(format!("1 {unit}"))?])
            }
            _ => Err(refusal()),
        }
    }

    fn subscripted(
        &mut self,
        pg: &Postgres,
        root: &E,
        chain: &[AccessExpr],
    ) -> Result<Option<Typed>> {
        let Some(first) = chain.iter().position(|step| matches!(step, AccessExpr::Subscript(_)))
        else {
            return Ok(None);
        };
        let (root, access_chain) = (Box::new(root.clone()), chain[..first].to_vec());
        let mut value = self.expr(&E::CompoundFieldAccess { root, access_chain })?;

        for step in &chain[first..] {
            let mut bound = |e: &Option<E>| e.as_ref().map(|e| self.expr(e)).transpose();
            value = match step {
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    let mut index = self.expr(index)?;
                    if let Some(SystemType::Vector(_)) = value.system_type {
                        index = self.call("+", vec![index, typing::literal(1.into())])?;
                    }
                    if let (SqlType::List(_), Expr::Lit(Scalar::Int(n @ ..1))) =
                        (&value.ty, &index.expr)
                        && self.mode == Mode::Continuous
                    {
                        self.warn(format!("[{n}] is always null, because arrays start at 1"));
                    }
                    pg.subscript(value, index)?
                }
                AccessExpr::Subscript(Subscript::Slice {
                    lower_bound,
                    upper_bound,
                    stride: None,
                }) => pg.slice(value, bound(lower_bound)?, bound(upper_bound)?)?,
                AccessExpr::Dot(E::Identifier(member)) => {
                    pg.subscript(value, typing::literal(member.value.as_str().into()))?
                }
                other => {
                    return Err(Error::sql(
                        SqlState::FeatureNotSupported,
                        format!("{other} is not supported here"),
                    ));
                }
            };
        }
        Ok(Some(value))
    }

    /// The type of a column with these values.
    pub fn common_type(&self, values: &[Typed]) -> Result<SqlType> {
        match (values, self.postgres()) {
            ([first, rest @ ..], _) if rest.iter().all(|v| v.ty == first.ty) => {
                Ok(first.ty.clone())
            }
            (_, Some(pg)) => pg.common_type(values),
            (_, None) => typing::common_type(values),
        }
    }

    pub fn convert(&self, value: Typed, to: &SqlType) -> Result<Expr> {
        Ok(match self.postgres() {
            _ if value.ty == *to => value.expr,
            Some(pg) => pg.convert(value, to)?.expr,
            None => typing::cast(value, to)?.expr,
        })
    }

    /// Converts a column between the types of PostgreSQL and those of a classic view or table.
    pub fn in_dialect(&self, column: Typed) -> Typed {
        match self.postgres() {
            Some(_) => postgres::from_engine(column),
            None => postgres::to_engine(column),
        }
    }
}

/// The text of `INTERVAL 'text' first TO last` without its fields. None for a field that
/// PostgreSQL lacks.
fn with_last_unit(
    text: &str,
    first: &ast::DateTimeField,
    last: &ast::DateTimeField,
) -> Option<String> {
    use ast::DateTimeField::{Day, Hour, Minute, Month, Second, Year};
    let is_number = |word: &str| word.parse::<f64>().is_ok();
    let words: Vec<_> = text.split_whitespace().collect();
    match (&words[..], first, last) {
        _ if !matches!(last, Year | Month | Day | Hour | Minute | Second) => None,

        ([days, hours], Day, Hour) if is_number(days) && is_number(hours) => {
            Some(format!("{days} day {hours} hour"))
        }
        ([.., end], ..) if is_number(end) => Some(format!("{text} {last}")),
        (_, Minute, Second) if text.matches(':').count() == 1 => {
            let minutes = text[..text.find(':')?].trim_end_matches(|c: char| c.is_ascii_digit());
            Some(format!("{minutes}0:{}", &text[minutes.len()..]))
        }
        _ => Some(text.to_owned()),
    }
}

/// The operand of `LIKE ALL (...)`, which sqlparser takes for a call.
fn all_of(pattern: &E) -> Option<&E> {
    let E::Function(call) = pattern else { return None };
    match crate::syntax::arguments_of(call).ok()?[..] {
        [list] if function_name(call) == "all" => Some(list),
        _ => None,
    }
}

fn is_string(e: &E) -> bool {
    matches!(e, E::Value(v) if v.value.clone().into_string().is_some())
}

fn has_own_rule(op: &B) -> bool {
    let is_shared = matches!(op, B::And | B::Or | B::Spaceship | B::DuckIntegerDivide)
        || matches!(op, B::Plus | B::Minus | B::Multiply | B::Divide | B::Modulo)
        || matches!(op, B::PGLikeMatch | B::PGNotLikeMatch | B::PGILikeMatch | B::PGNotILikeMatch)
        || super::expression::comparison(op).is_some();
    !is_shared && postgres::is_function(&op.to_string())
}

/// The text of a numeric literal, with its sign.
fn number(e: &E) -> Option<String> {
    match e {
        E::Value(ast::ValueWithSpan { value: ast::Value::Number(digits, _), .. }) => {
            Some(digits.clone())
        }
        E::UnaryOp { op: UnaryOperator::Minus, expr } if matches!(**expr, E::Value(_)) => {
            Some(format!("-{}", number(expr)?))
        }
        _ => None,
    }
}

/// The name of a select item without an alias.
pub fn column_name(e: &E) -> String {
    own_name(e).or_else(|| kind_name(e)).unwrap_or_else(|| "?column?".to_owned())
}

/// The name of a column or function, which a cast or CASE around it keeps.
fn own_name(e: &E) -> Option<String> {
    let name = match unnested(e) {
        e @ (E::Identifier(_) | E::CompoundIdentifier(_)) => name_parts(e)?.pop()?,
        E::Function(f) => return Some(function_name(f)),
        E::Cast { expr: inner, .. } | E::Case { else_result: Some(inner), .. } => {
            return own_name(inner);
        }
        E::CompoundFieldAccess { root, access_chain } => {
            let member = |step: &AccessExpr| match step {
                AccessExpr::Dot(member) => own_name(member),
                AccessExpr::Subscript(_) => None,
            };
            return access_chain.iter().rev().find_map(member).or_else(|| own_name(root));
        }
        E::Subquery(query) => match query.body.as_select()?.projection.first()? {
            ast::SelectItem::ExprWithAlias { alias, .. } => &alias.value,
            ast::SelectItem::UnnamedExpr(e) => return Some(column_name(e)),
            _ => return None,
        },
        E::Array(_) => "array",
        E::AtTimeZone { .. } => "timezone",
        E::Ceil { .. } => "ceil",
        E::Exists { negated: false, .. } => "exists",
        E::Extract { .. } => "extract",
        E::Floor { .. } => "floor",
        E::Overlay { .. } => "overlay",
        E::Position { .. } => "position",
        E::Substring { shorthand: true, .. } => "substr",
        E::Substring { .. } => "substring",
        E::Trim { trim_where: Some(ast::TrimWhereField::Leading), .. } => "ltrim",
        E::Trim { trim_where: Some(ast::TrimWhereField::Trailing), .. } => "rtrim",
        E::Trim { .. } => "btrim",
        _ => return None,
    };
    Some(name.to_owned())
}

fn kind_name(e: &E) -> Option<String> {
    let ty = match unnested(e) {
        E::Case { .. } => return Some("case".to_owned()),
        E::Interval(_) => return Some("interval".to_owned()),
        E::Cast { data_type, .. } => data_type,
        E::TypedString(typed) => &typed.data_type,
        _ => return None,
    };
    let written = ty.to_string().to_ascii_lowercase();
    let name = match written.split(['(', '[']).next()? {
        _ if written.contains("with time zone") => "timestamptz",
        "smallint" => "int2",
        "int" | "integer" => "int4",
        "bigint" => "int8",
        "real" => "float4",
        "float" | "double precision" => "float8",
        "decimal" => "numeric",
        "boolean" => "bool",
        "character varying" => "varchar",
        other => other.split(' ').next()?,
    };
    Some(name.to_owned())
}
