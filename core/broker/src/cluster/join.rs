//! How a node comes to be a member: an empty directory asks who it is to be, then the node that
//! listens asks to be let in. Owns: these messages, ids of new nodes, the first node's change from
//! alone to member. Does not own: who votes (`voters`), the proof that the other side has the
//! cluster's token (`links`).
//!
//! The messages are JSON: they are rare, and nodes of different versions read them.

use super::{Cluster, kafka, possible, voters};
use crate::config::Config;
use crate::contact::links::{LinkError, Links, Place, address, marked};
use crate::contact::secret::Token;
use crate::contact::secret_file;
use crate::dirs::{Places, open_error};
use crate::identity::{MEMBER_FORMAT, data_format};
use crate::listeners::Spot;
use crate::node::Node;
use bytes::Bytes;
use futures_core::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::{glance, real_disk};
use wellhead_net::{Address, Endpoint, Peer};
use wellhead_quorum::{Address as Reach, Member};

/// How long a node that is not there yet is tried again, so that several may be started at once.
const FIRST_CONTACT: Duration = Duration::from_secs(30);
const AGAIN: Duration = Duration::from_millis(250);
/// Nothing is said of tries within this time.
const QUIETLY: Duration = Duration::from_secs(2);
/// So often one node may show the way to another, also for who does not wait.
const SHOWN_MAX: u32 = 3;

/// The token of the cluster whose node has its metadata in `dir`. Blocks.
pub(crate) fn token(dir: &Path) -> Result<String> {
    let meta = glance::meta_properties(&*real_disk(), dir)?;
    let Some(cluster) = meta.get("cluster.id") else {
        return Err(Error::invalid_arg(format!(
            "{} is no node's data directory yet: start the first node with it once (wellhead serve \
             --data {0} --listen HOST:9092)",
            dir.display()
        )));
    };
    secret_file::token(dir, cluster).map(|t| t.to_string())
}

/// Before a node opens its directory: a member takes on the id that it has; an empty directory that
/// is to join asks the cluster who it is. Blocks.
pub(crate) fn prepare(dir: &Path, config: &mut Config, runtime: &Handle) -> Result<()> {
    let place = Places::new(dir, config).metadata;
    let disk = real_disk();
    let meta = match glance::meta_properties(&*disk, &place) {
        Ok(meta) => meta,
        // Who opens it says it better.
        Err(_) if config.join.is_empty() => return Ok(()),
        Err(e) => return Err(open_error(&place, &e)),
    };
    if config.text(kafka::TAKEOVER) != "no" && !config.kafka_controllers.is_empty() {
        kafka::takeover::prepare(&place, &*disk, config, runtime)?;
    }
    if !config.kafka_controllers.is_empty() {
        return kafka::joins::prepare(&place, &meta, &*disk, config, runtime);
    }
    let token = config
        .given("wellhead.cluster.token")
        .map(|t| Token::parse(t).map_err(Error::invalid_arg))
        .transpose()?;
    if data_format(&place, &meta)? == MEMBER_FORMAT {
        possible()?;
        if config.given("node.id").is_none()
            && let Some(id) = meta.get("node.id").and_then(|id| id.parse().ok())
        {
            config.node_id = id;
        }
        let ours = meta.get("cluster.id").map_or("", |id| id);
        return match token {
            Some(t) if t.cluster != ours => Err(Error::invalid_arg(format!(
                "the data directory {} belongs to the cluster {ours}, and the token to the cluster \
                 {}: choose an empty directory to join that one, or start this node without --join \
                 and the token",
                place.display(),
                t.cluster
            ))),
            Some(t) => secret_file::keep(&place, &t),
            None => kafka::takeover::not_alone(&place, &*disk),
        };
    }
    if config.join.is_empty() {
        return token.map_or(Ok(()), |_| {
            Err(Error::invalid_arg(
                "wellhead.cluster.token is for a node that joins a cluster: name one of its nodes \
                 by wellhead.join (--join HOST:PORT)",
            ))
        });
    }
    if config.listeners.is_empty() {
        return Err(Error::invalid_arg(
            "a node of a cluster listens somewhere, so that the others reach it: name its address \
             (--listen HOST:PORT, the property listeners)",
        ));
    }
    possible()?;
    // A disk of its own has a folder for what a repair finds.
    let used = || {
        disk.read_dir(&place)
            .is_ok_and(|all| all.iter().any(|(name, is_dir)| *is_dir && name != "lost+found"))
    };
    if meta.contains_key("cluster.id") || used() {
        return Err(Error::invalid_arg(format!(
            "the data directory {} has topics or an identity of its own and cannot join another \
             cluster: choose an empty one. (To keep its topics, start it without --join and let \
             the others join it.)",
            place.display()
        )));
    }
    let token = token.ok_or_else(|| {
        Error::invalid_arg(
            "to join a cluster takes its token: run `wellhead cluster token` on one of its nodes, \
             and give what it prints as WELLHEAD_TOKEN",
        )
    })?;
    let (at, wanted) =
        (config.join.clone(), config.given("node.id").and_then(|id| id.parse().ok()));
    let asked = token.clone();
    let (done, wait) = std::sync::mpsc::sync_channel(1);
    runtime.spawn(async move {
        let _ = done.send(who(&at, &asked, wanted).await);
    });
    let who = wait.recv().map_err(|_| Error::new(Code::FAIL, "the runtime ended meanwhile"))??;
    config.node_id = who.node;
    config.joins = Some(who.cluster);
    std::fs::create_dir_all(&place).map_err(|e| {
        Error::new(Code::FS, format!("cannot make the data directory {}: {e}", place.display()))
    })?;
    secret_file::keep(&place, &token)
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "kebab-case")]
enum Ask {
    /// An empty directory: who shall I be?
    Who { node: Option<i32> },
    /// A node listens and wants to take part, also again after each start.
    LetIn { node: i32, directory: String, spots: Vec<Spot> },
    /// A node holds nothing any more and goes.
    LetGo { node: i32 },
}

