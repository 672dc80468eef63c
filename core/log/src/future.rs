//! Moves a partition to another data directory (KIP-113, Kafka's future log).
//!
//! Two disks cannot change atomically, and either may be missing after a crash. So:
//!
//! 1. The files are copied to `NAME.ID-moving` in the destination, while the log is in use.
//! 2. With appends excluded, the copy is completed and the source gets a marker file. A marked
//!    folder does not load, so the source is never served once the copy may be ahead.
//! 3. The copy gets the partition's name. This is the commit point.
//! 4. The source is deleted, once the caller has recorded the new directory.
//!
//! [`recover_moves`] undoes a move that stopped before step 3, and finishes a later one.

use crate::case_folding::conflict;
use crate::checkpoint::{PARTITION_METADATA, partition_metadata};
use crate::dir::LogDir;
use crate::error::LogError;
use crate::files::{read_derived, remove_if_exists, replace};
use crate::key_index;
use crate::naming::{MOVE_MARKER, has_suffix, is_partition_file};
use crate::partition::PartitionLog;
use crate::partition_dir::PartitionDir;
use crate::segment::{INDEX_SUFFIXES, Segment, file_name};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use wellhead_base::TopicId;
use wellhead_base::env::{Disk, OpenMode};

const SUFFIX: &str = "moving";
const BUFFER_BYTES: u64 = 1 << 20;

/// An incomplete copy of a partition. Dropping it deletes the copy. All methods block on the disk.
pub struct FutureLog {
    source: Arc<PartitionLog>,
    destination: LogDir,
    path: PathBuf,
    /// The segment and synced length of each copied file. Compaction and truncation replace the
    /// segment object, so the bytes of one object never change.
    copied: BTreeMap<String, (Weak<Segment>, u64)>,
    end_offset: i64,
    /// The source may have the marker, so recovery needs the copy.
    is_marked: bool,
}

impl FutureLog {
    pub fn create(source: Arc<PartitionLog>, destination: &LogDir) -> Result<Self, LogError> {
        let (store, end_offset) = (destination.store(), source.offsets()?.log_start);
        store.writable()?;
        if let Some(twin) = store.twin(source.topic(), source.partition()) {
            return Err(conflict(&store.path.join(source.folder().dir_name()), &twin));
        }
        let path = store.free_name(source.topic(), source.partition(), source.topic_id(), SUFFIX);
        store.disk.create_dir_all(&path).map_err(|e| LogError::io("making", &path, e))?;
        let (destination, copied) = (destination.clone(), BTreeMap::new());
        Ok(Self { source, destination, path, copied, end_offset, is_marked: false })
    }

    pub fn size_bytes(&self) -> u64 {
        self.copied.iter().filter(|(name, _)| name.ends_with(".log")).map(|(_, file)| file.1).sum()
    }

    /// All records below this offset have been copied.
    pub fn end_offset(&self) -> i64 {
        self.end_offset
    }

    /// Copies up to `max_bytes`, and returns the amount. Less means that it has caught up.
    pub fn copy(&mut self, max_bytes: u64) -> Result<u64, LogError> {
        self.source.folder().writable()?;
        self.destination.store().writable()?;
        let view = self.source.syncer().view().clone();
        self.remove_replaced(&view.segments)?;
        let mut left = max_bytes;
        for (index, segment) in view.segments.iter().enumerate() {
            let next = view.segments.get(index + 1);
            match self.copy_segment(segment, next.is_some(), left) {
                Ok(bytes) if bytes < left => left -= bytes,
                Err(e) if !segment.log.is_retired() => return Err(e),
                // The limit is reached, or the next call will see the segment's replacement.
                _ => return Ok(max_bytes),
            }
            self.end_offset = next.map_or(view.end.offset, |next| next.base);
        }
        Ok(max_bytes - left)
    }

    /// Returns the new log and closes the source, or returns None while the log cleaner has it.
    /// After an error the source stays in use, unless it has [`PartitionLog::failed`]. The caller
    /// excludes deleting and opening the partition.
    pub fn promote(&mut self) -> Result<Option<Arc<PartitionLog>>, LogError> {
        let source = self.source.clone();
        let Some(frozen) = source.try_freeze()? else { return Ok(None) };
        self.copy_rest()?;

        let key = [(source.topic().to_owned(), source.partition())];
        // A disk that was offline may have brought back an outdated copy.
        self.destination.clear(&key)?;
        self.destination.store().claim_name(source.topic(), source.partition())?;

        self.is_marked = true;
        if let Err(e) = self.mark_source() {
            unmark(self.disk(), source.path()).map_err(|e| source.folder().fail(e))?;
            self.is_marked = false;
            self.destination.store().release_name(source.folder().dir_name());
            // If this fails too, the next start removes the entries.
            let _ = self.destination.store().checkpoints.forget(&key);
            return Err(e);
        }

        let (shared, name) = (self.destination.shared(), source.folder().dir_name());
        let store = &shared.store;
        let renamed = store.disk.rename(&self.path, &store.path.join(name));
        // Only a restart can tell whether a failed rename is durable.
        renamed
            .and_then(|()| store.disk.sync_dir(&store.path))
            .map_err(|e| source.folder().fail(LogError::io("renaming", &self.path, e)))?;
        store.add_dir(name);

        let config = (*source.config()).clone();
        let mut folder = PartitionDir::new(
            store.clone(),
            source.topic(),
            source.partition(),
            source.topic_id(),
            config,
        );
        folder.is_synced_copy = true;
        let (log, _) = shared.get_or_create(name, || {
            Ok(PartitionLog::new(folder, shared.queue.clone(), shared.clone()))
        })?;

        log.set_first_offset(source.first_offset());
        frozen.close();
        Ok(Some(log))
    }

