//! A new leader compares the archive with its log, and fences earlier writers with a manifest.
//!
//! It compares the last chunk by epoch and batch CRC, since a restored disk reuses epochs. If they
//! differ, an unclean leader unlists those chunks and keeps their objects, and any other leader
//! stops.

use super::{SCAN_BYTES, Writer, WriterSettings, log_error};
use crate::codec::unavailable;
use crate::manifest::Manifest;
use crate::restore::CatchUp;
use std::sync::Arc;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::{Code, Error, Result};
use wellhead_log::{PartitionLog, ReadUpTo};
use wellhead_record::{BatchRef, Batches};

impl Writer {
    /// Returns the current manifest, once it is ours. The log may then delete what it lists. Fails
    /// with `LEADER_NOT_AVAILABLE` if the log needs a [`CatchUp`].
    pub async fn claim(&mut self, settings: &WriterSettings) -> Result<Arc<Manifest>> {
        if let Some(current) = self.current.as_ref().filter(|_| !self.archive.needs_load()) {
            return Ok(current.clone());
        }

        self.current = None;
        let found = match self.preloaded.take().filter(|_| !self.archive.needs_load()) {
            Some(manifest) => manifest,
            None => self.archive.load().await?,
        };
        if found.writer == self.id {
            self.has_committed = true;
            if found.number < self.sent_number {
                // The failed manifest may still arrive, unless another one takes its number.
                return self.commit(Manifest::clone(&found), settings).await;
            }
            return Ok(self.current.insert(found).clone());
        }

        // A restart keeps a single node's epoch, so the first manifest of that epoch is our own.
        let is_rival = found.leader_epoch > self.leader_epoch
            || found.leader_epoch == self.leader_epoch && self.has_committed;
        if is_rival && !bugs::on(Bug::DeposedLeaderUploads) {
            return Err(unavailable(format!(
                "another writer has claimed {} in leader epoch {}, and this node leads in {}. \
                 Unless the leader has just changed, a copy of this cluster writes to the bucket: \
                 set wellhead.tier.read.only=true there, and restart this node. If this cluster \
                 was put back from an older backup, run `wellhead cluster recover` on it",
                self.archive.path(),
                found.leader_epoch,
                self.leader_epoch
            )));
        }

        if let Some(plan) = CatchUp::plan(&self.archive, &found, &self.log).await? {
            let (path, missing) = (self.archive.path(), plan.missing());
            let reason = format!(
                "the log has yet to download what {path} has between offsets {} and {}",
                missing.start, missing.end
            );
            return Err(Error::new(Code::LEADER_NOT_AVAILABLE, reason));
        }

        let mut next = Manifest::clone(&found);
        if !bugs::on(Bug::ArchiveNotCompared) {
            self.unlist_diverged(&mut next, settings).await?;
        }
        if next.is_empty() {
            let offsets = self.with_log(|log| log.offsets().map_err(log_error)).await?;
            next.restart_at(offsets.log_start);
        }

        // This replica as a follower, or the one that it has copied, may have expired tombstones.
        self.check_compaction(&next, settings).await?;
        self.commit(next, settings).await
    }

    /// Begins an archive again whose manifests are all gone, as in a new bucket. The caller knows
    /// that the log has all records. Returns false if a manifest exists.
    pub async fn recreate(&mut self, settings: &WriterSettings) -> Result<bool> {
        if !self.archive.manifest_numbers().await?.is_empty() {
            return Ok(false);
        }
        let (topic, partition) = (self.log.topic(), self.log.partition());
        tracing::warn!("{topic}-{partition}: its archive is gone, and the log is uploaded again");

        let mut first = Manifest::first(settings.topic.clone(), self.clock.wall_ms());
        first.number = self.archive.manifest().map_or(0, |last| last.number + 1);
        (self.current, self.has_committed) = (None, false);
        self.archive.initialize(&first).await.map(|()| true)
    }

    /// Makes the next upload a rewrite if tombstones beyond `manifest` may have expired.
    pub async fn check_compaction(
        &mut self,
        manifest: &Manifest,
        settings: &WriterSettings,
    ) -> Result<()> {
        if settings.keeps_local && !manifest.is_empty() && !self.needs_rewrite {
            let end = manifest.end;
            self.needs_rewrite = self.with_log(move |log| is_compacted_from(log, end)).await?;
        }
        Ok(())
    }

