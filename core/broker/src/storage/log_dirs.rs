//! A node's log directories (Kafka's `LogManager`, with JBOD).
//!
//! A partition belongs to the directory that has its files. Without files, it belongs to the
//! directory in `PartitionRecord.directories`, or else to the first. So a missing directory takes
//! only its own partitions offline, and they are never recreated empty.
//!
//! In a cluster, a replica that is not needed for durability may be fetched again into another
//! directory. New replicas are placed round-robin and reported to the controller
//! (`cluster::dir_assignments`).

use super::process_files::OwnerRecord;
use crate::config::Config;
use crate::storage::identity::{DataFormat, DirIdentity, FORMAT_KEY, backup, new_id};
use crate::storage::moves::ReplicaMoves;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_base::env::{Clock, Disk, Rng};
use wellhead_base::error::Cause;
use wellhead_base::meter::HistogramSnapshot;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::{
    LogConfig, LogDir, LogDirOptions, LogError, PartitionLog, preflight, recover_moves,
};
use wellhead_state::image::{METADATA_TOPIC, MetadataImage, Partition, Topic};

/// The paths of a node's directories.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogDirPaths {
    /// For partitions; distinct and not empty.
    pub dirs: Vec<PathBuf>,
    /// For the metadata log.
    pub metadata: PathBuf,
}

impl LogDirPaths {
    /// All of `log.dirs` if it contains `dir`, otherwise only `dir`.
    pub fn new(dir: &Path, config: &Config) -> LogDirPaths {
        let mut dirs: Vec<PathBuf> = Vec::new();
        if config.log_dirs.iter().any(|d| d == dir) {
            for d in &config.log_dirs {
                if !dirs.contains(d) {
                    dirs.push(d.clone());
                }
            }
        } else {
            dirs.push(dir.to_owned());
        }
        let metadata = config.metadata_log_dir.clone().unwrap_or_else(|| dirs[0].clone());
        LogDirPaths { dirs, metadata }
    }
    /// Each path, and whether it may hold partitions.
    pub fn all(&self) -> impl Iterator<Item = (&PathBuf, bool)> {
        let apart = (!self.dirs.contains(&self.metadata)).then_some((&self.metadata, false));
        self.dirs.iter().map(|d| (d, true)).chain(apart)
    }
}

/// A local replica's directory according to the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaDir {
    /// Zero if unassigned.
    pub directory: TopicId,
    /// The replica is new or not needed for durability, so it may start empty.
    pub fresh: bool,
}

impl ReplicaDir {
    pub fn of(p: &Partition, node: i32) -> ReplicaDir {
        ReplicaDir {
            directory: p.directory_of(node),
            fresh: p.partition_epoch == 0 || !p.counts_on(node),
        }
    }
}

/// One directory.
pub struct DataDir {
    pub path: PathBuf,
    /// Its `directory.id`; zero if `meta.properties` is unreadable.
    pub id: TopicId,
    /// False for a dedicated metadata directory.
    takes_partitions: bool,
    pub log: Result<LogDir, LogError>,
}

/// All directories of a node, including offline ones.
pub struct LogDirs {
    all: Vec<DataDir>,
    metadata: usize,
    cluster_id: String,
    member: bool,
    /// It became a member since it was opened.
    joined: AtomicBool,
    /// Locked while `meta.properties` is rewritten.
    format: Mutex<DataFormat>,
    /// Some of the Kafka broker's directories are missing, and may hold any partition that is not
    /// found.
    kafka_dirs_missing: bool,
    pub(crate) moves: ReplicaMoves,
}

impl DataDir {
    pub fn is_online(&self) -> bool {
        self.log.as_ref().is_ok_and(|l| l.offline().is_none())
    }
}

