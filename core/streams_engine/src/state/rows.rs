//! The row encoding of stores, changelogs and repartition topics.
//!
//! Each column is a presence byte (0: null) followed by the value. `Ordered` preserves the sort
//! order, for keys; `Plain` is shorter and faster, for values. The encoding is stable across
//! releases.
//!
//! The elements of lists, structs and maps are encoded like columns. Integers are big-endian, and a
//! *length* is a base-128 varint, least significant first.
//!
//! | type | encoding |
//! |---|---|
//! | bool | one byte |
//! | int, timestamps | 8 bytes, sign bit inverted |
//! | float | 8 bytes, sign bit inverted, or all bits if negative; in keys, minus zero and NaN are normalized |
//! | decimal | 16 bytes, sign bit inverted |
//! | numeric | the 18 bytes of its column; in keys, without zeros at the end of its fraction |
//! | text, JSON, bytes | in values, length-prefixed; in keys, terminated by `00 00` with zero escaped as `00 ff`, which preserves the sort order |
//! | list | the count as a length, then the items |
//! | struct | the fields in order |
//! | map | the count, then keys and values sorted by key |

use crate::chunk::kernel;
use crate::types::{Type, nested};
use arrow_array::builder::{
    BinaryBuilder, BooleanBuilder, Decimal128Builder, Float64Builder, Int64Builder,
};
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array,
    StringArray,
};
use arrow_buffer::{NullBufferBuilder, OffsetBuffer};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::decode::{Column, append_range};
use wellhead_expr::types::integers;
use wellhead_expr::{Field, numeric};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// Byte order equals value order: nulls first, strings bytewise. Zeros and NaNs are
    /// canonicalized, and NaN is the greatest float.
    Ordered,
    /// Strings are length-prefixed.
    Plain,
}

/// Encoded rows in one buffer.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    pub bytes: Vec<u8>,
    /// Where each row ends.
    pub ends: Vec<usize>,
}
impl Rows {
    pub fn len(&self) -> usize {
        self.ends.len()
    }
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }
    #[inline]
    pub fn get(&self, row: usize) -> &[u8] {
        let start = if row == 0 { 0 } else { self.ends[row - 1] };
        &self.bytes[start..self.ends[row]]
    }
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.len()).map(|i| self.get(i))
    }
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.ends.clear();
    }
    #[inline]
    pub fn push(&mut self, row: &[u8]) {
        self.bytes.extend_from_slice(row);
        self.ends.push(self.bytes.len());
    }
}

