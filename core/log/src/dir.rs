//! A data directory (Kafka's `LogManager`): open, close, and partition lookup and deletion.
//!
//! This module runs the commit thread and manages the clean-shutdown marker. The marker is durably
//! removed before the first write, and is written again only if all data is durable and no
//! partition has failed. See also [`crate::store`] and [`crate::shared`].
//!
//! A journal found next to the marker is stale and is removed. A shutdown during recovery continues
//! for half a second, then leaves the rest to the next start and writes no marker. Recovered
//! partitions have a new recovery point and are not scanned again.

use crate::case_folding;
use crate::checkpoint as files;
use crate::commit;
use crate::config::{CommitMode, LogConfig, LogDirOptions};
use crate::error::LogError;
use crate::files::{read_derived, remove_if_exists};
use crate::findings::Finding;
use crate::journal::{Journal, sync_segments};
use crate::naming::{is_deleted_name, parse_dir_name};
use crate::partition::{Directory, PartitionLog};
use crate::partition_dir::PartitionDir;
use crate::preflight;
use crate::queue::CommitQueue;
use crate::remove::{RemovalMode, remove_partitions};
use crate::replay::{self, ReplayedJournal};
use crate::reserve::{Reserve, WriteClass};
use crate::shared::DirShared;
use crate::store::{OpenedDir, Store};
use crate::sync::Syncer;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::thread::JoinHandle;
use wellhead_base::TopicId;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{Clock, Disk, DiskFile};
use wellhead_base::ids::topic_name_valid;
use wellhead_base::lock::Mutex;
use wellhead_base::meter::Histogram;

/// A locked data directory and its commit thread. It stops on `close` or when the last clone is
/// dropped.
#[derive(Clone)]
pub struct LogDir {
    handle: Arc<Handle>,
}

struct Handle {
    shared: Arc<DirShared>,
    thread: Mutex<Option<JoinHandle<()>>>,
    /// After a fork the child has this object and no such thread: it must not join it.
    pid: u32,
    /// The broker epoch of the last clean shutdown, or -1.
    previous_epoch: i64,
    /// The broker epoch to record at the next clean shutdown.
    epoch: AtomicI64,
}

/// The error for a partition path that is not a directory.
fn not_a_directory(disk: &dyn Disk, path: &Path) -> LogError {
    let what = if disk.is_link(path) {
        "it is a link to a missing directory. Mount or restore the target, then restart"
    } else {
        "it is a file instead of a partition directory. Restore the directory, then restart"
    };
    LogError::corrupt(path, what)
}

/// Durably creates the directory and its missing ancestors.
fn make_root(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    // Without the lock file, an earlier start may have crashed between creating a directory and
    // syncing its parent, so all ancestors are synced.
    let initialized = disk.exists(&path.join(files::LOCK));
    let missing: Vec<&Path> =
        path.ancestors().take_while(|p| !initialized && !p.as_os_str().is_empty()).collect();
    if !disk.exists(path) {
        // Where it exists it may be a link; only what lies below it may not.
        disk.create_dir_all(path).map_err(|e| LogError::io("making", path, e))?;
    }
    for made in missing {
        let parent = made.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
        match disk.sync_dir(parent) {
            // Another user's directory, which this process cannot have created.
            Err(e) if e.kind() == io::ErrorKind::PermissionDenied => break,
            // Nor has it created a mount point, whose parent's volume may not support a sync.
            Err(e)
                if e.kind() == io::ErrorKind::Unsupported
                    && !disk.same_file_system(parent, path) =>
            {
                break;
            }
            done => done.map_err(|e| LogError::io("syncing", parent, e))?,
        }
    }
    Ok(())
}

