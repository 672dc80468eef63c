//! Tells the cluster what a topic is for, and reports a retention that deletes its records anyway,
//! or that has deleted some of a table's.

use super::call::{AdminCall, outcome};
use super::configs::{self, SOURCE_TOPIC};
use super::group_configs::{Configs, is_denial};
use super::{Admin, ConfigResource, OffsetSpec, ResourceType, topics};
use crate::TopicPartition;
use crate::cluster::Target;
use std::time::Duration;
use wellhead_base::props::purpose::{PROPERTY, Purpose, RESOURCE_TYPE, RETENTION_CONFIGS};
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::IncrementalAlterConfigsRequest;
use wellhead_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};

const OPERATION: &str = "declaring a topic's purpose";
/// The caller continues without the declaration, so an outage must not hold it for long.
const TIMEOUT_MAX: Duration = Duration::from_secs(10);

impl Admin {
    /// Declares what an existing topic is for. Returns a warning for the user if retention may
    /// still delete records that the purpose needs.
    #[doc(hidden)]
    #[must_use]
    pub fn declare_purpose(
        &self,
        topic: &str,
        purpose: Purpose,
        timeout: Duration,
    ) -> Option<String> {
        let name = topic.to_owned();
        let work = |call| async move { Ok(declare(call, &name, purpose).await) };
        self.run(OPERATION, timeout, work).unwrap_or_else(|e| unchecked(topic, &e))
    }

    /// The warning of [`Self::declare_purpose`], for a caller that must not change the cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn check_retention(
        &self,
        topic: &str,
        purpose: Purpose,
        timeout: Duration,
    ) -> Option<String> {
        let name = topic.to_owned();
        let work = |mut call| async move {
            let configs = describe(&mut call, &name, Some(RETENTION_CONFIGS.to_vec())).await?;
            let reason = Error::invalid_arg("this session never changes the cluster");
            Ok(warning(call, &name, purpose, &configs, Some(reason)).await)
        };
        let checked = self.run("reading a topic's retention", timeout.min(TIMEOUT_MAX), work);
        checked.unwrap_or_else(|e| unchecked(topic, &e))
    }

    /// A warning for a new reader of a table, if its topic has lost its oldest records. The read
    /// itself reports a topic that is missing or unavailable.
    #[doc(hidden)]
    #[must_use]
    pub fn check_log_start(&self, topic: &str, timeout: Duration) -> Option<String> {
        let name = topic.to_owned();
        let work = |call: AdminCall| async move {
            let configs = describe_once(call.clone(), &name, Some(RETENTION_CONFIGS.to_vec()));
            log_start_warning(call, &name, &configs.await?).await
        };
        self.run("reading a topic's log start offsets", timeout.min(TIMEOUT_MAX), work).ok()?
    }

    /// False on a cluster without purposes.
    #[doc(hidden)]
    pub fn has_purpose(&self, topic: &str, purpose: Purpose, timeout: Duration) -> Result<bool> {
        let topic = topic.to_owned();
        self.run("reading a topic's purposes", timeout, |mut call| async move {
            match describe(&mut call, &topic, Some(RETENTION_CONFIGS.to_vec())).await {
                Err(e) if is_denial(&e) => Ok(false),
                configs => Ok(purpose.is_in(configs?.value(PROPERTY))),
            }
        })
    }
}

/// See [`Admin::declare_purpose`].
pub(crate) async fn declare(outer: AdminCall, topic: &str, purpose: Purpose) -> Option<String> {
    let timeout = outer.remaining().min(TIMEOUT_MAX);
    let mut call = AdminCall::new(outer.cluster, OPERATION, timeout);
    let configs = match describe(&mut call, topic, Some(RETENTION_CONFIGS.to_vec())).await {
        Ok(configs) => configs,
        Err(e) => return unchecked(topic, &e),
    };

    let declared = match configs.entry(PROPERTY) {
        // The queue's group configs have declared it.
        _ if purpose == Purpose::Queue => Ok(()),
        None => Err(unsupported()),
        Some(_) if purpose.is_in(configs.value(PROPERTY)) => Ok(()),
        Some(entry) if entry.source == SOURCE_TOPIC => {
            Err(Error::invalid_arg(format!("the topic has {PROPERTY}={}", configs.value(PROPERTY))))
        }
        Some(_) => call.retry(|call| send(call, topic, purpose)).await,
    };
    warning(call, topic, purpose, &configs, declared.err()).await
}

/// The values of a topic's configs that differ from `wanted`, as `NAME=VALUE`.
pub(crate) async fn differing_configs(
    mut call: AdminCall,
    topic: &str,
    wanted: &[(String, String)],
) -> Result<Vec<String>> {
    let configs = describe(&mut call, topic, None).await?;
    let differing = wanted.iter().filter(|(name, value)| {
        let row = wellhead_base::props::find(wellhead_base::props::topic::TABLE, name);
        row.is_some_and(|row| row.check(value).ok() != row.check(configs.value(name)).ok())
    });
    Ok(differing.map(|(name, _)| format!("{name}={}", configs.value(name))).collect())
}

pub(super) async fn describe(
    call: &mut AdminCall,
    topic: &str,
    only: Option<Vec<&'static str>>,
) -> Result<Configs> {
    loop {
        match describe_once(call.clone(), topic, only.clone()).await {
            // A new topic may not have reached the broker's metadata yet.
            Err(e) if e.code == Code::UNKNOWN_TOPIC_OR_PART => call.back_off(e).await?,
            configs => return configs,
        }
    }
}

