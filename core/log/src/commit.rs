//! Group commit. Partitions with unsynced data join a queue; the commit thread syncs all of them
//! and advances their high watermarks. The next group accumulates meanwhile, so a busy directory
//! shares its syncs and a single producer waits for only one. [`crate::pacing`] delays a busy
//! directory's commits while its disk stalls.
//!
//! Appended data is synced only here and during recovery. A failed sync takes the directory offline
//! and is never retried: the kernel may have dropped the pages, and would report the retry as a
//! success. It also marks the unwritten pages clean, so a restarted process would still read them.
//! The node therefore creates `.wellhead-sync-failed`, which makes the next recovery rewrite the
//! data that it reads.
//!
//! `sync_group` chooses between the journal ([`crate::journal`]), for small writes to many files,
//! and syncing the segments directly; `journal::cheaper` has the rule and its measurements. Up to
//! eight partitions sync their segments at once, each on a thread, and none of them is acknowledged
//! before all have succeeded. Segments are not preallocated, since recovery and Kafka's tools rely
//! on their length.
//!
//! A partition looks synced once a commit has claimed its pending sync. So the journal frees space
//! before that point. Afterwards it could overwrite the only durable copy of those records.
//!
//! On macOS, `fsync` only reaches the drive's cache, and each `F_FULLFSYNC` flushes that whole
//! cache. So a group is either journaled as a whole, or calls `fsync` on each of its files and
//! flushes once. Nothing is acknowledged before that flush. Emptying and replaying the journal
//! share a flush in the same way. Only a partition directory that is linked to another volume
//! flushes for each file.

use crate::error::LogError;
use crate::job::{SyncCost, SyncJob};
use crate::job_runner::{CONCURRENT_SYNCS_MAX, run_jobs};
use crate::pacing::CommitPacer;
use crate::queue::WakeReason;
use crate::shared::DirShared;
use crate::sync::Syncer;
use std::sync::Arc;
use std::thread::{Builder, ScopedJoinHandle};
use std::time::Duration;

/// The commit thread.
pub(crate) fn run(shared: &Arc<DirShared>) {
    std::thread::scope(|scope| {
        let write = || {
            if let Err(e) = shared.checkpoint() {
                tracing::warn!("cannot write the offset checkpoints: {e}");
            }
        };
        // A checkpoint visits every partition, and commits must not wait for that.
        let mut writer: Option<ScopedJoinHandle<'_, ()>> = None;
        commit_until_stopped(shared, || {
            if writer.as_ref().is_some_and(|thread| !thread.is_finished()) {
                return shared.queue.set_checkpoint_needed(true);
            }
            let thread = Builder::new().name("wellhead-checkpoint".into());
            writer = thread.spawn_scoped(scope, write).inspect_err(|_| write()).ok();
        });
    });
}

fn commit_until_stopped(shared: &DirShared, mut start_checkpoint: impl FnMut()) {
    let store = &*shared.store;
    let interval = store.options.checkpoint_interval_ms.max(1);
    let (mut checkpoint_due, mut pacer) = (None, CommitPacer::default());
    loop {
        // When idle, wake up to sync the segments of journaled partitions.
        let idle_at = shared.journal.lock().idle_at().filter(|_| store.offline().is_none());
        let woken = shared.queue.wait(&*store.clock, || {
            if checkpoint_due.is_none() && shared.queue.is_checkpoint_needed() {
                checkpoint_due = Some(store.clock.mono_ms().saturating_add(interval));
            }
            idle_at.into_iter().chain(checkpoint_due).min()
        });
        match woken {
            WakeReason::Work => {}
            WakeReason::Time => {
                let mut journal = shared.journal.lock();
                if let Err(e) = journal.idle(store) {
                    store.go_offline(&e);
                }
            }
            WakeReason::Stop => return,
        }

        let start_us = store.clock.mono_us();
        // An error has taken the directory offline, which the next round announces.
        if let Ok(Committed { partitions: 1.., records }) = commit_group(shared) {
            shared.queue.set_checkpoint_needed(true);
            let delay_us = pacer.on_commit(start_us, store.clock.mono_us(), records);
            if delay_us > 0 {
                std::thread::sleep(Duration::from_micros(delay_us as u64));
            }
        }

        let now = store.clock.mono_ms();
        if checkpoint_due.is_some_and(|due| now >= due) {
            // Cleared first, so that a concurrent append schedules the next checkpoint.
            shared.queue.set_checkpoint_needed(false);
            start_checkpoint();
            checkpoint_due = None;
        } else if checkpoint_due.is_none() && shared.queue.is_checkpoint_needed() {
            checkpoint_due = Some(now.saturating_add(interval));
        }
    }
}

