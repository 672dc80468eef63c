//! Higher-order functions over lists and maps.
//!
//! A plan carries `(k, v) -> body` as `_lambda('k', 'v', body)`, and a parameter as
//! `_parameter('k')`, so code that resolves or renames columns needs no knowledge of lambdas. The
//! body is bound against a schema of the parameters and the columns that it captures, and is
//! evaluated over the elements of many rows at once.

use super::eval::{self, BoundNode, Kernel, Value, take};
use super::typed::{TypedNode, coerce, convert, name, node, supertype};
use super::{Expr, Scalar, col};
use crate::chunk::{Chunk, kernel as arrow_error};
use crate::types::{Field, Schema, Type, nested};
use crate::{failures, limits};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray, new_empty_array};
use arrow_buffer::{NullBuffer, OffsetBuffer};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Error, Result};

pub const LAMBDA: &str = "_lambda";
pub const PARAMETER: &str = "_parameter";
/// Captured values are copied for each element, so only this many are evaluated at a time.
const BLOCK_ELEMENTS: usize = 1024;
/// The work of preparing a block, as a number of bytes.
const BLOCK_WORK: usize = 512;

/// The position of the first lambda among a function's arguments, if it takes one.
pub fn position(function: &str) -> Option<usize> {
    match function {
        "array_transform" | "array_filter" | "transform_keys" | "any_match" | "all_match" => {
            Some(1)
        }
        "array_reduce" => Some(2),
        _ => None,
    }
}

/// Splits a lambda into its parameters and its body.
pub(super) fn parts(e: &Expr) -> Option<(Vec<&str>, &Expr)> {
    let Expr::Call { name, args } = e else { return None };
    let (body, parameters) = args.split_last().filter(|_| name == LAMBDA)?;
    Some((parameters.iter().map(text).collect::<Option<_>>()?, body))
}

/// The name of the parameter that `e` refers to.
pub(super) fn parameter(e: &Expr) -> Option<&str> {
    match e {
        Expr::Call { name, args } if name == PARAMETER && args.len() == 1 => text(&args[0]),
        _ => None,
    }
}

/// A parameter's field in the schema of a body.
pub(super) fn field_name(parameter: &str) -> String {
    format!("{PARAMETER}({parameter})")
}

fn text(e: &Expr) -> Option<&str> {
    if let Expr::Lit(Scalar::String(s)) = e { Some(s) } else { None }
}

type Bind<'a> = &'a dyn Fn(&Expr, &Schema) -> Result<TypedNode>;

/// Binds a call. `values` are the arguments before the lambdas.
pub(super) fn bind(
    function: &'static str,
    values: Vec<TypedNode>,
    lambdas: &[Expr],
    schema: &Schema,
    bind: Bind<'_>,
) -> Result<TypedNode> {
    let mut call = Binder { function, args: values, schema, bind };
    let types = match call.args[0].ty.clone() {
        Some(Type::Map(key, value)) => vec![*key, *value],
        _ if function == "transform_keys" || lambdas.len() > 1 => {
            return Err(call.error("only a map has keys to transform"));
        }
        Some(Type::List(of)) => vec![*of],
        other => {
            let ty = name(other.as_ref());
            return Err(call.error(&format!("the first argument is {ty}, not a list or a map")));
        }
    };
    let (ty, kernel) = match function {
        "array_reduce" => call.reduce(&lambdas[0], &types)?,
        "array_filter" => call.filter(&lambdas[0], &types)?,
        "any_match" | "all_match" => call.quantifier(&lambdas[0], &types)?,
        _ => call.transform(lambdas, &types)?,
    };
    // Not folded, because the body may call a user-defined function.
    node(call.args, ty, kernel, false)
}

struct Binder<'a> {
    function: &'static str,
    /// The kernel's arguments: the values, then what the lambdas capture.
    args: Vec<TypedNode>,
    schema: &'a Schema,
    bind: Bind<'a>,
}

