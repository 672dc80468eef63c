//! The classic side of an online migration to or from a consumer group.

use super::{CONSUMER, ClassicGroup, GroupState, Member, MemberClient, NEVER};
use crate::group::effects::KeyValue;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The state timestamp of a group that has not rebalanced since its conversion. Some partitions may
/// have no owner, so a coordinator that loads it must start that rebalance again.
pub(super) const CONVERTED: i64 = -2;

/// What a migration preserves of a classic member.
pub(crate) struct ConvertedMember {
    pub id: String,
    pub instance_id: Option<String>,
    pub client: MemberClient,
    pub session_ms: i32,
    pub rebalance_ms: i32,
    pub protocols: Vec<(String, Bytes)>,
    pub assignment: Bytes,
}

impl ClassicGroup {
    pub(crate) fn export_members(&self) -> impl Iterator<Item = ConvertedMember> {
        self.members.iter().map(|(id, m)| ConvertedMember {
            id: id.clone(),
            instance_id: m.instance_id.clone(),
            client: m.client.clone(),
            session_ms: m.session_ms,
            rebalance_ms: m.rebalance_ms,
            protocols: m.protocols.clone(),
            assignment: m.assignment.clone(),
        })
    }

    /// A group and its record, or None if the members have no protocol in common. The caller must
    /// call [`Self::loaded`].
    pub(crate) fn import_members(
        id: Arc<str>,
        generation: i32,
        members: impl Iterator<Item = ConvertedMember>,
    ) -> Option<(Self, KeyValue)> {
        let (mut group, mut assignments) = (Self::new(id, CONVERTED), BTreeMap::new());
        for m in members {
            group.seq_next += 1;
            group.leader.get_or_insert_with(|| m.id.clone());
            group.static_members.extend(m.instance_id.clone().map(|i| (i, m.id.clone())));
            assignments.insert(m.id.clone(), m.assignment.clone());
            let member = Member {
                instance_id: m.instance_id,
                client: m.client,
                session_ms: m.session_ms,
                rebalance_ms: m.rebalance_ms,
                protocols: m.protocols,
                assignment: m.assignment,
                deadline: NEVER,
                is_new: false,
                join: None,
                sync: None,
                seq: group.seq_next,
            };
            group.members.insert(m.id, member);
        }
        (group.state, group.generation) = (GroupState::Stable, generation);
        group.protocol_type = Some(CONSUMER.to_owned());
        group.protocol = Some(group.select_protocol()?);
        group.subscribed = group.read_subscriptions();
        let record = group.metadata_record(&assignments);
        Some((group, record))
    }
}
