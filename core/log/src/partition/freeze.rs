//! Holds a log still while [`crate::future`] completes its copy.

use super::PartitionLog;
use crate::error::LogError;
use crate::state::LogState;
use parking_lot::{MappedMutexGuard, MutexGuard};

/// Excludes all changes of a log's files, which are complete as after a clean shutdown.
pub(crate) struct FrozenLog<'a> {
    log: &'a PartitionLog,
    locks: (MappedMutexGuard<'a, LogState>, MutexGuard<'a, ()>),
}

impl PartitionLog {
    /// Whether compaction, retention or the scrub is working on the log.
    pub fn is_being_cleaned(&self) -> bool {
        self.cleaning.is_locked()
    }

    /// None while it is being cleaned. A damaged log fails, since its copy would hide the damage.
    pub(crate) fn try_freeze(&self) -> Result<Option<FrozenLog<'_>>, LogError> {
        let Some(cleaning) = self.cleaning.try_lock() else { return Ok(None) };
        self.defect().map_or(Ok(()), |defect| Err(defect.error))?;
        self.flush()?;
        let mut state = self.log()?;
        self.folder.writable()?;
        if state.has_files() {
            state.seal(&self.syncer)?;
        }
        // An append that overtook the flush could still reach the journal.
        let ends = self.syncer.ends();
        if ends.durable < ends.appended {
            return Ok(None);
        }
        // A replay must not create the folder again.
        self.invalidate_journal(true)?;
        Ok(Some(FrozenLog { log: self, locks: (state, cleaning) }))
    }
}

impl FrozenLog<'_> {
    /// Takes the log out of its directory and leaves its files. Later calls fail with `Gone`.
    pub(crate) fn close(self) {
        let Self { log, locks } = self;
        log.folder.mark_deleted();
        drop(locks);
        log.retire_segments();
        log.folder.store.remove(log.folder.dir_name());
        log.dir.reopen(log.folder.dir_name(), false);
        log.syncer.wake_all();
    }
}
