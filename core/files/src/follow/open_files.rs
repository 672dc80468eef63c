//! The open files of the followed logs. A file outlives its name, so it can be read to its end.

use super::content::Content;
use super::listing::{Discovery, Entry, FileKey, Listing, Role, if_found};
use super::names::split_compression;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;

/// How long a deleted file stays open without new lines. Its writer may not have reopened yet.
pub const IDLE_POLLS_MAX: u32 = 20;
/// Bounds the deleted files during an outage, which must leave descriptors for reconnecting.
pub const UNLISTED_FILES_MAX: usize = 500;

pub struct LogFile {
    pub entry: Entry,
    pub content: Content,
    /// False once it is deleted or has moved out of sight.
    pub is_listed: bool,
    /// It was an archive at the first listing, and no pattern matched it.
    pub predates_follower: bool,
    /// The consecutive polls in which it was neither listed nor had new lines.
    pub idle_polls: u32,
    /// The polls for which it was held back as a possible copy, and its size at the last one.
    pub held_polls: u32,
    pub held_bytes: u64,
}

impl LogFile {
    /// Sorts the generations of a log, oldest first.
    pub fn age(&self) -> impl Ord {
        (self.entry.role == Role::Live, self.content.modified(), Reverse(&self.entry.path))
    }
}

pub type Files = BTreeMap<FileKey, LogFile>;

/// Opens the listed files, and closes idle unlisted ones. False if the listing is outdated.
/// A file that cannot be read makes its log's directory unreadable.
pub fn update(files: &mut Files, listing: &mut Listing, is_first: bool) -> bool {
    files.retain(|key, file| {
        (file.entry.role, file.is_listed) = (Role::Moved, listing.entries.contains_key(key));
        file.is_listed || file.idle_polls < IDLE_POLLS_MAX && file.content.head().is_ok()
    });
    let mut is_current = true;
    for (key, entry) in &listing.entries {
        match open(files, *key, entry.clone(), is_first) {
            Ok(is_open) => is_current &= is_open,
            Err(e) => {
                let reason = format!("{}: {e}", entry.path.display());
                listing.unreadable.insert(entry.log.directory.clone(), reason);
            }
        }
    }
    is_current
}

fn open(files: &mut Files, key: FileKey, entry: Entry, is_first: bool) -> io::Result<bool> {
    if let Some(file) = files.get_mut(&key) {
        (file.entry, file.idle_polls) = (entry, 0);
        return file.content.head_bytes().map(|_| true);
    }
    let Some(file) = if_found(File::open(&entry.path))? else { return Ok(false) };
    if FileKey::of(&file.metadata()?) != key {
        return Ok(false);
    }
    let file = LogFile {
        content: Content::new(file, split_compression(&entry.location()).1),
        is_listed: true,
        predates_follower: is_first && entry.discovery != Discovery::Pattern,
        entry,
        idle_polls: 0,
        held_polls: 0,
        held_bytes: 0,
    };
    files.insert(key, file);
    Ok(true)
}

/// Closes the newest unlisted files beyond the limit, and returns a warning for each.
pub fn close_excess(files: &mut Files) -> Vec<String> {
    let mut unlisted: Vec<FileKey> =
        files.keys().copied().filter(|k| !files[k].is_listed).collect();
    unlisted.sort_by_key(|key| key.id.created_ns);
    let closed = unlisted.iter().skip(UNLISTED_FILES_MAX).filter_map(|key| files.remove(key));
    let warning = |file: LogFile| {
        format!(
            "{} was removed, and {UNLISTED_FILES_MAX} such files are open already: unless it has \
             an archive, its remaining lines are not loaded",
            file.entry.path.display()
        )
    };
    closed.map(warning).collect()
}