/// Where members are now, by the id of their directory, as far as it is not in the metadata yet.
type Moved = BTreeMap<String, Vec<Spot>>;

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "told", rename_all = "kebab-case")]
enum Told {
    You {
        cluster: String,
        node: i32,
    },
    /// It takes part; this is how others reach it.
    In {
        spots: Vec<Spot>,
        /// What its user should know.
        #[serde(default)]
        remark: Option<String>,
    },
    Gone,
    /// Another node decides this.
    Ask {
        spots: Vec<Spot>,
        #[serde(default)]
        moved: Moved,
    },
    /// Nobody decides at the moment.
    Wait {
        why: String,
        #[serde(default)]
        moved: Moved,
    },
    No {
        why: String,
    },
}

/// What a new node is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Who {
    pub cluster: String,
    pub node: i32,
}

/// Asks a cluster who an empty directory shall be. `at` are addresses of its nodes.
pub(crate) async fn who(at: &[Address], token: &Token, node: Option<i32>) -> Result<Who> {
    let links = Links::of_newcomer(token);
    match ask(&links, at.to_vec(), &Ask::Who { node }, FIRST_CONTACT, drop).await? {
        Told::You { cluster, node } => Ok(Who { cluster, node }),
        other => Err(odd(&other)),
    }
}

fn odd(told: &Told) -> Error {
    Error::new(Code::FAIL, format!("the cluster answers another question: {told:?}"))
}

/// Asks until one decides. An error is a sentence for who started the node.
async fn ask(
    links: &Links,
    mut at: Vec<Address>,
    ask: &Ask,
    patience: Duration,
    heard: impl Fn(Moved),
) -> Result<Told> {
    let request =
        Bytes::from(serde_json::to_vec(ask).map_err(|e| Error::new(Code::FAIL, e.to_string()))?);
    let (first, mut shown, mut said) = (at.clone(), 0, false);
    let until = Instant::now() + patience;
    loop {
        let why = match links.join(&at, request.clone()).await {
            Ok(answer) => match serde_json::from_slice::<Told>(&answer) {
                Ok(Told::No { why }) => return Err(Error::new(Code::INVALID_ARG, why)),
                Ok(Told::Ask { spots, moved }) => {
                    heard(moved);
                    at = addresses(&spots);
                    shown += 1;
                    if shown <= SHOWN_MAX || Instant::now() < until {
                        continue;
                    }
                    "the nodes of the cluster do not agree on who leads its metadata".to_owned()
                }
                Ok(Told::Wait { why, moved }) => {
                    heard(moved);
                    why
                }
                Ok(told) => return Ok(told),
                Err(e) => {
                    return Err(Error::new(
                        Code::FAIL,
                        format!("the node there answers what this version cannot read: {e}"),
                    ));
                }
            },
            Err(LinkError::Stranger(why)) => {
                return Err(Error::new(Code::INVALID_ARG, why));
            }
            Err(LinkError::Refused(why) | LinkError::Lost(why)) => why,
        };
        let list: Vec<String> = first.iter().map(ToString::to_string).collect();
        // A cluster that has just begun needs a moment.
        if !said
            && until.duration_since(Instant::now()) < patience.saturating_sub(QUIETLY)
            && Instant::now() < until
        {
            said = true;
            tracing::warn!(
                "no node of the cluster answers at {} yet: {why}; trying for {} s",
                list.join(", "),
                patience.as_secs()
            );
        }
        if Instant::now() >= until {
            return Err(Error::new(
                Code::TRANSPORT,
                format!(
                    "no node of the cluster can be reached at {}: {why}. Look whether one runs \
                     there, and listens on an address that this machine reaches",
                    list.join(", ")
                ),
            ));
        }
        at.clone_from(&first);
        tokio::time::sleep(AGAIN).await;
    }
}

