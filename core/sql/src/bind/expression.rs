//! Binds scalar expressions: literals, casts, operators and row values.

use super::naming::function_name;
use super::{Binder, Mode, has_time_zone};
use crate::SqlType;
use crate::syntax::{arguments_of, name_parts, unnested};
use crate::typing::{self, Typed};
use sqlparser::ast::{self, BinaryOperator as B, Expr as E};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Type;
use wellhead_expr::decimal::{DIGITS_MAX, Decimal};
use wellhead_expr::expr::{Expr, Scalar};

/// A scan reads only the keys of a list with up to this many rows.
const COMPARED_ROWS_MAX: usize = 100;

impl Binder<'_> {
    pub fn expr(&mut self, e: &E) -> Result<Typed> {
        let max = self.expression_depth_max();
        self.usage.expression_depth += 1;
        let bound = if self.usage.expression_depth > max + 1 {
            Err(Error::sql(
                SqlState::StatementTooComplex,
                format!("the expression is nested more than {max} deep"),
            ))
        } else {
            self.count_nodes(1).and_then(|()| self.node(e))
        };
        self.usage.expression_depth -= 1;
        bound.map_err(|x| if x.position().is_some() { x } else { self.position(e).annotate(&x) })
    }

    pub fn exprs(&mut self, list: &[&E]) -> Result<Vec<Typed>> {
        list.iter().map(|e| self.expr(e)).collect()
    }

    pub fn condition(&mut self, e: &E) -> Result<Expr> {
        self.expect_parameter(e, SqlType::Bool);
        let value = self.expr(e)?;
        if value.expr == Expr::Lit(Scalar::Null) {
            return Ok(value.expr.cast(Type::Bool));
        }
        typing::condition(value.clone()).map(|condition| condition.expr).map_err(|_| {
            let Typed { expr, ty, .. } = value;
            Error::sql(
                SqlState::DatatypeMismatch,
                format!("a filter needs a condition, but \"{expr}\" is of type {ty}"),
            )
        })
    }

    /// Copies a value, within the limit of the statement's size.
    pub fn copy(&mut self, value: &Typed) -> Result<Typed> {
        self.count_nodes(size(value)).map(|()| value.clone())
    }

    /// Adds the position of `e` and an excerpt to an error in its syntax.
    pub fn syntax_error(&self, e: &E, why: &str) -> Error {
        self.source().start(e).map_or(Error::invalid_arg(why), |at| self.source().error(at, why))
    }

    fn node(&mut self, e: &E) -> Result<Typed> {
        if let Some(value) = self.system_node(e)? {
            return Ok(value);
        }
        if let Some(value) = self.parameter_node(e)? {
            return Ok(value);
        }
        if let Some(pg) = self.postgres()
            && let Some(value) = self.postgres_node(pg, e)?
        {
            return Ok(value);
        }
        if let Some(parts) = name_parts(e)
            && let (used, column) = self.column(&parts)?
            && used == parts.len()
        {
            return self.copy(&column.value);
        }
        if let Some(literal) = literal(e) {
            return literal
                .map_err(|x| self.syntax_error(e, x.message()).with_state(x.sql_state()));
        }
        match e {
            E::Nested(inner) => self.expr(inner),
            E::BinaryOp { left, op, right } => self.binary(e, left, op, right),
            E::Function(f) => self.function(e, f),
            E::Subquery(_)
            | E::Exists { .. }
            | E::InSubquery { .. }
            | E::AnyOp { .. }
            | E::AllOp { .. } => self.subquery_expression(e),
            _ => self.special_form(e),
        }
    }

    fn special_form(&mut self, e: &E) -> Result<Typed> {
        match e {
            E::Interval(interval) => {
                let [unit, last] = [&interval.leading_field, &interval.last_field]
                    .map(|field| field.as_ref().map(ToString::to_string));
                let value = self.expr(&interval.value)?;
                typing::interval(value, unit.as_deref(), last.as_deref())
                    .map_err(|x| self.syntax_error(e, x.message()).with_state(x.sql_state()))
            }

            E::Cast { kind, expr, data_type, format: None } => {
                let value = self.expr(expr)?;
                let to = cast_target(data_type)
                    .map_err(|x| self.syntax_error(e, x.message()).with_state(x.sql_state()))?;
                let exact = long_decimal(expr).filter(|_| matches!(to, SqlType::Decimal { .. }));
                let value = exact.unwrap_or(value);
                let is_try = matches!(kind, ast::CastKind::TryCast | ast::CastKind::SafeCast);
                let before = size(&value);
                let cast =
                    if is_try { typing::try_cast(value, &to) } else { typing::cast(value, &to) }?;
                let cast = cast.with_instant(has_time_zone(data_type));
                self.count_nodes(size(&cast).saturating_sub(before)).map(|()| cast)
            }

            E::Tuple(values) => {
                let mut args = Vec::new();
                for (nth, value) in values.iter().enumerate() {
                    args.extend([typing::literal(format!("c{nth}").into()), self.expr(value)?]);
                }
                self.call("named_struct", args)
            }
            E::InList { expr, list, negated }
                if fields(expr).is_some()
                    && list
                        .iter()
                        .all(|e| fields(e).is_some() || matches!(unnested(expr), E::Tuple(_))) =>
            {
                let any = self.row_in_list(expr, list)?;
                self.negate_if(*negated, any)
            }

            E::AtTimeZone { timestamp, time_zone } => self.at_time_zone(timestamp, time_zone),
            E::CompoundFieldAccess { root, access_chain } => {
                self.field_access(e, root, access_chain)
            }
            _ => self.desugared(e),
        }
    }

    /// A slice `list[from:to]` counts from 1, as `array_slice` does.
    fn field_access(&mut self, e: &E, root: &E, chain: &[ast::AccessExpr]) -> Result<Typed> {
        let [
            path @ ..,
            ast::AccessExpr::Subscript(ast::Subscript::Slice { lower_bound, upper_bound, stride }),
        ] = chain
        else {
            return self.desugared(e);
        };
        let list =
            E::CompoundFieldAccess { root: Box::new(root.clone()), access_chain: path.to_vec() };
        let mut args = vec![self.expr(&list)?];
        for (bound, default) in [(lower_bound, 1), (upper_bound, i64::from(i32::MAX))] {
            args.push(
                bound.as_ref().map_or(Ok(typing::literal(default.into())), |e| self.expr(e))?,
            );
        }
        args.extend(stride.as_ref().map(|e| self.expr(e)).transpose()?);
        self.call("array_slice", args)
    }

    fn binary(&mut self, e: &E, left: &E, op: &B, right: &E) -> Result<Typed> {
        if let Some(name) = comparison(op)
            && (fields(left).is_some() && fields(right).is_some())
        {
            return self.compare_rows(left, name, right);
        }
        let symbol = op.to_string();
        let (name, negated) = match op {
            B::Plus | B::Minus | B::Multiply | B::Divide | B::Modulo => (symbol.as_str(), false),
            B::Spaceship => ("is_distinct", true),
            B::PGLikeMatch | B::PGNotLikeMatch => ("like", *op == B::PGNotLikeMatch),
            B::PGILikeMatch | B::PGNotILikeMatch => ("ilike", *op == B::PGNotILikeMatch),
            B::BitwiseXor => {
                let why = "a ^ b is a power in some databases and XOR in others: write pow(a, b)";
                return Err(self.syntax_error(e, why));
            }
            B::And | B::Or | B::StringConcat | B::PGRegexMatch | B::PGRegexNotMatch => {
                return self.desugared(e);
            }
            _ => match comparison(op) {
                Some(name) => (name, false),
                None if typing::postgres::is_borrowed(&symbol) => (symbol.as_str(), false),
                None => return self.desugared(e),
            },
        };
        let value = self.call_with(name, &[left, right])?;
        self.negate_if(negated, value)
    }

    /// `(a, b) IN (...)`. A long list of constants is searched, and not compared row by row.
    fn row_in_list(&mut self, left: &E, list: &[E]) -> Result<Typed> {
        let is_long = self.mode == Mode::OneOff && list.len() > COMPARED_ROWS_MAX;
        let Some(pg) = self.postgres().filter(|_| is_long) else {
            let rows = list.iter().map(|row| self.compare_rows(left, "=", row));
            let rows = rows.collect::<Result<_>>()?;
            return self.connect("or", rows);
        };

        let values = self.exprs(&row(left))?;
        let mut fields: Vec<_> = values.into_iter().map(|value| vec![value]).collect();
        for written in list.iter().map(row) {
            if written.len() != fields.len() {
                return Err(super::from::wrong_width(fields.len(), written.len()));
            }
            for (field, e) in fields.iter_mut().zip(written) {
                field.push(self.expr(e)?);
            }
        }
        if let Some(found) = pg.rows_in(&fields)? {
            return Ok(found);
        }

        let mut rows = Vec::new();
        for at in 1..=list.len() {
            let mut equal = Vec::new();
            for field in &fields {
                let operands = vec![self.copy(&field[0])?, field[at].clone()];
                equal.push(self.call("=", operands)?);
            }
            rows.push(self.connect("and", equal)?);
        }
        self.connect("or", rows)
    }

    /// Compares two row values field by field.
    fn compare_rows(&mut self, left: &E, operator: &str, right: &E) -> Result<Typed> {
        let (left, right) = (row(left), row(right));
        if left.len() != right.len() {
            return Err(super::from::wrong_width(left.len(), right.len()));
        }
        let (mut equal, mut decisive) = (Vec::new(), Vec::new());
        for (nth, (a, b)) in left.iter().zip(&right).enumerate() {
            let operands = self.exprs(&[a, b])?;
            if operator.starts_with(['<', '>']) {
                let name = if nth + 1 == left.len() { operator } else { &operator[..1] };
                let mut parts = equal.iter().map(|e| self.copy(e)).collect::<Result<Vec<_>>>()?;
                let copies = vec![self.copy(&operands[0])?, self.copy(&operands[1])?];
                parts.push(self.call(name, copies)?);
                decisive.push(self.connect("and", parts)?);
            }
            equal.push(self.call("=", operands)?);
        }
        let value = if decisive.is_empty() {
            self.connect("and", equal)
        } else {
            self.connect("or", decisive)
        }?;
        self.negate_if(operator == "!=", value)
    }

    /// AND or OR of any number of conditions.
    pub fn connect(&mut self, operator: &str, mut parts: Vec<Typed>) -> Result<Typed> {
        if parts.len() > 1 {
            return self.call(operator, parts);
        }
        Ok(parts.pop().unwrap_or_else(|| typing::literal((operator == "and").into())))
    }

    pub fn negate_if(&mut self, negated: bool, value: Typed) -> Result<Typed> {
        if negated { self.call("not", vec![value]) } else { Ok(value) }
    }

    fn call_with(&mut self, name: &str, args: &[&E]) -> Result<Typed> {
        let (written, mut args) = (args, self.exprs(args)?);
        if !["+", "-", "*", "/", "%"].contains(&name) && args.iter().any(is_decimal) {
            for (arg, e) in args.iter_mut().zip(written) {
                if let Some(exact) = long_decimal(e) {
                    *arg = exact;
                }
            }
        }
        self.usage.day_counts.check(name, &args)?;
        self.call(name, args)
    }
}

