//! Redrive: produces a share group's dead letters to their source topics again.
//!
//! Each batch is written in one transaction with a checkpoint, so an interrupted redrive resumes
//! exactly, and a concurrent one is fenced. Checkpoints are in a compacted topic, because committed
//! offsets expire, and the letters would then be redriven again. No letter is deleted.

use super::{Admin, OffsetSpec};
use crate::config::Config;
use crate::consumer::{Consumer, Event, RecordRef, RecordSet};
use crate::producer::{Producer, ProducerRecord};
use crate::types::{TopicMetadata, TopicPartition};
use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

/// The prefix of the headers that the broker adds to a dead letter (KIP-1191).
const HEADER_PREFIX: &str = "__dlq.errors.";
const BATCH_RECORDS_MAX: usize = 1_000;
const BATCH_BYTES_MAX: usize = 8 << 20;
/// At least this many recent letters are remembered, to detect those that a failover repeated.
const DEDUPLICATION_WINDOW: usize = 100_000;

/// Overrides the admin client's properties for the producer and the consumers.
const OVERRIDES: [(&str, &str); 12] = [
    ("allow.auto.create.topics", "false"),
    ("acks", "all"),
    ("enable.idempotence", "true"),
    ("retries", "2147483647"),
    ("max.in.flight.requests.per.connection", "5"),
    ("message.max.bytes", "1000000000"),
    ("message.timeout.ms", "60000"),
    ("transaction.timeout.ms", "60000"),
    ("auto.offset.reset", "error"),
    ("enable.partition.eof", "true"),
    ("fetch.wait.max.ms", "10"),
    ("isolation.level", "read_committed"),
];

/// The options of [`Admin::redrive`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RedriveOptions {
    /// Stops after this many records.
    pub max_records: Option<u64>,
    /// Writes to this topic, instead of each record's source partition.
    pub to_topic: Option<String>,
    /// Only counts the records.
    pub dry_run: bool,
}

/// The result of [`Admin::redrive`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RedriveReport {
    pub dead_letter_topic: String,
    pub redriven: u64,
    /// Letters that repeated an earlier one of this run.
    pub duplicates: u64,
    /// Letters that have no copy of their record, and whose original has been deleted.
    pub unrecoverable: u64,
}

impl Admin {
    /// Produces a share group's dead letters to their source topics, as new records. It continues
    /// after the previous redrive, and ignores letters that arrive meanwhile. Readers with
    /// `read_committed` see each record once, even if a redrive is interrupted and repeated.
    ///
    /// `DEAD_LETTER_TOPIC.redrive` names both the checkpoint topic and the transactional id.
    /// `timeout` applies to each step.
    pub fn redrive(
        &self,
        group: &str,
        options: &RedriveOptions,
        timeout: Duration,
    ) -> Result<RedriveReport> {
        let name = self.dead_letter_topic(group, timeout)?.ok_or_else(|| {
            Error::invalid_arg(format!(
                "group {group} has no dead-letter topic: set errors.deadletterqueue.topic.name"
            ))
        })?;
        let mut redrive = Redrive {
            admin: self,
            group,
            options,
            timeout,
            checkpoints: TopicPartition::new(format!("{name}.redrive"), 0),
            originals: Reader::new(self, "read_uncommitted", timeout)?,
            targets: HashMap::new(),
            seen: Default::default(),
            report: RedriveReport { dead_letter_topic: name, ..Default::default() },
        };
        redrive.run().map(|()| redrive.report)
    }

    fn derived_config(&self, extra: (&str, &str)) -> Result<Config> {
        let inherited = self.inner.properties.iter().map(|(name, value)| (*name, value.as_str()));
        let inherited = inherited.filter(|(name, _)| !name.starts_with("group."));
        let mut config = Config::read(inherited.chain(OVERRIDES).chain([extra]))?;
        config.shared_sasl.clone_from(&self.inner.cluster.cfg.sasl);
        Ok(config)
    }
}

