//! The commit protocol of a sink. It has no clock or I/O of its own, so it can be simulated.
//!
//! The target's compare-and-set alone keeps the output exact, however many instances run. Epochs
//! only decide which instance continues: the last one that claimed the target.

mod alignment;
mod repair;
mod replay;
mod restore;
mod tombstones;
mod truncation;

use self::alignment::Alignment;
use self::restore::Restore;
use self::tombstones::SyncPoint;
use crate::bugs::{self, Bug};
use crate::change_filter::ChangeFilter;
use crate::dead_letters::DeadLetters;
use crate::history::History;
use crate::placement::Placement;
use crate::policy::{BACKOFF_MAX_MS, BACKOFF_MIN_MS, Policy, WriteMode};
use crate::rows::Rows;
use crate::source::{Input, Source};
use crate::target::{Appended, Checkpoint, Target, conflict};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Code, Error, Result};

/// The longest wait for records, and so for a request to stop.
const POLL_TIMEOUT_MS: i64 = 200;
const POLL_RECORDS_MAX: usize = 4096;
/// A scan of the topic gives up on an offline partition after this many polls without input.
const EMPTY_POLLS_MAX: u32 = 50;
/// How often a sink that is behind fetches the end offsets.
const LAG_INTERVAL_MS: i64 = 2_000;
/// How often a sink looks for new partitions between commits.
const TOPIC_CHECK_INTERVAL_MS: i64 = 5_000;
/// How often an idle sink checks that the target is reachable and has its checkpoint.
const TARGET_CHECK_INTERVAL_MS: i64 = 30_000;
/// The commit interval after an error. A sink that finds no input for this long has recovered.
const RECOVERY_INTERVAL_MS: i64 = 1_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum State {
    #[default]
    Starting,
    Running,
    /// The sink is retrying after this error.
    Waiting(Error),
    /// The sink has ended, usually because another instance fenced it.
    Failed(Error),
}

/// A sink's state. Its counts are committed with its offsets, and survive a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub state: State,
    pub written: u64,
    /// Records that were unreadable, rejected by the target, or deleted before they were read.
    pub dropped: u64,
    /// The last cause of dropped records, or the last recreation or truncation of the topic.
    pub warning: Option<String>,
    /// The dropped records that a replay would try again.
    pub dead_letters: u64,
    /// The offsets and deferred rows that remain to be written. None until the target was read,
    /// and while the sink waits at a truncation, since other records have its offsets then.
    pub lag: Option<u64>,
    /// The next offset to write, by partition. Empty until the target was read.
    pub offsets: BTreeMap<i32, i64>,
    /// Signs that the declaration does not fit the records, and transactions that were awaited or
    /// split.
    pub input_warnings: Vec<String>,
}

pub struct Task {
    source: Box<dyn Source>,
    target: Box<dyn Target>,
    policy: Policy,
    writer: u64,
    state: State,
    backoff_ms: i64,
    /// The end of a wait that the target has asked for, if it is longer than the backoff.
    retry_at_ms: Option<i64>,
    /// The last checkpoint that this instance is known to have committed.
    committed: Option<Checkpoint>,
    session: Option<Session>,
    /// The partitions whose history has not been compared with the log since the last seek.
    unvalidated: BTreeSet<i32>,
    /// The partitions at whose truncation a strict sink waits.
    diverged: BTreeSet<i32>,
    /// Halved while a rejected row is searched for.
    poll_records: usize,
    /// The record that the source returns next, during a replay.
    replay_position: Option<(i32, i64)>,
    end_offsets: Vec<i64>,
    lag_due_ms: i64,
    filter: Option<ChangeFilter>,
    /// None once the filter is ready.
    restore: Option<Restore>,
    alignment: Alignment,
    /// The next one that the sink will pass.
    sync_point: Option<SyncPoint>,
}

/// The uncommitted progress, which any error discards.
struct Session {
    next: Checkpoint,
    started_ms: i64,
    /// None while there is nothing to commit.
    commit_at_ms: Option<i64>,
    topic_checked_ms: i64,
    target_checked_ms: i64,
}

