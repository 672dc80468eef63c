//! `settings.json`: the broker properties that a directory's data depends on. They apply to every
//! later broker that does not set them, so that a reader neither deletes a service's records nor
//! misses its bucket.
//!
//! A limit is remembered only if it keeps more than its default. Otherwise one run with a short
//! retention would delete the records of each later program that relies on the default.
//!
//! They are in a file because a broker needs its bucket before it loads the metadata, and because
//! dynamic configs would take precedence over a program's properties.

pub(crate) mod limits;

use super::Config;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::Path;
use wellhead_base::props::{Properties, broker, topic};
use wellhead_base::{Code, Error, Result};

pub(crate) type Values = BTreeMap<String, String>;

pub(crate) const FILE: &str = "settings.json";
pub(crate) const FILE_MODE: u32 = 0o660;
pub(crate) const TIER_CONNECTION: &str = "wellhead.tier.connection";
const TIER_READ_ONLY: &str = "wellhead.tier.read.only";
pub(crate) const TIER_ALL_TOPICS: &str = "log.remote.storage.enable";

/// Which values of a property are remembered.
#[derive(Clone, Copy)]
enum Rule {
    Any,
    Only(&'static str),
    /// A negative value means no limit.
    AboveDefault,
    /// The same for the units of `retention.ms`, which are one setting.
    Retention,
}

const RULES: &[(&str, Rule)] = &[
    ("log.retention.ms", Rule::Retention),
    ("log.retention.minutes", Rule::Retention),
    ("log.retention.hours", Rule::Retention),
    ("log.cleanup.policy", Rule::Only("compact")),
    ("log.cleaner.enable", Rule::Only("false")),
    ("log.cleaner.delete.retention.ms", Rule::AboveDefault),
    ("log.cleaner.min.cleanable.ratio", Rule::AboveDefault),
    ("log.cleaner.min.compaction.lag.ms", Rule::AboveDefault),
    ("log.message.timestamp.type", Rule::Only("LogAppendTime")),
    ("log.message.timestamp.after.max.ms", Rule::AboveDefault),
    ("message.max.bytes", Rule::AboveDefault),
    ("offsets.retention.minutes", Rule::AboveDefault),
    ("producer.id.expiration.ms", Rule::AboveDefault),
    ("transactional.id.expiration.ms", Rule::AboveDefault),
    ("group.share.delivery.count.limit", Rule::AboveDefault),
    ("group.share.max.delivery.count.limit", Rule::AboveDefault),
    ("errors.deadletterqueue.auto.create.topics.enable", Rule::Only("true")),
    ("errors.deadletterqueue.topic.name.prefix", Rule::Any),
    (TIER_CONNECTION, Rule::Any),
    (TIER_READ_ONLY, Rule::Only("true")),
    (TIER_ALL_TOPICS, Rule::Any),
    ("wellhead.tier.interval.ms", Rule::Any),
    ("wellhead.tier.deleted.retention.ms", Rule::AboveDefault),
];

/// The keys of the bucket's connection that are stored. Any other key may be a secret.
const LOCATION_KEYS: [&str; 6] =
    ["url", "endpoint", "region", "virtual.hosted", "sse.kms.key.id", "ssl.ca.location"];
const PROVIDER_KEYS: [&str; 5] = [
    "credentials",
    "credentials.endpoint",
    "credentials.file",
    "credentials.token.file",
    "role.arn",
];

/// The content of the file.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RememberedSettings {
    properties: Values,
    /// The properties from a server's configuration. Its next configuration replaces all of them.
    set_by_server: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
}

/// How this release found a directory whose last broker had stored no settings.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Upgrade {
    /// When that broker is last known to have run.
    pub last_run_ms: i64,
    pub upgraded_ms: i64,
    /// The files were copied from another directory in between.
    pub was_copied: bool,
}

impl RememberedSettings {
    /// `dir` is the metadata directory. Blocks on the disk.
    pub fn read(dir: &Path) -> Result<Self> {
        let path = dir.join(FILE);
        let reason = match std::fs::read(&path).map(|bytes| serde_json::from_slice(&bytes)) {
            Ok(Ok(settings)) => return Ok(settings),
            Ok(Err(e)) => e.to_string(),
            // Opening an unusable directory gives the better error.
            Err(e) if e.kind() == ErrorKind::NotFound || std::fs::read_dir(dir).is_err() => {
                return Ok(Self::default());
            }
            Err(e) => e.to_string(),
        };
        let message = format!(
            "cannot read the directory's settings in {}: {reason}. Restore that file, or delete it \
             and open the directory with all of its broker properties",
            path.display()
        );
        Err(Error::new(Code::FS, message))
    }

