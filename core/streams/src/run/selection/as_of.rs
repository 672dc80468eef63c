//! Selects a table's records up to a time, and refuses if the log may have lost some that matter.
//!
//! The read fetches whole batches, to tell removed offsets from markers and aborted records. It
//! reads the compacted part twice, to detect a cleaner that ran during the query.

use super::horizon::PartitionHistory;
use super::keys::KeySet;
use super::versions::VersionCheck;
use crate::expr::{Bound, Scalar};
use crate::format::{CloudEventReader, Decoder, InputCheck, SourceDecoder};
use crate::run::compaction::CleanupPolicy;
use crate::run::port::topic_configs;
use crate::run::ranges::OffsetRanges;
use crate::run::sink_audit::commit_tag;
use crate::{Chunk, Format, Schema, Type};
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::LogPage;
use wellhead_client::{Admin, RecordRef, RecordSet, TopicPartition};
use wellhead_streams_plan::Source;

pub struct AsOfFilter {
    topic: String,
    time_ms: i64,
    event_time: Option<EventTime>,
    /// The encodings of each key that the query needs. None: all keys.
    keys: Option<Vec<Vec<Vec<u8>>>>,
    /// All of those encodings.
    wanted: Option<HashSet<Vec<u8>>>,
    is_single_row: bool,
    partitions: BTreeMap<TopicPartition, (Range<i64>, PartitionHistory)>,
    rebuilt_ms: Option<i64>,
    versions: VersionCheck,
}

