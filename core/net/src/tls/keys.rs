//! Reads keys and certificates from PEM and PKCS#12, with or without a password. JKS is detected
//! and rejected.

use super::{encrypted_key, provider};
use p12_keystore::Pkcs12Archive;
use std::fmt::{self, Write};
use std::time::{SystemTime, UNIX_EPOCH};
use tokio_rustls::rustls::pki_types::pem::{PemObject, SectionKind};
use tokio_rustls::rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, PrivatePkcs8KeyDer,
};
use x509_parser::asn1_rs::{Any, FromDer, Oid};

/// A private key and its certificate chain, leaf first.
pub struct Identity {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}
impl Clone for Identity {
    fn clone(&self) -> Self {
        Identity { chain: self.chain.clone(), key: self.key.clone_key() }
    }
}
impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({} certificates)", self.chain.len())
    }
}

const ENCRYPTED: &str = "ENCRYPTED PRIVATE KEY";

/// The contents of a key or certificate file.
#[derive(Default)]
struct KeyMaterial {
    certificates: Vec<CertificateDer<'static>>,
    key: Option<PrivateKeyDer<'static>>,
}

fn is_pem(bytes: &[u8]) -> bool {
    bytes.windows(11).any(|w| w == b"-----BEGIN ")
}

fn read(bytes: &[u8], password: Option<&str>) -> Result<KeyMaterial, String> {
    if bytes.starts_with(&[0xfe, 0xed, 0xfe, 0xed]) || bytes.starts_with(&[0xce; 4]) {
        return Err(
            "JKS and JCEKS keystores are not supported. Convert it: keytool -importkeystore \
             -srckeystore OLD.jks -destkeystore NEW.p12 -deststoretype PKCS12"
                .into(),
        );
    }
    if is_pem(bytes) { pem(bytes, password) } else { binary(bytes, password) }
}

/// Normalizes PEM from editors, environment variables and property files: it may have a byte order
/// mark, and newlines may be `\n` escapes or spaces.
fn sections(bytes: &[u8]) -> Result<String, String> {
    let text = String::from_utf8_lossy(bytes).replace("\\r", "").replace("\\n", "\n");
    let (mut out, mut rest) = (String::new(), &text[..]);
    while let Some((_, from)) = rest.split_once("-----BEGIN ") {
        let (label, from) =
            from.split_once("-----").ok_or("invalid PEM: the BEGIN line is truncated")?;
        let cut_off = || format!("invalid PEM: its {} has no END line", label.to_lowercase());
        let (body, behind) =
            from.split_once(&format!("-----END {label}-----")).ok_or_else(cut_off)?;
        let body = if body.contains(':') {
            body.trim().to_owned()
        } else {
            body.split_whitespace().collect::<Vec<_>>().concat()
        };
        let _ = write!(out, "-----BEGIN {label}-----\n{body}\n-----END {label}-----\n");
        rest = behind;
    }
    Ok(out)
}

/// Replaces the parser's message, which may quote key material.
const NO_BASE64: &str = "invalid PEM: a section is not valid base64";

