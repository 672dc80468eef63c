//! Online migration: a classic group becomes a consumer group when the first KIP-848 member joins,
//! and a classic group again after the last one has left.
//!
//! A group is not converted if `group.consumer.migration.policy` forbids it, or if a custom
//! assignor has put user data in the assignments.

use super::{Consumer, ConsumerGroup, Metadata};
use crate::group::assignor::{
    Assignment, Partition, SUBSCRIPTION_BYTES_MAX, by_topic_name, normalize, partitions_of,
};
use crate::group::classic::{CONSUMER, ClassicGroup, ConvertedMember, MemberClient};
use crate::group::codec::{decode_embedded, record_value};
use crate::group::config::shown;
use crate::group::effects::KeyValue;
use crate::group::heartbeat::{Context, CurrentAssignment, Member, MemberState};
use crate::image::MetadataImage;
use bytes::Bytes;
use std::collections::BTreeMap;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error};
use wellhead_wire::messages::consumer_protocol_assignment::TopicPartition;
use wellhead_wire::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use wellhead_wire::records::consumer_group_member_metadata_value::{
    ClassicMemberMetadata, ClassicProtocol,
};

/// Assignors whose user data is not needed. librdkafka echoes the subscription's in an assignment.
const STANDARD_ASSIGNORS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

impl ConsumerGroup {
    pub(super) fn from_classic(classic: &ClassicGroup, cx: &Context<'_>) -> Result<Self, Error> {
        let refuse = |reason: &str| {
            let id = shown(classic.id());
            let message = format!(
                "Cannot upgrade classic group {id} to a consumer group: {reason}. Stop its members \
                 first, or use group.protocol=classic."
            );
            Error::new(Code::GROUP_ID_NOT_FOUND, message)
        };

        if !cx.settings.consumer.upgrade {
            return Err(refuse("group.consumer.migration.policy forbids it"));
        }
        if classic.protocol_type() != CONSUMER {
            return Err(refuse("its members are not consumers"));
        }

        let (mut members, mut claims) = (Vec::new(), BTreeMap::<Partition, usize>::new());
        for member in classic.export_members() {
            let (metadata, mut owned) = convert_member(cx.image, &member)
                .ok_or_else(|| refuse("a subscription is malformed or too large"))?;
            // In the middle of a cooperative rebalance, a member owns more than its assignment.
            if !member.assignment.is_empty() {
                let is_standard =
                    member.protocols.iter().all(|p| STANDARD_ASSIGNORS.contains(&&*p.0));
                let assignment = decode_embedded::<ConsumerProtocolAssignment>(&member.assignment)
                    .filter(|a| is_standard || a.user_data.as_ref().is_none_or(Bytes::is_empty))
                    .ok_or_else(|| refuse("it uses a custom assignor"))?;
                let topics = assignment.assigned_partitions.iter();
                owned.extend(topics.flat_map(|t| resolve(cx.image, &t.topic, &t.partitions)));
            }
            owned.iter().for_each(|partition| *claims.entry(*partition).or_default() += 1);
            members.push((member.id, metadata, owned));
        }

        let epoch = classic.generation();
        let mut group = Self::new(classic.id().clone(), epoch, cx.now);
        for (id, metadata, owned) in members {
            // Either of two claims may be the stale one, so both members must revoke.
            let (assigned, revoking): (BTreeMap<_, _>, BTreeMap<_, _>) =
                owned.into_iter().map(|p| (p, epoch)).partition(|(p, _)| claims[p] == 1);
            let state =
                if revoking.is_empty() { MemberState::Stable } else { MemberState::Unrevoked };
            let target = assigned.keys().copied().collect_btree();
            let current =
                CurrentAssignment { epoch, previous_epoch: epoch, state, assigned, revoking };
            group.insert(id.into(), Member::new(metadata, current, target));
        }

        group.bump_epoch();
        group.start_timeouts(cx);
        Ok(group)
    }

    /// The classic group that replaces this one, with its record. It has a single generation, so
    /// the conversion waits until all members are in the same epoch. Otherwise some would be
    /// fenced, and could not commit before they lose their partitions.
    pub(crate) fn downgrade(&self, cx: &Context<'_>) -> Option<(ClassicGroup, KeyValue)> {
        let epoch = self.members().values().next()?.current.epoch;
        let is_ready = |m: &Member<Consumer>| {
            m.is_classic() && m.current.epoch == epoch && m.current.revoking.is_empty()
        };
        if !cx.settings.consumer.downgrade || !self.members().values().all(is_ready) {
            return None;
        }
        let members = self.members().iter().map(|(id, member)| {
            let metadata = member.metadata.clone();
            let classic = metadata.classic_member_metadata.unwrap_or_default();
            let protocols = classic.supported_protocols.into_iter();
            ConvertedMember {
                id: id.to_string(),
                instance_id: metadata.instance_id,
                client: MemberClient { id: metadata.client_id, host: metadata.client_host },
                session_ms: classic.session_timeout_ms,
                rebalance_ms: metadata.rebalance_timeout_ms,
                protocols: protocols.map(|p| (p.name, p.metadata)).collect(),
                assignment: encode_assignment(cx.image, member),
            }
        });
        ClassicGroup::import_members(self.id.clone(), epoch, members)
    }
}

/// A classic member's metadata, and the partitions that it owned when it last joined.
pub(super) fn convert_member(
    image: &MetadataImage,
    member: &ConvertedMember,
) -> Option<(Metadata, Assignment)> {
    let subscription: ConsumerProtocolSubscription = decode_embedded(&member.protocols.first()?.1)?;
    let protocols = member.protocols.iter().cloned();
    let protocols = protocols.map(|(name, metadata)| ClassicProtocol { name, metadata });
    let metadata = Metadata {
        instance_id: member.instance_id.clone(),
        rack_id: subscription.rack_id.filter(|rack| !rack.is_empty()),
        client_id: member.client.id.clone(),
        client_host: member.client.host.clone(),
        subscribed_topic_names: normalize(&subscription.topics).ok()?,
        subscribed_topic_regex: Some(String::new()),
        rebalance_timeout_ms: member.rebalance_ms,
        server_assignor: None,
        classic_member_metadata: Some(ClassicMemberMetadata {
            session_timeout_ms: member.session_ms,
            supported_protocols: protocols.collect(),
        }),
    };
    let owned = subscription.owned_partitions.iter();
    let owned = owned.flat_map(|t| resolve(image, &t.topic, &t.partitions)).collect_btree();
    (record_value(&metadata).len() <= SUBSCRIPTION_BYTES_MAX).then_some((metadata, owned))
}

/// In version 0, which every client reads. Later versions have the same fields.
pub(super) fn encode_assignment(image: &MetadataImage, member: &Member<Consumer>) -> Bytes {
    let topics = by_topic_name(image, member.current.assigned.keys());
    let topics = topics.map(|(_, topic, partitions)| TopicPartition { topic, partitions });
    record_value(&ConsumerProtocolAssignment {
        assigned_partitions: topics.collect(),
        user_data: None,
    })
}

/// Omits the partitions that do not exist.
fn resolve(image: &MetadataImage, topic: &str, indexes: &[i32]) -> Vec<Partition> {
    let Some(topic) = image.topic(topic) else { return Vec::new() };
    let existing = 0..topic.partitions.len() as i32;
    partitions_of(topic.id, indexes).filter(|(_, index)| existing.contains(index)).collect()
}
