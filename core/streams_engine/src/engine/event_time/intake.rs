//! What a batch of source records does to event time, up to the moment at which it is queued.

use super::future_timestamps::FutureBound;
use super::hold::NEVER;
use crate::engine::Engine;
use crate::plan::Kind;

impl Engine {
    /// The earliest event time of a source that would make a row of the present late. None if no
    /// operator drops its late rows.
    pub(in crate::engine) fn present_deadline(&self, source: usize) -> Option<i64> {
        let clocks = self.shared.timing.clocks.values().filter(|c| c.sources.contains(&source));
        clocks.flat_map(|c| &c.drops_late_rows).map(|l| l.deadline(self.now_ms)).min()
    }

    pub(in crate::engine) fn future_bound(&self, source: usize) -> Option<FutureBound> {
        let skewed_time = self.sources[&source].skewed_time.unwrap_or(NEVER);
        Some(FutureBound {
            now_ms: self.now_ms,
            ahead_ms: self.shared.timestamp_ahead_ms?,
            deadline: self.present_deadline(source).unwrap_or(NEVER),
            latest: self.clocks[self.shared.timing.nodes[source].clock].latest.max(skewed_time),
        })
    }

    /// The bound of a source whose future timestamps would make other rows late.
    pub(in crate::engine) fn outlier_bound(&self, source: usize) -> Option<FutureBound> {
        let is_stream = self.shared.plan.nodes[source].shape == Kind::Stream;
        self.future_bound(source).filter(|bound| is_stream && bound.deadline != NEVER)
    }
}
