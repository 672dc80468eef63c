//! Reads an archive's batches by offset, through the cache.
//!
//! All readers share each download. A reader's second fetch from one starts the read-ahead of
//! further downloads and footers, in offset order, as far as the cache finds room on the link.

use crate::archive::{Archive, decode_page};
use crate::cache::{Cache, Download, Key};
use crate::chunk::{Block, Footer};
use crate::codec::{damaged, unavailable};
use crate::manifest::{Aborted, Entry, Manifest};
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;
use std::task::Poll;
use wellhead_base::{Error, Result};
use wellhead_log::{Erasures, PartitionLog};
use wellhead_net::task::Task;
use wellhead_record::{Batches, crc32c};

/// A sequential reader's next downloads are started early, up to this many.
const READ_AHEAD_RANGES: u64 = 16;

/// An archive as one manifest lists it.
#[derive(Clone)]
pub struct Reader {
    pub(crate) archive: Arc<Archive>,
    pub manifest: Arc<Manifest>,
    /// The log has the later records. The archive's may be above a new leader's high watermark, or
    /// have diverged.
    pub(crate) local_start: i64,
    /// The log that has the erasure markers beyond the archive.
    pub(crate) log: Option<Arc<PartitionLog>>,
}

/// Whole batches of one chunk. All of their transactions have ended.
#[derive(Debug, Clone, Default)]
pub struct ArchivedBatches {
    /// Empty only if the first batch exceeds the size limit.
    pub bytes: Bytes,
    /// The producer id and first offset of the aborted transactions among them.
    pub aborted: Vec<(i64, i64)>,
    /// Where the next read continues.
    pub next_offset: i64,
}

/// Why a read from the cache has no result.
pub(crate) enum Miss {
    Loading(Arc<Cache>, Key),
    Failed(Error),
}

type Cached<T> = Result<T, Miss>;

impl Reader {
    /// Withholds the records that the later markers of `log` have erased.
    pub fn continued_by(self, log: Arc<PartitionLog>) -> Reader {
        Reader { log: Some(log), ..self }
    }

    pub(crate) fn later_erasures(&self) -> Result<Erasures> {
        let Some(log) = &self.log else { return Ok(Erasures::default()) };
        Ok(log.erasures_from(self.manifest.end)?)
    }

    /// Batches from the one that holds `offset`, up to `max_bytes`. With `min_one` the first one
    /// comes whatever its size. While this is pending, a download runs, and the archive's
    /// `on_change` is called when it ends. Does not block, and must be called within the runtime.
    pub fn poll_read(
        &self,
        offset: i64,
        max_bytes: usize,
        min_one: bool,
    ) -> Poll<Result<ArchivedBatches>> {
        match self.try_read(offset, max_bytes, min_one) {
            Ok(batches) => Poll::Ready(Ok(batches)),
            Err(Miss::Failed(error)) => Poll::Ready(Err(error)),
            Err(Miss::Loading(..)) => Poll::Pending,
        }
    }

    /// [`Self::poll_read`] that waits, and returns at least one batch.
    pub async fn read(&self, offset: i64, max_bytes: usize) -> Result<ArchivedBatches> {
        wait_for(|| self.try_read(offset, max_bytes, true)).await
    }

