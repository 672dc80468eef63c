//! Holds fetched records back until they are whole transactions and appends. No I/O.
//!
//! What has passed is a prefix of each partition, and has all or none of the records of each
//! transaction. An *append* is a batch with one key, as the event store writes it.
//!
//! All markers of a transaction have its producer, epoch and timestamp. No marker lists the other
//! partitions, so a transaction passes only once each of them is known to have no more of it:
//!
//! - it has shown that marker, or a later one of the producer;
//! - it has shown another producer's marker that is clearly later; or
//! - it is read up to an end offset that was listed after the transaction's commit.
//!
//! The gate gives up, and counts that, if the records exceed its budget, if transactions of several
//! producers overlap without a gap, or if an open transaction keeps a partition from advancing.
//! Apache Kafka and releases up to 0.4 stamp each marker by itself, so transactions that they have
//! written are whole only within each partition.

#[cfg(test)]
mod tests;

use super::{Event, RecordSet};
use crate::types::TopicPartition;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use wellhead_base::Result;

/// How long a partition may stand still. It covers the failover of a transaction coordinator.
const STALL_MS: i64 = 30_000;
/// The same for a topic that the transaction's producer is not known to write.
const UNRELATED_STALL_MS: i64 = 1_000;
/// How long a whole transaction waits for the end of those that overlap it.
const OVERLAP_MS: i64 = 500;
/// How far the clocks of two transaction coordinators may differ.
const CLOCK_SKEW_MS: i64 = 1_000;
/// Beyond this number, the older half of the remembered producers is forgotten.
const PRODUCERS_MAX: usize = 1024;
const RECORD_OVERHEAD_BYTES: usize = 32;

/// The transactions of one producer sort in the order of their commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TransactionId {
    pub producer: i64,
    pub epoch: i16,
    pub decided_ms: i64,
}

#[derive(Clone, Debug)]
pub(super) struct BatchBounds {
    pub offsets: Range<i64>,
    pub role: BatchRole,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum BatchRole {
    Append,
    /// Of this producer.
    Transactional(i64),
    Commit(TransactionId),
}

/// Records that belong together: an append, a transaction, or several of these that overlap.
#[derive(Debug, PartialEq)]
pub struct AtomicWrite {
    pub ranges: Vec<(TopicPartition, Range<i64>)>,
    pub is_transaction: bool,
}

#[derive(Default)]
pub struct Released {
    pub events: Vec<Event>,
    /// Those among the events, in the order of their offsets.
    pub writes: Vec<AtomicWrite>,
}

/// Lists the high watermarks of these partitions.
type ListEnds<'a> = dyn FnMut(&[TopicPartition]) -> Result<Vec<i64>> + 'a;

/// It takes the events of a `read_committed` consumer that delivers markers and partition EOFs.
pub struct TransactionGate {
    partitions: Vec<Partition>,
    indexes: BTreeMap<TopicPartition, usize>,
    /// The partitions that have events, and those for which the last release has waited.
    holding: BTreeSet<usize>,
    awaited: BTreeSet<usize>,
    transactions: BTreeMap<TransactionId, Transaction>,
    /// How many transactions were seen to commit.
    commits: u64,
    released: LastCommits,
    bytes: usize,
    bytes_max: usize,
    divided: u64,
}

struct Transaction {
    /// Its number among `TransactionGate::commits`.
    number: u64,
    /// The end of its records, by partition.
    ends: Vec<(usize, i64)>,
    /// All of its records have arrived.
    is_whole: bool,
}

struct Partition {
    name: TopicPartition,
    /// The offset behind what was admitted.
    position: i64,
    events: VecDeque<Event>,
    /// What must not be divided, by first offset. The records of a transaction are one span, which
    /// has the role `Commit` once its marker has arrived.
    spans: VecDeque<BatchBounds>,
    released_spans: usize,
    /// By producer: the number of its span without a marker, counted from the first of all.
    open: BTreeMap<i64, usize>,
    last_commits: LastCommits,
    last_commit_ms: i64,
    /// An end offset that it has not reached, and how many commits were seen before its listing.
    listed: Option<(i64, u64)>,
    /// It has all its records of this many commits.
    covered_commits: u64,
    /// Since when it is awaited at its position.
    stalled_ms: Option<i64>,
    /// Since when its first span is whole, and waits for others.
    overlapped_ms: Option<i64>,
}

/// The last transaction of each producer.
#[derive(Default)]
struct LastCommits(BTreeMap<i64, TransactionId>);

impl LastCommits {
    fn includes(&self, id: TransactionId) -> bool {
        self.0.get(&id.producer).is_some_and(|last| *last >= id)
    }

