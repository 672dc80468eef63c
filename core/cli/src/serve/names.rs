//! The names and addresses that a generated certificate has to cover.

use crate::address::{host, is_anywhere};
use std::net::ToSocketAddrs;

/// Everything that the node may advertise, and the machine's own names.
pub fn for_certificate(listen: &str, advertised: Option<&str>) -> Vec<String> {
    let listeners = advertised.into_iter().chain([listen]).flat_map(|list| list.split(','));
    let mut names: Vec<String> = listeners.map(|l| host(l.trim()).to_owned()).collect();
    names.push(rustix::system::uname().nodename().to_string_lossy().into_owned());
    names.extend(["localhost", "127.0.0.1", "::1"].map(String::from));
    names.retain(|name| !is_anywhere(name));
    // Without an advertised host, a listener advertises the IP address that was connected to.
    for host in listen.split(',').map(|l| host(l.trim())) {
        let bound = (if host.is_empty() { "0.0.0.0" } else { host }, 0).to_socket_addrs();
        names.extend(bound.into_iter().flatten().map(|a| a.ip().to_string()));
    }
    names
}
