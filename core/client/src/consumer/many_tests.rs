//! Tests with very many partitions. A call with quadratic cost would take minutes here.

use super::tests::{LONG, coordinates};
use super::*;
use crate::cluster::tests::{FakeBroker, answer};
use crate::types::TopicMetadata;
use wellhead_base::TopicId;
use wellhead_wire::Reader;
use wellhead_wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use wellhead_wire::messages::{OffsetFetchRequest, OffsetFetchResponse};

const MANY: i32 = 100_000;

#[test]
fn bulk_operations_scan_partitions_once() {
    let broker = FakeBroker::start(
        "many-partitions",
        MANY,
        Arc::new(|h, body| {
            if h.api_key != 9 {
                return coordinates(&h, &body);
            }
            let r = OffsetFetchRequest::decode(&mut Reader::new(&body), h.api_version).unwrap();
            let row = |p: &i32| OffsetFetchResponsePartitions {
                partition_index: *p,
                committed_offset: 7,
                ..Default::default()
            };
            let topics = r.groups[0].topics.iter().flatten().map(|t| OffsetFetchResponseTopics {
                name: t.name.clone(),
                partitions: t.partition_indexes.iter().map(row).collect(),
                ..Default::default()
            });
            let group = OffsetFetchResponseGroup {
                group_id: "g".into(),
                topics: topics.collect(),
                ..Default::default()
            };
            Some(answer(&h, &OffsetFetchResponse { groups: vec![group], ..Default::default() }))
        }),
    );

    let c = Consumer::new([
        ("bootstrap.servers", broker.address().as_str()),
        ("group.id", "g"),
        ("enable.auto.commit", "false"),
    ])
    .unwrap();
    let all: Vec<TopicPartition> = (0..MANY).map(|p| TopicPartition::new("t", p)).collect();

    c.pause(&all).unwrap();
    c.assign(&all.iter().map(|tp| tp.at(0)).collect::<Vec<_>>()).unwrap();
    assert_eq!(c.paused().len(), all.len());

    let times: Vec<_> = all.iter().map(|tp| tp.at(5_000)).collect();
    assert!(
        c.offsets_for_times(&times, LONG)
            .unwrap()
            .iter()
            .zip(&all)
            .all(|(t, tp)| t.tp() == *tp && t.offset == 5)
    );
    assert!(
        c.committed(&all, LONG)
            .unwrap()
            .iter()
            .zip(&all)
            .all(|(t, tp)| t.tp() == *tp && t.offset == 7)
    );

    c.resume(&all).unwrap();
    assert!(c.paused().is_empty());
}

/// A pattern subscription receives every topic each second.
#[test]
fn all_topics_of_a_large_cluster_are_taken_in_at_once() {
    let topic = |i| TopicMetadata {
        name: format!("t{i}").into(),
        id: TopicId::ZERO,
        internal: false,
        partitions: Vec::new(),
        error: None,
    };
    let reported: Vec<TopicMetadata> = (0..MANY).map(topic).collect();
    let mut cache = crate::cluster::MetadataCache::default();
    cache.update_topics(None, &reported, 0);
    cache.update_topics(None, &reported[1..], 1);
    assert_eq!(cache.topics.len(), reported.len() - 1);
}
