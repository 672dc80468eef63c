//! Continues a log that is a prefix of its archive, as on a replaced disk or in an older copy.
//!
//! The batches lose their producers, since older metadata assigns the same ids again, and a new
//! producer's records would count as duplicates. Aborted batches and markers become empty ones.
//!
//! An empty log, or one with a local retention, takes only the newest two chunks' worth. A
//! compacted log starts over if the archive has been compacted beyond it. Only the bucket's owner
//! gives up a log that ends before the archive's start.

use super::batches::{Cleaner, append_empty};
use super::download::APPEND_BYTES;
use crate::archive::Archive;
use crate::chunk::{has_data, is_aborted};
use crate::codec::{damaged, unavailable};
use crate::manifest::{Aborted, Entry, Manifest};
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_log::{PartitionLog, ReadUpTo};
use wellhead_record::{BatchError, BatchRef, Batches, HEADER_LEN, NO_PRODUCER_ID, crc32c};

/// What a log lacks of its archive.
pub struct CatchUp {
    archive: Arc<Archive>,
    manifest: Arc<Manifest>,
    log: Arc<PartitionLog>,
    /// The offsets in which the log agrees with the archive.
    prefix: Range<i64>,
    /// Above the prefix if recovery has filled lost offsets with an empty batch.
    log_end: i64,
}

/// What identifies a batch of the log.
struct LocalBatch {
    offsets: Range<i64>,
    leader_epoch: i32,
    max_timestamp: i64,
    record_count: i32,
    has_producer: bool,
    is_redacted: bool,
    crc: u32,
    records_crc: u32,
}

impl CatchUp {
    /// None if the log has the archive's end, or has other records than the archive.
    pub async fn plan(
        archive: &Arc<Archive>,
        manifest: &Arc<Manifest>,
        log: &Arc<PartitionLog>,
    ) -> Result<Option<CatchUp>> {
        let owned = log.clone();
        let offsets = archive.store.blocking(move || Ok(owned.offsets()?)).await?;
        let mut prefix = offsets.log_start..offsets.log_end;
        if manifest.end <= prefix.start {
            return Ok(None);
        }

        // A filler for lost offsets is no part of the prefix.
        if let Some(last) = archive.local_batch(log, prefix.end - 1).await?
            && (last.record_count, last.has_producer) == (0, false)
            && (manifest.start..manifest.end).contains(&last.offsets.start)
            && manifest.entries.last().is_some_and(|chunk| chunk.last_crc.is_some())
            && !archive.agrees_at(manifest, log, prefix.end.min(manifest.end)).await?
        {
            prefix.end = last.offsets.start.max(prefix.start);
        }
        let is_behind = prefix.end < manifest.end
            && (prefix.is_empty() || archive.agrees_at(manifest, log, prefix.end).await?);
        Ok(is_behind.then(|| CatchUp {
            archive: archive.clone(),
            manifest: manifest.clone(),
            log: log.clone(),
            prefix,
            log_end: offsets.log_end,
        }))
    }

    pub fn missing(&self) -> Range<i64> {
        self.prefix.end..self.manifest.end
    }

    /// Whether the log must give up its records, because the archive has deleted later ones.
    pub fn discards_records(&self) -> bool {
        !self.prefix.is_empty() && self.prefix.end < self.manifest.start
    }

    /// Whether the archive has all of the log's records too.
    pub fn is_redundant(&self) -> bool {
        self.prefix.is_empty() || self.manifest.start <= self.prefix.start
    }

