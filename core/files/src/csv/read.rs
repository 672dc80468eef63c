//! Reads CSV rows into column batches.
//!
//! Every non-blank row is either read or reported with its line. A row has a size limit, so an
//! unclosed quote cannot buffer the whole file.
//!
//! As in PostgreSQL, quotes keep a text as it is, with its spaces, and tell an empty text from a
//! null. In a file whose first row quotes every field, they mean nothing of the kind.

use super::cell::CellParser;
use super::dialect::{self, Dialect};
use super::{CsvSample, repeats_header};
use crate::batch::BATCH_BYTES;
use crate::encoding::invalid_utf8;
use crate::event_time::TimeUnit;
use crate::findings::{UnreadableRows, short};
use crate::losses::Losses;
use crate::options::Options;
use crate::rows::{RowSource, Survey, Text};
use crate::sample;
use crate::source::describe_io_error;
use arrow_array::ArrayRef;
use csv::ByteRecord;
use std::cell::LazyCell;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Field;
use wellhead_formats::Format;
use wellhead_formats::format::Column;
use wellhead_formats::topic_schema::{SqlType, TopicSchema};

/// The maximum size of a row.
pub const ROW_BYTES_MAX: u64 = 64 << 20;

/// Enforces the row size limit, and keeps the bytes of the current row.
pub struct RowLimitReader {
    from: Text,
    /// The number of bytes read so far. `last` has those from the current row on.
    end: u64,
    last: Vec<u8>,
    /// The byte offset by which the current row must end.
    limit: Arc<AtomicU64>,
}
impl Read for RowLimitReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.end >= self.limit.load(Ordering::Relaxed) {
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, "a row is too long"));
        }
        let n = self.from.read(out)?;
        if n > 0 {
            let row_start = self.limit.load(Ordering::Relaxed) - ROW_BYTES_MAX;
            self.last.drain(..self.last.len() - (self.end - row_start) as usize);
            self.last.extend_from_slice(&out[..n]);
            self.end += n as u64;
        }
        Ok(n)
    }
}
impl RowLimitReader {
    /// The text of the current row, which ends at this offset.
    fn row(&self, end: u64) -> &[u8] {
        let index = |at: u64| self.last.len() - (self.end - at) as usize;
        &self.last[index(self.limit.load(Ordering::Relaxed) - ROW_BYTES_MAX)..index(end)]
    }

    fn byte_before(&self, at: u64) -> Option<u8> {
        let from_end = usize::try_from(self.end.checked_sub(at)?).ok()?;
        self.last.get(self.last.len().checked_sub(from_end + 1)?).copied()
    }
}

/// The line on which a record begins. The reader's count may include the previous row's line feed.
fn line(end: &csv::Position, last: Option<u8>, record: &ByteRecord) -> u64 {
    let within = record.as_slice().split(|b| *b == b'\n').count() as u64 - 1;
    end.line().saturating_sub(within + u64::from(last == Some(b'\n'))).max(1)
}

enum RowError {
    Invalid(String),
    /// A value does not fit an inferred type.
    Misfit(String),
}

impl From<String> for RowError {
    fn from(why: String) -> RowError {
        RowError::Invalid(why)
    }
}

pub struct CsvSource {
    reader: csv::Reader<RowLimitReader>,
    limit: Arc<AtomicU64>,
    dialect: Dialect,
    /// Lines before the reader's first one.
    lines_before: u64,
    fields: Vec<Field>,
    cells: Vec<CellParser>,
    /// The selected columns.
    wanted: Vec<usize>,
    options: Options,
    pub record: ByteRecord,
    /// Whether the first row has only quoted fields. None before that row.
    quotes_all: Option<bool>,
    pub sample: CsvSample,
    /// The columns whose values inference has not proved.
    pub doubtful_columns: Vec<usize>,
    /// Set for each column whose outliers keep their rows.
    pub usual_types: Vec<Option<SqlType>>,
    losses: Losses,
    ended: bool,
    failed: Option<Error>,
}

impl CsvSource {
    /// `text` begins right after the skipped lines.
    pub fn new(
        text: Text,
        lines_before: u64,
        dialect: Dialect,
        fields: Vec<Field>,
        cells: Vec<CellParser>,
        options: &Options,
    ) -> Result<CsvSource> {
        let limit = Arc::new(AtomicU64::new(ROW_BYTES_MAX));
        let watched = RowLimitReader { from: text, end: 0, last: Vec::new(), limit: limit.clone() };
        let reader = dialect::reader(watched, dialect.separator, dialect.quote);
        let (wanted, before) = ((0..fields.len()).collect(), dialect.leading_rows());
        let (options, record) = (options.clone(), ByteRecord::new());
        let mut new = CsvSource {
            reader,
            limit,
            dialect,
            lines_before,
            fields,
            cells,
            wanted,
            options,
            record,
            quotes_all: None,
            sample: CsvSample::default(),
            doubtful_columns: Vec::new(),
            usual_types: Vec::new(),
            losses: Losses::default(),
            ended: false,
            failed: None,
        };
        for _ in 0..before {
            new.read()?;
        }
        Ok(new)
    }

