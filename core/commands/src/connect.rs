//! A command's connection settings, and the diagnosis of connection failures.

use crate::address::{is_loopback, try_any, try_connect};
use crate::fail::{CommandResult, Failure, Result};
use crate::global::Global;
use std::fs::File;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use wellhead::streams::registry;
use wellhead::{Admin, Broker, Code, Error, SharedBroker};
use wellhead_base::error::Cause;
use wellhead_base::props;

/// The connection settings of a command.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub bootstrap: String,
    properties: Vec<(String, String)>,
    /// The properties of the schema registry's client.
    registry: Vec<(String, String)>,
    pub timeout: Duration,
    /// No credentials were given, so those of a local data directory's owner apply.
    may_be_owner: bool,
    /// The last probe after a timeout, and its time.
    last_probe: Arc<Mutex<Option<(ProbeResult, Instant)>>>,
    /// The directory of an `embedded://DIR` address, which stays open for the whole command.
    shared: Option<Arc<wellhead::Result<SharedBroker>>>,
}

/// The state of the cluster as one node reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeResult {
    Unreachable,
    Controller,
    /// The node's metadata may be stale.
    NoController,
}

impl ProbeResult {
    pub fn probe(admin: &Admin, within: Duration) -> ProbeResult {
        match admin.describe_cluster(within) {
            Ok(described) if described.controller_id < 0 => ProbeResult::NoController,
            Ok(_) => ProbeResult::Controller,
            Err(_) => ProbeResult::Unreachable,
        }
    }
}

/// The timeout of a probe, and how long its result is cached.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

pub const DEFAULT_DATA_DIR: &str = "wellhead-data";

/// Whether the properties configure security.
pub fn has_credentials(properties: &[(String, String)]) -> bool {
    properties
        .iter()
        .any(|(k, _)| k.starts_with("sasl.") || k.starts_with("ssl.") || k == "security.protocol")
}

/// How the owner of a directory reaches its node, if that is the one at this address.
fn as_owner(dir: &Path, bootstrap: &str) -> Option<Vec<(String, String)>> {
    let bare = bootstrap.split_once("://").map_or(bootstrap, |(_, a)| a);
    let (host, port) = bare.rsplit_once(':').unwrap_or((bare, "9092"));
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let access = Broker::owner_access_at(dir, port.parse().ok()?).ok()??;
    let here = is_loopback(host) || access.host.as_deref() == Some(host);
    (here && !is_taken_over(dir, bootstrap)).then_some(access.properties)
}

/// The listener at which the owner of a directory can authenticate, or else the first one.
fn owner_address(dir: &Path) -> Option<String> {
    let Ok(Some(access)) = Broker::owner_access(dir) else { return Broker::last_address(dir) };
    let (host, port) = (access.host.as_deref().unwrap_or("localhost"), access.port);
    Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}

/// Whether the node of a directory is stopped, and another server listens at its address. While
/// none listens, the node may be starting, and a test of its lock could make that fail.
fn is_taken_over(dir: &Path, address: &str) -> bool {
    try_connect(address, PROBE_TIMEOUT).is_ok() && !is_in_use(dir)
}

/// Whether a node has the directory open.
pub fn is_in_use(dir: &Path) -> bool {
    File::open(dir.join(".lock")).is_ok_and(|lock| lock.try_lock().is_err())
}

/// The prefix of -X properties for the schema registry, which are not client properties.
const REGISTRY: &str = "schema.registry.url";