    fn try_read(&self, offset: i64, max_bytes: usize, min_one: bool) -> Cached<ArchivedBatches> {
        let chunk = self.chunk_at(offset)?;
        // The footer stays pinned while the reader waits in line for its batches.
        let (indexes, (footer_key, download)) =
            (&self.archive.store.indexes, self.footer_download(&chunk));
        let (footer, _) = poll::<Footer>(indexes, &footer_key, &download, true)?;
        let first = footer.block_at(offset);
        let Some(block) = footer.blocks.get(first) else { return Err(self.no_batch_at(offset)) };
        let range = footer.range_of(first, self.archive.store.limits.range_bytes);
        let (key, download) = self.blocks_download(&chunk, &footer.blocks[range]);
        let (content, reads) = poll::<Bytes>(&self.archive.store.batches, &key, &download, true)?;

        let position = (block.bytes.start - key.start) as usize;
        let (mut taken, mut next_offset, mut is_finished) = (position..position, offset, true);
        for batch in Batches::new(&content[position..]).map_while(Result::ok) {
            if batch.last_offset() < offset {
                taken = taken.end + batch.len()..taken.end + batch.len();
            } else if batch.base_offset() >= chunk.offsets.end
                || batch.base_offset() >= self.local_start && !taken.is_empty()
            {
                break;
            } else if taken.len() + batch.len() <= max_bytes || min_one && taken.is_empty() {
                (taken.end, next_offset) = (taken.end + batch.len(), batch.last_offset() + 1);
            } else {
                is_finished = false;
                break;
            }
        }
        if is_finished || next_offset >= self.local_start {
            self.archive.store.batches.unpin(&key);
            indexes.unpin(&footer_key);
        }
        if is_finished && taken.is_empty() {
            // The chunk was cut within offsets that compaction had removed.
            return self.try_read(chunk.offsets.end, max_bytes, min_one);
        }
        // A reader that only looks at a few records does neither.
        if is_finished || reads == 2 {
            Task::spawn(self.clone().read_ahead(next_offset, chunk.clone(), key.end));
        }
        let aborted = self.aborted_within(&footer, offset..next_offset);
        let aborted = aborted.map(|a| (a.producer_id, a.first)).collect();
        let (bytes, erasures) = (content.slice(taken), self.later_erasures());
        let bytes = erasures.map_err(Miss::Failed)?.redact(&bytes).map_or(bytes, Bytes::from);
        Ok(ArchivedBatches { bytes, aborted, next_offset })
    }

    /// Prefetches what follows `position` in `current`, the chunk that is being read.
    async fn read_ahead(self, offset: i64, current: Entry, position: u64) {
        let range_bytes = self.archive.store.limits.range_bytes;
        let (mut ahead, mut wanted) = (0, Vec::new());
        let (mut chunk, mut position) = (current, position);
        loop {
            let ranges = chunk.bytes.saturating_sub(position).div_ceil(range_bytes);
            let taken = ranges.min(READ_AHEAD_RANGES.saturating_sub(ahead));
            let end = chunk.offsets.end;
            ahead += ranges;
            wanted.push((chunk, position..position + taken * range_bytes));
            // Footers are loaded twice as far ahead, so that no download has to wait for one.
            if ahead >= 2 * READ_AHEAD_RANGES || end >= self.local_start.min(self.manifest.end) {
                break;
            }
            let Ok(next) = wait_for(|| self.chunk_at(end)).await else { break };
            (chunk, position) = (next, 0);
        }
        // Only starts their downloads.
        wanted.iter().for_each(|(chunk, _)| drop(self.footer(chunk)));

        for (chunk, positions) in wanted {
            let Ok(footer) = wait_for(|| self.footer(&chunk)).await else { return };
            let mut next = footer.blocks.partition_point(|b| b.bytes.start < positions.start);
            let mut start = next.checked_sub(1).map_or(offset, |before| footer.blocks[before].end);
            while start < self.local_start
                && footer.blocks.get(next).is_some_and(|b| b.bytes.start < positions.end)
            {
                let range = footer.range_of(next, range_bytes);
                (next, start) = (range.end, footer.blocks[range.end - 1].end);
                let (key, download) = self.blocks_download(&chunk, &footer.blocks[range]);
                if !self.archive.store.batches.prefetch(&key, &download) {
                    return;
                }
            }
        }
    }

