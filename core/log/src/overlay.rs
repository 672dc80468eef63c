//! A copy-on-write disk that keeps all changes in memory.
//!
//! It lets recovery run on a directory that must not change. Locks and syncs are no-ops.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::env::{Disk, DiskFile, OpenMode};

/// An in-memory overlay on another disk.
#[derive(Debug)]
pub struct OverlayDisk {
    below: Arc<dyn Disk>,
    changes: Mutex<Changes>,
}

#[derive(Debug, Default)]
struct Changes {
    /// Files and directories created or written, by path.
    upper: BTreeMap<PathBuf, Node>,
    /// Paths of the lower disk that were removed, including their contents.
    hidden: BTreeSet<PathBuf>,
}

#[derive(Debug, Clone)]
enum Node {
    Dir,
    File(Arc<OverlayFile>),
}

/// What was written over a file of the disk below. It holds no descriptor: a journal replay writes
/// to more files than a process may have open.
#[derive(Debug)]
struct OverlayFile {
    /// Where the file is on the disk below; a rename here does not change that.
    below: Option<PathBuf>,
    over: Mutex<OverlayWrites>,
}

/// An open file, with a descriptor of the file below for as long as the caller keeps it.
#[derive(Debug)]
struct Handle {
    below: Option<Arc<dyn DiskFile>>,
    file: Arc<OverlayFile>,
}

#[derive(Debug)]
struct OverlayWrites {
    len: u64,
    /// Bytes of the file below that still count.
    below_len: u64,
    /// In their order.
    writes: Vec<(u64, Vec<u8>)>,
}

impl OverlayDisk {
    pub fn of(below: Arc<dyn Disk>) -> Arc<Self> {
        Arc::new(Self { below, changes: Mutex::default() })
    }
}

impl Changes {
    fn shows(&self, path: &Path) -> bool {
        !path.ancestors().any(|p| self.hidden.contains(p))
    }
    /// Hides what is below, and forgets what is here.
    fn remove(&mut self, path: &Path) {
        self.upper.retain(|p, _| !p.starts_with(path));
        self.hidden.insert(path.to_owned());
    }
}

impl Disk for OverlayDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut changes = self.changes.lock();
        match changes.upper.get(path) {
            Some(_) if mode == OpenMode::CreateNew => {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            Some(Node::File(file)) => {
                let below = file.below.as_ref().map(|p| self.below.open(p, OpenMode::Read));
                return Ok(Arc::new(Handle { below: below.transpose()?, file: file.clone() }));
            }
            Some(Node::Dir) => return Err(io::ErrorKind::IsADirectory.into()),
            None => {}
        }

        let there = if changes.shows(path) {
            // Open for writing to get the same permission errors. The handle is never written.
            let as_if = if mode == OpenMode::Read { OpenMode::Read } else { OpenMode::ReadWrite };
            self.below.open(path, as_if)
        } else {
            Err(io::ErrorKind::NotFound.into())
        };
        let (below, len) = match (there, mode) {
            (Ok(_), OpenMode::CreateNew) => return Err(io::ErrorKind::AlreadyExists.into()),
            (Ok(f), _) => {
                let len = f.len()?;
                (Some(f), len)
            }
            (Err(e), OpenMode::Create | OpenMode::CreateNew)
                if e.kind() == io::ErrorKind::NotFound =>
            {
                (None, 0)
            }
            (Err(e), _) => return Err(e),
        };

        let file = Arc::new(OverlayFile {
            below: below.is_some().then(|| path.to_owned()),
            over: Mutex::new(OverlayWrites { len, below_len: len, writes: Vec::new() }),
        });
        if mode != OpenMode::Read {
            changes.upper.insert(path.to_owned(), Node::File(file.clone()));
        }
        Ok(Arc::new(Handle { below, file }))
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut changes = self.changes.lock();
        if !changes.shows(path) || !self.below.exists(path) {
            changes.upper.insert(path.to_owned(), Node::Dir);
        }
        Ok(())
    }
    fn read_dir(&self, path: &Path) -> io::Result<Vec<(PathBuf, bool)>> {
        let changes = self.changes.lock();
        let mut names: BTreeMap<PathBuf, bool> = BTreeMap::new();
        if changes.shows(path) {
            match self.below.read_dir(path) {
                Ok(there) => {
                    names.extend(there.into_iter().filter(|n| changes.shows(&path.join(&n.0))));
                }
                Err(e)
                    if e.kind() == io::ErrorKind::NotFound && changes.upper.contains_key(path) => {}
                Err(e) => return Err(e),
            }
        } else if !changes.upper.contains_key(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        for (p, node) in changes.upper.iter().filter(|(p, _)| p.parent() == Some(path)) {
            names.extend(p.file_name().map(|n| (PathBuf::from(n), matches!(node, Node::Dir))));
        }
        Ok(names.into_iter().collect())
    }
    fn exists(&self, path: &Path) -> bool {
        let changes = self.changes.lock();
        changes.upper.contains_key(path) || (changes.shows(path) && self.below.exists(path))
    }
    fn is_link(&self, path: &Path) -> bool {
        self.changes.lock().shows(path) && self.below.is_link(path)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        if !self.exists(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        self.changes.lock().remove(path);
        Ok(())
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.remove_file(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let moved = match self.open(from, OpenMode::ReadWrite) {
            Ok(_) => self.changes.lock().upper.remove(from).expect("just opened"),
            // The contents of a renamed directory are never read.
            Err(e) if e.kind() == io::ErrorKind::IsADirectory => Node::Dir,
            Err(e) => return Err(e),
        };
        let mut changes = self.changes.lock();
        changes.remove(from);
        changes.remove(to);
        changes.upper.insert(to.to_owned(), moved);
        Ok(())
    }
    fn sync_dir(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }
    fn lock(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open(path, OpenMode::Create)
    }
}

impl DiskFile for Handle {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let over = self.file.over.lock();
        let n = buf.len().min(over.len.saturating_sub(offset) as usize);
        let buf = &mut buf[..n];
        buf.fill(0);
        if let Some(below) = &self.below {
            let there = n.min(over.below_len.saturating_sub(offset) as usize);
            below.read_exact_at(&mut buf[..there], offset)?;
        }
        let end = offset + n as u64;
        for (at, bytes) in &over.writes {
            let (from, to) = ((*at).max(offset), (at + bytes.len() as u64).min(end));
            if from < to {
                buf[(from - offset) as usize..(to - offset) as usize]
                    .copy_from_slice(&bytes[(from - at) as usize..(to - at) as usize]);
            }
        }
        Ok(n)
    }
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let mut over = self.file.over.lock();
        over.len = over.len.max(offset + buf.len() as u64);
        over.writes.push((offset, buf.to_vec()));
        Ok(())
    }
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.over.lock().len)
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut over = self.file.over.lock();
        (over.len, over.below_len) = (len, over.below_len.min(len));
        over.writes.retain_mut(|(at, bytes)| {
            bytes.truncate(len.saturating_sub(*at) as usize);
            !bytes.is_empty()
        });
        Ok(())
    }
    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }
}
