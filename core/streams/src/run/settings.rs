//! The streams properties that have no field in `Config`, whose fields are fixed by its releases.
//! They travel in `Config::client`, and no client receives them.

use super::Config;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_streams_engine::dead_letters::SkipList;
use wellhead_streams_engine::engine::RejectionPolicy;
use wellhead_streams_plan::Checked;

/// The default `commit.interval.ms`.
pub const COMMIT_INTERVAL_MS: i64 = 1_000;
/// That with exactly-once. As in Kafka Streams, consumers see output only after its commit.
pub const TRANSACTION_MS: i64 = 100;
/// The simulations use budgets that hold a few keys.
const STATE_BYTES_MIN: usize = if cfg!(test) { 1 } else { 1 << 20 };
/// The worker thread alone polls and produces, so more threads rarely help.
const DEFAULT_THREADS_MAX: usize = 8;
pub const COMMIT_PACING: &str = "commit.pacing";
pub const NAMES: &[&str] = &[
    COMMIT_PACING,
    "dead.letter.replay",
    "dead.letter.skip",
    "dead.letter.topic",
    "num.standby.replicas",
    "num.stream.threads",
    "query.listener",
    "query.scope",
    "sink.configs",
    "sink.exclusive",
    "state.disk.max.bytes",
    "state.max.bytes",
    "state.version",
    "thread.nice",
    "writer.timeout.ms",
];

#[derive(Clone, Debug, Default)]
pub struct Settings {
    commit_pacing: Option<bool>,
    pub standby_replicas: usize,
    pub query_listener: QueryListener,
    pub query_scope: QueryScope,
    pub dead_letters: DeadLetterSettings,
    /// Those of the sinks that the application may not describe.
    pub sink_configs: TopicConfigs,
    /// 0 selects the default.
    pub stream_threads: usize,
    /// The nice value of the processing thread, on Linux. 0 leaves it unchanged.
    pub thread_nice: i32,
    /// `transactional.id` is set. A successor with the same ids replaces this process, which must
    /// therefore fail where others recover: initializing again would fence that successor.
    pub fixed_identity: bool,
    /// Nothing else writes to the sinks of tables.
    exclusive_sinks: bool,
    /// The memory budget of all state stores.
    pub state_max_bytes: Option<usize>,
    /// How long a program that writes a source may hold the watermark without a commit.
    pub writer_timeout_ms: Option<i64>,
    pub state_version: StateVersion,
    /// The greatest size of the spill file.
    pub disk_max_bytes: Option<u64>,
}

impl Settings {
    pub fn parse(properties: &[(String, String)]) -> Result<Settings> {
        let mut settings = Settings::default();

        for (name, value) in properties {
            match name.as_str() {
                "dead.letter.replay" => settings.dead_letters.replay.clone_from(value),
                "dead.letter.skip" => settings.dead_letters.skipped = SkipList::parse(value).into(),
                "dead.letter.topic" => {
                    settings.dead_letters.topic = Some(value.clone()).filter(|t| !t.is_empty());
                }
                "sink.configs" => {
                    settings.sink_configs =
                        serde_json::from_slice(value.as_bytes()).map_err(|e| {
                            Error::invalid_arg(format!(
                                r#"{name}: expected {{"topic": [["name", "value"]]}}: {e}"#
                            ))
                        })?;
                }
                "num.standby.replicas" => settings.standby_replicas = number(name, value, 0..=100)?,
                "num.stream.threads" => settings.stream_threads = number(name, value, 0..=256)?,
                "query.listener" => settings.query_listener = QueryListener::parse(value)?,
                "query.scope" => settings.query_scope = QueryScope::parse(value)?,
                "sink.exclusive" => settings.exclusive_sinks = boolean(name, value)?,
                COMMIT_PACING => settings.commit_pacing = Some(boolean(name, value)?),
                "state.version" => settings.state_version = StateVersion::parse(value),
                "thread.nice" => settings.thread_nice = number(name, value, 0..=19)?,
                "writer.timeout.ms" => {
                    settings.writer_timeout_ms = Some(number(name, value, 0..=i64::MAX)?);
                }
                "transactional.id" => settings.fixed_identity = !value.is_empty(),
                "state.disk.max.bytes" => {
                    settings.disk_max_bytes =
                        Some(number(name, value, 0..=u64::MAX)?).filter(|bytes| *bytes > 0);
                }
                "state.max.bytes" => {
                    settings.state_max_bytes = (value != "0")
                        .then(|| number(name, value, STATE_BYTES_MIN..=usize::MAX / 2))
                        .transpose()?;
                }
                _ => {}
            }
        }

        Ok(settings)
    }

    /// The maximum number of processing threads. The default respects CPU affinity and quotas.
    pub fn threads(&self) -> usize {
        match self.stream_threads {
            0 => {
                std::thread::available_parallelism().map_or(1, usize::from).min(DEFAULT_THREADS_MAX)
            }
            threads => threads,
        }
    }
}

