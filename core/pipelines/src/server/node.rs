//! What all parts of the extension share: the node's settings, its copy of the catalog, and clients
//! that act for a principal.

use super::memory::MemoryLimit;
use super::resources::{NodeResources, QUERY_MEMORY};
use super::volume::Volume;
use super::writers::WriterLists;
use crate::catalog::{Catalog, ObjectId, from_stored, uses_registry};
use crate::protocol::{NodeRequest, Report, Snapshot, Status, Version, decode, encode, try_again};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::lock::{Condvar, Mutex};
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::{ClientAccess, Host, Identity, Kind, Operation};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Admin, TopicMetadata, TopicPartition};
use wellhead_sinks::{Connections, Relation, Sink, User};
use wellhead_streams_plan::JsonText;

pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);
const NODE_MEMORY: &str = "wellhead.queries.node.memory.bytes";
/// Parsing and planning recurse. Only the pages that they touch take memory.
pub const STACK_BYTES: usize = 64 << 20;
/// The ACLs of this topic govern the schema registry.
pub const SCHEMAS_TOPIC: &str = "_schemas";

pub struct Node {
    pub host: Host,
    /// The memory budget of a query without the option `memory`.
    pub query_memory_bytes: u64,
    memory_limit: MemoryLimit,
    pub resources: NodeResources,
    /// Requests a heartbeat before the next one is due.
    pub heartbeat: Wakeup,
    pub metadata_changes: AtomicU64,
    pub writer_lists: Mutex<WriterLists>,
    connections: Connections,
    clock: SystemClock,
    cached: Mutex<(Version, Arc<Catalog>)>,
}

/// The catalog as its leader has it.
#[derive(Clone, Default)]
pub struct Synced {
    pub version: Version,
    pub catalog: Arc<Catalog>,
    pub statuses: Arc<BTreeMap<ObjectId, Status>>,
}

impl Node {
    pub fn new(host: Host) -> Result<Node> {
        let bytes = |name: &str| {
            host.property(name).parse().map_err(|e| Error::invalid_arg(format!("{name}: {e}")))
        };
        let is_enabled = host.property("wellhead.queries.enable").eq_ignore_ascii_case("true");
        let query_memory_bytes = bytes(QUERY_MEMORY)?;
        let memory_limit = if !is_enabled {
            MemoryLimit::Configured(0)
        } else if host.is_configured(NODE_MEMORY) {
            MemoryLimit::Configured(bytes(NODE_MEMORY)?)
        } else {
            MemoryLimit::of_machine(Path::new("/"), query_memory_bytes)
        };
        Ok(Node {
            query_memory_bytes,
            memory_limit,
            resources: NodeResources::new(memory_limit),
            connections: Connections::parse(
                host.connections(),
                &host.property("wellhead.tier.connection"),
            )?,
            clock: SystemClock::default(),
            cached: Mutex::default(),
            heartbeat: Wakeup::default(),
            metadata_changes: AtomicU64::default(),
            writer_lists: Mutex::default(),
            host,
        })
    }

    /// The sum of the budgets that this node accepts. If its queries grow, the sum falls, and the
    /// scheduler takes some away.
    pub fn capacity_bytes(&self) -> u64 {
        let queries = self.resources.memory_use(&self.cached_catalog(), self.host.node_id());
        self.memory_limit.capacity_bytes(&queries)
    }

    /// Lends what the budgets of this node's queries and sinks leave, or recalls it.
    pub fn update_memory_pool(&self, catalog: &Catalog) {
        let budgets = catalog.assigned_to(self.host.node_id()).map(|o| o.reserved_bytes());
        let unreserved = self.memory_limit.unreserved_bytes(budgets);
        self.resources.memory_pool.update(usize::try_from(unreserved).unwrap_or(usize::MAX));
    }

    pub fn now_ms(&self) -> i64 {
        self.clock.mono_ms()
    }

    pub fn is_alone(&self) -> bool {
        !self.host.is_member()
    }

    /// Holds a query's snapshots, spilled state and crash count.
    pub fn directory_of(&self, id: ObjectId) -> PathBuf {
        self.host.directory().join(id.to_string())
    }

