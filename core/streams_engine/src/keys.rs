//! Key selection for interactive queries: point lookups, ranges and pagination.
//!
//! Keys compare column by column, nulls first and strings bytewise. A bound may be a prefix of the
//! key's columns. Queries run on the worker thread: a point lookup costs one hash lookup, and a
//! range or page scans all keys in memory and seeks to its first key on disk.

use crate::chunk::Chunk;
use crate::decimal;
use crate::state::rows::{self, Layout, Rows};
use crate::state::table::{Entry, TableStore};
use crate::types::{Field, Schema, Type};
use arrow_array::{
    ArrayRef, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array, StringArray,
    TimestampMillisecondArray, new_null_array,
};
use serde::Deserialize;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BinaryHeap;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::postgres::timestamp;
use wellhead_expr::types::integers;
use wellhead_expr::{Decimal, numeric};

/// The keys that a query selects.
///
/// As JSON: `{"from":["UA"],"to":["UA",1700000000000],"after":[...],"limit":1000}`. `from` and `to`
/// are optional inclusive bounds, each a prefix of the key's columns. `after` is the complete last
/// key of the previous page. Timestamps are milliseconds, bytes are base64, and decimals are
/// numbers or strings.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Keys {
    pub from: Option<Vec<Value>>,
    pub to: Option<Vec<Value>>,
    pub after: Option<Vec<Value>>,
    pub limit: Option<usize>,
}
impl Keys {
    pub fn all() -> Keys {
        Keys::default()
    }
    /// One key, or all that begin with these columns.
    pub fn of(key: impl IntoIterator<Item = impl Into<Value>>) -> Keys {
        let key: Vec<Value> = key.into_iter().map(Into::into).collect();
        Keys { from: Some(key.clone()), to: Some(key), ..Keys::default() }
    }
    /// From one key to another, both included.
    pub fn range(
        from: impl IntoIterator<Item = impl Into<Value>>,
        to: impl IntoIterator<Item = impl Into<Value>>,
    ) -> Keys {
        let list = |i: Vec<Value>| (!i.is_empty()).then_some(i);
        Keys {
            from: list(from.into_iter().map(Into::into).collect()),
            to: list(to.into_iter().map(Into::into).collect()),
            ..Keys::default()
        }
    }
    pub fn limit(mut self, rows: usize) -> Keys {
        self.limit = Some(rows);
        self
    }
    pub fn after(mut self, key: impl IntoIterator<Item = impl Into<Value>>) -> Keys {
        self.after = Some(key.into_iter().map(Into::into).collect());
        self
    }
    pub fn from_json(text: &str) -> Result<Keys> {
        if text.is_empty() {
            return Ok(Keys::all());
        }
        serde_json::from_str(text)
            .map_err(|e| Error::invalid_arg(format!("invalid key selection: {e}")))
    }
    /// Encodes the bounds for a table's key schema.
    pub fn bind(&self, schema: &Schema) -> Result<KeyRange> {
        let fields = schema.key_fields();
        let bytes = |key: &Option<Vec<Value>>, whole: bool| -> Result<Option<Vec<u8>>> {
            let Some(key) = key else { return Ok(None) };
            if key.len() > fields.len() || whole && key.len() != fields.len() {
                let names: Vec<&str> = fields.iter().map(|f| f.name.as_str()).collect();
                return Err(Error::invalid_arg(format!(
                    "the key has the columns {}, but {} value(s) were given",
                    names.join(", "),
                    key.len()
                )));
            }
            encode(fields, key).map(Some)
        };
        let mut hi = bytes(&self.to, false)?;
        if let Some(hi) = &mut hi {
            // Each column begins with 0 or 1, so this bound follows every key with the prefix.
            hi.push(0xff);
        }
        let common = match (&self.from, &self.to) {
            (Some(a), Some(b)) => a.iter().zip(b).take_while(|(x, y)| x == y).count(),
            _ => 0,
        };
        // The leading columns that all selected keys share. A store may use them for a lookup.
        let ends = (0..=common)
            .map(|n| {
                encode(fields, self.from.as_ref().map_or(&[][..], |f| &f[..n])).map(|b| b.len())
            })
            .collect::<Result<_>>()?;
        let (lo, after) = (bytes(&self.from, false)?, bytes(&self.after, true)?);
        let first =
            if after > lo { &self.after } else { &self.from }.as_deref().unwrap_or_default();
        let starts =
            (0..=first.len()).map(|n| encode(fields, &first[..n])).collect::<Result<_>>()?;
        Ok(KeyRange { lo, hi, after, starts, limit: self.limit.unwrap_or(usize::MAX), ends })
    }
}

