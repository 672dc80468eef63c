//! A seeded simulation of the task and the Parquet commit protocol, and of the task over a model of
//! a transactional database, and of webhook delivery.
//!
//! Any request can fail, take effect while reporting an error, take effect long after its error,
//! or stall while other instances run. Instances crash or live on as zombies. The topic gains
//! partitions, loses records to retention, and is truncated, restored and recreated.
//! `WELLHEAD_SEED` selects other seeds.
//!
//! A store may acknowledge a write that it has lost. A webhook rejects some records until it is
//! repaired, and instances replay their dead letters.

use crate::bugs::{Bug, PLANTED};
use crate::history::RESTORE_EPOCH_SKIP;
use crate::parquet::commit::ParquetTarget;
use crate::parquet::file::{FileFormat, Layout, Partitioning};
use crate::parquet::folder::Folder;
use crate::policy::{BACKOFF_MAX_MS, Policy, WriteMode};
use crate::relation::Relation;
use crate::rows::{RowDecoder, Rows};
use crate::source::{Input, Source, Topic};
use crate::target::{Appended, Checkpoint, NextRows, RepairCause, Target, conflict};
use crate::task::{State, Task};
use crate::transactions::Boundary;
use crate::webhook::backoff::Backoff;
use crate::webhook::delivery::{BodyFormat, CheckpointStore, Endpoint, Response, WebhookTarget};
use arrow_array::{ArrayRef, cast::AsArray, types::Int64Type};
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::{Field, Type};
use wellhead_formats::format::{Format, SourceSchema};

const EVENTS: u64 = 400;
/// Many commits span two date folders.
const RECORD_INTERVAL_MS: i64 = 3_600_000;
const KEYS_PER_PARTITION: i64 = 24;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Parquet,
    ParquetByDay,
    Webhook,
    Database,
    /// A database that mirrors a table, whose topic has no retention.
    Mirror,
    /// A planted bug: the database commits rows and offsets separately.
    DatabaseWithTwoCommits,
}

/// What may happen to the topic in one run, besides retention.
#[derive(Clone, Copy, PartialEq)]
enum Loss {
    None,
    Recreation,
    UncleanElection,
    /// The log is truncated within its leader epoch, and all consumers are disconnected.
    Restore,
    /// All partitions are truncated, and continue with a much later leader epoch.
    TieredRestore,
}

struct World {
    kind: Kind,
    rng: RefCell<Rng>,
    now_ms: Cell<i64>,
    /// Faults end with the events.
    events_left: Cell<u64>,
    loss: Loss,
    /// Whether unreadable and rejected records can be written now.
    is_repaired: Cell<bool>,
    replay_token: Cell<u64>,
    log: RefCell<Log>,
    storage: RefCell<Storage>,
    late_writes: RefCell<Vec<LateWrite>>,
    /// The instances that are not in the middle of a step.
    tasks: RefCell<Vec<Task>>,
}

type LateWrite = Box<dyn FnOnce(&mut Storage)>;

/// Each record is a unique number, or None if it is unreadable.
#[derive(Default)]
struct Log {
    id: u64,
    partitions: Vec<Partition>,
    produced: i64,
    leader_epoch: i32,
    restores: u64,
}

impl Log {
    fn append(&mut self, partition: usize, is_readable: bool) {
        self.produced += 1;
        self.partitions[partition].records.push(is_readable.then_some(self.produced));
        self.partitions[partition].headers.push((self.leader_epoch, self.produced));
    }
}

#[derive(Default)]
struct Partition {
    start: usize,
    records: Vec<Option<i64>>,
    /// The leader epoch and number of each record.
    headers: Vec<(i32, i64)>,
}

impl Partition {
    fn lose_last(&mut self, records: usize) {
        self.records.truncate(self.records.len().saturating_sub(records).max(self.start));
        self.headers.truncate(self.records.len());
    }
}

/// A mirror's key, which consists of the partition and a part of the record's number.
type Key = (i32, i64);

fn keyed(partition: i32, number: i64) -> (Key, i64) {
    ((partition, number % KEYS_PER_PARTITION), number)
}

