//! The configuration of an application's consumers, producer and admin client.
//!
//! Some properties are overridden, because other values would let offsets and state diverge.
//! Services often share one configuration among all clients, so setting them is a warning
//! (`ClientConfig::ignored`), not an error. All other properties are validated before startup.
//!
//! The budget sets the defaults of `queued.max.messages.kbytes`, `fetch.message.max.bytes`,
//! `queue.buffering.max.kbytes`, `queue.buffering.max.messages` and `batch.size`, and caps
//! `poll.records`.

use super::pacing::TransactionTimeout;
use super::{dead_members, settings, transactional_id};
use wellhead_base::props::client::TABLE;
use wellhead_base::props::{find, nearest};
use wellhead_base::{Error, Result};
use wellhead_record::Codec;
use wellhead_streams_engine::dead_letters::TopicLimits;

type Pairs = Vec<(String, String)>;

/// The application commits offsets itself, together with its state.
const CONSUMER_OVERRIDES: &[(&str, &str)] = &[
    ("enable.auto.commit", "false"),
    ("auto.offset.reset", "earliest"),
    // Only this event signals the end if the last offsets are transaction markers or compacted.
    ("enable.partition.eof", "true"),
    ("isolation.level", "read_committed"),
    // Auto-created topics would have the wrong partition count.
    ("allow.auto.create.topics", "false"),
];
/// Assigns partition n of every topic to one member, so that a task's inputs are never split.
const MEMBER_OVERRIDE: (&str, &str) = ("partition.assignment.strategy", "copartitioned");
/// A rebalance waits for every member's next heartbeat. The client default of 3 s would delay a
/// second instance, such as a rerun notebook cell, by that long.
const MEMBER_DEFAULTS: &[(&str, &str)] = &[("heartbeat.interval.ms", "500")];
/// Changelogs need ordered writes without duplicates, and delivery reports for their end offsets.
const PRODUCER_OVERRIDES: &[(&str, &str)] =
    &[("acks", "all"), ("enable.idempotence", "true"), ("delivery.report.only.error", "false")];
const PRODUCER_DEFAULTS: &[(&str, &str)] = &[
    NO_DELIVERY_TIMEOUT,
    ("linger.ms", "1"),
    ("queue.buffering.max.messages", "2000000"),
    ("queue.buffering.max.kbytes", "262144"),
];

/// In a member's `client.id`: the versions of the protocol between members that it supports.
/// Releases before 0.5 lack the first.
pub const PROTOCOL_TAG: &str = "-wh.4-wh.3-wh.2";

/// Streams properties, with Kafka Streams' names where they exist.
pub const STREAMS_PROPERTIES: &[&str] = &[
    "application.id",
    "commit.interval.ms",
    "snapshot.interval.ms",
    "repartition.purge.interval.ms",
    "state.dir",
    "replication.factor",
    "create.sources",
    "poll.records",
    "state.rebuild",
    "max.timestamp.ahead.ms",
    GUARANTEE,
];

pub const GUARANTEE: &str = "processing.guarantee";
pub const TRANSACTION_TIMEOUT: &str = "transaction.timeout.ms";
/// Kafka Streams' default. A dead process can block `read_committed` consumers for this long.
const TRANSACTION_TIMEOUT_MS: i64 = 10_000;
/// How far that default is extended. After the default `max.poll.interval.ms`, the group would
/// reject the commit.
const TRANSACTION_TIMEOUT_MAX_MS: i64 = 300_000;
/// Under a quota, a full queue takes long to send. The writer times out only without progress.
const NO_DELIVERY_TIMEOUT: (&str, &str) = ("message.timeout.ms", "0");

/// The default of `message.max.bytes`, and the `max.message.bytes` of internal topics.
pub const RECORD_BYTES_MAX: usize = 64 << 20;

/// Whether the properties select exactly-once processing.
pub fn is_exactly_once(properties: &[(String, String)]) -> Result<bool> {
    match properties.iter().rfind(|(k, _)| k == GUARANTEE).map(|(_, v)| v.as_str()) {
        None | Some("at_least_once") => Ok(false),
        Some("exactly_once_v2") => Ok(true),
        Some(v) => Err(Error::invalid_arg(format!(
            "{GUARANTEE}={v}: use at_least_once or exactly_once_v2"
        ))),
    }
}

