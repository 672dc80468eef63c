//! Runs a bounded plan that looks up keys or reads past tables. It needs only an admin client.

use super::keys::KeySet;
use super::reader::{Selection, SelectionReader, list_offsets, partition_ranges, partitions};
use crate::chunk::Chunk;
use crate::expr::col;
use crate::run::query::{ResultBuilder, Results, engine, with_output};
use crate::run::record_filter::{RecordFilters, source_condition};
use crate::run::settings::Settings;
use crate::run::{DroppedRecords, placement};
use crate::types::Schema;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::bounded_read::await_open_transactions;
use wellhead_client::{Admin, TopicPartition};
use wellhead_expr::limits::LimitScope;
use wellhead_streams_engine::engine::Engine;
use wellhead_streams_engine::engine::drive::{self, Step};
use wellhead_streams_plan::{Kind, NodeId, PastTable, Plan, Source};

/// What a plan reads, by the topics' names in it.
pub struct SourceSelections(BTreeMap<String, (Source, Selection)>);

impl SourceSelections {
    pub fn of(plan: &Plan, past: &[PastTable]) -> Result<SourceSelections> {
        let (plan, mut all) = (plan.check()?, BTreeMap::new());
        for (at, source) in plan.sources() {
            let past = past.iter().find(|table| table.alias == source.topic);
            let condition = source.key.first().zip(source_condition(&plan, at, source));
            let keys = condition.and_then(|(key, e)| KeySet::of(source, &col(&key.name), &e));
            let selection = Selection { keys, as_of_ms: past.map(|table| table.time_ms) };
            let declared = past.map_or(source, |table| &table.source);
            all.insert(source.topic.clone(), (declared.clone(), selection));
        }
        Ok(SourceSelections(all))
    }

    /// Otherwise a [`crate::run::Query`] reads the same rows, and prefetches.
    pub fn needs_reader(&self, admin: &Admin, timeout: Duration) -> bool {
        self.0.values().any(|(source, selection)| {
            selection.needs_reader(admin, &TopicPartition::new(&*source.topic, 0), timeout)
        })
    }

    pub fn explain(&self, admin: &Admin, timeout: Duration) -> String {
        self.0.values().map(|(source, s)| s.explain(admin, &source.topic, timeout)).collect()
    }
}

pub struct SelectionQuery {
    schema: Arc<Schema>,
    is_table: bool,
    engine: Engine,
    filters: RecordFilters,
    /// Those that have not ended, with their topics' names in the plan.
    readers: VecDeque<(String, SelectionReader)>,
    results: Arc<Mutex<Results>>,
    budget_bytes: Option<usize>,
    now_ms: i64,
    warnings: Vec<String>,
}

impl SelectionQuery {
    /// Of the `properties`, only `state.max.bytes` applies.
    pub fn open(
        admin: &Admin,
        plan: &Plan,
        node: NodeId,
        sources: SourceSelections,
        properties: &[(String, String)],
        timeout: Duration,
    ) -> Result<SelectionQuery> {
        let (mut readers, mut counts, mut logs) = (VecDeque::new(), BTreeMap::new(), Vec::new());
        for (name, (source, selection)) in sources.0 {
            let all = partitions(admin, &source.topic, timeout)?;
            let ends = |stable| list_offsets(admin, &all, OffsetSpec::Latest, stable, timeout);
            if let Some(warning) = await_open_transactions(&all, &ends, source.strict, timeout)? {
                tracing::warn!("{warning}");
            }
            let ranges = partition_ranges(admin, &source.topic, timeout)?;
            counts.insert(name.clone(), ranges.len() as i32);
            logs.extend(ranges.iter().map(|(tp, log)| (name.clone(), tp.partition, log.clone())));
            let reader = SelectionReader::new(admin, &source, &selection, ranges, timeout)?;
            readers.push_back((name, reader));
        }

        let (checked, kind, schema) = with_output(plan, node)?;
        let is_partitioned = counts.values().any(|count| *count > 1);
        let checked = Arc::new(placement::repartitioned(&checked, |_| is_partitioned));
        let (results, budget_bytes) =
            (Arc::default(), Settings::parse(properties)?.state_max_bytes);
        let mut engine = engine(&checked, &counts, Arc::clone(&results), budget_bytes, None)?;

        let now_ms = SystemClock::default().wall_ms();
        for (name, partition, log) in &logs {
            engine.set_position(name, *partition, log.start);
        }
        engine.probed(now_ms, logs.iter().map(|(name, p, log)| (name.as_str(), *p, log.end)));
        Ok(SelectionQuery {
            schema,
            is_table: kind == Kind::Table,
            engine,
            filters: RecordFilters::new(plan)?,
            readers,
            results,
            budget_bytes,
            now_ms,
            warnings: Vec::new(),
        })
    }

    /// The next rows of a stream, or all of them if `is_whole`. A table is always whole, and sorted
    /// by key. None at the end, or if `keep_waiting` returns false.
    pub fn read(
        &mut self,
        is_whole: bool,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<Option<Chunk>> {
        let _limits = LimitScope::enter(self.budget_bytes.map(|bytes| bytes / 4), None);
        let mut result = ResultBuilder::new(&self.schema, self.is_table);
        while let Some((name, mut reader)) = self.readers.pop_front() {
            if self.feed(&name, &mut reader)? {
                self.readers.push_back((name, reader));
            } else {
                self.warnings.extend(reader.take_warning());
            }
            if self.readers.is_empty() {
                drive::finish(&mut self.engine, &|_| {})?;
            } else {
                drive::step(&mut self.engine, Step::default())?;
            }
            result.add(std::mem::take(&mut *self.results.lock()).chunks)?;
            let is_verified = self.readers.iter().all(|(_, reader)| reader.is_verified());
            if self.readers.is_empty() || is_verified && !is_whole && !self.is_table {
                return result.finish().map(Some);
            } else if !keep_waiting() {
                break;
            }
        }
        Ok(None)
    }

    /// They precede the first row.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    pub fn dropped_records(&self) -> DroppedRecords {
        self.engine.dropped_records()
    }

    /// Returns false at the reader's end.
    fn feed(&mut self, name: &str, reader: &mut SelectionReader) -> Result<bool> {
        let Some((partition, sets, next_offset)) = reader.next_page()? else { return Ok(false) };
        let tp = TopicPartition::new(name, partition);
        for set in sets {
            self.filters.feed(&mut self.engine, &tp, &set, self.now_ms)?;
        }
        self.engine.set_position(name, partition, next_offset);
        Ok(true)
    }
}
