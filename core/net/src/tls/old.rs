//! Certificates as Kafka's own instructions make them, by `openssl x509 -req` without extensions:
//! they are of version 1, which rustls does not read, and a broker's name is the common name.
//! OpenSSL and Java take them. Here such a certificate must be signed by an authority that is
//! itself trusted.

use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::WebPkiSupportedAlgorithms;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, Error};
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::X509Version;

type Checked = Result<HandshakeSignatureValid, Error>;

fn read<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    x509_parser::parse_x509_certificate(certificate).ok().map(|(_, read)| read)
}
fn old<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    read(certificate).filter(|c| c.version() == X509Version::V1)
}

/// Whether one of these authorities has signed it.
pub fn issued(certificate: &CertificateDer<'_>, authorities: &[CertificateDer<'_>]) -> bool {
    let Some(own) = old(certificate) else { return false };
    let by = |a: X509Certificate<'_>| {
        a.subject() == own.issuer() && own.verify_signature(Some(a.public_key())).is_ok()
    };
    authorities.iter().any(|a| read(a).is_some_and(by))
}

/// Whether its common name is this one, where it has no other names.
pub fn named(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    let (Some(own), ServerName::DnsName(name)) = (read(certificate), name) else { return false };
    if !matches!(own.subject_alternative_name(), Ok(None)) {
        return false;
    }
    let name = name.as_ref();
    let is = |known: &str| match known.strip_prefix("*.") {
        Some(domain) => {
            name.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain))
        }
        None => known.eq_ignore_ascii_case(name),
    };
    own.subject().iter_common_name().any(|n| n.as_str().is_ok_and(is))
}

/// rustls's check of what the certificate's owner has signed, or the same with the key of an old
/// one.
pub fn signed(
    checked: Checked,
    m: &[u8],
    c: &CertificateDer<'_>,
    s: &DigitallySignedStruct,
    known: WebPkiSupportedAlgorithms,
) -> Checked {
    if !matches!(checked, Err(Error::InvalidCertificate(CertificateError::Other(_)))) {
        return checked;
    }
    let Some(own) = old(c) else { return checked };
    let key = &own.public_key().subject_public_key.data;
    let mut algorithms =
        known.mapping.iter().filter(|(scheme, _)| *scheme == s.scheme).flat_map(|(_, all)| *all);
    if algorithms.any(|a| a.verify_signature(key, m, s.signature()).is_ok()) {
        return Ok(HandshakeSignatureValid::assertion());
    }
    Err(CertificateError::BadSignature.into())
}

/// Whether the private key goes with an old certificate.
pub fn keyed(own: &CertifiedKey) -> bool {
    let certificate = own.cert.first().and_then(old);
    certificate.zip(own.key.public_key()).is_some_and(|(c, key)| c.public_key().raw == key.as_ref())
}