#[derive(Default)]
struct Storage {
    files: BTreeMap<String, Vec<u8>>,
    rows: Vec<i64>,
    mirror: BTreeMap<Key, i64>,
    /// The id and number of each row that the webhook accepted.
    received: Vec<(String, i64)>,
    checkpoint: Option<Checkpoint>,
}

impl World {
    fn below(&self, n: usize) -> usize {
        self.rng.borrow_mut().below(n as u64) as usize
    }

    fn take_any<T>(&self, items: &RefCell<Vec<T>>) -> Option<T> {
        let mut items = items.borrow_mut();
        let len = items.len();
        (len > 0).then(|| items.swap_remove(self.below(len)))
    }

    fn event(self: &Rc<Self>) {
        let Some(left) = self.events_left.get().checked_sub(1) else { return };
        self.events_left.set(left);
        match self.below(100) {
            0..2 => self.start_instance(),
            2 => drop(self.take_any(&self.tasks)),
            3..8 => self.apply_late_write(),
            8..40 => self.change_topic(),
            _ => self.step(),
        }
    }

    fn apply_late_write(&self) {
        if let Some(write) = self.take_any(&self.late_writes) {
            write(&mut self.storage.borrow_mut());
        }
    }

    fn change_topic(&self) {
        let log = &mut *self.log.borrow_mut();
        let index = self.below(log.partitions.len());
        let partition = &mut log.partitions[index];
        match self.below(60) {
            0 => log.partitions.push(Partition::default()),
            1 if self.kind == Kind::Mirror => {}
            1 => partition.start = partition.records.len(),
            5..8 => log.leader_epoch += i32::from(self.loss != Loss::Restore),
            2..5 if matches!(self.loss, Loss::UncleanElection | Loss::Restore) => {
                partition.lose_last(self.below(20));
                log.leader_epoch += i32::from(self.loss == Loss::UncleanElection);
                log.restores += u64::from(self.loss == Loss::Restore);
            }
            2..5 if self.loss == Loss::TieredRestore => {
                log.partitions.iter_mut().for_each(|partition| partition.lose_last(self.below(20)));
                log.leader_epoch += RESTORE_EPOCH_SKIP;
            }
            2..5 if self.loss == Loss::Recreation => {
                (log.id, log.partitions) = (log.id + 1, vec![Partition::default()]);
            }
            n => (0..=self.below(3)).for_each(|_| log.append(index, n < 57)),
        }
    }

    fn start_instance(self: &Rc<Self>) {
        let schema = SourceSchema {
            topic: "t".into(),
            is_stream: true,
            key: Vec::new(),
            key_format: Format::Text,
            fields: vec![Field::new("n", Type::Int)],
            format: Format::Text,
            time: None,
            defaults: Vec::new(),
        };

        let (world, writer) = (self.clone(), self.rng.borrow_mut().next_u64());
        let (relation, mut mode) = (Relation::from(schema), WriteMode::Append);
        let columns = relation.columns().unwrap();
        let database = Box::new(Database { world: self.clone(), rows: Vec::new(), stored: None });

        let target: Box<dyn Target> = match self.kind {
            Kind::Parquet | Kind::ParquetByDay => {
                let partitioning = (self.kind == Kind::ParquetByDay).then_some(Partitioning::Day);
                let format = FileFormat::new(columns, partitioning).unwrap();
                let layout = [Layout::V1, Layout::V2][self.below(2)];
                Box::new(ParquetTarget::new(
                    Box::new(world),
                    "t",
                    format,
                    layout,
                    Rng::seeded(writer),
                ))
            }
            Kind::Webhook => {
                mode = WriteMode::Send { rows_max: 8 };
                let format = BodyFormat::new(&columns, true).unwrap();
                let backoff = Backoff::new(Rng::seeded(writer), BACKOFF_MAX_MS);
                Box::new(WebhookTarget::new(Box::new(world), database, format, backoff))
            }
            Kind::Mirror => {
                mode = WriteMode::Upsert;
                database
            }
            _ => database,
        };

        let mut decoder = RowDecoder::new(&relation).unwrap();
        decoder.hashes_records = true;
        let (positions, started, restores) = Default::default();
        let source = Consumer { world: self.clone(), decoder, positions, started, restores };
        let policy = Policy {
            topic: relation.schema.topic,
            is_table: self.kind == Kind::Mirror,
            mode,
            commit_interval_ms: 300,
            commit_bytes: 1 << 20,
            replay_token: self.replay_token.get(),
            ..Policy::default()
        };
        let task = Task::new(Box::new(source), target, policy, writer);
        self.tasks.borrow_mut().push(task);
    }

