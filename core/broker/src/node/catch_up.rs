//! Keeps a restarted cluster member from deciding access with stale users and ACLs.
//!
//! The node has caught up once its image holds the registration of this process: every change that
//! was committed before the process started precedes that record.

use super::Node;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// After this the client is disconnected, so that it tries another node.
const WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The node did not catch up in time. Clients must see a retriable failure.
pub(crate) struct StaleMetadata;

impl StaleMetadata {
    pub(crate) const MESSAGE: &str = "this node has not caught up with the cluster's users and \
        ACLs since it started. Check that a majority of the voters is up. To serve clients from \
        the stored copy instead, set wellhead.auth.allow.stale.metadata=true";
}

impl Node {
    /// Costs one atomic load once the node has caught up.
    pub(crate) fn can_decide_access(&self) -> bool {
        if self.caught_up.load(Ordering::Acquire) {
            return true;
        }
        if self.membership.starting() {
            return false;
        }
        if self.is_current(&self.metadata.image())
            || self.config.bool("wellhead.auth.allow.stale.metadata")
        {
            self.caught_up.store(true, Ordering::Release);
            return true;
        }
        self.config.authorizer.is_security_disabled(&self.metadata, &self.config.listener_security)
    }

    /// Waits until [`Self::can_decide_access`].
    pub(crate) async fn catch_up(&self) -> Result<(), StaleMetadata> {
        let deadline = Instant::now() + WAIT_MAX;
        while !self.can_decide_access() {
            if self.stopping() || Instant::now() >= deadline {
                return Err(StaleMetadata);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
