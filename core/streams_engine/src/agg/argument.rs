//! An aggregate's argument with its modifiers: ORDER BY, LIMIT and IGNORE NULLS.

use super::Agg;
use super::encoded;
use crate::chunk::Chunk;
use crate::expr::Bound;
use crate::plan::agg::BoundArgument;
use crate::state::rows::{Layout, Rows, corrupt_row};
use crate::types::{Schema, Type};
use arrow_array::builder::BinaryBuilder;
use arrow_array::{Array, ArrayRef};
use std::sync::Arc;
use wellhead_base::Result;

pub use crate::expr::modifiers::{Modifiers, SortKey};

/// An aggregate's argument, bound to the input's schema.
pub struct Argument(BoundArgument);

impl Argument {
    /// None: the aggregate has no argument.
    pub fn new(a: &Agg, schema: &Schema) -> Result<Option<Argument>> {
        Ok(BoundArgument::new(a, schema)?.map(Argument))
    }

    /// The type of the values that are aggregated.
    pub fn value_type(&self) -> &Type {
        self.0.value.ty()
    }

    /// The types of the sort keys.
    pub fn key_types(&self) -> Vec<Type> {
        self.0.keys.iter().map(|k| k.ty().clone()).collect()
    }

    /// The type of the column that [`Self::eval`] returns.
    pub fn ty(&self) -> Type {
        if self.0.keys.is_empty() { self.0.value.ty().clone() } else { Type::Bytes }
    }

    /// The accumulator's input. With ORDER BY each row is a sort entry: the keys in a form that
    /// compares bytewise, the value, and the value's length (u32). Ignored rows are null.
    pub fn eval(&self, chunk: &Chunk) -> Result<ArrayRef> {
        let column = self.0.value.eval(chunk)?;
        if self.0.keys.is_empty() {
            return Ok(column);
        }
        let values = encoded(&[self.0.value.ty().clone()], Some(&column), Layout::Plain);
        let encode =
            |k: &Bound| Ok(encoded(&[k.ty().clone()], Some(&k.eval(chunk)?), Layout::Ordered));
        let keys: Vec<Rows> = self.0.keys.iter().map(encode).collect::<Result<_>>()?;
        let (mut entries, mut entry) = (BinaryBuilder::new(), Vec::new());
        for (row, value) in values.iter().enumerate() {
            if self.0.modifiers.ignore_nulls && column.is_null(row) {
                entries.append_null();
                continue;
            }
            entry.clear();
            for (rows, key) in keys.iter().zip(&self.0.modifiers.order_by) {
                let bytes = rows.get(row);
                entry.push(bytes[0] ^ u8::from(!key.nulls_first));
                entry.extend(bytes[1..].iter().map(|b| if key.descending { !b } else { *b }));
            }
            entry.extend_from_slice(value);
            entry.extend_from_slice(&(value.len() as u32).to_be_bytes());
            entries.append_value(&entry);
        }
        Ok(Arc::new(entries.finish()))
    }
}

/// The encoded value of a sort entry.
pub(super) fn entry_value(entry: &[u8]) -> Result<&[u8]> {
    let (rest, len) = entry.split_last_chunk().ok_or_else(corrupt_row)?;
    let start =
        rest.len().checked_sub(u32::from_be_bytes(*len) as usize).ok_or_else(corrupt_row)?;
    Ok(&rest[start..])
}
