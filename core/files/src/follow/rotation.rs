//! Matches the positions in a directory with its files, whatever rotations have happened.
//!
//! Equal content does not make a file a copy, because a log may repeat itself. Its stage and its
//! timestamps must allow that too.

use super::content::{Content, Fingerprint};
use super::listing::{Entry, FileId, Role, Stage};
use super::position::Position;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, SystemTime};

/// Some file systems and compressors round modification times by up to this much.
const TIME_RESOLUTION: Duration = Duration::from_secs(2);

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

    fn is_copy_of(&self, original: &LogFile) -> io::Result<bool> {
        let (copy, source) = (&self.content, &original.content);
        if self.entry.log != original.entry.log
            || self.entry.stage <= original.entry.stage
            || copy.created() < source.created()
            || is_well_before(copy.modified(), source.created().min(source.modified()))
            || !source.has_head_of(copy.head()?)?
        {
            return Ok(false);
        }
        // A file that was written after the copy without growing was truncated in between.
        let content = copy.fingerprint()?;
        let is_rewritten = self.predates(original) && source.fingerprint()?.len == content.len;
        Ok(!is_rewritten && source.starts_with(content)?)
    }

    fn predates(&self, other: &LogFile) -> bool {
        is_well_before(self.content.modified(), other.content.modified())
    }
}

pub type Files = BTreeMap<FileId, LogFile>;

#[derive(Default)]
pub struct Matching {
    /// For each position that has a file: the file, and how much of it was read.
    pub found: BTreeMap<u64, (FileId, Fingerprint)>,
    /// The files that need a position, oldest first.
    pub new: Vec<FileId>,
    /// The matches that are uncertain. Each starts with a file's name.
    pub warnings: Vec<String>,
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
    let kept_logs: Vec<&String> = matching.found.keys().map(|n| &positions[n].log).collect();
    for (number, Position { log, read, stage, .. }) in &orphans {
        let is_copy = |f: &LogFile| Ok(f.entry.stage > *stage && f.content.starts_with(*read)?);
        if let Some(id) = pool.take(log, is_copy)? {
            matching.found.insert(*number, (id, *read));
        }
    }
    // Or a live file was replaced, or the directory was restored, which changes every inode.
    orphans.retain(|(number, _)| !matching.found.contains_key(number));
    for (number, Position { log, read, stage, .. }) in &orphans {
        let is_copy = |f: &LogFile| Ok(f.entry.stage == *stage && f.content.starts_with(*read)?);
        if (*stage == Stage::Live || !kept_logs.contains(&log))
            && let Some(id) = pool.take(log, is_copy)?
        {
            matching.found.insert(*number, (id, *read));
            matching.warnings.push(format!(
                "{} is a new file, but its first {} bytes were loaded from a file that is gone: \
                 they are not loaded again",
                files[&id].entry.name, read.len
            ));
        }
    }
    // Lines that were read between the copy and the truncation are not in the copy.
    orphans.retain(|(number, p)| !p.is_closed && !matching.found.contains_key(number));
    for (number, Position { log, read, stage, is_drained, .. }) in orphans {
        let is_copy = |file: &LogFile| {
            Ok(file.entry.role == Role::Archive
                && file.entry.stage > *stage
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
        } else if let Some(original) = pool.original_of(file)?.filter(|o| file.predates(o)) {
            matching.warnings.push(format!(
                "{} equals the beginning of {}, so it is taken for a copy and not loaded",
                file.entry.name, original.entry.name
            ));
        }
    }
    matching.new.sort_by_cached_key(|id| files[id].age());
    Ok(matching)
}

fn is_well_before(earlier: Option<SystemTime>, later: Option<SystemTime>) -> bool {
    let elapsed =
        earlier.zip(later).and_then(|(earlier, later)| later.duration_since(earlier).ok());
    elapsed > Some(TIME_RESOLUTION)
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
        Ok(file.entry.role == Role::Archive && file.content.head()?.len == 0
            || self.original_of(file)?.is_some())
    }

    fn original_of(&self, file: &LogFile) -> io::Result<Option<&LogFile>> {
        if file.entry.role == Role::Archive && file.content.head()?.len > 0 {
            for (id, other) in self.files {
                if !self.free.contains_key(id) && file.is_copy_of(other)? {
                    return Ok(Some(other));
                }
            }
        }
        Ok(None)
    }
}
