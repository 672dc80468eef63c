//! A cache file: the length and CRC-32C of a JSON header, the header, and one Arrow IPC stream for
//! each column of each page. A query reads and verifies only the columns that it needs.
//!
//! An entry serves any query of some of its columns. Whether a record is readable depends on the
//! columns that are decoded, so an entry with unreadable records serves only the same projection.
//! Any damage is a miss.

use super::statistics::Statistics;
use crate::warnings::Unreadable;
use arrow_arith::aggregate::{max, min};
use arrow_array::cast::AsArray;
use arrow_array::types::{Int8Type, Int16Type, Int32Type, Int64Type};
use arrow_array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow_buffer::Buffer;
use arrow_ipc::reader::StreamDecoder;
use arrow_ipc::writer::StreamWriter;
use arrow_schema::{ArrowError, DataType, SchemaRef};
use arrow_select::concat::concat;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::sync::Arc;
use wellhead_sys::ext::FileExt;

/// DataFusion's batch size.
const PAGE_ROWS: usize = 8192;
const PREFIX_BYTES: u64 = 8;

/// Everything about a decoded chunk except its rows.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Summary {
    /// Identifies the records and how they were decoded.
    pub version: String,
    /// The stored columns, as indexes into the topic's fields.
    pub columns: Vec<usize>,
    pub records: usize,
    /// The size of the records' keys and values.
    pub payload_bytes: usize,
    pub statistics: Statistics,
    pub unreadable: Vec<Unreadable>,
    /// From `InputCheck::export`.
    pub findings: Vec<(String, u8, Option<String>)>,
}

#[derive(Serialize, Deserialize)]
struct Header {
    summary: Summary,
    rows: usize,
    /// The length and CRC of each stream, by column and then by page.
    blocks: Vec<(u32, u32)>,
}

/// An open cache file. Any damage makes it a miss.
pub(super) struct Entry {
    file: File,
    pub file_bytes: u64,
    header: Header,
    positions: Vec<u64>,
}

impl Entry {
    pub fn open(file: File, file_bytes: u64) -> Option<Entry> {
        let mut prefix = [0; PREFIX_BYTES as usize];
        file.read_exact_at(&mut prefix, 0).ok()?;
        let length = u32::from_le_bytes(*prefix.first_chunk()?);
        let crc = u32::from_le_bytes(*prefix.last_chunk()?);
        let mut end = Some(PREFIX_BYTES + u64::from(length)).filter(|end| *end <= file_bytes)?;
        let header = read_block(&file, PREFIX_BYTES, (length, crc))?;
        let header: Header = serde_json::from_slice(&header).ok()?;
        let mut positions = Vec::with_capacity(header.blocks.len());
        for (length, _) in &header.blocks {
            positions.push(end);
            end += u64::from(*length);
        }
        (end == file_bytes).then_some(Entry { file, file_bytes, header, positions })
    }

    pub fn summary(&self) -> &Summary {
        &self.header.summary
    }

    /// Reads some of the topic's `columns`, which have this `schema`.
    pub fn read(&self, columns: &[usize], schema: &SchemaRef) -> Option<Vec<RecordBatch>> {
        let Header { summary, rows, blocks } = &self.header;
        let pages = rows.div_ceil(PAGE_ROWS);
        let read_page = |page: usize| {
            let read_column = |column: &usize| {
                let i = summary.columns.iter().position(|c| c == column)? * pages + page;
                let block = read_block(&self.file, *self.positions.get(i)?, blocks[i])?;
                let batch = StreamDecoder::new().decode(&mut Buffer::from_vec(block)).ok()??;
                batch.columns().first().map(widen)
            };
            let columns = columns.iter().map(read_column).collect::<Option<_>>()?;
            let rows = PAGE_ROWS.min(rows - page * PAGE_ROWS);
            let options = RecordBatchOptions::new().with_row_count(Some(rows));
            RecordBatch::try_new_with_options(schema.clone(), columns, &options).ok()
        };
        (0..pages).map(read_page).collect()
    }
}

