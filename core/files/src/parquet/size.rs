//! Estimates the decoded size of a row group before it is read.

use parquet::basic::Type;
use parquet::column::page::{Page, PageReader};
use parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};
use parquet::file::serialized_reader::SerializedPageReader;
use std::fs::File;
use std::sync::Arc;

/// The mean size of a row in the leaf columns that `wanted` selects. With `file`, dictionary pages
/// are read where the footer has no size statistics.
pub fn row_bytes(
    group: &RowGroupMetaData,
    wanted: impl Fn(usize) -> bool,
    file: Option<&File>,
) -> usize {
    let chunks = group.columns().iter().enumerate().filter(|(leaf, _)| wanted(*leaf));
    let bytes = chunks.map(|(_, chunk)| chunk_bytes(chunk, file)).fold(0, i64::saturating_add);
    usize::try_from(bytes / group.num_rows().max(1)).unwrap_or(0)
}

fn chunk_bytes(chunk: &ColumnChunkMetaData, file: Option<&File>) -> i64 {
    let unencoded = chunk.unencoded_byte_array_data_bytes();
    let value_bytes = match chunk.column_type() {
        Type::BYTE_ARRAY if unencoded.is_none() => {
            file.and_then(|file| dictionary_entry_bytes(chunk, file)).unwrap_or(4)
        }
        Type::FIXED_LEN_BYTE_ARRAY => chunk.column_descr().type_length().into(),
        _ => 8,
    };
    let stored = chunk.uncompressed_size().max(unencoded.unwrap_or(0));
    stored.max(chunk.num_values().saturating_mul(value_bytes))
}

/// The mean size of an entry. A dictionary stores a value once, however many rows repeat it.
fn dictionary_entry_bytes(chunk: &ColumnChunkMetaData, file: &File) -> Option<i64> {
    if chunk.data_page_offset() < 0 || chunk.compressed_size() < 0 {
        return None;
    }
    let mut pages =
        SerializedPageReader::new(Arc::new(file.try_clone().ok()?), chunk, 0, None).ok()?;
    pages.peek_next_page().ok()?.filter(|page| page.is_dict)?;
    let Page::DictionaryPage { buf, num_values, .. } = pages.get_next_page().ok()?? else {
        return None;
    };
    (buf.len() as i64).checked_div(num_values.into())
}
