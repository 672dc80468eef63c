//! Delivery to share groups, dead letters, delays, and the share state.

#[path = "share/queue_protocol.rs"]
mod queue_protocol;

use super::*;
use describe_share_group_offsets_response::DescribeShareGroupOffsetsResponsePartition as Offsets;
use std::ops::RangeInclusive;
use wellhead_wire::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic,
};
use wellhead_wire::messages::share_fetch_response::PartitionData;

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;
const STATE_TOPIC: &str = "__share_group_state";
const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");
const DLQ: (&str, &str) = ("errors.deadletterqueue.topic.name", "dlq.t");
const COPY: (&str, &str) = ("errors.deadletterqueue.copy.record.enable", "true");

/// A share session on partition 0 of the topic `t`.
struct Member {
    client: Client,
    id: String,
    topic_id: TopicId,
    epoch: i32,
}

impl Member {
    fn new(node: &Node, id: &str) -> Member {
        let topic_id = node.broker.as_ref().unwrap().node().topic("t").unwrap().id;
        Member { client: node.client(), id: id.into(), topic_id, epoch: -1 }
    }
    fn request(&mut self, max_records: i32, acks: &[(i64, i64, i8)]) -> ShareFetchRequest {
        let batch = |&(first_offset, last_offset, kind): &(i64, i64, i8)| AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: vec![kind],
            reason: None,
            ..Default::default()
        };
        let acknowledgement_batches = acks.iter().map(batch).collect();
        let partitions = vec![FetchPartition {
            partition_index: 0,
            acknowledgement_batches,
            ..Default::default()
        }];
        self.epoch += 1;
        ShareFetchRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms: 30_000,
            max_records,
            share_acquire_mode: 1,
            topics: vec![FetchTopic { topic_id: self.topic_id, partitions }],
            ..Default::default()
        }
    }
    fn send(&mut self, max_records: i32, change: impl FnOnce(&mut ShareFetchRequest)) {
        let mut request = self.request(max_records, &[]);
        change(&mut request);
        self.client.send(2, &request);
    }
    fn receive(&mut self) -> PartitionData {
        let mut response = self.client.receive::<ShareFetchRequest>(2);
        assert_eq!(Code(response.error_code), Code::NONE);
        response.responses.remove(0).partitions.remove(0)
    }
    fn acquired(&mut self) -> Vec<(RangeInclusive<i64>, i16)> {
        let data = self.receive();
        assert_eq!((data.error_code, data.acknowledge_error_code), (0, 0), "{data:?}");
        let sent: Vec<_> = records(Some(&data.records)).iter().map(|r| r.0).collect();
        assert!(sent.is_sorted_by(i64::lt));
        let acquired = data
            .acquired_records
            .iter()
            .map(|a| (a.first_offset..=a.last_offset, a.delivery_count));
        assert!(acquired.clone().flat_map(|a| a.0).all(|offset| sent.contains(&offset)));
        acquired.collect()
    }
    fn fetch(
        &mut self,
        max_records: i32,
        acks: &[(i64, i64, i8)],
    ) -> Vec<(RangeInclusive<i64>, i16)> {
        let request = self.request(max_records, acks);
        self.client.send(2, &request);
        self.acquired()
    }
    fn acknowledge(&mut self, offsets: RangeInclusive<i64>, types: &[i8]) -> Code {
        use share_acknowledge_request::{
            AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
        };
        let acknowledgement_batches = vec![AcknowledgementBatch {
            first_offset: *offsets.start(),
            last_offset: *offsets.end(),
            acknowledge_types: types.into(),
            reason: Some("no such user".into()),
            ..Default::default()
        }];
        let partitions = vec![AcknowledgePartition {
            partition_index: 0,
            acknowledgement_batches,
            ..Default::default()
        }];
        let ShareFetchRequest { group_id, member_id, share_session_epoch, .. } =
            self.request(0, &[]);
        let topics = vec![AcknowledgeTopic { topic_id: self.topic_id, partitions }];
        let is_renew_ack = types.contains(&RENEW);
        let request = ShareAcknowledgeRequest {
            group_id,
            member_id,
            share_session_epoch,
            is_renew_ack,
            topics,
            ..Default::default()
        };
        Code(self.client.call(2, &request).responses[0].partitions[0].error_code)
    }
}

