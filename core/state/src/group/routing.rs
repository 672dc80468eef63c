//! Routes membership requests by the group's type, and changes that type when a request needs it.
//!
//! An empty group takes the type of its next member and keeps its offsets. Share groups never
//! convert.

use super::classic::{ClassicGroup, JoinContext, join_error, sync_error};
use super::consumer::ConsumerGroup;
use super::effects::{Effects, Now, Reply, Token};
use super::heartbeat::{Context, HeartbeatGroup, Protocol};
use super::image_snapshot::ImageSnapshot;
use super::manager::GroupMetadataManager;
use super::membership::GroupType;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error};
use wellhead_wire::messages::leave_group_response::MemberResponse;
use wellhead_wire::messages::{
    HeartbeatRequest, LeaveGroupRequest, LeaveGroupResponse, SyncGroupRequest,
};

/// The group that serves a request of the classic protocol.
enum ClassicTarget<'a> {
    Classic(&'a mut ClassicGroup),
    Consumer(&'a mut ConsumerGroup, Context<'a>),
    /// The group is missing or has another type.
    None,
}

impl GroupMetadataManager {
    /// Ignores an older snapshot. Each group notices the changes at its next heartbeat.
    pub fn set_image(&mut self, snapshot: ImageSnapshot) {
        if snapshot.version >= self.snapshot.version {
            self.snapshot = snapshot;
        }
    }

    /// Sends [`Reply::Done`] once the group's current membership is durable.
    pub fn reply_when_durable(&mut self, group: &str, token: Token, fx: &mut Effects) {
        fx.reply(token, Reply::Done(Code::NONE));
        self.barrier.hold(group, fx.replies.len() - 1, fx);
    }

