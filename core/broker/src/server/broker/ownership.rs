//! What a broker offers to processes that share its directory: a record that names it, a Unix
//! socket, and a greeting with what a successor needs.
//!
//! The socket is outside the data directory. A socket address holds about 100 bytes, some file
//! systems have no sockets, and tools such as `shutil.copytree` fail on one. Each owner chooses a
//! random name in a directory of mode 0700, and removes its predecessor's. Both sides check the
//! peer's user id. Root is no exception, because after a takeover it would create files that the
//! user cannot open. The owner checks every 2 seconds that the file exists, and binds it again
//! after a cleanup of `/tmp`.
//!
//! The greeting's properties may include secrets, so they are never written to disk. An owner that
//! lacks its bucket's secrets binds a datagram socket beside its own. Attached processes send their
//! connection there, and the owner keeps it in memory.

use super::credentials::{self, PendingBucket};
use super::{BrokerKind, Running, seed};
use crate::network::listeners::Listener;
use crate::network::listeners::reachable;
use crate::node::Node;
use crate::storage::process_files::{FileLock, OwnerRecord, PresenceScan};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Weak;
use std::time::Duration;
use wellhead_base::process::PerProcess;
use wellhead_net::Server;
use wellhead_sys::ext::{
    DirBuilderExt, FileTypeExt, MetadataExt, PermissionsExt, UnixDatagram, UnixSocketAddr,
};

pub(crate) const SOCKET_DIR_VARIABLE: &str = "WELLHEAD_SOCKET_DIR";
const SOCKET_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The published record of a running broker. Dropping it withdraws the record and the socket.
pub(super) struct Ownership {
    pub record: OwnerRecord,
    _lock: Option<FileLock>,
}

impl Ownership {
    /// Succeeds the directory's last owner. A broker that cannot be shared still starts.
    pub fn claim(node: &Node, dir: &Path, process: u64, kind: BrokerKind) -> Self {
        let previous = OwnerRecord::last(dir);
        find_ended_processes(node, dir, previous.as_ref().map(|owner| owner.process), process);
        if let Some(Ok(socket)) = previous.map(|owner| owner.socket) {
            remove_if_stale(&socket);
            remove_if_stale(&credentials::socket_path(&socket));
        }
        let refusal = refusal(node);
        let record = OwnerRecord {
            pid: std::process::id(),
            program: program_name(),
            process,
            allows_takeover: kind == BrokerKind::Embedded && refusal.is_none(),
            stores_settings: true,
            socket: refusal.map_or_else(new_socket_path, Err),
        };
        let lock = record.publish(dir).inspect_err(log_unshareable).ok();
        Self { record, _lock: lock }
    }

    pub fn accept_credentials(&self, bucket: &PendingBucket) {
        if let Ok(socket) = &self.record.socket
            && let Err(e) = bucket.listen(socket)
        {
            tracing::warn!("attached processes cannot supply the bucket's credentials: {e}");
        }
    }

    pub fn listen(&self, server: &Server, name: &str, greeting: &Greeting) {
        let Ok(socket) = &self.record.socket else { return };
        let listen = || {
            server.listen_unix(socket, name, serde_json::to_vec(greeting)?)?;
            fs::set_permissions(socket, Permissions::from_mode(0o600))
        };
        let _ = listen().inspect_err(log_unshareable);
    }
}

impl Drop for Ownership {
    fn drop(&mut self) {
        if let Ok(socket) = &self.record.socket {
            let _ = fs::remove_file(socket);
            let _ = fs::remove_file(credentials::socket_path(socket));
        }
    }
}

/// Binds the socket again whenever its file is gone, as after a cleanup of `/tmp`.
pub(super) async fn maintain_socket(
    running: Weak<Mutex<Option<Running>>>,
    socket: PathBuf,
    name: String,
    greeting: Greeting,
) {
    loop {
        tokio::time::sleep(SOCKET_CHECK_INTERVAL).await;
        if !socket.exists()
            && socket.parent().is_some_and(|dir| create_private_dir(dir).is_ok())
            && let Some(running) = running.upgrade()
            && let Some(running) = &*running.lock()
        {
            running.ownership.listen(&running.server, &name, &greeting);
        }
    }
}

/// Sent to each attached process. It is never stored, because properties can be secrets.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Greeting {
    /// With absolute paths.
    pub properties: BTreeMap<String, String>,
    /// Those that come from the directory, where a successor finds them too.
    pub inherited: BTreeMap<String, String>,
    /// The listener properties with which a successor keeps this broker's addresses.
    pub successor_listeners: BTreeMap<String, String>,
    pub listening: Vec<SocketAddr>,
    pub registry_url: Option<String>,
    pub ingest_url: Option<String>,
    pub postgres_url: Option<String>,
    pub runs_stored_queries: bool,
}

