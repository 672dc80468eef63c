//! Loads files into a topic, in order. Progress goes to a [`LoadObserver`]; nothing is printed.
//!
//! However the job ends, each row is written once or reported as missing. A restarted job resumes
//! from its `checkpoint`.

use super::checkpoint::{Checkpoint, CheckpointStore, DeliveredRecords, FileId, History, checksum};
use super::records::RecordEncoder;
use super::replacement::Replacement;
use super::schema;
use super::settings::{Job, producer};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use wellhead::admin::{NewTopic, OffsetSpec};
use wellhead::streams::topic_schema::{Inference, SqlType, TopicSchema};
use wellhead::streams::{Field, Format, Scalar, Type};
use wellhead::{Admin, Code, Error, Producer, ProducerRecord, Result};
use wellhead_base::compat::Case;
use wellhead_base::paths::WorkingDir;
use wellhead_base::props::purpose::Purpose;
use wellhead_files::{
    BadRow, Column, Finding, Overrides, Reader, SetInference, TimeUnit, UnreadableRows,
};
use wellhead_sql::syntax::{self, Kind, Statement};
use wellhead_streams_sql::recorded;

/// Rows between checkpoints, and so the most that a resumed load must check again.
const ROWS_PER_COMMIT: u64 = 100_000;
/// Rows between polls for delivery reports.
const ROWS_PER_POLL: u64 = 1_000;
/// The longest wait for a delivery report while records are in flight.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

impl Job {
    fn new_topic(&self) -> NewTopic {
        // Apache Kafka and earlier releases know no purposes, and would delete old rows.
        let configs = vec![("retention.ms".to_owned(), "-1".to_owned())];
        NewTopic {
            name: self.topic.clone(),
            partitions: self.partitions.unwrap_or(-1),
            replication: self.replicas.unwrap_or(-1),
            configs,
            ..NewTopic::default()
        }
    }
}

pub enum Input {
    File(PathBuf),
    /// A single-pass source: standard input or an application's table.
    Reader(Box<Reader>),
}

impl Input {
    /// The paths of the files among `inputs`.
    pub fn paths(inputs: &[Input]) -> Vec<PathBuf> {
        let paths = inputs.iter().filter_map(|input| match input {
            Input::File(path) => Some(path.clone()),
            Input::Reader(_) => None,
        });
        paths.collect()
    }
}

/// Receives the progress of a load, and can cancel it.
pub trait LoadObserver {
    /// Called once a file is opened and its format detected.
    fn opened(&mut self, reader: &Reader);
    /// Called as the load proceeds: with the reader for its next rows, or without it while waiting
    /// for the broker. Returning false stops the load.
    fn should_continue(&mut self, reader: Option<&Reader>) -> bool;
    /// The last chance to stop a replacement.
    fn should_commit(&mut self) -> bool {
        self.should_continue(None)
    }
}

/// The result for one file.
#[derive(Debug, Default)]
pub struct FileOutcome {
    pub name: String,
    /// Rows that were written and acknowledged.
    pub rows: u64,
    /// Rows that were in the topic already.
    pub already_present: u64,
    /// Rows that could not be read.
    pub unreadable: UnreadableRows,
    /// Rows that the topic rejects, such as those that are too large.
    pub refused: UnreadableRows,
    /// Rows that were sent and never acknowledged.
    pub lost: u64,
    pub why: Option<Error>,
    /// The file was already fully loaded, so nothing was sent.
    pub already_loaded: bool,
    /// The file was modified during the load.
    pub changed: bool,
    /// Infinite numbers, which JSON cannot represent.
    pub infinite_numbers: u64,
    /// The load stopped before the end of the file.
    pub stopped: bool,
    /// Findings that were not known when the file was opened.
    pub found: Vec<Finding>,
    /// How the file differs, or may differ, from an earlier load of it.
    pub warning: Option<String>,
}

