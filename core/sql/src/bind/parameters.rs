//! Binds placeholders, and infers the types of their places.
//!
//! A placeholder with a value binds as that constant. Types are inferred for a client that prepares
//! a statement before it has the values, and for values that take the type of their place. As in
//! PostgreSQL, the first use decides. A placeholder takes the type of its cast, of the value beside
//! it, or of a function's parameter, and is otherwise text.

use super::Binder;
use super::expression::{comparison, row};
use super::naming::function_name;
use crate::Parameter;
use crate::SqlType::{self, Bool, Date, Float, Int, Json, List, PgInterval, PgTimestampTz, Time};
use crate::syntax::unnested;
use crate::typing::postgres::Target;
use crate::typing::postgres::arrays::SHORT_LIST_MAX;
use crate::typing::{self, Typed};
use sqlparser::ast::{self, BinaryOperator as B, Expr as E};
use std::cell::RefCell;
use std::collections::BTreeMap;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Scalar, col};

const TEXT: SqlType = SqlType::String;
/// The types that are tried for a function's argument, in this order.
const CANDIDATES: [SqlType; 7] = [TEXT, Float, Int, PgTimestampTz, PgInterval, Bool, Json];
/// Further unknown arguments of one call are text.
const TRIED_ARGUMENTS_MAX: usize = 3;

/// The position of the argument that must be a constant, and a valid value for it.
fn constant_argument(function: &str) -> Option<(usize, Scalar)> {
    Some(match function {
        "date_trunc" => (0, Scalar::String("day".into())),
        "date_part" => (0, Scalar::String("epoch".into())),
        "string_agg" => (1, Scalar::String(",".into())),
        "percentile_cont" | "percentile_disc" => (0, Scalar::Float(0.5)),
        "ntile" => (0, Scalar::Int(1)),
        "lag" | "lead" | "nth_value" => (1, Scalar::Int(1)),
        _ => return None,
    })
}

#[derive(Default)]
pub(super) struct ParameterTypes {
    /// By name. Each is None until it is known.
    pub known: RefCell<BTreeMap<String, Option<Target>>>,
    /// Values that stand in for the placeholders where a constant is needed. The others are null.
    pub samples: RefCell<BTreeMap<String, Scalar>>,
    /// The type that a placeholder has wherever it fits, instead of text.
    pub preferred: BTreeMap<String, SqlType>,
    /// A placeholder binds as the column `$name`, so that the plan shows where its value goes.
    pub are_columns: bool,
}

impl ParameterTypes {
    /// Gives `e` this type if it is a placeholder without one.
    pub fn expect(&self, e: &E, target: &Target) {
        if let Some(name) = placeholder(e)
            && let Some(ty @ None) = self.known.borrow_mut().get_mut(name)
        {
            *ty = Some(target.clone());
        }
    }

    /// Gives `e` a value and its type, if it is a placeholder or the cast of one.
    fn expect_constant(&self, e: &E, sample: Scalar) {
        let operand = match unnested(e) {
            E::Cast { expr, .. } => expr,
            bare => {
                let ty = match sample {
                    Scalar::Int(_) => Int,
                    Scalar::Float(_) => Float,
                    _ => TEXT,
                };
                self.expect(bare, &ty.into());
                bare
            }
        };
        self.samples
            .borrow_mut()
            .extend(placeholder(operand).map(|name| (name.to_owned(), sample)));
    }

    /// The type that a placeholder has if nothing else decides.
    fn preferred(&self, e: &E) -> SqlType {
        placeholder(e).and_then(|name| self.preferred.get(name)).cloned().unwrap_or(TEXT)
    }

    fn expect_default(&self, e: &E) {
        self.expect(e, &self.preferred(e).into());
    }

    fn is_unknown(&self, e: &E) -> bool {
        placeholder(e).is_some_and(|name| self.known.borrow().get(name) == Some(&None))
    }

    pub fn of(&self, e: &E) -> Option<Target> {
        self.known.borrow().get(placeholder(e)?)?.clone()
    }
}

/// Its name or number.
pub(super) fn placeholder(e: &E) -> Option<&str> {
    let E::Value(ast::ValueWithSpan { value: ast::Value::Placeholder(name), .. }) = unnested(e)
    else {
        return None;
    };
    name.strip_prefix('$')
}