impl Cluster {
    pub fn new(global: &Global) -> Self {
        Self::of_directory(global, None)
    }
    /// Unless an address is given, connects to the node that has its data in `dir`.
    pub fn of_directory(global: &Global, dir: Option<&Path>) -> Self {
        Self::at(Self::bootstrap_of(global, dir), global)
    }
    /// An embedded broker that this command starts gets these properties.
    pub fn with_broker(global: &Global, broker: &[(String, String)]) -> Self {
        Self::open(Self::bootstrap_of(global, None), global, broker)
    }
    pub fn is_embedded(&self) -> bool {
        self.shared.is_some()
    }
    fn bootstrap_of(global: &Global, dir: Option<&Path>) -> String {
        let set = global
            .property
            .iter()
            .rev()
            .find(|(k, _)| k == "bootstrap.servers" || k == "metadata.broker.list")
            .map(|(_, v)| v.clone());
        let env = || std::env::var("WELLHEAD_BOOTSTRAP").ok().filter(|s| !s.is_empty());
        global
            .bootstrap
            .clone()
            .or(set)
            .or_else(env)
            .or_else(|| dir.and_then(owner_address))
            .unwrap_or_else(|| "localhost:9092".to_owned())
    }
    pub fn at(bootstrap: String, global: &Global) -> Self {
        Self::open(bootstrap, global, &[])
    }
    fn open(bootstrap: String, global: &Global, broker: &[(String, String)]) -> Self {
        let ours = ["bootstrap.servers", "metadata.broker.list"];
        let given = global.property.iter().filter(|(k, _)| !ours.contains(&k.as_str())).cloned();
        let (registry, mut properties): (Vec<_>, Vec<_>) =
            given.partition(|(k, _)| registry::is_property(k));
        let may_be_owner = !has_credentials(&properties);
        if may_be_owner && let Some(owner) = as_owner(Path::new(DEFAULT_DATA_DIR), &bootstrap) {
            properties.extend(owner);
        }
        let timeout = Duration::from_secs(global.timeout);
        let dir = bootstrap.strip_prefix("embedded://");
        let shared = dir.map(|dir| Arc::new(SharedBroker::open(Path::new(dir), broker)));
        let bootstrap = match shared.as_deref() {
            Some(Ok(broker)) => broker.bootstrap_servers(),
            _ => bootstrap,
        };
        let last_probe = Arc::default();
        Self { bootstrap, properties, registry, timeout, may_be_owner, last_probe, shared }
    }

