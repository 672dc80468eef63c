//! The tables that merge several partitions of their source: global ones, and repartitioned
//! ones. Their `KeyVersions` are empty after a restart. That matters only to a record that
//! is no newer than the table, so the caller reads the source again when the first one arrives.

use super::event_time::Checkpoint;
use super::event_time::timing::{is_repartition, op};
use super::io::SourceReader;
use super::{Engine, ExecutionPlan, InputBatch};
use crate::chunk::Chunk;
use crate::ops::{AppliedRecords, KeyVersions, SharedKeyVersions, SourcePosition};
use crate::plan::{Kind, NodeKind, NodeOp, Rules};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::Result;

/// Offset metadata is limited. The committed source offsets bound those of further partitions.
const COMMITTED_PARTITIONS_MAX: usize = 64;

pub(super) struct MergedTable {
    source: usize,
    /// Its repartition, or its source if it is global.
    input: usize,
    materialized: usize,
    /// By task. A global table has one.
    versions: Vec<SharedKeyVersions>,
}

impl MergedTable {
    pub fn all(shared: &ExecutionPlan) -> Vec<MergedTable> {
        (0..shared.plan.nodes.len()).filter_map(|at| MergedTable::new(shared, at)).collect()
    }

    fn new(shared: &ExecutionPlan, materialized: usize) -> Option<MergedTable> {
        let (plan, node) = (&shared.plan, &shared.plan.nodes[materialized]);
        let input = node.inputs.first().filter(|_| node.kind == NodeKind::Materialize)?.node;
        let (source, tasks) = if node.shape == Kind::Global {
            (input, 1)
        } else if is_repartition(plan, input) {
            (plan.nodes[input].inputs[0].node, shared.partitions[node.subtopology])
        } else {
            return None;
        };
        let NodeOp::Source(spec) = op(plan, source)? else { return None };
        let partitions = *shared.source_partitions.get(&spec.topic)?;
        let new =
            |_| Arc::new(Mutex::new(KeyVersions::new(shared.new_store(&spec.topic), partitions)));
        (partitions > 1 && plan.nodes[source].shape != Kind::Stream).then(|| MergedTable {
            source,
            input,
            materialized,
            versions: (0..tasks).map(new).collect(),
        })
    }
}

impl ExecutionPlan {
    /// `node` materializes the table, or is its input.
    pub(super) fn key_versions(&self, node: usize, partition: i32) -> Option<SharedKeyVersions> {
        let table =
            self.merged_tables.iter().find(|t| [t.input, t.materialized].contains(&node))?;
        table.versions.get(partition as usize).cloned()
    }

    /// The values for `Checkpoint::applied_records`.
    pub(super) fn applied_records(&self, input: usize, partition: i32) -> Option<Vec<i64>> {
        let applied = self.key_versions(input, partition)?.lock().applied.clone();
        let offsets = applied.end_offsets.into_iter().take(COMMITTED_PARTITIONS_MAX);
        Some([applied.max_timestamp_ms].into_iter().chain(offsets).collect())
    }
}

/// The merged tables whose queued rows need versions that are not loaded.
#[derive(Default)]
pub(super) struct TablesToLoad {
    topics: BTreeSet<String>,
}

impl TablesToLoad {
    /// Notes whether the rows of a source or a repartition need versions that are not loaded.
    pub fn check(&mut self, shared: &ExecutionPlan, node: usize, rows: &Chunk) {
        let mut tables = shared.merged_tables.iter();
        let Some(table) = tables.find(|t| [t.source, t.input].contains(&node)) else { return };
        let bound = |v: &SharedKeyVersions| Some(v.lock().unloaded.as_ref()?.max_timestamp_ms);
        let Some(bound) = table.versions.iter().filter_map(bound).max() else { return };
        let mut positions = (0..rows.len()).filter_map(|i| SourcePosition::of(rows, i));
        if positions.any(|position| position.version.timestamp_ms <= bound) {
            self.topics.insert(shared.topic_by_node[&table.source].clone());
        }
    }

    pub fn clear(&mut self, shared: &ExecutionPlan) {
        let repartitioned = shared.merged_tables.iter().filter(|t| t.input != t.source);
        repartitioned.flat_map(|table| &table.versions).for_each(|v| v.lock().clear());
        self.topics.clear();
    }