fn encode(fields: &[Field], key: &[Value]) -> Result<Vec<u8>> {
    let mut out = Rows::default();
    let columns = key.iter().zip(fields).map(|(v, f)| column(f, v)).collect::<Result<Vec<_>>>()?;
    let types: Vec<Type> = fields.iter().take(key.len()).map(|f| f.ty.clone()).collect();
    rows::encode(&types, &columns, 1, Layout::Ordered, &mut out);
    Ok(out.bytes)
}
/// A value as a column of one row.
fn column(f: &Field, v: &Value) -> Result<ArrayRef> {
    let wrong = || {
        Error::invalid_arg(format!("{v} is not valid for key column {} of type {}", f.name, f.ty))
    };
    if v.is_null() {
        return Ok(new_null_array(&f.ty.arrow(), 1));
    }

    Ok(match &f.ty {
        Type::Bool => Arc::new(BooleanArray::from(vec![v.as_bool().ok_or_else(wrong)?])),
        Type::Int => Arc::new(Int64Array::from(vec![v.as_i64().ok_or_else(wrong)?])),
        Type::Float => Arc::new(Float64Array::from(vec![v.as_f64().ok_or_else(wrong)?])),
        Type::Decimal { scale, precision } => {
            // A JSON number passed through a double, which preserves 15 digits. More need a string.
            let text = v.as_str().map_or_else(|| v.to_string(), str::to_owned);
            let sure = !v.is_f64() || text.bytes().filter(u8::is_ascii_digit).count() <= 15;
            let units = decimal::read(text.as_bytes(), *scale)
                .ok()
                .filter(|(x, all)| *all && sure && decimal::fits(*x, *precision));
            Arc::new(
                Decimal128Array::from(vec![units.ok_or_else(wrong)?.0])
                    .with_data_type(f.ty.arrow()),
            )
        }
        Type::Numeric => {
            let text = v.as_str().map_or_else(|| v.to_string(), str::to_owned);
            numeric::column([Some(Decimal::parse(&text).ok_or_else(wrong)?)].into_iter())
        }
        Type::String => Arc::new(StringArray::from(vec![v.as_str().ok_or_else(wrong)?])),
        // A string is taken as JSON text. Other values are serialized.
        Type::Json => Arc::new(StringArray::from(vec![
            v.as_str().map_or_else(|| v.to_string(), str::to_owned),
        ])),
        Type::Bytes => {
            let bytes =
                crate::format::from_base64(v.as_str().ok_or_else(wrong)?).map_err(|_| wrong())?;
            Arc::new(BinaryArray::from_iter_values([bytes]))
        }
        Type::Timestamp => {
            Arc::new(TimestampMillisecondArray::from(vec![v.as_i64().ok_or_else(wrong)?]))
        }
        Type::Micros { .. } => {
            let text = v.as_str().map_or_else(|| v.to_string(), str::to_owned);
            let time = timestamp::parse_stored(&text).ok_or_else(wrong)?;
            integers::typed(vec![time].into(), &f.ty)
        }
        Type::List(_) => {
            return Err(Error::invalid_arg(format!(
                "key column {} is a list and cannot be looked up: scan the table instead",
                f.name
            )));
        }
        Type::Struct(_) | Type::Map(..) => {
            crate::format::from_json(&StringArray::from(vec![v.to_string()]), &f.ty)
                .map_err(|_| wrong())?
        }
    })
}

