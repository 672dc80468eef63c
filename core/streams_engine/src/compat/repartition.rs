//! The repartition records of releases 0.1 and 0.2: one row each, without senders or markers.
//!
//! They are always read, and are written while a member of the group runs such a release.

use crate::chunk::Chunk;
use crate::engine::repartition::{Repartition, encode_rows, take_op, types_of};
use crate::engine::{OutputBatch, Outputs};
use crate::state::rows::{self, Layout};
use wellhead_base::Result;

/// The first byte of such a record's value.
const LEGACY_ROW: u8 = 1;
/// The sender of rows that an earlier release wrote.
pub const LEGACY_SENDER: i32 = -1;

pub fn is_legacy(value: Option<&[u8]>) -> bool {
    value.is_some_and(|value| value.first() == Some(&LEGACY_ROW))
}

impl Repartition {
    pub fn write_legacy(&self, partition: i32, part: &Chunk, outputs: &mut Outputs) -> Result<()> {
        let mut batch = OutputBatch::new(&self.topic, partition);
        batch.keys = self.keys(part)?;
        batch.null_keys = vec![self.key_columns == 0; part.len()];
        for (i, row) in encode_rows(part).iter().enumerate() {
            batch.values.bytes.extend([LEGACY_ROW, part.op(i) as u8]);
            batch.values.push(row);
        }
        batch.null_values = vec![false; part.len()];
        batch.times = part.times.to_vec();
        batch.headers.clone_from(&part.headers);
        outputs.push(batch);
        Ok(())
    }

    pub fn read_legacy(&self, values: &[Option<&[u8]>], times: &[i64]) -> Result<Chunk> {
        let (mut ops, mut bodies) = (Vec::new(), Vec::new());
        for value in values {
            let mut body = value.and_then(|v| v.get(1..)).unwrap_or_default();
            ops.push(take_op(&mut body)?);
            bodies.push(Some(body));
        }
        let columns = rows::decode(&types_of(&self.schema), bodies, Layout::Plain)?;
        Ok(Chunk::new(self.schema.clone(), columns, times.to_vec()).with_ops(Some(ops.into())))
    }
}
