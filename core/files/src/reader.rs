//! Format detection and the batch reader.

use crate::batch::{batch_rows, decoded_bytes, value_bytes_max};
use crate::encoding::{decode, invalid_utf8};
use crate::event_time::{EventTime, TimeUnit};
use crate::findings::{Finding, UnreadableRows};
use crate::input::Input;
use crate::losses::has_infinity;
use crate::options::{DeclaredType, Format, Options};
use crate::progress::Progress;
use crate::read_options::{ReadOptions, Target};
use crate::rows::{Column, OpenedSource, RowSource, Text, Texts};
use crate::sample::{StoppableText, cancelled};
use crate::source::Source;
use crate::{arrow, avro, csv, json, lines, parquet, unsupported};
use arrow_array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow_schema::{Schema, SchemaRef};
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;
use wellhead_base::paths::WorkingDir;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Type;
use wellhead_expr::logical::SqlType;
use wellhead_formats::topic_schema::{self, TopicSchema};

/// The default number of rows per batch.
const ROWS: usize = 8_192;
/// Rows from which the width of a file's rows is estimated.
const SAMPLE_ROWS: usize = 256;

/// An opened file. Its batches come in the file's order; memory does not grow with it.
pub struct Reader {
    name: String,
    format: Option<Format>,
    columns: Vec<Column>,
    schema: SchemaRef,
    found: Vec<Finding>,
    /// How many of `found` were known before the first batch.
    found_at_open: usize,
    event_time: Option<EventTime>,
    time_unit: Option<TimeUnit>,
    rows: Box<dyn RowSource>,
    unreadable: UnreadableRows,
    progress: Progress,
    batch: usize,
    read: u64,
    /// The file, and its size and modification time when it was opened.
    watched: Option<(Input, (u64, SystemTime))>,
}

/// The values of an input that a topic may refuse.
#[derive(Clone, Copy, Debug, Default)]
pub struct Extremes {
    /// No row has more bytes of values, as text without escapes.
    pub row_bytes_max: usize,
    /// The earliest and the latest event time.
    pub time_range_ms: Option<(i64, i64)>,
}

/// Opens a file, decompressing it if needed.
pub fn open(path: impl AsRef<Path>, options: &Options) -> Result<Reader> {
    Reader::open(path, &options.into())
}

/// Reads a stream such as standard input. `name` appears in messages, and its extension may select
/// the format. The stream is first read to its end, and in strict mode validated.
pub fn read(name: &str, from: impl Read + Send + 'static, options: &Options) -> Result<Reader> {
    Reader::from_reader(name, from, &options.into())
}

/// Reads Arrow batches.
pub fn table(
    name: &str,
    schema: &Schema,
    batches: arrow::Table,
    options: &Options,
) -> Result<Reader> {
    Reader::from_table(name, schema, batches, &options.into())
}

impl Reader {
    /// Like [`open`], with all options.
    pub fn open(path: impl AsRef<Path>, options: &ReadOptions) -> Result<Reader> {
        Input::path(&WorkingDir::current(), path.as_ref(), options)?.open(options)
    }

    /// Like [`read`], with all options.
    pub fn from_reader(
        name: &str,
        from: impl Read + Send + 'static,
        options: &ReadOptions,
    ) -> Result<Reader> {
        let input = Input::pipe(name, from, options)?;
        if !options.base.strict {
            return input.open(options);
        }
        let mut options = options.clone();
        options.sampling.memo = Some(Arc::default());
        input.open(&options)?.check()?;
        input.open(&options)
    }

    /// Like [`table`], with all options.
    pub fn from_table(
        name: &str,
        schema: &Schema,
        batches: arrow::Table,
        options: &ReadOptions,
    ) -> Result<Reader> {
        let opened = arrow::open(schema, batches, &options.base)?;
        Reader::new(name.to_owned(), None, opened, Progress::default(), options)
    }

