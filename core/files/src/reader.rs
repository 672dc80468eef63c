//! Format detection and the batch reader. Detection uses a buffered prefix that is then read again
//! as rows, so pipes work like files.

use crate::batch::{batch_rows, decoded_bytes};
use crate::encoding::{self, Evidence, Utf8Reader};
use crate::event_time::{EventTime, TimeUnit};
use crate::findings::{Finding, UnreadableRows};
use crate::options::{DeclaredType, Format, Options};
use crate::progress::Progress;
use crate::read_options::ReadOptions;
use crate::rows::{Column, Misfit, MisfitPolicy, OpenedSource, RowSource, Text, Texts};
use crate::sample::StoppableText;
use crate::source::{Source, describe_io_error, spool};
use crate::{arrow, avro, csv, json, lines, parquet, unsupported};
use arrow_array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow_schema::{Schema, SchemaRef};
use encoding_rs::Encoding;
use std::io::{self, BufReader, Read, Seek};
use std::path::Path;
use std::sync::{Arc, OnceLock};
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
    /// The types come from the head of a pipe.
    is_partly_sampled: bool,
    late_encoding: Arc<OnceLock<&'static Encoding>>,
    /// The file as it was when it was opened.
    stat_at_open: Option<(std::path::PathBuf, u64, SystemTime)>,
}

/// Opens a file, decompressing it if needed.
pub fn open(path: impl AsRef<Path>, options: &Options) -> Result<Reader> {
    Reader::open(path, &options.into())
}

