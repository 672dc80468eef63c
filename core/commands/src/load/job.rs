//! Loads files into a topic, in order. Progress goes to a [`LoadObserver`]; nothing is printed.
//!
//! The `plan` refuses a load before it writes. However it ends after that, each row is written once
//! or reported as missing. A restarted job resumes from its `checkpoint`.

use super::checkpoint::{CheckpointStore, DeliveredRecords, checksum};
use super::plan::{FilePlan, Planner};
use super::records::RecordEncoder;
use super::replacement::Replacement;
use super::schema;
use super::settings::{Job, producer};
use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};
use wellhead::admin::{NewTopic, OffsetSpec};
use wellhead::streams::topic_schema::{SqlType, TopicSchema};
use wellhead::streams::{Field, Format, Scalar, Type};
use wellhead::{Admin, Code, Error, Producer, ProducerRecord, Result};
use wellhead_base::SqlState;
use wellhead_base::props::purpose::Purpose;
use wellhead_files::{
    BadRow, Column, Finding, Input, Overrides, Reader, SetInference, TimeUnit, UnreadableRows,
};
use wellhead_sql::parse::name;
use wellhead_sql::typing::postgres::type_name;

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
    /// The load stopped before the end of the file.
    pub stopped: bool,
    /// Findings that were not known when the file was opened.
    pub found: Vec<Finding>,
    /// How the file may differ from an earlier load of it.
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
    /// Whether it has added to records that may be the same rows. Only a file is recognized.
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
        let column = |c: &Column| {
            let ty = match c.sql_type() {
                _ if scaled == Some(c) => "timestamptz".to_owned(),
                SqlType::Timestamp | SqlType::PgTimestampTz => "timestamptz".to_owned(),
                // Their PostgreSQL names would lack the scale.
                exact @ (SqlType::Decimal { .. } | SqlType::List(_)) => exact.to_string(),
                other => type_name(&other),
            };
            format!("{} {ty}{}", name(&c.field.name), if key(c) && !among { " KEY" } else { "" })
        };
        let columns: Vec<_> = self.columns.iter().map(column).collect();
        with.retain(|(option, _)| !among || option != "key_format");
        let with: Vec<_> =
            with.iter().map(|(option, value)| format!("{option} = {value}")).collect();
        let (columns, with) = (columns.join(", "), with.join(", "));
        Some(format!("CREATE STREAM {} ({columns}) WITH ({with})", name(&job.topic)))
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

/// An existing topic.
pub(crate) struct TopicInfo {
    pub id: String,
    pub partitions: usize,
}

fn find_topic(admin: &Admin, name: &str, timeout: Duration) -> Result<Option<TopicInfo>> {
    let Some(t) = admin.describe_topics(&[name], timeout)?.pop() else { return Ok(None) };
    match t.error {
        Some(e) if matches!(e.code, Code::UNKNOWN_TOPIC_OR_PART | Code::UNKNOWN_TOPIC) => Ok(None),
        Some(e) => Err(e),
        None => Ok(Some(TopicInfo { id: t.id.to_string(), partitions: t.partitions.len() })),
    }
}

/// Creates the topic if needed. Returns its id, its partition count and whether it was created.
pub(super) fn ensure_topic(
    admin: &Admin,
    new: &NewTopic,
    timeout: Duration,
) -> Result<(String, usize, bool)> {
    let look = || find_topic(admin, &new.name, timeout);
    if let Some(TopicInfo { id, partitions }) = look()? {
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
            Some(TopicInfo { id, partitions }) => return Ok((id, partitions, true)),
            None if Instant::now() > until => return Err(Error::code(Code::TIMED_OUT)),
            None => std::thread::sleep(Duration::from_millis(50)),
        }
    }
}