fn configure(c: &mut Client, resource_type: i8, name: &str, configs: &[(&str, &str)]) {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let set = |&(name, value): &(&str, &str)| AlterableConfig {
        name: name.into(),
        config_operation: 0,
        value: Some(value.into()),
    };
    let configs = configs.iter().map(set).collect();
    let resources =
        vec![AlterConfigsResource { resource_type, resource_name: name.into(), configs }];
    let response = c.call(1, &IncrementalAlterConfigsRequest { resources, validate_only: false });
    assert_eq!(response.responses[0].error_code, 0, "{response:?}");
}

fn queue(properties: &[(&str, &str)], configs: &[(&str, &str)]) -> (Node, Client, Member) {
    let (node, mut c) = start(properties);
    configure(&mut c, 32, GROUP, configs);
    let member = Member::new(&node, "a");
    (node, c, member)
}

fn describe_request() -> DescribeShareGroupOffsetsRequest {
    use describe_share_group_offsets_request::*;
    let topic =
        DescribeShareGroupOffsetsRequestTopic { topic_name: "t".into(), partitions: vec![0] };
    let group =
        DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: Some(vec![topic]) };
    DescribeShareGroupOffsetsRequest { groups: vec![group] }
}

fn describe(c: &mut Client) -> Offsets {
    let offsets = c.call(1, &describe_request()).groups[0].topics[0].partitions.remove(0);
    assert_eq!(offsets.error_code, 0, "{offsets:?}");
    offsets
}

fn warns(c: &mut Client, text: &str) -> bool {
    describe(c).warnings.iter().any(|warning| warning.contains(text))
}

fn reset_request(start_offset: i64) -> AlterShareGroupOffsetsRequest {
    use alter_share_group_offsets_request::*;
    let partitions =
        vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset }];
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: "t".into(), partitions }];
    AlterShareGroupOffsetsRequest { group_id: GROUP.into(), topics }
}

fn delete_request() -> DeleteShareGroupOffsetsRequest {
    use delete_share_group_offsets_request::*;
    let topics = vec![DeleteShareGroupOffsetsRequestTopic { topic_name: "t".into() }];
    DeleteShareGroupOffsetsRequest { group_id: GROUP.into(), topics }
}

/// Each dead letter's value and headers.
fn dead_letters(c: &mut Client) -> Vec<String> {
    let fetched = c.call(12, &fetch_request(0, -1, &[("dlq.t", 0, 0)]));
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or(b"-")).into_owned();
    let mut letters = Vec::new();
    for batch in Batches::new(fetched.responses[0].partitions[0].records.as_ref().unwrap()) {
        for record in batch.unwrap().records(&mut Vec::new(), 1 << 20).unwrap().flatten() {
            let headers = record.headers().map(|(k, v)| format!(" {}={}", text(Some(k)), text(v)));
            letters.push(
                text(record.value)
                    + &headers.collect::<Vec<_>>().concat().replace("__dlq.errors", ""),
            );
        }
    }
    letters
}