    /// The same with other properties.
    pub fn with<'a>(mut self, properties: impl IntoIterator<Item = (&'a str, String)>) -> Self {
        self.properties.extend(properties.into_iter().map(|(k, v)| (k.to_owned(), v)));
        self
    }

    /// The URL of the schema registry, from a flag, a property or the environment. Requests to it
    /// use this command's credentials from now on.
    pub fn registry(&self, given: Option<&String>) -> Result<Option<String>> {
        let property = self.registry.iter().rev().find(|(k, _)| k == REGISTRY).map(|(_, v)| v);
        let env = || std::env::var("WELLHEAD_REGISTRY").ok().filter(|s| !s.is_empty());
        let embedded = || self.shared.as_deref()?.as_ref().ok()?.registry_url();
        let url = given.or(property).cloned().or_else(env).or_else(embedded);
        if let Some(url) = &url {
            registry::configure(url, &self.registry_properties(url))?;
        } else if let Some((name, _)) = self.registry.first() {
            crate::stderr::note(format_args!(
                "{name} has no effect without a registry: set --registry URL or {REGISTRY}"
            ));
        }
        Ok(url)
    }

    pub fn registry_properties(&self, url: &str) -> Vec<(String, String)> {
        let mut properties = [&self.properties[..], &self.registry].concat();
        if self.may_be_owner
            && self.registry.iter().all(|(k, _)| k == REGISTRY)
            && let Ok(Some(owner)) = Broker::owner_registry_access(Path::new(DEFAULT_DATA_DIR), url)
            && !is_taken_over(
                Path::new(DEFAULT_DATA_DIR),
                &format!("{}:{}", owner.host.as_deref().unwrap_or("127.0.0.1"), owner.port),
            )
        {
            properties = owner.properties;
        }
        properties
    }

    /// Client properties: the command's defaults, overridden by -X.
    pub fn properties(&self, ours: &[(&str, &str)]) -> Vec<(String, String)> {
        let mut all = vec![
            ("bootstrap.servers".to_owned(), self.bootstrap.clone()),
            ("client.id".to_owned(), "wellhead-cli".to_owned()),
        ];
        all.extend(ours.iter().map(|&(k, v)| (k.to_owned(), v.to_owned())));
        all.extend(self.properties.iter().cloned());
        all
    }

    /// The bootstrap addresses, without empty entries.
    pub fn addresses(&self) -> Vec<&str> {
        self.bootstrap.split(',').map(str::trim).filter(|a| !a.is_empty()).collect()
    }

    /// Fails at once when nothing listens at any of the addresses: a client would go on trying.
    pub fn check_reachable(&self) -> CommandResult {
        if let Some(Err(e)) = self.shared.as_deref() {
            return Err(e.clone().into());
        }
        let all = self.addresses();
        if all.is_empty() {
            return Err(Failure::new("No broker's address is given")
                .hint("Name one with --bootstrap HOST:PORT."));
        }
        if all.iter().any(|a| a.starts_with("embedded:")) {
            return Ok(());
        }
        let Err((address, e)) = try_any(&all, self.timeout.min(Duration::from_secs(5))) else {
            return Ok(());
        };
        Err(Failure::new(format!("Cannot reach a broker at {address}: {e}")).hint(
            "Start one there with `wellhead serve`, or name another with --bootstrap HOST:PORT.",
        ))
    }

    pub fn admin(&self) -> Result<Admin> {
        self.check_reachable()?;
        Ok(Admin::new(self.properties(&[]))?)
    }

    /// Probes any node. The result is cached, since many requests can fail together.
    fn last_probe(&self) -> ProbeResult {
        let mut last = self.last_probe.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((result, _)) = last.filter(|(_, at)| at.elapsed() < PROBE_TIMEOUT) {
            return result;
        }
        let brief = Cluster { timeout: self.timeout.min(PROBE_TIMEOUT), ..self.clone() };
        let result = brief
            .admin()
            .map_or(ProbeResult::Unreachable, |a| ProbeResult::probe(&a, brief.timeout));
        *last = Some((result, Instant::now()));
        result
    }

    /// Explains a timeout if a node responds to a probe.
    fn diagnose_timeout(&self, e: &Error) -> Option<Failure> {
        let (why, more) = match self.last_probe() {
            ProbeResult::Unreachable => return None,
            ProbeResult::Controller => (
                "A broker is reachable, but the request did not complete",
                "; --timeout SECONDS waits longer",
            ),
            ProbeResult::NoController => {
                ("The broker knows no controller, because the metadata quorum has no majority", "")
            }
        };
        let failure = Failure::new(format!("{why}: {}", e.message()));
        Some(failure.hint(format!("`wellhead cluster status` shows the nodes{more}.")))
    }

    /// Adds the broker address to errors caused by a missing response.
    pub fn failure(&self, e: &Error) -> Failure {
        match e.code {
            Code::TRANSPORT | Code::ALL_BROKERS_DOWN | Code::RESOLVE | Code::TIMED_OUT => {
                let at = if e.message().contains(&self.bootstrap) {
                    String::new()
                } else {
                    format!(" ({})", self.bootstrap)
                };
                let failure =
                    Failure::new(format!("The broker does not respond{at}: {}", e.message()));

                // Some errors already name a more specific cause.
                if e.typed_cause() == Some(Cause::SecurityProtocol) {
                    return failure;
                }
                if let Some(others) = self.diagnose_timeout(e) {
                    return others;
                }
                failure.hint(
                    "Is it a Kafka-protocol broker? If it requires TLS or authentication, set \
                     -X security.protocol=SASL_SSL and the credentials. WELLHEAD_LOG=debug \
                     shows details; --timeout SECONDS waits longer.",
                )
            }

            Code::AUTHENTICATION => {
                let failure = Failure::new(format!("Authentication failed: {}", e.message()));
                if self
                    .properties
                    .iter()
                    .any(|(k, _)| k.starts_with("sasl.") || k == "security.protocol")
                {
                    return failure;
                }
                failure.hint(
                    "Put the credentials in a file for -F: security.protocol, \
                     sasl.mechanism=SCRAM-SHA-512, sasl.username and sasl.password.",
                )
            }
            _ => Failure::from(e.clone()),
        }
    }

    /// The failure for a topic that is not there: it offers the nearest name.
    pub fn no_such_topic(&self, admin: &Admin, name: &str) -> Failure {
        self.no_such_topic_of(admin, name, &mut NameSuggester::default())
    }
    fn no_such_topic_of(
        &self,
        admin: &Admin,
        name: &str,
        suggester: &mut NameSuggester,
    ) -> Failure {
        let failure = Failure::new(format!("There is no topic \"{name}\""));
        let all = || {
            admin
                .metadata(None, self.timeout)
                .map(|m| m.topics.iter().map(|t| t.name.to_string()).collect())
                .ok()
        };
        match suggester.nearest(name, all) {
            Suggestion::Nearest(near) => failure.hint(format!("Did you mean \"{near}\"?")),
            Suggestion::NoMatch => failure.hint(format!(
                "`wellhead topic list` shows them; `wellhead topic create {name}` creates it."
            )),
            Suggestion::Skipped => failure,
        }
    }
    /// The failure of something about one topic.
    pub fn topic_failure(&self, admin: &Admin, name: &str, e: &Error) -> Failure {
        self.topic_failure_of(admin, name, e, &mut NameSuggester::default())
    }
    /// As `topic_failure`, for one of many.
    pub fn topic_failure_of(
        &self,
        admin: &Admin,
        name: &str,
        e: &Error,
        suggester: &mut NameSuggester,
    ) -> Failure {
        match e.code {
            Code::UNKNOWN_TOPIC_OR_PART | Code::UNKNOWN_TOPIC | Code::UNKNOWN_TOPIC_ID => {
                self.no_such_topic_of(admin, name, suggester)
            }
            Code::TOPIC_EXCEPTION if wellhead_base::ids::topic_name_valid(name) => {
                Failure::new(format!("Cannot use the topic name \"{name}\": {}", e.message()))
            }
            Code::TOPIC_EXCEPTION => Failure::new(format!("\"{name}\" is not a valid topic name"))
                .hint("Names have 1 to 249 of a-z A-Z 0-9 . _ -"),
            _ => self.failure(e),
        }
    }
}

