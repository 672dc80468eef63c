//! `cluster-quorum.state`: the vote, the purge point and the newest snapshot. The file is replaced
//! atomically and durably before any message depends on it.
//!
//! After a failed replacement either version may be on disk, so all further changes fail.
//!
//! The file has `WhQ1`, a CRC-32C (u32) of the rest, and three optional fields, each after a
//! presence byte:
//!
//! 1. the vote: term u64, voter u64 and a committed flag;
//! 2. the last purged entry;
//! 3. the newest snapshot: last entry, membership, metadata end offset u64 and last epoch i32.

use super::codec::{Malformed, Reader, Writer};
use super::types::{LogId, StoredMembership, Vote};
use crate::options::FILE;
use bytes::Bytes;
use parking_lot::Mutex;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{Disk, OpenMode};
use wellhead_record::crc32c;

const MAGIC: &[u8; 4] = b"WhQ1";
/// A membership of as many voters as there may be fits in a fraction of it.
const BYTES_MAX: u64 = 1 << 20;

/// The content of the state file.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct PersistentState {
    pub vote: Option<Vote>,
    /// The last entry that is not in the log any more.
    pub purged: Option<LogId>,
    pub base: Option<SnapshotBase>,
}

/// The newest snapshot's position in the Raft log and the metadata log.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SnapshotBase {
    /// The last entry in it.
    pub last: LogId,
    pub membership: StoredMembership,
    /// The metadata offset behind its last record, and that record's epoch.
    pub offset: i64,
    pub epoch: i32,
}

pub(crate) struct StateFile {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    state: Mutex<(PersistentState, bool)>,
}

impl StateFile {
    pub fn open(disk: Arc<dyn Disk>, dir: &Path) -> io::Result<Self> {
        let path = dir.join(FILE);
        let persisted = if disk.exists(&path) {
            let file = disk.open(&path, OpenMode::Read)?;
            let n = file.len()?;
            if n > BYTES_MAX {
                return Err(damaged(&path, "it is too large"));
            }
            let mut bytes = vec![0; n as usize];
            file.read_exact_at(&mut bytes, 0)?;
            decode(bytes.into()).map_err(|e| damaged(&path, e.0))?
        } else {
            PersistentState::default()
        };
        Ok(Self { disk, dir: dir.to_owned(), state: Mutex::new((persisted, false)) })
    }

    pub fn get(&self) -> PersistentState {
        self.state.lock().0.clone()
    }
    pub fn vote(&self) -> Option<Vote> {
        self.state.lock().0.vote
    }

    /// Replaces a damaged file with the state in memory. Blocks on the disk.
    pub fn rewrite(&self) -> io::Result<()> {
        let state = self.state.lock();
        if state.1 {
            return Err(io::Error::other("an earlier change of the voter's state failed"));
        }
        replace(&*self.disk, &self.dir, FILE, &encode(&state.0))
    }

    /// Changes the file, durably on return. Blocks on the disk.
    pub fn change(&self, f: impl FnOnce(&mut PersistentState)) -> io::Result<()> {
        let mut state = self.state.lock();
        if state.1 {
            return Err(io::Error::other("an earlier change of the voter's state failed"));
        }
        let mut new = state.0.clone();
        f(&mut new);
        if new == state.0 {
            return Ok(());
        }
        let only_vote = new.purged == state.0.purged && new.base == state.0.base;
        if !(only_vote && bugs::on(Bug::VoteNotSynced)) {
            // A failure before the rename leaves the old state valid.
            let part = write_part(&*self.disk, &self.dir, FILE, &encode(&new))?;
            state.1 = true;
            commit_part(&*self.disk, &self.dir, FILE, &part)?;
            state.1 = false;
        }
        state.0 = new;
        Ok(())
    }
}

fn damaged(path: &Path, what: &str) -> io::Error {
    let what = format!("{} is damaged: {what}", path.display());
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// Replaces a file atomically and durably.
pub(crate) fn replace(disk: &dyn Disk, dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let part = write_part(disk, dir, name, bytes)?;
    commit_part(disk, dir, name, &part)
}

fn write_part(disk: &dyn Disk, dir: &Path, name: &str, bytes: &[u8]) -> io::Result<PathBuf> {
    let part = dir.join(format!("{name}.part"));
    let file = disk.open(&part, OpenMode::Create)?;
    file.set_len(0)?;
    file.write_all_at(bytes, 0)?;
    file.sync_data()?;
    Ok(part)
}

fn commit_part(disk: &dyn Disk, dir: &Path, name: &str, part: &Path) -> io::Result<()> {
    disk.rename(part, &dir.join(name))?;
    disk.sync_dir(dir)
}

fn encode(persisted: &PersistentState) -> Vec<u8> {
    let mut w = Writer::default();
    w.out.extend_from_slice(MAGIC);
    w.u32(0);
    w.option(persisted.vote.as_ref(), |w, v| {
        w.vote(v);
    });
    w.maybe_log_id(persisted.purged.as_ref());
    w.option(persisted.base.as_ref(), |w, b| {
        w.log_id(&b.last).stored(&b.membership).offset(b.offset).i32(b.epoch);
    });
    let sum = crc32c(&w.out[8..]);
    w.out[4..8].copy_from_slice(&sum.to_be_bytes());
    w.out
}

fn decode(bytes: Bytes) -> Result<PersistentState, Malformed> {
    let r = &mut Reader::new(bytes.clone());
    if r.take(4)? != MAGIC[..] {
        return Err(Malformed("its format or version is unknown"));
    }
    if r.u32()? != crc32c(&bytes[8..]) {
        return Err(Malformed("its checksum is wrong"));
    }
    let (vote, purged) = (r.option(Reader::vote)?, r.option(Reader::log_id)?);
    let base = r.option(|r| {
        Ok(SnapshotBase {
            last: r.log_id()?,
            membership: r.stored()?,
            offset: r.offset()?,
            epoch: r.epoch()?,
        })
    })?;
    r.end()?;
    Ok(PersistentState { vote, purged, base })
}

#[cfg(test)]
mod tests {
    use super::super::types::log_id;
    use super::*;
    use wellhead_log::real_disk;

    fn kept(term: u64) -> PersistentState {
        let base = SnapshotBase {
            last: log_id(1, 7),
            membership: StoredMembership::default(),
            offset: 12,
            epoch: 1,
        };
        PersistentState {
            vote: Some(Vote::new(term, 9)),
            purged: Some(log_id(1, 3)),
            base: Some(base),
        }
    }

    #[test]
    fn a_damaged_file_is_detected() {
        let whole = encode(&kept(2));
        assert_eq!(decode(whole.clone().into()), Ok(kept(2)));
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            assert!(decode(bytes.into()).is_err(), "byte {at}");
            assert!(decode(whole[..at].to_vec().into()).is_err(), "the first {at} bytes");
        }
        let dir = tempfile::tempdir().unwrap();
        let state_file = StateFile::open(real_disk(), dir.path()).unwrap();
        assert_eq!(state_file.get(), PersistentState::default());
        state_file.change(|k| *k = kept(3)).unwrap();
        assert_eq!(StateFile::open(real_disk(), dir.path()).unwrap().get(), kept(3));
        replace(&*real_disk(), dir.path(), FILE, b"nonsense").unwrap();
        let e = StateFile::open(real_disk(), dir.path()).err().unwrap().to_string();
        assert!(e.contains("cluster-quorum.state") && e.contains("is damaged"), "{e}");
    }
}
