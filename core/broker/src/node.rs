//! One node: everything a handler needs. Owns: the metadata, the open partitions, producer ids,
//! fetch sessions, the coordinator; the commands that change the metadata with what follows from
//! them. Does not own: listeners and the order of start and stop (`broker`).
//!
//! It is one circle with `cluster`, `replication` and `coordinator`, on purpose: the node keeps
//! them and sends its commands and deletions through them, and their tasks open its partitions and
//! run its commands. They hold it weakly. Its other parts do not know it.

use crate::blocking::Blocking;
use crate::cluster::{Cluster, Dial, Spot, ask};
use crate::config::{Config, log_config};
use crate::coordinator::Coordinator;
use crate::dirs::{Dirs, Noted};
use crate::identity::new_id;
use crate::metadata::{Applied, Metadata};
use crate::meters::{Metered, Meters};
use crate::newcomers::Newcomers;
use crate::partitions::{Partition, Partitions};
use crate::remarks::remarks;
use crate::security::logins::Logins;
use crate::security::quotas::{Quotas, Taken};
use crate::sessions::Sessions;
use crate::waiters::Waiters;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use wellhead_base::env::{Clock, Rng};
use wellhead_base::{Code, Erased, Error, Result, TopicId};
use wellhead_log::LogConfig;
use wellhead_net::{Endpoint, Peer};
use wellhead_state::image::{
    self, CreateTopics, CreatedTopic, Decision, DeleteTopic, DeletedTopic, Image, NewTopic,
    PartitionChange, Record, Resource, Topic,
};
use wellhead_wire::ApiKey;

/// What decides a change of the metadata.
type Command = Box<dyn FnOnce(&Image, &mut Rng) -> Decision<Erased> + Send>;

/// See the module.
pub struct Node {
    pub config: Config,
    pub clock: Arc<dyn Clock>,
    pub dirs: Dirs,
    pub metadata: Metadata,
    pub partitions: Partitions,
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
    /// The process's runtime.
    pub runtime: Handle,
    pub(crate) blocking: Blocking,
    /// Kafka's id of the directory with the metadata.
    pub directory_id: TopicId,
    pub(crate) rng: Mutex<Rng>,
    pub(crate) dial: Arc<dyn Dial>,
    /// Producer ids not given out yet: the next one, and the end of the block.
    pub(crate) producer_ids: Mutex<(i64, i64)>,
    /// What was asked of this node, and how long answers took.
    pub meters: Meters,
    /// When it was opened, by the clock that never goes back.
    pub started_ms: i64,
    /// Partitions are being recovered in the background.
    recovering: AtomicBool,
    stopping: AtomicBool,
    stop_waiters: Arc<Waiters>,
    cluster: OnceLock<Arc<Cluster>>,
    /// Why it has to end though nobody asked for that; see [`Self::fail`].
    failure: watch::Sender<Option<Error>>,
    /// This life of the process, for the controller.
    pub(crate) incarnation: TopicId,
    /// The name under which it is found in its own process.
    home: OnceLock<String>,
    /// Where other nodes find it.
    spots: Mutex<Vec<Spot>>,
    /// Ids that new nodes were told, and until when they are kept for them.
    pub(crate) given_ids: Mutex<Vec<(i32, i64)>>,
}

/// What a node is made of.
pub struct Parts {
    pub config: Config,
    pub clock: Arc<dyn Clock>,
    pub dirs: Dirs,
    pub metadata: Metadata,
    pub runtime: Handle,
    pub blocking: Blocking,
    pub rng: Rng,
    pub dial: Arc<dyn Dial>,
}

impl Node {
    pub fn new(mut parts: Parts) -> Arc<Node> {
        let incarnation = new_id(&mut parts.rng);
        parts.config.changed(&parts.metadata.image());
        Arc::new_cyclic(|weak| Node {
            sessions: Mutex::new(Sessions::new(
                parts.config.int("max.incremental.fetch.session.cache.slots").max(0) as usize,
            )),
            started_ms: parts.clock.mono_ms(),
            directory_id: parts.dirs.metadata().1,
            config: parts.config,
            clock: parts.clock,
            dirs: parts.dirs,
            metadata: parts.metadata,
            partitions: Partitions::default(),
            newcomers: Mutex::default(),
            any_newcomers: AtomicBool::new(false),
            coordinator: Coordinator::new(weak.clone()),
            logins: Logins::new(parts.rng.bytes()),
            quotas: Quotas::default(),
            runtime: parts.runtime,
            blocking: parts.blocking,
            rng: Mutex::new(parts.rng),
            dial: parts.dial,
            producer_ids: Mutex::new((0, 0)),
            meters: Meters::default(),
            recovering: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            stop_waiters: Arc::default(),
            cluster: OnceLock::new(),
            failure: watch::Sender::new(None),
            incarnation,
            home: OnceLock::new(),
            spots: Mutex::default(),
            given_ids: Mutex::default(),
        })
    }

