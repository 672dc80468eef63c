//! The client side of stored queries. `wellhead-pipelines` is their server.

mod as_of;
mod client;
pub mod definitions;
mod insert;
mod local_queries;
pub mod protocol;
pub(crate) mod pull;
pub mod response;
mod result;
pub mod script;

pub use client::Client;
pub use result::StatementResult;
