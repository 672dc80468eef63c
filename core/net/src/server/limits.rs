//! The bounds of a server, under the names of their properties.

use super::ConnectionQuotas;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::limits::{
    CONNECTIONS_MAX, IN_FLIGHT_PER_CONNECTION_MAX, PARTIAL_REQUEST_TIMEOUT,
    QUEUED_REQUEST_BYTES_MAX, REQUEST_BYTES_MAX,
};

/// The bounds of a server.
#[derive(Debug, Clone)]
pub struct ServerOptions {
    /// The largest request frame, in bytes (`socket.request.max.bytes`).
    pub request_bytes_max: usize,
    /// Requests of one connection under way at once.
    pub in_flight_max: usize,
    /// Bytes of half-received requests, over all connections (`queued.max.request.bytes`).
    pub buffered_bytes_max: usize,
    /// A connection without a request is closed after this long (`connections.max.idle.ms`); None
    /// keeps it.
    pub idle: Option<Duration>,
    /// A half-sent frame may rest this long, and longer than this it must come at
    /// `FRAME_BYTES_PER_SECOND_MIN` at least. While other connections wait for `buffered_bytes_max`
    /// the whole frame must come within it (`wellhead.partial.request.ms`).
    pub partial_request_timeout: Duration,
    /// Connections over all listeners, whatever the admission says.
    pub connections_max: usize,
    /// Who may connect, unless the service says otherwise.
    pub admission: Arc<ConnectionQuotas>,
    /// Connections that wait to be accepted (`socket.listen.backlog.size`).
    pub backlog: u32,
    /// SO_SNDBUF and SO_RCVBUF in bytes; None leaves them to the kernel.
    pub send_buffer: Option<u32>,
    pub receive_buffer: Option<u32>,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            request_bytes_max: REQUEST_BYTES_MAX,
            in_flight_max: IN_FLIGHT_PER_CONNECTION_MAX,
            buffered_bytes_max: QUEUED_REQUEST_BYTES_MAX,
            idle: Some(Duration::from_secs(600)),
            partial_request_timeout: PARTIAL_REQUEST_TIMEOUT,
            connections_max: CONNECTIONS_MAX,
            admission: Arc::default(),
            backlog: 1024,
            send_buffer: None,
            receive_buffer: None,
        }
    }
}
