//! The metadata log `__cluster_metadata-0`, its snapshots and its in-memory image, in KRaft's
//! format.
//!
//! - Commands run one at a time. Each appends one batch, which is synced before the image changes
//!   or the client gets a response.
//! - The image always equals a replay of the snapshot and the log.
//! - Snapshots are written atomically, and are durable before the log below them is deleted.

pub(crate) mod revocation;
pub(crate) mod salvage;

use crate::partition::Partition;
use parking_lot::{Mutex, RecursiveRwLock, RecursiveRwLockReadGuard};
use revocation::Revocation;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{Clock, Disk, OpenMode, Rng};
use wellhead_base::limits::METADATA_SNAPSHOT_BYTES_MAX;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::{AppendOrigin, CleanupPolicy, LogConfig, LogDir, PartitionLog, ReadUpTo};
use wellhead_net::task::Task;
use wellhead_record::{BatchBuilder, BatchRef, Batches, BuilderOptions, NO_HEADERS};
use wellhead_state::group::ImageSnapshot;
use wellhead_state::image::{
    Decision, ImageLoader, ImageSettings, METADATA_TOPIC, MetadataImage, Record, encode_records,
};

/// The config resource type of a topic's stored schema.
pub(crate) const TOPIC_SCHEMA_RESOURCE: i8 = 0x57;
/// A slower command is logged.
const COMMAND_WAIT: Duration = Duration::from_secs(30);
/// Bytes read at a time while the log is replayed.
const REPLAY_BYTES: usize = 4 << 20;
/// The largest decompressed metadata batch.
const BATCH_BYTES_MAX: usize = 256 << 20;
/// Kafka's `ControlRecordType`. The header holds a version and a timestamp (0 here), the footer a
/// version.
const SNAPSHOT_HEADER: i16 = 3;
const SNAPSHOT_FOOTER: i16 = 4;
/// Records in one batch of a snapshot.
const SNAPSHOT_BATCH_RECORDS: usize = 10_000;

/// The image and its log.
pub struct MetadataStore {
    /// Readers may nest, which in an ordinary `RwLock` would deadlock with a waiting writer.
    image: Arc<RecursiveRwLock<MetadataImage>>,
    pub(crate) revocation: Revocation,
    /// Notified when the image changes.
    pub(crate) changed: tokio::sync::Notify,
    /// The last version of [`Self::image_snapshot`], and its copy if it is current. Locked after
    /// `image`.
    copy: Mutex<(u64, Option<Arc<MetadataImage>>)>,
    partition: Partition,
    clock: Arc<dyn Clock>,
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    rng: Mutex<Rng>,
    /// Serializes commands. Holds the bytes appended since the last snapshot.
    running: tokio::sync::Mutex<u64>,
    snapshot_bytes: u64,
    applied: AtomicI64,
    has_acls: AtomicBool,
    has_quotas: AtomicBool,
    sealed: AtomicBool,
}

/// The exclusive right to run a command.
pub struct CommandGuard<'a>(tokio::sync::MutexGuard<'a, u64>);

/// The records of an applied command, and the topics that they removed.
pub struct AppliedRecords {
    pub records: Vec<Record>,
    /// Name, id and number of partitions.
    pub removed: Vec<(Arc<str>, TopicId, usize)>,
}

/// The metadata log's epoch and offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogState {
    pub leader_epoch: i32,
    pub log_end: i64,
    pub high_watermark: i64,
}

/// The result of replaying the snapshot and the log.
pub struct ReplayedMetadata {
    pub image: MetadataImage,
    /// The data directories that Kafka's broker had.
    pub directories: BTreeSet<TopicId>,
    /// The snapshot's end offset, the log start offset and the log end offset.
    span: (i64, i64, i64),
    bytes: u64,
}

impl ReplayedMetadata {
    /// For metadata that was not replayed.
    pub fn unknown(image: MetadataImage) -> Self {
        ReplayedMetadata { image, directories: BTreeSet::new(), span: (0, 0, 0), bytes: 0 }
    }
    /// There is no record at all: a new cluster.
    pub fn is_empty(&self) -> bool {
        self.span.0 == 0 && self.span.2 == 0
    }
}

