//! Metadata snapshots, stored as Kafka's `<offset>-<epoch>.checkpoint` (KIP-630).
//!
//! Installing one takes four idempotent steps, which an open completes after a crash: sync the
//! snapshot, record it in the state file, advance the metadata log's start, and delete older
//! snapshots. openraft then purges its log. A new member's first snapshot stays in the data
//! directory until the metadata log has a directory.

use super::raft_log::{begin_at, io};
use super::state_file::{PersistentState, SnapshotBase, StateFile, replace};
use bytes::Bytes;
use parking_lot::Mutex;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{Clock, Disk, OpenMode};
use wellhead_base::limits::METADATA_SNAPSHOT_BYTES_MAX;
use wellhead_log::PartitionLog;

pub(crate) struct Checkpoints {
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub state_file: Arc<StateFile>,
    pub log: Arc<PartitionLog>,
    /// The data directory.
    pub dir: PathBuf,
    /// Serializes snapshot installs and reads.
    pub install_lock: Mutex<()>,
    /// The next snapshot is written even if it ends where the current one does.
    pub damaged: AtomicBool,
}

pub(crate) fn name(offset: i64, epoch: i32) -> String {
    format!("{offset:020}-{epoch:010}.checkpoint")
}

impl Checkpoints {
    /// Makes this the newest snapshot, durably, unless there is a newer one. The metadata log then
    /// begins behind it. Blocks on the disk.
    pub fn install(&self, base: SnapshotBase, bytes: &[u8]) -> io::Result<()> {
        self.install_with(base, bytes, |_| {})
    }

    /// Like [`Self::install`], with a further change of the state file in the same atomic write.
    pub fn install_with(
        &self,
        base: SnapshotBase,
        bytes: &[u8],
        change: impl FnOnce(&mut PersistentState),
    ) -> io::Result<()> {
        let _placing = self.install_lock.lock();
        let damaged = self.damaged.swap(false, Ordering::AcqRel);
        let (current, new) =
            (self.state_file.get().base.map(|b| b.last.index), Some(base.last.index));
        if current > new || current == new && !damaged {
            return Ok(());
        }
        let (offset, name) = (base.offset, name(base.offset, base.epoch));
        if bugs::on(Bug::LogClearedBeforeSnapshot) {
            self.state_file.change(|k| k.base = Some(base.clone()))?;
            begin_at(&self.log, offset, base.epoch, self.clock.wall_ms()).map_err(io)?;
        }
        // A snapshot is as durable as the folder that it is in.
        self.log.flush().map_err(io)?;
        // Before the first record there is nothing to be kept, and no folder either.
        if offset > 0 {
            let folder = self.log.path();
            let place = if self.disk.exists(folder) { folder } else { &*self.dir };
            replace(&*self.disk, place, &name, bytes)?;
        }
        self.state_file.change(|k| {
            k.base = Some(base);
            change(k);
        })?;
        self.finish_install()
    }

    /// Completes the installation of the newest snapshot.
    fn finish_install(&self) -> io::Result<()> {
        let Some(base) = self.state_file.get().base.filter(|b| b.offset > 0) else { return Ok(()) };
        begin_at(&self.log, base.offset, base.epoch, self.clock.wall_ms()).map_err(io)?;
        let (name, folder) = (name(base.offset, base.epoch), self.log.path());
        if self.disk.exists(&self.dir.join(&name)) && !self.disk.exists(&folder.join(&name)) {
            let bytes = read_snapshot(&*self.disk, &self.dir.join(&name))?;
            replace(&*self.disk, folder, &name, &bytes)?;
        }
        for at in [&*self.dir, folder] {
            for (other, _) in self.disk.read_dir(at)? {
                let other = other.to_string_lossy().into_owned();
                if (other != name || at != folder)
                    && (other.ends_with(".checkpoint") || other.ends_with(".checkpoint.part"))
                {
                    self.disk.remove_file(&at.join(other))?;
                }
            }
        }
        Ok(())
    }

    /// After a start: finishes what a crash left undone, and gives the newest snapshot.
    pub fn open(&self) -> io::Result<Option<(SnapshotBase, Bytes)>> {
        {
            let _placing = self.install_lock.lock();
            self.finish_install()?;
        }
        self.newest()
    }

    /// The newest snapshot, read from the disk.
    pub fn newest(&self) -> io::Result<Option<(SnapshotBase, Bytes)>> {
        let _placing = self.install_lock.lock();
        let Some(base) = self.state_file.get().base else { return Ok(None) };
        if base.offset == 0 {
            return Ok(Some((base, Bytes::new())));
        }
        let bytes =
            read_snapshot(&*self.disk, &self.log.path().join(name(base.offset, base.epoch)))?;
        Ok(Some((base, bytes)))
    }
}

pub(crate) fn read_snapshot(disk: &dyn Disk, path: &Path) -> io::Result<Bytes> {
    let failed = |kind, what: String| {
        io::Error::new(kind, format!("the snapshot {}: {what}", path.display()))
    };
    let file = disk.open(path, OpenMode::Read).map_err(|e| failed(e.kind(), e.to_string()))?;
    let n = file.len()?;
    if n > METADATA_SNAPSHOT_BYTES_MAX {
        return Err(failed(io::ErrorKind::InvalidData, "it is too large".into()));
    }
    let mut bytes = vec![0; n as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes.into())
}
