//! Verifies the quorum's files, at startup and during a scrub.

use super::checkpoint::{name, read_snapshot};
use super::raft_log::{decode, io, open_log};
use super::state_file::{SnapshotBase, StateFile};
use crate::QUORUM_TOPIC;
use crate::damage::{QuorumDamage, RESET_MARKER};
use crate::options::FILE;
use bytes::Bytes;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use wellhead_base::env::Disk;
use wellhead_log::{LogDir, LogError, PartitionLog, ReadError, ReadUpTo};
use wellhead_record::{BatchRef, Batches};

const READ_BYTES: usize = 1024 * 1024;

/// See [`crate::Quorum::check`].
pub(super) fn check(
    disk: &Arc<dyn Disk>,
    dir: &LogDir,
    metadata: &PartitionLog,
    verify: &dyn Fn(&[u8]) -> Result<(), String>,
) -> io::Result<Option<QuorumDamage>> {
    match check_quorum(disk, dir, metadata, verify) {
        Err(e) => as_damage(e, QuorumDamage::Quorum),
        Ok(offset) => scan(metadata, offset, |_, _| Ok(()))
            .map_or_else(|e| as_damage(e, QuorumDamage::MetadataLog), |()| Ok(None)),
    }
}

/// Returns the metadata offset at which the snapshot ends.
fn check_quorum(
    disk: &Arc<dyn Disk>,
    dir: &LogDir,
    metadata: &PartitionLog,
    verify: &dyn Fn(&[u8]) -> Result<(), String>,
) -> io::Result<i64> {
    if disk.exists(&dir.path().join(RESET_MARKER)) {
        return Err(invalid("the previous run marked it as unusable"));
    }
    let persisted = StateFile::open(disk.clone(), dir.path())?.get();
    let log = open_log(dir)?;
    let Some(base) = persisted.base else {
        let empty = log.log_end_offset() == 0 && metadata.offsets().map_err(io)?.log_end == 0;
        return if empty { Ok(0) } else { Err(invalid(format!("{FILE} is missing or outdated"))) };
    };
    // This loads the log, which sets aside a directory with a wrong topic id, snapshot included.
    let has_records = metadata.offsets().is_ok_and(|o| o.log_end > base.offset);
    if base.offset > 0 {
        verify(&snapshot(&**disk, dir, metadata, &base)?)
            .map_err(|why| invalid(format!("snapshot {}: {why}", name(base.offset, base.epoch))))?;
    }
    if log.log_end_offset() == 0 && has_records {
        return Err(invalid(format!("{QUORUM_TOPIC}-0 is missing")));
    }
    let term = persisted.vote.map_or(0, |v| v.leader_id.term);
    scan(&log, persisted.purged.map_or(0, |p| p.index as i64 + 1), |batch, bytes| {
        if decode(batch, bytes)?.log_id.leader_id.term > term {
            return Err(invalid(format!("it has entries of a later term than {FILE}")));
        }
        Ok(())
    })?;
    Ok(base.offset)
}

pub(super) fn snapshot(
    disk: &dyn Disk,
    dir: &LogDir,
    metadata: &PartitionLog,
    base: &SnapshotBase,
) -> io::Result<Bytes> {
    let name = name(base.offset, base.epoch);
    let (placed, waiting) = (metadata.path().join(&name), dir.path().join(&name));
    let waits = !disk.exists(&placed) && disk.exists(&waiting);
    read_snapshot(disk, if waits { &waiting } else { &placed })
}

/// Visits the batches from `offset` on. Fails at a gap, a bad checksum or a decreasing epoch.
pub(super) fn scan(
    log: &PartitionLog,
    mut offset: i64,
    mut visit: impl FnMut(&BatchRef<'_>, &Bytes) -> io::Result<()>,
) -> io::Result<()> {
    let (end, mut epoch) = (log.offsets().map_err(io)?.log_end, 0);
    let bad = |offset: i64, why: &dyn std::fmt::Display| {
        invalid(format!("{} at offset {offset}: {why}", log.path().display()))
    };
    while offset < end {
        let slice = log.read(offset, READ_BYTES, ReadUpTo::LogEnd, true).map_err(|e| match e {
            ReadError::Log(e) => io(e),
            e @ ReadError::OffsetOutOfRange { .. } => bad(offset, &e),
        })?;
        let (bytes, first) = (slice.to_bytes().map_err(io)?, offset);
        for batch in Batches::new(&bytes) {
            let batch = batch.map_err(|e| bad(offset, &e))?;
            batch.verify_crc().map_err(|e| bad(offset, &e))?;
            // The checksum covers neither the offset nor the epoch.
            if batch.base_offset() != offset || batch.leader_epoch() < epoch {
                return Err(bad(offset, &"the batch is out of sequence"));
            }
            visit(&batch, &bytes).map_err(|e| bad(offset, &e))?;
            (offset, epoch) = (batch.last_offset() + 1, batch.leader_epoch());
        }
        if offset <= first {
            return Err(bad(offset, &"no batch can be read"));
        }
    }
    Ok(())
}

fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.into())
}

/// Separates bad contents from a failing disk or a missing permission.
pub(super) fn as_damage(
    e: io::Error,
    damage: fn(String) -> QuorumDamage,
) -> io::Result<Option<QuorumDamage>> {
    let kind = match e.get_ref().and_then(|inner| inner.downcast_ref::<LogError>()) {
        Some(LogError::Corrupt { .. } | LogError::OutOfRange { .. }) => ErrorKind::InvalidData,
        Some(LogError::Io { source, .. }) => source.kind(),
        _ => e.kind(),
    };
    match kind {
        ErrorKind::InvalidData | ErrorKind::NotFound | ErrorKind::UnexpectedEof => {
            Ok(Some(damage(e.to_string())))
        }
        _ => Err(e),
    }
}
