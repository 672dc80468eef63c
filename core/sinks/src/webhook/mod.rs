//! The webhook sink, which delivers at least once and in partition order. `delivery` turns rows
//! into requests, `endpoint` signs and sends them, `backoff` spaces the retries, and `offsets`
//! stores the checkpoint in a topic.

pub mod backoff;
pub mod delivery;
mod endpoint;
mod offsets;

pub use endpoint::Webhook;
