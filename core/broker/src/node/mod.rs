//! The node as request handlers see it: local state, cluster membership, coordinators, fetch
//! sessions and quotas.

mod catch_up;
mod conflict;
pub(crate) mod extension;
mod peers;

pub use crate::local::{LocalNode, NodeParts};
pub(crate) use catch_up::StaleMetadata;

use crate::cluster::commands;
use crate::cluster::{Cluster, Membership};
use crate::coordinator::catalog::Catalog;
use crate::coordinator::group::GroupCoordinator;
use crate::coordinator::schema_registry::SchemaRegistry;
use crate::coordinator::transaction::TransactionCoordinator;
use crate::network::new_connections::NewConnections;
use crate::network::request_metrics::{Metered, RequestMetrics};
use crate::partition::Partition;
use crate::partition::fetch_session::FetchSessionCache;
use crate::partition::open_transactions::OpenTransactions;
use crate::security::quotas::{Quota, QuotaType, Quotas};
use crate::security::sasl_state::SaslExchanges;
use crate::share::ShareManager;
use crate::storage::log_dirs::ReplicaDir;
use crate::task::append_order::AppendOrder;
use crate::task::waiters::Waiters;
use crate::tier::{Tier, TierEnv};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::Semaphore;
use wellhead_auth::scram::Mechanism;
use wellhead_base::Result;
use wellhead_base::env::{Clock, Rng};
use wellhead_net::{Endpoint, Peer};
use wellhead_state::image::{
    self, CreateTopics, CreatedTopic, Decision, DeleteTopic, DeletedTopic, MetadataImage,
    PartitionChange, Record, Topic,
};
use wellhead_wire::ApiKey;

/// The blocking threads that ReadKey and AppendIf may use at once.
const KEY_LOOKUPS_MAX: usize = 8;

/// One broker's state. Dereferences to [`LocalNode`].
pub struct Node {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) membership: Arc<Membership>,
    pub sessions: Mutex<FetchSessionCache>,
    new_connections: Mutex<NewConnections>,
    /// Lock-free fast path for `new_connections`.
    has_new_connections: AtomicBool,
    pub coordinator: GroupCoordinator,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) shares: Arc<ShareManager>,
    pub(crate) schemas: Arc<SchemaRegistry>,
    pub(crate) catalog: Catalog,
    pub(crate) tier: Arc<Tier>,
    pub(crate) extension: OnceLock<extension::ExtensionHandle>,
    pub sasl_exchanges: SaslExchanges,
    pub quotas: Quotas,
    pub(crate) append_order: AppendOrder,
    pub(crate) key_lookups: Arc<Semaphore>,
    /// The newest connection on which each node has sent markers.
    pub(crate) marker_connections: Mutex<BTreeMap<i32, u64>>,
    pub(crate) open_transactions: OpenTransactions,
    pub meters: RequestMetrics,
    /// Monotonic.
    pub started_ms: i64,
    /// See `server::guessed_retention`.
    pub(crate) guesses_retention: AtomicBool,
    /// Partitions are being recovered in the background.
    recovering: AtomicBool,
    /// See `catch_up`.
    caught_up: AtomicBool,
    first_contact_ms: OnceLock<i64>,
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
    type Target = LocalNode;
    fn deref(&self) -> &LocalNode {
        &self.local
    }
}

impl Node {
    pub(crate) fn new(parts: NodeParts, tier: Option<TierEnv>) -> Arc<Node> {
        let local = Arc::new(LocalNode::new(parts));
        let slots = local.config.int("max.incremental.fetch.session.cache.slots").max(0) as usize;
        let sasl_exchanges = SaslExchanges::new(local.rng.lock().bytes());
        let membership = Arc::new(Membership::new(local.clone()));
        let transactions = TransactionCoordinator::new(&membership);
        let tier = Tier::new(&membership, transactions.clone(), tier);
        Arc::new(Node {
            sessions: Mutex::new(FetchSessionCache::new(slots)),
            started_ms: local.clock.mono_ms(),
            new_connections: Mutex::default(),
            has_new_connections: AtomicBool::new(false),
            coordinator: GroupCoordinator::new(&membership),
            transactions,
            shares: ShareManager::new(&membership, tier.clone()),
            schemas: SchemaRegistry::new(&membership),
            catalog: Catalog::new(&membership),
            tier,
            extension: OnceLock::new(),
            sasl_exchanges,
            quotas: Quotas::default(),
            append_order: AppendOrder::default(),
            key_lookups: Arc::new(Semaphore::new(KEY_LOOKUPS_MAX)),
            marker_connections: Mutex::default(),
            open_transactions: OpenTransactions::default(),
            meters: RequestMetrics::default(),
            guesses_retention: AtomicBool::new(false),
            recovering: AtomicBool::new(false),
            caught_up: AtomicBool::new(false),
            first_contact_ms: OnceLock::new(),
            stop_waiters: Arc::default(),
            reserved_ids: Mutex::default(),
            conflict: conflict::ConflictGuard::default(),
            local,
            membership,
        })
    }

