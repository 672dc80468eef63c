//! Typed expression nodes and implicit type coercion, shared by the binder and the functions.
//!
//! These are the only implicit coercions between operands:
//!
//! - Null takes any type.
//! - An int combined with a float becomes a float.
//! - JSON takes the other operand's type, or float if that is numeric (see `json_number`).
//! - A string literal is parsed as the other operand's type.
//! - An int literal combined with a timestamp is epoch milliseconds.
//! - An int or a fractional literal combined with a decimal becomes an exact decimal.
//! - A decimal combined with a float column becomes a float.
//! - Numbers inside lists, maps and structs are widened in the same way, and a constant list
//!   without values, such as `[]`, takes any list type.

use super::eval::{BoundNode, Kernel, Role, Value, apply, data_bytes};
use super::{Expr, Scalar, cast, json_number};
use crate::decimal::{DIGITS_MAX, Decimal};
use crate::failures::FailureScope;
use crate::types::{Field, Type, nearest};
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array,
    StringArray, TimestampMillisecondArray, new_null_array,
};
use std::fmt;
use std::sync::Arc;
use wellhead_base::error::Cause;
use wellhead_base::{Error, Result, SqlState};

/// Keeps the memory of a bound expression proportional to its text.
const FOLDING_GROWTH_BYTES_MAX: usize = 4096;

/// A bound node and its type. `None` is an untyped null.
#[derive(Clone)]
pub(crate) struct TypedNode {
    pub node: BoundNode,
    pub ty: Option<Type>,
}
impl TypedNode {
    pub fn constant(&self) -> Option<&ArrayRef> {
        self.node.constant()
    }
    /// Whether this is a constant list whose element type is only the default for nulls.
    fn is_untyped_list(&self) -> bool {
        let values = self.constant().and_then(|c| c.as_list_opt::<i32>()).map(|list| list.values());
        values.is_some_and(|v| v.as_string_opt::<i32>().is_some() && v.null_count() == v.len())
    }
    fn constant_of(&self, ty: &Type) -> bool {
        self.constant().is_some() && self.ty.as_ref() == Some(ty)
    }
}

pub(super) fn name(ty: Option<&Type>) -> String {
    ty.map_or_else(|| "null".to_owned(), Type::to_string)
}

pub(crate) fn constant(s: &Scalar) -> TypedNode {
    let (array, ty): (ArrayRef, _) = match s {
        Scalar::Null => {
            return TypedNode {
                node: BoundNode::Const(new_null_array(&Type::String.arrow(), 1)),
                ty: None,
            };
        }
        Scalar::Bool(b) => (Arc::new(BooleanArray::from(vec![*b])), Type::Bool),
        Scalar::Int(i) => (Arc::new(Int64Array::from(vec![*i])), Type::Int),
        Scalar::Float(x) => (Arc::new(Float64Array::from(vec![*x])), Type::Float),
        Scalar::Decimal(d) => {
            let ty = Type::Decimal { precision: d.precision(), scale: d.scale() };
            (Arc::new(Decimal128Array::from(vec![d.units()]).with_data_type(ty.arrow())), ty)
        }
        Scalar::String(s) => (Arc::new(StringArray::from(vec![s.as_str()])), Type::String),
        Scalar::Bytes(b) => (Arc::new(BinaryArray::from(vec![b.as_slice()])), Type::Bytes),
        Scalar::Timestamp(t) => {
            (Arc::new(TimestampMillisecondArray::from(vec![*t])), Type::Timestamp)
        }
    };
    TypedNode { node: BoundNode::Const(array), ty: Some(ty) }
}

/// Builds a call node, and folds it if all arguments are constant.
pub(super) fn node(
    list: Vec<TypedNode>,
    ty: Type,
    kernel: Kernel,
    deterministic: bool,
) -> Result<TypedNode> {
    node_as(Role::Plain, list, ty, kernel, deterministic)
}

pub(super) fn node_as(
    role: Role,
    list: Vec<TypedNode>,
    ty: Type,
    kernel: Kernel,
    deterministic: bool,
) -> Result<TypedNode> {
    let args: Vec<BoundNode> = list.into_iter().map(|a| a.node).collect();
    let folded = if deterministic { fold(role, &args, &kernel)? } else { None };
    Ok(TypedNode { node: folded.unwrap_or(BoundNode::Call { args, kernel, role }), ty: Some(ty) })
}

