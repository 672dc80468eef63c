//! The stored queries, as a query sees them that looks for the writers of its sources.
//!
//! Each running query asks several times a second, so those of one owner share a list.

use super::node::Node;
use crate::catalog::DesiredState;
use crate::protocol::Version;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use wellhead_broker::extension::{Identity, Kind, Operation};
use wellhead_streams::run::{StoredWriter, StoredWriters};

#[derive(Default)]
pub struct WriterLists {
    /// The catalog's version and the count of metadata changes, which include those of ACLs.
    valid_at: (Version, u64),
    by_reader: Vec<(Identity, Arc<[StoredWriter]>)>,
}

pub fn for_reader(node: Arc<Node>, reader: Identity) -> StoredWriters {
    Arc::new(move || {
        let mut lists = node.writer_lists.lock();
        let now = (node.cached_version(), node.metadata_changes.load(Ordering::Relaxed));
        if std::mem::replace(&mut lists.valid_at, now) != now {
            lists.by_reader.clear();
        }
        if let Some((_, known)) = lists.by_reader.iter().find(|(other, _)| *other == reader) {
            return known.clone();
        }
        let listed = list(&node, &reader);
        lists.by_reader.push((reader.clone(), listed.clone()));
        listed
    })
}

fn list(node: &Node, reader: &Identity) -> Arc<[StoredWriter]> {
    let catalog = node.cached_catalog();
    let queries = catalog.jobs().filter(|(object, _)| !object.is_sink());
    let writers = queries.map(|(object, job)| {
        // The name appears in the reader's status.
        let may_describe =
            |topic: &String| node.host.permits(reader, Operation::Describe, Kind::Topic, topic);
        let is_visible =
            object.owner.principal() == reader.principal() || job.writes.iter().any(may_describe);

        let mut writer = StoredWriter::default();
        writer.application = object.application();
        writer.name.push_str(if is_visible { &object.name } else { "of another user" });
        writer.reads.clone_from(&job.reads);
        writer.writes.clone_from(&job.writes);
        writer.is_paused = object.desired != DesiredState::Running;
        writer
    });
    writers.collect()
}