    /// Reads the next record without validating it. None at the end.
    fn read(&mut self) -> Result<Option<u64>> {
        let end = self.reader.position().byte() + ROW_BYTES_MAX;
        self.limit.store(end, Ordering::Relaxed);
        let begin = self.lines_before + self.reader.position().line();
        match self.reader.read_byte_record(&mut self.record) {
            Ok(true) => {
                if self.quotes_all.is_none() {
                    self.quotes_all = Some(!self.quoted_fields().contains(&false));
                }
                let end = self.reader.position();
                Ok(Some(
                    self.lines_before
                        + line(end, self.reader.get_ref().byte_before(end.byte()), &self.record),
                ))
            }
            Ok(false) => Ok(None),
            Err(e) => {
                let why = match e.kind() {
                    csv::ErrorKind::Io(io) if io.kind() == io::ErrorKind::FileTooLarge => {
                        // The line feed of the previous row's CRLF counts as one.
                        let spans_lines =
                            self.lines_before + self.reader.position().line() > begin + 1;
                        let hint = if spans_lines {
                            ": a quote there may not be closed (quote: none takes quotes as text)"
                        } else {
                            ""
                        };
                        format!(
                            "the row that begins near line {begin} exceeds the limit of {} MiB per \
                             row{hint}",
                            ROW_BYTES_MAX >> 20
                        )
                    }
                    csv::ErrorKind::Io(io) => describe_io_error(io),
                    _ => e.to_string(),
                };
                Err(Error::new(Code::FS, why))
            }
        }
    }

    /// Whether each field of the current row begins and ends with a quote. The parser does not say.
    fn quoted_fields(&self) -> Vec<bool> {
        let Some(quote) = self.dialect.quote else { return vec![false] };
        let row = self.reader.get_ref().row(self.reader.position().byte());
        let mut bytes = row.iter().copied().skip_while(|byte| matches!(byte, b'\r' | b'\n'));

        let mut fields = Vec::with_capacity(self.record.len());
        let mut next = bytes.next();
        loop {
            let is_quoted = next == Some(quote.character);
            let mut is_open = false;
            let mut ends_with_quote = false;
            while let Some(byte) = next.filter(|byte| is_open || *byte != self.dialect.separator) {
                if is_open && quote.escaped && byte == b'\\' {
                    bytes.next();
                }
                is_open ^= is_quoted && byte == quote.character;
                if !matches!(byte, b'\r' | b'\n') {
                    ends_with_quote = byte == quote.character;
                }
                next = bytes.next();
            }

            fields.push(is_quoted && ends_with_quote);
            if next.is_none() {
                return fields;
            }
            next = bytes.next();
        }
    }

    /// The next row that has a value.
    pub fn row(&mut self) -> Result<Option<u64>> {
        while let Some(line) = self.read()? {
            let blank = self.record.iter().all(|c| c.iter().all(u8::is_ascii_whitespace));
            let fence =
                self.dialect.fenced && self.record.get(0).is_some_and(|c| c.starts_with(b"```"));
            if !fence && !blank && self.sample.totals_line != Some(line) {
                return Ok(Some(line));
            }
        }
        Ok(None)
    }

    /// Appends the row's values, or returns why it is unreadable.
    fn values(&self, line: u64, columns: &mut [Column]) -> Result<(), RowError> {
        let (have, want) = (self.record.len(), self.cells.len());
        if have < self.dialect.min_fields {
            return Err(format!(
                "{have} field{} where there are {want} columns",
                if have == 1 { "" } else { "s" }
            )
            .into());
        }
        if self.record.iter().skip(want).any(|c| !c.iter().all(u8::is_ascii_whitespace)) {
            if have > dialect::COLUMNS_MAX {
                return Err(format!(
                    "{have} fields exceed the limit of {} columns",
                    dialect::COLUMNS_MAX
                )
                .into());
            }
            let separator = char::from(self.dialect.separator);
            return Err(format!(
                "{have} fields where there are {want} columns: a value with {separator:?} in it \
                 must be in quotes"
            )
            .into());
        }

        if repeats_header(&self.record, &self.dialect) {
            return Err("it repeats the header".to_owned().into());
        }

        let quoted = LazyCell::new(|| self.quoted_fields());
        for (i, column) in self.wanted.iter().zip(columns) {
            let about = |why| format!("column \"{}\": {why}", short(&self.fields[*i].name));
            let bytes = self.record.get(*i).unwrap_or_default();
            let text = str::from_utf8(bytes).map_err(|e| about(invalid_utf8(bytes, &e)))?;
            if self.quotes_all == Some(false)
                && self.cells[*i].alters(text, &self.options)
                && quoted.get(*i) == Some(&true)
            {
                column.bytes(bytes).map_err(|why| about(why.into()))?;
                continue;
            }

            let Err(why) = self.cells[*i].read(text, column, &self.options) else { continue };
            let is_outlier = line <= self.sample.columns[*i].last_unparsed_line;
            if !self.is_inferred(&self.fields[*i].name) {
                return Err(RowError::Invalid(about(why)));
            } else if !is_outlier {
                return Err(RowError::Misfit(about(why)));
            } else if self.usual_types[*i].is_none() {
                let remedy = "the option null or type can admit it";
                return Err(RowError::Invalid(about(format!("{why}; {remedy}"))));
            }
            column.null();
        }
        Ok(())
    }

