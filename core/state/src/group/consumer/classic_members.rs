//! Serves the classic protocol from a consumer group, during a migration.
//!
//! JoinGroup acts as a heartbeat that reports the owned partitions, and SyncGroup delivers the
//! assignment. The generation is the member epoch, and no member is the leader. Heartbeat asks the
//! member to rejoin whenever that would advance its reconciliation.

use super::migration::{convert_member, encode_assignment};
use super::{Consumer, ConsumerGroup};
use crate::group::classic::{self, CONSUMER, ConvertedMember, JoinContext, join_error};
use crate::group::effects::Now;
use crate::group::heartbeat::{Context, Heartbeat, Member, MemberState};
use bytes::Bytes;
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_wire::messages::leave_group_request::MemberIdentity;
use wellhead_wire::messages::{
    HeartbeatRequest, JoinGroupResponse, SyncGroupRequest, SyncGroupResponse,
};

impl ConsumerGroup {
    pub(crate) fn classic_join(
        &mut self,
        cx: &Context<'_>,
        joining: &JoinContext<'_>,
        rng: &mut Rng,
    ) -> Result<JoinGroupResponse, Code> {
        let JoinContext { request, version, client, .. } = *joining;
        let (mut id, instance_id) =
            (request.member_id.clone(), request.group_instance_id.as_deref());
        // A later downgrade needs a protocol that all classic members support.
        let is_common = |name: &str| self.members().values().all(|m| supports(m, name));
        let protocol = request.protocols.iter().find(|p| is_common(&p.name));
        let protocol = protocol.filter(|_| request.protocol_type == CONSUMER);
        let protocol = protocol.ok_or(Code::INCONSISTENT_GROUP_PROTOCOL)?;

        if id.is_empty() {
            id = classic::member_id(instance_id.unwrap_or(&client.id), rng);
            if instance_id.is_none() && version >= classic::MEMBER_ID_REQUIRED_FROM {
                return Ok(join_error(&id, Code::MEMBER_ID_REQUIRED));
            }
        } else if instance_id.is_some() {
            self.member(&id, instance_id).map_err(|e| e.code)?;
        }

        let protocols = request.protocols.iter();
        let member = ConvertedMember {
            id: id.clone(),
            instance_id: request.group_instance_id.clone(),
            client: client.clone(),
            session_ms: request.session_timeout_ms,
            rebalance_ms: classic::rebalance_timeout(request, version),
            protocols: protocols.map(|p| (p.name.clone(), p.metadata.to_vec().into())).collect(),
            assignment: Bytes::new(),
        };
        let (metadata, owned) =
            convert_member(cx.image, &member).ok_or(Code::INCONSISTENT_GROUP_PROTOCOL)?;

        self.join(cx, &id, instance_id).map_err(|e| e.code)?;
        self.subscribe(&id, metadata, None);
        self.refresh_target(cx, true);
        let (member_epoch, owned) = (self.members()[&*id].current.epoch, Some(owned));
        self.reconcile(cx, &Heartbeat { member_id: &id, member_epoch, instance_id, owned });
        self.end_classic_phase(&id);
        self.start_rebalance_timeout(cx.now, &id);

        Ok(JoinGroupResponse {
            generation_id: self.members()[&*id].current.epoch,
            protocol_type: Some(CONSUMER.to_owned()),
            protocol_name: Some(protocol.name.clone()),
            member_id: id,
            ..JoinGroupResponse::default()
        })
    }

    pub(crate) fn classic_sync(
        &mut self,
        cx: &Context<'_>,
        request: &SyncGroupRequest,
    ) -> Result<SyncGroupResponse, Code> {
        let (id, instance_id) = (&*request.member_id, request.group_instance_id.as_deref());
        let member = self.classic_member(id, instance_id, request.generation_id)?;
        if request.protocol_type.as_ref().is_some_and(|t| t != CONSUMER)
            || request.protocol_name.as_ref().is_some_and(|name| !supports(member, name))
        {
            return Err(Code::INCONSISTENT_GROUP_PROTOCOL);
        }
        // A revoking member stays in its epoch, and needs this response to learn what to revoke.
        if member.current.epoch < self.epoch() && member.current.state != MemberState::Unrevoked {
            self.start_rebalance_timeout(cx.now, id);
            return Err(Code::REBALANCE_IN_PROGRESS);
        }
        let assignment = encode_assignment(cx.image, member);
        self.end_classic_phase(id);
        self.renew_session(cx, id);
        Ok(SyncGroupResponse {
            protocol_type: request.protocol_type.clone(),
            protocol_name: request.protocol_name.clone(),
            assignment,
            ..SyncGroupResponse::default()
        })
    }

    pub(crate) fn classic_heartbeat(
        &mut self,
        cx: &Context<'_>,
        request: &HeartbeatRequest,
    ) -> Result<(), Code> {
        let id = &*request.member_id;
        self.classic_member(id, request.group_instance_id.as_deref(), request.generation_id)?;
        self.renew_session(cx, id);
        self.refresh_target(cx, false);
        let Member { current, target, .. } = &self.members()[id];
        let can_advance = match current.state {
            MemberState::Stable => false,
            MemberState::Unrevoked => true,
            // A rejoin pauses an eager consumer, so it waits until all partitions are released.
            MemberState::Unreleased => target.iter().all(|p| self.owners(p).all(|(o, _)| o == id)),
        };
        if can_advance || current.epoch < self.epoch() {
            self.start_rebalance_timeout(cx.now, id);
            return Err(Code::REBALANCE_IN_PROGRESS);
        }
        Ok(())
    }

    /// Administrators also use LeaveGroup, to remove members of either protocol.
    pub(crate) fn classic_leave(&mut self, now: Now, member: &MemberIdentity) -> Result<(), Code> {
        let instance_id = member.group_instance_id.as_deref();
        let id = match instance_id.and_then(|id| self.static_member_id(id)) {
            Some(holder) if member.member_id.is_empty() => holder.to_string(),
            _ => member.member_id.clone(),
        };
        self.member(&id, instance_id).map_err(|e| e.code)?;
        self.remove(now, &id);
        Ok(())
    }

    fn classic_member(
        &self,
        id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> Result<&Member<Consumer>, Code> {
        match self.member(id, instance_id).map_err(|e| e.code)? {
            member if !member.is_classic() => Err(Code::UNKNOWN_MEMBER_ID),
            member if member.current.epoch != generation => Err(Code::ILLEGAL_GENERATION),
            member => Ok(member),
        }
    }

    /// The awaited JoinGroup or SyncGroup has arrived. A revocation's timeout keeps running.
    fn end_classic_phase(&mut self, id: &str) {
        if self.members()[id].current.revoking.is_empty() {
            self.cancel_rebalance_timeout(id);
        }
    }
}

/// True for a member that does not use the classic protocol.
fn supports(member: &Member<Consumer>, protocol: &str) -> bool {
    let classic = member.metadata.classic_member_metadata.as_ref();
    classic.is_none_or(|classic| classic.supported_protocols.iter().any(|p| p.name == protocol))
}
