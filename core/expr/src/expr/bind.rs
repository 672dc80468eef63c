//! The binder: resolves column names, infers types, inserts implicit casts and folds constants.
//!
//! All type errors are reported here, so evaluation cannot raise one. `typed` has the coercion
//! rules.

use super::checked::Fallible;
use super::eval::{self, BoundNode, Role, Value, eval_case};
use super::functions::{self, Function};
use super::typed::{Args, BoundCall, TypedNode, coerce, constant, convert, name, node_as};
use super::{DEPTH_MAX, Expr, PROCTIME, PSEUDO, Scalar, json_number, lambda, udf};
use crate::chunk::Chunk;
use crate::headers;
use crate::types::{Schema, Type};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray};
use std::fmt;
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};

/// A type-checked expression that can be evaluated over chunks of one schema.
#[derive(Clone)]
pub struct Bound {
    node: BoundNode,
    ty: Type,
    text: Arc<str>,
}

impl Bound {
    pub fn new(expr: &Expr, schema: &Schema) -> Result<Bound> {
        crate::limits::check_cancelled()?;
        let typed = bind(expr, schema, 0)?;
        // An untyped null defaults to string.
        let typed = if typed.ty.is_none() { coerce(typed, &Type::String, expr)? } else { typed };
        Ok(Bound {
            node: typed.node,
            ty: typed.ty.unwrap_or(Type::String),
            text: expr.to_string().into(),
        })
    }
    /// Binds a predicate. Fails unless its type is bool.
    pub fn condition(expr: &Expr, schema: &Schema) -> Result<Bound> {
        let typed = bind(expr, schema, 0)?;
        if !matches!(typed.ty, None | Some(Type::Bool)) {
            return Err(Error::sql(
                SqlState::DatatypeMismatch,
                format!("the condition {expr} is {}, not bool", name(typed.ty.as_ref())),
            ));
        }
        let typed = coerce(typed, &Type::Bool, expr)?;
        Ok(Bound { node: typed.node, ty: Type::Bool, text: expr.to_string().into() })
    }
    pub fn ty(&self) -> &Type {
        &self.ty
    }
    /// The column index, if the expression is a plain column reference.
    pub fn column(&self) -> Option<usize> {
        if let BoundNode::Column(i) = self.node { Some(i) } else { None }
    }
    /// The value as a one-element array, if the expression is constant.
    pub fn constant(&self) -> Option<&ArrayRef> {
        self.node.constant()
    }
    /// Evaluates to one value per row.
    pub fn eval(&self, chunk: &Chunk) -> Result<ArrayRef> {
        self.value(chunk)?.into_array(chunk.len())
    }
    /// Like [`Self::eval`], but does not expand a scalar result.
    pub fn value(&self, chunk: &Chunk) -> Result<Value> {
        let v = eval::evaluate(&self.node, chunk)?;
        debug_assert_eq!(*v.array().data_type(), self.ty.arrow(), "an expression gives its type");
        debug_assert!(v.is_scalar() || v.array().len() == chunk.len(), "and a value per row");
        Ok(v)
    }
    /// Evaluates a predicate that was bound by [`Self::condition`]. The mask may contain nulls,
    /// which [`Chunk::filter`] treats as false.
    pub fn filter(&self, chunk: &Chunk) -> Result<BooleanArray> {
        if self.ty != Type::Bool {
            return Err(Error::sql(
                SqlState::DatatypeMismatch,
                format!("{self:?} is not a condition"),
            ));
        }
        Ok(self.eval(chunk)?.as_boolean().clone())
    }
}
impl fmt::Debug for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bound({}: {})", self.text, self.ty)
    }
}

fn bind(expr: &Expr, schema: &Schema, depth: usize) -> Result<TypedNode> {
    if depth > DEPTH_MAX {
        return Err(Error::sql(
            SqlState::StatementTooComplex,
            format!(
                "the expression is nested more than {DEPTH_MAX} deep; compute parts of it in an \
             earlier step"
            ),
        ));
    }

    match expr {
        Expr::Col(name) => column(name, schema),
        Expr::Lit(s) => Ok(constant(s)),
        Expr::Call { name, args } => match (name.as_str(), lambda::parameter(expr)) {
            (_, Some(parameter)) => column(&lambda::field_name(parameter), schema),
            (udf::CALL, _) => udf::bind(args, &|e| bind(e, schema, depth + 1)),
            (PROCTIME, _) => Err(Error::invalid_arg(
                "now() and proctime() are not available here: select the processing time in a SQL \
                 query over a stream, or use _timestamp for the row's event time",
            )),
            _ if let Some((operator, operands)) = functions::checked_call(expr)
                && name != functions::CHECK_FLOAT =>
            {
                let check = functions::find(name)?;
                let list = vec![call(functions::find(operator)?, operands, schema, depth)?];
                bind_function(check, Args { function: check.name, list, source: &[] })
            }
            _ => call(functions::find(name)?, args, schema, depth),
        },
        Expr::Case { when, otherwise } => {
            if when.is_empty() {
                return Err(Error::invalid_arg("a CASE needs at least one WHEN"));
            }

            let mut conditions = Vec::new();
            let mut values = Vec::new();
            let mut sources = Vec::new();
            for (condition, then) in when {
                let c = bind(condition, schema, depth + 1)?;
                if !matches!(c.ty, None | Some(Type::Bool)) {
                    return Err(Error::sql(
                        SqlState::DatatypeMismatch,
                        format!(
                            "the condition {condition} of a CASE is {}, not bool",
                            name(c.ty.as_ref())
                        ),
                    ));
                }
                conditions.push(coerce(c, &Type::Bool, condition)?);
                values.push(bind(then, schema, depth + 1)?);
                sources.push(then.clone());
            }

            let null = Expr::Lit(Scalar::Null);
            let last = otherwise.as_deref().unwrap_or(&null);
            values.push(bind(last, schema, depth + 1)?);
            sources.push(last.clone());
            Ok(bind_case(conditions, Args { function: "CASE", list: values, source: &sources })?)
        }
        Expr::Cast { expr: inner, to } => {
            let from = bind(inner, schema, depth + 1)?;
            convert(from, to).map_err(|e| e.reworded(format!("{expr}: {e}")))
        }
    }
}

