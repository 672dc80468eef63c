//! The one resolver of settings: which source (topic, purpose, broker, cluster, file, default)
//! gives a property its value. The log, the replicas and DescribeConfigs all read through it.
use super::Config;
use super::remembered::limits::restored_value;
use super::remembered::{TIER_ALL_TOPICS, TIER_CONNECTION};
use wellhead_base::props::purpose::Purpose;
use wellhead_base::props::{self, Property, broker, group, topic};
use wellhead_log::{CleanupPolicy, Compression, Durability, KeyPlacement, LogConfig};
use wellhead_record::partitioner::Partitioner;
use wellhead_state::image::{
    FeatureRange, MetadataImage, REPLICATION_SETTINGS, ReplicationRules, TRANSACTIONS_TOPIC, Topic,
    declared_defaults, levels,
};
use wellhead_state::txn;

/// Where a config's value comes from; the numbers are Kafka's
/// (`DescribeConfigsResponse.ConfigSource`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i8)]
pub enum Source {
    Topic = 1,
    DynamicBroker = 2,
    DynamicDefaultBroker = 3,
    StaticBroker = 4,
    Default = 5,
    Group = 8,
}

/// One source of a config value. `text` is as configured under `name`; `value` is converted to the
/// unit of the requested property.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Synonym {
    pub name: &'static str,
    pub text: String,
    pub source: Source,
    pub value: String,
}

impl Synonym {
    fn new(name: &'static str, text: &str, source: Source) -> Synonym {
        Synonym { name, text: text.to_owned(), source, value: text.to_owned() }
    }
}

/// All sources of a topic config in order of precedence, ending with the default.
pub fn topic_synonyms(
    config: &Config,
    image: &MetadataImage,
    topic: Option<&Topic>,
    p: &'static Property,
) -> Vec<Synonym> {
    if let Some(value) = topic.and_then(|t| t.fixed_config(p.name)) {
        return vec![Synonym::new(p.name, value, Source::Default)];
    }
    let mut out = Vec::new();
    if let Some(value) = topic.and_then(|t| t.configs.get(p.name)) {
        out.push(Synonym::new(p.name, value, Source::Topic));
    }
    if let Some(value) = topic.and_then(|t| image.purpose_default(t, p.name)) {
        out.push(Synonym::new(p.name, &value, Source::Default));
        return out;
    }
    for (name, factor) in topic::broker_synonyms(p.name) {
        let row = props::find(broker::TABLE, name)
            .expect("a test of base holds that synonyms are broker properties");
        for mut s in broker_synonyms(config, image, row) {
            s.value = scaled(&s.text, *factor);
            out.push(s);
        }
    }
    // Dynamic values precede static ones, whatever their units.
    out.sort_by_key(|s| s.source as i8);
    if out.last().is_none_or(|s| s.source != Source::Default) {
        out.push(Synonym::new(p.name, p.default, Source::Default));
    }

    // Unlike the other purposes, this one yields to the operator's default.
    if p.name == "retention.ms" && topic.is_some_and(|t| image.has_purpose(t, Purpose::Input)) {
        out.retain(|s| s.source != Source::Default);
        out.push(Synonym::new(p.name, "-1", Source::Default));
    }
    out
}

/// All sources of a group config in order of precedence. The first has the effective value.
pub fn group_synonyms(
    config: &Config,
    image: &MetadataImage,
    id: &str,
    p: &'static Property,
) -> Vec<Synonym> {
    let own = image.group_configs(id).get(p.name);
    let mut out = Vec::from_iter(own.map(|value| Synonym::new(p.name, value, Source::Group)));
    match group::broker_synonym(p.name).filter(|row| row.has_effect) {
        Some(row) => out.extend(broker_synonyms(config, image, row)),
        None => out.push(Synonym::new(p.name, p.default, Source::Default)),
    }
    if let Some(first) = out.first_mut() {
        first.value = image.group_config(id, p.name);
    }
    out
}

/// All sources of a broker config in order of precedence, ending with the default if there is one.
pub fn broker_synonyms(
    config: &Config,
    image: &MetadataImage,
    p: &'static Property,
) -> Vec<Synonym> {
    let mut out = Vec::new();
    // In our own quorum these count only through the default that all nodes agreed on.
    let agreed = REPLICATION_SETTINGS.contains(&p.name)
        && !image.is_standalone()
        && config.kafka_controllers.is_empty();
    let of_broker = image.broker_configs(Some(config.node_id)).and_then(|c| c.get(p.name));
    if let Some(value) = of_broker.filter(|_| !agreed) {
        out.push(Synonym::new(p.name, value, Source::DynamicBroker));
    }
    if let Some(value) = image.broker_configs(None).and_then(|c| c.get(p.name)) {
        out.push(Synonym::new(p.name, value, Source::DynamicDefaultBroker));
    }
    if agreed {
        let value = image.agreed_default(p.name).unwrap_or(p.default);
        if of_broker.is_some_and(|own| own == value) && out.is_empty() {
            out.push(Synonym::new(p.name, value, Source::DynamicBroker));
        } else if value != p.default || config.given(p.name) == Some(value) {
            out.push(Synonym::new(p.name, value, Source::StaticBroker));
        }
    } else if let Some(value) = config.given(p.name).or_else(|| restored_value(config, image, p)) {
        out.push(Synonym::new(p.name, value, Source::StaticBroker));
    }
    let has_bucket = || config.given(TIER_CONNECTION).is_some();
    let default = if p.name == TIER_ALL_TOPICS && has_bucket() { "true" } else { p.default };
    if !default.is_empty() {
        out.push(Synonym::new(p.name, default, Source::Default));
    }
    out
}