    pub fn encode(&self) -> String {
        serde_json::to_string_pretty(self).expect("the keys are strings") + "\n"
    }

    /// Adds to `config` the settings that it leaves open. Returns what to remember from now on.
    pub fn apply(&self, config: &mut Config, is_server: bool) -> Result<Self> {
        let stated = config.stated();
        let mut properties = self.properties.clone();
        properties.retain(|name, _| !(is_server && self.set_by_server.contains(name)));
        properties.retain(|name, _| !is_overridden(name, &stated));
        let bucket = stated.get(TIER_CONNECTION).or(properties.get(TIER_CONNECTION)).cloned();
        properties.retain(|name, _| match broker::parse_connection_property(name) {
            Some((connection, _)) => Some(connection) == bucket.as_deref(),
            None => true,
        });
        config.inherit(&properties)?;

        let mut own = config.bucket_properties();
        own.retain(|name, _| stated.contains_key(name));
        own.extend(stated.clone().into_iter().filter(|(name, _)| is_remembered(name, &stated)));
        own.retain(|name, _| !config.cleared.contains(&name.as_str()));
        properties.extend(own.clone());

        let is_unchanged = |name: &&String| properties.get(*name) == self.properties.get(*name);
        let set_by_server = if is_server {
            own.into_keys().collect()
        } else {
            self.set_by_server.iter().filter(is_unchanged).cloned().collect()
        };
        Ok(Self { properties, set_by_server, upgrade: self.upgrade })
    }

    pub fn has_retention(&self) -> bool {
        is_overridden("log.retention.ms", &self.properties)
    }

    /// The settings that a server's operator has removed from `config`.
    pub fn removed_from(&self, config: &Config) -> Vec<&str> {
        let stated = config.stated();
        let names = self.set_by_server.iter().map(String::as_str);
        names.filter(|name| rule(name).is_some() && !is_overridden(name, &stated)).collect()
    }

    /// Adds the limits of a restored cluster that the directory does not have.
    pub fn with_restored(&self, limits: &Values) -> Self {
        self.with_attached(limits, &self.properties)
    }

    /// Adds the limits of an attached process that its `owner` does not set. That process may
    /// never run the broker, but its records depend on them.
    pub fn with_attached(&self, stated: &Values, owner: &Values) -> Self {
        let mut added = stated.clone();
        added.retain(|name, value| {
            // Only a broker that starts has checked its bucket.
            is_limit(name)
                && !value.is_empty()
                && is_remembered(name, stated)
                && !is_overridden(name, owner)
                && self.properties.get(name) != Some(&*value)
        });

        let mut settings = self.clone();
        settings.properties.retain(|name, _| !is_overridden(name, &added));
        settings.set_by_server.retain(|name| !is_overridden(name, &added));
        settings.properties.extend(added);
        settings
    }
}

impl Config {
    /// Whether the program says how long records are kept, even if that is the default.
    pub(crate) fn states_retention(&self) -> bool {
        is_overridden("log.retention.ms", &self.stated())
    }

    /// The values that decide what periodic work deletes, as one text.
    pub(crate) fn deletion_limits(&self) -> String {
        let limits = self.properties.iter().filter(|(name, _)| {
            ["retention", "log.clean", "expiration"].iter().any(|part| name.contains(part))
                && !["interval.ms", "backoff.ms"].iter().any(|end| name.ends_with(end))
        });
        limits.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
    }

    /// The program's own properties, including those that it has cleared.
    fn stated(&self) -> Values {
        let mut own = self.static_values();
        own.retain(|name, _| !self.inherited.contains_key(name));
        own
    }

    /// The same, with those that it inherits from the directory.
    fn static_values(&self) -> Values {
        let all = self.cleared.iter().map(|name| (*name, "")).chain(self.properties.iter());
        let all = all.map(|(name, value)| (name.to_owned(), value.to_owned()));
        all.chain(self.connections.iter().cloned()).collect()
    }

