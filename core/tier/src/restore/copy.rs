//! Copies an extent into a new archive. The source is only read, and is verified.
//!
//! Transactions that are open at the end go into the manifest as aborted. A `keeps_local` copy
//! loses aborted records, markers and producer ids, and an empty batch keeps each chunk's end.
//!
//! The copy records its progress in `progress/OFFSET`, as a manifest of the chunks below that
//! offset. Another copy of the same extent into the same archive continues there.

use super::batches::{Cleaner, RecordEditor, select};
use super::verify::list_chunks;
use super::{Extent, patiently};
use crate::archive::Archive;
use crate::chunk::{ChunkContext, Footer, NewChunk, open_at};
use crate::codec::{self, Intact, damaged, unavailable};
use crate::manifest::{Aborted, Entry, INCOMPLETE_BELOW, Manifest, ObjectId, OpenTransactions};
use bytes::Bytes;
use futures_util::future::try_join;
use futures_util::stream::{self, StreamExt};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;
use wellhead_base::Result;
use wellhead_base::env::Rng;

const CONCURRENT_CHUNKS: usize = 8;
/// A running source may expire, merge or rewrite its chunks during a copy.
const ATTEMPTS: usize = 5;

/// A partition's new archive.
pub struct CopyTarget<'a> {
    pub archive: Arc<Archive>,
    /// An interrupted copy may have written to it.
    pub is_resumed: bool,
    /// Its first manifest, without records.
    pub first: Manifest,
    /// The leader epoch that begins after the restored records.
    pub leader_epoch: i32,
    /// The replicas will download the records, so these lose their producers and transactions.
    pub keeps_local: bool,
    pub has_key_index: bool,
    /// Needs `keeps_local`.
    pub editor: Option<RecordEditor>,
    pub copied_bytes: &'a AtomicU64,
}

impl Extent {
    /// Writes the chunks, and then the first manifest.
    pub async fn copy(&self, target: &CopyTarget<'_>, mut rng: Rng) -> Result<()> {
        let archive = &target.archive;
        let Some((source, manifest)) = &self.source else {
            return write_manifest(archive, &target.first).await;
        };
        let (mut listed, mut attempts, mut progress) = (manifest.clone(), 1, None);
        if target.is_resumed {
            if !patiently(|| archive.manifest_numbers()).await?.is_empty() {
                // The interruption may have come before the manifest was read back.
                patiently(|| archive.try_load()).await??;
                target.copied_bytes.fetch_add(self.bytes(), Ordering::Relaxed);
                return Ok(());
            }
            progress = patiently(|| read_progress(archive)).await?;
            progress.take_if(|earlier| {
                earlier.compacted_to != manifest.compacted_to.min(self.offsets.end)
            });
        }

        let (copy, has_progress) = loop {
            let error =
                match self.copy_chunks(source, &listed, progress.take(), target, &mut rng).await {
                    Ok(copy) => break copy,
                    Err(error) => error,
                };
            let is_usable = |now: &Manifest| {
                now.number != listed.number
                    && (!self.has_cut || !target.keeps_local || now.start <= listed.start)
                    && (!self.has_cut || now.compacted_to <= self.compaction_limit)
            };
            match source.load().await {
                Ok(now) if attempts < ATTEMPTS && is_usable(&now) => {
                    // After a rewrite, the later chunks may lack tombstones for the earlier ones.
                    if !target.keeps_local {
                        progress = patiently(|| read_progress(archive)).await?;
                    }
                    (listed, attempts) = (now, attempts + 1);
                }
                _ => return Err(error),
            }
        };

        write_manifest(archive, &copy).await?;
        if has_progress || target.is_resumed || attempts > 1 {
            // The archive's purge repeats a failed deletion.
            let _ = archive.store.delete_folder(&archive.progress_folder()).await;
        }
        Ok(())
    }