/// Size limits for a segment and for the log between snapshots.
#[derive(Debug, Clone, Copy)]
pub struct MetadataLogLimits {
    pub segment_bytes: u64,
    pub snapshot_bytes: u64,
}

/// The cluster's metadata log as this node has it.
pub type MetadataLog = Arc<PartitionLog>;

pub(crate) fn open_log(log_dir: &LogDir, limits: MetadataLogLimits) -> Result<Arc<PartitionLog>> {
    let config = LogConfig {
        segment_bytes: limits.segment_bytes,
        segment_ms: i64::MAX,
        retention_ms: -1,
        max_message_bytes: BATCH_BYTES_MAX as u64,
        cleanup: CleanupPolicy { delete: false, compact: false },
        ..LogConfig::default()
    };
    Ok(log_dir.partition(METADATA_TOPIC, 0, TopicId::METADATA, config)?)
}

/// Reads the newest snapshot and replays the log after it. Blocks on the disk.
pub fn replay(
    log_dir: &LogDir,
    disk: &dyn Disk,
    settings: ImageSettings,
    limits: MetadataLogLimits,
) -> Result<ReplayedMetadata> {
    let log = open_log(log_dir, limits)?;
    let dir = log_dir.path().join(format!("{METADATA_TOPIC}-0"));

    let mut replay = ImageLoader::new(MetadataImage::new(settings));
    let mut next = 0;
    if let Some((offset, path)) = newest_snapshot(disk, &dir)? {
        let bytes = read_file(disk, &path).map_err(|e| unreadable(&path, &e.to_string()))?;
        let used = replay_batches(&bytes, 0, &mut replay).map_err(|e| unreadable(&path, &e))?;
        if used != bytes.len() || used == 0 {
            return Err(unreadable(&path, "it ends in the middle of a batch"));
        }
        next = offset;
    }

    let offsets = log.offsets().map_err(|e| unreadable(&dir, &e.to_string()))?;
    if next < offsets.log_start {
        return Err(unreadable(
            &dir,
            &format!("the log begins at {} and the snapshot ends at {next}", offsets.log_start),
        ));
    }
    if next > offsets.log_end {
        return Err(unreadable(
            &dir,
            &format!("the snapshot ends at {next} and the log at {}", offsets.log_end),
        ));
    }

    let span = (next, offsets.log_start, offsets.log_end);
    let mut replayed = 0;
    while next < offsets.log_end {
        let slice = log
            .read(next, REPLAY_BYTES, ReadUpTo::LogEnd, true)
            .map_err(|e| unreadable(&dir, &e.to_string()))?;
        let bytes = slice.to_bytes()?;
        if replay_batches(&bytes, next, &mut replay).map_err(|e| unreadable(&dir, &e))? == 0 {
            return Err(unreadable(&dir, &format!("nothing can be read at offset {next}")));
        }
        next = Batches::new(&bytes)
            .filter_map(std::result::Result::ok)
            .last()
            .map_or(next, |b| b.last_offset() + 1);
        replayed += bytes.len() as u64;
    }

    let directories = replay.directories().clone();
    let image = replay.finish().map_err(|e| cannot_serve(log_dir.path(), &e.to_string()))?;
    Ok(ReplayedMetadata { image, directories, span, bytes: replayed })
}

impl MetadataStore {
    /// Reuses the preflight's replay unless the log has changed since. Blocks on the disk.
    pub fn open(
        log_dir: &LogDir,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        replayed: ReplayedMetadata,
        limits: MetadataLogLimits,
        rng: Rng,
    ) -> Result<MetadataStore> {
        let log = open_log(log_dir, limits)?;
        let dir = log_dir.path().join(format!("{METADATA_TOPIC}-0"));
        let (offsets, snapshot) =
            (log.offsets()?, newest_snapshot(&*disk, &dir)?.map_or(0, |s| s.0));
        let replayed = if replayed.span == (snapshot, offsets.log_start, offsets.log_end) {
            replayed
        } else {
            replay(log_dir, &*disk, replayed.image.settings().clone(), limits)?
        };
        Self::with_log(log, log_dir, disk, clock, replayed, limits, rng)
    }