    fn step(self: &Rc<Self>) {
        let Some(mut task) = self.take_any(&self.tasks) else { return self.start_instance() };
        self.now_ms.set(self.now_ms.get() + self.below(400) as i64);
        if let Some(wait_ms) = task.step(self.now_ms.get()) {
            assert!(wait_ms == 0 || matches!(task.status().state, State::Waiting(_)));
            self.tasks.borrow_mut().push(task);
        }
    }

    fn request<T>(self: &Rc<Self>, apply: impl FnOnce(&mut Storage) -> T + 'static) -> Result<T> {
        let fault = if self.events_left.get() == 0 { usize::MAX } else { self.below(70) };
        match fault {
            0 => {}
            1 => drop(apply(&mut self.storage.borrow_mut())),
            2 => self.late_writes.borrow_mut().push(Box::new(|storage| drop(apply(storage)))),
            _ => {
                if fault == 3 {
                    (0..self.below(40)).for_each(|_| self.event());
                }
                return Ok(apply(&mut self.storage.borrow_mut()));
            }
        }
        Err(Error::code(Code::TIMED_OUT))
    }

    /// Whether the store acknowledges a write without applying it.
    fn loses_write(&self) -> bool {
        self.events_left.get() > 0 && self.below(40) == 0
    }

    fn run_with_faults(self: &Rc<Self>, events: u64) {
        self.events_left.set(events);
        (0..events).for_each(|_| self.event());
        (0..events).for_each(|_| self.apply_late_write());
        self.start_instance();
        (0..EVENTS).for_each(|_| self.step());
    }

    /// Whether each partition's records arrived for the first time in their order.
    /// A late request may deliver a record after retention has made the sink pass it.
    fn is_ordered(&self) -> bool {
        let arrival: BTreeMap<i64, usize> = self.output().into_iter().zip(0..).collect();
        let is_ordered = |p: &Partition| {
            p.records[p.start..].iter().flatten().filter_map(|n| arrival.get(n)).is_sorted()
        };
        self.log.borrow().partitions.iter().all(is_ordered)
    }

    fn is_rejected(&self, number: i64) -> bool {
        self.kind == Kind::Webhook && number % 23 == 0 && !self.is_repaired.get()
    }

    fn output(&self) -> Vec<i64> {
        let storage = self.storage.borrow();
        let mut output = storage.rows.clone();
        // The receiver deduplicates by id.
        let mut seen = BTreeSet::new();
        output.extend(storage.received.iter().filter(|row| seen.insert(*row)).map(|row| row.1));
        for (_, content) in storage.files.iter().filter(|(name, _)| !name.contains('_')) {
            let content = bytes::Bytes::from(content.clone());
            for batch in ParquetRecordBatchReader::try_new(content, 1024).unwrap() {
                output.extend(numbers(batch.unwrap().column(0)));
            }
        }
        output
    }
}

fn numbers(column: &ArrayRef) -> &[i64] {
    column.as_primitive::<Int64Type>().values()
}

fn keyed_rows(rows: &Rows) -> impl Iterator<Item = (Key, i64)> {
    numbers(&rows.columns[0]).iter().map(|number| keyed(rows.partition, *number))
}

