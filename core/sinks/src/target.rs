//! What a kind of sink implements, and the checkpoint that it stores.

use crate::dead_letters::DeadLetters;
use crate::history::History;
use crate::io::Io;
use crate::placement::Placement;
use crate::policy::Policy;
use crate::relation::Relation;
use crate::rows::Rows;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_bucket::options::Options;

/// A folder, bucket, database or URL that the operator configured.
pub trait Connection: Send + Sync {
    /// Whether a table's rows are written by their key.
    fn upserts(&self) -> bool {
        false
    }

    /// Validates a statement's options, which must not be able to leave the connection.
    fn destination(
        &self,
        options: &mut Options<'_>,
        source: &Relation,
    ) -> Result<Arc<dyn Destination>>;
}

/// A path or table within a connection. Two that display alike share a checkpoint.
pub trait Destination: Display + Send + Sync {
    fn default_policy(&self) -> Policy;
    /// The name of a database table.
    fn table(&self) -> Option<&str> {
        None
    }
    /// Does no I/O: the target connects in [`Target::load`].
    fn target(
        &self,
        io: Io,
        rng: Rng,
        policy: &Policy,
        environment: &Environment,
    ) -> Box<dyn Target>;
}

/// A store of rows and a checkpoint. After an error, the outcome of the call is unknown and the
/// next call is `load`, except that the rows which were sent before it may be committed.
pub trait Target {
    /// Discards the buffered rows, finishes an interrupted commit, and reads the checkpoint.
    fn load(&mut self) -> Result<Option<Checkpoint>>;
    fn append(&mut self, rows: &Rows, at: &Checkpoint) -> Result<Appended>;
    /// The next commit removes the rows that were appended from this offset on, if the target can
    /// tell them.
    fn truncate(&mut self, _partition: i32, _offset: i64) {}
    fn buffered_bytes(&self) -> usize;
    /// Frees the buffered rows that a later one of their key replaces.
    fn discard_superseded(&mut self) {}
    /// Commits the buffered rows with `next`, unless the stored checkpoint has changed since this
    /// instance loaded or committed it. Rejected rows are recorded in `next` first.
    fn commit(&mut self, next: &mut Checkpoint) -> Result<()>;
    /// Like `commit`, and deletes the rows whose keys have no value in the whole `topic`, or warns.
    fn commit_retaining(
        &mut self,
        next: &mut Checkpoint,
        cause: RepairCause,
        _topic: NextRows<'_>,
    ) -> Result<()> {
        next.warn_of_stale_rows(cause, "it cannot delete rows");
        self.commit(next)
    }
    /// The next commit starts a replay. This concerns a target that stores rejected rows itself.
    fn prepare(&mut self, _: Replay) {}
    /// Whether the target is known to have no rows.
    fn is_empty(&mut self) -> Result<bool> {
        Ok(false)
    }
    /// How long the sink must wait after the last error, if the target decides that.
    fn take_retry_delay_ms(&mut self) -> Option<i64> {
        None
    }
}

/// Returns None at the end. It records what it has read in the checkpoint that is being committed.
pub type NextRows<'a> = &'a mut dyn FnMut(&mut Checkpoint) -> Result<Option<Rows>>;

/// Why a target may have rows that the topic no longer has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RepairCause {
    ExpiredTombstones,
    Truncation,
}

pub enum Appended {
    Accepted,
    /// No row was accepted, and at least one never will be. Only a target that sends returns this.
    Rejected(String),
}

impl Appended {
    pub fn rejection(self) -> Option<String> {
        if let Appended::Rejected(reason) = self { Some(reason) } else { None }
    }
}

