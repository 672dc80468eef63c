//! An aggregate's argument with its modifiers: ORDER BY, LIMIT and IGNORE NULLS.
//!
//! A plan carries modifiers as a call around the argument, so that everything that walks or
//! rewrites expressions also sees the sort keys:
//! `_modifiers(value, ignore_nulls, limit, [key, descending, nulls_first]...)`.

use super::Agg;
use super::encoded;
use crate::chunk::Chunk;
use crate::expr::{Bound, Expr, Scalar, call, json_order, lit};
use crate::state::rows::{Layout, Rows, corrupt_row};
use crate::types::{Schema, Type};
use arrow_array::builder::BinaryBuilder;
use arrow_array::{Array, ArrayRef};
use std::fmt;
use std::sync::Arc;
use wellhead_base::{Error, Result};

const MODIFIERS: &str = "_modifiers";

#[derive(Clone, Debug, PartialEq)]
pub struct SortKey {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Modifiers {
    pub order_by: Vec<SortKey>,
    pub limit: Option<u32>,
    pub ignore_nulls: bool,
}

impl Modifiers {
    /// The argument as a plan carries it.
    pub fn wrap(self, value: Expr) -> Expr {
        if self == Modifiers::default() {
            return value;
        }
        let limit = self.limit.map_or(Scalar::Null, |n| Scalar::Int(n.into()));
        let keys =
            self.order_by.into_iter().flat_map(|k| [k.expr, lit(k.descending), lit(k.nulls_first)]);
        call(MODIFIERS, [value, lit(self.ignore_nulls), lit(limit)].into_iter().chain(keys))
    }

    /// The inverse of [`Self::wrap`]. A malformed wrapper stays in the value, which fails to bind.
    pub fn split(argument: &Expr) -> (&Expr, Modifiers) {
        Self::parse(argument).unwrap_or((argument, Modifiers::default()))
    }

    /// None: the argument has no modifiers.
    pub fn parse(argument: &Expr) -> Option<(&Expr, Modifiers)> {
        let Expr::Call { name, args } = argument else { return None };
        let (MODIFIERS, [value, ignore_nulls, limit, keys @ ..]) = (name.as_str(), &args[..])
        else {
            return None;
        };
        let flag = |e: &Expr| if let Expr::Lit(Scalar::Bool(b)) = e { Some(*b) } else { None };
        let key = |k: &[Expr]| {
            let (descending, nulls_first) = (flag(k.get(1)?)?, flag(k.get(2)?)?);
            Some(SortKey { expr: k[0].clone(), descending, nulls_first })
        };
        let limit = match limit {
            Expr::Lit(Scalar::Null) => None,
            Expr::Lit(Scalar::Int(n)) => Some(u32::try_from(*n).ok()?),
            _ => return None,
        };
        let order_by = keys.chunks(3).map(key).collect::<Option<_>>()?;
        Some((value, Modifiers { order_by, limit, ignore_nulls: flag(ignore_nulls)? }))
    }

    /// The modifiers of an aggregate, including those that its function implies.
    pub(super) fn of(a: &Agg) -> Modifiers {
        let mut modifiers = a.arg.as_ref().map(|e| Self::split(e).1).unwrap_or_default();
        modifiers.ignore_nulls |= super::skips_nulls(&a.function) || a.function == "string_agg";
        modifiers
    }

    /// Refuses, by name, a modifier that the function cannot honour.
    pub fn check(&self, function: &str) -> Result<()> {
        let list = matches!(function, "collect" | "string_agg");
        let positional = list || matches!(function, "first" | "last" | "any_value");
        let refused = if !self.order_by.is_empty() && !positional {
            "ORDER BY"
        } else if self.ignore_nulls && !positional {
            "IGNORE NULLS"
        } else if self.limit.is_some() && !list {
            "LIMIT"
        } else if self.limit.is_some() && self.order_by.is_empty() {
            "LIMIT without ORDER BY"
        } else {
            return Ok(());
        };
        Err(Error::invalid_arg(format!("{refused} is not supported inside {function}()")))
    }

    /// Writes a call as SQL. `rest` are the arguments after the first.
    pub fn write_call(
        &self,
        function: &str,
        value: &Expr,
        rest: &[Expr],
        f: &mut fmt::Formatter<'_>,
    ) -> fmt::Result {
        write!(f, "{function}({value}")?;
        rest.iter().try_for_each(|e| write!(f, ", {e}"))?;
        for (i, key) in self.order_by.iter().enumerate() {
            write!(f, "{} {}", if i == 0 { " ORDER BY" } else { "," }, key.expr)?;
            f.write_str(match (key.descending, key.nulls_first) {
                (false, false) => "",
                (false, true) => " NULLS FIRST",
                (true, false) => " DESC NULLS LAST",
                (true, true) => " DESC",
            })?;
        }
        self.limit.iter().try_for_each(|n| write!(f, " LIMIT {n}"))?;
        f.write_str(if self.ignore_nulls { ") IGNORE NULLS" } else { ")" })
    }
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
        let (mut value, mut modifiers) = (value.clone(), Modifiers::of(a));
        let is_json = value.ty(schema)? == Type::Json;
        match json_order::argument_type(&a.function).filter(|_| is_json) {
            // min and max order JSON by its sort key, which a JSON null does not have.
            Some(Type::Json) => {
                let key = SortKey { expr: value.clone(), descending: false, nulls_first: false };
                let present = call("json_sort_key", [value.clone()]).is_not_null();
                value = call("if", [present, value, lit(Scalar::Null)]);
                modifiers = Modifiers { order_by: vec![key], limit: None, ignore_nulls: true };
            }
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
