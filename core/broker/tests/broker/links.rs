//! Tests of inter-broker connections and node authentication over real sockets.

use bytes::Bytes;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::{Duration, Instant};
use wellhead_base::{Code, TopicId};
use wellhead_broker::Broker;
use wellhead_broker::api::{Audience, Route, TABLE};
use wellhead_broker::cluster::handshake::{MECHANISM, NodeCredentials};
use wellhead_broker::cluster::links::{ConnectionPool, Lane, LinkError, NodeAddress};
use wellhead_broker::cluster::secret::{self, Secret, Token};
use wellhead_net::{Address, ConnectOptions, Connection, runtime};
use wellhead_wire::headers::{decode_response, encode_request, encode_request_header};
use wellhead_wire::messages::*;
use wellhead_wire::{ApiKey, Request, Writer};

const SOON: Duration = Duration::from_secs(20);

fn open(dir: &Path, listener: &str) -> Broker {
    Broker::start(dir, [("node.id", "5"), ("listeners", &format!("PLAINTEXT://{listener}"))])
        .expect("opening")
}

/// A broker with a secret, and how another node of its cluster makes itself known.
fn first() -> (tempfile::TempDir, Broker, NodeCredentials) {
    let dir = tempfile::tempdir().expect("a directory");
    let secret = secret::read_or_create(dir.path()).expect("a secret");
    let broker = open(dir.path(), "127.0.0.1:0");
    let me = NodeCredentials {
        secret,
        alternate: None,
        cluster: broker.cluster_id(),
        node: 7,
        directory: TopicId([7; 16]),
    };
    (dir, broker, me)
}

fn tcp(at: SocketAddr) -> Address {
    Address::Tcp { host: at.ip().to_string(), port: at.port() }
}
fn place(at: SocketAddr) -> NodeAddress {
    NodeAddress { node: 5, addresses: vec![tcp(at)] }
}

async fn topics(
    links: &ConnectionPool,
    to: &NodeAddress,
    within: Duration,
) -> Result<usize, LinkError> {
    links
        .request(to, Lane::Control, &MetadataRequest::default(), 12, within)
        .await
        .map(|r| r.topics.len())
}

fn asked(broker: &Broker, api: ApiKey) -> u64 {
    broker
        .node()
        .meters
        .read()
        .into_iter()
        .find(|(name, _)| *name == api.name())
        .map_or(0, |(_, d)| d.count)
}

#[test]
fn requests_share_one_connection_per_lane_and_reconnect() {
    let (dir, broker, me) = first();
    let at = broker.listen_addrs()[0];
    runtime().unwrap().block_on(async {
        let links = ConnectionPool::of(me);
        let to = place(at);
        let request = ListGroupsRequest::default();
        let mut asks = Vec::new();
        for lane in [Lane::Control, Lane::Votes] {
            for _ in 0..50 {
                asks.push(links.request(&to, lane, &request, 4, SOON));
            }
        }
        for response in futures_all(asks).await {
            assert_eq!(response.unwrap().error_code, 0);
        }
        assert_eq!(asked(&broker, ApiKey::SaslHandshake), 2, "one for each lane");

        broker.close().unwrap();
        let began = Instant::now();
        while !matches!(topics(&links, &to, SOON).await, Err(LinkError::Refused(_))) {
            assert!(began.elapsed() < SOON, "a refused connection is reported");
        }
        drop(broker);
        let broker = open(dir.path(), &at.to_string());
        assert_eq!(topics(&links, &to, SOON).await, Ok(0), "the next request reconnects");
        drop(links);
        broker.close().unwrap();
    });
}

/// All at once, as tasks of one runtime.
async fn futures_all<F: Future>(all: Vec<F>) -> Vec<F::Output> {
    let mut waiting: Vec<_> = all.into_iter().map(|f| (Box::pin(f), None)).collect();
    std::future::poll_fn(|context| {
        for (future, done) in &mut waiting {
            if done.is_none()
                && let std::task::Poll::Ready(output) = future.as_mut().poll(context)
            {
                *done = Some(output);
            }
        }
        if waiting.iter().all(|(_, done)| done.is_some()) {
            std::task::Poll::Ready(())
        } else {
            std::task::Poll::Pending
        }
    })
    .await;
    waiting.into_iter().filter_map(|(_, done)| done).collect()
}

