//! The seed list: the addresses at which a node looks for its cluster.

use super::PropertyReader;
use crate::network::listeners::{self, Listener, ListenerProperties};
use crate::security::kafka_nodes;
use wellhead_base::{Error, Result};
use wellhead_net::Address;

pub(crate) const JOIN: &str = "wellhead.join";
/// Kafka's names of a seed list, in order of precedence.
pub(crate) const KAFKA_QUORUM: [&str; 2] =
    ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];

pub(super) struct Seeds {
    /// The property that lists them.
    pub property: &'static str,
    pub addresses: Vec<Address>,
    pub controller_listeners: Vec<Listener>,
}

impl Seeds {
    pub fn read(
        read: &PropertyReader<'_>,
        texts: &ListenerProperties,
        listeners: &[Listener],
        inter_broker: Option<&Listener>,
    ) -> Result<Seeds> {
        let is_set = |name: &str| !read.text(name).is_empty();
        // A quorum of one is how Kafka's files describe a single node.
        let property = KAFKA_QUORUM
            .into_iter()
            .find(|name| read.text(name).contains(','))
            .filter(|_| !is_set(JOIN) && !is_set(kafka_nodes::CONTROLLERS))
            .unwrap_or(JOIN);
        let text = read.text(property);
        let entries: Vec<&str> =
            text.split(',').map(|e| e.split_once('@').map_or(e, |(_, address)| address)).collect();
        let mut addresses = Address::parse_list(&entries.join(","))
            .map_err(|e| Error::invalid_arg(format!("{property}: {}", e.message())))?;
        let has_token = is_set("wellhead.cluster.token") || is_set("wellhead.cluster.token.file");
        let controller_listeners = if property != JOIN && has_token {
            listeners::read_controllers(texts)?
        } else {
            Vec::new()
        };
        // All nodes have the same kinds of listeners, so ours show whether a seed expects TLS.
        let usual = controller_listeners.first().or(inter_broker).or(listeners.first());
        for address in &mut addresses {
            let Address::Tcp { host, port } = address else { continue };
            let mut all = controller_listeners.iter().chain(listeners);
            let same_port = all.find(|l| l.addresses.iter().any(|a| a.port() == *port));
            if same_port.or(usual).is_some_and(|l| l.protocol.tls) {
                *address = Address::Tls { host: std::mem::take(host), port: *port };
            }
        }
        Ok(Seeds { property, addresses, controller_listeners })
    }
}
