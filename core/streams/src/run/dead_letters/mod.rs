//! An application's dead-letter queue (like KIP-1034).
//!
//! A broker rejects a whole batch, so `RecordWriter` first checks each record against its sink's
//! configs. That covers processing, reconciliation and repairs. A row that a format cannot encode
//! travels there as a placeholder, which keeps its order among the versions of its key.
//!
//! `REPLAY` restarts a query with a new token. Each letter with another token is then deleted in
//! the transaction of its output, or stored again with the new token. So a replay needs no position
//! of its own.

mod copies;
mod limits;
mod queue;
mod store;

pub use queue::{DeadLetterCounts, DeadLetterQueue, ROW_ID_PREFIX};
pub use store::{Entry, EntryAssembler, LetterStore, source_version};

/// Produces records of one topic, without checking them.
pub type Produce<'a> =
    dyn FnMut(&[wellhead_client::ProducerRecord<'_>]) -> wellhead_base::Result<()> + 'a;
