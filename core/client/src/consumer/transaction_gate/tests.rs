//! The gate, with batches that arrive in any order of their partitions.

use super::*;
use crate::consumer::records::{AbortedTransactions, FetchedBatches, TransactionState};
use wellhead_base::env::Rng;
use wellhead_record::{BatchBuilder, BuilderOptions, EndTxnMarker, NO_HEADERS, set_base_offset};

/// A topic whose records have the number of their write as their value.
struct Topic {
    logs: Vec<Vec<u8>>,
    ends: Vec<i64>,
    /// By partition: the offset of the next poll.
    positions: Vec<i64>,
    gate: TransactionGate,
    /// How many records of each write were written, and how many have passed.
    written: BTreeMap<u8, usize>,
    passed: BTreeMap<u8, usize>,
    writes: Vec<AtomicWrite>,
}

fn name(partition: usize) -> TopicPartition {
    TopicPartition::new("t", partition as i32)
}

impl Topic {
    fn new(partitions: usize, bytes_max: usize) -> Topic {
        let positions = (0..partitions).map(|at| (name(at), 0)).collect();
        Topic {
            logs: vec![Vec::new(); partitions],
            ends: vec![0; partitions],
            positions: vec![0; partitions],
            gate: TransactionGate::new(&positions, bytes_max),
            written: BTreeMap::new(),
            passed: BTreeMap::new(),
            writes: Vec::new(),
        }
    }

    /// Without a producer it is an append.
    fn write(&mut self, at: usize, producer: Option<i64>, write: u8, records: usize) {
        let mut batch = BatchBuilder::new(BuilderOptions {
            base_offset: self.ends[at],
            producer_id: producer.unwrap_or(-1),
            producer_epoch: 0,
            base_sequence: 0,
            transactional: producer.is_some(),
            ..BuilderOptions::default()
        });
        for _ in 0..records {
            batch.append(1, Some(b"key"), Some(&[write]), NO_HEADERS).unwrap();
        }
        self.logs[at].extend(batch.finish().unwrap());
        self.ends[at] += records as i64;
        *self.written.entry(write).or_default() += records;
    }

    fn commit(&mut self, at: usize, producer: i64, decided_ms: i64) {
        let marker = EndTxnMarker { commit: true, coordinator_epoch: 0 };
        let mut batch = marker.to_batch(producer, 0, decided_ms);
        set_base_offset(&mut batch, self.ends[at]);
        self.logs[at].extend(batch);
        self.ends[at] += 1;
    }

    fn poll(&mut self, at: usize, records_max: usize, now_ms: i64) {
        let mut transactions = TransactionState::default();
        transactions.delivers_markers = true;
        let fetched = FetchedBatches {
            topic: "t".into(),
            partition: at as i32,
            offset: 0,
            records: self.logs[at].clone().into(),
            aborted: AbortedTransactions::default(),
            check_crcs: true,
            transactions,
        };
        let first = self.positions[at] as usize;
        let set = fetched.decode().sets.pop().map(|set| set.slice(first..first + records_max));
        let set = set.filter(|set| !set.is_empty());
        self.positions[at] += set.as_ref().map_or(0, RecordSet::len) as i64;

        let events = set.map(Event::Records).into_iter().collect();
        let mut list = |names: &[TopicPartition]| {
            Ok(names.iter().map(|name| self.ends[name.partition as usize]).collect())
        };
        let released = self.gate.pass(events, now_ms, &BTreeSet::new(), &mut list);
        for event in &released.events {
            let Event::Records(set) = event else { panic!("{event:?}") };
            set.values().for_each(|value| *self.passed.entry(value.unwrap()[0]).or_default() += 1);
        }
        self.writes.extend(released.writes);
    }
}

