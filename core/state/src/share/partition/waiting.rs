//! The records that no fetch needs yet. They are packed, so that millions can wait.
//!
//! The end of a back-off is stored, but a delay is not. A new leader reads each delay header once
//! more, in steps between which it delivers new records.

use super::SharePartition;
use crate::group::Now;
use crate::share::attempts::Attempts;
use crate::share::packed::{PackedRanges, append};
use crate::share::state_batch::{StateBatch, StateRange};
use crate::share::unfinished::{State, Unfinished};
use std::ops::{Range, RangeInclusive};
use wellhead_base::env::Rng;

/// With this many bytes of packed ranges, the leader stops reading ahead.
pub const WAITING_BYTES_MAX: usize = 128 << 20;
/// Further available ranges stay packed.
const AVAILABLE_RANGES_MAX: usize = 1_024;
/// After a load, a fetch reads about this many delay headers again before it looks at new records.
const RESCAN_OFFSETS: i64 = 4_096;

#[derive(Default)]
pub(super) struct Backlog {
    /// Due by the wall clock.
    pub delayed: PackedRanges,
    /// Due by the monotonic clock.
    pub backing_off: PackedRanges,
    pub available: PackedRanges,
    /// Their delay headers must be read again.
    pub unread: PackedRanges,
}

impl Backlog {
    pub fn parts(&self) -> [&PackedRanges; 4] {
        [&self.delayed, &self.backing_off, &self.available, &self.unread]
    }

    pub fn clear(&mut self, offsets: &Range<i64>) {
        let Self { delayed, backing_off, available, unread } = self;
        for part in [delayed, backing_off, available, unread] {
            part.clear(offsets.clone());
        }
    }

    pub fn bytes(&self) -> usize {
        self.parts().into_iter().map(PackedRanges::bytes).sum()
    }
}

impl SharePartition {
    pub fn is_waiting_limit_reached(&self) -> bool {
        self.backlog.bytes() >= WAITING_BYTES_MAX
    }

    /// Where to look for delayed records without acquiring any.
    pub fn next_scan_offset(&self) -> Option<i64> {
        self.next_unread().filter(|_| self.settings().delay_header.is_some())
    }

    /// The header to read from a batch before it can be acquired, for [`Self::schedule`].
    pub fn unread_delay_header(&self, batch: Range<i64>) -> Option<&str> {
        let header = self.settings().delay_header.as_deref()?;
        let is_unread = self.index().unread.overlaps(&batch);
        (is_unread && !self.is_waiting_limit_reached()).then_some(header)
    }

    /// `due_times` has the offset and due time of the batch's delayed records, in offset order.
    pub fn schedule(&mut self, now: Now, mut batch: Range<i64>, due_times: &[(i64, i64)]) {
        let mut due_times = due_times.iter().filter(|(_, due)| *due > now.wall_ms).peekable();
        let (mut ready, mut delayed) = (Vec::new(), Vec::new());
        self.scanned_offset = self.scanned_offset.max(batch.end);
        while let Some((mut unread, _)) = self.records.next_in(&mut batch, Unfinished::is_unread) {
            self.records.clear(unread.clone());
            while let Some(&(offset, due_ms)) = due_times.next_if(|d| d.0 < unread.end) {
                if offset >= unread.start {
                    append(&mut ready, (unread.start..offset, StateBatch::default()));
                    unread.start = offset + 1;
                    append(&mut delayed, (offset..unread.start, StateBatch::due_at(due_ms)));
                }
            }
            append(&mut ready, (unread, StateBatch::default()));
        }
        self.backlog.delayed.insert(delayed);
        self.make_available(ready);
    }

    /// Unpacks the records for the next fetch.
    pub fn refill(&mut self) {
        while self.index().available.len() < AVAILABLE_RANGES_MAX
            && let Some(ranges) = self.backlog.available.take_first(i64::MAX)
        {
            for (offsets, StateBatch { attempts, .. }) in ranges {
                self.records.set(offsets, Unfinished { state: State::Available, attempts });
            }
        }
        // One unread range is the end of the log.
        let mut room = if self.index().unread.len() > 1 { 0 } else { RESCAN_OFFSETS };
        while room > 0
            && let Some(ranges) = self.backlog.unread.take_first(RESCAN_OFFSETS)
        {
            for (offsets, _) in ranges {
                room -= offsets.end - offsets.start;
                self.records.set(offsets, Unfinished::UNREAD);
            }
        }
    }

    pub(super) fn next_unread(&self) -> Option<i64> {
        self.index().unread.start().filter(|_| !self.is_waiting_limit_reached())
    }

    pub(super) fn wake_due(&mut self, now: Now) {
        while let Some(due) = self.backlog.backing_off.take_due(now.mono_ms) {
            self.make_available(due);
        }
        while let Some(due) = self.backlog.delayed.take_due(now.wall_ms) {
            self.make_available(due);
        }
    }

    pub(super) fn forget_delays(&mut self) {
        let delayed = std::mem::take(&mut self.backlog.delayed);
        let mut unread = delayed.iter().map(|(offsets, _)| (offsets, StateBatch::default()));
        self.backlog.unread.merge(&mut unread, |_, _| false);
    }

    /// Makes the records available after their back-off, and stores its end.
    pub(super) fn back_off(&mut self, now: Now, offsets: Range<i64>, attempts: Attempts) {
        let (shortest_ms, longest_ms) = self.backoff_ms(attempts).into_inner();
        let batch = |due_ms| StateBatch { attempts, ..StateBatch::due_at(due_ms) };
        self.records.clear(offsets.clone());
        if longest_ms == 0 {
            self.store(offsets.clone(), batch(0));
            return self.make_available(vec![(offsets, batch(0))]);
        }
        // The records of a long range share their due times, which bounds the write.
        let step = 1 + (offsets.end - offsets.start) / 64;
        let (mut rng, mut waiting) =
            (Rng::seeded((now.wall_ms ^ offsets.start) as u64), Vec::new());
        for start in offsets.clone().step_by(step as usize) {
            let part = start..offsets.end.min(start.saturating_add(step));
            let backoff_ms = shortest_ms + rng.below((longest_ms - shortest_ms + 1) as u64) as i64;
            self.store(part.clone(), batch(now.wall_ms + backoff_ms));
            waiting.push((part, batch(now.mono_ms + backoff_ms)));
        }
        self.backlog.backing_off.insert(waiting);
    }

    /// Exponential back-off. A queue adds up to 25% of jitter, and subtracts it at the maximum.
    pub(super) fn backoff_ms(&self, attempts: Attempts) -> RangeInclusive<i64> {
        let settings = self.settings();
        let (first_ms, max_ms) = (settings.retry_backoff_ms, settings.retry_backoff_max_ms);
        let doublings = (attempts.delivery_count() - 1).clamp(0, 32);
        let backoff_ms = first_ms.saturating_mul(1 << doublings).min(max_ms);
        if !settings.is_queue {
            return backoff_ms..=backoff_ms;
        }
        let shortest_ms = backoff_ms.min((max_ms - max_ms / 5).max(first_ms));
        shortest_ms..=(backoff_ms + backoff_ms / 4).min(max_ms)
    }

    fn make_available(&mut self, ranges: Vec<StateRange>) {
        let mut overflow = Vec::new();
        for (offsets, StateBatch { attempts, .. }) in ranges {
            if self.index().available.len() < AVAILABLE_RANGES_MAX {
                self.records.set(offsets, Unfinished { state: State::Available, attempts });
            } else {
                overflow.push((offsets, StateBatch { attempts, ..StateBatch::default() }));
            }
        }
        self.backlog.available.insert(overflow);
    }
}
