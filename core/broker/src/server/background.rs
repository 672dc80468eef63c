//! Background tasks: retention, compaction (Kafka's `LogCleaner`), scrubbing, log recovery and key
//! reloading. Periodic work handles one partition at a time, so a task uses at most one core.

pub(super) mod eraser;

use super::unread_input::UnreadInput;
use super::{earlier_loads, guessed_retention};
use crate::authentication::owner;
use crate::config::{dynamic_int, dynamic_millis, dynamic_text, log_config};
use crate::inter_broker::quorum::MetadataQuorum;
use crate::node::Node;
use crate::partition::Partition;
use crate::security::ListenerSecurity;
use crate::share::{QueueOffsets, keep_queues_loaded};
use crate::tier::RetentionRequest;
use std::collections::HashSet;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::bugs::{self, Bug};
use wellhead_log::{LogConfig, RetentionScope, ScrubCursor};
use wellhead_net::task::Task;
use wellhead_quorum::QUORUM_TOPIC;
use wellhead_state::image::{METADATA_TOPIC, OFFSETS_TOPIC};

const KEY_RELOAD_INTERVAL: Duration = Duration::from_secs(10);
/// The longest interval between retention runs while a disk is full and its reserve drains.
const FULL_DISK_RETENTION_INTERVAL: Duration = Duration::from_secs(5);
/// How often the scrub checks whether a pass is due, and how much it reads at once.
const SCRUB_CHECK: Duration = Duration::from_secs(2);
const SCRUB_STEP_BYTES: u64 = 1 << 20;
/// Missing partition folders get a log line each, up to this many.
const MISSING_LOGGED_MAX: usize = 100;

/// Starts the tasks. They end when they are aborted.
pub fn start(node: &Arc<Node>) -> Vec<Task<()>> {
    let mut tasks = vec![
        Task::spawn_on(&node.runtime, run_retention(node.clone())),
        Task::spawn_on(&node.runtime, reload_keys(Arc::downgrade(node))),
        Task::spawn_on(&node.runtime, super::hanging_transactions::run(node.clone())),
        Task::spawn_on(&node.runtime, super::key_indexer::run(node.clone())),
        Task::spawn_on(&node.runtime, keep_queues_loaded(node.shares.clone())),
    ];
    if node.config.bool("log.cleaner.enable") {
        tasks.push(Task::spawn_on(&node.runtime, run_log_cleaner(node.clone())));
    }
    tasks.push(Task::spawn_on(&node.runtime, eraser::run(node.clone())));
    tasks.push(Task::spawn_on(&node.runtime, scrub(node.clone())));
    if node.dirs.is_jbod() {
        tasks.push(Task::spawn_on(&node.runtime, super::replica_mover::run(node.clone())));
    }

    warn_stray_partitions(node);
    report_missing(node);
    // A member reports them to the controller instead (`cluster::dir_assignments`).
    if node.dirs.is_jbod() && !node.member() {
        let noting = node.clone();
        tasks.push(Task::spawn_on(&node.runtime, async move {
            if let Err(e) = noting.record_dir_assignments().await {
                tracing::warn!("cannot record the partitions' log directories: {e}");
            }
        }));
    }

    if !node.dirs.was_clean() {
        node.set_recovering(true);
        let (blocking, threads) = (
            node.clone(),
            dynamic_int(&node.config, &node.metadata.image(), "num.recovery.threads.per.data.dir")
                .max(1) as usize,
        );
        tasks.push(node.spawn_blocking(move || {
            for (topic, partition, e) in blocking.dirs.load_all(threads) {
                tracing::error!(topic, partition, "a partition is out of service: {e}");
            }
            blocking.set_recovering(false);
        }));
    }

    tasks
}

pub(super) fn retention_period(node: &Node) -> Duration {
    node.config
        .millis("log.retention.check.interval.ms")
        .min(node.config.millis("producer.id.expiration.check.interval.ms"))
}

pub(super) fn compaction_period(node: &Node) -> Duration {
    dynamic_millis(&node.config, &node.metadata.image(), "log.cleaner.backoff.ms")
}

