//! Tracks whether the stream-table joins of SQL would give the same rows in a replay.

use super::EventTime;
use super::joined_table::JoinedTable;
use super::lookups::Lookup;
use crate::chunk::Chunk;
use crate::engine::task_set::TaskSet;
use crate::engine::{RepartitionMode, TaskId};
use std::collections::BTreeMap;

/// Each text with a figure that may change.
pub type Warnings = BTreeMap<String, Option<String>>;

/// Begins the warning about stream rows that came before their table rows.
pub const MISSED_LOOKUPS: &str = "rows found no match";

impl EventTime {
    pub(super) fn audited_lookups(&self, table: usize) -> impl Iterator<Item = &Lookup> {
        self.shared.lookups.iter().filter(move |l| l.is_sql && l.tables.contains(&table))
    }

    /// Counts the records of a joined table, except those that are read a second time.
    pub fn audit_table_records(
        &mut self,
        tasks: &mut TaskSet,
        id: TaskId,
        source: usize,
        rows: &Chunk,
        offsets: &[i64],
    ) {
        let task = tasks.get_mut(id).filter(|_| self.sources[&source].joined.is_some());
        let Some(partition) = task.and_then(|task| task.time.sources.get_mut(&source)) else {
            return;
        };
        let (end, read) = (partition.read.end, &mut partition.read);
        let known = |offsets: &[i64]| offsets.partition_point(|offset| *offset < end);
        read.count += (offsets.len() - known(offsets)) as i64;
        read.end = offsets.last().map_or(end, |last| end.max(last + 1));
        let first = rows.origin.as_ref().map_or(0, |origin| known(&origin.offsets));
        let rows = rows.slice(first, rows.len() - first);
        for lookup in self.audited_lookups(source) {
            lookup.lookahead.lock().audit_versions(&rows, lookup.previews(source));
        }
    }

    /// Notes the event times and the offsets of a batch. Call it before `audit_table_records`.
    pub(super) fn audit_backlog(
        &mut self,
        tasks: &TaskSet,
        id: TaskId,
        node: usize,
        times: &[i64],
        offsets: &[i64],
    ) {
        let Some(partition) = tasks.get(id).and_then(|t| t.time.sources.get(&node)) else {
            return;
        };
        if offsets.first() >= partition.backlog_end.as_ref()
            || self.sources.values().all(|source| source.joined.is_none())
        {
            return;
        }
        let source = self.sources.get_mut(&node).expect("the node is a source");
        source.backlog_min_time = times.iter().copied().chain(source.backlog_min_time).min();
        if let Some((table, next)) = source.joined.as_mut().zip(partition.unread_backlog()) {
            let new = &offsets[offsets.partition_point(|offset| *offset < next)..];
            if table.compacted_until.is_some() || new.last() >= Some(&(next + new.len() as i64)) {
                table.compacted_until = times.iter().copied().chain(table.compacted_until).max();
            }
        }
    }

    /// A backlog that ends without a record may have had a tombstone of any time there.
    pub(super) fn audit_skipped_offsets(
        &mut self,
        tasks: &TaskSet,
        topic: &str,
        partition: i32,
        position: i64,
    ) {
        let Some(&node) = self.shared.node_by_topic.get(topic) else { return };
        let task = tasks.get(self.shared.task_of(node, partition));
        let next = task.and_then(|task| task.time.sources.get(&node)?.unread_backlog());
        let Some((source, next)) = self.sources.get_mut(&node).zip(next) else { return };
        let markers = i64::from(source.is_derived());
        if let Some(table) = source.joined.as_mut().filter(|_| position > next + markers) {
            table.compacted_until = Some(i64::MAX);
        }
    }

    /// See `JoinedTable::lacks_versions`.
    pub(super) fn lacks_versions(&self, table: &JoinedTable) -> bool {
        let mut times =
            table.streams.iter().filter_map(|at| self.sources.get(at)?.backlog_min_time);
        table.lacks_versions || times.any(|time| Some(time) < table.compacted_until)
    }

    /// See `JoinedTable::is_unaudited`.
    pub(super) fn is_unaudited(&self, table: usize) -> bool {
        let is_remote = self.repartition_mode != RepartitionMode::Local;
        self.sources[&table].joined.as_ref().is_some_and(|table| table.is_unaudited)
            || is_remote && self.audited_lookups(table).any(|lookup| lookup.repartitions_table)
    }

    /// About the joins that depend on timing, although their statements do not say so.
    pub fn join_warnings(&self) -> Warnings {
        let (plan, mut warnings) = (&self.shared.plan, self.missed_lookups());
        for lookup in self.shared.lookups.iter().filter(|l| l.is_sql && !plan.is_proctime(l.join)) {
            let summary = lookup.lookahead.lock().audit.summary;
            let cause = if summary.reordered > 0 {
                "records came out of timestamp order, or before the table's first"
            } else if summary.is_interleaved() {
                "rows are no newer than the table's last change"
            } else if lookup.tables.iter().any(|table| self.is_unaudited(*table)) {
                "several processes or an earlier release have run it"
            } else {
                continue;
            };
            let text = format!(
                "the lookup in {} may give other rows in another run, because {cause}. Use a \
                 temporal or regular join, or accept that with FOR SYSTEM_TIME AS OF PROCTIME()",
                self.table_name(lookup)
            );
            let records = summary.reordered;
            warnings.insert(text, (records > 0).then(|| format!("records: {records}")));
        }
        for (at, source) in &self.sources {
            if source.joined.as_ref().is_some_and(|table| self.lacks_versions(table)) {
                let text = format!(
                    "compaction may have removed versions of {} that a backlog had to join. Keep \
                     them with min.compaction.lag.ms, or use a regular join",
                    self.shared.topic_by_node[at]
                );
                warnings.insert(text, None);
            }
        }
        warnings
    }

    fn missed_lookups(&self) -> Warnings {
        let implicit = self.shared.lookups.iter().filter(|l| !self.shared.plan.is_proctime(l.join));
        let missed = implicit.map(|lookup| (lookup, lookup.lookahead.lock().missed_rows));
        let warnings = missed.filter(|(_, rows)| *rows > 0).map(|(lookup, rows)| {
            let text = format!(
                "{MISSED_LOOKUPS} in {}, because they are older than their table rows. Write the \
                 table first, or use a regular join",
                self.table_name(lookup)
            );
            (text, Some(format!("rows: {rows}")))
        });
        warnings.collect()
    }

    fn table_name(&self, lookup: &Lookup) -> &str {
        let topic = lookup.tables.first().and_then(|at| self.shared.topic_by_node.get(at));
        topic.map_or("a derived table", String::as_str)
    }
}
