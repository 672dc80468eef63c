//! Writes dead letters (KIP-1191). A record stays `Archiving` until its letter is committed, so a
//! failure may repeat a letter but cannot lose one.
//!
//! Pending letters count as locks, so an unavailable dead-letter topic eventually stops the queue.

use super::leader::ShareLeader;
use super::warnings::Warning;
use super::{archive, reader};
use crate::cluster::{Membership, commands};
use crate::inter_broker::links::Lane;
use crate::local::LocalNode;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_base::{Code, Error, Result};
use wellhead_log::{
    AppendOrigin, BatchLocation, Compression, LogError, PartitionLog, ReadError, ReadUpTo,
};
use wellhead_record::{BatchBuilder, BuilderOptions, Codec, RecordRef, record_size_max};
use wellhead_state::image::{DEAD_LETTER_OPT_IN, NewTopic, Topic};
use wellhead_wire::messages::ProduceRequest;
use wellhead_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};

const LETTERS_PER_BATCH_MAX: usize = 1_000;
/// A batch takes no further letter beyond this size.
const BATCH_BYTES_TARGET: usize = 1024 * 1024;
const HEADER_PREFIX: &str = "__dlq.errors.";
const PRODUCE_VERSION: i16 = 9;
const PRODUCE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// The delivery count and the reason, by offset.
type Letters = BTreeMap<i64, (i16, Option<Arc<str>>)>;