enum TypedColumn<'a> {
    Bool(&'a BooleanArray),
    /// Ints or timestamps.
    Int(Int64Array),
    Float(&'a Float64Array),
    Decimal(&'a Decimal128Array),
    Text(&'a StringArray),
    Bytes(&'a BinaryArray),
    Numeric(&'a BinaryArray),
    /// A list or map with its offsets, or a struct without, and the child columns. It is encoded
    /// as the number of entries (but for a struct), then each entry's children.
    Nested(&'a ArrayRef, Option<&'a [i32]>, Vec<TypedColumn<'a>>),
}

fn typed<'a>(t: &Type, c: &'a ArrayRef) -> TypedColumn<'a> {
    match t {
        Type::Bool => TypedColumn::Bool(c.as_boolean()),
        Type::Int | Type::Timestamp | Type::Micros { .. } => TypedColumn::Int(integers::as_ints(c)),
        Type::Float => TypedColumn::Float(c.as_primitive::<Float64Type>()),
        Type::Decimal { .. } => TypedColumn::Decimal(c.as_primitive::<Decimal128Type>()),
        Type::String | Type::Json => TypedColumn::Text(c.as_string::<i32>()),
        Type::Bytes => TypedColumn::Bytes(c.as_binary::<i32>()),
        Type::Numeric => TypedColumn::Numeric(c.as_binary::<i32>()),
        Type::List(of) => {
            let list = c.as_list::<i32>();
            TypedColumn::Nested(c, Some(list.value_offsets()), vec![typed(of, list.values())])
        }
        Type::Map(key, value) => {
            let map = c.as_map();
            let children = vec![typed(key, map.keys()), typed(value, map.values())];
            TypedColumn::Nested(c, Some(map.value_offsets()), children)
        }
        Type::Struct(members) => {
            let children = members.iter().zip(c.as_struct().columns());
            TypedColumn::Nested(c, None, children.map(|(m, c)| typed(&m.ty, c)).collect())
        }
    }
}

const SIGN: u64 = 1 << 63;
const WIDE_SIGN: u128 = 1 << 127;

pub(crate) fn float_ordered(f: f64) -> u64 {
    let bits = f.to_bits();
    if bits & SIGN == 0 { bits ^ SIGN } else { !bits }
}
pub(crate) fn float_from(bits: u64) -> f64 {
    f64::from_bits(if bits & SIGN == 0 { !bits } else { bits ^ SIGN })
}

/// Maps -0.0 to 0.0, and every NaN to the same NaN.
fn canonical_float(x: f64) -> f64 {
    if x.is_nan() { f64::NAN } else { x + 0.0 }
}
/// Canonicalizes key columns, so that equal keys have equal bytes and partitions.
pub fn key_columns<'a>(
    fields: impl IntoIterator<Item = &'a Field>,
    columns: &[ArrayRef],
) -> Vec<ArrayRef> {
    let trimmed = fields.into_iter().zip(columns).map(|(field, c)| numeric::trim_all(c, &field.ty));
    with_canonical_floats(&trimmed.collect::<Vec<_>>())
}
pub(crate) fn with_canonical_floats(columns: &[ArrayRef]) -> Vec<ArrayRef> {
    let odd = |x: &f64| x.to_bits() != canonical_float(*x).to_bits();
    let one = |c: &ArrayRef| -> ArrayRef {
        if let Some(s) = c.as_struct_opt() {
            let members = with_canonical_floats(s.columns());
            return Arc::new(arrow_array::StructArray::new(
                s.fields().clone(),
                members,
                s.nulls().cloned(),
            ));
        }
        match c.as_primitive_opt::<Float64Type>() {
            Some(f) if f.values().iter().any(odd) => {
                Arc::new(f.unary::<_, Float64Type>(canonical_float))
            }
            _ => c.clone(),
        }
    };
    columns.iter().map(one).collect()
}

/// Ordered text: a zero byte inside is written 0x00 0xff, and 0x00 0x00 ends it, so that a prefix
/// comes first.
fn put_ordered(out: &mut Vec<u8>, text: &[u8]) {
    if text.contains(&0) {
        for b in text {
            out.push(*b);
            if *b == 0 {
                out.push(0xff);
            }
        }
    } else {
        out.extend_from_slice(text);
    }
    out.extend_from_slice(&[0, 0]);
}

/// A timestamp as `encode` writes it.
#[inline]
pub(crate) fn put_time(time: i64, out: &mut Vec<u8>) {
    let mut bytes = [1; 9];
    bytes[1..].copy_from_slice(&(time as u64 ^ SIGN).to_be_bytes());
    out.extend_from_slice(&bytes);
}

pub fn put_len(out: &mut Vec<u8>, mut n: usize) {
    while n >= 0x80 {
        out.push(n as u8 | 0x80);
        n >>= 7;
    }
    out.push(n as u8);
}

impl TypedColumn<'_> {
    /// The values of an integer or timestamp column without nulls.
    fn integers(&self) -> Option<&[i64]> {
        match self {
            TypedColumn::Int(a) if a.null_count() == 0 => Some(a.values()),
            _ => None,
        }
    }

    fn put(&self, row: usize, layout: Layout, out: &mut Vec<u8>) {
        let valid = match self {
            TypedColumn::Bool(a) => a.is_valid(row),
            TypedColumn::Int(a) => a.is_valid(row),
            TypedColumn::Float(a) => a.is_valid(row),
            TypedColumn::Decimal(a) => a.is_valid(row),
            TypedColumn::Text(a) => a.is_valid(row),
            TypedColumn::Bytes(a) | TypedColumn::Numeric(a) => a.is_valid(row),
            TypedColumn::Nested(a, ..) => a.is_valid(row),
        };
        if !valid {
            out.push(0);
            return;
        }

        out.push(1);
        let text = |out: &mut Vec<u8>, t: &[u8]| {
            if layout == Layout::Ordered {
                put_ordered(out, t);
            } else {
                put_len(out, t.len());
                out.extend_from_slice(t);
            }
        };

        match self {
            TypedColumn::Bool(a) => out.push(u8::from(a.value(row))),
            TypedColumn::Int(a) => {
                out.extend_from_slice(&(a.value(row) as u64 ^ SIGN).to_be_bytes());
            }
            TypedColumn::Float(a) if layout == Layout::Ordered => {
                out.extend_from_slice(&float_ordered(canonical_float(a.value(row))).to_be_bytes());
            }
            TypedColumn::Float(a) => {
                out.extend_from_slice(&float_ordered(a.value(row)).to_be_bytes());
            }
            TypedColumn::Decimal(a) => {
                out.extend_from_slice(&(a.value(row) as u128 ^ WIDE_SIGN).to_be_bytes());
            }
            TypedColumn::Text(a) if layout == Layout::Plain => {
                let range = nested::range(a.value_offsets(), row);
                put_len(out, range.len());
                append_range(out, a.value_data(), range);
            }
            TypedColumn::Text(a) => text(out, a.value(row).as_bytes()),
            TypedColumn::Bytes(a) => text(out, a.value(row)),
            TypedColumn::Numeric(a) if layout == Layout::Ordered => {
                let value = numeric::decode(a.value(row)).expect("it is a column of numerics");
                out.extend(numeric::encode(numeric::trim(value)));
            }
            TypedColumn::Numeric(a) => out.extend_from_slice(a.value(row)),
            TypedColumn::Nested(_, None, members) => {
                members.iter().for_each(|m| m.put(row, layout, out));
            }
            TypedColumn::Nested(_, Some(offsets), children) => {
                let entries = nested::range(offsets, row);
                put_len(out, entries.len());
                for i in entries {
                    children.iter().for_each(|c| c.put(i, layout, out));
                }
            }
        }
    }
}

/// Whether a column has no null, and no zero byte that `put_ordered` would escape.
fn is_plain(column: &StringArray) -> bool {
    let offsets = column.value_offsets();
    let text = &column.value_data()[offsets[0] as usize..offsets[column.len()] as usize];
    column.null_count() == 0 && !text.contains(&0)
}

/// Appends the encoded rows to `rows`.
pub fn encode(types: &[Type], columns: &[ArrayRef], len: usize, layout: Layout, rows: &mut Rows) {
    assert_eq!(types.len(), columns.len(), "a column for each type");
    let cols: Vec<TypedColumn<'_>> = types.iter().zip(columns).map(|(t, c)| typed(t, c)).collect();
    rows.ends.reserve(len);
    if let ([TypedColumn::Text(column)], Layout::Ordered) = (&cols[..], layout)
        && is_plain(column)
    {
        // The usual key is one string, which needs no check per row.
        let (offsets, bytes) = (column.value_offsets(), column.value_data());
        rows.ends.extend((0..len).map(|row| {
            rows.bytes.push(1);
            append_range(&mut rows.bytes, bytes, nested::range(offsets, row));
            rows.bytes.extend_from_slice(&[0, 0]);
            rows.bytes.len()
        }));
        return;
    }

    let cols: Vec<_> = cols.iter().map(|column| (column.integers(), column)).collect();
    // Too low an estimate would double the buffer for its last bytes.
    let column_bytes = |(_, column): &(_, &TypedColumn<'_>)| match column {
        TypedColumn::Text(a) => 6 * len + (a.value_offsets()[len] - a.value_offsets()[0]) as usize,
        TypedColumn::Decimal(_) => 17 * len,
        _ => 9 * len,
    };
    rows.bytes.reserve(cols.iter().map(column_bytes).sum::<usize>() + 16);
    for row in 0..len {
        for (integers, column) in &cols {
            match integers {
                Some(values) => put_time(values[row], &mut rows.bytes),
                None => column.put(row, layout, &mut rows.bytes),
            }
        }
        rows.ends.push(rows.bytes.len());
    }
}

/// The error for stored bytes that cannot be decoded.
pub fn corrupt_row() -> Error {
    Error::new(
        Code::BAD_MSG,
        "a stored row cannot be read: it is corrupt, or was written with another schema",
    )
}

pub(crate) fn take<'a>(from: &mut &'a [u8], n: usize) -> Result<&'a [u8]> {
    if n > from.len() {
        return Err(corrupt_row());
    }
    let (head, rest) = from.split_at(n);
    *from = rest;
    Ok(head)
}
#[inline]
pub fn take_len(from: &mut &[u8]) -> Result<usize> {
    let mut n = 0usize;
    for shift in (0..35).step_by(7) {
        let b = take(from, 1)?[0];
        n |= usize::from(b & 0x7f) << shift;
        if b & 0x80 == 0 {
            return Ok(n);
        }
    }
    Err(corrupt_row())
}
pub fn take_u64(from: &mut &[u8]) -> Result<u64> {
    Ok(u64::from_be_bytes(take(from, 8)?.try_into().expect("eight bytes were taken")))
}

pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_len(out, bytes.len());
    if !bytes.is_empty() {
        out.extend_from_slice(bytes);
    }
}
pub fn take_bytes<'a>(from: &mut &'a [u8]) -> Result<&'a [u8]> {
    let n = take_len(from)?;
    take(from, n)
}
pub fn put_optional(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    out.push(u8::from(bytes.is_some()));
    bytes.inspect(|bytes| put_bytes(out, bytes));
}
pub fn take_optional<'a>(from: &mut &'a [u8]) -> Result<Option<&'a [u8]>> {
    (take(from, 1)?[0] != 0).then(|| take_bytes(from)).transpose()
}
/// A time whose bytes sort like the number.
pub(crate) fn sortable_time(time: i64) -> [u8; 8] {
    (time ^ i64::MIN).to_be_bytes()
}
/// Reads the `sortable_time` at the start of a key that this process has built.
pub(crate) fn sortable_time_of(key: &[u8]) -> i64 {
    i64::from_be_bytes(*key.first_chunk().expect("the key begins with a time")) ^ i64::MIN
}
pub(crate) fn take_f64(from: &mut &[u8]) -> Result<f64> {
    take_u64(from).map(f64::from_bits)
}
pub(crate) fn take_i64(from: &mut &[u8]) -> Result<i64> {
    take_u64(from).map(|x| x as i64)
}
fn take_ordered(from: &mut &[u8], scratch: &mut Vec<u8>) -> Result<()> {
    scratch.clear();
    loop {
        let zero = from.iter().position(|b| *b == 0).ok_or_else(corrupt_row)?;
        scratch.extend_from_slice(take(from, zero)?);
        match take(from, 2)?[1] {
            0 => return Ok(()),
            0xff => scratch.push(0),
            _ => return Err(corrupt_row()),
        }
    }
}

