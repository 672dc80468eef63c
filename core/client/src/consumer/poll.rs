//! The consumer's polling API. No call waits while it holds records, so it cannot return records of
//! a partition that was revoked, repositioned or paused during the wait.

use super::balance::PollQuotas;
use super::inner::{Inner, lock};
use super::queue::{CompletedFetch, QueueItem};
use super::state::{ConsumerState, Done, Readiness, Ready, event_of};
use super::{BorrowedBatch, Consumer, Event};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use wellhead_base::Result;
use wellhead_base::limits::FETCH_DECOMPRESSED_BYTES;
use wellhead_base::lock::MutexGuard;

/// Decoding may decompress megabytes, so it runs without the lock.
fn decode_unlocked(s: &mut MutexGuard<'_, ConsumerState>, fetch: &mut CompletedFetch) {
    if fetch.needs_decoding() {
        MutexGuard::unlocked(s, || fetch.read());
    }
}

impl Consumer {
    /// Waits up to `timeout` for events, and returns as soon as there are any, with at most
    /// `max_records` records in total.
    pub fn poll(&self, max_records: usize, timeout: Duration) -> Result<Vec<Event>> {
        self.poll_balanced(max_records, 1, timeout)
    }

    /// Like [`Self::poll`], but it spreads the records over `partitions` partitions or more, as far
    /// as these have prefetched any.
    #[doc(hidden)]
    pub fn poll_balanced(
        &self,
        max_records: usize,
        partitions: usize,
        timeout: Duration,
    ) -> Result<Vec<Event>> {
        let max = max_records.max(1);
        let found = self.wait_for(timeout, |s| {
            let mut out = s.take_events();
            self.gather(s, max, partitions, Done::Given, true, &mut out);
            (!out.is_empty() || self.inner().woken.swap(false, Ordering::Relaxed)).then_some(out)
        });
        Ok(found?.unwrap_or_default())
    }

    /// A function that ends the wait of the current or next [`Self::poll`], like Java's `wakeup`.
    #[doc(hidden)]
    pub fn waker(&self) -> Box<dyn Fn() + Send + Sync> {
        let inner = std::sync::Arc::downgrade(self.inner());
        Box::new(move || {
            let Some(inner) = inner.upgrade().filter(|i| i.cluster.check_not_forked().is_ok())
            else {
                return;
            };
            let state = lock(&inner);
            inner.woken.store(true, Ordering::Relaxed);
            drop(state);
            inner.arrived.notify_all();
        })
    }

    /// Like [`Self::poll`], for reading one record at a time without locking. Returns either one
    /// event or a borrowed batch, whose lease ends at the next call.
    pub fn poll_borrowed(&self, timeout: Duration) -> Result<(Vec<Event>, Option<BorrowedBatch>)> {
        let inner = self.inner();
        let found = self.wait_for(timeout, |s| {
            loop {
                if !s.queue.events.is_empty() {
                    return Some((s.next_event().into_iter().collect(), None));
                }
                match s.pop()? {
                    QueueItem::CompletedFetch(mut fetch) => {
                        decode_unlocked(s, &mut fetch);
                        if fetch.sets.is_empty() {
                            // Nothing for the application, or an error.
                            s.deliver(
                                fetch,
                                0,
                                Done::Given,
                                &inner.cfg,
                                || inner.cluster.now_ms(),
                                &mut Vec::new(),
                            );
                        } else if let Some(batch) = s.lease(fetch, &inner.cfg) {
                            return Some((Vec::new(), Some(batch)));
                        }
                    }
                    other => return Some((event_of(other).into_iter().collect(), None)),
                }
            }
        });
        Ok(found?.unwrap_or_default())
    }

    /// The async form of `poll_borrowed`, without a timeout. Cancel-safe.
    pub(crate) async fn next_borrowed(&self) -> Result<(Vec<Event>, Option<BorrowedBatch>)> {
        let inner = self.inner();
        loop {
            let mut arrived = std::pin::pin!(inner.arrived_async.notified());
            // Register before polling, so that no notification is lost.
            arrived.as_mut().enable();
            let (events, batch) = self.poll_borrowed(Duration::ZERO)?;
            if !events.is_empty() || batch.is_some() {
                return Ok((events, batch));
            }
            let _polls = PollGuard::begin(inner);
            arrived.await;
        }
    }