fn pem(bytes: &[u8], password: Option<&str>) -> Result<KeyMaterial, String> {
    let mut found = KeyMaterial::default();
    let text = sections(bytes)?;
    if text.contains("-----BEGIN PKCS7-----") && !text.contains("CERTIFICATE-----") {
        return Err(
            "PKCS#7 is not supported. Convert it: openssl pkcs7 -print_certs -in OLD.p7b".into()
        );
    }
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err("its key uses OpenSSL's legacy encryption. Convert it and append the \
             certificates: openssl pkcs8 -topk8 -in OLD.pem -out NEW.pem; sed -n '/BEGIN \
             CERT/,/END CERT/p' OLD.pem >> NEW.pem"
            .into());
    }

    if let Some(begin) = text.find(&format!("-----BEGIN {ENCRYPTED}-----")) {
        let body = text[begin..]
            .lines()
            .skip(1)
            .take_while(|l| !l.starts_with("-----"))
            .flat_map(|l| l.trim().bytes())
            .collect::<Vec<_>>();
        let der = data_encoding::BASE64
            .decode(&body)
            .map_err(|_| "its encrypted key is not valid base64")?;
        let password = password
            .filter(|p| !p.is_empty())
            .ok_or("its key is encrypted, and no password was given (ssl.key.password)")?;
        found.key = Some(PrivatePkcs8KeyDer::from(encrypted_key::decrypt(&der, password)?).into());
    }

    for section in text.split("-----BEGIN TRUSTED CERTIFICATE-----\n").skip(1) {
        let body = section.lines().next().unwrap_or_default();
        let der = data_encoding::BASE64.decode(body.as_bytes()).map_err(|_| NO_BASE64)?;
        let (settings, _) =
            Any::from_der(&der).map_err(|_| "a trusted certificate is malformed")?;
        if trusted_for_tls(settings) == Some(true) {
            found.certificates.push(der[..der.len() - settings.len()].to_vec().into());
        }
    }

    for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(text.as_bytes()) {
        let (kind, der) = section.map_err(|_| NO_BASE64)?;
        match kind {
            SectionKind::Certificate => found.certificates.push(der.into()),
            SectionKind::PrivateKey => found.key = Some(PrivatePkcs8KeyDer::from(der).into()),
            SectionKind::RsaPrivateKey => found.key = Some(PrivateKeyDer::Pkcs1(der.into())),
            SectionKind::EcPrivateKey => found.key = Some(PrivateKeyDer::Sec1(der.into())),
            _ => {}
        }
    }
    Ok(found)
}

/// Reads the trust settings that follow an OpenSSL `TRUSTED CERTIFICATE`. None if malformed.
fn trusted_for_tls(settings: &[u8]) -> Option<bool> {
    /// serverAuth, clientAuth and anyExtendedKeyUsage.
    const TLS: [&str; 3] = ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2", "2.5.29.37.0"];
    const TRUSTED_USES: u8 = 0x30;
    const REJECTED_USES: u8 = 0xa0;
    let mut fields =
        if settings.is_empty() { settings } else { Any::from_der(settings).ok()?.1.data };
    while let Some(&tag @ (TRUSTED_USES | REJECTED_USES)) = fields.first() {
        let (rest, field) = Any::from_der(fields).ok()?;
        let (mut uses, mut has_tls) = (field.data, false);
        while !uses.is_empty() {
            let (rest, oid) = Oid::from_der(uses).ok()?;
            has_tls |= TLS.contains(&oid.to_id_string().as_str());
            uses = rest;
        }
        if has_tls != (tag == TRUSTED_USES) {
            return Some(false);
        }
        fields = rest;
    }
    Some(true)
}

/// PKCS#12, or one certificate in DER.
fn binary(bytes: &[u8], password: Option<&str>) -> Result<KeyMaterial, String> {
    if x509_parser::parse_x509_certificate(bytes).is_ok_and(|(rest, _)| rest.is_empty()) {
        return Ok(KeyMaterial { certificates: vec![bytes.to_vec().into()], key: None });
    }
    let archive =
        Pkcs12Archive::from_pkcs12(bytes, password.unwrap_or_default()).map_err(|_| {
            let hint = if password.is_some() {
                "the password may be wrong"
            } else {
                "it may need a password"
            };
            format!(
                "it is neither PEM nor a PKCS#12 keystore that can be opened ({hint}). To convert \
                 a keystore: openssl pkcs12 -legacy -in OLD.p12 -out NEW.pem; a DER key: openssl \
                 pkey -inform DER -in OLD.der -out NEW.pem"
            )
        })?;
    let key = archive.keys.first();
    let own = key.and_then(|k| k.local_key_id.as_ref()).map(|id| id.0.clone());
    let mut certificates = archive.certs;
    // Put the key's certificate first.
    certificates.sort_by_key(|c| own.is_none() || c.local_key_id != own);
    Ok(KeyMaterial {
        certificates: certificates.iter().map(|c| c.cert.as_der().to_vec().into()).collect(),
        key: key.map(|k| PrivatePkcs8KeyDer::from(k.key.as_der().to_vec()).into()),
    })
}

