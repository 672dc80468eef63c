//! The transaction coordinator's APIs and its topic.

use super::*;
use add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use wellhead_auth::acl::{CLUSTER, Kind, Operation};

const ONE_SHARD: (&str, &str) = ("transaction.state.log.num.partitions", "1");

fn init_request(name: &str, transaction_timeout_ms: i32) -> InitProducerIdRequest {
    InitProducerIdRequest {
        transactional_id: Some(name.into()),
        transaction_timeout_ms,
        ..Default::default()
    }
}

/// The versions for brokers only verify.
fn add(node: &Node, version: i16, txn: Txn, topic: &str, partitions: &[i32]) -> Vec<Code> {
    let topics =
        vec![AddPartitionsToTxnTopic { name: topic.into(), partitions: partitions.into() }];
    let mut request = AddPartitionsToTxnRequest::default();
    if version < 4 {
        request.v3_and_below_transactional_id = txn.name.into();
        (request.v3_and_below_producer_id, request.v3_and_below_producer_epoch) =
            (txn.id, txn.epoch);
        request.v3_and_below_topics = topics;
    } else {
        request.transactions.push(AddPartitionsToTxnTransaction {
            transactional_id: txn.name.into(),
            producer_id: txn.id,
            producer_epoch: txn.epoch,
            verify_only: true,
            topics,
        });
    }
    let mut r = remote(node, version, &request);
    let topics =
        r.results_by_transaction.pop().map_or(r.results_by_topic_v3_and_below, |t| t.topic_results);
    let Some(topic) = topics.first() else { return vec![Code(r.error_code)] };
    topic.results_by_partition.iter().map(|p| Code(p.partition_error_code)).collect()
}

/// AddPartitionsToTxn, AddOffsetsToTxn, EndTxn, and the InitProducerId of the same Kafka release.
fn producer_requests(node: &Node, version: i16, txn: Txn) -> [Code; 4] {
    let Txn { name, id: producer_id, epoch: producer_epoch } = txn;
    let offsets = AddOffsetsToTxnRequest {
        transactional_id: name.into(),
        producer_id,
        producer_epoch,
        group_id: GROUP.into(),
    };
    let end = EndTxnRequest {
        transactional_id: name.into(),
        producer_id,
        producer_epoch,
        committed: true,
    };
    let init = InitProducerIdRequest { producer_id, producer_epoch, ..init_request(name, 600_000) };
    [
        add(node, version, txn, "t", &[0])[0],
        Code(remote(node, version, &offsets).error_code),
        Code(remote(node, version, &end).error_code),
        Code(remote(node, version + 2, &init).error_code),
    ]
}

fn describe_request(name: &str) -> DescribeTransactionsRequest {
    DescribeTransactionsRequest { transactional_ids: vec![name.into()] }
}

/// KAFKA-16386: old versions get the codes that they know.
#[test]
fn invalid_and_fenced_requests_get_the_errors_of_their_version() {
    let (node, mut c) = start(&[LISTENER]);
    for timeout_ms in [0, 900_001] {
        assert_eq!(
            Code(c.call(5, &init_request("a", timeout_ms)).error_code),
            Code::INVALID_TRANSACTION_TIMEOUT
        );
    }
    let (old, txn) = (Txn::init(&mut c, "a"), Txn::init(&mut c, "a"));
    assert_eq!(producer_requests(&node, 1, old), [Code::INVALID_PRODUCER_EPOCH; 4]);
    assert_eq!(producer_requests(&node, 2, old), [Code::PRODUCER_FENCED; 4]);
    assert_eq!(producer_requests(&node, 2, Txn { name: "", ..txn }), [Code::INVALID_REQUEST; 4]);
    assert_eq!(
        add(&node, 3, txn, "t", &[1, 2]),
        [Code::OPERATION_NOT_ATTEMPTED, Code::UNKNOWN_TOPIC_OR_PARTITION]
    );
    assert_eq!(add(&node, 3, txn, "__transaction_state", &[0]), [Code::TOPIC_AUTHORIZATION_FAILED]);
    txn.add_partition(&mut c);
    assert_eq!(add(&node, 4, txn, "t", &[0, 1]), [Code::NONE, Code::TRANSACTION_ABORTABLE]);
    assert_eq!(add(&node, 5, txn, "t", &[1, 0]), [Code::TRANSACTION_ABORTABLE, Code::NONE]);
}

#[test]
fn coordinator_requests_need_their_acls() {
    const DENIED: Code = Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    let (node, mut c) = start(&[LISTENER, AUTHORIZER]);
    let (old, txn) = (Txn::init(&mut c, "a"), Txn::init(&mut c, "a"));
    txn.add_partition(&mut c);

    let mut allow = |operation: Operation, kind: Kind, name: &str| {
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
    };

    let visible = || {
        let find = FindCoordinatorRequest { key: "a".into(), key_type: 1, ..Default::default() };
        let described = remote(&node, 0, &describe_request("a")).transaction_states.remove(0);
        assert_eq!(remote(&node, 3, &find).error_code, described.error_code);
        let listed = remote(&node, 2, &ListTransactionsRequest::default()).transaction_states;
        (Code(described.error_code), listed.len(), described.topics.len())
    };

    allow(Operation::Write, Kind::TransactionalId, "b");
    assert_eq!(visible(), (DENIED, 0, 0));
    allow(Operation::Describe, Kind::TransactionalId, "a");
    assert_eq!((visible(), producer_requests(&node, 3, txn)), ((Code::NONE, 1, 0), [DENIED; 4]));

    allow(Operation::Write, Kind::TransactionalId, "a");
    assert_eq!(
        producer_requests(&node, 3, old)[..2],
        [Code::TOPIC_AUTHORIZATION_FAILED, Code::GROUP_AUTHORIZATION_FAILED]
    );

    allow(Operation::Write, Kind::Topic, "t");
    allow(Operation::Read, Kind::Group, GROUP);
    assert_eq!(
        (visible(), producer_requests(&node, 3, old)),
        ((Code::NONE, 1, 1), [Code::PRODUCER_FENCED; 4])
    );

    assert_eq!(add(&node, 5, txn, "t", &[0]), [Code::CLUSTER_AUTHORIZATION_FAILED]);
    allow(Operation::ClusterAction, Kind::Cluster, CLUSTER);
    assert_eq!(add(&node, 5, txn, "t", &[0]), [Code::NONE]);
}

