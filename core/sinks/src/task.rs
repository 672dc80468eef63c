//! The commit protocol of a sink. It has no clock or I/O of its own, so it can be simulated.
//!
//! The target's compare-and-set alone keeps the output exact, however many instances run. Epochs
//! only decide which instance continues: the last one that claimed the target.

use crate::bugs::{self, Bug};
use crate::rows::Rows;
use crate::source::{Input, Source};
use crate::target::{Checkpoint, Policy, Target, conflict};
use wellhead_base::{Code, Error, Result};

/// The longest wait for records, and so for a request to stop.
const POLL_TIMEOUT_MS: i64 = 200;
/// How often a sink looks for new partitions between commits.
const TOPIC_CHECK_INTERVAL_MS: i64 = 5_000;
/// How often an idle sink checks that the target is reachable and has its checkpoint.
const TARGET_CHECK_INTERVAL_MS: i64 = 30_000;
/// The commit interval after an error. A sink that finds no input for this long has recovered.
const RECOVERY_INTERVAL_MS: i64 = 1_000;
const BACKOFF_MIN_MS: i64 = 100;
const BACKOFF_MAX_MS: i64 = 5_000;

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

/// A sink's state. The other fields are committed with its offsets, and survive a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub state: State,
    pub written: u64,
    /// Records that were unreadable, rejected by the target, or deleted before they were read.
    pub dropped: u64,
    /// The last cause of dropped records, or the last recreation or truncation of the topic.
    pub warning: Option<String>,
}

