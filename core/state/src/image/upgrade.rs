//! When a level of `wellhead.version` takes effect. Earlier releases cannot register after that, so
//! an upgraded cluster keeps its level until the operator finalizes the new one (KIP-778).
//!
//! The base level needs no operator, because no node runs beside a release without it.

use super::features::KRAFT_VERSION;
use super::{Broker, MetadataImage, Record};
use wellhead_base::{Code, Error, Result, SqlState};

/// Our own feature and its newest level.
pub const WELLHEAD_VERSION: (&str, i16) = ("wellhead.version", 6);

/// The level of release 0.5, the oldest from which a cluster upgrades node by node.
pub const BASE_LEVEL: i16 = 5;

/// The level of release 0.6, whose catalog and requests of SQL release 0.5 would misread.
const SQL_LEVEL: i16 = 6;

impl Broker {
    /// Whether it last registered with a release before 0.5.
    pub fn is_older_release(&self) -> bool {
        self.is_wellhead() && !self.supports(WELLHEAD_VERSION.0, BASE_LEVEL)
    }
}

impl MetadataImage {
    /// The finalized level. A standalone node has the newest, and stores none, because Apache Kafka
    /// refuses a directory with an unknown feature.
    pub fn effective_feature_level(&self) -> i16 {
        if self.is_standalone() { WELLHEAD_VERSION.1 } else { self.feature_level() }
    }

    /// Fails while a node of release 0.5 may run, or may return by a rollback.
    pub fn check_sql_enabled(&self) -> Result<()> {
        let is_upgraded =
            |b: &Broker| !b.is_wellhead() || b.supports(WELLHEAD_VERSION.0, SQL_LEVEL);
        if self.effective_feature_level() >= SQL_LEVEL
            || self.enables_features_on_use() && self.nodes().all(is_upgraded)
        {
            return Ok(());
        }
        let why = "SQL, stored queries and sinks pause on this node during the cluster's upgrade: \
                   once all nodes are upgraded, run `wellhead cluster finalize`";
        Err(Error::new(Code::STATE, why).with_state(SqlState::CannotConnectNow))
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
            .then(|| Record::Feature { name: name.to_owned(), level })
    }

    /// Raises the level if the change from `before` needs no operator, since no rollback is lost.
    ///
    /// The newest level is for a single node, and for a cluster that is formed, taken over from
    /// Apache Kafka, or upgraded from before 0.5. Any other gets the base level. Both wait until
    /// the older nodes are upgraded or fenced.
    pub(crate) fn raise_automatically(&self, before: &Self) -> Option<Record> {
        let is_gone = |b: &Broker| b.fenced && b.is_older_release();
        let cannot_roll_back =
            before.enables_features_on_use() || before.nodes().any(Broker::is_older_release);
        let newest = cannot_roll_back.then(|| self.raise_to(WELLHEAD_VERSION.1, is_gone));
        newest.flatten().or_else(|| self.raise_to(BASE_LEVEL, is_gone))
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
}
