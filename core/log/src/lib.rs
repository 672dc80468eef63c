//! Partition logs in Kafka's on-disk format: segments, indexes, leader epochs, producer state,
//! recovery, retention and compaction. Also the data directory, with its lock, checkpoints and
//! group commit.
//!
//! Authorization, responses and replication belong to the broker. All I/O goes through the `Disk`
//! and `Clock` traits, so the simulated disk in `sim` runs the production code.
//!
//! Each module uses only those in its own row and below:
//!
//! | modules | purpose |
//! |---|---|
//! | `inspect`, `salvage`, `preflight` | offline checks and repair |
//! | `future` | moves between directories |
//! | `dir`, `commit`, `pacing`, `remove`, `shared` | the open directory and its commit thread |
//! | `partition` | the partition API, retention and the log cleaner |
//! | `state`, `recover`, `gap` | changes under a partition's state lock |
//! | `key_index` | the search for a key; each segment holds its index state |
//! | `replay`, `journal` | the commit journal |
//! | `sync`, `job`, `job_runner`, `queue`, `read`, `view` | durability, visibility and reads |
//! | `erasure` | the markers of erased keys, and redacted batches |
//! | `partition_dir` | a partition's identity and health |
//! | `store`, `offset_checkpoints`, `disk_full`, `reserve`, `findings`, `trash` | shared state |
//! | the rest | file formats and names |
//!
//! Lock order: a partition's `cleaning`, its `state`, `checkpointing` in `offset_checkpoints`, the
//! journal, the syncer's `sync`, its `view`, the locks of a segment's key index.

// Kafka's file names are case-sensitive.
#![allow(clippy::case_sensitive_file_extension_comparisons)]

mod append;
mod batch;
mod case_folding;
mod checkpoint;
mod commit;
mod config;
mod damage;
mod dir;
mod disk;
mod disk_full;
mod epochs;
mod erasure;
mod error;
mod excerpt;
mod files;
mod findings;
mod future;
mod gap;
mod index;
mod inspect;
mod job;
mod job_runner;
mod journal;
mod key_index;
mod map;
mod marker;
mod memory_file;
mod naming;
mod offset_checkpoints;
mod overlay;
mod pacing;
mod partition;
mod partition_dir;
pub mod preflight;
mod producers;
mod queue;
mod read;
mod recover;
mod remove;
mod replay;
mod reserve;
mod salvage;
mod segment;
mod shared;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
mod slice_batches;
mod state;
mod store;
mod sync;
mod torn;
mod trash;
mod txn_index;
mod verified;
mod view;

pub use append::{AppendInfo, AppendOrigin, AppendResult};
pub use config::{
    CleanupPolicy, CommitMode, Compression, Durability, KeyPlacement, LogConfig, LogDirOptions,
};
pub use dir::LogDir;
pub use disk::{open_files_limit, raise_open_files_limit, real_disk};
pub use epochs::EpochEnd;
pub use erasure::Erasures;
pub use error::{AppendError, LogError, ReadError, RecordError};
pub use excerpt::ExcerptCache;
pub use findings::{Finding, Severity};
pub use future::{FutureLog, recover_moves};
pub use inspect::inspect;
pub use key_index::KeyIndexMemory;
pub use overlay::OverlayDisk;
pub use partition::PartitionLog;
pub use partition::append_if::{AppendCondition, AppendIfOutcome, Expected};
pub use partition::compact::CompactionStats;
pub use partition::key_version::{KeyVersion, StaleVersion};
pub use partition::read_key::{KeyPage, KeyRead, single_record_batch};
pub use partition::repair::RepairPlan;
pub use partition::retain::{LocalRetention, RetentionBounds, RetentionScope, RetentionStats};
pub use partition::scrub::ScrubCursor;
pub use partition_dir::ReplicaDefect;
pub use producers::{ActiveProducer, VerificationGuard};
pub use read::{FileRange, ReadSlice, ReadUpTo, TimestampOffset};
pub use salvage::{Passed, skip_corrupt, skip_corrupt_dry_run};
pub use slice_batches::BatchLocation;
pub use sync::{LogEnds, OnAdvance};
pub use view::LogOffsets;

#[cfg(test)]
mod tests;
