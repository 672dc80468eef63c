//! When a level of `wellhead.version` takes effect. Earlier releases cannot register after that, so
//! an upgraded cluster keeps its level until the operator finalizes the new one (KIP-778).

use super::compat::{CATALOG_LEVEL, WELLHEAD_VERSION};
use super::features::KRAFT_VERSION;
use super::{MetadataImage, Record, api_error};
use wellhead_base::{Code, Error};

/// A standalone node keeps a finalized level in the controller's state, because Apache Kafka
/// refuses a directory with an unknown feature.
const STANDALONE_LEVEL_KEY: &str = "finalized/wellhead.version";

impl MetadataImage {
    /// The finalized level, or that which a standalone node has reached.
    pub fn effective_feature_level(&self) -> i16 {
        if !self.is_standalone() {
            return self.feature_level();
        }
        let requested = self.controller_state(STANDALONE_LEVEL_KEY).and_then(|l| l.parse().ok());
        requested.max(self.uses_level_3_features().then_some(CATALOG_LEVEL)).unwrap_or(0)
    }

    /// Whether all nodes are upgraded, and the new features wait for the operator.
    pub fn awaits_finalization(&self) -> bool {
        !self.enables_features_on_use() && self.raise_feature_level().is_some()
    }

    /// The record that finalizes the newest level, if all nodes of ours support it.
    pub fn raise_feature_level(&self) -> Option<Record> {
        self.raise_to(WELLHEAD_VERSION.1)
    }

    fn raise_to(&self, level: i16) -> Option<Record> {
        let name = WELLHEAD_VERSION.0;
        let supported = self.nodes().all(|b| b.is_apache_kafka() || b.supports(name, level));
        (supported && !self.is_standalone() && self.feature_level() < level)
            .then(|| self.feature_record(name, level))
    }

    /// Raises the level if the change from `before` needs no operator. A cluster that is formed or
    /// taken over from Apache Kafka gets the newest level of its nodes, and a single node that of
    /// the features that it has used.
    pub(crate) fn raise_automatically(&self, before: &Self) -> Option<Record> {
        if !before.enables_features_on_use() {
            None
        } else if self.nodes().len() > before.nodes().len() || before.has_kraft_registrations() {
            (CATALOG_LEVEL..=WELLHEAD_VERSION.1).rev().find_map(|level| self.raise_to(level))
        } else {
            self.raise_to(CATALOG_LEVEL).filter(|_| self.uses_level_3_features())
        }
    }

    /// True for a single node, and under Apache Kafka's controllers, which cannot finalize a level.
    pub(super) fn enables_features_on_use(&self) -> bool {
        self.nodes().len() <= 1 || self.has_kraft_registrations()
    }

    /// Whether a node has last registered with Apache Kafka's controllers. Ours mark its brokers.
    pub(super) fn has_kraft_registrations(&self) -> bool {
        self.nodes()
            .any(|b| !b.is_apache_kafka() && b.features.iter().any(|f| f.feature == KRAFT_VERSION))
    }

    /// Fails while the `features` of this level wait for the operator.
    pub(super) fn check_finalized(&self, features: &str, level: i16) -> Result<(), Error> {
        if self.feature_level() >= level || self.enables_features_on_use() {
            return Ok(());
        }
        let message =
            format!("{features} need wellhead.version {level}: run `wellhead cluster finalize`");
        Err(api_error(Code::UNSUPPORTED_VERSION, message))
    }

    pub(super) fn feature_record(&self, name: &str, level: i16) -> Record {
        if self.is_standalone() && name == WELLHEAD_VERSION.0 {
            return Record::controller_state(STANDALONE_LEVEL_KEY, Some(level.to_string()));
        }
        Record::Feature { name: name.to_owned(), level }
    }
}
