//! A secured cluster in this process, with an extension that reports its callers.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use wellhead_base::{Code, Error, Result};
use wellhead_broker::ExtendedBroker;
use wellhead_broker::extension::{Caller, Extension, Host, Kind, Metric, Operation};
use wellhead_client::admin::{Acl, NewTopic, Quota};
use wellhead_client::{Admin, Consumer, Event, TopicPartitionOffset};

pub const SOON: Duration = Duration::from_secs(60);
pub type Broker = ExtendedBroker<Probe>;
pub type Pairs = Vec<(String, String)>;

static PROBES: Mutex<BTreeMap<PathBuf, Probe>> = Mutex::new(BTreeMap::new());

#[derive(Clone)]
pub struct Probe {
    pub host: Host,
    pub notifications: Arc<AtomicUsize>,
    pub stops: Arc<AtomicUsize>,
    pub gate: Arc<Barrier>,
}

impl Extension for Probe {
    fn start(host: Host) -> Result<Probe> {
        let probe = Probe {
            host,
            notifications: Arc::default(),
            stops: Arc::default(),
            gate: Barrier::new(2).into(),
        };
        PROBES.lock().insert(
            probe.host.directory().parent().unwrap().canonicalize().unwrap(),
            probe.clone(),
        );
        Ok(probe)
    }
    fn handle(&self, caller: &Caller, body: &[u8]) -> Result<Vec<u8>> {
        if body == b"wait" {
            self.gate.wait();
            self.gate.wait();
        }
        match caller {
            _ if body == b"fail" => Err(Error::invalid_arg("as requested")),
            Caller::Client(identity) => Ok(serde_json::to_vec(identity).unwrap()),
            Caller::Node(from) => Ok(format!("{from}>{}", self.host.node_id()).into()),
        }
    }
    fn metadata_changed(&self) {
        self.notifications.fetch_add(1, SeqCst);
    }
    fn stop(&self) {
        self.stops.fetch_add(1, SeqCst);
    }
    fn metrics(&self) -> Vec<Metric> {
        let samples = vec![(vec![("query", "a\"b".to_owned())], 2.0)];
        vec![Metric { name: "probes", help: "Probes", counter: true, samples }]
    }
}

pub struct Cluster {
    pub admin: Admin,
    pub nodes: Vec<Broker>,
    pub ca: String,
    pub dirs: Vec<TempDir>,
}

impl Cluster {
    /// With the users `ann` and `root`, a super user. Their password is `pw`.
    pub fn start(size: usize) -> Cluster {
        let dirs: Vec<_> = (0..size).map(|_| tempfile::tempdir().unwrap()).collect();
        let (mut nodes, mut ca) = (Vec::<Broker>::new(), String::new());
        for (id, dir) in (1..).zip(&dirs) {
            let files = Broker::cluster_certificate(dir.path(), &[]).unwrap();
            ca = files.authority.display().to_string();
            let mut properties = pairs(&[
                ("node.id", &format!("{id}")),
                ("listeners", "SASL_SSL://127.0.0.1:0"),
                ("ssl.keystore.location", files.identity.to_str().unwrap()),
                (
                    "listener.name.sasl_ssl.plain.sasl.jaas.config",
                    "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     user_root=\"pw\";",
                ),
                (
                    "authorizer.class.name",
                    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                ),
                ("super.users", "User:root"),
                ("offsets.topic.num.partitions", "3"),
                ("transaction.state.log.num.partitions", "3"),
                ("wellhead.ingest.listeners", "127.0.0.1:0"),
                ("wellhead.connection.db.password", "hunter2"),
            ]);

            if let Some(first) = nodes.first() {
                properties.extend(pairs(&[
                    ("wellhead.join", &format!("SSL://{}", first.bootstrap_servers())),
                    ("wellhead.cluster.token", &Broker::cluster_token(dirs[0].path()).unwrap()),
                ]));
            }
            nodes.push(Broker::open(dir.path(), &properties).unwrap());
        }

        let admin = Admin::new(credentials(&nodes, &ca, "root")).unwrap();
        let cluster = Cluster { admin, nodes, ca, dirs };
        eventually(|| {
            cluster
                .nodes
                .iter()
                .filter_map(|n| n.node().cluster())
                .all(|c| c.quorum.status().voters.len() == size)
        });
        eventually(|| (0..size).all(|i| cluster.probe(i).host.live_nodes().len() == size));

        cluster.admin.set_password("ann", "pw", SOON).unwrap();
        cluster.settle();
        cluster
    }