/// Loads the inputs. An error of their content or of the options means that nothing was written.
pub fn run(job: &Job, inputs: Vec<Input>, observer: &mut dyn LoadObserver) -> Result<Outcome> {
    let admin = Admin::new(job.properties.iter().map(|(k, v)| (k, v)))?;
    let producer = producer(job, &[])?;
    let existing = find_topic(&admin, &job.topic, job.timeout)?;
    let mut declared = Vec::new();
    let mut stored = None;
    let mut notices = Vec::new();
    if existing.is_some() {
        match schema::declared(job) {
            // A load does not wait for the end of a rolling upgrade.
            Err(e) if e.sql_state() == SqlState::CannotConnectNow => notices.push(format!(
                "topic {}: SQL is unavailable, so the types of a table were not applied",
                job.topic
            )),
            columns => declared = columns?,
        }
        stored = schema::stored(&admin, job, &declared)?;
    }

    let known = [&declared[..], stored.as_ref().map_or(&[], |schema| &schema.value)].concat();
    let mut files = SetInference::of(inputs, &job.options, &known)?;
    if !declared.is_empty()
        && job.shape.format.as_ref().is_none_or(|format| *format == Format::Json)
    {
        files.declare(&declared).map_err(refused)?;
    }

    let mut planner = Planner { job, admin: &admin, producer: &producer, files: &files, observer };
    let plans = planner.plan(existing.as_ref(), stored).map_err(refused)?;

    // The topic is created only now, so that an unreadable file leaves none behind.
    let (id, partitions, is_new) = ensure_topic(&admin, &job.new_topic(), job.timeout)?;
    planner.check_topic_limits(&plans).map_err(refused)?;
    let offsets = |spec| job.offsets(&admin, partitions, spec).ok();
    notices.extend(admin.declare_purpose(&job.topic, Purpose::History, job.timeout));
    let outcome = Outcome {
        topic_created: is_new,
        notices,
        had_records: !(is_new || job.again || job.replace)
            && offsets(OffsetSpec::Earliest) != offsets(OffsetSpec::Latest),
        ..Outcome::default()
    };
    let replacement = (job.replace && !is_new).then(|| Replacement::begin(&admin, job, partitions));
    let mut load = RunningLoad {
        job,
        admin: &admin,
        producer,
        topic: TopicInfo { id, partitions },
        replacement: replacement.transpose()?,
        schemas: Vec::new(),
        deferred: Vec::new(),
        sent_files: HashMap::new(),
        outcome,
    };
    for ((index, plan), input) in plans.into_iter().enumerate().zip(files.inputs()) {
        let opened = files.open(index, &plan.overrides);
        let sent = opened.and_then(|mut reader| load.send_file(&mut reader, plan, observer));
        let done = match sent {
            Ok(done) => done,
            Err(e) if index == 0 => return Err(e),
            // The results of earlier files are still reported.
            Err(e) => {
                let name = input.name().to_owned();
                FileOutcome { name, why: Some(e), stopped: true, ..FileOutcome::default() }
            }
        };
        let is_stopped = done.stopped;
        load.outcome.files.push(done);
        if is_stopped {
            break;
        }
    }
    load.finish(observer)
}

fn refused(error: Error) -> Error {
    match error.code {
        Code::FS | Code::INVALID_ARG => {
            let why = error.message();
            let stop = if why.ends_with('?') { "" } else { "." };
            Error::new(error.code, format!("{why}{stop} Nothing was loaded"))
        }
        _ => error,
    }
}

/// The state that a job keeps from one file to the next.
struct RunningLoad<'job> {
    job: &'job Job,
    admin: &'job Admin,
    producer: Producer,
    topic: TopicInfo,
    replacement: Option<Replacement<'job>>,
    /// The distinct schemas of the files so far.
    schemas: Vec<TopicSchema>,
    /// The checkpoints that wait for a replacement's commit, with their row counts, checksums and
    /// overrides.
    deferred: Vec<(CheckpointStore<'job>, u64, u64, Overrides)>,
    /// The row counts of the files so far, by their content. A later file may be a copy of one.
    sent_files: HashMap<u64, u64>,
    outcome: Outcome,
}

