//! The transport between quorum members.

use crate::members::Member;
use bytes::Bytes;
use futures_core::future::BoxFuture;
use std::io;
use std::time::Duration;

/// Sends requests to other members. The receiver authenticates the sender, calls
/// [`crate::Quorum::receive`] and returns its result.
pub trait Peers: Send + Sync + 'static {
    /// Sends a request with the timeout `within`. The transport may use a newer address than `to`
    /// has. `waits` marks a request that waits for the peer's disk and must not delay others.
    /// `ConnectionRefused` and `NotConnected` cause a longer backoff.
    fn send(
        &self,
        to: &Member,
        request: Bytes,
        waits: bool,
        within: Duration,
    ) -> BoxFuture<'static, io::Result<Bytes>>;
}
