//! Finds a key's records in an archive, for ReadKey and AppendIf. Key tables lead from pages to
//! chunks and blocks. Whatever has no table is scanned.
//!
//! | A search reads | Requests, unless cached |
//! |---|---|
//! | A page or a chunk without the key | 1 slice |
//! | A chunk with the key | also its footer, and each block of 256 KiB that has the key |
//! | A page without a table | its list, and then each of its 128 chunks as above |
//! | A chunk without a table | its footer, and all of its blocks |
//!
//! A slow partition with a chunk every 10 minutes has 410 pages a year, and up to 256 chunks
//! outside them. So its first search for a new key takes about 670 requests, and later ones take
//! none while the slices fit into the cache. Large chunks of distinct keys need a request each.

use crate::chunk::{Footer, has_data, is_aborted};
use crate::codec::{damaged, unavailable};
use crate::key_table::{KeySlice, Parts, hash_key};
use crate::manifest::{Aborted, Entry};
use crate::reader::{Reader, peek, wait_for};
use bytes::Bytes;
use futures_util::future::join_all;
use std::collections::{BTreeMap, VecDeque};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_base::{Code, Error, Result};
use wellhead_log::{KeyPage, KeyRead, KeyVersion, single_record_batch};
use wellhead_record::{BatchError, Batches};

/// How many tables and blocks a search reads at once.
const CONCURRENT_READS: usize = 16;
/// What a lookup in a table counts towards [`KeyRead::max_examined_bytes`].
const LOOKUP_COST_BYTES: u64 = 4 << 10;

/// Each record's offset, and a batch with only that record. An erasure marker has none.
type Records = VecDeque<(i64, Option<Vec<u8>>)>;

/// A part of the archive that may have the key.
enum Step {
    Entry(Entry),
    Block(Entry, Arc<Footer>, usize),
    /// In the order of the search. An error counts only once the search has reached it.
    Done(Result<Records>),
}

type Steps = Vec<(Range<i64>, Step)>;

struct Search<'a> {
    reader: &'a Reader,
    read: &'a KeyRead<'a>,
    hash: u32,
    records_max: usize,
    /// In the order of the search.
    found: Records,
    remaining: Range<i64>,
    /// The last erasure marker that it knows of.
    erased_at: Option<i64>,
}

impl Reader {
    /// Like [`wellhead_log::PartitionLog::read_key`], for offsets below the log's start. At the
    /// deadline, it returns what it has.
    pub async fn read_key(&self, read: &KeyRead<'_>, deadline: Instant) -> Result<KeyPage> {
        let mut search = Search::new(self, read, read.last.unwrap_or(usize::MAX))?;
        let end = search.remaining.end;
        search.run(deadline).await?;
        let is_complete = search.remaining.is_empty()
            || read
                .last
                .is_some_and(|last| last == search.found.len() || search.erased_at.is_some());
        let remaining = (!is_complete).then_some(search.remaining);
        let mut batches: Vec<_> = search.found.into_iter().filter_map(|(_, batch)| batch).collect();
        let end = if read.last.is_some() {
            batches.reverse();
            end
        } else {
            remaining.as_ref().map_or(end, |rest| rest.start)
        };
        Ok(KeyPage {
            records: batches.len(),
            batches: batches.concat(),
            remaining,
            version: self.version_at(end),
            log_start: self.manifest.start,
            high_watermark: self.manifest.end,
            erased_at: search.erased_at,
            blocked_at: None,
        })
    }

    /// The offset of the key's first record within `offsets`, and that of an erasure marker that
    /// the search has met. After an error, the next call continues where this one has stopped.
    pub async fn first_record(
        &self,
        key: &[u8],
        offsets: Range<i64>,
        max_examined_bytes: u64,
        deadline: Instant,
    ) -> Result<(Option<i64>, Option<i64>)> {
        let unfinished = &self.archive.unfinished_searches;
        let rest = unfinished.resume(key, offsets.start)..offsets.end;
        let read = KeyRead { key, offsets: rest, last: None, max_bytes: 0, max_examined_bytes };
        let mut search = Search::new(self, &read, 1)?;
        let result = search.run(deadline).await;
        if result.is_ok() && (!search.found.is_empty() || search.remaining.is_empty()) {
            return Ok((search.found.front().map(|(offset, _)| *offset), search.erased_at));
        }
        let Range { start, end } = search.remaining;
        // The next call may be one for which the marker is a conflict.
        unfinished.save(key, offsets.start..search.erased_at.map_or(start, |at| at.min(start)));
        let reason = format!(
            "the search of the bucket for the key has reached offset {start} of {end}; a retry \
             continues it"
        );
        result.and(Err(Error::new(Code::KEY_INDEX_NOT_READY, reason)))
    }