    /// Lowers the archive's end to where the log continues it, if an unclean election allows that.
    async fn unlist_diverged(
        &self,
        manifest: &mut Manifest,
        settings: &WriterSettings,
    ) -> Result<()> {
        let (end, mut oldest) = (manifest.end, None);
        let local_start =
            self.with_log(|log| Ok(log.offsets().map_err(log_error)?.log_start)).await?;
        while let Some(last) = manifest.entries.last().filter(|_| manifest.end > local_start) {
            let (end, epoch, crc) =
                (manifest.end, manifest.epoch_of(manifest.end - 1), last.last_crc);
            if self.with_log(move |log| has_batch(log, end, epoch, crc)).await? {
                break;
            }
            // A catch-up changes the checksums.
            if self.with_log(move |log| has_batch(log, end, epoch, None)).await?
                && self.archive.agrees_at(manifest, &self.log, end).await?
            {
                break;
            }
            oldest = Some(last.object.manifest);
            manifest.trim_end(local_start);
            self.unfold(manifest, manifest.entries.len().saturating_sub(1)).await?;
        }

        let Some(oldest) = oldest else { return Ok(()) };
        // A log that shares nothing with the archive is more likely an empty disk.
        let was_elected = settings.unclean_epoch > manifest.leader_epoch && !manifest.is_empty();
        let (topic, partition, from) = (self.log.topic(), self.log.partition(), manifest.end);
        if !settings.allows_unclean && !was_elected {
            return Err(unavailable(format!(
                "the log lacks records that {} has between offsets {from} and {end}: its disk was \
                 restored or replaced, or a copy of this cluster has written to the bucket. Save \
                 them with `wellhead topic restore {topic} --as NEW`. To give them up, set \
                 unclean.leader.election.enable=true on the topic until uploads resume",
                self.archive.path()
            )));
        }

        tracing::warn!(
            "{topic}-{partition}: after an unclean election, the archive's offsets from {from} to \
             {end} are replaced by those of the log. Their objects stay in {}",
            self.archive.path()
        );
        manifest.kept.push(oldest..manifest.number + 1);
        self.reopen_transactions(&mut manifest.open, manifest.entries.last()).await
    }
}

impl Manifest {
    /// Whether the log ends with the archive's last batch. Blocks on the disk.
    pub fn ends_like(&self, log: &PartitionLog) -> bool {
        let Some(offsets) = log.offsets().ok().filter(|o| o.log_end == self.end) else {
            return false;
        };
        if offsets.log_start == offsets.log_end {
            return true;
        }
        let last =
            log.read(self.end - 1, 1, ReadUpTo::LogEnd, true).ok().and_then(|s| s.to_bytes().ok());
        let crc = last.and_then(|bytes| Some(BatchRef::parse(&bytes).ok()?.crc()));
        crc.is_some() && crc == self.entries.last().and_then(|chunk| chunk.last_crc)
    }
}

/// Whether the log has this batch before `end`. A restored disk reuses epochs, hence the CRC.
fn has_batch(log: &PartitionLog, end: i64, epoch: i32, crc: Option<u32>) -> Result<bool> {
    if end > log.offsets().map_err(log_error)?.log_end {
        return Ok(false);
    }
    let slice =
        log.read(end - 1, 1, ReadUpTo::LogEnd, true).map_err(|e| unavailable(e.to_string()))?;
    let bytes = slice.to_bytes().map_err(log_error)?;
    let batch = BatchRef::parse(&bytes).ok().filter(|batch| batch.last_offset() + 1 == end);
    // Each replica compacts by itself, so either side may have rewritten or removed the batch.
    let may_differ = log.config().cleanup.compact || end <= log.cleaner_offset();
    Ok(match batch {
        Some(batch) => {
            batch.leader_epoch() == epoch
                && (may_differ || batch.is_redacted() || crc.is_none_or(|crc| crc == batch.crc()))
        }
        None => may_differ && log.epoch_of(end - 1) <= epoch,
    })
}

/// Whether a record from `next` on has been removed, or is about to be.
fn is_compacted_from(log: &PartitionLog, mut next: i64) -> Result<bool> {
    if log.cleaner_offset() > next {
        return Ok(true);
    }
    let offsets = log.offsets().map_err(log_error)?;
    while (offsets.log_start..offsets.log_end).contains(&next) {
        let slice = log.read(next, SCAN_BYTES, ReadUpTo::LogEnd, true);
        let bytes = slice.map_err(|e| unavailable(e.to_string()))?.to_bytes().map_err(log_error)?;
        let before = next;
        for batch in Batches::new(&bytes).map_while(Result::ok) {
            if batch.base_offset() > next
                || batch.record_count() <= batch.last_offset_delta()
                || batch.has_delete_horizon()
            {
                return Ok(true);
            }
            next = batch.last_offset() + 1;
        }
        if next <= before {
            break;
        }
    }
    Ok(next < offsets.log_end)
}
