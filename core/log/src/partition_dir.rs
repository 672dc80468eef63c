//! A partition's identity, directory, configuration and health, shared by all parts of its log.
//!
//! The deleted and failed states are permanent. This module knows no offsets, and takes no other
//! lock while it holds one.

use crate::batch::HeaderScan;
use crate::checkpoint as names;
use crate::config::LogConfig;
use crate::error::LogError;
use crate::files::replace;
use crate::findings::{Finding, METADATA, Severity};
use crate::segment::Segment;
use crate::store::Store;
use parking_lot::{Mutex, RwLock};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use wellhead_base::TopicId;
use wellhead_base::bugs::{self, Bug};

/// Damage or data loss that a replica must repair from its leader.
#[derive(Debug, Clone)]
pub struct ReplicaDefect {
    pub error: LogError,
    /// Records from this offset on must be fetched again, though their checksums may match.
    pub distrust_from: Option<i64>,
}

pub(crate) struct PartitionDir {
    pub store: Arc<Store>,
    topic: Arc<str>,
    partition: i32,
    dir_name: String,
    path: PathBuf,
    topic_id: Mutex<TopicId>,
    config: RwLock<Arc<LogConfig>>,
    /// The directory was there when this object was made.
    on_disk: bool,
    /// A move has just written the files, so they need no recovery.
    pub is_synced_copy: bool,
    /// Some segment may have a key index, in a file or in memory.
    pub has_key_index: AtomicBool,
    /// Damage was found in the key index since it was last complete.
    pub key_index_damaged: AtomicBool,
    /// No erasure marker lies at or beyond this offset. It is 0 if the log has never had one.
    pub erasures_end: AtomicI64,
    /// Whether a link or mount puts the directory on another file system. Computed once.
    on_other_file_system: OnceLock<bool>,
    failed: OnceLock<LogError>,
    defect: Mutex<Option<ReplicaDefect>>,
    deleted: AtomicBool,
}

impl PartitionDir {
    /// Touches no file.
    pub(crate) fn new(
        store: Arc<Store>,
        topic: &str,
        partition: i32,
        topic_id: TopicId,
        config: LogConfig,
    ) -> Self {
        let dir_name = format!("{topic}-{partition}");
        Self {
            path: store.path.join(&dir_name),
            on_disk: store.has(&dir_name),
            is_synced_copy: false,
            key_index_damaged: AtomicBool::new(false),
            has_key_index: AtomicBool::new(false),
            erasures_end: AtomicI64::new(0),
            dir_name,
            store,
            topic: topic.into(),
            partition,
            topic_id: Mutex::new(topic_id),
            config: RwLock::new(Arc::new(config)),
            on_other_file_system: OnceLock::new(),
            failed: OnceLock::new(),
            defect: Mutex::new(None),
            deleted: AtomicBool::new(false),
        }
    }

    pub(crate) fn topic(&self) -> &str {
        &self.topic
    }
    pub(crate) fn partition(&self) -> i32 {
        self.partition
    }
    pub(crate) fn topic_id(&self) -> TopicId {
        *self.topic_id.lock()
    }
    /// The partition's directory, which exists once something was appended.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
    pub(crate) fn config(&self) -> Arc<LogConfig> {
        self.config.read().clone()
    }
    /// Takes effect with the next append, roll, retention or compaction.
    pub(crate) fn set_config(&self, config: LogConfig) {
        *self.config.write() = Arc::new(config);
    }
    pub(crate) fn was_on_disk(&self) -> bool {
        self.on_disk
    }
    /// The name of its directory: `topic-0`.
    pub(crate) fn dir_name(&self) -> &str {
        &self.dir_name
    }
    /// False when the log has another id already.
    pub(crate) fn adopt_topic_id(&self, id: TopicId) -> bool {
        let mut mine = self.topic_id.lock();
        if mine.is_zero() {
            *mine = id;
        }
        *mine == id
    }
    /// Writes `partition.metadata` for a directory that `load_all` opened without a topic id.
    pub(crate) fn write_topic_id(&self) -> Result<(), LogError> {
        if self.store.disk.exists(&self.path) {
            let text = names::partition_metadata(self.topic_id());
            replace(
                &*self.store.disk,
                &self.path.join(names::PARTITION_METADATA),
                text.as_bytes(),
                true,
            )?;
        }
        Ok(())
    }
    pub(crate) fn set_topic_id(&self, id: TopicId) {
        *self.topic_id.lock() = id;
    }
    /// A sync of the data directory's file system does not reach its files.
    pub(crate) fn is_on_other_file_system(&self) -> bool {
        // A directory created by this object is on the data directory's file system.
        self.on_disk
            && *self
                .on_other_file_system
                .get_or_init(|| !self.store.disk.same_file_system(&self.store.path, &self.path))
    }
    pub(crate) fn is_deleted(&self) -> bool {
        self.deleted.load(Ordering::Acquire)
    }
    /// Returns true for the first caller.
    pub(crate) fn mark_deleted(&self) -> bool {
        !self.deleted.swap(true, Ordering::AcqRel)
    }

