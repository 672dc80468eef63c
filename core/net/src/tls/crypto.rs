//! The rustls cryptography provider.

use std::sync::{Arc, OnceLock};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

/// rustls warns that ring lacks post-quantum algorithms. The alternative needs cmake and takes
/// minutes to compile.
#[allow(deprecated)]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    static ALL: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    ALL.get_or_init(|| Arc::new(ring::default_provider())).clone()
}
