//! Directory-wide state that partitions use: the disk, lock file, directory names and health.
//!
//! Going offline is permanent: appends, syncs, checkpoints and acknowledgements stop, while reads
//! continue. This module knows no open partition ([`crate::shared`]), and its locks are leaves.

use crate::case_folding::{self, FolderNames};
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
    pub space: Arc<DiskSpace>,
    /// How often a partition was found damaged.
    pub damage_events: Counter,
    /// As `options.replicated`, and also once its node has founded a cluster.
    pub replicated: AtomicBool,
    /// Folders that have no other replica, in a directory that is `replicated`.
    pub sole_replicas: Mutex<HashSet<String>>,
    /// Directories found at open or made since.
    on_disk: Mutex<HashSet<String>>,
    /// None on a case-sensitive file system.
    folder_names: Option<FolderNames>,
    /// Partitions that the journal's replay could not restore, or whose name something else has, by
    /// directory name.
    damaged: Mutex<HashMap<String, LogError>>,
    was_clean: bool,
    /// A sync failed in an earlier run, so data above the recovery points may exist only in clean
    /// pages.
    had_sync_failure: bool,
    offline: OnceLock<Arc<str>>,
    on_offline: Box<dyn Fn() + Send + Sync>,
    closed: AtomicBool,
    warned_of_shortage: AtomicBool,
    /// The monotonic time at which a close cancels unfinished recoveries.
    recover_until: AtomicI64,
    lock: Mutex<Option<Arc<dyn DiskFile>>>,
}

/// The state of a data directory when it was opened.
pub(crate) struct OpenedDir {
    pub lock: Arc<dyn DiskFile>,
    /// The clean-shutdown marker was there.
    pub was_clean: bool,
    pub ignores_case: bool,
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
        let space = Arc::new(DiskSpace::new(
            path.to_owned(),
            disk.clone(),
            clock.clone(),
            options.reserve_bytes,
        ));

        let mut store = Self {
            folder_names: None,
            checkpoints: OffsetCheckpoints::read(path, &disk, space.clone())?,
            path: path.to_owned(),
            pool: FilePool::new(disk.clone(), options.open_files_max),
            findings: Findings::default(),
            damage_events: Counter::default(),
            sole_replicas: Mutex::default(),
            replicated: options.replicated.into(),
            space,
            was_clean: opened.was_clean || opened.on_disk.is_empty(),
            had_sync_failure: disk.exists(&path.join(files::SYNC_FAILED)),
            on_disk: Mutex::new(opened.on_disk),
            damaged: Mutex::new(opened.damaged),
            offline: OnceLock::new(),
            on_offline: Box::new(on_offline),
            closed: AtomicBool::new(false),
            warned_of_shortage: AtomicBool::new(false),
            recover_until: i64::MAX.into(),
            lock: Mutex::new(Some(opened.lock)),
            disk,
            clock,
            options,
        };

