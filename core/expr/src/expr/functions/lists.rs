//! List functions. Those that DataFusion also has follow its semantics, because one-off queries
//! run its implementation. `vectors/functions.tsv` of the streams crate checks both.

use super::strings::write_text;
use super::{Args, BoundCall, Function, VARIADIC, compare, row};
use crate::chunk::kernel as arrow_error;
use crate::expr::eval::{NumberArg, StringArg, Value, check_rows, concat, per_row, strict, take};
use crate::expr::typed::{TypedNode, node};
use crate::limits::{check_size, result_bytes_max};
use crate::types::{Type, nested};
use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{Array, ArrayRef, BooleanArray, Float64Array, Int64Array, UInt32Array};
use arrow_buffer::OffsetBuffer;
use arrow_ord::ord::DynComparator;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "make_array",
        &[],
        (0, VARIADIC),
        "make_array(a, ...): a list; also written ARRAY[a, ...] or [a, ...]",
        |a| {
            let of = a.unify(&(0..a.len()).collect::<Vec<_>>())?;
            Ok(BoundCall::Done(list_of(std::mem::take(&mut a.list), of)?))
        },
    ),
    row(
        "generate_series",
        &[],
        (2, 3),
        "generate_series(first, last[, step]): a list of ints; null if step is 0 or there are \
         more than a million",
        series,
    ),
    row("array_length", &[], (1, 1), "array_length(list): the number of elements", |a| {
        element_type(a, 0)?;
        let length = |args: &[Value], row| Some(args[0].elements(row)?.len() as i64);
        Ok(BoundCall::Kernel(Type::Int, per_row::<Int64Array, _>(length)))
    }),
    row(
        "cardinality",
        &[],
        (1, 1),
        "cardinality(list or map): the number of entries, or of elements in all dimensions",
        |a| {
            while !matches!(a.ty(0), Some(Type::Map(..)))
                && let Type::List(of) = element_type(a, 0)?
            {
                a.list[0] = flatten(a.list[0].clone(), *of)?;
            }
            super::strings::length(a)
        },
    ),
    row(
        "array_position",
        &[],
        (2, 2),
        "array_position(list, value): the position of the first match, counted from 1, or null",
        |a| {
            wrap(a, 1)?;
            summarize::<Int64Array, _>(a, Type::Int, |lists, row| {
                let value = lists.range(1, row)?.start;
                Some(lists.range(0, row)?.position(|i| lists.equal(i, value))? as i64 + 1)
            })
        },
    ),
    row(
        "array_slice",
        &["slice"],
        (3, 3),
        "array_slice(list, first, last): an inclusive range of positions, counted from 1, or from \
         the end if negative",
        slice,
    ),
    row(
        "array_concat",
        &["array_cat"],
        (1, VARIADIC),
        "array_concat(a, b, ...): concatenates lists, ignoring null lists",
        concatenate,
    ),
    row(
        "array_append",
        &[],
        (2, 2),
        "array_append(list, value): adds a last element; a null list counts as empty",
        |a| {
            wrap(a, 1)?;
            concatenate(a)
        },
    ),
    row(
        "array_prepend",
        &[],
        (2, 2),
        "array_prepend(value, list): adds a first element; a null list counts as empty",
        |a| {
            wrap(a, 0)?;
            concatenate(a)
        },
    ),
    row(
        "array_remove_all",
        &[],
        (2, 2),
        "array_remove_all(list, value): removes every element that equals value",
        |a| {
            wrap(a, 1)?;
            select(a, 2, |lists, row, out| {
                let value = lists.range(1, row)?.find(|i| lists.values.is_valid(*i))?;
                out.extend(lists.range(0, row)?.filter(|i| !lists.equal(*i, value)));
                Some(())
            })
        },
    ),
    row(
        "array_distinct",
        &[],
        (1, 1),
        "array_distinct(list): keeps the first of equal elements",
        union,
    ),
    row("array_union", &[], (2, 2), "array_union(a, b): the distinct elements of both", union),
    row(
        "array_intersect",
        &[],
        (2, 2),
        "array_intersect(a, b): the distinct elements of a that are in b, in any order",
        |a| membership(a, true),
    ),
    row(
        "array_except",
        &[],
        (2, 2),
        "array_except(a, b): the distinct elements of a that are not in b",
        |a| membership(a, false),
    ),
    row(
        "arrays_overlap",
        &[],
        (2, 2),
        "arrays_overlap(a, b): whether the lists share an element",
        |a| {
            summarize::<BooleanArray, _>(a, Type::Bool, |lists, row| {
                Some(lists.range(0, row)?.any(lists.set(lists.range(1, row)?)))
            })
        },
    ),
    row(
        "array_sort",
        &[],
        (1, 3),
        "array_sort(list[, 'DESC'[, 'NULLS LAST']]): sorts, by default ascending with nulls first",
        sort,
    ),
    row("array_reverse", &[], (1, 1), "array_reverse(list): reverses the elements", |a| {
        select(a, 1, |lists, row, out| lists.range(0, row).map(|range| out.extend(range.rev())))
    }),
    row("flatten", &[], (1, 1), "flatten(list): concatenates the lists in a list", |a| {
        Ok(BoundCall::Done(match element_type(a, 0)? {
            Type::List(of) => flatten(a.list.remove(0), *of)?,
            _ => a.list.remove(0),
        }))
    }),
    row("array_min", &[], (1, 1), "array_min(list): the least element, ignoring nulls", |a| {
        extreme(a, false)
    }),
    row("array_max", &[], (1, 1), "array_max(list): the greatest element, ignoring nulls", |a| {
        extreme(a, true)
    }),
    row("array_sum", &[], (1, 1), "array_sum(list): the sum as a float, ignoring nulls", |a| {
        sum(a, false)
    }),
    row("array_avg", &[], (1, 1), "array_avg(list): the mean, ignoring nulls", |a| sum(a, true)),
    row(
        "array_to_string",
        &["array_join"],
        (2, 3),
        "array_to_string(list, separator[, null_text]): joins the elements; without null_text, \
         nulls are skipped",
        join,
    ),
];