/// One group commit. Returns how many partitions were queued.
pub(crate) fn run_once(shared: &DirShared) -> Result<usize, LogError> {
    commit_group(shared).map(|committed| committed.partitions)
}

struct Committed {
    partitions: usize,
    /// Those that writers have waited for.
    records: i64,
}

fn commit_group(shared: &DirShared) -> Result<Committed, LogError> {
    let store = &*shared.store;
    let (group, announce) = shared.queue.take();
    let result = match store.offline() {
        Some(e) => Err(e),
        None if group.is_empty() => Ok(0),
        None => {
            let start_us = store.clock.mono_us();
            let done = sync_group(shared, &group);
            shared.commits.observe(store.clock.mono_us() - start_us);
            done
        }
    };
    if let Err(e) = &result {
        store.go_offline(e);
        for p in &group {
            p.wake_all();
        }
    }
    if announce {
        for p in shared.list() {
            p.syncer().wake_all();
        }
    }
    result.map(|records| Committed { partitions: group.len(), records })
}

/// Makes one group durable: first the journaled partitions with one sync, then the rest a few
/// at a time. They are notified as soon as those are durable, with no lock held. Returns the
/// awaited records.
fn sync_group(shared: &DirShared, group: &[Arc<Syncer>]) -> Result<i64, LogError> {
    let store = &*shared.store;
    // Before the journal's lock is released.
    let failed = |e: LogError| store.go_offline(&e);

    let mut journal = shared.journal.lock();
    // Under the lock: a partition that is deleted later finds its entries and voids them.
    let costs: Vec<SyncCost> = group.iter().map(|p| p.sync_cost()).collect();
    let (mut chosen, bytes) = journal.choose(&costs);
    let shares_flush = store.disk.needs_drive_flush();
    if shares_flush && costs.iter().zip(&chosen).any(|(cost, chosen)| cost.files > 0 && !chosen) {
        // The journal would add a second flush, which costs more than all the write-backs.
        chosen.fill(false);
    }
    if store.space.was_full() {
        // The journal would grow into the space that retention frees, and keep the disk full.
        chosen.fill(false);
    }

    if chosen.contains(&true) {
        journal.reserve(store, bytes).map_err(failed)?;
        let jobs: Vec<_> = group
            .iter()
            .zip(&chosen)
            .filter(|c| *c.1)
            .map(|(p, _)| (p.clone(), p.take_job()))
            .collect();
        let written = journal.write(store, &jobs).map_err(failed)?;

        let mut to_notify = Vec::with_capacity(jobs.len());
        for (p, job) in jobs {
            if written {
                p.finish_journaled_job(job);
            } else {
                run_jobs(store, std::slice::from_ref(&p), &[job], false).map_err(failed)?;
            }
            to_notify.push(p);
        }
        drop(journal);
        for p in to_notify {
            p.call_hook();
        }
    } else {
        drop(journal);
    }

    // Producers wait for the first kind, and not for the sync of a segment that was rolled.
    let mut direct = [Vec::new(), Vec::new()];
    for ((p, cost), _) in group.iter().zip(&costs).zip(&chosen).filter(|c| !c.1) {
        direct[usize::from(!shares_flush && !cost.can_journal)].push(p.clone());
    }
    let together = if shares_flush { usize::MAX } else { CONCURRENT_SYNCS_MAX };
    for partitions in direct.iter().flat_map(|kind| kind.chunks(together)) {
        sync_together(shared, partitions)?;
    }

    let mut journal = shared.journal.lock();
    journal.maintain(store).map_err(failed)?;
    Ok(costs.iter().map(|cost| cost.awaited_records).sum())
}

/// Syncs the files of these partitions, and only then notifies them.
fn sync_together(shared: &DirShared, partitions: &[Arc<Syncer>]) -> Result<(), LogError> {
    let store = &*shared.store;
    let journal = shared.journal.lock();
    // Another thread's sync may have failed since.
    store.offline().map_or(Ok(()), Err)?;
    let jobs: Vec<SyncJob> = partitions.iter().map(|p| p.take_job()).collect();
    run_jobs(store, partitions, &jobs, false).map_err(|e| store.go_offline(&e))?;
    drop(journal);
    partitions.iter().for_each(|p| p.call_hook());
    Ok(())
}
