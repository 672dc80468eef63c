//! Encodes rows, with the metadata of their records, as one Parquet file in memory.

use crate::rows::{self, Rows};
use arrow_array::{ArrayRef, BooleanArray, Int64Array, RecordBatch, TimestampMillisecondArray};
use arrow_schema::{Field, Schema, SchemaRef};
use parquet::arrow::ArrowWriter;
use parquet::basic::{Compression, Encoding};
use parquet::file::properties::WriterProperties;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Type;
use wellhead_formats::format::SourceSchema;

const METADATA_COLUMNS: [(&str, Type); 4] = [
    ("_partition", Type::Int),
    ("_offset", Type::Int),
    ("_timestamp", Type::Timestamp),
    ("_deleted", Type::Bool),
];

pub fn schema(source: &SourceSchema) -> Result<SchemaRef> {
    let mut fields: Vec<Field> =
        rows::fields(source).iter().map(|f| Field::new(&f.name, f.ty.arrow(), true)).collect();
    for (name, ty) in METADATA_COLUMNS {
        if fields.iter().any(|f| f.name() == name) {
            return Err(Error::invalid_arg(format!(
                "a Parquet sink adds the column {name}: rename the source's column in a query"
            )));
        }
        fields.push(Field::new(name, ty.arrow(), true));
    }
    Ok(Arc::new(Schema::new(fields)))
}

pub struct FileWriter {
    schema: SchemaRef,
    writer: ArrowWriter<Vec<u8>>,
}

impl FileWriter {
    pub fn new(schema: SchemaRef) -> Result<FileWriter> {
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .set_column_dictionary_enabled("_offset".into(), false)
            .set_column_encoding("_offset".into(), Encoding::DELTA_BINARY_PACKED)
            .build();
        let writer = ArrowWriter::try_new(Vec::new(), schema.clone(), Some(properties));
        Ok(FileWriter { schema, writer: writer.map_err(encoding_error)? })
    }

    pub fn append(&mut self, rows: &Rows) -> Result<()> {
        let records = || rows.metadata.iter();
        let timestamps = records().map(|r| (r.timestamp_ms >= 0).then_some(r.timestamp_ms));
        let metadata: [ArrayRef; METADATA_COLUMNS.len()] = [
            Arc::new(Int64Array::from_value(rows.partition.into(), records().len())),
            Arc::new(Int64Array::from_iter_values(records().map(|r| r.offset))),
            Arc::new(timestamps.collect::<TimestampMillisecondArray>()),
            Arc::new(records().map(|r| Some(r.is_tombstone)).collect::<BooleanArray>()),
        ];
        let columns = [&rows.columns[..], &metadata].concat();
        let batch = RecordBatch::try_new(self.schema.clone(), columns).map_err(encoding_error)?;
        self.writer.write(&batch).map_err(encoding_error)
    }

    pub fn memory_bytes(&self) -> usize {
        self.writer.bytes_written() + self.writer.memory_size()
    }

    pub fn finish(self) -> Result<Vec<u8>> {
        self.writer.into_inner().map_err(encoding_error)
    }
}

fn encoding_error(error: impl std::fmt::Display) -> Error {
    Error::new(Code::BAD_MSG, format!("cannot encode the rows as Parquet: {error}"))
}
