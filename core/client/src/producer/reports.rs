//! Delivery reports on their way to the application, and what is counted until they are there.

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

/// The queue of reports, and the bounds of what may wait. The queue itself is bounded by them: a
/// record counts until its report was polled.
pub(crate) struct ReportQueue {
    queue: Mutex<VecDeque<DeliveryReport>>,
    arrived: Condvar,
    wake: WakeFd,
    wanted: AtomicBool,
    /// The application has asked for reports, or for what comes with them: none is dropped.
    polled: AtomicBool,
    /// A record was refused; and the application has flushed since.
    refused: AtomicBool,
    flushed: AtomicBool,
    only_errors: bool,
    records_max: usize,
    bytes_max: usize,
    /// Records queued or in flight.
    outstanding: AtomicUsize,
    /// Records whose reports wait to be polled. Counted here before they leave `outstanding`, so
    /// that no record is missed.
    waiting: AtomicUsize,
    bytes: AtomicUsize,
    /// Every record that was sent before this time (monotonic microseconds) has its report. Kept
    /// while somebody waits for it.
    settled_us: AtomicI64,
    /// For those who wait for `outstanding` to be 0, or for `settled_us`.
    idle_lock: Mutex<()>,
    idle: Condvar,
    /// The driver is ending: nothing is admitted.
    closed: AtomicBool,
    /// It has ended: nobody waits for what cannot come any more.
    ended: AtomicBool,
    /// Troubles that belong to no record, for who asked for them; the oldest go when nobody takes
    /// them.
    connection_errors: Mutex<VecDeque<Error>>,
    /// Who is told of each report as it comes; then none of them is queued.
    listener: OnceLock<Listener>,
    /// Told whenever records have left `outstanding`.
    capacity_freed: Notify,
    /// Records and bytes that were acknowledged, by partition. One entry for each that was ever
    /// written to.
    acknowledged: Mutex<Sums>,
}

type Listener = Box<dyn Fn(&DeliveryReport) + Send + Sync>;

/// Troubles that wait at most.
const CONNECTION_ERRORS_MAX: usize = 32;

impl ReportQueue {
    pub fn new(records_max: usize, bytes_max: usize, only_errors: bool) -> Result<ReportQueue> {
        let wake = WakeFd::new()
            .map_err(|e| Error::new(Code::CRIT_SYS_RESOURCE, format!("eventfd: {e}")))?;
        Ok(ReportQueue {
            queue: Mutex::default(),
            arrived: Condvar::new(),
            wake,
            wanted: AtomicBool::new(true),
            polled: AtomicBool::new(false),
            refused: AtomicBool::new(false),
            flushed: AtomicBool::new(false),
            only_errors,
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

    /// Counts a record in, if there is room. A record larger than all the room still fits into an
    /// empty queue.
    pub fn admit(&self, bytes: usize) -> Result<()> {
        // Counted before it is looked whether the driver ends, and the driver, once it has said so,
        // fails what is counted (`Driver::run`): so a record that a closing producer took is
        // reported, or refused here, and never forgotten.
        let records =
            self.outstanding.fetch_add(1, Ordering::SeqCst) + self.waiting.load(Ordering::Relaxed);
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if records >= self.records_max || (before > 0 && before + bytes > self.bytes_max) {
            self.undo_admit(bytes);
            return if self.discard_unpolled() { self.admit(bytes) } else { Err(self.full()) };
        }
        if self.closed.load(Ordering::SeqCst) {
            self.undo_admit(bytes);
            return Err(Error::new(Code::STATE, "the producer is closed"));
        }
        Ok(())
    }
    /// Takes back an `admit`.
    pub fn undo_admit(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.release(1);
    }
    /// Why a record is refused. Whoever polls reports knows what makes room.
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
    /// A program that never polls reports would stay at a full queue for ever. When it answers a
    /// refusal by a flush, they make room; failures among them go to the log.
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
                "{failed} records were not delivered, and nobody asked for their reports: {e}"
            );
        }
        !gone.is_empty()
    }
    /// Nothing that was sent before is under way any more, and the application knows.
    pub fn flushed(&self) {
        self.flushed.store(self.refused.load(Ordering::SeqCst), Ordering::SeqCst);
    }
    /// The application asks for reports, now or later.
    pub fn mark_polled(&self) {
        self.polled.store(true, Ordering::SeqCst);
    }
    fn release(&self, records: usize) {
        if self.outstanding.fetch_sub(records, Ordering::AcqRel) == records {
            drop(self.idle_lock.lock());
            self.idle.notify_all();
        }
    }

    /// Reports and the queued bytes that end with them.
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
                if wanted && !(self.only_errors && r.error.is_none()) {
                    self.waiting.fetch_add(r.tokens.len(), Ordering::Relaxed);
                    queue.push_back(r);
                }
            }
            // Under the lock: whoever takes these reports finds the room that they make. Nothing
            // would wake it again.
            self.settle(ended, bytes);
            if was_empty && !queue.is_empty() {
                self.wake.raise();
            }
        }
        self.arrived.notify_all();
        self.capacity_freed.notify_waiters();
    }
    /// These have their reports.
    fn settle(&self, records: usize, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.release(records);
    }
    /// From now on `listener` has the reports, one for each batch, from a task of the runtime. It
    /// must not block. The first one stays.
    pub fn on_reports(&self, listener: impl Fn(&DeliveryReport) + Send + Sync + 'static) {
        let _ = self.listener.set(Box::new(listener));
    }
    /// Told whenever records have left the queue.
    pub fn capacity_freed(&self) -> &Notify {
        &self.capacity_freed
    }

    /// The bounds of what may wait, in records and bytes.
    pub fn bounds(&self) -> (usize, usize) {
        (self.records_max, self.bytes_max)
    }
    /// Records and bytes under way, and those acknowledged by partition.
    pub fn stats(&self) -> (usize, usize, Sums) {
        (self.outstanding(), self.bytes.load(Ordering::Relaxed), self.acknowledged.lock().clone())
    }

    pub fn poll(&self, max: usize, timeout: Duration) -> Vec<DeliveryReport> {
        self.mark_polled();
        let mut queue = self.queue.lock();
        if queue.is_empty() && !timeout.is_zero() {
            let until = Instant::now() + timeout.min(Duration::from_secs(86_400));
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
    pub fn outstanding(&self) -> usize {
        self.outstanding.load(Ordering::Acquire)
    }
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }
    pub fn fd(&self) -> RawFd {
        self.mark_polled();
        self.wake.raw()
    }
    /// Blocks until nothing is outstanding that was sent up to `sent_us`, or the time is over.
    /// Gives what is outstanding then; what others have sent since is not waited for and does not
    /// count.
    pub fn wait_settled(&self, sent_us: i64, timeout: Duration) -> usize {
        let until = Instant::now() + timeout.min(Duration::from_secs(86_400));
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
    /// The driver has ended: whoever waits here returns.
    pub fn end(&self) {
        self.ended.store(true, Ordering::SeqCst);
        // Each lock is passed once, so that none is between its look at `ended` and its wait.
        drop(self.queue.lock());
        self.arrived.notify_all();
        drop(self.idle_lock.lock());
        self.idle.notify_all();
        self.wake.raise();
    }
    /// Something went wrong that belongs to no record.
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