    pub(crate) fn of(source: Source, options: &ReadOptions) -> Result<Reader> {
        let (name, progress) = (source.name.clone(), source.progress.clone());
        let about = |e: Error| Error::new(e.code, format!("{name}: {}", e.message()));
        let mut found = Vec::new();
        if let Some(packing) = source.compression {
            found.push(Finding::sure(
                "packed",
                format!("{}{}", packing.name(), source.archive_details),
                "file_format",
            ));
        }
        let (format, mut opened) = open_format(source, options, &mut found).map_err(about)?;
        if options.sampling.stop.is_requested() {
            return Err(cancelled(&name));
        }
        found.append(&mut opened.found);
        opened.found = found;
        Reader::new(name, Some(format), opened, progress, options)
    }

    /// Lets [`Reader::changed`] compare a file with its earlier version.
    pub(crate) fn watching(self, input: &Input, version: Option<(u64, SystemTime)>) -> Reader {
        Reader { watched: version.map(|version| (input.clone(), version)), ..self }
    }

    fn new(
        name: String,
        format: Option<Format>,
        mut opened: OpenedSource,
        progress: Progress,
        options: &ReadOptions,
    ) -> Result<Reader> {
        refuse_losses(&name, &opened.found, options.base.strict)?;
        check_applicable(options, format, &opened.columns)
            .map_err(|why| Error::invalid_arg(format!("{name}: {why}")))?;
        let is_local = |(at, column): &(usize, &Column)| {
            options.has_local_zone
                && column.sql_type() == SqlType::Timestamp
                && !opened.rows.has_zone(*at)
        };
        if let Some((_, column)) = opened.columns.iter().enumerate().find(is_local) {
            return Err(Error::invalid_arg(format!(
                "{name}: times without a zone in {} would be read as UTC, and not in the \
                 connection's zone: give the column the type string and cast it, or SET TIME ZONE \
                 'UTC' for this file",
                column.field.name
            )));
        }
        if let Some(losses) = opened.rows.losses() {
            losses.target = options.target;
        }
        let fields: Vec<_> = opened
            .columns
            .iter()
            .map(|c| arrow_schema::Field::new(&c.field.name, c.field.ty.arrow(), true))
            .collect();
        Ok(Reader {
            name,
            format,
            found_at_open: opened.found.len(),
            event_time: options.time.clone().map(EventTime::new),
            time_unit: options.time_unit,
            columns: opened.columns,
            schema: Arc::new(Schema::new(fields)),
            found: opened.found,
            rows: opened.rows,
            unreadable: UnreadableRows { strict: options.base.strict, ..UnreadableRows::default() },
            progress,
            batch: if options.base.rows == 0 { ROWS } else { options.base.rows },
            read: 0,
            watched: None,
        })
    }

    /// Updates the findings that depend on the rows that were read so far.
    fn observe(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.found.truncate(self.found_at_open);
        let mut new = self.rows.findings();
        if let Some(losses) = self.rows.losses() {
            for (column, values) in self.columns.iter().zip(columns) {
                if losses.target == Target::JsonRecords && has_infinity(values) {
                    let remedy =
                        "the record formats csv and avro keep it, and so does the type string";
                    losses.infinite(&column.field.name, remedy);
                }
            }
            new.extend(losses.findings());
        }
        new.retain(|finding| !self.found.contains(finding));
        self.found.extend(new);
        if let Some(time) = &mut self.event_time {
            let index = self.columns.iter().position(|c| c.field.name == time.column);
            if let Some(values) = index.and_then(|i| columns.get(i)) {
                time.observe(values, self.read, self.time_unit);
            }
            self.found.extend(time.findings());
        }
        refuse_losses(&self.name, &self.found, self.unreadable.strict)
    }