/// Reads a certificate chain and its private key, from one file or two.
pub fn identity(
    certificates: &[u8],
    key: Option<&[u8]>,
    password: Option<&str>,
) -> Result<Identity, String> {
    let mut found = read(certificates, password)?;
    if let Some(key) = key {
        found.key = read(key, password)?.key;
    }
    let key = found.key.ok_or("there is no private key")?;
    if found.certificates.is_empty() {
        return Err("there is no certificate".into());
    }
    Ok(Identity { chain: order_chain(found.certificates, &key), key })
}

/// Orders certificates from the leaf through its issuers. Unrelated ones follow in their original
/// order.
fn order_chain(
    mut left: Vec<CertificateDer<'static>>,
    key: &PrivateKeyDer<'static>,
) -> Vec<CertificateDer<'static>> {
    let public = provider()
        .key_provider
        .load_private_key(key.clone_key())
        .ok()
        .and_then(|k| k.public_key().map(|p| p.as_ref().to_vec()));
    let is_own = |c: &CertificateDer<'_>| {
        x509_parser::parse_x509_certificate(c)
            .is_ok_and(|(_, c)| Some(c.public_key().raw) == public.as_deref())
    };
    let Some(own) = left.iter().position(is_own) else { return left };
    let mut chain = vec![left.remove(own)];
    let signs = |c: &CertificateDer<'_>, last: &CertificateDer<'_>| match (
        x509_parser::parse_x509_certificate(c),
        x509_parser::parse_x509_certificate(last),
    ) {
        (Ok((_, c)), Ok((_, last))) => c.subject().as_raw() == last.issuer().as_raw(),
        _ => false,
    };
    while let Some(next) = chain.last().and_then(|last| left.iter().position(|c| signs(c, last))) {
        chain.push(left.remove(next));
    }
    chain.extend(left);
    chain
}

/// The leaf certificate in DER.
pub fn leaf_certificate(identity: &Identity) -> Vec<u8> {
    identity.chain.first().map_or_else(Vec::new, |c| c.to_vec())
}

/// A warning if the certificate has expired or is not valid yet.
pub fn validity_problem(identity: &Identity) -> Option<String> {
    let own = identity.chain.first()?;
    let (_, own) = x509_parser::parse_x509_certificate(own).ok()?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_secs() as i64);
    let valid = own.validity();
    if now > valid.not_after.timestamp() {
        return Some(format!(
            "its certificate expired on {}, so clients reject it",
            valid.not_after
        ));
    }
    (now < valid.not_before.timestamp()).then(|| {
        format!("its certificate is not valid before {}, so clients reject it", valid.not_before)
    })
}

/// Reads every certificate in the file as a trust anchor.
pub fn read_ca_certificates(
    bytes: &[u8],
    password: Option<&str>,
) -> Result<Vec<CertificateDer<'static>>, String> {
    let found = read(bytes, password)?.certificates;
    if found.is_empty() {
        Err("it has no certificate that is trusted for TLS".into())
    } else {
        Ok(found)
    }
}

/// Reads certificate revocation lists, in PEM or DER.
pub fn read_crls(bytes: &[u8]) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
    let crls: Vec<_> = if is_pem(bytes) {
        CertificateRevocationListDer::pem_slice_iter(sections(bytes)?.as_bytes())
            .collect::<Result<_, _>>()
            .map_err(|_| NO_BASE64)?
    } else {
        vec![bytes.to_vec().into()]
    };
    if crls.is_empty() || crls.iter().any(|crl| x509_parser::parse_x509_crl(crl).is_err()) {
        return Err(
            "it is not a CRL in PEM or DER: check it with openssl crl -text -in FILE".into()
        );
    }
    Ok(crls)
}