    fn with_log(
        log: MetadataLog,
        log_dir: &LogDir,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        replayed: ReplayedMetadata,
        limits: MetadataLogLimits,
        rng: Rng,
    ) -> Result<MetadataStore> {
        let dir = log_dir.path().join(format!("{METADATA_TOPIC}-0"));
        // Continues in the last epoch of Kafka's controller, if there was one.
        let epoch = log.latest_epoch().unwrap_or(0);
        Ok(MetadataStore {
            has_acls: AtomicBool::new(!replayed.image.acls().is_empty()),
            has_quotas: AtomicBool::new(!replayed.image.quotas().is_empty()),
            image: Arc::new(RecursiveRwLock::new(replayed.image)),
            revocation: Revocation::default(),
            changed: tokio::sync::Notify::new(),
            copy: Mutex::new((1, None)),
            partition: Partition::new(log, epoch),
            clock,
            disk,
            dir,
            rng: Mutex::new(rng),
            running: tokio::sync::Mutex::new(replayed.bytes),
            snapshot_bytes: limits.snapshot_bytes,
            sealed: AtomicBool::new(false),
            applied: AtomicI64::new(-1),
        })
    }

    /// For a cluster member, whose quorum calls [`Self::install`] and [`Self::apply`].
    pub fn of_member(
        log_dir: &LogDir,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        image: MetadataImage,
        limits: MetadataLogLimits,
        rng: Rng,
    ) -> Result<MetadataStore> {
        Self::with_log(
            open_log(log_dir, limits)?,
            log_dir,
            disk,
            clock,
            ReplayedMetadata::unknown(image),
            limits,
            rng,
        )
    }

