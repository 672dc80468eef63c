//! The fast path for a batch of valid records with one writer schema: it decodes one field of all
//! records at a time, so the schema is interpreted once per batch instead of once per value.
//!
//! It returns `None` for any other batch. The row decoder then reads it and reports each bad row.

use super::{AvroDecoder, Column, Cursor, Id, Node, ReadPlan, Schema, Type};
use arrow_array::types::{Float64Type, Int64Type, TimestampMillisecondType};
use arrow_array::{ArrayRef, ArrowPrimitiveType, PrimitiveArray, StringArray};
use arrow_buffer::{NullBufferBuilder, OffsetBuffer};
use std::sync::Arc;

pub(super) fn decode(decoder: &AvroDecoder, payloads: &[Option<&[u8]>]) -> Option<Vec<ArrayRef>> {
    let first = (*payloads.first()?)?;
    let (writer, record) = decoder.strip_frame(first).ok()?;
    let frame = &first[..first.len() - record.len()];
    let (schema, ReadPlan::Record(plan)) = (&writer.schema, &writer.plan) else { return None };
    let is_flat = plan.iter().all(|p| matches!(p, ReadPlan::Skip(_) | ReadPlan::Column(..)));
    if !is_flat || !matches!(schema.node(schema.root), Node::Record(_)) {
        return None;
    }
    let mut cursors = Vec::with_capacity(payloads.len());
    for payload in payloads {
        let (head, record) = (*payload)?.split_at_checked(frame.len())?;
        if !head.iter().eq(frame) {
            return None;
        }
        cursors.push(Cursor::new(schema, record));
    }
    let mut columns = vec![None; decoder.fields.len()];
    for step in plan {
        match *step {
            ReadPlan::Column(i, id) => {
                columns[i] = Some(read(schema, id, &decoder.fields[i].ty, &mut cursors)?);
            }
            ReadPlan::Skip(id) => skip(schema, id, &mut cursors)?,
            _ => return None,
        }
    }
    cursors.iter().all(|c| c.at == c.bytes.len()).then_some(())?;
    columns.into_iter().collect()
}

/// The type of a field's values, and the index of the null branch if it is a union with null.
fn value_type(schema: &Schema, id: Id) -> (Id, Option<i64>) {
    match schema.node(id) {
        Node::Union(branches) => match branches[..] {
            [null, value] if *schema.node(null) == Node::Null => (value, Some(0)),
            [value, null] if *schema.node(null) == Node::Null => (value, Some(1)),
            _ => (id, None),
        },
        _ => (id, None),
    }
}

fn read(schema: &Schema, id: Id, ty: &Type, cursors: &mut [Cursor]) -> Option<ArrayRef> {
    let (value, null) = value_type(schema, id);
    let converted = schema.logical.get(&value).is_some_and(|l| l.converts_to(ty));
    match (schema.node(value), ty, converted) {
        (Node::Int, Type::Int, false) => numbers::<Int64Type>(cursors, null, int),
        (Node::Long, Type::Int, false) => numbers::<Int64Type>(cursors, null, long),
        (Node::Long | Node::Time(1), Type::Timestamp, false) => {
            numbers::<TimestampMillisecondType>(cursors, null, long)
        }
        (Node::Double, Type::Float, false) => numbers::<Float64Type>(cursors, null, double),
        (Node::String, Type::String, false) => strings(cursors, null),
        _ => {
            let mut column = Column::new(ty, cursors.len());
            cursors.iter_mut().try_for_each(|c| c.read(id, &mut column, 0)).ok()?;
            Some(column.finish())
        }
    }
}

/// Validates the values like the row decoder, so that both accept the same records.
fn skip(schema: &Schema, id: Id, cursors: &mut [Cursor]) -> Option<()> {
    let (value, null) = value_type(schema, id);
    match schema.node(value) {
        Node::Int => numbers::<Int64Type>(cursors, null, int).map(drop),
        Node::Long | Node::Time(_) => numbers::<Int64Type>(cursors, null, long).map(drop),
        Node::Double => numbers::<Float64Type>(cursors, null, double).map(drop),
        Node::String => strings(cursors, null).map(drop),
        _ => cursors.iter_mut().try_for_each(|c| c.skip(id, 0)).ok(),
    }
}

fn numbers<T: ArrowPrimitiveType>(
    cursors: &mut [Cursor],
    null_branch: Option<i64>,
    number: impl Fn(&mut Cursor) -> Option<T::Native>,
) -> Option<ArrayRef> {
    let mut values = vec![T::default_value(); cursors.len()];
    let mut nulls = NullBufferBuilder::new(cursors.len());
    for (cursor, value) in cursors.iter_mut().zip(&mut values) {
        if is_present(cursor, null_branch, &mut nulls)? {
            *value = number(cursor)?;
        }
    }
    Some(Arc::new(PrimitiveArray::<T>::new(values.into(), nulls.finish())))
}