/// The contents of a file, in parts.
pub(super) fn encode(
    summary: Summary,
    batches: &[RecordBatch],
) -> Result<Vec<Vec<u8>>, ArrowError> {
    let rows = batches.iter().map(RecordBatch::num_rows).sum();
    let (mut body, mut blocks) = (Vec::new(), Vec::new());
    for i in 0..batches.first().map_or(0, RecordBatch::num_columns) {
        let column = concat(&batches.iter().map(|b| &**b.column(i)).collect::<Vec<_>>())?;
        for first in (0..rows).step_by(PAGE_ROWS) {
            let page = narrow(column.slice(first, PAGE_ROWS.min(rows - first)));
            let (page, start) = (RecordBatch::try_from_iter([("", page)])?, body.len());
            let mut writer = StreamWriter::try_new(&mut body, page.schema_ref())?;
            writer.write(&page)?;
            writer.finish()?;
            blocks.push(((body.len() - start) as u32, crc32c(&body[start..])));
        }
    }
    let header = serde_json::to_vec(&Header { summary, rows, blocks })
        .map_err(|e| ArrowError::JsonError(e.to_string()))?;
    let prefix = [header.len() as u32, crc32c(&header)].map(u32::to_le_bytes).concat();
    Ok(vec![prefix, header, body])
}

fn read_block(file: &File, position: u64, (length, crc): (u32, u32)) -> Option<Vec<u8>> {
    let mut block = vec![0; length as usize];
    file.read_exact_at(&mut block, position).ok()?;
    (crc32c(&block) == crc).then_some(block)
}

fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, bytes) as u32
}

/// Stores integers in the smallest type that holds them.
fn narrow(column: ArrayRef) -> ArrayRef {
    let Some(ints) = column.as_primitive_opt::<Int64Type>() else { return column };
    match max(ints).unwrap_or(0).max(!min(ints).unwrap_or(0)) {
        0..0x80 => Arc::new(ints.unary::<_, Int8Type>(|n| n as i8)),
        0x80..0x8000 => Arc::new(ints.unary::<_, Int16Type>(|n| n as i16)),
        0x8000..0x8000_0000 => Arc::new(ints.unary::<_, Int32Type>(|n| n as i32)),
        _ => column,
    }
}

fn widen(column: &ArrayRef) -> ArrayRef {
    Arc::new(match column.data_type() {
        DataType::Int8 => column.as_primitive::<Int8Type>().unary::<_, Int64Type>(i64::from),
        DataType::Int16 => column.as_primitive::<Int16Type>().unary(i64::from),
        DataType::Int32 => column.as_primitive::<Int32Type>().unary(i64::from),
        _ => return column.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_array::Int64Array;

    #[test]
    fn integers_at_the_bounds_of_each_width_round_trip() {
        for bound in [0, 0x7f, 0x80, 0x7fff, 0x8000, 0x7fff_ffff, 0x8000_0000, i64::MAX] {
            for n in [bound, !bound] {
                let column: ArrayRef = Arc::new(Int64Array::from(vec![Some(n), None]));
                assert_eq!(&widen(&narrow(column.clone())), &column);
            }
        }
    }

    #[test]
    fn every_changed_byte_and_every_truncation_is_a_miss() {
        let column: ArrayRef = Arc::new(Int64Array::from(vec![Some(300), None]));
        let batches = vec![RecordBatch::try_from_iter([("n", column)]).unwrap()];
        let summary = Summary { columns: vec![3], ..Summary::default() };
        let intact = encode(summary, &batches).unwrap().concat();
        let file = tempfile::tempfile().unwrap();
        let read = |bytes: &[u8]| {
            file.write_all_at(bytes, 0).unwrap();
            file.set_len(bytes.len() as u64).unwrap();
            let entry = Entry::open(file.try_clone().unwrap(), bytes.len() as u64)?;
            entry.read(&[3], batches[0].schema_ref())
        };
        assert_eq!(read(&intact).unwrap(), batches);
        for i in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[i] ^= 1 << (i % 8);
            assert_eq!((read(&damaged), read(&intact[..i])), (None, None), "byte {i}");
        }
    }
}
