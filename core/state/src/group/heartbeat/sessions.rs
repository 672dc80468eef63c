//! Joining, leaving, fencing and timeouts.
//!
//! A member is fenced when its session or its revocation times out. One that has missed responses
//! may retry with the last epoch that it sent.

use super::{Context, CurrentAssignment, HeartbeatGroup, Member, MemberState, NEVER, Protocol};
use crate::bugs::{self, Bug};
use crate::group::config::shown;
use crate::group::effects::Now;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Code, Error};

/// The member epoch of a heartbeat that leaves the group.
const LEAVE_EPOCH: i32 = -1;
/// The member epoch of a static member that will return. It keeps its assignment for a session.
const STATIC_LEAVE_EPOCH: i32 = -2;

/// The heartbeat interval of a member that waits for resources or for the assignor.
const WAITING_INTERVAL_MS: i32 = 50;
/// One rebalance predicts another, as in a rolling restart. So for `ALERT_PERIOD_MS` afterwards,
/// all members use this interval and learn of the next one sooner.
const ALERT_INTERVAL_MS: i32 = 100;
const ALERT_PERIOD_MS: i64 = 30_000;
/// Limits an alert group to 200 heartbeats per second.
const ALERT_MS_PER_MEMBER: i32 = 5;

/// The fields that all heartbeat requests have.
#[derive(Debug)]
pub struct Heartbeat<'a, R> {
    pub member_id: &'a str,
    pub member_epoch: i32,
    pub instance_id: Option<&'a str>,
    /// None if unchanged since the last heartbeat.
    pub owned: Option<BTreeSet<R>>,
}

/// Fails with INVALID_REQUEST unless `condition` holds.
pub fn require(condition: bool, message: &str) -> Result<(), Error> {
    if condition { Ok(()) } else { Err(Error::new(Code::INVALID_REQUEST, message)) }
}

impl<R> Heartbeat<'_, R> {
    /// The checks that need no group.
    pub fn validate(&self, group_id: &str) -> Result<(), Error> {
        require(!self.member_id.trim().is_empty(), "MemberId can't be empty.")?;
        require(!group_id.trim().is_empty(), "GroupId can't be empty.")?;
        let has_instance = self.instance_id.map(|id| !id.trim().is_empty());
        require(has_instance != Some(false), "InstanceId can't be empty.")?;
        require(self.member_epoch >= STATIC_LEAVE_EPOCH, "MemberEpoch is invalid.")?;
        let is_static_leave = self.member_epoch == STATIC_LEAVE_EPOCH;
        require(!is_static_leave || has_instance.is_some(), "InstanceId can't be null.")
    }
}

impl<P: Protocol> HeartbeatGroup<P> {
    /// Checks the sender's identity and epoch, or adds it if its epoch is 0. A new member has
    /// default metadata, and bumps the group epoch unless it replaces a static member.
    pub fn admit(
        &mut self,
        cx: &Context<'_>,
        heartbeat: &Heartbeat<'_, P::Resource>,
    ) -> Result<(), Error> {
        let Heartbeat { member_id, member_epoch, instance_id, .. } = *heartbeat;
        if member_epoch != 0 {
            return check_epoch(&self.member(member_id, instance_id)?.current, heartbeat);
        }
        if let Some(instance_id) = instance_id
            && let Some(holder) = self.static_members.get(instance_id)
            && **holder != *member_id
            && self.members[holder].current.epoch != STATIC_LEAVE_EPOCH
            // A classic static member does not leave when it closes.
            && !self.members[holder].is_classic()
        {
            let (instance_id, holder) = (shown(instance_id), shown(holder));
            let message = format!("Instance id {instance_id} is still in use by member {holder}.");
            return Err(Error::new(Code::UNRELEASED_INSTANCE_ID, message));
        }
        self.join(cx, member_id, instance_id)
    }

    /// Adds the member unless it exists. It inherits the assignment of its instance id.
    pub fn join(
        &mut self,
        cx: &Context<'_>,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<(), Error> {
        if let Some(member) = self.members.get(member_id) {
            let is_same = member.info().instance_id == instance_id;
            return require(is_same, "A member can't change its InstanceId.");
        }
        let holder = instance_id.and_then(|id| self.static_members.get(id)).cloned();
        if let Some((old_id, old)) = holder.and_then(|id| self.detach(&id)) {
            self.changes.removed.insert(old_id);
            let current = CurrentAssignment { epoch: 0, previous_epoch: 0, ..old.current };
            self.insert(member_id.into(), Member::new(old.metadata, current, old.target));
            return Ok(());
        }
        if self.members.len() >= cx.config.size_max {
            let (kind, max) = (P::TYPE.name(), cx.config.size_max);
            let message = format!("The group is full: group.{kind}.max.size is {max}.");
            return Err(Error::new(Code::GROUP_MAX_SIZE_REACHED, message));
        }
        let (metadata, current, target) = Default::default();
        self.insert(member_id.into(), Member::new(metadata, current, target));
        self.bump_epoch();
        Ok(())
    }

