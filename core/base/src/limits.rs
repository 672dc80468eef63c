//! Limits shared by several crates. Configurable limits have their defaults in `props`, and limits
//! of a single module are defined there.

/// Kafka's limit of a topic name (`Topic.MAX_NAME_LENGTH`).
pub const TOPIC_NAME_LEN_MAX: usize = 249;
/// The largest request frame a server reads (`socket.request.max.bytes`).
pub const REQUEST_BYTES_MAX: usize = 104_857_600;
/// The largest response frame our client reads (`receive.message.max.bytes` may lower it).
pub const RESPONSE_BYTES_MAX: usize = 1_000_000_000;
/// A read buffer grows by at most this much before the bytes that justify it have arrived.
pub const READ_AHEAD_BYTES: usize = 64 * 1024;
/// In-flight requests per connection. Further requests wait in the socket.
pub const IN_FLIGHT_PER_CONNECTION_MAX: usize = 64;
/// Connections a server accepts (`max.connections`); one more is closed with a log line.
pub const CONNECTIONS_MAX: usize = 10_000;
/// Connections per IPv4 address or IPv6 /64 network (`max.connections.per.ip`), so that one host
/// cannot exhaust the limit.
pub const CONNECTIONS_PER_IP_MAX: usize = 4_000;
/// Bytes of partially received requests over all connections (`queued.max.request.bytes`).
pub const QUEUED_REQUEST_BYTES_MAX: usize = 256 * 1024 * 1024;
/// How long a partially received request may stall (`wellhead.partial.request.ms`).
pub const PARTIAL_REQUEST_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);
/// The minimum transfer rate of a request after that time.
pub const FRAME_BYTES_PER_SECOND_MIN: u64 = 16 * 1024;
/// Unknown tagged fields in one message; they are skipped and never kept.
pub const UNKNOWN_TAGS_MAX: usize = 1_024;
/// Elements of all arrays of one request: topics, partitions, groups, configs. A handler takes some
/// hundred bytes for each, however short it is on the wire.
pub const REQUEST_ELEMENTS_MAX: usize = 250_000;
/// Partitions, topics or groups per request of our clients. Larger calls are split.
pub const CLIENT_REQUEST_ELEMENTS_MAX: usize = 50_000;
/// The maximum decompressed size of one batch, regardless of its declared size.
pub const DECOMPRESSED_BATCH_BYTES_MAX: usize = 256 * 1024 * 1024;
/// A produced batch that decompresses to more than this is validated as a stream, to bound memory.
pub const BUFFERED_VALIDATION_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The decompressed size limit of a batch that the broker recompresses, and so holds in memory: 100
/// times its compressed size, and at least `PRODUCED_BATCH_BYTES_FLOOR`.
pub const fn produced_batch_bytes_max(compressed: usize) -> usize {
    let scaled = compressed.saturating_mul(100);
    let wanted =
        if scaled > PRODUCED_BATCH_BYTES_FLOOR { scaled } else { PRODUCED_BATCH_BYTES_FLOOR };
    if wanted < DECOMPRESSED_BATCH_BYTES_MAX { wanted } else { DECOMPRESSED_BATCH_BYTES_MAX }
}
pub const PRODUCED_BATCH_BYTES_FLOOR: usize = 16 * 1024 * 1024;
/// A group member's JoinGroup metadata, over all protocols. More could not be stored, because the
/// group's record must fit the offsets topic's `max.message.bytes`.
pub const GROUP_MEMBER_METADATA_BYTES_MAX: usize = 1024 * 1024;
/// Brokers that a client accepts in a Metadata response.
pub const CLUSTER_BROKERS_MAX: usize = 10_000;
/// The longest client-side throttle. A broker enforces longer ones by not reading the connection.
pub const THROTTLE_MAX: std::time::Duration = std::time::Duration::from_secs(10);
/// A consumer decompresses about this much at a time, and continues once those records are
/// consumed.
pub const FETCH_DECOMPRESSED_BYTES: usize = 16 * 1024 * 1024;
/// Records per batch that a client decodes. The smallest record takes 7 bytes encoded and 48
/// decoded.
pub const RECORDS_PER_BATCH_MAX: i32 = 4_000_000;
/// The base-2 logarithm of the largest zstd window. Other decoders, including Java's, have the same
/// default.
pub const ZSTD_WINDOW_LOG_MAX: u32 = 27;
/// A thread keeps its zstd context from batch to batch unless a frame made it larger than this.
pub const ZSTD_CONTEXT_KEPT_BYTES: usize = 8 * 1024 * 1024;
/// A snapshot of the metadata log; a larger file is damaged.
pub const METADATA_SNAPSHOT_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// One metadata command's batch in the Raft log (Kafka: `KafkaRaftClient.MAX_BATCH_SIZE_BYTES`).
pub const QUORUM_BATCH_BYTES_MAX: usize = 8 * 1024 * 1024;
/// A message between voters. One carries entries up to `QUORUM_SEND_BYTES`, and one entry more.
pub const QUORUM_MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The target size of the entries in one Raft message.
pub const QUORUM_SEND_BYTES: usize = 1024 * 1024;
/// Entries of one message.
pub const QUORUM_ENTRIES_MAX: usize = 4_096;
/// Nodes per cluster. All of them replicate the metadata log.
pub const QUORUM_MEMBERS_MAX: usize = 64;
/// Listeners per voter.
pub const QUORUM_ADDRESSES_MAX: usize = 16;
/// The smallest `segment.bytes` a topic may have (Kafka: 1 MiB; ours also for tests, which roll
/// often).
pub const SEGMENT_BYTES_MIN: i64 = 14;
/// Batches remembered per idempotent producer and partition (Kafka:
/// `ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
pub const PRODUCER_BATCHES_RETAINED: usize = 5;
/// The size of a request before SASL authentication (Kafka: `sasl.server.max.receive.size`).
pub const UNAUTHENTICATED_REQUEST_BYTES_MAX: usize = 524_288;
/// Records of the metadata log that one CreateTopics or CreatePartitions may make: a topic, each of
/// its settings, each partition (Kafka: `QuorumController.MAX_RECORDS_PER_USER_OP`).
pub const METADATA_RECORDS_PER_REQUEST_MAX: usize = 10_000;
/// Replicas that automatic placement gives one broker, which protects its file descriptors and
/// memory.
pub const REPLICAS_PER_BROKER_MAX: usize = 20_000;
/// Length of an offset commit's metadata (`offset.metadata.max.bytes`), as Java counts it: in units
/// of UTF-16.
pub const OFFSET_METADATA_BYTES_MAX: usize = 4_096;
/// How long ListOffsets and DeleteRecords wait for appended records to become durable. After that
/// they use the current high watermark.
pub const DURABILITY_WAIT_MS_MAX: u64 = 5_000;

const _: () = assert!(READ_AHEAD_BYTES < REQUEST_BYTES_MAX);
const _: () = assert!(REQUEST_BYTES_MAX < RESPONSE_BYTES_MAX);
// In the worst case each element has its own topic and a value.
const _: () = assert!(3 * CLIENT_REQUEST_ELEMENTS_MAX < REQUEST_ELEMENTS_MAX);
const _: () = assert!(QUORUM_SEND_BYTES + QUORUM_BATCH_BYTES_MAX < QUORUM_MESSAGE_BYTES_MAX);
const _: () = assert!(CONNECTIONS_PER_IP_MAX < CONNECTIONS_MAX);
