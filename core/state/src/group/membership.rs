//! What all group protocols have in common. Offsets, timers and listings see members only through
//! [`Membership`].

use super::config::shown;
use super::effects::{Effects, KeyValue, Now};
use super::offsets::OffsetCommit;
use std::any::Any;
use std::fmt::Debug;
use wellhead_base::{Code, Error};

/// A group's protocol. All types share one namespace of group ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupType {
    Classic,
    Consumer,
    Share,
    Streams,
}

impl GroupType {
    /// As in ListGroups.
    pub fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }

    /// Whether the group's progress is its committed offsets. An empty group can change between
    /// such types.
    pub(super) fn has_offsets(self) -> bool {
        self != Self::Share
    }

    /// The error for a group of another type.
    pub(super) fn mismatch(self, group_id: &str) -> Error {
        let message = format!("Group {} is not a {} group.", shown(group_id), self.name());
        Error::new(Code::GROUP_ID_NOT_FOUND, message)
    }
}

/// A group's membership, for listings and metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupSummary<'a> {
    /// Empty for a group that only commits offsets.
    pub protocol_type: &'a str,
    pub state: &'static str,
    /// The group epoch, or a classic group's generation.
    pub epoch: i32,
    pub members: usize,
}

/// The protocol-independent view of a group's members (Kafka's `Group` interface).
pub(super) trait Membership: Any + Debug + Send {
    fn summary(&self) -> GroupSummary<'_>;

    fn group_type(&self) -> GroupType;

    /// Validates the member that an OffsetFetch names.
    fn validate_offset_fetch(&self, _member_id: Option<&str>, _epoch: i32) -> Result<(), Code> {
        Ok(())
    }

    /// Validates the sender of a commit. A classic group also renews its session.
    fn admit_commit(&mut self, now: Now, request: &OffsetCommit<'_>) -> Result<(), Code>;

    /// Fails if the group's state does not allow OffsetDelete.
    fn validate_offset_delete(&self) -> Result<(), Code>;

    /// Whether a member may be consuming the topic.
    fn is_subscribed(&self, topic: &str) -> bool;

    /// The time from which an offset's retention counts, or None while it cannot expire (KIP-211).
    fn retention_start_ms(&self, topic: &str, commit_ms: i64) -> Option<i64>;

    /// Whether the group has no members and none is joining.
    fn is_unused(&self) -> bool;

    /// Whether a membership record is in the log or being appended.
    fn is_persisted(&self) -> bool;

    /// The records that delete the membership from the log.
    fn tombstones(&self) -> Vec<KeyValue>;

    /// The records of the changes since the last call. A classic group appends its own.
    fn take_records(&mut self) -> Vec<KeyValue> {
        Vec::new()
    }

    /// In monotonic milliseconds. May be early, never late.
    fn next_deadline(&self) -> Option<i64>;

    fn on_deadline(&mut self, now: Now, fx: &mut Effects);

    /// Removes the members that connected from a dead host.
    fn remove_hosts(&mut self, is_dead: &dyn Fn(&str) -> bool, now: Now, fx: &mut Effects);
}
