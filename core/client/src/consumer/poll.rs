//! Reading: waiting for what the state has to give, and taking it. Everything is taken at once and
//! without a wait, so that nobody holds records while a partition is revoked, sought or paused.

use super::inner::{Inner, lock};
use super::queue::{CompletedFetch, QueueItem};
use super::state::{ConsumerState, Done, Readiness, Ready, event_of};
use super::{Consumer, Event, Loan};
use std::time::{Duration, Instant};
use wellhead_base::Result;
use wellhead_base::limits::FETCH_DECOMPRESSED_BYTES;
use wellhead_base::lock::MutexGuard;

/// Finds a load's next records. That may decompress megabytes: not under the lock.
fn decode_unlocked(s: &mut MutexGuard<'_, ConsumerState>, fetch: &mut CompletedFetch) {
    if fetch.needs_decoding() {
        MutexGuard::unlocked(s, || fetch.read());
    }
}

impl Consumer {
    /// Waits up to `timeout` for events; returns as soon as there are some. At most `max_records`
    /// records in all.
    pub fn poll(&self, max_records: usize, timeout: Duration) -> Result<Vec<Event>> {
        let max = max_records.max(1);
        let found = self.wait_for(timeout, |s| {
            let mut out = s.take_events();
            self.gather(s, max, Done::Given, true, &mut out);
            (!out.is_empty()).then_some(out)
        });
        Ok(found?.unwrap_or_default())
    }

    /// As `poll`, for who reads record by record: records are lent, many at a time, and each taken
    /// without asking the consumer. One event, or else a loan. The next call ends it.
    pub fn poll_loan(&self, timeout: Duration) -> Result<(Vec<Event>, Option<Loan>)> {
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

    /// As `poll_loan`, for who awaits it, for as long as it takes. It may be dropped at any time.
    pub(crate) async fn next_borrowed(&self) -> Result<(Vec<Event>, Option<Loan>)> {
        let inner = self.inner();
        loop {
            let mut arrived = std::pin::pin!(inner.arrived_async.notified());
            // From here on nothing is missed.
            arrived.as_mut().enable();
            let (events, batch) = self.poll_loan(Duration::ZERO)?;
            if !events.is_empty() || batch.is_some() {
                return Ok((events, batch));
            }
            let _polls = PollGuard::begin(inner);
            arrived.await;
        }
    }

    /// Waits up to `timeout` until `records` are there (an end of a partition counts as one), or as
    /// many as memory takes, or an event wants the program. Takes nothing. `No` makes the event
    /// descriptor unreadable until something more arrives.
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

    /// The next event that is no record. One at a time, so that what a callback does about one is
    /// known before the next. Rebalances and outcomes of commits come before all records, an error
    /// or the end of a partition behind the records before it. Does not block.
    pub fn next_event(&self) -> Result<Option<Event>> {
        self.wait_for(Duration::ZERO, |s| s.next_event())
    }

    /// The next event of those that come before all records. What is lent stays lent. Does not
    /// block.
    pub fn next_urgent(&self) -> Result<Option<Event>> {
        self.wait_for(Duration::ZERO, |s| s.next_priority_event())
    }

    /// What is there: at most `max` records and ends of partitions, in order, and no other event.
    /// Does not block. `done` says when the records count as done, so that they may be committed
    /// (enable.auto.offset.store).
    pub fn take(&self, max: usize, done: Done) -> Result<Vec<Event>> {
        let found = self.wait_for(Duration::ZERO, |s| {
            let mut out = Vec::new();
            self.gather(s, max, done, false, &mut out);
            Some(out)
        });
        Ok(found?.unwrap_or_default())
    }

    /// At most `max` records as loans, to be taken in this order; none while an event comes first.
    /// Does not block. The next call ends them, and what was not taken comes again.
    pub fn lend(&self, max: usize) -> Result<Vec<Loan>> {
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
                        // What it ends with must not overtake what is lent.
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

    /// The records that `take` gave so far are done with.
    pub fn done(&self) -> Result<()> {
        self.lock_open()?.mark_processed();
        Ok(())
    }

    /// The events that come before all records: rebalances, outcomes of commits, news of the
    /// cluster. Counts as a poll; does not block.
    pub fn poll_events(&self) -> Result<Vec<Event>> {
        let found = self.wait_for(Duration::ZERO, |s| Some(s.take_events()));
        Ok(found?.unwrap_or_default())
    }

    /// What a consumer that is closed has still to tell: outcomes of its last commits, errors.
    pub fn last_events(&self) -> Vec<Event> {
        lock(self.inner()).take_events()
    }

    /// Takes records until there are `max`, or their batches have opened to what one call may hold.
    /// `errors`: those at a place, too.
    fn gather(
        &self,
        s: &mut MutexGuard<'_, ConsumerState>,
        max: usize,
        done: Done,
        errors: bool,
        out: &mut Vec<Event>,
    ) {
        let inner = self.inner();
        let (mut given, mut decompressed) = (0, 0);
        while given < max && decompressed < FETCH_DECOMPRESSED_BYTES {
            if !errors && matches!(s.queue.items.front(), Some(QueueItem::Error(_))) {
                return;
            }
            match s.pop() {
                None => return,
                Some(QueueItem::CompletedFetch(mut fetch)) => {
                    decode_unlocked(s, &mut fetch);
                    decompressed += fetch.decompressed_bytes;
                    given += s.deliver(
                        fetch,
                        max - given,
                        done,
                        &inner.cfg,
                        || inner.cluster.now_ms(),
                        out,
                    );
                }
                Some(other) => {
                    given += usize::from(!errors);
                    out.extend(event_of(other));
                }
            }
        }
    }

    /// Tries until something is found, the time is over or the consumer closes. Whoever asks for
    /// more is done with what it held.
    fn wait_for<T>(
        &self,
        timeout: Duration,
        mut attempt: impl FnMut(&mut MutexGuard<'_, ConsumerState>) -> Option<T>,
    ) -> Result<Option<T>> {
        let inner = self.inner();
        let mut s = self.lock_open()?;
        s.mark_processed();
        s.polling += 1;
        if std::mem::take(&mut s.poll_timed_out) {
            inner.notify_tasks(); // The group is joined again.
        }
        // Asked for only where something has to be waited for.
        let (mut deadline, mut over) = (None, timeout.is_zero());
        let found = loop {
            let found = attempt(&mut s);
            if found.is_some() || over || s.closed {
                break found;
            }
            if std::mem::take(&mut s.capacity_freed) {
                inner.notify_tasks();
            }
            // A time too far off for the clock is for ever.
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
        // Waking the tasks costs more than giving out a hundred records.
        let notify = std::mem::take(&mut s.capacity_freed);
        drop(s);
        if notify {
            inner.notify_tasks();
        }
        Ok(found)
    }
}

/// Somebody waits without a thread, which is polling as well.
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
