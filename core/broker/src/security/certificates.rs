//! Loads a listener's keystore and truststore, and reloads them when their files or dynamic configs
//! change (KIP-226).

use super::files::{PropertyResult, modified, read_file};
use crate::network::listeners::Listener;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::time::SystemTime;
use wellhead_auth::Secret;
use wellhead_base::paths::WorkingDir;
use wellhead_base::props::broker::parse_dynamic_listener_property;
use wellhead_net::tls::{self, ClientAuth, ProtocolOptions, ServerSettings};
use wellhead_sys::ext::MetadataExt;

const TLS_PROPERTIES: [&str; 11] = [
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.cipher.suites",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
    "ssl.key.password",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.certificates",
];

/// The non-empty TLS properties, by name.
pub(crate) type TlsProperties = BTreeMap<&'static str, Secret>;

/// A listener's reloadable TLS configuration.
pub(super) struct ListenerTls {
    pub requests_client_certificate: bool,
    static_properties: TlsProperties,
    /// The base of relative locations, static or dynamic.
    working_dir: WorkingDir,
    current: RwLock<LoadedTls>,
}

/// With the inode, since a file can be replaced within one tick of the clock.
type FileVersions = Vec<(Option<u64>, Option<SystemTime>)>;

/// The configuration for new connections, and the inputs that it was built from.
struct LoadedTls {
    server: tls::Server,
    /// In DER.
    certificate: Vec<u8>,
    dynamic_properties: TlsProperties,
    files: FileVersions,
}

/// Dynamic properties override static ones. A dynamic file also replaces static inline PEM, and
/// vice versa.
fn merge(given: &TlsProperties, dynamic: &TlsProperties) -> TlsProperties {
    const EITHER: [(&str, &[&str]); 4] = [
        ("ssl.keystore.location", &["ssl.keystore.key", "ssl.keystore.certificate.chain"]),
        ("ssl.keystore.key", &["ssl.keystore.location"]),
        ("ssl.truststore.location", &["ssl.truststore.certificates"]),
        ("ssl.truststore.certificates", &["ssl.truststore.location"]),
    ];
    let mut all = given.clone();
    for (_, others) in EITHER.iter().filter(|(name, _)| dynamic.contains_key(name)) {
        all.retain(|name, _| !others.contains(name));
    }
    all.extend(dynamic.iter().map(|(name, text)| (*name, text.clone())));
    all
}

fn file_versions(all: &TlsProperties, dir: &WorkingDir) -> FileVersions {
    let files = ["ssl.keystore.location", "ssl.truststore.location"]
        .into_iter()
        .filter_map(|name| Some(dir.resolve(&all.get(name)?.0)));
    files.map(|f| (std::fs::metadata(&f).ok().map(|m| m.ino()), modified(&f))).collect()
}

fn client_auth(all: &TlsProperties) -> ClientAuth {
    match all.get("ssl.client.auth").map(|s| s.0.as_str()) {
        Some("required") => ClientAuth::Required,
        Some("requested") => ClientAuth::Requested,
        _ => ClientAuth::None,
    }
}

/// Returns the TLS server, its certificate, and a message if that is outside its validity period.
fn server(
    all: &TlsProperties,
    dir: &WorkingDir,
) -> PropertyResult<(tls::Server, Vec<u8>, Option<String>)> {
    let text = |name: &str| all.get(name).map(|s| s.0.as_str());
    let list = |name: &str| {
        text(name)
            .unwrap_or_default()
            .split(',')
            .map(str::trim)
            .filter(|s| !s.is_empty())
            .map(str::to_owned)
            .collect()
    };

    let (location, trusted) = (
        text("ssl.keystore.location").map(|path| dir.resolve(path)),
        text("ssl.truststore.location").map(|path| dir.resolve(path)),
    );
    // In a Java keystore, the key's password defaults to the keystore's.
    let store_password = text("ssl.keystore.password");
    let key_password = text("ssl.key.password").or(store_password);

    let identity =
        match (&location, text("ssl.keystore.certificate.chain"), text("ssl.keystore.key")) {
            (Some(path), ..) => read_file(path).and_then(|bytes| {
                let pkcs12 = !bytes.windows(11).any(|w| w == b"-----BEGIN ");
                let password = if pkcs12 { store_password } else { key_password };
                tls::identity(&bytes, None, password)
                    .map_err(|e| format!("{}: {e}", path.display()))
            }),
            (None, Some(chain), Some(key)) => {
                tls::identity(chain.as_bytes(), Some(key.as_bytes()), key_password)
            }
            _ => {
                Err("a TLS listener needs a private key and a certificate; `wellhead serve --tls` \
                 generates them"
                    .into())
            }
        };
    let identity = identity.map_err(|e| ("ssl.keystore.location", e))?;

    let ca_certificates = match (&trusted, text("ssl.truststore.certificates")) {
        (Some(path), _) => read_file(path).and_then(|bytes| {
            tls::read_ca_certificates(&bytes, text("ssl.truststore.password"))
                .map_err(|e| format!("{}: {e}", path.display()))
        }),
        (None, Some(certificates)) => tls::read_ca_certificates(certificates.as_bytes(), None),
        (None, None) if client_auth(all) != ClientAuth::None => {
            Err("ssl.client.auth needs a truststore with the CAs of the client certificates".into())
        }
        (None, None) => Ok(Vec::new()),
    };
    let ca_certificates = ca_certificates.map_err(|e| ("ssl.truststore.location", e))?;

    let protocols = ProtocolOptions {
        versions: list("ssl.enabled.protocols"),
        ciphers: list("ssl.cipher.suites"),
    };
    let (own, validity_problem) =
        (tls::leaf_certificate(&identity), tls::validity_problem(&identity));
    let server = tls::Server::new(&ServerSettings {
        identity,
        client_auth: client_auth(all),
        ca_certificates,
        protocols,
    });
    Ok((server.map_err(|e| ("ssl.keystore.location", e))?, own, validity_problem))
}