fn addresses(spots: &[Spot]) -> Vec<Address> {
    spots.iter().filter_map(|s| Some(address(s.host.as_deref()?, s.port, s.tls()))).collect()
}

/// Whether the quorum knows this node already.
pub(super) fn belongs(node: &Node, cluster: &Cluster) -> bool {
    let status = cluster.quorum.status();
    let us = member(cluster.me, cluster.directory, &node.spots());
    status.voters.iter().chain(&status.learners).any(|m| *m == us)
}

/// Asks to take part: the cluster's other nodes as far as they are known here, else those that the
/// node was started with.
pub(super) async fn take_part(node: &Arc<Node>, cluster: &Arc<Cluster>) -> Result<()> {
    let status = cluster.quorum.status();
    let mut at: Vec<Address> = cluster.controller().map(|p| p.addresses).unwrap_or_default();
    let known = status.voters.iter().filter(|m| m.node_id != cluster.me);
    at.extend(known.flat_map(|m| Place::of_member(m).addresses));
    at.extend(node.config.join.iter().cloned());
    if status.leads {
        // It let itself in when it began the quorum; its addresses may be others since.
        at = vec![Address::Embedded(node.home().to_owned())];
    }
    if at.is_empty() {
        return Err(Error::new(Code::NOT_CONTROLLER, "no other node of the cluster is known here"));
    }
    let request = Ask::LetIn {
        node: cluster.me,
        directory: cluster.directory.to_string(),
        spots: node.spots(),
    };
    match ask(&cluster.links, at, &request, Duration::ZERO, |moved| cluster.note_moves(moved))
        .await?
    {
        Told::In { spots, remark } => {
            if let Some(what) = remark {
                tracing::warn!("{what}");
            }
            node.set_spots(spots);
            Ok(())
        }
        other => Err(odd(&other)),
    }
}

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
            Cluster::open(self, member(self.node_id(), self.directory_id, &spots)).await?;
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

impl Cluster {
    /// Where all members have new addresses none finds another one, and nobody can lead. So they
    /// tell each other where they are now, until a leader has noted it for all.
    fn note_moves(&self, moves: Moved) {
        let status = self.quorum.status();
        let mut moved = self.moved.lock();
        for member in status.members() {
            if let Some(spots) = moves.get(&member.directory_id.to_string()) {
                moved.retain(|(known, _)| known.number() != member.number());
                moved.push((member.clone(), spots.clone()));
            }
        }
    }
    /// What this member can tell another one of that.
    fn moves(&self, here: Vec<Spot>) -> Moved {
        let status = self.quorum.status();
        let mut moved = self.moved.lock();
        moved.retain(|(known, _)| status.members().any(|m| m == known));
        let told = moved.iter().map(|(m, spots)| (m.directory_id.to_string(), spots.clone()));
        told.chain([(self.directory.to_string(), here)]).collect()
    }
    /// Where this member was said to be; nowhere once the metadata have another address of it.
    pub(super) fn moved_to(&self, member: &Member) -> Vec<Address> {
        let moved = self.moved.lock();
        moved
            .iter()
            .find(|(known, _)| known == member)
            .map_or_else(Vec::new, |(_, spots)| addresses(spots))
    }
}

/// An id that was told is not told to another for so long.
const GIVEN_MS: i64 = 60_000;

pub(super) fn refused(e: wellhead_quorum::Refused) -> Error {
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

/// The member that a node with these listeners is.
pub(crate) fn member(node_id: i32, directory_id: TopicId, spots: &[Spot]) -> Member {
    let addresses = spots.iter().filter_map(|s| {
        Some(Reach { listener: marked(&s.listener, s.tls()), host: s.host.clone()?, port: s.port })
    });
    Member { node_id, directory_id, addresses: addresses.collect() }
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
