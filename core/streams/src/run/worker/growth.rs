//! Notices new partitions of the sources before it is too late.
//!
//! The group learns of them only after seconds. Meanwhile the other partitions would advance event
//! time, and the rows of the new ones would be late. So fetched records wait for a check, unless
//! they are hardly newer than the last one.
//!
//! The margin is 100 ms. The first rows of a new partition can still be late if they come sooner,
//! if the broker's metadata is stale, or within 10 seconds of a failed check, which is logged.

use super::context::Context;
use std::collections::BTreeMap;
use wellhead_client::Event;

/// How much time may pass without a check: on the clock, and in the records' timestamps.
const UNCHECKED_MS_MAX: i64 = 100;
/// A broker that does not respond must not delay every poll.
const FAILURE_BACKOFF_MS: i64 = 10_000;

#[derive(Default)]
pub struct GrowthCheck {
    /// On the monotonic clock. It is in the future after a failure.
    checked_ms: Option<i64>,
    /// The time that the records since then span.
    spanned_ms: u64,
}

impl GrowthCheck {
    /// Whether a source has more partitions than the deployment. Call it before the events are fed.
    pub fn sources_have_grown(
        &mut self,
        cx: &Context,
        counts: &BTreeMap<String, i32>,
        events: &[Event],
    ) -> bool {
        let now = cx.clock.mono_ms();
        let spans = events.iter().filter_map(|event| {
            let Event::Records(set) = event else { return None };
            let times = counts.contains_key(&*set.topic).then(|| set.timestamps())?;
            Some(times.first()?.abs_diff(*times.last()?))
        });
        let Some(span_ms) = spans.max() else { return false };
        self.spanned_ms = self.spanned_ms.saturating_add(span_ms);
        let is_recent = |checked_ms: i64| {
            now < checked_ms
                || now - checked_ms < UNCHECKED_MS_MAX && self.spanned_ms < UNCHECKED_MS_MAX as u64
        };
        if self.checked_ms.is_some_and(is_recent) {
            return false;
        }
        let topics: Vec<&str> = counts.keys().map(String::as_str).collect();
        let found = cx.cluster.partition_counts(&topics);
        if let Err(e) = &found {
            let application = &cx.config.application;
            tracing::info!("{application}: cannot check its sources for new partitions: {e}");
        }
        let backoff_ms = if found.is_ok() { 0 } else { FAILURE_BACKOFF_MS };
        *self = GrowthCheck { checked_ms: Some(now + backoff_ms), spanned_ms: 0 };
        found.iter().flatten().any(|(topic, n)| counts.get(topic).is_some_and(|known| n > known))
    }
}
