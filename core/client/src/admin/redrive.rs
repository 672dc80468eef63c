//! Redrive: produces a share group's dead letters to their source topics again.
//!
//! Each batch is written in one transaction with a checkpoint, so an interrupted redrive resumes
//! exactly, and a concurrent one is fenced. Checkpoints are in a compacted topic, because committed
//! offsets expire, and the letters would then be redriven again. No letter is deleted.

mod progress;

use super::group_configs::{Configs, DEAD_LETTER_TOPIC, is_denial};
use super::{Admin, OffsetSpec};
use crate::config::Config;
use crate::consumer::{Consumer, Event, RecordRef, RecordSet};
use crate::producer::{Producer, ProducerRecord};
use crate::types::{TopicMetadata, TopicPartition};
use progress::Progress;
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

/// A job may fit its topic only with one of these.
const CODECS: [&str; 3] = ["zstd", "gzip", "none"];

/// Overrides the admin client's properties for the producer and the consumers.
const OVERRIDES: [(&str, &str); 13] = [
    ("allow.auto.create.topics", "false"),
    ("acks", "all"),
    ("compression.level", "9"),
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
    /// Redrives only the records of this source topic.
    pub topic: Option<String>,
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
    /// Several topics are separated by commas.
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
        let configs = Configs(self.group_configs(group, timeout)?);
        let named = configs.value(DEAD_LETTER_TOPIC);
        if named.is_empty() {
            let reason = format!("group {group} has no dead-letter topic: set {DEAD_LETTER_TOPIC}");
            return Err(Error::invalid_arg(reason));
        }
        let sources = options.topic.as_deref().map_or(configs.queue_topics(), |topic| vec![topic]);
        let own = sources.into_iter().filter_map(|source| configs.dead_letter_topic(source));
        // The named topic has the letters of any source from before it joined the queue.
        let mut names = vec![named.to_owned()];
        names.extend(own.filter(|name| name != named));
        let of_source = options.topic.as_ref().and_then(|t| configs.dead_letter_topic(t));
        let dead_letter_topic = of_source.unwrap_or_else(|| names.join(","));
        let mut report = RedriveReport { dead_letter_topic, ..Default::default() };
        for name in names {
            let mut redrive = Redrive {
                admin: self,
                group,
                options,
                timeout,
                checkpoints: TopicPartition::new(format!("{name}.redrive"), 0),
                originals: Reader::new(self, "read_uncommitted", timeout)?,
                batch_records_max: BATCH_RECORDS_MAX,
                targets: HashMap::new(),
                seen: Default::default(),
                report: &mut report,
            };
            redrive.run(&name).map_err(|e| with_redrive_acls(e, &name))?;
        }
        Ok(report)
    }

    fn derived_config(&self, extra: &[(&str, &str)]) -> Result<Config> {
        let inherited = self.inner.properties.iter().map(|(name, value)| (*name, value.as_str()));
        // The user's fetch size and linger time could contradict the overrides.
        let inherited = inherited.filter(|(name, _)| {
            !name.starts_with("group.") && !matches!(*name, "fetch.max.bytes" | "linger.ms")
        });
        let mut config = Config::read(inherited.chain(OVERRIDES).chain(extra.iter().copied()))?;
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
    batch_records_max: usize,
    /// The partition counts of the target topics.
    targets: HashMap<String, i32>,
    /// The source and content hash of recent letters, in two generations.
    seen: [HashSet<(TopicPartition, i64, u64)>; 2],
    report: &'a mut RedriveReport,
}

impl Redrive<'_> {
    /// If a job is too large, it resumes from the checkpoint with single jobs and the next codec.
    fn run(&mut self, dead_letter_topic: &str) -> Result<()> {
        let (mut codec, mut failures) = (0, 0);
        loop {
            let before = self.report.redriven;
            let error = match self.resume(dead_letter_topic, CODECS[codec]) {
                Err(e) if e.code == Code::MSG_SIZE_TOO_LARGE => e,
                result => return result,
            };
            failures = if self.report.redriven > before { 1 } else { failures + 1 };
            if failures > CODECS.len() {
                return Err(error);
            }
            codec = (codec + 1) % CODECS.len();
            (self.batch_records_max, self.seen) = (1, Default::default());
        }
    }

    fn resume(&mut self, dead_letter_topic: &str, codec: &str) -> Result<()> {
        let topic = self.topic(dead_letter_topic)?;
        // Fence the previous redrive before reading its checkpoints.
        let producer = (!self.options.dry_run).then(|| self.producer(codec)).transpose()?;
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
            let mut progress = Progress::new(&checkpoints, key, self.options.topic.as_deref());
            range.start = range.start.max(progress.start_offset());
            if range.start > range.end {
                let reason = format!(
                    "{tp} was truncated below the redrive checkpoint {}: delete the topic {} to \
                     redrive all of its letters",
                    range.start, self.checkpoints.topic
                );
                return Err(Error::new(Code::OFFSET_OUT_OF_RANGE, reason));
            }
            while !range.is_empty() && !self.at_limit() {
                let committed = self.report.clone();
                let batch = self.next_batch(&mut reader, &tp, &mut range, &mut progress)?;
                if let Some(producer) = &producer {
                    self.commit(producer, &batch, &progress.key(), range.start)
                        .inspect_err(|_| *self.report = committed)?;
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

    fn producer(&self, codec: &str) -> Result<Producer> {
        let name = &*self.checkpoints.topic;
        self.admin.ensure_topic(name, 1, &[("cleanup.policy", "compact")], self.timeout)?;
        let properties = [("transactional.id", name), ("compression.codec", codec)];
        let producer = Producer::with(self.admin.derived_config(&properties)?)?;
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
        progress: &mut Progress<'_>,
    ) -> Result<Vec<Job>> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while batch.len() < self.batch_records_max && bytes < BATCH_BYTES_MAX && !self.at_limit() {
            let Some(letter) = reader.next(tp, range)? else { break };
            if let Some(job) = self.resolve(&only(&letter), progress)? {
                bytes += job.bytes();
                batch.push(job);
                self.report.redriven += 1;
            }
        }
        Ok(batch)
    }

    /// The record to produce for a letter; None if it is not selected or has been counted.
    fn resolve(
        &mut self,
        letter: &RecordRef<'_>,
        progress: &mut Progress<'_>,
    ) -> Result<Option<Job>> {
        if header(letter, "group") != Some(self.group.as_bytes()) {
            return Ok(None);
        }
        let Some((source, offset)) = source(letter) else {
            self.report.unrecoverable += 1;
            return Ok(None);
        };
        if !progress.selects(&source.topic, letter.offset) {
            return Ok(None);
        }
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
        let send_all = || {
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
        };
        producer.transaction(self.timeout, |_| match send_all() {
            // An earlier record has failed. The commit fails too, and has that record's error code.
            Err(e) if e.txn_requires_abort() => Ok(()),
            result => result,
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
        let consumer = Consumer::with(admin.derived_config(&[("isolation.level", isolation)])?)?;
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

fn with_redrive_acls(error: Error, name: &str) -> Error {
    if !is_denial(&error) && error.code != Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED {
        return error;
    }
    let reason = format!(
        "{}. A redrive needs the ACLs Read on topic {name}, Read and Write on topic \
         {name}.redrive, and Write on the transactional id {name}.redrive and on the jobs' topic",
        error.message().trim_end_matches('.')
    );
    Error::new(error.code, reason)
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
