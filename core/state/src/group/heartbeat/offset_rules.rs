//! The manager's view of a heartbeat group: when its offsets may be committed, fetched, deleted and
//! expired.
//!
//! TxnOffsetCommit, and OffsetCommit before version 10, name the topic. While a KIP-848 member
//! holds a deleted topic, its commits for partitions that it does not own get
//! UNKNOWN_TOPIC_OR_PARTITION. In a classic or streams group only the client can know which topic
//! it has read.

use super::{HeartbeatGroup, Member, NEVER, Protocol};
use crate::bugs::{self, Bug};
use crate::group::effects::{Effects, KeyValue, Now};
use crate::group::membership::{GroupSummary, GroupType, Membership};
use crate::group::offsets::{NewOffset, OffsetCommit};
use wellhead_base::Code;

/// The first version of OffsetCommit with a member epoch.
const MEMBER_EPOCH_FROM: i16 = 9;

impl<P: Protocol> Membership for HeartbeatGroup<P> {
    fn summary(&self) -> GroupSummary<'_> {
        GroupSummary {
            protocol_type: P::TYPE.name(),
            state: self.state(),
            epoch: self.epoch,
            members: self.members.len(),
        }
    }

    fn group_type(&self) -> GroupType {
        P::TYPE
    }

    /// A commit can race with a heartbeat that raises the member's epoch. An older epoch is valid
    /// for the partitions that the member has owned since then (KIP-1251).
    fn admit_commit(&mut self, _: Now, request: &OffsetCommit<'_>) -> Result<(), Code> {
        self.validate_offset_delete()?;
        let (epoch, is_transactional) = (request.generation, request.producer_id.is_some());
        let is_anonymous = request.member_id.is_empty() && request.instance_id.is_none();
        if epoch < 0 && (self.members.is_empty() || is_transactional && is_anonymous) {
            return Ok(());
        }
        let member = self.members.get(request.member_id).ok_or(Code::UNKNOWN_MEMBER_ID)?;
        if !is_transactional && !member.is_classic() && request.version < MEMBER_EPOCH_FROM {
            return Err(Code::UNSUPPORTED_VERSION);
        }
        let was_owner = |offset: &NewOffset| {
            let resource = self.protocol.resource_of(offset);
            let since = resource.and_then(|r| member.current.assignment_epoch(&r));
            since.is_some_and(|since| since <= epoch) || bugs::on(Bug::FormerOwnerCommits)
        };
        let expected = member.current.epoch;
        if epoch == expected || epoch < expected && request.offsets.iter().all(was_owner) {
            Ok(())
        } else if is_transactional {
            Err(Code::ILLEGAL_GENERATION)
        } else {
            Err(stale_epoch(member))
        }
    }

    fn validate_offset_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), Code> {
        let member_id = member_id.unwrap_or_default();
        if member_id.is_empty() && epoch < 0 {
            return Ok(());
        }
        let member = self.members.get(member_id).ok_or(Code::UNKNOWN_MEMBER_ID)?;
        if epoch == member.current.epoch { Ok(()) } else { Err(stale_epoch(member)) }
    }

    fn validate_offset_delete(&self) -> Result<(), Code> {
        if P::TYPE.has_offsets() { Ok(()) } else { Err(Code::GROUP_ID_NOT_FOUND) }
    }

    fn is_subscribed(&self, topic: &str) -> bool {
        !self.members.is_empty() && P::is_subscribed(self, topic)
    }

    /// Retention restarts when the group becomes empty, so that restarting all members does not
    /// expire the offsets of idle partitions.
    fn retention_start_ms(&self, topic: &str, commit_ms: i64) -> Option<i64> {
        if self.members.is_empty() {
            return Some(commit_ms.max(self.target_wall_ms));
        }
        (!P::is_subscribed(self, topic)).then_some(commit_ms)
    }

    fn is_unused(&self) -> bool {
        self.members.is_empty() && self.protocol.may_expire()
    }

    fn is_persisted(&self) -> bool {
        true
    }

    fn take_records(&mut self) -> Vec<KeyValue> {
        self.changed_records()
    }

    fn tombstones(&self) -> Vec<KeyValue> {
        self.keys().map(|key| (key, None)).collect()
    }

    fn next_deadline(&self) -> Option<i64> {
        (self.wake_at != NEVER).then_some(self.wake_at)
    }

    fn on_deadline(&mut self, now: Now, _: &mut Effects) {
        self.expire_members(now);
    }

    fn remove_hosts(&mut self, is_dead: &dyn Fn(&str) -> bool, now: Now, _: &mut Effects) {
        self.remove_if(now, |member| is_dead(member.info().client_host));
    }
}

fn stale_epoch<P: Protocol>(member: &Member<P>) -> Code {
    if member.is_classic() { Code::ILLEGAL_GENERATION } else { Code::STALE_MEMBER_EPOCH }
}
