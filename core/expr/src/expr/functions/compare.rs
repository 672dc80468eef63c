//! Comparison operators. A null operand gives null, except in `is_null`, `is_not_null` and
//! `is_distinct`. Floats follow SQL: 0.0 equals -0.0, and NaN equals itself and sorts last.

use super::{Args, BoundCall, Function, VARIADIC, row};
use crate::chunk::kernel as arrow_error;
use crate::expr::eval::{Kernel, NumberArg, StringArg, Value, apply, nulls, strict};
use crate::expr::json_order;
use crate::numeric;
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use arrow_ord::ord::{DynComparator, make_comparator};
use arrow_schema::SortOptions;
use hashbrown::HashSet;
use std::cmp::Ordering;
use std::hash::Hash;
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row("=", &["==", "eq"], (2, 2), "a = b: equal", |a| binary(a, CompareOp::Eq)),
    row("!=", &["<>", "ne"], (2, 2), "a != b: not equal; also written a <> b", |a| {
        binary(a, CompareOp::Ne)
    }),
    row("<", &["lt"], (2, 2), "a < b: less than", |a| binary(a, CompareOp::Lt)),
    row("<=", &["le"], (2, 2), "a <= b: less than or equal", |a| binary(a, CompareOp::Le)),
    row(">", &["gt"], (2, 2), "a > b: greater than", |a| binary(a, CompareOp::Gt)),
    row(">=", &["ge"], (2, 2), "a >= b: greater than or equal", |a| binary(a, CompareOp::Ge)),
    row(
        "is_distinct",
        &["is_distinct_from"],
        (2, 2),
        "a IS DISTINCT FROM b: not equal, treating null as an ordinary value",
        distinct,
    ),
    row("is_null", &["isnull"], (1, 1), "a IS NULL: whether a is null", |_| Ok(null_test(true))),
    row("is_not_null", &["notnull"], (1, 1), "a IS NOT NULL: whether a has a value", |_| {
        Ok(null_test(false))
    }),
    row(
        "in",
        &["is_in"],
        (1, VARIADIC),
        "a IN (b, ...): whether a equals an item; null if none matches and one is null",
        is_in,
    ),
    row("between", &[], (3, 3), "a BETWEEN low AND high: an inclusive range test", between),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CompareOp {
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
}

/// Orders the elements of two arrays of one type. Nulls are equal and come first. Nested values
/// compare lexicographically.
pub(super) fn comparator(a: &ArrayRef, b: &ArrayRef, ty: &Type) -> Result<DynComparator> {
    let keys = |array: &ArrayRef| match ty {
        Type::Json => json_order::keys(array),
        Type::Float => {
            Arc::new(array.as_primitive::<Float64Type>().unary::<_, Float64Type>(canonical))
        }
        _ => numeric::trim_all(array, ty),
    };
    make_comparator(&keys(a), &keys(b), SortOptions::default()).map_err(arrow_error)
}

/// One form for both zeros, and one for all NaNs.
fn canonical(x: f64) -> f64 {
    if x.is_nan() { f64::NAN } else { x + 0.0 }
}

fn nested(op: CompareOp, ty: Type) -> Kernel {
    let holds = match op {
        CompareOp::Eq => Ordering::is_eq,
        CompareOp::Ne => Ordering::is_ne,
        CompareOp::Lt => Ordering::is_lt,
        CompareOp::Le => Ordering::is_le,
        CompareOp::Gt => Ordering::is_gt,
        CompareOp::Ge => Ordering::is_ge,
    };
    strict(Type::Bool, move |args, rows, nulls| {
        let compare = comparator(args[0].array(), args[1].array(), &ty)?;
        let one = |row| holds(compare(args[0].index(row), args[1].index(row)));
        Ok(Arc::new(BooleanArray::new(BooleanBuffer::collect_bool(rows, one), nulls)))
    })
}

fn binary(args: &mut Args<'_>, op: CompareOp) -> Result<BoundCall> {
    let ty = args.unify(&[0, 1])?;
    Ok(BoundCall::Kernel(Type::Bool, kernel(op, &ty)))
}

