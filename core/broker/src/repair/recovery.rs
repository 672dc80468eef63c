//! Offline disaster recovery: a stopped member becomes the sole voter of a new quorum, like etcd's
//! `--force-new-cluster`. A new secret keeps the nodes of the old quorum out. Partition files are
//! not changed, and the old metadata is set aside.
//!
//! While the folder [`STAGING`] exists, the node refuses to start and the recovery can be repeated.

use super::shrink::{Outcome, SKIP, outcome, shrink};
use crate::cluster::{MetadataPublisher, check_supported};
use crate::config::Config;
use crate::inter_broker::secret::Token;
use crate::inter_broker::secret_file;
use crate::metadata::salvage::{self, STAGING, Salvaged};
use crate::metadata::{encode_snapshot, open_log};
use crate::storage::identity::{DataFormat, DirIdentity, backup, new_id};
use crate::storage::log_dirs::{LogDirPaths, open_error};
use crate::storage::preflight::metadata_log_limits;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use wellhead_base::btree::CollectBTree;
use wellhead_base::env::{Clock, Disk, OpenMode, Rng, SystemClock};
use wellhead_base::{Code, Error, Result};
use wellhead_log::{CommitMode, LogDir, LogDirOptions, LogError, OverlayDisk, real_disk};
use wellhead_quorum::{
    Blocking, Member, QUORUM_TOPIC, Quorum, QuorumDamage, QuorumOptions, QuorumTiming,
    is_initialized, under_repair,
};
use wellhead_state::image::{GroupDefaults, ImageSettings, METADATA_TOPIC, Record};

/// Options for [`recover`].
#[derive(Debug, Clone, Default)]
pub struct RecoveryOptions {
    /// The other nodes that survived. Each of them needs [`rejoin`].
    pub keep: Vec<i32>,
    /// Gives the cluster a new id: for a copy whose original still exists.
    pub new_cluster: bool,
    /// Without it, nothing is changed.
    pub execute: bool,
}

/// What a recovery does, or would do.
#[derive(Debug, Clone)]
pub struct RecoveryReport {
    pub node_id: i32,
    pub cluster_id: String,
    /// The last metadata record that this node has. Later changes are lost.
    pub metadata_offset: i64,
    pub metadata_timestamp_ms: i64,
    pub removed_nodes: Vec<i32>,
    /// Every partition, as `TOPIC-PARTITION`.
    pub partitions: Vec<(String, Outcome)>,
    /// Folders that the metadata does not assign to this node. The next start sets them aside.
    pub unknown_folders: Vec<String>,
}

/// Makes the stopped member in `dir` the first node of a recovered cluster. Blocks on the disk.
pub fn recover(
    dir: &Path,
    properties: &[(String, String)],
    options: &RecoveryOptions,
) -> Result<RecoveryReport> {
    let preview = StoppedMember::open(dir, properties, false)?;
    let mut found = preview.salvage()?;
    // The staged metadata has this, so it also holds if a recovery with a new id is repeated.
    if found.image.has_archives() {
        let folder = Record::archive_folder(found.image.archive_folder());
        found.image.replay(&folder).map_err(|e| Error::new(Code::FAIL, e.to_string()))?;
    }

    let survivors: BTreeSet<i32> =
        options.keep.iter().copied().chain([preview.me.node_id]).collect_btree();
    if let Some(id) = options.keep.iter().find(|id| found.image.node(**id).is_none()) {
        return Err(Error::invalid_arg(format!(
            "cannot keep node {id}: the metadata in {} has no such node",
            dir.display()
        )));
    }

    let mut report = preview.report(&found, &survivors);
    drop(preview);
    if !options.execute {
        return Ok(report);
    }
    if options.new_cluster {
        report.cluster_id = new_id(&mut Rng::seeded(random()?)).to_string();
    }

    let member = StoppedMember::open(dir, properties, true)?;
    let clock = Arc::new(SystemClock::default());
    let input = encode_snapshot(&found.image.snapshot(), found.timestamp_ms)?;
    member
        .stage(&format!("{:020}-{:010}.checkpoint", found.offset, found.epoch), &input)
        .map_err(failed)?;
    member.detach(&report.cluster_id)?;
    secret_file::read_or_create(member.root())?;

    let mut records = shrink(&found.image, &survivors);
    if found.image.has_archives() {
        records.extend(crate::tier::read_only());
    }
    let snapshot = encode_snapshot(&records, clock.wall_ms())?;

    // The quorum is written and not run, so it needs neither an image nor peers.
    let unused = Arc::new(MetadataPublisher(Weak::new()));
    let quorum = QuorumOptions {
        me: member.me.clone(),
        disk: member.disk.clone(),
        clock,
        blocking: Blocking::Inline,
        seed: 0,
        dir: member.dirs[0].clone(),
        metadata: open_log(&member.dirs[0], metadata_log_limits(&member.config))?,
        image: unused.clone(),
        peers: unused,
        times: QuorumTiming::default(),
    };

    let from = (found.offset, found.epoch.saturating_add(SKIP));
    Quorum::begin_recovered(&quorum, from, &snapshot).map_err(failed)?;
    member.finish().map_err(failed)?;
    Ok(report)
}

