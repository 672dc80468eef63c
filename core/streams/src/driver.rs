//! A plan without a broker: records in with their times, outputs to read, state to look at. For
//! tests of programs, in every language.
//!
//! Every record is processed to its end before `pipe` returns, and time is what the test says it
//! is; nothing sleeps.

use crate::chunk::Chunk;
use crate::engine::{Engine, EngineOptions, InputBatch, RepartitionMode, TaskId};
use crate::evolve::{self, StoreChange};
use crate::headers::{Header, Headers};
use crate::keys::Keys;
use crate::ops::{Counters, Functions};
use crate::plan::{Kind, NodeOp, Plan};
use crate::told::Told;
use crate::types::nearest;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// A record that the program wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
}

/// A record to pipe: key, value, timestamp in milliseconds.
pub type Piped<'a> = (Option<&'a [u8]>, Option<&'a [u8]>, i64);

/// A record that the program wrote, with its headers.
pub type Headed = (Record, Vec<(String, Option<Vec<u8>>)>);

pub struct TestDriver {
    engine: Engine,
    partition_counts: BTreeMap<String, i32>,
    offsets: HashMap<(String, i32), i64>,
    written: HashMap<String, VecDeque<Headed>>,
    wall_ms: i64,
}

impl TestDriver {
    /// A driver in which every topic has one partition. The wall clock begins at 0.
    pub fn new(plan: &Plan, functions: Functions) -> Result<TestDriver> {
        Self::with_partitions(plan, functions, &BTreeMap::new())
    }
    /// The same with more partitions for some source topics. An error (UNKNOWN_TOPIC_OR_PART) for
    /// one that the plan does not read.
    pub fn with_partitions(
        plan: &Plan,
        functions: Functions,
        partitions: &BTreeMap<String, i32>,
    ) -> Result<TestDriver> {
        let driver = Self::open(plan, functions, partitions)?;
        partitions.keys().try_for_each(|t| driver.check_source_topic(t))?;
        Ok(driver)
    }
    fn open(
        plan: &Plan,
        functions: Functions,
        partitions: &BTreeMap<String, i32>,
    ) -> Result<TestDriver> {
        let checked = Arc::new(plan.check()?);
        checked.log_warnings();
        let partition_counts: BTreeMap<String, i32> = checked
            .sources()
            .map(|(_, s)| (s.topic.clone(), partitions.get(&s.topic).copied().unwrap_or(1)))
            .collect();
        let mut engine = Engine::new(
            checked,
            functions,
            EngineOptions::new("test"),
            &partition_counts,
            RepartitionMode::Local,
        )?;
        engine.open_all()?;
        Ok(TestDriver {
            engine,
            partition_counts,
            offsets: HashMap::new(),
            written: HashMap::new(),
            wall_ms: 0,
        })
    }