impl Folder for Rc<World> {
    fn list(&mut self, subfolder: &str) -> Result<Vec<String>> {
        let paths: Vec<String> = self.request(|s| s.files.keys().cloned().collect())?;
        let split = paths.iter().map(|path| path.rsplit_once('/').unwrap_or(("", path)));
        Ok(split.filter(|(folder, _)| *folder == subfolder).map(|(_, name)| name.into()).collect())
    }

    fn get(&mut self, name: &str) -> Result<Vec<u8>> {
        let name = name.to_owned();
        self.request(move |s| s.files.get(&name).cloned())?.ok_or(Error::code(Code::FS))
    }

    fn create(&mut self, name: &str, content: Vec<u8>) -> Result<bool> {
        if self.loses_write() && name.contains(".staged") {
            return Ok(self.below(2) == 0);
        }
        let name = name.to_owned();
        self.request(|s| !s.files.contains_key(&name) && s.files.insert(name, content).is_none())
    }

    fn exists(&mut self, name: &str) -> Result<bool> {
        let name = name.to_owned();
        self.request(move |s| s.files.contains_key(&name))
    }

    fn publish(&mut self, from: &str, to: &str) -> Result<()> {
        if self.loses_write() {
            return Ok(());
        }
        let (source, to) = (from.to_owned(), to.to_owned());
        self.request(move |s| s.files.get(&source).cloned().map(|c| s.files.insert(to, c)))?;
        Ok(())
    }

    fn delete(&mut self, name: &str) -> Result<()> {
        let name = name.to_owned();
        self.request(move |s| drop(s.files.remove(&name)))
    }
}

impl Endpoint for Rc<World> {
    fn post(&mut self, _: &str, body: Vec<u8>) -> Result<Response> {
        let rows: Vec<serde_json::Value> = serde_json::from_slice(&body).unwrap();
        let rows: Vec<_> =
            rows.iter().map(|r| (r["_id"].to_string(), r["n"].as_i64().unwrap())).collect();
        let status = if self.loses_write() {
            [302, 401, 404, 429, 503][self.below(5)]
        } else if rows.iter().any(|(_, number)| self.is_rejected(*number)) {
            [400, 413, 422][self.below(3)]
        } else {
            self.request(|s| s.received.extend(rows)).map(|()| 204)?
        };
        Ok(Response { status, retry_after_ms: 0 })
    }
}

impl CheckpointStore for Database {
    fn load(&mut self) -> Result<Option<Checkpoint>> {
        Target::load(self)
    }

    fn store(&mut self, next: &Checkpoint) -> Result<()> {
        self.commit(&mut next.clone())
    }
}

struct Database {
    world: Rc<World>,
    rows: Vec<(Key, i64)>,
    stored: Option<Checkpoint>,
}

impl Target for Database {
    fn load(&mut self) -> Result<Option<Checkpoint>> {
        self.rows.clear();
        self.stored = self.world.request(|s| s.checkpoint.clone())?;
        Ok(self.stored.clone())
    }

    fn append(&mut self, rows: &Rows, _: &Checkpoint) -> Result<Appended> {
        self.rows.extend(keyed_rows(rows));
        Ok(Appended::Accepted)
    }

    fn buffered_bytes(&self) -> usize {
        size_of_val(&*self.rows)
    }

    fn commit(&mut self, next: &mut Checkpoint) -> Result<()> {
        self.commit_with(next, None)
    }

    fn commit_retaining(
        &mut self,
        next: &mut Checkpoint,
        _: RepairCause,
        topic: NextRows<'_>,
    ) -> Result<()> {
        let mut keys = BTreeSet::new();
        while let Some(rows) = topic(next)? {
            keys.extend(keyed_rows(&rows).map(|(key, _)| key));
        }
        self.commit_with(next, Some(keys))
    }
}