/// Suggests the nearest existing name. The names are fetched once, and only the first few misses
/// are compared, since a cleanup script may name thousands.
#[derive(Default)]
pub struct NameSuggester {
    /// None until first requested.
    names: Option<Vec<String>>,
    made: usize,
}
/// Names that are compared with all others.
const SUGGESTIONS_MAX: usize = 5;

pub enum Suggestion {
    Nearest(String),
    NoMatch,
    Skipped,
}

impl NameSuggester {
    pub fn nearest(&mut self, name: &str, all: impl FnOnce() -> Option<Vec<String>>) -> Suggestion {
        self.made += 1;
        if self.made > SUGGESTIONS_MAX {
            return Suggestion::Skipped;
        }
        if self.names.is_none() {
            self.names = all();
        }
        let Some(names) = &self.names else { return Suggestion::Skipped };
        match props::nearest(names.iter().map(String::as_str), name) {
            Some(near) if near != name => Suggestion::Nearest(near.to_owned()),
            _ => Suggestion::NoMatch,
        }
    }
}

pub fn no_majority() -> Failure {
    Failure::new(
        "The metadata quorum has no majority: the cluster accepts no metadata changes",
    )
    .hint(
        "`wellhead cluster status` shows the nodes. If a majority of the voters is lost for good, \
         `wellhead cluster recover` continues from a surviving node.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_port_is_named() {
        // A port that was ours a moment ago and that nothing listens on now.
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let global = Global {
            bootstrap: Some(format!("127.0.0.1:{port}")),
            timeout: 5,
            ..Global::default()
        };
        let message = Cluster::new(&global).check_reachable().unwrap_err().to_string();
        assert!(
            message.contains(&format!("127.0.0.1:{port}"))
                && message.contains("connection refused")
                && message.contains("wellhead serve"),
            "{message}"
        );
    }

    #[test]
    fn names_are_fetched_once_and_comparisons_are_bounded() {
        let (mut suggester, mut asked) = (NameSuggester::default(), 0);
        let mut looked = 0;
        for _ in 0..1_000 {
            let offer = suggester.nearest("ordrs", || {
                asked += 1;
                Some(vec!["orders".to_owned()])
            });
            looked += usize::from(matches!(offer, Suggestion::Nearest(n) if n == "orders"));
        }
        assert_eq!((asked, looked), (1, SUGGESTIONS_MAX));
    }

    #[test]
    fn an_open_port_among_several_is_enough() {
        let open = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let global = Global {
            bootstrap: Some(format!("127.0.0.1:1, {}", open.local_addr().unwrap())),
            timeout: 5,
            ..Global::default()
        };
        Cluster::new(&global).check_reachable().unwrap();
    }

    #[test]
    fn explicit_settings_take_precedence() {
        let mut global = Global {
            timeout: 5,
            property: vec![
                ("bootstrap.servers".into(), "a:1".into()),
                ("linger.ms".into(), "7".into()),
            ],
            ..Global::default()
        };
        assert_eq!(Cluster::new(&global).bootstrap, "a:1");
        global.bootstrap = Some("b:2".into());
        let c = Cluster::new(&global);
        assert_eq!(c.bootstrap, "b:2");
        let p = c.properties(&[("linger.ms", "1")]);
        assert_eq!(p.iter().filter(|(k, _)| k == "bootstrap.servers").count(), 1);
        assert_eq!(
            p.last().unwrap(),
            &("linger.ms".to_owned(), "7".to_owned()),
            "-X goes last, so that it wins"
        );
    }
}
