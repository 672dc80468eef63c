//! Finds and repairs stale rows in updating sinks under at-least-once processing.
//!
//! A record that no commit covers can stay the last of its key in two ways. Its process crashes,
//! and in the replay the row's insertion and deletion cancel out. Or its process is paused, and
//! writes after its successor, since brokers fence only transactions.
//!
//! Tasks and applications share sink partitions, so each record has a header with its task and the
//! commit that will cover it. The task's owner reads what others have appended, and writes the
//! current row again for each key that ends with an uncovered record of that task.
//!
//! The owner reads after its replay, every two seconds and in `catch_up`. An open transaction in
//! the sink postpones the repair, and `catch_up` waits for it. Processes that share sink partitions
//! read each other's output. Exactly-once avoids that. A row that is not in the state, such as an
//! evicted window or one under another key than its table's, is looked up by reading its sink
//! partition. A repaired row lacks its other headers.

use super::ranges::{Connection, OffsetRanges, partition_of};
use super::table_sinks::{evicts_rows, keeps_key, updating_sinks};
use super::topics::TopicIds;
use super::writer::{COMMIT_HEADER, RecordWriter};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_base::btree::CollectBTree;
use wellhead_client::{ProducerRecord, RecordRef, TopicPartition};
use wellhead_streams_engine::engine::{Engine, short_name};
use wellhead_streams_engine::state::Store;
use wellhead_streams_plan::Checked;

/// How far the sinks are free of one partition number's stale rows.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditPosition {
    /// By topic and partition.
    offsets: BTreeMap<String, BTreeMap<i32, i64>>,
    topic_ids: TopicIds,
    /// The last commit of each epoch that may have written beyond those offsets.
    pub commits: BTreeMap<i64, i64>,
}

impl AuditPosition {
    fn at(ends: &BTreeMap<TopicPartition, i64>, ids: &TopicIds) -> AuditPosition {
        let mut position = AuditPosition::default();
        for (tp, end) in ends {
            position.offsets.entry(tp.topic.to_string()).or_default().insert(tp.partition, *end);
        }
        position.topic_ids = ids.clone();
        position.topic_ids.retain(|topic, _| position.offsets.contains_key(topic));
        position
    }

    fn offset(&self, tp: &TopicPartition) -> i64 {
        self.offsets.get(&*tp.topic).and_then(|all| all.get(&tp.partition)).copied().unwrap_or(0)
    }
}

/// The audit of the assigned tasks.
#[derive(Default)]
pub struct SinkAudit {
    /// By sink topic: the first part of the header, with its dot.
    writers: BTreeMap<String, String>,
    epoch: i64,
    /// By partition number.
    pub positions: BTreeMap<i32, AuditPosition>,
}

/// The uncovered record with which a key ends.
#[derive(Clone, Copy)]
struct StaleRow {
    task: i32,
    time: i64,
    offset: i64,
}

type StaleRows = BTreeMap<TopicPartition, BTreeMap<Option<Vec<u8>>, StaleRow>>;

pub fn commit_tag<'a>(record: &RecordRef<'a>) -> Option<&'a [u8]> {
    let (_, tag) = record.headers().filter(|(name, _)| *name == COMMIT_HEADER).last()?;
    tag.filter(|tag| !tag.is_empty())
}

/// Identifies an application in each of its updating sinks. It depends on the topic, because other
/// processors copy headers from their input to their output, and on its id, because a restored or
/// mirrored topic has committed records at new offsets.
pub fn writer_ids(plan: &Checked, application: &str, ids: &TopicIds) -> BTreeMap<String, String> {
    let id = |topic: &str| {
        let topic_id = ids.get(topic).map_or("", String::as_str);
        format!("{}.", short_name(&format!("{application} {topic} {topic_id}")))
    };
    updating_sinks(plan).map(|(_, sink)| (sink.topic.clone(), id(&sink.topic))).collect_btree()
}

