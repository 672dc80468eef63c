//! The input partitions that the group has given to this member, and its phase.

use super::context::Context;
use super::phase::Phase;
use crate::run::ranges::partitions_of;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::engine::{Engine, TaskId};
use wellhead_streams_plan::{Kind, NodeKind, NodeOp};

pub struct Assignment {
    phase: Phase,
    partitions: BTreeSet<TopicPartition>,
    all_partitions: BTreeSet<TopicPartition>,
    repartition_topics: BTreeSet<String>,
}

impl Assignment {
    /// `counts` are the partitions of the sources.
    pub fn new(cx: &Context, engine: &Engine, counts: &BTreeMap<String, i32>) -> Assignment {
        let mut all_partitions = BTreeSet::new();
        let mut repartition_topics = BTreeSet::new();
        for n in &cx.plan.nodes {
            let (topic, count) = match &n.kind {
                NodeKind::Move { topic, .. } => {
                    let topic = cx.options.repartition_topic(topic);
                    repartition_topics.insert(topic.clone());
                    (topic, engine.partitions()[n.subtopology])
                }
                NodeKind::Plan(NodeOp::Source(s)) if n.shape != Kind::Global => {
                    (s.topic.clone(), counts[&s.topic])
                }
                _ => continue,
            };
            all_partitions.extend(partitions_of(&topic, count));
        }

        let phase = if cx.settings.fixed_identity { Phase::Inheriting } else { Phase::Joining };
        Assignment { phase, partitions: BTreeSet::new(), all_partitions, repartition_topics }
    }

    pub fn assign(&mut self, partitions: BTreeSet<TopicPartition>) {
        self.phase = if partitions.is_empty() { Phase::Idle } else { Phase::Joining };
        self.partitions = partitions;
    }

    pub fn revoke(&mut self) {
        self.partitions.clear();
        if self.phase != Phase::Inheriting {
            self.phase = Phase::Joining;
        }
    }

    /// Forgets partitions whose tasks could not start, so that nothing is committed for them.
    pub fn clear(&mut self) {
        self.partitions.clear();
    }

    pub fn enter(&mut self, phase: Phase) {
        self.phase = phase;
    }

    pub fn phase(&self) -> &Phase {
        &self.phase
    }

    pub fn partitions(&self) -> &BTreeSet<TopicPartition> {
        &self.partitions
    }

    /// The input partitions of all processes.
    pub fn all_partitions(&self) -> &BTreeSet<TopicPartition> {
        &self.all_partitions
    }

    pub fn repartition_topics(&self) -> &BTreeSet<String> {
        &self.repartition_topics
    }

    pub fn iter(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Whether this member has all partitions.
    pub fn is_whole(&self) -> bool {
        self.partitions == self.all_partitions
    }

    pub fn contains(&self, tp: &TopicPartition) -> bool {
        self.partitions.contains(tp)
    }

    /// The assigned partitions of source topics.
    pub fn sources(&self) -> Vec<TopicPartition> {
        self.iter().filter(|tp| !self.repartition_topics.contains(&*tp.topic)).cloned().collect()
    }

    /// The assigned partitions of repartition topics.
    pub fn repartitions(&self) -> Vec<TopicPartition> {
        self.iter().filter(|tp| self.repartition_topics.contains(&*tp.topic)).cloned().collect()
    }

    /// The tasks of the partitions that are assigned.
    pub fn tasks(&self, engine: &Engine) -> BTreeSet<TaskId> {
        let mut tasks: BTreeSet<TaskId> =
            self.iter().filter_map(|t| engine.task_of(&t.topic, t.partition)).collect_btree();
        // Tasks without an input topic of their own belong to the member that has all partitions.
        if self.is_whole() {
            for (subtopology, n) in engine.partitions().iter().enumerate() {
                tasks.extend((0..*n).map(|partition| TaskId { subtopology, partition }));
            }
        }
        tasks
    }
}
