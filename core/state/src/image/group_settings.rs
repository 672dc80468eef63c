//! The typed settings of consumer, share and streams groups (Kafka's `GroupConfig`).

use super::GroupDefaults;

/// A group's effective settings, from [`super::MetadataImage::group_settings`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupSettings {
    pub consumer: ConsumerSettings,
    pub share: ShareSettings,
    pub streams: StreamsSettings,
}

/// What the three heartbeat protocols have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionSettings {
    pub session_timeout_ms: i32,
    /// Positive, and less than any session timeout above 1.
    pub heartbeat_interval_ms: i32,
    /// The lower bound of the shorter intervals around a rebalance.
    pub heartbeat_min_ms: i32,
    pub assignment_interval_ms: i32,
    pub size_max: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerSettings {
    pub session: SessionSettings,
    /// `uniform`, `range` or both. The first is the default.
    pub assignors: Vec<&'static str>,
    /// Whether a classic group with members may become a consumer group.
    pub upgrade: bool,
    /// Whether a consumer group with only classic members becomes a classic group.
    pub downgrade: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareSettings {
    pub session: SessionSettings,
    /// Whether the group is a job queue. Other share groups behave as in Kafka.
    pub is_queue: bool,
    pub offset_reset: ShareOffsetReset,
    pub read_committed: bool,
    pub lock_duration_ms: i32,
    pub delivery_count_limit: i16,
    pub record_locks_max: usize,
    pub renew_enabled: bool,
    /// [`super::MetadataImage::dead_letter_topic_name`] resolves it for one source topic.
    pub dead_letter_topic: Option<String>,
    pub dead_letter_copy_record: bool,
    /// 0 disables the back-off.
    pub retry_backoff_ms: i64,
    /// At least `retry_backoff_ms`.
    pub retry_backoff_max_ms: i64,
    pub delay_header: Option<String>,
}

/// Where a share group starts to read a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShareOffsetReset {
    Latest,
    Earliest,
    /// This many milliseconds before the current time (KIP-1106).
    ByDuration(i64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamsSettings {
    pub session: SessionSettings,
    pub standby_replicas: usize,
    pub initial_delay_ms: i32,
}

impl Default for GroupSettings {
    fn default() -> Self {
        (*GroupDefaults::default().settings).clone()
    }
}

impl GroupSettings {
    /// `value` returns the validated text of a group or broker property.
    pub(super) fn read(is_queue: bool, value: impl Fn(&str) -> String) -> Self {
        let int = |name: &str| value(name).parse::<i32>().unwrap_or_default();
        let optional = |name: &str| Some(value(name).trim().to_owned()).filter(|v| !v.is_empty());
        let session = |protocol: &str| {
            let timeout = int(&format!("{protocol}.session.timeout.ms"));
            let interval = int(&format!("{protocol}.heartbeat.interval.ms"));
            SessionSettings {
                session_timeout_ms: timeout,
                heartbeat_interval_ms: if interval < timeout {
                    interval
                } else {
                    1.max(timeout / 3)
                },
                heartbeat_min_ms: int(&format!("group.{protocol}.min.heartbeat.interval.ms")),
                assignment_interval_ms: int(&format!("{protocol}.assignment.interval.ms")),
                size_max: int(&format!("group.{protocol}.max.size")) as usize,
            }
        };

        let policy = value("group.consumer.migration.policy");
        let backoff_ms = int("wellhead.share.retry.backoff.ms");
        Self {
            consumer: ConsumerSettings {
                session: session("consumer"),
                assignors: value("group.consumer.assignors")
                    .split(',')
                    .map(|name| if name == "range" { "range" } else { "uniform" })
                    .collect(),
                upgrade: matches!(&*policy, "upgrade" | "bidirectional"),
                downgrade: matches!(&*policy, "downgrade" | "bidirectional"),
            },
            share: ShareSettings {
                session: session("share"),
                is_queue,
                offset_reset: ShareOffsetReset::parse(&value("share.auto.offset.reset"))
                    .unwrap_or(ShareOffsetReset::Latest),
                read_committed: value("share.isolation.level") == "read_committed",
                lock_duration_ms: int("share.record.lock.duration.ms"),
                delivery_count_limit: int("share.delivery.count.limit") as i16,
                record_locks_max: int("share.partition.max.record.locks") as usize,
                renew_enabled: value("share.renew.acknowledge.enable") == "true",
                dead_letter_topic: optional("errors.deadletterqueue.topic.name"),
                dead_letter_copy_record: value("errors.deadletterqueue.copy.record.enable")
                    == "true",
                retry_backoff_ms: backoff_ms.into(),
                retry_backoff_max_ms: int("wellhead.share.retry.backoff.max.ms")
                    .max(backoff_ms)
                    .into(),
                delay_header: optional("wellhead.share.delay.header"),
            },
            streams: StreamsSettings {
                session: session("streams"),
                standby_replicas: int("streams.num.standby.replicas") as usize,
                initial_delay_ms: int("streams.initial.rebalance.delay.ms"),
            },
        }
    }
}

impl ShareOffsetReset {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text.trim() {
            "latest" => Some(Self::Latest),
            "earliest" => Some(Self::Earliest),
            other => parse_duration_ms(other.strip_prefix("by_duration:")?).map(Self::ByDuration),
        }
    }
}

/// Parses an unsigned ISO 8601 duration of the form `PnDTnHnMn.nS`.
fn parse_duration_ms(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let body = text.strip_prefix('P').filter(|b| !b.is_empty() && !b.ends_with('T'))?;
    let (date, time) = body.split_once('T').unwrap_or((body, ""));
    let mut total_ms = 0.0;
    for (mut rest, units) in
        [(date, &[('D', 86_400e3)][..]), (time, &[('H', 3_600e3), ('M', 60e3), ('S', 1e3)])]
    {
        for &(unit, unit_ms) in units {
            let Some((number, tail)) = rest.split_once(unit) else { continue };
            if !number.bytes().all(|b| b.is_ascii_digit() || b == b'.' && unit == 'S') {
                return None;
            }
            total_ms += number.parse::<f64>().ok()? * unit_ms;
            rest = tail;
        }
        if !rest.is_empty() {
            return None;
        }
    }
    // The limit keeps the sum exact, and arithmetic with timestamps from overflowing.
    (total_ms < 1e15).then_some(total_ms.round() as i64)
}