impl LogDirs {
    /// Locks and opens the directories. One that fails is kept as offline, unless it has the
    /// metadata. New directories get the cluster id `joins`. Blocks on the disk.
    pub fn open(
        paths: &LogDirPaths,
        disk: &Arc<dyn Disk>,
        clock: &Arc<dyn Clock>,
        options: &LogDirOptions,
        node_id: i32,
        joins: Option<&str>,
        rng: &mut Rng,
    ) -> Result<LogDirs> {
        let mut known = Vec::new();
        // Checks all identities first, so that a foreign directory does not leave the others
        // needing recovery.
        for (path, _) in paths.all() {
            known.push(match backup::meta_properties(&**disk, path) {
                Ok(meta) => Ok((DirIdentity::read(path, &meta, node_id)?, meta)),
                Err(e) => Err(e),
            });
        }
        let identities = paths
            .all()
            .zip(&known)
            .filter_map(|((path, _), known)| Some((path.as_path(), &known.as_ref().ok()?.0)));
        let cluster_id = common_cluster_id(identities)?
            .or(joins)
            .map_or_else(|| new_id(rng).to_string(), str::to_owned);

        let member =
            joins.is_some() || known.iter().flatten().any(|(identity, _)| identity.format.member);
        let features = known.iter().flatten().map(|(identity, _)| identity.format.features).max();
        let format = DataFormat { member, features: features.unwrap_or_default() };
        let options = LogDirOptions { replicated: member, ..options.clone() };

        let mut all: Vec<DataDir> = Vec::new();
        for ((path, takes_partitions), known) in paths.all().zip(known) {
            let mut id = TopicId::ZERO;
            let log = known.and_then(|(mut identity, meta)| {
                id = *identity.directory.get_or_insert_with(|| new_id(rng));
                identity.cluster = Some(cluster_id.clone());
                identity.node = Some(node_id);
                identity.format = format;
                let log = LogDir::open(path, disk.clone(), clock.clone(), options.clone())?;
                let damaged = backup::set_damaged_aside(&**disk, path);
                if let Some(new) = identity.complete(&meta).or(damaged.then_some(meta)) {
                    log.set_meta_properties(&new)?;
                }
                Ok(log)
            });
            // Another broker is running, which is not a disk failure.
            if let Err(e @ LogError::Locked(_)) = &log {
                close_all(&all);
                return Err(open_error(path, e));
            }
            all.push(DataDir { path: path.clone(), id, takes_partitions, log });
        }

        let mut dirs = LogDirs {
            all,
            metadata: 0,
            cluster_id,
            member,
            joined: AtomicBool::new(false),
            format: Mutex::new(format),
            kafka_dirs_missing: false,
            moves: ReplicaMoves::default(),
        };
        match dirs.find_metadata(paths) {
            Ok(at) => dirs.metadata = at,
            Err(e) => {
                close_all(&dirs.all);
                return Err(e);
            }
        }

        let online: Vec<&LogDir> = dirs.online().map(|(_, log)| log).collect();
        if dirs.is_jbod()
            && let Err(e) = recover_moves(&online, online.len() == dirs.all.len())
        {
            tracing::error!("cannot resolve an interrupted move between log directories: {e}");
        }
        Ok(dirs)
    }

    /// The directory that has the metadata, or is to have them in a new cluster.
    fn find_metadata(&self, paths: &LogDirPaths) -> Result<usize> {
        let named =
            self.all.iter().position(|d| d.path == paths.metadata).expect("it is one of them");
        let with: Vec<usize> = (0..self.all.len())
            .filter(|i| self.all[*i].log.as_ref().is_ok_and(|l| l.has(METADATA_TOPIC, 0)))
            .collect();
        match with[..] {
            [] => match self.all.iter().find_map(|d| Some((d, d.log.as_ref().err()?))) {
                // The metadata may be in the failed directory.
                Some((failed, e)) => Err(open_error(&failed.path, e)),
                None => Ok(named),
            },
            [one] => {
                if let Err(e) = &self.all[named].log {
                    return Err(open_error(&self.all[named].path, e));
                }
                if one != named {
                    tracing::warn!(
                        "the cluster's metadata stays in its current directory {}",
                        self.all[one].path.display()
                    );
                }
                Ok(one)
            }
            [one, other, ..] => {
                Err(duplicate_error(METADATA_TOPIC, 0, &self.all[one].path, &self.all[other].path))
            }
        }
    }

