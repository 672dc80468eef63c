//! Listeners, outgoing connections, the HTTP server and connection statistics.

pub mod dial;
pub mod http;
pub mod listeners;
pub mod new_connections;
pub mod request_metrics;