fn fold(role: Role, args: &[BoundNode], kernel: &Kernel) -> Result<Option<BoundNode>> {
    let fixed: Vec<_> =
        args.iter().filter_map(|a| a.constant().cloned().map(Value::Scalar)).collect();
    if args.is_empty() || fixed.len() < args.len() {
        return Ok(None);
    }
    let given: usize = fixed.iter().map(|c| data_bytes(c.array(), 0..1)).sum();
    crate::limits::reset_work();
    let scope = FailureScope::enter();
    let folded = apply(kernel, fixed, 1)?.array().clone();
    let inherited = args.iter().find_map(|a| match a {
        BoundNode::Failed(_, failure) => Some(failure.clone()),
        _ => None,
    });
    let failure = inherited.or_else(|| scope.take().iter().next().cloned().map(Arc::new));
    Ok(match (failure, role) {
        _ if data_bytes(&folded, 0..1) > given + FOLDING_GROWTH_BYTES_MAX => None,
        (None, _) | (_, Role::Try) => Some(BoundNode::Const(folded)),
        (Some(failure), Role::Plain | Role::Coalesce) => Some(BoundNode::Failed(folded, failure)),
        // Evaluation decides whether the failure matters.
        (Some(_), _) => None,
    })
}

/// An explicit cast.
pub(crate) fn convert(from: TypedNode, to: &Type) -> Result<TypedNode> {
    if let (Some(exact), Type::Int | Type::Decimal { .. }) = (json_number::unrounded(&from), to) {
        let exact = TypedNode { node: exact.clone(), ty: Some(json_number::CARRIER) };
        return node(vec![exact], to.clone(), json_number::cast_kernel(to)?, true);
    }
    match &from.ty {
        None => Ok(TypedNode {
            node: BoundNode::Const(new_null_array(&to.arrow(), 1)),
            ty: Some(to.clone()),
        }),
        Some(ty) if ty == to => Ok(from),
        Some(ty) => {
            let kernel = cast::kernel(ty, to)?;
            node(vec![from], to.clone(), kernel, true)
        }
    }
}

/// An implicit cast, by the rules in the module documentation.
pub(super) fn coerce(from: TypedNode, to: &Type, source: &Expr) -> Result<TypedNode> {
    let Some(ty) = &from.ty else { return convert(from, to) };
    let allowed = match (ty, to) {
        (a, b) if a == b => return Ok(from),
        (Type::Int | Type::Decimal { .. }, Type::Float)
        | (Type::Json, Type::Bool | Type::Int | Type::Float | Type::String | Type::Timestamp)
        | (Type::String, Type::Bytes) => true,
        (Type::Int | Type::Decimal { .. }, Type::Decimal { .. }) => ty.fits(to),
        (Type::Int, Type::Timestamp) | (Type::String, _) => from.constant().is_some(),
        (_, Type::List(_)) if from.is_untyped_list() => true,
        _ => ty.is_nested() && supertype(to, ty).as_ref() == Some(to),
    };
    if !allowed {
        return Err(Error::sql(
            SqlState::UndefinedFunction,
            format!(
                "{source} is {ty}, but {to} is required: write CAST({source} AS {to}) to convert it"
            ),
        ));
    }
    let was_null = from.constant().is_some_and(|c| c.is_null(0));
    let text = from
        .constant()
        .filter(|_| *ty == Type::String && !was_null)
        .map(|c| c.as_string::<i32>().value(0).to_owned());
    let typed = convert(from, to)?;
    if let Some(text) = text
        && typed.constant().is_some_and(|c| c.is_null(0))
    {
        return Err(Error::sql(
            SqlState::InvalidTextRepresentation,
            format!("'{text}' is not a {to}"),
        ));
    }
    Ok(typed)
}

/// The narrowest type that holds both, if they differ only in their numeric types.
pub(super) fn supertype(a: &Type, b: &Type) -> Option<Type> {
    Some(match (a, b) {
        _ if a == b => a.clone(),
        (Type::List(a), Type::List(b)) => Type::List(Box::new(supertype(a, b)?)),
        (Type::Map(key, a), Type::Map(other, b)) if key == other => {
            Type::Map(key.clone(), Box::new(supertype(a, b)?))
        }
        (Type::Struct(a), Type::Struct(b)) if a.len() == b.len() => {
            let field = |f: &Field| {
                let other = b.iter().find(|other| other.name == f.name)?;
                Some(Field::new(&f.name, supertype(&f.ty, &other.ty)?))
            };
            Type::Struct(a.iter().map(field).collect::<Option<_>>()?)
        }
        _ if !a.numeric() || !b.numeric() => return None,
        (Type::Float, _) | (_, Type::Float) => Type::Float,
        _ => {
            let (before, behind) = common_digits(a, b);
            Type::decimal(before + behind, behind).ok()?
        }
    })
}

