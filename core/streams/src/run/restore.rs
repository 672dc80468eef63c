//! State comes back: the newest snapshot that fits, then the changelog up to what was committed.
//! What lies behind that was written by a program that ended before its commit; the keys it names
//! are given back, to be written again with what they have now.

use super::ending::{Ending, stopped};
use super::fragments::{Assembler, entry_key};
use super::input::input_of;
use super::port::{Cluster, ends};
use super::snapshot;
use crate::engine::{Checkpoint, Engine, TaskId};
use crate::plan::StoreSpec;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, TopicPartition, TopicPartitionOffset};

/// The longest that a restore hears nothing from the broker.
const SILENCE_MS: i64 = 60_000;

/// What is committed with the offset of a store's changelog.
pub fn store_checkpoint(engine: &mut Engine, task: TaskId, store: &str) -> Checkpoint {
    let time = engine.store_time(task, store);
    Checkpoint::default()
        .with("time", time)
        .with("since", time.and(engine.store_since(task, store)))
        .with("grace", time.and(engine.grace(store)).map(|(grace, _)| grace))
}

pub fn unrestorable(
    application: &str,
    store: &str,
    changelog: &TopicPartition,
    cause: &Error,
) -> Error {
    let text = format!(
        "the store {store} cannot be restored from {changelog}: {}. Run the program that wrote it, \
         delete that topic to rebuild the store, or run `wellhead streams reset {application}`",
        cause.message()
    );
    Error::new(cause.code, text)
}

/// One store to bring back.
pub struct Wanted {
    pub task: TaskId,
    pub spec: StoreSpec,
    /// The changelog: an internal topic, or a table's source.
    pub topic: Arc<str>,
    /// What was committed for it; None: nothing ever was.
    pub committed: Option<i64>,
    pub time: Option<i64>,
    /// From where on it has closed windows; None: an earlier release committed.
    pub since: Option<i64>,
    /// The task still has what was committed: only what lies behind it is looked at.
    pub kept: bool,
}

impl Wanted {
    pub fn changelog(&self) -> TopicPartition {
        TopicPartition::new(self.topic.clone(), self.task.partition)
    }
}

#[derive(Debug, Default)]
pub struct Restored {
    pub from_snapshot: u64,
    pub from_changelog: u64,
    /// Where each changelog ends now.
    pub ends: Vec<(Arc<str>, i32, i64)>,
    /// Keys of stores that an unfinished commit wrote.
    pub repair: Vec<(TaskId, String, Vec<u8>)>,
}

pub struct Restore<'a> {
    pub cluster: &'a dyn Cluster,
    pub clock: &'a dyn Clock,
    pub application: &'a str,
    pub state_dir: Option<&'a Path>,
    /// Topic ids, as text.
    pub topic_ids: &'a BTreeMap<String, String>,
    /// What an unfinished commit left is looked for, to be written again.
    pub mends: bool,
    pub ending: &'a Ending,
}

/// What is still to be read of one changelog.
struct Reading {
    wanted: usize,
    next: i64,
    /// Up to here its records are state ...
    committed: i64,
    /// ... and up to here they are to be put right.
    end: i64,
}