impl LogDir {
    /// Makes `path` if needed and locks it (`LogError::Locked` when another process has it). Reads
    /// the checkpoints and the names of the partitions, but no partition: that happens on first
    /// use. Blocks on the disk.
    pub fn open(
        path: &Path,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        options: LogDirOptions,
    ) -> Result<Self, LogError> {
        make_root(&*disk, path)?;
        let lock = lock_root(&*disk, path)?;
        let marker = path.join(files::CLEAN_SHUTDOWN);
        let was_clean = disk.exists(&marker);
        let previous_epoch = read_derived(&*disk, &marker, 4096)
            .ok()
            .flatten()
            .map_or(-1, |text| files::broker_epoch(&text));
        let ignores_case = case_folding::ignores_case(&*disk, path)?;

        // Replay comes first because it may create partition directories.
        let replay =
            || replay::replay(&*disk, &*lock, path, was_clean, ignores_case, options.journal_key);
        let mut replayed = match replay() {
            Err(e @ LogError::Corrupt { .. }) if options.replicated => {
                replay::abandon(&*disk, path, &e)?;
                replay()?
            }
            Err(e) if e.is_full() => {
                let reserve = Reserve::new(disk.clone(), path, options.reserve_bytes);
                let mut replayed = None;
                reserve
                    .retry(WriteClass::Cleanup, e, &mut || replay().map(|r| replayed = Some(r)))?;
                replayed.expect("the retry has succeeded")
            }
            other => other?,
        };
        let (on_disk, unfinished) = scan_root(&*disk, path, &mut replayed.damaged)?;

        if was_clean && !bugs::on(Bug::MarkerKept) {
            remove_if_exists(&*disk, &marker)?;
        }
        // Syncs the marker's removal and, after a crash, the directories whose records become
        // visible.
        if was_clean || !on_disk.is_empty() {
            disk.sync_dir(path).map_err(|e| LogError::io("syncing", path, e))?;
        }

        let ReplayedJournal { files: ring, seq, key, damaged } = replayed;
        let journal =
            Journal::new(options.journal_bytes / 2, options.journal_partitions_max, ring, seq, key);
        let queue = Arc::new(CommitQueue::new());
        let announce = {
            let queue = queue.clone();
            move || queue.notify_offline()
        };
        let opened = OpenedDir { lock, was_clean, ignores_case, on_disk, damaged };
        let store = Store::new(path, disk, clock, options, opened, announce)?;
        let shared = Arc::new(DirShared::new(Arc::new(store), queue, journal));
        for folder in &unfinished {
            shared.trash.remove_folder(folder);
        }

        let thread = match shared.store.options.commit {
            CommitMode::Manual => None,
            CommitMode::Thread => {
                let shared = shared.clone();
                let spawned = std::thread::Builder::new()
                    .name("wellhead-commit".into())
                    .spawn(move || commit::run(&shared));
                Some(spawned.map_err(|e| LogError::io("starting the commit thread of", path, e))?)
            }
        };
        let handle = Handle {
            shared,
            thread: Mutex::new(thread),
            pid: std::process::id(),
            previous_epoch,
            epoch: AtomicI64::new(-1),
        };
        Ok(Self { handle: Arc::new(handle) })
    }

    pub(crate) fn shared(&self) -> &Arc<DirShared> {
        &self.handle.shared
    }
    pub(crate) fn store(&self) -> &Store {
        &self.handle.shared.store
    }

    /// The log of one partition; the same object for the same partition. Touches no file: a
    /// directory is made by the first append, files are read on first use. Files that bear another
    /// topic id (a topic deleted and made again under its name) are set aside then. Fails
    /// while the partition has a [twin](Self::twin).
    pub fn partition(
        &self,
        topic: &str,
        partition: i32,
        topic_id: TopicId,
        config: LogConfig,
    ) -> Result<Arc<PartitionLog>, LogError> {
        let shared = self.shared();
        if shared.store.is_closed() {
            return Err(LogError::Gone);
        }
        if !topic_name_valid(topic) || partition < 0 {
            return Err(LogError::Invalid(
                format!("{topic:?}-{partition} is not a valid partition name").into(),
            ));
        }
        let name = format!("{topic}-{partition}");
        let make = || {
            shared.store.claim_name(topic, partition)?;
            Ok(self.new_log(topic, partition, topic_id, config.clone()))
        };
        loop {
            let (p, made) = shared.get_or_create(&name, make)?;
            if made {
                return Ok(p);
            }
            let unknown = p.topic_id().is_zero();
            if topic_id.is_zero() || p.folder().adopt_topic_id(topic_id) {
                if unknown && !topic_id.is_zero() && p.is_loaded() {
                    p.folder().write_topic_id()?;
                }
                p.set_config(config);
                return Ok(p);
            }
            // The caller's topic id is authoritative. The open log belongs to a topic that was
            // deleted while this node was down, and `load_all` opened it.
            remove_partitions(shared, &[p], RemovalMode::Stray)?;
        }
    }

