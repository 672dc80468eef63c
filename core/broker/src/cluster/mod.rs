//! This node as a member of a cluster: the other nodes, the quorum that keeps the metadata, the
//! controller while this node leads it, and this broker's life as the others see it. A node that is
//! alone has none of it ([`crate::Node::cluster`]).
//!
//! Owns: the order in which a member comes up and goes down. Does not own: what is decided
//! (`state::controller`), how voters agree (`quorum`), a partition's records (`replicas`).
//!
//! How a member begins: a node that is alone and has the cluster's secret becomes the first one
//! when another asks to join it ([`join`]); its directory stays as it is, and from then on the
//! quorum keeps its metadata. Every other one begins with an empty directory.
//!
//! It stands on `local` and `contact`, and tells `shards` and `replication` what this node leads. A
//! [`Cluster`] derefs to its [`Contact`].

pub(crate) mod ca;
pub(crate) mod certificate;
pub mod controller;
pub(crate) mod controller_client;
mod dir_assignments;
mod disk_full;
mod heartbeat;
pub mod internal_topics;
mod isolation;
pub(crate) mod join;
pub mod kafka;
mod liveness;
mod membership;
mod publisher;
mod replica_repair;
mod roles;
pub(crate) mod rotation;
pub(crate) mod voters;

pub use crate::dial::{Dialer, TcpDialer};
pub use crate::inter_broker::{ClusterChannel, handshake, links, quorum};
pub use crate::listeners::AdvertisedEndpoint;
pub(crate) use membership::Membership;

/// The cluster's secret, and its file in a data directory.
pub mod secret {
    pub use crate::inter_broker::secret::*;
    pub use crate::inter_broker::secret_file::{read, read_or_create, store, token};
}

use crate::blocking::Blocking;
use crate::preflight::{metadata_log_limits, quorum_error};
use crate::replication::ReplicaManager;
use controller::ActiveController;
use isolation::IsolationDetector;
use kafka::takeover;
use links::ConnectionPool;
use liveness::Liveness;
use parking_lot::Mutex;
pub(crate) use publisher::MetadataPublisher;
use quorum::{MetadataQuorum, Observer};
use std::ops::Deref;
use std::sync::Arc;
use tokio::task::JoinHandle;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_quorum::{Member, Quorum, QuorumOptions, QuorumTiming, is_initialized};

/// See the module.
pub struct Cluster {
    channel: Arc<ClusterChannel>,
    /// Kafka's id of the directory with the metadata.
    pub directory: TopicId,
    pub replication: ReplicaManager,
    /// What only the quorum's leader has.
    pub active_controller: tokio::sync::Mutex<Option<ActiveController>>,
    isolation: IsolationDetector,
    liveness: Liveness,
    /// Members as the metadata have them, and where they said that they are now.
    pending_addresses: Mutex<Vec<(Member, Vec<AdvertisedEndpoint>)>>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl Deref for Cluster {
    type Target = ClusterChannel;
    fn deref(&self) -> &ClusterChannel {
        &self.channel
    }
}

/// Whether this program can be part of a cluster; a node finds out before anything is changed for
/// it.
pub(crate) fn check_supported() -> Result<()> {
    Quorum::check_supported().map_err(|e| Error::new(Code::NOT_IMPLEMENTED, e.to_string()))
}

impl Cluster {
    /// Makes the node a broker under Apache Kafka's controllers.
    async fn under_kafka(membership: &Arc<Membership>) -> Result<Arc<Cluster>> {
        let local = &membership.local;
        let quorum = MetadataQuorum::Kafka(
            Observer::open(membership, ConnectionPool::under_kafka(local)?).await?,
        );
        local.blocking.in_place(|| takeover::delete_snapshots(local))?;
        Ok(Self::of(membership, ConnectionPool::under_kafka(local)?, quorum))
    }

    /// Makes the node a member, with what its directory says of the quorum. `me` is how the others
    /// reach it. Nothing is registered yet: see [`Self::start`].
    pub(crate) async fn open(membership: &Arc<Membership>, me: Member) -> Result<Arc<Cluster>> {
        let local = &membership.local;
        if local.dirs.is_member() {
            return Self::open_quorum(membership, me).await;
        }
        // The first join. Once the quorum has its snapshot, the next start discards whatever this
        // node appends alone. So a failure after that point must stop the node.
        local.metadata.set_sealed(true);
        Self::open_quorum(membership, me).await.inspect_err(|e| {
            if is_initialized(&**local.metadata.disk(), local.dirs.metadata().0.path()) {
                let advice = "nothing is lost: fix the disk and start the node again";
                local.fail(Error::new(e.code, format!("{e}; {advice}")));
            } else {
                local.metadata.set_sealed(false);
            }
        })
    }

