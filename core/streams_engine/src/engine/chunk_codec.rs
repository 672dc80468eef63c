//! A chunk as bytes, column by column, for repartition topics and for rows that wait on disk.
//!
//! Integers are stored as their distance from the least one, in as few bytes as the greatest needs
//! (frame-of-reference encoding). Times and offsets then usually take two bytes each.
//!
//! After the number of rows come their times, packed; optional source offsets, packed; optional
//! changes, a u8 each; optional headers, a length and bytes each; and the columns. A *length* is a
//! base-128 varint.
//!
//! An optional part follows a u8 that is 1 if it is present. *Packed* integers are their minimum as
//! an i64, a width u8 of 0, 1, 2, 4 or 8, and each one's distance from the minimum in that many
//! little-endian bytes. A column is an optional Arrow validity bitmap, and then its values:
//!
//! | type | values |
//! |---|---|
//! | int, timestamp, the bits of a float | packed |
//! | string, json, bytes, numeric | their lengths, packed, and then all their bytes |
//! | others | a length and a row of that one column each |

use crate::chunk::{Chunk, Op, Origin};
use crate::headers::{Headers, is_well_formed};
use crate::state::rows::{
    self, Layout, Rows, corrupt_row, put_bytes, put_len, take, take_bytes, take_len,
};
use crate::types::{Schema, Type};
use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{Array, ArrayRef, BinaryArray, Float64Array, Int64Array, StringArray};
use arrow_buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use std::slice;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::numeric;
use wellhead_expr::types::integers;

/// The most rows of an encoded chunk.
pub(crate) const ROWS_MAX: usize = 4096;

/// Appends a chunk of 1 to `ROWS_MAX` rows.
pub(super) fn encode(chunk: &Chunk, out: &mut Vec<u8>) {
    assert!((1..=ROWS_MAX).contains(&chunk.len()), "the caller divides a chunk");
    put_origin(out, chunk);
    put_len(out, chunk.len());
    put_integers(out, &chunk.times);

    let offsets = chunk.origin.as_ref().map(|o| &o.offsets).filter(|offsets| !offsets.is_empty());
    put_optional(out, offsets, |out, offsets| put_integers(out, offsets));
    put_optional(out, chunk.ops.as_ref(), |out, ops| out.extend(ops.iter().map(|op| *op as u8)));
    put_optional(out, chunk.headers.as_ref(), |out, headers| {
        (0..chunk.len()).for_each(|row| put_bytes(out, headers.bytes(row).unwrap_or_default()));
    });

    for (field, column) in chunk.schema.fields().iter().zip(&chunk.columns) {
        put_column(out, &field.ty, column);
    }
}

pub(super) fn decode(schema: &Arc<Schema>, mut bytes: &[u8]) -> Result<Chunk> {
    let from = &mut bytes;
    let origin = take_origin(from)?;
    let len = Some(take_len(from)?).filter(|len| (1..=ROWS_MAX).contains(len));
    let len = len.ok_or_else(corrupt_row)?;
    let times = take_integers(from, len)?;

    let offsets = take_optional(from, |from| take_integers(from, len))?.unwrap_or_default();
    let ops = take_optional(from, |from| (0..len).map(|_| take_op(from)).collect())?;
    let headers = take_optional(from, |from| take_headers(from, len))?.flatten();

    let columns = schema.fields().iter().map(|field| take_column(from, &field.ty, len));
    let columns = columns.collect::<Result<_>>()?;
    if !from.is_empty() {
        return Err(corrupt_row());
    }

    let mut chunk = Chunk::new(schema.clone(), columns, times).with_headers(headers).with_ops(ops);
    chunk.origin = origin.map(|origin| Arc::new(Origin { offsets: offsets.into(), ..origin }));
    Ok(chunk)
}

/// Decodes a chunk and encodes it again, for the fuzz target.
#[cfg(feature = "test-util")]
pub fn reencode_chunk(schema: &Arc<Schema>, bytes: &[u8]) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    decode(schema, bytes).map(|chunk| encode(&chunk, &mut out)).map(|()| out)
}

