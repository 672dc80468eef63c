//! What a connection's address means.

use std::path::Path;
use wellhead_base::{Error, Result};

/// The `bootstrap.servers` of a data directory, or of brokers as `HOST:PORT,...`. A single word is
/// a directory only if it exists, so that a host without its port creates none.
pub fn bootstrap_servers(address: &str) -> Result<String> {
    let has_port = |broker: &str| {
        broker.rsplit_once(':').is_some_and(|(_, port)| port.trim().parse::<u16>().is_ok())
    };
    let is_path = address.contains('/');
    if address.contains("://")
        || address.starts_with("embedded:")
        || !is_path && address.split(',').all(has_port)
    {
        return Ok(address.to_owned());
    }

    if address.is_empty() || address.contains(',') {
        return Err(Error::invalid_arg(format!(
            "{address:?} is not an address: write HOST:PORT for each broker, or a directory \
             without a comma, such as ./data"
        )));
    }
    if is_path || Path::new(address).is_dir() {
        return Ok(format!("embedded://{address}"));
    }
    Err(Error::invalid_arg(format!(
        "{address} is neither a directory nor an address with a port: write {address}:9092, or \
         ./{address} for a new directory"
    )))
}
