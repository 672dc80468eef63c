//! The delivery report queue, and accounting for the producer's queue limits.

use super::DeliveryReport;
use std::collections::{BTreeMap, VecDeque};
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use wellhead_base::lock::{Condvar, Mutex};
use wellhead_base::{Code, Error, Result};
use wellhead_net::WakeFd;

/// Records and bytes by topic and partition.
type Sums = BTreeMap<(Arc<str>, i32), (u64, u64)>;

/// Pending delivery reports. The queue is bounded, because a record counts against the limit until
/// its report is polled.
pub(crate) struct ReportQueue {
    queue: Mutex<VecDeque<DeliveryReport>>,
    arrived: Condvar,
    wake: WakeFd,
    wanted: AtomicBool,
    /// The application uses reports, so none may be discarded.
    polled: AtomicBool,
    /// A send failed with `QUEUE_FULL`. `flushed` is set by a flush after that.
    refused: AtomicBool,
    flushed: AtomicBool,
    only_errors: AtomicBool,
    /// The tokens of the successes that `only_errors` has dropped. None until first requested.
    unreported: Mutex<Option<Vec<u64>>>,
    records_max: usize,
    bytes_max: usize,
    /// Records queued or in flight.
    outstanding: AtomicUsize,
    /// Records whose reports wait to be polled. Counted here before they leave `outstanding`, so
    /// that no record is missed.
    waiting: AtomicUsize,
    bytes: AtomicUsize,
    /// All records sent before this monotonic time have a report. Updated only during a flush.
    settled_us: AtomicI64,
    /// For waiting on `outstanding` or `settled_us`.
    idle_lock: Mutex<()>,
    idle: Condvar,
    /// The driver is stopping, so sends are rejected.
    closed: AtomicBool,
    /// The driver has stopped, so waits return at once.
    ended: AtomicBool,
    /// When full, the oldest are dropped.
    connection_errors: Mutex<VecDeque<Error>>,
    /// If set, receives the reports instead of the queue.
    listener: OnceLock<Listener>,
    /// Notified when `outstanding` decreases.
    capacity_freed: Notify,
    /// Records and bytes that were acknowledged, by partition. One entry for each that was ever
    /// written to.
    acknowledged: Mutex<Sums>,
}

type Listener = Box<dyn Fn(&DeliveryReport) + Send + Sync>;

const CONNECTION_ERRORS_MAX: usize = 32;

impl ReportQueue {
    pub fn new(records_max: usize, bytes_max: usize, only_errors: bool) -> Result<ReportQueue> {
        let wake = WakeFd::new().map_err(|e| {
            Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot create an event descriptor: {e}"))
        })?;
        Ok(ReportQueue {
            queue: Mutex::default(),
            arrived: Condvar::new(),
            wake,
            wanted: AtomicBool::new(true),
            polled: AtomicBool::new(false),
            refused: AtomicBool::new(false),
            flushed: AtomicBool::new(false),
            only_errors: AtomicBool::new(only_errors),
            unreported: Mutex::default(),
            records_max,
            bytes_max,
            outstanding: AtomicUsize::new(0),
            waiting: AtomicUsize::new(0),
            bytes: AtomicUsize::new(0),
            settled_us: AtomicI64::new(i64::MIN),
            idle_lock: Mutex::default(),
            idle: Condvar::new(),
            closed: AtomicBool::new(false),
            ended: AtomicBool::new(false),
            connection_errors: Mutex::default(),
            listener: OnceLock::new(),
            capacity_freed: Notify::new(),
            acknowledged: Mutex::default(),
        })
    }

