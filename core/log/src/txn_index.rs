//! A segment's aborted transactions (Kafka's `TransactionIndex`, KIP-98). An abort is indexed in
//! the segment of its marker.
//!
//! The entries are served from memory. The `.txnindex` file is never synced and has no checksum, so
//! a lost one would look like "nothing aborted". Producer snapshots therefore record a
//! [`TxnIndexChecksum`] of each, and a file that does not match is rebuilt from the log.
//!
//! The file has 34 big-endian bytes per abort marker that ended a transaction with records:
//!
//! | position | bytes | field |
//! |---|---|---|
//! | 0 | 2 | version, 0 |
//! | 2 | 8 | producer id |
//! | 10 | 8 | the transaction's first offset |
//! | 18 | 8 | the marker's offset |
//! | 26 | 8 | the last stable offset after the marker |

use crate::error::LogError;
use crate::files::{read_derived, remove_if_exists, replace};
use parking_lot::{MappedRwLockReadGuard, RwLock, RwLockReadGuard};
use std::path::PathBuf;
use wellhead_base::env::{Disk, OpenMode};
use wellhead_record::crc32c;

const ENTRY_BYTES: usize = 34;

/// One entry of the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AbortedTxn {
    pub producer_id: i64,
    pub first_offset: i64,
    /// The offset of the marker.
    pub last_offset: i64,
    /// No transaction that is aborted later starts below this offset.
    pub last_stable_offset: i64,
}

impl AbortedTxn {
    fn encode(&self) -> [u8; ENTRY_BYTES] {
        let fields =
            [self.producer_id, self.first_offset, self.last_offset, self.last_stable_offset];
        let mut out = [0; ENTRY_BYTES];
        out[2..].copy_from_slice(fields.map(i64::to_be_bytes).as_flattened());
        out
    }
    fn decode(entry: &[u8; ENTRY_BYTES]) -> Self {
        let field = |at: usize| i64::from_be_bytes(entry[at..at + 8].try_into().expect("8 bytes"));
        Self {
            producer_id: field(2),
            first_offset: field(10),
            last_offset: field(18),
            last_stable_offset: field(26),
        }
    }
}

/// The content of an index file.
pub(crate) fn encode(entries: &[AbortedTxn]) -> Vec<u8> {
    entries.iter().flat_map(AbortedTxn::encode).collect()
}

/// The number of an index's entries, and the wrapping sum of their CRC-32Cs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct TxnIndexChecksum {
    pub count: u32,
    pub crc_sum: u32,
}

impl TxnIndexChecksum {
    pub(crate) fn of(entries: &[AbortedTxn]) -> Self {
        entries.iter().fold(Self::default(), Self::with)
    }
    fn with(self, entry: &AbortedTxn) -> Self {
        Self { count: self.count + 1, crc_sum: self.crc_sum.wrapping_add(crc32c(&entry.encode())) }
    }
}

/// Changed only under the partition's state lock. A failed write is logged, and the next load
/// rebuilds the file.
#[derive(Debug)]
pub(crate) struct TxnIndex {
    path: PathBuf,
    state: RwLock<(Vec<AbortedTxn>, TxnIndexChecksum)>,
}

impl TxnIndex {
    /// An empty index. Touches no file.
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, state: RwLock::default() }
    }
    /// In the order of their markers.
    pub(crate) fn entries(&self) -> MappedRwLockReadGuard<'_, [AbortedTxn]> {
        RwLockReadGuard::map(self.state.read(), |state| &state.0[..])
    }
    pub(crate) fn checksum(&self) -> TxnIndexChecksum {
        self.state.read().1
    }

    /// The file's entries, unverified.
    pub(crate) fn read_file(&self, disk: &dyn Disk) -> Result<Vec<AbortedTxn>, LogError> {
        // An entry is less than half of its marker, and a segment has at most 2 GiB.
        let bytes = read_derived(disk, &self.path, 1 << 30)?.unwrap_or_default();
        Ok(bytes.as_chunks::<ENTRY_BYTES>().0.iter().map(AbortedTxn::decode).collect())
    }

    pub(crate) fn append(&self, disk: &dyn Disk, entry: AbortedTxn) {
        let mut state = self.state.write();
        debug_assert!(state.0.last().is_none_or(|last| last.last_offset < entry.last_offset));
        let at = (state.0.len() * ENTRY_BYTES) as u64;
        state.0.push(entry);
        state.1 = state.1.with(&entry);
        drop(state);
        let file = disk.open(&self.path, OpenMode::Create);
        if let Err(e) = file.and_then(|file| file.write_all_at(&entry.encode(), at)) {
            tracing::warn!("{}", LogError::io("writing", &self.path, e));
        }
    }

    /// Replaces the entries, and rewrites the file if they differ from those `in_file`.
    pub(crate) fn install(
        &self,
        disk: &dyn Disk,
        entries: Vec<AbortedTxn>,
        in_file: &[AbortedTxn],
    ) {
        let written = if entries == in_file {
            Ok(())
        } else if entries.is_empty() {
            remove_if_exists(disk, &self.path)
        } else {
            replace(disk, &self.path, &encode(&entries), false)
        };
        if let Err(e) = written {
            tracing::warn!("{e}");
        }
        let checksum = TxnIndexChecksum::of(&entries);
        *self.state.write() = (entries, checksum);
    }
}
