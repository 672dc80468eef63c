//! Our KIP-848 and share consumers while leaders and coordinators fail over.

use crate::harness::{Cluster, wait_for};
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead_client::admin::{AlterOp, ConfigChange, ConfigResource, ResourceType};
use wellhead_client::{Consumer, Event, Producer, ProducerRecord, ShareConsumer, ShareEvent};
use wellhead_cluster_tests::{STUCK, workload};

const POLL: Duration = Duration::from_millis(20);
const RECORDS_PER_ROUND: usize = 60;

/// A worker that checks that a record never returns after its acceptance was confirmed.
struct Worker {
    consumer: ShareConsumer,
    processed: BTreeSet<(i32, i64)>,
    confirmed: BTreeSet<(i32, i64)>,
}

impl Worker {
    fn work_until(&mut self, total: usize, max_records: usize) {
        wait_for("the worker's records", || {
            for event in self.consumer.poll(max_records, POLL).unwrap() {
                match event {
                    ShareEvent::Records(batch) => {
                        for record in batch.iter().map(|r| (r.partition(), r.offset)) {
                            assert!(!self.confirmed.contains(&record), "{record:?} came again");
                            self.processed.insert(record);
                        }
                    }
                    ShareEvent::Acknowledged(r) if r.error.is_none() => {
                        self.confirmed
                            .extend(r.offsets.into_iter().flatten().map(|o| (r.partition, o)));
                    }
                    _ => {}
                }
            }
            self.processed.len() >= total
        });
    }
}

#[test]
fn consumers_continue_when_each_node_is_killed_in_turn() {
    let args =
        "-c offsets.topic.num.partitions=1 -c share.coordinator.state.topic.num.partitions=1";
    let mut cluster = Cluster::start(3, args);
    let servers = cluster.servers();
    let (bootstrap, admin) = (("bootstrap.servers", &*servers), workload::admin(&servers));
    workload::voters(&cluster.node(1).address, 3);
    workload::create(&admin, "t");
    let group = ConfigResource { kind: ResourceType::Group, name: "queue".into() };
    let earliest = ConfigChange {
        name: "share.auto.offset.reset".into(),
        op: AlterOp::Set,
        value: Some("earliest".into()),
    };
    admin.incremental_alter_configs(&[(group, vec![earliest])], STUCK, false).unwrap();

    let producer = Producer::new([bootstrap]).unwrap();
    let consumer = ShareConsumer::new([bootstrap, ("group.id", "queue")]).unwrap();
    consumer.set_acknowledgement_events(true);
    consumer.subscribe(&["t"]).unwrap();
    let mut worker = Worker { consumer, processed: BTreeSet::new(), confirmed: BTreeSet::new() };
    let reader = Consumer::new([
        bootstrap,
        ("group.id", "g"),
        ("group.protocol", "consumer"),
        ("auto.offset.reset", "earliest"),
        ("enable.auto.commit", "false"),
    ])
    .unwrap();
    reader.subscribe(&["t"]).unwrap();
    let mut read = 0;

    for node in 1..=3 {
        let total = node as usize * RECORDS_PER_ROUND;
        for i in 0..RECORDS_PER_ROUND as i32 {
            producer.send(&ProducerRecord::to("t").partition(i % workload::PARTITIONS)).unwrap();
        }
        assert_eq!(producer.flush(STUCK), 0);
        worker.work_until(total - RECORDS_PER_ROUND / 2, 12);
        wait_for("the reader's records", || {
            for event in reader.poll(500, POLL).unwrap() {
                read += if let Event::Records(set) = event { set.len() } else { 0 };
            }
            read >= total
        });
        for topic in ["t", "__consumer_offsets", "__share_group_state"] {
            cluster.wait_in_sync(topic, 3);
        }
        cluster.node(node).kill();
        worker.work_until(total, 1);
        reader.commit_all(None, STUCK).unwrap();
        assert_eq!(read, total, "the member kept its partitions and positions");
        cluster.node(node).start();
    }
    assert!(worker.confirmed.len() > RECORDS_PER_ROUND);
}
