//! Erasure of a key: its markers, and the batches that remain of its records.
//!
//! A *marker* is a batch with [`ATTR_ERASURE`] and one tombstone. Once it is committed, the earlier
//! records of its key are *erased*: reads withhold them, and `partition::erase` removes them. The
//! marker stays, so that every replica and projection meets it however late it reads.
//!
//! Both *redact* a batch: it loses the erased records, but keeps its offsets, its producer and its
//! leader epoch, also if it becomes empty. So an erasure opens no gap in the log, and changes no
//! sequence or transaction. [`ATTR_REDACTED`] explains the new CRC to whoever compares the old one.
//!
//! The file `wellhead-erasures` has the offset from which markers may be *pending*, which means
//! that this replica may still have their records. It is durable before such a marker is written,
//! so loading a log finds them all, and scans nothing if there are none.

use crate::append::options_of;
use crate::batch::HeaderScan;
use crate::error::LogError;
use crate::files::read_derived;
use crate::naming::ERASURES;
use crate::partition_dir::PartitionDir;
use crate::segment::Segment;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::env::{Disk, OpenMode};
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_record::layout::ATTR_REDACTED;
use wellhead_record::patch::add_attributes;
use wellhead_record::{
    BatchBuilder, BatchError, BatchRef, Batches, BuilderOptions, Codec, RecordRef,
    set_max_timestamp,
};

/// The content of the file if no marker is pending.
const SETTLED: &str = "settled\n";
const FILE_BYTES_MAX: u64 = 64;

/// Some markers of a log. A clone shares them.
#[derive(Debug, Clone, Default)]
pub struct Erasures {
    /// The offsets of each key's markers, ascending. None if there are none.
    by_key: Option<Arc<BTreeMap<Vec<u8>, Vec<i64>>>>,
    /// The markers from this offset on do not count.
    end: i64,
}

/// What the file says about a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ErasureFile {
    /// The log has never had a marker.
    #[default]
    Missing,
    Settled,
    PendingFrom(i64),
}

impl Erasures {
    /// Adds the markers among these batches, which follow the known ones.
    pub fn add_markers(&mut self, batches: &[u8]) -> Result<(), BatchError> {
        let mut scratch = Vec::new();
        for batch in Batches::new(batches).map_while(Result::ok).filter(BatchRef::is_erasure) {
            batch.verify_crc()?;
            for record in batch.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
                let record @ RecordRef { key, offset, .. } = record?;
                // Release 0.4 stored the unused attribute bits of a producer's batch.
                if !record.is_erasure() {
                    continue;
                }
                let by_key = Arc::make_mut(self.by_key.get_or_insert_default());
                by_key.entry(key.unwrap_or_default().to_vec()).or_default().push(offset);
                self.end = offset + 1;
            }
        }
        Ok(())
    }

    /// Those of the markers that lie below `offset`.
    pub fn below(&self, offset: i64) -> Erasures {
        Erasures { by_key: self.by_key.clone(), end: self.end.min(offset) }
    }

    /// Forgets the markers outside `offsets`.
    pub(crate) fn retain(&mut self, offsets: Range<i64>) {
        let Some(by_key) = self.by_key.as_mut().map(Arc::make_mut) else { return };
        by_key.retain(|_, markers| {
            markers.retain(|offset| offsets.contains(offset));
            !markers.is_empty()
        });
        self.end = by_key.values().flatten().max().map_or(0, |last| last + 1);
        self.by_key.take_if(|by_key| by_key.is_empty());
    }

    /// Each key, and the offset of its last marker.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], i64)> {
        let keys = self.by_key.iter().flat_map(|by_key| by_key.keys());
        keys.filter_map(|key| Some((&key[..], self.marker_of(key)?)))
    }

    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// The offset of the key's last marker.
    pub fn marker_of(&self, key: &[u8]) -> Option<i64> {
        self.by_key.as_ref()?.get(key)?.iter().copied().rfind(|offset| *offset < self.end)
    }

    pub(crate) fn first_offset(&self) -> Option<i64> {
        self.by_key.as_ref()?.values().map(|markers| markers[0]).min()
    }

    /// False if no record at or after `offset` is erased.
    pub fn may_erase_from(&self, offset: i64) -> bool {
        self.by_key.is_some() && offset < self.end - 1
    }

    /// The batches without their erased records, or None if they have none. A corrupt batch stays
    /// as it is, so that its reader reports it.
    pub fn redact(&self, batches: &[u8]) -> Option<Vec<u8>> {
        let (mut out, mut scratch) = (None::<Vec<u8>>, Vec::new());
        let (mut position, mut copied) = (0, 0);
        for batch in Batches::new(batches).map_while(Result::ok) {
            if !self.may_erase_from(batch.base_offset()) {
                break;
            }
            if let Ok(Some(redacted)) = self.redact_batch(&batch, &mut scratch) {
                let out = out.get_or_insert_with(|| Vec::with_capacity(batches.len()));
                out.extend_from_slice(&batches[copied..position]);
                out.extend_from_slice(&redacted);
                copied = position + batch.len();
            }
            position += batch.len();
        }
        out.as_mut()?.extend_from_slice(&batches[copied..]);
        out
    }

    /// The batch without its erased records, or None if it has none.
    pub(crate) fn redact_batch(
        &self,
        batch: &BatchRef<'_>,
        scratch: &mut Vec<u8>,
    ) -> Result<Option<Vec<u8>>, BatchError> {
        if batch.is_control() || batch.is_erasure() || !self.may_erase_from(batch.base_offset()) {
            return Ok(None);
        }
        let is_erased =
            |r: &RecordRef<'_>| r.key.and_then(|key| self.marker_of(key)) > Some(r.offset);
        let mut erased = 0;
        for record in batch.records(scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
            erased += i32::from(is_erased(&record?));
        }
        if erased == 0 {
            return Ok(None);
        }
        // A new checksum must not cover up damage.
        batch.verify_crc()?;

        let (is_empty, mut options) = (erased == batch.record_count(), options_of(batch));
        if is_empty {
            options = BuilderOptions { codec: Codec::None, delete_horizon_ms: None, ..options };
        }
        let mut builder = BatchBuilder::new(options);
        for record in batch.records(scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
            let record = record?;
            if !is_erased(&record) {
                builder.append_record(&record)?;
            }
        }
        builder.set_last_offset_delta(batch.last_offset_delta())?;

        let mut bytes = builder.finish()?;
        if is_empty {
            // Retention and the expiry of its producer go by this timestamp.
            set_max_timestamp(&mut bytes, batch.timestamp_type(), batch.max_timestamp());
        }
        add_attributes(&mut bytes, ATTR_REDACTED);
        Ok(Some(bytes))
    }

    /// Adds the markers at these later offsets, which it finds by reading batch headers.
    pub(crate) fn scan(
        mut self,
        folder: &PartitionDir,
        segments: &[Arc<Segment>],
        offsets: Range<i64>,
    ) -> Result<Erasures, LogError> {
        let (disk, interval) = (&*folder.store.disk, folder.config().index_interval_bytes);
        let first = segments.partition_point(|s| s.base <= offsets.start).saturating_sub(1);
        for segment in segments[first..].iter().take_while(|s| s.base < offsets.end) {
            let (file, size) = (segment.log.open()?, segment.size());
            let start = offsets.start.max(segment.base);
            let Some((from, _)) = segment.locate(disk, &*file, start, size, interval)? else {
                continue;
            };

            let mut scan = HeaderScan::new(&*file, from, size, segment.base);
            while let Some((position, header)) = scan.next().map_err(|e| segment.scan_error(e))?
                && header.base_offset < offsets.end
            {
                if header.is_erasure() {
                    let mut batch = vec![0; header.len as usize];
                    let read = file.read_exact_at(&mut batch, position);
                    read.map_err(|e| LogError::io("reading", segment.log.path(), e))?;
                    self.add_markers(&batch).map_err(|e| segment.bad_batch(position, e))?;
                }
            }
        }
        Ok(self)
    }
}

