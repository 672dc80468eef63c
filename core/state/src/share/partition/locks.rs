//! Grants and stores locks, and ends those that no acknowledgement ends.
//!
//! Under the queue protocol, a member's locks belong to its id, not to its session. They are
//! durable before the fetch responds, in the same write as its acknowledgements. A member has 3 s
//! to reclaim its locks after a disconnect. After a load, it has the lock duration, or 10 s if that
//! is longer. These deadlines are stored, so further loads do not extend them. After an unclean
//! shutdown, the locks of members in the broker's own process expire at once.
//!
//! Other locks are not stored, so a delivery that ends with the leader's crash is not counted.
//! After an unclean shutdown, however, a broker stores the count before it delivers to a consumer
//! in its own process. That costs an fsync per fetch, and ends a crash loop one attempt after the
//! limit.

use super::SharePartition;
use crate::group::Now;
use crate::share::attempts::Attempts;
use crate::share::state_batch::{Holder, LockScope, StateBatch};
use crate::share::stored::WriteTicket;
use crate::share::unfinished::{Lock, State, Unfinished};
use std::ops::Range;

/// A member has this long to reclaim its locks after its connection has closed.
pub(crate) const RECONNECT_GRACE_MS: i64 = 3_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionEnd {
    Closed,
    /// The member may have crashed, or may reconnect.
    Disconnected,
}

impl SharePartition {
    /// Ends the locks of a member whose session has ended, or shortens those that it can reclaim.
    pub fn release_member(&mut self, now: Now, member: &str, end: SessionEnd) -> WriteTicket {
        let mut write = WriteTicket::default();
        for (offsets, lock, attempts) in self.locks(&|holder| *holder.member == *member) {
            if end == SessionEnd::Closed || lock.holder.scope == LockScope::Session {
                self.expire(now, offsets, attempts);
            } else if !lock.awaits_reclaim {
                self.await_reclaim(now, offsets, lock.holder, attempts, RECONNECT_GRACE_MS);
            }
            write = self.requested;
        }
        write
    }

    pub(super) fn locks(&self, of: &dyn Fn(&Holder) -> bool) -> Vec<(Range<i64>, Lock, Attempts)> {
        let matching = |offsets: Range<i64>| match self.at(offsets.clone()) {
            Unfinished { state: State::Acquired(lock), attempts } if of(&lock.holder) => {
                Some((offsets, lock.clone(), *attempts))
            }
            _ => None,
        };
        self.index().acquired.iter().filter_map(matching).collect()
    }

    pub(super) fn lock(&mut self, now: Now, offsets: Range<i64>, by: &Holder, attempts: Attempts) {
        let until_mono_ms = now.mono_ms + i64::from(self.settings().lock_duration_ms);
        let lock = Lock { holder: by.clone(), until_mono_ms, awaits_reclaim: false };
        self.records.set(offsets, Unfinished { state: State::Acquired(lock), attempts });
    }

    pub(super) fn store_lock(&mut self, offsets: Range<i64>, holder: &Holder, attempts: Attempts) {
        if holder.scope != LockScope::Session {
            let holder = Some(holder.clone());
            self.store(offsets, StateBatch { attempts, holder, ..StateBatch::default() });
        }
    }

    /// Keeps the lock of an absent member. The deadline is stored, so that a load cannot extend it.
    pub(super) fn await_reclaim(
        &mut self,
        now: Now,
        offsets: Range<i64>,
        holder: Holder,
        attempts: Attempts,
        grace_ms: i64,
    ) {
        let stored = StateBatch::due_at(now.wall_ms + grace_ms);
        self.store(
            offsets.clone(),
            StateBatch { attempts, holder: Some(holder.clone()), ..stored },
        );
        let lock = Lock { holder, until_mono_ms: now.mono_ms + grace_ms, awaits_reclaim: true };
        self.records.set(offsets, Unfinished { state: State::Acquired(lock), attempts });
    }

    pub(super) fn expire(&mut self, now: Now, offsets: Range<i64>, attempts: Attempts) {
        self.retry(now, offsets, self.after_expiry(attempts), None);
    }

    /// A queue leaves the delivery open.
    pub(super) fn after_expiry(&self, attempts: Attempts) -> Attempts {
        if self.settings().is_queue { attempts } else { attempts.failed() }
    }
}
