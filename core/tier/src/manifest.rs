//! The manifest of an archive, and the decisions that change it.
//!
//! A manifest has its writer, the topic's name and settings, the offsets, the leader epochs and the
//! chunks. Each 128 chunks move into a *page*, except for the oldest and the newest.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use wellhead_log::{EpochEnd, RetentionBounds};

/// What a restore needs to create the topic again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicDescription {
    pub name: String,
    pub id: String,
    pub partitions: usize,
    pub configs: BTreeMap<String, String>,
    /// The declared purposes, without which the default retention would delete a restored topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purposes: Option<String>,
    /// The pieces of the stored schema. Only the first partition has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schema: Vec<String>,
}

/// The name of a chunk or a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ObjectId {
    /// The manifest that it was uploaded for. If that one does not list it, no later one does.
    pub manifest: u64,
    pub nonce: u64,
}

impl ObjectId {
    pub fn parse(name: &str) -> Option<Self> {
        let (manifest, nonce) = name.split_once('-')?;
        Some(Self { manifest: manifest.parse().ok()?, nonce: u64::from_str_radix(nonce, 16).ok()? })
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}-{:016x}", self.manifest, self.nonce)
    }
}

/// A chunk, or a page: an object with the entries of several chunks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub object: ObjectId,
    /// The offsets that it serves. A chunk may hold further batches before and after them.
    pub offsets: Range<i64>,
    /// The size of the batches.
    pub bytes: u64,
    /// Where the object has a chunk's footer, or a page's entries.
    pub index: Range<u64>,
    /// The largest timestamp of a record, or -1.
    pub max_timestamp: i64,
    /// The time from which retention counts.
    pub newest_ms: i64,
    /// The CRC of the batch that ends `offsets`, if it is known.
    pub last_crc: Option<u32>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_page: bool,
    /// When its last batch arrived. Release 0.4 does not write it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrived_ms: Option<i64>,
    /// It is known to have no batch of a transaction.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_plain: bool,
}

/// An aborted transaction, from its first record to its marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Aborted {
    pub producer_id: i64,
    pub first: i64,
    pub last: i64,
}

/// The first offset of each transaction that has no marker yet, by producer id.
pub(crate) type OpenTransactions = BTreeMap<i64, i64>;

/// A key of [`OpenTransactions`] that is no producer id. Its value is the end of a chunk that the
/// writer could not read, so transactions that began below it may be missing. A restore finds them
/// in that chunk once it has been put back or uploaded again.
pub(crate) const INCOMPLETE_BELOW: i64 = -1;

/// One state of an archive. The manifest with the highest number is the current one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub number: u64,
    /// The leader epoch of its writer.
    pub leader_epoch: i32,
    /// Random, and different for each [`crate::Writer`].
    pub(crate) writer: u64,
    pub committed_ms: i64,
    pub topic: TopicDescription,
    pub start: i64,
    pub end: i64,
    /// From here to `end`, there are only transaction markers and aborted records.
    pub data_end: Option<i64>,
    /// Contiguous from `start` to `end`. The first and the last are chunks.
    pub(crate) entries: Vec<Entry>,
    /// Each leader epoch with its first offset, ascending.
    pub(crate) epochs: Vec<(i32, i64)>,
    /// The transactions whose markers lie beyond `end`.
    pub(crate) open: OpenTransactions,
    /// Aborted transactions in addition to those of the chunks' footers.
    pub(crate) aborted: Vec<Aborted>,
    /// The objects of these manifest numbers are never swept: they have diverged records.
    pub(crate) kept: Vec<Range<u64>>,
    /// Since when its leaders have recorded arrivals. Release 0.4 removes it.
    #[serde(default)]
    pub observed_since_ms: Option<i64>,
    /// Compaction may have removed records in favor of those below this offset. So the archive
    /// cannot show the state at an earlier one.
    #[serde(default)]
    pub compacted_to: i64,
    /// The log's cleaner offset at the last rewrite. What it has erased since is still here.
    #[serde(default)]
    pub(crate) cleaned_to: i64,
    /// The offset of the last erasure marker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_erasure: Option<i64>,
}

/// `retention.ms` and `retention.bytes` at one time.
#[derive(Debug, Clone, Copy)]
pub struct Retention {
    /// Chunks whose newest record is older expire.
    pub before_ms: Option<i64>,
    /// Chunks expire while this much would remain.
    pub bytes: Option<u64>,
    pub bounds: RetentionBounds,
}

