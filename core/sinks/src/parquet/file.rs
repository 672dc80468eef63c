//! Encodes rows, with the metadata of their records, as Parquet files in memory.

use super::schema;
use crate::relation::Column;
use crate::rows::Rows;
use arrow_array::{
    ArrayRef, BooleanArray, Int64Array, RecordBatch, TimestampMillisecondArray, UInt32Array,
};
use arrow_select::take::take_record_batch;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::basic::{Compression, Encoding};
use parquet::errors::Result as ParquetResult;
use parquet::file::properties::WriterProperties;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::calendar::{self, DAY_MS};
use wellhead_expr::logical::SqlType;

const METADATA_COLUMNS: [(&str, SqlType); 4] = [
    ("_partition", SqlType::Int),
    ("_offset", SqlType::Int),
    ("_timestamp", SqlType::Timestamp),
    ("_deleted", SqlType::Bool),
];
pub const DATE_FOLDER_PREFIX: &str = "dt=";
const HOUR_MS: i64 = 3_600_000;
/// Each open file has buffers for every column.
const OPEN_FILES_MAX: usize = 32;
/// The sink commits early once it has closed this many files.
const CLOSED_FILES_MAX: usize = 256;

/// Hive-style folders by event time, in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Partitioning {
    Day,
    Hour,
}

impl Partitioning {
    pub fn parse(text: &str) -> Option<Partitioning> {
        match text {
            "day" => Some(Partitioning::Day),
            "hour" => Some(Partitioning::Hour),
            _ => None,
        }
    }

    /// The columns that readers derive from the folders' names.
    fn columns(self) -> &'static [&'static str] {
        if self == Partitioning::Day { &["dt"] } else { &["dt", "hr"] }
    }

    /// The start of a time's folder. Readers take only years of four digits for dates.
    fn floor(self, ms: i64) -> i64 {
        const YEAR_1_MS: i64 = -62_135_596_800_000;
        const YEAR_10000_MS: i64 = 253_402_300_800_000;
        let ms = ms.clamp(YEAR_1_MS, YEAR_10000_MS - 1);
        ms - ms.rem_euclid(if self == Partitioning::Day { DAY_MS } else { HOUR_MS })
    }

    fn folder(self, ms: i64) -> String {
        let (year, month, day) = calendar::date_of(ms.div_euclid(DAY_MS));
        let date = format!("{DATE_FOLDER_PREFIX}{year:04}-{month:02}-{day:02}/");
        match self {
            Partitioning::Day => date,
            Partitioning::Hour => format!("{date}hr={:02}/", ms.rem_euclid(DAY_MS) / HOUR_MS),
        }
    }
}

#[derive(Clone)]
pub struct FileFormat {
    columns: Vec<Column>,
    pub partitioning: Option<Partitioning>,
}

impl FileFormat {
    pub fn new(mut columns: Vec<Column>, partitioning: Option<Partitioning>) -> Result<FileFormat> {
        let derived = partitioning.map_or(&[][..], Partitioning::columns);
        let is_added = |name: &str| {
            METADATA_COLUMNS.iter().any(|(added, _)| *added == name)
                || derived.iter().any(|added| added.eq_ignore_ascii_case(name))
        };
        if let Some(Column { name, .. }) = columns.iter().find(|c| is_added(&c.name)) {
            return Err(Error::invalid_arg(format!(
                "a Parquet sink adds the column {name}: rename the source's column in a query"
            )));
        }
        columns.extend(METADATA_COLUMNS.map(|(name, ty)| Column { name: name.into(), ty }));
        Ok(FileFormat { columns, partitioning })
    }
}

pub struct File {
    /// Relative to the sink's path. It is empty, or ends with a slash.
    pub folder: String,
    pub content: Vec<u8>,
}

/// The files of one commit.
pub struct FileWriter {
    format: FileFormat,
    /// Empty if the columns keep their physical types.
    leaves: Vec<SqlType>,
    /// By folder.
    open: BTreeMap<String, ArrowWriter<Vec<u8>>>,
    closed: Vec<File>,
}

