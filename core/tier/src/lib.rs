//! Tiered storage: a partition's *archive* in a bucket.
//!
//! An archive has immutable *chunks* of record batches, and a numbered *manifest* that lists them.
//! The partition's leader runs the [`Writer`], and serves older records through a [`Reader`].
//!
//! Chunks are offset ranges and not segments, because replicas roll at different offsets, and a
//! default segment stays open for 1 GiB or a week. A chunk fits one request, so there is no
//! multipart upload. docs/internals/format.md lists the objects.
//!
//! | module | purpose |
//! |---|---|
//! | `writer` | claims an archive, uploads, expires and sweeps |
//! | `reader`, `lookup`, `key_search` | reads by offset, by time and by key |
//! | `restore` | restore points; verifies and copies an archive, and downloads it into a log |
//! | `arrival` | when the records reached the leader |
//! | `fence` | the tokens that say which copy of a cluster may write |
//! | `archive` | one partition's objects |
//! | `cache` | downloads that readers share, bounded in bytes |
//! | `store` | a node's bucket: deadlines, limits and counters |
//! | `manifest`, `chunk`, `key_table`, `codec` | the formats and decisions, without I/O |

mod archive;
mod arrival;
mod cache;
mod chunk;
mod codec;
mod fence;
mod key_search;
mod key_table;
mod lookup;
mod manifest;
mod reader;
pub mod restore;
mod store;
mod unfinished_searches;
mod writer;

pub use archive::Archive;
pub use arrival::Arrivals;
pub use fence::{Fence, FencingToken};
pub use manifest::{Manifest, Retention, TopicDescription};
pub use reader::{ArchivedBatches, Reader};
pub use store::{Limits, RunBlocking, Store, StoreMetrics};
pub use writer::{Pins, Writer, WriterSettings};

#[cfg(test)]
mod tests;