impl Task {
    pub fn new(
        source: Box<dyn Source>,
        target: Box<dyn Target>,
        policy: Policy,
        writer: u64,
    ) -> Task {
        let (state, committed, session, unvalidated) = Default::default();
        Task {
            poll_records: poll_records_max(&policy),
            source,
            target,
            policy,
            writer,
            state,
            backoff_ms: 0,
            retry_at_ms: None,
            committed,
            session,
            unvalidated,
            diverged: BTreeSet::new(),
            replay_position: None,
            end_offsets: Vec::new(),
            lag_due_ms: 0,
            filter: None,
            restore: None,
            alignment: Alignment::default(),
            sync_point: None,
        }
    }

    pub fn with_filter(self, filter: Option<ChangeFilter>) -> Task {
        Task { restore: filter.is_some().then(Restore::default), filter, ..self }
    }

    pub fn status(&self) -> Status {
        let committed = self.committed.as_ref();
        Status {
            state: self.state.clone(),
            written: committed.map_or(0, |c| c.written),
            dropped: committed.map_or(0, |c| c.dropped),
            warning: committed.and_then(|c| c.deferral_cause.clone().or(c.warning.clone())),
            dead_letters: committed.map_or(0, |c| c.dead_letters.count() + c.rejected),
            lag: (committed.filter(|_| self.diverged.is_empty()))
                .map(|c| self.unwritten_offsets(c) + c.deferred),
            offsets: committed.map_or_default(|c| c.offsets.clone()),
            input_warnings: (self.alignment.warnings(&self.policy.topic))
                .chain(self.source.warnings())
                .collect(),
        }
    }

    fn unwritten_offsets(&self, committed: &Checkpoint) -> u64 {
        let lag = |(partition, offset): (&i32, &i64)| {
            let read = self.session.as_ref().and_then(|s| s.next.offsets.get(partition));
            let end = self.end_offsets.get(*partition as usize).max(read).unwrap_or(offset);
            (end - offset).max(0) as u64
        };
        committed.offsets.iter().map(lag).sum()
    }

    /// A sink that has caught up sends no request. After an error, the previous offsets stay.
    fn update_end_offsets(&mut self, now_ms: i64) {
        let Some(committed) = self.committed.as_ref().filter(|_| now_ms >= self.lag_due_ms) else {
            return;
        };
        let ends = self.end_offsets.iter();
        if self.session.is_none()
            || self.unwritten_offsets(committed) > 0
            || ends.ne(committed.offsets.values())
        {
            self.lag_due_ms = now_ms + LAG_INTERVAL_MS;
            let wall_ms = self.source.wall_ms();
            if let Ok(ends) = self.source.end_offsets(committed.offsets.len() as i32) {
                // A sink that is behind would never pass a point that kept moving.
                let is_caught_up = committed.offsets.values().zip(&ends).all(|(o, end)| o >= end);
                self.sync_point.take_if(|p| is_caught_up || p.end_offsets.len() != ends.len());
                self.sync_point.get_or_insert(SyncPoint { wall_ms, end_offsets: ends.clone() });
                self.end_offsets = ends;
            }
        }
    }

    pub fn stop(mut self) {
        if let Some(mut session) = self.session.take() {
            self.commit_sent(&mut session.next);
        }
    }

