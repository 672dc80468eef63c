//! The scan cache: decoded columns of offset ranges on the client's disk
//! (docs/internals/scan-cache.md).
//!
//! `plan` divides a scan into chunks, and `reader` loads or fetches each. `fill` decodes a chunk
//! for storage, `entry` is the file format, and `store` manages the directory.

mod entry;
mod fill;
mod plan;
mod reader;
mod store;

pub use plan::CachedScan;
pub use reader::ChunkReader;
pub use store::ScanCache;
