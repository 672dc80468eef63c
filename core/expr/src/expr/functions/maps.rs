//! Constructors and functions of maps and structs. A map is sorted by key, the last of equal keys
//! wins, and a null key makes the map null.

use super::lists::{element_type, list_of};
use super::strings::coerce_strings;
use super::{Args, BoundCall, Function, VARIADIC, compare, row};
use crate::expr::eval::{StringArg, Value, check_rows, concat, take};
use crate::types::{Field, Type, nested};
use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, Int64Array};
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "named_struct",
        &[],
        (2, VARIADIC),
        "named_struct('a', x, ...): a struct; also written STRUCT(x AS a), STRUCT(a := x) or \
         {'a': x}",
        named_struct,
    ),
    row(
        "row",
        &[],
        (1, VARIADIC),
        "row(x, ...): a struct with the fields c0, c1, ..., which a CAST renames by position",
        |a| structure(a, (0..a.len()).map(|i| format!("c{i}")).collect()),
    ),
    row(
        "map_of",
        &[],
        (2, VARIADIC),
        "map_of(key, value, ...): a map; also written MAP[key, value], MAP(key := value) or MAP \
         {key: value}",
        map_of,
    ),
    row(
        "map_from_arrays",
        &["map"],
        (2, 2),
        "map_from_arrays(keys, values): a map; null if the lists differ in length",
        from_arrays,
    ),
    row("map_keys", &[], (1, 1), "map_keys(map): the keys as a list", |a| to_list(a, Some(0))),
    row("map_values", &[], (1, 1), "map_values(map): the values as a list", |a| {
        to_list(a, Some(1))
    }),
    row(
        "map_entries",
        &[],
        (1, 1),
        "map_entries(map): a list of structs with the fields key and value",
        |a| to_list(a, None),
    ),
    row(
        "map_contains_key",
        &["map_contains"],
        (2, 2),
        "map_contains_key(map, key): whether the key is present",
        |a| {
            let BoundCall::Kernel(ty, keys) = to_list(a, Some(0))? else {
                unreachable!("a kernel")
            };
            a.list[0] = crate::expr::typed::node(vec![a.list[0].clone()], ty, keys, true)?;
            super::nested::list_contains(a)
        },
    ),
    row(
        "map_concat",
        &["map_union"],
        (1, VARIADIC),
        "map_concat(a, b, ...): merges maps, ignoring null maps; later values win",
        merge,
    ),
    row(
        "array_histogram",
        &[],
        (1, 1),
        "array_histogram(list): maps each element that is not null to its count",
        histogram,
    ),
    row(
        "split_to_map",
        &["str_to_map"],
        (1, 3),
        "split_to_map(text[, separator[, assignment]]): parses 'a=1,b=2'; a key without a value \
         maps to null",
        split,
    ),
];

fn check_pairs(args: &Args<'_>) -> Result<()> {
    if args.len().is_multiple_of(2) { Ok(()) } else { Err(args.error("the last value is missing")) }
}

fn named_struct(args: &mut Args<'_>) -> Result<BoundCall> {
    check_pairs(args)?;
    let name = |i| {
        let wrong = || args.error(format!("{} must be a constant field name", args.describe(i)));
        args.constant_text(i).map(str::to_owned).ok_or_else(wrong)
    };
    let names = (0..args.len()).step_by(2).map(name).collect::<Result<_>>()?;
    args.list = args.list.drain(..).skip(1).step_by(2).collect();
    structure(args, names)
}

fn structure(args: &Args<'_>, names: Vec<String>) -> Result<BoundCall> {
    let field = |(i, name)| Field::new(name, args.ty(i).cloned().unwrap_or(Type::String));
    let fields: Vec<Field> = names.into_iter().enumerate().map(field).collect();
    Ok(BoundCall::Kernel(
        Type::structure(fields.clone())?,
        Arc::new(move |args, rows| {
            check_rows("a struct constructor", args, rows)?;
            let columns = args.iter().map(|a| a.clone().into_array(rows));
            Ok(nested::struct_array(&fields, columns.collect::<Result<_>>()?, None))
        }),
    ))
}

fn map_of(args: &mut Args<'_>) -> Result<BoundCall> {
    check_pairs(args)?;
    let mut every_second = |first| {
        let positions: Vec<usize> = (first..args.len()).step_by(2).collect();
        let ty = args.unify(&positions)?;
        list_of(positions.iter().map(|i| args.list[*i].clone()).collect(), ty)
    };
    args.list = vec![every_second(0)?, every_second(1)?];
    from_arrays(args)
}

/// The row boundaries of a map column under construction.
struct MapRows {
    offsets: Vec<i32>,
    valid: Vec<bool>,
}

impl MapRows {
    /// Ends a row, given the number of entries in all rows so far.
    fn push(&mut self, valid: bool, entries: usize) {
        self.offsets.push(entries as i32);
        self.valid.push(valid);
    }
}

