//! Logs requests that exceed a limit, for responses that have no error message. Each limit logs at
//! most once a minute, with the number of suppressed lines.

use crate::node::Node;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

const LOG_INTERVAL_MS: i64 = 60_000;

/// The rate-limited log of one configurable limit.
pub(super) struct LimitLog {
    property: &'static str,
    /// When the next line may come, in monotonic milliseconds.
    next_ms: AtomicI64,
    suppressed: AtomicU64,
}

pub(super) static GROUP_SIZE: LimitLog = LimitLog::new("group.max.size");
pub(super) static OFFSET_METADATA: LimitLog = LimitLog::new("offset.metadata.max.bytes");

impl LimitLog {
    const fn new(property: &'static str) -> Self {
        Self { property, next_ms: AtomicI64::new(i64::MIN), suppressed: AtomicU64::new(0) }
    }

    pub(super) fn log_rejection(&self, node: &Node, group: &str, client: &str) {
        let now = node.clock.mono_ms();
        let next = self.next_ms.load(Ordering::Relaxed);
        if now < next
            || self
                .next_ms
                .compare_exchange(next, now + LOG_INTERVAL_MS, Ordering::Relaxed, Ordering::Relaxed)
                .is_err()
        {
            self.suppressed.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let (more, value) =
            (self.suppressed.swap(0, Ordering::Relaxed), node.config.int(self.property));
        tracing::warn!(group, client, more, "a request was refused: {} is {value}", self.property);
    }
}
