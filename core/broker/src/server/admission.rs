//! The server side of the join protocol (`cluster::join`): assigns node ids, admits nodes to the
//! metadata quorum, replaces a member's directory, and turns a standalone node into a cluster.

use crate::cluster::join::{
    AddressChanges, Applicant, JoinRequest, JoinResponse, addresses, copy_refusal, find_running,
    inter_broker, member, shared_settings,
};
use crate::cluster::{Cluster, ca, check_supported, rotation, voters};
use crate::inter_broker::handshake::NodeCredentials;
use crate::inter_broker::links::NodeAddress;
use crate::network::listeners::AdvertisedEndpoint;
use crate::node::{Node, ReservedId};
use bytes::Bytes;
use futures_core::future::BoxFuture;
use std::net::IpAddr;
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_net::{Address, Endpoint, Peer};
use wellhead_quorum::Member;

/// How long an assigned node id stays reserved.
const RESERVATION_MS: i64 = 60_000;

impl Node {
    /// Handles a [`JoinRequest`] from a peer that authenticated with the cluster secret.
    pub(crate) fn join(
        self: &Arc<Self>,
        peer: Arc<Peer>,
        request: Bytes,
    ) -> BoxFuture<'static, Bytes> {
        let node = self.clone();
        Box::pin(async move {
            let response = match serde_json::from_slice(&request) {
                Ok(request) => node.handle_join(&peer, request).await,
                Err(e) => Err(Error::invalid_arg(format!(
                    "cannot parse the join request, which may be from another version: {e}"
                ))),
            };
            let failed = |e: Error| match e.code {
                Code::NOT_CONTROLLER | Code::REQUEST_TIMED_OUT => JoinResponse::wait(e.to_string()),
                _ => JoinResponse::refused(e.to_string()),
            };
            response.unwrap_or_else(failed).encode()
        })
    }

    async fn handle_join(
        self: &Arc<Self>,
        peer: &Peer,
        request: JoinRequest,
    ) -> Result<JoinResponse> {
        let incarnation = self.incarnation.to_string();
        if rotation::is_revoked(self, peer) {
            return Ok(JoinResponse::wait(rotation::REVOKED));
        }

        match request {
            JoinRequest::Identify => Ok(JoinResponse::Running { incarnation }),
            JoinRequest::GetCa { create } => {
                self.blocking.in_place(|| ca::handle_get_ca(self, create))
            }
            JoinRequest::RotationStatus => self.rotation_status().await,
            JoinRequest::Rotate { phase, secret } => {
                self.blocking.in_place(|| rotation::apply(&self.membership, phase, &secret))?;
                self.rotation_status().await
            }

            // Its own address is in its seed list. That connection may be over loopback, so it
            // says nothing about the host of a wildcard listener.
            JoinRequest::Admit(applicant)
                if applicant.incarnation.as_ref() == Some(&incarnation)
                    && matches!(peer.remote, Endpoint::Tcp(_)) =>
            {
                Ok(JoinResponse::Running { incarnation })
            }
            JoinRequest::Admit(applicant) if applicant.returning && !self.member() => {
                self.called_by_own_cluster();
                Ok(JoinResponse::wait("a node's directory is from before the cluster was formed"))
            }
            JoinRequest::Admit(applicant) => {
                self.admit(&*self.cluster_for(peer).await?, peer, &applicant).await
            }

            JoinRequest::AssignId { node, preferred, spots: endpoints } => {
                let cluster = self.cluster_for(peer).await?;
                if let Some(redirect) = self.redirect(&cluster, peer) {
                    return Ok(redirect);
                }
                let applicant =
                    member(-1, TopicId::ZERO, &resolve_wildcards(&endpoints, &peer.remote));
                let node = self.assign_id(&cluster, node, preferred, &applicant).await?;
                Ok(JoinResponse::Assigned { cluster: self.dirs.cluster_id().to_owned(), node })
            }
        }
    }

    async fn rotation_status(self: &Arc<Self>) -> Result<JoinResponse> {
        let entry = |m: &Member| {
            (
                m.node_id,
                NodeAddress::of_member(m).addresses.iter().filter_map(endpoint_of).collect(),
            )
        };
        let members = match self.cluster() {
            _ if self.membership.starting() => {
                return Ok(JoinResponse::wait("it is still starting"));
            }
            Some(cluster) => cluster.quorum.status().members().map(entry).collect(),
            None => Vec::new(),
        };
        let under_way = NodeCredentials::of(self).await?.is_some_and(|me| me.alternate.is_some());
        Ok(JoinResponse::Rotation { node: self.node_id(), under_way, members })
    }

    async fn cluster_for(self: &Arc<Self>, peer: &Peer) -> Result<Arc<Cluster>> {
        match self.cluster() {
            Some(cluster) => Ok(cluster.clone()),
            None if self.member() || self.endpoints().is_empty() => {
                Err(Error::new(Code::NOT_CONTROLLER, "the seed node is still starting"))
            }
            None => self.found_cluster(peer).await,
        }
    }

    /// The response of a node that cannot decide; None on a controller that a majority follows.
    fn redirect(&self, cluster: &Cluster, peer: &Peer) -> Option<JoinResponse> {
        if cluster.is_controller() && cluster.quorum.has_majority() {
            return None;
        }
        let endpoints = resolve_wildcards(&self.endpoints(), &peer.local);
        let moved = cluster.address_changes(
            inter_broker(&endpoints, self.config.inter_broker_listener.as_deref()).to_vec(),
        );
        Some(match cluster.quorum.leader().filter(|l| l.node_id != cluster.node_id) {
            Some(leader) => {
                let endpoints = NodeAddress::of_member(&leader)
                    .addresses
                    .iter()
                    .filter_map(endpoint_of)
                    .collect();
                JoinResponse::Redirect { spots: endpoints, moved }
            }
            None => {
                JoinResponse::Wait { why: "the cluster has no active controller".to_owned(), moved }
            }
        })
    }

    /// On the first join, this node's metadata becomes the cluster's.
    pub(crate) async fn found_cluster(self: &Arc<Self>, peer: &Peer) -> Result<Arc<Cluster>> {
        if self.metadata.log_state().is_ok_and(|l| l.log_end == 0) {
            // A directory without metadata would be mistaken for one that awaits admission.
            self.command(|image, _| image.allocate_producer_ids()).await??;
        }
        check_supported()?;
        let guard = self.metadata.lock_commands().await;
        if let Some(cluster) = self.cluster() {
            return Ok(cluster.clone());
        }
        let endpoints = resolve_wildcards(&self.endpoints(), &peer.local);
        let inter_broker_endpoints =
            inter_broker(&endpoints, self.config.inter_broker_listener.as_deref());
        any_reachable(inter_broker_endpoints, &peer.remote)?;
        self.set_endpoints(endpoints.clone());
        // This comes first: after a crash, the node restarts as a member and resumes.
        self.blocking
            .in_place(|| self.dirs.mark_as_member())
            .map_err(|e| Error::new(e.code(), e.to_string()))?;
        let cluster = Cluster::open(
            &self.membership,
            member(self.node_id(), self.directory_id, inter_broker_endpoints),
        )
        .await?;
        drop(guard);
        tracing::info!("this node founded cluster {}", self.dirs.cluster_id());
        cluster.start();
        Ok(cluster)
    }

    /// The id of an empty directory: its `node.id`, that of the member whose address it has, or a
    /// free one.
    async fn assign_id(
        &self,
        cluster: &Cluster,
        configured: Option<i32>,
        preferred: Option<i32>,
        applicant: &Member,
    ) -> Result<i32> {
        let status = cluster.quorum.status();
        let address = main_address(applicant);
        let predecessor = status.members().find(|m| match configured {
            Some(id) => m.node_id == id,
            None => address.is_some() && main_address(m) == address,
        });
        if let Some(old) = predecessor {
            self.check_down(cluster, old).await?;
            return Ok(old.node_id);
        }
        let mut taken: Vec<i32> = status.members().map(|m| m.node_id).collect();
        taken.extend(self.metadata.image().nodes().map(|b| b.id));
        let mut reserved = self.reserved_ids.lock();
        let now_ms = self.clock.mono_ms();
        // A node that asks again, after a crash or a lost response, gives up its reservation.
        reserved.retain(|r| r.until_ms > now_ms && (address.is_none() || r.address != address));
        taken.extend(reserved.iter().map(|r| r.id));
        // Apache Kafka's brokers choose their ids themselves.
        let free = |id: &i32| !taken.contains(id) && !self.config.kafka.contains(*id);
        let next = taken.iter().max().map_or(1, |id| id.saturating_add(1));
        let id = configured
            .or(preferred.filter(free))
            .or_else(|| (next..=i32::MAX).chain(1..next).find(free))
            .unwrap_or(next);
        if !free(&id) {
            return Err(Error::invalid_arg(format!(
                "node id {id} is already in use: omit node.id, and the cluster assigns a free one"
            )));
        }
        reserved.push(ReservedId { id, address, until_ms: now_ms + RESERVATION_MS });
        Ok(id)
    }

    /// Succeeds if another directory may take this member's id.
    async fn check_down(&self, cluster: &Cluster, old: &Member) -> Result<()> {
        let id = old.node_id;
        if let Some(address) = running_at(cluster, old).await {
            return Err(Error::new(
                Code::DUPLICATE_BROKER_REGISTRATION,
                format!(
                    "node {id} is running at {address} with another data directory. Stop it to \
                     replace it, or start this node with an empty directory, and its own node.id \
                     and advertised address"
                ),
            ));
        }
        if self.metadata.image().node(id).is_some_and(|b| !b.fenced) {
            let reason = format!("node {id} can be replaced once its session has expired");
            return Err(Error::new(Code::REQUEST_TIMED_OUT, reason));
        }
        Ok(())
    }

    async fn admit(
        &self,
        cluster: &Cluster,
        peer: &Peer,
        applicant: &Applicant,
    ) -> Result<JoinResponse> {
        let fatal = |reason: String| Ok(JoinResponse::Refused { why: reason, fatal: true });
        let directory = TopicId::parse(&applicant.directory)
            .ok_or_else(|| Error::invalid_arg("the node's directory has no id"))?;
        let (id, endpoints) = (applicant.node, resolve_wildcards(&applicant.spots, &peer.remote));
        let inter_broker_endpoints =
            inter_broker(&endpoints, applicant.inter_broker_listener.as_deref());
        let new = member(id, directory, inter_broker_endpoints);

        let status = cluster.quorum.status();
        let recorded = status.members().find(|m| m.directory_id == directory);
        if let Some(other) = recorded.map(|m| m.node_id).filter(|other| *other != id) {
            return fatal(format!(
                "this data directory belongs to node {other}: start it with node.id={other}"
            ));
        }

        // Every node checks this, because each would send the original's traffic to the copy.
        if let Some(old) = recorded.filter(|old| **old != new)
            && cluster.changed_addresses(old) != addresses(inter_broker_endpoints)
            && let Some(original) = original_of(cluster, old, applicant).await
        {
            return fatal(copy_refusal(id, &original));
        }

        if let Some(redirect) = self.redirect(cluster, peer) {
            cluster.record_address_changes(AddressChanges::from([(
                applicant.directory.clone(),
                inter_broker_endpoints.to_vec(),
            )]));
            return Ok(redirect);
        }

        let replaced = status.members().find(|m| m.node_id == id && m.directory_id != directory);
        if let Some(old) = replaced {
            // At the same address it is a disk that was not mounted for a while.
            if applicant.returning && recorded.is_none() && main_address(old) != main_address(&new)
            {
                return fatal(format!(
                    "this directory's node id now belongs to {old}: start this node with an empty \
                     directory"
                ));
            }
            match self.check_down(cluster, old).await {
                Err(e) if e.code == Code::DUPLICATE_BROKER_REGISTRATION => {
                    return fatal(e.message().to_owned());
                }
                down => down?,
            }
        }

        if recorded != Some(&new) {
            any_reachable(inter_broker_endpoints, &peer.remote)?;
            cluster.links.check_reachable(&addresses(inter_broker_endpoints)).await.map_err(
                |reason| {
                    Error::invalid_arg(format!(
                        "the cluster cannot reach this node at its advertised address: {reason}. \
                     Set --listen HOST:PORT or advertised.listeners to an address that the \
                     other nodes can reach"
                    ))
                },
            )?;
            cluster.quorum.add(new.clone()).await.map_err(quorum_error)?;
        }

        let mut warnings = self.config_mismatches(applicant);
        if let Some(old) = replaced {
            // The new directory is a learner: it has none of the old one's votes or log, and
            // `voters` promotes it once it has caught up.
            cluster.quorum.remove(old).await.map_err(quorum_error)?;
            let warning = format!(
                "{new} replaces directory {}. Its replicas are refilled from the other nodes. A \
                 partition without another replica stays offline until its topic has \
                 unclean.leader.election.enable=true; if the disk with its records still exists, \
                 start the node on that disk first",
                old.directory_id
            );
            tracing::warn!("{warning}");
            warnings.push(warning);
        }

        let remark = (!warnings.is_empty()).then(|| warnings.join(". "));
        Ok(JoinResponse::Admitted { spots: endpoints, remark })
    }

    /// Warnings on where the applicant's configuration differs from the controller's.
    fn config_mismatches(&self, applicant: &Applicant) -> Vec<String> {
        let mut warnings = Vec::new();
        for (name, ours) in shared_settings(&self.config) {
            if let Some(theirs) = applicant.settings.get(&name).filter(|value| **value != ours) {
                warnings.push(format!(
                    "{name} is {theirs} on node {} and {ours} on node {}: set the same value on \
                     all nodes, or it changes with the controller",
                    applicant.node,
                    self.node_id()
                ));
            }
        }
        let missing =
            |ours: &AdvertisedEndpoint| applicant.spots.iter().all(|s| s.listener != ours.listener);
        warnings.extend(self.endpoints().into_iter().find(missing).map(|ours| {
            format!(
                "this node has no listener {}, so clients of that listener on the other nodes \
                 cannot see it: start it with the same listeners, including --tls and --sasl",
                ours.listener
            )
        }));
        warnings
    }

    /// Removes a stopped node without replicas from the metadata and the quorum.
    pub(crate) async fn unregister_node(&self, cluster: &Arc<Cluster>, id: i32) -> Result<()> {
        let status = cluster.quorum.status();
        let member =
            status.voters.iter().chain(&status.learners).find(|m| m.node_id == id).cloned();
        match cluster.decide(move |controller, _, image, _| controller.remove(image, id)).await? {
            // An earlier attempt was interrupted.
            Err(e) if e.code == Code::BROKER_ID_NOT_REGISTERED && member.is_some() => {}
            done => done?,
        }
        let Some(member) = member else { return Ok(()) };
        let active =
            self.metadata.image().nodes().filter(|b| b.active()).map(|b| b.id).collect_btree();
        voters::remove_member(&cluster.quorum, &member, &active).await.map_err(quorum_error)
    }
}

