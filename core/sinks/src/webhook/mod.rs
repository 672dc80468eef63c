//! The webhook sink, which delivers at least once and in partition order. `delivery` turns rows
//! into requests, `endpoint` signs and sends them, and `offsets` stores the checkpoint in a topic.

pub mod delivery;
mod endpoint;
mod offsets;

pub use endpoint::Webhook;