impl Database {
    fn commit_with(&mut self, next: &Checkpoint, retained: Option<BTreeSet<Key>>) -> Result<()> {
        if let Kind::DatabaseWithTwoCommits = self.world.kind {
            let rows = std::mem::take(&mut self.rows);
            self.world.request(|s| s.rows.extend(rows.into_iter().map(|(_, number)| number)))?;
        }
        let (rows, next) = (std::mem::take(&mut self.rows), next.clone());
        let expected = self.stored.replace(next.clone());
        self.world.request(move |s| {
            if s.checkpoint != expected {
                return Err(conflict());
            }
            s.rows.extend(rows.iter().map(|(_, number)| number));
            s.mirror.retain(|key, _| retained.as_ref().is_none_or(|keys| keys.contains(key)));
            s.mirror.extend(rows);
            s.checkpoint = Some(next);
            Ok(())
        })?
    }
}

/// Fetches by topic name, so it does not notice a recreated topic. Nor does it validate epochs. Its
/// topic has no transactions and is not compacted.
struct Consumer {
    world: Rc<World>,
    decoder: RowDecoder,
    positions: BTreeMap<i32, i64>,
    started: BTreeSet<i32>,
    restores: u64,
}

impl Source for Consumer {
    fn describe(&mut self) -> Result<Topic> {
        self.world.request(|_| ())?;
        let log = self.world.log.borrow();
        Ok(Topic { id: log.id.to_string(), partitions: log.partitions.len() as i32 })
    }

    fn bounds(&mut self, partition: i32) -> Result<Range<i64>> {
        let log = self.world.log.borrow();
        let partition = log.partitions.get(partition as usize);
        let bounds = partition.map(|p| p.start as i64..p.records.len() as i64);
        bounds.ok_or(Error::code(Code::UNKNOWN_PARTITION))
    }

    fn end_offsets(&mut self, partitions: i32) -> Result<Vec<i64>> {
        (0..partitions).map(|partition| Ok(self.bounds(partition)?.end)).collect()
    }

    fn find_boundary(&mut self, partitions: i32) -> Result<Boundary> {
        self.end_offsets(partitions).map(Boundary::At)
    }

    fn set_limit(&mut self, offsets: &[i64]) -> Result<()> {
        assert!(offsets.is_empty(), "only transactional rows delay a commit");
        Ok(())
    }

    fn may_lack_tombstones(&mut self, _: i32, _: Range<i64>, _: i64) -> Result<bool> {
        Ok(false)
    }

    fn wall_ms(&self) -> i64 {
        self.world.now_ms.get()
    }

    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    fn end_of_epoch(&mut self, partition: i32, epoch: i32) -> Result<Option<(i32, i64)>> {
        let log = self.world.log.borrow();
        let headers =
            &log.partitions.get(partition as usize).ok_or(Code::UNKNOWN_PARTITION)?.headers;
        let end = headers.partition_point(|header| header.0 <= epoch);
        let found = headers[..end].last().map_or(epoch, |header| header.0);
        Ok((epoch < log.leader_epoch).then_some((found, end as i64)))
    }

    fn seek(&mut self, offsets: &BTreeMap<i32, i64>) -> Result<()> {
        self.positions.clone_from(offsets);
        self.started.clear();
        self.restores = self.world.log.borrow().restores;
        Ok(())
    }

    fn poll(&mut self, records_max: usize, _: i64) -> Result<Vec<Input>> {
        let mut inputs = Vec::new();
        let log = self.world.log.borrow();
        if log.restores != self.restores {
            return Err(Error::code(Code::TRANSPORT));
        }
        for (&partition, position) in &mut self.positions {
            let Some(log) = log.partitions.get(partition as usize) else { continue };
            let from = *position as usize;
            if !(log.start..=log.records.len()).contains(&from) {
                inputs.push(Input::OutOfRange { partition, diverged_at: None });
                continue;
            }
            let Some(run) = log.headers[from..].chunk_by(|a, b| a.0 == b.0).next() else {
                inputs.push(Input::Position { partition, offset: *position });
                continue;
            };
            let count = if self.started.insert(partition) { 1 } else { self.world.below(12) };
            let run = &run[..count.min(records_max).min(run.len())];
            let times: Vec<i64> = run.iter().map(|header| header.1 * RECORD_INTERVAL_MS).collect();
            let records = log.records[from..].iter().zip(run);
            let numbers = records.map(|(n, h)| n.or(self.world.is_repaired.get().then_some(h.1)));
            let texts: Vec<_> = numbers.map(|n| n.map_or("?".into(), |n| n.to_string())).collect();
            let values: Vec<_> = texts.iter().map(|text| Some(text.as_bytes())).collect();
            let offsets: Vec<i64> = (*position..).take(values.len()).collect();
            *position += values.len() as i64;
            if !values.is_empty() {
                let rows =
                    self.decoder.decode(partition, run[0].0, &offsets, &times, &values, &values)?;
                // A repair changes how a record is read, and not the record.
                let last_checksum = run[run.len() - 1].1 as u32;
                inputs.push(Input::Rows(Rows { last_checksum, ..rows }));
            }
        }
        Ok(inputs)
    }

