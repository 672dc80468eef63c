//! Cluster membership: the Raft metadata quorum, the controller, heartbeats and failover. The
//! decisions are in `wellhead_state::controller`.
//!
//! A standalone node with a cluster secret founds a cluster when another node asks to [`join`] it,
//! and keeps its data. Every other member starts with an empty directory.

pub(crate) mod ca;
pub(crate) mod certificate;
mod clock_check;
pub(crate) mod commands;
mod controller;
pub(crate) mod controller_client;
mod dir_assignments;
mod disk_full;
mod failure_detector;
mod heartbeat;
mod internal_topics;
mod isolation;
pub(crate) mod join;
mod kafka;
pub(crate) mod leadership;
mod liveness;
pub(crate) mod manual_voters;
mod membership;
mod older_nodes;
mod publisher;
mod replica_repair;
mod roles;
pub(crate) mod rotation;
pub(crate) mod voters;

pub use crate::inter_broker::{ClusterChannel, handshake, links};
pub use crate::network::dial::{Dialer, TcpDialer};
pub use crate::network::listeners::AdvertisedEndpoint;
pub(crate) use membership::{LeadershipListener, Membership};

/// The cluster's secret, and its file in a data directory.
pub mod secret {
    pub use crate::inter_broker::secret::*;
    pub use crate::inter_broker::secret_file::{read, read_or_create, store, token};
}

use crate::inter_broker::quorum::{MetadataQuorum, Observer};
use crate::replication::ReplicaManager;
use crate::storage::preflight::{metadata_log_limits, quorum_error};
use crate::task::blocking::Blocking;
use controller::ActiveController;
use isolation::IsolationDetector;
use kafka::takeover;
use links::ConnectionPool;
use liveness::Liveness;
use parking_lot::Mutex;
pub(crate) use publisher::MetadataPublisher;
use std::ops::Deref;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_net::task::Task;
use wellhead_quorum::{Member, Quorum, QuorumOptions, QuorumTiming, is_initialized};

/// The state of a cluster member. Dereferences to its [`ClusterChannel`].
pub struct Cluster {
    channel: Arc<ClusterChannel>,
    /// The `directory.id` of the metadata directory.
    pub directory: TopicId,
    pub replication: ReplicaManager,
    /// Set only on the quorum's leader.
    pub active_controller: tokio::sync::Mutex<Option<ActiveController>>,
    isolation: IsolationDetector,
    /// Locked after the metadata image.
    detector: Mutex<failure_detector::Detector>,
    liveness: Liveness,
    /// Members' new addresses that are not in the metadata yet.
    pending_addresses: Mutex<Vec<(Member, Vec<AdvertisedEndpoint>)>>,
    tasks: Mutex<Vec<Task<()>>>,
}

impl Deref for Cluster {
    type Target = ClusterChannel;
    fn deref(&self) -> &ClusterChannel {
        &self.channel
    }
}

/// Fails if this build has no cluster support. Called before anything is changed.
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

    /// Opens the quorum with `me` as this node's entry. [`Self::start`] registers the broker.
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
            // Bootstraps the founder's quorum; a no-op afterwards.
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
            detector: Mutex::default(),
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

    /// Opens the cluster that the data directory belongs to.
    pub(crate) async fn resume(membership: &Arc<Membership>) -> Result<()> {
        let local = &membership.local;
        if !local.config.kafka_controllers.is_empty() {
            return Self::under_kafka(membership).await.map(drop);
        }
        let me = join::member(local.node_id(), local.directory_id, &local.endpoints());
        Self::open(membership, me).await.map(drop)
    }

    /// Starts heartbeats, replication and the controller's timers.
    pub(crate) fn start(self: &Arc<Self>) {
        let Some(local) = self.local.upgrade() else { return };
        let _context = local.runtime.enter();
        self.replication.start(&self.channel);
        let heartbeats = Task::spawn_on(&local.runtime, heartbeat::run(Arc::downgrade(self)));
        let watch = Task::spawn_on(&local.runtime, isolation::watch(Arc::downgrade(self)));
        self.tasks.lock().extend([heartbeats, watch]);
        if !self.quorum.is_kafka() {
            let detector =
                Task::spawn_on(&local.runtime, failure_detector::run(Arc::downgrade(self)));
            self.tasks.lock().extend([self.spawn_controller_ticks(), detector]);
        }
        if local.quorum_clock.is_checked() {
            let check = Task::spawn_on(&local.runtime, clock_check::run(Arc::downgrade(self)));
            self.tasks.lock().push(check);
        }
    }

    /// The last applied metadata offset, or -1.
    pub fn applied(&self) -> i64 {
        self.local.upgrade().map_or(-1, |n| n.metadata.applied())
    }

    /// Moves leadership away while clients are still being served.
    pub(crate) async fn controlled_shutdown(&self) {
        heartbeat::controlled_shutdown(self).await;
    }

    /// Called after [`Self::controlled_shutdown`].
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
                .inspect_err(|e| tracing::warn!("cannot save the metadata for a takeover: {e}"));
        }
    }
}
