//! Counts and logs the dropped records, and stores those that are dead letters.
//!
//! The published counts are those of the last commit, so a record that is read again counts once.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::exactly_once::Transaction;
use super::siblings::SharedLetters;
use crate::run::dead_letters::{DeadLetterCounts, Entry, source_version};
use wellhead_base::Result;
use wellhead_streams_engine::dead_letters::total_dropped;
use wellhead_streams_engine::dropped::DroppedRecords;
use wellhead_streams_engine::engine::Engine;

/// The dropped records as of the last commit that was started, and the last that succeeded.
#[derive(Default)]
pub struct Drops {
    committing: DroppedRecords,
    committed: DroppedRecords,
    /// Those of global tables.
    at_start: u64,
    /// Those that have been logged.
    logged: DroppedRecords,
    stored: u64,
    cause: Option<String>,
    has_losses: bool,
    shared: SharedLetters,
}

impl Drops {
    /// Call it when the global tables are loaded.
    pub fn new(engine: &Engine) -> Drops {
        Drops { at_start: total_dropped(&engine.dropped_records()), ..Drops::default() }
    }

    /// Continues the counts of the previous deployment.
    pub fn inherit(&mut self, cx: &Context, active: &mut ActiveTasks) {
        self.logged = cx.status.dropped_records.lock().clone();
        active.engine.dropped_records_mut().merge(&self.logged);
        self.committed = active.engine.dropped_records();
    }

    /// Logs the totals, and leaves them for calls after the worker's end.
    pub fn close(&mut self, cx: &Context, active: &ActiveTasks) {
        self.log(cx, active, true);
        *cx.status.dropped_records.lock() = std::mem::take(&mut self.logged);
    }

    /// Leaves the committed counts for the next deployment.
    pub fn hand_over(self, cx: &Context) {
        cx.dead_letters.dropped.take();
        *cx.status.dropped_records.lock() = self.committed;
    }

    pub fn open(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        transaction: &Transaction,
    ) -> Result<()> {
        cx.dead_letters.open(cx.options.budget.clone())?;
        self.shared = SharedLetters::default();
        self.prepare_commit(cx, active, transaction)?;
        self.publish(cx);
        Ok(())
    }

    /// Call it when all output of a commit has been written.
    pub fn prepare_commit(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        transaction: &Transaction,
    ) -> Result<()> {
        write_dead_letters(cx, active, transaction)?;
        self.committing = active.engine.settled_drops();
        if !transaction.is_committing() {
            // Every start counts those of global tables again.
            let dropped = total_dropped(&self.committing).saturating_sub(self.at_start);
            cx.dead_letters.remember_losses(dropped, &mut |all| active.writer.send_all(all))?;
        }

        let store = cx.dead_letters.store()?;
        (self.cause, self.stored, self.has_losses) = (store.cause()?, store.len, store.has_losses);
        Ok(())
    }

    pub fn publish(&mut self, cx: &Context) {
        let Drops { committing, committed, at_start, stored, cause, has_losses, shared, .. } = self;
        committed.clone_from(committing);
        *cx.status.dead_letter_counts.lock() = DeadLetterCounts {
            dropped: total_dropped(committed).saturating_sub(*at_start),
            dropped_at_start: *at_start,
            stored: shared.count().or(Some(*stored)),
            cause: cause.clone(),
            has_losses: *has_losses,
        };
    }

    /// Takes back the counts of the records that will be fetched again.
    pub fn roll_back(&self, cx: &Context, active: &mut ActiveTasks, is_committed: bool) {
        cx.dead_letters.dropped.take();
        let report =
            if is_committed { active.engine.settled_drops() } else { self.committed.clone() };
        active.engine.reset_drops(report);
    }

    /// See [`SharedLetters::report_to_node`].
    pub fn report_to_node(&mut self, cx: &Context, active: &ActiveTasks) {
        self.shared.report_to_node(cx, active);
    }

    /// Logs the first dropped record of each kind, and the totals at the end. Records that the
    /// topology handles through a side output are not logged.
    pub fn log(&mut self, cx: &Context, active: &ActiveTasks, ends: bool) {
        let dropped = active.engine.dropped_records();
        for e in dropped
            .lost()
            .filter(|e| if ends { !self.logged.entries().contains(e) } else { !self.logged.has(e) })
        {
            let application = &cx.config.application;
            tracing::warn!(target: "wellhead_streams::run::worker::dropped", "{application}: {e}");
        }
        self.logged = dropped;
    }
}

pub fn write_dead_letters(
    cx: &Context,
    active: &mut ActiveTasks,
    transaction: &Transaction,
) -> Result<()> {
    let queue = &cx.dead_letters;
    active.engine.dropped_records_mut().merge(&queue.dropped.take());
    if transaction.is_committing() {
        return Ok(());
    }
    let rejected = active.engine.take_rejected();
    for (at, letter) in rejected.records {
        let Some(letter) = letter else { continue };
        let (id, version) = (at.to_string(), current_version(cx, active, &at.topic));
        let entry = Entry { id, letter: *letter, version, ..Entry::default() };
        queue.add(entry, &mut |records| active.writer.send_all(records))?;
    }
    for letter in rejected.rows {
        queue.add(Entry { letter, ..Entry::default() }, &mut |all| active.writer.send_all(all))?;
    }
    Ok(())
}

/// The version with which a source's dead letters can be replayed.
pub fn current_version(cx: &Context, active: &ActiveTasks, topic: &str) -> Option<String> {
    let (manifest, application) = (&active.topics.deployment().manifest, &cx.config.application);
    source_version(&cx.plan, manifest, application, topic, active.topics.ids().get(topic)?)
}
