//! Objects as files below a root folder. All calls block, and several processes may share a folder.
//!
//! This does not use `object_store`'s `LocalFileSystem`, which leaves a file out of a listing after
//! an I/O error, creates a missing root, and does not sync a folder that another writer has made.

use bytes::Bytes;
use parking_lot::Mutex;
use std::fs::{self, DirBuilder, DirEntry, File, Permissions};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_sys::ext::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};

/// Who uses a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The folder belongs to its users, who may add files to it or replace it.
    Sink,
    /// The folder is Wellhead's alone, so empty folders and abandoned files in it are removed.
    Tier,
}

/// How often a write makes its folders again after concurrent deletions have removed them.
const ATTEMPTS_MAX: usize = 100;
/// A staged file of this age was left by a crash.
const STAGED_AGE_MAX: Duration = Duration::from_hours(24);

pub struct Folder {
    root: PathBuf,
    purpose: Purpose,
    /// The device and inode of the root when it last had entries.
    identity: Mutex<Option<(u64, u64)>>,
}

impl Folder {
    pub fn new(root: &str, purpose: Purpose) -> Result<Folder> {
        if !root.starts_with('/') {
            return Err(Error::invalid_arg("the url needs an absolute path: file:///PATH"));
        }
        Ok(Folder { root: root.into(), purpose, identity: Mutex::new(None) })
    }

    /// Runs one of the operations below. The root is checked afterwards too, because a file seems
    /// to be missing if its volume is unmounted in between.
    pub fn checked<T>(&self, operation: impl FnOnce(&Folder) -> io::Result<T>) -> Result<T> {
        let check = || {
            self.check_root().map_err(|e| {
                let root = self.root.display();
                Error::new(
                    Code::FS,
                    format!("cannot open {root} ({e}): create or mount the folder"),
                )
            })
        };
        check()?;
        let result = operation(self);
        check()?;
        result.map_err(|e| Error::new(Code::FS, e.to_string()))
    }

    /// A missing root is not created, because it may be on a volume that is not mounted. If the
    /// root is the mount point itself, unmounting leaves another folder that is empty.
    fn check_root(&self) -> io::Result<()> {
        let metadata = fs::metadata(&self.root)?;
        if !metadata.is_dir() {
            return Err(ErrorKind::NotADirectory.into());
        }
        let (known, current) = (*self.identity.lock(), Some((metadata.dev(), metadata.ino())));
        if self.purpose == Purpose::Sink || known == current {
            return Ok(());
        }
        if fs::read_dir(&self.root)?.next().transpose()?.is_some() {
            *self.identity.lock() = current;
        } else if known.is_some() {
            return Err(io::Error::other("an empty folder has replaced it"));
        }
        Ok(())
    }

    /// Writes the staged file `NAME#RANDOM`, and links the name to it.
    pub fn create(&self, name: &str, content: &[u8]) -> io::Result<bool> {
        let staged = self.root.join(format!("{name}#{:020}", getrandom::u64()?));
        let mut options = File::options();
        options.write(true).create_new(true).mode(self.folder_mode() & 0o666);
        let mut file = self.with_parents(name, || options.open(&staged))?;
        self.protect_top_folder(name);

        let mut link = || {
            file.write_all(content)?;
            file.sync_all()?;
            let is_new = match fs::hard_link(&staged, self.root.join(name)) {
                Ok(()) => true,
                Err(e) if e.kind() == ErrorKind::AlreadyExists => false,
                Err(e) => return Err(with_link_hint(e)),
            };
            // Also if the name exists: its writer may have failed before this step.
            self.sync_parents(name).map(|()| is_new)
        };
        let result = link();
        drop(file);
        // Until now, the staged file has kept a concurrent `delete` from removing the folder.
        let _ = fs::remove_file(&staged);
        result
    }

