//! A remembered bucket whose secrets the owner lacks. It fails like a bucket in an outage, until an
//! attached process sends its connection to a datagram socket beside the owner's private socket.

use crate::config::Config;
use crate::config::remembered::TIER_CONNECTION;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use wellhead_base::{Error, Result};
use wellhead_bucket::connection::PREFIX;
use wellhead_bucket::{BoxFuture, Bucket};
use wellhead_sys::ext::UnixDatagram;

const MESSAGE_BYTES_MAX: usize = 16 << 10;

type Properties = BTreeMap<String, String>;

pub(super) struct PendingBucket {
    name: String,
    socket: OnceLock<UnixDatagram>,
    bucket: Mutex<Result<Arc<dyn Bucket>>>,
}

impl PendingBucket {
    /// None unless the connection is a remembered one that cannot be opened. A mistake in the
    /// program's own connection fails the start instead.
    pub fn of(config: &Config) -> Option<Arc<Self>> {
        let name = config.inherited.get(TIER_CONNECTION)?.clone();
        let prefix = format!("{PREFIX}{name}.");
        let mut keys = config.connections.iter().filter(|(key, _)| key.starts_with(&prefix));
        if keys.any(|(key, _)| !config.inherited.contains_key(key)) {
            return None;
        }

        let cause = wellhead_bucket::open(&config.connections, &name).err()?;
        let error = Error::invalid_arg(format!(
            "cannot open the directory's bucket ({}). A directory remembers no secrets: open it \
             with the connection's keys, or once with {prefix}credentials=file",
            cause.message()
        ));
        Some(Arc::new(Self { name, socket: OnceLock::new(), bucket: Mutex::new(Err(error)) }))
    }

    pub fn listen(&self, owner_socket: &Path) -> io::Result<()> {
        let socket = UnixDatagram::bind(socket_path(owner_socket))?;
        socket.set_nonblocking(true)?;
        self.socket.get_or_init(|| socket);
        Ok(())
    }

    /// The latest credentials apply, since earlier ones may have expired.
    fn current(&self) -> Result<Arc<dyn Bucket>> {
        let (mut bucket, mut message) = (self.bucket.lock(), vec![0; MESSAGE_BYTES_MAX]);
        while let Some(Ok(len)) = self.socket.get().map(|socket| socket.recv(&mut message)) {
            let keys: Properties = serde_json::from_slice(&message[..len]).unwrap_or_default();
            match wellhead_bucket::open(&Vec::from_iter(keys), &self.name) {
                Ok(opened) => *bucket = Ok(opened),
                Err(e) => tracing::warn!("cannot use an attached process's {}", e.message()),
            }
        }
        bucket.clone()
    }
}

impl Bucket for PendingBucket {
    fn create<'a>(&'a self, name: &'a str, content: Bytes) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { self.current()?.create(name, content).await })
    }
    fn get<'a>(
        &'a self,
        name: &'a str,
        range: Option<Range<u64>>,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(async move { self.current()?.get(name, range).await })
    }
    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(async move { self.current()?.list(folder).await })
    }
    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.current()?.delete(name).await })
    }
    fn purge<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { self.current()?.purge(name).await })
    }
    fn abort_writes<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.current()?.abort_writes(folder).await })
    }
}

pub(super) fn socket_path(owner_socket: &Path) -> PathBuf {
    owner_socket.with_extension("keys")
}

impl super::Owner {
    /// Sends the keys in `own` that complete the owner's remembered connection, if it waits for
    /// them. Returns the connection that was sent.
    pub fn lend_credentials(&self, own: &Properties) -> Option<Properties> {
        let remembered = &self.greeting.inherited;
        let prefix = format!("{PREFIX}{}.", remembered.get(TIER_CONNECTION)?);
        let mut keys = remembered.clone();
        keys.extend(own.clone());
        keys.retain(|name, _| name.starts_with(&prefix));
        let is_same_bucket = keys.iter().all(|(k, v)| remembered.get(k).is_none_or(|r| r == v));
        if !is_same_bucket || keys.keys().all(|name| remembered.contains_key(name)) {
            return None;
        }

        let path = socket_path(self.record.socket.as_ref().ok()?);
        let socket = UnixDatagram::unbound().ok()?;
        socket.set_nonblocking(true).ok()?;
        socket.send_to(&serde_json::to_vec(&keys).ok()?, path).ok().map(|_| keys)
    }
}
