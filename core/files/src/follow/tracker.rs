//! Keeps each position attached to its file, and reads the new lines.

use super::content::Fingerprint;
use super::follower::Batch;
use super::listing::{self, Discovery, Entry, FileKey, Listing, Log, Role, Scope};
use super::open_files::{self, Files, LogFile};
use super::position::{LINE_BYTES_MAX, Position, Positions};
use super::rotation::{Hold, Matching, match_files};
use super::search::{self, Rotated};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

const BATCH_BYTES_MAX: usize = 8 << 20;
/// How many positions of vanished logs are kept, in case a volume is mounted again.
const MISSING_POSITIONS_MAX: usize = 1_000;
/// How long a complete copy waits for its original's truncation or deletion.
pub const HELD_POLLS_MAX: u32 = 20;

#[derive(Default)]
pub struct Tracker {
    pub positions: Positions,
    pub files: Files,
    /// The files of unreadable directories, which take no part in a poll.
    suspended: Files,
    /// Those directories, with the reasons.
    unreadable: BTreeMap<String, String>,
    next_number: u64,
    has_listed: bool,
    /// Any rotation may have happened since the positions were stored.
    is_restored: bool,
}

impl Tracker {
    pub fn restore(&mut self, positions: Positions) {
        let next = positions.keys().next_back().map_or(0, |last| last.saturating_add(1));
        self.next_number = self.next_number.max(next);
        (self.positions, self.is_restored) = (positions, true);
    }

    /// Opens new files, and changes no position. Returns warnings.
    pub fn watch(&mut self, scope: &Scope<'_>) -> Vec<String> {
        self.open(self.list(scope));
        open_files::close_excess(&mut self.files)
    }

    /// Matches the positions with the files. None if a rotation happened during the scan.
    pub fn refresh(
        &mut self,
        scope: &Scope<'_>,
        warnings: &mut Vec<String>,
    ) -> io::Result<Option<Matching>> {
        let Some(mut matching) = self.scan(scope)? else { return Ok(None) };
        warnings.append(&mut matching.warnings);
        let mut added = Vec::new();
        for key in &matching.new {
            let file = &self.files[key];
            let mut position = Position::new(key.id, &file.entry);
            if self.is_old_archive(file, scope, &matching) {
                position.read = file.content.head()?;
                (position.is_drained, position.is_closed) = (true, true);
            }
            added.push((*key, position));
        }
        self.update_positions(&matching, warnings);
        for (key, position) in added {
            matching.found.insert(self.next_number, (key, position.read));
            self.positions.insert(self.next_number, position);
            self.next_number = self.next_number.wrapping_add(1);
        }
        // Only its position makes a file that the search found part of a log.
        let followed: BTreeSet<&FileKey> = matching.found.values().map(|(key, _)| key).collect();
        self.files.retain(|key, file| !file.entry.is_from_search() || followed.contains(key));
        self.report_unreadable(warnings);
        self.is_restored = false;
        Ok(Some(matching))
    }

    fn scan(&mut self, scope: &Scope<'_>) -> io::Result<Option<Matching>> {
        let mut listing = self.list(scope);
        if !self.open(listing.clone()) {
            return Ok(None);
        }
        // If a file is truncated after it was matched, but before its copy is compared with it, the
        // copy looks new. If it is copied and truncated after the listing, its lines look lost.
        let snapshots = self.live_fingerprints()?;
        let first = match_files(&self.positions, &self.files, &self.unreadable)?;
        let rotated = self.rotated_logs(scope, &first);
        if rotated.is_empty() && first.new.is_empty() && !first.has_unread_files {
            return Ok(Some(first));
        }
        search::add_archives(&mut listing, &rotated);
        let mut second_listing = self.list(scope);
        search::add_archives(&mut second_listing, &rotated);
        if listing != second_listing || !self.open(listing) {
            return Ok(None);
        }
        let matching = match_files(&self.positions, &self.files, &self.unreadable)?;
        for (key, fingerprint) in snapshots {
            let Some(file) = self.files.get(&key) else { continue };
            if !file.content.starts_with(fingerprint)? {
                return Ok(None);
            }
        }
        Ok(Some(matching))
    }

