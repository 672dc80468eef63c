//! Reads the projected columns of a Parquet file.

mod footer;
mod size;

pub use footer::footer_needs_repair;

use crate::arrow::{as_uuid, convert, declared_columns};
use crate::batch::{BATCH_BYTES, batch_rows};
use crate::findings::{Finding, UnreadableRows};
use crate::losses::{Losses, nanos_per_unit};
use crate::options::Options;
use crate::progress::Progress;
use crate::rows::{Column, OpenedSource, RowSource};
use crate::source::{Source, describe_io_error};
use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::{DataType, Field, Schema};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder,
};
use parquet::basic::LogicalType;
use parquet::schema::types::Type;
use std::fs::File;
use wellhead_base::{Code, Error, Result};
use wellhead_formats::topic_schema::TopicSchema;

/// The batch size in a row group that exceeds [`BATCH_BYTES`]. Only the mean size of its rows is
/// known, and the large ones may be adjacent.
const LARGE_GROUP_BATCH_ROWS: usize = 1_024;

struct ParquetSource {
    file: File,
    metadata: ArrowReaderMetadata,
    schema: Schema,
    columns: Vec<Column>,
    wanted: Vec<usize>,
    reader: Option<ParquetRecordBatchReader>,
    next_group: usize,
    progress: Progress,
    read: u64,
    losses: Losses,
}

fn corrupt(e: impl std::fmt::Display) -> Error {
    let text = e.to_string();
    if let Some((_, codec)) = text.split_once("Disabled feature at compile time: ") {
        let why = format!(
            "this build does not support the Parquet codec {codec}; use the command `wellhead \
             load`"
        );
        return Error::new(Code::UNSUPPORTED_FEATURE, why);
    }
    Error::new(
        Code::FS,
        format!("it is a damaged Parquet file, or one that is still being written: {e}"),
    )
}

/// The file's fields with UUIDs marked, which Arrow's reader does not do.
fn schema_with_uuids(metadata: &ArrowReaderMetadata) -> Schema {
    let all =
        metadata.schema().fields().iter().zip(metadata.parquet_schema().root_schema().get_fields());
    Schema::new(all.map(|(f, p)| mark(f, p)).collect::<Vec<_>>())
}
fn mark(f: &Field, p: &Type) -> Field {
    match f.data_type() {
        DataType::FixedSizeBinary(16)
            if p.get_basic_info().logical_type_ref() == Some(&LogicalType::Uuid) =>
        {
            as_uuid(f.clone())
        }
        DataType::Struct(fields) if p.is_group() && p.get_fields().len() == fields.len() => {
            let fields = fields.iter().zip(p.get_fields()).map(|(f, p)| mark(f, p)).collect();
            f.clone().with_data_type(DataType::Struct(fields))
        }
        // A list's elements stand in a group that repeats.
        DataType::List(of) => match p.is_group().then(|| p.get_fields()) {
            Some([each]) if each.is_group() && each.get_fields().len() == 1 => {
                f.clone().with_data_type(DataType::List(mark(of, &each.get_fields()[0]).into()))
            }
            _ => f.clone(),
        },
        _ => f.clone(),
    }
}

/// The columns of a Parquet file, for engines that have their own reader.
pub struct ParquetInfo {
    pub schema: Schema,
    /// The UUID columns, which Arrow's reader does not mark.
    pub uuids: Vec<String>,
    /// The unsigned columns that may exceed `i64`.
    pub beyond: Vec<String>,
}
pub fn parquet_info(path: &std::path::Path) -> Result<ParquetInfo> {
    let file = File::open(path).map_err(|e| {
        Error::new(Code::FS, format!("cannot read {}: {}", path.display(), describe_io_error(&e)))
    })?;
    let metadata = footer::load(&file).map_err(corrupt)?;
    let all = || {
        metadata.schema().fields().iter().zip(metadata.parquet_schema().root_schema().get_fields())
    };
    let uuids = all()
        .filter(|(_, p)| p.get_basic_info().logical_type_ref() == Some(&LogicalType::Uuid))
        .map(|(f, _)| f.name().clone());
    let beyond = all()
        .filter(|(f, _)| *f.data_type() == DataType::UInt64 && !fits_i64(&metadata, f.name()))
        .map(|(f, _)| f.name().clone());
    let (uuids, beyond) = (uuids.collect(), beyond.collect());
    Ok(ParquetInfo { schema: Schema::new(metadata.schema().fields().clone()), uuids, beyond })
}
/// Whether the maximum in each row group's statistics shows that the column fits in an `i64`.
fn fits_i64(metadata: &ArrowReaderMetadata, column: &str) -> bool {
    let of = |g: &parquet::file::metadata::RowGroupMetaData| {
        let c = g.columns().iter().find(|c| c.column_path().parts() == [column])?;
        let max = c.statistics()?.max_bytes_opt()?;
        Some(i64::try_from(u64::from_le_bytes(max.try_into().ok()?)).is_ok())
    };
    metadata.metadata().row_groups().iter().all(|g| of(g) == Some(true))
}

