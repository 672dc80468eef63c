//! Server-side partition assignment for consumer and share groups. The assignors are pure, and run
//! under the shard's lock in nearly linear time.

mod range;
mod sticky;
#[cfg(test)]
mod tests;

pub(super) use range::range;
pub(super) use sticky::{shared, uniform};

use super::heartbeat::{Context, HeartbeatGroup, Protocol, require};
use crate::image::MetadataImage;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Error, TopicId};

/// Bounds a member's memory and records.
pub(super) const SUBSCRIPTION_BYTES_MAX: usize = 512 * 1024;

/// A topic id and a partition index.
pub type Partition = (TopicId, i32);
pub type Assignment = BTreeSet<Partition>;
/// Partition counts by topic.
pub type Topics = BTreeMap<TopicId, i32>;

/// An assignor's view of a member.
#[derive(Debug)]
pub struct Subscriber<'a> {
    pub instance_id: Option<&'a str>,
    pub topics: Topics,
    pub previous: &'a Assignment,
}

/// Identifies the topics and partition counts for which the target was computed.
#[derive(Debug, Default)]
pub struct MetadataHash {
    pub value: i64,
    /// The image version with which it was last compared.
    pub checked_version: u64,
}

/// A protocol whose members subscribe to topics and are assigned partitions.
pub trait PartitionProtocol: Protocol<Resource = Partition> {
    fn metadata_hash(&mut self) -> &mut MetadataHash;

    fn topic_names<'a>(
        &'a self,
        member_id: &str,
        metadata: &'a Self::Metadata,
    ) -> impl Iterator<Item = &'a String>;

    /// One assignment per subscriber.
    fn assign(
        group: &HeartbeatGroup<Self>,
        cx: &Context<'_>,
        subscribers: &[Subscriber<'_>],
    ) -> Vec<Assignment>;
}

impl<P: PartitionProtocol> HeartbeatGroup<P> {
    /// Bumps the epoch if subscribed topics were created, deleted or grown, and runs the assignor
    /// if it is due or `urgent`. Returns the assigned topics if it ran.
    pub fn refresh_target(&mut self, cx: &Context<'_>, urgent: bool) -> Option<Topics> {
        let stored = self.protocol.metadata_hash();
        let checked_version = std::mem::replace(&mut stored.checked_version, cx.image_version);
        let stored = stored.value;
        if checked_version != cx.image_version
            && self.epoch() == self.target_epoch()
            && hash(cx, &all_topics(&self.subscribers(cx.image))) != stored
        {
            self.bump_epoch();
        }
        if !(self.is_assignment_due(cx) || urgent && self.epoch() > self.target_epoch()) {
            return None;
        }
        let subscribers = self.subscribers(cx.image);
        let (topics, targets) = (all_topics(&subscribers), P::assign(self, cx, &subscribers));
        self.set_target(cx.now, targets);
        self.protocol.metadata_hash().value = hash(cx, &topics);
        self.mark_changed();
        Some(topics)
    }

    fn subscribers(&self, image: &MetadataImage) -> Vec<Subscriber<'_>> {
        let subscribers = self.members().iter().map(|(id, member)| {
            let names = self.protocol.topic_names(id, &member.metadata);
            let topics = names.filter_map(|name| image.topic(name));
            Subscriber {
                instance_id: member.info().instance_id,
                topics: topics.map(|t| (t.id, t.partitions.len() as i32)).collect_btree(),
                previous: &member.target,
            }
        });
        subscribers.collect()
    }
}

/// Gives each subscriber all partitions of its topics.
pub(super) fn all_partitions(subscribers: &[Subscriber<'_>]) -> Vec<Assignment> {
    let partitions = |(&topic, &count): (&TopicId, &i32)| (0..count).map(move |i| (topic, i));
    subscribers.iter().map(|s| s.topics.iter().flat_map(partitions).collect_btree()).collect()
}

/// Sorts and deduplicates the topic names of a subscription.
pub(super) fn normalize(names: &[String]) -> Result<Vec<String>, Error> {
    let bytes: usize = names.iter().map(|name| name.len() + 2).sum();
    require(bytes <= SUBSCRIPTION_BYTES_MAX, "The subscribed topic names exceed 512 KiB.")?;
    Ok(names.iter().collect_btree::<BTreeSet<_>>().into_iter().cloned().collect())
}

/// Groups sorted partitions by topic.
pub(super) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a Partition>,
) -> impl Iterator<Item = (TopicId, Vec<i32>)> {
    let mut topics: Vec<(TopicId, Vec<i32>)> = Vec::new();
    for &(topic, index) in partitions {
        match topics.last_mut() {
            Some((last, indexes)) if *last == topic => indexes.push(index),
            _ => topics.push((topic, vec![index])),
        }
    }
    topics.into_iter()
}

/// Like [`by_topic`], with names and without deleted topics.
pub(super) fn by_topic_name<'a>(
    image: &MetadataImage,
    partitions: impl IntoIterator<Item = &'a Partition>,
) -> impl Iterator<Item = (TopicId, String, Vec<i32>)> {
    by_topic(partitions)
        .filter_map(|(id, indexes)| Some((id, image.topic_by_id(id)?.name.to_string(), indexes)))
}

pub(super) fn partitions_of(topic: TopicId, indexes: &[i32]) -> impl Iterator<Item = Partition> {
    indexes.iter().map(move |index| (topic, *index))
}

fn all_topics(subscribers: &[Subscriber<'_>]) -> Topics {
    let mut topics = Topics::new();
    subscribers.iter().for_each(|subscriber| topics.extend(&subscriber.topics));
    topics
}

/// The indexes of the subscribers, by topic and its partition count.
fn subscribers_by_topic(subscribers: &[Subscriber<'_>]) -> BTreeMap<(TopicId, i32), Vec<usize>> {
    let mut topics: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (i, subscriber) in subscribers.iter().enumerate() {
        for (id, count) in &subscriber.topics {
            topics.entry((*id, *count)).or_default().push(i);
        }
    }
    topics
}

/// FNV-1a. Kafka's hash differs, which costs one epoch when a group moves between the two.
fn hash(cx: &Context<'_>, topics: &Topics) -> i64 {
    let bytes = topics.iter().flat_map(|(id, count)| id.0.into_iter().chain(count.to_be_bytes()));
    // A group that becomes a queue needs a new assignment.
    let bytes = bytes.chain(cx.settings.share.is_queue.then_some(1));
    bytes.fold(0xcbf29ce484222325_u64, |h, b| (h ^ u64::from(b)).wrapping_mul(0x100000001b3)) as i64
}