#[test]
fn members_share_a_partition_and_acknowledgements_survive_a_restart() {
    let (mut node, mut c, mut a) = queue(&[], &[EARLIEST]);
    let mut b = Member::new(&node, "b");
    c.produce("t", 0, &["v"; 4]);
    c.produce("t", 0, &[&*"large".repeat(2_000); 4]);
    assert_eq!(a.fetch(3, &[]), [(0..=2, 1)]);
    b.send(2, |r| r.share_acquire_mode = 0);
    assert_eq!(b.acquired(), [(3..=7, 1)], "whole batches");
    assert_eq!(a.acknowledge(2..=3, &[ACCEPT]), Code::INVALID_RECORD_STATE);
    assert_eq!(a.acknowledge(0..=2, &[ACCEPT, ACCEPT]), Code::INVALID_REQUEST);
    assert_eq!(a.acknowledge(0..=2, &[ACCEPT, RELEASE, RENEW]), Code::NONE);
    assert_eq!(b.fetch(9, &[(4, 5, ACCEPT), (6, 6, REJECT)]), [(1..=1, 2)]);
    let o = describe(&mut c);
    assert_eq!((o.start_offset, o.lag, o.in_flight, o.discarded), (1, 4, 4, 1));

    node.restart(&[]);
    let o = describe(&mut node.client());
    assert_eq!((o.start_offset, o.lag, o.in_flight, o.discarded), (1, 4, 0, 1));
    let mut a = Member::new(&node, "a");
    a.send(9, |r| r.max_bytes = 1);
    assert_eq!(a.acquired(), [(1..=1, 2), (2..=3, 1)]);
    a.send(9, |r| (r.max_bytes, r.max_wait_ms) = (0, 1));
    assert_eq!(a.acquired(), []);
    assert_eq!(a.fetch(9, &[]), [(7..=7, 1)]);
}

#[test]
fn waiting_fetches_get_new_records_and_those_of_closed_sessions() {
    let (node, mut c, mut a) = queue(&[], &[]);
    c.produce("t", 0, &["before the group"]);
    assert_eq!(describe(&mut c).start_offset, -1);
    let mut others = ["b", "c", "d"].map(|id| Member::new(&node, id));
    others.iter_mut().for_each(|member| member.send(1, |_| {}));
    until(|| describe(&mut c).start_offset == 1);
    c.produce("t", 0, &["v"; 3]);
    let held = others.each_mut().map(|member| member.acquired().remove(0).0);
    let [mut closing, disconnecting, _staying] = others;

    a.send(9, |r| r.max_wait_ms = i32::MAX);
    a.send(9, |_| {});
    assert_eq!(a.acquired(), [], "the second request supersedes the first");
    closing.send(9, |r| r.share_session_epoch = -1);
    assert_eq!((closing.acquired(), a.acquired()), (vec![], vec![(held[0].clone(), 2)]));
    drop(disconnecting);
    assert_eq!(a.fetch(9, &[]), [(held[1].clone(), 2)]);

    a.send(9, |r| r.min_bytes = 1_000);
    c.produce("t", 0, &["small"]);
    c.produce("t", 0, &[&"v".repeat(1_000)]);
    assert_eq!(a.acquired(), [(4..=5, 1)]);

    a.send(9, |_| {});
    c.call(5, &DeleteTopicsRequest { topic_names: vec!["t".into()], ..Default::default() });
    let code = Code(a.receive().error_code);
    assert!(matches!(code, Code::UNKNOWN_TOPIC_ID | Code::UNKNOWN_TOPIC_OR_PARTITION), "{code}");
}

#[test]
fn invalid_session_requests_get_kafkas_errors() {
    let (_node, _c, mut a) = queue(&[("group.share.max.share.sessions", "1")], &[]);
    let mut code = |epoch, acks: &[_], change: fn(&mut ShareFetchRequest)| {
        let mut request =
            ShareFetchRequest { share_session_epoch: epoch, max_wait_ms: 0, ..a.request(1, acks) };
        change(&mut request);
        Code(a.client.call(2, &request).error_code)
    };
    assert_eq!(code(1, &[], |_| {}), Code::SHARE_SESSION_NOT_FOUND);
    assert_eq!(code(0, &[(0, 0, ACCEPT)], |_| {}), Code::INVALID_REQUEST);
    assert_eq!(code(0, &[], |r| r.group_id = None), Code::INVALID_REQUEST);
    assert_eq!(code(0, &[], |_| {}), Code::NONE);
    assert_eq!(code(2, &[], |_| {}), Code::INVALID_SHARE_SESSION_EPOCH);
    assert_eq!(code(1, &[], |r| r.is_renew_ack = true), Code::INVALID_REQUEST);
    assert_eq!(code(0, &[], |r| r.member_id = Some("b".into())), Code::SHARE_SESSION_LIMIT_REACHED);
    assert_eq!(code(-1, &[], |_| {}), Code::NONE);
    assert_eq!(code(-1, &[], |_| {}), Code::SHARE_SESSION_NOT_FOUND);
}

