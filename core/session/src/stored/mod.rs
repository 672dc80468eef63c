//! The client side of stored queries. `wellhead-pipelines` is their server.

mod client;
pub mod definitions;
mod insert;
pub mod protocol;
pub mod response;
mod result;
pub mod script;

pub use client::Client;
pub use result::StatementResult;
