//! The settings, topics and bucket faults of one seed.

use super::bucket::Faults;
use super::history::Policy;
use std::time::Duration;
use wellhead_base::env::Rng;
use wellhead_tier::Limits;

pub const PLAIN: &str = "plain";
pub const TRANSACTIONAL: &str = "transactional";
pub const EXPIRING: &str = "expiring";
pub const COMPACTED: &str = "compacted";
/// The incidents create and delete a topic of this name.
pub const REUSED: &str = "reused";
pub const HOUR_MS: i64 = 3_600_000;

#[derive(Debug, Clone)]
pub struct Options {
    /// Retention takes days, and the wall clocks leap between the rounds.
    pub lasts_months: bool,
    pub limits: Limits,
    pub faults: Faults,
    pub bucket_delay_ms: u64,
    pub chunk_bytes: u64,
    pub segment_bytes: u64,
    pub is_page_cache: bool,
    pub deletes_records: bool,
    pub reassigns: bool,
    /// [`EXPIRING`] becomes tiered during the faults, and some uploads are paused at times.
    pub reconfigures: bool,
    /// [`COMPACTED`] has the policy `compact,delete`.
    pub compacted_deletes: bool,
    pub topics: [(&'static str, Policy); 4],
}

impl Options {
    /// Also adds the node properties.
    pub fn draw(
        rng: &mut Rng,
        lasts_months: bool,
        is_page_cache: bool,
        properties: &mut Vec<(String, String)>,
    ) -> Self {
        let mut pick = |values: &[u64]| values[rng.below(values.len() as u64) as usize];
        let chunk_bytes = pick(&[150, 400, 1_500]);
        for (name, value) in [
            ("wellhead.tier.chunk.bytes", chunk_bytes),
            ("wellhead.tier.interval.ms", pick(&[1, 300, 900])),
            ("wellhead.tier.cache.bytes", 1 << 20),
            ("wellhead.tier.local.min.ms", pick(&[0, 0, 300])),
            ("log.retention.check.interval.ms", pick(&[150, 300, 700])),
            ("log.cleaner.backoff.ms", pick(&[100, 400])),
            ("transaction.state.log.num.partitions", 1),
            ("wellhead.disk.reserve.bytes", 131_072),
        ] {
            properties.retain(|property| property.0 != name);
            properties.push((name.into(), value.to_string()));
        }

        let none = Policy::default();
        let (local_ms, total_ms) = if lasts_months {
            (24 * HOUR_MS, 7 * 24 * HOUR_MS)
        } else {
            (pick(&[600, 1_500]) as i64, 2_500)
        };
        let expiring =
            Policy { local_retention_bytes: [Some(0), None][pick(&[0, 1]) as usize], ..none };
        let expiring = match pick(&[0, 1]) {
            0 => Policy { retention_ms: Some(total_ms), ..expiring },
            _ => Policy { retention_bytes: Some(5_000), ..expiring },
        };

        Self {
            lasts_months,
            limits: Limits {
                block_bytes: pick(&[1, 250]),
                range_bytes: pick(&[200, 600, 4 << 20]),
                page_chunks: pick(&[2, 3, 8]) as usize,
                call_timeout: Duration::from_millis(pick(&[300, 800])),
            },
            faults: Faults {
                failures: pick(&[0, 0, 10, 40]),
                stalls: pick(&[0, 0, 10]),
                false_failures: pick(&[0, 20, 80]),
                late_writes: pick(&[0, 20, 80]),
                corrupt_uploads: pick(&[0, 0, 50]),
                unreadable_objects: pick(&[0, 10, 50]),
                outages: pick(&[0, 0, 300]),
            },
            // The uploads of the smallest chunks must keep up with the producers.
            bucket_delay_ms: pick(&[1, 5, if chunk_bytes < 400 { 5 } else { 25 }]),
            chunk_bytes,
            segment_bytes: pick(&[500, 1_500]),
            is_page_cache,
            deletes_records: pick(&[0, 1]) == 1,
            reassigns: pick(&[0, 1]) == 1,
            reconfigures: pick(&[0, 0, 1]) == 1,
            compacted_deletes: pick(&[0, 0, 1]) == 1,
            topics: [
                (PLAIN, Policy { local_retention_bytes: Some(pick(&[0, 1_000])), ..none }),
                (TRANSACTIONAL, Policy { local_retention_ms: Some(local_ms), ..none }),
                (EXPIRING, expiring),
                (COMPACTED, Policy { is_compacted: true, ..none }),
            ],
        }
    }

    pub fn topic_configs(&self, name: &str, policy: Policy) -> Vec<(&'static str, String)> {
        let cleanup = match policy.is_compacted {
            true if self.compacted_deletes => "compact,delete",
            true => "compact",
            false => "delete",
        };
        let bytes = |limit: Option<u64>, unset| limit.map_or(unset, |bytes| bytes as i64);
        let is_tiered = name != EXPIRING || !self.reconfigures;
        vec![
            ("remote.storage.enable", is_tiered.to_string()),
            ("cleanup.policy", cleanup.into()),
            ("wellhead.durability", if self.is_page_cache { "page-cache" } else { "fsync" }.into()),
            ("min.insync.replicas", "2".into()),
            ("segment.bytes", self.segment_bytes.to_string()),
            ("retention.ms", policy.retention_ms.unwrap_or(-1).to_string()),
            ("retention.bytes", bytes(policy.retention_bytes, -1).to_string()),
            ("local.retention.ms", policy.local_retention_ms.unwrap_or(-2).to_string()),
            ("local.retention.bytes", bytes(policy.local_retention_bytes, -2).to_string()),
            ("min.cleanable.dirty.ratio", "0.01".into()),
            ("delete.retention.ms", "50".into()),
        ]
    }
}
