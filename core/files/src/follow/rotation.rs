//! Matches the positions with the files, whatever rotations have happened.
//!
//! Equal content does not make a file a copy, because a log may repeat itself. Its stage and its
//! timestamps must allow that too.
//!
//! A file is recognized by its inode, its first kilobyte and the kilobyte before its position.
//! Generations with identical content are each loaded, except in these cases:
//! - A file is replaced, without an archive, by one that begins with all that was read. It is taken
//!   for a restored copy, with a warning. If it is rewritten in place between two polls, there is
//!   none.
//! - A file disappears just as another one appears that begins with all that was read. It is taken
//!   for the archive if it is compressed or its name contains the log's. With another name, that
//!   needs 64 equal bytes, or 1 KiB if the log has no new file, and causes a warning.
//! - Between two polls, `copytruncate` is followed by the same content and more. The archive looks
//!   like a copy that awaits its truncation. A warning says so once the log is written 2 seconds
//!   later.

use super::content::Fingerprint;
use super::copies::match_across_logs;
use super::listing::{FileKey, Log, Role, Stage};
use super::open_files::{Files, LogFile};
use super::position::{Position, Positions};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, SystemTime};

/// Some file systems and compressors round modification times by up to this much.
const TIME_RESOLUTION: Duration = Duration::from_secs(2);

impl LogFile {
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

#[derive(Default)]
pub struct Matching {
    /// For each position that has a file: the file, and how much of it was read.
    pub found: BTreeMap<u64, (FileKey, Fingerprint)>,
    /// The files that need a position, oldest first.
    pub new: Vec<FileKey>,
    /// The unread files that must not be read yet.
    pub held: BTreeMap<FileKey, Hold>,
    /// Whether any file was compared with those of other logs.
    pub has_unread_files: bool,
    /// The matches that are uncertain.
    pub warnings: Vec<String>,
}

pub enum Hold {
    /// It had no line to compare. One that arrives during the poll may be copied.
    Empty,
    /// It equals the beginning or all of another log's file.
    PossibleCopy { bytes: u64, is_complete: bool },
    /// The same, and it may inherit that file's position once the file is closed.
    OriginalDeleted,
}

/// The positions of `unreadable` directories are matched only by inode.
pub fn match_files(
    positions: &Positions,
    files: &Files,
    unreadable: &BTreeMap<String, String>,
) -> io::Result<Matching> {
    let mut matching = Matching::default();
    let mut pool = Pool { files, free: files.iter().map(|(id, file)| (*id, file)).collect() };
    let mut orphans = Vec::new();
    // Release 0.3 gave a file a position in each directory where it appeared. The furthest counts.
    let mut by_progress: Vec<_> = positions.iter().collect();
    by_progress.sort_by_key(|(_, position)| Reverse(position.read.len));
    for (number, position) in by_progress {
        if let Some(key) = pool.take_same_file(position)? {
            matching.found.insert(*number, (key, position.read));
        } else if position.read.len > 0 && !unreadable.contains_key(&position.log.directory) {
            orphans.push(*number);
        }
    }
    match_within_logs(&mut matching, &orphans, positions, &mut pool)?;
    find_new_files(&mut matching, pool)?;
    match_across_logs(&mut matching, &orphans, positions, files)?;
    Ok(matching)
}

pub fn uncertain_match(file: &LogFile, read: Fingerprint) -> String {
    format!(
        "{} is a new file, but its first {} bytes were loaded from a file that is gone: they are \
         not loaded again",
        file.entry.path.display(),
        read.len
    )
}

fn match_within_logs(
    matching: &mut Matching,
    orphans: &[u64],
    positions: &Positions,
    pool: &mut Pool<'_>,
) -> io::Result<()> {
    let files = pool.files;
    let mut orphans: Vec<_> = orphans.iter().map(|number| (*number, &positions[number])).collect();

    // An orphan was copied or compressed. The longest is first, since its match is most certain.
    let kept_logs: Vec<&Log> = matching.found.keys().map(|n| &positions[n].log).collect();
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
            matching.warnings.push(uncertain_match(&files[&id], *read));
        }
    }

    // Lines that were read between the copy and the truncation are not in the copy.
    orphans.retain(|(number, p)| !p.is_closed && !matching.found.contains_key(number));
    for (number, Position { log, read, stage, is_drained, .. }) in orphans {
        let is_copy = |file: &LogFile| {
            Ok(file.entry.stage > *stage
                && (!is_drained || file.content.is_compressed())
                && file.content.is_earlier_copy_of(*read)?)
        };
        if let Some(id) = pool.take(log, is_copy)? {
            matching.found.insert(number, (id, files[&id].content.fingerprint()?));
        }
    }
    Ok(())
}

