//! A data directory as its partitions see it: the disk, the folders that are there, how its last
//! life ended, and whether it may still be written.
//!
//! Owns: the lock file, the names of folders, going offline. Knows no open partition
//! ([`crate::shared`]), and its own locks are leaves.
//! Invariants: once offline, always offline: nothing is appended, synced, checkpointed or
//! acknowledged any more, and reads go on.

use crate::checkpoint as files;
use crate::config::LogDirOptions;
use crate::disk_full::DiskSpace;
use crate::error::LogError;
use crate::files::FilePool;
use crate::findings::{Finding, Findings, Severity};
use crate::naming::{parse_dir_name, suffixed_dir_name};
use crate::offset_checkpoints::OffsetCheckpoints;
use std::collections::{HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use wellhead_base::TopicId;
use wellhead_base::env::{Clock, Disk, DiskFile, OpenMode};
use wellhead_base::lock::Mutex;
use wellhead_base::meter::Counter;

pub(crate) struct Store {
    pub path: PathBuf,
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub options: LogDirOptions,
    pub pool: Arc<FilePool>,
    pub checkpoints: OffsetCheckpoints,
    pub findings: Findings,
    pub space: DiskSpace,
    /// How often a partition was found damaged.
    pub damage_events: Counter,
    /// As `options.replicated`, and also once its node has founded a cluster.
    pub replicated: AtomicBool,
    /// Folders that have no other replica, in a directory that is `replicated`.
    pub sole_replicas: Mutex<HashSet<String>>,
    /// Directories found at open or made since.
    on_disk: Mutex<HashSet<String>>,
    /// Partitions that the journal's replay could not restore, or whose name something else has, by
    /// directory name.
    damaged: Mutex<HashMap<String, LogError>>,
    was_clean: bool,
    /// A sync of an earlier life failed: what lies past the recovery points may be in memory only,
    /// and its pages clean.
    had_sync_failure: bool,
    offline: OnceLock<Arc<str>>,
    on_offline: Box<dyn Fn() + Send + Sync>,
    closed: AtomicBool,
    /// Recoveries that are not done by this time (monotonic milliseconds) are given up: a close
    /// does not wait for them.
    recover_until: AtomicI64,
    lock: Mutex<Option<Arc<dyn DiskFile>>>,
}

/// What opening the directory found.
pub(crate) struct OpenedDir {
    pub lock: Arc<dyn DiskFile>,
    /// The clean-shutdown marker was there.
    pub was_clean: bool,
    pub on_disk: HashSet<String>,
    pub damaged: HashMap<String, LogError>,
}

impl Store {
    /// Reads the checkpoints. `on_offline` is called once, by a thread that may hold any lock but
    /// the commit queue's.
    pub(crate) fn new(
        path: &Path,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        options: LogDirOptions,
        opened: OpenedDir,
        on_offline: impl Fn() + Send + Sync + 'static,
    ) -> Result<Self, LogError> {
        Ok(Self {
            checkpoints: OffsetCheckpoints::read(path, &disk)?,
            path: path.to_owned(),
            pool: FilePool::new(disk.clone(), options.open_files_max),
            findings: Findings::default(),
            damage_events: Counter::default(),
            sole_replicas: Mutex::default(),
            replicated: options.replicated.into(),
            space: DiskSpace::new(path.to_owned(), disk.clone(), clock.clone()),
            was_clean: opened.was_clean || opened.on_disk.is_empty(),
            had_sync_failure: disk.exists(&path.join(files::SYNC_FAILED)),
            on_disk: Mutex::new(opened.on_disk),
            damaged: Mutex::new(opened.damaged),
            offline: OnceLock::new(),
            on_offline: Box::new(on_offline),
            closed: AtomicBool::new(false),
            recover_until: i64::MAX.into(),
            lock: Mutex::new(Some(opened.lock)),
            disk,
            clock,
            options,
        })
    }

    // ---- folders ----

    pub(crate) fn has(&self, name: &str) -> bool {
        self.on_disk.lock().contains(name)
    }
    pub(crate) fn add_dir(&self, name: &str) {
        self.on_disk.lock().insert(name.to_owned());
    }
    /// Nothing has this name any more.
    pub(crate) fn remove(&self, name: &str) {
        self.on_disk.lock().remove(name);
        self.damaged.lock().remove(name);
        self.sole_replicas.lock().remove(name);
    }
    /// Why a partition's files are not what the journal said they are.
    pub(crate) fn damage(&self, name: &str) -> Option<LogError> {
        self.damaged.lock().get(name).cloned()
    }
    /// How many folders have a name that `f` takes.
    pub(crate) fn count(&self, f: impl Fn(&str) -> bool) -> usize {
        self.on_disk.lock().iter().filter(|name| f(name)).count()
    }
    /// The partitions that have a folder, sorted.
    pub(crate) fn partitions(&self) -> Vec<(String, i32)> {
        let mut all: Vec<_> = self
            .on_disk
            .lock()
            .iter()
            .filter_map(|n| parse_dir_name(n))
            .map(|(t, p)| (t.to_owned(), p))
            .collect();
        all.sort_unstable();
        all
    }
    /// The partitions of which records were durable and that have no folder, sorted.
    pub(crate) fn partitions_missing(&self) -> Vec<(String, i32)> {
        self.checkpoints.with_known(|known| {
            let on_disk = self.on_disk.lock();
            known.into_iter().filter(|(t, p)| !on_disk.contains(&format!("{t}-{p}"))).collect()
        })
    }

    /// Gives whatever has this partition's name a free one, not durably yet, and says so.
    pub(crate) fn rename_stray(
        &self,
        topic: &str,
        partition: i32,
        id: TopicId,
        why: &str,
    ) -> Result<PathBuf, LogError> {
        let path = self.path.join(format!("{topic}-{partition}"));
        let stray = self.free_name(topic, partition, id, "stray");
        match self.disk.rename(&path, &stray) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(stray),
            renamed => renamed.map_err(|e| LogError::io("renaming", &path, e))?,
        }
        let of = if id.is_zero() { String::new() } else { format!(" (topic id {id})") };
        self.findings.report(Finding {
            severity: Severity::Missing,
            partition: Some((topic.to_owned(), partition)),
            path: stray.clone(),
            what: format!("{}{of} is put aside as {}: {why}", path.display(), stray.display()),
            way_out: Some("remove it when nobody misses its records".into()),
            passable: false,
        });
        Ok(stray)
    }

    /// A name beside the partition's own that nothing has yet.
    pub(crate) fn free_name(
        &self,
        topic: &str,
        partition: i32,
        id: TopicId,
        suffix: &str,
    ) -> PathBuf {
        let name = |n| self.path.join(suffixed_dir_name(topic, partition, id, n, suffix));
        (1..u32::MAX).map(name).find(|path| !self.disk.exists(path)).expect("some number is free")
    }

    /// Makes everything that was written so far durable at once, where that can be known. The
    /// lock's file was opened before the first write of this life, so that no error since escapes
    /// it.
    pub(crate) fn sync_file_system(&self) -> bool {
        let lock = self.lock.lock().clone();
        lock.is_some_and(|f| f.sync_file_system())
    }

    // ---- life ----

    pub(crate) fn unclean(&self) -> bool {
        !self.was_clean
    }
    pub(crate) fn had_sync_failure(&self) -> bool {
        self.had_sync_failure
    }
    /// Whether a recovery is to be given up, since the directory closes. What it has done so far is
    /// done again.
    pub(crate) fn recovery_cancelled(&self) -> bool {
        let until = self.recover_until.load(Ordering::Acquire);
        until != i64::MAX && self.clock.mono_ms() >= until
    }
    /// Recoveries are given up from this time on (monotonic milliseconds).
    pub(crate) fn cancel_recovery_at(&self, mono_ms: i64) {
        self.recover_until.store(mono_ms, Ordering::Release);
    }
    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }
    /// Nothing is appended from here on.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
    }
    /// Somebody else may have the directory from here on.
    pub(crate) fn unlock(&self) {
        *self.lock.lock() = None;
    }
    pub(crate) fn offline(&self) -> Option<LogError> {
        self.offline.get().map(|why| LogError::Offline(why.clone()))
    }
    /// Whether appends may go on.
    pub(crate) fn writable(&self) -> Result<(), LogError> {
        match self.offline() {
            Some(e) => Err(e),
            None if self.closed.load(Ordering::Acquire) => Err(LogError::Gone),
            None => Ok(()),
        }
    }
    /// The directory cannot be trusted with another byte. Whoever waits is told by the commit
    /// thread, since the caller may hold locks.
    pub(crate) fn go_offline(&self, why: &LogError) -> LogError {
        let why: Arc<str> = why.to_string().into();
        if self.offline.set(why.clone()).is_ok() {
            tracing::error!("the data directory {} goes offline: {why}", self.path.display());
            // For the next life of this process on this running machine, so that it need not be
            // durable. If it cannot be written, only a restart of the machine shows what the disk
            // has.
            let mark = self.path.join(files::SYNC_FAILED);
            match self.disk.open(&mark, OpenMode::Create) {
                Ok(_) => {}
                Err(e) if e.kind() == io::ErrorKind::NotFound => tracing::error!(
                    "{} was removed or moved while its broker ran: close the broker first",
                    self.path.display()
                ),
                Err(e) => tracing::error!(
                    "{} cannot be written ({e}): restart the machine before this directory is used \
                     again",
                    mark.display()
                ),
            }
            (self.on_offline)();
        }
        self.offline().expect("just set")
    }
}