pub(crate) fn put_origin(out: &mut Vec<u8>, chunk: &Chunk) {
    let origin = chunk.origin.as_deref();
    put_bytes(out, origin.map_or("", |o| &o.topic).as_bytes());
    put_len(out, origin.map_or(0, |o| o.partition + 1) as usize);
}

/// The origin without its offsets.
pub(crate) fn take_origin(from: &mut &[u8]) -> Result<Option<Origin>> {
    let topic = String::from_utf8_lossy(take_bytes(from)?);
    let partition = i32::try_from(take_len(from)?).map_err(|_| corrupt_row())? - 1;
    let offsets = Vec::new().into();
    Ok((!topic.is_empty()).then(|| Origin { topic: topic.into(), partition, offsets }))
}

pub(crate) fn take_op(from: &mut &[u8]) -> Result<Op> {
    let ops = [Op::Insert, Op::Delete, Op::Before, Op::After];
    ops.get(usize::from(take(from, 1)?[0])).copied().ok_or_else(corrupt_row)
}

fn take_headers(from: &mut &[u8], len: usize) -> Result<Option<Headers>> {
    let encoded: Vec<&[u8]> = (0..len).map(|_| take_bytes(from)).collect::<Result<_>>()?;
    if !encoded.iter().all(|headers| is_well_formed(headers)) {
        return Err(corrupt_row());
    }
    Ok(Headers::from_encoded(encoded.into_iter().map(Some)))
}

fn put_optional<T>(out: &mut Vec<u8>, value: Option<T>, put: impl FnOnce(&mut Vec<u8>, T)) {
    out.push(u8::from(value.is_some()));
    if let Some(value) = value {
        put(out, value);
    }
}

fn take_optional<T>(
    from: &mut &[u8],
    take_value: impl FnOnce(&mut &[u8]) -> Result<T>,
) -> Result<Option<T>> {
    (take(from, 1)?[0] != 0).then(|| take_value(from)).transpose()
}

fn put_column(out: &mut Vec<u8>, ty: &Type, column: &ArrayRef) {
    let nulls = column.nulls().filter(|nulls| nulls.null_count() > 0);
    put_optional(out, nulls, |out, nulls| {
        out.extend_from_slice(&nulls.inner().sliced()[..column.len().div_ceil(8)]);
    });

    match ty {
        Type::Int | Type::Timestamp | Type::Micros { .. } => {
            put_integers(out, integers::values(column));
        }
        Type::Float => {
            put_integers(out, column.as_primitive::<Float64Type>().values().inner().typed_data());
        }
        Type::String | Type::Json => {
            let texts = column.as_string::<i32>();
            put_strings(out, texts.value_offsets(), texts.value_data());
        }
        Type::Bytes | Type::Numeric => {
            let values = column.as_binary::<i32>();
            put_strings(out, values.value_offsets(), values.value_data());
        }
        Type::Bool | Type::Decimal { .. } | Type::List(_) | Type::Map(..) | Type::Struct(_) => {
            let (types, columns) = (slice::from_ref(ty), slice::from_ref(column));
            let mut values = Rows::default();
            rows::encode(types, columns, column.len(), Layout::Plain, &mut values);
            values.iter().for_each(|value| put_bytes(out, value));
        }
    }
}

