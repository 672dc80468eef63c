//! The Arrow arrays of list, struct and map columns.
//!
//! The constructors panic unless their parts have the declared types and matching lengths.

use super::{Field, Type};
use arrow_array::{Array, ArrayRef, ListArray, MapArray, StructArray, UInt32Array};
use arrow_buffer::{NullBuffer, OffsetBuffer};
use arrow_schema::{DataType, Field as ArrowField, FieldRef, Fields, SortOptions};
use std::ops::Range;
use std::sync::Arc;

/// How deep types may be nested. Every walk over a type is recursive.
pub const DEPTH_MAX: usize = 32;

/// Field metadata that distinguishes json from string inside a nested type. It is not Arrow's
/// extension type, so that user functions see plain strings.
const JSON_MARKER: &str = "wellhead.json";

pub(super) fn child(name: &str, ty: &Type) -> FieldRef {
    let field = ArrowField::new(name, ty.arrow(), true);
    if *ty != Type::Json {
        return Arc::new(field);
    }
    Arc::new(field.with_metadata([(JSON_MARKER.to_owned(), "true".to_owned())]))
}
pub(super) fn children(members: &[Field]) -> Fields {
    members.iter().map(|m| child(&m.name, &m.ty)).collect()
}
fn entry(key: &Type, value: &Type) -> Fields {
    [Arc::new(ArrowField::new("key", key.arrow(), false)), child("value", value)].into()
}
pub(super) fn entries(key: &Type, value: &Type) -> FieldRef {
    Arc::new(ArrowField::new("entries", DataType::Struct(entry(key, value)), false))
}

/// The type of an element or field, given its Arrow field.
pub fn type_of(field: &ArrowField) -> Option<Type> {
    match Type::of_arrow(field.data_type())? {
        Type::String if field.metadata().get(JSON_MARKER).is_some() => Some(Type::Json),
        ty => Some(ty),
    }
}

/// The positions of a row's elements or entries.
#[inline]
pub fn range(offsets: &[i32], row: usize) -> Range<usize> {
    offsets[row] as usize..offsets[row + 1] as usize
}

pub fn list_array(
    of: &Type,
    offsets: OffsetBuffer<i32>,
    elements: ArrayRef,
    nulls: Option<NullBuffer>,
) -> ArrayRef {
    Arc::new(ListArray::new(child("item", of), offsets, elements, nulls))
}

pub fn struct_array(
    members: &[Field],
    columns: Vec<ArrayRef>,
    nulls: Option<NullBuffer>,
) -> ArrayRef {
    Arc::new(StructArray::new(children(members), columns, nulls))
}

/// Sorts each map by key, so that equal maps are equal bytes in state and in record keys. The last
/// of equal keys wins, and a map with a null key is null.
pub fn map_array(
    (key, keys): (&Type, &ArrayRef),
    (value, values): (&Type, &ArrayRef),
    offsets: &[i32],
    nulls: Option<&NullBuffer>,
) -> ArrayRef {
    let compare = arrow_ord::ord::make_comparator(keys, keys, SortOptions::default())
        .expect("an array is comparable with itself");
    let (mut kept, mut lengths, mut valid, mut map) = (vec![], vec![], vec![], vec![]);
    for row in 0..offsets.len() - 1 {
        valid.push(
            nulls.is_none_or(|n| n.is_valid(row)) && range(offsets, row).all(|i| keys.is_valid(i)),
        );
        map.extend(range(offsets, row).rev().filter(|_| valid[row]));
        map.sort_by(|a, b| compare(*a, *b));
        map.dedup_by(|a, b| compare(*a, *b).is_eq());
        lengths.push(map.len());
        kept.extend(map.drain(..).map(|i| i as u32));
    }
    let kept = UInt32Array::from(kept);
    let take = |a| arrow_select::take::take(a, &kept, None).expect("the positions are in range");
    let pairs = StructArray::new(entry(key, value), vec![take(keys), take(values)], None);
    let offsets = OffsetBuffer::from_lengths(lengths);
    Arc::new(MapArray::new(entries(key, value), offsets, pairs, Some(valid.into()), false))
}

/// A field's column, which is null wherever the struct is.
pub fn member(of: &StructArray, index: usize) -> ArrayRef {
    let has_bitmap = !of.column(index).data_type().is_null();
    let Some(nulls) = of.nulls().filter(|_| has_bitmap) else { return of.column(index).clone() };
    let absent = arrow_array::BooleanArray::new(!nulls.inner(), None);
    arrow_select::nullif::nullif(of.column(index), &absent).expect("the lengths are equal")
}
