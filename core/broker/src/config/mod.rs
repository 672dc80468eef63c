//! A node's validated configuration (Kafka's `KafkaConfig`). The property tables are in
//! `wellhead_base`, and dynamic configs are in the metadata image.

pub(crate) mod memory;
pub(crate) mod remembered;
mod resolve;
pub(crate) mod seeds;
pub(crate) mod warnings;

pub use crate::network::listeners::Listener;
use crate::network::listeners::{self, ListenerProperties, SecurityProtocol};
use crate::partition::throttle::{ReplicationThrottles, ThrottleSide};
use crate::security::audit::{self, AuditLog};
use crate::security::authorizer::Authorizer;
use crate::security::kafka_nodes::{self, KafkaNodes};
use crate::security::{self, ListenerSecurity};
use parking_lot::RwLock;
pub use resolve::*;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::paths::{self, WorkingDir};
use wellhead_base::props::broker::{self, PropertyLookup};
use wellhead_base::props::{Kind, Properties, Property};
use wellhead_base::{Error, Result};
use wellhead_net::{Address, ConnectionQuotas};
use wellhead_state::image::{GroupDefaults, MetadataImage};

/// Static configuration of a node.
pub struct Config {
    properties: Properties,
    /// The properties with an empty value, which the directory forgets.
    cleared: Vec<&'static str>,
    /// The properties and connection keys that come from the directory.
    pub(crate) inherited: std::collections::BTreeMap<String, String>,
    /// The base of the relative paths in `properties`, which are described as they were given.
    working_dir: WorkingDir,
    pub node_id: i32,
    /// The cluster that has accepted this node's empty directory.
    pub joining_cluster_id: Option<String>,
    /// The end offset and epoch of the snapshot for a takeover from Kafka's controllers.
    pub takeover_snapshot: Option<(i64, i32)>,
    /// The seed list.
    pub seeds: Vec<Address>,
    /// The property that `join` comes from.
    pub(crate) seed_property: &'static str,
    /// Listeners that serve only joining nodes.
    pub(crate) controller_listeners: Vec<Listener>,
    /// `inter.broker.listener.name`, if it names one of `listeners`.
    pub(crate) inter_broker_listener: Option<String>,
    /// Apache Kafka brokers that may join.
    pub kafka: KafkaNodes,
    /// Set if this node runs under Apache Kafka's controllers.
    pub kafka_controllers: Vec<Address>,
    pub auto_create_topics: bool,
    pub delete_topics: bool,
    pub fetch_max_bytes: i32,
    pub rack: Option<String>,
    /// `replica.selector.class` sends consumers to a replica in their rack.
    pub rack_aware: bool,
    pub listeners: Vec<Listener>,
    /// In the order of `listeners`.
    pub listener_security: Vec<ListenerSecurity>,
    pub authorizer: Authorizer,
    /// `log.dirs`, or else `log.dir`. Used only if it contains the directory that the broker is
    /// opened with.
    pub log_dirs: Vec<PathBuf>,
    /// `metadata.log.dir`.
    pub metadata_log_dir: Option<PathBuf>,
    /// `wellhead.admin.listener`.
    pub admin: Option<Listener>,
    /// `registry.listeners`.
    pub registry: Vec<Listener>,
    /// `wellhead.ingest.listeners`.
    pub ingest: Vec<Listener>,
    /// `wellhead.postgres.listeners`.
    pub(crate) postgres: Vec<Listener>,
    /// The `wellhead.connection.*` properties. They hold secrets, and are never described.
    pub connections: Vec<(String, String)>,
    /// The current connection limits.
    admission: RwLock<Arc<ConnectionQuotas>>,
    pub throttles: ReplicationThrottles,
}

/// Java policy classes, which are not run.
const POLICIES: [&str; 2] = ["create.topic.policy.class.name", "alter.config.policy.class.name"];

impl Config {
    /// Parses Kafka's broker properties. Unknown or invalid ones are errors. Those without effect
    /// are logged in one line.
    pub fn read<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Config> {
        let pairs: Vec<_> = pairs.into_iter().collect();
        Self::read_pairs(&mut pairs.iter().map(|(name, value)| (name.as_ref(), value.as_ref())))
    }

