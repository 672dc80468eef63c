//! Topic properties (Kafka's `LogConfig`): Kafka 4.4's names and defaults, plus `wellhead.*`. An
//! unset property falls back to the broker's (`broker_synonyms`), then to the default here.

use super::{Kind, Property, Side};

const MAX: i64 = i64::MAX;
const INT_MAX: i64 = i32::MAX as i64;

const fn row(name: &'static str, kind: Kind, default: &'static str, doc: &'static str) -> Property {
    Property::new(Side::Topic, name, kind, default, doc)
}

pub const TABLE: &[Property] = &[
    row(
        "cleanup.policy",
        Kind::ListOf(&["delete", "compact"]),
        "delete",
        "The retention policy: delete (by time and size), compact (keep the latest record of \
         each key), or both.",
    ),
    row(
        "compression.gzip.level",
        Kind::IntOr(-1, 1, 9),
        "-1",
        "The compression level if compression.type is gzip; -1 is the codec's default.",
    ),
    row(
        "compression.lz4.level",
        Kind::Int(1, 17),
        "9",
        "The compression level if compression.type is lz4.",
    ),
    row(
        "compression.type",
        Kind::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
        "producer",
        "The codec of the topic's batches; producer keeps what the producer chose.",
    ),
    row(
        "compression.zstd.level",
        Kind::Int(-131_072, 22),
        "3",
        "The compression level if compression.type is zstd.",
    ),
    row(
        "delete.retention.ms",
        Kind::Int(0, MAX),
        "86400000",
        "How long a compacted topic keeps tombstones for its readers, in milliseconds.",
    ),
    row(
        "errors.deadletterqueue.group.enable",
        Kind::Bool,
        "false",
        "Whether share groups may write their dead letters to this topic.",
    ),
    row(
        "file.delete.delay.ms",
        Kind::Int(0, MAX),
        "60000",
        "Has no effect: a deleted segment's file is removed when its last reader finishes.",
    )
    .without_effect(),
    row(
        "flush.messages",
        Kind::Int(1, MAX),
        "9223372036854775807",
        "The number of records between syncs with wellhead.durability=page-cache. With fsync, \
         every record is synced.",
    ),
    row(
        "flush.ms",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "The time between syncs with wellhead.durability=page-cache, in milliseconds. With \
         fsync, every record is synced.",
    ),
    row(
        "follower.replication.throttled.replicas",
        Kind::Replicas,
        "",
        "The replicas that follower.replication.throttled.rate applies to.",
    ),
    row(
        "index.interval.bytes",
        Kind::Int(0, INT_MAX),
        "4096",
        "The minimum bytes of log between two offset index entries.",
    ),
    row(
        "leader.replication.throttled.replicas",
        Kind::Replicas,
        "",
        "The replicas that leader.replication.throttled.rate applies to.",
    ),
    row(
        "local.retention.bytes",
        Kind::Int(-2, MAX),
        "-2",
        "The bytes of a tiered partition that stay on the local disk. -2: retention.bytes.",
    ),
    row(
        "local.retention.ms",
        Kind::Int(-2, MAX),
        "-2",
        "How long a tiered topic's records stay on the local disk, in milliseconds. -2: \
         retention.ms.",
    ),
    row(
        "max.compaction.lag.ms",
        Kind::Int(1, MAX),
        "9223372036854775807",
        "A record older than this makes its log due for compaction, in milliseconds.",
    ),
    row(
        "max.decompressed.message.bytes",
        Kind::Int(1, 2_147_483_639),
        "2147483639",
        "Has no effect: decompression has a fixed limit.",
    )
    .without_effect(),
    row(
        "max.message.bytes",
        Kind::Int(0, INT_MAX),
        "1048588",
        "The largest batch, in bytes, after compression.",
    ),
    row(
        "message.timestamp.after.max.ms",
        Kind::Int(0, MAX),
        "3600000",
        "How far a record's timestamp may lie in the future, in milliseconds.",
    ),
    row(
        "message.timestamp.before.max.ms",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "How far a record's timestamp may lie in the past, in milliseconds.",
    ),
    row(
        "message.timestamp.type",
        Kind::OneOf(&["createtime=CreateTime", "logappendtime=LogAppendTime"]),
        "CreateTime",
        "Whether records keep the producer's timestamp or get the broker's append time.",
    ),
    row(
        "min.cleanable.dirty.ratio",
        Kind::Float(0.0, 1.0),
        "0.5",
        "The uncompacted fraction of a log at which it becomes eligible for compaction.",
    ),
    row(
        "min.compaction.lag.ms",
        Kind::Int(0, MAX),
        "0",
        "A record younger than this is not compacted, in milliseconds.",
    ),
    row(
        "min.insync.replicas",
        Kind::Int(1, INT_MAX),
        "1",
        "The minimum ISR size for writes with acks=all.",
    ),
    row("preallocate", Kind::Bool, "false", "Whether segment files are preallocated.")
        .without_effect(),
    row(
        "remote.copy.lag.bytes",
        Kind::Int(-1, MAX),
        "-1",
        "Has no effect: see wellhead.tier.interval.ms.",
    )
    .without_effect(),
    row(
        "remote.copy.lag.ms",
        Kind::Int(-1, MAX),
        "0",
        "Has no effect: see wellhead.tier.interval.ms.",
    )
    .without_effect(),
    row(
        "remote.log.copy.disable",
        Kind::Bool,
        "false",
        "Whether a tiered topic stops uploading. Its uploaded records stay readable.",
    ),
    row(
        "remote.log.delete.on.disable",
        Kind::Bool,
        "false",
        "Permits remote.storage.enable=false, which deletes the records that are only in the \
         bucket.",
    ),
    row(
        "remote.storage.enable",
        Kind::Bool,
        "false",
        "Whether the topic is tiered: its records are uploaded to wellhead.tier.connection.",
    ),
    row(
        "retention.bytes",
        Kind::Int(i64::MIN, MAX),
        "-1",
        "The bytes to retain per partition; older segments are deleted. -1: no limit.",
    ),
    row(
        "retention.ms",
        Kind::Int(-1, MAX),
        "604800000",
        "A segment is deleted when its newest record is older than this, in milliseconds; -1: \
         no limit.",
    ),
    row(
        "segment.bytes",
        Kind::Int(crate::limits::SEGMENT_BYTES_MIN, INT_MAX),
        "1073741824",
        "The maximum size of a segment, in bytes.",
    ),
    row(
        "segment.index.bytes",
        Kind::Int(4, INT_MAX),
        "10485760",
        "The largest offset or time index of a segment, in bytes.",
    ),
    row(
        "segment.jitter.ms",
        Kind::Int(0, MAX),
        "0",
        "The maximum random time subtracted from segment.ms, so that segments do not all roll \
         at once, in milliseconds.",
    ),
    row(
        "segment.ms",
        Kind::Int(1, MAX),
        "604800000",
        "A segment is rolled when its first record is this old, in milliseconds.",
    ),
    row(
        "unclean.leader.election.enable",
        Kind::Bool,
        "false",
        "Whether a replica outside the ISR may become leader. This can lose acknowledged records.",
    ),
    row(
        "wellhead.durability",
        Kind::OneOf(&["fsync", "page-cache"]),
        "fsync",
        "When a record counts as durable, becomes visible and is acknowledged: after fdatasync, or \
         once it is in the operating system's page cache (Kafka's behaviour).",
    ),
    row(
        "wellhead.key.index",
        Kind::Bool,
        "false",
        "Whether the brokers index the records by key, so that reading one key needs no scan.",
    ),
    row(
        "wellhead.key.partitioner",
        Kind::OneOf(&["none", "consistent", "murmur2", "fnv1a"]),
        "none",
        "The hash that fixes each key's partition, which conditional appends need: consistent is \
         the default of Wellhead and librdkafka, and murmur2 is Java's. It can be set only when \
         the topic is created, or has one partition. The brokers then reject misplaced keys, more \
         partitions and wellhead.durability=page-cache.",
    ),
    row(
        "wellhead.purpose",
        Kind::ListOf(&[
            "none", "table", "events", "history", "queue", "output", "managed", "input",
        ]),
        "none",
        "What the topic is for, which decides its default retention and whether it gains \
         replicas. The broker learns it from the topic's use, unless it is set here.",
    ),
    row(
        "wellhead.tier.interval.ms",
        Kind::Int(1, MAX),
        "600000",
        "The longest time that a tiered topic's records wait for their upload, in milliseconds.",
    ),
];