/// The binder handles these itself: see `lambda`.
pub(super) const HIGHER_ORDER: &[Function] = &[
    row(
        "array_transform",
        &["transform", "list_transform", "transform_values"],
        (2, 3),
        "array_transform(list, x -> y): replaces each element or map value; a map also takes two \
         lambdas, for the key and the value",
        needs_lambda,
    ),
    row(
        "transform_keys",
        &[],
        (2, 2),
        "transform_keys(map, (k, v) -> key): replaces each key",
        needs_lambda,
    ),
    row(
        "array_filter",
        &["filter", "list_filter", "map_filter"],
        (2, 2),
        "array_filter(list, x -> condition): the elements or map entries that match",
        needs_lambda,
    ),
    row(
        "array_reduce",
        &[],
        (3, 3),
        "array_reduce(list, initial, (acc, x) -> next): folds from the left; also written reduce",
        needs_lambda,
    ),
    row(
        "any_match",
        &[],
        (2, 2),
        "any_match(list, x -> condition): OR over the elements",
        needs_lambda,
    ),
    row(
        "all_match",
        &[],
        (2, 2),
        "all_match(list, x -> condition): AND over the elements",
        needs_lambda,
    ),
];

const SERIES_ELEMENTS_MAX: i128 = 1_000_000;

fn needs_lambda(args: &mut Args<'_>) -> Result<BoundCall> {
    Err(args.error("expected a lambda"))
}

fn list_type(of: &Type) -> Type {
    Type::List(Box::new(of.clone()))
}

pub(super) fn element_type(args: &mut Args<'_>, i: usize) -> Result<Type> {
    match args.ty(i) {
        Some(Type::List(of)) => Ok((**of).clone()),
        None => args.cast(i, &list_type(&Type::String)).map(|()| Type::String),
        Some(Type::Json) => Err(args.error(format!(
            "{} is not a list: cast it, as in CAST(tags AS string[])",
            args.describe(i)
        ))),
        Some(_) => Err(args.error(format!("{} is not a list", args.describe(i)))),
    }
}

