//! What the open partitions of a data directory have together: their list, the commit queue, the
//! journal, and a checkpoint of all.
//!
//! Owns: that there is one object for each partition. Does not own: the thread and the directory's
//! start and end ([`crate::dir`]).
//! Invariant: a recovery point on disk never lies above what is durable.

use crate::error::LogError;
use crate::journal::Journal;
use crate::partition::PartitionLog;
use crate::queue::CommitQueue;
use crate::store::Store;
use crate::sync::Syncer;
use crate::trash::Trash;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::lock::Mutex;
use wellhead_base::meter::Histogram;

/// What the directory and its commit thread share.
pub(crate) struct DirShared {
    pub store: Arc<Store>,
    pub queue: Arc<CommitQueue<Arc<Syncer>>>,
    /// Held over a group commit, and over what must not happen beside one.
    pub journal: Mutex<Journal>,
    pub trash: Arc<Trash>,
    /// Of group commits.
    pub commits: Histogram,
    /// By directory name, in an order, so that what is done to all of them repeats.
    partitions: Mutex<BTreeMap<String, Arc<PartitionLog>>>,
}

impl DirShared {
    pub(crate) fn new(
        store: Arc<Store>,
        queue: Arc<CommitQueue<Arc<Syncer>>>,
        journal: Journal,
    ) -> Self {
        Self {
            trash: Arc::new(Trash::new(store.clone())),
            store,
            queue,
            journal: Mutex::new(journal),
            commits: Histogram::default(),
            partitions: Mutex::default(),
        }
    }

    pub(crate) fn list(&self) -> Vec<Arc<PartitionLog>> {
        self.partitions.lock().values().cloned().collect()
    }
    pub(crate) fn get(&self, name: &str) -> Option<Arc<PartitionLog>> {
        self.partitions.lock().get(name).cloned()
    }
    /// The partition that is open under this name, or else the one that `make` gives; and whether
    /// it is that.
    pub(crate) fn get_or_create(
        &self,
        name: &str,
        make: impl FnOnce() -> Arc<PartitionLog>,
    ) -> (Arc<PartitionLog>, bool) {
        let mut map = self.partitions.lock();
        if let Some(p) = map.get(name) {
            return (p.clone(), false);
        }
        let p = make();
        map.insert(name.to_owned(), p.clone());
        (p, true)
    }
    /// The name is free again.
    pub(crate) fn remove(&self, name: &str) {
        self.partitions.lock().remove(name);
        self.store.remove(name);
    }
    /// The next use of this partition reads its files again.
    pub(crate) fn reopen(&self, name: &str, repaired: bool) {
        let mut open = self.partitions.lock();
        if repaired {
            self.store.remove(name);
            self.store.add_dir(name);
        }
        open.remove(name);
    }

    /// How many partitions that have a directory were not loaded.
    pub(crate) fn not_loaded(&self) -> usize {
        let open = self.partitions.lock();
        self.store.count(|name| !open.get(name).is_some_and(|p| p.is_loaded()))
    }
    /// At the end: the partitions hold the directory and the directory holds them.
    pub(crate) fn release_partitions(&self) {
        let partitions = std::mem::take(&mut *self.partitions.lock());
        for p in partitions.values() {
            p.syncer().wake_all();
        }
        // Also those that wait for a commit which nobody will run (`CommitMode::Manual`).
        self.queue.clear();
        self.journal.lock().release_partitions();
    }

    /// Voids what the journal says of the partitions; with `sync`, after it is in its own place.
    pub(crate) fn invalidate_journal<'a>(
        &self,
        partitions: impl IntoIterator<Item = &'a Arc<Syncer>>,
        sync: bool,
    ) -> Result<(), LogError> {
        // Of one that was not written to nothing can be in the journal: the caller need not wait
        // for a group commit that is under way.
        let written: Vec<_> = partitions.into_iter().filter(|p| p.was_written()).cloned().collect();
        if written.is_empty() {
            return Ok(());
        }
        let mut journal = self.journal.lock();
        journal.invalidate(&self.store, &written, sync).map_err(|e| self.store.go_offline(&e))
    }

    /// Writes recovery points and log starts of the partitions in use; those not in use keep
    /// theirs.
    pub(crate) fn checkpoint(&self) -> Result<(), LogError> {
        if let Some(e) = self.store.offline() {
            return Err(e);
        }
        let partitions = self.list();
        for p in &partitions {
            p.write_derived()?;
        }
        // From here on no partition's state is locked: who holds one may be waiting for this lock.
        let mut next = self.store.checkpoints.begin();
        let journal = self.journal.lock();
        for p in &partitions {
            if let Some(point) = p.checkpoint_entry() {
                next.set(p.topic(), p.partition(), point);
            }
        }
        drop(journal);
        // A sync that failed meanwhile makes these figures worthless.
        if let Some(e) = self.store.offline() {
            return Err(e);
        }
        next.write()
    }
}
