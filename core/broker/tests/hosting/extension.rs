//! Requests, impersonation and the catalog.

use crate::fixture::*;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use wellhead_auth::Principal;
use wellhead_base::Code;
use wellhead_broker::api::dispatch;
use wellhead_broker::extension::{CATALOG_TOPIC, Host, Identity, Kind, Operation};
use wellhead_client::admin::{AlterOp, ConfigChange, ConfigResource, ResourceType, ScramChange};
use wellhead_client::{Admin, Producer, ProducerRecord, TopicPartitionOffset};
use wellhead_net::http::{HttpEndpoint, HttpRequest};
use wellhead_net::{Address, ConnectOptions, Connection, Endpoint, Peer, ServiceReply};
use wellhead_wire::headers::{decode_response, encode_request, encode_request_header};
use wellhead_wire::messages::metadata_request::MetadataRequestTopic;
use wellhead_wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, MetadataRequest, SaslHandshakeRequest,
};
use wellhead_wire::{ApiKey, EXTENSION_API_KEY, Writer};

const INTERNAL_API_KEY: i16 = 0x5748;

#[test]
fn one_node_guards_the_catalog_and_confines_queries() {
    let cluster = Cluster::start(1);
    check_catalog_protection(&cluster);
    check_impersonation(&cluster);
}

#[test]
fn three_nodes_guard_the_catalog_confine_queries_and_fail_over() {
    let cluster = Cluster::start(3);
    check_catalog_protection(&cluster);
    check_impersonation(&cluster);

    let host = cluster.probe(0).host;
    std::thread::scope(|scope| {
        scope.spawn(|| host.call(2, b"wait", SOON).unwrap());
        cluster.probe(1).gate.wait();
        let overtaking = host.call(2, b"", SOON);
        cluster.probe(1).gate.wait();
        assert_eq!(overtaking.unwrap(), b"1>2");
    });
    assert_eq!(host.call(3, b"fail", SOON).unwrap_err().message(), "as requested");

    let (leader, old_epoch) = catalog_leader(&cluster);
    let index = leader.node_id() as usize - 1;
    let other = cluster.probe((index + 1) % 3);
    assert_eq!(other.host.load_catalog(SOON).unwrap_err().code, Code::NOT_COORDINATOR);
    let change = [("a".to_owned(), Some(b"1".to_vec()))];
    leader.write_catalog(old_epoch, &change, SOON).unwrap();
    let notified = other.notifications.load(SeqCst);
    cluster.nodes[index].close().unwrap();
    eventually(|| {
        other.host.live_nodes().len() == 2 && other.notifications.load(SeqCst) > notified
    });
    let (successor, _) = catalog_leader(&cluster);
    assert_eq!(successor.load_catalog(SOON).unwrap().1["a"], b"1");
    assert_eq!(
        successor.write_catalog(old_epoch, &change, SOON).unwrap_err().code,
        Code::NOT_COORDINATOR
    );
}

fn catalog_leader(cluster: &Cluster) -> (Host, i32) {
    let mut leader = None;
    eventually(|| {
        let mut running = (0..cluster.nodes.len())
            .map(|i| cluster.probe(i))
            .filter(|p| p.stops.load(SeqCst) == 0);
        leader = running.find_map(|p| Some((p.host.clone(), p.host.load_catalog(SOON).ok()?.0)));
        leader.is_some()
    });
    leader.unwrap()
}