impl Restore<'_> {
    pub fn run(&self, engine: &mut Engine, wanted: &[Wanted]) -> Result<Restored> {
        let mut done = Restored::default();
        if wanted.is_empty() {
            return Ok(done);
        }
        let tps: Vec<TopicPartition> = wanted.iter().map(Wanted::changelog).collect();
        let starts = self.cluster.offsets(&tps, OffsetSpec::Earliest, false)?;
        let ends = self.cluster.offsets(&tps, OffsetSpec::Latest, false)?;
        let mut reading: BTreeMap<TopicPartition, Reading> = BTreeMap::new();
        for (i, w) in wanted.iter().enumerate() {
            let (start, end) = (starts[i], ends[i]);
            let is_source = w.spec.source.is_some();
            let committed = w.committed.unwrap_or(0).min(end);
            if let Some(t) = w.time {
                engine.set_time(w.task, &w.spec.name, t, w.since)?;
            }
            let trimmed = start > 0 && committed > 0 && w.spec.retention_ms.is_none();
            if !is_source && !w.kept && self.mends && (trimmed || w.committed > Some(end)) {
                tracing::warn!(
                    "{} has lost records, so the store {} may be incomplete. Stop the program and \
                     delete that topic to rebuild the store from its sources",
                    tps[i],
                    w.spec.name
                );
            }
            let mut from = start;
            if w.kept {
                from = committed;
            } else if let Some(dir) = self.state_dir
                && let Some(offset) =
                    self.load(engine, w, dir, start, committed, &mut done.from_snapshot)
            {
                from = offset;
            }
            // A table's source is its own changelog: what is not committed will be read as input.
            let end = if is_source || !self.mends { committed } else { end };
            if !is_source {
                done.ends.push((w.topic.clone(), w.task.partition, end));
            }
            if from < end {
                reading.insert(tps[i].clone(), Reading { wanted: i, next: from, committed, end });
            }
        }
        if !reading.is_empty() {
            self.read(engine, wanted, reading, &mut done)?;
        }
        Ok(done)
    }

    /// Loads the store's snapshot where it fits; gives the changelog's offset to go on at.
    fn load(
        &self,
        engine: &mut Engine,
        w: &Wanted,
        dir: &Path,
        start: i64,
        committed: i64,
        count: &mut u64,
    ) -> Option<i64> {
        let path = snapshot::path(dir, self.application, &w.spec.name, w.task.partition);
        let s = match snapshot::read(&path) {
            Ok(s) => s?,
            Err(e) => {
                tracing::warn!("{}; the state comes from its changelog", e.message());
                return None;
            }
        };
        let id = self.topic_ids.get(&*w.topic);
        let fits = s.header.topic == *w.topic
            && Some(&s.header.topic_id) == id
            && s.header.partition == w.task.partition;
        if !fits || s.header.offset > committed || s.header.offset < start {
            tracing::info!(
                "{}: a snapshot of another state; the changelog is read",
                path.display()
            );
            return None;
        }
        match s.entries(|k, v| engine.restore(w.task, &w.spec.name, k, Some(v))) {
            Ok(n) => {
                *count += n;
                Some(s.header.offset)
            }
            Err(e) => {
                // Entries that were put in already are written over by the changelog, but one that
                // is gone there would stay.
                tracing::warn!(
                    "{}: {}; the state comes from its changelog",
                    path.display(),
                    e.message()
                );
                engine.clear_store(w.task, &w.spec.name);
                None
            }
        }
    }

    fn read(
        &self,
        engine: &mut Engine,
        wanted: &[Wanted],
        mut reading: BTreeMap<TopicPartition, Reading>,
        done: &mut Restored,
    ) -> Result<()> {
        let consumer = self.cluster.reader()?;
        let places: Vec<TopicPartitionOffset> =
            reading.iter().map(|(tp, r)| tp.at(r.next)).collect();
        consumer.assign(&places)?;
        let mut repair: BTreeSet<(TaskId, String, Vec<u8>)> = BTreeSet::new();
        let mut assemblers: BTreeMap<usize, Assembler> = BTreeMap::new();
        let failed =
            |w: &Wanted, e: Error| unrestorable(self.application, &w.spec.name, &w.changelog(), &e);
        let mut heard = self.clock.mono_ms();
        while !reading.is_empty() {
            // All that is read here is committed, and will be read again.
            if self.ending.asked() {
                return Err(stopped());
            }
            let events = consumer.poll(100_000, Duration::from_millis(200))?;
            if events.is_empty() && self.clock.mono_ms() - heard > SILENCE_MS {
                return Err(Error::new(
                    Code::TIMED_OUT,
                    format!(
                        "state does not come back: nothing was heard of {} changelog(s) for a \
                         minute",
                        reading.len()
                    ),
                ));
            }
            for e in events {
                heard = self.clock.mono_ms();
                match e {
                    Event::Records(set) => {
                        let tp = TopicPartition::new(set.topic.clone(), set.partition);
                        let Some(r) = reading.get_mut(&tp) else { continue };
                        let w = &wanted[r.wanted];
                        if w.spec.source.is_some() {
                            let below = set.iter().take_while(|x| x.offset < r.committed).count();
                            input_of(&set, below, |input| {
                                engine.restore_source(&w.topic, w.task.partition, input)
                            })?;
                            done.from_changelog += below as u64;
                        } else {
                            let assembler = assemblers.entry(r.wanted).or_default();
                            for x in set.iter().filter(|x| x.offset < r.end) {
                                let Some(key) = x.key else { continue };
                                if x.offset < r.committed {
                                    assembler
                                        .push(key, x.value, |value| {
                                            engine.restore(w.task, &w.spec.name, key, value)
                                        })
                                        .map_err(|e| failed(w, e))?;
                                    done.from_changelog += 1;
                                } else {
                                    repair.insert((
                                        w.task,
                                        w.spec.name.clone(),
                                        entry_key(key).to_vec(),
                                    ));
                                }
                            }
                        }
                        r.next = r.next.max(set.last_offset() + 1);
                        if r.next >= r.end {
                            reading.remove(&tp);
                            consumer.incremental_unassign(&[tp])?;
                        }
                    }
                    // The end comes before `end` where compaction or aborted transactions took the
                    // last records away.
                    Event::PartitionEof { topic, partition, .. } => {
                        reading.remove(&TopicPartition::new(topic, partition));
                    }
                    Event::Error(e) if ends(&e) => return Err(e),
                    Event::Error(e) => tracing::warn!("while state comes back: {}", e.message()),
                    _ => {}
                }
            }
        }
        for (i, assembler) in assemblers {
            assembler.finish().map_err(|e| failed(&wanted[i], e))?;
        }
        done.repair = repair.into_iter().collect();
        consumer.close()
    }
}
