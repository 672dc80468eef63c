//! How a node comes to be a member: an empty directory asks who it is to be, then the node that
//! listens asks to be let in. Owns: these messages, and where members say that they have moved.
//! Does not own: the answers (`admission`), the proof that the other side has the cluster's token
//! (`contact`).
//!
//! The messages are JSON: they are rare, and nodes of different versions read them.

use super::{Cluster, kafka, possible};
use crate::config::Config;
use crate::contact::links::{LinkError, Links, Place, address, marked};
use crate::contact::secret::Token;
use crate::contact::secret_file;
use crate::dirs::{Places, open_error};
use crate::identity::{MEMBER_FORMAT, data_format};
use crate::listeners::Spot;
use crate::local::Local;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::{glance, real_disk};
use wellhead_net::Address;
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
pub(crate) enum Ask {
    /// An empty directory: who shall I be?
    Who { node: Option<i32> },
    /// A node listens and wants to take part, also again after each start.
    LetIn { node: i32, directory: String, spots: Vec<Spot> },
    /// A node holds nothing any more and goes.
    LetGo { node: i32 },
}

/// Where members are now, by the id of their directory, as far as it is not in the metadata yet.
pub(crate) type Moved = BTreeMap<String, Vec<Spot>>;

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "told", rename_all = "kebab-case")]
pub(crate) enum Told {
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

pub(crate) fn addresses(spots: &[Spot]) -> Vec<Address> {
    spots.iter().filter_map(|s| Some(address(s.host.as_deref()?, s.port, s.tls()))).collect()
}

/// Whether the quorum knows this node already.
pub(super) fn belongs(local: &Local, cluster: &Cluster) -> bool {
    let status = cluster.quorum.status();
    let us = member(cluster.me, cluster.directory, &local.spots());
    status.voters.iter().chain(&status.learners).any(|m| *m == us)
}

/// Asks to take part: the cluster's other nodes as far as they are known here, else those that the
/// node was started with.
pub(super) async fn take_part(local: &Local, cluster: &Arc<Cluster>) -> Result<()> {
    let status = cluster.quorum.status();
    let mut at: Vec<Address> = cluster.controller().map(|p| p.addresses).unwrap_or_default();
    let known = status.voters.iter().filter(|m| m.node_id != cluster.me);
    at.extend(known.flat_map(|m| Place::of_member(m).addresses));
    at.extend(local.config.join.iter().cloned());
    if status.leads {
        // It let itself in when it began the quorum; its addresses may be others since.
        at = vec![Address::Embedded(local.home().to_owned())];
    }
    if at.is_empty() {
        return Err(Error::new(Code::NOT_CONTROLLER, "no other node of the cluster is known here"));
    }
    let request = Ask::LetIn {
        node: cluster.me,
        directory: cluster.directory.to_string(),
        spots: local.spots(),
    };
    match ask(&cluster.links, at, &request, Duration::ZERO, |moved| cluster.note_moves(moved))
        .await?
    {
        Told::In { spots, remark } => {
            if let Some(what) = remark {
                tracing::warn!("{what}");
            }
            local.set_spots(spots);
            Ok(())
        }
        other => Err(odd(&other)),
    }
}

impl Cluster {
    /// Where all members have new addresses none finds another one, and nobody can lead. So they
    /// tell each other where they are now, until a leader has noted it for all.
    pub(crate) fn note_moves(&self, moves: Moved) {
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
    pub(crate) fn moves(&self, here: Vec<Spot>) -> Moved {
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

/// The member that a node with these listeners is.
pub(crate) fn member(node_id: i32, directory_id: TopicId, spots: &[Spot]) -> Member {
    let addresses = spots.iter().filter_map(|s| {
        Some(Reach { listener: marked(&s.listener, s.tls()), host: s.host.clone()?, port: s.port })
    });
    Member { node_id, directory_id, addresses: addresses.collect() }
}
