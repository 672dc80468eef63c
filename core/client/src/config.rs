//! Typed client configuration, and validation of conflicting properties.

mod groups;
mod paths;

pub(crate) use groups::ShareConfig;
pub use paths::resolve_paths;

use crate::assignor::Assignor;
use crate::partitioner::Partitioner;
use crate::security::{self, PropertySource, SaslAuthenticator};
use crate::stats::ClientInstance;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::lock::Mutex;
use wellhead_base::process::PerProcess;
use wellhead_base::props::{Properties, client::TABLE, find};
use wellhead_base::{Code, Error, Result};
use wellhead_net::connection::Family;
use wellhead_net::{Address, ConnectOptions};
use wellhead_record::Codec;

/// The connection settings of all client types.
#[derive(Clone, Debug)]
pub(crate) struct ClusterConfig {
    pub client_id: String,
    /// Distinguishes this client from others in the process, even with equal properties.
    pub identity: ClientInstance,
    /// Whether a producer's or admin's metadata request may create a topic. True unless configured.
    pub auto_create_topics: bool,
    pub rack: String,
    pub bootstrap: Vec<Address>,
    pub connect: ConnectOptions,
    pub sasl: Option<Arc<SaslAuthenticator>>,
    pub request_timeout: Duration,
    pub reconnect_backoff: Backoff,
    pub retry_backoff: Backoff,
    pub metadata_refresh: Option<Duration>,
    pub metadata_fast: Duration,
}

