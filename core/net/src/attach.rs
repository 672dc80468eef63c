//! The client side of a data directory that several processes share: `embedded://DIR` addresses,
//! and connections to the owner's Unix socket. The broker crate elects the owner.
//!
//! A client sends `MAGIC` and its process id, and the owner responds with a length-prefixed
//! greeting. Kafka's protocol follows.
//!
//! `MAGIC` and the random process id have 8 bytes each. The greeting is JSON, after a u32 length.

use crate::connection::gateway::Connecting;
use crate::{Address, ConnectOptions, Connection, NetError, in_process, runtime};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::runtime::Handle;
use wellhead_base::process::{CloseOnForkGuard, PerProcess};
use wellhead_base::{Error, Result};

pub(crate) const MAGIC: u64 = u64::from_be_bytes(*b"wellhd01");
const GREETING_BYTES_MAX: u32 = 16 << 20;

/// Keeps a shared directory open in this process until it is dropped.
pub trait Lease: Send + Sync {
    fn address(&self) -> Address;
}

/// Opens the directory of an `embedded://DIR` address.
pub type Opener = fn(&Path) -> Result<Box<dyn Lease>>;

/// Connects to the current owner of a shared directory.
pub trait Route: Send + Sync {
    fn connect(self: Arc<Self>, options: ConnectOptions) -> Connecting;
}

static OPENER: OnceLock<Opener> = OnceLock::new();

/// Only the first call has an effect.
pub fn set_opener(opener: Opener) {
    OPENER.get_or_init(|| opener);
}

/// The `DIR` of `embedded://DIR`.
pub fn directory(address: &Address) -> Option<&str> {
    let Address::Embedded(name) = address else { return None };
    name.strip_prefix("//")
}

/// Opens each `embedded://DIR`, and replaces it with the directory's address. Blocks.
pub fn open_directories(addresses: &mut [Address]) -> Result<Vec<Box<dyn Lease>>> {
    let mut leases = Vec::new();
    for address in addresses {
        let Some(dir) = directory(address) else { continue };
        let open = OPENER.get().ok_or_else(|| {
            Error::invalid_arg(format!(
                "{address} needs the feature `broker`, and an earlier call of \
                 SharedBroker::register_scheme"
            ))
        })?;
        let lease = open(Path::new(dir))?;
        *address = lease.address();
        leases.push(lease);
    }
    Ok(leases)
}

/// Runs a call that waits for tasks of the runtime, even on one of the runtime's workers.
pub fn block_in_place(call: &mut dyn FnMut()) {
    match (Handle::try_current(), runtime()) {
        (Ok(current), Ok(ours)) if current.id() == ours.id() => tokio::task::block_in_place(call),
        _ => call(),
    }
}

/// Connections to `embedded:NAME` use `route` while no broker of this process has that name.
pub fn add_route(name: &str, route: Weak<dyn Route>) {
    let mut routes = routes().lock();
    routes.retain(|_, route| route.strong_count() > 0);
    routes.insert(name.to_owned(), route);
}

pub(crate) fn route(name: &str) -> Option<Arc<dyn Route>> {
    routes().lock().get(name)?.upgrade()
}

fn routes() -> &'static Mutex<BTreeMap<String, Weak<dyn Route>>> {
    static ROUTES: PerProcess<Mutex<BTreeMap<String, Weak<dyn Route>>>> = PerProcess::new();
    ROUTES.get_or_init(Mutex::default)
}

/// Connects to an owner's socket, and returns its greeting too. It has no timeout.
pub async fn connect(
    socket: &Path,
    options: &ConnectOptions,
    peer: String,
) -> Result<(Connection, Vec<u8>), NetError> {
    let mut stream = UnixStream::connect(socket).await.map_err(|e| NetError::io(&e))?;
    let guard = CloseOnForkGuard::new(&stream);
    let greeting = handshake(&mut stream).await.map_err(|e| NetError::io(&e))?;
    Ok((Connection::unix(stream, guard, options, peer), greeting))
}

async fn handshake(stream: &mut UnixStream) -> io::Result<Vec<u8>> {
    check_same_user(stream)?;
    let process = in_process::host_process().unwrap_or(0);
    stream.write_all([MAGIC, process].map(u64::to_be_bytes).as_flattened()).await?;
    let len = stream.read_u32().await?;
    if len > GREETING_BYTES_MAX {
        return Err(io::Error::other(format!("a greeting of {len} bytes")));
    }
    let mut greeting = vec![0; len as usize];
    stream.read_exact(&mut greeting).await?;
    Ok(greeting)
}

/// Root is no exception: after a takeover, it would create files that the owner cannot open.
pub(crate) fn check_same_user(stream: &UnixStream) -> io::Result<()> {
    let (peer, own) = (stream.peer_cred()?.uid(), wellhead_sys::user_id());
    if peer == own {
        return Ok(());
    }
    let reason = format!("the other process runs as user {peer}, and this one as user {own}");
    Err(io::Error::new(io::ErrorKind::PermissionDenied, reason))
}