struct Redrive<'a> {
    admin: &'a Admin,
    group: &'a str,
    options: &'a RedriveOptions,
    timeout: Duration,
    checkpoints: TopicPartition,
    originals: Reader<'a>,
    /// The partition counts of the target topics.
    targets: HashMap<String, i32>,
    /// The source and content hash of recent letters, in two generations.
    seen: [HashSet<(TopicPartition, i64, u64)>; 2],
    report: RedriveReport,
}

impl Redrive<'_> {
    fn run(&mut self) -> Result<()> {
        let topic = self.topic(&self.report.dead_letter_topic)?;
        // Fence the previous redrive before reading its checkpoints.
        let producer = (!self.options.dry_run).then(|| self.producer()).transpose()?;
        let mut reader = Reader::new(self.admin, "read_committed", self.timeout)?;
        let checkpoints = self.load_checkpoints(&mut reader)?;
        // Fix all end offsets first, or a record that fails again could be redriven forever.
        let mut ranges = Vec::new();
        for p in &topic.partitions {
            let tp = TopicPartition::new(topic.name.clone(), p.id);
            ranges.push((reader.offsets(&tp)?, tp));
        }
        for (mut range, tp) in ranges {
            let key = format!("{}/{}/{}", topic.id, tp.partition, self.group);
            range.start = range.start.max(checkpoints.get(key.as_bytes()).copied().unwrap_or(0));
            if range.start > range.end {
                let reason = format!(
                    "{tp} was truncated below the redrive checkpoint {}: delete the topic {} to \
                     redrive all of its letters",
                    range.start, self.checkpoints.topic
                );
                return Err(Error::new(Code::OFFSET_OUT_OF_RANGE, reason));
            }
            while !range.is_empty() && !self.at_limit() {
                let batch = self.next_batch(&mut reader, &tp, &mut range)?;
                if let Some(producer) = &producer {
                    self.commit(producer, &batch, &key, range.start)?;
                }
            }
        }
        Ok(())
    }

    fn at_limit(&self) -> bool {
        self.options.max_records.is_some_and(|max| self.report.redriven >= max)
    }

    fn topic(&self, name: &str) -> Result<TopicMetadata> {
        let topic = self.admin.describe_topics(&[name], self.timeout)?.remove(0);
        match &topic.error {
            Some(e) => Err(Error::new(e.code, format!("topic {name}: {}", e.message()))),
            None => Ok(topic),
        }
    }

    fn producer(&self) -> Result<Producer> {
        let name = &*self.checkpoints.topic;
        self.admin.ensure_topic(name, 1, Some(("cleanup.policy", "compact")), self.timeout)?;
        let producer = Producer::with(self.admin.derived_config(("transactional.id", name))?)?;
        producer.set_reports(false);
        producer.init_transactions(self.timeout)?;
        Ok(producer)
    }

    fn load_checkpoints(&self, reader: &mut Reader<'_>) -> Result<HashMap<Vec<u8>, i64>> {
        let mut range = match reader.offsets(&self.checkpoints) {
            Err(e) if self.options.dry_run && is_missing(&e) => 0..0,
            range => range?,
        };
        let mut checkpoints = HashMap::new();
        while let Some(set) = reader.next(&self.checkpoints, &mut range)? {
            let r = only(&set);
            let offset = parse(r.value).ok_or_else(|| {
                let reason = format!("{} has no checkpoint at {}", self.checkpoints, r.offset);
                Error::new(Code::BAD_MSG, reason)
            })?;
            checkpoints.insert(r.key.unwrap_or_default().to_vec(), offset);
        }
        Ok(checkpoints)
    }

    /// Resolves a batch before its transaction begins, so that a failed lookup aborts nothing.
    fn next_batch(
        &mut self,
        reader: &mut Reader<'_>,
        tp: &TopicPartition,
        range: &mut Range<i64>,
    ) -> Result<Vec<Job>> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while batch.len() < BATCH_RECORDS_MAX && bytes < BATCH_BYTES_MAX && !self.at_limit() {
            let Some(letter) = reader.next(tp, range)? else { break };
            if let Some(job) = self.resolve(&only(&letter))? {
                bytes += job.bytes();
                batch.push(job);
                self.report.redriven += 1;
            }
        }
        Ok(batch)
    }

    /// The record to produce for a letter; None if it is another group's or has been counted.
    fn resolve(&mut self, letter: &RecordRef<'_>) -> Result<Option<Job>> {
        if header(letter, "group") != Some(self.group.as_bytes()) {
            return Ok(None);
        }
        let Some((source, offset)) = source(letter) else {
            self.report.unrecoverable += 1;
            return Ok(None);
        };
        if self.is_duplicate(&source, offset, letter) {
            self.report.duplicates += 1;
            return Ok(None);
        }
        // Apache Kafka does not say whether a letter is a copy.
        let has_content = letter.key.is_some() || letter.value.is_some();
        if parse(header(letter, "copied")).unwrap_or(has_content) {
            return Ok(Some(Job::new(self.target(&source)?, letter)));
        }
        let Some(original) = self.originals.at(&source, offset)? else {
            self.report.unrecoverable += 1;
            return Ok(None);
        };
        Ok(Some(Job::new(self.target(&source)?, &only(&original))))
    }

    /// Compares the content too, because a recreated topic reuses offsets.
    fn is_duplicate(&mut self, source: &TopicPartition, offset: i64, r: &RecordRef<'_>) -> bool {
        let mut hasher = DefaultHasher::new();
        (r.key, r.value).hash(&mut hasher);
        let id = (source.clone(), offset, hasher.finish());
        if self.seen[0].len() >= DEDUPLICATION_WINDOW {
            self.seen[1] = std::mem::take(&mut self.seen[0]);
        }
        self.seen[1].contains(&id) || !self.seen[0].insert(id)
    }

    fn target(&mut self, source: &TopicPartition) -> Result<TopicPartition> {
        let name = self.options.to_topic.as_deref().unwrap_or(&source.topic);
        if !self.targets.contains_key(name) {
            self.targets.insert(name.to_owned(), self.topic(name)?.partitions.len() as i32);
        }
        let same = name == &*source.topic && source.partition < self.targets[name];
        Ok(if same { source.clone() } else { TopicPartition::new(name, crate::PARTITION_ANY) })
    }

    fn commit(&self, producer: &Producer, batch: &[Job], key: &str, next: i64) -> Result<()> {
        let send = |record: &ProducerRecord<'_>| match producer.send(record) {
            Err(e) if e.code == Code::QUEUE_FULL => {
                // If the flush times out, the second attempt fails.
                let _ = producer.flush(self.timeout);
                producer.send(record)
            }
            result => result,
        };
        producer.transaction(self.timeout, |_| {
            for job in batch {
                let headers: Vec<_> = job.headers.iter().map(|h| (&*h.0, h.1.as_deref())).collect();
                send(&ProducerRecord {
                    key: job.key.as_deref(),
                    value: job.value.as_deref(),
                    headers: &headers,
                    ..ProducerRecord::to(&job.target.topic).partition(job.target.partition)
                })?;
            }
            send(
                &ProducerRecord::text(&self.checkpoints.topic, key, &next.to_string()).partition(0),
            )
        })
    }
}

