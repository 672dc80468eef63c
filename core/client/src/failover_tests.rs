//! Tests that clients fail over from a frozen or partitioned leader without waiting for
//! `request.timeout.ms`.

use crate::cluster::tests::{FakeBroker, answer};
use crate::{Consumer, Event, Producer, ProducerRecord, TopicPartition};
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use wellhead_base::TopicId;
use wellhead_net::Frame;
use wellhead_record::{BatchBuilder, BatchRef, Batches, BuilderOptions, NO_HEADERS};
use wellhead_wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use wellhead_wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use wellhead_wire::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use wellhead_wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use wellhead_wire::messages::{
    FetchRequest, FetchResponse, InitProducerIdResponse, MetadataResponse,
    OffsetForLeaderEpochResponse, ProduceRequest, ProduceResponse,
};
use wellhead_wire::{Reader, RequestHeader};

const LONG: Duration = Duration::from_secs(20);
const TOPIC: TopicId = TopicId([9; 16]);

/// One partition on two brokers: the first leads it until it falls silent.
#[derive(Default)]
struct Shared {
    silent: AtomicBool,
    /// The first broker still hands on what it is sent, and does not say so.
    hands_on: AtomicBool,
    names: Mutex<Vec<String>>,
    log: Mutex<Vec<Bytes>>,
    /// What only the second one has.
    rest: Mutex<Vec<Bytes>>,
}

impl Shared {
    fn end(&self) -> i64 {
        self.log.lock().last().map_or(0, |b| BatchRef::parse(b).unwrap().last_offset() + 1)
    }
    /// Gives the base offset; a batch that is there already is not appended.
    fn append(&self, batch: &Bytes) -> i64 {
        let new = BatchRef::parse(batch).unwrap();
        let end = self.end();
        let mut log = self.log.lock();
        let same = |b: &BatchRef<'_>| {
            (b.producer_id(), b.base_sequence()) == (new.producer_id(), new.base_sequence())
        };
        if let Some(known) = log.iter().map(|b| BatchRef::parse(b).unwrap()).find(same) {
            return known.base_offset();
        }
        let mut stored = batch.to_vec();
        stored[..8].copy_from_slice(&end.to_be_bytes());
        stored[12..16]
            .copy_from_slice(&i32::from(self.silent.load(Ordering::SeqCst)).to_be_bytes());
        log.push(stored.into());
        end
    }
    fn values(&self) -> Vec<u64> {
        let all = self.log.lock().concat();
        let mut out = Vec::new();
        for b in Batches::new(&all) {
            let (b, mut scratch) = (b.unwrap(), Vec::new());
            out.extend(b.records(&mut scratch, 1 << 20).unwrap().map(|r| number(r.unwrap().value)));
        }
        out
    }

    fn metadata(&self, h: &RequestHeader) -> Frame {
        let epoch = i32::from(self.silent.load(Ordering::SeqCst));
        let broker = |(i, name): (usize, &String)| MetadataResponseBroker {
            node_id: i as i32 + 1,
            host: name.clone(),
            port: 9,
            ..Default::default()
        };
        let brokers = self.names.lock().iter().enumerate().map(broker).collect();
        let partition = MetadataResponsePartition {
            leader_id: 1 + epoch,
            leader_epoch: epoch,
            ..Default::default()
        };
        let topic = MetadataResponseTopic {
            name: Some("t".into()),
            topic_id: TOPIC,
            partitions: vec![partition],
            ..Default::default()
        };
        answer(h, &MetadataResponse { brokers, topics: vec![topic], ..Default::default() })
    }
    fn produced(&self, h: &RequestHeader, body: &Bytes) -> Frame {
        let r = ProduceRequest::decode(&mut Reader::new(body), h.api_version).unwrap();
        let topics = r.topic_data.into_iter().map(|t| {
            let row = |records: Option<Bytes>| PartitionProduceResponse {
                base_offset: self.append(&records.unwrap()),
                ..Default::default()
            };
            let partition_responses =
                t.partition_data.into_iter().map(|p| row(p.records)).collect();
            TopicProduceResponse { name: t.name, topic_id: t.topic_id, partition_responses }
        });
        answer(h, &ProduceResponse { responses: topics.collect(), ..Default::default() })
    }
    /// None at the end of the log: a broker would wait there.
    fn fetched(&self, h: &RequestHeader, body: &Bytes) -> Option<Frame> {
        let r = FetchRequest::decode(&mut Reader::new(body), h.api_version).unwrap();
        let at = r.topics.first()?.partitions.first()?.fetch_offset;
        let log = self.log.lock();
        let records = log.iter().find(|b| BatchRef::parse(b).unwrap().base_offset() == at)?.clone();
        let partitions = vec![PartitionData {
            high_watermark: 99,
            preferred_read_replica: -1,
            records: Some(records),
            ..Default::default()
        }];
        let responses =
            vec![FetchableTopicResponse { topic_id: TOPIC, partitions, ..Default::default() }];
        Some(answer(h, &FetchResponse { responses, ..Default::default() }))
    }
}

