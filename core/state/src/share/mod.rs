//! Record delivery for share groups (KIP-932). `docs/internals/share-groups.md` has the design.
//!
//! [`SharePartition`] runs on a partition's leader, and [`ShareStateManager`] stores its state in
//! `__share_group_state`. Membership is in [`crate::group`].

mod acknowledgement;
mod codec;
mod manager;
mod partition;
mod range_map;
#[cfg(test)]
mod simulation;
mod stored;
#[cfg(test)]
mod tests;
mod unfinished;

pub use acknowledgement::{AcknowledgeType, Acknowledgements};
pub use manager::{ShareStateManager, StateRequest};
pub use partition::{Acquisition, SharePartition, ShareStats, WAITING_RANGES_MAX, WriteTicket};
pub use stored::{DeliveryState, SharePartitionKey, ShareState, StateBatch, Totals};