/// Rejects an unknown client property, and suggests a client or streams property.
pub fn check_property_name(name: &str) -> Result<()> {
    if find(TABLE, name).is_some() {
        return Ok(());
    }
    let names = TABLE.iter().flat_map(|p| std::iter::once(p.name).chain(p.aliases.iter().copied()));
    let suggestion =
        nearest(STREAMS_PROPERTIES.iter().chain(settings::NAMES).copied().chain(names), name)
            .map_or_default(|n| format!(" (did you mean \"{n}\"?)"));
    Err(Error::invalid_arg(format!("No such configuration property: \"{name}\"{suggestion}")))
}

/// The user's client properties, under their canonical names.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    properties: Pairs,
    /// With exactly-once processing: what follows the application id in the transactional id.
    pub transactional_suffix: Option<String>,
    /// The configured `transactional.id`, which replaces the generated one.
    pub fixed_transactional_id: Option<String>,
    /// What the memory budget allows for one poll of any consumer.
    pub poll_records_max: usize,
    has_default_transaction_timeout: bool,
}

impl ClientConfig {
    pub fn new(properties: &[(String, String)]) -> Result<ClientConfig> {
        let one = |(k, v): &(String, String)| {
            check_property_name(k)?;
            let p = find(TABLE, k).expect("it is known");
            Ok((p.name.to_owned(), p.check(v)?))
        };
        let transactional_suffix =
            is_exactly_once(properties)?.then(transactional_id::new_suffix).transpose()?;
        let budget = settings::Settings::parse(properties)?.state_max_bytes;
        let mut properties: Pairs = properties
            .iter()
            .filter(|(k, _)| k != GUARANTEE && !settings::NAMES.contains(&k.as_str()))
            .map(one)
            .collect::<Result<_>>()?;
        for (name, value) in budget.into_iter().flat_map(budget_defaults) {
            if properties.iter().all(|(k, _)| k != name) {
                properties.push((name.to_owned(), value.to_string()));
            }
        }
        let poll_records_max = budget.map_or(usize::MAX, |bytes| (bytes / 4096).max(1));
        let id = properties.extract_if(.., |(k, _)| k == "transactional.id").last();
        let fixed_transactional_id = id.map(|(_, id)| id).filter(|id| !id.is_empty());
        Ok(ClientConfig {
            properties: wellhead_client::resolve_paths(properties),
            transactional_suffix,
            fixed_transactional_id,
            poll_records_max,
            has_default_transaction_timeout: false,
        })
    }
    /// Makes sure that a transaction does not time out before its commit is due.
    pub fn fit_transaction_timeout(&mut self, commit_interval_ms: i64) -> Result<()> {
        if self.transactional_suffix.is_none() {
            return Ok(());
        }
        match self.get(TRANSACTION_TIMEOUT).and_then(|v| v.parse::<i64>().ok()) {
            Some(ms) if ms <= commit_interval_ms => Err(Error::invalid_arg(format!(
                "{TRANSACTION_TIMEOUT}={ms} must be greater than \
                 commit.interval.ms={commit_interval_ms}, or every transaction times out"
            ))),
            Some(_) => Ok(()),
            None => {
                let ms = commit_interval_ms.saturating_mul(2).max(TRANSACTION_TIMEOUT_MS);
                self.properties.push((TRANSACTION_TIMEOUT.to_owned(), ms.to_string()));
                self.has_default_transaction_timeout = true;
                Ok(())
            }
        }
    }
    /// A configured timeout is never extended, nor is one whose retry would fence a successor.
    pub fn transaction_timeout(&self) -> TransactionTimeout {
        let ms = self.get(TRANSACTION_TIMEOUT).and_then(|ms| ms.parse().ok());
        let ms = ms.unwrap_or(TRANSACTION_TIMEOUT_MS);
        let grows = self.has_default_transaction_timeout && self.fixed_transactional_id.is_none();
        TransactionTimeout::new(ms, if grows { TRANSACTION_TIMEOUT_MAX_MS } else { ms })
    }
    /// A standby takes over when the owner's session expires, and the default of 45 s is too late.
    pub fn shorten_default_session(&mut self) {
        self.properties.insert(0, ("session.timeout.ms".to_owned(), "10000".to_owned()));
    }
    /// Validates the configuration without connecting.
    pub fn check(&self, application: &str) -> Result<()> {
        if self.get("bootstrap.servers").is_none_or(|v| v.trim().is_empty()) {
            return Err(Error::invalid_arg(
                "bootstrap.servers is missing: set it to the address of a broker",
            ));
        }
        if self.get("group.protocol") == Some("consumer") {
            return Err(Error::invalid_arg(
                "group.protocol=consumer does not apply to a streams application, which assigns \
                 its own tasks: remove that property",
            ));
        }
        if self.fixed_transactional_id.is_some()
            && (self.transactional_suffix.is_none() || self.instance_id().is_none())
        {
            return Err(Error::invalid_arg(
                "a streams application generates its own transactional.id: remove that property, \
                 and set processing.guarantee=exactly_once_v2. A fixed id needs that guarantee \
                 and group.instance.id",
            ));
        }
        if let Some((_, properties)) = self.transactional_producer(application, "consistent_random")
        {
            wellhead_client::check_properties(properties)?;
        }
        wellhead_client::check_properties(self.member(application))?;
        wellhead_client::check_properties(self.producer("consistent_random"))
    }
    /// Adds addresses to `bootstrap.servers`. A broker in this process needs no alternative.
    pub fn with_brokers(&self, brokers: &[String]) -> ClientConfig {
        let mut config = self.clone();
        if let Some((_, servers)) =
            config.properties.iter_mut().rfind(|(k, _)| k == "bootstrap.servers")
            && !servers.contains("embedded:")
        {
            for broker in brokers {
                if servers.split(',').all(|known| known != broker) {
                    *servers = format!("{servers},{broker}");
                }
            }
        }
        config
    }
    pub fn instance_id(&self) -> Option<&str> {
        self.get("group.instance.id").filter(|id| !id.is_empty())
    }
    /// The admin client's properties.
    pub fn admin(&self) -> &[(String, String)] {
        &self.properties
    }
    /// The last occurrence wins.
    fn get(&self, name: &str) -> Option<&str> {
        self.properties.iter().rev().find(|(k, _)| k == name).map(|(_, v)| v.as_str())
    }
    fn with_overrides(&self, ours: &[(&str, &str)]) -> Pairs {
        let others = self
            .properties
            .iter()
            .filter(|(k, _)| k != "group.id" && ours.iter().all(|(o, _)| o != k));
        others
            .cloned()
            .chain(ours.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())))
            .collect()
    }
    /// The properties of a consumer without a group.
    pub fn reader(&self) -> Pairs {
        self.with_overrides(CONSUMER_OVERRIDES)
    }
    /// The properties of the group consumer.
    pub fn member(&self, application: &str) -> Pairs {
        let mut out = owned(MEMBER_DEFAULTS);
        out.extend(self.with_overrides(&[CONSUMER_OVERRIDES, &[MEMBER_OVERRIDE]].concat()));
        out.push(("group.id".to_owned(), application.to_owned()));
        let base = self.get("client.id").unwrap_or(application);
        let suffix = self.transactional_suffix.as_deref().unwrap_or_default();
        let id = format!("{base}{PROTOCOL_TAG}{suffix}");
        out.push(("client.id".to_owned(), dead_members::client_id(&id).unwrap_or(id)));
        out
    }
    /// What the user's properties allow in any sink.
    pub fn limits(&self) -> TopicLimits {
        let codec = self.get("compression.type").and_then(Codec::parse).unwrap_or(Codec::None);
        let bytes = self.get("message.max.bytes").and_then(|bytes| bytes.parse().ok());
        TopicLimits {
            record_bytes: bytes.unwrap_or(RECORD_BYTES_MAX),
            codecs: [codec; 2],
            ..TopicLimits::NONE
        }
    }
    /// The producer's properties. `partitioner` is the default for sinks; the engine itself
    /// partitions repartition records.
    pub fn producer(&self, partitioner: &str) -> Pairs {
        let partitioner = ("partitioner", partitioner);
        let record_bytes = self.limits().record_bytes.max(RECORD_BYTES_MAX);
        let defaults = PRODUCER_DEFAULTS
            .iter()
            .chain([&partitioner])
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        defaults
            .chain(
                self.with_overrides(PRODUCER_OVERRIDES)
                    .into_iter()
                    .filter(|(k, v)| !conflicts_with_idempotence(k, v)),
            )
            // State must always be written. The user's limit is for sinks: see `limits`.
            .chain([("message.max.bytes".to_owned(), record_bytes.to_string())])
            .collect()
    }
    /// With exactly-once processing: the transactional id and its producer's properties.
    pub fn transactional_producer(
        &self,
        application: &str,
        partitioner: &str,
    ) -> Option<(String, Pairs)> {
        let id = format!("{application}{}", self.transactional_suffix.as_ref()?);
        let id = self.fixed_transactional_id.clone().unwrap_or(id);
        let mut properties = self.producer(partitioner);
        // A transaction's records expire with it.
        properties.retain(|(k, _)| k != NO_DELIVERY_TIMEOUT.0 || self.get(k).is_some());
        properties.push(("transactional.id".to_owned(), id.clone()));
        Some((id, properties))
    }
    /// A `group.id` that differs from the application id. An earlier release committed to that
    /// group.
    pub fn other_group(&self, application: &str) -> Option<&str> {
        self.get("group.id").filter(|g| !g.is_empty() && *g != application)
    }
    /// Whether `auto.offset.reset` is `latest`.
    pub fn starts_from_latest(&self) -> bool {
        self.get("auto.offset.reset") == Some("latest")
    }
    /// A warning for each overridden property.
    pub fn ignored(&self, application: &str) -> Vec<String> {
        let mut out = Vec::new();
        for (k, ours) in
            CONSUMER_OVERRIDES.iter().chain([&MEMBER_OVERRIDE]).chain(PRODUCER_OVERRIDES)
        {
            let same =
                |v: &str| find(TABLE, k).and_then(|p| p.check(ours).ok()).is_some_and(|o| o == v);
            // The worker applies it.
            let honoured = *k == "auto.offset.reset";
            if let Some(v) = self.get(k).filter(|v| !honoured && !same(v)) {
                out.push(format!(
                    "{k}={v} has no effect on a streams application, which needs {ours}"
                ));
            }
        }
        if let Some(v) = self.other_group(application) {
            out.push(format!(
                "group.id={v} has no effect on a streams application: its group is its \
                 application.id"
            ));
        }
        let not = self.properties.iter().filter(|(k, v)| conflicts_with_idempotence(k, v));
        out.extend(not.map(|(k, v)| {
            format!("{k}={v} has no effect on a streams application, whose producer is idempotent")
        }));
        out
    }
}

