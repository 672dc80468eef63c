//! The controller's state for restores from a bucket.

use super::{MetadataImage, Record};
use wellhead_base::TopicId;

/// Followed by an archive's id.
const UNFINISHED: &str = "tier/restoring/";
const FOLDER: &str = "tier/folder";

/// How the replicas of a restored partition begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoredLog {
    /// The offset after the restored records.
    pub end: i64,
    /// The replicas download those records. Otherwise their logs start at `end`.
    pub is_downloaded: bool,
}

impl RestoredLog {
    pub fn record(self, topic: TopicId, partition: i32) -> Record {
        let start = if self.is_downloaded { "download" } else { "empty" };
        Record::controller_state(log_key(topic, partition), Some(format!("{} {start}", self.end)))
    }
}

impl Record {
    /// Marks an archive that a restore is writing, so that an interrupted copy is continued or
    /// removed. `fingerprint` identifies what is copied, and None removes the mark.
    pub fn unfinished_archive(id: TopicId, fingerprint: Option<String>) -> Record {
        Record::controller_state(format!("{UNFINISHED}{id}"), fingerprint)
    }

    /// Keeps the archives in this folder when the cluster gets another id.
    pub fn archive_folder(folder: &str) -> Record {
        Record::controller_state(FOLDER, Some(folder.to_owned()))
    }
}

impl MetadataImage {
    pub fn restored_log(&self, topic: TopicId, partition: i32) -> Option<RestoredLog> {
        let (end, start) = self.controller_state(&log_key(topic, partition))?.split_once(' ')?;
        Some(RestoredLog { end: end.parse().ok()?, is_downloaded: start == "download" })
    }

    pub fn unfinished_archives(&self) -> impl Iterator<Item = TopicId> {
        self.controller_states(UNFINISHED).filter_map(|(id, _)| TopicId::parse(id))
    }

    /// An interrupted copy of the same records.
    pub fn unfinished_archive(&self, fingerprint: &str) -> Option<TopicId> {
        let mut marks = self.controller_states(UNFINISHED);
        TopicId::parse(marks.find(|(_, value)| *value == fingerprint)?.0)
    }

    /// The cluster's folder in the bucket.
    pub fn archive_folder(&self) -> &str {
        self.controller_state(FOLDER).unwrap_or(self.cluster_id())
    }

    /// Whether the bucket has records of this cluster.
    pub fn has_archives(&self) -> bool {
        self.archives().next().is_some() || self.deleted_archives().next().is_some()
    }
}

fn log_key(topic: TopicId, partition: i32) -> String {
    format!("topic/{topic}/restored/{partition}")
}