    /// Whether the node is a cluster member, even one that is still starting.
    pub fn member(&self) -> bool {
        self.membership.is_member()
    }
    /// Whether this is a SCRAM user, or is in this node's JAAS configuration.
    pub(crate) fn has_password(&self, user: &str) -> bool {
        let image = self.metadata.image();
        Mechanism::ALL.into_iter().any(|mechanism| image.credential(mechanism, user).is_some())
            || self.config.listener_security.iter().any(|l| l.plain_users.contains_key(user))
    }
    pub(crate) fn enforces_acls(&self) -> bool {
        self.config.authorizer.enforces(&self.metadata)
    }
    /// Whether any listener's clients are subject to TLS, authentication or ACLs.
    pub(crate) fn restricts_clients(&self) -> bool {
        self.config.listeners.iter().any(|l| l.protocol.tls || self.enforces_acls())
    }
    /// None for a standalone node.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.membership.cluster()
    }

    /// Whether this node is isolated and may have lost the partition (`cluster::isolation`).
    pub(crate) fn is_self_fenced(&self, partition: &Partition) -> bool {
        self.cluster()
            .is_some_and(|c| c.is_self_fenced(partition.log.topic(), partition.log.partition()))
    }

    /// The address to advertise on this connection. In process, it is the embedded name with
    /// port 0.
    pub fn endpoint(&self, peer: &Peer) -> (String, i32) {
        match (&peer.local, self.config.listeners.get(peer.listener)) {
            (Endpoint::Embedded(name), _) => (name.to_string(), 0),
            (Endpoint::Tcp(local), Some(listener)) => listener.endpoint(*local),
            (Endpoint::Tcp(local), None) => (local.ip().to_string(), i32::from(local.port())),
        }
    }

    /// Completes delayed fetches and pending rebalances.
    pub fn begin_stop(&self) {
        self.local.set_stopping();
        self.stop_waiters.wake();
        self.coordinator.runtime.begin_stop();
        self.transactions.runtime.begin_stop();
    }
    /// Whether log recovery after an unclean shutdown is in progress.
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

    /// Commits and applies a metadata command. Dropping the future does not cancel it.
    pub async fn command<R: Send + 'static>(
        self: &Arc<Self>,
        decide: impl FnOnce(&MetadataImage, &mut Rng) -> Decision<R> + Send + 'static,
    ) -> Result<R> {
        commands::run(&self.membership, decide).await
    }

    /// Auto-creates topics. Returns one result per distinct name.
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
        self.tier.upload_before_deletion(&topics).await;
        self.command(move |image, _| image.delete_topics(&topics)).await
    }

    /// Corrects the directories in the metadata, for partitions that were moved manually or created
    /// when there was only one directory.
    pub(crate) async fn record_dir_assignments(self: &Arc<Self>) -> Result<()> {
        let node = self.clone();
        self.command(move |image, _| {
            let place = |topic: &Topic, (i, state): (usize, &image::Partition)| {
                let assigned = ReplicaDir::of(state, image.settings().node_id);
                let home = node.dirs.dir_for(&topic.name, i as i32, assigned).ok()?;
                let change = |directory| {
                    let directories = Some(vec![directory]);
                    Record::PartitionChange(PartitionChange {
                        topic: topic.id,
                        partition: i as i32,
                        directories,
                        ..PartitionChange::default()
                    })
                };
                (home.id != assigned.directory).then(|| change(home.id))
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

    pub(crate) fn track_new_connection(&self, connection: u64, client_id: &str, api: ApiKey) {
        if api != ApiKey::ApiVersions && !self.has_new_connections.load(Ordering::Relaxed) {
            return;
        }
        let mut newcomers = self.new_connections.lock();
        newcomers.on_request(connection, client_id, api, self.clock.mono_ms());
        self.has_new_connections.store(!newcomers.is_empty(), Ordering::Relaxed);
    }
    pub(crate) fn other_clients_starting(&self) -> bool {
        self.new_connections.lock().others_starting(self.clock.mono_ms())
    }
}

impl Metered for Node {
    fn meters(&self) -> &RequestMetrics {
        &self.meters
    }
    fn clock(&self) -> &dyn Clock {
        &*self.clock
    }
}

/// The node's network service; implemented in `api::service`.
pub struct NodeService(pub Arc<Node>);
