//! Checks the data directories before a node opens them.
//!
//! The real opening code runs on an in-memory [`Overlay`]. So the checks see the result of log
//! recovery, and a rejected directory is left unchanged.

use crate::config::Config;
use crate::metadata::{self, MetadataLogLimits, ReplayedMetadata, cannot_serve, salvage};
use crate::storage::log_dirs::{LogDirPaths, LogDirs, open_error};
use std::path::Path;
use std::sync::Arc;
use tracing::dispatcher::{Dispatch, with_default};
use wellhead_base::env::{Clock, Disk, Rng};
use wellhead_base::{Code, Error, Result};
use wellhead_log::preflight;
use wellhead_log::{CommitMode, LogDir, LogDirOptions, LogError, OverlayDisk};
use wellhead_quorum::{QUORUM_TOPIC, Quorum, QuorumDamage, is_initialized, under_repair};
use wellhead_state::image::{ImageSettings, METADATA_TOPIC, MetadataImage};

/// The replayed metadata, and warnings for the operator.
pub struct PreflightReport {
    pub metadata: ReplayedMetadata,
    /// Of a member's metadata; opening the node sets it aside.
    pub damage: Option<QuorumDamage>,
    pub offline: Vec<String>,
    pub lost_identity: Option<String>,
}

/// An error means that the node must not start. Blocks on the disk.
pub fn check(
    paths: &LogDirPaths,
    config: &Config,
    disk: &Arc<dyn Disk>,
    clock: &Arc<dyn Clock>,
    options: &LogDirOptions,
    rng: &mut Rng,
) -> Result<PreflightReport> {
    // Keeps other brokers from changing the directories during the checks.
    let mut locks = Vec::new();
    for lock in paths.all().map(|(dir, _)| dir.join(".lock")).filter(|lock| disk.exists(lock)) {
        match disk.lock(&lock) {
            Err(e) if e.kind() == std::io::ErrorKind::WouldBlock => {
                let dir = lock.parent().unwrap_or(&lock);
                return Err(open_error(dir, &LogError::Locked(dir.to_owned())));
            }
            // Opening the directory reports other errors.
            lock => locks.extend(lock),
        }
    }

    if let Some((dir, _)) = paths.all().find(|(dir, _)| disk.exists(&dir.join(salvage::STAGING))) {
        return Err(cannot_serve(dir, "`wellhead cluster recover` was interrupted; run it again"));
    }

    let shadow: Arc<dyn Disk> = OverlayDisk::of(disk.clone());
    let options =
        LogDirOptions { commit: CommitMode::Manual, recover_at_close_ms: 0, ..options.clone() };
    // Suppresses logging, which the real open repeats.
    with_default(&Dispatch::none(), || {
        let mut dirs = LogDirs::open(
            paths,
            &shadow,
            clock,
            &options,
            config.node_id,
            config.joining_cluster_id.as_deref(),
            rng,
        )?;

        let (log_dir, _) = dirs.metadata();
        if dirs.is_member() && !first_join_interrupted(config, &dirs, &shadow)? {
            let mut damage = None;
            if config.kafka_controllers.is_empty() && Quorum::check_supported().is_ok() {
                let log = metadata::open_log(log_dir, metadata_log_limits(config))?;
                damage = Quorum::check(&shadow, log_dir, &log, &metadata::verify_snapshot)
                    .map_err(|e| quorum_error(&e))?;
            }
            // The quorum supplies the metadata once it is open.
            let metadata = ReplayedMetadata::unknown(MetadataImage::new(settings(config, &dirs)));
            return Ok(PreflightReport {
                metadata,
                damage,
                offline: Vec::new(),
                lost_identity: None,
            });
        }

        if !dirs.is_member() && is_initialized(&**disk, log_dir.path()) {
            return Err(cannot_serve(
                log_dir.path(),
                "it belongs to a cluster member, but its meta.properties is missing or outdated. \
                 Restore that file, or move the directory aside and let the node join with an \
                 empty one (docs/guides/recovery.md)",
            ));
        }

        check_has_metadata(&dirs, &**disk)?;
        let metadata = metadata::replay(
            log_dir,
            &*shadow,
            settings(config, &dirs),
            metadata_log_limits(config),
        )?;
        if metadata.is_empty() {
            check_is_empty(&dirs, log_dir, &**disk)?;
        }

        dirs.stray_duplicates(&*shadow, &metadata.image)?;
        dirs.set_kafka_dirs(&metadata.directories);
        let (offline, lost_identity) = (
            offline_warnings(&dirs, &metadata.image),
            lost_identity_warning(paths, &dirs, &**disk),
        );
        Ok(PreflightReport { metadata, damage: None, offline, lost_identity })
    })
}

