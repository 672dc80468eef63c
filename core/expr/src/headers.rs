//! Record headers, in the encoding that chunks and state stores share.
//!
//! Operators decide which headers a row gets: usually those of its input record, and for an
//! aggregate those of the latest row. A chunk without headers allocates nothing for them.

use crate::decode;
use arrow_array::builder::LargeBinaryBuilder;
use arrow_array::{Array, LargeBinaryArray, StringArray};
use serde_json::Value;
use wellhead_base::{Error, Result};

/// The pseudo-column through which expressions read and set headers.
pub const COLUMN: &str = "_headers";

/// A header's name and value.
pub type Header<'a> = (&'a str, Option<&'a [u8]>);

/// The ordered headers of each row of a chunk. Names may repeat. At least one row has headers.
#[derive(Clone, Debug, PartialEq)]
pub struct Headers(LargeBinaryArray);

/// Appends the name's length, the name, the value's length plus one (0 for null) and the value.
/// Lengths are 4 bytes, little-endian.
fn encode_header(to: &mut Vec<u8>, (name, value): Header<'_>) {
    let len = |n: usize| u32::try_from(n).expect("a record is smaller than 4 GiB").to_le_bytes();
    to.extend_from_slice(&len(name.len()));
    to.extend_from_slice(name.as_bytes());
    to.extend_from_slice(&len(value.map_or(0, |v| v.len() + 1)));
    to.extend_from_slice(value.unwrap_or_default());
}

/// Iterates over encoded headers, and stops at corrupt data.
#[inline]
fn decode_headers(mut bytes: &[u8]) -> impl Iterator<Item = Header<'_>> {
    #[expect(clippy::option_option, reason = "the outer one is an end, the inner one a null")]
    fn part<'a>(bytes: &mut &'a [u8], less: usize) -> Option<Option<&'a [u8]>> {
        let (len, rest) = bytes.split_first_chunk::<4>()?;
        let Some(len) = (u32::from_le_bytes(*len) as usize).checked_sub(less) else {
            *bytes = rest;
            return Some(None);
        };
        let (part, rest) = rest.split_at_checked(len)?;
        *bytes = rest;
        Some(Some(part))
    }
    std::iter::from_fn(move || {
        let name = std::str::from_utf8(part(&mut bytes, 0)??).ok()?;
        Some((name, part(&mut bytes, 1)?))
    })
}

/// Whether all of `bytes` decodes as headers.
#[doc(hidden)]
pub fn is_well_formed(bytes: &[u8]) -> bool {
    decode_headers(bytes)
        .map(|(name, value)| 8 + name.len() + value.map_or(0, <[u8]>::len))
        .sum::<usize>()
        == bytes.len()
}

impl Headers {
    /// Collects each row's headers. Returns `None` if no row has any.
    pub fn of<'a, H: IntoIterator<Item = Header<'a>>>(
        rows: impl IntoIterator<Item = H>,
    ) -> Option<Headers> {
        let (mut all, mut row) = (LargeBinaryBuilder::new(), Vec::new());
        for headers in rows {
            row.clear();
            headers.into_iter().for_each(|h| encode_header(&mut row, h));
            all.append_option((!row.is_empty()).then_some(&row));
        }
        Headers::non_empty(all)
    }
    /// Collects rows in the encoding of [`Self::bytes`].
    #[doc(hidden)]
    pub fn from_encoded<'a>(rows: impl IntoIterator<Item = Option<&'a [u8]>>) -> Option<Headers> {
        let mut all = LargeBinaryBuilder::new();
        rows.into_iter().for_each(|r| all.append_option(r.filter(|r| !r.is_empty())));
        Headers::non_empty(all)
    }
    fn non_empty(mut all: LargeBinaryBuilder) -> Option<Headers> {
        let all = all.finish();
        (all.null_count() < all.len()).then_some(Headers(all))
    }
    /// The number of rows.
    #[inline]
    pub fn len(&self) -> usize {
        self.0.len()
    }
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
    #[inline]
    pub fn get(&self, row: usize) -> impl Iterator<Item = Header<'_>> {
        decode_headers(self.bytes(row).unwrap_or_default())
    }
    /// A row's encoded headers, if it has any.
    #[doc(hidden)]
    #[inline]
    pub fn bytes(&self, row: usize) -> Option<&[u8]> {
        self.0.is_valid(row).then(|| self.0.value(row))
    }
    /// The `_headers` column: a JSON object per row. Values that are not UTF-8 are base64, and the
    /// last duplicate name wins.
    #[doc(hidden)]
    pub fn json(&self) -> StringArray {
        let text =
            |v: &[u8]| std::str::from_utf8(v).map_or_else(|_| decode::to_base64(v), str::to_owned);
        let one = |row| {
            let members = self.get(row).map(|(name, v)| (name.to_owned(), v.map(text).into()));
            self.0.is_valid(row).then(|| Value::Object(members.collect()).to_string())
        };
        (0..self.len()).map(one).collect()
    }
    /// Applies a computed `_headers` column: each non-null object replaces its row's headers.
    #[doc(hidden)]
    pub fn with_overrides(own: Option<&Headers>, column: &StringArray) -> Result<Option<Headers>> {
        let mut rows = Vec::with_capacity(column.len());
        for row in 0..column.len() {
            if column.is_null(row) {
                rows.push(own.and_then(|h| h.bytes(row)).map(<[u8]>::to_vec));
                continue;
            }
            let wrong = || {
                Error::invalid_arg(format!(
                    "{COLUMN} must be an object of strings, not {}",
                    decode::quoted(column.value(row))
                ))
            };
            let Ok(Value::Object(members)) = serde_json::from_str(column.value(row)) else {
                return Err(wrong());
            };
            let mut bytes = Vec::new();
            for (name, v) in &members {
                match v {
                    Value::Null => encode_header(&mut bytes, (name, None)),
                    Value::String(s) => encode_header(&mut bytes, (name, Some(s.as_bytes()))),
                    _ => return Err(wrong()),
                }
            }
            rows.push(Some(bytes));
        }
        Ok(Headers::from_encoded(rows.iter().map(Option::as_deref)))
    }
    /// Selects rows by index. `None` gives a row without headers.
    #[doc(hidden)]
    pub fn take(&self, rows: impl IntoIterator<Item = Option<usize>>) -> Option<Headers> {
        Headers::from_encoded(rows.into_iter().map(|r| self.bytes(r?)))
    }
    #[doc(hidden)]
    pub fn slice(&self, from: usize, len: usize) -> Option<Headers> {
        let part = self.0.slice(from, len);
        (part.null_count() < len).then_some(Headers(part))
    }
    /// Concatenates the headers of chunks, each given with its row count.
    pub(crate) fn concat<'a>(
        parts: impl Iterator<Item = (Option<&'a Headers>, usize)> + Clone,
    ) -> Option<Headers> {
        let some = parts.clone().any(|(h, _)| h.is_some());
        some.then(|| {
            Headers::from_encoded(parts.flat_map(|(h, rows)| (0..rows).map(move |i| h?.bytes(i))))
        })?
    }
}

