//! State restoration (Kafka Streams' `StoreChangelogReader`): loads a matching snapshot, then
//! replays the changelog up to its committed offset.
//!
//! Records beyond that offset come from an unfinished commit. Their keys are returned, so that the
//! next commit overwrites them with the current values.

use super::fragments::{FragmentAssembler, entry_key};
use super::input::with_input_batch;
use super::manifest::{CommittedOffsets, FIRST_OFFSET, checkpoint};
use super::port::is_fatal;
use super::ranges::Connection;
use super::shutdown::stopped;
use super::snapshot;
use super::source_table::SourceTable;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, RecordSet, TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::advice::FrontEnd;
use wellhead_streams_engine::engine::{Checkpoint, Engine, EngineOptions, TaskId};
use wellhead_streams_engine::state::Store;
use wellhead_streams_plan::StoreSpec;

/// A restore fails after this time without any event from the consumer.
pub const STALL_TIMEOUT_MS: i64 = 60_000;

/// The commit metadata of a store's changelog.
pub fn store_checkpoint(engine: &mut Engine, task: TaskId, store: &str) -> Checkpoint {
    let time = engine.store_time(task, store);
    Checkpoint::default()
        .with("time", time)
        .with(Checkpoint::EMITTED, engine.emitted_results(task, store))
        .with("since", time.and(engine.store_retained_since(task, store)))
        .with("grace", time.and(engine.grace(store)).map(|(grace, _)| grace))
}

pub fn restore_error(
    application: &str,
    store: &str,
    changelog: &TopicPartition,
    cause: &Error,
    front_end: &FrontEnd,
) -> Error {
    // The changelog is not at fault if the state cannot spill.
    if matches!(cause.code, Code::FS | Code::CRIT_SYS_RESOURCE) {
        return cause.clone();
    }
    let text = format!(
        "the store {store} cannot be restored from {changelog}: {}. {}",
        cause.message(),
        front_end.start_over(&format!(
            "Run the topology that wrote it, delete that topic to rebuild the store, or run \
             `wellhead streams reset {application}`"
        ))
    );
    cause.reworded(text)
}

/// One store of one task, with its committed position.
#[derive(Clone)]
pub struct StoreToRestore {
    pub task: TaskId,
    pub spec: StoreSpec,
    /// The changelog: an internal topic, or a table's source.
    pub topic: Arc<str>,
    /// The changelog's committed offset, if any.
    pub committed: Option<i64>,
    pub time: Option<i64>,
    /// See `Store::retained_since`. None if an earlier release committed.
    pub since: Option<i64>,
    /// The task still has the committed state, so only the uncommitted tail is read.
    pub in_memory: bool,
    /// Set for a source table with a changelog. `locate` chooses between its two topics.
    pub table: Option<SourceTable>,
    /// Earlier records of the changelog are not part of the state.
    pub first_offset: i64,
    /// This process computed the state, so it does not depend on what the changelog still has.
    pub is_kept: bool,
}

impl StoreToRestore {
    /// The stores of these tasks, not located yet.
    pub fn all(
        engine: &Engine,
        options: &EngineOptions,
        tables: &[SourceTable],
        tasks: &mut dyn Iterator<Item = TaskId>,
    ) -> Vec<StoreToRestore> {
        let mut stores = Vec::new();
        for id in tasks {
            for spec in engine.stores(id) {
                let topic: Arc<str> = match &spec.source {
                    Some(s) => s.as_str().into(),
                    None => options.changelog_topic(&spec.name).into(),
                };
                stores.push(StoreToRestore {
                    task: id,
                    table: tables.iter().find(|t| t.store == spec.name).cloned(),
                    first_offset: 0,
                    is_kept: false,
                    spec,
                    topic,
                    committed: None,
                    time: None,
                    since: None,
                    in_memory: false,
                });
            }
        }
        stores
    }

    pub fn changelog(&self) -> TopicPartition {
        TopicPartition::new(self.topic.clone(), self.task.partition)
    }