/// Compares two values of one type.
pub(crate) fn kernel(op: CompareOp, ty: &Type) -> Kernel {
    if ty.is_nested() {
        return nested(op, ty.clone());
    }
    if *ty == Type::Json {
        return by_json_order(kernel(op, &Type::String));
    }
    if *ty == Type::Float {
        // Arrow's kernels have IEEE's total order, in which minus zero is below zero.
        return match op {
            CompareOp::Eq => floats(same),
            CompareOp::Ne => floats(|a, b| !same(a, b)),
            CompareOp::Lt => floats(less),
            CompareOp::Le => floats(|a, b| !less(b, a)),
            CompareOp::Gt => floats(|a, b| less(b, a)),
            CompareOp::Ge => floats(|a, b| !less(a, b)),
        };
    }
    let f = match op {
        CompareOp::Eq => arrow_ord::cmp::eq,
        CompareOp::Ne => arrow_ord::cmp::neq,
        CompareOp::Lt => arrow_ord::cmp::lt,
        CompareOp::Le => arrow_ord::cmp::lt_eq,
        CompareOp::Gt => arrow_ord::cmp::gt,
        CompareOp::Ge => arrow_ord::cmp::gt_eq,
    };
    Arc::new(move |args, _| Ok(Arc::new(f(&args[0], &args[1]).map_err(arrow_error)?)))
}
/// Applies a comparison of strings to the sort keys of two JSON values.
fn by_json_order(compare: Kernel) -> Kernel {
    let keys = |value: &Value| match value {
        Value::Array(a) => Value::Array(json_order::keys(a)),
        Value::Scalar(a) => Value::Scalar(json_order::keys(a)),
    };
    Arc::new(move |args, rows| compare(&[keys(&args[0]), keys(&args[1])], rows))
}
// SQL's = is exact.
#[allow(clippy::float_cmp)]
fn same(a: f64, b: f64) -> bool {
    a == b || (a.is_nan() && b.is_nan())
}
fn less(a: f64, b: f64) -> bool {
    a < b || (b.is_nan() && !a.is_nan())
}
fn floats(f: impl Fn(f64, f64) -> bool + Send + Sync + 'static) -> Kernel {
    strict(Type::Bool, move |args, rows, nulls| {
        let (a, b) =
            (NumberArg::of::<Float64Type>(&args[0]), NumberArg::of::<Float64Type>(&args[1]));
        let bits = match (a.scalar(), b.scalar()) {
            (false, true) => {
                let y = b.get(0);
                BooleanBuffer::collect_bool(rows, |i| f(a.values[i], y))
            }
            (false, false) => BooleanBuffer::collect_bool(rows, |i| f(a.values[i], b.values[i])),
            _ => BooleanBuffer::collect_bool(rows, |i| f(a.get(i), b.get(i))),
        };
        Ok(Arc::new(BooleanArray::new(bits, nulls)))
    })
}

fn distinct(args: &mut Args<'_>) -> Result<BoundCall> {
    let ty = args.unify(&[0, 1])?;
    if ty != Type::Float && !ty.is_nested() {
        let f = arrow_ord::cmp::distinct;
        let differ: Kernel =
            Arc::new(move |args, _| Ok(Arc::new(f(&args[0], &args[1]).map_err(arrow_error)?)));
        return Ok(BoundCall::Kernel(
            Type::Bool,
            if ty == Type::Json { by_json_order(differ) } else { differ },
        ));
    }
    let differ = kernel(CompareOp::Ne, &ty);
    Ok(BoundCall::Kernel(
        Type::Bool,
        Arc::new(move |args, rows| {
            let ne = differ(args, rows)?;
            let ne = ne.as_boolean();
            let null = |v: &Value, i: usize| v.array().is_null(if v.is_scalar() { 0 } else { i });
            let one = |i: usize| {
                if ne.is_null(i) { null(&args[0], i) != null(&args[1], i) } else { ne.value(i) }
            };
            Ok(Arc::new(BooleanArray::new(BooleanBuffer::collect_bool(rows, one), None)))
        }),
    ))
}

fn null_test(wanted: bool) -> BoundCall {
    let f = if wanted { arrow_arith::boolean::is_null } else { arrow_arith::boolean::is_not_null };
    BoundCall::Kernel(
        Type::Bool,
        Arc::new(move |args, _| Ok(Arc::new(f(args[0].array()).map_err(arrow_error)?))),
    )
}

/// Longer IN lists of constants use a hash set.
const LINEAR_SEARCH_MAX: usize = 4;

