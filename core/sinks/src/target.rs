//! What a kind of sink implements, and the checkpoint that it stores.

use crate::history::History;
use crate::io::Io;
use crate::options::Options;
use crate::rows::Rows;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_formats::format::SourceSchema;

/// A folder, bucket or database that the operator configured.
pub trait Connection: Send + Sync {
    /// Validates a statement's options, which must not be able to leave the connection.
    fn destination(
        &self,
        options: &mut Options<'_>,
        source: &SourceSchema,
    ) -> Result<Arc<dyn Destination>>;
}

/// A path or table within a connection. Two that display alike share a checkpoint.
pub trait Destination: Display + Send + Sync {
    fn default_policy(&self) -> Policy;
    /// Does no I/O: the target connects in [`Target::load`].
    fn target(&self, io: Io, rng: Rng, policy: Policy) -> Box<dyn Target>;
}

/// When a sink commits, and how it treats a record that it cannot write.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    pub commit_interval_ms: i64,
    pub commit_bytes: usize,
    /// Wait at such a record instead of dropping it.
    pub strict: bool,
}

impl Policy {
    pub fn check_may_drop(self, cause: &str) -> Result<()> {
        if !self.strict {
            return Ok(());
        }
        let message = format!("{cause}; to continue, replace the sink with strict = false");
        Err(Error::new(Code::BAD_MSG, message))
    }
}

/// A store that commits rows and a checkpoint atomically. After an error, the outcome of the call
/// is unknown and the next call is `load`.
pub trait Target {
    /// Discards the buffered rows, finishes an interrupted commit, and reads the checkpoint.
    fn load(&mut self) -> Result<Option<Checkpoint>>;
    fn append(&mut self, rows: &Rows) -> Result<()>;
    fn buffered_bytes(&self) -> usize;
    /// Commits the buffered rows with `next`, unless the stored checkpoint has changed since this
    /// instance loaded or committed it. Rejected rows are recorded in `next` first.
    fn commit(&mut self, next: &mut Checkpoint) -> Result<()>;
}

/// A sink's progress. It is stored as JSON, so a new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Increases with each commit.
    pub version: u64,
    /// Increases whenever an instance claims the target.
    pub epoch: u64,
    /// The random id of that instance.
    pub writer: u64,
    pub topic: String,
    pub topic_id: String,
    /// The id before the topic was last recreated, which a lagging broker may still report.
    pub former_topic_id: Option<String>,
    /// The next offset to read, by partition.
    pub offsets: BTreeMap<i32, i64>,
    #[serde(default)]
    pub histories: BTreeMap<i32, History>,
    pub written: u64,
    pub dropped: u64,
    pub warning: Option<String>,
}

impl Checkpoint {
    /// Counts records that will never be in the target.
    pub fn record_dropped(&mut self, records: u64, warning: &str) {
        const WARNING_CHARS_MAX: usize = 500;
        self.dropped = self.dropped.saturating_add(records);
        self.warning = Some(warning.chars().take(WARNING_CHARS_MAX).collect());
    }
}

/// The error of a failed compare-and-set.
pub fn conflict() -> Error {
    Error::new(Code::CONFLICT, "the offsets in the target have changed since they were read")
}
