//! Waits until writers have committed the results of all input that they have now.
//!
//! The reader compares their committed positions with the end offsets of their sources. So an idle
//! writer needs no heartbeat, and a paused one delays nothing until it has input.

use super::discovery::WriterGraph;
use super::writer::{RepartitionFlush, Writer};
use crate::run::commit_log::Offsets;
use crate::run::port::Cluster;
use crate::run::ranges::{Connection, partitions_of};
use std::collections::{BTreeMap, VecDeque};
use wellhead_base::Result;
use wellhead_client::TopicPartition;
use wellhead_client::admin::OffsetSpec;

pub struct Barrier {
    /// Upstream first, because one writer's output is the input of the next.
    applications: VecDeque<String>,
    /// Of the first one's sources, as of this `WriterGraph::version`.
    ends: Option<(Offsets, u64)>,
    flush: RepartitionFlush,
}

impl Barrier {
    pub fn new(applications: Vec<String>) -> Barrier {
        let flush = RepartitionFlush::default();
        Barrier { applications: applications.into(), ends: None, flush }
    }

    /// Returns whether all writers have passed it.
    pub fn poll(&mut self, connection: Connection<'_>, graph: &mut WriterGraph) -> bool {
        while let Some(application) = self.applications.front() {
            if let Some(writer) = graph.writers.get_mut(application).filter(|w| !w.is_gone) {
                self.ends.take_if(|(_, version)| *version != graph.version);
                if self.ends.is_none() {
                    let ends = source_ends(connection.cluster, writer, &graph.partitions);
                    graph.is_stale |= ends.is_err();
                    self.ends = ends.ok().map(|ends| (ends, graph.version));
                }
                if let Some((ends, _)) = &mut self.ends {
                    // An edit may remove a source, and the catalog also lists global tables.
                    ends.retain(|topic, _| writer.sources().any(|source| source == topic));
                }
                let has_read = self.ends.iter().any(|(ends, _)| writer.has_committed(ends));
                if !has_read || !self.flush.poll(writer) {
                    writer.behind_ms.get_or_insert(connection.clock.wall_ms());
                    return false;
                }
                writer.behind_ms = None;
            }
            self.applications.pop_front();
            (self.ends, self.flush) = Default::default();
        }
        true
    }
}

/// The end offsets of the partitions in which a writer has unread records.
fn source_ends(
    cluster: &dyn Cluster,
    writer: &Writer,
    counts: &BTreeMap<String, i32>,
) -> Result<Offsets> {
    let of_topic = |topic: &String| partitions_of(topic, counts.get(topic).copied().unwrap_or(0));
    let partitions: Vec<TopicPartition> = writer.sources().flat_map(of_topic).collect();
    let mut unread = Offsets::new();
    if partitions.is_empty() {
        return Ok(unread);
    }
    let ends = cluster.probe(&partitions)?;
    let positions = partitions.iter().map(|tp| writer.position(&tp.topic, tp.partition));
    let starts = match positions.collect() {
        Some(positions) => positions,
        None => cluster.list_offsets(&partitions, OffsetSpec::Earliest, false)?,
    };
    for ((tp, end), _) in partitions.iter().zip(ends).zip(starts).filter(|((_, e), s)| s < e) {
        unread.entry(tp.topic.to_string()).or_default().insert(tp.partition, end);
    }
    Ok(unread)
}