#[derive(Debug, Default)]
pub struct Outcome {
    pub topic_created: bool,
    pub files: Vec<FileOutcome>,
    /// How the topic's schema changed, or why it is not stored.
    pub notices: Vec<String>,
    /// Rows were sent without a checkpoint, as those of a pipe are. Another run sends them again.
    pub has_untracked_rows: bool,
    had_records: bool,
    columns: Vec<Column>,
    /// Of a numeric time column, over all files.
    time_units: BTreeSet<TimeUnit>,
    format: Option<Format>,
}

impl Outcome {
    /// Whether it has added to records that may be the same rows. Only a file is recognized, and
    /// only with the same options.
    pub fn may_have_duplicated(&self) -> bool {
        let is_new = |f: &FileOutcome| f.rows > 0 && f.already_present == 0 && f.warning.is_none();
        self.had_records && self.files.iter().all(is_new)
    }

    /// The SQL statement that declares the topic.
    pub fn statement(&self, job: &Job) -> Option<String> {
        let key = |c: &Column| job.shape.key.as_ref() == Some(&c.field.name);
        if self.columns.is_empty() {
            return None;
        }

        let format = match self.format.as_ref()? {
            Format::Json => "json",
            Format::Csv { .. } => "csv",
            Format::Registered(_) => "avro",
            _ => "text",
        };

        let text = |t: &str| Scalar::String(t.to_owned());
        let mut with = vec![("format".to_owned(), text(format))];
        if let Some(Format::Registered(r)) = &self.format {
            let shown: Vec<String> = r.registry.split(',').map(without_credentials).collect();
            with.push(("registry".to_owned(), text(&shown.join(","))));
        }
        if self.columns.iter().any(key) {
            with.push(("key_format".to_owned(), text("text")));
        }

        let time = self.columns.iter().find(|c| job.shape.time.as_ref() == Some(&c.field.name));
        // Where no single unit fits, SQL uses the records' timestamps, which hold the same times.
        let unit = self.time_units.first().filter(|_| self.time_units.len() == 1);
        let mut scaled = None;
        match time.map(|c| (c, &c.field.ty, unit)) {
            Some((c, Type::Timestamp, _) | (c, Type::Int, Some(TimeUnit::Milliseconds))) => {
                with.push(("timestamp".to_owned(), text(&c.field.name)));
            }
            Some((c, Type::Int, Some(unit))) if !key(c) => {
                with.push(("timestamp".to_owned(), text(&c.field.name)));
                with.push(("timestamp_unit".to_owned(), text(unit.symbol())));
                scaled = Some(c);
            }
            _ => {}
        }

        // CSV fields are positional, so the key's column is among them.
        let among = matches!(self.format, Some(Format::Csv { .. }));
        let has_dates = !Case::InferredTypes.is_restored();
        let mut columns = Vec::new();
        for c in &self.columns {
            let is_timestamp = scaled == Some(c) || !has_dates && c.field.ty == Type::Timestamp;
            let ty = if is_timestamp { SqlType::Timestamp } else { c.sql_type() };
            columns.push(syntax::Column::new(c.field.name.clone(), ty, key(c) && !among));
        }
        if among {
            with.retain(|(n, _)| n != "key_format");
        }
        let (kind, name) = (Kind::Stream, job.topic.clone());
        Some(recorded::text(&Statement::Create { kind, name, if_not_exists: false, columns, with }))
    }

    /// Merges in the columns that the rest of a pipe has widened or added.
    fn widen_columns(&mut self, head: &TopicSchema, all: &TopicSchema) {
        for wide in all.value.iter().filter(|column| !head.value.contains(column)) {
            self.columns(&[Column { field: wide.field(), date: wide.ty == SqlType::Date }]);
        }
    }

