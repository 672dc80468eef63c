//! Bounds batches in bytes, so that memory does not depend on the width of rows.

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, OffsetSizeTrait};
use arrow_buffer::OffsetBuffer;
use arrow_schema::DataType;

/// The target size of a batch. A batch has at least one row, however large that is.
pub const BATCH_BYTES: usize = 8 << 20;

/// How many rows of this width fit a batch, from 1 to `rows_max`.
pub fn batch_rows(row_bytes: usize, rows_max: usize) -> usize {
    (BATCH_BYTES / row_bytes.max(1)).min(rows_max).max(1)
}

/// The approximate size of the columns' values. Unlike Arrow's memory size, it expands
/// dictionaries and omits the parts of shared buffers that lie outside a slice.
pub fn decoded_bytes(columns: &[ArrayRef]) -> usize {
    columns.iter().map(column_bytes).sum()
}

/// An upper bound of the size of any one value, as text without escapes.
pub fn value_bytes_max(column: &ArrayRef) -> usize {
    /// No number or time is longer.
    const SCALAR_BYTES_MAX: usize = 48;
    let longest = |offsets: &OffsetBuffer<i32>| offsets.lengths().max().unwrap_or(0);
    match column.data_type() {
        DataType::Utf8 => longest(column.as_string::<i32>().offsets()),
        DataType::Binary => longest(column.as_binary::<i32>().offsets()),
        DataType::List(_) => {
            let list = column.as_list::<i32>();
            longest(list.offsets()).saturating_mul(value_bytes_max(list.values()) + 1)
        }
        ty if ty.is_nested() => column.get_buffer_memory_size().saturating_mul(SCALAR_BYTES_MAX),
        _ => SCALAR_BYTES_MAX,
    }
}

fn column_bytes(column: &ArrayRef) -> usize {
    fn elements<O: OffsetSizeTrait>(offsets: &[O], values: &dyn Array) -> usize {
        let (start, end) = (offsets[0].as_usize(), offsets[offsets.len() - 1].as_usize());
        column_bytes(&values.slice(start, end - start))
    }
    match column.data_type() {
        DataType::List(_) => {
            let list = column.as_list::<i32>();
            elements(list.offsets(), list.values())
        }
        DataType::LargeList(_) => {
            let list = column.as_list::<i64>();
            elements(list.offsets(), list.values())
        }
        DataType::Map(..) => elements(column.as_map().offsets(), column.as_map().entries()),
        DataType::FixedSizeList(..) => column_bytes(column.as_fixed_size_list().values()),
        DataType::Struct(_) => decoded_bytes(column.as_struct().columns()),
        DataType::Utf8View => column.as_string_view().lengths().map(|n| n as usize).sum(),
        DataType::BinaryView => column.as_binary_view().lengths().map(|n| n as usize).sum(),
        DataType::Dictionary(..) => {
            let values = column.as_any_dictionary().values();
            column_bytes(values) / values.len().max(1) * column.len()
        }
        // Slicing does not narrow the children of these, so their size says nothing about a slice.
        DataType::Union(..)
        | DataType::RunEndEncoded(..)
        | DataType::ListView(_)
        | DataType::LargeListView(_) => 0,
        _ => column.to_data().get_slice_memory_size().unwrap_or(0),
    }
}
