//! Repartitions beside members of earlier releases, whose client ids lack the protocols' tags.

use crate::run::client_config::{COLUMN_PROTOCOL_TAG, HOLD_PROTOCOL_TAG, MARKER_PROTOCOL_TAG};
use wellhead_streams_engine::engine::{Engine, RepartitionMode};

/// Restricts the engine to what all members understand, and returns the mode that they share.
pub fn negotiate(engine: &mut Engine, application: &str, client_ids: &[String]) -> RepartitionMode {
    engine.set_has_row_readers(client_ids.iter().any(|id| !id.contains(COLUMN_PROTOCOL_TAG)));
    engine.set_has_earlier_peers(client_ids.iter().any(|id| !id.contains(HOLD_PROTOCOL_TAG)));
    if client_ids.iter().all(|id| id.contains(MARKER_PROTOCOL_TAG)) {
        return RepartitionMode::Topics;
    }
    tracing::warn!(
        target: "wellhead_streams::run::worker::rebalance",
        "{application}: a member runs an earlier release, so watermarks do not cross processes yet"
    );
    RepartitionMode::Legacy
}
