//! One node: everything a handler needs. Owns: the metadata, the open partitions, producer ids,
//! fetch sessions, the coordinator; the commands that change the metadata with what follows from
//! them. Does not own: listeners and the order of start and stop (`broker`).
//!
//! It is one circle with `cluster`, `replication` and `coordinator`, on purpose: the node keeps
//! them and sends its commands and deletions through them, and their tasks open its partitions and
//! run its commands. They hold it weakly. Its other parts do not know it.

mod peers;

pub use crate::local::{Local, Parts};

use crate::cluster::{Cluster, ask};
use crate::coordinator::Coordinator;
use crate::dirs::Noted;
use crate::metadata::Applied;
use crate::meters::{Metered, Meters};
use crate::newcomers::Newcomers;
use crate::security::logins::Logins;
use crate::security::quotas::{Quotas, Taken};
use crate::sessions::Sessions;
use crate::waiters::Waiters;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::task::JoinHandle;
use wellhead_base::env::{Clock, Rng};
use wellhead_base::{Code, Erased, Error, Result, TopicId};
use wellhead_net::{Endpoint, Peer};
use wellhead_state::image::{
    self, CreateTopics, CreatedTopic, Decision, DeleteTopic, DeletedTopic, Image, NewTopic,
    PartitionChange, Record, Topic,
};
use wellhead_wire::ApiKey;

/// What decides a change of the metadata.
type Command = Box<dyn FnOnce(&Image, &mut Rng) -> Decision<Erased> + Send>;

/// See the module.
pub struct Node {
    pub(crate) local: Arc<Local>,
    pub sessions: Mutex<Sessions>,
    /// Connections that have just come.
    newcomers: Mutex<Newcomers>,
    /// Whether there are any, for the hot path.
    any_newcomers: AtomicBool,
    pub coordinator: Coordinator,
    /// Clients that are logging in.
    pub logins: Logins,
    /// What clients took of this node.
    pub quotas: Quotas,
    /// Producer ids not given out yet: the next one, and the end of the block.
    pub(crate) producer_ids: Mutex<(i64, i64)>,
    /// What was asked of this node, and how long answers took.
    pub meters: Meters,
    /// When it was opened, by the clock that never goes back.
    pub started_ms: i64,
    /// Partitions are being recovered in the background.
    recovering: AtomicBool,
    stop_waiters: Arc<Waiters>,
    cluster: OnceLock<Arc<Cluster>>,
    /// Ids that new nodes were told, and until when they are kept for them.
    pub(crate) given_ids: Mutex<Vec<(i32, i64)>>,
}

impl Deref for Node {
    type Target = Local;
    fn deref(&self) -> &Local {
        &self.local
    }
}

impl Node {
    pub fn new(parts: Parts) -> Arc<Node> {
        let local = Arc::new(Local::new(parts));
        let slots = local.config.int("max.incremental.fetch.session.cache.slots").max(0) as usize;
        let logins = Logins::new(local.rng.lock().bytes());
        Arc::new_cyclic(|weak| Node {
            sessions: Mutex::new(Sessions::new(slots)),
            started_ms: local.clock.mono_ms(),
            newcomers: Mutex::default(),
            any_newcomers: AtomicBool::new(false),
            coordinator: Coordinator::new(weak.clone()),
            logins,
            quotas: Quotas::default(),
            producer_ids: Mutex::new((0, 0)),
            meters: Meters::default(),
            recovering: AtomicBool::new(false),
            stop_waiters: Arc::default(),
            cluster: OnceLock::new(),
            given_ids: Mutex::default(),
            local,
        })
    }

    /// Whether the node is a member of a cluster, also while it does not know more of it yet.
    pub fn member(&self) -> bool {
        self.dirs.of_member() || self.cluster().is_some()
    }
    /// A member that has not opened its part of the quorum yet: nothing is known of the metadata.
    pub(crate) fn starting(&self) -> bool {
        self.dirs.of_member() && self.cluster().is_none()
    }
    pub(crate) fn set_cluster(&self, cluster: Arc<Cluster>) {
        self.local.expect_roles();
        let _ = self.cluster.set(cluster);
    }