enum ColumnBuilder {
    Bool(BooleanBuilder),
    Int(Int64Builder, Type),
    Float(Float64Builder),
    Decimal(Decimal128Builder),
    Text(Column),
    Bytes(BinaryBuilder),
    Numeric(BinaryBuilder),
    Nested(Box<NestedBuilder>),
}

impl ColumnBuilder {
    fn new(t: &Type, len: usize) -> ColumnBuilder {
        match t {
            Type::Bool => ColumnBuilder::Bool(BooleanBuilder::with_capacity(len)),
            Type::Int | Type::Timestamp | Type::Micros { .. } => {
                ColumnBuilder::Int(Int64Builder::with_capacity(len), t.clone())
            }
            Type::Float => ColumnBuilder::Float(Float64Builder::with_capacity(len)),
            Type::Decimal { .. } => ColumnBuilder::Decimal(
                Decimal128Builder::with_capacity(len).with_data_type(t.arrow()),
            ),
            Type::String | Type::Json => ColumnBuilder::Text(Column::new(t, len)),
            Type::Bytes => ColumnBuilder::Bytes(BinaryBuilder::with_capacity(len, len * 8)),
            Type::Numeric => ColumnBuilder::Numeric(BinaryBuilder::with_capacity(len, 0)),
            Type::List(of) => NestedBuilder::start(t, [&**of]),
            Type::Map(key, value) => NestedBuilder::start(t, [&**key, &**value]),
            Type::Struct(members) => NestedBuilder::start(t, members.iter().map(|m| &m.ty)),
        }
    }
    fn null(&mut self) {
        match self {
            ColumnBuilder::Bool(b) => b.append_null(),
            ColumnBuilder::Int(b, _) => b.append_null(),
            ColumnBuilder::Float(b) => b.append_null(),
            ColumnBuilder::Decimal(b) => b.append_null(),
            ColumnBuilder::Text(b) => b.null(),
            ColumnBuilder::Bytes(b) | ColumnBuilder::Numeric(b) => b.append_null(),
            ColumnBuilder::Nested(b) => b.null(),
        }
    }
    fn read(&mut self, from: &mut &[u8], layout: Layout, scratch: &mut Vec<u8>) -> Result<()> {
        match take(from, 1)?[0] {
            0 => {
                self.null();
                return Ok(());
            }
            1 => {}
            _ => return Err(corrupt_row()),
        }
        match self {
            ColumnBuilder::Bool(b) => b.append_value(take(from, 1)?[0] != 0),
            ColumnBuilder::Int(b, _) => {
                b.append_value((take_u64(from)? ^ SIGN) as i64);
            }
            ColumnBuilder::Float(b) => b.append_value(float_from(take_u64(from)?)),
            ColumnBuilder::Decimal(b) => {
                let units = u128::from_be_bytes(
                    take(from, 16)?.try_into().expect("sixteen bytes were taken"),
                );
                b.append_value((units ^ WIDE_SIGN) as i128);
            }
            ColumnBuilder::Text(b) => {
                let text = text(from, layout, scratch)?;
                if !text.is_ascii() && std::str::from_utf8(text).is_err() {
                    return Err(corrupt_row());
                }
                b.bytes(text).map_err(Error::invalid_arg)?;
            }
            ColumnBuilder::Bytes(b) => b.append_value(text(from, layout, scratch)?),
            ColumnBuilder::Numeric(b) => {
                let bytes = take(from, numeric::KEY_BYTES + 1)?;
                numeric::decode(bytes).ok_or_else(corrupt_row)?;
                b.append_value(bytes);
            }
            ColumnBuilder::Nested(b) => b.read(from, layout, scratch)?,
        }
        Ok(())
    }
    fn finish(self) -> ArrayRef {
        match self {
            ColumnBuilder::Bool(mut b) => Arc::new(b.finish()),
            ColumnBuilder::Int(mut b, ty) => integers::typed(b.finish(), &ty),
            ColumnBuilder::Float(mut b) => Arc::new(b.finish()),
            ColumnBuilder::Decimal(mut b) => Arc::new(b.finish()),
            ColumnBuilder::Text(b) => b.finish(),
            ColumnBuilder::Bytes(mut b) | ColumnBuilder::Numeric(mut b) => Arc::new(b.finish()),
            ColumnBuilder::Nested(mut b) => b.finish(),
        }
    }
}