/// A builder of [`Headers`] that stores only the rows that have any.
#[derive(Default)]
#[doc(hidden)]
pub struct SparseHeaders(Vec<(usize, Vec<u8>)>);
impl SparseHeaders {
    /// Sets a row's encoded headers. Rows must be added in ascending order.
    #[inline]
    pub fn encode_header(&mut self, row: usize, headers: Option<&[u8]>) {
        if let Some(h) = headers.filter(|h| !h.is_empty()) {
            self.0.push((row, h.to_vec()));
        }
    }
    pub fn finish(&self, rows: usize) -> Option<Headers> {
        if self.0.is_empty() {
            return None;
        }
        let mut some = self.0.iter().peekable();
        Headers::from_encoded(
            (0..rows).map(|i| some.next_if(|(at, _)| *at == i).map(|(_, h)| h.as_slice())),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_round_trip() {
        let rows: [&[Header<'_>]; 4] =
            [&[("a", Some(b"1")), ("a", None), ("", Some(b""))], &[], &[("é", Some(b"\xff"))], &[]];
        let h = Headers::of(rows.iter().map(|r| r.iter().copied())).expect("some have headers");
        let of = |h: &Headers| {
            (0..h.len())
                .map(|i| h.get(i).map(|(k, v)| (k.to_owned(), v.map(<[u8]>::to_vec))).collect())
                .collect::<Vec<Vec<_>>>()
        };
        let want: Vec<Vec<_>> = rows
            .iter()
            .map(|r| r.iter().map(|(k, v)| ((*k).to_owned(), v.map(<[u8]>::to_vec))).collect())
            .collect();
        assert_eq!(of(&h), want);
        assert_eq!(
            of(&h.take([Some(2), None, Some(0)]).unwrap()),
            [want[2].clone(), vec![], want[0].clone()]
        );
        assert_eq!(
            of(&Headers::concat([(None, 1), (Some(&h), 4)].into_iter()).unwrap())[1..],
            want
        );
        // Nothing is kept of rows without headers.
        assert!(
            h.slice(1, 1).is_none()
                && h.take([Some(1), Some(3)]).is_none()
                && Headers::of([[]; 3]).is_none()
        );
        assert!(Headers::concat([(None, 3)].into_iter()).is_none());
    }

    #[test]
    fn damaged_bytes_end_the_headers() {
        let mut bytes = Vec::new();
        encode_header(&mut bytes, ("k", Some(b"v")));
        encode_header(&mut bytes, ("l", None));
        for n in 0..bytes.len() {
            assert!(decode_headers(&bytes[..n]).count() < 2, "{n}");
        }
        assert_eq!(
            decode_headers(&bytes).collect::<Vec<_>>(),
            [("k", Some(&b"v"[..])), ("l", None)]
        );
    }
}
