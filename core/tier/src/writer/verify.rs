//! Reads chunks back before the log deletes their records, and uploads lost ones again.

use super::{SCAN_BYTES, Writer, WriterSettings, log_error};
use crate::archive::Archive;
use crate::chunk::{Footer, open_at};
use crate::codec::unavailable;
use crate::key_table;
use crate::manifest::{Entry, INCOMPLETE_BELOW, Manifest, OpenTransactions};
use std::collections::BTreeSet;
use std::ops::Range;
use wellhead_base::{Error, Result};
use wellhead_log::{PartitionLog, ReadUpTo};
use wellhead_record::{BatchRef, Batches, NO_PRODUCER_ID, crc32c};

/// Bounds the time for which a backlog of deletions holds up uploads.
const CHUNKS_MAX: usize = 8;

impl Writer {
    /// Verifies the next chunks from the log's start towards `end`, and returns the offset below
    /// which the log may delete. A damaged chunk is uploaded again.
    pub async fn verify(&mut self, settings: &WriterSettings, end: i64) -> Result<i64> {
        let mut listed = Manifest::clone(&*self.claim(settings).await?);
        let local_start = self.log.offsets().map_err(log_error)?.log_start;
        let (mut verified, end) = (local_start.max(listed.start), end.min(listed.end));
        for _ in 0..CHUNKS_MAX {
            if verified >= end {
                break;
            }
            let position = |m: &Manifest| m.entries.partition_point(|e| e.offsets.end <= verified);
            let entry = position(&listed);
            self.unfold(&mut listed, entry).await?;
            let chunk = listed.entries[position(&listed)].clone();
            if let Some(defect) = self.archive.defect_of(&chunk).await? {
                let index = position(&listed);
                self.upload_again(listed, index, verified, defect, settings).await?;
                break;
            }
            verified = chunk.offsets.end;
        }
        Ok(verified.min(end))
    }

    /// Makes [`Self::repair`] check the objects with these offsets.
    pub fn suspect(&mut self, offsets: impl IntoIterator<Item = i64>) {
        self.suspects.extend(offsets);
    }

    pub fn needs_repair(&self) -> bool {
        !self.suspects.is_empty()
    }

    /// The first object that is lost, and whose records the log no longer has.
    pub fn loss(&self) -> Option<Error> {
        let start = self.archive.manifest()?.start;
        self.losses.range(start + 1..).next().map(|(_, error)| error.clone())
    }

    /// Commits the current manifest again if the bucket has lost or damaged it.
    pub async fn check_manifest(&mut self, settings: &WriterSettings) -> Result<()> {
        let current = self.claim(settings).await?;
        if self.archive.read_manifest(current.number).await?.is_some_and(|read| read.is_ok()) {
            return Ok(());
        }
        self.commit(Manifest::clone(&current), settings).await.map(drop)
    }

    /// Checks some of the suspected objects, and uploads again what the log has of them.
    pub async fn repair(&mut self, settings: &WriterSettings) -> Result<()> {
        for offset in self.suspects.iter().take(CHUNKS_MAX).copied().collect::<Vec<_>>() {
            self.repair_at(offset, settings).await?;
            self.suspects.remove(&offset);
        }
        if self.needs_rewrite {
            self.suspects.clear();
        }
        Ok(())
    }

    async fn repair_at(&mut self, offset: i64, settings: &WriterSettings) -> Result<()> {
        let mut listed = Manifest::clone(&*self.claim(settings).await?);
        if !(listed.start..listed.end).contains(&offset) {
            return Ok(());
        }
        let position = |m: &Manifest| m.entries.partition_point(|e| e.offsets.end <= offset);
        let index = position(&listed);
        if listed.entries[index].is_page
            && let Ok(chunks) = self.archive.try_get_page(&listed.entries[index]).await?
        {
            listed.entries.splice(index..=index, chunks);
        }

        let index = position(&listed);
        let entry = listed.entries[index].clone();
        let defect = if entry.is_page {
            Some("is missing or damaged")
        } else {
            self.archive.defect_of(&entry).await?
        };
        let Some(defect) = defect else {
            self.losses.retain(|end, _| !entry.offsets.contains(&(end - 1)));
            return Ok(());
        };

        let from = entry.offsets.start.max(self.log.offsets().map_err(log_error)?.log_start);
        if from > entry.offsets.start && !settings.keeps_local {
            let end = from.min(entry.offsets.end);
            let reason = format!(
                "the object {} {defect}, and the disk no longer has the offsets from {} to {end}. \
                 Put it back, or skip its records with DeleteRecords",
                self.archive.chunk_path(&entry),
                entry.offsets.start
            );
            if self.losses.insert(end, unavailable(reason.clone())).is_none() {
                tracing::error!("{}-{}: {reason}", self.log.topic(), self.log.partition());
            }
            // A page cannot be listed in part.
            if from >= entry.offsets.end || entry.is_page {
                return Ok(());
            }
        }
        self.upload_again(listed, index, from, defect, settings).await
    }

    async fn upload_again(
        &mut self,
        listed: Manifest,
        index: usize,
        from: i64,
        defect: &str,
        settings: &WriterSettings,
    ) -> Result<()> {
        tracing::error!(
            "{}-{}: the object {} {defect}. The log keeps its records from offset {from} on, and \
             they are uploaded again",
            self.log.topic(),
            self.log.partition(),
            self.archive.chunk_path(&listed.entries[index]),
        );
        self.archive.store.metrics.damaged_objects.add(1);
        if settings.keeps_local {
            // Compaction may have removed tombstones that the earlier chunks need.
            self.needs_rewrite = true;
            return Ok(());
        }
        self.replace(listed, index, from, settings).await
    }

