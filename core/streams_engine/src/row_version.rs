//! Which record of a table's topic is the latest row of its key.

/// The position of a record among those of its key.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RowVersion {
    pub timestamp_ms: i64,
    pub partition: i32,
}

impl RowVersion {
    pub fn new(timestamp_ms: i64, partition: i32) -> RowVersion {
        RowVersion { timestamp_ms, partition }
    }

    /// Whether this record replaces one that was read before it. Within a partition the later
    /// offset wins. Between partitions the later timestamp does, and then the higher partition.
    pub fn replaces(self, old: RowVersion) -> bool {
        self.partition == old.partition
            || (self.timestamp_ms, self.partition) > (old.timestamp_ms, old.partition)
    }
}