#[test]
fn transactions_are_listed_by_every_filter_after_a_restart() {
    let (mut node, mut c) = start(&[]);
    let (a, ab) = (Txn::init(&mut c, "a"), Txn::init(&mut c, "ab"));
    a.add_partition(&mut c);
    node.restart(&[]);
    let list = |filter: &dyn Fn(&mut ListTransactionsRequest)| {
        let mut request = ListTransactionsRequest::default();
        filter(&mut request);
        let r = node.client().call(2, &request);
        let mut ids: Vec<_> =
            r.transaction_states.into_iter().map(|t| t.transactional_id).collect();
        ids.sort();
        if r.error_code == 0 { Ok(ids.join(" ")) } else { Err(Code(r.error_code)) }
    };
    until(|| list(&|_| {}).is_ok());
    assert_eq!(list(&|_| {}), Ok("a ab".into()));
    assert_eq!(list(&|r| r.state_filters.push("Ongoing".into())), Ok("a".into()));
    assert_eq!(list(&|r| r.state_filters.push("Unknown".into())), Ok(String::new()));
    assert_eq!(list(&|r| r.producer_id_filters.push(ab.id)), Ok("ab".into()));
    // As in Kafka, an id without a transaction has the start time -1.
    assert_eq!(list(&|r| r.duration_filter = 3_600_000), Ok("ab".into()));
    assert_eq!(list(&|r| r.transactional_id_pattern = Some("a|b".into())), Ok("a".into()));
    assert_eq!(
        list(&|r| r.transactional_id_pattern = Some(")(".into())),
        Err(Code::INVALID_REGULAR_EXPRESSION)
    );
}

#[test]
fn an_abandoned_transaction_is_aborted_and_its_id_expires() {
    let (mut node, mut c) = start(&[]);
    let r = c.call(5, &init_request("a", 1));
    Txn { name: "a", id: r.producer_id, epoch: r.producer_epoch }.add_partition(&mut c);
    until(|| log_state(&mut c, 0).0 == 1);
    node.restart(&[
        ("transactional.id.expiration.ms", "1"),
        ("transaction.remove.expired.transaction.cleanup.interval.ms", "5"),
    ]);
    let described = || node.client().call(0, &describe_request("a")).transaction_states.remove(0);
    until(|| Code(described().error_code) == Code::TRANSACTIONAL_ID_NOT_FOUND);
}

#[test]
fn the_first_transactional_id_raises_the_data_format_and_creates_a_durable_topic() {
    let (mut node, mut c) =
        start(&[("wellhead.durability", "page-cache"), ("message.max.bytes", "70")]);
    let path = node.dir.path().join("meta.properties");
    let meta = || std::fs::read_to_string(&path).expect("readable");
    assert!(!meta().contains("wellhead.format"));
    Txn::init(&mut c, "a");
    assert!(meta().contains("wellhead.format=3"));
    let resource = describe_configs_request::DescribeConfigsResource {
        resource_type: 2,
        resource_name: "__transaction_state".into(),
        configuration_keys: Some(vec!["wellhead.durability".into()]),
    };
    let r = c.call(4, &DescribeConfigsRequest { resources: vec![resource], ..Default::default() });
    assert_eq!(r.results[0].configs[0].value.as_deref(), Some("fsync"));
    node.restart(&[]);
    assert!(meta().contains("wellhead.format=3"));
}

/// KAFKA-5610: a marker for an unavailable partition was dropped.
#[test]
fn a_marker_waits_for_an_unavailable_partition() {
    let (mut node, mut c) = start(&[ONE_SHARD]);
    let mut txn = Txn::init(&mut c, "a");
    assert_eq!([0, 1].map(|p| txn.produce(&mut c, 12, p, 0)), [Code::NONE; 2]);
    let aside = tempfile::tempdir().expect("a directory");
    let (home, aside) = (node.dir.path().join("t-1"), aside.path().join("t-1"));
    let mut move_folder = |from, to| {
        let closed = node.broker.take().expect("running").close();
        assert_eq!(closed.is_ok(), home.exists());
        std::fs::rename(from, to).expect("moving");
        node.broker = Some(open(node.dir.path(), &[]));
        node.client()
    };
    c = move_folder(&home, &aside);
    txn.decide(&mut c, 5, true);
    until(|| log_state(&mut c, 0) == (2, 2, 0));
    assert_eq!(txn.produce(&mut c, 12, 0, 0), Code::CONCURRENT_TRANSACTIONS);
    let mut other = Txn::init(&mut c, "b");
    other.add_partition(&mut c);
    other.end(&mut c, 3, true);
    c = move_folder(&aside, &home);
    until(|| log_state(&mut c, 1) == (2, 2, 0));
}
