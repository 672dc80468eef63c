//! Object storage behind a named connection: a folder, or a bucket of an S3-compatible store.
//!
//! - `connection`, `options`: the operator's settings, which the sinks share.
//! - `store`: the implementation of [`Bucket`], over a `folder` or `s3`.
//! - `blocking`: keeps their work off the runtime's workers.
//! - `progress`, `drain`: end a call that has stalled, but none that is merely slow.

#[cfg(feature = "folder")]
mod blocking;
pub mod connection;
#[cfg(feature = "folder")]
mod drain;
#[cfg(feature = "folder")]
mod folder;
pub mod options;
mod progress;
#[cfg(feature = "s3")]
mod s3;
#[cfg(feature = "folder")]
mod store;
#[cfg(all(test, feature = "s3"))]
mod tests;

#[cfg(feature = "folder")]
pub use folder::Purpose;
pub use progress::idle_timeout;
#[cfg(feature = "folder")]
pub use store::Store;

use bytes::Bytes;
pub use futures_core::future::BoxFuture;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// Whether [`open`] can succeed in this build.
pub const HAS_STORES: bool = cfg!(feature = "folder");

/// Immutable objects with names such as `a/b/c`. Reads and listings see every completed write.
///
/// After an error or a dropped future, a write may have been applied, or may still be. No call
/// blocks its thread or does lengthy computation on it.
pub trait Bucket: Send + Sync {
    /// Creates a whole object atomically and durably. Returns false if the name exists, which may
    /// be the result of an earlier attempt of the same call.
    fn create<'a>(&'a self, name: &'a str, content: Bytes) -> BoxFuture<'a, Result<bool>>;
    /// Reads an object, or a range of any length. None if the object does not exist. The result is
    /// shorter than the range if the object ends within it.
    fn get<'a>(
        &'a self,
        name: &'a str,
        range: Option<Range<u64>>,
    ) -> BoxFuture<'a, Result<Option<Bytes>>>;
    /// The last name components of the objects and folders directly within `folder`, in any order.
    /// The root is "". A folder without objects may or may not be listed.
    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>>;
    /// Succeeds if the object does not exist.
    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>>;
    /// Like `delete`, but leaves no version in a versioned bucket. Returns false if the store has
    /// refused that, and keeps the object as a version.
    fn purge<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { self.delete(name).await.map(|()| true) })
    }
    /// Removes what unfinished writes have left directly within `folder`, which no listing shows.
    /// A write that still runs may fail. A store whose writes leave nothing has nothing to do.
    fn abort_writes<'a>(&'a self, _folder: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

/// The bucket of tiered storage: the connection `name` among the node's properties
/// `wellhead.connection.NAME.KEY`, whose prefix is optional. Does no I/O.
///
/// Its calls need a tokio runtime with timers.
pub fn open(properties: &[(String, String)], name: &str) -> Result<Arc<dyn Bucket>> {
    let connections = connection::by_name(properties)?;
    let keys = connections.get(name).ok_or_else(|| connection::unknown(name))?;
    open_store(keys).map_err(|e| connection::invalid(name, e))
}

fn open_store(keys: &connection::Keys) -> Result<Arc<dyn Bucket>> {
    let mut options = options::Options::new(keys)?;
    let url = options.require("url")?;
    #[cfg(feature = "folder")]
    if let Some(store) = Store::parse(url, &mut options, Purpose::Tier)? {
        // Every connection may have this key, but it concerns only sinks.
        options.get("principals");
        options.finish()?;
        return Ok(Arc::new(store));
    }
    Err(Error::invalid_arg(match url.split_once("://") {
        Some((scheme @ ("file" | "s3"), _)) => format!(
            "this build has no tiered storage in {scheme}:// connections: use `wellhead serve`, \
             or the Cargo feature tier"
        ),
        _ => "tiered storage needs a folder or a bucket: the url must start with file:// or s3://"
            .to_owned(),
    }))
}

/// An error with its causes, which some libraries leave out of their messages.
pub fn with_causes(error: &dyn std::error::Error) -> String {
    let mut message = error.to_string();
    for cause in std::iter::successors(error.source(), |e| e.source()).map(|e| e.to_string()) {
        if !message.contains(&cause) {
            message = format!("{message}: {cause}");
        }
    }
    message.replace('\n', " ")
}
