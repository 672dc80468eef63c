//! Coerces the Arrow columns that a user function returns to their declared types.
//!
//! A value that does not fit is an error that names its row, never a null.
//!
//! | declared | accepted Arrow types |
//! |---|---|
//! | any | Null; dictionary and run-end encodings of accepted types |
//! | bool, string, bytes | the same type in any width, and views |
//! | int | integers; floats and decimals without a fraction |
//! | float | integers, floats, decimals |
//! | decimal | the same, if no digit is lost |
//! | timestamp | timestamps and dates, truncated to milliseconds |
//! | list | any list type with accepted elements |
//! | struct | structs, by field name; a missing field is null |
//! | map | maps, and lists of key-value structs |
//! | list, struct, map | JSON strings |
//! | json | JSON strings; other types but times, durations, intervals and unions are serialized |

use crate::format;
use crate::types::{Type, nested};
use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{Array, ArrayRef, ListArray, MapArray, StructArray, new_null_array};
use arrow_buffer::OffsetBuffer;
use arrow_cast::display::array_value_to_string;
use arrow_schema::{DataType, Field};
use std::sync::Arc;

/// Coerces a column. An error completes the sentence "the function returned `name` ...".
pub(super) fn column(array: &ArrayRef, ty: &Type) -> Result<ArrayRef, String> {
    let from = array.data_type();
    match from {
        _ if is_untyped_null(array) => return Ok(new_null_array(&ty.arrow(), array.len())),
        DataType::Dictionary(_, of) => return column(&cast(array, of)?, ty),
        DataType::RunEndEncoded(_, of) => return column(&cast(array, of.data_type())?, ty),
        _ => {}
    }

    match ty {
        Type::Json => return json(array),
        _ if ty.is_nested() && Type::of_arrow(from) == Some(Type::String) => {
            return format::from_json(cast(array, &DataType::Utf8)?.as_string(), ty).map_err(
                |(row, reason)| format!("{}: row {row}: {reason}", type_mismatch(from, ty)),
            );
        }
        Type::List(of) => return list(array, of),
        Type::Struct(members) => {
            return structure(
                array.as_struct_opt().ok_or_else(|| type_mismatch(from, ty))?,
                members,
            );
        }
        Type::Map(key, value) => {
            return map(array, key, value)?.ok_or_else(|| type_mismatch(from, ty));
        }
        _ if *from == ty.arrow() => return Ok(array.clone()),
        _ => {}
    }

    let accepted = match ty {
        Type::Int => from.is_integer() || from.is_floating() || from.is_decimal(),
        Type::Float | Type::Decimal { .. } => from.is_numeric(),
        _ => Type::of_arrow(from).as_ref() == Some(ty),
    };
    if !accepted {
        return Err(type_mismatch(from, ty));
    }

    let converted = cast(array, &ty.arrow())?;
    let lost = |i: &usize| array.is_valid(*i) && converted.is_null(*i);
    let mut wrong = (converted.null_count() > array.null_count())
        .then(|| (0..array.len()).find(lost))
        .flatten();
    if wrong.is_none() && *ty == Type::Int && !from.is_integer() {
        wrong = first_fractional_row(array, &converted)?;
    }
    if let (None, Type::Decimal { .. }) = (wrong, ty) {
        wrong = first_changed_row(array, &converted)?;
    }

    match wrong {
        None => Ok(converted),
        Some(row) => {
            let what = match ty {
                Type::Int => "a 64-bit int".to_owned(),
                ty => format!("a {ty}"),
            };
            Err(format!(
                "with {} in row {row}, which is not {what}",
                array_value_to_string(array, row).unwrap_or_default()
            ))
        }
    }
}

/// Whether the column's type marks it as all null. `_polars.py` uses durations for that.
fn is_untyped_null(array: &ArrayRef) -> bool {
    match array.data_type() {
        DataType::Null => true,
        DataType::Duration(_) => array.null_count() == array.len(),
        _ => false,
    }
}

