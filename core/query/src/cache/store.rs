//! The cache's settings and directory, with LRU eviction by modification time.
//!
//! Processes share the directory without locks: a file is renamed into place when it is complete,
//! and stays readable through an open descriptor after its eviction.

use super::name::EntryName;
use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, Metadata};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Error, Result};
use wellhead_streams_sql::memory::parse_size;
use wellhead_sys::ext::{DirBuilderExt, MetadataExt};

const BYTES_DEFAULT: u64 = 2 << 30;
/// Only files with this suffix are ever deleted.
const SUFFIX: &str = ".wellhead-scan";
/// Marks a file that is still being written.
const PARTIAL_PREFIX: &str = "partial-";
/// The least that a file counts, which bounds the number of files.
const FILE_BYTES_MIN: u64 = 32 << 10;
/// Eviction frees this part of the limit, so that the directory is rarely listed.
const HEADROOM_DIVISOR: u64 = 16;
const UNUSED_SECONDS_MAX: i64 = 7 * 86_400;
const TOUCH_INTERVAL_SECONDS: i64 = 60;

/// A bounded directory of decoded topic data, which speeds up repeated queries. It is safe to
/// delete at any time, and to share between the processes of one user.
#[derive(Clone, Debug)]
pub struct ScanCache {
    directory: PathBuf,
    bytes_max: u64,
}

impl ScanCache {
    /// The directory is created on first use, with mode 0700.
    pub fn new(directory: impl Into<PathBuf>, bytes_max: u64) -> ScanCache {
        ScanCache { directory: wellhead_base::paths::resolve(directory.into()), bytes_max }
    }

    /// The cache that the `WELLHEAD_SQL_CACHE*` variables configure, if any. `enabled` overrides
    /// `WELLHEAD_SQL_CACHE`, which is off by default. Expired files are deleted in either case.
    pub fn detect(
        enabled: Option<bool>,
        _properties: &[(String, String)],
    ) -> Result<Option<ScanCache>> {
        Self::resolve(enabled, &|name| std::env::var_os(name).filter(|v| !v.is_empty()))
    }

    fn resolve(
        enabled: Option<bool>,
        variable: &dyn Fn(&str) -> Option<OsString>,
    ) -> Result<Option<ScanCache>> {
        let text = |name| variable(name).map(|value| value.to_string_lossy().into_owned());
        let enabled = match (enabled, text("WELLHEAD_SQL_CACHE").as_deref()) {
            (Some(enabled), _) => enabled,
            (_, Some("on")) => true,
            (_, None | Some("off" | "auto")) => false,
            (_, Some(other)) => {
                let reason = format!("WELLHEAD_SQL_CACHE must be on or off, not {other:?}");
                return Err(Error::invalid_arg(reason));
            }
        };
        let absolute = |name| variable(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let base = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
        let directory = variable("WELLHEAD_SQL_CACHE_DIR").map(PathBuf::from);
        let directory = directory.or_else(|| Some(base?.join("wellhead/sql")));
        if let Some(directory) = &directory {
            ScanCache::new(directory, 0).sweep();
        }
        if !enabled {
            return Ok(None);
        }
        let bytes_max = text("WELLHEAD_SQL_CACHE_SIZE").map_or(Ok(BYTES_DEFAULT), |size| {
            parse_size("WELLHEAD_SQL_CACHE_SIZE", &size).map(|bytes| bytes as u64)
        })?;
        let directory = directory.ok_or_else(|| {
            Error::invalid_arg(
                "the scan cache has no directory: set WELLHEAD_SQL_CACHE_DIR or HOME",
            )
        })?;
        Ok(Some(ScanCache::new(directory, bytes_max)))
    }

    /// Deletes expired files and those of release 0.3.0, and returns the other entries.
    pub(super) fn sweep(&self) -> Vec<EntryName> {
        let (mut entries, expiry) = (Vec::new(), now_seconds() - UNUSED_SECONDS_MAX);
        for file in fs::read_dir(&self.directory).into_iter().flatten().flatten() {
            let name = file.file_name();
            let Some(name) = name.to_str().and_then(|n| n.strip_suffix(SUFFIX)) else { continue };
            match EntryName::parse(name) {
                _ if file.metadata().is_ok_and(|m| m.mtime() < expiry) => self.remove(name),
                Some(entry) => entries.push(entry),
                None if name.starts_with(PARTIAL_PREFIX) => {}
                None => self.remove(name),
            }
        }
        entries
    }

    /// Another process may have been first, or the disk may be read-only.
    pub(super) fn remove(&self, name: &str) {
        let _ = fs::remove_file(self.path(name));
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}{SUFFIX}"))
    }
}

