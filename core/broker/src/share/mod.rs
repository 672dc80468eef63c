//! Delivers records to share groups (KIP-932), on the leaders of their partitions. It adds the log,
//! timers and state writes to `wellhead_state::share`.
//!
//! Locks are taken in this order: the session cache, a session, the table of leaders, a leader.

mod dead_letters;
mod driver;
mod leader;
mod load;
mod manager;
mod reader;
mod session;
mod warnings;

pub(crate) use leader::{ShareLeader, ShareReport};
pub(crate) use manager::ShareManager;
pub(crate) use reader::{FetchedBatches, ShareFetch};
pub(crate) use session::{FINAL_EPOCH, PartitionId, SessionPartition, ShareSession};
