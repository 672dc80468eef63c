//! The public handle of a shared directory.

use super::attachment::Attachment;
use crate::extension::{self, Extension};
use crate::server::broker::{InstallExtension, Owner};
use parking_lot::Mutex;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_base::process::ForkGeneration;
use wellhead_net::Address;
use wellhead_net::attach::{self, Lease};

/// A shared broker without an extension.
pub type SharedBroker = ExtendedSharedBroker<()>;

/// The broker of a directory that a user's processes share. It runs in one of them, and another
/// takes over when that one ends. Dropping the handle closes it.
pub struct ExtendedSharedBroker<E: Extension> {
    handle: Handle,
    extension: PhantomData<fn() -> E>,
}

impl<E: Extension> ExtendedSharedBroker<E> {
    /// Starts a broker on `dir`, or attaches to the one that has it open, in any process.
    /// `properties` apply if this process starts the broker, now or in a takeover. Blocks.
    ///
    /// Fails with `CONFLICT` if the running broker is secured, is a node of a cluster, belongs to
    /// another user, or does not respond.
    pub fn open(dir: &Path, properties: &[(String, String)]) -> Result<Self> {
        Self::register_scheme();
        let handle = Handle::open(dir, properties, extension::install::<E>)?;
        Ok(Self { handle, extension: PhantomData })
    }

    /// Lets every client take `embedded://DIR` as its `bootstrap.servers`. Such a client shares the
    /// directory until it is closed. [`Self::open`] implies this call.
    pub fn register_scheme() {
        attach::set_opener(|dir| Ok(Box::new(Handle::open(dir, &[], extension::install::<E>)?)));
    }

    /// The `bootstrap.servers` for clients in this process. It stays valid through takeovers.
    pub fn bootstrap_servers(&self) -> String {
        self.handle.address.to_string()
    }
    /// The process that runs the broker. None during a takeover, and after [`Self::close`].
    pub fn owner_pid(&self) -> Option<u32> {
        self.handle.attachment()?.owner_pid()
    }
    /// The owner's TCP addresses.
    pub fn listen_addrs(&self) -> Vec<SocketAddr> {
        self.handle.last_owner().map_or_default(|owner| owner.greeting.listening)
    }
    /// The value for a client's `schema.registry.url`, if the owner has `registry.listeners`.
    pub fn registry_url(&self) -> Option<String> {
        self.handle.last_owner()?.greeting.registry_url
    }
    /// The base URL of HTTP ingest, if the owner has `wellhead.ingest.listeners`.
    pub fn ingest_url(&self) -> Option<String> {
        self.handle.last_owner()?.greeting.ingest_url
    }
    /// The URL for PostgreSQL's clients, if the owner has `wellhead.postgres.listeners`.
    pub fn postgres_url(&self) -> Option<String> {
        self.handle.last_owner()?.greeting.postgres_url
    }
    /// Whether the directory was deleted or replaced since it was opened.
    pub fn is_directory_removed(&self) -> bool {
        self.handle.attachment().is_some_and(|attachment| attachment.is_removed())
    }

    /// Closes this handle, and is idempotent. With its last handle, a process detaches, or shuts
    /// its broker down for another process to take over.
    pub fn close(&self) -> Result<()> {
        self.handle.close()
    }
}

impl<E: Extension> std::fmt::Debug for ExtendedSharedBroker<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("SharedBroker").field(&self.handle.address).finish()
    }
}

/// Not generic, so that it is compiled in this crate.
struct Handle {
    address: Address,
    attachment: Mutex<Option<Arc<Attachment>>>,
    born: ForkGeneration,
}

impl Handle {
    fn open(
        dir: &Path,
        properties: &[(String, String)],
        install: InstallExtension,
    ) -> Result<Self> {
        let mut opened = None;
        attach::block_in_place(&mut || {
            opened = Some(Attachment::acquire(dir, properties, install));
        });
        let attachment = opened.expect("the call has run")?;
        Ok(Self {
            address: attachment.address(),
            attachment: Mutex::new(Some(attachment)),
            born: ForkGeneration::current(),
        })
    }

    fn attachment(&self) -> Option<Arc<Attachment>> {
        self.born.is_current().then(|| self.attachment.lock().clone())?
    }

    fn last_owner(&self) -> Option<Owner> {
        Some(self.attachment()?.last_owner())
    }

    fn close(&self) -> Result<()> {
        let mut closed = Ok(());
        let taken = self.born.is_current().then(|| self.attachment.lock().take());
        if let Some(attachment) = taken.flatten() {
            attach::block_in_place(&mut || closed = attachment.release());
        }
        closed
    }
}

impl Lease for Handle {
    fn address(&self) -> Address {
        self.address.clone()
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        if let Err(e) = self.close() {
            tracing::error!("{e}");
        }
        // In a forked child, the attachment is still there, and belongs to the parent.
        std::mem::forget(self.attachment.get_mut().take());
    }
}
