//! A producer's per-topic state: partitioning, and buffering of records until metadata arrives.

use super::ProducerRecord;
use super::accumulator::{Accumulator, BatchLimits};
use crate::partitioner::Partitioner;
use crate::types::PARTITION_ANY;
use parking_lot::{Mutex, RwLock};
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};

type OwnedHeader = (Box<str>, Option<Box<[u8]>>);

/// A record that waits for its topic's metadata, owned.
pub(crate) struct PendingRecord {
    pub partition: i32,
    key: Option<Box<[u8]>>,
    value: Option<Box<[u8]>>,
    headers: Vec<OwnedHeader>,
    pub timestamp_ms: i64,
    pub token: u64,
    pub size: usize,
    pub since_us: i64,
}

impl PendingRecord {
    fn new(r: &ProducerRecord<'_>, size: usize, timestamp_ms: i64, since_us: i64) -> PendingRecord {
        let headers = r.headers.iter().map(|(k, v)| (Box::from(*k), v.map(Box::from))).collect();
        PendingRecord {
            partition: r.partition,
            key: r.key.map(Box::from),
            value: r.value.map(Box::from),
            headers,
            timestamp_ms,
            token: r.token,
            size,
            since_us,
        }
    }
    fn with<T>(&self, topic: &str, f: impl FnOnce(&ProducerRecord<'_>) -> T) -> T {
        let headers: Vec<(&str, Option<&[u8]>)> =
            self.headers.iter().map(|(k, v)| (&**k, v.as_deref())).collect();
        f(&ProducerRecord {
            topic,
            partition: self.partition,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: &headers,
            timestamp_ms: self.timestamp_ms,
            token: self.token,
        })
    }
}

/// Whether a topic's partitions are known.
pub(crate) enum TopicState {
    /// Records wait for metadata. `since_us` is when the topic was first reported missing. If
    /// `dormant`, the next record must wake the driver.
    Unknown {
        waiting: Vec<PendingRecord>,
        since_us: Option<i64>,
        dormant: bool,
    },
    Known(Vec<Arc<Accumulator>>),
}

pub(crate) struct Topic {
    pub name: Arc<str>,
    pub state: RwLock<TopicState>,
    /// The initial partitions, valid until `changed`. This lock-free path saves two of eight atomic
    /// operations per record.
    first: OnceLock<Vec<Arc<Accumulator>>>,
    changed: AtomicBool,
    sticky: AtomicI32,
    sticky_until_ms: AtomicI64,
    /// Held while the sticky partition changes.
    choosing: Mutex<()>,
}

thread_local! {
    /// Seeded once per thread; for partition choices only.
    static RNG: RefCell<Rng> = RefCell::new(Rng::seeded({
        let mut seed = [0u8; 8];
        // Without randomness the choices are merely the same in every thread.
        let _ = getrandom::fill(&mut seed);
        u64::from_le_bytes(seed)
    }));
}

/// The result of `Topic::send`.
pub(crate) enum AppendOutcome {
    /// Appended to an open batch.
    Appended,
    /// The first record of a batch of this accumulator.
    NewBatch(usize),
    /// Buffered; the driver is already fetching metadata.
    AwaitingMetadata,
    /// Buffered; the driver must be woken to fetch metadata.
    NeedsMetadata,
}

/// The settings for partitioning and batching.
pub(crate) struct Partitioning<'a> {
    pub partitioner: Partitioner,
    pub sticky_ms: i64,
    pub limits: &'a BatchLimits,
}

impl Topic {
    pub fn new(name: &str) -> Topic {
        Topic {
            name: name.into(),
            state: RwLock::new(TopicState::Unknown {
                waiting: Vec::new(),
                since_us: None,
                dormant: true,
            }),
            first: OnceLock::new(),
            changed: AtomicBool::new(false),
            sticky: AtomicI32::new(-1),
            sticky_until_ms: AtomicI64::new(0),
            choosing: Mutex::new(()),
        }
    }

