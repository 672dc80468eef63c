//! A bounded pool of open segment files, and file helpers.
//!
//! A [`LogFile`] opens on demand, and the pool closes the oldest idle files above its limit. Files
//! with unsynced bytes are pinned, because closing one could lose a write-back error. A retired
//! file cannot be reopened, since its path may have been reused; existing handles stay readable.

use crate::error::{LogError, is_full, is_resource_exhausted};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use wellhead_base::env::{Disk, DiskFile, OpenMode};

pub(crate) const BLOCK_BYTES: u64 = 4096;

/// The number of eviction candidates examined per open. Each open adds one file and may close
/// several, so the limit holds without scanning thousands of pinned files.
const EVICTION_SCAN_MAX: usize = 16;

/// Bounds the open files of a data directory.
#[derive(Debug)]
pub(crate) struct FilePool {
    disk: Arc<dyn Disk>,
    max: usize,
    open: Mutex<VecDeque<Weak<LogFile>>>,
    /// Descriptors ran out and the pool is still above its limit. Files are closed as soon as they
    /// are unpinned, because connections need descriptors too.
    out_of_descriptors: AtomicBool,
}

impl FilePool {
    pub(crate) fn new(disk: Arc<dyn Disk>, max: usize) -> Arc<Self> {
        Arc::new(Self {
            disk,
            max: max.max(1),
            open: Mutex::default(),
            out_of_descriptors: false.into(),
        })
    }

    /// Notes that `file` was opened.
    fn opened(&self, file: &Arc<LogFile>) {
        self.open.lock().push_back(Arc::downgrade(file));
        self.trim();
    }

    /// Closes files beyond the bound: those that are open the longest and not pinned.
    fn trim(&self) {
        let mut closed = Vec::new();
        {
            let mut open = self.open.lock();
            let mut budget = open.len().min(EVICTION_SCAN_MAX);
            while open.len() > self.max && budget > 0 {
                budget -= 1;
                let Some(oldest) = open.pop_front() else { break };
                let Some(f) = oldest.upgrade() else { continue };
                if f.pins.load(Ordering::Acquire) > 0 || f.used.swap(false, Ordering::AcqRel) {
                    open.push_back(oldest);
                } else {
                    closed.push(f);
                }
            }
            if open.len() <= self.max {
                self.out_of_descriptors.store(false, Ordering::Release);
            }
        }
        for f in &closed {
            f.close();
        }
    }

    /// Closes every file that is not pinned: the process has no descriptor left.
    fn close_idle(&self) {
        let all: Vec<Weak<LogFile>> = self.open.lock().drain(..).collect();
        let (pinned, idle): (Vec<_>, Vec<_>) =
            all.iter().filter_map(Weak::upgrade).partition(|f| f.pins.load(Ordering::Acquire) > 0);
        self.open.lock().extend(pinned.iter().map(Arc::downgrade));
        self.out_of_descriptors.store(true, Ordering::Release);
        for f in &idle {
            f.close();
        }
    }
}

/// A file that is open while it is used.
#[derive(Debug)]
pub(crate) struct LogFile {
    pool: Arc<FilePool>,
    path: PathBuf,
    /// Short: held over an open or a clone, never over a read, write or sync.
    handle: Mutex<Option<Arc<dyn DiskFile>>>,
    pins: AtomicU32,
    used: AtomicBool,
    retired: AtomicBool,
    /// Permissions or the file system allow only reading.
    read_only: AtomicBool,
}