    /// The current image. The guard blocks commands, so never hold it across an await.
    pub fn image(&self) -> RecursiveRwLockReadGuard<'_, MetadataImage> {
        self.image.read()
    }

    /// Copies the image, unless only leaders and ISRs have changed since the last call.
    pub(crate) fn image_snapshot(&self) -> ImageSnapshot {
        let current = self.image();
        let (version, copy) = &mut *self.copy.lock();
        *version += u64::from(copy.is_none());
        let image = copy.get_or_insert_with(|| Arc::new(current.clone())).clone();
        ImageSnapshot { version: *version, image }
    }

    /// Checks `condition` now and after each change of the image.
    pub(crate) async fn wait_until(&self, condition: impl Fn() -> bool) {
        loop {
            let changed = self.changed.notified();
            if condition() {
                return;
            }
            changed.await;
        }
    }

    /// For readers that outlive a borrow. They must lock it as [`Self::image`] does.
    pub(crate) fn shared_image(&self) -> Arc<RecursiveRwLock<MetadataImage>> {
        self.image.clone()
    }

    fn update_flags(&self, image: &MetadataImage) {
        self.has_acls.store(!image.acls().is_empty(), Ordering::Release);
        self.has_quotas.store(!image.quotas().is_empty(), Ordering::Release);
    }
    /// Lock-free.
    pub fn has_quotas(&self) -> bool {
        self.has_quotas.load(Ordering::Acquire)
    }
    /// Lock-free.
    pub fn has_acls(&self) -> bool {
        self.has_acls.load(Ordering::Acquire)
    }
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }
    pub fn log(&self) -> &MetadataLog {
        &self.partition.log
    }

    pub async fn lock_commands(&self) -> CommandGuard<'_> {
        CommandGuard(self.running.lock().await)
    }

    /// Replaces the image with one whose last record is at `offset`.
    pub fn install(&self, image: MetadataImage, offset: i64) {
        let mut current = self.image.write();
        self.update_flags(&image);
        self.revocation.snapshot_installed(&current, &image);
        *current = image;
        self.copy.lock().1 = None;
        drop(current);
        self.changed.notify_waiters();
        self.set_applied(offset);
    }
    /// A member's last applied offset, or -1.
    pub fn applied(&self) -> i64 {
        self.applied.load(Ordering::Acquire)
    }
    pub fn set_applied(&self, offset: i64) {
        self.applied.store(offset, Ordering::Release);
    }

    /// Applies committed records. After an error, the image is unusable.
    pub fn apply(&self, records: Vec<Record>) -> std::result::Result<AppliedRecords, String> {
        let mut image = self.image.write();
        if !records.iter().all(|r| matches!(r, Record::PartitionChange(_))) {
            self.copy.lock().1 = None;
        }
        let removed = records
            .iter()
            .filter_map(|r| match r {
                Record::RemoveTopic { id } => {
                    image.topic_by_id(*id).map(|t| (t.name.clone(), *id, t.partitions.len()))
                }
                _ => None,
            })
            .collect();
        for r in &records {
            image.replay(r).map_err(|e| e.to_string())?;
        }
        self.revocation.records_applied(&image, &records);
        self.update_flags(&image);
        drop(image);
        self.changed.notify_waiters();
        Ok(AppliedRecords { records, removed })
    }

    pub fn log_state(&self) -> std::result::Result<LogState, Code> {
        let offsets = self.partition.log.offsets().map_err(|e| e.code())?;
        Ok(LogState {
            leader_epoch: self.partition.leader_epoch,
            log_end: offsets.log_end,
            high_watermark: self.partition.log.high_watermark(),
        })
    }

    /// The offset of the last durable record, 0 before the first.
    pub fn offset(&self) -> i64 {
        (self.partition.log.high_watermark() - 1).max(0)
    }

    /// Runs a command on a standalone node: `decide`, `before`, append and sync, apply, then
    /// `applied`, whose task also delays the next command. Not cancellation-safe: run it in its own
    /// task.
    pub async fn execute<R>(
        &self,
        guard: CommandGuard<'_>,
        decide: impl FnOnce(&MetadataImage, &mut Rng) -> Decision<R>,
        before: impl FnOnce(&MetadataImage, &mut [Record]) -> Result<()>,
        applied: impl FnOnce(AppliedRecords) -> Option<Task<()>>,
    ) -> Result<R> {
        self.check_unsealed()?;
        let mut since_snapshot = guard.0;
        let Decision { mut records, response } = decide(&self.image.read(), &mut self.rng.lock());
        if records.is_empty() {
            return Ok(response);
        }

        // The command lock keeps the image unchanged since the decision.
        before(&self.image.read(), &mut records)?;
        if let Some(first) = self.image.read().first_record() {
            records.insert(0, first);
        }

        let mut batch = encode_batch(&records, 0, self.clock.wall_ms())?;
        let appended =
            self.partition.append(&mut batch, AppendOrigin::Coordinator, &*self.clock)?;
        if !bugs::on(Bug::MetadataBeforeDurable) {
            self.wait_durable(appended.last_offset).await?;
        }

        // A failure is a bug, and the image would differ from a replay.
        let done = self.apply(records).map_err(|e| {
            tracing::error!(
                "cannot apply a metadata record to the image that it was derived from: {e}"
            );
            Error::new(Code::UNKNOWN_SERVER_ERROR, e)
        })?;
        if let Some(work) = applied(done) {
            let _ = work.await;
        }

        *since_snapshot += batch.len() as u64;
        if *since_snapshot >= self.snapshot_bytes {
            match self.write_snapshot(appended.last_offset + 1) {
                Ok(()) => *since_snapshot = 0,
                Err(e) => tracing::warn!("the metadata snapshot could not be written: {e}"),
            }
        }
        Ok(response)
    }

    /// Has no timeout: the image must not miss records that may still become durable.
    async fn wait_durable(&self, offset: i64) -> Result<()> {
        loop {
            match self.partition.wait_committed(offset, Instant::now() + COMMAND_WAIT).await {
                Ok(()) => return Ok(()),
                Err(Code::REQUEST_TIMED_OUT) => tracing::warn!(
                    "a metadata command has been waiting for the disk for {} s",
                    COMMAND_WAIT.as_secs()
                ),
                Err(c) => {
                    return Err(Error::new(
                        c,
                        "the metadata log could not be written; see the broker's log",
                    ));
                }
            }
        }
    }

    /// At shutdown, writes a snapshot if the log has grown by `bytes` since the last one.
    pub async fn snapshot_if_grown(&self, bytes: u64) {
        let mut since_snapshot = self.running.lock().await;
        if *since_snapshot >= bytes && self.partition.log.failed().is_none() {
            match self.write_snapshot(self.partition.log.high_watermark()) {
                Ok(()) => *since_snapshot = 0,
                Err(e) => tracing::warn!("the metadata snapshot could not be written: {e}"),
            }
        }
    }

    /// The image as the bytes of a snapshot.
    pub fn snapshot(&self) -> Result<Vec<u8>> {
        encode_snapshot(&self.image.read().snapshot(), self.clock.wall_ms())
    }

    /// While sealed, the log belongs to a quorum, and this node must not write to it alone.
    pub(crate) fn set_sealed(&self, sealed: bool) {
        self.sealed.store(sealed, Ordering::Release);
    }
    fn check_unsealed(&self) -> Result<()> {
        if self.sealed.load(Ordering::Acquire) {
            return Err(Error::new(Code::NOT_CONTROLLER, "this node is becoming a cluster member"));
        }
        Ok(())
    }

    /// Writes the image as the snapshot that ends before `offset`, and drops what it replaces. The
    /// caller holds `running`.
    fn write_snapshot(&self, offset: i64) -> Result<()> {
        let io = |e: std::io::Error| Error::new(Code::KAFKA_STORAGE_ERROR, e.to_string());
        self.check_unsealed()?;
        let bytes = self.snapshot()?;
        let path =
            self.dir.join(format!("{offset:020}-{:010}.checkpoint", self.partition.leader_epoch));
        let part = path.with_extension("checkpoint.part");
        let file = self.disk.open(&part, OpenMode::Create).map_err(io)?;
        file.set_len(0).map_err(io)?;
        file.write_all_at(&bytes, 0).map_err(io)?;
        file.sync_data().map_err(io)?;
        self.disk.rename(&part, &path).map_err(io)?;
        self.disk.sync_dir(&self.dir).map_err(io)?;
        for (other, old) in snapshots(&*self.disk, &self.dir).map_err(io)? {
            if other < offset {
                self.disk.remove_file(&old).map_err(io)?;
            }
        }
        // Keeps the last record: an empty log has no leader epoch, and Kafka opens it only if its
        // start equals its end.
        self.partition.log.delete_records((offset - 1).max(0))?;
        Ok(())
    }
}

