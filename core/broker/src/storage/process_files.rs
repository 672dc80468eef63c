//! The files that say which processes use a data directory. Each counts only while its process
//! holds its `flock`, so neither a crash, a copy of the directory nor a reused pid misleads.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use wellhead_base::env::OpenMode;
use wellhead_base::process::CloseOnFork;
use wellhead_log::real_disk;
use wellhead_sys::ext::{MetadataExt, OpenOptionsExt};

const OWNER: &str = "broker.process";
const OWNER_BYTES_MAX: usize = 8192;
const PRESENCE_PREFIX: &str = "attached-";

/// An exclusive `flock`, which a forked child does not inherit.
pub(crate) struct FileLock(CloseOnFork<File>);

impl FileLock {
    /// Fails with `WouldBlock` if the lock is held.
    pub fn acquire(file: File) -> io::Result<Self> {
        let file = CloseOnFork::new(file);
        file.io.try_lock()?;
        Ok(Self(file))
    }

    /// The file is complete and locked before it gets its name.
    fn create(path: &Path, content: &[u8]) -> io::Result<Self> {
        let temporary = path.with_extension("tmp");
        let _ = fs::remove_file(&temporary);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
        let created = Self::acquire(file).and_then(|lock| {
            (&lock.0.io).write_all(content)?;
            // ext4 would flush a file that replaces another.
            let _ = fs::remove_file(path);
            fs::rename(&temporary, path).map(|()| lock)
        });
        created.inspect_err(|_| drop(fs::remove_file(&temporary)))
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // A child that has yet to exec may have the descriptor too.
        let _ = self.0.io.unlock();
    }
}

fn is_locked(file: &File) -> bool {
    matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))
}

/// The process that runs a directory's broker.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct OwnerRecord {
    pub pid: u32,
    pub program: String,
    /// Its random id, which is never reused.
    pub process: u64,
    /// Where other processes attach, or why they cannot.
    pub socket: Result<PathBuf, String>,
    pub allows_takeover: bool,
    /// False for release 0.4.0, whose properties the directory does not know.
    #[serde(default)]
    pub stores_settings: bool,
}

impl OwnerRecord {
    /// The caller must hold the directory's lock.
    pub fn publish(&self, dir: &Path) -> io::Result<FileLock> {
        FileLock::create(&dir.join(OWNER), &serde_json::to_vec(self)?)
    }

    /// The owner, while its broker runs.
    pub fn current(dir: &Path) -> Option<Self> {
        Self::read(dir).and_then(|(record, is_running)| is_running.then_some(record))
    }

    /// The latest owner, which may have ended.
    pub fn last(dir: &Path) -> Option<Self> {
        Some(Self::read(dir)?.0)
    }

    /// The user as whom the latest owner ran.
    pub fn last_user(dir: &Path) -> Option<u32> {
        Self::metadata(dir).map(|file| file.uid())
    }

    /// The attributes of the latest owner's file.
    pub fn metadata(dir: &Path) -> Option<fs::Metadata> {
        dir.join(OWNER).metadata().ok()
    }

    fn read(dir: &Path) -> Option<(Self, bool)> {
        let file = real_disk().open(&dir.join(OWNER), OpenMode::Read).ok()?;
        let mut content = vec![0; OWNER_BYTES_MAX];
        let len = file.read_at(&mut content, 0).ok()?;
        Some((serde_json::from_slice(&content[..len]).ok()?, is_locked(file.as_file()?)))
    }
}

impl fmt::Display for OwnerRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_own = wellhead_net::in_process::host_process() == Some(self.process);
        write!(f, "process {} ({})", self.pid, if is_own { "this one" } else { &self.program })
    }
}

/// Tells the current and future owners that this process's clients are alive.
pub(crate) struct Presence {
    path: PathBuf,
    _lock: FileLock,
}

impl Presence {
    /// `nonce` keeps an owner that removes the process's earlier file from removing this one.
    pub fn announce(dir: &Path, process: u64, nonce: u64) -> io::Result<Self> {
        let path = dir.join(format!("{PRESENCE_PREFIX}{process:016x}-{nonce:016x}.process"));
        Ok(Self { _lock: FileLock::create(&path, &[])?, path })
    }

    /// The user who owns the file.
    pub fn user(&self) -> Option<u32> {
        self.path.metadata().ok().map(|file| file.uid())
    }

    /// Whether the directory was deleted or replaced, even with a copy of itself.
    pub fn is_removed(&self) -> bool {
        match File::open(&self.path) {
            Ok(file) => !is_locked(&file),
            Err(e) => e.kind() == io::ErrorKind::NotFound,
        }
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// The ids of the processes that have a [`Presence`].
#[derive(Default)]
pub(crate) struct PresenceScan {
    pub running: BTreeSet<u64>,
    pub ended: BTreeSet<u64>,
}

impl PresenceScan {
    /// Also removes the files of the processes that have ended. Blocks on the disk.
    pub fn of(dir: &Path) -> io::Result<Self> {
        let mut scan = Self::default();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let Some(process) = entry.file_name().to_str().and_then(process_of) else { continue };
            match File::open(entry.path()) {
                Err(e) if e.kind() == io::ErrorKind::NotFound => {}
                Ok(file) if !is_locked(&file) => {
                    let _ = fs::remove_file(entry.path());
                    scan.ended.insert(process);
                }
                // In doubt, its sessions and transactions are left to their timeouts.
                _ => drop(scan.running.insert(process)),
            }
        }
        Ok(scan)
    }
}

fn process_of(file_name: &str) -> Option<u64> {
    let ids = file_name.strip_prefix(PRESENCE_PREFIX)?.strip_suffix(".process")?;
    u64::from_str_radix(ids.split_once('-')?.0, 16).ok()
}
