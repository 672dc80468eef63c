//! JSON, list and map functions. Paths look like `$.a.b[0]`. Indexes start at 0, and negative ones
//! count from the end.

use super::compare::{self, CompareOp};
use super::{Args, BoundCall, Function, access, row};
use crate::chunk::kernel as arrow_error;
use crate::expr::eval::{Kernel, NumberArg, StringArg, Value, strict};
use crate::expr::json::{self, PathStep};
use crate::expr::typed::convert;
use crate::expr::{cast, json_order};
use crate::types::Type;
use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::{Array, BooleanArray, ListArray, UInt32Array};
use arrow_buffer::BooleanBuffer;
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "json_get",
        &["json_extract"],
        (2, 2),
        "json_get(json, path): the JSON value at a path",
        |a| at_path(a, false),
    ),
    row(
        "json_value",
        &["json_extract_string", "json_scalar", "get_json_object"],
        (2, 2),
        "json_value(json, path): the value at a path as a string, without quotes",
        |a| at_path(a, true),
    ),
    row("json_valid", &[], (1, 1), "json_valid(text): whether text is valid JSON", |a| {
        text_or_json(a)?;
        let valid = |s: &str| serde_json::from_str::<serde::de::IgnoredAny>(s).is_ok();
        Ok(BoundCall::Kernel(
            Type::Bool,
            strict(Type::Bool, move |args, rows, nulls| {
                let s = StringArg::of(&args[0]);
                let bits = BooleanBuffer::collect_bool(rows, |i| s.get(i).is_some_and(valid));
                Ok(Arc::new(BooleanArray::new(bits, nulls)))
            }),
        ))
    }),
    row(
        "json_length",
        &["json_array_length"],
        (1, 1),
        "json_length(json): the length of an array; null for other values",
        |a| {
            text_or_json(a)?;
            Ok(BoundCall::Kernel(
                Type::Int,
                strict(Type::Int, |args, rows, _| {
                    let s = StringArg::of(&args[0]);
                    let one = |i: usize| json::length(s.get(i)?);
                    Ok(Arc::new((0..rows).map(one).collect::<arrow_array::Int64Array>()))
                }),
            ))
        },
    ),
    row(
        "json_keys",
        &[],
        (1, 1),
        "json_keys(json): the keys of an object; null for other values",
        |a| {
            a.cast(0, &Type::Json)?;
            Ok(super::strings::write_strings(|(): &mut (), args, row, out| {
                json::keys(StringArg::of(&args[0]).at(row), &mut |key| out.append_value(key))
            }))
        },
    ),
    row(
        "to_json_string",
        &[],
        (1, 1),
        "to_json_string(value): the JSON text of any value; 'null' for null",
        |a| {
            let ty = a.ty(0).cloned().unwrap_or(Type::String);
            Ok(BoundCall::Kernel(
                Type::String,
                Arc::new(move |args, rows| {
                    let (mut out, mut text) = (StringBuilder::new(), String::new());
                    for row in 0..rows {
                        text.clear();
                        cast::write_json(args[0].array(), &ty, row, &mut text);
                        out.append_value(&text);
                    }
                    Ok(Arc::new(out.finish()))
                }),
            ))
        },
    ),
    row(
        "json_sort_key",
        &[],
        (1, 1),
        "json_sort_key(json): a string that sorts, groups and joins as the value compares",
        |a| {
            a.cast(0, &Type::Json)?;
            Ok(BoundCall::Kernel(
                Type::String,
                Arc::new(|args, _| Ok(json_order::keys(args[0].array()))),
            ))
        },
    ),
    row(
        "list_get",
        &["list_element", "element_at"],
        (2, 2),
        "list_get(list, n): the element at index n of a list or JSON array, or a map's value \
         for the key n",
        list_get,
    ),
    row(
        "list_contains",
        &["list_has", "array_contains"],
        (2, 2),
        "list_contains(list, value): whether any element equals value",
        list_contains,
    ),
];

fn text_or_json(args: &mut Args<'_>) -> Result<()> {
    if args.ty(0).is_some_and(|ty| *ty == Type::Json || ty.is_nested()) {
        args.cast(0, &Type::Json)
    } else {
        args.coerce(0, &Type::String)
    }
}

pub(super) fn at_path(args: &mut Args<'_>, scalar: bool) -> Result<BoundCall> {
    if let Some(path) = args.constant_text(1)
        && args.ty(0).is_some_and(Type::is_nested)
    {
        let steps = json::parse_path(path).map_err(|e| args.error(e))?;
        let found = access::path(args.list[0].clone(), &steps)?;
        return Ok(BoundCall::Done(if scalar { convert(found, &Type::String)? } else { found }));
    }
    text_or_json(args)?;
    args.coerce(1, &Type::String)?;
    let ty = if scalar { Type::String } else { Type::Json };
    let fixed = match args.constant_text(1) {
        Some(p) => Some(json::parse_path(p).map_err(|e| args.error(e))?),
        None => None,
    };
    Ok(BoundCall::Kernel(
        ty.clone(),
        strict(ty, move |args, rows, _| {
            let (s, path) = (StringArg::of(&args[0]), StringArg::of(&args[1]));
            let mut last: Option<(&str, Option<Vec<PathStep>>)> = None;
            Ok(Arc::new(json_column(rows, scalar, |i| {
                let text = s.get(i)?;
                if let Some(steps) = &fixed {
                    return json::find(text, steps);
                }
                let p = path.get(i)?;
                if last.as_ref().is_none_or(|(l, _)| *l != p) {
                    last = Some((p, json::parse_path(p).ok()));
                }
                json::find(text, last.as_ref()?.1.as_ref()?)
            })))
        }),
    ))
}
fn json_column<'a>(
    rows: usize,
    scalar: bool,
    mut find: impl FnMut(usize) -> Option<&'a str>,
) -> arrow_array::StringArray {
    let mut out = StringBuilder::with_capacity(rows, rows * 8);
    for i in 0..rows {
        match find(i) {
            None => out.append_null(),
            Some(v) if scalar => out.append_option(json::text(v)),
            Some(v) => out.append_value(v),
        }
    }
    out.finish()
}

