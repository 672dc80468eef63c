//! What the session keeps for earlier releases.

pub(crate) mod server_text;
