//! What a group protocol supplies to the heartbeat core, and what it gets with each request.

use super::records::{RecordTypes, StoredRecords};
use super::{CurrentAssignment, HeartbeatGroup};
use crate::group::classic::ClassicGroup;
use crate::group::effects::Now;
use crate::group::membership::GroupType;
use crate::group::offsets::NewOffset;
use crate::image::{GroupSettings, MetadataImage, SessionSettings};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fmt::Debug;
use wellhead_base::Error;
use wellhead_wire::Message;

/// The time, metadata and settings for one request.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub now: Now,
    pub image: &'a MetadataImage,
    /// Increases when topics, partition counts, configs or ACLs change. Never 0, and not durable.
    pub image_version: u64,
    pub settings: &'a GroupSettings,
    /// The part of `settings` for the group's protocol.
    pub config: SessionSettings,
}

/// The fields of a member's metadata that the core reads.
#[derive(Debug, Default)]
pub struct MemberInfo<'a> {
    pub instance_id: Option<&'a str>,
    pub client_host: &'a str,
    pub rebalance_timeout_ms: i32,
    /// Set for a member that uses the classic protocol, which chooses its own session timeout.
    pub classic_session_ms: Option<i32>,
}

/// A protocol with server-side assignment. The implementing type is its extra state per group.
pub trait Protocol: Debug + Default + Send + Sized + 'static {
    const TYPE: GroupType;
    const RECORDS: RecordTypes;
    /// Whether a member must acknowledge that it has given up a resource.
    const EXCLUSIVE: bool = true;

    /// The unit of assignment: a partition, or a task with its role.
    type Resource: Clone + Ord + Debug + Send;
    /// Kafka's `*GroupMemberMetadataValue`, which is also the in-memory form.
    type Metadata: Message + Send;
    /// Kafka's `*GroupMetadataValue`.
    type GroupValue: Message;
    /// Kafka's `*GroupTargetAssignmentMemberValue`.
    type TargetValue: Message;
    /// Kafka's `*GroupCurrentMemberAssignmentValue`.
    type CurrentValue: Message;

    fn member_info(metadata: &Self::Metadata) -> MemberInfo<'_>;

    fn encode_group(&self, epoch: i32) -> Self::GroupValue;
    /// Returns the protocol's state and the group epoch.
    fn decode_group(value: Self::GroupValue) -> (Self, i32);
    fn encode_target(target: &BTreeSet<Self::Resource>) -> Self::TargetValue;
    fn decode_target(value: Self::TargetValue) -> BTreeSet<Self::Resource>;
    fn encode_current(current: &CurrentAssignment<Self::Resource>) -> Self::CurrentValue;
    fn decode_current(value: Self::CurrentValue) -> CurrentAssignment<Self::Resource>;

    /// Takes the protocol's other records from `stored`, after the members are restored. Records
    /// that remain are deleted.
    fn restore(group: &mut HeartbeatGroup<Self>, stored: &mut StoredRecords);

    /// The keys of the records that were written with [`HeartbeatGroup::write`] and still exist.
    fn extra_keys(&self, group_id: &str) -> Vec<Bytes>;

    /// Whether `resource` may be given to the member now.
    fn is_available(
        group: &HeartbeatGroup<Self>,
        _member: &str,
        resource: &Self::Resource,
    ) -> bool {
        !Self::EXCLUSIVE || group.owners(resource).next().is_none()
    }

    /// The resource whose owner commits this offset.
    fn resource_of(&self, offset: &NewOffset) -> Option<Self::Resource>;

    /// Whether a member may be consuming the topic. Not called for an empty group.
    fn is_subscribed(group: &HeartbeatGroup<Self>, topic: &str) -> bool;

    /// False puts a group with members in the state NotReady.
    fn is_ready(&self) -> bool {
        true
    }

    /// False while the group has state outside the offsets topic.
    fn may_expire(&self) -> bool {
        true
    }

    /// Called after a member has left or was fenced.
    fn on_member_removed(_group: &mut HeartbeatGroup<Self>, _member: &str) {}

    /// Converts a classic group that has members (online migration).
    fn upgrade(classic: &ClassicGroup, _: &Context<'_>) -> Result<HeartbeatGroup<Self>, Error> {
        Err(Self::TYPE.mismatch(classic.id()))
    }
}