    /// Appends the missing records durably. If they exceed `bytes_max`, the log restarts with the
    /// newest chunks. Nothing else may write to it. An interruption leaves a prefix of the archive.
    pub async fn run(&self, leader_epoch: i32, bytes_max: u64) -> Result<()> {
        let Manifest { start, end, .. } = *self.manifest;
        let from = self.prefix.end.max(self.tail_start(bytes_max));
        if self.manifest.is_empty() {
            // A log stores its start only with a batch.
            self.truncate(self.log_end, end - 1, true, leader_epoch).await?;
        } else {
            self.truncate(self.log_end, from, from > self.prefix.end, leader_epoch).await?;
            let has_old_keys = self.log.config().cleanup.compact && from > start;
            if !self.download(from, has_old_keys, leader_epoch).await? {
                self.truncate(self.log.log_end_offset(), start, true, leader_epoch).await?;
                self.download(start, false, leader_epoch).await?;
            }
        }

        // Offsets that were lost before their upload are not used again.
        let (log, epoch) = (self.log.clone(), self.manifest.epoch_of(end - 1).max(0));
        let (path, end) = (self.archive.path(), end.max(self.log_end));
        let finish = move || {
            let (rest, mut filler) = (log.offsets()?.log_end..end, Vec::new());
            if !rest.is_empty() {
                append_empty(rest, epoch, &mut filler)
                    .map_err(|e| damaged(&path, &e.to_string()))?;
                log.append_as_follower(&mut filler, leader_epoch)?;
            }
            Ok(log.flush()?)
        };
        self.archive.store.blocking(finish).await
    }

    /// The start of the newest entries that have `bytes_max` together, or else of the last one.
    fn tail_start(&self, bytes_max: u64) -> i64 {
        let (mut start, mut bytes) = (self.manifest.end, 0_u64);
        for entry in self.manifest.entries.iter().rev() {
            bytes = bytes.saturating_add(entry.bytes);
            if bytes > bytes_max && start < self.manifest.end {
                break;
            }
            start = entry.offsets.start;
        }
        start
    }

    async fn truncate(&self, log_end: i64, to: i64, is_full: bool, epoch: i32) -> Result<()> {
        let log = self.log.clone();
        let truncate = move || {
            if log.offsets()?.log_end != log_end {
                return Err(unavailable("the log has changed since its comparison".to_owned()));
            }
            if is_full {
                Ok(log.truncate_fully_and_start_at(to, epoch)?)
            } else {
                Ok(log.truncate_as_follower(to, epoch)?)
            }
        };
        self.archive.store.blocking(truncate).await
    }

