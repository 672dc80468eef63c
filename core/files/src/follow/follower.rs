//! Polls the directories of the followed logs, and returns new lines with the changed positions.

use super::content::{Content, Fingerprint};
use super::listing::{self, FileId, Listing, Role, if_found, split_compression};
use super::position::{LINE_BYTES_MAX, Position};
use super::rotation::{Files, LogFile, Matching, match_files};
use glob::Pattern;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use wellhead_base::{Code, Error, Result};

const BATCH_BYTES_MAX: usize = 8 << 20;
/// How long a deleted file stays open without new lines. Its writer may not have reopened yet.
pub const IDLE_POLLS_MAX: u32 = 20;
/// How many positions of vanished logs are kept, in case a volume is mounted again.
const MISSING_POSITIONS_MAX: usize = 1_000;

/// The result of a poll. For exactly-once delivery, commit its lines and state atomically.
#[derive(Debug, Default)]
pub struct Batch {
    chunks: Vec<(String, Vec<u8>)>,
    /// Changes to the state that [`Follower::restore`] takes. None deletes the key.
    pub state: Vec<(String, Option<String>)>,
    /// A problem that persists is reported only once.
    pub warnings: Vec<String>,
    /// The next poll should follow at once.
    pub has_more: bool,
}

impl Batch {
    /// The path of each line's log, and the line without its ending.
    pub fn lines(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.chunks.iter().flat_map(|(path, lines)| {
            let lines = lines[..lines.len() - 1].split(|b| *b == b'\n');
            lines.map(|line| (path.as_str(), line.strip_suffix(b"\r").unwrap_or(line)))
        })
    }
}

/// Reads the lines that are appended to a set of logs.
///
/// Its state has a numbered key for each position, and a key for each pattern that it has polled.
pub struct Follower {
    patterns: Vec<PathPattern>,
    directories: BTreeMap<String, Directory>,
    /// The positions as of the last batch. Older files have lower numbers.
    reported: BTreeMap<u64, Position>,
    next_number: u64,
    warnings: BTreeSet<String>,
}

struct PathPattern {
    /// The absolute path.
    text: String,
    name: Pattern,
    /// It was never polled, so the archives of its logs predate the follower.
    is_new: bool,
}

#[derive(Default)]
struct Directory {
    positions: BTreeMap<u64, Position>,
    files: Files,
    /// The positions that had no file when the directory was last read.
    missing: BTreeSet<u64>,
}

impl Follower {
    /// Takes paths or glob patterns, which need not match anything yet.
    pub fn new(paths: &[PathBuf]) -> Result<Follower> {
        let patterns = paths.iter().map(|path| {
            PathPattern::new(path).map_err(|reason| {
                Error::invalid_arg(format!("{} cannot be followed: {reason}", path.display()))
            })
        });
        let patterns = patterns.collect::<Result<_>>()?;
        let (directories, reported, warnings) = Default::default();
        Ok(Follower { patterns, directories, reported, next_number: 0, warnings })
    }

    /// Continues from a committed state. Files stay open, so deleted ones can be read again.
    pub fn restore(&mut self, state: &BTreeMap<String, String>) -> Result<()> {
        self.patterns.iter_mut().for_each(|p| p.is_new = !state.contains_key(&p.text));
        self.directories.values_mut().for_each(|directory| directory.positions.clear());
        self.reported.clear();
        for (key, value) in state {
            let Ok(number) = key.parse::<u64>() else { continue };
            let position: Position = serde_json::from_str(value).map_err(|e| {
                Error::new(Code::BAD_MSG, format!("the stored position {key} is corrupt: {e}"))
            })?;
            let directory = self.directories.entry(position.directory.clone()).or_default();
            directory.positions.insert(number, position.clone());
            self.reported.insert(number, position);
            self.next_number = self.next_number.max(number.saturating_add(1));
        }
        Ok(())
    }

