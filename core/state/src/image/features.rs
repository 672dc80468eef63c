//! Feature levels and UpdateFeatures (KIP-584). `metadata.version`, `transaction.version`,
//! `wellhead.version` and those of the group protocols are supported; other features written by
//! Kafka are preserved but not advertised.

use super::brokers::APACHE_KAFKA_MARKER;
use super::group_protocols::GroupProtocol;
use super::{
    Broker, Decision, FeatureRange, METADATA_VERSION, MetadataImage, Record, TRANSACTIONS_TOPIC,
    WELLHEAD_VERSION, api_error,
};
use wellhead_base::{Code, Error};

/// Declared by Apache Kafka's brokers, and by ours under its controllers.
pub(super) const KRAFT_VERSION: &str = "kraft.version";

/// Tells clients that they may use protocol v2 (KIP-890).
const TRANSACTION_VERSION: (&str, i16) = ("transaction.version", 2);

/// Unsupported Kafka features, which can only be set to level 0.
const SWITCHED_OFF: [&str; 1] = ["eligible.leader.replicas.version"];

/// The ranges that this node registers. Unsupported features are accepted at any level and ignored,
/// since a directory from Kafka may have them. `Broker::is_wellhead` relies on that.
pub fn levels() -> Vec<FeatureRange> {
    let (name, newest) = METADATA_VERSION;
    let off = SWITCHED_OFF.iter().map(|name| FeatureRange {
        feature: (*name).to_owned(),
        min: 0,
        max: i16::MAX,
    });
    let groups = GroupProtocol::ALL.map(GroupProtocol::feature);
    let supported = [WELLHEAD_VERSION, TRANSACTION_VERSION]
        .into_iter()
        .chain(groups)
        .map(|(name, max)| FeatureRange { feature: name.to_owned(), min: 0, max });
    std::iter::once(FeatureRange { feature: name.to_owned(), min: 1, max: newest })
        .chain(supported)
        .chain(off)
        .collect()
}

/// The ranges registered with Apache Kafka's controllers.
pub fn levels_under_kafka() -> Vec<FeatureRange> {
    let mut levels = levels();
    levels.push(FeatureRange { feature: KRAFT_VERSION.to_owned(), min: 0, max: 1 });
    levels
}

/// A feature that is known here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Feature {
    pub name: &'static str,
    /// The levels that it may have, and the one that it has.
    pub min: i16,
    pub max: i16,
    pub level: i16,
}

/// `UpdateFeatures.UpgradeType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpgradeType {
    Unknown,
    Upgrade,
    /// A downgrade, safe or not: only a group protocol can be switched off.
    Downgrade,
}

/// One feature of UpdateFeatures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeatureUpdate {
    pub name: String,
    pub level: i16,
    pub upgrade: UpgradeType,
}

impl MetadataImage {
    /// The finalized level of `wellhead.version`. It is 0 for a standalone node, and under Apache
    /// Kafka's controllers.
    pub fn feature_level(&self) -> i16 {
        self.features.get(WELLHEAD_VERSION.0).copied().unwrap_or(0)
    }

    /// False while Apache Kafka's controllers have a broker that declares no `transaction.version`.
    pub fn transactions_enabled(&self) -> bool {
        self.feature_level() > 0
            || self.nodes().all(|b| {
                b.is_wellhead() || b.is_apache_kafka() || b.supports(TRANSACTION_VERSION.0, 1)
            })
    }

    /// Whether any log may have transactions.
    pub fn transactions_in_use(&self) -> bool {
        self.topic(TRANSACTIONS_TOPIC).is_some() && self.transactions_enabled()
    }

    /// Whether there is state that release 0.2 would lose or expose.
    pub fn needs_format_3(&self) -> bool {
        self.transactions_in_use() || self.catalog().is_some() || self.group_protocols_in_use()
    }

    /// Fails if one of Apache Kafka's brokers is registered, since it lacks these `features`.
    pub fn check_no_kafka_broker(&self, features: &str) -> Result<(), Error> {
        let Some(Broker { id, .. }) = self.nodes().find(|b| !b.is_wellhead()) else {
            return Ok(());
        };
        let message = format!(
            "{features} need Wellhead on all nodes, but node {id} runs Apache Kafka: replace or \
             remove it"
        );
        Err(api_error(Code::UNSUPPORTED_VERSION, message))
    }