    fn new_log(
        &self,
        topic: &str,
        partition: i32,
        id: TopicId,
        config: LogConfig,
    ) -> Arc<PartitionLog> {
        let shared = self.shared();
        let folder = PartitionDir::new(shared.store.clone(), topic, partition, id, config);
        PartitionLog::new(folder, shared.queue.clone(), shared.clone())
    }

    /// Opens a partition in order to remove it. If it has its folder, a twin does not prevent that.
    fn for_removal(
        &self,
        topic: &str,
        partition: i32,
        id: TopicId,
    ) -> Result<Arc<PartitionLog>, LogError> {
        if self.twin(topic, partition).is_some() && self.has(topic, partition) {
            let make = || Ok(self.new_log(topic, partition, id, LogConfig::default()));
            return Ok(self.shared().get_or_create(&format!("{topic}-{partition}"), make)?.0);
        }
        if id.is_zero() {
            return self.existing(topic, partition);
        }
        self.partition(topic, partition, id, LogConfig::default())
    }

    /// Whether the file system has one folder for names that differ only in case.
    pub fn ignores_case(&self) -> bool {
        self.store().ignores_case()
    }
    /// The topic that has this partition's folder, because their names differ only in case.
    pub fn twin(&self, topic: &str, partition: i32) -> Option<String> {
        self.store().twin(topic, partition)
    }
    /// Reports that `twin` keeps the partition out of service, and returns that error.
    pub fn report_twin(&self, topic: &str, partition: i32, twin: &str) -> LogError {
        self.store().report_twin(topic, partition, twin)
    }

    /// Durably renames to `*-stray` anything that has the name of a partition about to be created.
    pub fn clear(&self, partitions: &[(String, i32)]) -> Result<(), LogError> {
        let shared = self.shared();
        // Checkpoints go first: a checkpointed partition without a directory counts as lost.
        shared.store.checkpoints.forget(partitions)?;
        let mut present = Vec::new();
        for (topic, partition) in partitions {
            let name = format!("{topic}-{partition}");
            if shared.store.has(&name) || shared.get(&name).is_some() {
                present.push(self.for_removal(topic, *partition, TopicId::ZERO)?);
            } else if shared.store.damage(&name).is_some() {
                shared.store.rename_stray(
                    topic,
                    *partition,
                    TopicId::ZERO,
                    "a new topic with this name was created",
                )?;
                shared
                    .store
                    .disk
                    .sync_dir(&shared.store.path)
                    .map_err(|e| LogError::io("syncing", &shared.store.path, e))?;
                shared.remove(&name);
            }
        }
        remove_partitions(shared, &present, RemovalMode::Stray)
    }

    /// The id of the topic that has this partition name here: that of the open log, which may have
    /// no files yet, or else that of the directory.
    pub fn topic_id(&self, topic: &str, partition: i32) -> Result<Option<TopicId>, LogError> {
        let (store, name) = (self.store(), format!("{topic}-{partition}"));
        match self.shared().get(&name).map(|log| log.topic_id()).filter(|id| !id.is_zero()) {
            None if store.has(&name) => preflight::topic_id(&*store.disk, &store.path.join(name)),
            Some(_) if bugs::on(Bug::DeletionByName) && !store.has(&name) => Ok(None),
            id => Ok(id),
        }
    }

