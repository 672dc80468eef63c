//! openraft's state machine: applies committed batches to `__cluster_metadata-0` and the
//! [`ReplicatedState`]. Offsets and epochs derive from the entries, so all nodes write identical
//! bytes.
//!
//! Applying does not wait for a sync. A lost tail is still in the Raft log, which is purged only up
//! to a durable snapshot. At startup, the state is rebuilt from the snapshot and the batches that
//! both logs contain.

use super::checkpoint::Checkpoints;
use super::codec::Payload;
use super::message::FINGERPRINTS_MAX;
use super::raft_log::{RaftLog, io};
use super::reserve::DiskReserve;
use super::state_file::SnapshotBase;
use super::types::{Entry, LogId, SnapshotMeta, StoredMembership, Types};
use crate::batch::{CommittedBatch, MetadataBatch};
use crate::blocking::Blocking;
use crate::image::{Checkpoint, ReplicatedState};
use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use wellhead_log::{AppendInfo, AppendOrigin, PartitionLog, ReadUpTo};
use wellhead_record::{BatchRef, Batches, crc32c, set_base_offset, set_leader_epoch};

/// Entries read at a time after a start.
const REPLAY_BYTES: usize = 4 * 1024 * 1024;

/// The last applied entry and the matching end of the metadata log.
#[derive(Clone, Default)]
struct AppliedPosition {
    applied: Option<LogId>,
    membership: StoredMembership,
    /// Of the next record in the metadata log.
    offset: i64,
    epoch: i32,
}

/// What `monitor` needs to know about the applied batches.
#[derive(Default)]
pub(crate) struct Progress {
    /// See [`super::message::PeerStatus::fingerprints`].
    pub fingerprints: BTreeMap<u64, u32>,
    pub bytes_since_snapshot: u64,
}

pub(crate) struct Applier {
    pub progress: Arc<Mutex<Progress>>,
    checkpoints: Arc<Checkpoints>,
    image: Arc<dyn ReplicatedState>,
    blocking: Blocking,
    reserve: Arc<DiskReserve>,
    at: AppliedPosition,
}

type Snapshot = openraft::type_config::alias::SnapshotOf<Types, Checkpoint>;

fn image_error(what: &str, e: String) -> io::Error {
    io::Error::other(format!("{what}: {e}"))
}

impl Applier {
    /// Reconciles the metadata log, the Raft log and the image. Blocks on the disk.
    pub fn open(
        checkpoints: Arc<Checkpoints>,
        entries: &RaftLog,
        image: Arc<dyn ReplicatedState>,
        blocking: Blocking,
        reserve: Arc<DiskReserve>,
    ) -> io::Result<Self> {
        let newest = checkpoints.open()?;
        let log = checkpoints.log.clone();
        let mut at = AppliedPosition::default();
        if let Some((base, bytes)) = newest {
            image
                .restore(base.offset, &bytes)
                .map_err(|e| image_error("the newest metadata snapshot", e))?;
            at = AppliedPosition {
                applied: Some(base.last),
                membership: base.membership,
                offset: base.offset,
                epoch: base.epoch,
            };
        } else {
            image.restore(0, &[]).map_err(|e| image_error("an image without records", e))?;
        }
        let mut applier =
            Self { progress: Arc::default(), checkpoints, image, blocking, reserve, at };
        let end = applier.replay(entries, &log)?;
        if end < log.offsets().map_err(io)?.log_end {
            // Committed, and gone from the quorum's log with a power cut: the leader sends it
            // again.
            log.truncate_to(end).map_err(io)?;
        }
        Ok(applier)
    }

    /// Replays the records that are in both logs. Gives the offset behind the last one.
    fn replay(&mut self, entries: &RaftLog, log: &PartitionLog) -> io::Result<i64> {
        // An entry without records is known to be committed only if a later one is in the metadata
        // log.
        let mut maybe = self.at.clone();
        loop {
            let some =
                entries.read(maybe.applied.map_or(0, |l| l.index + 1), u64::MAX, REPLAY_BYTES)?;
            if some.is_empty() {
                return Ok(self.at.offset);
            }
            for entry in some {
                maybe.applied = Some(entry.log_id);
                match &entry.payload {
                    Payload::Blank => {}
                    Payload::Membership(m) => {
                        maybe.membership = StoredMembership::new(Some(entry.log_id), m.clone());
                    }
                    Payload::Normal(batch) => {
                        let bytes = with_offset_and_epoch(batch, &entry, maybe.offset);
                        if !contains_batch(log, maybe.offset, &bytes)? {
                            return Ok(self.at.offset);
                        }
                        self.replay_one(&bytes)?;
                        maybe.offset += batch.records();
                        maybe.epoch = entry.log_id.leader_id.term as i32;
                        self.at = maybe.clone();
                    }
                }
            }
        }
    }

    fn replay_one(&self, bytes: &[u8]) -> io::Result<()> {
        let batch = BatchRef::parse(bytes).map_err(io::Error::other)?;
        {
            let mut progress = self.progress.lock();
            progress.bytes_since_snapshot += bytes.len() as u64;
            if batch.leader_epoch() > self.at.epoch {
                progress.fingerprints.insert(batch.leader_epoch() as u64, crc32c(bytes));
            }
            if progress.fingerprints.len() > FINGERPRINTS_MAX {
                progress.fingerprints.pop_first();
            }
        }
        self.image.replay(&batch).map_err(|e| image_error("a committed metadata record", e))
    }

