//! Notices the end of an attached process, so that its transactions and group memberships need not
//! time out. A closed connection only prompts the check, since a live process may reconnect.
//!
//! A process is alive while it holds the lock of its `attached-*.process` file. Unlike a pid, a
//! lock is not reused, works across containers, and is not part of a copy of the directory.

use crate::cluster::Membership;
use crate::node::Node;
use crate::storage::process_files::PresenceScan;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use wellhead_net::task::Task;

/// The kernel may close a killed process's sockets before it releases its locks.
const CHECK_DELAYS_MS: [u64; 3] = [5, 100, 2000];
const SURVIVOR_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Watches the processes that have outlived the previous owner, until each has connected or ended.
pub(super) async fn watch_survivors(node: Arc<Node>) {
    while node.membership.processes.has_unconnected() {
        tokio::time::sleep(SURVIVOR_CHECK_INTERVAL).await;
        check(&node.membership, PathBuf::from(node.embedded_name())).await;
    }
}

pub(crate) fn on_connect(node: &Node, process: u64) {
    if node.membership.processes.connected(process) && node.restricts_clients() {
        tracing::warn!(
            "a process has attached to {} as its owner, to whom ACLs do not apply",
            node.embedded_name()
        );
    }
}

pub(crate) fn on_disconnect(node: &Node, process: u64) {
    if !node.membership.processes.disconnected(process) {
        return;
    }
    let (membership, dir) = (Arc::downgrade(&node.membership), PathBuf::from(node.embedded_name()));
    Task::spawn_on(&node.runtime, async move {
        for delay_ms in CHECK_DELAYS_MS {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            // After a shutdown, the files are the successor's to read.
            let Some(membership) = membership.upgrade().filter(|m| !m.local.stopping()) else {
                return;
            };
            let scan = check(&membership, dir.clone()).await;
            if scan.is_some_and(|scan| !scan.running.contains(&process)) {
                return;
            }
        }
    });
}

/// Tells the coordinators if a process has ended.
async fn check(membership: &Membership, dir: PathBuf) -> Option<PresenceScan> {
    let scan = wellhead_net::spawn_blocking(move || PresenceScan::of(&dir)).await.ok()?.ok()?;
    if membership.processes.update_attached(&scan) {
        membership.on_process_ended();
    }
    Some(scan)
}
