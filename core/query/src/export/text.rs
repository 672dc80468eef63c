//! Writes CSV and JSON lines, with the same encoders as topics.

use super::{Export, FileEncoder};
use crate::csv_line;
use crate::output::Output;
use arrow_array::{ArrayRef, RecordBatch, StringArray};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::chunk::Chunk;
use wellhead_expr::expr::{Bound, call, col, lit};
use wellhead_expr::{Field, Type};
use wellhead_files::Writer;
use wellhead_formats::format::Format;

pub struct TextFile {
    file: Writer,
    format: Format,
    escape_formulas: bool,
    /// What CSV has for a null.
    null: String,
    output: Output,
    /// Each column as it is written.
    columns: Vec<Bound>,
}

impl TextFile {
    pub fn new(file: Writer, format: Format, export: &Export, output: &Output) -> Result<TextFile> {
        let is_csv = matches!(format, Format::Csv { .. });
        let written = |field: &Field| {
            let text = col(&field.name).cast(Type::String);
            let value = match field.ty {
                _ if is_csv && !export.null.is_empty() => {
                    call("coalesce", [text, lit(export.null.as_str())])
                }
                // JSON has no timestamp type, so use the self-describing text form.
                Type::Timestamp => text,
                Type::List(_) if is_csv => text,
                _ => col(&field.name),
            };
            Bound::new(&value, &output.schema)
        };
        let fields = output.schema.fields();
        let columns = fields.iter().map(written).collect::<Result<_>>()?;
        let mut text = TextFile {
            file,
            format,
            escape_formulas: export.escape_formulas,
            null: export.null.clone(),
            output: output.clone(),
            columns,
        };
        if is_csv && export.header {
            let title = |f: &Field| Arc::new(StringArray::from(vec![f.name.as_str()])) as ArrayRef;
            let titles: Vec<_> = fields.iter().map(title).collect();
            text.write_lines(vec![Type::String; fields.len()], &titles)?;
        }
        Ok(text)
    }

    fn write_lines(&mut self, types: Vec<Type>, columns: &[ArrayRef]) -> Result<()> {
        let fields = self.output.schema.fields().iter().zip(types);
        let fields: Vec<_> = fields.map(|(f, ty)| Field::new(&f.name, ty)).collect();
        let (mut bytes, mut ends, mut start) = (Vec::new(), Vec::new(), 0);
        self.format.encoder(&fields)?.encode(columns, &mut bytes, &mut ends)?;
        for end in ends {
            match self.format {
                Format::Csv { delimiter } => {
                    let mut line =
                        csv_line::quote_fragile(&bytes[start..end], delimiter, &self.null);
                    if self.escape_formulas {
                        line = csv_line::escape_formulas(&line, delimiter);
                    }
                    self.file.write(&line)?;
                }
                _ => self.file.write(&bytes[start..end])?,
            }
            self.file.write(b"\n")?;
            start = end;
        }
        Ok(())
    }
}

impl FileEncoder for TextFile {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let times = vec![0; batch.num_rows()];
        let rows = Chunk::new(self.output.schema.clone(), self.output.convert(batch)?, times);
        let columns = self.columns.iter().map(|c| c.eval(&rows)).collect::<Result<Vec<_>>>()?;
        self.write_lines(self.columns.iter().map(|c| c.ty().clone()).collect(), &columns)
    }

    fn finish(self: Box<Self>) -> Result<()> {
        self.file.finish()
    }
}
