//! Deprecated names. The modules in which they were released re-export them.

use crate::chunk::Chunk;
use crate::driver::{InputRecord, RecordWithHeaders, TestDriver};
use crate::dropped::{DropReason, DroppedRecords};
use crate::ops::{Materialize, ProcessorOutput, SkippedRows};
use crate::state::TableStore;
use wellhead_base::Result;

#[deprecated(since = "0.3.0", note = "renamed to `InputRecord`")]
pub type Piped<'a> = InputRecord<'a>;

#[deprecated(since = "0.3.0", note = "renamed to `RecordWithHeaders`")]
pub type Headed = RecordWithHeaders;

#[deprecated(since = "0.3.0", note = "renamed to `ProcessorOutput`")]
pub type Gave = ProcessorOutput;

#[deprecated(since = "0.3.0", note = "renamed to `SkippedRows`")]
pub type Passed = SkippedRows;

impl TestDriver {
    #[deprecated(since = "0.3.0", note = "renamed to `dropped_records`")]
    pub fn told(&self) -> DroppedRecords {
        self.dropped_records()
    }
}

impl DropReason {
    #[deprecated(since = "0.3.0", note = "use `has_side_output`")]
    pub fn is_taken(self) -> bool {
        self.has_side_output()
    }
}

impl SkippedRows {
    #[deprecated(since = "0.3.0", note = "renamed to `add`")]
    pub fn over(&mut self, row: usize) {
        self.add(row);
    }
}

impl Materialize {
    /// Applies a chunk to the table and counts the skipped rows. Returns the changes with their old
    /// values.
    #[deprecated(since = "0.3.0", note = "use `Operator::process`")]
    pub fn take_in(
        &self,
        table: &mut TableStore,
        chunk: &Chunk,
        skipped: &mut u64,
    ) -> Result<Chunk> {
        let mut passed = SkippedRows::default();
        let (changes, _) = self.apply(table, chunk, usize::MAX, &mut passed)?;
        *skipped += passed.count as u64;
        Ok(changes)
    }
}
