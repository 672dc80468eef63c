//! Compares a result with the contents of its sink topic, and writes the difference.

use crate::run::ranges::{Connection, partitions_of};
use crate::run::sink_audit::commit_tag;
use crate::run::topics;
use crate::run::writer::{COMMIT_HEADER, RecordWriter};
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_client::ProducerRecord;
use wellhead_streams_engine::engine::{Engine, OutputBatch};
use wellhead_streams_engine::state::sorted::SortedStore;
use wellhead_streams_engine::state::{Store, rows};

/// What a comparison may change.
#[derive(Clone, Copy, PartialEq)]
pub enum Changes {
    /// The sink's rows take precedence.
    Insert,
    /// The same for a result from a part of the input. The rows that differ are reported.
    Preserve,
    /// `Upsert` for results from this event time on, and `Insert` for earlier ones.
    UpsertFrom(i64),
    /// The result may lack rows that are right.
    Upsert,
    /// Keys that the result lacks are deleted, if this application wrote them.
    Replace,
}

impl Changes {
    fn may_overwrite_with(self, new: &SinkRow<'_>) -> bool {
        match self {
            Changes::Insert | Changes::Preserve => false,
            Changes::UpsertFrom(time_ms) => new.time >= time_ms,
            Changes::Upsert | Changes::Replace => true,
        }
    }
}

#[derive(Clone, Copy)]
pub struct SinkRow<'a> {
    topic: &'a str,
    key: Option<&'a [u8]>,
    /// -1: the producer chooses by the key.
    partition: i32,
    time: i64,
    pub value: Option<&'a [u8]>,
    /// The value of `COMMIT_HEADER`.
    tag: Option<&'a [u8]>,
}

impl<'a> SinkRow<'a> {
    pub fn of(batch: &'a OutputBatch, i: usize) -> SinkRow<'a> {
        let (key, value, time) = (batch.key(i), batch.value(i), batch.times[i]);
        SinkRow {
            topic: &batch.topic,
            key,
            partition: batch.partition_of(i),
            time,
            value,
            tag: None,
        }
    }

    fn key_prefix(&self) -> Vec<u8> {
        let mut prefix = topic_prefix(self.topic);
        prefix.push(u8::from(self.key.is_some()));
        rows::put_bytes(&mut prefix, self.key.unwrap_or_default());
        prefix
    }
}

fn topic_prefix(topic: &str) -> Vec<u8> {
    let mut prefix = Vec::new();
    rows::put_bytes(&mut prefix, topic.as_bytes());
    prefix
}

/// The last record per topic, key and partition. It spills under a memory budget.
pub struct SinkRows(SortedStore);

impl SinkRows {
    pub fn new(engine: &Engine) -> SinkRows {
        SinkRows(engine.scratch_store("of the sinks' rows"))
    }

    pub fn put(&mut self, row: SinkRow<'_>) -> Result<()> {
        let (mut key, mut value) = (row.key_prefix(), row.time.to_be_bytes().to_vec());
        key.extend(i64::from(row.partition).to_be_bytes());
        rows::put_optional(&mut value, row.value);
        rows::put_optional(&mut value, row.tag);
        self.0.apply(&key, Some(&value))
    }

    /// For rows in any order, of which several may have one record key.
    pub fn put_latest(&mut self, row: SinkRow<'_>) -> Result<()> {
        let is_later = |other: SinkRow<'_>| other.value.is_some() && other.time > row.time;
        if self.any(&row, &is_later)? { Ok(()) } else { self.put(row) }
    }

    /// Whether a record with the key of `row` passes the test.
    fn any(&self, row: &SinkRow<'_>, test: &dyn Fn(SinkRow<'_>) -> bool) -> Result<bool> {
        let mut found = false;
        self.scan(&row.key_prefix(), &mut |other| {
            found |= test(other);
            Ok(())
        })?;
        Ok(found)
    }

