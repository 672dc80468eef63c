//! A node's startup and shutdown order.
//!
//! Simulations open the same node with another [`Env`]: an in-memory disk, a virtual clock, and
//! inline commits and blocking work.

use crate::task::blocking::Blocking;
use wellhead_net::task::Task;

use crate::clock::QuorumClock;
use crate::cluster::Cluster;
use crate::config::Config;
use crate::metadata::{MetadataStore, open_log};
use crate::network::dial::Dialer;
use crate::network::listeners::AdvertisedEndpoint;
use crate::node::{Node, NodeParts};
use crate::server::background;
use crate::storage::log_dirs::{LogDirPaths, LogDirs};
use crate::storage::preflight::{
    PreflightReport, check, metadata_log_limits, offline_warnings, quorum_error,
};
use crate::tier::TierEnv;
use std::path::Path;
use std::sync::Arc;
use tokio::runtime::Handle;
use wellhead_base::Result;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{Clock, Disk, Rng};
use wellhead_log::{CommitMode, KeyIndexMemory, LogDirOptions, LogError};
use wellhead_quorum::Quorum;
use wellhead_state::image::MetadataImage;

/// A graceful shutdown writes a snapshot after this much growth, to speed up the next start.
const SNAPSHOT_AT_CLOSE_BYTES: u64 = 256 * 1024;

/// A node's external dependencies.
pub struct Env {
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub rng: Rng,
    pub runtime: Handle,
    pub blocking: Blocking,
    pub commit: CommitMode,
    /// The process's file descriptor limit.
    pub open_files: u64,
    pub dial: Arc<dyn Dialer>,
    /// The id that clients in this process send. None if it has no clients.
    pub process: Option<u64>,
    /// Replaces `wellhead.tier.connection`.
    pub tier: Option<TierEnv>,
}

/// How many partitions may have unsynced files. Each holds up to three descriptors, and together
/// they get a third of the limit.
fn journal_partitions(open_files: u64) -> usize {
    (open_files / 9).clamp(20, 4_000) as usize
}

/// Opens the metadata store from what the preflight check has replayed.
fn open_metadata(
    dirs: &LogDirs,
    config: &Config,
    report: PreflightReport,
    disk: Arc<dyn Disk>,
    clock: Arc<QuorumClock>,
    rng: &mut Rng,
) -> Result<MetadataStore> {
    let (dir, _) = dirs.metadata();
    let limits = metadata_log_limits(config);
    if let Some(damage) = &report.damage {
        tracing::warn!("{damage}");
        Quorum::quarantine(&disk, dir, &*open_log(dir, limits)?, damage)
            .map_err(|e| quorum_error(&e))?;
    }

    if dirs.is_member() {
        clock.require_quorum();
        // The image is empty, unless the first join was interrupted.
        let mut image = report.metadata.image;
        if bugs::on(Bug::FirstJoinForgetsTopics) {
            image = MetadataImage::new(image.settings().clone());
        }
        let seed = Rng::seeded(rng.next_u64());
        return MetadataStore::of_member(dir, disk, clock, image, limits, seed);
    }

    for (log, topic, partition) in dirs.stray_duplicates(&*disk, &report.metadata.image)? {
        tracing::warn!(
            "{} has {topic}-{partition} of a deleted topic; it is set aside",
            log.path().display()
        );
        log.clear(&[(topic, partition)])?;
    }
    MetadataStore::open(dir, disk, clock, report.metadata, limits, Rng::seeded(rng.next_u64()))
}