pub(super) fn list_get(args: &mut Args<'_>) -> Result<BoundCall> {
    element(args, false)
}

/// With `starts_at_one`, a list has no element below 1. JSON arrays always start at 0.
pub(super) fn element(args: &mut Args<'_>, starts_at_one: bool) -> Result<BoundCall> {
    if let Some(Type::Map(key, value)) = args.ty(0).cloned() {
        args.coerce(1, &key)?;
        return Ok(BoundCall::Kernel((*value).clone(), access::map_lookup(*value)));
    }

    args.coerce(1, &Type::Int)?;
    if args.ty(0) == Some(&Type::Json) {
        return Ok(BoundCall::Kernel(
            Type::Json,
            strict(Type::Json, |args, rows, _| {
                let (s, n) = (StringArg::of(&args[0]), NumberArg::ints(&args[1]));
                Ok(Arc::new(json_column(rows, false, |i| {
                    json::find(s.get(i)?, &[PathStep::Index(n.get(i))])
                })))
            }),
        ));
    }

    let Some(Type::List(of)) = args.ty(0).cloned() else {
        return Err(args.error(format!("{} is not a list", args.describe(0))));
    };
    Ok(BoundCall::Kernel(
        (*of).clone(),
        strict(*of, move |args, rows, nulls| {
            let n = NumberArg::ints(&args[1]);
            let (list, step) = lists(&args[0]);
            let one = |i: usize| {
                if nulls.as_ref().is_some_and(|x| x.is_null(i)) {
                    return None;
                }
                let (from, to) = (
                    i64::from(list.value_offsets()[i * step]),
                    i64::from(list.value_offsets()[i * step + 1]),
                );
                let n = n.get(i);
                let n = if starts_at_one { (n > 0).then(|| n - 1)? } else { n };
                let at = if n < 0 { to.checked_add(n)? } else { from.checked_add(n)? };
                (from..to).contains(&at).then_some(at as u32)
            };
            let rows: UInt32Array = (0..rows).map(one).collect();
            arrow_select::take::take(list.values(), &rows, None).map_err(arrow_error)
        }),
    ))
}
fn lists(v: &Value) -> (&ListArray, usize) {
    (v.array().as_list::<i32>(), usize::from(!v.is_scalar()))
}

pub(super) fn list_contains(args: &mut Args<'_>) -> Result<BoundCall> {
    let Some(Type::List(of)) = args.ty(0).cloned() else {
        return Err(args.error(format!("{} is not a list", args.describe(0))));
    };
    if let Type::Decimal { .. } = *of {
        args.literal_to_decimal(1);
    }
    if *of == Type::Json && args.ty(1).is_some_and(Type::numeric) {
        args.cast(1, &of)?;
    }
    args.coerce(1, &of)?;
    let eq: Kernel = compare::kernel(CompareOp::Eq, &of);

    Ok(BoundCall::Kernel(
        Type::Bool,
        strict(Type::Bool, move |args, rows, nulls| {
            let (list, step) = lists(&args[0]);
            let offsets = list.value_offsets();
            let items = list.values().len();

            // Align each element with its row's value, so that one comparison covers the chunk.
            let same = if args[1].is_scalar() {
                eq(&[Value::Array(list.values().clone()), args[1].clone()], items)?
            } else {
                let mut pairs = (Vec::new(), Vec::new());
                for i in 0..rows {
                    for at in offsets[i * step]..offsets[i * step + 1] {
                        pairs.0.push(at as u32);
                        pairs.1.push(i as u32);
                    }
                }
                let take = |a: &arrow_array::ArrayRef, rows: &[u32]| {
                    arrow_select::take::take(a, &UInt32Array::from(rows.to_vec()), None)
                        .map(Value::Array)
                        .map_err(arrow_error)
                };
                eq(
                    &[take(list.values(), &pairs.0)?, take(args[1].array(), &pairs.1)?],
                    pairs.0.len(),
                )?
            };

            let same = same.as_boolean();
            let hit = |i: usize| same.is_valid(i) && same.value(i);
            let mut at = 0;
            let bits = BooleanBuffer::collect_bool(rows, |i| {
                let (from, to) = (offsets[i * step] as usize, offsets[i * step + 1] as usize);
                let range = if args[1].is_scalar() { from..to } else { at..at + (to - from) };
                at = range.end;
                range.into_iter().any(hit)
            });
            Ok(Arc::new(BooleanArray::new(bits, nulls)))
        }),
    ))
}
