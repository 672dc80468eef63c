//! The commit records in `<application>-streams-commits`, which never expire.
//!
//! The group's offset commit decides whether a commit happens, because only the group fences a
//! process without transactions. A record repeats it: in the same transaction, or before anything
//! depends on it. Group offsets that still exist take precedence, so an operator or an earlier
//! release can move them. Records supply those that have expired.
//!
//! Each record has its own key and is deleted once later ones cover its partitions. With one key
//! per task, compaction would keep a paused process's late record and drop its successor's.
//!
//! For readers that start later, one commit per 65,536 output records is kept under a reused key,
//! and the spacing doubles every 32 copies. Such a reader holds open the windows between two
//! copies, which span 65,536 records or at most a thirty-second of the topic.

use super::Config;
use super::commit_metadata::{
    CONVERTED, committed_sink_ids, consumed, encode_sink_ids, offset_with_metadata,
};
use super::fragments::{self, FragmentAssembler, VALUE_BYTES_MAX};
use super::manifest::{self, CommittedOffsets, FIRST_OFFSET, GENERATION, checkpoint};
use super::port::TopicInfo;
use super::ranges::Connection;
use super::sink_audit::AuditPosition;
use super::topics::{self, COMMITS_SUFFIX, TopicIds};
use super::writer::{CommitSequence, RecordWriter};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result, fnv};
use wellhead_client::{ProducerRecord, TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::{Checkpoint, EngineOptions, SinkWatermark};

/// Readers ignore unknown fields, so it rises only if a field changes its meaning.
const FORMAT_VERSION: u32 = 1;
const KEY_PREFIX: &str = "commit-";
/// The key of the record without positions that each start writes for the readers of its sinks.
const REGISTRATION_KEY: &[u8] = b"writer";
/// Followed by each producer id that has committed. An id changes after 32,766 transactions.
const PRODUCER_PREFIX: &str = "producer-";
/// One commit per this many output records is kept for readers that start later.
const HISTORY_RECORDS: i64 = if cfg!(test) { 16 } else { 1 << 16 };
/// The spacing of the kept commits doubles after about this many.
const HISTORY_SLOTS: i64 = 32;

/// By topic and partition.
pub type Offsets = BTreeMap<String, BTreeMap<i32, i64>>;

/// In a commit's metadata: see [`CommitSequence`].
const SEQUENCE: &str = Checkpoint::SEQUENCE;
const EPOCH: &str = "epoch";
/// A hash of the topic's id, and one of the commit topic's id and the generation. The first says
/// nothing unless the second matches: the offset may be a copy from another cluster or changelog.
const TOPIC_ID: &str = "topic";
const ID_SCOPE: &str = "scope";
/// The offset in a deleted topic of the same name.
pub const RECREATED: &str = "recreated";
/// Records of a deleted topic of the same name were processed. Later commits keep it.
pub const HISTORY_LOST: &str = "lost";
/// The value of `HISTORY_LOST` that a cluster's restore sets if the bucket lacks the records.
pub const NOT_RESTORED: i64 = 2;

/// The generation and the sequence number of a commit.
type CommitVersion = (i64, i64);

/// None if an operator or an earlier release committed.
pub fn version_of(offset: &TopicPartitionOffset) -> Option<CommitVersion> {
    parse_version(offset.metadata.as_deref()?)
}

/// Why the topic lacks the records that were processed, if they were those of an earlier topic.
pub fn lost_history(offset: &TopicPartitionOffset) -> Option<String> {
    let topic = &offset.topic;
    Some(match checkpoint(offset).get(HISTORY_LOST)? {
        NOT_RESTORED => format!("the cluster was restored without the records of {topic}"),
        _ => format!("{topic} was deleted and created again"),
    })
}

pub fn is_not_restored(offset: &TopicPartitionOffset) -> bool {
    checkpoint(offset).get(HISTORY_LOST) == Some(NOT_RESTORED)
}

fn parse_version(metadata: &str) -> Option<CommitVersion> {
    let get = |name| {
        metadata
            .split(' ')
            .find_map(|entry| entry.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
    };
    Some((get(GENERATION).unwrap_or(0), get(SEQUENCE)?))
}

fn parse_producer_key(key: &[u8]) -> Option<i64> {
    str::from_utf8(key).ok()?.strip_prefix(PRODUCER_PREFIX)?.parse().ok()
}

fn latest_version(positions: &BTreeMap<String, Position>) -> Option<CommitVersion> {
    positions.values().filter_map(|p| parse_version(p.metadata.as_deref()?)).max()
}

fn is_same_generation(a: Option<CommitVersion>, b: Option<CommitVersion>) -> bool {
    a.zip(b).is_some_and(|(a, b)| a.0 == b.0)
}

/// One commit of all tasks of a process. docs/internals/state-format.md has its JSON form.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CommitRecord {
    version: u32,
    pub topic_ids: TopicIds,
    /// By partition number, then by input topic or changelog.
    positions: BTreeMap<i32, BTreeMap<String, Position>>,
    /// By topic and partition: the end of what the process has written in this epoch.
    pub outputs: Offsets,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// Each with the partition numbers that share it.
    audits: Vec<(BTreeSet<i32>, AuditPosition)>,
    #[serde(skip)]
    key: Vec<u8>,
    #[serde(skip)]
    encoded_bytes: usize,
    /// Of the transaction in which this process has written it.
    #[serde(skip)]
    producer_id: Option<i64>,
    /// By partition number.
    #[serde(skip)]
    versions: BTreeMap<i32, CommitVersion>,
}

/// What the readers of an application's sinks need to know. See `upstream`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// The name of a stored query.
    pub query: Option<String>,
    pub sources: BTreeSet<String>,
    pub repartitions: BTreeSet<String>,
    /// How many partition numbers the application has.
    pub partitions: i32,
    /// It may write only the last of a key's changes.
    pub coalesces: bool,
    pub sinks: BTreeMap<String, SinkWatermark>,
    /// The end offsets at the start of this epoch, of the partitions that `outputs` lacks.
    pub inherited: Offsets,
}

