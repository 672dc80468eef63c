//! Event time at the topics between applications: what the engine learns from the writers of its
//! sources, and what it promises to the readers of its sinks. `run::upstream` carries both.

use super::EventTime;
use super::clock_skew::record_timestamp;
use super::disorder::ColumnDisorder;
use super::hold::{NEVER, NO_HOLD};
use super::hold_plan::{TimeInputs, output_watermark};
use super::join_audit::JoinedTable;
use super::progress::IDLE_AFTER_MS;
use super::timing::op;
use crate::chunk::Chunk;
use crate::engine::InputBatch;
use crate::engine::task_set::TaskSet;
use crate::plan::{Checked, Kind, NodeOp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The skew of a source is the least of this period and the one before.
const SKEW_PERIOD_MS: i64 = 60_000;

/// How far the applications that write a source topic have got.
#[derive(Clone, Copy)]
pub struct WriterProgress {
    /// No unprocessed row has an earlier event time, unless it was out of order at its origin.
    pub watermark: i64,
    /// Event time has reached this, even if no row shows it.
    pub announced: i64,
    /// The results of all input that they had at this stamp are processed.
    pub complete: i64,
    /// They may replace several changes of a key by the last one.
    pub coalesces: bool,
    /// How many of them are known.
    pub count: i64,
    /// See `SinkWatermark::disorder_ms`.
    pub disorder_ms: i64,
}

impl Default for WriterProgress {
    /// Of a topic without such writers.
    fn default() -> WriterProgress {
        WriterProgress {
            watermark: NO_HOLD,
            announced: NEVER,
            complete: NO_HOLD,
            coalesces: false,
            count: 0,
            disorder_ms: 0,
        }
    }
}

/// What the engine needs from the writers of a source topic.
pub struct SourceDemand {
    /// By partition: the offset of the first unprocessed record.
    pub processed: BTreeMap<i32, i64>,
    /// The watermark at which nothing would be held back.
    pub watermark: i64,
    /// The least event time minus record timestamp of recent rows. None before the first row.
    pub skew_ms: Option<i64>,
    /// Table rows wait for `WriterProgress::complete` to reach this stamp.
    pub complete: i64,
    /// The topic has just ended a silence, so its other writers may resume too.
    pub is_resuming: bool,
}

/// A promise to the readers of a sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkWatermark {
    /// Later records have no earlier timestamp, unless they were out of order at their origin.
    pub time: i64,
    /// An input is not idle.
    pub live: bool,
    /// Rows near `time` may follow without further input.
    pub buffered: bool,
    /// Readers may advance to `time`. Otherwise it only holds them back.
    pub exact: bool,
    /// The most by which a row has trailed the partition in which it entered the chain.
    #[serde(default)]
    pub disorder_ms: i64,
}

/// The state of a source across its partitions.
pub(super) struct SourceState {
    pub writers: WriterProgress,
    /// The most writers that it has had. The claims of one that is dropped are deleted with it.
    pub writers_max: i64,
    pub joined: Option<JoinedTable>,
    /// The lowest event time of the rows that it had at the assignment, if SQL joins a table.
    pub backlog_min_time: Option<i64>,
    /// See `SinkWatermark::disorder_ms`.
    pub disorder_ms: i64,
    pub max_time: i64,
    /// The event time that `idle_after` has reached.
    pub idle_time: i64,
    /// See `clock_skew`: the greatest time of the skewed rows, until the hold has reached it.
    pub skewed_time: Option<i64>,
    pub skew_hold: i64,
    /// When it last had a live record, and when it last ended a silence.
    pub live_ms: Option<i64>,
    pub resumed_ms: Option<i64>,
    /// Like `live_ms`, for the records of other processes.
    pub peer_live_ms: Option<i64>,
    /// Of a global table, by partition.
    pub next_offsets: BTreeMap<i32, i64>,
    pub column_disorder: ColumnDisorder,
    skews_ms: [Option<i64>; 2],
    skew_period: i64,
}

impl SourceState {
    pub fn all(plan: &Checked) -> BTreeMap<usize, SourceState> {
        plan.sources()
            .map(|(at, s)| (at, SourceState::new(s.time.is_some(), JoinedTable::new(plan, at))))
            .collect()
    }

    /// Forgets what depends on the assigned partitions.
    pub fn reset(&mut self) {
        (self.writers, self.max_time, self.live_ms) = (WriterProgress::default(), NEVER, None);
        (self.idle_time, self.backlog_min_time) = (NEVER, None);
        self.joined.iter_mut().for_each(|table| table.compacted_until = None);
    }

