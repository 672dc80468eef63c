//! Regression tests for responses that third-party clients rely on.
//! `tests/interop/test_answers_*.py` compare many more with Apache Kafka.

use super::*;

fn received(r: &FetchResponse) -> Vec<usize> {
    r.responses
        .iter()
        .flat_map(|t| &t.partitions)
        .map(|p| records(p.records.as_ref()).len())
        .collect()
}

/// phpkafka leaves the limit of a partition at 0 and reads batch by batch.
#[test]
fn the_first_batch_is_returned_regardless_of_limits() {
    let node = Node::start(&[]);
    let mut c = node.client();
    c.create("t", 2, &[]);
    for partition in [0, 0, 1] {
        c.produce("t", partition, &["a", "b"]);
    }
    for (all, each) in [(0, 1 << 20), (1 << 20, 0), (0, 0), (-1, -1), (1, 1)] {
        let mut request = fetch_request(0, -1, &[("t", 0, 0), ("t", 1, 0)]);
        request.max_bytes = all;
        request
            .topics
            .iter_mut()
            .flat_map(|t| &mut t.partitions)
            .for_each(|p| p.partition_max_bytes = each);
        assert_eq!(received(&c.call(12, &request)), [2, 0], "{all} {each}");
    }
}

/// The least size of an answer is for a reader at the end. One with a backlog got an answer every
/// `max_wait_ms`.
#[test]
fn a_backlog_does_not_wait_for_the_least_size() {
    let node = Node::start(&[]);
    let mut c = node.client();
    c.create("t", 1, &[]);
    for _ in 0..3 {
        c.produce("t", 0, &["a"]);
    }
    // Two waits of this length would be longer than any test may take.
    let mut request = FetchRequest {
        max_wait_ms: i32::MAX,
        min_bytes: 1 << 20,
        ..fetch_request(0, -1, &[("t", 0, 0)])
    };
    request.topics[0].partitions[0].partition_max_bytes = 100;
    assert_eq!(received(&c.call(12, &request)), [1]);
    request.max_wait_ms = 1;
    request.topics[0].partitions[0].fetch_offset = 2;
    assert_eq!(received(&c.call(12, &request)), [1], "the last one waits for more, and comes");
}

/// Regression: a session, which outlives its consumer by minutes, kept the files that it had read
/// open, even deleted ones.
#[cfg(target_os = "linux")]
#[test]
fn a_session_keeps_no_deleted_topic_on_the_disk() {
    let node = Node::start(&[("log.segment.delete.delay.ms", "0")]);
    let mut c = node.client();
    let id = c.create("gone", 1, &[]);
    c.produce("gone", 0, &["a"]);
    let session = c.call(12, &fetch_request(0, 0, &[("gone", 0, 0)]));
    assert_eq!((received(&session), session.session_id > 0), (vec![1], true));
    drop(session);
    let topics = vec![delete_topics_request::DeleteTopicState { name: None, topic_id: id }];
    assert_eq!(
        c.call(6, &DeleteTopicsRequest { topics, ..Default::default() }).responses[0].error_code,
        0
    );
    let root = node.dir.path().to_string_lossy().into_owned();
    let held = || {
        let open = std::fs::read_dir("/proc/self/fd")
            .expect("this process")
            .filter_map(|f| std::fs::read_link(f.ok()?.path()).ok());
        open.map(|p| p.to_string_lossy().into_owned())
            .filter(|p| p.starts_with(&root) && p.contains("gone"))
            .collect::<Vec<_>>()
    };
    let end = Instant::now() + Duration::from_secs(30);
    while !held().is_empty() {
        assert!(Instant::now() < end, "{:?}", held());
        std::thread::yield_now();
    }
}

#[test]
fn the_leaders_epoch_begins_before_its_first_record() {
    let node = Node::start(&[]);
    let mut c = node.client();
    c.create("t", 1, &[]);
    let mut end_of = |leader_epoch| {
        let partitions = vec![offset_for_leader_epoch_request::OffsetForLeaderPartition {
            partition: 0,
            current_leader_epoch: -1,
            leader_epoch,
        }];
        let topics = vec![offset_for_leader_epoch_request::OffsetForLeaderTopic {
            topic: "t".into(),
            partitions,
        }];
        let r = c.call(4, &OffsetForLeaderEpochRequest { replica_id: -1, topics });
        let p = &r.topics[0].partitions[0];
        (p.error_code, p.leader_epoch, p.end_offset)
    };
    assert_eq!([end_of(-1), end_of(0), end_of(1)], [(0, -1, -1), (0, 0, 0), (0, -1, -1)]);
}

#[test]
fn records_without_a_clean_up_policy_are_deleted_by_hand() {
    let node = Node::start(&[]);
    let mut c = node.client();
    for (name, policy, code) in [
        ("none", "", 0),
        ("both", "compact,delete", 0),
        ("compact", "compact", Code::POLICY_VIOLATION.get()),
    ] {
        c.create(name, 1, &[("cleanup.policy", policy)]);
        let partition =
            |offset| delete_records_request::DeleteRecordsPartition { partition_index: 0, offset };
        let topics = vec![delete_records_request::DeleteRecordsTopic {
            name: name.into(),
            partitions: vec![partition(-1), partition(0)],
        }];
        let r = c.call(2, &DeleteRecordsRequest { topics, timeout_ms: 1000 });
        assert_eq!(
            r.topics[0].partitions.iter().map(|p| p.error_code).collect::<Vec<_>>(),
            [code],
            "{policy:?}"
        );
    }
}

/// Tools send these requests often, and log a stack trace if they are unsupported.
#[test]
fn disabled_features_report_that_they_are_disabled() {
    let node = Node::start(&[]);
    let mut c = node.client();
    let off = Code::SECURITY_DISABLED.get();
    let acls = c.call(3, &DescribeAclsRequest::default());
    assert!(acls.error_code == off && acls.error_message.is_some() && acls.resources.is_empty());
    assert_eq!(
        c.call(
            3,
            &CreateAclsRequest { creations: vec![create_acls_request::AclCreation::default(); 2] }
        )
        .results
        .iter()
        .map(|r| r.error_code)
        .collect::<Vec<_>>(),
        [off; 2]
    );
    assert_eq!(
        c.call(
            3,
            &DeleteAclsRequest { filters: vec![delete_acls_request::DeleteAclsFilter::default()] }
        )
        .filter_results[0]
            .error_code,
        off
    );
    let quotas = c.call(1, &DescribeClientQuotasRequest::default());
    assert_eq!((quotas.error_code, quotas.entries), (0, Some(Vec::new())));
    let users = c.call(0, &DescribeUserScramCredentialsRequest { users: None });
    assert!(users.error_code == 0 && users.results.is_empty());
    let transactions = c.call(2, &ListTransactionsRequest::default());
    assert!(transactions.error_code == 0 && transactions.transaction_states.is_empty());
    assert_eq!(
        Code(c.call(3, &DescribeDelegationTokenRequest::default()).error_code),
        Code::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    );
}
