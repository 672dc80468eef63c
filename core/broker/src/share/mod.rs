//! Delivers records to share groups (KIP-932), on the leaders of their partitions. It adds the log,
//! timers and state writes to `wellhead_state::share`.
//!
//! Locks are taken in this order: the session cache, a session, the table of leaders, a leader.

mod archive;
mod dead_letters;
mod driver;
mod leader;
mod load;
mod manager;
mod queues;
mod reader;
mod retention;
mod session;
mod warnings;

pub(crate) use leader::{ShareLeader, ShareReport};
pub(crate) use manager::ShareManager;
pub(crate) use queues::keep_queues_loaded;
pub(crate) use reader::{FetchedBatches, ShareFetch};
pub(crate) use retention::{QueueOffsets, UnfinishedJobs};
pub(crate) use session::{FINAL_EPOCH, PartitionId, SessionPartition, ShareSession};
