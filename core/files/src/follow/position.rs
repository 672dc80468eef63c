//! How far one generation of a log has been read, and reading its next whole lines.

use super::content::{Content, Fingerprint};
use super::listing::{Entry, FileId, Log, Stage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// Leaves room for the key and headers within Kafka's default record size.
pub const LINE_BYTES_MAX: usize = 960 << 10;

/// Older files have lower numbers.
pub type Positions = BTreeMap<u64, Position>;

/// Stored as JSON, so a new field needs a default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    #[serde(flatten)]
    pub log: Log,
    pub file: FileId,
    #[serde(default)]
    pub stage: Stage,
    pub read: Fingerprint,
    /// The position is inside a line that is too long.
    pub in_long_line: bool,
    /// The file was read to its end after its rotation, so its deletion loses nothing.
    pub is_drained: bool,
    /// The file is not read any more: it predates the follower, or was compressed and read.
    pub is_closed: bool,
    /// Where the file was last listed. Release 0.3 ignores this field and the next.
    #[serde(default)]
    pub location: Option<String>,
    /// The file is gone, and no archive was found.
    #[serde(default)]
    pub is_missing: bool,
}

#[derive(Default)]
pub struct Chunk {
    /// Whole lines, each with its line feed.
    pub lines: Vec<u8>,
    pub has_more: bool,
    /// The bytes after the file's last line feed.
    pub unterminated_bytes: usize,
    /// The offset of a line that is skipped for its length.
    pub long_line_at: Option<u64>,
}

impl Position {
    pub fn new(file: FileId, entry: &Entry) -> Position {
        Position {
            log: entry.log.clone(),
            file,
            stage: entry.stage,
            read: Fingerprint::default(),
            in_long_line: false,
            is_drained: false,
            is_closed: false,
            location: Some(entry.location().into_owned()),
            is_missing: false,
        }
    }

    pub fn location(&self) -> Option<&Path> {
        self.location.as_deref().map(Path::new)
    }

    /// The location of a file that was rotated.
    pub fn archive(&self) -> Option<&Path> {
        self.location().filter(|_| self.stage != Stage::Live)
    }

    pub fn is_at(&self, file: FileId, entry: &Entry) -> bool {
        (self.file, self.stage, self.location.as_deref())
            == (file, entry.stage, Some(&entry.location()))
    }

    pub fn attach(&mut self, file: FileId, entry: &Entry) {
        (self.file, self.stage, self.is_missing) = (file, entry.stage, false);
        self.log.clone_from(&entry.log);
        self.location = Some(entry.location().into_owned());
    }

    pub fn read_lines(&mut self, content: &Content) -> io::Result<Chunk> {
        let Some(bytes) = content.read_after(self.read, LINE_BYTES_MAX)? else {
            // It was truncated since the listing. The next poll finds its copy.
            return Ok(Chunk { has_more: true, ..Chunk::default() });
        };
        let mut rest = &bytes[self.read.tail_bytes()..];
        let mut chunk = Chunk { has_more: rest.len() == LINE_BYTES_MAX, ..Chunk::default() };
        if self.in_long_line {
            let end = rest.iter().position(|b| *b == b'\n');
            self.in_long_line = end.is_none();
            rest = &rest[end.map_or(rest.len(), |at| at + 1)..];
        }
        // After copytruncate, a writer without O_APPEND leaves a hole up to its old offset.
        rest = &rest[rest.iter().take_while(|b| **b == 0).count()..];
        if let Some(last) = rest.iter().rposition(|b| *b == b'\n') {
            chunk.lines = rest[..=last].to_vec();
            rest = &rest[last + 1..];
        } else if rest.len() == LINE_BYTES_MAX {
            (self.in_long_line, chunk.long_line_at, rest) = (true, Some(self.read.len), &[]);
        }
        // A complete archive cannot grow, so its end also ends a line.
        if !chunk.has_more
            && !rest.is_empty()
            && content.is_compressed()
            && content.decompression_error().is_none()
        {
            chunk.lines.extend(std::mem::take(&mut rest).iter().chain(b"\n"));
        }
        chunk.unterminated_bytes = if chunk.has_more { 0 } else { rest.len() };
        self.read = self.read.extend(&bytes[..bytes.len() - rest.len()]);
        Ok(chunk)
    }
}