/// The first row that lost a fraction in a cast to an integer.
fn first_fractional_row(array: &ArrayRef, converted: &ArrayRef) -> Result<Option<usize>, String> {
    if array.data_type().is_floating() {
        let floats = cast(array, &DataType::Float64)?;
        let floats = floats.as_primitive::<Float64Type>();
        return Ok(
            (0..floats.len()).find(|i| floats.is_valid(*i) && floats.value(*i).fract() != 0.0)
        );
    }
    first_changed_row(array, converted)
}
/// The first row whose value the cast changed.
fn first_changed_row(array: &ArrayRef, converted: &ArrayRef) -> Result<Option<usize>, String> {
    let back = cast(converted, array.data_type())?;
    if *back == **array {
        return Ok(None);
    }
    Ok((0..array.len()).find(|i| array.is_valid(*i) && array.slice(*i, 1) != back.slice(*i, 1)))
}

fn type_mismatch(from: &DataType, ty: &Type) -> String {
    format!("as {from}, but it is declared as {ty}")
}

fn cast(array: &ArrayRef, to: &DataType) -> Result<ArrayRef, String> {
    arrow_cast::cast(array, to)
        .map_err(|e| format!("as {}, which cannot be converted: {e}", array.data_type()))
}

/// Converts any list type to a `ListArray` without unreferenced elements.
fn lists(array: &ArrayRef) -> Result<Option<ListArray>, String> {
    let (DataType::List(of)
    | DataType::LargeList(of)
    | DataType::FixedSizeList(of, _)
    | DataType::ListView(of)
    | DataType::LargeListView(of)) = array.data_type()
    else {
        return Ok(None);
    };
    let item = Arc::new(Field::new("item", of.data_type().clone(), true));
    let all = cast(array, &DataType::List(item.clone()))?;
    let all = all.as_list::<i32>();
    let (first, last) = (all.value_offsets()[0], all.value_offsets()[all.len()]);
    let ends: Vec<i32> = all.value_offsets().iter().map(|o| o - first).collect();
    let values = all.values().slice(first as usize, (last - first) as usize);
    Ok(Some(ListArray::new(item, OffsetBuffer::new(ends.into()), values, all.nulls().cloned())))
}

fn list(array: &ArrayRef, of: &Type) -> Result<ArrayRef, String> {
    let all = lists(array)?
        .ok_or_else(|| type_mismatch(array.data_type(), &Type::List(Box::new(of.clone()))))?;
    let values = column(all.values(), of).map_err(|e| format!("with elements {e}"))?;
    Ok(nested::list_array(of, all.offsets().clone(), values, all.nulls().cloned()))
}

fn structure(array: &StructArray, members: &[crate::types::Field]) -> Result<ArrayRef, String> {
    let names = array.column_names();
    if let Some(extra) = names.iter().find(|n| members.iter().all(|m| m.name != **n)) {
        return Err(format!("with a field \"{extra}\" that is not declared"));
    }
    let columns = members.iter().map(|m| match names.iter().position(|n| *n == m.name) {
        Some(i) => column(&nested::member(array, i), &m.ty)
            .map_err(|e| format!("with field \"{}\" {e}", m.name)),
        None => Ok(new_null_array(&m.ty.arrow(), array.len())),
    });
    Ok(nested::struct_array(members, columns.collect::<Result<_, _>>()?, array.nulls().cloned()))
}

/// None unless it is a map or a list of pairs.
fn map(array: &ArrayRef, key: &Type, value: &Type) -> Result<Option<ArrayRef>, String> {
    let list = lists(array)?;
    let entries = match &list {
        Some(list) => list.values().as_struct_opt().map(|pairs| (list.offsets(), pairs.columns())),
        None => array.as_map_opt().map(|map| (map.offsets(), map.entries().columns())),
    };
    let Some((offsets, [keys, values])) = entries else { return Ok(None) };
    let keys = column(keys, key).map_err(|e| format!("with keys {e}"))?;
    let values = column(values, value).map_err(|e| format!("with values {e}"))?;
    if keys.null_count() > 0 {
        return Err("with a null key".to_owned());
    }
    Ok(Some(nested::map_array((key, &keys), (value, &values), offsets, array.nulls())))
}

/// A nested column, prepared for row-wise JSON serialization.
enum JsonTree {
    Leaf(Type, ArrayRef),
    List(ListArray, Box<JsonTree>),
    Struct(StructArray, Vec<(String, JsonTree)>),
    Map(MapArray, Box<JsonTree>, Box<JsonTree>),
}

