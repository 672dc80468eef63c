//! The `Disk` implementation for the operating system's file system.

use crate::error::is_resource_exhausted;
use parking_lot::Mutex;
use std::fs::{File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;
use wellhead_base::env::{Disk, DiskFile, OpenMode};
use wellhead_base::process::CloseOnFork;
use wellhead_sys::ext::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use wellhead_sys::{can_sync_file_system, sync_file_system};
pub use wellhead_sys::{open_files_limit, raise_open_files_limit};

/// The operating system's file system. Files are made with mode 0600 and directories with 0700,
/// less the umask. Below the data directory folders may be links, as in Kafka; a single file is not
/// reached through one, and nothing but regular files is read or written.
pub fn real_disk() -> Arc<dyn Disk> {
    Arc::new(RealDisk::new())
}

fn is_link(path: &Path) -> bool {
    std::fs::symlink_metadata(path).is_ok_and(|m| m.is_symlink())
}

fn open_no_follow(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    const LINK: &str = "it is a symbolic link; only partition directories may be links";
    wellhead_sys::open_no_follow(options, path).map_err(|e| {
        if is_link(path) { io::Error::new(io::ErrorKind::InvalidInput, LINK) } else { e }
    })
}

/// Syncing a directory needs a descriptor, and a missed sync takes the data directory offline. The
/// two fields are fallbacks for when descriptors run out.
#[derive(Debug)]
struct RealDisk {
    /// A descriptor to release on demand. Another thread may claim the freed slot first.
    spare: Mutex<Option<File>>,
    /// The directories that are locked.
    roots: Mutex<Vec<Weak<LockedRoot>>>,
}

/// A locked directory, open so that its whole file system can be synced without a new descriptor.
#[derive(Debug)]
struct LockedRoot {
    path: PathBuf,
    /// A dedicated descriptor, locked during the sync, because the kernel reports an error once per
    /// open file. None after an error, so that a later success cannot hide it.
    folder: Mutex<Option<CloseOnFork<File>>>,
}

impl LockedRoot {
    fn open(path: &Path) -> Self {
        let folder = File::open(path).ok().filter(|_| can_sync_file_system()).map(CloseOnFork::new);
        Self { path: path.to_owned(), folder: Mutex::new(folder) }
    }

    /// Syncs the file system, and returns whether that covered `below`, which may be on another
    /// disk.
    fn syncs(&self, below: &Path) -> bool {
        let mut folder = self.folder.lock();
        let Some(root) = &*folder else { return false };
        if !matches!((root.io.metadata(), below.metadata()), (Ok(a), Ok(b)) if a.dev() == b.dev()) {
            return false;
        }
        if !sync_file_system(&root.io) {
            *folder = None;
        }
        folder.is_some()
    }
}

type SyncCall = fn(&File) -> io::Result<()>;

impl RealDisk {
    fn new() -> Self {
        Self { spare: Mutex::new(spare_file()), roots: Mutex::default() }
    }

    fn sync_dir_with(&self, path: &Path, sync: SyncCall) -> io::Result<()> {
        let mut done = File::open(path).map(|f| sync(&f));
        if done.is_ok() {
            let mut spare = self.spare.lock();
            *spare = spare.take().or_else(spare_file);
        }
        for _ in 0..SHORTAGE_TRIES {
            if !done.as_ref().is_err_and(is_resource_exhausted) {
                break;
            }
            done = self.sync_dir_by_spare(path, sync);
            if done.as_ref().is_err_and(is_resource_exhausted) {
                if self.sync_dir_by_root(path) {
                    return Ok(());
                }
                // Another thread took the spare descriptor. Wait for one to be released.
                std::thread::sleep(SHORTAGE_PAUSE);
            }
        }
        done?
    }

    /// The outer error is of the open, the inner one of the sync.
    fn sync_dir_by_spare(&self, path: &Path, sync: SyncCall) -> io::Result<io::Result<()>> {
        let mut spare = self.spare.lock();
        *spare = None;
        let done = File::open(path).map(|f| sync(&f));
        *spare = spare_file();
        done
    }

    fn sync_dir_by_root(&self, path: &Path) -> bool {
        let above = |root: &Arc<LockedRoot>| path.starts_with(&root.path);
        let root = self.roots.lock().iter().filter_map(Weak::upgrade).find(above);
        root.is_some_and(|root| root.syncs(path))
    }
}

fn spare_file() -> Option<File> {
    wellhead_sys::open_null().ok()
}

/// Retries, and the pause between them, for opening a directory when descriptors run out.
const SHORTAGE_TRIES: usize = 300;
const SHORTAGE_PAUSE: Duration = Duration::from_millis(10);

#[derive(Debug)]
struct RealFile {
    /// Closed in forked children, which would otherwise keep a deleted file's space allocated.
    file: CloseOnFork<File>,
    /// A lock file is unlocked on drop; otherwise inherited descriptors would keep it locked.
    locks: bool,
    /// For a lock file, keeps its directory in [`RealDisk::roots`].
    _root: Option<Arc<LockedRoot>>,
}

impl Drop for RealFile {
    fn drop(&mut self) {
        if self.locks {
            // Where it fails, closing the file unlocks.
            let _ = self.file.io.unlock();
        }
    }
}

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut o = OpenOptions::new();
        o.read(true).mode(0o600);
        match mode {
            OpenMode::Read => &mut o,
            OpenMode::ReadWrite => o.write(true),
            OpenMode::Create => o.write(true).create(true),
            OpenMode::CreateNew => o.write(true).create_new(true),
        };
        let f = open_no_follow(&mut o, path)?;
        if !f.metadata()?.is_file() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "it is not a regular file"));
        }
        Ok(Arc::new(RealFile { file: CloseOnFork::new(f), locks: false, _root: None }))
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
    }
    fn read_dir(&self, path: &Path) -> io::Result<Vec<(PathBuf, bool)>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(path)? {
            let entry = entry?;
            let kind = entry.file_type()?;
            let is_dir = kind.is_dir() || (kind.is_symlink() && entry.path().is_dir());
            names.push((PathBuf::from(entry.file_name()), is_dir));
        }
        Ok(names)
    }
    fn exists(&self, path: &Path) -> bool {
        path.symlink_metadata().is_ok()
    }
    fn is_link(&self, path: &Path) -> bool {
        is_link(path)
    }
    fn same_file_system(&self, a: &Path, b: &Path) -> bool {
        let device = |p: &Path| p.metadata().map(|m| m.dev());
        matches!((device(a), device(b)), (Ok(a), Ok(b)) if a == b)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let leads_to = if is_link(path) { path.canonicalize().ok() } else { None };
        std::fs::remove_dir_all(path)?;
        if let Some(folder) = leads_to {
            // The target remains if it contains unrelated files.
            let _ = std::fs::remove_dir(folder);
        }
        Ok(())
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.sync_dir_with(path, wellhead_sys::sync_all)
    }
    fn needs_drive_flush(&self) -> bool {
        wellhead_sys::NEEDS_DRIVE_FLUSH
    }
    fn write_back_dir(&self, path: &Path) -> io::Result<()> {
        self.sync_dir_with(path, wellhead_sys::write_back)
    }
    fn lock(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let mut o = OpenOptions::new();
        o.read(true).write(true).create(true).truncate(false).mode(0o600);
        let f = open_no_follow(&mut o, path)?;
        f.try_lock()?;
        let root = path.parent().map(|folder| Arc::new(LockedRoot::open(folder)));
        let mut roots = self.roots.lock();
        roots.retain(|root| root.strong_count() > 0);
        roots.extend(root.as_ref().map(Arc::downgrade));
        Ok(Arc::new(RealFile { file: CloseOnFork::new(f), locks: true, _root: root }))
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.io.read_at(buf, offset)
    }
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.file.io.write_all_at(buf, offset)
    }
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.io.metadata()?.len())
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.io.set_len(len)
    }
    fn sync_file_system(&self) -> bool {
        // An error may concern any file on the file system. The caller then syncs each file.
        sync_file_system(&self.file.io)
    }
    fn sync_data(&self) -> io::Result<()> {
        wellhead_sys::sync_data(&self.file.io)
    }
    fn write_back(&self) -> io::Result<()> {
        wellhead_sys::write_back(&self.file.io)
    }
    fn as_file(&self) -> Option<&File> {
        Some(&self.file.io)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    /// A descriptor that another process inherited kept the lock of a directory that was closed.
    #[test]
    fn dropping_a_lock_releases_it_while_the_file_is_open_elsewhere() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        let disk = real_disk();
        let lock = disk.lock(&path).unwrap();
        let inherited = lock.as_file().unwrap().try_clone().unwrap();
        assert!(disk.lock(&path).is_err());
        drop(lock);
        drop(disk.lock(&path).unwrap());
        drop(inherited);
    }

    /// Appends had taken every descriptor, the spare one too, and waited for the commit that needed
    /// one for a folder. The directory went offline.
    #[test]
    fn a_folder_is_synced_when_every_descriptor_is_taken() {
        const ALONE: &str = "WELLHEAD_TEST_CHILD";
        if std::env::var_os(ALONE).is_none() {
            // The limit is the whole process's.
            let name = "disk::tests::a_folder_is_synced_when_every_descriptor_is_taken";
            let mut again = std::process::Command::new("env");
            again.args(std::env::var_os("WELLHEAD_TEST_RUNNER")); // the emulator, if there is one
            again.arg(std::env::current_exe().unwrap());
            let out = again.args(["--exact", name]).env(ALONE, "1").output().unwrap();
            let printed = String::from_utf8_lossy(&out.stdout);
            assert!(out.status.success() && printed.contains(" 1 passed"), "{printed}");
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("t-0");
        let disk = RealDisk::new();
        disk.create_dir_all(&folder).unwrap();
        let _lock = disk.lock(&dir.path().join(".lock")).unwrap();
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: Some(64), maximum }).unwrap();
        let mut taken: Vec<File> = std::iter::from_fn(spare_file).collect();
        disk.sync_dir(&folder).unwrap();
        taken.push(disk.spare.lock().take().expect("it is given back"));
        assert_eq!(disk.sync_dir(&folder).is_ok(), can_sync_file_system());
        assert!(!disk.sync_dir_by_root(Path::new("/")), "no locked directory has it");
        taken.clear();
        disk.sync_dir(&folder).unwrap();
        assert!(disk.spare.lock().is_some(), "the spare is back for the next time");
    }
}
