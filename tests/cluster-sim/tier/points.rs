//! Checks the restore points, and the archives that a restore creates, against the history.

use super::archives::{self, parse};
use super::bucket::Objects;
use super::history::{Batch, History, Kind, Partition, Record};
use crate::world::Step;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Deserialize)]
pub struct Point {
    topics: BTreeMap<String, TopicCut>,
}

#[derive(Deserialize)]
struct TopicCut {
    archive: Option<String>,
    partitions: Vec<Cut>,
}

#[derive(Clone, Copy, Default, Deserialize)]
struct Cut {
    end: i64,
    manifest: u64,
}

impl Point {
    /// The newest one, with its cluster's folder.
    pub fn newest(objects: &Objects) -> Step<Option<(&str, Point)>> {
        let mut points =
            objects.iter().rev().filter_map(|(n, o)| Some((n.split_once("/points/")?.0, o)));
        points.next().map(|(folder, object)| Ok((folder, parse(&object.content)?))).transpose()
    }

    /// None unless the partition takes part, and has lost no records since.
    pub fn end_of(&self, partition: &Partition) -> Option<i64> {
        let topic = self.topics.get(&partition.topic_id.to_string())?;
        let cut = topic.partitions.get(partition.name.1 as usize).copied().unwrap_or_default();
        (topic.archive.is_some() && partition.generation == 0).then_some(cut.end)
    }

    pub fn check(&self, history: &History) -> Step {
        let ends = history.partitions.values().filter_map(|p| Some((p, self.end_of(p)?)));
        check_transactions(ends).map_err(|e| format!("R-POINT {e}"))
    }

    /// Its manifests, and all that they list, must exist.
    pub fn check_pins(&self, folder: &str, objects: &Objects, history: &History) -> Step {
        for partition in history.partitions.values().filter(|p| self.end_of(p).is_some()) {
            let (topic, index) = (&self.topics[&partition.topic_id.to_string()], partition.name.1);
            for (archive, cut) in topic.archive.iter().zip(topic.partitions.get(index as usize)) {
                let read =
                    archives::read(objects, &format!("{folder}/{archive}/{index}"), cut.manifest);
                read.map_err(|e| format!("R-PINNED {}: {e}", partition.name))?;
            }
        }
        Ok(())
    }
}

/// Each transaction must be committed below these ends in all of its partitions, or in none.
pub fn check_transactions<'a>(ends: impl Iterator<Item = (&'a Partition, i64)>) -> Step {
    // Each transaction has its own producer epoch.
    let mut seen = BTreeMap::new();
    for (partition, end) in ends {
        let is_data = |batch: &Batch| matches!(batch.kind, Kind::Open | Kind::Committed);
        for (index, batch) in partition.batches.iter().enumerate().filter(|(_, b)| is_data(b)) {
            let own = (is_visible(partition, index, end), partition.name);
            let first = *seen.entry((batch.producer_id, batch.producer_epoch)).or_insert(own);
            if first.0 != own.0 {
                return Err(format!(
                    "a transaction is split: {first:?}, but {own:?} for {batch:?}"
                ));
            }
        }
    }
    Ok(())
}

/// A restored partition must have the committed records of its offsets. With `may_lack_keys`, a
/// compacted one may lack those that were replaced later.
pub fn check_records(
    partition: &Partition,
    offsets: Range<i64>,
    restored: Vec<Record>,
    may_lack_keys: bool,
) -> Step {
    let batches = partition.batches.iter().enumerate();
    let visible = batches.filter(|(index, _)| is_visible(partition, *index, offsets.end));
    let records = visible.flat_map(|(_, batch)| batch.records.iter().copied());
    let expected: Vec<Record> = records.filter(|record| offsets.contains(&record.offset)).collect();

    if !partition.policy.is_compacted {
        return if restored == expected {
            Ok(())
        } else {
            Err(format!("{restored:?}, not {expected:?}"))
        };
    }
    if let Some(record) = restored.iter().find(|record| !expected.contains(record)) {
        return Err(format!("{record:?}, which is not committed"));
    }
    let table = |records: Vec<Record>| {
        let mut last: BTreeMap<u8, Record> = records.into_iter().map(|r| (r.key, r)).collect();
        last.retain(|_, record| !record.is_tombstone && record.offset >= partition.deletable);
        last
    };
    match (table(restored), table(expected)) {
        (restored, expected) if restored == expected || may_lack_keys => Ok(()),
        (restored, expected) => Err(format!("the table {restored:?}, not {expected:?}")),
    }
}

/// Where a restore may end at the earliest: at the first transaction after the point.
pub fn end_min(partition: &Partition, cut: i64, uploaded: i64) -> i64 {
    let later = partition.within(cut..uploaded.max(cut)).iter().find(|b| b.kind != Kind::Plain);
    later.map_or(uploaded, |batch| batch.offsets.start).max(cut)
}

/// Whether a `read_committed` consumer gets this batch of a log that ends at `end`.
fn is_visible(partition: &Partition, index: usize, end: i64) -> bool {
    let (batch, later) = (&partition.batches[index], &partition.batches[index..]);
    let is_marker =
        |b: &&Batch| b.producer_id == batch.producer_id && matches!(b.kind, Kind::Marker { .. });
    match batch.kind {
        Kind::Plain => batch.offsets.end <= end,
        Kind::Committed => {
            later.iter().find(is_marker).is_some_and(|marker| marker.offsets.end <= end)
        }
        _ => false,
    }
}
