//! Materialized views for pull queries: a node follows a table's topic with `read_committed`, and
//! keeps the latest row of each key in a [`RowStore`].
//!
//! It applies each transaction at once, over all partitions, so a scan sees whole commits.
//!
//! A query's own stores hold uncommitted rows, exist on one node only, and are unavailable while it
//! is paused or restores. The topic has none of these problems, and every table has one.
//!
//! The first lookup loads the topic. If it times out, the load continues, and the error has its
//! progress. A connection then scans the topic instead. A client's first lookup, and
//! the first after a statement or `catch_up`, sees all earlier commits. It also waits up to 5 s for
//! queries that are starting or behind.
//!
//! If a view was last verified more than 5 s ago, a lookup first lists the topic's offsets and
//! waits until the view has reached them. That also detects a recreated topic, new partitions and
//! retention.

use super::node::{Node, PrincipalAdmin, catch_panic, lower_priority, spawn};
use super::row_store::{Entry, Row, RowStore};
use crate::catalog::{Catalog, Object, ObjectId, Relation};
use crate::protocol::try_again;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use wellhead_base::error::Cause;
use wellhead_base::lock::{Condvar, Mutex};
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::Identity;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::consumer::{Released, TransactionGate};
use wellhead_client::{
    Consumer, Event, OFFSET_BEGINNING, RecordSet, TopicMetadata, TopicPartition,
};
use wellhead_expr::Type;
use wellhead_formats::format::{CloudEventReader, Decoder, InputCheck, SourceDecoder};
use wellhead_streams_engine::state::rows;
use wellhead_streams_engine::state::rows::{Layout, Rows};
use wellhead_streams_plan::Source;

/// Beyond this number, the least recently used view of a node is closed.
const VIEWS_MAX: usize = 64;
const IDLE_MS_MAX: i64 = 3_600_000;
/// A view answers only if it has all that was committed this long ago.
const STALENESS_MS_MAX: i64 = 5_000;
/// How long one request waits for a view to catch up.
const CATCH_UP_WAIT: Duration = Duration::from_secs(1);
/// Fewer deleted records are not worth loading the view again.
const HIDDEN_ROWS_MIN: i64 = 100_000;
const POLL_RECORDS: usize = 10_000;
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
const HOLDING_POLL_TIMEOUT: Duration = Duration::from_millis(20);
/// A larger transaction becomes visible in parts.
const HELD_BYTES_MAX: usize = 16 << 20;
const CONSUMER_PROPERTIES: [(&str, &str); 7] = [
    ("client.id", "wellhead-pull"),
    ("isolation.level", "read_committed"),
    ("enable.auto.commit", "false"),
    ("enable.partition.eof", "true"),
    ("auto.offset.reset", "earliest"),
    ("fetch.max.bytes", "2097152"),
    ("queued.max.messages.kbytes", "2048"),
];

/// The open views of a node.
#[derive(Default)]
pub struct Views {
    open: Mutex<BTreeMap<ObjectId, Arc<View>>>,
    is_closed: AtomicBool,
}

impl Views {
    pub fn get(&self, table: &Object) -> Option<Arc<View>> {
        self.open.lock().get(&table.id).filter(|view| view.serves(table)).cloned()
    }

    /// The view reads with the caller's ACLs and quotas. If it fails, the next caller reopens it.
    pub fn open(
        &self,
        node: &Node,
        caller: &Identity,
        table: &Object,
        source: Source,
    ) -> Result<Arc<View>> {
        let new = Arc::new(View::new(node, caller, table, source)?);
        let mut open = self.open.lock();
        if self.is_closed.load(Ordering::SeqCst) {
            return Err(try_again("the node is shutting down"));
        } else if let Some(concurrent) = open.get(&table.id).filter(|view| view.serves(table)) {
            return Ok(concurrent.clone());
        }
        let view = new.clone();
        spawn("wellhead-pull", move || {
            lower_priority();
            let _ = catch_panic(|| view.follow()).map_err(|e| view.fail(e));
        })?;
        open.insert(table.id, new.clone()).inspect(|replaced| replaced.close());
        if open.len() > VIEWS_MAX {
            let oldest = open.iter().min_by_key(|(_, view)| view.progress.lock().used_ms);
            oldest.map(|(id, _)| *id).and_then(|id| open.remove(&id)).inspect(|view| view.close());
        }
        Ok(new)
    }

