//! The key index: a log-structured merge tree per segment, from key hashes to records
//! (docs/internals/key-index.md).
//!
//! A segment consists of three consecutive parts: batches indexed by runs in its `.keyindex` file,
//! batches indexed by its memory table, and an unindexed tail, which searches scan. Losing any part
//! of the index only lengthens the tail. Appends never touch the index.

mod entry;
pub(crate) mod faults;
pub(crate) mod maintenance;
mod memory;
mod run;
mod search;
mod segment_index;
mod table;

pub(crate) use entry::BatchStamp;
pub use memory::KeyIndexMemory;
pub(crate) use search::{Direction, KeySearch};
pub(crate) use segment_index::{KeyIndex, SegmentIndex};

pub(crate) const SUFFIX: &str = "keyindex";