    /// Records the digits that the timestamps of the current row lack.
    fn observe_nanoseconds(&mut self, row: usize) {
        for (at, i) in self.wanted.iter().enumerate() {
            if let Some(rest) = self.cells[*i].nanoseconds(self.record.get(*i).unwrap_or_default())
            {
                self.losses.add_nanoseconds(&self.fields[*i].name, at, row, rest);
            }
        }
    }

    fn is_inferred(&self, column: &str) -> bool {
        self.options.types.iter().all(|(name, _)| name != column)
    }
}

impl RowSource for CsvSource {
    fn refine(&self, schema: &mut TopicSchema) {
        for (column, sampled) in schema.value.iter_mut().zip(&self.sample.columns) {
            if !self.is_inferred(&column.name) {
                column.ty = column.ty.physical().into();
            } else if sampled.is_empty() {
                column.ty = SqlType::Null;
            }
        }
        if schema.format == Format::Json {
            for (column, usual) in schema.value.iter_mut().zip(&self.usual_types) {
                column.usual_type.clone_from(usual);
            }
        }
    }
    fn is_precise(&self, column: usize) -> bool {
        let stats = &self.sample.columns[column];
        let mut units = stats.time_units.iter().flat_map(|guessed| &guessed.units);
        stats.has_microseconds || units.any(|unit| *unit > TimeUnit::Milliseconds)
    }
    fn losses(&mut self) -> Option<&mut Losses> {
        Some(&mut self.losses)
    }
    fn survey(&self) -> Option<Survey> {
        let survey = self.sample.survey.clone()?;
        // Only a cell's parser finds an invalid byte.
        let all = || (0..self.fields.len()).collect();
        let doubtful_columns =
            if survey.is_well_formed { self.doubtful_columns.clone() } else { all() };
        Some(Survey { doubtful_columns, ..survey })
    }
    fn project(&mut self, columns: &[usize]) -> Result<()> {
        self.wanted = columns.to_vec();
        Ok(())
    }
    fn next(
        &mut self,
        rows: usize,
        unreadable: &mut UnreadableRows,
    ) -> Result<Option<(usize, Vec<ArrayRef>)>> {
        let mut columns: Vec<Column> =
            self.wanted.iter().map(|i| Column::new(&self.fields[*i].ty, rows)).collect();
        let (mut n, mut bytes) = (0, 0);

        while n < rows && bytes < BATCH_BYTES && !self.ended {
            let line = match self.row() {
                Ok(Some(line)) => line,
                end => {
                    // The rows before an error are returned first.
                    self.failed = end.err();
                    self.ended = true;
                    break;
                }
            };

            bytes += self.record.as_slice().len();
            match self.values(line, &mut columns) {
                Ok(()) => {
                    self.observe_nanoseconds(n);
                    n += 1;
                }
                Err(RowError::Misfit(why)) => {
                    columns.iter_mut().for_each(|c| c.truncate(n));
                    (self.failed, self.ended) = (Some(sample::misfit(line, &why)), true);
                }
                Err(RowError::Invalid(mut why)) => {
                    if self.record.as_slice().starts_with(b"#") {
                        why.push_str("; the option comment skips lines that begin with #");
                    }
                    columns.iter_mut().for_each(|c| c.truncate(n));
                    let separator = char::from(self.dialect.separator).to_string();
                    let text: Vec<_> =
                        self.record.iter().take(20).map(String::from_utf8_lossy).collect();
                    unreadable.record_bad_row(line, &text.join(&separator), why)?;
                }
            }
        }

        if n == 0
            && let Some(e) = self.failed.take()
        {
            return Err(e);
        }
        Ok((n > 0 || !self.ended).then(|| (n, columns.into_iter().map(Column::finish).collect())))
    }
}
