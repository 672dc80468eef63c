//! Notices the end of an attached process, so that its transactions and group memberships need not
//! time out. A closed connection only prompts the check, since a live process may reconnect.

use crate::node::Node;
use crate::storage::process_files::PresenceScan;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use wellhead_net::task::Task;

/// The kernel may close a killed process's sockets before it releases its locks.
const CHECK_DELAYS_MS: [u64; 3] = [5, 100, 2000];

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
            let dir = dir.clone();
            let scanned = wellhead_net::spawn_blocking(move || PresenceScan::of(&dir)).await;
            let Ok(Ok(scan)) = scanned else { continue };
            if membership.processes.update_attached(&scan) {
                membership.on_process_ended();
            }
            if !scan.running.contains(&process) {
                return;
            }
        }
    });
}