    pub fn name(&self) -> &str {
        &self.name
    }
    /// `None` for Arrow batches.
    pub fn format(&self) -> Option<Format> {
        self.format
    }
    /// Like [`Reader::format`], but "xlsx" for a workbook.
    pub fn format_name(&self) -> Option<&'static str> {
        let workbook = self.found.iter().any(|f| f.option == "sheet");
        if workbook { Some("xlsx") } else { self.format.map(Format::name) }
    }
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }
    /// The schema of a topic that has these rows in `format`. Call it before `project`.
    #[doc(hidden)]
    pub fn topic_schema(&self, format: wellhead_formats::Format) -> TopicSchema {
        let column = |c: &Column| topic_schema::Column::new(&c.field.name, c.sql_type());
        let mut schema = TopicSchema::new(format, self.columns.iter().map(column).collect());
        self.rows.refine(&mut schema);
        schema
    }
    /// Arrow's schema of the batches.
    pub fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
    /// What was detected about the file. Always show the findings that are not `sure`.
    pub fn findings(&self) -> &[Finding] {
        &self.found
    }
    /// The part of [`Reader::findings`] that was not known when the file was opened.
    pub fn found_while_reading(&self) -> &[Finding] {
        &self.found[self.found_at_open..]
    }
    /// The units of the numbers that were read from the event time column so far.
    pub fn time_units(&self) -> impl Iterator<Item = TimeUnit> {
        self.event_time.iter().flat_map(|time| &time.guessed.units).copied().chain(self.time_unit)
    }
    /// Selects and orders the columns to read. Call it before the first batch.
    pub fn project(&mut self, columns: &[usize]) -> Result<()> {
        assert!(
            self.read == 0 && columns.iter().all(|c| *c < self.columns.len()),
            "columns are chosen among those that there are, before a batch"
        );
        self.rows.project(columns)?;
        self.columns = columns.iter().map(|i| self.columns[*i].clone()).collect();
        self.schema =
            Arc::new(self.schema.project(columns).map_err(|e| Error::invalid_arg(e.to_string()))?);
        Ok(())
    }
    /// By row, the nanoseconds that a timestamp column of the last batch lacks, if the target can
    /// hold them. Zeros at the end are omitted.
    #[doc(hidden)]
    pub fn nanoseconds(&mut self, column: usize) -> &[u32] {
        self.rows.losses().map_or(&[], |losses| losses.nanoseconds(column))
    }
    /// Whether a column has had a time with such digits, which the target has too.
    #[doc(hidden)]
    pub fn has_microseconds(&mut self, column: &str) -> bool {
        self.rows.losses().is_some_and(|losses| losses.precise_columns.contains(column))
    }
    /// Whether a query's column needs microseconds. Call it before `project`.
    pub(crate) fn is_precise(&self, column: usize) -> bool {
        self.columns[column].field.ty == Type::Timestamp && self.rows.is_precise(column)
    }
    /// Discards all rows. In strict mode it fails if one is invalid.
    pub fn check(self) -> Result<()> {
        self.check_while(&mut || true).map(drop)
    }
    /// Like [`Reader::check`]. It reads only what inference has not proved, which often is nothing.
    #[doc(hidden)]
    pub fn check_while(mut self, should_continue: &mut dyn FnMut() -> bool) -> Result<Extremes> {
        let mut row_bytes_max = 0;
        if let Some(survey) = self.rows.survey() {
            let is_time = |c: &Column| self.event_time.iter().any(|t| t.column == c.field.name);
            let mut columns = survey.doubtful_columns;
            columns.extend(self.columns.iter().position(is_time).filter(|i| !columns.contains(i)));
            row_bytes_max = survey.row_bytes_max;
            if survey.is_well_formed && columns.is_empty() {
                return Ok(Extremes { row_bytes_max, time_range_ms: None });
            }
            self.project(&columns)?;
        }
        while let Some(batch) = self.next_batch()? {
            let widths = batch.columns().iter().map(value_bytes_max);
            row_bytes_max = row_bytes_max.max(widths.fold(0, usize::saturating_add));
            if !should_continue() {
                return Err(cancelled(&self.name));
            }
        }
        Ok(Extremes { row_bytes_max, time_range_ms: self.event_time.and_then(|t| t.range_ms) })
    }
    /// The mean size of the first rows. Errors are left to the scan, which reads them again.
    pub(crate) fn sample_row_bytes(mut self) -> usize {
        self.batch = SAMPLE_ROWS;
        self.next_batch().ok().flatten().map_or(0, |b| decoded_bytes(b.columns()) / b.num_rows())
    }
    pub fn progress(&self) -> &Progress {
        &self.progress
    }
    /// Rows read so far.
    pub fn rows(&self) -> u64 {
        self.read
    }
    /// Rows that could not be read so far.
    pub fn unreadable(&self) -> &UnreadableRows {
        &self.unreadable
    }
    /// The original text of each row of the last batch, for JSON files.
    pub fn texts(&self) -> Option<&Texts> {
        self.rows.texts()
    }
    /// The next batch; None at the end. After an error there is nothing more.
    pub fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            // A null takes a slot in its column, although it may take no byte of the file.
            let rows_max = batch_rows(self.columns.len() * size_of::<i64>(), self.batch);
            if let Some(losses) = self.rows.losses() {
                losses.begin_batch();
            }
            let next = self.rows.next(rows_max, &mut self.unreadable);
            let next =
                next.map_err(|e| Error::new(e.code, format!("{}: {}", self.name, e.message())))?;
            self.observe(next.as_ref().map_or(&[], |(_, columns)| columns))?;
            let Some((rows, columns)) = next else {
                self.progress.end();
                return Ok(None);
            };
            if rows == 0 {
                continue;
            }
            self.read += rows as u64;
            let options = RecordBatchOptions::new().with_row_count(Some(rows));
            let batch = RecordBatch::try_new_with_options(self.schema.clone(), columns, &options);
            return batch
                .map(Some)
                .map_err(|e| Error::new(Code::FS, format!("{}: {e}", self.name)));
        }
    }
    /// Whether the file was modified since it was opened.
    pub fn changed(&self) -> bool {
        self.watched.as_ref().is_some_and(|(input, version)| input.version() != Some(*version))
    }
}