/// The broker properties that supply a topic property's default, in order of precedence, each with
/// its unit conversion factor.
pub fn broker_synonyms(topic_property: &str) -> &'static [(&'static str, i64)] {
    match topic_property {
        "cleanup.policy" => &[("log.cleanup.policy", 1)],
        "compression.gzip.level" => &[("compression.gzip.level", 1)],
        "compression.lz4.level" => &[("compression.lz4.level", 1)],
        "compression.type" => &[("compression.type", 1)],
        "compression.zstd.level" => &[("compression.zstd.level", 1)],
        "delete.retention.ms" => &[("log.cleaner.delete.retention.ms", 1)],
        "file.delete.delay.ms" => &[("log.segment.delete.delay.ms", 1)],
        "flush.messages" => &[("log.flush.interval.messages", 1)],
        "flush.ms" => &[("log.flush.interval.ms", 1)],
        "index.interval.bytes" => &[("log.index.interval.bytes", 1)],
        "local.retention.bytes" => &[("log.local.retention.bytes", 1)],
        "local.retention.ms" => &[("log.local.retention.ms", 1)],
        "max.compaction.lag.ms" => &[("log.cleaner.max.compaction.lag.ms", 1)],
        "max.decompressed.message.bytes" => &[("max.decompressed.message.bytes", 1)],
        "max.message.bytes" => &[("message.max.bytes", 1)],
        "message.timestamp.after.max.ms" => &[("log.message.timestamp.after.max.ms", 1)],
        "message.timestamp.before.max.ms" => &[("log.message.timestamp.before.max.ms", 1)],
        "message.timestamp.type" => &[("log.message.timestamp.type", 1)],
        "min.cleanable.dirty.ratio" => &[("log.cleaner.min.cleanable.ratio", 1)],
        "min.compaction.lag.ms" => &[("log.cleaner.min.compaction.lag.ms", 1)],
        "min.insync.replicas" => &[("min.insync.replicas", 1)],
        "preallocate" => &[("log.preallocate", 1)],
        "remote.copy.lag.bytes" => &[("log.remote.copy.lag.bytes", 1)],
        "remote.copy.lag.ms" => &[("log.remote.copy.lag.ms", 1)],
        "remote.storage.enable" => &[("log.remote.storage.enable", 1)],
        "retention.bytes" => &[("log.retention.bytes", 1)],
        "retention.ms" => &[
            ("log.retention.ms", 1),
            ("log.retention.minutes", 60_000),
            ("log.retention.hours", 3_600_000),
        ],
        "segment.bytes" => &[("log.segment.bytes", 1)],
        "segment.index.bytes" => &[("log.index.size.max.bytes", 1)],
        "segment.jitter.ms" => &[("log.roll.jitter.ms", 1), ("log.roll.jitter.hours", 3_600_000)],
        "segment.ms" => &[("log.roll.ms", 1), ("log.roll.hours", 3_600_000)],
        "unclean.leader.election.enable" => &[("unclean.leader.election.enable", 1)],
        "wellhead.durability" => &[("wellhead.durability", 1)],
        "wellhead.tier.interval.ms" => &[("wellhead.tier.interval.ms", 1)],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::props::{broker, find};

    #[test]
    fn every_synonym_is_a_broker_property_with_the_same_default() {
        for p in TABLE {
            let synonyms = broker_synonyms(p.name);
            for (name, _) in synonyms {
                assert!(find(broker::TABLE, name).is_some(), "{name}");
            }
            // The last synonym is the one that has the default.
            if let Some((name, factor)) = synonyms.last() {
                let default = find(broker::TABLE, name).unwrap().default;
                let scaled = default
                    .parse::<i64>()
                    .map_or(default.to_owned(), |n| n.saturating_mul(*factor).to_string());
                assert_eq!(scaled, p.default, "{} and {name}", p.name);
            }
        }
    }
}