/// Folders of unknown partitions come from an interrupted deletion or from mismatched metadata.
/// They are kept, since deleting them could lose data.
fn warn_stray_partitions(node: &Node) {
    let image = node.metadata.image();
    let known = |topic: &str, partition: i32| {
        topic == METADATA_TOPIC
            || topic == QUORUM_TOPIC
            || image.partition(topic, partition).is_some()
    };
    let strays: Vec<String> = node
        .dirs
        .partitions_on_disk()
        .into_iter()
        .filter(|(t, p)| !known(t, *p))
        .map(|(t, p)| format!("{t}-{p}"))
        .collect();
    if !strays.is_empty() && node.is_current(&image) {
        tracing::warn!(
            directories = strays.len(),
            first = strays[0],
            "the data directory holds partitions of topics that do not exist; they are left alone"
        );
    }
}

/// Reports the partitions that held durable records and have no folder. A request for such a
/// partition fails, but nothing requests those of internal topics: ListGroups would leave out the
/// groups of a lost `__consumer_offsets` folder without a word.
fn report_missing(node: &Node) {
    let image = node.metadata.image();
    let mut missing = node.dirs.partitions_missing(&image);
    // Replica repair reports and restores the others.
    missing.retain(|(t, p)| image.partition(t, *p).is_some_and(|p| p.replicas.len() == 1));
    missing.retain(|(topic, partition)| !node.dirs.report_twin(topic, *partition));
    for (topic, partition) in missing.iter().take(MISSING_LOGGED_MAX) {
        let lost = if topic == OFFSETS_TOPIC { "groups and committed offsets" } else { "records" };
        tracing::error!(
            "the folder {topic}-{partition} is missing, so its {lost} are unavailable. Stop the \
             node and restore the folder; `wellhead doctor --data DIR` lists the options"
        );
    }
    if missing.len() > MISSING_LOGGED_MAX {
        let more = missing.len() - MISSING_LOGGED_MAX;
        tracing::error!("{more} more partition folders are missing");
    }
}

/// The partitions whose config matches. Those without files are skipped, so they are not opened.
pub(super) fn partitions(node: &Node, wanted: impl Fn(&LogConfig) -> bool) -> Vec<Arc<Partition>> {
    let topics: HashSet<Arc<str>> = {
        let image = node.metadata.image();
        image
            .topics()
            .filter(|t| {
                node.is_current(&image) && wanted(&log_config(&node.config, &image, Some(t)))
            })
            .map(|t| t.name.clone())
            .collect()
    };
    if topics.is_empty() {
        return Vec::new();
    }
    let on_disk = node.dirs.partitions_on_disk();
    on_disk
        .iter()
        .filter(|(t, _)| topics.contains(t.as_str()))
        .filter_map(|(t, p)| node.partition(t, *p).ok())
        .collect()
}

async fn run_retention(node: Arc<Node>) {
    let period = retention_period(&node).max(Duration::from_millis(10));
    let has_reserve = node.config.int("wellhead.disk.reserve.bytes") > 0;
    earlier_loads::declare_purposes(&node).await;

    let mut left = period;
    loop {
        let pause = if has_reserve { left.min(FULL_DISK_RETENTION_INTERVAL) } else { left };
        tokio::time::sleep(pause).await;
        left -= pause;
        let now_ms = node.clock.mono_ms();
        if left.is_zero()
            || node.dirs.full().is_some()
            || node.partitions.all().iter().any(|p| p.2.full_replicas(now_ms) > 0)
        {
            left = period;
            retain_all(&node).await;
        }
    }
}

pub(super) async fn retain_all(node: &Arc<Node>) {
    earlier_loads::declare_purposes(node).await;
    let (blocking, queues) =
        (node.clone(), QueueOffsets::of_led_partitions(&node.shares.coordinator).await);
    // If the work panicked, the next round may succeed.
    let _ = node.spawn_blocking(move || apply_retention(&blocking, &queues)).await;
}