    /// The version at `offset`, as far as the manifest knows it. Does no I/O.
    pub fn version_at(&self, offset: i64) -> KeyVersion {
        let entries = &self.manifest.entries;
        let ending = entries.get(entries.partition_point(|entry| entry.offsets.end < offset));
        let crc = ending.filter(|entry| entry.offsets.end == offset).and_then(|e| e.last_crc);
        let leader_epoch = self.manifest.epoch_of(offset - 1);
        KeyVersion { offset, leader_epoch, batch_crc: crc.unwrap_or(0) }
    }

    /// Like [`Self::version_at`], but it downloads the preceding batch for its CRC.
    pub async fn exact_version_at(&self, offset: i64) -> Result<KeyVersion> {
        let mut version = self.version_at(offset);
        if version.batch_crc != 0 || offset <= self.manifest.start {
            return Ok(version);
        }
        let chunk = wait_for(|| self.chunk_at(offset - 1)).await?;
        let footer = wait_for(|| self.footer(&chunk)).await?;
        if let Some(block) = footer.blocks.get(footer.block_at(offset - 1)) {
            let bytes = wait_for(|| self.block(&chunk, block)).await?;
            let mut batches = Batches::new(&bytes).map_while(Result::ok);
            let batch =
                batches.find(|b| (b.base_offset()..=b.last_offset()).contains(&(offset - 1)));
            // Compaction may have rewritten it before the topic was tiered.
            let original = batch.filter(|batch| {
                batch.record_count() - 1 == batch.last_offset_delta() && !batch.has_delete_horizon()
            });
            version.batch_crc = original.map_or(0, |batch| batch.crc());
        }
        Ok(version)
    }

    async fn parts_with_key(&self, entry: &Entry, hash: u32) -> Result<Parts> {
        let table = entry.key_table();
        if table.is_empty() {
            return Ok(Parts::All);
        }
        let (number, slice) = KeySlice::locate(&table, hash);
        let key = self.archive.key(entry.object, slice);
        let download = || {
            let decode = move |path: &str, bytes: Bytes| KeySlice::decode(path, &bytes, number);
            self.archive.download(&key, move |path, bytes| Ok(Arc::new(decode(path, bytes)?)))
        };
        let indexes = &self.archive.store.indexes;
        Ok(wait_for(|| peek::<KeySlice>(indexes, &key, &download)).await?.parts(hash))
    }
}

impl<'a> Search<'a> {
    fn new(reader: &'a Reader, read: &'a KeyRead<'a>, records_max: usize) -> Result<Self> {
        let erased_at = reader.later_erasures()?.marker_of(read.key);
        let end = read.offsets.end.max(reader.manifest.start);
        let start = read.offsets.start.max(erased_at.unwrap_or(0));
        let remaining = start.clamp(reader.manifest.start, end)..end;
        Ok(Self {
            erased_at,
            reader,
            read,
            hash: hash_key(read.key),
            records_max,
            found: Records::new(),
            remaining,
        })
    }

    fn is_backward(&self) -> bool {
        self.read.last.is_some()
    }

    /// Runs until it is finished or reaches a limit. Fails if the deadline allowed no progress.
    async fn run(&mut self, deadline: Instant) -> Result<()> {
        let (archive, offsets) = (&self.reader.archive, self.remaining.clone());
        if !offsets.is_empty() && offsets.end > self.reader.manifest.end {
            let (path, offset) = (archive.path(), self.reader.manifest.end);
            return Err(unavailable(format!("{path} has no batch at offset {offset}")));
        }
        timeout_at(deadline, self.run_steps()).await.unwrap_or_else(|_| {
            let reason = format!("{} was not searched for the key in time", archive.path());
            if self.remaining == offsets { Err(unavailable(reason)) } else { Ok(()) }
        })
    }