    /// Not generic, so that it is compiled once.
    fn read_pairs(pairs: &mut dyn Iterator<Item = (&str, &str)>) -> Result<Config> {
        let (mut kept, mut ineffective) = (Vec::new(), std::collections::BTreeSet::new());
        let mut overrides = security::ListenerOverrides::default();
        let (mut connections, mut cleared) = (Vec::new(), Vec::new());

        for (name, value) in pairs {
            let (name, value) = (name.trim(), value.trim());
            let known = broker::look_up(name, value)?;
            // An empty value is how server.properties says "not set", except for this prefix.
            if value.is_empty() && name != "errors.deadletterqueue.topic.name.prefix" {
                cleared.extend(remembered::clearable(name));
                continue;
            }

            match known {
                PropertyLookup::Row(p) if p.has_effect || POLICIES.contains(&p.name) => {}
                PropertyLookup::Row(p) => drop(ineffective.insert(p.name.to_owned())),
                PropertyLookup::Listener => {
                    overrides.add(name, value);
                    continue;
                }
                PropertyLookup::Connection => {
                    let is_path = name.ends_with(".ssl.ca.location");
                    let value = if is_path { paths::resolve_str(value) } else { value.to_owned() };
                    connections.push((name.to_owned(), value));
                    continue;
                }
                PropertyLookup::Foreign => {
                    ineffective.insert(name.to_owned());
                    continue;
                }
            }
            kept.push((name.to_owned(), value.to_owned()));
        }

        let properties = Properties::read(&[broker::TABLE, broker::UNUSED], kept)?;
        cleared.retain(|name| !properties.is_set(name));
        let config = Config { cleared, connections, ..Self::of(properties, &overrides)? };

        let unused = |name: &&str| config.given(name).is_some() && *name != config.seed_property;
        ineffective.extend(seeds::KAFKA_QUORUM.into_iter().filter(unused).map(str::to_owned));
        config.warn_ineffective(&ineffective.into_iter().collect::<Vec<_>>());
        Ok(config)
    }