    /// Serves a heartbeat with a negative epoch.
    pub fn leave(&mut self, now: Now, heartbeat: &Heartbeat<'_, P::Resource>) -> Result<(), Error> {
        let member = self.member(heartbeat.member_id, heartbeat.instance_id)?;
        if heartbeat.member_epoch == LEAVE_EPOCH {
            self.remove(now, heartbeat.member_id);
        } else {
            let current = CurrentAssignment {
                epoch: STATIC_LEAVE_EPOCH,
                revoking: BTreeMap::new(),
                ..member.current.clone()
            };
            self.set_current(heartbeat.member_id, current);
            self.cancel_rebalance_timeout(heartbeat.member_id);
        }
        Ok(())
    }

    /// The member, if it exists and holds `instance_id`.
    pub fn member(&self, member_id: &str, instance_id: Option<&str>) -> Result<&Member<P>, Error> {
        let holder = instance_id.map(|id| self.static_members.get(id));
        if let Some(holder) = holder.flatten().filter(|holder| ***holder != *member_id) {
            let message = format!("The instance id now belongs to member {}.", shown(holder));
            return Err(Error::new(Code::FENCED_INSTANCE_ID, message));
        }
        self.members.get(member_id).filter(|_| holder != Some(None)).ok_or_else(|| {
            let (member_id, group_id) = (shown(member_id), shown(&self.id));
            let message = format!("Member {member_id} is not a member of group {group_id}.");
            Error::new(Code::UNKNOWN_MEMBER_ID, message)
        })
    }

    /// When the member should send its next heartbeat. The configured interval is the maximum.
    pub fn heartbeat_interval_ms(&self, cx: &Context<'_>, member_id: &str) -> i32 {
        let size = self.members.len() as i32;
        let is_waiting = self.members.get(member_id).is_some_and(|m| {
            m.current.state == MemberState::Unreleased || self.epoch > self.target_epoch
        });
        let is_alert = self.target_mono_ms.is_some_and(|at| cx.now.mono_ms - at < ALERT_PERIOD_MS);
        let interval_ms = if is_waiting {
            WAITING_INTERVAL_MS.max(size / 4)
        } else if is_alert && P::EXCLUSIVE {
            ALERT_INTERVAL_MS.max(size.saturating_mul(ALERT_MS_PER_MEMBER))
        } else {
            i32::MAX
        };
        interval_ms.max(cx.config.heartbeat_min_ms).min(cx.config.heartbeat_interval_ms)
    }

    pub fn renew_session(&mut self, cx: &Context<'_>, member_id: &str) {
        if let Some(member) = self.members.get_mut(member_id) {
            let timeout_ms =
                member.info().classic_session_ms.unwrap_or(cx.config.session_timeout_ms);
            member.session_deadline = cx.now.mono_ms + i64::from(timeout_ms);
            self.wake_at = self.wake_at.min(member.session_deadline);
        }
    }

    /// Does not extend a timeout that is already running.
    pub fn start_rebalance_timeout(&mut self, now: Now, member_id: &str) {
        if let Some(member) = self.members.get_mut(member_id) {
            let deadline = now.mono_ms + i64::from(member.info().rebalance_timeout_ms);
            member.rebalance_deadline = member.rebalance_deadline.min(deadline);
            self.wake_at = self.wake_at.min(deadline);
        }
    }

    pub fn cancel_rebalance_timeout(&mut self, member_id: &str) {
        if let Some(member) = self.members.get_mut(member_id) {
            member.rebalance_deadline = NEVER;
        }
    }

    /// Starts all timeouts of a group that was loaded or converted.
    pub fn start_timeouts(&mut self, cx: &Context<'_>) {
        for id in self.members.keys().cloned().collect::<Vec<_>>() {
            self.renew_session(cx, &id);
            if !self.members[&id].current.revoking.is_empty() {
                self.start_rebalance_timeout(cx.now, &id);
            }
        }
    }

    pub(super) fn expire_members(&mut self, now: Now) {
        let deadline = |m: &Member<P>| m.session_deadline.min(m.rebalance_deadline);
        self.remove_if(now, |member| deadline(member) <= now.mono_ms);
        self.wake_at = self.members.values().map(deadline).min().unwrap_or(NEVER);
    }

    pub(super) fn remove_if(&mut self, now: Now, condition: impl Fn(&Member<P>) -> bool) {
        let matching = self.members.iter().filter(|(_, member)| condition(member));
        for id in matching.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.remove(now, &id);
        }
    }
}

/// A member that missed a response retries with its previous epoch. That is safe unless it claims
/// something that it no longer owns.
fn check_epoch<R: Ord>(
    current: &CurrentAssignment<R>,
    heartbeat: &Heartbeat<'_, R>,
) -> Result<(), Error> {
    let (received, expected) = (heartbeat.member_epoch, current.epoch);
    let is_retry = received < expected
        && received == current.previous_epoch
        && heartbeat.owned.iter().flatten().all(|r| current.assignment_epoch(r).is_some())
        && !bugs::on(Bug::LostResponseFences);
    if received == expected || is_retry {
        return Ok(());
    }
    let message = format!(
        "The member's epoch is {received}, but the coordinator expects {expected}. The member must \
         give up its assignment and rejoin."
    );
    Err(Error::new(Code::FENCED_MEMBER_EPOCH, message))
}
