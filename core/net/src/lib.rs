//! Framed Kafka connections. Owns: the process-wide runtime, addresses, the client's pipelined
//! connection, the in-process transport and its registry, the server's accept loop and connections,
//! pollable wake-ups. Does not own: what the frames say (`wire`), retries or leaders (`client`).

pub mod address;
pub mod connection;
pub mod error;
mod fork;
pub mod frame;
mod guarded;
#[cfg(feature = "http")]
pub mod http;
pub mod in_process;
mod oversize;
pub mod runtime;
mod sendfile;
pub mod server;
mod sigpipe;
pub mod tls;
pub mod wake;

pub use address::Address;
pub use connection::{ConnectOptions, Connection, Family, Response};
pub use error::NetError;
pub use frame::{Frame, Part};
pub use runtime::{aside, check_not_forked, pid_check, runtime};
pub use server::{
    ClientSoftware, ConnectionQuotas, Endpoint, Peer, Server, ServerOptions, Service, ServiceReply,
};
pub use wake::WakeFd;
