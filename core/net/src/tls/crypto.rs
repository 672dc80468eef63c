//! The algorithms that everything here computes with.

use std::sync::{Arc, OnceLock};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

/// ring has no post-quantum algorithms, for which rustls warns; what has them needs cmake and
/// minutes to compile.
#[allow(deprecated)]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    static ALL: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    ALL.get_or_init(|| Arc::new(ring::default_provider())).clone()
}
