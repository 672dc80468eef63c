//! X.509 helpers shared by the verifiers.

use tokio_rustls::rustls::pki_types::ServerName;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::X509Version;

pub(super) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

pub(super) fn names_issuer(child: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> bool {
    child.issuer().as_raw() == issuer.subject().as_raw()
}

pub(super) fn signed_by(child: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> bool {
    names_issuer(child, issuer) && child.verify_signature(Some(issuer.public_key())).is_ok()
}

/// Whether a trusted certificate may sign others, by the rules of OpenSSL's `X509_check_ca`.
pub(super) fn may_sign(certificate: &X509Certificate<'_>) -> bool {
    let (Ok(usage), Ok(constraints)) = (certificate.key_usage(), certificate.basic_constraints())
    else {
        return false;
    };
    match (usage.map(|u| u.value.key_cert_sign()), constraints) {
        (Some(false), _) => false,
        (_, Some(constraints)) => constraints.value.ca,
        (Some(true), None) => true,
        (None, None) => {
            certificate.version() == X509Version::V1 && names_issuer(certificate, certificate)
        }
    }
}

pub(super) fn has_name_constraints(certificate: &X509Certificate<'_>) -> bool {
    !matches!(certificate.name_constraints(), Ok(None))
}

/// As in OpenSSL and Java, the CN counts only if no subject alternative name is a DNS name.
pub(super) fn common_name_matches(leaf: &X509Certificate<'_>, name: &ServerName<'_>) -> bool {
    let (Ok(alternatives), ServerName::DnsName(name)) = (leaf.subject_alternative_name(), name)
    else {
        return false;
    };
    let mut alternatives = alternatives.iter().flat_map(|a| &a.value.general_names);
    if alternatives.any(|n| matches!(n, GeneralName::DNSName(_) | GeneralName::Invalid(..))) {
        return false;
    }
    let name = name.as_ref();
    let matches = |pattern: &str| match pattern.strip_prefix("*.") {
        Some(domain) => {
            name.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain))
        }
        None => pattern.eq_ignore_ascii_case(name),
    };
    leaf.subject().iter_common_name().any(|n| n.as_str().is_ok_and(matches))
}

/// Encodes one DER element.
pub(super) fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length: Vec<u8> = content.len().to_be_bytes().into_iter().skip_while(|b| *b == 0).collect();
    match u8::try_from(content.len()) {
        Ok(short @ ..0x80) => [&[tag, short], content].concat(),
        _ => [&[tag, 0x80 | length.len() as u8], &length[..], content].concat(),
    }
}
