//! The client workload during faults, and its checks.
//!
//! Record n goes to partition n % [`PARTITIONS`]. Each partition must hold ascending numbers
//! without duplicates, and every acknowledged record at its acknowledged offset.

use crate::nodes::{NODES, Nodes, RunningNode};
use crate::{STUCK, until};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use wellhead_client::admin::NewTopic;
use wellhead_client::{
    Admin, Consumer, Event, OFFSET_BEGINNING, Producer, ProducerRecord, RecordSet,
    TopicPartitionOffset,
};
use wellhead_net::{Address, ConnectOptions, Connection};
use wellhead_wire::Request;
use wellhead_wire::headers::{decode_response, encode_request};
use wellhead_wire::messages::DescribeQuorumRequest;
use wellhead_wire::messages::describe_quorum_request::{PartitionData, TopicData};

pub const PARTITIONS: i32 = 6;
/// The client timeout for an unresponsive node. The default of 30 s is too long for a test.
const PATIENCE_MS: &str = "4000";
/// Records that may wait for their acknowledgement: enough to have several batches under way.
const UNDER_WAY_MAX: usize = 2_000;

pub fn admin(bootstrap: &str) -> Admin {
    Admin::new([("bootstrap.servers", bootstrap), ("socket.timeout.ms", PATIENCE_MS)])
        .expect("an admin")
}

/// Waits until all nodes are active voters, so that any one may fail. Returns their addresses and
/// an admin client.
pub fn together<L: RunningNode>(nodes: &Nodes<L>) -> (String, Admin) {
    let bootstrap = nodes.bootstrap();
    let admin = admin(&bootstrap);
    brokers(&admin, NODES);
    voters(&nodes.life(0).address(), NODES);
    (bootstrap, admin)
}

/// The same with a topic `t` that all of them have in sync.
pub fn together_on_t<L: RunningNode>(nodes: &Nodes<L>) -> (String, Admin) {
    let (bootstrap, admin) = together(nodes);
    create(&admin, "t");
    in_sync(&admin, "t", NODES);
    (bootstrap, admin)
}

/// Waits until so many brokers take part.
pub fn brokers(admin: &Admin, count: usize) {
    until(&format!("{count} brokers take part"), || {
        admin.metadata(None, STUCK).ok().filter(|m| m.brokers.len() == count)
    });
}

/// Waits until so many nodes vote on the metadata: of three any one may die.
pub fn voters(address: &str, count: usize) {
    let log = TopicData {
        topic_name: "__cluster_metadata".into(),
        partitions: vec![PartitionData { partition_index: 0 }],
    };
    let request = DescribeQuorumRequest { topics: vec![log] };
    until(&format!("{count} nodes vote"), || {
        let response = ask(address, &request, 2)?;
        (response.topics.first()?.partitions.first()?.current_voters.len() == count).then_some(())
    });
}

/// Queries only this node; a client would also try others.
pub fn ask<R: Request>(address: &str, request: &R, version: i16) -> Option<R::Response> {
    let address = Address::parse(address).expect("an address");
    wellhead_net::runtime().expect("a runtime").block_on(async {
        let connection = Connection::connect(&address, &ConnectOptions::default()).await.ok()?;
        let frame = encode_request(request, version, 1, Some("test")).ok()?;
        let answer = connection.call(vec![frame]).await.ok()?;
        Some(decode_response(&answer, version).ok()?.1)
    })
}

/// Makes a topic with three replicas, of which two must have a record.
pub fn create(admin: &Admin, name: &str) {
    create_on(admin, name, 3);
}
/// The same on so many nodes.
pub fn create_on(admin: &Admin, name: &str, replicas: i32) {
    let configs = vec![("min.insync.replicas".to_owned(), "2".to_owned())];
    let topic = NewTopic {
        name: name.into(),
        partitions: PARTITIONS,
        replication: replicas,
        assignment: Vec::new(),
        configs,
    };
    let made = admin.create_topics(&[topic], STUCK, false).expect("an answer");
    assert!(made.iter().all(|t| t.1.is_ok()), "{made:?}");
}

