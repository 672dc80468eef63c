//! Streams a query's whole result as CSV, JSON lines or Parquet.

use crate::csv::{self, Delimiter};
use crate::download;
use crate::request::Request;
use arrow_array::{ArrayRef, RecordBatch, StringArray};
use arrow_schema::Schema;
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use serde::Deserialize;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::chunk::{Chunk, kernel};
use wellhead_expr::expr::{Bound, col};
use wellhead_expr::logical::SqlType;
use wellhead_expr::{Field, Type};
use wellhead_session::{Notice, RowSink};

const ROW_GROUP_BYTES: usize = 16 << 20;

#[derive(Deserialize)]
struct Args {
    #[serde(default)]
    format: Format,
    #[serde(default)]
    delimiter: Delimiter,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Format {
    #[default]
    Csv,
    Jsonl,
    Parquet,
}

pub struct Export<'a> {
    request: &'a Request<'a>,
    format: Format,
    delimiter: Delimiter,
    types: Vec<SqlType>,
    has_columns: bool,
    parquet: Option<ArrowWriter<Vec<u8>>>,
    buffer: Vec<u8>,
    warnings: Vec<String>,
}

impl<'a> Export<'a> {
    pub fn new(request: &'a Request<'a>) -> Result<Self> {
        let Args { format, delimiter } = request.args()?;
        Ok(Export {
            request,
            format,
            delimiter,
            types: Vec::new(),
            has_columns: false,
            parquet: None,
            buffer: Vec::new(),
            warnings: Vec::new(),
        })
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
        let batch = with_arrow_types(chunk, &self.types)?;
        let writer = match &mut self.parquet {
            Some(writer) => writer,
            none => {
                let options = WriterProperties::builder().set_compression(Compression::SNAPPY);
                let writer =
                    ArrowWriter::try_new(Vec::new(), batch.schema(), Some(options.build()));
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
        use wellhead_formats::format::Format::Csv;
        use wellhead_formats::format::Format::Json;
        let format = if self.format == Format::Csv {
            Csv { delimiter: self.delimiter.as_char() }
        } else {
            Json
        };
        let (mut bytes, mut ends, mut start) = (Vec::new(), Vec::new(), 0);
        format.encoder(fields)?.encode(columns, &mut bytes, &mut ends)?;
        for end in ends {
            let line = &bytes[std::mem::replace(&mut start, end)..end];
            match format {
                Csv { .. } => self.buffer.extend(csv::escape(line, self.delimiter)),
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

    fn warnings(&mut self, warnings: Vec<Notice>) {
        self.warnings = Notice::lines(&warnings);
    }

    fn wants_more(&mut self) -> bool {
        self.request.check_active().is_ok()
    }

    fn set_types(&mut self, types: &[SqlType]) {
        self.types = types.to_vec();
    }
}

/// Converts narrow integers, numerics, and the dates that a chunk has as text, to Arrow's types.
fn with_arrow_types(chunk: &Chunk, types: &[SqlType]) -> Result<RecordBatch> {
    let (mut fields, mut columns) = (chunk.schema.arrow().fields().to_vec(), chunk.columns.clone());
    for (at, (field, ty)) in chunk.schema.fields().iter().zip(types).enumerate() {
        let physical = match ty {
            SqlType::SmallInt | SqlType::Integer | SqlType::Real | SqlType::Numeric => {
                columns[at].clone()
            }
            SqlType::Date => {
                Bound::new(&col(&field.name).cast(Type::Timestamp), &chunk.schema)?.eval(chunk)?
            }
            _ => continue,
        };
        columns[at] = ty.export_to_file(&physical)?;
        fields[at] = Arc::new(fields[at].as_ref().clone().with_data_type(ty.arrow()));
    }
    RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).map_err(kernel)
}

fn parquet_error(e: ParquetError) -> Error {
    Error::new(Code::FAIL, format!("cannot write Parquet: {e}"))
}