#[test]
fn a_timeout_is_lost_and_not_refused() {
    let (_dir, _broker, me) = first();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    runtime().unwrap().block_on(async {
        let links = ConnectionPool::of(me);
        let e = topics(&links, &place(silent.local_addr().unwrap()), Duration::from_millis(50))
            .await
            .unwrap_err();
        assert!(matches!(&e, LinkError::Lost(reason) if reason.contains("50 ms")), "{e:?}");
        // One address refuses and the other is silent, so the node is not proven dead.
        let refusing = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let both = NodeAddress {
            node: 6,
            addresses: vec![tcp(refusing), tcp(silent.local_addr().unwrap())],
        };
        assert!(matches!(topics(&links, &both, SOON).await, Err(LinkError::Lost(_))));
        assert!(matches!(
            topics(&links, &NodeAddress { node: 8, addresses: vec![tcp(refusing)] }, SOON).await,
            Err(LinkError::Refused(_))
        ));
    });
}

#[test]
fn authentication_errors_say_what_to_do() {
    let (_dir, broker, me) = first();
    let at = broker.listen_addrs()[0];
    let without = tempfile::tempdir().unwrap();
    let alone = open(without.path(), "127.0.0.1:0");
    runtime().unwrap().block_on(async {
        let other = NodeCredentials { secret: Secret::new([1; 32]), ..me.clone() };
        let elsewhere = NodeCredentials { cluster: "elsewhere".into(), ..me.clone() };
        for (me, to, want) in [
            (&other, place(at), "wellhead cluster token"),
            (&elsewhere, place(at), "belongs to cluster elsewhere"),
            (&me, NodeAddress { node: 6, ..place(at) }, "advertised.listeners"),
            (&me, place(alone.listen_addrs()[0]), "wellhead cluster token"),
        ] {
            let e = topics(&ConnectionPool::of(me.clone()), &to, SOON).await.unwrap_err();
            assert!(
                matches!(&e, LinkError::Authentication(reason) if reason.contains(want)),
                "{want}: {e:?}"
            );
        }
        assert_eq!(
            topics(&ConnectionPool::of(me), &place(at), SOON).await,
            Ok(0),
            "and the others are served"
        );
    });
}

#[test]
fn a_token_is_enough_to_ask_and_not_to_be_a_node() {
    let (_dir, broker, me) = first();
    let at = broker.listen_addrs()[0];
    runtime().unwrap().block_on(async {
        let token =
            Token::parse(&Token { secret: me.secret, cluster: me.cluster.clone() }.to_string())
                .unwrap();
        let wrong = Token { secret: Secret::new([1; 32]), cluster: me.cluster };
        let join = |token: Token| async move {
            ConnectionPool::for_token(&token).join(&[tcp(at)], Bytes::from_static(b"{}")).await
        };
        assert!(
            matches!(join(wrong).await, Err(LinkError::Authentication(e)) if e.contains("token"))
        );
        let response = join(token).await;
        assert!(!matches!(response, Err(LinkError::Authentication(_))), "{response:?}");
    });
}

/// As a client does it that has no idea of nodes.
async fn as_client(at: SocketAddr) -> Connection {
    Connection::connect(&tcp(at), &ConnectOptions::default()).await.expect("connecting")
}