    /// Returns the first manifest, and whether any progress was recorded.
    async fn copy_chunks(
        &self,
        source: &Arc<Archive>,
        listed: &Manifest,
        progress: Option<Manifest>,
        target: &CopyTarget<'_>,
        rng: &mut Rng,
    ) -> Result<(Manifest, bool)> {
        let end = self.offsets.end;
        if listed.end < end {
            let path = source.path();
            return Err(unavailable(format!("{path} has been truncated since the restore began")));
        }

        let start = listed.start.max(self.offsets.start).min(end);
        let mut copy = progress.filter(|p| (start..end).contains(&p.end)).unwrap_or_else(|| {
            let mut first = target.first.clone();
            first.restart_at(start);
            first
        });
        (copy.observed_since_ms, copy.compacted_to) =
            (listed.observed_since_ms, listed.compacted_to.min(end));
        target.copied_bytes.fetch_add(copy.bytes(), Ordering::Relaxed);

        let chunks = self.chunks_to_copy(source, listed, copy.end..end).await?;
        let aborted = self.aborted_at_end(source, listed, &chunks).await?;
        let (count, mut copies) = (chunks.len(), Vec::new());
        for chunk in chunks {
            let (object, last_epoch) = (new_object(rng), listed.epoch_of(chunk.offsets.end - 1));
            let source = (!self.salvages || !self.is_damaged(&chunk)).then_some(&**source);
            copies.push(copy_chunk(source, chunk, last_epoch, aborted.clone(), target, object));
        }

        // The copies hold the store's permits, so they must keep running while a page or the
        // progress waits for one.
        let (sender, mut copied) = mpsc::unbounded_channel();
        let run_copies = async move {
            let mut copies = stream::iter(copies).buffered(CONCURRENT_CHUNKS);
            while let Some(result) = copies.next().await {
                let has_failed = result.is_err();
                if sender.send(result).is_err() || has_failed {
                    break;
                }
            }
            Ok(())
        };
        let list_copies = async {
            for done in 1..=count {
                let NewChunk { entry, epochs, data_end, .. } =
                    copied.recv().await.expect("each chunk has a result, up to a failure")?;
                copy.push(entry, &epochs);
                copy.data_end = data_end.or(copy.data_end);
                if done % CONCURRENT_CHUNKS == 0 && done < count {
                    fold_pages(&target.archive, &mut copy, rng).await?;
                    write_progress(&target.archive, &copy).await;
                }
            }
            Result::<()>::Ok(())
        };
        try_join(run_copies, list_copies).await?;

        fold_pages(&target.archive, &mut copy, rng).await?;
        copy.epochs.push((target.leader_epoch, end));
        copy.aborted.extend(aborted.iter().filter(|_| !target.keeps_local));
        Ok((copy, count > CONCURRENT_CHUNKS))
    }

    /// If the copy salvages, a lost page counts as one damaged chunk.
    async fn chunks_to_copy(
        &self,
        source: &Archive,
        listed: &Manifest,
        offsets: Range<i64>,
    ) -> Result<Vec<Entry>> {
        let (mut chunks, lost_pages) = list_chunks(source, listed, offsets).await?;
        for lost in lost_pages {
            let page = listed.entries.iter().find(|e| e.offsets.contains(&lost.offsets.start));
            match page.filter(|_| self.salvages) {
                Some(page) => chunks.push(Entry { offsets: lost.offsets, ..page.clone() }),
                None => return Err(lost.error),
            }
        }
        chunks.sort_by_key(|chunk| chunk.offsets.start);
        Ok(chunks)
    }

    /// The transactions that the copy must list as aborted, in addition to those of the footers.
    async fn aborted_at_end(
        &self,
        source: &Archive,
        listed: &Manifest,
        chunks: &[Entry],
    ) -> Result<Arc<[Aborted]>> {
        let end = self.offsets.end;
        let last = chunks.iter().rfind(|chunk| !self.salvages || !self.is_damaged(chunk));
        let (mut open, at) = match last {
            Some(last) if last.offsets.end < listed.end || last.last_crc.is_none() => {
                (open_after(source, last, None).await??, last.offsets.end)
            }
            _ => (listed.open.clone(), end),
        };
        if let Some(below) = open.remove(&INCOMPLETE_BELOW).filter(|below| *below > listed.start) {
            match replay_open(source, listed, below..at).await? {
                Ok(complete) => open = complete,
                // The restore reports the lost chunk.
                Err(_) if self.salvages => {}
                Err(error) => return Err(error),
            }
        }
        let open = open.into_iter().map(|(producer_id, first)| Aborted {
            producer_id,
            first,
            last: end - 1,
        });
        let earlier = listed.aborted.iter().map(|a| Aborted { last: a.last.min(end - 1), ..*a });
        Ok(open.chain(earlier).filter(|a| a.first < end).collect())
    }
}

/// The transactions that are open at a chunk's end. `before` overrides those of its footer.
async fn open_after(
    source: &Archive,
    chunk: &Entry,
    before: Option<OpenTransactions>,
) -> Result<Intact<OpenTransactions>> {
    let _memory = source.store.reserve_upload(chunk.index.end).await;
    let read = patiently(|| source.try_read_chunk(chunk)).await?;
    Ok(read.map(|(batches, footer)| {
        open_at(&batches, before.unwrap_or(footer.open), chunk.offsets.end)
    }))
}

/// The transactions that are open at the end of `offsets`, whose chunks have incomplete footers. It
/// replays the batches from the last complete footer before them.
async fn replay_open(
    source: &Archive,
    listed: &Manifest,
    mut offsets: Range<i64>,
) -> Result<Intact<OpenTransactions>> {
    loop {
        let from = offsets.start - 1;
        let (chunks, mut lost_pages) = list_chunks(source, listed, from..offsets.end).await?;
        if let Some(lost) = lost_pages.pop() {
            return Ok(Err(lost.error));
        }
        let mut open = None;
        for chunk in &chunks {
            match open_after(source, chunk, open).await? {
                Ok(after) => open = Some(after),
                damaged => return Ok(damaged),
            }
        }

        let mut open = open.unwrap_or_default();
        match open.remove(&INCOMPLETE_BELOW) {
            Some(below) if below > listed.start && below <= from => offsets.start = below,
            _ => return Ok(Ok(open)),
        }
    }
}

