//! What a coordinator implements to be hosted by the runtime.

use crate::partition::TxnMarker;
use wellhead_base::Code;
use wellhead_log::{AppendOrigin, VerificationGuard};
use wellhead_record::{Codec, RecordRef};
use wellhead_state::group::{DeletedTopics, KeyValue, Now};

/// The state of one partition of an internal topic (Kafka's `CoordinatorShard`). It does no I/O.
///
/// An *event-driven* machine replays the log once, when this node becomes the leader. From then on
/// operations and timers change it, and the runtime appends the writes that it queues.
///
/// A *log-driven* machine changes only by replaying committed records, on any replica. Its caller
/// decides on a snapshot, outside the shard's lock. It needs none of the provided methods.
pub(crate) trait StateMachine: Send + Sized + 'static {
    const TOPIC: &'static str;
    const LOG_DRIVEN: bool;
    /// Shared by all shards of a node.
    type Context: Send + Sync;
    /// Returned to the machine when a write commits or fails.
    type Continuation: Send;

    fn new(context: &Self::Context, partition: i32, seed: u64) -> Self;

    /// An error stops the replay, and the next request retries it.
    fn replay(&mut self, now: Now, entry: LogEntry<'_>) -> Result<(), String>;

    /// The whole log is replayed and committed. No operation has run yet.
    fn on_loaded(&mut self, _now: Now) {}

    /// Called after every event, until it returns None.
    fn poll_write(&mut self) -> Option<(Vec<KeyValue>, Self::Continuation)> {
        None
    }

    fn batch_kind(_write: &Self::Continuation) -> BatchKind {
        BatchKind::Plain
    }

    /// Called in the order of the writes. A failed write may still commit.
    fn on_write_complete(&mut self, _now: Now, _then: Self::Continuation, _: Result<(), Code>) {}

    /// The monotonic time of the earliest timer.
    fn next_deadline(&self) -> Option<i64> {
        None
    }

    /// Fires and removes the earliest timer.
    fn on_deadline(&mut self, _now: Now) {}

    /// Called every [`RuntimeConfig::expiry_interval_ms`].
    fn expire(&mut self, _now: Now) {}

    fn on_topics_deleted(&mut self, _topics: &DeletedTopics) {}

    fn on_process_ended(&mut self, _now: Now) {}

    /// This node has lost the partition. [`Self::fail_pending`] follows.
    fn on_resignation(&mut self, _now: Now) {}

    /// Fails the requests that wait for other clients. Pending writes may still complete.
    fn fail_pending(&mut self, _code: Code) {}
}

/// How a write is appended.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum BatchKind {
    #[default]
    Plain,
    /// The machine has already applied these records. If the log rejects them, the machine is
    /// dropped and loaded again.
    Applied,
    /// As part of a client's transaction.
    Transactional { producer_id: i64, producer_epoch: i16, guard: Option<VerificationGuard> },
    /// The write has no other records.
    Marker(TxnMarker),
}

/// One item of a replay. The machine decides whether corruption is fatal.
pub(crate) enum LogEntry<'a> {
    Record(RecordRef<'a>),
    /// A record that its producer's next marker commits or aborts.
    Transactional {
        producer_id: i64,
        record: RecordRef<'a>,
    },
    Marker {
        producer_id: i64,
        commit: bool,
    },
    /// A record of a batch with a bad checksum. Any of its fields may be wrong.
    Corrupt(RecordRef<'a>),
    Unreadable {
        offset: i64,
        records: i64,
        reason: &'a str,
    },
}

impl LogEntry<'_> {
    /// For a machine without transactions, to which corruption is fatal. `keys` names its keys.
    pub fn replay_strictly(
        self,
        keys: &str,
        replay: impl FnOnce(&[u8], Option<&[u8]>) -> Result<(), String>,
    ) -> Result<(), String> {
        let (offset, result) = match self {
            Self::Record(record) => {
                (record.offset, replay(record.key.unwrap_or_default(), record.value))
            }
            Self::Corrupt(record) => (record.offset, Err("its checksum is wrong".to_owned())),
            Self::Unreadable { offset, reason, .. } => (offset, Err(reason.to_owned())),
            Self::Transactional { .. } | Self::Marker { .. } => return Ok(()),
        };
        result.map_err(|reason| {
            format!(
                "the record at offset {offset} cannot be read: {reason}. Its {keys} are \
                 unavailable; `wellhead doctor --data DIR` lists the options"
            )
        })
    }
}

/// How a runtime reads and writes its topic.
#[derive(Clone, Copy)]
pub(crate) struct RuntimeConfig {
    pub read_bytes: usize,
    /// A larger write is split into several batches, and is then not atomic.
    pub batch_bytes: usize,
    pub codec: Codec,
    pub origin: AppendOrigin,
    pub expiry_interval_ms: i64,
}

impl Default for RuntimeConfig {
    fn default() -> Self {
        Self {
            read_bytes: 1 << 20,
            batch_bytes: usize::MAX,
            codec: Codec::None,
            origin: AppendOrigin::Coordinator,
            expiry_interval_ms: i64::MAX,
        }
    }
}