/// A record to redrive. It is a copy, since a slice would keep its whole fetch in memory.
struct Job {
    target: TopicPartition,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(String, Option<Vec<u8>>)>,
}

impl Job {
    fn new(target: TopicPartition, r: &RecordRef<'_>) -> Self {
        let headers = r.headers().filter(|(name, _)| !name.starts_with(HEADER_PREFIX));
        let headers = headers.map(|(name, value)| (name.into(), value.map(Vec::from))).collect();
        Self { target, key: r.key.map(Vec::from), value: r.value.map(Vec::from), headers }
    }

    fn bytes(&self) -> usize {
        let len = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers = self.headers.iter().map(|h| size_of_val(h) + h.0.len() + len(&h.1));
        len(&self.key) + len(&self.value) + headers.sum::<usize>()
    }
}

/// Reads single records by offset.
struct Reader<'a> {
    admin: &'a Admin,
    consumer: Consumer,
    timeout: Duration,
    position: Option<(TopicPartition, i64)>,
}

impl<'a> Reader<'a> {
    fn new(admin: &'a Admin, isolation: &str, timeout: Duration) -> Result<Self> {
        let consumer = Consumer::with(admin.derived_config(("isolation.level", isolation))?)?;
        Ok(Self { admin, consumer, timeout, position: None })
    }