    /// Waits up to `timeout` until `records` records are available (an EOF counts as one), the
    /// buffer is full, or an event is pending. Consumes nothing. `Ready::No` clears
    /// [`Self::event_fd`] until more data arrives.
    pub fn ready(&self, records: usize, timeout: Duration) -> Result<Ready> {
        let inner = self.inner();
        let found = self.wait_for(timeout, |s| {
            loop {
                match s.readiness(records.max(1), &inner.cfg) {
                    Readiness::Known(Ready::No) => {
                        inner.fd.clear();
                        return None;
                    }
                    Readiness::Known(ready) => return Some(ready),
                    Readiness::NeedsDecoding(at, mut fetch) => {
                        decode_unlocked(s, &mut fetch);
                        s.put_in(at, fetch);
                    }
                }
            }
        });
        Ok(found?.unwrap_or(Ready::No))
    }

    /// Returns the next non-record event without blocking. Events come one at a time, so that a
    /// callback takes effect before the next. Rebalances and commit results precede all records;
    /// partition errors and EOFs follow their preceding records.
    pub fn next_event(&self) -> Result<Option<Event>> {
        self.wait_for(Duration::ZERO, |s| s.next_event())
    }

    /// Returns the next rebalance, commit result or connection error. Does not block or end leases.
    pub fn next_priority_event(&self) -> Result<Option<Event>> {
        self.wait_for(Duration::ZERO, |s| s.next_priority_event())
    }

    /// Returns up to `max` available records and EOFs, and no other events. Does not block. `done`
    /// selects when their offsets are stored (with `enable.auto.offset.store`).
    pub fn take(&self, max: usize, done: Done) -> Result<Vec<Event>> {
        let found = self.wait_for(Duration::ZERO, |s| {
            let mut out = Vec::new();
            self.gather(s, max, 1, done, false, &mut out);
            Some(out)
        });
        Ok(found?.unwrap_or_default())
    }

    /// Borrows up to `max` records, in batches that must be consumed in order. Returns none while
    /// an event is pending. Does not block. The next call ends the leases and redelivers untaken
    /// records.
    pub fn borrow_batches(&self, max: usize) -> Result<Vec<BorrowedBatch>> {
        let inner = self.inner();
        let found = self.wait_for(Duration::ZERO, |s| {
            s.end_leases();
            let (mut batches, mut records, mut decompressed) = (Vec::new(), 0, 0);
            while records < max
                && decompressed < FETCH_DECOMPRESSED_BYTES
                && s.queue.events.is_empty()
            {
                let Some(mut fetch) = s.pop_fetch() else { break };
                decode_unlocked(s, &mut fetch);
                decompressed += fetch.decompressed_bytes;
                if fetch.sets.is_empty() {
                    if !batches.is_empty() {
                        // Its error or end offset must not overtake the borrowed records.
                        s.put_in(0, fetch);
                        break;
                    }
                    s.deliver(
                        fetch,
                        0,
                        Done::Given,
                        &inner.cfg,
                        || inner.cluster.now_ms(),
                        &mut Vec::new(),
                    );
                    continue;
                }
                let more = s.lease_more(fetch, max - records, &inner.cfg);
                records += more.iter().map(|l| l.records().len()).sum::<usize>();
                batches.extend(more);
            }
            Some(batches)
        });
        Ok(found?.unwrap_or_default())
    }

    /// Marks all records returned by [`Self::take`] as processed.
    pub fn done(&self) -> Result<()> {
        self.lock_open()?.mark_processed();
        Ok(())
    }

    /// Returns all pending rebalances, commit results and connection errors. Counts as a poll; does
    /// not block.
    pub fn poll_events(&self) -> Result<Vec<Event>> {
        let found = self.wait_for(Duration::ZERO, |s| Some(s.take_events()));
        Ok(found?.unwrap_or_default())
    }