/// Reads a stream such as standard input. `name` appears in messages, and its extension may select
/// the format. In strict mode the input is first spooled to a temporary file and validated.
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
        Reader::open_in(&WorkingDir::current(), path.as_ref(), options)
    }

    /// Opens a path that was given earlier, in `dir`. Messages name the file as it was given.
    #[doc(hidden)]
    pub fn open_in(dir: &WorkingDir, path: &Path, options: &ReadOptions) -> Result<Reader> {
        let (name, path) = (path.display().to_string(), &dir.resolve(path));
        let stood = std::fs::metadata(path)
            .ok()
            .and_then(|m| Some((path.to_owned(), m.len(), m.modified().ok()?)));
        let mut reader = Reader::of(Source::file(name, path)?, options)?;
        reader.stat_at_open = stood;
        Ok(reader)
    }

    /// Like [`read`], with all options.
    pub fn from_reader(
        name: &str,
        from: impl Read + Send + 'static,
        options: &ReadOptions,
    ) -> Result<Reader> {
        if !options.base.strict {
            return Reader::of(Source::reader(name, Box::new(from))?, options);
        }
        let cannot = |e: io::Error| {
            Error::new(Code::FS, format!("cannot read {name}: {}", describe_io_error(&e)))
        };
        let mut file = spool(from).map_err(cannot)?;
        let again = file.try_clone().map_err(cannot)?;
        Reader::of(Source::reader(name, Box::new(file.try_clone().map_err(cannot)?))?, options)?
            .check()?;
        file.rewind().map_err(cannot)?;
        Reader::of(Source::reader(name, Box::new(again))?, options)
    }

    /// Like [`table`], with all options. With `strict` and `time`, all batches are checked first.
    pub fn from_table(
        name: &str,
        schema: &Schema,
        batches: arrow::Table,
        options: &ReadOptions,
    ) -> Result<Reader> {
        let reader = |batches: arrow::Table| {
            let opened = arrow::open(schema, batches, &options.base)?;
            Reader::new(name.to_owned(), None, opened, Progress::default(), Arc::default(), options)
        };
        if !options.base.strict || options.time.is_none() {
            return reader(batches);
        }
        let batches: Vec<RecordBatch> =
            batches.collect::<Result<_, _>>().map_err(|e| Error::invalid_arg(e.to_string()))?;
        reader(Box::new(batches.clone().into_iter().map(Ok)))?.check()?;
        reader(Box::new(batches.into_iter().map(Ok)))
    }

    fn of(source: Source, options: &ReadOptions) -> Result<Reader> {
        let (name, progress, late) = (source.name.clone(), source.progress.clone(), Arc::default());
        let about = |e: Error| Error::new(e.code, format!("{name}: {}", e.message()));
        let mut found = Vec::new();
        if let Some(packing) = source.compression {
            found.push(Finding::sure(
                "packed",
                format!("{}{}", packing.name(), source.archive_details),
                "file_format",
            ));
        }
        let is_long_pipe = source.path.is_none() && !source.whole;
        let (format, mut opened) =
            open_format(source, options, &mut found, &late).map_err(about)?;
        if options.sampling.stop.is_requested() {
            return Err(about(Error::new(Code::DESTROY, "reading was cancelled")));
        }
        found.append(&mut opened.found);
        opened.found = found;

        let is_partly_sampled = is_long_pipe && matches!(format, Format::Csv | Format::Json);
        if is_partly_sampled {
            opened.rows.set_misfit_policy(MisfitPolicy::Skip);
        }
        let reader = Reader::new(name, Some(format), opened, progress, late, options)?;
        Ok(Reader { is_partly_sampled, ..reader })
    }
    fn new(
        name: String,
        format: Option<Format>,
        mut opened: OpenedSource,
        progress: Progress,
        late_encoding: Arc<OnceLock<&'static Encoding>>,
        options: &ReadOptions,
    ) -> Result<Reader> {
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
        if let Some(truncated) = opened.rows.truncated().filter(|_| options.keeps_microseconds) {
            truncated.keeps_microseconds = true;
            let cuts = opened.columns.iter().map(|c| Finding::to_the_millisecond(&c.field.name));
            let cuts: Vec<_> = cuts.collect();
            opened.found.retain(|finding| !cuts.contains(finding));
        }
        let fields: Vec<_> = opened
            .columns
            .iter()
            .map(|c| arrow_schema::Field::new(&c.field.name, c.field.ty.arrow(), true))
            .collect();
        let reader = Reader {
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
            is_partly_sampled: false,
            late_encoding,
            stat_at_open: None,
        };
        reader.refuse_lossy_guess()?;
        Ok(reader)
    }

    fn refuse_lossy_guess(&self) -> Result<()> {
        match self.found.iter().find(|f| self.unreadable.strict && f.is_lossy()) {
            None => Ok(()),
            Some(f) => {
                let advice = match f.option {
                    "time" => "correct the rows or choose another column".to_owned(),
                    option => format!("confirm or correct it with the option {option}"),
                };
                let text = format!("{}: {f}; strict refuses this: {advice}", self.name);
                Err(Error::new(Code::FS, text))
            }
        }
    }

    /// Updates the findings that depend on the rows that were read so far.
    fn observe(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.found.truncate(self.found_at_open);
        let mut new = self.rows.findings();
        new.retain(|finding| !self.found.contains(finding));
        self.found.extend(new);
        if let Some(encoding) = self.late_encoding.get() {
            let text = format!("{}, guessed from its letters", encoding.name());
            self.found.push(Finding::open("encoding further on", text, "encoding"));
        }
        if let Some(time) = &mut self.event_time {
            let index = self.columns.iter().position(|c| c.field.name == time.column);
            if let Some(values) = index.and_then(|i| columns.get(i)) {
                time.observe(values, self.read, self.time_unit);
            }
            self.found.extend(time.findings());
        }
        self.refuse_lossy_guess()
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
    /// Whether later rows may need wider types, because only the head of a pipe was sampled.
    #[doc(hidden)]
    pub fn is_partly_sampled(&self) -> bool {
        self.is_partly_sampled
    }
    /// Keeps such rows, unless a column in `typed` does not fit. The caller must take their values
    /// from [`Reader::texts`] or [`Reader::misfits`].
    #[doc(hidden)]
    pub fn keep_misfits(&mut self, typed: Vec<String>) {
        if self.is_partly_sampled && !self.unreadable.strict {
            self.rows.set_misfit_policy(MisfitPolicy::KeepExcept(typed));
        }
    }
    /// Those of the last batch, ordered by row.
    #[doc(hidden)]
    pub fn misfits(&self) -> &[Misfit] {
        self.rows.misfits()
    }
    /// Whether a column has had a time whose microseconds are in the texts or misfits.
    #[doc(hidden)]
    pub fn has_microseconds(&mut self, column: &str) -> bool {
        self.rows.truncated().is_some_and(|truncated| truncated.kept.contains(column))
    }
    /// Reads and discards all rows. In strict mode it fails at the first unreadable row.
    pub fn check(mut self) -> Result<()> {
        while self.next_batch()?.is_some() {}
        Ok(())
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
        self.stat_at_open.as_ref().is_some_and(|(path, len, at)| {
            std::fs::metadata(path)
                .map_or(true, |m| m.len() != *len || m.modified().is_ok_and(|now| now != *at))
        })
    }
}

