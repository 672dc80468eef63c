//! One partition on disk, in Kafka's format: segments with their offset and time index, leader epochs, producer state, recovery,
//! retention and compaction; and the data directory that holds the partitions, with its lock, checkpoints and group commit.
//!
//! Owns every file below a data directory but the metadata log's content. Does not own who may append (the broker), when a
//! request is answered (the broker) or replication. Everything goes through base's `Disk` and `Clock`, so the simulated disk of
//! [`sim`] drives the same code as the operating system's.

// Kafka's file names are what they are, case and all.
#![allow(clippy::case_sensitive_file_extension_comparisons)]

mod append;
mod batch;
mod checkpoint;
mod commit;
mod compact;
mod config;
mod damage;
mod derived;
mod dir;
mod disk;
mod epochs;
mod error;
mod files;
mod findings;
mod gap;
pub mod glance;
mod index;
mod inspect;
mod journal;
mod leave;
mod load;
mod map;
mod overlay;
mod partition;
mod past;
mod producers;
mod read;
mod recover;
mod replay;
mod replica;
mod retain;
mod roll;
mod room;
mod segment;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
mod sound;
mod sync;
mod told;
mod torn;

pub use compact::Compacted;
pub use config::{Cleanup, CommitMode, Compression, Durability, LogConfig, LogDirOptions};
pub use dir::LogDir;
pub use disk::{open_files_limit, raise_open_files_limit, real_disk};
pub use error::{AppendError, LogError, ReadError, RecordError};
pub use findings::{Finding, Severity};
pub use inspect::inspect;
pub use overlay::Overlay;
pub use partition::{AppendInfo, Appended, EpochEnd, Offsets, OnAdvance, Origin, PartitionLog};
pub use past::{Passed, cost_of_going_past, go_past};
pub use producers::ActiveProducer;
pub use read::{FileRange, ReadSlice, ReadUpTo, TimestampOffset};
pub use replica::Ends;
pub use retain::Retained;

#[cfg(test)]
mod tests;
