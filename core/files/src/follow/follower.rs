//! Polls the directories of the followed logs, and returns new lines with the changed positions.

use super::listing::Scope;
use super::pattern::PathPattern;
use super::position::{Position, Positions};
use super::tracker::Tracker;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use wellhead_base::{Code, Error, Result};

/// The result of a poll. For exactly-once delivery, commit its lines and state atomically.
#[derive(Debug, Default)]
pub struct Batch {
    pub(super) chunks: Vec<(String, Vec<u8>)>,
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
            lines.map(|line| (path.as_str(), line.trim_suffix(b"\r")))
        })
    }
}

/// Reads the lines that are appended to a set of logs.
///
/// Its state has a numbered key for each position, and a key for each pattern that it has polled.
pub struct Follower {
    patterns: Vec<PathPattern>,
    tracker: Tracker,
    /// The positions as of the last batch.
    reported: Positions,
    warnings: BTreeSet<String>,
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
        let (tracker, reported, warnings) = Default::default();
        Ok(Follower { patterns, tracker, reported, warnings })
    }

    /// Continues from a committed state. Files stay open, so deleted ones can be read again.
    pub fn restore(&mut self, state: &BTreeMap<String, String>) -> Result<()> {
        self.patterns.iter_mut().for_each(|p| p.is_new = !state.contains_key(&p.text));
        self.reported.clear();
        for (key, value) in state {
            let Ok(number) = key.parse::<u64>() else { continue };
            let position: Position = serde_json::from_str(value).map_err(|e| {
                Error::new(Code::BAD_MSG, format!("the stored position {key} is corrupt: {e}"))
            })?;
            self.reported.insert(number, position);
        }
        self.tracker.restore(self.reported.clone());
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

    /// Opens new files without reading them, and returns warnings. Call it while a batch cannot be
    /// committed, so that a file which is deleted in the meantime can still be read.
    pub fn watch(&mut self) -> Vec<String> {
        self.tracker.watch(&Scope::new(&self.patterns, &mut Vec::new()))
    }

    fn scan(&mut self, read_lines: bool) -> Batch {
        let mut batch = Batch::default();
        let scope = Scope::new(&self.patterns, &mut batch.warnings);
        match self.tracker.refresh(&scope, &mut batch.warnings) {
            Ok(Some(matching)) => {
                if read_lines {
                    self.tracker.read(&matching, &mut batch);
                }
                self.report_patterns(&mut batch);
                self.report_positions(&mut batch);
            }
            Ok(None) => return Batch::default(),
            Err(e) => batch.warnings.push(format!("the logs cannot be read, retrying: {e}")),
        }
        let earlier = std::mem::replace(&mut self.warnings, batch.warnings.drain(..).collect());
        batch.warnings.extend(self.warnings.difference(&earlier).cloned());
        batch
    }

    fn report_patterns(&mut self, batch: &mut Batch) {
        for PathPattern { text, name, is_new } in &mut self.patterns {
            if std::mem::take(is_new) {
                batch.state.push((text.clone(), Some("{}".to_owned())));
            }
            let has_file = self.tracker.files.values().any(|file| {
                let file_name = file.entry.path.file_name().unwrap_or_default();
                name.matches(&file.entry.log.name) || name.matches_path(file_name.as_ref())
            });
            if !has_file {
                batch.warnings.push(format!("{text} matches no file yet"));
            }
        }
    }

    fn report_positions(&mut self, batch: &mut Batch) {
        let mut deleted: BTreeSet<u64> = self.reported.keys().copied().collect();
        for (number, position) in &self.tracker.positions {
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
