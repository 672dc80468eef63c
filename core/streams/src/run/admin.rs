//! Lists, describes and resets the streams applications of a cluster.

use super::client_config::ClientConfig;
use super::commit_log::{self, CommitLog, latest_versions, version_of};
use super::commit_metadata::committed_sink_ids;
use super::deploy::{
    has_lost_records, missing_records, needs_history, reordered_table, replay_caveat,
};
use super::key_comparison::{self, KEYS_PER_PASS, PASSES_MAX};
use super::lookup::endpoints_topic;
use super::manifest::{self, CommittedOffsets, ManifestHistory, checkpoint};
use super::port::{Cluster, KafkaCluster};
use super::ranges::{Connection, partitions_of};
use super::settings::{StateVersion, letter_store_topic};
use super::shutdown::{ShutdownSignal, ShutdownTrigger, shutdown_channel};
use super::source_table;
use super::topics::{self, COMMITS_SUFFIX};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartitionOffset;
use wellhead_streams_engine::advice::FrontEnd;
use wellhead_streams_engine::engine::joined_tables;
use wellhead_streams_engine::evolve::edit::reads_history;
use wellhead_streams_engine::evolve::{self, StoreChange};
use wellhead_streams_plan::Checked;

/// An application as the cluster knows it.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Description {
    pub application: String,
    /// Its running processes.
    pub members: usize,
    /// Rises with each migration or rebuild. None without a recorded plan.
    pub generation: Option<i64>,
    pub topology: Option<String>,
    pub stores: Vec<StoreInfo>,
    pub inputs: Vec<InputInfo>,
    /// Internal topics of earlier generations, which may be deleted.
    pub unused_topics: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct StoreInfo {
    pub name: String,
    pub changelog: String,
    pub layout: String,
    pub partitions: i32,
}

/// The committed position in a source partition.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct InputInfo {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub lag: i64,
    pub watermark: Option<i64>,
}

/// The watermark that an application committed together with an offset.
#[doc(hidden)]
pub fn committed_watermark(committed: &TopicPartitionOffset) -> Option<i64> {
    checkpoint(committed).watermark()
}

/// Administers streams applications.
pub struct Applications {
    cluster: KafkaCluster,
    clock: Arc<dyn Clock>,
    shutdown: ShutdownSignal,
    _shutdown_trigger: ShutdownTrigger,
}

/// The name of the store or repartition, if the topic is named like an internal one.
fn internal_name<'a>(application: &str, topic: &'a str) -> Option<&'a str> {
    let rest = topic.strip_prefix(application)?.strip_prefix('-')?;
    rest.strip_suffix("-changelog").or_else(|| rest.strip_suffix("-repartition"))
}

/// An application's offsets, manifests and internal topics.
struct ApplicationResources {
    committed: CommittedOffsets,
    history: Result<ManifestHistory>,
    /// With their partitions. The plan topic is not among them.
    internal: BTreeMap<String, i32>,
    has_plan: bool,
    endpoints: Option<String>,
    commit_topic: Option<String>,
}

fn find(connection: Connection<'_>, application: &str) -> Result<ApplicationResources> {
    let mut internal = topics::existing(connection.cluster)?;
    let mut committed = match CommitLog::load(connection, application) {
        // A reset is the remedy for that.
        Err(e) if e.code == Code::BAD_MSG => connection.group_offsets(application)?,
        loaded => loaded?,
    };
    committed.retain(|tp, _| internal.get(&*tp.topic).is_some_and(|count| tp.partition < *count));
    let commit_topic =
        Some(format!("{application}{COMMITS_SUFFIX}")).filter(|t| internal.contains_key(t));
    let has_plan = internal.contains_key(&*manifest::partition(application).topic);
    let endpoints = Some(endpoints_topic(application)).filter(|t| internal.contains_key(t));
    let history = if has_plan {
        ManifestHistory::read(connection, application)
    } else {
        Ok(ManifestHistory::default())
    };
    let dead_letters = internal.remove_entry(&letter_store_topic(application));
    // The name alone proves nothing: `shop-eu-totals-changelog` may belong to `shop-eu`.
    let entries = history.iter().flat_map(|history| history.0.values());
    let mut own: BTreeSet<String> =
        entries.flat_map(|e| e.manifest.topics(application)).collect_btree();
    own.extend(committed.keys().map(|tp| tp.topic.to_string()));
    internal.retain(|topic, _| {
        internal_name(application, topic).is_some_and(|name| {
            own.contains(topic)
                || name.starts_with(source_table::NAME_PREFIX) && !name.contains('-')
        })
    });
    internal.extend(dead_letters);
    Ok(ApplicationResources { committed, history, internal, has_plan, endpoints, commit_topic })
}

