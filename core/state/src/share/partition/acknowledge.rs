//! Applies a member's acknowledgements.
//!
//! In a queue, an expired delivery stays open until the next one, so a late acknowledgement or
//! renewal still applies. An acceptance applies whenever the job is unfinished and no other member
//! holds it.

use super::SharePartition;
use crate::bugs::{self, Bug};
use crate::group::Now;
use crate::share::acknowledgement::{AcknowledgeType, Acknowledgement, Acknowledgements};
use crate::share::attempts::{Attempts, Run};
use crate::share::range_map::RangeMap;
use crate::share::state_batch::{Holder, LockScope, StateBatch};
use crate::share::stored::WriteTicket;
use crate::share::unfinished::{Lock, State, Unfinished};
use std::ops::Range;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::share_fetch_response::LostRecords;

/// Kafka's value of the header `__dlq.errors.message`.
const REJECTED: &str = "Offset rejected by client.";

#[derive(Debug)]
pub struct Acknowledged {
    /// The response must wait for this write.
    pub write: WriteTicket,
    /// The offsets whose acknowledgements did not apply.
    pub lost: Vec<LostRecords>,
}

impl SharePartition {
    /// A plain share group applies all acknowledgements or none. A queue applies those that it can,
    /// including late ones, and the others are an error only outside the queue protocol.
    pub fn acknowledge(
        &mut self,
        now: Now,
        holder: &Holder,
        acknowledgements: Acknowledgements,
    ) -> Result<Acknowledged> {
        let Acknowledgements { ranges, reclaim } = acknowledgements;
        ranges.iter().try_for_each(|a| self.validate(&holder.member, a, reclaim))?;
        if reclaim {
            self.return_unlisted(now, &holder.member, &ranges);
        }
        let (mut lost, mut needs_write) = (Vec::new(), reclaim);
        for acknowledgement in &ranges {
            if self.first_unheld(&holder.member, acknowledgement).is_some() {
                self.relock(now, holder, acknowledgement);
                lost.extend(self.lost_records(&holder.member, &acknowledgement.offsets));
                needs_write = true;
            }
            needs_write |=
                acknowledgement.kind != AcknowledgeType::Renew || acknowledgement.flags.isolated;
            self.apply(now, holder, acknowledgement);
        }
        if let (Some(first), LockScope::Session) = (lost.first(), holder.scope) {
            return Err(self.lock_lost(first.first_offset));
        }
        let write = match needs_write {
            _ if bugs::on(Bug::ShareAckBeforeDurable) => self.started,
            true => self.requested,
            false => WriteTicket::default(),
        };
        Ok(Acknowledged { write, lost })
    }

    fn validate(&self, member: &str, ack: &Acknowledgement, reclaim: bool) -> Result<()> {
        let may_renew = self.settings().renew_enabled || reclaim || ack.flags.isolated;
        if ack.kind == AcknowledgeType::Renew && !may_renew {
            let message = "The group's share.renew.acknowledge.enable is false.";
            return Err(Error::new(Code::INVALID_RECORD_STATE, message));
        }
        if self.settings().is_queue {
            return Ok(());
        }
        self.first_unheld(member, ack).map_or(Ok(()), |offset| Err(self.lock_lost(offset)))
    }

    fn first_unheld(&self, member: &str, acknowledgement: &Acknowledgement) -> Option<i64> {
        let Acknowledgement { offsets, kind, .. } = acknowledgement;
        let mut next = offsets.start;
        for (range, record) in self.records.within(offsets.clone()) {
            if range.start != next || !holds_lock(member, record) {
                break;
            }
            next = range.end;
        }
        // Clients also report gaps that the leader has already skipped.
        (next != offsets.end && *kind != AcknowledgeType::Gap).then_some(next)
    }

    fn lock_lost(&self, offset: i64) -> Error {
        let message = format!(
            "This member does not hold the lock of offset {offset}. The lock may have expired \
             (share.record.lock.duration.ms is {}), or the leader may have changed.",
            self.settings().lock_duration_ms
        );
        Error::new(Code::INVALID_RECORD_STATE, message)
    }