    /// One record into partition 0.
    pub fn pipe(
        &mut self,
        topic: &str,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        timestamp: i64,
    ) -> Result<()> {
        self.pipe_batch(topic, 0, &[(key, value, timestamp)])
    }
    /// Several records of one partition at once, as a fetch brings them; then everything that comes
    /// of them.
    pub fn pipe_batch(&mut self, topic: &str, partition: i32, records: &[Piped<'_>]) -> Result<()> {
        self.pipe_with_headers(topic, partition, records, &[])
    }
    /// The same of records with headers: a list of them for each record; records beyond the lists
    /// have none.
    pub fn pipe_with_headers(
        &mut self,
        topic: &str,
        partition: i32,
        records: &[Piped<'_>],
        headers: &[&[Header<'_>]],
    ) -> Result<()> {
        self.check_source_topic(topic)?;
        let n = self.partition_counts[topic];
        if !(0..n).contains(&partition) {
            return Err(Error::new(
                Code::UNKNOWN_PARTITION,
                format!("{topic} has {n} partition(s), and no {partition}"),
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
        self.run_until_idle()
    }
    fn check_source_topic(&self, topic: &str) -> Result<()> {
        if self.partition_counts.contains_key(topic) {
            return Ok(());
        }
        let topics: Vec<&str> = self.partition_counts.keys().map(String::as_str).collect();
        let suggestion =
            nearest(topic, &topics).map(|n| format!("; did you mean {n}?")).unwrap_or_default();
        Err(Error::new(
            Code::UNKNOWN_TOPIC_OR_PART,
            format!("the plan does not read {topic}, but {}{suggestion}", topics.join(", ")),
        ))
    }
    fn run_until_idle(&mut self) -> Result<()> {
        self.engine.step(true, None)?;
        self.collect();
        Ok(())
    }
    fn collect(&mut self) {
        for b in self.engine.take_outputs() {
            let to = self.written.entry(b.topic.to_string()).or_default();
            to.extend((0..b.len()).map(|i| {
                let record = Record {
                    key: b.key(i).map(<[u8]>::to_vec),
                    value: b.value(i).map(<[u8]>::to_vec),
                    timestamp: b.times[i],
                };
                let headers = b.headers.iter().flat_map(|h| h.get(i));
                (
                    record,
                    headers.map(|(name, v)| (name.to_owned(), v.map(<[u8]>::to_vec))).collect(),
                )
            }));
        }
    }
    /// The wall clock goes on: timers, and inputs that count as idle.
    pub fn advance_wall(&mut self, ms: i64) -> Result<()> {
        self.wall_ms += ms.max(0);
        self.engine.tick(self.wall_ms)?;
        self.collect();
        Ok(())
    }
    /// Event time is at least `time`: what is closed by then goes out.
    pub fn advance_time(&mut self, time: i64) -> Result<()> {
        self.engine.advance(time)?;
        self.collect();
        Ok(())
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
    /// The next records that were written to a topic, at most so many. An error
    /// (UNKNOWN_TOPIC_OR_PART) for a misspelt name; other topics that the plan does not write are
    /// empty, with a warning.
    pub fn take(&mut self, topic: &str, max: usize) -> Result<Vec<Record>> {
        Ok(self.take_with_headers(topic, max)?.into_iter().map(|(r, _)| r).collect())
    }
    /// The same with their headers.
    pub fn take_with_headers(&mut self, topic: &str, max: usize) -> Result<Vec<Headed>> {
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
            format!("does not write {topic}, but {}", topics.join(", "))
        };
        let Some(suggestion) = nearest(topic, &topics) else {
            tracing::warn!("reading {topic} never returns a record: the plan {writes}");
            return Ok(Vec::new());
        };
        let text = format!("the plan {writes}; did you mean {suggestion}?");
        Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, text))
    }
    /// What a table of the plan holds.
    pub fn table(&mut self, node: usize) -> Result<Chunk> {
        self.engine.view(node)
    }
    /// Some rows of it, sorted by key.
    pub fn find(&mut self, node: usize, keys: &Keys) -> Result<Chunk> {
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
    /// What is in no answer, and why: rows that could not be read, were late or were skipped.
    pub fn told(&self) -> Told {
        self.engine.dropped_records()
    }
    /// Stops the program and starts it again from its changelogs, as after a crash right behind a
    /// commit. If the plan was edited, its state is migrated. The driver keeps no input, so an edit
    /// that needs history is an error; a store that is only added starts empty, with a warning.
    pub fn restart(&mut self, plan: &Plan, functions: Functions) -> Result<()> {
        let mut next = TestDriver::open(plan, functions, &self.partition_counts)?;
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
                    tracing::warn!("store {store} starts empty: {reason}");
                    continue;
                }
                StoreChange::Rebuild(reason) => {
                    return Err(Error::new(
                        Code::STATE,
                        format!(
                            "store {store} must be rebuilt from its input, because {reason}. A test \
                         driver keeps no input: create a new one and pipe the records again"
                        ),
                    ));
                }
            };
            let from = migration.map_or(store.as_str(), |m| m.from());
            let (old, new) = (self.tasks_of(from), next.tasks_of(store));
            if old.len() != new.len() {
                return Err(Error::new(
                    Code::STATE,
                    format!("store {store} has another number of partitions"),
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
                    entries = migration.convert(entries.into_iter().collect())?;
                }
                entries
                    .iter()
                    .try_for_each(|(k, v)| next.engine.restore(new, store, k, Some(v)))?;
            }
        }
        next.offsets = std::mem::take(&mut self.offsets);
        next.written = std::mem::take(&mut self.written);
        next.wall_ms = self.wall_ms;
        *self = next;
        Ok(())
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