    /// Records which archives predate the new patterns, without reading any line. Until this state
    /// is committed, a restart would also skip the archives that were rotated in the meantime.
    pub fn baseline(&mut self) -> Batch {
        if self.patterns.iter().any(|p| p.is_new) { self.scan(false) } else { Batch::default() }
    }

    /// Reads what is new, without waiting. A file that cannot be read is reported and retried.
    pub fn poll(&mut self) -> Batch {
        self.scan(true)
    }

    fn scan(&mut self, read_lines: bool) -> Batch {
        let mut batch = Batch::default();
        let mut patterns: BTreeMap<String, Vec<&PathPattern>> = BTreeMap::new();
        for pattern in &self.patterns {
            for path in pattern.directories(&mut batch.warnings) {
                self.directories.entry(path.clone()).or_default();
                patterns.entry(path).or_default().push(pattern);
            }
        }
        for (path, directory) in &mut self.directories {
            let patterns = patterns.remove(path).unwrap_or_default();
            let result = match directory.refresh(path, &patterns, &mut self.next_number, &mut batch)
            {
                Ok(true) if read_lines => directory.read(&mut batch),
                result => result.map(drop),
            };
            if let Err(e) = result {
                batch.warnings.push(format!("{path} is not followed until it is readable: {e}"));
            }
        }
        for pattern in &mut self.patterns {
            if std::mem::take(&mut pattern.is_new) {
                batch.state.push((pattern.text.clone(), Some("{}".to_owned())));
            }
            let mut files = self.directories.values().flat_map(|d| d.files.values());
            if !files.any(|f| [&f.entry.log, &f.entry.name].iter().any(|n| pattern.name.matches(n)))
            {
                batch.warnings.push(format!("{} matches no file yet", pattern.text));
            }
        }
        self.forget_oldest_missing();
        self.report_positions(&mut batch);
        let earlier = std::mem::replace(&mut self.warnings, batch.warnings.drain(..).collect());
        batch.warnings.extend(self.warnings.difference(&earlier).cloned());
        batch
    }

    fn forget_oldest_missing(&mut self) {
        let missing: BTreeSet<&u64> = self.directories.values().flat_map(|d| &d.missing).collect();
        let cutoff = missing.into_iter().nth_back(MISSING_POSITIONS_MAX).copied();
        self.directories.retain(|_, Directory { positions, files, missing }| {
            positions.retain(|number, _| Some(*number) > cutoff || !missing.contains(number));
            !positions.is_empty() || !files.is_empty()
        });
    }

    fn report_positions(&mut self, batch: &mut Batch) {
        let mut deleted: BTreeSet<u64> = self.reported.keys().copied().collect();
        for (number, position) in self.directories.values().flat_map(|d| &d.positions) {
            deleted.remove(number);
            if self.reported.get(number) != Some(position) {
                self.reported.insert(*number, position.clone());
                let json = serde_json::to_string(position).expect("plain data");
                batch.state.push((number.to_string(), Some(json)));
            }
        }
        for number in deleted {
            self.reported.remove(&number);
            batch.state.push((number.to_string(), None));
        }
    }
}

impl PathPattern {
    fn new(path: &Path) -> Result<PathPattern, Box<dyn std::error::Error>> {
        if path.as_os_str() == "-" || path.exists() && !path.is_file() {
            return Err("name regular files, or quote a pattern such as 'logs/*.log'".into());
        }
        let text = std::path::absolute(path)?.to_str().ok_or("it is not UTF-8")?.to_owned();
        let name = text.rsplit('/').next().unwrap_or_default();
        let name = if path.exists() {
            Pattern::new(&Pattern::escape(name))?
        } else {
            Pattern::new(&text).and_then(|_| Pattern::new(name))?
        };
        Ok(PathPattern { text, name, is_new: true })
    }