    async fn open_quorum(membership: &Arc<Membership>, me: Member) -> Result<Arc<Cluster>> {
        let local = &membership.local;
        let failed = |e| quorum_error(&e);
        let (dir, _) = local.dirs.metadata();
        let publisher = || Arc::new(MetadataPublisher(Arc::downgrade(membership)));
        let options = QuorumOptions {
            me: me.clone(),
            disk: local.metadata.disk().clone(),
            clock: local.clock.clone(),
            blocking: match local.blocking {
                Blocking::Threads => wellhead_quorum::Blocking::Threads,
                Blocking::Inline => wellhead_quorum::Blocking::Inline,
            },
            seed: local.rng.lock().next_u64(),
            dir: dir.clone(),
            metadata: local.metadata.log().clone(),
            image: publisher(),
            peers: publisher(),
            times: QuorumTiming {
                snapshot_bytes: metadata_log_limits(&local.config).snapshot_bytes,
                // A controller must notice that it is unreachable before a session expires.
                probe_ms: (local.config.int("broker.session.timeout.ms") / 6).max(50) as u64,
                ..QuorumTiming::default()
            },
        };
        let from = local.config.takeover_snapshot;
        if let Some(end) = from {
            takeover::restore(membership, end).await?;
        }
        if from.is_some()
            || local
                .metadata
                .log_state()
                .map_err(|c| Error::new(c, "the metadata log cannot be read"))?
                .log_end
                > 0
        {
            // The first node of all, and the first time; it does nothing later.
            local.blocking.in_place(|| Quorum::begin(&options, from)).map_err(failed)?;
        }
        let quorum = Quorum::open(options).await.map_err(failed)?;
        Ok(Self::of(membership, ConnectionPool::new(local)?, MetadataQuorum::Native(quorum)))
    }

    fn of(
        membership: &Arc<Membership>,
        links: ConnectionPool,
        quorum: MetadataQuorum,
    ) -> Arc<Cluster> {
        let local = &membership.local;
        let cluster = Arc::new(Cluster {
            channel: Arc::new(ClusterChannel::new(local, links, quorum)),
            directory: local.dirs.metadata().1,
            replication: ReplicaManager::new(Arc::downgrade(local)),
            active_controller: tokio::sync::Mutex::default(),
            isolation: IsolationDetector::new(local.clock.mono_ms()),
            liveness: Liveness::new(membership.starting().then(|| local.clock.mono_ms())),
            pending_addresses: Mutex::default(),
            tasks: Mutex::default(),
        });
        local.config.apply_dynamic(&local.metadata.image());
        membership.set_cluster(cluster.clone());
        roles::assign_all(membership);
        cluster.tasks.lock().push(replica_repair::spawn(membership));
        cluster
    }

    /// A member that starts again, or for the first time. Its directory says which cluster it
    /// belongs to.
    pub(crate) async fn resume(membership: &Arc<Membership>) -> Result<()> {
        let local = &membership.local;
        if !local.config.kafka_controllers.is_empty() {
            return Self::under_kafka(membership).await.map(drop);
        }
        let me = join::member(local.node_id(), local.directory_id, &local.endpoints());
        Self::open(membership, me).await.map(drop)
    }

    /// Begins to take part: registers this broker, sends signs of life, follows leaders, and leads
    /// the controller when the quorum says so.
    pub(crate) fn start(self: &Arc<Self>) {
        let Some(local) = self.local.upgrade() else { return };
        let _context = local.runtime.enter();
        self.replication.start(&self.channel);
        let heartbeats = local.runtime.spawn(heartbeat::run(Arc::downgrade(self)));
        let watch = local.runtime.spawn(isolation::watch(Arc::downgrade(self)));
        self.tasks.lock().extend([heartbeats, watch]);
        if !self.quorum.is_kafka() {
            self.tasks.lock().push(self.spawn_controller_ticks());
        }
    }

    /// The last offset of the metadata that this node has taken on; -1 before the first.
    pub fn applied(&self) -> i64 {
        self.local.upgrade().map_or(-1, |n| n.metadata.applied())
    }

    /// Before the orderly end, while clients are still served: others take over.
    pub(crate) async fn controlled_shutdown(&self) {
        heartbeat::controlled_shutdown(self).await;
    }

    /// The orderly end: what this node led others lead by now ([`Self::hand_over`]).
    pub(crate) async fn close(&self) {
        self.tasks.lock().drain(..).for_each(|t| t.abort());
        self.replication.stop();
        self.quorum.close().await;
        if self.quorum.is_kafka()
            && self.applied() >= 0
            && let Some(local) = self.local.upgrade()
        {
            let kept = local
                .blocking
                .in_place(|| takeover::save_snapshot(&local, self.quorum.status().term));
            let _ = kept
                .inspect_err(|e| tracing::warn!("the metadata are not kept for a takeover: {e}"));
        }
    }
}
