//! Arrays, which count from 1 and have one dimension.

use super::super::literals::int;
use super::super::{Typed, literal, physical};
use super::coercion::{comparison_key, is_untyped};
use super::functions::Definition;
use super::functions::Parameter::{Any, Array, Int, More, Text};
use super::{constant_int, each, evaluate, kernel, list_of, mismatch, null};
use crate::Postgres;
use crate::plan::{arguments, is_volatile};
use arrow_array::Array as _;
use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Schema;
use wellhead_expr::chunk::Chunk;
use wellhead_expr::expr::{Bound, Expr, Scalar, call, lit};
use wellhead_expr::failures::FailureScope;
use wellhead_expr::logical::SqlType;
use wellhead_expr::types::integers;

/// A longer list of constants is converted as a whole.
pub(crate) const SHORT_LIST_MAX: usize = 256;

pub(super) const DEFINITIONS: &[Definition] = &[
    (&["_generate_series"], &[Int, Int], |_, a| physical::call("generate_series", a)),
    (&["_generate_series"], &[Int, Int, Int], |_, a| physical::call("generate_series", a)),
    (&["array_length", "array_upper"], &[Array, Int], |_, a| length(a)),
    (&["array_length", "cardinality"], &[Array], |_, a| physical::call("cardinality", a)),
    (&["cardinality"], &[Any], |_, a| super::super::call("cardinality", a)),
    (&["array_lower"], &[Array, Int], |_, a| {
        let length = length(a)?.expr;
        Ok(kernel("div", [length.clone(), length], SqlType::Int))
    }),
    (&["array_append"], &[Any, Any], |pg, a| physical::call("array_append", with_element(pg, a)?)),
    (&["array_prepend"], &[Any, Any], |pg, mut a| {
        a.reverse();
        physical::call("array_prepend", with_element(pg, a)?.into_iter().rev().collect())
    }),
    (&["array_position"], &[Array, Any], |pg, a| position(pg, with_element(pg, a)?)),
    (&["array_positions"], &[Array, Any], |pg, a| {
        let [list, value] = pair(with_element(pg, a)?);
        let length = physical::call("cardinality", vec![list.clone()])?;
        let all = physical::call("generate_series", vec![int(1), length])?;
        let differs = each(all.clone(), &|at| {
            pg.compare("is_distinct", vec![pg.subscript(list.clone(), at)?, value.clone()])
                .and_then(|differs| physical::call("not", vec![differs]))
        })?;
        Ok(Typed::new(with_lambda("array_filter", differs.expr), all.ty))
    }),
    (&["array_fill"], &[Any, Any, More], |pg, a| {
        let has_bounds = a.len() > 2;
        let [value, dimensions] = pair(a);
        if has_bounds || !matches!(arguments(&dimensions.expr, "make_array"), Some([_])) {
            let why = "the dimensions of array_fill must be written as ARRAY[length]";
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        let all = pg.call("_generate_series", vec![int(1), pg.subscript(dimensions, int(1))?])?;
        each(all, &|_| Ok(value.clone()))
    }),
    (&["array_remove"], &[Array, Any], |pg, a| {
        let [list, value] = pair(with_element(pg, a)?);
        let kept =
            each(list.clone(), &|element| pg.compare("is_distinct", vec![element, value.clone()]))?;
        Ok(Typed::new(with_lambda("array_filter", kept.expr), list.ty))
    }),
    (&["array_replace"], &[Array, Any, Any], |pg, mut a| {
        let (new, [list, old]) = (a.remove(2), pair(with_element(pg, a)?));
        each(list, &|element| {
            let differs = pg.compare("is_distinct", vec![element.clone(), old.clone()])?;
            pg.case(vec![(differs, element)], Some(new.clone()))
        })
    }),
    (&["array_cat"], &[Any, Any], |pg, a| physical::call("array_concat", alike(pg, a)?)),
    (&["array_to_string"], &[Array, Text], join),
    (&["array_to_string"], &[Array, Text, Text], join),
    (&["@>"], &[Array, Any], contains),
    (&["@>"], &[Any, Array], contains),
    (&["&&"], &[Any, Any], |pg, a| {
        let [a, b] = pair(alike(pg, a)?);
        unless_null(a.clone(), Typed::new(with_lambda("any_match", found_in(a, b)?), SqlType::Bool))
    }),
];

fn pair(mut args: Vec<Typed>) -> [Typed; 2] {
    [args.remove(0), args.remove(0)]
}

/// An empty array has no dimensions, and so no length.
fn length(mut args: Vec<Typed>) -> Result<Typed> {
    if constant_int(&args.remove(1).expr) != Some(1) {
        return Err(Error::sql(
            SqlState::FeatureNotSupported,
            "the dimension of an array must be the constant 1",
        ));
    }
    physical::call("nullif", vec![physical::call("array_length", args)?, int(0)])
}

/// Gives two arrays one type.
fn alike(pg: &Postgres, args: Vec<Typed>) -> Result<Vec<Typed>> {
    let ty = pg.common_type(&args)?;
    if !matches!(ty, SqlType::List(_)) {
        return Err(mismatch(&args[0], "an array"));
    }
    args.into_iter().map(|list| pg.convert(list, &ty)).collect()
}

/// Gives an array and a value one element type.
fn with_element(pg: &Postgres, args: Vec<Typed>) -> Result<Vec<Typed>> {
    let [list, value] = pair(args);
    let ty = match &list.ty {
        SqlType::List(of) => pg.common_type(&[
            Typed::new(wellhead_expr::expr::col("element"), (**of).clone()),
            value.clone(),
        ])?,
        _ if is_untyped(&list) => value.ty.clone(),
        _ => return Err(mismatch(&list, "an array")),
    };
    Ok(vec![pg.convert(list, &list_of(ty.clone()))?, pg.convert(value, &ty)?])
}

/// Applies the lambda of a result of [`each`] with another function.
fn with_lambda(function: &str, transform: Expr) -> Expr {
    let Expr::Call { args, .. } = transform else {
        unreachable!("a predicate changes each element")
    };
    call(function, args)
}

/// A null element is found too.
fn position(pg: &Postgres, args: Vec<Typed>) -> Result<Typed> {
    let [list, value] = pair(args);
    let differs = each(list, &|element| pg.compare("is_distinct", vec![element, value.clone()]))?;
    Ok(kernel("array_position", [differs.expr, lit(false)], SqlType::Int))
}

/// For each element of `wanted`, whether `list` has it.
fn found_in(list: Typed, wanted: Typed) -> Result<Expr> {
    let has = |element: Typed| {
        let found = call("list_contains", [list.expr.clone(), element.expr]);
        Ok(kernel("coalesce", [found, lit(false)], SqlType::Bool))
    };
    Ok(each(wanted, &has)?.expr)
}

fn unless_null(list: Typed, result: Typed) -> Result<Typed> {
    super::super::case(vec![(physical::call("is_not_null", vec![list])?, result)], None)
}

fn contains(pg: &Postgres, args: Vec<Typed>) -> Result<Typed> {
    let [list, wanted] = pair(alike(pg, args)?);
    let all = with_lambda("all_match", found_in(list.clone(), wanted)?);
    unless_null(list, Typed::new(all, SqlType::Bool))
}

fn join(pg: &Postgres, mut args: Vec<Typed>) -> Result<Typed> {
    args[0] = each(args[0].clone(), &|element| pg.output(element))?;
    // A null replacement omits the null elements.
    if args.get(2).is_some_and(|text| !matches!(evaluate(&text.expr), Some(Some(_)))) {
        let replacement = args.remove(2);
        let replaced = |element| physical::call("coalesce", vec![element, replacement.clone()]);
        args[0] = each(args[0].clone(), &replaced)?;
    }
    physical::call("array_to_string", args)
}

/// The value of a constant list, also behind the lambdas of its casts, which are never folded.
fn constant_list(list: &Expr) -> Option<ArrayRef> {
    let mut source = list;
    while let Some([inner, _]) = arguments(source, "array_transform") {
        source = inner;
    }
    // A long text is not folded either, since its array is larger.
    if let Some([text]) = arguments(source, "_pg_array") {
        source = text;
    }
    if !physical::is_constant(source) || !list.columns().is_empty() || is_volatile(list) {
        return None;
    }

    let schema = Schema::new(Vec::new(), 0).ok()?;
    Bound::new(list, &schema).ok()?.eval(&Chunk::new(schema, Vec::new(), vec![0])).ok()
}

impl Postgres {
    /// `a || b`, of texts, arrays, JSON or bytes.
    pub(super) fn concatenate(&self, a: Typed, b: Typed) -> Result<Typed> {
        let is_array = |value: &Typed| matches!(value.ty, SqlType::List(_));
        let both = |ty: SqlType| {
            [&a, &b].iter().all(|v| v.ty == ty || is_untyped(v))
                && [&a, &b].iter().any(|v| v.ty == ty)
        };
        let is_container = |value: &Typed| value.text().is_some_and(|t| t.starts_with(['{', '[']));
        let function = match (is_array(&a), is_array(&b)) {
            (true, false) if !is_untyped(&b) => "array_append",
            (false, true) if !is_untyped(&a) => "array_prepend",
            (true, _) | (_, true) => "array_cat",
            _ if a.ty.is_json() && b.ty.is_json() || both(SqlType::Json) => "jsonb_concat",
            // PostgreSQL would join two texts, of which the result is never JSON.
            _ if both(SqlType::PgJson) && [&a, &b].into_iter().any(is_container) => "jsonb_concat",
            _ if both(SqlType::Bytes) => {
                let hex = |bytes| Ok(call("hex", [self.convert(bytes, &SqlType::Bytes)?.expr]));
                let digits: Result<Vec<_>> = [a, b].into_iter().map(hex).collect();
                return Ok(kernel("unhex", [call("||", digits?)], SqlType::Bytes));
            }
            _ => {
                return Ok(kernel("||", [self.text(a)?.expr, self.text(b)?.expr], SqlType::String));
            }
        };
        self.call(function, vec![a, b])
    }

    /// `operand IN` the elements of a long constant array of its type, or of texts. They are
    /// converted together, which is much faster than one by one. None for any other array.
    pub fn is_in_long_list(&self, operand: &Typed, list: &Typed) -> Result<Option<Typed>> {
        use SqlType::{Date, Numeric, PgTimestamp, PgTimestampTz, PgUuid};
        let own = list_of(operand.ty.clone());
        if !matches!(operand.ty, Date | Numeric | PgTimestamp | PgTimestampTz | PgUuid)
            || list.ty != own && list.ty != list_of(SqlType::String)
        {
            return Ok(None);
        }

        let keys = each(self.convert(list.clone(), &own)?, &|value| Ok(comparison_key(value)))?;
        let failures = FailureScope::enter();
        let Some(keys) = constant_list(&keys.expr) else { return Ok(None) };
        if keys.is_null(0) || !failures.take().is_empty() {
            return Ok(None);
        }
        let keys = keys.as_list::<i32>().value(0);
        if keys.len() <= SHORT_LIST_MAX {
            return Ok(None);
        }

        let operand = comparison_key(operand.clone());
        let key = |at: usize| match operand.ty {
            _ if keys.is_null(at) => Scalar::Null,
            SqlType::String => keys.as_string::<i32>().value(at).into(),
            SqlType::Bytes => Scalar::Bytes(keys.as_binary::<i32>().value(at).to_vec()),
            SqlType::Int => Scalar::Int(integers::values(&keys)[at]),
            _ => Scalar::Timestamp(integers::values(&keys)[at]),
        };
        let args = [operand.expr.clone()].into_iter().chain((0..keys.len()).map(key).map(lit));
        Ok(Some(Typed::new(call("in", args), SqlType::Bool)))
    }

    /// The elements of a constant array. None for any other value, for nested elements, and if one
    /// fails, which the statement's run must report.
    pub fn elements(&self, list: &Typed) -> Result<Option<Vec<Typed>>> {
        let SqlType::List(of) = &list.ty else { return Ok(None) };
        if of.physical().is_nested() || of.is_json() || **of == SqlType::Null {
            return Ok(None);
        }
        let is_plain = of.is_integer() || matches!(**of, SqlType::String | SqlType::PgUuid);
        let list = if is_plain { list.clone() } else { each(list.clone(), &|e| self.text(e))? };
        let failures = FailureScope::enter();
        let Some(values) = constant_list(&list.expr) else { return Ok(None) };
        if values.is_null(0) || !failures.take().is_empty() {
            return Ok(None);
        }

        let values = values.as_list::<i32>().value(0);
        let element = |at: usize| {
            let value = match values.as_primitive_opt::<Int64Type>() {
                _ if values.is_null(at) => return Ok(null(of)),
                Some(ints) => lit(ints.value(at)),
                None => lit(values.as_string::<i32>().value(at)),
            };
            if is_plain {
                Ok(Typed::new(value, (**of).clone()))
            } else {
                self.convert(Typed::new(value, SqlType::String), of)
            }
        };
        (0..values.len()).map(element).collect::<Result<_>>().map(Some)
    }

    /// `value[index]`.
    pub fn subscript(&self, value: Typed, index: Typed) -> Result<Typed> {
        match (&value.ty, index.text()) {
            (SqlType::List(_), _) => {
                let index =
                    kernel("_pg_index", [self.convert(index, &SqlType::Int)?.expr], SqlType::Int);
                physical::call("list_get", vec![value, index])
            }
            (SqlType::Json | SqlType::PgJson, _) => {
                let path = kernel("make_array", [self.text(index)?.expr], list_of(SqlType::String));
                self.call("#>", vec![value, path])
            }
            (SqlType::Struct(_), Some(member)) => {
                let path = format!("$[\"{}\"]", member.replace('"', "\"\""));
                physical::call("json_get", vec![value, literal(path.into())])
            }
            (SqlType::Map(..), _) => physical::call("list_get", vec![value, index]),
            _ => Err(mismatch(&value, "an array")),
        }
    }

    /// `list[first:last]`.
    pub fn slice(&self, list: Typed, first: Option<Typed>, last: Option<Typed>) -> Result<Typed> {
        if !matches!(list.ty, SqlType::List(_) | SqlType::Null) {
            return Err(mismatch(&list, "an array"));
        }

        let mut args = vec![list];
        for (bound, default, least) in [(first, 1, 1), (last, i64::from(i32::MAX), 0)] {
            let bound = self.convert(bound.unwrap_or(int(default)), &SqlType::Int)?;
            args.push(kernel("_pg_at_least", [bound.expr, lit(least)], SqlType::Int));
        }
        physical::call("array_slice", args)
    }
}
