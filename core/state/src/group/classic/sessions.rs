//! SyncGroup, Heartbeat, LeaveGroup and timeouts of the classic group protocol.

use super::{ClassicGroup, GroupState, NEVER, detach, join_error, sync_error};
use crate::group::config::JoinDelay;
use crate::group::effects::{AfterAppend, Append, Effects, Now, Reply, Token, append_failure};
use bytes::Bytes;
use std::collections::BTreeMap;
use wellhead_base::Code;
use wellhead_base::btree::CollectBTree;
use wellhead_wire::messages::leave_group_request::MemberIdentity;
use wellhead_wire::messages::leave_group_response::MemberResponse;
use wellhead_wire::messages::{
    HeartbeatRequest, LeaveGroupRequest, LeaveGroupResponse, SyncGroupRequest, SyncGroupResponse,
};

impl ClassicGroup {
    pub(crate) fn sync(
        &mut self,
        now: Now,
        token: Token,
        request: &SyncGroupRequest,
        fx: &mut Effects,
    ) {
        let id = request.member_id.as_str();
        let differs = |requested: &Option<String>, have: &Option<String>| {
            requested.is_some() && requested != have
        };
        let checked = self.check_member(id, request.group_instance_id.as_deref()).and_then(|()| {
            if request.generation_id != self.generation {
                Err(Code::ILLEGAL_GENERATION)
            } else if differs(&request.protocol_type, &self.protocol_type)
                || differs(&request.protocol_name, &self.protocol)
            {
                Err(Code::INCONSISTENT_GROUP_PROTOCOL)
            } else {
                Ok(())
            }
        });

        let code = match (checked, self.state) {
            (Err(code), _) => code,
            (Ok(()), GroupState::Empty) => Code::UNKNOWN_MEMBER_ID,
            (Ok(()), GroupState::Dead) => Code::COORDINATOR_NOT_AVAILABLE,
            (Ok(()), GroupState::PreparingRebalance) => Code::REBALANCE_IN_PROGRESS,
            (Ok(()), GroupState::CompletingRebalance | GroupState::Stable) => Code::NONE,
        };
        if !code.is_ok() {
            return fx.reply(token, Reply::Sync(sync_error(code)));
        }

        self.unsynced.remove(id);
        if self.state == GroupState::Stable {
            let assignment = self.members.get(id).map_or_default(|m| m.assignment.clone());
            self.renew_session(now, id);
            return fx.reply(token, Reply::Sync(self.sync_response(assignment)));
        }

        let is_leader = self.leader() == Some(id);
        if let Some(m) = self.members.get_mut(id)
            && let Some(earlier) = m.sync.replace(token)
        {
            // A retry supersedes the earlier request.
            fx.reply(earlier, Reply::Sync(sync_error(Code::REBALANCE_IN_PROGRESS)));
        }
        if !is_leader || self.storing {
            return;
        }

        // Omitted members get an empty assignment, and unknown members are ignored.
        let mut assignments: BTreeMap<String, Bytes> =
            self.members.keys().map(|id| (id.clone(), Bytes::new())).collect_btree();
        for a in &request.assignments {
            if let Some(slot) = assignments.get_mut(&a.member_id) {
                *slot = detach(&a.assignment);
            }
        }

        let records = vec![self.metadata_record(&assignments)];
        self.storing = true;
        fx.appends.push(Append {
            group: self.id.clone(),
            records,
            after: AfterAppend::Assignment { generation: self.generation, assignments },
        });
    }

    fn sync_response(&self, assignment: Bytes) -> SyncGroupResponse {
        SyncGroupResponse {
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            assignment,
            ..SyncGroupResponse::default()
        }
    }

    /// The leader's assignment is in the log: hand it out, unless the group has moved on meanwhile.
    pub(crate) fn assignment_stored(
        &mut self,
        now: Now,
        generation: i32,
        assignments: BTreeMap<String, Bytes>,
        code: Code,
        fx: &mut Effects,
    ) {
        if self.state != GroupState::CompletingRebalance
            || self.generation != generation
            || !self.storing
        {
            return;
        }
        self.storing = false;
        if !code.is_ok() {
            self.reset_assignment(now, append_failure(code), fx);
            return self.prepare_rebalance(now, JoinDelay::default(), fx);
        }
        for (id, assignment) in assignments {
            if let Some(m) = self.members.get_mut(&id) {
                m.assignment = assignment;
            }
        }
        self.transition_to(GroupState::Stable, now.wall_ms);
        let waiting: Vec<(String, Token, Bytes)> = self
            .members
            .iter_mut()
            .filter_map(|(id, m)| m.sync.take().map(|t| (id.clone(), t, m.assignment.clone())))
            .collect();
        for (id, token, assignment) in waiting {
            self.renew_session(now, &id);
            fx.reply(token, Reply::Sync(self.sync_response(assignment)));
        }
    }

    /// Clears all assignments and fails the pending syncs with `code`.
    pub(super) fn reset_assignment(&mut self, now: Now, code: Code, fx: &mut Effects) {
        let mut kept = Vec::new();
        for (id, m) in &mut self.members {
            m.assignment = Bytes::new();
            if let Some(t) = m.sync.take() {
                fx.reply(t, Reply::Sync(sync_error(code)));
                kept.push(id.clone());
            }
        }
        for id in kept {
            self.renew_session(now, &id);
        }
    }

    // ---- sessions

