//! Generates a private certificate authority (CA) and broker certificates signed by it.

use super::{verify, x509};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, date_time_ymd,
};
use std::net::IpAddr;
use std::time::{SystemTime, UNIX_EPOCH};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName};
use x509_parser::extensions::GeneralName;

/// The validity period.
const YEARS: i32 = 10;

/// A generated certificate and its CA, in PEM.
pub struct GeneratedCertificate {
    /// For clients (`ssl.ca.location`).
    pub ca_certificate: String,
    /// The broker's certificate and its private key.
    pub identity: String,
}

/// Generates a new CA and a certificate for these names and addresses.
pub fn generate_certificate(names: &[String]) -> Result<GeneratedCertificate, String> {
    issue(names, &generate_ca_key()?)
}

/// A new private key for a certificate authority, in PEM.
pub fn generate_ca_key() -> Result<String, String> {
    let key = KeyPair::generate().map_err(|e| format!("a key cannot be generated: {e}"))?;
    Ok(key.serialize_pem())
}

/// Whether a client that connects to `host` accepts the names in this certificate (DER).
pub fn covers(certificate: &[u8], host: &str) -> bool {
    let certificate = CertificateDer::from(certificate);
    let Ok(name) = ServerName::try_from(host) else { return false };
    verify::alternative_name_matches(&certificate, &name)
        || x509::parse(&certificate).is_some_and(|c| x509::common_name_matches(&c, &name))
}

/// Whether a certificate can have this host name, wildcard name or IP address.
pub fn is_valid_name(name: &str) -> bool {
    ServerName::try_from(name.trim_prefix("*.")).is_ok()
}

/// The host names and IP addresses in a certificate's subject alternative names.
pub fn names(certificate: &[u8]) -> Vec<String> {
    let Some(certificate) = x509::parse(certificate) else { return Vec::new() };
    let text = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(&[a, b, c, d]) => Some(IpAddr::from([a, b, c, d]).to_string()),
        GeneralName::IPAddress(v6) => {
            Some(IpAddr::from(<[u8; 16]>::try_from(v6).ok()?).to_string())
        }
        _ => None,
    };
    let names = certificate.subject_alternative_name().ok().flatten();
    names.iter().flat_map(|n| &n.value.general_names).filter_map(text).collect()
}

/// Whether a certificate in `bundle` has signed the first one in `certificate`. Both are PEM.
pub fn issued_by(certificate: &str, bundle: &str) -> bool {
    let read = |pem: &str| super::read_ca_certificates(pem.as_bytes(), None).unwrap_or_default();
    let (chain, bundle) = (read(certificate), read(bundle));
    chain.first().and_then(|leaf| x509::parse(leaf)).is_some_and(|leaf| {
        bundle.iter().filter_map(|ca| x509::parse(ca)).any(|ca| x509::signed_by(&leaf, &ca))
    })
}

/// Issues a certificate for these names and addresses. The authority's subject follows from its
/// key, so clients that trust an earlier certificate of that authority accept this one.
pub fn issue(names: &[String], authority_key: &str) -> Result<GeneratedCertificate, String> {
    let to_error = |e: rcgen::Error| format!("cannot generate a certificate: {e}");
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_secs());
    let year = 1970 + (now_s / 31_556_952) as i32;
    let params = |names: Vec<String>, called: &str| {
        let mut p = CertificateParams::new(names).map_err(to_error)?;
        (p.not_before, p.not_after) =
            (date_time_ymd(year - 1, 1, 1), date_time_ymd(year + YEARS, 1, 1));
        p.distinguished_name = rcgen::DistinguishedName::new();
        p.distinguished_name.push(DnType::CommonName, called);
        Ok::<_, String>(p)
    };
    let ca_key = KeyPair::from_pem(authority_key).map_err(to_error)?;
    // Clients confuse CAs that share a subject, and then reject their certificates.
    let mark = data_encoding::HEXLOWER.encode(&ca_key.der_bytes()[ca_key.der_bytes().len() - 4..]);
    let mut authority = params(Vec::new(), &format!("Wellhead's own authority {mark}"))?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let text = authority.self_signed(&ca_key).map_err(to_error)?.pem();
    let mut own = params(names.to_vec(), names.first().map_or("localhost", String::as_str))?;
    own.is_ca = IsCa::ExplicitNoCa;
    own.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    own.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    own.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate().map_err(to_error)?;
    let certificate = own.signed_by(&key, &Issuer::new(authority, ca_key)).map_err(to_error)?;
    Ok(GeneratedCertificate {
        ca_certificate: text,
        identity: format!("{}{}", certificate.pem(), key.serialize_pem()),
    })
}

/// Returns a self-signed certificate for `key`, and its public key.
pub(super) fn self_signed(
    key: &PrivatePkcs8KeyDer<'_>,
    name: &str,
) -> Result<(CertificateDer<'static>, Vec<u8>), String> {
    let to_error = |e: rcgen::Error| format!("cannot generate a certificate: {e}");
    let key = KeyPair::try_from(key).map_err(to_error)?;
    let certificate = CertificateParams::new(vec![name.to_owned()])
        .and_then(|p| p.self_signed(&key))
        .map_err(to_error)?;
    Ok((certificate.into(), key.der_bytes().to_vec()))
}
