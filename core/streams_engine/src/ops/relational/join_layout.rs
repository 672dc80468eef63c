//! The columns of an unbounded join's inputs and results.

use super::encoding::ChunkBuilder;
use super::entries::{self, RIGHT_ROW, ROW, StoredRow};
use crate::chunk::{Chunk, Op};
use crate::ops::TableCodec;
use crate::plan::properties::is_append_only;
use crate::plan::{Checked, JoinRules, Kind, Matches};
use crate::types::Schema;
use arrow_array::Array;
use std::sync::Arc;
use wellhead_base::{Result, fnv};

pub(super) const SIDES: [u8; 2] = [ROW, RIGHT_ROW];

/// A stored row with its key.
pub(super) type KeyedRow<'a> = (&'a [u8], StoredRow<'a>);

pub(super) struct JoinLayout {
    pub sides: [JoinSide; 2],
    pub schema: Arc<Schema>,
    pub key_len: usize,
    rules: JoinRules,
    has_row_id: bool,
    has_side_columns: bool,
}

pub(super) struct JoinSide {
    pub codec: TableCodec,
    pub append_only: bool,
    /// Its value columns as nulls.
    nulls: Vec<u8>,
}

impl JoinLayout {
    pub fn new(plan: &Checked, at: usize) -> JoinLayout {
        let node = &plan.nodes[at];
        let sides = [0, 1].map(|side| node.inputs[side].node).map(|input| JoinSide {
            codec: TableCodec::new(&plan.nodes[input].schema),
            append_only: is_append_only(&plan.nodes, input),
            nulls: vec![0; plan.nodes[input].schema.value_fields().len()],
        });
        let values = sides[0].nulls.len() + sides[1].nulls.len();
        JoinLayout {
            sides,
            schema: node.schema.clone(),
            key_len: plan.nodes[node.inputs[0].node].schema.key_len(),
            rules: plan.plan.nodes[node.origin].join_rules.clone(),
            has_row_id: node.shape == Kind::Table,
            has_side_columns: node.schema.value_fields().len() > values,
        }
    }

    pub fn is_mark_join(&self) -> bool {
        matches!(self.rules.matches, Matches::Exists)
    }

    /// A null equals nothing, except in a null-safe column.
    pub fn can_match(&self, chunk: &Chunk, row: usize) -> bool {
        let mut key = chunk.key_columns().iter().enumerate();
        key.all(|(i, column)| column.is_valid(row) || self.rules.null_safe.contains(&i))
    }

    /// The `ROW_ID` of the rows with these store keys, as a string in the ordered encoding. Where a
    /// left row has one result, the id does not depend on its match.
    pub fn row_id(&self, [left, right]: [Option<&[u8]>; 2]) -> Option<[u8; 35]> {
        if !self.has_row_id {
            return None;
        }
        let right = right.filter(|_| matches!(self.rules.matches, Matches::All));
        let [left, right] = [left, right].map(|key| key.map_or(0, |key| fnv::hash(&[key])));

        let mut id = [0; 35];
        id[0] = 1;
        let bytes = [left, right].map(u64::to_be_bytes);
        for (digits, byte) in id[1..].as_chunks_mut().0.iter_mut().zip(bytes.as_flattened()) {
            let digit = |n: u8| b"0123456789abcdef"[usize::from(n & 15)];
            *digits = [digit(byte >> 4), digit(*byte)];
        }
        Some(id)
    }

    /// Appends a result: `own` with its match, or padded with nulls.
    pub fn push(
        &self,
        op: Op,
        own: KeyedRow<'_>,
        other: Option<KeyedRow<'_>>,
        out: &mut ChunkBuilder,
    ) -> Result<()> {
        let rows = if own.0[0] == ROW { [Some(own), other] } else { [other, Some(own)] };
        let id = self.row_id(rows.map(|row| row.map(|(key, _)| key)));
        let values = |side: usize| rows[side].map_or(&self.sides[side].nulls[..], |r| r.1.values);
        let present = rows.map(|row| [1, u8::from(row.is_some())]);
        let present = if self.has_side_columns { present.as_flattened() } else { &[] };
        let time = other.map_or(own.1.time, |other| other.1.time.max(own.1.time));
        let row = StoredRow { time, values: values(0), ..own.1 };
        out.push(
            op,
            &[entries::partition_of(own.0)?, id.as_slice().as_flattened()],
            row,
            &[values(1), present],
        );
        Ok(())
    }

    /// Appends the result of a mark join.
    pub fn push_mark(
        &self,
        op: Op,
        left: KeyedRow<'_>,
        is_matched: bool,
        out: &mut ChunkBuilder,
    ) -> Result<()> {
        let right = StoredRow { values: &self.sides[1].nulls, ..left.1 };
        self.push(op, left, is_matched.then_some((&[], right)), out)
    }
}
