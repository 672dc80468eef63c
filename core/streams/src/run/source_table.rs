//! The changelogs of tables that are read from a topic.
//!
//! The source cannot be the changelog (Kafka Streams' `reuse.ktable.source.topics`): compaction
//! removes the rows that the table had at its committed offset, and operators must retract exactly
//! those. Earlier releases do restore from the source. So that they can run beside this one, these
//! changelogs are no stores of the manifest, and count only if committed with their source.

use super::commit_log::{RECREATED, version_of};
use super::manifest::{CommittedOffsets, Manifest, checkpoint};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::engine::{EngineOptions, short_name};
use wellhead_streams_plan::{Checked, Kind};

/// Follows the application id in the changelog's name.
pub const NAME_PREFIX: &str = "source.";
/// In the metadata of the changelog, or of a repartitioned source: the table has every deletion
/// that was written to the source before this time.
pub const SYNCED: &str = "synced";

#[derive(Clone)]
pub struct SourceTable {
    pub node: usize,
    pub store: String,
    pub source: Arc<str>,
    /// Its name depends on the columns and the partition count, so an edit starts a new one.
    /// So does a replay, because several processes may convert at once.
    pub changelog: Arc<str>,
}

impl SourceTable {
    /// The tables that feed an operator. Any other is right once it has read its whole source.
    pub fn all(
        plan: &Checked,
        manifest: &Manifest,
        application: &str,
        counts: &BTreeMap<String, i32>,
    ) -> Vec<SourceTable> {
        let partitions = plan.partitions(counts).unwrap_or_default();
        let is_read = |at| plan.nodes.iter().flat_map(|n| &n.inputs).any(|edge| edge.node == at);
        let tables = plan.nodes.iter().enumerate().filter_map(|(node, n)| {
            let store = n.store.as_ref().filter(|_| n.shape == Kind::Table && is_read(node))?;
            let (source, count) = (store.source.as_deref()?, partitions.get(n.subtopology)?);
            let time = super::placement::source(plan, n.inputs[0].node).time.as_deref();
            let mut layout = format!("{source} {count} {} {}", n.schema, time.unwrap_or_default());
            layout.extend(manifest.source_tables.get(source).map(|n| format!(" g{n}")));
            let name = format!("{NAME_PREFIX}{}", short_name(&layout));
            let changelog = EngineOptions::new(application).changelog_topic(&name).into();
            Some(SourceTable { node, store: store.name.clone(), source: source.into(), changelog })
        });
        tables.collect()
    }

    /// Makes an engine write the table's changes to the changelog.
    pub fn attach(&self, plan: &mut Checked, options: &mut EngineOptions) {
        plan.nodes[self.node].store.iter_mut().for_each(|store| store.source = None);
        options.changelogs.insert(self.store.clone(), self.changelog.to_string());
    }

    /// Whether the changelog has the table as of the source's committed offset.
    pub fn is_logged(&self, committed: &CommittedOffsets, partition: i32) -> bool {
        let [source, changelog] = [&self.source, &self.changelog]
            .map(|topic| committed.get(&TopicPartition::new(topic.clone(), partition)));
        let version = changelog.filter(|o| checkpoint(o).get(RECREATED).is_none());
        let version = version.and_then(version_of);
        // The changelog's commit is the later one if the source did not exist at that time.
        source.is_none_or(|source| version_of(source).is_some_and(|v| version >= Some(v)))
    }
}