    pub fn probe(&self, index: usize) -> Probe {
        probe_of(&self.dirs[index])
    }

    pub fn as_user(&self, user: &str) -> Pairs {
        credentials(&self.nodes, &self.ca, user)
    }

    /// Waits until all nodes have applied the metadata that any has.
    pub fn settle(&self) {
        let offsets = || self.nodes.iter().map(|n| n.node().metadata.applied());
        let newest = offsets().max();
        eventually(|| offsets().min() >= newest);
    }

    /// Node `n + 1` leads partition `n`.
    pub fn create_topic(&self, name: &str) {
        let size = self.nodes.len() as i32;
        let assignment =
            (0..size).map(|p| (0..size).map(|r| (p + r) % size + 1).collect()).collect();
        create(&self.admin, NewTopic { assignment, ..topic(name) }).unwrap();
        self.settle();
    }

    pub fn set_acl(&self, allow: bool, operation: Operation, topic: &str, host: &str) {
        let acl = Acl {
            resource_type: Kind::Topic as i8,
            name: topic.into(),
            pattern: 3,
            principal: "User:ann".into(),
            host: host.into(),
            operation: operation as i8,
            permission: if allow { 3 } else { 2 },
        };
        self.admin.create_acls(&[acl], SOON).unwrap().remove(0).unwrap();
        self.settle();
    }

    pub fn set_byte_rate(&self, value: Option<f64>) {
        let quota = Quota {
            entity: vec![("user".into(), Some("ann".into()))],
            key: "producer_byte_rate".into(),
            value,
        };
        self.admin.alter_quotas(&[quota], SOON).unwrap().remove(0).unwrap();
        self.settle();
    }
}

fn credentials(nodes: &[Broker], ca: &str, user: &str) -> Pairs {
    let servers: Vec<_> = nodes.iter().map(Broker::bootstrap_servers).collect();
    pairs(&[
        ("bootstrap.servers", &servers.join(",")),
        ("security.protocol", "sasl_ssl"),
        ("ssl.ca.location", ca),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.username", user),
        ("sasl.password", "pw"),
    ])
}

pub fn probe_of(dir: &TempDir) -> Probe {
    PROBES.lock()[&dir.path().canonicalize().unwrap()].clone()
}

pub fn pairs(list: &[(&str, &str)]) -> Pairs {
    list.iter().map(|(k, v)| ((*k).into(), (*v).into())).collect()
}

pub fn with(base: &Pairs, more: &[(&str, &str)]) -> Pairs {
    [base.clone(), pairs(more)].concat()
}

pub fn topic(name: &str) -> NewTopic {
    NewTopic { name: name.into(), partitions: 1, replication: -1, ..NewTopic::default() }
}

pub fn create(admin: &Admin, topic: NewTopic) -> Result<(), Code> {
    only(admin.create_topics(&[topic], SOON, false))
}

/// The result of an admin call's only item.
pub fn only<K, T>(results: Result<Vec<(K, Result<T>)>>) -> Result<T, Code> {
    results.unwrap().remove(0).1.map_err(|e| e.code)
}

/// The first `count` records of a partition, as `KEY=VALUE`.
pub fn read(client: &Pairs, topic: &str, partition: i32, count: usize) -> Vec<String> {
    let consumer =
        Consumer::new(with(client, &[("group.id", "own-g"), ("enable.auto.commit", "false")]))
            .unwrap();
    consumer.assign(&[TopicPartitionOffset::new(topic, partition, 0)]).unwrap();
    let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap_or_default().into()).unwrap();
    let mut records = Vec::new();
    eventually(|| {
        for event in consumer.poll(1000, Duration::from_millis(50)).unwrap() {
            if let Event::Records(set) = event {
                records.extend(set.iter().map(|r| format!("{}={}", text(r.key), text(r.value))));
            }
        }
        records.len() >= count
    });
    records
}

#[track_caller]
pub fn eventually(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + SOON;
    while !condition() {
        assert!(Instant::now() < deadline, "the condition never held");
        std::thread::sleep(Duration::from_millis(10));
    }
}
