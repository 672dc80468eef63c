//! The answers to nodes that want to join or leave (`cluster::join` asks). Owns: ids of new nodes,
//! who is let in, the first node's change from alone to member. Does not own: who votes
//! (`cluster::voters`), the proof that the other side has the cluster's token (`contact`).

use crate::cluster::join::{Ask, Moved, Told, addresses, member};
use crate::cluster::{Cluster, possible, voters};
use crate::listeners::Spot;
use crate::node::Node;
use bytes::Bytes;
use futures_core::future::BoxFuture;
use std::net::IpAddr;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_net::{Address, Endpoint, Peer};

/// An id that was told is not told to another for so long.
const GIVEN_MS: i64 = 60_000;

impl Node {
    /// Answers a node that has proven to have the cluster's token. The bytes are [`Ask`] and
    /// [`Told`].
    pub(crate) fn join(
        self: &Arc<Self>,
        peer: Arc<Peer>,
        request: Bytes,
    ) -> BoxFuture<'static, Bytes> {
        let node = self.clone();
        Box::pin(async move {
            let told = match serde_json::from_slice::<Ask>(&request) {
                Ok(ask) => node.answer(&peer, ask).await,
                Err(e) => Told::No {
                    why: format!("this node cannot read what a node of another version asks: {e}"),
                },
            };
            serde_json::to_vec(&told).unwrap_or_default().into()
        })
    }

    async fn answer(self: &Arc<Self>, peer: &Peer, ask: Ask) -> Told {
        let cluster = match self.cluster() {
            Some(cluster) => cluster.clone(),
            None if self.member() => {
                return Told::Wait {
                    why: "the node there is still starting".to_owned(),
                    moved: Moved::new(),
                };
            }
            None => match self.become_first(peer).await {
                Ok(cluster) => cluster,
                Err(e) => return Told::No { why: e.to_string() },
            },
        };
        if !cluster.is_controller() {
            if let Ask::LetIn { directory, spots, .. } = &ask {
                cluster
                    .note_moves(Moved::from([(directory.clone(), seen_from(spots, &peer.remote))]));
            }
            let moved = cluster.moves(seen_from(&self.spots(), &peer.local));
            return match cluster.controller().filter(|p| p.node != cluster.me) {
                Some(place) => {
                    Told::Ask { spots: place.addresses.iter().filter_map(spot).collect(), moved }
                }
                None => Told::Wait {
                    why: "no node leads the cluster's metadata at the moment".to_owned(),
                    moved,
                },
            };
        }
        let told = match ask {
            Ask::Who { node } => Ok(self.who(&cluster, node)),
            Ask::LetIn { node, directory, spots } => {
                self.let_in(&cluster, peer, node, &directory, spots).await
            }
            Ask::LetGo { node } => self.let_go(&cluster, node).await,
        };
        told.unwrap_or_else(|e| match e.code {
            Code::NOT_CONTROLLER | Code::REQUEST_TIMED_OUT => {
                Told::Wait { why: e.to_string(), moved: Moved::new() }
            }
            _ => Told::No { why: e.to_string() },
        })
    }

    /// The first join: what this node has becomes the cluster's.
    pub(crate) async fn become_first(self: &Arc<Self>, peer: &Peer) -> Result<Arc<Cluster>> {
        if self.metadata.log_state().is_ok_and(|l| l.log_end == 0) {
            // A directory without any metadata would be taken for one that waits to be let in.
            self.command(|image, _| image.allocate_producer_ids()).await??;
        }
        possible()?;
        let turn = self.metadata.turn().await;
        if let Some(cluster) = self.cluster() {
            return Ok(cluster.clone());
        }
        let spots = seen_from(&self.spots(), &peer.local);
        for s in &spots {
            reachable(s, &peer.remote).map_err(|why| {
                Error::invalid_arg(format!(
                    "{why}. Start that node with --listen HOST:PORT, where HOST is a name or \
                     address that the others reach"
                ))
            })?;
        }
        self.set_spots(spots.clone());
        // First of all: a crash from here on leaves a member, which begins where it stopped.
        self.blocking
            .in_place(|| self.dirs.join())
            .map_err(|e| Error::new(e.code(), e.to_string()))?;
        let cluster =
            Cluster::open(&self.membership, member(self.node_id(), self.directory_id, &spots))
                .await?;
        drop(turn);
        tracing::info!("this node is the first of cluster {}", self.dirs.cluster_id());
        cluster.start();
        Ok(cluster)
    }

    fn who(&self, cluster: &Cluster, wanted: Option<i32>) -> Told {
        let status = cluster.quorum.status();
        let mut taken: Vec<i32> =
            status.voters.iter().chain(&status.learners).map(|m| m.node_id).collect();
        taken.extend(self.metadata.image().nodes().map(|b| b.id));
        let mut given = self.given_ids.lock();
        let now = self.clock.mono_ms();
        given.retain(|(_, until)| *until > now);
        taken.extend(given.iter().map(|(id, _)| *id));
        let node = match wanted {
            Some(id) if taken.contains(&id) || self.config.kafka.has(id) => {
                return Told::No {
                    why: format!(
                        "node {id} is another one already: leave node.id out, and the cluster \
                         gives a free one"
                    ),
                };
            }
            Some(id) => id,
            None => {
                let next = taken.iter().max().map_or(1, |m| m.saturating_add(1));
                // Apache Kafka's brokers choose theirs themselves.
                (next..=i32::MAX).find(|id| !self.config.kafka.has(*id)).unwrap_or(next)
            }
        };
        given.push((node, now + GIVEN_MS));
        Told::You { cluster: self.dirs.cluster_id().to_owned(), node }
    }

    async fn let_in(
        self: &Arc<Self>,
        cluster: &Arc<Cluster>,
        peer: &Peer,
        id: i32,
        directory: &str,
        spots: Vec<Spot>,
    ) -> Result<Told> {
        let no = |why: String| Ok(Told::No { why });
        let Some(directory) = TopicId::parse(directory) else {
            return no("the node's directory has no id".to_owned());
        };
        let spots = seen_from(&spots, &peer.remote);
        if spots.is_empty() {
            return no("a node of a cluster listens somewhere: start it with --listen HOST:PORT"
                .to_owned());
        }
        for s in &spots {
            if let Err(why) = reachable(s, &peer.remote) {
                return no(format!(
                    "{why}. Start the new node with --listen HOST:PORT, where HOST is a name or \
                     address that the others reach"
                ));
            }
        }
        let status = cluster.quorum.status();
        let known = || status.voters.iter().chain(&status.learners);
        if let Some(other) = known().find(|m| m.node_id == id && m.directory_id != directory) {
            return no(format!(
                "node {id} had another directory ({}). If its disk was lost, take it out first: \
                 wellhead cluster leave --node {id}; else start this one with an empty directory \
                 and without node.id",
                other.directory_id
            ));
        }
        let new = member(id, directory, &spots);
        if known().all(|m| *m != new) {
            if let Err(why) = cluster.links.find(&addresses(&spots)).await {
                return no(format!(
                    "the cluster cannot reach this node where it says that it is: {why}. Start it \
                     with --listen HOST:PORT, or advertised.listeners, where HOST is a name or \
                     address that the others reach"
                ));
            }
            cluster.quorum.add(new).await.map_err(refused)?;
        }
        let ours = self.spots();
        let hidden = ours.iter().find(|o| spots.iter().all(|s| s.listener != o.listener));
        let remark = hidden.map(|o| {
            format!(
                "clients that come by the listener {} of the other nodes do not see this one, \
                 which has none of that name: start it as the others are, with --tls and --login \
                 where they have them",
                o.listener
            )
        });
        Ok(Told::In { spots, remark })
    }

    async fn let_go(self: &Arc<Self>, cluster: &Arc<Cluster>, id: i32) -> Result<Told> {
        let held = self
            .metadata
            .image()
            .topics()
            .flat_map(|t| &t.partitions)
            .filter(|p| p.replicas.contains(&id))
            .count();
        if held > 0 {
            return Ok(Told::No {
                why: format!(
                    "node {id} still has replicas of {held} partition(s): they have to move to \
                     other nodes first"
                ),
            });
        }
        self.take_out(cluster, id).await?;
        Ok(Told::Gone)
    }

    /// Takes out a node that was stopped and holds nothing, with its vote.
    pub(crate) async fn take_out(&self, cluster: &Arc<Cluster>, id: i32) -> Result<()> {
        let status = cluster.quorum.status();
        let member =
            status.voters.iter().chain(&status.learners).find(|m| m.node_id == id).cloned();
        match cluster.decide(move |controller, _, image, _| controller.remove(image, id)).await? {
            // Of a try that was cut short.
            Err(e) if e.code == Code::BROKER_ID_NOT_REGISTERED && member.is_some() => {}
            done => done?,
        }
        let Some(member) = member else { return Ok(()) };
        let there = self.metadata.image().nodes().filter(|b| b.active()).map(|b| b.id).collect();
        voters::let_go(&cluster.quorum, &member, &there).await.map_err(refused)
    }
}

