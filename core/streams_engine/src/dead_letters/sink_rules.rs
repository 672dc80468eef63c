//! Predicts a broker's validation of a record (Kafka's `LogValidator`). The broker would reject the
//! whole batch, and abort its transaction.

use super::DeadLetter;
use crate::dropped::format_duration;
use crate::plan::properties::is_append_only;
use crate::plan::{Checked, Kind, NodeKind, NodeOp};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use wellhead_client::ProducerRecord;
use wellhead_record::{BatchBuilder, BuilderOptions, Codec, HEADER_LEN, record_size_max};

/// A record ages on its way to the broker, so this much of the allowed age is left unused.
const AGE_MARGIN_MS: i64 = 60_000;

/// What the plan says about the records of one sink topic.
#[derive(Clone, Copy, Default)]
pub struct SinkRules {
    /// Each record replaces the row of its key.
    pub is_table: bool,
    /// The table has no key. In a compacted topic, which requires one, its row gets the empty key.
    pub is_single_row: bool,
    /// A timestamp is only the time of a row's last change, so the nearest valid one will do.
    pub clamps_timestamps: bool,
    pub is_strict: bool,
}

impl SinkRules {
    pub fn by_topic(plan: &Checked) -> BTreeMap<String, SinkRules> {
        let mut all = BTreeMap::<String, SinkRules>::new();
        for (at, node) in plan.nodes.iter().enumerate() {
            let NodeKind::Plan(NodeOp::Sink(sink)) = &node.kind else { continue };
            let is_single_row =
                node.shape == Kind::Table && node.schema.key_len() == 0 && sink.key.is_none();
            let is_table = node.writes_table(sink) || is_single_row;
            let first =
                SinkRules { is_table, is_single_row, clamps_timestamps: true, is_strict: false };
            let rules = all.entry(sink.topic.clone()).or_insert(first);
            rules.is_table &= is_table;
            rules.is_single_row &= is_single_row;
            rules.clamps_timestamps &=
                is_table && !is_append_only(&plan.nodes, plan.sink_input(at));
            rules.is_strict |= plan.has_strict_source(at);
        }
        all
    }
}

/// The configs that decide whether a topic accepts a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicLimits {
    pub batch_bytes: usize,
    /// The producer's `message.max.bytes`, which applies before compression.
    pub record_bytes: usize,
    /// A batch must fit with the producer's codec and with the topic's.
    pub codecs: [Codec; 2],
    pub before_ms: i64,
    pub after_ms: i64,
    pub is_compacted: bool,
}

impl TopicLimits {
    pub const NONE: TopicLimits = TopicLimits {
        batch_bytes: usize::MAX,
        record_bytes: usize::MAX,
        codecs: [Codec::None; 2],
        before_ms: i64::MAX,
        after_ms: i64::MAX,
        is_compacted: false,
    };
    /// Those of a sink that an application creates on a broker with default settings.
    pub const DEFAULT: TopicLimits = TopicLimits { batch_bytes: 1_048_588, ..TopicLimits::NONE };