/// Exponential backoff.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    pub first_ms: u64,
    pub max_ms: u64,
}
impl Backoff {
    /// The delay after `failures` consecutive failures (from 1), in milliseconds.
    pub fn after(&self, failures: u32) -> u64 {
        let max = self.max_ms.max(self.first_ms);
        self.first_ms.saturating_mul(1 << failures.saturating_sub(1).min(20)).min(max)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ProducerConfig {
    pub acks: i16,
    pub idempotent: bool,
    pub gapless: bool,
    pub in_flight_max: usize,
    pub retries: u32,
    pub request_timeout_ms: i32,
    /// 0: never.
    pub message_timeout_ms: i64,
    pub linger_us: i64,
    pub batch_bytes: usize,
    pub batch_records: usize,
    pub message_bytes_max: usize,
    pub codec: Codec,
    pub level: i32,
    pub queue_records_max: usize,
    pub queue_bytes_max: usize,
    pub partitioner: Partitioner,
    pub sticky_ms: i64,
    pub only_errors: bool,
    pub propagation_max_ms: i64,
    pub transaction: Option<TransactionConfig>,
}

#[derive(Clone, Debug)]
pub(crate) struct TransactionConfig {
    pub id: Arc<str>,
    pub timeout_ms: i32,
    /// The highest transaction protocol to use.
    pub version_max: i16,
    /// A record that `send` rejects fails the transaction.
    pub is_strict: bool,
    /// How long a missing topic is retried. It fails the transaction well before that times out.
    pub propagation_max_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetReset {
    Earliest,
    Latest,
    Error,
}

#[derive(Clone, Debug)]
pub(crate) struct ConsumerConfig {
    pub group_id: Option<String>,
    pub instance_id: Option<String>,
    /// Set with `group.protocol=consumer`.
    pub consumer_protocol: Option<groups::ConsumerProtocolConfig>,
    pub assignors: Vec<Assignor>,
    pub session_timeout_ms: i64,
    pub heartbeat_ms: i64,
    pub max_poll_interval_ms: i64,
    pub auto_commit: bool,
    pub auto_commit_ms: i64,
    pub auto_store: bool,
    pub reset: OffsetReset,
    pub queued_records_min: usize,
    pub queued_bytes_max: usize,
    pub fetch_wait_ms: i32,
    pub partition_bytes: i32,
    pub fetch_bytes: i32,
    pub fetch_min_bytes: i32,
    pub fetch_error_backoff_ms: i64,
    /// How long to fetch from a preferred replica before returning to the leader.
    pub preferred_replica_ttl_ms: i64,
    pub read_committed: bool,
    pub eof: bool,
    pub check_crcs: bool,
    pub auto_create: bool,
    /// offset.store.method, where it is not "broker".
    pub offset_store_method: Option<String>,
    /// Topics that a subscription leaves out.
    pub blacklist: Vec<regex_lite::Regex>,
}

/// Validates properties for all client types, without connecting.
pub fn check_properties<K: AsRef<str>, V: AsRef<str>>(
    pairs: impl IntoIterator<Item = (K, V)>,
) -> Result<()> {
    let c = Config::read(pairs)?;
    c.cluster()?;
    c.producer()?;
    c.consumer()?;
    Ok(())
}

static LOGGED_WARNINGS: PerProcess<Mutex<Vec<String>>> = PerProcess::new();

/// For a binding whose next client has its own logger, which has seen no warning yet.
#[doc(hidden)]
pub fn reset_property_warnings() {
    LOGGED_WARNINGS.get_or_init(Mutex::default).lock().clear();
}

/// Logs a warning about properties once per process: one configuration often makes many clients.
pub(crate) fn warn_once(message: String) {
    const REMEMBERED_MAX: usize = 64;
    let mut logged = LOGGED_WARNINGS.get_or_init(Mutex::default).lock();
    if !logged.contains(&message) {
        logged.insert(0, message.clone());
        logged.truncate(REMEMBERED_MAX);
        drop(logged);
        tracing::warn!("{message}");
    }
}

/// Checked properties, and the typed views of them.
#[derive(Clone)]
pub(crate) struct Config {
    props: Properties,
    /// Another client's authenticator, whose credentials and tokens this client shares.
    pub shared_sasl: Option<Arc<SaslAuthenticator>>,
}

impl Config {
    pub fn read<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Config> {
        let props = Properties::read(&[TABLE], resolve_paths(pairs))?;
        let c = Config { props, shared_sasl: None };
        if !c.text("plugin.library.paths").is_empty() {
            return Err(Error::new(
                Code::UNSUPPORTED_FEATURE,
                "plugin.library.paths: plugins are not supported",
            ));
        }
        Ok(c)
    }

    /// What was set, for a second client with the same configuration.
    pub fn pairs(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.props.iter()
    }

    pub fn source(&self) -> impl PropertySource + '_ {
        struct Of<'a>(&'a Config);
        impl PropertySource for Of<'_> {
            fn text(&self, name: &str) -> String {
                self.0.text(name)
            }
        }
        Of(self)
    }
    fn text(&self, name: &str) -> String {
        let p = find(TABLE, name).expect("the name is in the table");
        self.props.text(p)
    }
    fn int(&self, name: &str) -> i64 {
        self.text(name).parse().expect("the table checked that it is a whole number")
    }
    fn flag(&self, name: &str) -> bool {
        self.text(name) == "true"
    }
    fn ms(&self, name: &str) -> Duration {
        Duration::from_millis(self.int(name) as u64)
    }
    fn is_set(&self, name: &str) -> bool {
        self.props.is_set(name)
    }

    /// Rejects two conflicting values if both are explicit. A default yields to the other value.
    fn contradiction(&self, one: &str, relation: &str, other: &str) -> Result<()> {
        if !self.is_set(one) || !self.is_set(other) {
            return Ok(());
        }
        let [one, other] = [one, other].map(|name| format!("{name}={}", self.text(name)));
        Err(Error::invalid_arg(format!("{one} must be {relation} {other}: change or remove one")))
    }