#[test]
fn inter_broker_apis_require_node_authentication() {
    let (_dir, broker, _) = first();
    let at = broker.listen_addrs()[0];
    runtime().unwrap().block_on(async {
        let before = broker.node().metadata.offset();
        let mut keys: Vec<(i16, i16)> = Vec::new();
        for row in TABLE.iter().filter(|r| r.audience == Audience::Nodes) {
            assert_eq!(row.route, Route::Local);
            keys.extend((row.key.api().min..=row.key.api().max).map(|v| (row.key as i16, v)));
        }
        assert!(keys.iter().any(|(k, _)| *k == ApiKey::Envelope as i16), "{keys:?}");
        // Ours, of every kind and one more.
        keys.extend([0, 1, 2].map(|kind| (0x5748, kind)));
        for (key, version) in keys {
            let client = as_client(at).await;
            let mut w = Writer::new();
            encode_request_header(&mut w, key, version, 1, Some("stranger")).unwrap();
            // Whatever its fields are, the API is not asked.
            w.raw(&[0; 200]);
            let response = client.call(vec![w.into_bytes()]).await;
            assert!(
                response.is_err(),
                "API {key} version {version} serves an unauthenticated client: {response:?}"
            );
        }
        // A replica's fetch is a client's API with a field that only nodes may set.
        let client = as_client(at).await;
        let fetch = FetchRequest { replica_id: 1, ..FetchRequest::default() };
        let response = client.call(vec![encode_request(&fetch, 11, 1, None).unwrap()]).await;
        let refused = response.is_err()
            || decode_response::<FetchResponse>(&response.unwrap(), 11).unwrap().1.error_code
                == Code::CLUSTER_AUTHORIZATION_FAILED.get();
        assert!(refused);
        assert_eq!(broker.node().metadata.offset(), before, "nothing was done");

        let client = as_client(at).await;
        let response = client
            .call(vec![encode_request(&ApiVersionsRequest::default(), 0, 1, None).unwrap()])
            .await
            .unwrap();
        let versions = decode_response::<ApiVersionsResponse>(&response, 0).unwrap().1;
        let supported: Vec<i16> = versions.api_keys.iter().map(|a| a.api_key).collect();
        assert_eq!(
            supported,
            TABLE
                .iter()
                .filter(|r| r.audience == Audience::Clients)
                .map(|r| r.key as i16)
                .collect::<Vec<_>>()
        );
        assert!(!supported.contains(&(ApiKey::Envelope as i16)));
    });
}

#[test]
fn clients_that_want_sasl_are_answered_as_by_a_kafka_without_it() {
    let (_dir, broker, me) = first();
    let at = broker.listen_addrs()[0];
    runtime().unwrap().block_on(async {
        let client = as_client(at).await;
        for (id, mechanism) in ["PLAIN", "SCRAM-SHA-256", "GSSAPI", ""].into_iter().enumerate() {
            let request = encode_request(
                &SaslHandshakeRequest { mechanism: mechanism.into() },
                1,
                id as i32,
                None,
            )
            .unwrap();
            let response = decode_response::<SaslHandshakeResponse>(
                &client.call(vec![request]).await.unwrap(),
                1,
            )
            .unwrap()
            .1;
            assert_eq!(
                (response.error_code, response.mechanisms.len()),
                (Code::ILLEGAL_SASL_STATE.get(), 0),
                "{mechanism}"
            );
        }
        let authenticate = |id, bytes: &'static [u8]| {
            let request = encode_request(
                &SaslAuthenticateRequest { auth_bytes: Bytes::from_static(bytes) },
                2,
                id,
                None,
            )
            .unwrap();
            let response = client.call(vec![request]);
            async {
                decode_response::<SaslAuthenticateResponse>(&response.await.unwrap(), 2).unwrap().1
            }
        };
        assert_eq!(
            authenticate(10, b"\0user\0password").await.error_code,
            Code::ILLEGAL_SASL_STATE.get()
        );

        // One try for each connection, with nonsense too.
        let request =
            encode_request(&SaslHandshakeRequest { mechanism: MECHANISM.into() }, 1, 11, None)
                .unwrap();
        assert_eq!(
            decode_response::<SaslHandshakeResponse>(&client.call(vec![request]).await.unwrap(), 1)
                .unwrap()
                .1
                .error_code,
            0
        );
        assert_eq!(
            authenticate(12, b"\x01nonsense").await.error_code,
            Code::SASL_AUTHENTICATION_FAILED.get()
        );
        tokio::time::timeout(SOON, client.ended()).await.expect("the connection is closed");
        assert_eq!(topics(&ConnectionPool::of(me), &place(at), SOON).await, Ok(0));
    });
}

