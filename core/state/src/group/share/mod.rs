//! Share group membership (KIP-932): ShareGroupHeartbeat, ShareGroupDescribe, and the list of
//! topics that may have delivery state.
//!
//! Record locks make concurrent consumers safe, so a member moves to its target without revoking.

mod protocol;

pub(super) use protocol::Share;

use super::assignor::{by_topic, by_topic_name, normalize};
use super::classic::{GroupState, MemberClient};
use super::effects::{Effects, Now};
use super::heartbeat::{Heartbeat, HeartbeatGroup, require};
use super::manager::GroupMetadataManager;
use std::collections::BTreeSet;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, TopicId};
use wellhead_wire::messages::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
    share_group_describe_response as described, share_group_heartbeat_response as response,
};
use wellhead_wire::records::ShareGroupMemberMetadataValue as Metadata;

type ShareGroup = HeartbeatGroup<Share>;

impl GroupMetadataManager {
    /// The caller must hold the result until [`Self::reply_when_durable`] replies.
    pub fn share_heartbeat(
        &mut self,
        now: Now,
        request: &ShareGroupHeartbeatRequest,
        client: &MemberClient,
        fx: &mut Effects,
    ) -> Result<ShareGroupHeartbeatResponse, Error> {
        let (id, member_epoch) = (&*request.member_id, request.member_epoch);
        let heartbeat = Heartbeat { member_id: id, member_epoch, instance_id: None, owned: None };
        require(member_epoch >= -1, "MemberEpoch is invalid.")?;
        heartbeat.validate(&request.group_id)?;
        require(request.rack_id.as_deref() != Some(""), "RackId can't be empty.")?;
        let names = request.subscribed_topic_names.as_deref().map(normalize).transpose()?;
        let (is_join, is_full) = (member_epoch == 0, names.is_some());
        let has_topics = names.as_ref().is_some_and(|names| !names.is_empty());
        require(!is_join || has_topics, "A join must have SubscribedTopicNames.")?;

        let mut response = ShareGroupHeartbeatResponse {
            member_id: Some(id.to_owned()),
            member_epoch,
            ..ShareGroupHeartbeatResponse::default()
        };
        self.update_group(now, &request.group_id, is_join, fx, |group: &mut ShareGroup, cx| {
            if member_epoch < 0 {
                return group.leave(now, &heartbeat).map(|()| response);
            }

            group.admit(cx, &heartbeat)?;
            let old = group.members()[id].metadata.clone();
            if names.as_ref().is_some_and(|names| *names != old.subscribed_topic_names) {
                group.bump_epoch();
            }
            let metadata = Metadata {
                rack_id: request.rack_id.clone().or(old.rack_id.filter(|_| !is_join)),
                client_id: client.id.clone(),
                client_host: client.host.clone(),
                subscribed_topic_names: names.unwrap_or(old.subscribed_topic_names),
            };
            group.set_metadata(id, metadata);

            if let Some(assigned) = group.refresh_target(cx, false) {
                group.update_topics(cx.image, |topics| topics.extend(assigned.into_keys()));
            }
            if group.reconcile(cx, &heartbeat) || is_full {
                let encode =
                    |(topic_id, partitions)| response::TopicPartitions { topic_id, partitions };
                let topics = by_topic(group.members()[id].current.assigned.keys()).map(encode);
                response.assignment =
                    Some(response::Assignment { topic_partitions: topics.collect() });
            }

            // Kafka's clients ignore the message of a response without an error.
            let subscribed = &group.members()[id].metadata.subscribed_topic_names;
            response.error_message = cx.image.queue_mismatch(&request.group_id, subscribed);
            response.member_epoch = group.members()[id].current.epoch;
            response.heartbeat_interval_ms = group.heartbeat_interval_ms(cx, id);
            Ok(response)
        })
    }

    pub fn describe_share_group(&self, id: &str) -> Result<described::DescribedGroup, Error> {
        let empty = described::DescribedGroup {
            assignor_name: "simple".to_owned(),
            group_id: id.to_owned(),
            group_state: GroupState::Empty.name().to_owned(),
            ..described::DescribedGroup::default()
        };
        if self.is_reserved_by_queue(id) {
            return Ok(empty);
        }
        let group = self.typed::<Share>(id)?;
        let members = group.members().iter().map(|(id, member)| {
            let Metadata { rack_id, client_id, client_host, subscribed_topic_names } =
                member.metadata.clone();
            let topics = by_topic_name(&self.snapshot.image, member.current.assigned.keys());
            let topics = topics.map(|(topic_id, topic_name, partitions)| {
                described::TopicPartitions { topic_id, topic_name, partitions }
            });
            described::Member {
                member_id: id.to_string(),
                rack_id,
                member_epoch: member.current.epoch,
                client_id,
                client_host: super::host::described(&client_host),
                subscribed_topic_names,
                assignment: described::Assignment { topic_partitions: topics.collect() },
            }
        });
        Ok(described::DescribedGroup {
            group_state: group.state().to_owned(),
            group_epoch: group.epoch(),
            assignment_epoch: group.target_epoch(),
            members: members.collect(),
            ..empty
        })
    }

    /// A queue exists from its creation, but has no records here until a member joins.
    pub(super) fn is_reserved_by_queue(&self, id: &str) -> bool {
        self.snapshot.image.is_queue(id) && !self.groups.contains_key(id)
    }

    /// The existing topics for which a share group may have delivery state.
    pub fn share_topics(&self, id: &str, require_empty: bool) -> Result<Vec<TopicId>, Code> {
        let image = &self.snapshot.image;
        let mut topics: BTreeSet<_> = image.queue_topics(id).iter().map(|t| t.id).collect_btree();
        if !self.is_reserved_by_queue(id) {
            let group = self.typed::<Share>(id).map_err(|e| e.code)?;
            if require_empty && !group.members().is_empty() {
                return Err(Code::NON_EMPTY_GROUP);
            }
            topics.extend(group.protocol.topics.keys());
        }
        Ok(topics.into_iter().filter(|id| image.topic_by_id(*id).is_some()).collect())
    }

    /// Call this before creating delivery state. The group must be empty, or is created.
    pub fn add_share_topics(
        &mut self,
        now: Now,
        id: &str,
        added: &[TopicId],
        fx: &mut Effects,
    ) -> Result<(), Code> {
        if id.trim().is_empty() {
            return Err(Code::INVALID_GROUP_ID);
        }
        let result = self.update_group(now, id, true, fx, |group: &mut ShareGroup, cx| {
            if !group.members().is_empty() {
                return Err(Error::code(Code::NON_EMPTY_GROUP));
            }
            group.update_topics(cx.image, |topics| topics.extend(added));
            Ok(())
        });
        result.map_err(|e| e.code)
    }

    /// Call this after deleting delivery state. It fails if a member has joined in the meantime,
    /// and may have created new state.
    pub fn remove_share_topics(
        &mut self,
        now: Now,
        id: &str,
        removed: &[TopicId],
        fx: &mut Effects,
    ) -> Result<(), Code> {
        self.share_topics(id, true)?;
        if self.is_reserved_by_queue(id) {
            return Ok(());
        }
        let result = self.update_group(now, id, false, fx, |group: &mut ShareGroup, cx| {
            group.update_topics(cx.image, |topics| {
                for id in removed {
                    topics.remove(id);
                }
            });
            Ok(())
        });
        result.map_err(|e| e.code)
    }
}
