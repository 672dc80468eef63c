//! Syncs the files of several partitions at once. A disk overlaps their writes and its flushes.

use crate::config::CommitMode;
use crate::error::LogError;
use crate::job::{SyncJob, SyncMode};
use crate::store::Store;
use crate::sync::Syncer;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread::Builder;
use wellhead_base::lock::Mutex;

pub(crate) const CONCURRENT_SYNCS_MAX: usize = 8;

/// Runs a job of each partition, with one flush of the drive where that is a separate step, and
/// finishes them if none has failed. `all` says that the directory's file system was synced after
/// the jobs were taken. The caller holds the journal's lock.
pub(crate) fn run_jobs(
    store: &Store,
    partitions: &[Arc<Syncer>],
    jobs: &[SyncJob],
    all: bool,
) -> Result<(), LogError> {
    let mode = SyncMode::for_group(&*store.disk);
    let (failure, deleted) = (Mutex::new(None), Mutex::new(Vec::new()));
    let is_serial =
        all || mode == SyncMode::WriteBack || store.options.commit == CommitMode::Manual;
    let threads = if is_serial { 1 } else { jobs.iter().filter(|job| job.has_files()).count() };
    for_each_index(jobs.len(), threads.min(CONCURRENT_SYNCS_MAX), &|i| {
        let (folder, job) = (partitions[i].folder(), &jobs[i]);
        if failure.lock().is_some() || all && !folder.is_on_other_file_system() {
            return job.unpin();
        }
        // The flush below does not reach a folder that is linked to another volume.
        let is_full = mode == SyncMode::Full || folder.is_on_other_file_system();
        match job.run(&*store.disk, folder.path(), if is_full { SyncMode::Full } else { mode }) {
            Ok(()) => {}
            // The partition was deleted during the sync.
            Err(_) if folder.is_deleted() => deleted.lock().push(i),
            Err(e) => drop(failure.lock().get_or_insert(e)),
        }
    });
    failure.lock().take().map_or(Ok(()), Err)?;
    let deleted = std::mem::take(&mut *deleted.lock());
    let synced = || (0..jobs.len()).filter(|i| jobs[*i].sync && !deleted.contains(i));
    let is_covered = |i: usize| all && !partitions[i].folder().is_on_other_file_system();
    if synced().any(|i| jobs[i].root_entry && !is_covered(i)) {
        mode.dir(&*store.disk, &store.path)?;
    }
    if mode == SyncMode::WriteBack && jobs.iter().any(SyncJob::has_files) {
        store.flush_drive()?;
    }
    synced().for_each(|i| partitions[i].finish_job(&jobs[i]));
    Ok(())
}

/// The caller is one of the threads, and does the share of those that cannot be started.
fn for_each_index(count: usize, threads: usize, each: &(dyn Fn(usize) + Sync)) {
    if threads <= 1 {
        return (0..count).for_each(each);
    }
    let next = AtomicUsize::new(0);
    let indexes = || std::iter::repeat_with(|| next.fetch_add(1, Relaxed));
    let work = || indexes().take_while(|i| *i < count).for_each(each);
    std::thread::scope(|scope| {
        for _ in 1..threads {
            drop(Builder::new().name("wellhead-sync".into()).spawn_scoped(scope, work));
        }
        work();
    });
}