    fn disk(&self) -> &dyn Disk {
        &*self.destination.store().disk
    }

    fn remove_replaced(&mut self, segments: &[Arc<Segment>]) -> Result<(), LogError> {
        let is_current = |segment: Arc<Segment>| {
            let found = segments.binary_search_by_key(&segment.base, |s| s.base);
            found.is_ok_and(|at| Arc::ptr_eq(&segments[at], &segment))
        };
        let mut replaced = Vec::new();
        self.copied.retain(|name, (segment, _)| {
            let keep = segment.upgrade().is_some_and(is_current);
            replaced.extend((!keep).then(|| self.path.join(name)));
            keep
        });
        replaced.iter().try_for_each(|path| remove_if_exists(self.disk(), path).map(drop))
    }

    fn copy_segment(
        &mut self,
        segment: &Arc<Segment>,
        is_sealed: bool,
        max_bytes: u64,
    ) -> Result<u64, LogError> {
        let name = file_name(segment.base, "log");
        let known = self.copied.get(&name).map(|file| file.1);
        let start = known.unwrap_or(0);
        let size = segment.size();
        let end = size.min(start.saturating_add(max_bytes));
        if known != Some(end) {
            self.copied.insert(name.clone(), (Arc::downgrade(segment), start));
            self.copy_file(&name, start, Some(end))?;
            self.copied.insert(name, (Arc::downgrade(segment), end));
        }
        if end >= size {
            for suffix in INDEX_SUFFIXES {
                // A key index is too large to copy while appends wait. Any copy of it is usable,
                // even an early or incomplete one, and the destination indexes the rest.
                let is_key_index = suffix == key_index::SUFFIX;
                let name = file_name(segment.base, suffix);
                if (is_sealed || is_key_index)
                    && !self.copied.contains_key(&name)
                    && self.disk().exists(&self.source.path().join(&name))
                {
                    self.copied.insert(name.clone(), (Arc::downgrade(segment), 0));
                    let len = self
                        .copy_file(&name, 0, None)
                        .or_else(|e| if is_key_index { Ok(0) } else { Err(e) })?;
                    self.copied.insert(name, (Arc::downgrade(segment), len));
                }
            }
        }
        Ok(end - start)
    }

    /// Copies and syncs a range, by default to the end of the file. Returns its end.
    fn copy_file(&self, name: &str, start: u64, end: Option<u64>) -> Result<u64, LogError> {
        let (from, to) = (self.source.path().join(name), self.path.join(name));
        let reading = |e| LogError::io("reading", &from, e);
        let writing = |e| LogError::io("writing", &to, e);
        let input = self.disk().open(&from, OpenMode::Read).map_err(reading)?;
        let end = end.map_or_else(|| input.len(), Ok).map_err(reading)?;
        let output = self.disk().open(&to, OpenMode::Create).map_err(writing)?;
        output.set_len(start).map_err(writing)?;
        let mut buffer = Vec::new();
        for at in (start..end).step_by(BUFFER_BYTES as usize) {
            buffer.resize((end - at).min(BUFFER_BYTES) as usize, 0);
            input.read_exact_at(&mut buffer, at).map_err(reading)?;
            output.write_all_at(&buffer, at).map_err(writing)?;
        }
        output.sync_data().map_err(writing)?;
        Ok(end)
    }

    /// Completes the copy of a frozen source.
    fn copy_rest(&mut self) -> Result<(), LogError> {
        if self.copy(u64::MAX)? == u64::MAX {
            return Err(LogError::Gone);
        }
        let (disk, folder) = (self.disk(), self.source.path());
        for name in list(disk, folder)? {
            let len = || disk.open(&folder.join(&name), OpenMode::Read).and_then(|f| f.len()).ok();
            let is_leftover =
                [".log", ".swap", ".cleaned", ".deleted", ".tmp"].iter().any(|s| name.ends_with(s));
            if is_partition_file(&name)
                && !is_leftover
                && !name.ends_with(key_index::SUFFIX)
                && self.copied.get(&name).is_none_or(|file| Some(file.1) != len())
            {
                self.copy_file(&name, 0, None)?;
            }
        }
        // This also syncs the folder. A log without records has no files to copy.
        let metadata = partition_metadata(self.source.topic_id());
        replace(disk, &self.path.join(PARTITION_METADATA), metadata.as_bytes(), true)?;
        sync_dir(disk, self.destination.path())
    }

