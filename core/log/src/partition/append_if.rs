//! The conditional append: optimistic concurrency control per key.
//!
//! The log is searched without the state lock first. Only the records appended meanwhile are
//! searched under the lock, which is then kept for the write.

use super::PartitionLog;
use super::key_version::{KeyVersion, StaleVersion};
use super::read::ATTEMPTS;
use super::read_key::KeySnapshot;
use crate::append::{self, AppendInfo, AppendResult, PreparedAppend};
use crate::error::{AppendError, LogError};
use crate::key_index::faults::{self, Bug};
use crate::key_index::{Direction, KeySearch};
use crate::producers::SequenceCheck;
use crate::state::LogState;
use parking_lot::MappedMutexGuard;
use std::ops::ControlFlow;

/// The most that a condition examines while it blocks other appends.
const LOCKED_SEARCH_BYTES_MAX: u64 = 4 << 20;

/// The state that a key must have. Aborted records do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expected {
    Any,
    /// The key has no record at or after this offset. It is stale once the log starts later, so
    /// that a caller who has searched the earlier records elsewhere misses none.
    AbsentFrom(i64),
    /// The same, except that erased records and their markers do not count.
    NewFrom(i64),
    /// The key has no record at or after the version's offset.
    Version(KeyVersion),
    /// Any state. The batch becomes a marker, which erases the key's earlier records.
    Erase,
}

#[derive(Debug, Clone, Copy)]
pub struct AppendCondition<'a> {
    pub key: &'a [u8],
    pub expected: Expected,
    /// Bounds the search. A random read counts as 4 KiB.
    pub max_examined_bytes: u64,
}

/// Only `Appended` writes anything or uses a sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendIfOutcome {
    /// Also for a duplicate, whatever its condition.
    Appended(AppendResult, KeyVersion),
    /// The key has this committed record, which the next read shows.
    Conflict {
        offset: i64,
    },
    /// The key has this record, which may still be truncated or aborted.
    Pending {
        offset: i64,
        in_transaction: bool,
    },
    Stale(StaleVersion),
    /// The search reached [`AppendCondition::max_examined_bytes`].
    Incomplete,
}

/// The outcome of a condition that does not hold, or None.
type Rejection = Option<AppendIfOutcome>;

impl PartitionLog {
    /// Like [`Self::append`] for one batch of a client, if the condition holds at the log end. All
    /// records must have the condition's key. After a rejection, the bytes can be used again.
    pub fn append_if(
        &self,
        batch: &mut [u8],
        info: AppendInfo,
        condition: AppendCondition<'_>,
    ) -> Result<AppendIfOutcome, AppendError> {
        self.folder.writable()?;
        let config = self.config();
        // A retry needs the caller's bytes without the attributes of LogAppendTime or a marker.
        let erases = condition.expected == Expected::Erase;
        let mut copy = (config.log_append_time || erases).then(|| batch.to_vec());
        let batch = copy.as_deref_mut().unwrap_or(batch);
        let mut prepared = append::prepare(batch, &info, &config)?;
        let mut replaced = prepared.replaced.take();
        let bytes = replaced.as_deref_mut().unwrap_or(batch);
        if erases {
            append::mark_erasure(bytes, &mut prepared)?;
        }
        let batch_crc = append::check_single_key(bytes, condition.key)?.crc();
        if let Some(placement) = config.key_placement {
            append::check_placement(bytes, placement, self.partition())?;
        }

        let mut log = match self.lock_if(&prepared, info, condition)? {
            ControlFlow::Continue(log) => log,
            ControlFlow::Break(outcome) => return Ok(outcome),
        };
        let (appended, published) =
            log.append(&self.syncer, &config, info, bytes, &mut prepared)?;
        let offset = appended.last_offset + 1;
        let version = if let Some(published) = published {
            drop(log);
            self.syncer.notify(published);
            KeyVersion { offset, leader_epoch: appended.leader_epoch, batch_crc }
        } else {
            self.version_at(&self.locked_key_snapshot(&log).view, offset)?
        };
        Ok(AppendIfOutcome::Appended(appended, version))
    }

