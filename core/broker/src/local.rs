//! A node's local state: configuration, directories, metadata and open partitions.
//!
//! Replication, the cluster and the coordinators build on it. Their tasks hold weak references, so
//! that dropping the node releases its directories.

mod held;
mod restored;
mod twins;

use crate::clock::QuorumClock;
use crate::config::remembered::Upgrade;
use crate::config::warnings::{config_warnings, tiered_topic};
use crate::config::{Config, log_config};
use crate::metadata::MetadataStore;
use crate::network::dial::Dialer;
use crate::network::listeners::AdvertisedEndpoint;
use crate::partition::{Partition, Partitions};
use crate::storage::identity::{DataFormat, StoredFeatures, new_id};
use crate::storage::log_dirs::{LogDirs, ReplicaDir};
use crate::task::blocking::Blocking;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::runtime::Handle;
use tokio::sync::watch;
use wellhead_base::env::{Clock, Rng};
use wellhead_base::meter::Counter;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::{KeyIndexMemory, LogConfig};
use wellhead_net::task::Task;
use wellhead_state::image::{MetadataImage, Record, Resource, Topic};

/// The state that a node has with or without a cluster.
pub struct LocalNode {
    pub config: Config,
    pub clock: Arc<dyn Clock>,
    /// The same object as `clock`.
    pub(crate) quorum_clock: Arc<QuorumClock>,
    pub dirs: LogDirs,
    pub metadata: MetadataStore,
    pub partitions: Partitions,
    pub(crate) key_index_memory: KeyIndexMemory,
    pub repairs: RepairMetrics,
    /// Replicas outside the ISR that make no progress.
    pub stalled_replicas: AtomicU64,
    /// Orders role changes: the metadata and replica repair both apply them.
    pub(crate) assigning: Mutex<()>,
    /// The replicas that cannot be opened because their folder is a twin's. This lock is a leaf.
    pub(crate) blocked_by_twin: Mutex<BTreeSet<(TopicId, i32)>>,
    pub(crate) closed_replicas: restored::ClosedReplicas,
    pub(crate) held_leaders: held::HeldLeaders,
    /// Set at the start, if an earlier release has used the data directory.
    pub(crate) upgrade: OnceLock<Upgrade>,
    /// The process's runtime.
    pub runtime: Handle,
    pub(crate) blocking: Blocking,
    /// The `directory.id` of the metadata directory.
    pub directory_id: TopicId,
    pub(crate) rng: Mutex<Rng>,
    pub(crate) dial: Arc<dyn Dialer>,
    /// Partitions wait for a role from the metadata instead of starting as leaders.
    roles_assigned: AtomicBool,
    stopping: AtomicBool,
    /// See [`Self::fail`].
    failure: watch::Sender<Option<Error>>,
    /// Identifies this process to the controller.
    pub(crate) incarnation: TopicId,
    /// The name in its `embedded:` address.
    embedded_name: OnceLock<String>,
    endpoints: Mutex<Vec<AdvertisedEndpoint>>,
    /// The bound address of the first schema registry listener.
    pub(crate) registry_address: OnceLock<std::net::SocketAddr>,
    pub(crate) ingest_address: OnceLock<std::net::SocketAddr>,
    pub(crate) postgres_address: OnceLock<std::net::SocketAddr>,
    /// When this process last stopped accepting an old cluster secret.
    pub(crate) secret_retired: OnceLock<Mutex<std::time::Instant>>,
}

/// What replica repair and the scrub have done since the start.
#[derive(Default)]
pub struct RepairMetrics {
    /// Replicas that are damaged now.
    pub damaged: AtomicU64,
    /// Damaged replicas that were truncated, to be fetched again.
    pub repaired: Counter,
    pub scrubbed_bytes: Counter,
}

/// The components of a new node.
pub struct NodeParts {
    pub config: Config,
    pub clock: Arc<QuorumClock>,
    pub dirs: LogDirs,
    pub metadata: MetadataStore,
    pub runtime: Handle,
    pub blocking: Blocking,
    pub rng: Rng,
    pub dial: Arc<dyn Dialer>,
    pub process: Option<u64>,
    pub key_index_memory: KeyIndexMemory,
}

