//! Looks up source topics, and creates internal topics and sinks (Kafka Streams'
//! `InternalTopicManager`).
//!
//! Records carry their event time, which may be years old. Default retention would delete those at
//! once, so the topics that are created here set their own.

use super::compaction::COMPACTION_LAG_MS;
use super::port::Cluster;
use super::settings::Settings;
use super::{Config, history};
use crate::types::nearest;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_base::props::{find, nearest as nearest_of, topic};
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::NewTopic;
use wellhead_streams_engine::engine::{Engine, EngineOptions};
use wellhead_streams_plan::{Checked, NodeKind, NodeOp, SourceKind};

/// By topic name.
pub type TopicIds = BTreeMap<String, String>;

pub const COMMITS_SUFFIX: &str = "-streams-commits";

/// Validates a `topic.NAME` property and converts it to a topic config.
pub fn setting(property: &str, value: &str) -> Result<(String, String)> {
    let name = property.trim_prefix("topic.");
    let p = find(topic::TABLE, name).ok_or_else(|| {
        let suggestion = nearest_of(topic::TABLE.iter().map(|p| p.name), name)
            .map_or_default(|n| format!(" (did you mean \"topic.{n}\"?)"));
        Error::invalid_arg(format!("No such configuration property: \"{property}\"{suggestion}"))
    })?;
    Ok((p.name.to_owned(), p.check(value)?))
}

/// The default configs of created source and sink topics. Records keep their event time. A stream's
/// topic has unlimited retention, and a table's is compacted.
pub fn default_topic_config(table: bool) -> Vec<(String, String)> {
    let kept = if table { ("cleanup.policy", "compact") } else { ("retention.ms", "-1") };
    [EVENT_TIME, kept].map(|(k, v)| (k.to_owned(), v.to_owned())).to_vec()
}
/// Overrides the broker's default: `LogAppendTime` would put old rows into current windows.
const EVENT_TIME: (&str, &str) = ("message.timestamp.type", "CreateTime");
/// A sink's records have their event time, but by default a broker allows only an hour ahead.
const ANY_FUTURE: (&str, &str) = ("message.timestamp.after.max.ms", "9223372036854775807");
/// A row may be larger in an internal topic than in its source. See `RECORD_BYTES_MAX`.
const ANY_SIZE: (&str, &str) = ("max.message.bytes", "67108864");

fn owned(configs: &[(&str, &str)]) -> Vec<(String, String)> {
    configs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
}

/// Merges configs. Those in `first` take precedence.
fn with_overrides(
    mut settings: Vec<(String, String)>,
    first: &[(String, String)],
) -> Vec<(String, String)> {
    settings.retain(|(k, _)| first.iter().all(|(o, _)| o != k));
    settings.extend(first.iter().cloned());
    settings
}

/// The partition count of every topic.
pub fn existing(cluster: &dyn Cluster) -> Result<BTreeMap<String, i32>> {
    Ok(cluster.topics(None)?.into_iter().map(|t| (t.name, t.partitions)).collect_btree())
}

/// Like [`existing`] for some topics, at a cost that does not grow with the cluster.
pub fn existing_among<'a>(
    cluster: &dyn Cluster,
    names: impl Iterator<Item = &'a String>,
) -> Result<BTreeMap<String, i32>> {
    let found = cluster.topics(Some(names.cloned().collect()))?;
    Ok(found.into_iter().map(|t| (t.name, t.partitions)).collect_btree())
}

/// The names that are wanted. None if only [`existing`] can tell, as in a program.
pub fn names(cluster: &dyn Cluster, is_wanted: &dyn Fn(&str) -> bool) -> Option<Vec<String>> {
    let select = cluster.supervision()?.topic_names.as_ref()?;
    Some(select(is_wanted).iter().map(ToString::to_string).collect())
}

/// Like [`existing`], but it may have only the application's own topics and these others.
pub fn existing_of(
    cluster: &dyn Cluster,
    application: &str,
    others: &BTreeSet<String>,
) -> Result<BTreeMap<String, i32>> {
    match names(cluster, &|name| name.starts_with(application) || others.contains(name)) {
        Some(names) => existing_among(cluster, names.iter()),
        None => existing(cluster),
    }
}

/// The ids of those topics that exist.
pub fn ids(cluster: &dyn Cluster, names: BTreeSet<String>) -> Result<TopicIds> {
    if names.is_empty() {
        return Ok(TopicIds::new());
    }
    let found = cluster.topics(Some(names.into_iter().collect()))?;
    Ok(found.into_iter().map(|t| (t.name, t.id)).collect_btree())
}

