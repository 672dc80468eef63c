//! File systems that ignore case, such as the default of macOS, have one folder for `Orders-0` and
//! `orders-0`. Such partitions are called twins here. The first one owns the folder's name, and the
//! other cannot be opened, so that it never reads or renames those files.

use crate::checkpoint::LOCK;
use crate::error::LogError;
use crate::naming::{JOURNAL_FILES, parse_dir_name};
use std::collections::HashMap;
use std::io;
use std::path::Path;
use wellhead_base::env::Disk;
use wellhead_base::lock::Mutex;

pub(crate) const ADVICE: &str = "delete one of the two topics, or use a case-sensitive volume. A \
    copy to this volume may have mixed their files, so copy the original again";

/// The folder names in use in a directory that ignores case.
pub(crate) struct FolderNames {
    /// By name in lower case: the spelling of the folder, or of the open partition that will create
    /// it.
    owners: Mutex<HashMap<String, String>>,
    /// The partitions that had durable records but no folder at the open. A copy from a
    /// case-sensitive file system leaves the files of such a partition in its twin's folder.
    pub missing: Vec<(String, i32)>,
}

impl FolderNames {
    pub(crate) fn new<'a>(
        folders: impl Iterator<Item = &'a str>,
        missing: Vec<(String, i32)>,
    ) -> Self {
        let names = folders.chain(JOURNAL_FILES);
        let owners = names.map(|name| (name.to_ascii_lowercase(), name.to_owned())).collect();
        Self { owners: Mutex::new(owners), missing }
    }

    /// The topic of the twin that owns this name.
    pub(crate) fn other_owner(&self, name: &str) -> Option<String> {
        other_topic(self.owners.lock().get(&name.to_ascii_lowercase())?, name)
    }

    /// Takes the name, or returns the topic of the twin that owns it.
    pub(crate) fn claim(&self, name: &str) -> Option<String> {
        let mut owners = self.owners.lock();
        other_topic(owners.entry(name.to_ascii_lowercase()).or_insert_with(|| name.into()), name)
    }

    pub(crate) fn release(&self, name: &str) {
        let (mut owners, key) = (self.owners.lock(), name.to_ascii_lowercase());
        if owners.get(&key).is_some_and(|owner| owner == name) {
            owners.remove(&key);
        }
    }
}

fn other_topic(owner: &str, name: &str) -> Option<String> {
    parse_dir_name(owner).filter(|_| owner != name).map(|(topic, _)| topic.to_owned())
}

/// Whether the directory, which has its lock file, ignores case.
pub(crate) fn ignores_case(disk: &dyn Disk, dir: &Path) -> Result<bool, LogError> {
    let probe = LOCK.to_ascii_uppercase();
    Ok(disk.exists(&dir.join(&probe)) && !list(disk, dir)?.contains(&probe))
}

/// Fails if a partition in the journal has a twin there or on the disk. Replay would write one's
/// records into the other's segments, or skip them.
pub(crate) fn check_journal(
    disk: &dyn Disk,
    dir: &Path,
    journaled: impl Iterator<Item = String>,
) -> Result<(), LogError> {
    let names = FolderNames::new(list(disk, dir)?.iter().map(String::as_str), Vec::new());
    for name in journaled {
        if let Some(twin) = names.claim(&name) {
            let why = format!(
                "it has records of {name}, but this file system ignores case, and topic {twin} has \
                 the same folder. Copy the original directory to a case-sensitive volume"
            );
            return Err(LogError::io(
                "replaying the commit journal of",
                dir,
                io::Error::other(why),
            ));
        }
    }
    Ok(())
}

/// The error of the partition at `path`.
pub(crate) fn conflict(path: &Path, twin: &str) -> LogError {
    let why = format!("this file system ignores case, and topic {twin} has the same folder");
    LogError::io("opening", path, io::Error::new(io::ErrorKind::AlreadyExists, why))
}

fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<String>, LogError> {
    let entries = disk.read_dir(dir).map_err(|e| LogError::io("listing", dir, e))?;
    Ok(entries
        .into_iter()
        .filter_map(|(name, _)| name.into_os_string().into_string().ok())
        .collect())
}
