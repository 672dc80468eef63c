//! Retention in an embedded broker whose directory does not know its own: one that was restored,
//! migrated or last used by release 0.4.
//!
//! The broker may be a reader of a service that keeps its records, or a program that relies on the
//! default to free its disk. Only a program that writes can fill a disk. So the default applies
//! once a client has written, unless the directory shows that it had a longer retention.

use crate::config::remembered::RememberedSettings;
use crate::config::{Source, topic_synonyms};
use crate::node::Node;
use crate::partition::Partition;
use crate::share::UnfinishedJobs;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, UNIX_EPOCH};
use wellhead_base::props::{self, topic};
use wellhead_log::{LocalRetention, PartitionLog};
use wellhead_state::image::Topic;

/// A segment that was overdue for this long had not merely been waiting for the next check.
const OVERDUE_MIN_MS: i64 = 86_400_000;

/// Whether this round must spare the partitions that [`governs`] selects. Blocks on the disk.
pub(super) fn is_suspended(node: &Node, all: &[Arc<Partition>], jobs: &UnfinishedJobs) -> bool {
    if !is_guessed(node, None) {
        return false;
    }
    let governed: Vec<_> = all.iter().filter(|partition| governs(node, &partition.log)).collect();
    // A full disk rejects the writes that would show the need.
    let has_writer = node.dirs.full().is_some() || governed.iter().any(|p| p.records_in.get() > 0);

    // The writer may be the service, which has attached with its own retention.
    let stored = RememberedSettings::read(node.dirs.metadata().0.path());
    !has_writer
        || !stored.is_ok_and(|settings| !settings.has_retention())
        || governed.iter().any(|partition| was_overdue(node, &partition.log, jobs))
}

pub(super) fn governs(node: &Node, log: &PartitionLog) -> bool {
    log.config().cleanup.delete
        && node.topic(log.topic()).is_some_and(|t| is_guessed(node, Some(&t)))
}

/// Whether a topic, or else one without configs, has only the built-in `retention.ms` to go by.
pub(super) fn is_guessed(node: &Node, topic: Option<&Topic>) -> bool {
    if !node.guesses_retention.load(Relaxed) || node.member() {
        return false;
    }
    let property = props::find(topic::TABLE, "retention.ms").expect("it is in the table");
    let effective = topic_synonyms(&node.config, &node.metadata.image(), topic, property).remove(0);
    effective.source == Source::Default && effective.value == property.default
}

/// Whether the earlier release would have deleted the log's first segment under the default.
fn was_overdue(node: &Node, log: &PartitionLog, jobs: &UnfinishedJobs) -> bool {
    let Some(upgrade) = node.upgrade.get() else { return false };
    let limits = LocalRetention {
        now_ms: Some(upgrade.last_run_ms.saturating_sub(OVERDUE_MIN_MS)),
        retention_ms: log.config().retention_ms,
        retention_bytes: -1,
        age_min_ms: 0,
        has_remote_reads: false,
        bounds: jobs.retention_bounds(node, log),
    };
    log.load().is_ok()
        && log.local_retention_end(&limits).is_ok_and(|end| end > log.log_start_offset())
        && has_segment_from(log, upgrade.upgraded_ms)
}

/// Whether a segment was last written by that time. A later backfill is no evidence.
fn has_segment_from(log: &PartitionLog, time_ms: i64) -> bool {
    let time = UNIX_EPOCH + Duration::from_millis(time_ms.max(0) as u64);
    let files = std::fs::read_dir(log.path()).into_iter().flatten().flatten();
    let mut segments = files.filter(|file| file.path().extension().is_some_and(|end| end == "log"));
    segments.any(|file| file.metadata().and_then(|m| m.modified()).is_ok_and(|at| at <= time))
}
