//! Recognizes a generation that was copied or compressed to what looks like another log, such as
//! `app-1.log.gz` or `old/app.log`.
//!
//! Two logs may also have equal content. So a possible copy is only held back: it inherits the
//! position if its original is then truncated or deleted, and is otherwise loaded as its own log.
//!
//! The wait is about 5 seconds.

use super::content::{DISTINCTIVE_BYTES, Fingerprint, WINDOW_BYTES};
use super::listing::{FileKey, Log, Role, Stage};
use super::names::{is_derived, without_numbers};
use super::open_files::{Files, LogFile};
use super::position::{Position, Positions};
use super::rotation::{Hold, Matching, uncertain_match};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

/// Continues `matching`, whose `orphans` have no file in their own logs. The longest is first.
pub fn match_across_logs(
    matching: &mut Matching,
    orphans: &[u64],
    positions: &Positions,
    files: &Files,
) -> io::Result<()> {
    let live = files.values().filter(|file| file.entry.role == Role::Live);
    let live_logs: BTreeSet<&Log> = live.map(|file| &file.entry.log).collect();
    let unread = matching.found.values().filter(|(_, read)| read.len == 0).map(|(key, _)| key);
    let mut unread: Vec<FileKey> = unread.chain(&matching.new).copied().collect();
    unread.retain(|key| {
        let entry = &files[key].entry;
        entry.role != Role::Archive || !live_logs.contains(&entry.log)
    });
    unread.sort_by_cached_key(|key| precedence(&files[key]));

    let mut orphans: Vec<_> = orphans.iter().map(|number| (*number, &positions[number])).collect();
    orphans.retain(|(number, p)| !p.is_missing && !matching.found.contains_key(number));
    for (number, position) in orphans {
        let is_replaced = live_logs.contains(&position.log);
        let Some(heir) = find_heir(position, is_replaced, &unread, files)? else { continue };
        unread.retain(|key| *key != heir.key);
        matching.new.retain(|key| *key != heir.key);
        matching.found.retain(|_, (key, _)| *key != heir.key);
        matching.found.insert(number, (heir.key, heir.read));
        if !heir.is_certain {
            matching.warnings.push(uncertain_match(&files[&heir.key], heir.read));
        }
    }
    hold_possible_copies(matching, &unread, files)
}

/// Sorts an original before its copies.
fn precedence(file: &LogFile) -> impl Ord {
    let LogFile { entry, content, is_listed, .. } = file;
    (
        *is_listed,
        content.is_compressed(),
        content.created(),
        entry.path.as_os_str().len(),
        &entry.path,
    )
}

/// The file that continues a position.
struct Heir {
    key: FileKey,
    read: Fingerprint,
    is_certain: bool,
}

/// `is_replaced`: the position's log has a new generation, so the old one was probably archived.
fn find_heir(
    position: &Position,
    is_replaced: bool,
    unread: &[FileKey],
    files: &Files,
) -> io::Result<Option<Heir>> {
    let (Position { log, read, .. }, origin) = (position, position.log.path());
    let (mut similar, mut shorter) = (None, None);
    for &key in unread.iter().filter(|key| files[key].entry.log != *log) {
        let LogFile { entry, content, .. } = &files[&key];
        let has_archive_name = is_derived(&entry.path, log);
        if content.starts_with(*read)? {
            // A compressed file does not grow, so a longer one is another generation.
            let is_final = position.stage == Stage::Compressed && position.is_closed;
            if is_final && content.fingerprint()? != *read {
                continue;
            }
            if has_archive_name || content.is_compressed() {
                let is_certain = has_archive_name || read.len >= DISTINCTIVE_BYTES;
                return Ok(Some(Heir { key, read: *read, is_certain }));
            }
            // job-2.log is no copy of job-1.log, nor is app.log one of app-1.log.
            let is_successor = without_numbers(&entry.log.path()) == without_numbers(&origin)
                || is_derived(Path::new(&origin), &entry.log);
            let bytes_min = if is_replaced { DISTINCTIVE_BYTES } else { WINDOW_BYTES as u64 };
            if !is_successor && read.len >= bytes_min {
                similar.get_or_insert(Heir { key, read: *read, is_certain: false });
            }
        } else if is_replaced
            && !position.is_drained
            && has_archive_name
            && content.is_earlier_copy_of(*read)?
        {
            // Lines that were read between the copy and the truncation are not in the copy.
            shorter.get_or_insert(Heir { key, read: content.fingerprint()?, is_certain: false });
        }
    }
    Ok(similar.or(shorter))
}

fn hold_possible_copies(
    matching: &mut Matching,
    unread: &[FileKey],
    files: &Files,
) -> io::Result<()> {
    let mut candidates = Vec::new();
    for key in unread {
        let LogFile { entry, content, .. } = &files[key];
        let head = content.head_bytes()?;
        let has_line = head.len() == WINDOW_BYTES || head.contains(&b'\n');
        if !has_line && entry.role == Role::Live && !content.is_compressed() {
            matching.held.insert(*key, Hold::Empty);
        } else if !head.is_empty() {
            candidates.push((*key, head));
        }
    }
    matching.has_unread_files = !candidates.is_empty();
    if candidates.is_empty() {
        return Ok(());
    }
    // The possible originals by their heads: the files being read, then each earlier candidate.
    let (mut originals, unread) = (BTreeSet::new(), BTreeSet::from_iter(unread));
    let followed = matching.found.values().map(|(key, _)| key).chain(&matching.new);
    for key in followed.filter(|key| !unread.contains(key)) {
        originals.insert((files[key].content.head_bytes()?, Some(*key)));
    }
    for (key, head) in candidates {
        let alike =
            originals.range((head.clone(), None)..).take_while(|(h, _)| h.starts_with(&head));
        let alike: Vec<&LogFile> = alike.filter_map(|(_, key)| files.get(&(*key)?)).collect();
        if let Some(hold) = hold_for(&files[&key], &alike)? {
            matching.held.insert(key, hold);
        } else {
            originals.insert((head, Some(key)));
        }
    }
    Ok(())
}

fn hold_for(copy: &LogFile, originals: &[&LogFile]) -> io::Result<Option<Hold>> {
    if originals.is_empty() {
        return Ok(None);
    }
    let (content, mut hold) = (copy.content.fingerprint()?, None);
    for original in originals.iter().filter(|original| original.entry.log != copy.entry.log) {
        let log = &original.entry.log;
        let has_archive_name = is_derived(&copy.entry.path, log)
            && !(original.is_listed && copy.entry.path.ends_with(&log.name));
        let is_plausible =
            has_archive_name || copy.content.is_compressed() || content.len >= DISTINCTIVE_BYTES;
        if is_plausible && original.content.read_after(content, 0)?.is_some() {
            if !original.is_listed {
                return Ok(Some(Hold::OriginalDeleted));
            }
            let is_complete = original.content.fingerprint()?.len == content.len;
            hold = Some(Hold::PossibleCopy { bytes: content.len, is_complete });
        }
    }
    Ok(hold)
}