fn unreadable(path: &Path, reason: &str) -> Error {
    Error::new(
        Code::KAFKA_STORAGE_ERROR,
        format!("the cluster metadata in {} cannot be read: {reason}", path.display()),
    )
}

/// The error for a readable but unusable directory.
pub fn cannot_serve(dir: &Path, reason: &str) -> Error {
    Error::invalid_arg(format!("the data directory {} cannot be served: {reason}", dir.display()))
}

/// The bytes of a snapshot. Kafka reads one only with a header and a footer around the records.
pub(crate) fn encode_snapshot(records: &[Record], now_ms: i64) -> Result<Vec<u8>> {
    let mut bytes = control_batch(SNAPSHOT_HEADER, &[0; 11], 0, now_ms)?;
    let mut base = 1;
    for records in records.chunks(SNAPSHOT_BATCH_RECORDS) {
        bytes.extend_from_slice(&encode_batch(records, base, now_ms)?);
        base += records.len() as i64;
    }
    bytes.extend_from_slice(&control_batch(SNAPSHOT_FOOTER, &[0; 3], base, now_ms)?);
    Ok(bytes)
}

/// Checks a snapshot's checksums and offsets, and that it ends with its footer.
pub(crate) fn verify_snapshot(bytes: &[u8]) -> std::result::Result<(), String> {
    let (mut batches, mut next, mut footer) = (Batches::new(bytes), 0, false);
    for batch in &mut batches {
        let batch = batch.map_err(|e| e.to_string())?;
        batch.verify_crc().map_err(|e| e.to_string())?;
        if batch.base_offset() != next {
            return Err(format!("the batch at offset {next} is out of sequence"));
        }
        (footer, next) = (next > 0 && batch.is_control(), batch.last_offset() + 1);
    }
    if footer && batches.consumed() == bytes.len() { Ok(()) } else { Err("it is truncated".into()) }
}