/// Waits until every partition of the topic has a leader and `isr` replicas in sync.
pub fn in_sync(admin: &Admin, topic: &str, isr: usize) {
    until(&format!("{topic} has {isr} replicas in sync"), || {
        let response = admin.metadata(Some(topic), STUCK).ok()?;
        let partitions = &response.topics.first()?.partitions;
        let whole = partitions.len() == PARTITIONS as usize
            && partitions.iter().all(|p| p.leader >= 0 && p.isr.len() == isr);
        whole.then_some(())
    });
}

/// Fills the disk that this file is on.
pub fn fill(path: &Path) {
    let mut file = std::fs::File::create(path).expect("a file");
    let zeros = vec![0; 1 << 20];
    for size in [zeros.len(), 4096, 1] {
        while file.write_all(&zeros[..size]).is_ok() {}
    }
}

/// Numbers by partition and offset.
type RecordsByOffset = BTreeMap<(i32, i64), u64>;

#[derive(Default)]
struct Acknowledged {
    places: RecordsByOffset,
    errors: Vec<String>,
    last: Option<Instant>,
    gap: Duration,
}

/// Produces numbered records until stopped.
pub struct Writer {
    acknowledged: Arc<Mutex<Acknowledged>>,
    ends: Arc<AtomicBool>,
    thread: JoinHandle<u64>,
}

impl Writer {
    pub fn start(bootstrap: &str, topic: &str) -> Writer {
        let (acknowledged, ends) =
            (Arc::new(Mutex::new(Acknowledged::default())), Arc::new(AtomicBool::new(false)));
        let properties = [
            ("bootstrap.servers", bootstrap),
            ("acks", "all"),
            ("linger.ms", "2"),
            ("request.timeout.ms", PATIENCE_MS),
            ("socket.timeout.ms", PATIENCE_MS),
        ];
        let producer = Producer::new(properties).expect("a producer");
        let (noting, stop_flag, topic) = (acknowledged.clone(), ends.clone(), topic.to_owned());
        let thread = std::thread::spawn(move || {
            let mut next = 0u64;
            while !stop_flag.load(Ordering::Relaxed) {
                if producer.outstanding() < UNDER_WAY_MAX {
                    for _ in 0..20 {
                        let value = next.to_be_bytes();
                        let record = ProducerRecord::to(&topic)
                            .value(&value)
                            .partition((next % PARTITIONS as u64) as i32)
                            .token(next);
                        producer.send(&record).expect("room in the queue");
                        next += 1;
                    }
                }
                note(&producer, &noting, Duration::from_millis(2));
            }
            let left = producer.flush(STUCK);
            note(&producer, &noting, Duration::ZERO);
            assert_eq!(left, 0, "records without an outcome");
            next
        });
        Writer { acknowledged, ends, thread }
    }

    pub fn count(&self) -> usize {
        self.acknowledged.lock().places.len()
    }
    /// Waits until so many more were acknowledged.
    pub fn goes_on(&self, more: usize) {
        let wanted = self.count() + more;
        until("records are acknowledged", || (self.count() >= wanted).then_some(()));
    }
    /// The longest time between two acknowledgements since this was last asked.
    pub fn gap(&self) -> Duration {
        std::mem::take(&mut self.acknowledged.lock().gap)
    }

    /// Stops the producer and returns the acknowledged offsets. No delivery may have failed.
    pub fn finish(self) -> RecordsByOffset {
        self.ends.store(true, Ordering::Relaxed);
        let sent = self.thread.join().expect("the writer");
        let a = std::mem::take(&mut *self.acknowledged.lock());
        assert_eq!(a.errors, Vec::<String>::new(), "errors reached the producer");
        assert_eq!(a.places.len() as u64, sent, "each record has an outcome of its own");
        a.places
    }
}

fn note(producer: &Producer, to: &Mutex<Acknowledged>, patience: Duration) {
    for report in producer.poll_reports(1_000, patience) {
        let mut a = to.lock();
        if let Some(e) = &report.error {
            a.errors.push(format!(
                "partition {}, {} records: {e}",
                report.partition,
                report.tokens.len()
            ));
            continue;
        }
        let now = Instant::now();
        if let Some(last) = a.last.replace(now) {
            a.gap = a.gap.max(now - last);
        }
        let places = (report.base_offset..)
            .zip(&report.tokens)
            .map(|(offset, number)| ((report.partition, offset), *number));
        a.places.extend(places);
    }
}

