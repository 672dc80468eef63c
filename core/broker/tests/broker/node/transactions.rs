//! Transactional writes, markers and offsets on the partition leader.

#[path = "txn_coordinator.rs"]
mod coordinator;
#[path = "event_store.rs"]
mod event_store;
#[path = "share.rs"]
mod share;

use super::*;
use wellhead_auth::acl::{CLUSTER, Kind, Operation};

const GROUP: &str = "g";
const UNSTABLE: (Code, i64) = (Code::UNSTABLE_OFFSET_COMMIT, -1);
const LISTENER: (&str, &str) = ("listeners", "PLAINTEXT://127.0.0.1:0");
const AUTHORIZER: (&str, &str) =
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
const UNVERIFIED: (&str, &str) = ("transaction.partition.verification.enable", "false");

/// Builds one producer's requests for the topic `t`.
#[derive(Clone, Copy)]
struct Txn {
    name: &'static str,
    id: i64,
    epoch: i16,
}

impl Txn {
    fn init(c: &mut Client, name: &'static str) -> Txn {
        let request = InitProducerIdRequest {
            transactional_id: Some(name.into()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let mut r = InitProducerIdResponse::default();
        until(|| {
            r = c.call(5, &request);
            Code(r.error_code) != Code::CONCURRENT_TRANSACTIONS
        });
        assert_eq!(r.error_code, 0);
        Txn { name, id: r.producer_id, epoch: r.producer_epoch }
    }
    fn produce_request(self, partition: i32, base_sequence: i32, value: &str) -> ProduceRequest {
        let options = BuilderOptions {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence,
            transactional: true,
            ..Default::default()
        };
        let plain = produce_request("t", TopicId::ZERO, partition, -1, batch(&[value], options));
        ProduceRequest { transactional_id: Some(self.name.into()), ..plain }
    }
    fn produce(self, c: &mut Client, version: i16, partition: i32, sequence: i32) -> Code {
        produced(&c.call(version, &self.produce_request(partition, sequence, "v"))).0
    }
    fn add_partition(self, c: &mut Client) {
        let topic = add_partitions_to_txn_request::AddPartitionsToTxnTopic {
            name: "t".into(),
            partitions: vec![0],
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.name.into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![topic],
            ..Default::default()
        };
        let results = c.call(3, &request).results_by_topic_v3_and_below;
        assert_eq!(results[0].results_by_partition[0].partition_error_code, 0);
    }
    fn offset_request(self, committed_offset: i64) -> TxnOffsetCommitRequest {
        use txn_offset_commit_request::*;
        let partitions =
            vec![TxnOffsetCommitRequestPartition { committed_offset, ..Default::default() }];
        TxnOffsetCommitRequest {
            transactional_id: self.name.into(),
            group_id: GROUP.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic { name: "t".into(), partitions }],
            ..Default::default()
        }
    }
    fn commit_offset(self, c: &mut Client, version: i16, offset: i64) -> Code {
        Code(c.call(version, &self.offset_request(offset)).topics[0].partitions[0].error_code)
    }
    fn marker(self, commit: bool, coordinator_epoch: i32) -> WriteTxnMarkersRequest {
        use write_txn_markers_request::*;
        let marker = WritableTxnMarker {
            producer_id: self.id,
            producer_epoch: self.epoch,
            transaction_result: commit,
            topics: vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }],
            coordinator_epoch,
            ..Default::default()
        };
        WriteTxnMarkersRequest { markers: vec![marker] }
    }
    fn decide(&mut self, c: &mut Client, version: i16, committed: bool) {
        let request = EndTxnRequest {
            transactional_id: self.name.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        };
        let r = c.call(version, &request);
        assert_eq!(r.error_code, 0);
        self.epoch = self.epoch.max(r.producer_epoch);
    }
    /// Also waits for the markers.
    fn end(&mut self, c: &mut Client, version: i16, committed: bool) {
        self.decide(c, version, committed);
        let describe = DescribeTransactionsRequest { transactional_ids: vec![self.name.into()] };
        until(|| {
            c.call(0, &describe).transaction_states[0].transaction_state.starts_with("Complete")
        });
    }
}

fn start(properties: &[(&str, &str)]) -> (Node, Client) {
    let node = Node::start(properties);
    let mut c = node.client();
    c.create("t", 2, &[("retention.ms", "-1")]);
    (node, c)
}

/// A request of a remote client, to which ACLs apply.
fn remote<R: Request>(node: &Node, version: i16, request: &R) -> R::Response {
    let mut socket = node.socket();
    socket.send(&encode_request(request, version, 1, None).expect("a request"));
    decode_response(&socket.receive().expect("a response"), version).expect("valid").1
}

fn allow(c: &mut Client, operation: Operation, kind: Kind, name: &str) {
    let acl = create_acls_request::AclCreation {
        resource_type: kind as i8,
        resource_name: name.into(),
        resource_pattern_type: 3,
        principal: "User:*".into(),
        host: "*".into(),
        operation: operation as i8,
        permission_type: 3,
    };
    assert_eq!(c.call(3, &CreateAclsRequest { creations: vec![acl] }).results[0].error_code, 0);
}

