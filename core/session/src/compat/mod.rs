//! What the session keeps for earlier releases.

mod client;
pub mod server_text;

mod unrecorded;
