//! Builds the rustls server and client configurations.

use super::legacy::Role;
use super::unsupported::{self, KEY_TYPES};
use super::verify::{ClientVerifier, NoVerification, ServerVerifier, TrustStore};
use super::{
    Certificate, ClientAuth, ClientSettings, Identity, ProtocolOptions, ServerSettings, ciphers,
    provider, x509,
};
use std::fmt;
use std::sync::{Arc, OnceLock};
use tokio_rustls::rustls::client::WantsClientCert;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{
    ClientConfig, ConfigBuilder, ServerConfig, SupportedProtocolVersion, version,
};

/// A server's TLS configuration.
#[derive(Clone)]
pub struct Server(pub(crate) Arc<ServerConfig>);
/// A client's TLS configuration.
#[derive(Clone)]
pub struct Client {
    pub(crate) config: Arc<ClientConfig>,
    /// Overrides the host name for SNI.
    pub(crate) name: Option<&'static str>,
}
impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Server(..)")
    }
}
impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Client(..)")
    }
}

impl ProtocolOptions {
    fn provider(&self, role: Role) -> Result<Arc<CryptoProvider>, String> {
        let all = provider();
        if self.ciphers.is_empty() {
            return Ok(all);
        }
        let cipher_suites = ciphers::select(&self.ciphers, &all.cipher_suites, role)?;
        Ok(Arc::new(CryptoProvider { cipher_suites, ..(*all).clone() }))
    }
    fn versions(&self) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
        let mut all = Vec::new();
        for v in &self.versions {
            match v.to_ascii_uppercase().as_str() {
                "TLSV1.3" => all.push(&version::TLS13),
                "TLSV1.2" => all.push(&version::TLS12),
                // Kafka configurations often still list these.
                "TLSV1.1" | "TLSV1" | "SSLV3" | "SSL" => {}
                _ => {
                    return Err(format!("unknown TLS version {v}: use TLSv1.3 or TLSv1.2"));
                }
            }
        }
        match (all.is_empty(), self.versions.is_empty()) {
            (true, false) => {
                Err(format!("{} is insecure: use TLSv1.3 or TLSv1.2", self.versions.join(", ")))
            }
            (true, true) => Ok(vec![&version::TLS13, &version::TLS12]),
            _ => Ok(all),
        }
    }
}

/// The system trust store. Cached, because loading takes milliseconds.
fn system_roots() -> Result<Vec<Certificate>, String> {
    static FOUND: OnceLock<Vec<Certificate>> = OnceLock::new();
    let found = FOUND.get_or_init(|| {
        let found = rustls_native_certs::load_native_certs();
        for e in &found.errors {
            tracing::debug!("cannot load a system certificate: {e}");
        }
        found.certs.into_iter().filter(|c| x509::parse(c).is_some()).collect()
    });
    if found.is_empty() {
        return Err(
            "the system has no CA certificates: install the package ca-certificates, or set \
             ssl.ca.location"
                .into(),
        );
    }
    Ok(found.clone())
}

/// Checks that the key matches the leaf certificate, and pairs them.
fn certified_key(Identity { chain, key }: &Identity) -> Result<Arc<SingleCertAndKey>, String> {
    let leaf =
        chain.first().and_then(|c| x509::parse(c)).ok_or("the certificate is not valid X.509")?;
    let key = provider().key_provider.load_private_key(key.clone_key()).map_err(|_| {
        let large = unsupported::rsa_bits(&leaf).filter(|bits| ![2048, 3072, 4096].contains(bits));
        match unsupported::key_type(&leaf).or(large.map(|bits| format!("RSA with {bits} bits"))) {
            Some(name) => format!("unsupported key type, {name}: {KEY_TYPES}"),
            None => format!(
                "the private key is damaged or has an unsupported encoding. Convert an EC key with \
                 openssl ec -conv_form uncompressed -param_enc named_curve, or {KEY_TYPES}"
            ),
        }
    })?;
    if key.public_key().is_some_and(|public| public.as_ref() != leaf.public_key().raw) {
        return Err("the private key does not match any of the certificates".into());
    }
    Ok(Arc::new(CertifiedKey::new(chain.clone(), key).into()))
}

impl Server {
    pub fn new(settings: &ServerSettings) -> Result<Server, String> {
        let provider = settings.protocols.provider(Role::Server)?;
        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&settings.protocols.versions()?)
            .map_err(|e| {
                format!("the cipher suites are incompatible with the TLS versions: {e}")
            })?;
        let builder = match settings.client_auth {
            ClientAuth::None => builder.with_no_client_auth(),
            mode => builder.with_client_cert_verifier(Arc::new(ClientVerifier {
                trusted: TrustStore::new(settings.ca_certificates.clone())?,
                required: mode == ClientAuth::Required,
            })),
        };
        Ok(Server(Arc::new(builder.with_cert_resolver(certified_key(&settings.identity)?))))
    }
}

impl Client {
    pub fn new(settings: &ClientSettings) -> Result<Client, String> {
        let provider = settings.protocols.provider(Role::Client)?;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&settings.protocols.versions()?)
            .map_err(|e| {
                format!("the cipher suites are incompatible with the TLS versions: {e}")
            })?;
        let builder: ConfigBuilder<ClientConfig, WantsClientCert> = if settings.skip_verification {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(NoVerification))
        } else {
            let authorities = settings.ca_certificates.clone().map_or_else(system_roots, Ok)?;
            let verifier = ServerVerifier {
                trusted: TrustStore::new(authorities)?,
                crls: settings.crls.clone(),
                skip_hostname_check: settings.skip_hostname_check,
            };
            builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
        };
        let config = match &settings.identity {
            None => builder.with_no_client_auth(),
            Some(identity) => builder.with_client_cert_resolver(certified_key(identity)?),
        };
        Ok(Client { config: Arc::new(config), name: None })
    }

    /// A connector for protocols that negotiate TLS themselves, such as PostgreSQL's.
    #[doc(hidden)]
    pub fn connector(&self) -> tokio_rustls::TlsConnector {
        self.config.clone().into()
    }
}
