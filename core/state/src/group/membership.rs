//! The rules that a group's protocol imposes on its offsets. Offset handling sees members only
//! through this trait, so it is the same for every protocol.

use super::effects::{KeyValue, Now};
use super::offsets::OffsetCommit;
use wellhead_base::Code;

/// The protocol-independent view of a group's members (Kafka's `Group` interface).
pub(super) trait Membership {
    /// Validates the sender of a commit, and renews its session.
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
}
