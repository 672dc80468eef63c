//! The allowlist of Apache Kafka brokers, `wellhead.kafka.nodes`, which is empty by default.
//!
//! They cannot authenticate with the cluster secret, so a connection from a listed address is
//! trusted for that broker id only. It cannot vote or obtain the secret: internal RPCs always
//! require authentication.

use std::net::{IpAddr, ToSocketAddrs};
use wellhead_base::{Error, Result};
use wellhead_net::{Endpoint, Peer};

pub const PROPERTY: &str = "wellhead.kafka.nodes";
/// The property that makes this node a broker under Apache Kafka's controllers.
pub const CONTROLLERS: &str = "wellhead.kafka.controllers";

/// Apache Kafka's brokers, each with the addresses that it may connect from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KafkaNodes(Vec<(i32, Vec<IpAddr>)>);

impl KafkaNodes {
    /// Parses a comma-separated list of `ID@HOST`. A host name covers all its addresses. `me` is
    /// this node's id.
    pub fn read(text: &str, me: i32) -> Result<KafkaNodes> {
        let mut nodes: Vec<(i32, Vec<IpAddr>)> = Vec::new();
        for entry in text.split(',').map(str::trim).filter(|e| !e.is_empty()) {
            let bad = |reason: &str| {
                Error::invalid_arg(format!(
                    "Invalid value \"{entry}\" for configuration property \"{PROPERTY}\": {reason}"
                ))
            };
            let (id, host) = entry.split_once('@').ok_or_else(|| {
                bad("expected ID@HOST, an Apache Kafka broker's node.id and source address")
            })?;
            let id = id
                .trim()
                .parse::<i32>()
                .ok()
                .filter(|id| *id >= 0)
                .ok_or_else(|| bad("expected a node.id before the @"))?;
            if id == me {
                return Err(bad("this is the local node.id"));
            }
            if nodes.iter().any(|(known, _)| *known == id) {
                return Err(bad("this node.id is listed twice"));
            }
            let host = host.trim();
            let host = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
            let found = (host, 0)
                .to_socket_addrs()
                .map_err(|e| bad(&format!("the host \"{host}\" is not known ({e})")))?;
            let addresses: Vec<IpAddr> = found.map(|a| a.ip().to_canonical()).collect();
            if addresses.is_empty() || addresses.iter().any(IpAddr::is_unspecified) {
                return Err(bad("expected the address of one machine"));
            }
            nodes.push((id, addresses));
        }
        Ok(KafkaNodes(nodes))
    }

    pub fn contains(&self, id: i32) -> bool {
        self.0.iter().any(|(known, _)| *known == id)
    }

    /// Whether an unauthenticated peer may act as broker `id`.
    pub(crate) fn matches_peer(&self, peer: &Peer, id: i32) -> bool {
        self.ids_at(peer).any(|known| known == id)
    }
    /// The brokers that are listed with the peer's address.
    pub(crate) fn ids_at(&self, peer: &Peer) -> impl Iterator<Item = i32> + '_ {
        let ip = match &peer.remote {
            Endpoint::Tcp(a) => Some(a.ip().to_canonical()),
            Endpoint::Embedded(_) => None,
        };
        self.0
            .iter()
            .filter(move |(_, addresses)| ip.is_some_and(|ip| addresses.contains(&ip)))
            .map(|(id, _)| *id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(remote: &str) -> Peer {
        Peer::new(
            1,
            Endpoint::Tcp(remote.parse().unwrap()),
            Endpoint::Tcp("10.0.0.1:9092".parse().unwrap()),
            0,
        )
    }

    #[test]
    fn a_connection_matches_the_brokers_listed_with_its_address() {
        let nodes = KafkaNodes::read("4@10.0.0.4, 5@10.0.0.4,6@[fe80::6]", 1).unwrap();
        for (from, ids) in [
            ("10.0.0.4:5000", vec![4, 5]),
            ("[::ffff:10.0.0.4]:1", vec![4, 5]),
            ("[fe80::6]:1", vec![6]),
            ("10.0.0.5:5000", vec![]),
        ] {
            let may: Vec<i32> = (0..10).filter(|id| nodes.matches_peer(&peer(from), *id)).collect();
            assert_eq!(may, ids, "{from}");
        }
        assert!(nodes.contains(6) && !nodes.contains(1));
        let no_nodes = KafkaNodes::read("", 1).unwrap();
        assert!(no_nodes.ids_at(&peer("127.0.0.1:1")).next().is_none());
        let embedded =
            Peer::new(1, Endpoint::Embedded("x".into()), Endpoint::Embedded("x".into()), 0);
        assert!(nodes.ids_at(&embedded).next().is_none());
    }

    #[test]
    fn mistakes_are_named() {
        for (text, reason) in [
            ("10.0.0.4", "ID@HOST"),
            ("x@10.0.0.4", "node.id before"),
            ("-1@10.0.0.4", "node.id before"),
            ("1@10.0.0.4", "the local node.id"),
            ("4@10.0.0.4,4@10.0.0.5", "twice"),
            ("4@0.0.0.0", "one machine"),
            ("4@no.such.host.invalid", "not known"),
        ] {
            let e = KafkaNodes::read(text, 1).unwrap_err();
            assert!(e.message().contains(PROPERTY) && e.message().contains(reason), "{text}: {e}");
        }
    }
}