    fn of(properties: Properties, overrides: &security::ListenerOverrides) -> Result<Config> {
        let read = PropertyReader(&properties);
        let texts = ListenerProperties {
            listeners: read.text("listeners"),
            advertised: read.text("advertised.listeners"),
            protocols: read.text("listener.security.protocol.map"),
            controllers: read.text("controller.listener.names"),
            inter_broker: read.text("inter.broker.listener.name"),
        };
        if read.text("process.roles") == "controller" {
            tracing::warn!(
                "process.roles=controller has no effect: every node is both broker and controller"
            );
        }
        if !read.text("config.providers").is_empty() {
            return Err(Error::invalid_arg(
                "config.providers works only in a properties file (wellhead serve --config \
                 FILE); pass the values directly",
            ));
        }

        let given = |name: &str| Some(read.text(name)).filter(|t| !t.is_empty());
        let admission = admission(|name| read.text(name))?;
        if refuses_all(&admission) {
            tracing::warn!("{REFUSES_ALL}");
        }

        let listeners = listeners::read(&texts)?;
        let listener_security: Vec<ListenerSecurity> = listeners
            .iter()
            .map(|l| security::read(l, overrides, &|name| read.text(name)))
            .collect::<Result<_>>()?;

        let has_certificate = listener_security.iter().any(|d| d.tls().is_some());
        let by_http = |name, usual| http_listeners(&read, name, usual, has_certificate);
        // The registry, ingest and SQL are as protected as the Kafka listeners.
        let secured = SecurityProtocol {
            tls: listeners.iter().any(|l| l.protocol.tls),
            sasl: listeners.iter().any(|l| l.protocol.sasl),
        };
        let registry = by_http("registry.listeners", secured)?;
        let ingest = by_http("wellhead.ingest.listeners", secured)?;
        if !ingest.is_empty() && !cfg!(feature = "ingest") {
            return Err(Error::invalid_arg(
                "wellhead.ingest.listeners needs a build with the Cargo feature `ingest`",
            ));
        }
        let postgres = by_http("wellhead.postgres.listeners", secured)?;
        // Health checks often know neither the CA nor TLS.
        let mut admin =
            by_http("wellhead.admin.listener", SecurityProtocol { tls: false, ..secured })?;
        if admin.len() > 1 {
            return Err(Error::invalid_arg("wellhead.admin.listener takes one address"));
        }

        let authorizer = Authorizer::read(
            given("authorizer.class.name").is_some()
                || listener_security.iter().any(ListenerSecurity::authenticates),
            &read.text("super.users"),
            read.bool("allow.everyone.if.no.acl.found"),
            AuditLog::new(paths::resolve_str(&read.text(audit::PROPERTY))),
        )?;
        let inter_broker_name = Some(texts.inter_broker.trim().to_ascii_uppercase());
        let inter_broker = listeners.iter().find(|l| l.name == inter_broker_name);
        let seeds = seeds::Seeds::read(&read, &texts, &listeners, inter_broker)?;

        Ok(Config {
            node_id: read.int("node.id") as i32,
            joining_cluster_id: None,
            takeover_snapshot: None,
            seeds: seeds.addresses,
            seed_property: seeds.property,
            controller_listeners: seeds.controller_listeners,
            inter_broker_listener: inter_broker.and_then(|l| l.name.clone()),
            kafka_controllers: Address::parse_list(&read.text(kafka_nodes::CONTROLLERS))?,
            kafka: KafkaNodes::read(&read.text(kafka_nodes::PROPERTY), read.int("node.id") as i32)?,
            auto_create_topics: read.bool("auto.create.topics.enable"),
            delete_topics: read.bool("delete.topic.enable"),
            fetch_max_bytes: read.int("fetch.max.bytes") as i32,
            rack: given("broker.rack"),
            rack_aware: read.text("replica.selector.class").ends_with(".RackAwareReplicaSelector"),
            listeners,
            listener_security,
            authorizer,
            log_dirs: given("log.dirs")
                .or_else(|| given("log.dir"))
                .map_or_else(Vec::new, |dirs| dirs.split(',').map(PathBuf::from).collect()),
            metadata_log_dir: given("metadata.log.dir").map(PathBuf::from),
            admin: admin.pop(),
            registry,
            ingest,
            postgres,
            connections: Vec::new(),
            admission: RwLock::new(Arc::new(admission)),
            throttles: ReplicationThrottles::default(),
            properties,
            cleared: Vec::new(),
            inherited: std::collections::BTreeMap::new(),
            working_dir: WorkingDir::current(),
        })
    }

    /// Makes the log directories absolute, and likewise returns `dir`, which the broker opens.
    pub(crate) fn resolve_dirs(&mut self, dir: &Path) -> PathBuf {
        // Compared as given: a match of two spellings would move an existing node's metadata log.
        if !self.log_dirs.iter().any(|d| d == dir) {
            self.log_dirs.clear();
        }
        for path in self.log_dirs.iter_mut().chain(&mut self.metadata_log_dir) {
            *path = self.working_dir.resolve(&path);
        }
        self.working_dir.resolve(dir)
    }

    /// The given properties, for a process with another working directory that opens `dir` as
    /// `canonical`. Call it after [`Self::resolve_dirs`].
    pub(crate) fn portable_properties(
        &self,
        dir: &Path,
        canonical: &str,
    ) -> std::collections::BTreeMap<String, String> {
        let text = |path: &PathBuf| {
            if path == dir { canonical.to_owned() } else { path.to_string_lossy().into_owned() }
        };
        let mut all = std::collections::BTreeMap::new();
        all.extend(self.connections.iter().cloned());
        for (name, value) in self.properties.iter() {
            let value = match name {
                "log.dir" | "log.dirs" => {
                    self.log_dirs.iter().map(text).collect::<Vec<_>>().join(",")
                }
                "metadata.log.dir" | "wellhead.cluster.token.file" | audit::PROPERTY => {
                    text(&self.working_dir.resolve(value))
                }
                _ => value.to_owned(),
            };
            all.insert(name.to_owned(), value);
        }
        all.extend(self.cleared.iter().map(|&name| (name.to_owned(), String::new())));
        all.retain(|name, _| !self.inherited.contains_key(name));
        all
    }

    fn warn_ineffective(&self, names: &[String]) {
        for policy in POLICIES {
            if let Some(class) = self.given(policy) {
                tracing::warn!(
                    "{policy}: the Java class {class} cannot be run, so the policy is not enforced"
                );
            }
        }
        if !names.is_empty() {
            let what = if names.len() == 1 { "property has" } else { "properties have" };
            tracing::warn!("{} {what} no effect here: {}", names.len(), names.join(", "));
        }
    }

