//! When a level of `wellhead.version` takes effect. Earlier releases cannot register after that, so
//! an upgraded cluster keeps its level until the operator finalizes the new one (KIP-778).
//!
//! The base level needs no operator, because no node runs beside a release without it.

use super::features::KRAFT_VERSION;
use super::{Broker, MetadataImage, Record};

/// Our own feature and its newest level.
pub const WELLHEAD_VERSION: (&str, i16) = ("wellhead.version", 5);

/// The level of release 0.5, the oldest from which a cluster upgrades node by node.
pub const BASE_LEVEL: i16 = 5;

/// A standalone node keeps a finalized level in the controller's state, because Apache Kafka
/// refuses a directory with an unknown feature.
const STANDALONE_LEVEL_KEY: &str = "finalized/wellhead.version";

impl Broker {
    /// Whether it last registered with a release before 0.5.
    pub fn is_older_release(&self) -> bool {
        self.is_wellhead() && !self.supports(WELLHEAD_VERSION.0, BASE_LEVEL)
    }
}

impl MetadataImage {
    /// The finalized level, or that which a standalone node has reached.
    pub fn effective_feature_level(&self) -> i16 {
        if !self.is_standalone() {
            return self.feature_level();
        }
        let requested = self.controller_state(STANDALONE_LEVEL_KEY).and_then(|l| l.parse().ok());
        requested.unwrap_or(0).max(BASE_LEVEL)
    }

    /// Whether all nodes are upgraded, and the new features wait for the operator.
    pub fn awaits_finalization(&self) -> bool {
        !self.enables_features_on_use() && self.raise_feature_level().is_some()
    }

    /// The record that finalizes the newest level, if all nodes of ours support it.
    pub fn raise_feature_level(&self) -> Option<Record> {
        self.raise_to(WELLHEAD_VERSION.1, |_| false)
    }

    fn raise_to(&self, level: i16, is_ignored: fn(&Broker) -> bool) -> Option<Record> {
        let name = WELLHEAD_VERSION.0;
        let allows = |b: &Broker| b.is_apache_kafka() || b.supports(name, level) || is_ignored(b);
        (self.nodes().all(allows) && !self.is_standalone() && self.feature_level() < level)
            .then(|| self.feature_record(name, level))
    }

    /// Raises the level if the change from `before` needs no operator. A cluster that is formed or
    /// taken over from Apache Kafka gets the newest level. Any other gets the base level once its
    /// older nodes are upgraded or fenced.
    pub(crate) fn raise_automatically(&self, before: &Self) -> Option<Record> {
        let is_formed = before.nodes().len() <= 1 && self.nodes().len() > before.nodes().len();
        let is_new = is_formed || before.has_kraft_registrations();
        let newest = is_new.then(|| self.raise_feature_level()).flatten();
        newest.or_else(|| self.raise_to(BASE_LEVEL, |b| b.fenced && b.is_older_release()))
    }

    /// True for a single node, and under Apache Kafka's controllers, which cannot finalize a level.
    fn enables_features_on_use(&self) -> bool {
        self.nodes().len() <= 1 || self.has_kraft_registrations()
    }

    /// Whether a node has last registered with Apache Kafka's controllers. Ours mark its brokers.
    pub fn has_kraft_registrations(&self) -> bool {
        self.nodes()
            .any(|b| !b.is_apache_kafka() && b.features.iter().any(|f| f.feature == KRAFT_VERSION))
    }

    pub(super) fn feature_record(&self, name: &str, level: i16) -> Record {
        if self.is_standalone() && name == WELLHEAD_VERSION.0 {
            return Record::controller_state(STANDALONE_LEVEL_KEY, Some(level.to_string()));
        }
        Record::Feature { name: name.to_owned(), level }
    }
}