    fn list(&self, scope: &Scope<'_>) -> Listing {
        let mut listing = listing::list(scope, &self.positions.values().map(|p| &p.log).collect());
        for position in self.positions.values().filter(|p| !p.is_missing && scope.covers(&p.log)) {
            if let Some(path) = position.location() {
                listing.add_moved(position.file, path, &position.log);
            }
        }
        listing
    }

    /// False if the listing is outdated.
    fn open(&mut self, mut listing: Listing) -> bool {
        self.files.append(&mut self.suspended);
        let is_current = open_files::update(&mut self.files, &mut listing, !self.has_listed);
        self.has_listed |= is_current;
        self.unreadable = listing.unreadable;
        if !self.unreadable.is_empty() {
            (self.suspended, self.files) = std::mem::take(&mut self.files)
                .into_iter()
                .partition(|(_, file)| self.unreadable.contains_key(&file.entry.log.directory));
        }
        is_current
    }

    fn live_fingerprints(&self) -> io::Result<Vec<(FileKey, Fingerprint)>> {
        let is_live =
            |file: &LogFile| file.entry.role == Role::Live && !file.content.is_compressed();
        let live = self.files.iter().filter(|(_, file)| is_live(file));
        live.map(|(key, file)| Ok((*key, file.content.fingerprint()?))).collect()
    }

