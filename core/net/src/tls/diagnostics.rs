//! Why a handshake failed, for people: one sentence on each side that names the cause.

use super::unsupported::{PIN, Rejection};
use std::io;
use tokio_rustls::rustls::{AlertDescription as Alert, CertificateError as Bad, Error};

fn inner(e: &io::Error) -> Option<&Error> {
    e.get_ref().and_then(|e| e.downcast_ref::<Error>())
}

/// What is wrong with the certificate of whoever was asked.
fn certificate(bad: &Bad) -> String {
    match bad {
        Bad::Expired | Bad::ExpiredContext { .. } => {
            "has expired, or this machine's clock is wrong".into()
        }
        Bad::NotValidYet | Bad::NotValidYetContext { .. } => {
            "is not valid yet, or this machine's clock is wrong".into()
        }
        Bad::Revoked => "was revoked".into(),
        Bad::InvalidPurpose | Bad::InvalidPurposeContext { .. } => {
            "has the wrong extendedKeyUsage: a broker needs serverAuth, a client clientAuth".into()
        }
        Bad::UnsupportedSignatureAlgorithmContext { .. }
        | Bad::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => format!(
            "has an unsupported signature algorithm or RSA-PSS salt length. Have it signed with \
             SHA-256 (for PSS, with -sigopt rsa_pss_saltlen:digest), {PIN}"
        ),
        Bad::Other(other) if other.0.is::<Rejection>() => format!("is rejected: {}", other.0),
        Bad::Other(other) => violation(&other.0.to_string()),
        bad => violation(&format!("{bad:?}")),
    }
}

/// Spells out the name of one of webpki's errors, such as `UnsupportedCriticalExtension`.
fn violation(error: &str) -> String {
    let mut words = String::new();
    for c in error.chars().take_while(char::is_ascii_alphanumeric) {
        words.extend(c.is_ascii_uppercase().then_some(' '));
        words.push(c.to_ascii_lowercase());
    }
    format!("is rejected:{words}. Inspect its chain with openssl x509 -text, and have it reissued")
}

/// At whoever asks something by https.
pub(super) fn https_error(e: &io::Error) -> String {
    match inner(e) {
        Some(Error::InvalidCertificate(Bad::UnknownIssuer | Bad::BadSignature)) => {
            "its certificate is signed by nobody who is trusted here: SSL_CERT_FILE names the file \
             of a CA, as do https.ca.location for tokens and schema.registry.ssl.ca.location for a \
             schema registry"
                .into()
        }
        Some(Error::InvalidCertificate(
            Bad::NotValidForName | Bad::NotValidForNameContext { .. },
        )) => "its certificate is for another name".into(),
        Some(Error::InvalidCertificate(bad)) => format!("its certificate {}", certificate(bad)),
        Some(Error::InvalidMessage(_)) => {
            "what answers there does not speak TLS: write http://".into()
        }
        Some(e) => format!("TLS: {e}"),
        None => e.to_string(),
    }
}

/// At the client, of the broker.
pub(crate) fn client_handshake_error(e: &io::Error) -> String {
    let broker = |what: &str| format!("TLS: the broker's certificate {what}");
    match inner(e) {
        Some(Error::InvalidCertificate(bad)) => match bad {
            // An authority of the same name has another key.
            Bad::UnknownIssuer | Bad::BadSignature => broker(
                "is signed by nobody whom this client trusts: name the authority with \
                 ssl.ca.location",
            ),
            Bad::NotValidForName | Bad::NotValidForNameContext { .. } => broker(
                "is for other names than the one in bootstrap.servers or advertised.listeners \
                 (ssl.endpoint.identification.algorithm=none allows that)",
            ),
            Bad::ApplicationVerificationFailure => "TLS: it has another cluster secret. After a \
                                                    rotation, use the new token (docs/guides/tls.md)"
                .into(),
            bad => broker(&certificate(bad)),
        },
        Some(Error::AlertReceived(alert)) => match alert {
            Alert::CertificateRequired => "TLS: the broker wants a certificate of this client \
                                           (ssl.certificate.location and ssl.key.location)"
                .into(),
            Alert::CertificateExpired => "TLS: the broker refuses this client's certificate: it \
                                          has expired"
                .into(),
            Alert::UnknownCA
            | Alert::BadCertificate
            | Alert::CertificateUnknown
            | Alert::CertificateRevoked
            | Alert::DecryptError
            | Alert::UnsupportedCertificate => {
                format!("TLS: the broker does not accept this client's certificate ({alert:?})")
            }
            Alert::HandshakeFailure | Alert::ProtocolVersion | Alert::InsufficientSecurity => {
                format!(
                    "TLS: the broker refuses the handshake ({alert:?}): there is no version or \
                     cipher in common, it requires a client certificate, or its key type is \
                     unsupported (P-521, RSA-PSS, Ed448, DSA; see docs/guides/tls.md)"
                )
            }
            alert => format!("TLS: the broker refuses the handshake ({alert:?})"),
        },
        Some(Error::InvalidMessage(_)) => "TLS: what answers there speaks plain text: set \
                                           security.protocol=plaintext, or use the TLS listener"
            .into(),
        Some(e) => format!("TLS: {e}"),
        None if matches!(
            e.kind(),
            io::ErrorKind::UnexpectedEof
                | io::ErrorKind::ConnectionReset
                | io::ErrorKind::BrokenPipe
        ) =>
        {
            "TLS: the connection ended in the handshake: that listener may speak plain text \
             (security.protocol=plaintext)"
                .into()
        }
        None => format!("TLS: {e}"),
    }
}

/// At the server, of a client. None: it has only looked whether somebody listens.
pub(crate) fn server_handshake_error(e: &io::Error) -> Option<String> {
    let gone = inner(e).is_none()
        && matches!(e.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset);
    (!gone).then(|| refused(e))
}
fn refused(e: &io::Error) -> String {
    match inner(e) {
        Some(Error::InvalidMessage(_)) => "it does not speak TLS, and this listener does: the \
                                           client needs security.protocol=SSL or SASL_SSL"
            .into(),
        Some(Error::NoCertificatesPresented) => "it shows no certificate, and \
                                                 ssl.client.auth=required (a client withholds one \
                                                 with an untrusted CA or an unsupported key type)"
            .into(),
        Some(Error::InvalidCertificate(bad)) => match bad {
            Bad::Expired | Bad::ExpiredContext { .. } => "its certificate has expired".into(),
            Bad::UnknownIssuer | Bad::BadSignature => "its certificate is signed by nobody whom \
                                                       ssl.truststore.location names"
                .into(),
            bad => format!("its certificate {}", certificate(bad)),
        },
        Some(Error::AlertReceived(
            Alert::UnknownCA | Alert::BadCertificate | Alert::CertificateUnknown,
        )) => "it does not trust this broker's certificate: it needs the authority's \
               (ssl.ca.location, or a truststore)"
            .into(),
        Some(Error::AlertReceived(alert)) => format!("it refuses the TLS handshake ({alert:?})"),
        Some(e) => format!("the TLS handshake failed: {e}"),
        None => format!("the TLS handshake was not completed: {e}"),
    }
}