impl LogFile {
    /// The file at `path`, which exists.
    pub(crate) fn existing(pool: &Arc<FilePool>, path: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            pool: pool.clone(),
            path,
            handle: Mutex::new(None),
            pins: AtomicU32::new(0),
            used: AtomicBool::new(false),
            retired: AtomicBool::new(false),
            read_only: AtomicBool::new(false),
        })
    }

    /// Makes the file, or empties one that a failed attempt left.
    pub(crate) fn create(pool: &Arc<FilePool>, path: PathBuf) -> io::Result<Arc<Self>> {
        let open = || pool.disk.open(&path, OpenMode::Create);
        let handle = open().or_else(|e| {
            if !is_resource_exhausted(&e) {
                return Err(e);
            }
            pool.close_idle();
            open()
        })?;
        if !handle.is_empty()? {
            handle.set_len(0)?;
        }
        let file = Self::existing(pool, path);
        *file.handle.lock() = Some(handle);
        pool.opened(&file);
        Ok(file)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
    pub(crate) fn close(&self) {
        // A file that is being opened or was just pinned stays open and uncounted, which is
        // harmless.
        let Some(mut handle) = self.handle.try_lock() else { return };
        if self.pins.load(Ordering::Acquire) == 0 {
            *handle = None;
        }
    }

    /// The open file. Fails with `NotFound` once it is retired.
    pub(crate) fn get(self: &Arc<Self>) -> io::Result<Arc<dyn DiskFile>> {
        self.used.store(true, Ordering::Release);
        let handle = {
            let mut slot = self.handle.lock();
            if let Some(h) = &*slot {
                return Ok(h.clone());
            }
            // The flag is set before the path is reused, so checking it after the open detects a
            // replaced file.
            let h = self.open_now();
            if self.retired.load(Ordering::Acquire) {
                return Err(io::ErrorKind::NotFound.into());
            }
            let h = h?;
            *slot = Some(h.clone());
            h
        };
        self.pool.opened(self);
        Ok(handle)
    }

    fn open_now(&self) -> io::Result<Arc<dyn DiskFile>> {
        let open = |mode| self.pool.disk.open(&self.path, mode);
        let opened = open(OpenMode::ReadWrite).or_else(|e| {
            if !is_resource_exhausted(&e) {
                return Err(e);
            }
            // Files at rest are opened again when they are needed.
            self.pool.close_idle();
            open(OpenMode::ReadWrite)
        });
        match opened {
            Err(e)
                if matches!(
                    e.kind(),
                    io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem
                ) =>
            {
                let read = open(OpenMode::Read).map_err(|_| e)?;
                self.read_only.store(true, Ordering::Release);
                Ok(read)
            }
            opened => opened,
        }
    }
    /// Nothing can be written to it; known once it is open.
    pub(crate) fn is_read_only(&self) -> bool {
        self.read_only.load(Ordering::Acquire)
    }

    /// As [`Self::get`], with the path in the error.
    pub(crate) fn open(self: &Arc<Self>) -> Result<Arc<dyn DiskFile>, LogError> {
        self.get().map_err(|e| LogError::io("opening", &self.path, e))
    }

    /// Keeps the file open until [`Self::unpin`].
    pub(crate) fn pin(&self) {
        let _slot = self.handle.lock();
        self.pins.fetch_add(1, Ordering::AcqRel);
    }
    pub(crate) fn unpin(&self) {
        let pins = self.pins.fetch_sub(1, Ordering::AcqRel);
        debug_assert!(pins > 0, "{} is not pinned", self.path.display());
        if pins == 1 && self.pool.out_of_descriptors.load(Ordering::Acquire) {
            self.pool.trim();
        }
    }

    /// Drops the handle: the path holds a new file now.
    pub(crate) fn drop_handle(&self) {
        *self.handle.lock() = None;
        self.read_only.store(false, Ordering::Release);
    }

    /// The path will be renamed, removed or replaced: nothing is opened by it any more.
    pub(crate) fn retire(&self) {
        self.retired.store(true, Ordering::Release);
    }
    pub(crate) fn is_retired(&self) -> bool {
        self.retired.load(Ordering::Acquire)
    }
}

/// Reads a whole small file; None when it is not there. More than `max` bytes is an error of the
/// file.
pub(crate) fn read_small(
    disk: &dyn Disk,
    path: &Path,
    max: u64,
) -> Result<Option<Vec<u8>>, LogError> {
    let file = match disk.open(path, OpenMode::Read) {
        Ok(f) => f,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(LogError::io("opening", path, e)),
    };
    let len = file.len().map_err(|e| LogError::io("measuring", path, e))?;
    if len > max {
        return Err(LogError::corrupt(
            path,
            format!("its size of {len} bytes exceeds the limit of {max}"),
        ));
    }
    let mut bytes = vec![0; len as usize];
    file.read_exact_at(&mut bytes, 0).map_err(|e| LogError::io("reading", path, e))?;
    Ok(Some(bytes))
}

