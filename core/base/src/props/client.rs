//! Client properties, under librdkafka's names. Equivalent Java names are aliases.
//!
//! Two defaults differ from librdkafka's: `check.crcs` is on, and so is `enable.idempotence` unless
//! acks, retries or the in-flight limit rule it out.

mod common;
mod consumer;
mod producer;

use super::Kind::{Bool, Float, Host, Int, List, OneOf, Secret, Str};
use super::Side::{Client, Consumer, Producer};
use super::{Kind, Property, Side, joined, rows};
use std::borrow::Cow;

const MS_MAX: i64 = 86_400_000;
const I32_MAX: i64 = i32::MAX as i64;

const fn row(
    side: Side,
    name: &'static str,
    aliases: &'static [&'static str],
    kind: Kind,
    default: &'static str,
    doc: &'static str,
) -> Property {
    Property { aliases, ..Property::new(side, name, kind, default, doc) }
}
/// A property that is accepted for compatibility and has no effect.
const fn ignored(side: Side, name: &'static str, kind: Kind, default: &'static str) -> Property {
    row(side, name, &[], kind, default, "Accepted for compatibility; has no effect.")
        .without_effect()
}

/// librdkafka's topic-level properties, which older programs write with the prefix "topic.".
const TOPIC_LEVEL: [&str; 15] = [
    "acks",
    "request.timeout.ms",
    "message.timeout.ms",
    "queuing.strategy",
    "produce.offset.report",
    "partitioner",
    "compression.type",
    "compression.level",
    "enable.auto.commit",
    "auto.commit.interval.ms",
    "auto.offset.reset",
    "offset.store.path",
    "offset.store.sync.interval.ms",
    "offset.store.method",
    "consume.callback.max.messages",
];

/// Resolves a name with the prefix "topic.".
pub(super) fn find_topic_prefixed<'a>(table: &'a [Property], name: &str) -> Option<&'a Property> {
    super::find(table, name.strip_prefix("topic.")?)
        .filter(|p| is_client_property(p) && TOPIC_LEVEL.contains(&p.name))
}
fn is_client_property(p: &Property) -> bool {
    matches!(p.side, Client | Producer | Consumer)
}

/// Normalizes a client property's value. Integers may be written as floats ("30000.0", "3e4"),
/// whose fraction is dropped, or in hexadecimal. `acks` above 1, once a replica count, becomes
/// `all`, because current brokers reject it.
pub(super) fn normalize<'v>(p: &Property, value: &'v str) -> Cow<'v, str> {
    let v = value.trim();
    let number = || -> Option<i64> {
        if v.parse::<i64>().is_ok() {
            return v.parse().ok();
        }
        if let Some(digits) = v.strip_prefix("0x").or_else(|| v.strip_prefix("0X")) {
            return i64::from_str_radix(digits, 16).ok();
        }
        // Larger floats cannot represent every integer.
        v.parse::<f64>().ok().filter(|n| n.abs() < (1i64 << 53) as f64).map(|n| n as i64)
    };
    match p.kind {
        Int(..) if is_client_property(p) => {
            number().map_or(Cow::Borrowed(value), |n| n.to_string().into())
        }
        Float(..) if is_client_property(p) && v.parse::<f64>().is_err() => {
            number().map_or(Cow::Borrowed(value), |n| n.to_string().into())
        }
        OneOf(_) if p.name == "acks" => match number() {
            Some(2..=1000) => "-1".into(),
            Some(n) => n.to_string().into(),
            None => value.into(),
        },
        _ => value.into(),
    }
}

const PARTS: &[&[Property]] = &[common::ROWS, consumer::ROWS, producer::ROWS];
pub const TABLE: &[Property] = &joined::<{ rows(PARTS) }>(PARTS);

#[cfg(test)]
mod tests {
    use super::super::{Properties, find};
    use super::*;