    /// Closes the views that are idle or outdated. `catalog` was requested at `as_of_ms`, so it
    /// says nothing about a view that was used later.
    pub fn evict(&self, catalog: &Catalog, as_of_ms: i64) {
        self.open.lock().retain(|id, view| {
            let idle_ms = as_of_ms - view.progress.lock().used_ms;
            let is_valid = idle_ms <= 0 || catalog.get(*id).is_some_and(|table| view.serves(table));
            let is_kept = is_valid && idle_ms < IDLE_MS_MAX;
            if !is_kept {
                view.close();
            }
            is_kept
        });
    }

    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        std::mem::take(&mut *self.open.lock()).values().for_each(|view| view.close());
    }
}

pub struct View {
    pub source: Source,
    relation: Option<Relation>,
    topic: TopicMetadata,
    consumer: Consumer,
    client: PrincipalAdmin,
    rows: RowStore,
    progress: Mutex<Progress>,
    advanced: Condvar,
}

#[derive(Default)]
struct Progress {
    /// The next offset of each partition.
    positions: BTreeMap<i32, i64>,
    /// The view has everything that was committed before this time.
    verified_ms: Option<i64>,
    /// The log start offsets at that time. Rows before them are hidden.
    starts: Arc<[i64]>,
    /// Their sum when the view was opened.
    first_start: Option<i64>,
    used_ms: i64,
    unreadable: u64,
    first_unreadable: String,
    /// Ends the view.
    error: Option<Error>,
}

impl View {
    fn new(node: &Node, caller: &Identity, table: &Object, source: Source) -> Result<View> {
        let client = node.admin(caller)?;
        let topic = client.topic(&source.topic)?.ok_or_else(|| {
            let why = format!("the topic {} of {} does not exist", source.topic, table.name);
            // A query creates its topic when it starts.
            if table.is_computed() {
                try_again(why)
            } else {
                Error::new(Code::UNKNOWN_TOPIC_OR_PART, why)
            }
        })?;
        let own = CONSUMER_PROPERTIES.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let consumer = Consumer::new(client.access.properties().into_iter().chain(own))?;
        consumer.deliver_markers();
        Ok(View {
            source,
            relation: table.relation.clone(),
            topic,
            consumer,
            client,
            rows: RowStore::create(node.host.directory())?,
            progress: Mutex::new(Progress { used_ms: node.now_ms(), ..Progress::default() }),
            advanced: Condvar::new(),
        })
    }

    /// Waits until the view is recent enough. Returns a warning about unreadable records, if any.
    pub fn await_current(&self, now_ms: i64, fresh: bool) -> Result<String> {
        let mut progress = self.progress.lock();
        progress.used_ms = now_ms;
        if fresh || progress.verified_ms.is_none_or(|ms| now_ms - ms > STALENESS_MS_MAX) {
            drop(progress);
            let (ends, deadline) = (self.end_offsets()?, Instant::now() + CATCH_UP_WAIT);
            progress = self.progress.lock();
            let lag = |progress: &Progress| -> i64 {
                let position = |partition| progress.positions.get(&partition).unwrap_or(&0);
                (0..).zip(&ends).map(|(partition, end)| (end - position(partition)).max(0)).sum()
            };
            while lag(&progress) > 0 {
                if let Some(e) = &progress.error {
                    return Err(e.clone());
                } else if self.advanced.wait_until(&mut progress, deadline).timed_out() {
                    let (topic, lag) = (&self.source.topic, lag(&progress));
                    let e = try_again(format!("the node is loading {topic}: {lag} offsets left"));
                    return Err(e.with_cause(Cause::TableLoading { offsets_left: lag as u64 }));
                }
            }
            progress.verified_ms = progress.verified_ms.max(Some(now_ms));
        }
        Ok(match progress.unreadable {
            0 => String::new(),
            n => format!(
                "{n} unreadable record(s) were skipped, first {}",
                progress.first_unreadable
            ),
        })
    }