    fn load(&mut self, shared: &ExecutionPlan, topic: &str, read: &ReadTopic<'_>) -> Result<()> {
        let node = shared.node_of(topic)?;
        let table = shared.merged_tables.iter().find(|table| table.source == node);
        let (Some(table), Some(NodeOp::Source(source))) = (table, op(&shared.plan, node)) else {
            unreachable!("{topic} is a merged table")
        };
        let (_limits, mut max_timestamp_ms) = (shared.apply_limits(), -1);
        let mut reader = SourceReader::new(source, &shared.plan.nodes[node].schema)?
            .with_dates(shared.plan.date_columns(node));
        reader.skips_keyless =
            !source.is_single_row() && shared.plan.rules(node) == Rules::Standard;
        reader.policy = shared.rejections.policy.clone();
        read(&mut |partition, input| {
            max_timestamp_ms = input.times.iter().copied().fold(max_timestamp_ms, i64::max);
            let rows = reader.read(topic, partition, input)?.rows;
            let rows = SourcePosition::attach(rows, input.offsets, input.times);
            let mut parts = shared.repartitions[&table.input].split(&rows)?.into_iter();
            parts.try_for_each(|(task, rows)| table.versions[task as usize].lock().load(&rows))
        })?;
        for mut versions in table.versions.iter().map(|versions| versions.lock()) {
            if versions.unloaded.take().is_some_and(|bound| bound.max_timestamp_ms == i64::MAX) {
                versions.applied.max_timestamp_ms = max_timestamp_ms;
            }
        }
        self.topics.remove(topic);
        Ok(())
    }
}

impl Engine {
    /// Gives the rows of a merged table their positions.
    pub(super) fn with_positions(
        &mut self,
        source: usize,
        rows: Chunk,
        of: &InputBatch<'_>,
    ) -> Chunk {
        if self.shared.merged_tables.iter().all(|table| table.source != source) {
            return rows;
        }
        let rows = SourcePosition::attach(rows, of.offsets, of.times);
        self.tables_to_load.check(&self.shared, source, &rows);
        rows
    }

    /// Call it for each input partition of a task that has committed.
    pub fn resume_key_versions(&self, topic: &str, partition: i32, from: &Checkpoint) {
        let node = self.shared.node_by_topic.get(topic);
        let Some(shared) = node.and_then(|at| self.shared.key_versions(*at, partition)) else {
            return;
        };
        let mut versions = shared.lock();
        let bound = |nth: usize| from.applied_records().get(nth).copied().unwrap_or(i64::MAX);
        let end_offsets = (1..=versions.applied.end_offsets.len()).map(bound).collect();
        versions.applied = AppliedRecords { max_timestamp_ms: bound(0), end_offsets };
        versions.unloaded = Some(versions.applied.clone());
    }

    /// A topic that needs `load_key_versions` before the next step.
    pub fn table_to_load(&self) -> Option<String> {
        self.tables_to_load.topics.first().cloned()
    }

    /// `read` passes the records before the committed offsets to its argument.
    pub fn load_key_versions(&mut self, topic: &str, read: &ReadTopic<'_>) -> Result<()> {
        self.tables_to_load.load(&self.shared, topic, read)
    }
}

type OnRecords<'a> = dyn FnMut(i32, &InputBatch<'_>) -> Result<()> + 'a;
type ReadTopic<'a> = dyn Fn(&mut OnRecords<'_>) -> Result<()> + 'a;

#[cfg(test)]
mod tests {
    use crate::TestDriver;
    use crate::test_topologies::{Topology, value};

    #[test]
    fn a_global_table_has_the_latest_row_whichever_partition_is_read_first() {
        let (topology, counts) = (Topology::new("global", 1), [("b".to_owned(), 2)].into());
        let (old, new) = (value(1, "old"), value(1, "new"));
        for (latest, expected) in [(Some(new.as_bytes()), r#""w":"new""#), (None, r#""w":null"#)] {
            let mut driver =
                TestDriver::with_partitions(&topology.plan, topology.functions(), &counts).unwrap();
            driver.pipe_batch("b", 0, &[(Some(b"k1"), latest, 2)]).unwrap();
            driver.pipe_batch("b", 1, &[(Some(b"k1"), Some(old.as_bytes()), 1)]).unwrap();
            driver.pipe("a", Some(b"k"), Some(old.as_bytes()), 3).unwrap();
            let joined = String::from_utf8(driver.read("out").unwrap().value.unwrap()).unwrap();
            assert!(joined.contains(expected), "{joined}");
        }
    }
}