    #[test]
    fn librdkafkas_names_and_javas_spellings_are_read() {
        for (given, name, value) in [
            ("metadata.broker.list", "bootstrap.servers", "h:1"),
            ("max.in.flight", "max.in.flight.requests.per.connection", "3"),
            ("request.required.acks", "acks", "1"),
            ("queue.buffering.max.ms", "linger.ms", "0.5"),
            ("fetch.max.wait.ms", "fetch.wait.max.ms", "7"),
            ("max.request.size", "message.max.bytes", "5000"),
            ("delivery.timeout.ms", "message.timeout.ms", "9"),
            ("max.partition.fetch.bytes", "fetch.message.max.bytes", "1"),
        ] {
            let p = Properties::read(&[TABLE], [(given, value)]).unwrap();
            assert_eq!(p.get(name), Some(value), "{given}");
        }
        let p = Properties::read(&[TABLE], [("acks", "all"), ("auto.offset.reset", "smallest")])
            .unwrap();
        assert_eq!((p.get("acks"), p.get("auto.offset.reset")), (Some("-1"), Some("earliest")));
    }

    /// Each form below is one that librdkafka reads.
    #[test]
    fn values_and_names_may_be_written_as_programs_write_them() {
        for (name, given, canonical, value) in [
            ("message.timeout.ms", "30000.0", "message.timeout.ms", "30000"),
            ("message.timeout.ms", "3e4", "message.timeout.ms", "30000"),
            ("session.timeout.ms", "6000.9", "session.timeout.ms", "6000"),
            ("retries", "0x10", "retries", "16"),
            ("topic.request.required.acks", "all", "acks", "-1"),
            ("topic.auto.offset.reset", "earliest", "auto.offset.reset", "earliest"),
            ("topic.message.timeout.ms", "5.0", "message.timeout.ms", "5"),
            ("acks", "1.0", "acks", "1"),
            ("acks", "2", "acks", "-1"),
            ("linger.ms", "0.5", "linger.ms", "0.5"),
            ("linger.ms", "0x10", "linger.ms", "16"),
            ("reconnect.backoff.jitter.ms", "500", "reconnect.backoff.jitter.ms", "500"),
            (
                "sasl.oauthbearer.assertion.algorithm",
                "ES256",
                "sasl.oauthbearer.assertion.algorithm",
                "ES256",
            ),
        ] {
            let p = Properties::read(&[TABLE], [(name, given)])
                .unwrap_or_else(|e| panic!("{name}={given}: {e}"));
            assert_eq!(p.get(canonical), Some(value), "{name}={given}");
        }

        for (name, given) in [
            ("message.timeout.ms", "soon"),
            ("message.timeout.ms", "inf"),
            ("message.timeout.ms", "NaN"),
            ("retries", "0x"),
            ("retries", "-1.0"),
            ("acks", "1001"),
            ("topic.group.id", "g"),
            ("topic.topic.acks", "1"),
        ] {
            assert!(Properties::read(&[TABLE], [(name, given)]).is_err(), "{name}={given}");
        }

        let e = Properties::read(&[TABLE], [("session.timeout.ms", "-5.5")])
            .err()
            .expect("below its least")
            .message()
            .to_owned();
        assert!(
            e.starts_with("Invalid value for configuration property \"session.timeout.ms\": -5.5"),
            "{e}"
        );

        assert!(
            Properties::read(&[super::super::topic::TABLE], [("retention.ms", "5.0")]).is_err(),
            "Kafka's brokers read whole numbers only"
        );
    }

    #[test]
    fn a_wrong_name_is_refused_with_the_nearest() {
        for (wrong, meant) in [
            ("bootstrap.server", "bootstrap.servers"),
            ("group_id", "group.id"),
            ("auto.offset.rest", "auto.offset.reset"),
            ("linger_ms", "linger.ms"),
        ] {
            let e = Properties::read(&[TABLE], [(wrong, "x")]).err().expect(wrong);
            assert!(e.message().contains(&format!("did you mean \"{meant}\"")), "{e}");
        }
    }

    #[test]
    fn defaults_that_differ_are_documented() {
        for name in ["enable.idempotence", "check.crcs"] {
            let p = find(TABLE, name).unwrap();
            assert!(p.default == "true" && p.doc.contains("librdkafka"), "{name}");
        }
    }
}
