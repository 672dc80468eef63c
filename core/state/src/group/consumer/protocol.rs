//! Plugs consumer groups into the heartbeat core, with Kafka's `ConsumerGroup*` records.

use super::Metadata;
use super::patterns::Patterns;
use crate::group::assignor::{
    self, Assignment, MetadataHash, Partition, PartitionProtocol, Subscriber, by_topic,
    partitions_of,
};
use crate::group::classic::ClassicGroup;
use crate::group::heartbeat::{
    Context, CurrentAssignment, HeartbeatGroup, MemberInfo, MemberState, Protocol, RecordTypes,
    StoredRecords,
};
use crate::group::membership::GroupType;
use crate::group::offsets::NewOffset;
use bytes::Bytes;
use std::collections::BTreeMap;
use wellhead_base::Error;
use wellhead_base::btree::CollectBTree;
use wellhead_wire::records::consumer_group_current_member_assignment_value::TopicPartitions;
use wellhead_wire::records::consumer_group_target_assignment_member_value::TopicPartition;
use wellhead_wire::records::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMetadataValue,
    ConsumerGroupTargetAssignmentMemberValue,
};

pub type ConsumerGroup = HeartbeatGroup<Consumer>;

/// A consumer group's state beyond the heartbeat core.
#[derive(Debug, Default)]
pub struct Consumer {
    hash: MetadataHash,
    pub(super) patterns: Patterns,
}

impl Protocol for Consumer {
    const TYPE: GroupType = GroupType::Consumer;
    const RECORDS: RecordTypes =
        RecordTypes { group: 3, member: 5, target_epoch: 6, target: 7, current: 8 };

    type Resource = Partition;
    type Metadata = Metadata;
    type GroupValue = ConsumerGroupMetadataValue;
    type TargetValue = ConsumerGroupTargetAssignmentMemberValue;
    type CurrentValue = ConsumerGroupCurrentMemberAssignmentValue;

    fn member_info(metadata: &Metadata) -> MemberInfo<'_> {
        let classic = metadata.classic_member_metadata.as_ref();
        MemberInfo {
            instance_id: metadata.instance_id.as_deref(),
            client_host: &metadata.client_host,
            rebalance_timeout_ms: metadata.rebalance_timeout_ms,
            classic_session_ms: classic.map(|classic| classic.session_timeout_ms),
        }
    }

    fn encode_group(&self, epoch: i32) -> Self::GroupValue {
        Self::GroupValue { epoch, metadata_hash: self.hash.value }
    }

    fn decode_group(value: Self::GroupValue) -> (Self, i32) {
        let hash = MetadataHash { value: value.metadata_hash, checked_version: 0 };
        (Self { hash, patterns: Patterns::default() }, value.epoch)
    }

    fn encode_target(target: &Assignment) -> Self::TargetValue {
        let encode = |(topic_id, partitions)| TopicPartition { topic_id, partitions };
        Self::TargetValue { topic_partitions: by_topic(target).map(encode).collect() }
    }

    fn decode_target(value: Self::TargetValue) -> Assignment {
        let topics = value.topic_partitions.iter();
        topics.flat_map(|t| partitions_of(t.topic_id, &t.partitions)).collect_btree()
    }

    fn encode_current(current: &CurrentAssignment<Partition>) -> Self::CurrentValue {
        Self::CurrentValue {
            member_epoch: current.epoch,
            previous_member_epoch: current.previous_epoch,
            state: match current.state {
                MemberState::Stable => 0,
                MemberState::Unrevoked => 1,
                MemberState::Unreleased => 2,
            },
            assigned_partitions: encode_owned(&current.assigned),
            partitions_pending_revocation: encode_owned(&current.revoking),
        }
    }

    fn decode_current(value: Self::CurrentValue) -> CurrentAssignment<Partition> {
        let epoch = value.member_epoch;
        CurrentAssignment {
            epoch,
            previous_epoch: value.previous_member_epoch,
            state: match value.state {
                0 => MemberState::Stable,
                1 => MemberState::Unrevoked,
                _ => MemberState::Unreleased,
            },
            assigned: decode_owned(&value.assigned_partitions, epoch),
            revoking: decode_owned(&value.partitions_pending_revocation, epoch),
        }
    }

    fn restore(group: &mut ConsumerGroup, stored: &mut StoredRecords) {
        group.protocol.patterns.restore(stored);
    }

    fn extra_keys(&self, group_id: &str) -> Vec<Bytes> {
        self.patterns.keys(group_id)
    }

    fn resource_of(&self, offset: &NewOffset) -> Option<Partition> {
        Some((offset.topic_id, offset.partition))
    }

    fn is_subscribed(group: &ConsumerGroup, topic: &str) -> bool {
        let mut members = group.members().iter();
        members.any(|(id, m)| group.protocol.topic_names(id, &m.metadata).any(|name| name == topic))
    }

    fn on_member_removed(group: &mut ConsumerGroup, _: &str) {
        group.store_patterns();
    }

    fn upgrade(classic: &ClassicGroup, cx: &Context<'_>) -> Result<ConsumerGroup, Error> {
        ConsumerGroup::from_classic(classic, cx)
    }
}

impl PartitionProtocol for Consumer {
    fn metadata_hash(&mut self) -> &mut MetadataHash {
        &mut self.hash
    }

    fn topic_names<'a>(
        &'a self,
        member_id: &str,
        metadata: &'a Metadata,
    ) -> impl Iterator<Item = &'a String> {
        metadata.subscribed_topic_names.iter().chain(self.patterns.topics(member_id, metadata))
    }

    fn assign(group: &ConsumerGroup, cx: &Context<'_>, all: &[Subscriber<'_>]) -> Vec<Assignment> {
        match group.assignor(&cx.settings.consumer) {
            "range" => assignor::range(all),
            _ => assignor::uniform(all),
        }
    }
}

fn encode_owned(owned: &BTreeMap<Partition, i32>) -> Vec<TopicPartitions> {
    let mut epochs = owned.values().copied();
    let topics = by_topic(owned.keys()).map(|(topic_id, partitions)| {
        let assignment_epochs = Some(epochs.by_ref().take(partitions.len()).collect());
        TopicPartitions { topic_id, partitions, assignment_epochs }
    });
    topics.collect()
}

/// Records from before KIP-1251 have no assignment epochs.
fn decode_owned(topics: &[TopicPartitions], member_epoch: i32) -> BTreeMap<Partition, i32> {
    let owned = topics.iter().flat_map(|t| {
        let epochs = t.assignment_epochs.iter().flatten().copied();
        let epochs = epochs.chain(std::iter::repeat(member_epoch.max(0)));
        partitions_of(t.topic_id, &t.partitions).zip(epochs)
    });
    owned.collect_btree()
}
