//! Mutual TLS between cluster nodes. The key is derived from the cluster secret, so no certificates
//! need distributing. Nodes use the client listeners, and identify themselves by SNI.
//!
//! Both sides must present the key: any client can request that server name, and the listener's
//! `ssl.client.auth` does not apply to it.

use super::generate::self_signed;
use super::pinned::{PinnedKeys, fingerprint};
use super::{Client, Server, provider};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::sync::Arc;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::{ClientConfig, Error, ServerConfig, version};

/// The SNI name of inter-node connections. The domain `internal` is reserved for private use.
pub const INTER_NODE_SERVER_NAME: &str = "nodes.wellhead.internal";
/// PKCS#8 of an Ed25519 key, up to its 32 bytes.
const ED25519: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// A node's server and client configuration for inter-node TLS.
#[derive(Debug, Clone)]
pub struct InterNodeTls {
    pub server: Server,
    pub client: Client,
}

impl InterNodeTls {
    pub fn of(secret: &[u8]) -> Result<InterNodeTls, String> {
        Self::accepting(secret, None)
    }

    /// Presents the key of `secret`, and also accepts that of `alternate` during a rotation.
    pub fn accepting(secret: &[u8], alternate: Option<&[u8]>) -> Result<InterNodeTls, String> {
        let key = derive_key(secret);
        let (certificate, public) = self_signed(&key, INTER_NODE_SERVER_NAME)?;
        let mut accepted = vec![fingerprint(&public)];
        if let Some(alternate) = alternate {
            let (_, public) = self_signed(&derive_key(alternate), INTER_NODE_SERVER_NAME)?;
            accepted.push(fingerprint(&public));
        }
        let verifier = Arc::new(PinnedKeys(accepted));
        let to_error = |e: Error| format!("TLS between nodes: {e}");
        let server = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&version::TLS13])
            .map_err(to_error)?;
        let server = server
            .with_client_cert_verifier(verifier.clone())
            .with_single_cert(vec![certificate.clone()], key.clone_key().into())
            .map_err(to_error)?;
        let client = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&version::TLS13])
            .map_err(to_error)?;
        let client = client
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_client_auth_cert(vec![certificate], key.into())
            .map_err(to_error)?;
        Ok(InterNodeTls {
            server: Server(Arc::new(server)),
            client: Client { config: Arc::new(client), name: Some(INTER_NODE_SERVER_NAME) },
        })
    }
}

fn derive_key(secret: &[u8]) -> PrivatePkcs8KeyDer<'static> {
    let mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC accepts keys of any length");
    let seed = mac.chain_update(b"wellhead tls 1").finalize().into_bytes();
    [&ED25519[..], &seed].concat().into()
}