    /// Deletes topics, given as name, id and partition count. The names are durably free on return,
    /// and the files are removed in the background. A partition with another topic id stays as it
    /// is. After an error, some files remain.
    pub fn delete(&self, topics: &[(Arc<str>, TopicId, usize)]) -> Result<(), LogError> {
        let shared = self.shared();
        let (names, ids): (Vec<(String, i32)>, Vec<TopicId>) = topics
            .iter()
            .flat_map(|(t, id, n)| (0..*n as i32).map(|p| ((t.to_string(), p), *id)))
            .filter(|((t, p), id)| !matches!(self.topic_id(t, *p), Ok(Some(other)) if other != *id))
            .unzip();
        // A repair that closed a partition first leaves its folder, which the second pass deletes.
        for _ in 0..2 {
            let mut present = Vec::new();
            for ((topic, partition), &id) in names.iter().zip(&ids) {
                let name = format!("{topic}-{partition}");
                if let Some(p) = shared.get(&name) {
                    // A later topic may have taken the name meanwhile.
                    if p.folder().adopt_topic_id(id) || bugs::on(Bug::DeletionByName) {
                        present.push(p);
                    }
                } else if shared.store.has(&name) {
                    present.push(self.for_removal(topic, *partition, id)?);
                }
            }
            remove_partitions(shared, &present, RemovalMode::DeletedLater)?;
        }
        // This includes partitions whose directories were lost.
        shared.store.checkpoints.forget(&names)
    }

    /// Its node has become a member of a cluster.
    pub fn set_replicated(&self) {
        self.store().replicated.store(true, Ordering::Relaxed);
    }

    /// Grows whenever a partition gets a [`PartitionLog::defect`].
    pub fn damage_events(&self) -> u64 {
        self.store().damage_events.get()
    }

    /// The problems found since the directory was opened, oldest first.
    pub fn findings(&self) -> Vec<Finding> {
        self.store().findings.list()
    }

    /// The partitions that had durable records and whose directory is missing, sorted. Using one
    /// returns an error.
    pub fn partitions_missing(&self) -> Vec<(String, i32)> {
        self.store().partitions_missing()
    }

    /// Whether this partition has a directory here.
    pub fn has(&self, topic: &str, partition: i32) -> bool {
        self.store().has(&format!("{topic}-{partition}"))
    }

    /// The partitions that have a directory: name and number, sorted.
    pub fn partitions_on_disk(&self) -> Vec<(String, i32)> {
        self.store().partitions()
    }
    pub fn path(&self) -> &Path {
        &self.store().path
    }
    /// The directory was closed cleanly the last time (or is new).
    pub fn was_clean(&self) -> bool {
        !self.store().unclean()
    }

    /// The broker epoch of the last clean shutdown; -1 after a crash or on a standalone node.
    pub fn previous_epoch(&self) -> i64 {
        self.handle.previous_epoch
    }
    /// Sets the broker epoch that a clean shutdown records as proof that no data was lost.
    pub fn set_broker_epoch(&self, epoch: i64) {
        self.handle.epoch.store(epoch, Ordering::Release);
    }

    /// Loads every partition that has a directory, after an unclean stop recovering it, on
    /// `threads` threads. Optional: first use does the same for one. Partitions not asked for
    /// before are loaded with the default configuration. Returns those that failed. A
    /// [`Self::close`] on another thread ends it early.
    pub fn load_all(&self, threads: usize) -> Vec<(String, i32, LogError)> {
        let todo = Mutex::new(self.partitions_on_disk().into_iter());
        let failed = Mutex::new(Vec::new());
        let work = || {
            loop {
                let Some((topic, partition)) =
                    todo.lock().next().filter(|_| !self.store().recovery_cancelled())
                else {
                    return;
                };
                match self.existing(&topic, partition).and_then(|p| p.load()) {
                    // The partition was deleted, or the directory is closing.
                    Ok(()) | Err(LogError::Gone) => {}
                    Err(e) => failed.lock().push((topic, partition, e)),
                }
            }
        };
        std::thread::scope(|scope| {
            for _ in 1..threads {
                scope.spawn(work);
            }
            work();
        });
        failed.into_inner()
    }

    /// Returns the open partition, or opens it with the topic id on disk.
    fn existing(&self, topic: &str, partition: i32) -> Result<Arc<PartitionLog>, LogError> {
        if let Some(p) = self.shared().get(&format!("{topic}-{partition}")) {
            return Ok(p);
        }
        self.partition(topic, partition, TopicId::ZERO, LogConfig::default())
    }

