//! Sizes commits to the rate at which the cluster accepts records, like a congestion window.
//!
//! A commit comes early when its output and estimated changelog bytes fill the window.
//! At-least-once processing has no window until a commit is slow, and without a window or a memory
//! budget it does not slice its input.
//!
//! The window is about a second of writing, or 30 seconds without transactions, so a query with a
//! large fan-out makes progress under a quota. These are never divided between transactions:
//! - the effects of one record: all its matches, and the rows that it updates;
//! - the rows that tie in one partition of an OVER window whose frame includes ties;
//! - a processor's due timers, if there is no `state.max.bytes` or a timed operator follows it;
//! - the rows that a rebuild or migration changes in the sinks of tables.
//!
//! A commit comes late while input waits and the last one was slow. A changed group is written
//! whole, however few of its rows have changed, so frequent commits could take all the time.
//!
//! After a timeout, the application processes the next 50,000 rows one at a time. After another, or
//! one in a rebuild, it quadruples `transaction.timeout.ms` for the life of the process, up to 5
//! minutes. It keeps a timeout that you have set, and that of a fixed identity.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use wellhead_base::{Code, Error};
use wellhead_streams_engine::advice::FrontEnd;
use wellhead_streams_engine::engine::RecordCost;

/// The first window of frequent transactions.
const WINDOW_BYTES_INITIAL: usize = 1 << 20;
/// High latency alone must not shrink the window to nothing.
const WINDOW_BYTES_MIN: usize = 64 << 10;
const WINDOW_BYTES_AFTER_TIMEOUT: usize = 1 << 10;
const GROWTH_MAX: usize = 4;
/// How long the writes of one commit should take, with and without a transaction.
const TRANSACTION_TARGET_MS: i64 = 1_000;
const COMMIT_TARGET_MS: i64 = 30_000;
/// The window shrinks once the writes take this many times their target. If most of them rewrite
/// the same groups, a smaller window saves little time and divides the throughput.
const TARGET_TOLERANCE: i64 = 2;
/// While input waits, processing gets this many times as long as the last commit's writes.
const PROCESSING_RATIO: i64 = 4;
/// But no more than this, which leaves most of a transaction's default timeout.
const PROCESSING_MS_MAX: i64 = 3_000;
/// After a step was too large, this many rows are processed in minimal slices.
const MINIMAL_ROWS: usize = 50_000;

/// What one commit covers.
#[derive(Clone, Default)]
pub struct Work {
    pub started_ms: i64,
    pub rows: usize,
    /// See `StepCost::write_bytes`.
    pub bytes: usize,
    /// The time spent waiting for the producer.
    pub write_ms: i64,
    /// Known while slices are minimal.
    pub largest: Option<RecordCost>,
}

impl Work {
    /// Whether its size can explain a timeout.
    pub fn is_large(&self) -> bool {
        self.bytes >= WINDOW_BYTES_MIN
    }
}

pub struct Pacer {
    /// `commit.pacing`.
    pub delays_commits: bool,
    target_ms: i64,
    /// A commit is due at this size. None: no commit has been slow.
    window_bytes: Option<usize>,
    minimal_rows: usize,
    /// The greatest window while steps are minimal.
    ceiling_bytes: usize,
    /// How long the last commit has interrupted the processing.
    flush_ms: i64,
    open: Option<Work>,
    committing: Option<Work>,
}

impl Pacer {
    pub fn new(is_transactional: bool, commit_interval_ms: i64) -> Pacer {
        let starts_slowly = is_transactional && commit_interval_ms <= TRANSACTION_TARGET_MS;
        let target_ms = if is_transactional { TRANSACTION_TARGET_MS } else { COMMIT_TARGET_MS };
        Pacer {
            delays_commits: true,
            target_ms: target_ms.max(commit_interval_ms / 4),
            window_bytes: starts_slowly.then_some(WINDOW_BYTES_INITIAL),
            minimal_rows: 0,
            ceiling_bytes: usize::MAX,
            flush_ms: 0,
            open: None,
            committing: None,
        }
    }

    /// How much may be added before the next commit.
    pub fn room_bytes(&self) -> Option<usize> {
        let window = self.window_bytes?.min(self.ceiling_bytes);
        Some(window.saturating_sub(self.open.as_ref().map_or(0, |work| work.bytes)))
    }

    /// The least time between the starts of two commits while input waits.
    pub fn backlog_interval_ms(&self, transaction_timeout_ms: i64) -> i64 {
        let processing_ms_max = PROCESSING_MS_MAX.min(transaction_timeout_ms / 3);
        self.flush_ms + (PROCESSING_RATIO * self.flush_ms).min(processing_ms_max)
    }

    pub fn is_minimal(&self) -> bool {
        self.minimal_rows > 0
    }

    pub fn on_step(&mut self, step: Work) {
        if step.rows > 0 || step.bytes > 0 {
            let open =
                self.open.get_or_insert(Work { started_ms: step.started_ms, ..Work::default() });
            open.rows += step.rows;
            open.bytes = open.bytes.saturating_add(step.bytes);
            open.write_ms += step.write_ms;
            open.largest = open.largest.take().max(step.largest);
        }
    }

