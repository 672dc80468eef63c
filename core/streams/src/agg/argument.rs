//! An aggregate's argument with its modifiers: ORDER BY, LIMIT and IGNORE NULLS.

use super::Agg;
use super::encoded;
use crate::chunk::Chunk;
use crate::expr::{Bound, Scalar, call, json_order, lit};
use crate::state::rows::{Layout, Rows, corrupt_row};
use crate::types::{Schema, Type};
use arrow_array::builder::BinaryBuilder;
use arrow_array::{Array, ArrayRef};
use std::sync::Arc;
use wellhead_base::{Error, Result};

pub use crate::expr::modifiers::{Modifiers, SortKey};

/// The modifiers of an aggregate, including those that its function implies.
pub(super) fn modifiers_of(a: &Agg) -> Modifiers {
    let mut modifiers = a.arg.as_ref().map(|e| Modifiers::split(e).1).unwrap_or_default();
    modifiers.ignore_nulls |= super::skips_nulls(&a.function) || a.function == "string_agg";
    modifiers
}

/// An aggregate's argument, bound to the input's schema.
pub struct Argument {
    value: Bound,
    keys: Vec<Bound>,
    modifiers: Modifiers,
}

impl Argument {
    /// None: the aggregate has no argument.
    pub fn new(a: &Agg, schema: &Schema) -> Result<Option<Argument>> {
        let Some((value, written)) = a.arg.as_ref().map(Modifiers::split) else { return Ok(None) };
        written.check(&a.function)?;
        let bind = |key: &SortKey| {
            let bound = Bound::new(&key.expr, schema)?;
            match bound.ty() {
                Type::Bool | Type::String | Type::Bytes | Type::Timestamp => Ok(bound),
                ty if ty.numeric() => Ok(bound),
                Type::Json => Bound::new(&call("json_sort_key", [key.expr.clone()]), schema),
                ty => Err(Error::invalid_arg(format!(
                    "ORDER BY inside {}() cannot sort {ty}: CAST {} to a number or a string",
                    a.function, key.expr
                ))),
            }
        };
        let (mut value, mut modifiers) = (value.clone(), modifiers_of(a));
        let is_json = value.ty(schema)? == Type::Json;
        match json_order::argument_type(&a.function).filter(|_| is_json) {
            // min and max order JSON by its sort key, which a JSON null does not have.
            Some(Type::Json) => {
                let key = SortKey { expr: value.clone(), descending: false, nulls_first: false };
                let present = call("json_sort_key", [value.clone()]).is_not_null();
                value = call("if", [present, value, lit(Scalar::Null)]);
                modifiers = Modifiers { order_by: vec![key], limit: None, ignore_nulls: true };
            }
            // Unlike a cast, the addition reports an integer that it rounds.
            Some(Type::Float) if a.function == "sum" => value = call("+", [value, lit(0)]),
            Some(ty) => value = value.cast(ty),
            None => {}
        }
        let keys = modifiers.order_by.iter().map(bind).collect::<Result<_>>()?;
        Ok(Some(Argument { value: Bound::new(&value, schema)?, keys, modifiers }))
    }

    /// The type of the values that are aggregated.
    pub fn value_type(&self) -> &Type {
        self.value.ty()
    }

    /// The types of the sort keys.
    pub fn key_types(&self) -> Vec<Type> {
        self.keys.iter().map(|k| k.ty().clone()).collect()
    }

    /// The type of the column that [`Self::eval`] returns.
    pub fn ty(&self) -> Type {
        if self.keys.is_empty() { self.value.ty().clone() } else { Type::Bytes }
    }

    /// The accumulator's input. With ORDER BY each row is a sort entry: the keys in a form that
    /// compares bytewise, the value, and the value's length (u32). Ignored rows are null.
    pub fn eval(&self, chunk: &Chunk) -> Result<ArrayRef> {
        let column = self.value.eval(chunk)?;
        if self.keys.is_empty() {
            return Ok(column);
        }
        let values = encoded(&[self.value.ty().clone()], Some(&column), Layout::Plain);
        let encode =
            |k: &Bound| Ok(encoded(&[k.ty().clone()], Some(&k.eval(chunk)?), Layout::Ordered));
        let keys: Vec<Rows> = self.keys.iter().map(encode).collect::<Result<_>>()?;
        let (mut entries, mut entry) = (BinaryBuilder::new(), Vec::new());
        for (row, value) in values.iter().enumerate() {
            if self.modifiers.ignore_nulls && column.is_null(row) {
                entries.append_null();
                continue;
            }
            entry.clear();
            for (rows, key) in keys.iter().zip(&self.modifiers.order_by) {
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
