//! What a batch of source records does to event time, up to the moment at which it is queued.

use super::EventTime;
use super::future_timestamps::FutureBound;
use super::hold::NEVER;
use crate::dropped::format_duration;
use crate::engine::inbox::{QueueId, QueueItem};
use crate::engine::queued_rows::{QueuedRows, max_time};
use crate::engine::task::Task;
use crate::engine::task_set::TaskSet;
use crate::engine::{DecodedBatch, InputBatch, TaskId};
use crate::plan::Kind;
use wellhead_base::Result;

/// A batch between `observe_records` and `enqueue`.
pub(crate) struct ObservedBatch {
    source: usize,
    /// It excludes skewed rows.
    max_time: i64,
    read_at: i64,
}

impl EventTime {
    /// The earliest event time of a source that would make a row of the present late. None if no
    /// operator drops its late rows.
    pub(super) fn present_deadline(&self, source: usize) -> Option<i64> {
        let clocks = self.shared.timing.clocks.values().filter(|c| c.sources.contains(&source));
        clocks.flat_map(|c| &c.drops_late_rows).map(|l| l.deadline(self.now_ms)).min()
    }

    fn future_bound(&self, source: usize) -> Option<FutureBound> {
        let skewed_time = self.sources[&source].skewed_time.unwrap_or(NEVER);
        Some(FutureBound {
            now_ms: self.now_ms,
            ahead_ms: self.shared.timestamp_ahead_ms?,
            deadline: self.present_deadline(source).unwrap_or(NEVER),
            latest: self.maxima.clocks[self.shared.timing.nodes[source].clock]
                .latest
                .max(skewed_time),
        })
    }

    /// The bound of a source whose future timestamps would make other rows late.
    pub fn outlier_bound(&self, source: usize) -> Option<FutureBound> {
        let is_stream = self.shared.plan.nodes[source].shape == Kind::Stream;
        self.future_bound(source).filter(|bound| is_stream && bound.deadline != NEVER)
    }

    /// Notes the event times of a decoded batch. The result goes to `enqueue`.
    pub fn observe_records(
        &mut self,
        tasks: &mut TaskSet,
        (id, node): (TaskId, usize),
        batch: &DecodedBatch,
        input: &InputBatch<'_>,
    ) -> Result<ObservedBatch> {
        let batch_max = batch.max_row_time();
        let unskewed = self.skew_tolerance_ms(node).and_then(|tolerance_ms| {
            self.note_skewed_rows(tasks, (id, node), (&batch.rows, batch_max), input, tolerance_ms)
        });
        let batch_max = unskewed.as_deref().map_or(batch_max, max_time);
        let times = unskewed.as_deref().unwrap_or(&batch.rows.times);
        if let Some(source) = self.sources.get_mut(&node).filter(|source| source.is_derived()) {
            source.measure_skew(&batch.rows, input, self.now_ms);
        }
        self.observe_batch(tasks, (id, node), batch, times, batch_max);

        self.note_stream_records(tasks, node, &batch.rows, input);
        self.audit_backlog(tasks, id, node, &batch.rows.times, input.offsets);
        self.audit_table_records(tasks, id, node, &batch.rows, input.offsets);
        if !self.shared.replays {
            self.preview_rows(node, &batch.rows)?;
        }

        let stamp = self.stamps.next(self.now_ms);
        let partition = tasks.assigned(id)?.time.sources.entry(node).or_default();
        partition.fed_ms = Some(self.now_ms);
        let read_at = batch.last_offset.map_or(stamp, |last| partition.known_since(last, stamp));
        Ok(ObservedBatch { source: node, max_time: batch_max, read_at })
    }

    /// Queues the rows of a batch that have passed its pushed-down filters.
    pub fn enqueue(&mut self, task: &mut Task, batch: ObservedBatch, passed: Vec<QueuedRows>) {
        let ObservedBatch { source, max_time, read_at } = batch;
        let (timing, undeferred) = (&self.shared.timing, self.undeferred_stamp(source));
        let watermark = task.watermark(timing.nodes[source].domain);
        for rows in passed {
            let item = QueueItem::new(Some(rows), watermark, read_at);
            let deferred = &mut task.time.sources.entry(source).or_default().deferred;
            if read_at <= undeferred && deferred.is_empty() {
                task.inbox.queue(QueueId::new(timing, source, task.id.partition)).push(item);
            } else {
                deferred.push_back(item);
            }
        }

        if timing.probed[task.id.subtopology] {
            self.stamps.observe(read_at, NEVER);
        }
        self.advance_clocks(source, max_time);
    }

    fn advance_clocks(&mut self, source: usize, time: i64) {
        let timing = &self.shared.timing;
        let clock = &mut self.maxima.clocks[timing.nodes[source].clock];
        let latest = clock.latest.max(time);
        clock.latest = latest;
        for (id, _) in timing.clocks.iter().filter(|(_, clock)| clock.sources.contains(&source)) {
            self.maxima.clocks[*id].active_ms = self.now_ms;
        }

        let is_future = self.future_bound(source).is_some_and(|bound| bound.exceeded_by(latest));
        if is_future && self.in_future.insert(source) {
            tracing::warn!(
                target: "wellhead_streams::engine::feed",
                "{} has the timestamp {latest}, which is {} in the future. Check the producer's \
                 clock and the time unit",
                self.shared.topic_by_node[&source],
                format_duration(latest.saturating_sub(self.now_ms))
            );
        }
    }
}