    /// Merges in another file's columns, widening types that differ.
    fn columns(&mut self, reader: &[Column]) {
        for c in reader {
            match self.columns.iter_mut().find(|o| o.field.name == c.field.name) {
                None => self.columns.push(c.clone()),
                Some(o) if o.field.ty == c.field.ty => o.date &= c.date,
                Some(o) => {
                    let both = [&o.field.ty, &c.field.ty];
                    let numbers = both.iter().all(|t| matches!(t, Type::Int | Type::Float));
                    o.field =
                        Field::new(&c.field.name, if numbers { Type::Float } else { Type::Json });
                }
            }
        }
    }
}

/// Creates the topic if needed. Returns its id, its partition count and whether it was created.
pub(crate) fn ensure_topic(
    admin: &Admin,
    new: &NewTopic,
    timeout: Duration,
) -> Result<(String, usize, bool)> {
    let look = || -> Result<Option<(String, usize)>> {
        let all = admin.describe_topics(&[new.name.as_str()], timeout)?;
        let Some(t) = all.into_iter().next() else { return Ok(None) };
        match t.error {
            Some(e) if matches!(e.code, Code::UNKNOWN_TOPIC_OR_PART | Code::UNKNOWN_TOPIC) => {
                Ok(None)
            }
            Some(e) => Err(e),
            None => Ok(Some((t.id.to_string(), t.partitions.len()))),
        }
    };
    if let Some((id, partitions)) = look()? {
        return Ok((id, partitions, false));
    }
    let made = admin
        .create_topics(std::slice::from_ref(new), timeout, false)?
        .into_iter()
        .next()
        .map_or(Ok(()), |(_, made)| made);
    match made {
        Err(e) if e.code != Code::TOPIC_ALREADY_EXISTS => return Err(e),
        _ => {}
    }
    // Metadata may take a moment to reach other brokers.
    let until = Instant::now() + timeout;
    loop {
        match look()? {
            Some((id, partitions)) => return Ok((id, partitions, true)),
            None if Instant::now() > until => return Err(Error::code(Code::TIMED_OUT)),
            None => std::thread::sleep(Duration::from_millis(50)),
        }
    }
}

/// The topic of a load.
struct Target<'a> {
    id: String,
    partitions: usize,
    replacement: Option<Replacement<'a>>,
}

impl<'a> Target<'a> {
    fn open(admin: &'a Admin, job: &'a Job, outcome: &mut Outcome) -> Result<Target<'a>> {
        let (id, partitions, is_new) = ensure_topic(admin, &job.new_topic(), job.timeout)?;
        let offsets = |spec| job.offsets(admin, partitions, spec).ok();
        outcome.topic_created = is_new;
        outcome.notices.extend(admin.declare_purpose(&job.topic, Purpose::History, job.timeout));
        outcome.had_records = !(is_new || job.again || job.replace)
            && offsets(OffsetSpec::Earliest) != offsets(OffsetSpec::Latest);
        let replacement =
            (job.replace && !is_new).then(|| Replacement::begin(admin, job, partitions));
        Ok(Target { id, partitions, replacement: replacement.transpose()? })
    }
}

/// Fails for a missing or unreadable file, or a folder. It does not open a named pipe, which would
/// consume it.
fn check_readable(job: &Job, path: &Path, working_dir: &WorkingDir) -> Result<()> {
    let resolved = working_dir.resolve(path);
    let is_readable = match std::fs::metadata(&resolved) {
        Ok(about) if about.is_file() => std::fs::File::open(&resolved).is_ok(),
        Ok(about) => !about.is_dir(),
        Err(_) => false,
    };
    // The reader words the error.
    if is_readable { Ok(()) } else { Reader::open_in(working_dir, path, &job.options).map(drop) }
}