/// Whether the cluster does not let the application have a topic.
pub fn is_refusal(e: &Error) -> bool {
    matches!(
        e.code,
        Code::TOPIC_AUTHORIZATION_FAILED
            | Code::CLUSTER_AUTHORIZATION_FAILED
            | Code::POLICY_VIOLATION
            | Code::INVALID_CONFIG
            | Code::TOPIC_EXCEPTION
    )
}

/// The reason for a refusal of `topic`, and the ACLs that it needs unless its name is the cause.
pub fn describe_refusal(e: &Error, topic: &str) -> String {
    let reason = e.message().trim_end_matches('.');
    match e.code {
        Code::TOPIC_EXCEPTION => reason.to_owned(),
        _ => format!("{reason}. Allow CREATE, READ and WRITE on {topic}"),
    }
}

/// The partition counts of the sources. A missing one is an error, unless `create.sources` is set.
pub fn sources(
    cluster: &dyn Cluster,
    plan: &Checked,
    config: &Config,
) -> Result<BTreeMap<String, i32>> {
    let mut have = existing(cluster)?;
    let wanted: Vec<&str> = plan.sources().map(|(_, s)| s.topic.as_str()).collect();
    let missing: Vec<&str> = wanted.iter().copied().filter(|t| !have.contains_key(*t)).collect();
    if !missing.is_empty() {
        if !config.create_sources {
            let names: Vec<&str> = have.keys().map(String::as_str).collect();
            // A stored query sees topics that its owner may not.
            let is_stored = Settings::parse(&config.client).is_ok_and(|s| s.fixed_identity);
            let suggestion = nearest(missing[0], &names)
                .filter(|_| !is_stored)
                .map_or_default(|n| format!("; did you mean {n}?"));
            return Err(Error::new(
                Code::UNKNOWN_TOPIC_OR_PART,
                format!(
                    "the source topic {} does not exist{suggestion}{}",
                    missing.join(", "),
                    cluster.front_end().choose(" (create.sources=true creates it)", "")
                ),
            ));
        }

        let new: Vec<NewTopic> = missing
            .iter()
            .map(|t| {
                let table =
                    plan.sources().any(|(_, s)| s.topic == *t && s.kind != SourceKind::Stream);
                let configs = with_overrides(default_topic_config(table), &config.topics);
                NewTopic {
                    name: (*t).to_owned(),
                    partitions: -1,
                    replication: config.replication,
                    configs,
                    ..NewTopic::default()
                }
            })
            .collect();
        create(cluster, &new)?;
        have = existing(cluster)?;
    }

    wanted
        .into_iter()
        .map(|t| {
            have.get(t).map(|n| (t.to_owned(), *n)).ok_or_else(|| {
                Error::new(
                    Code::UNKNOWN_TOPIC_OR_PART,
                    format!("the topic {t} was created but is not in the metadata yet"),
                )
            })
        })
        .collect()
}

pub fn create(cluster: &dyn Cluster, topics: &[NewTopic]) -> Result<()> {
    if topics.is_empty() {
        return Ok(());
    }
    for (name, outcome) in cluster.create_topics(topics)? {
        match outcome {
            Ok(()) => {}
            // Another process created it first.
            Err(e) if e.code == Code::TOPIC_ALREADY_EXISTS => {}
            Err(e) => {
                // Kafka before 3.6 lacks one of these configs, and a policy may forbid them.
                let is_rejected = matches!(e.code, Code::INVALID_CONFIG | Code::POLICY_VIOLATION);
                let lifted = owned(&[ANY_FUTURE, ANY_SIZE]);
                let topic = topics
                    .iter()
                    .find(|t| t.name == name && t.configs.iter().any(|c| lifted.contains(c)));
                let Some(mut topic) = topic.filter(|_| is_rejected).cloned() else {
                    return Err(Error::new(e.code, format!("creating {name}: {}", e.message())));
                };
                topic.configs.retain(|config| !lifted.contains(config));
                create(cluster, &[topic])?;
            }
        }
    }
    Ok(())
}