    pub(crate) fn aborted_within<'a>(
        &'a self,
        footer: &'a Footer,
        offsets: Range<i64>,
    ) -> impl Iterator<Item = &'a Aborted> {
        let all = footer.aborted.iter().chain(&self.manifest.aborted);
        all.filter(move |a| a.first < offsets.end && a.last >= offsets.start)
    }

    pub(crate) fn chunk_at(&self, offset: i64) -> Cached<Entry> {
        let find = |entries: &[Entry]| {
            let entry = entries.get(entries.partition_point(|e| e.offsets.end <= offset));
            entry
                .filter(|e| e.offsets.start <= offset)
                .cloned()
                .ok_or_else(|| self.no_batch_at(offset))
        };
        let entry = find(&self.manifest.entries)?;
        if entry.is_page { find(&self.page(&entry)?) } else { Ok(entry) }
    }

    fn no_batch_at(&self, offset: i64) -> Miss {
        Miss::Failed(unavailable(format!(
            "{} has no batch at offset {offset}",
            self.archive.path()
        )))
    }

    pub(crate) fn page(&self, page: &Entry) -> Cached<Arc<Vec<Entry>>> {
        let key = self.archive.key(page.object, page.index.clone());
        peek(&self.archive.store.indexes, &key, &|| {
            let page = page.clone();
            self.archive
                .download(&key, move |path, bytes| Ok(Arc::new(decode_page(path, &bytes, &page)?)))
        })
    }

    pub(crate) fn footer(&self, chunk: &Entry) -> Cached<Arc<Footer>> {
        let (key, download) = self.footer_download(chunk);
        peek(&self.archive.store.indexes, &key, &download)
    }

    fn footer_download(&self, chunk: &Entry) -> (Key, impl Fn() -> Download + use<'_>) {
        let (key, len) = (self.archive.key(chunk.object, chunk.index.clone()), chunk.bytes);
        (key.clone(), move || {
            self.archive
                .download(&key, move |path, bytes| Ok(Arc::new(Footer::decode(path, &bytes, len)?)))
        })
    }

    /// One block's batches, for a lookup.
    pub(crate) fn block(&self, chunk: &Entry, block: &Block) -> Cached<Arc<Bytes>> {
        let (key, download) = self.blocks_download(chunk, std::slice::from_ref(block));
        peek(&self.archive.store.batches, &key, &download)
    }

    /// The download of adjacent blocks, of which there is at least one.
    fn blocks_download<'a>(
        &'a self,
        chunk: &Entry,
        blocks: &'a [Block],
    ) -> (Key, impl Fn() -> Download + use<'a>) {
        let start = blocks[0].bytes.start;
        let key = self.archive.key(chunk.object, start..blocks[blocks.len() - 1].bytes.end);
        (key.clone(), move || {
            let blocks = blocks.to_vec();
            self.archive.download(&key, move |path, bytes| {
                let is_damaged = |Block { bytes: at, crc, .. }: &&Block| {
                    crc32c(&bytes[(at.start - start) as usize..(at.end - start) as usize]) != *crc
                };
                match blocks.iter().find(is_damaged) {
                    Some(Block { end, .. }) => Err(damaged(
                        path,
                        &format!("the checksum before offset {end} does not match"),
                    )),
                    None => Ok(Arc::new(bytes)),
                }
            })
        })
    }
}

fn poll<T: Send + Sync + 'static>(
    cache: &Arc<Cache>,
    key: &Key,
    download: &dyn Fn() -> Download,
    pins: bool,
) -> Cached<(Arc<T>, u32)> {
    let Poll::Ready(outcome) = cache.poll(key, download, pins) else {
        return Err(Miss::Loading(cache.clone(), key.clone()));
    };
    let (value, reads) = outcome.map_err(Miss::Failed)?;
    let mismatch = |_| Miss::Failed(damaged(&key.name, "the manifest lists it as two things"));
    Ok((value.downcast().map_err(mismatch)?, reads))
}

/// Reads a value that need not stay in the cache.
pub(crate) fn peek<T: Send + Sync + 'static>(
    cache: &Arc<Cache>,
    key: &Key,
    download: &dyn Fn() -> Download,
) -> Cached<Arc<T>> {
    Ok(poll(cache, key, download, false)?.0)
}

/// Repeats a read from the cache until its downloads have ended.
pub(crate) async fn wait_for<T>(read: impl Fn() -> Cached<T>) -> Result<T> {
    loop {
        let (cache, key) = match read() {
            Ok(value) => return Ok(value),
            Err(Miss::Failed(error)) => return Err(error),
            Err(Miss::Loading(cache, key)) => (cache, key),
        };
        cache.loaded(&key).await;
    }
}