/// Reads a whole file, so that a strict load fails before it writes.
fn validate(
    job: &Job,
    input: &mut Input,
    working_dir: &WorkingDir,
    files: &SetInference,
    observer: &mut dyn LoadObserver,
) -> Result<()> {
    let Input::File(path) = &*input else { return Ok(()) };
    let resolved = working_dir.resolve(path);
    if std::fs::metadata(&resolved).is_ok_and(|about| !about.is_file() && !about.is_dir()) {
        // A named pipe can be read only once. A strict reader validates a copy of it.
        let name = path.display().to_string();
        let pipe = std::fs::File::open(resolved)
            .map_err(|e| Error::new(Code::FS, format!("cannot read {name}: {e}")))?;
        *input = Input::Reader(Box::new(Reader::from_reader(&name, pipe, &job.options)?));
        return Ok(());
    }

    let mut reader = files.open(path)?;
    while observer.should_continue(None) {
        if reader.next_batch()?.is_none() {
            return Ok(());
        }
    }
    Err(stopped())
}

pub fn run(job: &Job, mut inputs: Vec<Input>, observer: &mut dyn LoadObserver) -> Result<Outcome> {
    let (working_dir, paths) = (WorkingDir::current(), Input::paths(&inputs));
    paths.iter().try_for_each(|path| check_readable(job, path, &working_dir))?;
    let files = SetInference::of(&working_dir, &paths, &job.options)?;
    if job.options.base.strict {
        for input in &mut inputs {
            validate(job, input, &working_dir, &files, observer)?;
        }
    }

    let admin = Admin::new(job.properties.iter().map(|(k, v)| (k, v)))?;
    let mut load = RunningLoad {
        job,
        admin: &admin,
        producer: producer(job, &[])?,
        working_dir,
        files: &files,
        target: None,
        schemas: Vec::new(),
        deferred: Vec::new(),
        outcome: Outcome::default(),
    };
    for input in inputs {
        let (mut reader, path) = match input {
            Input::Reader(r) => (r, None),
            Input::File(path) => match files.open(&path) {
                Ok(reader) => (Box::new(reader), Some(path)),
                Err(e) if load.outcome.files.is_empty() => return Err(e),
                // The results of earlier files are still reported.
                Err(e) => {
                    let name = path.display().to_string();
                    load.outcome.files.push(FileOutcome {
                        name,
                        why: Some(e),
                        stopped: true,
                        ..FileOutcome::default()
                    });
                    break;
                }
            },
        };
        let done = load.send_file(&mut reader, path, observer)?;
        let is_stopped = done.stopped;
        load.outcome.files.push(done);
        if is_stopped {
            break;
        }
    }
    load.finish(observer)
}

/// The state that a job keeps from one file to the next.
struct RunningLoad<'job> {
    job: &'job Job,
    admin: &'job Admin,
    producer: Producer,
    working_dir: WorkingDir,
    files: &'job SetInference,
    target: Option<Target<'job>>,
    /// The distinct schemas of the files so far.
    schemas: Vec<TopicSchema>,
    /// The checkpoints that wait for a replacement's commit, with their row counts, checksums and
    /// overrides.
    deferred: Vec<(CheckpointStore<'job>, u64, u64, Overrides)>,
    outcome: Outcome,
}