/// Deletes an application's group and internal topics. Returns the topics.
pub(super) fn reset(connection: Connection<'_>, application: &str) -> Result<Vec<String>> {
    let (cluster, found) = (connection.cluster, find(connection, application)?);
    let members = cluster.members(application)?.len();
    if members > 0 {
        let text = format!("{application} is running with {members} member(s); stop them first");
        return Err(Error::new(Code::NON_EMPTY_GROUP, text));
    }
    // Earlier releases reset an application that stores only its source tables, or nothing, without
    // DELETE on any topic.
    let source_tables = format!("{application}-{}", source_table::NAME_PREFIX);
    let is_stateless = found.internal.keys().all(|topic| topic.starts_with(&source_tables));
    let may_stay = |e: &Error| e.code == Code::TOPIC_AUTHORIZATION_FAILED && is_stateless;
    let refusal = |what: &str, e: Error| match e.code {
        Code::GROUP_AUTHORIZATION_FAILED | Code::TOPIC_AUTHORIZATION_FAILED => {
            e.reworded(format!("a reset needs the permission delete on {what}: {}", e.message()))
        }
        _ => e,
    };

    // If the rest is refused, the application resumes from its commit topic, which also holds back
    // the retention of its input.
    let group = format!("the group {application}");
    cluster.delete_group(application).map_err(|e| refusal(&group, e))?;
    // Before the state, so that an interrupted reset leaves no commit without it.
    let own_topics = format!("the topics {application}-*");
    let commit_topic = match found.commit_topic.iter().try_for_each(|t| cluster.delete_topic(t)) {
        Err(e) if may_stay(&e) => CommitLog::clear(connection, application).map(|()| None)?,
        deleted => deleted.map(|()| found.commit_topic).map_err(|e| refusal(&own_topics, e))?,
    };
    // The plan goes last, so that an interrupted reset can be repeated.
    let plan = found.has_plan.then(|| manifest::partition(application).topic.to_string());
    let mut topics = Vec::new();
    for topic in found.internal.into_keys().chain(found.endpoints).chain(plan) {
        match cluster.delete_topic(&topic) {
            Ok(()) => topics.push(topic),
            Err(e) if may_stay(&e) => tracing::warn!("{topic} was not deleted: {e}"),
            Err(e) => return Err(refusal(&own_topics, e)),
        }
    }
    Ok(topics.into_iter().chain(commit_topic).collect())
}

impl Applications {
    /// `client` holds the connection's properties. `timeout` applies to each request.
    pub fn new(client: &[(String, String)], timeout: Duration) -> Result<Applications> {
        let (trigger, shutdown) = shutdown_channel();
        let cluster = KafkaCluster::new(ClientConfig::new(client)?, timeout, shutdown.clone())?;
        Ok(Applications {
            cluster,
            clock: Arc::new(SystemClock::default()),
            shutdown,
            _shutdown_trigger: trigger,
        })
    }

    /// Limits how long a read of an application's topics may go without progress.
    #[doc(hidden)]
    #[must_use]
    pub fn with_stall_timeout(mut self, timeout: Duration) -> Applications {
        self.cluster.stall_timeout = timeout;
        self
    }