        if opened.ignores_case {
            let missing = store.partitions_missing();
            let names = FolderNames::new(store.on_disk.lock().iter().map(String::as_str), missing);
            store.folder_names = Some(names);
        }
        Ok(store)
    }

    /// Replaces a small file atomically, also on a full disk.
    pub(crate) fn replace_file(
        &self,
        path: &Path,
        bytes: &[u8],
        durable: bool,
    ) -> Result<(), LogError> {
        self.space.for_cleanup(&mut || crate::files::replace(&*self.disk, path, bytes, durable))
    }

    // ---- folders ----

    pub(crate) fn has(&self, name: &str) -> bool {
        self.on_disk.lock().contains(name)
    }
    pub(crate) fn add_dir(&self, name: &str) {
        self.on_disk.lock().insert(name.to_owned());
        self.folder_names.iter().for_each(|names| drop(names.claim(name)));
    }
    /// Nothing has this name any more.
    pub(crate) fn remove(&self, name: &str) {
        self.on_disk.lock().remove(name);
        self.damaged.lock().remove(name);
        self.sole_replicas.lock().remove(name);
        self.release_name(name);
    }
    pub(crate) fn ignores_case(&self) -> bool {
        self.folder_names.is_some()
    }
    /// The other topic whose files are, or may come to be, in this partition's folder.
    pub(crate) fn twin(&self, topic: &str, partition: i32) -> Option<String> {
        let names = self.folder_names.as_ref()?;
        names.other_owner(&format!("{topic}-{partition}")).or_else(|| {
            // Deleting the other topic has removed its checkpoints.
            let has_records = |other: &str| {
                self.checkpoints.recovery_point(other, partition) > 0
                    || self.checkpoints.log_start(other, partition) > 0
            };
            let is_twin = |(other, index): &&(String, i32)| {
                *index == partition
                    && other != topic
                    && other.eq_ignore_ascii_case(topic)
                    && has_records(other)
            };
            names.missing.iter().find(is_twin).map(|(other, _)| other.clone())
        })
    }
    /// Reserves the partition's folder until [`Self::remove`]. Fails if it has a twin.
    pub(crate) fn claim_name(&self, topic: &str, partition: i32) -> Result<(), LogError> {
        let Some(names) = &self.folder_names else { return Ok(()) };
        let twin =
            self.twin(topic, partition).or_else(|| names.claim(&format!("{topic}-{partition}")));
        twin.map_or(Ok(()), |twin| Err(self.report_twin(topic, partition, &twin)))
    }
    pub(crate) fn release_name(&self, name: &str) {
        self.folder_names.iter().for_each(|names| names.release(name));
    }
    /// Reports that `twin` keeps the partition out of service, and returns that error.
    pub(crate) fn report_twin(&self, topic: &str, partition: i32, twin: &str) -> LogError {
        let path = self.path.join(format!("{topic}-{partition}"));
        let error = case_folding::conflict(&path, twin);
        let is_new = self.findings.report(Finding {
            severity: Severity::OutOfService,
            partition: Some((topic.to_owned(), partition)),
            path,
            what: format!("{topic}-{partition} cannot be served: {error}"),
            way_out: Some(case_folding::ADVICE.into()),
            passable: false,
        });
        self.damage_events.add(is_new.into());
        error
    }
    /// A shortage passes, so it takes no partition out of service. Warns once.
    pub(crate) fn warn_of_shortage(&self, e: &LogError) {
        if !self.warned_of_shortage.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "{e}. Clients retry such requests. Raise the limit of {} open files with \
                 `ulimit -n`",
                crate::open_files_limit()
            );
        }
    }
    /// The error found for a partition while opening the directory.
    pub(crate) fn damage(&self, name: &str) -> Option<LogError> {
        self.damaged.lock().get(name).cloned()
    }
    /// Counts the partition directories whose name matches `f`.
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

    /// Renames the partition's path to a free `*-stray` name, without syncing, and reports it.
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
            what: format!("{}{of} was renamed to {}: {why}", path.display(), stray.display()),
            way_out: Some("remove it if its records are not needed".into()),
            passable: false,
        });
        Ok(stray)
    }

    /// An unused path with this suffix.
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

    /// Syncs the whole file system, and returns whether that is known to have succeeded. The lock
    /// file was opened before any write, so it sees every write-back error.
    pub(crate) fn sync_file_system(&self) -> bool {
        let lock = self.lock.lock().clone();
        lock.is_some_and(|f| f.sync_file_system())
    }

    /// Makes everything durable that was written back on the directory's volume. The lock file is
    /// open already, so this cannot run out of descriptors.
    pub(crate) fn flush_drive(&self) -> Result<(), LogError> {
        let lock = self.lock.lock().clone();
        let flushed = lock.map_or_else(|| self.disk.sync_dir(&self.path), |f| f.sync_data());
        flushed.map_err(|e| LogError::io("syncing", &self.path, e))
    }

    // ---- lifecycle ----

    pub(crate) fn unclean(&self) -> bool {
        !self.was_clean
    }
    pub(crate) fn had_sync_failure(&self) -> bool {
        self.had_sync_failure
    }
    /// Whether recovery must stop because the directory is closing. The next open repeats it.
    pub(crate) fn recovery_cancelled(&self) -> bool {
        let until = self.recover_until.load(Ordering::Acquire);
        until != i64::MAX && self.clock.mono_ms() >= until
    }
    /// Sets the monotonic deadline for recoveries.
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
    /// Releases the directory lock.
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
    /// Takes the directory offline. The commit thread notifies waiters, since the caller may hold
    /// locks.
    pub(crate) fn go_offline(&self, why: &LogError) -> LogError {
        let why: Arc<str> = why.to_string().into();
        if self.offline.set(why.clone()).is_ok() {
            tracing::error!("the data directory {} goes offline: {why}", self.path.display());
            // The marker matters only until the next reboot, so it needs no sync. If it cannot be
            // written, only a reboot reveals what is on disk.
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
