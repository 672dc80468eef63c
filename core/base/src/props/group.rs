//! Group properties (Kafka's `GroupConfig`): Kafka 4.4's names, plus `wellhead.share.*`.

use super::{Kind, Property, Side, broker, find};

const INT_MAX: i64 = i32::MAX as i64;
const POSITIVE: Kind = Kind::Int(1, INT_MAX);
const NOT_NEGATIVE: Kind = Kind::Int(0, INT_MAX);
const ASSIGNMENT: &str = "The minimum time between two runs of the assignor, in milliseconds.";
const HEARTBEAT: &str = "How often the members of a stable group send heartbeats, in milliseconds.";
const SESSION: &str = "A member is removed after this long without a heartbeat, in milliseconds.";

const fn row(name: &'static str, kind: Kind, default: &'static str, doc: &'static str) -> Property {
    Property::new(Side::Group, name, kind, default, doc)
}

const fn unused(name: &'static str, kind: Kind, default: &'static str) -> Property {
    row(name, kind, default, "Has no effect.").without_effect()
}

pub const TABLE: &[Property] = &[
    row("consumer.assignment.interval.ms", NOT_NEGATIVE, "0", ASSIGNMENT),
    unused("consumer.assignor.offload.enable", Kind::Bool, "true"),
    row("consumer.heartbeat.interval.ms", POSITIVE, "1000", HEARTBEAT),
    row("consumer.session.timeout.ms", POSITIVE, "45000", SESSION),
    row(
        "errors.deadletterqueue.copy.record.enable",
        Kind::Bool,
        "false",
        "Whether a dead letter has the record's key and value, or only headers that locate it.",
    ),
    row(
        "errors.deadletterqueue.topic.name",
        Kind::Str,
        "",
        "The topic for the records that a share group rejects or delivers too often. It needs \
         errors.deadletterqueue.group.enable=true.",
    ),
    row("share.assignment.interval.ms", NOT_NEGATIVE, "0", ASSIGNMENT),
    unused("share.assignor.offload.enable", Kind::Bool, "true"),
    row(
        "share.auto.offset.reset",
        Kind::Str,
        "latest",
        "Where a share group starts to read a partition: latest, earliest, or by_duration: and an \
         ISO 8601 duration such as PT12H.",
    ),
    row(
        "share.delivery.count.limit",
        POSITIVE,
        "5",
        "How many times a record is delivered before it is archived.",
    ),
    row("share.heartbeat.interval.ms", POSITIVE, "1000", HEARTBEAT),
    row(
        "share.isolation.level",
        Kind::OneOf(&["read_uncommitted", "read_committed"]),
        "read_uncommitted",
        "Whether records of open and aborted transactions are delivered.",
    ),
    row(
        "share.partition.max.record.locks",
        Kind::Int(100, INT_MAX),
        "2000",
        "The maximum number of records in flight per partition.",
    ),
    row(
        "share.record.lock.duration.ms",
        Kind::Int(1_000, INT_MAX),
        "30000",
        "How long a member has to acknowledge a record or renew its lock, in milliseconds.",
    ),
    row(
        "share.renew.acknowledge.enable",
        Kind::Bool,
        "true",
        "Whether members may renew their locks.",
    ),
    row("share.session.timeout.ms", POSITIVE, "45000", SESSION),
    unused("streams.acceptable.recovery.lag", Kind::Int(0, i64::MAX), "10000"),
    row("streams.assignment.interval.ms", NOT_NEGATIVE, "0", ASSIGNMENT),
    unused("streams.assignor.name", Kind::OneOf(&["sticky"]), "sticky"),
    unused("streams.assignor.offload.enable", Kind::Bool, "true"),
    row("streams.heartbeat.interval.ms", POSITIVE, "1000", HEARTBEAT),
    row(
        "streams.initial.rebalance.delay.ms",
        NOT_NEGATIVE,
        "3000",
        "How long an empty streams group waits for more members after the first, in milliseconds.",
    ),
    row(
        "streams.num.standby.replicas",
        NOT_NEGATIVE,
        "0",
        "The number of standbys of each stateful task.",
    ),
    unused("streams.num.warmup.replicas", NOT_NEGATIVE, "2"),
    unused("streams.rack.aware.assignment.tags", Kind::List, ""),
    row("streams.session.timeout.ms", POSITIVE, "45000", SESSION),
    unused("streams.task.offset.interval.ms", POSITIVE, "60000"),
    row(
        "wellhead.queue.topics",
        Kind::List,
        "",
        "The topics for which this share group is a job queue. They keep each record until the \
         group has finished it.",
    ),
    row(
        "wellhead.share.delay.header",
        Kind::Str,
        "",
        "The record header that holds the earliest time of delivery, in epoch milliseconds or \
         seconds.",
    ),
    row(
        "wellhead.share.retry.backoff.max.ms",
        NOT_NEGATIVE,
        "300000",
        "The longest back-off before a redelivery, in milliseconds.",
    ),
    row(
        "wellhead.share.retry.backoff.ms",
        NOT_NEGATIVE,
        "0",
        "The back-off before the first redelivery, in milliseconds. It doubles with each \
         delivery.",
    ),
];

/// The broker property that supplies a group property's default.
pub fn broker_synonym(name: &str) -> Option<&'static Property> {
    broker::find(&format!("group.{name}"))
}

/// The broker properties that hold a group property's lowest and highest value.
pub fn bounds(name: &str) -> [Option<&'static Property>; 2] {
    ["min", "max"].map(|bound| {
        let (protocol, rest) = name.split_once('.')?;
        let rest = rest.trim_prefix("num.");
        find(broker::TABLE, &format!("group.{protocol}.{bound}.{rest}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_synonyms_have_the_same_default_and_effect() {
        let pairs: Vec<_> =
            TABLE.iter().filter_map(|p| Some((p, broker_synonym(p.name)?))).collect();
        assert!(pairs.len() > 10);
        for (p, synonym) in pairs {
            assert_eq!((p.default, p.has_effect), (synonym.default, synonym.has_effect), "{p:?}");
        }
    }
}
