//! Proofs that a part of a compacted log gives the same state as before compaction.
//!
//! A prefix loses a key's value once the cleaner has seen a later one. A suffix loses a deletion
//! once its tombstone has expired. Only the whole log is always right.
//!
//! So a reader that is more than half of `delete.retention.ms` behind, which is assumed to be a day
//! without DESCRIBE_CONFIGS, starts again:
//! - A table whose unread offsets have gaps reads its whole source, and deletes the rows whose keys
//!   are gone. If the source is repartitioned, the stores computed from tables alone are rebuilt.
//! - A snapshot or standby gives way to the whole changelog.

use super::ranges::{Connection, OffsetRanges};
use std::ops::Range;
use wellhead_base::{Code, Result};
use wellhead_client::TopicPartition;

/// Kafka's default for `delete.retention.ms`.
const DELETE_RETENTION_MS: i64 = 86_400_000;

/// Keeps compaction from replacing a committed value with an uncommitted one before a restart has
/// repaired it.
pub const COMPACTION_LAG_MS: i64 = 86_400_000;

/// The table may have missed a deletion.
pub const NEVER_SYNCED: i64 = -1;

/// The configs that bound what the cleaner has done to a topic.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct CleanupPolicy {
    pub compacts: bool,
    pub min_lag_ms: i64,
    pub delete_retention_ms: i64,
    /// None if it is unlimited or unknown.
    pub retention_ms: Option<i64>,
}

impl CleanupPolicy {
    pub fn parse(configs: &[(String, String)]) -> CleanupPolicy {
        let get = |name: &str| configs.iter().find(|(k, _)| k == name).map(|(_, v)| v);
        let number = |name: &str| get(name).and_then(|v| v.parse().ok());
        CleanupPolicy {
            compacts: get("cleanup.policy").is_some_and(|v| v.contains("compact")),
            min_lag_ms: number("min.compaction.lag.ms").unwrap_or(0),
            delete_retention_ms: number("delete.retention.ms").unwrap_or(DELETE_RETENTION_MS),
            retention_ms: number("retention.ms").filter(|ms| *ms >= 0),
        }
    }

    /// Whether every tombstone that was written in the last `age_ms` is still there.
    pub fn keeps_tombstones(self, age_ms: i64) -> bool {
        #[cfg(test)]
        if super::planted::Bug::SuffixWithoutProof.is_planted() {
            return true;
        }
        !self.compacts || is_within(age_ms, self.delete_retention_ms)
    }
}

/// Half of the limit is left for clock skew and for the time that the read takes.
fn is_within(age_ms: i64, limit_ms: i64) -> bool {
    age_ms.saturating_abs() < limit_ms / 2
}

impl Connection<'_> {
    /// Without DESCRIBE_CONFIGS, which applications need not have: the defaults of a changelog.
    pub fn cleanup_policy(self, topic: &str) -> Result<CleanupPolicy> {
        match self.cluster.topic_configs(topic) {
            Err(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => Ok(CleanupPolicy {
                compacts: true,
                min_lag_ms: COMPACTION_LAG_MS,
                delete_retention_ms: DELETE_RETENTION_MS,
                retention_ms: None,
            }),
            configs => Ok(CleanupPolicy::parse(&configs?)),
        }
    }

    /// Whether tombstones from `position` on, all written after `synced_ms`, may have expired.
    pub fn may_lack_tombstones(
        self,
        source: &TopicPartition,
        position: i64,
        synced_ms: i64,
    ) -> Result<bool> {
        let age_ms = self.clock.wall_ms().saturating_sub(synced_ms);
        if synced_ms == NEVER_SYNCED {
            return Ok(true);
        }
        if age_ms == 0 || self.cleanup_policy(&source.topic)?.keeps_tombstones(age_ms) {
            return Ok(false);
        }
        // The cleaner stops at the last stable offset.
        let extent = self.extents([source.clone()])?[source].clone();
        // A trimmed topic with an unknown policy may not be compacted at all.
        if extent.start > 0 {
            match self.cluster.topic_configs(&source.topic) {
                Err(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => return Ok(false),
                configs => drop(configs?),
            }
        }
        Ok(self.count(source, position.max(extent.start)..extent.end)? < extent.end - position)
    }

    pub fn count(self, tp: &TopicPartition, range: Range<i64>) -> Result<i64> {
        let mut records = 0;
        self.read([(tp.clone(), range)].into(), |set| {
            records += set.len() as i64;
            Ok(())
        })?;
        Ok(records)
    }

    /// Whether no record from `boundary` on has replaced an earlier one. `is_changelog`: the
    /// timestamps are the times of writing.
    ///
    /// The cleaner works in offset order. So it has not reached the boundary while the key of the
    /// first record after it has a second version. `Worker::write_all` provides that version.
    pub fn is_prefix_intact(
        self,
        tp: &TopicPartition,
        extent: Range<i64>,
        boundary: i64,
        is_changelog: bool,
    ) -> Result<bool> {
        #[cfg(test)]
        if super::planted::Bug::PrefixWithoutProof.is_planted() {
            return Ok(true);
        }
        if boundary <= extent.start || boundary >= extent.end {
            return Ok(true);
        }

        let mut reader = self.open(OffsetRanges::from([(tp.clone(), boundary..extent.end)]))?;
        let mut tail = Vec::new();
        while let Some(sets) = reader.poll()? {
            let records = sets.iter().flat_map(|set| set.iter()).take(2);
            tail.extend(records.map(|r| (r.offset, r.timestamp, r.key.map(<[u8]>::to_vec))));
            if tail.len() >= 2 {
                reader.ranges.finish(tp)?;
            }
        }

        let Some((offset, time, key)) = tail.first() else {
            // It has only markers and aborted records, or its tombstones have expired.
            return Ok(is_changelog
                || !self.cleanup_policy(&tp.topic)?.compacts
                || self.count(tp, extent.start..boundary)? == boundary - extent.start);
        };
        if *offset == boundary && tail.get(1).is_some_and(|r| (r.0, &r.2) == (offset + 1, key)) {
            return Ok(true);
        }
        let policy = self.cleanup_policy(&tp.topic)?;
        let is_recent = is_within(self.clock.wall_ms().saturating_sub(*time), policy.min_lag_ms);
        if !policy.compacts || is_changelog && is_recent {
            return Ok(true);
        }

        let (mut records, mut has_version) = (0, false);
        self.read(OffsetRanges::from([(tp.clone(), extent.start..boundary)]), |set| {
            records += set.len() as i64;
            has_version = has_version || set.keys().any(|k| k == key.as_deref());
            Ok(())
        })?;
        // A transaction marker may lie at the boundary.
        Ok(records == boundary - extent.start || has_version && *offset <= boundary + 1)
    }
}