fn is_in(args: &mut Args<'_>) -> Result<BoundCall> {
    if args.len() == 1 {
        return Ok(BoundCall::Kernel(
            Type::Bool,
            Arc::new(|_, rows| {
                Ok(Arc::new(BooleanArray::new(BooleanBuffer::new_unset(rows), None)))
            }),
        ));
    }
    let all: Vec<usize> = (0..args.len()).collect();
    let ty = args.unify(&all)?;
    let constants: Option<Vec<ArrayRef>> =
        args.list[1..].iter().map(|a| a.constant().cloned()).collect();
    if let Some(list) = constants
        && list.len() > LINEAR_SEARCH_MAX
        && let Some(search) = lookup(list, &ty)
    {
        args.list.truncate(1);
        return Ok(BoundCall::Kernel(Type::Bool, search));
    }
    let eq = kernel(CompareOp::Eq, &ty);
    Ok(BoundCall::Kernel(
        Type::Bool,
        Arc::new(move |args, rows| {
            let mut found: Option<BooleanArray> = None;
            for b in &args[1..] {
                let same = apply(&eq, vec![args[0].clone(), b.clone()], rows)?.into_array(rows)?;
                found = Some(match found {
                    None => same.as_boolean().clone(),
                    Some(f) => arrow_arith::boolean::or_kleene(&f, same.as_boolean())
                        .map_err(arrow_error)?,
                });
            }
            Ok(Arc::new(found.expect("there is a value to compare with")))
        }),
    ))
}

/// None if the type has no hashed form.
fn lookup(list: Vec<ArrayRef>, ty: &Type) -> Option<Kernel> {
    let has_null = list.iter().any(|a| a.is_null(0));
    let list = list.into_iter().filter(|a| a.is_valid(0)).map(Value::Scalar);

    Some(match ty {
        Type::Int | Type::Timestamp | Type::Micros { .. } => {
            let set: Set<i64> = list.map(|v| NumberArg::ints(&v).get(0)).collect();
            search(has_null, move |values, rows| {
                let a = NumberArg::ints(values);
                BooleanBuffer::collect_bool(rows, |i| set.contains(&a.get(i)))
            })
        }
        Type::String => {
            let set: Set<String> = list.map(|v| StringArg::of(&v).at(0).to_owned()).collect();
            search(has_null, move |values, rows| {
                let a = StringArg::of(values);
                BooleanBuffer::collect_bool(rows, |i| set.contains(a.at(i)))
            })
        }
        Type::Float => search_by(list, has_null, |a, i| {
            canonical(a.as_primitive::<Float64Type>().value(i)).to_bits()
        }),
        Type::Decimal { .. } => {
            search_by(list, has_null, |a, i| a.as_primitive::<Decimal128Type>().value(i))
        }
        Type::Bytes => search_by(list, has_null, |a, i| a.as_binary::<i32>().value(i).to_vec()),
        _ => return None,
    })
}

type Set<T> = HashSet<T, foldhash::fast::RandomState>;

fn search_by<K: Eq + Hash + Send + Sync + 'static>(
    list: impl Iterator<Item = Value>,
    has_null: bool,
    key: fn(&ArrayRef, usize) -> K,
) -> Kernel {
    let set: Set<K> = list.map(|v| key(v.array(), 0)).collect();
    search(has_null, move |values, rows| {
        BooleanBuffer::collect_bool(rows, |i| set.contains(&key(values.array(), values.index(i))))
    })
}

/// If the list has a null, a miss is null instead of false.
fn search(
    has_null: bool,
    find: impl Fn(&Value, usize) -> BooleanBuffer + Send + Sync + 'static,
) -> Kernel {
    Arc::new(move |args, rows| {
        let found = find(&args[0], rows);
        let mut known = nulls(args);
        if has_null {
            known = NullBuffer::union(known.as_ref(), Some(&found.clone().into()));
        }
        Ok(Arc::new(BooleanArray::new(found, known)))
    })
}

fn between(args: &mut Args<'_>) -> Result<BoundCall> {
    let ty = args.unify(&[0, 1, 2])?;
    let (ge, le) = (kernel(CompareOp::Ge, &ty), kernel(CompareOp::Le, &ty));
    Ok(BoundCall::Kernel(
        Type::Bool,
        Arc::new(move |args, rows| {
            let low = apply(&ge, vec![args[0].clone(), args[1].clone()], rows)?.into_array(rows)?;
            let high =
                apply(&le, vec![args[0].clone(), args[2].clone()], rows)?.into_array(rows)?;
            Ok(Arc::new(
                arrow_arith::boolean::and_kleene(low.as_boolean(), high.as_boolean())
                    .map_err(arrow_error)?,
            ))
        }),
    ))
}