#[test]
fn a_hanging_worker_loses_its_record_which_ends_as_a_dead_letter() {
    let (node, mut c, mut a) = queue(
        &[("errors.deadletterqueue.auto.create.topics.enable", "true")],
        &[
            EARLIEST,
            DLQ,
            ("share.record.lock.duration.ms", "1000"),
            ("share.delivery.count.limit", "2"),
            ("wellhead.share.retry.backoff.ms", "10"),
        ],
    );
    c.produce("t", 0, &["poison"]);
    assert_eq!(a.fetch(1, &[]), [(0..=0, 1)]);
    let mut b = Member::new(&node, "b");
    assert_eq!(b.fetch(1, &[]), [(0..=0, 2)]);
    assert_eq!(a.acknowledge(0..=0, &[ACCEPT]), Code::INVALID_RECORD_STATE);
    drop(b);
    until(|| describe(&mut c).dead_lettered == 1);
    let letter = "- .topic=t .partition=0 .offset=0 .group=g .delivery.count=2 \
                  .message=Offset delivery count exceeded the threshold. .copied=false";
    assert_eq!(dead_letters(&mut c), [letter]);
}

#[test]
fn dead_letters_wait_for_their_topic_across_a_restart() {
    let (mut node, mut c, mut a) = queue(&[], &[EARLIEST]);
    let opt_in =
        |enable| [("errors.deadletterqueue.group.enable", enable), ("max.message.bytes", "900")];
    c.create("dlq.t", 1, &opt_in("true"));
    configure(&mut c, 32, GROUP, &[DLQ, COPY]);
    configure(&mut c, 2, "dlq.t", &opt_in("false"));
    c.produce("t", 0, &["job", &"too large".repeat(100)]);
    a.fetch(2, &[]);
    assert_eq!(a.acknowledge(0..=1, &[REJECT]), Code::NONE);

    node.restart(&[]);
    let mut c = node.client();
    until(|| warns(&mut c, "does not accept dead letters"));
    assert_eq!((describe(&mut c).dead_letter_pending, dead_letters(&mut c).len()), (2, 0));
    configure(&mut c, 2, "dlq.t", &opt_in("true"));
    until(|| describe(&mut c).start_offset == 2);
    let letters = [("job", 0, true), ("-", 1, false)].map(|(value, offset, copied)| {
        format!(
            "{value} .topic=t .partition=0 .offset={offset} .group=g .delivery.count=1 \
             .message=no such user .copied={copied}"
        )
    });
    assert_eq!(dead_letters(&mut c), letters);
    assert!(warns(&mut c, "offset 1 has no copy") && !warns(&mut c, "does not accept"));
}

#[test]
fn delayed_records_wait_across_a_restart_and_their_loss_is_reported() {
    let (mut node, mut c, mut a) = queue(&[], &[EARLIEST, ("wellhead.share.delay.header", "due")]);
    configure(&mut c, 2, "t", &[("retention.ms", "3600000")]);
    let clock = node.broker.as_ref().unwrap().node().clock.clone();
    let (now, mut builder) = (clock.wall_ms(), BatchBuilder::new(BuilderOptions::default()));
    for due in [i64::MAX.to_string(), "tomorrow".into(), (now + 200).to_string()] {
        builder.append(now, None, None, [(&b"due"[..], Some(due.as_bytes()))].into_iter()).unwrap();
    }
    c.produce_with(9, "t", TopicId::ZERO, 0, -1, builder.finish().unwrap());
    assert_eq!(a.fetch(1, &[]), [(1..=1, 1)]);
    assert_eq!(a.fetch(9, &[(1, 1, ACCEPT)]), [(2..=2, 1)]);
    assert!(clock.wall_ms() >= now + 200);
    assert!(warns(&mut c, "offset 1 is not delayed"));

    node.restart(&[]);
    let (mut c, mut a) = (node.client(), Member::new(&node, "a"));
    assert!(warns(&mut c, "offset 0 is delayed beyond") && describe(&mut c).waiting == 1);
    assert_eq!(a.fetch(9, &[]), [(2..=2, 1)]);
    node.broker.as_ref().unwrap().node().partition("t", 0).unwrap().log.delete_records(3).unwrap();
    assert_eq!(a.acknowledge(2..=2, &[ACCEPT]), Code::NONE);
    let o = describe(&mut c);
    assert_eq!((o.start_offset, o.waiting, o.lost), (3, 0, 1));
    assert!(warns(&mut c, "deleted 1 unfinished"));
}

