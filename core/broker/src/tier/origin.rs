//! Tells a data directory from its copies, by attributes that copying does not preserve.

use crate::inter_broker::secret_file;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use wellhead_sys::FileSystemKind;
use wellhead_sys::ext::MetadataExt;

const FILE: &str = "tier.origin";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Origin {
    #[default]
    Original,
    /// Its files were copied from another directory.
    Copy,
    /// It was in use on another machine, container or device. Either that process has crashed, or
    /// this is a snapshot of its volume.
    Uncertain,
}

/// A data directory's file `tier.origin`.
pub(super) struct OriginFile {
    dir: PathBuf,
    actual: Identity,
    stored: Option<Identity>,
    /// Decides for a directory of release 0.4, which has no such file.
    was_copied: bool,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Identity {
    /// The directory's birth time, if its file system has one.
    created: Option<Duration>,
    /// None on a file system that may renumber its inodes.
    inode: Option<u64>,
    /// Where the directory is in use. None after a graceful shutdown.
    host: Option<String>,
}

impl OriginFile {
    /// This method and those that change the file block on the disk.
    pub fn read(dir: &Path, was_copied: bool) -> Option<OriginFile> {
        let stored = fs::read(dir.join(FILE)).ok().and_then(|t| serde_json::from_slice(&t).ok());
        Some(OriginFile { dir: dir.to_owned(), actual: Identity::of(dir)?, stored, was_copied })
    }

    pub fn origin(&self) -> Origin {
        match &self.stored {
            Some(stored) if !stored.is_same_directory(&self.actual) => Origin::Copy,
            Some(stored) if stored.host.is_some() && stored.host != self.actual.host => {
                Origin::Uncertain
            }
            None if self.was_copied => Origin::Copy,
            _ => Origin::Original,
        }
    }

    /// The directory's birth time, if its file system has one.
    pub fn created_ms(&self) -> Option<i64> {
        self.actual.created.map(|since| since.as_millis() as i64)
    }

    pub fn is_adopted(&self) -> bool {
        self.stored.as_ref() == Some(&self.actual)
    }

    /// Records that this directory is the original, and is in use here.
    pub fn adopt(&mut self) {
        self.write(self.actual.clone());
    }

    pub fn close(&mut self) {
        if self.is_adopted() {
            self.write(Identity { host: None, ..self.actual.clone() });
        }
    }

    /// A failure must not stop the uploads, which may be what frees the disk.
    fn write(&mut self, identity: Identity) {
        let text = serde_json::to_string(&identity).expect("an identity is plain data");
        // The directory may have been deleted or replaced.
        if Identity::of(&self.dir).is_some_and(|now| now.is_same_directory(&self.actual))
            && let Err(error) = secret_file::replace(&self.dir, FILE, &text, 0o600)
        {
            tracing::warn!("copies of this node may go undetected: {}", error.message());
        }
        self.stored = Some(identity);
    }
}

impl Identity {
    fn of(dir: &Path) -> Option<Identity> {
        let metadata = fs::metadata(dir).ok()?;
        let created = metadata.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let has_stable_inodes = matches!(
            wellhead_sys::file_system_kind(dir),
            Ok(FileSystemKind::Disk | FileSystemKind::Memory | FileSystemKind::Remote("NFS"))
        );
        let machine = wellhead_sys::machine_id().unwrap_or_else(wellhead_sys::host_name);
        Some(Identity {
            created: created.filter(|since| !since.is_zero()),
            inode: has_stable_inodes.then(|| metadata.ino()),
            host: Some(format!("{machine} {}", metadata.dev())),
        })
    }

    fn is_same_directory(&self, other: &Identity) -> bool {
        match self.created.zip(other.created) {
            Some((ours, theirs)) => ours == theirs,
            None => self.inode.zip(other.inode).is_none_or(|(ours, theirs)| ours == theirs),
        }
    }
}
