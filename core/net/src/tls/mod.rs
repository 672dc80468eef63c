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
mod config;
#[cfg(feature = "tls")]
mod crypto;
#[cfg(feature = "tls")]
mod diagnostics;
#[cfg(feature = "tls")]
mod encrypted_key;
#[cfg(feature = "tls")]
mod generate;
#[cfg(feature = "tls")]
mod https;
#[cfg(feature = "tls")]
mod inter_node;
#[cfg(feature = "tls")]
mod keys;
#[cfg(feature = "tls")]
mod legacy;
#[cfg(feature = "tls")]
mod seal;
#[cfg(feature = "tls")]
mod subject;
#[cfg(feature = "tls")]
mod unsupported;
#[cfg(feature = "tls")]
mod verify;
#[cfg(feature = "tls")]
mod x509;

#[cfg(all(test, feature = "tls"))]
mod tests;

#[cfg(not(feature = "tls"))]
pub use absent::*;
#[cfg(feature = "tls")]
pub use {
    config::{Certificate, Client, Revocations, Server},
    generate::{
        GeneratedCertificate, covers, generate_ca_key, generate_certificate, is_valid_name, issue,
        issued_by, names,
    },
    https::accept,
    inter_node::{INTER_NODE_SERVER_NAME, InterNodeTls},
    keys::{
        Identity, identity, leaf_certificate, read_ca_certificates, read_crls, validity_problem,
    },
    seal::{seal, unseal},
    subject::subject,
};
#[cfg(feature = "tls")]
pub(crate) use {
    crypto::provider,
    diagnostics::{client_handshake_error, server_handshake_error},
    https::{client_stream, describe_https_error},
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
pub struct ProtocolOptions {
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
    pub ca_certificates: Vec<Certificate>,
    pub protocols: ProtocolOptions,
}

/// How a client finds out that it is the broker who answers.
#[derive(Debug, Clone, Default)]
pub struct ClientSettings {
    /// Who signs the certificates of brokers; None: whom this machine trusts.
    pub ca_certificates: Option<Vec<Certificate>>,
    pub crls: Vec<Revocations>,
    pub identity: Option<Identity>,
    /// Whoever answers is believed: good for nothing but trying things out.
    pub skip_verification: bool,
    /// The certificate may be for another name.
    pub skip_hostname_check: bool,
    pub protocols: ProtocolOptions,
}