pub fn open(source: Source, options: &Options) -> Result<OpenedSource> {
    let progress = source.progress.clone();
    let file = source.seekable().map_err(|e| Error::new(Code::FS, describe_io_error(&e)))?;
    let metadata = footer::load(&file).map_err(corrupt)?;
    let schema = schema_with_uuids(&metadata);
    let columns = declared_columns(&schema, options)?;
    let (mut found, wanted) = (Vec::new(), (0..columns.len()).collect());
    if footer::int96_leaves(&metadata).any(|int96| int96) {
        found.push(Finding::sure("INT96 timestamps", "read to the microsecond", "type"));
    }
    progress.begin();
    let rows = ParquetSource {
        file,
        metadata,
        schema,
        columns: columns.clone(),
        wanted,
        reader: None,
        next_group: 0,
        progress,
        read: 0,
        losses: Losses::default(),
    };
    Ok(OpenedSource { columns, found, rows: Box::new(rows) })
}

/// The estimated size of a decoded row in a Parquet file's widest row group.
pub fn parquet_row_bytes(path: &std::path::Path) -> Option<usize> {
    let file = File::open(path).ok()?;
    let footer = footer::load(&file).ok()?;
    let groups = footer.metadata().row_groups().iter().enumerate();
    // A query may skip most of the file, so only the first group's dictionaries are read.
    groups.map(|(i, group)| size::row_bytes(group, |_| true, (i == 0).then_some(&file))).max()
}

impl ParquetSource {
    /// Reads each row group with a batch size that fits the width of its rows.
    fn next_batch(&mut self, rows_max: usize) -> Result<Option<RecordBatch>> {
        loop {
            if let Some(batch) = self.reader.as_mut().and_then(Iterator::next) {
                return batch.map(Some).map_err(corrupt);
            }
            self.reader = None;
            let Some(group) = self.metadata.metadata().row_groups().get(self.next_group) else {
                return Ok(None);
            };
            let mask =
                ProjectionMask::roots(self.metadata.parquet_schema(), self.wanted.iter().copied());
            let row_bytes =
                size::row_bytes(group, |leaf| mask.leaf_included(leaf), Some(&self.file));
            let mut rows = batch_rows(row_bytes, rows_max);
            if row_bytes.saturating_mul(group.num_rows() as usize) > BATCH_BYTES {
                rows = rows.min(LARGE_GROUP_BATCH_ROWS);
            }
            let file =
                self.file.try_clone().map_err(|e| Error::new(Code::FS, describe_io_error(&e)))?;
            let builder =
                ParquetRecordBatchReaderBuilder::new_with_metadata(file, self.metadata.clone())
                    .with_row_groups(vec![self.next_group])
                    .with_batch_size(rows)
                    .with_projection(mask);
            self.reader = Some(builder.build().map_err(corrupt)?);
            self.next_group += 1;
        }
    }
}

impl RowSource for ParquetSource {
    fn refine(&self, schema: &mut TopicSchema) {
        crate::logical::restore(schema, &self.schema, &self.columns);
    }
    fn has_zone(&self, column: usize) -> bool {
        crate::logical::has_zone(&self.schema, column)
    }
    fn is_precise(&self, column: usize) -> bool {
        nanos_per_unit(self.schema.field(column).data_type()).is_some()
    }
    fn losses(&mut self) -> Option<&mut Losses> {
        Some(&mut self.losses)
    }
    fn project(&mut self, columns: &[usize]) -> Result<()> {
        self.wanted = columns.to_vec();
        Ok(())
    }
    fn next(
        &mut self,
        rows: usize,
        _: &mut UnreadableRows,
    ) -> Result<Option<(usize, Vec<ArrayRef>)>> {
        let total = self.metadata.metadata().file_metadata().num_rows() as u64;
        let Some(batch) = self.next_batch(rows)? else {
            if self.read != total {
                return Err(corrupt(format!("it declares {total} rows and holds {}", self.read)));
            }
            return Ok(None);
        };
        // They come in the file's order, each once.
        let mut order = self.wanted.clone();
        order.sort_unstable();
        order.dedup();
        let part = |i: &usize| {
            let at = order.binary_search(i).expect("every wanted column was asked for");
            (&self.columns[*i].field, batch.column(at).clone())
        };
        let parts: Vec<_> = self.wanted.iter().map(part).collect();
        for (at, (field, values)) in parts.iter().enumerate() {
            self.losses.observe(field, at, values);
        }
        let made = self.wanted.iter().zip(&parts);
        let made = made.map(|(i, (to, values))| convert(values, self.schema.field(*i), &to.ty));
        let columns = made.collect::<Result<_>>()?;
        self.read += batch.num_rows() as u64;

        self.progress.share(self.read, total.max(1));
        Ok(Some((batch.num_rows(), columns)))
    }
}
