//! The client side of stored queries. `wellhead-pipelines` is their server.

mod client;
pub mod definitions;
pub mod protocol;
mod pull;
mod result;

pub use client::{Client, positioned_text};
pub use result::StatementResult;
