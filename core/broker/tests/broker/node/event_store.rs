//! ReadKey and AppendIf on one node.

use super::*;
use std::sync::atomic::{AtomicI64, Ordering};
use wellhead_wire::event_store::*;

const INDEX: (&str, &str) = ("wellhead.key.index", "true");
const PARTITIONER: (&str, &str) = ("wellhead.key.partitioner", "consistent");
const STORE: &[(&str, &str)] = &[INDEX, PARTITIONER, ("retention.ms", "-1")];

/// The keys `d` and `e` belong to partition 0 of `t`, and `a` to partition 1.
fn store(properties: &[(&str, &str)]) -> (Node, Client) {
    let node = Node::start(properties);
    let mut c = node.client();
    c.create("t", 2, STORE);
    (node, c)
}

fn keyed(key: &str, values: &[&str], options: BuilderOptions) -> Vec<u8> {
    let mut batch = BatchBuilder::new(options);
    for value in values {
        let appended = batch.append(1000, Some(key.as_bytes()), Some(value.as_bytes()), NO_HEADERS);
        appended.expect("a record");
    }
    batch.finish().expect("a batch")
}

fn first_batch_of(producer_id: i64, producer_epoch: i16) -> BuilderOptions {
    BuilderOptions { producer_id, producer_epoch, base_sequence: 0, ..Default::default() }
}

fn append_request(key: &'static str, values: &[&str], condition: Condition) -> AppendIfRequest {
    static PRODUCER_ID: AtomicI64 = AtomicI64::new(1 << 40);
    let options = first_batch_of(PRODUCER_ID.fetch_add(1, Ordering::Relaxed), 0);
    AppendIfRequest {
        topic: "t".into(),
        partition: 0,
        key: key.into(),
        condition,
        timeout_ms: 60_000,
        records: keyed(key, values, options).into(),
    }
}

fn read_request(key: &'static str) -> ReadKeyRequest {
    ReadKeyRequest { topic: "t".into(), key: key.into(), ..Default::default() }
}

fn outcome(response: &AppendIfResponse) -> Result<KeyVersion, Code> {
    assert!(!response.in_doubt, "{response:?}");
    let code = response.status.error_code;
    if code.is_ok() { Ok(response.version) } else { Err(code) }
}

fn append(c: &mut Client, value: &str, condition: Condition) -> Result<KeyVersion, Code> {
    outcome(&c.call(0, &append_request("d", &[value], condition)))
}

/// The values of one page, concatenated.
fn values(page: &ReadKeyResponse) -> String {
    assert_eq!(page.status.error_code, Code::NONE, "{page:?}");
    records(Some(&page.records)).into_iter().map(|(_, value)| value).collect()
}

/// The errors of a read and an append of `d` with this version.
fn errors_with(c: &mut Client, version: KeyVersion) -> [Code; 2] {
    let read = c.call(0, &ReadKeyRequest { after: Some(version), ..read_request("d") });
    [
        read.status.error_code,
        append(c, "x", Condition::Unchanged(version)).err().unwrap_or_default(),
    ]
}

#[test]
fn one_of_several_pipelined_appends_wins_and_its_retry_returns_the_same_version() {
    let (mut node, mut c) = store(&[]);
    let empty = c.call(0, &read_request("d")).version;
    let requests =
        ["1", "2", "3"].map(|v| append_request("d", &[v, v], Condition::Unchanged(empty)));
    requests.iter().for_each(|request| c.send(0, request));
    let [first, rest @ ..] = [(); 3].map(|()| outcome(&c.receive::<AppendIfRequest>(0)));
    assert_eq!(rest, [Err(Code::VERSION_CONFLICT); 2]);
    outcome(&c.call(0, &append_request("e", &["other"], Condition::New))).unwrap();
    node.restart(&[]);
    let mut c = node.client();
    let second = append(&mut c, "4", Condition::Unchanged(first.unwrap())).unwrap();
    assert_eq!(outcome(&c.call(0, &requests[0])), first);
    assert_eq!(append(&mut c, "x", Condition::New), Err(Code::VERSION_CONFLICT));
    c.produce_with(9, "t", TopicId::ZERO, 0, -1, keyed("d", &["5"], BuilderOptions::default()));
    assert_eq!(append(&mut c, "x", Condition::Unchanged(second)), Err(Code::VERSION_CONFLICT));
    assert_eq!(values(&c.call(0, &read_request("d"))), "1145");
    assert_eq!(
        values(&c.call(0, &ReadKeyRequest { after: first.ok(), ..read_request("d") })),
        "45"
    );
    assert_eq!(values(&c.call(0, &ReadKeyRequest { last: 3, ..read_request("d") })), "145");
    assert_eq!(c.fetch("t", 0, 0).len(), 5);
}

