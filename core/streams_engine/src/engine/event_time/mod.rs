//! Event time: the watermarks of a process, and everything that advances or holds them.
//!
//! # Model
//! A task has one *watermark* for each domain, which is a set of nodes that share their event time.
//! It is the greatest event time that the task has processed there, and it also rises without rows
//! if the task is idle. An operator's *stream time*, which closes its windows, follows that
//! watermark up to the operator's *hold*. A hold stands for rows that are not in the log yet: those
//! of a live partition, of another process, or of an upstream application.
//!
//! For example, two live partitions feed one window operator, and have reached 10:05 and 10:02. All
//! their rows are processed, and the watermark is 10:05, but the hold is 10:02. A window that ends
//! at 10:03 closes when the second partition passes that time, or becomes idle.
//!
//! # Invariants
//! - Watermarks never fall: not in a task, along an input queue, or in a sender's markers.
//! - Neither a row nor a watermark advances an operator beyond its hold. A hold may fall, but that
//!   reopens no window.
//! - A committed offset passes no unprocessed record. Its `Checkpoint` restores the watermarks and
//!   holds, so that the next owner of the task closes no window early.
//!
//! # Interface
//! [`EventTime`] has the state of the process, and `TaskTime` that of one task. Only this module
//! can change their fields. `EventTime` says what is due, and the scheduler runs the tasks.
//! There is no I/O: `run::upstream` exchanges watermarks with other applications through the
//! methods in `engine::time_api`.
//!
//! | when | files |
//! |---|---|
//! | once per plan | `timing`, `hold_plan` |
//! | a batch arrives | `intake`, `future_timestamps`, `clock_skew`, `lookups` |
//! | a task runs | `watermark`, `processing_time` |
//! | around each step | `holds` |
//! | end offsets were probed | `progress`, `liveness` |
//! | between processes, and between applications | `exchange`, `boundary` |
//! | at a commit and a restore | `checkpoint` |
//! | results may differ in a replay | `disorder`, `join_audit` |
//!
//! The state that they change is defined in files that know nothing of `Task` or `TaskSet`:
//!
//! | state of | files |
//! |---|---|
//! | the process | `source_state`, `joined_table`, `hybrid_clock` |
//! | a task | `task_time`, `source_progress`, `exchange_state`, `hold` |

mod boundary;
mod checkpoint;
mod clock_skew;
mod disorder;
mod exchange;
mod exchange_state;
mod future_timestamps;
pub(super) mod hold;
mod hold_plan;
mod holds;
mod hybrid_clock;
mod intake;
mod join_audit;
mod joined_table;
mod liveness;
mod lookups;
mod processing_time;
mod progress;
mod source_progress;
mod source_state;
mod task_time;
pub(super) mod timing;
mod watermark;

pub use boundary::{SinkWatermark, SourceDemand};
pub use checkpoint::Checkpoint;
pub(super) use future_timestamps::FutureBound;
pub use hold::NO_HOLD;
pub(super) use hold_plan::HoldPlan;
pub use join_audit::{MISSED_LOOKUPS, Warnings};
pub use joined_table::joined_tables;
pub(super) use lookups::Lookup;
pub use lookups::LookupTopics;
pub(super) use processing_time::REMOTE_TICK_MS;
pub use source_progress::ReadRecords;
pub use source_state::WriterProgress;
pub(super) use task_time::{TaskTime, TimeMaxima};

use crate::engine::{ExecutionPlan, RepartitionMode};
use hold::NEVER;
use hybrid_clock::HybridClock;
use source_state::SourceState;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) struct EventTime {
    shared: Arc<ExecutionPlan>,
    /// The wall clock, as the caller last gave it.
    now_ms: i64,
    stamps: HybridClock,
    maxima: TimeMaxima,
    /// By domain: the watermark that all tasks were given.
    broadcast_watermarks: Vec<i64>,
    /// By node.
    sources: BTreeMap<usize, SourceState>,
    /// By group of sources: see `Hold::released`.
    released_times: Vec<i64>,
    repartition_mode: RepartitionMode,
    may_have_peers: bool,
    /// See `Checkpoint::had_late_rows`.
    had_late_rows: bool,
    /// Sources whose event time was reported to lie in the future.
    in_future: BTreeSet<usize>,
}

impl EventTime {
    pub fn new(shared: Arc<ExecutionPlan>, repartition_mode: RepartitionMode) -> EventTime {
        let nodes = shared.plan.nodes.len();
        EventTime {
            now_ms: 0,
            stamps: HybridClock::default(),
            maxima: TimeMaxima::new(nodes),
            broadcast_watermarks: vec![NEVER; nodes],
            sources: SourceState::all(&shared.plan),
            released_times: vec![NEVER; nodes],
            repartition_mode,
            may_have_peers: false,
            had_late_rows: false,
            in_future: BTreeSet::new(),
            shared,
        }
    }

    /// Forgets what depends on the assigned partitions and their queued rows.
    pub fn reset_inputs(&mut self) {
        self.shared.lookups.iter().for_each(|lookup| lookup.lookahead.lock().clear());
        self.sources.values_mut().for_each(SourceState::reset);
        self.released_times.fill(NEVER);
        self.maxima.watermarks.fill(NEVER);
        self.broadcast_watermarks.fill(NEVER);
    }

    pub fn now_ms(&self) -> i64 {
        self.now_ms
    }

    pub fn set_wall_clock(&mut self, now_ms: i64) {
        self.now_ms = now_ms;
    }

    pub fn maxima(&self) -> &TimeMaxima {
        &self.maxima
    }

    pub fn maxima_mut(&mut self) -> &mut TimeMaxima {
        &mut self.maxima
    }

    pub fn repartition_mode(&self) -> RepartitionMode {
        self.repartition_mode
    }
}
