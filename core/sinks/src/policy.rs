//! Where a sink starts, when it commits, and how it treats a record that it cannot write.

use crate::relation::TopicOffsets;
use crate::target::Checkpoint;
use std::collections::BTreeMap;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::expr::col;

/// The delay after an error doubles between these.
pub const BACKOFF_MIN_MS: i64 = 100;
pub const BACKOFF_MAX_MS: i64 = 5_000;

#[derive(Clone, Debug, Default)]
pub struct Policy {
    pub name: String,
    pub topic: String,
    pub is_table: bool,
    /// The type of each column.
    pub columns: BTreeMap<String, String>,
    pub mode: WriteMode,
    /// Applies to a target without offsets. None if nothing sets it.
    pub start: Option<TopicOffsets>,
    pub commit_interval_ms: i64,
    pub commit_bytes: usize,
    /// Whether a commit waits for a transaction boundary, with up to `buffer_bytes_max` of rows.
    pub aligns_commits: bool,
    pub buffer_bytes_max: usize,
    /// A record with a timestamp further from the epoch is a dead letter.
    pub timestamp_max_ms: Option<u64>,
    /// Wait at a record that cannot be written, instead of dropping it.
    pub strict: bool,
    /// The records at which the sink does not wait if they fail, as `TOPIC-PARTITION@OFFSET`, and
    /// the losses that it accepts, as `TOPIC/loss-NUMBER`.
    pub skipped: Vec<String>,
    /// Changes with each REPLAY statement.
    pub replay_token: u64,
    /// See `Environment::source_version`.
    pub source_version: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WriteMode {
    /// Rows are added atomically with the checkpoint.
    #[default]
    Append,
    /// The same by key, so that the topic can be read again without duplicates.
    Upsert,
    /// Each append takes effect at once, before the checkpoint.
    Send { rows_max: usize },
}

impl Policy {
    /// Whether the target is kept equal to a table.
    pub fn is_mirror(&self) -> bool {
        self.is_table && self.mode == WriteMode::Upsert
    }

    /// A strict sink waits when a partition has lost records, until a SKIP accepts that.
    pub fn check_may_lose(&self, at: &Checkpoint, partition: i32, cause: &str) -> Result<()> {
        if !self.strict || at.may_lose.contains(&partition) {
            return Ok(());
        }
        let (loss, name) = (self.next_loss(at), col(&self.name));
        let message = format!("{cause}. To accept this loss, run SKIP '{loss}' IN {name}");
        Err(Error::new(Code::BAD_MSG, message))
    }

    /// What a SKIP calls the next loss. Losses are numbered because a restore reuses offsets.
    pub fn next_loss(&self, at: &Checkpoint) -> String {
        format!("{}/loss-{}", self.topic, at.skipped_losses.saturating_add(1))
    }

    pub fn check_may_drop(&self, partition: i32, offset: i64, cause: &str) -> Result<()> {
        if !self.strict || self.skips(partition, offset) {
            return Ok(());
        }
        Err(self.suggest_skip(Code::BAD_MSG, partition, offset, cause))
    }

    pub fn skips(&self, partition: i32, offset: i64) -> bool {
        !self.skipped.is_empty() && self.skipped.contains(&self.record_name(partition, offset))
    }

    /// The error of a sink that waits at a record.
    pub fn suggest_skip(&self, code: Code, partition: i32, offset: i64, cause: &str) -> Error {
        let (record, name) = (self.record_name(partition, offset), col(&self.name));
        Error::new(code, format!("{cause}. To skip the record, run SKIP '{record}' IN {name}"))
    }

    fn record_name(&self, partition: i32, offset: i64) -> String {
        format!("{}-{partition}@{offset}", self.topic)
    }

    pub fn start_offset(&self, topic_id: &str, partition: i32) -> Option<i64> {
        let start = self.start.as_ref()?;
        let is_same_topic = start.topic_id.as_ref().is_none_or(|id| id == topic_id);
        start.offsets.get(&partition).copied().filter(|_| is_same_topic)
    }
}