    pub fn send(
        &self,
        partitioning: &Partitioning<'_>,
        r: &ProducerRecord<'_>,
        size: usize,
        timestamp_ms: i64,
        wall_ms: impl Fn() -> i64,
        now_us: impl Fn() -> i64,
    ) -> Result<AppendOutcome> {
        if let Some(parts) = self.first.get()
            && !self.changed.load(Ordering::Acquire)
        {
            return self.append(parts, partitioning, r, size, timestamp_ms, wall_ms, now_us);
        }
        {
            let state = self.state.read();
            if let TopicState::Known(parts) = &*state {
                return self.append(parts, partitioning, r, size, timestamp_ms, wall_ms, now_us);
            }
        }
        let mut state = self.state.write();
        match &mut *state {
            TopicState::Known(parts) => {
                self.append(parts, partitioning, r, size, timestamp_ms, wall_ms, now_us)
            }
            TopicState::Unknown { waiting, dormant, .. } => {
                waiting.push(PendingRecord::new(r, size, timestamp_ms, now_us()));
                Ok(if std::mem::take(dormant) {
                    AppendOutcome::NeedsMetadata
                } else {
                    AppendOutcome::AwaitingMetadata
                })
            }
        }
    }

    #[allow(clippy::too_many_arguments)] // Private; the arguments are send's own.
    fn append(
        &self,
        parts: &[Arc<Accumulator>],
        partitioning: &Partitioning<'_>,
        r: &ProducerRecord<'_>,
        size: usize,
        timestamp_ms: i64,
        wall_ms: impl FnOnce() -> i64,
        now_us: impl FnOnce() -> i64,
    ) -> Result<AppendOutcome> {
        let acc = self.accumulator(parts, partitioning, r, wall_ms)?;
        let begun = acc.queue.lock().append(partitioning.limits, r, size, timestamp_ms, now_us)?;
        Ok(if begun { AppendOutcome::NewBatch(acc.index) } else { AppendOutcome::Appended })
    }