    fn add(&mut self, id: TransactionId) {
        self.0.entry(id.producer).and_modify(|last| *last = id.max(*last)).or_insert(id);
        if self.0.len() > PRODUCERS_MAX {
            let mut times: Vec<i64> = self.0.values().map(|last| last.decided_ms).collect();
            let median_ms = *times.select_nth_unstable(PRODUCERS_MAX / 2).1;
            self.0.retain(|_, last| last.decided_ms > median_ms);
        }
    }
}

impl TransactionGate {
    /// Takes the partitions with their first offsets. The records of others pass at once.
    pub fn new(positions: &BTreeMap<TopicPartition, i64>, bytes_max: usize) -> TransactionGate {
        TransactionGate {
            partitions: positions.iter().map(|(tp, at)| Partition::new(tp.clone(), *at)).collect(),
            indexes: positions.keys().cloned().zip(0..).collect(),
            holding: BTreeSet::new(),
            awaited: BTreeSet::new(),
            transactions: BTreeMap::new(),
            commits: 0,
            released: LastCommits::default(),
            bytes: 0,
            bytes_max,
            divided: 0,
        }
    }

    /// Takes the events of a poll, and returns those that may be processed. While the gate
    /// [`Self::is_holding`], call it also without events. It waits for none of `paused`.
    pub fn pass(
        &mut self,
        events: Vec<Event>,
        now_ms: i64,
        paused: &BTreeSet<TopicPartition>,
        list_ends: &mut ListEnds<'_>,
    ) -> Released {
        let mut out = Released::default();
        events.into_iter().for_each(|event| self.admit(event, &mut out));
        self.release_whole(now_ms, paused, &mut out);
        if self.list_awaited(list_ends) {
            self.release_whole(now_ms, paused, &mut out);
        }

        let is_overlapped = |at: &usize| {
            self.partitions[*at].overlapped_ms.is_some_and(|ms| now_ms - ms >= OVERLAP_MS)
        };
        if self.bytes > self.bytes_max || self.holding.iter().any(is_overlapped) {
            self.divided += 1;
            self.release_all(&mut out);
        }
        out
    }

    pub fn is_holding(&self) -> bool {
        !self.holding.is_empty()
    }

    /// The partitions to pause, because they are too far ahead of others.
    pub fn ahead(&self) -> BTreeSet<TopicPartition> {
        let ahead =
            self.holding.difference(&self.awaited).filter(|_| self.bytes > self.bytes_max / 2);
        ahead.map(|at| self.partitions[*at].name.clone()).collect()
    }

    /// How often it has let a part of a transaction pass.
    pub fn divided(&self) -> u64 {
        self.divided
    }

    fn admit(&mut self, event: Event, out: &mut Released) {
        let (topic, partition, offsets) = match &event {
            Event::Records(set) => {
                (&set.topic, set.partition, set.first_offset()..set.last_offset() + 1)
            }
            Event::PartitionEof { topic, partition, offset } => {
                (topic, *partition, *offset..*offset)
            }
            _ => return out.events.push(event),
        };
        let Some(&at) = self.indexes.get(&TopicPartition::new(topic.clone(), partition)) else {
            return out.events.extend(without_markers(event));
        };

        if offsets.start < self.partitions[at].position {
            // The topic was truncated or created again.
            self.release_all(out);
            self.partitions[at].listed = None;
        }
        if let Event::Records(set) = &event {
            set.batches().iter().for_each(|batch| self.add_batch(at, batch));
        }
        self.partitions[at].advance(offsets.end);
        if let Some(event) = without_markers(event) {
            self.bytes += event_bytes(&event);
            self.partitions[at].events.push_back(event);
            self.holding.insert(at);
        }
    }

    fn add_batch(&mut self, at: usize, batch: &BatchBounds) {
        let partition = &mut self.partitions[at];
        let first = partition.released_spans;
        match batch.role {
            BatchRole::Append => partition.spans.push_back(batch.clone()),
            BatchRole::Transactional(producer) => match partition.open.get(&producer) {
                Some(span) => partition.spans[span - first].offsets.end = batch.offsets.end,
                None => {
                    partition.open.insert(producer, first + partition.spans.len());
                    partition.spans.push_back(batch.clone());
                }
            },
            BatchRole::Commit(id) => {
                partition.last_commits.add(id);
                partition.last_commit_ms = partition.last_commit_ms.max(id.decided_ms);
                let Some(span) = partition.open.remove(&id.producer) else { return };
                let span = &mut partition.spans[span - first];
                span.role = batch.role;

                let transaction = self.transactions.entry(id).or_insert_with(|| {
                    self.divided += u64::from(self.released.includes(id));
                    self.commits += 1;
                    Transaction { number: self.commits, ends: Vec::new(), is_whole: false }
                });
                transaction.ends.push((at, span.offsets.end));
            }
        }
    }

