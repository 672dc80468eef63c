//! Whatever carries bytes between voters.

use crate::members::Member;
use bytes::Bytes;
use futures_core::future::BoxFuture;
use std::io;
use std::time::Duration;

/// How a voter reaches the others. The other side gives the bytes to [`crate::Quorum::receive`],
/// once it knows that a node of this cluster sent them, and sends back what that gives.
pub trait Peers: Send + Sync + 'static {
    /// `to` is what the members' list says of it; whoever knows a newer address may take that one.
    /// `waits`: the answer waits for the other side's disk. Others must not wait behind it. An
    /// error of the kind `ConnectionRefused` or `NotConnected` has the voter wait longer before it
    /// tries again. An answer that comes after `within` is of no use.
    fn send(
        &self,
        to: &Member,
        request: Bytes,
        waits: bool,
        within: Duration,
    ) -> BoxFuture<'static, io::Result<Bytes>>;
}