    /// Chooses a record's partition.
    #[inline]
    pub fn accumulator<'a>(
        &self,
        parts: &'a [Arc<Accumulator>],
        partitioning: &Partitioning<'_>,
        r: &ProducerRecord<'_>,
        wall_ms: impl FnOnce() -> i64,
    ) -> Result<&'a Arc<Accumulator>> {
        let n = parts.len();
        // Other negative partitions fail the lookup below.
        let partition = if r.partition == PARTITION_ANY && n == 1 {
            0
        } else if r.partition == PARTITION_ANY {
            let chosen = RNG.with_borrow_mut(|rng| {
                let keyless =
                    matches!(partitioning.partitioner, Partitioner::Random) && r.key.is_none();
                if keyless && partitioning.sticky_ms > 0 {
                    None
                } else {
                    partitioning.partitioner.choose(r.key, n as u32, rng)
                }
            });
            chosen.unwrap_or_else(|| self.sticky(parts, wall_ms(), partitioning.sticky_ms))
        } else {
            r.partition
        };
        parts.get(partition as usize).ok_or_else(|| {
            Error::new(
                Code::UNKNOWN_PARTITION,
                format!("{} has {n} partitions and no partition {partition}", self.name),
            )
        })
    }

    /// The sticky partition for records without a key (KIP-480). On expiry it moves to the next
    /// partition with a leader.
    fn sticky(&self, parts: &[Arc<Accumulator>], wall_ms: i64, sticky_ms: i64) -> i32 {
        let n = parts.len() as i32;
        // Expire the choice if the wall clock jumped back, but tolerate another thread's slightly
        // later reading.
        let holds = |now: i32, until: i64| {
            (0..n).contains(&now) && wall_ms < until && until - wall_ms <= 2 * sticky_ms
        };
        let now = self.sticky.load(Ordering::Acquire);
        if holds(now, self.sticky_until_ms.load(Ordering::Relaxed)) {
            return now;
        }
        // One thread chooses, and the others use its choice.
        let _one = self.choosing.lock();
        let now = self.sticky.load(Ordering::Acquire);
        if holds(now, self.sticky_until_ms.load(Ordering::Relaxed)) {
            return now;
        }
        let first = if now < 0 {
            RNG.with_borrow_mut(|rng| rng.below(n as u64) as i32)
        } else {
            (now + 1) % n
        };
        let led = (0..n)
            .map(|i| (first + i) % n)
            .find(|&p| parts[p as usize].has_leader.load(Ordering::Relaxed));
        let next = led.unwrap_or(first);
        self.sticky_until_ms.store(wall_ms + sticky_ms, Ordering::Relaxed);
        self.sticky.store(next, Ordering::Release);
        next
    }

    /// Resets a deleted topic, so that the next record fetches metadata again.
    pub fn forget(&self) {
        let mut state = self.state.write();
        self.changed.store(true, Ordering::Release);
        *state = TopicState::Unknown { waiting: Vec::new(), since_us: None, dormant: true };
    }

    /// Sets all accumulators, in partition order, and appends the buffered records. Returns the
    /// indexes with a new batch, and the records that failed.
    pub fn set_partitions(
        &self,
        parts: Vec<Arc<Accumulator>>,
        partitioning: &Partitioning<'_>,
        wall_ms: i64,
    ) -> (Vec<usize>, Vec<(PendingRecord, Error)>) {
        let mut state = self.state.write();
        let waiting = match &mut *state {
            TopicState::Unknown { waiting, .. } => std::mem::take(waiting),
            TopicState::Known(_) => Vec::new(),
        };
        let (mut begun, mut lost) = (Vec::new(), Vec::new());
        for w in waiting {
            match w.with(&self.name, |r| {
                self.append(
                    &parts,
                    partitioning,
                    r,
                    w.size,
                    w.timestamp_ms,
                    || wall_ms,
                    || w.since_us,
                )
            }) {
                Ok(AppendOutcome::NewBatch(i)) => begun.push(i),
                Ok(_) => {}
                Err(e) => lost.push((w, e)),
            }
        }
        // Enable the lock-free path only now, so that new records cannot overtake buffered ones.
        if self.first.get_or_init(|| parts.clone()).len() != parts.len() {
            self.changed.store(true, Ordering::Release);
        }
        *state = TopicState::Known(parts);
        (begun, lost)
    }
}

/// The topics of a producer, by name: looked up for every record. The first few, which most
/// programs write to, are found without a lock.
#[derive(Default)]
pub(crate) struct Topics {
    few: [OnceLock<Arc<Topic>>; 4],
    /// All topics. The names are trusted, so a fast hash is safe.
    all: RwLock<HashMap<Arc<str>, Arc<Topic>, foldhash::fast::RandomState>>,
}

impl Topics {
    /// Calls `with` on the topic, if it exists. Borrowing avoids two contended atomic operations.
    pub fn with<T>(&self, name: &str, with: impl FnOnce(&Arc<Topic>) -> T) -> Option<T> {
        if let Some(topic) = self.few.iter().map_while(OnceLock::get).find(|t| *t.name == *name) {
            return Some(with(topic));
        }
        self.all.read().get(name).map(with)
    }
    pub fn all(&self) -> Vec<Arc<Topic>> {
        self.all.read().values().cloned().collect()
    }
    pub fn get_or_add(&self, name: &str) -> Arc<Topic> {
        let mut all = self.all.write();
        if let Some(t) = all.get(name) {
            return t.clone();
        }
        let topic = Arc::new(Topic::new(name));
        all.insert(topic.name.clone(), topic.clone());
        if let Some(free) = self.few.iter().find(|t| t.get().is_none()) {
            free.get_or_init(|| topic.clone());
        }
        topic
    }
}

