//! State TTL and window expiry, in event time.
//!
//! A TTL compares the times of rows with each other, never with the watermark, so results do not
//! depend on when state is removed. A row may be up to one TTL behind the watermark before it is
//! late. Its partners may be one TTL older still, so state is removed after twice the TTL.

use super::entries::{
    ACTIVITY, DueEntries, TIMER, prefix, remove_partition, split_timed_key, timed_key,
};
use crate::chunk::Chunk;
use crate::plan::Checked;
use crate::plan::properties::{Lifetime, lifetime};
use crate::state::Store;
use crate::state::rows::take_i64;
use crate::state::sorted::SortedStore;
use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use wellhead_base::Result;

pub(super) struct Expiry {
    pub lifetime: Lifetime,
    grace_ms: i64,
    /// See `Operator::set_hold`.
    pub hold: i64,
}

/// The value of an `ACTIVITY` entry.
#[derive(Clone, Copy)]
pub(super) struct Activity {
    pub time: i64,
    pub rows: i64,
}

impl Activity {
    pub fn get(store: &SortedStore, partition: &[u8]) -> Result<Option<Activity>> {
        let Some(value) = store.get(&prefix(ACTIVITY, partition))? else { return Ok(None) };
        let from = &mut &value[..];
        Ok(Some(Activity { time: take_i64(from)?, rows: take_i64(from)? }))
    }
}

pub(super) fn watermark(store: &SortedStore) -> i64 {
    store.time().unwrap_or(i64::MIN)
}

impl Expiry {
    pub fn new(plan: &Checked, at: usize, grace_ms: i64) -> Expiry {
        Expiry {
            lifetime: lifetime(&plan.nodes, at).unwrap_or(Lifetime::Unbounded),
            grace_ms,
            hold: i64::MAX,
        }
    }

    pub fn ttl_ms(&self) -> Option<i64> {
        if let Lifetime::Ttl { ttl_ms } = self.lifetime { Some(ttl_ms) } else { None }
    }

    /// Raises the watermark, if the state has one.
    pub fn advance(&self, store: &mut SortedStore, time: i64) {
        if self.lifetime != Lifetime::Unbounded && self.hold > i64::MIN {
            store.set_time(time.min(self.hold));
        }
    }

    /// The time from which a row's expiry counts: the end of its window, or its own.
    pub fn time_of(&self, chunk: &Chunk, row: usize) -> i64 {
        let Lifetime::Window { column, bound } = &self.lifetime else { return chunk.times[row] };
        let value = chunk.columns[*column].as_primitive::<TimestampMillisecondType>().value(row);
        value.saturating_add(if bound.is_start { bound.size_ms } else { 0 })
    }

    /// Whether the state that a row needs may have been removed.
    pub fn is_late(&self, store: &SortedStore, chunk: &Chunk, row: usize) -> bool {
        let oldest_partner = self.time_of(chunk, row).saturating_sub(self.ttl_ms().unwrap_or(0));
        oldest_partner <= self.expired_through(store)
    }

    /// The greatest `time_of` whose state has expired.
    pub fn expired_through(&self, store: &SortedStore) -> i64 {
        let time = watermark(store).saturating_sub(self.grace_ms);
        match self.lifetime {
            Lifetime::Unbounded => i64::MIN,
            Lifetime::Ttl { ttl_ms } => time.saturating_sub(2 * ttl_ms + 1),
            Lifetime::Window { .. } => time,
        }
    }

    /// Counts a row of a partition, unless it has `limit` rows. Returns the row's number, which is
    /// 1 again after a gap longer than the TTL.
    pub fn count_row(
        &self,
        store: &mut SortedStore,
        partition: &[u8],
        time: i64,
        limit: Option<u32>,
    ) -> Result<Option<i64>> {
        let (old, ttl_ms) = (Activity::get(store, partition)?, self.ttl_ms());
        if old.is_none() && ttl_ms.is_some() {
            store.put(&timed_key(TIMER, time, partition), &[]);
        }
        let live = old.filter(|old| ttl_ms.is_none_or(|ttl| time.saturating_sub(old.time) <= ttl));
        let (time, rows) = live.map_or((time, 1), |old| (old.time.max(time), old.rows + 1));
        if limit.is_some_and(|limit| rows > limit.into()) {
            return Ok(None);
        }
        store.put(&prefix(ACTIVITY, partition), [time, rows].map(i64::to_be_bytes).as_flattened());
        Ok(Some(rows))
    }

    /// Removes the partitions whose TTL has expired, with their entries of `kind`.
    pub fn remove_idle_partitions(&self, store: &mut SortedStore, kind: u8) -> Result<()> {
        let through = self.expired_through(store);
        let mut timers = DueEntries::new(TIMER);
        while let Some((timer, _)) = timers.pop(store, through)? {
            let (_, partition) = split_timed_key(&timer)?;
            // A timer is moved when it fires, not with every row.
            if let Some(active) = Activity::get(store, partition)?.filter(|a| a.time > through) {
                store.put(&timed_key(TIMER, active.time, partition), &[]);
            } else {
                store.remove(&prefix(ACTIVITY, partition));
                remove_partition(store, kind, partition)?;
            }
        }
        Ok(())
    }
}