impl Binder<'_> {
    fn error(&self, why: &str) -> Error {
        Error::invalid_arg(format!("{}: {why}", self.function))
    }

    fn lambda(&mut self, e: &Expr, types: &[Type], returns: Option<&Type>) -> Result<Lambda> {
        let Some((names, body)) = parts(e).filter(|(names, _)| names.len() == types.len()) else {
            let example = ["x", "y", "z"][..types.len()].join(", ");
            return Err(self.error(&format!("expected a lambda ({example}) -> ..., not {e}")));
        };
        let mut fields: Vec<Field> =
            names.iter().zip(types).map(|(n, ty)| Field::new(field_name(n), ty.clone())).collect();
        let mut captured: BTreeSet<_> = body.columns().into_iter().map(str::to_owned).collect();
        body.walk(&mut |part| {
            let outer = parameter(part).filter(|p| !names.contains(p)).map(field_name);
            captured.extend(outer.filter(|field| self.schema.index(field).is_some()));
        });
        let captures = self.args.len()..self.args.len() + captured.len();
        for name in captured {
            let column = (self.bind)(&col(&name), self.schema)?;
            fields.push(Field::new(name, column.ty.clone().expect("a column has a type")));
            self.args.push(column);
        }
        let schema = Schema::new(fields, 0).map_err(|_| self.error("parameters must differ"))?;
        let typed = (self.bind)(body, &schema)?;
        let ty = returns.or(typed.ty.as_ref()).cloned().unwrap_or(Type::String);
        let typed = match (&typed.ty, &ty) {
            // A decimal accumulator would gain a digit at each step.
            (Some(Type::Decimal { .. }), Type::Decimal { .. }) => convert(typed, &ty)?,
            _ => coerce(typed, &ty, body).map_err(|e| self.error(e.message()))?,
        };
        Ok(Lambda { schema, body: typed.node, ty, captures })
    }

    fn transform(&mut self, lambdas: &[Expr], types: &[Type]) -> Result<(Type, Kernel)> {
        let first = if self.function == "transform_keys" { 0 } else { types.len() - lambdas.len() };
        let lambdas: Vec<Lambda> =
            lambdas.iter().map(|e| self.lambda(e, types, None)).collect::<Result<_>>()?;
        let mut types = types.to_vec();
        types[first..].iter_mut().zip(&lambdas).for_each(|(ty, f)| *ty = f.ty.clone());
        let ty = collection_type(&types)?;
        let kernel: Kernel = Arc::new(move |args, rows| {
            let elements = Elements::of(&args[0], rows)?;
            let mut columns = elements.columns.clone();
            for (column, f) in columns[first..].iter_mut().zip(&lambdas) {
                *column = f.eval(&elements.columns, args, &elements.rows)?;
            }
            Ok(collection(&types, &columns, elements.offsets, elements.nulls))
        });
        Ok((ty, kernel))
    }

    fn filter(&mut self, lambda: &Expr, types: &[Type]) -> Result<(Type, Kernel)> {
        let f = self.lambda(lambda, types, Some(&Type::Bool))?;
        let (ty, types) = (collection_type(types)?, types.to_vec());
        let kernel: Kernel = Arc::new(move |args, rows| {
            let elements = Elements::of(&args[0], rows)?;
            let keep = f.eval(&elements.columns, args, &elements.rows)?;
            let (mut kept, mut lengths) = (Vec::new(), vec![0; rows]);
            for (i, _) in keep.as_boolean().iter().enumerate().filter(|(_, k)| *k == Some(true)) {
                kept.push(i as u32);
                lengths[elements.rows[i] as usize] += 1;
            }
            let offsets = OffsetBuffer::from_lengths(lengths);
            Ok(collection(&types, &elements.take(&kept)?, offsets, elements.nulls))
        });
        Ok((ty, kernel))
    }

    /// OR or AND over the elements, in three-valued logic.
    fn quantifier(&mut self, lambda: &Expr, types: &[Type]) -> Result<(Type, Kernel)> {
        let f = self.lambda(lambda, types, Some(&Type::Bool))?;
        let decisive = self.function == "any_match";
        let kernel: Kernel = Arc::new(move |args, rows| {
            let elements = Elements::of(&args[0], rows)?;
            let matches = f.eval(&elements.columns, args, &elements.rows)?;
            let mut results: Vec<_> =
                elements.nulls.iter().map(|valid| valid.then_some(!decisive)).collect();
            for (matched, row) in matches.as_boolean().iter().zip(elements.rows) {
                let result = &mut results[row as usize];
                if *result != Some(decisive) && matched != Some(!decisive) {
                    *result = matched;
                }
            }
            Ok(Arc::new(BooleanArray::from(results)))
        });
        Ok((Type::Bool, kernel))
    }

    fn reduce(&mut self, lambda: &Expr, types: &[Type]) -> Result<(Type, Kernel)> {
        // The accumulator has room for the lambda's result, so that floats can be added to 0.
        let initial = self.args[1].ty.clone().unwrap_or_else(|| types[types.len() - 1].clone());
        let mut parameters = [&[initial], types].concat();
        let step = self.lambda(lambda, &parameters, None)?.ty;
        self.args.truncate(2);
        let ty = match supertype(&parameters[0], &step) {
            Some(Type::Decimal { scale, .. }) => Type::decimal(crate::decimal::DIGITS_MAX, scale)?,
            other => other.unwrap_or_else(|| parameters[0].clone()),
        };
        parameters[0] = ty.clone();
        self.args[1] = convert(self.args[1].clone(), &ty)?;
        let f = self.lambda(lambda, &parameters, Some(&ty))?;
        Ok((ty, Arc::new(move |args, rows| fold(&f, args, rows))))
    }
}