    /// Returns the records of fetch responses that the member has not received.
    fn return_unlisted(&mut self, now: Now, member: &str, listed: &[Acknowledgement]) {
        let mut unlisted = RangeMap::<Attempts>::default();
        for (offsets, _, attempts) in self.locks(&|holder| *holder.member == *member) {
            unlisted.set(offsets, attempts);
        }
        listed.iter().for_each(|acknowledgement| unlisted.clear(acknowledgement.offsets.clone()));
        for (offsets, attempts) in unlisted.iter() {
            self.return_unprocessed(now, offsets, *attempts);
        }
    }

    /// Locks the unlocked records to which a late acknowledgement still applies.
    fn relock(&mut self, now: Now, holder: &Holder, acknowledgement: &Acknowledgement) {
        let Acknowledgement { offsets, kind, .. } = acknowledgement;
        let qualifies = |attempts: Attempts| match kind {
            // After a reset or a truncation, an undelivered offset may be a different job.
            AcknowledgeType::Accept => attempts != Attempts::NONE,
            _ => attempts.open.is_some(),
        };
        let mut late: Vec<_> = (self.records.within(offsets.clone()))
            .filter(|(_, record)| record.state == State::Available && qualifies(record.attempts))
            .map(|(range, record)| (range, record.attempts))
            .collect();
        for packed in [&mut self.backlog.backing_off, &mut self.backlog.available] {
            let taken = packed.take(offsets.clone(), &|batch| qualifies(batch.attempts));
            late.extend(taken.into_iter().map(|(range, batch)| (range, batch.attempts)));
        }
        for (range, attempts) in late {
            self.lock(now, range.clone(), holder, attempts);
            self.store_lock(range, holder, attempts);
        }
    }

    fn lost_records(&self, member: &str, offsets: &Range<i64>) -> Vec<LostRecords> {
        let mut finished = RangeMap::<bool>::default();
        finished.set(offsets.clone(), true);
        for (range, record) in self.records.within(offsets.clone()) {
            if holds_lock(member, record) {
                finished.clear(range);
            } else {
                finished.set(range, matches!(record.state, State::Archiving { .. }));
            }
        }
        for packed in self.backlog.parts() {
            packed.within(offsets.clone()).for_each(|range| finished.set(range, false));
        }
        let lost = finished.iter().map(|(range, &finished)| LostRecords {
            first_offset: range.start,
            last_offset: range.end - 1,
            finished,
        });
        lost.collect()
    }

    fn apply(&mut self, now: Now, holder: &Holder, acknowledgement: &Acknowledgement) {
        use AcknowledgeType::{Accept, Gap, Reject, Release, Renew};
        let Acknowledgement { offsets, kind, reason, flags } = acknowledgement;
        let mut offsets = offsets.clone();
        while let Some((range, Unfinished { state, mut attempts })) =
            self.records.next_in(&mut offsets, |record| holds_lock(&holder.member, record))
        {
            match kind {
                Gap | Accept => self.finish(range),
                Release if flags.unprocessed => self.return_unprocessed(now, range, attempts),
                Release if flags.interrupted => self.retry(now, range, attempts, reason.clone()),
                Release => self.retry(now, range, attempts.failed(), reason.clone()),
                Reject => {
                    let reason = reason.clone().unwrap_or_else(|| REJECTED.into());
                    self.archive(range, attempts, reason);
                }
                Renew => {
                    if flags.isolated {
                        attempts.open = Some(Run::Isolated);
                    }
                    self.lock(now, range.clone(), holder, attempts);
                    if flags.isolated
                        || matches!(state, State::Acquired(Lock { awaits_reclaim: true, .. }))
                    {
                        self.store_lock(range, holder, attempts);
                    }
                }
            }
        }
    }

    fn return_unprocessed(&mut self, now: Now, offsets: Range<i64>, attempts: Attempts) {
        let attempts = Attempts { open: None, ..attempts };
        self.records.set(offsets.clone(), Unfinished { state: State::Available, attempts });
        // Without a due time, a new leader would repeat the previous back-off.
        let due_ms = if attempts == Attempts::NONE { 0 } else { now.wall_ms };
        self.store(offsets, StateBatch { attempts, ..StateBatch::due_at(due_ms) });
    }
}

fn holds_lock(member: &str, record: &Unfinished) -> bool {
    let State::Acquired(lock) = &record.state else { return false };
    *lock.holder.member == *member || bugs::on(Bug::ExpiredLockAcknowledged)
}