impl FileWriter {
    pub fn new(format: FileFormat, layout: Layout) -> FileWriter {
        let annotated = format.columns.iter().filter(|_| layout == Layout::V2);
        let leaves = annotated.flat_map(|column| schema::leaves(&column.ty)).collect();
        FileWriter { format, leaves, open: BTreeMap::new(), closed: Vec::new() }
    }

    pub fn append(&mut self, rows: &Rows) -> ParquetResult<()> {
        let batch = self.batch(rows)?;
        let Some(partitioning) = self.format.partitioning else { return self.write("", &batch) };
        let mut by_time: BTreeMap<i64, Vec<u32>> = BTreeMap::new();
        for (row, record) in (0..).zip(&rows.metadata) {
            by_time.entry(partitioning.floor(record.event_time_ms)).or_default().push(row);
        }
        by_time.into_iter().try_for_each(|(ms, selected)| {
            let part = take_record_batch(&batch, &UInt32Array::from(selected))?;
            self.write(&partitioning.folder(ms), &part)
        })
    }

    /// Exceeds any limit if there are too many files.
    pub fn memory_bytes(&self) -> usize {
        let open = self.open.values().map(|writer| writer.bytes_written() + writer.memory_size());
        let closed = self.closed.iter().map(|file| file.content.len());
        if closed.len() < CLOSED_FILES_MAX { open.chain(closed).sum() } else { usize::MAX }
    }

    pub fn finish(mut self) -> ParquetResult<Vec<File>> {
        self.close_oldest(0)?;
        Ok(self.closed)
    }

    fn batch(&self, rows: &Rows) -> ParquetResult<RecordBatch> {
        let records = || rows.metadata.iter();
        let timestamps = records().map(|r| (r.timestamp_ms >= 0).then_some(r.timestamp_ms));
        let metadata: [ArrayRef; METADATA_COLUMNS.len()] = [
            Arc::new(Int64Array::from_value(rows.partition.into(), records().len())),
            Arc::new(Int64Array::from_iter_values(records().map(|r| r.offset))),
            Arc::new(timestamps.collect::<TimestampMillisecondArray>()),
            Arc::new(records().map(|r| Some(r.is_tombstone)).collect::<BooleanArray>()),
        ];
        let (mut leaves, mut columns) = (self.leaves.iter(), Vec::new());
        for (column, array) in self.format.columns.iter().zip(rows.columns.iter().chain(&metadata))
        {
            columns.push((&column.name, schema::convert(array, &mut leaves)?, true));
        }
        Ok(RecordBatch::try_from_iter_with_nullable(columns)?)
    }

    fn write(&mut self, folder: &str, batch: &RecordBatch) -> ParquetResult<()> {
        if let Some(writer) = self.open.get_mut(folder) {
            return writer.write(batch);
        }
        self.close_oldest(OPEN_FILES_MAX - 1)?;
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .set_column_dictionary_enabled("_offset".into(), false)
            .set_column_encoding("_offset".into(), Encoding::DELTA_BINARY_PACKED)
            .build();
        let options = ArrowWriterOptions::new()
            .with_properties(properties)
            .with_parquet_schema(schema::descriptor(&batch.schema(), &mut self.leaves.iter())?);
        let writer = ArrowWriter::try_new_with_options(Vec::new(), batch.schema(), options)?;
        self.open.entry(folder.to_owned()).or_insert(writer).write(batch)
    }

    fn close_oldest(&mut self, keep: usize) -> ParquetResult<()> {
        while self.open.len() > keep
            && let Some((folder, writer)) = self.open.pop_first()
        {
            self.closed.push(File { folder, content: writer.into_inner()? });
        }
        Ok(())
    }
}

/// A path keeps its layout, because readers need the same types in all of its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// That of release 0.3: the log is in `NAME/_wellhead`, and timestamps have no time zone.
    V1,
    /// The log is in `_wellhead/NAME`, because Polars reads every file below a folder that is not
    /// empty. An empty first manifest in the place of V1 marks the layout, and stops release 0.3.
    V2,
}
