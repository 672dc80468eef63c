//! Tracks whether the stream-table joins of SQL would give the same rows in a replay.

use super::lookups::Lookup;
use super::timing::stream_join;
use super::{Engine, TaskId};
use crate::chunk::Chunk;
use crate::plan::{Checked, Kind, Rules};
use std::collections::{BTreeMap, BTreeSet};

/// Each text with the number of records that it concerns, if it has one.
pub(crate) type Warnings = BTreeMap<String, Option<i64>>;

/// How many records a range of a table's partition had when it was first read. Offsets alone cannot
/// tell compaction from transaction markers.
#[derive(Clone, Copy, Default)]
pub(crate) struct ReadRecords {
    pub start: i64,
    pub end: i64,
    pub count: i64,
}

/// The table sources whose earlier versions a lookup or a temporal join of SQL needs.
pub(crate) fn joined_tables(plan: &Checked) -> BTreeSet<usize> {
    let joins = (0..plan.nodes.len()).filter(|at| {
        stream_join(plan, *at) == Some(Kind::Table) && plan.rules(*at) == Rules::Standard
    });
    let above = plan.ancestors(joins.map(|join| plan.nodes[join].inputs[1].node));
    let sources = plan.sources().map(|(at, _)| at);
    sources.filter(|at| above.contains(at) && plan.nodes[*at].shape == Kind::Table).collect()
}

impl Engine {
    pub(super) fn audited_lookups(&self, table: usize) -> impl Iterator<Item = &Lookup> {
        self.shared.lookups.iter().filter(move |l| l.is_sql && l.tables.contains(&table))
    }

    /// Counts the records of a joined table, except those that are read a second time.
    pub(super) fn audit_table_records(
        &mut self,
        id: TaskId,
        source: usize,
        rows: &Chunk,
        offsets: &[i64],
    ) {
        let task = self.tasks.get_mut(&id).filter(|_| self.sources[&source].is_joined_table);
        let Some(partition) = task.and_then(|task| task.sources.get_mut(&source)) else { return };
        let (end, read) = (partition.read.end, &mut partition.read);
        let known = |offsets: &[i64]| offsets.partition_point(|offset| *offset < end);
        read.count += (offsets.len() - known(offsets)) as i64;
        read.end = offsets.last().map_or(end, |last| end.max(last + 1));
        let has_offset_gaps = read.count < read.end - read.start;
        let first = rows.origin.as_ref().map_or(0, |origin| known(&origin.offsets));
        let rows = rows.slice(first, rows.len() - first);
        for lookup in self.audited_lookups(source) {
            let mut lookahead = lookup.lookahead.lock();
            lookahead.audit.has_offset_gaps |= has_offset_gaps;
            lookahead.audit_versions(&rows, lookup.previews(source));
        }
    }

    /// About the lookups that depend on timing, although their statements do not say so.
    pub(crate) fn lookup_warnings(&self) -> Warnings {
        let (plan, mut warnings) = (&self.shared.plan, Warnings::new());
        for lookup in self.shared.lookups.iter().filter(|l| l.is_sql && !plan.is_proctime(l.join)) {
            let lookahead = lookup.lookahead.lock();
            let summary = lookahead.audit.summary;
            let mut warn = |cause: &str, count| {
                let topic = lookup.tables.first().and_then(|at| self.topic_by_node.get(at));
                let text = format!(
                    "the lookup in {} may give other rows in another run, because {cause}. Use a \
                     regular join, or accept that with FOR SYSTEM_TIME AS OF PROCTIME()",
                    topic.map_or("a derived table", String::as_str)
                );
                warnings.insert(text, count);
            };
            if summary.reordered > 0 {
                let cause = "records came out of timestamp order, or before the table's first";
                warn(cause, Some(summary.reordered));
            }
            if summary.compacted > 0 {
                warn("compaction may have removed the matches of rows", Some(summary.compacted));
            }
            if (lookup.reads_aggregate || lookahead.inputs.has_gaps) && summary.has_passed(0) {
                warn("it sees the intermediate values of an aggregate", None);
            } else if summary.backdated > 0 {
                warn("rows are older than the table's first record", Some(summary.backdated));
            }
        }
        warnings
    }
}
