//! Where one partition stands: what is asked for next, what was handed out, stored and committed,
//! and what holds it back. Pure.
//!
//! Invariant: `next` is the first offset that the application neither got nor passed. Whatever
//! outdates what was fetched (`go_back`) makes the partition go on there, so that nothing is
//! skipped; `version` changes with it, and what was fetched before is dropped.

use super::trail::Trail;
use crate::types::{OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, OFFSET_STORED, OFFSET_TAIL_BASE};
use wellhead_base::{Code, Error, Result, TopicId};

/// How a partition without a place finds one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Earliest,
    Latest,
    /// So many before the end.
    Tail(i64),
    /// What the group committed, else auto.offset.reset.
    Committed,
}

/// The next offset to fetch, or how to find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    At(i64),
    Find(Start),
    /// auto.offset.reset=error found none: stays until a seek.
    Nowhere,
}

/// Offset, epoch and metadata that the next commit takes.
pub(crate) type Stored = (i64, i32, Option<String>);

/// The longest pause between two attempts to read what cannot be read.
const HALT_PAUSE_MS: i64 = 30_000;
/// Brokers are asked in turn for so long before a topic that was taken for deleted is read again.
pub(super) const FORMER_MS: i64 = 10_000;

/// A replica that the leader has named for this reader, which asks the leader again after a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Near {
    pub node: i32,
    pub until_ms: i64,
}

/// Why a partition does not go on. It was told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Halt {
    pub at: i64,
    pub behind: Option<i64>,
    pub code: Code,
    attempts: u32,
}

#[derive(Debug)]
pub(crate) struct Cursor {
    pub version: u64,
    /// Where it was to begin, as the assignment said it.
    pub given_at: i64,
    /// The topic that `place` is of; zero before it was fetched, and where the broker has no ids.
    pub topic_id: TopicId,
    /// The one before it under the same name: a broker that is behind may still tell it.
    pub former_id: TopicId,
    /// Since when the cache has had that one without a break.
    former_since_ms: Option<i64>,
    pub place: Place,
    /// The leader epochs of the records before `place`.
    pub trail: Trail,
    /// The newest leader epoch whose log is known to have them.
    pub proven: i32,
    /// The leader epoch that a broker did not take: with a newer one it is asked without a pause.
    pub refused: Option<i32>,
    pub near: Option<Near>,
    /// Until then the leader is not told where this reader is, as the replica it named could not
    /// serve.
    pub shuns_until_ms: i64,
    /// The first offset that the application neither got nor passed; OFFSET_INVALID as long as the
    /// place is to be found.
    pub next: i64,
    /// One past the last record given out; OFFSET_INVALID before the first.
    pub position: i64,
    /// Of the last record given out.
    pub leader_epoch: i32,
    pub stored: Option<Stored>,
    pub committed: i64,
    /// Commits of it that have no outcome yet: what is committed is not known before.
    pub under_way: u32,
    /// The offset that the last of them asks for.
    pub asked: i64,
    /// The application wants nothing of it at the moment.
    pub paused: bool,
    /// A new subscription gives it up: it is the group's, which may give it again.
    pub unsubscribed: bool,
    /// It is being given back to the group.
    pub leaving: bool,
    /// And its last commit has gone out: what is done later is the next owner's.
    pub settled: bool,
    pub low: i64,
    pub high: i64,
    pub last_stable: i64,
    /// The end that is queued, or was given out last.
    pub eof_at: i64,
    pub eof_given: i64,
    /// What waits of it, as the batches' headers say.
    pub queued_records: usize,
    pub queued_bytes: usize,
    /// Not 0: enough is queued, and the sources are woken when fewer records than this are. That is
    /// half of what is enough, so that they fetch several times in a row instead of once for each
    /// wake-up.
    pub resumes_below: usize,
    /// Records given out since it was assigned, and bytes that were fetched.
    pub given: u64,
    pub received: u64,
    /// Not fetched or looked up before this time, after an error.
    pub retry_at_ms: i64,
    pub halt: Option<Halt>,
}

