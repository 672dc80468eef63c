//! The group coordinator's settings and limits.

/// A group's authorized operations without ACLs: read, delete, describe, and describe and alter
/// configs.
pub const GROUP_OPERATIONS: i32 = 1 << 3 | 1 << 6 | 1 << 8 | 1 << 10 | 1 << 11;

/// The maximum length of a client-supplied id within a message or member id.
pub(super) const ID_SHOWN_LEN_MAX: usize = 1_000;

/// Shortens an id for an error message.
pub(super) fn shown(id: &str) -> &str {
    crate::clip(id, ID_SHOWN_LEN_MAX)
}

/// The broker's settings for groups.
#[derive(Debug, Clone)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`
    pub session_min_ms: i32,
    /// `group.max.session.timeout.ms`
    pub session_max_ms: i32,
    /// `group.max.size`
    pub size_max: usize,
    /// `group.initial.rebalance.delay.ms`
    pub initial_delay_ms: i32,
    /// `wellhead.group.gather.ms`: without an initial delay, how long a new group waits after each
    /// join if other clients appear to be starting.
    pub gather_ms: i32,
    /// A new member's first join is given up after this (Kafka's fixed five minutes).
    pub new_member_join_ms: i32,
    /// `offset.metadata.max.bytes`
    pub metadata_bytes_max: usize,
    /// `offsets.retention.minutes`, in milliseconds.
    pub retention_ms: i64,
}
impl Default for GroupConfig {
    fn default() -> Self {
        Self {
            session_min_ms: 6_000,
            session_max_ms: 1_800_000,
            size_max: i32::MAX as usize,
            initial_delay_ms: 0,
            gather_ms: 0,
            new_member_join_ms: 300_000,
            metadata_bytes_max: wellhead_base::limits::OFFSET_METADATA_BYTES_MAX,
            retention_ms: 7 * 86_400_000,
        }
    }
}

impl GroupConfig {
    /// The delay of a first rebalance.
    pub(super) fn join_delay(&self, others_starting: bool, rebalance_ms: i64) -> JoinDelay {
        if self.initial_delay_ms > 0 {
            return JoinDelay {
                step_ms: self.initial_delay_ms,
                max_ms: rebalance_ms.min(i64::from(i32::MAX)) as i32,
            };
        }
        let step_ms = if others_starting { self.gather_ms } else { 0 };
        JoinDelay { step_ms, max_ms: step_ms.saturating_mul(JOIN_DELAY_STEPS_MAX) }
    }
}

/// A first rebalance waits `step_ms` after each join, up to `max_ms` in total.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct JoinDelay {
    pub(super) step_ms: i32,
    pub(super) max_ms: i32,
}

/// The maximum total delay, in multiples of `gather_ms`.
const JOIN_DELAY_STEPS_MAX: i32 = 4;
