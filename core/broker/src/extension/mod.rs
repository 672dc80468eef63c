//! The interface through which the broker hosts stored queries without depending on the stream
//! engine. The broker calls an [`Extension`], which calls back through its [`Host`].

mod host;
pub(crate) mod impersonation;
pub mod postgres;

pub use crate::authentication::gate::{Denial, Gate, ScramExchange};
pub use crate::node::extension::{Caller, FirstUnread, Identity, Metric};
pub use host::{AclState, Host};
pub use impersonation::ClientAccess;
pub use wellhead_auth::acl::{CLUSTER, Kind, Operation};
pub use wellhead_state::image::{CATALOG_TOPIC, is_internal};

use crate::node::Node;
use crate::node::extension::{ExtensionHandle, Hooks, no_extension};
use std::any::TypeId;
use std::sync::Arc;
use tokio::sync::Semaphore;
use wellhead_base::Result;
use wellhead_net::task::Task;

/// Further requests of clients wait.
const CLIENT_REQUESTS_MAX: usize = 32;

/// A service that runs on every node. `()` stands for none.
pub trait Extension: Sized + Send + Sync + 'static {
    /// Called before the node listens. An error fails the node's start.
    fn start(host: Host) -> Result<Self>;
    /// Handles a request on the blocking pool. The extension authorizes it.
    fn handle(&self, caller: &Caller, body: &[u8]) -> Result<Vec<u8>>;
    /// Called at startup and after metadata changes, if the catalog exists. Must not block.
    fn metadata_changed(&self) {}
    /// Gives the objects of deleted users to their [`Identity::tombstone`]. It is called before a
    /// user is created, if the catalog exists. An error refuses the new user. May block.
    fn disown_deleted_users(&self) -> Result<()> {
        Ok(())
    }
    /// Called at shutdown while the node still serves all requests. May block.
    fn stop(&self) {}
    /// Must not block.
    fn metrics(&self) -> Vec<Metric> {
        Vec::new()
    }
    /// Lowers the offsets from which `retention.ms` deletes nothing. Called on the blocking pool.
    fn unread(&self, _offsets: &mut FirstUnread) -> Result<()> {
        Ok(())
    }
}

impl Extension for () {
    fn start(_: Host) -> Result<()> {
        Ok(())
    }
    fn handle(&self, _: &Caller, _: &[u8]) -> Result<Vec<u8>> {
        Err(no_extension())
    }
}

impl<E: Extension> Hooks for E {
    fn handle(&self, caller: &Caller, body: &[u8]) -> Result<Vec<u8>> {
        Extension::handle(self, caller, body)
    }
    fn metadata_changed(&self) {
        Extension::metadata_changed(self);
    }
    fn disown_deleted_users(&self) -> Result<()> {
        Extension::disown_deleted_users(self)
    }
    fn stop(&self) {
        Extension::stop(self);
    }
    fn metrics(&self) -> Vec<Metric> {
        Extension::metrics(self)
    }
    fn unread(&self, offsets: &mut FirstUnread) -> Result<()> {
        Extension::unread(self, offsets)
    }
}

pub(crate) fn install<E: Extension>(node: &Arc<Node>) -> Result<()> {
    if TypeId::of::<E>() != TypeId::of::<()>() {
        let hooks = Box::new(E::start(Host::new(node))?);
        let client_requests = Arc::new(Semaphore::new(CLIENT_REQUESTS_MAX));
        node.extension.get_or_init(|| ExtensionHandle { hooks, client_requests });
    }
    Ok(())
}

/// Starts the task that calls [`Extension::metadata_changed`]. A restarted member is silent while
/// it replays old metadata.
pub(crate) fn notify_of_changes(node: &Arc<Node>) -> Option<Task<()>> {
    node.extension.get()?;
    let (runtime, node) = (&node.runtime, node.clone());
    Some(Task::spawn_on(runtime, async move {
        while let Some(extension) = node.extension.get() {
            let changed = node.metadata.changed.notified();
            let exists = node.metadata.image().catalog().is_some();
            if exists && node.is_current(&node.metadata.image()) {
                extension.hooks.metadata_changed();
            }
            changed.await;
        }
    }))
}

/// Ends the notifications, and then stops the extension.
pub(crate) async fn stop(node: &Arc<Node>, notifier: Task<()>) {
    notifier.abort();
    let _ = notifier.await;
    let owned = node.clone();
    let stopped = node.spawn_blocking(move || owned.extension.get().map(|e| e.hooks.stop()));
    if let Err(e) = stopped.await {
        tracing::error!("the stored queries did not stop cleanly: {e}");
    }
}