impl Manifest {
    /// That of a new archive, which no leader has claimed.
    pub fn first(topic: TopicDescription, now_ms: i64) -> Manifest {
        Manifest { leader_epoch: -1, committed_ms: now_ms, topic, ..Manifest::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The size of the batches.
    pub fn bytes(&self) -> u64 {
        self.entries.iter().fold(0, |sum, entry| sum.saturating_add(entry.bytes))
    }

    /// -1 if it is unknown.
    pub fn epoch_of(&self, offset: i64) -> i32 {
        let later = self.epochs.partition_point(|(_, start)| *start <= offset);
        later.checked_sub(1).map_or(-1, |i| self.epochs[i].0)
    }

    /// The largest epoch that is not above `epoch`, and its end. None unless a later epoch begins
    /// within the archive.
    pub fn epoch_end(&self, epoch: i32) -> Option<EpochEnd> {
        let later = self.epochs.partition_point(|(e, _)| *e <= epoch);
        let (_, end_offset) = *self.epochs.get(later)?;
        Some(EpochEnd {
            epoch: later.checked_sub(1).map_or(epoch, |i| self.epochs[i].0),
            end_offset,
        })
    }

    /// The time of the newest record in the chunk or page that holds `offset`.
    pub fn newest_ms_near(&self, offset: i64) -> Option<i64> {
        let entry = self.entries.get(self.entries.partition_point(|e| e.offsets.end <= offset));
        entry.map(|entry| entry.newest_ms)
    }

    /// Whether the oldest chunk has expired. `local_bytes` are those beyond the archive's end.
    pub fn has_expired(&self, retention: &Retention, local_bytes: u64) -> bool {
        self.entries.first().is_some_and(|first| {
            let Retention { before_ms, bytes, bounds } = *retention;
            let remaining = (self.bytes() - first.bytes).saturating_add(local_bytes);
            first.offsets.end <= bounds.by_time && before_ms.is_some_and(|t| first.newest_ms < t)
                || first.offsets.end <= bounds.by_size && bytes.is_some_and(|b| remaining >= b)
        })
    }

    /// When the oldest chunk's last record arrived.
    pub fn first_arrival_ms(&self) -> Option<i64> {
        self.entries.first()?.arrived_ms
    }

    /// Whether a transaction may have a batch at or after `offset`.
    pub fn has_transactions_from(&self, offset: i64) -> bool {
        self.entries.iter().any(|entry| entry.offsets.end > offset && !entry.is_plain)
    }

    pub(crate) fn is_valid(&self) -> bool {
        let is_chunk = |entry: Option<&Entry>| entry.is_none_or(|e| !e.is_page);
        self.start >= 0
            && self.number < u64::MAX
            && covers(&self.entries, self.start..self.end)
            && is_chunk(self.entries.first())
            && is_chunk(self.entries.last())
    }

    /// Empties the archive.
    pub(crate) fn restart_at(&mut self, offset: i64) {
        (self.start, self.end, self.compacted_to) = (offset, offset, 0);
        self.entries.clear();
        self.epochs.clear();
        self.open.clear();
        self.aborted.clear();
    }

    /// Appends a chunk, whose batches have these epochs.
    pub(crate) fn push(&mut self, chunk: Entry, epochs: &[(i32, i64)]) {
        debug_assert_eq!(chunk.offsets.start, self.end, "chunks must be contiguous");
        self.end = chunk.offsets.end;
        self.entries.push(chunk);
        for &(epoch, start) in epochs {
            // Only repeated unclean elections make an epoch go back.
            self.epochs.retain(|(earlier, _)| *earlier <= epoch);
            if self.epochs.last().is_none_or(|(last, _)| *last < epoch) {
                self.epochs.push((epoch, start));
            }
        }
    }

    /// Raises the start to `offset`, or at most to the end of the first chunk, which is then
    /// unlisted and returned.
    pub(crate) fn trim_start(&mut self, offset: i64) -> Option<Entry> {
        let first = self.entries.first_mut()?;
        self.start = offset.clamp(first.offsets.start, first.offsets.end);
        first.offsets.start = self.start;
        let unlisted = first.offsets.is_empty().then(|| self.entries.remove(0));
        let ended = self.epochs.partition_point(|(_, start)| *start <= self.start);
        self.epochs.drain(..ended.saturating_sub(1));
        self.aborted.retain(|aborted| aborted.last >= self.start);
        unlisted
    }

    /// Lowers the end to `offset`, or at most to the start of the last chunk. `open` then lacks the
    /// transactions that have ended since that offset.
    pub(crate) fn trim_end(&mut self, offset: i64) {
        let Some(last) = self.entries.last_mut().filter(|last| offset < last.offsets.end) else {
            return;
        };
        self.end = offset.max(last.offsets.start);
        (last.offsets.end, last.last_crc) = (self.end, None);
        if last.offsets.is_empty() {
            self.entries.pop();
        }
        self.epochs.retain(|(_, start)| *start < self.end);
        self.open.retain(|_, first| *first < self.end);
    }

    /// The entries that should become a page. The oldest stay, since retention needs them first.
    pub(crate) fn full_page(&self, chunks: usize) -> Option<Range<usize>> {
        let first = self.entries.iter().rposition(|entry| entry.is_page).map_or(chunks, |i| i + 1);
        (first + chunks < self.entries.len()).then_some(first..first + chunks)
    }
}

/// Whether the entries are contiguous, and have exactly these offsets.
pub(crate) fn covers(entries: &[Entry], offsets: Range<i64>) -> bool {
    let follow = |next: i64, entry: &Entry| {
        (entry.offsets.start == next && !entry.offsets.is_empty() && !entry.index.is_empty())
            .then_some(entry.offsets.end)
    };
    entries.iter().try_fold(offsets.start, follow) == Some(offsets.end)
}

impl Entry {
    /// Where the object has its key table, which precedes `index`. Empty without one.
    pub fn key_table(&self) -> Range<u64> {
        (if self.is_page { 0 } else { self.bytes })..self.index.start
    }

    /// The entry of a page with these chunks, of which there is at least one.
    pub fn of_page(object: ObjectId, len: u64, chunks: &[Entry]) -> Entry {
        Entry {
            object,
            offsets: chunks[0].offsets.start..chunks[chunks.len() - 1].offsets.end,
            bytes: chunks.iter().map(|chunk| chunk.bytes).sum(),
            index: 0..len,
            max_timestamp: chunks.iter().map(|chunk| chunk.max_timestamp).max().unwrap_or(-1),
            newest_ms: chunks.iter().map(|chunk| chunk.newest_ms).max().unwrap_or(-1),
            last_crc: None,
            is_page: true,
            arrived_ms: chunks.iter().map(|c| c.arrived_ms.unwrap_or(c.max_timestamp)).max(),
            is_plain: chunks.iter().all(|chunk| chunk.is_plain),
        }
    }
}
