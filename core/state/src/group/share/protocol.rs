//! Plugs share groups into the heartbeat core, with Kafka's `ShareGroup*` records.

use super::{Metadata, ShareGroup};
use crate::group::assignor::{
    self, Assignment, MetadataHash, Partition, PartitionProtocol, Subscriber, Topics, by_topic,
    partitions_of,
};
use crate::group::codec::record_key;
use crate::group::consumer::Consumer;
use crate::group::heartbeat::{
    Context, CurrentAssignment, MemberInfo, Protocol, RecordTypes, StoredRecords,
};
use crate::group::membership::GroupType;
use crate::group::offsets::NewOffset;
use crate::image::MetadataImage;
use bytes::Bytes;
use std::collections::BTreeSet;
use wellhead_base::TopicId;
use wellhead_base::btree::CollectBTree;
use wellhead_wire::records::share_group_current_member_assignment_value::TopicPartitions;
use wellhead_wire::records::share_group_state_partition_metadata_value::TopicPartitionsInfo;
use wellhead_wire::records::{
    ShareGroupCurrentMemberAssignmentValue, ShareGroupMetadataValue,
    ShareGroupStatePartitionMetadataValue as TopicsValue,
};

const TOPICS_RECORD: i16 = 15;

/// A share group's state beyond the heartbeat core.
#[derive(Debug, Default)]
pub struct Share {
    hash: MetadataHash,
    /// The topics that may have delivery state. Each is durable before a member learns of it.
    pub(super) topics: Topics,
}

impl ShareGroup {
    /// Also drops deleted topics and records new partitions.
    pub(super) fn update_topics(
        &mut self,
        image: &MetadataImage,
        update: impl FnOnce(&mut BTreeSet<TopicId>),
    ) {
        let mut ids = self.protocol.topics.keys().copied().collect_btree();
        update(&mut ids);
        let existing = || ids.iter().filter_map(|id| image.topic_by_id(*id));
        let topics: Topics = existing().map(|t| (t.id, t.partitions.len() as i32)).collect_btree();
        if topics != self.protocol.topics {
            let infos = existing().map(|t| TopicPartitionsInfo {
                topic_id: t.id,
                topic_name: t.name.to_string(),
                partitions: (0..topics[&t.id]).collect(),
            });
            let value = TopicsValue { initialized_topics: infos.collect(), ..Default::default() };
            self.write(TOPICS_RECORD, None, Some(&value));
            self.protocol.topics = topics;
        }
    }
}

impl Protocol for Share {
    const TYPE: GroupType = GroupType::Share;
    const RECORDS: RecordTypes =
        RecordTypes { group: 11, member: 10, target_epoch: 12, target: 13, current: 14 };
    const EXCLUSIVE: bool = false;

    type Resource = Partition;
    type Metadata = Metadata;
    type GroupValue = ShareGroupMetadataValue;
    /// The layouts are the same.
    type TargetValue = <Consumer as Protocol>::TargetValue;
    type CurrentValue = ShareGroupCurrentMemberAssignmentValue;

    fn member_info(metadata: &Metadata) -> MemberInfo<'_> {
        MemberInfo { client_host: &metadata.client_host, ..MemberInfo::default() }
    }

    fn encode_group(&self, epoch: i32) -> Self::GroupValue {
        Self::GroupValue { epoch, metadata_hash: self.hash.value }
    }

    fn decode_group(value: Self::GroupValue) -> (Self, i32) {
        let hash = MetadataHash { value: value.metadata_hash, checked_version: 0 };
        (Self { hash, topics: Topics::new() }, value.epoch)
    }

    fn encode_target(target: &Assignment) -> Self::TargetValue {
        Consumer::encode_target(target)
    }

    fn decode_target(value: Self::TargetValue) -> Assignment {
        Consumer::decode_target(value)
    }

    fn encode_current(current: &CurrentAssignment<Partition>) -> Self::CurrentValue {
        let encode = |(topic_id, partitions)| TopicPartitions { topic_id, partitions };
        Self::CurrentValue {
            member_epoch: current.epoch,
            previous_member_epoch: current.previous_epoch,
            state: 0,
            assigned_partitions: by_topic(current.assigned.keys()).map(encode).collect(),
        }
    }

    fn decode_current(value: Self::CurrentValue) -> CurrentAssignment<Partition> {
        let topics = value.assigned_partitions.iter();
        let partitions = topics.flat_map(|t| partitions_of(t.topic_id, &t.partitions));
        CurrentAssignment {
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            assigned: partitions.map(|partition| (partition, value.member_epoch)).collect_btree(),
            ..CurrentAssignment::default()
        }
    }

    /// Kafka also lists the topics that it is initializing or deleting. All may have state.
    fn restore(group: &mut ShareGroup, stored: &mut StoredRecords) {
        let value: TopicsValue = stored.take(TOPICS_RECORD, None).unwrap_or_default();
        let deleting = value.deleting_topics.iter().map(|t| (t.topic_id, 0));
        let others = value.initializing_topics.iter().chain(&value.initialized_topics);
        group.protocol.topics =
            deleting.chain(others.map(|t| (t.topic_id, t.partitions.len() as i32))).collect_btree();
    }

    fn extra_keys(&self, group_id: &str) -> Vec<Bytes> {
        vec![record_key(TOPICS_RECORD, group_id, None)]
    }

    fn resource_of(&self, _: &NewOffset) -> Option<Partition> {
        None
    }

    fn is_subscribed(group: &ShareGroup, topic: &str) -> bool {
        group
            .members()
            .values()
            .flat_map(|m| &m.metadata.subscribed_topic_names)
            .any(|t| t == topic)
    }

    fn may_expire(&self) -> bool {
        self.topics.is_empty()
    }
}

impl PartitionProtocol for Share {
    fn metadata_hash(&mut self) -> &mut MetadataHash {
        &mut self.hash
    }

    fn topic_names<'a>(
        &'a self,
        _: &str,
        member: &'a Metadata,
    ) -> impl Iterator<Item = &'a String> {
        member.subscribed_topic_names.iter()
    }

    /// Any idle worker of a queue must be able to get any ready job.
    fn assign(_: &ShareGroup, cx: &Context<'_>, subscribers: &[Subscriber<'_>]) -> Vec<Assignment> {
        if cx.settings.share.is_queue {
            assignor::all_partitions(subscribers)
        } else {
            assignor::shared(subscribers)
        }
    }
}