/// Moves another survivor to the recovered cluster that has this token. It keeps its partitions,
/// and fetches the metadata at its next start. Returns its node id. Blocks on the disk.
pub fn rejoin(
    dir: &Path,
    properties: &[(String, String)],
    token: &str,
    execute: bool,
) -> Result<i32> {
    let token = Token::parse(token).map_err(Error::invalid_arg)?;
    let preview = StoppedMember::open(dir, properties, false)?;
    let secret = secret_file::read(&*preview.disk, preview.root()).ok().flatten();
    let known = secret.is_some_and(|secret| token.secret.rotations_since(&secret).is_some());
    if token.cluster.is_empty() || known && !preview.disk.exists(&preview.root().join(STAGING)) {
        return Err(Error::invalid_arg(format!(
            "{} has this token already, or the token names no cluster: use the one that `wellhead \
             cluster token` prints on the recovered node",
            dir.display()
        )));
    }
    let node_id = preview.me.node_id;
    drop(preview);
    if execute {
        let member = StoppedMember::open(dir, properties, true)?;
        member.stage("rejoin", &[]).map_err(failed)?;
        member.detach(&token.cluster)?;
        secret_file::store(member.root(), &token)?;
        member.finish().map_err(failed)?;
    }
    Ok(node_id)
}

/// A member's locked data directories.
struct StoppedMember {
    disk: Arc<dyn Disk>,
    config: Config,
    /// The first one has the metadata.
    dirs: Vec<LogDir>,
    me: Member,
    cluster_id: String,
}

impl StoppedMember {
    /// Unless it is `writable`, all changes go to an overlay in memory.
    fn open(dir: &Path, properties: &[(String, String)], writable: bool) -> Result<Self> {
        check_supported()?;
        let config = Config::read(properties.iter().map(|(k, v)| (k, v)))?;
        let (places, real) = (LogDirPaths::new(dir, &config), real_disk());
        let mut paths: Vec<&PathBuf> = places.all().map(|(path, _)| path).collect();
        paths.sort_by_key(|path| (!is_initialized(&*real, path), **path != places.metadata));

        let meta = backup::meta_properties(&*real, paths[0])?;
        let node_id = meta.get("node.id").and_then(|id| id.parse().ok()).unwrap_or(config.node_id);
        let DirIdentity {
            format: DataFormat { member: true, .. },
            cluster: Some(cluster_id),
            directory: Some(directory_id),
            ..
        } = DirIdentity::read(paths[0], &meta, node_id)?
        else {
            return Err(Error::invalid_arg(format!(
                "{} is not the data directory of a cluster member. A single node needs no \
                 recovery: start it with `wellhead serve`",
                paths[0].display()
            )));
        };

        let disk: Arc<dyn Disk> =
            if writable { real.clone() } else { OverlayDisk::of(real.clone()) };
        let options = LogDirOptions {
            commit: CommitMode::Manual,
            replicated: true,
            mmap_indexes: false,
            journal_key: random()?,
            ..LogDirOptions::default()
        };

        let open = |path: &PathBuf| {
            if !super::is_member(path) {
                return Err(Error::invalid_arg(format!(
                    "{} holds no data of this node: mount it, or leave it out of log.dirs",
                    path.display()
                )));
            }
            let lock = path.join(".lock");
            if real.exists(&lock)
                && real.lock(&lock).is_err_and(|e| e.kind() == io::ErrorKind::WouldBlock)
            {
                return Err(open_error(path, &LogError::Locked(path.clone())));
            }
            LogDir::open(path, disk.clone(), Arc::new(SystemClock::default()), options.clone())
                .map_err(|e| open_error(path, &e))
        };

        let dirs = paths.into_iter().map(open).collect::<Result<_>>()?;
        let me = Member { node_id, directory_id, addresses: Vec::new() };
        Ok(Self { disk, config, dirs, me, cluster_id })
    }

    fn root(&self) -> &Path {
        self.dirs[0].path()
    }

