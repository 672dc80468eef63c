//! The decisions of Kafka's `GroupCoordinator` for one partition of `__consumer_offsets`.
//!
//! | module | purpose |
//! |---|---|
//! | `manager`, `routing`, `load` | pass requests, timers and replayed records to groups |
//! | `barrier` | holds responses until the group's records are durable |
//! | `entry` | one group: commits, deletes and expires offsets as its membership allows |
//! | `consumer`, `share` | consumer groups (KIP-848) and share group membership (KIP-932) |
//! | `assignor` | their partition assignors |
//! | `streams` | streams groups (KIP-1071) and their task assignor |
//! | `heartbeat` | sessions, epochs and reconciliation for all protocols but the classic one |
//! | `classic` | the classic protocol: members, sessions and rebalances |
//! | `membership` | the interface between offsets and the group protocols |
//! | `effects`, `codec`, `config` | replies and appends, record formats, settings |
//! | `offsets` | the store of committed offsets, independent of any protocol |
//!
//! There is no I/O here. A call produces [`Effects`]. The broker writes each [`Append`] and reports
//! the results, in order, to [`GroupMetadataManager::on_appended`]. Only then are the waiting
//! requests completed and the committed offsets visible.
//!
//! If the log rejects a membership append, the coordinator discards the partition's state and loads
//! it again.

mod assignor;
mod barrier;
mod classic;
mod codec;
mod config;
mod consumer;
mod effects;
mod entry;
mod heartbeat;
pub mod host;
mod image_snapshot;
mod load;
mod manager;
mod membership;
mod offsets;
mod routing;
mod share;
mod streams;

#[cfg(test)]
mod tests;

pub use classic::{GroupState, JoinContext, MemberClient};
pub use codec::{GroupRecord, decode, no_op_record};
pub use config::{GROUP_OPERATIONS, GroupConfig};
pub use consumer::{ConsumerHeartbeat, ResolvedPattern};
pub use effects::{AfterAppend, Append, Effects, KeyValue, Now, Reply, Token, append_failure};
pub use entry::Group;
pub use image_snapshot::ImageSnapshot;
pub use manager::{GroupMetadataManager, GroupOverview};
pub use membership::{GroupSummary, GroupType};
pub use offsets::{DeletedTopics, NewOffset, OffsetAndMetadata, OffsetCommit};
pub use streams::{StreamsHeartbeat, StreamsHeartbeatResult};
pub use wellhead_wire::messages::describe_groups_response::DescribedGroup;
