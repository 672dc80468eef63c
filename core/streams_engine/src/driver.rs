//! Runs a plan without a broker, like Kafka Streams' `TopologyTestDriver`. All bindings use it.
//!
//! Each record is fully processed before `pipe` returns. The test controls both clocks.

use crate::advice::FrontEnd;
use crate::chunk::Chunk;
use crate::dead_letters::{RecordPosition, SinkRules, TopicLimits, count_unwritable};
use crate::dropped::DroppedRecords;
use crate::engine::drive::{self, Driver};
use crate::engine::{Engine, EngineOptions, InputBatch, OutputBatch, RepartitionMode, TaskId};
use crate::evolve::{self, StoreChange};
use crate::headers::{Header, Headers};
use crate::keys::Keys;
use crate::ops::{Counters, Functions};
use crate::plan::{Checked, Kind, NodeOp, Plan};
use crate::types::nearest;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_client::ProducerRecord;

/// An output record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
}

/// A record to pipe: key, value, timestamp in milliseconds.
pub type InputRecord<'a> = (Option<&'a [u8]>, Option<&'a [u8]>, i64);

/// An output record with its headers.
pub type RecordWithHeaders = (Record, Vec<(String, Option<Vec<u8>>)>);

/// Runs a plan synchronously, without a broker.
pub struct TestDriver {
    engine: Engine,
    options: EngineOptions,
    partition_counts: BTreeMap<String, i32>,
    offsets: HashMap<(String, i32), i64>,
    written: HashMap<String, VecDeque<RecordWithHeaders>>,
    wall_ms: i64,
}

impl TestDriver {
    /// A driver in which every topic has one partition. The wall clock begins at 0.
    pub fn new(plan: &Plan, functions: Functions) -> Result<TestDriver> {
        Self::with_partitions(plan, functions, &BTreeMap::new())
    }
    /// Like `new`, with partition counts for source topics. Fails with UNKNOWN_TOPIC_OR_PART for a
    /// topic that the plan does not read.
    pub fn with_partitions(
        plan: &Plan,
        functions: Functions,
        partitions: &BTreeMap<String, i32>,
    ) -> Result<TestDriver> {
        let driver = Self::open(plan, functions, partitions, EngineOptions::new("test"))?;
        partitions.keys().try_for_each(|t| driver.check_source_topic(t))?;
        Ok(driver)
    }
    pub(crate) fn open(
        plan: &Plan,
        functions: Functions,
        partitions: &BTreeMap<String, i32>,
        options: EngineOptions,
    ) -> Result<TestDriver> {
        TestDriver::of(plan.check()?, functions, partitions, options)
    }
    pub(crate) fn of(
        plan: Checked,
        functions: Functions,
        partitions: &BTreeMap<String, i32>,
        options: EngineOptions,
    ) -> Result<TestDriver> {
        let checked = Arc::new(plan);
        checked.log_warnings();
        let partition_counts: BTreeMap<String, i32> = checked
            .sources()
            .map(|(_, s)| (s.topic.clone(), partitions.get(&s.topic).copied().unwrap_or(1)))
            .collect_btree();
        let mut engine = Engine::new(
            checked,
            functions,
            options.clone(),
            &partition_counts,
            RepartitionMode::Local,
        )?;
        engine.open_all()?;
        Ok(TestDriver {
            engine,
            options,
            partition_counts,
            offsets: HashMap::new(),
            written: HashMap::new(),
            wall_ms: 0,
        })
    }