    fn disconnect(&mut self) {
        self.positions.clear();
    }
}

/// Returns the violated guarantee, if any.
fn simulate(kind: Kind, seed: u64) -> Option<&'static str> {
    let losses: &[Loss] = match kind {
        Kind::Mirror => &[Loss::UncleanElection, Loss::TieredRestore],
        _ => &[
            Loss::None,
            Loss::Recreation,
            Loss::UncleanElection,
            Loss::Restore,
            Loss::TieredRestore,
        ],
    };
    let world = Rc::new(World {
        kind,
        rng: Rng::seeded(seed).into(),
        now_ms: 0.into(),
        events_left: 0.into(),
        loss: losses[seed as usize % losses.len()],
        is_repaired: false.into(),
        replay_token: 0.into(),
        log: Log { partitions: vec![Partition::default()], ..Log::default() }.into(),
        storage: RefCell::default(),
        late_writes: RefCell::default(),
        tasks: RefCell::default(),
    });
    // The sink exists before the first record, so it must account for every record.
    world.start_instance();
    world.step();
    world.run_with_faults(EVENTS);
    if kind == Kind::Mirror {
        return check_mirror(&world);
    }
    // In a recreated topic, a sink may read from its old offsets until it checks the id.
    if kind == Kind::Webhook && world.loss == Loss::None && !world.is_ordered() {
        return Some("records were sent out of order");
    }
    let violation = check(&world);
    if violation.is_some() || world.loss != Loss::None {
        return violation;
    }
    // Of three replays, the first fails again, and the last has nothing left to write.
    (1..=3).find_map(|token| {
        world.is_repaired.set(token > 1);
        world.replay_token.set(token);
        world.start_instance();
        world.run_with_faults(EVENTS / 8);
        check(&world)
    })
}

fn check_mirror(world: &World) -> Option<&'static str> {
    let mut table = BTreeMap::new();
    for (index, partition) in (0..).zip(&world.log.borrow().partitions) {
        table.extend(partition.records.iter().flatten().map(|number| keyed(index, *number)));
    }
    (world.storage.borrow().mirror != table).then_some("the mirror differs from its topic")
}

