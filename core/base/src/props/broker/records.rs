//! Broker properties for topics, logs, groups and metadata.

use super::*;

pub const ROWS: &[Property] = &[
    // Topics.
    row(
        "auto.create.topics.enable",
        Kind::Bool,
        "true",
        "Whether a missing topic is created when a client requests it.",
    ),
    row(
        "default.replication.factor",
        Kind::Int(1, 32_767),
        "1",
        "The replication factor of new topics. Unless it is set, they have a replica on each of up \
         to three nodes, and gain those of nodes that join later.",
    ),
    row("delete.topic.enable", Kind::Bool, "true", "Whether topics may be deleted."),
    row("num.partitions", Kind::Int(1, INT_MAX), "1", "The default partition count of new topics."),
    row(
        "wellhead.durability",
        Kind::OneOf(&["fsync", "page-cache"]),
        "fsync",
        "The default for the topic property wellhead.durability.",
    )
    .dynamic(),
    row(
        "wellhead.clock.skew.max.ms",
        Kind::Int(-1, MAX),
        "300000",
        "A cluster member whose clock differs more than this from the quorum's expires nothing. \
         -1 disables the check, and other values below 5000 count as 5000.",
    ),
    row(
        "wellhead.disk.reserve.bytes",
        Kind::Int(0, 1 << 30),
        "2097152",
        "The space that each data directory reserves for ending transactions, committing offsets \
         and deleting data on a full disk, in bytes.",
    ),
    row(
        "wellhead.journal.bytes",
        Kind::Int(0, 1 << 40),
        "67108864",
        "The combined size of the commit journal's two files when full, in bytes. 0 disables \
         the journal, so that each group commit syncs the partitions' own files.",
    ),
    row(
        "wellhead.key.index.memory.bytes",
        Kind::Int(4096, 1 << 40),
        "268435456",
        "The memory that the key indexes of all the node's partitions share, in bytes.",
    ),
    // The log: defaults of topics.
    row(
        "compression.gzip.level",
        Kind::IntOr(-1, 1, 9),
        "-1",
        "The default for the topic property compression.gzip.level.",
    )
    .dynamic(),
    row(
        "compression.lz4.level",
        Kind::Int(1, 17),
        "9",
        "The default for the topic property compression.lz4.level.",
    )
    .dynamic(),
    row(
        "compression.type",
        Kind::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
        "producer",
        "The default for the topic property compression.type.",
    )
    .dynamic(),
    row(
        "compression.zstd.level",
        Kind::Int(-131_072, 22),
        "3",
        "The default for the topic property compression.zstd.level.",
    )
    .dynamic(),
    row(
        "log.cleaner.backoff.ms",
        Kind::Int(0, MAX),
        "15000",
        "How often logs are checked for compaction, in milliseconds.",
    )
    .dynamic(),
    row(
        "log.cleaner.dedupe.buffer.size",
        Kind::Int(1024, MAX),
        "134217728",
        "Memory for the key map of one compaction, in bytes.",
    ),
    row(
        "log.cleaner.delete.retention.ms",
        Kind::Int(0, MAX),
        "86400000",
        "The default for the topic property delete.retention.ms.",
    )
    .dynamic(),
    row("log.cleaner.enable", Kind::Bool, "true", "Whether logs are compacted."),
    row(
        "log.cleaner.max.compaction.lag.ms",
        Kind::Int(1, MAX),
        "9223372036854775807",
        "The default for the topic property max.compaction.lag.ms.",
    )
    .dynamic(),
    row(
        "log.cleaner.io.max.bytes.per.second",
        Kind::Float(1.0, f64::MAX),
        "1.7976931348623157E308",
        "The I/O limit of compaction over all logs, in bytes per second.",
    )
    .dynamic(),
    row(
        "log.cleaner.min.cleanable.ratio",
        Kind::Float(0.0, 1.0),
        "0.5",
        "The default for the topic property min.cleanable.dirty.ratio.",
    )
    .dynamic(),
    row(
        "log.cleaner.min.compaction.lag.ms",
        Kind::Int(0, MAX),
        "0",
        "The default for the topic property min.compaction.lag.ms.",
    )
    .dynamic(),
    row(
        "log.cleanup.policy",
        Kind::ListOf(&["delete", "compact"]),
        "delete",
        "The default for the topic property cleanup.policy.",
    )
    .dynamic(),
    row(
        "log.flush.interval.messages",
        Kind::Int(1, MAX),
        "9223372036854775807",
        "The default for the topic property flush.messages.",
    )
    .dynamic(),
    row(
        "log.flush.interval.ms",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "The default for the topic property flush.ms.",
    )
    .dynamic(),
    row(
        "log.flush.offset.checkpoint.interval.ms",
        Kind::Int(0, INT_MAX),
        "60000",
        "How often recovery points are written, in milliseconds.",
    ),
    row(
        "log.index.interval.bytes",
        Kind::Int(0, INT_MAX),
        "4096",
        "The default for the topic property index.interval.bytes.",
    )
    .dynamic(),
    row(
        "log.index.size.max.bytes",
        Kind::Int(4, INT_MAX),
        "10485760",
        "The default for the topic property segment.index.bytes.",
    )
    .dynamic(),
    row(
        "log.message.timestamp.after.max.ms",
        Kind::Int(0, MAX),
        "3600000",
        "The default for the topic property message.timestamp.after.max.ms.",
    )
    .dynamic(),
    row(
        "log.message.timestamp.before.max.ms",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "The default for the topic property message.timestamp.before.max.ms.",
    )
    .dynamic(),
    row(
        "log.message.timestamp.type",
        Kind::OneOf(&["createtime=CreateTime", "logappendtime=LogAppendTime"]),
        "CreateTime",
        "The default for the topic property message.timestamp.type.",
    )
    .dynamic(),
    row("log.preallocate", Kind::Bool, "false", "The default for the topic property preallocate.")
        .dynamic()
        .without_effect(),
    row(
        "log.retention.bytes",
        Kind::Int(i64::MIN, MAX),
        "-1",
        "The default for the topic property retention.bytes.",
    )
    .dynamic(),
    row(
        "log.retention.check.interval.ms",
        Kind::Int(1, MAX),
        "300000",
        "How often retention is enforced, in milliseconds.",
    ),
    row(
        "log.retention.hours",
        Kind::IntOr(-1, 1, INT_MAX),
        "168",
        "The default for the topic property retention.ms, in hours.",
    ),
    row(
        "log.retention.minutes",
        Kind::IntOr(-1, 1, INT_MAX),
        "",
        "Like log.retention.hours, in minutes; takes precedence over it.",
    ),
    row(
        "log.retention.ms",
        Kind::IntOr(-1, 1, MAX),
        "",
        "Like log.retention.minutes, in milliseconds; takes precedence over it.",
    )
    .dynamic(),
    row(
        "log.roll.hours",
        Kind::Int(1, INT_MAX),
        "168",
        "The default for the topic property segment.ms, in hours.",
    ),
    row(
        "log.roll.jitter.hours",
        Kind::Int(0, INT_MAX),
        "0",
        "The default for the topic property segment.jitter.ms, in hours.",
    ),
    row(
        "log.roll.jitter.ms",
        Kind::Int(0, MAX),
        "",
        "Like log.roll.jitter.hours, in milliseconds; takes precedence over it.",
    )
    .dynamic(),
    row(
        "log.roll.ms",
        Kind::Int(1, MAX),
        "",
        "Like log.roll.hours, in milliseconds; takes precedence over it.",
    )
    .dynamic(),
    row(
        "log.segment.bytes",
        Kind::Int(crate::limits::SEGMENT_BYTES_MIN, INT_MAX),
        "1073741824",
        "The default for the topic property segment.bytes.",
    )
    .dynamic(),
    row(
        "log.segment.delete.delay.ms",
        Kind::Int(0, MAX),
        "60000",
        "The default for the topic property file.delete.delay.ms.",
    )
    .dynamic()
    .without_effect(),
    row(
        "message.max.bytes",
        Kind::Int(0, INT_MAX),
        "1048588",
        "The default for the topic property max.message.bytes.",
    )
    .dynamic(),
    row(
        "min.insync.replicas",
        Kind::Int(1, INT_MAX),
        "1",
        "The default for the topic property min.insync.replicas. Unless it is set, a topic with \
         the default replication factor gets 2 once it has three replicas.",
    )
    .dynamic(),
    row(
        "num.recovery.threads.per.data.dir",
        Kind::Int(1, 1024),
        "2",
        "The number of threads that recover partitions after an unclean shutdown.",
    )
    .dynamic(),
    row(
        "unclean.leader.election.enable",
        Kind::Bool,
        "false",
        "The default for the topic property unclean.leader.election.enable.",
    )
    .dynamic(),
    row(
        "auto.leader.rebalance.enable",
        Kind::Bool,
        "true",
        "Whether leadership returns to the preferred replica once it is in the ISR.",
    ),
    row(
        "wellhead.scrub.bytes.per.second",
        Kind::Int(0, i64::MAX),
        "4194304",
        "How fast a node of a cluster reads its replicas to verify their checksums; 0 disables \
         the scrub.",
    )
    .dynamic(),
    row(
        "wellhead.scrub.interval.ms",
        Kind::Int(1, i64::MAX),
        "86400000",
        "The pause between two passes of the scrub, in milliseconds.",
    )
    .dynamic(),
    // kafka-reassign-partitions.sh sets and removes these.
    row(
        "follower.replication.throttled.rate",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "The inbound replication limit for out-of-sync replicas in \
         follower.replication.throttled.replicas, in bytes per second.",
    )
    .dynamic(),
    row(
        "leader.replication.throttled.rate",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "The outbound replication limit to out-of-sync followers of partitions in \
         leader.replication.throttled.replicas, in bytes per second.",
    )
    .dynamic(),
    row(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "The maximum rate at which replicas are copied between log directories, in bytes per second.",
    )
    .dynamic(),
    // Producers and fetches.
    row(
        "fetch.max.bytes",
        Kind::Int(1024, INT_MAX),
        "57671680",
        "The maximum size of a fetch response, in bytes. Its first batch may exceed this.",
    ),
    row(
        "max.incremental.fetch.session.cache.slots",
        Kind::Int(0, INT_MAX),
        "1000",
        "The maximum number of cached fetch sessions.",
    ),
    row(
        "producer.id.expiration.check.interval.ms",
        Kind::Int(1, INT_MAX),
        "600000",
        "How often producers are checked for expiry, in milliseconds.",
    ),
    row(
        "producer.id.expiration.ms",
        Kind::Int(1, INT_MAX),
        "86400000",
        "The state of an idempotent producer expires after this long without an append, in \
         milliseconds.",
    )
    .dynamic(),
    row(
        "max.decompressed.message.bytes",
        Kind::Int(1, 2_147_483_639),
        "2147483639",
        "Has no effect: decompression has a fixed limit.",
    )
    .dynamic()
    .without_effect(),
    row(
        "log.remote.copy.lag.bytes",
        Kind::Int(-1, MAX),
        "-1",
        "Has no effect: see wellhead.tier.interval.ms.",
    )
    .dynamic()
    .without_effect(),
    row(
        "log.remote.copy.lag.ms",
        Kind::Int(-1, MAX),
        "0",
        "Has no effect: see wellhead.tier.interval.ms.",
    )
    .dynamic()
    .without_effect(),
    // Groups.
    row(
        "group.initial.rebalance.delay.ms",
        Kind::Int(0, INT_MAX),
        "0",
        "How long a new group waits for more members before its first rebalance, in \
         milliseconds (Kafka: 3000).",
    ),
    row(
        "wellhead.group.gather.ms",
        Kind::Int(0, 10_000),
        "75",
        "When several clients connect at once, a new group delays its first rebalance by this \
         long after each join, and at most four times as long in total, in milliseconds. A \
         single client never waits.",
    ),
    row(
        "group.max.session.timeout.ms",
        Kind::Int(1, INT_MAX),
        "1800000",
        "The longest session timeout that a member may ask for, in milliseconds.",
    ),
    row(
        "group.max.size",
        Kind::Int(1, INT_MAX),
        "2147483647",
        "The maximum number of members in a group.",
    ),
    row(
        "group.min.session.timeout.ms",
        Kind::Int(1, INT_MAX),
        "6000",
        "The shortest session timeout that a member may ask for, in milliseconds.",
    ),
    row(
        "offset.metadata.max.bytes",
        Kind::Int(0, INT_MAX),
        "4096",
        "The longest metadata of an offset commit, in bytes.",
    ),
    row(
        "offsets.commit.timeout.ms",
        Kind::Int(1, INT_MAX),
        "5000",
        "An offset commit that is not durable after this long fails, in milliseconds.",
    ),
    row(
        "offsets.load.buffer.size",
        Kind::Int(1, INT_MAX),
        "5242880",
        "Bytes read at a time while offsets and groups are loaded.",
    ),
    row(
        "offsets.retention.check.interval.ms",
        Kind::Int(1, MAX),
        "600000",
        "How often committed offsets are checked for expiry, in milliseconds.",
    ),
    row(
        "offsets.retention.minutes",
        Kind::Int(1, INT_MAX),
        "10080",
        "Committed offsets of a group without members are kept this long, in minutes.",
    ),
    row(
        "offsets.topic.compression.codec",
        Kind::Int(0, 4),
        "0",
        "The codec of the offsets topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.",
    ),
    row(
        "offsets.topic.num.partitions",
        Kind::Int(1, INT_MAX),
        "50",
        "The partition count of the offsets topic.",
    ),
    row(
        "offsets.topic.replication.factor",
        Kind::Int(1, 32_767),
        "1",
        "The replication factor of the offsets topic (Kafka: 3).",
    ),
    row(
        "offsets.topic.segment.bytes",
        Kind::Int(1, INT_MAX),
        "104857600",
        "Segment size of the offsets topic, in bytes.",
    ),
    // Transactions.
    row(
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        Kind::Int(1, INT_MAX),
        "10000",
        "How often a partition leader checks for hanging transactions, in milliseconds. A \
         transaction that times out is aborted at once.",
    ),
    row(
        "transaction.max.timeout.ms",
        Kind::Int(1, INT_MAX),
        "900000",
        "The longest transaction timeout that a producer may ask for, in milliseconds.",
    ),
    row(
        "transaction.partition.verification.enable",
        Kind::Bool,
        "true",
        "Whether a leader verifies with the coordinator that a transaction includes its partition.",
    )
    .dynamic(),
    row(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        Kind::Int(1, INT_MAX),
        "3600000",
        "How often transactional ids are checked for expiry, in milliseconds.",
    ),
    row(
        "transaction.state.log.load.buffer.size",
        Kind::Int(1, INT_MAX),
        "5242880",
        "Bytes read at a time while transactions are loaded.",
    ),
    row(
        "transaction.state.log.min.isr",
        Kind::Int(1, INT_MAX),
        "1",
        "If set, the min.insync.replicas with which the transaction topic is created (Kafka: 2).",
    ),
    row(
        "transaction.state.log.num.partitions",
        Kind::Int(1, INT_MAX),
        "50",
        "The partition count of the transaction topic.",
    ),
    row(
        "transaction.state.log.replication.factor",
        Kind::Int(1, 32_767),
        "1",
        "The replication factor of the transaction topic. Unless set, it is that of the offsets \
         topic (Kafka: 3).",
    ),
    row(
        "transaction.state.log.segment.bytes",
        Kind::Int(1, INT_MAX),
        "104857600",
        "Segment size of the transaction topic, in bytes.",
    ),
    row(
        "transactional.id.expiration.ms",
        Kind::Int(1, INT_MAX),
        "604800000",
        "A transactional id without an open transaction expires after this long, in milliseconds.",
    ),
    // Metadata.
    row(
        "metadata.log.max.record.bytes.between.snapshots",
        Kind::Int(1, MAX),
        "20971520",
        "The bytes of metadata log between two snapshots.",
    ),
    row(
        "metadata.log.segment.bytes",
        Kind::Int(14, INT_MAX),
        "8388608",
        "Segment size of the metadata log, in bytes.",
    ),
];
