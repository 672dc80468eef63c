//! TLS by rustls: what a listener shows and whom it believes, what a client believes and shows.
//!
//! Owns: reading keys and certificates as people have them (`keys`), the checks of a certificate
//! (`verify`), the connections between nodes, who need none of their own (`nodes`), certificates
//! for those who have none yet (`made`), and the sentence for whoever fails (`words`). A program
//! that is compiled without the feature `tls` has `absent` in the place of them all. Does not own:
//! the properties that say where keys are, when they are read again (`broker`, `client`).

#[cfg(not(feature = "tls"))]
mod absent;
#[cfg(feature = "tls")]
mod ciphers;
#[cfg(feature = "tls")]
mod crypto;
#[cfg(feature = "tls")]
mod encrypted_key;
#[cfg(feature = "tls")]
mod https;
#[cfg(feature = "tls")]
mod keys;
#[cfg(feature = "tls")]
mod legacy;
#[cfg(feature = "tls")]
mod made;
#[cfg(feature = "tls")]
mod nodes;
#[cfg(feature = "tls")]
mod seal;
#[cfg(feature = "tls")]
mod sides;
#[cfg(feature = "tls")]
mod subject;
#[cfg(feature = "tls")]
mod unsupported;
#[cfg(feature = "tls")]
mod verify;
#[cfg(feature = "tls")]
mod words;
#[cfg(feature = "tls")]
mod x509;

#[cfg(all(test, feature = "tls"))]
mod tests;

#[cfg(not(feature = "tls"))]
pub use absent::*;
#[cfg(feature = "tls")]
pub(crate) use {
    crypto::provider,
    https::{over, told},
    words::{failed_at_client, failed_at_server},
};
#[cfg(feature = "tls")]
pub use {
    https::accept,
    keys::{Identity, authorities, identity, out_of_time, own_certificate, revoked},
    made::{Made, authority_key, covers, is_valid_name, issue, issued_by, make, names},
    nodes::{NODES, Nodes},
    seal::{seal, unseal},
    sides::{Certificate, Client, Revocations, Server},
    subject::subject,
};

/// Whether the client of a listener shows a certificate (`ssl.client.auth`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClientAuth {
    #[default]
    None,
    Requested,
    Required,
}

/// Versions and ciphers; empty means all that are safe.
#[derive(Debug, Clone, Default)]
pub struct Choice {
    /// As in `ssl.enabled.protocols`.
    pub versions: Vec<String>,
    /// Names of Java's or OpenSSL's.
    pub ciphers: Vec<String>,
}

/// What a listener shows, and whom it believes.
#[derive(Debug, Clone)]
pub struct ServerSettings {
    pub identity: Identity,
    pub client_auth: ClientAuth,
    /// Who signs the certificates of clients.
    pub authorities: Vec<Certificate>,
    pub choice: Choice,
}

/// How a client finds out that it is the broker who answers.
#[derive(Debug, Clone, Default)]
pub struct ClientSettings {
    /// Who signs the certificates of brokers; None: whom this machine trusts.
    pub authorities: Option<Vec<Certificate>>,
    pub revoked: Vec<Revocations>,
    pub identity: Option<Identity>,
    /// Whoever answers is believed: good for nothing but trying things out.
    pub believes_anybody: bool,
    /// The certificate may be for another name.
    pub any_name: bool,
    pub choice: Choice,
}
