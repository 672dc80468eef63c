//! How far one generation of a log has been read, and reading its next whole lines.

use super::content::{Content, Fingerprint};
use super::listing::{FileId, Stage};
use serde::{Deserialize, Serialize};
use std::io;

/// Leaves room for the key and headers within Kafka's default record size.
pub const LINE_BYTES_MAX: usize = 960 << 10;

/// Stored as JSON, so a new field needs a default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub directory: String,
    /// The name of the log's live file.
    pub log: String,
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
    pub fn path(&self) -> String {
        format!("{}/{}", self.directory.trim_end_matches('/'), self.log)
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
        chunk.unterminated_bytes = if chunk.has_more { 0 } else { rest.len() };
        self.read = self.read.extend(&bytes[..bytes.len() - rest.len()]);
        Ok(chunk)
    }
}