    pub fn cluster(&self) -> Result<ClusterConfig> {
        if self.int("reconnect.backoff.ms") > self.int("reconnect.backoff.max.ms") {
            self.contradiction("reconnect.backoff.ms", "at most", "reconnect.backoff.max.ms")?;
        }

        let protocol = self.text("security.protocol");
        let tls = protocol.ends_with("ssl");
        let plain = |a: Address| match a {
            Address::Tls { host, port } if tls => Ok(Address::Tcp { host, port }),
            Address::Tls { .. } => Err(Error::invalid_arg(format!(
                "bootstrap.servers has {a}, but security.protocol is {protocol}"
            ))),
            a => Ok(a),
        };
        let bootstrap = Address::parse_list(&self.text("bootstrap.servers"))?
            .into_iter()
            .map(plain)
            .collect::<Result<Vec<_>>>()?;

        let response_bytes_max =
            self.int("receive.message.max.bytes").max(self.int("fetch.max.bytes") + 512) as usize;
        let refresh = self.int("topic.metadata.refresh.interval.ms");
        Ok(ClusterConfig {
            client_id: self.text("client.id"),
            identity: ClientInstance::new(),
            auto_create_topics: !self.is_set("allow.auto.create.topics")
                || self.flag("allow.auto.create.topics"),
            rack: self.text("client.rack"),
            bootstrap,
            connect: ConnectOptions {
                setup_timeout: self.ms("socket.connection.setup.timeout.ms"),
                stall_timeout: self.ms("socket.timeout.ms"),
                response_bytes_max,
                nagle_disable: self.flag("socket.nagle.disable"),
                keepalive: self.flag("socket.keepalive.enable"),
                dead_peer_timeout: None,
                tls: security::tls_client(&self.source())?,
                family: match self.text("broker.address.family").as_str() {
                    "v4" => Family::V4,
                    "v6" => Family::V6,
                    _ => Family::Any,
                },
            },
            sasl: self.shared_sasl.clone().or(SaslAuthenticator::read(&self.source())?),
            request_timeout: self.ms("socket.timeout.ms"),
            reconnect_backoff: Backoff {
                first_ms: self.int("reconnect.backoff.ms") as u64,
                max_ms: self.int("reconnect.backoff.max.ms") as u64,
            },
            retry_backoff: self.retry_backoff(),
            metadata_refresh: u64::try_from(refresh)
                .ok()
                .filter(|&n| n > 0)
                .map(|n| Duration::from_millis(n.min(self.int("metadata.max.age.ms") as u64))),
            metadata_fast: self.ms("topic.metadata.refresh.fast.interval.ms"),
        })
    }

    fn retry_backoff(&self) -> Backoff {
        Backoff {
            first_ms: self.int("retry.backoff.ms") as u64,
            max_ms: self.int("retry.backoff.max.ms") as u64,
        }
    }

    fn transaction(&self) -> Result<Option<TransactionConfig>> {
        let (id, timeout_ms) = (self.text("transactional.id"), self.int("transaction.timeout.ms"));
        if id.is_empty() {
            return Ok(None);
        }
        if i16::try_from(id.len()).is_err() {
            return Err(Error::invalid_arg("transactional.id must have at most 32767 bytes"));
        }
        if self.is_set("message.timeout.ms") && self.int("message.timeout.ms") > timeout_ms {
            return Err(Error::invalid_arg(format!(
                "message.timeout.ms must not exceed transaction.timeout.ms={timeout_ms}"
            )));
        }
        Ok(Some(TransactionConfig {
            id: id.into(),
            timeout_ms: timeout_ms as i32,
            version_max: self.int("wellhead.transaction.version") as i16,
            is_strict: self.flag("wellhead.transaction.strict"),
            propagation_max_ms: self.int("topic.metadata.propagation.max.ms").min(timeout_ms / 2),
        }))
    }

