//! One partition on disk, in Kafka's format: segments with their offset and time index, leader
//! epochs, producer state, recovery, retention and compaction; and the data directory that holds
//! the partitions, with its lock, checkpoints and group commit.
//!
//! Owns every file below a data directory but the metadata log's content. Does not own who may
//! append (the broker), when a request is answered (the broker) or replication. Everything goes
//! through base's `Disk` and `Clock`, so the simulated disk of [`sim`] drives the same code as the
//! operating system's.
//!
//! The modules, each of which uses only those in its own row and below:
//!
//! | modules | own |
//! |---|---|
//! | `inspect`, `past`, `glance` | looking at a directory, and going past its damage |
//! | `dir`, `commit`, `leave`, `shared` | the open directory and its commit thread |
//! | `partition` | one partition's calls, and the order of their steps |
//! | `state`, `recover`, `gap` | what changes under a partition's state lock |
//! | `replay`, `journal` | one sync for many partitions |
//! | `sync`, `job`, `queue`, `read`, `view` | what is durable, what is visible, and reading it |
//! | `folder` | a partition's names, and whether it is in service |
//! | `store`, `points`, `room`, `findings`, `trash` | the directory without its partitions |
//! | the rest | files and their forms |
//!
//! Locks are taken in this order: a partition's `cleaning`, its `state`, `checkpointing` of
//! `points`, the journal, the syncer's `sync`, its `view`.

// Kafka's file names are what they are, case and all.
#![allow(clippy::case_sensitive_file_extension_comparisons)]

mod append;
mod batch;
mod checkpoint;
mod commit;
mod config;
mod damage;
mod dir;
mod disk;
mod disk_full;
mod epochs;
mod error;
mod files;
mod findings;
mod gap;
mod index;
mod inspect;
mod job;
mod journal;
mod map;
mod marker;
mod naming;
mod offset_checkpoints;
mod overlay;
mod partition;
mod partition_dir;
pub mod preflight;
mod producers;
mod queue;
mod read;
mod recover;
mod remove;
mod replay;
mod salvage;
mod segment;
mod shared;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
mod state;
mod store;
mod sync;
mod torn;
mod trash;
mod verified;
mod view;

pub use append::{AppendInfo, AppendOrigin, AppendResult};
pub use config::{CleanupPolicy, CommitMode, Compression, Durability, LogConfig, LogDirOptions};
pub use dir::LogDir;
pub use disk::{open_files_limit, raise_open_files_limit, real_disk};
pub use epochs::EpochEnd;
pub use error::{AppendError, LogError, ReadError, RecordError};
pub use findings::{Finding, Severity};
pub use inspect::inspect;
pub use overlay::OverlayDisk;
pub use partition::PartitionLog;
pub use partition::compact::CompactionStats;
pub use partition::repair::RepairPlan;
pub use partition::retain::RetentionStats;
pub use partition::scrub::ScrubCursor;
pub use partition_dir::ReplicaDefect;
pub use producers::ActiveProducer;
pub use read::{FileRange, ReadSlice, ReadUpTo, TimestampOffset};
pub use salvage::{Passed, skip_corrupt, skip_corrupt_dry_run};
pub use sync::{LogEnds, OnAdvance};
pub use view::LogOffsets;

#[cfg(test)]
mod tests;
