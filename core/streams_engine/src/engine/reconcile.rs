//! Compares whole tables with their source and sink topics, for recovery.

use super::io::SinkWriter;
use super::{Engine, InputBatch, OutputBatch, Outputs, TaskId};
use crate::chunk::{Chunk, Op, Origin};
use crate::keys::Keys;
use crate::ops::TableCodec;
use crate::plan::{NodeKind, NodeOp};
use crate::state::Store;
use crate::state::sorted::SortedStore;
use arrow_array::BooleanArray;
use std::sync::Arc;
use wellhead_base::Result;

/// Each page scans all keys that are in memory, so pages are large unless there is a budget.
const PAGE_ROWS: usize = 1 << 18;
const BUDGET_PAGE_ROWS: usize = 1024;

impl Engine {
    /// Adds the keys of a source table's records to `keys`.
    pub fn collect_keys(
        &mut self,
        id: TaskId,
        topic: &str,
        input: &InputBatch<'_>,
        keys: &mut SortedStore,
    ) -> Result<()> {
        let node = self.shared.node_of(topic)?;
        let rows = self.tasks.assigned(id)?.decode(node, topic, input, None)?.rows;
        let encoded = TableCodec::new(&rows.schema).keys(rows.key_columns(), rows.len());
        encoded.iter().try_for_each(|key| keys.apply(key, Some(&[])))
    }

    /// Queues a deletion, as if read at `offset`, for each row of a source table not in `keys`.
    /// Those with a time up to `expired_ms` stay, and their number is returned.
    pub fn delete_other_keys(
        &mut self,
        id: TaskId,
        topic: &str,
        keys: &SortedStore,
        offset: i64,
        expired_ms: i64,
        now_ms: i64,
    ) -> Result<usize> {
        let mut kept = 0;
        let node = self.shared.node_of(topic)?;
        let (table, _) = self.shared.readers[node][0][0];
        self.each_page(id, table, &mut |engine, rows| {
            let encoded = TableCodec::new(&rows.schema).keys(rows.key_columns(), rows.len());
            let missing = encoded.iter().map(|key| Ok(Some(keys.get(key)?.is_none())));
            let rows = rows.filter(&missing.collect::<Result<BooleanArray>>()?)?;
            let is_deleted: BooleanArray =
                rows.times.iter().map(|t| Some(*t > expired_ms)).collect();
            kept += is_deleted.false_count();
            let rows = rows.filter(&is_deleted)?;
            if rows.is_empty() {
                return Ok(());
            }
            let (ops, offsets) = (vec![Op::Delete; rows.len()], vec![offset; rows.len()].into());
            let mut batch =
                engine.tasks.assigned(id)?.decode(node, topic, &InputBatch::default(), None)?;
            batch.rows = rows.with_ops(Some(ops.into()));
            batch.rows.origin =
                Some(Arc::new(Origin { topic: topic.into(), partition: id.partition, offsets }));
            engine
                .feed_decoded(topic, id.partition, batch, &InputBatch::default(), now_ms)
                .map(drop)
        })?;
        Ok(kept)
    }

    /// Encodes the rows that a sink's table has in one task. False: they cannot be listed.
    pub fn scan_sink(
        &mut self,
        node: usize,
        partition: i32,
        each: &mut dyn FnMut(&OutputBatch) -> Result<()>,
    ) -> Result<bool> {
        let shared = self.shared.clone();
        let table = shared.plan.sink_input(node);
        if shared.plan.reads_record_metadata(table) {
            return Ok(false);
        }
        let n = &shared.plan.nodes[node];
        let NodeKind::Plan(NodeOp::Sink(sink)) = &n.kind else { unreachable!("not a sink") };
        let (mut writer, mut outputs) =
            (SinkWriter::new(sink, &shared.plan, node, partition)?, Outputs::default());
        self.each_page(shared.task_of(node, partition), table, &mut |_, rows| {
            writer.write(rows, &mut outputs)?;
            outputs.pop().map_or(Ok(()), |batch| each(&batch))
        })
    }

    /// Returns false if the task is not open or the table is not queryable.
    pub(super) fn each_page(
        &mut self,
        id: TaskId,
        table: usize,
        each: &mut dyn FnMut(&mut Engine, &Chunk) -> Result<()>,
    ) -> Result<bool> {
        let shared = self.shared.clone();
        let limit = if shared.budget.is_some() { BUDGET_PAGE_ROWS } else { PAGE_ROWS };
        let mut page = Keys::all().limit(limit).bind(&shared.plan.nodes[table].schema)?;
        while let Some(task) = self.tasks.get_mut(id)
            && let Some(rows) = task.find(&shared, self.globals.tables(), table, &page)?
        {
            each(self, &rows)?;
            if rows.len() < limit {
                return self.check_state().map(|()| true);
            }
            page.skip_page(&rows);
        }
        self.check_state().map(|()| false)
    }
}