    /// A commit has written the open work, which took another `flush_ms`.
    pub fn on_flush(&mut self, flush_ms: i64) {
        self.on_commit();
        self.flush_ms = flush_ms;
        self.committing = self.open.take();
        let Some(Work { bytes, write_ms, .. }) = self.committing else { return };
        let (write_ms, window) = (write_ms + flush_ms, self.window_bytes.unwrap_or(usize::MAX));
        let fitting = (bytes as f64 * self.target_ms as f64 / write_ms.max(1) as f64) as usize;
        if write_ms > TARGET_TOLERANCE * self.target_ms {
            self.window_bytes = Some(fitting.max(WINDOW_BYTES_MIN).min(window));
        } else if write_ms <= self.target_ms && bytes >= window {
            self.window_bytes = Some(fitting.min(window.saturating_mul(GROWTH_MAX)));
        }
    }

    pub fn on_commit(&mut self) {
        let rows = self.committing.take().map_or(0, |work| work.rows);
        self.minimal_rows = self.minimal_rows.saturating_sub(rows);
        if !self.is_minimal() {
            self.ceiling_bytes = usize::MAX;
        }
    }

    /// Forgets the uncommitted work, and returns that of the oldest transaction.
    pub fn discard(&mut self) -> Option<Work> {
        let open = self.open.take();
        self.committing.take().or(open)
    }

    /// Continues with the smallest slices, and a window that starts small.
    pub fn minimize(&mut self) {
        (self.window_bytes, self.minimal_rows) = (Some(WINDOW_BYTES_AFTER_TIMEOUT), MINIMAL_ROWS);
    }

    /// Makes transactions smaller than one that has timed out. Returns false if most of it came
    /// from one minimal slice, which cannot be divided.
    pub fn on_timeout(&mut self, work: &Work) -> bool {
        let window = self.window_bytes.unwrap_or(usize::MAX).min(self.ceiling_bytes);
        let is_divisible = !self.is_minimal() || work.bytes / 2 < window;
        if self.is_minimal() && work.is_large() {
            self.ceiling_bytes = work.bytes / GROWTH_MAX;
        }
        self.minimize();
        is_divisible
    }
}

/// The `transaction.timeout.ms` of new producers. It grows for what cannot be divided.
pub struct TransactionTimeout {
    ms: AtomicI64,
    max_ms: i64,
}

impl TransactionTimeout {
    pub fn new(ms: i64, max_ms: i64) -> TransactionTimeout {
        TransactionTimeout { ms: ms.into(), max_ms: max_ms.max(ms) }
    }

    pub fn ms(&self) -> i64 {
        self.ms.load(Relaxed)
    }

    /// Returns false at the maximum.
    pub fn extend(&self) -> bool {
        self.ms.swap(self.max_ms.min(self.ms() * GROWTH_MAX as i64), Relaxed) < self.max_ms
    }

    pub fn exceeded_by(&self, what: &str, front_end: &FrontEnd) -> Error {
        let text = format!(
            "{what} must be written in one transaction, which takes more than {} ms. {}",
            self.ms(),
            front_end.choose(
                "Raise the producer_byte_rate quota, or transaction.timeout.ms and \
                 max.poll.interval.ms",
                "Raise the owner's producer_byte_rate quota, or the nodes' \
                 transaction.max.timeout.ms"
            )
        );
        Error::new(Code::INVALID_TRANSACTION_TIMEOUT, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commits a full window whose writes take this long.
    fn commit(pacer: &mut Pacer, flush_ms: i64) -> usize {
        let bytes = pacer.room_bytes().unwrap();
        pacer.on_step(Work { rows: 1, bytes, ..Work::default() });
        pacer.on_flush(flush_ms);
        pacer.room_bytes().unwrap()
    }

    #[test]
    fn the_window_stays_while_commits_are_a_little_slow() {
        let mut pacer = Pacer::new(true, 100);
        assert_eq!(commit(&mut pacer, 10), 4 << 20);
        assert_eq!(commit(&mut pacer, 1_500), 4 << 20);
        assert_eq!(commit(&mut pacer, 4_000), 1 << 20);
    }

    #[test]
    fn only_the_default_interval_is_paced_unasked() {
        use crate::run::Config;
        let paces = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter().copied().chain([("application.id", "app")]);
            Config::from_pairs(pairs).unwrap().paces_commits()
        };
        assert!(paces(&[]) && paces(&[("processing.guarantee", "exactly_once_v2")]));
        assert!(!paces(&[("commit.interval.ms", "1000")]) && !paces(&[("commit.pacing", "false")]));
        assert!(paces(&[("commit.pacing", "true"), ("commit.interval.ms", "50")]));
        assert!(Config::new("app", "").paces_commits());
        assert!(!Config { commit_interval_ms: 100, ..Config::new("app", "") }.paces_commits());
    }

    #[test]
    fn a_slow_commit_delays_the_next_within_the_transaction_timeout() {
        let mut pacer = Pacer::new(true, 100);
        commit(&mut pacer, 10);
        assert_eq!(pacer.backlog_interval_ms(10_000), 50);
        commit(&mut pacer, 1_000);
        assert_eq!(pacer.backlog_interval_ms(10_000), 1_000 + 3_000);
        assert_eq!(pacer.backlog_interval_ms(1_500), 1_000 + 500);
    }
}
