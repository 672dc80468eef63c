//! The deployment, and the checks that the cluster's topics still match it.
//!
//! A topic's id never changes here: after a recreation, the worker deploys again.

use super::context::Context;
use crate::run::commit_metadata::encode_sink_ids;
use crate::run::deploy::Deployment;
use crate::run::manifest::{self, MisplacedRecord};
use crate::run::placement::PlacementMonitor;
use crate::run::port::Consumer;
use crate::run::topics::{self, COMMITS_SUFFIX, TopicIds};
use crate::run::writer::RecordWriter;
use crate::run::{ExistingOutput, sink_ownership};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Event, RecordSet};

/// An application that stops sooner needs no consumer for the plan topic.
const PLAN_READER_DELAY_MS: i64 = 1_000;

pub struct DeployedTopics {
    deployment: Deployment,
    monitors: BTreeMap<String, PlacementMonitor>,
    /// The topics that the tasks read and write.
    names: BTreeSet<String>,
    ids: TopicIds,
    sink_ids: Option<String>,
    /// Follows the plan topic.
    plan_reader: Option<Box<dyn Consumer>>,
    started_ms: i64,
    verified_ms: i64,
}

pub enum TopicChange {
    /// A topic was recreated, or a source has more partitions.
    Outdated,
    /// This internal topic is missing.
    Deleted(String),
}

impl DeployedTopics {
    pub fn new(cx: &Context, deployment: Deployment) -> Result<DeployedTopics> {
        let mut names: BTreeSet<String> = deployment.counts.keys().cloned().collect_btree();
        names.extend(deployment.manifest.topics(&cx.config.application));
        names.extend(cx.options.changelogs.values().cloned());
        names.extend(sink_ownership::sinks(&cx.plan).into_iter().map(str::to_owned));
        if cx.commit_log.borrow().is_writable() {
            names.insert(format!("{}{COMMITS_SUFFIX}", cx.config.application));
        }
        let ids = topics::ids(&*cx.cluster, names.clone())?;
        let into = sink_ownership::sinks(&cx.plan)
            .into_iter()
            .filter(|_| cx.config.former != ExistingOutput::Joined);
        let sink_ids = encode_sink_ids(&into.filter_map(|t| ids.get(t).cloned()).collect_btree());

        let now = cx.clock.mono_ms();
        Ok(DeployedTopics {
            monitors: PlacementMonitor::all(&cx.plan, &deployment.manifest.sources)?,
            deployment,
            names,
            ids,
            sink_ids,
            plan_reader: None,
            started_ms: now,
            verified_ms: now,
        })
    }

    pub fn deployment(&self) -> &Deployment {
        &self.deployment
    }

    pub fn ids(&self) -> &TopicIds {
        &self.ids
    }

    /// See `sink_ownership`.
    pub fn sink_ids(&self) -> Option<&str> {
        self.sink_ids.as_deref()
    }

    /// By source topic.
    pub fn monitors(&self) -> &BTreeMap<String, PlacementMonitor> {
        &self.monitors
    }

    /// When the ids were last checked.
    pub fn verified_ms(&self) -> i64 {
        self.verified_ms
    }

    pub fn is_repartitioned(&self, source: &str) -> bool {
        self.deployment.manifest.sources.get(source).is_some_and(|source| source.repartitioned)
    }

    /// The offset of a record whose key may belong in another partition.
    pub fn find_misplaced(&mut self, set: &RecordSet) -> Result<Option<i64>> {
        self.monitors.get_mut(&*set.topic).map_or(Ok(None), |monitor| monitor.suspect(set))
    }

    pub fn postpone_verification(&mut self, now_ms: i64) {
        self.verified_ms = now_ms;
    }

    pub fn verify(&mut self, cx: &Context) -> Result<Option<TopicChange>> {
        self.verified_ms = cx.clock.mono_ms();
        let mut changed = false;
        let existing = cx.cluster.topics(Some(self.names.iter().cloned().collect()))?;
        let is_deleted = |name: &&String| {
            existing.iter().all(|topic| topic.name != **name)
                && !self.deployment.counts.contains_key(*name)
                && !sink_ownership::sinks(&cx.plan).contains(&name.as_str())
        };
        if !cx.settings.fixed_identity
            && let Some(topic) = self.ids.keys().find(is_deleted)
        {
            return Ok(Some(TopicChange::Deleted(topic.clone())));
        }
        for topic in existing {
            changed |=
                self.deployment.counts.get(&topic.name).is_some_and(|n| topic.partitions > *n);
            changed |= *self.ids.entry(topic.name).or_insert(topic.id.clone()) != topic.id;
        }
        Ok(changed.then_some(TopicChange::Outdated))
    }

    /// With a fixed identity, a deleted source fails the application too.
    pub fn check_sources_exist(&self, cx: &Context) -> Result<()> {
        if !cx.settings.fixed_identity {
            return Ok(());
        }
        let existing = topics::existing_among(&*cx.cluster, self.deployment.counts.keys())?;
        let missing = self.deployment.counts.keys().find(|topic| !existing.contains_key(*topic));
        missing.map_or(Ok(()), |topic| {
            let text = format!("the source topic {topic} was deleted, or access to it is denied");
            Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, text))
        })
    }

    /// Returns whether the deployment still matches the cluster.
    pub fn refresh(
        &mut self,
        cx: &mut Context,
        writer: &mut RecordWriter,
        suspect: Option<MisplacedRecord>,
    ) -> Result<bool> {
        if let Some(suspect) = &suspect {
            cx.add_suspect(suspect.clone());
        }
        let is_current = cx.deployer().refresh(writer, &mut self.deployment)?;
        if is_current {
            cx.clear_suspects();
            for (topic, new) in PlacementMonitor::all(&cx.plan, &self.deployment.manifest.sources)?
            {
                if self.monitors.get(&topic).is_none_or(|old| old.placement != new.placement) {
                    self.monitors.insert(topic, new);
                }
            }
        } else if let Some((topic, partition, offset)) = suspect.filter(|s| s.1 >= 0 && s.2 >= 0) {
            tracing::warn!(
                target: "wellhead_streams::run::worker::inputs",
                "{} restarts to repartition {topic} by key: the record at offset {offset} of \
                 partition {partition} is not where its key is expected. The topic has grown, or \
                 its producers use another partitioner",
                cx.config.application
            );
        }
        Ok(is_current)
    }

    pub fn follow_plan(&mut self, cx: &Context) -> Result<()> {
        if self.plan_reader.is_none()
            && self.deployment.generation.is_some()
            && cx.clock.mono_ms() >= self.started_ms + PLAN_READER_DELAY_MS
        {
            let reader = cx.cluster.standalone_consumer()?;
            reader.assign(&[
                manifest::partition(&cx.config.application).at(self.deployment.plan_end)
            ])?;
            self.plan_reader = Some(reader);
        }
        Ok(())
    }

    /// Whether another process may have proposed a new generation.
    pub fn poll_plan(&self) -> Result<bool> {
        let Some(reader) = &self.plan_reader else { return Ok(false) };
        let known = self.deployment.plan_end;
        let new = |e: &Event| matches!(e, Event::Records(set) if set.last_offset() >= known);
        Ok(reader.poll(100, Duration::ZERO)?.iter().any(new))
    }
}