fn numbers(records: &RecordSet) -> impl Iterator<Item = ((i32, i64), u64)> + '_ {
    let number = |value: Option<&[u8]>| {
        u64::from_be_bytes(value.and_then(|v| v.try_into().ok()).expect("eight bytes"))
    };
    records.iter().map(move |r| ((records.partition, r.offset), number(r.value)))
}

/// Reads the whole topic as it is now and compares it with what was acknowledged.
pub fn check(bootstrap: &str, topic: &str, acknowledged: &RecordsByOffset) {
    let reader =
        Consumer::new([("bootstrap.servers", bootstrap), ("enable.partition.eof", "true")])
            .expect("a consumer");
    let all: Vec<_> =
        (0..PARTITIONS).map(|p| TopicPartitionOffset::new(topic, p, OFFSET_BEGINNING)).collect();
    reader.assign(&all).expect("assigning");
    let (mut log, mut ended) = (RecordsByOffset::new(), BTreeSet::new());
    until("the whole topic is read", || {
        for event in reader.poll(10_000, Duration::from_millis(100)).expect("events") {
            match event {
                Event::Records(records) => log.extend(numbers(&records)),
                Event::PartitionEof { partition, .. } => drop(ended.insert(partition)),
                Event::Error(e) => eprintln!("consumer error: {e}"),
                _ => {}
            }
        }
        (ended.len() == PARTITIONS as usize && log.len() >= acknowledged.len()).then_some(())
    });
    for (place, number) in acknowledged {
        assert_eq!(log.get(place), Some(number), "number {number}, acknowledged at {place:?}");
    }
    for (((p, offset), number), ((next_p, _), next)) in log.iter().zip(log.iter().skip(1)) {
        assert!(
            p != next_p || number < next,
            "{next} follows {number} at {offset} of partition {p}"
        );
    }
}

/// Members of one group that read and commit.
pub struct Group {
    read: Arc<Mutex<RecordsByOffset>>,
    ends: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Group {
    pub fn start(bootstrap: &str, topic: &str, group: &str, members: usize) -> Group {
        let (read, ends) =
            (Arc::new(Mutex::new(RecordsByOffset::new())), Arc::new(AtomicBool::new(false)));
        let member = |_| {
            let properties = [
                ("bootstrap.servers", bootstrap),
                ("group.id", group),
                ("auto.offset.reset", "earliest"),
                ("auto.commit.interval.ms", "100"),
                ("socket.timeout.ms", PATIENCE_MS),
            ];
            let consumer = Consumer::new(properties).expect("a member");
            consumer.subscribe(&[topic]).expect("subscribing");
            let (read, stop_flag) = (read.clone(), ends.clone());
            std::thread::spawn(move || {
                while !stop_flag.load(Ordering::Relaxed) {
                    for event in consumer.poll(1_000, Duration::from_millis(50)).expect("events") {
                        if let Event::Records(records) = event {
                            read.lock().extend(numbers(&records));
                        }
                    }
                }
                consumer.close(STUCK).expect("leaving the group");
            })
        };
        let threads = (0..members).map(member).collect();
        Group { read, ends, threads }
    }
    /// Waits until the group has read all of these.
    pub fn reads(&self, all: &RecordsByOffset) {
        until("the group reads everything", || {
            let read = self.read.lock();
            (read.len() >= all.len()
                && all.iter().all(|(place, number)| read.get(place) == Some(number)))
            .then_some(())
        });
    }
    pub fn finish(self) {
        self.ends.store(true, Ordering::Relaxed);
        for t in self.threads {
            t.join().expect("a member");
        }
    }
}

/// What the group has committed, all partitions together.
pub fn committed(bootstrap: &str, topic: &str, group: &str) -> i64 {
    let asks =
        Consumer::new([("bootstrap.servers", bootstrap), ("group.id", group)]).expect("a consumer");
    let all: Vec<_> =
        (0..PARTITIONS).map(|p| wellhead_client::TopicPartition::new(topic, p)).collect();
    asks.committed(&all, STUCK).expect("what is committed").iter().map(|o| o.offset.max(0)).sum()
}