    /// The current connection limits.
    pub fn admission(&self) -> Arc<ConnectionQuotas> {
        self.admission.read().clone()
    }
    /// Applies the dynamic configs in `image`.
    pub fn apply_dynamic(&self, image: &MetadataImage) {
        match admission(|name| dynamic_text(self, image, name)) {
            // No admin client could connect to undo this setting.
            Ok(new) if refuses_all(&new) && !refuses_all(&self.admission()) => {
                tracing::warn!("the connection limits are unchanged: {REFUSES_ALL}");
            }
            Ok(new) => *self.admission.write() = Arc::new(new),
            Err(e) => tracing::warn!("the connection limits are unchanged: {e}"),
        }
        self.renew_certificates(image);
        for side in [ThrottleSide::Leader, ThrottleSide::Follower] {
            self.throttles.set(side, dynamic_int(self, image, side.rate()));
        }
    }
    /// Reloads certificates whose files or dynamic configs have changed.
    pub(crate) fn renew_certificates(&self, image: &MetadataImage) {
        security::reload_certificates(
            &self.listener_security,
            &self.listeners,
            image.broker_configs(Some(self.node_id)),
        );
    }

    pub(crate) fn group_defaults(&self) -> GroupDefaults {
        GroupDefaults::new(self.properties.iter())
    }

    /// An integer property, or -1 if it is unset. `name` must be in the table.
    pub fn int(&self, name: &str) -> i64 {
        PropertyReader(&self.properties).int(name)
    }
    /// The value of a number of milliseconds as a duration.
    pub fn millis(&self, name: &str) -> std::time::Duration {
        std::time::Duration::from_millis(self.int(name).max(0) as u64)
    }
    pub fn bool(&self, name: &str) -> bool {
        PropertyReader(&self.properties).bool(name)
    }
    /// The value set, or the default.
    pub fn text(&self, name: &str) -> String {
        PropertyReader(&self.properties).text(name)
    }
    /// The value that was set, if one was.
    pub fn given(&self, name: &str) -> Option<&str> {
        self.properties.get(name)
    }
    /// The absolute form of a path that was set.
    pub(crate) fn path(&self, name: &str) -> Option<PathBuf> {
        self.given(name).map(|path| self.working_dir.resolve(path))
    }
}

/// Typed reading of checked properties.
struct PropertyReader<'a>(&'a Properties);
impl PropertyReader<'_> {
    fn text(&self, name: &str) -> String {
        let row = broker::find(name).expect("callers name rows of the table");
        self.0.text(row)
    }
    fn int(&self, name: &str) -> i64 {
        self.text(name).parse().unwrap_or(-1)
    }
    fn bool(&self, name: &str) -> bool {
        self.text(name) == "true"
    }
}

const REFUSES_ALL: &str = "max.connections.per.ip=0 refuses every TCP connection unless \
                           max.connections.per.ip.overrides lists addresses";

fn refuses_all(admission: &ConnectionQuotas) -> bool {
    admission.per_ip_max == 0 && admission.per_ip_overrides.is_empty()
}

/// Parses the connection limits.
fn admission(text: impl Fn(&str) -> String) -> Result<ConnectionQuotas> {
    let number = |name: &str| text(name).parse::<usize>().unwrap_or(usize::MAX);
    let (per_ip_max, per_ip_overrides) = (
        number("max.connections.per.ip"),
        connections_per_ip(&text("max.connections.per.ip.overrides"))?,
    );
    let per_second = u32::try_from(number("max.connection.creation.rate")).unwrap_or(u32::MAX);
    Ok(ConnectionQuotas {
        connections_max: number("max.connections"),
        per_ip_max,
        per_ip_overrides,
        per_second,
    })
}