    /// The error that took the directory offline, if any.
    pub fn offline(&self) -> Option<LogError> {
        self.store().offline()
    }
    /// Returns a message while the disk is full, and periodically probes for free space.
    pub fn full(&self) -> Option<String> {
        self.store().space.is_full().then(|| {
            format!(
                "the disk of {} is full; writes are rejected until space is freed",
                self.path().display()
            )
        })
    }
    /// Reserves [`LogDirOptions::reserve_bytes`], as far as they are free, for the writes that end
    /// transactions and free a full disk. Blocks on the disk.
    pub fn fill_reserve(&self) {
        if self.store().writable().is_ok() {
            self.store().space.reserve.fill();
        }
    }
    /// How long group commits took: the syncs by which records become durable.
    pub fn commits(&self) -> &Histogram {
        &self.shared().commits
    }
    /// Kafka's `meta.properties`: empty when there is no such file yet.
    pub fn meta_properties(&self) -> Result<BTreeMap<String, String>, LogError> {
        files::read_properties(&*self.store().disk, &self.path().join(files::META_PROPERTIES))
    }
    /// Replaces `meta.properties` durably.
    pub fn set_meta_properties(
        &self,
        properties: &BTreeMap<String, String>,
    ) -> Result<(), LogError> {
        let (store, path) = (self.store(), self.path().join(files::META_PROPERTIES));
        store.space.for_cleanup(&mut || files::write_properties(&*store.disk, &path, properties))
    }
    /// Writes recovery points and log starts. The commit thread does so by itself at its interval.
    pub fn checkpoint(&self) -> Result<(), LogError> {
        self.shared().checkpoint()
    }
    /// Wipes the journal if it may hold records that have left an event store's log here, as by
    /// retention, truncation or a reassignment. Their erasure would not reach it.
    pub fn wipe_discarded_events(&self) -> Result<(), LogError> {
        let (mut journal, store) = (self.shared().journal.lock(), self.store());
        if journal.has_discarded_events && store.writable().is_ok() {
            journal.wipe(store).map_err(|e| store.go_offline(&e))?;
        }
        Ok(())
    }
    /// Runs one group commit here (`CommitMode::Manual`). Returns how many partitions it worked on.
    pub fn commit_now(&self) -> Result<usize, LogError> {
        commit::run_once(self.shared())
    }

    /// Makes everything durable, writes the checkpoints and the clean-shutdown marker, stops the
    /// commit thread and unlocks. Without it (drop, kill) the next open recovers. A second call
    /// does nothing.
    /// A recovery that is still under way after [`LogDirOptions::recover_at_close_ms`] is left to
    /// the next open, and with it the marker.
    pub fn close(&self) -> Result<(), LogError> {
        let shared = self.shared();
        if shared.store.is_closed() {
            return Ok(());
        }
        let result = self.close_files();
        if result.is_err() {
            // The next open runs recovery.
            shared.store.close();
        }
        self.handle.stop();
        result
    }

    fn close_files(&self) -> Result<(), LogError> {
        let (shared, store) = (self.shared(), self.store());
        if let Some(e) = store.offline() {
            return Err(e);
        }

        let mut failed = None;
        if store.unclean() {
            // Unused partitions must be recovered before the marker declares them clean.
            let threads = if store.options.commit == CommitMode::Manual { 1 } else { 2 };
            store.cancel_recovery_at(
                store.clock.mono_ms().saturating_add(store.options.recover_at_close_ms),
            );
            failed = self.load_all(threads).into_iter().next().map(|f| f.2);
        }

        // From here on nothing is appended; what is under way finishes before `seal` gets its lock.
        store.close();
        // Before they are sealed: another thread may still finish one.
        let left = if store.unclean() { shared.not_loaded() } else { 0 };
        for p in shared.list() {
            if let Err(e) = p.seal() {
                failed = Some(e);
            }
        }

        {
            let mut journal = shared.journal.lock();
            journal
                .drain_all(store)
                .and_then(|()| journal.remove_files(store))
                .map_err(|e| store.go_offline(&e))?;
        }
        shared.checkpoint()?;

        if let Some(e) = failed {
            return Err(e);
        }
        if left > 0 {
            tracing::info!(
                partitions = left,
                "shut down before log recovery finished; it resumes at the next start"
            );
            return Ok(());
        }

        if store.had_sync_failure() {
            remove_if_exists(&*store.disk, &store.path.join(files::SYNC_FAILED))?;
        }
        let marker = store.path.join(files::CLEAN_SHUTDOWN);
        let text = files::clean_shutdown(self.handle.epoch.load(Ordering::Acquire));
        store.replace_file(&marker, text.as_bytes(), true)
    }
}

