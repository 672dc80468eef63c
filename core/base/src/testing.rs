//! The two environment variables that vary the randomized tests of every crate. No product code
//! reads them, and `tests/kit/testkit.py` reads the same syntax for Python.
//!
//! - `WELLHEAD_SEED` is one seed, such as `17`, or a half-open range, such as `0..5000`.
//! - `WELLHEAD_ROUNDS` is the number of repetitions within one seed, such as kills or mutations.

use std::ops::Range;

/// The seeds that `WELLHEAD_SEED` selects, or else `default`.
///
/// # Panics
/// If the variable is malformed or selects no seed.
pub fn seeds(default: Range<u64>) -> Range<u64> {
    match std::env::var("WELLHEAD_SEED") {
        Ok(text) => {
            parse_seeds(&text).expect("WELLHEAD_SEED must be N, or FROM..TO with FROM < TO")
        }
        Err(_) => default,
    }
}

/// The first of the selected [`seeds`], for a test that runs only one.
pub fn seed(default: u64) -> u64 {
    seeds(default..default + 1).start
}

/// The number in `WELLHEAD_ROUNDS`, or else `default`.
///
/// # Panics
/// If the variable is not a number.
pub fn rounds(default: usize) -> usize {
    match std::env::var("WELLHEAD_ROUNDS") {
        Ok(text) => text.parse().expect("WELLHEAD_ROUNDS must be a number"),
        Err(_) => default,
    }
}

fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let range: Range<u64> = match text.split_once("..") {
        Some((from, to)) => from.parse().ok()?..to.parse().ok()?,
        None => {
            let only: u64 = text.parse().ok()?;
            only..only.checked_add(1)?
        }
    };
    if range.is_empty() { None } else { Some(range) }
}

#[cfg(test)]
mod tests {
    use super::parse_seeds;

    #[test]
    fn a_selection_is_one_seed_or_a_range_that_is_not_empty() {
        assert_eq!(parse_seeds("17"), Some(17..18));
        assert_eq!(parse_seeds("0..5000"), Some(0..5000));
        for text in ["", "-1", "1:3", "3..3", "..3", "1..2..3"] {
            assert_eq!(parse_seeds(text), None, "{text}");
        }
    }
}