/// The current value of a dynamic broker config. `name` must be in the table.
pub fn dynamic_text(config: &Config, image: &MetadataImage, name: &str) -> String {
    let property = broker::find(name).expect("it is in the table");
    broker_synonyms(config, image, property).into_iter().next().map_or_default(|s| s.value)
}

/// As an integer, or -1 if it is unset.
pub fn dynamic_int(config: &Config, image: &MetadataImage, name: &str) -> i64 {
    dynamic_text(config, image, name).parse().unwrap_or(-1)
}

/// As a duration.
pub fn dynamic_millis(config: &Config, image: &MetadataImage, name: &str) -> std::time::Duration {
    std::time::Duration::from_millis(dynamic_int(config, image, name).max(0) as u64)
}

/// Hours or minutes as milliseconds; -1 (no limit) stays.
fn scaled(value: &str, factor: i64) -> String {
    match value.parse::<i64>() {
        Ok(n) if n >= 0 && factor != 1 => n.saturating_mul(factor).to_string(),
        _ => value.to_owned(),
    }
}

/// The log configuration of a topic (None: of a topic that sets nothing).
pub fn log_config(config: &Config, image: &MetadataImage, topic: Option<&Topic>) -> LogConfig {
    let text = |name: &str| topic_value(config, image, topic, name);
    let default = LogConfig::default();
    let int = |name: &str| text(name).parse::<i64>().unwrap_or(-1);
    let policy = text("cleanup.policy");
    let level = |name: &str, none: i64| Some(int(name)).filter(|n| *n != none).map(|n| n as i32);

    // A rejected record would block its transaction for ever.
    let is_transaction_log = topic.is_some_and(|t| &*t.name == TRANSACTIONS_TOPIC);
    let batch_bytes_min = if is_transaction_log { txn::BATCH_BYTES_MAX as i64 } else { 0 };

    LogConfig {
        segment_bytes: int("segment.bytes").max(1) as u64,
        segment_ms: int("segment.ms").max(1),
        segment_jitter_ms: int("segment.jitter.ms").max(0),
        segment_index_bytes: int("segment.index.bytes").max(12) as u64,
        index_interval_bytes: int("index.interval.bytes").max(0) as u64,
        max_message_bytes: int("max.message.bytes").max(batch_bytes_min) as u64,
        retention_bytes: int("retention.bytes"),
        retention_ms: int("retention.ms"),
        retains_from_arrival: topic.is_some_and(|t| image.has_purpose(t, Purpose::Output)),
        cleanup: CleanupPolicy {
            delete: policy.split(',').any(|p| p.trim() == "delete"),
            // A new default must not compact a log whose older records are only in the bucket.
            compact: policy.split(',').any(|p| p.trim() == "compact")
                && topic.and_then(|t| image.archive(t.id)).is_none_or(|a| a.keeps_local),
        },
        min_cleanable_dirty_ratio: text("min.cleanable.dirty.ratio")
            .parse()
            .unwrap_or(default.min_cleanable_dirty_ratio),
        min_compaction_lag_ms: int("min.compaction.lag.ms").max(0),
        max_compaction_lag_ms: int("max.compaction.lag.ms").max(1),
        delete_retention_ms: int("delete.retention.ms").max(0),
        compression: match text("compression.type").as_str() {
            "uncompressed" => Compression::Uncompressed,
            "gzip" => Compression::Gzip(level("compression.gzip.level", -1)),
            "snappy" => Compression::Snappy,
            "lz4" => Compression::Lz4(level("compression.lz4.level", 9)),
            "zstd" => Compression::Zstd(level("compression.zstd.level", 3)),
            _ => Compression::Producer,
        },
        log_append_time: text("message.timestamp.type") == "LogAppendTime",
        timestamp_before_max_ms: int("message.timestamp.before.max.ms").max(0),
        timestamp_after_max_ms: int("message.timestamp.after.max.ms").max(0),
        producer_id_expiration_ms: dynamic_int(config, image, "producer.id.expiration.ms"),
        durability: if text("wellhead.durability") == "page-cache" {
            Durability::PageCache
        } else {
            Durability::Fsync
        },
        flush_messages: int("flush.messages").max(1),
        flush_ms: int("flush.ms").max(0),
        key_index: topic.is_some_and(Topic::has_key_index),
        key_placement: topic.and_then(key_placement),
    }
}

