//! The memory of rows in flight.

use crate::chunk::{Chunk, Op};
use arrow_array::Array;
use wellhead_expr::limits::data_bytes;

pub fn chunk_bytes(chunk: &Chunk) -> usize {
    let headers = chunk.headers.iter().flat_map(|h| (0..h.len()).filter_map(|row| h.bytes(row)));
    let columns = chunk.columns.iter().map(|c| value_bytes(c));
    16 * chunk.len() + columns.chain(headers.map(<[u8]>::len)).sum::<usize>()
}

pub fn value_bytes(column: &dyn Array) -> usize {
    data_bytes(column, 0..column.len())
}

/// Up to `rows_max` rows from `from` on that fit into `bytes_max`, but at least one. The two rows
/// of an update stay together.
pub fn next_rows(chunk: &Chunk, from: usize, rows_max: usize, bytes_max: usize) -> Chunk {
    let left = chunk.len() - from;
    let mut count = rows_max.clamp(1, left);
    loop {
        let splits_update = count < left && chunk.op(from + count - 1) == Op::Before;
        let rows = chunk.slice(from, count + usize::from(splits_update));
        if count == 1 || chunk_bytes(&rows) <= bytes_max {
            return rows;
        }
        count /= 2;
    }
}