    /// Sets the offset and the stream time to which the store is restored.
    pub fn locate(&mut self, engine: &Engine, committed: &CommittedOffsets) {
        if let Some(table) = &self.table {
            let is_logged = table.is_logged(committed, self.task.partition);
            self.topic = if is_logged { &table.changelog } else { &table.source }.clone();
            self.spec.source = (!is_logged).then(|| table.source.to_string());
        }
        let commit = committed.get(&self.changelog()).filter(|o| o.offset >= 0);
        let checkpoint = commit.map_or_default(checkpoint);
        // When the grace period changes, closed windows stay closed and open ones open.
        // Earlier releases recorded none, and added nothing for upstream operators.
        let shift = engine.grace(&self.spec.name).map_or(0, |(grace, held)| {
            checkpoint.get("grace").map_or(held, |old| grace.saturating_sub(old))
        });
        self.committed = commit.map(|o| o.offset);
        self.time = checkpoint.get("time").map(|time| time.saturating_add(shift));
        self.since = checkpoint.get("since");
        self.first_offset =
            checkpoint.get(FIRST_OFFSET).filter(|_| self.spec.source.is_none()).unwrap_or(0);
    }

    pub fn restore_time(&self, engine: &mut Engine) -> Result<()> {
        self.time.map_or(Ok(()), |t| engine.set_time(self.task, &self.spec.name, t, self.since))
    }
}

#[derive(Debug, Default)]
pub struct RestoreOutcome {
    pub from_snapshot: u64,
    pub from_changelog: u64,
    /// Where each changelog ends now.
    pub ends: Vec<(Arc<str>, i32, i64)>,
    /// Keys of stores that an unfinished commit wrote.
    pub repair: Vec<(TaskId, String, Vec<u8>)>,
    /// Changelogs in which such a key may have replaced its committed value, and those of source
    /// tables that have lost records.
    pub compacted: Vec<TopicPartitionOffset>,
    /// A changelog has lost committed records.
    pub is_trimmed: bool,
}

pub struct StateRestorer<'a> {
    pub connection: Connection<'a>,
    pub application: &'a str,
    pub state_dir: Option<&'a Path>,
    /// Topic ids, as text.
    pub topic_ids: &'a BTreeMap<String, String>,
}

/// The read position in one changelog partition.
struct ChangelogProgress {
    store: usize,
    next: i64,
    /// Records below this offset are restored.
    committed: i64,
    /// Records from `committed` up to this offset need repair.
    end: i64,
}