    fn release_whole(
        &mut self,
        now_ms: i64,
        paused: &BTreeSet<TopicPartition>,
        out: &mut Released,
    ) {
        self.awaited.clear();
        let holding: Vec<usize> = self.holding.iter().copied().collect();
        for &at in &holding {
            while let Some(spans) = self.first_write(at, now_ms, paused) {
                out.writes.push(self.take_spans(&spans));
            }
        }
        holding.into_iter().for_each(|at| self.take_events(at, out));
        for at in &self.awaited {
            self.partitions[*at].stalled_ms.get_or_insert(now_ms);
        }
    }

    /// How many spans of each partition belong with the first one of this partition. None if there
    /// is none, or if records of them may be missing.
    fn first_write(
        &mut self,
        first: usize,
        now_ms: i64,
        paused: &BTreeSet<TopicPartition>,
    ) -> Option<BTreeMap<usize, usize>> {
        let mut ends = BTreeMap::from([(first, self.partitions[first].spans.front()?.offsets.end)]);
        let mut counts = BTreeMap::new();
        loop {
            let next = ends.iter().find_map(|(at, end)| {
                let span = self.partitions[*at].spans.get(*counts.get(at).unwrap_or(&0))?;
                (span.offsets.start < *end).then(|| (*at, span.clone()))
            });
            let Some((at, span)) = next else { return Some(counts) };
            if !self.is_whole(at, &span, now_ms, paused) {
                if !counts.is_empty() {
                    self.partitions[first].overlapped_ms.get_or_insert(now_ms);
                }
                return None;
            }

            *counts.entry(at).or_default() += 1;
            let own = [(at, span.offsets.end)];
            let parts = match span.role {
                BatchRole::Commit(id) => &self.transactions[&id].ends[..],
                _ => &own,
            };
            for &(at, end) in parts {
                ends.entry(at).and_modify(|known| *known = end.max(*known)).or_insert(end);
            }
        }
    }

    /// If it is not, the partitions that lack records are added to `awaited`.
    fn is_whole(
        &mut self,
        at: usize,
        span: &BatchBounds,
        now_ms: i64,
        paused: &BTreeSet<TopicPartition>,
    ) -> bool {
        let own = &self.partitions[at];
        let missing: Vec<usize> = match span.role {
            BatchRole::Append if span.offsets.end <= own.position => Vec::new(),
            BatchRole::Transactional(_) if own.has_stalled(now_ms, STALL_MS) => Vec::new(),
            BatchRole::Append | BatchRole::Transactional(_) => vec![at],
            BatchRole::Commit(id) if self.transactions[&id].is_whole => Vec::new(),
            BatchRole::Commit(id) => {
                let transaction = self.transactions.get_mut(&id).expect("a span refers to it");
                let lacks_records = |other: &Partition| {
                    let is_related = other.name.topic == own.name.topic
                        || other.last_commits.0.contains_key(&id.producer);
                    let stall_ms = if is_related { STALL_MS } else { UNRELATED_STALL_MS };
                    !other.has_all_of(id, transaction.number)
                        && !other.has_stalled(now_ms, stall_ms)
                        && !paused.contains(&other.name)
                };
                let all = 0..self.partitions.len();
                let missing: Vec<_> =
                    all.filter(|at| lacks_records(&self.partitions[*at])).collect();
                transaction.is_whole = missing.is_empty();
                missing
            }
        };
        self.awaited.extend(&missing);
        missing.is_empty()
    }

    fn take_spans(&mut self, counts: &BTreeMap<usize, usize>) -> AtomicWrite {
        let mut write = AtomicWrite { ranges: Vec::new(), is_transaction: false };
        for (&at, &count) in counts {
            let partition = &mut self.partitions[at];
            let mut range = partition.spans[0].offsets.clone();
            for span in partition.spans.drain(..count) {
                range.end = range.end.max(span.offsets.end);
                write.is_transaction |= span.role != BatchRole::Append;
                match span.role {
                    BatchRole::Append => {}
                    BatchRole::Transactional(producer) => {
                        partition.open.remove(&producer);
                        self.divided += 1;
                    }
                    BatchRole::Commit(id) => {
                        self.transactions.remove(&id);
                        self.released.add(id);
                    }
                }
            }
            partition.released_spans += count;
            partition.overlapped_ms = None;
            write.ranges.push((partition.name.clone(), range));
        }
        write
    }