fn strings(cursors: &mut [Cursor], null_branch: Option<i64>) -> Option<ArrayRef> {
    let mut ends = vec![0; cursors.len() + 1];
    let mut bytes = Vec::with_capacity(16 * cursors.len());
    let mut nulls = NullBufferBuilder::new(cursors.len());
    for (cursor, end) in cursors.iter_mut().zip(&mut ends[1..]) {
        if is_present(cursor, null_branch, &mut nulls)? {
            let len = usize::try_from(long(cursor)?).ok()?;
            let rest = cursor.bytes.get(cursor.at..)?;
            match rest.first_chunk::<16>() {
                // A copy of a fixed size needs no call to memcpy.
                Some(chunk) if len <= 16 => {
                    bytes.extend_from_slice(chunk);
                    bytes.truncate(bytes.len() - 16 + len);
                }
                _ => bytes.extend_from_slice(rest.get(..len)?),
            }
            cursor.at += len;
        }
        *end = i32::try_from(bytes.len()).ok()?;
    }
    // This validates the UTF-8 of all values at once, and that none ends within a character.
    let array = StringArray::try_new(OffsetBuffer::new(ends.into()), bytes.into(), nulls.finish());
    Some(Arc::new(array.ok()?))
}

#[inline]
fn is_present(c: &mut Cursor, null: Option<i64>, nulls: &mut NullBufferBuilder) -> Option<bool> {
    let Some(null) = null else { return Some(true) };
    let present = long(c).filter(|branch| matches!(branch, 0 | 1))? != null;
    nulls.append(present);
    Some(present)
}

#[inline]
fn long(cursor: &mut Cursor) -> Option<i64> {
    let mut zigzag = 0;
    for (i, byte) in cursor.bytes.get(cursor.at..)?.iter().take(10).enumerate() {
        zigzag |= u64::from(byte & 0x7f) << (7 * i);
        if *byte < 0x80 {
            cursor.at += i + 1;
            return (i < 9 || *byte <= 1).then_some((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
        }
    }
    None
}

#[inline]
fn int(cursor: &mut Cursor) -> Option<i64> {
    long(cursor).filter(|x| i32::try_from(*x).is_ok())
}

#[inline]
fn double(cursor: &mut Cursor) -> Option<f64> {
    let bytes = cursor.bytes.get(cursor.at..)?.first_chunk()?;
    cursor.at += 8;
    Some(f64::from_le_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use super::super::super::binary;
    use super::super::{AvroHeader, AvroOptions, Field};
    use super::*;
    use proptest::prelude::*;

    const SCHEMA: &str = r#"{"type": "record", "name": "r", "fields": [
        {"name": "a", "type": ["null", "string"]}, {"name": "b", "type": ["int", "null"]},
        {"name": "c", "type": "double"}, {"name": "d", "type": "boolean"},
        {"name": "e", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {"name": "f", "type": "string"}]}"#;

    fn record() -> impl Strategy<Value = Vec<u8>> {
        any::<(Option<String>, Option<i32>, f64, bool, i64, String)>().prop_map(|r| {
            let mut out = vec![0, 0, 0, 0, 7];
            binary::long(r.0.is_some().into(), &mut out);
            r.0.iter().for_each(|a| binary::prefixed(a.as_bytes(), &mut out));
            binary::long(r.1.is_none().into(), &mut out);
            r.1.iter().for_each(|b| binary::long((*b).into(), &mut out));
            out.extend(r.2.to_le_bytes());
            out.push(r.3.into());
            binary::long(r.4, &mut out);
            binary::prefixed(r.5.as_bytes(), &mut out);
            out
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1000))]

        #[test]
        fn agrees_with_the_row_decoder(
            mut records in prop::collection::vec(record(), 1..4),
            selected: [bool; 6],
            corruption: Option<(prop::sample::Index, u8)>,
        ) {
            let types =
                [Type::String, Type::Int, Type::Float, Type::Bool, Type::Timestamp, Type::String];
            let fields = ('a'..).zip(types).zip(selected).filter(|f| f.1);
            let fields: Vec<_> = fields.map(|((n, ty), _)| Field::new(n.to_string(), ty)).collect();
            let (schema, head) = (SCHEMA.into(), AvroHeader::Confluent);
            let options = AvroOptions { schema, head, schema_id: Some(7), writers: Vec::new() };
            let decoder = AvroDecoder::new(&options, &fields).unwrap();
            if let Some((at, byte)) = corruption {
                *at.get_mut(records.last_mut().unwrap()) = byte;
            }
            let payloads: Vec<_> = records.iter().map(|r| Some(&r[..])).collect();
            let rows = decoder.decode_rows(&payloads);
            prop_assert!(corruption.is_some() || rows.bad.is_empty());
            let expected = rows.bad.is_empty().then_some(rows.columns);
            prop_assert_eq!(decode(&decoder, &payloads), expected);
        }
    }
}
