//! Paces the group commits of a busy directory while its syncs stall.
//!
//! A virtual machine has a quota of disk operations and CPU time per time window, and stalls until
//! the window ends once it is used up. Back-to-back syncs reach it at a modest load, and the stall
//! becomes the p99. Fewer, larger groups avoid that, at the price of a higher median. Paced commits
//! start at least 0.6 ms apart.
//!
//! Commits are judged in rounds. Pacing starts after two rounds of rapid commits with stalls. It
//! ends after a while, to find out whether it is still needed, and at once if it fails:
//!
//! - The rate of records falls, because the writers await each commit before they send more.
//! - The stalls continue, so they have another cause.
//!
//! After each failure, the next attempt waits twice as long.

/// From the start of one paced commit to that of the next.
const INTERVAL_US: i64 = 600;
const STALL_US_MIN: i64 = 4_000;
/// Stalls that are further apart do not decide the p99.
const STALL_DISTANCE_US_MAX: i64 = 1_000_000;
/// Pacing has failed after this many stalls in a row.
const PACED_STALLS_MAX: u32 = 4;
/// Pacing has failed if the rate of records falls below this share.
const PACED_RATE_PERCENT_MIN: i64 = 95;
/// A longer pause between two commits does not count towards the duration of a round.
const PAUSE_US_MAX: i64 = 2_000;
const ROUND_COMMITS: i64 = 256;
const PACING_US: i64 = 30_000_000;
const BACKOFF_US_MIN: i64 = 1_000_000;
const BACKOFF_DOUBLINGS_MAX: u32 = 7;

#[derive(Default)]
pub(crate) struct CommitPacer {
    round: Round,
    last_end_us: i64,
    /// The rounds with a stall in a row, and when the last one ended.
    stalls: u32,
    stalled_us: i64,
    /// The rate before pacing began. None: commits are not paced.
    unpaced_records_per_s: Option<i64>,
    /// When pacing ends, or else when it may start.
    until_us: i64,
    failures: u32,
}

#[derive(Default)]
struct Round {
    commits: i64,
    records: i64,
    duration_us: i64,
    has_stalled: bool,
}

impl CommitPacer {
    /// Records a commit. Returns how long to wait before the next, in microseconds.
    pub(crate) fn on_commit(&mut self, start_us: i64, end_us: i64, records: i64) -> i64 {
        let pause_us = start_us - std::mem::replace(&mut self.last_end_us, end_us);
        self.round.commits += 1;
        self.round.records += records;
        self.round.duration_us += pause_us.min(PAUSE_US_MAX) + (end_us - start_us);
        // A stall of the whole machine may also fall between two commits, but some hit a sync.
        self.round.has_stalled |= end_us - start_us >= STALL_US_MIN;
        if self.round.commits == ROUND_COMMITS {
            let round = std::mem::take(&mut self.round);
            self.end_round(&round, end_us);
        }

        let is_paced = self.unpaced_records_per_s.is_some() && end_us < self.until_us;
        if is_paced { (start_us + INTERVAL_US - end_us).max(0) } else { 0 }
    }

    fn end_round(&mut self, round: &Round, now_us: i64) {
        if now_us - self.stalled_us > STALL_DISTANCE_US_MAX {
            self.stalls = 0;
        }
        if round.has_stalled {
            (self.stalls, self.stalled_us) = (self.stalls + 1, now_us);
        }

        let records_per_s = round.records.saturating_mul(1_000_000) / round.duration_us.max(1);
        let is_rapid = round.duration_us < ROUND_COMMITS * INTERVAL_US;
        match self.unpaced_records_per_s {
            None if is_rapid
                && round.has_stalled
                && self.stalls >= 2
                && now_us >= self.until_us =>
            {
                self.switch(Some(records_per_s), now_us + PACING_US);
            }
            Some(_) if now_us >= self.until_us => {
                self.failures = 0;
                self.switch(None, now_us);
            }
            Some(before)
                if records_per_s < before / 100 * PACED_RATE_PERCENT_MIN
                    || self.stalls >= PACED_STALLS_MAX =>
            {
                self.switch(None, now_us + (BACKOFF_US_MIN << self.failures));
                self.failures = (self.failures + 1).min(BACKOFF_DOUBLINGS_MAX);
            }
            _ => {}
        }
    }