    fn new(has_time_column: bool, joined: Option<JoinedTable>) -> SourceState {
        SourceState {
            writers: WriterProgress::default(),
            writers_max: 0,
            joined,
            backlog_min_time: None,
            disorder_ms: 0,
            max_time: NEVER,
            idle_time: NEVER,
            skewed_time: None,
            skew_hold: NO_HOLD,
            live_ms: None,
            resumed_ms: None,
            peer_live_ms: None,
            next_offsets: BTreeMap::new(),
            skews_ms: [(!has_time_column).then_some(0); 2],
            skew_period: 0,
            column_disorder: ColumnDisorder::default(),
        }
    }

    pub fn is_derived(&self) -> bool {
        self.writers.complete != NO_HOLD
    }

    /// See `SourceDemand::skew_ms`.
    pub fn skew_ms(&self) -> Option<i64> {
        self.skews_ms.into_iter().flatten().min()
    }

    /// The committed skew counts until the next row.
    pub fn restore_skew(&mut self, skew_ms: Option<i64>) {
        self.skews_ms[1] = self.skews_ms[1].into_iter().chain(skew_ms).min();
    }

    /// Writers promise record timestamps, but the source may take its time from another column.
    pub fn measure_skew(&mut self, rows: &Chunk, input: &InputBatch<'_>, now_ms: i64) {
        let widen = |(min, max): (i64, i64), skew: i64| (min.min(skew), max.max(skew));
        let empty = (i64::MAX, i64::MIN);
        let (skew_ms, max_ms) = if !rows.is_empty() && rows.times[..] == *input.times {
            (0, 0)
        } else if rows.len() == input.len() {
            let pairs = rows.times.iter().zip(input.times);
            pairs.map(|(time, of)| time.saturating_sub(*of)).fold(empty, widen)
        } else {
            let skew =
                |i: usize| Some(rows.times[i].saturating_sub(record_timestamp(rows, i, input)?));
            (0..rows.len()).filter_map(skew).fold(empty, widen)
        };
        if skew_ms > max_ms {
            return;
        }
        self.column_disorder.add_skews(skew_ms, max_ms);
        if std::mem::replace(&mut self.skew_period, now_ms / SKEW_PERIOD_MS) != self.skew_period {
            self.skews_ms = [None, self.skews_ms[0]];
        }
        self.skews_ms[0] = Some(skew_ms.min(self.skews_ms[0].unwrap_or(skew_ms)));
    }
}

impl EventTime {
    pub fn source_demand(&self, tasks: &TaskSet, topic: &str, now_ms: i64) -> SourceDemand {
        let (node, mut processed) =
            (self.shared.node_by_topic[topic], self.next_offsets(tasks, topic));
        for (partition, offset) in &mut processed {
            *offset = self.first_waiting(tasks, topic, *partition).unwrap_or(*offset);
        }
        let source = &self.sources[&node];
        SourceDemand {
            processed,
            watermark: self.awaited_time(tasks, node),
            skew_ms: source.skew_ms(),
            complete: self.last_deferred_stamp(tasks, node),
            is_resuming: source.resumed_ms.is_some_and(|at| (now_ms - at).abs() < IDLE_AFTER_MS),
        }
    }

    /// By partition of this process: the offset at which a source is read next.
    pub fn next_offsets(&self, tasks: &TaskSet, topic: &str) -> BTreeMap<i32, i64> {
        let node = self.shared.node_by_topic[topic];
        let mut offsets = self.sources[&node].next_offsets.clone();
        if self.shared.plan.nodes[node].shape != Kind::Global {
            for (id, task) in tasks.range(self.shared.tasks_of(node)) {
                offsets.extend(task.time.sources.get(&node).map(|p| (id.partition, p.next_offset)));
            }
        }
        offsets
    }

    /// The greatest event time of the operators and sinks that a source can hold back.
    pub(super) fn awaited_time(&self, tasks: &TaskSet, source: usize) -> i64 {
        let nodes = self.shared.holds.operators.iter().chain(&self.shared.holds.sinks);
        let fed = nodes.filter(|(_, inputs)| inputs.all_sources().any(|s| s == source));
        let times = fed.map(|(node, inputs)| match self.unheld_time(tasks, *node, inputs) {
            time @ 0.. if inputs.table_sources.contains(&source) => time.saturating_add(1),
            time => time,
        });
        times.fold(NEVER, i64::max)
    }

