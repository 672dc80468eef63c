//! Unit tests of the sender's ordering and sequence numbers under injected errors.

use super::*;
use crate::config::Config;
use crate::producer::ProducerRecord;
use crate::producer::accumulator::{BatchLimits, BatchQueue};
use parking_lot::Mutex;
use std::sync::atomic::AtomicBool;
use wellhead_base::env::Rng;
use wellhead_record::BatchRef;

struct Rig {
    sender: Sender,
    limits: BatchLimits,
    now: i64,
    next_token: u64,
    reports: Vec<DeliveryReport>,
    /// Requests not yet answered: number, node and per batch (partition, producer id, base
    /// sequence, first token by value).
    out: VecDeque<(u64, i32, Vec<Sent>)>,
    others: Vec<String>,
}
#[derive(Clone, Debug, PartialEq)]
struct Sent {
    partition: usize,
    producer_id: i64,
    sequence: i32,
    values: Vec<u64>,
}

impl Rig {
    fn new(pairs: &[(&str, &str)], partitions: usize) -> Rig {
        let mut all = vec![
            ("batch.num.messages", "1"),
            ("linger.ms", "0"),
            ("retry.backoff.ms", "10"),
            ("message.timeout.ms", "1000"),
        ];
        all.extend_from_slice(pairs);
        let cfg = Config::read(all.iter().copied()).unwrap().producer().unwrap();
        let limits = BatchLimits {
            bytes: cfg.batch_bytes,
            records: cfg.batch_records,
            record_bytes: cfg.message_bytes_max,
            codec: cfg.codec,
            level: cfg.level,
            transactional: false,
        };

        let mut sender = Sender::new(cfg, Backoff { first_ms: 10, max_ms: 10 });
        for i in 0..partitions {
            let acc = Accumulator {
                topic: "t".into(),
                partition: i as i32,
                index: i,
                queue: Mutex::new(BatchQueue::default()),
                has_leader: AtomicBool::new(false),
            };
            sender.add(Arc::new(acc));
            sender.on_leader(i, 1, 0);
        }

        sender.on_up(1);
        sender.on_up(2);
        if sender.idempotent {
            sender.on_producer_id(100, 0);
            // The brokers have had records of this producer; `a_first_batch_goes_alone` is about
            // the time before.
            for p in &mut sender.partitions {
                (p.ids, p.known) = (sender.ids, true);
            }
        }

        Rig {
            sender,
            limits,
            now: 0,
            next_token: 0,
            reports: Vec::new(),
            out: VecDeque::new(),
            others: Vec::new(),
        }
    }
    fn append(&mut self, partition: usize, n: usize) {
        for _ in 0..n {
            let token = self.next_token;
            self.next_token += 1;
            let value = token.to_be_bytes();
            let r = ProducerRecord { token, ..ProducerRecord::to("t").value(&value) };
            let now = self.now;
            if self
                .sender
                .accumulator(partition)
                .queue
                .lock()
                .append(&self.limits, &r, 50, 1, || now)
                .unwrap()
            {
                self.sender.on_wake(now, partition);
            }
        }
    }
    fn take(&mut self, effects: Vec<Effect>) {
        for e in effects {
            match e {
                Effect::Send { node, request, batches } => {
                    let sent = batches.into_iter().map(|(partition, bytes)| {
                        let b = BatchRef::parse(&bytes).unwrap();
                        b.verify_crc().unwrap();
                        let mut scratch = Vec::new();
                        let values = b.records(&mut scratch, 1 << 20).unwrap().map(|r| {
                            u64::from_be_bytes(r.unwrap().value.unwrap().try_into().unwrap())
                        });
                        Sent {
                            partition,
                            producer_id: b.producer_id(),
                            sequence: b.base_sequence(),
                            values: values.collect(),
                        }
                    });
                    self.out.push_back((request, node, sent.collect()));
                }
                Effect::Report { report, .. } => self.reports.push(report),
                other => self.others.push(format!("{other:?}")),
            }
        }
    }
    fn poll(&mut self) -> Option<i64> {
        let (effects, next) = self.sender.poll(self.now, false);
        self.take(effects);
        next
    }
    /// Answers the oldest request, the same for all its partitions.
    fn answer(&mut self, code: Code) -> Vec<Sent> {
        let (request, node, sent) = self.out.pop_front().expect("a request is in flight");
        let a = |s: &Sent| {
            (
                s.partition,
                PartitionResponse { code, message: None, base_offset: 7, log_append_time_ms: -1 },
            )
        };
        let effects =
            self.sender.on_responses(self.now, node, request, sent.iter().map(a).collect());
        self.take(effects);
        sent
    }
    fn break_oldest(&mut self) -> Vec<Sent> {
        let (request, node, sent) = self.out.pop_front().expect("a request is in flight");
        let effects =
            self.sender.on_request_failed(self.now, node, request, &Error::code(Code::TRANSPORT));
        self.take(effects);
        sent
    }
    fn sequences(&self) -> Vec<i32> {
        self.out.iter().flat_map(|r| r.2.iter().map(|s| s.sequence)).collect()
    }
}

