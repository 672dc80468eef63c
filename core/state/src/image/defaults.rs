//! The cluster's defaults for the topic settings on which all replicas and the controller must
//! agree.
//!
//! Each node declares the values of its properties when it registers. The controller records the
//! safest of them, so that editing the nodes' files one at a time never gives two answers.
use super::{Broker, FeatureRange, MIN_ISR, MetadataImage, Record, ReplicationRules};
use crate::bugs::{self, Bug};

const DURABILITY: &str = "wellhead.durability";
const UNCLEAN: &str = "unclean.leader.election.enable";
/// The settings behind [`ReplicationRules`]. Topics and brokers use the same names.
pub const REPLICATION_SETTINGS: [&str; 3] = [MIN_ISR, DURABILITY, UNCLEAN];

impl ReplicationRules {
    /// Reads the three settings; one without a value has its default.
    pub fn read<T: AsRef<str>>(value: impl Fn(&'static str) -> Option<T>) -> Self {
        let is = |name, wanted: &str| value(name).is_some_and(|v| v.as_ref() == wanted);
        Self {
            min_isr: value(MIN_ISR).and_then(|v| v.as_ref().parse().ok()).unwrap_or(1),
            page_cache: is(DURABILITY, "page-cache"),
            unclean: is(UNCLEAN, "true"),
        }
    }

    /// The text of a setting, unless it has its default.
    fn value(self, name: &str) -> Option<String> {
        match name {
            MIN_ISR => (self.min_isr > 1).then(|| self.min_isr.to_string()),
            DURABILITY => self.page_cache.then(|| "page-cache".to_owned()),
            _ => self.unclean.then(|| "true".to_owned()),
        }
    }

    fn safest(self, other: Self) -> Self {
        Self {
            min_isr: self.min_isr.max(other.min_isr),
            page_cache: self.page_cache && other.page_cache,
            unclean: self.unclean && other.unclean,
        }
    }
}

/// A node's values as features `default/NAME=VALUE`: a registration has no other room for them.
pub fn declared_defaults(own: ReplicationRules) -> impl Iterator<Item = FeatureRange> {
    REPLICATION_SETTINGS.into_iter().filter_map(move |name| {
        Some(FeatureRange {
            feature: format!("{}={}", key(name), own.value(name)?),
            min: 0,
            max: 0,
        })
    })
}

fn key(name: &str) -> String {
    format!("default/{name}")
}

impl MetadataImage {
    /// The value that the nodes' own settings give one of [`REPLICATION_SETTINGS`].
    pub fn agreed_default(&self, name: &str) -> Option<&str> {
        self.controller_state(&key(name)).filter(|_| !bugs::on(Bug::NodeDefaultsIgnored))
    }

    /// The records that bring the agreed defaults up to date.
    pub fn agree_on_defaults(&self) -> Vec<Record> {
        let declared = self.nodes().filter(|b| !b.is_apache_kafka()).map(|b| self.declared_by(b));
        // Until a takeover from Apache Kafka is complete, the nodes do not all declare them.
        let Some(agreed) =
            declared.reduce(ReplicationRules::safest).filter(|_| self.feature_level() > 0)
        else {
            return Vec::new();
        };
        let changed = |name| {
            let (key, value) = (key(name), agreed.value(name));
            (self.controller_state(&key) != value.as_deref())
                .then(|| Record::controller_state(key, value))
        };
        REPLICATION_SETTINGS.into_iter().filter_map(changed).collect()
    }

    fn declared_by(&self, broker: &Broker) -> ReplicationRules {
        ReplicationRules::read(|name| {
            let dynamic = self.broker_configs(Some(broker.id)).and_then(|c| c.get(name));
            let prefix = format!("{}=", key(name));
            let in_file = || broker.features.iter().find_map(|l| l.feature.strip_prefix(&prefix));
            dynamic.map(String::as_str).or_else(in_file)
        })
    }
}