    /// May be cancelled.
    async fn run_steps(&mut self) -> Result<()> {
        let _permit = self.reader.archive.store.key_searches.acquire().await;
        let (offsets, mut examined_bytes, mut found_bytes) = (self.remaining.clone(), 0, 0);
        let entries = self.reader.manifest.entries.iter();
        let mut next: Steps =
            entries.map(|e| (e.offsets.clone(), Step::Entry(e.clone()))).collect();

        // The steps do not overlap, and the first is the next in the direction of the search.
        let mut steps = BTreeMap::new();
        loop {
            for (Range { start, end }, step) in next {
                let within = start.max(offsets.start)..end.min(offsets.end);
                if !within.is_empty() {
                    let rank = if self.is_backward() { -within.start } else { within.start };
                    steps.insert(rank, (within, step));
                }
            }

            while let Some(first) = steps.first_entry() {
                self.continue_at(&first.get().0);
                if !matches!(first.get().1, Step::Done(_)) {
                    break;
                }
                if let (_, Step::Done(records)) = first.remove()
                    && self.take(records?, &mut found_bytes).is_break()
                {
                    return Ok(());
                }
            }

            if steps.is_empty() {
                self.remaining.start = self.remaining.end;
                return Ok(());
            }
            if examined_bytes >= self.read.max_examined_bytes && self.remaining != offsets {
                return Ok(());
            }

            let round = self.next_round(&mut steps);
            examined_bytes += round.iter().map(|(_, step)| step.cost_bytes()).sum::<u64>();
            let search = &*self;
            let expand = |(offsets, step): (Range<i64>, Step)| async move {
                let expanded = search.expand(offsets.clone(), step).await;
                expanded.unwrap_or_else(|error| vec![(offsets, Step::Done(Err(error)))])
            };
            next = join_all(round.into_iter().map(expand)).await.into_iter().flatten().collect();
        }
    }

    /// Notes that everything before these offsets, in the direction of the search, is searched.
    fn continue_at(&mut self, offsets: &Range<i64>) {
        if self.is_backward() {
            self.remaining.end = offsets.end;
        } else {
            self.remaining.start = offsets.start;
        }
    }

