//! Clients see one log.

use super::fixture::*;
use crate::embedded::WAIT;
use wellhead::admin::OffsetSpec::{self, Earliest, EarliestLocal, Latest, LatestTiered};
use wellhead::{Code, Event, Producer, ProducerRecord};

const SMALL_CHUNKS: &[(&str, &str)] = &[("wellhead.tier.chunk.bytes", "4000")];

#[test]
fn a_tiered_topic_reads_like_its_untiered_twin() {
    let node = Node::start(SMALL_CHUNKS);
    node.create("cold", COLD);
    node.create("twin", UNTIERED);
    for topic in ["cold", "twin"] {
        let begin = |id: &str| {
            let producer =
                Producer::new(node.config.clone().set("transactional.id", format!("{topic}{id}")))
                    .unwrap();
            producer.init_transactions(WAIT).unwrap();
            producer
        };
        let write = |producer: &Producer, n: i64| {
            let value = format!("{n:0900}");
            // Timestamps are out of order.
            let record = ProducerRecord {
                timestamp_ms: 1000 + n * 37 % 101,
                ..ProducerRecord::text(topic, "k", &value)
            };
            producer.send(&record).unwrap();
            assert_eq!(producer.flush(WAIT), 0);
        };
        let end = |producer: &Producer, commits: bool| {
            let markers = node.offset(topic, Latest) + 1;
            if commits {
                producer.commit_transaction(WAIT)
            } else {
                producer.abort_transaction(WAIT)
            }
            .unwrap();
            wait_until("the marker", || node.offset(topic, Latest) == markers);
        };
        // One aborted transaction spans all chunks, and the other producer alternates.
        let (long, short) = (begin("long"), begin("short"));
        long.begin_transaction().unwrap();
        for round in 0..8 {
            write(&long, 100 + round);
            short.begin_transaction().unwrap();
            (0..3).for_each(|n| write(&short, 3 * round + n));
            end(&short, round % 2 == 0);
        }
        end(&long, false);
    }
    node.wait_until_cold("cold");
    assert!(node.chunks().len() > 5);

    let node = Node::open(node.stop(), SMALL_CHUNKS);
    let end = node.offset("twin", Latest);
    for (isolation, count) in [("read_committed", 12), ("read_uncommitted", 32)] {
        let read = |topic, from, max: &str| {
            let config = [("isolation.level", isolation), ("max.partition.fetch.bytes", max)];
            read_to_end(&node.consumer(topic, from, &config))
        };
        assert_eq!(read("cold", 0, "1").len(), count);
        for from in (0..=end).step_by(3) {
            assert_eq!(read("cold", from, "2500"), read("twin", from, "2500"), "from {from}");
        }
        let times = (999..1103).map(OffsetSpec::Timestamp);
        for spec in times.chain([Earliest, Latest, OffsetSpec::MaxTimestamp]) {
            let list = |topic| {
                let found = node.list(topic, spec, isolation == "read_committed");
                (found.offset, found.timestamp)
            };
            assert_eq!(list("cold"), list("twin"), "{spec:?} {isolation}");
        }
    }
    assert_eq!([EarliestLocal, LatestTiered].map(|spec| node.offset("cold", spec)), [end, end - 1]);
    assert_eq!([EarliestLocal, LatestTiered].map(|spec| node.offset("twin", spec)), [0, -1]);
}