    /// The catalog as of the last heartbeat or statement.
    pub fn cached_catalog(&self) -> Arc<Catalog> {
        self.cached.lock().1.clone()
    }

    pub fn cached_version(&self) -> Version {
        self.cached.lock().0
    }

    /// Asks the leader for the catalog, and for the statuses of these objects (None: of all).
    pub fn sync(&self, statuses: Option<BTreeSet<ObjectId>>) -> Result<Synced> {
        if !self.host.catalog_exists() {
            return Ok(Synced::default());
        }
        self.exchange(None, statuses)
    }

    /// The response has no statuses.
    pub fn send_heartbeat(&self, report: Report) -> Result<Synced> {
        self.exchange(Some(report), Some(BTreeSet::new()))
    }

    fn exchange(
        &self,
        report: Option<Report>,
        statuses: Option<BTreeSet<ObjectId>>,
    ) -> Result<Synced> {
        let (known, mut catalog) = self.cached.lock().clone();
        let Snapshot { version, update, statuses } = self
            .call(self.leader()?, &NodeRequest::Sync { known, report, statuses }, SYNC_TIMEOUT)
            .map_err(|e| try_again(format!("the catalog is unavailable: {}", e.message())))?;
        update.apply(&mut catalog);
        let mut cached = self.cached.lock();
        if cached.0.session != version.session || cached.0.changes < version.changes {
            *cached = (version, catalog.clone());
        }
        Ok(Synced { version, catalog, statuses: Arc::new(statuses) })
    }

    pub fn leader(&self) -> Result<i32> {
        let leader = self.host.catalog_leader().map(|(node, _)| node);
        leader.ok_or_else(|| try_again("the catalog's partition has no leader"))
    }

    pub fn call<T: DeserializeOwned>(
        &self,
        node: i32,
        request: &NodeRequest,
        timeout: Duration,
    ) -> Result<T> {
        decode(&self.host.call(node, &encode(request), timeout)?)
    }

    /// The only URL that a statement can reach. The node's credentials are used for it, so the
    /// principal's ACLs are checked here.
    pub fn registry_for(&self, principal: &Identity) -> Result<String> {
        let permits =
            |operation| self.host.permits(principal, operation, Kind::Topic, SCHEMAS_TOPIC);
        if !permits(Operation::Read) && !permits(Operation::Write) {
            let why = format!(
                "{} needs Read on the topic {SCHEMAS_TOPIC} to use the schema registry",
                principal.principal()
            );
            return Err(Error::new(Code::TOPIC_AUTHORIZATION_FAILED, why));
        }
        let configured = Some(self.host.property("wellhead.queries.schema.registry.url"));
        configured.filter(|url| !url.is_empty()).or_else(|| self.host.registry_url()).ok_or_else(
            || {
                Error::invalid_arg(format!(
                    "the format needs a schema registry, and node {} has none: start it with \
                 --registry, or set wellhead.queries.schema.registry.url",
                    self.host.node_id()
                ))
            },
        )
    }

    /// Reads a stored plan or definition for use on this node.
    pub fn resolve<T: JsonText>(&self, principal: &Identity, stored: &str) -> Result<T> {
        let registry = uses_registry(stored).then(|| self.registry_for(principal)).transpose()?;
        from_stored(stored, registry.as_deref())
    }

    /// Validates a sink against this node's connections.
    pub fn sink(
        &self,
        owner: &Identity,
        options: &[(String, String)],
        source: &Relation,
    ) -> Result<Sink> {
        let user =
            User { principal: owner.principal(), is_super_user: self.host.is_super_user(owner) };
        Sink::new(&self.connections, user, options, source)
    }

    pub fn admin(&self, principal: &Identity) -> Result<PrincipalAdmin> {
        let access = self.host.client_access(principal, "")?;
        Ok(PrincipalAdmin { admin: Admin::new(access.properties())?, access })
    }
}

/// An admin client with a principal's ACLs and quotas.
pub struct PrincipalAdmin {
    pub admin: Admin,
    pub access: ClientAccess,
}

