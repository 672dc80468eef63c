//! Where one partition stands: what is asked for next, what was handed out, stored and committed,
//! and what holds it back. Pure.
//!
//! Invariant: `next` is the first offset that the application neither got nor passed. Whatever
//! outdates what was fetched (`go_back`) makes the partition go on there, so that nothing is
//! skipped; `version` changes with it, and what was fetched before is dropped.

use super::epoch_history::EpochHistory;
use crate::types::{OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, OFFSET_STORED, OFFSET_TAIL_BASE};
use wellhead_base::{Code, Error, Result, TopicId};

/// How a partition without a place finds one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetLookup {
    Earliest,
    Latest,
    /// So many before the end.
    Tail(i64),
    /// What the group committed, else auto.offset.reset.
    Committed,
}

/// The next offset to fetch, or how to find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchPosition {
    At(i64),
    Lookup(OffsetLookup),
    /// auto.offset.reset=error found none: stays until a seek.
    Unset,
}

/// Offset, epoch and metadata that the next commit takes.
pub(crate) type StoredOffset = (i64, i32, Option<String>);

/// The longest pause between two attempts to read what cannot be read.
const HALT_BACKOFF_MAX_MS: i64 = 30_000;
/// Brokers are asked in turn for so long before a topic that was taken for deleted is read again.
pub(super) const STALE_TOPIC_ID_MS: i64 = 10_000;

/// A replica that the leader has named for this reader, which asks the leader again after a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PreferredReplica {
    pub node: i32,
    pub until_ms: i64,
}

/// Why a partition does not go on. It was told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Halt {
    pub at: i64,
    pub resume_offset: Option<i64>,
    pub code: Code,
    attempts: u32,
}

#[derive(Debug)]
pub(crate) struct Cursor {
    pub version: u64,
    /// Where it was to begin, as the assignment said it.
    pub assigned_offset: i64,
    /// The topic that `place` is of; zero before it was fetched, and where the broker has no ids.
    pub topic_id: TopicId,
    /// The one before it under the same name: a broker that is behind may still tell it.
    pub former_id: TopicId,
    /// Since when the cache has had that one without a break.
    former_since_ms: Option<i64>,
    pub fetch_position: FetchPosition,
    /// The leader epochs of the records before `place`.
    pub epochs: EpochHistory,
    /// The newest leader epoch whose log is known to have them.
    pub validated_epoch: i32,
    /// The leader epoch that a broker did not take: with a newer one it is asked without a pause.
    pub rejected_epoch: Option<i32>,
    pub preferred_replica: Option<PreferredReplica>,
    /// Until then the leader is not told where this reader is, as the replica it named could not
    /// serve.
    pub hide_rack_until_ms: i64,
    /// The first offset that the application neither got nor passed; OFFSET_INVALID as long as the
    /// place is to be found.
    pub next: i64,
    /// One past the last record given out; OFFSET_INVALID before the first.
    pub position: i64,
    /// Of the last record given out.
    pub leader_epoch: i32,
    pub stored: Option<StoredOffset>,
    pub committed: i64,
    /// Commits of it that have no outcome yet: what is committed is not known before.
    pub commits_in_flight: u32,
    /// The offset that the last of them asks for.
    pub last_commit_offset: i64,
    /// The application wants nothing of it at the moment.
    pub paused: bool,
    /// A new subscription gives it up: it is the group's, which may give it again.
    pub unsubscribed: bool,
    /// It is being given back to the group.
    pub revoking: bool,
    /// And its last commit has gone out: what is done later is the next owner's.
    pub final_commit_sent: bool,
    pub low: i64,
    pub high: i64,
    pub last_stable: i64,
    /// The end that is queued, or was given out last.
    pub eof_at: i64,
    pub eof_delivered: i64,
    /// What waits of it, as the batches' headers say.
    pub queued_records: usize,
    pub queued_bytes: usize,
    /// Not 0: enough is queued, and the sources are woken when fewer records than this are. That is
    /// half of what is enough, so that they fetch several times in a row instead of once for each
    /// wake-up.
    pub resumes_below: usize,
    /// Records given out since it was assigned, and bytes that were fetched.
    pub delivered: u64,
    pub received: u64,
    /// Not fetched or looked up before this time, after an error.
    pub retry_at_ms: i64,
    pub halt: Option<Halt>,
}