impl RunningLoad<'_> {
    fn send_file(
        &mut self,
        reader: &mut Reader,
        plan: FilePlan,
        observer: &mut dyn LoadObserver,
    ) -> Result<FileOutcome> {
        let (job, admin) = (self.job, self.admin);
        let Self { schemas, outcome, replacement, .. } = self;
        observer.opened(reader);
        outcome.columns(reader.columns());
        // The encoder may project the reader.
        let mut schema = schema::of_file(reader, job);
        let mut encoder = RecordEncoder::new(reader, job)?;
        outcome.format.get_or_insert_with(|| encoder.format.clone());

        let is_appending = replacement.is_none();
        let mut announce = |schema: &TopicSchema, notices: &mut Vec<String>| {
            if !schema.value.is_empty() && !schemas.contains(schema) {
                if is_appending {
                    notices.extend(schema::store(admin, job, schema));
                }
                schemas.push(schema.clone());
            }
        };
        announce(&schema, &mut outcome.notices);

        let content = plan.id.map(|id| id.content).filter(|_| !job.again && !job.replace);
        let copied_rows = content.and_then(|content| self.sent_files.get(&content).copied());
        let skip = copied_rows.or(plan.start.as_ref().map(|c| c.rows)).unwrap_or(0);
        let already_loaded = plan.is_loaded || copied_rows.is_some();
        let checkpoints = plan.id.map(|id| CheckpointStore::open(admin, job, &self.topic, id));
        let mut sending = FileSender {
            job,
            overrides: plan.overrides,
            producer: replacement.as_ref().map_or(&self.producer, |r| &r.producer).clone(),
            replacement: replacement.as_mut(),
            observer: &mut *observer,
            checkpoints: checkpoints.transpose()?,
            sent: DeliveredRecords::default(),
            rows: 0,
            checksum: checksum(),
            done: FileOutcome { already_loaded, warning: plan.warning, ..FileOutcome::default() },
            last_report_at: Instant::now(),
        };
        match (&mut sending.checkpoints, plan.start) {
            _ if already_loaded => {}
            (Some(store), Some(start)) if !start.complete => {
                sending.sent = store.since(&start, &job.properties)?;
            }
            (_, start) => {
                let sum = start.and_then(|c| c.checksum).unwrap_or(checksum().finalize());
                sending.commit(skip, false, sum);
            }
        }

        let is_tracked = sending.checkpoints.is_some();
        let failed = sending.file(reader, &mut encoder, skip).err();
        if failed.is_some() {
            // Records sent earlier are still in flight.
            let _ = sending.await_acknowledgements();
        }

        for column in &mut schema.value {
            column.has_microseconds = reader.has_microseconds(&column.name);
        }
        announce(&schema, &mut outcome.notices);
        outcome.has_untracked_rows |= !is_tracked && sending.rows > 0;
        self.sent_files.extend(content.map(|content| (content, sending.rows.max(skip))));
        if let (Some(_), Some(store)) = (sending.replacement, sending.checkpoints) {
            let checksum = sending.checksum.finalize();
            self.deferred.push((store, sending.rows, checksum, sending.overrides));
        }

        let mut done = sending.done;
        reader.name().clone_into(&mut done.name);
        done.unreadable = reader.unreadable().clone();
        done.changed = reader.changed();
        if !done.already_loaded {
            done.found = reader.found_while_reading().to_vec();
        }
        outcome.time_units.extend(reader.time_units());
        done.stopped |= failed.is_some();
        done.why = failed.or(done.why);
        Ok(done)
    }

    /// Commits or aborts a replacement, and completes the notices.
    fn finish(self, observer: &mut dyn LoadObserver) -> Result<Outcome> {
        let Self { job, producer, replacement, schemas, deferred, mut outcome, .. } = self;
        producer.close(job.timeout);
        if let Some(mut replacement) = replacement {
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
    overrides: Overrides,
    producer: Producer,
    /// Its checkpoints wait for its commit.
    replacement: Option<&'a mut Replacement<'job>>,
    observer: &'a mut dyn LoadObserver,
    checkpoints: Option<CheckpointStore<'job>>,
    /// The records that an earlier load sent after its last commit.
    sent: DeliveredRecords,
    /// Rows of the file so far.
    rows: u64,
    /// The checksum of those rows' records.
    checksum: crc_fast::Digest,
    done: FileOutcome,
    last_report_at: Instant,
}

impl FileSender<'_, '_> {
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

        while let Some(records) = encoder.next(reader)? {
            self.replacement.as_mut().map_or(Ok(()), |replacement| replacement.renew())?;
            for i in 0..records.len() {
                self.rows += 1;
                records.hash(i, &mut self.checksum);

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
                Err(e) if self.skips(&e) => {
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

    /// Whether the load continues without the rejected row.
    fn skips(&self, error: &Error) -> bool {
        !self.job.options.base.strict
            && matches!(error.code, Code::MSG_SIZE_TOO_LARGE | Code::INVALID_MSG_SIZE)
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
                Some(e) if self.skips(&e) => {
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

/// Whether the files can replace a topic's records. Without `strict`, invalid rows are skipped,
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