    /// Fails if a partition is in two directories. Returns duplicates that belong to a deleted
    /// topic, which a directory can bring back after being offline.
    pub fn stray_duplicates(
        &self,
        disk: &dyn Disk,
        image: &MetadataImage,
    ) -> Result<Vec<(LogDir, String, i32)>> {
        let mut paths: BTreeMap<(String, i32), Vec<(&Path, &LogDir)>> = BTreeMap::new();
        if self.online().count() > 1 {
            for (path, log) in self.online() {
                log.partitions_on_disk()
                    .into_iter()
                    .for_each(|p| paths.entry(p).or_default().push((path, log)));
            }
        }
        let mut leftovers = Vec::new();
        for ((topic, partition), at) in paths.into_iter().filter(|(_, at)| at.len() > 1) {
            let Some(id) = image.topic(&topic).map(|t| t.id) else { continue };
            let mut ours: Vec<&Path> = Vec::new();
            for (path, log) in at {
                match preflight::topic_id(disk, &path.join(format!("{topic}-{partition}")))? {
                    Some(other) if other != id => {
                        leftovers.push((log.clone(), topic.clone(), partition));
                    }
                    _ => ours.push(path),
                }
            }
            if let [one, other, ..] = ours[..] {
                return Err(duplicate_error(&topic, partition, one, other));
            }
        }
        Ok(leftovers)
    }

    /// Records the directory ids that the Apache Kafka broker had registered.
    pub fn set_kafka_dirs(&mut self, ids: &BTreeSet<TopicId>) {
        self.kafka_dirs_missing = ids.iter().any(|id| self.all.iter().all(|d| d.id != *id));
    }

    fn online(&self) -> impl Iterator<Item = (&Path, &LogDir)> {
        self.all.iter().filter_map(|d| Some((&*d.path, d.log.as_ref().ok()?)))
    }

