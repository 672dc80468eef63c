//! Builds a client's TLS configuration from its `ssl.*` properties.

use super::property_source::PropertySource;
use std::path::{Path, PathBuf};
use wellhead_base::{Code, Error, Result};
use wellhead_net::tls::{self, ClientSettings, ProtocolOptions};

const CLUSTER_KEY: &str = "wellhead.ssl.cluster.key";

fn file(name: &str, path: &str) -> Result<Vec<u8>> {
    std::fs::read(path).map_err(|e| Error::new(Code::INVALID_ARG, format!("{name}={path}: {e}")))
}

/// None unless `security.protocol` uses TLS. Reads the configured files.
pub(crate) fn tls_client(props: &impl PropertySource) -> Result<Option<tls::Client>> {
    if !props.text("security.protocol").ends_with("ssl") {
        return Ok(None);
    }
    for name in ["ssl.engine.location", "ssl.providers", "ssl.curves.list", "ssl.sigalgs.list"] {
        if props.non_empty(name).is_some() {
            return Err(Error::new(
                Code::UNSUPPORTED_FEATURE,
                format!("{name} is specific to OpenSSL, which this client does not use: remove it"),
            ));
        }
    }

    let bad = |name: &str, reason: String| Error::new(Code::SSL, format!("{name}: {reason}"));
    if let Some(key) = props.non_empty(CLUSTER_KEY) {
        let key = data_encoding::HEXLOWER_PERMISSIVE.decode(key.as_bytes());
        let key = key.map_err(|_| bad(CLUSTER_KEY, "expected hexadecimal digits".into()))?;
        return tls::InterNodeTls::of(&key)
            .map(|n| Some(n.client))
            .map_err(|e| bad(CLUSTER_KEY, e));
    }

    let key_password = props.non_empty("ssl.key.password");
    let mut settings = ClientSettings {
        skip_verification: props.text("enable.ssl.certificate.verification") == "false",
        skip_hostname_check: props.text("ssl.endpoint.identification.algorithm") == "none",
        protocols: ProtocolOptions {
            versions: Vec::new(),
            // OpenSSL's lists have colons.
            ciphers: props
                .text("ssl.cipher.suites")
                .split([',', ':', ' '])
                .filter(|c| !c.is_empty())
                .map(str::to_owned)
                .collect(),
        },
        ..ClientSettings::default()
    };

    // In librdkafka, "probe" selects the system trust store.
    let location = props.non_empty("ssl.ca.location").filter(|l| l != "probe");
    settings.ca_certificates = if let Some(pem) = props.non_empty("ssl.ca.pem") {
        Some(tls::read_ca_certificates(pem.as_bytes(), None).map_err(|e| bad("ssl.ca.pem", e))?)
    } else if let Some(path) = location {
        Some(read_trusted(&path).map_err(|e| bad("ssl.ca.location", e))?)
    } else if let Some(path) = props.non_empty("ssl.truststore.location") {
        let name = "ssl.truststore.location";
        let password = props.non_empty("ssl.truststore.password");
        Some(
            tls::read_ca_certificates(&file(name, &path)?, password.as_deref())
                .map_err(|e| bad(name, format!("{path}: {e}")))?,
        )
    } else {
        None
    };
    if let Some(path) = props.non_empty("ssl.crl.location") {
        settings.crls = tls::read_crls(&file("ssl.crl.location", &path)?)
            .map_err(|e| bad("ssl.crl.location", e))?;
    }

    let chain =
        match (props.non_empty("ssl.certificate.pem"), props.non_empty("ssl.certificate.location"))
        {
            (Some(pem), _) => Some(("ssl.certificate.pem", pem.into_bytes())),
            (None, Some(path)) => {
                Some(("ssl.certificate.location", file("ssl.certificate.location", &path)?))
            }
            (None, None) => None,
        };
    let key = match (props.non_empty("ssl.key.pem"), props.non_empty("ssl.key.location")) {
        (Some(pem), _) => Some(pem.into_bytes()),
        (None, Some(path)) => Some(file("ssl.key.location", &path)?),
        (None, None) => None,
    };

    if let Some((name, chain)) = chain {
        settings.identity = Some(
            tls::identity(&chain, key.as_deref(), key_password.as_deref())
                .map_err(|e| bad(name, e))?,
        );
    } else if key.is_some() {
        return Err(Error::invalid_arg("ssl.key.location also needs ssl.certificate.location"));
    } else if let Some(path) = props.non_empty("ssl.keystore.location") {
        let name = "ssl.keystore.location";
        let password = props.non_empty("ssl.keystore.password").or(key_password);
        let identity = tls::identity(&file(name, &path)?, None, password.as_deref());
        settings.identity = Some(identity.map_err(|e| bad(name, format!("{path}: {e}")))?);
    }

    tls::Client::new(&settings).map(Some).map_err(|e| Error::new(Code::SSL, e))
}

/// The certificates of a file, or of all files in a directory.
pub(super) fn read_trusted(path: &str) -> std::result::Result<Vec<tls::Certificate>, String> {
    let read = |p: &Path| std::fs::read(p).map_err(|e| format!("{}: {e}", p.display()));
    if !Path::new(path).is_dir() {
        return tls::read_ca_certificates(&read(Path::new(path))?, None)
            .map_err(|e| format!("{path}: {e}"));
    }
    let mut files: Vec<PathBuf> = std::fs::read_dir(path)
        .map_err(|e| format!("{path}: {e}"))?
        .filter_map(|f| Some(f.ok()?.path()))
        .collect();
    files.sort();
    // Skip files that are not certificates.
    let all: Vec<_> = files
        .iter()
        .filter(|f| f.is_file())
        .filter_map(|f| tls::read_ca_certificates(&read(f).ok()?, None).ok())
        .flatten()
        .collect();
    if all.is_empty() { Err(format!("no file in {path} has a certificate")) } else { Ok(all) }
}