    /// Writes the marker, and then the destination's checkpoints.
    fn mark_source(&self) -> Result<(), LogError> {
        let (source, disk) = (&self.source, self.disk());
        let (from, to) = (&source.folder().store, &self.destination.store().checkpoints);
        if !disk.exists(source.path()) {
            disk.create_dir_all(source.path())
                .map_err(|e| LogError::io("making", source.path(), e))?;
            sync_dir(disk, &from.path)?;
        }
        let copy_name = self.path.file_name().unwrap_or_default().as_encoded_bytes();
        replace(disk, &source.path().join(MOVE_MARKER), copy_name, true)?;
        let (topic, partition) = (source.topic(), source.partition());
        if let offset @ 1.. = from.checkpoints.cleaner_offset(topic, partition) {
            to.set_cleaner_offset(topic, partition, offset)?;
        }
        let Some(mut entry) = source.checkpoint_entry() else { return Ok(()) };
        entry.durable = self.end_offset;
        entry.start = Some(source.syncer().view().log_start).filter(|start| *start > 0);
        let mut update = to.begin();
        update.set(topic, partition, entry);
        update.write()
    }
}

impl Drop for FutureLog {
    fn drop(&mut self) {
        if !self.is_marked && !self.destination.store().is_closed() {
            self.destination.shared().trash.schedule(vec![self.path.clone()]);
        }
    }
}

impl LogDir {
    /// Deletes the folder that [`FutureLog::promote`] has left here, unless its name is in use.
    pub fn delete_moved(&self, topic: &str, partition: i32) -> Result<(), LogError> {
        let (store, name) = (self.store(), format!("{topic}-{partition}"));
        let (disk, folder) = (&*store.disk, store.path.join(&name));
        store.writable()?;
        self.shared().unless_open(&name, || {
            if disk.exists(&folder.join(MOVE_MARKER)) && store.twin(topic, partition).is_none() {
                store.checkpoints.forget(&[(topic.to_owned(), partition)])?;
                let deleted = store.free_name(topic, partition, TopicId::ZERO, "delete");
                disk.rename(&folder, &deleted).map_err(|e| LogError::io("renaming", &folder, e))?;
                store.remove(&name);
                sync_dir(disk, &store.path)?;
                self.shared().trash.schedule(vec![deleted]);
            }
            Ok(())
        })
    }
}

/// Resolves interrupted moves, before any partition is opened. Unfinished copies are kept unless
/// `all_online`, because a missing directory may have their marker.
pub fn recover_moves(dirs: &[&LogDir], all_online: bool) -> Result<(), LogError> {
    let mut copies = Vec::new();
    for dir in dirs {
        let names = list(&*dir.store().disk, dir.path())?.into_iter();
        copies.extend(names.filter(|name| has_suffix(name, SUFFIX)).map(|name| (*dir, name)));
    }
    for source in dirs {
        for (topic, partition) in source.partitions_on_disk() {
            let (disk, name) = (&*source.store().disk, format!("{topic}-{partition}"));
            let marker = |dir: &LogDir| dir.path().join(&name).join(MOVE_MARKER);
            let mut others =
                dirs.iter().filter(|d| d.path() != source.path() && d.has(&topic, partition));
            let has_successor = others.any(|other| !disk.exists(&marker(other)));
            if !has_successor && copies.is_empty() {
                continue;
            }
            let Some(copy_name) = read_derived(disk, &marker(source), 255)? else { continue };
            // The destination has the name of the copy or of the partition, never both.
            if has_successor {
                source.delete_moved(&topic, partition)?;
            } else if copies.iter().any(|(_, copy)| copy.as_bytes() == &copy_name[..]) {
                unmark(disk, &source.path().join(&name))?;
            }
        }
    }
    for dir in dirs {
        let mut elsewhere = dir.partitions_missing();
        elsewhere.retain(|(topic, partition)| dirs.iter().any(|d| d.has(topic, *partition)));
        dir.store().checkpoints.forget(&elsewhere)?;
    }
    for (dir, name) in copies.into_iter().filter(|_| all_online) {
        let path = dir.path().join(name);
        tracing::warn!("a restart has cancelled the move to {}: request it again", path.display());
        dir.shared().trash.remove_folder(&path);
    }
    Ok(())
}

fn unmark(disk: &dyn Disk, source: &Path) -> Result<(), LogError> {
    if !disk.exists(source) {
        return Ok(());
    }
    remove_if_exists(disk, &source.join(MOVE_MARKER))?;
    sync_dir(disk, source)
}

fn sync_dir(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    disk.sync_dir(path).map_err(|e| LogError::io("syncing", path, e))
}

/// The names in a directory, which may be missing.
fn list(disk: &dyn Disk, path: &Path) -> Result<Vec<String>, LogError> {
    match disk.read_dir(path) {
        Ok(entries) => Ok(entries.iter().filter_map(|e| Some(e.0.to_str()?.to_owned())).collect()),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(e) => Err(LogError::io("listing", path, e)),
    }
}
