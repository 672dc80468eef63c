//! Derives a topology's tasks and internal topics from the metadata (Kafka's
//! `InternalTopicManager`).

use super::Task;
use super::topology::{Topology, inputs};
use crate::image::{MetadataImage, NewTopic};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_wire::messages::streams_group_heartbeat_response::Status;
use wellhead_wire::records::streams_group_topology_value::{CopartitionGroup, Subtopology};

const DETAIL_BYTES_MAX: usize = 2_000;

/// The conditions that a heartbeat response reports.
#[derive(Debug, Clone, Copy)]
pub(super) enum StatusCode {
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
}

impl StatusCode {
    pub fn with(self, detail: &str) -> Status {
        Status {
            status_code: self as i8,
            status_detail: crate::clip(detail, DETAIL_BYTES_MAX).into(),
        }
    }

    pub fn matches(self, status: &Status) -> bool {
        status.status_code == self as i8
    }
}

/// A topology applied to the current topics (Kafka's `ConfiguredTopology`).
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The required count of each topic that is read or is a changelog. Empty if it is unknown.
    pub partitions: BTreeMap<String, i32>,
    pub missing: Vec<NewTopic>,
    /// Why the group is not ready.
    pub problem: Option<Status>,
}

impl Layout {
    pub fn new(topology: &Topology, image: &MetadataImage) -> Self {
        Self::derive(topology, image)
            .unwrap_or_else(|status| Self { problem: Some(status), ..Self::default() })
    }

    /// Each task, and whether it has state. There are none while the group is not ready.
    pub fn tasks(&self, topology: &Topology) -> Vec<(Task, bool)> {
        let mut tasks = Vec::new();
        for s in topology.subtopologies().filter(|_| self.problem.is_none()) {
            let (id, is_stateful) =
                (Arc::<str>::from(&*s.subtopology_id), !s.state_changelog_topics.is_empty());
            let count = inputs(s).map(|topic| self.partitions[topic]).max().unwrap_or(0);
            tasks.extend(
                (0..count)
                    .map(|partition| (Task { subtopology: id.clone(), partition }, is_stateful)),
            );
        }
        tasks
    }

    fn derive(topology: &Topology, image: &MetadataImage) -> Result<Self, Status> {
        let actual = |name: &str| image.topic(name).map(|t| t.partitions.len() as i32);
        let sources = topology.subtopologies().flat_map(|s| &s.source_topics);
        let absent: Vec<_> = sources.map(String::as_str).filter(|t| actual(t).is_none()).collect();
        if !absent.is_empty() {
            let detail = format!("Source topics {} are missing.", absent.join(", "));
            return Err(StatusCode::MissingSourceTopics.with(&detail));
        }

        let mut counts = topology.input_partitions(|topic| actual(topic).unwrap_or(0));
        let mut internal = BTreeMap::new();
        for s in topology.subtopologies() {
            s.copartition_groups.iter().try_for_each(|group| copartition(s, group, &mut counts))?;
            internal.extend(s.repartition_source_topics.iter().map(|t| (&t.name, t)));
            let tasks = inputs(s).map(|topic| counts[topic]).max().unwrap_or(0);
            // An optimized topology uses a table's source topic as its changelog.
            for changelog in
                s.state_changelog_topics.iter().filter(|t| topology.reader(&t.name).is_none())
            {
                let count = counts.entry(&changelog.name).or_default();
                *count = tasks.max(*count);
                internal.insert(&changelog.name, changelog);
            }
        }

        let mut missing = Vec::new();
        for (name, topic) in internal {
            let required = counts[name.as_str()];
            match actual(name) {
                Some(count) if count == required => {}
                Some(count) => {
                    return Err(StatusCode::IncorrectlyPartitionedTopics.with(&format!(
                        "The internal topic {name} has {count} partitions, but needs {required}. \
                         Reset the application."
                    )));
                }
                None => missing.push(NewTopic {
                    name: name.clone(),
                    num_partitions: required,
                    replication_factor: if topic.replication_factor == 0 {
                        -1
                    } else {
                        topic.replication_factor
                    },
                    assignments: Vec::new(),
                    configs: topic
                        .topic_configs
                        .iter()
                        .map(|c| (c.key.clone(), Some(c.value.clone())))
                        .collect(),
                }),
            }
        }

        let names: Vec<_> = missing.iter().map(|topic| topic.name.as_str()).collect();
        let detail = format!("Internal topics are missing: {}", names.join(", "));
        let problem =
            (!missing.is_empty()).then(|| StatusCode::MissingInternalTopics.with(&detail));
        let partitions =
            counts.into_iter().map(|(topic, count)| (topic.into(), count)).collect_btree();
        Ok(Self { partitions, missing, problem })
    }
}

/// Gives the inputs of a join the same count. Only repartition topics without a fixed one adapt.
fn copartition<'a>(
    s: &'a Subtopology,
    group: &CopartitionGroup,
    counts: &mut BTreeMap<&'a str, i32>,
) -> Result<(), Status> {
    let repartitioned = || {
        group.repartition_source_topics.iter().map(|i| &s.repartition_source_topics[*i as usize])
    };
    let sources = group.source_topics.iter().map(|i| &s.source_topics[*i as usize]);
    let fixed = sources.chain(repartitioned().filter(|t| t.partitions > 0).map(|t| &t.name));
    let fixed: BTreeMap<_, _> = fixed.map(|topic| (topic, counts[topic.as_str()])).collect_btree();
    let largest = || repartitioned().map(|t| counts[t.name.as_str()]).max();
    let count = fixed.values().next().copied().or_else(largest).unwrap_or(0);
    if fixed.values().any(|other| *other != count) {
        let detail = format!("Joined topics must have the same number of partitions: {fixed:?}");
        return Err(StatusCode::IncorrectlyPartitionedTopics.with(&detail));
    }
    counts.extend(repartitioned().map(|t| (t.name.as_str(), count)));
    Ok(())
}
