//! Authentication and authorization: principals, SASL mechanisms and ACLs.
//!
//! The client and server side of each mechanism are both here, and are tested against each other.
//! Connections and TLS are in `net`; users and ACLs are stored in `state::image`.
//!
//! This crate does no I/O: random bytes and the time are arguments. `Debug` never prints a secret.

pub mod acl;
pub mod basic;
pub mod bearer;
mod constant_time;
pub mod host;
pub mod jaas;
#[cfg(feature = "jwt")]
pub mod jwt;
pub mod plain;
mod principal;
pub mod principal_mapping;
pub mod scram;

pub use constant_time::constant_time_eq;
pub use principal::Principal;

/// A string that `Debug` redacts.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Secret(pub String);
impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// The supported SASL mechanisms, strongest first.
pub const MECHANISMS: [&str; 4] = ["SCRAM-SHA-512", "SCRAM-SHA-256", "OAUTHBEARER", "PLAIN"];
