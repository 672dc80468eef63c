//! Tests of describing and altering configs, and of advertised listeners.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use wellhead_base::Code;
use wellhead_broker::Broker;
use wellhead_wire::Request;
use wellhead_wire::headers::{decode_response, encode_request};
use wellhead_wire::messages::*;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;

fn open(dir: &std::path::Path, properties: &[(&str, &str)]) -> Broker {
    let properties: Vec<(String, String)> =
        properties.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    Broker::open(dir, &properties).expect("opening")
}

struct Client(TcpStream);
impl Client {
    fn new(address: SocketAddr) -> Client {
        let stream = TcpStream::connect(address).expect("connecting");
        stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
        Client(stream)
    }
    /// None when the connection was closed.
    fn call<R: Request>(&mut self, version: i16, request: &R) -> Option<R::Response> {
        let frame = encode_request(request, version, 1, Some("test")).expect("a request");
        let length = u32::try_from(frame.len()).unwrap().to_be_bytes();
        self.0.write_all(&[&length[..], &frame].concat()).ok()?;
        let mut length = [0; 4];
        self.0.read_exact(&mut length).ok()?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut frame).ok()?;
        Some(
            decode_response::<R::Response>(&frame.into(), version)
                .expect("a response that can be read")
                .1,
        )
    }
    fn describe(
        &mut self,
        resource_type: i8,
        name: &str,
        keys: Option<&[&str]>,
    ) -> Vec<(String, Option<String>, bool)> {
        let configuration_keys = keys.map(|k| k.iter().map(|k| (*k).to_owned()).collect());
        let resource = describe_configs_request::DescribeConfigsResource {
            resource_type,
            resource_name: name.into(),
            configuration_keys,
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            include_synonyms: false,
            include_documentation: false,
        };
        let result = self.call(4, &request).expect("an answer").results.remove(0);
        assert_eq!(result.error_code, 0, "{:?}", result.error_message);
        result.configs.into_iter().map(|c| (c.name, c.value, c.read_only)).collect()
    }
    /// The error code and message of one change; no value deletes.
    fn alter(
        &mut self,
        resource_type: i8,
        name: &str,
        config: &str,
        value: Option<&str>,
    ) -> (Code, String) {
        let change = incremental_alter_configs_request::AlterableConfig {
            name: config.into(),
            config_operation: i8::from(value.is_none()),
            value: value.map(str::to_owned),
        };
        let resource = incremental_alter_configs_request::AlterConfigsResource {
            resource_type,
            resource_name: name.into(),
            configs: vec![change],
        };
        let response = self
            .call(
                1,
                &IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false },
            )
            .expect("an answer");
        assert_eq!(response.responses.len(), 1);
        let r = &response.responses[0];
        assert_eq!((r.resource_type, r.resource_name.as_str()), (resource_type, name));
        (Code(r.error_code), r.error_message.clone().unwrap_or_default())
    }
}

const DONE: (Code, String) = (Code(0), String::new());

#[test]
fn a_list_without_keys_asks_for_all() {
    let dir = tempfile::tempdir().unwrap();
    let broker = open(dir.path(), &[("listeners", "127.0.0.1:0"), ("num.io.threads", "9")]);
    let mut c = Client::new(broker.listen_addrs()[0]);
    let all = c.describe(BROKER, "1", None);
    assert!(all.len() > 300);
    assert_eq!(c.describe(BROKER, "1", Some(&[])), all);
    // Properties without effect also keep their configured values.
    assert_eq!(
        c.describe(BROKER, "1", Some(&["num.io.threads"])),
        [("num.io.threads".into(), Some("9".into()), false)]
    );
    let levels = c.describe(BROKER_LOGGER, "1", Some(&[]));
    assert_eq!((levels.len(), levels[0].0.as_str()), (7, "root"));
    assert!(levels.iter().all(|(_, level, _)| level.is_some()));
    // The log is this test's, not the broker's to change.
    let (code, message) = c.alter(BROKER_LOGGER, "1", "wellhead_log", Some("DEBUG"));
    assert!(
        code == Code::INVALID_CONFIG && message.contains("controlled by the program"),
        "{message}"
    );
}

