//! The scan cache: decoded columns of offset ranges on the client's disk.
//!
//! `plan` divides a scan into chunks, and `reader` loads or fetches each. `fill` decodes a chunk
//! for storage, `entry` is the file format, and `store` manages the directory. `purge` finds the
//! copies of deleted records by their `name`.
//!
//! No result depends on that purge. Every query requests each chunk's digest from the leader, which
//! also checks the Read ACL, and uses an entry only if it has the same offsets and digest. Entries
//! therefore survive a failover, but not compaction or a restored disk. A miss is stored only if a
//! second digest after the fetch is equal.
//!
//! Apache Kafka has no digests, so its topics are not cached. Nor are the chunks of a tiered topic
//! below the log's start. If those include the first 32, the scan does not use the cache.

mod entry;
mod fill;
mod name;
mod plan;
mod purge;
mod reader;
mod store;

pub use plan::CachedScan;
pub use purge::purge;
pub use reader::ChunkReader;
pub use store::ScanCache;