fn refused(e: wellhead_quorum::Refused) -> Error {
    let code = match e {
        wellhead_quorum::Refused::NotLeader(_) | wellhead_quorum::Refused::Unknown(_) => {
            Code::NOT_CONTROLLER
        }
        wellhead_quorum::Refused::Invalid(_) => Code::INVALID_REQUEST,
        wellhead_quorum::Refused::Stopped(_) => Code::FAIL,
    };
    Error::new(code, e.to_string())
}

fn spot(a: &Address) -> Option<Spot> {
    match a {
        Address::Tcp { host, port } => Some(Spot {
            listener: "PLAINTEXT".to_owned(),
            host: Some(host.clone()),
            port: *port,
            protocol: 0,
        }),
        Address::Tls { host, port } => Some(Spot {
            listener: "SSL".to_owned(),
            host: Some(host.clone()),
            port: *port,
            protocol: 1,
        }),
        Address::Embedded(_) => None,
    }
}

/// The listeners with the host filled in where a node listens on every address: the one by which it
/// and `end`, its side of the connection, are connected.
fn seen_from(spots: &[Spot], end: &Endpoint) -> Vec<Spot> {
    let host = match end {
        Endpoint::Tcp(a) => Some(a.ip().to_canonical().to_string()),
        Endpoint::Embedded(_) => None,
    };
    let fill =
        |s: &Spot| Some(Spot { host: Some(s.host.clone().or_else(|| host.clone())?), ..s.clone() });
    spots.iter().filter_map(fill).collect()
}

