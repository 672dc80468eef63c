//! The cryptography provider and the certificate types that the TLS modules share.

use std::sync::{Arc, OnceLock};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, CertificateRevocationListDer};

pub type Certificate = CertificateDer<'static>;
/// A certificate revocation list (CRL).
pub type Revocations = CertificateRevocationListDer<'static>;

/// rustls warns that ring lacks post-quantum algorithms. The alternative needs cmake and takes
/// minutes to compile.
#[allow(deprecated)]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    static ALL: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    ALL.get_or_init(|| Arc::new(ring::default_provider())).clone()
}