impl LocalNode {
    pub(crate) fn new(parts: NodeParts) -> LocalNode {
        let NodeParts {
            config,
            clock,
            dirs,
            metadata,
            runtime,
            blocking,
            mut rng,
            dial,
            process,
            key_index_memory,
        } = parts;

        config.apply_dynamic(&metadata.image());
        LocalNode {
            incarnation: crate::processes::with_process(new_id(&mut rng), process),
            directory_id: dirs.metadata().1,
            blocked_by_twin: Mutex::default(),
            closed_replicas: restored::ClosedReplicas::default(),
            held_leaders: held::HeldLeaders::default(),
            upgrade: OnceLock::new(),
            roles_assigned: AtomicBool::new(dirs.is_member()),
            config,
            clock: clock.clone(),
            quorum_clock: clock,
            dirs,
            metadata,
            partitions: Partitions::default(),
            key_index_memory,
            repairs: RepairMetrics::default(),
            stalled_replicas: AtomicU64::new(0),
            assigning: Mutex::default(),
            runtime,
            blocking,
            rng: Mutex::new(rng),
            dial,
            stopping: AtomicBool::new(false),
            failure: watch::Sender::new(None),
            embedded_name: OnceLock::new(),
            endpoints: Mutex::default(),
            registry_address: OnceLock::new(),
            ingest_address: OnceLock::new(),
            postgres_address: OnceLock::new(),
            secret_retired: OnceLock::new(),
        }
    }

    pub fn node_id(&self) -> i32 {
        self.config.node_id
    }

    pub(crate) fn set_addresses(&self, embedded_name: &str, endpoints: Vec<AdvertisedEndpoint>) {
        let _ = self.embedded_name.set(embedded_name.to_owned());
        self.set_endpoints(endpoints);
    }
    pub(crate) fn embedded_name(&self) -> &str {
        self.embedded_name.get().map_or("", |h| h)
    }
    /// The value for a client's `schema.registry.url`.
    pub(crate) fn registry_url(&self) -> Option<String> {
        Some(self.config.registry.first()?.http_url(*self.registry_address.get()?))
    }
    pub(crate) fn endpoints(&self) -> Vec<AdvertisedEndpoint> {
        self.endpoints.lock().clone()
    }
    pub(crate) fn set_endpoints(&self, endpoints: Vec<AdvertisedEndpoint>) {
        *self.endpoints.lock() = endpoints;
    }

    /// Reports a fatal error, upon which the node's owner closes it. The first error wins.
    pub(crate) fn fail(&self, reason: Error) {
        let set_once =
            |now: &mut Option<Error>| now.is_none() && now.replace(reason.clone()).is_none();
        if self.failure.send_if_modified(set_once) {
            tracing::error!("{reason}");
        }
    }
    /// Subscribes to [`Self::fail`].
    pub fn failure(&self) -> watch::Receiver<Option<Error>> {
        self.failure.subscribe()
    }

