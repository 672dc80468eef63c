//! Removes partitions from a data directory, by deletion or by renaming them to `*-stray`.
//!
//! A removal of any size costs one write per checkpoint file, one batch of journal voids and one
//! directory sync. The names are then durably free. Only deletion destroys records, and a rename
//! never overwrites anything.
//!
//! Deletion goes by topic id, so a node that replays an old deletion keeps the logs of a later
//! topic with that name.

use crate::checkpoint as names;
use crate::error::LogError;
use crate::partition::PartitionLog;
use crate::partition_dir::PartitionDir;
use crate::shared::DirShared;
use crate::store::Store;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// What happens to a removed partition's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RemovalMode {
    /// They are removed before the call returns.
    Deleted,
    /// A background thread deletes them.
    DeletedLater,
    /// They stay under another name.
    Stray,
    /// The same, for a replica that will be fetched again.
    Damaged,
}

/// Removes the partitions; later calls on them fail with `Gone`. Continues after an error and
/// returns the first one.
pub(crate) fn remove_partitions(
    shared: &DirShared,
    partitions: &[Arc<PartitionLog>],
    mode: RemovalMode,
) -> Result<(), LogError> {
    let store = &*shared.store;
    let mut all = partitions.to_vec();
    // Locks of several partitions are taken in name order.
    all.sort_by(|a, b| a.folder().dir_name().cmp(b.folder().dir_name()));
    all.dedup_by(|a, b| Arc::ptr_eq(a, b));

    // Mark before locking, so that a running recovery or compaction stops early.
    let first: Vec<bool> = all.iter().map(|p| p.folder().mark_deleted()).collect();
    for p in &all {
        p.syncer().wake_all();
    }
    let guards: Vec<_> = all.iter().map(|p| p.lock_cleaning()).collect();
    let removing: Vec<Arc<PartitionLog>> =
        all.iter().zip(first).filter(|p| p.1).map(|p| p.0.clone()).collect();
    if removing.is_empty() {
        return Ok(());
    }

    let have_files: Vec<bool> =
        removing.iter().map(|p| p.retire_segments() || mode == RemovalMode::Damaged).collect();
    let keys: Vec<_> = removing.iter().map(|p| (p.topic().to_owned(), p.partition())).collect();
    // Checkpoints go first: if a power failure undoes the rename, the directory lacks its voided
    // bytes. On a full disk they are updated after the files are deleted.
    let forgotten = store.checkpoints.forget(&keys);
    let mut done =
        shared.invalidate_journal(removing.iter().map(|p| p.syncer()), forgotten.is_err());

    let mut gone = Vec::new();
    if done.is_ok() {
        for p in removing.iter().zip(&have_files).filter(|p| *p.1).map(|p| p.0) {
            match rename_away(store, p.folder(), mode) {
                Ok(new_path) => gone.extend(new_path),
                Err(e) => done = done.and(Err(e)),
            }
        }
        if have_files.contains(&true) {
            let synced = store
                .disk
                .sync_dir(&store.path)
                .map_err(|e| LogError::io("syncing", &store.path, e));
            if synced.is_err() {
                // A power failure may undo the renames, so the files must stay intact.
                gone.clear();
            }
            done = done.and(synced);
        }
    }

    for p in &removing {
        shared.remove(p.folder().dir_name());
    }
    drop(guards);
    for p in &removing {
        p.syncer().wake_all();
    }

    match mode {
        RemovalMode::Deleted => gone.iter().for_each(|folder| shared.trash.remove_folder(folder)),
        RemovalMode::DeletedLater => shared.trash.schedule(gone),
        RemovalMode::Stray | RemovalMode::Damaged => {}
    }
    done.and_then(|()| if forgotten.is_err() { store.checkpoints.forget(&keys) } else { Ok(()) })
}

/// Renames a partition directory without syncing. Returns the new path if it is to be deleted.
fn rename_away(
    store: &Store,
    p: &PartitionDir,
    mode: RemovalMode,
) -> Result<Option<PathBuf>, LogError> {
    // It may have been opened by its name alone, and never been read.
    let known =
        names::read_partition_metadata(&*store.disk, &p.path().join(names::PARTITION_METADATA))
            .ok()
            .flatten();
    let id = known.unwrap_or(p.topic_id());

    if mode == RemovalMode::Damaged {
        store.rename_stray(p.topic(), p.partition(), id, "the replica is fetched again")?;
        return Ok(None);
    }
    if mode == RemovalMode::Stray {
        store.rename_stray(p.topic(), p.partition(), id, "it no longer belongs to any topic")?;
        return Ok(None);
    }

    if !p.topic_id().is_zero() && id != p.topic_id() {
        store.rename_stray(
            p.topic(),
            p.partition(),
            id,
            "it does not belong to the deleted topic",
        )?;
        return Ok(None);
    }

    if let Some(twin) = store.twin(p.topic(), p.partition()) {
        store.rename_stray(
            p.topic(),
            p.partition(),
            id,
            &format!("it may have files of topic {twin}"),
        )?;
        return Ok(None);
    }

    let new_path = store.free_name(p.topic(), p.partition(), id, "delete");
    match store.disk.rename(p.path(), &new_path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(LogError::io("renaming", p.path(), e)),
        _ => Ok(Some(new_path)),
    }
}