/// All integers have 64 bits and a sign.
fn cast_target(ty: &ast::DataType) -> Result<SqlType> {
    SqlType::from_ast(ty)
        .or_else(|e| ty.to_string().strip_suffix(" UNSIGNED").map_or(Err(e), SqlType::parse))
}

/// The number of nodes.
pub(super) fn size(value: &Typed) -> usize {
    let mut nodes = 0;
    value.expr.walk(&mut |_| nodes += 1);
    nodes
}

pub(super) fn comparison(op: &B) -> Option<&'static str> {
    Some(match op {
        B::Eq => "=",
        B::NotEq => "!=",
        B::Lt => "<",
        B::LtEq => "<=",
        B::Gt => ">",
        B::GtEq => ">=",
        _ => return None,
    })
}

/// The fields of `(a, b)`, or else the value itself.
pub(super) fn row(e: &E) -> Vec<&E> {
    fields(e).unwrap_or_else(|| vec![e])
}

/// None unless it is `(a, b)` or `ROW(a, b)`.
pub(super) fn fields(e: &E) -> Option<Vec<&E>> {
    match unnested(e) {
        E::Tuple(values) => Some(values.iter().collect()),
        E::Function(f) if function_name(f) == "row" => arguments_of(f).ok(),
        _ => None,
    }
}