pub struct Task {
    topic: String,
    source: Box<dyn Source>,
    target: Box<dyn Target>,
    policy: Policy,
    writer: u64,
    state: State,
    backoff_ms: i64,
    /// The last checkpoint that this instance is known to have committed.
    committed: Option<Checkpoint>,
    session: Option<Session>,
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
        topic: String,
        source: Box<dyn Source>,
        target: Box<dyn Target>,
        policy: Policy,
        writer: u64,
    ) -> Task {
        let (state, committed, session) = Default::default();
        Task { topic, source, target, policy, writer, state, backoff_ms: 0, committed, session }
    }

    pub fn status(&self) -> Status {
        let committed = self.committed.as_ref();
        Status {
            state: self.state.clone(),
            written: committed.map_or(0, |c| c.written),
            dropped: committed.map_or(0, |c| c.dropped),
            warning: committed.and_then(|c| c.warning.clone()),
        }
    }

    /// Recovers, or polls once and commits if that is due. Returns the milliseconds to wait before
    /// the next step, or None if the sink has ended.
    pub fn step(&mut self, now_ms: i64) -> Option<i64> {
        let result = match self.session.take() {
            Some(session) => self.advance(session, now_ms),
            None => self.recover(now_ms),
        };
        match result {
            Ok(session) => {
                self.session = Some(session);
                Some(0)
            }
            Err(error) if error.code == Code::FENCED => {
                self.state = State::Failed(error);
                None
            }
            Err(error) => {
                self.source.disconnect();
                self.state = State::Waiting(error);
                self.backoff_ms = (self.backoff_ms * 2).clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS);
                Some(self.backoff_ms)
            }
        }
    }

    /// Loads the checkpoint, claims the target if necessary, and seeks to the stored offsets.
    fn recover(&mut self, now_ms: i64) -> Result<Session> {
        // The topic comes first, so that a sink which may not read it leaves the target alone.
        self.source.describe()?;
        let stored = self.target.load()?;
        let mut next = match &stored {
            Some(stored) => self.resume(stored)?,
            None => self.first_checkpoint()?,
        };
        if stored.as_ref() == Some(&next) {
            self.committed = stored;
        } else {
            self.commit(&mut next)?;
        }
        self.source.seek(&next.offsets)?;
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

    /// Starts at the log start offsets: what retention deleted earlier is not a loss.
    fn first_checkpoint(&mut self) -> Result<Checkpoint> {
        let topic = self.source.describe()?;
        let offsets = (0..topic.partitions).map(|p| Ok((p, self.source.bounds(p)?.start)));
        Ok(Checkpoint {
            offsets: offsets.collect::<Result<_>>()?,
            writer: self.writer,
            topic: self.topic.clone(),
            topic_id: topic.id,
            ..Checkpoint::default()
        })
    }

    fn resume(&mut self, stored: &Checkpoint) -> Result<Checkpoint> {
        if stored.topic != self.topic {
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
                self.topic
            );
            return Err(Error::new(Code::UNKNOWN_TOPIC_ID, message));
        }
        if stored.topic_id != topic.id {
            next.former_topic_id = Some(std::mem::replace(&mut next.topic_id, topic.id));
            next.offsets.clear();
            next.warning = Some(format!(
                "topic {} was recreated: the sink reads it from the beginning, and the earlier \
                 rows stay in the target",
                self.topic
            ));
        }
        Ok(next)
    }

    fn advance(&mut self, mut session: Session, now_ms: i64) -> Result<Session> {
        let until_commit_ms = session.commit_at_ms.map_or(i64::MAX, |at| at - now_ms);
        self.poll(&mut session.next, until_commit_ms.clamp(0, POLL_TIMEOUT_MS))?;
        if now_ms - session.topic_checked_ms >= TOPIC_CHECK_INTERVAL_MS {
            self.check_topic(&mut session.next)?;
            session.topic_checked_ms = now_ms;
        }
        if self.committed.as_ref() == Some(&session.next) {
            if now_ms - session.target_checked_ms >= TARGET_CHECK_INTERVAL_MS {
                if self.target.load()? != self.committed {
                    return Err(conflict());
                }
                session.target_checked_ms = now_ms;
            }
            if now_ms - session.started_ms >= RECOVERY_INTERVAL_MS {
                (self.state, self.backoff_ms) = (State::Running, 0);
            }
            return Ok(session);
        }
        let interval_ms = match self.state {
            State::Running => self.policy.commit_interval_ms,
            _ => self.policy.commit_interval_ms.min(RECOVERY_INTERVAL_MS),
        };
        let commit_at_ms = *session.commit_at_ms.get_or_insert(now_ms + interval_ms);
        if now_ms >= commit_at_ms || self.target.buffered_bytes() >= self.policy.commit_bytes {
            // The same id before and after reading proves that the rows are of that topic.
            if !bugs::on(Bug::TopicIdUnchecked) {
                self.check_topic(&mut session.next)?;
            }
            self.commit(&mut session.next)?;
            (session.commit_at_ms, session.target_checked_ms) = (None, now_ms);
            (self.state, self.backoff_ms) = (State::Running, 0);
        }
        Ok(session)
    }

    fn poll(&mut self, next: &mut Checkpoint, timeout_ms: i64) -> Result<()> {
        let mut halted = false;
        for input in self.source.poll(timeout_ms)? {
            match input {
                Input::Rows(rows) => self.append(next, &rows)?,
                Input::Position { partition, offset } => {
                    next.offsets.entry(partition).and_modify(|at| *at = offset.max(*at));
                }
                Input::OutOfRange { partition, diverged_at } => {
                    self.reset_offset(next, partition, diverged_at)?;
                    halted = true;
                }
            }
        }
        if halted { self.source.seek(&next.offsets) } else { Ok(()) }
    }

    fn append(&mut self, next: &mut Checkpoint, rows: &Rows) -> Result<()> {
        // The consumer rewinds by itself when it sees a recreated topic.
        if next.offsets.insert(rows.partition, rows.span.end) > Some(rows.span.start) {
            return Err(self.topic_changed());
        }
        if let Some((offset, reason)) = rows.unreadable.first_key_value() {
            let cause = format!("{} [{}] at offset {offset}: {reason}", self.topic, rows.partition);
            self.drop_records(next, rows.unreadable.len() as u64, &cause)?;
        }
        next.written += rows.metadata.len() as u64;
        if rows.metadata.is_empty() { Ok(()) } else { self.target.append(rows) }
    }

    /// Moves a position that is outside the log to the nearest one inside it.
    fn reset_offset(
        &mut self,
        next: &mut Checkpoint,
        partition: i32,
        diverged_at: Option<i64>,
    ) -> Result<()> {
        let log = self.source.bounds(partition)?;
        let position = next.offsets.entry(partition).or_default();
        let from = *position;
        let to = diverged_at.unwrap_or(from).min(log.end).max(log.start);
        *position = to;
        let change = match to.cmp(&from) {
            std::cmp::Ordering::Equal => return Ok(()),
            std::cmp::Ordering::Greater => format!(
                "offsets {from} to {} were deleted before the sink wrote them; raise the topic's \
                 retention",
                to - 1
            ),
            std::cmp::Ordering::Less => format!(
                "the log was truncated from offset {from} to {to}, so the target may differ from it"
            ),
        };
        let cause = format!("{} [{partition}]: {change}", self.topic);
        self.drop_records(next, (to - from).max(0) as u64, &cause)
    }

    fn drop_records(&self, next: &mut Checkpoint, records: u64, cause: &str) -> Result<()> {
        self.policy.check_may_drop(cause)?;
        next.record_dropped(records, cause);
        Ok(())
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
        tracing::info!("a sink of topic {} now reads {} partitions", self.topic, added.end);
        next.offsets.extend(added.map(|partition| (partition, 0)));
        self.source.seek(&next.offsets)
    }

    fn commit(&mut self, next: &mut Checkpoint) -> Result<()> {
        debug_assert_eq!(next.writer, self.writer);
        next.version += 1;
        self.target.commit(next)?;
        self.committed = Some(next.clone());
        Ok(())
    }

    fn topic_changed(&self) -> Error {
        Error::new(Code::UNKNOWN_TOPIC_ID, format!("the id of topic {} has changed", self.topic))
    }
}