    /// From the log start offset to the high watermark.
    fn offsets(&self, tp: &TopicPartition) -> Result<Range<i64>> {
        let offset = |spec| {
            let mut rows = self.admin.list_offsets(&[(tp.clone(), spec)], false, self.timeout)?;
            rows.remove(0).1.map(|listed| listed.offset)
        };
        Ok(offset(OffsetSpec::Earliest)?..offset(OffsetSpec::Latest)?)
    }

    /// None if the record has been deleted.
    fn at(&mut self, tp: &TopicPartition, offset: i64) -> Result<Option<RecordSet>> {
        match self.offsets(tp) {
            Ok(range) if range.contains(&offset) => self.next(tp, &mut (offset..offset + 1)),
            Err(e) if !is_missing(&e) => Err(e),
            _ => Ok(None),
        }
    }

    /// Removes the first record from `range`, and returns it. Waits for open transactions.
    fn next(&mut self, tp: &TopicPartition, range: &mut Range<i64>) -> Result<Option<RecordSet>> {
        if range.is_empty() {
            return Ok(None);
        }
        if self.position.take() != Some((tp.clone(), range.start)) {
            self.consumer.unassign()?;
            self.consumer.assign(&[tp.at(range.start)])?;
        }
        let cluster = &self.admin.inner.cluster;
        let began_ms = cluster.now_ms();
        loop {
            if cluster.is_closed() {
                return Err(Error::new(Code::DESTROY, "the admin client was closed"));
            }
            for event in self.consumer.poll(1, Duration::from_millis(100))? {
                match event {
                    Event::Records(set) if set.first_offset() < range.end => {
                        range.start = set.first_offset() + 1;
                        self.position = Some((tp.clone(), range.start));
                        return Ok(Some(set));
                    }
                    Event::Records(_) => range.start = range.end,
                    Event::PartitionEof { offset, .. } => range.start = offset.min(range.end),
                    Event::Error(e) if !super::call::is_transient(e.code) => return Err(e),
                    _ => {}
                }
            }
            if range.is_empty() {
                return Ok(None);
            }
            if (cluster.now_ms() - began_ms) as u128 > self.timeout.as_millis() {
                let reason = format!(
                    "cannot read {tp} at {}: it is unavailable, or has an open transaction",
                    range.start
                );
                return Err(Error::new(Code::TIMED_OUT, reason));
            }
        }
    }
}

fn is_missing(e: &Error) -> bool {
    matches!(e.code, Code::UNKNOWN_TOPIC_OR_PART | Code::UNKNOWN_PARTITION)
}

fn only(set: &RecordSet) -> RecordRef<'_> {
    set.get(0).expect("a poll returns no empty set")
}

fn parse<T: FromStr>(bytes: Option<&[u8]>) -> Option<T> {
    str::from_utf8(bytes?).ok()?.parse().ok()
}

/// The last value, because the broker appends its headers to those of the record.
fn header<'a>(letter: &RecordRef<'a>, name: &str) -> Option<&'a [u8]> {
    letter.headers().filter(|h| h.0.strip_prefix(HEADER_PREFIX) == Some(name)).last()?.1
}

fn source(letter: &RecordRef<'_>) -> Option<(TopicPartition, i64)> {
    let topic: String = parse(header(letter, "topic"))?;
    let partition = parse(header(letter, "partition")).filter(|&p| p >= 0)?;
    Some((TopicPartition::new(topic, partition), parse(header(letter, "offset"))?))
}
