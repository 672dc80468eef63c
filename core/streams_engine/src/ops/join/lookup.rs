//! Stream-table and stream-global-table joins (Kafka Streams' `KStreamKTableJoin`).
//!
//! The operator is stateless: the task or the engine owns the table. Only stream rows produce
//! results, which keep their timestamps. As in Kafka Streams, a row without a value is skipped, and
//! one without a key is emitted only by a left join.

use super::audit::{LATEST, Outcome, Probe, bucket_of};
use super::lookahead::{Lookahead, SharedLookahead, Version};
use super::misses::RecentMisses;
use super::sides::{self, NullableRows};
use crate::chunk::{Chunk, Op};
use crate::expr::Bound;
use crate::ops::{Cx, NO_VALUE, Operator, SkippedRows, TableCodec};
use crate::plan::{CheckedNode, How, Join, Rules};
use crate::types::Schema;
use arrow_array::ArrayRef;
use std::sync::Arc;
use wellhead_base::Result;

pub struct LookupJoin {
    schema: Arc<Schema>,
    how: How,
    rules: Rules,
    on: Option<Vec<Bound>>,
    right: TableCodec,
    table: usize,
    global: bool,
    lookahead: Option<SharedLookahead>,
    misses: RecentMisses,
}

impl LookupJoin {
    pub fn new(
        node: &CheckedNode,
        left: &CheckedNode,
        right: &CheckedNode,
        j: &Join,
        global: bool,
        rules: Rules,
    ) -> Result<LookupJoin> {
        let on = j.on.as_ref().filter(|_| global);
        let on = on
            .map(|on| on.iter().map(|e| Bound::new(e, &left.schema)).collect::<Result<Vec<_>>>())
            .transpose()?;
        Ok(LookupJoin {
            schema: node.schema.clone(),
            how: j.how,
            rules,
            on,
            right: TableCodec::new(&right.schema),
            table: node.inputs[1].node,
            global,
            lookahead: None,
            misses: RecentMisses::default(),
        })
    }

    /// The lookahead, if it has an audit.
    fn audited(&self) -> Option<&SharedLookahead> {
        self.lookahead.as_ref().filter(|_| self.rules == Rules::Standard && !self.global)
    }

    fn audit_changes(&self, changes: &Chunk) {
        let Some(lookahead) = self.audited() else { return };
        let audit = &mut lookahead.lock().audit;
        audit.summary.add_change_times(&changes.times);
        let mut deleted = (0..changes.len()).filter(|i| changes.op(*i) == Op::Delete).peekable();
        if deleted.peek().is_some() {
            let keys = self.right.keys(changes.key_columns(), changes.len());
            deleted.for_each(|i| audit.add_change(keys.get(i), changes.times[i]));
        }
    }

    fn count_misses(&mut self, changes: &Chunk) {
        let Some(lookahead) = self.lookahead.as_ref().filter(|_| !self.misses.is_empty()) else {
            return;
        };
        let keys = self.right.keys(changes.key_columns(), changes.len());
        let written = (0..changes.len()).filter(|i| changes.op(*i) != Op::Delete);
        let missed: u64 = written.map(|i| self.misses.take(keys.get(i))).sum();
        lookahead.lock().missed_rows += missed;
    }
}

impl Operator for LookupJoin {
    fn set_lookahead(&mut self, lookahead: &SharedLookahead) {
        self.lookahead = Some(lookahead.clone());
    }

    fn process_some(
        &mut self,
        port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let mut used = chunk.len();
        if port == 1 {
            self.audit_changes(&chunk);
            self.count_misses(&chunk);
            return Ok(used);
        }

        let key: Vec<ArrayRef> = match &self.on {
            Some(on) => on.iter().map(|e| e.eval(&chunk)).collect::<Result<_>>()?,
            None => chunk.key_columns().to_vec(),
        };
        let keys = self.right.keys(&key, chunk.len());
        let table =
            if self.global { cx.globals.get(&self.table) } else { cx.tables.get(&self.table) };
        let nullable = key.iter().any(|column| column.null_count() > 0);
        let mut found = NullableRows::default();
        let mut kept: Vec<u32> = Vec::with_capacity(chunk.len());
        let (mut skipped, mut no_value) = (SkippedRows::default(), SkippedRows::default());

        let lookahead = self.lookahead.as_ref().map(|l| l.lock());
        let lookahead = lookahead.filter(|l| self.audited().is_some() || !l.is_empty());
        let times = lookahead.as_ref().map_or_default(|l| l.lookup_times(&chunk));
        let has_gaps = lookahead.as_ref().is_some_and(|l| l.inputs.has_gaps);
        // Without queued versions, tasks run in parallel.
        let lookahead = lookahead.filter(|l| !l.is_empty());
        let mut probes = Vec::with_capacity(times.len());

        for i in 0..chunk.len() {
            if found.bytes() > bytes_max {
                used = i;
                break;
            }
            if chunk.op(i) == Op::Delete {
                no_value.add(i);
                continue;
            }

            let null = nullable && self.rules.never_matches(&key, i);
            let mut buffer = None;
            let stored = sides::lookup(table.filter(|_| !null), keys.get(i), &mut buffer)?;
            let mut version = Version::Applied;
            if let Some(&time) = times.get(i).filter(|_| !null) {
                let outcome = stored.as_ref().map_or(Outcome::Missing, |e| Outcome::Stored(e.time));
                let mut probe = Probe { bucket: bucket_of(keys.get(i)), time, outcome };
                if let Some(lookahead) = &lookahead {
                    version = find_queued(lookahead, keys.get(i), chunk.times[i], &mut probe)?;
                } else if has_gaps && stored.is_none() {
                    probe.time = LATEST;
                }
                probes.push(probe);
            }

            let row = match &version {
                Version::Applied => stored.map(|entry| entry.row),
                Version::Deleted => None,
                Version::Row(row) => Some(&row[..]),
            };
            if row.is_none() && !null && !self.global {
                self.misses.add(keys.get(i));
            }
            if self.how.emits(true, row.is_some()) {
                found.push(row);
                kept.push(i as u32);
            } else if null {
                skipped.add(i);
            }
        }

        drop(lookahead);
        if let Some(lookahead) = self.audited() {
            let audit = &mut lookahead.lock().audit;
            audit.summary.add_lookup_times(&times);
            audit.add_probes(&probes);
        }

        let right = self.right.decode_values(found.iter())?;
        cx.skip(&chunk, no_value, NO_VALUE);
        cx.skip_null_keys(&chunk, skipped);
        let rows = if kept.len() == chunk.len() { chunk } else { chunk.take(&kept)? };
        let mut columns = rows.columns.clone();
        columns.extend(right);
        sides::mark_sides(&self.schema, &mut columns, |i| [true, found.has(i)]);
        cx.emit(rows.replace(self.schema.clone(), columns));
        Ok(used)
    }
}

/// Corrects a probe of the table's store by the queued versions.
fn find_queued(
    lookahead: &Lookahead,
    key: &[u8],
    event_time: i64,
    probe: &mut Probe,
) -> Result<Version> {
    let mut version = lookahead.find(key, probe.time, event_time)?;
    let is_missing = matches!((&version, probe.outcome), (Version::Applied, Outcome::Missing));
    if is_missing && lookahead.inputs.has_gaps {
        (version, probe.time) = (lookahead.find(key, LATEST, event_time)?, LATEST);
    }
    if !matches!(version, Version::Applied) {
        probe.outcome = Outcome::Queued;
    }
    Ok(version)
}
