//! Derives record keys from `key = constant` and `key IN (constants)`.

use crate::expr::{Bound, Expr, lit};
use crate::{Format, Schema, Type};
use arrow_array::cast::AsArray;
use std::collections::BTreeSet;
use wellhead_streams_plan::Source;

/// Each key costs a request per partition, so more keys are scanned for.
const KEYS_MAX: usize = 100;
/// The text format ignores it before a number.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The record keys outside of which a condition holds for no row.
#[derive(Clone, Debug)]
pub struct KeySet {
    keys: BTreeSet<Vec<u8>>,
    is_text: bool,
}

impl KeySet {
    /// `column` is the source's key column in `condition`. None if the condition allows other keys,
    /// or if the format has many encodings of a value, like JSON or a number as text.
    pub fn of(source: &Source, column: &Expr, condition: &Expr) -> Option<KeySet> {
        let [field] = &source.key[..] else { return None };
        let format = source.key_format.declared();
        let is_canonical = match format {
            Format::Text => field.ty == Type::String && !is_debezium(source.format.declared()),
            other => matches!(other, Format::Raw | Format::Int64 | Format::Int32),
        };
        if !is_canonical {
            return None;
        }
        let keys = allowed_keys(condition, column, &|value| encode(source, value))?;
        (keys.len() <= KEYS_MAX).then_some(KeySet { keys, is_text: *format == Format::Text })
    }

    pub(super) fn count(&self) -> usize {
        self.keys.len()
    }

    /// The encodings of each key.
    pub(super) fn encodings(&self) -> Vec<Vec<Vec<u8>>> {
        let marked = |key: &[u8]| self.is_text.then(|| [BYTE_ORDER_MARK, key].concat());
        self.keys.iter().map(|key| marked(key).into_iter().chain([key.clone()]).collect()).collect()
    }
}

/// Its keys may also be JSON.
fn is_debezium(format: &Format) -> bool {
    match format {
        Format::TimeUnits { of, .. } => is_debezium(of),
        other => matches!(other, Format::Debezium(_)),
    }
}

fn allowed_keys(
    condition: &Expr,
    column: &Expr,
    encode: &dyn Fn(&Expr) -> Option<Vec<u8>>,
) -> Option<BTreeSet<Vec<u8>>> {
    let Expr::Call { name, args } = condition else {
        return (*condition == lit(false)).then(BTreeSet::new);
    };
    let parts = args.iter().map(|part| allowed_keys(part, column, encode));
    match (name.as_str(), &args[..]) {
        ("and", _) => parts.flatten().min_by_key(BTreeSet::len),
        ("or", _) => Some(parts.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect()),
        ("=", [value, key]) if key == column => Some([encode(value)?].into()),
        ("=" | "in", [key, values @ ..]) if key == column => values.iter().map(encode).collect(),
        _ => None,
    }
}

/// None unless it is a constant that is compared without converting the key.
fn encode(source: &Source, value: &Expr) -> Option<Vec<u8>> {
    let bound = Bound::new(value, &*Schema::new(Vec::new(), 0).ok()?).ok()?;
    let constant = bound.constant().filter(|constant| constant.is_valid(0))?.clone();
    match (&source.key[0].ty, bound.ty()) {
        (Type::Bytes, Type::String) => Some(constant.as_string::<i32>().value(0).into()),
        (key_type, ty) if key_type == ty => {
            let mut encoder = source.key_format.declared().encoder(&source.key).ok()?;
            let mut key = Vec::new();
            encoder.encode(&[constant], &mut key, &mut Vec::new()).ok().map(|()| key)
        }
        _ => None,
    }
}