impl Iterator for Reader {
    type Item = Result<RecordBatch>;
    fn next(&mut self) -> Option<Self::Item> {
        self.next_batch().transpose()
    }
}

fn refuse_losses(file: &str, found: &[Finding], is_strict: bool) -> Result<()> {
    found.iter().find(|f| is_strict && f.is_lossy()).map_or(Ok(()), |f| Err(f.refusal(file)))
}

/// Refuses options that would have no effect on this input.
fn check_applicable(
    options: &ReadOptions,
    format: Option<Format>,
    columns: &[Column],
) -> Result<(), &'static str> {
    let csv = format == Some(Format::Csv);
    if !csv && (options.comment.is_some() || options.units.or(options.totals).is_some()) {
        return Err("comment, units and totals are options of CSV files (file_format)");
    }
    let numeric_time =
        |c: &Column| c.field.ty == Type::Int && options.time.as_ref() == Some(&c.field.name);
    let declared =
        csv && options.base.types.iter().any(|(_, t)| *t == DeclaredType::Type(Type::Timestamp));
    if options.time_unit.is_some()
        && !declared
        && !columns.is_empty()
        && !columns.iter().any(numeric_time)
    {
        return Err("time_unit needs an int column as the time, or a CSV column of type timestamp");
    }
    Ok(())
}