    fn scan(&self, prefix: &[u8], each: &mut dyn FnMut(SinkRow<'_>) -> Result<()>) -> Result<()> {
        self.0.scan_from(prefix, prefix, &mut |mut key, mut value| {
            let topic = String::from_utf8_lossy(rows::take_bytes(&mut key)?);
            let has_key = key.split_off_first() == Some(&1);
            each(SinkRow {
                topic: &topic,
                key: has_key.then_some(rows::take_bytes(&mut key)?),
                partition: rows::take_u64(&mut key)? as i32,
                time: rows::take_u64(&mut value)? as i64,
                value: rows::take_optional(&mut value)?,
                tag: rows::take_optional(&mut value)?,
            })?;
            Ok(true)
        })
    }

    /// Adds a topic's committed records. Waits for its open transactions.
    pub fn read(
        &mut self,
        connection: Connection<'_>,
        topic: &String,
        is_single_row: bool,
    ) -> Result<()> {
        let counts = topics::existing_among(connection.cluster, std::iter::once(topic))?;
        let partitions = partitions_of(topic, counts.get(topic).copied().unwrap_or(0));
        connection.read(connection.log_extents(partitions)?, |set| {
            set.iter().try_for_each(|r| {
                let (partition, time, tag) = (set.partition, r.timestamp, commit_tag(&r));
                let key = r.key.filter(|key| !is_single_row || !key.is_empty());
                self.put(SinkRow { topic, key, partition, time, value: r.value, tag })
            })
        })
    }

    /// Returns the topics that got records.
    pub fn write(&self, writer: &mut RecordWriter) -> Result<BTreeSet<String>> {
        let mut written = BTreeSet::new();
        self.scan(&[], &mut |row| {
            written.insert(row.topic.to_owned());
            writer.send(&ProducerRecord {
                topic: row.topic,
                partition: row.partition,
                key: row.key,
                timestamp_ms: row.time.max(1),
                value: row.value,
                headers: row.tag.map(|tag| (COMMIT_HEADER, Some(tag))).as_slice(),
                token: 0,
            })
        })?;
        writer.flush().map(|()| written)
    }
}

/// The comparison for one topic.
pub struct SinkDiff<'a> {
    pub topic: &'a str,
    /// A tombstone in it proves that the application wrote that key.
    pub result: &'a SinkRows,
    /// None if the topic may not be read.
    pub contents: Option<&'a SinkRows>,
    pub changes: Changes,
    /// See `sink_audit::writer_ids`.
    pub writer_id: Option<&'a [u8]>,
    /// Records without a tag are the application's too.
    pub is_exclusive: bool,
}

impl SinkDiff<'_> {
    /// Adds the records to write. Returns how many rows stay that the result lacks, and that the
    /// application may have written.
    pub fn collect(&self, out: &mut SinkRows) -> Result<u64> {
        let (prefix, mut kept) = (topic_prefix(self.topic), 0);
        let tag = self.tag(&prefix)?;
        let tag = tag.as_deref();
        self.result.scan(&prefix, &mut |row| {
            if self.is_needed(&row)? { out.put(SinkRow { tag, ..row }) } else { Ok(()) }
        })?;
        let Some(contents) = self.contents.filter(|_| self.changes != Changes::Insert) else {
            return Ok(0);
        };
        contents.scan(&prefix, &mut |row| {
            let is_ours =
                row.tag.map(|found| self.writer_id.is_some_and(|id| found.starts_with(id)));
            let is_current = |new: SinkRow<'_>| {
                new.value == row.value
                    || new.value.is_some() && self.changes.may_overwrite_with(&new)
            };
            if row.value.is_none() || self.result.any(&row, &is_current)? {
                return Ok(());
            }
            let is_deleted = is_ours != Some(false)
                && self.result.any(&row, &|new| self.changes.may_overwrite_with(&new))?;
            if is_deleted
                || self.changes == Changes::Replace && is_ours.unwrap_or(self.is_exclusive)
            {
                return out.put(SinkRow { value: None, tag, ..row });
            }
            kept += u64::from(is_ours != Some(false));
            Ok(())
        })?;
        Ok(kept)
    }

    /// The records are backdated, so their tag says up to which time the topic's history is mixed.
    fn tag(&self, prefix: &[u8]) -> Result<Option<Vec<u8>>> {
        let mut latest_ms = 0;
        for rows in self.contents.into_iter().chain([self.result]) {
            rows.scan(prefix, &mut |row| {
                latest_ms = latest_ms.max(row.time);
                Ok(())
            })?;
        }
        Ok(self.writer_id.map(|id| [id, format!("rebuilt={latest_ms}").as_bytes()].concat()))
    }

    fn is_needed(&self, row: &SinkRow<'_>) -> Result<bool> {
        let Some(contents) = self.contents else { return Ok(self.changes != Changes::Preserve) };
        let differs =
            |old: SinkRow<'_>| self.changes.may_overwrite_with(row) && old.value != row.value;
        Ok(row.value.is_some()
            && (!contents.any(row, &|_| true)? || contents.any(row, &differs)?))
    }
}