    fn take(&mut self, records: Records, found_bytes: &mut usize) -> ControlFlow<()> {
        for (offset, batch) in records {
            self.continue_at(&(offset..offset + 1));
            let Some(batch) = batch else {
                self.erased_at = self.erased_at.max(Some(offset));
                if self.is_backward() {
                    return ControlFlow::Break(());
                }
                continue;
            };
            *found_bytes += batch.len();
            if *found_bytes > self.read.max_bytes && !self.found.is_empty() {
                return ControlFlow::Break(());
            }
            self.found.push_back((offset, Some(batch)));
            if self.found.len() >= self.records_max {
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    }

    /// Removes the next open steps. It takes no more blocks than records are wanted.
    fn next_round(&self, steps: &mut BTreeMap<i64, (Range<i64>, Step)>) -> Steps {
        let (mut ranks, mut wanted) = (Vec::new(), self.records_max - self.found.len());
        for (rank, (_, step)) in steps.iter().filter(|(_, s)| !matches!(s.1, Step::Done(_))) {
            ranks.push(*rank);
            wanted = wanted.saturating_sub(matches!(step, Step::Block(..)).into());
            if wanted == 0 || ranks.len() == CONCURRENT_READS {
                break;
            }
        }
        ranks.iter().filter_map(|rank| steps.remove(rank)).collect()
    }

    /// Replaces a page with chunks, a chunk with blocks, and a block with records.
    async fn expand(&self, offsets: Range<i64>, step: Step) -> Result<Steps> {
        let reader = self.reader;
        let entry = match step {
            Step::Entry(entry) => entry,
            Step::Block(chunk, footer, number) => {
                let records = self.scan(offsets.clone(), &chunk, &footer, number).await;
                return Ok(vec![(offsets, Step::Done(records))]);
            }
            Step::Done(_) => return Ok(vec![(offsets, step)]),
        };
        let (parts, mut steps) = (reader.parts_with_key(&entry, self.hash).await?, Steps::new());
        if parts.is_empty() {
            return Ok(steps);
        }
        if entry.is_page {
            let chunks = wait_for(|| reader.page(&entry)).await?;
            for (_, chunk) in chunks.iter().enumerate().filter(|(i, _)| parts.contains(*i)) {
                steps.push((chunk.offsets.clone(), Step::Entry(chunk.clone())));
            }
        } else {
            let (footer, mut start) = (wait_for(|| reader.footer(&entry)).await?, offsets.start);
            for (number, block) in footer.blocks.iter().enumerate() {
                if parts.contains(number) {
                    let step = Step::Block(entry.clone(), footer.clone(), number);
                    steps.push((start..block.end.min(offsets.end), step));
                }
                start = start.max(block.end);
            }
        }
        Ok(steps)
    }

    async fn scan(
        &self,
        offsets: Range<i64>,
        chunk: &Entry,
        footer: &Footer,
        number: usize,
    ) -> Result<Records> {
        let (reader, archive) = (self.reader, &self.reader.archive);
        let batches = wait_for(|| reader.block(chunk, &footer.blocks[number])).await?;
        let scan = BlockScan {
            key: self.read.key.to_vec(),
            aborted: reader.aborted_within(footer, offsets.clone()).copied().collect(),
            offsets,
            is_backward: self.is_backward(),
            max_bytes: self.read.max_bytes,
        };
        let path = archive.store.path(&archive.object_name(chunk.object));
        let run = move || scan.run(&batches).map_err(|e| damaged(&path, &e.to_string()));
        archive.store.blocking(run).await
    }
}

impl Step {
    fn cost_bytes(&self) -> u64 {
        match self {
            Step::Block(_, footer, i) => {
                footer.blocks[*i].bytes.end - footer.blocks[*i].bytes.start
            }
            _ => LOOKUP_COST_BYTES,
        }
    }
}

struct BlockScan {
    key: Vec<u8>,
    offsets: Range<i64>,
    aborted: Vec<Aborted>,
    is_backward: bool,
    max_bytes: usize,
}

impl BlockScan {
    /// The key's records in the order of the search. If it omits any, those that it returns do not
    /// fit into one page, so the search stops before the omitted ones.
    fn run(&self, batches: &[u8]) -> Result<Records, BatchError> {
        let (mut found, mut bytes, mut scratch) = (Records::new(), 0, Vec::new());
        let len_of = |batch: Option<&Vec<u8>>| batch.map_or(0, Vec::len);
        let overflows = |found: &Records, omitted: usize, bytes: usize| {
            let kept = found.iter().take(found.len() - omitted);
            bytes > self.max_bytes && kept.filter(|(_, batch)| batch.is_some()).nth(1).is_some()
        };
        for batch in Batches::new(batches) {
            let batch = batch?;
            if !has_data(&batch)
                || batch.last_offset() < self.offsets.start
                || batch.base_offset() >= self.offsets.end
                || is_aborted(&batch, &self.aborted)
            {
                continue;
            }
            for record in batch.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
                let record = record?;
                if record.key != Some(&self.key) || !self.offsets.contains(&record.offset) {
                    continue;
                }
                let single = (!(batch.is_erasure() && record.is_erasure())).then(|| {
                    single_record_batch(batch.leader_epoch(), batch.timestamp_type(), &record)
                });
                bytes += len_of(single.as_ref());
                if self.is_backward {
                    found.push_front((record.offset, single));
                    while let Some(len) = found.back().map(|(_, oldest)| len_of(oldest.as_ref()))
                        && overflows(&found, 1, bytes - len)
                    {
                        bytes -= len;
                        found.pop_back();
                    }
                } else {
                    found.push_back((record.offset, single));
                    if overflows(&found, 0, bytes) {
                        return Ok(found);
                    }
                }
            }
        }
        Ok(found)
    }
}
