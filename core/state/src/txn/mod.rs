//! The transaction coordinator's state machine (KIP-98, KIP-360, KIP-890), for one partition of
//! `__transaction_state`. `docs/internals/transactions.md` explains the protocol.
//!
//! `transitions` decides what a request does to a transactional id's `metadata`. The `manager`
//! orders the resulting records, replies and markers.

mod codec;
mod manager;
mod metadata;
#[cfg(test)]
mod tests;
mod transitions;

pub use manager::{Effects, Markers, TransactionManager, Write};
pub use metadata::{
    ProducerEpoch, TopicPartition, TransactionMetadata, TransactionState, by_topic,
};
pub use transitions::{Reply, Request};

/// The limit for the encoded partitions of one transaction, and for a batch of several records.
const RECORD_BYTES_MAX: usize = 1_000_000;
/// The batch size that the topic must accept. It leaves room for the longest transactional id.
pub const BATCH_BYTES_MAX: usize = 1 << 20;
