//! Record delivery for share groups (KIP-932).
//!
//! [`SharePartition`] runs on a partition's leader, and [`ShareStateManager`] stores its state in
//! `__share_group_state`. Membership is in [`crate::group`].
//!
//! One group's view of one partition is a *share-partition*. Its records have these states:
//!
//! ```text
//!  Unread ──► Delayed ──► Available ──► Acquired ──accept──────────────────────► finished
//!     └────────────────────▲  ▲          │   └──reject, or limit──► Archiving ──────┘
//!                             └─ BackingOff ◄─ release, lock expiry, end of the session
//! ```
//!
//! # The queue protocol
//!
//! Our clients add these tagged fields to ShareFetch and ShareAcknowledge.
//!
//! | Field | In | Meaning |
//! |---|---|---|
//! | `QueueProtocol` | request, response | the client offers the protocol, and a queue's leader confirms it |
//! | `SuspectMode` | fetch request | 0: a suspect runs alone; 1: only after `Isolated`; 2: deliver none |
//! | `Suspect` | acquired records | the job must run alone in its process |
//! | `Unprocessed` | release | the application never received the job |
//! | `Interrupted` | release | counts like an expired lock |
//! | `Isolated` | renewal | the job runs alone once this is confirmed |
//! | `Reclaim` | request partition | the member's locks that the request omits are unprocessed |
//! | `LostRecords` | response partition | only these acknowledgements did not apply |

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
mod state_batch;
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
pub use partition::{SharePartition, ShareStats};
pub use state_batch::{Holder, LockScope};
pub use stored::{SharePartitionKey, ShareState, Totals, WriteTicket};
