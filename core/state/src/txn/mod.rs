//! The transaction coordinator's state machine (KIP-98, KIP-360, KIP-890), for one partition of
//! `__transaction_state`.
//!
//! `transitions` decides what a request does to a transactional id's `metadata`. The `manager`
//! orders the resulting records, replies and markers.
//!
//! A leader appends data only after its partition is durably enrolled. A commit therefore takes
//! four rounds of replication and fsync:
//!
//! | Round | Written | Then |
//! |---|---|---|
//! | 1. enrolment | `Ongoing`, with the previous transaction's `CompleteCommit` | leaders accept data |
//! | 2. data | batches and consumer offsets | the producer sends EndTxn |
//! | 3. decision | `PrepareCommit` | EndTxn returns |
//! | 4. markers | a control batch in each partition | consumers see the records |
//!
//! The next transaction's enrolment usually arrives during round 4. Kafka rejects it with
//! `CONCURRENT_TRANSACTIONS`, and the client backs off. Wellhead holds it until the markers are
//! durable, for up to 1 s after the decision. The completion record waits up to 20 ms to share that
//! enrolment's sync.
//!
//! If a partition has a key index, EndTxn returns only after round 4. A read of a key cannot tell
//! an open transaction from a decided one, and must show every commit that was acknowledged.
//!
//! The request's version selects the protocol:
//!
//! | | v1 | v2 |
//! |---|---|---|
//! | Requests | Produce up to 11, EndTxn up to 4 | later versions |
//! | Enrolment | by the producer; the leader verifies it | by the leader |
//! | Producer epoch | the same for many transactions | bumped by each commit and abort |
//!
//! Under v1, a request that the network delays past its own retry can end the next transaction
//! (KAFKA-17754). For markers, a node prevents that by ignoring a coordinator's older connections,
//! unless the partition's leadership has left and returned in between. Under v2, the epoch fences
//! all such requests.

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