/// One batch of metadata records.
pub(crate) fn encode_batch(records: &[Record], base_offset: i64, now_ms: i64) -> Result<Vec<u8>> {
    let mut builder = BatchBuilder::new(BuilderOptions {
        base_offset,
        leader_epoch: 0,
        ..BuilderOptions::default()
    });
    for value in encode_records(records) {
        builder.append(now_ms, None, Some(&value), NO_HEADERS)?;
    }
    Ok(builder.finish()?)
}

/// A batch with one control record.
fn control_batch(kind: i16, value: &[u8], base_offset: i64, now_ms: i64) -> Result<Vec<u8>> {
    let mut builder = BatchBuilder::new(BuilderOptions {
        base_offset,
        leader_epoch: 0,
        control: true,
        ..BuilderOptions::default()
    });
    builder.append(now_ms, Some(&[0, 0, 0, kind as u8]), Some(value), NO_HEADERS)?;
    Ok(builder.finish()?)
}

/// Replays the records from offset `from`, and returns the number of bytes consumed.
pub(crate) fn replay_batches(
    bytes: &[u8],
    from: i64,
    replay: &mut ImageLoader,
) -> std::result::Result<usize, String> {
    let mut batches = Batches::new(bytes);
    let mut scratch = Vec::new();
    for batch in &mut batches {
        let batch: BatchRef<'_> = batch.map_err(|e| e.to_string())?;
        batch.verify_crc().map_err(|e| e.to_string())?;
        if batch.is_control() {
            continue;
        }
        for record in batch.records(&mut scratch, BATCH_BYTES_MAX).map_err(|e| e.to_string())? {
            let record = record.map_err(|e| e.to_string())?;
            if record.offset < from {
                continue;
            }
            replay.value(record.value.unwrap_or_default()).map_err(|e| e.to_string())?;
        }
    }
    Ok(batches.consumed())
}

/// The end offset and path of each snapshot in `dir`.
fn snapshots(disk: &dyn Disk, dir: &Path) -> std::io::Result<Vec<(i64, PathBuf)>> {
    if !disk.exists(dir) {
        return Ok(Vec::new());
    }
    let mut out = Vec::new();
    for (path, is_dir) in disk.read_dir(dir)? {
        let offset = path
            .file_name()
            .and_then(|n| n.to_str())
            .and_then(|n| n.strip_suffix(".checkpoint"))
            .and_then(|n| n.split_once('-'))
            .and_then(|(offset, _)| offset.parse::<i64>().ok());
        if let Some(offset) = offset
            && !is_dir
        {
            out.push((offset, dir.join(path.file_name().unwrap_or_default())));
        }
    }
    Ok(out)
}

fn newest_snapshot(disk: &dyn Disk, dir: &Path) -> Result<Option<(i64, PathBuf)>> {
    let all = snapshots(disk, dir).map_err(|e| unreadable(dir, &e.to_string()))?;
    Ok(all.into_iter().max_by_key(|(offset, _)| *offset))
}

fn read_file(disk: &dyn Disk, path: &Path) -> std::io::Result<Vec<u8>> {
    let file = disk.open(path, OpenMode::Read)?;
    let len = file.len()?;
    if len > METADATA_SNAPSHOT_BYTES_MAX {
        return Err(std::io::Error::other(format!(
            "it has {len} bytes, and the limit is {METADATA_SNAPSHOT_BYTES_MAX}"
        )));
    }
    let mut bytes = vec![0; len as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;
    use std::time::Duration;

    #[test]
    fn nested_image_reads_do_not_deadlock_with_a_writer() {
        let dir = tempfile::tempdir().unwrap();
        let open = crate::Broker::start(dir.path(), [("listeners", "")]).unwrap();
        let node = open.node();
        let held = node.metadata.image();
        let (next, changing) = (held.clone(), node.clone());
        let change = std::thread::spawn(move || changing.metadata.install(next, 0));
        // A waiting writer excludes upgradable readers.
        while node.metadata.image.try_upgradable_read().is_some() {
            std::thread::yield_now();
        }
        let (again, (response, looked)) = (node.clone(), sync_channel(1));
        std::thread::spawn(move || response.send(again.metadata.image().topics().len()));
        looked.recv_timeout(Duration::from_secs(60)).expect("it looks again");
        drop(held);
        change.join().unwrap();
    }
}