fn find_new_files(matching: &mut Matching, mut pool: Pool<'_>) -> io::Result<()> {
    let files = pool.files;
    // Originals come before their possible copies.
    let mut free: Vec<_> = pool.free.clone().into_iter().collect();
    free.sort_by_key(|(_, file)| file.entry.stage);
    for (id, file) in free {
        // A moved file that no position continues may have reused an inode.
        let is_unrelated = file.entry.role == Role::Moved && file.is_listed;
        if !is_unrelated && !pool.is_redundant(file)? {
            pool.free.remove(&id);
            matching.new.push(id);
        } else if let Some(original) = pool.original_of(file)?.filter(|o| file.predates(o)) {
            matching.warnings.push(format!(
                "{} equals the beginning of {}, so it is taken for a copy and not loaded",
                file.entry.path.display(),
                original.entry.path.display()
            ));
        }
    }
    matching.new.sort_by_cached_key(|id| files[id].age());
    Ok(())
}

fn is_well_before(earlier: Option<SystemTime>, later: Option<SystemTime>) -> bool {
    let elapsed =
        earlier.zip(later).and_then(|(earlier, later)| later.duration_since(earlier).ok());
    elapsed > Some(TIME_RESOLUTION)
}

/// The inode is the same, but it may have been truncated or reused.
fn is_same_file(position: &Position, file: &LogFile) -> io::Result<bool> {
    if position.read.len == 0 {
        let is_live = file.entry.role == Role::Live && file.entry.log == position.log;
        Ok(is_live || position.file.created_ns.is_some())
    } else if position.is_closed {
        file.content.has_head_of(position.read)
    } else {
        file.content.starts_with(position.read)
    }
}

struct Pool<'a> {
    files: &'a Files,
    /// The files that have no position yet.
    free: BTreeMap<FileKey, &'a LogFile>,
}

impl Pool<'_> {
    fn take_same_file(&mut self, position: &Position) -> io::Result<Option<FileKey>> {
        for (key, file) in self.files.range(position.file.on_any_device()) {
            if is_same_file(position, file)? && self.free.remove(key).is_some() {
                return Ok(Some(*key));
            }
        }
        Ok(None)
    }

    /// Takes the oldest suitable file of a log. A deleted one precedes its own copies.
    fn take(
        &mut self,
        log: &Log,
        is_suitable: impl Fn(&LogFile) -> io::Result<bool>,
    ) -> io::Result<Option<FileKey>> {
        let mut candidates: Vec<_> =
            self.free.iter().filter(|(_, f)| f.entry.log == *log).collect();
        candidates.sort_by_cached_key(|(id, file)| {
            (file.is_listed, (!file.is_listed).then_some(file.entry.stage), self.files[id].age())
        });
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
        Ok(file.entry.stage > Stage::Live && file.content.head()?.len == 0
            || self.original_of(file)?.is_some())
    }

    fn original_of(&self, file: &LogFile) -> io::Result<Option<&LogFile>> {
        if file.entry.stage > Stage::Live && file.content.head()?.len > 0 {
            for (id, other) in self.files {
                if !self.free.contains_key(id) && file.is_copy_of(other)? {
                    return Ok(Some(other));
                }
            }
        }
        Ok(None)
    }
}