    /// The event time that a node would have without holds.
    fn unheld_time(&self, tasks: &TaskSet, node: usize, inputs: &TimeInputs) -> i64 {
        let selected = tasks.range(self.shared.tasks_of(node));
        let deferred = selected.filter_map(|(_, task)| task.time.holds.get(&node)?.deferred);
        let of_source = |source: &usize| {
            let timing = &self.shared.timing.nodes[*source];
            let of_clock =
                if timing.timed { self.maxima.clocks[timing.clock].latest } else { NEVER };
            let SourceState { max_time, idle_time, .. } = self.sources[source];
            max_time.max(idle_time).max(of_clock).max(self.maxima.watermarks[timing.domain])
        };
        let time = inputs.sources.iter().map(of_source).chain(deferred).fold(NEVER, i64::max);
        inputs
            .sources
            .iter()
            .filter_map(|source| self.unskewed_time(tasks, *source))
            .fold(time, i64::min)
    }

    /// Takes effect in the next step.
    pub fn set_writer_progress(&mut self, topic: &str, progress: WriterProgress) {
        let node = self.shared.node_by_topic[topic];
        let source = self.sources.get_mut(&node).expect("the topic is a source");
        source.writers_max = source.writers_max.max(progress.count);
        source.disorder_ms = source.disorder_ms.max(progress.disorder_ms);
        let announced = progress.announced.max(source.writers.announced);
        source.writers = WriterProgress { announced, ..progress };
        source.max_time = source.max_time.max(announced);
        let clock = &mut self.maxima.clocks[self.shared.timing.nodes[node].clock];
        if progress.announced > clock.latest {
            (clock.latest, clock.active_ms) = (progress.announced, self.now_ms);
        }
    }

    /// Lets the next step process all that has waited for the end of a replay's input. Returns
    /// whether a source has had writers.
    pub fn end_replay(&mut self) -> bool {
        for source in self.sources.values_mut() {
            (source.writers.complete, source.writers.count) = (NO_HOLD, source.writers_max);
        }
        self.sources.values().any(|source| source.writers_max > 0)
    }

    /// By topic. Valid once the outputs so far are written and all repartitions are consumed.
    pub fn sink_watermarks(&self, tasks: &TaskSet) -> BTreeMap<String, SinkWatermark> {
        let mut watermarks = BTreeMap::new();
        for (&node, inputs) in &self.shared.holds.sinks {
            let Some(NodeOp::Sink(sink)) = op(&self.shared.plan, node) else { continue };
            let own = self.sink_watermark(tasks, node, inputs);
            let all = watermarks.entry(sink.topic.clone()).or_insert(own);
            *all = SinkWatermark {
                time: all.time.min(own.time),
                live: all.live || own.live,
                buffered: all.buffered || own.buffered,
                exact: all.exact && own.exact,
                disorder_ms: all.disorder_ms.max(own.disorder_ms),
            };
        }
        watermarks
    }

    fn sink_watermark(&self, tasks: &TaskSet, node: usize, inputs: &TimeInputs) -> SinkWatermark {
        if inputs.sources.is_empty() {
            return SinkWatermark {
                time: NO_HOLD,
                live: false,
                buffered: false,
                exact: false,
                disorder_ms: 0,
            };
        }
        let (shared, hold) = (&self.shared, self.hold_of(tasks, node, inputs, None));
        let latest = self.unheld_time(tasks, node, inputs);
        let backlog = self.backlog_time(tasks, &inputs.sources);
        let input = hold.time().min(latest).min(backlog.unwrap_or(NO_HOLD));
        let live = hold.live != NO_HOLD || backlog.is_some();
        let (mut time, mut buffered) = (input, hold.upstream < latest);
        for &buffer in &inputs.buffers {
            let domain = shared.timing.nodes[shared.plan.nodes[buffer].inputs[0].node].domain;
            let selected = tasks.range(shared.tasks_of(buffer));
            let slowest = selected.map(|(_, t)| t.watermark(domain)).filter(|t| *t != NEVER).min();
            let watermark = input.min(slowest.unwrap_or(input));
            time = time.min(output_watermark(&shared.timing.plan, buffer, watermark));
            buffered |= slowest.is_some();
        }
        if tasks.has_emissions() {
            // No hold covers a processor's suspended timers.
            (time, buffered) = (NEVER, true);
        }
        let disorder_ms = self.sink_disorder_ms(inputs);
        SinkWatermark { time: time.max(-1), live, buffered, exact: inputs.is_exact, disorder_ms }
    }
}