#[test]
fn kafkas_dynamic_configs_are_dynamic() {
    let dir = tempfile::tempdir().unwrap();
    let broker = open(dir.path(), &[("listeners", "127.0.0.1:0")]);
    let address = broker.listen_addrs()[0];
    let mut c = Client::new(address);

    let live = [
        "compression.zstd.level",
        "producer.id.expiration.ms",
        "log.cleaner.threads",
        "num.io.threads",
        "max.connections",
    ];
    for name in live {
        assert_eq!(c.alter(BROKER, "", name, Some("5")), DONE, "{name}");
    }

    assert_eq!(c.alter(BROKER, "1", "max.connections.per.ip", Some("1")), DONE);
    let api = ApiVersionsRequest::default();
    assert!(Client::new(address).call(0, &api).is_none(), "a second connection is one too many");
    assert_eq!(c.alter(BROKER, "1", "max.connections.per.ip", None), DONE);
    assert!(Client::new(address).call(0, &api).is_some());

    // Properties that are fixed at startup, and those without effect.
    for (name, value) in
        [("num.partitions", "3"), ("listeners", "h:1"), ("ssl.keystore.location", "/k")]
    {
        assert_eq!(c.alter(BROKER, "1", name, Some(value)).0, Code::INVALID_REQUEST, "{name}");
    }
    for (name, value) in
        [("log.retention.ms", "-2"), ("log.cleanup.policy", "detele"), ("no.such.thing", "1")]
    {
        assert_eq!(c.alter(BROKER, "1", name, Some(value)).0, Code::INVALID_CONFIG, "{name}");
    }

    broker.close().unwrap();
    drop(broker);
    // The settings persist in the metadata.
    let broker = open(dir.path(), &[("listeners", "127.0.0.1:0")]);
    let mut c = Client::new(broker.listen_addrs()[0]);
    assert_eq!(
        c.describe(BROKER, "1", Some(&["max.connections"])),
        [("max.connections".into(), Some("5".into()), false)]
    );
}

#[test]
fn a_topics_settings_are_checked_and_unknown_ones_can_go() {
    let dir = tempfile::tempdir().unwrap();
    let broker = open(dir.path(), &[("listeners", "127.0.0.1:0")]);
    let mut c = Client::new(broker.listen_addrs()[0]);
    let topic = create_topics_request::CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let created = c
        .call(
            7,
            &CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: false },
        )
        .unwrap();
    assert_eq!(created.topics[0].error_code, 0);
    assert_eq!(c.alter(TOPIC, "t", "no.such.thing", None), DONE);
    for (name, value) in [
        ("cleanup.policy", "detele"),
        ("compression.gzip.level", "10"),
        ("compression.gzip.level", "0"),
        ("leader.replication.throttled.replicas", "some"),
        ("retention.ms", "-2"),
    ] {
        let (code, message) = c.alter(TOPIC, "t", name, Some(value));
        assert!(code == Code::INVALID_CONFIG && message.contains(name), "{name}: {message}");
    }
    // The broker accepts these with a warning.
    for (name, value) in [("retention.ms", "0"), ("remote.storage.enable", "true")] {
        assert_eq!(c.alter(TOPIC, "t", name, Some(value)), DONE, "{name}");
    }
}

#[test]
fn metadata_returns_the_listeners_own_address() {
    let dir = tempfile::tempdir().unwrap();
    let properties = [
        ("listeners", "INTERNAL://127.0.0.1:0,EXTERNAL://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
        ("advertised.listeners", "EXTERNAL://kafka.example:9094,INTERNAL://broker:0"),
        (
            "listener.security.protocol.map",
            "CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT",
        ),
        ("controller.listener.names", "CONTROLLER"),
        ("inter.broker.listener.name", "INTERNAL"),
    ];
    let broker = open(dir.path(), &properties);
    let [internal, external] = *broker.listen_addrs() else {
        panic!("two listeners: {:?}", broker.listen_addrs())
    };
    let advertised_at = |address| {
        let response = Client::new(address).call(12, &MetadataRequest::default()).unwrap();
        (response.brokers[0].host.clone(), response.brokers[0].port)
    };
    assert_eq!(advertised_at(internal), ("broker".into(), i32::from(internal.port())));
    assert_eq!(advertised_at(external), ("kafka.example".into(), 9094));
}
