//! Cuts a few records out of a stored batch, so that a share consumer that takes one record at a
//! time does not receive and decode the whole batch for each.

use crate::append::options_of;
use crate::slice_batches::BatchLocation;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::ops::{Range, RangeInclusive};
use std::sync::{Arc, Weak};
use wellhead_base::env::DiskFile;
use wellhead_record::{BatchBuilder, BatchMeta, BatchRef, BuilderOptions, Codec, Records};

/// Smaller batches are not worth it, and larger ones would block the caller for too long.
const BATCH_BYTES: RangeInclusive<u64> = 2 << 10..=2 << 20;
const DECOMPRESSED_BYTES_MAX: usize = 16 << 20;
const CACHE_BYTES_MAX: usize = 32 << 20;
const CACHE_BATCHES_MAX: usize = 128;

impl BatchLocation {
    /// Whether the batch has a suitable size, and the offsets are at most a quarter of it.
    pub fn is_worth_excerpt(&self, offsets: &Range<i64>) -> bool {
        BATCH_BYTES.contains(&self.bytes.len)
            && offsets.end - offsets.start <= (self.offsets.end - self.offsets.start) / 4
    }
}

/// An LRU cache of decoded batches.
#[derive(Default)]
pub struct ExcerptCache(Mutex<VecDeque<Arc<CachedBatch>>>);

struct CachedBatch {
    file: Weak<dyn DiskFile>,
    /// After a truncation, the file may have another batch at the same offset.
    base_offset_and_crc: (i64, u32),
    /// None if the batch is unreadable, corrupt or too large.
    decoded: Option<DecodedBatch>,
}

struct DecodedBatch {
    options: BuilderOptions,
    meta: BatchMeta,
    body: Vec<u8>,
    /// Each record's offset, and its end in `body`.
    index: Vec<(i64, usize)>,
}

impl ExcerptCache {
    /// The batch with only these offsets, as compaction would leave it, and uncompressed. None
    /// unless the batch is intact and the excerpt is smaller.
    pub fn excerpt(&self, batch: &BatchLocation, offsets: &Range<i64>) -> Option<Vec<u8>> {
        let (file, id) = (Arc::downgrade(&batch.bytes.file), (batch.offsets.start, batch.crc));
        let is_same = |c: &Arc<CachedBatch>| c.base_offset_and_crc == id && c.file.ptr_eq(&file);
        let found = self.0.lock().iter().rfind(|cached| is_same(cached)).cloned();
        let cached = found.unwrap_or_else(|| {
            let decoded = DecodedBatch::read(batch);
            Arc::new(CachedBatch { file: file.clone(), base_offset_and_crc: id, decoded })
        });
        {
            let mut cache = self.0.lock();
            cache.retain(|cached| !is_same(cached));
            // A batch is rarely needed after its last record.
            cache.extend((offsets.end < batch.offsets.end).then(|| cached.clone()));
            while cache.len() > CACHE_BATCHES_MAX
                || cache.iter().map(|cached| cached.bytes()).sum::<usize>() > CACHE_BYTES_MAX
            {
                cache.pop_front();
            }
        }
        cached.decoded.as_ref()?.excerpt(offsets).filter(|e| (e.len() as u64) < batch.bytes.len)
    }
}

impl CachedBatch {
    fn bytes(&self) -> usize {
        self.decoded.as_ref().map_or(0, |batch| batch.body.len() + size_of_val(&*batch.index))
    }
}

impl DecodedBatch {
    fn read(location: &BatchLocation) -> Option<Self> {
        let mut bytes = vec![0; location.bytes.len as usize];
        location.bytes.file.read_exact_at(&mut bytes, location.bytes.position).ok()?;
        let batch = BatchRef::parse(&bytes).ok()?;
        // The new checksum must not hide corruption.
        batch.verify_crc().ok()?;
        let body = batch.plain_body(&mut Vec::new(), DECOMPRESSED_BYTES_MAX).ok()?.to_vec();
        let (meta, mut index) = (batch.meta(), Vec::new());
        for record in Records::new(&meta, &body).ok()? {
            let record = record.ok()?;
            // A record ends with its headers.
            let end = record.headers().as_bytes().as_ptr_range().end.addr() - body.as_ptr().addr();
            index.push((record.offset, end));
        }
        let options = BuilderOptions { codec: Codec::None, ..options_of(&batch) };
        Some(Self { options, meta, body, index })
    }

    fn excerpt(&self, offsets: &Range<i64>) -> Option<Vec<u8>> {
        let [first, end] =
            [offsets.start, offsets.end].map(|at| self.index.partition_point(|r| r.0 < at));
        let position = |record: usize| self.index[..record].last().map_or(0, |previous| previous.1);
        let meta = BatchMeta { record_count: (end - first) as i32, ..self.meta };
        let mut builder = BatchBuilder::new(self.options.clone());
        for record in Records::new(&meta, &self.body[position(first)..position(end)]).ok()? {
            builder.append_record(&record.ok()?).ok()?;
        }
        builder.set_last_offset_delta(meta.last_offset_delta).ok()?;
        builder.finish().ok()
    }
}
