//! Path validation (RFC 5280, section 6) for two kinds of leaves that OpenSSL and Java accept and
//! webpki does not: X.509 version 1, which `openssl x509 -req` makes, and those with `CA:TRUE`.
//! A path with constraints that are not implemented here is rejected.

use super::unsupported::{self, PIN, reject};
use super::x509;
use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::WebPkiSupportedAlgorithms;
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, Error};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::x509::X509Version;

/// The role in which the peer presents its certificate.
#[derive(Debug, Clone, Copy)]
pub(super) enum Role {
    Server,
    Client,
}

pub(super) fn applies(leaf: &X509Certificate<'_>) -> bool {
    leaf.version() == X509Version::V1 || leaf.is_ca()
}

/// Follows the issuers from the leaf, `presented[0]`, to one of `roots`.
pub(super) fn verify_path(
    presented: &[X509Certificate<'_>],
    roots: &[X509Certificate<'_>],
    role: Role,
    now: UnixTime,
) -> Result<(), Error> {
    let mut child = &presented[0];
    for depth in 0..presented.len() {
        check_use(child, role, now)?;
        check_extensions(child)?;
        if unsupported::signature(child).is_some() {
            return Err(CertificateError::BadSignature.into());
        }
        let signed = |ca: &&X509Certificate<'_>| x509::may_sign(ca) && x509::signed_by(child, ca);
        let root = roots.iter().find(signed);
        let issuer = root.or_else(|| presented[1..].iter().filter(|c| c.is_ca()).find(signed));
        let Some(issuer) = issuer.filter(|issuer| !std::ptr::eq(*issuer, child)) else { break };
        if x509::has_name_constraints(issuer) {
            return Err(reject(format!(
                "its CA has name constraints, which need a version 3 certificate with CA:FALSE. \
                 Have it reissued, {PIN}"
            )));
        }
        let constraints = issuer.basic_constraints().ok().flatten();
        if constraints.and_then(|c| c.value.path_len_constraint).is_some_and(|n| depth > n as usize)
        {
            return Err(reject("path len constraint violated"));
        }
        if root.is_some() {
            return Ok(());
        }
        child = issuer;
    }
    Err(CertificateError::UnknownIssuer.into())
}

/// Checks the validity period and the extended key usage.
pub(super) fn check_use(
    certificate: &X509Certificate<'_>,
    role: Role,
    now: UnixTime,
) -> Result<(), CertificateError> {
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now > certificate.validity().not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    if now < certificate.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    let usage = certificate.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?;
    let allowed = usage.is_none_or(|usage| match role {
        Role::Server => usage.value.server_auth,
        Role::Client => usage.value.client_auth,
    });
    if allowed { Ok(()) } else { Err(CertificateError::InvalidPurpose) }
}

fn check_extensions(certificate: &X509Certificate<'_>) -> Result<(), Error> {
    use ParsedExtension::{BasicConstraints, ExtendedKeyUsage, KeyUsage, SubjectAlternativeName};
    let handled = certificate.extensions().iter().filter(|e| e.critical).all(|e| {
        matches!(
            e.parsed_extension(),
            BasicConstraints(_) | KeyUsage(_) | ExtendedKeyUsage(_) | SubjectAlternativeName(_)
        )
    });
    if handled { Ok(()) } else { Err(reject("unsupported critical extension")) }
}

/// Takes rustls's verdict on a handshake signature, and verifies that of a version 1 certificate.
pub(super) fn verify_handshake(
    verdict: Result<HandshakeSignatureValid, Error>,
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
    supported: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    if !matches!(verdict, Err(Error::InvalidCertificate(CertificateError::Other(_)))) {
        return verdict;
    }
    let Some(leaf) = x509::parse(certificate).filter(|c| c.version() == X509Version::V1) else {
        return verdict;
    };
    let key = &leaf.public_key().subject_public_key.data;
    let schemes = supported.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
    let mut algorithms = schemes.flat_map(|(_, all)| *all);
    if algorithms.any(|a| a.verify_signature(key, message, signed.signature()).is_ok()) {
        return Ok(HandshakeSignatureValid::assertion());
    }
    Err(CertificateError::BadSignature.into())
}
