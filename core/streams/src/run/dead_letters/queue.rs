//! Checks every record for a sink, and diverts those that cannot be written.
//!
//! A rejected row of a table is deleted from the sink, so that its old value does not stay. Its
//! letter is removed by the next record with that key, so that a replay cannot bring it back.

use super::limits::LimitCache;
use super::store::{Entry, LetterStore, state_version};
use super::{Produce, copies};
use crate::run::port::Cluster;
use crate::run::ranges::Connection;
use crate::run::settings::{DeadLetterSettings, Settings};
use crate::run::shutdown::ShutdownSignal;
use crate::run::{Config, table_sinks, topics};
use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_base::env::Clock;
use wellhead_client::ProducerRecord;
use wellhead_streams_engine::dead_letters::{
    DeadLetter, RecordPosition, SinkRules, TopicLimits, count_unwritable, digest,
};
use wellhead_streams_engine::dropped::DroppedRecords;
use wellhead_streams_engine::state::sorted::SortedStore;
use wellhead_streams_engine::state::spill::MemoryBudget;
use wellhead_streams_plan::Checked;

/// No record is rejected on older limits, which may have been raised.
const LIMITS_AGE_MS: i64 = 1_000;
/// Begins the id of a row that has neither an input record nor a sink. No topic name has a colon.
pub const ROW_ID_PREFIX: &str = "row:";

/// The counts as of the last commit.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct DeadLetterCounts {
    /// The dropped records since the start that a restart does not count again.
    pub dropped: u64,
    /// Those of global tables, which every start reads.
    pub dropped_at_start: u64,
    /// The dead letters that are stored. None before they are loaded.
    pub stored: Option<u64>,
    /// The record and the cause of one of them.
    pub cause: Option<String>,
    /// The state lacks more than those letters. See `Supervision::remembers_losses`.
    pub has_losses: bool,
}

/// All writers of a worker share it.
pub struct DeadLetterQueue {
    cluster: Rc<dyn Cluster>,
    clock: Arc<dyn Clock>,
    shutdown: ShutdownSignal,
    config: Config,
    pub settings: DeadLetterSettings,
    sinks: BTreeMap<String, SinkRules>,
    /// See `table_sinks::definitions`.
    definitions: BTreeMap<String, String>,
    pub limits: RefCell<LimitCache>,
    store: RefCell<Option<LetterStore>>,
    budget: RefCell<Option<Arc<MemoryBudget>>>,
    /// See `copies`. The first letter loads them.
    copies: RefCell<Option<SortedStore>>,
    sequence: Cell<u64>,
    /// The worker moves it into the engine's report.
    pub dropped: RefCell<DroppedRecords>,
}

impl DeadLetterQueue {
    pub fn new(
        cluster: Rc<dyn Cluster>,
        clock: Arc<dyn Clock>,
        shutdown: ShutdownSignal,
        plan: &Checked,
        config: &Config,
        settings: &Settings,
    ) -> Rc<DeadLetterQueue> {
        Rc::new(DeadLetterQueue {
            cluster,
            clock,
            shutdown,
            config: config.clone(),
            settings: settings.dead_letters.clone(),
            sinks: SinkRules::by_topic(plan),
            definitions: table_sinks::definitions(plan, false),
            limits: RefCell::new(LimitCache::new(config, settings.sink_configs.clone())),
            store: RefCell::default(),
            budget: RefCell::default(),
            copies: RefCell::default(),
            sequence: Cell::default(),
            dropped: RefCell::default(),
        })
    }

