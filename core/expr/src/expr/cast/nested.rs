//! Casts of lists, structs and maps. Each element or field is cast by itself, and struct fields
//! are matched by name. In the text of a struct or map, bytes are base64.

use super::write_value;
use crate::decode;
use crate::expr::eval::{Kernel, Value};
use crate::expr::json;
use crate::failures;
use crate::types::{Field, Type, nested};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, new_null_array};
use std::sync::Arc;
use wellhead_base::Result;

/// The cast to a nested type, if there is one.
pub(super) fn kernel(from: &Type, to: &Type) -> Result<Option<Kernel>> {
    Ok(Some(match (from, to.clone()) {
        (Type::String | Type::Json, _) => {
            let parsed = with_json_children(to);
            let cast = child(&parsed, to)?;
            Arc::new(move |args, _| {
                cast(&decode::from_json_or_null(args[0].array().as_string(), &parsed))
            })
        }

        (Type::List(from), Type::List(to)) => {
            let cast = child(from, &to)?;
            Arc::new(move |args, _| {
                let list = args[0].array().as_list::<i32>();
                let since = failures::mark();
                let elements = cast(list.values())?;
                attribute_failures(since, list, list.offsets());
                Ok(nested::list_array(&to, list.offsets().clone(), elements, list.nulls().cloned()))
            })
        }

        (Type::Map(from_key, from_value), Type::Map(key, value)) => {
            let (cast_key, cast_value) = (child(from_key, &key)?, child(from_value, &value)?);
            Arc::new(move |args, _| {
                let map = args[0].array().as_map();
                let since = failures::mark();
                let (keys, values) = (cast_key(map.keys())?, cast_value(map.values())?);
                attribute_failures(since, map, map.offsets());
                Ok(nested::map_array((&key, &keys), (&value, &values), map.offsets(), map.nulls()))
            })
        }

        (Type::Struct(from), Type::Struct(to)) => {
            // The fields of `ROW(a, b)` have no names of their own.
            let anonymous = |(i, f): (usize, &Field)| {
                f.name == format!("c{i}") && to.iter().all(|t| t.name != f.name)
            };
            let by_position = from.len() == to.len() && from.iter().enumerate().all(anonymous);
            let source = |member: &Field| {
                let names = if by_position { &to } else { from };
                let index = names.iter().position(|f| f.name == member.name);
                index.map(|i| Ok((i, child(&from[i].ty, &member.ty)?))).transpose()
            };
            let sources = to.iter().map(source).collect::<Result<Vec<_>>>()?;
            if sources.iter().all(Option::is_none) {
                return Ok(None);
            }

            Arc::new(move |args, _| {
                let given = args[0].array().as_struct();
                let columns = sources.iter().zip(&to).map(|(source, member)| match source {
                    Some((i, cast)) => cast(&nested::member(given, *i)),
                    None => Ok(new_null_array(&member.ty.arrow(), given.len())),
                });
                Ok(nested::struct_array(
                    &to,
                    columns.collect::<Result<_>>()?,
                    given.nulls().cloned(),
                ))
            })
        }
        _ => return Ok(None),
    }))
}

/// Moves the failures of elements to their rows. A slice has elements that belong to none.
fn attribute_failures(since: usize, parent: &dyn Array, offsets: &[i32]) {
    failures::remap(since..failures::mark(), &|element| {
        let row = offsets.partition_point(|start| *start as usize <= element).checked_sub(1)?;
        (row < parent.len() && parent.is_valid(row)).then_some(row)
    });
}

fn child(from: &Type, to: &Type) -> Result<impl Fn(&ArrayRef) -> Result<ArrayRef> + use<>> {
    let cast = (from != to).then(|| super::kernel(from, to)).transpose()?;
    Ok(move |array: &ArrayRef| match &cast {
        Some(cast) => cast(&[Value::Array(array.clone())], array.len()),
        None => Ok(array.clone()),
    })
}

fn with_json_children(ty: &Type) -> Type {
    let json = |ty: &Type| if *ty == Type::Bytes { Type::Bytes } else { Type::Json };
    match ty {
        Type::Struct(members) => {
            Type::Struct(members.iter().map(|m| Field::new(&m.name, json(&m.ty))).collect())
        }
        Type::Map(key, value) => Type::Map(key.clone(), Box::new(json(value))),
        _ => Type::List(Box::new(Type::Json)),
    }
}

pub(super) fn write_struct(array: &ArrayRef, members: &[Field], row: usize, out: &mut String) {
    out.push('{');
    for (member, values) in members.iter().zip(array.as_struct().columns()) {
        write_member(&member.name, values, &member.ty, row, out);
    }
    out.push('}');
}

pub(super) fn write_map(
    array: &ArrayRef,
    (key, value): (&Type, &Type),
    row: usize,
    out: &mut String,
) {
    let (map, mut name) = (array.as_map(), String::new());
    out.push('{');
    for i in nested::range(map.value_offsets(), row) {
        name.clear();
        write_value(map.keys(), key, i, false, &mut name);
        write_member(&name, map.values(), value, i, out);
    }
    out.push('}');
}

fn write_member(name: &str, values: &ArrayRef, ty: &Type, row: usize, out: &mut String) {
    if !out.ends_with('{') {
        out.push(',');
    }
    json::quote(name, out);
    out.push(':');
    write_json(values, ty, row, out);
}

pub(crate) fn write_json(values: &ArrayRef, ty: &Type, row: usize, out: &mut String) {
    if *ty == Type::Bytes && values.is_valid(row) {
        json::quote(&decode::to_base64(values.as_binary::<i32>().value(row)), out);
    } else if values.is_null(row) || !write_value(values, ty, row, true, out) {
        out.push_str("null");
    }
}
