//! Event times far ahead of the wall clock. One of them would make all later rows late.
//!
//! Only streams that feed a window or a timed join reject rows, and only those that would make a
//! row of the present late: a year of grace admits rows up to a year ahead. A topic that begins
//! with two or more different times, all in the future, is taken as it is. The test driver has no
//! real clock and no such bounds.

use super::hold::NEVER;
use crate::advice::FrontEnd;
use crate::dropped::format_duration;

#[derive(Clone, Copy)]
pub(crate) struct FutureBound {
    pub now_ms: i64,
    /// `max.timestamp.ahead.ms`.
    pub ahead_ms: i64,
    /// Earlier times make no row of the present late, given the windows and their grace periods.
    pub deadline: i64,
    /// The greatest event time so far.
    pub latest: i64,
}

impl FutureBound {
    pub fn exceeded_by(&self, time: i64) -> bool {
        time > self.now_ms.saturating_add(self.ahead_ms) && time >= self.deadline
    }

    /// Whether a batch with this greatest time can have outliers.
    pub fn may_reject(&self, max_time: i64) -> bool {
        self.exceeded_by(max_time) && !self.exceeded_by(self.latest)
    }

    /// The rows that jump beyond both the wall clock and the rows before them, with the reason.
    /// Data that lies in the future as a whole has none.
    pub fn outliers(&self, times: &[i64], front_end: &FrontEnd) -> Vec<(usize, String)> {
        let future = times.iter().filter(|time| self.exceeded_by(**time)).count();
        let begins_there = self.latest == NEVER && future == times.len();
        if future == 0 || begins_there || self.exceeded_by(self.latest) {
            return Vec::new();
        }
        let (mut latest, mut out) = (self.latest.max(self.now_ms), Vec::new());
        for (row, &time) in times.iter().enumerate() {
            if time > latest.saturating_add(self.ahead_ms) && time >= self.deadline {
                let reason = format!(
                    "its timestamp {time} is {} in the future and would make later rows late; \
                     check the producer's clock and the time unit, or raise the grace period or {}",
                    format_duration(time.saturating_sub(self.now_ms)),
                    front_end.choose("max.timestamp.ahead.ms", "the query's option max_ahead")
                );
                out.push((row, reason));
            } else {
                latest = latest.max(time);
            }
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_jump_is_an_outlier() {
        let rows = |latest, times: &[i64]| -> Vec<usize> {
            let bound = FutureBound { now_ms: 1000, ahead_ms: 100, deadline: 1001, latest };
            bound.outliers(times, &FrontEnd::default()).into_iter().map(|(row, _)| row).collect()
        };
        assert_eq!(rows(5, &[6, 1101, 7, 1100]), [1]);
        assert_eq!(rows(NEVER, &[9000, 7]), [0]);
        assert!(rows(5, &[1090, 1180, 1270]).is_empty());
        assert!(rows(NEVER, &[9000, 9001]).is_empty());
        assert!(rows(9001, &[20_000]).is_empty());
    }
}
