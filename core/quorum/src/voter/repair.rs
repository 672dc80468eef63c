//! Checks the quorum's files before a start, and sets damaged ones aside. Every step can be
//! repeated after a crash. Fetching the metadata again is ordinary Raft replication, during which
//! `gate` keeps the member out of elections.
//!
//! A segment of `__cluster_metadata-0` is rebuilt from the local quorum log. A damaged quorum log,
//! state file or snapshot is fetched from the controller, and the node serves no clients meanwhile.

use super::check::{as_damage, check, scan, snapshot};
use super::checkpoint::name;
use super::codec::Payload;
use super::quorum::Quorum;
use super::raft_log::{decode, io, open_log};
use super::state_file::{StateFile, replace};
use super::types::Vote;
use crate::QUORUM_TOPIC;
use crate::damage::{QuorumDamage, REPAIR_MARKER, RESET_MARKER};
use crate::options::FILE;
use std::io;
use std::sync::Arc;
use wellhead_base::env::Disk;
use wellhead_log::{LogDir, PartitionLog};

impl Quorum {
    /// Reads all of the quorum's files. `verify` checks the bytes of a snapshot. An error means
    /// that the disk failed, which says nothing about the files. Blocks on the disk.
    pub fn check(
        disk: &Arc<dyn Disk>,
        dir: &LogDir,
        metadata: &PartitionLog,
        verify: &dyn Fn(&[u8]) -> Result<(), String>,
    ) -> io::Result<Option<QuorumDamage>> {
        check(disk, dir, metadata, verify)
    }

    /// Sets the damaged files aside. `metadata` must be reopened afterwards. Blocks on the disk.
    pub fn quarantine(
        disk: &Arc<dyn Disk>,
        dir: &LogDir,
        metadata: &PartitionLog,
        damage: &QuorumDamage,
    ) -> io::Result<()> {
        let (root, metadata_log) = (dir.path(), (metadata.topic().to_owned(), 0));
        let QuorumDamage::Quorum(why) = damage else {
            // The snapshot waits in the data directory until the log has a new folder.
            if let Some(base) = StateFile::open(disk.clone(), root)?.get().base
                && base.offset > 0
            {
                let bytes = snapshot(&**disk, dir, metadata, &base)?;
                replace(&**disk, root, &name(base.offset, base.epoch), &bytes)?;
            }
            return dir.clear(&[metadata_log]).map_err(io);
        };
        replace(&**disk, root, RESET_MARKER, why.as_bytes())?;
        dir.clear(&[metadata_log, (QUORUM_TOPIC.to_owned(), 0)]).map_err(io)?;
        let vote =
            StateFile::open(disk.clone(), root).ok().and_then(|state_file| state_file.vote());
        if disk.exists(&root.join(FILE)) {
            let mut names = (1..u32::MAX).map(|n| root.join(format!("{FILE}.stray-{n}")));
            let stray = names.find(|path| !disk.exists(path)).expect("some number is free");
            disk.rename(&root.join(FILE), &stray)?;
            disk.sync_dir(root)?;
        }
        // A readable vote still binds this voter, but it must not resume as the leader.
        let vote = vote.map(|v| Vote::new(v.leader_id.term, v.leader_id.voted_for));
        StateFile::open(disk.clone(), root)?.change(|k| k.vote = vote)?;
        disk.rename(&root.join(RESET_MARKER), &root.join(REPAIR_MARKER))?;
        disk.sync_dir(root)
    }

    /// Whether the state file names a snapshot, which is the commit point of [`Self::begin`].
    pub fn has_snapshot(disk: &Arc<dyn Disk>, dir: &LogDir) -> io::Result<bool> {
        Ok(StateFile::open(disk.clone(), dir.path())?.get().base.is_some())
    }

    /// The metadata batches that follow the snapshot in the quorum log, committed or not, up to
    /// the first damage. For disaster recovery. Blocks on the disk.
    pub fn salvage(disk: &Arc<dyn Disk>, dir: &LogDir) -> io::Result<Vec<u8>> {
        let mut batches = Vec::new();
        let mut read = || {
            let Some(base) = StateFile::open(disk.clone(), dir.path())?.get().base else {
                return Ok(());
            };
            let mut offset = base.offset;
            scan(&*open_log(dir)?, base.last.index as i64 + 1, |batch, bytes| {
                let entry = decode(batch, bytes)?;
                if let Payload::Normal(batch) = &entry.payload {
                    batches.extend(super::apply::with_offset_and_epoch(batch, &entry, offset));
                    offset += batch.records();
                }
                Ok(())
            })
        };
        if let Err(e) = read() {
            as_damage(e, QuorumDamage::Quorum)?;
        }
        Ok(batches)
    }
}
