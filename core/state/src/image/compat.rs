//! What the nodes of each release support, and the checks that keep a feature off while an earlier
//! release is in the cluster. `upgrade` decides when a level takes effect.

use super::brokers::APACHE_KAFKA_MARKER;
use super::{FeatureRange, MetadataImage, api_error};
use wellhead_base::{Code, Error};

/// Our own feature and its newest level.
pub const WELLHEAD_VERSION: (&str, i16) = ("wellhead.version", 5);

/// The level of `wellhead.version` that has transactions. Finalizing `transaction.version` would
/// not keep earlier releases out, because they accept all its levels.
pub(super) const TRANSACTIONS_LEVEL: i16 = 2;

/// The level of `wellhead.version` whose nodes protect the catalog.
pub(super) const CATALOG_LEVEL: i16 = 3;

/// The level of `wellhead.version` that has group configs and the heartbeat protocols.
pub(super) const GROUPS_LEVEL: i16 = 3;

/// The level of `wellhead.version` whose nodes run stored queries with the rules of standard SQL.
pub(super) const STANDARD_SQL_LEVEL: i16 = 4;

/// The level of `wellhead.version` whose nodes serve ReadKey and AppendIf.
pub(super) const KEY_INDEX_LEVEL: i16 = 4;

/// The level of `wellhead.version` whose nodes know that a log may continue in a bucket.
pub(super) const TIER_LEVEL: i16 = 4;

/// The level of `wellhead.version` whose nodes know the dialect `postgres` and clock filters.
const POSTGRES_LEVEL: i16 = 5;

/// The level of `wellhead.version` whose nodes remove erased records.
const ERASURE_LEVEL: i16 = 5;

/// Tells clients that they may use protocol v2 (KIP-890).
pub(super) const TRANSACTION_VERSION: (&str, i16) = ("transaction.version", 2);

/// Under Kafka's controllers its brokers have no marker, but they declare the highest
/// `transaction.version` that they implement. Our earlier releases declare 0 or `i16::MAX`.
pub(super) fn supports_transactions(levels: &[FeatureRange]) -> bool {
    levels.iter().any(|l| {
        l.feature == APACHE_KAFKA_MARKER
            || l.feature == TRANSACTION_VERSION.0 && (1..i16::MAX).contains(&l.max)
    })
}

pub(super) fn protects_catalog(levels: &[FeatureRange]) -> bool {
    levels.iter().any(|l| l.feature == WELLHEAD_VERSION.0 && l.max >= CATALOG_LEVEL)
}

/// Our earlier releases declare every level of `share.version`, and implement none. Other nodes
/// declare what they implement.
pub(super) fn supports_groups(levels: &[FeatureRange]) -> bool {
    !levels.iter().any(|l| l.feature == "share.version" && l.max == i16::MAX)
}

impl MetadataImage {
    pub(super) fn check_nodes_support_groups(&self, what: &str) -> Result<(), Error> {
        let Some(old) = self.nodes().find(|b| !supports_groups(&b.features)) else {
            return self.check_finalized(what, GROUPS_LEVEL);
        };
        let message = format!(
            "{what} need Wellhead 0.3 or later on all nodes: upgrade or remove node {}",
            old.id
        );
        Err(api_error(Code::UNSUPPORTED_VERSION, message))
    }

    /// Fails unless every node that can become a replica knows that logs continue in the bucket.
    pub fn check_tier_supported(&self) -> Result<(), Error> {
        let Some(node) = self.nodes().find(|b| !b.supports(WELLHEAD_VERSION.0, TIER_LEVEL)) else {
            return self.check_finalized("Tiered topics", TIER_LEVEL);
        };
        let message = format!(
            "Tiered topics need Wellhead 0.4 or later on all nodes: upgrade or remove node {}",
            node.id
        );
        Err(api_error(Code::UNSUPPORTED_VERSION, message))
    }

    /// Fails unless every node that can become a replica serves ReadKey and AppendIf.
    pub fn check_key_index_supported(&self) -> Result<(), Error> {
        let Some(node) = self.nodes().find(|b| !b.supports(WELLHEAD_VERSION.0, KEY_INDEX_LEVEL))
        else {
            return self.check_finalized("Key indexes", KEY_INDEX_LEVEL);
        };
        let message = format!(
            "Key indexes need Wellhead 0.4 or later on all nodes: upgrade or remove node {}",
            node.id
        );
        Err(api_error(Code::UNSUPPORTED_VERSION, message))
    }

    /// Fails unless every node that can become a replica removes erased records.
    pub fn check_erasure_supported(&self) -> Result<(), Error> {
        let Some(node) = self.nodes().find(|b| !b.supports(WELLHEAD_VERSION.0, ERASURE_LEVEL))
        else {
            return self.check_finalized("Erasures", ERASURE_LEVEL);
        };
        let message = format!(
            "Erasures need Wellhead 0.5 or later on all nodes: upgrade or remove node {}",
            node.id
        );
        Err(api_error(Code::UNSUPPORTED_VERSION, message))
    }

    /// An older node that became the controller would ignore the wanted state.
    pub(super) fn check_upgraded(&self) -> Result<(), Error> {
        let why = "Decommissioning needs a cluster at wellhead.version 1. Upgrade all nodes, then \
                   run `wellhead cluster finalize`.";
        if self.feature_level() < 1 { Err(api_error(Code::INVALID_REQUEST, why)) } else { Ok(()) }
    }

    /// Whether there is state that release 0.2 would lose or expose.
    pub fn uses_level_3_features(&self) -> bool {
        self.transactions_in_use() || self.catalog().is_some() || self.group_protocols_in_use()
    }

    /// Whether a stored query may get a plan that release 0.3 cannot run.
    pub fn standard_sql_enabled(&self) -> bool {
        self.feature_level() >= STANDARD_SQL_LEVEL || self.nodes().len() <= 1
    }

    /// Whether the catalog may get a statement or a plan that release 0.4 cannot read.
    pub fn postgres_dialect_enabled(&self) -> bool {
        self.feature_level() >= POSTGRES_LEVEL || self.nodes().len() <= 1
    }
}