    pub fn producer(&self) -> Result<ProducerConfig> {
        let transaction = self.transaction()?;
        let acks: i16 = self.text("acks").parse().expect("the table checked it");
        let retries = self.int("retries");
        let asked_in_flight = self.int("max.in.flight.requests.per.connection") as usize;
        let in_flight_set = self.is_set("max.in.flight.requests.per.connection");

        // Conflicting settings disable default idempotence, but are an error if it is explicit.
        let excluded = if acks != -1 {
            Some("acks=all")
        } else if retries == 0 {
            Some("retries above 0")
        } else if in_flight_set && asked_in_flight > 5 {
            Some("max.in.flight.requests.per.connection of at most 5")
        } else {
            None
        };
        let requested = self.is_set("enable.idempotence") && self.flag("enable.idempotence");
        if let (true, Some(needs)) = (requested, excluded) {
            return Err(Error::invalid_arg(format!("enable.idempotence=true needs {needs}")));
        }
        let idempotent = self.flag("enable.idempotence") && excluded.is_none();
        if transaction.is_some() && !idempotent {
            let needs = excluded.unwrap_or("enable.idempotence=true");
            return Err(Error::invalid_arg(format!("transactional.id needs {needs}")));
        }

        let in_flight_bound =
            if idempotent { 5 } else { wellhead_base::limits::IN_FLIGHT_PER_CONNECTION_MAX };
        let queue_bytes_max = if self.is_set("buffer.memory") {
            self.int("buffer.memory") as usize
        } else {
            self.int("queue.buffering.max.kbytes") as usize * 1024
        };
        let records_max = self.int("queue.buffering.max.messages") as usize;
        let message_bytes_max = self.int("message.max.bytes") as usize;

        let mut linger: f64 = self.text("linger.ms").parse().expect("the table checked it");
        let message_timeout_ms = match &transaction {
            Some(t) if !self.is_set("message.timeout.ms") => i64::from(t.timeout_ms),
            _ => self.int("message.timeout.ms"),
        };
        if message_timeout_ms != 0 && message_timeout_ms as f64 <= linger {
            self.contradiction("message.timeout.ms", "more than", "linger.ms")?;
            linger = message_timeout_ms as f64 / 2.0;
        }

        if self.flag("enable.gapless.guarantee") && !idempotent {
            let needs = excluded.unwrap_or("enable.idempotence=true");
            return Err(Error::invalid_arg(format!("enable.gapless.guarantee=true needs {needs}")));
        }

        Ok(ProducerConfig {
            acks,
            idempotent,
            gapless: self.flag("enable.gapless.guarantee"),
            in_flight_max: asked_in_flight.min(in_flight_bound),
            retries: u32::try_from(retries).unwrap_or(u32::MAX),
            request_timeout_ms: self.int("request.timeout.ms") as i32,
            message_timeout_ms,
            linger_us: (linger * 1000.0) as i64,
            batch_bytes: (self.int("batch.size") as usize).min(message_bytes_max),
            batch_records: self.int("batch.num.messages") as usize,
            message_bytes_max,
            codec: Codec::parse(&self.text("compression.type")).unwrap_or(Codec::None),
            level: self.int("compression.level") as i32,
            queue_records_max: if records_max == 0 { usize::MAX } else { records_max },
            queue_bytes_max,
            partitioner: Partitioner::parse(&self.text("partitioner"))
                .expect("the table checked it"),
            sticky_ms: self.int("sticky.partitioning.linger.ms"),
            only_errors: self.flag("delivery.report.only.error"),
            propagation_max_ms: transaction
                .as_ref()
                .map_or(self.int("topic.metadata.propagation.max.ms"), |t| t.propagation_max_ms),
            transaction,
        })
    }