/// Changelogs, repartition topics and sinks, and whether each needs that exact partition count.
fn required_topics(
    plan: &Checked,
    options: &EngineOptions,
    partitions: &[i32],
    config: &Config,
) -> Vec<(NewTopic, bool)> {
    let new = |name: String, partitions: i32, configs| NewTopic {
        name,
        partitions,
        replication: config.replication,
        configs,
        ..NewTopic::default()
    };
    // Required configs override the user's `topic.*` properties.
    let internal = |name, count, ours: Vec<(String, String)>| {
        (new(name, count, with_overrides(config.topics.clone(), &ours)), true)
    };

    let mut out = Vec::new();
    for n in &plan.nodes {
        let count = partitions.get(n.subtopology).copied().unwrap_or(-1);
        if let Some(s) = n.store.as_ref().filter(|s| s.source.is_none()) {
            let name = options.changelog_topic(&s.name);
            out.push((changelog_topic(config, name, count, s.retention_ms), true));
        }
        match &n.kind {
            // Records are purged after their commit, not by age.
            NodeKind::Move { topic, .. } => {
                out.push(internal(
                    options.repartition_topic(topic),
                    count,
                    owned(&[
                        EVENT_TIME,
                        ANY_SIZE,
                        ("cleanup.policy", "delete"),
                        ("retention.ms", "-1"),
                    ]),
                ));
            }
            NodeKind::Plan(NodeOp::Sink(s)) => {
                let count = s.partitions.unwrap_or(count);
                out.push((sink_topic(config, &s.topic, count, n.writes_table(s)), false));
            }
            _ => {}
        }
    }
    out
}

pub fn sink_topic(config: &Config, name: &str, partitions: i32, is_table: bool) -> NewTopic {
    let configs = [default_topic_config(is_table), owned(&[ANY_FUTURE])].concat();
    let (name, configs) = (name.to_owned(), with_overrides(configs, &config.topics));
    NewTopic { name, partitions, replication: config.replication, configs, ..NewTopic::default() }
}

/// Each update of an oversized row replaces its letter, so the topic is compacted early.
pub fn dead_letter_store(config: &Config, name: String) -> NewTopic {
    let required = [("cleanup.policy", "compact"), ("segment.bytes", "67108864"), ANY_SIZE];
    let configs = with_overrides(config.topics.clone(), &owned(&required));
    NewTopic { name, configs, ..plan_topic(config) }
}

pub fn changelog_topic(
    config: &Config,
    name: String,
    partitions: i32,
    retention_ms: Option<i64>,
) -> NewTopic {
    let policy = if retention_ms.is_some() { "compact,delete" } else { "compact" };
    let lag = COMPACTION_LAG_MS.to_string();
    let required =
        [EVENT_TIME, ANY_SIZE, ("cleanup.policy", policy), ("min.compaction.lag.ms", &lag)];
    let mut required = required.map(|(k, v)| (k.to_owned(), v.to_owned())).to_vec();
    required.extend(
        retention_ms.map(|ms| {
            ("retention.ms".to_owned(), ms.saturating_add(COMPACTION_LAG_MS).to_string())
        }),
    );
    let configs = with_overrides(config.topics.clone(), &required);
    NewTopic { name, partitions, replication: config.replication, configs, ..NewTopic::default() }
}

/// The topic of the recorded plans. Its records are kept for ever.
pub fn plan_topic(config: &Config) -> NewTopic {
    let kept = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
    NewTopic {
        name: super::manifest::partition(&config.application).topic.to_string(),
        partitions: 1,
        replication: config.replication,
        configs: with_overrides(
            config.topics.clone(),
            &kept.map(|(k, v)| (k.to_owned(), v.to_owned())),
        ),
        ..NewTopic::default()
    }
}

/// The topic of the commit records. Every start reads all of it, so it is compacted early. A reader
/// that misses a tombstone only finds an obsolete record.
pub fn commit_topic(config: &Config) -> NewTopic {
    let compacted = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", "4194304"),
        ("min.compaction.lag.ms", "0"),
        ("delete.retention.ms", "0"),
    ];
    NewTopic {
        name: format!("{}{COMMITS_SUFFIX}", config.application),
        configs: with_overrides(
            config.topics.clone(),
            &compacted.map(|(k, v)| (k.to_owned(), v.to_owned())),
        ),
        ..plan_topic(config)
    }
}

