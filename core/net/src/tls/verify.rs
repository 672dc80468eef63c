//! Whether a certificate is of who it says. rustls's own check decides; around it stands what
//! people expect of OpenSSL and Java: a certificate that is named as trusted is trusted, also where
//! it is no authority's, and a broker may be known by another name where somebody says so.

use super::{ClientSettings, old};
use std::sync::Arc;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};

/// Certificates that were named as trusted.
#[derive(Debug)]
pub(super) struct Known(pub Vec<CertificateDer<'static>>);

fn algorithms(provider: &CryptoProvider) -> WebPkiSupportedAlgorithms {
    provider.signature_verification_algorithms
}

impl Known {
    /// rustls has refused it; whether it stands in the list itself, or is an old one of somebody
    /// who does, and is in its time.
    fn has(&self, e: &Error, certificate: &CertificateDer<'_>, now: UnixTime) -> Result<(), Error> {
        let other = matches!(
            e,
            Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::Other(_))
        );
        if !other
            || !(self.0.iter().any(|k| k.as_ref() == certificate.as_ref())
                || old::issued(certificate, &self.0))
        {
            return Err(e.clone());
        }
        let (_, read) = x509_parser::parse_x509_certificate(certificate)
            .map_err(|_| CertificateError::BadEncoding)?;
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if now > read.validity().not_after.timestamp() {
            return Err(CertificateError::Expired.into());
        }
        if now < read.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet.into());
        }
        Ok(())
    }
}

/// The authorities as rustls wants them.
pub(super) fn store(authorities: &[CertificateDer<'static>]) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for a in authorities {
        roots.add(a.clone()).map_err(|e| format!("a trusted certificate cannot be read: {e}"))?;
    }
    if roots.is_empty() {
        return Err("there is no certificate whose owner could be trusted".into());
    }
    Ok(Arc::new(roots))
}

/// The check of brokers.
#[derive(Debug)]
pub(super) struct Brokers {
    verifier: Arc<WebPkiServerVerifier>,
    known: Known,
    any_name: bool,
    provider: Arc<CryptoProvider>,
}

pub(super) fn brokers(
    authorities: Vec<CertificateDer<'static>>,
    settings: &ClientSettings,
    provider: Arc<CryptoProvider>,
) -> Result<Brokers, String> {
    let verifier =
        WebPkiServerVerifier::builder_with_provider(store(&authorities)?, provider.clone())
            .with_crls(settings.revoked.clone());
    let verifier = verifier.allow_unknown_revocation_status().build().map_err(|e| e.to_string())?;
    Ok(Brokers { verifier, known: Known(authorities), any_name: settings.any_name, provider })
}

impl ServerCertVerifier for Brokers {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let checked = match self.verifier.verify_server_cert(
            end_entity,
            intermediates,
            name,
            ocsp_response,
            now,
        ) {
            Err(
                e @ Error::InvalidCertificate(
                    CertificateError::UnknownIssuer | CertificateError::Other(_),
                ),
            ) => {
                self.known.has(&e, end_entity, now)?;
                let named = ParsedCertificate::try_from(end_entity)
                    .and_then(|c| verify_server_name(&c, name));
                named
                    .map(|()| ServerCertVerified::assertion())
                    .map_err(|_| CertificateError::NotValidForName.into())
            }
            checked => checked,
        };
        match checked {
            // The name is looked at last.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.any_name || old::named(end_entity, name) => {
                Ok(ServerCertVerified::assertion())
            }
            checked => checked,
        }
    }
    fn verify_tls12_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        s: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        old::signed(
            self.verifier.verify_tls12_signature(m, c, s),
            m,
            c,
            s,
            algorithms(&self.provider),
        )
    }
    fn verify_tls13_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        s: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        old::signed(
            self.verifier.verify_tls13_signature(m, c, s),
            m,
            c,
            s,
            algorithms(&self.provider),
        )
    }
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

/// The check of clients who show a certificate.
#[derive(Debug)]
pub(super) struct Asked {
    pub verifier: Arc<dyn ClientCertVerifier>,
    pub known: Known,
    pub provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for Asked {
    fn client_auth_mandatory(&self) -> bool {
        self.verifier.client_auth_mandatory()
    }
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.verifier.root_hint_subjects()
    }
    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.verifier.verify_client_cert(end_entity, intermediates, now) {
            Err(e) => self.known.has(&e, end_entity, now).map(|()| ClientCertVerified::assertion()),
            checked => checked,
        }
    }
    fn verify_tls12_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        s: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        old::signed(
            self.verifier.verify_tls12_signature(m, c, s),
            m,
            c,
            s,
            algorithms(&self.provider),
        )
    }
    fn verify_tls13_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        s: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        old::signed(
            self.verifier.verify_tls13_signature(m, c, s),
            m,
            c,
            s,
            algorithms(&self.provider),
        )
    }
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

/// Believes whatever certificate comes, as long as its owner is there.
#[derive(Debug)]
pub(super) struct Anybody(pub Arc<CryptoProvider>);

impl ServerCertVerifier for Anybody {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }
    fn verify_tls12_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        s: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        old::signed(
            verify_tls12_signature(m, c, s, &algorithms(&self.0)),
            m,
            c,
            s,
            algorithms(&self.0),
        )
    }
    fn verify_tls13_signature(
        &self,
        m: &[u8],
        c: &CertificateDer<'_>,
        s: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        old::signed(
            verify_tls13_signature(m, c, s, &algorithms(&self.0)),
            m,
            c,
            s,
            algorithms(&self.0),
        )
    }
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
