//! A member's request for admission. It precedes every registration, because the node's own files
//! cannot show that it was removed or replaced while it was down.

use super::{
    AddressChanges, Applicant, JoinRequest, JoinResponse, addresses, inter_broker, member,
    shared_settings,
};
use crate::cluster::Cluster;
use crate::inter_broker::address_file;
use crate::inter_broker::links::NodeAddress;
use crate::local::LocalNode;
use crate::network::listeners::AdvertisedEndpoint;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_net::Address;
use wellhead_quorum::Member;

/// The limit of one attempt. The controller finishes an admission that it has begun regardless.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);
/// Once a node has answered that there is no controller, the others get this much longer.
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether this node is registered, and in the quorum with its current addresses.
pub(crate) fn is_admitted(local: &LocalNode, cluster: &Cluster) -> bool {
    let endpoints = local.endpoints();
    // A controller of release 2 records all listeners.
    let forms =
        [inter_broker(&endpoints, local.config.inter_broker_listener.as_deref()), &endpoints]
            .map(|endpoints| member(cluster.node_id, cluster.directory, endpoints));
    cluster.broker_epoch() >= 0 && cluster.quorum.status().members().any(|m| forms.contains(m))
}

/// One attempt to be admitted.
pub(crate) async fn request_admission(local: &LocalNode, cluster: &Cluster) -> Result<()> {
    let status = cluster.quorum.status();
    let recorded = status.members().find(|m| m.directory_id == cluster.directory);
    let others = || status.members().filter(|m| m.node_id != cluster.node_id);
    let mut targets: Vec<Address> = others().flat_map(|m| cluster.changed_addresses(m)).collect();
    targets.extend(others().flat_map(|m| NodeAddress::of_member(m).addresses));
    targets.extend(local.config.seeds.iter().cloned());
    let mut endpoints = local.endpoints();
    if status.is_leader {
        if endpoints.iter().any(|s| s.host.is_none()) {
            let host = own_host(local, recorded, &targets).await;
            endpoints
                .iter_mut()
                .filter(|s| s.host.is_none())
                .for_each(|s| s.host.clone_from(&host));
        }
        targets = vec![Address::Embedded(local.embedded_name().to_owned())];
    }
    let request = JoinRequest::Admit(Applicant {
        node: cluster.node_id,
        directory: cluster.directory.to_string(),
        spots: endpoints,
        inter_broker_listener: local.config.inter_broker_listener.clone(),
        incarnation: Some(local.incarnation.to_string()),
        returning: recorded.is_some(),
        settings: shared_settings(&local.config),
    });
    local.set_endpoints(send_to_all(local, cluster, &request, targets).await?);
    local.blocking.in_place(|| address_file::write(local));
    Ok(())
}

/// The host of a wildcard listener on the quorum's leader. Other nodes learn theirs from their
/// connection to the controller, but the leader admits itself in process. It keeps its recorded
/// host while the machine has that address, and otherwise takes the one that routes to its peers.
async fn own_host(
    local: &LocalNode,
    recorded: Option<&Member>,
    peers: &[Address],
) -> Option<String> {
    let recorded = recorded?;
    let own = NodeAddress::of_member(recorded).addresses;
    for (address, entry) in own.iter().zip(&recorded.addresses) {
        if let Ok(ip) = entry.host.parse::<IpAddr>()
            && (!ip.is_loopback() || own.len() == 1)
            && local.dial.source_address(address).await == Some(ip)
        {
            return Some(entry.host.clone());
        }
    }
    for address in peers.iter().chain(&own) {
        if let Some(ip) = local.dial.source_address(address).await.filter(|ip| !ip.is_loopback()) {
            return Some(ip.to_string());
        }
    }
    // A recovered node has neither an address nor peers.
    local.dial.any_address().or_else(|| recorded.addresses.first().map(|a| a.host.clone()))
}

/// Sends the request to all targets and follows redirects. Returns the admitted listeners.
async fn send_to_all(
    local: &LocalNode,
    cluster: &Cluster,
    request: &JoinRequest,
    mut targets: Vec<Address>,
) -> Result<Vec<AdvertisedEndpoint>> {
    let links = &cluster.links.as_guest();
    let (mut pending, mut requested) = (FuturesUnordered::new(), BTreeSet::new());
    let mut reasons = BTreeSet::new();
    let mut deadline = Instant::now() + ATTEMPT_TIMEOUT;

    loop {
        for to in targets.drain(..).filter(|to| requested.insert(to.clone())) {
            pending.push(async move { request.send(links, &to).await });
        }
        let Ok(Some(response)) = timeout_at(deadline, pending.next()).await else { break };
        match response {
            Ok(JoinResponse::Admitted { spots: endpoints, remark }) => {
                if let Some(warning) = remark.filter(|_| cluster.broker_epoch() < 0) {
                    tracing::warn!("{warning}");
                }
                return Ok(endpoints);
            }
            Ok(JoinResponse::Refused { why: reason, fatal }) => {
                let error = Error::invalid_arg(reason);
                if fatal {
                    local.fail(error.clone());
                }
                return Err(error);
            }
            Ok(JoinResponse::Redirect { spots: endpoints, moved }) => {
                cluster.record_address_changes(moved);
                targets = addresses(&endpoints);
            }
            Ok(JoinResponse::Wait { why: reason, moved }) => {
                cluster.record_address_changes(moved);
                reasons.insert(reason);
                deadline = deadline.min(Instant::now() + STRAGGLER_TIMEOUT);
            }
            // This node itself, or an empty one.
            Ok(_) => {}
            Err(e) => drop(reasons.insert(e.to_string())),
        }
    }

    let reasons = if reasons.is_empty() {
        "no controller answers".to_owned()
    } else {
        Vec::from_iter(reasons).join("; ")
    };
    Err(Error::new(
        Code::NOT_CONTROLLER,
        format!(
            "{reasons}. A majority of the voters must be up: start them, or give their new \
             addresses with --join. If they are lost for good, see `wellhead cluster recover`"
        ),
    ))
}

impl Cluster {
    /// When all members have new addresses, they cannot elect a leader. They exchange their
    /// addresses directly until a leader has recorded them in the metadata.
    pub(crate) fn record_address_changes(&self, moves: AddressChanges) {
        let status = self.quorum.status();
        let mut moved = self.pending_addresses.lock();
        for member in status.members() {
            if let Some(endpoints) = moves.get(&member.directory_id.to_string()) {
                moved.retain(|(known, _)| known.number() != member.number());
                moved.push((member.clone(), endpoints.clone()));
            }
        }
    }
    /// The address changes to pass on to another member.
    pub(crate) fn address_changes(&self, here: Vec<AdvertisedEndpoint>) -> AddressChanges {
        let status = self.quorum.status();
        let mut moved = self.pending_addresses.lock();
        moved.retain(|(known, _)| status.members().any(|m| m == known));
        let known_changes =
            moved.iter().map(|(m, endpoints)| (m.directory_id.to_string(), endpoints.clone()));
        known_changes.chain([(self.directory.to_string(), here)]).collect_btree()
    }
    /// A member's announced addresses; empty once its entry in the metadata changes.
    pub(crate) fn changed_addresses(&self, member: &Member) -> Vec<Address> {
        let moved = self.pending_addresses.lock();
        moved
            .iter()
            .find(|(known, _)| known == member)
            .map_or_else(Vec::new, |(_, endpoints)| addresses(endpoints))
    }
}
