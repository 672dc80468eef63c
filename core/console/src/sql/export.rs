//! Streams a query's whole result as CSV, JSON lines or Parquet.

use crate::download;
use crate::request::Request;
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_query::formulas;
use wellhead_session::RowSink;
use wellhead_streams::arrow::arrow_array::{ArrayRef, RecordBatch, StringArray};
use wellhead_streams::chunk::kernel;
use wellhead_streams::expr::{Bound, col};
use wellhead_streams::{Chunk, Field, Type};

const ROW_GROUP_BYTES: usize = 16 << 20;

#[derive(Clone, Copy, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    #[default]
    Csv,
    Jsonl,
    Parquet,
}

pub struct Export<'a> {
    request: &'a Request<'a>,
    format: Format,
    has_columns: bool,
    parquet: Option<ArrowWriter<Vec<u8>>>,
    buffer: Vec<u8>,
    warnings: Vec<String>,
}

impl<'a> Export<'a> {
    pub fn new(request: &'a Request<'a>, format: Format) -> Self {
        Export {
            request,
            format,
            has_columns: false,
            parquet: None,
            buffer: Vec::new(),
            warnings: Vec::new(),
        }
    }

    pub fn finish(mut self, outcome: Result<()>) -> Result<()> {
        self.warnings.drain(..).for_each(|warning| self.request.warn(warning));
        let outcome = outcome.and_then(|()| self.end_file());
        download::finish(self.request, self.buffer, outcome)
    }

    fn end_file(&mut self) -> Result<()> {
        if !self.has_columns {
            return Err(Error::invalid_arg("only the rows of a query can be downloaded"));
        }
        if let Some(writer) = self.parquet.take() {
            self.buffer.extend(writer.into_inner().map_err(parquet_error)?);
        }
        Ok(())
    }

    fn write_parquet(&mut self, chunk: &Chunk) -> Result<()> {
        let schema = chunk.schema.arrow();
        let batch = RecordBatch::try_new(schema.clone(), chunk.columns.clone()).map_err(kernel)?;
        let writer = match &mut self.parquet {
            Some(writer) => writer,
            none => {
                let options = WriterProperties::builder().set_compression(Compression::SNAPPY);
                let writer = ArrowWriter::try_new(Vec::new(), schema, Some(options.build()));
                none.insert(writer.map_err(parquet_error)?)
            }
        };
        writer.write(&batch).map_err(parquet_error)?;
        if writer.memory_size() > ROW_GROUP_BYTES {
            writer.flush().map_err(parquet_error)?;
        }
        self.buffer.append(writer.inner_mut());
        Ok(())
    }

    fn write_text(&mut self, chunk: &Chunk) -> Result<()> {
        let (mut fields, mut columns) = (chunk.schema.fields().to_vec(), chunk.columns.clone());
        if self.format == Format::Csv && !self.has_columns {
            let title = |f: &Field| {
                let column: ArrayRef = Arc::new(StringArray::from(vec![f.name.as_str()]));
                (Field::new(&f.name, Type::String), column)
            };
            let (titles, names): (Vec<_>, Vec<_>) = fields.iter().map(title).unzip();
            self.write_lines(&titles, &names)?;
        }
        for (field, column) in fields.iter_mut().zip(&mut columns) {
            if field.ty == Type::Timestamp {
                let text = col(&field.name).cast(Type::String);
                (field.ty, *column) =
                    (Type::String, Bound::new(&text, &chunk.schema)?.eval(chunk)?);
            }
        }
        self.write_lines(&fields, &columns)
    }

    fn write_lines(&mut self, fields: &[Field], columns: &[ArrayRef]) -> Result<()> {
        use wellhead_streams::Format::{Csv, Json};
        let format = if self.format == Format::Csv { Csv { delimiter: ',' } } else { Json };
        let (mut bytes, mut ends, mut start) = (Vec::new(), Vec::new(), 0);
        format.encoder(fields)?.encode(columns, &mut bytes, &mut ends)?;
        for end in ends {
            let line = &bytes[std::mem::replace(&mut start, end)..end];
            match format {
                Csv { delimiter } => self.buffer.extend(formulas::escape(line, delimiter)),
                _ => self.buffer.extend(line),
            }
            self.buffer.push(b'\n');
        }
        Ok(())
    }
}

impl RowSink for Export<'_> {
    fn rows(&mut self, chunk: &Chunk) -> Result<()> {
        match self.format {
            Format::Parquet => self.write_parquet(chunk)?,
            Format::Csv | Format::Jsonl => self.write_text(chunk)?,
        }
        self.has_columns = true;
        download::flush_if_full(self.request, &mut self.buffer)
    }

    fn message(&mut self, _text: String) -> Result<()> {
        Ok(())
    }

    fn warnings(&mut self, warnings: Vec<String>) {
        self.warnings = warnings;
    }

    fn wants_more(&mut self) -> bool {
        self.request.check_active().is_ok()
    }
}

fn parquet_error(e: ParquetError) -> Error {
    Error::new(Code::FAIL, format!("cannot write Parquet: {e}"))
}
