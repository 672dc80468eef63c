//! A cluster's restore points: `points/TIME`, where `TIME` is that of the cut in milliseconds.
//!
//! A point is uploaded only once everything below it is. Older ones serve a restore to an earlier
//! time, and are thinned out as they age.

use crate::codec::{self, unavailable};
use crate::store::Store;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use wellhead_base::Result;

const FOLDER: &str = "points";
/// Thinning leaves no gap above this, or above the point's age over `GAP_DIVISOR`.
const GAP_MAX_MS: i64 = 600_000;
const GAP_DIVISOR: i64 = 16;

/// A consistent cut through the tiered partitions. A transaction is part of it if its markers are.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePoint {
    /// When it was cut.
    pub ms: i64,
    /// All topics, by id.
    pub topics: BTreeMap<String, TopicCut>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicCut {
    pub name: String,
    /// None if the topic was not tiered, or its uploads were paused.
    pub archive: Option<String>,
    pub partitions: Vec<PartitionCut>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionCut {
    /// The archive's start at the time.
    pub start: i64,
    pub end: i64,
    /// A manifest that has these offsets. It is pinned while the point is the newest.
    pub manifest: u64,
    /// The last stable offset, if it was below the end. A restore aborts the transactions that were
    /// open, so it needs the values that they have replaced since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unstable_from: Option<i64>,
}

/// The points that one listing has found.
pub struct Points {
    /// Ascending.
    times: Vec<i64>,
}

impl Points {
    pub async fn list(store: &Store) -> Result<Points> {
        let names = store.list_large(FOLDER).await?;
        Ok(Points { times: names.iter().filter_map(|name| name.parse().ok()).collect() })
    }

    pub fn newest_ms(&self) -> Option<i64> {
        self.times.last().copied()
    }

    /// The newest intact point up to `until_ms`. `problems` gets the later ones that are damaged.
    pub async fn read(
        &self,
        store: &Store,
        until_ms: i64,
        problems: &mut Vec<String>,
    ) -> Result<Option<RestorePoint>> {
        for ms in self.times.iter().rev().filter(|ms| **ms <= until_ms) {
            let name = format!("{FOLDER}/{}", file_name(*ms));
            // The cluster may have thinned it out since the listing.
            let Some(bytes) = store.get(&name, None).await? else { continue };
            match codec::decode(&store.path(&name), &bytes) {
                Ok(point) => return Ok(Some(point)),
                Err(error) => problems.push(error.message().to_owned()),
            }
        }
        Ok(None)
    }

    /// Makes `point` the newest, and deletes those that are older than `keep_ms`, or redundant.
    pub async fn upload(
        &mut self,
        store: &Store,
        point: &mut RestorePoint,
        keep_ms: i64,
    ) -> Result<()> {
        // The clock may have been set back.
        point.ms = point.ms.max(self.newest_ms().map_or(0, |ms| ms.saturating_add(1)));
        let (name, content) = (format!("{FOLDER}/{}", file_name(point.ms)), codec::encode(point));
        // The existing one may be from an attempt whose response was lost.
        if !store.create(&name, content.clone()).await?
            && store.get(&name, None).await? != Some(content)
        {
            return Err(unavailable(format!("{} exists already", store.path(&name))));
        }
        self.times.push(point.ms);

        // The next upload repeats a failed deletion, and the store reports it.
        let obsolete = obsolete(&self.times, keep_ms);
        if store.delete(FOLDER, obsolete.iter().map(|ms| file_name(*ms)).collect()).await.is_ok() {
            self.times.retain(|ms| obsolete.binary_search(ms).is_err());
        }
        Ok(())
    }
}

/// Each time within `keep_ms` keeps a point that precedes it. The newest two always stay, so that
/// a concurrent listing finds at least one.
fn obsolete(times: &[i64], keep_ms: i64) -> Vec<i64> {
    let Some(&now_ms) = times.last() else { return Vec::new() };
    let (mut obsolete, mut kept_ms) = (Vec::new(), None::<i64>);
    for window in times.windows(3) {
        let (ms, next_ms) = (window[0], window[1]);
        let age_ms = now_ms.saturating_sub(next_ms);
        let gap_max_ms = (age_ms / GAP_DIVISOR).min(GAP_MAX_MS);
        if age_ms > keep_ms || kept_ms.is_some_and(|k| next_ms.saturating_sub(k) <= gap_max_ms) {
            obsolete.push(ms);
        } else {
            kept_ms = Some(ms);
        }
    }
    obsolete
}

fn file_name(ms: i64) -> String {
    format!("{ms:015}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    fn kept(interval_ms: usize, end_ms: i64, keep_ms: i64) -> Vec<i64> {
        let mut times = Vec::new();
        for ms in (0..=end_ms).step_by(interval_ms) {
            times.push(ms);
            let gone = obsolete(&times, keep_ms);
            times.retain(|ms| !gone.contains(ms));
        }
        times
    }

    #[test]
    fn points_of_the_default_interval_stay_until_they_expire() {
        let times = kept(600_000, 48 * HOUR_MS, 24 * HOUR_MS);
        assert_eq!((times[0], times.len()), (24 * HOUR_MS - 600_000, 24 * 6 + 2));
    }

    #[test]
    fn frequent_points_are_thinned_out_by_their_age() {
        let times = kept(1_000, HOUR_MS, i64::MAX);
        assert!(times[0] == 0 && times.len() < 200, "{times:?}");
        for pair in times.windows(2) {
            assert!(pair[1] - pair[0] <= 1_000.max((HOUR_MS - pair[1]) / GAP_DIVISOR), "{pair:?}");
        }
    }
}