/// A node of a cluster of three: the first one begins it, the others have its token.
fn member(dir: &Path, id: i32, listener: &str, first: Option<(&str, &str)>) -> Broker {
    let id = id.to_string();
    let mut properties = vec![("node.id", id.as_str()), ("listeners", listener)];
    properties.extend(
        first
            .into_iter()
            .flat_map(|(at, token)| [("wellhead.join", at), ("wellhead.cluster.token", token)]),
    );
    Broker::start(dir, properties).expect("a node")
}

async fn create(client: &Connection, id: i32, name: &str, timeout_ms: i32) -> (i32, Code) {
    let topic = create_topics_request::CreatableTopic {
        name: name.into(),
        num_partitions: 3,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms, validate_only: false };
    let response =
        client.call(vec![encode_request(&request, 7, id, Some("admin")).unwrap()]).await.unwrap();
    let (id, response) = decode_response::<CreateTopicsResponse>(&response, 7).unwrap();
    (id, Code(response.topics[0].error_code))
}

async fn knows(client: &Connection, id: i32, name: &str) -> bool {
    let topic =
        metadata_request::MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    let response = client.call(vec![encode_request(&request, 9, id, None).unwrap()]).await.unwrap();
    decode_response::<MetadataResponse>(&response, 9).unwrap().1.topics[0].error_code == 0
}