    pub fn all(&self) -> &[DataDir] {
        &self.all
    }
    /// Whether there are several directories.
    pub fn is_jbod(&self) -> bool {
        self.all.len() > 1
    }
    /// Whether any of them has one folder for names that differ only in case.
    pub(crate) fn ignores_case(&self) -> bool {
        self.online().any(|(_, log)| log.ignores_case())
    }
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }
    /// Whether the node was a cluster member when it was opened.
    pub fn is_member(&self) -> bool {
        self.member
    }
    /// The broker epoch at the last clean shutdown, or -1.
    pub fn previous_broker_epoch(&self) -> i64 {
        self.metadata().0.previous_epoch()
    }
    /// Sets the epoch for the clean shutdown marker, which certifies that the logs are complete.
    pub fn record_broker_epoch(&self, epoch: i64) {
        if self.offline().is_none() {
            self.online().for_each(|(_, log)| log.set_broker_epoch(epoch));
        }
    }
    /// Durable. Blocks on the disk.
    pub fn mark_as_member(&self) -> Result<(), LogError> {
        self.change_format(|format| DataFormat { member: true, ..format })?;
        self.online().for_each(|(_, log)| log.set_replicated());
        self.joined.store(true, Ordering::Release);
        Ok(())
    }
    pub(crate) fn format(&self) -> DataFormat {
        *self.format.lock()
    }
    /// Durable. Blocks on the disk.
    pub(crate) fn change_format(
        &self,
        change: impl Fn(DataFormat) -> DataFormat,
    ) -> Result<(), LogError> {
        let mut format = self.format.lock();
        let next = change(*format);
        for (_, log) in self.online() {
            let mut meta = log.meta_properties()?;
            meta.insert(FORMAT_KEY.to_owned(), next.number().to_string());
            log.set_meta_properties(&meta)?;
        }
        *format = next;
        Ok(())
    }
    /// Refreshes each directory's copy of its `meta.properties`. Blocks on the disk.
    pub(crate) fn back_up_identity(&self, disk: &dyn Disk) {
        for (path, _) in self.online() {
            if let Err(e) = backup::write(disk, path) {
                tracing::warn!("cannot write {}: {e}", path.join(backup::NAME).display());
            }
        }
    }
    /// The metadata directory and its id.
    pub fn metadata(&self) -> (&LogDir, TopicId) {
        let dir = &self.all[self.metadata];
        (dir.log.as_ref().expect("without it the node does not start"), dir.id)
    }

    /// The directory that has this partition or should get it.
    pub fn dir_for(
        &self,
        topic: &str,
        partition: i32,
        assigned: ReplicaDir,
    ) -> Result<&DataDir, LogError> {
        let has = |d: &&DataDir| d.log.as_ref().is_ok_and(|l| l.has(topic, partition));
        // Prefers the assigned directory: a remounted disk may have an older copy.
        if let Some(dir) = self
            .all
            .iter()
            .filter(|d| d.id == assigned.directory)
            .find(has)
            .or_else(|| self.all.iter().find(has))
        {
            return Ok(dir);
        }

        let offline = |reason: String| Err(LogError::Offline(reason.into()));
        if !assigned.directory.is_zero() {
            return match self.all.iter().find(|d| d.id == assigned.directory) {
                Some(dir) if dir.log.is_ok() => Ok(dir),
                _ => offline(format!(
                    "it is in the directory with the id {}, which is not among log.dirs or \
                     cannot be opened",
                    assigned.directory
                )),
            };
        }

        if (self.member || self.joined.load(Ordering::Acquire)) && self.is_jbod() {
            return self.round_robin(topic, partition, assigned.fresh);
        }
        if self.kafka_dirs_missing {
            return offline(
                "it is in one of the Kafka broker's directories, which is not among log.dirs"
                    .to_owned(),
            );
        }

        match self.all.iter().find(|d| d.takes_partitions) {
            Some(DataDir { log: Err(e), path, .. }) => {
                offline(format!("{} cannot be opened: {e}", path.display()))
            }
            Some(dir) => Ok(dir),
            None => offline("there is no directory for partitions".to_owned()),
        }
    }

    /// The directory for a replica without files; deterministic for a given set of directories.
    fn round_robin(&self, topic: &str, partition: i32, fresh: bool) -> Result<&DataDir, LogError> {
        if !fresh && let Some(failed) = self.all.iter().find(|d| !d.is_online()) {
            return Err(LogError::Offline(
                format!("it may be in {}, which is out of service", failed.path.display()).into(),
            ));
        }
        let takes: Vec<&DataDir> =
            self.all.iter().filter(|d| d.takes_partitions && d.is_online()).collect();
        let first =
            topic.bytes().fold(0usize, |sum, b| sum.wrapping_mul(31).wrapping_add(usize::from(b)));
        let at =
            first.wrapping_add(usize::try_from(partition).unwrap_or(0)).checked_rem(takes.len());
        at.map(|at| takes[at])
            .ok_or_else(|| LogError::Offline("no directory for partitions is in service".into()))
    }

    /// The id of the directory at `path`, if replicas can move there.
    pub(crate) fn destination(&self, path: &Path) -> Result<TopicId, Code> {
        let path = wellhead_base::paths::resolve(path);
        let dir = self
            .all
            .iter()
            .find(|d| d.takes_partitions && d.path == path)
            .ok_or(Code::LOG_DIR_NOT_FOUND)?;
        if dir.is_online() { Ok(dir.id) } else { Err(Code::KAFKA_STORAGE_ERROR) }
    }

    pub fn dir_id_of(&self, log: &PartitionLog) -> Option<TopicId> {
        self.all.iter().find(|d| log.path().parent() == Some(&*d.path)).map(|d| d.id)
    }

    /// Opens a partition's log in the directory from [`Self::dir_for`].
    pub fn partition(
        &self,
        topic: &str,
        partition: i32,
        id: TopicId,
        assigned: ReplicaDir,
        config: LogConfig,
    ) -> Result<Arc<PartitionLog>, LogError> {
        match &self.dir_for(topic, partition, assigned)?.log {
            Ok(log) => log.partition(topic, partition, id, config),
            Err(e) => Err(e.clone()),
        }
    }

    /// A warning about partitions whose directory is missing.
    pub fn describe_offline(&self, image: &MetadataImage) -> Option<String> {
        let me = image.settings().node_id;
        let partitions = image.topics().flat_map(|t| {
            t.partitions
                .iter()
                .enumerate()
                .map(move |(i, p)| (&t.name, i as i32, ReplicaDir::of(p, me)))
        });
        let mut lost = partitions.filter_map(|(topic, i, assigned)| {
            Some((topic, i, self.dir_for(topic, i, assigned).err()?))
        });
        let (topic, i, reason) = lost.next()?;
        let more = lost.count();
        let reason = match reason {
            LogError::Offline(reason) => reason.to_string(),
            other => other.to_string(),
        };
        let others =
            if more == 0 { String::new() } else { format!(" and {more} more partition(s)") };
        Some(format!(
            "{topic}-{i}{others} are out of service until the directory is back: {reason}"
        ))
    }

    /// As in Kafka, each new partition goes to the directory with the fewest.
    pub fn assign_new(&self, image: &MetadataImage, count: usize) -> Vec<TopicId> {
        let mut dirs: Vec<(usize, TopicId)> = self
            .all
            .iter()
            .filter(|d| d.takes_partitions && d.is_online())
            .map(|d| (0, d.id))
            .collect();
        // Unassigned partitions are normally in the first directory.
        let first = self.all.iter().find(|d| d.takes_partitions).map_or(TopicId::ZERO, |d| d.id);
        for p in image.topics().flat_map(|t| &t.partitions) {
            let assigned = p.directory_of(image.settings().node_id);
            let at = if assigned.is_zero() { first } else { assigned };
            if let Some(dir) = dirs.iter_mut().find(|d| d.1 == at) {
                dir.0 += 1;
            }
        }
        let fewest = |dirs: &mut Vec<(usize, TopicId)>| {
            let dir = dirs.iter_mut().min_by_key(|d| d.0)?;
            dir.0 += 1;
            Some(dir.1)
        };
        (0..count).map_while(|_| fewest(&mut dirs)).collect()
    }

    /// Sets aside the folders with these names in every directory.
    pub fn set_aside(&self, partitions: &[(String, i32)]) -> Result<(), LogError> {
        self.online().try_for_each(|(_, log)| log.clear(partitions))
    }
    /// The partitions on disk that `wanted` rejects. Folders without a topic id are skipped.
    pub fn find_strays(&self, wanted: impl Fn(&str, i32, TopicId) -> bool) -> Vec<(String, i32)> {
        let mut out = Vec::new();
        for (_, log) in self.online() {
            for (topic, partition) in log.partitions_on_disk() {
                let id = log.topic_id(&topic, partition).ok().flatten();
                if id.is_some_and(|id| !id.is_zero() && !wanted(&topic, partition, id)) {
                    out.push((topic, partition));
                }
            }
        }
        out
    }
    /// Sets aside the folders with these names that lack the expected topic id.
    pub fn set_aside_mismatched(
        &self,
        partitions: &[(String, i32, TopicId)],
    ) -> Result<(), LogError> {
        self.online().try_for_each(|(_, log)| {
            let mut others = Vec::new();
            for (topic, partition, id) in partitions.iter().filter(|(t, p, _)| log.has(t, *p)) {
                if log.topic_id(topic, *partition)? != Some(*id) {
                    others.push((topic.clone(), *partition));
                }
            }
            if others.is_empty() { Ok(()) } else { log.clear(&others) }
        })
    }
    /// Whether this partition has a folder whose topic id is missing or unreadable.
    pub(crate) fn lacks_topic_id(&self, topic: &str, partition: i32) -> bool {
        self.online().any(|(_, log)| {
            log.has(topic, partition) && !matches!(log.topic_id(topic, partition), Ok(Some(_)))
        })
    }
    /// Whether a folder with this partition's name belongs to a topic with another id.
    pub fn has_topic_id_mismatch(&self, disk: &dyn Disk, topic: &Topic, partition: i32) -> bool {
        self.online().filter(|(_, log)| log.has(&topic.name, partition)).any(|(path, _)| {
            let id = preflight::topic_id(disk, &path.join(format!("{}-{partition}", topic.name)));
            matches!(id, Ok(Some(id)) if id != topic.id)
        })
    }

    /// Grows whenever a partition is found damaged.
    pub fn damage_events(&self) -> u64 {
        self.online().map(|(_, log)| log.damage_events()).sum()
    }

    /// Deletes topics (name, id and number of partitions) from each directory; see
    /// `LogDir::delete`.
    pub fn delete(&self, topics: &[(Arc<str>, TopicId, usize)]) -> Result<(), LogError> {
        self.online().map(|(_, log)| log.delete(topics)).fold(Ok(()), Result::and)
    }
    /// The partitions that have files, in the order of the directories.
    pub fn partitions_on_disk(&self) -> Vec<(String, i32)> {
        self.online().flat_map(|(_, log)| log.partitions_on_disk()).collect()
    }
    /// The partitions of this node that held durable records and have no folder in any directory,
    /// sorted, so that internal topics come before most others.
    pub fn partitions_missing(&self, image: &MetadataImage) -> Vec<(String, i32)> {
        let me = image.settings().node_id;
        let mut missing: Vec<_> = self.online().flat_map(|d| d.1.partitions_missing()).collect();
        missing.retain(|(topic, i)| {
            let hosted = image.topic(topic).and_then(|t| t.partitions.get(*i as usize));
            hosted.is_some_and(|p| p.replicas.contains(&me))
                && !self.online().any(|(_, log)| log.has(topic, *i))
        });
        missing.sort_unstable();
        missing.dedup();
        missing
    }
    /// Reports a topic whose name differs only in case and that has the partition's folder.
    /// Returns whether there is one.
    pub(crate) fn report_twin(&self, topic: &str, partition: i32) -> bool {
        let twin = self.online().find_map(|(_, log)| Some((log, log.twin(topic, partition)?)));
        twin.map(|(log, twin)| log.report_twin(topic, partition, &twin)).is_some()
    }
    /// Whether every directory is new or was shut down cleanly.
    pub fn was_clean(&self) -> bool {
        self.online().all(|(_, log)| log.was_clean())
    }
    /// Recovers what was not closed cleanly, on `threads` threads for each directory. Returns the
    /// partitions that failed.
    pub fn load_all(&self, threads: usize) -> Vec<(String, i32, LogError)> {
        let unclean: Vec<&LogDir> =
            self.online().map(|(_, log)| log).filter(|l| !l.was_clean()).collect();
        if let [one] = unclean[..] {
            return one.load_all(threads);
        }
        std::thread::scope(|scope| {
            let loading: Vec<_> =
                unclean.iter().map(|log| scope.spawn(move || log.load_all(threads))).collect();
            loading.into_iter().flat_map(|l| l.join().unwrap_or_default()).collect()
        })
    }
    /// The error of the first offline directory.
    pub fn offline(&self) -> Option<LogError> {
        self.all.iter().find_map(|d| match &d.log {
            Ok(log) => log.offline(),
            Err(e) => Some(e.clone()),
        })
    }
    /// A message if any directory's disk is full.
    pub fn full(&self) -> Option<String> {
        self.online().find_map(|(_, log)| log.full())
    }
    /// Blocks on the disk.
    pub(crate) fn fill_reserves(&self) {
        self.online().for_each(|(_, log)| log.fill_reserve());
    }
    /// Group commit durations across all directories.
    pub fn commits(&self) -> HistogramSnapshot {
        self.online().fold(HistogramSnapshot::default(), |mut sum, (_, log)| {
            let one = log.commits().read();
            sum.buckets.iter_mut().zip(one.buckets).for_each(|(a, b)| *a += b);
            sum.count += one.count;
            sum.sum_us += one.sum_us;
            sum
        })
    }
    /// Runs one group commit in each (`CommitMode::Manual`).
    pub fn commit_now(&self) -> Result<usize, LogError> {
        self.online().try_fold(0, |n, (_, log)| Ok(n + log.commit_now()?))
    }
    /// Writes the checkpoints of each.
    pub fn checkpoint(&self) -> Result<(), LogError> {
        self.online().try_for_each(|(_, log)| log.checkpoint())
    }
    /// Syncs and unlocks every directory, and returns the first error.
    pub fn close(&self) -> Result<(), LogError> {
        let closed: Vec<Result<(), LogError>> = self.online().map(|(_, log)| log.close()).collect();
        closed.into_iter().collect()
    }
}

