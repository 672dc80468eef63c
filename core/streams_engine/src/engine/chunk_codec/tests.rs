//! Round trips of seeded chunks, and damaged ones.

use super::*;
use crate::types::Field;
use arrow_array::types::{Decimal128Type, Int64Type};
use arrow_array::{BooleanArray, ListArray, PrimitiveArray, TimestampMillisecondArray};
use wellhead_base::Code;
use wellhead_base::env::Rng;

/// Integers whose range needs any of the widths, with or without nulls.
fn integers(rng: &mut Rng, len: usize) -> Vec<Option<i64>> {
    let base = [0, -7, i64::MIN, i64::MAX, 1_700_000_000_000][rng.below(5) as usize];
    let range = [1, 256, 257, 1 << 16, (1 << 16) + 1, 1 << 32, u64::MAX][rng.below(7) as usize];
    let has_nulls = rng.below(2) == 0;
    let value = |_| {
        let distance = [0, range - 1, rng.below(range)][rng.below(3) as usize];
        (!has_nulls || rng.below(4) > 0).then(|| base.wrapping_add(distance as i64))
    };
    (0..len).map(value).collect()
}

fn column(rng: &mut Rng, ty: &Type, len: usize) -> ArrayRef {
    let numbers = integers(rng, len).into_iter();
    let text = |n: i64| "é\0".repeat(n.rem_euclid(200) as usize);
    match ty {
        Type::Int => Arc::new(numbers.collect::<Int64Array>()),
        Type::Timestamp => Arc::new(numbers.collect::<TimestampMillisecondArray>()),
        Type::Float => {
            Arc::new(numbers.map(|n| Some(f64::from_bits(n? as u64))).collect::<Float64Array>())
        }
        Type::String => Arc::new(numbers.map(|n| n.map(text)).collect::<StringArray>()),
        Type::Bytes => Arc::new(numbers.map(|n| n.map(i64::to_le_bytes)).collect::<BinaryArray>()),
        Type::Bool => Arc::new(numbers.map(|n| Some(n? % 2 == 0)).collect::<BooleanArray>()),
        Type::Decimal { .. } => {
            let units: PrimitiveArray<Decimal128Type> =
                numbers.map(|n| n.map(i128::from)).collect();
            Arc::new(units.with_data_type(ty.arrow()))
        }
        _ => {
            let lists = numbers.map(|n| Some(vec![n; n?.rem_euclid(3) as usize]));
            let lists = ListArray::from_iter_primitive::<Int64Type, _, _>(lists);
            let arrow_schema::DataType::List(item) = ty.arrow() else { unreachable!("{ty}") };
            let (_, offsets, values, nulls) = lists.into_parts();
            Arc::new(ListArray::new(item, offsets, values, nulls))
        }
    }
}

/// A slice, so that no column starts at the beginning of its buffers.
fn chunk(rng: &mut Rng) -> Chunk {
    let types = ["string", "int", "timestamp", "float", "bytes", "bool", "decimal(30,2)"];
    let types = types.map(|name| Type::parse(name).unwrap());
    let types = types.into_iter().chain([Type::List(Type::Int.into())]);
    let fields = types.enumerate().map(|(at, ty)| Field::new(format!("c{at}"), ty)).collect();
    let schema = Schema::new(fields, 1).unwrap();

    let (skipped, len) = (rng.below(11) as usize, 11 + rng.below(30) as usize);
    let columns = schema.fields().iter().map(|field| column(rng, &field.ty, len)).collect();
    let mut numbers = || integers(rng, len).into_iter().map(Option::unwrap_or_default).collect();
    let (times, offsets): (Vec<i64>, Vec<i64>) = (numbers(), numbers());
    let mut chunk = Chunk::new(schema, columns, times);

    if rng.below(2) == 0 {
        let ops = [Op::Insert, Op::Before, Op::After, Op::Delete];
        chunk = chunk.with_ops(Some((0..len).map(|row| ops[row % 4]).collect()));
    }
    if rng.below(2) == 0 {
        let headers = (0..len).map(|row| (row % 3 == 0).then_some(("trace", Some(&b"1"[..]))));
        chunk = chunk.with_headers(Headers::of(headers));
    }
    let offsets = if rng.below(2) == 0 { offsets } else { Vec::new() }.into();
    let origin = Origin { topic: "orders".into(), partition: rng.below(3) as i32 - 1, offsets };
    chunk.origin = (rng.below(3) > 0).then(|| Arc::new(origin));
    chunk.slice(skipped, len - skipped)
}

fn encoded(chunk: &Chunk) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(chunk, &mut bytes);
    bytes
}

#[test]
fn a_chunk_survives_a_round_trip() {
    for seed in 0..300 {
        let chunk = chunk(&mut Rng::seeded(seed));
        let read = decode(&chunk.schema, &encoded(&chunk)).unwrap();
        let origin = |chunk: &Chunk| format!("{:?}", chunk.origin);
        assert_eq!(
            (&read.columns, &read.times, &read.ops, &read.headers, origin(&read)),
            (&chunk.columns, &chunk.times, &chunk.ops, &chunk.headers, origin(&chunk)),
            "seed {seed}"
        );
    }
}

#[test]
fn the_layout_is_the_documented_one() {
    let fields = vec![Field::new("k", Type::String), Field::new("n", Type::Int)];
    let keys = Arc::new(StringArray::from(vec![Some("ab"), None]));
    let numbers = Arc::new(Int64Array::from(vec![7, 7]));
    let chunk = Chunk::new(Schema::new(fields, 1).unwrap(), vec![keys, numbers], vec![258, 1]);
    let parts: [&[u8]; 5] = [
        &[0, 0, 2],
        &[0, 0, 0, 0, 0, 0, 0, 1, 2, 1, 1, 0, 0],
        &[0, 0, 0],
        &[1, 0b01, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 0, b'a', b'b'],
        &[0, 0, 0, 0, 0, 0, 0, 0, 7, 0],
    ];
    assert_eq!(encoded(&chunk), parts.concat());
}

#[test]
fn a_partition_number_beyond_32_bits_is_an_error() {
    let partition = |stored: usize| {
        let mut bytes = vec![1, b't'];
        put_len(&mut bytes, stored);
        take_origin(&mut &bytes[..]).map(|origin| origin.unwrap().partition).map_err(|e| e.code)
    };
    assert_eq!(partition(0), Ok(-1));
    assert_eq!(partition((1 << 31) - 1), Ok(i32::MAX - 1));
    assert_eq!(partition(1 << 31), Err(Code::BAD_MSG));
    assert_eq!(partition(0x8fff_fef9), Err(Code::BAD_MSG));
}

#[test]
fn damaged_bytes_are_an_error_or_another_chunk() {
    let mut rng = Rng::seeded(1);
    for _ in 0..40 {
        let chunk = chunk(&mut rng);
        let bytes = encoded(&chunk);
        for _ in 0..100 {
            let at = rng.below(bytes.len() as u64) as usize;
            assert_eq!(decode(&chunk.schema, &bytes[..at]).unwrap_err().code, Code::BAD_MSG);

            let mut changed = bytes.clone();
            changed[at] = rng.below(256) as u8;
            if let Err(e) = decode(&chunk.schema, &changed) {
                assert_eq!(e.code, Code::BAD_MSG, "{e}");
            }
        }
    }
}