impl RunningLoad<'_> {
    fn send_file(
        &mut self,
        reader: &mut Reader,
        path: Option<PathBuf>,
        observer: &mut dyn LoadObserver,
    ) -> Result<FileOutcome> {
        let (job, admin, files) = (self.job, self.admin, self.files);
        let Self { working_dir, schemas, outcome, .. } = self;
        observer.opened(reader);
        let (mut columns, mut schema, mut encoder) = prepare(reader, job)?;
        outcome.format.get_or_insert_with(|| encoder.format.clone());

        // The topic is created only now, so that an unreadable file leaves none behind.
        let Target { id, partitions, replacement } = match &mut self.target {
            Some(target) => target,
            none => none.insert(Target::open(admin, job, outcome)?),
        };
        let is_appending = replacement.is_none();
        let mut announce = |schema: &TopicSchema, notices: &mut Vec<String>| {
            if !schema.value.is_empty() && !schemas.contains(schema) {
                if is_appending {
                    notices.extend(schema::store(admin, job, schema));
                }
                schemas.push(schema.clone());
            }
        };

        let shape = job.fingerprint();
        // Without checkpoints the load still works but cannot be resumed.
        let (checkpoints, history) = path
            .as_deref()
            .and_then(|p| FileId::of(&working_dir.resolve(p), &shape))
            .and_then(|file| {
                CheckpointStore::open(admin, &job.topic, id, *partitions, file, job.timeout).ok()
            })
            .unzip();

        let (done, sent) = (FileOutcome::default(), DeliveredRecords::default());
        let mut sending = FileSender {
            job,
            files,
            overrides: path.as_deref().map_or_default(|path| files.overrides(path)),
            producer: replacement.as_ref().map_or(&self.producer, |r| &r.producer).clone(),
            replacement: replacement.as_mut(),
            observer: &mut *observer,
            checkpoints,
            sent,
            inference: reader.is_partly_sampled().then(|| Inference::widening(schema.clone())),
            rows: 0,
            checksum: checksum(),
            done,
            last_report_at: Instant::now(),
        };
        let skip = match path.zip(history) {
            Some((path, history)) => sending.resume(&path, history).and_then(|skip| {
                if sending.overrides != files.overrides(&path) {
                    *reader = files.open_with(&path, &sending.overrides)?;
                    (columns, schema, encoder) = prepare(reader, job)?;
                }
                Ok(skip)
            }),
            None => Ok(0),
        };
        outcome.columns(&columns);
        if skip.is_ok() {
            announce(&schema, &mut outcome.notices);
        }

        let is_tracked = sending.checkpoints.is_some();
        let failed = skip.and_then(|skip| sending.file(reader, &mut encoder, skip)).err();
        if failed.is_some() {
            // Records sent earlier are still in flight.
            let _ = sending.await_acknowledgements();
        }

        for column in &mut schema.value {
            column.has_microseconds = reader.has_microseconds(&column.name);
        }
        if schema.value.iter().any(|column| column.has_microseconds) {
            announce(&schema, &mut outcome.notices);
        }
        if let Some(inference) = &sending.inference {
            let widened = schema::of_pipe(&schema, inference);
            announce(&widened, &mut outcome.notices);
            outcome.widen_columns(&schema, &widened);
        }
        outcome.has_untracked_rows |= !is_tracked && sending.rows > 0;
        if let (Some(_), Some(store)) = (sending.replacement, sending.checkpoints) {
            self.deferred.push((
                store,
                sending.rows,
                sending.checksum.finalize(),
                sending.overrides,
            ));
        }

        let mut done = sending.done;
        reader.name().clone_into(&mut done.name);
        done.unreadable = reader.unreadable().clone();
        done.changed = reader.changed();
        if !done.already_loaded {
            done.found = reader.found_while_reading().to_vec();
        }
        outcome.time_units.extend(reader.time_units());
        done.infinite_numbers = encoder.infinite_numbers + done.unreadable.endless;
        done.stopped |= failed.is_some();
        done.why = failed.or(done.why);
        Ok(done)
    }

    /// Commits or aborts a replacement, and completes the notices.
    fn finish(self, observer: &mut dyn LoadObserver) -> Result<Outcome> {
        let Self { job, producer, target, schemas, deferred, mut outcome, .. } = self;
        producer.close(job.timeout);
        if let Some(mut replacement) = target.and_then(|target| target.replacement) {
            if let Some(last) = outcome.files.last_mut() {
                last.stopped |= !observer.should_commit();
            }
            outcome.notices.extend(replacement.finish(check_complete(&outcome.files), &schemas)?);
            for (store, rows, checksum, overrides) in deferred {
                // As in any load, the checkpoint is optional.
                let _ = store.commit(rows, true, checksum, &overrides);
            }
        }

        outcome.notices.extend(schemas.iter().flat_map(|s| schema::outlier_notices(job, s)));
        outcome.notices.dedup();
        Ok(outcome)
    }
}

