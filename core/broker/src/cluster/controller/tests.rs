//! Tests of the controller APIs, called by nodes, clients and unauthenticated peers. The second
//! broker is simulated by requests and an open port.

use super::*;
use crate::Broker;
use crate::api::dispatch;
use bytes::{Bytes, BytesMut};
use std::net::TcpListener;
use std::time::Instant;
use wellhead_base::TopicId;
use wellhead_net::{Endpoint, Peer, ServiceReply};
use wellhead_state::image::levels;
use wellhead_wire::Request;
use wellhead_wire::headers::{decode_response, encode_request};
use wellhead_wire::messages::*;

const OTHER: i32 = 70;

struct First {
    _dir: tempfile::TempDir,
    broker: Broker,
    cluster: Arc<Cluster>,
    /// The other broker's advertised address.
    port: Option<TcpListener>,
}

fn until(what: &str, mut is: impl FnMut() -> bool) {
    let patience = Instant::now() + Duration::from_secs(60);
    while !is() {
        assert!(Instant::now() < patience, "{what} does not come");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn peer(node: Option<i32>) -> Arc<Peer> {
    let end = Endpoint::Tcp("127.0.0.1:9".parse().unwrap());
    let peer = Peer::new(1, end.clone(), end, 0);
    if let Some(id) = node {
        peer.node.set(id).unwrap();
    }
    Arc::new(peer)
}

async fn bytes(mut response: ServiceReply) -> Option<Bytes> {
    loop {
        response = match response {
            ServiceReply::Now(frame) => return frame.into_bytes().ok(),
            ServiceReply::Later(next) | ServiceReply::Exclusive(next) => next.await,
            ServiceReply::NoResponse | ServiceReply::Close(_) | ServiceReply::Last(..) => {
                return None;
            }
        };
    }
}

impl First {
    /// A node that has received a join request, which makes it the first node of a cluster.
    fn start() -> First {
        let dir = tempfile::tempdir().unwrap();
        // Nothing happens here by itself, however slow the machine is.
        let properties = [
            ("listeners", "127.0.0.1:0"),
            ("broker.session.timeout.ms", "600000"),
            ("replica.lag.time.max.ms", "600000"),
        ];
        let broker = Broker::start(dir.path(), properties).unwrap();
        Broker::cluster_token(dir.path()).unwrap();
        let node = broker.node().clone();
        // Its quorum needs a moment to elect it.
        until("the first node's answer", || {
            let response =
                node.runtime.block_on(node.join(peer(None), r#"{"ask":"who","node":null}"#.into()));
            assert!(
                response.starts_with(br#"{"told":"you""#)
                    || response.starts_with(br#"{"told":"wait""#),
                "{response:?}"
            );
            response.starts_with(br#"{"told":"you""#)
        });
        until("the first node's registration", || node.metadata.image().active(node.node_id()));
        let cluster = node.cluster().unwrap().clone();
        First { _dir: dir, broker, cluster, port: Some(TcpListener::bind("127.0.0.1:0").unwrap()) }
    }
    /// The response to this node or to a client; None if the connection is closed.
    fn ask<R: Request>(&self, from: Option<i32>, version: i16, request: &R) -> Option<R::Response> {
        let frame = encode_request(request, version, 1, Some("test")).unwrap();
        let node = self.broker.node();
        let response = node.runtime.block_on(async {
            bytes(dispatch(node, &peer(from), BytesMut::from(&frame[..]))).await
        })?;
        Some(decode_response::<R::Response>(&response, version).unwrap().1)
    }
    fn registration(&self) -> BrokerRegistrationRequest {
        use broker_registration_request::{Feature, Listener};
        let port = self.port.as_ref().unwrap().local_addr().unwrap().port();
        BrokerRegistrationRequest {
            broker_id: OTHER,
            cluster_id: self.broker.cluster_id(),
            incarnation_id: TopicId([7; 16]),
            listeners: vec![Listener {
                name: "PLAINTEXT".into(),
                host: "127.0.0.1".into(),
                port,
                security_protocol: 0,
            }],
            features: levels()
                .into_iter()
                .map(|l| Feature {
                    name: l.feature,
                    min_supported_version: l.min,
                    max_supported_version: l.max,
                })
                .collect(),
            log_dirs: vec![TopicId([8; 16])],
            previous_broker_epoch: -1,
            ..BrokerRegistrationRequest::default()
        }
    }
    /// Adds the other broker and returns its epoch.
    fn join(&self) -> i64 {
        let r = self.ask(Some(OTHER), 4, &self.registration()).unwrap();
        assert_eq!(Code(r.error_code), Code::NONE);
        let beat = BrokerHeartbeatRequest {
            broker_id: OTHER,
            broker_epoch: r.broker_epoch,
            ..BrokerHeartbeatRequest::default()
        };
        let early = self
            .ask(
                Some(OTHER),
                1,
                &BrokerHeartbeatRequest {
                    current_metadata_offset: r.broker_epoch - 1,
                    ..beat.clone()
                },
            )
            .unwrap();
        assert_eq!((early.error_code, early.is_caught_up, early.is_fenced), (0, false, true));
        let there = self
            .ask(
                Some(OTHER),
                1,
                &BrokerHeartbeatRequest { current_metadata_offset: r.broker_epoch, ..beat },
            )
            .unwrap();
        assert_eq!((there.error_code, there.is_caught_up, there.is_fenced), (0, true, false));
        assert!(
            self.broker.node().metadata.image().active(OTHER),
            "what was answered is in the image"
        );
        r.broker_epoch
    }
    /// The other broker's process ends, as far as anybody can see.
    fn other_ends(&mut self) {
        drop(self.port.take());
        let node = self.broker.node();
        until("the end of the other broker", || {
            node.runtime.block_on(self.cluster.probe_node(OTHER));
            !node.metadata.image().active(OTHER)
        });
    }
    /// A topic of one partition on this node and the other, led by this one.
    fn topic(&self) -> TopicId {
        use create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
        let placed = CreatableReplicaAssignment {
            partition_index: 0,
            broker_ids: vec![self.cluster.node_id, OTHER],
        };
        let topic = CreatableTopic {
            name: "t".into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![placed],
            configs: Vec::new(),
        };
        let r = self
            .ask(
                None,
                7,
                &CreateTopicsRequest {
                    topics: vec![topic],
                    timeout_ms: 1000,
                    validate_only: false,
                },
            )
            .unwrap();
        assert_eq!(r.topics[0].error_code, 0, "{:?}", r.topics[0].error_message);
        r.topics[0].topic_id
    }
}

#[test]
fn a_broker_registers_lives_and_is_fenced_when_its_port_refuses() {
    let mut first = First::start();
    let registration = first.registration();
    assert!(first.ask(None, 4, &registration).is_none(), "a client");
    let refused = |r: Option<BrokerRegistrationResponse>| Code(r.unwrap().error_code);
    assert_eq!(
        refused(first.ask(Some(OTHER + 1), 4, &registration)),
        Code::CLUSTER_AUTHORIZATION_FAILED,
        "another node"
    );
    let stray =
        BrokerRegistrationRequest { cluster_id: "elsewhere".into(), ..registration.clone() };
    assert_eq!(refused(first.ask(Some(OTHER), 4, &stray)), Code::INCONSISTENT_CLUSTER_ID);
    let epoch = first.join();
    assert_eq!(
        first.ask(Some(OTHER), 4, &registration).unwrap().broker_epoch,
        epoch,
        "its answer was lost"
    );

    let ids = |broker_epoch| {
        first
            .ask(Some(OTHER), 0, &AllocateProducerIdsRequest { broker_id: OTHER, broker_epoch })
            .unwrap()
    };
    let (one, two) = (ids(epoch), ids(epoch));
    assert_eq!(
        (one.error_code, two.producer_id_start - one.producer_id_start),
        (0, i64::from(one.producer_id_len))
    );
    assert_eq!(Code(ids(epoch + 1).error_code), Code::STALE_BROKER_EPOCH);

    let unregister = || {
        Code(first.ask(None, 0, &UnregisterBrokerRequest { broker_id: OTHER }).unwrap().error_code)
    };
    assert_eq!(unregister(), Code::INVALID_REQUEST, "it is running");
    let node = first.broker.node().clone();
    node.runtime.block_on(first.cluster.probe_node(OTHER));
    assert!(node.metadata.image().active(OTHER), "somebody listens there");
    first.other_ends();
    let unregister =
        Code(first.ask(None, 0, &UnregisterBrokerRequest { broker_id: OTHER }).unwrap().error_code);
    assert_eq!((unregister, node.metadata.image().node(OTHER)), (Code::NONE, None));
    first.broker.close().unwrap();
}

#[test]
fn partitions_change_as_their_leader_and_clients_ask() {
    let mut first = First::start();
    let other = first.join();
    let (topic_id, me) = (first.topic(), first.cluster.node_id);
    let node = first.broker.node().clone();
    let state = || node.metadata.image().partition("t", 0).unwrap().clone();
    assert_eq!((state().leader, &*state().isr), (me, &[me, OTHER][..]));

    use alter_partition_request::{BrokerState, PartitionData, TopicData};
    let epoch = first.broker.node().metadata.image().node(me).unwrap().epoch;
    let ask = |version, partition: PartitionData| {
        let request = AlterPartitionRequest {
            broker_id: me,
            broker_epoch: epoch,
            topics: vec![TopicData { topic_id, partitions: vec![partition] }],
        };
        first.ask(Some(me), version, &request).unwrap().topics.remove(0).partitions.remove(0)
    };
    let now = |new_isr: &[i32]| PartitionData {
        leader_epoch: state().leader_epoch,
        partition_epoch: state().partition_epoch,
        new_isr: new_isr.to_vec(),
        ..PartitionData::default()
    };
    let alone = now(&[me]);
    let done = ask(2, alone.clone());
    assert_eq!(
        (done.error_code, done.leader_id, done.isr, done.partition_epoch),
        (0, me, vec![me], state().partition_epoch)
    );
    assert_eq!(Code(ask(2, alone).error_code), Code::INVALID_UPDATE_VERSION, "a late copy");
    let with = |life| {
        let member = |broker_id, broker_epoch| BrokerState { broker_id, broker_epoch };
        PartitionData {
            new_isr_with_epochs: vec![member(me, epoch), member(OTHER, life)],
            ..now(&[])
        }
    };
    assert_eq!(
        Code(ask(3, with(other - 1)).error_code),
        Code::INELIGIBLE_REPLICA,
        "what it held in another life"
    );
    assert_eq!((ask(3, with(other)).error_code, &*state().isr), (0, &[me, OTHER][..]));

    let elect = |partitions: Option<Vec<i32>>| {
        let topic_partitions = partitions.map(|partitions| {
            vec![elect_leaders_request::TopicPartitions { topic: "t".into(), partitions }]
        });
        let r = first
            .ask(
                None,
                2,
                &ElectLeadersRequest { election_type: 0, topic_partitions, timeout_ms: 1000 },
            )
            .unwrap();
        r.replica_election_results
            .into_iter()
            .flat_map(|t| t.partition_result)
            .map(|p| Code(p.error_code))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        elect(Some(vec![0, 1])),
        [Code::ELECTION_NOT_NEEDED, Code::UNKNOWN_TOPIC_OR_PARTITION]
    );
    assert!(elect(None).is_empty(), "all have their leader");

    use alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
    let reassign = |replicas: Option<&[i32]>, allow_replication_factor_change| {
        let partition =
            ReassignablePartition { partition_index: 0, replicas: replicas.map(<[i32]>::to_vec) };
        let topics = vec![ReassignableTopic { name: "t".into(), partitions: vec![partition] }];
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: 1000,
            allow_replication_factor_change,
            topics,
        };
        Code(first.ask(None, 1, &request).unwrap().responses[0].partitions[0].error_code)
    };
    assert_eq!(reassign(None, true), Code::NO_REASSIGNMENT_IN_PROGRESS);
    assert_eq!(reassign(Some(&[me]), false), Code::INVALID_REPLICATION_FACTOR);
    assert_eq!(reassign(Some(&[me, 71]), true), Code::INVALID_REPLICA_ASSIGNMENT);
    // All that stay are in the ISR: the move ends at once.
    assert_eq!(
        (reassign(Some(&[OTHER, me]), true), &*state().replicas),
        (Code::NONE, &[OTHER, me][..])
    );
    assert_eq!((elect(Some(vec![0])), state().leader), (vec![Code::NONE], OTHER));
    let moves = first
        .ask(None, 0, &ListPartitionReassignmentsRequest { timeout_ms: 1000, topics: None })
        .unwrap();
    assert_eq!((moves.error_code, moves.topics.len()), (0, 0));
    first.other_ends();
    assert_eq!((state().leader, &*state().isr), (me, &[me][..]));
    first.broker.close().unwrap();
}