#[derive(Clone, Serialize, Deserialize)]
struct Position {
    offset: i64,
    metadata: Option<String>,
}

impl CommitRecord {
    /// None if the value is corrupt or has a later format.
    pub fn parse(value: &[u8]) -> Option<CommitRecord> {
        let record = serde_json::from_slice::<CommitRecord>(value).ok()?;
        (record.version == FORMAT_VERSION).then(|| record.with_versions())
    }

    fn with_versions(mut self) -> CommitRecord {
        for (&partition, positions) in &self.positions {
            self.versions.extend(latest_version(positions).map(|v| (partition, v)));
        }
        self
    }

    pub fn partitions(&self) -> impl Iterator<Item = i32> {
        self.positions.keys().copied()
    }

    pub fn position(&self, topic: &str, partition: i32) -> Option<i64> {
        Some(self.positions.get(&partition)?.get(topic)?.offset)
    }

    /// The sum of its sinks' end offsets.
    fn output_records(&self) -> i64 {
        let Some(progress) = &self.progress else { return 0 };
        let all = self.outputs.iter().chain(&progress.inherited);
        all.filter(|(t, _)| progress.sinks.contains_key(*t)).flat_map(|(_, e)| e.values()).sum()
    }

    fn offsets(&self, partition: i32) -> impl Iterator<Item = TopicPartitionOffset> {
        self.positions[&partition].iter().map(move |(topic, position)| TopicPartitionOffset {
            metadata: position.metadata.clone(),
            ..TopicPartitionOffset::new(topic.as_str(), partition, position.offset)
        })
    }

    pub fn version_of(&self, partition: i32) -> Option<CommitVersion> {
        self.versions.get(&partition).copied()
    }

    fn fragments(&self) -> usize {
        let bytes = self.encoded_bytes;
        if bytes > VALUE_BYTES_MAX { bytes.div_ceil(VALUE_BYTES_MAX) } else { 0 }
    }
}

