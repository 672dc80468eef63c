//! The index state that a segment owns. `segment_index` loads and changes it.

use super::entry::{BatchStamp, Boundary};
use super::run::Run;
use super::table::MemTable;
use crate::files::LogFile;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;

/// The index state of a segment. The locks are taken in this order.
#[derive(Debug, Default)]
pub(crate) struct KeyIndex {
    /// Held throughout a flush or merge.
    pub(super) maintenance: Mutex<()>,
    /// Held over each change of the file, after checking that the segment is not retired.
    pub(super) file_change: Mutex<()>,
    /// None until first used.
    pub(super) contents: Mutex<Option<Box<Contents>>>,
}

impl KeyIndex {
    /// For a retired segment: its index file does not change after this returns.
    pub(crate) fn wait_for_write(&self) {
        drop(self.file_change.lock());
    }

    /// The stamp of the batch that ends just before a relative offset, if it is in memory.
    pub(crate) fn stamp_before(&self, offset: i64) -> Option<BatchStamp> {
        self.contents.lock().as_ref()?.table.stamp_before(offset.try_into().ok()?)
    }
}

#[derive(Debug)]
pub(super) struct Contents {
    pub stored: Arc<StoredRuns>,
    /// Starts where the runs end.
    pub table: MemTable,
    /// The position of a corrupt batch, at which indexing stops.
    pub corrupt_at: Option<u32>,
    /// After a failed merge, the monotonic time before which none starts.
    pub merge_backoff_until_ms: i64,
}

/// The runs of a file that cover a prefix of the segment without gaps.
#[derive(Debug)]
pub(super) struct StoredRuns {
    pub file: Arc<LogFile>,
    pub seed: u64,
    pub runs: Vec<Run>,
}

impl StoredRuns {
    pub(super) fn end(&self) -> Boundary {
        self.runs.last().map_or_default(|run| run.end)
    }

    pub(super) fn file_end(&self) -> u64 {
        self.runs.last().map_or(0, Run::file_end)
    }

    /// The runs that start before a position in the log.
    pub(super) fn before(&self, position: u32) -> Self {
        let runs = self.runs.iter().take_while(|run| run.start.position < position);
        Self { file: self.file.clone(), seed: self.seed, runs: runs.copied().collect() }
    }

    /// Durably removes whatever follows the runs in the file.
    pub(super) fn trim_file(&self) -> io::Result<()> {
        let file = self.file.get()?;
        if file.len()? > self.file_end() {
            file.set_len(self.file_end())?;
            file.sync_data()?;
        }
        Ok(())
    }
}