/// ksqlDB loses its queries when its command topic is deleted (#7753) or expires (#479).
fn check_catalog_protection(cluster: &Cluster) {
    let (admin, refused) = (&cluster.admin, Err(Code::INVALID_TOPIC_EXCEPTION));
    let probe = cluster.probe(cluster.nodes.len() - 1);
    assert_eq!(create(admin, topic(CATALOG_TOPIC)), refused);
    exchange(&cluster.nodes[0].embedded_address(), metadata_request(CATALOG_TOPIC)).unwrap();
    cluster.settle();
    assert_eq!((probe.host.catalog_exists(), probe.notifications.load(SeqCst)), (false, 0));
    probe.host.create_catalog().unwrap();
    cluster.settle();

    let producer =
        Producer::new(with(&cluster.as_user("root"), &[("client.id", "__admin_client")]));
    assert_eq!(send(&producer.unwrap(), CATALOG_TOPIC, 0, b"{}"), refused);
    assert_eq!(only(admin.delete_topics(&[CATALOG_TOPIC], SOON)), refused);
    assert_eq!(only(admin.create_partitions(&[(CATALOG_TOPIC, 2, vec![])], SOON, false)), refused);
    let truncated = admin.delete_records(&[TopicPartitionOffset::new(CATALOG_TOPIC, 0, -1)], SOON);
    assert_eq!(truncated.unwrap().remove(0).error.map(|e| e.code), refused.err());
    let resource = ConfigResource { kind: ResourceType::Topic, name: CATALOG_TOPIC.into() };
    assert_eq!(only(admin.alter_configs(&[(resource.clone(), vec![])], SOON, false)), refused);
    let set = |name: &str, value: &str| {
        let change =
            ConfigChange { name: name.into(), op: AlterOp::Set, value: Some(value.into()) };
        only(admin.incremental_alter_configs(&[(resource.clone(), vec![change])], SOON, false))
    };
    assert_eq!(set("cleanup.policy", "delete"), refused);
    assert_eq!(set("leader.replication.throttled.replicas", "*"), Ok(()));

    let node = ConfigResource { kind: ResourceType::Broker, name: "1".into() };
    assert!(
        !format!("{:?}", only(admin.describe_configs(&[node], SOON)).unwrap()).contains("hunter2")
    );
    assert_eq!(probe.host.connections()[0].1, "hunter2");
}

fn check_impersonation(cluster: &Cluster) {
    let size = cluster.nodes.len() as i32;
    let (host, denied) =
        (cluster.probe(size as usize - 1).host, Err(Code::TOPIC_AUTHORIZATION_FAILED));
    let ann = Admin::new(cluster.as_user("ann")).unwrap().extension_request(b"", SOON).unwrap();
    let ann: Identity = serde_json::from_slice(&ann).unwrap();
    assert_eq!((ann.principal(), host.is_super_user(&ann)), ("User:ann", false));
    let access = host.client_access(&ann, "own-").unwrap();
    let client = access.properties();
    let address_of = |id| client[0].1.replace(&format!("node-{size}"), &format!("node-{id}"));

    // Its own resources need no ACL, even when a node forwards the request.
    for id in 1..=size {
        use wellhead_wire::messages::{
            CreateTopicsRequest, CreateTopicsResponse, create_topics_request::CreatableTopic,
        };
        let create = |name| {
            let topics = vec![CreatableTopic {
                name,
                num_partitions: 1,
                replication_factor: 1,
                ..Default::default()
            }];
            let request = CreateTopicsRequest { topics, timeout_ms: 30_000, validate_only: false };
            let response =
                exchange(&address_of(id), encode_request(&request, 7, 1, None).unwrap()).unwrap();
            Code(
                decode_response::<CreateTopicsResponse>(&response, 7).unwrap().1.topics[0]
                    .error_code,
            )
        };
        assert_eq!(
            [format!("own-{id}"), "other".into()].map(create),
            [Code::NONE, Code::TOPIC_AUTHORIZATION_FAILED]
        );
        let handshake = SaslHandshakeRequest { mechanism: "WELLHEAD-NODE".into() };
        for escape in [
            frame(EXTENSION_API_KEY, 0, b""),
            impersonate_node(),
            frame(INTERNAL_API_KEY, 1, b"{}"),
            encode_request(&handshake, 1, 1, None).unwrap(),
        ] {
            assert_eq!(exchange(&address_of(id), escape), None);
        }
    }
    cluster.create_topic("own-t");
    let transactional = |id| {
        let producer = Producer::new(with(&client, &[("transactional.id", id)])).unwrap();
        producer.init_transactions(SOON).map(|()| producer).map_err(|e| e.code)
    };
    assert_eq!(transactional("other").err(), Some(Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED));
    let producer = transactional("own-x").unwrap();
    producer.begin_transaction().unwrap();
    (0..size).for_each(|p| send(&producer, "own-t", p, b"v").unwrap());
    producer.commit_transaction(SOON).unwrap();
    assert_eq!(read(&client, "own-t", 0, 1), ["k=v"]);
    let describe = |group| {
        only(Admin::new(client.clone()).unwrap().delete_groups(&[group], SOON)).unwrap_err()
    };
    assert_eq!(
        ["own-h", "other"].map(describe),
        [Code::GROUP_ID_NOT_FOUND, Code::GROUP_AUTHORIZATION_FAILED]
    );

    // The owner's quotas and ACLs apply on every node, and to open connections.
    cluster.create_topic("t");
    cluster.set_acl(true, Operation::Write, "t", "127.0.0.1");
    host.authorize(&ann, Operation::Write, Kind::Topic, "t").unwrap();
    assert!(!host.permits(&ann, Operation::Read, Kind::Topic, "t"));
    cluster.set_byte_rate(Some(100_000.0));
    let producers: Vec<_> = (0..size).map(|_| Producer::new(client.clone()).unwrap()).collect();
    for (partition, producer) in (0..).zip(&producers) {
        eventually(|| {
            send(producer, "t", partition, &vec![0; 120_000]).unwrap();
            !producer.take_throttled().is_empty()
        });
    }
    let mut elsewhere = serde_json::to_value(&ann).unwrap();
    elsewhere["host"] = "127.0.0.2".into();
    let elsewhere =
        host.client_access(&serde_json::from_value(elsewhere).unwrap(), "own-").unwrap();
    assert_eq!(send(&Producer::new(elsewhere.properties()).unwrap(), "t", 0, b"v"), denied);
    cluster.set_acl(false, Operation::Write, "t", "*");
    (0..)
        .zip(&producers)
        .for_each(|(p, producer)| assert_eq!(send(producer, "t", p, b"v"), denied));

    host.check_owner(&ann).unwrap();
    for mechanism in [1, 2] {
        only(cluster.admin.alter_scram(&[("ann".into(), ScramChange::Delete { mechanism })], SOON))
            .unwrap();
    }
    cluster.settle();
    assert!(host.check_owner(&ann).unwrap_err().message().contains("User:ann was deleted"));
    (1..=size)
        .for_each(|id| assert_eq!(exchange(&address_of(id), metadata_request("own-t")), None));
}

