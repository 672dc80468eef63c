//! The JSON bodies that nodes exchange by the broker's extension API, and those of clients.

pub use wellhead_session::stored::protocol::*;

use crate::catalog::{Catalog, Object, Record};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeRequest {
    /// Returns a [`Snapshot`]. With a report, it is the node's heartbeat.
    Sync {
        known: Version,
        report: Option<Report>,
        /// The objects whose statuses are wanted. None: all.
        #[serde(default)]
        statuses: Option<BTreeSet<ObjectId>>,
    },
    /// Stores the object if the catalog still has the version `base`.
    Commit {
        base: Version,
        object: Box<Object>,
        /// What an edit changes with it.
        #[serde(default)]
        dependents: Vec<Object>,
    },
    CatchUp(ObjectId),
    /// Like `CatchUp`, but does not wait for final windows.
    AwaitInput {
        id: ObjectId,
        timeout_ms: u64,
    },
    /// Returns the space of each of the node's log directories.
    Volumes,
}

/// Identifies the catalog's contents. Each load starts a new random session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub session: u64,
    pub changes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    pub version: Version,
    pub update: CatalogUpdate,
    /// Empty in the response to a heartbeat.
    pub statuses: BTreeMap<ObjectId, Status>,
}

/// Takes a node's copy of the catalog to the leader's version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CatalogUpdate {
    Full(Vec<Record>),
    /// The records after the version that the node has.
    Delta(Vec<Record>),
}

impl CatalogUpdate {
    pub fn apply(&self, catalog: &mut Arc<Catalog>) {
        match self {
            Self::Full(records) => *catalog = Arc::new(Catalog::from_records(records)),
            Self::Delta(records) if records.is_empty() => {}
            Self::Delta(records) => Arc::make_mut(catalog).apply(records),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    pub capacity_bytes: u64,
    pub statuses: BTreeMap<ObjectId, Status>,
}