fn check(world: &World) -> Option<&'static str> {
    let [task] = &world.tasks.take()[..] else { return Some("a zombie is still running") };
    let (status, log, output) = (task.status(), world.log.borrow(), world.output());
    let unique: BTreeSet<i64> = output.iter().copied().collect();
    let is_repaired = world.is_repaired.get();
    let records =
        log.partitions.iter().flat_map(|p| p.records.iter().zip(&p.headers).skip(p.start));
    let readable = records.filter_map(|(n, header)| n.or(is_repaired.then_some(header.1)));
    let mut retained = readable.filter(|n| !world.is_rejected(*n));

    let storage = world.storage.borrow();
    let metadata = |is_empty| {
        let files = storage.files.iter().filter(|(name, _)| name.contains('_'));
        files.filter(|(_, content)| content.is_empty() == is_empty).count()
    };

    // A row that was sent may leave the log before its offset is committed.
    let is_sent = world.kind == Kind::Webhook;
    // A replay clears the warning.
    let has_replayed = world.replay_token.get() > 0;
    let truncates = !matches!(world.loss, Loss::None | Loss::Recreation);
    let in_log: BTreeSet<i64> =
        log.partitions.iter().flat_map(|p| &p.records).flatten().copied().collect();
    let has_duplicates = unique.len() < output.len();
    let must_warn =
        log.id > 0 || status.dropped > 0 || has_duplicates || !unique.is_subset(&in_log);

    let by_id: BTreeMap<_, _> = storage.received.iter().cloned().collect();
    let has_unique_ids = storage.received.iter().all(|(id, number)| by_id[id] == *number);

    let guarantees = [
        (status.state == State::Running, "the sink did not recover"),
        (
            !has_duplicates || world.loss == Loss::Restore || is_sent && log.id > 0,
            "a record was written twice",
        ),
        (retained.all(|n| unique.contains(&n)), "a record was lost"),
        (
            has_unique_ids || !matches!(world.loss, Loss::None | Loss::TieredRestore),
            "two rows have the same id",
        ),
        (is_sent || status.written == output.len() as u64, "the written records are miscounted"),
        (
            log.id > 0 || truncates || status.written + status.dropped == log.produced as u64,
            "the dropped records are miscounted",
        ),
        (
            status.warning.is_some() || !must_warn || has_replayed || is_sent && truncates,
            "a warning is missing",
        ),
        (status.warning.is_none() || must_warn || truncates, "a warning has no cause"),
        (metadata(false) <= 4 && metadata(true) <= 5, "obsolete metadata was not deleted"),
        (status.lag == Some(0), "lag remains"),
        (status.dead_letters == 0 || !is_repaired, "dead letters remain"),
    ];
    guarantees.into_iter().find(|(holds, _)| !holds).map(|(_, violation)| violation)
}

#[test]
fn every_record_is_written_once_or_reported() {
    for seed in wellhead_base::testing::seeds(0..50) {
        let parquet = if seed % 3 == 0 { Kind::ParquetByDay } else { Kind::Parquet };
        for kind in [parquet, Kind::Database, Kind::Mirror, Kind::Webhook] {
            assert_eq!(simulate(kind, seed), None, "{kind:?}, seed {seed}");
        }
    }
}

#[test]
fn planted_bugs_are_detected() {
    const TWICE: &str = "a record was written twice";
    const LOST: &str = "a record was lost";
    for (kind, bug, violation) in [
        (Kind::DatabaseWithTwoCommits, None, TWICE),
        (Kind::Database, Some(Bug::ErrorMeansNotApplied), TWICE),
        (Kind::Database, Some(Bug::ZombieReclaims), "a zombie is still running"),
        (Kind::Database, Some(Bug::TopicIdUnchecked), TWICE),
        // librdkafka #5158 and KAFKA-19902: a stored offset was used without its leader epoch.
        (Kind::Database, Some(Bug::LeaderEpochUnchecked), TWICE),
        (Kind::Database, Some(Bug::ChecksumUnchecked), LOST),
        (Kind::Parquet, Some(Bug::NoCompareAndSet), TWICE),
        (Kind::Parquet, Some(Bug::PublishedBeforeCommit), TWICE),
        (Kind::Parquet, Some(Bug::CommitNotFinished), LOST),
        (Kind::Parquet, Some(Bug::StaleManifestTrusted), TWICE),
        (Kind::Parquet, Some(Bug::StagedNameReused), LOST),
        (Kind::ParquetByDay, Some(Bug::ResponseTrusted), LOST),
        (Kind::Database, Some(Bug::ReplayedLetterKept), "dead letters remain"),
        (Kind::Webhook, Some(Bug::UnsentRowsCommitted), LOST),
        (Kind::Webhook, Some(Bug::OutageRejectsRows), LOST),
        (Kind::Webhook, Some(Bug::IdsReused), "two rows have the same id"),
        (Kind::Mirror, Some(Bug::TruncationAheadMissed), "the mirror differs from its topic"),
    ] {
        PLANTED.set(bug);
        assert!((0..100).any(|seed| simulate(kind, seed) == Some(violation)), "{kind:?}, {bug:?}");
    }
    PLANTED.set(None);
}