#[test]
fn the_catalog_survives_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::open(dir.path(), &[]).unwrap();
    let Probe { host, stops, .. } = probe_of(&dir);
    host.create_catalog().unwrap();
    let (epoch, _) = host.load_catalog(SOON).unwrap();
    assert_eq!(host.catalog_leader(), Some((1, epoch)));
    let put = |key: &str, bytes| (key.to_owned(), Some(vec![1; bytes]));
    host.write_catalog(epoch, &[put("a", 1), put("b", 1)], SOON).unwrap();
    host.write_catalog(epoch, &[("a".into(), None)], SOON).unwrap();
    let oversized = host.write_catalog(epoch, &[put("c", 1), put("d", 9 << 20)], SOON);
    assert_eq!(oversized.unwrap_err().code, Code::MESSAGE_TOO_LARGE);
    std::fs::create_dir(host.directory()).unwrap();
    drop(broker);
    assert_eq!(stops.load(SeqCst), 1);
    let identity = std::fs::read_to_string(dir.path().join("meta.properties")).unwrap();
    assert!(identity.contains("wellhead.format=7"), "release 0.5 would misread the catalog");

    let _broker = Broker::open(dir.path(), &[]).unwrap();
    let Probe { host, notifications, .. } = probe_of(&dir);
    eventually(|| notifications.load(SeqCst) > 0);
    assert_eq!(host.load_catalog(SOON).unwrap().1, [("b".into(), vec![1])].into());
}