/// Writes one batch of the due letters, or backs off.
pub(super) async fn write_due(membership: &Arc<Membership>, leader: &ShareLeader) {
    let due = leader.update(&membership.local, |machine, _, _| {
        let letters = machine.dead_letters().take(LETTERS_PER_BATCH_MAX);
        let letters: Letters =
            letters.map(|(offset, count, reason)| (offset, (count, reason))).collect();
        (letters, machine.settings().clone())
    });
    let Some((letters, settings)) = due else { return };
    let topic = topic_name(&membership.local, leader);
    let written = match &topic {
        Some(name) => {
            write(membership, leader, name, letters, settings.dead_letter_copy_record).await
        }
        None => Ok(letters.into_keys().collect()),
    };
    match written {
        Ok(offsets) => {
            leader.update(&membership.local, |machine, warnings, _| {
                warnings.clear(Warning::DeadLetterFailed);
                for offset in offsets {
                    machine.on_archived(offset, topic.is_some());
                }
            });
        }
        Err(error) => {
            let message = format!(
                "Dead letters cannot be written to {}, and count as record locks until they are: {}.",
                topic.unwrap_or_default(),
                error.message()
            );
            leader.warn(Warning::DeadLetterFailed, message);
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }
}

/// A warning if the dead-letter topic would refuse letters, even before a job has failed.
pub(super) fn check_topic(local: &LocalNode, leader: &ShareLeader) -> Option<String> {
    let (name, image) = (topic_name(local, leader)?, local.metadata.image());
    let config = match image.dead_letter_topic(&name) {
        Ok(topic) => local.log_config(&image, topic?),
        Err(error) => return Some(format!("{}.", error.message())),
    };
    let problem = if config.cleanup.compact {
        "it is compacted"
    } else if config.key_placement.is_some() {
        "it has wellhead.key.partitioner"
    } else if config.max_message_bytes < leader.partition.log.config().max_message_bytes {
        "its max.message.bytes is too low"
    } else {
        return None;
    };
    Some(format!("The dead-letter topic {name} cannot hold every job, because {problem}."))
}

fn topic_name(local: &LocalNode, leader: &ShareLeader) -> Option<String> {
    local.metadata.image().dead_letter_topic_name(&leader.key.group, leader.partition.log.topic())
}

/// Returns the offsets of the letters that were written.
async fn write(
    membership: &Arc<Membership>,
    leader: &ShareLeader,
    name: &str,
    mut letters: Letters,
    copy: bool,
) -> Result<Vec<i64>> {
    let (local, topic) = (&membership.local, find_or_create(membership, name).await?);
    if topic.id == leader.key.topic {
        return Err(Error::new(
            Code::INVALID_CONFIG,
            "the group consumes its own dead-letter topic",
        ));
    }

    let config = local.log_config(&local.metadata.image(), &topic);
    let is_queue = local.metadata.image().is_queue(&leader.key.group);
    let (start_offset, archived) =
        if copy { read_archived(leader, &mut letters).await? } else { Default::default() };
    let batch = LetterBatch {
        start_offset,
        archived,
        group: leader.key.group.clone(),
        source: leader.partition.log.clone(),
        timestamp_ms: local.clock.wall_ms(),
        bytes_max: config.max_message_bytes.min(config.segment_bytes) as usize,
        codec: if is_queue { codec_of(config.compression) } else { Codec::None },
        compressed: None,
        letters,
        builder: BatchBuilder::new(BuilderOptions::default()),
        offsets: Vec::new(),
        uncopied: None,
    };

    let mut batch = local.spawn_blocking(move || batch.fill(copy)).await.map_err(failure)??;
    let records = batch.compressed.map_or_else(|| batch.builder.finish(), Ok).map_err(failure)?;
    produce(membership, &topic, leader.key.partition % topic.partitions.len() as i32, records)
        .await?;

    if let Some(offset) = batch.uncopied.filter(|_| copy) {
        let message = format!(
            "The dead letter of offset {offset} has no copy of its record, which is deleted, \
             corrupt, or too large for the max.message.bytes of {name}."
        );
        leader.warn(Warning::CopyOmitted, message);
    }
    Ok(batch.offsets)
}

/// Returns the partition's first offset. If the first remaining record is in the archive, it also
/// returns the batches from there on, and leaves the letters beyond them for the next write.
async fn read_archived(
    leader: &ShareLeader,
    letters: &mut Letters,
) -> Result<(i64, Vec<BatchLocation>)> {
    let log = &leader.partition.log;
    let log_start = log.log_start_offset();
    if letters.range(..log_start).next().is_some()
        && let Some(reader) = archive::open(&leader.tier, &leader.partition).await?
    {
        let (start, mut batches) = (reader.manifest.start.min(log_start), Vec::new());
        if let Some((&first, _)) = letters.range(start..log_start).next() {
            let archived = reader.read(first, archive::WINDOW_BYTES).await?;
            letters.split_off(&archived.next_offset);
            batches = archive::locate(log, archived, false)?;
        }
        return Ok((start, batches));
    }
    Ok((log_start, Vec::new()))
}

async fn find_or_create(membership: &Arc<Membership>, name: &str) -> Result<Arc<Topic>> {
    let find = || membership.local.metadata.image().dead_letter_topic(name).map(|t| t.cloned());
    if let Some(topic) = find()? {
        return Ok(topic);
    }
    let topic = NewTopic {
        name: name.to_owned(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: vec![(DEAD_LETTER_OPT_IN.into(), Some("true".into()))],
    };
    let created = commands::create_through_controller(membership, vec![topic]).await?.pop();
    let error = created.and_then(|topic| topic.result.err());
    find()?.ok_or(error.unwrap_or(Code::LEADER_NOT_AVAILABLE.into()))
}

/// Like a producer with acks=all.
async fn produce(
    membership: &Membership,
    topic: &Topic,
    index: i32,
    mut records: Vec<u8>,
) -> Result<()> {
    let (local, leader) = (&membership.local, topic.partitions[index as usize].leader);
    let Some(cluster) = membership.cluster().filter(|_| leader != local.node_id()) else {
        let partition = local.partition_by_id(topic.id, index)?;
        // Otherwise every retry would append another copy.
        if !partition.leader_state().has_min_isr() {
            return Err(Code::NOT_ENOUGH_REPLICAS.into());
        }
        let at = partition.append(&mut records, AppendOrigin::Client, &*local.clock)?;
        let deadline = Instant::now() + PRODUCE_TIMEOUT;
        return Ok(partition.wait_committed_in(at.last_offset, at.leader_epoch, deadline).await?);
    };
    let partition_data = vec![PartitionProduceData { index, records: Some(records.into()) }];
    let data =
        TopicProduceData { name: topic.name.to_string(), partition_data, ..Default::default() };
    let timeout_ms = PRODUCE_TIMEOUT.as_millis() as i32;
    let request =
        ProduceRequest { transactional_id: None, acks: -1, timeout_ms, topic_data: vec![data] };
    let to = cluster.address_of(leader).ok_or(Code::LEADER_NOT_AVAILABLE)?;
    let sent = cluster.links.request(
        &to,
        Lane::DeadLetters,
        &request,
        PRODUCE_VERSION,
        2 * PRODUCE_TIMEOUT,
    );
    let result =
        sent.await.map_err(failure)?.responses.pop().and_then(|mut t| t.partition_responses.pop());
    let result = result.ok_or(Code::UNKNOWN_SERVER_ERROR)?;
    match Code(result.error_code) {
        Code::NONE => Ok(()),
        code => Err(result.error_message.map_or(code.into(), |message| Error::new(code, message))),
    }
}

/// A codec that the topic stores as it is, so that the batch does not grow in the append.
fn codec_of(compression: Compression) -> Codec {
    match compression {
        Compression::Uncompressed => Codec::None,
        Compression::Gzip(_) => Codec::Gzip,
        Compression::Snappy => Codec::Snappy,
        Compression::Lz4(_) => Codec::Lz4,
        Compression::Zstd(_) | Compression::Producer => Codec::Zstd,
    }
}

fn failure(reason: impl std::fmt::Display) -> Error {
    Error::new(Code::UNKNOWN_SERVER_ERROR, reason.to_string())
}

/// Builds a record batch from as many letters as fit.
struct LetterBatch {
    group: Arc<str>,
    source: Arc<PartitionLog>,
    /// The records below this offset are deleted.
    start_offset: i64,
    archived: Vec<BatchLocation>,
    timestamp_ms: i64,
    bytes_max: usize,
    codec: Codec,
    /// Replaces the builder's batch: one letter that fits only if it is compressed.
    compressed: Option<Vec<u8>>,
    /// Still to be added. Cleared when the batch is full.
    letters: Letters,
    builder: BatchBuilder,
    offsets: Vec<i64>,
    /// The last offset that was added without its record.
    uncopied: Option<i64>,
}

impl LetterBatch {
    /// Blocks on the disk.
    fn fill(mut self, copy: bool) -> Result<Self> {
        while let Some(&offset) = self.letters.keys().next() {
            if copy && offset >= self.start_offset {
                match self.copy_batch(offset) {
                    // The record may just have moved to the archive. The next write finds out.
                    Err(error @ ReadError::OffsetOutOfRange { log_start, .. })
                        if offset < log_start =>
                    {
                        return Err(error.into());
                    }
                    Err(
                        ReadError::OffsetOutOfRange { .. }
                        | ReadError::Log(LogError::Corrupt { .. }),
                    ) => {}
                    result => result?,
                }
            }
            self.add(offset, None);
        }
        Ok(self)
    }

    /// Adds the letters of all records in the source batch at `offset`.
    fn copy_batch(&mut self, offset: i64) -> Result<(), ReadError> {
        let log = self.source.clone();
        if let Some(batch) = self.archived.iter().find(|b| offset < b.offsets.end).cloned() {
            let add = |record: RecordRef<'_>| self.add(record.offset, Some(&record));
            return Ok(reader::for_each_record(&log, &batch, add)?);
        }
        // A new leader's high watermark may still be below the offset.
        let slice = log.read(offset, 1, ReadUpTo::LogEnd, true)?;
        for batch in slice.batches(log.path()) {
            reader::for_each_record(&log, &batch?, |record| {
                self.add(record.offset, Some(&record));
            })?;
        }
        Ok(())
    }

    /// Does nothing unless `offset` still needs a letter.
    fn add(&mut self, offset: i64, record: Option<&RecordRef<'_>>) {
        let Some((delivery_count, reason)) = self.letters.get(&offset) else { return };
        let context = [
            ("topic", self.source.topic().to_owned()),
            ("partition", self.source.partition().to_string()),
            ("offset", offset.to_string()),
            ("group", self.group.to_string()),
            ("delivery.count", delivery_count.to_string()),
            ("message", reason.as_deref().unwrap_or_default().to_owned()),
            ("copied", record.is_some().to_string()),
        ]
        .map(|(name, value)| (format!("{HEADER_PREFIX}{name}"), value));

        let headers: Vec<_> = record
            .into_iter()
            .flat_map(RecordRef::headers)
            .filter(|(name, _)| !name.starts_with(HEADER_PREFIX.as_bytes()))
            .chain(context.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))))
            .collect();

        let (key, value) = record.map_or((None, None), |record| (record.key, record.value));
        let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let header_bytes = headers.iter().map(|(name, value)| name.len() + len(*value)).sum();
        let size = self.builder.size_estimate()
            + record_size_max(len(key), len(value), headers.len(), header_bytes);
        if size > self.bytes_max.min(BATCH_BYTES_TARGET) && !self.builder.is_empty() {
            return self.letters.clear();
        }

        if size > self.bytes_max && record.is_some() {
            let options = BuilderOptions { codec: self.codec, ..BuilderOptions::default() };
            let mut alone = BatchBuilder::new(options);
            let added = alone.append(self.timestamp_ms, key, value, headers.into_iter());
            let fits = |batch: &Vec<u8>| {
                batch.len() <= self.bytes_max && size <= DECOMPRESSED_BATCH_BYTES_MAX
            };
            self.compressed = added.and_then(|_| alone.finish()).ok().filter(fits);
            if self.compressed.is_none() {
                return self.add(offset, None);
            }
            self.offsets.push(offset);
            return self.letters.clear();
        }

        let added = self.builder.append(self.timestamp_ms, key, value, headers.into_iter());
        added.expect("the size was checked");
        self.letters.remove(&offset);
        self.offsets.push(offset);
        if record.is_none() {
            self.uncopied = Some(offset);
        }
    }
}
