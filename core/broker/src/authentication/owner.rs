//! Lets the owner of a data directory authenticate to its node without a user. Anyone who can read
//! the directory can read its records anyway.

use crate::cluster::join;
use crate::inter_broker::handshake::TLS_KEY;
use crate::inter_broker::secret::Secret;
use crate::inter_broker::secret_file::{read, replace};
use crate::network::listeners::SecurityProtocol;
use crate::node::Node;
use crate::security::ListenerSecurity;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use wellhead_base::{Code, Error, Result};
use wellhead_log::real_disk;
use wellhead_net::http::HttpEndpoint;

/// The owner's user name. The password is derived from the cluster secret.
pub use wellhead_state::image::OWNER;
const ACCESS: &str = "owner-access.json";

/// The content of `owner-access.json`. Release 0.2 knows only `first` and `under_kafka`.
#[derive(Serialize, Deserialize)]
struct AccessFile {
    #[serde(flatten)]
    first: Endpoint,
    #[serde(default)]
    others: Vec<Endpoint>,
    registry: Option<Endpoint>,
    /// The directory with the cluster secret, if that is another one.
    metadata_dir: Option<PathBuf>,
    /// Under Apache Kafka's controllers the directory's secret is not the node's.
    #[serde(default)]
    under_kafka: bool,
}

#[derive(Serialize, Deserialize)]
struct Endpoint {
    protocol: String,
    host: Option<String>,
    port: u16,
    /// The node's certificate as PEM, whoever has signed it.
    certificate: Option<String>,
}

/// The client configuration for connecting to a node as the owner of its data directory.
#[derive(Clone)]
pub struct Access {
    /// None for a wildcard listener.
    pub host: Option<String>,
    pub port: u16,
    pub properties: Vec<(String, String)>,
}

impl AccessFile {
    /// None if all listeners are plaintext.
    fn of(node: &Node) -> Option<Self> {
        let config = &node.config;
        config.listeners.iter().find(|l| l.protocol != SecurityProtocol::default())?;
        let endpoint = |protocol: SecurityProtocol, host, port, der: Option<Vec<u8>>| {
            let certificate = der.filter(|_| protocol.tls).map(|der| {
                let body = data_encoding::BASE64.encode(&der);
                format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
            });
            Endpoint { protocol: protocol.name().to_owned(), host, port, certificate }
        };
        let registry = node.registry_address.get().zip(config.registry.first()).map(|(at, l)| {
            let host = (!at.ip().is_unspecified()).then(|| at.ip().to_string());
            endpoint(
                l.protocol,
                host,
                at.port(),
                config.listener_security.iter().find_map(ListenerSecurity::certificate),
            )
        });
        let listeners =
            config.listeners.iter().zip(&config.listener_security).zip(node.endpoints());
        let mut all = listeners
            .map(|((l, security), s)| endpoint(l.protocol, s.host, s.port, security.certificate()));
        let under_kafka = node.cluster().is_some_and(|c| c.quorum.is_kafka());
        let metadata_dir = node
            .dirs
            .metadata()
            .0
            .path()
            .canonicalize()
            .ok()
            .filter(|dir| dir != Path::new(node.embedded_name()));
        Some(Self {
            first: all.next()?,
            others: all.collect(),
            registry,
            metadata_dir,
            under_kafka,
        })
    }

    fn read(dir: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(dir.join(ACCESS)).ok()?).ok()
    }
}

/// Writes what [`access`] reads. Blocks.
pub(crate) fn publish(dir: &Path, node: &Node) {
    let path = dir.join(ACCESS);
    let new = AccessFile::of(node).and_then(|file| serde_json::to_string(&file).ok());
    let done = match (fs::read_to_string(&path).ok(), new) {
        (old, new) if old == new => Ok(()),
        (_, Some(new)) => replace(dir, ACCESS, &new, 0o600).map_err(|e| e.to_string()),
        (_, None) => fs::remove_file(&path).map_err(|e| format!("{}: {e}", path.display())),
    };
    if let Err(e) = done {
        tracing::warn!("local commands may be unable to connect to this node: {e}");
    }
}

