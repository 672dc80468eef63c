//! The values of a watermark hold. `holds` computes and applies them.

use std::collections::VecDeque;

/// The time before every event time and every stamp.
pub(crate) const NEVER: i64 = i64::MIN;

pub const NO_HOLD: i64 = i64::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hold {
    /// The watermark of upstream applications and operators.
    pub upstream: i64,
    /// The lowest event time of the partitions that are not idle.
    pub live: i64,
    /// `live` holds nothing below this time.
    pub released: i64,
}

impl Default for Hold {
    fn default() -> Hold {
        Hold { upstream: NO_HOLD, live: NO_HOLD, released: NEVER }
    }
}

impl Hold {
    pub fn time(self) -> i64 {
        self.upstream.min(self.live.max(self.released))
    }

    pub fn and(self, other: Hold) -> Hold {
        Hold {
            upstream: self.upstream.min(other.upstream),
            live: self.live.min(other.live),
            released: self.released.max(other.released),
        }
    }
}

/// The hold on one operator of a task.
pub(crate) struct OperatorHold {
    pub time: i64,
    /// The stream time that the operator would have without the hold, if that is later.
    pub deferred: Option<i64>,
    /// Its stream time, while `deferred` is set.
    pub reached: i64,
    /// Of a temporal join of SQL: the grace period that would have covered all its input.
    pub disorder_ms: i64,
}

impl OperatorHold {
    pub const NONE: OperatorHold =
        OperatorHold { time: NO_HOLD, deferred: None, reached: NEVER, disorder_ms: 0 };
}

/// The holds in the markers of one sender. A hold falls at once, but rises only when the rows
/// before its marker are processed.
#[derive(Default)]
pub(crate) struct SenderHold {
    current: Hold,
    /// With their positions in the repartition topic.
    pending: VecDeque<(i64, Hold)>,
}

impl SenderHold {
    /// Holds event time until the next marker is processed.
    pub fn await_marker(&mut self) {
        self.current.upstream = NEVER;
    }

    pub fn push(&mut self, position: i64, hold: Hold) {
        if self.current.upstream == NO_HOLD && hold.upstream != NO_HOLD {
            self.current.upstream = NEVER;
        }
        self.pending.push_back((position, hold));
    }

    pub fn advance(&mut self, first_waiting: i64) {
        while let Some(&(_, hold)) = self.pending.front().filter(|(at, _)| *at < first_waiting) {
            self.current = hold;
            self.pending.pop_front();
        }
    }

    pub fn get(&self) -> Hold {
        self.pending.iter().fold(self.current, |all, (_, hold)| all.and(*hold))
    }
}
