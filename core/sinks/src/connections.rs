//! The operator's named connections: the only source of paths, URLs and credentials.

use crate::options::Options;
use crate::target::Connection;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// The node properties `wellhead.connection.NAME.KEY`, validated.
#[derive(Clone, Default)]
pub struct Connections(BTreeMap<String, Arc<dyn Connection>>);

impl Connections {
    /// Takes the values by connection name and key. Does no I/O, and its errors quote no value.
    pub fn parse(properties: &BTreeMap<String, BTreeMap<String, String>>) -> Result<Connections> {
        let mut connections = BTreeMap::new();
        for (name, keys) in properties {
            let connection = parse_connection(keys).map_err(|e| {
                Error::new(e.code, format!("wellhead.connection.{name}: {}", e.message()))
            })?;
            connections.insert(name.clone(), connection);
        }
        Ok(Connections(connections))
    }

    pub(crate) fn get(&self, name: &str) -> Result<&Arc<dyn Connection>> {
        self.0.get(name).ok_or_else(|| {
            Error::invalid_arg(format!(
                "there is no connection {name}: the operator must set \
                 wellhead.connection.{name}.url on every node"
            ))
        })
    }
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

fn parse_connection(keys: &BTreeMap<String, String>) -> Result<Arc<dyn Connection>> {
    let mut options = Options::new(keys)?;
    let url = options.require("url")?;
    options.get("users"); // enforced by the broker
    let connection: Arc<dyn Connection> = match url.split_once("://").unwrap_or_default() {
        #[cfg(feature = "parquet")]
        ("file", path) => Arc::new(crate::parquet::Store::folder(path)?),
        #[cfg(feature = "s3")]
        ("s3", location) => Arc::new(crate::parquet::Store::s3(location, &mut options)?),
        #[cfg(feature = "postgres")]
        ("postgresql" | "postgres", _) => {
            Arc::new(crate::postgres::Database::parse(url, &mut options)?)
        }
        (scheme, _) => return Err(unsupported(scheme)),
    };
    options.finish()?;
    Ok(connection)
}

fn unsupported(scheme: &str) -> Error {
    let feature = match scheme {
        "file" => "sink-parquet",
        "s3" => "sink-s3",
        "postgresql" | "postgres" => "sink-postgres",
        _ => return Error::invalid_arg("the url must start with file://, s3:// or postgresql://"),
    };
    Error::invalid_arg(format!(
        "this build has no {scheme}:// sinks: use `wellhead serve`, or the Cargo feature {feature}"
    ))
}