/// Parses a comma-separated list of `HOST:NUMBER`. IPv6 brackets are optional, and a host name
/// covers all its addresses.
fn connections_per_ip(text: &str) -> Result<Vec<(IpAddr, usize)>> {
    let mut out = Vec::new();
    for entry in text.split(',').filter(|e| !e.is_empty()) {
        let bad = |reason: &str| {
            Error::invalid_arg(format!(
                "Invalid value \"{entry}\" for configuration property \
                 \"max.connections.per.ip.overrides\": {reason}"
            ))
        };
        let (host, number) =
            entry.rsplit_once(':').ok_or_else(|| bad("expected ADDRESS:NUMBER"))?;
        let number = number
            .trim()
            .parse::<u32>()
            .map_err(|_| bad("expected a number of connections after the last colon"))?
            as usize;
        let host = host.trim();
        let host = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
        let addresses = (host, 0)
            .to_socket_addrs()
            .map_err(|e| bad(&format!("the host \"{host}\" is not known ({e})")))?;
        out.extend(addresses.map(|a| (a.ip().to_canonical(), number)));
    }
    Ok(out)
}

/// Kafka's number of a property's type (`DescribeConfigsResponse.ConfigType`).
pub fn type_id(p: &Property) -> i8 {
    match p.kind {
        Kind::Bool => 1,
        Kind::Str | Kind::OneOf(_) | Kind::Host => 2,
        Kind::Int(lo, hi) | Kind::IntOr(_, lo, hi)
            if lo >= i64::from(i32::MIN) && hi <= i64::from(i32::MAX) =>
        {
            3
        }
        Kind::Int(..) | Kind::IntOr(..) => 5,
        Kind::Float(..) => 6,
        Kind::List | Kind::ListOf(_) | Kind::Replicas => 7,
        Kind::Secret => 9,
    }
}

