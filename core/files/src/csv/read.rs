//! Reads CSV rows into column batches.
//!
//! Every non-blank row is either read or reported with its line. A row has a size limit, so an
//! unclosed quote cannot buffer the whole file.

mod late_text;

use super::cell::{CellParser, is_missing};
use super::dialect::{self, Dialect};
use super::inference::ColumnStats;
use super::{is_total, repeats_header, trimmed};
use crate::batch::BATCH_BYTES;
use crate::findings::{Finding, UnreadableRows, short};
use crate::options::Options;
use crate::rows::{Misfit, MisfitPolicy, RowSource, Text};
use crate::sample;
use crate::source::describe_io_error;
use crate::truncation::{TruncatedColumns, precise_value};
use arrow_array::ArrayRef;
use csv::ByteRecord;
use late_text::LateText;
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

/// Enforces the row size limit, and remembers the last bytes read.
pub struct RowLimitReader {
    from: Text,
    /// The number of bytes read so far. `last` has those of the latest read.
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
            self.last.clear();
            self.last.extend_from_slice(&out[..n]);
            self.end += n as u64;
        }
        Ok(n)
    }
}
impl RowLimitReader {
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
    /// What inference saw of each column.
    pub sampled: Vec<ColumnStats>,
    /// Set for each column whose outliers keep their rows.
    pub usual_types: Vec<Option<SqlType>>,
    policy: MisfitPolicy,
    misfits: Vec<Misfit>,
    /// One for each column.
    late_texts: Vec<LateText>,
    rows_read: u64,
    /// The report of the first misfit that was kept, until a column proves to be text.
    first_misfit: Option<Finding>,
    truncated: TruncatedColumns,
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
            late_texts: vec![LateText::default(); fields.len()],
            rows_read: 0,
            fields,
            cells,
            wanted,
            options,
            record,
            sampled: Vec::new(),
            usual_types: Vec::new(),
            policy: MisfitPolicy::Fail,
            misfits: Vec::new(),
            first_misfit: None,
            truncated: TruncatedColumns::default(),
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

    /// The next row that has a value.
    pub fn row(&mut self) -> Result<Option<u64>> {
        while let Some(line) = self.read()? {
            let blank = self.record.iter().all(|c| c.iter().all(u8::is_ascii_whitespace));
            let fence =
                self.dialect.fenced && self.record.get(0).is_some_and(|c| c.starts_with(b"```"));
            if !fence && !blank {
                return Ok(Some(line));
            }
        }
        Ok(None)
    }

    /// Appends the row's values and returns its kept misfits, or else why it is unreadable.
    fn values(
        &self,
        line: u64,
        row: usize,
        columns: &mut [Column],
    ) -> Result<Vec<Misfit>, RowError> {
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

        let mut misfits = Vec::new();
        for (at, (i, column)) in self.wanted.iter().zip(columns).enumerate() {
            let name = || short(&self.fields[*i].name);
            let bytes = self.record.get(*i).unwrap_or_default();
            let text = std::str::from_utf8(bytes).map_err(|e| {
                let byte = &bytes[e.valid_up_to()..=e.valid_up_to()];
                let (guess, _) = encoding_rs::WINDOWS_1252.decode_without_bom_handling(byte);
                format!(
                    "column \"{}\": the byte {:#04x} is not valid UTF-8; in windows-1252 it \
                     is \"{guess}\" (option encoding)",
                    name(),
                    byte[0]
                )
            })?;
            if let Some(json) = self.spelling(line, *i, text) {
                misfits.push(Misfit { row, column: at, json });
                column.null();
                continue;
            }
            let Err(why) = self.cells[*i].read(text, column, &self.options) else { continue };
            match self.cell_error(line, *i, format!("column \"{}\": {why}", name())) {
                None => {}
                Some(RowError::Misfit(_)) if self.policy.keeps(&self.fields[*i].name) => {
                    misfits.push(Misfit {
                        row,
                        column: at,
                        json: self.cells[*i].misfit_json(text),
                    });
                }
                Some(RowError::Misfit(why)) if self.policy != MisfitPolicy::Fail => {
                    return Err(sample::misfit_reason(&why).into());
                }
                Some(error) => return Err(error),
            }
            column.null();
        }
        Ok(misfits)
    }