#[test]
fn foreign_and_stale_versions_have_their_own_errors() {
    let (_node, mut c) = store(&[]);
    c.create("u", 2, STORE);
    let own = append(&mut c, "1", Condition::New).unwrap();
    for other in [read_request("e"), ReadKeyRequest { topic: "u".into(), ..read_request("d") }] {
        let version = c.call(0, &other).version;
        assert_eq!(errors_with(&mut c, version), [Code::FOREIGN_VERSION; 2]);
    }
    for offset in [i64::MIN, -1, 2, i64::MAX] {
        assert_eq!(errors_with(&mut c, KeyVersion { offset, ..own }), [Code::STALE_VERSION; 2]);
    }
    assert_eq!(errors_with(&mut c, own), [Code::NONE; 2]);
}

#[test]
fn a_restore_makes_the_versions_since_the_backup_stale() {
    let (mut node, mut c) = store(&[]);
    let kept = append(&mut c, "1", Condition::New).unwrap();
    node.broker.take().unwrap().close().unwrap();
    let backup = tempfile::tempdir().unwrap();
    let mut copy = std::process::Command::new("cp");
    assert!(
        copy.arg("-R")
            .arg(node.dir.path().join("."))
            .arg(backup.path())
            .status()
            .unwrap()
            .success()
    );
    node.broker = Some(open(node.dir.path(), &[]));
    let lost = append(&mut node.client(), "2", Condition::Unchanged(kept)).unwrap();
    node.broker.take().unwrap().close().unwrap();

    let restored = Node { broker: Some(open(backup.path(), &[])), dir: backup };
    let mut c = restored.client();
    assert_eq!(errors_with(&mut c, lost), [Code::STALE_VERSION; 2]);
    let reused = append(&mut c, "3", Condition::Unchanged(kept)).unwrap();
    assert_eq!((reused.leader_epoch, reused.offset), (lost.leader_epoch, lost.offset));
    assert_eq!(errors_with(&mut c, lost), [Code::STALE_VERSION; 2]);
}

#[test]
fn a_key_in_the_wrong_partition_is_rejected() {
    let (_node, mut c) = store(&[]);
    let appended = c.call(0, &append_request("a", &["1"], Condition::Any));
    for status in [appended.status, c.call(0, &read_request("a")).status] {
        assert_eq!(status.error_code, Code::KEY_IN_WRONG_PARTITION);
        assert_eq!(status.partitioner.as_deref(), Some("consistent"));
    }
    let batch = || keyed("a", &["1"], BuilderOptions::default());
    let codes =
        [0, 1].map(|p| Code(c.produce_with(9, "t", TopicId::ZERO, p, -1, batch()).error_code));
    assert_eq!(codes, [Code::INVALID_RECORD, Code::NONE]);
}