    pub(super) fn renew_session(&mut self, now: Now, id: &str) {
        if let Some(m) = self.members.get_mut(id) {
            m.deadline = now.mono_ms + i64::from(m.session_ms);
            let at = m.deadline;
            self.wake_by(at);
        }
    }

    pub(crate) fn heartbeat(&mut self, now: Now, request: &HeartbeatRequest) -> Code {
        let id = request.member_id.as_str();
        if let Err(code) = self.check_member(id, request.group_instance_id.as_deref()) {
            return code;
        }
        if request.generation_id != self.generation {
            return Code::ILLEGAL_GENERATION;
        }
        match self.state {
            GroupState::Empty => Code::UNKNOWN_MEMBER_ID,
            GroupState::Dead => Code::COORDINATOR_NOT_AVAILABLE,
            GroupState::PreparingRebalance => {
                self.renew_session(now, id);
                Code::REBALANCE_IN_PROGRESS
            }
            GroupState::CompletingRebalance | GroupState::Stable => {
                self.renew_session(now, id);
                Code::NONE
            }
        }
    }

    pub(crate) fn leave(
        &mut self,
        now: Now,
        token: Token,
        request: &LeaveGroupRequest,
        fx: &mut Effects,
    ) {
        let appends_before = fx.appends.len();
        let mut response = LeaveGroupResponse::default();
        let mut gone = false;
        for requested in &request.members {
            let left = self.leave_one(requested, fx);
            gone |= left.is_ok();
            response.members.push(MemberResponse {
                member_id: requested.member_id.clone(),
                group_instance_id: requested.group_instance_id.clone(),
                error_code: left.err().unwrap_or(Code::NONE).get(),
            });
        }
        if gone {
            self.after_departure(now, fx);
        }
        // When this emptied the group the answer waits for the record of it, so that a restart does
        // not bring the members back.
        let reply = Reply::Leave(response);
        match fx.appends[appends_before..]
            .iter_mut()
            .find(|a| matches!(a.after, AfterAppend::Nothing))
        {
            Some(append) => append.after = AfterAppend::Reply { token, reply },
            None => fx.reply(token, reply),
        }
    }

    fn leave_one(&mut self, requested: &MemberIdentity, fx: &mut Effects) -> Result<(), Code> {
        let instance = requested.group_instance_id.as_deref();
        if requested.member_id.is_empty() {
            // An administrator removes a static member by its instance id.
            let id = instance
                .and_then(|i| self.static_members.get(i).cloned())
                .ok_or(Code::UNKNOWN_MEMBER_ID)?;
            self.evict(&id, fx);
            return Ok(());
        }
        if self.pending.remove(&requested.member_id).is_some() {
            return Ok(());
        }
        self.check_member(&requested.member_id, instance)?;
        self.evict(&requested.member_id, fx);
        Ok(())
    }

    pub(crate) fn on_time(&mut self, now: Now, fx: &mut Effects) {
        let at = now.mono_ms;
        if self.wake_at > at {
            return;
        }

        let pending = self.pending.len();
        self.pending.retain(|_, deadline| *deadline > at);
        let mut gone = self.pending.len() < pending;
        let due: Vec<String> = self
            .members
            .iter()
            .filter(|(_, m)| m.deadline <= at)
            .map(|(id, _)| id.clone())
            .collect();

        let mut expired = false;
        for id in due {
            let m = self.members.get_mut(&id).expect("the ids are those of the members");
            if !m.is_new && (m.join.is_some() || m.sync.is_some()) {
                // A member cannot send heartbeats while it waits. The response restarts its
                // session.
                m.deadline = NEVER;
            } else {
                self.evict(&id, fx);
                expired = true;
            }
        }

        gone |= expired;
        if expired {
            self.after_departure(now, fx);
        } else if gone {
            self.complete_if_all_joined(now, fx);
        }

        if self.state == GroupState::PreparingRebalance && self.join_deadline <= at {
            match &mut self.initial {
                Some(initial) if initial.member_added && initial.left_ms > 0 => {
                    let delay = initial.step_ms.min(initial.left_ms);
                    initial.left_ms -= delay;
                    initial.member_added = false;
                    self.set_join_deadline(at + i64::from(delay));
                }
                _ => self.complete_join(now, fx),
            }
        }

        if matches!(self.state, GroupState::CompletingRebalance | GroupState::Stable)
            && self.sync_deadline <= at
        {
            self.sync_deadline = NEVER;
            let lost: Vec<String> = self.unsynced.iter().cloned().collect();
            if !lost.is_empty() {
                for id in lost {
                    self.evict(&id, fx);
                }
                self.prepare_rebalance(now, JoinDelay::default(), fx);
            }
        }

        if self.state == GroupState::Stable && self.unsynced.is_empty() {
            self.sync_deadline = NEVER;
        }
        self.find_next_wake();
    }

    fn find_next_wake(&mut self) {
        let members = self.members.values().map(|m| m.deadline);
        let pending = self.pending.values().copied();
        self.wake_at = members
            .chain(pending)
            .chain([self.join_deadline, self.sync_deadline])
            .min()
            .unwrap_or(NEVER);
    }

    /// Fails all pending joins and syncs.
    pub(crate) fn fail_pending(&mut self, code: Code, fx: &mut Effects) {
        for (id, m) in &mut self.members {
            if let Some(t) = m.join.take() {
                fx.reply(t, Reply::Join(join_error(id, code)));
            }
            if let Some(t) = m.sync.take() {
                fx.reply(t, Reply::Sync(sync_error(code)));
            }
        }
    }
}
