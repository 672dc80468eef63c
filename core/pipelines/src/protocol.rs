//! The JSON bodies that nodes exchange by the broker's extension API, and those of clients.

pub use wellhead_session::stored::protocol::*;

use crate::catalog::{Catalog, Object, Record};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::Result;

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

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    pub capacity_bytes: u64,
    pub statuses: BTreeMap<ObjectId, Status>,
    /// Counts the node's reports.
    pub number: u64,
    /// It omits the statuses that the report before it has too.
    pub is_delta: bool,
}

impl Report {
    /// What a leader needs who has accepted the report before this one.
    pub fn after(&self, previous: Option<&Report>) -> Report {
        let has_no_more = |p: &&Report| p.statuses.keys().all(|id| self.statuses.contains_key(id));
        let Some(previous) = previous.filter(has_no_more) else { return self.clone() };
        debug_assert_eq!(previous.number + 1, self.number);

        let changed = self.statuses.iter().filter(|(id, s)| previous.statuses.get(id) != Some(s));
        let statuses = changed.map(|(id, status)| (*id, status.clone())).collect();
        Report { statuses, is_delta: true, ..*self }
    }

    /// Completes a delta with the statuses of the report before it, which it takes.
    pub fn completed(mut self, previous: Option<&mut Report>) -> Result<Report> {
        if std::mem::take(&mut self.is_delta) {
            let previous = previous.filter(|previous| previous.number + 1 == self.number);
            let previous = previous.ok_or_else(|| try_again("the leader needs a whole report"))?;
            let changed =
                std::mem::replace(&mut self.statuses, std::mem::take(&mut previous.statuses));
            self.statuses.extend(changed);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(number: u64, restarts: &[u32]) -> Report {
        let id = |at: usize| ObjectId::parse(&format!("{at:016x}")).unwrap();
        let status = |(at, &restarts)| (id(at), Status { restarts, ..Status::default() });
        let statuses = restarts.iter().enumerate().map(status).collect();
        Report { statuses, number, ..Report::default() }
    }

    #[test]
    fn a_report_has_only_the_changes_that_its_leader_lacks() {
        let first = report(1, &[0, 0, 0]);
        for (restarts, sent) in [(&[0, 0, 0][..], 0), (&[0, 1, 0, 0], 2), (&[0, 0], 2)] {
            let next = report(2, restarts);
            let delta = next.after(Some(&first));
            assert_eq!(delta.statuses.len(), sent);
            assert_eq!(delta.completed(Some(&mut first.clone())), Ok(next));
        }

        let delta = report(2, &[0, 0, 1]).after(Some(&first));
        for known in [None, Some(&mut report(0, &[0, 0, 0]))] {
            let error = delta.clone().completed(known).unwrap_err();
            assert!(error.message().contains("needs a whole report"), "{error}");
        }
    }
}