#[derive(Clone, Copy)]
pub enum Replay {
    DeadLetters,
    /// Everything from the committed offsets on is read again.
    Topic,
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
    /// The `Policy::source_version` of the rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_version: Option<u64>,
    /// The next offset to read, by partition.
    pub offsets: BTreeMap<i32, i64>,
    #[serde(default)]
    pub histories: BTreeMap<i32, History>,
    /// What a mirror has read beyond `offsets`, before a refill or in a repair. Its rows depend on
    /// those records too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub histories_ahead: BTreeMap<i32, History>,
    pub written: u64,
    pub dropped: u64,
    pub warning: Option<String>,
    /// The type of each column that the sink writes.
    #[serde(default)]
    pub columns: BTreeMap<String, String>,
    /// The end offsets when a webhook first started after a column of its table was renamed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed_at: BTreeMap<i32, i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub added_columns: Option<AddedColumns>,
    /// The sink has read, or reported as missing, every tombstone from before this time.
    #[serde(default)]
    pub synced_ms: Option<i64>,
    /// The offsets that the sink had reached before it began to read the topic again.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refill_ends: BTreeMap<i32, i64>,
    #[serde(default)]
    pub placement: Placement,
    /// Whether the topic must be read again from its start.
    #[serde(default)]
    pub needs_refill: bool,
    /// Whether a mirror must delete the keys that the topic lacks, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_repair: Option<RepairCause>,
    #[serde(default)]
    pub dead_letters: DeadLetters,
    /// The token of the last REPLAY statement that took effect.
    #[serde(default)]
    pub replay_token: u64,
    /// How many losses SKIP has accepted.
    #[serde(default)]
    pub skipped_losses: u32,
    /// The partitions that the sink has not continued since the last of those.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub may_lose: BTreeSet<i32>,
    /// The dead letters that the target stores itself.
    #[serde(default)]
    pub rejected: u64,
    /// The rows that the target stores for a retry. They are neither written nor dropped.
    #[serde(default)]
    pub deferred: u64,
    #[serde(default)]
    pub deferral_cause: Option<String>,
}

/// The columns that the last edits have added to a webhook's table, or renamed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddedColumns {
    pub names: BTreeSet<String>,
    /// The offsets that were unread when the sink first started with them.
    pub rewritten: BTreeMap<i32, Range<i64>>,
}

impl Checkpoint {
    pub fn warn(&mut self, warning: &str) {
        self.warning = Some(shorten(warning));
    }

    /// `why` says what keeps the sink from deleting them.
    pub fn warn_of_stale_rows(&mut self, cause: RepairCause, why: &str) {
        let topic = &self.topic;
        let problem = match cause {
            RepairCause::ExpiredTombstones => format!(
                "deleted rows, because tombstones of {topic} may have expired unread: raise its \
                 delete.retention.ms, and fill a new target"
            ),
            RepairCause::Truncation => {
                format!("rows of lost records, because {topic} was truncated, and some may repeat")
            }
        };
        self.warn(&format!("the target may keep {problem}. They stay because {why}"));
    }

    /// Counts records that are not in the target.
    pub fn record_dropped(&mut self, records: u64, warning: &str) {
        self.dropped = self.dropped.saturating_add(records);
        self.warn(warning);
    }

    pub fn add_dead_letter(&mut self, partition: i32, offset: i64, reason: &str) {
        self.dead_letters.add(partition, offset);
        self.record_dropped(1, &self.cause(partition, offset, reason));
    }

    pub fn cause(&self, partition: i32, offset: i64, reason: &str) -> String {
        format!("{} [{partition}] at offset {offset}: {}", self.topic, shorten(reason))
    }
}

/// Bounds a message that may quote a record.
pub fn shorten(message: &str) -> String {
    const CHARS_MAX: usize = 500;
    message.chars().take(CHARS_MAX).collect()
}

/// The error of a failed compare-and-set.
pub fn conflict() -> Error {
    Error::new(Code::CONFLICT, "the offsets in the target have changed since they were read")
}

/// What the node that runs a sink provides.
#[derive(Clone, Default)]
pub struct Environment {
    /// The properties of the sink's clients.
    pub client: Vec<(String, String)>,
    /// The prefix of the sink's own topics and transactional ids.
    pub prefix: String,
    pub memory_bytes: usize,
    /// Identifies the last edit that has emptied the topic and written it again.
    pub source_version: Option<u64>,
}