#[test]
fn read_committed_skips_markers_and_aborted_records_and_stops_at_the_lso() {
    let (_node, mut c, mut a) =
        queue(&[], &[EARLIEST, ("share.isolation.level", "read_committed")]);
    let mut txn = Txn::init(&mut c, "a");
    for commit in [false, true, false] {
        txn.produce(&mut c, 12, 0, 0);
        txn.end(&mut c, 5, commit);
    }
    txn.produce(&mut c, 12, 0, 0);
    c.produce("t", 0, &["plain"]);
    assert_eq!(a.fetch(9, &[]), [(2..=2, 1)]);
    a.send(9, |_| {});
    txn.end(&mut c, 5, true);
    assert_eq!(a.acquired(), [(6..=7, 1)]);
    a.fetch(0, &[(2, 2, ACCEPT), (6, 7, ACCEPT)]);
    assert_eq!(describe(&mut c).start_offset, 9);
}

#[test]
fn resets_and_deletions_reach_a_loaded_share_partition() {
    let (node, mut c, mut a) = queue(&[], &[EARLIEST]);
    c.produce("t", 0, &["v"; 4]);
    a.fetch(2, &[]);
    let fetch_all = || Member::new(&node, "b").fetch(9, &[]);
    assert_eq!(Code(c.call(0, &delete_request()).error_code), Code::GROUP_ID_NOT_FOUND);
    assert_eq!(c.call(0, &reset_request(1)).responses[0].partitions[0].error_code, 0);
    assert_eq!(fetch_all(), [(1..=3, 1)]);
    assert_eq!(a.acknowledge(0..=1, &[ACCEPT]), Code::INVALID_RECORD_STATE);
    assert_eq!(c.call(0, &delete_request()).responses[0].error_code, 0);
    assert_eq!(describe(&mut c).start_offset, -1);

    // State beyond the log's end must not hide the records that follow.
    c.call(0, &reset_request(100));
    assert_eq!(describe(&mut c).start_offset, 100);
    a.send(9, |_| {});
    until(|| warns(&mut c, "restarted at offset 4"));
    c.produce("t", 0, &["v"]);
    assert_eq!(a.acquired(), [(4..=4, 1)]);

    let deleted = c.call(2, &DeleteGroupsRequest { groups_names: vec![GROUP.into()] });
    assert_eq!(deleted.results[0].error_code, 0);
    assert_eq!(fetch_all(), [(0..=4, 1)]);
}

#[test]
fn page_cache_records_are_synced_before_their_acknowledgement() {
    let (node, mut c, mut a) = queue(&[("wellhead.durability", "page-cache")], &[EARLIEST]);
    let partition = node.broker.as_ref().unwrap().node().partition("t", 0).unwrap();
    c.produce("t", 0, &["v"; 4]);
    assert_eq!(a.fetch(4, &[]), [(0..=3, 1)]);
    assert_eq!(partition.log.ends().unwrap().durable, 0);
    assert_eq!(a.acknowledge(2..=2, &[ACCEPT]), Code::NONE);
    assert_eq!(partition.log.ends().unwrap().durable, 4);
}

