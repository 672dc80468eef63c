//! Writes Parquet. A column that a query passes through keeps its Arrow type.

use super::FileEncoder;
use crate::output::{Output, needs_export, to_physical};
use crate::scan::{EXTENSION, JSON};
use arrow_array::{ArrayRef, RecordBatch, new_empty_array};
use arrow_schema::{Field, FieldRef, Schema, SchemaRef};
use parquet::arrow::ArrowWriter;
use parquet::basic::{Compression, ZstdLevel};
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use std::io;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::chunk::kernel;
use wellhead_files::Writer;
use wellhead_sql::SqlType;
use wellhead_streams_sql::memory::MemoryLimit;

pub struct ParquetFile {
    writer: ArrowWriter<Sink>,
    schema: SchemaRef,
    types: Vec<SqlType>,
    row_group_bytes_max: usize,
}

impl ParquetFile {
    pub fn new(
        file: Writer,
        output: &Output,
        memory: MemoryLimit,
        batches: &SchemaRef,
    ) -> Result<ParquetFile> {
        let types = output.types.clone();
        let field = |(f, ty): (&FieldRef, &SqlType)| {
            let column = stored(&new_empty_array(f.data_type()), ty)?;
            let field = Field::new(f.name(), column.data_type().clone(), true);
            let json = [(EXTENSION.to_owned(), JSON.to_owned())];
            Ok(if ty.is_json() { field.with_metadata(json) } else { field })
        };
        let fields = batches.fields().iter().zip(&types).map(field).collect::<Result<Vec<_>>>()?;
        let schema = Arc::new(Schema::new(fields));
        let zstd = Compression::ZSTD(ZstdLevel::try_new(3).map_err(write_error)?);
        let properties = WriterProperties::builder().set_compression(zstd).build();
        let writer = ArrowWriter::try_new(Sink(file), schema.clone(), Some(properties));
        let row_group_bytes_max = memory.bytes() / 8;
        Ok(ParquetFile { writer: writer.map_err(write_error)?, schema, types, row_group_bytes_max })
    }
}

impl FileEncoder for ParquetFile {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let columns = batch.columns().iter().zip(&self.types).map(|(c, ty)| stored(c, ty));
        let batch = RecordBatch::try_new(self.schema.clone(), columns.collect::<Result<_>>()?);
        self.writer.write(&batch.map_err(kernel)?).map_err(write_error)?;
        if self.writer.memory_size() > self.row_group_bytes_max {
            self.writer.flush().map_err(write_error)?;
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<()> {
        self.writer.into_inner().map_err(write_error)?.0.finish()
    }
}

fn stored(column: &ArrayRef, ty: &SqlType) -> Result<ArrayRef> {
    match ty {
        // Parquet's own intervals cannot be negative, so these stay text.
        SqlType::Interval | SqlType::PgInterval | SqlType::Json | SqlType::PgJson => {
            to_physical(column, ty)
        }
        SqlType::PgTimestampTz => to_physical(column, ty),
        SqlType::List(of) if of.is_json() => to_physical(column, ty),
        _ if needs_export(column.data_type(), ty) => ty.export_to_file(&to_physical(column, ty)?),
        _ => Ok(column.clone()),
    }
}

fn write_error(e: ParquetError) -> Error {
    match e {
        ParquetError::External(cause) => Error::new(Code::FS, cause.to_string()),
        other => Error::invalid_arg(format!("the result cannot be written as Parquet: {other}")),
    }
}

struct Sink(Writer);

impl io::Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).map_err(|e| io::Error::other(e.message().to_owned()))?;
        Ok(bytes.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