impl SinkAudit {
    /// A sink that is new to a position is audited from its end, and a recreated one from 0.
    pub fn new(
        writers: BTreeMap<String, String>,
        epoch: i64,
        mut positions: BTreeMap<i32, AuditPosition>,
        ends: &BTreeMap<TopicPartition, i64>,
        ids: &TopicIds,
    ) -> SinkAudit {
        let now = AuditPosition::at(ends, ids);
        for position in positions.values_mut() {
            for (topic, ends) in &now.offsets {
                let offsets = position.offsets.entry(topic.clone()).or_insert_with(|| ends.clone());
                if position.topic_ids.get(topic).is_some_and(|id| ids.get(topic) != Some(id)) {
                    offsets.clear();
                }
            }
            position.topic_ids.clone_from(&now.topic_ids);
        }
        SinkAudit { writers, epoch, positions }
    }

    /// Audits up to `ends`, which must follow all of the engine's output. Returns the number of
    /// repaired rows. Unless it `waits`, an open transaction in a sink postpones it.
    pub fn run(
        &mut self,
        connection: Connection<'_>,
        engine: &mut Engine,
        writer: &mut RecordWriter,
        ends: &BTreeMap<TopicPartition, i64>,
        ids: &TopicIds,
        waits: bool,
    ) -> Result<usize> {
        let mut ranges = OffsetRanges::new();
        for (tp, &end) in ends {
            let from = self.positions.values().map(|p| p.offset(tp)).fold(end, i64::min);
            if end - from > writer.take_output_count(tp) {
                ranges.insert(tp.clone(), from..end);
            }
        }
        if !waits {
            let stable = connection.extents(ranges.keys().cloned())?;
            if stable.iter().any(|(tp, extent)| extent.end < ends[tp]) {
                return Ok(0);
            }
        }

        let mut stale = StaleRows::new();
        connection.read(ranges, |set| {
            let tp = partition_of(set);
            let rows = stale.entry(tp.clone()).or_default();
            for record in set.iter() {
                let key = || record.key.map(<[u8]>::to_vec);
                if let Some(task) = self.uncovered_task(&tp, &record) {
                    rows.insert(
                        key(),
                        StaleRow { task, time: record.timestamp, offset: record.offset },
                    );
                } else if !rows.is_empty() {
                    rows.remove(&key());
                }
            }
            Ok(())
        })?;

        stale.retain(|_, rows| !rows.is_empty());
        let count = stale.values().map(BTreeMap::len).sum();
        let unlisted = repair_from_state(engine, writer, &mut stale)?;
        stale.retain(|_, rows| !rows.is_empty());
        self.repair_from_sink(connection, engine, writer, &stale, &unlisted)?;
        let position = AuditPosition::at(ends, ids);
        self.positions.values_mut().for_each(|p| p.clone_from(&position));
        Ok(count)
    }

    /// The task of a record, if it is assigned here and an earlier owner did not commit the record.
    fn uncovered_task(&self, tp: &TopicPartition, record: &RecordRef<'_>) -> Option<i32> {
        let rest = commit_tag(record)?.strip_prefix(self.writers.get(&*tp.topic)?.as_bytes())?;
        let (task, sequence) = str::from_utf8(rest).ok()?.split_once('.')?;
        let (task, sequence): (i32, i64) = (task.parse().ok()?, sequence.parse().ok()?);
        let position = self.positions.get(&task).filter(|_| sequence < self.epoch)?;
        let epoch = position.commits.range(..=sequence).next_back();
        let is_covered = epoch.is_some_and(|(_, last)| sequence <= *last);
        (!is_covered && record.offset >= position.offset(tp)).then_some(task)
    }

