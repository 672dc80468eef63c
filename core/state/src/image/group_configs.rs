//! Dynamic group configs (Kafka's `GroupConfigManager`): storage, validation and resolution.
//!
//! A config may be set before its group exists, and outlives any group but a queue. A value outside
//! the broker's bounds is rejected when it is set, and clamped if the bounds have changed since
//! (KIP-1240).

use super::queues::{QUEUE_TOPICS, is_queue};
use super::{GroupSettings, MetadataImage, ShareOffsetReset, Topic, api_error, set_or_remove};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::ids::topic_name_valid;
use wellhead_base::props::{self, broker, group};
use wellhead_base::{Code, Error};

/// The topic config that lets share groups write dead letters to a topic.
pub const DEAD_LETTER_OPT_IN: &str = "errors.deadletterqueue.group.enable";

type Configs = BTreeMap<String, String>;

/// The broker properties that supply the defaults and bounds of group configs.
#[derive(Debug, Clone)]
pub struct GroupDefaults {
    properties: BrokerProperties,
    pub(super) settings: Arc<GroupSettings>,
}

/// The validated properties that are set.
#[derive(Debug, Clone)]
struct BrokerProperties(Configs);

/// One group's configs, and the settings that result from them on this node.
#[derive(Debug, Clone)]
pub(super) struct ConfiguredGroup {
    configs: Configs,
    settings: Arc<GroupSettings>,
}

impl Default for GroupDefaults {
    fn default() -> Self {
        Self::new([])
    }
}

impl GroupDefaults {
    /// Takes a broker's validated properties.
    pub fn new<'a>(properties: impl IntoIterator<Item = (&'static str, &'a str)>) -> Self {
        Self::of(
            properties.into_iter().map(|(name, value)| (name.into(), value.into())).collect_btree(),
        )
    }

    fn of(mut properties: Configs) -> Self {
        properties.retain(|name, _| affects_groups(name));
        let properties = BrokerProperties(properties);
        Self { settings: properties.settings(&Configs::new()), properties }
    }
}

impl BrokerProperties {
    fn get(&self, name: &str) -> &str {
        let default = || broker::find(name).map_or("", |p| p.default);
        self.0.get(name).map_or_else(default, String::as_str)
    }

    /// A queue has wider limits than Kafka's defaults, unless the operator has set them.
    fn get_for(&self, configs: &Configs, name: &str) -> &str {
        let of_queue = match name {
            "group.share.min.delivery.count.limit" => "1",
            "group.share.max.delivery.count.limit" => "1000",
            // Each worker has a session on each of the queue's leaders.
            "group.share.max.size" => self.get("group.share.max.share.sessions"),
            _ => return self.get(name),
        };
        if is_queue(configs) && !self.0.contains_key(name) { of_queue } else { self.get(name) }
    }

    fn bounds(&self, configs: &Configs, name: &str) -> (i64, i64) {
        let [min, max] = group::bounds(name).map(|p| self.get_for(configs, p?.name).parse().ok());
        (min.unwrap_or(i64::MIN), max.unwrap_or(i64::MAX))
    }

    /// The effective value of a group config or broker property.
    fn resolve(&self, configs: &Configs, name: &str) -> String {
        let Some(property) = props::find(group::TABLE, name) else {
            return self.get_for(configs, name).into();
        };
        // Kafka's controllers store values that are not canonical.
        let own = configs.get(name).and_then(|value| property.check(value).ok());
        let of_broker = group::broker_synonym(name).and_then(|p| self.0.get(p.name));
        if let (None, Some(value)) = (&own, of_broker) {
            return value.clone();
        }
        let value = own.unwrap_or_else(|| property.default.into());
        let (min, max) = self.bounds(configs, name);
        match value.parse::<i64>() {
            Ok(n) if n < min => min.to_string(),
            Ok(n) if n > max => max.to_string(),
            _ => value,
        }
    }

    fn settings(&self, configs: &Configs) -> Arc<GroupSettings> {
        Arc::new(GroupSettings::read(is_queue(configs), |name| self.resolve(configs, name)))
    }
}

impl MetadataImage {
    /// The effective settings of any group id. This costs one map lookup.
    pub fn group_settings(&self, group: &str) -> &Arc<GroupSettings> {
        self.groups.get(group).map_or(&self.group_defaults.settings, |g| &g.settings)
    }

    /// The configs that are set for a group.
    pub fn group_configs(&self, group: &str) -> &Configs {
        static NONE: Configs = Configs::new();
        self.groups.get(group).map_or(&NONE, |g| &g.configs)
    }

    /// The effective value of one group config.
    pub fn group_config(&self, group: &str, name: &str) -> String {
        let configs = self.group_configs(group);
        if name == QUEUE_TOPICS {
            return self.queue_topic_names(group, configs).join(",");
        }
        self.group_defaults.properties.resolve(configs, name)
    }

    /// The groups that have configs, in order.
    pub fn configured_groups(&self) -> impl Iterator<Item = (&str, &Configs)> {
        self.groups.iter().map(|(id, group)| (&**id, &group.configs))
    }

