//! Both sides of a connection, as rustls wants them set up.

use super::verify::{self, Anybody, Asked, Known};
use super::{Choice, ClientAuth, ClientSettings, Identity, ServerSettings, old, provider};
use std::fmt;
use std::sync::{Arc, OnceLock};
use tokio_rustls::rustls::client::WantsClientCert;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{
    ClientConfig, ConfigBuilder, Error, InconsistentKeys, ServerConfig, SupportedProtocolVersion,
    version,
};

pub type Certificate = CertificateDer<'static>;
/// What authorities have taken back.
pub type Revocations = CertificateRevocationListDer<'static>;

/// The server's side of TLS, ready for connections.
#[derive(Clone)]
pub struct Server(pub(crate) Arc<ServerConfig>);
/// The client's side.
#[derive(Clone)]
pub struct Client {
    pub(crate) config: Arc<ClientConfig>,
    /// The name to ask for instead of the address's.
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

/// A cipher's name without what Java, OpenSSL and rustls write differently.
fn bare(cipher: &str) -> String {
    let name = cipher.trim().to_ascii_uppercase().replace(['-', '_'], "");
    let name = name.strip_prefix("TLS13").or_else(|| name.strip_prefix("TLS")).unwrap_or(&name);
    name.replace("WITH", "")
}

impl Choice {
    fn provider(&self) -> Result<Arc<CryptoProvider>, String> {
        let all = provider();
        if self.ciphers.is_empty() {
            return Ok(all);
        }
        let wanted: Vec<String> = self.ciphers.iter().map(|c| bare(c)).collect();
        let mut own = (*all).clone();
        // OpenSSL leaves out the hash of some.
        own.cipher_suites.retain(|s| {
            let name = bare(&format!("{:?}", s.suite()));
            wanted.iter().any(|w| name == *w || name.strip_suffix("SHA256") == Some(w))
        });
        if own.cipher_suites.is_empty() {
            let known: Vec<String> = all
                .cipher_suites
                .iter()
                .map(|s| format!("{:?}", s.suite()).replace("TLS13_", "TLS_"))
                .collect();
            return Err(format!(
                "none of these ciphers is served: {}; there are {}",
                self.ciphers.join(", "),
                known.join(", ")
            ));
        }
        Ok(Arc::new(own))
    }
    fn versions(&self) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
        let mut all = Vec::new();
        for v in &self.versions {
            match v.to_ascii_uppercase().as_str() {
                "TLSV1.3" => all.push(&version::TLS13),
                "TLSV1.2" => all.push(&version::TLS12),
                // Files of Kafka's still name them beside the others.
                "TLSV1.1" | "TLSV1" | "SSLV3" | "SSL" => {}
                _ => {
                    return Err(format!("{v} is no version of TLS: there are TLSv1.3 and TLSv1.2"));
                }
            }
        }
        match (all.is_empty(), self.versions.is_empty()) {
            (true, false) => Err(format!(
                "{} is not safe any more: there are TLSv1.3 and TLSv1.2",
                self.versions.join(", ")
            )),
            (true, true) => Ok(vec![&version::TLS13, &version::TLS12]),
            _ => Ok(all),
        }
    }
}

/// Whom this machine trusts. Read once: it takes milliseconds.
fn of_this_machine() -> Result<Vec<CertificateDer<'static>>, String> {
    static FOUND: OnceLock<Vec<CertificateDer<'static>>> = OnceLock::new();
    let found = FOUND.get_or_init(|| {
        let found = rustls_native_certs::load_native_certs();
        for e in &found.errors {
            tracing::debug!("certificates of this machine: {e}");
        }
        found.certs
    });
    if found.is_empty() {
        return Err("this machine has no certificates of authorities (package ca-certificates): \
                    name the broker's with ssl.ca.location"
            .into());
    }
    Ok(found.clone())
}

/// A certificate with the key that it is for.
fn shown(Identity { chain, key }: &Identity) -> Result<Arc<SingleCertAndKey>, String> {
    let key = provider()
        .key_provider
        .load_private_key(key.clone_key())
        .map_err(|e| format!("the private key is of no use here: {e}"))?;
    let own = CertifiedKey::new(chain.clone(), key);
    match own.keys_match() {
        Ok(()) | Err(Error::InconsistentKeys(InconsistentKeys::Unknown)) => {}
        Err(Error::InvalidCertificate(_)) if old::keyed(&own) => {}
        Err(Error::InconsistentKeys(_)) => {
            return Err(
                "this key and this certificate do not go together: none of the certificates is for \
                 the key"
                    .into(),
            );
        }
        Err(e) => return Err(format!("this key and this certificate do not go together: {e}")),
    }
    Ok(Arc::new(own.into()))
}

impl Server {
    pub fn new(settings: &ServerSettings) -> Result<Server, String> {
        let provider = settings.choice.provider()?;
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&settings.choice.versions()?)
            .map_err(|e| format!("these ciphers and versions of TLS do not go together: {e}"))?;
        let builder = match settings.client_auth {
            ClientAuth::None => builder.with_no_client_auth(),
            asked => {
                let verifier = WebPkiClientVerifier::builder_with_provider(
                    verify::store(&settings.authorities)?,
                    provider.clone(),
                );
                let verifier = if asked == ClientAuth::Requested {
                    verifier.allow_unauthenticated()
                } else {
                    verifier
                };
                let verifier = verifier.build().map_err(|e| e.to_string())?;
                builder.with_client_cert_verifier(Arc::new(Asked {
                    verifier,
                    known: Known(settings.authorities.clone()),
                    provider,
                }))
            }
        };
        Ok(Server(Arc::new(builder.with_cert_resolver(shown(&settings.identity)?))))
    }
}

impl Client {
    pub fn new(settings: &ClientSettings) -> Result<Client, String> {
        let provider = settings.choice.provider()?;
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&settings.choice.versions()?)
            .map_err(|e| format!("these ciphers and versions of TLS do not go together: {e}"))?;
        let builder: ConfigBuilder<ClientConfig, WantsClientCert> = if settings.believes_anybody {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(Anybody(provider)))
        } else {
            let authorities = settings.authorities.clone().map_or_else(of_this_machine, Ok)?;
            let verifier = verify::brokers(authorities, settings, provider)?;
            builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
        };
        let config = match &settings.identity {
            None => builder.with_no_client_auth(),
            Some(identity) => builder.with_client_cert_resolver(shown(identity)?),
        };
        Ok(Client { config: Arc::new(config), name: None })
    }
}