impl Iterator for Reader {
    type Item = Result<RecordBatch>;
    fn next(&mut self) -> Option<Self::Item> {
        self.next_batch().transpose()
    }
}

/// Refuses options that would have no effect on this input.
fn check_applicable(
    options: &ReadOptions,
    format: Option<Format>,
    columns: &[Column],
) -> Result<(), &'static str> {
    let csv = format == Some(Format::Csv);
    if !csv && (options.comment.is_some() || options.units.is_some()) {
        return Err("comment and units are options of CSV files (file_format)");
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
    late: &Arc<OnceLock<&'static Encoding>>,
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

    let marked = options.encoding.is_some() || encoding::is_wide(&source.head);
    if let Some(what) = unsupported::binary(&source.head).filter(|_| !marked) {
        return Err(Error::new(Code::FS, what));
    }
    let encoded =
        encoding::find(&source.head, options.encoding).map_err(|e| Error::new(Code::FS, e))?;
    let head = text(&source.head, encoded);
    let whole = source.whole;
    if encoded.evidence != Evidence::Ascii && encoded.evidence != Evidence::Valid {
        let name = encoded.encoding.name();
        found.push(match encoded.evidence {
            Evidence::Guessed => {
                Finding::open("encoding", format!("{name}, guessed from its letters"), "encoding")
            }
            Evidence::InvalidBytes(n) => Finding::open(
                "encoding",
                format!("{name}, with {n} invalid byte{}", if n == 1 { "" } else { "s" }),
                "encoding",
            ),
            _ => Finding::sure("encoding", name, "encoding"),
        });
    }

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
    let decode = |source: Source, late| -> Text {
        let mut decode = Utf8Reader::new(source.content(), encoded, late);
        decode.carriage_returns = carriage_returns;
        Box::new(BufReader::with_capacity(64 * 1024, decode))
    };
    let path = source.path.clone().filter(|_| !whole);
    let reopen = || -> Option<Text> {
        let text = decode(Source::file(String::new(), path.as_ref()?).ok()?, Arc::default());
        let text = StoppableText(text, all.sampling.stop.clone());
        Some(Box::new(BufReader::with_capacity(64 * 1024, text)))
    };

    let from = decode(source, late.clone());
    let opened = match format {
        Format::Json => json::open(&head, whole, from, &reopen, all)?,
        Format::Text => lines::open(from, options),
        _ => csv::open(&head, whole, from, &reopen, all, &[])?,
    };
    Ok((format, opened))
}

/// The head as text. A letter that its end cuts off is left out.
fn text(head: &[u8], encoded: encoding::DetectedEncoding) -> String {
    let mut out = Vec::new();
    let read = BufReader::new(Utf8Reader::new(head, encoded, Arc::default())).read_to_end(&mut out);
    debug_assert!(read.is_ok(), "memory can be read");
    let cut = match std::str::from_utf8(&out) {
        Err(e) if e.error_len().is_none() => e.valid_up_to(),
        _ => out.len(),
    };
    String::from_utf8_lossy(&out[..cut]).into_owned()
}