fn boolean(name: &str, value: &str) -> Result<bool> {
    let parsed = value.to_ascii_lowercase().parse();
    parsed.map_err(|_| Error::invalid_arg(format!("{name}={value}: expected true or false")))
}

impl Config {
    /// Whether a slow commit may delay the next. An interval that a program has chosen bounds what
    /// a crash repeats, so by default it is kept.
    pub(super) fn paces_commits(&self) -> bool {
        let chosen = Settings::parse(&self.client).ok().and_then(|s| s.commit_pacing);
        let defaults = [Some(COMMIT_INTERVAL_MS), self.is_exactly_once().then_some(TRANSACTION_MS)];
        chosen.unwrap_or(defaults.contains(&Some(self.commit_interval_ms)))
    }

    pub(super) fn has_exclusive_sinks(&self) -> bool {
        Settings::parse(&self.client).is_ok_and(|settings| settings.exclusive_sinks)
    }
}

/// By topic.
pub type TopicConfigs = BTreeMap<String, Vec<(String, String)>>;

#[derive(Clone, Debug, Default)]
pub struct DeadLetterSettings {
    /// Receives a copy of each letter.
    pub topic: Option<String>,
    pub skipped: Arc<SkipList>,
    /// Unless it is empty, the letters that were stored under another value are replayed.
    pub replay: String,
}

impl DeadLetterSettings {
    pub fn check(&self, plan: &Checked, config: &Config) -> Result<()> {
        if !self.replay.is_empty() && !config.is_exactly_once() {
            let text = "dead.letter.replay needs processing.guarantee=exactly_once_v2";
            return Err(Error::invalid_arg(text));
        }
        let store = letter_store_topic(&config.application);
        let sinks = super::table_sinks::sink_nodes(plan).map(|(_, sink)| &sink.topic);
        let mut used = plan.sources().map(|(_, s)| &s.topic).chain(sinks).chain([&store]);
        match used.find(|topic| Some(*topic) == self.topic.as_ref()) {
            Some(topic) => Err(Error::invalid_arg(format!(
                "dead.letter.topic={topic}: the application already uses that topic"
            ))),
            None => Ok(()),
        }
    }

    pub fn policy(&self, is_stored_query: bool) -> RejectionPolicy {
        let (skipped, keeps_unreadable) = (self.skipped.clone(), self.topic.is_some());
        RejectionPolicy {
            skipped,
            has_queue: true,
            keeps_unreadable,
            keeps_future: is_stored_query,
        }
    }
}

/// The partitions that a scan of a table covers. A lookup always covers all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QueryScope {
    Local,
    #[default]
    All,
}

impl QueryScope {
    fn parse(value: &str) -> Result<QueryScope> {
        match value {
            "local" => Ok(QueryScope::Local),
            "all" => Ok(QueryScope::All),
            _ => Err(Error::invalid_arg(format!("query.scope={value}: use all or local"))),
        }
    }
}

/// Where a process serves the queries of the application's other processes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum QueryListener {
    /// A free port on the interface that leads to the brokers.
    #[default]
    Auto,
    None,
    Address(String, u16),
}

impl QueryListener {
    fn parse(value: &str) -> Result<QueryListener> {
        let address = || {
            let (host, port) = value.rsplit_once(':')?;
            let host = host.trim_matches(['[', ']']);
            let reachable = !matches!(host, "" | "0.0.0.0" | "::");
            reachable.then_some(QueryListener::Address(host.to_owned(), port.parse().ok()?))
        };
        match value {
            "auto" => Ok(QueryListener::Auto),
            "none" => Ok(QueryListener::None),
            _ => address().ok_or_else(|| {
                Error::invalid_arg(format!(
                    "query.listener={value}: use auto, none, or the HOST:PORT at which the other \
                     processes reach this one"
                ))
            }),
        }
    }
}

fn number<T: FromStr + PartialOrd + Display>(
    name: &str,
    value: &str,
    range: RangeInclusive<T>,
) -> Result<T> {
    value.parse().ok().filter(|n| range.contains(n)).ok_or_else(|| {
        let (min, max) = (range.start(), range.end());
        Error::invalid_arg(format!("{name}={value}: expected an integer from {min} to {max}"))
    })
}

/// The words of the property `state.version`. A new one causes a rebuild of all state. One of the
/// form `TOPIC=VERSION` also says that this source was filled again.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StateVersion(Vec<String>);

impl StateVersion {
    pub fn parse(text: &str) -> StateVersion {
        StateVersion(text.split_whitespace().map(str::to_owned).collect())
    }
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
    pub fn since(&self, recorded: &StateVersion) -> StateVersion {
        StateVersion(self.0.iter().filter(|word| !recorded.0.contains(word)).cloned().collect())
    }
    pub fn names_source(&self, topic: &str) -> bool {
        self.0.iter().any(|word| word.split_once('=').is_some_and(|(name, _)| name == topic))
    }
}

pub fn letter_store_topic(application: &str) -> String {
    format!("{application}-streams-dead-letters")
}