    /// A finalized feature and level that `levels` does not support.
    pub fn unsupported_feature(&self, levels: &[FeatureRange]) -> Option<(&str, i16)> {
        let known = |name: &str, level: i16| {
            levels.iter().any(|l| l.feature == name && (l.min..=l.max).contains(&level))
        };
        self.features
            .iter()
            .filter(|(name, _)| *name != WELLHEAD_VERSION.0 || !known(APACHE_KAFKA_MARKER, 1))
            .find(|(name, level)| !known(name, **level))
            .map(|(name, level)| (name.as_str(), *level))
    }

    /// The features that are known here. A log without a record yet will begin with the newest
    /// level.
    pub fn features(&self) -> Vec<Feature> {
        let (name, newest) = METADATA_VERSION;
        let level = self.features.get(name).copied().unwrap_or(newest);
        // A level written by Kafka is never lowered, and raised only on request.
        let metadata = Feature { name, min: level.min(newest), max: level.max(newest), level };
        let ((name, max), level) = (WELLHEAD_VERSION, self.effective_feature_level());
        let ours = (level > 0 || !self.has_kraft_registrations()).then_some(Feature {
            name,
            min: level,
            max: max.max(level),
            level,
        });
        let groups = GroupProtocol::ALL.map(|protocol| self.group_feature(protocol));
        std::iter::once(metadata)
            .chain(self.transaction_version())
            .chain(groups)
            .chain(ours)
            .collect()
    }

    /// The newest level, unless there are Apache Kafka brokers, which follow the finalized one.
    fn transaction_version(&self) -> Option<Feature> {
        let (name, max) = TRANSACTION_VERSION;
        let only_ours = self.nodes().all(Broker::is_wellhead);
        let level =
            if only_ours { max } else { self.features.get(name).map_or(0, |l| max.min(*l)) };
        self.transactions_enabled().then_some(Feature { name, min: level, max, level })
    }

    /// All of `updates`, or an error and none of them, as Kafka does it.
    pub fn update_features(
        &self,
        updates: &[FeatureUpdate],
        validate_only: bool,
    ) -> Decision<Result<(), Error>> {
        let mut records = Vec::new();
        for update in updates {
            if let Some(disabling) = self.disable_group_protocol(update) {
                records.extend(disabling);
                continue;
            }
            match self.update_feature(update) {
                Ok(record) => records.extend(record),
                Err(why) => {
                    let why = format!(
                        "The update failed for all features since the following feature had an \
                         error: Invalid update version {} for feature {}. {why}",
                        update.level, update.name
                    );
                    return Decision {
                        records: Vec::new(),
                        response: Err(api_error(Code::INVALID_UPDATE_VERSION, why)),
                    };
                }
            }
        }
        if validate_only {
            records.clear();
        }
        Decision { records, response: Ok(()) }
    }

    /// The record that it takes, none where the feature has that level already.
    fn update_feature(&self, update: &FeatureUpdate) -> Result<Option<Record>, String> {
        if update.upgrade == UpgradeType::Unknown {
            return Err("The controller does not support the given upgrade type.".into());
        }
        if update.level < 0 {
            return Err("A feature version cannot be less than 0.".into());
        }

        let Some(feature) = self.features().into_iter().find(|f| f.name == update.name) else {
            // An absent feature is already at level 0.
            return if update.level == 0 && SWITCHED_OFF.contains(&update.name.as_str()) {
                Ok(None)
            } else {
                Err(format!(
                    "Local controller {} does not support this feature.",
                    self.settings.node_id
                ))
            };
        };
        if !(feature.min..=feature.max).contains(&update.level) {
            return Err(format!(
                "Local controller {} only supports versions {}-{}",
                self.settings.node_id, feature.min, feature.max
            ));
        }

        // Every node must be able to read the records that are written.
        let is_ours = update.name == WELLHEAD_VERSION.0;
        let behind = |b: &&Broker| {
            !(b.supports(&update.name, update.level) || is_ours && b.is_apache_kafka())
        };
        if let Some(b) = self.nodes().find(behind) {
            return Err(format!(
                "Broker {} does not support this level. Upgrade it first, or remove it from the \
                 cluster.",
                b.id
            ));
        }

        match update.level.cmp(&feature.level) {
            std::cmp::Ordering::Equal => Ok(None),
            std::cmp::Ordering::Greater if update.upgrade == UpgradeType::Upgrade => {
                Ok(Some(Record::Feature { name: feature.name.to_owned(), level: update.level }))
            }
            std::cmp::Ordering::Greater => Err("Can't downgrade to a newer version.".into()),
            std::cmp::Ordering::Less => Err("Can't downgrade the version of this feature without \
                                             setting the upgrade type to either safe or unsafe \
                                             downgrade."
                .into()),
        }
    }
}
