//! The leader's side of an archive. Creating the next manifest is its only commit.
//!
//! Any call may be cancelled, or fail with its write applied. The next one then loads the current
//! manifest again.
//!
//! The cluster simulation has an injected bug for each of these invariants:
//!
//! 1. A chunk ends at or below the last stable offset and the durable offset, also under
//!    `page-cache`.
//! 2. A new leader first writes a manifest. A writer stops if it finds another's manifest with a
//!    higher epoch, or with the same epoch after its own first commit.
//! 3. Chunks are contiguous.
//! 4. The leader deletes only records that it has read back from the bucket and verified. It
//!    uploads a damaged chunk again.
//! 5. The start rises in a manifest before objects are deleted, and before DeleteRecords changes
//!    the log.
//! 6. A manifest that lists an erasure marker lists none of the records that it has erased.
//!
//! A writer lists the manifests after each commit, since a leader that was frozen can create a
//! number that has been deleted. After a failed commit it takes that number first, since the
//! manifest may still arrive.
//!
//! An object that its manifest number does not list is never listed later. A writer that is new or
//! has had a failure *sweeps* at its next upload or retention run: it finds such objects up to its
//! own number, and the listed ones that the bucket has lost. One that arrives after that stays
//! until the next sweep. Unlisted objects are deleted once no restore point needs them (`garbage`).

mod claim;
mod erase;
mod expire;
mod garbage;
mod merge;
mod page;
mod upload;
mod verify;

pub use garbage::Pins;

use crate::archive::Archive;
use crate::arrival::Arrivals;
use crate::codec::unavailable;
use crate::manifest::{Manifest, ObjectId, TopicDescription};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::env::{Clock, Rng};
use wellhead_base::{Code, Error, Result};
use wellhead_log::{LogError, PartitionLog};

/// The size of the reads that scan the log.
const SCAN_BYTES: usize = 1 << 20;

/// What the metadata says about a partition.
#[derive(Debug, Clone)]
pub struct WriterSettings {
    pub topic: TopicDescription,
    pub chunk_bytes: u64,
    /// The local log is complete, and the archive only copies it. The log may be compacted.
    pub keeps_local: bool,
    /// `unclean.leader.election.enable`.
    pub allows_unclean: bool,
    /// The leader epoch that the last unclean election began, or -1.
    pub unclean_epoch: i32,
}

/// Writes a partition's archive during one leader epoch.
pub struct Writer {
    archive: Arc<Archive>,
    log: Arc<PartitionLog>,
    leader_epoch: i32,
    is_leader: Arc<dyn Fn() -> bool + Send + Sync>,
    clock: Arc<dyn Clock>,
    rng: Rng,
    id: u64,
    /// Our manifest, while it is known to be the current one.
    current: Option<Arc<Manifest>>,
    /// A manifest that spares the first claim its download.
    preloaded: Option<Arc<Manifest>>,
    has_committed: bool,
    /// The number of the last manifest that was sent.
    sent_number: u64,
    /// Objects may exist that no manifest lists.
    needs_sweep: bool,
    needs_rewrite: bool,
    /// The log's end when this writer began. Another replica may have compacted it that far.
    inherited_end: i64,
    /// The caller samples the log meanwhile.
    pub arrivals: Arc<Mutex<Arrivals>>,
    pub pins: Arc<Mutex<Pins>>,
    garbage: garbage::Garbage,
    /// A commit has unlisted erased records, which a pinned manifest may still hold back.
    has_erased: bool,
    /// An offset in each object that may be missing or damaged.
    suspects: BTreeSet<i64>,
    /// The defects that the log cannot repair, by the end of their offsets.
    losses: BTreeMap<i64, Error>,
}

impl Writer {
    /// `is_leader` tells whether this node still leads in `leader_epoch`.
    pub fn new(
        archive: Arc<Archive>,
        log: Arc<PartitionLog>,
        leader_epoch: i32,
        is_leader: Arc<dyn Fn() -> bool + Send + Sync>,
        clock: Arc<dyn Clock>,
        mut rng: Rng,
    ) -> Writer {
        Writer {
            inherited_end: log.log_end_offset(),
            arrivals: Arc::default(),
            pins: Arc::default(),
            garbage: garbage::Garbage::default(),
            has_erased: false,
            suspects: BTreeSet::new(),
            losses: BTreeMap::new(),
            archive,
            log,
            leader_epoch,
            is_leader,
            clock,
            id: rng.next_u64(),
            rng,
            current: None,
            preloaded: None,
            has_committed: false,
            sent_number: 0,
            needs_sweep: true,
            needs_rewrite: false,
        }
    }