/// One scan's access to the cache.
#[derive(Debug)]
pub(super) struct Store {
    pub cache: ScanCache,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    /// The size of the files that the scan has read or written.
    used_bytes: u64,
    /// What it may write before it must evict again.
    headroom_bytes: u64,
    stopped: bool,
}

impl Store {
    pub fn new(cache: &ScanCache) -> Store {
        Store { cache: cache.clone(), usage: Mutex::default() }
    }

    /// A scan stops writing at this size. Under plain LRU, a larger one would evict each of its
    /// files before reading it again.
    fn scan_bytes_max(&self) -> u64 {
        self.cache.bytes_max - 2 * (self.cache.bytes_max / HEADROOM_DIVISOR)
    }

    /// Opens a file and returns its size. Files that another user could have written are ignored.
    pub fn open(&self, name: &str) -> Option<(File, u64)> {
        let file = File::open(self.cache.path(name)).ok()?;
        let metadata = file.metadata().ok().filter(is_trusted)?;
        let now = now_seconds();
        if now.saturating_sub(metadata.mtime()) > TOUCH_INTERVAL_SECONDS {
            // This fails on a read-only disk, where nothing is evicted either.
            let _ = file.set_modified(UNIX_EPOCH + Duration::from_secs(now.max(0) as u64));
        }
        Some((file, metadata.len()))
    }

    pub fn count_hit(&self, bytes: u64) {
        self.usage().used_bytes += bytes.max(FILE_BYTES_MIN);
    }

    /// Whether a write is likely to succeed. An error is returned once, and ends all writes.
    pub fn is_writable(&self) -> Result<bool> {
        self.reserve(0).map_err(|e| self.stop(&e))
    }

    /// Replaces a file if there is room. It is not synced: readers verify its checksums.
    pub fn write(&self, name: &str, parts: &[Vec<u8>]) -> Result<()> {
        let write = || {
            let bytes = parts.iter().map(Vec::len).sum::<usize>() as u64;
            if self.reserve(bytes.max(FILE_BYTES_MIN))? {
                // The mode is 0600. After a crash, the file is evicted like any other.
                let mut file = tempfile::Builder::new()
                    .prefix(PARTIAL_PREFIX)
                    .suffix(SUFFIX)
                    .tempfile_in(&self.cache.directory)?;
                parts.iter().try_for_each(|part| file.write_all(part))?;
                file.persist(self.cache.path(name))?;
            }
            io::Result::Ok(())
        };
        write().map_err(|e| self.stop(&e))
    }

    fn stop(&self, cause: &io::Error) -> Error {
        self.usage().stopped = true;
        Error::invalid_arg(format!(
            "cannot write to the scan cache {}: {cause}. The result is not affected; set \
             WELLHEAD_SQL_CACHE_DIR to another directory, or WELLHEAD_SQL_CACHE=off",
            self.cache.directory.display()
        ))
    }

    fn reserve(&self, bytes: u64) -> io::Result<bool> {
        let (mut usage, ScanCache { directory, bytes_max }) = (self.usage(), &self.cache);
        usage.stopped |= usage.used_bytes + bytes >= self.scan_bytes_max();
        if usage.stopped {
            return Ok(false);
        }
        if usage.headroom_bytes <= bytes {
            let headroom = bytes.max(bytes_max / HEADROOM_DIVISOR);
            DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
            if !is_trusted(&fs::metadata(directory)?) {
                return Err(io::Error::other("another user owns it or can write to it"));
            }
            evict(directory, bytes_max - headroom)?;
            // A broker may share the disk.
            if wellhead_sys::disk_space(directory)?.free_bytes < headroom.saturating_mul(8) {
                return Err(io::Error::other("its disk has too little free space"));
            }
            usage.headroom_bytes = headroom;
        }
        usage.headroom_bytes -= bytes;
        usage.used_bytes += bytes;
        Ok(true)
    }

