//! The scan cache: decoded columns of offset ranges on the client's disk, and their statistics.
//!
//! `plan` divides a scan into chunks, and `reader` skips, loads or fetches each. `fill` decodes a
//! chunk for storage, `entry` is the file format, and `store` manages the directory. `purge` finds
//! the copies of deleted records by their `name`.
//!
//! No result depends on that purge. Every query requests each chunk's digest from the leader, which
//! also checks the Read ACL, and uses an entry only if it has the same offsets and digest. Entries
//! therefore survive a failover, but not compaction or a restored disk. A miss is stored only if a
//! second digest after the fetch is equal.
//!
//! An entry's summary has the `statistics` of its time columns. A chunk that they exclude is
//! skipped, and only its warnings are repeated. With the cache off, a scan with a time condition is
//! still read by chunks, and `memory` keeps their summaries under the same rules. Tables are never
//! read by chunks, since a row outside a time range may replace one inside it.
//!
//! Apache Kafka has no digests, so its topics are neither cached nor skipped. Nor are the chunks of
//! a tiered topic below the log's start. If those include the first 32, none of its chunks are.
//! A topic with a key index is never written to the cache.

mod entry;
mod fill;
mod memory;
mod name;
mod plan;
mod purge;
mod reader;
mod statistics;
mod store;

pub use plan::CachedScan;
pub use purge::purge;
pub use reader::ChunkReader;
pub(crate) use statistics::TimeCondition;
pub use store::ScanCache;
