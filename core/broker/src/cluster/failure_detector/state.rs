//! The decisions of the failure detector. All times are monotonic.
//!
//! A voter suspects a broker after 1 s without a ping, or twice its longest recent gap. The voter's
//! own pauses do not count. A broker that a majority has not answered for 1 s gives up its lease on
//! reads.

use std::collections::BTreeMap;

pub const PING_INTERVAL_MS: i64 = 200;
/// The shortest silence after which a voter suspects a broker.
pub const TIMEOUT_MS: i64 = 1_000;
/// For this long after a late ping, the broker's timeout is twice that ping's gap.
const GAP_MEMORY_MS: i64 = 60_000;
/// A voter's suspicions count for this long after they were requested.
const REPORT_AGE_MAX_MS: i64 = 2 * PING_INTERVAL_MS;

/// A node id and a broker epoch.
pub type Incarnation = (i32, i64);

#[derive(Default)]
pub struct Detector {
    now_ms: i64,
    /// A clock that skips this process's own pauses, during which pings may wait unread.
    running_ms: i64,
    /// The brokers that ping this node.
    monitored: BTreeMap<i32, Monitored>,
    /// The other voters.
    voters: BTreeMap<i32, Report>,
    is_voter: bool,
    /// The last time at which a majority may have suspected this node.
    lapsed_ms: Option<i64>,
}

/// Its times are those of `Detector::running_ms`.
#[derive(Default)]
struct Monitored {
    epoch: i64,
    pinged_ms: i64,
    longest_gap_ms: i64,
    longest_gap_until_ms: i64,
    /// It has sent no ping since it was fenced. Its heartbeats may recover before its pings do.
    was_fenced: bool,
}

/// A voter's last response.
struct Report {
    sent_ms: i64,
    suspects: Vec<Incarnation>,
}

impl Detector {
    /// Called before each round of pings.
    pub fn tick(&mut self, now_ms: i64, me: i32, voters: &[i32], is_fenced: impl Fn(i32) -> bool) {
        self.advance(now_ms);
        self.is_voter = voters.contains(&me);
        self.voters.retain(|id, _| voters.contains(id));
        for id in voters.iter().filter(|id| **id != me) {
            self.voters.entry(*id).or_insert(Report { sent_ms: now_ms, suspects: Vec::new() });
        }
        self.monitored.retain(|id, broker| {
            broker.was_fenced |= is_fenced(*id);
            self.is_voter && self.running_ms - broker.pinged_ms < GAP_MEMORY_MS
        });
    }

    /// Returns the brokers that this node suspects.
    pub fn on_ping(&mut self, now_ms: i64, (id, epoch): Incarnation) -> Vec<Incarnation> {
        self.advance(now_ms);
        let known = self.monitored.remove(&id).filter(|broker| broker.epoch == epoch);
        let pinged_ms = self.running_ms;
        let mut broker = known.unwrap_or(Monitored { epoch, pinged_ms, ..Monitored::default() });
        let gap_ms = pinged_ms - broker.pinged_ms;
        if gap_ms >= broker.longest_gap_ms || pinged_ms >= broker.longest_gap_until_ms {
            broker.longest_gap_ms = gap_ms;
        }
        if 2 * gap_ms > TIMEOUT_MS {
            broker.longest_gap_until_ms = pinged_ms + GAP_MEMORY_MS;
        }
        self.monitored.insert(id, Monitored { pinged_ms, was_fenced: false, ..broker });
        self.suspects().collect()
    }

    pub fn on_response(
        &mut self,
        now_ms: i64,
        voter: i32,
        sent_ms: i64,
        suspects: Vec<Incarnation>,
    ) {
        self.advance(now_ms);
        if let Some(report) = self.voters.get_mut(&voter).filter(|r| r.sent_ms <= sent_ms) {
            *report = Report { sent_ms, suspects };
        }
    }

    /// The brokers that a majority of the voters suspects, including this one.
    pub fn failed(&mut self, now_ms: i64) -> Vec<Incarnation> {
        self.advance(now_ms);
        let is_confirmed = |broker: &Incarnation| {
            let recent = self.voters.values().filter(|r| now_ms - r.sent_ms <= REPORT_AGE_MAX_MS);
            self.is_majority(1 + recent.filter(|r| r.suspects.contains(broker)).count())
        };
        self.suspects().filter(|broker| self.is_voter && is_confirmed(broker)).collect()
    }

    /// Whether a majority may have suspected this node at or after `since_ms`.
    pub fn may_have_failed(&mut self, now_ms: i64, since_ms: i64) -> bool {
        self.advance(now_ms);
        self.lapsed_ms >= Some(since_ms)
    }

    fn advance(&mut self, now_ms: i64) {
        self.running_ms += (now_ms - self.now_ms).clamp(0, PING_INTERVAL_MS * 5 / 4);
        self.now_ms = self.now_ms.max(now_ms);
        // A voter receives a ping after it was sent, so its timeout cannot end before this one.
        let silent = self.voters.values().filter(|r| self.now_ms - r.sent_ms >= TIMEOUT_MS);
        if self.is_majority(silent.count()) {
            self.lapsed_ms = Some(self.now_ms);
        }
    }

    fn suspects(&self) -> impl Iterator<Item = Incarnation> {
        let is_silent = |b: &Monitored| {
            !b.was_fenced && self.running_ms - b.pinged_ms >= TIMEOUT_MS.max(2 * b.longest_gap_ms)
        };
        self.monitored.iter().filter(move |(_, b)| is_silent(b)).map(|(id, b)| (*id, b.epoch))
    }

    fn is_majority(&self, count: usize) -> bool {
        2 * count > self.voters.len() + usize::from(self.is_voter)
    }
}
