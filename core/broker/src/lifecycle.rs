//! How a node comes up and goes down: what it gets from outside, the order in which its parts open
//! and close. Owns: that order. Does not own: what is refused (`look`), listeners (`broker`), and
//! what runs between (`node`).
//!
//! The seeded simulation opens the same node on another [`Env`]: a disk in memory, a clock and a
//! runtime that stand still until they are told to move, commits and blocking work in line.

pub use crate::blocking::Blocking;

use crate::background;
use crate::cluster::Cluster;
use crate::config::Config;
use crate::dial::Dialer;
use crate::listeners::AdvertisedEndpoint;
use crate::log_dirs::{LogDirPaths, LogDirs};
use crate::metadata::{MetadataStore, open_log};
use crate::node::{Node, NodeParts};
use crate::preflight::{check, metadata_log_limits, offline_warnings, quorum_error};
use std::path::Path;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use wellhead_base::Result;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{Clock, Disk, Rng};
use wellhead_log::{CommitMode, LogDirOptions, LogError};
use wellhead_quorum::Quorum;
use wellhead_state::image::MetadataImage;

/// At an orderly end the metadata log is snapshotted when it has grown by this much, so that the
/// next start reads little.
const SNAPSHOT_AT_CLOSE_BYTES: u64 = 256 * 1024;

/// What a node gets from outside.
pub struct Env {
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub rng: Rng,
    pub runtime: Handle,
    pub blocking: Blocking,
    pub commit: CommitMode,
    /// How many files the process may have open.
    pub open_files: u64,
    /// How it reaches other nodes.
    pub dial: Arc<dyn Dialer>,
}

/// How many partitions may wait for their own sync: each keeps up to three files open, and a third
/// of what the process may have open is theirs.
fn journal_partitions(open_files: u64) -> usize {
    (open_files / 9).clamp(20, 4_000) as usize
}

impl Node {
    /// Opens `dir` (made if needed), and all of `log.dirs` where it is one of them: locks,
    /// checkpoints, identity, metadata. Nothing runs yet. A directory that is refused is left as it
    /// was found. Blocks on the disk.
    pub fn open(dir: &Path, config: Config, env: Env) -> Result<Arc<Node>> {
        let Env { disk, clock, mut rng, runtime, blocking, commit, open_files, dial } = env;
        let paths = LogDirPaths::new(dir, &config);
        let options = LogDirOptions {
            commit,
            // Sockets and files that wait for their sync have the others.
            open_files_max: (open_files / 4).clamp(16, 512) as usize,
            checkpoint_interval_ms: config.int("log.flush.offset.checkpoint.interval.ms").max(1),
            journal_partitions_max: (journal_partitions(open_files) / paths.dirs.len()).max(1),
            journal_key: rng.next_u64(),
            dedupe_buffer_bytes: config.int("log.cleaner.dedupe.buffer.size") as usize,
            ..options(&config)
        };
        let report = check(&paths, &config, &disk, &clock, &options, &mut rng.clone())?;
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
        let opened = (|| {
            if let Some(damage) = &report.damage {
                tracing::warn!("{damage}");
                let (dir, _) = dirs.metadata();
                Quorum::quarantine(
                    &disk,
                    dir,
                    &*open_log(dir, metadata_log_limits(&config))?,
                    damage,
                )
                .map_err(|e| quorum_error(&e))?;
            }
            if dirs.is_member() {
                // The image is empty, unless the first join was interrupted.
                let mut image = report.metadata.image;
                if bugs::on(Bug::FirstJoinForgetsTopics) {
                    image = MetadataImage::new(image.settings().clone());
                }
                let seed = Rng::seeded(rng.next_u64());
                return MetadataStore::of_member(
                    dirs.metadata().0,
                    disk,
                    clock.clone(),
                    image,
                    metadata_log_limits(&config),
                    seed,
                );
            }
            for (log, topic, partition) in dirs.stray_duplicates(&*disk, &report.metadata.image)? {
                tracing::warn!(
                    "{} has {topic}-{partition} of a topic that was deleted; it is put aside",
                    log.path().display()
                );
                log.clear(&[(topic, partition)])?;
            }
            MetadataStore::open(
                dirs.metadata().0,
                disk,
                clock.clone(),
                report.metadata,
                metadata_log_limits(&config),
                Rng::seeded(rng.next_u64()),
            )
        })();
        match opened {
            Ok(metadata) => {
                for warning in offline_warnings(&dirs, &metadata.image()) {
                    tracing::error!("{warning}");
                }
                if let Some(warning) = report.lost_identity {
                    tracing::warn!("{warning}");
                }
                Ok(Node::new(NodeParts {
                    config,
                    clock,
                    dirs,
                    metadata,
                    runtime,
                    blocking,
                    rng,
                    dial,
                }))
            }
            Err(e) => {
                let _ = dirs.close();
                Err(e)
            }
        }
    }

    /// What [`Self::open`] would say of these directories, which stay as they are: the error that
    /// it would fail with, or what it would warn of, a sentence each. Blocks on the disk.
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

    /// The node can be reached: in its own process by the name `home`, by others at `spots`. A
    /// member opens its part of the cluster now.
    pub async fn listens(
        self: &Arc<Self>,
        home: &str,
        endpoints: Vec<AdvertisedEndpoint>,
    ) -> Result<()> {
        self.set_addresses(home, endpoints);
        if self.member() { Cluster::resume(&self.membership).await } else { Ok(()) }
    }

    /// Starts what the node does by itself. Requests are answered from here on. The tasks end by
    /// `close`.
    pub fn start(self: &Arc<Self>) -> Vec<JoinHandle<()>> {
        {
            let _context = self.runtime.enter();
            self.coordinator.start(self);
        }
        let tasks = background::start(self);
        if let Some(cluster) = self.cluster() {
            cluster.start();
        }
        tasks
    }

    /// Before the orderly end, while clients are still served: other nodes take over what this one
    /// leads.
    pub async fn hand_over(&self) {
        if let Some(cluster) = self.cluster() {
            cluster.controlled_shutdown().await;
        }
    }

    /// The orderly end, after `begin_stop` and when no request is under way any more: everything
    /// durable, the directory unlocked.
    pub async fn close(self: &Arc<Self>, tasks: &[JoinHandle<()>]) -> Result<(), LogError> {
        tasks.iter().for_each(JoinHandle::abort);
        self.coordinator.stop().await;
        match self.cluster() {
            Some(cluster) => cluster.close().await,
            None => self.metadata.snapshot_if_grown(SNAPSHOT_AT_CLOSE_BYTES).await,
        }
        let node = self.clone();
        let closed = self.spawn_blocking(move || node.dirs.close()).await;
        closed.unwrap_or_else(|e| Err(LogError::Offline(e.to_string().into())))
    }
}

fn options(config: &Config) -> LogDirOptions {
    LogDirOptions {
        // An I/O error on a map ends the process, which may be somebody else's program.
        mmap_indexes: false,
        journal_bytes: config.int("wellhead.journal.bytes").max(0) as u64,
        ..LogDirOptions::default()
    }
}