impl Node {
    /// Opens or creates the data directories and loads the metadata, without starting any task. A
    /// rejected directory is left unchanged. Blocks on the disk.
    pub fn open(dir: &Path, config: Config, env: Env) -> Result<Arc<Node>> {
        let Env {
            disk,
            clock,
            mut rng,
            runtime,
            blocking,
            commit,
            open_files,
            dial,
            process,
            tier,
        } = env;
        let tier = tier.map_or_else(|| TierEnv::of(&config), |tier| Ok(Some(tier)))?;
        // Apache Kafka's controllers cannot be asked for their time.
        let skew_max_ms = if config.kafka_controllers.is_empty() {
            config.int("wellhead.clock.skew.max.ms")
        } else {
            -1
        };
        let quorum_clock = Arc::new(QuorumClock::new(clock, skew_max_ms));
        let clock: Arc<dyn Clock> = quorum_clock.clone();

        let paths = LogDirPaths::new(dir, &config);
        let options = LogDirOptions {
            commit,
            // The rest is for sockets and unsynced files.
            open_files_max: (open_files / 4).clamp(16, 512) as usize,
            checkpoint_interval_ms: config.int("log.flush.offset.checkpoint.interval.ms").max(1),
            journal_partitions_max: (journal_partitions(open_files) / paths.dirs.len()).max(1),
            journal_key: rng.next_u64(),
            dedupe_buffer_bytes: config.int("log.cleaner.dedupe.buffer.size") as usize,
            reserve_bytes: config.int("wellhead.disk.reserve.bytes") as u64,
            key_index_memory: KeyIndexMemory::new(
                config.int("wellhead.key.index.memory.bytes") as usize
            ),
            ..options(&config)
        };
        let mut report = check(&paths, &config, &disk, &clock, &options, &mut rng.clone())?;
        let mut dirs = LogDirs::open(
            &paths,
            &disk,
            &clock,
            &options,
            config.node_id,
            config.joining_cluster_id.as_deref(),
            &mut rng,
        )?;
        dirs.set_kafka_dirs(&report.metadata.directories);

        let lost_identity = report.lost_identity.take();
        let metadata = open_metadata(&dirs, &config, report, disk, quorum_clock.clone(), &mut rng)
            .inspect_err(|_| drop(dirs.close()))?;
        for warning in offline_warnings(&dirs, &metadata.image()) {
            tracing::error!("{warning}");
        }
        if let Some(warning) = lost_identity {
            tracing::warn!("{warning}");
        }

        dirs.fill_reserves();
        Ok(Node::new(
            NodeParts {
                key_index_memory: options.key_index_memory.clone(),
                config,
                clock: quorum_clock,
                dirs,
                metadata,
                runtime,
                blocking,
                rng,
                dial,
                process,
            },
            tier,
        ))
    }

    /// A dry run of [`Self::open`]: returns its error or its warnings. Blocks on the disk.
    pub fn inspect(
        dir: &Path,
        config: &Config,
        disk: &Arc<dyn Disk>,
        clock: &Arc<dyn Clock>,
        mut rng: Rng,
    ) -> Result<Vec<String>> {
        let report =
            check(&LogDirPaths::new(dir, config), config, disk, clock, &options(config), &mut rng)?;
        Ok(report
            .offline
            .into_iter()
            .chain(report.lost_identity)
            .chain(report.damage.map(|d| d.to_string()))
            .collect())
    }

    /// Records the node's embedded name and endpoints once they are bound. A member then opens its
    /// quorum.
    pub async fn listens(
        self: &Arc<Self>,
        home: &str,
        endpoints: Vec<AdvertisedEndpoint>,
    ) -> Result<()> {
        self.set_addresses(home, endpoints);
        if self.member() { Cluster::resume(&self.membership).await } else { Ok(()) }
    }

    /// Starts the background tasks. Pass them to [`Self::close`].
    pub fn start(self: &Arc<Self>) -> Vec<Task<()>> {
        self.upgrade_data_format();
        self.coordinator.runtime.start();
        let mut tasks = background::start(self);
        tasks.extend(self.transactions.start(&self.coordinator));
        tasks.push(self.shares.start());
        tasks.extend(self.tier.start());
        if let Some(cluster) = self.cluster() {
            cluster.start();
        }
        tasks
    }

    /// Controlled shutdown: moves leadership away while clients are still being served.
    pub async fn hand_over(&self) {
        if let Some(cluster) = self.cluster() {
            // If all nodes stop at once, no successor uploads these records.
            self.tier.finish().await;
            cluster.controlled_shutdown().await;
        } else if self.transactions.open_transactions() > 0 {
            // The stop may interrupt a transaction's markers, and then no point can follow it.
            self.tier.finish().await;
        }
    }

    /// Syncs and unlocks the directories. Call it after `begin_stop`, with no request in flight.
    pub async fn close(
        self: &Arc<Self>,
        tasks: impl IntoIterator<Item = &Task<()>>,
    ) -> Result<(), LogError> {
        self.tier.finish().await;
        let tier = self.tier.clone();
        let _ = self.spawn_blocking(move || tier.store_archives()).await;
        tasks.into_iter().for_each(Task::abort);
        self.tier.stop();
        tokio::join!(
            self.transactions.runtime.stop(),
            self.coordinator.runtime.stop(),
            self.shares.stop()
        );
        match self.cluster() {
            Some(cluster) => cluster.close().await,
            None => self.metadata.snapshot_if_grown(SNAPSHOT_AT_CLOSE_BYTES).await,
        }
        let node = self.clone();
        let closed = self
            .spawn_blocking(move || {
                // Waits for a replica that is switching to another log directory.
                drop(node.assigning.lock());
                node.dirs.close()
            })
            .await;
        closed.unwrap_or_else(|e| Err(LogError::Offline(e.to_string().into())))
    }
}

fn options(config: &Config) -> LogDirOptions {
    LogDirOptions {
        // An I/O error on a memory map kills the process, which may be an embedding application.
        mmap_indexes: false,
        journal_bytes: config.int("wellhead.journal.bytes").max(0) as u64,
        ..LogDirOptions::default()
    }
}