    /// The JSON of a pipe's value that bypasses its column's parser.
    fn spelling(&self, line: u64, column: usize, text: &str) -> Option<String> {
        let (late, parser) = (self.late_texts[column], self.cells[column]);
        // Such a parser rejects nothing, so its words are counted only as misfits.
        let has_outliers = matches!(parser, CellParser::NumberOrText(_))
            && line > self.sampled[column].last_unparsed_line
            && self.policy.keeps(&self.fields[column].name);
        if !late.has_words() && !has_outliers {
            return None;
        }

        let value = Some(trimmed(text)).filter(|value| !is_missing(value, &self.options))?;
        if parser.takes_as_word(value) {
            return Some(parser.misfit_json(value));
        }
        late.spelling(value, parser).filter(|_| self.is_data())
    }

    fn keep(&mut self, line: u64, misfit: Misfit) {
        let column = self.wanted[misfit.column];
        let Field { name, ty } = &self.fields[column];
        if self.late_texts[column].add_misfit(&misfit.json, self.cells[column], self.rows_read) {
            let text = format!(
                "text after line {line}, but its earlier values were loaded as {ty}, and may have \
                 lost their spelling"
            );
            self.first_misfit = Some(Finding::open(short(name), text, "type"));
        }
        self.first_misfit.get_or_insert_with(|| {
            let value = short(&misfit.json);
            let text = format!("{ty}, but line {line} has {value}, and such values are loaded too");
            Finding::open(short(name), text, "type")
        });
        self.misfits.push(misfit);
    }

    /// Keeps the digits that the current row would lose, or records their columns.
    fn observe_truncation(&mut self, row: usize) {
        for (at, i) in self.wanted.iter().enumerate() {
            let (cell, field) = (self.cells[*i], self.record.get(*i).unwrap_or_default());
            if !cell.truncates(field) {
                continue;
            }
            let name = &self.fields[*i].name;
            match self.truncated.keeps_microseconds.then(|| cell.microseconds(field)).flatten() {
                Some(us) => {
                    self.truncated.keep(name);
                    self.misfits.push(precise_value(row, at, us));
                }
                None => self.truncated.add(name),
            }
        }
    }

    /// None for an outlier that is read as null.
    fn cell_error(&self, line: u64, column: usize, why: String) -> Option<RowError> {
        let is_data = self.is_data();
        let is_outlier = line <= self.sampled[column].last_unparsed_line;
        if is_data && is_outlier && self.usual_types[column].is_some() {
            None
        } else if is_data && !is_outlier && self.is_inferred(&self.fields[column].name) {
            Some(RowError::Misfit(why))
        } else {
            Some(RowError::Invalid(why))
        }
    }

    fn is_data(&self) -> bool {
        !is_total(&self.record) && !repeats_header(&self.record, &self.dialect)
    }

    fn is_inferred(&self, column: &str) -> bool {
        self.options.types.iter().all(|(name, _)| name != column)
    }
}

impl RowSource for CsvSource {
    fn refine(&self, schema: &mut TopicSchema) {
        for (column, sampled) in schema.value.iter_mut().zip(&self.sampled) {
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
    fn set_misfit_policy(&mut self, policy: MisfitPolicy) {
        self.policy = policy;
    }
    fn misfits(&self) -> &[Misfit] {
        &self.misfits
    }
    fn findings(&self) -> Vec<Finding> {
        self.first_misfit.iter().cloned().chain(self.truncated.findings()).collect()
    }
    fn truncated(&mut self) -> Option<&mut TruncatedColumns> {
        Some(&mut self.truncated)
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
        self.misfits.clear();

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
            match self.values(line, n, &mut columns) {
                Ok(misfits) => {
                    self.rows_read += 1;
                    self.observe_truncation(n);
                    for misfit in misfits {
                        self.keep(line, misfit);
                    }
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