    pub fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Option<Bytes>> {
        let Some(mut file) = if_present(File::open(self.root.join(name)))? else { return Ok(None) };
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            return Ok(None);
        }
        let Range { start, end } = range.unwrap_or(0..u64::MAX);
        let length = end.min(metadata.len()).saturating_sub(start);
        let mut content = Vec::new();
        content.try_reserve_exact(length as usize)?;
        file.seek(SeekFrom::Start(start.min(metadata.len())))?;
        if file.take(length).read_to_end(&mut content)? as u64 != length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(Some(content.into()))
    }

    pub fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in if_present(fs::read_dir(self.root.join(folder)))?.into_iter().flatten() {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if !is_staged(&name) {
                names.push(name);
            } else if self.purpose == Purpose::Tier && is_abandoned(&entry) {
                let _ = fs::remove_file(entry.path());
                self.remove_empty_folders(Path::new(folder));
            }
        }
        Ok(names)
    }

    /// Removes a folder's staged files, whatever their age.
    pub fn remove_staged(&self, folder: &str) -> io::Result<()> {
        for entry in if_present(fs::read_dir(self.root.join(folder)))?.into_iter().flatten() {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if is_staged(&name) {
                self.delete(&format!("{folder}/{name}"))?;
            }
        }
        Ok(())
    }

    pub fn delete(&self, name: &str) -> io::Result<()> {
        let path = self.root.join(name);
        if_present(fs::remove_file(&path)).or_else(|e| path.is_dir().then_some(None).ok_or(e))?;
        if self.purpose == Purpose::Tier {
            if_present(sync_folder(&self.root.join(parent(name))))?;
            self.remove_empty_folders(parent(name));
        }
        Ok(())
    }

    pub fn exists(&self, name: &str) -> io::Result<bool> {
        Ok(if_present(fs::metadata(self.root.join(name)))?.is_some_and(|m| !m.is_dir()))
    }

    /// Succeeds if `from` does not exist.
    pub fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let rename = || match fs::rename(self.root.join(from), self.root.join(to)) {
            Err(e) if e.kind() == ErrorKind::NotFound && !self.exists(from)? => Ok(false),
            result => result.map(|()| true),
        };
        if self.with_parents(to, rename)? {
            self.sync_parents(to)?;
            sync_folder(&self.root.join(parent(from)))?;
        }
        Ok(())
    }

    /// A backup is as private as the data directory. A sink's files are meant for other programs.
    /// Nodes of different users share a root that has the setgid bit, and that its group may write.
    fn folder_mode(&self) -> u32 {
        match self.purpose {
            Purpose::Sink => 0o777,
            Purpose::Tier
                if fs::metadata(&self.root).is_ok_and(|m| m.mode() & 0o2020 == 0o2020) =>
            {
                0o2770
            }
            Purpose::Tier => 0o700,
        }
    }

    /// Release 0.4 left the modes to the umask. Closing a cluster's folder covers all of its files.
    /// That fails on a file system without modes.
    fn protect_top_folder(&self, name: &str) {
        if self.purpose == Purpose::Tier
            && let Some(top) = name.split_once('/').map(|(top, _)| self.root.join(top))
            && fs::metadata(&top)
                .is_ok_and(|metadata| metadata.mode() & 0o077 & !self.folder_mode() != 0)
        {
            let _ = fs::set_permissions(top, Permissions::from_mode(self.folder_mode()));
        }
    }

    /// Retries `write` after making the missing folders above `name`, but never the root.
    fn with_parents<T>(&self, name: &str, write: impl Fn() -> io::Result<T>) -> io::Result<T> {
        let is_removed = |e: &io::Error| {
            matches!(e.kind(), ErrorKind::NotFound | ErrorKind::StaleNetworkFileHandle)
        };
        for _ in 1..ATTEMPTS_MAX {
            match write() {
                Err(e) if is_removed(&e) => {}
                result => return result,
            }
            let mut folder = self.root.clone();
            for part in parent(name) {
                folder.push(part);
                match DirBuilder::new().mode(self.folder_mode()).create(&folder) {
                    Err(e) if e.kind() != ErrorKind::AlreadyExists && !is_removed(&e) => {
                        return Err(e);
                    }
                    _ => {}
                }
            }
        }
        write()
    }

    /// Syncs every folder up to the root: another writer may have made one and not yet synced it.
    fn sync_parents(&self, name: &str) -> io::Result<()> {
        parent(name).ancestors().try_for_each(|folder| sync_folder(&self.root.join(folder)))
    }

    /// The file system refuses to remove a folder that has entries.
    fn remove_empty_folders(&self, folder: &Path) {
        for folder in folder.ancestors().filter(|folder| !folder.as_os_str().is_empty()) {
            if if_present(fs::remove_dir(self.root.join(folder))).is_err() {
                break;
            }
        }
    }
}

fn parent(name: &str) -> &Path {
    Path::new(name.rsplit_once('/').map_or("", |(folder, _)| folder))
}

fn sync_folder(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(e) if matches!(e.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        result => result.map(Some),
    }
}

/// Release 0.3 hides the same names.
fn is_staged(name: &str) -> bool {
    name.split_once('#').is_some_and(|(_, suffix)| suffix.parse::<u64>().is_ok())
}

/// A wrong clock loses no object: the write whose staged file is removed fails.
fn is_abandoned(staged: &DirEntry) -> bool {
    let modified = staged.metadata().and_then(|metadata| metadata.modified());
    modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > STAGED_AGE_MAX))
}

/// Explains the errors that `link` returns on a file system such as exFAT.
fn with_link_hint(error: io::Error) -> io::Error {
    const EPERM: i32 = 1;
    if error.raw_os_error() != Some(EPERM) && error.kind() != ErrorKind::Unsupported {
        return error;
    }
    io::Error::other(format!("{error}. The file system must support hard links"))
}