/// Round n folds the nth element of every row that has one.
fn fold(f: &Lambda, args: &[Value], rows: usize) -> Result<ArrayRef> {
    let elements = Elements::of(&args[0], rows)?;
    let range = |row: &u32| nested::range(&elements.offsets, *row as usize);
    // Longest first, so that the unfinished rows are a prefix.
    let mut order: Vec<u32> = (0..rows as u32).collect();
    order.sort_by_key(|row| std::cmp::Reverse(range(row).len()));
    let (mut state, mut finished) = (args[1].take(&order)?, Vec::new());
    for round in 0.. {
        let active = &order[..order.partition_point(|row| range(row).len() > round)];
        if active.len() < state.len() {
            finished.push(take(
                &state,
                &(active.len() as u32..state.len() as u32).collect::<Vec<_>>(),
            )?);
        }
        if active.is_empty() {
            break;
        }
        let nth: Vec<u32> = active.iter().map(|row| (range(row).start + round) as u32).collect();
        let parameters = [vec![state.slice(0, active.len())], elements.take(&nth)?].concat();
        state = f.eval(&parameters, args, active)?;
    }
    finished.reverse();
    let mut positions = vec![0; rows];
    order.iter().zip(0..).for_each(|(row, position)| positions[*row as usize] = position);
    let positions = arrow_array::UInt32Array::new(positions.into(), Some(elements.nulls));
    arrow_select::take::take(&concat(&f.ty, &finished)?, &positions, None).map_err(arrow_error)
}

struct Lambda {
    schema: Arc<Schema>,
    body: BoundNode,
    ty: Type,
    /// The kernel's arguments that follow the parameters in `schema`.
    captures: Range<usize>,
}

impl Lambda {
    /// Element i of the parameters belongs to row `rows[i]` of `args`.
    fn eval(&self, parameters: &[ArrayRef], args: &[Value], rows: &[u32]) -> Result<ArrayRef> {
        if rows.is_empty() {
            return concat(&self.ty, &[]);
        }
        eval::in_blocks("a lambda", rows.len(), BLOCK_ELEMENTS, |block| {
            let own = parameters.iter().map(|p| Ok(p.slice(block.start, block.len())));
            let mut held = limits::HeldBytes::default();
            let captured = args[self.captures.clone()].iter().map(|value| {
                let copies = value.take(&rows[block.clone()])?;
                let bytes = eval::data_bytes(&copies, 0..block.len());
                held.add("a lambda", bytes).and(limits::charge_work(|| bytes)).map(|()| copies)
            });
            let columns = own.chain(captured).collect::<Result<_>>()?;
            limits::charge_work(|| BLOCK_WORK)?;
            let chunk = Chunk::new(self.schema.clone(), columns, vec![0; block.len()]);
            let since = failures::mark();
            let result = eval::value(&self.body, &chunk).and_then(|v| v.into_array(block.len()));
            let row = |element| result.is_ok().then(|| rows[block.start + element] as usize);
            failures::remap(since..failures::mark(), &row);
            result
        })
    }
}

fn concat(ty: &Type, arrays: &[ArrayRef]) -> Result<ArrayRef> {
    if arrays.is_empty() { Ok(new_empty_array(&ty.arrow())) } else { eval::concat(arrays) }
}

/// The elements of a list column, or the keys and values of a map column. Null rows have none.
struct Elements {
    columns: Vec<ArrayRef>,
    /// The row of each element.
    rows: Vec<u32>,
    offsets: OffsetBuffer<i32>,
    nulls: NullBuffer,
}

impl Elements {
    fn of(value: &Value, rows: usize) -> Result<Elements> {
        let columns = match value.array().as_map_opt() {
            Some(map) => map.entries().columns(),
            None => std::slice::from_ref(value.array().as_list::<i32>().values()),
        };
        let ranges = || (0..rows).map(|row| value.elements(row).unwrap_or_default());
        limits::check_size("a lambda", ranges().map(|r| r.len() * 8).sum())?;
        let positions: Vec<u32> = ranges().flatten().map(|i| i as u32).collect();
        Ok(Elements {
            columns: columns.iter().map(|c| take(c, &positions)).collect::<Result<_>>()?,
            rows: ranges().zip(0..).flat_map(|(range, row)| range.map(move |_| row)).collect(),
            offsets: OffsetBuffer::from_lengths(ranges().map(|range| range.len())),
            nulls: (0..rows).map(|row| value.is_valid(row)).collect(),
        })
    }

    fn take(&self, positions: &[u32]) -> Result<Vec<ArrayRef>> {
        self.columns.iter().map(|column| take(column, positions)).collect()
    }
}

fn collection_type(types: &[Type]) -> Result<Type> {
    match types {
        [key, value] => Type::map(key.clone(), value.clone()),
        _ => Ok(Type::List(Box::new(types[0].clone()))),
    }
}

fn collection(
    types: &[Type],
    columns: &[ArrayRef],
    offsets: OffsetBuffer<i32>,
    nulls: NullBuffer,
) -> ArrayRef {
    match types {
        [k, v] => nested::map_array((k, &columns[0]), (v, &columns[1]), &offsets, Some(&nulls)),
        _ => nested::list_array(&types[0], offsets, columns[0].clone(), Some(nulls)),
    }
}