    /// The logs with a file that is not where it was at the last poll.
    fn rotated_logs(&self, scope: &Scope<'_>, matching: &Matching) -> BTreeMap<&Log, Rotated<'_>> {
        let mut logs: BTreeMap<&Log, Rotated<'_>> = BTreeMap::new();
        for (number, position) in self.positions.iter().filter(|(_, p)| !p.is_missing) {
            let found = matching.found.get(number).map(|(key, _)| (key.id, &self.files[key]));
            let is_settled = match found {
                None => self.unreadable.contains_key(&position.log.directory),
                Some((_, file)) if !file.is_listed => file.idle_polls > 1,
                Some((_, file)) if self.is_restored && file.entry.is_from_search() => false,
                Some((id, file)) => position.is_at(id, &file.entry),
            };
            if !is_settled && scope.covers(&position.log) {
                let is_lost = found.is_none_or(|(_, file)| !file.is_listed);
                logs.entry(&position.log).or_default().lost.extend(is_lost.then_some(position));
            }
        }
        for position in self.positions.values() {
            logs.entry(&position.log).and_modify(|log| log.positions.push(position));
        }
        logs
    }

    /// Whether a file without a position predates the follower, or was loaded under another name.
    fn is_old_archive(&self, file: &LogFile, scope: &Scope<'_>, matching: &Matching) -> bool {
        let Entry { log, discovery, .. } = &file.entry;
        let of_log = || self.positions.iter().filter(|(_, position)| position.log == *log);
        // Release 0.3 stored no locations, and did not list the archives behind a link.
        let was_invisible = *discovery == Discovery::NewScheme
            || *discovery == Discovery::Link && of_log().any(|(_, p)| p.location.is_none());
        if !was_invisible {
            return file.predates_follower && scope.is_new(log) && of_log().next().is_none();
        }
        let open = of_log().filter(|(_, position)| !position.is_closed);
        let mut read =
            open.filter_map(|(number, _)| self.files.get(&matching.found.get(number)?.0));
        !read.any(|earlier| earlier.entry.role != Role::Live && is_later_generation(file, earlier))
    }

    fn update_positions(&mut self, matching: &Matching, warnings: &mut Vec<String>) {
        let logs: BTreeSet<&Log> = self.files.values().map(|file| &file.entry.log).collect();
        self.positions.retain(|number, position| {
            if let Some((key, read)) = matching.found.get(number) {
                position.attach(key.id, &self.files[key].entry);
                position.read = *read;
                return true;
            }
            if self.unreadable.contains_key(&position.log.directory) {
                return true;
            }
            if !std::mem::replace(&mut position.is_drained, true) && position.read.len > 0 {
                warnings.push(format!(
                    "{} was truncated, removed or is no longer followed, and has no rotated copy: \
                     any lines after its byte {} are not loaded",
                    position.log.path(),
                    position.read.len
                ));
            }
            position.is_missing = true;
            // An unread position must not claim a file again that another one has inherited.
            position.read.len > 0 && !logs.contains(&position.log)
        });
        let mut missing = self.positions.iter().filter(|(_, position)| position.is_missing);
        let cutoff = missing.nth_back(MISSING_POSITIONS_MAX).map(|(number, _)| *number);
        self.positions.retain(|number, position| Some(*number) > cutoff || !position.is_missing);
    }

    fn report_unreadable(&self, warnings: &mut Vec<String>) {
        for (directory, reason) in &self.unreadable {
            warnings.push(format!("{directory} is not followed until it is readable: {reason}"));
        }
        for LogFile { entry, content, .. } in self.files.values() {
            if let Some(error) = content.decompression_error() {
                let path = entry.path.display();
                warnings.push(format!("{path} cannot be decompressed fully: {error}"));
            }
        }
    }

    /// Reads a chunk of each file, unless an older generation of its log has a backlog.
    pub fn read(&mut self, matching: &Matching, batch: &mut Batch) {
        self.files.values_mut().for_each(|file| file.idle_polls += 1);
        let open = self.positions.iter_mut().filter(|(_, position)| !position.is_closed);
        let mut open: Vec<_> =
            open.filter_map(|(n, p)| Some((matching.found.get(n)?.0, p))).collect();
        // A position without content says nothing about its file's age: it survives copytruncate.
        open.sort_by_cached_key(|(key, position)| {
            let file = &self.files[key];
            (file.entry.role == Role::Live, (position.read.len == 0).then(|| file.age()))
        });
        let (mut batch_bytes, mut backlogged) = (0, BTreeSet::new());
        for (key, position) in open {
            let file = self.files.get_mut(&key).expect("it was matched");
            if batch_bytes >= BATCH_BYTES_MAX || backlogged.contains(&position.log) {
                (batch.has_more, file.idle_polls) = (true, 0);
            } else if is_held(file, matching.held.get(&key), batch.has_more) {
                file.idle_polls = 0;
            } else {
                let start = position.read.len;
                if read_chunk(position, file, batch) {
                    backlogged.insert(position.log.clone());
                    (batch.has_more, file.idle_polls) = (true, 0);
                }
                batch_bytes += (position.read.len - start) as usize;
            }
        }
    }
}

/// Generations are compressed oldest first, which may reset their modification times.
fn is_later_generation(file: &LogFile, than: &LogFile) -> bool {
    let order = |f: &LogFile| (than.is_listed && !f.content.is_compressed(), f.content.modified());
    order(file) >= order(than)
}

/// Counts the polls of a hold, except those of a backlog, which follow each other at once.
fn is_held(file: &mut LogFile, hold: Option<&Hold>, is_backlog: bool) -> bool {
    let Some(&Hold::PossibleCopy { bytes, is_complete }) = hold else {
        file.held_polls = 0;
        return hold.is_some();
    };
    // A large copy takes a while. A log that gets the same lines as another keeps up with it.
    let is_copying = std::mem::replace(&mut file.held_bytes, bytes) != bytes && !is_complete;
    file.held_polls += u32::from(!is_backlog && !is_copying);
    file.held_polls <= HELD_POLLS_MAX
}

/// Returns whether the file has more.
fn read_chunk(position: &mut Position, file: &mut LogFile, batch: &mut Batch) -> bool {
    let mut warn =
        |problem: &str| batch.warnings.push(format!("{}: {problem}", file.entry.path.display()));
    let chunk = match position.read_lines(&file.content) {
        Ok(chunk) => chunk,
        Err(e) => {
            warn(&format!("it is not followed until it is readable: {e}"));
            return false;
        }
    };
    if let Some(at) = chunk.long_line_at {
        warn(&format!("skipped the line at byte {at}, which exceeds {LINE_BYTES_MAX} bytes"));
    }
    position.is_drained = !chunk.has_more && file.entry.role != Role::Live;
    if position.is_drained && chunk.unterminated_bytes > 0 {
        warn("its last line has no line feed, and is not loaded unless the file is compressed");
    }
    if !chunk.has_more
        && file.content.is_compressed()
        && file.content.decompression_error().is_none()
    {
        (position.is_closed, position.is_drained) = (true, true);
        file.content.release();
    }
    if !chunk.lines.is_empty() {
        file.idle_polls = 0;
        batch.chunks.push((position.log.path(), chunk.lines));
    }
    chunk.has_more
}