    pub fn connection(&self) -> Connection<'_> {
        Connection { cluster: &*self.cluster, clock: &self.clock, shutdown: &self.shutdown }
    }

    /// Forgets what may not have been committed.
    pub fn invalidate(&self) {
        self.store.take();
    }

    /// The next use loads the letters again, under this budget.
    pub fn reload(&self, budget: Option<Arc<MemoryBudget>>) {
        self.budget.replace(budget);
        self.copies.take();
        self.invalidate();
    }

    /// Loads the limits, and the letters of the tasks' previous owners.
    pub fn open(&self, budget: Option<Arc<MemoryBudget>>) -> Result<()> {
        self.reload(budget);
        self.sinks.keys().try_for_each(|topic| self.limits_of(topic, 0).map(drop))?;
        self.store().map(drop)
    }

    /// Creates `dead.letter.topic`, so that consumers can subscribe to it.
    pub fn create_topic(&self) -> Result<()> {
        let Some(name) = &self.settings.topic else { return Ok(()) };
        if topics::existing_among(&*self.cluster, std::iter::once(name))?.is_empty() {
            topics::create(&*self.cluster, &[topics::sink_topic(&self.config, name, 1, false)])?;
        }
        Ok(())
    }

    pub fn store(&self) -> Result<RefMut<'_, LetterStore>> {
        let mut store = self.store.borrow_mut();
        if store.is_none() {
            let (replay, budget) = (&self.settings.replay, self.budget.borrow());
            *store =
                Some(LetterStore::load(self.connection(), &self.config, replay, budget.as_ref())?);
        }
        Ok(RefMut::map(store, |store| store.as_mut().expect("it was just loaded")))
    }

    fn limits_of(&self, topic: &str, age_ms: i64) -> Result<TopicLimits> {
        self.limits.borrow_mut().get(self.connection(), topic, age_ms)
    }

    /// What a letter of this sink must have to be replayed. An edit of a table changes it.
    pub fn sink_version(&self, topic: &str) -> Option<String> {
        let versioned = |table: &String| format!("{table} {}", state_version(&self.config));
        self.sinks.get(topic).map(|_| self.definitions.get(topic).map_or(String::new(), versioned))
    }

    /// Produces or diverts records of one topic. `origin` finds the input record of each.
    pub fn route(
        &self,
        records: &[ProducerRecord<'_>],
        origin: &dyn Fn(usize) -> Option<RecordPosition>,
        out: &mut Produce<'_>,
    ) -> Result<()> {
        let topic = records[0].topic;
        let Some(rules) = self.sinks.get(topic) else { return out(records) };
        let (mut limits, now_ms) = (self.limits_of(topic, i64::MAX)?, self.clock.wall_ms());
        if !limits.surely_accepts(records, now_ms) {
            limits = self.limits_of(topic, LIMITS_AGE_MS)?;
        } else if self.store()?.len == 0 || !rules.is_table && !limits.is_compacted {
            return out(records);
        }
        for (i, record) in records.iter().enumerate() {
            let is_upsert = rules.is_table || limits.is_compacted && record.key.is_some();
            let row_id =
                is_upsert.then(|| format!("{topic}/{}", digest(record.key.unwrap_or_default())));
            match (self.try_write(*record, out)?, row_id) {
                (Some(letter), id) => self.divert(record, letter.at(origin(i)), id, out)?,
                (None, Some(id)) => self.store()?.remove(&id, out)?,
                (None, None) => {}
            }
        }
        Ok(())
    }

    /// Produces a record, or returns its dead letter.
    pub fn try_write(
        &self,
        mut record: ProducerRecord<'_>,
        out: &mut Produce<'_>,
    ) -> Result<Option<DeadLetter>> {
        let (limits, now_ms) = (self.limits_of(record.topic, i64::MAX)?, self.clock.wall_ms());
        let rules = self.sinks.get(record.topic).copied().unwrap_or_default();
        if rules.is_single_row && limits.is_compacted {
            record.key.get_or_insert_default();
        }
        let is_deletion = record.value.is_none() && (rules.is_table || limits.is_compacted);
        if rules.clamps_timestamps || is_deletion {
            record.timestamp_ms = limits.clamp(record.timestamp_ms, now_ms);
        }
        match limits.reject(&record, now_ms) {
            None => out(&[record]).map(|()| None),
            letter => Ok(letter),
        }
    }

    fn divert(
        &self,
        record: &ProducerRecord<'_>,
        letter: DeadLetter,
        row_id: Option<String>,
        out: &mut Produce<'_>,
    ) -> Result<()> {
        if record.value.is_none() && DeadLetter::is_placeholder(record.key) {
            // The sink cannot have the key that is to be deleted.
            return row_id.map_or(Ok(()), |id| self.store()?.remove(&id, out));
        }
        let deletes = row_id.is_some();
        if self.sinks[record.topic].is_strict {
            letter.check_skipped(&self.settings.skipped, deletes)?;
        }
        count_unwritable(&mut self.dropped.borrow_mut(), &letter);
        let (id, version) = (row_id.unwrap_or_default(), self.sink_version(record.topic));
        self.add(
            Entry { id, letter, version, partition: record.partition, ..Entry::default() },
            out,
        )?;
        // The headers may be what is too large. If the key is, the row cannot be changed at all.
        let tombstone = ProducerRecord { value: None, ..*record };
        if deletes && self.try_write(tombstone, out)?.is_some() {
            self.try_write(ProducerRecord { headers: &[], ..tombstone }, out)?;
        }
        Ok(())
    }

    /// Stores a new letter, and copies it to `dead.letter.topic`. An empty id becomes a unique one.
    pub fn add(&self, mut entry: Entry, out: &mut Produce<'_>) -> Result<()> {
        if entry.id.is_empty() {
            let sequence = self.sequence.replace(self.sequence.get() + 1);
            let content = digest(&entry.letter.to_json());
            let prefix = if entry.letter.sink.is_none() { ROW_ID_PREFIX } else { "" };
            entry.id = format!("{prefix}{}-{sequence}-{content}", self.clock.wall_ms());
        }
        if let Some(topic) = &self.settings.topic
            && !self.was_copied(topic, &entry.letter)?
        {
            if !self.copy(topic, &entry.id, &entry.letter, out)? {
                self.copy(topic, &entry.id, &entry.letter.truncated(), out)?;
            } else if entry.letter.sink.is_none() {
                // A replay reads the source.
                entry.letter = entry.letter.truncated();
            }
        }
        self.store()?.put(self.connection(), entry, out)
    }

    /// Marks the state as incomplete if the letters do not account for `dropped` records. The mark
    /// is committed with the output, so it outlasts restarts and moves.
    pub fn remember_losses(&self, dropped: u64, out: &mut Produce<'_>) -> Result<()> {
        if !self.cluster.supervision().is_some_and(|node| node.remembers_losses) {
            return Ok(());
        }
        let mut store = self.store()?;
        if dropped > store.len && !store.has_losses {
            store.mark_losses(self.connection(), out)?;
        }
        Ok(())
    }

    fn was_copied(&self, topic: &String, letter: &DeadLetter) -> Result<bool> {
        let is_refill = self.cluster.supervision().is_some_and(|node| node.is_refill);
        let Some(fingerprint) = letter.fingerprint().filter(|_| is_refill) else {
            return Ok(false);
        };
        let mut loaded = self.copies.borrow_mut();
        let copies = match &mut *loaded {
            Some(copies) => copies,
            none => {
                none.insert(copies::load(self.connection(), topic, self.budget.borrow().as_ref())?)
            }
        };
        Ok(copies.get(fingerprint.as_bytes())?.is_some())
    }

    /// Returns false if the topic does not accept the letter.
    fn copy(
        &self,
        topic: &str,
        id: &str,
        letter: &DeadLetter,
        out: &mut Produce<'_>,
    ) -> Result<bool> {
        let (is_compacted, json) =
            (self.limits_of(topic, LIMITS_AGE_MS)?.is_compacted, letter.to_json());
        let mut is_written = false;
        letter.with_record(&mut |record| {
            let key = record.key.or(is_compacted.then_some(id.as_bytes()));
            let timestamp_ms = self.clock.wall_ms();
            let copy = ProducerRecord { topic, key, value: Some(&json), timestamp_ms, ..record };
            self.try_write(copy, out).map(|rejected| is_written = rejected.is_none())
        })?;
        Ok(is_written)
    }
}
