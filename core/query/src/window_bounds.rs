//! Computes the hopping and sliding windows of a bounded input.

use wellhead_base::{Error, Result};

/// The starts of the hopping windows that contain `t`. None is negative unless `t` is.
pub fn hops(t: i64, size: i64, advance: i64) -> impl Iterator<Item = i64> {
    let first = (t.saturating_sub(size).div_euclid(advance) + 1) * advance;
    let first = if t >= 0 { first.max(0) } else { first };
    std::iter::successors(Some(first), move |s| s.checked_add(advance)).take_while(move |s| *s <= t)
}

/// The starts of a group's sliding windows: one that ends with each row, none of which begins
/// before the epoch, and, where rows come within the size behind it, the one right behind the row.
pub fn slides(times: &[i64], size: i64) -> Vec<i64> {
    let mut starts = Vec::new();
    for (i, t) in times.iter().enumerate() {
        let begin = t.saturating_sub(size);
        starts.push(if *t >= 0 { begin.max(0) } else { begin });
        let next = times[i..].partition_point(|x| x <= t) + i;
        if times.get(next).is_some_and(|n| *n <= t.saturating_add(1).saturating_add(size)) {
            starts.push(t + 1);
        }
    }
    starts.sort_unstable();
    starts.dedup();
    starts
}
/// Those of the sliding windows that a time is in.
pub fn within(starts: &[i64], t: i64, size: i64) -> &[i64] {
    &starts[starts.partition_point(|s| *s < t.saturating_sub(size))
        ..starts.partition_point(|s| *s <= t)]
}

/// Validates a hopping window like a continuous query does.
pub fn check_hop(size: i64, advance: i64) -> Result<()> {
    if advance < 1 || advance > size {
        return Err(Error::invalid_arg(format!(
            "a hopping window of {size} ms advances by 1 to {size} ms, not by {advance}"
        )));
    }
    let windows = size / advance;
    if windows > wellhead_streams_plan::limits::WINDOWS_PER_ROW_MAX {
        let most = wellhead_streams_plan::limits::WINDOWS_PER_ROW_MAX;
        return Err(Error::invalid_arg(format!(
            "each row would be in {windows} windows; the limit is {most}"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hopping_windows_begin_at_the_epoch() {
        assert_eq!(hops(12, 10, 5).collect::<Vec<_>>(), [5, 10]);
        assert_eq!(hops(3, 10, 5).collect::<Vec<_>>(), [0]);
        assert_eq!(hops(-1, 10, 5).collect::<Vec<_>>(), [-10, -5]);
    }

    /// The example of KIP-450: rows at 8, 9.2 and 12.4 with windows of 10.
    #[test]
    fn a_row_makes_the_window_before_it_and_the_one_behind() {
        assert_eq!(slides(&[8_000, 9_200, 12_400], 10_000), [0, 2_400, 8_001, 9_201]);
        assert_eq!(slides(&[5, 5, 100], 10), [0, 90]);
    }
}
