//! Downloads that all readers share, in a bounded amount of memory.
//!
//! A download reserves its memory first, and stays pinned until its readers have finished it or
//! have gone. Further downloads wait in line, so that many readers cannot evict each other's unread
//! data.
//!
//! A prefetch must not take the link from a download that a reader waits for. So prefetches may
//! only raise the bytes in flight to twice those of the downloads that began and ended within the
//! last second. On a fast link that grows like TCP's slow start. On a slow link it is nothing, and
//! one prefetch runs only while no other download does. It is cancelled if a reader then waits for
//! other bytes. So are the prefetches of a link that has become slow.
//!
//! The cache is in memory so that cold reads need no disk space and do not compete with the
//! producers' writes.

use parking_lot::Mutex;
use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout};
use wellhead_base::{Error, Result};
use wellhead_bucket::BoxFuture;
use wellhead_net::task::Task;

/// How long a download stays pinned before its first read, and after each read.
const UNREAD_PIN: Duration = Duration::from_secs(5);
const READ_PIN: Duration = Duration::from_secs(1);
/// How long readers get a download's error before it is tried again.
const FAILURE_HOLD: Duration = Duration::from_secs(1);
/// The downloads of this period measure the link.
const LINK_PERIOD: Duration = Duration::from_secs(1);
/// The bytes in flight may be this multiple of what that period has delivered.
const IN_FLIGHT_GAIN: u32 = 2;
/// A prefetch that takes this long shows that the link has become slower.
const PREFETCH_TIME_MAX: Duration = LINK_PERIOD.saturating_mul(IN_FLIGHT_GAIN + 1);
/// How often a prefetch checks whether it delays a reader.
const YIELD_INTERVAL: Duration = Duration::from_millis(100);

/// A range of an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub name: String,
    pub start: u64,
    pub end: u64,
}

impl Key {
    fn bytes(&self) -> u64 {
        self.end - self.start
    }
}

pub(crate) type Value = Arc<dyn Any + Send + Sync>;

pub(crate) struct Download {
    pub value: BoxFuture<'static, Result<Value>>,
    /// Called once the cache has the outcome.
    pub on_done: Arc<dyn Fn() + Send + Sync>,
}

pub(crate) struct Cache {
    budget: u64,
    /// The least that a slot is charged, which bounds their number.
    slot_bytes_min: u64,
    state: Mutex<State>,
    /// Held by the first of the downloads that wait for memory.
    queue: tokio::sync::Mutex<()>,
    unpinned: Notify,
}

#[derive(Default)]
struct State {
    slots: BTreeMap<Key, Slot>,
    /// The ready slots by their last use.
    by_use: BTreeMap<u64, Key>,
    uses: u64,
    bytes: u64,
    loading_bytes: u64,
    /// When the recent downloads began, and their sizes, in the order in which they ended.
    delivered: VecDeque<(Instant, u64)>,
}

enum Slot {
    Loading {
        /// Closed when the download ends. A `watch` would wake its readers in random order.
        done: Arc<Semaphore>,
        /// A reader has asked for it.
        is_wanted: bool,
    },
    Ready {
        value: Value,
        last_use: u64,
        reads: u32,
        pinned_until: Instant,
    },
    Failed(Error),
}

impl Cache {
    pub fn new(budget: u64, slot_bytes_min: u64) -> Arc<Cache> {
        let (state, queue, unpinned) = Default::default();
        Arc::new(Cache { budget, slot_bytes_min, state, queue, unpinned })
    }

    pub fn bytes(&self) -> u64 {
        self.state.lock().bytes
    }

    fn cost(&self, key: &Key) -> u64 {
        key.bytes().max(self.slot_bytes_min)
    }

    /// Returns the value and how often it has been read, or starts its download. With `pins`, the
    /// value stays pinned for a moment, or until [`Self::unpin`].
    pub fn poll(
        self: &Arc<Self>,
        key: &Key,
        download: &dyn Fn() -> Download,
        pins: bool,
    ) -> Poll<Result<(Value, u32)>> {
        let state = &mut *self.state.lock();
        match state.slots.get_mut(key) {
            Some(Slot::Ready { value, last_use, reads, pinned_until }) => {
                state.uses += 1;
                let moved = state.by_use.remove(&std::mem::replace(last_use, state.uses));
                state.by_use.extend(moved.map(|key| (state.uses, key)));
                if pins {
                    *pinned_until = Instant::now() + READ_PIN;
                } else if *reads == 0 {
                    *pinned_until = Instant::now();
                    self.unpinned.notify_one();
                }
                *reads = reads.saturating_add(1);
                return Poll::Ready(Ok((value.clone(), *reads)));
            }
            Some(Slot::Failed(error)) => return Poll::Ready(Err(error.clone())),
            Some(Slot::Loading { is_wanted, .. }) => *is_wanted = true,
            None => self.start(state, key, download(), None),
        }
        Poll::Pending
    }

    pub fn unpin(&self, key: &Key) {
        if let Some(Slot::Ready { pinned_until, .. }) = self.state.lock().slots.get_mut(key) {
            *pinned_until = Instant::now();
            self.unpinned.notify_one();
        }
    }

    /// Waits until the key is not being downloaded.
    pub async fn loaded(&self, key: &Key) {
        let done = match self.state.lock().slots.get(key) {
            Some(Slot::Loading { done, .. }) => done.clone(),
            _ => return,
        };
        let _ = done.acquire().await;
    }

