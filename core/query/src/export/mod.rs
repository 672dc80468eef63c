//! `COPY (SELECT ...) TO 'out.csv'`: its options, and the writing of the file.

mod parquet;
mod text;

use crate::Program;
use crate::output::Output;
use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use arrow_schema::SchemaRef;
use sqlparser::ast::{
    CopyLegacyCsvOption, CopyLegacyOption, CopyOption, CopyTarget, Ident, Statement,
};
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::{Error, Result, paths};
use wellhead_files::{PACKED, Writer};
use wellhead_formats::format::Format;
use wellhead_sql::SqlType;
use wellhead_streams_sql::OneOffQuery;

const OPTIONS: &str = "its options are FORMAT, HEADER, DELIMITER, NULL and ESCAPE_FORMULAS";

/// The target and the options of a COPY.
#[derive(Clone, Debug, Default)]
pub struct Export {
    /// Absolute, because a data frame may run after the working directory has changed.
    path: PathBuf,
    is_directory: bool,
    format: String,
    delimiter: Option<char>,
    header: bool,
    null: String,
    escape_formulas: bool,
}

impl Export {
    /// None if the statement is not a COPY.
    pub(crate) fn of(query: &OneOffQuery) -> Result<Option<Export>> {
        let Statement::Copy { to, target, options, legacy_options, .. } = &*query.tree else {
            return Ok(None);
        };
        let CopyTarget::File { filename } = target else {
            return Err(Error::invalid_arg(
                "COPY writes to a file: COPY (SELECT ...) TO 'out.parquet'",
            ));
        };
        if !to {
            let why = format!(
                "COPY FROM is not supported: use `wellhead load {filename}`, or on a \
                 connection INSERT INTO ... SELECT * FROM '{filename}'"
            );
            return Err(Error::invalid_arg(why));
        }

        let local = filename.trim_prefix("file://");
        if local.contains("://") {
            let why = format!("COPY writes local files: use a sink for {filename}");
            return Err(Error::invalid_arg(why));
        }

        let path = paths::resolve(local);
        let is_compressed = PACKED.contains(&extension(&path).as_str());
        let mut export = Export {
            is_directory: local.ends_with('/') || path.is_dir(),
            format: extension(&if is_compressed { path.with_extension("") } else { path.clone() }),
            path,
            header: true,
            escape_formulas: query.escape_formulas,
            ..Export::default()
        };
        for option in options.iter().cloned().map(Ok).chain(legacy_options.iter().map(modern)) {
            export.set(option?)?;
        }

        let why = match (export.text_format(), export.format.as_str()) {
            (None | Some(Format::Json), _) if export.escape_formulas => {
                "ESCAPE_FORMULAS is an option of csv and tsv".to_owned()
            }
            (_, "parquet") if export.delimiter.is_some() => {
                "DELIMITER is an option of csv and tsv".to_owned()
            }
            (_, "parquet") if is_compressed => {
                format!("{filename}: Parquet is compressed internally: remove the last extension")
            }
            (Some(_), _) | (_, "parquet") => return Ok(Some(export)),
            _ => format!(
                "{filename} has no supported extension: csv, tsv, json or parquet, the first \
                 three also compressed (csv.gz, csv.zst); or add (FORMAT csv)"
            ),
        };
        Err(Error::invalid_arg(why))
    }

    fn set(&mut self, option: CopyOption) -> Result<()> {
        match option {
            CopyOption::Format(format) => self.format = format.value.to_ascii_lowercase(),
            CopyOption::Delimiter(delimiter) => self.delimiter = Some(delimiter),
            CopyOption::Header(header) => self.header = header,
            CopyOption::Null(null) => self.null = null,
            other => {
                return Err(Error::invalid_arg(format!(
                    "COPY does not support {other}: {OPTIONS}"
                )));
            }
        }
        Ok(())
    }

    fn text_format(&self) -> Option<Format> {
        match self.format.as_str() {
            "csv" => Some(Format::Csv { delimiter: self.delimiter.unwrap_or(',') }),
            "tsv" => Some(Format::Csv { delimiter: self.delimiter.unwrap_or('\t') }),
            "json" | "jsonl" | "ndjson" => Some(Format::Json),
            _ => None,
        }
    }

    fn create(&self, program: &Program, schema: &SchemaRef) -> Result<Box<dyn FileEncoder>> {
        let mut path = self.path.clone();
        if self.is_directory {
            path.push(format!("{:016x}.{}", RandomState::new().hash_one(0), self.format));
        }
        if let Some(directory) = path.parent() {
            // If this fails, so does the creation of the file, which reports it.
            let _ = std::fs::create_dir_all(directory);
        }
        let file = Writer::create(&path)?;
        Ok(match self.text_format() {
            Some(format) => Box::new(text::TextFile::new(file, format, self, &program.output)?),
            None => {
                Box::new(parquet::ParquetFile::new(file, &program.output, program.memory, schema)?)
            }
        })
    }
}

trait FileEncoder: Send {
    fn write(&mut self, batch: &RecordBatch) -> Result<()>;
    fn finish(self: Box<Self>) -> Result<()>;
}

/// Receives the batches of an executor, and returns the rows of the statement. Those of a COPY go
/// to its file instead, which appears only if the query finishes.
pub struct ResultSink {
    pub output: Output,
    file: Option<Box<dyn FileEncoder>>,
    rows_written: usize,
}

impl ResultSink {
    /// `schema` is that of the executor's batches.
    pub fn new(program: &Program, schema: &SchemaRef) -> Result<ResultSink> {
        let file = program.export.as_ref().map(|e| e.create(program, schema)).transpose()?;
        let output = match file {
            Some(_) => Output::new(vec![("count".to_owned(), SqlType::Int)], false)?,
            None => program.output.clone(),
        };
        Ok(ResultSink { output, file, rows_written: 0 })
    }

    pub fn push(&mut self, batch: &RecordBatch) -> Result<Option<Vec<ArrayRef>>> {
        match &mut self.file {
            _ if batch.num_rows() == 0 => Ok(None),
            Some(file) => {
                self.rows_written += batch.num_rows();
                file.write(batch).map(|()| None).inspect_err(|_| self.abort())
            }
            None => self.output.convert(batch).map(Some),
        }
    }

    /// Discards the file of a query that has failed.
    pub fn abort(&mut self) {
        self.file = None;
    }

    /// Called after the last batch. Returns the row count of a COPY, once.
    pub fn finish(&mut self) -> Result<Option<Vec<ArrayRef>>> {
        let Some(file) = self.file.take() else { return Ok(None) };
        file.finish()?;
        Ok(Some(vec![Arc::new(Int64Array::from(vec![self.rows_written as i64]))]))
    }
}

fn extension(path: &Path) -> String {
    path.extension().map_or_default(|e| e.to_string_lossy().to_ascii_lowercase())
}

/// `COPY ... TO 'file' CSV HEADER` means `(FORMAT csv, HEADER)`.
fn modern(option: &CopyLegacyOption) -> Result<CopyOption> {
    Ok(match option {
        CopyLegacyOption::Delimiter(c) => CopyOption::Delimiter(*c),
        CopyLegacyOption::Null(text) => CopyOption::Null(text.clone()),
        CopyLegacyOption::Header => CopyOption::Header(true),
        CopyLegacyOption::Csv(more) if more.iter().all(|o| *o == CopyLegacyCsvOption::Header) => {
            CopyOption::Format(Ident::new("csv"))
        }
        other => {
            let why = format!("{other} is not supported in COPY: {OPTIONS}, in parentheses");
            return Err(Error::invalid_arg(why));
        }
    })
}