fn number(value: Option<&[u8]>) -> u64 {
    u64::from_be_bytes(value.unwrap().try_into().unwrap())
}

fn brokers() -> (Arc<Shared>, Vec<FakeBroker>) {
    let shared = Arc::new(Shared::default());
    let broker = |first: bool| {
        let s = shared.clone();
        let handler = move |h: RequestHeader, body: Bytes| match h.api_key {
            _ if first && s.silent.load(Ordering::SeqCst) => {
                if h.api_key == 0 && s.hands_on.load(Ordering::SeqCst) {
                    s.produced(&h, &body);
                }
                None
            }
            0 => Some(s.produced(&h, &body)),
            1 => s.fetched(&h, &body).or_else(|| {
                s.log.lock().append(&mut s.rest.lock());
                s.silent.store(true, Ordering::SeqCst);
                None
            }),
            3 => Some(s.metadata(&h)),
            22 => {
                Some(answer(&h, &InitProducerIdResponse { producer_id: 5, ..Default::default() }))
            }
            23 => {
                let end = EpochEndOffset { leader_epoch: 0, end_offset: 3, ..Default::default() };
                let topics =
                    vec![OffsetForLeaderTopicResult { topic: "t".into(), partitions: vec![end] }];
                Some(answer(&h, &OffsetForLeaderEpochResponse { topics, ..Default::default() }))
            }
            other => panic!("unexpected api {other}"),
        };
        FakeBroker::of_several(if first { "first" } else { "second" }, Arc::new(handler))
    };
    let both = vec![broker(true), broker(false)];
    *shared.names.lock() = both.iter().map(FakeBroker::address).collect();
    (shared, both)
}

#[test]
fn producer_failover_writes_no_duplicates() {
    for hands_on in [false, true] {
        let (shared, both) = brokers();
        shared.hands_on.store(hands_on, Ordering::SeqCst);
        let bootstrap = both.iter().map(FakeBroker::address).collect::<Vec<_>>().join(",");
        let p = Producer::new([
            ("bootstrap.servers", bootstrap.as_str()),
            ("batch.num.messages", "2"),
            ("linger.ms", "0"),
        ])
        .unwrap();
        let send = |n: u64| {
            p.send(&ProducerRecord::to("t").value(&n.to_be_bytes()).partition(0).token(n)).unwrap();
        };
        send(0);
        assert_eq!(p.flush(LONG), 0);
        shared.silent.store(true, Ordering::SeqCst);
        (1..20).for_each(send);
        assert_eq!(p.flush(LONG), 0, "it waits for the unresponsive broker");
        let reports = p.poll_reports(100, Duration::ZERO);
        assert!(reports.iter().all(|r| r.error.is_none()), "{reports:?}");
        assert_eq!(
            reports.iter().flat_map(|r| r.tokens.clone()).collect::<Vec<_>>(),
            (0..20).collect::<Vec<_>>()
        );
        assert_eq!(shared.values(), (0..20).collect::<Vec<_>>(), "handed on: {hands_on}");
    }
}

#[test]
fn consumer_failover_keeps_the_position() {
    let (shared, both) = brokers();
    for from in [0, 3, 6] {
        let mut b = BatchBuilder::new(BuilderOptions {
            producer_id: from,
            base_sequence: 0,
            ..Default::default()
        });
        for n in from..from + 3 {
            b.append(0, None, Some(&(n as u64).to_be_bytes()), NO_HEADERS).unwrap();
        }
        shared.append(&b.finish().unwrap().into());
    }
    // At the end of what it has, the first broker says nothing any more.
    *shared.rest.lock() = shared.log.lock().split_off(1);
    let bootstrap = both.iter().map(FakeBroker::address).collect::<Vec<_>>().join(",");
    let c = Consumer::new([("bootstrap.servers", bootstrap.as_str())]).unwrap();
    c.assign(&[TopicPartition::new("t", 0).at(0)]).unwrap();
    let (mut read, until) = (Vec::new(), Instant::now() + LONG);
    while read.len() < 9 {
        assert!(
            Instant::now() < until,
            "it waits for the unresponsive broker, and has read {read:?}"
        );
        for e in c.poll(100, Duration::from_millis(10)).unwrap() {
            match e {
                Event::Records(r) => read.extend(r.iter().map(|r| number(r.value))),
                other => panic!("{other:?}"),
            }
        }
    }
    assert_eq!(read, (0..9).collect::<Vec<_>>());
}
