//! Event time.

mod boundary;
mod checkpoint;
mod clock_skew;
mod disorder;
mod exchange;
mod exchange_state;
mod future_timestamps;
mod hold;
mod hold_plan;
mod holds;
mod intake;
mod join_audit;
mod liveness;
mod lookups;
mod processing_time;
mod progress;
mod source_progress;
pub(super) mod timing;
mod watermark;

pub(super) use boundary::SourceState;
pub use boundary::{SinkWatermark, SourceDemand, WriterProgress};
pub use checkpoint::Checkpoint;
pub(super) use exchange_state::{OutboundRows, RepartitionSender, UncommittedRows};
pub(super) use future_timestamps::FutureBound;
pub use hold::NO_HOLD;
pub(super) use hold::{Hold, NEVER, OperatorHold, SenderHold};
pub(super) use hold_plan::HoldPlan;
pub use join_audit::{Warnings, joined_tables};
pub(super) use lookups::Lookup;
pub use lookups::LookupTopics;
pub(super) use processing_time::REMOTE_TICK_MS;
pub(super) use progress::HybridClock;
pub use source_progress::ReadRecords;
pub(super) use source_progress::SourceProgress;
