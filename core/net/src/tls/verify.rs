//! Verifies a peer's certificate. It is trusted if it is itself in the trust store (pinned), or has
//! a path to a CA there, which webpki or `legacy` validates. Revocation and the host name are
//! checked afterwards, in the same way for all three.

use super::legacy::{self, Role};
use super::unsupported::{self, PIN, reject};
use super::{Certificate, Revocations, provider, x509};
use std::sync::Arc;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use x509_parser::certificate::X509Certificate;

/// Bounds the signature checks of one handshake.
const CHAIN_LENGTH_MAX: usize = 16;

/// The methods that all verifiers share: they check that the peer has its certificate's key.
macro_rules! handshake_signatures {
    () => {
        handshake_signatures!(verify_tls12_signature);
        handshake_signatures!(verify_tls13_signature);
        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            provider().signature_verification_algorithms.supported_schemes()
        }
    };
    ($verify:ident) => {
        fn $verify(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let supported = &provider().signature_verification_algorithms;
            let verdict = tokio_rustls::rustls::crypto::$verify(message, leaf, signed, supported);
            super::legacy::verify_handshake(verdict, message, leaf, signed, supported)
        }
    };
}
pub(super) use handshake_signatures;

#[derive(Debug)]
pub(super) struct TrustStore {
    certificates: Vec<Certificate>,
    /// In the order of `certificates`.
    subjects: Vec<DistinguishedName>,
    /// The CAs among them. webpki lets every anchor sign, even one with `CA:FALSE`.
    roots: Arc<RootCertStore>,
}

impl TrustStore {
    pub fn new(certificates: Vec<Certificate>) -> Result<Self, String> {
        let (mut roots, mut subjects) = (RootCertStore::empty(), Vec::new());
        for (index, der) in certificates.iter().enumerate() {
            let invalid = || format!("trusted certificate number {} is not valid X.509", index + 1);
            let certificate = x509::parse(der).ok_or_else(invalid)?;
            subjects.push(certificate.subject().as_raw().to_vec().into());
            if x509::may_sign(&certificate) {
                roots.add(der.clone()).map_err(|_| invalid())?;
            }
        }
        if certificates.is_empty() {
            return Err("there is no trusted certificate".into());
        }
        Ok(Self { certificates, subjects, roots: Arc::new(roots) })
    }

    fn pins(&self, leaf: &[u8]) -> bool {
        self.certificates.iter().any(|c| c.as_ref() == leaf)
    }

    /// Returns the leaf, the intermediates and the trusted certificates that they name as issuers.
    fn verify<'a>(
        &'a self,
        leaf: &'a CertificateDer<'_>,
        intermediates: &'a [CertificateDer<'_>],
        role: Role,
        now: UnixTime,
        webpki: impl FnOnce() -> Result<(), Error>,
    ) -> Result<Vec<X509Certificate<'a>>, Error> {
        if intermediates.len() >= CHAIN_LENGTH_MAX {
            return Err(reject(format!("its chain has more than {CHAIN_LENGTH_MAX} certificates")));
        }

        let presented = std::iter::once(&leaf[..]).chain(intermediates.iter().map(|c| &c[..]));
        let mut chain: Vec<_> = presented
            .map(x509::parse)
            .collect::<Option<_>>()
            .ok_or(CertificateError::BadEncoding)?;
        let presented = chain.len();
        for (subject, der) in self.subjects.iter().zip(&self.certificates) {
            if chain[..presented].iter().any(|c| c.issuer().as_raw() == subject.as_ref()) {
                chain.extend(x509::parse(der));
            }
        }

        let (presented, issuers) = chain.split_at(presented);
        if self.pins(leaf) {
            legacy::check_use(&chain[0], role, now)?;
            return Ok(chain);
        }

        if !issuers.iter().any(x509::may_sign) {
            if !issuers.iter().any(|issuer| x509::signed_by(&chain[0], issuer)) {
                return Err(CertificateError::UnknownIssuer.into());
            }
            return Err(reject(format!(
                "its issuer is trusted but is not a CA. Reissue the issuer's certificate with \
                 basicConstraints=CA:TRUE and keyUsage=keyCertSign, {PIN}"
            )));
        }

        let verdict = if legacy::applies(&chain[0]) {
            legacy::verify_path(presented, issuers, role, now)
        } else {
            webpki()
        };
        verdict.map_err(|e| unsupported::in_chain(&chain).unwrap_or(e))?;
        Ok(chain)
    }
}

/// A client's check of the server.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub trusted: TrustStore,
    pub crls: Vec<Revocations>,
    pub skip_hostname_check: bool,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let chain = self.trusted.verify(leaf, intermediates, Role::Server, now, || {
            let (leaf, roots) = (ParsedCertificate::try_from(leaf)?, &self.trusted.roots);
            let algorithms = provider().signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&leaf, roots, intermediates, now, algorithms)
        })?;
        check_revocation(&chain, &self.crls)?;
        // webpki does not apply name constraints to the CN.
        let by_common_name = || {
            (self.trusted.pins(leaf) || !chain.iter().any(x509::has_name_constraints))
                && x509::common_name_matches(&chain[0], name)
        };
        if self.skip_hostname_check || alternative_name_matches(leaf, name) || by_common_name() {
            return Ok(ServerCertVerified::assertion());
        }
        Err(CertificateError::NotValidForName.into())
    }
    handshake_signatures!();
}

pub(super) fn alternative_name_matches(leaf: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    ParsedCertificate::try_from(leaf).is_ok_and(|leaf| verify_server_name(&leaf, name).is_ok())
}

/// Checks every certificate against its issuer's CRLs, of version 1 or 2. An issuer needs no CRL.
fn check_revocation(chain: &[X509Certificate<'_>], crls: &[Revocations]) -> Result<(), Error> {
    for der in crls {
        let (_, crl) =
            x509_parser::parse_x509_crl(der).map_err(|_| reject("a CRL cannot be parsed"))?;
        for child in chain.iter().filter(|c| c.issuer().as_raw() == crl.issuer().as_raw()) {
            if crl.iter_revoked_certificates().any(|entry| *entry.serial() == child.serial) {
                return Err(CertificateError::Revoked.into());
            }
            if let Some(issuer) = chain.iter().find(|issuer| x509::signed_by(child, issuer))
                && crl.verify_signature(issuer.public_key()).is_err()
            {
                return Err(reject(
                    "the signature of its CA's CRL is invalid or unsupported. Put a CRL that this \
                     CA signed with SHA-256 or SHA-384 into ssl.crl.location",
                ));
            }
        }
    }
    Ok(())
}

/// A server's check of a client (`ssl.client.auth`).
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub trusted: TrustStore,
    pub required: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.required
    }
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trusted.subjects
    }
    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trusted.verify(leaf, intermediates, Role::Client, now, || {
            let roots = self.trusted.roots.clone();
            let webpki = WebPkiClientVerifier::builder_with_provider(roots, provider()).build();
            let webpki = webpki.map_err(|_| CertificateError::UnknownIssuer)?;
            webpki.verify_client_cert(leaf, intermediates, now).map(drop)
        })?;
        Ok(ClientCertVerified::assertion())
    }
    handshake_signatures!();
}

/// `enable.ssl.certificate.verification=false`.
#[derive(Debug)]
pub(super) struct NoVerification;

impl ServerCertVerifier for NoVerification {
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
    handshake_signatures!();
}
