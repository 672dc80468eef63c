//! One node: everything a handler needs. Owns: producer ids, fetch sessions, what is known of
//! clients, and the parts below it, which do not know it. Does not own: listeners and the order of
//! start and stop (`broker`, `open`).
//!
//! It derefs to [`Local`], which has its settings, directories, metadata and partitions. On that
//! stand its groups (`shards`) and, in a cluster, `replication`; `cluster` tells both what this
//! node leads; `commands` change the metadata, alone or through the cluster; the `coordinator`
//! brings requests to the groups, and has their topic made by a command; so does `schemas` for the
//! registry.

mod catch_up;
mod conflict;
mod peers;

pub use crate::local::{Local, Parts};
pub(crate) use catch_up::StaleMetadata;

use crate::cluster::{Cluster, Membership, ask};
use crate::commands;
use crate::coordinator::Coordinator;
use crate::dirs::Noted;
use crate::meters::{Metered, Meters};
use crate::newcomers::Newcomers;
use crate::partitions::Partition;
use crate::schemas::Schemas;
use crate::security::logins::Logins;
use crate::security::quotas::{Quota, QuotaType, Quotas};
use crate::sessions::Sessions;
use crate::waiters::Waiters;
use parking_lot::Mutex;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_base::Result;
use wellhead_base::env::{Clock, Rng};
use wellhead_net::{Endpoint, Peer};
use wellhead_state::image::{
    self, CreateTopics, CreatedTopic, Decision, DeleteTopic, DeletedTopic, Image, PartitionChange,
    Record, Topic,
};
use wellhead_wire::ApiKey;

/// See the module.
pub struct Node {
    pub(crate) local: Arc<Local>,
    pub(crate) membership: Arc<Membership>,
    pub sessions: Mutex<Sessions>,
    /// Connections that have just come.
    newcomers: Mutex<Newcomers>,
    /// Whether there are any, for the hot path.
    any_newcomers: AtomicBool,
    pub coordinator: Coordinator,
    pub(crate) schemas: Arc<Schemas>,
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
    /// See `catch_up`.
    caught_up: AtomicBool,
    stop_waiters: Arc<Waiters>,
    pub(crate) reserved_ids: Mutex<Vec<ReservedId>>,
    conflict: conflict::ConflictGuard,
}

/// A node id that was assigned to a node that is not a member yet.
pub(crate) struct ReservedId {
    pub id: i32,
    pub address: Option<(String, u16)>,
    pub until_ms: i64,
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
        let membership = Arc::new(Membership::new(local.clone()));
        Arc::new(Node {
            sessions: Mutex::new(Sessions::new(slots)),
            started_ms: local.clock.mono_ms(),
            newcomers: Mutex::default(),
            any_newcomers: AtomicBool::new(false),
            coordinator: Coordinator::new(&membership),
            schemas: Schemas::new(&membership),
            logins,
            quotas: Quotas::default(),
            producer_ids: Mutex::new((0, 0)),
            meters: Meters::default(),
            recovering: AtomicBool::new(false),
            caught_up: AtomicBool::new(false),
            stop_waiters: Arc::default(),
            reserved_ids: Mutex::default(),
            conflict: conflict::ConflictGuard::default(),
            local,
            membership,
        })
    }

    /// Whether the node is a member of a cluster, also while it does not know more of it yet.
    pub fn member(&self) -> bool {
        self.membership.member()
    }
    /// The cluster that this node is a member of; None while it is alone.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.membership.cluster()
    }

    /// Whether this node is cut off, and another may lead the partition by now (`cluster::touch`).
    pub(crate) fn gives_way(&self, partition: &Partition) -> bool {
        self.cluster()
            .is_some_and(|c| c.gives_way(partition.log.topic(), partition.log.partition()))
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
        commands::run(&self.membership, decide).await
    }

    /// Makes the topics of these names that do not exist, as Kafka does when a client asks for one;
    /// those that are internal with their own partitions and configs. One result per distinct name.
    pub async fn create_missing(self: &Arc<Self>, names: Vec<String>) -> Result<Vec<CreatedTopic>> {
        commands::create_missing(&self.membership, names).await
    }

    pub async fn create_topics(
        self: &Arc<Self>,
        command: CreateTopics,
    ) -> Result<Vec<CreatedTopic>> {
        commands::create_topics(&self.membership, command).await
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
    /// The quota that applies to this client, if any.
    pub(crate) fn quota(&self, peer: &Peer, client_id: &str, kind: QuotaType) -> Option<Quota> {
        self.quotas.find(&self.metadata, &self.clock, peer, client_id, kind)
    }

    /// Charges the client's quota, if it has one, and returns the throttle time in milliseconds.
    pub(crate) fn charge(&self, peer: &Peer, client_id: &str, kind: QuotaType, amount: f64) -> i32 {
        self.quota(peer, client_id, kind).map_or(0, |quota| {
            quota.charge(amount);
            quota.throttle(peer)
        })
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