/// How a topic with `wellhead.key.partitioner` maps keys to partitions.
pub(crate) fn key_placement(topic: &Topic) -> Option<KeyPlacement> {
    let partitioner = Partitioner::parse(topic.key_partitioner()?)?;
    Some(KeyPlacement { partitioner, partitions: topic.partitions.len() as u32 })
}

/// A topic's replication settings.
pub(crate) fn rules(config: &Config, image: &MetadataImage, topic: &Topic) -> ReplicationRules {
    ReplicationRules::read(|name| Some(topic_value(config, image, Some(topic), name)))
}

pub(crate) fn topic_value(
    config: &Config,
    image: &MetadataImage,
    topic: Option<&Topic>,
    name: &str,
) -> String {
    let row = props::find(topic::TABLE, name).expect("callers name rows of the table");
    topic_synonyms(config, image, topic, row).into_iter().next().map_or_default(|s| s.value)
}

/// The features that this node registers with, and its defaults for replicated topics.
pub(crate) fn registration_levels(config: &Config) -> Vec<FeatureRange> {
    levels()
        .into_iter()
        .chain(declared_defaults(ReplicationRules::read(|name| config.given(name))))
        .collect()
}

/// Warns of this node's replication settings that the cluster does not apply.
pub(crate) fn warn_of_overruled_settings(config: &Config, image: &MetadataImage) {
    for name in REPLICATION_SETTINGS {
        let dynamic = image.broker_configs(Some(config.node_id)).and_then(|c| c.get(name));
        let used = dynamic_text(config, image, name);
        if let Some(own) = dynamic.map(String::as_str).or(config.given(name))
            && own != used
            && image.nodes().len() > 1
        {
            tracing::warn!(
                "this node has {name}={own}, but the cluster uses {used}: a cluster-wide setting \
                 comes first, then the safest value of all nodes"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;
    use wellhead_base::props::Kind;
    use wellhead_state::image::{Broker, GroupDefaults, ImageSettings, Record, Resource};

    /// A valid value other than the default.
    fn sample(p: &Property) -> String {
        let numbers = ["2", "7200000", "0.25", "true", "false", "*"];
        let choices = match p.kind {
            Kind::OneOf(all) | Kind::ListOf(all) => all,
            _ => &numbers,
        };
        let valid = choices
            .iter()
            .filter_map(|v| v.rsplit('=').next())
            .find(|v| *v != p.default && p.check(v).is_ok());
        valid.unwrap_or_else(|| panic!("no sample of {}", p.name)).to_owned()
    }

    /// Two nodes with the same configuration and the topic `t`.
    fn cluster(config: &Config, settings: Vec<Record>) -> MetadataImage {
        let node = |id| {
            Record::Broker(Broker {
                id,
                incarnation: TopicId::ZERO,
                epoch: 0,
                endpoints: Vec::new(),
                features: registration_levels(config),
                rack: None,
                fenced: false,
                stopping: false,
                directories: Vec::new(),
            })
        };
        let topic = Record::Topic { name: "t".into(), id: TopicId([1; 16]) };
        let own = ImageSettings {
            cluster_id: "c".into(),
            node_id: config.node_id,
            default_partitions: 1,
            default_replication_factor: Some(1),
            is_min_isr_configured: true,
            groups: GroupDefaults::default(),
        };
        let mut image =
            MetadataImage::restore(own, &[vec![node(1), node(2), topic], settings].concat())
                .unwrap();
        image.replay(&image.raise_feature_level().unwrap()).unwrap();
        for record in image.agree_on_defaults() {
            image.replay(&record).unwrap();
        }
        image
    }

    #[test]
    fn log_replicas_controller_and_describe_configs_agree_on_each_setting_from_each_source() {
        for p in topic::TABLE.iter().filter(|p| p.has_effect) {
            let value = sample(p);
            let set = |resource, name: &str| Record::Config {
                resource,
                name: name.into(),
                value: Some(value.clone()),
            };
            let resolve = |source, file: Option<&str>, settings| {
                let config = Config::read(file.map(|name| (name, &value))).unwrap();
                let image = cluster(&config, settings);
                let topic = image.topic("t").unwrap();
                let shown = topic_synonyms(&config, &image, Some(topic), p).remove(0);
                assert_eq!((&shown.value, shown.source), (&value, source), "{}", p.name);
                assert_eq!(rules(&config, &image, topic), image.rules(topic), "{}", p.name);
                (log_config(&config, &image, Some(topic)), image.rules(topic))
            };
            let expected =
                resolve(Source::Topic, None, vec![set(Resource::Topic("t".into()), p.name)]);
            let Some((name, 1)) = topic::broker_synonyms(p.name).first().copied() else { continue };
            let of = |broker: &str| set(Resource::Broker(broker.into()), name);
            assert_eq!(resolve(Source::DynamicBroker, None, vec![of("1"), of("2")]), expected);
            assert_eq!(resolve(Source::DynamicDefaultBroker, None, vec![of("")]), expected);
            assert_eq!(resolve(Source::StaticBroker, Some(name), Vec::new()), expected);
        }
    }
}