    pub(crate) fn set_stopping(&self) {
        self.stopping.store(true, Ordering::SeqCst);
    }
    pub fn stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    pub fn spawn_blocking<T: Send + 'static>(
        &self,
        f: impl FnOnce() -> T + Send + 'static,
    ) -> Task<T> {
        self.blocking.spawn(&self.runtime, f)
    }

    /// Partitions that are opened from now on wait for a role.
    pub(crate) fn expect_roles(&self) {
        self.roles_assigned.store(true, Ordering::Release);
    }

    /// Whether the image has caught up with this process's registration. Before that a member may
    /// be replaying the past, which must not change any partition's files.
    pub(crate) fn is_current(&self, image: &MetadataImage) -> bool {
        !self.dirs.is_member()
            || image.node(self.node_id()).is_some_and(|b| b.incarnation == self.incarnation)
    }

    /// The topic of this name.
    pub fn topic(&self, name: &str) -> Option<Arc<Topic>> {
        self.metadata.image().topic(name).cloned()
    }

    /// Opens the log on first use, without creating any file.
    pub fn partition(&self, topic: &str, partition: i32) -> Result<Arc<Partition>, Code> {
        let found = {
            let image = self.metadata.image();
            let topic = image.topic(topic).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
            self.partition_of(&image, topic, partition)?
        };
        self.ensure_recovered(&found);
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
        self.ensure_recovered(&found);
        Ok(found)
    }

    /// After an unclean shutdown, the first use recovers the log here, where no lock is held. After
    /// a clean one, loading takes microseconds and is done lazily.
    fn ensure_recovered(&self, partition: &Partition) {
        if !self.dirs.was_clean() {
            partition.recover(self.blocking);
        }
    }

    /// A partition of a topic of `image`, which the caller still holds.
    fn partition_of(
        &self,
        image: &MetadataImage,
        topic: &Topic,
        partition: i32,
    ) -> Result<Arc<Partition>, Code> {
        let state = usize::try_from(partition)
            .ok()
            .and_then(|p| topic.partitions.get(p))
            .ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;

        let open = || {
            let assigned = ReplicaDir::of(state, self.config.node_id);
            if let Some(dir) = self.dir_ignoring_case(topic, partition, assigned) {
                self.check_for_twin(image, dir, topic, partition)?;
            }
            self.dirs.partition(
                &topic.name,
                partition,
                topic.id,
                assigned,
                self.log_config(image, topic),
            )
        };

        let found = if let Some(found) = self.partitions.get(topic.id, partition) {
            Ok(found)
        } else if self.roles_assigned.load(Ordering::Acquire) {
            if !state.replicas.contains(&self.config.node_id) {
                return Err(Code::NOT_LEADER_OR_FOLLOWER);
            }
            // Opening would set aside the folder of a later topic with the same name.
            if !self.is_current(image)
                && self.dirs.has_topic_id_mismatch(&**self.metadata.disk(), topic, partition)
            {
                return Err(Code::NOT_LEADER_OR_FOLLOWER);
            }
            self.prepare_restored(image, (topic.id, partition), &open)?;
            // `cluster::roles` assigns its role.
            self.partitions.get_or_open_idle(topic.id, partition, state.leader_epoch, open)
        } else {
            self.prepare_restored(image, (topic.id, partition), &open)?;
            if self.held_leaders.contains((topic.id, partition)) {
                self.partitions.get_or_open_idle(topic.id, partition, state.leader_epoch, open)
            } else {
                self.partitions.get_or_open(topic.id, partition, state.leader_epoch, open)
            }
        };

        found.map_err(|e| {
            tracing::error!(topic = &*topic.name, partition, "a partition cannot be opened: {e}");
            e.code()
        })
    }

    pub(crate) fn log_config(&self, image: &MetadataImage, topic: &Topic) -> LogConfig {
        log_config(&self.config, image, Some(topic))
    }

    /// Applies the config changes in `records`, which are already in the image.
    pub(crate) fn reconfigure(&self, records: &[Record]) {
        for warning in config_warnings(records) {
            tracing::warn!("{warning}");
        }
        if self.config.given("wellhead.tier.connection").is_none()
            && let Some(topic) = records.iter().find_map(tiered_topic)
        {
            tracing::warn!(
                "{topic} has remote.storage.enable=true, but is not uploaded: set \
                 wellhead.tier.connection on all nodes"
            );
        }
        let mut all = false;
        let (mut topics, mut repurposed) = (BTreeSet::new(), BTreeSet::new());
        for r in records {
            match r {
                _ if r.is_bookkeeping() => repurposed.extend(r.repurposed_topic()),
                Record::Config { resource: Resource::Broker(_), .. } => all = true,
                Record::Config { resource: Resource::Topic(name), .. } => {
                    topics.insert(name.as_str());
                }
                _ => {}
            }
        }

        let image = self.metadata.image();
        let changed: Vec<_> = if all {
            self.config.apply_dynamic(&image);
            image.topics().collect()
        } else {
            let named = topics.iter().filter_map(|name| image.topic(name));
            named.chain(repurposed.iter().filter_map(|id| image.topic_by_id(*id))).collect()
        };
        for topic in changed {
            let indexes = 0..topic.partitions.len() as i32;
            for partition in indexes.filter_map(|index| self.partitions.get(topic.id, index)) {
                partition.log.set_config(self.log_config(&image, topic));
            }
        }
    }

    /// Once transactions, stored queries, share groups or tiered topics are in use, marks the
    /// directories so that earlier releases refuse them. After a failure, the next metadata change
    /// tries again.
    pub(crate) fn upgrade_data_format(&self) {
        let needed = {
            let image = self.metadata.image();
            if !self.is_current(&image) {
                return;
            } else if image.catalog().is_some() && image.check_sql_enabled().is_ok() {
                StoredFeatures::Catalog
            } else if image.archives().any(|(_, a)| !a.keeps_local) {
                StoredFeatures::Tiered
            } else if image.needs_format_3() {
                StoredFeatures::Transactions
            } else {
                StoredFeatures::Logs
            }
        };
        if needed <= self.dirs.format().features {
            return;
        }

        tracing::info!("features that earlier releases lack are in use: upgrading the data format");
        self.blocking.in_place(|| {
            match self.dirs.change_format(|format| DataFormat {
                features: needed.max(format.features),
                ..format
            }) {
                Ok(()) if self.dirs.format().member => {
                    self.dirs.back_up_identity(&**self.metadata.disk());
                }
                Ok(()) => {}
                Err(e) => tracing::warn!("cannot update the data format in meta.properties: {e}"),
            }
        });
    }

    /// Removes the files of deleted topics. Blocks on the disk.
    pub(crate) fn delete_files(&self, removed: &[(Arc<str>, TopicId, usize)]) {
        let all = removed
            .iter()
            .flat_map(|(_, id, partitions)| (0..*partitions as i32).map(|p| (*id, p)));
        let open: Vec<Arc<Partition>> =
            all.filter_map(|(id, p)| self.partitions.remove(id, p)).collect();
        removed.iter().for_each(|(_, id, _)| self.held_leaders.forget(*id));
        if let Err(e) = self.dirs.delete(removed) {
            tracing::warn!(
                topics = removed.len(),
                "cannot delete the files of deleted topics: {e}"
            );
        }
        for p in &open {
            p.waiters.wake();
        }
    }
}