/// Parses the HTTP listeners in the property `name`. Those without a scheme use `usual`.
fn http_listeners(
    read: &PropertyReader<'_>,
    name: &'static str,
    usual: SecurityProtocol,
    has_certificate: bool,
) -> Result<Vec<Listener>> {
    let text = read.text(name);
    let all: Vec<Listener> = text
        .split(',')
        .map(str::trim)
        .filter(|l| !l.is_empty())
        .map(|l| Listener::of_http(name, l, usual))
        .collect::<Result<_>>()?;
    if !has_certificate && all.iter().any(|l| l.protocol.tls) {
        let reason = format!(
            "{name}={text}: https uses the certificate of a TLS listener, and there \
             is none (wellhead serve --tls)"
        );
        return Err(Error::invalid_arg(reason));
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::props::{self, topic};
    use wellhead_log::LogConfig;
    use wellhead_state::image::{AlterConfig, AlterOp, AlterResource, ImageSettings, Resource};

    fn image() -> MetadataImage {
        MetadataImage::new(ImageSettings {
            cluster_id: "c".into(),
            node_id: 1,
            default_partitions: 1,
            default_replication_factor: Some(1),
            is_min_isr_configured: true,
            groups: GroupDefaults::default(),
        })
    }

    #[test]
    fn defaults_are_the_logs_own() {
        let config = Config::read::<&str, &str>([]).unwrap();
        let read = log_config(&config, &image(), None);
        assert_eq!(read, LogConfig::default());
    }

    #[test]
    fn a_brokers_hours_become_a_topics_milliseconds_and_finer_units_go_first() {
        let read = |pairs: &[(&str, &str)]| {
            log_config(&Config::read(pairs.iter().copied()).unwrap(), &image(), None).retention_ms
        };
        assert_eq!(read(&[("log.retention.hours", "2")]), 7_200_000);
        assert_eq!(read(&[("log.retention.hours", "2"), ("log.retention.minutes", "3")]), 180_000);
        assert_eq!(read(&[("log.retention.hours", "2"), ("log.retention.ms", "-1")]), -1);
        assert_eq!(read(&[("log.retention.hours", "-1")]), -1);
    }

    /// A topic config's source uses the broker property's name and unit; its effective value uses
    /// the topic's.
    #[test]
    fn synonyms_of_a_topics_config_are_the_brokers_properties() {
        let given = |pairs: &[(&str, &str)], name: &str| {
            let row = props::find(topic::TABLE, name).unwrap();
            let all =
                topic_synonyms(&Config::read(pairs.iter().copied()).unwrap(), &image(), None, row);
            all.into_iter().map(|s| (s.name, s.text, s.source, s.value)).collect::<Vec<_>>()
        };
        let row = |name, text: &str, source, value: &str| {
            (name, text.to_owned(), source, value.to_owned())
        };
        let hours = row("log.retention.hours", "168", Source::Default, "604800000");
        assert_eq!(given(&[], "retention.ms"), std::slice::from_ref(&hours));
        assert_eq!(
            given(&[("log.retention.minutes", "3"), ("log.retention.ms", "5")], "retention.ms"),
            [
                row("log.retention.ms", "5", Source::StaticBroker, "5"),
                row("log.retention.minutes", "3", Source::StaticBroker, "180000"),
                hours
            ]
        );
        assert_eq!(
            given(&[], "max.message.bytes"),
            [row("message.max.bytes", "1048588", Source::Default, "1048588")]
        );
        assert_eq!(
            given(&[], "leader.replication.throttled.replicas"),
            [row("leader.replication.throttled.replicas", "", Source::Default, "")]
        );
    }

    #[test]
    fn addresses_may_have_their_own_bound_of_connections() {
        let read = |text: &str| {
            Config::read([("max.connections.per.ip.overrides", text)])
                .map(|c| c.admission().per_ip_overrides.clone())
        };
        let ip = |s: &str| s.parse::<IpAddr>().unwrap();
        assert_eq!(
            read("127.0.0.1:7, [::1]:2,fe80::1:3").unwrap(),
            [(ip("127.0.0.1"), 7), (ip("::1"), 2), (ip("fe80::1"), 3)]
        );
        assert!(read("localhost:5").unwrap().iter().all(|(a, n)| a.is_loopback() && *n == 5));
        for bad in ["127.0.0.1", "127.0.0.1:many", "127.0.0.1:-1", "no.such.host.invalid:1"] {
            let e = read(bad).unwrap_err();
            assert!(
                e.message().contains("max.connections.per.ip.overrides")
                    && e.message().contains(bad),
                "{e}"
            );
        }
    }

    /// sarama's functional tests change this one while the broker runs.
    #[test]
    fn a_period_follows_dynamic_config_changes() {
        let config = Config::read([("log.cleaner.backoff.ms", "7")]).unwrap();
        let mut image = image();
        let mut set = |broker: &str, value: Option<&str>| {
            let configs = vec![AlterConfig {
                name: "log.cleaner.backoff.ms".into(),
                op: if value.is_some() { AlterOp::Set } else { AlterOp::Delete },
                value: value.map(str::to_owned),
            }];
            let decision = image.incremental_alter_configs(
                &[AlterResource { resource: Resource::Broker(broker.into()), configs }],
                false,
            );
            assert!(decision.response[0].result.is_ok(), "{:?}", decision.response);
            decision.records.iter().for_each(|r| image.replay(r).unwrap());
            dynamic_millis(&config, &image, "log.cleaner.backoff.ms").as_millis()
        };
        assert_eq!(set("", Some("8")), 8);
        assert_eq!(set("1", Some("9")), 9);
        assert_eq!(set("1", None), 8);
        assert_eq!(set("", None), 7);
    }

    #[test]
    fn config_errors_are_reported_and_kafka_properties_accepted() {
        let error = |k: &str, v: &str| {
            Config::read([(k, v)]).err().map_or_default(|e| e.message().to_owned())
        };
        assert!(error("num.partition", "3").contains("num.partitions"));
        assert!(error("num.partitions", "many").contains("num.partitions"));
        assert!(error("listeners", "SSL://:9093").contains("wellhead serve --tls"));
        assert!(error("listeners", "nonsense").contains("HOST:PORT"));
        assert!(error("ssl.engine.factory.class", "x.Y").contains("not supported"));
        assert!(error("super.users", "ann").contains("User:NAME"));
        assert_eq!(error("zookeeper.connect", "localhost:2181"), "");
        assert_eq!(error("num.network.threads", "3"), "");
        let c = Config::read([
            ("listeners", "PLAINTEXT://127.0.0.1:0"),
            ("advertised.listeners", "PLAINTEXT://[::1]:19092"),
            ("broker.id", "7"),
        ])
        .unwrap();
        let response: Vec<_> = c.listeners.iter().map(|l| l.endpoint(l.addresses[0])).collect();
        assert_eq!((c.node_id, response), (7, vec![("::1".into(), 19092)]));
    }
}