pub(super) fn is_decimal(value: &Typed) -> bool {
    matches!(value.ty, SqlType::Decimal { .. })
}

/// The exact value of a literal that has a point, and too many digits for a float.
pub(super) fn long_decimal(e: &E) -> Option<Typed> {
    let e = unnested(e);
    let Expr::Lit(Scalar::Float(rounded)) = literal(e)?.ok()?.expr else { return None };
    let exact = Decimal::parse(&e.to_string().replace('_', ""))?;
    let of_float = Decimal::from_exact_float(rounded).and_then(|d| d.at(DIGITS_MAX, exact.scale()));
    (of_float != Some(exact.units())).then(|| typing::literal(Scalar::Decimal(exact)))
}

fn literal(e: &E) -> Option<Result<Typed>> {
    use ast::Value as V;
    Some(match e {
        E::Value(v) => match &v.value {
            V::Number(digits, _) => typing::number(digits),
            V::SingleQuotedString(text) | V::EscapedStringLiteral(text) => {
                Ok(typing::literal(text.as_str().into()))
            }
            _ => return None,
        },
        E::UnaryOp { op: ast::UnaryOperator::Minus, expr } => match &**expr {
            E::Value(ast::ValueWithSpan { value: V::Number(digits, _), .. }) => {
                typing::number(&format!("-{digits}"))
            }
            _ => return None,
        },
        E::TypedString(typed) => {
            let text = typed.value.value.clone().into_string()?;
            SqlType::from_ast(&typed.data_type)
                .and_then(|ty| typing::typed_literal(&ty, &text))
                .map(|value| value.with_instant(has_time_zone(&typed.data_type)))
        }
        _ => return None,
    })
}
