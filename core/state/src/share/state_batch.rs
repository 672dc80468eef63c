//! The durable state of a range of a share-partition's records.

use super::attempts::{Attempts, Run};
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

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
