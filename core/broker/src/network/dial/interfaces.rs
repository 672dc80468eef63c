//! This machine's IP addresses; none on other systems than Linux.

use std::net::Ipv6Addr;

/// From Linux's routing table. `getifaddrs` needs a netlink socket, which the service may not open.
pub fn ipv4_addresses() -> Vec<String> {
    let table = std::fs::read_to_string("/proc/net/fib_trie").unwrap_or_default();
    let (mut addresses, mut leaf) = (Vec::new(), "");
    for line in table.lines().map(str::trim) {
        leaf = line.strip_prefix("|-- ").unwrap_or(leaf);
        if line == "/32 host LOCAL" {
            addresses.push(leaf.to_owned());
        }
    }
    addresses
}

pub fn ipv6_addresses() -> Vec<String> {
    let table = std::fs::read_to_string("/proc/net/if_inet6").unwrap_or_default();
    let parse = |line: &str| u128::from_str_radix(line.get(..32)?, 16).ok().map(Ipv6Addr::from);
    let routable = table.lines().filter_map(parse).filter(|a| !a.is_unicast_link_local());
    routable.map(|a| a.to_string()).collect()
}