fn close_all(dirs: &[DataDir]) {
    for dir in dirs {
        if let Ok(log) = &dir.log {
            let _ = log.close();
        }
    }
}

fn duplicate_error(topic: &str, partition: i32, one: &Path, other: &Path) -> Error {
    Error::invalid_arg(format!(
        "the partition {topic}-{partition} is in two data directories, {} and {}: move the \
         unwanted copy away",
        one.display(),
        other.display()
    ))
}

fn in_use_error(dir: &Path) -> Error {
    let owner = OwnerRecord::current(dir);
    let (dir, mut advice) = (dir.display(), "");
    if owner.as_ref().is_some_and(|owner| owner.socket.is_ok()) {
        advice = ". To share it, use the address embedded://DIR, or Broker(DIR, shared=True) in \
                  Python, NewSharedBroker in Go or SharedBroker in Rust";
    }
    let process = owner.map_or_else(|| "this process or another one".into(), |o| o.to_string());
    let message = format!(
        "the data directory {dir} is in use by another broker, in {process}; close that one or \
         choose another directory{advice}"
    );
    Error::new(Code::CONFLICT, message).with_cause(Cause::DirectoryLocked)
}

/// The error for a failed operation on a file of a data directory.
pub(crate) fn io_error(cause: &std::io::Error, message: String) -> Error {
    Error::new(Code::FS, message).with_cause(Cause::DirectoryIo(cause.kind()))
}