    /// Calls `visit` with the first rows of a key range.
    pub fn scan(
        &self,
        keys: Range<Vec<u8>>,
        mut limit: usize,
        mut visit: impl FnMut(&[u8]) -> Result<()>,
    ) -> Result<()> {
        let starts = self.progress.lock().starts.clone();
        self.rows.scan(&keys.start[..]..&keys.end[..], &starts, &mut |row| {
            if limit > 0 && !row.columns.is_empty() {
                visit(&row.columns)?;
                limit -= 1;
            }
            Ok(limit > 0)
        })
    }

    fn serves(&self, table: &Object) -> bool {
        self.relation == table.relation && self.progress.lock().error.is_none()
    }

    /// Also updates the log start offsets. Closes the view if its topic was recreated or has more
    /// partitions, or if retention has deleted most of what the view has read.
    fn end_offsets(&self) -> Result<Vec<i64>> {
        let shape = |topic: &TopicMetadata| (topic.id, topic.partitions.len());
        let topic = match self.client.topic(&self.source.topic) {
            Err(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => None,
            found => found?.filter(|topic| shape(topic) == shape(&self.topic)),
        };
        if let Some(topic) = topic {
            let starts = self.client.offsets(&topic, OffsetSpec::Earliest)?;
            let ends = self.client.offsets(&topic, OffsetSpec::Latest)?;
            let (start, end) = (starts.iter().sum::<i64>(), ends.iter().sum::<i64>());
            let mut progress = self.progress.lock();
            progress.starts = starts.into();
            if start - *progress.first_start.get_or_insert(start)
                <= HIDDEN_ROWS_MIN.max(end - start)
            {
                return Ok(ends);
            }
        }
        self.close();
        Err(try_again(format!("the topic {} has changed", self.source.topic)))
    }

    fn close(&self) {
        self.fail(try_again("the node has closed its view of the table"));
    }

    fn fail(&self, error: Error) {
        self.progress.lock().error.get_or_insert(error);
        self.advanced.notify_all();
    }

    fn follow(&self) -> Result<()> {
        let name = |id| TopicPartition::new(self.topic.name.clone(), id);
        let all: BTreeMap<_, _> = self.topic.partitions.iter().map(|p| (name(p.id), 0)).collect();
        self.consumer.assign(&all.keys().map(|tp| tp.at(OFFSET_BEGINNING)).collect::<Vec<_>>())?;
        let (mut gate, mut paused) = (TransactionGate::new(&all, HELD_BYTES_MAX), BTreeSet::new());
        let (mut decoder, started) = (RowDecoder::new(&self.source)?, Instant::now());

        while self.progress.lock().error.is_none() {
            let timeout = if gate.is_holding() { HOLDING_POLL_TIMEOUT } else { POLL_TIMEOUT };
            let events = self.consumer.poll(POLL_RECORDS, timeout)?;
            let now_ms = started.elapsed().as_millis() as i64;
            let Released { events, writes } =
                gate.pass(events, now_ms, &BTreeSet::new(), &mut |names| {
                    self.high_watermarks(names)
                });
            let ahead = gate.ahead();
            if ahead != paused {
                self.consumer.pause(&Vec::from_iter(&ahead - &paused))?;
                self.consumer.resume(&Vec::from_iter(&paused - &ahead))?;
                paused = ahead;
            }

            let (mut positions, mut entries) = (Vec::new(), Vec::new());
            for event in events {
                match event {
                    Event::Records(set) => {
                        positions.push((set.partition, set.last_offset() + 1));
                        self.encode(&mut decoder, &set, &mut entries)?;
                    }
                    // The last offsets may be transaction markers.
                    Event::PartitionEof { partition, offset, .. } => {
                        positions.push((partition, offset));
                    }
                    // Another caller may still be authorized.
                    Event::Error(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => self.close(),
                    Event::Error(e) if e.fatal || e.code == Code::BAD_MSG => return Err(e),
                    _ => {}
                }
            }
            // Other rows are put one by one, so that lookups hardly wait.
            let atomic = if writes.is_empty() { 1 } else { usize::MAX };
            entries.chunks(atomic).try_for_each(|entries| self.rows.put(entries))?;
            self.progress.lock().positions.extend(positions);
            self.advanced.notify_all();
        }
        Ok(())
    }

    fn high_watermarks(&self, partitions: &[TopicPartition]) -> Result<Vec<i64>> {
        let specs: Vec<_> = partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
        let ends = self.client.admin.list_offsets(&specs, false, POLL_TIMEOUT)?;
        ends.into_iter().map(|(_, end)| Ok(end?.offset)).collect()
    }

    fn encode(
        &self,
        decoder: &mut RowDecoder,
        set: &RecordSet,
        out: &mut Vec<Entry>,
    ) -> Result<()> {
        let (keys, rows, unreadable) = decoder.decode(set)?;
        for (at, record) in set.iter().enumerate() {
            if let Some(why) = unreadable.get(&at) {
                let place =
                    format!("{}-{} at offset {}: {why}", set.topic, set.partition, record.offset);
                if self.source.strict {
                    return Err(Error::new(Code::BAD_MSG, place));
                }
                let mut progress = self.progress.lock();
                progress.unreadable += 1;
                if progress.unreadable == 1 {
                    progress.first_unreadable = place;
                }
                continue;
            }
            let is_deleted =
                record.value.is_none() || decoder.value.deleted().binary_search(&at).is_ok();
            let row = Row {
                partition: set.partition,
                offset: record.offset,
                timestamp_ms: record.timestamp,
                columns: if is_deleted { Arc::default() } else { rows.get(at).into() },
            };
            out.push(row.encode(keys.get(at)));
        }
        Ok(())
    }
}

struct RowDecoder {
    /// None for a table without a key, which has one row.
    key: Option<SourceDecoder>,
    value: SourceDecoder,
    cloud_events: CloudEventReader,
    types: Vec<Type>,
}

impl RowDecoder {
    fn new(source: &Source) -> Result<RowDecoder> {
        let check = InputCheck::logged(source);
        let key = (!source.key.is_empty()).then(|| SourceDecoder::key(source, &source.key, &check));
        Ok(RowDecoder {
            key: key.transpose()?,
            value: SourceDecoder::value(source, &source.fields, &check)?,
            cloud_events: CloudEventReader::new(source),
            types: source.key.iter().chain(&source.fields).map(|field| field.ty.clone()).collect(),
        })
    }

    /// The records' sortable keys, their rows, and why some of them are unreadable.
    fn decode(&mut self, set: &RecordSet) -> Result<(Rows, Rows, BTreeMap<usize, String>)> {
        let keys: Vec<_> = set.keys().collect();
        let key = self.key.as_mut().map_or_default(|decoder| decoder.decode(&keys));
        let value = self.value.decode(&self.cloud_events.read_set(set).values_of(set));
        key.stop.or(value.stop).map_or(Ok(()), Err)?;
        let keyless = (0..keys.len()).filter(|at| self.key.is_some() && keys[*at].is_none());
        let keyless = keyless.map(|at| (at, "it has no key".to_owned()));
        let unreadable = value.bad.into_iter().chain(key.bad).chain(keyless).collect();
        let (mut sortable, mut whole) = (Rows::default(), Rows::default());
        let key_types = &self.types[..key.columns.len()];
        rows::encode(key_types, &key.columns, keys.len(), Layout::Ordered, &mut sortable);
        let columns = [key.columns, value.columns].concat();
        rows::encode(&self.types, &columns, keys.len(), Layout::Plain, &mut whole);
        Ok((sortable, whole, unreadable))
    }
}