/// A file's columns, and the schema and encoder of its records. The encoder may project the reader.
fn prepare(reader: &mut Reader, job: &Job) -> Result<(Vec<Column>, TopicSchema, RecordEncoder)> {
    let (columns, schema) = (reader.columns().to_vec(), schema::of_file(reader, job));
    Ok((columns, schema, RecordEncoder::new(reader, &job.shape, job.options.time_unit)?))
}

pub(super) fn stopped() -> Error {
    Error::new(Code::DESTROY, "the load was cancelled")
}

/// The broker rejects a whole batch, whose row numbers are `rows`.
fn rejected_time(topic: &str, rows: &[u64], error: &Error) -> Error {
    let (first, last) = (rows.first().unwrap_or(&0), rows.last().unwrap_or(&0));
    error.reworded(format!(
        "{}: a time in rows {first} to {last} is further ahead than the topic's \
         message.timestamp.after.max.ms (by default an hour), or older than its \
         message.timestamp.before.max.ms. Correct the time or its zone, or raise that limit with \
         `wellhead topic alter {topic}`",
        error.message()
    ))
}

struct FileSender<'a, 'job> {
    job: &'a Job,
    files: &'a SetInference,
    /// Those of the load that this one continues, or else those that the other files demand.
    overrides: Overrides,
    producer: Producer,
    /// Its checkpoints wait for its commit.
    replacement: Option<&'a mut Replacement<'job>>,
    observer: &'a mut dyn LoadObserver,
    checkpoints: Option<CheckpointStore<'job>>,
    /// The records that an earlier load sent after its last commit.
    sent: DeliveredRecords,
    /// Widens the schema of a pipe, which was inferred from its head.
    inference: Option<Inference>,
    /// Rows of the file so far.
    rows: u64,
    /// The checksum of those rows' records.
    checksum: crc_fast::Digest,
    done: FileOutcome,
    last_report_at: Instant,
}

impl FileSender<'_, '_> {
    /// Whether the file still begins with the rows that were loaded up to the checkpoint.
    fn extends(&mut self, path: &Path, checkpoint: &Checkpoint) -> Result<bool> {
        let overrides = checkpoint.overrides.as_ref().unwrap_or(&self.overrides);
        let mut reader = match self.files.open_with(path, overrides) {
            // The file has lost a column that the earlier overrides name.
            Err(e) if e.code == Code::INVALID_ARG => return Ok(false),
            opened => opened?,
        };
        let job = self.job;
        let mut encoder = RecordEncoder::new(&mut reader, &job.shape, job.options.time_unit)?;
        let (mut sum, mut left) = (checksum(), checkpoint.rows as usize);
        while left > 0
            && let Some(batch) = reader.next_batch()?
        {
            let records = encoder.records(&batch, &reader)?;
            (0..records.len().min(left)).for_each(|i| records.hash(i, &mut sum));
            left = left.saturating_sub(records.len());
            if !self.observer.should_continue(None) {
                return Err(stopped());
            }
        }
        Ok(left == 0 && checkpoint.checksum == Some(sum.finalize()))
    }

    /// The checkpoint to continue from. Sets `known` if nothing is left to load.
    fn starting_point(&mut self, path: &Path, history: History) -> Result<Option<Checkpoint>> {
        let job = self.job;
        let (file, topic) = (path.display(), &job.topic);
        let History { same_content, same_path, same_ends } = history;
        // Keyed rows were overwritten by the later version, so a file that is changed back loads.
        let overwritten = |c: &Checkpoint| {
            job.shape.key.is_some()
                && c.complete
                && same_path.as_ref().is_some_and(|last| last.checksum != c.checksum)
        };
        let same_file = match (same_content.filter(|c| !overwritten(c)), same_path, same_ends) {
            (Some(checkpoint), ..) => checkpoint,
            (None, Some(last), _) => {
                if self.extends(path, &last)? {
                    return Ok(Some(last));
                }
                self.done.warning = Some(format!(
                    "{file} has changed since it was loaded: all its rows are loaded, and the {} \
                     earlier rows stay in {topic}",
                    last.rows
                ));
                return Ok(None);
            }
            (None, None, Some(checkpoint)) => {
                self.done.warning = Some(format!(
                    "{file} was loaded by an older version, which recorded only its size and its \
                     ends: if it has changed in the middle, load it with the option again"
                ));
                checkpoint
            }
            (None, None, None) => return Ok(None),
        };
        self.done.already_loaded = same_file.complete;
        Ok(Some(same_file))
    }