impl super::ListenerSecurity {
    /// `ssl.client.auth=required`.
    pub(crate) fn requires_certificate(&self) -> bool {
        self.tls
            .as_ref()
            .is_some_and(|tls| client_auth(&tls.static_properties) == ClientAuth::Required)
    }
}

impl ListenerTls {
    pub fn new(of: &dyn Fn(&str, &'static str) -> String) -> PropertyResult<ListenerTls> {
        let static_properties: TlsProperties = TLS_PROPERTIES
            .into_iter()
            .map(|name| (name, Secret(of("", name))))
            .filter(|(_, text)| !text.0.is_empty())
            .collect();
        let working_dir = WorkingDir::current();
        let files = file_versions(&static_properties, &working_dir);
        let (server, certificate, validity_problem) = server(&static_properties, &working_dir)?;
        if let Some(reason) = validity_problem {
            tracing::error!("ssl.keystore.location: {reason}");
        }
        let now =
            LoadedTls { files, server, certificate, dynamic_properties: TlsProperties::new() };
        Ok(ListenerTls {
            requests_client_certificate: client_auth(&static_properties) != ClientAuth::None,
            static_properties,
            working_dir,
            current: RwLock::new(now),
        })
    }

    pub fn server(&self) -> tls::Server {
        self.current.read().server.clone()
    }

    /// The leaf certificate, in DER.
    pub fn certificate(&self) -> Vec<u8> {
        self.current.read().certificate.clone()
    }

    /// Keeps the current configuration if the new one cannot be loaded.
    pub fn reload(&self, listener: &str, dynamic: TlsProperties) {
        let all = merge(&self.static_properties, &dynamic);
        let files = file_versions(&all, &self.working_dir);
        if let now = self.current.read()
            && now.dynamic_properties == dynamic
            && now.files == files
        {
            return;
        }
        match server(&all, &self.working_dir) {
            Ok((server, certificate, validity_problem)) => {
                *self.current.write() =
                    LoadedTls { server, certificate, dynamic_properties: dynamic, files };
                match validity_problem {
                    Some(reason) => tracing::error!(
                        "{listener}: new connections get the new certificate, and {reason}"
                    ),
                    None => tracing::info!("{listener}: new connections get the new certificate"),
                }
            }
            Err((name, reason)) => {
                let mut now = self.current.write();
                (now.dynamic_properties, now.files) = (dynamic, files);
                tracing::error!("{listener}: keeping the current certificate: {name}: {reason}");
            }
        }
    }

    /// Returns a message if the certificate is outside its validity period.
    pub fn validate(&self, dynamic: &TlsProperties) -> PropertyResult<Option<String>> {
        server(&merge(&self.static_properties, dynamic), &self.working_dir)
            .map(|(_, _, validity_problem)| validity_problem)
    }
}

pub(super) fn dynamic_properties(
    settings: Option<&BTreeMap<String, String>>,
    listener: &Listener,
) -> TlsProperties {
    let of_it = |(name, value): (&String, &String)| {
        let (of, property) = parse_dynamic_listener_property(name)?;
        (listener.name.as_ref() == Some(&of) && !value.is_empty())
            .then(|| (property.name, Secret(value.clone())))
    };
    settings.into_iter().flatten().filter_map(of_it).collect()
}