    /// Processes one record in partition 0.
    pub fn pipe(
        &mut self,
        topic: &str,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        timestamp: i64,
    ) -> Result<()> {
        self.pipe_batch(topic, 0, &[(key, value, timestamp)])
    }
    /// Processes records of one partition as a single batch.
    pub fn pipe_batch(
        &mut self,
        topic: &str,
        partition: i32,
        records: &[InputRecord<'_>],
    ) -> Result<()> {
        self.pipe_with_headers(topic, partition, records, &[])
    }
    /// Like `pipe_batch`, with a list of headers per record. Records without a list have no
    /// headers.
    pub fn pipe_with_headers(
        &mut self,
        topic: &str,
        partition: i32,
        records: &[InputRecord<'_>],
        headers: &[&[Header<'_>]],
    ) -> Result<()> {
        self.check_source_topic(topic)?;
        let n = self.partition_counts[topic];
        if !(0..n).contains(&partition) {
            return Err(Error::new(
                Code::UNKNOWN_PARTITION,
                format!("{topic} has {n} partition(s), so partition {partition} does not exist"),
            ));
        }
        let next = self.offsets.entry((topic.to_owned(), partition)).or_insert(0);
        let first = *next;
        *next += records.len() as i64;
        let keys: Vec<_> = records.iter().map(|r| r.0).collect();
        let values: Vec<_> = records.iter().map(|r| r.1).collect();
        let times: Vec<_> = records.iter().map(|r| r.2).collect();
        let offsets: Vec<_> = (first..).take(records.len()).collect();
        let headers = Headers::of(
            (0..records.len()).map(|i| headers.get(i).copied().unwrap_or_default().iter().copied()),
        );
        let input = InputBatch {
            keys: &keys,
            values: &values,
            times: &times,
            offsets: &offsets,
            headers: headers.as_ref(),
        };
        self.engine.feed(topic, partition, &input, self.wall_ms)?;
        drive::flush(&mut Collector(self))
    }
    fn check_source_topic(&self, topic: &str) -> Result<()> {
        if self.partition_counts.contains_key(topic) {
            return Ok(());
        }
        let topics: Vec<&str> = self.partition_counts.keys().map(String::as_str).collect();
        let suggestion = nearest(topic, &topics).map_or_default(|n| format!("; did you mean {n}?"));
        Err(Error::new(
            Code::UNKNOWN_TOPIC_OR_PART,
            format!("the plan does not read {topic}; it reads {}{suggestion}", topics.join(", ")),
        ))
    }
    /// Lets a test read the row of an aggregate that has had no input.
    fn emit_empty_rows(&mut self) -> Result<()> {
        self.engine.emit_empty_rows()?;
        drive::drain(&mut Collector(self))
    }

    /// Applies the rules of a topic that an application has created with default settings.
    fn write(&mut self, batch: &OutputBatch, i: usize) -> Result<()> {
        let headers: Vec<_> = batch.headers.iter().flat_map(|h| h.get(i)).collect();
        let mut record = ProducerRecord {
            key: batch.key(i),
            value: batch.value(i),
            headers: &headers,
            timestamp_ms: if batch.times[i] < 0 { 1 } else { batch.times[i] },
            ..ProducerRecord::to(&batch.topic)
        };
        if let Some(letter) = TopicLimits::DEFAULT.reject(&record, self.wall_ms) {
            let letter = letter.at(RecordPosition::of(batch.origin.as_deref(), i));
            let rules = SinkRules::by_topic(self.engine.plan())[&*batch.topic];
            if rules.is_strict {
                return Err(Error::new(Code::BAD_MSG, letter.to_string()));
            }
            tracing::warn!(target: "wellhead_streams::driver", "{letter}");
            count_unwritable(self.engine.dropped_records_mut(), &letter);
            record.value = None;
            if !rules.is_table || TopicLimits::DEFAULT.reject(&record, self.wall_ms).is_some() {
                return Ok(());
            }
        }
        let [key, value] = [record.key, record.value].map(|bytes| bytes.map(<[u8]>::to_vec));
        let headers = headers.iter().map(|(name, v)| ((*name).to_owned(), v.map(<[u8]>::to_vec)));
        let written = (Record { key, value, timestamp: record.timestamp_ms }, headers.collect());
        self.written.entry(batch.topic.to_string()).or_default().push_back(written);
        Ok(())
    }
    /// Advances the wall clock, which fires timers and idle timeouts.
    pub fn advance_wall(&mut self, ms: i64) -> Result<()> {
        self.wall_ms += ms.max(0);
        self.engine.tick(self.wall_ms)?;
        drive::drain(&mut Collector(self))
    }
    /// Advances event time to at least `time`, which closes windows and fires timers.
    pub fn advance_time(&mut self, time: i64) -> Result<()> {
        self.engine.advance(time)?;
        drive::drain(&mut Collector(self))
    }
    /// The next record that was written to a topic.
    ///
    /// # Panics
    /// When the name looks like a misspelling of a topic that the plan writes: a test that nothing
    /// goes there would always pass. `take` gives an error instead.
    pub fn read(&mut self, topic: &str) -> Option<Record> {
        self.take(topic, 1).unwrap_or_else(|e| panic!("{}", e.message())).pop()
    }
    /// All records that were written to a topic and not read yet.
    ///
    /// # Panics
    /// As `read`.
    pub fn read_all(&mut self, topic: &str) -> Vec<Record> {
        self.take(topic, usize::MAX).unwrap_or_else(|e| panic!("{}", e.message()))
    }
    /// Removes and returns up to `max` output records of a topic. A likely misspelling fails with
    /// UNKNOWN_TOPIC_OR_PART; any other topic that the plan does not write is empty, with a
    /// warning.
    pub fn take(&mut self, topic: &str, max: usize) -> Result<Vec<Record>> {
        Ok(self.take_with_headers(topic, max)?.into_iter().map(|(r, _)| r).collect())
    }
    /// Like `take`, with headers.
    pub fn take_with_headers(&mut self, topic: &str, max: usize) -> Result<Vec<RecordWithHeaders>> {
        self.emit_empty_rows()?;
        if let Some(q) = self.written.get_mut(topic) {
            return Ok(q.drain(..q.len().min(max)).collect());
        }
        let sinks = self.engine.plan().plan.nodes.iter().filter_map(|n| {
            if let NodeOp::Sink(s) = &n.op { Some(s.topic.as_str()) } else { None }
        });
        let mut topics: Vec<&str> = sinks.collect();
        if topics.contains(&topic) {
            return Ok(Vec::new());
        }
        topics.sort_unstable();
        topics.dedup();
        let writes = if topics.is_empty() {
            "writes no topic".to_owned()
        } else {
            format!("does not write {topic}; it writes {}", topics.join(", "))
        };
        let Some(suggestion) = nearest(topic, &topics) else {
            tracing::warn!(
                target: "wellhead_streams::driver",
                "reading {topic} never returns a record: the plan {writes}"
            );
            return Ok(Vec::new());
        };
        let text = format!("the plan {writes}; did you mean {suggestion}?");
        Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, text))
    }
    /// The current rows of a table.
    pub fn table(&mut self, node: usize) -> Result<Chunk> {
        self.find(node, &Keys::all())
    }
    /// The selected rows of a table, sorted by key.
    pub fn find(&mut self, node: usize, keys: &Keys) -> Result<Chunk> {
        self.emit_empty_rows()?;
        self.engine.find(node, keys)
    }
    pub fn counters(&self) -> Counters {
        self.engine.counters()
    }
    /// What the changelog of a store would hold, as (key, value).
    #[cfg(test)]
    pub(crate) fn changelog(&mut self, store: &str) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let mut out = Vec::new();
        for id in self.engine.tasks().collect::<Vec<_>>() {
            if self.engine.stores(id).iter().any(|s| s.name == store) {
                self.engine.scan(id, store, &mut |k, v| out.push((k.to_vec(), v.to_vec())))?;
            }
        }
        Ok(out)
    }
    /// Counts and examples of the records that were unreadable, late or skipped.
    pub fn dropped_records(&self) -> DroppedRecords {
        self.engine.dropped_records()
    }
    /// Simulates a restart from the changelogs directly after a commit. If the plan was edited, its
    /// state is migrated. The driver keeps no input, so an edit that needs a rebuild is an error; a
    /// store that is only added starts empty, with a warning.
    pub fn restart(&mut self, plan: &Plan, functions: Functions) -> Result<()> {
        let mut next =
            TestDriver::open(plan, functions, &self.partition_counts, self.options.clone())?;
        self.engine.drain(&mut |_, _, _, _| {});
        let changes = evolve::compare_plans(self.engine.plan(), next.engine.plan());
        let continued =
            changes.iter().filter(|(_, c)| !matches!(c, StoreChange::Rebuild(_))).count();
        let stores = self.engine.plan().nodes.iter().filter(|n| n.store.is_some()).count();

        for (store, change) in &changes {
            let migration = match change {
                StoreChange::Unchanged => None,
                StoreChange::Migrate(migration) => Some(migration),
                StoreChange::Rebuild(_) if self.offsets.is_empty() => continue,
                StoreChange::Rebuild(reason) if continued == stores => {
                    tracing::warn!(
                        target: "wellhead_streams::driver",
                        "store {store} starts empty: {reason}"
                    );
                    continue;
                }
                StoreChange::Rebuild(reason) => {
                    return Err(Error::new(
                        Code::STATE,
                        format!(
                            "store {store} must be rebuilt from its input, because {reason}. A \
                             test driver keeps no input: create a new one and pipe the records \
                             again"
                        ),
                    ));
                }
            };

            let from = migration.map_or(store.as_str(), |m| m.from());
            let (old, new) = (self.tasks_of(from), next.tasks_of(store));
            if old.len() != new.len() {
                return Err(Error::new(
                    Code::STATE,
                    format!("the partition count of store {store} has changed"),
                ));
            }

            for (old, new) in old.into_iter().zip(new) {
                if let Some(time) = self.engine.store_time(old, from) {
                    next.engine.set_time(
                        new,
                        store,
                        time,
                        self.engine.store_retained_since(old, from),
                    )?;
                }
                let mut entries = Vec::new();
                self.engine.scan(old, from, &mut |k, v| entries.push((k.to_vec(), v.to_vec())))?;
                if let Some(migration) = migration {
                    entries = migration
                        .convert(entries.into_iter().collect_btree(), &FrontEnd::default())?;
                }
                let target = next.engine.store(new, store)?;
                entries.iter().try_for_each(|(k, v)| target.apply(k, Some(v)))?;
            }
        }

        self.copy_watermarks(&mut next.engine);
        next.offsets = std::mem::take(&mut self.offsets);
        next.written = std::mem::take(&mut self.written);
        next.wall_ms = self.wall_ms;
        *self = next;
        Ok(())
    }
    /// Passes on the sources' watermarks, as a commit does. A store's time may be behind them.
    fn copy_watermarks(&self, next: &mut Engine) {
        for id in self.engine.tasks() {
            for topic in &self.engine.plan().subtopologies[id.subtopology].sources {
                let checkpoint = self.engine.checkpoint(topic, id.partition, 0);
                next.resume(topic, id.partition, 0, &checkpoint);
                next.observe(&checkpoint, self.wall_ms);
            }
        }
    }
    /// The tasks that have a store, in the order of their partitions.
    fn tasks_of(&self, store: &str) -> Vec<TaskId> {
        self.engine
            .tasks()
            .filter(|id| self.engine.stores(*id).iter().any(|s| s.name == store))
            .collect()
    }
    #[cfg(test)]
    pub(crate) fn engine(&mut self) -> &mut Engine {
        &mut self.engine
    }
    /// Whether a node of the plan is a table that `table` can show.
    pub fn is_table(&self, node: usize) -> bool {
        let plan = self.engine.plan();
        plan.of_plan.get(node).is_some_and(|at| plan.nodes[*at].shape != Kind::Stream)
    }
}

/// Keeps the output records for the test to read.
struct Collector<'a>(&'a mut TestDriver);

impl Driver for Collector<'_> {
    fn engine(&mut self) -> &mut Engine {
        &mut self.0.engine
    }

    fn emit(&mut self, batch: OutputBatch) -> Result<()> {
        let written = (0..batch.len()).try_for_each(|i| self.0.write(&batch, i));
        // The next call must not see the rest of a failed one.
        written.inspect_err(|_| drop(self.0.engine.take_outputs()))
    }
}
