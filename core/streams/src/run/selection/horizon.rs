//! The earliest time as of which a partition still has its rows. This module does no I/O.
//!
//! The configs of a topic may have changed, so they never prove that a record is there. A log
//! without gaps is complete. Otherwise, compaction and retention both remove a key's records from
//! its oldest on, so its history is complete from the first record that is left.
//!
//! A key is thus in doubt only if its first record follows a gap and all its records are after the
//! time. It is known to be new if the cleaner has not reached it. `min.compaction.lag.ms` may have
//! been lower before, so the key must also follow the second record of any key, or the cleaner's
//! checkpoint. Only Wellhead reports that checkpoint (ListOffsets with the timestamp -1000), so a
//! table with few updates is refused more often on Apache Kafka.
//!
//! An expired tombstone leaves no trace of its key or time. Its key can be missing without an error
//! if the record after it was backdated, and one of those two configs was also raised after it
//! expired.

use crate::run::compaction::CleanupPolicy;
use std::collections::HashMap;
use std::ops::Range;

pub struct PartitionHistory {
    policy: CleanupPolicy,
    now_ms: i64,
    keys: HashMap<Box<[u8]>, KeyHistory>,
    /// From the first offset that compaction has removed to the last.
    pub compacted: Option<Range<i64>>,
    pub removed_offsets: i64,
    /// The offset and timestamp of the first record after those.
    successor: Option<(i64, i64)>,
    /// The first offset after those whose key has an earlier record. The cleaner has not passed it.
    first_update: Option<i64>,
    /// The first record within `min.compaction.lag.ms`, at which a running cleaner stops.
    first_recent: Option<i64>,
}

struct KeyHistory {
    first_offset: i64,
    earliest_ms: i64,
}

impl PartitionHistory {
    pub fn new(policy: CleanupPolicy, now_ms: i64) -> PartitionHistory {
        PartitionHistory {
            policy,
            now_ms,
            keys: HashMap::new(),
            compacted: None,
            removed_offsets: 0,
            successor: None,
            first_update: None,
            first_recent: (!policy.compacts).then_some(0),
        }
    }

    /// A gap must be added before the records that follow it.
    pub fn add_gap(&mut self, gap: &Range<i64>) {
        self.compacted.get_or_insert(gap.clone()).end = gap.end;
        self.removed_offsets += gap.end - gap.start;
        (self.successor, self.first_update) = (None, None);
    }

    pub fn add_record(&mut self, key: &[u8], offset: i64, timestamp_ms: i64, event_time_ms: i64) {
        let follows_gaps = self.compacted.as_ref().is_some_and(|gaps| offset >= gaps.end);
        self.successor = self.successor.or(follows_gaps.then_some((offset, timestamp_ms)));
        let lag_ms = self.policy.min_lag_ms;
        if lag_ms > 0 && timestamp_ms > self.now_ms.saturating_sub(lag_ms) {
            self.first_recent.get_or_insert(offset);
        }
        if let Some(known) = self.keys.get_mut(key) {
            known.earliest_ms = known.earliest_ms.min(event_time_ms);
            self.first_update = self.first_update.or(follows_gaps.then_some(offset));
        } else {
            let first = KeyHistory { first_offset: offset, earliest_ms: event_time_ms };
            self.keys.insert(key.into(), first);
        }
    }

    /// The earliest time of the records that are left of a key.
    pub fn earliest_ms(&self, key: &[u8]) -> Option<i64> {
        self.keys.get(key).map(|known| known.earliest_ms)
    }

    /// Before this time, a wanted key may have had a row that a later record has replaced.
    pub fn update_horizon_ms(
        &self,
        cleaner_offset: Option<i64>,
        is_wanted: &dyn Fn(&[u8]) -> bool,
    ) -> Option<i64> {
        // An offset that does not explain the gaps is from a replica that copied a compacted log.
        let reported = cleaner_offset.filter(|end| self.successor.is_some_and(|s| s.0 < *end));
        let cleaned_end = reported.into_iter().chain(self.first_update).min();
        let end = cleaned_end.zip(self.first_recent).map_or(i64::MAX, |(a, b)| a.max(b));
        let in_doubt = self.compacted.as_ref()?.start..end;
        let keys = self.keys.iter().filter(|(key, _)| is_wanted(key)).map(|(_, known)| known);
        keys.filter(|key| in_doubt.contains(&key.first_offset)).map(|key| key.earliest_ms).max()
    }