    /// Continues an earlier load, if any. Returns the number of rows to skip.
    fn resume(&mut self, path: &Path, history: History) -> Result<u64> {
        let start = if self.job.again || self.job.replace {
            None
        } else {
            self.starting_point(path, history)?
        };
        if let Some(earlier) = start.as_ref().and_then(|c| c.overrides.clone()) {
            if !earlier.includes(&self.overrides) {
                self.done.warning = Some(format!(
                    "{} keeps the types of its earlier load, which differ from those of the other \
                     files, so {} has mixed types: load all files with the option replace",
                    path.display(),
                    self.job.topic
                ));
            }
            self.overrides = earlier;
        }

        let rows = start.as_ref().map_or(0, |c| c.rows);
        match (&mut self.checkpoints, start) {
            _ if self.done.already_loaded => {}
            (Some(book), Some(start)) if !start.complete => {
                self.sent = book.since(&start, &self.job.properties)?;
            }
            (_, start) => {
                let sum = start.and_then(|c| c.checksum).unwrap_or(checksum().finalize());
                self.commit(rows, false, sum);
            }
        }
        Ok(rows)
    }

    fn commit(&mut self, rows: u64, complete: bool, checksum: u64) {
        if self.replacement.is_none() {
            let overrides = &self.overrides;
            self.checkpoints
                .take_if(|book| book.commit(rows, complete, checksum, overrides).is_err());
        }
    }

    /// Waits for all acknowledgements, then commits the rows so far.
    fn checkpoint(&mut self, complete: bool) -> Result<()> {
        self.await_acknowledgements()?;
        self.commit(self.rows, complete, self.checksum.finalize());
        Ok(())
    }

    fn file(&mut self, reader: &mut Reader, encoder: &mut RecordEncoder, skip: u64) -> Result<()> {
        if self.done.already_loaded {
            self.done.already_present = skip;
            // The printed statement needs the unit of a numeric time.
            let numeric = |c: &Column| {
                c.field.ty == Type::Int && self.job.shape.time.as_ref() == Some(&c.field.name)
            };
            if reader.columns().iter().any(numeric) {
                while reader.next_batch()?.is_some() && self.observer.should_continue(Some(reader))
                {
                }
            }
            return Ok(());
        }

        while let Some(batch) = reader.next_batch()? {
            self.replacement.as_mut().map_or(Ok(()), |replacement| replacement.renew())?;
            let records = encoder.records(&batch, reader)?;
            for i in 0..records.len() {
                self.rows += 1;
                records.hash(i, &mut self.checksum);
                if let Some(inference) = &mut self.inference {
                    inference.observe_record(None, Some(records.value(i)));
                }

                if self.rows <= skip || self.sent.has(records.key(i), records.value(i)) {
                    self.done.already_present += 1;
                } else {
                    let record = ProducerRecord {
                        key: records.key(i),
                        value: Some(records.value(i)),
                        timestamp_ms: records.time(i),
                        token: self.rows,
                        ..ProducerRecord::to(&self.job.topic)
                    };
                    self.send(&record)?;
                }

                if self.rows.is_multiple_of(ROWS_PER_POLL) {
                    self.poll_reports(Duration::ZERO);
                    if !self.observer.should_continue(Some(reader)) {
                        self.done.stopped = true;
                        return self.await_acknowledgements();
                    }
                }
                if self.rows.is_multiple_of(ROWS_PER_COMMIT) && self.rows > skip {
                    self.checkpoint(false)?;
                }
            }
            self.observer.should_continue(Some(reader));
        }

        self.checkpoint(true)
    }

