//! Finds the applications that feed a topic, do not run, and have input left.

use super::discovery::WriterGraph;
use crate::run::commit_log::CommitLog;
use crate::run::port::TopicInfo;
use crate::run::ranges::{Connection, partitions_of};
use crate::run::topics::COMMITS_SUFFIX;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;

/// Considers the applications whose ids have this prefix. Returns each with one such source.
pub fn stopped_writers(
    connection: Connection<'_>,
    prefix: &str,
    targets: &BTreeSet<String>,
) -> Result<Vec<(String, String)>> {
    let mut topics = connection.cluster.topics(None)?;
    topics.retain(|topic| topic.name.starts_with(prefix) || !topic.name.ends_with(COMMITS_SUFFIX));
    let topics: BTreeMap<_, _> = topics.into_iter().map(|t| (t.name.clone(), t)).collect();
    let mut graph = WriterGraph::default();
    graph.outline_programs(connection, &topics)?;

    let mut stopped = Vec::new();
    for application in graph.upstream_of(&mut targets.iter()) {
        if connection.cluster.members(&application)?.is_empty() {
            let sources = graph.sources_of(&application).filter_map(|name| topics.get(name));
            let unread = unread_source(connection, &application, &sources.collect::<Vec<_>>())?;
            stopped.extend(unread.map(|source| (application, source)));
        }
    }
    Ok(stopped)
}

/// It reads beyond the committed offsets, because a lag may consist of transaction markers.
fn unread_source(
    connection: Connection<'_>,
    application: &str,
    sources: &[&TopicInfo],
) -> Result<Option<String>> {
    let committed = CommitLog::load(connection, application)?;
    let partitions = sources.iter().flat_map(|topic| partitions_of(&topic.name, topic.partitions));
    let mut unread = connection.extents(partitions)?;
    for (partition, range) in &mut unread {
        let Some(position) = committed.get(partition) else { continue };
        // Retention has deleted records that the application never read.
        if position.offset < range.start {
            return Ok(Some(partition.topic.to_string()));
        }
        range.start = position.offset;
    }
    unread.retain(|_, range| !range.is_empty());
    if unread.is_empty() {
        return Ok(None);
    }

    let mut reader = connection.open(unread)?;
    while let Some(sets) = reader.poll()? {
        if let Some(set) = sets.first() {
            return reader.ranges.consumer().close().map(|()| Some(set.topic.to_string()));
        }
    }
    Ok(None)
}
