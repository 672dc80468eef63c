//! The interface to the state machine that applies committed metadata.

use bytes::Bytes;
use wellhead_record::BatchRef;

/// The Raft state machine. Calls are sequential, in log order, and may block. An error stops the
/// member, whose state would otherwise diverge.
pub trait ReplicatedState: Send + Sync + 'static {
    /// Replaces the state with `snapshot`, which is empty before the first record. `offset` is the
    /// next record's.
    fn restore(&self, offset: i64, snapshot: &[u8]) -> Result<(), String>;
    /// Applies the next batch. Its offset and epoch are the same on every node.
    fn replay(&self, batch: &BatchRef<'_>) -> Result<(), String>;
    /// Encodes the state as a `.checkpoint` file.
    fn snapshot(&self) -> Result<Vec<u8>, String>;
    /// Checks a snapshot that was read from the disk, before it is sent to another member.
    fn verify(&self, _snapshot: &[u8]) -> Result<(), String> {
        Ok(())
    }
}

/// A metadata snapshot with its end offset and last epoch.
#[derive(Debug, Clone)]
pub struct Checkpoint {
    pub offset: i64,
    pub epoch: i32,
    pub bytes: Bytes,
}