impl Handle {
    fn stop(&self) {
        self.shared.store.close();
        if std::process::id() != self.pid {
            return;
        }
        self.shared.queue.stop();
        self.shared.trash.wait();
        if let Some(t) = self.thread.lock().take()
            && t.thread().id() != std::thread::current().id()
        {
            let _ = t.join();
        }
        self.shared.release_partitions();
        self.shared.store.unlock();
    }
}
impl Drop for Handle {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Directory for DirShared {
    fn reopen(&self, name: &str, repaired: bool) {
        DirShared::reopen(self, name, repaired);
    }
    fn quarantine(&self, partition: Arc<PartitionLog>) -> Result<(), LogError> {
        remove_partitions(self, &[partition], RemovalMode::Damaged)
    }
    fn invalidate_journal(&self, partition: &Arc<Syncer>, sync: bool) -> Result<(), LogError> {
        DirShared::invalidate_journal(self, [partition], sync)
    }
    fn wipe_journal(&self) -> Result<(), LogError> {
        let mut journal = self.journal.lock();
        journal.wipe(&self.store).map_err(|e| self.store.go_offline(&e))
    }
    fn sync_now(&self, partition: &Arc<Syncer>) -> Result<(), LogError> {
        let _journal = self.journal.lock();
        // A group commit may just have failed, and a sync is never retried.
        self.store.offline().map_or(Ok(()), Err)?;
        sync_segments(&self.store, std::slice::from_ref(partition))
            .map_err(|e| self.store.go_offline(&e))
    }
    fn commit_now(&self) -> Result<usize, LogError> {
        commit::run_once(self)
    }
    fn checkpoint(&self) -> Result<(), LogError> {
        DirShared::checkpoint(self)
    }
    fn delete(&self, partition: Arc<PartitionLog>) -> Result<(), LogError> {
        remove_partitions(self, &[partition], RemovalMode::Deleted)
    }
}

fn lock_root(disk: &dyn Disk, path: &Path) -> Result<Arc<dyn DiskFile>, LogError> {
    let lock = match disk.lock(&path.join(files::LOCK)) {
        Ok(l) => l,
        Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
            return Err(LogError::Locked(path.to_owned()));
        }
        Err(e) => return Err(LogError::io("locking", &path.join(files::LOCK), e)),
    };
    if disk.needs_drive_flush() {
        // Refuses a volume that cannot flush, before anything is acknowledged.
        lock.sync_data().map_err(|e| LogError::io("syncing", path, e))?;
    }
    Ok(lock)
}

/// Returns the names of the partitions' directories, and the directories whose deletion is
/// unfinished. Removes temporary files.
fn scan_root(
    disk: &dyn Disk,
    path: &Path,
    damaged: &mut HashMap<String, LogError>,
) -> Result<(HashSet<String>, Vec<PathBuf>), LogError> {
    let mut on_disk = HashSet::new();
    let mut unfinished = Vec::new();
    for (name, is_dir) in disk.read_dir(path).map_err(|e| LogError::io("listing", path, e))? {
        let Some(name) = name.to_str() else { continue };
        if parse_dir_name(name).is_some() {
            if is_dir {
                on_disk.insert(name.to_owned());
            } else {
                // The records may still exist elsewhere, so the operator must decide.
                damaged.insert(name.to_owned(), not_a_directory(disk, &path.join(name)));
            }
        } else if is_dir && is_deleted_name(name) {
            unfinished.push(path.join(name));
        } else if name.strip_suffix(".tmp").is_some_and(|n| files::DIRECTORY_FILES.contains(&n)) {
            remove_if_exists(disk, &path.join(name))?;
        }
    }
    Ok((on_disk, unfinished))
}