/// A list of values of the type `of`.
pub(super) fn list_of(values: Vec<TypedNode>, of: Type) -> Result<TypedNode> {
    let ty = list_type(&of);
    if values.is_empty() {
        let none = arrow_array::new_empty_array(&of.arrow());
        let empty = nested::list_array(&of, OffsetBuffer::new_zeroed(1), none, None);
        return Ok(TypedNode { node: crate::expr::eval::BoundNode::Const(empty), ty: Some(ty) });
    }
    let kernel = move |args: &[Value], rows| {
        check_rows("a list constructor", args, rows)?;
        let arrays: Vec<&dyn Array> = args.iter().map(|a| a.array().as_ref()).collect();
        let of_row = |row| args.iter().map(move |a| a.index(row)).enumerate();
        let picks: Vec<_> = (0..rows).flat_map(of_row).collect();
        let values = arrow_select::interleave::interleave(&arrays, &picks).map_err(arrow_error)?;
        let offsets = OffsetBuffer::from_lengths(std::iter::repeat_n(args.len(), rows));
        Ok(nested::list_array(&of, offsets, values, None))
    };
    node(values, ty, Arc::new(kernel), true)
}

/// Turns one of two arguments into a list of one element. The other is a list.
fn wrap(args: &mut Args<'_>, i: usize) -> Result<()> {
    let of = element_type(args, 1 - i)?;
    if let Type::Decimal { .. } = of {
        args.literal_to_decimal(i);
    }
    if args.ty(i).is_none_or(|ty| *ty == Type::Json) || args.constant_text(i).is_some() {
        args.coerce(i, &of)?;
    }
    args.list[i] = list_of(vec![args.list[i].clone()], args.ty(i).cloned().unwrap_or(of))?;
    Ok(())
}

/// The elements of a kernel's list arguments in one array, so that any two can be compared.
struct Lists<'a> {
    args: &'a [Value],
    values: ArrayRef,
    /// Where each list argument starts in `values`.
    starts: Vec<usize>,
    compare: DynComparator,
}

