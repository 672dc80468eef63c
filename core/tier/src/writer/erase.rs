//! Removes erased records from an archive, in the commit that uploads their marker.
//!
//! Key tables name the chunks that may have the keys. Each is downloaded, redacted and uploaded
//! under a new name, with the same offsets. The old objects are garbage, which goes after the next
//! restore point. Older points are restored from the current chunks, so none has the records.

use super::{Writer, log_error};
use crate::chunk::{ChunkContext, Footer};
use crate::codec::{Intact, damaged};
use crate::key_table::{KeySlice, hash_key};
use crate::manifest::{Entry, Manifest, ObjectId};
use bytes::Bytes;
use futures_util::future::try_join_all;
use std::collections::BTreeMap;
use std::ops::Range;
use wellhead_base::Result;
use wellhead_base::bugs::{self, Bug};
use wellhead_log::Erasures;

const CONCURRENT_LOOKUPS: usize = 8;

impl Writer {
    /// Whether records were erased since the last call. A new restore point frees their objects.
    pub fn take_erased(&mut self) -> bool {
        std::mem::take(&mut self.has_erased)
    }

    /// Applies the markers that `next` has from offset `from` on. Returns the objects that this has
    /// unlisted, or None if there is no such marker.
    pub(super) async fn erase(
        &mut self,
        next: &mut Manifest,
        from: i64,
    ) -> Result<Option<Vec<ObjectId>>> {
        let erasures = self.with_log(move |log| log.erasures_from(from).map_err(log_error)).await?;
        let erasures = erasures.below(next.end);
        if erasures.is_empty() || bugs::on(Bug::ArchiveKeepsErased) {
            return Ok(None);
        }

        // A node that was killed during an upload has left a part of its chunk.
        self.archive.store.abort_writes(&self.archive.data_folder()).await?;

        next.last_erasure = erasures.iter().map(|(_, offset)| offset).max();
        let (mut unlisted, manifest) = (Vec::new(), next.number + 1);
        for index in self.find_erased(&next.entries, &erasures).await?.into_iter().rev() {
            let entry = next.entries[index].clone();
            let replaced = if entry.is_page {
                self.redact_page(&entry, &erasures, manifest, &mut unlisted).await?
            } else {
                self.redact_chunk(&entry, &erasures, manifest).await?
            };
            if let Some(replacement) = replaced {
                next.entries[index] = replacement;
                unlisted.push(entry.object);
            }
        }
        Ok(Some(unlisted))
    }

    /// The indexes of the entries that may have erased records.
    async fn find_erased(&self, entries: &[Entry], erasures: &Erasures) -> Result<Vec<usize>> {
        let mut found = Vec::new();
        for some in entries.chunks(CONCURRENT_LOOKUPS) {
            found.extend(
                try_join_all(some.iter().map(|e| self.may_have_erased(e, erasures))).await?,
            );
        }
        Ok((0..entries.len()).filter(|index| found[*index]).collect())
    }

    /// Takes one request, for the slices of the key table that the keys need.
    async fn may_have_erased(&self, entry: &Entry, erasures: &Erasures) -> Result<bool> {
        let table = entry.key_table();
        let is_reached = erasures.may_erase_from(entry.offsets.start);
        if table.is_empty() || !is_reached {
            return Ok(is_reached);
        }
        let mut slices = BTreeMap::<usize, (Range<u64>, Vec<u32>)>::new();
        for hash in erasures.iter().map(|(key, _)| hash_key(key)) {
            let (number, place) = KeySlice::locate(&table, hash);
            slices.entry(number).or_insert((place, Vec::new())).1.push(hash);
        }

        let places = || slices.values().map(|(place, _)| place);
        let start = places().map(|place| place.start).min().unwrap_or(table.start);
        let end = places().map(|place| place.end).max().unwrap_or(table.end);
        let name = self.archive.object_name(entry.object);
        let bytes = self.archive.store.get(&name, Some(start..end)).await?;
        let Some(bytes) = bytes.filter(|bytes| bytes.len() as u64 == end - start) else {
            return Ok(true);
        };

        Ok(slices.iter().any(|(number, (place, hashes))| {
            let slice = bytes.slice((place.start - start) as usize..(place.end - start) as usize);
            let has_key = |slice: KeySlice| hashes.iter().any(|h| !slice.parts(*h).is_empty());
            KeySlice::decode(&name, &slice, *number).map_or(true, has_key)
        }))
    }