    /// The cluster that this node is a member of; None while it is alone.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.get()
    }

    /// Where a client of this connection finds this node: what its listener advertises, else the
    /// address it connected to. In process the host is the embedded name and the port 0.
    pub fn endpoint(&self, peer: &Peer) -> (String, i32) {
        match (&peer.local, self.config.listeners.get(peer.listener)) {
            (Endpoint::Embedded(name), _) => (name.to_string(), 0),
            (Endpoint::Tcp(local), Some(listener)) => listener.endpoint(*local),
            (Endpoint::Tcp(local), None) => (local.ip().to_string(), i32::from(local.port())),
        }
    }

    /// Tells what waits without need (fetches, joins of groups) to answer now.
    pub fn begin_stop(&self) {
        self.local.set_stopping();
        self.stop_waiters.wake();
        self.coordinator.begin_stop();
    }
    /// After an unclean stop, until every partition was looked at.
    pub fn recovering(&self) -> bool {
        self.recovering.load(Ordering::Relaxed)
    }
    pub(crate) fn set_recovering(&self, yes: bool) {
        self.recovering.store(yes, Ordering::Relaxed);
    }
    /// Woken when the node begins to stop.
    pub fn stop_waiters(&self) -> &Arc<Waiters> {
        &self.stop_waiters
    }

    /// Runs a command on the metadata, durably, and what follows from it: configs of open logs,
    /// files of deleted topics. Goes on when the caller goes away.
    pub async fn command<R: Send + 'static>(
        self: &Arc<Self>,
        decide: impl FnOnce(&Image, &mut Rng) -> Decision<R> + Send + 'static,
    ) -> Result<R> {
        let decide = Box::new(|image: &Image, rng: &mut Rng| decide(image, rng).map(Erased::new));
        self.run_command(decide).await.map(Erased::take)
    }
    async fn run_command(self: &Arc<Self>, decide: Command) -> Result<Erased> {
        let node = self.clone();
        let task = self.runtime.spawn(async move {
            if node.starting() {
                return Err(Error::new(Code::NOT_CONTROLLER, "this node is still starting"));
            }
            // It may become a member while others have their turn.
            let turn =
                if node.cluster().is_none() { Some(node.metadata.turn().await) } else { None };
            if let Some(cluster) = node.cluster() {
                drop(turn);
                return cluster.decide(|_, _, image, rng| decide(image, rng)).await;
            }
            let Some(turn) = turn else {
                return Err(Error::new(Code::UNKNOWN, "no member, and no turn"));
            };
            let (applied, before) = (node.clone(), node.clone());
            node.metadata
                .execute(
                    turn,
                    decide,
                    move |image, records| before.make_way(image, records),
                    move |a| applied.applied(a),
                )
                .await
        });
        task.await.unwrap_or_else(|_| Err(Error::new(Code::UNKNOWN, "the broker is stopping")))
    }

    /// Puts aside whatever lies where partitions are about to be made. It is nobody's: what a
    /// deletion left that a power cut interrupted. It may have lost its topic id, and then it would
    /// pass for the new topic's own once the topic exists. Where there are several directories each
    /// new partition gets one.
    fn make_way(&self, image: &Image, records: &mut [Record]) -> Result<()> {
        let mut names: HashMap<TopicId, String> = HashMap::new();
        let mut new: Vec<(String, i32)> = Vec::new();
        let mut places = Vec::new();
        if self.dirs.several() {
            places = self.dirs.place(
                image,
                records.iter().filter(|r| matches!(r, Record::Partition { .. })).count(),
            );
        }
        let mut places = places.into_iter();
        for r in records {
            match r {
                Record::Topic { name, id } => {
                    names.insert(*id, name.clone());
                }
                Record::Partition { topic, partition, state } => {
                    if let Some(directory) = places.next() {
                        state.directories = [directory].into();
                    }
                    let name = names
                        .get(topic)
                        .cloned()
                        .or_else(|| image.topic_by_id(*topic).map(|t| t.name.to_string()));
                    new.extend(name.map(|n| (n, *partition)));
                }
                _ => {}
            }
        }
        let clear = || self.dirs.clear(&new);
        if new.is_empty() {
            Ok(())
        } else {
            self.blocking.in_place(clear).map_err(|e| Error::new(e.code(), e.to_string()))
        }
    }

    /// What follows from a command. The work that it returns is over before the next command, so
    /// that a topic made again under a name that was just deleted does not meet the old one's logs.
    fn applied(self: &Arc<Self>, applied: Applied) -> Option<JoinHandle<()>> {
        self.settings_changed(&applied);
        if applied.removed.is_empty() {
            return None;
        }
        let node = self.clone();
        Some(self.spawn_blocking(move || node.delete_files(&applied.removed)))
    }

    /// Takes on new settings, and forgets the groups' offsets of deleted topics.
    pub(crate) fn settings_changed(&self, applied: &Applied) {
        self.local.reconfigure(&applied.records);
        if !applied.removed.is_empty() {
            let names: Vec<String> =
                applied.removed.iter().map(|(n, _, _)| n.to_string()).collect();
            self.coordinator.topics_deleted(&names);
        }
    }

    /// Makes the topics of these names that do not exist, as Kafka does when a client asks for one;
    /// those that are internal with their own partitions and configs. One result per distinct name.
    pub async fn create_missing(self: &Arc<Self>, names: Vec<String>) -> Result<Vec<CreatedTopic>> {
        let topics = names.into_iter().map(|name| self.new_topic(name)).collect();
        match self.cluster() {
            Some(cluster) => ask::create_missing(self, cluster, topics).await,
            None => self.create_topics(CreateTopics { topics, validate_only: false }).await,
        }
    }

    fn new_topic(&self, name: String) -> NewTopic {
        if name != image::OFFSETS_TOPIC {
            return NewTopic {
                name,
                num_partitions: -1,
                replication_factor: -1,
                assignments: Vec::new(),
                configs: Vec::new(),
            };
        }
        let config = |k: &str, v: String| (k.to_owned(), Some(v));
        NewTopic {
            name,
            num_partitions: self.config.int("offsets.topic.num.partitions") as i32,
            replication_factor: ask::offsets_factor(&self.config, &self.metadata.image()),
            assignments: Vec::new(),
            configs: vec![
                config("cleanup.policy", "compact".into()),
                config("compression.type", "producer".into()),
                config("segment.bytes", self.config.text("offsets.topic.segment.bytes")),
            ],
        }
    }

    pub async fn create_topics(
        self: &Arc<Self>,
        command: CreateTopics,
    ) -> Result<Vec<CreatedTopic>> {
        self.command(move |image, rng| image.create_topics(&command, rng)).await
    }

    pub async fn delete_topics(
        self: &Arc<Self>,
        topics: Vec<DeleteTopic>,
    ) -> Result<Vec<DeletedTopic>> {
        self.command(move |image, _| image.delete_topics(&topics)).await
    }

    /// Notes in the metadata where each partition lies, or is to lie, if they say otherwise:
    /// partitions of a time with one directory, or moved by hand.
    pub(crate) async fn note_places(self: &Arc<Self>) -> Result<()> {
        let node = self.clone();
        self.command(move |image, _| {
            let place = |topic: &Topic, (i, state): (usize, &image::Partition)| {
                let noted = Noted::of(state, image.settings().node_id);
                let home = node.dirs.home(&topic.name, i as i32, noted).ok()?;
                let change = |directory| {
                    let directories = Some(vec![directory]);
                    Record::PartitionChange(PartitionChange {
                        topic: topic.id,
                        partition: i as i32,
                        directories,
                        ..PartitionChange::default()
                    })
                };
                (home.id != noted.directory).then(|| change(home.id))
            };
            let records = image
                .topics()
                .flat_map(|t| {
                    t.partitions.iter().enumerate().filter_map(|p| place(t, p)).collect::<Vec<_>>()
                })
                .collect();
            Decision { records, response: () }
        })
        .await
    }

    /// A producer id that was never given out before.
    pub async fn next_producer_id(self: &Arc<Self>) -> Result<i64> {
        loop {
            {
                let mut block = self.producer_ids.lock();
                if block.0 < block.1 {
                    block.0 += 1;
                    return Ok(block.0 - 1);
                }
            }
            let (first, count) = match self.cluster() {
                Some(cluster) => ask::producer_ids(cluster).await?,
                None => self.command(|image, _| image.allocate_producer_ids()).await??,
            };
            let mut block = self.producer_ids.lock();
            if block.0 >= block.1 {
                *block = (first, first + count);
            }
        }
    }
}