impl Greeting {
    pub(super) fn of(node: &Node, dir: &Path, listening: &[SocketAddr]) -> Self {
        let config = &node.config;
        let mut listeners = BTreeMap::new();
        let mut keep = |name: &str, all: &[Listener], first: Option<&SocketAddr>| {
            let others = all.iter().skip(1).map(|listener| listener.text.clone());
            let texts: Vec<_> = first.map(ToString::to_string).into_iter().chain(others).collect();
            listeners.insert(name.to_owned(), texts.join(","));
        };
        keep("registry.listeners", &config.registry, node.registry_address.get());
        keep("wellhead.ingest.listeners", &config.ingest, node.ingest_address.get());
        // A successor of an earlier release would not know the property.
        let postgres = node.postgres_address.get();
        if postgres.is_some() {
            keep("wellhead.postgres.listeners", &config.postgres, postgres);
        }
        // A port that the kernel chose was for this process's own use.
        for name in ["listeners", "wellhead.admin.listener"] {
            let fixed = Some(config.text(name)).filter(|text| !text.ends_with(":0"));
            listeners.insert(name.to_owned(), fixed.unwrap_or_default());
        }
        let ingest = config.ingest.first().zip(node.ingest_address.get());
        Self {
            properties: config.portable_properties(dir, node.embedded_name()),
            inherited: config.inherited.clone(),
            successor_listeners: listeners,
            listening: listening.to_vec(),
            registry_url: node.registry_url(),
            ingest_url: ingest.map(|(listener, bound)| listener.http_url(*bound)),
            postgres_url: postgres.map(|bound| format!("postgresql://{}", reachable(*bound))),
            runs_stored_queries: node.extension.get().is_some(),
        }
    }
}

/// Tells the coordinators, before they load, whose clients have survived the previous owner.
fn find_ended_processes(node: &Node, dir: &Path, previous: Option<u64>, own: u64) {
    static OPENED: PerProcess<Mutex<HashSet<String>>> = PerProcess::new();
    let is_first_open =
        OPENED.get_or_init(Mutex::default).lock().insert(node.embedded_name().to_owned());
    let scan = PresenceScan::of(dir).unwrap_or_default();
    node.membership.processes.update_attached(&scan);
    let other = previous.filter(|&process| process != own);
    if other.map_or(is_first_open, |process| !scan.running.contains(&process)) {
        node.coordinator.evict_embedded_members_on_load();
    }
}

/// An attached process has all rights, and a successor has neither keys nor a cluster's address.
fn refusal(node: &Node) -> Option<String> {
    let reason = if node.member() || node.config.joining_cluster_id.is_some() {
        "is a node of a cluster"
    } else if node.restricts_clients() {
        "uses TLS, authentication or ACLs"
    } else {
        return None;
    };
    let address = node.endpoints().first().map_or_else(String::new, |endpoint| {
        format!(" at {}:{}", endpoint.host.as_deref().unwrap_or("localhost"), endpoint.port)
    });
    Some(format!("its broker {reason}, so connect to its listener{address}"))
}

/// The socket is outside the data directory, whose path may be too long for a socket address, and
/// which tools must be able to copy. `$TMPDIR` may be long too, or end with a login session.
fn new_socket_path() -> Result<PathBuf, String> {
    let base = std::env::var_os(SOCKET_DIR_VARIABLE).filter(|dir| !dir.is_empty());
    let base = base.map_or_else(|| PathBuf::from("/tmp"), wellhead_base::paths::resolve);
    private_socket_path(&base).map_err(|e| {
        let base = base.display();
        format!("it cannot create a socket in {base} ({e}), so set its {SOCKET_DIR_VARIABLE}")
    })
}

fn private_socket_path(base: &Path) -> io::Result<PathBuf> {
    let dir = base.join(format!("wellhead-{}", wellhead_sys::user_id()));
    create_private_dir(&dir)?;
    let path = dir.join(format!("{:016x}.sock", seed().map_err(io::Error::other)?));
    UnixSocketAddr::from_pathname(&path)?;
    Ok(path)
}

fn create_private_dir(dir: &Path) -> io::Result<()> {
    let user = wellhead_sys::user_id();
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let found = dir.symlink_metadata()?;
    if !found.is_dir() || found.uid() != user || found.mode() & 0o077 != 0 {
        return Err(io::Error::other(format!("{} is not private to this user", dir.display())));
    }
    Ok(())
}

/// The record in a copy of a directory names the socket of the original, which may be running.
fn remove_if_stale(socket: &Path) {
    let is_refused = || {
        // A stream connection would block while the backlog of a stopped process is full.
        let probe = UnixDatagram::unbound().and_then(|s| s.connect(socket));
        probe.is_err_and(|e| e.kind() == io::ErrorKind::ConnectionRefused)
    };
    if socket.symlink_metadata().is_ok_and(|m| m.file_type().is_socket()) && is_refused() {
        let _ = fs::remove_file(socket);
    }
}

fn program_name() -> String {
    let path = std::env::current_exe().unwrap_or_default();
    path.file_name().map_or_else(|| "unknown".into(), |name| name.to_string_lossy().into_owned())
}

fn log_unshareable(e: &io::Error) {
    tracing::info!("other processes cannot attach to this broker: {e}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_needs_a_private_directory() {
        let base = tempfile::tempdir_in("/tmp").unwrap();
        let socket = private_socket_path(base.path()).unwrap();
        fs::set_permissions(socket.parent().unwrap(), Permissions::from_mode(0o755)).unwrap();
        let e = private_socket_path(base.path()).unwrap_err();
        assert!(e.to_string().contains("is not private"), "{e}");
    }
}