impl Cursor {
    pub fn new(version: u64, place: Place) -> Self {
        Self {
            version,
            given_at: OFFSET_INVALID,
            topic_id: TopicId::ZERO,
            former_id: TopicId::ZERO,
            former_since_ms: None,
            place,
            trail: Trail::default(),
            proven: -1,
            refused: None,
            near: None,
            shuns_until_ms: 0,
            next: if let Place::At(offset) = place { offset } else { OFFSET_INVALID },
            position: OFFSET_INVALID,
            leader_epoch: -1,
            stored: None,
            committed: OFFSET_INVALID,
            under_way: 0,
            asked: OFFSET_INVALID,
            paused: false,
            unsubscribed: false,
            leaving: false,
            settled: false,
            low: OFFSET_INVALID,
            high: OFFSET_INVALID,
            last_stable: OFFSET_INVALID,
            eof_at: -1,
            eof_given: -1,
            queued_records: 0,
            queued_bytes: 0,
            resumes_below: 0,
            given: 0,
            received: 0,
            retry_at_ms: 0,
            halt: None,
        }
    }

    /// Whether what is stored is still to be committed, for all that is known.
    pub fn owes_commit(&self) -> bool {
        !self.settled
            && self.stored.as_ref().is_some_and(|s| s.0 != self.committed || self.under_way > 0)
    }

    /// Whether it is fetched and given out.
    pub fn flows(&self) -> bool {
        !(self.paused || self.unsubscribed || self.leaving)
    }

    /// What was fetched of it is void; it goes on behind what the application got.
    pub fn go_back(&mut self, version: u64) {
        self.version = version;
        self.eof_at = self.eof_given;
        if self.next >= 0 {
            self.place = Place::At(self.next);
            self.trail.back_to(self.next);
        }
    }

    /// Goes on at a place that was asked for or found; nothing is known of the records before it.
    pub fn go_to(&mut self, place: Place) {
        self.place = place;
        (self.trail, self.proven) = (Trail::default(), -1);
        self.next = if let Place::At(offset) = place { offset } else { OFFSET_INVALID };
        self.retry_at_ms = 0;
    }

    /// Waiting does not cure what is at this place. Gives whether that is news; the next attempt is
    /// put off.
    pub fn halts(
        &mut self,
        at: i64,
        behind: Option<i64>,
        code: Code,
        now_ms: i64,
        backoff_ms: i64,
    ) -> bool {
        let attempts = self.halt.filter(|h| h.at == at && h.code == code).map_or(0, |h| h.attempts);
        self.refused = None;
        self.halt = Some(Halt { at, behind, code, attempts: attempts.saturating_add(1) });
        let longest = HALT_PAUSE_MS.max(backoff_ms);
        self.retry_at_ms = now_ms + backoff_ms.saturating_mul(1 << attempts.min(20)).min(longest);
        attempts == 0
    }

    /// Whether this is the id of the topic before the present one.
    pub fn has_left(&self, topic_id: TopicId) -> bool {
        !topic_id.is_zero() && topic_id == self.former_id
    }
    /// The cache has this id: gives whether that is taken for the word of a broker that is behind.
    /// Ids have no order, so the present one may be the old one: what all brokers say for long is
    /// believed.
    pub fn disbelieves(&mut self, topic_id: TopicId, now_ms: i64) -> bool {
        let since_ms = self.former_since_ms.unwrap_or(now_ms);
        self.former_since_ms = self.has_left(topic_id).then_some(since_ms);
        self.former_since_ms.is_some() && now_ms - since_ms < FORMER_MS
    }

    /// Begins anew in a topic that was made anew under its name.
    pub fn renew(&mut self, version: u64, topic_id: TopicId) {
        let Self { given_at, paused, unsubscribed, leaving, given, topic_id: former_id, .. } =
            *self;
        *self = Self {
            given_at,
            topic_id,
            former_id,
            paused,
            unsubscribed,
            leaving,
            given,
            ..Self::new(version, Place::Find(Start::Earliest))
        };
    }
}

pub(super) fn place_of(offset: i64) -> Place {
    match offset {
        o if o >= 0 => Place::At(o),
        OFFSET_BEGINNING => Place::Find(Start::Earliest),
        OFFSET_END => Place::Find(Start::Latest),
        o if o <= OFFSET_TAIL_BASE => Place::Find(Start::Tail(OFFSET_TAIL_BASE - o)),
        _ => Place::Find(Start::Committed),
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