impl ErasureFile {
    /// If the file is damaged, all markers count as pending.
    pub(crate) fn read(folder: &PartitionDir) -> Result<Self, LogError> {
        Self::read_at(&*folder.store.disk, &folder.path().join(ERASURES))
    }

    fn read_at(disk: &dyn Disk, path: &Path) -> Result<Self, LogError> {
        if !disk.exists(path) {
            return Ok(Self::Missing);
        }
        let bytes = read_derived(disk, path, FILE_BYTES_MAX)?.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let offset = text.strip_prefix("pending ").and_then(|rest| rest.strip_suffix('\n'));
        let offset = offset.and_then(|digits| digits.parse().ok()).unwrap_or(0);
        Ok(if text == SETTLED { Self::Settled } else { Self::PendingFrom(offset) })
    }

    /// Durably stores the offset of the first pending marker.
    pub(crate) fn write(folder: &PartitionDir, first: Option<i64>) -> Result<Self, LogError> {
        let text = first.map_or(SETTLED.to_owned(), pending_text);
        folder.store.replace_file(&folder.path().join(ERASURES), text.as_bytes(), true)?;
        Ok(first.map_or(Self::Settled, Self::PendingFrom))
    }

    /// For batches from the journal, whose markers are all pending. The file lacks them if its
    /// folder was lost or put back from a copy. Returns its path if it has changed.
    pub(crate) fn cover_replayed(
        disk: &dyn Disk,
        folder: &Path,
        batches: &[u8],
    ) -> Result<Option<PathBuf>, LogError> {
        let marker = Batches::new(batches).map_while(Result::ok).find(BatchRef::is_erasure);
        let Some(offset) = marker.map(|batch| batch.base_offset()) else { return Ok(None) };
        let path = folder.join(ERASURES);
        if Self::read_at(disk, &path)?.pending_from().is_some_and(|from| from <= offset) {
            return Ok(None);
        }

        let written = disk.open(&path, OpenMode::Create).and_then(|file| {
            file.set_len(0)?;
            file.write_all_at(pending_text(offset).as_bytes(), 0)
        });
        written.map_err(|e| LogError::io("writing", &path, e))?;
        Ok(Some(path))
    }

    pub(crate) fn pending_from(self) -> Option<i64> {
        if let Self::PendingFrom(offset) = self { Some(offset) } else { None }
    }
}

fn pending_text(offset: i64) -> String {
    format!("pending {offset}\n")
}
