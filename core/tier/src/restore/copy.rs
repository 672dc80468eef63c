//! Copies an extent into a new archive. The source is only read, and is verified.
//!
//! Transactions that are open at the end go into the manifest as aborted. A `keeps_local` copy
//! loses aborted records, markers and producer ids, and an empty batch keeps each chunk's end.

use super::batches::{Cleaner, RecordEditor, open_at, select};
use super::{Extent, retry};
use crate::archive::Archive;
use crate::chunk::{ChunkContext, NewChunk};
use crate::codec::{damaged, unavailable};
use crate::manifest::{Aborted, Entry, Manifest, ObjectId};
use bytes::Bytes;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use wellhead_base::Result;
use wellhead_base::env::Rng;

const CONCURRENT_CHUNKS: usize = 8;
/// A running source may expire or rewrite its chunks during a copy.
const ATTEMPTS: usize = 3;

/// A partition's new archive.
pub struct CopyTarget<'a> {
    pub archive: Arc<Archive>,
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
        let Some(source) = &self.source else {
            return target.archive.initialize(&target.first).await;
        };
        let (mut listed, mut attempts) = (retry(|| source.load()).await?, 1);
        let mut copy = loop {
            let error = match self.copy_chunks(source, &listed, target, &mut rng).await {
                Ok(copy) => break copy,
                Err(error) => error,
            };
            match source.load().await {
                Ok(now) if attempts < ATTEMPTS && now.entries.first() != listed.entries.first() => {
                    (listed, attempts) = (now, attempts + 1);
                }
                _ => return Err(error),
            }
        };
        while let Some(range) = copy.full_page(target.archive.store.limits.page_chunks) {
            let (object, chunks) = (new_object(&mut rng), &copy.entries[range.clone()]);
            let page = retry(|| target.archive.create_page(object, chunks)).await?;
            copy.entries.splice(range, [page]);
        }
        retry(|| target.archive.initialize(&copy)).await
    }

    async fn copy_chunks(
        &self,
        source: &Arc<Archive>,
        listed: &Manifest,
        target: &CopyTarget<'_>,
        rng: &mut Rng,
    ) -> Result<Manifest> {
        let end = self.offsets.end;
        if listed.end < end {
            let path = source.path();
            return Err(unavailable(format!("{path} has been truncated since the restore began")));
        }

        let mut copy = target.first.clone();
        copy.restart_at(listed.start.max(self.offsets.start).min(end));
        let chunks = source.chunks_within(listed, copy.start..end).await?;
        let open = match chunks.last() {
            Some(last) if end < listed.end || last.last_crc.is_none() => {
                let _memory = source.store.reserve_upload(last.index.end).await;
                let (batches, footer) = source.read_chunk(last).await?;
                open_at(&batches, footer.open, end)
            }
            _ => listed.open.clone(),
        };

        let aborted = open.into_iter().map(|(producer_id, first)| Aborted {
            producer_id,
            first,
            last: end - 1,
        });
        let earlier = listed.aborted.iter().map(|a| Aborted { last: a.last.min(end - 1), ..*a });
        let aborted: Arc<[Aborted]> = aborted.chain(earlier).filter(|a| a.first < end).collect();

        let mut copies = Vec::new();
        for chunk in chunks {
            let (object, last_epoch) = (new_object(rng), listed.epoch_of(chunk.offsets.end - 1));
            copies.push(copy_chunk(source, chunk, last_epoch, aborted.clone(), target, object));
        }
        let mut copies = stream::iter(copies).buffered(CONCURRENT_CHUNKS);
        while let Some(NewChunk { entry, epochs, data_end, .. }) = copies.try_next().await? {
            copy.push(entry, &epochs);
            copy.data_end = data_end.or(copy.data_end);
        }

        copy.epochs.push((target.leader_epoch, end));
        copy.aborted.extend(aborted.iter().filter(|_| !target.keeps_local));
        Ok(copy)
    }
}

/// Returns the new chunk without its content. `aborted` adds to the footer's transactions.
async fn copy_chunk(
    source: &Archive,
    chunk: Entry,
    last_epoch: i32,
    aborted: Arc<[Aborted]>,
    target: &CopyTarget<'_>,
    object: ObjectId,
) -> Result<NewChunk> {
    let _memory = source.store.reserve_upload(chunk.index.end).await;
    let (batches, footer) = source.read_chunk(&chunk).await?;
    let (path, Entry { offsets, bytes, newest_ms, .. }) = (source.chunk_path(&chunk), chunk);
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
        let Range { start, end } = offsets;
        let context =
            ChunkContext { object, start, open, block_bytes, has_key_table, now_ms: newest_ms };
        let built = select(&batches, &offsets, last_epoch, keeps_local.then_some(&cleaner))
            .and_then(|selected| context.build(selected, end, &|_| listed.clone()));
        let built = built.map_err(|e| damaged(&path, &e.to_string()))?;
        built.filter(|new| new.entry.offsets == offsets).ok_or_else(|| {
            damaged(&path, "its batches have other offsets than the manifest expects")
        })
    };
    let mut new = source.store.blocking(convert).await?;
    // The retention of a query's output counts from its upload, not from its timestamps.
    new.entry.newest_ms = new.entry.newest_ms.max(newest_ms);
    retry(|| target.archive.create_object(object, new.content.clone())).await?;
    target.copied_bytes.fetch_add(bytes, Ordering::Relaxed);
    Ok(NewChunk { content: Bytes::new(), ..new })
}

/// The objects of a copy belong to manifest 0, which no writer uploads for.
fn new_object(rng: &mut Rng) -> ObjectId {
    ObjectId { manifest: 0, nonce: rng.next_u64() }
}