    /// Looks up a topic for dead letters (KIP-1191). None means that the broker may create it, with
    /// [`DEAD_LETTER_OPT_IN`].
    pub fn dead_letter_topic(&self, name: &str) -> Result<Option<&Arc<Topic>>, Error> {
        self.check_dead_letter_name(name)?;
        let is_true = |value: &str| value.eq_ignore_ascii_case("true");
        let create = self.broker_property("errors.deadletterqueue.auto.create.topics.enable");
        match self.topic(name) {
            Some(t) if t.configs.get(DEAD_LETTER_OPT_IN).is_some_and(|v| is_true(v)) => Ok(Some(t)),
            Some(_) => Err(invalid(format!(
                "The topic {name} does not accept dead letters: set {DEAD_LETTER_OPT_IN}=true on it"
            ))),
            None if is_true(create) => Ok(None),
            None => Err(api_error(
                Code::UNKNOWN_TOPIC_OR_PARTITION,
                format!(
                    "The dead-letter topic {name} does not exist: create it with \
                     {DEAD_LETTER_OPT_IN}=true"
                ),
            )),
        }
    }

    fn check_dead_letter_name(&self, name: &str) -> Result<(), Error> {
        const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
        let prefix = self.broker_property(PREFIX);
        let rule = if !topic_name_valid(name) || name.starts_with("__") {
            "be a valid topic name that does not start with __".to_owned()
        } else if !name.starts_with(prefix) {
            format!("start with \"{prefix}\" ({PREFIX})")
        } else {
            return Ok(());
        };
        Err(invalid(format!("The dead-letter topic name \"{name}\" must {rule}")))
    }

    /// The current value of one of the properties in [`GroupDefaults`].
    pub(super) fn broker_property(&self, name: &str) -> &str {
        self.group_defaults.properties.get(name)
    }

    /// Checks what the property table cannot express, for the values that differ from the current.
    pub(super) fn check_group_configs(&self, group: &str, next: &Configs) -> Result<(), Error> {
        let (properties, current) = (&self.group_defaults.properties, self.group_configs(group));
        for (name, value) in next.iter().filter(|(name, value)| current.get(*name) != Some(value)) {
            let (min, max) = properties.bounds(next, name);
            let [min_name, max_name] = group::bounds(name).map(|p| p.map_or("", |p| p.name));
            let rule = match (name.as_str(), value.parse::<i64>()) {
                (_, Ok(n)) if n < min => format!("greater than or equal to {min_name} ({min})"),
                (_, Ok(n)) if n > max => format!("less than or equal to {max_name} ({max})"),
                ("share.auto.offset.reset", _) if ShareOffsetReset::parse(value).is_none() => {
                    "earliest, latest or by_duration:PnDTnHnMn.nS".to_owned()
                }
                ("errors.deadletterqueue.topic.name", _) if !value.trim().is_empty() => {
                    self.check_dead_letter_name(value.trim())?;
                    continue;
                }
                (QUEUE_TOPICS, _) if !value.split_terminator(',').all(topic_name_valid) => {
                    "a list of topic names".to_owned()
                }
                _ => continue,
            };
            return Err(invalid(format!("Invalid value {value}: {name} must be {rule}")));
        }
        for protocol in ["consumer", "share", "streams"] {
            let names =
                ["session.timeout", "heartbeat.interval"].map(|n| format!("{protocol}.{n}.ms"));
            let [timeout, interval] =
                names.each_ref().map(|n| properties.resolve(next, n).parse::<i32>().unwrap_or(0));
            if timeout <= interval && names.iter().any(|n| next.get(n) != current.get(n)) {
                return Err(invalid(format!(
                    "{} ({timeout}) must be greater than {} ({interval})",
                    names[0], names[1]
                )));
            }
        }
        Ok(())
    }

    /// Resolves all groups again if this dynamic broker config, which has changed, affects them.
    pub(super) fn refresh_group_defaults(&mut self, name: &str) {
        if !affects_groups(name) {
            return;
        }
        let mut properties = self.settings.groups.properties.0.clone();
        for scope in [None, Some(self.settings.node_id)] {
            for (name, value) in self.broker_configs(scope).into_iter().flatten() {
                let valid =
                    broker::find(name).filter(|p| p.dynamic).and_then(|p| p.check(value).ok());
                properties.extend(valid.map(|value| (name.clone(), value)));
            }
        }
        self.group_defaults = Arc::new(GroupDefaults::of(properties));
        for group in Arc::make_mut(&mut self.groups).values_mut().map(Arc::make_mut) {
            group.settings = self.group_defaults.properties.settings(&group.configs);
        }
    }

    pub(super) fn replay_group_config(&mut self, group: &str, name: &str, value: Option<&str>) {
        let mut configs = self.group_configs(group).clone();
        set_or_remove(&mut configs, name, value);
        let groups = Arc::make_mut(&mut self.groups);
        if configs.is_empty() {
            groups.remove(group);
        } else {
            let settings = self.group_defaults.properties.settings(&configs);
            groups.insert(group.into(), Arc::new(ConfiguredGroup { configs, settings }));
        }
    }
}

fn affects_groups(name: &str) -> bool {
    name.starts_with("group.") || name.starts_with("errors.deadletterqueue.")
}

fn invalid(message: String) -> Error {
    api_error(Code::INVALID_CONFIG, message)
}