#[test]
fn five_are_in_flight_and_a_failed_one_is_sent_again_with_all_after_it() {
    let mut r = Rig::new(&[], 1);
    r.append(0, 7);
    r.poll();
    assert_eq!(r.sequences(), [0, 1, 2, 3, 4], "five requests in flight");
    r.answer(Code::NO_ERROR);
    r.answer(Code::NOT_LEADER_FOR_PARTITION);
    r.poll();
    assert_eq!(r.sequences(), [2, 3, 4], "nothing newer goes out behind the failed one");
    for _ in 0..3 {
        r.answer(Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    }
    r.poll();
    assert_eq!(r.sequences(), [0; 0], "not before the pause is over");
    r.now += 10_000;
    r.poll();
    let mut again = Vec::new();
    while !r.out.is_empty() {
        assert!(again.len() > 3 || r.out.len() == 1, "what is sent again goes one by one");
        assert!(r.out.iter().all(|q| q.2[0].producer_id == 100));
        again.extend(r.answer(Code::NO_ERROR).iter().map(|s| s.sequence));
        r.poll();
    }
    assert_eq!(again, [1, 2, 3, 4, 5, 6], "from the failed one on, with the old numbers");
    let tokens: Vec<u64> = r.reports.iter().flat_map(|x| x.tokens.clone()).collect();
    assert_eq!(tokens, [0, 1, 2, 3, 4, 5, 6]);
    assert!(r.reports.iter().all(|x| x.error.is_none()));
}

/// A leader that stopped in order refused five requests, and the producer paused as for five
/// failures: 0.8 s.
#[test]
fn batches_rejected_by_a_former_leader_are_retried_immediately() {
    let mut r = Rig::new(&[], 1);
    r.append(0, 5);
    r.poll();
    r.answer(Code::NOT_LEADER_FOR_PARTITION);
    let (leader, epoch) = (r.sender.partitions[0].leader, r.sender.partitions[0].leader_epoch);
    r.sender.on_leader(0, leader, epoch + 1);
    for _ in 0..4 {
        r.answer(Code::NOT_LEADER_FOR_PARTITION);
    }
    r.poll();
    assert_eq!(r.sequences(), [0], "without a pause");

    // Without a leader hint, it still counts as one failure.
    let mut r = Rig::new(&[], 1);
    r.append(0, 5);
    r.poll();
    for _ in 0..5 {
        r.answer(Code::NOT_LEADER_FOR_PARTITION);
    }
    assert_eq!(r.sender.partitions[0].failures, 1);
    r.poll();
    assert_eq!(r.sequences(), [0; 0]);
}

/// Apache Kafka refused the first batch of a topic that was just made (it did not lead the
/// partition yet), took the second, which was on its way, as the producer's first, and the first
/// came behind it: 20,000 records out of order.
#[test]
fn a_first_batch_goes_alone() {
    let mut r = Rig::new(&[], 1);
    r.sender.partitions[0].ids = None;
    r.append(0, 4);
    r.poll();
    assert_eq!(r.sequences(), [0]);
    r.answer(Code::NOT_LEADER_FOR_PARTITION);
    r.now += 10_000;
    r.poll();
    assert_eq!(r.sequences(), [0]);
    r.answer(Code::NO_ERROR);
    r.poll();
    assert_eq!(r.sequences(), [1, 2, 3], "now it would be refused to leave one out");
    // Under a new id it is a first batch again.
    for _ in 0..3 {
        r.answer(Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    }
    r.sender.on_producer_id(200, 0);
    r.poll();
    assert_eq!(r.sequences(), [0]);
    r.answer(Code::NO_ERROR);
    r.poll();
    assert_eq!(
        (r.sequences(), r.out[0].2[0].producer_id),
        (vec![1], 200),
        "what was sent before goes one by one"
    );
}

#[test]
fn a_broken_connection_resends_everything_in_order_and_a_duplicate_is_a_success() {
    let mut r = Rig::new(&[], 1);
    r.append(0, 3);
    r.poll();
    for _ in 0..3 {
        r.break_oldest();
    }
    r.now += 10_000;
    r.poll();
    for (i, code) in
        [Code::DUPLICATE_SEQUENCE_NUMBER, Code::NO_ERROR, Code::NO_ERROR].into_iter().enumerate()
    {
        assert_eq!(r.sequences(), [i as i32]);
        r.answer(code);
        r.poll();
    }
    assert_eq!(r.reports.len(), 3);
    assert!(r.reports.iter().all(|x| x.error.is_none() && x.persisted == Persisted::Yes));
}

#[test]
fn a_sequence_gap_renews_the_producer_id_of_one_partition() {
    let mut r = Rig::new(&[], 2);
    r.append(0, 1);
    r.append(1, 1);
    r.poll();
    r.answer(Code::NO_ERROR);
    r.append(0, 2);
    r.poll();
    assert_eq!(r.sequences(), [1, 2]);
    r.answer(Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    r.answer(Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    r.poll();
    assert!(r.out.is_empty() && r.others.contains(&"InitProducerId".to_owned()), "{:?}", r.others);
    r.sender.on_producer_id(200, 0);
    r.append(1, 1);
    r.poll();
    let sent: Vec<(usize, i64, i32)> = r
        .out
        .iter()
        .flat_map(|q| q.2.iter().map(|s| (s.partition, s.producer_id, s.sequence)))
        .collect();
    assert_eq!(sent, [(0, 200, 0), (1, 100, 1)]);
    r.answer(Code::NO_ERROR);
    r.poll();
    assert_eq!((r.out[0].2[0].producer_id, r.sequences()), (200, vec![1]));
}

#[test]
fn an_id_unknown_after_an_attempt_without_an_answer_is_not_written_twice() {
    let mut r = Rig::new(&[], 1);
    r.append(0, 1);
    r.poll();
    r.break_oldest();
    r.now += 10_000;
    r.poll();
    r.answer(Code::UNKNOWN_PRODUCER_ID);
    let e = &r.reports[0];
    assert_eq!(
        (e.error.as_ref().unwrap().code, e.persisted),
        (Code::UNKNOWN_PRODUCER_ID, Persisted::Possibly)
    );
    assert!(r.out.is_empty());
}

#[test]
fn queued_batches_time_out_but_in_flight_ones_do_not() {
    let mut r = Rig::new(&[], 1);
    r.append(0, 6);
    let next = r.poll();
    assert_eq!(next, Some(1_000_000), "the queued one's deadline");
    r.now = 2_000_000;
    r.poll();
    assert_eq!(r.reports.len(), 1, "the one that was never sent");
    assert_eq!(r.reports[0].error.as_ref().unwrap().code, Code::MSG_TIMED_OUT);
    assert_eq!((r.reports[0].tokens[0], r.reports[0].persisted), (5, Persisted::No));
    // A retry would come too late.
    r.break_oldest();
    for _ in 0..4 {
        r.break_oldest();
    }
    r.poll();
    assert_eq!(r.reports.len(), 6);
    assert!(r.reports[1..].iter().all(|x| x.persisted == Persisted::Possibly));
}

#[test]
fn a_refused_batch_fails_alone_and_its_successors_are_delivered() {
    let mut r = Rig::new(&[], 1);
    r.append(0, 3);
    r.poll();
    r.answer(Code::MSG_SIZE_TOO_LARGE);
    r.answer(Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    r.answer(Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    r.sender.on_producer_id(300, 0);
    r.now += 10_000;
    r.poll();
    assert_eq!(r.sequences(), [0]);
    r.answer(Code::NO_ERROR);
    r.poll();
    assert_eq!(r.sequences(), [1]);
    r.answer(Code::NO_ERROR);
    let codes: Vec<Code> =
        r.reports.iter().map(|x| x.error.as_ref().map_or(Code::NO_ERROR, |e| e.code)).collect();
    assert_eq!(codes, [Code::MSG_SIZE_TOO_LARGE, Code::NO_ERROR, Code::NO_ERROR]);
}

#[test]
fn a_new_leader_gets_nothing_before_the_old_one_answered() {
    let mut r = Rig::new(&[], 1);
    r.append(0, 1);
    r.poll();
    r.sender.on_leader(0, 2, 1);
    r.append(0, 1);
    r.poll();
    assert_eq!(r.out.len(), 1);
    r.answer(Code::NO_ERROR);
    r.poll();
    assert_eq!((r.out[0].1, r.sequences()), (2, vec![1]));
}

#[test]
fn linger_is_kept_unless_flushing_and_one_request_takes_one_batch_of_each_partition() {
    let mut r = Rig::new(&[("linger.ms", "20"), ("batch.num.messages", "10")], 3);
    for p in 0..3 {
        r.append(p, 15);
    }
    assert_eq!(r.poll(), Some(20_000), "the second batches linger");
    assert_eq!(r.out.len(), 1);
    assert_eq!(
        r.out[0].2.iter().map(|s| (s.partition, s.values.len())).collect::<Vec<_>>(),
        [(0, 10), (1, 10), (2, 10)]
    );
    let (effects, _) = r.sender.poll(r.now, true);
    r.take(effects);
    assert_eq!(r.out[1].2.iter().map(|s| s.values.len()).collect::<Vec<_>>(), [5, 5, 5]);
}

#[test]
fn a_purged_in_flight_batch_is_reported_once_and_its_response_ignored() {
    let mut r = Rig::new(&[], 1);
    r.append(0, 6);
    r.poll();
    let mut out = Vec::new();
    r.sender.fail_in_flight(r.now, &Error::code(Code::PURGE_INFLIGHT), &mut out);
    r.sender.fail_queued(r.now, &Error::code(Code::PURGE_QUEUE), &mut out);
    r.take(out);
    assert_eq!(r.reports.len(), 6);
    for _ in 0..5 {
        r.answer(Code::NO_ERROR);
    }
    assert_eq!(r.reports.len(), 6);
    r.append(0, 1);
    r.sender.on_producer_id(200, 0);
    r.poll();
    assert_eq!(r.sequences(), [0]);
}

/// A broker's partition: appends in sequence, knows the last five, sometimes fails. Whatever it
/// does, every record ends up in the log once and in order, or is reported as failed.
#[test]
fn random_faults_never_reorder_or_duplicate() {
    for seed in 0..400 {
        let mut rng = Rng::seeded(seed);
        let mut r = Rig::new(&[("message.timeout.ms", "0"), ("batch.num.messages", "3")], 1);
        let mut log: Vec<u64> = Vec::new();
        // Per producer id the last sequences: base and records.
        let mut known: HashMap<i64, VecDeque<(i32, usize)>> = HashMap::new();
        let mut ids = 100;
        // Some topics take two records at a time, or one, and refuse what is larger.
        let records_max = [usize::MAX, 2, 1][rng.below(3) as usize];
        let total = 60;
        let mut steps = 0;
        while (r.reports.iter().map(|x| x.tokens.len()).sum::<usize>()) < total {
            steps += 1;
            assert!(steps < 5000, "seed {seed}: no end");
            if (r.next_token as usize) < total && rng.below(2) == 0 {
                let n = (1 + rng.below(5) as usize).min(total - r.next_token as usize);
                r.append(0, n);
            }
            if r.others.iter().any(|o| o == "InitProducerId") {
                r.others.clear();
                ids += 1;
                r.sender.on_producer_id(ids, 0);
            }
            r.now += 3_000;
            r.poll();
            if r.out.is_empty() || rng.below(3) == 0 {
                continue;
            }
            if rng.below(12) == 0 {
                // The connection breaks: what is in flight may or may not have been appended, in
                // order.
                let reach = rng.below(r.out.len() as u64 + 1) as usize;
                for q in r.out.iter().take(reach).cloned().collect::<Vec<_>>() {
                    apply(&mut log, &mut known, &q.2[0], &mut rng, records_max, true);
                }
                while !r.out.is_empty() {
                    r.break_oldest();
                }
                continue;
            }
            let s = r.out[0].2[0].clone();
            let code = apply(&mut log, &mut known, &s, &mut rng, records_max, false);
            r.answer(code);
        }
        let want: Vec<u64> = (0..total as u64).collect();
        assert_eq!(log, want, "seed {seed}");
        assert!(r.reports.iter().all(|x| x.error.is_none()), "seed {seed}");
    }

    fn apply(
        log: &mut Vec<u64>,
        known: &mut HashMap<i64, VecDeque<(i32, usize)>>,
        s: &Sent,
        rng: &mut Rng,
        records_max: usize,
        quiet: bool,
    ) -> Code {
        if s.values.len() > records_max {
            return Code::MSG_SIZE_TOO_LARGE;
        }
        let last = known.entry(s.producer_id).or_default();
        if last.iter().any(|&(base, n)| base == s.sequence && n == s.values.len()) {
            return Code::DUPLICATE_SEQUENCE_NUMBER;
        }
        let expected = last.back().map_or(0, |&(b, n)| b + n as i32);
        if s.sequence != expected {
            return Code::OUT_OF_ORDER_SEQUENCE_NUMBER;
        }
        if !quiet && rng.below(6) == 0 {
            return Code::NOT_LEADER_FOR_PARTITION;
        }
        log.extend(&s.values);
        last.push_back((s.sequence, s.values.len()));
        if last.len() > 5 {
            last.pop_front();
        }
        if !quiet && rng.below(10) == 0 { Code::REQUEST_TIMED_OUT } else { Code::NO_ERROR }
    }
}

/// Each counted as a whole `batch.size`, of which a request takes eight.
#[test]
fn small_batches_of_many_partitions_share_a_request() {
    let mut r = Rig::new(&[("batch.num.messages", "100000"), ("batch.size", "1000000")], 500);
    for i in 0..500 {
        r.append(i, 3);
    }
    r.poll();
    assert_eq!(r.out.iter().map(|(_, _, sent)| sent.len()).collect::<Vec<_>>(), [500]);
    r.answer(Code::NO_ERROR);
    r.poll();
    assert_eq!(r.reports.iter().map(|d| d.tokens.len()).sum::<usize>(), 1_500);
}

/// A request has its bound all the same: batches of 1 MB share it by eight.
#[test]
fn large_batches_fill_a_request() {
    let mut r = Rig::new(
        &[
            ("batch.num.messages", "100000"),
            ("batch.size", "1000000"),
            ("message.max.bytes", "2000000"),
        ],
        20,
    );
    let value = vec![b'x'; 990_000];
    for i in 0..20 {
        let record = ProducerRecord { token: 0, ..ProducerRecord::to("t").value(&value) };
        assert!(
            r.sender
                .accumulator(i)
                .queue
                .lock()
                .append(&r.limits, &record, 990_050, 1, || 0)
                .unwrap()
        );
        r.sender.on_wake(0, i);
    }
    let (effects, _) = r.sender.poll(0, false);
    let sizes: Vec<usize> = effects
        .iter()
        .map(|e| match e {
            Effect::Send { batches, .. } => batches.iter().map(|b| b.1.len()).sum(),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(sizes.iter().map(|s| s / 990_000).sum::<usize>(), 20);
    assert!(sizes.iter().all(|s| *s <= REQUEST_BYTES) && sizes.len() == 3, "{sizes:?}");
}

/// What comes between two polls is known to the next one, which then need not look at every
/// partition.
#[test]
fn a_batch_begun_later_neither_hides_nor_hurries_the_others() {
    let mut r = Rig::new(&[("linger.ms", "5")], 3);
    let sent = |effects: &[Effect]| -> Vec<usize> {
        effects
            .iter()
            .flat_map(|e| {
                if let Effect::Send { batches, .. } = e {
                    batches.iter().map(|b| b.0).collect()
                } else {
                    vec![]
                }
            })
            .collect()
    };
    r.append(0, 1);
    assert_eq!(r.sender.poll(0, false).1, Some(5_000));
    r.now = 2_000;
    r.append(1, 1);
    assert_eq!(r.sender.poll(2_000, false).1, Some(5_000));
    r.now = 4_000;
    r.append(2, 1);
    let (effects, next) = r.sender.poll(5_000, false);
    assert_eq!((sent(&effects), next), (vec![0], Some(7_000)));
    let (effects, next) = r.sender.poll(7_000, false);
    assert_eq!((sent(&effects), next), (vec![1], Some(9_000)));
    // A flush does not wait for it.
    assert_eq!(sent(&r.sender.poll(7_001, true).0), [2]);
    // Nor does a full batch.
    let mut r = Rig::new(&[("linger.ms", "5"), ("batch.num.messages", "2")], 1);
    r.append(0, 1);
    assert_eq!(r.sender.poll(0, false).1, Some(5_000));
    r.append(0, 2);
    assert_eq!(sent(&r.sender.poll(0, false).0), [0]);
}

/// A hundred lines of 1 kB for a topic that takes 10 kB at a time: none arrived, as they were sent
/// as one.
#[test]
fn an_oversized_batch_is_split_and_keeps_its_sequences() {
    for codec in ["none", "lz4"] {
        let mut r = Rig::new(&[("batch.num.messages", "100"), ("compression.type", codec)], 1);
        r.append(0, 200);
        r.poll();
        assert_eq!(r.sequences(), [0, 100], "two batches are in flight");
        let mut log = Vec::new();
        while !r.out.is_empty() {
            let s = r.out[0].2[0].clone();
            let code = match () {
                () if s.values.len() > 10 => Code::MSG_SIZE_TOO_LARGE,
                () if s.sequence as usize != log.len() => Code::OUT_OF_ORDER_SEQUENCE_NUMBER,
                () => Code::NO_ERROR,
            };
            if code.is_ok() {
                log.extend(s.values);
            }
            r.answer(code);
            r.poll();
        }
        assert_eq!(log, (0..200).collect::<Vec<_>>(), "{codec}");
        let tokens: Vec<u64> = r.reports.iter().flat_map(|x| x.tokens.clone()).collect();
        assert_eq!(tokens, log);
        assert!(
            r.reports.iter().all(|x| x.error.is_none() && x.tokens.len() == x.timestamps.len())
        );
        assert!(!r.others.contains(&"InitProducerId".to_owned()), "nothing begins again");
        // Nor does a further batch become so large.
        r.append(0, 100);
        r.poll();
        assert!(r.out[0].2[0].values.len() <= 10);
    }
}

/// The first attempt may be in the log, and the topic's limit was lowered before the second.
#[test]
fn parts_of_a_batch_without_an_answer_may_be_in_the_log_when_they_time_out() {
    let mut r = Rig::new(&[("batch.num.messages", "2")], 1);
    r.append(0, 2);
    r.poll();
    r.break_oldest();
    r.now += 10_000;
    r.poll();
    r.answer(Code::MSG_SIZE_TOO_LARGE);
    r.now += 1_000_000;
    r.poll();
    let reported: Vec<_> =
        r.reports.iter().map(|x| (x.error.as_ref().unwrap().code, x.persisted)).collect();
    assert_eq!(reported, [(Code::MSG_TIMED_OUT, Persisted::Possibly); 2]);
}

/// The queue's bound gets back what its records were counted with.
#[test]
fn split_batches_release_the_original_queue_space() {
    let limits = BatchLimits {
        bytes: 1 << 20,
        records: 100,
        record_bytes: 1 << 20,
        codec: wellhead_record::Codec::None,
        level: 0,
        transactional: false,
    };
    let mut q = BatchQueue::default();
    for n in 0..7 {
        let value = vec![b'x'; 10 * n];
        q.append(&limits, &ProducerRecord::to("t").value(&value), 100 + n, 1, || 0).unwrap();
    }
    let mut whole = q.take().unwrap();
    whole.encode(Some(Sequence { producer_id: 1, producer_epoch: 0, base: i32::MAX - 1 })).unwrap();
    let (parts, bytes_max) = whole.split(limits.codec, limits.level, 60).unwrap();
    assert_eq!(bytes_max, 60);
    assert_eq!(
        parts.iter().map(|p| p.queued_bytes).sum::<usize>(),
        (0..7).map(|n| 100 + n).sum::<usize>()
    );
    assert_eq!(parts.iter().map(ProducerBatch::records).collect::<Vec<_>>(), [3, 1, 1, 1, 1]);
    let numbers: Vec<i32> = parts.iter().map(|p| p.sequence.unwrap().base).collect();
    assert_eq!(numbers, [i32::MAX - 1, 1, 2, 3, 4], "numbers begin again behind the largest");
}

#[test]
fn a_record_that_is_too_large_alone_is_reported_with_its_limit() {
    for (code, limit) in [
        (Code::MSG_SIZE_TOO_LARGE, "max.message.bytes"),
        (Code::RECORD_LIST_TOO_LARGE, "segment.bytes"),
    ] {
        let mut r = Rig::new(&[], 1);
        r.append(0, 1);
        r.poll();
        r.answer(code);
        let e = r.reports[0].error.clone().unwrap();
        assert!(
            e.code == code
                && e.message().contains(limit)
                && e.message().contains("bytes is larger"),
            "{e:?}"
        );
    }
}

/// A broker closes the connection that brings more than it reads, and says nothing: a record of 120
/// MB was sent again each second for five minutes.
#[test]
fn oversized_records_fail_once_the_request_limit_is_known() {
    let large = |r: &mut Rig, bytes: usize| {
        let value = vec![b'x'; bytes];
        let record =
            ProducerRecord { token: r.next_token, ..ProducerRecord::to("t").value(&value) };
        r.next_token += 1;
        r.sender.accumulator(0).queue.lock().append(&r.limits, &record, bytes, 1, || 0).unwrap();
        r.sender.on_wake(0, 0);
    };

    let sizes = |effects: &[Effect]| -> Vec<(u64, usize)> {
        let size = |e: &Effect| {
            if let Effect::Send { request, batches, .. } = e {
                Some((*request, batches[0].1.len()))
            } else {
                None
            }
        };
        effects.iter().filter_map(size).collect()
    };

    let mut r = Rig::new(
        &[("batch.num.messages", "2"), ("message.max.bytes", "1000000"), ("batch.size", "1000000")],
        1,
    );
    large(&mut r, 60_000);
    large(&mut r, 60_000);
    large(&mut r, 200_000);

    let (mut requested, mut delivered) = (0, Vec::new());
    for _ in 0..20 {
        r.now += 10_000;
        let (mut effects, _) = r.sender.poll(r.now, false);
        let sent = sizes(&effects);
        for (request, bytes) in sent {
            let ends = if bytes > 100_000 {
                r.sender.on_request_failed(r.now, 1, request, &Error::code(Code::TRANSPORT))
            } else {
                let ok = PartitionResponse {
                    code: Code::NO_ERROR,
                    message: None,
                    base_offset: 0,
                    log_append_time_ms: -1,
                };
                delivered.push(bytes);
                r.sender.on_responses(r.now, 1, request, HashMap::from([(0, ok)]))
            };
            effects.extend(ends);
        }

        if effects.iter().any(|e| matches!(e, Effect::DescribeRequestMax(1))) {
            requested += 1;
            r.sender.on_request_max(1, Some(100_000));
        }
        effects.retain(|e| !matches!(e, Effect::Send { .. }));
        r.take(effects);
    }

    assert_eq!(
        (requested, delivered.len()),
        (1, 2),
        "the two that are too large together go one by one"
    );

    let failed: Vec<_> = r
        .reports
        .iter()
        .filter_map(|x| x.error.as_ref().map(|e| (x.tokens.clone(), e.clone())))
        .collect();
    assert_eq!(failed.len(), 1, "{failed:?}");
    let (tokens, e) = &failed[0];
    assert_eq!((tokens.as_slice(), e.code), (&[2][..], Code::MSG_SIZE_TOO_LARGE));
    assert!(e.message().contains("socket.request.max.bytes=100000"), "{e:?}");
}

/// A quota was exceeded: the broker reads nothing before its time is over, and another one is not
/// kept waiting.
#[test]
fn a_muted_broker_gets_no_request_until_its_time_is_over() {
    let mut r = Rig::new(&[], 2);
    r.sender.on_leader(1, 2, 1);
    r.sender.on_muted(1, 50_000);
    r.append(0, 1);
    r.append(1, 1);
    assert_eq!(r.poll(), Some(50_000));
    assert_eq!(r.out.iter().map(|q| q.1).collect::<Vec<_>>(), [2]);
    r.now = 50_000;
    r.poll();
    assert_eq!(r.out.iter().map(|q| q.1).collect::<Vec<_>>(), [2, 1]);
}

#[test]
fn the_accumulator_tracks_in_flight_records() {
    let mut r = Rig::new(&[], 1);
    let beyond = |r: &Rig| {
        let queue = r.sender.accumulator(0).queue.lock();
        (queue.waiting().0, queue.sender_progress.records, queue.sender_progress.next_sequence)
    };
    r.append(0, 7);
    assert_eq!(beyond(&r), (7, 0, 0));
    r.poll();
    assert_eq!(beyond(&r), (2, 5, 5));
    r.answer(Code::NO_ERROR);
    assert_eq!(beyond(&r), (2, 4, 5));
    r.answer(Code::NOT_LEADER_FOR_PARTITION);
    assert_eq!(beyond(&r), (2, 4, 5), "it is sent again");
}

/// A broker that was stopped ends no connection: its producer waited for `request.timeout.ms` and
/// more, while another broker led the partition.
#[test]
fn a_silent_leader_is_left_when_another_one_is_named_and_order_is_kept() {
    let mut r = Rig::new(&[("message.timeout.ms", "60000")], 1);
    r.append(0, 7);
    assert_eq!(r.poll(), Some(1_000_000), "it looks after a second");

    r.now = 1_000_000;
    for _ in 0..2 {
        r.poll();
        assert_eq!(std::mem::take(&mut r.others), ["Unresponsive(1)", "Refresh(\"t\")"]);
        assert_eq!(r.out.len(), 5, "the same leader is waited for");
        r.now += 1_000_000;
    }

    let lost: Vec<_> = r.out.drain(..).collect();
    r.sender.on_leader(0, 2, 1);
    r.poll();
    let mut again = Vec::new();
    while let Some((_, node, _)) = r.out.front() {
        assert_eq!(
            (*node, r.out.len() == 1 || again.len() > 4),
            (2, true),
            "one at a time: the new leader may have any of them"
        );
        again.extend(r.answer(Code::NO_ERROR).iter().map(|s| s.sequence));
        r.poll();
    }
    assert_eq!(again, [0, 1, 2, 3, 4, 5, 6]);

    // The broker was only paused, and now responds.
    for (request, node, sent) in lost {
        let response = PartitionResponse {
            code: Code::NOT_LEADER_FOR_PARTITION,
            message: None,
            base_offset: -1,
            log_append_time_ms: -1,
        };
        let effects = r.sender.on_responses(
            r.now,
            node,
            request,
            sent.iter().map(|s| (s.partition, response.clone())).collect(),
        );
        r.take(effects);
    }

    r.poll();
    assert!(r.out.is_empty());
    let tokens: Vec<u64> = r.reports.iter().flat_map(|x| x.tokens.clone()).collect();
    assert_eq!(tokens, [0, 1, 2, 3, 4, 5, 6], "each is reported once");
}

#[test]
fn a_leader_that_answers_in_time_keeps_what_it_was_sent() {
    let mut r = Rig::new(&[], 1);
    r.append(0, 1);
    r.poll();
    r.sender.on_leader(0, 2, 1);
    r.now = 900_000;
    r.poll();
    assert_eq!((r.out.len(), r.others.len()), (1, 0), "its answer is on the way");
    r.answer(Code::NOT_LEADER_FOR_PARTITION);
    r.now += 10_000;
    r.poll();
    assert_eq!(r.out.front().map(|q| q.1), Some(2));
}

#[test]
fn a_report_waits_for_an_earlier_batch_however_that_ends() {
    let endings: [fn(&mut Rig); 3] = [
        |r| {
            r.now += 10_000;
            r.poll();
            r.answer(Code::NO_ERROR);
        },
        |r| {
            r.now += 2_000_000;
            r.poll();
        },
        |r| {
            let mut effects = Vec::new();
            r.sender.fail_queued(r.now, &Error::code(Code::PURGE_QUEUE), &mut effects);
            r.take(effects);
        },
    ];
    for idempotence in ["true", "false"] {
        for end in endings {
            let mut r = Rig::new(&[("enable.idempotence", idempotence)], 1);
            r.append(0, 3);
            r.poll();
            for code in [Code::REQUEST_TIMED_OUT, Code::NO_ERROR, Code::INVALID_RECORD] {
                r.answer(code);
            }
            assert!(r.reports.is_empty());
            end(&mut r);
            assert_eq!(r.reports.iter().map(|x| x.tokens[0]).collect::<Vec<_>>(), [0, 1, 2]);
            assert_eq!(r.reports[1].persisted, Persisted::Yes);
        }
    }
}
