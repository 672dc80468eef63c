//! When records reached their leader, for a restore to an earlier time. Their timestamps cannot
//! tell it: a backfill writes old ones.
//!
//! The leader samples its log's end, which gives each batch a window. A timestamp that fits the
//! window is more precise, so a chunk lists only the batches whose timestamps do not.

use crate::chunk::max_timestamp;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::ops::Range;
use wellhead_record::BatchRef;

/// Covers the default interval of uploads, with two samples a second.
const SAMPLES_MAX: usize = 2048;
/// A producer may hold a record for this long after it has set the timestamp.
const LINGER_MAX_MS: i64 = 1_000;

/// The samples of a leader's log that are not uploaded.
#[derive(Debug, Default)]
pub struct Arrivals {
    windows: VecDeque<Window>,
    /// The last sample: the log's end, and the wall-clock time.
    last: Option<(i64, i64)>,
    /// The time of the first sample.
    pub(crate) since_ms: Option<i64>,
}

#[derive(Debug, Clone)]
pub(crate) struct Window {
    offsets: Range<i64>,
    /// None for the records that precede the first sample.
    after_ms: Option<i64>,
    until_ms: i64,
}

/// Adjacent batches that arrived at about one time, which their timestamps do not show.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Arrival {
    pub offsets: Range<i64>,
    pub ms: i64,
}

impl Arrivals {
    /// Takes a sample, and forgets the records below `uploaded`.
    pub fn observe(&mut self, end: i64, now_ms: i64, uploaded: i64) {
        let (start, after_ms) = self.last.map_or((0, None), |(end, ms)| (end, Some(ms)));
        self.last = Some((end.max(start), now_ms));
        self.since_ms.get_or_insert(now_ms);
        while self.windows.front().is_some_and(|window| window.offsets.end <= uploaded) {
            self.windows.pop_front();
        }
        if end <= start {
            return;
        }

        if self.windows.len() == SAMPLES_MAX {
            let merge = |pair: &[Window]| Window {
                offsets: pair[0].offsets.start..pair[1].offsets.end,
                after_ms: pair[0].after_ms,
                until_ms: pair[1].until_ms,
            };
            self.windows = self.windows.make_contiguous().chunks(2).map(merge).collect();
        }
        self.windows.push_back(Window { offsets: start..end, after_ms, until_ms: now_ms });
    }

    /// The records before the first sample have arrived after `uploaded_ms`, if that is known.
    pub(crate) fn windows(&self, uploaded_ms: Option<i64>) -> Vec<Window> {
        let bound = |w: &Window| Window { after_ms: w.after_ms.or(uploaded_ms), ..w.clone() };
        self.windows.iter().map(bound).collect()
    }
}

/// The arrivals of those `batches` whose timestamps do not fit their windows.
pub(crate) fn misdated<'a>(
    batches: impl Iterator<Item = BatchRef<'a>>,
    windows: &[Window],
) -> Vec<Arrival> {
    let mut arrivals = Vec::<Arrival>::new();
    for batch in batches {
        let offsets = batch.base_offset()..batch.last_offset() + 1;
        let window = windows.get(windows.partition_point(|w| w.offsets.end < offsets.end));
        let Some(window) = window.filter(|w| w.offsets.start < offsets.end) else { continue };
        let earliest_ms = window.after_ms.map_or(0, |ms| ms.saturating_sub(LINGER_MAX_MS));
        if (earliest_ms..=window.until_ms).contains(&max_timestamp(&batch)) {
            continue;
        }
        match arrivals.last_mut().filter(|last| last.ms == window.until_ms) {
            Some(last) => last.offsets.end = offsets.end,
            None => arrivals.push(Arrival { offsets, ms: window.until_ms }),
        }
    }
    arrivals
}

/// `arrivals` are those of the batch's chunk.
pub(crate) fn arrival_ms(batch: &BatchRef<'_>, arrivals: &[Arrival]) -> i64 {
    let offset = batch.last_offset();
    let listed = arrivals.get(arrivals.partition_point(|a| a.offsets.end <= offset));
    listed.filter(|a| a.offsets.contains(&offset)).map_or_else(|| max_timestamp(batch), |a| a.ms)
}
