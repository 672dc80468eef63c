//! A node's wall clock, checked against the quorum's so that one wrong clock cannot delete data.
//!
//! `cluster::clock_check` samples the voters' clocks. Their median is kept as an offset from the
//! monotonic clock, so a step of the local clock shows at once, without another sample.
//!
//! Expiry reads `Clock::expiry_ms`, which has no value while the quorum does not confirm the node's
//! clock.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64};
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::Clock;

const UNKNOWN: i64 = i64::MIN;
/// Leaves room for the delay of a sample.
const SKEW_MAX_FLOOR_MS: i64 = 5_000;

/// The clock of a node's logs and coordinators. On a standalone node it is the machine's.
#[derive(Debug)]
pub struct QuorumClock {
    pub(crate) machine: Arc<dyn Clock>,
    /// Negative if the check is disabled.
    skew_max_ms: i64,
    /// The quorum's wall-clock time minus the monotonic time.
    quorum_offset_ms: AtomicI64,
    /// No majority has agreed yet, or the last one that responded did not.
    is_unconfirmed: AtomicBool,
    /// The last samples showed the machine's clock to be wrong.
    is_outvoted: AtomicBool,
}

impl QuorumClock {
    pub(crate) fn new(machine: Arc<dyn Clock>, skew_max_ms: i64) -> Self {
        Self {
            machine,
            skew_max_ms: if skew_max_ms < 0 { -1 } else { skew_max_ms.max(SKEW_MAX_FLOOR_MS) },
            quorum_offset_ms: UNKNOWN.into(),
            is_unconfirmed: false.into(),
            is_outvoted: false.into(),
        }
    }

    pub(crate) fn is_checked(&self) -> bool {
        self.skew_max_ms >= 0
    }

    /// Nothing expires until a majority agrees with this clock.
    pub(crate) fn require_quorum(&self) {
        self.is_unconfirmed.store(self.is_checked(), SeqCst);
    }

    /// Takes the wall clocks of some of `voters` nodes and this machine's from the same moment,
    /// each minus the monotonic time. Without a majority of samples, the previous result holds.
    pub(crate) fn on_samples(&self, own_offset_ms: i64, offsets_ms: &mut [i64], voters: usize) {
        if offsets_ms.len() <= voters / 2 {
            return;
        }
        offsets_ms.sort_unstable();
        let median = offsets_ms[(offsets_ms.len() - 1) / 2];
        let agreed = offsets_ms.iter().filter(|ms| self.agree(**ms, median)).count() > voters / 2;
        if agreed {
            self.quorum_offset_ms.store(median, SeqCst);
            self.is_outvoted.store(!self.agree(own_offset_ms, median), SeqCst);
        }
        self.is_unconfirmed.store(!agreed, SeqCst);
    }

    /// How far the machine's clock is ahead of the quorum's, if that exceeds the limit.
    pub(crate) fn skew_ms(&self) -> Option<i64> {
        let (own, quorum) = self.read();
        (!self.agree(own, quorum)).then(|| own.saturating_sub(quorum))
    }

    /// The machine's time and the quorum's.
    fn read(&self) -> (i64, i64) {
        let own = self.machine.wall_ms();
        match self.quorum_offset_ms.load(SeqCst) {
            UNKNOWN => (own, own),
            offset => (own, offset.saturating_add(self.mono_ms())),
        }
    }

    fn agree(&self, a_ms: i64, b_ms: i64) -> bool {
        a_ms.abs_diff(b_ms) <= self.skew_max_ms.unsigned_abs()
    }
}

impl Clock for QuorumClock {
    /// The quorum's time replaces a wrong one: what a slow clock dates would expire early on every
    /// node. A step forward counts until it is outvoted, since the machine may have been suspended.
    fn wall_ms(&self) -> i64 {
        let (own, quorum) = self.read();
        let is_wrong = !self.agree(own, quorum) && (own < quorum || self.is_outvoted.load(SeqCst));
        if is_wrong && !(bugs::on(Bug::SlowClockDates) && own < quorum) { quorum } else { own }
    }
    fn expiry_ms(&self) -> Option<i64> {
        if self.is_unconfirmed.load(SeqCst) {
            return None;
        }
        let (own, quorum) = self.read();
        if bugs::on(Bug::FastClockExpires) && own > quorum {
            return Some(own);
        }
        self.agree(own, quorum).then_some(own.min(quorum))
    }
    fn mono_ms(&self) -> i64 {
        self.machine.mono_ms()
    }
    fn mono_us(&self) -> i64 {
        self.machine.mono_us()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_700_000_000_000;
    const DAY: i64 = 86_400_000;

    #[derive(Debug)]
    struct Machine(AtomicI64);

    impl Clock for Machine {
        fn wall_ms(&self) -> i64 {
            self.0.load(SeqCst)
        }
        fn mono_ms(&self) -> i64 {
            0
        }
    }

    fn member(skew_max_ms: i64) -> (Arc<Machine>, QuorumClock) {
        let machine = Arc::new(Machine(NOW.into()));
        let clock = QuorumClock::new(machine.clone(), skew_max_ms);
        assert_eq!(clock.expiry_ms(), Some(NOW), "a standalone node trusts its clock");
        clock.require_quorum();
        (machine, clock)
    }

    #[test]
    fn expiry_needs_a_majority_that_agrees() {
        for (samples, voters, expected) in [
            (&[NOW][..], 3, None),
            (&[NOW, NOW - DAY], 3, None),
            (&[NOW, NOW + DAY], 2, None),
            (&[NOW, NOW - DAY, NOW - DAY], 3, None),
            (&[NOW, i64::MIN, i64::MAX], 3, None),
            (&[NOW, NOW, NOW + DAY, NOW + DAY], 5, None),
            (&[NOW, NOW, NOW + DAY], 3, Some(NOW)),
            (&[NOW, NOW, NOW, NOW - DAY], 5, Some(NOW)),
            (&[NOW, NOW - 900], 3, Some(NOW - 900)),
        ] {
            let (_, clock) = member(60_000);
            clock.on_samples(NOW, &mut samples.to_vec(), voters);
            assert_eq!(clock.expiry_ms(), expected, "{samples:?} of {voters}");
        }
        assert_eq!(member(-1).1.expiry_ms(), Some(NOW));
    }

    #[test]
    fn a_step_suspends_expiry_before_the_next_sample() {
        for step in [DAY, -DAY] {
            let (machine, clock) = member(60_000);
            clock.on_samples(NOW, &mut [NOW; 3], 3);
            machine.0.store(NOW + step, SeqCst);
            assert_eq!((clock.expiry_ms(), clock.wall_ms()), (None, NOW + step.max(0)));
            clock.on_samples(NOW + step, &mut [NOW + step], 3);
            assert_eq!(clock.expiry_ms(), None, "an isolated node confirms itself");
            clock.on_samples(NOW + step, &mut [NOW + step, NOW, NOW], 3);
            assert_eq!((clock.expiry_ms(), clock.wall_ms()), (None, NOW));
            assert_eq!(clock.skew_ms(), Some(step));
            clock.on_samples(NOW + step, &mut [NOW + step; 3], 3);
            assert_eq!((clock.expiry_ms(), clock.wall_ms()), (Some(NOW + step), NOW + step));
        }
    }
}