impl AsOfFilter {
    /// `logs` has all partitions from their start, also the empty ones.
    pub fn new(
        admin: &Admin,
        source: &Source,
        time_ms: i64,
        keys: Option<&KeySet>,
        logs: &OffsetRanges,
        timeout: Duration,
    ) -> Result<AsOfFilter> {
        let policy = match topic_configs(admin, &source.topic, timeout) {
            Err(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => {
                CleanupPolicy { compacts: true, ..CleanupPolicy::parse(&[]) }
            }
            configs => CleanupPolicy::parse(&configs?),
        };
        let (now_ms, is_single_row) = (SystemClock::default().wall_ms(), source.is_single_row());
        let partitions = logs
            .iter()
            .map(|(tp, log)| (tp.clone(), (log.clone(), PartitionHistory::new(policy, now_ms))));
        Ok(AsOfFilter {
            topic: source.topic.clone(),
            time_ms,
            event_time: EventTime::of(source)?,
            keys: keys.map(KeySet::encodings).or(is_single_row.then(|| vec![vec![Vec::new()]])),
            wanted: keys.map(|keys| keys.encodings().into_iter().flatten().collect()),
            is_single_row,
            partitions: partitions.collect(),
            rebuilt_ms: None,
            versions: VersionCheck::default(),
        })
    }

    /// Returns the records of a partition's next page that are not after the time.
    pub fn apply(&mut self, tp: &TopicPartition, page: &LogPage) -> Result<Vec<RecordSet>> {
        let (_, history) = self.partitions.get_mut(tp).expect("it has all partitions");
        page.gaps.iter().for_each(|gap| history.add_gap(gap));
        let mut kept = Vec::new();
        for set in &page.records {
            let times = self.event_time.as_mut().map(|time| time.read(set)).transpose()?;
            for (record, time_ms) in set.iter().zip(times.as_deref().unwrap_or(set.timestamps())) {
                if let Some(key) = if self.is_single_row { Some(&[][..]) } else { record.key } {
                    history.add_record(key, record.offset, record.timestamp, *time_ms);
                    let is_wanted = || self.wanted.as_ref().is_none_or(|keys| keys.contains(key));
                    self.versions.add(&record, self.time_ms, &is_wanted);
                }
                self.rebuilt_ms = self.rebuilt_ms.max(rebuilt_ms(&record));
                kept.extend((*time_ms <= self.time_ms).then_some(record));
            }
        }
        Ok(page.records.first().map_or_default(|set| set.gather(&kept)))
    }

    /// Call it after the last page, and before any row is shown. May return a warning.
    pub fn verify(&self, admin: &Admin, timeout: Duration) -> Result<Option<String>> {
        let finds_all_keys =
            self.keys.as_ref().is_some_and(|keys| keys.iter().all(|key| self.has_record(key)));
        let is_wanted = |key: &[u8]| self.wanted.as_ref().is_none_or(|keys| keys.contains(key));
        let mut horizon_ms = None;
        for (tp, (log, history)) in &self.partitions {
            if log.start > 0 && !finds_all_keys {
                return Err(self.refusal(&format!(
                    "retention or a deletion has removed the records of {tp} before offset {}. \
                     Select keys that have a record from before that time, or read what is left \
                     as a stream",
                    log.start
                )));
            }
            let Some(compacted) = &history.compacted else { continue };
            // A cleaner that overtakes the read leaves it an old version without the next one.
            let removed = count_removed(admin, tp, log.start..compacted.end, timeout)?;
            let cleaner_offset = admin.cleaner_offset(tp.clone(), timeout).ok();
            if removed != history.removed_offsets || cleaner_offset > Some(log.end) {
                return Err(self.refusal("compaction ran during the query. Run it again"));
            }
            horizon_ms = horizon_ms
                .max(history.update_horizon_ms(cleaner_offset, &is_wanted))
                .max(history.tombstone_horizon_ms().filter(|_| !finds_all_keys));
        }
        match horizon_ms.max(self.rebuilt_ms).filter(|ms| self.time_ms < *ms) {
            None => self.verify_versions(),
            Some(ms) if self.rebuilt_ms == Some(ms) => Err(self.refusal(&format!(
                "its query was edited or rebuilt, which corrected only the latest rows. Its \
                 history is complete from {}. For earlier times, query its input",
                Scalar::Timestamp(ms)
            ))),
            Some(ms) => Err(self.refusal(&format!(
                "compaction may have removed rows of that time. Its history is complete from {}. \
                 WITH (history = '30 days') or min.compaction.lag.ms keeps more from now on, but \
                 restores nothing",
                Scalar::Timestamp(ms)
            ))),
        }
    }

    fn verify_versions(&self) -> Result<Option<String>> {
        let (topic, time) = (&self.topic, Scalar::Timestamp(self.time_ms));
        let alternative = "For the exact rows, run its SELECT on the input up to that time: \
                           WHERE _timestamp <= ... for a stream";
        if let Some((input_ms, version_ms)) = self.versions.out_of_order {
            return Err(self.refusal(&format!(
                "its query got a row of {} after one of {} with the same key, so it has no \
                 version for the times between them. {alternative}",
                Scalar::Timestamp(input_ms),
                Scalar::Timestamp(version_ms)
            )));
        }
        Ok(self.versions.may_lack_versions(self.time_ms).then(|| {
            format!(
                "{topic} as of {time} may have missing or stale rows, because its query can merge \
                 the changes of a batch or backlog. {alternative}. A plain GROUP BY of a stream \
                 writes every version if it has WITH (history = ...)"
            )
        }))
    }

    /// Whether a key has a record that is not after the time.
    fn has_record(&self, encodings: &[Vec<u8>]) -> bool {
        self.partitions.values().any(|(_, history)| {
            encodings.iter().filter_map(|key| history.earliest_ms(key)).any(|ms| ms <= self.time_ms)
        })
    }

    fn refusal(&self, why: &str) -> Error {
        let time = Scalar::Timestamp(self.time_ms);
        Error::invalid_arg(format!("{} cannot be read as of {time}: {why}", self.topic))
    }
}

/// The time up to which the reconciliation that wrote this record has invalidated the history.
fn rebuilt_ms(record: &RecordRef<'_>) -> Option<i64> {
    str::from_utf8(commit_tag(record)?).ok()?.split_once(".rebuilt=")?.1.parse().ok()
}

fn count_removed(
    admin: &Admin,
    tp: &TopicPartition,
    mut offsets: Range<i64>,
    timeout: Duration,
) -> Result<i64> {
    let mut removed = 0;
    while !offsets.is_empty() {
        let page = admin.read_page(tp.clone(), offsets.clone(), timeout)?;
        removed += page.gaps.iter().map(|gap| gap.end - gap.start).sum::<i64>();
        offsets.start = page.next_offset;
    }
    Ok(removed)
}

/// Decodes a declared event time.
struct EventTime {
    schema: Arc<Schema>,
    key: Option<SourceDecoder>,
    value: SourceDecoder,
    cloud_events: CloudEventReader,
    time: Bound,
}

impl EventTime {
    fn of(source: &Source) -> Result<Option<EventTime>> {
        let all = Schema::new([&source.key[..], &source.fields].concat(), 0)?;
        let Some(time) = source.time_expr(&all) else { return Ok(None) };
        let (operands, check) = (time.columns(), InputCheck::default());
        let mut fields = source.fields.clone();
        // An unreadable value in another column must not hide the time.
        if matches_by_name(&source.format) {
            fields.retain(|field| operands.contains(field.name.as_str()));
        }
        let schema = Schema::new([&source.key[..], &fields].concat(), 0)?;
        let key = (!source.key.is_empty()).then(|| SourceDecoder::key(source, &source.key, &check));
        Ok(Some(EventTime {
            key: key.transpose()?,
            value: SourceDecoder::value(source, &fields, &check)?,
            cloud_events: CloudEventReader::new(source),
            time: Bound::new(&time.cast(Type::Int), &schema)?,
            schema,
        }))
    }

    /// A deletion, and a row without an event time, have the timestamp of their record.
    fn read(&mut self, set: &RecordSet) -> Result<Vec<i64>> {
        let events = self.cloud_events.read_set(set);
        let (keys, mut values) = (set.keys().collect::<Vec<_>>(), events.values_of(set));
        let (keys, mut columns) = (self.key.as_mut().map(|key| key.decode(&keys)), Vec::new());
        for decoded in keys.into_iter().chain([self.value.decode(&values)]) {
            columns.extend(decoded.stop.map_or(Ok(decoded.columns), Err)?);
        }
        self.value.deleted().iter().for_each(|row| values[*row] = None);
        let rows = Chunk::new(self.schema.clone(), columns, set.timestamps().to_vec());
        let times = self.time.eval(&rows)?;
        let times = times.as_primitive::<Int64Type>().iter().zip(values).zip(set.timestamps());
        Ok(times.map(|((time, value), stamp)| value.and(time).unwrap_or(*stamp)).collect())
    }
}

/// Whether a decoder can skip fields. Otherwise their count and types reveal a malformed record.
pub fn matches_by_name(format: &Format) -> bool {
    match format {
        Format::Json | Format::Avro { .. } | Format::Protobuf { .. } | Format::Registered(_) => {
            true
        }
        Format::Debezium(of) | Format::TimeUnits { of, .. } | Format::Inferred { of, .. } => {
            matches_by_name(of)
        }
        _ => false,
    }
}
