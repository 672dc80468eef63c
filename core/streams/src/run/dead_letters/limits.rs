//! The limits of the topics that an application writes. They are described, or else inferred from
//! the broker's rejections, because an application need not have DESCRIBE_CONFIGS.
//!
//! Each rejection costs a restart from the last commit, also after a limit was lowered. Internal
//! topics are created for records of 64 MiB, and a lower limit is raised when a record needs it,
//! which takes ALTER_CONFIGS.

use crate::run::Config;
use crate::run::client_config::{ClientConfig, RECORD_BYTES_MAX};
use crate::run::ranges::Connection;
use crate::run::settings::TopicConfigs;
use std::collections::BTreeMap;
use wellhead_base::error::Cause;
use wellhead_base::{Code, Result};
use wellhead_client::DeliveryReport;
use wellhead_streams_engine::dead_letters::TopicLimits;

/// Kafka's default of `message.timestamp.after.max.ms`.
const AFTER_MS_DEFAULT: i64 = 3_600_000;

pub struct LimitCache {
    producer: TopicLimits,
    fallback: TopicConfigs,
    topics: BTreeMap<String, KnownLimits>,
    rejection: Option<DeliveryReport>,
}

struct KnownLimits {
    described: TopicLimits,
    described_ms: i64,
    /// With what rejections have shown since `described` changed.
    effective: TopicLimits,
}

impl LimitCache {
    pub fn new(config: &Config, fallback: TopicConfigs) -> LimitCache {
        let producer = ClientConfig::new(&config.client).map_or(TopicLimits::NONE, |c| c.limits());
        LimitCache { producer, fallback, topics: BTreeMap::new(), rejection: None }
    }

    /// Describes the topic unless that was done in the last `age_ms`.
    pub fn get(
        &mut self,
        connection: Connection<'_>,
        topic: &str,
        age_ms: i64,
    ) -> Result<TopicLimits> {
        let (described_ms, known) = (connection.clock.mono_ms(), self.topics.get(topic));
        if let Some(known) = known.filter(|known| described_ms - known.described_ms < age_ms) {
            return Ok(known.effective);
        }
        let unavailable = [Code::UNKNOWN_TOPIC_OR_PARTITION, Code::TOPIC_AUTHORIZATION_FAILED];
        let configs = match connection.cluster.topic_configs(topic) {
            Err(e) if unavailable.contains(&e.code) => {
                self.fallback.get(topic).cloned().unwrap_or_default()
            }
            configs => configs?,
        };
        let described = self.producer.with_configs(&configs);
        let effective =
            known.filter(|k| k.described == described).map_or(described, |k| k.effective);
        self.topics.insert(topic.to_owned(), KnownLimits { described, described_ms, effective });
        Ok(effective)
    }

    /// Returns whether the broker rejected the batch for one of its records.
    pub fn observe(&mut self, report: &DeliveryReport) -> bool {
        let codes = [
            Code::MSG_SIZE_TOO_LARGE,
            Code::RECORD_LIST_TOO_LARGE,
            Code::INVALID_TIMESTAMP,
            Code::INVALID_RECORD,
        ];
        let is_rejection = report.error.as_ref().is_some_and(|e| codes.contains(&e.code));
        if is_rejection {
            self.rejection = Some(report.clone());
        }
        is_rejection
    }

    /// Reacts to the last rejection. Returns whether a restart from the last commit can pass it.
    pub fn adapt(&mut self, connection: Connection<'_>) -> Result<bool> {
        let Some(report) = self.rejection.take() else { return Ok(false) };
        if !self.topics.contains_key(&*report.topic) {
            return lift_limit(connection, &report);
        }
        let mut limits = self.get(connection, &report.topic, 0)?;
        let is_explained = tighten(&mut limits, &report, connection.clock.wall_ms());
        self.topics.entry(report.topic.to_string()).and_modify(|known| known.effective = limits);
        Ok(is_explained)
    }
}

/// State and repartitioned rows must never be left out, so their topic's limit gives way.
fn lift_limit(connection: Connection<'_>, report: &DeliveryReport) -> Result<bool> {
    let is_ahead = report.timestamps.iter().any(|time| *time > connection.clock.wall_ms());
    let (name, value) = match (report.error.as_ref().map(|e| e.code), rejected_bytes(report)) {
        (Some(Code::INVALID_TIMESTAMP), _) if is_ahead => {
            ("message.timestamp.after.max.ms", i64::MAX)
        }
        (Some(Code::INVALID_TIMESTAMP), _) => ("message.timestamp.before.max.ms", i64::MAX),
        (Some(Code::MSG_SIZE_TOO_LARGE), Some(..=RECORD_BYTES_MAX)) => {
            ("max.message.bytes", RECORD_BYTES_MAX as i64)
        }
        _ => return Ok(false),
    };
    connection.cluster.set_topic_config(&report.topic, name, &value.to_string()).map(|()| true)
}

/// The producer splits a batch that is too large, so its error has the size of a single record.
fn rejected_bytes(report: &DeliveryReport) -> Option<usize> {
    let Cause::RecordTooLarge { bytes } = report.error.as_ref()?.typed_cause()? else {
        return None;
    };
    Some(bytes as usize)
}

/// Makes the limits exclude a rejected batch, unless they do. It tries Kafka's default first, and
/// then takes an eighth off, which bounds the number of restarts.
fn tighten(limits: &mut TopicLimits, report: &DeliveryReport, now_ms: i64) -> bool {
    let below = |value: i64, default| if value > default { default } else { value / 8 * 7 };
    let times = || report.timestamps.iter().map(|time| time.saturating_sub(now_ms));
    match report.error.as_ref().map(|e| e.code) {
        Some(Code::INVALID_RECORD) => limits.is_compacted = true,
        Some(Code::INVALID_TIMESTAMP) => {
            let (ahead_ms, age_ms) = (times().fold(0, i64::max), -times().fold(0, i64::min));
            if report.timestamps.iter().any(|time| !limits.timestamps(now_ms).contains(time)) {
                return true;
            } else if ahead_ms > age_ms.min(AFTER_MS_DEFAULT / 2) {
                limits.after_ms = below(ahead_ms, AFTER_MS_DEFAULT);
            } else {
                limits.before_ms = below(age_ms, i64::MAX);
            }
        }
        _ => match rejected_bytes(report) {
            Some(bytes) if bytes <= limits.batch_bytes => {
                let default = TopicLimits::DEFAULT.batch_bytes as i64;
                limits.batch_bytes = below(bytes as i64, default) as usize;
            }
            bytes => return bytes.is_some(),
        },
    }
    true
}