    /// Recovers, or polls once and commits if that is due. Returns the milliseconds to wait before
    /// the next step, or None if the sink has ended.
    pub fn step(&mut self, now_ms: i64) -> Option<i64> {
        if let Some(retry_at_ms) = self.retry_at_ms.filter(|at| now_ms < *at) {
            self.update_end_offsets(now_ms);
            return Some((retry_at_ms - now_ms).min(BACKOFF_MAX_MS));
        }
        let result = match self.session.take() {
            Some(session) => self.advance(session, now_ms),
            None => self.recover(now_ms),
        };
        // Without a session, the next step recovers and rewinds.
        let needs_refill = self.committed.as_ref().is_some_and(|c| c.needs_refill);
        let result = result.map(|session| self.session = (!needs_refill).then_some(session));
        self.update_end_offsets(now_ms);
        match result {
            Ok(()) => Some(0),
            Err(error) if error.code == Code::FENCED => {
                self.state = State::Failed(error);
                None
            }
            Err(error) => {
                self.source.disconnect();
                self.state = State::Waiting(error);
                self.backoff_ms = (self.backoff_ms * 2).clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS);
                let wait_ms = self.target.take_retry_delay_ms().unwrap_or(self.backoff_ms);
                // The lag stays current during a long wait.
                self.retry_at_ms =
                    (wait_ms > BACKOFF_MAX_MS).then(|| now_ms.saturating_add(wait_ms));
                Some(wait_ms.min(BACKOFF_MAX_MS))
            }
        }
    }

    /// Loads the checkpoint, claims the target if necessary, and seeks to the stored offsets.
    fn recover(&mut self, now_ms: i64) -> Result<Session> {
        self.alignment.is_needed = false;
        self.alignment.restart();
        // The topic comes first, so that a sink which may not read it leaves the target alone.
        self.source.describe()?;
        let stored = self.target.load()?;
        let mut next = match &stored {
            Some(stored) => self.resume(stored)?,
            None => self.first_checkpoint()?,
        };
        self.follow_source_version(stored.as_ref(), &mut next)?;
        self.mark_added_columns(&mut next)?;
        self.apply_statements(&mut next);
        if next.needs_refill {
            self.rewind(&mut next)?;
        }
        if stored.as_ref() == Some(&next) {
            self.committed = stored;
        } else {
            self.commit(&mut next)?;
        }
        self.seek(&next)?;
        self.check_topic(&mut next)?;
        if self.state == State::Starting {
            self.state = State::Running;
        }
        Ok(Session {
            next,
            started_ms: now_ms,
            commit_at_ms: None,
            topic_checked_ms: now_ms,
            target_checked_ms: now_ms,
        })
    }

    /// Starts at the log start offsets by default: what retention deleted earlier is not a loss.
    fn first_checkpoint(&mut self) -> Result<Checkpoint> {
        let (topic, mut offsets) = (self.source.describe()?, BTreeMap::new());
        for partition in 0..topic.partitions {
            let log = self.source.bounds(partition)?;
            let start = self.policy.start_offset(&topic.id, partition).unwrap_or(log.start);
            offsets.extend((start <= log.end).then_some((partition, start)));
        }
        let requested = self.policy.start.iter().flat_map(|start| start.offsets.keys());
        for &partition in requested.filter(|partition| !offsets.contains_key(partition)) {
            if let Some(offset) = self.policy.start_offset(&topic.id, partition) {
                return Err(Error::invalid_arg(format!(
                    "{} [{partition}] has no offset {offset}: change the option from",
                    self.policy.topic
                )));
            }
        }
        Ok(Checkpoint {
            offsets,
            replay_token: self.policy.replay_token,
            writer: self.writer,
            topic: self.policy.topic.clone(),
            topic_id: topic.id,
            ..Checkpoint::default()
        })
    }

    fn resume(&mut self, stored: &Checkpoint) -> Result<Checkpoint> {
        if stored.topic != self.policy.topic {
            return Err(Error::invalid_arg(format!(
                "the target holds the output of topic {}: choose another path",
                stored.topic
            )));
        }

        let mut next = stored.clone();
        if stored.writer != self.writer {
            // A lower epoch means that the target was restored from a backup.
            let superseded = self.committed.as_ref().is_some_and(|own| stored.epoch >= own.epoch);
            if superseded && !bugs::on(Bug::ZombieReclaims) {
                return Err(Error::new(
                    Code::FENCED,
                    "another sink, or a newer instance of this one, has taken over the target",
                ));
            }
            (next.epoch, next.writer) = (stored.epoch + 1, self.writer);
        } else if bugs::on(Bug::ErrorMeansNotApplied)
            && let Some(own) = &self.committed
        {
            next.offsets.clone_from(&own.offsets);
        }

        // Described after the load: an earlier description could be older than the checkpoint.
        let topic = self.source.describe()?;
        if stored.former_topic_id.as_ref() == Some(&topic.id) {
            let message = format!(
                "the target has rows of a newer topic {}: if the cluster was restored from a \
                 backup, choose another path or table",
                self.policy.topic
            );
            return Err(Error::new(Code::UNKNOWN_TOPIC_ID, message));
        }

        if stored.topic_id != topic.id {
            next.former_topic_id = Some(std::mem::replace(&mut next.topic_id, topic.id));
            self.diverged.clear();
            next.may_lose.clear();
            next.offsets.clear();
            next.histories.clear();
            next.histories_ahead.clear();
            next.pending_repair = None;
            next.renamed_at.clear();
            next.refill_ends.clear();
            (next.added_columns, next.synced_ms, self.sync_point) = (None, None, None);
            (next.dead_letters, next.placement) = (DeadLetters::default(), Placement::default());
            next.warning = Some(format!(
                "topic {} was recreated: the sink reads it from the beginning, and the earlier \
                 rows stay in the target. To start without them, use a new table or path",
                self.policy.topic
            ));
        }
        Ok(next)
    }

    fn advance(&mut self, mut session: Session, now_ms: i64) -> Result<Session> {
        let until_commit_ms = session.commit_at_ms.map_or(i64::MAX, |at| at - now_ms);
        let timeout_ms = self.alignment.poll_timeout_ms(now_ms).unwrap_or(until_commit_ms);
        self.poll(&mut session.next, timeout_ms.clamp(0, POLL_TIMEOUT_MS))
            .inspect_err(|_| self.commit_sent(&mut session.next))?;
        if now_ms - session.topic_checked_ms >= TOPIC_CHECK_INTERVAL_MS {
            self.check_topic(&mut session.next)?;
            session.topic_checked_ms = now_ms;
        }
        let is_retry_due =
            session.next.deferred > 0 && now_ms - session.target_checked_ms >= RECOVERY_INTERVAL_MS;
        if self.committed.as_ref() == Some(&session.next) && !is_retry_due {
            if now_ms - session.target_checked_ms >= TARGET_CHECK_INTERVAL_MS {
                if self.target.load()? != self.committed {
                    return Err(conflict());
                }
                session.target_checked_ms = now_ms;
            }
            if now_ms - session.started_ms >= RECOVERY_INTERVAL_MS {
                self.report_progress();
            }
            return Ok(session);
        }
        let interval_ms = match self.state {
            State::Running => self.policy.commit_interval_ms,
            _ => self.policy.commit_interval_ms.min(RECOVERY_INTERVAL_MS),
        };
        let commit_at_ms = session.commit_at_ms.get_or_insert(now_ms + interval_ms);
        if self.target.buffered_bytes() >= self.policy.commit_bytes {
            *commit_at_ms = now_ms;
        }
        if now_ms < *commit_at_ms || !self.align(&session.next, now_ms)? {
            return Ok(session);
        }
        // The same id before and after reading proves that the rows are of that topic.
        if !bugs::on(Bug::TopicIdUnchecked) {
            self.check_topic(&mut session.next)?;
        }
        // A new partition needs a new boundary.
        if self.align(&session.next, now_ms)? {
            self.commit(&mut session.next)?;
            (session.commit_at_ms, session.target_checked_ms) = (None, now_ms);
            self.report_progress();
        }
        Ok(session)
    }

    /// Neither silence nor the progress of other partitions ends the wait at a truncation.
    fn report_progress(&mut self) {
        if self.diverged.is_empty() {
            (self.state, self.backoff_ms) = (State::Running, 0);
        }
    }

    /// Commits the offsets of the rows that were sent. If that fails, they are sent again.
    fn commit_sent(&mut self, next: &mut Checkpoint) {
        if matches!(self.policy.mode, WriteMode::Send { .. })
            && self.committed.as_ref() != Some(next)
            && self.check_topic(next).and_then(|()| self.commit(next)).is_ok()
        {
            self.backoff_ms = 0;
        }
    }

    fn seek(&mut self, next: &Checkpoint) -> Result<()> {
        let mut offsets = next.offsets.clone();
        offsets.extend(next.histories.iter().filter_map(|(p, h)| Some((*p, h.last?.0))));
        self.unvalidated = offsets.keys().copied().collect();
        self.replay_position = None;
        self.alignment.restart();
        self.restore = self.restore.take().map(|_| Restore::default());
        self.source.seek(&offsets)
    }

    fn poll(&mut self, next: &mut Checkpoint, timeout_ms: i64) -> Result<()> {
        if let Some((restore, filter)) = self.restore.as_mut().zip(self.filter.as_mut()) {
            if restore.step(&mut *self.source, filter, next) {
                self.restore = None;
                self.seek(next)?;
            }
            return Ok(());
        } else if let Some(record) = next.dead_letters.next_to_replay() {
            return self.replay(next, record, timeout_ms);
        }
        let mut halted = BTreeSet::new();
        for input in self.source.poll(self.poll_records, timeout_ms)? {
            if halted.contains(&input.partition()) {
                continue;
            }
            if let (Input::Rows(rows), Some(filter)) = (&input, &self.filter)
                && filter.needs_commit(rows)
            {
                if self.source.describe()?.id != next.topic_id {
                    return Err(self.topic_changed());
                }
                self.commit(next)?;
            }
            self.check_tombstones(next, &input)?;
            // `commit_sent` must not see a part of an input that failed.
            let sends = matches!(self.policy.mode, WriteMode::Send { .. });
            let before = (sends && !bugs::on(Bug::UnsentRowsCommitted)).then(|| next.clone());
            let accepted = self.accept(next, &input);
            if let (Err(_), Some(before)) = (&accepted, before) {
                *next = before;
            }
            if accepted? {
                self.diverged.remove(&input.partition());
                next.may_lose.remove(&input.partition());
            } else {
                halted.insert(input.partition());
            }
        }
        if halted.is_empty() { Ok(()) } else { self.seek(next) }
    }

    /// Returns false if the input does not continue what was read, so that a seek is needed.
    fn accept(&mut self, next: &mut Checkpoint, input: &Input) -> Result<bool> {
        let partition = input.partition();
        let read_epoch = next.histories.get(&partition).and_then(History::leader_epoch);
        let is_first = self.unvalidated.contains(&partition);

        let (needs_epoch_check, fetched_epoch) = match input {
            Input::Rows(rows) => (read_epoch != Some(rows.leader_epoch), Some(rows.leader_epoch)),
            Input::Position { .. } => (is_first, None),
            Input::OutOfRange { .. } => (true, None),
        };
        if needs_epoch_check || matches!(input, Input::Position { .. }) {
            self.check_history_ahead(next, partition, fetched_epoch)?;
        }

        let position = next.offsets.entry(partition).or_default();
        let history = next.histories.entry(partition).or_default();
        if needs_epoch_check
            && !bugs::on(Bug::LeaderEpochUnchecked)
            && let Some(offset) =
                history.divergence(fetched_epoch, |e| self.source.end_of_epoch(partition, e))?
        {
            history.truncate(offset);
            return self.reset_offset(next, partition, offset).map(|()| false);
        }
        if is_first
            && let Some(end) = history.restored_end(|e| self.source.end_of_epoch(partition, e))?
        {
            // No row is lost, but the position may have passed lost markers or aborted records.
            let end = end.max(self.source.bounds(partition)?.start);
            if end < *position {
                *position = end;
                return Ok(false);
            }
        }

        let reset_to = match (input, history.last) {
            // The log ends just before the last record, unless the leader's high watermark lags.
            (Input::Position { offset, .. }, Some(last))
                if *offset <= last.0 && self.source.bounds(partition)?.end <= last.0 =>
            {
                history.step_back()
            }
            (Input::Position { offset, .. }, _) => {
                *position = (*position).max(*offset);
                return Ok(true);
            }

            (Input::Rows(rows), Some(last)) if is_first && rows.span.start < *position => {
                if rows.last_record() == last || bugs::on(Bug::ChecksumUnchecked) {
                    // Only transaction markers and aborted records followed it.
                    *position = rows.span.end;
                    self.unvalidated.remove(&partition);
                    return Ok(true);
                }
                history.step_back()
            }
            // If the last record did not come first, compaction has removed it.
            (Input::Rows(rows), _) => {
                self.unvalidated.remove(&partition);
                return self.append(next, rows);
            }

            (Input::OutOfRange { diverged_at, .. }, last) => {
                let log = self.source.bounds(partition)?;
                match last {
                    Some((offset, _)) if log.contains(&offset) => return Ok(false),
                    _ if *position > log.end => history.step_back(),
                    _ => {
                        let offset = diverged_at.map_or(*position, |at| at.min(*position));
                        history.truncate(offset);
                        offset
                    }
                }
            }
        };

        self.reset_offset(next, partition, reset_to).map(|()| false)
    }

    /// Returns false if the rows must be read again in smaller batches.
    fn append(&mut self, next: &mut Checkpoint, rows: &Rows) -> Result<bool> {
        let partition = rows.partition;
        // The consumer rewinds by itself when it sees a recreated topic.
        let position = next.offsets.insert(partition, rows.span.end).unwrap_or_default();
        if position > rows.span.start {
            return Err(self.topic_changed());
        }

        let changed = self.filter.as_mut().map(|filter| filter.select(rows, next));
        let (read, rows) = (rows.metadata.len(), changed.as_ref().unwrap_or(rows));
        let check_may_drop = |policy: &Policy, offset: i64, reason: &str| {
            policy.check_may_drop(partition, offset, &next.cause(partition, offset, reason))
        };
        for (offset, reason) in &rows.unreadable {
            check_may_drop(&self.policy, *offset, reason)?;
        }

        let appended = match rows.metadata[..] {
            [] => Appended::Accepted,
            _ => self.deliver(rows, next)?,
        };
        self.alignment.is_needed |= self.policy.aligns_commits && rows.is_transactional;
        match (appended, &rows.metadata[..]) {
            (Appended::Accepted, accepted) => {
                next.written += accepted.len() as u64;
                self.filter.iter_mut().for_each(|filter| filter.record_sent(rows));
            }
            (Appended::Rejected(reason), [record]) => {
                check_may_drop(&self.policy, record.offset, &reason)?;
                next.add_dead_letter(partition, record.offset, &reason);
            }
            (Appended::Rejected(_), batch) => {
                next.offsets.insert(partition, position);
                self.poll_records = batch.len() / 2;
                return Ok(false);
            }
        }

        let grown = self.poll_records + read.div_ceil(2);
        self.poll_records = grown.min(poll_records_max(&self.policy));
        for (offset, reason) in &rows.unreadable {
            next.add_dead_letter(partition, *offset, reason);
        }
        next.histories.entry(partition).or_default().record(rows);
        self.observe_placement(next, rows.placement);
        Ok(true)
    }

    /// A failed request may be an outage or the fault of one row. So its retries narrow it down to
    /// that row, which the error names, and which SKIP turns into a rejected one.
    fn deliver(&mut self, rows: &Rows, next: &Checkpoint) -> Result<Appended> {
        let (partition, records) = (rows.partition, &rows.metadata[..]);
        let sends = matches!(self.policy.mode, WriteMode::Send { .. });
        let error = match self.target.append(rows, next) {
            Err(error) if sends && error.code != Code::DESTROY => error,
            other => return other,
        };
        if records.iter().any(|record| self.policy.skips(partition, record.offset)) {
            self.target.take_retry_delay_ms();
            return Ok(Appended::Rejected(error.message().to_owned()));
        }
        self.poll_records = (records.len() / 2).max(1);
        let [record] = records else { return Err(error) };
        let cause = next.cause(partition, record.offset, error.message());
        Err(self.policy.suggest_skip(error.code, partition, record.offset, &cause))
    }

    /// Once a key may be in two partitions, the target needs the version of every row.
    fn observe_placement(&self, next: &mut Checkpoint, placement: Placement) {
        if self.policy.is_mirror() && next.placement != Placement::ARBITRARY {
            next.placement = next.placement.and(placement);
            next.needs_refill |= next.placement == Placement::ARBITRARY;
        }
    }

    /// Fails if the topic was recreated, and starts to read its new partitions.
    fn check_topic(&mut self, next: &mut Checkpoint) -> Result<()> {
        let topic = self.source.describe()?;
        if topic.id != next.topic_id {
            return Err(self.topic_changed());
        }
        let added = next.offsets.len() as i32..topic.partitions;
        if added.is_empty() {
            return Ok(());
        }
        tracing::info!("a sink of topic {} now reads {} partitions", self.policy.topic, added.end);
        if added.start > 0 {
            self.observe_placement(next, Placement::ARBITRARY);
        }
        next.offsets.extend(added.map(|partition| (partition, 0)));
        self.seek(next)
    }

    fn commit(&mut self, next: &mut Checkpoint) -> Result<()> {
        debug_assert_eq!(next.writer, self.writer);
        next.version += 1;
        self.advance_sync_time(next);
        next.histories_ahead.retain(|p, ahead| next.offsets.get(p) < Some(&ahead.end_offset()));
        // The buffer may have rows of lost records, so the repair waits for the refill's commit.
        if let Some(cause) = next.pending_repair.take_if(|_| !next.needs_refill) {
            self.commit_with_repair(next, cause)?;
        } else {
            self.target.commit(next)?;
        }
        self.filter.iter_mut().for_each(ChangeFilter::record_commit);
        self.committed = Some(next.clone());
        self.alignment.is_needed = false;
        self.alignment.restart();
        self.source.set_limit(&[])
    }

    fn topic_changed(&self) -> Error {
        Error::new(
            Code::UNKNOWN_TOPIC_ID,
            format!("the id of topic {} has changed", self.policy.topic),
        )
    }
}

fn poll_records_max(policy: &Policy) -> usize {
    if let WriteMode::Send { rows_max } = policy.mode { rows_max } else { POLL_RECORDS_MAX }
}
