//! What the owner of a data directory may do with it, beside the running node: log in without a
//! user, and have certificates made. Whoever can read the directory could read its records, too.

use crate::cluster::join;
use crate::contact::hello::TLS_KEY;
use crate::contact::secret::Secret;
use crate::contact::secret_file::read;
use crate::node::Node;
use crate::security::Door;
use serde::{Deserialize, Serialize};
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use wellhead_base::{Code, Error, Result};
use wellhead_log::real_disk;
use wellhead_net::tls;

/// The owner's password follows from the cluster's secret.
pub use wellhead_state::image::OWNER;
const IDENTITY: &str = "tls.pem";
const AUTHORITY: &str = "tls-authority.pem";
const ACCESS: &str = "owner-access.json";

/// How the first listener of a node is reached, where it wants a login or speaks TLS: the node
/// tells it to whoever can read its directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Reach {
    protocol: String,
    host: Option<String>,
    port: u16,
    /// The node's certificate as PEM, whoever has signed it.
    certificate: Option<String>,
    /// Under Apache Kafka's controllers the directory's secret is not the node's.
    #[serde(default)]
    under_kafka: bool,
}

/// What a client's configuration takes to reach the node of a directory as its owner.
#[derive(Clone)]
pub struct Access {
    /// None: every address of this machine.
    pub host: Option<String>,
    pub port: u16,
    pub properties: Vec<(String, String)>,
}

/// Keeps what `access` reads. Blocks.
pub(crate) fn tell(dir: &Path, node: &Node) {
    let spots = node.spots();
    let protocol = |id: i16| {
        ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
            .get(usize::try_from(id).unwrap_or(0))
            .copied()
            .unwrap_or("PLAINTEXT")
    };
    let reach = spots.first().filter(|s| s.protocol != 0).map(|s| {
        let der = node.config.doors.first().and_then(Door::certificate);
        let certificate = der.map(|der| {
            format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                data_encoding::BASE64.encode(&der)
            )
        });
        Reach {
            protocol: protocol(s.protocol).to_owned(),
            host: s.host.clone(),
            port: s.port,
            certificate,
            under_kafka: node.cluster().is_some_and(|c| c.quorum.kafkas()),
        }
    });
    let path = dir.join(ACCESS);
    let new = reach.and_then(|r| serde_json::to_vec(&r).ok());
    let done = match (fs::read(&path).ok(), new) {
        (old, new) if old == new => Ok(()),
        (_, Some(new)) => keep(&path, &new, 0o600),
        (_, None) => fs::remove_file(&path),
    };
    if let Err(e) = done {
        tracing::warn!(
            "commands beside this directory do not find out how to reach its node: {}: {e}",
            path.display()
        );
    }
}

/// None: the node in `dir` asks for nothing, or has not run yet. Blocks.
pub(crate) fn access(dir: &Path) -> Result<Option<Access>> {
    let Some(reach) = fs::read(dir.join(ACCESS))
        .ok()
        .and_then(|text| serde_json::from_slice::<Reach>(&text).ok())
    else {
        return Ok(None);
    };
    let mut properties = vec![("security.protocol".to_owned(), reach.protocol.clone())];
    if reach.protocol.starts_with("SASL") {
        let (user, password) = login(dir)?;
        properties.extend(
            [
                ("sasl.mechanism", "SCRAM-SHA-512".to_owned()),
                ("sasl.username", user),
                ("sasl.password", password),
            ]
            .map(|(k, v)| (k.to_owned(), v)),
        );
    }
    if reach.certificate.is_some()
        && !reach.under_kafka
        && let Some(secret) = read(&*real_disk(), dir)?
    {
        // Other nodes have other certificates, and all have this.
        let key = data_encoding::HEXLOWER.encode(&secret.key(TLS_KEY));
        properties.push(("wellhead.ssl.cluster.key".to_owned(), key));
    } else if let Some(certificate) = reach.certificate {
        // It is this one and no other, whatever it is called.
        properties.extend(
            [
                ("ssl.ca.pem", certificate),
                ("ssl.endpoint.identification.algorithm", "none".to_owned()),
            ]
            .map(|(k, v)| (k.to_owned(), v)),
        );
    }
    Ok(Some(Access { host: reach.host, port: reach.port, properties }))
}

fn keep(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let new = path.with_extension("tmp");
    let _ = fs::remove_file(&new);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&new, path)
}

pub(crate) fn password(secret: &Secret) -> String {
    data_encoding::HEXLOWER.encode(&secret.key("owner"))
}

/// Name and password with which the owner of `dir` logs in at its node, running or not. Blocks.
pub(crate) fn login(dir: &Path) -> Result<(String, String)> {
    // A node that was never asked for its token has no secret yet.
    join::token(dir)?;
    let secret = read(&*real_disk(), dir)?;
    let secret = secret.ok_or_else(|| {
        Error::new(Code::FS, format!("{} has no cluster's secret", dir.display()))
    })?;
    Ok((OWNER.to_owned(), password(&secret)))
}

/// Certificates of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// For `ssl.keystore.location`: private.
    pub identity: PathBuf,
    /// For clients (`ssl.ca.location`).
    pub authority: PathBuf,
    /// They were not there before.
    pub new: bool,
}

/// Where a node in `dir` has its certificates, which are made for these names if there are none.
/// Blocks.
pub(crate) fn certificate(dir: &Path, names: &[String]) -> Result<Certificate> {
    let (identity, authority) = (dir.join(IDENTITY), dir.join(AUTHORITY));
    let failed =
        |path: &Path, e: &io::Error| Error::new(Code::FS, format!("{}: {e}", path.display()));
    if identity.exists() {
        return Ok(Certificate { identity, authority, new: false });
    }
    let made = tls::make(names).map_err(|why| Error::new(Code::FAIL, why))?;
    fs::create_dir_all(dir).map_err(|e| failed(dir, &e))?;
    // The key comes last: without it all is made anew.
    for (path, text, mode) in
        [(&authority, &made.authority, 0o644), (&identity, &made.identity, 0o600)]
    {
        keep(path, text.as_bytes(), mode).map_err(|e| failed(path, &e))?;
    }
    Ok(Certificate { identity, authority, new: true })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_made_once_and_the_key_is_the_owners() {
        let dir = tempfile::tempdir().unwrap();
        let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        let made = certificate(dir.path(), &names).unwrap();
        let mode = |p: &Path| {
            std::os::unix::fs::PermissionsExt::mode(&fs::metadata(p).unwrap().permissions()) & 0o777
        };
        assert_eq!((made.new, mode(&made.identity), mode(&made.authority)), (true, 0o600, 0o644));
        let key = fs::read(&made.identity).unwrap();
        assert_eq!(
            certificate(dir.path(), &names).unwrap(),
            Certificate { new: false, ..made.clone() }
        );
        assert_eq!(fs::read(&made.identity).unwrap(), key);
        assert!(
            tls::identity(&key, None, None).is_ok()
                && tls::authorities(&fs::read(&made.authority).unwrap(), None).is_ok()
        );
    }
}