    /// Begins with a manifest that was loaded in this leader epoch.
    pub fn preload(&mut self, manifest: Manifest) {
        self.preloaded = Some(self.archive.publish(manifest));
    }

    /// Continues with a manifest that is known to be this node's and current, without a claim.
    pub fn resume(&mut self, manifest: Manifest) {
        self.current = Some(self.archive.publish(manifest));
        self.needs_sweep = false;
    }

    /// The current manifest, if another writer could [`Self::resume`] with it.
    pub fn settled(&self) -> Option<Arc<Manifest>> {
        let has_work = self.needs_rewrite || self.needs_repair() || self.garbage.has_objects();
        self.current.clone().filter(|_| !has_work && self.losses.is_empty())
    }

    /// Commits a changed description of the topic.
    pub async fn describe(&mut self, settings: &WriterSettings) -> Result<()> {
        let current = self.claim(settings).await?;
        if current.topic == settings.topic {
            return Ok(());
        }
        self.commit(Manifest::clone(&current), settings).await.map(drop)
    }

    /// Commits `next`, a changed copy of the current manifest.
    async fn commit(
        &mut self,
        mut next: Manifest,
        settings: &WriterSettings,
    ) -> Result<Arc<Manifest>> {
        self.current = None;
        let needs_sweep = std::mem::replace(&mut self.needs_sweep, true);
        while let Some(range) = next.full_page(self.archive.store.limits.page_chunks) {
            let object = self.new_object(&next);
            let page = self.archive.create_page(object, &next.entries[range.clone()]).await?;
            // The log may no longer have these chunks' records.
            self.archive.check_page(&page).await?;
            next.entries.splice(range, [page]);
        }

        let next = Manifest {
            number: next.number + 1,
            leader_epoch: self.leader_epoch,
            writer: self.id,
            committed_ms: self.clock.wall_ms(),
            topic: settings.topic.clone(),
            observed_since_ms: next.observed_since_ms.or(self.arrivals.lock().since_ms),
            ..next
        };

        // A follower's log may have been truncated since it was read.
        if !(self.is_leader)() {
            return Err(Error::new(Code::NOT_LEADER_OR_FOLLOWER, "this node no longer leads"));
        }
        self.sent_number = next.number;
        let is_created = self.archive.create_manifest(&next).await?;
        // A leader that was frozen can create a number that has been cleaned up since.
        let mut numbers = self.archive.manifest_numbers().await?;
        if !is_created || numbers.pop() != Some(next.number) {
            let (path, number) = (self.archive.path(), next.number);
            return Err(unavailable(format!(
                "another writer has committed manifest {number} of {path}"
            )));
        }

        (self.has_committed, self.needs_sweep) = (true, needs_sweep);
        let next = self.archive.publish(next);
        self.current = Some(next.clone());

        if numbers.last() != Some(&(next.number - 1)) {
            self.needs_sweep = true;
            let path = self.archive.path();
            tracing::error!(
                "something else has deleted objects of {path}: check the bucket's lifecycle rules"
            );
        }
        self.note_manifests(numbers, next.number);
        // The next commit repeats a failed deletion, and the store reports it.
        let _ = self.delete_old_manifests().await;
        Ok(next)
    }

    /// A name for an object of the manifest that follows `current`.
    fn new_object(&mut self, current: &Manifest) -> ObjectId {
        ObjectId { manifest: current.number + 1, nonce: self.rng.next_u64() }
    }

    /// If this entry is a page, replaces it with its chunks, and returns its name.
    async fn unfold(&self, manifest: &mut Manifest, index: usize) -> Result<Option<ObjectId>> {
        let Some(page) = manifest.entries.get(index).filter(|e| e.is_page).cloned() else {
            return Ok(None);
        };
        manifest.entries.splice(index..=index, self.archive.get_page(&page).await?);
        Ok(Some(page.object))
    }

    async fn with_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&PartitionLog) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let log = self.log.clone();
        self.archive.store.blocking(move || work(&log)).await
    }
}

fn log_error(error: LogError) -> Error {
    Error::new(error.code(), error.to_string())
}