    /// Why this partition, and not its directory, is out of service.
    pub(crate) fn damage(&self) -> Option<LogError> {
        self.failed.get().cloned()
    }
    pub(crate) fn writable(&self) -> Result<(), LogError> {
        if self.is_deleted() {
            return Err(LogError::Gone);
        }
        if let Some(e) = self.failed.get() {
            return Err(e.clone());
        }
        self.store.writable()
    }
    pub(crate) fn fail(&self, e: LogError) -> LogError {
        self.report(&e);
        if self.failed.set(e.clone()).is_ok() {
            self.mark_defect(e.clone(), None);
        }
        e
    }

    /// Whether other nodes may have what this partition lacks, so that no gap may be filled.
    pub(crate) fn has_peers(&self) -> bool {
        self.store.replicated.load(Ordering::Relaxed)
            && !self.store.sole_replicas.lock().contains(&self.dir_name)
            && !bugs::on(Bug::ReplicaFillsGap)
    }
    /// The same, except for the quorum's logs, which it checks against their snapshot.
    pub(crate) fn is_data_replica(&self) -> bool {
        self.has_peers() && !self.topic.starts_with("__cluster_")
    }
    /// Whether a gap between two batches means damage. No checksum covers a batch's offset.
    pub(crate) fn forbids_gaps(&self) -> bool {
        self.is_data_replica()
            && !self.config().cleanup.compact
            && self.store.checkpoints.cleaner_offset(self.topic(), self.partition) == 0
    }
    pub(crate) fn defect(&self) -> Option<ReplicaDefect> {
        self.defect.lock().clone()
    }
    pub(crate) fn clear_defect(&self) {
        *self.defect.lock() = None;
    }
    pub(crate) fn mark_defect(&self, error: LogError, distrust_from: Option<i64>) {
        let mut known = self.defect.lock();
        let defect = known.get_or_insert(ReplicaDefect { error, distrust_from });
        defect.distrust_from = defect.distrust_from.into_iter().chain(distrust_from).min();
        self.store.damage_events.add(1);
    }
    /// Reports an error that makes the partition unreadable or unwritable as a finding.
    pub(crate) fn report(&self, e: &LogError) {
        let damaged = matches!(e, LogError::Corrupt { .. });
        // Skipping metadata records would misdescribe other topics.
        let passable = damaged && self.topic() != METADATA;
        let remedy = match e {
            LogError::Corrupt { .. } if passable && self.has_peers() => {
                "the node fetches it again from another replica. If there is none, stop the \
                 node and restore the directory, or skip the corrupt records"
            }
            LogError::Corrupt { .. } if passable => {
                "stop the node and restore the partition directory from a backup, or skip the \
                 corrupt records"
            }
            LogError::Corrupt { .. } => "stop the node and restore the directory from a backup",
            _ if e.is_shortage() => "raise the limit on open files (`ulimit -n`), then restart",
            LogError::Io { .. } => "give the node's user read and write permission, then restart",
            // Offset errors are not findings, and the data directory reports its own.
            _ => return,
        };
        let new = self.store.findings.report(Finding {
            severity: Severity::OutOfService,
            partition: Some((self.topic().to_owned(), self.partition())),
            path: e.path().unwrap_or(self.path()).to_owned(),
            what: format!("{}-{} cannot be served: {e}", self.topic(), self.partition()),
            way_out: Some(remedy.into()),
            passable,
        });
        // A known finding starts no further repair: one may have found the log intact.
        if new && e.is_defect() {
            self.mark_defect(e.clone(), None);
        }
    }

    /// Adds `offset` to a read error and reports it.
    pub(crate) fn damaged_at(&self, offset: i64, e: LogError) -> LogError {
        let LogError::Corrupt { path, what } = e else {
            if e.is_defect() {
                self.report(&e);
            }
            return e;
        };
        let e = LogError::Corrupt {
            path,
            what: format!("offset {offset} cannot be read: {what}").into(),
        };
        self.report(&e);
        e
    }

    /// Like `damaged_at`, but scans the segment's headers to find the offset.
    pub(crate) fn damaged_in(&self, segment: &Segment, e: LogError) -> LogError {
        let Ok(file) = segment.log.open() else { return e };
        let mut scan = HeaderScan::new(&*file, 0, segment.size(), segment.base);
        while let Ok(Some(_)) = scan.next() {}
        self.damaged_at(scan.offset(), e)
    }
}