struct NestedBuilder {
    ty: Type,
    children: Vec<ColumnBuilder>,
    lengths: Vec<usize>,
    valid: NullBufferBuilder,
}

impl NestedBuilder {
    fn start<'a>(ty: &Type, children: impl IntoIterator<Item = &'a Type>) -> ColumnBuilder {
        ColumnBuilder::Nested(Box::new(NestedBuilder {
            ty: ty.clone(),
            children: children.into_iter().map(|t| ColumnBuilder::new(t, 0)).collect(),
            lengths: Vec::new(),
            valid: NullBufferBuilder::new(0),
        }))
    }
    fn null(&mut self) {
        if let Type::Struct(_) = self.ty {
            self.children.iter_mut().for_each(ColumnBuilder::null);
        }
        self.lengths.push(0);
        self.valid.append_null();
    }
    fn read(&mut self, from: &mut &[u8], layout: Layout, scratch: &mut Vec<u8>) -> Result<()> {
        let entries = if let Type::Struct(_) = self.ty { 1 } else { take_len(from)? };
        for _ in 0..entries {
            self.children.iter_mut().try_for_each(|c| c.read(from, layout, scratch))?;
        }
        self.lengths.push(entries);
        self.valid.append_non_null();
        Ok(())
    }
    fn finish(&mut self) -> ArrayRef {
        let mut children: Vec<ArrayRef> =
            self.children.drain(..).map(ColumnBuilder::finish).collect();
        let offsets = OffsetBuffer::from_lengths(self.lengths.drain(..));
        let nulls = self.valid.finish();
        match &self.ty {
            Type::List(of) => nested::list_array(of, offsets, children.remove(0), nulls),
            Type::Map(key, value) => nested::map_array(
                (key, &children[0]),
                (value, &children[1]),
                &offsets,
                nulls.as_ref(),
            ),
            Type::Struct(members) => nested::struct_array(members, children, nulls),
            ty => unreachable!("{ty} is not nested"),
        }
    }
}

