//! Feature levels and UpdateFeatures (KIP-584). `metadata.version`, `transaction.version`,
//! `wellhead.version` and those of the group protocols are supported; other features written by
//! Kafka are preserved but not advertised.

use super::brokers::APACHE_KAFKA_MARKER;
use super::compat::{
    CATALOG_LEVEL, GROUPS_LEVEL, KEY_INDEX_LEVEL, TIER_LEVEL, TRANSACTION_VERSION,
    TRANSACTIONS_LEVEL, WELLHEAD_VERSION, protects_catalog, supports_groups, supports_transactions,
};
use super::group_protocols::GroupProtocol;
use super::{
    Broker, Decision, FeatureRange, METADATA_VERSION, MetadataImage, Record, TRANSACTIONS_TOPIC,
    api_error,
};
use wellhead_base::{Code, Error};

/// Declared by Apache Kafka's brokers, and by ours under its controllers.
pub(super) const KRAFT_VERSION: &str = "kraft.version";

/// Unsupported Kafka features, which can only be set to level 0.
const SWITCHED_OFF: [&str; 1] = ["eligible.leader.replicas.version"];

/// The ranges that this node registers. Unsupported features are accepted at any level and ignored,
/// since a directory from Kafka may have them.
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
    /// The finalized level of `wellhead.version`: 0 while a node of release 2 may be a member.
    pub fn feature_level(&self) -> i16 {
        self.features.get(WELLHEAD_VERSION.0).copied().unwrap_or(0)
    }

    /// Whether the level of transactions is finalized, or needs no finalization.
    pub fn transactions_enabled(&self) -> bool {
        self.feature_level() >= TRANSACTIONS_LEVEL
            || self.enables_features_on_use()
                && self.nodes().all(|b| supports_transactions(&b.features))
    }

    /// Whether any log may have transactions, so that earlier releases must be kept out.
    pub fn transactions_in_use(&self) -> bool {
        self.topic(TRANSACTIONS_TOPIC).is_some() && self.transactions_enabled()
    }

    /// A finalized feature and level that `levels` does not support.
    pub fn unsupported_feature(&self, levels: &[FeatureRange]) -> Option<(&str, i16)> {
        // A cluster's first node may have used them before any level is finalized.
        if self.transactions_in_use() && !supports_transactions(levels) {
            return Some((WELLHEAD_VERSION.0, TRANSACTIONS_LEVEL));
        }
        let known = |name: &str, level: i16| {
            levels.iter().any(|l| l.feature == name && (l.min..=l.max).contains(&level))
        };
        if self.catalog().is_some() && !protects_catalog(levels) && !known(APACHE_KAFKA_MARKER, 1) {
            return Some((WELLHEAD_VERSION.0, CATALOG_LEVEL));
        }
        if self.group_protocols_in_use() && !supports_groups(levels) {
            return Some((WELLHEAD_VERSION.0, GROUPS_LEVEL));
        }
        if !known(WELLHEAD_VERSION.0, KEY_INDEX_LEVEL)
            && !known(APACHE_KAFKA_MARKER, 1)
            && self.topics().any(|topic| topic.key_partitioner().is_some())
        {
            return Some((WELLHEAD_VERSION.0, KEY_INDEX_LEVEL));
        }
        if !known(WELLHEAD_VERSION.0, TIER_LEVEL) && self.archives().next().is_some() {
            return Some((WELLHEAD_VERSION.0, TIER_LEVEL));
        }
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
        let only_ours = self.nodes().all(|b| b.supports(WELLHEAD_VERSION.0, TRANSACTIONS_LEVEL));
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
                Ok(Some(self.feature_record(feature.name, update.level)))
            }
            std::cmp::Ordering::Greater => Err("Can't downgrade to a newer version.".into()),
            std::cmp::Ordering::Less => Err("Can't downgrade the version of this feature without \
                                             setting the upgrade type to either safe or unsafe \
                                             downgrade."
                .into()),
        }
    }
}