/// A key selection with encoded bounds.
#[derive(Clone, Debug)]
pub struct KeyRange {
    lo: Option<Vec<u8>>,
    /// Excluded.
    hi: Option<Vec<u8>>,
    /// Excluded.
    after: Option<Vec<u8>>,
    pub limit: usize,
    /// 0, then the end position of each leading column that all selected keys share.
    ends: Vec<usize>,
    /// The greater lower bound, cut to 0, 1, 2... columns.
    starts: Vec<Vec<u8>>,
}
impl KeyRange {
    pub fn contains(&self, key: &[u8]) -> bool {
        self.lo.as_deref().is_none_or(|lo| key >= lo)
            && self.hi.as_deref().is_none_or(|hi| key < hi)
            && self.after.as_deref().is_none_or(|a| key > a)
    }
    /// The first `columns` key columns, if all selected keys share them.
    pub fn prefix(&self, columns: usize) -> Option<&[u8]> {
        if columns == 0 {
            return None;
        }
        let end = *self.ends.get(columns)?;
        Some(&self.lo.as_ref()?[..end])
    }
    /// A lower bound for the first `columns` columns of the selected keys.
    pub(crate) fn start(&self, columns: usize) -> &[u8] {
        &self.starts[columns.min(self.starts.len() - 1)]
    }
    /// Whether all selected keys are below this key or prefix.
    pub(crate) fn ends_before(&self, key: &[u8]) -> bool {
        self.hi.as_deref().is_some_and(|hi| key >= hi)
    }
    /// Continues after the last row of a page.
    pub(crate) fn skip_page(&mut self, page: &Chunk) {
        let last = page.slice(page.len() - 1, 1);
        let types: Vec<Type> = last.schema.key_fields().iter().map(|f| f.ty.clone()).collect();
        let prefix = |n: usize| {
            let mut key = Rows::default();
            rows::encode(&types[..n], &last.columns[..n], 1, Layout::Ordered, &mut key);
            key.bytes
        };
        self.starts = (0..=types.len()).map(prefix).collect();
        self.after = self.starts.last().cloned();
    }
    /// The selected entries of a table that pass `filter`, from both tiers, sorted by key.
    pub(crate) fn select<'a>(
        &self,
        table: &'a TableStore,
        key_columns: usize,
        filter: impl Fn(&[u8]) -> Result<bool>,
    ) -> Result<Vec<SelectedEntry<'a>>> {
        let (mut smallest, mut from_disk) = (Smallest::new(self), 0);
        let mut offer = |key: &[u8], e: Entry<'a>| {
            if filter(e.row)? {
                smallest.offer(key, (Cow::Borrowed(e.row), e.time));
            }
            Ok::<(), Error>(())
        };
        match self.prefix(key_columns) {
            Some(key) => table.get(key).map_or(Ok(()), |e| offer(key, e))?,
            None => table.iter().try_for_each(|(key, e)| offer(key, e))?,
        }
        table.scan_cold(self.start(key_columns), |key, e| {
            if self.contains(key) && filter(e.row)? {
                smallest.offer(key, (Cow::Owned(e.row.to_vec()), e.time));
                from_disk += 1;
            }
            Ok(from_disk < self.limit && !self.ends_before(key))
        })?;
        Ok(smallest.sorted())
    }
    /// The selection that has the first `columns` columns of every selected key, without a limit.
    pub(crate) fn truncated(&self, columns: usize) -> KeyRange {
        let shared = if self.after.is_some() { 0 } else { columns };
        KeyRange {
            lo: Some(self.start(columns).to_vec()),
            hi: self.hi.clone(),
            after: None,
            limit: usize::MAX,
            ends: self.ends.iter().copied().take(shared + 1).collect(),
            starts: self.starts.iter().take(columns + 1).cloned().collect(),
        }
    }
    pub fn without_limit(&self) -> KeyRange {
        KeyRange { limit: usize::MAX, ..self.clone() }
    }
    /// The selected rows of a chunk, sorted by key.
    pub fn cut(&self, chunk: &Chunk) -> Result<Chunk> {
        let types: Vec<Type> = chunk.schema.key_fields().iter().map(|f| f.ty.clone()).collect();
        let mut keys = Rows::default();
        rows::encode(&types, chunk.key_columns(), chunk.len(), Layout::Ordered, &mut keys);
        let mut smallest = Smallest::new(self);
        for (i, key) in keys.iter().enumerate() {
            smallest.offer(key, i as u32);
        }
        let picked: Vec<u32> = smallest.sorted().into_iter().map(|(_, i)| i).collect();
        if picked.len() == chunk.len() && picked.iter().enumerate().all(|(i, p)| i as u32 == *p) {
            return Ok(chunk.clone());
        }
        chunk.take(&picked)
    }
}

/// A key with its row and time.
type SelectedEntry<'a> = (Vec<u8>, (Cow<'a, [u8]>, i64));

/// A top-k heap of the smallest selected keys.
pub struct Smallest<'a, T> {
    range: &'a KeyRange,
    heap: BinaryHeap<(Vec<u8>, T)>,
}
impl<'a, T: Ord> Smallest<'a, T> {
    pub fn new(range: &'a KeyRange) -> Self {
        Smallest { range, heap: BinaryHeap::new() }
    }
    pub fn offer(&mut self, key: &[u8], of: T) {
        if !self.range.contains(key) || self.range.limit == 0 {
            return;
        }
        if self.heap.len() >= self.range.limit {
            match self.heap.peek() {
                Some((largest, _)) if key >= largest.as_slice() => return,
                _ => self.heap.pop(),
            };
        }
        self.heap.push((key.to_vec(), of));
    }
    pub fn sorted(self) -> Vec<(Vec<u8>, T)> {
        self.heap.into_sorted_vec()
    }
}

#[cfg(test)]
#[path = "keys_tests.rs"]
mod tests;