#[test]
fn the_api_is_hidden_from_other_clients_and_needs_authentication() {
    let dir = tempfile::tempdir().unwrap();
    let properties = [
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0"),
        ("wellhead.admin.listener", "127.0.0.1:0"),
        ("sasl.jaas.config", "PlainLoginModule required user_root=pw;"),
        ("super.users", "User:root"),
    ];
    let broker = Broker::start(&dir, properties).unwrap();
    let [sasl, plain] = [0, 1].map(|i| broker.listen_addrs()[i].to_string());
    let lists_unknown_key = |name: &str| {
        let request = ApiVersionsRequest {
            client_software_name: name.into(),
            client_software_version: "1".into(),
        };
        let response = exchange(&sasl, encode_request(&request, 3, 1, None).unwrap()).unwrap();
        let (_, response) = decode_response::<ApiVersionsResponse>(&response, 3).unwrap();
        response.api_keys.iter().any(|api| ApiKey::from_i16(api.api_key).is_none())
    };
    assert_eq!(
        ["apache-kafka-java", "librdkafka", "wellhead"].map(lists_unknown_key),
        [false, false, true]
    );
    assert_eq!(exchange(&sasl, frame(EXTENSION_API_KEY, 0, b"")), None);
    assert_eq!(exchange(&plain, frame(INTERNAL_API_KEY, 9, b"")), None);
    assert_eq!(exchange(&plain, impersonate_node()), None);
    assert!(exchange(&broker.embedded_address(), impersonate_node()).is_some());

    let request = |at: &str, body: &[u8]| {
        Admin::new([("bootstrap.servers", at)])
            .unwrap()
            .extension_request(body, SOON)
            .unwrap_err()
            .code
    };
    assert_eq!(request(&plain, b"fail"), Code::INVALID_ARG);
    assert_eq!(request(&plain, &vec![0; 2 << 20]), Code::MESSAGE_TOO_LARGE);
    let admin = broker.admin_addr().unwrap();
    let metrics = HttpEndpoint::parse(&format!("http://root:pw@{admin}/metrics"));
    let page = metrics.unwrap().execute(&HttpRequest { method: "GET", ..Default::default() }, None);
    assert!(
        String::from_utf8(page.unwrap().body)
            .unwrap()
            .contains(r#"wellhead_probes_total{query="a\"b"} 2"#)
    );
    drop(broker);
    let without = wellhead_broker::Broker::open(dir.path(), &[]).unwrap();
    assert_eq!(request(&without.embedded_address(), b""), Code::UNSUPPORTED_FEATURE);
}

#[test]
fn a_delegation_token_or_an_expired_session_cannot_store_queries() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::open(dir.path(), &[]).unwrap();
    let endpoint = Endpoint::Embedded("test".into());
    let peer = Arc::new(Peer::new(1, endpoint.clone(), endpoint, 0));
    let mut principal = Principal::user("ann");
    principal.token_authenticated = true;
    peer.set_principal(principal);
    let request = || dispatch(broker.node(), &peer, frame(EXTENSION_API_KEY, 0, b"").into());
    let ServiceReply::Exclusive(reply) = request() else { panic!("rejected") };
    let ServiceReply::Now(response) = broker.node().runtime.block_on(reply) else {
        panic!("closed")
    };
    let identity = serde_json::from_slice(&response.into_bytes().unwrap()[6..]).unwrap();
    assert!(
        probe_of(&dir)
            .host
            .check_owner(&identity)
            .unwrap_err()
            .message()
            .contains("delegation token")
    );
    peer.set_session_expiry(i64::MIN);
    assert!(matches!(request(), ServiceReply::Close(_)));
}

fn send(producer: &Producer, topic: &str, partition: i32, value: &[u8]) -> Result<(), Code> {
    producer
        .send(&ProducerRecord::to(topic).partition(partition).key(b"k").value(value))
        .map_err(|e| e.code)?;
    producer.poll_reports(1, SOON).remove(0).error.map_or(Ok(()), |e| Err(e.code))
}

/// None if the broker closes the connection.
fn exchange(address: &str, frame: Bytes) -> Option<Bytes> {
    wellhead_net::runtime().unwrap().block_on(async {
        let (address, options) = (Address::parse(address).unwrap(), ConnectOptions::default());
        let connection = Connection::connect(&address, &options).await.unwrap();
        connection.call(vec![frame]).await.ok()
    })
}

fn frame(key: i16, version: i16, body: &[u8]) -> Bytes {
    let mut frame = Writer::with_capacity(64);
    encode_request_header(&mut frame, key, version, 1, None).unwrap();
    frame.raw(body);
    frame.into_bytes()
}

fn impersonate_node() -> Bytes {
    let request =
        serde_json::json!({ "identity": Identity::node(), "resource_prefix": "", "gateway": 0 });
    frame(INTERNAL_API_KEY, 10, request.to_string().as_bytes())
}

/// Allows auto-creation.
fn metadata_request(topic: &str) -> Bytes {
    let topics =
        Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
    encode_request(&request, 9, 1, None).unwrap()
}