    /// Canonical paths, so that another spelling of the pattern finds the same positions.
    fn directories(&self, warnings: &mut Vec<String>) -> Vec<String> {
        let parent = Path::new(&self.text).parent().unwrap_or(Path::new("/"));
        let mut paths = vec![parent.to_owned()];
        if !parent.is_dir() {
            // `**` also stands for no directory.
            let pattern = parent.to_string_lossy();
            let patterns = [Some(&*pattern), pattern.strip_suffix("/**")];
            for found in patterns.into_iter().flatten().flat_map(glob::glob).flatten() {
                paths.extend(found.map_err(|e| warnings.push(e.to_string())));
            }
        }
        let directories = paths.iter().filter(|p| p.is_dir()).flat_map(|p| p.canonicalize());
        directories.map(|path| path.to_string_lossy().into_owned()).collect()
    }
}

impl Directory {
    /// Matches the positions with the files. False if a rotation happened during the scan.
    fn refresh(
        &mut self,
        path: &str,
        patterns: &[&PathPattern],
        next_number: &mut u64,
        batch: &mut Batch,
    ) -> io::Result<bool> {
        let names: Vec<&Pattern> = patterns.iter().map(|pattern| &pattern.name).collect();
        let Some(matching) = self.scan(Path::new(path), &names)? else { return Ok(false) };
        batch.warnings.extend(matching.warnings.iter().map(|text| format!("{path}/{text}")));
        let mut added = BTreeMap::new();
        for id in &matching.new {
            let LogFile { entry, content, .. } = &self.files[id];
            let is_closed = !entry.matches_pattern
                && patterns.iter().all(|p| p.is_new || !p.name.matches(&entry.log))
                && self.positions.values().all(|position| position.log != entry.log);
            let position = Position {
                directory: path.to_owned(),
                log: entry.log.clone(),
                file: *id,
                stage: entry.stage,
                read: if is_closed { content.head()? } else { Fingerprint::default() },
                in_long_line: false,
                is_drained: is_closed,
                is_closed,
            };
            added.insert(*next_number, position);
            *next_number = next_number.wrapping_add(1);
        }
        self.update_positions(&matching, &mut batch.warnings);
        self.positions.extend(added);
        for LogFile { entry, content, .. } in self.files.values() {
            if let Some(error) = content.decompression_error() {
                let name = &entry.name;
                batch.warnings.push(format!("{path}/{name} cannot be decompressed fully: {error}"));
            }
        }
        Ok(true)
    }

    /// None if a rotation happened during the scan.
    fn scan(&mut self, path: &Path, patterns: &[&Pattern]) -> io::Result<Option<Matching>> {
        let known = self.positions.values().map(|p| (p.file, p.log.clone())).collect();
        let listing = listing::list(path, patterns, &known)?;
        if !self.open(path, &listing)? {
            return Ok(None);
        }
        // If a file is truncated after it was matched, but before its copy is compared with it, the
        // copy looks new. If it is copied and truncated after the listing, its lines look lost.
        let mut snapshots = Vec::new();
        for LogFile { entry, content, .. } in self.files.values() {
            if entry.role == Role::Live && !content.is_compressed() {
                snapshots.push((content, content.fingerprint()?));
            }
        }
        let matching = match_files(&self.positions, &self.files)?;
        let is_unchanged = |(number, position): (&u64, &Position)| match matching.found.get(number)
        {
            Some(found) => *found == (position.file, position.read),
            None => self.missing.contains(number),
        };
        if matching.new.is_empty() && self.positions.iter().all(is_unchanged) {
            return Ok(Some(matching));
        }
        for (content, fingerprint) in snapshots {
            if !content.starts_with(fingerprint)? {
                return Ok(None);
            }
        }
        Ok((listing::list(path, patterns, &known)? == listing).then_some(matching))
    }