fn open_format(
    source: Source,
    all: &ReadOptions,
    found: &mut Vec<Finding>,
) -> Result<(Format, OpenedSource)> {
    if source.is_workbook() {
        #[cfg(feature = "xlsx")]
        return Ok((Format::Csv, crate::workbook::open(source, all)?));
        #[cfg(not(feature = "xlsx"))]
        return Err(Error::invalid_arg("reading a workbook needs the Cargo feature xlsx"));
    }
    if all.sheet.is_some() {
        return Err(Error::invalid_arg("sheet is an option of .xlsx workbooks only"));
    }

    let options = &all.base;
    let magic = [(&b"PAR1"[..], Format::Parquet), (&b"Obj\x01"[..], Format::Avro)];
    let binary = magic.iter().find(|(m, _)| source.head.starts_with(m)).map(|(_, f)| *f);
    match options.format.or(binary) {
        _ if source.head.is_empty() => {}
        Some(f @ (Format::Parquet | Format::Avro)) if binary != Some(f) => {
            let kind = if f == Format::Avro { "Avro container" } else { "Parquet" };
            return Err(Error::new(
                Code::FS,
                format!("it is not a valid {kind} file: the magic number is missing"),
            ));
        }
        Some(Format::Parquet) => return Ok((Format::Parquet, parquet::open(source, options)?)),
        Some(Format::Avro) => return Ok((Format::Avro, avro::open(source, options)?)),
        _ => {}
    }

    let (head, whole) = (head_text(&source, options)?, source.whole);
    if let Some(what) = unsupported::text(&head).filter(|_| options.format.is_none()) {
        return Err(Error::new(Code::FS, what));
    }

    // The extension decides the format unless the content contradicts it.
    let named = Format::of(&source.extension);
    let format = options.format.or(named.filter(|f| match f {
        Format::Json => json::may_be(&head),
        Format::Csv => !json::starts_with_value(&head),
        Format::Text => true,
        Format::Parquet | Format::Avro => head.is_empty(),
    }));
    let format = format.unwrap_or_else(|| {
        let format = if json::starts_with_value(&head) {
            Format::Json
        } else if all.comment.is_some() || csv::is_table(&head, whole, options) {
            Format::Csv
        } else {
            Format::Text
        };
        let why = named.map_or_default(|n| format!(", although its name says {}", n.name()));
        found.push(Finding::open("format", format!("{}{why}", format.name()), "file_format"));
        format
    });

    let carriage_returns = head.contains('\r') && !head.contains('\n');
    let head = if carriage_returns { head.replace('\r', "\n") } else { head };
    let text_of = |source: Source| -> Text {
        let text = decode(source.content(), options.encoding);
        let text: Box<dyn Read + Send> =
            if carriage_returns { Box::new(LineFeeds(text)) } else { Box::new(text) };
        Box::new(BufReader::with_capacity(64 * 1024, text))
    };
    let storage = (!whole).then(|| source.storage.clone());
    let reopen = || -> Option<Text> {
        let text = text_of(Source::open("", storage.as_ref()?).ok()?);
        let text = StoppableText(text, all.sampling.stop.clone());
        Some(Box::new(BufReader::with_capacity(64 * 1024, text)))
    };

    let from = text_of(source);
    let opened = match format {
        Format::Json => json::open(&head, whole, from, &reopen, all)?,
        Format::Text => lines::open(from, options),
        _ => csv::open(&head, whole, from, &reopen, all, &[])?,
    };
    Ok((format, opened))
}

/// The head as text. A wrong encoding is refused here, before it can mislead the detection.
fn head_text(source: &Source, options: &Options) -> Result<String> {
    let mut bytes = Vec::with_capacity(source.head.len());
    let read = decode(&source.head[..], options.encoding).read_to_end(&mut bytes);
    debug_assert!(read.is_ok(), "memory can be read");
    if let Some(what) = unsupported::binary(&bytes) {
        return Err(Error::new(Code::FS, what));
    }
    let refuse = |at: usize, why: &str| {
        let line = bytes[..at].split(|b| *b == b'\n').count();
        // A lenient reader skips a row, but cannot do without the header.
        let is_fatal = options.strict || line == 1;
        if is_fatal { Err(Error::new(Code::FS, format!("line {line}: {why}"))) } else { Ok(()) }
    };
    match (str::from_utf8(&bytes), options.encoding) {
        // The end of the head may have cut a character.
        (Err(e), _) if e.error_len().is_some() || source.whole => {
            refuse(e.valid_up_to(), &invalid_utf8(&bytes, &e))?;
        }
        (Ok(text), Some(declared))
            if declared != encoding_rs::UTF_8
                && let Some(at) = text.trim_end_matches('\u{fffd}').find('\u{fffd}') =>
        {
            refuse(
                at,
                &format!("it is not valid {}: correct the option encoding", declared.name()),
            )?;
        }
        _ => {}
    }
    Ok(String::from_utf8_lossy_owned(bytes))
}

/// Converts the line endings of a text that has only carriage returns.
struct LineFeeds<R>(R);

impl<R: Read> Read for LineFeeds<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let n = self.0.read(out)?;
        out[..n].iter_mut().filter(|b| **b == b'\r').for_each(|b| *b = b'\n');
        Ok(n)
    }
}
