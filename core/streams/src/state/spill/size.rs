//! The memory of rows in flight.

use crate::chunk::Chunk;
use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_schema::DataType;

pub(crate) fn chunk_bytes(chunk: &Chunk) -> usize {
    8 * chunk.len() + chunk.columns.iter().map(|c| value_bytes(c)).sum::<usize>()
}

/// Arrow's own estimates include the parts of buffers and children that a slice does not use.
pub(crate) fn value_bytes(column: &dyn Array) -> usize {
    let span = |offsets: &[i32]| (offsets[offsets.len() - 1] - offsets[0]) as usize;
    let nested = |values: &dyn Array, offsets: &[i32]| {
        value_bytes(&values.slice(offsets[0] as usize, span(offsets)))
    };
    match column.data_type() {
        DataType::Utf8 => span(column.as_string().offsets()),
        DataType::Binary => span(column.as_binary().offsets()),
        DataType::List(_) => nested(column.as_list::<i32>().values(), column.as_list().offsets()),
        DataType::Map(..) => nested(column.as_map().entries(), column.as_map().offsets()),
        DataType::Struct(_) => column.as_struct().columns().iter().map(|c| value_bytes(c)).sum(),
        _ => 8 * column.len(),
    }
}