/// The records that a process has read or written.
pub struct CommitLog {
    application: String,
    partition: TopicPartition,
    /// None before `open`.
    writable: Option<bool>,
    /// Of the commit topic and the plan topic.
    ids: TopicIds,
    next_offset: i64,
    assembler: FragmentAssembler,
    records: BTreeMap<Vec<u8>, CommitRecord>,
    registration: Option<CommitRecord>,
    /// The last one that this process has recorded.
    producer_id: Option<i64>,
}

impl CommitLog {
    pub fn new(application: &str) -> CommitLog {
        CommitLog {
            application: application.to_owned(),
            partition: TopicPartition::new(format!("{application}{COMMITS_SUFFIX}"), 0),
            writable: None,
            ids: TopicIds::new(),
            next_offset: 0,
            assembler: FragmentAssembler::default(),
            records: BTreeMap::new(),
            registration: None,
            producer_id: None,
        }
    }

    /// An application's committed positions.
    pub fn load(connection: Connection<'_>, application: &str) -> Result<CommittedOffsets> {
        CommitLog::new(application).resolve(connection, &connection.group_offsets(application)?)
    }

    /// The recorded positions by topic, without waiting for a transaction. A source that the
    /// application has only registered has none. A record counts only with the topic's current id,
    /// which a writer without any access to that topic does not know.
    pub fn recorded_offsets(connection: Connection<'_>, application: &str) -> Result<Offsets> {
        let mut log = CommitLog::new(application);
        log.read(connection, false)?;
        let records = || log.records.values().chain(&log.registration);
        let names = records().flat_map(|record| record.topic_ids.keys().cloned());
        let ids = topics::ids(connection.cluster, names.collect_btree())?;
        let is_current = |record: &CommitRecord, topic: &str| {
            ids.get(topic).is_some_and(|id| record.topic_ids.get(topic) == Some(id))
        };

        let mut offsets = Offsets::new();
        if let Some(record) = &log.registration {
            let sources = record.progress.iter().flat_map(|progress| &progress.sources);
            let sources = sources.filter(|topic| is_current(record, topic));
            offsets.extend(sources.map(|topic| (topic.clone(), BTreeMap::new())));
        }
        for (partition, record) in log.latest() {
            for at in record.offsets(partition).filter(|at| is_current(record, &at.topic)) {
                offsets.entry(at.topic.to_string()).or_default().insert(partition, at.offset);
            }
        }
        Ok(offsets)
    }

    /// The producer ids of an application's transactions, as far as they are recorded.
    pub fn producer_ids(connection: Connection<'_>, application: &str) -> Result<Vec<i64>> {
        let (mut log, mut ids) = (CommitLog::new(application), Vec::new());
        log.read_ids(connection)?;
        let partition = log.id().map(|_| log.partition.clone());
        connection.read(connection.list_extents(partition, true)?, |set| {
            ids.extend(set.keys().flatten().filter_map(parse_producer_key));
            Ok(())
        })?;
        Ok(ids)
    }

    /// Deletes all records by tombstones, for a principal that may not delete the topic.
    pub fn clear(connection: Connection<'_>, application: &str) -> Result<()> {
        let (mut log, Connection { cluster, clock, shutdown }) =
            (CommitLog::new(application), connection);
        log.read(connection, true)?;
        let producer = cluster.producer(EngineOptions::new(application).partitioner.name())?;
        let mut writer = RecordWriter::new(producer, clock.clone(), shutdown.clone());
        log.records.values().try_for_each(|record| log.delete(&mut writer, record))?;
        writer.flush()
    }

