//! Record delivery for share groups (KIP-932). `docs/internals/share-groups.md` has the design.
//!
//! [`SharePartition`] runs on a partition's leader, and [`ShareStateManager`] stores its state in
//! `__share_group_state`. Membership is in [`crate::group`].

mod acknowledgement;
mod attempts;
mod codec;
mod manager;
mod packed;
mod packed_format;
mod partition;
#[cfg(test)]
mod queue_tests;
mod range_map;
#[cfg(test)]
mod simulation;
mod stored;
#[cfg(test)]
mod tests;
mod unfinished;

pub use acknowledgement::{AcknowledgeFlags, AcknowledgeType, Acknowledgements};
pub use manager::{ShareStateManager, StateRequest};
pub use packed::PackedRanges;
pub use partition::acknowledge::Acknowledged;
pub use partition::acquire::{Acquisition, SuspectMode};
pub use partition::locks::SessionEnd;
pub use partition::waiting::WAITING_BYTES_MAX;
pub use partition::{SharePartition, ShareStats, WriteTicket};
pub use stored::{Holder, LockScope, SharePartitionKey, ShareState, Totals};