async fn describe_once(
    call: AdminCall,
    topic: &str,
    only: Option<Vec<&'static str>>,
) -> Result<Configs> {
    let resource = ConfigResource { kind: ResourceType::Topic, name: topic.to_owned() };
    configs::describe(call, [resource].into(), only).await?.remove(0).1.map(Configs)
}

async fn send(call: AdminCall, topic: &str, purpose: Purpose) -> Result<()> {
    let (name, value) = (PROPERTY.to_owned(), Some(purpose.name().to_owned()));
    let resources = vec![AlterConfigsResource {
        resource_type: RESOURCE_TYPE,
        resource_name: topic.to_owned(),
        configs: vec![AlterableConfig { name, config_operation: 0, value }],
    }];
    let request = |_| IncrementalAlterConfigsRequest { resources, validate_only: false };
    let mut responses = call.request(Target::Any, request).await?.responses;

    let response = responses.pop().ok_or_else(unsupported)?;
    match Code(response.error_code) {
        // An earlier controller checks a cluster ACL for an unknown resource type, and rejects it.
        Code::INVALID_REQUEST | Code::CLUSTER_AUTHORIZATION_FAILED | Code::UNSUPPORTED_VERSION => {
            Err(unsupported())
        }
        _ => outcome(response.error_code, response.error_message),
    }
}

/// What retention will delete, or else what it has deleted. `configs` are those before the
/// declaration, and `failure` is why it has no effect.
async fn warning(
    call: AdminCall,
    topic: &str,
    purpose: Purpose,
    configs: &Configs,
    failure: Option<Error>,
) -> Option<String> {
    let warning = retention_warning(topic, purpose, configs, failure);
    if warning.is_some() || purpose != Purpose::Table {
        return warning;
    }
    log_start_warning(call, topic, configs).await.unwrap_or_else(|e| unchecked(topic, &e))
}

async fn log_start_warning(
    call: AdminCall,
    topic: &str,
    configs: &Configs,
) -> Result<Option<String>> {
    // `load --replace` and the edits of stored queries delete the records that they supersede.
    let is_rewritten = [Purpose::History, Purpose::Managed]
        .iter()
        .any(|purpose| purpose.is_in(configs.value(PROPERTY)));
    let is_limited = ["retention.ms", "retention.bytes"].iter().any(|n| configs.value(n) != "-1");
    if is_rewritten && !is_limited || !configs.value("cleanup.policy").contains("delete") {
        return Ok(None);
    }

    let found = topics::describe(call.clone(), [topic.to_owned()].into()).await?;
    let partitions = found.iter().flat_map(|topic| &topic.partitions);
    let specs = partitions.map(|p| (TopicPartition::new(topic, p.id), OffsetSpec::Earliest));
    let specs = specs.collect();
    for (tp, start) in topics::list_offsets(call, specs, false).await? {
        let start = start?.offset;
        if start > 0 {
            return Ok(Some(format!(
                "retention or a deletion has removed the records of {tp} before offset {start}, so \
                 a new reader of the table lacks the rows that have not changed since. Run \
                 `wellhead topic alter {topic} -c cleanup.policy=compact`, and write those rows \
                 again, as by a new snapshot of a captured table"
            )));
        }
    }
    Ok(None)
}

fn retention_warning(
    topic: &str,
    purpose: Purpose,
    configs: &Configs,
    failure: Option<Error>,
) -> Option<String> {
    const BOTH: &[&str] = &["retention.ms", "retention.bytes"];
    let (loss, limits) = match purpose {
        Purpose::Table => ("the table's rows that have not changed recently", BOTH),
        Purpose::Events => ("the store's older events", BOTH),
        Purpose::History => ("its rows, at once if they are already past that limit", BOTH),
        Purpose::Queue => ("unfinished jobs too", BOTH),
        Purpose::Output if failure.is_some() => ("results with older event times", &BOTH[..1]),
        _ => return None,
    };

    let is_own = |name: &str| configs.entry(name).is_some_and(|c| c.source == SOURCE_TOPIC);
    let is_limited = |name: &str| configs.value(name).parse().is_ok_and(|limit: i64| limit >= 0);
    let applies = |name: &&str| is_limited(name) && (is_own(name) || failure.is_some());
    let limits: Vec<&str> = limits.iter().copied().filter(applies).collect();
    if limits.is_empty() || !configs.value("cleanup.policy").contains("delete") {
        return None;
    }

    let values: Vec<_> = limits.iter().map(|n| format!("{n}={}", configs.value(n))).collect();
    let changes: Vec<_> = limits.iter().map(|name| format!("-c {name}=-1")).collect();
    let cause = failure.filter(|_| !limits.iter().all(|name| is_own(name)));
    let cause = cause.map(|e| format!(" The broker's default was not lifted: {}.", e.message()));
    Some(format!(
        "the topic {topic} has {}, which deletes {loss}.{} To keep them, run `wellhead topic \
         alter {topic} {}`",
        values.join(" and "),
        cause.unwrap_or_default(),
        changes.join(" ")
    ))
}

/// Only other brokers hide the retention from a topic's users, who cannot act on a warning then.
fn unchecked(topic: &str, error: &Error) -> Option<String> {
    let is_expected =
        is_denial(error) || matches!(error.code, Code::DESTROY | Code::UNSUPPORTED_FEATURE);
    (!is_expected).then(|| format!("cannot check the retention of topic {topic}: {error}"))
}

fn unsupported() -> Error {
    Error::new(Code::UNSUPPORTED_FEATURE, "that needs a cluster of Wellhead 0.5 or later")
}