    /// Returns the state lock if the batch is a duplicate or the condition holds.
    fn lock_if(
        &self,
        prepared: &PreparedAppend,
        info: AppendInfo,
        condition: AppendCondition<'_>,
    ) -> Result<ControlFlow<AppendIfOutcome, MappedMutexGuard<'_, LogState>>, AppendError> {
        for _ in 0..ATTEMPTS {
            let searched = self.key_snapshot()?;
            let rejection = self.check_condition(&searched, condition);

            let log = self.log()?;
            self.folder.writable()?;
            log.check_fence(info.leader_epoch)?;
            let headers = prepared.batches.iter().map(|batch| &batch.header);
            let is_duplicate = matches!(
                log.producers().check_sequences(headers)?,
                SequenceCheck::Duplicate { .. }
            );
            if is_duplicate && !faults::on(Bug::ConditionBeforeDuplicate)
                || condition.expected == Expected::Any
            {
                return Ok(ControlFlow::Continue(log));
            }
            if condition.expected == Expected::Erase {
                return Ok(rejection?.map_or(ControlFlow::Continue(log), ControlFlow::Break));
            }
            let (current, searched_end) =
                (self.locked_key_snapshot(&log), searched.view.end.offset);
            if searched.view.has_retired_segment() || current.view.log_start > searched_end {
                continue;
            }
            if let Some(outcome) = rejection? {
                return Ok(ControlFlow::Break(outcome));
            }
            let max_examined_bytes = condition.max_examined_bytes.min(LOCKED_SEARCH_BYTES_MAX);
            let bounded = AppendCondition { max_examined_bytes, ..condition };
            match self.find_conflict(&current, bounded, searched_end)? {
                None => return Ok(ControlFlow::Continue(log)),
                Some(AppendIfOutcome::Incomplete) => {}
                Some(outcome) => return Ok(ControlFlow::Break(outcome)),
            }
        }
        Ok(ControlFlow::Break(AppendIfOutcome::Incomplete))
    }

    fn check_condition(
        &self,
        snapshot: &KeySnapshot,
        condition: AppendCondition<'_>,
    ) -> Result<Rejection, LogError> {
        // A new leader's predecessor may have committed this marker.
        let marker = snapshot.view.pending_erasures.marker_of(condition.key);
        if let Some(offset) = marker.filter(|offset| *offset >= snapshot.view.hw.offset)
            && matches!(condition.expected, Expected::NewFrom(_))
        {
            return Ok(Some(AppendIfOutcome::Pending { offset, in_transaction: false }));
        }

        match condition.expected {
            Expected::Any => Ok(None),
            // The marker would remove only a part of the key's open transaction.
            Expected::Erase => snapshot
                .first_undecided()
                .map_or(Ok(None), |from| self.find_conflict(snapshot, condition, from)),
            Expected::AbsentFrom(offset) | Expected::NewFrom(offset)
                if offset < snapshot.view.log_start =>
            {
                let log_start = snapshot.view.log_start;
                Ok(Some(AppendIfOutcome::Stale(StaleVersion::BelowLogStart { log_start })))
            }
            Expected::AbsentFrom(offset) | Expected::NewFrom(offset) => {
                self.find_conflict(snapshot, condition, offset)
            }
            Expected::Version(KeyVersion { offset: 0, .. })
                if faults::on(Bug::OffsetZeroUnconditional) =>
            {
                Ok(None)
            }
            Expected::Version(version) => {
                // The search comes first, since it brings the newest batches into memory.
                let conflict = self.find_conflict(snapshot, condition, version.offset);
                match (self.staleness(&snapshot.view, version)?, conflict) {
                    (Some(why), _) => Ok(Some(AppendIfOutcome::Stale(why))),
                    (None, Ok(None)) => self.check_not_deleted(snapshot, condition, version),
                    (None, conflict) => conflict,
                }
            }
        }
    }

    /// A tombstone after the version may have expired, unless the key still has an earlier record.
    fn check_not_deleted(
        &self,
        snapshot: &KeySnapshot,
        condition: AppendCondition<'_>,
        version: KeyVersion,
    ) -> Result<Rejection, LogError> {
        if !(version.offset + 1..=snapshot.view.end.offset).contains(&self.cleaner_offset()) {
            return Ok(None);
        }
        Ok(match self.find_conflict(snapshot, condition, 0)? {
            None => Some(AppendIfOutcome::Stale(StaleVersion::Compacted)),
            found => found.filter(|outcome| *outcome == AppendIfOutcome::Incomplete),
        })
    }

    /// Searches from an offset to the log end for the key's first record that is not aborted.
    fn find_conflict(
        &self,
        snapshot: &KeySnapshot,
        AppendCondition { key, expected, max_examined_bytes }: AppendCondition<'_>,
        from: i64,
    ) -> Result<Rejection, LogError> {
        let (view, is_new) = (&snapshot.view, matches!(expected, Expected::NewFrom(_)));
        let from = from.max(view.erasures().marker_of(key).filter(|_| is_new).unwrap_or(0));
        let end = if faults::on(Bug::ConditionStopsAtWatermark) { view.hw } else { view.end };
        let offsets = from.max(view.log_start).min(end.offset)..end.offset;
        let search = KeySearch { key, offsets, direction: Direction::Forward, max_examined_bytes };
        let mut outcome = AppendIfOutcome::Incomplete;
        let remaining = search.run(&self.folder, &self.reader, view, &mut |header, record| {
            let is_erasure =
                header.is_erasure() && record.is_erasure() && record.offset < view.hw.offset;
            let is_erasable = expected == Expected::Erase && !snapshot.is_undecided(header);
            if snapshot.is_aborted(header) || is_new && is_erasure || is_erasable {
                return ControlFlow::Continue(());
            }
            let (offset, in_transaction) = (record.offset, snapshot.is_undecided(header));
            let is_committed = !in_transaction && offset < view.hw.offset;
            outcome = if is_committed || faults::on(Bug::ConflictBeforeCommit) {
                AppendIfOutcome::Conflict { offset }
            } else {
                AppendIfOutcome::Pending { offset, in_transaction }
            };
            ControlFlow::Break(())
        })?;
        Ok((!remaining.is_empty()).then_some(outcome))
    }
}
