//! Writes the files that can be rebuilt from the log: producer snapshots, the leader epoch
//! checkpoint and indexes.

use super::LogState;
use super::load_producers::read_snapshot;
use crate::checkpoint as names;
use crate::error::LogError;
use crate::files::replace;
use crate::partition_dir::PartitionDir;
use crate::producers::TxnIndexChecksums;
use crate::segment::file_name;
use crate::sync::Syncer;
use wellhead_base::env::OpenMode;

impl LogState {
    /// Encodes the current producer state, with the checksums of the transaction indexes.
    fn producers_now(&self, syncer: &Syncer) -> Vec<u8> {
        let (p, segments) = (syncer.folder(), syncer.view().segments.clone());
        let all = segments.iter().map(|s| (s.base, s.aborted.checksum()));
        let mut checksums: TxnIndexChecksums = all.filter(|(_, sum)| sum.count > 0).collect();
        if checksums.is_empty() && self.producers.has_transactions() {
            // Distinguishes "nothing aborted" from a snapshot that Kafka wrote.
            checksums.entry(0).or_default();
        }
        let expiration_ms = p.config().producer_id_expiration_ms;
        self.producers.to_snapshot(p.store.clock.wall_ms(), expiration_ms, &checksums)
    }

    /// Writes a producer snapshot at `offset`, and keeps the newest two and the newest durable one.
    /// It is not synced: if its CRC fails, loading falls back to an older one.
    pub(super) fn take_snapshot(&mut self, syncer: &Syncer, offset: i64) {
        let p = syncer.folder();
        let disk = &*p.store.disk;
        let durable = self.snapshot_durable == Some(offset);
        if durable && !self.snapshot_outdated {
            // An identical durable snapshot exists.
            return;
        }
        let path = p.path().join(file_name(offset, "snapshot"));
        if let Err(e) = replace(disk, &path, &self.producers_now(syncer), durable) {
            tracing::warn!("{e}");
            return;
        }
        self.snapshot_outdated = false;
        if self.snapshots.last() != Some(&offset) {
            self.snapshots.push(offset);
        }
        while self.snapshots.len() > 2
            && let Some(at) = self.snapshots.iter().position(|s| Some(*s) != self.snapshot_durable)
            && at + 2 < self.snapshots.len()
        {
            let old = self.snapshots.remove(at);
            let _ = disk.remove_file(&p.path().join(file_name(old, "snapshot")));
        }
    }

    pub(super) fn write_epochs(&mut self, p: &PartitionDir) -> Result<(), LogError> {
        if std::mem::take(&mut self.epochs_dirty) {
            let (path, text) = (p.path().join(names::LEADER_EPOCHS), self.epochs.to_text());
            let done = p.store.replace_file(&path, text.as_bytes(), false);
            self.epochs_dirty = done.is_err();
            done?;
        }
        Ok(())
    }

    /// Writes and syncs a producer snapshot, and returns its offset.
    pub(crate) fn write_durable_snapshot(&mut self, syncer: &Syncer) -> Result<i64, LogError> {
        let (p, end) = (syncer.folder(), self.end);
        let bytes = self.producers_now(syncer);
        p.store.replace_file(&p.path().join(file_name(end, "snapshot")), &bytes, true)?;
        if !self.snapshots.contains(&end) {
            self.snapshots.push(end);
        }
        Ok(end)
    }
    /// Syncs the newest intact snapshot, which needs no space, and returns its offset.
    pub(crate) fn sync_newest_snapshot(&self, p: &PartitionDir) -> Result<Option<i64>, LogError> {
        let disk = &*p.store.disk;
        for &offset in self.snapshots.iter().rev() {
            if read_snapshot(p, offset)?.is_some() {
                let path = p.path().join(file_name(offset, "snapshot"));
                disk.open(&path, OpenMode::ReadWrite)
                    .and_then(|file| file.sync_data())
                    .and_then(|()| disk.sync_dir(p.path()))
                    .map_err(|e| LogError::io("syncing", &path, e))?;
                return Ok(Some(offset));
            }
        }
        Ok(None)
    }
    /// The log is durable up to the snapshot at `offset`, which stays until there is a newer such
    /// one.
    pub(crate) fn rely_on_snapshot(&mut self, offset: i64) {
        self.snapshot_durable = Some(offset);
    }

    /// Brings the derived files up to date.
    pub(crate) fn write_derived(&mut self, syncer: &Syncer) -> Result<(), LogError> {
        let p = syncer.folder();
        if !self.dir_created {
            return Ok(());
        }
        self.write_epochs(p)?;
        let end = self.end;
        if self.snapshots.last().is_none_or(|&s| s < end) || self.snapshot_outdated {
            // So that a recovery replays producer state from here.
            self.take_snapshot(syncer, end);
        }
        let active = syncer.view().segments.last().cloned();
        if let Some(active) = active
            && let Err(e) = active.write_indexes(&*p.store.disk, false)
        {
            tracing::warn!("{e}");
        }
        Ok(())
    }

    /// Completes the derived files for a clean shutdown. Returns the log end offset.
    pub(crate) fn seal(&mut self, syncer: &Syncer) -> Result<i64, LogError> {
        let p = syncer.folder();
        let end = self.end;
        if self.snapshots.last() != Some(&end) || self.snapshot_outdated {
            self.take_snapshot(syncer, end);
        }
        self.write_epochs(p)?;
        if let Some(active) = syncer.view().segments.last()
            && let Err(e) = active.write_indexes(&*p.store.disk, true)
        {
            // Entries missing from an index are read from the log.
            tracing::warn!("{e}");
        }
        Ok(end)
    }
}