    /// Creates the topic and tests WRITE and READ on it. Earlier releases needed no ACL for it.
    pub fn open(
        &mut self,
        connection: Connection<'_>,
        config: &Config,
        writer: &mut RecordWriter,
    ) -> Result<()> {
        let (topic, exists) = (self.partition.topic.clone(), self.id().is_some());
        if self.writable == Some(false) || self.is_writable() && exists {
            return Ok(());
        }
        let mut missing = (!exists).then(|| topics::commit_topic(config));
        // The record of a pipeline repeats itself for each statement.
        let is_pipeline = connection.cluster.supervision().is_some_and(|node| node.is_pipeline);
        if let Some(topic) = missing.as_mut().filter(|_| is_pipeline) {
            topic.configs.push(("compression.type".to_owned(), "zstd".to_owned()));
        }
        let opened = topics::create(connection.cluster, missing.as_slice())
            .and_then(|()| self.send(writer, b"probe", None))
            .and_then(|()| writer.flush())
            .and_then(|()| self.check_readable(connection));
        match &opened {
            Ok(()) if exists => {}
            Ok(()) => self.read_ids(connection)?,
            Err(e) if topics::is_refusal(e) => tracing::warn!(
                "{}: commits are not recorded, so they expire with the group's offsets, retention \
                 does not wait for unread input, and updating sinks are not repaired after a \
                 crash: {}",
                self.application,
                topics::describe_refusal(e, &topic)
            ),
            Err(_) => return opened,
        }
        self.writable = Some(opened.is_ok());
        Ok(())
    }

    fn check_readable(&self, connection: Connection<'_>) -> Result<()> {
        let mut last = connection.extents([self.partition.clone()])?;
        last.values_mut().for_each(|range| range.start = range.start.max(range.end - 1));
        connection.read(last, |_| Ok(()))
    }

    pub fn is_writable(&self) -> bool {
        self.writable == Some(true)
    }

    /// The id of the commit topic, which changes when the application is reset.
    fn id(&self) -> Option<&str> {
        self.ids.get(&*self.partition.topic).map(String::as_str)
    }