impl Cursor {
    pub fn new(version: u64, position: FetchPosition) -> Self {
        Self {
            version,
            assigned_offset: OFFSET_INVALID,
            topic_id: TopicId::ZERO,
            former_id: TopicId::ZERO,
            former_since_ms: None,
            fetch_position: position,
            epochs: EpochHistory::default(),
            validated_epoch: -1,
            rejected_epoch: None,
            preferred_replica: None,
            hide_rack_until_ms: 0,
            next: if let FetchPosition::At(offset) = position { offset } else { OFFSET_INVALID },
            position: OFFSET_INVALID,
            leader_epoch: -1,
            stored: None,
            committed: OFFSET_INVALID,
            commits_in_flight: 0,
            last_commit_offset: OFFSET_INVALID,
            paused: false,
            unsubscribed: false,
            revoking: false,
            final_commit_sent: false,
            low: OFFSET_INVALID,
            high: OFFSET_INVALID,
            last_stable: OFFSET_INVALID,
            eof_at: -1,
            eof_delivered: -1,
            queued_records: 0,
            queued_bytes: 0,
            resumes_below: 0,
            delivered: 0,
            received: 0,
            retry_at_ms: 0,
            halt: None,
        }
    }

    /// Whether what is stored is still to be committed, for all that is known.
    pub fn needs_commit(&self) -> bool {
        !self.final_commit_sent
            && self
                .stored
                .as_ref()
                .is_some_and(|s| s.0 != self.committed || self.commits_in_flight > 0)
    }

    /// Whether it is fetched and given out.
    pub fn is_fetchable(&self) -> bool {
        !(self.paused || self.unsubscribed || self.revoking)
    }

    /// What was fetched of it is void; it goes on behind what the application got.
    pub fn rewind(&mut self, version: u64) {
        self.version = version;
        self.eof_at = self.eof_delivered;
        if self.next >= 0 {
            self.fetch_position = FetchPosition::At(self.next);
            self.epochs.truncate(self.next);
        }
    }

    /// Goes on at a place that was asked for or found; nothing is known of the records before it.
    pub fn reset_to(&mut self, position: FetchPosition) {
        self.fetch_position = position;
        (self.epochs, self.validated_epoch) = (EpochHistory::default(), -1);
        self.next = if let FetchPosition::At(offset) = position { offset } else { OFFSET_INVALID };
        self.retry_at_ms = 0;
    }

    /// Waiting does not cure what is at this place. Gives whether that is news; the next attempt is
    /// put off.
    pub fn record_halt(
        &mut self,
        at: i64,
        resume_offset: Option<i64>,
        code: Code,
        now_ms: i64,
        backoff_ms: i64,
    ) -> bool {
        let attempts = self.halt.filter(|h| h.at == at && h.code == code).map_or(0, |h| h.attempts);
        self.rejected_epoch = None;
        self.halt = Some(Halt { at, resume_offset, code, attempts: attempts.saturating_add(1) });
        let longest = HALT_BACKOFF_MAX_MS.max(backoff_ms);
        self.retry_at_ms = now_ms + backoff_ms.saturating_mul(1 << attempts.min(20)).min(longest);
        attempts == 0
    }

    /// Whether this is the id of the topic before the present one.
    pub fn is_former_topic_id(&self, topic_id: TopicId) -> bool {
        !topic_id.is_zero() && topic_id == self.former_id
    }
    /// The cache has this id: gives whether that is taken for the word of a broker that is behind.
    /// Ids have no order, so the present one may be the old one: what all brokers say for long is
    /// believed.
    pub fn is_stale_topic_id(&mut self, topic_id: TopicId, now_ms: i64) -> bool {
        let since_ms = self.former_since_ms.unwrap_or(now_ms);
        self.former_since_ms = self.is_former_topic_id(topic_id).then_some(since_ms);
        self.former_since_ms.is_some() && now_ms - since_ms < STALE_TOPIC_ID_MS
    }

    /// Begins anew in a topic that was made anew under its name.
    pub fn reset_for_new_topic(&mut self, version: u64, topic_id: TopicId) {
        let Self {
            assigned_offset,
            paused,
            unsubscribed,
            revoking,
            delivered,
            topic_id: former_id,
            ..
        } = *self;
        *self = Self {
            assigned_offset,
            topic_id,
            former_id,
            paused,
            unsubscribed,
            revoking,
            delivered,
            ..Self::new(version, FetchPosition::Lookup(OffsetLookup::Earliest))
        };
    }
}

pub(super) fn position_of(offset: i64) -> FetchPosition {
    match offset {
        o if o >= 0 => FetchPosition::At(o),
        OFFSET_BEGINNING => FetchPosition::Lookup(OffsetLookup::Earliest),
        OFFSET_END => FetchPosition::Lookup(OffsetLookup::Latest),
        o if o <= OFFSET_TAIL_BASE => {
            FetchPosition::Lookup(OffsetLookup::Tail(OFFSET_TAIL_BASE - o))
        }
        _ => FetchPosition::Lookup(OffsetLookup::Committed),
    }
}

/// Refuses an offset that means nothing.
pub(crate) fn check_offset(offset: i64) -> Result<()> {
    match offset {
        0..
        | OFFSET_BEGINNING
        | OFFSET_END
        | OFFSET_STORED
        | OFFSET_INVALID
        | ..=OFFSET_TAIL_BASE => Ok(()),
        _ => Err(Error::invalid_arg(format!(
            "{offset} is neither an offset nor one of the special offsets"
        ))),
    }
}