    /// A row that is not in the state was deleted, never existed, or has expired there like a
    /// closed window. The key's last covered record tells which, unless compaction has removed it.
    fn repair_from_sink(
        &self,
        connection: Connection<'_>,
        engine: &Engine,
        writer: &mut RecordWriter,
        stale: &StaleRows,
        unlisted: &BTreeSet<String>,
    ) -> Result<()> {
        for (tp, rows) in stale {
            let mut covered = BTreeMap::new();
            connection.read(connection.log_extents([tp.clone()])?, |set| {
                for record in set.iter().filter(|r| self.uncovered_task(tp, r).is_none()) {
                    let key = record.key.map(<[u8]>::to_vec);
                    if rows.contains_key(&key) {
                        covered.insert(key, (record.value.map(<[u8]>::to_vec), record.timestamp));
                    }
                }
                Ok(())
            })?;
            let in_doubt = unlisted.contains(&*tp.topic) && covered.len() < rows.len();
            let compacted_end = if in_doubt { compacted_end(connection, engine, tp)? } else { 0 };
            for (key, row) in rows {
                if row.offset < compacted_end && !covered.contains_key(key) {
                    tracing::warn!(
                        "{tp} keeps the uncommitted record at offset {}, because compaction may \
                         have removed its key's committed value. Exactly-once avoids that",
                        row.offset
                    );
                    continue;
                }
                let (value, time) = covered.remove(key).unwrap_or((None, row.time));
                rewrite(writer, tp, StaleRow { time, ..*row }, key.as_deref(), value.as_deref())?;
            }
        }
        Ok(())
    }
}

/// An offset from which no record has replaced an earlier one. The cleaner works in offset order,
/// so it has not passed the second version of any key. It also leaves gaps.
fn compacted_end(connection: Connection<'_>, engine: &Engine, tp: &TopicPartition) -> Result<i64> {
    if !connection.cleanup_policy(&tp.topic)?.compacts {
        return Ok(0);
    }
    let mut keys = engine.scratch_store("of a sink's keys");
    let (mut records, mut has_gaps, mut end) = (0, false, i64::MAX);
    connection.read(connection.log_extents([tp.clone()])?, |set| {
        for record in set.iter() {
            let key = record.key.unwrap_or_default();
            if record.offset > end || keys.get(key)?.is_some() {
                end = end.min(record.offset);
                break;
            }
            (has_gaps, records) = (record.offset > records, records + 1);
            keys.apply(key, Some(&[]))?;
        }
        Ok(())
    })?;
    Ok(if has_gaps { end } else { 0 })
}

/// Rewrites the rows that their tables have, and removes them from `stale`. The sink itself may
/// have lost their committed values to compaction. Returns the topics with rows beyond the state.
fn repair_from_state(
    engine: &mut Engine,
    writer: &mut RecordWriter,
    stale: &mut StaleRows,
) -> Result<BTreeSet<String>> {
    let (plan, mut scans, mut unlisted) = (engine.plan(), BTreeSet::new(), BTreeSet::new());
    for (at, sink) in updating_sinks(plan) {
        let rows = stale.iter().filter(|(tp, _)| *tp.topic == sink.topic);
        if keeps_key(plan, at, sink) {
            let tasks = rows.flat_map(|(_, rows)| rows.values()).map(|row| row.task);
            scans.extend(tasks.map(|task| (at, task, sink.topic.clone())));
        }
        if !keeps_key(plan, at, sink) || evicts_rows(plan, plan.sink_input(at)) {
            unlisted.insert(sink.topic.clone());
        }
    }
    for (node, task, topic) in scans {
        let is_listed = engine.scan_sink(node, task, &mut |batch| {
            for i in 0..batch.len() {
                let (key, time) = (batch.key(i).map(<[u8]>::to_vec), batch.times[i]);
                for (tp, rows) in stale.iter_mut().filter(|(tp, _)| tp.topic == batch.topic) {
                    // See `SinkRules::is_single_row`.
                    let empty = if key.is_none() { rows.remove(&Some(Vec::new())) } else { None };
                    if let Some(row) = rows.remove(&key).or(empty) {
                        let row = StaleRow { task, time, ..row };
                        rewrite(writer, tp, row, batch.key(i), batch.value(i))?;
                    }
                }
            }
            Ok(())
        })?;
        unlisted.extend((!is_listed).then_some(topic));
    }
    Ok(unlisted)
}

fn rewrite(
    writer: &mut RecordWriter,
    tp: &TopicPartition,
    row: StaleRow,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
) -> Result<()> {
    let tag = writer.commit_tag(&tp.topic, row.task);
    writer.send(&ProducerRecord {
        topic: &tp.topic,
        partition: tp.partition,
        key,
        value,
        headers: tag.as_ref().map(|tag| (COMMIT_HEADER, Some(tag.as_bytes()))).as_slice(),
        timestamp_ms: row.time.max(1),
        token: writer.output_token(),
    })
}