    async fn redact_page(
        &mut self,
        page: &Entry,
        erasures: &Erasures,
        manifest: u64,
        unlisted: &mut Vec<ObjectId>,
    ) -> Result<Option<Entry>> {
        let chunks = self.archive.try_get_page(page).await?;
        let Some(mut chunks) = self.unless_lost(page, chunks)? else { return Ok(None) };
        let before = unlisted.len();
        for index in self.find_erased(&chunks, erasures).await? {
            if let Some(chunk) = self.redact_chunk(&chunks[index], erasures, manifest).await? {
                unlisted.push(std::mem::replace(&mut chunks[index], chunk).object);
            }
        }
        if unlisted.len() == before {
            return Ok(None);
        }

        let object = ObjectId { manifest, nonce: self.rng.next_u64() };
        let page = self.archive.create_page(object, &chunks).await?;
        self.archive.check_page(&page).await?;
        Ok(Some(page))
    }

    /// Uploads the chunk without its erased records. Returns None if it has none.
    async fn redact_chunk(
        &mut self,
        chunk: &Entry,
        erasures: &Erasures,
        manifest: u64,
    ) -> Result<Option<Entry>> {
        let (store, path) = (self.archive.store.clone(), self.archive.chunk_path(chunk));
        let memory = store.reserve_upload(2 * chunk.index.end).await;
        let read = self.archive.try_read_chunk(chunk).await?;
        let Some((batches, footer)) = self.unless_lost(chunk, read)? else { return Ok(None) };

        let object = ObjectId { manifest, nonce: self.rng.next_u64() };
        let (old, erasures, block_bytes) =
            (chunk.clone(), erasures.clone(), store.limits.block_bytes);
        let build = move || {
            let Some(redacted) = erasures.redact(&batches) else { return Ok(None) };
            rebuild(&old, footer, redacted, object, block_bytes)
                .map_err(|e| damaged(&path, &e.to_string()))
        };
        let Some((entry, content)) = store.blocking(build).await? else { return Ok(None) };
        self.archive.create_object(object, content).await?;
        drop(memory);

        // The log may no longer have the other records.
        self.archive.check_upload(&entry).await?;
        Ok(Some(entry))
    }

    /// Fails until a repair has replaced the object, or has found it lost: that must not stop the
    /// uploads for good.
    fn unless_lost<T>(&mut self, entry: &Entry, read: Intact<T>) -> Result<Option<T>> {
        let Err(error) = read else { return read.map(Some) };
        if self.losses.range(entry.offsets.start + 1..=entry.offsets.end).next().is_none() {
            self.suspects.insert(entry.offsets.start);
            return Err(error);
        }
        let (topic, partition) = (self.log.topic(), self.log.partition());
        tracing::error!(
            "{topic}-{partition}: an erasure cannot rewrite a lost object, which may keep erased \
             records. If you put it back, erase the keys again: {}",
            error.message()
        );
        Ok(None)
    }
}

/// A chunk like `old` with other batches of the same offsets.
fn rebuild(
    old: &Entry,
    footer: Footer,
    batches: Vec<u8>,
    object: ObjectId,
    block_bytes: u64,
) -> Result<Option<(Entry, Bytes)>, wellhead_record::BatchError> {
    let Footer { aborted, open, arrivals, .. } = footer;
    let context = ChunkContext {
        object,
        start: old.offsets.start,
        open,
        block_bytes,
        has_key_table: !old.key_table().is_empty(),
        now_ms: old.newest_ms,
        arrivals,
    };
    Ok(context.build(batches, i64::MAX, &|_| aborted.clone())?.map(|chunk| {
        let Entry { bytes, index, max_timestamp, last_crc, .. } = chunk.entry;
        let last_crc = old.last_crc.and(last_crc);
        (Entry { object, bytes, index, max_timestamp, last_crc, ..old.clone() }, chunk.content)
    }))
}
