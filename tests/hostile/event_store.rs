//! Mutated ReadKey and AppendIf requests, which have no message definitions to walk.

use crate::MEMORY;
use crate::memory::{allowed, run_exclusively};
use crate::server::{Outcome, PATIENCE, node, runtime};
use std::collections::BTreeMap;
use wellhead_base::Code;
use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};
use wellhead_wire::event_store::{AppendIfRequest, Condition, ReadKeyRequest};
use wellhead_wire::headers::encode_request;
use wellhead_wire::messages::CreateTopicsRequest;
use wellhead_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};

fn create_request() -> CreateTopicsRequest {
    let configs = [("wellhead.key.index", "true"), ("wellhead.key.partitioner", "murmur2")]
        .map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) });
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 1,
        configs: configs.into(),
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], ..Default::default() }
}

fn append_request(producer_id: i64, condition: Condition) -> AppendIfRequest {
    let options =
        BuilderOptions { producer_id, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    let mut batch = BatchBuilder::new(options);
    batch.append(1, Some(b"k"), Some(b"v"), NO_HEADERS).expect("room");
    AppendIfRequest {
        topic: "t".into(),
        partition: 0,
        key: "k".into(),
        condition,
        timeout_ms: 60_000,
        records: batch.finish().expect("a batch").into(),
    }
}

/// Every truncation, and the extreme integers of each width at every position after the API key.
fn mutations(frame: &[u8]) -> Vec<Vec<u8>> {
    let mut all: Vec<_> = (0..frame.len()).map(|len| frame[..len].to_vec()).collect();
    for width in [1, 4, 8] {
        for value in [0, -1, i64::MIN, i64::MAX] {
            for at in 2..=frame.len() - width {
                all.push(
                    [&frame[..at], &value.to_be_bytes()[..width], &frame[at + width..]].concat(),
                );
            }
        }
    }
    all
}

#[test]
fn every_mutated_request_for_a_key_gets_a_response_or_a_disconnect() {
    let (alone, node) = (run_exclusively(), node());
    assert_eq!(node.ask(&create_request(), 7).topics[0].error_code, 0);
    let [outdated, current] =
        [1, 2].map(|id| node.ask(&append_request(id, Condition::Any), 0).version);
    assert_eq!(current.offset, 2);
    let read = ReadKeyRequest { topic: "t".into(), key: "k".into(), ..Default::default() };
    let frames = [
        encode_request(&append_request(3, Condition::Unchanged(outdated)), 0, 1, None),
        encode_request(&ReadKeyRequest { after: Some(outdated), ..read.clone() }, 0, 1, None),
        encode_request(&ReadKeyRequest { last: 1, ..read.clone() }, 0, 1, None),
    ];
    let mut count = BTreeMap::<Outcome, usize>::new();
    for frame in frames.into_iter().flat_map(|frame| mutations(&frame.expect("a request"))) {
        let before = MEMORY.current_usage();
        MEMORY.reset_peak_usage();
        let outcome = runtime().block_on(node.send(frame.clone().into(), PATIENCE));
        assert!(MEMORY.peak_usage().saturating_sub(before) <= allowed(frame.len()), "{frame:?}");
        assert!(outcome != Outcome::Waits && alone.panics() == 0, "{frame:?}");
        *count.entry(outcome).or_default() += 1;
    }
    assert!(count[&Outcome::Answered] > 1_000 && count[&Outcome::Closed] > 500, "{count:?}");
    let page = node.ask(&read, 0);
    assert_eq!((page.status.error_code, page.version), (Code::NONE, current), "nothing is written");
}