fn until(mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !done() {
        assert!(Instant::now() < deadline, "the condition never held");
        std::thread::sleep(Duration::from_millis(2));
    }
}

fn produced(response: &ProduceResponse) -> (Code, i64) {
    let p = &response.responses[0].partition_responses[0];
    (Code(p.error_code), p.base_offset)
}

fn marked(response: &WriteTxnMarkersResponse) -> Code {
    Code(response.markers[0].topics[0].partitions[0].error_code)
}

fn committed_offset(c: &mut Client, require_stable: bool) -> (Code, i64) {
    let topic = offset_fetch_request::OffsetFetchRequestTopic {
        name: "t".into(),
        partition_indexes: vec![0],
    };
    let request = OffsetFetchRequest {
        group_id: GROUP.into(),
        topics: Some(vec![topic]),
        require_stable,
        ..Default::default()
    };
    let p = c.call(7, &request).topics.remove(0).partitions.remove(0);
    (Code(p.error_code), p.committed_offset)
}

/// The last stable offset, the high watermark and the number of aborted transactions.
fn log_state(c: &mut Client, partition: i32) -> (i64, i64, usize) {
    let request =
        FetchRequest { isolation_level: 1, ..fetch_request(0, -1, &[("t", partition, 0)]) };
    let p = c.call(12, &request).responses.remove(0).partitions.remove(0);
    (p.last_stable_offset, p.high_watermark, p.aborted_transactions.map_or(0, |all| all.len()))
}

/// KAFKA-14920. The second round exceeds the bound on queued requests.
#[test]
fn pipelined_batches_keep_their_order_while_partitions_are_enrolled() {
    let (_node, mut c) = start(&[]);
    let mut txn = Txn::init(&mut c, "a");
    for (base, value) in [(0, "v".to_owned()), (6, "v".repeat(900_000))] {
        let requests: Vec<_> = (0..10).map(|i| txn.produce_request(i % 2, i / 2, &value)).collect();
        requests.iter().for_each(|request| c.send(12, request));
        for i in 0..10 {
            assert_eq!(produced(&c.receive::<ProduceRequest>(12)), (Code::NONE, base + i / 2));
        }
        assert_eq!(log_state(&mut c, 1), (base, base + 5, 0));
        txn.end(&mut c, 5, true);
    }
    assert_eq!([0, 1].map(|p| log_state(&mut c, p)), [(12, 12, 0); 2]);
}

/// KAFKA-12671: such a write opened a transaction that never ended. KAFKA-16386: old clients
/// must get errors that they know.
#[test]
fn a_write_after_its_transaction_is_rejected_with_an_error_of_its_version() {
    let (_node, mut c) = start(&[]);
    let mut txn = Txn::init(&mut c, "a");
    txn.add_partition(&mut c);
    assert_eq!(txn.produce(&mut c, 10, 0, 0), Code::NONE);
    txn.end(&mut c, 3, false);
    assert_eq!(txn.produce(&mut c, 10, 0, 1), Code::INVALID_TXN_STATE);
    assert_eq!(txn.produce(&mut c, 11, 0, 1), Code::TRANSACTION_ABORTABLE);
    assert_eq!(txn.commit_offset(&mut c, 3, 1), Code::INVALID_TXN_STATE);
    assert_eq!(txn.commit_offset(&mut c, 4, 1), Code::TRANSACTION_ABORTABLE);
    Txn::init(&mut c, "a");
    assert_eq!(txn.produce(&mut c, 12, 0, 1), Code::INVALID_PRODUCER_EPOCH);
    assert_eq!(txn.commit_offset(&mut c, 5, 1), Code::INVALID_PRODUCER_EPOCH);
    assert_eq!(log_state(&mut c, 0), (2, 2, 1));
    assert_eq!(committed_offset(&mut c, true), (Code::NONE, -1));
}

#[test]
fn offsets_take_effect_with_their_marker_across_restarts() {
    let (mut node, mut c) = start(&[]);
    let mut txn = Txn::init(&mut c, "a");
    for (offset, commit, before, after) in [(1, false, -1, -1), (2, true, -1, 2), (3, false, 2, 2)]
    {
        assert_eq!(txn.commit_offset(&mut c, 5, offset), Code::NONE);
        assert_eq!(committed_offset(&mut c, true), UNSTABLE);
        node.restart(&[]);
        c = node.client();
        assert_eq!(committed_offset(&mut c, true), UNSTABLE);
        assert_eq!(committed_offset(&mut c, false), (Code::NONE, before));
        txn.end(&mut c, 5, commit);
        assert_eq!(committed_offset(&mut c, true), (Code::NONE, after));
    }
}