fn apply_retention(node: &Node, queues: &QueueOffsets) {
    node.dirs.fill_reserves();
    node.tier.store_starts();

    let mut all = partitions(node, |_| true);
    // A restored partition has no files until its first append, but its archive expires.
    let has_only_archive = |p: &Arc<Partition>| {
        p.log.is_loaded() && p.log.log_start_offset() > 0 && !p.log.has_segments()
    };
    all.extend(node.partitions.all().into_iter().map(|(.., p)| p).filter(has_only_archive));

    let unfinished = queues.unfinished(&node.metadata.image());
    let unread = UnreadInput::of(node, &all);
    let is_suspended = guessed_retention::is_suspended(node, &all, &unfinished);
    for partition in all {
        if node.stopping() {
            return;
        }
        let mut scope = RetentionScope {
            now_ms: node.clock.expiry_ms(),
            is_leader: partition.check_leader().is_ok(),
            needs_space: partition.full_replicas(node.clock.mono_ms()) > 0,
            bounds: unfinished.retention_bounds(node, &partition.log),
        };
        scope.bounds.by_time = unread.first_offset(node, &partition).min(scope.bounds.by_time);
        if is_suspended && guessed_retention::governs(node, &partition.log) {
            scope.bounds.by_time = 0;
        }
        if bugs::on(Bug::FollowerAppliesRetention) && !scope.is_leader {
            (scope.now_ms, scope.is_leader) = (Some(node.quorum_clock.machine.wall_ms()), true);
        }

        let RetentionScope { now_ms, needs_space, bounds, .. } = scope;
        let request = RetentionRequest { now_ms, needs_space, bounds };
        let is_tiered = node.tier.request_retention(&partition, request);
        scope.is_leader &= !is_tiered;
        let log = &partition.log;
        let mut result = log.retain_replica(scope);
        if is_tiered && result.is_ok() && log.full() {
            result = log.trim_first_segment().and(result);
        }
        // Followers must learn a new start even if nothing more is appended.
        partition.followers.wake();

        match result {
            Ok(done) if done.segments_deleted > 0 => {
                tracing::info!(
                    topic = log.topic(),
                    partition = log.partition(),
                    segments = done.segments_deleted,
                    bytes = done.bytes_deleted,
                    "retention"
                );
            }
            Ok(_) => {}
            Err(e) => tracing::warn!(
                topic = log.topic(),
                partition = log.partition(),
                "retention failed: {e}"
            ),
        }
    }
}

async fn run_log_cleaner(node: Arc<Node>) {
    loop {
        tokio::time::sleep(compaction_period(&node).max(Duration::from_millis(10))).await;
        compact_all(&node).await;
    }
}

/// Compacts what is due, one log after the other, at the pace of
/// `log.cleaner.io.max.bytes.per.second`.
pub(super) async fn compact_all(node: &Arc<Node>) {
    let finding = node.clone();
    let compacted = node
        .spawn_blocking(move || partitions(&finding, |config| config.cleanup.compact))
        .await
        .unwrap_or_default();
    let queues = QueueOffsets::of_compacted_replicas(&node.shares.coordinator).await;
    let unfinished = queues.unfinished(&node.metadata.image());
    for partition in compacted {
        let keep_from = unfinished.first_offset(node, &partition.log);
        let mut more = true;
        while more && !node.stopping() {
            let (working, replica) = (node.clone(), partition.clone());
            // A panic in one partition must not stop the others.
            let done = node.spawn_blocking(move || compact(&working, &replica, keep_from)).await;
            let (bytes, left) = done.unwrap_or((0, false));
            throttle_cleaner(node, bytes).await;
            more = left;
        }
    }
}

/// Pauses after the cleaner has read and written `bytes`.
pub(super) async fn throttle_cleaner(node: &Node, bytes: u64) {
    let name = "log.cleaner.io.max.bytes.per.second";
    let rate = dynamic_text(&node.config, &node.metadata.image(), name);
    let pause = throttle_time(bytes, rate.parse().unwrap_or(f64::MAX));
    if !pause.is_zero() {
        tokio::time::sleep(pause).await;
    }
}

/// Verifies a cluster member's logs at the pace of `wellhead.scrub.bytes.per.second`.
async fn scrub(node: Arc<Node>) {
    let setting = |name| dynamic_int(&node.config, &node.metadata.image(), name).max(0) as u64;
    let mut finished: Option<Instant> = None;
    loop {
        let interval = Duration::from_millis(setting("wellhead.scrub.interval.ms"));
        tokio::time::sleep(interval.clamp(Duration::from_millis(10), SCRUB_CHECK)).await;
        let enabled = node.member() && setting("wellhead.scrub.bytes.per.second") > 0;
        if !enabled
            || !node.is_current(&node.metadata.image())
            || finished.is_some_and(|at| at.elapsed() < interval)
        {
            continue;
        }
        scrub_metadata(&node).await;
        let finding = node.clone();
        let mut all =
            node.spawn_blocking(move || partitions(&finding, |_| true)).await.unwrap_or_default();
        // A node that restarts often must not verify the same few logs each time.
        let first = node.rng.lock().below(all.len().max(1) as u64) as usize;
        all.rotate_left(first);
        for partition in all {
            let mut cursor = ScrubCursor::default();
            while let rate @ 1.. = setting("wellhead.scrub.bytes.per.second") {
                let log = partition.log.clone();
                let step =
                    node.spawn_blocking(move || (log.scrub(&mut cursor, SCRUB_STEP_BYTES), cursor));
                // The log reports its damage itself.
                let Ok((Ok(Some(bytes)), next)) = step.await else { break };
                cursor = next;
                node.repairs.scrubbed_bytes.add(bytes);
                tokio::time::sleep(throttle_time(bytes, rate as f64)).await;
            }
        }
        finished = Some(Instant::now());
    }
}

