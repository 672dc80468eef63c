//! Checks the objects of an extent, and reads its records.

use super::{Extent, patiently};
use crate::archive::Archive;
use crate::chunk::{has_data, is_aborted};
use crate::codec::damaged;
use crate::manifest::{Entry, Manifest};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_base::{Error, Result};
use wellhead_record::{BatchError, Batches};

const CONCURRENT_CHUNKS: usize = 8;

/// Gets a record's key and value.
type RecordVisitor<'a> = dyn FnMut(&[u8], Option<&[u8]>) + Send + 'a;

/// An object that is missing or damaged.
#[derive(Debug, Clone)]
pub struct Damage {
    /// Empty if the object hides what follows the extent's end.
    pub offsets: Range<i64>,
    pub error: Error,
}

impl Extent {
    /// Adds the missing objects to [`Self::damage`]. With `read_bytes`, which counts the progress,
    /// it also reads each chunk and checks its checksums.
    pub async fn verify(&mut self, read_bytes: Option<&AtomicU64>) -> Result<()> {
        let Some((archive, manifest)) = self.source.as_ref().filter(|_| !self.offsets.is_empty())
        else {
            return Ok(());
        };
        let (chunks, mut damage) = list_chunks(archive, manifest, self.offsets.clone()).await?;

        if let Some(read_bytes) = read_bytes {
            let mut reads = Vec::new();
            for chunk in chunks {
                reads.push(async move {
                    let _memory = archive.store.reserve_upload(chunk.index.end).await;
                    let defect = patiently(|| archive.try_read_chunk(&chunk)).await?.err();
                    read_bytes.fetch_add(chunk.bytes, Relaxed);
                    Ok::<_, Error>(defect.map(|error| Damage { offsets: chunk.offsets, error }))
                });
            }
            let found: Vec<_> =
                stream::iter(reads).buffered(CONCURRENT_CHUNKS).try_collect().await?;
            damage.extend(found.into_iter().flatten());
        } else {
            let existing = patiently(|| archive.list_objects()).await?;
            let missing = chunks.iter().filter(|chunk| !existing.contains(&chunk.object));
            damage.extend(
                missing.map(|c| Damage { offsets: c.offsets.clone(), error: archive.missing(c) }),
            );
        }

        // A running source may have unlisted and deleted those objects meanwhile.
        if !damage.is_empty()
            && let Ok(now) = patiently(|| archive.try_load()).await?
            && (Some(now.number) != self.current_number
                || patiently(|| archive.read_manifest(manifest.number)).await?.is_none())
        {
            let (before, _) = list_chunks(archive, manifest, self.offsets.clone()).await?;
            let (listed, _) = list_chunks(archive, &now, self.offsets.clone()).await?;
            damage.retain(|Damage { offsets, .. }| {
                let chunk = before.iter().find(|chunk| chunk.offsets == *offsets);
                let is_listed =
                    |object| listed.iter().chain(&now.entries).any(|e| e.object == object);
                let page = manifest.entries.iter().find(|e| e.offsets.contains(&offsets.start));
                chunk.or(page).is_some_and(|entry| is_listed(entry.object))
            });
        }
        damage.sort_by_key(|damage| damage.offsets.start);
        self.damage.splice(..0, damage);
        Ok(())
    }

    /// Calls `visit` with the key and the value of each committed record that has a key. It is for
    /// small topics whose transactions have ended, and skips what [`Self::damage`] lists.
    pub async fn for_each_record(&self, visit: &mut RecordVisitor<'_>) -> Result<()> {
        let Some((archive, manifest)) = &self.source else { return Ok(()) };
        let (chunks, _) = list_chunks(archive, manifest, self.offsets.clone()).await?;
        for chunk in chunks.iter().filter(|chunk| !self.is_damaged(chunk)) {
            let (batches, footer) = patiently(|| archive.try_read_chunk(chunk)).await??;
            let mut read = || -> Result<(), BatchError> {
                for batch in Batches::new(&batches) {
                    let (batch, mut scratch) = (batch?, Vec::new());
                    if !chunk.offsets.contains(&batch.last_offset())
                        || !has_data(&batch)
                        || is_aborted(&batch, &footer.aborted)
                    {
                        continue;
                    }
                    for record in batch.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
                        let record = record?;
                        record.key.into_iter().for_each(|key| visit(key, record.value));
                    }
                }
                Ok(())
            };
            read().map_err(|e| damaged(&archive.chunk_path(chunk), &e.to_string()))?;
        }
        Ok(())
    }

    pub(super) fn is_damaged(&self, chunk: &Entry) -> bool {
        self.damage.iter().any(|damage| damage.offsets.contains(&chunk.offsets.start))
    }
}

/// The chunks that overlap `offsets`, cut to them, and the pages that cannot be read.
pub(super) async fn list_chunks(
    archive: &Archive,
    manifest: &Manifest,
    offsets: Range<i64>,
) -> Result<(Vec<Entry>, Vec<Damage>)> {
    let within = |own: &Range<i64>| own.start.max(offsets.start)..own.end.min(offsets.end);
    let (mut chunks, mut damage) = (Vec::new(), Vec::new());
    for entry in manifest.entries.iter().filter(|entry| !within(&entry.offsets).is_empty()) {
        if !entry.is_page {
            chunks.push(entry.clone());
            continue;
        }
        match patiently(|| archive.try_get_page(entry)).await? {
            Ok(listed) => chunks.extend(listed),
            Err(error) => damage.push(Damage { offsets: within(&entry.offsets), error }),
        }
    }
    chunks.iter_mut().for_each(|chunk| chunk.offsets = within(&chunk.offsets));
    chunks.retain(|chunk| !chunk.offsets.is_empty());
    Ok((chunks, damage))
}
