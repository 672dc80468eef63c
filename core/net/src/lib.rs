//! Networking for the Kafka protocol: the shared runtime, client connections, the server, TLS and
//! the in-process transport. Message contents are in `wire`; retries and routing are in `client`.
//! `stream` and `http` carry the other protocols.

pub mod address;
pub mod attach;
pub mod connection;
pub mod error;
pub mod frame;
mod guarded;
#[cfg(feature = "http")]
pub mod http;
pub mod in_process;
mod oversize;
pub mod runtime;
#[cfg(test)]
mod runtime_tests;
mod sendfile;
pub mod server;
pub mod stream;
pub mod task;
pub mod tls;
/// The descriptor that signals events to other languages.
pub mod wake {
    pub use wellhead_sys::WakeFd;
}

pub use address::Address;
pub use connection::{ConnectOptions, Connection, Family, Response};
pub use error::NetError;
pub use frame::{Frame, Part};
pub use runtime::{check_not_forked, pid_check, runtime, spawn_blocking};
pub use server::{
    ClientSoftware, ConnectionQuotas, Endpoint, Impersonation, Peer, Server, ServerOptions,
    Service, ServiceReply,
};
pub use wake::WakeFd;
