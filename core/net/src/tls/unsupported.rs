//! Names the key types and signature algorithms that OpenSSL has and ring lacks, with a remedy.

use std::fmt;
use std::sync::Arc;
use tokio_rustls::rustls::{CertificateError, Error, OtherError};
use x509_parser::asn1_rs::Tag;
use x509_parser::certificate::X509Certificate;
use x509_parser::public_key::PublicKey;

pub(super) const KEY_TYPES: &str = "use RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or \
                                    Ed25519 (openssl req -newkey rsa:3072)";
pub(super) const PIN: &str = "or add this certificate itself to the trusted ones";

/// Why a certificate is rejected, as a sentence for the operator.
#[derive(Debug)]
pub(super) struct Rejection(pub String);

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for Rejection {}

pub(super) fn reject(reason: impl Into<String>) -> Error {
    CertificateError::Other(OtherError(Arc::new(Rejection(reason.into())))).into()
}

/// The certificate's key type, if its signatures cannot be verified.
pub(super) fn key_type(certificate: &X509Certificate<'_>) -> Option<String> {
    let algorithm = &certificate.public_key().algorithm;
    let curve =
        algorithm.parameters.as_ref().filter(|p| p.tag() == Tag::Oid).and_then(|p| p.as_oid().ok());
    let name = match curve.as_ref().unwrap_or(&algorithm.algorithm).to_id_string().as_str() {
        // P-256, P-384 and Ed25519.
        "1.2.840.10045.3.1.7" | "1.3.132.0.34" | "1.3.101.112" => return None,
        "1.2.840.113549.1.1.1" => {
            let bits = rsa_bits(certificate).filter(|bits| !(2048..=8192).contains(bits))?;
            return Some(format!("RSA with {bits} bits"));
        }
        "1.2.840.113549.1.1.10" => "RSA-PSS",
        "1.2.840.10040.4.1" => "DSA",
        "1.2.840.10045.2.1" => "ECDSA with explicit curve parameters",
        "1.3.132.0.35" => "ECDSA with P-521",
        "1.3.132.0.10" => "ECDSA with secp256k1",
        "1.3.101.113" => "Ed448",
        oid if oid.starts_with("1.3.36.3.3.2.8.") => "ECDSA with a Brainpool curve",
        oid => return Some(format!("OID {oid}")),
    };
    Some(name.to_owned())
}

pub(super) fn rsa_bits(certificate: &X509Certificate<'_>) -> Option<usize> {
    let Ok(PublicKey::RSA(key)) = certificate.public_key().parsed() else { return None };
    Some(key.modulus.iter().skip_while(|b| **b == 0).count() * 8)
}

/// The algorithm that signed the certificate, if it is insecure or cannot be verified.
pub(super) fn signature(certificate: &X509Certificate<'_>) -> Option<&'static str> {
    Some(match certificate.signature_algorithm.algorithm.to_id_string().as_str() {
        "1.2.840.113549.1.1.4" => "MD5",
        "1.2.840.113549.1.1.5" | "1.3.14.3.2.29" | "1.2.840.10045.4.1" => "SHA-1",
        "1.2.840.113549.1.1.14" | "1.2.840.10045.4.3.1" => "SHA-224",
        "1.2.840.10045.4.3.4" => "ECDSA with SHA-512",
        oid if oid.starts_with("2.16.840.1.101.3.4.3.") => "SHA-3, DSA or ML-DSA",
        _ => return None,
    })
}

/// The first unsupported algorithm in a leaf's issuers or signatures. `chain` begins with the leaf.
pub(super) fn in_chain(chain: &[X509Certificate<'_>]) -> Option<Error> {
    if let Some(key) = chain.iter().skip(1).find_map(key_type) {
        return Some(reject(format!(
            "its CA has an unsupported key type, {key}. For the CA, {KEY_TYPES}, {PIN}"
        )));
    }
    // A root's own signature is never verified.
    let algorithm = chain.iter().filter(|c| c.subject() != c.issuer()).find_map(signature)?;
    Some(reject(format!(
        "its chain has an unsupported signature algorithm, {algorithm}. Have it signed with \
         SHA-256 or SHA-384 (openssl x509 -req -sha384), {PIN}"
    )))
}
