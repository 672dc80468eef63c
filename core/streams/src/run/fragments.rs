//! Changelog values that are larger than a record.
//!
//! Such a value is written as fragments under keys of their own, followed by a record under the
//! entry's key that holds their number and a checksum. Compaction keeps the latest of each.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Code, Error, Result};
use wellhead_record::crc32c;

/// Begins the key of a fragment, and the value that ends a series of them.
const MAGIC: &[u8; 16] = b"\xffwellhead-parts\x01";
/// Leaves room for the key within Kafka's default `max.message.bytes`.
pub const VALUE_BYTES_MAX: usize = 900_000;

pub fn key(entry: &[u8], index: usize) -> Vec<u8> {
    [MAGIC, &(index as u32).to_be_bytes()[..], entry].concat()
}

pub fn trailer(value: &[u8]) -> Vec<u8> {
    let count = value.len().div_ceil(VALUE_BYTES_MAX) as u32;
    [MAGIC, &count.to_be_bytes()[..], &crc32c(value).to_be_bytes()].concat()
}

fn parse(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let (number, rest) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
    Some((u32::from_be_bytes(*number), rest))
}

/// The key of the entry that a record belongs to.
pub fn entry_key(key: &[u8]) -> &[u8] {
    parse(key).map_or(key, |(_, entry)| entry)
}

/// Turns the records of one changelog partition back into entries.
#[derive(Default)]
pub struct FragmentAssembler {
    fragments: BTreeMap<Vec<u8>, BTreeMap<u32, Vec<u8>>>,
    /// Compaction or a fenced writer can break an old value. A later record then replaces it.
    broken: BTreeSet<Vec<u8>>,
}

impl FragmentAssembler {
    /// Consumes a record, and calls `apply` if it completes an entry.
    #[inline]
    pub fn push(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        apply: impl FnOnce(Option<&[u8]>) -> Result<()>,
    ) -> Result<()> {
        let fragmented = key.starts_with(MAGIC) || value.is_some_and(|v| v.starts_with(MAGIC));
        if fragmented || !self.broken.is_empty() {
            self.reassemble(key, value, apply)
        } else {
            apply(value)
        }
    }

    #[cold]
    fn reassemble(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        apply: impl FnOnce(Option<&[u8]>) -> Result<()>,
    ) -> Result<()> {
        if let Some((index, entry)) = parse(key) {
            if let Some(value) = value {
                self.fragments.entry(entry.to_vec()).or_default().insert(index, value.to_vec());
            }
            return Ok(());
        }
        let mut whole = value.map(Cow::Borrowed);
        if let Some((count, checksum)) = value.and_then(parse) {
            let fragments = self.fragments.remove(key).unwrap_or_default();
            let joined = fragments.into_values().take(count as usize).collect::<Vec<_>>().concat();
            if crc32c(&joined).to_be_bytes() != checksum {
                self.broken.insert(key.to_vec());
                return Ok(());
            }
            whole = Some(joined.into());
        }
        self.broken.remove(key);
        apply(whole.as_deref())
    }

    pub fn finish(&self) -> Result<()> {
        match self.broken.len() {
            0 => Ok(()),
            n => Err(Error::new(Code::BAD_MSG, format!("{n} large entries lack a fragment"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_lacks_a_fragment_is_an_error_until_it_is_replaced() {
        let value: Vec<u8> = (0..=VALUE_BYTES_MAX).map(|i| i as u8).collect();
        let mut assembler = FragmentAssembler::default();
        for missing in [1, 0] {
            let mut applied = None;
            for (index, part) in value.chunks(VALUE_BYTES_MAX).enumerate().skip(missing) {
                assert_eq!(entry_key(&key(b"k", index)), b"k");
                assembler.push(&key(b"k", index), Some(part), |_| panic!("no entry")).unwrap();
            }
            let apply = |v: Option<&[u8]>| {
                applied = Some(v == Some(&value));
                Ok(())
            };
            assembler.push(b"k", Some(&trailer(&value)), apply).unwrap();
            assert_eq!(applied, (missing == 0).then_some(true));
            assert_eq!(assembler.finish().is_ok(), missing == 0);
        }
    }
}