    pub(super) fn context(&self, now: Now, group_type: GroupType, id: &str) -> Context<'_> {
        self.snapshot.context(now, group_type, id)
    }

    pub(super) fn typed<P: Protocol>(&self, id: &str) -> Result<&HeartbeatGroup<P>, Error> {
        self.find(id, P::TYPE)
    }

    /// Runs `update` on a group of protocol `P`, and appends its changes. With `create`, the group
    /// is created or converted if `update` succeeds. Without it, the caller was a member of a group
    /// that has since been deleted or converted, and UNKNOWN_MEMBER_ID makes it rejoin.
    pub(super) fn update_group<P: Protocol, T>(
        &mut self,
        now: Now,
        id: &str,
        create: bool,
        fx: &mut Effects,
        update: impl FnOnce(&mut HeartbeatGroup<P>, &Context<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let cx = self.snapshot.context(now, P::TYPE, id);
        if let Some(group) = self.groups.get_mut(id).and_then(|g| g.downcast_mut()) {
            let result = update(group, &cx);
            self.append_changes(now, id, fx);
            return result;
        }
        if !create && let Err(e) = self.typed::<P>(id) {
            return Err(Error::new(Code::UNKNOWN_MEMBER_ID, e.message()));
        }
        let mut new = match self.groups.get(id) {
            None if P::TYPE != GroupType::Share && self.is_reserved_by_queue(id) => {
                return Err(P::TYPE.mismatch(id));
            }
            None => HeartbeatGroup::new(id.into(), 0, now),
            Some(old) if !old.group_type().has_offsets() || !P::TYPE.has_offsets() => {
                return Err(P::TYPE.mismatch(id));
            }
            Some(old) if old.summary().members == 0 => {
                HeartbeatGroup::new(id.into(), old.summary().epoch, now)
            }
            Some(old) => P::upgrade(old.downcast().ok_or_else(|| P::TYPE.mismatch(id))?, &cx)?,
        };
        let result = update(&mut new, &cx)?;
        let group = self.get_or_create(id, now);
        group.update_classic(|c| c.fail_pending(Code::REBALANCE_IN_PROGRESS, fx));
        let mut records = group.convert(Box::new(new));
        records.extend(group.membership.take_records());
        self.barrier.append(&id.into(), records, fx);
        Ok(result)
    }

    /// Completes an event. A consumer group that has only classic members left is converted.
    pub(super) fn append_changes(&mut self, now: Now, id: &str, fx: &mut Effects) {
        let Some(group) = self.groups.get_mut(id) else { return };
        let mut records = group.membership.take_records();
        let cx = || self.snapshot.context(now, GroupType::Consumer, id);
        let downgraded = group.downcast::<ConsumerGroup>().and_then(|g| g.downgrade(&cx()));
        if let Some((mut classic, record)) = downgraded {
            classic.loaded(now, &self.config, fx);
            records.extend(group.convert(Box::new(classic)));
            records.push(record);
        }
        self.barrier.append(&group.id, records, fx);
        self.forget_if_blank(id);
    }

    fn serve_classic<T>(
        &mut self,
        now: Now,
        id: &str,
        fx: &mut Effects,
        serve: impl FnOnce(ClassicTarget<'_>, &mut Effects) -> T,
    ) -> T {
        let Some(group) = self.groups.get_mut(id) else { return serve(ClassicTarget::None, fx) };
        let first_reply = fx.replies.len();
        let result = if let Some(classic) = group.downcast_mut::<ClassicGroup>() {
            classic.checked(|classic| serve(ClassicTarget::Classic(classic), fx))
        } else if let Some(consumer) = group.downcast_mut() {
            let cx = self.snapshot.context(now, GroupType::Consumer, id);
            serve(ClassicTarget::Consumer(consumer, cx), fx)
        } else {
            serve(ClassicTarget::None, fx)
        };
        self.append_changes(now, id, fx);
        self.barrier.hold(id, first_reply, fx);
        result
    }

    /// JoinGroup. Responds through `fx`, at once or later. `rng` makes member ids.
    pub fn join(&mut self, now: Now, joining: &JoinContext<'_>, rng: &mut Rng, fx: &mut Effects) {
        let JoinContext { token, request, .. } = *joining;
        let (id, config) = (request.group_id.as_str(), self.config.clone());
        let refuse = |code: Code, fx: &mut Effects| {
            fx.reply(token, Reply::Join(join_error(&request.member_id, code)));
        };
        if id.is_empty() {
            return refuse(Code::INVALID_GROUP_ID, fx);
        }
        if !(config.session_min_ms..=config.session_max_ms).contains(&request.session_timeout_ms) {
            return refuse(Code::INVALID_SESSION_TIMEOUT, fx);
        }
        if self.is_reserved_by_queue(id) {
            return refuse(Code::INCONSISTENT_GROUP_PROTOCOL, fx);
        }
        if !request.member_id.is_empty() && !self.groups.contains_key(id) {
            return refuse(Code::UNKNOWN_MEMBER_ID, fx);
        }
        let group = self.get_or_create(id, now);
        if matches!(group.group_type(), GroupType::Consumer | GroupType::Streams)
            && group.membership.is_unused()
        {
            let records = group.convert(Box::new(ClassicGroup::new(id.into(), now.wall_ms)));
            self.barrier.append(&id.into(), records, fx);
        }
        self.serve_classic(now, id, fx, |target, fx| match target {
            ClassicTarget::Classic(group) => group.join(now, joining, &config, rng, fx),
            ClassicTarget::Consumer(group, cx) => match group.classic_join(&cx, joining, rng) {
                Ok(response) => fx.reply(token, Reply::Join(response)),
                Err(code) => refuse(code, fx),
            },
            ClassicTarget::None => refuse(Code::INCONSISTENT_GROUP_PROTOCOL, fx),
        });
    }

    /// SyncGroup. Responds through `fx`, at once or when the assignment is durable.
    pub fn sync(&mut self, now: Now, token: Token, request: &SyncGroupRequest, fx: &mut Effects) {
        self.serve_classic(now, &request.group_id, fx, |target, fx| {
            let result = match target {
                _ if request.group_id.is_empty() => Err(Code::INVALID_GROUP_ID),
                ClassicTarget::Classic(group) => return group.sync(now, token, request, fx),
                ClassicTarget::Consumer(group, cx) => group.classic_sync(&cx, request),
                ClassicTarget::None => Err(Code::UNKNOWN_MEMBER_ID),
            };
            fx.reply(token, Reply::Sync(result.unwrap_or_else(sync_error)));
        });
    }

    /// The classic Heartbeat: renews the member's session, and reports whether it must rejoin.
    pub fn heartbeat(&mut self, now: Now, request: &HeartbeatRequest, fx: &mut Effects) -> Code {
        self.serve_classic(now, &request.group_id, fx, |target, _| match target {
            _ if request.group_id.is_empty() => Code::INVALID_GROUP_ID,
            ClassicTarget::Classic(group) => group.heartbeat(now, request),
            ClassicTarget::Consumer(group, cx) => {
                group.classic_heartbeat(&cx, request).err().unwrap_or(Code::NONE)
            }
            ClassicTarget::None => Code::UNKNOWN_MEMBER_ID,
        })
    }

    /// LeaveGroup, in the form of version 3 and later (one or several members).
    pub fn leave(&mut self, now: Now, token: Token, request: &LeaveGroupRequest, fx: &mut Effects) {
        let mut response = LeaveGroupResponse::default();
        if request.group_id.is_empty() {
            response.error_code = Code::INVALID_GROUP_ID.get();
            return fx.reply(token, Reply::Leave(response));
        }
        self.serve_classic(now, &request.group_id, fx, |mut target, fx| {
            if let ClassicTarget::Classic(group) = target {
                return group.leave(now, token, request, fx);
            }
            // Only per-member errors, so that a consumer can close after its group was deleted.
            for member in &request.members {
                let result = match &mut target {
                    ClassicTarget::Consumer(group, _) => group.classic_leave(now, member),
                    _ => Err(Code::UNKNOWN_MEMBER_ID),
                };
                response.members.push(MemberResponse {
                    member_id: member.member_id.clone(),
                    group_instance_id: member.group_instance_id.clone(),
                    error_code: result.err().map_or(0, Code::get),
                });
            }
            fx.reply(token, Reply::Leave(response));
        });
    }
}
