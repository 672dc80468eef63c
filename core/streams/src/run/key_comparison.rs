//! Compares the keys of two tables in bounded memory, one range of their hashes per pass.

use std::collections::BTreeMap;
use wellhead_base::Result;

pub const KEYS_PER_PASS: usize = 1_000_000;
pub const PASSES_MAX: usize = 10;

/// Reads a topic, and gives the hash of each record's key and whether it is a tombstone.
type Scan<'a> = dyn Fn(&str, &mut dyn FnMut(u64, bool)) -> Result<()> + 'a;

/// Whether `table` lacks a key of `other`. None if that needs more than `PASSES_MAX` passes.
pub fn lacks_keys(
    table: &str,
    other: &str,
    keys_per_pass: usize,
    scan: &Scan<'_>,
) -> Result<Option<bool>> {
    let mut start = 0;
    for _ in 0..PASSES_MAX {
        let (mut is_missing, mut end) = (BTreeMap::new(), None);
        scan(other, &mut |hash, is_tombstone| {
            if is_tombstone {
                is_missing.remove(&hash);
            } else if hash >= start && end.is_none_or(|end| hash < end) {
                is_missing.insert(hash, true);
                if is_missing.len() > keys_per_pass {
                    end = is_missing.pop_last().map(|(hash, _)| hash);
                }
            }
        })?;
        scan(table, &mut |hash, is_tombstone| {
            is_missing.entry(hash).and_modify(|missing| *missing = is_tombstone);
        })?;
        let lacks_key = is_missing.into_values().any(|missing| missing);
        match end {
            Some(end) if !lacks_key => start = end,
            _ => return Ok(Some(lacks_key)),
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both tables get the keys below 25, and then those in `deleting` lose one.
    fn compare(keys_per_pass: usize, deleting: &[&str], deleted: u64) -> Option<bool> {
        let found = lacks_keys("new", "old", keys_per_pass, &|topic, each| {
            (0..50).for_each(|n| each(n * 7 % 25, false));
            each(deleted, deleting.contains(&topic));
            Ok(())
        });
        found.unwrap()
    }

    #[test]
    fn a_missing_key_is_found_in_any_pass() {
        for key in 0..25 {
            assert_eq!(compare(3, &["new"], key), Some(true), "{key}");
            assert_eq!(compare(3, &["new", "old"], key), Some(false), "{key}");
        }
    }

    #[test]
    fn an_incomplete_comparison_has_no_answer() {
        assert_eq!(compare(2, &["new"], 24), None);
    }
}