    /// Uploads a chunk's records from `from` on again. The later chunks stay listed, since another
    /// replica may already have deleted their records.
    async fn replace(
        &mut self,
        mut next: Manifest,
        index: usize,
        from: i64,
        settings: &WriterSettings,
    ) -> Result<()> {
        let end = next.entries[index].offsets.end;
        let limit = self.with_log(move |log| batch_end(log, end - 1)).await?;
        let mut head = Manifest { entries: vec![next.entries[index].clone()], end, ..next.clone() };
        head.trim_end(from);
        let before = head.entries.last().or(next.entries[..index].last()).cloned();
        self.reopen_transactions(&mut head.open, before.as_ref()).await?;
        if !head.open.is_empty() {
            let open = head.open;
            head.open = self.with_log(move |log| without_unmarked(log, open, from..limit)).await?;
        }

        self.needs_sweep = true;
        while head.end < end {
            // A new leader's last stable offset may be behind its predecessor's.
            if !self.add_chunk(&mut head, from..limit, &[], settings).await? {
                return Ok(());
            }
            self.archive.check_upload(&head.entries[head.entries.len() - 1]).await?;
        }
        head.trim_end(end);
        next.entries.splice(index..=index, head.entries);
        self.commit(next, settings).await.map(drop)
    }

    /// Adds the transactions that [`Manifest::trim_end`] has left out of `open`. `last` is the
    /// entry before the new end.
    pub(super) async fn reopen_transactions(
        &self,
        open: &mut OpenTransactions,
        last: Option<&Entry>,
    ) -> Result<()> {
        let Some(last) = last else { return Ok(()) };
        let chunk = if last.is_page {
            self.archive.try_get_page(last).await?.ok().and_then(|mut chunks| chunks.pop())
        } else {
            Some(last.clone())
        };
        if let Some(chunk) = chunk {
            let _memory = self.archive.store.reserve_upload(chunk.index.end).await;
            if let Ok((batches, footer)) = self.archive.try_read_chunk(&chunk).await? {
                *open = open_at(&batches, footer.open, chunk.offsets.end);
                return Ok(());
            }
        }
        open.insert(INCOMPLETE_BELOW, last.offsets.end);
        Ok(())
    }
}

impl Archive {
    /// Reads a chunk back whose records may have no other copy, including its key table.
    pub(crate) async fn check_upload(&self, chunk: &Entry) -> Result<()> {
        let Some(defect) = self.defect_of(chunk).await? else { return Ok(()) };
        let path = self.chunk_path(chunk);
        Err(unavailable(format!("the object {path} {defect} after its upload")))
    }

    async fn defect_of(&self, chunk: &Entry) -> Result<Option<&'static str>> {
        let (store, name) = (&self.store, self.object_name(chunk.object));
        let _memory = store.reserve_upload(chunk.index.end).await;
        let Some(content) = store.get(&name, Some(0..chunk.index.end)).await? else {
            return Ok(Some("is missing"));
        };
        let chunk = chunk.clone();
        let check = move || {
            let part = |at: &Range<u64>| content.get(at.start as usize..at.end as usize);
            let footer =
                part(&chunk.index).and_then(|f| Footer::decode(&name, f, chunk.bytes).ok());
            let is_intact = footer.is_some_and(|footer| {
                footer.blocks.iter().all(|block| part(&block.bytes).map(crc32c) == Some(block.crc))
            });
            let is_intact = is_intact
                && part(&chunk.key_table()).is_some_and(|table| {
                    key_table::slices(&name, &content.slice_ref(table)).all(|slice| slice.is_ok())
                });
            Ok((!is_intact).then_some("is damaged"))
        };
        store.blocking(check).await
    }
}

/// A catch-up turns markers into empty batches. If the log has one within `offsets`, this keeps
/// only the transactions that have a batch there. The others would never end, and a restore would
/// abort their committed records.
fn without_unmarked(
    log: &PartitionLog,
    mut open: OpenTransactions,
    offsets: Range<i64>,
) -> Result<OpenTransactions> {
    let (mut next, mut producers, mut is_converted) = (offsets.start, BTreeSet::new(), false);
    while next < offsets.end {
        let bytes = log.read(next, SCAN_BYTES, ReadUpTo::LogEnd, true)?.to_bytes()?;
        let batches = Batches::new(&bytes).map_while(Result::ok);
        next = offsets.end;
        for batch in batches.take_while(|batch| batch.base_offset() < offsets.end) {
            producers.insert(batch.producer_id());
            is_converted |= batch.producer_id() == NO_PRODUCER_ID
                && batch.record_count() == 0
                && !batch.is_redacted();
            next = batch.last_offset() + 1;
        }
    }
    if is_converted {
        open.retain(|id, _| *id != INCOMPLETE_BELOW && producers.contains(id));
    }
    Ok(open)
}

/// The end of the first batch that holds `offset` or a later one.
fn batch_end(log: &PartitionLog, offset: i64) -> Result<i64> {
    let slice =
        log.read(offset, 1, ReadUpTo::LogEnd, true).map_err(|e| unavailable(e.to_string()))?;
    let bytes = slice.to_bytes().map_err(log_error)?;
    Ok(BatchRef::parse(&bytes).map_or(offset, |batch| batch.last_offset()) + 1)
}
