//! Decodes fetched records, and queues their rows or applies them to a global table.

use super::event_time::NEVER;
use super::inbox::{QueueId, QueueItem};
use super::queued_rows::max_time;
use super::task::record_unreadable;
use super::{DecodedBatch, Engine, InputBatch, TaskId};
use crate::dropped::DropReason;
use crate::ops::{self, Materialize, NO_KEY, SkippedRows};
use crate::plan::{Kind, NodeKind};
use crate::state::Store;
use wellhead_base::Result;

impl Engine {
    /// Queues records of one partition for `run`. `now_ms` is the wall clock.
    pub fn feed(
        &mut self,
        topic: &str,
        partition: i32,
        input: &InputBatch<'_>,
        now_ms: i64,
    ) -> Result<()> {
        let _limits = self.shared.apply_limits();
        let node = self.node_of(topic)?;
        if self.shared.plan.nodes[node].shape == Kind::Global {
            return self.feed_global(node, topic, partition, input);
        }
        let id = self.shared.task_of(node, partition);
        self.now_ms = now_ms;
        let fed = if self.shared.repartitions.contains_key(&node) {
            self.receive(id, node, input)
        } else {
            let bound = self.outlier_bound(node);
            let batch = self.task(id)?.decode(node, topic, input, bound)?;
            self.queue_decoded(id, node, topic, batch, input)
        };
        self.update_run_queues(id);
        fed
    }

    /// Like `feed`, for a result of `decode_ahead`. Returns false if the records must go to `feed`
    /// instead: which timestamps are outliers depends on the batches before.
    /// `input` needs no keys or values.
    pub fn feed_decoded(
        &mut self,
        topic: &str,
        partition: i32,
        batch: DecodedBatch,
        input: &InputBatch<'_>,
        now_ms: i64,
    ) -> Result<bool> {
        self.now_ms = now_ms;
        let node = self.node_of(topic)?;
        if self.outlier_bound(node).is_some_and(|bound| bound.may_reject(batch.max_record_time)) {
            return Ok(false);
        }
        let id = self.shared.task_of(node, partition);
        self.queue_decoded(id, node, topic, batch, input)?;
        self.update_run_queues(id);
        Ok(true)
    }

    fn queue_decoded(
        &mut self,
        id: TaskId,
        node: usize,
        topic: &str,
        mut batch: DecodedBatch,
        input: &InputBatch<'_>,
    ) -> Result<()> {
        let batch_max = batch.max_row_time();
        let unskewed = self.skew_tolerance_ms(node).and_then(|tolerance_ms| {
            self.note_skewed_rows((id, node), (&batch.rows, batch_max), input, tolerance_ms)
        });
        let batch_max = unskewed.as_deref().map_or(batch_max, max_time);
        let times = unskewed.as_deref().unwrap_or(&batch.rows.times);
        if let Some(source) = self.sources.get_mut(&node).filter(|source| source.is_derived()) {
            source.measure_skew(&batch.rows, input, self.now_ms);
        }
        self.observe_batch((id, node), &batch, times, batch_max);
        self.note_stream_records(node, &batch.rows, input);
        self.audit_backlog(id, node, &batch.rows.times, input.offsets);
        self.audit_table_records(id, node, &batch.rows, input.offsets);
        if !self.shared.replays {
            self.preview_rows(node, &batch.rows)?;
        }
        batch.rows = self.with_positions(node, batch.rows, input);
        let undeferred = self.undeferred_stamp(node);
        let (shared, now_ms) = (self.shared.clone(), self.now_ms);
        let (timing, timed) = (&shared.timing, &shared.timing.nodes[node]);
        let clocks = timing.clocks.iter().filter(|(_, clock)| clock.sources.contains(&node));
        let latest = self.clocks[timed.clock].latest.max(batch_max);
        let (future, stamp) = (self.future_bound(node), self.stamps.next(now_ms));
        if !batch.dead_letters.is_empty() && !shared.readers[node][1].is_empty() {
            self.side_outputs.push((id, node, batch.dead_letters.clone()));
        }
        let task = self.task(id)?;
        let source = task.sources.entry(node).or_default();
        source.fed_ms = Some(now_ms);
        let read_at = batch.last_offset.map_or(stamp, |last| source.known_since(last, stamp));
        let prefiltered = batch.prefiltered.take();
        let rows = task.accept_decoded(&shared, node, topic, batch);
        let prefiltered = prefiltered.map(|(rows, dropped)| {
            task.dropped_records.merge(&dropped);
            rows
        });
        for rows in prefiltered.map_or_else(|| task.prefilter(&shared, node, rows), Ok)? {
            let item = QueueItem::new(Some(rows), task.watermark(timed.domain), read_at);
            let deferred = &mut task.sources.entry(node).or_default().deferred;
            if read_at <= undeferred && deferred.is_empty() {
                task.inbox.queue(QueueId::new(timing, node, id.partition)).push(item);
            } else {
                deferred.push_back(item);
            }
        }
        if timing.probed[id.subtopology] {
            self.stamps.observe(read_at, NEVER);
        }
        self.clocks[timed.clock].latest = latest;
        clocks.for_each(|(clock, _)| self.clocks[*clock].active_ms = now_ms);
        if future.is_some_and(|bound| bound.exceeded_by(latest)) && self.in_future.insert(node) {
            tracing::warn!(
                target: "wellhead_streams::engine::feed",
                "{topic} has the timestamp {latest}, which is {} in the future. Check the \
                 producer's clock and the time unit",
                crate::dropped::format_duration(latest.saturating_sub(now_ms))
            );
        }
        Ok(())
    }

    fn feed_global(
        &mut self,
        node: usize,
        topic: &str,
        partition: i32,
        input: &InputBatch<'_>,
    ) -> Result<()> {
        let reader = self.global_readers.get_mut(&node).expect("global sources have a reader");
        let read = reader.read(topic, partition, input)?;
        if !read.dead_letters.is_empty() {
            record_unreadable(
                &mut self.dropped_records,
                topic,
                &read.dead_letters,
                DropReason::Unreadable,
            );
        }
        let rows = self.with_positions(node, read.rows, input);
        let materialized = self.shared.readers[node][0]
            .iter()
            .map(|(n, _)| *n)
            .find(|n| matches!(self.shared.plan.nodes[*n].kind, NodeKind::Materialize));
        let materialized = materialized.expect("a global source is materialized");
        let table =
            self.globals.entry(materialized).or_insert_with(|| self.shared.new_store(topic));
        let mut skipped = SkippedRows::default();
        Materialize::new(materialized, &self.shared.plan.nodes[materialized].schema)
            .with_versions(self.shared.key_versions(materialized, 0))
            .apply(table, &rows, usize::MAX, &mut skipped)?;
        ops::record_dropped(
            &mut self.dropped_records,
            DropReason::Skipped,
            (&rows, skipped),
            topic,
            || NO_KEY.to_owned(),
        );
        // A global table has no changelog: it is restored from its source topic.
        table.drain(&mut |_, _| {});
        Ok(())
    }
}
