//! Data directory options and partition configuration (Kafka's `LogConfig`). The broker fills them
//! from its properties.

use crate::key_index::KeyIndexMemory;
use wellhead_base::env::Rng;
use wellhead_record::partitioner::Partitioner;

/// When an appended batch counts as durable, so becomes visible and is acknowledged (topic config
/// `wellhead.durability`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Durability {
    /// After fdatasync, shared by everything that arrived while the last one ran.
    #[default]
    Fsync,
    /// Immediately; the operating system writes it back later (Kafka's default).
    PageCache,
}

/// `cleanup.policy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    pub delete: bool,
    pub compact: bool,
}

/// `compression.type` with its level (None: the codec's own default).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Compression {
    /// As the producer sent it.
    #[default]
    Producer,
    Uncompressed,
    Gzip(Option<i32>),
    Snappy,
    Lz4(Option<i32>),
    Zstd(Option<i32>),
}

/// `wellhead.key.partitioner`: the one partition that each key of a topic belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyPlacement {
    /// One that hashes every key.
    pub partitioner: Partitioner,
    pub partitions: u32,
}
impl KeyPlacement {
    pub fn partition_of(self, key: &[u8]) -> i32 {
        self.partitioner.choose(Some(key), self.partitions.max(1), &mut Rng::seeded(0)).unwrap_or(0)
    }
}

/// One partition's configuration. Sizes are bytes, times milliseconds; defaults are Kafka's.
#[derive(Debug, Clone, PartialEq)]
pub struct LogConfig {
    /// `segment.bytes`: a segment is rolled before it would grow past this.
    pub segment_bytes: u64,
    /// `segment.ms`: a segment is rolled when its first record is this much older than the next
    /// one.
    pub segment_ms: i64,
    /// `segment.jitter.ms`: up to this much is taken off `segment_ms`, a fixed share for each
    /// partition.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`: a segment is rolled when one of its indexes is this large.
    pub segment_index_bytes: u64,
    /// `index.interval.bytes`: an index entry at most every so many bytes of log.
    pub index_interval_bytes: u64,
    /// `max.message.bytes`: the largest batch.
    pub max_message_bytes: u64,
    /// `retention.bytes`: the oldest segments are deleted while this much would remain. Negative:
    /// no limit.
    pub retention_bytes: i64,
    /// `retention.ms`: segments whose newest record is older are deleted. Negative: no limit.
    pub retention_ms: i64,
    /// `retention.ms` counts from a segment's last write if that is later than its newest record.
    pub retains_from_arrival: bool,
    /// `cleanup.policy`.
    pub cleanup: CleanupPolicy,
    /// `min.cleanable.dirty.ratio`.
    pub min_cleanable_dirty_ratio: f64,
    /// `min.compaction.lag.ms`: records younger than this are not compacted.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: a record older than this makes its log due whatever the ratio.
    pub max_compaction_lag_ms: i64,
    /// `delete.retention.ms`: how long a compacted tombstone stays for readers.
    pub delete_retention_ms: i64,
    /// `compression.type`.
    pub compression: Compression,
    /// `message.timestamp.type` is `LogAppendTime`.
    pub log_append_time: bool,
    /// `message.timestamp.before.max.ms`.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`.
    pub timestamp_after_max_ms: i64,
    /// `producer.id.expiration.ms`: an idempotent producer is forgotten after so long without an
    /// append.
    pub producer_id_expiration_ms: i64,
    /// `wellhead.durability`.
    pub durability: Durability,
    /// `flush.messages`: under `page-cache`, an append waits for a sync once this many records are
    /// unsynced, as in Kafka.
    pub flush_messages: i64,
    /// `flush.ms`: under class `page-cache`, an append this long after the last sync asks for one
    /// and does not wait for it.
    pub flush_ms: i64,
    /// `wellhead.key.index`.
    pub key_index: bool,
    /// Rejects a client's records whose keys belong to another partition.
    pub key_placement: Option<KeyPlacement>,
}
impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 86_400_000,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            max_message_bytes: 1_048_588,
            retention_bytes: -1,
            retention_ms: 7 * 86_400_000,
            retains_from_arrival: false,
            cleanup: CleanupPolicy { delete: true, compact: false },
            min_cleanable_dirty_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            delete_retention_ms: 86_400_000,
            compression: Compression::Producer,
            log_append_time: false,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: 3_600_000,
            producer_id_expiration_ms: 86_400_000,
            durability: Durability::Fsync,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            key_index: false,
            key_placement: None,
        }
    }
}

/// Which thread runs the group commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CommitMode {
    /// A thread of the data directory, woken by appends.
    #[default]
    Thread,
    /// The caller, through `LogDir::commit_now`. For deterministic tests and simulations.
    Manual,
}

/// A data directory's options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogDirOptions {
    pub commit: CommitMode,
    /// Whether sealed indexes may be mapped into memory. A node leaves it off: an I/O error on a
    /// map is a signal.
    pub mmap_indexes: bool,
    /// The partitions have other replicas. After an unclean shutdown, leader epochs are rebuilt
    /// from the batches.
    pub replicated: bool,
    /// Files kept open beyond those being written; the longest unused are closed first.
    pub open_files_max: usize,
    /// `log.flush.offset.checkpoint.interval.ms`: how often the commit thread writes the recovery
    /// points, in milliseconds.
    pub checkpoint_interval_ms: i64,
    /// `wellhead.journal.bytes`: the commit journal's two files have half of this each, when they
    /// have been filled once; 0: no journal.
    pub journal_bytes: u64,
    /// Partitions that may have bytes in the journal and not yet in their own files, durably; each
    /// keeps up to three files open.
    pub journal_partitions_max: usize,
    /// A random key that distinguishes journal groups from record data. With 0, one is generated.
    pub journal_key: u64,
    /// `log.cleaner.dedupe.buffer.size`: memory of one compaction's map of keys, in bytes.
    pub dedupe_buffer_bytes: usize,
    /// How long a close continues an unfinished recovery. The next open does the rest.
    pub recover_at_close_ms: i64,
    /// `wellhead.disk.reserve.bytes`; see `LogDir::fill_reserve`.
    pub reserve_bytes: u64,
    /// Shared by a node's directories.
    pub key_index_memory: KeyIndexMemory,
}
impl Default for LogDirOptions {
    fn default() -> Self {
        Self {
            commit: CommitMode::Thread,
            mmap_indexes: false,
            replicated: false,
            open_files_max: 512,
            checkpoint_interval_ms: 60_000,
            journal_bytes: 64 << 20,
            journal_partitions_max: 200,
            journal_key: 0,
            dedupe_buffer_bytes: 128 << 20,
            recover_at_close_ms: 500,
            reserve_bytes: 0,
            key_index_memory: KeyIndexMemory::default(),
        }
    }
}
