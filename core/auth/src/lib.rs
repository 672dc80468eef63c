//! Who somebody is and what he may do: Kafka's principals, the words of its SASL mechanisms, and
//! its access control lists.
//!
//! Owns: both sides of each mechanism, so that they are tested against each other; the decision of
//! an authorizer. Does not own: connections and Kafka's requests around the words (`net`, `broker`,
//! `client`), where users and lists are kept (`state::image`), TLS (`net`).
//!
//! Pure: random bytes and the time come in as arguments. No secret has a `Debug` that shows it.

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

/// A text that is shown to nobody.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Secret(pub String);
impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// Kafka's mechanisms that are served and spoken here, the strongest first.
pub const MECHANISMS: [&str; 4] = ["SCRAM-SHA-512", "SCRAM-SHA-256", "OAUTHBEARER", "PLAIN"];