    pub fn consumer(&self) -> Result<ConsumerConfig> {
        let consumer_protocol = self.consumer_protocol()?;
        let non_empty = |name: &str| Some(self.text(name)).filter(|s| !s.is_empty());

        let mut assignors = Vec::new();
        for word in self.text("partition.assignment.strategy").split(',').filter(|s| !s.is_empty())
        {
            let a = Assignor::parse(word).ok_or_else(|| {
                Error::invalid_arg(format!(
                    "partition.assignment.strategy: unknown assignor \"{word}\"; use range, \
                     roundrobin, cooperative-sticky or copartitioned"
                ))
            })?;
            if !assignors.contains(&a) {
                assignors.push(a);
            }
        }

        if assignors.is_empty() {
            return Err(Error::invalid_arg("partition.assignment.strategy is empty"));
        }
        if assignors.iter().any(|a| a.cooperative()) && !assignors.iter().all(|a| a.cooperative()) {
            return Err(Error::invalid_arg(
                "partition.assignment.strategy: eager and cooperative assignors must not be mixed",
            ));
        }

        if self.int("fetch.max.bytes") < self.int("message.max.bytes") {
            self.contradiction("fetch.max.bytes", "at least", "message.max.bytes")?;
        }
        let (session, poll) = (self.int("session.timeout.ms"), self.int("max.poll.interval.ms"));
        if poll < session && consumer_protocol.is_none() {
            return Err(Error::invalid_arg(
                "max.poll.interval.ms must be at least session.timeout.ms",
            ));
        }

        Ok(ConsumerConfig {
            group_id: non_empty("group.id"),
            instance_id: non_empty("group.instance.id"),
            consumer_protocol,
            assignors,
            session_timeout_ms: session,
            heartbeat_ms: self.int("heartbeat.interval.ms").min((session / 3).max(1)),
            max_poll_interval_ms: poll,
            auto_commit: self.flag("enable.auto.commit"),
            auto_commit_ms: self.int("auto.commit.interval.ms"),
            auto_store: self.flag("enable.auto.offset.store"),
            reset: match self.text("auto.offset.reset").as_str() {
                "earliest" => OffsetReset::Earliest,
                "error" => OffsetReset::Error,
                _ => OffsetReset::Latest,
            },
            queued_records_min: self.int("queued.min.messages") as usize,
            queued_bytes_max: self.int("queued.max.messages.kbytes") as usize * 1024,
            fetch_wait_ms: self.int("fetch.wait.max.ms") as i32,
            partition_bytes: self.int("fetch.message.max.bytes") as i32,
            fetch_bytes: self.int("fetch.max.bytes") as i32,
            fetch_min_bytes: self.int("fetch.min.bytes") as i32,
            fetch_error_backoff_ms: self.int("fetch.error.backoff.ms"),
            preferred_replica_ttl_ms: self.int("metadata.max.age.ms").max(1),
            read_committed: self.text("isolation.level") == "read_committed",
            eof: self.flag("enable.partition.eof"),
            check_crcs: self.flag("check.crcs"),
            auto_create: self.flag("allow.auto.create.topics"),
            offset_store_method: Some(self.text("offset.store.method")).filter(|m| m != "broker"),
            blacklist: (self
                .text("topic.blacklist")
                .split(',')
                .map(str::trim)
                .filter(|p| !p.is_empty()))
            .map(|p| {
                regex_lite::Regex::new(p).map_err(|e| {
                    Error::invalid_arg(format!("topic.blacklist: invalid pattern {p}: {e}"))
                })
            })
            .collect::<Result<_>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn producer(pairs: &[(&str, &str)]) -> Result<ProducerConfig> {
        Config::read(pairs.iter().copied())?.producer()
    }

    #[test]
    fn idempotence_is_enabled_unless_a_setting_conflicts() {
        assert!(producer(&[]).unwrap().idempotent);
        assert_eq!(producer(&[]).unwrap().in_flight_max, 5);
        for pair in [
            ("acks", "1"),
            ("retries", "0"),
            ("max.in.flight", "6"),
            ("enable.idempotence", "false"),
        ] {
            assert!(!producer(&[pair]).unwrap().idempotent, "{pair:?}");
        }
        for pair in [("acks", "1"), ("retries", "0"), ("max.in.flight", "6")] {
            let e = producer(&[pair, ("enable.idempotence", "true")]).unwrap_err();
            assert!(e.message().contains("needs"), "{pair:?}: {e}");
        }
    }

    #[test]
    fn transactions_need_idempotence_and_bound_the_delivery_timeout() {
        let with = |pair| Config::read([("transactional.id", "t"), pair]).unwrap().producer();
        for pair in
            [("acks", "1"), ("enable.idempotence", "false"), ("message.timeout.ms", "60001")]
        {
            assert!(with(pair).unwrap_err().message().contains(pair.0), "{pair:?}");
        }
        let cfg = with(("transaction.timeout.ms", "4000")).unwrap();
        assert_eq!((cfg.message_timeout_ms, cfg.propagation_max_ms), (4000, 2000));
    }

    #[test]
    fn eager_and_cooperative_assignors_cannot_be_mixed() {
        let mixed = Config::read([("partition.assignment.strategy", "range,cooperative-sticky")])
            .unwrap()
            .consumer();
        assert!(mixed.unwrap_err().message().contains("mixed"));
    }

    /// Names of librdkafka, and Java's where people copy them.
    #[test]
    fn sasl_settings_are_parsed_and_missing_ones_are_named() {
        let read =
            |pairs: &[(&str, &str)]| Config::read(pairs.iter().copied()).and_then(|c| c.cluster());
        let sasl = ("security.protocol", "SASL_PLAINTEXT");
        let (user, password) = (("sasl.username", "ann"), ("sasl.password", "x"));
        assert!(
            read(&[sasl, ("sasl.mechanism", "scram-sha-256"), user, password])
                .unwrap()
                .sasl
                .is_some()
        );
        let line = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                    username=\"a\" password=\"b\";";
        assert!(
            read(&[sasl, ("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", line)])
                .unwrap()
                .sasl
                .is_some()
        );
        assert!(read(&[user, password]).unwrap().sasl.is_none());
        for (pairs, part) in [
            (&[sasl, user, password][..], "sasl.mechanism=GSSAPI"),
            (&[sasl, ("sasl.mechanism", "PLAIN"), user], "sasl.password"),
            (&[("security.protocol", "ssl"), ("ssl.ca.location", "/nowhere")], "/nowhere"),
            (&[("security.protocol", "ssl"), ("ssl.ca.pem", "nonsense")], "ssl.ca.pem"),
            (
                &[("security.protocol", "ssl"), ("ssl.ca.pem", ""), ("ssl.key.pem", "x")],
                "ssl.certificate.location",
            ),
            (&[("bootstrap.servers", "SSL://h:1")], "security.protocol is plaintext"),
        ] {
            let message = read(pairs).unwrap_err();
            assert!(message.message().contains(part), "{message}");
        }
    }

    #[test]
    fn explicit_values_must_not_contradict_each_other() {
        let read = |pairs: &[(&str, &str)]| {
            let c = Config::read(pairs.iter().copied())?;
            c.cluster()?;
            c.consumer()?;
            c.producer()
        };
        for pairs in [
            [("message.timeout.ms", "10"), ("linger.ms", "10")],
            [("fetch.max.bytes", "2000"), ("message.max.bytes", "3000")],
            [("reconnect.backoff.ms", "500"), ("reconnect.backoff.max.ms", "100")],
            [("enable.gapless.guarantee", "true"), ("acks", "1")],
            [("enable.gapless.guarantee", "true"), ("enable.idempotence", "false")],
        ] {
            let e = read(&pairs).unwrap_err();
            assert_eq!(e.code, Code::INVALID_ARG);
            assert!(pairs.iter().all(|(name, _)| e.message().contains(name)), "{e}");
        }
        for pair in [
            ("reconnect.backoff.ms", "20000"),
            ("fetch.max.bytes", "2000"),
            ("enable.gapless.guarantee", "true"),
        ] {
            assert!(read(&[pair]).is_ok(), "{pair:?}");
        }
        assert!(
            read(&[("message.timeout.ms", "4")]).is_ok_and(|c| c.linger_us < 4000),
            "a batch goes out while its records live"
        );
    }

    #[test]
    fn backoff_doubles_up_to_its_limit() {
        let b = Backoff { first_ms: 100, max_ms: 1000 };
        assert_eq!([1, 2, 3, 4, 5, 90].map(|n| b.after(n)), [100, 200, 400, 800, 1000, 1000]);
    }
}
