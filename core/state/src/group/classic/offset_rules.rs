//! When a classic group's offsets may be committed, deleted and expired.

use super::{ClassicGroup, GroupState, NEVER};
use crate::group::codec::group_key;
use crate::group::effects::{Effects, KeyValue, Now};
use crate::group::membership::{GroupSummary, GroupType, Membership};
use crate::group::offsets::OffsetCommit;
use wellhead_base::Code;

impl Membership for ClassicGroup {
    fn summary(&self) -> GroupSummary<'_> {
        GroupSummary {
            protocol_type: self.protocol_type(),
            state: self.state.name(),
            epoch: self.generation,
            members: self.members.len(),
        }
    }

    fn group_type(&self) -> GroupType {
        GroupType::Classic
    }

    fn admit_commit(&mut self, now: Now, request: &OffsetCommit<'_>) -> Result<(), Code> {
        if request.generation < 0 && self.state() == GroupState::Empty {
            return Ok(());
        }
        if request.generation >= 0 || !request.member_id.is_empty() || request.instance_id.is_some()
        {
            self.check_member(request.member_id, request.instance_id)?;
            if request.generation != self.generation() {
                return Err(Code::ILLEGAL_GENERATION);
            }
        } else if request.producer_id.is_none() {
            // Only an empty group accepts a commit without a member. TxnOffsetCommit is exempt,
            // because it has no member before version 3.
            return Err(Code::UNKNOWN_MEMBER_ID);
        }
        if request.producer_id.is_some() {
            // It comes from a producer, which does not prove that the consumer is alive.
            return Ok(());
        }
        if self.state() == GroupState::CompletingRebalance {
            return Err(Code::REBALANCE_IN_PROGRESS);
        }
        self.renew_session(now, request.member_id);
        Ok(())
    }

    fn validate_offset_delete(&self) -> Result<(), Code> {
        match self.state {
            GroupState::Dead => Err(Code::GROUP_ID_NOT_FOUND),
            GroupState::Empty => Ok(()),
            _ if self.is_consumer_group() => Ok(()),
            _ => Err(Code::NON_EMPTY_GROUP),
        }
    }

    fn is_subscribed(&self, topic: &str) -> bool {
        match &self.subscribed {
            Some(topics) => topics.contains(topic),
            // Consumers with an undecodable subscription may be reading any topic.
            None => self.is_consumer_group() && self.state != GroupState::Empty,
        }
    }

    fn retention_start_ms(&self, topic: &str, commit_ms: i64) -> Option<i64> {
        match self.state {
            _ if self.protocol_type().is_empty() => Some(commit_ms),
            GroupState::Empty => Some(self.state_since_ms.max(commit_ms)),
            GroupState::Stable if self.is_consumer_group() && !self.is_subscribed(topic) => {
                Some(commit_ms)
            }
            _ => None,
        }
    }

    fn is_unused(&self) -> bool {
        self.state == GroupState::Empty && !self.has_pending_members()
    }

    fn is_persisted(&self) -> bool {
        self.persisted
    }

    fn tombstones(&self) -> Vec<KeyValue> {
        vec![(group_key(&self.id), None)]
    }

    fn next_deadline(&self) -> Option<i64> {
        (self.wake_at != NEVER).then_some(self.wake_at)
    }

    fn on_deadline(&mut self, now: Now, fx: &mut Effects) {
        self.checked(|group| group.on_time(now, fx));
    }

    fn remove_hosts(&mut self, is_dead: &dyn Fn(&str) -> bool, now: Now, fx: &mut Effects) {
        self.checked(|group| group.evict_hosts(is_dead, now, fx));
    }
}