    /// With `has_old_keys`, it returns false at a compacted chunk, which may lack their tombstones.
    async fn download(&self, from: i64, has_old_keys: bool, epoch: i32) -> Result<bool> {
        let (archive, store) = (&self.archive, &self.archive.store);
        for chunk in archive.chunks_within(&self.manifest, from..self.manifest.end).await? {
            let _memory = store.reserve_upload(chunk.index.end).await;
            let (batches, footer) = archive.read_chunk(&chunk).await?;
            let aborted = [&footer.aborted[..], &self.manifest.aborted[..]].concat();
            let (log, path) = (self.log.clone(), archive.chunk_path(&chunk));
            let work = move || {
                let records: i64 = listed(&batches, &chunk).map(|b| b.record_count() as i64).sum();
                if has_old_keys && records < chunk.offsets.end - chunk.offsets.start {
                    return Ok(false);
                }
                append(&log, listed(&batches, &chunk), &aborted, epoch, &path).map(|()| true)
            };
            if !store.blocking(work).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl Archive {
    /// Whether the log's batch before `end` is the archive's, unchanged or from a [`CatchUp`].
    pub(crate) async fn agrees_at(
        &self,
        manifest: &Manifest,
        log: &Arc<PartitionLog>,
        end: i64,
    ) -> Result<bool> {
        let Some(local) = self.local_batch(log, end - 1).await? else { return Ok(false) };
        let Some(chunk) = self.chunks_within(manifest, end - 1..end).await?.pop() else {
            // The archive has deleted that offset, so the batch must be older than what remains.
            return Ok(manifest.entries.first().is_some_and(|first| {
                local.leader_epoch <= manifest.epoch_of(manifest.start)
                    && local.max_timestamp <= first.newest_ms
            }));
        };

        let _memory = self.store.reserve_upload(chunk.index.end).await;
        let (batches, footer) = self.read_chunk(&chunk).await?;
        let is_compacted = log.config().cleanup.compact;
        let mut later = Batches::new(&batches).map_while(Result::ok);
        let Some(batch) = later.find(|batch| batch.last_offset() + 1 >= end) else {
            return Ok(false);
        };
        if (batch.base_offset()..batch.last_offset() + 1) != local.offsets {
            return Ok(is_compacted
                && batch.base_offset() >= end
                && local.leader_epoch <= batch.leader_epoch()
                && local.max_timestamp <= chunk.newest_ms);
        }
        let is_visible = has_data(&batch)
            && !is_aborted(&batch, &footer.aborted)
            && !is_aborted(&batch, &manifest.aborted);
        let is_converted = !local.has_producer
            && if is_visible {
                local.records_crc == crc32c(&batch.bytes()[HEADER_LEN..])
                    && local.max_timestamp == batch.max_timestamp()
            } else {
                local.record_count == 0
            };
        // Either side may have compacted the batch by itself.
        let is_rewritten = is_compacted
            && local.record_count > 0
            && (local.record_count != batch.record_count() || batch.has_delete_horizon());
        let is_redacted = local.is_redacted || batch.is_redacted();
        Ok(local.leader_epoch == batch.leader_epoch()
            && (local.crc == batch.crc() || is_converted || is_rewritten || is_redacted))
    }

    async fn local_batch(&self, log: &Arc<PartitionLog>, at: i64) -> Result<Option<LocalBatch>> {
        let log = log.clone();
        let read = move || {
            let offsets = log.offsets()?;
            if !(offsets.log_start..offsets.log_end).contains(&at) {
                return Ok(None);
            }
            let bytes = log.read(at, 1, ReadUpTo::LogEnd, true)?.to_bytes()?;
            Ok(BatchRef::parse(&bytes).ok().map(|batch| LocalBatch {
                offsets: batch.base_offset()..batch.last_offset() + 1,
                leader_epoch: batch.leader_epoch(),
                max_timestamp: batch.max_timestamp(),
                record_count: batch.record_count(),
                has_producer: batch.producer_id() != NO_PRODUCER_ID,
                is_redacted: batch.is_redacted(),
                crc: batch.crc(),
                records_crc: crc32c(&batch.bytes()[HEADER_LEN..]),
            }))
        };
        self.store.blocking(read).await
    }
}

/// A chunk may hold further batches before and after its offsets.
fn listed<'a>(batches: &'a [u8], chunk: &Entry) -> impl Iterator<Item = BatchRef<'a>> {
    let all = Batches::new(batches).map_while(Result::ok);
    all.filter(|batch| chunk.offsets.contains(&batch.last_offset()))
}

fn append<'a>(
    log: &PartitionLog,
    batches: impl Iterator<Item = BatchRef<'a>>,
    aborted: &[Aborted],
    epoch: i32,
    path: &str,
) -> Result<()> {
    let (mut batches, own) = (batches.peekable(), log.offsets()?);
    // The start may lie within the first batch.
    if let Some(first) = batches.peek().filter(|first| first.base_offset() < own.log_start) {
        log.truncate_fully_and_start_at(first.base_offset(), epoch)?;
    }

    let mut open: Vec<i64> = log.open_transactions().iter().map(|t| t.producer_id).collect();
    let mut pending = Vec::new();
    while let Some(batch) = batches.next() {
        convert(&batch, aborted, &mut open, &mut pending)
            .map_err(|e| damaged(path, &e.to_string()))?;
        if pending.len() >= APPEND_BYTES || batches.peek().is_none() {
            log.append_as_follower(&mut pending, epoch)?;
            pending.clear();
        }
    }
    Ok(())
}

/// The producers in `open` have begun a transaction in the log, which needs its marker.
fn convert(
    batch: &BatchRef<'_>,
    aborted: &[Aborted],
    open: &mut Vec<i64>,
    out: &mut Vec<u8>,
) -> Result<(), BatchError> {
    if open.contains(&batch.producer_id()) {
        open.retain(|id| *id != batch.producer_id() || !batch.is_control());
        out.extend_from_slice(batch.bytes());
        Ok(())
    } else if has_data(batch) && !is_aborted(batch, aborted) {
        // The conversion computes a new checksum.
        batch.verify_crc()?;
        Cleaner { aborted: &[], editor: None }.append(batch, &mut Vec::new(), out)
    } else {
        append_empty(batch.base_offset()..batch.last_offset() + 1, batch.leader_epoch(), out)
    }
}