    pub fn with_configs(mut self, configs: &[(String, String)]) -> TopicLimits {
        let text = |name: &str| configs.iter().find(|(k, _)| k == name).map(|(_, v)| v.as_str());
        let least = |names: [&str; 2]| {
            names.iter().filter_map(|name| text(name)?.parse().ok()).fold(i64::MAX, i64::min)
        };
        let bytes = least(["max.message.bytes", "segment.bytes"]);
        self.batch_bytes = bytes.try_into().unwrap_or(usize::MAX);
        if text("message.timestamp.type") != Some("LogAppendTime") {
            // Kafka before 3.6 has only this one.
            let both = "message.timestamp.difference.max.ms";
            let limit = |name| least([text(name).map_or(both, |_| name); 2]).max(0);
            self.before_ms = limit("message.timestamp.before.max.ms");
            self.after_ms = limit("message.timestamp.after.max.ms");
        }
        if let Some(name) = text("compression.type").filter(|name| *name != "producer") {
            self.codecs[1] = Codec::parse(name).unwrap_or(Codec::None);
        }
        self.is_compacted = text("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        self
    }

    pub fn timestamps(&self, now_ms: i64) -> RangeInclusive<i64> {
        let age_ms = self.before_ms - AGE_MARGIN_MS.min(self.before_ms / 2);
        now_ms.saturating_sub(age_ms)..=now_ms.saturating_add(self.after_ms)
    }

    /// A future time becomes the present, and one that is too old the oldest that is valid.
    pub fn clamp(&self, timestamp_ms: i64, now_ms: i64) -> i64 {
        let valid = self.timestamps(now_ms);
        if timestamp_ms > *valid.end() { now_ms } else { timestamp_ms.max(*valid.start()) }
    }

    /// A quick test. Where it fails, `reject` decides.
    pub fn surely_accepts(&self, records: &[ProducerRecord<'_>], now_ms: i64) -> bool {
        let bytes_max = self.record_bytes.min(self.batch_bytes / 2).saturating_sub(HEADER_LEN);
        let valid = self.timestamps(now_ms);
        records.iter().all(|record| {
            record_bytes(record) <= bytes_max
                && valid.contains(&record.timestamp_ms)
                && (record.key.is_some() || !self.is_compacted)
                && !DeadLetter::is_placeholder(record.value.or(record.key))
        })
    }

    /// The dead letter of a record that cannot be written.
    pub fn reject(&self, record: &ProducerRecord<'_>, now_ms: i64) -> Option<DeadLetter> {
        if self.surely_accepts(std::slice::from_ref(record), now_ms) {
            return None;
        }
        let mut letter = DeadLetter::from_placeholder(record.value.or(record.key))
            .or_else(|| Some(DeadLetter::of_record(record, &self.violation(record, now_ms)?)))?;
        letter.sink = Some(record.topic.to_owned());
        Some(letter)
    }

    fn violation(&self, record: &ProducerRecord<'_>, now_ms: i64) -> Option<String> {
        let (time, bytes) = (record.timestamp_ms, record_bytes(record));
        if !self.timestamps(now_ms).contains(&time) {
            let (side, config) =
                if time > now_ms { ("future", "after") } else { ("past", "before") };
            let text = format!(
                "its timestamp {time} is {} in the {side}; check the producer's clock and the time \
                 unit, or raise the topic's message.timestamp.{config}.max.ms",
                format_duration(time.saturating_sub(now_ms).saturating_abs())
            );
            return Some(text);
        }
        if record.key.is_none() && self.is_compacted {
            let text = "it has no key, which a compacted topic requires; give every row a key, or \
                        set the topic's cleanup.policy to delete";
            return Some(text.to_owned());
        }
        if bytes > self.record_bytes {
            let max = self.record_bytes;
            return Some(format!("it has {bytes} bytes; raise message.max.bytes, which is {max}"));
        }
        let bytes = self.codecs.iter().map(|codec| batch_bytes(record, *codec)).max()?;
        (bytes > self.batch_bytes).then(|| {
            let max = self.batch_bytes;
            format!("it has {bytes} bytes; raise the topic's max.message.bytes, which is {max}")
        })
    }
}

/// The size that the producer compares with `message.max.bytes`.
#[inline]
fn record_bytes(record: &ProducerRecord<'_>) -> usize {
    let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers = record.headers.iter().map(|(name, value)| name.len() + len(*value)).sum();
    record_size_max(len(record.key), len(record.value), record.headers.len(), headers)
}

/// The size of a batch with only this record. The producer splits larger batches as needed.
fn batch_bytes(record: &ProducerRecord<'_>, codec: Codec) -> usize {
    let mut batch = BatchBuilder::new(BuilderOptions { codec, ..BuilderOptions::default() });
    let headers = record.headers.iter().map(|(name, value)| (name.as_bytes(), *value));
    let appended = batch.append(record.timestamp_ms, record.key, record.value, headers);
    appended.and_then(|_| batch.finish()).map_or(usize::MAX, |bytes| bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_limit_applies_to_the_batch_as_it_is_stored() {
        let fits = |bytes: usize, codec, stored: &str| {
            let configs = [("max.message.bytes", "1000"), ("compression.type", stored)];
            let limits = TopicLimits { codecs: [codec; 2], ..TopicLimits::NONE }
                .with_configs(&configs.map(|(k, v)| (k.to_owned(), v.to_owned())));
            limits.reject(&ProducerRecord::to("t").value(&vec![0; bytes]), 0).is_none()
        };
        assert!(fits(930, Codec::None, "producer") && !fits(931, Codec::None, "producer"));
        assert!(fits(9000, Codec::Lz4, "producer"));
        assert!(!fits(9000, Codec::Lz4, "uncompressed") && !fits(9000, Codec::None, "lz4"));
    }
}
