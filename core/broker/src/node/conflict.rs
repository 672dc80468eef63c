//! Detects a standalone node at the address of a cluster's member: typically the first node, whose
//! service has no token, after it lost its disk. The other members keep calling it, but without the
//! secret it cannot authenticate them. So their calls stop only a node that is still empty or has
//! just been created; an established node logs them and continues.

use super::Node;
use crate::cluster::join::CONFLICT_FILE;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::time::Duration;
use wellhead_base::Error;
use wellhead_base::env::OpenMode;
use wellhead_net::{Endpoint, Peer};

/// Members retry a missing node several times within this period.
const PROBATION_MS: i64 = 750;
const WARNING_INTERVAL_MS: i64 = 30_000;

/// Times are of the monotonic clock.
#[derive(Default)]
pub(super) struct ConflictGuard {
    /// The node started empty, on a fixed port and without seeds.
    armed: AtomicBool,
    /// Zero once the probation is over.
    probation_until_ms: AtomicI64,
    next_warning_ms: AtomicI64,
}

impl Node {
    /// To be called just before the node listens.
    pub(crate) fn start_probation(&self) {
        let mut addresses = self.config.listeners.iter().flat_map(|l| &l.addresses);
        let fixed_port = addresses.any(|a| a.port() != 0);
        if fixed_port && !self.member() && self.config.seeds.is_empty() && self.is_empty() {
            self.conflict.armed.store(true, Relaxed);
            self.conflict.probation_until_ms.store(self.clock.mono_ms() + PROBATION_MS, Relaxed);
        }
    }

    /// How long this client's request waits, so that members can call before anything is
    /// acknowledged. Clients on this machine do not wait.
    pub(crate) fn probation_delay(&self, peer: &Peer) -> Option<Duration> {
        let left = self.probation_left()?;
        matches!(peer.remote, Endpoint::Tcp(a) if !a.ip().to_canonical().is_loopback())
            .then_some(left)
    }

    fn probation_left(&self) -> Option<Duration> {
        let until_ms =
            Some(self.conflict.probation_until_ms.load(Relaxed)).filter(|ms| *ms != 0)?;
        let left_ms = until_ms - self.clock.mono_ms();
        if left_ms <= 0 && self.failure().borrow().is_none() {
            self.conflict.probation_until_ms.store(0, Relaxed);
            return None;
        }
        // The requests to a node that has failed wait until their connections are closed.
        Some(Duration::from_millis(left_ms.max(10).unsigned_abs()))
    }

    fn is_empty(&self) -> bool {
        self.metadata.log_state().is_ok_and(|log| log.log_end == 0)
    }

    /// An unauthenticated `caller` claims to be a member of another cluster.
    pub(crate) fn called_by_other_cluster(&self, caller: &str) {
        if self.member() {
            return;
        }
        let dir = self.dirs.metadata().0.path();
        let reason = format!(
            "{caller} expects a member of its cluster at this address, but {} holds a separate \
             cluster. If this node's disk is not mounted, mount it. If it was lost, start the node \
             with an empty directory, --join and the cluster's WELLHEAD_TOKEN",
            dir.display()
        );
        let unused = self.is_empty() || self.probation_left().is_some();
        if unused && self.conflict.armed.swap(false, Relaxed) {
            // A supervisor's restart must not turn it into an established node.
            let marker = dir.join(CONFLICT_FILE);
            let reason = format!(
                "{reason}. To run a separate cluster, stop the old one or use another address, and \
                 delete {}",
                marker.display()
            );
            let written = self.blocking.in_place(|| {
                let file = self.metadata.disk().open(&marker, OpenMode::Create)?;
                file.write_all_at(reason.as_bytes(), 0)
            });
            if let Err(e) = written {
                tracing::warn!("cannot write {}: {e}", marker.display());
            }
            return self.fail(Error::invalid_arg(reason));
        }
        let now_ms = self.clock.mono_ms();
        let due = |at_ms| (now_ms >= at_ms).then_some(now_ms + WARNING_INTERVAL_MS);
        if self.conflict.next_warning_ms.try_update(Relaxed, Relaxed, due).is_ok() {
            tracing::warn!("{reason}");
        }
    }

    /// An authenticated member treats this standalone node as a member.
    pub(crate) fn called_by_own_cluster(&self) {
        self.fail(Error::invalid_arg(format!(
            "the data directory {} is from before its cluster had other nodes, and they are \
             running: start this node with an empty directory, --join and the cluster's \
             WELLHEAD_TOKEN",
            self.dirs.metadata().0.path().display()
        )));
    }
}
