//! The scan cache: decoded columns of offset ranges on the client's disk
//! (docs/internals/scan-cache.md).
//!
//! `plan` divides a scan into chunks, and `reader` loads or fetches each. `fill` decodes a chunk
//! for storage, `entry` is the file format, and `store` manages the directory. `purge` finds the
//! copies of deleted records by their `name`.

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
