//! Applies `WITH (history = ...)`, which delays the compaction of a table's topic.

use super::compaction::CleanupPolicy;
use super::port::{self, Cluster};
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_client::Admin;

const LAG: &str = "min.compaction.lag.ms";

/// The config of a new topic.
pub fn topic_config(history_ms: i64) -> (String, String) {
    (LAG.to_owned(), history_ms.to_string())
}

/// Configures the existing topic of a declaration.
pub fn apply(admin: &Admin, topic: &str, history_ms: i64, timeout: Duration) -> Result<()> {
    let set = |lag: &str| port::set_topic_config(admin, topic, LAG, lag, timeout);
    update(topic, history_ms, port::topic_configs(admin, topic, timeout), &set)
}

/// Configures an existing sink.
pub(super) fn apply_to_sink(cluster: &dyn Cluster, topic: &str, history_ms: i64) -> Result<()> {
    let set = |lag: &str| cluster.set_topic_config(topic, LAG, lag);
    update(topic, history_ms, cluster.topic_configs(topic), &set)
}

fn update(
    topic: &str,
    history_ms: i64,
    configs: Result<Vec<(String, String)>>,
    set_lag: &dyn Fn(&str) -> Result<()>,
) -> Result<()> {
    let outcome = configs.and_then(|configs| {
        let policy = CleanupPolicy::parse(&configs);
        let deletes = configs.iter().any(|(k, v)| k == "cleanup.policy" && v.contains("delete"));
        if deletes && policy.retention_ms.is_some() {
            return Err(Error::invalid_arg(
                "retention deletes its rows. Set cleanup.policy=compact or retention.ms=-1",
            ));
        }
        if policy.min_lag_ms == history_ms { Ok(()) } else { set_lag(&history_ms.to_string()) }
    });
    outcome.map_err(|e| {
        let why = format!("the option history cannot configure the topic {topic}: {}", e.message());
        Error::new(e.code, why)
    })
}