    /// Reserves queue space for a record. An empty queue accepts a record of any size.
    pub fn admit(&self, bytes: usize) -> Result<()> {
        // Count first, then check `closed`. The driver sets `closed` first, then fails all counted
        // records (`Driver::run`). So a concurrent record is either rejected here or reported.
        let records =
            self.outstanding.fetch_add(1, Ordering::SeqCst) + self.waiting.load(Ordering::Relaxed);
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if records >= self.records_max || (before > 0 && before + bytes > self.bytes_max) {
            self.undo_admit(1, bytes);
            return if self.discard_unpolled() { self.admit(bytes) } else { Err(self.full()) };
        }
        if self.closed.load(Ordering::SeqCst) {
            self.undo_admit(1, bytes);
            return Err(Error::new(Code::STATE, "the producer is closed"));
        }
        Ok(())
    }
    /// Like `admit`, for several records or none. Returns whether they fit.
    pub fn try_admit_all(&self, records: usize, bytes: usize) -> bool {
        let queued = self.outstanding.fetch_add(records, Ordering::SeqCst) + self.waiting();
        let fit = self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes <= self.bytes_max
            && queued + records <= self.records_max
            && !self.closed.load(Ordering::SeqCst);
        if !fit {
            self.undo_admit(records, bytes);
        }
        fit
    }
    pub fn undo_admit(&self, records: usize, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.release(records);
    }
    /// The `QUEUE_FULL` error, with a hint for applications that never poll reports.
    #[cold]
    fn full(&self) -> Error {
        let waiting = self.waiting();
        self.refused.store(true, Ordering::SeqCst);
        if waiting == 0 || self.polled.load(Ordering::SeqCst) {
            return Error::code(Code::QUEUE_FULL);
        }
        let text = format!(
            "the queue is full: {waiting} delivery reports wait to be polled, or dropped by a flush"
        );
        Error::new(Code::QUEUE_FULL, text)
    }
    /// An application that never polls reports would keep a full queue forever. If it flushes after
    /// `QUEUE_FULL`, discard the reports and log their failures.
    #[cold]
    fn discard_unpolled(&self) -> bool {
        if self.polled.load(Ordering::SeqCst) || !self.flushed.swap(false, Ordering::SeqCst) {
            return false;
        }
        self.refused.store(false, Ordering::SeqCst);
        let gone = self.take(usize::MAX, &mut self.queue.lock());
        let failed: usize = gone.iter().filter(|r| r.error.is_some()).map(|r| r.tokens.len()).sum();
        if let Some(e) = gone.iter().find_map(|r| r.error.as_ref()) {
            tracing::warn!(
                "{failed} records were not delivered, and their delivery reports were never \
                 polled: {e}"
            );
        }
        !gone.is_empty()
    }
    /// Called after a complete flush.
    pub fn flushed(&self) {
        self.flushed.store(self.refused.load(Ordering::SeqCst), Ordering::SeqCst);
    }
    pub fn mark_polled(&self) {
        self.polled.store(true, Ordering::SeqCst);
    }
    fn release(&self, records: usize) {
        if self.outstanding.fetch_sub(records, Ordering::AcqRel) == records {
            drop(self.idle_lock.lock());
            self.idle.notify_all();
        }
    }

    /// Publishes reports, each with the queue bytes that it releases.
    pub fn push(&self, reports: Vec<(DeliveryReport, usize)>) {
        if reports.is_empty() {
            return;
        }

        let wanted = self.wanted.load(Ordering::Relaxed);
        let (mut ended, mut bytes) = (0, 0);
        {
            let mut acknowledged = self.acknowledged.lock();
            for (r, queued) in reports.iter().filter(|(r, _)| r.error.is_none()) {
                let sum = acknowledged.entry((r.topic.clone(), r.partition)).or_default();
                *sum = (sum.0 + r.tokens.len() as u64, sum.1 + *queued as u64);
            }
        }

        if let Some(listener) = self.listener.get() {
            for (r, queued) in &reports {
                ended += r.tokens.len();
                bytes += queued;
                listener(r);
            }
            self.settle(ended, bytes);
        } else {
            let mut queue = self.queue.lock();
            let was_empty = queue.is_empty();
            for (r, queued) in reports {
                ended += r.tokens.len();
                bytes += queued;
                if r.error.is_none() && self.only_errors.load(Ordering::Relaxed) {
                    if let Some(unreported) = &mut *self.unreported.lock() {
                        unreported.extend(r.tokens.iter().filter(|token| **token != 0));
                    }
                } else if wanted {
                    self.waiting.fetch_add(r.tokens.len(), Ordering::Relaxed);
                    queue.push_back(r);
                }
            }

            // Release space under the lock: a thread that polls these reports must see it, because
            // no further wakeup follows.
            self.settle(ended, bytes);
            if was_empty && !queue.is_empty() {
                self.wake.raise();
            }
        }

        self.arrived.notify_all();
        self.capacity_freed.notify_waiters();
    }
    /// Releases the queue space of reported records.
    fn settle(&self, records: usize, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.release(records);
    }
    /// Sends all future reports to `listener`. It runs on the runtime and must not block. Only the
    /// first listener is kept.
    pub fn on_reports(&self, listener: impl Fn(&DeliveryReport) + Send + Sync + 'static) {
        let _ = self.listener.set(Box::new(listener));
    }
    /// Notified when queue space is released.
    pub fn capacity_freed(&self) -> &Notify {
        &self.capacity_freed
    }