fn column(name: &str, schema: &Schema) -> Result<TypedNode> {
    if let Some(i) = schema.index(name) {
        return Ok(TypedNode {
            node: BoundNode::Column(i),
            ty: Some(schema.fields()[i].ty.clone()),
        });
    }
    let node = match name {
        "_timestamp" => BoundNode::Time,
        "_topic" => BoundNode::Topic,
        "_partition" => BoundNode::Partition,
        "_offset" => BoundNode::Offset,
        headers::COLUMN => return Ok(TypedNode { node: BoundNode::Headers, ty: Some(Type::Json) }),
        _ => {
            schema.find(name)?;
            unreachable!("index found no such column")
        }
    };
    let ty = PSEUDO.into_iter().find(|(n, _)| *n == name).map(|(_, ty)| ty);
    Ok(TypedNode { node, ty })
}

fn call(f: &'static Function, source: &[Expr], schema: &Schema, depth: usize) -> Result<TypedNode> {
    if let [Expr::Call { name: inner, args }] = source
        && let [value] = &args[..]
        && functions::postgres::INVERSES.contains(&(f.name, inner))
    {
        return bind(value, schema, depth + 1);
    }

    let values = source.iter().take(lambda::position(f.name).unwrap_or(usize::MAX));
    let list = values.map(|a| bind(a, schema, depth + 1)).collect::<Result<Vec<_>>>()?;
    if source.len() < f.args.0 || source.len() > f.args.1 {
        let want = match f.args {
            (a, b) if a == b => format!("{a}"),
            (a, usize::MAX) => format!("at least {a}"),
            (a, b) => format!("{a} to {b}"),
        };
        return Err(Error::sql(
            SqlState::UndefinedFunction,
            format!("{} takes {want} arguments, not {}: {}", f.name, source.len(), f.doc),
        ));
    }
    if let lambdas @ [_, ..] = &source[list.len()..] {
        // Each level of lambdas multiplies the work, so few of them reach the depth limit.
        let body = |e: &Expr, schema: &Schema| bind(e, schema, depth + DEPTH_MAX / 6);
        return lambda::bind(f.name, list, lambdas, schema, &body);
    }
    if let Some(exact) = json_number::arithmetic(f.name, &list)? {
        return Ok(exact);
    }
    let mut args = Args { function: f.name, list, source };
    if UNIFYING.contains(&f.name) && json_number::is_common_type(&args.list) {
        json_number::widen(&mut args.list)?;
        return json_number::round(bind_function(f, args)?);
    }
    bind_function(f, args)
}

/// The functions that compare or choose among arguments of a common type.
const UNIFYING: [&str; 12] = [
    "=",
    "!=",
    "<",
    "<=",
    ">",
    ">=",
    "is_distinct",
    "in",
    "between",
    "coalesce",
    "greatest",
    "least",
];

fn bind_function(f: &'static Function, mut args: Args<'_>) -> Result<TypedNode> {
    if !f.deterministic {
        // A kernel with only constant arguments would run once for a whole batch.
        args.list.clear();
    }
    match (f.bind)(&mut args)? {
        BoundCall::Kernel(ty, mut kernel) => {
            if let Some(fallible) = Fallible::of(f.name) {
                let types = args.list.iter().map(|a| a.ty.clone().unwrap_or(Type::String));
                kernel = fallible.check(kernel, types.collect());
            }
            let role = match f.name {
                "and" | "or" => Role::ShortCircuit(f.name == "or"),
                "coalesce" => Role::Coalesce,
                functions::TRY => Role::Try,
                _ => Role::Plain,
            };
            node_as(role, args.list, ty, kernel, f.deterministic)
        }
        BoundCall::Case(conditions) => bind_case(conditions, args),
        BoundCall::Done(typed) => Ok(typed),
    }
}

/// `args` holds the THEN value of each condition, followed by the ELSE value.
fn bind_case(conditions: Vec<TypedNode>, mut args: Args<'_>) -> Result<TypedNode> {
    if json_number::is_common_type(&args.list) {
        json_number::widen(&mut args.list)?;
        return json_number::round(bind_case(conditions, args)?);
    }
    let all: Vec<usize> = (0..args.list.len()).collect();
    let ty = args.unify(&all)?;
    let mut values: Vec<BoundNode> = args.list.into_iter().map(|a| a.node).collect();
    let otherwise = values.pop().expect("there is a value more than conditions");
    let when: Vec<(BoundNode, BoundNode)> =
        conditions.into_iter().map(|c| c.node).zip(values).collect();
    let fixed = |n: &BoundNode| {
        if let BoundNode::Const(a) = n { Some(Value::Scalar(a.clone())) } else { None }
    };
    let folded = when
        .iter()
        .map(|(c, t)| Some((fixed(c)?, fixed(t)?)))
        .collect::<Option<Vec<_>>>()
        .zip(fixed(&otherwise));
    let node = match folded {
        Some((when, otherwise)) => BoundNode::Const(eval_case(when, otherwise, 1)?.array().clone()),
        None => BoundNode::Case { when, otherwise: Box::new(otherwise) },
    };
    Ok(TypedNode { node, ty: Some(ty) })
}