impl Node {
    /// Notes what a client has taken of this node; see [`Quotas::took`].
    pub(crate) fn took(&self, peer: &Peer, client: &str, what: Taken, amount: f64) -> i32 {
        self.quotas.took(&self.metadata, &*self.clock, peer, client, what, amount)
    }

    /// Takes note of what a connection asks for, while connections are new.
    pub(crate) fn saw_request(&self, connection: u64, client_id: &str, api: ApiKey) {
        if api != ApiKey::ApiVersions && !self.any_newcomers.load(Ordering::Relaxed) {
            return;
        }
        let mut newcomers = self.newcomers.lock();
        newcomers.saw(connection, client_id, api, self.clock.mono_ms());
        self.any_newcomers.store(!newcomers.is_empty(), Ordering::Relaxed);
    }
    /// Other clients seem to be starting beside the one that joins a group now.
    pub(crate) fn company_is_coming(&self) -> bool {
        self.newcomers.lock().company(self.clock.mono_ms())
    }
}

impl Metered for Node {
    fn meters(&self) -> &Meters {
        &self.meters
    }
    fn clock(&self) -> &dyn Clock {
        &*self.clock
    }
}

/// The node as the server calls it; `api::service` makes it a `Service`.
pub struct NodeService(pub Arc<Node>);
