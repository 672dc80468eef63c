//! Broker properties for consumer, share and streams groups.

use super::*;

const POSITIVE: Kind = Kind::Int(1, INT_MAX);
const DEFAULT: &str = "The default of the group property that is named without `group.`.";
const LOWEST: &str = "The lowest value that a group may set.";
const HIGHEST: &str = "The highest value that a group may set.";
const MEMBERS: &str = "The maximum number of members in a group of this type.";

pub const ROWS: &[Property] = &[
    row(
        "errors.deadletterqueue.auto.create.topics.enable",
        Kind::Bool,
        "false",
        "Whether the broker creates a share group's missing dead-letter topic.",
    )
    .dynamic(),
    row(
        "errors.deadletterqueue.topic.name.prefix",
        Kind::Str,
        "dlq.",
        "The prefix that the name of a dead-letter topic must have; it may be empty.",
    )
    .dynamic(),
    row(
        "group.coordinator.rebalance.protocols",
        Kind::ListOf(&["classic", "consumer", "share", "streams"]),
        "classic,consumer,streams",
        "The enabled group protocols. Classic and share groups are always enabled.",
    ),
    row(
        "group.consumer.assignors",
        Kind::ListOf(&["uniform", "range"]),
        "uniform,range",
        "The assignors that consumers may choose. The first is the default.",
    ),
    row(
        "group.consumer.migration.policy",
        Kind::OneOf(&["bidirectional", "upgrade", "downgrade", "disabled"]),
        "bidirectional",
        "In which directions a group with members may change between the classic and consumer \
         protocols.",
    ),
    row("group.consumer.assignment.interval.ms", Kind::Int(0, INT_MAX), "0", DEFAULT).dynamic(),
    row("group.consumer.min.assignment.interval.ms", Kind::Int(0, INT_MAX), "0", LOWEST),
    row("group.consumer.max.assignment.interval.ms", Kind::Int(0, INT_MAX), "15000", HIGHEST),
    row("group.consumer.heartbeat.interval.ms", POSITIVE, "1000", DEFAULT),
    row("group.consumer.min.heartbeat.interval.ms", POSITIVE, "50", LOWEST),
    row("group.consumer.max.heartbeat.interval.ms", POSITIVE, "15000", HIGHEST),
    row("group.consumer.session.timeout.ms", POSITIVE, "45000", DEFAULT),
    row("group.consumer.min.session.timeout.ms", POSITIVE, "1000", LOWEST),
    row("group.consumer.max.session.timeout.ms", POSITIVE, "60000", HIGHEST),
    row("group.consumer.max.size", POSITIVE, "2147483647", MEMBERS),
    row("group.share.assignment.interval.ms", Kind::Int(0, INT_MAX), "0", DEFAULT).dynamic(),
    row("group.share.min.assignment.interval.ms", Kind::Int(0, INT_MAX), "0", LOWEST),
    row("group.share.max.assignment.interval.ms", Kind::Int(0, INT_MAX), "15000", HIGHEST),
    row("group.share.heartbeat.interval.ms", POSITIVE, "1000", DEFAULT),
    row("group.share.min.heartbeat.interval.ms", POSITIVE, "50", LOWEST),
    row("group.share.max.heartbeat.interval.ms", POSITIVE, "15000", HIGHEST),
    row("group.share.session.timeout.ms", POSITIVE, "45000", DEFAULT),
    row("group.share.min.session.timeout.ms", POSITIVE, "1000", LOWEST),
    row("group.share.max.session.timeout.ms", POSITIVE, "60000", HIGHEST),
    row("group.share.max.size", Kind::Int(1, 1_000), "200", MEMBERS),
    row("group.share.delivery.count.limit", Kind::Int(2, 10), "5", DEFAULT),
    row("group.share.min.delivery.count.limit", Kind::Int(2, 5), "2", LOWEST),
    row("group.share.max.delivery.count.limit", Kind::Int(5, 25), "10", HIGHEST),
    row("group.share.partition.max.record.locks", Kind::Int(100, 10_000), "2000", DEFAULT),
    row("group.share.min.partition.max.record.locks", Kind::Int(100, 2_000), "100", LOWEST),
    row("group.share.max.partition.max.record.locks", Kind::Int(2_000, 10_000), "4000", HIGHEST),
    row("group.share.record.lock.duration.ms", Kind::Int(1_000, 3_600_000), "30000", DEFAULT),
    row("group.share.min.record.lock.duration.ms", Kind::Int(1_000, 30_000), "1000", LOWEST),
    row(
        "group.share.max.record.lock.duration.ms",
        Kind::Int(30_000, 3_600_000),
        "3600000",
        HIGHEST,
    ),
    row(
        "group.share.max.share.sessions",
        POSITIVE,
        "2000",
        "The maximum number of share sessions on a broker.",
    ),
    row("group.streams.assignment.interval.ms", Kind::Int(0, INT_MAX), "0", DEFAULT).dynamic(),
    row("group.streams.min.assignment.interval.ms", Kind::Int(0, INT_MAX), "0", LOWEST),
    row("group.streams.max.assignment.interval.ms", Kind::Int(0, INT_MAX), "15000", HIGHEST),
    row("group.streams.heartbeat.interval.ms", POSITIVE, "1000", DEFAULT),
    row("group.streams.min.heartbeat.interval.ms", POSITIVE, "50", LOWEST),
    row("group.streams.max.heartbeat.interval.ms", POSITIVE, "15000", HIGHEST),
    row("group.streams.session.timeout.ms", POSITIVE, "45000", DEFAULT),
    row("group.streams.min.session.timeout.ms", POSITIVE, "1000", LOWEST),
    row("group.streams.max.session.timeout.ms", POSITIVE, "60000", HIGHEST),
    row("group.streams.max.size", POSITIVE, "2147483647", MEMBERS),
    row("group.streams.initial.rebalance.delay.ms", Kind::Int(0, INT_MAX), "3000", DEFAULT),
    row("group.streams.num.standby.replicas", Kind::Int(0, INT_MAX), "0", DEFAULT),
    row("group.streams.max.standby.replicas", Kind::Int(0, INT_MAX), "2", HIGHEST),
    row(
        "share.coordinator.load.buffer.size",
        POSITIVE,
        "5242880",
        "Bytes read at a time while share state is loaded.",
    ),
    row(
        "share.coordinator.state.topic.min.isr",
        Kind::Int(1, 32_767),
        "1",
        "If set, the min.insync.replicas with which the share state topic is created (Kafka: 2).",
    ),
    row(
        "share.coordinator.state.topic.num.partitions",
        POSITIVE,
        "50",
        "The partition count of the share state topic.",
    ),
    row(
        "share.coordinator.state.topic.prune.interval.ms",
        POSITIVE,
        "10000",
        "How often obsolete share state is deleted, in milliseconds (Kafka: 300000).",
    ),
    row(
        "share.coordinator.state.topic.replication.factor",
        Kind::Int(1, 32_767),
        "1",
        "The replication factor of the share state topic. Unless set, it is that of the offsets \
         topic (Kafka: 3).",
    ),
    row(
        "share.coordinator.state.topic.segment.bytes",
        POSITIVE,
        "104857600",
        "Segment size of the share state topic, in bytes.",
    ),
    row(
        "share.coordinator.write.timeout.ms",
        POSITIVE,
        "5000",
        "How long a write of share state may take, in milliseconds.",
    ),
];