impl StateRestorer<'_> {
    pub fn run(&self, engine: &mut Engine, stores: &[StoreToRestore]) -> Result<RestoreOutcome> {
        let mut outcome = RestoreOutcome::default();
        if stores.is_empty() {
            return Ok(outcome);
        }

        let tps: Vec<TopicPartition> = stores.iter().map(StoreToRestore::changelog).collect();
        let starts = self.connection.cluster.list_offsets(&tps, OffsetSpec::Earliest, false)?;
        let ends = self.connection.cluster.list_offsets(&tps, OffsetSpec::Latest, false)?;
        let mut reading: BTreeMap<TopicPartition, ChangelogProgress> = BTreeMap::new();
        let mut from_prefix = Vec::new();
        for (i, w) in stores.iter().enumerate() {
            let (start, end) = (starts[i], ends[i]);
            let is_source = w.spec.source.is_some();
            let committed = w.committed.unwrap_or(0).min(end);
            w.restore_time(engine)?;
            let trimmed = start > w.first_offset && committed > 0 && w.spec.retention_ms.is_none();
            let has_lost_records =
                !is_source && !w.in_memory && (trimmed || w.committed > Some(end));
            if has_lost_records && w.table.is_some() {
                outcome.compacted.extend(w.committed.map(|offset| tps[i].at(offset)));
            } else if has_lost_records {
                outcome.is_trimmed = true;
                tracing::warn!(
                    "{} has lost records, so the store {} may be incomplete. It is rebuilt when \
                     one process runs alone, if its sources have their history",
                    tps[i],
                    w.spec.name
                );
            }

            let start = start.max(w.first_offset);
            let mut from = start;
            if w.in_memory {
                from = committed;
            } else if let Some(dir) = self.state_dir
                && let Some(offset) = self.load_snapshot(
                    engine,
                    w,
                    dir,
                    start,
                    committed,
                    &mut outcome.from_snapshot,
                )?
            {
                from = offset;
            }
            if !w.is_kept && (w.in_memory || from < committed) {
                from_prefix.push((w, start..end, committed));
            }

            // The uncommitted records of a table's source will be read as input.
            let end = if is_source { committed } else { end };
            if !is_source {
                outcome.ends.push((w.topic.clone(), w.task.partition, end));
            }
            if from < end {
                reading.insert(
                    tps[i].clone(),
                    ChangelogProgress { store: i, next: from, committed, end },
                );
            }
        }

        if !reading.is_empty() {
            self.read_changelogs(engine, stores, reading, &mut outcome)?;
        }
        for (w, extent, committed) in from_prefix {
            if outcome
                .repair
                .iter()
                .any(|(task, store, _)| (task, store) == (&w.task, &w.spec.name))
                && !self.connection.is_prefix_intact(&w.changelog(), extent, committed, true)?
            {
                outcome.compacted.push(w.changelog().at(committed));
            }
        }
        Ok(outcome)
    }

    /// Loads the store's snapshot if it matches. Returns the changelog offset to continue from.
    pub fn load_snapshot(
        &self,
        engine: &mut Engine,
        w: &StoreToRestore,
        dir: &Path,
        start: i64,
        committed: i64,
        count: &mut u64,
    ) -> Result<Option<i64>> {
        let path = snapshot::path(dir, self.application, &w.spec.name, w.task.partition);
        let mut s = match snapshot::read(&path) {
            Ok(Some(s)) => s,
            Ok(None) => return Ok(None),
            Err(e) => {
                tracing::warn!("{}; restoring from the changelog", e.message());
                return Ok(None);
            }
        };

        let id = self.topic_ids.get(&*w.topic);
        let fits = s.header.topic == *w.topic
            && Some(&s.header.topic_id) == id
            && s.header.partition == w.task.partition;
        if !fits
            || s.header.offset > committed
            || s.header.offset < start
            || w.first_offset > 0 && s.header.offset == w.first_offset
        {
            tracing::info!(
                "{}: the snapshot does not match the committed state; restoring from the changelog",
                path.display()
            );
            return Ok(None);
        }

        let age_ms =
            self.connection.clock.wall_ms().saturating_sub(s.header.current_ms.unwrap_or(0));
        #[cfg(test)]
        let age_ms = if super::planted::Bug::SnapshotsNeverAge.is_planted() { 0 } else { age_ms };
        if s.header.offset < committed
            && !self.connection.cleanup_policy(&w.topic)?.keeps_tombstones(age_ms)
        {
            tracing::info!(
                "{}: later tombstones may have expired; restoring from the changelog",
                path.display()
            );
            return Ok(None);
        }

        let store = engine.store(w.task, &w.spec.name)?;
        match s.entries(|k, v| store.apply(k, Some(v))) {
            Ok(n) => {
                *count += n;
                Ok(Some(s.header.offset))
            }
            Err(e) => {
                // Discard the partial load: it may contain keys that the changelog no longer has.
                tracing::warn!("{}: {}; restoring from the changelog", path.display(), e.message());
                store.reset_to((store.time(), store.retained_since()));
                Ok(None)
            }
        }
    }

    fn read_changelogs(
        &self,
        engine: &mut Engine,
        stores: &[StoreToRestore],
        mut reading: BTreeMap<TopicPartition, ChangelogProgress>,
        outcome: &mut RestoreOutcome,
    ) -> Result<()> {
        let consumer = self.connection.cluster.standalone_consumer()?;
        let offsets: Vec<TopicPartitionOffset> =
            reading.iter().map(|(tp, r)| tp.at(r.next)).collect();
        consumer.assign(&offsets)?;
        let mut repair: BTreeSet<(TaskId, String, Vec<u8>)> = BTreeSet::new();
        let mut assemblers: BTreeMap<usize, FragmentAssembler> = BTreeMap::new();
        let failed = |w: &StoreToRestore, e: Error| {
            restore_error(
                self.application,
                &w.spec.name,
                &w.changelog(),
                &e,
                &self.connection.cluster.front_end(),
            )
        };

        let mut last_progress_ms = self.connection.clock.mono_ms();
        while !reading.is_empty() {
            // An interrupted restore loses nothing.
            if self.connection.shutdown.is_requested() {
                return Err(stopped());
            }
            let events = consumer.poll(100_000, Duration::from_millis(200))?;
            if events.is_empty()
                && self.connection.clock.mono_ms() - last_progress_ms > STALL_TIMEOUT_MS
            {
                return Err(Error::new(
                    Code::TIMED_OUT,
                    format!(
                        "state restore timed out: no records from {} changelog partition(s) \
                         for a minute. If a transaction blocks them, `wellhead txn list` shows it",
                        reading.len()
                    ),
                ));
            }

            for e in events {
                last_progress_ms = self.connection.clock.mono_ms();
                match e {
                    Event::Records(set) => {
                        let tp = TopicPartition::new(set.topic.clone(), set.partition);
                        let Some(r) = reading.get_mut(&tp) else { continue };
                        let w = &stores[r.store];
                        let below = |end: i64| set.offsets().partition_point(|o| *o < end);
                        let committed = below(r.committed);
                        if w.spec.source.is_some() {
                            with_input_batch(&set, committed, |input| {
                                engine.restore_source(&w.topic, w.task.partition, input)
                            })?;
                            outcome.from_changelog += committed as u64;
                        } else {
                            let store = engine.store(w.task, &w.spec.name)?;
                            let assembler = assemblers.entry(r.store).or_default();
                            outcome.from_changelog +=
                                replay(&set.slice(0..committed), assembler, store)
                                    .map_err(|e| failed(w, e))?;
                            for key in set.slice(committed..below(r.end)).keys().flatten() {
                                repair.insert((
                                    w.task,
                                    w.spec.name.clone(),
                                    entry_key(key).to_vec(),
                                ));
                            }
                        }
                        r.next = r.next.max(set.last_offset() + 1);
                        if r.next >= r.end {
                            reading.remove(&tp);
                            consumer.incremental_unassign(&[tp])?;
                        }
                    }
                    // Compaction or aborted transactions may have removed the last records before
                    // `end`. But an open transaction also causes this event, and committed records
                    // may follow it (KAFKA-10167).
                    Event::PartitionEof { topic, partition, offset } => {
                        let tp = TopicPartition::new(topic, partition);
                        if reading.get(&tp).is_some_and(|r| offset >= r.end) {
                            reading.remove(&tp);
                        }
                    }
                    Event::Error(e) if is_fatal(&e) => return Err(e),
                    Event::Error(e) => tracing::warn!("while restoring state: {}", e.message()),
                    _ => {}
                }
            }
        }

        for (i, assembler) in assemblers {
            assembler.finish().map_err(|e| failed(&stores[i], e))?;
        }
        outcome.repair = repair.into_iter().collect();
        consumer.close()
    }
}

/// Applies committed changelog records to a store. Returns the number of records with a key.
pub fn replay(
    records: &RecordSet,
    assembler: &mut FragmentAssembler,
    store: &mut dyn Store,
) -> Result<u64> {
    let mut count = 0;
    for (key, value) in records.keys().zip(records.values()) {
        let Some(key) = key else { continue };
        assembler.push(key, value, |value| store.apply(key, value))?;
        count += 1;
    }
    Ok(count)
}
