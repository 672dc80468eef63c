//! How a node reaches another one: the seam between what nodes say to each other and what carries
//! it. In production it is `net`; the simulation of a whole cluster brings a network that fails.

use futures_core::future::BoxFuture;
use std::time::Duration;
use wellhead_net::{Address, ConnectOptions, Connection, NetError, tls};

/// Makes connections to other nodes.
pub trait Dial: Send + Sync {
    /// A connection to who listens there, whoever that is. It takes as long as the network takes.
    /// Encrypted, where `tls` says how.
    fn dial(
        &self,
        to: &Address,
        tls: Option<tls::Client>,
    ) -> BoxFuture<'static, Result<Connection, NetError>>;
}

/// By TCP, and within the process.
#[derive(Debug, Clone, Copy, Default)]
pub struct Sockets;

/// Longer than any caller waits for a connection.
const SETUP: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 128 * 1024 * 1024;
/// A follower may wait for its leader's answer for half a minute, so that TCP itself has to notice
/// that the other machine is gone.
const ABSENCE: Duration = Duration::from_secs(3);

impl Dial for Sockets {
    fn dial(
        &self,
        to: &Address,
        tls: Option<tls::Client>,
    ) -> BoxFuture<'static, Result<Connection, NetError>> {
        let to = to.clone();
        Box::pin(async move {
            let options = ConnectOptions {
                setup_timeout: SETUP,
                response_bytes_max: RESPONSE_BYTES_MAX,
                absence: Some(ABSENCE),
                tls,
                ..ConnectOptions::default()
            };
            Connection::connect(&to, &options).await
        })
    }
}