/// Where a process with this member's directory answers.
async fn running_at(cluster: &Cluster, member: &Member) -> Option<Address> {
    let (links, place) = (cluster.links.as_guest(), NodeAddress::of_member(member));
    let found = find_running(&links, &place.addresses, |p| p.directory == member.directory_id);
    found.await.map(|(_, address)| address)
}

/// Where another process than the applicant runs with the same directory id.
async fn original_of(cluster: &Cluster, old: &Member, applicant: &Applicant) -> Option<Address> {
    let own = applicant.incarnation.as_ref()?;
    let address = running_at(cluster, old).await?;
    match JoinRequest::Identify.send(&cluster.links.as_guest(), &address).await.ok()? {
        JoinResponse::Running { incarnation } if incarnation == *own => None,
        _ => Some(address),
    }
}

/// The host and port that identify a node. Several nodes may advertise the same `localhost` port.
fn main_address(member: &Member) -> Option<(String, u16)> {
    let address = member.addresses.iter().min_by_key(|a| is_loopback(&a.host))?;
    (address.port != 0).then(|| (address.host.to_ascii_lowercase(), address.port))
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Other nodes need one listener that they can reach; the rest may be for local clients.
fn any_reachable(endpoints: &[AdvertisedEndpoint], other: &Endpoint) -> Result<()> {
    let mut reason = "a cluster member needs a listener".to_owned();
    for endpoint in endpoints {
        let Err(unreachable) = reachable(endpoint, other) else { return Ok(()) };
        reason = unreachable;
    }
    Err(Error::invalid_arg(format!(
        "{reason}. Start that node with --listen HOST:PORT, using an address that the other \
         nodes can reach"
    )))
}

fn quorum_error(e: wellhead_quorum::QuorumError) -> Error {
    let code = match e {
        wellhead_quorum::QuorumError::NotLeader(_) | wellhead_quorum::QuorumError::Unknown(_) => {
            Code::NOT_CONTROLLER
        }
        wellhead_quorum::QuorumError::Invalid(_) => Code::INVALID_REQUEST,
        wellhead_quorum::QuorumError::Stopped(_) => Code::FAIL,
    };
    Error::new(code, e.to_string())
}

fn endpoint_of(a: &Address) -> Option<AdvertisedEndpoint> {
    match a {
        Address::Tcp { host, port } => Some(AdvertisedEndpoint {
            listener: "PLAINTEXT".to_owned(),
            host: Some(host.clone()),
            port: *port,
            protocol: 0,
        }),
        Address::Tls { host, port } => Some(AdvertisedEndpoint {
            listener: "SSL".to_owned(),
            host: Some(host.clone()),
            port: *port,
            protocol: 1,
        }),
        Address::Embedded(_) => None,
    }
}

/// Replaces wildcard hosts with the address of `end`, the node's side of a connection.
fn resolve_wildcards(endpoints: &[AdvertisedEndpoint], end: &Endpoint) -> Vec<AdvertisedEndpoint> {
    let host = match end {
        Endpoint::Tcp(a) => Some(a.ip().to_canonical().to_string()),
        Endpoint::Embedded(_) => None,
    };
    let fill = |s: &AdvertisedEndpoint| {
        Some(AdvertisedEndpoint {
            host: Some(s.host.clone().or_else(|| host.clone())?),
            ..s.clone()
        })
    };
    endpoints.iter().filter_map(fill).collect()
}

/// A loopback address is reachable only from the same machine.
fn reachable(endpoint: &AdvertisedEndpoint, other: &Endpoint) -> std::result::Result<(), String> {
    let is_remote = match other {
        Endpoint::Tcp(a) => !a.ip().to_canonical().is_loopback(),
        Endpoint::Embedded(_) => false,
    };
    match &endpoint.host {
        Some(host) if is_remote && is_loopback(host) => Err(format!(
            "a node advertises {host}:{}, which is reachable only from its own machine",
            endpoint.port
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_node_uses_its_connections_source_address() {
        let endpoint = |host: Option<&str>| AdvertisedEndpoint {
            listener: "PLAINTEXT".into(),
            host: host.map(str::to_owned),
            port: 9092,
            protocol: 0,
        };
        let from = |text: &str| Endpoint::Tcp(text.parse().unwrap());
        assert_eq!(
            resolve_wildcards(&[endpoint(None)], &from("[::ffff:10.0.0.2]:4000")),
            [endpoint(Some("10.0.0.2"))]
        );
        assert_eq!(
            resolve_wildcards(&[endpoint(Some("a.example"))], &from("10.0.0.2:4000")),
            [endpoint(Some("a.example"))]
        );
        assert!(resolve_wildcards(&[endpoint(None)], &Endpoint::Embedded("d".into())).is_empty());
    }

    #[test]
    fn a_loopback_address_is_refused_where_the_other_side_is_not_on_this_machine() {
        let at = |host: &str| AdvertisedEndpoint {
            listener: "PLAINTEXT".into(),
            host: Some(host.into()),
            port: 9092,
            protocol: 0,
        };
        for host in ["127.0.0.1", "localhost", "::1", "127.8.0.1"] {
            assert!(
                reachable(&at(host), &Endpoint::Tcp("10.0.0.2:1".parse().unwrap())).is_err(),
                "{host}"
            );
            assert!(
                reachable(&at(host), &Endpoint::Tcp("127.0.0.1:1".parse().unwrap())).is_ok(),
                "{host}"
            );
        }
        assert!(reachable(&at("a.example"), &Endpoint::Tcp("10.0.0.2:1".parse().unwrap())).is_ok());
    }
}