    fn switch(&mut self, unpaced_records_per_s: Option<i64>, until_us: i64) {
        (self.unpaced_records_per_s, self.until_us) = (unpaced_records_per_s, until_us);
        self.stalls = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYNC_US: i64 = 130;
    const WINDOW_US: i64 = 100_000;
    const RUN_US: i64 = 300_000_000;

    /// Gives a commit's records, from the time since the last one began.
    type Load = fn(i64) -> i64;
    const FIXED_RATE: Load = |elapsed_us| elapsed_us / 10;
    const FOUR_WRITERS: Load = |_| 4;

    /// The percentages of the time that commits stall and that they are delayed. The disk stalls
    /// for the rest of a window after `quota` syncs, or after `hiccup_us`.
    fn simulate(quota: i64, hiccup_us: i64, load: Load) -> (f64, f64) {
        let (mut pacer, mut previous_us, mut now_us) = (CommitPacer::default(), 0, 0);
        let (mut window, mut syncs, mut stalled_us, mut delayed_us) = (0, 0, 0, 0);
        while now_us < RUN_US {
            if now_us / WINDOW_US > window {
                (window, syncs) = (now_us / WINDOW_US, 0);
            }
            syncs += 1;
            let elapsed_us = now_us % WINDOW_US;
            let stalls = syncs > quota || elapsed_us >= hiccup_us;
            let stall_us = if stalls { WINDOW_US - elapsed_us } else { 0 };

            let end_us = now_us + stall_us + SYNC_US;
            let delay_us = pacer.on_commit(now_us, end_us, load(now_us - previous_us));
            (stalled_us, delayed_us) = (stalled_us + stall_us, delayed_us + delay_us);
            (previous_us, now_us) = (now_us, end_us + delay_us);
        }
        [stalled_us, delayed_us].map(|us| 100.0 * us as f64 / RUN_US as f64).into()
    }

    #[test]
    fn a_fixed_rate_stays_within_a_quota() {
        let (stalled, _) = simulate(650, WINDOW_US, FIXED_RATE);
        assert!(stalled < 0.2, "{stalled}");
    }

    #[test]
    fn a_disk_without_stalls_is_not_paced() {
        assert_eq!(simulate(i64::MAX, WINDOW_US, FIXED_RATE), (0.0, 0.0));
    }

    #[test]
    fn pacing_ends_if_it_slows_the_writers_by_a_tenth() {
        let (mut pacer, mut now_us) = (CommitPacer::default(), 0);
        let mut delays_of_a_round = |stall_us: i64| {
            let delays = (0..ROUND_COMMITS).map(|nth| {
                let end_us = now_us + 520 + if nth == 0 { stall_us } else { 0 };
                let delay_us = pacer.on_commit(now_us, end_us, 4);
                now_us = end_us + delay_us;
                delay_us
            });
            delays.filter(|&delay_us| delay_us > 0).count()
        };
        let delays = [5_000, 5_000, 0, 0].map(&mut delays_of_a_round);
        assert_eq!(delays, [0, 1, 255, 0]);
    }

    #[test]
    fn pacing_ends_if_it_slows_the_writers_or_does_not_help() {
        for (quota, hiccup_us, load) in
            [(650, WINDOW_US, FOUR_WRITERS), (i64::MAX, 90_000, FIXED_RATE)]
        {
            let (stalled, delayed) = simulate(quota, hiccup_us, load);
            assert!(stalled > 9.0 && delayed < 2.0, "{stalled} {delayed}");
        }
    }
}