    /// Completes the group's offsets from the records. The position in a recreated topic is 0.
    pub fn resolve(
        &mut self,
        connection: Connection<'_>,
        group: &CommittedOffsets,
    ) -> Result<CommittedOffsets> {
        match self.read(connection, group.is_empty()) {
            Err(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => {
                tracing::warn!("expired offsets are not found without READ on {}", self.partition);
            }
            read => read?,
        }

        let (mut committed, in_group) = (group.clone(), latest_versions(group));
        // Positions that the group has lost, of a record that is not the last commit.
        let mut outdated = Vec::new();
        for (partition, record) in self.latest() {
            let version = record.version_of(partition);
            let (current, mut recorded) =
                (in_group.get(&partition).copied(), record.offsets(partition));
            if current > version && is_same_generation(current, version) {
                outdated.extend(record.offsets(partition).filter(|o| !group.contains_key(&o.tp())));
            }
            if current > version
                || current == version && recorded.all(|o| group.contains_key(&o.tp()))
                || has_unnumbered_commit(group, record, partition)
            {
                continue;
            }
            for offset in record.offsets(partition) {
                let is_older = |o| version_of(o).is_some_and(|old| Some(old) < version_of(&offset));
                if group.get(&offset.tp()).is_none_or(is_older) {
                    committed.insert(offset.tp(), offset);
                }
            }
        }

        #[cfg(test)]
        if super::planted::Bug::PositionsByTopicName.is_planted() {
            return Ok(committed);
        }
        let names = committed.values().chain(&outdated).map(|o| o.topic.to_string());
        let names: BTreeSet<String> = names.collect_btree();
        if names.is_empty() {
            return Ok(committed);
        }

        let existing = connection.cluster.topics(Some(names.into_iter().collect()))?;
        let ids: TopicIds = existing.iter().map(|t| (t.name.clone(), t.id.clone())).collect_btree();
        // They still show that their topic was deleted.
        outdated.retain(|o| ids.get(&*o.topic).map(|id| hash(id)) != checkpoint(o).get(TOPIC_ID));
        committed.extend(outdated.into_iter().map(|o| (o.tp(), o)));
        for (tp, offset) in &mut committed {
            let old = checkpoint(offset);
            if let Some((id, hashed)) = ids.get(&*tp.topic).zip(old.get(TOPIC_ID))
                && hash(id) != hashed
                && old.get(ID_SCOPE) == Some(self.id_scope(&old))
            {
                let sinks = encode_sink_ids(&committed_sink_ids([&*offset]));
                let converted = old.get(CONVERTED).map(|_| 0);
                let new = old.rewound().with(FIRST_OFFSET, Some(0)).with(CONVERTED, converted);
                let new = new.with(RECREATED, Some(offset.offset).filter(|old| *old > 0));
                let new = new.with(HISTORY_LOST, (!consumed(offset).is_empty()).then_some(1));
                *offset = offset_with_metadata(tp, 0, &new, sinks.as_deref());
            }
        }
        existing.iter().for_each(|topic| fold_vanished_partitions(&mut committed, topic));
        Ok(committed)
    }

    /// The end of the output in a sink partition, if the last commits know it.
    pub fn output_end(&self, tp: &TopicPartition) -> Option<i64> {
        let ends = self.records.values().filter_map(|record| record.outputs.get(&*tp.topic));
        ends.filter_map(|ends| ends.get(&tp.partition).copied()).max()
    }

    fn read_ids(&mut self, connection: Connection<'_>) -> Result<()> {
        let names = [&self.partition, &manifest::partition(&self.application)];
        let ids = topics::ids(connection.cluster, names.map(|tp| tp.topic.to_string()).into())?;
        if ids != self.ids {
            *self = CommitLog { ids, writable: self.writable, ..CommitLog::new(&self.application) };
        }
        Ok(())
    }

    /// Reads the new records. What lies behind an open transaction is too recent to have expired
    /// from the group, so it `waits` for that only if the group is gone.
    fn read(&mut self, connection: Connection<'_>, waits: bool) -> Result<()> {
        self.read_ids(connection)?;
        #[cfg(test)]
        if super::planted::Bug::CommitsExpire.is_planted() {
            return Ok(());
        }

        let partition = self.id().map(|_| self.partition.clone());
        let mut ranges = connection.list_extents(partition, !waits)?;
        let Some(range) = ranges.get_mut(&self.partition) else { return Ok(()) };
        range.start = range.start.max(self.next_offset);
        let (end, mut values) = (range.end, BTreeMap::new());
        connection.read(ranges, |set| {
            set.iter().filter_map(|r| Some((r.key?, r.value))).try_for_each(|(key, value)| {
                self.assembler.push(key, value, |value| {
                    if key == REGISTRATION_KEY {
                        self.registration = value.and_then(CommitRecord::parse);
                    }
                    match value.filter(|_| key.starts_with(KEY_PREFIX.as_bytes())) {
                        Some(value) => drop(values.insert(key.to_vec(), value.to_vec())),
                        None => drop((values.remove(key), self.records.remove(key))),
                    }
                    Ok(())
                })
            })
        })?;

        let own = [self.partition.topic.clone(), manifest::partition(&self.application).topic];
        for (key, value) in values {
            let record = CommitRecord::parse(&value).ok_or_else(|| {
                let text = format!(
                    "{} has a record that is corrupt or from a later version of Wellhead. {}",
                    self.partition.topic,
                    connection.cluster.front_end().start_over(&format!(
                        "Use that version, or run `wellhead streams reset {}`",
                        self.application
                    ))
                );
                Error::new(Code::BAD_MSG, text)
            })?;
            // Otherwise it was mirrored from another cluster, or an earlier release, which does not
            // know this topic, has reset the application.
            let is_ours = own.iter().all(|topic| {
                record.topic_ids.get(&**topic).is_none_or(|id| self.ids.get(&**topic) == Some(id))
            });
            if is_ours {
                self.insert(CommitRecord { key, encoded_bytes: value.len(), ..record });
            }
        }
        self.next_offset = end;
        Ok(())
    }

    /// By partition number. Keys break ties, so all processes agree on what may be deleted.
    fn latest(&self) -> BTreeMap<i32, &CommitRecord> {
        let mut latest: BTreeMap<i32, &CommitRecord> = BTreeMap::new();
        for record in self.records.values() {
            for &p in record.positions.keys() {
                if latest.get(&p).is_none_or(|known| known.version_of(p) < record.version_of(p)) {
                    latest.insert(p, record);
                }
            }
        }
        latest
    }

    /// Skips one number, with which the previous owner has tagged its uncommitted output.
    pub fn new_epoch(&self, committed: &CommittedOffsets) -> CommitSequence {
        let recorded = self.latest().into_iter().filter_map(|(p, record)| record.version_of(p));
        let all = recorded.chain(committed.values().filter_map(version_of));
        let epoch = all.map(|(_, sequence)| sequence).fold(0, i64::max).saturating_add(2);
        CommitSequence { epoch, next: epoch }
    }

    /// Adds the commit's number and the topic's id to metadata that has its generation.
    pub fn stamp(
        &self,
        checkpoint: Checkpoint,
        sequence: CommitSequence,
        topic_id: Option<&String>,
    ) -> Checkpoint {
        let scope = topic_id.map_or(0, |_| self.id_scope(&checkpoint));
        checkpoint
            .with(SEQUENCE, Some(sequence.next))
            .with(EPOCH, Some(sequence.epoch))
            .with(ID_SCOPE, Some(scope))
            .with(TOPIC_ID, topic_id.map(|id| hash(id)))
    }

    fn id_scope(&self, checkpoint: &Checkpoint) -> i64 {
        hash(self.id().unwrap_or_default()) ^ checkpoint.get(GENERATION).unwrap_or(0)
    }

    /// By partition number: where the audit of its sinks continues after `committed`.
    pub fn audits(&self, committed: &CommittedOffsets) -> BTreeMap<i32, AuditPosition> {
        let (mut audits, mut recorded) = (BTreeMap::new(), Vec::new());
        for (partition, record) in self.latest() {
            let audit = record.audits.iter().find(|(all, _)| all.contains(&partition));
            audits.extend(audit.map(|(_, audit)| (partition, audit.clone())));
            recorded.extend(record.offsets(partition).max_by_key(version_of));
        }
        for offset in recorded.iter().chain(committed.values()) {
            let checkpoint = checkpoint(offset);
            if let Some(audit) = audits.get_mut(&offset.partition)
                && let Some((epoch, sequence)) = checkpoint.get(EPOCH).zip(checkpoint.get(SEQUENCE))
            {
                let last = audit.commits.entry(epoch).or_default();
                *last = sequence.max(*last);
            }
        }
        audits
    }

    /// Records the commits of processes that died between the offset commit and their record. The
    /// partitions of such a commit may have different owners now, and depend on each other through
    /// repartitions, so it must be recorded whole before any of them continues.
    pub fn record_missing(
        &mut self,
        writer: &mut RecordWriter,
        group: &CommittedOffsets,
        ids: &TopicIds,
    ) -> Result<()> {
        let mut missing = latest_versions(group);
        for (partition, record) in self.latest() {
            if record.version_of(partition) >= missing.get(&partition).copied()
                || has_unnumbered_commit(group, record, partition)
            {
                missing.remove(&partition);
            }
        }
        let mut offsets: Vec<TopicPartitionOffset> = group.values().cloned().collect();
        offsets.retain(|o| version_of(o).is_some_and(|v| missing.get(&o.partition) == Some(&v)));
        if offsets.is_empty() {
            return Ok(());
        }
        self.append(writer, self.new_record(&offsets, ids, &self.audits(group)))
    }

    pub fn new_record(
        &self,
        offsets: &[TopicPartitionOffset],
        ids: &TopicIds,
        audits: &BTreeMap<i32, AuditPosition>,
    ) -> CommitRecord {
        let mut record = CommitRecord { version: FORMAT_VERSION, ..CommitRecord::default() };
        record.topic_ids.extend(ids.clone().into_iter().chain(self.ids.clone()));
        for o in offsets {
            let position = Position { offset: o.offset, metadata: o.metadata.clone() };
            record.positions.entry(o.partition).or_default().insert(o.topic.to_string(), position);
        }
        // A deleted source is not assigned, and the group has lost its offsets. Its last position
        // is carried over with its own number, so that a topic of the same name counts as new.
        for (partition, previous) in self.latest() {
            let Some(positions) = record.positions.get_mut(&partition) else { continue };
            for (topic, position) in &previous.positions[&partition] {
                if !positions.contains_key(topic)
                    && ids.contains_key(topic)
                    && is_same_generation(latest_version(positions), previous.version_of(partition))
                {
                    positions.insert(topic.clone(), position.clone());
                }
            }
        }
        for (&partition, audit) in audits.iter().filter(|(p, _)| record.positions.contains_key(p)) {
            match record.audits.iter_mut().find(|(_, other)| other == audit) {
                Some((partitions, _)) => drop(partitions.insert(partition)),
                None => record.audits.push(([partition].into(), audit.clone())),
            }
        }
        record
    }

    /// Writes a record without a transaction, and waits for it.
    pub fn append(&mut self, writer: &mut RecordWriter, mut record: CommitRecord) -> Result<()> {
        self.write(writer, &mut record)?;
        writer.flush().map(|()| self.insert(record))
    }

    /// Sends a record, and tombstones for obsolete ones. Call `insert` once it is durable.
    pub fn write(&mut self, writer: &mut RecordWriter, record: &mut CommitRecord) -> Result<()> {
        if !self.is_writable() {
            return Ok(());
        }
        let value = serde_json::to_vec(record).expect("a commit record is plain data");
        record.key = format!("{KEY_PREFIX}{:016x}", fnv::hash(&[&value])).into_bytes();
        record.encoded_bytes = value.len();
        if let Some(key) = self.history_key(record) {
            self.send_value(writer, key.as_bytes(), &value)?;
        }
        self.send_value(writer, &record.key, &value)?;
        record.producer_id = writer.producer_id();
        if let Some(id) = record.producer_id.filter(|id| self.producer_id != Some(*id)) {
            self.send(writer, format!("{PRODUCER_PREFIX}{id}").as_bytes(), Some(b"{}"))?;
        }

        let needed: BTreeSet<_> = self.latest().values().map(|r| r.key.clone()).collect_btree();
        for old in self.records.values().filter(|old| !needed.contains(&old.key)) {
            self.delete(writer, old)?;
        }
        self.records.retain(|key, _| needed.contains(key));
        Ok(())
    }

    /// The key of a copy that lets a later reader advance its watermark within a backlog. Keys are
    /// reused as in a Tower of Hanoi backup rotation, so the copies take logarithmic space.
    fn history_key(&self, record: &CommitRecord) -> Option<String> {
        let (partition, new) =
            (record.partitions().next()?, record.output_records() / HISTORY_RECORDS);
        let old = self.latest().get(&partition).map_or(0, |r| r.output_records()) / HISTORY_RECORDS;
        let level = (new > old).then(|| (old ^ new).ilog2())?;
        Some(format!("history-{partition}-{level}-{}", (new >> (level + 1)) % HISTORY_SLOTS))
    }

    /// Writes the record by which readers find an application before its first commit.
    pub fn register(
        &self,
        writer: &mut RecordWriter,
        ids: &TopicIds,
        progress: Progress,
    ) -> Result<()> {
        let record = self.new_record(&[], ids, &BTreeMap::new());
        let record = CommitRecord { progress: Some(progress), ..record };
        let value = serde_json::to_vec(&record).expect("a commit record is plain data");
        self.send_value(writer, REGISTRATION_KEY, &value)?;
        writer.flush()
    }

    /// Whether the last records of these partitions have these watermarks.
    pub fn has_published(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        sinks: &BTreeMap<String, SinkWatermark>,
    ) -> bool {
        let latest = self.latest();
        let published =
            |tp: &TopicPartition| Some(&latest.get(&tp.partition)?.progress.as_ref()?.sinks);
        partitions.iter().all(|tp| published(tp) == Some(sinks))
    }

    pub fn insert(&mut self, record: CommitRecord) {
        self.producer_id = record.producer_id.or(self.producer_id);
        if !record.key.is_empty() {
            self.records.insert(record.key.clone(), record.with_versions());
        }
    }

    fn send_value(&self, writer: &mut RecordWriter, key: &[u8], value: &[u8]) -> Result<()> {
        if value.len() <= VALUE_BYTES_MAX {
            return self.send(writer, key, Some(value));
        }
        for (index, part) in value.chunks(VALUE_BYTES_MAX).enumerate() {
            self.send(writer, &fragments::key(key, index), Some(part))?;
        }
        self.send(writer, key, Some(&fragments::trailer(value)))
    }

    fn delete(&self, writer: &mut RecordWriter, record: &CommitRecord) -> Result<()> {
        self.send(writer, &record.key, None)?;
        (0..record.fragments())
            .try_for_each(|index| self.send(writer, &fragments::key(&record.key, index), None))
    }

    fn send(&self, writer: &mut RecordWriter, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let record = ProducerRecord::to(&self.partition.topic);
        writer.send(&ProducerRecord { partition: 0, key: Some(key), value, ..record })
    }
}

/// A topic may be recreated with fewer partitions. Until its first commit, partition 0 shows that
/// records of the others were processed.
fn fold_vanished_partitions(committed: &mut CommittedOffsets, topic: &TopicInfo) {
    let [first, vanished, last] =
        [0, topic.partitions.max(1), i32::MAX].map(|p| TopicPartition::new(topic.name.as_str(), p));
    let vanished: Vec<_> =
        committed.range(vanished..=last).map(|(tp, o)| (tp.clone(), checkpoint(o))).collect();
    for (tp, old) in vanished.into_iter().filter(|(_, old)| old.get(RECREATED).is_some()) {
        let Some(heir) = committed.get_mut(&first) else { return };
        let own = checkpoint(heir);
        if own.get(TOPIC_ID) == old.get(TOPIC_ID) && own.get(RECREATED).is_none() {
            let sinks = encode_sink_ids(&committed_sink_ids([&*heir]));
            let own = own.with(RECREATED, Some(0)).with(HISTORY_LOST, old.get(HISTORY_LOST));
            *heir = offset_with_metadata(&first, 0, &own, sinks.as_deref());
        }
        committed.remove(&tp);
    }
}

/// The changelogs without a position, although their partition number has processed input. Each
/// comes with the metadata of that input.
pub fn lost_positions(
    committed: &CommittedOffsets,
    mut changelogs: Vec<TopicPartition>,
) -> BTreeMap<TopicPartition, Checkpoint> {
    changelogs.retain(|tp| !committed.contains_key(tp));
    let input = |partition| {
        let inputs = committed.values().filter(|o| {
            o.partition == partition
                && (o.topic.ends_with("-repartition") || !consumed(o).is_empty())
        });
        inputs.map(checkpoint).min_by_key(|input| input.watermark().unwrap_or(i64::MAX))
    };
    changelogs.into_iter().filter_map(|tp| Some((tp.clone(), input(tp.partition)?))).collect_btree()
}

/// Takes the end of a changelog for a position that expired without a record. Only a group with
/// members loses those before its input offsets, and they have repaired any unfinished commit.
pub fn recover_positions(
    connection: Connection<'_>,
    committed: &mut CommittedOffsets,
    changelogs: Vec<TopicPartition>,
) -> Result<()> {
    #[cfg(test)]
    if super::planted::Bug::CommitsExpire.is_planted() {
        return Ok(());
    }
    let lost = lost_positions(committed, changelogs);
    for (tp, extent) in connection.log_extents(lost.keys().cloned())? {
        let checkpoint = Checkpoint::default()
            .with(GENERATION, lost[&tp].get(GENERATION))
            .with("time", lost[&tp].watermark());
        committed.insert(tp.clone(), offset_with_metadata(&tp, extent.end, &checkpoint, None));
    }
    Ok(())
}

/// By partition number. The offsets of topics that are no longer used are older.
pub fn latest_versions(offsets: &CommittedOffsets) -> BTreeMap<i32, CommitVersion> {
    let mut latest = BTreeMap::new();
    for (p, version) in offsets.values().filter_map(|o| Some((o.partition, version_of(o)?))) {
        let known = latest.entry(p).or_insert(version);
        *known = version.max(*known);
    }
    latest
}

/// Whether an earlier release has committed after the record.
fn has_unnumbered_commit(group: &CommittedOffsets, record: &CommitRecord, partition: i32) -> bool {
    let mut current = record.offsets(partition).filter_map(|o| group.get(&o.tp()).map(checkpoint));
    current.any(|c| c.get(GENERATION).is_some() && c.get(SEQUENCE).is_none())
}

fn hash(id: &str) -> i64 {
    (fnv::hash(&[id.as_bytes()]) >> 16) as i64
}