impl PrincipalAdmin {
    /// None if the topic does not exist.
    pub fn topic(&self, name: &str) -> Result<Option<TopicMetadata>> {
        match self.admin.describe_topics(&[name], REQUEST_TIMEOUT)?.pop() {
            Some(TopicMetadata { error: Some(e), .. }) if e.code == Code::UNKNOWN_TOPIC_OR_PART => {
                Ok(None)
            }
            Some(TopicMetadata { error: Some(e), partitions, .. }) if partitions.is_empty() => {
                Err(topic_error(name, &e))
            }
            found => Ok(found),
        }
    }

    /// An offset of each partition, as a `read_committed` consumer sees it.
    pub fn offsets(&self, topic: &TopicMetadata, which: OffsetSpec) -> Result<Vec<i64>> {
        let spec = |id| (TopicPartition::new(topic.name.clone(), id), which);
        let specs: Vec<_> = topic.partitions.iter().map(|partition| spec(partition.id)).collect();
        let found = self.admin.list_offsets(&specs, true, REQUEST_TIMEOUT)?.into_iter();
        found
            .map(|(_, found)| Ok(found.map_err(|e| topic_error(&topic.name, &e))?.offset))
            .collect()
    }
}

fn topic_error(topic: &str, e: &Error) -> Error {
    let why = format!("the topic {topic}: {}", e.message());
    if e.retriable() { try_again(why) } else { Error::new(e.code, why) }
}

/// The first error of an admin call, except those with the code `harmless`.
pub fn check_outcomes(outcomes: Vec<(String, Result<()>)>, harmless: Code) -> Result<()> {
    outcomes.into_iter().try_for_each(|(name, outcome)| match outcome {
        Err(e) if e.code != harmless => Err(Error::new(e.code, format!("{name}: {}", e.message()))),
        _ => Ok(()),
    })
}

/// A data directory whose disk has no free space.
#[cfg(test)]
pub static FULL_DISK: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Fails a query or view before it fills the disk that it shares with the log.
pub fn check_free_space(directory: &Path) -> Result<()> {
    let Some(volume) = Volume::of(directory) else { return Ok(()) };
    let (free, reserve) = (volume.free_bytes, volume.reserve_bytes());
    #[cfg(test)]
    let free =
        FULL_DISK.lock().as_ref().filter(|full| directory.starts_with(full)).map_or(free, |_| 0);
    if free >= reserve {
        return Ok(());
    }
    let why = format!("the node's disk has {free} bytes free, and {reserve} are kept for the log");
    Err(Error::new(Code::FS, why))
}

/// Wakes a thread. A wakeup before the wait is not lost.
#[derive(Default)]
pub struct Wakeup {
    is_set: Mutex<bool>,
    changed: Condvar,
}

impl Wakeup {
    pub fn set(&self) {
        *self.is_set.lock() = true;
        self.changed.notify_one();
    }
    pub fn wait(&self, timeout: Duration) {
        let mut is_set = self.is_set.lock();
        if !*is_set {
            self.changed.wait_for(&mut is_set, timeout);
        }
        *is_set = false;
    }
}

pub fn thread(name: &str) -> Builder {
    Builder::new().name(name.to_owned()).stack_size(STACK_BYTES)
}

pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>> {
    thread(name).spawn(work).map_err(spawn_error)
}

pub fn spawn_error(e: std::io::Error) -> Error {
    Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot spawn a thread: {e}"))
}

/// Confines a bug to the statement or query that meets it.
pub fn catch_panic<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).unwrap_or_else(|_| {
        Err(Error::new(Code::FAIL, "internal error: please report the panic in the node's log"))
    })
}

/// Lets the broker's threads run before this one and those that it spawns. Such a thread must not
/// call the host's catalog: a thread that it added to the broker's blocking pool would inherit the
/// priority. Clients only pass tasks to existing threads.
pub fn lower_priority() {
    if let Err(e) = wellhead_sys::lower_thread_priority() {
        tracing::warn!("cannot lower the priority of a query's thread: {e}");
    }
}