/// The clients' shares of a memory budget. A queue takes about twice the size of its records.
fn budget_defaults(budget_bytes: usize) -> [(&'static str, usize); 5] {
    let queue_bytes = (budget_bytes / 32).clamp(128 << 10, 64 << 20);
    [
        ("queued.max.messages.kbytes", queue_bytes >> 10),
        ("fetch.message.max.bytes", (queue_bytes / 2).min(1 << 20)),
        ("queue.buffering.max.kbytes", queue_bytes >> 10),
        ("queue.buffering.max.messages", queue_bytes / 64),
        ("batch.size", (queue_bytes / 8).min(1_000_000)),
    ]
}

fn owned(pairs: &[(&str, &str)]) -> Pairs {
    pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
}

fn conflicts_with_idempotence(name: &str, value: &str) -> bool {
    name == "retries" && value == "0"
        || name == "max.in.flight.requests.per.connection"
            && value.parse::<u32>().is_ok_and(|n| n > 5)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clients(properties: &[(&str, &str)]) -> ClientConfig {
        let properties: Pairs =
            properties.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        ClientConfig::new(&properties).expect("they are known")
    }
    /// The value that a client would have.
    fn last<'a>(pairs: &'a Pairs, name: &str) -> Option<&'a str> {
        pairs.iter().rev().find(|(k, _)| k == name).map(|(_, v)| v.as_str())
    }

    /// A configuration that is shared with other clients must not change these properties.
    /// With enable.auto.commit, for example, a crash would lose counted records.
    #[test]
    fn overridden_properties_are_ignored_with_a_warning() {
        let properties = [
            ("enable.auto.commit", "true"),
            ("enable.partition.eof", "false"),
            ("isolation.level", "read_uncommitted"),
            ("allow.auto.create.topics", "true"),
            ("partition.assignment.strategy", "range"),
            ("group.id", "orders"),
            ("acks", "1"),
            ("enable.idempotence", "false"),
            ("delivery.report.only.error", "true"),
            ("retries", "0"),
            ("max.in.flight", "6"),
        ];
        let c = clients(&[&[("bootstrap.servers", "a:1")], &properties[..]].concat());
        let (member, reader, producer) = (c.member("counts"), c.reader(), c.producer("consistent"));
        for (k, ours) in CONSUMER_OVERRIDES {
            assert_eq!((last(&member, k), last(&reader, k)), (Some(*ours), Some(*ours)), "{k}");
        }
        assert_eq!(last(&member, MEMBER_OVERRIDE.0), Some(MEMBER_OVERRIDE.1));
        assert_eq!((last(&member, "group.id"), last(&reader, "group.id")), (Some("counts"), None));
        for (k, ours) in PRODUCER_OVERRIDES {
            assert_eq!(last(&producer, k), Some(*ours), "{k}");
        }
        c.check("counts").expect("clients can be made of them");
        let warnings = c.ignored("counts");
        assert_eq!(warnings.len(), properties.len(), "{warnings:#?}");
        assert!(
            warnings[0]
                .starts_with("enable.auto.commit=true has no effect on a streams application"),
            "{}",
            warnings[0]
        );
    }

    #[test]
    fn other_properties_pass_through_without_a_warning() {
        let c = clients(&[
            ("bootstrap.servers", "a:1"),
            ("acks", "-1"),
            ("enable.auto.commit", "0"),
            ("linger.ms", "9"),
            ("partitioner", "murmur2"),
        ]);
        assert_eq!(c.ignored("counts"), Vec::<String>::new());
        let producer = c.producer("consistent_random");
        assert_eq!(
            (last(&producer, "linger.ms"), last(&producer, "partitioner")),
            (Some("9"), Some("murmur2"))
        );
        assert!(!c.starts_from_latest());
        let c = clients(&[("auto.offset.reset", "largest")]);
        assert!(c.starts_from_latest() && c.ignored("counts").is_empty());
        assert_eq!(
            last(&c.member("counts"), "auto.offset.reset"),
            Some("earliest"),
            "records that are gone are no reason to skip others"
        );
        assert!(clients(&[("auto.offset.reset", "error")]).ignored("counts").is_empty());
    }

    /// One beside itself began after 3 s, and a second one took over a partition as late.
    #[test]
    fn the_default_heartbeat_interval_is_short() {
        let c = clients(&[("bootstrap.servers", "a:1")]);
        let soon =
            last(&c.member("counts"), "heartbeat.interval.ms").and_then(|v| v.parse::<u32>().ok());
        assert!(soon.is_some_and(|ms| ms < 1000), "{soon:?}");
        let c = clients(&[("bootstrap.servers", "a:1"), ("heartbeat.interval.ms", "2000")]);
        assert_eq!(
            last(&c.member("counts"), "heartbeat.interval.ms"),
            Some("2000"),
            "what was given counts"
        );
        c.check("counts").expect("clients can be made of them");
    }

    #[test]
    fn new_clients_bootstrap_from_every_known_broker() {
        let brokers = ["a:1".to_owned(), "b:2".to_owned()];
        for (given, used) in [("a:1", "a:1,b:2"), ("embedded:/data", "embedded:/data")] {
            let producer =
                clients(&[("bootstrap.servers", given)]).with_brokers(&brokers).producer("fnv1a");
            assert_eq!(last(&producer, "bootstrap.servers"), Some(used));
        }
    }

    #[test]
    fn a_transaction_outlasts_the_commit_interval() {
        for (interval_ms, timeout) in [(100, "10000"), (30_000, "60000")] {
            let mut c = clients(&[(GUARANTEE, "exactly_once_v2")]);
            c.fit_transaction_timeout(interval_ms).unwrap();
            let (id, producer) = c.transactional_producer("counts", "consistent").unwrap();
            assert_eq!(last(&producer, TRANSACTION_TIMEOUT), Some(timeout));
            let member = c.member("counts");
            assert_eq!(
                transactional_id::parse("counts", last(&member, "client.id").unwrap()),
                Some(id)
            );
            let e = c.fit_transaction_timeout(60_000).unwrap_err();
            assert!(e.message().contains("greater than commit.interval.ms=60000"), "{e}");
        }
    }

    #[test]
    fn invalid_properties_fail_before_startup() {
        let e = check_property_name("commit.interval").unwrap_err();
        assert!(e.message().contains("did you mean \"commit.interval.ms\"?"), "{e}");
        let e = clients(&[("acks", "all")]).check("counts").unwrap_err();
        assert!(e.message().contains("bootstrap.servers is missing"), "{e}");
        let e = clients(&[("bootstrap.servers", "a:1"), ("transactional.id", "t")])
            .check("counts")
            .unwrap_err();
        assert!(e.message().contains("transactional.id"), "{e}");
    }
}