    fn send(&mut self, record: &ProducerRecord<'_>) -> Result<()> {
        loop {
            match self.producer.send(record) {
                Ok(()) => return Ok(()),
                // Backpressure: wait for queue space.
                Err(e) if e.code == Code::QUEUE_FULL => {
                    self.poll_reports(Duration::from_millis(100));
                }
                Err(e) if matches!(e.code, Code::MSG_SIZE_TOO_LARGE | Code::INVALID_MSG_SIZE) => {
                    let text = String::from_utf8_lossy(record.value.unwrap_or_default());
                    self.done.refused.add(BadRow {
                        line: self.rows,
                        text: text.chars().take(80).collect(),
                        why: e.message().to_owned(),
                    });
                    return Ok(());
                }
                Err(e) => return Err(e),
            }
            if let Some(e) = self.producer.fatal_error().or(self.done.why.clone()) {
                return Err(e);
            }
            if !self.observer.should_continue(None) {
                return Err(stopped());
            }
        }
    }

    fn poll_reports(&mut self, wait: Duration) {
        for report in self.producer.poll_reports(1_024, wait) {
            let n = report.tokens.len() as u64;
            self.last_report_at = Instant::now();
            match report.error {
                None => {
                    self.done.rows += n;
                    if let Some(book) =
                        self.checkpoints.as_mut().filter(|_| report.base_offset >= 0)
                    {
                        book.delivered(report.partition, report.base_offset + n as i64);
                    }
                }
                Some(e) if e.code == Code::MSG_SIZE_TOO_LARGE => {
                    for row in report.tokens {
                        let why = e.message().to_owned();
                        self.done.refused.add(BadRow { line: row, text: String::new(), why });
                    }
                }
                Some(mut e) => {
                    if e.code == Code::INVALID_TIMESTAMP {
                        e = rejected_time(&self.job.topic, &report.tokens, &e);
                    }
                    self.done.lost += n;
                    self.done.why.get_or_insert(e);
                }
            }
        }
    }

    /// Waits until everything is acknowledged or lost.
    fn await_acknowledgements(&mut self) -> Result<()> {
        self.last_report_at = Instant::now();
        while self.producer.outstanding() > 0 || self.producer.reports_waiting() > 0 {
            let _ = self.producer.flush(Duration::from_millis(100));
            self.poll_reports(Duration::from_millis(10));
            if self.producer.outstanding() == 0 && self.last_report_at.elapsed() > REPORT_TIMEOUT {
                break;
            }
            // A second stop request ends the wait for an unavailable broker.
            if !self.observer.should_continue(None)
                && self.last_report_at.elapsed() > REPORT_TIMEOUT
            {
                self.done.lost = self.producer.outstanding() as u64;
                return Err(stopped());
            }
        }
        self.poll_reports(Duration::ZERO);
        self.done.why.take().map_or(Ok(()), Err)
    }
}

/// Whether the files can replace a topic's records. Unreadable rows are skipped as in any load,
/// unless there are no others.
fn check_complete(files: &[FileOutcome]) -> Result<()> {
    for file in files {
        if file.stopped {
            return Err(file.why.clone().unwrap_or_else(stopped));
        }
        let unreadable = file.unreadable.first.first().filter(|_| file.rows == 0);
        if let Some(row) = file.refused.first.first().or(unreadable) {
            let why = format!("{}, line {}: {}", file.name, row.line, row.why);
            return Err(Error::invalid_arg(why));
        }
    }
    Ok(())
}

fn without_credentials(url: &str) -> String {
    match url.split_once("://") {
        Some((scheme, rest)) => {
            let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            format!(
                "{scheme}://{}{path}",
                authority.rsplit_once('@').map_or(authority, |(_, host)| host)
            )
        }
        None => url.to_owned(),
    }
}