/// Creates missing changelogs, repartition topics and sinks, and with `records` the plan topic.
pub fn create_missing(
    cluster: &dyn Cluster,
    engine: &Engine,
    options: &EngineOptions,
    config: &Config,
    records: bool,
) -> Result<()> {
    let mut new: Vec<NewTopic> = Vec::new();
    let mut topics = required_topics(engine.effective_plan(), options, engine.partitions(), config);
    topics.extend(records.then(|| (plan_topic(config), false)));
    let have = existing_among(cluster, topics.iter().map(|(t, _)| &t.name))?;

    for (mut t, exact) in topics {
        if let Some(history_ms) = engine.effective_plan().plan.history_ms(&t.name) {
            t.configs = with_overrides(t.configs, &[history::topic_config(history_ms)]);
            if have.contains_key(&t.name) {
                history::apply_to_sink(cluster, &t.name, history_ms)?;
            }
        }
        match have.get(&t.name) {
            Some(n) if exact && *n != t.partitions => {
                return Err(Error::new(
                    Code::INVALID_PARTITIONS,
                    format!(
                        "the internal topic {} has {n} partitions and must have {}. {}",
                        t.name,
                        t.partitions,
                        cluster.front_end().start_over(&format!(
                            "Delete it, or run `wellhead streams reset {}`",
                            config.application
                        ))
                    ),
                ));
            }
            Some(_) => {}
            None if new.iter().any(|other| other.name == t.name) => {}
            None => new.push(t),
        }
    }

    create(cluster, &new)?;
    super::purposes::declare(cluster, engine.effective_plan());
    super::sink_schemas::store(cluster, engine.effective_plan(), &config.application);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::{Builder, Source, To, count, tumbling};
    use crate::types::Type;
    use std::time::Duration;

    /// Name and settings of the topics that an application creates.
    fn made(b: &Builder, config: &Config) -> BTreeMap<String, BTreeMap<String, String>> {
        let plan = b.plan().and_then(|p| p.check()).expect("a sound plan");
        let partitions = vec![1; plan.subtopologies.len()];
        let all = required_topics(&plan, &EngineOptions::new("app"), &partitions, config);
        all.into_iter().map(|(t, _)| (t.name, t.configs.into_iter().collect())).collect()
    }

    /// Rows with old dates went within minutes, keys of tables that did not change within a week,
    /// and on a broker that dates records itself moved rows came to windows of today.
    #[test]
    fn topics_keep_what_they_are_for() {
        let b = Builder::new();
        let s = b.stream(Source::json("in", &[("shop", Type::String)]).key("k", Type::String));
        s.to("rows");
        let shops = s.group_by(&["shop"]).agg(&[count("n")]);
        shops.to("table");
        shops.to(To::topic("by-number").key(&["n"]));
        shops.to_stream().to("changes");
        s.group_by(&["k"])
            .window(tumbling(Duration::from_secs(1)))
            .agg(&[count("n")])
            .to("windows");
        s.group_by(&[]).agg(&[count("n")]).to("all");

        let made = made(
            &b,
            &Config::from_pairs([("application.id", "app"), ("topic.min.insync.replicas", "2")])
                .expect("they are known"),
        );
        assert!(
            made.values()
                .all(|c| c["message.timestamp.type"] == "CreateTime"
                    && c["min.insync.replicas"] == "2"),
            "{made:#?}"
        );
        for (topic, compacted) in [
            ("rows", false),
            ("table", true),
            ("by-number", false),
            ("changes", false),
            ("windows", true),
            ("all", false),
        ] {
            let c = &made[topic];
            assert_eq!(
                c.get("cleanup.policy").map(String::as_str),
                compacted.then_some("compact"),
                "{topic}"
            );
            assert_eq!(
                c.get("retention.ms").map(String::as_str),
                (!compacted).then_some("-1"),
                "{topic}"
            );
        }
        assert!(
            made.keys().any(|t| t.ends_with("-repartition"))
                && made.keys().any(|t| t.ends_with("-changelog")),
            "{made:#?}"
        );
    }

    #[test]
    fn settings_of_topics_are_checked_and_do_not_harm_the_program() {
        let b = Builder::new();
        b.stream(Source::text("in").key("k", Type::String))
            .group_by(&["k"])
            .agg(&[count("n")])
            .to_stream()
            .to("out");
        let config = Config::from_pairs([
            ("application.id", "app"),
            ("topic.retention.ms", "1000"),
            ("topic.cleanup.policy", "delete"),
        ])
        .expect("they are known");
        let made = made(&b, &config);
        assert_eq!(made["out"]["retention.ms"], "1000");
        let changelog = made.iter().find(|(t, _)| t.ends_with("-changelog")).expect("one").1;
        assert_eq!(changelog["cleanup.policy"], "compact");
        let wrong = |k, v| {
            Config::from_pairs([("application.id", "app"), (k, v)])
                .expect_err("it is wrong")
                .message()
                .to_owned()
        };
        assert!(
            wrong("topic.retention", "1").contains("did you mean \"topic.retention."),
            "{}",
            wrong("topic.retention", "1")
        );
        assert!(wrong("topic.retention.ms", "a week").contains("retention.ms"));
    }
}