    /// Returns the events that remain after `close`: commit results and errors.
    pub fn last_events(&self) -> Vec<Event> {
        lock(self.inner()).take_events()
    }

    /// Collects up to `max` records, within the decompression limit of one call. `errors` includes
    /// partition errors.
    fn gather(
        &self,
        s: &mut MutexGuard<'_, ConsumerState>,
        max: usize,
        partitions: usize,
        done: Done,
        errors: bool,
        out: &mut Vec<Event>,
    ) {
        let inner = self.inner();
        let (mut given, mut decompressed) = (0, 0);
        let mut quotas = (partitions > 1).then(|| PollQuotas::new(max.div_ceil(partitions)));

        while given < max && decompressed < FETCH_DECOMPRESSED_BYTES.min(inner.cfg.queued_bytes_max)
        {
            if !errors && matches!(s.queue.items.front(), Some(QueueItem::Error(_))) {
                return;
            }
            if let Some(quotas) = &mut quotas {
                s.end_leases();
                quotas.select(&mut s.queue);
            }

            match s.pop() {
                None => return,
                Some(QueueItem::CompletedFetch(mut fetch)) => {
                    decode_unlocked(s, &mut fetch);
                    decompressed += fetch.decompressed_bytes;
                    let partition = fetch.tp.partition;
                    let quota = quotas.as_ref().map_or(max, |q| q.remaining(partition));
                    let count = s.deliver(
                        fetch,
                        quota.min(max - given),
                        done,
                        &inner.cfg,
                        || inner.cluster.now_ms(),
                        out,
                    );
                    quotas.iter_mut().for_each(|q| q.charge(partition, count));
                    given += count;
                }
                Some(other) => {
                    given += usize::from(!errors);
                    out.extend(event_of(other));
                }
            }
        }
    }

    /// Repeats `attempt` until it succeeds, the timeout passes or the consumer closes. Any poll
    /// marks earlier records as processed.
    fn wait_for<T>(
        &self,
        timeout: Duration,
        mut attempt: impl FnMut(&mut MutexGuard<'_, ConsumerState>) -> Option<T>,
    ) -> Result<Option<T>> {
        let inner = self.inner();
        let mut s = self.lock_open()?;
        s.mark_processed();
        s.clear_reported_fence();
        s.polling += 1;
        if std::mem::take(&mut s.poll_timed_out) {
            inner.notify_tasks(); // rejoin the group
        }

        // Read the clock only if a wait is needed.
        let (mut deadline, mut over) = (None, timeout.is_zero());
        let found = loop {
            let found = attempt(&mut s);
            if found.is_some() || over || s.closed {
                break found;
            }
            if std::mem::take(&mut s.capacity_freed) {
                inner.notify_tasks();
            }
            // An overflowing timeout means no timeout.
            match *deadline.get_or_insert_with(|| Instant::now().checked_add(timeout)) {
                Some(at) => over = inner.arrived.wait_until(&mut s, at).timed_out(),
                None => inner.arrived.wait(&mut s),
            }
        };

        s.polling -= 1;
        s.last_poll_ms = inner.cluster.now_ms();
        if s.idle() {
            inner.fd.clear();
        }

        // Waking the tasks costs more than delivering a hundred records.
        let notify = std::mem::take(&mut s.capacity_freed);
        drop(s);
        if notify {
            inner.notify_tasks();
        }
        Ok(found)
    }
}

/// Counts an async wait as polling, for `max.poll.interval.ms`.
struct PollGuard<'a>(&'a Inner);

impl<'a> PollGuard<'a> {
    fn begin(inner: &'a Inner) -> Self {
        lock(inner).polling += 1;
        Self(inner)
    }
}
impl Drop for PollGuard<'_> {
    fn drop(&mut self) {
        let mut s = lock(self.0);
        s.polling -= 1;
        s.last_poll_ms = self.0.cluster.now_ms();
    }
}