#[test]
fn an_append_needs_the_topic_settings_and_one_idempotent_batch_of_its_key() {
    let (_node, mut c) = store(&[("socket.request.max.bytes", "100000")]);
    c.create("plain", 1, &[]);
    c.create("indexed", 1, &[INDEX]);
    let valid = append_request("d", &["1"], Condition::New);
    let to = |topic: &str| AppendIfRequest { topic: topic.into(), ..valid.clone() };
    let with = |batch: Vec<u8>| AppendIfRequest { records: batch.into(), ..valid.clone() };
    let transactional = BuilderOptions { transactional: true, ..first_batch_of(1, 0) };
    for (request, code) in [
        (to("plain"), Code::KEY_INDEX_DISABLED),
        (to("indexed"), Code::KEY_PARTITIONER_REQUIRED),
        (to("missing"), Code::UNKNOWN_TOPIC_OR_PARTITION),
        (to("__consumer_offsets"), Code::INVALID_TOPIC_EXCEPTION),
        (with(Vec::new()), Code::INVALID_RECORD),
        (with(valid.records.repeat(2)), Code::INVALID_RECORD),
        (with(keyed("e", &["1"], first_batch_of(1, 0))), Code::INVALID_RECORD),
        (with(keyed("d", &["1"], BuilderOptions::default())), Code::INVALID_RECORD),
        (with(keyed("d", &["1"], transactional)), Code::INVALID_RECORD),
        (with(vec![0; 200_000]), Code::MESSAGE_TOO_LARGE),
    ] {
        assert_eq!(outcome(&c.call(0, &request)), Err(code));
    }
    assert_eq!(c.fetch("t", 0, 0), []);
    outcome(&c.call(0, &AppendIfRequest { condition: Condition::Any, ..to("plain") })).unwrap();
    let read = c.call(0, &ReadKeyRequest { topic: "plain".into(), ..read_request("d") });
    assert_eq!(read.status.error_code, Code::KEY_INDEX_DISABLED);
}

#[test]
fn a_transaction_holds_up_only_its_own_key_and_counts_only_if_it_commits() {
    for commit in [false, true] {
        let (_node, mut c) = store(&[]);
        let mut txn = Txn::init(&mut c, "a");
        let options = BuilderOptions { transactional: true, ..first_batch_of(txn.id, txn.epoch) };
        let mut request = txn.produce_request(0, 0, "");
        request.topic_data[0].partition_data[0].records = Some(keyed("d", &["t"], options).into());
        assert_eq!(produced(&c.call(12, &request)).0, Code::NONE);
        outcome(&c.call(0, &append_request("e", &["1"], Condition::New))).unwrap();
        assert_eq!(values(&c.call(0, &read_request("e"))), "1");
        let before = c.call(0, &read_request("d"));
        assert_eq!(values(&before), "");
        let unchanged = Condition::Unchanged(before.version);
        assert_eq!(append(&mut c, "1", unchanged), Err(Code::CONCURRENT_TRANSACTIONS));
        txn.end(&mut c, 5, commit);
        assert_eq!(append(&mut c, "1", unchanged).err(), commit.then_some(Code::VERSION_CONFLICT));
        assert_eq!(values(&c.call(0, &read_request("d"))), if commit { "t" } else { "1" });
    }
}

#[test]
fn a_read_behind_an_open_transaction_fails_and_a_commit_is_visible_at_once() {
    let (_node, mut c) = store(&[]);
    let mut txn = Txn::init(&mut c, "a");
    let options = BuilderOptions { transactional: true, ..first_batch_of(txn.id, txn.epoch) };
    let mut request = txn.produce_request(0, 0, "");
    request.topic_data[0].partition_data[0].records = Some(keyed("d", &["t"], options).into());
    c.call(12, &request);
    append(&mut c, "1", Condition::Any).unwrap();

    let reads = [0, 1].map(|last| ReadKeyRequest { last, ..read_request("d") });
    for read in &reads {
        assert_eq!(c.call(0, read).status.error_code, Code::CONCURRENT_TRANSACTIONS);
    }
    txn.end(&mut c, 5, true);
    assert_eq!(reads.map(|read| values(&c.call(0, &read))), ["t1", "1"]);
}

fn erase_request() -> AppendIfRequest {
    let mut batch = BatchBuilder::new(first_batch_of(1 << 39, 0));
    let header = (wellhead_record::ERASURE_HEADER.as_bytes(), None);
    batch.append(1000, Some(b"d"), None, [header].into_iter()).expect("a record");
    let records = batch.finish().expect("a batch").into();
    AppendIfRequest { records, ..append_request("d", &["1"], Condition::Erase) }
}

#[test]
fn an_erasure_voids_earlier_pages_and_versions_and_its_retry_erases_nothing_more() {
    let (_node, mut c) = store(&[]);
    let version = append(&mut c, "1", Condition::New).unwrap();
    let erased = outcome(&c.call(ERASURE_VERSION, &erase_request())).unwrap();
    assert_eq!(errors_with(&mut c, version), [Code::STALE_VERSION, Code::VERSION_CONFLICT]);

    append(&mut c, "2", Condition::New).unwrap();
    assert_eq!(outcome(&c.call(ERASURE_VERSION, &erase_request())), Ok(erased));
    let page = c.call(ERASURE_VERSION, &ReadKeyRequest { start_offset: 1, ..read_request("d") });
    assert_eq!((&*values(&page), page.erased_at), ("2", Some(1)));
    assert_eq!(values(&c.call(0, &read_request("d"))), "2");
}