    fn usage(&self) -> std::sync::MutexGuard<'_, Usage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Deletes expired files, and the least recently used ones beyond `kept_bytes_max`.
fn evict(directory: &Path, kept_bytes_max: u64) -> io::Result<()> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().ends_with(SUFFIX)
            && let Ok(metadata) = entry.metadata()
        {
            files.push((metadata.mtime(), metadata.mtime_nsec(), metadata.len(), entry.path()));
        }
    }
    files.sort_unstable();
    let (mut total, expiry) = (0, now_seconds() - UNUSED_SECONDS_MAX);
    for (used_at, _, bytes, path) in files.into_iter().rev() {
        total += bytes.max(FILE_BYTES_MIN);
        if (total > kept_bytes_max || used_at < expiry)
            && let Err(e) = fs::remove_file(path)
            && e.kind() != io::ErrorKind::NotFound
        {
            return Err(e);
        }
    }
    Ok(())
}

fn is_trusted(metadata: &Metadata) -> bool {
    metadata.uid() == wellhead_sys::user_id() && metadata.mode() & 0o022 == 0
}

fn now_seconds() -> i64 {
    SystemClock::default().wall_ms() / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_is_opt_in_and_files_of_release_3_are_deleted() {
        let home = tempfile::tempdir().unwrap();
        let resolve = |enabled, mode: Option<&str>| {
            let variable = |name: &str| match name {
                "HOME" => Some(home.path().into()),
                "WELLHEAD_SQL_CACHE" => mode.map(OsString::from),
                _ => None,
            };
            ScanCache::resolve(enabled, &variable).map(|c| c.map(|c| c.directory))
        };
        let default = home.path().join(".cache/wellhead/sql");
        fs::create_dir_all(&default).unwrap();
        let files = ["0f".repeat(32) + SUFFIX, "notes".into()].map(|name| default.join(name));
        files.iter().for_each(|file| fs::write(file, "").unwrap());
        for mode in [None, Some("auto"), Some("off")] {
            assert_eq!(resolve(None, mode).unwrap(), None);
        }
        assert_eq!(files.map(|file| file.exists()), [false, true]);
        assert_eq!(resolve(Some(false), Some("on")).unwrap(), None);
        assert_eq!(resolve(None, Some("on")).unwrap().unwrap(), default);
        assert_eq!(resolve(Some(true), Some("off")).unwrap().unwrap(), default);
        assert!(resolve(None, Some("no")).is_err());
    }

    #[test]
    fn eviction_keeps_the_limit_and_spares_other_files() {
        let directory = tempfile::tempdir().unwrap();
        let cache = ScanCache::new(directory.path().join("cache"), 1_000_000);
        let write = |store: &Store, name: &str| store.write(name, &[vec![0; 100_000]]).unwrap();
        let age = |path| File::open(path).unwrap().set_modified(UNIX_EPOCH).unwrap();
        let store = Store::new(&cache);
        write(&store, "expired");
        age(cache.path("expired"));
        fs::write(cache.directory.join("notes"), "").unwrap();
        age(cache.directory.join("notes"));
        write(&store, "a");
        assert!(store.open("expired").is_none());
        for scan in ["b", "c"] {
            let store = Store::new(&cache);
            for i in 0..20 {
                write(&store, &format!("{scan}{i}"));
                assert!(fs::read_dir(&cache.directory).unwrap().count() <= 11);
            }
            assert!(store.open(&format!("{scan}0")).is_some(), "a scan evicted its own file");
        }
        assert!(store.open("b0").is_none() && cache.directory.join("notes").exists());
    }
}