    /// The newest metadata that can be read, also from what an unfinished repair has set aside.
    fn salvage(&self) -> Result<Salvaged> {
        let settings = ImageSettings {
            cluster_id: self.cluster_id.clone(),
            node_id: self.me.node_id,
            default_partitions: 1,
            default_replication_factor: Some(1),
            is_min_isr_configured: true,
            groups: GroupDefaults::default(),
        };
        let read = |name: &str, tail: &[u8]| {
            salvage::read(&*self.disk, &self.root().join(name), tail, &settings).map_err(failed)
        };
        if let Some(staged) = read(STAGING, &[])? {
            return Ok(staged);
        }
        let folder = format!("{METADATA_TOPIC}-0");
        let tail = Quorum::salvage(&self.disk, &self.dirs[0]).map_err(failed)?;
        let mut found = vec![read(&folder, &tail)?];
        if under_repair(&*self.disk, self.root()) {
            for (name, _) in self.disk.read_dir(self.root()).map_err(failed)? {
                let name = name.to_string_lossy();
                if name.starts_with(&folder) && name.ends_with("-stray") {
                    found.push(read(&name, &[])?);
                }
            }
        }
        let usable =
            found.into_iter().flatten().filter(|s| s.image.node(self.me.node_id).is_some());
        usable.max_by_key(|s| (s.epoch, s.offset)).ok_or_else(|| {
            Error::invalid_arg(format!(
                "{} has no readable cluster metadata that includes node {}: recover from another \
                 node or from a backup",
                self.root().display(),
                self.me.node_id
            ))
        })
    }

    fn report(&self, found: &Salvaged, survivors: &BTreeSet<i32>) -> RecoveryReport {
        let (image, me) = (&found.image, self.me.node_id);
        let missing: BTreeSet<_> =
            self.dirs.iter().flat_map(LogDir::partitions_missing).collect_btree();
        let others = survivors.iter().copied().filter(|id| *id != me).collect_btree();
        let mut partitions = Vec::new();
        for topic in image.topics() {
            for (i, p) in (0..).zip(&topic.partitions) {
                let gone = missing.contains(&(topic.name.to_string(), i));
                let outcome = outcome(p, if gone { &others } else { survivors });
                partitions.push((format!("{}-{i}", topic.name), outcome));
            }
        }
        let unknown = self.dirs.iter().flat_map(LogDir::partitions_on_disk).filter(|(topic, i)| {
            ![METADATA_TOPIC, QUORUM_TOPIC].contains(&topic.as_str())
                && image.partition(topic, *i).is_none_or(|p| !p.replicas.contains(&me))
        });
        RecoveryReport {
            node_id: me,
            cluster_id: self.cluster_id.clone(),
            metadata_offset: found.offset - 1,
            metadata_timestamp_ms: found.timestamp_ms,
            removed_nodes: image
                .nodes()
                .map(|b| b.id)
                .filter(|id| !survivors.contains(id))
                .collect(),
            partitions,
            unknown_folders: unknown.map(|(topic, i)| format!("{topic}-{i}")).collect(),
        }
    }

    fn stage(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let folder = self.root().join(STAGING);
        self.disk.create_dir_all(&folder)?;
        let file = self.disk.open(&folder.join("part"), OpenMode::Create)?;
        file.set_len(0)?;
        file.write_all_at(bytes, 0)?;
        file.sync_data()?;
        self.disk.rename(&folder.join("part"), &folder.join(name))?;
        self.disk.sync_dir(&folder)?;
        self.disk.sync_dir(self.root())
    }

    /// Sets aside all that ties the directories to the old quorum.
    fn detach(&self, cluster_id: &str) -> Result<()> {
        let log = open_log(&self.dirs[0], metadata_log_limits(&self.config))?;
        let reason = QuorumDamage::Quorum("replaced by a recovery".to_owned());
        Quorum::quarantine(&self.disk, &self.dirs[0], &log, &reason).map_err(failed)?;
        for name in [secret_file::NAME, "node.addresses"] {
            let path = self.root().join(name);
            let mut names = (1..u32::MAX).map(|n| self.root().join(format!("{name}.retired-{n}")));
            if self.disk.exists(&path)
                && let Some(aside) = names.find(|p| !self.disk.exists(p))
            {
                self.disk.rename(&path, &aside).map_err(failed)?;
            }
        }
        for dir in &self.dirs {
            let mut meta = backup::meta_properties(&*self.disk, dir.path())?;
            meta.insert("cluster.id".to_owned(), cluster_id.to_owned());
            dir.set_meta_properties(&meta)?;
            // It has the old cluster id. The next registration writes it again.
            let copy = dir.path().join(backup::NAME);
            if self.disk.exists(&copy) {
                self.disk.remove_file(&copy).map_err(failed)?;
                self.disk.sync_dir(dir.path()).map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Leaves no clean-shutdown marker, so that the next start checks the logs.
    fn finish(self) -> io::Result<()> {
        self.disk.remove_dir_all(&self.root().join(STAGING))?;
        self.disk.sync_dir(self.root())
    }
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn failed(e: io::Error) -> Error {
    Error::new(Code::FS, format!("the recovery failed: {e}. Fix the cause and run it again"))
}

fn random() -> Result<u64> {
    getrandom::u64().map_err(|e| {
        Error::new(Code::FAIL, format!("cannot get random bytes from the operating system: {e}"))
    })
}