#[test]
fn any_node_creates_a_topic_and_knows_it_before_responding() {
    let dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().expect("a directory")).collect();
    let first = member(dirs[0].path(), 1, "127.0.0.1:0", None);
    let (at, token) =
        (first.listen_addrs()[0].to_string(), Broker::cluster_token(dirs[0].path()).unwrap());
    let mut nodes = vec![first];
    nodes.extend(
        (1..3).map(|i| member(dirs[i].path(), i as i32 + 1, "127.0.0.1:0", Some((&at, &token)))),
    );
    runtime().unwrap().block_on(async {
        for (i, node) in nodes.iter().enumerate() {
            let client = as_client(node.listen_addrs()[0]).await;
            // A member that has just joined may not be able to place a topic yet.
            let began = Instant::now();
            for id in 1000.. {
                let name = format!("by-node-{i}-{id}");
                let (answered, code) = create(&client, id, &name, 10_000).await;
                assert_eq!(answered, id, "the client's own correlation id");
                if code.is_ok() {
                    assert!(
                        knows(&client, 7, &name).await,
                        "node {i} says that it made {name}, and does not know it"
                    );
                    break;
                }
                assert!(code.retriable() && began.elapsed() < SOON, "{code}");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        let passed_on = nodes.iter().map(|n| asked(n, ApiKey::Envelope)).sum::<u64>();
        assert!(
            passed_on >= 2,
            "{passed_on} requests were passed on, and one node of three is the controller"
        );
    });
    for node in nodes.drain(..).rev() {
        node.close().expect("a clean end");
    }
}

async fn call<R: Request>(client: &Connection, id: i32, request: &R, version: i16) -> R::Response {
    let response =
        client.call(vec![encode_request(request, version, id, None).unwrap()]).await.unwrap();
    decode_response::<R::Response>(&response, version).unwrap().1
}

/// An Apache Kafka broker's first request, from this epoch and offset.
fn metadata_from(
    replica_id: i32,
    current_leader_epoch: i32,
    fetch_offset: i64,
    last_fetched_epoch: i32,
) -> FetchRequest {
    let partition = fetch_request::FetchPartition {
        current_leader_epoch,
        fetch_offset,
        last_fetched_epoch,
        ..Default::default()
    };
    FetchRequest {
        replica_state: fetch_request::ReplicaState { replica_id, replica_epoch: -1 },
        topics: vec![fetch_request::FetchTopic {
            topic_id: TopicId::METADATA,
            partitions: vec![partition],
            ..Default::default()
        }],
        ..FetchRequest::default()
    }
}

#[test]
fn a_listed_address_is_trusted_only_as_its_kafka_broker() {
    let dir = tempfile::tempdir().expect("a directory");
    secret::read_or_create(dir.path()).expect("a secret");
    let properties = [
        ("node.id", "5"),
        ("listeners", "127.0.0.1:0"),
        ("wellhead.kafka.nodes", "101@127.0.0.1,102@127.0.0.2"),
    ];
    let broker = Broker::start(dir.path(), properties).expect("opening");
    runtime().unwrap().block_on(async {
        let client = as_client(broker.listen_addrs()[0]).await;
        let refused = call(&client, 1, &metadata_from(102, 0, 0, 0), 17).await;
        assert_eq!(Code(refused.error_code), Code::CLUSTER_AUTHORIZATION_FAILED);

        // It discovers the leader, then the log: on a cluster's first node that starts after a
        // snapshot.
        let (mut epoch, began) = (0, Instant::now());
        let found = loop {
            assert!(began.elapsed() < SOON, "the node leads the cluster that it began");
            let response = call(&client, 2, &metadata_from(101, epoch, 0, 0), 17).await;
            if let Some(p) = response.responses.first().map(|t| &t.partitions[0]) {
                epoch = p.current_leader.leader_epoch;
                if p.error_code == 0 {
                    assert_eq!(
                        (p.current_leader.leader_id, response.node_endpoints[0].node_id),
                        (5, 5)
                    );
                    break p.clone();
                }
            }
        };
        let snapshot_id = fetch_snapshot_request::SnapshotId {
            end_offset: found.snapshot_id.end_offset,
            epoch: found.snapshot_id.epoch,
        };
        assert!(snapshot_id.end_offset > 0, "{found:?}");
        let mut bytes = Vec::new();
        loop {
            let partition = fetch_snapshot_request::PartitionSnapshot {
                current_leader_epoch: epoch,
                snapshot_id: snapshot_id.clone(),
                position: bytes.len() as i64,
                ..Default::default()
            };
            let topics = vec![fetch_snapshot_request::TopicSnapshot {
                name: "__cluster_metadata".into(),
                partitions: vec![partition],
            }];
            let response = call(
                &client,
                3,
                &FetchSnapshotRequest {
                    replica_id: 101,
                    max_bytes: 100,
                    topics,
                    ..Default::default()
                },
                1,
            )
            .await;
            let piece = &response.topics[0].partitions[0];
            assert_eq!((piece.error_code, piece.position), (0, bytes.len() as i64));
            bytes.extend_from_slice(&piece.unaligned_records);
            if bytes.len() as i64 == piece.size {
                break;
            }
        }
        let whole = wellhead_record::Batches::new(&bytes)
            .map(|b| b.expect("whole batches").len())
            .sum::<usize>();
        assert_eq!(whole, bytes.len());

        let register = |broker_id: i32, directories: u8| BrokerRegistrationRequest {
            broker_id,
            cluster_id: broker.cluster_id(),
            incarnation_id: TopicId([9; 16]),
            features: vec![broker_registration_request::Feature {
                name: "metadata.version".into(),
                min_supported_version: 7,
                max_supported_version: 30,
            }],
            log_dirs: (1..=directories).map(|i| TopicId([i; 16])).collect(),
            ..BrokerRegistrationRequest::default()
        };
        for (request, code) in [
            (register(102, 1), Code::CLUSTER_AUTHORIZATION_FAILED),
            (register(5, 1), Code::CLUSTER_AUTHORIZATION_FAILED),
            (register(101, 2), Code::INVALID_REGISTRATION),
            (register(101, 1), Code::NONE),
        ] {
            // A leader of the quorum decides a moment after it is known.
            let mut response = Code::NOT_CONTROLLER;
            while response == Code::NOT_CONTROLLER {
                assert!(began.elapsed() < SOON, "the node decides");
                response = Code(call(&client, 4, &request, 3).await.error_code);
            }
            assert_eq!(response, code, "{request:?}");
        }
        // A request reserved for authenticated nodes closes the connection.
        let mut w = Writer::with_capacity(64);
        encode_request_header(&mut w, 0x5748, 0, 5, None).unwrap();
        assert!(client.call(vec![w.into_bytes()]).await.is_err());
    });
    broker.close().expect("a clean end");
}
