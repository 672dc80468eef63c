//! The listeners of PostgreSQL's protocol. The broker accepts and counts their connections, and a
//! service that the program has registered speaks the protocol.

use super::{Gate, Host};
use crate::network::listeners::Listener;
use crate::node::Node;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::{Arc, OnceLock};
use wellhead_base::{Code, Error, Result};
use wellhead_net::stream::{Accepted, ConnectionFuture, StreamServer};
use wellhead_net::task::Task;

const NAME: &str = "PostgreSQL's protocol";
/// The ErrorResponse `too_many_connections`. Its length fits into one ASCII character.
const TOO_MANY: &str = "E\0\0\0\x38SFATAL\0C53300\0Mthe server has too many connections\0\0";

/// Serves one connection. The future is dropped when the broker closes.
pub type Service = Arc<dyn Fn(Accepted, Gate) -> ConnectionFuture + Send + Sync>;

static START: OnceLock<fn(Host) -> Result<Service>> = OnceLock::new();

/// Enables `wellhead.postgres.listeners` in this process. Each broker with one calls `start` once.
pub fn register(start: fn(Host) -> Result<Service>) {
    let _ = START.set(start);
}

pub(crate) fn start(node: &Arc<Node>) -> Result<Service> {
    let missing = "wellhead.postgres.listeners needs the `wellhead` command or the Python package, \
                   built with the Cargo feature `postgres`";
    START.get().ok_or_else(|| Error::invalid_arg(missing))?(Host::new(node))
}

/// Serves the listener's first address. Aborting the task also closes its connections.
pub(crate) fn listen(
    node: &Arc<Node>,
    listener: &Listener,
    service: Service,
) -> Result<(SocketAddr, Task<()>)> {
    let Some(address) = listener.addresses.first() else {
        return Err(Error::invalid_arg(format!("{} has no address", listener.text)));
    };
    let (weak, protocol, open) = (Arc::downgrade(node), listener.protocol, PerIp::default());
    let serve = move |mut accepted: Accepted| -> ConnectionFuture {
        let from = accepted.remote.ip().to_canonical();
        let limit = weak.upgrade().map(|node| node.config.admission().per_ip_limit(from));
        let Some(counted) = limit.and_then(|(network, max)| open.add(network, max)) else {
            return Box::pin(async move {
                use tokio::io::AsyncWriteExt;
                let _ = accepted.stream.write_all(TOO_MANY.as_bytes()).await;
            });
        };
        let connection = service(accepted, Gate::new(weak.clone(), protocol, from));
        Box::pin(async move {
            connection.await;
            drop(counted);
        })
    };

    let server = StreamServer {
        name: NAME,
        connections_max: node.config.int("wellhead.postgres.max.connections") as usize,
        refusal: Some(|_| TOO_MANY.to_owned()),
        serve: Box::new(serve),
    };
    TcpListener::bind(address)
        .and_then(|socket| Ok((socket.local_addr()?, server.start(&node.runtime, socket)?)))
        .map_err(|e| Error::new(Code::FAIL, format!("cannot listen on {address} for {NAME}: {e}")))
}

/// The open connections by network. Each holds a clone of its network's entry.
#[derive(Default)]
struct PerIp(Mutex<HashMap<IpAddr, Arc<()>>>);

impl PerIp {
    fn add(&self, network: IpAddr, max: usize) -> Option<Arc<()>> {
        let mut open = self.0.lock();
        open.retain(|_, entry| Arc::strong_count(entry) > 1);
        let entry = open.entry(network).or_default();
        (Arc::strong_count(entry) <= max).then(|| entry.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusal_has_its_own_length() {
        assert_eq!(usize::from(TOO_MANY.as_bytes()[4]), TOO_MANY.len() - 1);
    }
}
