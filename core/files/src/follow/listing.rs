//! Lists the files of a directory that belong to the followed logs, by their names.

use crate::source::Compression;
use glob::Pattern;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::Path;
use std::time::UNIX_EPOCH;

/// The device number is left out, because it can change at a reboot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FileId {
    inode: u64,
    /// Tells a reused inode, where the file system records it.
    pub created_ns: Option<u64>,
}

impl FileId {
    pub fn of(metadata: &Metadata) -> FileId {
        let created = metadata.created().ok().and_then(|t| t.duration_since(UNIX_EPOCH).ok());
        FileId { inode: metadata.ino(), created_ns: created.map(|t| t.as_nanos() as u64) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Has the name of a rotated generation of its log.
    Archive,
    /// The current file of its log.
    Live,
    /// A known file that now has an unrelated name, or none.
    Moved,
}

/// How far a generation of a log has been rotated. Rotation only copies it to a later stage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    #[default]
    Live,
    Rotated,
    Compressed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub name: String,
    /// The name of the log's live file.
    pub log: String,
    pub role: Role,
    pub stage: Stage,
    pub matches_pattern: bool,
}

pub type Listing = BTreeMap<FileId, Entry>;

/// `known` has the log of each file with a position.
pub fn list(
    directory: &Path,
    patterns: &[&Pattern],
    known: &BTreeMap<FileId, String>,
) -> io::Result<Listing> {
    let mut names = BTreeMap::new();
    for entry in if_found(directory.read_dir())?.into_iter().flatten() {
        let entry = entry?;
        names.insert(entry.file_name().to_string_lossy().into_owned(), entry);
    }
    let matches = |name: &str| patterns.iter().any(|pattern| pattern.matches(name));
    let known_inodes: BTreeSet<u64> = known.keys().map(|id| id.inode).collect();
    let known_logs: BTreeSet<&String> = known.values().collect();
    let mut listing = Listing::new();
    for (name, entry) in &names {
        let (plain, compression) = split_compression(name);
        if compression.is_some() && names.contains_key(plain) {
            continue; // it is being compressed
        }
        let matches_pattern = matches(name);
        // With the pattern *.log, job-20260101.log is a log of its own unless there is a job.log.
        let exists = |log: &String| names.contains_key(log) || known_logs.contains(log);
        let archive_of = live_names(plain)
            .filter(|log| matches(log) && (exists(log) || !matches(plain)))
            .min_by_key(|log| !exists(log))
            .or_else(|| (compression.is_some() && matches(plain)).then(|| plain.to_owned()));
        if archive_of.is_none() && !matches_pattern && !known_inodes.contains(&entry.ino()) {
            continue;
        }
        let Some(metadata) = if_found(entry.path().metadata())?.filter(Metadata::is_file) else {
            continue;
        };
        let id = FileId::of(&metadata);
        let (role, log) = match (archive_of, known.get(&id)) {
            (Some(log), _) => (Role::Archive, log),
            _ if matches_pattern => (Role::Live, plain.to_owned()),
            (None, Some(log)) if matches(log) => (Role::Moved, log.clone()),
            _ => continue,
        };
        let stage = match (role, compression) {
            (Role::Live, _) => Stage::Live,
            (_, None) => Stage::Rotated,
            (_, Some(_)) => Stage::Compressed,
        };
        // A file with several names, as through a symbolic link, is read once.
        if role == Role::Live || !listing.contains_key(&id) {
            listing.insert(id, Entry { name: name.clone(), log, role, stage, matches_pattern });
        }
    }
    Ok(listing)
}

pub fn split_compression(name: &str) -> (&str, Option<Compression>) {
    match name.rsplit_once('.') {
        Some((plain, "gz")) => (plain, Some(Compression::Gzip)),
        Some((plain, "zst")) => (plain, Some(Compression::Zstd)),
        Some((plain, "bz2")) => (plain, Some(Compression::Bzip2)),
        Some((plain, "xz")) => (plain, Some(Compression::Xz)),
        _ => (name, None),
    }
}

/// The names from which rotation could have made this one, by adding a number or a date at the end
/// or before the extension. `web-1.log` is more likely another log than an archive of `web.log`.
fn live_names(name: &str) -> impl Iterator<Item = String> {
    const DATE_DIGITS_MIN: usize = 6;
    let is_stamp = |stamp: &str| {
        let digits = stamp.bytes().filter(u8::is_ascii_digit).count();
        stamp.bytes().all(|b| b.is_ascii_digit() || b".-_:TZ".contains(&b))
            && digits >= if stamp.starts_with('.') { 1 } else { DATE_DIGITS_MIN }
    };
    [Some(name.len()), name.rfind('.')].into_iter().flatten().flat_map(move |end| {
        name[..end]
            .match_indices(['.', '-', '_'])
            .filter(move |(start, _)| is_stamp(&name[*start..end]))
            .map(move |(start, _)| [&name[..start], &name[end..]].concat())
    })
}

pub fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