fn text<'a, 'b: 'a>(
    from: &mut &'b [u8],
    layout: Layout,
    scratch: &'a mut Vec<u8>,
) -> Result<&'a [u8]> {
    if layout == Layout::Ordered {
        take_ordered(from, scratch)?;
        return Ok(scratch);
    }
    let n = take_len(from)?;
    take(from, n)
}

/// Reads rows into columns. `None` gives a row of nulls.
pub fn decode<'a>(
    types: &[Type],
    rows: impl IntoIterator<Item = Option<&'a [u8]>>,
    layout: Layout,
) -> Result<Vec<ArrayRef>> {
    let rows = rows.into_iter();
    let mut builds: Vec<ColumnBuilder> =
        types.iter().map(|t| ColumnBuilder::new(t, rows.size_hint().0)).collect();
    let mut scratch = Vec::new();
    for row in rows {
        match row {
            None => builds.iter_mut().for_each(ColumnBuilder::null),
            Some(mut from) => {
                for b in &mut builds {
                    // Most columns are integers, for which the call would cost more than the work.
                    if let ColumnBuilder::Int(b, _) = b
                        && let Some(([1, value @ ..], rest)) = from.split_first_chunk::<9>()
                    {
                        b.append_value((u64::from_be_bytes(*value) ^ SIGN) as i64);
                        from = rest;
                    } else {
                        b.read(&mut from, layout, &mut scratch)?;
                    }
                }
                if !from.is_empty() {
                    return Err(corrupt_row());
                }
            }
        }
    }
    Ok(builds.into_iter().map(ColumnBuilder::finish).collect())
}

/// Gathers rows from several arrays. Each element of `pick` is (array, row).
pub fn interleave(arrays: &[&ArrayRef], pick: &[(usize, usize)]) -> Result<ArrayRef> {
    let parts: Vec<&dyn Array> = arrays.iter().map(|a| &***a).collect();
    arrow_select::interleave::interleave(&parts, pick).map_err(kernel)
}