/// For the listener at `port`, or the first one that is not plaintext. None if the listener is
/// plaintext or unknown. Blocks.
pub(crate) fn access(dir: &Path, port: Option<u16>) -> Result<Option<Access>> {
    let Some(file) = AccessFile::read(dir) else { return Ok(None) };
    let found = std::iter::once(file.first)
        .chain(file.others)
        .find(|e| port.map_or(e.protocol != "PLAINTEXT", |port| port == e.port));
    let Some(endpoint) = found.filter(|e| e.protocol != "PLAINTEXT") else { return Ok(None) };
    let mut properties = vec![("security.protocol", endpoint.protocol.clone())];
    if endpoint.protocol.starts_with("SASL") {
        let (user, password) = credentials(dir)?;
        properties.push(("sasl.mechanism", "SCRAM-SHA-512".to_owned()));
        properties.extend([("sasl.username", user), ("sasl.password", password)]);
    }
    match &endpoint.certificate {
        Some(certificate) if file.under_kafka => properties.extend([
            ("ssl.ca.pem", certificate.clone()),
            ("ssl.endpoint.identification.algorithm", "none".to_owned()),
        ]),
        // All nodes accept this key, also where clients need a certificate.
        Some(_) => {
            let key = data_encoding::HEXLOWER.encode(&secret(dir)?.key(TLS_KEY));
            properties.push(("wellhead.ssl.cluster.key", key));
        }
        None => {}
    }
    Ok(Some(endpoint.with(properties)))
}

/// The same for the schema registry. Blocks.
pub(crate) fn registry_access(dir: &Path, url: &str) -> Result<Option<Access>> {
    let registry = AccessFile::read(dir).and_then(|file| file.registry);
    let Some(endpoint) = registry.filter(|endpoint| endpoint.is_at(url)) else { return Ok(None) };
    let mut properties = Vec::new();
    if endpoint.protocol.starts_with("SASL") {
        let (user, password) = credentials(dir)?;
        properties.push(("basic.auth.user.info", format!("{user}:{password}")));
    }
    if let Some(certificate) = endpoint.certificate.clone() {
        properties.extend([
            ("schema.registry.ssl.ca.pem", certificate),
            ("schema.registry.ssl.endpoint.identification.algorithm", "none".to_owned()),
        ]);
    }
    Ok(Some(endpoint.with(properties)))
}

impl Endpoint {
    /// Whether `url` is this listener and no other, and has no credentials of its own.
    fn is_at(&self, url: &str) -> bool {
        let Ok(parsed) = HttpEndpoint::parse(url) else { return false };
        let host = if parsed.host() == "localhost" { "127.0.0.1" } else { parsed.host() };
        !url.contains([',', '@'])
            && (host, parsed.port()) == (self.host.as_deref().unwrap_or("127.0.0.1"), self.port)
            && parsed.is_plain() == self.certificate.is_none()
    }

    fn with(self, properties: Vec<(&str, String)>) -> Access {
        let properties = properties.into_iter().map(|(k, v)| (k.to_owned(), v)).collect();
        Access { host: self.host, port: self.port, properties }
    }
}

pub(crate) fn password(secret: &Secret) -> String {
    data_encoding::HEXLOWER.encode(&secret.key("owner"))
}

/// The owner's user name and password. The node need not be running. Blocks.
pub(crate) fn credentials(dir: &Path) -> Result<(String, String)> {
    Ok((OWNER.to_owned(), password(&secret(dir)?)))
}

fn secret(dir: &Path) -> Result<Secret> {
    let elsewhere = AccessFile::read(dir).and_then(|file| file.metadata_dir);
    let dir = elsewhere.as_deref().unwrap_or(dir);
    // A node that was never asked for its token has no secret yet.
    join::token(dir)?;
    read(&*real_disk(), dir)?
        .ok_or_else(|| Error::new(Code::FS, format!("{} has no cluster secret", dir.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owners_password_goes_only_to_its_own_registry() {
        let certificate = Some(String::new());
        let registry = Endpoint { protocol: "SASL_SSL".into(), host: None, port: 81, certificate };
        assert!(registry.is_at("https://localhost:81/") && registry.is_at("https://127.0.0.1:81"));
        for url in [
            "http://localhost:81",
            "https://localhost:82",
            "https://other.example:81",
            "https://ann:secret@localhost:81",
            "https://localhost:81/,https://other.example",
        ] {
            assert!(!registry.is_at(url), "{url}");
        }
    }
}