fn json(array: &ArrayRef) -> Result<ArrayRef, String> {
    let rows = array.len();
    if Type::of_arrow(array.data_type()) == Some(Type::String) {
        let texts = cast(array, &DataType::Utf8)?;
        let column = texts.as_string::<i32>();
        for row in (0..rows).filter(|i| column.is_valid(*i)) {
            let text = column.value(row);
            format::check_json(text).map_err(|e| {
                let hint = if text.starts_with(['{', '[', '"']) {
                    ""
                } else {
                    "; a JSON string needs quotes"
                };
                format!("with {} in row {row}, which is not JSON ({e}){hint}", format::quoted(text))
            })?;
        }
        return Ok(texts);
    }
    let tree = JsonTree::of(array)?;
    let (mut out, mut text) = (StringBuilder::with_capacity(rows, 0), Vec::new());
    for row in 0..rows {
        if array.is_null(row) {
            out.append_null();
            continue;
        }
        text.clear();
        tree.write(row, &mut text);
        out.append_value(std::str::from_utf8(&text).expect("the JSON writer produces UTF-8"));
    }
    Ok(Arc::new(out.finish()))
}

impl JsonTree {
    fn of(array: &ArrayRef) -> Result<JsonTree, String> {
        if let Some(all) = lists(array)? {
            let items = JsonTree::of(all.values())?;
            return Ok(JsonTree::List(all, Box::new(items)));
        }
        Ok(match array.data_type() {
            DataType::Struct(fields) => {
                let of = array.as_struct();
                let parts = fields
                    .iter()
                    .zip(of.columns())
                    .map(|(f, c)| Ok((f.name().clone(), JsonTree::of(c)?)));
                JsonTree::Struct(of.clone(), parts.collect::<Result<_, String>>()?)
            }
            DataType::Map(_, _) => {
                let of = array.as_map();
                JsonTree::Map(
                    of.clone(),
                    Box::new(JsonTree::of(of.keys())?),
                    Box::new(JsonTree::of(of.values())?),
                )
            }
            _ if is_untyped_null(array) => {
                JsonTree::Leaf(Type::String, column(array, &Type::String)?)
            }
            DataType::Dictionary(_, of) => JsonTree::of(&cast(array, of)?)?,
            DataType::RunEndEncoded(_, of) => JsonTree::of(&cast(array, of.data_type())?)?,
            other => {
                let ty = Type::of_arrow(other).ok_or_else(|| type_mismatch(other, &Type::Json))?;
                let values = column(array, &ty)?;
                JsonTree::Leaf(ty, values)
            }
        })
    }
    fn is_null(&self, row: usize) -> bool {
        match self {
            JsonTree::Leaf(_, a) => a.is_null(row),
            JsonTree::List(a, _) => a.is_null(row),
            JsonTree::Struct(a, _) => a.is_null(row),
            JsonTree::Map(a, _, _) => a.is_null(row),
        }
    }
    fn write(&self, row: usize, to: &mut Vec<u8>) {
        if self.is_null(row) {
            to.extend_from_slice(b"null");
            return;
        }

        match self {
            JsonTree::Leaf(ty, a) => format::write_json(ty, a, row, to),
            JsonTree::List(a, items) => {
                to.push(b'[');
                let (from, end) = (a.value_offsets()[row], a.value_offsets()[row + 1]);
                for i in from..end {
                    if i > from {
                        to.push(b',');
                    }
                    items.write(i as usize, to);
                }
                to.push(b']');
            }

            JsonTree::Struct(_, parts) => {
                to.push(b'{');
                for (i, (name, part)) in parts.iter().enumerate() {
                    if i > 0 {
                        to.push(b',');
                    }
                    format::write_json_text(name, to);
                    to.push(b':');
                    part.write(row, to);
                }
                to.push(b'}');
            }

            JsonTree::Map(a, keys, values) => {
                to.push(b'{');
                let (from, end) = (a.value_offsets()[row], a.value_offsets()[row + 1]);
                for i in from..end {
                    if i > from {
                        to.push(b',');
                    }
                    let start = to.len();
                    keys.write(i as usize, to);
                    // JSON keys are strings, so numbers need quotes.
                    if to[start] != b'"' {
                        to.insert(start, b'"');
                        to.push(b'"');
                    }
                    to.push(b':');
                    values.write(i as usize, to);
                }
                to.push(b'}');
            }
        }
    }
}

#[cfg(test)]
#[path = "coerce_tests.rs"]
mod tests;