    /// The queue limits in records and bytes.
    pub fn bounds(&self) -> (usize, usize) {
        (self.records_max, self.bytes_max)
    }
    /// Outstanding records and bytes, and acknowledged totals by partition.
    pub fn stats(&self) -> (usize, usize, Sums) {
        (self.outstanding(), self.bytes.load(Ordering::Relaxed), self.acknowledged.lock().clone())
    }

    pub fn poll(&self, max: usize, timeout: Duration) -> Vec<DeliveryReport> {
        self.mark_polled();
        let mut queue = self.queue.lock();
        if queue.is_empty() && !timeout.is_zero() {
            let until = Instant::now() + timeout.min(Duration::from_hours(24));
            while queue.is_empty()
                && self.connection_errors.lock().is_empty()
                && !self.ended.load(Ordering::SeqCst)
            {
                if self.arrived.wait_until(&mut queue, until).timed_out() {
                    break;
                }
            }
        }
        self.take(max, &mut queue)
    }
    fn take(&self, max: usize, queue: &mut VecDeque<DeliveryReport>) -> Vec<DeliveryReport> {
        let n = queue.len().min(max);
        let out: Vec<DeliveryReport> = queue.drain(..n).collect();
        if queue.is_empty() && self.connection_errors.lock().is_empty() {
            self.wake.clear();
        }
        self.waiting.fetch_sub(out.iter().map(|r| r.tokens.len()).sum(), Ordering::Relaxed);
        out
    }
    pub fn set_wanted(&self, wanted: bool) {
        if wanted {
            self.mark_polled();
        }
        self.wanted.store(wanted, Ordering::Relaxed);
    }
    pub fn report_successes(&self) -> bool {
        self.only_errors.swap(false, Ordering::Relaxed)
    }
    pub fn take_unreported_tokens(&self) -> Option<Vec<u64>> {
        let take = || self.unreported.lock().replace(Vec::new()).unwrap_or_default();
        self.only_errors.load(Ordering::Relaxed).then(take)
    }
    pub fn outstanding(&self) -> usize {
        self.outstanding.load(Ordering::SeqCst)
    }
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }
    pub fn fd(&self) -> RawFd {
        self.mark_polled();
        self.wake.raw()
    }
    /// Blocks until all records sent up to `sent_us` have a report, and returns 0. After a timeout,
    /// returns the outstanding count.
    pub fn wait_settled(&self, sent_us: i64, timeout: Duration) -> usize {
        let until = Instant::now() + timeout.min(Duration::from_hours(24));
        let settled = || self.settled_us.load(Ordering::SeqCst) > sent_us;
        let mut lock = self.idle_lock.lock();
        while self.outstanding() > 0 && !settled() && !self.ended.load(Ordering::SeqCst) {
            if self.idle.wait_until(&mut lock, until).timed_out() {
                break;
            }
        }
        drop(lock);
        if settled() { 0 } else { self.outstanding() }
    }
    /// Every record that was sent before `us` has its report.
    pub fn settled_before(&self, us: i64) {
        if self.settled_us.fetch_max(us, Ordering::SeqCst) < us {
            drop(self.idle_lock.lock());
            self.idle.notify_all();
        }
    }
    /// Nothing is admitted from now on.
    pub fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
    }
    /// Wakes all waiters after the driver has stopped.
    pub fn end(&self) {
        self.ended.store(true, Ordering::SeqCst);
        // Take each lock once, so that no waiter is between checking `ended` and sleeping.
        drop(self.queue.lock());
        self.arrived.notify_all();
        drop(self.idle_lock.lock());
        self.idle.notify_all();
        self.wake.raise();
    }
    pub fn push_connection_error(&self, e: Error) {
        // Under the queue's lock, as `poll` decides under it whether the descriptor stays readable.
        let queue = self.queue.lock();
        let mut errors = self.connection_errors.lock();
        if errors.len() == CONNECTION_ERRORS_MAX {
            errors.pop_front();
        }
        errors.push_back(e);
        self.wake.raise();
        drop((errors, queue));
        self.arrived.notify_all();
    }
    pub fn take_connection_errors(&self) -> Vec<Error> {
        let queue = self.queue.lock();
        let out = self.connection_errors.lock().drain(..).collect();
        if queue.is_empty() {
            self.wake.clear();
        }
        out
    }
}
