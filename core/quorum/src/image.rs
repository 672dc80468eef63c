//! What the committed records make. The room above has it; this room says what is committed.

use bytes::Bytes;
use wellhead_record::BatchRef;

/// The state that committed batches are replayed into. Calls come one after the other, in the order
/// of the log, and block. An error ends the voter: one that went on would serve what no other has.
pub trait ReplicatedState: Send + Sync + 'static {
    /// Everything is as `snapshot` (what [`Self::snapshot`] gave, here or elsewhere; empty before
    /// the first record) says, and the next record is the one at `offset`.
    fn restore(&self, offset: i64, snapshot: &[u8]) -> Result<(), String>;
    /// The next batch. Its offset and epoch are those that it has on every node.
    fn replay(&self, batch: &BatchRef<'_>) -> Result<(), String>;
    /// All there is, as the bytes of a `.checkpoint` file.
    fn snapshot(&self) -> Result<Vec<u8>, String>;
    /// Checks a snapshot that was read from the disk, before it is sent to another member.
    fn verify(&self, _snapshot: &[u8]) -> Result<(), String> {
        Ok(())
    }
}

/// A snapshot on its way: where it ends in the metadata log, the epoch of its last record, and its
/// bytes.
#[derive(Debug, Clone)]
pub struct Checkpoint {
    pub offset: i64,
    pub epoch: i32,
    pub bytes: Bytes,
}