/// The digits before and after the point that hold two int or decimal types.
fn common_digits(a: &Type, b: &Type) -> (u8, u8) {
    let [a, b] = [a, b].map(|ty| match ty {
        Type::Decimal { precision, scale } => (precision - scale, *scale),
        _ => (20, 0),
    });
    (a.0.max(b.0), a.1.max(b.1))
}

/// The result of binding a function call.
pub(crate) enum BoundCall {
    Kernel(Type, Kernel),
    /// The conditions of a CASE. The remaining arguments are its THEN and ELSE values.
    Case(Vec<TypedNode>),
    Done(TypedNode),
}

/// The arguments of a call during binding.
pub(crate) struct Args<'a> {
    pub function: &'static str,
    pub list: Vec<TypedNode>,
    pub source: &'a [Expr],
}
impl Args<'_> {
    pub fn len(&self) -> usize {
        self.list.len()
    }
    pub fn ty(&self, i: usize) -> Option<&Type> {
        self.list[i].ty.as_ref()
    }
    pub fn error(&self, what: impl fmt::Display) -> Error {
        Error::invalid_arg(format!("{}: {what}", self.function)).with_cause(Cause::InvalidArguments)
    }
    /// "argument 2 (price, int)", for messages.
    pub fn describe(&self, i: usize) -> String {
        match self.source.get(i) {
            Some(e) => format!("argument {} ({e}: {})", i + 1, name(self.list[i].ty.as_ref())),
            None => format!("argument {} ({})", i + 1, name(self.list[i].ty.as_ref())),
        }
    }
    /// Converts an argument implicitly.
    pub fn coerce(&mut self, i: usize, ty: &Type) -> Result<()> {
        let source = self.source.get(i).cloned().unwrap_or(Expr::Lit(Scalar::Null));
        let typed =
            coerce(self.list[i].clone(), ty, &source).map_err(|e| self.error(e.message()))?;
        self.list[i] = typed;
        Ok(())
    }
    /// Converts an argument by an explicit cast.
    pub fn cast(&mut self, i: usize, ty: &Type) -> Result<()> {
        let typed = convert(self.list[i].clone(), ty).map_err(|e| self.error(e.message()))?;
        self.list[i] = typed;
        Ok(())
    }
    /// Coerces an argument to int or float. Decimal, JSON and null become float.
    pub fn coerce_number(&mut self, i: usize) -> Result<Type> {
        match self.ty(i) {
            Some(t @ (Type::Int | Type::Float)) => Ok(t.clone()),
            None | Some(Type::Json | Type::Decimal { .. }) => {
                self.coerce(i, &Type::Float).map(|()| Type::Float)
            }
            Some(_) => Err(self.error(format!("{} is not a number", self.describe(i)))),
        }
    }
    /// Coerces the given arguments to a common type, and returns it.
    pub fn unify(&mut self, of: &[usize]) -> Result<Type> {
        let exact = |i: &usize| matches!(self.ty(*i), Some(Type::Decimal { .. }));
        if of.iter().any(exact) {
            of.iter().for_each(|i| self.literal_to_decimal(*i));
        }
        let ty = self.common_type(of)?.unwrap_or(Type::String);
        let has_int = of.iter().any(|i| self.ty(*i) == Some(&Type::Int));
        for i in of {
            if has_int && ty == Type::Float && self.ty(*i) == Some(&Type::Json) {
                json_number::widen(&mut self.list[*i..=*i])?;
                self.list[*i] = json_number::round(self.list[*i].clone())?;
            }
            self.coerce(*i, &ty)?;
        }
        Ok(ty)
    }
    /// Converts a numeric literal to an exact decimal. Other arguments, and doubles with more than
    /// 15 digits, are unchanged.
    pub fn literal_to_decimal(&mut self, i: usize) {
        let Some(c) = self.list[i].constant().filter(|c| c.is_valid(0)) else { return };
        let exact = match self.ty(i) {
            Some(Type::Int) => Decimal::new(c.as_primitive::<Int64Type>().value(0).into(), 0),
            Some(Type::Float) => {
                Decimal::from_exact_float(c.as_primitive::<Float64Type>().value(0))
            }
            Some(Type::String) => Decimal::parse(c.as_string::<i32>().value(0)),
            _ => return,
        };
        if let Some(d) = exact {
            self.list[i] = constant(&Scalar::Decimal(d));
        }
    }
    fn common_type(&self, of: &[usize]) -> Result<Option<Type>> {
        let is = |i: usize, ty: &Type| self.ty(i) == Some(ty);
        let any = |f: &dyn Fn(usize) -> bool| of.iter().any(|i| f(*i));
        // Operands that adapt to the others do not influence the common type.
        let others = any(&|i| self.ty(i).is_some() && !is(i, &Type::String));
        let times = any(&|i| is(i, &Type::Timestamp));
        let lists =
            any(&|i| matches!(self.ty(i), Some(Type::List(_))) && !self.list[i].is_untyped_list());
        let yields = |i: usize| {
            (lists && self.list[i].is_untyped_list())
                || (others && self.list[i].constant_of(&Type::String))
                || (times && self.list[i].constant_of(&Type::Int))
                || is(i, &Type::Json)
        };

        let mut found: Option<(usize, Type)> = None;
        for i in of.iter().copied().filter(|i| !yields(*i)) {
            let Some(ty) = self.ty(i) else { continue };
            found = Some(match found {
                None => (i, ty.clone()),
                Some((j, t)) if t == *ty => (j, t),
                Some((j, t))
                    if t == Type::Float && ty.numeric() || t.numeric() && *ty == Type::Float =>
                {
                    (j, Type::Float)
                }
                Some((j, t)) if t.numeric() && ty.numeric() => (j, self.wider(&t, ty, j, i)?),
                Some((j, t))
                    if matches!(
                        (&t, ty),
                        (Type::String, Type::Bytes) | (Type::Bytes, Type::String)
                    ) =>
                {
                    (j, Type::Bytes)
                }
                Some((j, t)) => {
                    if let Some(wider) = supertype(&t, ty) {
                        found = Some((j, wider));
                        continue;
                    }
                    return Err(self.error(format!(
                        "{} and {} have no type in common; cast one of them",
                        self.describe(j),
                        self.describe(i)
                    )));
                }
            });
        }

        if !any(&|i| is(i, &Type::Json)) {
            return Ok(found.map(|(_, t)| t));
        }
        Ok(Some(match found {
            // A number in JSON may have a fraction, and any number of digits.
            Some((_, Type::Int | Type::Decimal { .. })) => Type::Float,
            Some((_, t)) => t,
            None if any(&|i| self.list[i].constant_of(&Type::String)) => Type::String,
            None => Type::Json,
        }))
    }
    /// The narrowest decimal type that holds both types, at least one of which is a decimal.
    fn wider(&self, a: &Type, b: &Type, i: usize, j: usize) -> Result<Type> {
        let (before, behind) = common_digits(a, b);
        if before + behind > DIGITS_MAX {
            // For example an int and a literal with 20 decimal places. A double is precise enough,
            // and released programs use one.
            if [i, j].iter().any(|i| self.list[*i].constant().is_some()) {
                return Ok(Type::Float);
            }
            return Err(self.error(format!(
                "{} and {} have no type in common: it would need {} digits, and the maximum \
                 is {DIGITS_MAX}; cast one of them",
                self.describe(i),
                self.describe(j),
                before + behind
            )));
        }
        Type::decimal(before + behind, behind)
    }
    /// The value of a non-null constant string argument.
    pub fn constant_text(&self, i: usize) -> Option<&str> {
        let a = self.list[i].constant()?;
        let s = a.as_string_opt::<i32>()?;
        s.is_valid(0).then(|| s.value(0))
    }
    /// Matches a constant argument against `known`, ignoring case and a plural `s`.
    pub fn constant_word(&self, i: usize, what: &str, known: &[&str]) -> Result<String> {
        let Some(text) = self.constant_text(i) else {
            return Err(self.error(format!("{} must be a constant: {what}", self.describe(i))));
        };
        let word = text.trim().to_ascii_lowercase();
        if known.contains(&word.as_str())
            || word.strip_suffix('s').is_some_and(|w| known.contains(&w))
        {
            return Ok(word
                .strip_suffix('s')
                .filter(|w| known.contains(w))
                .unwrap_or(&word)
                .to_owned());
        }
        let near = nearest(&word, known).map_or_default(|n| format!("; did you mean '{n}'?"));
        Err(self.error(format!("'{text}' is not {what}: one of {}{near}", known.join(", "))))
    }
}