#[test]
fn only_whole_writes_pass_in_any_order_of_fetches() {
    for seed in 0..20 {
        let (mut rng, mut topic) = (Rng::seeded(seed), Topic::new(3, usize::MAX));
        let mut draw = |n: u64| rng.below(n) as usize;
        // By producer: its open transaction, its partitions, and whether it is committing.
        let mut open = BTreeMap::<i64, (u8, BTreeSet<usize>, bool)>::new();
        let mut next = 0..u8::MAX;
        for step in 0..400 {
            let (at, producer) = (draw(3), draw(2) as i64);
            match (draw(6), open.get_mut(&producer)) {
                (0, _) if step < 200 => topic.write(at, None, next.next().unwrap(), 1 + draw(3)),
                (1, None) if step < 200 => {
                    let write = next.next().unwrap();
                    topic.write(at, Some(producer), write, 1 + draw(2));
                    open.insert(producer, (write, [at].into(), false));
                }
                (1, Some((write, partitions, false))) => {
                    topic.write(at, Some(producer), *write, 1 + draw(2));
                    partitions.insert(at);
                }
                (2 | 3, Some((write, partitions, is_committing))) => {
                    *is_committing = true;
                    match partitions.pop_first() {
                        Some(at) => topic.commit(at, producer, i64::from(*write) + 1),
                        None => drop(open.remove(&producer)),
                    }
                }
                _ => topic.poll(at, 1 + draw(4), 0),
            }
            for (write, records) in &topic.passed {
                assert_eq!(*records, topic.written[write], "seed {seed}, write {write}");
            }
        }

        assert!(open.is_empty(), "seed {seed}");
        (0..3).for_each(|at| topic.poll(at, 1000, 0));
        assert_eq!((&topic.passed, topic.gate.divided()), (&topic.written, 0), "seed {seed}");
        assert!(!topic.gate.is_holding());
    }
}

#[test]
fn a_transaction_is_one_write_over_its_partitions() {
    let mut topic = Topic::new(3, usize::MAX);
    topic.write(0, None, 1, 2);
    for at in [0, 2] {
        topic.write(at, Some(7), 2, 3);
        topic.commit(at, 7, 10);
    }
    [0, 2].into_iter().for_each(|at| topic.poll(at, 100, 0));

    let append = AtomicWrite { ranges: vec![(name(0), 0..2)], is_transaction: false };
    let ranges = vec![(name(0), 2..5), (name(2), 0..3)];
    assert_eq!(topic.writes, [append, AtomicWrite { ranges, is_transaction: true }]);
}

#[test]
fn a_transaction_beyond_the_budget_is_divided_and_counted() {
    let mut topic = Topic::new(1, 1000);
    topic.write(0, Some(7), 1, 40);
    topic.poll(0, 10, 0);
    assert!(topic.passed.is_empty());
    topic.poll(0, 20, 0);
    assert_eq!((topic.passed[&1], topic.gate.divided()), (30, 1));
}

#[test]
fn a_partition_that_is_ahead_is_paused() {
    let mut topic = Topic::new(2, 1000);
    for at in 0..2 {
        topic.write(at, Some(7), 1, 20);
        topic.commit(at, 7, 10);
    }
    topic.poll(0, 100, 0);
    assert_eq!(topic.gate.ahead(), [name(0)].into());
    topic.poll(1, 100, 0);
    assert!(topic.gate.ahead().is_empty() && topic.passed == topic.written);
}

#[test]
fn a_blocked_partition_delays_the_others_once_and_its_late_records_are_counted() {
    let mut topic = Topic::new(2, usize::MAX);
    for (write, at) in [(1, 0), (1, 1), (2, 0)] {
        topic.write(at, Some(7), write, 1);
        topic.commit(at, 7, write.into());
    }
    topic.poll(0, 2, 0);
    topic.poll(0, 0, STALL_MS - 1);
    assert!(topic.passed.is_empty());
    topic.poll(0, 0, STALL_MS);
    topic.poll(0, 2, STALL_MS);
    assert_eq!((&topic.passed, topic.gate.divided()), (&[(1, 1), (2, 1)].into(), 0));

    topic.poll(1, 2, STALL_MS);
    assert_eq!((&topic.passed, topic.gate.divided()), (&topic.written, 1));
}

#[test]
fn transactions_that_overlap_without_a_gap_pass_after_a_while() {
    let mut topic = Topic::new(1, usize::MAX);
    [(7, 1), (8, 2), (7, 1)].into_iter().for_each(|(by, write)| topic.write(0, Some(by), write, 1));
    topic.commit(0, 7, 10);
    topic.poll(0, 100, 0);
    assert!(topic.passed.is_empty());
    topic.poll(0, 0, OVERLAP_MS);
    assert_eq!((&topic.passed, topic.gate.divided()), (&topic.written, 1));
}
