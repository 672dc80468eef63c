//! The decisions of Kafka's `GroupCoordinator` for one partition of `__consumer_offsets`.
//!
//! Each module uses only those below it:
//!
//! | module | purpose |
//! |---|---|
//! | `manager` | routes requests, timers and replayed records to groups |
//! | `entry` | one group: commits, deletes and expires offsets as its membership allows |
//! | `classic` | the classic protocol: members, sessions and rebalances |
//! | `membership` | the interface between offsets and the group protocols |
//! | `effects`, `codec`, `config` | replies and appends, record formats, settings |
//! | `offsets` | the store of committed offsets, independent of any protocol |
//!
//! There is no I/O here. A call produces [`Effects`]. The broker writes each [`Append`] and reports
//! the results, in order, to [`GroupMetadataManager::on_appended`]. Only then are the waiting
//! requests completed and the committed offsets visible.

mod classic;
mod codec;
mod config;
mod effects;
mod entry;
mod manager;
mod membership;
mod offsets;

#[cfg(test)]
mod tests;

pub use classic::{GroupState, JoinContext, MemberClient};
pub use codec::{GroupRecord, decode};
pub use config::{GROUP_OPERATIONS, GroupConfig};
pub use effects::{AfterAppend, Append, Effects, KeyValue, Now, Reply, Token, append_failure};
pub use entry::Group;
pub use manager::{GroupMetadataManager, GroupOverview};
pub use offsets::{NewOffset, OffsetAndMetadata, OffsetCommit};
pub use wellhead_wire::messages::describe_groups_response::DescribedGroup;