/// Whether a lone node was marked as a member, and stopped before the quorum had its first
/// snapshot. Its metadata log is then still that of a lone node, and the only copy.
fn first_join_interrupted(config: &Config, dirs: &LogDirs, disk: &Arc<dyn Disk>) -> Result<bool> {
    let (dir, _) = dirs.metadata();
    let had_quorum = dir.has(QUORUM_TOPIC, 0)
        || dir.partitions_missing().iter().any(|(topic, _)| topic == QUORUM_TOPIC)
        || under_repair(&**disk, dir.path())
        || Quorum::has_snapshot(disk, dir).unwrap_or(true);
    if had_quorum {
        return Ok(false);
    }
    let folder = dir.path().join(format!("{METADATA_TOPIC}-0"));
    let found = salvage::read(&**disk, &folder, &[], &settings(config, dirs));
    let found = found.map_err(|e| quorum_error(&e))?;
    Ok(found.is_some_and(|found| found.image.nodes().all(|node| node.id == config.node_id)))
}

pub fn quorum_error(e: &std::io::Error) -> Error {
    Error::new(Code::FS, format!("this node's cluster metadata cannot be opened: {e}"))
}

pub fn settings(config: &Config, dirs: &LogDirs) -> ImageSettings {
    const FACTOR: &str = "default.replication.factor";
    ImageSettings {
        cluster_id: dirs.cluster_id().to_owned(),
        node_id: config.node_id,
        default_partitions: config.int("num.partitions") as i32,
        default_replication_factor: config.given(FACTOR).map(|_| config.int(FACTOR) as i16),
        is_min_isr_configured: config.given("min.insync.replicas").is_some(),
        groups: config.group_defaults(),
    }
}

pub fn metadata_log_limits(config: &Config) -> MetadataLogLimits {
    MetadataLogLimits {
        segment_bytes: config.int("metadata.log.segment.bytes").max(1) as u64,
        snapshot_bytes: config.int("metadata.log.max.record.bytes.between.snapshots").max(1) as u64,
    }
}

pub fn offline_warnings(dirs: &LogDirs, image: &MetadataImage) -> Vec<String> {
    let failed = dirs.all().iter().filter_map(|d| Some((d, d.log.as_ref().err()?)));
    let mut warnings: Vec<String> = failed
        .map(|(d, e)| format!("the data directory {} is out of service: {e}", d.path.display()))
        .collect();
    warnings.extend(dirs.describe_offline(image));
    warnings
}

/// Partitions without metadata must not be mistaken for a new directory.
fn check_has_metadata(dirs: &LogDirs, disk: &dyn Disk) -> Result<()> {
    let (log_dir, _) = dirs.metadata();
    if log_dir.has(METADATA_TOPIC, 0) {
        return Ok(());
    }
    check_is_empty(dirs, log_dir, disk)?;
    // Where the folders are gone too, the recovery points still know what was there.
    match log_dir.partitions_missing().first() {
        Some((topic, partition)) => Err(without_metadata(
            log_dir.path(),
            &format!("its recovery points name {topic}-{partition}"),
            disk,
        )),
        None => Ok(()),
    }
}

fn check_is_empty(dirs: &LogDirs, log_dir: &LogDir, disk: &dyn Disk) -> Result<()> {
    let partitions: Vec<_> = dirs
        .partitions_on_disk()
        .into_iter()
        .filter(|(topic, _)| topic != METADATA_TOPIC)
        .collect();
    match partitions.first() {
        Some((topic, partition)) => {
            let what =
                format!("there are {} partition(s), {topic}-{partition} first", partitions.len());
            Err(without_metadata(log_dir.path(), &what, disk))
        }
        None => Ok(()),
    }
}

fn without_metadata(dir: &Path, what: &str, disk: &dyn Disk) -> Error {
    let zookeepers = preflight::meta_properties(disk, dir)
        .is_ok_and(|m| m.contains_key("broker.id") && !m.contains_key("node.id"));
    let advice = if zookeepers {
        "Migrate this ZooKeeper-mode Apache Kafka to KRaft first, or copy its topics with a client"
    } else {
        "Restore it from the same backup, or set metadata.log.dir to the directory that has it"
    };
    cannot_serve(
        dir,
        &format!("{what}, but the cluster's metadata, {METADATA_TOPIC}-0, is missing. {advice}"),
    )
}

/// A directory that has lost its `meta.properties` is served under a new cluster id.
fn lost_identity_warning(paths: &LogDirPaths, dirs: &LogDirs, disk: &dyn Disk) -> Option<String> {
    let known = |dir: &Path| {
        preflight::meta_properties(disk, dir).is_ok_and(|m| m.contains_key("cluster.id"))
    };
    if dirs.partitions_on_disk().is_empty()
        || paths.dirs.iter().chain([&paths.metadata]).any(|d| known(d))
    {
        return None;
    }
    let dir = paths.metadata.display();
    Some(format!(
        "{dir} has lost its meta.properties, and with it the cluster's id: clients see a new \
         cluster.id, with the same topics"
    ))
}