#[test]
fn the_state_of_a_deleted_topic_is_deleted() {
    let properties = [
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.prune.interval.ms", "10"),
    ];
    let (_node, mut c, mut a) = queue(&properties, &[EARLIEST]);
    c.produce("t", 0, &["v"]);
    a.fetch(1, &[]);
    assert_eq!(a.acknowledge(0..=0, &[ACCEPT]), Code::NONE);
    let request = DeleteTopicsRequest { topic_names: vec!["t".into()], ..Default::default() };
    assert_eq!(c.call(4, &request).responses[0].error_code, 0);
    until(|| {
        let fetched = c.call(12, &fetch_request(0, -1, &[(STATE_TOPIC, 0, 0)]));
        let batches = Batches::new(fetched.responses[0].partitions[0].records.as_ref().unwrap());
        let last = batches.last().unwrap().unwrap();
        last.records(&mut Vec::new(), 1 << 20).unwrap().all(|r| r.unwrap().value.is_none())
    });
}

#[test]
fn a_fetch_of_a_few_records_gets_only_those_of_a_large_batch() {
    let (_node, mut c, mut a) = queue(&[], &[EARLIEST]);
    let values: Vec<_> = (0..100).map(|n| format!("{n:100}")).collect();
    c.produce("t", 0, &values.iter().map(String::as_str).collect::<Vec<_>>());
    let fetched = c.call(12, &fetch_request(0, -1, &[("t", 0, 0)]));
    let all = records(fetched.responses[0].partitions[0].records.as_ref());
    for (count, sent) in [(1, 0..1), (25, 1..26), (73, 0..100), (1, 99..100)] {
        a.send(count, |_| {});
        let data = a.receive();
        Batches::new(&data.records).for_each(|batch| batch.unwrap().verify_crc().unwrap());
        assert_eq!(records(Some(&data.records)), all[sent]);
    }
}

#[test]
fn the_state_log_is_pruned() {
    let properties = [
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.prune.interval.ms", "10"),
    ];
    let (mut node, mut c, mut a) = queue(&properties, &[EARLIEST]);
    c.produce("t", 0, &vec![""; 14_001]);
    a.send(1, |r| r.share_acquire_mode = 0);
    a.receive();
    assert_eq!(a.acknowledge(1..=14_000, &[RELEASE, REJECT].repeat(7_000)), Code::NONE);
    until(|| c.offset(STATE_TOPIC, -2).1 + 1 == c.offset(STATE_TOPIC, -1).1);
    node.restart(&properties);
    let mut c = node.client();
    // Loading a state of this size can outlast one request.
    until(|| {
        let code = c.call(1, &describe_request()).groups[0].topics[0].partitions[0].error_code;
        Code(code) != Code::COORDINATOR_NOT_AVAILABLE
    });
    let o = describe(&mut c);
    assert_eq!((o.start_offset, o.lag, o.discarded), (0, 7_001, 7_000));
}

#[test]
fn share_requests_need_their_acls() {
    use read_share_group_state_summary_request as summary;
    let (node, mut c, mut a) = queue(&[LISTENER, AUTHORIZER], &[EARLIEST]);
    c.produce("t", 0, &[&"v".repeat(20_000)]);
    let (fetch, describe, reset) = (a.request(1, &[]), describe_request(), reset_request(0));
    let codes = [
        remote(&node, 1, &fetch).error_code,
        remote(&node, 0, &describe).groups[0].error_code,
        remote(&node, 0, &reset).error_code,
    ];
    assert_eq!(codes.map(Code), [Code::GROUP_AUTHORIZATION_FAILED; 3]);
    allow(&mut c, Operation::Read, Kind::Group, GROUP);
    let codes = || {
        [
            remote(&node, 0, &reset).responses[0].partitions[0].error_code,
            remote(&node, 1, &fetch).responses[0].partitions[0].error_code,
            remote(&node, 0, &describe).groups[0].topics[0].partitions[0].error_code,
        ]
    };
    assert_eq!(codes().map(Code), [Code::TOPIC_AUTHORIZATION_FAILED; 3]);
    allow(&mut c, Operation::Read, Kind::Topic, "t");
    assert_eq!(codes(), [0; 3]);
    assert_eq!(
        Code(remote(&node, 0, &delete_request()).error_code),
        Code::GROUP_AUTHORIZATION_FAILED
    );

    let partitions = vec![summary::PartitionData::default()];
    let topics = vec![summary::ReadStateSummaryData { topic_id: a.topic_id, partitions }];
    let read = ReadShareGroupStateSummaryRequest { group_id: GROUP.into(), topics };
    let coordinator_keys = vec![format!("g:{}:0", a.topic_id)];
    let find = FindCoordinatorRequest { key_type: 2, coordinator_keys, ..Default::default() };
    let codes = || {
        [
            remote(&node, 0, &read).results[0].partitions[0].error_code,
            remote(&node, 6, &find).coordinators[0].error_code,
        ]
    };
    assert_eq!(codes().map(Code), [Code::CLUSTER_AUTHORIZATION_FAILED; 2]);
    allow(&mut c, Operation::ClusterAction, Kind::Cluster, CLUSTER);
    assert_eq!(codes(), [0; 2]);
}