#[test]
fn on_one_node_offsets_are_visible_as_soon_as_the_commit_returns() {
    let (_node, mut c) = start(&[]);
    let mut txn = Txn::init(&mut c, "a");
    for offset in 0..50 {
        assert_eq!(txn.commit_offset(&mut c, 5, offset), Code::NONE);
        txn.decide(&mut c, 5, true);
        assert_eq!(committed_offset(&mut c, true), (Code::NONE, offset));
    }
}

#[test]
fn a_commit_does_not_restore_the_offsets_of_a_deleted_topic() {
    let (mut node, mut c) = start(&[]);
    let mut txn = Txn::init(&mut c, "a");
    assert_eq!(txn.produce(&mut c, 12, 0, 0), Code::NONE);
    assert_eq!(txn.commit_offset(&mut c, 5, 1), Code::NONE);
    c.call(
        5,
        &DeleteTopicsRequest {
            topic_names: vec!["t".into()],
            timeout_ms: 10_000,
            ..Default::default()
        },
    );
    assert_eq!(txn.produce(&mut c, 12, 0, 1), Code::UNKNOWN_TOPIC_OR_PARTITION);
    txn.end(&mut c, 5, true);
    assert_eq!(committed_offset(&mut c, true), (Code::NONE, -1));
    node.restart(&[]);
    assert_eq!(committed_offset(&mut node.client(), true), (Code::NONE, -1));
}

#[test]
fn markers_of_stale_producers_and_coordinators_are_fenced() {
    let (_node, mut c) = start(&[UNVERIFIED]);
    let txn = Txn { name: "a", id: 77, epoch: 3 };
    assert_eq!(txn.produce(&mut c, 10, 0, 0), Code::NONE);
    assert_eq!(marked(&c.call(1, &txn.marker(true, 5))), Code::NONE);
    assert_eq!(txn.produce(&mut c, 10, 0, 1), Code::NONE);
    for (request, expected) in [
        (txn.marker(true, 4), Code::TRANSACTION_COORDINATOR_FENCED),
        (Txn { epoch: 2, ..txn }.marker(true, 5), Code::INVALID_PRODUCER_EPOCH),
        (Txn { id: -1, ..txn }.marker(true, 5), Code::INVALID_REQUEST),
    ] {
        assert_eq!(marked(&c.call(1, &request)), expected);
    }
    assert_eq!(log_state(&mut c, 0), (2, 3, 0));
}

#[test]
fn only_transactions_that_no_coordinator_will_end_are_aborted_as_hanging() {
    let (mut node, mut c) = start(&[UNVERIFIED]);
    let mut txn = Txn::init(&mut c, "a");
    txn.add_partition(&mut c);
    assert_eq!([0, 1].map(|p| txn.produce(&mut c, 10, p, 0)), [Code::NONE; 2]);
    node.restart(&[
        UNVERIFIED,
        ("transaction.max.timeout.ms", "1"),
        ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "10"),
    ]);
    let mut c = node.client();
    assert_eq!(log_state(&mut c, 0), (0, 1, 0));
    until(|| log_state(&mut c, 1) == (2, 2, 1));
    assert_eq!(Txn { name: "b", id: 77, epoch: 0 }.commit_offset(&mut c, 3, 1), Code::NONE);
    until(|| committed_offset(&mut c, true) == (Code::NONE, -1));
    txn.end(&mut c, 3, true);
    assert_eq!(log_state(&mut c, 0), (2, 2, 0));
}

#[test]
fn transactional_writes_and_markers_need_their_acls() {
    let (node, mut c) = start(&[LISTENER, AUTHORIZER]);
    let txn = Txn::init(&mut c, "a");
    let mut allow = |operation, kind, name| allow(&mut c, operation, kind, name);
    let writes = || {
        let offset = remote(&node, 5, &txn.offset_request(1)).topics[0].partitions[0].error_code;
        [produced(&remote(&node, 12, &txn.produce_request(0, 0, "v"))).0, Code(offset)]
    };
    allow(Operation::Describe, Kind::TransactionalId, "a");
    assert_eq!(writes(), [Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED; 2]);
    allow(Operation::Write, Kind::TransactionalId, "a");
    assert_eq!(writes(), [Code::TOPIC_AUTHORIZATION_FAILED, Code::GROUP_AUTHORIZATION_FAILED]);
    let describe = DescribeTransactionsRequest { transactional_ids: vec!["a".into()] };
    assert_eq!(remote(&node, 0, &describe).transaction_states[0].transaction_state, "Empty");
    allow(Operation::Write, Kind::Topic, "t");
    allow(Operation::Read, Kind::Group, GROUP);
    assert_eq!(writes(), [Code::NONE, Code::TOPIC_AUTHORIZATION_FAILED]);
    allow(Operation::Read, Kind::Topic, "t");
    assert_eq!(writes(), [Code::NONE; 2]);
    let abort = || marked(&remote(&node, 1, &txn.marker(false, 0)));
    assert_eq!(abort(), Code::CLUSTER_AUTHORIZATION_FAILED);
    allow(Operation::Alter, Kind::Cluster, CLUSTER);
    assert_eq!(abort(), Code::NONE);
}