/// Messages from sending threads to the driver.
#[derive(Default)]
pub(crate) struct Mailbox {
    pub woken: Vec<usize>,
    pub new_topics: Vec<Arc<Topic>>,
    pub purges: Vec<(bool, bool)>,
    pub purges_unsent: bool,
}
pub(crate) type SharedMailbox = Mutex<Mailbox>;

#[cfg(test)]
mod tests {
    use super::*;

    fn partitions(n: usize) -> Vec<Arc<Accumulator>> {
        let acc = |partition| Accumulator {
            topic: "t".into(),
            partition: partition as i32,
            index: partition,
            queue: Mutex::default(),
            has_leader: AtomicBool::new(true),
        };
        (0..n).map(|p| Arc::new(acc(p))).collect()
    }

    /// The first partitions are found without a lock; a topic that was recreated with others must
    /// not be taken for what it was.
    #[test]
    fn partitions_may_become_more_and_fewer() {
        let (topic, parts) = (Topic::new("t"), partitions(4));
        let limits = BatchLimits {
            bytes: 1000,
            records: 10,
            record_bytes: 1000,
            codec: wellhead_record::Codec::None,
            level: 0,
            transactional: false,
        };
        let partitioning =
            Partitioning { partitioner: Partitioner::Random, sticky_ms: 10, limits: &limits };
        let send = |partition| {
            let r = ProducerRecord::to("t").value(b"x").partition(partition);
            topic.send(&partitioning, &r, 10, 1, || 1, || 1).map_err(|e| e.code)
        };

        assert!(matches!(send(2), Ok(AppendOutcome::NeedsMetadata)));
        let (begun, lost) = topic.set_partitions(parts[..2].to_vec(), &partitioning, 1);
        assert!(
            begun.is_empty() && lost.len() == 1,
            "the record for a partition that is not there"
        );

        for n in [2, 4, 3, 2] {
            topic.set_partitions(parts[..n].to_vec(), &partitioning, 1);
            assert!(send(n as i32 - 1).is_ok());
            // Below zero -1 alone means any.
            assert!(
                [n as i32, -2, i32::MIN]
                    .iter()
                    .all(|&p| matches!(send(p), Err(Code::UNKNOWN_PARTITION)))
                    && send(-1).is_ok()
            );
        }

        topic.forget();
        assert!(
            matches!(
                (send(0), send(0)),
                (Ok(AppendOutcome::NeedsMetadata), Ok(AppendOutcome::AwaitingMetadata))
            ),
            "a deleted topic is asked for again"
        );
        assert!(
            topic.set_partitions(parts[..2].to_vec(), &partitioning, 1).1.is_empty()
                && matches!(send(0), Ok(AppendOutcome::Appended))
        );
    }

    #[test]
    fn every_topic_is_found_also_past_the_first_few() {
        let topics = Topics::default();
        let names: Vec<String> = (0..10).map(|n| format!("t{n}")).collect();
        for name in &names {
            assert!(topics.with(name, |_| ()).is_none());
            assert!(Arc::ptr_eq(&topics.get_or_add(name), &topics.get_or_add(name)));
        }
        assert!(names.iter().all(|name| topics.with(name, |t| *t.name == **name) == Some(true)));
    }

    /// A sender and the driver, which places what waited for metadata, chose two partitions: one
    /// thread's time was a millisecond behind the other's, and that looked like a clock set back.
    #[test]
    fn threads_share_the_sticky_choice() {
        let (topic, parts) = (Topic::new("t"), partitions(100));
        let first = topic.sticky(&parts, 1_000, 10);
        assert_eq!(topic.sticky(&parts, 999, 10), first);
        assert_eq!(topic.sticky(&parts, 1_009, 10), first);
        assert_eq!(topic.sticky(&parts, 1_010, 10), (first + 1) % 100);
        // A clock set back by an hour does not hold it for an hour.
        assert_eq!(topic.sticky(&parts, 1_000 - 3_600_000, 10), (first + 2) % 100);
    }
}
