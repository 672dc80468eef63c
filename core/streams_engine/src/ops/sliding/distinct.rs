//! DISTINCT aggregates in sliding windows. The group's rows tell whether a window has a value, so
//! the windows need no sets.

use super::SlidingWindows;
use crate::agg::encoded;
use crate::state::{KeyIndex, Layout};
use arrow_array::{Array, ArrayRef};
use wellhead_base::Result;

/// By aggregate; None for those without DISTINCT.
type Masks = Vec<Option<Vec<bool>>>;

impl SlidingWindows {
    /// Which of a window's rows are the first with their value.
    pub(super) fn first_occurrences(&self, args: &[Option<ArrayRef>]) -> Masks {
        let masks = self.distinct_types.iter().zip(args).map(|(ty, arg)| {
            let values = encoded(ty.as_ref()?, arg.as_ref(), Layout::Plain);
            let mut seen = KeyIndex::default();
            Some(values.iter().map(|value| seen.insert(value).1).collect())
        });
        masks.collect()
    }

    /// Which of a group's windows around `time` lack the value of a new row.
    pub(super) fn lacking_windows(
        &self,
        slots: &[u32],
        args: &[Option<ArrayRef>],
        row: usize,
        time: i64,
    ) -> Result<Masks> {
        let Some(&first) =
            slots.first().filter(|_| self.distinct_types.iter().any(Option::is_some))
        else {
            return Ok(Masks::new());
        };
        let group = &self.group_states[self.windows[first as usize].group as usize];
        let near = group.rows.range((self.left_window_start(time), 0)..=(self.end(time), u64::MAX));
        let stored = self.decode(near.clone().map(|(_, args)| &args[..]))?;
        let masks =
            self.distinct_types.iter().zip(args.iter().zip(&stored)).map(|(ty, (new, old))| {
                let value =
                    encoded(ty.as_ref()?, Some(&new.as_ref()?.slice(row, 1)), Layout::Plain);
                let others = encoded(ty.as_ref()?, old.as_ref(), Layout::Plain);
                let equal =
                    near.clone().zip(others.iter()).filter(|(_, other)| *other == value.get(0));
                let times: Vec<i64> = equal.map(|(((time, _), _), _)| *time).collect();
                let lacks = |slot: &u32| {
                    let start = self.windows[*slot as usize].start;
                    times
                        .get(times.partition_point(|t| *t < start))
                        .is_none_or(|t| *t > self.end(start))
                };
                Some(slots.iter().map(lacks).collect())
            });
        Ok(masks.collect())
    }
}