#[test]
fn an_erasure_needs_the_acl_delete() {
    let (node, mut c) = store(&[LISTENER, AUTHORIZER]);
    let erase = || remote(&node, ERASURE_VERSION, &erase_request()).status.error_code;
    allow(&mut c, Operation::Write, Kind::Topic, "t");
    assert_eq!(erase(), Code::TOPIC_AUTHORIZATION_FAILED);
    allow(&mut c, Operation::Delete, Kind::Topic, "t");
    assert_eq!(erase(), Code::NONE);
}

#[test]
fn the_acls_are_those_of_fetch_and_produce() {
    let (denied, allowed) = (Code::TOPIC_AUTHORIZATION_FAILED, Code::NONE);
    for (operation, expected) in [
        (Operation::Create, [denied, denied, denied]),
        (Operation::Read, [allowed, allowed, denied]),
        (Operation::Write, [allowed, denied, allowed]),
    ] {
        let (node, mut c) = store(&[LISTENER, AUTHORIZER]);
        allow(&mut c, operation, Kind::Topic, "t");
        let statuses = [
            remote(&node, 0, &ReadKeyRequest { partition: -1, ..read_request("d") }).status,
            remote(&node, 0, &read_request("d")).status,
            remote(&node, 0, &append_request("d", &["1"], Condition::New)).status,
        ];
        assert_eq!(statuses.map(|status| status.error_code), expected);
    }
}

#[test]
fn the_byte_rate_quotas_apply() {
    use alter_client_quotas_request::{EntityData, EntryData, OpData};
    let (node, mut c) = store(&[LISTENER]);
    let entity = vec![EntityData { entity_type: "user".into(), entity_name: None }];
    let rate = |key: &str| OpData { key: key.into(), value: 1.0, remove: false };
    let ops = vec![rate("producer_byte_rate"), rate("consumer_byte_rate")];
    let entries = vec![EntryData { entity, ops }];
    c.call(1, &AlterClientQuotasRequest { entries, validate_only: false });
    let value = "v".repeat(10_000);
    let append = || remote(&node, 0, &append_request("d", &[&value], Condition::Any));
    let read = |timeout_ms| remote(&node, 0, &ReadKeyRequest { timeout_ms, ..read_request("d") });
    for status in [append().status, read(60_000).status] {
        assert!(status.error_code.is_ok() && status.throttle_time_ms > 5_000_000, "{status:?}");
    }
    assert_eq!(outcome(&append()), Err(Code::REQUEST_TIMED_OUT));
    assert_eq!(read(1).status.error_code, Code::REQUEST_TIMED_OUT);
}

#[test]
fn an_index_is_built_and_deleted_in_the_background() {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let node = Node::start(&[("wellhead.key.index.memory.bytes", "4096")]);
    let mut c = node.client();
    c.create("t", 2, &[PARTITIONER, ("segment.bytes", "200000"), ("retention.ms", "-1")]);
    append(&mut c, "1", Condition::Any).unwrap();
    for _ in 0..4 {
        outcome(&c.call(0, &append_request("e", &[&"v".repeat(150_000)], Condition::Any))).unwrap();
    }
    let log = node.broker.as_ref().unwrap().node().partition("t", 0).unwrap().log.clone();
    for (enabled, code) in [(true, Code::VERSION_CONFLICT), (false, Code::KEY_INDEX_DISABLED)] {
        let value = Some(enabled.to_string());
        let configs = vec![AlterableConfig { name: INDEX.0.into(), config_operation: 0, value }];
        let resources =
            vec![AlterConfigsResource { resource_type: 2, resource_name: "t".into(), configs }];
        c.call(1, &IncrementalAlterConfigsRequest { resources, validate_only: false });
        assert_eq!(append(&mut c, "2", Condition::New), Err(code));
        until(|| (log.key_index_bytes() > 0) == enabled);
    }
}
