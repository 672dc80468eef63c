//! Finds the archives whose names or folders the listing does not know.
//!
//! After a rotation, it searches the log's folder and subfolders for the file's inode or content.
//! A hit reveals the naming scheme, and so the generations that the follower never saw.
//!
//! The search covers four levels and 10,000 entries. A copy is found if its name contains the log's
//! and a line was loaded before. An uncompressed copy needs 64 loaded bytes.

use super::content::{Content, DISTINCTIVE_BYTES};
use super::listing::{Discovery, Entry, Listing, Log, Role, file_key, read_directory};
use super::names::{is_derived, naming_scheme, split_compression};
use super::position::Position;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::path::{Path, PathBuf};
use wellhead_sys::ext::DirEntryExt;

const DEPTH_MAX: usize = 4;
/// No further subfolder is read after this many entries.
const ENTRIES_MAX: usize = 10_000;

/// The positions of a log that was rotated.
#[derive(Default)]
pub struct Rotated<'a> {
    pub positions: Vec<&'a Position>,
    /// Those without a listed file.
    pub lost: Vec<&'a Position>,
}

struct Candidate {
    path: PathBuf,
    inode: u64,
}

pub fn add_archives(listing: &mut Listing, logs: &BTreeMap<&Log, Rotated<'_>>) {
    let mut trees = BTreeMap::new();
    for (log, rotated) in logs {
        let home = Path::new(&log.directory);
        let folders = rotated.positions.iter().filter_map(|p| p.location()?.parent());
        let roots: BTreeSet<&Path> =
            folders.filter(|f| !f.starts_with(home)).chain([home]).collect();
        for root in roots {
            search(listing, log, rotated, trees.entry(root).or_insert_with(|| walk(root)));
        }
    }
}

fn search(listing: &mut Listing, log: &Log, rotated: &Rotated<'_>, tree: &[Candidate]) {
    let scheme_of = |path: &Path| is_derived(path, log).then(|| naming_scheme(path, log));
    let archived = rotated.positions.iter().filter_map(|position| position.archive());
    let known: BTreeSet<String> = archived.filter_map(scheme_of).collect();
    let inodes: BTreeMap<_, _> = rotated.positions.iter().map(|p| (p.file.inode, p.file)).collect();
    let (mut schemes, mut unlisted) = (known.clone(), Vec::new());
    for Candidate { path, inode } in tree {
        let (scheme, id) = (scheme_of(path), inodes.get(inode));
        if scheme.is_none() && id.is_none() {
            continue;
        }
        let Ok(Some(key)) = file_key(path) else { continue };
        if id == Some(&key.id) {
            let moved = Entry::new(path.clone(), log.clone(), Role::Moved, Discovery::Search);
            if listing.entries.entry(key).or_insert(moved).role == Role::Moved {
                schemes.extend(scheme);
            }
        } else if let Some(scheme) = scheme.filter(|_| !listing.entries.contains_key(&key)) {
            if !schemes.contains(&scheme) && continues_any(path, &rotated.lost) {
                schemes.insert(scheme.clone());
            }
            unlisted.push((key, path, scheme));
        }
    }
    for (key, path, scheme) in unlisted.into_iter().filter(|(.., scheme)| schemes.contains(scheme))
    {
        let discovery =
            if known.contains(&scheme) { Discovery::Search } else { Discovery::NewScheme };
        listing
            .entries
            .insert(key, Entry::new(path.clone(), log.clone(), Role::Archive, discovery));
    }
}

/// An uncompressed file may be another log, so a few equal bytes do not suffice.
fn continues_any(path: &Path, lost: &[&Position]) -> bool {
    let compression = split_compression(&path.to_string_lossy()).1;
    let bytes_min = if compression.is_some() { 1 } else { DISTINCTIVE_BYTES };
    lost.iter().filter(|position| position.read.len >= bytes_min).any(|position| {
        let content = File::open(path).map(|file| Content::new(file, compression));
        content.and_then(|content| content.starts_with(position.read)).unwrap_or(false)
    })
}

/// Breadth first, and without symbolic links. If an unreadable folder hides an archive, the
/// follower warns that the log has none.
fn walk(root: &Path) -> Vec<Candidate> {
    let (mut folders, mut files) = (VecDeque::from([(root.to_owned(), 0)]), Vec::new());
    let mut entries = 0;
    while let Some((folder, depth)) = folders.pop_front().filter(|_| entries < ENTRIES_MAX) {
        for entry in read_directory(&folder).unwrap_or_default().values() {
            entries += 1;
            let Ok(kind) = entry.file_type() else { continue };
            if kind.is_file() {
                files.push(Candidate { path: entry.path(), inode: entry.ino() });
            } else if kind.is_dir() && depth < DEPTH_MAX {
                folders.push_back((entry.path(), depth + 1));
            }
        }
    }
    files
}
