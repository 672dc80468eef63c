//! Matches the positions in a directory with its files, whatever rotations have happened.

use super::content::{Content, Fingerprint};
use super::listing::{Entry, FileId, Role};
use super::position::Position;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;

/// An open file of a followed log.
pub struct LogFile {
    pub entry: Entry,
    pub content: Content,
    /// The consecutive polls in which it was neither listed nor had new lines.
    pub idle_polls: u32,
}

impl LogFile {
    /// Sorts the generations of a log, oldest first.
    pub fn age(&self) -> impl Ord {
        (self.entry.role == Role::Live, self.content.modified(), Reverse(&self.entry.name))
    }
}

pub type Files = BTreeMap<FileId, LogFile>;

#[derive(Default)]
pub struct Matching {
    /// For each position that has a file: the file, and how much of it was read.
    pub found: BTreeMap<u64, (FileId, Fingerprint)>,
    /// The files that need a position, oldest first.
    pub new: Vec<FileId>,
}

pub fn match_files(positions: &BTreeMap<u64, Position>, files: &Files) -> io::Result<Matching> {
    let mut matching = Matching::default();
    let mut pool = Pool { files, free: files.iter().map(|(id, file)| (*id, file)).collect() };
    let mut orphans = Vec::new();
    for (number, position) in positions {
        match pool.free.get(&position.file) {
            Some(file) if is_same_file(position, file)? => {
                pool.free.remove(&position.file);
                matching.found.insert(*number, (position.file, position.read));
            }
            _ if position.read.len > 0 => orphans.push((*number, position)),
            _ => {}
        }
    }

    // An orphan was copied or compressed. The longest match is the most certain one.
    orphans.sort_by_key(|(_, position)| Reverse(position.read.len));
    for (number, Position { log, read, .. }) in &orphans {
        if let Some(id) = pool.take(log, |file| file.content.starts_with(*read))? {
            matching.found.insert(*number, (id, *read));
        }
    }
    // Lines that were read between the copy and the truncation are not in the copy.
    orphans.retain(|(number, p)| !p.is_closed && !matching.found.contains_key(number));
    for (number, Position { log, read, is_drained, .. }) in orphans {
        let is_copy = |file: &LogFile| {
            Ok(file.entry.role == Role::Archive
                && (!is_drained || file.content.is_compressed())
                && file.content.is_earlier_copy_of(*read)?)
        };
        if let Some(id) = pool.take(log, is_copy)? {
            matching.found.insert(number, (id, files[&id].content.fingerprint()?));
        }
    }

    // Originals come before their possible copies.
    let mut free: Vec<_> = pool.free.clone().into_iter().collect();
    free.sort_by_key(|(_, file)| (Reverse(file.entry.role), file.content.is_compressed()));
    for (id, file) in free {
        if file.entry.role != Role::Moved && !pool.is_redundant(file)? {
            pool.free.remove(&id);
            matching.new.push(id);
        }
    }
    matching.new.sort_by_cached_key(|id| files[id].age());
    Ok(matching)
}

/// The inode is the same, but it may have been truncated or reused.
fn is_same_file(position: &Position, file: &LogFile) -> io::Result<bool> {
    if position.read.len == 0 {
        Ok(file.entry.role == Role::Live || position.file.created_ns.is_some())
    } else if position.is_closed {
        file.content.has_head_of(position.read)
    } else {
        file.content.starts_with(position.read)
    }
}

struct Pool<'a> {
    files: &'a Files,
    /// The files that have no position yet.
    free: BTreeMap<FileId, &'a LogFile>,
}

impl Pool<'_> {
    /// Takes the oldest suitable file of a log.
    fn take(
        &mut self,
        log: &str,
        is_suitable: impl Fn(&LogFile) -> io::Result<bool>,
    ) -> io::Result<Option<FileId>> {
        let mut candidates: Vec<_> = self.free.iter().filter(|(_, f)| f.entry.log == log).collect();
        candidates.sort_by_cached_key(|(id, _)| self.files[id].age());
        for (&id, file) in candidates {
            if is_suitable(file)? && !self.is_redundant(file)? {
                self.free.remove(&id);
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Whether an archive is empty, or a copy of a file that is being read. It then gets that
    /// file's position when the file is truncated or deleted.
    fn is_redundant(&self, file: &LogFile) -> io::Result<bool> {
        if file.entry.role != Role::Archive {
            return Ok(false);
        }
        let head = file.content.head()?;
        for (id, other) in self.files {
            if other.entry.log == file.entry.log
                && !self.free.contains_key(id)
                && other.content.has_head_of(head)?
                && other.content.starts_with(file.content.fingerprint()?)?
            {
                return Ok(true);
            }
        }
        Ok(head.len == 0)
    }
}