/// A function that returns a map. `fill` returns the keys and values of all rows.
fn build(
    (key, value): (Type, Type),
    fill: impl Fn(&[Value], usize, &mut MapRows) -> Result<[ArrayRef; 2]> + Send + Sync + 'static,
) -> Result<BoundCall> {
    Ok(BoundCall::Kernel(
        Type::map(key.clone(), value.clone())?,
        Arc::new(move |args, rows| {
            check_rows("a map function", args, rows)?;
            let mut out = MapRows { offsets: vec![0], valid: Vec::new() };
            let [keys, values] = fill(args, rows, &mut out)?;
            let nulls = out.valid.into();
            Ok(nested::map_array((&key, &keys), (&value, &values), &out.offsets, Some(&nulls)))
        }),
    ))
}

fn from_arrays(args: &mut Args<'_>) -> Result<BoundCall> {
    build((element_type(args, 0)?, element_type(args, 1)?), |args, rows, out| {
        let (mut keys, mut values) = (Vec::new(), Vec::new());
        for row in 0..rows {
            let both = args[0].elements(row).zip(args[1].elements(row));
            let both = both.filter(|(k, v)| k.len() == v.len());
            let (k, v) = both.clone().unwrap_or_default();
            keys.extend(k.map(|i| i as u32));
            values.extend(v.map(|i| i as u32));
            out.push(both.is_some(), keys.len());
        }
        let elements = |i: usize| args[i].array().as_list::<i32>().values();
        Ok([take(elements(0), &keys)?, take(elements(1), &values)?])
    })
}

fn entry_types(args: &Args<'_>) -> Result<(Type, Type)> {
    match args.ty(0).cloned() {
        Some(Type::Map(key, value)) => Ok((*key, *value)),
        _ => Err(args.error(format!("{} is not a map", args.describe(0)))),
    }
}

/// The keys (0), the values (1) or the entries of a map.
fn to_list(args: &Args<'_>, column: Option<usize>) -> Result<BoundCall> {
    let (key, value) = entry_types(args)?;
    let fields = vec![Field::new("key", key), Field::new("value", value)];
    let of = column.map_or_else(|| Type::Struct(fields.clone()), |i| fields[i].ty.clone());
    Ok(BoundCall::Kernel(
        Type::List(Box::new(of.clone())),
        Arc::new(move |args, _| {
            let map = args[0].array().as_map();
            let elements = match column {
                Some(i) => map.entries().column(i).clone(),
                None => nested::struct_array(&fields, map.entries().columns().to_vec(), None),
            };
            Ok(nested::list_array(&of, map.offsets().clone(), elements, map.nulls().cloned()))
        }),
    ))
}

fn merge(args: &mut Args<'_>) -> Result<BoundCall> {
    args.unify(&(0..args.len()).collect::<Vec<_>>())?;
    build(entry_types(args)?, |args, rows, out| {
        let mut picked = Vec::new();
        for row in 0..rows {
            let mut start = 0;
            for map in args {
                picked.extend(map.elements(row).unwrap_or_default().map(|i| (start + i) as u32));
                start += map.array().as_map().keys().len();
            }
            out.push(args.iter().any(|map| map.is_valid(row)), picked.len());
        }
        let column = |i| {
            let parts = args.iter().map(|map| map.array().as_map().entries().column(i).clone());
            take(&concat(&parts.collect::<Vec<_>>())?, &picked)
        };
        Ok([column(0)?, column(1)?])
    })
}

fn histogram(args: &mut Args<'_>) -> Result<BoundCall> {
    let of = element_type(args, 0)?;
    build((of.clone(), Type::Int), move |args, rows, out| {
        let values = args[0].array().as_list::<i32>().values();
        let compare = compare::comparator(values, values, &of)?;
        let (mut keys, mut counts, mut sorted) = (Vec::new(), Vec::new(), Vec::new());
        for row in 0..rows {
            sorted.clear();
            sorted
                .extend(args[0].elements(row).unwrap_or_default().filter(|i| values.is_valid(*i)));
            sorted.sort_by(|a, b| compare(*a, *b));
            for equal in sorted.chunk_by(|a, b| compare(*a, *b).is_eq()) {
                keys.push(equal[0] as u32);
                counts.push(equal.len() as i64);
            }
            out.push(args[0].is_valid(row), keys.len());
        }
        Ok([take(values, &keys)?, Arc::new(Int64Array::from(counts))])
    })
}

fn split(args: &mut Args<'_>) -> Result<BoundCall> {
    coerce_strings(args, 3)?;
    build((Type::String, Type::String), |args, rows, out| {
        let (mut keys, mut values, mut count) = (StringBuilder::new(), StringBuilder::new(), 0);
        for row in 0..rows {
            let delimiter = |i: usize, default| {
                let given = args.get(i).map_or(Some(default), |a| StringArg::of(a).get(row));
                given.filter(|text| !text.is_empty())
            };
            let all =
                StringArg::of(&args[0]).get(row).zip(delimiter(1, ",").zip(delimiter(2, "=")));
            let (text, (separator, assignment)) = all.unwrap_or_default();
            for entry in text.split(separator).filter(|entry| !entry.is_empty()) {
                let (key, value) = entry.split_once(assignment).unzip();
                keys.append_value(key.unwrap_or(entry));
                values.append_option(value);
                count += 1;
            }
            out.push(all.is_some(), count);
        }
        Ok([Arc::new(keys.finish()), Arc::new(values.finish())])
    })
}