/// Snapshots keep these files small, so they are read in one step.
async fn scrub_metadata(node: &Node) {
    let Some(MetadataQuorum::Native(quorum)) = node.cluster().map(|c| &*c.quorum) else { return };
    match quorum.scrub().await {
        Ok(repaired) => node.repairs.repaired.add(u64::from(repaired)),
        Err(_) if node.stopping() => {}
        Err(e) => tracing::error!(
            "cannot verify or replace this node's metadata files: {e}. Check its disk, and restart \
             it while the other voters run (docs/guides/recovery.md)"
        ),
    }
}

/// The time for `bytes` at `rate` bytes per second; at most a day, since the rate may change.
fn throttle_time(bytes: u64, rate: f64) -> Duration {
    Duration::from_secs_f64((bytes as f64 / rate.max(1.0)).min(86_400.0))
}

/// One compaction step. Returns the bytes read and written, and whether work remains.
fn compact(node: &Node, partition: &Arc<Partition>, keep_from: i64) -> (u64, bool) {
    let log = &partition.log;
    let Some(now_ms) = node.clock.expiry_ms() else { return (0, false) };
    // With a full ISR every replica has what is visible. Otherwise one may lack any tombstone.
    let visible = log.high_watermark().min(node.tier.tombstones_needed_from(partition));
    let in_sync = node
        .metadata
        .image()
        .partition(log.topic(), log.partition())
        .is_some_and(|p| p.isr.len() == p.replicas.len());
    let keep_from = keep_from.min(node.tier.compaction_limit(partition));
    match log.compact_replica(now_ms, if in_sync { visible } else { 0 }, keep_from) {
        Ok(done) => {
            if done.ran {
                let (before, after) = (done.bytes_before, done.bytes_after);
                tracing::info!(
                    topic = log.topic(),
                    partition = log.partition(),
                    before,
                    after,
                    "compacted"
                );
            }
            (done.bytes_before + done.bytes_after, done.more)
        }
        Err(e) => {
            tracing::warn!(
                topic = log.topic(),
                partition = log.partition(),
                "compaction failed: {e}"
            );
            (0, false)
        }
    }
}

/// Reloads changed keys and certificates until the node is dropped.
async fn reload_keys(node: Weak<Node>) {
    loop {
        tokio::time::sleep(KEY_RELOAD_INTERVAL).await;
        let Some(node) = node.upgrade() else { return };
        if !node.config.listener_security.iter().any(ListenerSecurity::has_keys) {
            return;
        }
        let looking = node.clone();
        let _ = node
            .spawn_blocking(move || {
                let dir = Path::new(looking.embedded_name());
                if let Err(e) = crate::cluster::certificate::refresh(&looking, dir) {
                    tracing::warn!("cannot reissue the certificate: {e}");
                }
                looking.config.renew_certificates(&looking.metadata.image());
                owner::publish(dir, &looking);
                for (security, listener) in
                    looking.config.listener_security.iter().zip(&looking.config.listeners)
                {
                    if let Some(b) = &security.bearer {
                        b.refresh(&listener.text);
                    }
                }
            })
            .await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cleaner_pauses_for_what_it_read_and_wrote() {
        assert_eq!(throttle_time(3_000_000, 1_000_000.0), Duration::from_secs(3));
        assert_eq!(throttle_time(u64::MAX, f64::MAX), Duration::ZERO);
        assert_eq!(throttle_time(u64::MAX, 0.0), Duration::from_hours(24));
    }
}