#[test]
fn partitions_take_turns_from_the_configured_age() {
    let (node, mut c, mut a) = queue(&[], &[("share.auto.offset.reset", "by_duration:PT1H")]);
    let now = node.broker.as_ref().unwrap().node().clock.wall_ms();
    for partition in 0..2 {
        c.produce("t", partition, &["from 1970"]);
        let recent = batch_at(now, &["v"; 3], BuilderOptions::default());
        c.produce_with(9, "t", TopicId::ZERO, partition, -1, recent);
    }
    let mut fetch = |partition_index, max_records| {
        a.send(max_records, |r| r.topics[0].partitions[0].partition_index = partition_index);
        let all = a.client.receive::<ShareFetchRequest>(2).responses.remove(0).partitions;
        all.iter().find_map(|p| Some((p.partition_index, p.acquired_records.first()?.first_offset)))
    };
    assert_eq!([fetch(0, 3), fetch(1, 3)], [Some((0, 1)), Some((1, 1))]);
    c.produce("t", 0, &["v"; 3]);
    c.produce("t", 1, &["v"; 3]);
    assert_eq!([(); 4].map(|()| fetch(0, 1).unwrap()), [(0, 4), (1, 4), (0, 5), (1, 5)]);
}

#[test]
fn compacted_gaps_are_finished_without_delivery() {
    let (node, mut c, mut a) = queue(&[("log.cleaner.backoff.ms", "10")], &[EARLIEST]);
    let configs =
        [("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
    configure(&mut c, 2, "t", &configs);
    for (second, key) in (1..).zip([b"a", b"b", b"b", b"b", b"c"]) {
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        batch.append(second * 1_000, Some(key), Some(b"v"), NO_HEADERS).unwrap();
        c.produce_with(9, "t", TopicId::ZERO, 0, -1, batch.finish().unwrap());
    }
    until(|| c.fetch("t", 0, 0).len() == 3);
    assert_eq!(a.fetch(9, &[]), [(0..=0, 1), (3..=4, 1)]);
    let o = describe(&mut node.client());
    assert_eq!((o.lag, o.lost), (3, 0));
}

#[test]
fn share_fetches_count_against_the_consumer_byte_rate() {
    use alter_client_quotas_request::{EntityData, EntryData, OpData};
    let (node, mut c, mut a) = queue(&[LISTENER], &[EARLIEST]);
    c.produce("t", 0, &[&"v".repeat(200_000)]);
    let entity = vec![EntityData { entity_type: "client-id".into(), entity_name: None }];
    let ops = vec![OpData { key: "consumer_byte_rate".into(), value: 1_000.0, remove: false }];
    let entries = vec![EntryData { entity, ops }];
    c.call(1, &AlterClientQuotasRequest { entries, validate_only: false });
    let response = remote(&node, 2, &a.request(1, &[]));
    assert_eq!(records(Some(&response.responses[0].partitions[0].records)).len(), 1);
    assert!(response.throttle_time_ms > 0);
}