/// A user-facing error for a directory that cannot be opened.
pub(crate) fn open_error(dir: &Path, e: &LogError) -> Error {
    let (root, dir) = (dir, dir.display());
    match e {
        LogError::Locked(_) => in_use_error(root),
        LogError::Io { source, what, path } => {
            // "cannot open" is reserved for errors that choosing another directory would fix.
            let (cannot, hint) = match source.kind() {
                std::io::ErrorKind::PermissionDenied | std::io::ErrorKind::ReadOnlyFilesystem => {
                    ("open", ": it must be writable")
                }
                std::io::ErrorKind::NotADirectory | std::io::ErrorKind::AlreadyExists => {
                    ("open", ": it is not a directory")
                }
                std::io::ErrorKind::StorageFull => ("use", ": the disk is full"),
                _ => ("use", ""),
            };
            io_error(
                source,
                format!(
                    "cannot {cannot} the data directory {dir}{hint} ({what} {}: {source})",
                    path.display()
                ),
            )
        }
        _ => Error::new(Code::FS, format!("cannot use the data directory {dir}: {e}")),
    }
}

/// The cluster id that the directories name, if any. Fails if they disagree, or if two are copies.
fn common_cluster_id<'a>(
    identities: impl Iterator<Item = (&'a Path, &'a DirIdentity)>,
) -> Result<Option<&'a str>> {
    let mut cluster: Option<(&Path, &String)> = None;
    let mut ids: HashMap<TopicId, &Path> = HashMap::new();
    for (path, identity) in identities {
        match (cluster, &identity.cluster) {
            (Some((other, theirs)), Some(ours)) if theirs != ours => {
                return Err(Error::invalid_arg(format!(
                    "the data directories {} and {} belong to two clusters ({theirs} and \
                     {ours}): leave one of them out of log.dirs",
                    other.display(),
                    path.display()
                )));
            }
            (None, Some(ours)) => cluster = Some((path, ours)),
            _ => {}
        }
        if let Some(other) = identity.directory.and_then(|id| ids.insert(id, path)) {
            return Err(Error::invalid_arg(format!(
                "the data directories {} and {} have the same directory.id: they are \
                 copies or the same directory; remove one from log.dirs",
                other.display(),
                path.display()
            )));
        }
    }
    Ok(cluster.map(|(_, id)| id.as_str()))
}
