//! The operator's named connections: the only source of paths, URLs and credentials.

use crate::options::Options;
use crate::target::Connection;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

const PREFIX: &str = "wellhead.connection.";

/// The node properties `wellhead.connection.NAME.KEY`, validated.
#[derive(Clone, Default)]
pub struct Connections(BTreeMap<String, Entry>);

/// The owner of a sink.
#[derive(Clone, Copy, Debug)]
pub struct User<'a> {
    /// Such as `User:ann`.
    pub principal: &'a str,
    /// Also true if the cluster enforces no ACLs.
    pub is_super_user: bool,
}

#[derive(Clone)]
struct Entry {
    connection: Arc<dyn Connection>,
    /// Who may use it, besides the super users.
    principals: Vec<String>,
}

impl Connections {
    /// The names' prefix is optional. Does no I/O, and its errors quote no value.
    pub fn parse(properties: &[(String, String)]) -> Result<Connections> {
        let mut by_name: BTreeMap<&str, BTreeMap<String, String>> = BTreeMap::new();
        for (property, value) in properties {
            let unprefixed = property.strip_prefix(PREFIX).unwrap_or(property);
            let (name, key) = unprefixed.split_once('.').ok_or_else(|| {
                Error::invalid_arg(format!("{property} lacks a key: write {property}.url"))
            })?;
            by_name.entry(name).or_default().insert(key.to_owned(), value.clone());
        }
        let mut connections = BTreeMap::new();
        for (name, keys) in by_name {
            let entry = parse_entry(&keys)
                .map_err(|e| Error::new(e.code, format!("{PREFIX}{name}: {}", e.message())))?;
            connections.insert(name.to_owned(), entry);
        }
        Ok(Connections(connections))
    }

    pub(crate) fn get(&self, name: &str, user: User<'_>) -> Result<&Arc<dyn Connection>> {
        let entry = self.0.get(name).ok_or_else(|| {
            Error::invalid_arg(format!(
                "there is no connection {name}: the operator must set {PREFIX}{name}.url on every \
                 node"
            ))
        })?;
        let matches = |listed: &String| ["*", "User:*", user.principal].contains(&listed.as_str());
        if user.is_super_user || entry.principals.iter().any(matches) {
            return Ok(&entry.connection);
        }
        let message = format!(
            "{} may not use connection {name}: the operator must add it to \
             {PREFIX}{name}.principals",
            user.principal
        );
        Err(Error::new(Code::CLUSTER_AUTHORIZATION_FAILED, message))
    }
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

fn parse_entry(keys: &BTreeMap<String, String>) -> Result<Entry> {
    let mut options = Options::new(keys)?;
    let url = options.require("url")?;
    let listed = options.get("principals").unwrap_or_default().split(';').map(str::trim);
    let principals: Vec<String> = listed.filter(|p| !p.is_empty()).map(str::to_owned).collect();
    if principals.iter().any(|p| p != "*" && !p.contains(':')) {
        return Err(Error::invalid_arg("principals must be * or a list such as User:ann;User:bob"));
    }
    let connection: Arc<dyn Connection> = match url.split_once("://").unwrap_or_default() {
        #[cfg(feature = "parquet")]
        ("file", path) => Arc::new(crate::parquet::Store::folder(path)?),
        #[cfg(feature = "s3")]
        ("s3", location) => Arc::new(crate::parquet::Store::s3(location, &mut options)?),
        #[cfg(feature = "postgres")]
        ("postgresql" | "postgres", _) => {
            Arc::new(crate::postgres::Database::parse(url, &mut options)?)
        }
        #[cfg(feature = "webhook")]
        ("https" | "http", _) => Arc::new(crate::webhook::Webhook::parse(url, &mut options)?),
        (scheme, _) => return Err(unsupported(scheme)),
    };
    options.finish()?;
    Ok(Entry { connection, principals })
}

fn unsupported(scheme: &str) -> Error {
    let feature = match scheme {
        "file" => "sink-parquet",
        "s3" => "sink-s3",
        "postgresql" | "postgres" => "sink-postgres",
        "https" | "http" => "sink-webhook",
        _ => {
            return Error::invalid_arg(
                "the url must start with file://, s3://, postgresql:// or https://",
            );
        }
    };
    Error::invalid_arg(format!(
        "this build has no {scheme}:// sinks: use `wellhead serve`, or the Cargo feature {feature}"
    ))
}