fn take_column(from: &mut &[u8], ty: &Type, len: usize) -> Result<ArrayRef> {
    let nulls = take_optional(from, |from| {
        let bits = Buffer::from(take(from, len.div_ceil(8))?);
        Ok(NullBuffer::new(BooleanBuffer::new(bits, 0, len)))
    })?;

    Ok(match ty {
        Type::Int | Type::Timestamp | Type::Micros { .. } => {
            integers::typed(Int64Array::new(take_integers(from, len)?.into(), nulls), ty)
        }
        Type::Float => {
            let bits = Buffer::from_vec(take_integers(from, len)?);
            Arc::new(Float64Array::new(ScalarBuffer::new(bits, 0, len), nulls))
        }
        Type::String | Type::Json => {
            let (offsets, bytes) = take_strings(from, len)?;
            Arc::new(StringArray::try_new(offsets, bytes, nulls).map_err(|_| corrupt_row())?)
        }
        Type::Bytes | Type::Numeric => {
            let (offsets, bytes) = take_strings(from, len)?;
            let values = BinaryArray::new(offsets, bytes, nulls);
            let is_corrupt = |bytes| numeric::decode(bytes).is_none();
            if *ty == Type::Numeric && values.iter().flatten().any(is_corrupt) {
                return Err(corrupt_row());
            }
            Arc::new(values)
        }
        Type::Bool | Type::Decimal { .. } | Type::List(_) | Type::Map(..) | Type::Struct(_) => {
            let values: Vec<_> =
                (0..len).map(|_| take_bytes(from).map(Some)).collect::<Result<_>>()?;
            rows::decode(slice::from_ref(ty), values, Layout::Plain)?.remove(0)
        }
    })
}

fn put_strings(out: &mut Vec<u8>, offsets: &[i32], bytes: &[u8]) {
    let lengths: Vec<i64> = offsets.windows(2).map(|pair| i64::from(pair[1] - pair[0])).collect();
    put_integers(out, &lengths);
    out.extend_from_slice(&bytes[offsets[0] as usize..offsets[lengths.len()] as usize]);
}

fn take_strings(from: &mut &[u8], len: usize) -> Result<(OffsetBuffer<i32>, Buffer)> {
    let lengths = take_integers(from, len)?;
    let total = lengths.iter().fold(0u64, |sum, length| sum.saturating_add(*length as u64));
    let bytes = take(from, i32::try_from(total).map_err(|_| corrupt_row())? as usize)?;
    Ok((OffsetBuffer::from_lengths(lengths.iter().map(|length| *length as usize)), bytes.into()))
}

fn put_integers(out: &mut Vec<u8>, values: &[i64]) {
    fn put<const WIDTH: usize>(out: &mut Vec<u8>, values: &[i64], base: i64) {
        out.push(WIDTH as u8);
        let start = out.len();
        out.resize(start + WIDTH * values.len(), 0);
        for (bytes, value) in out[start..].as_chunks_mut::<WIDTH>().0.iter_mut().zip(values) {
            bytes.copy_from_slice(&value.wrapping_sub(base).to_le_bytes()[..WIDTH]);
        }
    }

    let extend = |(low, high): (i64, i64), value: &i64| (low.min(*value), high.max(*value));
    let (low, high) = values.iter().fold((i64::MAX, i64::MIN), extend);
    out.extend_from_slice(&low.to_be_bytes());
    match high.abs_diff(low) {
        0 => out.push(0),
        1..=0xff => put::<1>(out, values, low),
        0x100..=0xffff => put::<2>(out, values, low),
        0x1_0000..=0xffff_ffff => put::<4>(out, values, low),
        _ => put::<8>(out, values, low),
    }
}

fn take_integers(from: &mut &[u8], len: usize) -> Result<Vec<i64>> {
    fn widen<const WIDTH: usize>(bytes: &[u8], base: i64) -> Vec<i64> {
        let value = |narrow: &[u8; WIDTH]| {
            let mut wide = [0; 8];
            wide[..WIDTH].copy_from_slice(narrow);
            base.wrapping_add(i64::from_le_bytes(wide))
        };
        bytes.as_chunks::<WIDTH>().0.iter().map(value).collect()
    }

    let (base, width) = (rows::take_i64(from)?, usize::from(take(from, 1)?[0]));
    let bytes = take(from, width * len)?;
    Ok(match width {
        0 => vec![base; len],
        1 => widen::<1>(bytes, base),
        2 => widen::<2>(bytes, base),
        4 => widen::<4>(bytes, base),
        8 => widen::<8>(bytes, base),
        _ => return Err(corrupt_row()),
    })
}

#[cfg(test)]
mod tests;
