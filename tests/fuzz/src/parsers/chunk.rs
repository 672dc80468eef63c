//! The rows of a repartition record, which are encoded by column.

use wellhead::streams::{Field, Schema, Type};
use wellhead_streams_engine::engine::reencode_chunk;

/// The first byte chooses the type of the only column.
pub fn chunk(data: &[u8]) {
    let Some((choice, bytes)) = data.split_first() else { return };
    let types = types();
    let ty = types[usize::from(*choice) % types.len()].clone();
    let schema = Schema::new(vec![Field::new("c", ty)], 0).unwrap();
    if let Ok(encoded) = reencode_chunk(&schema, bytes) {
        assert_eq!(reencode_chunk(&schema, &encoded), Ok(encoded));
    }
}

/// For each type, two rows with times, offsets and kinds of change. The second value is null.
pub fn seeds() -> Vec<Vec<u8>> {
    let integers = [0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 0];
    let head = [&[1, b't', 1, 2][..], &integers, &[1], &integers, &[1, 0, 3, 0, 1, 0b01]].concat();
    let seed = |(choice, ty): (u8, Type)| {
        let values = match ty {
            Type::Int | Type::Timestamp | Type::Float => integers.to_vec(),
            Type::String | Type::Json | Type::Bytes => [&integers[..], b"{}"].concat(),
            _ => vec![1, 0, 1, 0],
        };
        [&[choice][..], &head, &values].concat()
    };
    (0..).zip(types()).map(seed).collect()
}

fn types() -> Vec<Type> {
    super::formats::all_types().into_iter().map(|field| field.ty).collect()
}