/// Like [`read_small`], for a file that can be rebuilt: also returns None if it is oversized or
/// inaccessible. Errors are retriable.
pub(crate) fn read_derived(
    disk: &dyn Disk,
    path: &Path,
    max: u64,
) -> Result<Option<Vec<u8>>, LogError> {
    match read_small(disk, path, max) {
        Err(e @ LogError::Corrupt { .. }) => tracing::warn!("{e}; rebuilding it"),
        Err(LogError::Io { source, .. }) if is_permanent_open_error(&source) => {
            tracing::warn!("{} cannot be opened ({source}); rebuilding it", path.display());
        }
        other => return other,
    }
    Ok(None)
}

/// Whether an open failed because of permissions or the file type.
pub(crate) fn is_permanent_open_error(e: &io::Error) -> bool {
    use io::ErrorKind::{
        InvalidInput, IsADirectory, NotADirectory, PermissionDenied, ReadOnlyFilesystem,
    };
    matches!(
        e.kind(),
        PermissionDenied | InvalidInput | IsADirectory | NotADirectory | ReadOnlyFilesystem
    )
}

/// Puts `bytes` in place of the file at `path` atomically; with `durable` they are on the disk on
/// return.
pub(crate) fn replace(
    disk: &dyn Disk,
    path: &Path,
    bytes: &[u8],
    durable: bool,
) -> Result<(), LogError> {
    let mut name = path.file_name().expect("a file has a name").to_owned();
    name.push(".tmp");
    let tmp = path.with_file_name(name);
    let write = || -> io::Result<()> {
        let f = disk.open(&tmp, OpenMode::Create)?;
        f.set_len(0)?;
        f.write_all_at(bytes, 0).inspect_err(|e| {
            // The blocks that did fit may have come from the reserve.
            if is_full(e) && bytes.len() as u64 > BLOCK_BYTES {
                let _ = f.set_len(0);
            }
        })?;
        if durable {
            f.sync_data()?;
        }
        disk.rename(&tmp, path)?;
        if durable {
            disk.sync_dir(path.parent().expect("a file lies in a directory"))?;
        }
        Ok(())
    };
    write().map_err(|e| LogError::io("writing", path, e))
}

/// Removes a file that may be gone already.
pub(crate) fn remove_if_exists(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    match disk.remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(LogError::io("removing", path, e)),
        _ => Ok(()),
    }
}

/// Renames a file to `NAME.damaged-N` with a free number, not durably yet.
pub(crate) fn quarantine_file(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    let name = |n| {
        let mut name = path.as_os_str().to_owned();
        name.push(format!(".damaged-{n}"));
        PathBuf::from(name)
    };
    let free = (0..u32::MAX).map(name).find(|p| !disk.exists(p)).expect("some number is free");
    disk.rename(path, &free).map_err(|e| LogError::io("renaming", path, e))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::SimDisk;

    #[test]
    fn after_a_shortage_files_are_closed_when_idle() {
        let sim = SimDisk::new();
        let disk: Arc<dyn Disk> = Arc::new(sim.clone());
        let path = |i: usize| PathBuf::from(format!("/data/{i}"));
        disk.create_dir_all(Path::new("/data")).unwrap();
        sim.set_open_files_max(8);
        let pool = FilePool::new(disk.clone(), 2);
        let written: Vec<_> = (0..)
            .map_while(|i| {
                drop(disk.open(&path(i), OpenMode::Create));
                let file = LogFile::existing(&pool, path(i));
                file.pin();
                file.get().ok().map(|_| file)
            })
            .collect();
        assert_eq!(written.len(), 8);
        written.iter().for_each(|file| file.unpin());
        let others: Vec<_> =
            (0..).map_while(|_| disk.open(&path(0), OpenMode::Read).ok()).collect();
        assert!(others.len() >= 5, "only {} descriptors came back", others.len());
    }
}