    /// Releases the events before the partition's first span.
    fn take_events(&mut self, at: usize, out: &mut Released) {
        let Partition { events, spans, .. } = &mut self.partitions[at];
        let end = spans.front().map_or(i64::MAX, |span| span.offsets.start);
        while let Some(next) = events.front_mut() {
            let event = match next {
                Event::Records(set) if set.first_offset() >= end => return,
                Event::Records(set) if set.last_offset() >= end => {
                    let count = set.offsets().partition_point(|offset| *offset < end);
                    Event::Records(set.split_to(count))
                }
                _ => events.pop_front().expect("it has a first event"),
            };
            self.bytes -= event_bytes(&event);
            out.events.push(event);
        }
        self.holding.remove(&at);
    }

    fn release_all(&mut self, out: &mut Released) {
        for at in std::mem::take(&mut self.holding) {
            let partition = &mut self.partitions[at];
            (partition.spans, partition.open, partition.overlapped_ms) = Default::default();
            self.take_events(at, out);
        }
        debug_assert_eq!(self.bytes, 0, "only a holding partition has events");
        self.transactions.clear();
        self.awaited.clear();
    }

    /// Returns whether a partition has turned out to be read to its end. The next call repeats a
    /// listing that fails.
    fn list_awaited(&mut self, list_ends: &mut ListEnds<'_>) -> bool {
        let is_unlisted = |at: &&usize| {
            let Partition { listed, covered_commits, .. } = &self.partitions[**at];
            listed.is_none() && *covered_commits < self.commits
        };
        let unlisted: Vec<usize> = self.awaited.iter().filter(is_unlisted).copied().collect();
        if unlisted.is_empty() || self.partitions.len() == 1 {
            return false;
        }

        let names: Vec<_> = unlisted.iter().map(|at| self.partitions[*at].name.clone()).collect();
        let mut has_reached = false;
        for (at, end) in unlisted.into_iter().zip(list_ends(&names).unwrap_or_default()) {
            let partition = &mut self.partitions[at];
            partition.listed = Some((end, self.commits));
            partition.advance(partition.position);
            has_reached |= partition.listed.is_none();
        }
        has_reached
    }
}

impl Partition {
    fn new(name: TopicPartition, position: i64) -> Partition {
        Partition {
            name,
            position,
            events: VecDeque::new(),
            spans: VecDeque::new(),
            released_spans: 0,
            open: BTreeMap::new(),
            last_commits: LastCommits::default(),
            last_commit_ms: i64::MIN,
            listed: None,
            covered_commits: 0,
            stalled_ms: None,
            overlapped_ms: None,
        }
    }

    fn advance(&mut self, position: i64) {
        if std::mem::replace(&mut self.position, position) != position {
            self.stalled_ms = None;
        }
        if let Some((_, commits)) = self.listed.take_if(|(end, _)| *end <= position) {
            self.covered_commits = commits;
            self.stalled_ms.take_if(|_| self.open.is_empty());
        }
    }

    /// Whether its records of a committed transaction, if any, have arrived with their marker.
    fn has_all_of(&self, id: TransactionId, number: u64) -> bool {
        let has_passed = self.covered_commits >= number
            || self.last_commit_ms > id.decided_ms.saturating_add(CLOCK_SKEW_MS);
        self.last_commits.includes(id) || has_passed && !self.open.contains_key(&id.producer)
    }

    fn has_stalled(&self, now_ms: i64, limit_ms: i64) -> bool {
        self.stalled_ms.is_some_and(|since_ms| now_ms - since_ms >= limit_ms)
    }
}

fn without_markers(event: Event) -> Option<Event> {
    match event {
        Event::Records(set) => {
            Some(set.without_markers()).filter(|set| !set.is_empty()).map(Event::Records)
        }
        other => Some(other),
    }
}

fn event_bytes(event: &Event) -> usize {
    let of =
        |set: &RecordSet| set.key_bytes() + set.value_bytes() + set.len() * RECORD_OVERHEAD_BYTES;
    if let Event::Records(set) = event { of(set) } else { 0 }
}
