//! What CREATE OR REPLACE does to a query and its dependents. No I/O.
//!
//! A table that needs a replay gets a new `state.version`. A query that refills its topic gets a
//! new id, and the clean-up of its predecessor truncates the topic. The topic's other writers do
//! the same, and each successor waits for all predecessors. One batch stores all these objects.
//!
//! | module | responsibility |
//! |---|---|
//! | `impact` | which queries continue, rebuild their state or refill their topic |
//! | `obstacle` | the refusal if that is impossible |
//! | `report` | the impact in words |
//! | `sequence` | the order in which they stop and start |

pub mod impact;
pub mod obstacle;
pub mod report;
pub mod sequence;

use crate::catalog::ObjectId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What edits have left in a catalog object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct EditState {
    /// The option `backfill`.
    pub backfill: Option<bool>,
    /// The request that last asked for a rebuild.
    pub version: Option<u64>,
    /// By source topic: the request since which it is read from its beginning again.
    pub source_versions: BTreeMap<String, u64>,
    /// Its output has rows of an earlier definition.
    pub has_stale_rows: bool,
    /// Its state is rebuilt from the records that are left.
    pub is_partial: bool,
    /// The columns that its earlier records have under other names.
    pub renamed: Option<RenamedColumns>,
    /// The request for which it writes the topic of a predecessor again. It is ready only once it
    /// has caught up.
    pub refill: Option<u64>,
    /// It is such a predecessor, whose clean-up empties the topic.
    pub truncates: bool,
    /// How to create that topic again, in case it cannot be truncated.
    pub topic: Option<TopicSpec>,
    /// It starts once these run or are gone, and once those have stopped.
    pub awaits_ready: BTreeSet<ObjectId>,
    pub awaits_stop: BTreeSet<ObjectId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compaction_pause: Option<CompactionPause>,
}

/// A refilled table is not compacted while queries still have to replay its versions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CompactionPause {
    pub readers: BTreeSet<ObjectId>,
    /// The topic's own configs that the pause replaces.
    #[serde(default)]
    pub own_configs: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TopicSpec {
    pub id: String,
    pub partitions: i32,
    pub replication: i32,
    pub configs: Vec<(String, String)>,
    /// The topic has other configs than these, so truncating it does not suffice.
    #[serde(default)]
    pub has_new_configs: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RenamedColumns {
    pub names: BTreeSet<String>,
    /// By partition, at the last rename.
    pub end_offsets: Vec<i64>,
}

impl EditState {
    /// The streams property `state.version`.
    pub fn state_version(&self) -> String {
        let sources = self.source_versions.iter().map(|(topic, n)| format!("{topic}={n:x}"));
        sources.chain(self.version.map(|n| format!("{n:x}"))).collect::<Vec<_>>().join(" ")
    }
}