/// Returns the new chunk without its content. `aborted` adds to the footer's transactions. Without
/// a source, the chunk gets an empty batch in place of its records.
async fn copy_chunk(
    source: Option<&Archive>,
    chunk: Entry,
    last_epoch: i32,
    aborted: Arc<[Aborted]>,
    target: &CopyTarget<'_>,
    object: ObjectId,
) -> Result<NewChunk> {
    let store = &source.unwrap_or(&target.archive).store;
    let memory = store.reserve_upload(chunk.index.end).await;
    let ((batches, footer), path) = match source {
        Some(source) => {
            (patiently(|| source.try_read_chunk(&chunk)).await??, source.chunk_path(&chunk))
        }
        None => ((Bytes::new(), Footer::default()), String::new()),
    };

    let Entry { offsets, bytes, newest_ms, .. } = chunk;
    let (keeps_local, editor) = (target.keeps_local, target.editor.clone());
    let (block_bytes, has_key_table) =
        (target.archive.store.limits.block_bytes, target.has_key_index && !keeps_local);
    let convert = move || {
        let all_aborted = [&footer.aborted[..], &aborted[..]].concat();
        let cleaner = Cleaner { aborted: &all_aborted, editor: editor.as_ref() };
        let (open, mut listed) = if keeps_local {
            Default::default()
        } else {
            (open_at(&batches, footer.open, offsets.start), footer.aborted)
        };
        listed.retain(|a| a.first < offsets.end);
        let (Range { start, end }, now_ms, arrivals) =
            (offsets.clone(), newest_ms, footer.arrivals);
        let context =
            ChunkContext { object, start, open, block_bytes, has_key_table, now_ms, arrivals };
        let built = select(&batches, &offsets, last_epoch, keeps_local.then_some(&cleaner))
            .and_then(|selected| context.build(selected, end, &|_| listed.clone()));
        let built = built.map_err(|e| damaged(&path, &e.to_string()))?;
        built.filter(|new| new.entry.offsets == offsets).ok_or_else(|| {
            damaged(&path, "its batches have other offsets than the manifest expects")
        })
    };
    let mut new = store.blocking(convert).await?;

    // The retention of a query's output counts from its upload, not from its timestamps.
    new.entry.newest_ms = new.entry.newest_ms.max(newest_ms);
    patiently(|| target.archive.create_object(object, new.content.clone())).await?;
    new.content = Bytes::new();
    drop(memory);

    // The source may be deleted once the restore has succeeded.
    patiently(|| target.archive.check_upload(&new.entry)).await?;
    target.copied_bytes.fetch_add(bytes, Ordering::Relaxed);
    Ok(new)
}

/// Writes the first manifest and reads it back. A damaged one is deleted, so that the next copy can
/// take its number.
async fn write_manifest(archive: &Archive, first: &Manifest) -> Result<()> {
    patiently(|| archive.initialize(first)).await?;
    let Err(error) = patiently(|| archive.try_load()).await? else { return Ok(()) };
    let numbers = [first.number];
    patiently(|| archive.delete_manifests(&numbers)).await?;
    Err(error)
}

async fn fold_pages(archive: &Archive, copy: &mut Manifest, rng: &mut Rng) -> Result<()> {
    while let Some(range) = copy.full_page(archive.store.limits.page_chunks) {
        let (object, chunks) = (new_object(rng), &copy.entries[range.clone()]);
        let page = patiently(|| archive.create_page(object, chunks)).await?;
        patiently(|| archive.check_page(&page)).await?;
        copy.entries.splice(range, [page]);
    }
    Ok(())
}

/// A failure only makes the next copy repeat more.
async fn write_progress(archive: &Archive, copy: &Manifest) {
    let name = format!("{}/{:020}", archive.progress_folder(), copy.end);
    let _ = archive.store.create(&name, codec::encode(copy)).await;
}

async fn read_progress(archive: &Archive) -> Result<Option<Manifest>> {
    let folder = archive.progress_folder();
    let Some(name) = archive.store.list_large(&folder).await?.pop() else { return Ok(None) };
    let bytes = archive.store.get(&format!("{folder}/{name}"), None).await?;
    Ok(bytes.and_then(|bytes| codec::decode(&name, &bytes).ok()).filter(Manifest::is_valid))
}

/// The objects of a copy belong to manifest 0, which no writer uploads for.
fn new_object(rng: &mut Rng) -> ObjectId {
    ObjectId { manifest: 0, nonce: rng.next_u64() }
}
