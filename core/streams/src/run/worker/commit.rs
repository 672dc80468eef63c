//! The commit protocol, which keeps outputs, changelogs and input offsets consistent.

use super::{Worker, WorkerState};
use crate::run::change_batch::ChangeBatch;
use crate::run::commit_log::{CommitRecord, HISTORY_LOST};
use crate::run::fragments::entry_key;
use crate::run::manifest::{CommittedOffsets, FIRST_OFFSET, GENERATION};
use crate::run::restore::store_checkpoint;
use crate::run::shutdown::{COMMIT_GRACE, unanswered};
use crate::run::source_table::SYNCED;
use crate::run::transactions::is_group_error;
use crate::run::{sink_ownership, snapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::{Checkpoint, TaskId};

/// How often one commit overwrites a zombie's changelog records before it yields to the group.
const REPAIR_ROUNDS_MAX: usize = 3;
/// Other processes see repartitioned rows only after a commit, so it comes this soon.
const EXCHANGE_COMMIT_MS: i64 = 100;

/// Spilled state has no size limit, so the next snapshot is delayed by this multiple of the time
/// that the last one took.
const SNAPSHOT_BACKOFF_FACTOR: i64 = 20;

/// The last commit, and the snapshot and purge that follow one.
#[derive(Default)]
pub struct CommitState {
    /// The last commit that succeeded.
    pub last: CommittedOffsets,
    /// The wall clock when `last` was known to be the latest.
    pub current_ms: i64,
    /// The successful commit at the last revocation, if any. A task that is reassigned here keeps
    /// its in-memory state unless another member has committed for it.
    pub at_revoke: Option<CommittedOffsets>,
    pub committed_ms: i64,
    snapshot_ms: i64,
    purged_ms: i64,
    /// The offsets up to which repartition topics were purged.
    purged: BTreeMap<TopicPartition, i64>,
}

impl CommitState {
    pub fn new(now: i64) -> CommitState {
        CommitState { committed_ms: now, snapshot_ms: now, purged_ms: now, ..Default::default() }
    }
}

impl Worker {
    pub(super) fn commit_if_due(&mut self, r: &mut WorkerState) -> Result<()> {
        self.check_published(r);
        let is_full = self.pacer.room_bytes() == Some(0);
        if is_full {
            r.dirty = true;
            self.poll_commit(r, true)?;
        }
        if r.transaction.is_committing() {
            return Ok(());
        }
        let now = self.clock.mono_ms();
        let since = now - r.commits.committed_ms;
        if self.config.state_dir.is_some()
            && now - r.commits.snapshot_ms >= self.config.snapshot_interval_ms
            && r.dirty
        {
            self.log_dropped_records(r, false);
            self.commit_and_snapshot(r)?;
        } else if is_full
            || r.dirty && since >= self.config.commit_interval_ms
            || (since >= EXCHANGE_COMMIT_MS || r.engine.has_full_sender())
                && r.engine.has_pending_markers()
        {
            self.log_dropped_records(r, false);
            self.start_commit(r)?;
        }
        Ok(())
    }

    /// Commits and waits for the result. Returns the reason if the group rejected the commit or
    /// the transaction failed; processing then resumes from the previous commit.
    pub(super) fn commit(&mut self, r: &mut WorkerState) -> Result<Option<Error>> {
        self.poll_commit(r, true)?;
        let rejected = self.start_commit(r)?;
        self.poll_commit(r, true)?;
        r.writer.await_markers();
        r.dirty |= r.writer.failure().is_some();
        Ok(rejected.or_else(|| r.writer.failure().cloned()))
    }

    /// Flushes outputs and changelogs, then commits the offsets: a transaction in the background,
    /// otherwise at once.
    fn start_commit(&mut self, r: &mut WorkerState) -> Result<Option<Error>> {
        if r.writer.failure().is_some() {
            return Ok(None);
        }
        r.commits.committed_ms = self.clock.mono_ms();
        let due =
            std::mem::take(&mut r.dirty) || !r.repair.is_empty() || r.engine.has_pending_markers();
        if !due || r.assigned.is_empty() {
            return Ok(None);
        }
        let transactional = r.writer.is_transactional();
        // If the commit fails, no snapshot is written.
        r.commits.current_ms = self.clock.wall_ms();
        if transactional {
            // The exchange's markers become visible together with their rows.
            r.engine.prepare_commit();
            r.engine.finish_commit();
        }
        self.write_all(r)?;
        self.commit_dead_letters(r)?;
        self.repair(r)?;
        self.serve_queries_until(r, |r, wait| r.writer.try_flush(wait));
        r.writer.flush()?;
        if r.writer.failure().is_none() {
            self.pacer.on_flush(self.clock.mono_ms() - r.commits.committed_ms);
        }
        // A zombie process may have written to these changelogs. Overwrite its keys.
        for round in 1.. {
            let foreign = r.writer.take_foreign();
            if foreign.is_empty() || r.writer.failure().is_some() {
                break;
            }
            self.foreign_keys(r, &foreign)?;
            if round > REPAIR_ROUNDS_MAX {
                // One of the two writers is about to be fenced. The next commit repairs the
                // remaining keys.
                r.dirty = true;
                return Ok(Some(Error::new(
                    Code::REBALANCE_IN_PROGRESS,
                    "not committed: another process still writes the same state",
                )));
            }
            self.repair(r)?;
            r.writer.flush()?;
        }
        if transactional {
            let offsets = self.offsets_to_commit(r);
            // The commit flushes it in the background.
            let mut record = self.commit_record(r, &offsets);
            self.commits.borrow_mut().write(&mut r.writer, &mut record)?;
            return Self::start_transaction_commit(r, offsets, record).map(|()| None);
        }
        r.engine.prepare_commit();
        let offsets = self.offsets_to_commit(r);
        if offsets.is_empty() {
            return Ok(None);
        }
        let outcome = r.consumer.start_commit(&offsets).and_then(|commit| {
            self.serve_queries_until(r, |_, wait| commit.finishes_within(wait));
            commit.join(&self.status.shutdown, COMMIT_GRACE).unwrap_or_else(|| Err(unanswered()))
        });
        let error = match outcome {
            Ok(rows) => rows.into_iter().find_map(|o| o.error),
            Err(e) => Some(e),
        };
        match error {
            None => {
                // Before the markers, with which other processes build on this commit.
                let record = self.commit_record(r, &offsets);
                self.commits.borrow_mut().append(&mut r.writer, record)?;
                r.engine.finish_commit();
                r.engine.take_outputs().iter().try_for_each(|markers| r.writer.write(markers))?;
                self.record_commit(r, offsets);
                Ok(None)
            }
            // The group has rebalanced. The next owner reprocesses the uncommitted input, and the
            // coming revocation drops the local state.
            Some(e) if is_group_error(&e) => {
                tracing::warn!(
                    "{}: not committed, the group is rebalancing: {}",
                    self.config.application,
                    e.message()
                );
                r.dirty = true;
                Ok(Some(Error::new(
                    e.code,
                    format!("not committed, the group is rebalancing: {}", e.message()),
                )))
            }
            Some(e) => Err(Error::new(e.code, format!("the commit failed: {}", e.message()))),
        }
    }

    fn commit_record(&self, r: &mut WorkerState, offsets: &[TopicPartitionOffset]) -> CommitRecord {
        let mut record =
            self.commits.borrow().new_record(offsets, &r.topic_ids, &r.audit.sinks.positions);
        record.progress = self.publish_progress(r);
        for (tp, end) in r.writer.output_ends() {
            record.outputs.entry(tp.topic.to_string()).or_default().insert(tp.partition, end);
        }
        record
    }

    pub(super) fn record_commit(&self, r: &mut WorkerState, offsets: Vec<TopicPartitionOffset>) {
        r.metrics.commits += 1;
        self.publish_drops(r);
        self.settings.dead_letters.skipped.oversized.iter().for_each(|records| records.trim());
        r.writer.sequence.next = r.writer.sequence.next.saturating_add(1);
        self.purge(r, &offsets);
        r.commits.last = offsets.into_iter().map(|o| (o.tp(), o)).collect();
    }

    /// Hands the outputs and the changes of state to the writer.
    fn write_all(&self, r: &mut WorkerState) -> Result<()> {
        while let Some(b) = r.engine.next_output() {
            r.writer.write(&b)?;
        }
        let (options, writer, mut written) = (&self.options, &mut r.writer, Ok(()));
        let (mut store, mut task, mut batch) = (String::new(), None, ChangeBatch::default());
        let mut write = |id: TaskId, name: &str, key: &[u8], value: Option<&[u8]>| {
            if store != name || task != Some(id) {
                batch.flush(writer)?;
                (store, task) = (name.to_owned(), Some(id));
                batch = ChangeBatch::new(options.changelog_topic(name), id.partition);
                // The first change is written twice: see `Connection::is_prefix_intact`.
                if !writer.is_transactional() {
                    batch.write(writer, key, value)?;
                }
            }
            batch.write(writer, key, value)
        };
        r.engine.drain(&mut |id, spec, key, value| {
            if written.is_ok() {
                written = write(id, &spec.name, key, value);
            }
        });
        written.and_then(|()| batch.flush(&mut r.writer)).and_then(|()| r.engine.check_state())
    }

    /// The input positions and changelog end offsets, with their metadata.
    fn offsets_to_commit(&self, r: &mut WorkerState) -> Vec<TopicPartitionOffset> {
        let position = |r: &WorkerState,
                        tp: &TopicPartition,
                        offset,
                        own: Checkpoint,
                        sinks: bool| {
            let own = own.with(GENERATION, r.deployment.generation);
            let stamped =
                self.commits.borrow().stamp(own, r.writer.sequence, r.topic_ids.get(&*tp.topic));
            sink_ownership::offset_with_metadata(
                tp,
                offset,
                &stamped,
                r.sink_ids.as_deref().filter(|_| sinks),
            )
        };
        let mut offsets = Vec::new();
        for input in r.input_offsets() {
            let (tp, offset) = (input.tp(), input.offset);
            let checkpoint = r
                .engine
                .checkpoint(&tp.topic, tp.partition, offset)
                .with(FIRST_OFFSET, r.input.first_offsets.get(&tp).copied())
                .with(SYNCED, r.input_synced_ms(&tp))
                .with(HISTORY_LOST, r.input.lost_histories.contains(&tp).then_some(1));
            offsets.push(position(r, &tp, offset, checkpoint, true));
        }
        for id in r.engine.tasks().collect::<Vec<_>>() {
            for store in r.engine.stores(id) {
                let tp =
                    TopicPartition::new(self.options.changelog_topic(&store.name), id.partition);
                let checkpoint = store_checkpoint(&mut r.engine, id, &store.name);
                let checkpoint = match store.retention_ms {
                    Some(_) => self.with_event_time_lag(r, &tp, checkpoint),
                    None => r.table_checkpoint(&tp, checkpoint),
                };
                offsets.extend(
                    r.writer.end_offset(&tp).map(|end| position(r, &tp, end, checkpoint, false)),
                );
            }
        }
        offsets
    }

    /// Deletes committed records from repartition topics, which have unlimited retention. A later
    /// commit retries failures.
    fn purge(&self, r: &mut WorkerState, committed: &[TopicPartitionOffset]) {
        let now = self.clock.mono_ms();
        if r.repartition_topics.is_empty()
            || now - r.commits.purged_ms < self.config.purge_interval_ms
        {
            return;
        }
        r.commits.purged_ms = now;
        let repartitions = committed.iter().filter(|o| r.repartition_topics.contains(&*o.topic));
        let before: Vec<TopicPartitionOffset> = repartitions
            .filter(|o| r.commits.purged.get(&o.tp()).copied().unwrap_or(0) < o.offset)
            .map(|o| o.tp().at(o.offset))
            .collect();
        if before.is_empty() {
            return;
        }
        match self.cluster.delete_records(&before) {
            Ok(done) => {
                for (requested, done) in before.iter().zip(done) {
                    match done.error {
                        None => drop(r.commits.purged.insert(requested.tp(), requested.offset)),
                        Some(e) => tracing::warn!(
                            "cannot purge repartition topic {} [{}]: {}",
                            requested.topic,
                            requested.partition,
                            e.message()
                        ),
                    }
                }
            }
            Err(e) => tracing::warn!("cannot purge repartition topics: {}", e.message()),
        }
    }

    /// Rewrites the keys that need repair with their current values.
    fn repair(&self, r: &mut WorkerState) -> Result<()> {
        let mut by_store: BTreeMap<(TaskId, String), BTreeSet<Vec<u8>>> = BTreeMap::new();
        for (task, store, key) in r.repair.drain(..) {
            by_store.entry((task, store)).or_default().insert(key);
        }
        for ((task, store), mut keys) in by_store {
            let topic = self.options.changelog_topic(&store);
            let mut found: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
            r.engine.scan(task, &store, &mut |k, v| {
                if keys.remove(k) {
                    found.push((k.to_vec(), v.to_vec()));
                }
            })?;
            for (k, v) in found {
                r.writer.write_change(&topic, task.partition, &k, Some(&v))?;
            }
            for k in keys {
                r.writer.write_change(&topic, task.partition, &k, None)?;
            }
        }
        Ok(())
    }

    fn foreign_keys(
        &self,
        r: &mut WorkerState,
        foreign: &[(Arc<str>, i32, i64, i64)],
    ) -> Result<()> {
        for (topic, partition, from, to) in foreign {
            let Some((task, store)) = self.store_of(r, topic, *partition) else { continue };
            // The range may lie behind an open transaction, even that of this process.
            let mut reader = self.connection().reader(self.cluster.uncommitted_consumer()?);
            reader.assign([(TopicPartition::new(topic.clone(), *partition), *from..*to)].into())?;
            let known = r.repair.len();
            while !reader.is_finished() {
                if self.status.shutdown.is_requested() {
                    reader.set_stall_timeout(COMMIT_GRACE);
                }
                for set in reader.poll(10_000)? {
                    let keys = set.keys().flatten().map(|key| entry_key(key).to_vec());
                    r.repair.extend(keys.map(|key| (task, store.clone(), key)));
                }
            }

            // Otherwise the range held only transaction markers.
            if r.repair.len() > known {
                tracing::warn!(
                    "{topic} [{partition}]: another process wrote offsets {from} to {to}; \
                     rewriting their keys"
                );
            }
        }
        Ok(())
    }
    fn store_of(&self, r: &WorkerState, topic: &str, partition: i32) -> Option<(TaskId, String)> {
        r.engine.tasks().filter(|t| t.partition == partition).find_map(|t| {
            let s = r
                .engine
                .stores(t)
                .into_iter()
                .find(|s| self.options.changelog_topic(&s.name) == topic)?;
            Some((t, s.name))
        })
    }

    /// A snapshot holds committed state only, so that it stays valid after any crash.
    pub(super) fn commit_and_snapshot(&mut self, r: &mut WorkerState) -> Result<()> {
        #[cfg(test)]
        if self.snapshot_before_commit {
            self.poll_commit(r, true)?;
            self.start_commit(r)?;
            self.write_snapshots(r);
            return self.commit(r).map(drop);
        }
        self.commit(r)?;
        self.write_snapshots(r);
        Ok(())
    }

    /// Writes one snapshot per store.
    fn write_snapshots(&self, r: &mut WorkerState) {
        r.commits.snapshot_ms = self.clock.mono_ms();
        let Some(dir) = &self.config.state_dir else { return };
        if r.dirty || r.assigned.is_empty() {
            // The last commit or the restore failed, so memory does not hold the committed state.
            return;
        }
        let tasks: Vec<TaskId> = r.engine.tasks().collect();
        for id in tasks {
            for spec in r.engine.stores(id).into_iter().filter(|s| s.source.is_none()) {
                let topic = self.options.changelog_topic(&spec.name);
                // Not the changelog's end, which markers and aborted records move past the commit.
                let committed =
                    r.commits.last.get(&TopicPartition::new(topic.as_str(), id.partition));
                let Some(offset) = committed.map(|o| o.offset.max(0)) else { continue };
                let header = snapshot::Header {
                    topic_id: r.topic_ids.get(&topic).cloned().unwrap_or_default(),
                    topic,
                    partition: id.partition,
                    offset,
                    time: r.engine.store_time(id, &spec.name),
                    current_ms: Some(r.commits.current_ms),
                };
                let path = snapshot::path(dir, &self.config.application, &spec.name, id.partition);
                let guard = self.cluster.supervision().map(|node| &*node.disk);
                let written = snapshot::write(&path, &header, |each| {
                    snapshot::scan_admitted(guard, each, &mut |each| {
                        r.engine.scan(id, &spec.name, each)
                    })
                });
                // Not fatal: the changelog has the state.
                if let Err(e) = written {
                    tracing::warn!("cannot write a snapshot of {}: {}", spec.name, e.message());
                }
            }
        }
        if self.options.budget.as_ref().is_some_and(|budget| budget.has_spilled()) {
            r.commits.snapshot_ms +=
                (self.clock.mono_ms() - r.commits.snapshot_ms) * SNAPSHOT_BACKOFF_FACTOR;
        }
    }
}
