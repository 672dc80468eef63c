//! Reads consecutive chunks of a scan: hits from the cache, and misses from the brokers. It skips
//! those whose statistics exclude them.

use super::entry::{self, Summary};
use super::fill::ChunkFill;
use super::memory;
use super::plan::CachedScan;
use crate::decode::{EarlyFilter, RecordDecoder};
use crate::scan::{PartitionRange, Reader};
use crate::warnings::QueryWarnings;
use arrow_array::RecordBatch;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_client::RecordSet;
use wellhead_client::admin::RangeDigest;
use wellhead_expr::chunk::kernel;

/// The most decoded data that a reader buffers for one entry.
const ENTRY_BYTES_MAX: usize = 64 << 20;
/// A consumer reads through a gap of this many offsets, which is cheaper than starting another.
const GAP_OFFSETS_MAX: i64 = 16_384;

/// One thread's share of a [`CachedScan`]. Floats are not normalized.
pub struct ChunkReader {
    scan: Arc<CachedScan>,
    /// The indexes of the chunks that have not been started, and the digests of the first of them.
    remaining: Range<usize>,
    digests: VecDeque<Option<RangeDigest>>,
    decoder: RecordDecoder,
    is_filtered: bool,
    warnings: QueryWarnings,
    entry_bytes_max: usize,
    ready: VecDeque<RecordBatch>,
    miss: Option<Miss>,
    fetch: Option<Fetch>,
    /// New summaries for the memory, whose second digests are requested together.
    unconfirmed: Vec<(PartitionRange, RangeDigest, Summary)>,
}

/// A chunk that is being fetched.
struct Miss {
    chunk: PartitionRange,
    fill: Option<(ChunkFill, RangeDigest)>,
}

/// A consumer, which consecutive misses share.
struct Fetch {
    reader: Reader,
    /// The partition and offset after the last miss.
    position: (i32, i64),
    /// Fetched records beyond that position.
    surplus: Option<RecordSet>,
}

impl ChunkReader {
    /// With a `filter`, which the caller must apply again, misses are not stored. `memory_bytes` is
    /// the thread's share of the query's memory limit.
    pub fn new(
        scan: &Arc<CachedScan>,
        chunks: Range<usize>,
        filter: Option<&EarlyFilter>,
        warnings: QueryWarnings,
        memory_bytes: usize,
    ) -> Result<ChunkReader> {
        let decoder = RecordDecoder::new(&scan.topic, &scan.projection, filter, warnings.clone())?;
        Ok(ChunkReader {
            scan: scan.clone(),
            remaining: chunks,
            digests: VecDeque::new(),
            decoder: decoder.with_exact_floats(),
            is_filtered: filter.is_some(),
            warnings,
            entry_bytes_max: ENTRY_BYTES_MAX.min(memory_bytes / 4),
            ready: VecDeque::new(),
            miss: None,
            fetch: None,
            unconfirmed: Vec::new(),
        })
    }

    /// The next rows, or `None` at the end. `keep_waiting` is polled meanwhile, and false cancels
    /// the scan.
    pub fn next(&mut self, keep_waiting: &dyn Fn() -> bool) -> Result<Option<RecordBatch>> {
        loop {
            if let Some(batch) = self.ready.pop_front() {
                return Ok(Some(batch));
            }
            if let Some(batch) = self.continue_miss(keep_waiting)? {
                return Ok(Some(batch));
            }
            let Some((chunk, digest)) = self.next_chunk() else { return Ok(None) };
            if !digest.is_some_and(|digest| self.load(chunk, digest)) {
                self.start_miss(chunk, digest)?;
            }
        }
    }

    /// The next rows, if they need no request to a broker. Otherwise, continue with `next`.
    pub fn next_local(&mut self) -> Option<RecordBatch> {
        debug_assert!(self.digests.is_empty() && self.miss.is_none(), "`next` was called");
        while self.ready.is_empty() {
            let index = self.remaining.clone().next()?;
            if !self.load(self.scan.chunks[index], (*self.scan.first_digests.get(index)?)?) {
                return None;
            }
            self.remaining.start += 1;
        }
        self.ready.pop_front()
    }

    pub fn is_finished(&self) -> bool {
        self.remaining.is_empty() && self.ready.is_empty() && self.miss.is_none()
    }

    fn next_chunk(&mut self) -> Option<(PartitionRange, Option<RangeDigest>)> {
        if self.digests.is_empty() {
            // Records that were prefetched before the next digests might not match them.
            self.fetch = None;
            self.remember();
            if !self.remaining.is_empty() {
                self.digests = self.scan.next_digests(self.remaining.clone()).into();
            }
        }
        let index = self.remaining.next()?;
        Some((self.scan.chunks[index], self.digests.pop_front().flatten()))
    }

    /// Returns whether the chunk was a hit or was skipped.
    fn load(&mut self, chunk: PartitionRange, digest: RangeDigest) -> bool {
        let scan = self.scan.clone();
        let is_excluded =
            |summary: &Summary| summary.statistics.excludes(&scan.topic.time_conditions);
        let Some(store) = &scan.store else {
            let excluded = scan.remembered(chunk, digest).filter(|summary| is_excluded(summary));
            return excluded.inspect(|summary| self.replay_warnings(summary)).is_some();
        };

        for entry in scan.entries(chunk, digest) {
            let summary = entry.summary();
            // The count would include records that the filter skips.
            if self.is_filtered && !summary.unreadable.is_empty() {
                continue;
            }
            let batches = if is_excluded(summary) {
                Some(Vec::new())
            } else {
                entry.read(&scan.projection, self.decoder.schema())
            };
            if let Some(batches) = batches {
                self.replay_warnings(summary);
                store.count_hit(entry.file_bytes);
                self.ready = batches.into();
                return true;
            }
        }
        false
    }