    /// The node cannot go on: who opened it is told and closes it. The first reason counts.
    pub(crate) fn fail(&self, why: Error) {
        let news = |now: &mut Option<Error>| now.is_none() && now.replace(why.clone()).is_none();
        if self.failure.send_if_modified(news) {
            tracing::error!("{why}");
        }
    }
    /// What [`Self::fail`] was told, and when.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<Error>> {
        self.failure.subscribe()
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
        let _ = self.cluster.set(cluster);
    }

    pub(crate) fn found_at(&self, home: &str, spots: Vec<Spot>) {
        let _ = self.home.set(home.to_owned());
        self.set_spots(spots);
    }
    pub(crate) fn home(&self) -> &str {
        self.home.get().map_or("", |h| h)
    }
    pub(crate) fn spots(&self) -> Vec<Spot> {
        self.spots.lock().clone()
    }
    pub(crate) fn set_spots(&self, spots: Vec<Spot>) {
        *self.spots.lock() = spots;
    }

    /// The cluster that this node is a member of; None while it is alone.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.get()
    }

    pub fn node_id(&self) -> i32 {
        self.config.node_id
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

    /// Runs `f`, which blocks on the disk, where it may.
    pub fn spawn_blocking<T: Send + 'static>(
        &self,
        f: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        self.blocking.spawn(&self.runtime, f)
    }

    /// Tells what waits without need (fetches, joins of groups) to answer now.
    pub fn begin_stop(&self) {
        self.stopping.store(true, Ordering::SeqCst);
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
    pub fn stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }
    /// Woken when the node begins to stop.
    pub fn stop_waiters(&self) -> &Arc<Waiters> {
        &self.stop_waiters
    }

    /// The topic of this name.
    pub fn topic(&self, name: &str) -> Option<Arc<Topic>> {
        self.metadata.image().topic(name).cloned()
    }

    /// A partition by its topic's name. Opens its log on first use; touches no file of one never
    /// written.
    pub fn partition(&self, topic: &str, partition: i32) -> Result<Arc<Partition>, Code> {
        let found = {
            let image = self.metadata.image();
            let topic = image.topic(topic).ok_or(Code::UNKNOWN_TOPIC_OR_PART)?;
            self.partition_of(&image, topic, partition)?
        };
        self.recovered(&found);
        Ok(found)
    }

    /// A partition by its topic's id.
    pub fn partition_by_id(&self, topic: TopicId, partition: i32) -> Result<Arc<Partition>, Code> {
        let found = match self.partitions.get(topic, partition) {
            Some(p) => p,
            None => {
                let image = self.metadata.image();
                let topic = image.topic_by_id(topic).ok_or(Code::UNKNOWN_TOPIC_ID)?;
                self.partition_of(&image, topic, partition)?
            }
        };
        self.recovered(&found);
        Ok(found)
    }

    /// After an unclean stop a partition's first use recovers it, here and with no lock held. After
    /// a clean one that is a matter of microseconds and happens where it is needed.
    fn recovered(&self, partition: &Partition) {
        if !self.dirs.was_clean() {
            partition.recover(self.blocking);
        }
    }

    /// A partition of a topic of `image`, which the caller still holds.
    fn partition_of(
        &self,
        image: &Image,
        topic: &Topic,
        partition: i32,
    ) -> Result<Arc<Partition>, Code> {
        let state = usize::try_from(partition)
            .ok()
            .and_then(|p| topic.partitions.get(p))
            .ok_or(Code::UNKNOWN_TOPIC_OR_PART)?;
        let open = || {
            self.dirs.partition(
                &topic.name,
                partition,
                topic.id,
                Noted::of(state, self.config.node_id),
                self.log_config(image, topic),
            )
        };
        let found = if let Some(found) = self.partitions.get(topic.id, partition) {
            Ok(found)
        } else if self.member() {
            if !state.replicas.contains(&self.config.node_id) {
                return Err(Code::NOT_LEADER_FOR_PARTITION);
            }
            // It leads nothing until `cluster::roles` says so.
            self.partitions.get_or_open_idle(topic.id, partition, state.leader_epoch, open)
        } else {
            self.partitions.get_or_open(topic.id, partition, state.leader_epoch, open)
        };
        found.map_err(|e| {
            tracing::error!(topic = &*topic.name, partition, "a partition cannot be opened: {e}");
            e.code()
        })
    }

    fn log_config(&self, image: &Image, topic: &Topic) -> LogConfig {
        log_config(&self.config, image, Some(topic))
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
        for said in remarks(&applied.records) {
            tracing::warn!("{said}");
        }
        let mut all = false;
        let mut topics = std::collections::BTreeSet::new();
        for r in &applied.records {
            match r {
                Record::Config { resource: Resource::Broker(_), .. } => all = true,
                Record::Config { resource: Resource::Topic(name), .. } => {
                    topics.insert(name.as_str());
                }
                _ => {}
            }
        }
        if all || !topics.is_empty() {
            let image = self.metadata.image();
            if all {
                self.config.changed(&image);
            }
            for (id, _, p) in self.partitions.all() {
                if let Some(topic) = image.topic_by_id(id)
                    && (all || topics.contains(&*topic.name))
                {
                    p.log.set_config(self.log_config(&image, topic));
                }
            }
        }
        if !applied.removed.is_empty() {
            let names: Vec<String> =
                applied.removed.iter().map(|(n, _, _)| n.to_string()).collect();
            self.coordinator.topics_deleted(&names);
        }
    }

    /// Removes the files of deleted topics. Blocks on the disk.
    pub(crate) fn delete_files(&self, removed: &[(Arc<str>, TopicId, usize)]) {
        let all = removed
            .iter()
            .flat_map(|(_, id, partitions)| (0..*partitions as i32).map(|p| (*id, p)));
        let open: Vec<Arc<Partition>> =
            all.filter_map(|(id, p)| self.partitions.remove(id, p)).collect();
        if let Err(e) = self.dirs.delete(removed) {
            tracing::warn!(topics = removed.len(), "files of deleted topics stay: {e}");
        }
        for p in &open {
            p.waiters.wake();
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