    /// Starts a download that no reader needs yet. Returns false if the link has no room for it, or
    /// half of the memory is pinned.
    pub fn prefetch(self: &Arc<Self>, key: &Key, download: &dyn Fn() -> Download) -> bool {
        let (state, now) = (&mut *self.state.lock(), Instant::now());
        if state.slots.contains_key(key) {
            return true;
        }
        let Some(patience) = state.prefetch_patience(key) else { return false };
        let pinned = state.slots.iter().filter(|(_, slot)| slot.is_pinned(now));
        let pinned_bytes = state.loading_bytes + pinned.map(|(key, _)| self.cost(key)).sum::<u64>();
        let has_memory = self.queue.try_lock().is_ok()
            && pinned_bytes + self.cost(key) <= self.budget / 2
            && self.try_reserve(state, key);
        if has_memory {
            self.start(state, key, download(), Some(patience));
        }
        has_memory
    }

    /// A prefetch has reserved its memory, and has a `patience`: after that time it yields to
    /// readers.
    fn start(
        self: &Arc<Self>,
        state: &mut State,
        key: &Key,
        mut download: Download,
        patience: Option<Duration>,
    ) {
        let done = Arc::new(Semaphore::new(0));
        let slot = Slot::Loading { done: done.clone(), is_wanted: patience.is_none() };
        state.slots.insert(key.clone(), slot);
        let (cache, key) = (self.clone(), key.clone());
        Task::spawn(async move {
            if patience.is_none() {
                cache.reserve(&key).await;
            }
            let began = Instant::now();
            let outcome = loop {
                let Some(patience) = patience else { break download.value.await };
                if let Ok(outcome) = timeout(YIELD_INTERVAL, &mut download.value).await {
                    break outcome;
                }
                if began.elapsed() >= patience && cache.try_cancel(&key) {
                    return done.close();
                }
            };
            let has_failed = outcome.is_err();
            cache.finish(&key, outcome, began);
            done.close();
            (download.on_done)();
            if has_failed {
                tokio::time::sleep(FAILURE_HOLD).await;
                cache.state.lock().slots.remove(&key);
            }
        });
    }

    async fn reserve(&self, key: &Key) {
        let _first = self.queue.lock().await;
        while !self.try_reserve(&mut self.state.lock(), key) {
            let _ = timeout(READ_PIN / 4, self.unpinned.notified()).await;
        }
    }

    /// Evicts the longest unused slots. An empty cache accepts any size.
    fn try_reserve(&self, state: &mut State, key: &Key) -> bool {
        let (cost, now) = (self.cost(key), Instant::now());
        while state.bytes > 0 && state.bytes.saturating_add(cost) > self.budget {
            let oldest = state.by_use.iter().find(|(_, key)| !state.slots[*key].is_pinned(now));
            let Some((&last_use, evicted)) = oldest else { return false };
            state.bytes -= self.cost(evicted);
            state.slots.remove(evicted);
            state.by_use.remove(&last_use);
        }
        state.bytes += cost;
        state.loading_bytes += cost;
        true
    }

    /// Removes a prefetch that no reader has asked for, if one waits for another download.
    fn try_cancel(&self, key: &Key) -> bool {
        let state = &mut *self.state.lock();
        let is_wanted = |slot: &Slot| matches!(slot, Slot::Loading { is_wanted: true, .. });
        if is_wanted(&state.slots[key]) || !state.slots.values().any(is_wanted) {
            return false;
        }
        state.slots.remove(key);
        state.bytes -= self.cost(key);
        state.loading_bytes -= self.cost(key);
        self.unpinned.notify_one();
        true
    }

    fn finish(&self, key: &Key, outcome: Result<Value>, began: Instant) {
        let state = &mut *self.state.lock();
        state.loading_bytes -= self.cost(key);
        let slot = match outcome {
            Ok(value) => {
                while state.delivered.pop_front_if(|(at, _)| at.elapsed() > LINK_PERIOD).is_some() {
                }
                state.delivered.push_back((began, key.bytes()));
                state.uses += 1;
                state.by_use.insert(state.uses, key.clone());
                let pinned_until = Instant::now() + UNREAD_PIN;
                Slot::Ready { value, last_use: state.uses, reads: 0, pinned_until }
            }
            Err(error) => {
                state.bytes -= self.cost(key);
                self.unpinned.notify_one();
                Slot::Failed(error)
            }
        };
        state.slots.insert(key.clone(), slot);
    }
}

impl State {
    /// How long a new prefetch may share the link with a reader's download. None if it must not
    /// start.
    fn prefetch_patience(&self, key: &Key) -> Option<Duration> {
        let loading = self.slots.iter().filter(|(_, slot)| matches!(slot, Slot::Loading { .. }));
        let in_flight: u64 = loading.map(|(key, _)| key.bytes()).sum();
        let recent = self.delivered.iter().filter(|(began, _)| began.elapsed() <= LINK_PERIOD);
        let delivered: u64 = recent.map(|(_, bytes)| bytes).sum();
        if in_flight + key.bytes() <= delivered * u64::from(IN_FLIGHT_GAIN) {
            Some(PREFETCH_TIME_MAX)
        } else {
            (in_flight == 0).then_some(Duration::ZERO)
        }
    }
}

impl Slot {
    fn is_pinned(&self, now: Instant) -> bool {
        matches!(self, Slot::Ready { pinned_until, .. } if *pinned_until > now)
    }
}