    fn replay_warnings(&mut self, summary: &Summary) {
        for u in &summary.unreadable {
            self.warnings.unreadable(&u.topic, u.partition, u.offset, &u.why, u.count);
        }
        self.decoder.replay_findings(&summary.findings);
    }

    /// Whether a miss should be decoded for storage.
    fn should_fill(&self, chunk: PartitionRange, digest: RangeDigest) -> bool {
        let Some(store) = &self.scan.store else {
            return self.scan.remembered(chunk, digest).is_none();
        };
        store.is_writable().unwrap_or_else(|e| {
            self.warnings.note(e.message().to_owned());
            false
        })
    }

    fn start_miss(&mut self, chunk: PartitionRange, digest: Option<RangeDigest>) -> Result<()> {
        let following = self.scan.chunks[self.remaining.clone()].iter().take(self.digests.len());
        let last = following.take_while(|c| c.partition == chunk.partition).last();
        let range = [PartitionRange { end: last.unwrap_or(&chunk).end, ..chunk }];
        let (reader, surplus) = match self.fetch.take() {
            Some(mut f) if f.position.0 != chunk.partition => {
                f.reader.assign(&range)?;
                (f.reader, None)
            }
            Some(f) if chunk.from - f.position.1 <= GAP_OFFSETS_MAX => (f.reader, f.surplus),
            _ => (Reader::open(&self.scan.cluster, &self.scan.topic, &range)?, None),
        };
        self.fetch = Some(Fetch { reader, position: (chunk.partition, chunk.end), surplus });
        let fill = match digest.filter(|d| !self.is_filtered && self.should_fill(chunk, *d)) {
            Some(digest) => Some((ChunkFill::new(&self.scan, self.entry_bytes_max)?, digest)),
            None => None,
        };
        self.miss = Some(Miss { chunk, fill });
        Ok(())
    }

    /// The next rows of the current miss. An error or a cancellation discards its entry.
    fn continue_miss(&mut self, keep_waiting: &dyn Fn() -> bool) -> Result<Option<RecordBatch>> {
        let (Some(mut miss), Some(fetch)) = (self.miss.take(), &mut self.fetch) else {
            return Ok(None);
        };
        fetch.seek(miss.chunk.from, keep_waiting)?;
        if let Some(set) = fetch.surplus.take_if(|set| set.first_offset() < miss.chunk.end) {
            let within = set.offsets().partition_point(|offset| *offset < miss.chunk.end);
            fetch.surplus = (within < set.len()).then(|| set.slice(within..set.len()));
            let set = set.slice(0..within);
            let batch = match &mut miss.fill {
                Some((fill, _)) => {
                    let batch = fill.decode(&set, &self.warnings)?;
                    self.decoder.replay_findings(&fill.findings());
                    batch
                }
                None => self.decoder.decode(&set)?.batch,
            };
            self.miss = Some(miss);
            return Ok(Some(batch));
        }
        if fetch.surplus.is_none() && !fetch.reader.is_finished() {
            self.remaining = 0..0;
            self.unconfirmed.clear();
        } else if let Some((fill, digest)) = miss.fill
            && let Err(e) = self.store(miss.chunk, digest, fill)
        {
            self.warnings.note(e.message().to_owned());
        }
        Ok(None)
    }

    /// Stores a chunk only if a second digest is equal. If compaction ran after the first digest
    /// and before the fetch, the rows do not match that digest, which another replica could present
    /// again after a failover.
    fn store(&mut self, chunk: PartitionRange, digest: RangeDigest, fill: ChunkFill) -> Result<()> {
        let Some((mut summary, batches)) = fill.finish() else { return Ok(()) };
        let Some(store) = &self.scan.store else {
            self.unconfirmed.push((chunk, digest, summary));
            return Ok(());
        };

        if self.scan.digests(&[chunk]) != [Some(digest)] {
            return Ok(());
        }
        let (name, version) = self.scan.identify(chunk, digest);
        summary.version = version;
        store.write(&name.to_string(), &entry::encode(summary, &batches).map_err(kernel)?)
    }

    /// Completes `store` for the summaries that await their second digests.
    fn remember(&mut self) {
        let chunks: Vec<_> = self.unconfirmed.iter().map(|(chunk, ..)| *chunk).collect();
        let second_digests = self.scan.digests(&chunks);
        for ((chunk, digest, summary), second) in self.unconfirmed.drain(..).zip(second_digests) {
            if second == Some(digest) {
                let (name, version) = self.scan.identify(chunk, digest);
                memory::insert(&name, Summary { version, ..summary });
            }
        }
    }
}

impl Fetch {
    /// Makes the next records from `offset` on the surplus. There is none at the end of the range,
    /// or after a cancellation.
    fn seek(&mut self, offset: i64, keep_waiting: &dyn Fn() -> bool) -> Result<()> {
        while self.surplus.as_ref().is_none_or(|set| set.last_offset() < offset) {
            self.surplus = self.reader.next(keep_waiting)?;
            if self.surplus.is_none() {
                return Ok(());
            }
        }
        if let Some(set) = self.surplus.as_mut().filter(|set| set.first_offset() < offset) {
            *set = set.slice(set.offsets().partition_point(|own| *own < offset)..set.len());
        }
        Ok(())
    }
}
