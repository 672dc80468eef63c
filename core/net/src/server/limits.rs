//! Server limits and the properties that set them.

use super::ConnectionQuotas;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::limits::{
    CONNECTIONS_MAX, IN_FLIGHT_PER_CONNECTION_MAX, PARTIAL_REQUEST_TIMEOUT,
    QUEUED_REQUEST_BYTES_MAX, REQUEST_BYTES_MAX,
};

/// The limits and socket options of a server.
#[derive(Debug, Clone)]
pub struct ServerOptions {
    /// The largest request frame, in bytes (`socket.request.max.bytes`).
    pub request_bytes_max: usize,
    /// In-flight requests per connection.
    pub in_flight_max: usize,
    /// Bytes of partial requests over all connections (`queued.max.request.bytes`).
    pub buffered_bytes_max: usize,
    /// A connection without a request is closed after this long (`connections.max.idle.ms`); None
    /// keeps it.
    pub idle: Option<Duration>,
    /// How long a partial request may stall (`wellhead.partial.request.ms`). After that it must
    /// arrive at `FRAME_BYTES_PER_SECOND_MIN`. While other connections wait for memory, the whole
    /// request must arrive within this time.
    pub partial_request_timeout: Duration,
    /// A hard limit on connections over all listeners, regardless of quotas.
    pub connections_max: usize,
    /// The connection quotas, unless the service overrides them.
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
