//! Binds a listener's addresses, and explains a failure.

use super::Listener;
use std::net::SocketAddr;
use wellhead_base::{Code, Error, Result};
use wellhead_net::Server;

/// Binds every address of the listener's host, such as both of `localhost`. At least one must
/// succeed.
pub(crate) fn listen(
    server: &Server,
    number: usize,
    listener: &Listener,
) -> Result<Vec<SocketAddr>> {
    let mut bound: Vec<SocketAddr> = Vec::new();
    let mut first_error = None;
    for address in &listener.addresses {
        let mut address = *address;
        if let Some(first) = bound.first() {
            // With port 0 the others take the port that the first one got.
            address.set_port(first.port());
        }
        match server.listen_tcp_as(number, address) {
            Ok(a) => bound.push(a),
            Err(e) => {
                tracing::debug!("cannot listen on {address}: {e}");
                first_error.get_or_insert(e);
            }
        }
    }
    match first_error {
        Some(e) if bound.is_empty() => Err(listen_error(&listener.text, &e)),
        // In use on one of the addresses: a client that tries that one first would reach another
        // process.
        Some(e) if e.kind() == std::io::ErrorKind::AddrInUse => {
            Err(listen_error(&listener.text, &e))
        }
        _ => Ok(bound),
    }
}

pub(crate) fn listen_error(text: &str, e: &std::io::Error) -> Error {
    match e.kind() {
        std::io::ErrorKind::AddrInUse => Error::new(
            Code::CONFLICT,
            format!(
                "cannot listen on {text}: the port is in use, perhaps by another broker; stop that \
                 one or choose another port"
            ),
        ),
        std::io::ErrorKind::PermissionDenied => Error::new(
            Code::INVALID_ARG,
            format!("cannot listen on {text}: not permitted; ports below 1024 need privileges"),
        ),
        std::io::ErrorKind::AddrNotAvailable => Error::new(
            Code::INVALID_ARG,
            format!("cannot listen on {text}: this machine does not have that address"),
        ),
        _ => Error::new(Code::INVALID_ARG, format!("cannot listen on {text}: {e}")),
    }
}