/// A node that tells a loopback address is found by this machine alone.
fn reachable(spot: &Spot, other: &Endpoint) -> std::result::Result<(), String> {
    let local = |host: &str| {
        host.eq_ignore_ascii_case("localhost")
            || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    let far = match other {
        Endpoint::Tcp(a) => !a.ip().to_canonical().is_loopback(),
        Endpoint::Embedded(_) => false,
    };
    match &spot.host {
        Some(host) if far && local(host) => Err(format!(
            "a node says that it is at {host}:{}, where only its own machine finds it",
            spot.port
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_on_every_address_is_where_its_connection_comes_from() {
        let spot = |host: Option<&str>| Spot {
            listener: "PLAINTEXT".into(),
            host: host.map(str::to_owned),
            port: 9092,
            protocol: 0,
        };
        let from = |text: &str| Endpoint::Tcp(text.parse().unwrap());
        assert_eq!(
            seen_from(&[spot(None)], &from("[::ffff:10.0.0.2]:4000")),
            [spot(Some("10.0.0.2"))]
        );
        assert_eq!(
            seen_from(&[spot(Some("a.example"))], &from("10.0.0.2:4000")),
            [spot(Some("a.example"))]
        );
        assert!(seen_from(&[spot(None)], &Endpoint::Embedded("d".into())).is_empty());
    }

    #[test]
    fn a_loopback_address_is_refused_where_the_other_side_is_not_on_this_machine() {
        let at = |host: &str| Spot {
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