    /// Before this time, a key may have had a row whose tombstone has expired. That leaves only a
    /// gap. The configs bound its time unless they were raised, and the next record does unless it
    /// was backdated.
    pub fn tombstone_horizon_ms(&self) -> Option<i64> {
        self.compacted.as_ref()?;
        let kept_ms = self.policy.min_lag_ms.max(self.policy.delete_retention_ms);
        let next_ms = self.successor.map_or(self.now_ms, |(_, ms)| ms.min(self.now_ms));
        Some(next_ms.max(self.now_ms.saturating_sub(kept_ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use wellhead_base::env::Rng;

    const NOW_MS: i64 = 100;

    #[derive(Clone, Copy)]
    struct Record {
        offset: i64,
        key: u8,
        time_ms: i64,
        is_tombstone: bool,
    }

    fn random_log(rng: &mut Rng, is_ordered: bool) -> Vec<Record> {
        let record = |offset| Record {
            offset,
            key: rng.below(12) as u8,
            time_ms: offset * 4 - if is_ordered { 0 } else { rng.below(30) as i64 },
            is_tombstone: rng.below(5) == 0,
        };
        (0..25).map(record).collect()
    }

    /// The cleaner has mapped the keys up to `end`, and rewritten the log up to `done`.
    fn compact(log: &[Record], done: i64, end: i64, expires: bool) -> Vec<Record> {
        let is_replaced = |r: &Record| {
            log.iter().any(|n| n.key == r.key && (r.offset + 1..end).contains(&n.offset))
        };
        let stays = |r: &Record| r.offset >= done || !(is_replaced(r) || expires && r.is_tombstone);
        log.iter().copied().filter(stays).collect()
    }

    fn rows(log: &[Record], time_ms: i64) -> Vec<i64> {
        let latest: BTreeMap<_, _> =
            log.iter().filter(|r| r.time_ms <= time_ms).map(|r| (r.key, r)).collect();
        latest.values().filter(|r| !r.is_tombstone).map(|r| r.offset).collect()
    }

    fn horizon_ms(log: &[Record], min_lag_ms: i64, cleaner_offset: Option<i64>) -> i64 {
        let policy = CleanupPolicy { min_lag_ms, compacts: true, ..CleanupPolicy::parse(&[]) };
        let policy = CleanupPolicy { delete_retention_ms: 0, ..policy };
        let (mut history, mut next) = (PartitionHistory::new(policy, NOW_MS), 0);
        for r in log {
            if next < r.offset {
                history.add_gap(&(next..r.offset));
            }
            history.add_record(&[r.key], r.offset, r.time_ms, r.time_ms);
            next = r.offset + 1;
        }
        let updates = history.update_horizon_ms(cleaner_offset, &|_| true);
        updates.max(history.tombstone_horizon_ms()).unwrap_or(-30)
    }

    #[test]
    fn compaction_changes_no_answer_from_the_horizon_on() {
        for seed in 0..1_500 {
            let mut rng = Rng::seeded(seed);
            let [is_ordered, was_raised, is_reported, expires] = [0; 4].map(|_| rng.below(2) == 0);
            let (log, lag_ms) = (random_log(&mut rng, is_ordered), 10 + rng.below(90) as i64);
            let allowed = log.iter().take_while(|r| was_raised || r.time_ms <= NOW_MS - lag_ms);
            let end = rng.below(allowed.count().max(1) as u64) as i64;
            let done = if was_raised { end } else { end.min(rng.below(25) as i64) };
            let expires = expires && (is_ordered || !was_raised);
            let left = compact(&log, done, end, expires);
            let horizon = horizon_ms(&left, lag_ms, is_reported.then_some(done));
            for time_ms in horizon..NOW_MS {
                assert_eq!(rows(&left, time_ms), rows(&log, time_ms), "seed {seed} at {time_ms}");
            }
            if !was_raised && is_reported && !expires && done == end {
                assert!(horizon <= NOW_MS - lag_ms, "seed {seed} refuses a time within the lag");
            }
        }
    }
}
