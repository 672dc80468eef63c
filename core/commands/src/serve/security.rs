//! `--tls` and `--sasl`: the properties that they set, and the settings that clients need.

use super::last;
use crate::address::is_loopback;
use crate::args::Serve;
use crate::fail::{Failure, Result};
use std::path::{Path, PathBuf};
use wellhead::Broker;

type Properties = Vec<(String, String)>;

/// Upgrades the listeners that are unnamed or named PLAINTEXT. Others keep their mapping.
pub fn apply_flags(args: &Serve, listen: String, properties: &mut Properties) -> Result<String> {
    let protocol = match (args.sasl, args.tls) {
        (false, false) => return Ok(listen),
        (false, true) => "SSL",
        (true, false) => "SASL_PLAINTEXT",
        (true, true) => "SASL_SSL",
    };

    let rename = |entry: &str| match entry.split_once("://") {
        Some((name, rest)) if name.eq_ignore_ascii_case("PLAINTEXT") => {
            format!("{protocol}://{rest}")
        }
        _ => entry.to_owned(),
    };
    for (name, value) in properties.iter_mut() {
        if name == "advertised.listeners" {
            *value = items(value).map(rename).collect::<Vec<_>>().join(",");
        } else if name == "inter.broker.listener.name" && value.eq_ignore_ascii_case("PLAINTEXT") {
            protocol.clone_into(value);
        }
    }
    let listeners: Vec<String> = items(&listen)
        .map(|l| if l.contains("://") { rename(l) } else { format!("{protocol}://{l}") })
        .collect();

    let map = last(properties, &["listener.security.protocol.map"]).unwrap_or_default();
    let protocol_of = |listener: &String| {
        let name = listener.split(':').next().unwrap_or_default();
        let mut pairs = items(&map).filter_map(|pair| pair.rsplit_once(':'));
        let mapped = pairs.rfind(|(n, _)| n.trim().eq_ignore_ascii_case(name));
        mapped.map_or(name, |(_, protocol)| protocol).to_ascii_uppercase()
    };
    for (given, flag, part) in [(args.tls, "--tls", "SSL"), (args.sasl, "--sasl", "SASL")] {
        if given && !listeners.iter().any(|l| protocol_of(l).contains(part)) {
            return Err(Failure::new(format!(
                "{flag} has no effect on {listen}: a named listener keeps its own protocol"
            ))
            .hint(format!(
                "Map it to {protocol} in listener.security.protocol.map, or remove {flag}."
            )));
        }
    }

    Ok(listeners.join(","))
}

/// With `--tls` and no keystore, has the node generate a certificate. Returns the clients' CA file.
pub fn provide_certificate(
    args: &Serve,
    data: &Path,
    properties: &mut Properties,
) -> Result<Option<PathBuf>> {
    if !args.tls || last(properties, &["ssl.keystore.location", "ssl.keystore.key"]).is_some() {
        if !args.tls_name.is_empty() {
            return Err(Failure::new("--tls-name cannot add a name to a configured keystore"));
        }
        return Ok(None);
    }
    let files = Broker::cluster_certificate(data, &args.tls_name)?;
    properties.push(("ssl.keystore.location".to_owned(), files.identity.display().to_string()));
    Ok(Some(std::path::absolute(files.authority)?))
}

/// Connection instructions for the listeners that the node actually opened.
pub fn client_settings(broker: &Broker, ca_file: Option<&Path>) -> Vec<String> {
    let (config, mut lines) = (&broker.node().config, Vec::new());
    for ((listener, listener_security), port) in
        config.listeners.iter().zip(&config.listener_security).zip(broker.advertised_ports())
    {
        lines.push(format!("clients need security.protocol={}", listener.protocol.name()));
        let mut hosts = listener.advertised_hosts();
        if !hosts.iter().all(|host| is_loopback(host)) {
            hosts.retain(|host| !is_loopback(host));
        }
        let server = |h: &String| {
            if h.contains(':') { format!("[{h}]:{port}") } else { format!("{h}:{port}") }
        };
        let servers: Vec<String> = hosts.iter().map(server).collect();
        lines.push(format!("  bootstrap.servers={}", servers.join(" or ")));
        if let Some(path) = ca_file.filter(|_| listener.protocol.tls) {
            lines.push(format!("  ssl.ca.location={} (copy the file to them)", path.display()));
        }
        // The names happen to sort by preference, with SCRAM-SHA-512 last.
        match listener_security.mechanisms.iter().max() {
            Some(m) if m == "OAUTHBEARER" => {
                lines.push(format!("  sasl.mechanism={m} and a token"));
            }
            Some(m) => lines.push(format!(
                "  sasl.mechanism={m}, sasl.username and sasl.password (`wellhead user add \
                 NAME --admin` creates the first user)"
            )),
            None => {}
        }
    }
    lines
}

fn items(list: &str) -> impl DoubleEndedIterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}