    fn connection(&self) -> Connection<'_> {
        Connection { cluster: &self.cluster, clock: &self.clock, shutdown: &self.shutdown }
    }

    /// The applications that have a recorded plan, commits or state, by name.
    pub fn list(&self) -> Result<Vec<Description>> {
        let (topics, groups) = (topics::existing(&self.cluster)?, self.cluster.groups()?);
        let mut names: BTreeSet<&str> = groups.iter().map(String::as_str).collect_btree();
        names.retain(|group| topics.keys().any(|topic| internal_name(group, topic).is_some()));
        names.extend(topics.keys().filter_map(|topic| topic.strip_suffix(manifest::TOPIC_SUFFIX)));
        names.extend(topics.keys().filter_map(|topic| topic.strip_suffix(COMMITS_SUFFIX)));
        let mut out = Vec::new();
        for name in names {
            let found = find(self.connection(), name)?;
            if found.has_plan || found.commit_topic.is_some() || !found.internal.is_empty() {
                out.push(self.description(name, found)?);
            }
        }
        Ok(out)
    }

    /// Fails with `GROUP_ID_NOT_FOUND` if the cluster has nothing of the application.
    pub fn describe(&self, application: &str) -> Result<Description> {
        let found = find(self.connection(), application)?;
        if !found.has_plan && found.commit_topic.is_none() && found.committed.is_empty() {
            let text = format!("the streams application {application} does not exist");
            return Err(Error::new(Code::GROUP_ID_NOT_FOUND, text));
        }
        self.description(application, found)
    }

    /// Deletes the application's offsets and state, so that it starts from the beginning. Source
    /// and sink topics stay. Fails while it runs. Returns the deleted topics.
    pub fn reset(&self, application: &str) -> Result<Vec<String>> {
        let connection = self.connection();
        let last = find(connection, application)?.history.ok().and_then(|mut h| h.0.pop_last());
        let deleted = reset(connection, application)?;
        let sinks = last.iter().flat_map(|(_, entry)| entry.manifest.sinks.keys());
        let existing = topics::existing(&self.cluster)?;
        for sink in sinks.filter(|sink| existing.contains_key(*sink)) {
            tracing::warn!(
                "{sink} keeps the rows that {application} wrote, also those that its next run does \
                 not compute. To remove them, delete the topic before that run"
            );
        }
        Ok(deleted)
    }

    /// Whether the application's commits and its recorded plan allow that it wrote this topic.
    #[doc(hidden)]
    pub fn may_have_written(&self, application: &str, topic: &str, id: &str) -> Result<bool> {
        let ApplicationResources { committed, history, .. } = find(self.connection(), application)?;
        let ids = committed_sink_ids(committed.values());
        let active = history?.active(application, &committed, &FrontEnd::default())?;
        Ok((ids.is_empty() || ids.contains(id))
            && active.is_none_or(|a| a.manifest.topology.contains(&format!(" sink {topic} "))))
    }

    /// Why this plan cannot continue from the application's state. The copy of a source table does
    /// not count, because the table still has its rows.
    #[doc(hidden)]
    pub fn rebuild_reason(&self, application: &str, plan: &Checked) -> Result<Option<String>> {
        let ApplicationResources { committed, history, internal, .. } =
            find(self.connection(), application)?;
        let layouts = match history?.active(application, &committed, &FrontEnd::default())? {
            Some(active) => active.manifest.stores.into_values().map(|s| s.layout).collect(),
            None => {
                let mut layouts = evolve::legacy_layouts(plan);
                layouts.retain(|store| {
                    internal.contains_key(&format!("{application}-{}-changelog", store.name))
                });
                layouts
            }
        };

        Ok(evolve::compare(&layouts, plan).into_iter().find_map(|(name, change)| match change {
            StoreChange::Rebuild(why) if !name.starts_with("source") => {
                Some(format!("the store {name} cannot continue ({why})"))
            }
            _ => None,
        }))
    }

    /// Why a rebuild with this plan and `state.version` would lack input that the state has had.
    #[doc(hidden)]
    pub fn lost_input(
        &self,
        application: &str,
        plan: &Checked,
        state_version: &str,
        repeats_output: bool,
    ) -> Result<Option<String>> {
        self.lost_input_of(application, plan, state_version, repeats_output, &|_| true)
    }

    /// The same for a rebuild that reads only the chosen topics.
    #[doc(hidden)]
    pub fn lost_input_of(
        &self,
        application: &str,
        plan: &Checked,
        state_version: &str,
        repeats_output: bool,
        is_chosen: &dyn Fn(&str) -> bool,
    ) -> Result<Option<String>> {
        let connection = self.connection();
        let committed = self.replayed_offsets(application, state_version)?;
        for (_, source) in plan.sources().filter(|(_, source)| is_chosen(&source.topic)) {
            let topic = &source.topic;
            let needs_history =
                needs_history(plan, source) || repeats_output && reads_history(plan, topic);
            let partitions = committed.keys().filter(|tp| *tp.topic == **topic).cloned();
            for (tp, extent) in connection.log_extents(partitions)? {
                let position = &committed[&tp];
                if let Some(reason) = commit_log::lost_history(position)
                    && (needs_history || commit_log::is_not_restored(position))
                {
                    return Ok(Some(reason));
                } else if let Some(reason) = missing_records(source, position, &extent) {
                    return Ok(Some(reason));
                } else if needs_history
                    && connection.cleanup_policy(topic)?.compacts
                    && has_lost_records(connection, position)?
                {
                    return Ok(Some(format!("{topic} has been compacted")));
                }
            }
        }
        Ok(None)
    }

    /// A table in which such a rebuild may look up other versions than the first run has.
    #[doc(hidden)]
    pub fn reordered_table(
        &self,
        application: &str,
        plan: &Checked,
        state_version: &str,
    ) -> Result<Option<String>> {
        if joined_tables(plan).is_empty() {
            return Ok(None);
        }
        reordered_table(
            self.connection(),
            plan,
            &self.replayed_offsets(application, state_version)?,
        )
    }

    /// Another cause for which a rebuild may differ from the first run.
    #[doc(hidden)]
    pub fn replay_caveat(&self, application: &str, plan: &Checked) -> Result<Option<String>> {
        Ok(replay_caveat(plan, &find(self.connection(), application)?.committed))
    }

    /// By topic and partition, the positions that outlast the group's offsets. A source in which
    /// the application has yet to commit is listed without partitions.
    #[doc(hidden)]
    pub fn recorded_offsets(&self, application: &str) -> Result<commit_log::Offsets> {
        CommitLog::recorded_offsets(self.connection(), application)
    }

    /// The producer ids with which an application has committed, since release 0.5.
    #[doc(hidden)]
    pub fn producer_ids(&self, application: &str) -> Result<Vec<i64>> {
        CommitLog::producer_ids(self.connection(), application)
    }

    /// Whether a table lacks a key that another has. Fails if the other has too many keys.
    #[doc(hidden)]
    pub fn lacks_keys(&self, table: &str, other: &str) -> Result<bool> {
        let connection = self.connection();
        let counts = topics::existing(connection.cluster)?;
        let found = key_comparison::lacks_keys(table, other, KEYS_PER_PASS, &|topic, each| {
            let partitions = partitions_of(topic, counts.get(topic).copied().unwrap_or(0));
            connection.read(connection.extents(partitions)?, |set| {
                for record in set.iter() {
                    let hash = wellhead_base::fnv::hash(&[record.key.unwrap_or_default()]);
                    each(hash, record.value.is_none());
                }
                Ok(())
            })
        })?;
        found.ok_or_else(|| {
            Error::invalid_arg(format!(
                "{other} has over {} keys, too many to check that {table} replaces all of its \
                 rows. Give the sink another table, or drop the sink and create it again",
                KEYS_PER_PASS * PASSES_MAX
            ))
        })
    }

    /// The committed offsets, without those of the sources that this `state.version` replaces.
    fn replayed_offsets(&self, application: &str, state_version: &str) -> Result<CommittedOffsets> {
        let ApplicationResources { mut committed, history, .. } =
            find(self.connection(), application)?;
        let recorded = history?
            .active(application, &committed, &FrontEnd::default())?
            .map(|a| a.manifest.state_version);
        let new = StateVersion::parse(state_version).since(&recorded.unwrap_or_default());
        committed.retain(|tp, _| !new.names_source(&tp.topic));
        Ok(committed)
    }

    fn description(&self, application: &str, found: ApplicationResources) -> Result<Description> {
        let ApplicationResources { committed, history, internal, .. } = found;
        let active = history?.active(application, &committed, &FrontEnd::default())?;
        let (mut stores, mut unused_topics) = (Vec::new(), Vec::new());
        if let Some(active) = &active {
            let (options, mut used) =
                (active.manifest.options(application), active.manifest.topics(application));
            stores.extend(active.manifest.stores.iter().map(|(name, store)| StoreInfo {
                name: name.clone(),
                changelog: options.changelog_topic(name),
                layout: store.layout.to_string(),
                partitions: store.spread.partitions,
            }));
            let latest = latest_versions(&committed);
            let current = committed
                .values()
                .filter(|o| version_of(o).is_some_and(|version| latest[&o.partition] == version));
            used.extend(current.map(|o| o.topic.to_string()));
            unused_topics.extend(internal.keys().filter(|topic| !used.contains(topic)).cloned());
        } else {
            let changelogs = internal.iter().filter(|(topic, _)| topic.ends_with("-changelog"));
            stores.extend(changelogs.map(|(topic, partitions)| StoreInfo {
                name: internal_name(application, topic).unwrap_or(topic).to_owned(),
                changelog: topic.clone(),
                layout: "not recorded".to_owned(),
                partitions: *partitions,
            }));
        }

        let sources = committed.keys().filter(|tp| !internal.contains_key(&*tp.topic)).cloned();
        let inputs =
            self.connection().extents(sources)?.into_iter().map(|(tp, extent)| InputInfo {
                topic: tp.topic.to_string(),
                partition: tp.partition,
                offset: committed[&tp].offset,
                lag: (extent.end - committed[&tp].offset).max(0),
                watermark: committed_watermark(&committed[&tp]),
            });

        Ok(Description {
            application: application.to_owned(),
            members: self.cluster.members(application)?.len(),
            generation: active.as_ref().map(|active| active.generation),
            topology: active.map(|active| active.manifest.topology),
            stores,
            inputs: inputs.collect(),
            unused_topics,
        })
    }
}