impl<'a> Lists<'a> {
    /// The first `count` arguments are the lists.
    fn new(args: &'a [Value], count: usize, of: &Type) -> Result<Lists<'a>> {
        // A slice of a list column still has the elements of all rows.
        let elements = |arg: &Value| {
            let list = arg.array().as_list::<i32>();
            let (first, end) = (list.offsets()[0], list.offsets()[list.len()]);
            list.values().slice(first as usize, (end - first) as usize)
        };
        let parts: Vec<ArrayRef> = args[..count].iter().map(elements).collect();
        let starts = parts.iter().scan(0, |end, p| Some(std::mem::replace(end, *end + p.len())));
        let values = concat(&parts)?;
        let compare = compare::comparator(&values, &values, of)?;
        Ok(Lists { args, values, starts: starts.collect(), compare })
    }
    /// None: the list is null.
    fn range(&self, arg: usize, row: usize) -> Option<Range<usize>> {
        let (range, start) = (self.args[arg].elements(row)?, self.starts[arg]);
        let first = self.args[arg].array().as_list::<i32>().offsets()[0] as usize;
        Some(start + range.start - first..start + range.end - first)
    }
    fn equal(&self, a: usize, b: usize) -> bool {
        (self.compare)(a, b).is_eq()
    }
    /// A membership test.
    fn set(&self, elements: Range<usize>) -> impl Fn(usize) -> bool {
        let mut sorted = elements.collect::<Vec<_>>();
        sorted.sort_by(|a, b| (self.compare)(*a, *b));
        move |i| sorted.binary_search_by(|member| (self.compare)(*member, i)).is_ok()
    }
    /// Keeps the first of equal elements, which are given in ascending positions.
    fn deduplicate(&self, elements: &mut Vec<usize>) {
        elements.sort_by(|a, b| (self.compare)(*a, *b));
        elements.dedup_by(|a, b| self.equal(*a, *b));
        elements.sort_unstable();
    }
}

/// Coerces the first `count` arguments to one list type, and returns the type of its elements.
fn unify_lists(args: &mut Args<'_>, count: usize) -> Result<Type> {
    (0..count).try_for_each(|i| element_type(args, i).map(drop))?;
    args.unify(&(0..count).collect::<Vec<_>>())?;
    element_type(args, 0)
}

/// Builds a list column. `pick` appends a row's positions in `values`, or returns None for null.
fn gather(
    (of, values): (&Type, &ArrayRef),
    rows: usize,
    pick: &dyn Fn(usize, &mut Vec<usize>) -> Option<()>,
) -> Result<ArrayRef> {
    let (mut all, mut lengths, mut valid, mut picked) = (vec![], vec![], vec![], vec![]);
    for row in 0..rows {
        valid.push(pick(row, &mut picked).is_some());
        lengths.push(if valid[row] { picked.len() } else { 0 });
        all.extend(picked.drain(..).take(lengths[row]).map(|i| i as u32));
        check_size("a list function", all.len() * 8)?;
    }
    let offsets = OffsetBuffer::from_lengths(lengths);
    Ok(nested::list_array(of, offsets, take(values, &all)?, Some(valid.into())))
}

/// A function whose result consists of elements of its first `count` arguments.
fn select(
    args: &mut Args<'_>,
    count: usize,
    pick: impl Fn(&Lists<'_>, usize, &mut Vec<usize>) -> Option<()> + Send + Sync + 'static,
) -> Result<BoundCall> {
    let of = unify_lists(args, count)?;
    Ok(BoundCall::Kernel(
        list_type(&of),
        Arc::new(move |args, rows| {
            let lists = Lists::new(args, count, &of)?;
            gather((&of, &lists.values), rows, &|row, out| pick(&lists, row, out))
        }),
    ))
}

/// A function of two lists with a scalar result.
fn summarize<A: Array + FromIterator<Option<T>> + 'static, T: 'static>(
    args: &mut Args<'_>,
    ty: Type,
    f: fn(&Lists<'_>, usize) -> Option<T>,
) -> Result<BoundCall> {
    let of = unify_lists(args, 2)?;
    Ok(BoundCall::Kernel(
        ty,
        Arc::new(move |args, rows| {
            let lists = Lists::new(args, 2, &of)?;
            Ok(Arc::new((0..rows).map(|row| f(&lists, row)).collect::<A>()))
        }),
    ))
}

fn concatenate(args: &mut Args<'_>) -> Result<BoundCall> {
    let count = args.len();
    select(args, count, move |lists, row, out| {
        out.extend((0..count).filter_map(|arg| lists.range(arg, row)).flatten());
        lists.args.iter().any(|list| list.is_valid(row)).then_some(())
    })
}

fn union(args: &mut Args<'_>) -> Result<BoundCall> {
    let count = args.len();
    select(args, count, move |lists, row, out| {
        for arg in 0..count {
            out.extend(lists.range(arg, row)?);
        }
        lists.deduplicate(out);
        Some(())
    })
}

fn membership(args: &mut Args<'_>, wanted: bool) -> Result<BoundCall> {
    select(args, 2, move |lists, row, out| {
        let contains = lists.set(lists.range(1, row)?);
        out.extend(lists.range(0, row)?.filter(|i| contains(*i) == wanted));
        lists.deduplicate(out);
        Some(())
    })
}

fn slice(args: &mut Args<'_>) -> Result<BoundCall> {
    (1..3).try_for_each(|i| args.coerce(i, &Type::Int))?;
    select(args, 1, |lists, row, out| {
        let range = lists.range(0, row)?;
        let position = |arg: &Value| {
            let n = NumberArg::ints(arg).get(row);
            let n = if n < 0 { n + range.len() as i64 + 1 } else { n };
            arg.is_valid(row).then_some(n.max(0) as usize)
        };
        let (first, last) = (position(&lists.args[1])?, position(&lists.args[2])?);
        out.extend(range.take(last).skip(first.saturating_sub(1)));
        Some(())
    })
}

fn sort(args: &mut Args<'_>) -> Result<BoundCall> {
    let is_second = |i: usize, words: [&str; 2]| -> Result<bool> {
        Ok(i < args.len() && args.constant_word(i, "a sort order", &words)? == words[1])
    };
    let descending = is_second(1, ["asc", "desc"])?;
    let nulls_last = is_second(2, ["nulls first", "nulls last"])?;
    select(args, 1, move |lists, row, out| {
        out.extend(lists.range(0, row)?);
        let rank = |i: usize| lists.values.is_null(i) == nulls_last;
        let order = |a, b| if descending { (lists.compare)(b, a) } else { (lists.compare)(a, b) };
        out.sort_by(|a, b| rank(*a).cmp(&rank(*b)).then_with(|| order(*a, *b)));
        Some(())
    })
}

fn flatten(lists: TypedNode, of: Type) -> Result<TypedNode> {
    let ty = list_type(&of);
    let kernel = move |args: &[Value], rows| {
        let inner = Value::Array(args[0].array().as_list::<i32>().values().clone());
        gather((&of, inner.array().as_list::<i32>().values()), rows, &|row, out| {
            out.extend(args[0].elements(row)?.filter_map(|i| inner.elements(i)).flatten());
            Some(())
        })
    };
    node(vec![lists], ty, Arc::new(kernel), true)
}

fn extreme(args: &mut Args<'_>, greatest: bool) -> Result<BoundCall> {
    let of = element_type(args, 0)?;
    Ok(BoundCall::Kernel(
        of.clone(),
        Arc::new(move |args, rows| {
            let lists = Lists::new(args, 1, &of)?;
            let best = |row| {
                let present = lists.range(0, row)?.filter(|i| lists.values.is_valid(*i));
                let better = |a, b| if (lists.compare)(a, b).is_lt() == greatest { b } else { a };
                Some(present.reduce(better)? as u32)
            };
            let positions: UInt32Array = (0..rows).map(best).collect();
            arrow_select::take::take(&lists.values, &positions, None).map_err(arrow_error)
        }),
    ))
}

fn sum(args: &mut Args<'_>, mean: bool) -> Result<BoundCall> {
    args.coerce(0, &list_type(&Type::Float))?;
    let one = move |args: &[Value], row| {
        let values = args[0].array().as_list::<i32>().values().as_primitive::<Float64Type>();
        let present = args[0].elements(row)?.filter(|i| values.is_valid(*i));
        let (sum, count) = present.fold((0.0, 0), |(sum, n), i| (sum + values.value(i), n + 1));
        (count > 0).then(|| if mean { sum / f64::from(count) } else { sum })
    };
    Ok(BoundCall::Kernel(Type::Float, per_row::<Float64Array, _>(one)))
}

fn join(args: &mut Args<'_>) -> Result<BoundCall> {
    while let Type::List(of) = element_type(args, 0)? {
        args.list[0] = flatten(args.list[0].clone(), *of)?;
    }
    args.cast(0, &list_type(&Type::String))?;
    (1..args.len()).try_for_each(|i| args.coerce(i, &Type::String))?;
    let write = |args: &[Value], row, out: &mut String| {
        let values = args[0].array().as_list::<i32>().values().as_string::<i32>();
        let null_text = args.get(2).map(|text| StringArg::of(text).at(row));
        let text = |i| if values.is_valid(i) { Some(values.value(i)) } else { null_text };
        for (n, text) in args[0].elements(row).unwrap_or_default().filter_map(text).enumerate() {
            out.extend([if n == 0 { "" } else { StringArg::of(&args[1]).at(row) }, text]);
            if out.len() > result_bytes_max() {
                break;
            }
        }
        true
    };
    Ok(BoundCall::Kernel(Type::String, write_text(write)))
}

fn series(args: &mut Args<'_>) -> Result<BoundCall> {
    (0..args.len()).try_for_each(|i| args.coerce(i, &Type::Int))?;
    let ty = list_type(&Type::Int);
    Ok(BoundCall::Kernel(
        ty.clone(),
        strict(ty, |args, rows, nulls| {
            let (mut values, mut lengths, mut valid) = (vec![], vec![], vec![]);
            for row in 0..rows {
                let [first, last, step] = [0, 1, 2]
                    .map(|i| args.get(i).map_or(1, |a| NumberArg::ints(a).get(row).into()));
                let count = i128::checked_div(last - first + step, step)
                    .filter(|n| *n <= SERIES_ELEMENTS_MAX)
                    .filter(|_| nulls.as_ref().is_none_or(|n| n.is_valid(row)));
                valid.push(count.is_some());
                let count = count.unwrap_or(0).max(0);
                lengths.push(count as usize);
                check_size("generate_series", (values.len() + count as usize) * 8)?;
                values.extend((0..count).map(|n| (first + n * step) as i64));
            }
            let (offsets, values) = (OffsetBuffer::from_lengths(lengths), Int64Array::from(values));
            Ok(nested::list_array(&Type::Int, offsets, Arc::new(values), Some(valid.into())))
        }),
    ))
}