    /// Opens the listed files, and closes idle unlisted ones. False if the listing is outdated.
    fn open(&mut self, path: &Path, listing: &Listing) -> io::Result<bool> {
        self.files.retain(|id, file| {
            file.entry.role = Role::Moved;
            listing.contains_key(id) || file.idle_polls < IDLE_POLLS_MAX
        });
        for (id, entry) in listing {
            let entry = entry.clone();
            if let Some(file) = self.files.get_mut(id) {
                (file.entry, file.idle_polls) = (entry, 0);
                continue;
            }
            let opened = if_found(File::open(path.join(&entry.name)))
                .map_err(|e| io::Error::other(format!("{}: {e}", entry.name)))?;
            let Some(file) = opened else { return Ok(false) };
            let metadata = file.metadata()?;
            if FileId::of(&metadata) != *id {
                return Ok(false);
            }
            let content = Content::new(file, split_compression(&entry.name).1);
            self.files.insert(*id, LogFile { entry, content, idle_polls: 0 });
        }
        Ok(true)
    }

    fn update_positions(&mut self, matching: &Matching, warnings: &mut Vec<String>) {
        let logs: BTreeSet<&String> = self.files.values().map(|file| &file.entry.log).collect();
        self.missing.clear();
        self.positions.retain(|number, position| {
            if let Some(found) = matching.found.get(number) {
                (position.file, position.read) = *found;
                let entry = &self.files[&position.file].entry;
                position.log.clone_from(&entry.log);
                position.stage = entry.stage;
                return true;
            }
            if !std::mem::replace(&mut position.is_drained, true) && position.read.len > 0 {
                warnings.push(format!(
                    "{} was truncated, removed or is no longer followed, and has no rotated copy: \
                     any lines after its byte {} are not loaded",
                    position.path(),
                    position.read.len
                ));
            }
            !logs.contains(&position.log) && self.missing.insert(*number)
        });
    }

    /// Reads a chunk of each file, unless an older generation of its log has a backlog.
    fn read(&mut self, batch: &mut Batch) -> io::Result<()> {
        self.files.values_mut().for_each(|file| file.idle_polls += 1);
        let mut positions: Vec<_> = self.positions.iter_mut().collect();
        positions.retain(|(number, p)| !p.is_closed && !self.missing.contains(number));
        // A position without content says nothing about its file's age: it survives copytruncate.
        positions.sort_by_cached_key(|(_, position)| {
            let file = &self.files[&position.file];
            (file.entry.role == Role::Live, (position.read.len == 0).then(|| file.age()))
        });
        let mut batch_bytes: usize = batch.chunks.iter().map(|(_, lines)| lines.len()).sum();
        let mut backlogged = BTreeSet::new();
        for (_, position) in positions {
            let file = self.files.get_mut(&position.file).expect("it is not missing");
            if batch_bytes >= BATCH_BYTES_MAX || backlogged.contains(&position.log) {
                (batch.has_more, file.idle_polls) = (true, 0);
                continue;
            }
            let chunk = position.read_lines(&file.content)?;
            let mut warn = |problem: String| {
                batch
                    .warnings
                    .push(format!("{}/{}: {problem}", position.directory, file.entry.name));
            };
            if let Some(at) = chunk.long_line_at {
                warn(format!(
                    "skipped the line at byte {at}, which exceeds {LINE_BYTES_MAX} bytes"
                ));
            }
            position.is_drained = !chunk.has_more && file.entry.role != Role::Live;
            if position.is_drained && chunk.unterminated_bytes > 0 {
                warn("its last line is not loaded, because it has no line feed".to_owned());
            }
            if chunk.has_more {
                backlogged.insert(position.log.clone());
                (batch.has_more, file.idle_polls) = (true, 0);
            } else if file.content.is_compressed() && file.content.decompression_error().is_none() {
                (position.is_closed, position.is_drained) = (true, true);
                file.content.release();
            }
            if !chunk.lines.is_empty() {
                (batch_bytes, file.idle_polls) = (batch_bytes + chunk.lines.len(), 0);
                batch.chunks.push((position.path(), chunk.lines));
            }
        }
        Ok(())
    }
}