/// The numbers of rows or groups that bound a window function's frame.
fn frame_offsets(call: &ast::Function) -> Vec<&E> {
    use ast::WindowFrameBound::{CurrentRow, Following, Preceding};
    let Some(ast::WindowType::WindowSpec(window)) = &call.over else { return Vec::new() };
    let frames = window.window_frame.iter().filter(|f| f.units != ast::WindowFrameUnits::Range);
    let bounds = frames.flat_map(|frame| frame.end_bound.iter().chain([&frame.start_bound]));
    let offsets = bounds.filter_map(|bound| match bound {
        Preceding(offset) | Following(offset) => offset.as_deref(),
        CurrentRow => None,
    });
    offsets.collect()
}

impl Binder<'_> {
    /// See [`ParameterTypes::expect`].
    pub fn expect_parameter(&self, e: &E, ty: SqlType) {
        if let Some(types) = self.parameters {
            types.expect(e, &ty.into());
        }
    }

    /// The value of a placeholder. For any other expression, it types those among the operands.
    pub fn parameter_node(&mut self, e: &E) -> Result<Option<Typed>> {
        let Some(pg) = self.postgres() else { return Ok(None) };
        let Some(name) = placeholder(e) else {
            if let Some(types) = self.parameters {
                self.infer_operands(types, e)?;
            }
            return Ok(None);
        };
        if let Some(value) = self.parameter_value(e)? {
            self.count_nodes(value.elements().map_or(0, <[_]>::len))?;
            return Ok(Some(value.expression(pg)?.with_instant(true)));
        }

        let Some((types, place)) = self.parameters.and_then(|types| Some((types, types.of(e)?)))
        else {
            let why = format!("the parameter ${name} has no value");
            return Err(Error::sql(SqlState::UndefinedParameter, why));
        };
        if types.are_columns {
            return Ok(Some(Typed::new(col(format!("${name}")), place.ty)));
        }
        let sample = types.samples.borrow().get(name).cloned();
        pg.convert(typing::literal(sample.unwrap_or(Scalar::Null)), &place.ty).map(Some)
    }

    /// The value of a placeholder, for its place if that is being inferred. None if it has none.
    pub fn parameter_value(&self, e: &E) -> Result<Option<Parameter>> {
        let Some(name) = placeholder(e) else { return Ok(None) };
        let place = self.parameters.and_then(|types| {
            types.expect_default(e);
            types.of(e)
        });
        match (self.text.parameters.get(name), place) {
            (Some(value), Some(place)) => value
                .adapted(&place.ty)
                .map(Some)
                .map_err(|e| e.reworded(format!("the parameter ${name}: {e}"))),
            (value, _) => Ok(value.cloned()),
        }
    }

    /// `operand IN list`, if `list` is a placeholder whose value is one.
    pub fn in_parameter(&mut self, operand: &E, list: &E) -> Result<Option<Typed>> {
        self.expect_list(list);
        let (Some(pg), Some(value)) = (self.postgres(), self.parameter_value(list)?) else {
            return Ok(None);
        };
        let Some(elements) = value.elements() else { return Ok(None) };
        self.count_nodes(elements.len())?;

        let operand = self.expr(operand)?;
        if elements.len() > SHORT_LIST_MAX
            && let Some(texts) = Parameter::texts(elements, &operand.ty)
            && let Some(found) = pg.is_in_long_list(&operand, &texts)?
        {
            return Ok(Some(found));
        }

        let mut values = vec![operand];
        for element in elements {
            values.push(element.expression(pg)?);
        }
        self.call("in", values).map(Some)
    }

    /// The list after IN has the place of one element, in which it would become one JSON array.
    fn expect_list(&self, list: &E) {
        let (Some(types), Some(name)) = (self.parameters, placeholder(list)) else { return };
        if self.text.parameters.get(name).is_some_and(|value| value.elements().is_some())
            && let Some(Some(place)) = types.known.borrow_mut().get_mut(name)
            && place.ty.is_json()
        {
            *place = List(Box::new(place.ty.clone())).into();
        }
    }

    fn infer_operands(&mut self, types: &ParameterTypes, e: &E) -> Result<()> {
        match e {
            E::Cast { expr, data_type, .. } if types.is_unknown(expr) => {
                types.expect(expr, &Target::of(data_type)?);
            }
            E::BinaryOp { left, op, right } => self.infer_operator(types, left, op, right)?,
            E::UnaryOp { op, expr } => {
                let is_not = *op == ast::UnaryOperator::Not;
                self.expect_parameter(expr, if is_not { Bool } else { Float });
            }
            E::IsTrue(e) | E::IsFalse(e) | E::IsNotTrue(e) | E::IsNotFalse(e) => {
                self.expect_parameter(e, Bool);
            }
            E::IsDistinctFrom(a, b) | E::IsNotDistinctFrom(a, b) => self.unify(types, &[a, b])?,
            E::Between { expr, low, high, .. } => self.unify(types, &[expr, low, high])?,
            E::InList { expr, list, .. } => {
                let rows: Vec<_> = std::iter::once(&**expr).chain(list).map(row).collect();
                self.unify_fields(types, &rows)?;
            }
            E::Array(array) => self.unify(types, &array.elem.iter().collect::<Vec<_>>())?,
            E::AnyOp { left, right, .. } | E::AllOp { left, right, .. } => {
                self.infer_element(types, left, right)?;
            }
            E::InSubquery { expr, .. } => self.try_candidates(types, e, &row(expr)),
            E::Like { any: true, pattern, .. } | E::ILike { any: true, pattern, .. } => {
                self.expect_parameter(pattern, List(Box::new(TEXT)));
            }
            E::Like { expr, pattern, .. } | E::ILike { expr, pattern, .. } => {
                self.expect_parameter(expr, TEXT);
                self.expect_parameter(pattern, TEXT);
            }
            E::Case { operand, conditions, else_result, .. } => {
                let tests = conditions.iter().map(|when| &when.condition);
                match operand {
                    Some(value) => {
                        self.unify(types, &tests.chain([&**value]).collect::<Vec<_>>())?;
                    }
                    None => tests.for_each(|test| self.expect_parameter(test, Bool)),
                }
                let results = conditions.iter().map(|when| &when.result);
                self.unify(types, &results.chain(else_result.as_deref()).collect::<Vec<_>>())?;
            }
            E::Substring { substring_from, substring_for: Some(length), .. } => {
                for bound in substring_from.iter().chain([length]) {
                    self.expect_parameter(bound, Int);
                }
            }
            E::Interval(interval) if interval.leading_field.is_some() => {
                self.expect_parameter(&interval.value, Float);
            }
            E::Extract { expr: time, .. } | E::AtTimeZone { timestamp: time, .. } => {
                self.expect_parameter(time, PgTimestampTz);
            }
            E::CompoundFieldAccess { root, access_chain } => {
                for step in access_chain {
                    if let ast::AccessExpr::Subscript(ast::Subscript::Index { index }) = step {
                        if types.is_unknown(index)
                            && self.expr(root).is_ok_and(|value| matches!(value.ty, List(_)))
                        {
                            self.expect_parameter(index, Int);
                        }
                        self.try_candidates(types, e, &[index]);
                    }
                }
            }
            E::Function(call) => self.infer_arguments(types, e, call)?,
            _ => {}
        }
        Ok(())
    }

    fn infer_operator(
        &mut self,
        types: &ParameterTypes,
        left: &E,
        op: &B,
        right: &E,
    ) -> Result<()> {
        if comparison(op).is_some() {
            return self.unify_fields(types, &[row(left), row(right)]);
        }
        let (unknown, other) = match (types.is_unknown(left), types.is_unknown(right)) {
            (false, false) => return Ok(()),
            _ if matches!(op, B::And | B::Or) => {
                self.expect_parameter(left, Bool);
                self.expect_parameter(right, Bool);
                return Ok(());
            }
            (true, _) => (left, right),
            (false, true) => (right, left),
        };

        let beside = self.expr(other)?.ty;
        let ty = match (op, &beside) {
            (_, PgInterval) if types.preferred(unknown) == PgTimestampTz => PgTimestampTz,
            (B::HashArrow | B::HashLongArrow | B::QuestionPipe | B::QuestionAnd, Json) => {
                List(Box::new(TEXT))
            }
            (B::AtArrow | B::ArrowAt | B::StringConcat, Json) => Json,
            (_, Json) => TEXT,
            (B::StringConcat, List(_) | SqlType::Bytes) => beside,
            (B::StringConcat, _) => TEXT,
            (B::Multiply | B::Divide, PgInterval) => Float,
            (B::Plus, Date) => Int,
            (B::Plus, Time | PgTimestampTz | SqlType::PgTimestamp | SqlType::Timestamp) => {
                PgInterval
            }
            _ => beside,
        };
        self.expect_parameter(unknown, ty);
        Ok(())
    }

    /// `element = ANY(array)`.
    fn infer_element(&mut self, types: &ParameterTypes, element: &E, array: &E) -> Result<()> {
        if types.is_unknown(array) {
            let of = self.expr(element)?.ty;
            self.expect_parameter(array, List(Box::new(of)));
        } else if types.is_unknown(element) {
            let ty = match self.expr(array)?.ty {
                List(of) => *of,
                of_subquery => of_subquery,
            };
            self.expect_parameter(element, ty);
        }
        Ok(())
    }

    fn infer_arguments(&mut self, types: &ParameterTypes, e: &E, f: &ast::Function) -> Result<()> {
        use ast::FunctionArg::{ExprNamed, Named, Unnamed};
        let ast::FunctionArguments::List(list) = &f.args else { return Ok(()) };
        let values = list.args.iter().filter_map(|arg| {
            let (Unnamed(arg) | Named { arg, .. } | ExprNamed { arg, .. }) = arg;
            if let ast::FunctionArgExpr::Expr(value) = arg { Some(value) } else { None }
        });
        let args: Vec<&E> = values.collect();

        let name = function_name(f);
        if let Some((at, sample)) = constant_argument(&name)
            && let Some(argument) = args.get(at)
        {
            types.expect_constant(argument, sample);
        }
        if name.ends_with("_build_object") {
            args.iter().step_by(2).for_each(|key| types.expect_constant(key, "key".into()));
        }
        for rows in frame_offsets(f) {
            types.expect_constant(rows, Scalar::Int(1));
        }

        match name.as_str() {
            "coalesce" | "greatest" | "least" | "nullif" => self.unify(types, &args),
            "generate_series" => self.unify(types, &args[..args.len().min(2)]).map(|()| {
                self.try_candidates(types, e, &args);
            }),
            _ => {
                self.try_candidates(types, e, &args);
                Ok(())
            }
        }
    }

    /// Gives the placeholders among these values the type of the others.
    fn unify(&mut self, types: &ParameterTypes, values: &[&E]) -> Result<()> {
        let (unknown, known): (Vec<&E>, Vec<&E>) = values.iter().partition(|e| types.is_unknown(e));
        if unknown.is_empty() || known.is_empty() {
            return Ok(());
        }
        let known = self.exprs(&known)?;
        let ty = self.common_type(&known)?;
        if ty != SqlType::Null {
            unknown.into_iter().for_each(|e| self.expect_parameter(e, ty.clone()));
        }
        Ok(())
    }

    fn unify_fields(&mut self, types: &ParameterTypes, rows: &[Vec<&E>]) -> Result<()> {
        for field in 0..rows[0].len() {
            let values: Vec<&E> = rows.iter().filter_map(|row| row.get(field).copied()).collect();
            self.unify(types, &values)?;
        }
        Ok(())
    }

    /// Gives the placeholders among the operands of `e` the first types with which it binds.
    fn try_candidates(&mut self, types: &ParameterTypes, e: &E, operands: &[&E]) {
        let unknown = operands.iter().filter(|e| types.is_unknown(e));
        let unknown: Vec<&E> = unknown.take(TRIED_ARGUMENTS_MAX).copied().collect();
        if unknown.is_empty() {
            return;
        }
        let before = types.known.borrow().clone();

        if !types.preferred.is_empty() {
            unknown.iter().for_each(|operand| types.expect_default(operand));
            if self.expr(e).is_ok() {
                return;
            }
            types.known.borrow_mut().clone_from(&before);
        }

        for combination in 0..CANDIDATES.len().pow(unknown.len() as u32) {
            for (operand, nth) in unknown.iter().zip(0..) {
                let candidate = combination / CANDIDATES.len().pow(nth) % CANDIDATES.len();
                self.expect_parameter(operand, CANDIDATES[candidate].clone());
            }
            if self.expr(e).is_ok() {
                return;
            }
            types.known.borrow_mut().clone_from(&before);
        }
        // The caller then reports the error that text gives.
        unknown.into_iter().for_each(|e| self.expect_parameter(e, TEXT));
    }
}
