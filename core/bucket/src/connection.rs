//! The node properties `wellhead.connection.NAME.KEY`, and where a connection keeps its objects.

use std::collections::BTreeMap;
use wellhead_base::{Error, Result};

pub const PREFIX: &str = "wellhead.connection.";

/// The keys and values of one connection.
pub type Keys = BTreeMap<String, String>;

/// Groups the properties by connection. Their prefix is optional.
pub fn by_name(properties: &[(String, String)]) -> Result<BTreeMap<&str, Keys>> {
    let mut connections: BTreeMap<&str, Keys> = BTreeMap::new();
    for (property, value) in properties {
        let unprefixed = property.trim_prefix(PREFIX);
        let (name, key) = unprefixed.split_once('.').ok_or_else(|| {
            Error::invalid_arg(format!("{property} lacks a key: write {property}.url"))
        })?;
        connections.entry(name).or_default().insert(key.to_owned(), value.clone());
    }
    Ok(connections)
}

pub fn unknown(name: &str) -> Error {
    Error::invalid_arg(format!(
        "there is no connection {name}: the operator must set {PREFIX}{name}.url on every node"
    ))
}

/// Adds the connection's name to an error in its keys.
pub fn invalid(name: &str, error: Error) -> Error {
    Error::new(error.code, format!("{PREFIX}{name}: {}", error.message()))
}

/// Excludes `..`, escapes, and the metadata folder of a sink.
pub fn is_plain_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-=".contains(c))
}

/// A folder or a prefix in a bucket, normalized for comparison. It ignores case, as some file
/// systems do, and knows neither symbolic links nor other names of a host.
#[derive(Clone, Debug)]
pub struct Location {
    /// Empty for a folder.
    endpoint: String,
    path: Vec<String>,
}

impl Location {
    /// None if the connection is neither a folder nor a bucket.
    pub fn of(keys: &Keys) -> Option<Location> {
        let (endpoint, path) = match keys.get("url")?.split_once("://")? {
            ("file", path) => ("", path),
            ("s3", path) => (keys.get("endpoint")?.trim_end_matches('/'), path),
            _ => return None,
        };
        let host = endpoint.rsplit("://").next().unwrap_or_default();
        let host = host.trim_end_matches(":443").trim_end_matches(":80");
        Some(Location { endpoint: host.to_ascii_lowercase(), path: Vec::new() }.join(path))
    }

    pub fn join(&self, relative: &str) -> Location {
        let mut joined = self.clone();
        for part in relative.split('/') {
            match part {
                "" | "." => {}
                ".." => drop(joined.path.pop()),
                _ => joined.path.push(part.to_ascii_lowercase()),
            }
        }
        joined
    }

    /// Whether one of the two contains the other.
    pub fn overlaps(&self, other: &Location) -> bool {
        self.endpoint == other.endpoint && self.path.iter().zip(&other.path).all(|(a, b)| a == b)
    }
}
