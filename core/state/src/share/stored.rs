//! The durable state of a share-partition, as its leader and its coordinator exchange it.

use super::attempts::{Attempts, Run};
use super::packed::PackedRanges;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result, TopicId};

/// One share group's view of one partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharePartitionKey {
    pub group: Arc<str>,
    pub topic: TopicId,
    pub partition: i32,
}

impl SharePartitionKey {
    /// Parses a FindCoordinator key. The group id may contain colons.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.rsplitn(3, ':');
        let (partition, topic) = (parts.next()?.parse().ok()?, TopicId::parse(parts.next()?)?);
        Some(Self { group: parts.next().filter(|g| !g.is_empty())?.into(), topic, partition })
    }
}

/// Kafka's coordinator key, whose hash selects the partition of `__share_group_state`.
impl fmt::Display for SharePartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.topic, self.partition)
    }
}

/// Kafka's `RecordState`, without `Acquired`, which is stored as `Available` with a holder.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum DeliveryState {
    #[default]
    Available = 0,
    Acknowledged = 2,
    /// The record's dead letter may not be durable yet.
    Archiving = 3,
    Archived = 4,
}

/// The member that holds a lock.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Holder {
    pub member: Arc<str>,
    pub scope: LockScope,
}

/// What a lock belongs to, and ends with.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LockScope {
    /// Kafka's rule. The lock is not stored.
    #[default]
    Session,
    /// The queue protocol. The member can reclaim the lock in another session, on any leader.
    Member,
    /// Like `Member`, for a member in the leader's own process.
    Process,
}

/// The stored state of a range of records. The default is that of an undelivered record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct StateBatch {
    pub state: DeliveryState,
    pub attempts: Attempts,
    /// Why the records are `Archiving`.
    pub reason: Option<Arc<str>>,
    pub holder: Option<Holder>,
    /// The end of the wait, or of an absent holder's lock. 0 if there is none.
    pub due_ms: i64,
}

pub(super) type StateRange = (Range<i64>, StateBatch);

/// A [`StateBatch`] as both of its encodings have it.
#[derive(Debug)]
pub(super) struct BatchFields<'a> {
    pub state: i8,
    /// The open [`Run`] in the two lowest bits, [`SUSPECT`] and [`IN_PROCESS`].
    pub flags: i8,
    pub failures: i16,
    pub interruptions: i16,
    pub reason: Option<&'a str>,
    pub member: Option<&'a str>,
    pub due_ms: i64,
}

const SUSPECT: i8 = 4;
const IN_PROCESS: i8 = 8;

impl StateBatch {
    /// One value for all finished records, so that they form few ranges behind a waiting one.
    pub fn finished() -> Self {
        let attempts = Attempts { failures: 1, ..Attempts::NONE };
        Self { state: DeliveryState::Acknowledged, attempts, reason: None, holder: None, due_ms: 0 }
    }

    pub fn due_at(due_ms: i64) -> Self {
        Self { due_ms, ..Self::default() }
    }

    pub fn is_finished(&self) -> bool {
        matches!(self.state, DeliveryState::Acknowledged | DeliveryState::Archived)
    }

    /// A record never returns from being archived or finished.
    pub fn is_in_later_stage(&self, other: &Self) -> bool {
        self.stage() > other.stage()
    }

    /// Orders the values of updates that have no sequence number.
    pub fn is_more_advanced(&self, other: &Self) -> bool {
        (self.stage(), self.attempts.failures) > (other.stage(), other.attempts.failures)
    }

    fn stage(&self) -> (bool, bool) {
        (self.is_finished(), self.state == DeliveryState::Archiving)
    }

    pub fn fields(&self) -> BatchFields<'_> {
        let Attempts { failures, interruptions, suspect, open } = self.attempts;
        let in_process = self.holder.as_ref().is_some_and(|h| h.scope == LockScope::Process);
        let run = open.map_or(0, |run| run as i8);
        BatchFields {
            state: self.state as i8,
            flags: run + SUSPECT * i8::from(suspect) + IN_PROCESS * i8::from(in_process),
            failures,
            interruptions,
            reason: self.reason.as_deref(),
            member: self.holder.as_ref().map(|holder| &*holder.member),
            due_ms: self.due_ms,
        }
    }

    pub fn from_fields(fields: &BatchFields<'_>) -> Result<Self> {
        use DeliveryState::{Acknowledged, Archived, Archiving, Available};
        let BatchFields { state, flags, failures, interruptions, reason, member, due_ms } = *fields;
        let known =
            [Available, Acknowledged, Archiving, Archived].into_iter().find(|s| *s as i8 == state);
        let Some(state) = known.filter(|_| failures >= 0 && interruptions >= 0) else {
            let message = format!("invalid state batch: state {state}, count {failures}");
            return Err(Error::new(Code::INVALID_REQUEST, message));
        };
        let open =
            [Run::Shared, Run::Pending, Run::Isolated].into_iter().find(|r| *r as i8 == flags & 3);
        let scope = if flags & IN_PROCESS == 0 { LockScope::Member } else { LockScope::Process };
        Ok(Self {
            state,
            attempts: Attempts { failures, interruptions, suspect: flags & SUSPECT != 0, open },
            reason: reason.map(Into::into),
            holder: member.map(|member| Holder { member: member.into(), scope }),
            due_ms,
        })
    }
}

/// Counts the records that ended without being accepted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    pub dead_lettered: i64,
    /// Rejected or over the delivery limit, in a group without a dead-letter topic.
    pub discarded: i64,
    /// Deleted by retention or DeleteRecords.
    pub lost: i64,
}

/// A whole state, or an update with only the changed batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareState {
    /// Increases when the offsets are reset.
    pub state_epoch: i32,
    /// -1 if no leader has loaded the state since then.
    pub leader_epoch: i32,
    /// All earlier records are finished. -1 until `share.auto.offset.reset` has been applied.
    pub start_offset: i64,
    /// The finished records after the start offset.
    pub complete_count: i32,
    pub totals: Totals,
    /// Orders the updates that have batches. 0 if the writer does not number them.
    pub sequence: i64,
    /// A leader has read the delay headers up to here.
    pub scanned_offset: i64,
    /// The topic's partitions when the group began to read it; 0 if unknown.
    pub partition_count: i32,
    /// Offsets between the batches have not been delivered (KAFKA-18494).
    pub batches: PackedRanges,
}

impl ShareState {
    /// The offset after the last one that a whole state refers to.
    pub fn end_offset(&self) -> i64 {
        self.batches.end().unwrap_or(self.start_offset)
    }
}

impl Default for ShareState {
    fn default() -> Self {
        Self {
            state_epoch: 0,
            leader_epoch: -1,
            start_offset: -1,
            complete_count: -1,
            totals: Totals::default(),
            sequence: 0,
            scanned_offset: 0,
            partition_count: 0,
            batches: PackedRanges::default(),
        }
    }
}