#[test]
fn delete_records_and_retention_remove_records_from_the_bucket() {
    let node = Node::start(SMALL_CHUNKS);
    node.create("t", COLD);
    node.produce("t", 0..300);
    node.wait_until_cold("t");
    let chunks = node.chunks().len();

    let deleted = node.admin.delete_records(&[tp("t").at(105)], WAIT).unwrap().remove(0);
    assert_eq!((deleted.error, deleted.offset), (None, 105));
    wait_until("the objects go", || node.chunks().len() < chunks);
    let node = Node::open(node.stop(), SMALL_CHUNKS);
    assert_eq!(node.offset("t", Earliest), 105);
    assert_eq!(node.offset("t", OffsetSpec::Timestamp(0)), 105);
    assert_eq!(node.read("t", 105), rows(105..300));
    let events = node.consumer("t", 104, &[]).poll(1, WAIT).unwrap();
    assert!(
        matches!(&events[..], [Event::Error(e)] if e.code == Code::AUTO_OFFSET_RESET),
        "{events:?}"
    );

    node.alter("t", &[("retention.bytes", "10000")]).unwrap();
    wait_until("retention by size", || node.offset("t", Earliest) > 105);
    let size = node.metric("wellhead_tier_size_bytes");
    assert!((10_000..14_000).contains(&size), "{size}");
    let start = node.offset("t", Earliest);
    assert_eq!(node.read("t", start), rows(start..300));

    node.alter("t", &[("retention.ms", "86400000")]).unwrap();
    wait_until("retention by time", || node.chunks().is_empty());
    assert_eq!(node.offset("t", Earliest), 300);
    node.alter("t", &[("retention.ms", "-1")]).unwrap();
    node.produce("t", 300..310);
    node.wait_until_cold("t");
    assert_eq!(node.read("t", 300), rows(300..310));
}

#[test]
fn without_the_bucket_local_records_flow_and_older_ones_wait() {
    let node = Node::start(&[]);
    node.create("t", COLD);
    node.produce("t", 0..50);
    node.wait_until_cold("t");
    node.set_bucket_away(true);
    let node = Node::open(node.stop(), &[]);

    let waiting = node.consumer("t", 0, &[]);
    node.produce("t", 50..100);
    assert_eq!(node.read("t", 50), rows(50..100));
    wait_until("the metrics", || {
        node.metric("wellhead_tier_partitions_failing") == 1
            && node.metric("wellhead_tier_upload_age_seconds") > 0
    });
    // A restart does not reset the age. It then counts from the timestamps, which are of 1970.
    drop(waiting);
    let node = Node::open(node.stop(), &[]);
    let waiting = node.consumer("t", 0, &[]);
    wait_until("the age", || node.metric("wellhead_tier_upload_age_seconds") > 1_000_000_000);
    assert_eq!(node.offset("t", EarliestLocal), 50);
    let deleted = node.admin.delete_records(&[tp("t").at(60)], WAIT / 40);
    assert!(deleted.is_err() || deleted.unwrap()[0].error.is_some());

    node.set_bucket_away(false);
    assert_eq!(read_to_end(&waiting), rows(0..100));
    node.wait_until_cold("t");
    assert_eq!(node.metric("wellhead_tier_upload_age_seconds"), 0);
}

#[test]
fn a_damaged_or_missing_object_is_never_skipped() {
    let mut node = Node::start(&[]);
    node.create("t", COLD);
    node.produce("t", 0..10);
    node.wait_until_cold("t");
    let chunk = node.chunks().remove(0);
    let intact = std::fs::read(&chunk).unwrap();
    // A batch's CRC does not cover its offset.
    let mut other_offset = intact.clone();
    other_offset[7] = 3;
    for content in [None, Some(&other_offset[..]), Some(&intact[..100])] {
        content
            .map_or_else(|| std::fs::remove_file(&chunk), |c| std::fs::write(&chunk, c))
            .unwrap();
        node = Node::open(node.stop(), &[]);
        let consumer = node.consumer("t", 0, &[]);
        wait_until("the failed read", || node.metric("wellhead_tier_partitions_failing") == 1);
        std::fs::write(&chunk, &intact).unwrap();
        assert_eq!(read_to_end(&consumer), rows(0..10));
    }
}

#[test]
fn a_damaged_chunk_is_uploaded_again_before_the_log_deletes_its_records() {
    let node = Node::start(SMALL_CHUNKS);
    node.create("t", WARM);
    node.produce("t", 0..200);
    node.wait_until_uploaded("t");
    let chunks = node.chunks();
    let mut content = std::fs::read(&chunks[2]).unwrap();
    content[200] ^= 1;
    std::fs::write(&chunks[2], content).unwrap();

    node.alter("t", &[("local.retention.ms", "0")]).unwrap();
    node.wait_until_cold("t");
    assert_eq!(node.metric("wellhead_tier_objects_repaired_total"), 1);
    assert_eq!(node.read("t", 0), rows(0..200));
    // The previous restore point keeps it.
    wait_until("the damaged chunk's deletion", || !chunks[2].exists());
    assert!(chunks[0].exists());
}
