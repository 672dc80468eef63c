//! The key index: a log-structured merge tree per segment, from key hashes to records.
//!
//! A segment consists of three consecutive parts: batches indexed by runs in its `.keyindex` file,
//! batches indexed by its memory table, and an unindexed tail, which searches scan. Losing any part
//! of the index only lengthens the tail. Appends never touch the index.
//!
//! Each replica derives the index from its own log. `run` has the file format.
//!
//! | Event | Effect on the index |
//! |---|---|
//! | Enabling it | Segments are indexed in the background, newest first. |
//! | Disabling it | The files are deleted. |
//! | Crash | The batches of the lost tables and of torn runs are indexed again. |
//! | Truncation, crash recovery | Runs beyond the new end are removed durably before the next append. Only committed runs are merged into a new file, so a failover keeps the earlier ones. |
//! | Retention, compaction, erasure, repair, salvage | The file is deleted with its segment, and a replacement is indexed again. |
//! | Move to another log directory | Each file is copied once, and the destination indexes the rest. |
//! | Kafka or an earlier release changed the log | They ignore the files. Runs whose end boundary no longer matches are dropped, and files without a segment are deleted. |
//! | Damaged block | That run and the segment's later ones are rebuilt, with a warning. |
//! | Corrupt batch | Searches that need it fail, and the replica is repaired. Indexing of its segment stops there. |
//! | Full disk | The tail stays unindexed. A merge that did not fit is retried after 10 minutes. |
//!
//! Null keys and control batches have no entries.

mod entry;
pub(crate) mod faults;
mod indexing;
pub(crate) mod maintenance;
mod memory;
mod run;
mod search;
mod segment_index;
mod state;
mod table;

pub(crate) use entry::BatchStamp;
pub use memory::KeyIndexMemory;
pub(crate) use search::{Direction, KeySearch};
pub(crate) use segment_index::SegmentIndex;
pub(crate) use state::KeyIndex;

pub(crate) const SUFFIX: &str = "keyindex";
