//! Broker properties for tiered storage.

use super::{Kind, MAX, Property, row};

pub(super) const ROWS: &[Property] = &[
    row(
        "wellhead.tier.connection",
        Kind::Str,
        "",
        "The name of the connection, a folder or a bucket, that tiered topics are uploaded to.",
    ),
    row(
        "log.remote.storage.enable",
        Kind::Bool,
        "false",
        "The default for the topic property remote.storage.enable. It is true if \
         wellhead.tier.connection is set. A topic that has become tiered stays so when this \
         changes.",
    )
    .dynamic(),
    row(
        "log.local.retention.bytes",
        Kind::Int(-2, MAX),
        "-2",
        "The default for the topic property local.retention.bytes.",
    )
    .dynamic(),
    row(
        "log.local.retention.ms",
        Kind::Int(-2, MAX),
        "-2",
        "The default for the topic property local.retention.ms.",
    )
    .dynamic(),
    row(
        "wellhead.tier.interval.ms",
        Kind::Int(1, MAX),
        "600000",
        "The default for the topic property wellhead.tier.interval.ms, and the interval of restore \
         points, for which all partitions upload.",
    )
    .dynamic(),
    row(
        "wellhead.tier.chunk.bytes",
        Kind::Int(1, 64 << 20),
        "33554432",
        "A partition's records are uploaded before wellhead.tier.interval.ms once they have this \
         size, which is also that of the objects.",
    )
    .dynamic(),
    row(
        "wellhead.tier.cache.bytes",
        Kind::Int(1 << 20, MAX),
        "268435456",
        "The memory for records and indexes that are read from the bucket. The default is \
         lowered to an eighth of the memory limit, but not below 16 MiB.",
    ),
    row(
        "wellhead.tier.local.min.ms",
        Kind::Int(0, MAX),
        "900000",
        "How long a replicated segment stays on disk after its last write, whatever \
         local.retention.* says, in milliseconds. A new replica needs it to recognize retries.",
    )
    .dynamic(),
    row(
        "wellhead.tier.deleted.retention.ms",
        Kind::Int(-1, MAX),
        "604800000",
        "How long a deleted topic or an older restore point stays in the bucket and can be \
         restored, in milliseconds; -1: for ever.",
    )
    .dynamic(),
    row(
        "wellhead.tier.read.only",
        Kind::Bool,
        "false",
        "Whether the bucket is only read, as by a copy of another cluster. Nothing is uploaded, \
         and tiered topics delete nothing.",
    )
    .dynamic(),
];