    /// Applies one committed entry.
    async fn apply_one(&mut self, entry: &Entry) -> io::Result<CommittedBatch> {
        let epoch = entry.log_id.leader_id.term as i32;
        let offset = self.at.offset;
        match &entry.payload {
            Payload::Blank => {}
            Payload::Membership(m) => {
                self.at.membership = StoredMembership::new(Some(entry.log_id), m.clone());
            }
            Payload::Normal(batch) => {
                let mut bytes = with_offset_and_epoch(batch, entry, offset);
                let now_ms = self.checkpoints.clock.wall_ms();
                let info =
                    AppendInfo { leader_epoch: epoch, origin: AppendOrigin::Replication, now_ms };
                while let Err(e) =
                    self.checkpoints.log.append(&mut bytes, info).map_err(io::Error::other)
                {
                    if !self.reserve.should_retry(&e).await {
                        return Err(e);
                    }
                }
                self.replay_one(&bytes)?;
                self.at.offset += batch.records();
                self.at.epoch = epoch;
            }
        }
        self.at.applied = Some(entry.log_id);
        Ok(CommittedBatch { offset, last_offset: self.at.offset - 1, leader_epoch: epoch })
    }
}

/// The batch as it stands in the metadata log.
pub(crate) fn with_offset_and_epoch(batch: &MetadataBatch, entry: &Entry, offset: i64) -> Vec<u8> {
    let mut bytes = batch.bytes().to_vec();
    set_base_offset(&mut bytes, offset);
    set_leader_epoch(&mut bytes, entry.log_id.leader_id.term as i32);
    bytes
}

/// Whether the log has exactly this batch at this offset.
fn contains_batch(log: &PartitionLog, offset: i64, bytes: &[u8]) -> io::Result<bool> {
    if offset >= log.offsets().map_err(io)?.log_end {
        return Ok(false);
    }
    let there = log
        .read(offset, bytes.len(), ReadUpTo::LogEnd, true)
        .map_err(io::Error::other)?
        .to_bytes()
        .map_err(io)?;
    let first = Batches::new(&there).next();
    Ok(first.is_some_and(|b| b.is_ok_and(|b| b.bytes() == bytes)))
}

impl RaftStateMachine<Types> for Applier {
    type SnapshotData = Checkpoint;
    type SnapshotBuilder = SnapshotWriter;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.at.applied, self.at.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            // A write to the page cache: as quick as the hop to a thread that may block.
            let committed = self.apply_one(&entry).await?;
            if let Some(responder) = responder {
                responder.send(committed);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotWriter {
        self.progress.lock().bytes_since_snapshot = 0;
        // Taken here, where nothing is applied meanwhile; written later, beside what is applied
        // then.
        SnapshotWriter {
            checkpoints: self.checkpoints.clone(),
            blocking: self.blocking,
            reserve: self.reserve.clone(),
            at: self.at.clone(),
            bytes: self.image.snapshot().map(Into::into),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Checkpoint,
    ) -> io::Result<()> {
        let last =
            meta.last_log_id.ok_or_else(|| io::Error::other("a snapshot without an entry"))?;
        let base = SnapshotBase {
            last,
            membership: meta.last_membership.clone(),
            offset: snapshot.offset,
            epoch: snapshot.epoch,
        };
        self.at = AppliedPosition {
            applied: Some(last),
            membership: base.membership.clone(),
            offset: base.offset,
            epoch: base.epoch,
        };
        let (checkpoints, image) = (self.checkpoints.clone(), self.image.clone());
        let work = move || {
            // Restore first, so that an invalid snapshot is never persisted.
            image
                .restore(snapshot.offset, &snapshot.bytes)
                .map_err(|e| image_error("the leader's snapshot", e))?;
            checkpoints.install(base, &snapshot.bytes)
        };
        self.blocking.run(work).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let checkpoints = self.checkpoints.clone();
        let newest = self.blocking.run(move || checkpoints.newest()).await?;
        // Bit rot stops this member, which repairs itself at startup, and not the receiver.
        if let Some((_, bytes)) = newest.as_ref().filter(|(base, _)| base.offset > 0) {
            self.image.verify(bytes).map_err(|e| image_error("the newest metadata snapshot", e))?;
        }
        Ok(newest.map(|(base, bytes)| to_snapshot(base, bytes)))
    }
}

fn to_snapshot(base: SnapshotBase, bytes: bytes::Bytes) -> Snapshot {
    Snapshot {
        meta: SnapshotMeta { last_log_id: Some(base.last), last_membership: base.membership },
        snapshot: Checkpoint { offset: base.offset, epoch: base.epoch, bytes },
    }
}

/// A snapshot that is taken and not written yet.
pub(crate) struct SnapshotWriter {
    checkpoints: Arc<Checkpoints>,
    blocking: Blocking,
    reserve: Arc<DiskReserve>,
    at: AppliedPosition,
    bytes: Result<bytes::Bytes, String>,
}

impl RaftSnapshotBuilder<Types> for SnapshotWriter {
    type SnapshotData = Checkpoint;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let bytes =
            self.bytes.clone().map_err(|e| image_error("cannot create a metadata snapshot", e))?;
        let last = self
            .at
            .applied
            .ok_or_else(|| io::Error::other("there is nothing to take a snapshot of"))?;
        let base = SnapshotBase {
            last,
            membership: self.at.membership.clone(),
            offset: self.at.offset,
            epoch: self.at.epoch,
        };
        loop {
            let (checkpoints, written) = (self.checkpoints.clone(), (base.clone(), bytes.clone()));
            match self.blocking.run(move || checkpoints.install(written.0, &written.1)).await {
                Err(e) if self.reserve.should_retry(&e).await => {}
                done => return done.map(|()| to_snapshot(base, bytes)),
            }
        }
    }
}