    /// Skips the properties of a later release.
    fn inherit(&mut self, remembered: &Values) -> Result<()> {
        let mut pairs: Vec<(&str, &str)> = self.properties.iter().collect();
        for (name, value) in remembered {
            if broker::parse_connection_property(name).is_some() {
                self.connections.push((name.clone(), value.clone()));
            } else if rule(name).is_some() {
                pairs.push((name, value));
            }
        }
        self.properties = Properties::read(&[broker::TABLE, broker::UNUSED], pairs)
            .map_err(|e| Error::new(e.code, format!("the directory's {FILE}: {}", e.message())))?;
        self.inherited.clone_from(remembered);
        Ok(())
    }

    /// The connection of tiered storage, without secrets and with absolute paths.
    fn bucket_properties(&self) -> Values {
        let keys = self.connections.iter().filter_map(|(name, value)| {
            let (connection, key) = broker::parse_connection_property(name)?;
            (Some(connection) == self.given(TIER_CONNECTION)).then_some((key, (name, value)))
        });
        let mut keys: BTreeMap<_, _> = keys.collect();
        // On ECS, the endpoint's path is all that protects the credentials.
        let is_secret = keys.get("credentials").is_some_and(|(_, value)| *value == "container")
            && !keys.contains_key("credentials.token.file");
        keys.retain(|key, _| {
            LOCATION_KEYS.contains(key) || PROVIDER_KEYS.contains(key) && !is_secret
        });

        let stored = keys.into_iter().map(|(key, (name, value))| match key {
            "credentials.file" | "credentials.token.file" => {
                (name.clone(), self.working_dir.resolve(value).to_string_lossy().into_owned())
            }
            _ => (name.clone(), value.clone()),
        });
        stored.collect()
    }
}

/// The canonical name of a property that an empty value makes a directory forget.
pub(super) fn clearable(name: &str) -> Option<&'static str> {
    broker::find(name).map(|property| property.name).filter(|name| rule(name).is_some())
}

fn rule(name: &str) -> Option<Rule> {
    RULES.iter().find(|(known, _)| *known == name).map(|(_, rule)| *rule)
}

/// Whether a property can be remembered, and does not select the bucket or its use.
fn is_limit(name: &str) -> bool {
    rule(name).is_some() && ![TIER_CONNECTION, TIER_READ_ONLY, TIER_ALL_TOPICS].contains(&name)
}

fn is_remembered(name: &str, stated: &Values) -> bool {
    let number = |text: &str| text.parse::<f64>().ok();
    let default = |name| broker::find(name).and_then(|property| number(property.default));
    let exceeds = |value: f64, default: Option<f64>| value < 0.0 || Some(value) > default;
    match rule(name) {
        None => false,
        Some(Rule::Any) => true,
        Some(Rule::Only(value)) => stated[name] == value,
        Some(Rule::AboveDefault) => {
            number(&stated[name]).is_some_and(|value| exceeds(value, default(name)))
        }
        Some(Rule::Retention) => {
            let finest = topic::broker_synonyms("retention.ms").iter().find_map(|(unit, ms)| {
                Some((*unit, number(stated.get(*unit)?)? * *ms as f64 / 3_600_000.0))
            });
            let default_hours = default("log.retention.hours");
            finest.is_some_and(|(unit, hours)| unit == name && exceeds(hours, default_hours))
        }
    }
}

/// Whether a program's properties replace or clear the remembered property `name`.
fn is_overridden(name: &str, stated: &Values) -> bool {
    if stated.contains_key(name) {
        return true;
    }
    if let Some((_, key)) = broker::parse_connection_property(name) {
        let prefix = &name[..name.len() - key.len()];
        let has = |key: &str| stated.contains_key(&format!("{prefix}{key}"));
        let has_credentials = has("credentials") || has("access.key.id");
        return has("url") || has_credentials && PROVIDER_KEYS.contains(&key);
    }

    let is_retention = |name: &str| matches!(rule(name), Some(Rule::Retention));
    match name {
        TIER_READ_ONLY => stated.contains_key(TIER_CONNECTION),
        TIER_ALL_TOPICS => stated.get(TIER_CONNECTION).is_some_and(String::is_empty),
        _ => is_retention(name) && stated.keys().any(|name| is_retention(name)),
    }
}
