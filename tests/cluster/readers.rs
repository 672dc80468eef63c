//! Consumers in a cluster: fetching from followers, and log truncation.

use std::path::Path;
use std::time::Duration;
use wellhead_broker::Broker;
use wellhead_client::admin::NewTopic;
use wellhead_client::{Admin, Consumer, Event, Producer, ProducerRecord, TopicPartition};
use wellhead_cluster_tests::nodes::{NODES, Nodes, RunningNode};
use wellhead_cluster_tests::{STUCK, until, workload};

/// A node in a rack of its own, `r1` to `r3`.
struct Racked(Broker);

impl RunningNode for Racked {
    fn begin(
        dir: &Path,
        id: usize,
        listen: &str,
        join: Option<&str>,
        secret: Option<&str>,
    ) -> Self {
        let (id, rack) = (id.to_string(), format!("r{id}"));
        let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        let mut properties = vec![
            ("node.id", id.as_str()),
            ("listeners", listen),
            ("broker.rack", &rack),
            ("replica.selector.class", selector),
        ];
        properties.extend([
            ("offsets.topic.num.partitions", "1"),
            ("unclean.leader.election.enable", "true"),
        ]);
        properties.extend(join.map(|j| ("wellhead.join", j)));
        properties.extend(secret.map(|s| ("wellhead.cluster.token", s)));
        Racked(Broker::start(dir, properties).expect("a node"))
    }
    fn address(&self) -> String {
        self.0.address()
    }
    fn secret(&self, dir: &Path) -> String {
        self.0.secret(dir)
    }
    fn stop(self) {
        self.0.stop();
    }
}

fn produce(bootstrap: &str, topic: &str, numbers: std::ops::Range<u64>) {
    let producer =
        Producer::new([("bootstrap.servers", bootstrap), ("acks", "all")]).expect("a producer");
    for n in numbers {
        producer
            .send(&ProducerRecord::to(topic).value(&n.to_be_bytes()).partition(0))
            .expect("room");
    }
    assert_eq!(producer.flush(STUCK), 0);
    let reports = producer.poll_reports(usize::MAX, Duration::ZERO);
    assert!(reports.iter().all(|r| r.error.is_none()), "{reports:?}");
}

/// Reads until so many numbers came.
fn read(consumer: &Consumer, count: usize) -> Vec<u64> {
    let mut out = Vec::new();
    until(&format!("{count} records are read"), || {
        for event in consumer.poll(1_000, Duration::from_millis(20)).expect("events") {
            match event {
                Event::Records(r) => out.extend(r.iter().map(|r| {
                    u64::from_be_bytes(r.value.expect("a value").try_into().expect("a number"))
                })),
                Event::Error(e) => eprintln!("consumer error: {e}"),
                _ => {}
            }
        }
        (out.len() >= count).then_some(())
    });
    out
}

/// Bytes that readers of the topic were sent by each node.
fn sent(nodes: &Nodes<Racked>, topic: &str) -> [u64; NODES] {
    std::array::from_fn(|i| {
        nodes
            .life(i)
            .0
            .node()
            .partitions
            .all()
            .iter()
            .filter(|p| p.2.log.topic() == topic)
            .map(|p| p.2.bytes_out.get())
            .sum()
    })
}

fn create(admin: &Admin, name: &str, replicas: &[i32], configs: &[(&str, &str)]) {
    let configs = configs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    let topic = NewTopic {
        name: name.into(),
        partitions: 1,
        replication: -1,
        assignment: vec![replicas.to_vec()],
        configs,
    };
    let made = admin.create_topics(&[topic], STUCK, false).expect("an answer");
    assert!(made.iter().all(|t| t.1.is_ok()), "{made:?}");
}

fn in_sync(admin: &Admin, topic: &str, isr: usize) {
    until(&format!("{topic} has {isr} replicas in sync"), || {
        let response = admin.metadata(Some(topic), STUCK).ok()?;
        let p = response.topics.first()?.partitions.first()?;
        (p.leader >= 0 && p.isr.len() == isr).then_some(())
    });
}

#[test]
fn a_consumer_reads_in_its_rack_and_goes_on_at_the_leader_when_that_node_stops() {
    let mut nodes: Nodes<Racked> = Nodes::start();
    let (bootstrap, admin) = workload::together(&nodes);
    create(&admin, "t", &[1, 2, 3], &[]);
    in_sync(&admin, "t", 3);
    produce(&bootstrap, "t", 0..1_000);
    let reader = |rack: &str| {
        let c = Consumer::new([
            ("bootstrap.servers", bootstrap.as_str()),
            ("client.rack", rack),
            ("fetch.wait.max.ms", "100"),
        ])
        .expect("a consumer");
        c.assign(&[TopicPartition::new("t", 0).at(0)]).expect("assigning");
        c
    };
    for (rack, served) in [
        ("r3", [false, false, true]),
        ("r1", [true, false, false]),
        ("elsewhere", [true, false, false]),
    ] {
        let before = sent(&nodes, "t");
        assert_eq!(read(&reader(rack), 1_000), (0..1_000).collect::<Vec<_>>(), "{rack}");
        let now = sent(&nodes, "t");
        assert_eq!(std::array::from_fn::<_, NODES, _>(|i| now[i] > before[i]), served, "{rack}");
    }
    // New records come there as well, and when the node stops the reader misses none.
    let c = reader("r3");
    read(&c, 1_000);
    produce(&bootstrap, "t", 1_000..1_100);
    assert_eq!(read(&c, 100), (1_000..1_100).collect::<Vec<_>>());
    nodes.take(2).stop();
    produce(&bootstrap, "t", 1_100..1_200);
    assert_eq!(read(&c, 100), (1_100..1_200).collect::<Vec<_>>());
}

/// Regression: after an unclean election, a consumer skipped as many records as were truncated.
#[test]
fn a_consumer_resumes_at_the_divergence_after_an_unclean_election() {
    let mut nodes: Nodes<Racked> = Nodes::start();
    let (bootstrap, admin) = workload::together(&nodes);
    create(&admin, "t", &[3, 2], &[("unclean.leader.election.enable", "true")]);
    in_sync(&admin, "t", 2);
    produce(&bootstrap, "t", 0..100);
    let c =
        Consumer::new([("bootstrap.servers", bootstrap.as_str()), ("auto.offset.reset", "latest")])
            .expect("a consumer");
    c.assign(&[TopicPartition::new("t", 0).at(0)]).expect("assigning");
    assert_eq!(read(&c, 100).len(), 100);
    nodes.take(1).stop();
    produce(&bootstrap, "t", 100..150);
    assert_eq!(read(&c, 50), (100..150).collect::<Vec<_>>());
    nodes.take(2).stop();
    nodes.again(1);
    until("node 2 leads", || {
        let response = admin.metadata(Some("t"), STUCK).ok()?;
        (response.topics.first()?.partitions.first()?.leader == 2).then_some(())
    });
    produce(&bootstrap, "t", 200..230);
    assert_eq!(
        read(&c, 30),
        (200..230).collect::<Vec<_>>(),
        "what stands where it had read other records"
    );
}
